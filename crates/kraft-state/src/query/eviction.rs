//! How much of the state was evicted, and which PDUs must not be.

use kraft_protocol::util::{Overflow, PduId};

use crate::model::cluster::broker::Broker;
use crate::model::image::replay::LogReplay;
use crate::state::State;

impl State {
    /// The number of evicted entries of each kind, with the name of the kind in the report.
    /// [`Coverage`](crate::Coverage) counts the evictions that lose messages.
    pub fn evictions(&self) -> [(&'static str, Overflow); 9] {
        let fetch_offsets: Overflow = self
            .connections()
            .map(|connection| connection.fetch.offsets.overflow())
            .sum();
        [
            ("names", self.names.overflow()),
            ("servers", self.endpoints.evicted()),
            (
                "clients",
                self.clients.evicted()
                    + self.latency.breakdowns.overflow()
                    + self.latency.encrypted.overflow()
                    + self.latency.patterns.overflow()
                    + self.latency.windows.periods.overflow(),
            ),
            ("groups or their members", self.groups.evicted()),
            (
                "topics or partitions",
                self.partitions.evicted() + self.ledger.evicted_partitions() + fetch_offsets,
            ),
            ("failed records", self.ledger.evicted_records()),
            ("brokers or nodes", self.cluster.node_evictions()),
            (
                "clusters or their metadata",
                self.cluster.cluster_evictions() + self.images.evicted(),
            ),
            ("events", self.timeline.changes.evicted()),
        ]
    }

    /// The number of records of metadata logs that were dropped because too many were waiting for their commit.
    pub fn log_records_evicted_before_commit(&self) -> u64 {
        self.cluster.logs.values().map(|log| log.evicted_before_commit).sum()
    }

    /// The number of records of metadata logs that were dropped because their transaction was too large.
    pub fn log_records_evicted_from_transaction(&self) -> u64 {
        // The diagnosis and the tables each hold their own part of the same records.
        let of_diagnosis = self.cluster.logs.values().map(|log| log.evicted_from_transaction);
        let images = self.images.logs.values().map(|replay| &replay.settled.image);
        let of_tables = images.map(|image| image.evicted_from_transaction);
        u64::max(of_diagnosis.sum(), of_tables.sum())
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
        // The timeline takes the findings about a metadata record when that is committed.
        let uncommitted = self.images.logs.values().flat_map(LogReplay::uncommitted_responses);
        of_brokers
            .chain(uncommitted.map(|response| response.pdu))
            .chain(voter_lists)
            .chain(log_readers)
            .chain(self.cluster.quorums.last_fetches())
            .chain(log_fetches)
            .chain(elections)
            .chain(forwarded)
            .chain(undecided)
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
