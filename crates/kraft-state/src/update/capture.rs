//! Records the traffic that the capture lacks: its gaps, and the connections whose files have ended.

use kraft_net::{BySide, Side};
use kraft_protocol::util::{ConnectionId, Endpoint, FrameRef, Name};

use crate::model::capture::unobserved::Unobserved;
use crate::state::State;
use crate::thresholds::STALE;

impl State {
    /// Records that the frame `at` shows a gap in a connection.
    pub fn record_gap(&mut self, id: ConnectionId, at: FrameRef) {
        let connection = self.connection_mut(id);
        connection.transport.gaps.last_gap_at = Some(at.time);
        if connection.is_copy() {
            return;
        }
        let host = connection.endpoints[connection.likely_client()].host;
        let may_be_node = connection.client.is_none() || connection.is_from_node();
        let ends = connection.endpoints;
        self.record_gap_of_host(host, ends, may_be_node, at);
    }

    /// Records a gap if the frame `at` has a response that may be Kafka's and cannot be decrypted. A client uses one
    /// security protocol, so this only concerns a host of which other connections were decrypted.
    pub fn record_encrypted_segment(&mut self, stream: u32, sender: Side, at: FrameRef) {
        if self.capture.gaps.decrypted_hosts.is_empty() {
            return;
        }
        let Some(stream) = self.connections.streams.get(stream).filter(|stream| !stream.is_copy()) else {
            return;
        };
        let server = stream.addresses[sender];
        let is_unread = if let Some(id) = stream.connection {
            let connection = self.connection(id);
            let has_responses = connection.undecrypted().is_some_and(|session| session.responses > 0);
            has_responses
                && !connection.tls.is_decrypted
                && !connection.is_copy()
                && sender != connection.likely_client()
        } else {
            let has_kafka_port = self.capture.ports.decrypted.contains(&server.port());
            has_kafka_port && stream.is_surveyed && !self.endpoints.survey.is_foreign(server)
        };
        if !is_unread {
            return;
        }
        let ends = stream.addresses.map(|address| self.names.endpoint(address));
        let host = ends[sender.other()].host;
        if self.capture.gaps.decrypted_hosts.get(&host).is_some() {
            self.record_gap_of_host(host, ends, self.endpoints.servers.has_node(host), at);
        }
    }

    fn record_gap_of_host(&mut self, host: Name, ends: BySide<Endpoint>, may_be_node: bool, at: FrameRef) {
        if may_be_node {
            for end in ends {
                let last = self.host_facts_mut(end.host).node_gap.get_or_insert(at);
                *last = std::cmp::max_by_key(*last, at, |gap| gap.frame);
            }
        }
        if let Some((_, evicted)) = self.capture.gaps.by_host.insert(host, at) {
            self.capture.gaps.evicted = Some(evicted);
        }
    }

    /// Replaces the connections that are no longer captured. Each comes with the last frame of the files that had it.
    pub fn set_unobserved(&mut self, ends: impl Iterator<Item = (ConnectionId, FrameRef)>) {
        let mut unobserved = Unobserved::default();
        for (id, end) in ends {
            let connection = self.connection(id);
            let (Some(stream), Some(last)) = (connection.transport.stream, self.last_frame_of(connection)) else {
                continue;
            };
            unobserved.streams.insert(stream, end);

            // A client may be about to replace a connection that has just been closed.
            let is_in_use = !connection.is_closed() || end.time - last.time < STALE;
            if is_in_use && !connection.is_copy() {
                let host = connection.endpoints[connection.likely_client()].host;
                let earliest = unobserved.hosts.entry(host).or_insert(end.time);
                *earliest = end.time.min(*earliest);
            }
        }
        self.capture.unobserved = unobserved;
    }
}
