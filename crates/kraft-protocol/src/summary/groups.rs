//! Summaries of the classic group protocol, and of FindCoordinator.

use super::context::SummaryContext;
use super::errors::write_errors;
use super::partition_sets::PartitionSet;
use super::phrases::{self, write_member, write_member_id, write_named, write_short};
use super::{endpoint, generic};
use crate::bytes::StructView;
use crate::decode::requested_keys;
use crate::util::NameTable;
use crate::views::{
    AdvertisedBroker, ConsumerProtocolAssignment, ConsumerProtocolSubscription, FindCoordinatorRequest,
    FindCoordinatorResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest,
    SyncGroupResponse, View, join_group_response, sync_group_request,
};

/// The partitions of the first assignment inside a struct. Returns `None` if it has none in the format of consumers.
fn assigned_partitions(view: StructView<'_>) -> Option<PartitionSet<'_>> {
    let assignment: ConsumerProtocolAssignment = view.find_nested()?;
    Some(PartitionSet::new(assignment.assigned_partitions()))
}

/// Summarizes a FindCoordinator request: `, group billing and 2 more`.
pub(crate) fn find_coordinator_request(request: FindCoordinatorRequest, out: &mut String) {
    // The numbers are those of Kafka's `FindCoordinatorRequest.CoordinatorType`.
    let noun = match request.key_type() {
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
pub(crate) fn find_coordinator_response(response: FindCoordinatorResponse, out: &mut String) {
    if write_errors(response.untyped(), out) {
        return;
    }
    let coordinator: AdvertisedBroker = match response.coordinators().next() {
        Some(first) => first.into(),
        None => response.into(),
    };
    let (Some(host), Some(port)) = (coordinator.host(), coordinator.port()) else {
        return;
    };
    out.push_str(", ");
    if let Some(key) = coordinator.key() {
        write_short(key, out);
        out.push_str(" at ");
    }
    out.push_str("node ");
    endpoint::write_node(coordinator.node_id(), host, port.into(), out);
    phrases::write_and_more(phrases::array_length(response.coordinators()), "", "", out);
}

/// Summarizes a JoinGroup request: `, group billing, member ann-b718adec..., subscribes to orders, owns orders [0-2],
/// protocol range and 1 more: group is already rebalancing`.
pub(crate) fn join_request(request: JoinGroupRequest, context: &SummaryContext, out: &mut String) {
    write_named("group", request.group_id(), out);
    match request.member_id() {
        Some(b"") => out.push_str(", no member id yet"),
        member => write_member(member, out),
    }
    write_named("instance", request.group_instance_id(), out);
    if let Some(protocol) = request.protocols().next() {
        write_subscription(protocol.untyped(), context.names, out);
        write_named("protocol", protocol.name(), out);
        phrases::write_and_more(phrases::array_length(request.protocols()), "", "", out);
    }

    // When the Java client joins again with the member id that it was given, the reason ends with that id.
    let reason = request.reason().unwrap_or_default();
    let member = request.member_id().unwrap_or_default();
    let without_member = reason.strip_suffix(member).and_then(|start| start.strip_suffix(b": "));
    phrases::write_reason(without_member.or(Some(reason)), out);
}

/// Writes the subscription inside a struct, if it has one: `, subscribes to orders, owns orders [0-2]`.
fn write_subscription(view: StructView, names: &NameTable, out: &mut String) {
    let Some(subscription) = view.find_nested::<ConsumerProtocolSubscription>() else {
        return;
    };
    phrases::write_subscribed_topics(subscription.topics(), out);
    let owned = PartitionSet::new(subscription.owned_partitions());
    if let Some(1..) = owned.count() {
        out.push_str(", owns ");
        owned.write(names, out);
    }
}

/// Summarizes a JoinGroup response: `, generation 3, member ann-b718adec..., leader of 2 members, protocol range`.
pub(crate) fn join_response(response: JoinGroupResponse, out: &mut String) {
    if write_errors(response.untyped(), out) {
        write_member(response.member_id(), out);
        return;
    }
    phrases::write_number("generation", response.generation_id(), out);
    write_member(response.member_id(), out);
    if let Some(leader) = response.leader().filter(|leader| !leader.is_empty()) {
        out.push_str(", leader ");
        match response.members().declared_len() {
            Some(members @ 1..) if response.member_id() == Some(leader) => {
                out.push_str("of ");
                phrases::write_count(members.into(), "member", "members", out);
            }
            _ => write_member_id(leader, out),
        }
    }
    write_named("protocol", response.protocol_name(), out);
}

/// Summarizes a SyncGroup request: `, group billing, generation 3, member ann-b718adec...`. The leader's continues with
/// `, assigns 6 partitions to 2 members`.
pub(crate) fn sync_request(request: SyncGroupRequest, context: &SummaryContext, out: &mut String) {
    generic::write_identifying_fields(request.untyped(), context.names, out);
    let members = phrases::array_length(request.assignments());
    if members == 0 {
        return;
    }
    let mut decoded = 0;
    let mut partitions = 0;
    for member in request.assignments() {
        if let Some(count) = assigned_partitions(member.untyped()).and_then(|assigned| assigned.count()) {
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
pub(crate) fn member_assignment(member: sync_group_request::Assignment, names: &NameTable, out: &mut String) {
    write_member_id(member.member_id().unwrap_or_default(), out);
    if let Some(assigned) = assigned_partitions(member.untyped()) {
        out.push_str(", ");
        assigned.write(names, out);
    }
}

/// Labels a member in a JoinGroup response: `ann-b718adec..., subscribes to orders, owns orders [0-2]`.
pub(crate) fn joined_member(member: join_group_response::Member, names: &NameTable, out: &mut String) {
    write_member_id(member.member_id().unwrap_or_default(), out);
    write_subscription(member.untyped(), names, out);
}

/// Summarizes a SyncGroup response: `, assigned orders [0-2]`, or the error.
pub(crate) fn sync_response(response: SyncGroupResponse, context: &SummaryContext, out: &mut String) {
    if write_errors(response.untyped(), out) {
        return;
    }
    if let Some(assigned) = assigned_partitions(response.untyped()) {
        out.push_str(", assigned ");
        assigned.write(context.names, out);
        return;
    }
    match response.assignment_bytes().unwrap_or_default().length {
        0 => out.push_str(", empty assignment"),
        length => {
            out.push_str(", assignment of ");
            phrases::write_count(length.into(), "byte", "bytes", out);
        }
    }
}

/// Summarizes a LeaveGroup request: `, group billing, member ann-b718adec...: consumer poll timeout has expired.`
pub(crate) fn leave_request(request: LeaveGroupRequest, context: &SummaryContext, out: &mut String) {
    generic::write_identifying_fields(request.untyped(), context.names, out);
    let Some(first) = request.members().next() else {
        return;
    };
    write_member(first.member_id(), out);
    write_named("instance", first.group_instance_id(), out);
    phrases::write_and_more(phrases::array_length(request.members()), "member", "members", out);
    let reason = request
        .members()
        .find_map(|member| member.reason().filter(|reason| !reason.is_empty()));
    phrases::write_reason(reason, out);
}
