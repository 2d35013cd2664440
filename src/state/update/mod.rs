//! Updates the state from a message, after the rules have seen it.

mod broker;
mod client;
mod group;
pub(crate) mod latency;
mod log;
pub(crate) mod progress;
mod quorum;
mod session;

use super::State;
use super::replicas::IsrSource;
use super::topic::DELETED_TOPIC_ERRORS;
use crate::facts::message::{Facts, MessageContent, RequestInfo};
use crate::facts::metadata::has_topic_ids;
use crate::facts::offsets::OffsetCommit;
use crate::facts::quorum::QuorumContent;
use crate::facts::replicas::IsrUpdate;
use crate::schema::messages::*;

/// The messages that update the state although no rule may look at them.
pub(crate) const STATE_ONLY_MESSAGES: [u16; 22] = [
    FIND_COORDINATOR_RESPONSE.id,
    OFFSET_FETCH_REQUEST.id,
    OFFSET_FETCH_RESPONSE.id,
    LIST_OFFSETS_REQUEST.id,
    TXN_OFFSET_COMMIT_REQUEST.id,
    TXN_OFFSET_COMMIT_RESPONSE.id,
    END_TXN_REQUEST.id,
    ALTER_PARTITION_RESPONSE.id,
    SASL_HANDSHAKE_REQUEST.id,
    API_VERSIONS_REQUEST.id,
    SASL_HANDSHAKE_RESPONSE.id,
    BROKER_REGISTRATION_REQUEST.id,
    BROKER_REGISTRATION_RESPONSE.id,
    METADATA_REQUEST.id,
    METADATA_RESPONSE.id,
    FIND_COORDINATOR_REQUEST.id,
    INIT_PRODUCER_ID_REQUEST.id,
    INIT_PRODUCER_ID_RESPONSE.id,
    ENVELOPE_RESPONSE.id,
    CREATE_TOPICS_RESPONSE.id,
    DELETE_TOPICS_RESPONSE.id,
    DESCRIBE_TOPIC_PARTITIONS_RESPONSE.id,
];

/// The requests with which a client looks for a topic, a group or a transaction.
const SEARCHES: [u16; 4] = [
    METADATA_REQUEST.id,
    OFFSET_FETCH_REQUEST.id,
    FIND_COORDINATOR_REQUEST.id,
    INIT_PRODUCER_ID_REQUEST.id,
];

/// Learns from a message. Returns what has to be kept of a request until its response.
pub(crate) fn apply_message(facts: &Facts, state: &mut State) -> RequestInfo {
    let mut asked = RequestInfo::Other;
    if facts.kind.id == DELETE_TOPICS_RESPONSE.id || facts.errors.with_code(DELETED_TOPIC_ERRORS).next().is_some() {
        state.topic_deleted_at = facts.now;
    }
    match facts.content {
        MessageContent::Registration(registration) => {
            broker::on_registration_request(facts, Some(registration), state);
            asked = RequestInfo::Registration(Box::new(registration.clone()));
        }
        MessageContent::Heartbeat(beat) => {
            broker::on_heartbeat_request(facts, beat, state);
            asked = RequestInfo::Heartbeat(*beat);
        }
        MessageContent::HeartbeatResponse(answer) => broker::on_heartbeat_response(facts, answer, state),
        MessageContent::ApiVersions(offer) => session::on_api_versions_response(facts, offer, state),
        MessageContent::Sasl(step) => session::on_sasl_step(facts, *step, state),
        MessageContent::GroupRequest(request) => asked = RequestInfo::Group(group::on_request(facts, request, state)),
        MessageContent::GroupResponse(response) => group::on_response(facts, response, state),
        MessageContent::Fetched(partitions) => progress::on_fetch_response(facts, partitions, state),
        MessageContent::Other if SEARCHES.contains(&facts.kind.id) => asked = client::on_lookup_request(facts, state),
        MessageContent::Other => learn_other(facts, state),
    }
    if let Some(commit) = OffsetCommit::read(facts.kind, &facts.message, &state.names) {
        asked = RequestInfo::Commit(Box::new((commit, asked.group_request().copied())));
    } else if let (RequestInfo::Commit(commit), true) = (facts.request_info, facts.is_complete) {
        progress::on_commit_response(facts, commit, state);
    }
    if let Some((quorum_message, cluster)) = facts.quorum_message {
        asked = quorum::on_message(facts, quorum_message, cluster, state);
        if facts.kind.id == FETCH_RESPONSE.id {
            log::apply_isr_changes(facts, cluster, state);
        }
    }
    if is_of_leader(facts) {
        state
            .connection_mut(facts.connection)
            .first_leader_response
            .get_or_insert(facts.id);
    }
    if !facts.log.is_empty() {
        log::apply_records(facts, state);
    }
    asked
}

/// Whether only the active controller gives this response.
fn is_of_leader(facts: &Facts) -> bool {
    match facts.quorum_message {
        Some((message, _)) => {
            message.error == 0
                && matches!(
                    message.content,
                    QuorumContent::FetchResponse { .. } | QuorumContent::SnapshotResponse { .. }
                )
        }
        None => facts.request_info.is_controller_request() && facts.error_code() == Some(0),
    }
}

/// Learns from a message without [`Content`].
fn learn_other(facts: &Facts, state: &mut State) {
    match facts.kind.id {
        id if id == API_VERSIONS_REQUEST.id => session::on_api_versions_request(facts, state),
        id if id == SASL_HANDSHAKE_RESPONSE.id => session::on_sasl_handshake_response(facts, state),
        id if id == BROKER_REGISTRATION_REQUEST.id => broker::on_registration_request(facts, None, state),
        id if id == BROKER_REGISTRATION_RESPONSE.id => broker::on_registration_response(facts, state),

        id if id == METADATA_RESPONSE.id => client::on_metadata_response(facts, state),
        id if id == INIT_PRODUCER_ID_RESPONSE.id => client::on_init_producer_id_response(facts, state),
        id if id == FIND_COORDINATOR_RESPONSE.id => client::on_find_coordinator_response(facts, state),
        id if id == END_TXN_REQUEST.id => state.clients.all.entry(facts.client).transaction_end = facts.id,
        id if id == OFFSET_FETCH_RESPONSE.id => progress::on_offset_fetch_response(facts, state),
        id if id == LIST_OFFSETS_REQUEST.id => progress::on_list_offsets_request(facts, state),
        id if id == ALTER_PARTITION_RESPONSE.id && facts.is_complete => {
            for news in IsrUpdate::from_alter_partition(&facts.message) {
                state
                    .replicas
                    .apply(&news, IsrSource::AlterPartition, facts.pdu_ref(), |_| false);
            }
        }
        id if id == ENVELOPE_RESPONSE.id => client::on_envelope_response(facts, state),
        _ => {}
    }
    if has_topic_ids(facts.kind.id) {
        client::record_topic_ids(facts, state);
    }
}
