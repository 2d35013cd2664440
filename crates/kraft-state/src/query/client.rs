//! The connections, the role and the library of a client.

use foldhash::HashSet;
use kraft_protocol::decode::schema_registry::MessageNumbering;
use kraft_protocol::util::{ConnectionId, Endpoint, Name, PduRef};

use crate::facts::{ClientKey, Library, node_id_in};
use crate::model::connection::Connection;
use crate::model::connection::parties::ClientRole;
use crate::model::ids::NodeId;
use crate::state::State;
use crate::thresholds::LATE_RESPONSE;

impl State {
    /// The most recent connections of a client, newest first.
    pub fn connections_of(&self, key: ClientKey) -> impl Iterator<Item = &Connection> {
        let ids: &[ConnectionId] = match self.clients.get(key) {
            Some(client) => &client.connections,
            None => &[],
        };
        ids.iter()
            .map(|id| self.connection(*id))
            .filter(|connection| !connection.is_copy())
    }

    /// A connection of a client that has ended with unanswered Produce requests, and the first of them. Returns `None` if
    /// the client has gone on producing, or if the capture may lack the responses.
    pub fn unanswered_produce(&self, key: ClientKey) -> Option<(&Connection, PduRef)> {
        let last = self.clients.get(key)?.last_produce?;
        self.connections_of(key).find_map(|connection| {
            let mut pending = connection.exchanges.iter();
            let exchange = pending.find(|exchange| exchange.fact.info.produce().is_some())?;
            // Requests to other brokers may follow until the client notices the end, and so may those on this connection.
            let is_concurrent =
                connection.transport.closing?.frame > last.frame && last.time - exchange.sent_at < LATE_RESPONSE;
            let is_last = is_concurrent || connection.exchanges.requests().any(|id| id == last.pdu);
            if !is_last || !connection.is_complete() {
                return None;
            }
            Some((connection, self.capture.pdus.pdu_ref(exchange.request)?))
        })
    }

    /// The client ids that several hosts use.
    pub fn shared_client_ids(&self) -> HashSet<Name> {
        let mut seen = HashSet::default();
        let ids = self.client_keys().filter_map(|client| client.id);
        ids.filter(|id| !seen.insert(*id)).collect()
    }

    /// The role of a client. Its client id only decides until a request on any of its connections proves one.
    pub fn role_of(&self, key: ClientKey) -> ClientRole {
        let client = self.clients.get(key);
        if client.is_none() && key.id.is_none() && self.endpoints.servers.sasl_nodes.get(&key.host).is_some() {
            return ClientRole::Node;
        }
        if client.is_none() && self.clients.all.evictions() == 0 {
            // The client has no connection of its own: a broker has forwarded its request.
            return ClientRole::Application;
        }
        let proven = client.and_then(|client| client.role);
        proven.unwrap_or_else(|| ClientRole::of_client_id(key.id, &self.names))
    }

    /// The broker or controller whose `node.id` is in the id of a client. Returns `None` for an application.
    pub fn node_of_client(&self, key: ClientKey) -> Option<NodeId> {
        if self.role_of(key) == ClientRole::Application {
            return None;
        }
        let id = node_id_in(&self.names.bytes(key.id?))?;
        Some(self.cluster_at(Endpoint::host_only(key.host)).node(id))
    }

    /// The library of a client. If the capture does not tell, it counts as the Java client.
    pub fn library_of(&self, client: ClientKey) -> Library {
        self.shown_library_of(client).unwrap_or_default()
    }

    /// The library of a client, according to an ApiVersions request on any of its connections, or else to its client id.
    /// Returns `None` if neither tells.
    pub fn shown_library_of(&self, client: ClientKey) -> Option<Library> {
        let announced = self.clients.get(client).and_then(|client| client.library);
        announced.or_else(|| Library::detect(&self.names.bytes(client.id?)))
    }

    /// How the Protobuf serializer for the language of a producer numbers messages. `None` if the capture does not tell.
    pub fn numbering_of(&self, producer: ClientKey) -> Option<MessageNumbering> {
        let connection = self.clients.get(producer).and_then(|client| client.connections.last());
        let software = connection.and_then(|id| self.connections.all.get(id.0)?.session.software);
        let is_javascript =
            software.is_some_and(|name| self.names.bytes(name).starts_with(b"confluent-kafka-javascript"));
        match self.shown_library_of(producer)? {
            Library::Java => Some(MessageNumbering::Written),
            // JavaScript has several serializers.
            Library::KafkaJs | Library::Other => None,
            _ if is_javascript => None,
            _ => Some(MessageNumbering::WithMapEntries),
        }
    }
}
