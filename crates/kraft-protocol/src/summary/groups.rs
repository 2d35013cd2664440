//! Summaries of the classic group protocol, and of FindCoordinator.

use super::context::SummaryContext;
use super::errors::write_errors;
use super::partition_sets::PartitionSet;
use super::phrases::{self, write_member, write_member_id, write_named, write_short};
use super::{endpoint, generic};
use crate::bytes::StructView;
use crate::decode::requested_keys;
use crate::schema::MessageSpec;
use crate::schema::messages::*;
use crate::util::NameTable;

const ASSIGNED: PartitionSet = PartitionSet {
    topics: CONSUMER_PROTOCOL_ASSIGNMENT.ord("AssignedPartitions"),
    name: CONSUMER_PROTOCOL_ASSIGNMENT.ord("AssignedPartitions.AssignedPartition.Topic"),
    partitions: CONSUMER_PROTOCOL_ASSIGNMENT.ord("AssignedPartitions.AssignedPartition.Partitions"),
};
const OWNED: PartitionSet = PartitionSet {
    topics: CONSUMER_PROTOCOL_SUBSCRIPTION.ord("OwnedPartitions"),
    name: CONSUMER_PROTOCOL_SUBSCRIPTION.ord("OwnedPartitions.OwnedPartition.Topic"),
    partitions: CONSUMER_PROTOCOL_SUBSCRIPTION.ord("OwnedPartitions.OwnedPartition.Partitions"),
};

/// The first subscription or assignment inside a struct. Returns `None` if it has none in the format of consumers.
fn nested<'a>(view: &StructView<'a>, message: &MessageSpec) -> Option<StructView<'a>> {
    StructView::nested(view.events(), view.pdu(), message.id)
}

/// Summarizes a FindCoordinator request: `, group billing and 2 more`.
pub(crate) fn find_coordinator_request(request: &StructView, out: &mut String) {
    const KEY_TYPE: u16 = FIND_COORDINATOR_REQUEST.ord("KeyType");

    // The numbers are those of Kafka's `FindCoordinatorRequest.CoordinatorType`.
    let noun = match request.int(KEY_TYPE) {
        // Version 0 has no type, and only finds groups.
        None | Some(0) => "group",
        Some(1) => "transaction",
        Some(2) => "share partition",
        Some(_) => "key",
    };
    write_named(noun, requested_keys(request).next(), out);
    phrases::write_and_more(requested_keys(request).count() as u64, "", "", out);
}

/// Summarizes a FindCoordinator response: `, billing at node 2 (kafka-2:9092) and 2 more`, or the first error.
pub(crate) fn find_coordinator_response(response: &StructView, out: &mut String) {
    const RESPONSE: &MessageSpec = &FIND_COORDINATOR_RESPONSE;
    const COORDINATORS: u16 = RESPONSE.ord("Coordinators");
    const KEY: u16 = RESPONSE.ord("Coordinators.Coordinator.Key");
    const ONLY_NODE: [u16; 3] = [RESPONSE.ord("NodeId"), RESPONSE.ord("Host"), RESPONSE.ord("Port")];
    const BATCHED_NODE: [u16; 3] = [
        RESPONSE.ord("Coordinators.Coordinator.NodeId"),
        RESPONSE.ord("Coordinators.Coordinator.Host"),
        RESPONSE.ord("Coordinators.Coordinator.Port"),
    ];

    if write_errors(RESPONSE, response, out) {
        return;
    }
    let (view, [node, host, port]) = match response.structs(COORDINATORS).next() {
        Some(first) => (first, BATCHED_NODE),
        None => (*response, ONLY_NODE),
    };
    let (Some(host), Some(port)) = (view.text(host), view.int(port)) else {
        return;
    };
    out.push_str(", ");
    if let Some(key) = view.text(KEY) {
        write_short(key, out);
        out.push_str(" at ");
    }
    out.push_str("node ");
    endpoint::write_node(view.int(node), host, port, out);
    phrases::write_and_more(phrases::array_length(response, COORDINATORS), "", "", out);
}

