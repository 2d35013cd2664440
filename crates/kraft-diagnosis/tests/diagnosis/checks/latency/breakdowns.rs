//! Tests the latency breakdown and the causes of slowness, on recordings of real clients whose own measurements are
//! known.

use kraft_capture::report_from;
use kraft_report::{Cell, Cells, Report, Verdict};
use kraft_testing::corpus::bundled;
use kraft_testing::frames::{frames, pcap};

/// Each recording with the rule of its only problem, and part of that problem's text.
const PROBLEMS: &[(&str, &str, &str)] = &[
    ("acks-0", "window_too_small", "send.buffer.bytes"),
    (
        "application",
        "backlog_growing",
        "its commits are further and further behind",
    ),
    ("broker", "produce_slow", "while another broker takes only"),
    ("java-consumer", "consumer_slow", "is falling behind"),
    ("linger-sync", "linger_delay", "linger.ms"),
    ("metadata", "metadata_storm", "times per second"),
    ("transaction-each", "transaction_per_record", "14 per second"),
    ("commit-each", "commit_per_record", "17 per second"),
    ("follower-at-leader", "follower_slow", "follower 3"),
    ("hot-partition", "hot_partition", "More consumers will not help"),
    ("packet-loss", "packet_loss", "No Kafka setting helps"),
    ("receive-buffer", "window_too_small", "receive window of 86 kB is full"),
    ("request-queue", "request_queueing", "queue up for 12.3 s"),
    ("send-buffer-midstream", "window_too_small", "21 kB per round trip"),
    (
        "small-fetch",
        "fetches_too_small",
        "max.partition.fetch.bytes, currently 4096",
    ),
    (
        "sync-send",
        "synchronous_send",
        "15 per second at a round trip of 60 ms",
    ),
];

/// Recordings in which no client is slowed down, each with the rule and part of the text of a note.
const NOTES: &[(&str, &str, &str)] = &[
    ("fetch-min-bytes", "fetch_min_bytes_delay", "up to 3.0 s late"),
    ("nagle", "nagle_delay", "socket.nagle.disable"),
];

fn report(name: &str) -> Report {
    kraft_capture::report(bundled(&format!("{name}.pcap"))).expect("the bundled capture should be readable")
}

fn number(row: &Cells, key: &str) -> f64 {
    match row[key] {
        Cell::Number(number) => number as f64,
        Cell::Float(seconds) => seconds,
        _ => panic!("{key} is no number in {row:?}"),
    }
}

#[test]
fn each_slow_client_gets_its_cause_and_no_other() {
    for (name, rule, expected_text) in PROBLEMS {
        let report = report(&format!("slow-{name}"));
        // How a client batches, and how much it asks of a link, may be intended.
        let may_be_intended = [
            "linger_delay",
            "metadata_storm",
            "transaction_per_record",
            "commit_per_record",
            "window_too_small",
            "fetches_too_small",
            "synchronous_send",
        ];
        let verdict = if may_be_intended.contains(rule) {
            Verdict::Warnings
        } else {
            Verdict::Problems
        };
        let is_right = report
            .problems
            .iter()
            .chain(&report.warnings)
            .all(|entry| entry.rule == *rule && entry.to_string().contains(expected_text));
        let has_other = report.notes.iter().any(|entry| entry.rule == "nagle_delay");
        assert!(is_right && !has_other && report.verdict == verdict, "{name}: {report}");
    }
}

#[test]
fn a_delay_that_slows_no_client_down_is_a_note() {
    for (name, rule, expected_text) in NOTES {
        let report = report(&format!("slow-{name}"));
        let is_noted = report
            .notes
            .iter()
            .any(|entry| entry.rule == *rule && entry.to_string().contains(expected_text));
        assert!(is_noted && report.verdict == Verdict::Ok, "{name}: {report}");
    }
}

#[test]
fn a_large_share_alone_is_not_a_problem() {
    let far = report("busy-far");
    let batching = report("busy-batching");
    assert!(number(&far.tables["latency"][0], "network_percent") > 60.0);
    assert_eq!([far.verdict, batching.verdict], [Verdict::Ok; 2]);
    assert!(batching.notes.is_empty(), "{batching}");
}

#[test]
fn the_shares_add_up_even_in_a_capture_that_starts_midstream() {
    for (name, ..) in PROBLEMS {
        let whole = frames(bundled(&format!("slow-{name}.pcap")));
        for part in [&whole[..], &whole[whole.len() / 3..]] {
            let report = report_from(&pcap(part)[..]).expect("the capture should be valid");
            let duration = part[part.len() - 1].0 - part[0].0;
            for row in report.tables["latency"]
                .iter()
                .filter(|row| row["role"] == "producer" || row["role"] == "consumer")
            {
                let shares: f64 = row
                    .iter()
                    .filter(|(key, _)| key.ends_with("_percent"))
                    .map(|(key, _)| number(row, key))
                    .sum();
                assert!(
                    (97.0..=103.0).contains(&shares) && number(row, "total_time") <= duration.as_secs_f64(),
                    "{name}: {row:?}"
                );
            }
        }
    }
}

#[test]
fn latencies_match_the_request_log_and_the_client_metrics() {
    // The leader has logged a mean totalTimeMs of 136.7, and the client has a request-latency-avg of 664.9.
    let report = report("slow-follower-at-leader");
    let row = &report.tables["latency"][0];
    let queue = number(row, "queue_time");
    let service = number(row, "service_time");
    assert!(
        (service - 0.1367).abs() < 0.005 && (queue + service - 0.6649).abs() < 0.01,
        "{row:?}"
    );
    let produce = report.tables["latency_by_api"]
        .iter()
        .find(|row| row["api"] == "Produce")
        .expect("the client should produce");
    assert!(number(produce, "p50") < number(produce, "p99"), "{produce:?}");
    assert_eq!(report.tables["slowest_requests"][0]["latency"], produce["max"]);
}

#[test]
fn duplicate_packets_are_not_retransmits() {
    let twice: Vec<_> = frames("captures/healthy/busy-far.pcap")
        .into_iter()
        .flat_map(|frame| [frame.clone(), frame])
        .collect();
    let report = report_from(&pcap(&twice)[..]).expect("the capture should be valid");
    assert!(
        report.tables["latency"]
            .iter()
            .all(|row| row["retransmit_percent"] == 0),
        "{:?}",
        report.tables["latency"]
    );
}

#[test]
fn two_causes_are_both_named() {
    let report = report("slow-loss-and-sync");
    let entries = report.problems.iter().flat_map(kraft_report::Entry::with_related);
    let mut rules: Vec<&str> = entries.map(|entry| entry.rule.as_str()).collect();
    rules.sort_unstable();
    assert_eq!(rules, ["packet_loss", "synchronous_send"]);
}

#[test]
fn a_producer_that_sends_by_a_timer_does_not_wait_for_its_records() {
    let whole = frames("captures/healthy/busy-timer.pcap");
    for part in [&whole[..], &whole[whole.len() / 4..]] {
        let report = report_from(&pcap(part)[..]).expect("the capture should be valid");
        assert_eq!(report.verdict, Verdict::Ok, "{report}");
    }
}

#[test]
fn a_growing_lag_begins_at_its_lowest_value_and_not_after_the_consumers_pause() {
    let problem = &report("slow-java-consumer").problems[0];
    assert_eq!((problem.first_frame, problem.proof[1].frame), (221, 221));
}
