//! Summaries of the heartbeats with which members join a group and get their assignments: in consumer groups (KIP-848),
//! share groups (KIP-932) and streams groups (KIP-1071).
//!
//! These messages only have the fields that have changed, so a null assignment differs from an empty one.

use std::fmt::Write;

use super::context::SummaryContext;
use super::errors::write_errors;
use super::partition_sets::PartitionSet;
use super::phrases::{self, write_member, write_named};
use crate::bytes::StructView;
use crate::schema::messages::{
    CONSUMER_GROUP_HEARTBEAT_REQUEST as CONSUMER_REQUEST, CONSUMER_GROUP_HEARTBEAT_RESPONSE as CONSUMER_RESPONSE,
    SHARE_GROUP_HEARTBEAT_REQUEST as SHARE_REQUEST, SHARE_GROUP_HEARTBEAT_RESPONSE as SHARE_RESPONSE,
    STREAMS_GROUP_HEARTBEAT_REQUEST as STREAMS_REQUEST, STREAMS_GROUP_HEARTBEAT_RESPONSE as STREAMS_RESPONSE,
};
use crate::schema::values::{STREAMS_STATUS, ValueNames, streams_status};
use crate::schema::{self, MessageSpec};

/// The member epoch with which a member joins.
const JOIN_EPOCH: i64 = 0;

/// Writes `, group billing, member 7KcMZbnv..., epoch 3`. Special epochs mean that the member joins or leaves. Returns
/// whether it does neither.
fn write_sender(message: &MessageSpec, request: &StructView, out: &mut String) -> bool {
    let text = |ord: Option<u16>| request.text(ord?);
    write_named("group", text(schema::group_id_ord(message)), out);
    write_member(text(schema::member_id_ord(message)), out);

    let epoch = schema::member_epoch_ord(message).and_then(|ord| request.int(ord));
    match epoch {
        Some(JOIN_EPOCH) => out.push_str(", joins"),
        Some(-1) => out.push_str(", leaves"),
        Some(-2) => out.push_str(", leaves for a restart"),
        _ => phrases::write_number("epoch", epoch, out),
    }
    epoch > Some(JOIN_EPOCH)
}

/// Writes `, member 7KcMZbnv..., epoch 3`, or the error. Returns whether there is none.
fn write_result(message: &'static MessageSpec, response: &StructView, out: &mut String) -> bool {
    write_member(schema::member_id_ord(message).and_then(|ord| response.text(ord)), out);
    if write_errors(message, response, out) {
        return false;
    }
    match schema::member_epoch_ord(message).and_then(|ord| response.int(ord)) {
        Some(-1 | -2) => out.push_str(", has left"),
        epoch => phrases::write_number("epoch", epoch, out),
    }
    true
}

/// Summarizes a ConsumerGroupHeartbeat request: `, group billing, member 7KcMZbnv..., epoch 3, owns orders [0-2]`.
pub(crate) fn consumer_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const TOPICS: u16 = CONSUMER_REQUEST.ord("SubscribedTopicNames");
    const PATTERN: u16 = CONSUMER_REQUEST.ord("SubscribedTopicRegex");
    const OWNED: PartitionSet = PartitionSet {
        topics: CONSUMER_REQUEST.ord("TopicPartitions"),
        name: CONSUMER_REQUEST.ord("TopicPartitions.TopicPartition.TopicId"),
        partitions: CONSUMER_REQUEST.ord("TopicPartitions.TopicPartition.Partitions"),
    };

    let is_member = write_sender(&CONSUMER_REQUEST, request, out);
    phrases::write_subscribed_topics(request, TOPICS, out);
    write_named("subscribes to pattern", request.text(PATTERN), out);
    if is_member && OWNED.count(request).is_some() {
        out.push_str(", owns ");
        OWNED.write(request, context.names, out);
    }
}

/// Summarizes a ShareGroupHeartbeat request: `, group billing, member 7KcMZbnv..., joins, subscribes to orders`.
pub(crate) fn share_request(request: &StructView, out: &mut String) {
    const TOPICS: u16 = SHARE_REQUEST.ord("SubscribedTopicNames");

    write_sender(&SHARE_REQUEST, request, out);
    phrases::write_subscribed_topics(request, TOPICS, out);
}

/// The ordinals of the assignment in the response of a consumer group or share group.
struct AssignedPartitions {
    assignment: u16,
    set: PartitionSet,
}

impl AssignedPartitions {
    const fn of(message: &MessageSpec) -> AssignedPartitions {
        AssignedPartitions {
            assignment: message.ord("Assignment"),
            set: PartitionSet {
                topics: message.ord("Assignment.TopicPartitions"),
                name: message.ord("Assignment.TopicPartitions.TopicPartition.TopicId"),
                partitions: message.ord("Assignment.TopicPartitions.TopicPartition.Partitions"),
            },
        }
    }

