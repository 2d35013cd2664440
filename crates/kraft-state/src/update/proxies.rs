//! Records which connections are the legs of a TCP proxy, and decides the PDUs that were suspected to be copies.

use kraft_net::{ProxyHost, Side, WatchedRequest};
use kraft_protocol::util::ConnectionId;

use crate::model::connection::copies::{CopyStatus, SuspectedPdu};
use crate::model::latency::breakdown::{BreakdownKey, ConnectionRole};
use crate::state::State;

impl State {
    /// Records a request that its server may forward.
    pub(super) fn watch_inbound(&mut self, request: WatchedRequest) {
        let all = &self.connections.all;
        let is_open = |id: ConnectionId| all.get(id.0).is_some_and(|connection| !connection.is_closed());
        self.connections.copies.relayed.add_inbound(request, is_open);
    }

    /// Records that an exchange has proven `host` to be a proxy that connects from `sender`. The PDUs that it was
    /// suspected of forwarding are then copies.
    pub(super) fn confirm_proxy(&mut self, host: ProxyHost, sender: ProxyHost) {
        for suspect in self.connections.copies.add_proxy(host, sender) {
            self.mark_outbound(suspect.connection);
            self.retract_client_connection(&suspect);
        }
    }

    /// Records that a request on the connection `id`, which comes from `host`, was not proven to be a copy after all.
    /// Further requests from that host need a new proof. If `is_refuted`, those on this connection always count.
    pub(super) fn doubt_proxy(&mut self, host: ProxyHost, id: ConnectionId, is_refuted: bool) {
        self.connections.copies.proxies.remove(&host);
        if let Some(connection) = self.connections.all.get_mut(id.0) {
            connection.copy.proxy.is_outbound = false;
            connection.copy.proxy.is_refuted |= is_refuted;
            self.clear_suspects(id);
        }
    }

    /// Records that a proxy has forwarded a request to the connection `id`, unless that was evicted.
    pub(super) fn mark_outbound(&mut self, id: ConnectionId) {
        if let Some(connection) = self.connections.all.get_mut(id.0) {
            connection.copy.proxy.is_proven = true;
            connection.copy.proxy.is_outbound = true;
            connection.parties.recorded_client = None;
        }
    }

    /// Makes an established TLS connection a copy, if a sidecar uses it to pass on what it gets in plaintext (mutual TLS of a
    /// service mesh).
    pub fn classify_tls_tunnel(&mut self, id: ConnectionId, client: Side) {
        let connection = self.connection(id);
        let endpoints = connection.packet_endpoints();
        let path = (endpoints[client].host, endpoints[client.other()]);
        if connection.copy.sidecar.is_none() && self.connections.copies.plaintext_sidecars.get(&path).is_some() {
            self.mark_outbound(id);
        }
    }

    /// Records that a proxy has forwarded a request from the connection `id`, unless that was evicted.
    pub(super) fn mark_inbound(&mut self, id: ConnectionId) {
        if let Some(connection) = self.connections.all.get_mut(id.0) {
            connection.copy.proxy.is_proven = true;
        }
    }

    /// Removes a proxy's outbound connection from the client state. Until the proxy was proven, it was recorded as a
    /// client of its own.
    fn retract_client_connection(&mut self, copy: &SuspectedPdu) {
        let key = BreakdownKey {
            client: copy.client,
            server: copy.server,
            role: ConnectionRole::Other,
        };
        if self
            .latency
            .breakdowns
            .get(&key)
            .is_some_and(|breakdown| !breakdown.has_worked)
        {
            self.latency.breakdowns.remove(&key);
        }

        let Some(client) = self.clients.all.get_mut(&copy.client) else {
            return;
        };
        client.connections.retain(|id| *id != copy.connection);
        if client.connections.is_empty() {
            self.clients.all.remove(&copy.client);
        }
    }

    /// Lets the suspected PDUs of a connection count after all.
    pub fn clear_suspects(&mut self, id: ConnectionId) {
        let cleared = self.connections.copies.decide(id, CopyStatus::Original);
        if cleared.is_empty() {
            return;
        }
        let connection = self.connection(id);
        if let Some(side) = connection.client.or(connection.expected_client) {
            self.record_client_connection(id, side);
        }
    }
}
