//! Summaries of messages for the Info column, and labels of structs and values for the protocol tree.
//!
//! [`generic`] works for every message and struct. Where its result is not good enough, a specific function replaces
//! it.

pub mod batches;
mod cluster;
mod configs;
mod context;
mod coordinator;
mod endpoint;
mod errors;
mod feature;
mod fetch;
pub mod generic;
mod group_heartbeats;
mod groups;
mod heartbeat;
mod offsets;
mod partition_sets;
mod partitions;
mod phrases;
mod produce;
mod quorum;
mod quotas;
pub mod records;
mod registration;
pub mod sasl;
mod share;
mod topics;
mod transactions;
mod versions;

pub use context::{SentRecords, SummaryContext};
pub use phrases::METADATA_TOPIC;

use std::fmt::Write;

use crate::bytes::{FieldId, FoundValue, StructView};
use crate::schema::messages::*;
use crate::schema::values::{self, ValueNames};
use crate::schema::{self, FieldSpec, FieldStyle, MessageSpec};
use crate::util::NameTable;
use crate::util::text::write_number;

/// Appends a short summary of a message or struct to a string.
pub(crate) type SummaryFn = fn(&StructView<'_>, &mut String);

/// Appends the summary of a message to a string, with data from other messages.
type ContextSummaryFn = fn(&StructView<'_>, &SummaryContext<'_>, &mut String);

/// The messages that have a specific summary.
const MESSAGE_SUMMARIES: &[(&MessageSpec, SummaryFn)] = &[
    (&API_VERSIONS_REQUEST, versions::request),
    (&API_VERSIONS_RESPONSE, versions::response),
    (&BROKER_HEARTBEAT_REQUEST, heartbeat::request),
    (&BROKER_HEARTBEAT_RESPONSE, heartbeat::response),
    (&BROKER_REGISTRATION_REQUEST, registration::request),
    (&BROKER_REGISTRATION_RESPONSE, registration::response),
    (&VOTE_REQUEST, quorum::vote_request),
    (&VOTE_RESPONSE, quorum::vote_response),
    (&BEGIN_QUORUM_EPOCH_REQUEST, quorum::begin_epoch_request),
    (&BEGIN_QUORUM_EPOCH_RESPONSE, quorum::begin_epoch_response),
    (&END_QUORUM_EPOCH_REQUEST, quorum::end_epoch_request),
    (&END_QUORUM_EPOCH_RESPONSE, quorum::end_epoch_response),
    (&DESCRIBE_QUORUM_RESPONSE, quorum::describe_response),
    (&ADD_RAFT_VOTER_REQUEST, quorum::add_voter_request),
    (&REMOVE_RAFT_VOTER_REQUEST, quorum::remove_voter_request),
    (&UPDATE_RAFT_VOTER_REQUEST, quorum::update_voter_request),
    (&UPDATE_RAFT_VOTER_RESPONSE, quorum::update_voter_response),
    (
        &CONTROLLER_REGISTRATION_REQUEST,
        cluster::controller_registration_request,
    ),
    (&ALLOCATE_PRODUCER_IDS_REQUEST, cluster::allocate_producer_ids_request),
    (&ALLOCATE_PRODUCER_IDS_RESPONSE, cluster::allocate_producer_ids_response),
    (&UPDATE_FEATURES_REQUEST, cluster::update_features_request),
    (&UPDATE_FEATURES_RESPONSE, cluster::update_features_response),
    (&CREATE_TOPICS_REQUEST, topics::create_request),
    (&INCREMENTAL_ALTER_CONFIGS_REQUEST, configs::alter_request),
    (&INCREMENTAL_ALTER_CONFIGS_RESPONSE, configs::alter_response),
    (&FIND_COORDINATOR_REQUEST, groups::find_coordinator_request),
    (&FIND_COORDINATOR_RESPONSE, groups::find_coordinator_response),
    (&JOIN_GROUP_RESPONSE, groups::join_response),
    (&SHARE_GROUP_HEARTBEAT_REQUEST, group_heartbeats::share_request),
    (&STREAMS_GROUP_HEARTBEAT_REQUEST, group_heartbeats::streams_request),
    (&STREAMS_GROUP_HEARTBEAT_RESPONSE, group_heartbeats::streams_response),
    (&SASL_HANDSHAKE_REQUEST, sasl::handshake_request),
    (&SASL_HANDSHAKE_RESPONSE, sasl::handshake_response),
    (&SASL_AUTHENTICATE_REQUEST, sasl::authenticate_request),
    (&SASL_AUTHENTICATE_RESPONSE, sasl::authenticate_response),
];

/// The messages whose specific summary needs other messages, mostly for the names of topic ids.
const SUMMARIES_IN_CONTEXT: &[(&MessageSpec, ContextSummaryFn)] = &[
    (&FETCH_REQUEST, fetch::request),
    (&FETCH_RESPONSE, fetch::response),
    (&FETCH_SNAPSHOT_REQUEST, fetch::snapshot_request),
    (&FETCH_SNAPSHOT_RESPONSE, fetch::snapshot_response),
    (&DESCRIBE_QUORUM_REQUEST, quorum::describe_request),
    (&ALTER_PARTITION_REQUEST, cluster::alter_partition_request),
    (&ALTER_PARTITION_RESPONSE, cluster::alter_partition_response),
    (&CREATE_TOPICS_RESPONSE, topics::create_response),
    (&DELETE_TOPICS_REQUEST, topics::delete_request),
    (&DELETE_TOPICS_RESPONSE, topics::delete_response),
    (&METADATA_REQUEST, topics::metadata_request),
    (&METADATA_RESPONSE, topics::metadata_response),
    (&DESCRIBE_ACLS_REQUEST, describe_acls_request),
    (&PRODUCE_REQUEST, produce::request),
    (&PRODUCE_RESPONSE, produce::response),
    (&SHARE_FETCH_REQUEST, share::fetch_request),
    (&SHARE_FETCH_RESPONSE, share::fetch_response),
    (&SHARE_ACKNOWLEDGE_REQUEST, share::acknowledge_request),
    (&JOIN_GROUP_REQUEST, groups::join_request),
    (&SYNC_GROUP_REQUEST, groups::sync_request),
    (&SYNC_GROUP_RESPONSE, groups::sync_response),
    (&LEAVE_GROUP_REQUEST, groups::leave_request),
    (&CONSUMER_GROUP_HEARTBEAT_REQUEST, group_heartbeats::consumer_request),
    (&CONSUMER_GROUP_HEARTBEAT_RESPONSE, group_heartbeats::consumer_response),
    (&SHARE_GROUP_HEARTBEAT_RESPONSE, group_heartbeats::share_response),
    (&OFFSET_COMMIT_REQUEST, offsets::commit_request),
    (&TXN_OFFSET_COMMIT_REQUEST, offsets::transactional_commit_request),
    (&OFFSET_FETCH_REQUEST, offsets::fetch_request),
    (&OFFSET_FETCH_RESPONSE, offsets::fetch_response),
    (&LIST_OFFSETS_REQUEST, offsets::list_request),
    (&LIST_OFFSETS_RESPONSE, offsets::list_response),
    (&END_TXN_REQUEST, transactions::end_request),
];

/// The structs that have a specific label.
const STRUCT_LABELS: &[(FieldId, SummaryFn)] = &[
    (
        API_VERSIONS_RESPONSE.id_of("ApiKeys.SupportedApi"),
        versions::supported_api,
    ),
    (
        API_VERSIONS_RESPONSE.id_of("SupportedFeatures.SupportedFeature"),
        versions::supported_feature,
    ),
    (
        API_VERSIONS_RESPONSE.id_of("FinalizedFeatures.FinalizedFeature"),
        versions::finalized_feature,
    ),
    (
        BROKER_REGISTRATION_REQUEST.id_of("Listeners.Listener"),
        registration::listener,
    ),
    (
        BROKER_REGISTRATION_REQUEST.id_of("Features.Feature"),
        registration::supported_feature,
    ),
    (DESCRIBE_QUORUM_RESPONSE.id_of("Nodes.Node"), quorum::node),
    (
        DESCRIBE_QUORUM_RESPONSE.id_of("Topics.Topic.Partitions.Partition.CurrentVoters.CurrentVoter"),
        quorum::voter_state,
    ),
    (
        DESCRIBE_QUORUM_RESPONSE.id_of("Topics.Topic.Partitions.Partition.Observers.Observer"),
        quorum::observer_state,
    ),
    (VOTERS_RECORD.id_of("Voters.Voter"), quorum::voter_of_record),
    (WRITE_TXN_MARKERS_REQUEST.id_of("Markers.Marker"), transactions::marker),
    (CREATE_TOPICS_REQUEST.id_of("Topics.Topic"), topics::topic_to_create),
    (CREATE_TOPICS_RESPONSE.id_of("Topics.Topic"), topics::created_topic),
    (
        DESCRIBE_CLIENT_QUOTAS_RESPONSE.id_of("Entries.Entry"),
        quotas::describe_response_entry,
    ),
    (
        ALTER_CLIENT_QUOTAS_REQUEST.id_of("Entries.Entry"),
        quotas::alter_request_entry,
    ),
    (
        ALTER_CLIENT_QUOTAS_RESPONSE.id_of("Entries.Entry"),
        quotas::alter_response_entry,
    ),
];

/// Summarizes a DescribeAcls request, whose top-level fields are an ACL filter: `, TOPIC orders LITERAL User:alice ANY
/// ANY`.
fn describe_acls_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    out.push_str(", ");
    generic::write_struct(DESCRIBE_ACLS_REQUEST.field_id(0), request, None, context.names, out);
}

