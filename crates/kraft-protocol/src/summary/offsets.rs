//! Summaries of the messages that commit and look up offsets.

use super::context::SummaryContext;
use super::errors::write_errors;
use super::generic;
use super::partition_sets::write_partitions_of;
use super::partitions::{PartitionFields, topic_name};
use super::phrases::{self, write_member, write_named};
use crate::bytes::StructView;
use crate::schema::messages::*;
use crate::schema::{self, MessageSpec};
use crate::util::text::write_number;

/// The ordinals of the fields that OffsetCommit and TxnOffsetCommit requests share.
struct CommitFields {
    group: u16,
    generation: u16,
    member: u16,
    partitions: PartitionFields,
    offset: u16,
}

impl CommitFields {
    const fn of(message: &MessageSpec, names: &'static [u16]) -> CommitFields {
        CommitFields {
            group: message.ord("GroupId"),
            generation: message.ord("GenerationIdOrMemberEpoch"),
            member: message.ord("MemberId"),
            partitions: PartitionFields::standard(message, names),
            offset: message.ord("Topics.Topic.Partitions.Partition.CommittedOffset"),
        }
    }

    fn write(&self, request: &StructView, context: &SummaryContext, out: &mut String) {
        write_named("group", request.text(self.group), out);
        if let Some(first) = self.partitions.write_first(request, context.names, out) {
            phrases::write_at(first.int(self.offset), out);
            self.partitions.write_more(request, out);
        }
        // The request does not show which group protocol the member uses.
        phrases::write_number("generation or epoch", request.int(self.generation), out);
        write_member(request.text(self.member), out);
    }
}

/// Summarizes an OffsetCommit request: `, group billing, orders-3 at 17 and 2 more partitions, generation or epoch 3,
/// member ann-b718adec...`.
pub(crate) fn commit_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const NAMES: &[u16] = &[
        OFFSET_COMMIT_REQUEST.ord("Topics.Topic.Name"),
        OFFSET_COMMIT_REQUEST.ord("Topics.Topic.TopicId"),
    ];
    const FIELDS: CommitFields = CommitFields::of(&OFFSET_COMMIT_REQUEST, NAMES);

    FIELDS.write(request, context, out);
}

/// Summarizes a TxnOffsetCommit request: `, transaction pay-1`, followed by the summary of an OffsetCommit request.
pub(crate) fn transactional_commit_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const TRANSACTION: u16 = TXN_OFFSET_COMMIT_REQUEST.ord("TransactionalId");
    const NAMES: &[u16] = &[
        TXN_OFFSET_COMMIT_REQUEST.ord("Topics.Topic.Name"),
        TXN_OFFSET_COMMIT_REQUEST.ord("Topics.Topic.TopicId"),
    ];
    const FIELDS: CommitFields = CommitFields::of(&TXN_OFFSET_COMMIT_REQUEST, NAMES);

    write_named("transaction", request.text(TRANSACTION), out);
    FIELDS.write(request, context, out);
}

/// Summarizes an OffsetFetch request: `, group billing, orders [0-2] and 1 more topic`; `, group billing, all topics`.
pub(crate) fn fetch_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const REQUEST: &MessageSpec = &OFFSET_FETCH_REQUEST;
    const GROUPS: u16 = REQUEST.ord("Groups");
    const GROUP: u16 = REQUEST.ord("Groups.Group.GroupId");
    const ONLY_TOPICS: u16 = REQUEST.ord("Topics");
    const BATCHED_TOPICS: u16 = REQUEST.ord("Groups.Group.Topics");
    const NAMES: &[u16] = &[
        REQUEST.ord("Topics.Topic.Name"),
        REQUEST.ord("Groups.Group.Topics.Topic.Name"),
        REQUEST.ord("Groups.Group.Topics.Topic.TopicId"),
    ];

    generic::write_identifying_fields(REQUEST, request, context.names, out);
    let (group, topics) = match request.structs(GROUPS).next() {
        Some(first) => (first, BATCHED_TOPICS),
        None => (*request, ONLY_TOPICS),
    };
    write_named("group", group.text(GROUP), out);
    if let groups @ 2.. = phrases::array_length(request, GROUPS) {
        phrases::write_and_more(groups, "group", "groups", out);
        return;
    }

    // Null stands for all topics.
    if group.find(topics).is_some() {
        out.push_str(", all topics");
    }
    let Some(first) = group.structs(topics).next() else {
        return;
    };
    let Some(name) = topic_name(&first, NAMES) else { return };
    out.push_str(", ");
    phrases::write_topic(&name, context.names, out);
    write_partitions_of(&first, out);
    phrases::write_and_more(phrases::array_length(&group, topics), "topic", "topics", out);
}

