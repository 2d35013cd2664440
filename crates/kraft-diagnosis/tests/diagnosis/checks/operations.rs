//! Tests planned restarts and outages, mostly on the recordings in `captures/operations`.

use std::time::Duration;

use kraft_report::{Importance, Report, Verdict};
use kraft_testing::consumer::Consumer;
use kraft_testing::frames::frames_in;
use kraft_testing::recordings::{
    only_alarm, problem_rules, read_capture, relocated, report_of_frames, report_of_sorted,
};
use kraft_testing::reports::{report, verbose};
use kraft_testing::scenario::{HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::clients::{exchange_produce, produce_request, produce_response};
use kraft_testing::scenes::messages::{accepted, heartbeat, incarnation, registration, rejected, unfenced};
use kraft_testing::sections::ReportSection::{Problems, Resolved, Warnings};
use kraft_testing::sections::listed_rules;

const LEADER_NOT_AVAILABLE: i16 = 5;
const NOT_ENOUGH_REPLICAS: i16 = 19;

/// The report on the first seconds of a recording.
fn report_until(name: &str, seconds: u64) -> Report {
    let mut frames = frames_in(&read_capture(format!("captures/operations/{name}.pcap.zst")));
    let end = frames[0].0 + Duration::from_secs(seconds);
    frames.retain(|(time, _)| *time <= end);
    report_of_frames(&frames)
}

fn restarts(report: &Report) -> Vec<&str> {
    let events = report
        .events
        .iter()
        .filter(|event| event.importance == Importance::Restart);
    events.map(|event| &*event.text).collect()
}

#[test]
fn a_rolling_restart_has_no_entry_and_leads_the_timeline() {
    let report = report_until("rolling-restart", 150);
    assert_eq!(listed_rules(&report), []);
    let expected = [
        "Broker 2 was restarted (down for 20 s)",
        "Broker 3 was restarted (down for 16 s)",
    ];
    assert_eq!(restarts(&report), expected);
    let text = verbose(&report);
    assert!(expected.iter().all(|event| text.contains(event)), "{text}");
    assert_eq!(report.tables["groups"][0]["state"].to_string(), "");
}

#[test]
fn a_restart_is_no_alarm_wherever_the_capture_ends() {
    for (name, length) in [("rolling-restart", 150), ("restarted-broker", 32)] {
        for seconds in (2..=length).step_by(3) {
            let report = report_until(name, seconds);
            assert_eq!(report.verdict, Verdict::Ok, "{name}, {seconds} s: {report}");
        }
    }
}

/// Broker 1 is running, and then completes a controlled shutdown.
fn shut_down(scenario: &mut Scenario) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 1, &heartbeat(1, 7));
    scenario.respond(connection, &unfenced());
    scenario.request(connection, 1, &heartbeat(1, 7).with_want_shut_down(true));
    scenario.respond(connection, &unfenced().with_should_shut_down(true));
}

/// A producer gets an error for 25 s. Then broker 1 starts, and the producer succeeds.
fn fail_until_start(is_planned: bool, error: i16) -> Report {
    let mut scenario = Scenario::new();
    let node_id = scenario.client_id;
    if is_planned {
        shut_down(&mut scenario);
    }
    scenario.client_id = "shop";
    let producer = scenario.connect_to(HOST_2, HOST_1);
    for _ in 0..25 {
        exchange_produce(&mut scenario, producer, error, None, 0);
        scenario.pause(1000);
    }

    scenario.client_id = node_id;
    let broker = scenario.connect(HOST_1);
    scenario.request(broker, 4, &registration(1));
    scenario.respond(broker, &accepted(8));
    scenario.request(broker, 1, &heartbeat(1, 8));
    scenario.respond(broker, &unfenced());

    scenario.client_id = "shop";
    exchange_produce(&mut scenario, producer, 0, None, 0);
    report(&scenario)
}

#[test]
fn a_planned_restart_only_excuses_what_it_explains() {
    let planned = fail_until_start(true, LEADER_NOT_AVAILABLE);
    assert_eq!(listed_rules(&planned), [(Resolved, "retriable_error")]);
    assert_eq!(restarts(&planned), ["Broker 1 was restarted (down for 25 s)"]);

    let unplanned = fail_until_start(false, LEADER_NOT_AVAILABLE);
    assert_eq!(listed_rules(&unplanned), [(Warnings, "retriable_error")]);
    assert!(restarts(&unplanned).is_empty());

    let too_strict = fail_until_start(true, NOT_ENOUGH_REPLICAS);
    assert_eq!(listed_rules(&too_strict), [(Warnings, "not_enough_replicas")]);
}

#[test]
fn the_wait_for_the_first_start_of_a_cluster_is_no_warning() {
    const NOT_CONTROLLER: i16 = 41;

    let verdict = |epoch| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        for _ in 0..55 {
            scenario.request(connection, 4, &registration(1));
            scenario.respond(connection, &rejected(NOT_CONTROLLER));
            scenario.pause(1000);
        }
        scenario.request(connection, 4, &registration(1));
        scenario.respond(connection, &accepted(epoch));
        scenario.request(connection, 1, &heartbeat(1, epoch));
        scenario.respond(connection, &unfenced());
        report(&scenario).verdict
    };
    assert_eq!([12, 9000].map(verdict), [Verdict::Ok, Verdict::Warnings]);
}

#[test]
fn the_next_process_may_wait_for_the_session_of_one_that_has_shut_down() {
    const DUPLICATE_BROKER_REGISTRATION: i16 = 101;

    let verdict = |has_shut_down| {
        let mut scenario = Scenario::new();
        if has_shut_down {
            shut_down(&mut scenario);
        }
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 4, &registration(1).with_incarnation_id(incarnation(2)));
        scenario.respond(connection, &rejected(DUPLICATE_BROKER_REGISTRATION));
        report(&scenario).verdict
    };
    assert_eq!([true, false].map(verdict), [Verdict::Ok, Verdict::Problems]);
}

