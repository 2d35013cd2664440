//! Tests `kraft_diagnosis::checks::group::leaving`.

use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, HeartbeatResponse, JoinGroupRequest,
    LeaveGroupRequest, MetadataRequest, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use kafka_protocol::protocol::Request;
use kraft_net::Side;
use kraft_testing::findings::finding_texts;
use kraft_testing::recordings::only_alarm;
use kraft_testing::reports::{first_cell, report, timeline};
use kraft_testing::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::group::{
    billing_id, commit_as_unknown_member, heartbeat_request, join_group, join_request, join_response, text,
};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "max_poll_interval_exceeded",
        triggers: |scenario| join_and_leave(scenario, "consumer poll timeout has expired."),
        does_not_trigger: |scenario| join_and_leave(scenario, "the consumer is being closed"),
        field: "Members[0].Reason",
        evidence_frame: Some(1),
        text: "Consumer worker-2 left group billing: it did not call poll() within max.poll.interval.ms (2.5 s). \
            Process fewer records per poll (Java: max.poll.records), or raise max.poll.interval.ms",
    },
    Pair {
        rule: "rejoin_loop",
        triggers: |scenario| rejoin_repeatedly(scenario, 3, 2500),
        does_not_trigger: |scenario| rejoin_repeatedly(scenario, 2, 2500),
        field: "",
        evidence_frame: None,
        text: "Consumer worker-2 likely exceeds max.poll.interval.ms (2.5 s) between calls of poll(), so its library \
            leaves group billing. Process fewer records per poll (Java: max.poll.records), or raise \
            max.poll.interval.ms",
    },
    Pair {
        rule: "rejoin_loop",
        triggers: |scenario| rejoin_repeatedly(scenario, 3, 2500),
        does_not_trigger: |scenario| rejoin_repeatedly(scenario, 3, 2499),
        field: "",
        evidence_frame: None,
        text: "Consumer worker-2 likely exceeds max.poll.interval.ms (2.5 s) between calls of poll(), so its library \
            leaves group billing. Process fewer records per poll (Java: max.poll.records), or raise \
            max.poll.interval.ms",
    },
    Pair {
        rule: "member_session_expired",
        triggers: |scenario| heartbeat_as_removed_member(scenario, 10_000),
        does_not_trigger: |scenario| heartbeat_as_removed_member(scenario, 9_999),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Consumer worker-2 was removed from group billing: it sent no heartbeat within the session timeout (10 s). Check its log and its host for a pause (GC, CPU throttling) longer than session.timeout.ms, and the network between it and its coordinator",
    },
    Pair {
        rule: "member_session_expired",
        triggers: |scenario| rejoin_with_members(scenario, &["b"]),
        does_not_trigger: |scenario| rejoin_with_members(scenario, &["a", "b"]),
        field: "",
        evidence_frame: None,
        text: "Consumer pod-1 was removed from group billing: it sent no heartbeat within the session timeout. Check its log and its host for a pause (GC, CPU throttling) longer than session.timeout.ms, and the network between it and its coordinator",
    },
    Pair {
        rule: "commit_after_leave",
        triggers: |scenario| commit_after_leave(scenario, 2500),
        does_not_trigger: |scenario| commit_after_leave(scenario, 2499),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Consumer worker-2 has left group billing before its commit: it likely exceeds max.poll.interval.ms \
            between calls of poll(). Process fewer records per poll (Java: max.poll.records), or raise \
            max.poll.interval.ms",
    },
    Pair {
        rule: "member_exited",
        triggers: |scenario| replace_member(scenario, Some(Side::A)),
        does_not_trigger: |scenario| replace_member(scenario, Some(Side::B)),
        field: "",
        evidence_frame: Some(1),
        text: "Consumer worker-2 disconnected without leaving group billing, so its partitions waited for the \
            session timeout (10 s). If it was not stopped on purpose, check its log",
    },
    Pair {
        rule: "member_session_expired",
        triggers: |scenario| replace_member(scenario, None),
        does_not_trigger: |scenario| replace_member(scenario, Some(Side::A)),
        field: "",
        evidence_frame: None,
        text: "Consumer worker-2 was removed from group billing: it sent no heartbeat within the session timeout (10 s). Check its log and its host for a pause (GC, CPU throttling) longer than session.timeout.ms, and the network between it and its coordinator",
    },
    Pair {
        rule: "member_session_expired",
        triggers: |scenario| rejoin_with_members(scenario, &["b"]),
        // A member whose connection the server has closed may have gone on at another coordinator.
        does_not_trigger: |scenario| replace_member(scenario, Some(Side::B)),
        field: "",
        evidence_frame: None,
        text: "Consumer pod-1 was removed from group billing: it sent no heartbeat within the session timeout. Check its log and its host for a pause (GC, CPU throttling) longer than session.timeout.ms, and the network between it and its coordinator",
    },
];