/// Summarizes an OffsetFetch response: `, group billing, orders-3 at 17 and 2 more partitions`, or the first error.
pub(crate) fn fetch_response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const RESPONSE: &MessageSpec = &OFFSET_FETCH_RESPONSE;
    const GROUPS: u16 = RESPONSE.ord("Groups");
    const GROUP: u16 = RESPONSE.ord("Groups.Group.GroupId");
    const ONLY_PARTITIONS: PartitionFields = PartitionFields::standard(RESPONSE, &[RESPONSE.ord("Topics.Topic.Name")]);
    const ONLY_OFFSET: u16 = RESPONSE.ord("Topics.Topic.Partitions.Partition.CommittedOffset");
    const BATCHED_PARTITIONS: PartitionFields = PartitionFields {
        topics: RESPONSE.ord("Groups.Group.Topics"),
        names: &[
            RESPONSE.ord("Groups.Group.Topics.Topic.Name"),
            RESPONSE.ord("Groups.Group.Topics.Topic.TopicId"),
        ],
        partitions: RESPONSE.ord("Groups.Group.Topics.Topic.Partitions"),
        index: RESPONSE.ord("Groups.Group.Topics.Topic.Partitions.Partition.PartitionIndex"),
    };
    const BATCHED_OFFSET: u16 = RESPONSE.ord("Groups.Group.Topics.Topic.Partitions.Partition.CommittedOffset");

    let (group, partitions, offset) = match response.structs(GROUPS).next() {
        Some(first) => (first, &BATCHED_PARTITIONS, BATCHED_OFFSET),
        None => (*response, &ONLY_PARTITIONS, ONLY_OFFSET),
    };
    let groups = phrases::array_length(response, GROUPS);
    write_named("group", group.text(GROUP), out);
    phrases::write_and_more(groups, "group", "groups", out);
    if write_errors(RESPONSE, response, out) || groups > 1 {
        return;
    }

    let Some(first) = partitions.write_first(&group, context.names, out) else {
        if phrases::is_empty_array(&group, partitions.topics) {
            out.push_str(", no committed offsets");
        }
        return;
    };
    match first.int(offset) {
        Some(..0) => out.push_str(" (no committed offset)"),
        offset => phrases::write_at(offset, out),
    }
    partitions.write_more(&group, out);
}

/// Summarizes a ListOffsets request: `, orders-3 EARLIEST and 2 more partitions`; `, orders-3 at time 1700000000000`.
pub(crate) fn list_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const REQUEST: &MessageSpec = &LIST_OFFSETS_REQUEST;
    const PARTITIONS: PartitionFields = PartitionFields::standard(REQUEST, &[REQUEST.ord("Topics.Topic.Name")]);
    const TIMESTAMP: u16 = REQUEST.ord("Topics.Topic.Partitions.Partition.Timestamp");

    generic::write_identifying_fields(REQUEST, request, context.names, out);
    let Some(first) = PARTITIONS.write_first(request, context.names, out) else {
        return;
    };
    if let (Some(timestamp), Some(field)) = (first.int(TIMESTAMP), schema::field(REQUEST.field_id(TIMESTAMP))) {
        if let Some(name) = field.names.name_of(timestamp) {
            out.extend([" ", name]);
        } else {
            out.push_str(" at time ");
            write_number(timestamp, out);
        }
    }
    PARTITIONS.write_more(request, out);
}

/// Summarizes a ListOffsets response: `, orders-3 at 17 and 2 more partitions`, or the first error.
pub(crate) fn list_response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const RESPONSE: &MessageSpec = &LIST_OFFSETS_RESPONSE;
    const PARTITIONS: PartitionFields = PartitionFields::standard(RESPONSE, &[RESPONSE.ord("Topics.Topic.Name")]);
    const OFFSET: u16 = RESPONSE.ord("Topics.Topic.Partitions.Partition.Offset");
    const OLD_OFFSETS: u16 = RESPONSE.ord("Topics.Topic.Partitions.Partition.OldStyleOffsets");

    if write_errors(RESPONSE, response, out) {
        return;
    }
    let Some(first) = PARTITIONS.write_first(response, context.names, out) else {
        return;
    };
    match first.int(OFFSET).or_else(|| first.values(OLD_OFFSETS).next()?.int()) {
        Some(..0) => out.push_str(" (no such offset)"),
        offset => phrases::write_at(offset, out),
    }
    PARTITIONS.write_more(response, out);
}