#[test]
fn a_transaction_that_cannot_be_verified_is_no_lack_of_replicas() {
    let mut scenario = Scenario::new();
    scenario.client_id = "shop";
    let connection = scenario.connect(HOST_2);
    let mut response = produce_response(NOT_ENOUGH_REPLICAS, None);
    let message = "Unable to verify the partition has been added to the transaction. Underlying error: NOT_COORDINATOR";
    response.responses[0].partition_responses[0].error_message = Some(message.into());
    scenario.request(connection, 9, &produce_request());
    scenario.respond(connection, &response);

    let note = &report(&scenario).notes[0];
    assert!(note.text.ends_with(message), "{note}");
    assert!(note.text.contains("NOT_ENOUGH_REPLICAS (retriable)"), "{note}");
    assert_eq!(&*note.remedy, "");
}

#[test]
fn a_broken_link_between_brokers_is_one_entry() {
    let report = report_until("broken-link", 37);
    let outage = only_alarm(&report);
    assert_eq!(
        &*outage.text,
        "Broker 2 on 10.83.0.2:9091 did not respond to one Fetch request in time, or its response was lost"
    );
    assert!(outage.remedy.starts_with("Check the network"), "{outage}");
    for victim in ["tried to commit offsets", "tried to produce"] {
        assert!(
            outage.related.iter().any(|entry| entry.text.contains(victim)),
            "{outage}"
        );
    }
    assert_eq!(report.notes, []);
}

#[test]
fn an_outage_that_is_over_has_ended() {
    let report = report_until("broken-link", 60);
    let outage = only_alarm(&report);
    assert_eq!(
        &*outage.text,
        "Broker 2 on 10.83.0.2:9091 did not respond to one Fetch request in time, or its response was lost"
    );
    assert_eq!(outage.state, kraft_diagnosis::EntryState::Ended);
    assert_eq!(
        &*outage.related[0].text,
        "Client orders-metrics-mailer got COORDINATOR_NOT_AVAILABLE (retriable) 4 times when it tried to commit offsets for \
         group orders-metrics-mailer: a request failed at broker 1 on 10.83.0.1:9092 after 5.0 s"
    );
}

#[test]
fn what_goes_on_comes_before_what_is_over() {
    let mut scenario = Scenario::new();
    for (client, error, seconds) in [("early", NOT_ENOUGH_REPLICAS, 25), ("late", LEADER_NOT_AVAILABLE, 15)] {
        scenario.client_id = client;
        let connection = scenario.connect(HOST_2);
        exchange_produce(&mut scenario, connection, 0, None, 0);
        for _ in 0..seconds {
            scenario.pause(1000);
            exchange_produce(&mut scenario, connection, error, None, 0);
        }
    }
    let expected = [(Warnings, "retriable_error"), (Warnings, "not_enough_replicas")];
    assert_eq!(listed_rules(&report(&scenario)), expected);
}

#[test]
fn a_later_outage_leaves_the_times_of_an_earlier_one_as_they_are() {
    let frames = |seconds: u64| {
        let report = report_until("two-outages", seconds);
        let earlier = &report.warnings[0];
        assert_eq!(earlier.rule, "controller_unresponsive", "{report}");
        assert_eq!(earlier.state, kraft_diagnosis::EntryState::Ended);
        [earlier.first_frame, earlier.last_frame]
    };
    assert_eq!([60, 180].map(frames), [[119, 235]; 2]);
}

#[test]
fn an_earlier_fault_of_a_client_is_not_folded_under_an_outage() {
    let report = report_until("fenced-before-outage", 300);
    let rules: Vec<_> = report.problems.iter().map(|entry| entry.rule.to_string()).collect();
    assert_eq!(rules, ["broker_hangs", "producer_fenced"]);
}

#[test]
fn a_wrong_password_is_not_folded_under_the_slowness_of_its_client() {
    let mut frames = relocated("slow-packet-loss", 0);
    for (time, bytes) in relocated("clients-wrong-scram-password", 1) {
        frames.push((time + Duration::from_secs(9), bytes));
    }
    let report = report_of_sorted(frames);
    assert_eq!(problem_rules(&report), ["sasl_failed", "packet_loss"]);
}

#[test]
fn an_error_that_has_done_damage_is_not_also_resolved() {
    const INVALID_PRODUCER_EPOCH: i16 = 47;

    let mut scenario = Scenario::new();
    scenario.client_id = "shop";
    let connection = scenario.connect(HOST_2);
    for error in [0, INVALID_PRODUCER_EPOCH, 0, 0] {
        exchange_produce(&mut scenario, connection, error, None, 0);
        scenario.pause(1000);
    }
    assert_eq!(listed_rules(&report(&scenario)), [(Problems, "request_failed")]);
}

#[test]
fn a_consumer_may_rejoin_when_a_broker_leaves_or_returns() {
    let report_with = |brokers: fn(i64) -> i32| {
        let mut scenario = Scenario::new();
        let mut consumer = Consumer::join(&mut scenario, 1);
        consumer.discover_brokers(3).repeat(4, 15, |consumer, round| {
            consumer.discover_brokers(brokers(round)).rejoin(1).commit(round)
        });
        report(&scenario)
    };
    assert_eq!(only_alarm(&report_with(|_| 3)).rule, "unprompted_rejoin");
    let restarted = report_with(|round| if round % 2 == 0 { 2 } else { 3 });
    assert_eq!(listed_rules(&restarted), []);
}
