//! The end offset of each partition, from sources other than its consumers' fetches: ListOffsets responses to any
//! client, and Produce responses.

use kraft_protocol::util::{BoundedMap, Cache, Endpoint, NameTable, Overflow, PduRef, limits};

use crate::facts::TopicPartition;

/// The maximum number of partitions whose end is stored: of those that groups consume, and of the others.
const MAX_PARTITIONS: usize = limits::PARTITIONS;

/// An offset that the log of a partition had reached.
#[derive(Clone, Copy, Debug)]
pub struct EndSample {
    /// The offset after the last record.
    pub offset: i64,
    /// The response that shows it.
    pub response: PduRef,
    /// The sender of the response, which was the leader of the partition.
    pub leader: Endpoint,
}

/// The latest samples of the end of one partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogEnd {
    /// The high watermark in the last ListOffsets response.
    pub listed: Option<EndSample>,
    /// The offset after the first record of the last append. The log is at least as long.
    appended: Option<EndSample>,
}

impl LogEnd {
    /// The samples, in no particular order.
    pub fn samples(self) -> impl Iterator<Item = EndSample> {
        self.listed.into_iter().chain(self.appended)
    }

    /// The earliest sample with records from `offset` on. A single further offset may be a transaction marker.
    pub(crate) fn first_beyond(self, offset: i64) -> Option<EndSample> {
        self.samples()
            .filter(|sample| sample.offset > offset.saturating_add(1))
            .min_by_key(|sample| sample.response.pdu)
    }
}

/// The ends of the partitions that groups consume, or that a client has asked about.
#[derive(Debug, Default)]
pub struct LogEnds {
    /// The partitions in which a group has an offset.
    watched: BoundedMap<TopicPartition, LogEnd, MAX_PARTITIONS>,
    /// The other partitions in ListOffsets responses. A monitoring tool may list all those of a cluster.
    listed: Cache<TopicPartition, LogEnd, MAX_PARTITIONS>,
    /// The number of times that there was no room to watch a partition.
    rejected: u64,
}

impl LogEnds {
    /// The samples of a partition.
    pub fn get(&self, target: TopicPartition) -> LogEnd {
        let end = self.watched.get(&target).or_else(|| self.listed.get(&target));
        end.copied().unwrap_or_default()
    }

    /// Like [`get`](Self::get), and from now on, appends to the partition are recorded.
    pub(crate) fn watch(&mut self, target: TopicPartition) -> LogEnd {
        let take_listed = || self.listed.remove(&target).unwrap_or_default();
        *self.watched.get_or_insert_with(target, take_listed)
    }

    /// Like [`watch`](Self::watch), but evicts no other partition. This is for a partition in an OffsetFetch response,
    /// which its group may have stopped consuming long ago.
    pub(crate) fn watch_if_room(&mut self, target: TopicPartition) -> LogEnd {
        if self.watched.has_room_for(&target) {
            return self.watch(target);
        }
        self.rejected += 1;
        self.get(target)
    }

    /// The number of partitions of groups that were evicted, or found no room.
    pub(super) fn evicted(&self) -> Overflow {
        self.watched.overflow() + Overflow::new(self.rejected, limits::PARTITIONS)
    }

    /// Moves the samples of topic ids to the names that they have got.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        // ListOffsets has no topic ids.
        let merge = |own: &mut LogEnd, by_id: LogEnd| own.appended = own.appended.or(by_id.appended);
        self.watched.merge_keys(|target| target.named(names), merge);

        let watched = self.watched.iter().map(|(target, _)| target);
        let in_both: Vec<_> = watched.filter(|target| self.listed.get(target).is_some()).collect();
        for target in in_both {
            if let (Some(end), Some(mut listed)) = (self.watched.peek_mut(&target), self.listed.remove(&target)) {
                merge(&mut listed, *end);
                *end = listed;
            }
        }
    }

    /// Drops the partitions for which `stays` is false.
    pub(crate) fn retain(&mut self, stays: impl Fn(TopicPartition) -> bool) {
        self.watched.retain(|target, _| stays(target));
        self.listed.retain(|target, _| stays(target));
    }

    /// Records the latest offset in a ListOffsets response.
    pub(crate) fn record_listed(&mut self, target: TopicPartition, sample: EndSample) {
        let end = self
            .watched
            .get_mut(&target)
            .unwrap_or_else(|| self.listed.entry(target));
        end.listed = Some(sample);
        // The topic may have been created anew.
        end.appended.take_if(|appended| appended.offset > sample.offset);
    }

    fn peek_mut(&mut self, target: TopicPartition) -> Option<&mut LogEnd> {
        self.watched.peek_mut(&target).or_else(|| self.listed.peek_mut(&target))
    }

    /// Drops the high watermark that a server has listed, because that server no longer leads the partition.
    pub(crate) fn record_former_leader(&mut self, target: TopicPartition, server: Endpoint) {
        if let Some(end) = self.peek_mut(target) {
            end.listed.take_if(|listed| listed.leader == server);
        }
    }

    /// Records an append, if a group has an offset in the partition or a ListOffsets response has listed it.
    pub(crate) fn record_appended(&mut self, target: TopicPartition, sample: EndSample) {
        if let Some(end) = self.peek_mut(target) {
            end.appended = Some(sample);
        }
    }
}
