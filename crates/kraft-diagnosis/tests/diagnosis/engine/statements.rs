//! Tests that a report says nothing that its own capture refutes, and gives no advice that the capture shows to be harmful.

use std::net::Ipv4Addr;

use expect_test::expect;
use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use kraft_report::{Importance, Report, Style, Verdict};
use kraft_testing::accidents::addresses;
use kraft_testing::frames::{Frame, frames_in};
use kraft_testing::recordings::{only_alarm, read_capture, report_of_frames};
use kraft_testing::reports::{report, timeline, verbose, written};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::clients::{look_up_topic, orders, produce};
use kraft_testing::sections::ReportSection::Resolved;
use kraft_testing::sections::listed_rules;
use uuid::Uuid;

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;

fn frames_of(name: &str) -> Vec<Frame> {
    frames_in(&read_capture(format!("captures/{name}.pcap.zst")))
}

fn report_of(name: &str) -> Report {
    report_of_frames(&frames_of(name))
}

/// The section *Timeline* of the default text, or nothing if it has none.
fn default_timeline(report: &Report) -> String {
    let text = report.to_string();
    let section = text.lines().skip_while(|line| *line != "Timeline");
    Vec::from_iter(section.take_while(|line| !line.is_empty())).join("\n")
}

#[test]
fn a_grown_list_of_voters_is_taken_back_and_leaves_the_quorum_its_leader() {
    let report = report_of("verdicts/voters-grown");
    assert_eq!(report.problems[0].rule, "quorum_voter_set");
    expect!["On each node whose controller.quorum.voters was changed, go back to the list with which the quorum has last worked, and stop the controllers that are not in that list. On a combined node, that also stops the broker, so first check that it has no partition's only replica. Do not give a new list to the other nodes: a static quorum cannot be resized by editing it, and its controllers would exit at their next start. If the quorum has never worked, give all nodes the same list"].assert_eq(&report.problems[0].remedy);
    let entries = report.lists().into_iter().flat_map(|list| list.entries);
    let mut all = entries.flat_map(|entry| entry.with_related());
    assert!(all.all(|entry| entry.symptom != "quorum_without_leader"), "{report}");
}

#[test]
fn a_client_that_a_redirect_has_sent_past_its_proxy_keeps_its_settings() {
    let mut frames = frames_of("verdicts/proxy-leaks-new-leader");
    let remedy = |frames: &[Frame]| only_alarm(&report_of_frames(frames)).remedy.to_string();
    expect!["Do not change the client's security settings. The response in frame 371 has sent it to kafka-2.shop.example:9094 (NodeEndpoints, KIP-951), which no Metadata response lists. A proxy that rewrites addresses has to rewrite this one, too"].assert_eq(&remedy(&frames));

    // Without the two redirects, nothing shows that the client works at this machine's other address.
    frames.drain(370..372);
    assert!(remedy(&frames).contains("configure security.protocol for SSL"));
}

#[test]
fn a_client_that_works_at_another_broker_keeps_its_settings() {
    const BROKER_1: Ipv4Addr = Ipv4Addr::new(10, 92, 0, 1);

    for name in [
        "one-listener-requires-sasl",
        "one-listener-lacks-sasl",
        "one-listener-lacks-mechanism",
    ] {
        let mut frames = frames_of(&format!("verdicts/{name}"));
        let remedy = |frames: &[Frame]| report_of_frames(frames).problems[0].remedy.to_string();
        assert!(
            remedy(&frames).starts_with("A client with this id and host works at 10.92.0.1:"),
            "{name}"
        );

        frames.retain(|frame| addresses(frame).is_some_and(|hosts| hosts.iter().all(|host| *host.ip() != BROKER_1)));
        assert!(remedy(&frames).starts_with("If this has worked before, undo"), "{name}");
    }
}

