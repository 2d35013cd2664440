//! A consumer joins its group, sends heartbeats and commits.

use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::{
    ConsumerProtocolAssignment, FetchRequest, FetchResponse, GroupId, HeartbeatRequest, JoinGroupRequest,
    JoinGroupResponse, SyncGroupRequest, SyncGroupResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use crate::consumer::{billing, offset_commit, orders, versioned};
use crate::scenario::{ConnectionHandle, HOST_1, Scenario};

/// A string for a field of a message.
pub fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

/// The id of the group `billing`.
pub fn billing_id() -> GroupId {
    GroupId(text("billing"))
}

/// A JoinGroup request for group `billing`.
pub fn join_request() -> JoinGroupRequest {
    let protocols = ["range", "sticky"].map(|name| JoinGroupRequestProtocol::default().with_name(text(name)));
    JoinGroupRequest::default()
        .with_group_id(billing_id())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(2500)
        .with_protocols(protocols.to_vec())
}

/// A JoinGroup response for `member`. Without an error, it is the only member of generation 1.
pub fn join_response(member: &'static str, error: i16) -> JoinGroupResponse {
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
pub fn join_group(scenario: &mut Scenario, member: &'static str, error: i16) -> ConnectionHandle {
    scenario.client_id = "worker-2";
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 9, &join_request());
    scenario.respond(connection, &join_response(member, error));
    connection
}

/// Commits an offset, and gets UNKNOWN_MEMBER_ID.
pub fn commit_as_unknown_member(scenario: &mut Scenario, connection: ConnectionHandle, member: &'static str) {
    let (request, response) = offset_commit(member, 5, 25);
    scenario.request(connection, 8, &request);
    scenario.respond(connection, &response);
}

/// A heartbeat of a member of `billing` in generation 1.
pub fn heartbeat_request(member: &'static str) -> HeartbeatRequest {
    HeartbeatRequest::default()
        .with_group_id(billing_id())
        .with_generation_id(1)
        .with_member_id(text(member))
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

/// A member joins the group on a new connection, which is returned.
pub fn join(scenario: &mut Scenario, member: i32) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    let id = || member.to_string().into();
    let request = JoinGroupRequest::default()
        .with_group_id(billing())
        .with_session_timeout_ms(45_000);
    scenario.request(connection, 5, &request);
    let response = JoinGroupResponse::default()
        .with_member_id(id())
        .with_generation_id(member + 1);
    scenario.respond(connection, &response);
    let request = SyncGroupRequest::default()
        .with_group_id(billing())
        .with_member_id(id());
    scenario.request(connection, 3, &request);
    let topic = TopicPartition::default()
        .with_topic(orders())
        .with_partitions(vec![member]);
    let assignment = versioned(&ConsumerProtocolAssignment::default().with_assigned_partitions(vec![topic]));
    scenario.respond(connection, &SyncGroupResponse::default().with_assignment(assignment));
    connection
}
