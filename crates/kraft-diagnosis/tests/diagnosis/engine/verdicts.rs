//! Tests which cluster, period and success a failure belongs to, with the captures in `captures/verdicts`.

use std::fmt::Write;
use std::time::Duration;

use expect_test::expect;
use kraft_report::{Report, Verdict};
use kraft_testing::accidents::{addresses, later};
use kraft_testing::frames::{ETHERNET_HEADER_LEN, Frame, frames_in};
use kraft_testing::recordings::{alarms, only_alarm, read_capture, report_of_frames};

fn capture(name: &str) -> Vec<u8> {
    read_capture(format!("captures/verdicts/{name}.pcap.zst"))
}

fn report(name: &str) -> Report {
    kraft_capture::report_from(&capture(name)[..]).expect("the capture should be valid")
}

/// The verdict of each capture, and its problems and warnings with their related entries.
fn summary(names: &[&str]) -> String {
    let mut text = String::new();
    for name in names {
        let report = report(name);
        let _ = writeln!(text, "{name}: {:?}", report.verdict);
        for entry in alarms(&report).flat_map(|entry| std::iter::once(entry).chain(&entry.related)) {
            let _ = writeln!(text, "  {}, {}: {}", entry.rule, entry.state, entry.text);
        }
    }
    text
}

/// Integration tests of Apache Kafka in which nothing goes wrong.
const HEALTHY_TESTS: [&str; 6] = [
    "sequence-healthy",
    "brokers-exit",
    "restart-broker",
    "restart-controller",
    "shutdown-three-brokers",
    "voter-replaced",
];

#[test]
fn healthy_clusters_stay_healthy_when_they_follow_each_other_on_one_host() {
    let mut names = HEALTHY_TESTS;
    for pause in [0, 1, 10, 30, 120, 600].map(Duration::from_secs) {
        let mut sequence: Vec<Frame> = Vec::new();
        let mut next_start = Duration::from_secs(1_900_000_000);
        for name in names {
            let frames = frames_in(&capture(name));
            sequence.extend(later(&frames, next_start.saturating_sub(frames[0].0)));
            next_start = sequence[sequence.len() - 1].0 + pause;
        }
        let report = report_of_frames(&sequence);
        assert_eq!(report.verdict, Verdict::Ok, "{names:?}, {pause:?}: {report}");
        names.rotate_left(1);
    }
}

/// The frames of a second run with the same addresses and client ids. Only the cluster ids and the TCP sequence numbers differ.
fn in_new_clusters(frames: &[Frame]) -> Vec<Frame> {
    /// A cluster id has 22 characters of base64, and in flexible versions, its length prefix is one more.
    const ID_LENGTH: usize = 22;
    const TCP_AT: usize = ETHERNET_HEADER_LEN + 20;
    let is_id = |string: &[u8]| {
        let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
        let is_random = string.iter().filter(|byte| byte.is_ascii_uppercase()).count() > 4;
        usize::from(string[0]) == ID_LENGTH + 1 && string[1..].iter().all(is_base64) && is_random
    };

    let mut frames = frames.to_vec();
    frames.retain(|frame| addresses(frame).is_some());
    let mut changed_ids = 0;
    for (_, bytes) in &mut frames {
        for start in 0..bytes.len() - ID_LENGTH {
            if is_id(&bytes[start..=start + ID_LENGTH]) {
                bytes[start + 1..start + 4].copy_from_slice(b"new");
                changed_ids += 1;
            }
        }
        for number_at in [TCP_AT + 4, TCP_AT + 8] {
            bytes[number_at] = bytes[number_at].wrapping_add(77);
        }
    }
    assert!(changed_ids > 0, "the capture should have a cluster id");
    frames
}

