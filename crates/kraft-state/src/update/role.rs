//! Decides whether the client of a connection is an application or a part of the cluster.

use kraft_net::Side;
use kraft_protocol::bytes::StructView;
use kraft_protocol::schema::messages::*;
use kraft_protocol::schema::{self, CONTROLLER_APIS};
use kraft_protocol::util::{ConnectionId, PduId};
use kraft_protocol::views::View;

use crate::facts::fetch::read_replica_id;
use crate::facts::{Facts, quorum};
use crate::model::connection::parties::ClientRole;
use crate::model::connection::usage::is_regular_api;
use crate::state::State;

/// The APIs with which the controller of a ZooKeeper cluster sends its decisions to the brokers.
const CONTROL_APIS: [i16; 3] = [
    LEADER_AND_ISR_REQUEST.key,
    STOP_REPLICA_REQUEST.key,
    UPDATE_METADATA_REQUEST.key,
];

/// The APIs that only nodes use, other than the [`CONTROLLER_APIS`].
const NODE_APIS: [i16; 10] = [
    CONTROLLED_SHUTDOWN_REQUEST.key,
    ALTER_PARTITION_REQUEST.key,
    ENVELOPE_REQUEST.key,
    ASSIGN_REPLICAS_TO_DIRS_REQUEST.key,
    UPDATE_RAFT_VOTER_REQUEST.key,
    INITIALIZE_SHARE_GROUP_STATE_REQUEST.key,
    READ_SHARE_GROUP_STATE_REQUEST.key,
    READ_SHARE_GROUP_STATE_SUMMARY_REQUEST.key,
    WRITE_SHARE_GROUP_STATE_REQUEST.key,
    DELETE_SHARE_GROUP_STATE_REQUEST.key,
];

/// The APIs that both nodes and applications use, other than Fetch, ApiVersions and those of SASL.
const SHARED_APIS: [i16; 8] = [
    LIST_OFFSETS_REQUEST.key,
    OFFSET_FOR_LEADER_EPOCH_REQUEST.key,
    FIND_COORDINATOR_REQUEST.key,
    ADD_PARTITIONS_TO_TXN_REQUEST.key,
    WRITE_TXN_MARKERS_REQUEST.key,
    CREATE_TOPICS_REQUEST.key,
    ADD_RAFT_VOTER_REQUEST.key,
    REMOVE_RAFT_VOTER_REQUEST.key,
];

/// The parts of a request that show the role of its sender.
pub(super) struct RoleEvidence<'a> {
    /// The PDU with the request.
    pub request: PduId,
    /// The side of the connection that has sent the request.
    pub sender: Side,
    /// The API key.
    pub key: i16,
    /// The body, if any of it was decoded.
    pub body: Option<&'a StructView<'a>>,
    /// Whether the body was decoded to its end.
    pub is_complete: bool,
}

impl RoleEvidence<'_> {
    /// The role that the request proves, or `None` if anybody may have sent it.
    fn proven_role(&self) -> Option<ClientRole> {
        match self.key {
            key if key == FETCH_REQUEST.key => self.role_of_fetcher(),
            key if CONTROLLER_APIS.contains(&key) || NODE_APIS.contains(&key) => Some(ClientRole::Node),
            key if CONTROL_APIS.contains(&key) => Some(ClientRole::Controller),
            key if SHARED_APIS.contains(&key) || !is_regular_api(key) || schema::api(key).is_none() => None,
            _ => Some(ClientRole::Application),
        }
    }

    fn role_of_fetcher(&self) -> Option<ClientRole> {
        let body = self.body?;
        if quorum::read(*body, false).is_some() {
            Some(ClientRole::Node)
        } else if read_replica_id(body.cast()?).is_some() {
            Some(ClientRole::Follower)
        } else if self.is_complete {
            Some(ClientRole::Application)
        } else {
            // Newer versions have the replica id at their end, which a snap length may cut off.
            None
        }
    }
}

/// Sets the role of a connection and of its client. Until a request on the connection proves a role, the connection has
/// [that of its client](State::role_of).
#[inline]
pub(super) fn on_request(evidence: &RoleEvidence, id: ConnectionId, state: &mut State) {
    let connection = state.connection(id);
    let proof = connection.parties.role_proven_by;
    // Fast path: the role of a node never changes, and another request with the same API proves nothing new.
    if proof.is_some_and(|key| key == evidence.key || connection.is_from_node()) {
        return;
    }
    let key = connection.client_key(evidence.sender, evidence.request);
    let Some(role) = evidence.proven_role() else {
        if proof.is_none() {
            let role = state.role_of(key);
            state.connection_mut(id).parties.roles.set(evidence.request, role);
        }
        return;
    };

    let parties = &mut state.connection_mut(id).parties;
    parties.role_proven_by = Some(evidence.key);
    parties.roles.set(evidence.request, role);
    if let Some(client) = state.clients.all.peek_mut(&key)
        && (role != ClientRole::Application || client.role.is_none())
    {
        client.role = Some(role);
    }
}

/// Recognizes a node that begins its SASL authentication at a controller. Kafka's `SaslClientAuthenticator` sends
/// ApiVersions v0 with the `client.id` of its configuration. That id is only null for a node: an admin client sends at
/// least an empty string.
pub(super) fn on_controller_found(response: &Facts, state: &mut State) {
    let has_client_id = state
        .connection(response.connection)
        .parties
        .client_ids
        .last()
        .is_some();
    if response.version == 0 && !has_client_id {
        state.endpoints.servers.sasl_nodes.insert(response.client.host, ());
    }
}
