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
mod fallback;
mod feature;
mod fetch;
pub mod generic;
mod group_heartbeats;
mod groups;
mod header;
mod heartbeat;
mod labels;
mod log_line;
mod metadata_records;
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
pub use header::{write_api, write_header};
pub use labels::write_label;
pub use log_line::write_log_record;
pub use phrases::METADATA_TOPIC;

use std::fmt::Write;

use crate::bytes::StructView;
use crate::schema::values::{self, ValueNames};
use crate::schema::{FieldSpec, FieldStyle, MessageSpec};
use crate::util::text::write_number;
use crate::views::{AnyMessage, Body};

/// Writes the fields that identify a message, or its result. In the Info column, this follows the API, version and
/// direction. The message must be complete; for others, see [`generic::write_incomplete_message`].
pub fn write_message_summary(
    message: &'static MessageSpec,
    view: &StructView,
    context: &SummaryContext,
    out: &mut String,
) {
    match Body::new(*view) {
        Body::ProduceRequest(request) => produce::request(request, context, out),
        Body::ProduceResponse(response) => produce::response(response, context, out),
        Body::FetchRequest(request) => fetch::request(request, context, out),
        Body::FetchResponse(response) => fetch::response(response, context, out),
        Body::FetchSnapshotRequest(request) => fetch::snapshot_request(request, context, out),
        Body::FetchSnapshotResponse(response) => fetch::snapshot_response(response, context, out),
        Body::ShareFetchRequest(request) => share::request(request.into(), context, out),
        Body::ShareFetchResponse(response) => share::fetch_response(response, context, out),
        Body::ShareAcknowledgeRequest(request) => share::request(request.into(), context, out),
        Body::OffsetCommitRequest(request) => offsets::commit_request(request.into(), context, out),
        Body::TxnOffsetCommitRequest(request) => offsets::commit_request(request.into(), context, out),
        Body::OffsetFetchRequest(request) => offsets::fetch_request(request, context, out),
        Body::OffsetFetchResponse(response) => offsets::fetch_response(response, context, out),
        Body::ListOffsetsRequest(request) => offsets::list_request(request, context, out),
        Body::ListOffsetsResponse(response) => offsets::list_response(response, context, out),
        Body::EndTxnRequest(request) => transactions::end_request(request, context, out),
        Body::FindCoordinatorRequest(request) => groups::find_coordinator_request(request, out),
        Body::FindCoordinatorResponse(response) => groups::find_coordinator_response(response, out),
        Body::JoinGroupResponse(response) => groups::join_response(response, out),
        Body::JoinGroupRequest(request) => groups::join_request(request, context, out),
        Body::SyncGroupRequest(request) => groups::sync_request(request, context, out),
        Body::SyncGroupResponse(response) => groups::sync_response(response, context, out),
        Body::LeaveGroupRequest(request) => groups::leave_request(request, context, out),
        Body::ShareGroupHeartbeatRequest(request) => group_heartbeats::share_request(request, out),
        Body::StreamsGroupHeartbeatRequest(request) => group_heartbeats::streams_request(request, out),
        Body::StreamsGroupHeartbeatResponse(response) => group_heartbeats::streams_response(response, out),
        Body::ConsumerGroupHeartbeatRequest(request) => group_heartbeats::consumer_request(request, context, out),
        Body::ConsumerGroupHeartbeatResponse(response) => group_heartbeats::consumer_response(response, context, out),
        Body::ShareGroupHeartbeatResponse(response) => group_heartbeats::share_response(response, context, out),
        Body::ApiVersionsRequest(request) => versions::request(request, out),
        Body::ApiVersionsResponse(response) => versions::response(response, out),
        Body::SaslHandshakeRequest(request) => sasl::handshake_request(request, out),
        Body::SaslHandshakeResponse(response) => sasl::handshake_response(response, out),
        Body::SaslAuthenticateRequest(request) => sasl::authenticate_request(request, out),
        Body::SaslAuthenticateResponse(response) => sasl::authenticate_response(response, out),
        _ => write_cluster_summary(message, view, context, out),
    }
}