#[test]
fn healthy_clusters_stay_healthy_when_they_reuse_addresses() {
    for name in HEALTHY_TESTS {
        let first = frames_in(&capture(name));
        let duration = first[first.len() - 1].0 - first[0].0;
        for pause in [1, 5, 60, 600].map(Duration::from_secs) {
            let second = later(&in_new_clusters(&first), duration + pause);
            let report = report_of_frames(&[first.clone(), second].concat());
            assert_eq!(report.verdict, Verdict::Ok, "{name}, {pause:?}: {report}");
        }
    }
}

#[test]
fn another_cluster_or_resource_does_not_end_a_failure() {
    expect![[r#"
        isr-beside-other-cluster: Problems
          replica_out_of_sync, ongoing: Broker 3 has dropped out of the in-sync replicas (ISR) of orders-0, and has not returned
        rejected-in-sequence: Problems
          request_failed, last seen: Client client-id got INVALID_REGULAR_EXPRESSION (128) when it tried to be a member of group grp: SubscribedTopicRegex `[` is not a valid regular expression: missing closing ]
          request_failed, last seen: Client client-id got INVALID_REQUEST (42) when it tried to complete ConsumerGroupHeartbeat requests: GroupId can't be empty
        config-rejected: Problems
          request_failed, last seen: Client adminclient-7 got INVALID_CONFIG (40) when it tried to change the configuration of topic bar: Unknown topic config name: not.a.real.topic.config
          request_failed, last seen: Client adminclient-7 got UNKNOWN_TOPIC_OR_PARTITION (3) when it tried to change the configuration of topic baz: The topic 'baz' does not exist
    "#]].assert_eq(&summary(&[
        "isr-beside-other-cluster",
        "rejected-in-sequence",
        "config-rejected",
    ]));
}

