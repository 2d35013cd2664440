//! Tests `kraft_diagnosis::checks::broker::fencing`.

use std::collections::BTreeSet;

use kafka_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use kraft_diagnosis::Certainty;
use kraft_protocol::util::TimeDelta;
use kraft_report::Verdict;
use kraft_testing::batches::{batch, fence, record};
use kraft_testing::findings::finding_texts;
use kraft_testing::frames::frames;
use kraft_testing::recordings::{
    alarms, frames_until_recovery, problem_rules, report_of_case, report_of_recording, report_of_sorted,
};
use kraft_testing::reports::report;
use kraft_testing::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::broker::{exchange_heartbeat, fetch_records, heartbeat_twice, register_broker};
use kraft_testing::scenes::messages::{directory, heartbeat, registration, unfenced};
use kraft_testing::scenes::quorum::{log_fetch_request, log_fetch_response};
use kraft_testing::sections::ReportSection::{Notes, Problems, Resolved};
use kraft_testing::sections::listed_rules;
use kraft_testing::staging::state_mut;

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "heartbeat_gap",
        triggers: |scenario| heartbeat_after_gap(scenario, 9001, 7),
        does_not_trigger: |scenario| heartbeat_after_gap(scenario, 9000, 7),
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was likely fenced, because no heartbeat arrived within the session timeout (default 9 s). \
            Check whether its process was down or paused, or could not reach the controller over the network",
    },
    Pair {
        // The assumed session timeout is a preference.
        rule: "heartbeat_gap",
        triggers: |scenario| {
            state_mut(&mut scenario.analysis).cluster.assumed_timeout = Some(TimeDelta::from_secs(6));
            heartbeat_after_gap(scenario, 8_500, 7);
        },
        does_not_trigger: |scenario| {
            state_mut(&mut scenario.analysis).cluster.assumed_timeout = Some(TimeDelta::from_millis(18_500));
            heartbeat_after_gap(scenario, 18_500, 7);
        },
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was likely fenced, because no heartbeat arrived within the session timeout (6 s). Check whether its process was down or paused, or could not reach the controller over the network",
    },
    Pair {
        // A heartbeat with another epoch belongs to another session.
        rule: "heartbeat_gap",
        triggers: |scenario| heartbeat_after_gap(scenario, 60_000, 7),
        does_not_trigger: |scenario| heartbeat_after_gap(scenario, 60_000, 8),
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was likely fenced, because no heartbeat arrived within the session timeout (default 9 s). \
            Check whether its process was down or paused, or could not reach the controller over the network",
    },
    Pair {
        // The metadata log shows either that the broker was fenced, or that the timeout is longer.
        rule: "heartbeat_gap",
        triggers: |scenario| log_during_gap(scenario, batch(40, 0, &[record(0, &fence(1, 7))])),
        does_not_trigger: |scenario| log_during_gap(scenario, batch(40, 0, &[record(0, &fence(2, 7))])),
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was fenced, because no heartbeat arrived in time. Check whether its process was down or paused, or could not reach the controller over the network",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(6, true)],
                &fenced(false),
                30_000,
            );
        },
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(6, true)],
                &fenced(false),
                29_999,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it is still catching up with the metadata log and has not reached its registration",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(7, true), heartbeat_at(50, true)],
                &fenced(false),
                30_000,
            );
        },
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(7, true), heartbeat_at(50, true)],
                &unfenced().with_is_caught_up(false),
                30_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it never catches up with the metadata log. Compare its offset with the end of the log (KAFKA-13959)",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            fetch_metadata_log(scenario, 9, 40, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(7, true), heartbeat_at(50, true)],
                &fenced(false),
                30_000,
            );
        },
        does_not_trigger: |scenario| {
            fetch_metadata_log(scenario, 9, 40, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(7, true), heartbeat_at(50, true)],
                &unfenced().with_is_caught_up(false),
                30_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: the metadata log grows as fast as the broker reads it (KAFKA-13959)",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false),
                31_000,
            );
        },
        // IsFenced is meaningless in a response with an error.
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false).with_error_code(7),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it makes no progress in the metadata log. See its log",
    },
    Pair {
        // Another node shows how far the log goes.
        rule: "still_fenced",
        triggers: |scenario| {
            fetch_metadata_log(scenario, 9, 40, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false),
                31_000,
            );
        },
        does_not_trigger: |scenario| {
            fetch_metadata_log(scenario, 9, 40, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false).with_error_code(7),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: it makes no progress in the metadata log. See its log",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            fetch_metadata_log(scenario, 1, 60, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false),
                31_000,
            );
        },
        does_not_trigger: |scenario| {
            fetch_metadata_log(scenario, 1, 60, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &unfenced(),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: it fetches the metadata log, but does not process it. See its log",
    },
    // The lowest possible fetch offset must not wrap around to the highest.
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            fetch_metadata_log(scenario, 1, i64::MIN, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false),
                31_000,
            );
        },
        does_not_trigger: |scenario| {
            fetch_metadata_log(scenario, 1, i64::MIN, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &unfenced(),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: it makes no progress in the metadata log. See its log",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, false), heartbeat_at(9, false)],
                &fenced(true),
                31_000,
            );
        },
        // A broker that is shutting down does not wait to be unfenced.
        does_not_trigger: |scenario| {
            let leaving = heartbeat_at(9, false).with_want_shut_down(true);
            heartbeat_twice(scenario, [leaving.clone(), leaving], &fenced(true), 31_000);
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced, although it has caught up and asks to be unfenced. Check the controller's log",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(9, true)],
                &fenced(true),
                31_000,
            );
        },
        // Another epoch is another registration, which restarts the timer.
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(9, true).with_broker_epoch(8)],
                &fenced(true),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it has caught up, but it is still starting. See its log",
    },
];

