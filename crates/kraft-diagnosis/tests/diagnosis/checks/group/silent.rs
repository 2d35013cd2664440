//! Tests `kraft_diagnosis::checks::group::silent`.

use kafka_protocol::messages::{ApiVersionsRequest, HeartbeatRequest, HeartbeatResponse};
use kraft_net::Side;
use kraft_testing::consumer::{Consumer, billing};
use kraft_testing::recordings::report_of_case;
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_2, Scenario};
use kraft_testing::scenes::group::{heartbeat_request, join, join_group, join_request, join_response};
use kraft_testing::scenes::progress::{NOTHING, reported_rules};

const REBALANCE_IN_PROGRESS: i16 = 27;

const NOT_COORDINATOR: i16 = 16;

#[test]
fn a_member_that_is_told_to_rejoin_has_to_do_so() {
    assert_eq!(silence_after(REBALANCE_IN_PROGRESS, 30, false), ["member_silent"]);
    assert_eq!(silence_after(REBALANCE_IN_PROGRESS, 29, false), NOTHING);
    assert_eq!(silence_after(REBALANCE_IN_PROGRESS, 60, true), NOTHING);
}

#[test]
fn a_connected_member_has_to_send_heartbeats_unless_its_coordinator_has_moved() {
    assert_eq!(silence_after(0, 45, false), ["member_silent"]);
    assert_eq!(silence_after(0, 44, false), NOTHING);
    assert_eq!(silence_after(NOT_COORDINATOR, 60, false), NOTHING);
}

#[test]
fn a_member_that_has_committed_and_disconnected_is_neither_a_warning_nor_seen_working() {
    for is_closed in [false, true] {
        let mut scenario = Scenario::new();
        let mut consumer = Consumer::join(&mut scenario, 1);
        consumer.fetch_record(0).commit(1).fetch_record(1).commit(2);
        if is_closed {
            consumer.close(Side::B);
        }
        assert_eq!(reported_rules(&scenario), NOTHING);
        let text = report(&scenario).to_string();
        let expected = if is_closed {
            "No producer, consumer, broker or quorum was last seen working"
        } else {
            "Seen working: 1 group, 1 consumer."
        };
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn a_consumer_and_its_group_are_only_seen_working_if_they_have_received_records() {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    consumer.repeat(6, 5, |consumer, _| consumer.fetch(0, Vec::new(), 0).commit(0));
    let text = report(consumer.scenario).to_string();
    assert!(
        text.starts_with("No problems detected") && !text.contains("Seen working"),
        "{text}"
    );

    let text = report(consumer.fetch_record(0).scenario).to_string();
    assert!(text.contains("Seen working: 1 group, 1 consumer."), "{text}");
}

#[test]
fn a_share_group_is_seen_working_if_it_has_acquired_records() {
    let text = report_of_case("healthy-share-workers").to_string();
    assert!(text.contains("Seen working: 1 group"), "{text}");
}

#[test]
fn a_member_that_has_gone_and_was_replaced_is_not_seen_working() {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    consumer.fetch_record(0).commit(1).fetch_record(1).commit(2);
    consumer.close(Side::B);
    join_group(&mut scenario, "successor", 0);

    let report = report(&scenario);
    assert_eq!(report.tables["members"].len(), 1);
    assert!(report.to_string().contains("Seen working: 1 group.\n"), "{report}");
}

#[test]
fn only_consumers_are_called_silent() {
    let rules = ["consumer", "connect"].map(|protocol_type| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_2);
        scenario.request(connection, 9, &join_request().with_protocol_type(protocol_type.into()));
        scenario.respond(connection, &join_response("a", 0));
        scenario.request(connection, 4, &heartbeat_request("a"));
        scenario.respond(connection, &HeartbeatResponse::default());
        scenario.pause(25_000);
        let other = scenario.connect(HOST_2);
        scenario.request(other, 0, &ApiVersionsRequest::default());
        reported_rules(&scenario)
    });
    assert_eq!(rules, [vec!["member_silent"], vec![]]);
}

/// A member with a session timeout of 45 s gets `error` for its last heartbeat, and the capture goes on for `seconds`.
fn silence_after(error: i16, seconds: i64, is_closed: bool) -> Vec<String> {
    let mut scenario = Scenario::new();
    let connection = join(&mut scenario, 1);
    let heartbeat = HeartbeatRequest::default()
        .with_group_id(billing())
        .with_member_id("1".into());
    scenario.request(connection, 4, &heartbeat);
    scenario.respond(connection, &HeartbeatResponse::default().with_error_code(error));
    if is_closed {
        scenario.close(connection, Side::A);
    }
    scenario.pause(seconds * 1000);
    let other = scenario.connect(HOST_2);
    scenario.request(other, 0, &ApiVersionsRequest::default());
    reported_rules(&scenario)
}
