//! Evicts the data that only later passes need, so that a capture of any size can be read in one pass.

use foldhash::HashSet;
use kraft_protocol::util::{ConnectionId, PduId, limits};

use crate::model::latency::Timings;
use crate::model::partition::lags::FetchLags;
use crate::state::State;

/// The number of in-flight requests that a connection may keep regardless of the budget. Most clients have up to five.
const MIN_IN_FLIGHT_PER_CONNECTION: usize = 8;

impl State {
    /// Evicts the connections for which `is_active` is false, and the history of the others.
    pub fn evict_connections(&mut self, is_active: impl Fn(ConnectionId) -> bool) {
        let max_requests = self.in_flight_limit();
        self.connections.all.retain(|id, connection| {
            self.capture.coverage.evicted_requests += connection.evict_history(max_requests) as u64;
            let id = ConnectionId(id);
            let stays = is_active(id);
            if !stays && !connection.is_closed() {
                self.connections.evicted_while_open.insert(id, ());
            }
            stays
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

        if busy_requests <= limits::REQUESTS_IN_FLIGHT {
            return usize::MAX;
        }
        MIN_IN_FLIGHT_PER_CONNECTION.max(limits::REQUESTS_IN_FLIGHT / 2 / busy_connections)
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

    /// Settles and evicts the TCP streams for which `is_live` is false.
    pub fn evict_streams(&mut self, is_live: impl Fn(u32) -> bool) {
        let mut settled = std::mem::take(&mut self.capture.coverage.settled);
        for (_, stream) in self.connections.streams.iter().filter(|(index, _)| !is_live(*index)) {
            self.add_stream(stream, &mut settled);
        }
        self.capture.coverage.settled = settled;
        self.connections.streams.retain(is_live);
    }
}