#[test]
fn only_even_gaps_between_heartbeats_are_blamed_on_the_interval() {
    let is_blamed = |gaps_ms: [i64; 3]| {
        let mut scenario = Scenario::new();
        let broker = register_broker(&mut scenario, &registration(1), 7);
        let reader = scenario.connect(HOST_1);
        exchange_heartbeat(&mut scenario, broker, &heartbeat(1, 7), &unfenced());
        for (offset, gap_ms) in (1000..).zip(gaps_ms) {
            scenario.pause(9000);
            fetch_records(&mut scenario, reader, offset, &[fence(1, 7)]);
            scenario.pause(gap_ms - 9000);
            exchange_heartbeat(&mut scenario, broker, &heartbeat(1, 7), &unfenced());
        }
        report(&scenario).to_string().contains("broker.heartbeat.interval.ms")
    };
    assert!(is_blamed([15_000, 15_040, 15_020]));
    assert!(!is_blamed([15_000, 12_000, 19_000]));
}

#[test]
fn a_lasting_problem_is_reported_once() {
    let cases = [
        ("still_fenced", heartbeat(1, 7), unfenced().with_is_fenced(true)),
        (
            "shutdown_takes_long",
            heartbeat(1, 7).with_want_shut_down(true),
            unfenced(),
        ),
    ];
    for (rule, request, response) in cases {
        let mut scenario = Scenario::new();
        let connection = register_broker(&mut scenario, &registration(1), 7);
        for _ in 0..5 {
            exchange_heartbeat(&mut scenario, connection, &request, &response);
            scenario.pause(30_000);
        }
        assert_eq!(finding_texts(&scenario, rule).len(), 1, "{rule}");
    }
}

#[test]
fn a_problem_that_returns_is_reported_again() {
    let fenced = unfenced().with_is_fenced(true);
    let mut scenario = Scenario::new();
    let connection = register_broker(&mut scenario, &registration(1), 7);
    for response in [&fenced, &fenced, &unfenced(), &fenced, &fenced] {
        exchange_heartbeat(&mut scenario, connection, &heartbeat(1, 7), response);
        scenario.pause(30_000);
    }
    assert_eq!(finding_texts(&scenario, "still_fenced").len(), 2);
}

#[test]
fn fenced_brokers_are_found_without_their_registration() {
    let fenced = unfenced().with_is_fenced(true);
    let mut scenario = Scenario::new();
    let connections = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
    for _ in 0..5 {
        for (connection, epoch) in connections.into_iter().zip([7, 8]) {
            // Brokers of two clusters may have the same id.
            let request = heartbeat(1, epoch).with_offline_log_dirs(vec![directory(1)]);
            exchange_heartbeat(&mut scenario, connection, &request, &fenced);
        }
        scenario.pause(10_000);
    }
    assert_eq!(
        ["still_fenced", "log_dir_offline"].map(|rule| finding_texts(&scenario, rule).len()),
        [2, 2]
    );
}

#[test]
fn the_cause_of_a_broker_fault_comes_first() {
    let cases = [
        ("broker-has-controller-id", "node_has_leader_id", "10.72.1.13"),
        ("broker-proxy-header", "proxy_header_rejected", "10.72.0.60 sends"),
        (
            "symptom-heartbeat-too-rare",
            "heartbeat_interval_too_long",
            "every 15 s",
        ),
        (
            "symptom-crash-loop",
            "broker_restart_loop",
            "3 times, and each time it was last seen requesting a shutdown",
        ),
    ];
    for (name, rule, fact) in cases {
        let report = report_of_case(name);
        let first = report.problems.iter().chain(&report.warnings).next();
        assert!(
            first.is_some_and(|entry| entry.rule == rule && entry.headline().contains(fact)),
            "{name}: {report}"
        );
    }
}