/// Summarizes a JoinGroup request: `, group billing, member ann-b718adec..., subscribes to orders, owns orders [0-2],
/// protocol range and 1 more: group is already rebalancing`.
pub(crate) fn join_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const GROUP: u16 = JOIN_GROUP_REQUEST.ord("GroupId");
    const MEMBER: u16 = JOIN_GROUP_REQUEST.ord("MemberId");
    const INSTANCE: u16 = JOIN_GROUP_REQUEST.ord("GroupInstanceId");
    const PROTOCOLS: u16 = JOIN_GROUP_REQUEST.ord("Protocols");
    const PROTOCOL_NAME: u16 = JOIN_GROUP_REQUEST.ord("Protocols.Protocol.Name");
    const REASON: u16 = JOIN_GROUP_REQUEST.ord("Reason");

    write_named("group", request.text(GROUP), out);
    match request.text(MEMBER) {
        Some(b"") => out.push_str(", no member id yet"),
        member => write_member(member, out),
    }
    write_named("instance", request.text(INSTANCE), out);
    if let Some(protocol) = request.structs(PROTOCOLS).next() {
        write_subscription(&protocol, context.names, out);
        write_named("protocol", protocol.text(PROTOCOL_NAME), out);
        phrases::write_and_more(phrases::array_length(request, PROTOCOLS), "", "", out);
    }

    // When the Java client joins again with the member id that it was given, the reason ends with that id.
    let reason = request.text(REASON).unwrap_or_default();
    let member = request.text(MEMBER).unwrap_or_default();
    let without_member = reason.strip_suffix(member).and_then(|start| start.strip_suffix(b": "));
    phrases::write_reason(without_member.or(Some(reason)), out);
}

/// Writes the subscription inside a struct, if it has one: `, subscribes to orders, owns orders [0-2]`.
fn write_subscription(view: &StructView, names: &NameTable, out: &mut String) {
    const TOPICS: u16 = CONSUMER_PROTOCOL_SUBSCRIPTION.ord("Topics");

    let Some(subscription) = nested(view, &CONSUMER_PROTOCOL_SUBSCRIPTION) else {
        return;
    };
    phrases::write_subscribed_topics(&subscription, TOPICS, out);
    if let Some(1..) = OWNED.count(&subscription) {
        out.push_str(", owns ");
        OWNED.write(&subscription, names, out);
    }
}

/// Summarizes a JoinGroup response: `, generation 3, member ann-b718adec..., leader of 2 members, protocol range`.
pub(crate) fn join_response(response: &StructView, out: &mut String) {
    const GENERATION: u16 = JOIN_GROUP_RESPONSE.ord("GenerationId");
    const PROTOCOL: u16 = JOIN_GROUP_RESPONSE.ord("ProtocolName");
    const LEADER: u16 = JOIN_GROUP_RESPONSE.ord("Leader");
    const MEMBER: u16 = JOIN_GROUP_RESPONSE.ord("MemberId");
    const MEMBERS: u16 = JOIN_GROUP_RESPONSE.ord("Members");

    if write_errors(&JOIN_GROUP_RESPONSE, response, out) {
        write_member(response.text(MEMBER), out);
        return;
    }
    phrases::write_number("generation", response.int(GENERATION), out);
    write_member(response.text(MEMBER), out);
    if let Some(leader) = response.text(LEADER).filter(|leader| !leader.is_empty()) {
        out.push_str(", leader ");
        match response.count(MEMBERS) {
            Some((members @ 1.., _)) if response.text(MEMBER) == Some(leader) => {
                out.push_str("of ");
                phrases::write_count(members.into(), "member", "members", out);
            }
            _ => write_member_id(leader, out),
        }
    }
    write_named("protocol", response.text(PROTOCOL), out);
}

