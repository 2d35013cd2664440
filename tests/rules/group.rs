//! Test cases for the rules about consumer groups.

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, FetchRequest, FetchResponse, GroupId,
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, MetadataRequest,
    TopicName,
};
use kafka_protocol::protocol::StrBytes;

use kraft::internals::net::recognize::Side;

use super::pair::Pair;
use crate::report::tables::{first_cell, timeline};
use crate::support::consumer::{Consumer, offset_commit};
use crate::support::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};

/// The test cases of this file, grouped by subject.
pub const PAIRS: &[&[Pair]] = &[LEAVING, COMMITTING, JOINING, CONSUMING];

const LEAVING: &[Pair] = &[
    Pair {
        rule: "max_poll_interval_exceeded",
        triggers: |scenario| join_and_leave(scenario, "consumer poll timeout has expired."),
        does_not_trigger: |scenario| join_and_leave(scenario, "the consumer is being closed"),
        field: "Members[0].Reason",
        evidence_frame: Some(1),
        text: "Consumer worker-2 left group billing: it did not call poll() within max.poll.interval.ms (2.5 s). Process fewer records per poll \
               (Java: max.poll.records), or raise the limit",
    },
    Pair {
        rule: "rejoin_loop",
        triggers: |scenario| rejoin_repeatedly(scenario, 3, 2500),
        does_not_trigger: |scenario| rejoin_repeatedly(scenario, 2, 2500),
        field: "",
        evidence_frame: None,
        text: "Consumer worker-2 keeps leaving and rejoining group billing: it likely calls poll() too late for \
               max.poll.interval.ms (2.5 s). Process fewer records per poll (Java: max.poll.records), or raise the limit",
    },
    Pair {
        rule: "rejoin_loop",
        triggers: |scenario| rejoin_repeatedly(scenario, 3, 2500),
        does_not_trigger: |scenario| rejoin_repeatedly(scenario, 3, 2499),
        field: "",
        evidence_frame: None,
        text: "Consumer worker-2 keeps leaving and rejoining group billing: it likely calls poll() too late for \
               max.poll.interval.ms (2.5 s). Process fewer records per poll (Java: max.poll.records), or raise the limit",
    },
    Pair {
        rule: "member_session_expired",
        triggers: |scenario| heartbeat_as_removed_member(scenario, 10_000),
        does_not_trigger: |scenario| heartbeat_as_removed_member(scenario, 9_999),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Consumer worker-2 was removed from group billing: it sent no heartbeat within the session timeout (10 s). See in its log, and in that of its machine, why it paused for longer than session.timeout.ms",
    },
    Pair {
        rule: "member_session_expired",
        triggers: |scenario| rejoin_with_members(scenario, &["b"]),
        does_not_trigger: |scenario| rejoin_with_members(scenario, &["a", "b"]),
        field: "",
        evidence_frame: None,
        text: "Consumer pod-1 was removed from group billing: it sent no heartbeat within the session timeout. See in its log, and in that of its machine, why it paused for longer than session.timeout.ms",
    },
];

const COMMITTING: &[Pair] = &[
    Pair {
        rule: "commit_after_leave",
        triggers: |scenario| commit_after_leave(scenario, 2500),
        does_not_trigger: |scenario| commit_after_leave(scenario, 2499),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Consumer worker-2 has left group billing before its commit: it likely calls poll() too late for max.poll.interval.ms. Process fewer records per poll (Java: max.poll.records), or raise the limit",
    },
    Pair {
        rule: "commit_by_non_member",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            commit_as_unknown_member(scenario, connection, "");
        },
        does_not_trigger: |scenario| {
            let connection = join_group(scenario, "a", 0);
            commit_as_unknown_member(scenario, connection, "");
        },
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: Some(1),
        text: "Client broker cannot commit offsets of group billing: it is not a member, and the group has active members. Stop the members first. A consumer \
               that assigns its partitions itself needs a group id of its own",
    },
    Pair {
        rule: "member_exited",
        triggers: |scenario| close_and_replace_member(scenario, Side::A),
        does_not_trigger: |scenario| close_and_replace_member(scenario, Side::B),
        field: "",
        evidence_frame: Some(1),
        text: "Consumer worker-2 exited without leaving group billing, so its partitions waited for the session timeout (10 s). If it was not stopped on purpose, check its log",
    },
    Pair {
        rule: "member_session_expired",
        triggers: |scenario| close_and_replace_member(scenario, Side::B),
        does_not_trigger: |scenario| close_and_replace_member(scenario, Side::A),
        field: "",
        evidence_frame: None,
        text: "Consumer worker-2 was removed from group billing: it sent no heartbeat within the session timeout (10 s). See in its log, and in that of its machine, why it paused for longer than session.timeout.ms",
    },
    Pair {
        rule: "starts_at_latest",
        triggers: |scenario| start_at_end(scenario, None),
        does_not_trigger: |scenario| start_at_end(scenario, Some(20)),
        field: "Responses[0].Partitions[0].HighWatermark",
        evidence_frame: None,
        text: "Group billing has no offset for orders-0, so it starts at the end and skips 20 older records. If it should consume them, let \
               auto.offset.reset choose the earliest offset, and reset the group",
    },
];