#[test]
fn the_end_of_a_session_is_not_a_fencing_on_request() {
    let report = report_of_case("symptom-crash-loop");
    let is_on_request = |frame| {
        let mut events = report.events.iter().filter(|event| event.frame == frame);
        events.any(|event| event.text.contains("at its own request"))
    };
    assert_eq!([324, 481].map(is_on_request), [true, false]);
}

#[test]
fn a_broker_is_not_called_fenced_after_packets_of_its_connection_were_dropped() {
    let report = report_of_recording("healthy-unfence-dropped");
    assert_eq!(alarms(&report).count(), 0);
    assert_eq!(report.verdict, Verdict::Incomplete);
}

#[test]
fn a_wrong_setting_does_not_hide_that_a_broker_is_dead() {
    let report = report_of_case("dead-broker-and-duplicate-listener");
    let problems: BTreeSet<&str> = report.problems.iter().map(|entry| entry.rule.as_str()).collect();
    assert_eq!(
        problems,
        ["duplicate_listener", "heartbeats_stopped"].into(),
        "{report}"
    );
}

#[test]
fn a_broker_that_hangs_until_the_end_is_a_problem() {
    let fenced = frames("captures/faults/problem-stopped-process.pcap")[..329].to_vec();
    let report = report_of_sorted(fenced);
    assert_eq!(problem_rules(&report), ["heartbeats_stopped"]);
    assert_eq!(report.problems[0].certainty, Certainty::Symptom);
}

/// Unlike in [`RECOVERING`], the last frame of this problem is also its recovery, and only that frame shows the cause.
#[test]
fn a_broker_that_hangs_is_not_resolved_before_its_next_heartbeat() {
    let (whole, until) = frames_until_recovery("problem-stopped-process.pcap", "heartbeat_gap");
    assert_eq!(
        listed_rules(&report_of_sorted(whole[..until - 1].to_vec())),
        [(Problems, "heartbeats_stopped"), (Notes, "rack_missing")]
    );
    assert_eq!(
        listed_rules(&report_of_sorted(whole[..until].to_vec())),
        [(Resolved, "heartbeat_gap"), (Notes, "rack_missing")]
    );
}

/// Registers a broker and exchanges two heartbeats, two seconds apart (six frames).
fn start_broker(scenario: &mut Scenario) -> ConnectionHandle {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(scenario, connection, &heartbeat(1, 7), &unfenced());
    scenario.pause(2000);
    exchange_heartbeat(scenario, connection, &heartbeat(1, 7), &unfenced());
    connection
}

/// A running broker is silent for `milliseconds`, then sends a heartbeat with `epoch`.
fn heartbeat_after_gap(scenario: &mut Scenario, milliseconds: i64, epoch: i64) {
    let connection = start_broker(scenario);
    scenario.pause(milliseconds);
    scenario.request(connection, 1, &heartbeat(1, epoch));
}

/// A running broker is silent for longer than the default timeout. Meanwhile, another broker reads `records`, which are
/// the end of the metadata log.
fn log_during_gap(scenario: &mut Scenario, records: Vec<u8>) {
    let connection = start_broker(scenario);
    let other = scenario.connect(HOST_2);
    scenario.pause(11_000);
    scenario.request(other, 12, &log_fetch_request(9, 40));
    scenario.respond(other, &log_fetch_response(0, (3000, 1), 41, records));
    scenario.request(other, 12, &log_fetch_request(9, 41));
    scenario.pause(1000);
    scenario.request(connection, 1, &heartbeat(1, 7));
}

/// A replica fetches the metadata log from `offset`, and the leader reports the high watermark `end` (two frames).
fn fetch_metadata_log(scenario: &mut Scenario, replica: i32, offset: i64, end: i64) {
    let connection = scenario.connect(HOST_2);
    scenario.request(connection, 12, &log_fetch_request(replica, offset));
    scenario.respond(connection, &log_fetch_response(0, (3000, 1), end, Vec::new()));
}

/// A heartbeat with epoch 7 of a broker that has reached this metadata offset.
fn heartbeat_at(offset: i64, wants_fence: bool) -> BrokerHeartbeatRequest {
    heartbeat(1, 7)
        .with_current_metadata_offset(offset)
        .with_want_fence(wants_fence)
}

/// The heartbeat response for a fenced broker.
fn fenced(is_caught_up: bool) -> BrokerHeartbeatResponse {
    BrokerHeartbeatResponse::default()
        .with_is_caught_up(is_caught_up)
        .with_is_fenced(true)
}

#[test]
fn a_broker_that_waits_for_its_controller_is_not_silent() {
    let mut scenario = Scenario::new();
    let connection = start_broker(&mut scenario);
    scenario.pause(2000);
    scenario.request(connection, 1, &heartbeat(1, 7));
    scenario.pause(30_000);
    scenario.respond(connection, &unfenced());
    exchange_heartbeat(&mut scenario, connection, &heartbeat(1, 7), &unfenced());
    assert!(finding_texts(&scenario, "heartbeat_gap").is_empty());
}
