//! Adds connections, and records their client and their decryption.

use std::net::SocketAddr;

use kraft_net::tls::DecryptionStatus;
use kraft_net::{BySide, Side};
use kraft_protocol::util::{ConnectionId, Endpoint};

use crate::facts::ClientKey;
use crate::model::client::{Client, MAX_CONNECTIONS};
use crate::model::connection::Connection;
use crate::model::connection::usage::Activity;
use crate::model::latency::LatencyState;
use crate::state::State;

impl State {
    /// Adds a connection between the addresses of sides A and B. `addresses` is `None` if the capture has no IP layer.
    pub fn add_connection(&mut self, addresses: Option<BySide<SocketAddr>>) -> ConnectionId {
        self.cluster.activities.ends.take();
        let connection = match addresses {
            Some(BySide([a, b])) => {
                let is_local = a.ip() == b.ip() || (a.ip().is_loopback() && b.ip().is_loopback());
                Connection::new(BySide([self.names.endpoint(a), self.names.endpoint(b)]), is_local)
            }
            None => Connection::new(BySide::both(Endpoint::UNKNOWN), false),
        };
        ConnectionId(self.connections.all.push(Box::new(connection)))
    }

    /// The connection with this id, for updating.
    ///
    /// # Panics
    ///
    /// Panics if the connection was evicted.
    #[inline]
    pub fn connection_mut(&mut self, id: ConnectionId) -> &mut Connection {
        let (connection, _) = self.connection_and_latency_mut(id);
        connection
    }

    /// Borrows a connection and the latency state at the same time. Panics if the connection was evicted.
    #[inline]
    pub(super) fn connection_and_latency_mut(&mut self, id: ConnectionId) -> (&mut Connection, &mut LatencyState) {
        let connection = self
            .connections
            .all
            .get_mut(id.0)
            .expect("an evicted connection gets no more data");
        (connection, &mut self.latency)
    }

    /// The separate connection on which retransmitted or duplicate bytes of the connection `id` are decoded without
    /// being counted. It is added when it is first needed.
    pub fn connection_for_repeats(&mut self, id: ConnectionId) -> ConnectionId {
        let original = self.connection(id);
        let may_be_token = original.session.has_had_sasl_tokens;
        let repeats = match original.copy.repeats {
            Some(repeats) => repeats,
            None => {
                let mut repeats = Connection::new(original.endpoints, original.is_local);
                repeats.balancer = original.balancer;
                repeats.copy.is_duplicate = true;
                repeats.client = original.client;
                repeats.expected_client = original.expected_client;
                ConnectionId(self.connections.all.push(Box::new(repeats)))
            }
        };
        self.connection_mut(id).copy.repeats = Some(repeats);
        // A token with a password may be retransmitted at any time, also after later requests.
        self.connection_mut(repeats).session.sasl_tokens = may_be_token;
        repeats
    }

    /// Records that a load balancer on `side` has named its `client` in a PROXY header. This only counts before the first
    /// request, so that all messages of a connection have the same client, in every pass.
    pub fn record_proxied_client(&mut self, id: ConnectionId, side: Side, client: SocketAddr) {
        let connection = self.connection(id);
        if connection.balancer.is_some() || connection.usage.first_request_at.is_some() {
            return;
        }
        let balancer = connection.endpoints[side];
        let client = self.names.endpoint(client);
        if client.host == balancer.host || !client.host.is_known() {
            return;
        }
        self.connections.proxied_hosts.insert(client.host);
        let connection = self.connection_mut(id);
        connection.balancer = Some((side, balancer));
        connection.endpoints[side] = client;
    }

    /// Records that `length` bytes from `sender` were decrypted from TLS.
    pub fn record_decrypted(&mut self, id: ConnectionId, sender: Side, length: u32) {
        let connection = self.connection_mut(id);
        let tls = &mut connection.tls;
        let is_first = !tls.has_plaintext(sender);
        tls.count_plaintext(sender, length);
        tls.is_decrypted = true;
        tls.decryption[sender] = DecryptionStatus::Working;
        tls.reader.on_plaintext(sender, length as usize);

        if !is_first {
            return;
        }
        if let Some(client) = connection.client {
            let host = connection.endpoints[client].host;
            let server = connection.endpoints[client.other()];
            self.endpoints.servers.all.entry(server).has_decrypted_request = true;
            self.capture.gaps.decrypted_hosts.insert(host, ());
            self.capture.ports.add_decrypted(server.port);
        }
    }

    /// Adds a connection to the connection list of its client, which is identified by the host on `side` and the latest
    /// client id. Does nothing if it was already added, or if no request has shown yet whether the client has an id.
    pub(super) fn record_client_connection(&mut self, id: ConnectionId, side: Side) {
        let connection = self.connection_mut(id);
        let Some(client_id) = connection.parties.client_ids.last() else {
            return;
        };
        let key = ClientKey {
            host: connection.endpoints[side].host,
            id: client_id.name(),
        };
        if connection.parties.recorded_client.replace(key) == Some(key) {
            return;
        }

        let client = self.clients.all.entry(key);
        if client.connections.len() == MAX_CONNECTIONS {
            let is_closed = |id: &ConnectionId| self.connections.get(*id).is_closed();
            let oldest_closed = client.connections.iter().rposition(is_closed);
            let oldest = client.connections.len() - 1;
            client.connections.remove(oldest_closed.unwrap_or(oldest));
        }
        client.connections.insert(0, id);
    }

    /// The most recent connections on which a client has sent workload requests, each with those requests.
    pub fn activity_of<'a>(&'a self, client: &'a Client) -> impl Iterator<Item = (&'a Connection, Activity)> {
        client
            .connections
            .iter()
            .map(|id| self.connection(*id))
            .filter(|connection| !connection.is_copy())
            .filter_map(|connection| Some((connection, connection.usage.activity?)))
    }
}
