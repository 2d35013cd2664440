//! Tests that no fault hides behind another one, or behind healthy traffic.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use expect_test::expect;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{
    FindCoordinatorRequest, FindCoordinatorResponse, IncrementalAlterConfigsResponse, MetadataRequest,
    MetadataResponse, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::Request;
use kraft_diagnosis::error_name;
use kraft_report::{Entry, Report, Verdict};
use kraft_testing::accidents::{addresses, later};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::consumer::{Consumer, offset_commit};
use kraft_testing::corpus::{PerCapture, in_parallel, whole_corpus};
use kraft_testing::frames::{ETHERNET_HEADER_LEN, Frame, frames_in};
use kraft_testing::produce::{framed, request, result};
use kraft_testing::recordings::{
    alarms, filtered_frames, grid_frames, read_capture, report_of_file, report_of_frames, report_of_sorted,
    report_of_written, rules,
};
use kraft_testing::reports::report;
use kraft_testing::scenario::Scenario;
use kraft_testing::secret_configs::{PASSWORD, SIZE, alter_configs};
use kraft_testing::sections::ReportSection::{Notes, Problems, Resolved};
use kraft_testing::sections::{listed_entries, listed_rules};

const NOT_ENOUGH_REPLICAS: i16 = 19;
const INVALID_CONFIG: i16 = 40;

/// The offsets of the source and the destination address in a frame.
const ADDRESSES_AT: [usize; 2] = [ETHERNET_HEADER_LEN + 12, ETHERNET_HEADER_LEN + 16];

fn frames_of(name: &str) -> Vec<Frame> {
    frames_in(&read_capture(format!("captures/verdicts/{name}.pcap.zst")))
}

fn report_of(name: &str) -> Report {
    report_of_frames(&frames_of(name))
}

/// The default text of the problems and warnings.
fn alarm_text(report: &Report) -> String {
    let text = report.to_string();
    let blocks = text.split("\n\n").skip(1).take(alarms(report).count());
    Vec::from_iter(blocks).join("\n")
}

/// Checks each entry of each bundled capture. `check` returns whether it has applied, which it must do `at_least` times.
fn check_all_entries(at_least: usize, check: impl Fn(&Entry, &Report) -> bool + Sync) {
    static REPORTS: PerCapture<Option<Report>> = PerCapture::new();
    let counts = in_parallel(&whole_corpus(), |path: &Path| {
        let read = || kraft_capture::report_from(&read_capture(path)[..]).ok();
        let reports = REPORTS.get_or_init(path, read).iter();
        let entries = reports.flat_map(|report| listed_entries(report).map(move |(_, entry)| (entry, report)));
        entries.filter(|(entry, report)| check(entry, report)).count()
    });
    let applied: usize = counts.iter().sum();
    assert!(applied >= at_least, "the check has only applied to {applied} entries");
}

#[test]
#[ignore = "slow"]
fn the_default_text_names_each_error_code_of_an_alarm() {
    check_all_entries(100, |entry, report| {
        if !alarms(report).any(|alarm| std::ptr::eq(alarm, entry)) {
            return false;
        }
        // The table is counted apart from the entries.
        let rows = report.tables["errors"].iter();
        let heading = if report.problems.contains(entry) {
            "Problem"
        } else {
            "Warning"
        };
        let heading = format!("{heading} {}", entry.number.expect("a listed entry has a number"));
        let cell = |row: &kraft_report::Cells, key| row.get(key).map(ToString::to_string).unwrap_or_default();
        let in_table = rows
            .filter(|row| cell(row, "entry") == heading)
            .map(|row| cell(row, "error"));
        let codes = entry.with_related().flat_map(|entry| &entry.errors);
        let names = Vec::from_iter(codes.map(|code| error_name(*code).to_owned()).chain(in_table));
        let text = entry.to_string();
        assert!(names.iter().all(|name| text.contains(name)), "{names:?}: {text}");
        !names.is_empty()
    });
}

