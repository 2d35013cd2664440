//! Summaries of messages between a group and its members.

use std::fmt::Write;

use super::partitions::PartitionFields;
use super::phrases::write_short;
use super::{errors, generic};
use crate::bytes::tape::StructView;
use crate::schema::MessageSpec;
use crate::schema::messages::*;
use crate::schema::values::{STREAMS_STATUS, ValueNames, streams_status};

/// Summarizes a LeaveGroup request: `, group billing, worker-2: consumer poll timeout has expired.`
pub(crate) fn leave_request(request: &StructView, out: &mut String) {
    const MEMBERS: u16 = LEAVE_GROUP_REQUEST.ord("Members");
    const REASON: u16 = LEAVE_GROUP_REQUEST.ord("Members.Member.Reason");

    generic::write_message(&LEAVE_GROUP_REQUEST, request, out);
    let reason = request
        .structs(MEMBERS)
        .find_map(|member| member.text(REASON).filter(|reason| !reason.is_empty()));
    if let Some(reason) = reason {
        out.push_str(": ");
        write_short(reason, out);
    }
}

const COMMIT_PARTITIONS: PartitionFields = PartitionFields {
    topics: OFFSET_COMMIT_REQUEST.ord("Topics"),
    names: &[
        OFFSET_COMMIT_REQUEST.ord("Topics.Topic.Name"),
        OFFSET_COMMIT_REQUEST.ord("Topics.Topic.TopicId"),
    ],
    partitions: OFFSET_COMMIT_REQUEST.ord("Topics.Topic.Partitions"),
    index: OFFSET_COMMIT_REQUEST.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes an OffsetCommit request: `, group billing, orders-3 at 17 and 2 more partitions, member worker-2`.
pub(crate) fn commit_request(request: &StructView, out: &mut String) {
    const GROUP: u16 = OFFSET_COMMIT_REQUEST.ord("GroupId");
    const MEMBER: u16 = OFFSET_COMMIT_REQUEST.ord("MemberId");
    const OFFSET: u16 = OFFSET_COMMIT_REQUEST.ord("Topics.Topic.Partitions.Partition.CommittedOffset");

    if COMMIT_PARTITIONS.first(request).is_none() {
        generic::write_message(&OFFSET_COMMIT_REQUEST, request, out);
        return;
    }
    write_named("group", request.text(GROUP), out);
    let first = COMMIT_PARTITIONS.write_first(request, out);
    if let Some(offset) = first.and_then(|first| first.int(OFFSET)) {
        let _ = write!(out, " at {offset}");
    }
    COMMIT_PARTITIONS.write_more(request, out);
    write_named("member", request.text(MEMBER), out);
}

fn write_named(word: &str, name: Option<&[u8]>, out: &mut String) {
    if let Some(name) = name.filter(|name| !name.is_empty()) {
        out.extend([", ", word, " "]);
        write_short(name, out);
    }
}

/// Summarizes a ConsumerGroupHeartbeat request: `, group billing, member 7Kc..., joins`.
pub(crate) fn consumer_heartbeat_request(request: &StructView, out: &mut String) {
    write_heartbeat(&CONSUMER_GROUP_HEARTBEAT_REQUEST, request, out);
}

/// Summarizes a ShareGroupHeartbeat request.
pub(crate) fn share_heartbeat_request(request: &StructView, out: &mut String) {
    write_heartbeat(&SHARE_GROUP_HEARTBEAT_REQUEST, request, out);
}

/// Summarizes a StreamsGroupHeartbeat request.
pub(crate) fn streams_heartbeat_request(request: &StructView, out: &mut String) {
    write_heartbeat(&STREAMS_GROUP_HEARTBEAT_REQUEST, request, out);
}

/// Summarizes a group heartbeat. Special values of the member epoch mean that the member joins or leaves (KIP-848).
fn write_heartbeat(message: &'static MessageSpec, request: &StructView, out: &mut String) {
    generic::write_message(message, request, out);
    out.push_str(
        match message.top_level("MemberEpoch").and_then(|epoch| request.int(epoch)) {
            Some(0) => ", joins",
            Some(-1) => ", leaves",
            Some(-2) => ", leaves for a restart",
            _ => "",
        },
    );
}

/// Summarizes a StreamsGroupHeartbeat response: `, member 7Kc..., MISSING_SOURCE_TOPICS: Source topics orders are
/// missing.` Of several statuses, the first one that is an error is shown.
pub(crate) fn streams_heartbeat_response(response: &StructView, out: &mut String) {
    const MEMBER: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("MemberId");
    const STATUSES: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status");
    const CODE: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status.GroupStatus.StatusCode");
    const DETAIL: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status.GroupStatus.StatusDetail");
    const DELAYED: i64 = streams_status("ASSIGNMENT_DELAYED");

    write_named("member", response.text(MEMBER), out);
    errors::write_errors(&STREAMS_GROUP_HEARTBEAT_RESPONSE, response, out);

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
    if let Some(detail) = status.text(DETAIL).filter(|detail| !detail.is_empty()) {
        out.push_str(": ");
        write_short(detail, out);
    }
}
