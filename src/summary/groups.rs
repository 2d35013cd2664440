//! Summaries of messages between a group and its members.

use std::fmt::Write;

use super::generic;
use super::partitions::PartitionFields;
use super::phrases::write_short;
use crate::bytes::tape::StructView;
use crate::schema::MessageSpec;
use crate::schema::messages::*;
use crate::schema::values::{STREAMS_STATUS, ValueNames, streams_status};

/// `, group billing, worker-2: consumer poll timeout has expired.`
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

const COMMITTED: PartitionFields = PartitionFields {
    topics: OFFSET_COMMIT_REQUEST.ord("Topics"),
    names: &[
        OFFSET_COMMIT_REQUEST.ord("Topics.Topic.Name"),
        OFFSET_COMMIT_REQUEST.ord("Topics.Topic.TopicId"),
    ],
    partitions: OFFSET_COMMIT_REQUEST.ord("Topics.Topic.Partitions"),
    index: OFFSET_COMMIT_REQUEST.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// `, group billing, orders-3 at 17 and 2 more partitions, member worker-2`.
pub(crate) fn commit_request(request: &StructView, out: &mut String) {
    const GROUP: u16 = OFFSET_COMMIT_REQUEST.ord("GroupId");
    const MEMBER: u16 = OFFSET_COMMIT_REQUEST.ord("MemberId");
    const OFFSET: u16 = OFFSET_COMMIT_REQUEST.ord("Topics.Topic.Partitions.Partition.CommittedOffset");
    if COMMITTED.first(request).is_none() {
        return generic::write_message(&OFFSET_COMMIT_REQUEST, request, out);
    }
    write_named("group", request.text(GROUP), out);
    if let Some(offset) = COMMITTED.write_first(request, out).and_then(|first| first.int(OFFSET)) {
        let _ = write!(out, " at {offset}");
    }
    COMMITTED.write_more(request, out);
    write_named("member", request.text(MEMBER), out);
}

fn write_named(word: &str, name: Option<&[u8]>, out: &mut String) {
    if let Some(name) = name.filter(|name| !name.is_empty()) {
        out.extend([", ", word, " "]);
        write_short(name, out);
    }
}

/// `, group billing, member 7Kc..., joins`.
pub(crate) fn consumer_heartbeat(request: &StructView, out: &mut String) {
    heartbeat(&CONSUMER_GROUP_HEARTBEAT_REQUEST, request, out);
}

/// The same for a share group.
pub(crate) fn share_heartbeat(request: &StructView, out: &mut String) {
    heartbeat(&SHARE_GROUP_HEARTBEAT_REQUEST, request, out);
}

/// The same for a streams group.
pub(crate) fn streams_heartbeat(request: &StructView, out: &mut String) {
    heartbeat(&STREAMS_GROUP_HEARTBEAT_REQUEST, request, out);
}

/// The epoch of a member also says whether it joins or leaves (KIP-848).
fn heartbeat(message: &'static MessageSpec, request: &StructView, out: &mut String) {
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

/// `, member 7Kc..., MISSING_SOURCE_TOPICS: Source topics orders are missing.` Of several states, the first one that is an error.
pub(crate) fn streams_response(response: &StructView, out: &mut String) {
    const MEMBER: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("MemberId");
    const ALL: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status");
    const CODE: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status.GroupStatus.StatusCode");
    const DETAIL: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status.GroupStatus.StatusDetail");
    const DELAYED: i64 = streams_status("ASSIGNMENT_DELAYED");
    write_named("member", response.text(MEMBER), out);
    generic::write_errors(&STREAMS_GROUP_HEARTBEAT_RESPONSE, response, out);
    let mut states = response.structs(ALL);
    let error = states.clone().find(|state| state.int(CODE) != Some(DELAYED));
    let Some((state, code)) = error
        .or_else(|| states.next())
        .and_then(|state| Some((state, state.int(CODE)?)))
    else {
        return;
    };
    let _ = match ValueNames::Enumeration(STREAMS_STATUS).name_of(code) {
        Some(name) => write!(out, ", {name}"),
        None => write!(out, ", status {code}"),
    };
    if let Some(detail) = state.text(DETAIL).filter(|detail| !detail.is_empty()) {
        out.push_str(": ");
        write_short(detail, out);
    }
}
