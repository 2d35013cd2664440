//! The records that a group gets from a partition: how many, which it skips, and whether two of its consumers get the same.

use std::ops::Range;

use kraft_protocol::util::{ConnectionId, Endpoint, OffsetRanges, PduRef, Timestamp};
use smallvec::SmallVec;

use crate::facts::ClientKey;
use crate::model::occurrences::Occurrences;
use crate::thresholds::{LATE_RESPONSE, LONG_AGO, MANY_REPEATS, STALE};

/// The number of consumers of one partition that are told apart.
const MAX_READERS: usize = 8;

/// Whether a group has consumed a topic before the capture.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupStanding {
    /// The time at which the group was found to have no committed offset in the topic; `None` if it has always had one.
    new_at: Option<Timestamp>,
    has_commit: bool,
}

impl GroupStanding {
    /// The standing of a group whose first OffsetFetch response at `now` has no offset in the topic.
    pub(crate) const fn new(now: Timestamp) -> GroupStanding {
        GroupStanding {
            new_at: Some(now),
            has_commit: false,
        }
    }

    /// The standing of a group that is first seen with an offset in the topic.
    pub(crate) const ESTABLISHED: GroupStanding = GroupStanding {
        new_at: None,
        has_commit: true,
    };

    pub(crate) const fn on_commit(&mut self) {
        self.has_commit = true;
    }

    /// Applies an offset in an OffsetFetch response. Some libraries ask for one partition after another.
    pub(crate) fn on_stored_offset(&mut self, now: Timestamp) {
        if !self.has_commit {
            self.new_at.take_if(|new_at| now - *new_at < LATE_RESPONSE);
        }
        self.has_commit = true;
    }

    /// Whether the group should get all records of a partition. A new group only should from where it has once started.
    pub(crate) const fn owes_records(self, has_position: bool) -> bool {
        self.has_commit && (has_position || self.new_at.is_none())
    }
}

/// The offsets that a group has jumped over when a consumer started.
#[derive(Clone, Debug)]
pub struct SkippedAtStart {
    /// The number of offsets in all such starts.
    pub count: u64,
    /// The offsets of the last one.
    pub offsets: Range<i64>,
    /// Whether the group had a committed offset in the partition then.
    pub has_commit: bool,
    /// The consumer.
    pub client: ClientKey,
    /// The first Fetch response of each start.
    pub responses: Occurrences<PduRef>,
}

/// A connection on which a group gets a partition.
#[derive(Clone, Copy, Debug)]
pub struct GroupReader {
    pub(crate) connection: ConnectionId,
    pub(crate) server: Endpoint,
    /// The consumer.
    pub client: ClientKey,
    /// Whether it has asked for the group's offset in the partition.
    pub has_resumed: bool,
}

impl GroupReader {
    /// Whether two readers may be the two sides of a proxy, which keeps the client id. Two consumers would ask the same server.
    fn may_relay(self, other: GroupReader) -> bool {
        self.client.id == other.client.id && self.server != other.server
    }
}

/// Consumers that have got the same offsets.
#[derive(Clone, Debug)]
pub struct SharedReads {
    /// The consumers, in the order of their first responses.
    pub readers: SmallVec<GroupReader, 2>,
    /// The responses with records that were delivered before, to a consumer that takes turns with another.
    pub turns: Occurrences<PduRef>,
    /// The number of records that were delivered again.
    pub records: u64,
    /// The offsets among which they are.
    pub offsets: Range<i64>,
    /// The connections of the last two commits that came on different ones, the later one first.
    committers: [Option<ConnectionId>; 2],
    /// Whether two connections take turns in committing the offset.
    pub has_two_committers: bool,
}

impl SharedReads {
    /// Whether the consumers have kept at it. After a rebalance, the former owner may go on for some seconds.
    pub fn is_lasting(&self) -> bool {
        self.turns.count >= MANY_REPEATS && self.turns.duration() >= STALE
    }
}

/// A Fetch response with records for a group.
#[derive(Clone, Debug)]
pub(crate) struct GroupDelivery {
    pub(crate) reader: GroupReader,
    pub(crate) response: PduRef,
    pub(crate) offsets: Range<i64>,
    pub(crate) records: u64,
}

/// The numbers of records that a group has got from a partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct DeliveryCounts {
    /// The different records.
    pub delivered: u64,
    /// The further deliveries of those.
    pub again: u64,
    /// The offsets that the group has jumped over, at a start or later.
    pub skipped: u64,
}

