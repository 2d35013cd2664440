//! Summaries of the heartbeats with which members join a group and get their assignments: in consumer groups (KIP-848),
//! share groups (KIP-932) and streams groups (KIP-1071).
//!
//! These messages only have the fields that have changed, so a null assignment differs from an empty one.

use std::fmt::Write;

use super::context::SummaryContext;
use super::errors::write_errors;
use super::partition_sets::PartitionSet;
use super::phrases::{self, write_member, write_named};
use crate::schema::values::{STREAMS_STATUS, enum_name, streams_status};
use crate::views::{
    AnyMessage, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, View,
};

/// The member epoch with which a member joins.
const JOIN_EPOCH: i32 = 0;

/// Writes `, group billing, member 7KcMZbnv..., epoch 3`. Special epochs mean that the member joins or leaves. Returns
/// whether it does neither.
fn write_sender(request: AnyMessage, out: &mut String) -> bool {
    write_named("group", request.group_id(), out);
    write_member(request.member_id(), out);

    let epoch = request.member_epoch();
    match epoch {
        Some(JOIN_EPOCH) => out.push_str(", joins"),
        Some(-1) => out.push_str(", leaves"),
        Some(-2) => out.push_str(", leaves for a restart"),
        _ => phrases::write_number("epoch", epoch, out),
    }
    epoch > Some(JOIN_EPOCH)
}

/// Writes `, member 7KcMZbnv..., epoch 3`, or the error. Returns whether there is none.
fn write_result(response: AnyMessage, out: &mut String) -> bool {
    write_member(response.member_id(), out);
    if write_errors(response.untyped(), out) {
        return false;
    }
    match response.member_epoch() {
        Some(-1 | -2) => out.push_str(", has left"),
        epoch => phrases::write_number("epoch", epoch, out),
    }
    true
}

/// Summarizes a ConsumerGroupHeartbeat request: `, group billing, member 7KcMZbnv..., epoch 3, owns orders [0-2]`.
pub(crate) fn consumer_request(request: ConsumerGroupHeartbeatRequest, context: &SummaryContext, out: &mut String) {
    let is_member = write_sender(request.untyped().into(), out);
    phrases::write_subscribed_topics(request.subscribed_topic_names(), out);
    write_named("subscribes to pattern", request.subscribed_topic_regex(), out);
    let owned = PartitionSet::new(request.topic_partitions());
    if is_member && owned.count().is_some() {
        out.push_str(", owns ");
        owned.write(context.names, out);
    }
}

/// Summarizes a ShareGroupHeartbeat request: `, group billing, member 7KcMZbnv..., joins, subscribes to orders`.
pub(crate) fn share_request(request: ShareGroupHeartbeatRequest, out: &mut String) {
    write_sender(request.untyped().into(), out);
    phrases::write_subscribed_topics(request.subscribed_topic_names(), out);
}

/// Writes `, assigned orders [0-2]`, unless the set is null or absent.
fn write_assigned(assigned: PartitionSet, context: &SummaryContext, out: &mut String) {
    if assigned.count().is_some() {
        out.push_str(", assigned ");
        assigned.write(context.names, out);
    }
}

/// Summarizes a ConsumerGroupHeartbeat response: `, member 7KcMZbnv..., epoch 3, assigned orders [0-2]`.
pub(crate) fn consumer_response(response: ConsumerGroupHeartbeatResponse, context: &SummaryContext, out: &mut String) {
    if !write_result(response.untyped().into(), out) {
        return;
    }
    if let Some(assignment) = response.assignment() {
        write_assigned(PartitionSet::new(assignment.topic_partitions()), context, out);
    }
}

/// Summarizes a ShareGroupHeartbeat response: `, member 7KcMZbnv..., epoch 3, assigned orders [0-2]`.
pub(crate) fn share_response(response: ShareGroupHeartbeatResponse, context: &SummaryContext, out: &mut String) {
    if !write_result(response.untyped().into(), out) {
        return;
    }
    if let Some(assignment) = response.assignment() {
        write_assigned(PartitionSet::new(assignment.topic_partitions()), context, out);
    }
}

/// The roles of tasks, in the order in which [`write_tasks`] takes their sets.
const TASK_ROLES: [&str; 3] = ["active", "standby", "warm-up"];

/// Writes `, VERB active tasks 0_[0-2], standby tasks 0_[3]` or `, VERB no tasks`, unless the tasks have not changed.
fn write_tasks(verb: &str, sets: [PartitionSet; 3], out: &mut String) {
    let counts = sets.each_ref().map(PartitionSet::count);
    if counts == [Some(0); 3] {
        out.extend([", ", verb, " no tasks"]);
        return;
    }
    let mut is_first = true;
    for ((role, set), count) in TASK_ROLES.into_iter().zip(sets).zip(counts) {
        if let Some(1..) = count {
            out.push_str(", ");
            if is_first {
                out.extend([verb, " "]);
            }
            out.extend([role, " tasks "]);
            set.write_tasks(out);
            is_first = false;
        }
    }
}

/// Summarizes a StreamsGroupHeartbeat request: `, group billing, member 7KcMZbnv..., epoch 3, owns active tasks 0_[0-2]`.
pub(crate) fn streams_request(request: StreamsGroupHeartbeatRequest, out: &mut String) {
    let is_member = write_sender(request.untyped().into(), out);
    if is_member {
        let active = PartitionSet::new(request.active_tasks());
        let standby = PartitionSet::new(request.standby_tasks());
        let warmup = PartitionSet::new(request.warmup_tasks());
        write_tasks("owns", [active, standby, warmup], out);
    }
}

/// Summarizes a StreamsGroupHeartbeat response: `, member 7KcMZbnv..., epoch 3, assigned no tasks, MISSING_SOURCE_TOPICS:
/// Source topics orders are missing.` Of several statuses, the first one that is an error is shown.
pub(crate) fn streams_response(response: StreamsGroupHeartbeatResponse, out: &mut String) {
    const DELAYED: i64 = streams_status("ASSIGNMENT_DELAYED");

    if write_result(response.untyped().into(), out) {
        let active = PartitionSet::new(response.active_tasks());
        let standby = PartitionSet::new(response.standby_tasks());
        let warmup = PartitionSet::new(response.warmup_tasks());
        write_tasks("assigned", [active, standby, warmup], out);
    }

    let statuses = response.status();
    let first_error = statuses
        .clone()
        .find(|status| status.status_code().map(i64::from) != Some(DELAYED));
    let Some(status) = first_error.or_else(|| statuses.clone().next()) else {
        return;
    };
    let Some(code) = status.status_code() else {
        return;
    };
    let _ = match enum_name(STREAMS_STATUS, code) {
        Some(name) => write!(out, ", {name}"),
        None => write!(out, ", status {code}"),
    };
    phrases::write_reason(status.status_detail(), out);
}