const JOINING: &[Pair] = &[
    Pair {
        rule: "duplicate_instance_id",
        triggers: |scenario| share_instance_id(scenario, 82),
        does_not_trigger: |scenario| share_instance_id(scenario, 0),
        field: "ErrorCode",
        evidence_frame: Some(3),
        text: "pod-1 and pod-2 have the same group.instance.id in group billing: instance-1. Give each its own, or the broker rejects one \
               of them",
    },
    Pair {
        rule: "no_common_assignor",
        triggers: |scenario| _ = join_group(scenario, "a", 23),
        does_not_trigger: |scenario| _ = join_group(scenario, "a", 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Consumer worker-2 cannot join group billing: other members do not support its assignors (range, sticky). Set the same \
               partition.assignment.strategy on all of them",
    },
    Pair {
        rule: "source_topics_missing",
        triggers: |scenario| join_streams_group(scenario, 1),
        does_not_trigger: |scenario| join_streams_group(scenario, 5),
        field: "Status[0].StatusDetail",
        evidence_frame: None,
        text: "Streams application words does not start: Source topics a, b are missing. Create the topics, or check their names",
    },
];

const CONSUMING: &[Pair] = &[
    Pair {
        rule: "consumer_lag_growing",
        triggers: |scenario| consume_with_lag(scenario, 2000, [183, 399]),
        does_not_trigger: |scenario| consume_with_lag(scenario, 1999, [183, 399]),
        field: "Responses[0].Partitions[0].HighWatermark",
        evidence_frame: None,
        text: "Group billing falls behind: its lag on partition orders-0 is growing. The latency breakdown (--table latency) shows whether the consumer, the network or the broker is slow",
    },
    Pair {
        rule: "consumer_lag_growing",
        triggers: |scenario| consume_with_lag(scenario, 2000, [183, 399]),
        does_not_trigger: |scenario| consume_with_lag(scenario, 2000, [183, 219]),
        field: "Responses[0].Partitions[0].HighWatermark",
        evidence_frame: None,
        text: "Group billing falls behind: its lag on partition orders-0 is growing. The latency breakdown (--table latency) shows whether the consumer, the network or the broker is slow",
    },
];

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

fn billing() -> GroupId {
    GroupId(text("billing"))
}

/// A JoinGroup request for group `billing`.
fn join_request() -> JoinGroupRequest {
    let protocols = ["range", "sticky"].map(|name| JoinGroupRequestProtocol::default().with_name(text(name)));
    JoinGroupRequest::default()
        .with_group_id(billing())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(2500)
        .with_protocols(protocols.to_vec())
}

/// A JoinGroup response for `member`. Without an error, it is the only member of generation 1.
fn join_response(member: &'static str, error: i16) -> JoinGroupResponse {
    let members = vec![JoinGroupResponseMember::default().with_member_id(text(member))];
    let generation = if error == 0 { 1 } else { -1 };
    let joined = JoinGroupResponse::default()
        .with_error_code(error)
        .with_member_id(text(member));
    joined
        .with_generation_id(generation)
        .with_members(if error == 0 { members } else { Vec::new() })
}

/// Consumer worker-2 sends JoinGroup and gets the error code `error` (two frames).
fn join_group(scenario: &mut Scenario, member: &'static str, error: i16) -> ConnectionHandle {
    scenario.client_id = "worker-2";
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 9, &join_request());
    scenario.respond(connection, &join_response(member, error));
    connection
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
            .with_group_id(billing())
            .with_members(vec![member]),
    );
}

