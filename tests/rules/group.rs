//! Test cases for the rules about groups of consumers.

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, FetchRequest, FetchResponse, GroupId,
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use kraft::internals::net::recognize::Side;

use super::pair::Pair;
use crate::support::consumer::{Consumer, offset_commit};
use crate::support::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[LEAVING, COMMITTING, JOINING, READING];

const LEAVING: &[Pair] = &[
    Pair {
        rule: "max_poll_interval_exceeded",
        triggers: |scenario| leaves(scenario, "consumer poll timeout has expired."),
        does_not_trigger: |scenario| leaves(scenario, "the consumer is being closed"),
        field: "Members[0].Reason",
        evidence_frame: Some(1),
        text: "Consumer worker-2 left group billing: it did not call poll() within max.poll.interval.ms (2.5 s). Process fewer records per poll \
               (Java: max.poll.records), or raise the limit",
    },
    Pair {
        rule: "rejoin_loop",
        triggers: |scenario| joins_again(scenario, 3, 2500),
        does_not_trigger: |scenario| joins_again(scenario, 2, 2500),
        field: "",
        evidence_frame: None,
        text: "Consumer worker-2 keeps leaving and rejoining group billing: it likely calls poll() too late for \
               max.poll.interval.ms (2.5 s). Process fewer records per poll (Java: max.poll.records), or raise the limit",
    },
    Pair {
        rule: "rejoin_loop",
        triggers: |scenario| joins_again(scenario, 3, 2500),
        does_not_trigger: |scenario| joins_again(scenario, 3, 2499),
        field: "",
        evidence_frame: None,
        text: "Consumer worker-2 keeps leaving and rejoining group billing: it likely calls poll() too late for \
               max.poll.interval.ms (2.5 s). Process fewer records per poll (Java: max.poll.records), or raise the limit",
    },
    Pair {
        rule: "member_session_expired",
        triggers: |scenario| is_removed_after(scenario, 10_000),
        does_not_trigger: |scenario| is_removed_after(scenario, 9_999),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Consumer worker-2 was removed from group billing: it sent no heartbeat within the session timeout (10 s). Was it stopped \
               or paused, or its machine overloaded? Otherwise raise session.timeout.ms",
    },
    Pair {
        rule: "member_session_expired",
        triggers: |scenario| lists(scenario, &["b"]),
        does_not_trigger: |scenario| lists(scenario, &["a", "b"]),
        field: "",
        evidence_frame: None,
        text: "Consumer pod-1 was removed from group billing: it sent no heartbeat within the session timeout. Was it stopped or \
               paused, or its machine overloaded? Otherwise raise session.timeout.ms",
    },
];

const COMMITTING: &[Pair] = &[
    Pair {
        rule: "commit_after_leave",
        triggers: |scenario| commits_after_leave(scenario, 2500),
        does_not_trigger: |scenario| commits_after_leave(scenario, 2499),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Consumer worker-2 has left group billing before its commit: it likely calls poll() too late for max.poll.interval.ms. Process fewer records per poll (Java: max.poll.records), or raise the limit",
    },
    Pair {
        rule: "commit_by_non_member",
        triggers: |scenario| {
            let line = scenario.connect(HOST_1);
            is_unknown_at_commit(scenario, line, "")
        },
        does_not_trigger: |scenario| {
            let line = joins(scenario, "a", 0);
            is_unknown_at_commit(scenario, line, "")
        },
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: Some(1),
        text: "Client broker cannot commit offsets of group billing: it is not a member, and the group has active members. Stop the members first. A consumer \
               that assigns its partitions itself needs a group id of its own",
    },
    Pair {
        rule: "member_exited",
        triggers: |scenario| ends(scenario, Side::A),
        does_not_trigger: |scenario| ends(scenario, Side::B),
        field: "",
        evidence_frame: Some(1),
        text: "Consumer worker-2 exited without leaving group billing, so its partitions waited for the session timeout (10 s). If it was not \
               stopped, see its log",
    },
    Pair {
        rule: "member_session_expired",
        triggers: |scenario| ends(scenario, Side::B),
        does_not_trigger: |scenario| ends(scenario, Side::A),
        field: "",
        evidence_frame: None,
        text: "Consumer worker-2 was removed from group billing: it sent no heartbeat within the session timeout (10 s). Was it stopped \
               or paused, or its machine overloaded? Otherwise raise session.timeout.ms",
    },
    Pair {
        rule: "starts_at_latest",
        triggers: |scenario| starts_at_end(scenario, None),
        does_not_trigger: |scenario| starts_at_end(scenario, Some(20)),
        field: "Responses[0].Partitions[0].HighWatermark",
        evidence_frame: None,
        text: "Group billing has no offset for orders-0, so it starts at the end and skips 20 older records. If it should consume them, let \
               auto.offset.reset choose the earliest offset, and reset the group",
    },
];

