//! Finds where consumers start, which shows `auto.offset.reset`.
//!
//! No request has that setting, and ListOffsets alone does not show it: Sarama and kafka-go always look up both ends of a
//! partition, and applications look up the end to measure their lag. So the first fetch offset decides.
//!
//! Lookups name their topic, but a fetch may only have its id. If that has no name yet, the decision waits for the name.

use kraft_protocol::util::{BoundedMap, Name, NameKind, NameTable, PduId, limits};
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
#[derive(Clone, Copy, Debug, Default)]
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

impl KnownOffsets {
    /// Adds what the client has learned under the id of the topic.
    fn merge(&mut self, by_id: KnownOffsets) {
        self.group = by_id.group.or(self.group);
        self.committed = by_id.committed.or(self.committed);
        self.earliest = by_id.earliest.or(self.earliest);
        self.latest = by_id.latest.or(self.latest);
        self.by_timestamp = by_id.by_timestamp.or(self.by_timestamp);
        self.has_fetched |= by_id.has_fetched;
        self.has_several_groups |= by_id.has_several_groups;
    }

    /// The start that a fetch shows. Returns `None` unless it is the first one, and its offset is from ListOffsets.
    fn start_at(&self, offset: i64) -> Option<ConsumerStart> {
        let offset = Some(offset);
        if self.has_fetched || self.committed == offset {
            return None;
        }
        let position = match (self.earliest == offset, self.latest == offset) {
            _ if self.by_timestamp == offset => StartPosition::Timestamp,
            (true, true) => StartPosition::EmptyPartition,
            (true, false) => StartPosition::Earliest,
            (false, true) => StartPosition::Latest,
            (false, false) => return None,
        };
        Some(ConsumerStart {
            group: if self.has_several_groups { None } else { self.group },
            position,
        })
    }
}

/// What a client knows about a partition, now and at each [`UnnamedFetch`], which may turn out to be for this partition.
#[derive(Debug, Default)]
struct OffsetHistory {
    current: KnownOffsets,
    /// The number of unnamed fetches before the last change.
    changed_after: u64,
    /// The replaced values, each with the number of the last unnamed fetch at which it held.
    earlier: Vec<(u64, KnownOffsets)>,
}

impl OffsetHistory {
    /// The offsets at the unnamed fetch with this number.
    fn at(&self, number: u64) -> KnownOffsets {
        let index = self.earlier.partition_point(|(until, _)| *until < number);
        self.earlier.get(index).map_or(self.current, |(_, known)| *known)
    }
}

/// The first fetch of a client from a partition whose topic id has no name yet.
#[derive(Clone, Copy, Debug)]
struct UnnamedFetch {
    /// The position among all such fetches, from 1.
    number: u64,
    offset: i64,
    /// What the client has learned under the id before.
    known: KnownOffsets,
}

/// Follows each client up to its first fetch from each partition.
#[derive(Debug, Default)]
pub(super) struct StartTracker {
    /// The timestamps in the ListOffsets requests that have no response yet.
    lookups: BoundedMap<(PduId, TopicPartition), i64, MAX_PARTITIONS>,
    partitions: BoundedMap<(ClientKey, TopicPartition), OffsetHistory, MAX_PARTITIONS>,
    unnamed_fetches: BoundedMap<(ClientKey, TopicPartition), UnnamedFetch, MAX_PARTITIONS>,
    /// The number of the latest unnamed fetch.
    last_unnamed: u64,
    /// The number of replaced values in all histories, including those for which there was no room.
    replaced: usize,
}

impl StartTracker {
    /// The offsets of a partition, in order to change them.
    fn known_mut(&mut self, client: ClientKey, partition: TopicPartition) -> &mut KnownOffsets {
        let history = self.partitions.entry((client, partition));
        let may_be_needed = partition.topic.kind() != NameKind::Id && !self.unnamed_fetches.is_empty();
        if may_be_needed && history.changed_after < self.last_unnamed {
            self.replaced += 1;
            if self.replaced <= MAX_PARTITIONS {
                history.earlier.push((self.last_unnamed, history.current));
            }
        }
        history.changed_after = self.last_unnamed;
        &mut history.current
    }

    /// Notes an offset in an OffsetFetch response. If the client has used another group for the partition before, it is
    /// tracked as a new consumer.
    pub(super) fn on_committed(&mut self, client: ClientKey, group: Name, partition: TopicPartition, offset: i64) {
        let known = self.known_mut(client, partition);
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
            let timestamp = self.lookups.remove(&(request, partition));
            let known = self.known_mut(client, partition);
            match timestamp {
                _ if offset < 0 => {}
                Some(EARLIEST_TIMESTAMP) => known.earliest = Some(offset),
                Some(LATEST_TIMESTAMP) => known.latest = Some(offset),
                Some(0..) => known.by_timestamp = Some(offset),
                _ => {}
            }
        }
    }

    /// Notes a fetch offset. Returns `None` unless it is the first one, and the client has it from ListOffsets.
    /// `may_be_first` is false if the client may have fetched before the capture.
    pub(super) fn on_fetch(
        &mut self,
        client: ClientKey,
        partition: TopicPartition,
        offset: i64,
        may_be_first: bool,
    ) -> Option<ConsumerStart> {
        let known = self.partitions.entry((client, partition)).current;
        if known.has_fetched {
            return None;
        }
        self.known_mut(client, partition).has_fetched = true;
        if !may_be_first {
            return None;
        }
        let start = known.start_at(offset);
        if start.is_none() && partition.topic.kind() == NameKind::Id {
            self.last_unnamed += 1;
            let number = self.last_unnamed;
            self.unnamed_fetches
                .insert((client, partition), UnnamedFetch { number, offset, known });
        }
        start
    }

    /// Moves the partitions of topic ids to the names that they have got. Returns the starts that this reveals.
    pub(super) fn name_topics(&mut self, names: &NameTable) -> Vec<(ClientKey, ConsumerStart)> {
        let mut starts = Vec::new();
        self.unnamed_fetches.retain(|(client, partition), fetch| {
            let named = partition.named(names);
            if named == partition {
                return true;
            }
            if let Some(history) = self.partitions.get(&(client, named)) {
                let mut known = history.at(fetch.number);
                known.merge(fetch.known);
                starts.extend(known.start_at(fetch.offset).map(|start| (client, start)));
            }
            false
        });
        self.partitions.merge_keys(
            |(client, partition)| (client, partition.named(names)),
            |by_name, by_id| by_name.current.merge(by_id.current),
        );
        starts
    }

    /// Whether a start may have been missed because of a limit.
    pub(super) fn has_evicted(&self) -> bool {
        let evictions = self.lookups.evictions() + self.partitions.evictions() + self.unnamed_fetches.evictions();
        evictions > 0 || self.replaced > MAX_PARTITIONS
    }
}