/// The way in which a message is summarized.
#[derive(Clone, Copy)]
enum Summarizer {
    Generic,
    Plain(SummaryFn),
    InContext(ContextSummaryFn),
}

/// The functions in `MESSAGE_SUMMARIES` and `SUMMARIES_IN_CONTEXT`, by message id.
static SUMMARY_BY_MESSAGE: [Summarizer; schema::MESSAGES.len()] = {
    let mut table = [Summarizer::Generic; schema::MESSAGES.len()];
    let mut index = 0;
    while index < MESSAGE_SUMMARIES.len() {
        let (message, summarize) = MESSAGE_SUMMARIES[index];
        table[message.id as usize] = Summarizer::Plain(summarize);
        index += 1;
    }
    index = 0;
    while index < SUMMARIES_IN_CONTEXT.len() {
        let (message, summarize) = SUMMARIES_IN_CONTEXT[index];
        table[message.id as usize] = Summarizer::InContext(summarize);
        index += 1;
    }
    table
};

/// The functions in `STRUCT_LABELS`, by field index.
static LABEL_BY_FIELD: [Option<SummaryFn>; schema::FIELDS.len()] = {
    let mut table = [None; schema::FIELDS.len()];
    let mut index = 0;
    while index < STRUCT_LABELS.len() {
        let (id, label) = STRUCT_LABELS[index];
        table[schema::field_index(id)] = Some(label);
        index += 1;
    }
    table
};