const JOINING: &[Pair] = &[
    Pair {
        rule: "duplicate_instance_id",
        triggers: |scenario| have_one_instance(scenario, 82),
        does_not_trigger: |scenario| have_one_instance(scenario, 0),
        field: "ErrorCode",
        evidence_frame: Some(3),
        text: "pod-1 and pod-2 have the same group.instance.id in group billing: instance-1. Give each its own, or the broker rejects one \
               of them",
    },
    Pair {
        rule: "no_common_assignor",
        triggers: |scenario| _ = joins(scenario, "a", 23),
        does_not_trigger: |scenario| _ = joins(scenario, "a", 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Consumer worker-2 cannot join group billing: other members do not support its assignors (range, sticky). Set the same \
               partition.assignment.strategy on all of them",
    },
    Pair {
        rule: "source_topics_missing",
        triggers: |scenario| streams_get(scenario, 1),
        does_not_trigger: |scenario| streams_get(scenario, 5),
        field: "Status[0].StatusDetail",
        evidence_frame: None,
        text: "Streams application words does not start: Source topics a, b are missing. Create the topics, or check their names",
    },
];

const READING: &[Pair] = &[
    Pair {
        rule: "consumer_lag_growing",
        triggers: |scenario| reads(scenario, 2000, [183, 399]),
        does_not_trigger: |scenario| reads(scenario, 1999, [183, 399]),
        field: "Responses[0].Partitions[0].HighWatermark",
        evidence_frame: None,
        text: "Group billing falls behind: its lag on partition orders-0 is growing. The latency breakdown (--table latency) shows whether the consumer, the network or the broker is slow",
    },
    Pair {
        rule: "consumer_lag_growing",
        triggers: |scenario| reads(scenario, 2000, [183, 399]),
        does_not_trigger: |scenario| reads(scenario, 2000, [183, 219]),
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

/// A consumer asks to join the group.
fn join() -> JoinGroupRequest {
    let protocols = ["range", "sticky"].map(|name| JoinGroupRequestProtocol::default().with_name(text(name)));
    JoinGroupRequest::default()
        .with_group_id(billing())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(2500)
        .with_protocols(protocols.to_vec())
}

/// The answer to that.
fn joined(member: &'static str, error: i16) -> JoinGroupResponse {
    let members = vec![JoinGroupResponseMember::default().with_member_id(text(member))];
    let generation = if error == 0 { 1 } else { -1 };
    let joined = JoinGroupResponse::default()
        .with_error_code(error)
        .with_member_id(text(member));
    joined
        .with_generation_id(generation)
        .with_members(if error == 0 { members } else { Vec::new() })
}

/// Consumer worker-2 joins the group, or is refused: two frames.
fn joins(scenario: &mut Scenario, member: &'static str, error: i16) -> ConnectionHandle {
    scenario.client_id = "worker-2";
    let line = scenario.connect(HOST_1);
    scenario.request(line, 9, &join());
    scenario.respond(line, &joined(member, error));
    line
}

fn leaves(scenario: &mut Scenario, reason: &'static str) {
    let line = joins(scenario, "a", 0);
    let member = MemberIdentity::default()
        .with_member_id(text("a"))
        .with_reason(Some(text(reason)));
    scenario.request(
        line,
        5,
        &LeaveGroupRequest::default()
            .with_group_id(billing())
            .with_members(vec![member]),
    );
}

/// A consumer of the new protocol joins some times, and leaves after some time.
fn joins_again(scenario: &mut Scenario, times: usize, milliseconds: i64) {
    let beat = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(billing())
        .with_member_id(text("a"));
    scenario.client_id = "worker-2";
    let line = scenario.connect(HOST_1);
    for time in 0..times {
        if time > 0 {
            scenario.pause(milliseconds);
            scenario.request(line, 1, &beat.clone().with_member_epoch(-1));
        }
        scenario.request(line, 1, &beat.clone().with_rebalance_timeout_ms(2500));
        if time < times - 1 {
            let joined = ConsumerGroupHeartbeatResponse::default().with_member_id(Some(text("a")));
            scenario.respond(line, &joined.with_member_epoch(5));
        }
    }
}

fn is_unknown_at_commit(scenario: &mut Scenario, line: ConnectionHandle, member: &'static str) {
    let (request, response) = offset_commit(member, 5, 25);
    scenario.request(line, 8, &request);
    scenario.respond(line, &response);
}

/// A member leaves after some time without a reason, and commits then.
fn commits_after_leave(scenario: &mut Scenario, milliseconds: i64) {
    let line = joins(scenario, "a", 0);
    scenario.pause(milliseconds);
    scenario.request(
        line,
        1,
        &LeaveGroupRequest::default()
            .with_group_id(billing())
            .with_member_id(text("a")),
    );
    is_unknown_at_commit(scenario, line, "a");
}

/// The connection of a member is closed by a side, and the next member finds itself alone.
fn ends(scenario: &mut Scenario, by: Side) {
    let line = joins(scenario, "a", 0);
    scenario.close(line, by);
    scenario.pause(10_000);
    joins(scenario, "b", 0);
}

fn starts_at_end(scenario: &mut Scenario, committed: Option<i64>) {
    let mut consumer = Consumer::join(scenario, 1);
    consumer
        .fetch_committed_offset(committed)
        .seek_to_end()
        .fetch(20, Vec::new(), 20);
}

fn beat(member: &'static str) -> HeartbeatRequest {
    HeartbeatRequest::default()
        .with_group_id(billing())
        .with_generation_id(1)
        .with_member_id(text(member))
}

/// A member learns after some time that it is no longer one.
fn is_removed_after(scenario: &mut Scenario, milliseconds: i64) {
    let line = joins(scenario, "a", 0);
    scenario.pause(milliseconds);
    scenario.request(line, 4, &beat("a"));
    scenario.respond(line, &HeartbeatResponse::default().with_error_code(25));
}

/// One of two members is silent for a long time, and the other one gets the list of members then.
fn lists(scenario: &mut Scenario, listed: &[&'static str]) {
    for (host, client, member) in [(HOST_1, "pod-1", "a"), (HOST_2, "pod-2", "b")] {
        scenario.client_id = client;
        let line = scenario.connect(host);
        scenario.request(line, 4, &beat(member));
        scenario.respond(line, &HeartbeatResponse::default());
    }
    scenario.pause(45_000);
    let line = scenario.connect(HOST_2);
    scenario.request(line, 4, &beat("b"));
    scenario.respond(line, &HeartbeatResponse::default());
    scenario.request(line, 9, &join().with_member_id(text("b")));
    let members = listed
        .iter()
        .map(|member| JoinGroupResponseMember::default().with_member_id(text(member)));
    scenario.respond(line, &joined("b", 0).with_members(members.collect()));
}

/// Two members have the same `group.instance.id`. The older one sends a heartbeat.
fn have_one_instance(scenario: &mut Scenario, error: i16) {
    let instance = Some(text("instance-1"));
    let [old, _] = [(HOST_1, "pod-1", "a"), (HOST_2, "pod-2", "b")].map(|(host, client, member)| {
        scenario.client_id = client;
        let line = scenario.connect(host);
        scenario.request(line, 9, &join().with_group_instance_id(instance.clone()));
        scenario.respond(line, &joined(member, 0).with_members(Vec::new()));
        line
    });
    scenario.client_id = "pod-1";
    scenario.request(old, 4, &beat("a").with_group_instance_id(instance));
    scenario.respond(old, &HeartbeatResponse::default().with_error_code(error));
}

/// A consumer reads 36 records in some time. The partition ends at these offsets before and after.
pub fn reads(scenario: &mut Scenario, milliseconds: i64, ends: [i64; 2]) {
    let line = joins(scenario, "a", 0);
    let orders = || TopicName(text("orders"));
    for (offset, end) in [0, 36].into_iter().zip(ends) {
        let asked = FetchPartition::default().with_fetch_offset(offset);
        let topic = FetchTopic::default().with_topic(orders()).with_partitions(vec![asked]);
        scenario.request(line, 12, &FetchRequest::default().with_topics(vec![topic]));
        let got = PartitionData::default().with_high_watermark(end);
        let topic = FetchableTopicResponse::default()
            .with_topic(orders())
            .with_partitions(vec![got]);
        scenario.respond(line, &FetchResponse::default().with_responses(vec![topic]));
        scenario.pause(milliseconds);
    }
}

/// A text with its length in one byte.
fn compact(text: &str) -> Vec<u8> {
    [&[text.len() as u8 + 1], text.as_bytes()].concat()
}

/// A message with the same header and another body.
fn with_body(bytes: &[u8], header: usize, body: &[u8]) -> Vec<u8> {
    let mut bytes = [&bytes[..header], body].concat();
    bytes[3] = bytes.len() as u8 - 4;
    bytes
}

/// A streams application joins its group, and gets this status. The encoder does not know these messages, so they are written by hand.
fn streams_get(scenario: &mut Scenario, status: u8) {
    const KEY: u8 = 88;
    const NULL: [u8; 1] = [0xff];
    let line = scenario.connect(HOST_1);
    let names = [compact("words"), compact("a")].concat();
    // Two epochs, two ids and the limit; no topology; no tasks and no process; no endpoint; no tags or offsets; it goes on.
    let request = [&names[..], &[0; 8 + 2 + 4], &NULL, &[0; 4], &NULL, &[0; 3 + 1 + 1]].concat();
    scenario.request_with(line, 4, &beat("a"), |bytes| {
        // Length, API, ids, client id and tags.
        let mut bytes = with_body(&bytes, 15 + usize::from(bytes[13]), &request);
        (bytes[5], bytes[7]) = (KEY, 0);
        bytes
    });
    let status = [&[2, status][..], &compact("Source topics a, b are missing."), &[0]].concat();
    // Time and error, no message; epoch 1; three numbers; the status; no tasks; an epoch, no partitions, no tags.
    let response = [
        &[0; 7][..],
        &compact("a"),
        &[0, 0, 0, 1],
        &[0; 12],
        &status,
        &[0; 3 + 4 + 2],
    ]
    .concat();
    scenario.respond_with(line, &HeartbeatResponse::default(), |bytes| {
        with_body(&bytes, 9, &response)
    });
}
