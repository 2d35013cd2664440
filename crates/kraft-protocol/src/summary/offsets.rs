//! Summaries of the messages that commit and look up offsets.

use super::context::SummaryContext;
use super::errors::write_errors;
use super::generic;
use super::partition_sets::write_partitions_of;
use super::partitions::{self, topic_name};
use super::phrases::{self, write_member, write_named};
use crate::schema::values::{OFFSET_TIMES, enum_name};
use crate::util::text::write_number;
use crate::views::{
    AnyOffsetCommit, ListOffsetsRequest, ListOffsetsResponse, OffsetFetchRequest, OffsetFetchResponse,
    OffsetQueryGroup, OffsetResultGroup, View,
};

/// Summarizes an OffsetCommit request: `, group billing, orders-3 at 17 and 2 more partitions, generation or epoch 3,
/// member ann-b718adec...`. The summary of a TxnOffsetCommit request starts with `, transaction pay-1`.
pub(crate) fn commit_request(request: AnyOffsetCommit, context: &SummaryContext, out: &mut String) {
    write_named("transaction", request.transactional_id(), out);
    write_named("group", request.group_id(), out);
    if let Some(first) = partitions::write_first(request.topics(), context.names, out) {
        phrases::write_at(first.committed_offset(), out);
        partitions::write_more(request.topics(), out);
    }
    // The request does not show which group protocol the member uses.
    phrases::write_number("generation or epoch", request.generation_id_or_member_epoch(), out);
    write_member(request.member_id(), out);
}

/// Summarizes an OffsetFetch request: `, group billing, orders [0-2] and 1 more topic`; `, group billing, all topics`.
pub(crate) fn fetch_request(request: OffsetFetchRequest, context: &SummaryContext, out: &mut String) {
    generic::write_identifying_fields(request.untyped(), context.names, out);
    let first_group = request.groups().next();
    write_named("group", first_group.and_then(|group| group.group_id()), out);
    if let groups @ 2.. = phrases::array_length(request.groups()) {
        phrases::write_and_more(groups, "group", "groups", out);
        return;
    }

    let group: OffsetQueryGroup = match first_group {
        Some(first) => first.into(),
        None => request.into(),
    };
    // Null stands for all topics.
    if group.topics().is_null() {
        out.push_str(", all topics");
    }
    let Some(first) = group.topics().next() else {
        return;
    };
    let Some(name) = topic_name([first.name_field(), first.topic_id_field()]) else {
        return;
    };
    out.push_str(", ");
    phrases::write_topic(&name, context.names, out);
    write_partitions_of(&first.untyped(), out);
    phrases::write_and_others(phrases::array_length(group.topics()), phrases::TOPICS, out, |out| {
        if let Some(second) = group.topics().nth(1)
            && let Some(name) = topic_name([second.name_field(), second.topic_id_field()])
        {
            phrases::write_topic(&name, context.names, out);
            write_partitions_of(&second.untyped(), out);
        }
    });
}

/// Summarizes an OffsetFetch response: `, group billing, orders-3 at 17 and 2 more partitions`, or the first error.
pub(crate) fn fetch_response(response: OffsetFetchResponse, context: &SummaryContext, out: &mut String) {
    let group: OffsetResultGroup = match response.groups().next() {
        Some(first) => first.into(),
        None => response.into(),
    };
    let groups = phrases::array_length(response.groups());
    write_named("group", group.group_id(), out);
    phrases::write_and_more(groups, "group", "groups", out);
    if write_errors(response.untyped(), out) || groups > 1 {
        return;
    }

    let Some(first) = partitions::write_first(group.topics(), context.names, out) else {
        out.push_str(", no committed offsets");
        return;
    };
    match first.committed_offset() {
        Some(..0) => out.push_str(" (no committed offset)"),
        offset => phrases::write_at(offset, out),
    }
    partitions::write_more(group.topics(), out);
}

/// Summarizes a ListOffsets request: `, orders-3 EARLIEST and 2 more partitions`; `, orders-3 at time 1700000000000`.
pub(crate) fn list_request(request: ListOffsetsRequest, context: &SummaryContext, out: &mut String) {
    generic::write_identifying_fields(request.untyped(), context.names, out);
    let Some(first) = partitions::write_first(request.topics(), context.names, out) else {
        return;
    };
    if let Some(timestamp) = first.timestamp() {
        if let Some(name) = enum_name(OFFSET_TIMES, timestamp) {
            out.extend([" ", name]);
        } else {
            out.push_str(" at time ");
            write_number(timestamp, out);
        }
    }
    partitions::write_more(request.topics(), out);
}

/// Summarizes a ListOffsets response: `, orders-3 at 17 and 2 more partitions`, or the first error.
pub(crate) fn list_response(response: ListOffsetsResponse, context: &SummaryContext, out: &mut String) {
    if write_errors(response.untyped(), out) {
        return;
    }
    let Some(first) = partitions::write_first(response.topics(), context.names, out) else {
        return;
    };
    match first.offset().or_else(|| first.old_style_offsets().next()) {
        Some(..0) => out.push_str(" (no such offset)"),
        offset => phrases::write_at(offset, out),
    }
    partitions::write_more(response.topics(), out);
}