    fn write(&self, response: &StructView, context: &SummaryContext, out: &mut String) {
        let Some(assignment) = response.nested_struct(self.assignment) else {
            return;
        };
        if self.set.count(&assignment).is_some() {
            out.push_str(", assigned ");
            self.set.write(&assignment, context.names, out);
        }
    }
}

/// Summarizes a ConsumerGroupHeartbeat response: `, member 7KcMZbnv..., epoch 3, assigned orders [0-2]`.
pub(crate) fn consumer_response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const ASSIGNED: AssignedPartitions = AssignedPartitions::of(&CONSUMER_RESPONSE);

    if write_result(&CONSUMER_RESPONSE, response, out) {
        ASSIGNED.write(response, context, out);
    }
}

/// Summarizes a ShareGroupHeartbeat response: `, member 7KcMZbnv..., epoch 3, assigned orders [0-2]`.
pub(crate) fn share_response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const ASSIGNED: AssignedPartitions = AssignedPartitions::of(&SHARE_RESPONSE);

    if write_result(&SHARE_RESPONSE, response, out) {
        ASSIGNED.write(response, context, out);
    }
}

/// The tasks in a StreamsGroupHeartbeat request or response, by their role.
type TaskSets = [(&'static str, PartitionSet); 3];

const fn task_sets(message: &MessageSpec) -> TaskSets {
    let active = PartitionSet {
        topics: message.ord("ActiveTasks"),
        name: message.ord("ActiveTasks.ActiveTask.SubtopologyId"),
        partitions: message.ord("ActiveTasks.ActiveTask.Partitions"),
    };
    let standby = PartitionSet {
        topics: message.ord("StandbyTasks"),
        name: message.ord("StandbyTasks.StandbyTask.SubtopologyId"),
        partitions: message.ord("StandbyTasks.StandbyTask.Partitions"),
    };
    let warmup = PartitionSet {
        topics: message.ord("WarmupTasks"),
        name: message.ord("WarmupTasks.WarmupTask.SubtopologyId"),
        partitions: message.ord("WarmupTasks.WarmupTask.Partitions"),
    };
    [("active", active), ("standby", standby), ("warm-up", warmup)]
}

/// Writes `, VERB active tasks 0_[0-2], standby tasks 0_[3]` or `, VERB no tasks`, unless the tasks have not changed.
fn write_tasks(verb: &str, sets: &TaskSets, view: &StructView, out: &mut String) {
    let counts = sets.each_ref().map(|(_, set)| set.count(view));
    if counts == [Some(0); 3] {
        out.extend([", ", verb, " no tasks"]);
        return;
    }
    let mut is_first = true;
    for ((role, set), count) in sets.iter().zip(counts) {
        if let Some(1..) = count {
            out.push_str(", ");
            if is_first {
                out.extend([verb, " "]);
            }
            out.extend([role, " tasks "]);
            set.write_tasks(view, out);
            is_first = false;
        }
    }
}

/// Summarizes a StreamsGroupHeartbeat request: `, group billing, member 7KcMZbnv..., epoch 3, owns active tasks 0_[0-2]`.
pub(crate) fn streams_request(request: &StructView, out: &mut String) {
    const TASKS: TaskSets = task_sets(&STREAMS_REQUEST);

    let is_member = write_sender(&STREAMS_REQUEST, request, out);
    if is_member {
        write_tasks("owns", &TASKS, request, out);
    }
}

/// Summarizes a StreamsGroupHeartbeat response: `, member 7KcMZbnv..., epoch 3, assigned no tasks, MISSING_SOURCE_TOPICS:
/// Source topics orders are missing.` Of several statuses, the first one that is an error is shown.
pub(crate) fn streams_response(response: &StructView, out: &mut String) {
    const TASKS: TaskSets = task_sets(&STREAMS_RESPONSE);
    const STATUSES: u16 = STREAMS_RESPONSE.ord("Status");
    const CODE: u16 = STREAMS_RESPONSE.ord("Status.GroupStatus.StatusCode");
    const DETAIL: u16 = STREAMS_RESPONSE.ord("Status.GroupStatus.StatusDetail");
    const DELAYED: i64 = streams_status("ASSIGNMENT_DELAYED");

    if write_result(&STREAMS_RESPONSE, response, out) {
        write_tasks("assigned", &TASKS, response, out);
    }

    let statuses = response.structs(STATUSES);
    let first_error = statuses.clone().find(|status| status.int(CODE) != Some(DELAYED));
    let Some(status) = first_error.or_else(|| statuses.clone().next()) else {
        return;
    };
    let Some(code) = status.int(CODE) else {
        return;
    };
    let _ = match ValueNames::Enumeration(STREAMS_STATUS).name_of(code) {
        Some(name) => write!(out, ", {name}"),
        None => write!(out, ", status {code}"),
    };
    phrases::write_reason(status.text(DETAIL), out);
}