/// A consumer that uses ConsumerGroupHeartbeat joins `times` times, and leaves after `milliseconds` in between.
fn rejoin_repeatedly(scenario: &mut Scenario, times: usize, milliseconds: i64) {
    let heartbeat = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(billing())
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

fn commit_as_unknown_member(scenario: &mut Scenario, connection: ConnectionHandle, member: &'static str) {
    let (request, response) = offset_commit(member, 5, 25);
    scenario.request(connection, 8, &request);
    scenario.respond(connection, &response);
}

/// A member leaves after `milliseconds` without giving a reason, and then commits.
fn commit_after_leave(scenario: &mut Scenario, milliseconds: i64) {
    let connection = join_group(scenario, "a", 0);
    scenario.pause(milliseconds);
    scenario.request(
        connection,
        1,
        &LeaveGroupRequest::default()
            .with_group_id(billing())
            .with_member_id(text("a")),
    );
    commit_as_unknown_member(scenario, connection, "a");
}

/// `closed_by` closes the connection of a member. The next member that joins is alone in the group.
fn close_and_replace_member(scenario: &mut Scenario, closed_by: Side) {
    let connection = join_group(scenario, "a", 0);
    scenario.close(connection, closed_by);
    scenario.pause(10_000);
    join_group(scenario, "b", 0);
}

fn start_at_end(scenario: &mut Scenario, committed: Option<i64>) {
    let mut consumer = Consumer::join(scenario, 1);
    consumer
        .fetch_committed_offset(committed)
        .seek_to_end()
        .fetch(20, Vec::new(), 20);
}

fn heartbeat_request(member: &'static str) -> HeartbeatRequest {
    HeartbeatRequest::default()
        .with_group_id(billing())
        .with_generation_id(1)
        .with_member_id(text(member))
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

/// Two members have the same `group.instance.id`. The older one sends a heartbeat.
fn share_instance_id(scenario: &mut Scenario, error: i16) {
    let instance = Some(text("instance-1"));
    let [old, _] = [(HOST_1, "pod-1", "a"), (HOST_2, "pod-2", "b")].map(|(host, client, member)| {
        scenario.client_id = client;
        let connection = scenario.connect(host);
        scenario.request(connection, 9, &join_request().with_group_instance_id(instance.clone()));
        scenario.respond(connection, &join_response(member, 0).with_members(Vec::new()));
        connection
    });
    scenario.client_id = "pod-1";
    scenario.request(old, 4, &heartbeat_request("a").with_group_instance_id(instance));
    scenario.respond(old, &HeartbeatResponse::default().with_error_code(error));
}

/// A consumer consumes 36 records in `milliseconds`. `high_watermarks` are those before and after.
pub fn consume_with_lag(scenario: &mut Scenario, milliseconds: i64, high_watermarks: [i64; 2]) {
    let connection = join_group(scenario, "a", 0);
    let orders = || TopicName(text("orders"));
    for (offset, end) in [0, 36].into_iter().zip(high_watermarks) {
        let partition = FetchPartition::default().with_fetch_offset(offset);
        let topic = FetchTopic::default()
            .with_topic(orders())
            .with_partitions(vec![partition]);
        scenario.request(connection, 12, &FetchRequest::default().with_topics(vec![topic]));
        let partition = PartitionData::default().with_high_watermark(end);
        let topic = FetchableTopicResponse::default()
            .with_topic(orders())
            .with_partitions(vec![partition]);
        scenario.respond(connection, &FetchResponse::default().with_responses(vec![topic]));
        scenario.pause(milliseconds);
    }
}

/// Encodes a COMPACT_STRING whose length fits in one byte.
fn compact_string(text: &str) -> Vec<u8> {
    [&[text.len() as u8 + 1], text.as_bytes()].concat()
}

/// Keeps the first `header` bytes of a message and replaces the rest with `body`.
fn with_body(bytes: &[u8], header: usize, body: &[u8]) -> Vec<u8> {
    let mut bytes = [&bytes[..header], body].concat();
    bytes[3] = bytes.len() as u8 - 4;
    bytes
}

/// A Streams application joins its group and gets `status`. The encoder does not know these messages, so they are
/// written by hand.
fn join_streams_group(scenario: &mut Scenario, status: u8) {
    const KEY: u8 = 88;
    const NULL: [u8; 1] = [0xff];
    let connection = scenario.connect(HOST_1);
    let names = [compact_string("words"), compact_string("a")].concat();
    // Two epochs, two ids and the limit; no topology; no tasks and no process; no endpoint; no tags or offsets; no shutdown.
    let request = [&names[..], &[0; 8 + 2 + 4], &NULL, &[0; 4], &NULL, &[0; 3 + 1 + 1]].concat();
    scenario.request_with(connection, 4, &heartbeat_request("a"), |bytes| {
        // Length, API, ids, client id and tags.
        let mut bytes = with_body(&bytes, 15 + usize::from(bytes[13]), &request);
        bytes[5] = KEY;
        bytes[7] = 0;
        bytes
    });
    let status = [
        &[2, status][..],
        &compact_string("Source topics a, b are missing."),
        &[0],
    ]
    .concat();
    // Time and error, no message; epoch 1; three numbers; the status; no tasks; an epoch, no partitions, no tags.
    let response = [
        &[0; 7][..],
        &compact_string("a"),
        &[0, 0, 0, 1],
        &[0; 12],
        &status,
        &[0; 3 + 4 + 2],
    ]
    .concat();
    scenario.respond_with(connection, &HeartbeatResponse::default(), |bytes| {
        with_body(&bytes, 9, &response)
    });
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
            .with_group_id(billing())
            .with_members(vec![member]);
        scenario.request(admin, 3, &request);

        let mut events = timeline(&scenario);
        events.retain(|event| event.contains(" left "));
        events
    };
    assert_eq!(leaves("pod-0"), ["worker left group billing"]);
    assert_eq!(leaves("pod-1"), [""; 0]);
}