#[test]
fn an_expired_session_begins_at_the_last_heartbeat() {
    let mut scenario = Scenario::new();
    heartbeat_as_removed_member(&mut scenario, 40_000);
    let report = report(&scenario);
    let entry = only_alarm(&report);
    assert_eq!(entry.rule, "member_session_expired");
    assert_eq!((entry.last_time - entry.first_time).as_secs_f64().round() as i64, 40);
}

#[test]
fn the_brokers_set_the_session_timeout_of_the_newer_protocols() {
    fn remedy<R: Request>(version: i16, request: &R, responses: [R::Response; 2]) -> String {
        let mut scenario = Scenario::new();
        scenario.client_id = "worker-2";
        let connection = scenario.connect(HOST_1);
        for response in responses {
            scenario.pause(50_000);
            scenario.request(connection, version, request);
            scenario.respond(connection, &response);
        }
        report(&scenario).problems[0].remedy.to_string()
    }

    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(billing_id())
        .with_member_id(text("a"))
        .with_member_epoch(5);
    let response = ConsumerGroupHeartbeatResponse::default().with_member_epoch(5);
    let of_consumer = remedy(1, &request, [0, 25].map(|code| response.clone().with_error_code(code)));
    assert!(
        of_consumer.contains("longer than the brokers' group.consumer.session.timeout.ms,"),
        "{of_consumer}"
    );

    let request = ShareGroupHeartbeatRequest::default()
        .with_group_id(billing_id())
        .with_member_id(text("a"))
        .with_member_epoch(5);
    let response = ShareGroupHeartbeatResponse::default().with_member_epoch(5);
    let of_share = remedy(1, &request, [0, 25].map(|code| response.clone().with_error_code(code)));
    assert!(
        of_share.contains("longer than the brokers' group.share.session.timeout.ms,"),
        "{of_share}"
    );
}

#[test]
fn the_session_of_a_member_lasts_while_it_waits_for_a_rebalance() {
    let mut scenario = Scenario::new();
    start_to_rejoin(&mut scenario, join_request().with_rebalance_timeout_ms(300_000));
    assert_eq!(member_state_after(&mut scenario, 90), "active");
    assert_eq!(member_state_after(&mut scenario, 300), "session expired");
}

#[test]
fn a_member_that_rejoins_shows_its_session_timeout() {
    let mut scenario = Scenario::new();
    let connection = start_to_rejoin(&mut scenario, join_request().with_session_timeout_ms(180_000));
    scenario.respond(connection, &join_response("a", 0));
    assert_eq!(member_state_after(&mut scenario, 170), "active");
    assert_eq!(member_state_after(&mut scenario, 20), "session expired");
}

#[test]
fn an_admin_client_removes_a_static_member_by_its_instance_id() {
    let leaves = |instance| {
        let mut scenario = Scenario::new();
        scenario.client_id = "worker";
        let connection = start_to_rejoin(
            &mut scenario,
            join_request().with_group_instance_id(Some(text("pod-0"))),
        );
        scenario.respond(connection, &join_response("a", 0));

        scenario.client_id = "admin";
        let admin = scenario.connect(HOST_2);
        let member = MemberIdentity::default().with_group_instance_id(Some(text(instance)));
        let request = LeaveGroupRequest::default()
            .with_group_id(billing_id())
            .with_members(vec![member]);
        scenario.request(admin, 3, &request);

        let mut events = timeline(&scenario);
        events.retain(|event| event.contains(" left "));
        events
    };
    assert_eq!(leaves("pod-0"), ["worker left group billing"]);
    assert_eq!(leaves("pod-1"), [""; 0]);
}

#[test]
fn an_earlier_rejoin_loop_does_not_hide_the_restarts_of_a_client() {
    let mut scenario = Scenario::new();
    rejoin_repeatedly(&mut scenario, 4, 3000);
    scenario.pause(600_000);
    for member in ["b", "c", "d", "e", "f", "g"] {
        let heartbeat = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(billing_id())
            .with_member_id(text(member));
        let response = ConsumerGroupHeartbeatResponse::default().with_member_id(Some(text(member)));
        scenario.pause(7000);
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 1, &heartbeat.clone().with_rebalance_timeout_ms(2500));
        scenario.respond(connection, &response.clone().with_member_epoch(5));
        scenario.pause(8000);
        scenario.request(connection, 1, &heartbeat.with_member_epoch(-1));
        scenario.respond(connection, &response.with_member_epoch(-1));
        scenario.close(connection, Side::A);
    }
    let report = report(&scenario).to_string();
    assert!(
        report.contains("keep joining and leaving group billing, 6 times in 75 s"),
        "{report}"
    );
}

