//! Tests groups and partitions that move to another broker.

use kafka_protocol::messages::{
    ApiVersionsRequest, FindCoordinatorRequest, FindCoordinatorResponse, HeartbeatResponse,
};
use kraft_net::Side;
use kraft_testing::consumer::Consumer;
use kraft_testing::reports::{first_cell, report};
use kraft_testing::scenario::{CONTROLLER_2, HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::group::{heartbeat_request, join_request, join_response};
use kraft_testing::scenes::progress::{NOTHING, records, reported_rules};

const NOT_LEADER: i16 = 6;
const COORDINATOR_NOT_AVAILABLE: i16 = 15;
const NOT_COORDINATOR: i16 = 16;
const FENCED_LEADER_EPOCH: i16 = 74;

/// A consumer asks to join for 40 s, while its coordinator is not available.
pub(super) fn keep_joining() -> Scenario {
    let mut scenario = Scenario::new();
    scenario.client_id = "worker";
    let connection = scenario.connect(HOST_1);
    for _ in 0..20 {
        scenario.pause(2000);
        scenario.request(connection, 9, &join_request());
        scenario.respond(connection, &join_response("", COORDINATOR_NOT_AVAILABLE));
    }
    scenario
}

/// A consumer has committed offset 3 of 9 for 40 s, and then takes these steps.
fn stuck_and_then(steps: impl FnOnce(&mut Consumer)) -> Scenario {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    consumer.fetch(0, records(0..9), 9);
    consumer.repeat(9, 5, |consumer, _| consumer.fetch(9, Vec::new(), 9).commit(3));
    steps(&mut consumer);
    scenario
}

/// The state and the lag of the group, the state of its member, its committed offset, and the log end.
fn shown(scenario: &Scenario) -> [String; 5] {
    let cells = [
        ("groups", "State"),
        ("groups", "Lag"),
        ("members", "State"),
        ("offsets", "Committed"),
        ("offsets", "Log end"),
    ];
    cells.map(|(table, column)| first_cell(scenario, table, column))
}

/// Asserts that the only entry is about the 40 s that the capture shows, and does not say whether the group has recovered.
fn assert_was_stuck_until_move(scenario: &Scenario) {
    assert_eq!(reported_rules(scenario), ["[group_stuck]"]);
    assert_eq!(
        &*report(scenario).warnings[0].text,
        "Group billing is stuck at offset 3 of orders-0, with 6 records waiting: worker has kept committing this offset for 40 s"
    );
    assert!(!report(scenario).warnings[0].ongoing);
}

#[test]
fn a_consumer_whose_coordinator_fails_has_not_stopped_committing() {
    let rules = |error| {
        let mut scenario = Scenario::new();
        let mut consumer = Consumer::join(&mut scenario, 1);
        consumer.consume(0..3).repeat(9, 5, |consumer, round| {
            consumer.fetch_record(3 + round).fail_heartbeat(error)
        });
        consumer.consume(12..15);
        reported_rules(&scenario)
    };
    assert_eq!(rules(0), ["[commits_stopped]"]);
    assert_eq!(rules(COORDINATOR_NOT_AVAILABLE), NOTHING);
}

#[test]
fn the_state_of_a_group_that_has_moved_is_unknown() {
    let scenario = stuck_and_then(|consumer| _ = consumer.fail_heartbeat(NOT_COORDINATOR));
    assert_was_stuck_until_move(&scenario);
    assert_eq!(shown(&scenario), ["", "", "", "", "9"]);
}

#[test]
fn a_move_that_the_capture_follows_hides_nothing() {
    let scenario = stuck_and_then(|consumer| _ = consumer.fail_heartbeat(NOT_COORDINATOR).heartbeat_after(1));
    assert_eq!(reported_rules(&scenario), ["group_stuck"]);
    assert_eq!(shown(&scenario), ["stable", "6", "active", "3", "9"]);
}

#[test]
fn a_group_that_comes_back_may_have_committed_elsewhere() {
    let scenario = stuck_and_then(|consumer| {
        consumer
            .fail_heartbeat(NOT_COORDINATOR)
            .heartbeat_after(60)
            .fetch(9, Vec::new(), 9);
    });
    assert_was_stuck_until_move(&scenario);
    assert_eq!(shown(&scenario), ["stable", "", "active", "", "9"]);
}

#[test]
fn a_redirect_from_another_broker_does_not_move_the_group() {
    let mut scenario = stuck_and_then(|_| {});
    let connection = scenario.connect_to(HOST_1, HOST_2);
    scenario.client_id = "straggler";
    scenario.request(connection, 4, &heartbeat_request("b"));
    let response = HeartbeatResponse::default().with_error_code(NOT_COORDINATOR);
    scenario.respond(connection, &response);
    assert_eq!(reported_rules(&scenario), ["group_stuck"]);
}

#[test]
fn a_group_is_not_empty_because_its_coordinator_has_stopped() {
    let state_after_close_by = |side| {
        let mut scenario = Scenario::new();
        Consumer::join(&mut scenario, 1).heartbeat_after(1).close(side);
        scenario.pause(60_000);
        let other = scenario.connect(HOST_2);
        scenario.request(other, 0, &ApiVersionsRequest::default());
        first_cell(&scenario, "groups", "State")
    };
    assert_eq!([Side::A, Side::B].map(state_after_close_by), ["no members seen", ""]);
}

#[test]
fn a_partition_that_is_fetched_elsewhere_has_no_log_end_and_no_lag() {
    for (error, replica) in [(NOT_LEADER, -1), (FENCED_LEADER_EPOCH, -1), (0, 2)] {
        let scenario = stuck_and_then(|consumer| _ = consumer.fetch_in_vain(9, error, replica));
        assert_eq!(shown(&scenario), ["stable", "", "active", "3", ""], "{error}");
    }
    let scenario = stuck_and_then(|consumer| _ = consumer.fetch_in_vain(9, 0, -1));
    assert_eq!(shown(&scenario), ["stable", "6", "active", "3", "9"]);
}

#[test]
fn errors_do_not_go_on_after_find_coordinator_has_named_another_broker() {
    const UNKNOWN_MEMBER_ID: i16 = 25;

    let problems = |last_broker: i32| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect_to(HOST_2, CONTROLLER_2);
        let find = |scenario: &mut Scenario, broker: i32| {
            let request = FindCoordinatorRequest::default().with_key(join_request().group_id.0);
            let response = FindCoordinatorResponse::default()
                .with_node_id(broker.into())
                .with_host(format!("::{broker}").into())
                .with_port(9093);
            scenario.request(connection, 3, &request);
            scenario.respond(connection, &response);
        };
        find(&mut scenario, 3);
        for _ in 0..5 {
            scenario.request(connection, 9, &join_request());
            scenario.respond(connection, &join_response("", UNKNOWN_MEMBER_ID));
            scenario.pause(2000);
        }
        scenario.pause(60_000);
        find(&mut scenario, last_broker);
        report(&scenario).problems.len()
    };
    assert_eq!([3, 4].map(problems), [1, 0]);
}
