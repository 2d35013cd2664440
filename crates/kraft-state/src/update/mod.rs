//! Updates the state. This file passes each message to the files of its subjects.
//!
//! [`pdu`] has the steps before and after that, and [`eviction`] and [`departed`] remove what is no longer needed.

pub mod accounts;
mod broker;
mod capture;
mod client;
mod cluster;
mod cluster_changes;
mod cluster_views;
mod connection;
mod coordinator;
mod departed;
mod endpoint;
mod eviction;
pub(crate) mod group;
mod group_history;
pub mod image;
pub mod latency;
mod ledger;
pub(crate) mod log_reading;
mod metadata_log;
pub mod pdu;
mod progress;
mod proxies;
mod quorum;
mod rebalance;
mod role;
mod session;
mod topic_lifetimes;
mod topic_names;

use kraft_protocol::schema::messages::*;
use kraft_protocol::util::Direction;
use kraft_protocol::views::{AlterPartitionResponse, AnyMessage, Body, ProduceRequest, View};

use self::topic_names::merge_named_topics;
use crate::facts::group::described_groups;
use crate::facts::redirects::{NOT_COORDINATOR, NOT_LEADER, leader_address};
use crate::facts::{
    Facts, IsrUpdate, MessageContent, OffsetCommit, PendingCommit, ProduceInfo, RequestInfo, ResponseError, admin,
};
use crate::model::connection::fetch::is_fetch_api;
use crate::model::partition::replicas::{IsrReport, IsrSource};
use crate::state::State;

/// The requests with which a client looks up a topic, a group or a transactional id.
const LOOKUP_REQUESTS: [u16; 3] = [
    METADATA_REQUEST.id,
    OFFSET_FETCH_REQUEST.id,
    FIND_COORDINATOR_REQUEST.id,
];

/// Records which broker and cluster a message is about. The checks need that, so this comes before them.
#[inline]
pub fn apply_identity(facts: &Facts, state: &mut State) {
    if facts.direction == Direction::Request
        && let Some(broker) = AnyMessage::from(facts.message).broker_id()
    {
        state.capture.pdus.set_named_broker(facts.id, broker);
    }
    if let MessageContent::Heartbeat(heartbeat) = facts.content {
        state.separate_namesake(heartbeat, facts.server);
    }
    if let Some(cluster) = state.cluster_of_node(facts) {
        state.record_claimed_cluster(cluster, facts.server);
    }
}

/// Applies a message to the state, after the checks have seen it. For a request, returns the data to keep until its
/// response.
pub fn apply_message(facts: &Facts, state: &mut State) -> RequestInfo {
    if let Some(request) = facts.message.cast::<ProduceRequest>() {
        state.clients.all.entry(facts.client).last_produce = Some(facts.pdu_ref());
        let info = ProduceInfo::read(
            request,
            facts.partitions,
            facts.length,
            facts.is_complete,
            facts.now,
            &state.names,
        );
        return RequestInfo::Produce(info);
    }
    if !state.ledger.is_skipped {
        apply_to_ledger(facts, state);
    }
    let is_transfer = facts.kind.key == PRODUCE_REQUEST.key || is_fetch_api(facts.kind.key);
    if is_transfer && facts.direction == Direction::Response && !facts.is_too_late {
        apply_transfer_result(facts, state);
    }
    state.record_deletions(facts);

    for error in facts.errors.with_code(&[NOT_LEADER, NOT_COORDINATOR]) {
        apply_redirect(facts, error, state);
    }

    let mut info = apply_content(facts, state);

    if let Some(commit) = OffsetCommit::read(facts.message, &state.names) {
        if let Some(group) = state.groups.all.get_mut(&commit.group) {
            group.has_tried_commit = true;
        }
        let member = info.group_request().cloned();
        info = RequestInfo::Commit(Box::new(PendingCommit { commit, member }));
    } else if let RequestInfo::Commit(pending) = facts.request_info
        && facts.is_complete
    {
        progress::on_commit_response(facts, pending, state);
    }

    if let Some((message, cluster)) = facts.quorum_message {
        info = quorum::on_message(facts, message, cluster, state);
        if let Some(updates) = facts.log {
            metadata_log::on_commit(facts, &updates.committed, cluster, state);
        }
    }
    merge_named_topics(facts.id, state);
    info
}

/// Enters a response into the ledger. A Produce request is [entered](pdu::DecodedPdu::record_sent_records) after the check of its batches.
fn apply_to_ledger(facts: &Facts, state: &mut State) {
    if facts.kind.id == PRODUCE_RESPONSE.id {
        ledger::on_produce_response(facts, state);
    } else if facts.kind.id == FETCH_RESPONSE.id && facts.quorum_message.is_none() && !facts.is_too_late {
        ledger::on_fetch_response(facts, state);
    }
}

/// Records whether a response to a Produce or Fetch request has an error, and where it sends its client.
fn apply_transfer_result(facts: &Facts, state: &mut State) {
    let client = state.clients.all.entry(facts.client);
    let has_error = !facts.errors.errors.is_empty();
    client.has_transfer_error = Some(has_error);
    if has_error {
        let address = leader_address(facts.message, &state.names);
        client.leader_address = address.map(|address| (address, facts.frame)).or(client.leader_address);
    }
}

