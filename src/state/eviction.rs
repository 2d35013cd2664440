//! Forgets what only later passes need, so that a capture of any size can be read in one pass.

use foldhash::HashSet;

use super::State;
use super::lags::FetchLags;
use crate::bytes::pdu::{ConnectionId, PduId};

/// The number of waiting calls that all connections share. Without responses in a capture, each request waits.
const MAX_CALLS: usize = 50_000;
/// The number that each connection may have all the same. Most clients have up to five in flight.
const FEW_CALLS: usize = 8;

impl State {
    /// Forgets the connections on which nothing will come any more, and what the others know of earlier PDUs.
    pub(crate) fn evict_connections(&mut self, goes_on: impl Fn(ConnectionId) -> bool) {
        let crowded = || {
            self.connections()
                .map(|connection| connection.exchanges.len())
                .filter(|calls| *calls > FEW_CALLS)
        };
        let is_full = crowded().sum::<usize>() > MAX_CALLS;
        let most = if is_full {
            FEW_CALLS.max(MAX_CALLS / 2 / crowded().count())
        } else {
            usize::MAX
        };
        self.connections.all.retain(|id, connection| {
            self.coverage.evicted_requests += connection.evict_history(most) as u64;
            let stays = goes_on(ConnectionId(id));
            if !stays {
                self.coverage.evicted_defects.add(connection);
            }
            stays
        });
    }

    /// The PDUs whose frame, time, partner or findings a rule or a table may still look up. Others are only named as evidence, which a
    /// protocol tree shows.
    pub(crate) fn referenced_pdus(&self) -> impl Iterator<Item = PduId> {
        let of_brokers = self.brokers.values().flat_map(|broker| {
            let attempt = broker.last_attempt;
            let heartbeat = broker.heartbeat.map(|beat| beat.request);
            let answers = [
                broker.last_heartbeat_response.map(|(answer, _)| answer),
                broker.shutdown_granted.map(|(_, answer)| answer),
            ];
            [attempt.map(|it| it.first), attempt.map(|it| it.request), heartbeat]
                .into_iter()
                .chain(answers)
                .flatten()
        });
        let forwarded = self
            .clients
            .all
            .values()
            .filter_map(|client| Some(client.rejected_forward?.request));
        let waiting = self
            .connections()
            .flat_map(|connection| connection.exchanges.requests());
        of_brokers
            .chain(self.quorum_nodes.last_fetches().map(|fetch| fetch.request))
            .chain(forwarded)
            .chain(waiting)
    }

    /// Forgets all other PDUs than these.
    pub(crate) fn evict_pdus(&mut self, needed: &HashSet<PduId>) {
        self.pdus.keep_only(needed);
        self.lags = FetchLags::default();
        self.latency.timings = Default::default();
        self.changes.evict_pdus();
        self.echoes.clear_responses();
        self.snapshots.forget_responses();
    }
}