#[test]
fn a_failure_ends_if_nobody_needs_to_repeat_it() {
    expect![[r#"
        voter-replaced: Ok
        route-works-again: Warnings
          handshake_incomplete, ended: 10.83.140.200 repeated its SYN to 10.83.0.2:9092 after the SYN-ACK repeatedly, without completing the connection
        brokers-move: Ok
    "#]].assert_eq(&summary(&["voter-replaced", "route-works-again", "brokers-move"]));
}

#[test]
fn a_broker_that_has_served_clients_has_not_failed_to_start() {
    expect![[r#"
        brief-runs: Problems
          lost_in_unclean_election, last seen: Partition topic165286175536393994-0 has lost records: it had reached offset 2, and then ended at 1. That includes 1 acknowledged record from the capture
          unclean_election, last seen: Broker 1 became the leader of topic165286175536393994-0 in an unclean election, so any acknowledged records that it lacks are lost
    "#]].assert_eq(&summary(&["brief-runs"]));
}

#[test]
fn a_node_that_does_not_get_in_is_a_problem() {
    expect![[r#"
        node-renamed: Problems
          node_stuck, ongoing: kafka-1.shop.example (does not resolve) and kafka-3.shop.example (does not resolve) cannot be reached, and the quorum had no leader for the last 48 s
        node-slow-link: Problems
          node_stuck, ongoing: Node 2 made no progress in the metadata log for the last 37 s. It last asked kafka-1.shop.example/10.82.0.11:9093. Its last requests got no complete response in time
        node-old-controller: Problems
          old_node, ongoing: Node 4 runs Kafka 3.9, but metadata.version 33 (4.4-IV2) is finalized
    "#]].assert_eq(&summary(&["node-renamed", "node-slow-link", "node-old-controller"]));
}

#[test]
fn a_slow_period_has_its_own_numbers() {
    expect![[r#"
        slow-after-healthy: Problems
          produce_slow, ongoing: Broker 1 on 10.0.0.2:9092 takes 600 ms per Produce request from shop on average
        slow-in-the-middle: Warnings
          produce_slow, ended: Broker 1 on 10.0.0.2:9092 takes 518 ms per Produce request from shop on average
        slow-hiccup: Ok
    "#]]
    .assert_eq(&summary(&["slow-after-healthy", "slow-in-the-middle", "slow-hiccup"]));
}

#[test]
fn an_offset_that_two_brokers_assign_is_a_loss() {
    expect![[r#"
        two-leaders-acknowledge: Problems
          log_truncated, last seen: Partition cart.updated-0 has likely lost at least 9 acknowledged records: broker 2 on 10.83.0.2:9092 had acknowledged offset 213, and then broker 3 on 10.83.0.3:9092 assigned offset 205. Client cart-updated-api used acks=1
          retriable_error, ongoing: Client media-updated-api (user app) got REQUEST_TIMED_OUT (retriable) 3 times when it tried to produce to partition media.updated-0: the request timed out on broker 2 on 10.83.0.2:9092
          slow_responses, ongoing: Requests to broker 2 on 10.83.0.2:9092 are slow: responses take up to 21.1 s (Produce from media-updated-api)
        offsets-busy-split: Problems
          log_truncated, last seen: Partition orders-0 has likely lost at least 11 acknowledged records: broker 1 on 10.0.0.2:9092 had acknowledged offset 120, and then broker 2 on 10.0.0.3:9092 assigned offset 110. Client shop used acks=1
        offsets-failover: Problems
          log_truncated, last seen: Partition orders-0 has likely lost at least 10 acknowledged records: broker 1 on 10.0.0.2:9092 had acknowledged offset 119, and then broker 2 on 10.0.0.3:9092 assigned offset 110. Client shop used acks=1
        offsets-far-back: Problems
          log_truncated, last seen: Partition orders-0 has likely lost at least 1 acknowledged record: broker 1 on 10.0.0.2:9092 had acknowledged offset 100, and then broker 2 on 10.0.0.3:9092 assigned offset 30. Client shop used acks=1
        offsets-stale-leader-second: Problems
          log_truncated, last seen: Partition orders-0 has likely lost at least 1 acknowledged record: broker 1 on 10.0.0.2:9092 had acknowledged offset 105, and then broker 2 on 10.0.0.3:9092 assigned offset 105. Client billing used acks=1
    "#]].assert_eq(&summary(&[
        "two-leaders-acknowledge",
        "offsets-busy-split",
        "offsets-failover",
        "offsets-far-back",
        "offsets-stale-leader-second",
    ]));
}

#[test]
fn a_retry_after_an_error_that_follows_the_append_may_duplicate_records() {
    expect![[r#"
        duplicate-after-7: Warnings
          retry_without_idempotence, last seen: Client shop sent 1 record to orders-0 (among offsets 10 to 11) again, so it is written twice
        duplicate-after-20: Warnings
          retry_without_idempotence, last seen: Client shop sent 1 record to orders-0 (among offsets 10 to 11) again, so it is written twice
        duplicate-control: Ok
    "#]].assert_eq(&summary(&[
        "duplicate-after-7",
        "duplicate-after-20",
        "duplicate-control",
    ]));
}

#[test]
fn repeated_offsets_with_another_explanation_are_no_loss() {
    for name in [
        "copied-cluster-id",
        "copied-id-other-brokers",
        "idempotent-retry",
        "overtaken",
        "proxy",
        "recreated",
        "recreated-late",
        "recreated-twice",
        "retry-of-unseen",
        "two-clusters",
        "two-unknown-clusters",
    ] {
        assert_eq!(report(&format!("offsets-{name}")).verdict, Verdict::Ok, "{name}");
    }
}

#[test]
fn a_broker_that_returns_on_another_port_is_no_duplicate() {
    let text = format!("{:?}", report("brokers-move"));
    assert!(
        text.contains("has likely restarted") && !text.contains("Two brokers"),
        "{text}"
    );
}

#[test]
fn a_throttle_lasts_for_its_throttle_time() {
    let text = report("long-throttles").to_string();
    assert!(
        text.contains("7 times in 44 s") && text.contains("05:38:51 to 05:40:53"),
        "{text}"
    );
}

#[test]
fn an_earlier_blip_does_not_hide_flapping() {
    assert!(report("flapping-after-blip").to_string().contains("on and off"));
}

#[test]
fn a_name_with_the_same_first_label_is_another_name() {
    expect!["10.0.0.7 failed to resolve kafka.staging.example.com (20 times in 38 s): the DNS server 10.0.0.53 says that the name does not exist"].assert_eq(&report("dns-same-first-label").notes[0].text);
}

#[test]
fn nagles_delay_is_the_wait_for_the_ack() {
    expect!["Small requests from rdkafka wait until earlier data is acknowledged, which takes 43 ms (likely Nagle's algorithm)"].assert_eq(&report("nagle-tls-keys").notes[0].text);
}

#[test]
fn queued_writes_point_to_the_followers() {
    let report = report("slow-follower-at-client");
    assert!(
        only_alarm(&report).remedy.contains("it also waits for them (acks=all)"),
        "{report}"
    );
}

#[test]
fn the_first_start_of_a_later_cluster_excuses_nothing() {
    let mut sequence = frames_in(&read_capture("captures/faults/problem-dead-port.pcap"));
    let healthy = frames_in(&capture("sequence-healthy"));
    let gap = healthy[0]
        .0
        .saturating_sub(sequence[sequence.len() - 1].0 + Duration::from_secs(3));
    sequence = later(&sequence, gap);
    sequence.extend(healthy);
    assert_eq!(only_alarm(&report_of_frames(&sequence)).rule, "controller_unreachable");
}

#[test]
fn duplicates_are_shown_with_the_outage_of_their_server_and_keep_their_remedy() {
    let during = report("retry-during-outage");
    assert_eq!(only_alarm(&during).rule, "broker_hangs");
    assert!(during.to_string().contains("retries without idempotence"), "{during}");
    assert!(during.to_string().contains("Enable idempotence"), "{during}");

    let beside = report("retry-beside-slow-broker");
    let rules = Vec::from_iter(alarms(&beside).map(|entry| entry.rule.to_string()));
    assert_eq!(rules, ["slow_responses", "retry_without_idempotence"]);
}

#[test]
fn a_new_topic_id_explains_the_lower_offsets_of_that_topic_whenever_it_is_seen() {
    for name in [
        "new-id-before-last-ack",
        "new-id-after-append",
        "new-id-after-out-of-range",
    ] {
        let report = report(name);
        assert_eq!(report.verdict, Verdict::Ok, "{name}: {report}");
        assert!(report.notes.is_empty(), "{name}: {:?}", report.notes);
    }
    assert_eq!(only_alarm(&report("new-id-of-other-topic")).rule, "log_truncated");
}

#[test]
fn a_deletion_explains_lower_offsets_unless_it_is_known_to_be_of_another_topic() {
    for (name, verdict) in [
        ("deleted-unnamed-id", Verdict::Ok),
        ("deleted-before-cluster-id", Verdict::Incomplete),
    ] {
        let report = report(name);
        assert_eq!(report.verdict, verdict, "{name}: {report}");
    }
}

#[test]
fn a_cluster_ends_before_the_next_one_that_has_its_addresses() {
    // This capture stops while its connections are open.
    let faulty = frames_in(&read_capture("captures/faults/problem-no-majority.pcap"));
    let healthy = frames_in(&read_capture("captures/healthy/v4-kafka-4.4.pcap"));
    let next_start = faulty[faulty.len() - 1].0 + Duration::from_secs(60);
    let sequence = [faulty, later(&healthy, next_start - healthy[0].0)].concat();

    let text = report_of_frames(&sequence).to_string();
    let lines = Vec::from_iter(
        text.lines()
            .filter(|line| line.starts_with("Problem") || line.contains("When")),
    );
    expect![[r#"
        Problem 1, last seen: 127.0.0.1:9095 refuses all connections, but a controller uses port 9094.
          When     15:59:46 to 16:00:04 (18 s), 36 times
        Problem 2, last seen: No leader, because voters 3001, 3002 are silent.
          When     15:59:58 to 16:00:04 (6 s)"#]]
    .assert_eq(&lines.join("\n"));
}