/// Continues [`write_message_summary`] for the messages that describe and manage the cluster, and for all others.
fn write_cluster_summary(message: &'static MessageSpec, view: &StructView, context: &SummaryContext, out: &mut String) {
    match Body::new(*view) {
        Body::CreateTopicsRequest(request) => topics::create_request(request, out),
        Body::CreateTopicsResponse(response) => topics::create_response(response, context, out),
        Body::DeleteTopicsRequest(request) => topics::delete_request(request, context, out),
        Body::DeleteTopicsResponse(response) => topics::delete_response(response, context, out),
        Body::MetadataRequest(request) => topics::metadata_request(request, context, out),
        Body::MetadataResponse(response) => topics::metadata_response(response, context, out),
        Body::IncrementalAlterConfigsRequest(request) => configs::alter_request(request, out),
        Body::IncrementalAlterConfigsResponse(response) => configs::alter_response(response, out),
        Body::BrokerHeartbeatRequest(request) => heartbeat::request(request, out),
        Body::BrokerHeartbeatResponse(response) => heartbeat::response(response, out),
        Body::BrokerRegistrationRequest(request) => registration::request(request, out),
        Body::BrokerRegistrationResponse(response) => registration::response(response, out),
        Body::VoteRequest(request) => quorum::vote_request(request, out),
        Body::VoteResponse(response) => quorum::vote_response(response, out),
        Body::BeginQuorumEpochRequest(request) => quorum::begin_epoch_request(request, out),
        Body::BeginQuorumEpochResponse(response) => quorum::epoch_response(response.into(), out),
        Body::EndQuorumEpochRequest(request) => quorum::end_epoch_request(request, out),
        Body::EndQuorumEpochResponse(response) => quorum::epoch_response(response.into(), out),
        Body::DescribeQuorumResponse(response) => quorum::describe_response(response, out),
        Body::AddRaftVoterRequest(request) => quorum::add_voter_request(request, out),
        Body::RemoveRaftVoterRequest(request) => quorum::remove_voter_request(request, out),
        Body::UpdateRaftVoterRequest(request) => quorum::update_voter_request(request, out),
        Body::UpdateRaftVoterResponse(response) => quorum::update_voter_response(response, out),
        Body::DescribeQuorumRequest(request) => quorum::describe_request(request, context, out),
        Body::ControllerRegistrationRequest(request) => cluster::controller_registration_request(request, out),
        Body::AllocateProducerIdsRequest(request) => cluster::allocate_producer_ids_request(request, out),
        Body::AllocateProducerIdsResponse(response) => cluster::allocate_producer_ids_response(response, out),
        Body::UpdateFeaturesRequest(request) => cluster::update_features_request(request, out),
        Body::UpdateFeaturesResponse(response) => cluster::update_features_response(response, out),
        Body::AlterPartitionRequest(request) => cluster::alter_partition_request(request, context, out),
        Body::AlterPartitionResponse(response) => cluster::alter_partition_response(response, context, out),
        // The top-level fields are an ACL filter: `, TOPIC orders LITERAL User:alice ANY ANY`.
        Body::DescribeAclsRequest(_) => {
            out.push_str(", ");
            generic::write_struct(view.id(), view, None, context.names, out);
        }
        _ => fallback::write_message(message, view, context.names, out),
    }
}

/// Writes `, throttled for 1072 ms` if the broker asks the client to pause because of a quota.
pub fn write_throttle(view: &StructView, out: &mut String) {
    if !view.has_error_or_throttle() {
        return;
    }
    if let Some(ms @ 1..) = AnyMessage::from(*view).throttle_time_ms() {
        out.push_str(", throttled for ");
        write_number(ms, out);
        out.push_str(" ms");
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
pub fn write_time(ms: i64, out: &mut String) {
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
    use crate::bytes::FieldId;
    use crate::schema;
    use crate::schema::messages::*;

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