fn join_and_leave(scenario: &mut Scenario, reason: &'static str) {
    let connection = join_group(scenario, "a", 0);
    let member = MemberIdentity::default()
        .with_member_id(text("a"))
        .with_reason(Some(text(reason)));
    scenario.request(
        connection,
        5,
        &LeaveGroupRequest::default()
            .with_group_id(billing_id())
            .with_members(vec![member]),
    );
}

/// A consumer that uses ConsumerGroupHeartbeat joins `times` times, and leaves after `milliseconds` in between.
fn rejoin_repeatedly(scenario: &mut Scenario, times: usize, milliseconds: i64) {
    let heartbeat = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(billing_id())
        .with_member_id(text("a"));
    scenario.client_id = "worker-2";
    let connection = scenario.connect(HOST_1);
    for round in 0..times {
        if round > 0 {
            scenario.pause(milliseconds);
            scenario.request(connection, 1, &heartbeat.clone().with_member_epoch(-1));
        }
        scenario.request(connection, 1, &heartbeat.clone().with_rebalance_timeout_ms(2500));
        if round < times - 1 {
            let joined = ConsumerGroupHeartbeatResponse::default().with_member_id(Some(text("a")));
            scenario.respond(connection, &joined.with_member_epoch(5));
        }
    }
}

/// A member leaves after `milliseconds` without giving a reason, and then commits.
fn commit_after_leave(scenario: &mut Scenario, milliseconds: i64) {
    let connection = join_group(scenario, "a", 0);
    scenario.pause(milliseconds);
    scenario.request(
        connection,
        1,
        &LeaveGroupRequest::default()
            .with_group_id(billing_id())
            .with_member_id(text("a")),
    );
    commit_as_unknown_member(scenario, connection, "a");
}

/// A member falls silent, and a side may close its connection. The next member that joins is alone in the group.
fn replace_member(scenario: &mut Scenario, closed_by: Option<Side>) {
    let connection = join_group(scenario, "a", 0);
    if let Some(side) = closed_by {
        scenario.close(connection, side);
    }
    scenario.pause(10_000);
    join_group(scenario, "b", 0);
}

/// After `milliseconds`, a member's heartbeat fails with UNKNOWN_MEMBER_ID.
fn heartbeat_as_removed_member(scenario: &mut Scenario, milliseconds: i64) {
    let connection = join_group(scenario, "a", 0);
    scenario.pause(milliseconds);
    scenario.request(connection, 4, &heartbeat_request("a"));
    scenario.respond(connection, &HeartbeatResponse::default().with_error_code(25));
}

/// One of two members is silent for 45 s. Then the other one rejoins and gets the member list `listed`.
fn rejoin_with_members(scenario: &mut Scenario, listed: &[&'static str]) {
    for (host, client, member) in [(HOST_1, "pod-1", "a"), (HOST_2, "pod-2", "b")] {
        scenario.client_id = client;
        let connection = scenario.connect(host);
        scenario.request(connection, 4, &heartbeat_request(member));
        scenario.respond(connection, &HeartbeatResponse::default());
    }
    scenario.pause(45_000);
    let connection = scenario.connect(HOST_2);
    scenario.request(connection, 4, &heartbeat_request("b"));
    scenario.respond(connection, &HeartbeatResponse::default());
    scenario.request(connection, 9, &join_request().with_member_id(text("b")));
    let members = listed
        .iter()
        .map(|member| JoinGroupResponseMember::default().with_member_id(text(member)));
    scenario.respond(connection, &join_response("b", 0).with_members(members.collect()));
}

/// A member that has joined before the capture sends a heartbeat, and then a request to rejoin.
fn start_to_rejoin(scenario: &mut Scenario, request: JoinGroupRequest) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 4, &heartbeat_request("a"));
    scenario.respond(connection, &HeartbeatResponse::default());
    scenario.request(connection, 5, &request.with_member_id(text("a")));
    connection
}

/// The state of the first member, after other traffic has made the capture longer.
fn member_state_after(scenario: &mut Scenario, seconds: i64) -> String {
    scenario.pause(seconds * 1000);
    let other = scenario.connect(HOST_2);
    scenario.request(other, 9, &MetadataRequest::default());
    first_cell(scenario, "members", "State")
}

#[test]
fn a_member_that_waits_for_its_coordinator_is_not_silent() {
    for (latency, findings) in [(2000, 1), (11_000, 0)] {
        let mut scenario = Scenario::new();
        let connection = join_group(&mut scenario, "a", 0);
        scenario.request(connection, 4, &heartbeat_request("a"));
        scenario.pause(latency);
        scenario.respond(connection, &HeartbeatResponse::default());
        scenario.pause(12_000 - latency);
        commit_as_unknown_member(&mut scenario, connection, "a");
        assert_eq!(finding_texts(&scenario, "member_session_expired").len(), findings);
    }
}
