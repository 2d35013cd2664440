//! Summaries of messages for the Info column, and of structs and values for the protocol tree.
//!
//! [`general`] works for all messages. A specific function replaces it if the result is not good enough.

pub(crate) mod cluster;
pub(crate) mod configs;
pub(crate) mod endpoint;
pub(crate) mod feature;
pub(crate) mod fetch;
pub mod generic;
pub(crate) mod groups;
pub(crate) mod heartbeat;
pub(crate) mod partitions;
pub(crate) mod phrases;
pub(crate) mod quorum;
pub(crate) mod quotas;
pub mod records;
pub(crate) mod registration;
pub(crate) mod sasl;
pub(crate) mod topics;
pub(crate) mod versions;

use std::fmt::Write;

use crate::bytes::tape::{FieldId, FoundValue, StructView};
use crate::bytes::text::write_number;
use crate::schema::messages::*;
use crate::schema::values::{self, ValueNames};
use crate::schema::{self, FieldSpec, FieldStyle, MessageSpec};

/// Writes a short summary of a message or struct after the existing text.
pub(crate) type SummaryFn = fn(&StructView<'_>, &mut String);

/// Messages with a specific summary: what identifies them, or their result.
const LINES: &[(&MessageSpec, SummaryFn)] = &[
    (&API_VERSIONS_REQUEST, versions::request),
    (&API_VERSIONS_RESPONSE, versions::response),
    (&BROKER_HEARTBEAT_REQUEST, heartbeat::request),
    (&BROKER_HEARTBEAT_RESPONSE, heartbeat::response),
    (&BROKER_REGISTRATION_REQUEST, registration::request),
    (&BROKER_REGISTRATION_RESPONSE, registration::response),
    (&FETCH_REQUEST, fetch::request),
    (&FETCH_RESPONSE, fetch::response),
    (&FETCH_SNAPSHOT_REQUEST, fetch::snapshot_request),
    (&FETCH_SNAPSHOT_RESPONSE, fetch::snapshot_response),
    (&VOTE_REQUEST, quorum::vote_request),
    (&VOTE_RESPONSE, quorum::vote_response),
    (&BEGIN_QUORUM_EPOCH_REQUEST, quorum::begin_request),
    (&BEGIN_QUORUM_EPOCH_RESPONSE, quorum::begin_response),
    (&END_QUORUM_EPOCH_REQUEST, quorum::end_request),
    (&END_QUORUM_EPOCH_RESPONSE, quorum::end_response),
    (&DESCRIBE_QUORUM_REQUEST, quorum::describe_request),
    (&DESCRIBE_QUORUM_RESPONSE, quorum::describe_response),
    (&ADD_RAFT_VOTER_REQUEST, quorum::add_request),
    (&REMOVE_RAFT_VOTER_REQUEST, quorum::remove_request),
    (&UPDATE_RAFT_VOTER_REQUEST, quorum::update_request),
    (&UPDATE_RAFT_VOTER_RESPONSE, quorum::update_response),
    (&CONTROLLER_REGISTRATION_REQUEST, cluster::controller),
    (&ALTER_PARTITION_REQUEST, cluster::alter_request),
    (&ALTER_PARTITION_RESPONSE, cluster::alter_response),
    (&ALLOCATE_PRODUCER_IDS_REQUEST, cluster::ids_request),
    (&ALLOCATE_PRODUCER_IDS_RESPONSE, cluster::ids_response),
    (&UPDATE_FEATURES_REQUEST, cluster::features_request),
    (&UPDATE_FEATURES_RESPONSE, cluster::features_response),
    (&CREATE_TOPICS_REQUEST, topics::create_request),
    (&CREATE_TOPICS_RESPONSE, topics::create_response),
    (&DELETE_TOPICS_REQUEST, topics::delete_request),
    (&DELETE_TOPICS_RESPONSE, topics::delete_response),
    (&METADATA_REQUEST, topics::metadata_request),
    (&METADATA_RESPONSE, topics::metadata_response),
    (&PRODUCE_REQUEST, topics::produce_request),
    (&PRODUCE_RESPONSE, topics::produce_response),
    (&INCREMENTAL_ALTER_CONFIGS_REQUEST, configs::alter_request),
    (&INCREMENTAL_ALTER_CONFIGS_RESPONSE, configs::alter_response),
    (&DESCRIBE_ACLS_REQUEST, acls),
    (&LEAVE_GROUP_REQUEST, groups::leave_request),
    (&OFFSET_COMMIT_REQUEST, groups::commit_request),
    (&CONSUMER_GROUP_HEARTBEAT_REQUEST, groups::consumer_heartbeat),
    (&SHARE_GROUP_HEARTBEAT_REQUEST, groups::share_heartbeat),
    (&STREAMS_GROUP_HEARTBEAT_REQUEST, groups::streams_heartbeat),
    (&STREAMS_GROUP_HEARTBEAT_RESPONSE, groups::streams_response),
    (&SASL_HANDSHAKE_REQUEST, sasl::handshake),
    (&SASL_HANDSHAKE_RESPONSE, sasl::enabled),
    (&SASL_AUTHENTICATE_REQUEST, sasl::request),
    (&SASL_AUTHENTICATE_RESPONSE, sasl::response),
];

/// Structs with a specific summary.
const LABELS: &[(FieldId, SummaryFn)] = &[
    (API_VERSIONS_RESPONSE.id_of("ApiKeys.SupportedApi"), versions::api),
    (
        API_VERSIONS_RESPONSE.id_of("SupportedFeatures.SupportedFeature"),
        versions::supported,
    ),
    (
        API_VERSIONS_RESPONSE.id_of("FinalizedFeatures.FinalizedFeature"),
        versions::finalized,
    ),
    (
        BROKER_REGISTRATION_REQUEST.id_of("Listeners.Listener"),
        registration::listener,
    ),
    (
        BROKER_REGISTRATION_REQUEST.id_of("Features.Feature"),
        registration::offered,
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
    (CREATE_TOPICS_REQUEST.id_of("Topics.Topic"), topics::wanted),
    (CREATE_TOPICS_RESPONSE.id_of("Topics.Topic"), topics::created_topic),
    (
        DESCRIBE_CLIENT_QUOTAS_RESPONSE.id_of("Entries.Entry"),
        quotas::described,
    ),
    (ALTER_CLIENT_QUOTAS_REQUEST.id_of("Entries.Entry"), quotas::altered),
    (ALTER_CLIENT_QUOTAS_RESPONSE.id_of("Entries.Entry"), quotas::answered),
];

/// `, TOPIC orders LITERAL User:alice ANY ANY`: the filter. Its fields are those of the message.
fn acls(request: &StructView, out: &mut String) {
    out.push_str(", ");
    generic::write_struct(DESCRIBE_ACLS_REQUEST.field_id(0), request, None, out);
}

/// The functions in `LINES`, by message id.
static LINE_OF: [Option<SummaryFn>; schema::MESSAGES.len()] = {
    let mut all = [None; schema::MESSAGES.len()];
    let mut i = 0;
    while i < LINES.len() {
        all[LINES[i].0.id as usize] = Some(LINES[i].1);
        i += 1;
    }
    all
};

/// The functions in `LABELS`, by field index.
static LABEL_OF: [Option<SummaryFn>; schema::FIELDS.len()] = {
    let mut all = [None; schema::FIELDS.len()];
    let mut i = 0;
    while i < LABELS.len() {
        let (id, label) = LABELS[i];
        all[schema::field_index(id)] = Some(label);
        i += 1;
    }
    all
};

/// Writes what identifies a message, or its result. In the Info column, this follows API, version and direction.
pub fn write_message_summary(message: &'static MessageSpec, view: &StructView, out: &mut String) {
    match LINE_OF[usize::from(message.id)] {
        Some(line) => line(view, out),
        None => generic::write_message(message, view, out),
    }
}

/// `, throttled for 1072 ms`: the broker asks the client for a pause, because of a quota.
pub(crate) fn write_throttle(message: &MessageSpec, view: &StructView, out: &mut String) {
    if let Some(ms @ 1..) = schema::throttle_time_ord(message)
        .filter(|_| view.has_error_or_throttle())
        .and_then(|time| view.int(time))
    {
        out.push_str(", throttled for ");
        write_number(ms, out);
        out.push_str(" ms");
    }
}

/// Writes the summary of a struct: `: orders-3`. `above` is the name of the innermost surrounding struct that has one
/// ([`generic::name_of`]).
pub fn write_label(id: FieldId, view: &StructView, above: Option<FoundValue>, out: &mut String) {
    let before = out.len();
    out.push_str(": ");
    let empty = out.len();
    write_name(id, view, above, out);
    if out.len() == empty {
        out.truncate(before);
    }
}

/// Writes the summary of a struct within a text.
pub(crate) fn write_name(id: FieldId, view: &StructView, above: Option<FoundValue>, out: &mut String) {
    match LABEL_OF.get(schema::field_index(id)).copied().flatten() {
        Some(label) => label(view, out),
        None => generic::write_struct(id, view, above, out),
    }
}

/// Whether a number needs an explanation that Wireshark's tables of names cannot give.
pub(crate) fn needs_explanation(field: &FieldSpec) -> bool {
    matches!(field.names, ValueNames::Special(_)) || matches!(field.style, FieldStyle::Time | FieldStyle::Operations)
}

/// Writes the explanation of a number: ` (2023-11-14 22:13:20.000 UTC)`.
pub(crate) fn write_explanation(field: &FieldSpec, n: i64, out: &mut String) {
    match (field.names.name_of(n), field.style) {
        (Some(name), _) => out.extend([" (", name, ")"]),
        (None, FieldStyle::Time) => write_time(n, out),
        (None, FieldStyle::Operations) if n != i64::from(i32::MIN) => {
            let mut before = " (";
            for name in values::acl_operations(n) {
                out.extend([before, name]);
                before = ", ";
            }
            if before != " (" {
                out.push(')');
            }
        }
        // Kafka sends this value if the client did not request the field.
        (None, FieldStyle::Operations) => out.push_str(" (not asked for)"),
        (
            None,
            FieldStyle::Plain | FieldStyle::Secret | FieldStyle::Config | FieldStyle::Aspect | FieldStyle::Derived,
        ) => {}
    }
}

/// Writes milliseconds since 1970 as a time in parentheses. Writes nothing if there is no time.
fn write_time(ms: i64, out: &mut String) {
    let time = time::OffsetDateTime::from_unix_timestamp_nanos(i128::from(ms) * 1_000_000);
    let Some(time) = time.ok().filter(|_| ms >= 0) else {
        return;
    };
    let date = time.date();
    let clock = time.time();
    let _ = write!(
        out,
        " ({date} {:02}:{:02}:{:02}.{:03} UTC)",
        clock.hour(),
        clock.minute(),
        clock.second(),
        clock.millisecond()
    );
}

/// Writes the error of a response: `, DUPLICATE_BROKER_REGISTRATION (101)`. Returns whether there is one.
pub(crate) fn write_error(code: Option<i64>, out: &mut String) -> bool {
    let Some(code) = code.filter(|code| *code != 0) else {
        return false;
    };
    out.push_str(", ");
    write_error_name(code, out);
    true
}

/// Writes an error: `DUPLICATE_BROKER_REGISTRATION (101)`.
pub(crate) fn write_error_name(code: i64, out: &mut String) {
    match ValueNames::ErrorCodes.name_of(code) {
        Some(name) => {
            out.extend([name, " ("]);
            write_number(code, out);
            out.push(')');
        }
        None => {
            out.push_str("error ");
            write_number(code, out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meaning(id: FieldId, n: i64) -> String {
        let field = schema::field(id).expect("a field of the schema");
        let mut out = String::new();
        if needs_explanation(field) {
            write_explanation(field, n, &mut out);
        }
        out
    }

    #[test]
    fn timestamps_are_shown_as_number_and_date() {
        const ASKED: FieldId = LIST_OFFSETS_REQUEST.id_of("Topics.Topic.Partitions.Partition.Timestamp");
        const FETCHED: FieldId =
            DESCRIBE_QUORUM_RESPONSE.id_of("Topics.Topic.Partitions.Partition.Observers.Observer.LastFetchTimestamp");
        const ERROR: FieldId = API_VERSIONS_RESPONSE.id_of("ErrorCode");
        const LIFETIME: FieldId = SASL_AUTHENTICATE_RESPONSE.id_of("SessionLifetimeMs");
        const TIME: i64 = 1_700_000_000_000;
        assert_eq!(
            [ASKED, FETCHED].map(|id| meaning(id, TIME)),
            [" (2023-11-14 22:13:20.000 UTC)"; 2]
        );
        assert_eq!(
            [-1, -2, -6].map(|n| meaning(ASKED, n)),
            [" (LATEST)", " (EARLIEST)", " (EARLIEST_PENDING_UPLOAD)"]
        );
        assert_eq!([-1, i64::MAX].map(|n| meaning(FETCHED, n)), ["", ""]);
        assert_eq!([meaning(ERROR, 101), meaning(LIFETIME, TIME)], ["", ""]);
    }

    #[test]
    fn special_numbers_and_sets_are_told_by_name() {
        const LEADER: FieldId = METADATA_RESPONSE.id_of("Topics.Topic.Partitions.Partition.LeaderId");
        assert_eq!([meaning(LEADER, -1), meaning(LEADER, 3000)], [" (none)", ""]);
        const ALLOWED: FieldId = METADATA_RESPONSE.id_of("Topics.Topic.TopicAuthorizedOperations");
        assert_eq!(meaning(ALLOWED, 0b1_0000_1000), " (READ, DESCRIBE)");
        assert_eq!(
            [0, i64::from(i32::MIN)].map(|n| meaning(ALLOWED, n)),
            ["", " (not asked for)"]
        );
    }
}