#[test]
#[ignore = "slow"]
fn the_times_of_an_entry_cover_all_that_it_counts() {
    check_all_entries(300, |entry, _| {
        for entry in entry.with_related().filter(|entry| entry.count.is_some()) {
            let period = entry.first_frame..=entry.last_frame;
            let frames = filtered_frames(entry);
            assert!(
                frames.iter().all(|frame| period.contains(frame)),
                "{period:?}, {frames:?}: {entry}"
            );
        }
        entry.count.is_some()
    });
}

#[test]
#[ignore = "slow"]
fn no_slow_server_is_hidden_under_another_one_or_under_a_loss() {
    check_all_entries(10, |entry, _| {
        let applies = entry.rule == "slow_responses" || entry.symptom == "log_truncated";
        let is_wait = |related: &Entry| ["slow_responses", "broker_hangs"].contains(&related.rule.as_str());
        assert!(!applies || !entry.related.iter().any(is_wait), "{entry}");
        applies
    });
}

#[test]
fn two_clients_with_different_mistakes_about_one_topic_have_their_own_entries() {
    let report = report_of_frames(&frames_in(&read_capture(
        "captures/faults/clients-rejected-changes.pcap",
    )));
    for start in [
        "Client adminclient-1 got INVALID_REPLICATION_FACTOR",
        "Client adminclient-4 got INVALID_PARTITIONS",
    ] {
        let entry = report.problems.iter().find(|entry| entry.to_string().contains(start));
        assert!(entry.is_some_and(|entry| entry.related.is_empty()), "{report}");
    }
}