#[test]
fn a_topic_that_comes_back_with_fewer_partitions_has_lost_the_others() {
    let report = report_of("verdicts/empty-metadata-after-upgrade");
    assert_eq!(listed_rules(&report), [(Resolved, "cannot_connect")], "{report}");
    expect![[r#"
        Timeline
          12:47:27.175  Topic orders was re-created, so its earlier records are gone (frame 1640)"#]]
    .assert_eq(&default_timeline(&report));
}

/// Lets a Metadata response list the topic `orders` with this id and number of partitions.
fn list_topic(scenario: &mut Scenario, id: u128, partitions: i32) {
    let partition = |index| MetadataResponsePartition::default().with_partition_index(index);
    let topic = MetadataResponseTopic::default()
        .with_name(Some(orders()))
        .with_topic_id(Uuid::from_u128(id))
        .with_partitions((0..partitions).map(partition).collect());
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &MetadataRequest::default());
    scenario.respond(connection, &MetadataResponse::default().with_topics(vec![topic]));
}

fn count_recreations(scenario: &Scenario) -> usize {
    timeline(scenario)
        .iter()
        .filter(|event| event.contains("re-created"))
        .count()
}

#[test]
fn a_topic_is_re_created_once_for_each_new_id_although_a_broker_lags() {
    for (ids, expected) in [([1, 1, 1, 1], 0), ([1, 2, 1, 2], 1), ([1, 2, 2, 3], 2)] {
        let mut scenario = Scenario::new();
        for id in ids {
            list_topic(&mut scenario, id, 1);
        }
        assert_eq!(count_recreations(&scenario), expected, "{ids:?}");
    }
}

#[test]
fn fewer_partitions_only_show_a_new_topic_if_the_whole_topic_was_missing() {
    let count_after = |error: fn(&mut Scenario), partitions| {
        let mut scenario = Scenario::new();
        list_topic(&mut scenario, 0, 3);
        error(&mut scenario);
        list_topic(&mut scenario, 0, partitions);
        count_recreations(&scenario)
    };
    let missing_topic = |scenario: &mut Scenario| look_up_topic(scenario, UNKNOWN_TOPIC_OR_PARTITION);
    let missing_partition = |scenario: &mut Scenario| produce(scenario, UNKNOWN_TOPIC_OR_PARTITION, None);
    assert_eq!(count_after(missing_topic, 1), 1);
    assert_eq!(count_after(missing_topic, 3), 0);
    assert_eq!(count_after(missing_partition, 1), 0);
}

#[test]
fn a_sequence_error_is_only_retried_behind_a_retriable_error() {
    assert_eq!(report_of("verdicts/sequence-retried").verdict, Verdict::Ok);

    for (first_error, expected) in [(NOT_LEADER_OR_FOLLOWER, Verdict::Ok), (0, Verdict::Problems)] {
        let mut scenario = Scenario::new();
        for error in [0, first_error, OUT_OF_ORDER_SEQUENCE_NUMBER] {
            produce(&mut scenario, error, None);
        }
        assert_eq!(report(&scenario).verdict, expected, "{first_error}");
    }
}

#[test]
fn a_forwarded_request_counts_once_for_its_real_sender() {
    /// The request from the client to the broker, and its response.
    const FRAMES_OF_CLIENT: [usize; 2] = [92, 101];

    let mut frames = frames_of("verdicts/forwarded-create");
    let count_and_sender = |frames: &[Frame]| {
        let report = report_of_frames(frames);
        let entry = only_alarm(&report);
        format!(
            "{:?} {:?}",
            entry.count,
            Vec::from_iter(entry.who.iter().map(|who| &**who))
        )
    };
    let expected = r#"Some(1) ["shop (10.88.0.32)"]"#;
    assert_eq!(count_and_sender(&frames), expected);
    for number in FRAMES_OF_CLIENT.into_iter().rev() {
        frames.remove(number - 1);
    }
    assert_eq!(count_and_sender(&frames), expected);
}

#[test]
fn the_fixed_advice_for_an_error_code_is_only_in_the_verbose_text_and_in_json() {
    let report = report_of("verdicts/forwarded-create");
    let entry = only_alarm(&report);
    expect!["Client shop got INVALID_REPLICATION_FACTOR (38) when it tried to create topic orders-cbe7: Unable to replicate the partition 5 time(s): The target replication factor of 5 cannot be reached because only 3 broker(s) are registered or some brokers have all their log directories cordoned"].assert_eq(&entry.text);
    assert!(entry.remedy.starts_with("Check that all brokers are running"));
    assert_eq!(entry.generic_remedy, *entry.remedy);
    assert!(verbose(&report).contains(&*entry.remedy));
    assert!(!report.to_string().contains("Fix"), "{report}");
    assert!(report.events.iter().all(|event| !event.text.contains(&*entry.remedy)));
}

#[test]
fn a_fencing_has_the_time_of_its_record_and_its_end() {
    let report = report_of("verdicts/fencing-read-late");
    expect![[r#"
        Timeline
          05:27:15.672  Controller 9 fenced broker 2; it was unfenced 39.8 s later (frame 185)
          05:27:51.495  Broker 2 has registered again, with a new process (frame 222)"#]]
    .assert_eq(&default_timeline(&report));
    assert!(report.events.is_sorted_by_key(|event| event.time));
}

#[test]
fn the_default_timeline_only_has_major_events() {
    expect![[r#"
        Timeline
          05:55:42.956  Node 11 is the quorum leader in epoch 2, after node 12 (frame 790)
          05:56:04.839  Broker 12 was restarted (down for 29 s) (frame 1462)"#]]
    .assert_eq(&default_timeline(&report_of("healthy/healthy-restart-and-election")));

    // Its brokers are running, and its leader has led all along.
    let report = report_of("verdicts/forwarded-create");
    assert!(
        report
            .events
            .iter()
            .any(|event| event.importance == Importance::Cluster)
    );
    assert_eq!(default_timeline(&report), "");
}

#[test]
fn a_node_has_one_name_and_entries_that_have_ended_are_in_the_order_of_time() {
    let report = report_of("operations/two-outages");
    let quiet = written(|out| report.write_verdict(Style::PLAIN, out));
    expect![[r#"
        1 problem and 2 warnings.
        Kafka, 2026-12-29 22:22:15 to 22:25:13 UTC: 2 brokers and 1 controller seen

        Problem 1, ongoing: Controller 9 on 10.83.0.9:9093 does not respond to connection attempts.
          When     22:24:27 to 22:25:13 (46 s), 43 times
          Fix      Check that the server has this address, and that no firewall blocks this port.
          Packets  frame.number in {983, 1004, 1046}  (rule controller_unreachable)

        Warning 1, ended: Controller 9 on 10.83.0.9:9093 accepts connections but does not respond.
          When     22:22:27 to 22:22:57 (30 s), 16 times
          Fix      See its log. A thread dump shows where the request hangs.
          Related  1 not shown.
          Packets  frame.number in {126, 140, 147, 235, 297}  (rule controller_unresponsive)

        Warning 2, ended: Broker 2 was down from 22:23:20 to 22:24:11 UTC, without a controlled shutdown.
          When     22:23:20 to 22:24:11 (51 s)
          Fix      Check the last lines of its log before the restart, and look for OOM kills and failed liveness probes.
          Packets  frame.number in {608, 713, 714}  (rule broker_was_fenced)
    "#]].assert_eq(&quiet);
    assert_eq!(
        Vec::from_iter(report.warnings[0].who.iter().map(|who| &**who)),
        ["broker 2"]
    );
    assert!(report.to_string().starts_with(&quiet));
}

#[test]
fn an_address_of_several_nodes_is_given_to_none_of_them() {
    let text = verbose(&report_of("faults/controllers-behind-balancer"));
    assert!(text.contains(": 10.91.0.100:9093 has responded as several"), "{text}");
    assert!(!text.contains(" on 10.91.0.100:9093"), "{text}");
}

#[test]
fn a_response_to_acks_0_is_named_after_further_requests() {
    let report = report_of("verdicts/acks-0-answered");
    assert!(
        only_alarm(&report).text.ends_with("Produce with acks=0 gets none"),
        "{report}"
    );
}