/// Records that the server of a response is not, or no longer, the leader of a partition or the coordinator of a group.
fn apply_redirect(facts: &Facts, error: &ResponseError, state: &mut State) {
    if error.code == NOT_LEADER {
        if let Some(target) = error.target() {
            state.partitions.log_ends.record_former_leader(target, facts.server);
        }
        return;
    }
    let group = match facts.request_info {
        RequestInfo::Group(request) => Some(request.group),
        RequestInfo::Commit(pending) => Some(pending.commit.group),
        RequestInfo::Lookup(group) => Some(*group),
        _ => None,
    };
    if let Some(group) = group.and_then(|group| state.groups.all.get_mut(&group)) {
        group.record_former_coordinator(facts.server, facts.now);
    }
}

/// Applies the [`MessageContent`] of a message. For a request, returns the data to keep until its response.
fn apply_content(facts: &Facts, state: &mut State) -> RequestInfo {
    match facts.content {
        MessageContent::Registration(registration) => {
            broker::on_registration_request(facts, Some(registration), state);
            return RequestInfo::Registration(registration.clone());
        }
        MessageContent::Heartbeat(request) => {
            broker::on_heartbeat_request(facts, request, state);
            return RequestInfo::Heartbeat(*request);
        }
        MessageContent::GroupRequest(request) => {
            return RequestInfo::Group(group::on_request(facts, request, state));
        }
        MessageContent::Other if LOOKUP_REQUESTS.contains(&facts.kind.id) => {
            return client::on_lookup_request(facts, state);
        }
        MessageContent::Other
            if admin::AdminRequest::covers(facts.kind, facts.direction, facts.message) && facts.is_complete =>
        {
            return RequestInfo::Admin(Box::new(admin::AdminRequest::read(facts.message, &state.names)));
        }

        MessageContent::HeartbeatResponse(response) => broker::on_heartbeat_response(facts, response, state),
        MessageContent::ApiVersions(versions) => session::on_api_versions_response(facts, versions, state),
        MessageContent::Sasl(step) => session::on_sasl_step(facts, *step, state),
        MessageContent::GroupResponse(response) => group::on_response(facts, response, state),
        MessageContent::Fetched(partitions) => progress::on_fetch_response(facts, partitions, state),
        MessageContent::Other => return apply_other(facts, state),
    }
    RequestInfo::Other
}

/// Applies a message that has no [`MessageContent`]. For a request, returns the data to keep until its response.
fn apply_other(facts: &Facts, state: &mut State) -> RequestInfo {
    match Body::new(facts.message) {
        Body::ApiVersionsRequest(request) => session::on_api_versions_request(facts, request, state),
        Body::SaslHandshakeResponse(_) => session::on_sasl_handshake_response(facts, state),

        Body::BrokerRegistrationRequest(_) => broker::on_registration_request(facts, None, state),
        Body::BrokerRegistrationResponse(response) => broker::on_registration_response(facts, response, state),
        Body::AlterPartitionResponse(response) if facts.is_complete => {
            on_alter_partition_response(facts, response, state);
        }
        Body::EnvelopeResponse(_) => client::on_envelope_response(facts, state),

        Body::MetadataResponse(response) => client::on_metadata_response(facts, response, state),
        Body::InitProducerIdResponse(_) => client::on_init_producer_id_response(facts, state),
        Body::FindCoordinatorResponse(response) => client::on_find_coordinator_response(facts, response, state),
        Body::DescribeLogDirsRequest(request) if request.topics().is_null() => return RequestInfo::AllLogDirs,
        Body::EndTxnRequest(_) => state.clients.all.entry(facts.client).transaction_end = facts.id,
        Body::ListOffsetsRequest(request) => return progress::on_list_offsets_request(facts, request, state),
        // These offsets may be out of date.
        Body::OffsetFetchResponse(_) | Body::ListOffsetsResponse(_) if facts.is_too_late => {}
        Body::OffsetFetchResponse(response) => progress::on_offset_fetch_response(facts, response, state),
        Body::ListOffsetsResponse(response) => progress::on_list_offsets_response(facts, response, state),
        Body::ShareFetchResponse(_) if !facts.is_too_late => group::on_share_fetch_response(facts, state),
        Body::DescribeGroupsResponse(response) => {
            group::on_descriptions(facts, described_groups(response.into(), &state.names), state);
        }
        Body::ConsumerGroupDescribeResponse(response) => {
            group::on_descriptions(facts, described_groups(response.into(), &state.names), state);
        }
        _ => {}
    }
    client::record_topic_ids(facts, state);
    if facts.is_complete
        && let RequestInfo::Admin(request) = facts.request_info
    {
        // This response may have revealed the name of a topic id. Merge first, so that a deletion that the metadata log
        // has recorded by id is recognized as the same change.
        merge_named_topics(facts.id, state);
        for change in admin::confirmed(facts.message, &request.changes, &state.names) {
            state.record_requested_change(change, facts);
        }
        if let Some(names) = request.hidden_names
            && !request.is_validation
            && admin::confirms_topic_or_config(facts.message)
        {
            state.record_hidden_change(names, facts);
        }
    }
    RequestInfo::Other
}

fn on_alter_partition_response(facts: &Facts, response: AlterPartitionResponse, state: &mut State) {
    if facts.error_code() != Some(0) {
        return;
    }
    state.host_facts_mut(facts.server.host).knows_replicas = true;
    let report = IsrReport::new(IsrSource::AlterPartition, facts, state);
    for update in IsrUpdate::from_alter_partition(response) {
        let change = state.partitions.replicas.apply_change(update, report, &state.names);
        state.record_partition_change(change, facts.pdu_ref());
    }
}