/// Writes the fields that identify a message, or its result. In the Info column, this follows the API, version and
/// direction.
pub fn write_message_summary(
    message: &'static MessageSpec,
    view: &StructView,
    context: &SummaryContext,
    out: &mut String,
) {
    match SUMMARY_BY_MESSAGE[usize::from(message.id)] {
        Summarizer::Plain(summarize) => summarize(view, out),
        Summarizer::InContext(summarize) => summarize(view, context, out),
        Summarizer::Generic => generic::write_message(message, view, context.names, out),
    }
}

/// Writes `, throttled for 1072 ms` if the broker asks the client to pause because of a quota.
pub fn write_throttle(message: &MessageSpec, view: &StructView, out: &mut String) {
    let Some(ord) = schema::throttle_time_ord(message) else {
        return;
    };
    if !view.has_error_or_throttle() {
        return;
    }
    if let Some(ms @ 1..) = view.int(ord) {
        out.push_str(", throttled for ");
        write_number(ms, out);
        out.push_str(" ms");
    }
}

/// Writes the label of a struct after its title: `: orders-3`. Writes nothing if the label is empty. `topic` is the
/// name in the innermost enclosing struct that has one (see [`generic::name_of`]). `names` has the names of topic ids.
pub fn write_label(id: FieldId, view: &StructView, topic: Option<FoundValue>, names: &NameTable, out: &mut String) {
    let original_length = out.len();
    out.push_str(": ");
    let label_start = out.len();
    write_struct_summary(id, view, topic, names, out);
    if out.len() == label_start {
        out.truncate(original_length);
    }
}

/// Writes the label of a struct, without a separator.
pub(crate) fn write_struct_summary(
    id: FieldId,
    view: &StructView,
    topic: Option<FoundValue>,
    names: &NameTable,
    out: &mut String,
) {
    const JOINED_MEMBER: FieldId = JOIN_GROUP_RESPONSE.id_of("Members.Member");
    const MEMBER_ASSIGNMENT: FieldId = SYNC_GROUP_REQUEST.id_of("Assignments.Assignment");

    match LABEL_BY_FIELD.get(schema::field_index(id)).copied().flatten() {
        Some(label) => label(view, out),
        None if id == JOINED_MEMBER => groups::joined_member(view, names, out),
        None if id == MEMBER_ASSIGNMENT => groups::member_assignment(view, names, out),
        None => generic::write_struct(id, view, topic, names, out),
    }
}