/// Summarizes a SyncGroup request: `, group billing, generation 3, member ann-b718adec...`. The leader's continues with
/// `, assigns 6 partitions to 2 members`.
pub(crate) fn sync_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const ASSIGNMENTS: u16 = SYNC_GROUP_REQUEST.ord("Assignments");

    generic::write_identifying_fields(&SYNC_GROUP_REQUEST, request, context.names, out);
    let members = phrases::array_length(request, ASSIGNMENTS);
    if members == 0 {
        return;
    }
    let mut decoded = 0;
    let mut partitions = 0;
    for member in request.structs(ASSIGNMENTS) {
        if let Some(count) = nested(&member, &CONSUMER_PROTOCOL_ASSIGNMENT).and_then(|view| ASSIGNED.count(&view)) {
            decoded += 1;
            partitions += count;
        }
    }
    if decoded == members {
        out.push_str(", assigns ");
        phrases::write_count(partitions, "partition", "partitions", out);
        out.push_str(" to ");
    } else {
        out.push_str(", assignments for ");
    }
    phrases::write_count(members, "member", "members", out);
}

/// Labels the assignment of one member in a SyncGroup request: `ann-b718adec..., orders [0-2]`.
pub(crate) fn member_assignment(member: &StructView, names: &NameTable, out: &mut String) {
    const MEMBER: u16 = SYNC_GROUP_REQUEST.ord("Assignments.Assignment.MemberId");

    write_member_id(member.text(MEMBER).unwrap_or_default(), out);
    if let Some(assignment) = nested(member, &CONSUMER_PROTOCOL_ASSIGNMENT) {
        out.push_str(", ");
        ASSIGNED.write(&assignment, names, out);
    }
}

/// Labels a member in a JoinGroup response: `ann-b718adec..., subscribes to orders, owns orders [0-2]`.
pub(crate) fn joined_member(member: &StructView, names: &NameTable, out: &mut String) {
    const MEMBER: u16 = JOIN_GROUP_RESPONSE.ord("Members.Member.MemberId");

    write_member_id(member.text(MEMBER).unwrap_or_default(), out);
    write_subscription(member, names, out);
}

/// Summarizes a SyncGroup response: `, assigned orders [0-2]`, or the error.
pub(crate) fn sync_response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const ASSIGNMENT: u16 = SYNC_GROUP_RESPONSE.ord("Assignment");

    if write_errors(&SYNC_GROUP_RESPONSE, response, out) || !response.has(ASSIGNMENT) {
        return;
    }
    if let Some(assignment) = nested(response, &CONSUMER_PROTOCOL_ASSIGNMENT) {
        out.push_str(", assigned ");
        ASSIGNED.write(&assignment, context.names, out);
        return;
    }
    match phrases::bytes_length(response, ASSIGNMENT) {
        0 => out.push_str(", empty assignment"),
        length => {
            out.push_str(", assignment of ");
            phrases::write_count(length, "byte", "bytes", out);
        }
    }
}

/// Summarizes a LeaveGroup request: `, group billing, member ann-b718adec...: consumer poll timeout has expired.`
pub(crate) fn leave_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const MEMBERS: u16 = LEAVE_GROUP_REQUEST.ord("Members");
    const MEMBER: u16 = LEAVE_GROUP_REQUEST.ord("Members.Member.MemberId");
    const INSTANCE: u16 = LEAVE_GROUP_REQUEST.ord("Members.Member.GroupInstanceId");
    const REASON: u16 = LEAVE_GROUP_REQUEST.ord("Members.Member.Reason");

    generic::write_identifying_fields(&LEAVE_GROUP_REQUEST, request, context.names, out);
    let Some(first) = request.structs(MEMBERS).next() else {
        return;
    };
    write_member(first.text(MEMBER), out);
    write_named("instance", first.text(INSTANCE), out);
    phrases::write_and_more(phrases::array_length(request, MEMBERS), "member", "members", out);
    let reason = request
        .structs(MEMBERS)
        .find_map(|member| member.text(REASON).filter(|reason| !reason.is_empty()));
    phrases::write_reason(reason, out);
}
