//! Finds where consumers start, which shows `auto.offset.reset`.
//!
//! No request has that setting, and ListOffsets alone does not show it: Sarama and kafka-go always look up both ends of a
//! partition, and applications look up the end to measure their lag. So the first fetch offset decides.

use kraft_protocol::util::{BoundedMap, Name, NameTable, PduId, limits};
use kraft_protocol::views::{ListOffsetsRequest, ListOffsetsResponse};
use kraft_state::facts::offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, list_offsets_partitions, listed_offsets};
use kraft_state::facts::{ClientKey, TopicPartition};

/// The maximum number of partitions of all clients together.
const MAX_PARTITIONS: usize = limits::PARTITIONS;

/// The offset at which a consumer starts, unless that is a committed one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum StartPosition {
    Earliest,
    Latest,
    /// The consumer has looked up both ends, and they are the same.
    EmptyPartition,
    Timestamp,
}

/// The start of a consumer in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ConsumerStart {
    /// The group whose committed offset the consumer has asked for.
    pub(super) group: Option<Name>,
    pub(super) position: StartPosition,
}

/// The offsets of a partition that a client has learned before its first fetch.
#[derive(Debug, Default)]
struct KnownOffsets {
    group: Option<Name>,
    committed: Option<i64>,
    earliest: Option<i64>,
    latest: Option<i64>,
    by_timestamp: Option<i64>,
    has_fetched: bool,
    /// Whether the client has asked for the offsets of several groups, so that the fetch may be for any of them.
    has_several_groups: bool,
}

/// Follows each client up to its first fetch from each partition.
#[derive(Debug, Default)]
pub(super) struct StartTracker {
    /// The timestamps in the ListOffsets requests that have no response yet.
    lookups: BoundedMap<(PduId, TopicPartition), i64, MAX_PARTITIONS>,
    partitions: BoundedMap<(ClientKey, TopicPartition), KnownOffsets, MAX_PARTITIONS>,
}

impl StartTracker {
    /// Notes an offset in an OffsetFetch response. If the client has used another group for the partition before, it is
    /// tracked as a new consumer.
    pub(super) fn on_committed(&mut self, client: ClientKey, group: Name, partition: TopicPartition, offset: i64) {
        let known = self.partitions.entry((client, partition));
        if known.group.is_some_and(|previous| previous != group) {
            *known = KnownOffsets {
                has_several_groups: !known.has_fetched,
                ..KnownOffsets::default()
            };
        }
        known.group = Some(group);
        known.committed = Some(offset);
    }

    /// Notes what a ListOffsets request asks for.
    pub(super) fn on_lookup(&mut self, request: PduId, body: ListOffsetsRequest, names: &NameTable) {
        for (partition, timestamp) in list_offsets_partitions(body, names) {
            self.lookups.insert((request, partition), timestamp);
        }
    }

    /// Notes the offsets in a ListOffsets response.
    pub(super) fn on_listed(
        &mut self,
        client: ClientKey,
        request: PduId,
        body: ListOffsetsResponse,
        names: &NameTable,
    ) {
        for (partition, offset) in listed_offsets(body, names) {
            let known = self.partitions.entry((client, partition));
            match self.lookups.remove(&(request, partition)) {
                _ if offset < 0 => {}
                Some(EARLIEST_TIMESTAMP) => known.earliest = Some(offset),
                Some(LATEST_TIMESTAMP) => known.latest = Some(offset),
                Some(0..) => known.by_timestamp = Some(offset),
                _ => {}
            }
        }
    }

    /// Notes a fetch offset. Returns `None` unless it is the first one, and the client has it from ListOffsets.
    pub(super) fn on_fetch(
        &mut self,
        client: ClientKey,
        partition: TopicPartition,
        offset: i64,
    ) -> Option<ConsumerStart> {
        let known = self.partitions.entry((client, partition));
        let had_fetched = std::mem::replace(&mut known.has_fetched, true);
        let offset = Some(offset);
        if had_fetched || known.committed == offset {
            return None;
        }
        let position = match (known.earliest == offset, known.latest == offset) {
            _ if known.by_timestamp == offset => StartPosition::Timestamp,
            (true, true) => StartPosition::EmptyPartition,
            (true, false) => StartPosition::Earliest,
            (false, true) => StartPosition::Latest,
            (false, false) => return None,
        };
        Some(ConsumerStart {
            group: if known.has_several_groups { None } else { known.group },
            position,
        })
    }

    /// Whether a start may have been missed because of a limit.
    pub(super) fn has_evicted(&self) -> bool {
        self.lookups.evictions() + self.partitions.evictions() > 0
    }
}