/// Whether a numeric field needs an explanation that Wireshark's value strings cannot provide.
pub fn needs_explanation(field: &FieldSpec) -> bool {
    matches!(field.names, ValueNames::Special(_)) || matches!(field.style, FieldStyle::Time | FieldStyle::Operations)
}

/// Writes the meaning of a number in parentheses, if it has one: ` (2023-11-14 22:13:20.000 UTC)`.
pub fn write_explanation(field: &FieldSpec, number: i64, out: &mut String) {
    if let Some(name) = field.names.name_of(number) {
        out.extend([" (", name, ")"]);
        return;
    }
    match field.style {
        FieldStyle::Time => write_time(number, out),
        FieldStyle::Operations => write_acl_operations(number, out),
        FieldStyle::Plain | FieldStyle::Secret | FieldStyle::Config | FieldStyle::Aspect | FieldStyle::Derived => {}
    }
}

/// Writes the operations in a bit set: ` (READ, DESCRIBE)`. Writes nothing if it is empty.
fn write_acl_operations(bits: i64, out: &mut String) {
    // Kafka sends this value if the client did not request the field.
    if bits == i64::from(i32::MIN) {
        out.push_str(" (not asked for)");
        return;
    }
    let mut is_empty = true;
    for name in values::acl_operations(bits) {
        out.extend([if is_empty { " (" } else { ", " }, name]);
        is_empty = false;
    }
    if !is_empty {
        out.push(')');
    }
}

/// Writes milliseconds since the Unix epoch as a date in parentheses. Writes nothing if they are negative or too large.
fn write_time(ms: i64, out: &mut String) {
    if ms < 0 {
        return;
    }
    let Ok(time) = time::OffsetDateTime::from_unix_timestamp_nanos(i128::from(ms) * 1_000_000) else {
        return;
    };
    let date = time.date();
    let (hour, minute, second, millisecond) = time.to_hms_milli();
    let _ = write!(out, " ({date} {hour:02}:{minute:02}:{second:02}.{millisecond:03} UTC)");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn explanation(id: FieldId, number: i64) -> String {
        let field = schema::field(id).expect("a field of the schema");
        let mut out = String::new();
        if needs_explanation(field) {
            write_explanation(field, number, &mut out);
        }
        out
    }

    #[test]
    fn timestamps_are_shown_as_number_and_date() {
        const REQUESTED: FieldId = LIST_OFFSETS_REQUEST.id_of("Topics.Topic.Partitions.Partition.Timestamp");
        const FETCHED: FieldId =
            DESCRIBE_QUORUM_RESPONSE.id_of("Topics.Topic.Partitions.Partition.Observers.Observer.LastFetchTimestamp");
        const ERROR: FieldId = API_VERSIONS_RESPONSE.id_of("ErrorCode");
        const LIFETIME: FieldId = SASL_AUTHENTICATE_RESPONSE.id_of("SessionLifetimeMs");
        const TIME: i64 = 1_700_000_000_000;
        assert_eq!(
            [REQUESTED, FETCHED].map(|id| explanation(id, TIME)),
            [" (2023-11-14 22:13:20.000 UTC)"; 2]
        );
        assert_eq!(
            [-1, -2, -6].map(|number| explanation(REQUESTED, number)),
            [" (LATEST)", " (EARLIEST)", " (EARLIEST_PENDING_UPLOAD)"]
        );
        assert_eq!([-1, i64::MAX].map(|number| explanation(FETCHED, number)), ["", ""]);
        assert_eq!([explanation(ERROR, 101), explanation(LIFETIME, TIME)], ["", ""]);
    }

    #[test]
    fn special_numbers_and_bit_sets_are_shown_by_name() {
        const LEADER: FieldId = METADATA_RESPONSE.id_of("Topics.Topic.Partitions.Partition.LeaderId");
        assert_eq!([explanation(LEADER, -1), explanation(LEADER, 3000)], [" (none)", ""]);
        const ALLOWED: FieldId = METADATA_RESPONSE.id_of("Topics.Topic.TopicAuthorizedOperations");
        assert_eq!(explanation(ALLOWED, 0b1_0000_1000), " (READ, DESCRIBE)");
        assert_eq!(
            [0, i64::from(i32::MIN)].map(|number| explanation(ALLOWED, number)),
            ["", " (not asked for)"]
        );
    }
}
