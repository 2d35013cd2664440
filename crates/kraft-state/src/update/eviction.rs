//! Evicts the data that only later passes need, so that a capture of any size can be read in one pass.

use foldhash::HashSet;
use kraft_protocol::util::{ConnectionId, PduId};

use crate::cluster::broker::Broker;
use crate::latency::Timings;
use crate::partition::lags::FetchLags;
use crate::state::State;

/// The budget of in-flight requests that all connections share. In a capture without responses, every request stays in
/// flight.
const MAX_IN_FLIGHT: usize = 50_000;
/// The number of in-flight requests that a connection may keep regardless of the budget. Most clients have up to five.
const MIN_IN_FLIGHT_PER_CONNECTION: usize = 8;

impl State {
    /// Evicts the connections for which `is_active` is false, and the history of the others.
    pub fn evict_connections(&mut self, is_active: impl Fn(ConnectionId) -> bool) {
        let max_requests = self.in_flight_limit();
        self.connections.all.retain(|id, connection| {
            self.capture.coverage.evicted_requests += connection.evict_history(max_requests) as u64;
            is_active(ConnectionId(id))
        });
    }

    /// The number of in-flight requests that each connection may keep. Over budget, the busy connections share half of
    /// the budget.
    fn in_flight_limit(&self) -> usize {
        let mut busy_connections = 0;
        let mut busy_requests = 0;
        for connection in self.connections.all.values() {
            let in_flight = connection.exchanges.len();
            if in_flight > MIN_IN_FLIGHT_PER_CONNECTION {
                busy_connections += 1;
                busy_requests += in_flight;
            }
        }

        if busy_requests <= MAX_IN_FLIGHT {
            return usize::MAX;
        }
        MIN_IN_FLIGHT_PER_CONNECTION.max(MAX_IN_FLIGHT / 2 / busy_connections)
    }

    /// The PDUs whose frame, time, counterpart or findings a check or a table may still look up.
    ///
    /// Other PDUs are only cited as evidence, which only a protocol tree shows.
    pub fn referenced_pdus(&self) -> impl Iterator<Item = PduId> {
        let of_brokers = self.cluster.brokers.all.values().flat_map(pdus_of_broker);
        let log_fetches = self.cluster.quorum_nodes.last_fetches().map(|fetch| fetch.request);
        let forwarded = self
            .clients
            .all
            .values()
            .filter_map(|client| Some(client.rejected_forward?.request));
        let connections = self.connections.all.values();
        let in_flight = connections.flat_map(|connection| connection.exchanges.requests());
        let undecided = in_flight.chain(self.connections.copies.suspects());
        let elections = self.cluster.quorums.starts_of_elections();
        let log_readers = self.cluster.log_readers.values().flatten().map(|reader| reader.first);
        let voter_lists = self
            .cluster
            .quorums
            .clusters()
            .filter_map(|(_, quorum)| quorum.voters().1);
        of_brokers
            .chain(voter_lists)
            .chain(log_readers)
            .chain(self.cluster.quorums.last_fetches())
            .chain(log_fetches)
            .chain(elections)
            .chain(forwarded)
            .chain(undecided)
    }

    /// Evicts all PDUs except `needed`, and all data that is only shown next to a PDU.
    pub fn evict_pdus(&mut self, needed: &HashSet<PduId>) {
        self.capture.pdus.keep_only(needed);
        self.connections.copies.keep_only(needed);
        self.partitions.appends.keep_only(needed);
        self.connections.request_ids.keep_only(needed);
        self.connections.idle_responses.clear();
        self.partitions.lags = FetchLags::default();
        self.latency.timings = Timings::default();
        self.timeline.changes.evict_pdus();
        self.connections.echoes.clear_responses();
        self.capture.snapshots.forget_responses();
    }
}

/// The PDUs in the state of a broker that may still be looked up.
fn pdus_of_broker(broker: &Broker) -> impl Iterator<Item = PduId> {
    let pdus = [
        broker.last_attempt.map(|attempt| attempt.first),
        broker.last_attempt.map(|attempt| attempt.request),
        broker.heartbeat.map(|heartbeat| heartbeat.request),
        broker.last_heartbeat_response.map(|(response, _)| response),
        broker.shutdown_granted.map(|(_, response)| response),
    ];
    pdus.into_iter().flatten()
}
