//! Records what connections and responses show about servers and their hosts.

use kraft_protocol::util::{ConnectionId, Endpoint, Name, Timestamp};

use crate::model::endpoint::hosts::HostFacts;
use crate::state::State;

impl State {
    /// Records the first response to a request on a connection.
    pub fn record_first_response(&mut self, address: Endpoint, is_plaintext: bool) {
        let server = self.endpoints.servers.all.entry(address);
        server.is_kafka = true;
        server.is_plaintext |= is_plaintext;
        server.is_up = true;
        self.host_facts_mut(address.host).has_responses = true;
        let listener = self.cluster.listeners.latest(address);
        if let Some(broker) = listener.and_then(|listener| self.cluster.brokers.all.peek_mut(&listener.broker)) {
            broker.has_responded = true;
        }
    }

    /// Records that a server is a controller.
    pub(super) fn record_controller(&mut self, address: Endpoint, now: Timestamp) {
        let servers = &mut self.endpoints.servers;
        if std::mem::replace(&mut servers.all.entry(address).is_controller, true) {
            return;
        }
        servers
            .controller_ports
            .get_or_insert_with(address.host, || address.port);
        servers.any_controller_ports.insert(address.port, ());
        let hosts = self.host_facts_mut(address.host);
        hosts.controllers_since.get_or_insert(now);
        hosts.controller_port.get_or_insert(address.port);
    }

    /// Records a response to an API that only controllers support.
    pub fn record_controller_response(&mut self, address: Endpoint, now: Timestamp) {
        self.record_controller(address, now);
        self.endpoints.servers.all.entry(address).failing_since = None;
        self.activity_mut(self.cluster_at(address))
            .record_controller_response(address, now);
    }

    /// Records that `host` has used this node id, in a Fetch request or in the id of its Raft client.
    pub(super) fn record_node_id(&mut self, host: Name, id: i32) {
        if let Some(known) = self.endpoints.servers.node_ids.get_mut(&host) {
            known.take_if(|known| *known != id);
        } else {
            self.endpoints.servers.node_ids.insert(host, Some(id));
            self.host_facts_mut(host).follower_hosts += 1;
        }
    }

    /// Records that a connection to a server has failed. This only matters for controllers.
    pub fn record_failed_connection(&mut self, address: Endpoint, now: Timestamp) {
        let Some(server) = self.endpoints.servers.all.get_mut(&address) else {
            return;
        };
        if !server.is_controller {
            return;
        }
        let failing_since = *server.failing_since.get_or_insert(now);
        let cluster = self.activity_mut(self.cluster_at(address));
        if !cluster.has_other_controller_responded(address, failing_since, now) {
            cluster.cut_off_at = Some(now);
        }
    }

    /// The [facts about a host](State::host_facts), for updating.
    pub fn host_facts_mut(&mut self, host: Name) -> &mut HostFacts {
        let set = self.host_set(host);
        self.endpoints.hosts.facts.entry(set).or_default()
    }

    /// Records that the hosts of two addresses are related.
    pub fn relate_hosts(&mut self, pair: [Endpoint; 2]) {
        let sets = pair.map(|address| self.host_set(address.host));
        self.endpoints.hosts.join(sets);
    }

    /// Records the server name in the ClientHello of a connection, if it has one.
    pub fn record_sni(&mut self, id: ConnectionId) {
        let connection = self.connections.get(id);
        let Some(session) = connection.tls.reader.session() else {
            return;
        };
        let Some(name) = session.host.as_deref().map(str::as_bytes) else {
            return;
        };
        let server = connection.endpoints[session.client.other()];
        let known = self
            .endpoints
            .host_names
            .from_sni
            .get_or_insert_with(server, || Some(name.into()));
        known.take_if(|known| **known != *name);
    }
}