impl DeliveryCounts {
    pub(crate) const fn add(&mut self, other: DeliveryCounts) {
        self.delivered += other.delivered;
        self.again += other.again;
        self.add_skipped(other.skipped);
    }

    pub(crate) const fn add_skipped(&mut self, count: u64) {
        self.skipped = self.skipped.saturating_add(count);
    }
}

/// What a group has got from a partition.
#[derive(Clone, Debug, Default)]
pub struct GroupLedger {
    /// The counts since the topic was last created.
    pub(crate) counts: DeliveryCounts,
    /// `None` if no consumer has started behind records that the group should have got.
    pub skipped_at_start: Option<Box<SkippedAtStart>>,
    /// `None` unless a consumer has recently got records that another one has had.
    pub shared: Option<Box<SharedReads>>,
    /// The offset from which the group would go on.
    pub(crate) position: Option<i64>,
    offsets: OffsetRanges,
    last_reader: Option<GroupReader>,
}

impl GroupLedger {
    /// Merges the ledgers for the topic id and the topic name of one partition. `other` is the earlier one.
    pub(crate) fn merge(&mut self, other: GroupLedger) {
        self.counts.add(other.counts);
        self.position = self.position.or(other.position);
        self.skipped_at_start = self.skipped_at_start.take().or(other.skipped_at_start);
        self.shared = self.shared.take().or(other.shared);
    }

    /// Applies the start of a consumer. It may read again what its predecessor has not committed.
    pub(crate) fn on_start(&mut self) {
        self.shared.take_if(|shared| !shared.is_lasting());
    }

    pub(crate) fn add_skip(&mut self, offsets: Range<i64>, has_commit: bool, client: ClientKey, response: PduRef) {
        let count = offsets.end.abs_diff(offsets.start);
        self.counts.add_skipped(count);
        let earlier = self.skipped_at_start.take();
        self.skipped_at_start = Some(Box::new(SkippedAtStart {
            count: earlier
                .as_ref()
                .map_or(0, |earlier| earlier.count)
                .saturating_add(count),
            offsets,
            has_commit,
            client,
            responses: Occurrences::after(earlier.map(|earlier| earlier.responses), response),
        }));
    }

    pub(crate) fn add_delivery(&mut self, delivery: &GroupDelivery) {
        // Only old offsets are forgotten.
        let again = self.offsets.overlap(&delivery.offsets).unwrap_or(u64::MAX);
        let again = again.min(delivery.records);
        self.offsets.insert(delivery.offsets.clone());
        self.counts.delivered += delivery.records - again;

        let previous = self.last_reader.replace(delivery.reader);
        let other = previous.filter(|previous| previous.connection != delivery.reader.connection);
        if again > 0 && !other.is_some_and(|other| other.may_relay(delivery.reader)) {
            self.counts.again += again;
            self.add_repeat(delivery, again, other);
        }
    }

    /// Applies a response with `again` records that the group has had. `other` is the consumer that has got the previous response,
    /// if that is another one.
    fn add_repeat(&mut self, delivery: &GroupDelivery, again: u64, other: Option<GroupReader>) {
        let is_outdated = |shared: &SharedReads| delivery.response.time - shared.turns.last.time > LONG_AGO;
        self.shared
            .take_if(|shared| !shared.is_lasting() && is_outdated(shared));
        if let (None, Some(other)) = (&self.shared, other) {
            self.shared = Some(Box::new(SharedReads {
                readers: SmallVec::from([other]),
                turns: Occurrences::empty_at(delivery.response),
                records: 0,
                offsets: delivery.offsets.clone(),
                committers: [None; 2],
                has_two_committers: false,
            }));
        }
        let Some(shared) = &mut self.shared else { return };
        shared.records += again;
        shared.offsets = shared.offsets.start.min(delivery.offsets.start)..shared.offsets.end.max(delivery.offsets.end);
        let is_known = |reader: &GroupReader| reader.connection == delivery.reader.connection;
        if !shared.readers.iter().any(is_known) {
            if shared.readers.len() < MAX_READERS {
                shared.readers.push(delivery.reader);
            }
        } else if other.is_some() {
            shared.turns.record(delivery.response);
        }
    }

    /// Applies a commit on a connection.
    pub(crate) fn on_commit(&mut self, connection: ConnectionId) {
        let Some(shared) = &mut self.shared else { return };
        let [last, before] = shared.committers;
        if last != Some(connection) {
            shared.has_two_committers |= before == Some(connection);
            shared.committers = [Some(connection), last];
        }
    }
}