#[test]
fn all_slow_servers_are_named() {
    expect![[r#"
        Problem 1, ongoing: Requests to 3 servers are slow: responses take up to 3.1 s at 10.83.0.3:9092, 2.6 s at 10.83.0.1:9092 and 3.1 s at 10.83.0.2:9092.
          Affected  e.g. payments-changes-ledger (10.83.132.150), stock-commands-mailer (10.83.134.11) and cart-metrics-mailer (10.83.135.15)
          When      22:39:11 to 22:39:34 (23 s), 49 times
          Fix       Nodes wait for each other to replicate, so one slow node can delay the others. Check the log and request metrics of each. The latency breakdown (--table latency) shows where the time goes.
          Packets   frame.number in {101, 191, 1288, 1407}  (rule slow_responses)"#]].assert_eq(&alarm_text(&report_of("one-broker-stutters")));
}

#[test]
fn an_outage_and_the_loss_that_it_has_caused_have_their_own_times() {
    expect![[r#"
        Problem 1, last seen: Partition fraud.changes-1 has likely lost at least 6 acknowledged records: broker 2 on 10.83.0.2:9092 had acknowledged offset 114, and then broker 3 on 10.83.0.3:9092 assigned offset 109. Client fraud-changes-api used acks=1.
          When     22:40:49
          Fix      Unless the topic was deleted and created again, use acks=all. With acks=1, even a clean leader change can lose the latest records.
          Packets  frame.number in {237, 259, 296, 300}  (rule log_truncated)
        Warning 1, ended: Broker 2 on 10.83.0.2:9092 does not respond to requests in time, although TCP acknowledges them.
          Affected  e.g. stock-commands-api (10.83.135.11) and users-logs-api (10.83.132.156)
          When      22:40:11 to 22:40:49 (38 s), 5 times
          Fix       See its log. A thread dump shows where the requests hang.
          Related   2 not shown.
          Packets   frame.number in {87, 131, 217, 244}  (rule broker_hangs)"#]].assert_eq(&alarm_text(&report_of("loss-after-freeze")));
}

#[test]
fn a_failed_sync_group_leads_with_the_error_and_its_advice() {
    expect![[r#"
        Problem 1, ongoing: Client rdkafka got COORDINATOR_NOT_AVAILABLE (retriable) 58 times when it tried to get its assignment in group billing: a request failed at broker 1 on kafka-1.shop.example/10.82.0.11:9092.
          When     12:35:00 to 12:35:56 (57 s)
          Fix      Check the followers and the ISR of __consumer_offsets, to which the coordinator writes commits and assignments. That topic needs at least min.insync.replicas replicas in sync.
          Related  1 not shown.
          Packets  frame.number in {45, 47, 677, 678}  (rule retriable_error)"#]].assert_eq(&alarm_text(&report_of("offsets-below-min-isr")));
}

#[test]
fn the_reason_for_an_invalid_config_is_quoted() {
    expect![[r#"
        Problem 1, last seen: Client shop got INVALID_CONFIG (40) when it tried to create topic orders-dafd: Unknown topic config name: cleanup.polcy.
          When     13:05:33
          Packets  frame.number in {21, 23}  (rule request_failed)"#]]
    .assert_eq(&alarm_text(&report_of("unknown-config")));
}

#[test]
fn a_reason_is_not_quoted_if_it_repeats_a_secret() {
    let report_with_value = |value: &str| {
        let resource = AlterConfigsResourceResponse::default()
            .with_error_code(INVALID_CONFIG)
            .with_error_message(Some(format!("Invalid value {value} for configuration x").into()));
        let response = IncrementalAlterConfigsResponse::default().with_responses(vec![resource]);
        let mut writer = CaptureWriter::new();
        let mut connection = writer.open(40_000, 9092);
        writer.send(&mut connection, End::Client, &alter_configs(1));
        writer.send(
            &mut connection,
            End::Server,
            &framed(&ResponseHeader::default().with_correlation_id(1), &response, 1),
        );
        let report = report_of_written(writer);
        assert_eq!(report.problems[0].errors, [i64::from(INVALID_CONFIG)]);
        serde_json::to_string(&report).expect("a report should serialize")
    };
    assert!(report_with_value(SIZE).contains(&format!(": Invalid value {SIZE} for configuration x")));
    assert!(!report_with_value(PASSWORD).contains(PASSWORD));
}

#[test]
fn a_reason_is_not_quoted_if_a_typo_has_put_a_secret_into_another_config() {
    for name in ["secret-in-value", "secret-in-name"] {
        let json = serde_json::to_string(&report_of(name)).expect("a report should serialize");
        assert!(json.contains("INVALID_") && !json.contains("Hunter2"), "{json}");
    }
}

#[test]
fn each_broker_that_holds_up_a_producer_has_an_entry() {
    let report = report_of("two-slow-brokers");
    assert_eq!(listed_rules(&report)[..2], [(Problems, "produce_slow"); 2], "{report}");
}

#[test]
fn each_rejection_has_the_time_of_its_own_response() {
    let report = report_of_file("report-old-broker-blocks-upgrade.pcap");
    let frames = Vec::from_iter(alarms(&report).map(|entry| [entry.first_frame, entry.last_frame]));
    assert_eq!(frames, [[634, 634], [710, 710]]);
}

#[test]
fn a_consumer_that_commits_without_joining_is_no_member() {
    let report = report_of("assign-and-close");
    assert_eq!(
        (report.verdict, report.tables["members"].len()),
        (Verdict::Ok, 0),
        "{report}"
    );
}

/// A consumer goes on while the responses to its commits, or those to its fetches, have an error.
#[test]
fn a_consumer_is_not_blamed_while_its_requests_fail() {
    type Step = fn(&mut Consumer, i64, i16);
    let commits_fail: Step = |consumer, offset, error| {
        consumer.fetch_record(offset);
        let (request, response) = offset_commit("a", offset + 1, error);
        consumer.scenario.request(consumer.connection, 8, &request);
        consumer.scenario.respond(consumer.connection, &response);
    };
    let fetches_fail: Step = |consumer, _, error| {
        consumer.fetch_in_vain(3, error, -1).commit(3);
    };
    let cases = [
        (commits_fail, [-1, 7, 12, 14, 15, 16, 28, 29, 30].as_slice()),
        (fetches_fail, &[-1, 2, 3, 5, 6, 7, 29, 56, 76]),
    ];
    let mut blamed = String::new();
    for (step, errors) in cases {
        for &error in errors {
            let mut scenario = Scenario::new();
            let mut consumer = Consumer::join(&mut scenario, 1);
            consumer.consume(0..3).fetch(3, Vec::new(), 50);
            for offset in 3..40 {
                step(consumer.heartbeat_after(3), offset, error);
            }
            let report = report(&scenario);
            let has_error =
                |entry: &Entry| format!("{} {}", entry.text, entry.remedy).contains(error_name(error.into()));
            if alarms(&report).count() == 0 || !alarms(&report).all(has_error) {
                blamed += &format!("{error}: {}\n", alarm_text(&report));
            }
        }
    }
    assert_eq!(blamed, "");
}

/// A scene of the grid that ends at a fixed time, and has the same hosts as all other scenes.
fn on_common_hosts(scene: &str, client: &str) -> Vec<Frame> {
    let mut frames = grid_frames(scene, client);
    frames.retain(|frame| addresses(frame).is_some());
    for (_, bytes) in &mut frames {
        for at in ADDRESSES_AT {
            bytes[at + 2] = 1;
        }
    }
    let (end, _) = frames[frames.len() - 1];
    later(&frames, Duration::from_secs(1_900_000_000).saturating_sub(end))
}

/// The rules of the entries that are folded under one of the `allowed` rules. `--allow` lets those pass, too.
fn passed_with<'a>(allowed: &BTreeSet<&str>, report: &'a Report) -> BTreeSet<&'a str> {
    let entries = alarms(report).filter(|entry| allowed.contains(entry.rule.as_str()));
    let related = entries.flat_map(|entry| &entry.related);
    related.map(|entry| entry.rule.as_str()).collect()
}

#[test]
fn independent_faults_with_one_client_id_stay_apart() {
    const FAULTS: [&str; 8] = [
        "unknown-topic",
        "topic-denied",
        "record-too-large",
        "not-enough-replicas",
        "group-denied",
        "group-no-coordinator",
        "wrong-mechanism",
        "wrong-password",
    ];
    let mut hidden = Vec::new();
    for client in ["java4.2.0", "librdkafka", "kafka-python", "kafkajs", "sarama"] {
        let scenes = FAULTS.map(|fault| on_common_hosts(fault, client));
        for (index, first) in scenes.iter().enumerate() {
            for second in &scenes[..index] {
                let together = report_of_sorted([&first[..], second].concat());
                let alone = [first, second].map(|frames| report_of_frames(frames));
                let [one, other] = alone.each_ref().map(rules);
                for (allowed, independent) in [(&one, &other - &one), (&other, &one - &other)] {
                    let passed = &passed_with(allowed, &together) & &independent;
                    hidden.extend(passed.iter().map(|rule| format!("{client}: {rule} under {allowed:?}")));
                }
            }
        }
    }
    assert_eq!(hidden, [""; 0]);

    for (name, expected) in [
        ("large-and-fenced", ["producer_fenced", "records_rejected"]),
        ("stuck-and-denied", ["access_denied", "commits_stopped"]),
        ("large-and-config", ["records_rejected", "request_failed"]),
    ] {
        let report = report_of(name);
        let listed = BTreeSet::from_iter(alarms(&report).map(|entry| entry.rule.as_str()));
        assert_eq!(listed, expected.into());
    }
}

/// A connection from a host of its own to `server`, with one exchange at `time`.
fn exchange<R: Request>(server: Ipv4Addr, time: Duration, request: &R, response: &R::Response) -> Vec<Frame> {
    const VERSION: i16 = 2;
    const SERVER: u8 = 202;

    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(VERSION)
        .with_client_id(Some("bystander".into()));
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open_between([201, SERVER], 40_000 + time.subsec_millis() as u16, 9092);
    writer.send(&mut connection, End::Client, &framed(&header, request, VERSION));
    writer.send(
        &mut connection,
        End::Server,
        &framed(&ResponseHeader::default(), response, VERSION),
    );
    writer.close(&connection, End::Client);
    writer.close(&connection, End::Server);

    let mut frames = frames_in(&writer.finish());
    for (frame_time, bytes) in &mut frames {
        *frame_time = time;
        for at in ADDRESSES_AT {
            if bytes[at + 3] == SERVER {
                bytes[at..at + 4].copy_from_slice(&server.octets());
            }
        }
    }
    frames
}

/// The healthy exchanges of a cluster at `time`: for each broker, a FindCoordinator response that names it, and a Metadata
/// response that lacks it because it is fenced. The brokers have the ids 1, 2 and so on.
fn healthy_exchanges(cluster: &'static str, brokers: &[Ipv4Addr], time: Duration) -> Vec<Vec<Frame>> {
    let id_of = |address: &Ipv4Addr| 1 + brokers.iter().take_while(|other| *other != address).count() as i32;
    let listed = |address: &Ipv4Addr| {
        MetadataResponseBroker::default()
            .with_node_id(id_of(address).into())
            .with_host(address.to_string().into())
            .with_port(9092)
    };
    let mut exchanges = Vec::new();
    for (millis, broker) in (0..).step_by(2).zip(brokers) {
        let coordinator = FindCoordinatorResponse::default()
            .with_node_id(id_of(broker).into())
            .with_host(broker.to_string().into())
            .with_port(9092);
        let lookup = FindCoordinatorRequest::default().with_key("other".into());
        exchanges.push(exchange(
            *broker,
            time + Duration::from_millis(millis),
            &lookup,
            &coordinator,
        ));

        let others = Vec::from_iter(brokers.iter().copied().filter(|other| other != broker));
        let metadata = MetadataResponse::default()
            .with_cluster_id(Some(cluster.into()))
            .with_brokers(others.iter().map(listed).collect());
        let later = time + Duration::from_millis(millis + 1);
        exchanges.push(exchange(others[0], later, &MetadataRequest::default(), &metadata));
    }
    exchanges
}

#[test]
fn healthy_traffic_before_and_after_a_loss_does_not_hide_it() {
    let three = [1, 2, 3].map(|id| Ipv4Addr::new(10, 83, 0, id));
    let two = [2, 3].map(|id| Ipv4Addr::new(10, 0, 0, id));
    let losses: [(&str, &str, &[Ipv4Addr]); 8] = [
        ("two-leaders-acknowledge", "cPaZgGBcibvE7QJC7Q7y1w", &three),
        ("loss-after-find-coordinator", "cPaZgGBcibvE7QJC7Q7y1w", &three),
        ("loss-after-freeze", "cG0lz3NMSaHdJz5Nj19b2w", &three),
        ("new-id-of-other-topic", "one", &two),
        ("offsets-busy-split", "c2hIjqCxRUunxJ4hkHrxog", &two),
        ("offsets-failover", "c2hIjqCxRUunxJ4hkHrxog", &two),
        ("offsets-far-back", "c2hIjqCxRUunxJ4hkHrxog", &two),
        ("offsets-stale-leader-second", "c2hIjqCxRUunxJ4hkHrxog", &two),
    ];
    for (name, cluster, brokers) in losses {
        let frames = frames_of(name);
        let start = Duration::from_secs(frames[0].0.as_secs() - 1);
        let end = Duration::from_millis(frames[frames.len() - 1].0.as_secs() * 1000 + 1100);
        let [before, after] = [start, end].map(|time| healthy_exchanges(cluster, brokers, time));

        // Each exchange alone, and then all of them.
        let mut additions = Vec::from_iter(before.iter().zip(&after).map(|(one, other)| [&one[..], other].concat()));
        additions.push(additions.concat());
        for (index, added) in additions.iter().enumerate() {
            let report = report_of_sorted([&frames[..], added].concat());
            let has_loss = report.problems.iter().any(|entry| entry.rule == "log_truncated");
            assert!(has_loss, "{name}, addition {index}: {report}");
        }
    }
}

/// The report of a producer that gets these error codes, 1 s apart.
fn report_of_results(clients: &[(&'static str, &[i16])]) -> Report {
    let mut writer = CaptureWriter::new();
    for (port, (client, errors)) in (40_000..).zip(clients) {
        let mut connection = writer.open(port, 9092);
        for (id, error) in (0..).zip(*errors) {
            writer.pause(Duration::from_secs(1));
            writer.send(&mut connection, End::Client, &request(9, id, client, 10));
            writer.send(&mut connection, End::Server, &result(9, id, *error, id.into()));
        }
    }
    report_of_written(writer)
}

#[test]
fn an_entry_counts_the_brief_failures_of_other_clients_in_its_period() {
    let long = [[0].as_slice(), &[NOT_ENOUGH_REPLICAS; 25], &[0]].concat();
    let brief = [NOT_ENOUGH_REPLICAS, NOT_ENOUGH_REPLICAS, 0];
    let count_after = |successes: usize| {
        let clients = [("shop", &long[..]), ("idle", &vec![0; successes]), ("till", &brief)];
        let report = report_of_results(&clients);
        let entry = alarms(&report)
            .find(|entry| entry.rule == "not_enough_replicas")
            .expect("it should be reported");
        let seconds = (entry.last_time - entry.first_time).as_secs_f64().round();
        (entry.count, entry.who.len(), seconds)
    };
    assert_eq!(count_after(1), (Some(27), 2, 28.0));
    assert_eq!(
        count_after(30),
        (Some(25), 1, 24.0),
        "after a quiet gap, it is another period"
    );
}

#[test]
fn a_failure_that_goes_on_does_not_join_a_resolved_one() {
    let resolved = [[0].as_slice(), &[NOT_ENOUGH_REPLICAS; 8], &[0]].concat();
    let report = report_of_results(&[
        ("shop", &resolved),
        ("till", &[0, NOT_ENOUGH_REPLICAS, NOT_ENOUGH_REPLICAS]),
    ]);
    let entries = listed_entries(&report).filter(|(_, entry)| entry.rule == "not_enough_replicas");
    let found = Vec::from_iter(entries.map(|(section, entry)| (section, entry.ongoing, entry.count)));
    assert_eq!(found, [(Resolved, false, Some(8)), (Notes, true, Some(2))]);
}

#[test]
fn a_producer_is_only_seen_working_if_its_last_request_has_succeeded() {
    let seen = |errors: &[i16]| {
        let text = report_of_results(&[("shop", &[0]), ("till", errors)]).to_string();
        text.lines().nth(3).map(str::to_owned)
    };
    assert_eq!(
        seen(&[NOT_ENOUGH_REPLICAS, 0]).as_deref(),
        Some("Seen working: 2 producers.")
    );
    assert_eq!(
        seen(&[0, NOT_ENOUGH_REPLICAS]).as_deref(),
        Some("Seen working: 1 producer.")
    );
    let without_id = report_of_results(&[("", &[0])]).to_string();
    assert!(without_id.contains("Seen working: 1 producer."), "{without_id}");
}

#[test]
fn unanswered_requests_are_a_note_unless_the_producer_goes_on() {
    let text = report_of("producer-deadlock").to_string();
    let (verdict, _) = text
        .split_once("\n\nOverview")
        .expect("the report should have an overview");
    expect![[r#"
        No problems detected. The capture covers only 57 s.
        Kafka, 2027-01-04 12:40:38 to 12:41:35 UTC: 1 client, 161 records produced, 0 consumed
        166 records sent: 161 acknowledged, 5 with an unknown outcome.
        No producer, consumer, broker or quorum was last seen working, so their health is unknown.

        Note 1, last seen: Client sarama had unanswered Produce requests when its connection to 10.82.0.11:9092 ended, and the capture has no Produce request from it since then.
          When     12:40:46 to 12:40:47 (1 s)
          Fix      Check its log to see whether it is still running, and what has become of these records.
          Packets  frame.number in {484, 495}  (rule produce_unanswered)"#]].assert_eq(verdict);

    let has_note = |closer: End, goes_on: bool| {
        let mut writer = CaptureWriter::new();
        let mut connection = writer.open(40_000, 9092);
        writer.send(&mut connection, End::Client, &request(9, 0, "shop", 10));
        writer.send(&mut connection, End::Server, &result(9, 0, 0, 0));
        writer.send(&mut connection, End::Client, &request(9, 1, "shop", 10));
        writer.reset(&connection, closer);
        if goes_on {
            let mut next = writer.open(40_001, 9092);
            writer.send(&mut next, End::Client, &request(9, 2, "shop", 10));
        }
        let notes = report_of_written(writer).notes;
        notes.iter().any(|note| note.rule == "produce_unanswered")
    };
    let cut_off = report_of_file("clients-broker-cut-off.pcap");
    assert!(
        cut_off.notes.iter().all(|note| note.rule != "produce_unanswered"),
        "it has gone on at another broker"
    );
    for closer in [End::Client, End::Server] {
        assert_eq!([false, true].map(|goes_on| has_note(closer, goes_on)), [true, false]);
    }
}
