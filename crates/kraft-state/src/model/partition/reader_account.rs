//! Counts the records that each consumer, follower and share group gets from each partition, for reports.

use kraft_protocol::decode::records::batch_headers;
use kraft_protocol::util::{ConnectionId, Endpoint, Health, Name, OffsetRanges, PduRef, StableMap, limits};
use smallvec::SmallVec;

use super::consumed::ConsumedPartition;
use crate::facts::{AcquiredRecords, ClientKey, FetchedPartition, PartitionKey, TopicPartition};
use crate::model::ids::NodeId;
use crate::model::occurrences::Occurrences;
use crate::thresholds::MANY_DELIVERIES;

/// The maximum number of pairs of a reader and a partition that have an account.
const MAX_ACCOUNTS: usize = limits::PARTITIONS;
/// The maximum number of open transactions whose records are counted in one account.
const MAX_TRANSACTIONS: usize = 16;

/// The party that reads a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ReaderId {
    /// A client that reads with Fetch.
    Consumer(ClientKey),
    /// A follower, or a node that reads the metadata log, by its `node.id`.
    Replica(NodeId),
    /// A share group (KIP-932), by its group id.
    ShareGroup(Name),
}

/// A reader, and the partition that it reads.
pub type ReaderKey = (ReaderId, TopicPartition);
/// The accounts of all readers. After an eviction, an account may lack its beginning.
pub(crate) type ReaderAccounts = StableMap<ReaderKey, ReaderAccount, MAX_ACCOUNTS>;

/// Something that a response has changed in an account. The counts are totals since the account began.
#[derive(Clone, Copy, Debug)]
pub enum ReaderChange {
    /// A share consumer has acquired records.
    Acquired,
    /// The reader has moved on, or is at the end.
    Advanced,
    /// The reader stays at `offset`, although it may read up to `end`.
    Stalled {
        /// The fetch offset, if it is known.
        offset: Option<i64>,
        /// The offset up to which the reader may read.
        end: i64,
    },
    /// The consumer has gone back to records that it has had.
    Rewound(Rewind),
    /// The consumer has jumped over offsets.
    Skipped(u64),
    /// The transaction of delivered records was aborted.
    Aborted(u64),
    /// `offset` was delivered [`MANY_DELIVERIES`] times. A share consumer gets it again without `rewinds`.
    Redelivered {
        /// The offset of the record.
        offset: i64,
        /// The number of offsets that have been delivered that often so far.
        count: u64,
        /// The times that the consumer has gone back.
        rewinds: Option<Occurrences<PduRef>>,
    },
}

/// A return of a consumer to records that it has had, with the totals of its account.
#[derive(Clone, Copy, Debug)]
pub struct Rewind {
    /// Whether the consumer may have moved back in order to retry one record. An error handler that gives up on a
    /// record seeks back once more, to the record after it.
    pub may_be_retry: bool,
    /// The records in all responses.
    pub delivered: u64,
    /// The records that had been delivered before.
    pub delivered_again: u64,
}

/// The last response for a partition. Unlike [`ConsumedPartition::last`], it may have an error or no known fetch offset.
#[derive(Clone, Copy, Debug)]
pub struct Cursor {
    pub connection: ConnectionId,
    pub server: Endpoint,
    /// The key of the partition on that connection.
    pub key: PartitionKey,
    /// The fetch offset, or `None` if it was sent before the capture began.
    pub position: Option<i64>,
    /// The offset after the delivered records, or `None` if it is unknown.
    pub next_offset: Option<i64>,
    /// The high watermark. `None` if the partition had an error or was redirected, after which the reader may go on
    /// at a broker outside the capture.
    pub end_offset: Option<i64>,
}

impl Cursor {
    /// Whether the partition had an error or was redirected.
    pub const fn is_turned_away(&self) -> bool {
        self.end_offset.is_none()
    }
}

/// The numbers of records that a reader has fetched from one partition.
#[derive(Clone, Debug)]
pub struct ReaderAccount {
    /// The records in all responses. Each delivery counts. `None` if the capture lacks a part of the responses.
    pub delivered: Option<u64>,
    /// The records that had been delivered before. `None` if earlier deliveries had to be forgotten.
    pub delivered_again: Option<u64>,
    /// The offsets that the reader has jumped over.
    pub skipped: u64,
    /// The delivered records whose transaction was then aborted. `None` if too many transactions were open.
    pub aborted: Option<u64>,
    /// The last response that was counted.
    pub last_response: PduRef,
    /// The number of offsets that were delivered [`MANY_DELIVERIES`] times, and the last one of them.
    redelivered: Option<(u64, i64)>,
    offsets: OffsetRanges,
    /// The producer id of each open transaction, and the number of its records that were delivered.
    transactions: SmallVec<(i64, u64), 1>,
    /// The last response, unless the capture lacks a part of it.
    pub cursor: Option<Cursor>,
}

impl Health for ReaderAccount {
    fn is_healthy(&self) -> bool {
        self.delivered_again.unwrap_or(0) == 0 && self.skipped == 0
    }
}

/// The sum of two counts, which is unknown if either is.
pub(super) fn sum(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    Some(one?.saturating_add(other?))
}

impl ReaderAccount {
    /// Creates an account without records.
    pub(crate) fn new(first_response: PduRef) -> ReaderAccount {
        ReaderAccount {
            delivered: Some(0),
            delivered_again: Some(0),
            skipped: 0,
            aborted: Some(0),
            last_response: first_response,
            redelivered: None,
            offsets: OffsetRanges::default(),
            transactions: SmallVec::new(),
            cursor: None,
        }
    }

    /// Merges the accounts for the topic id and the topic name of one partition. The position is taken from the more
    /// recent account.
    pub(crate) fn merge(&mut self, mut other: ReaderAccount) {
        if other.last_response.pdu > self.last_response.pdu {
            std::mem::swap(self, &mut other);
        }
        self.add(&other);
    }

    /// Adds the numbers of another account.
    pub(crate) fn add(&mut self, other: &ReaderAccount) {
        self.delivered = sum(self.delivered, other.delivered);
        self.delivered_again = sum(self.delivered_again, other.delivered_again);
        self.aborted = sum(self.aborted, other.aborted);
        self.skipped = self.skipped.saturating_add(other.skipped);
    }

    /// Counts records that a share group has acquired. Their first delivery may lie outside the capture.
    pub(crate) fn count_acquired(&mut self, acquired: &AcquiredRecords) -> Option<ReaderChange> {
        self.delivered = sum(self.delivered, Some(acquired.count));
        if acquired.delivery_count > 1 {
            self.delivered_again = sum(self.delivered_again, Some(acquired.count));
        }
        if acquired.delivery_count != i64::from(MANY_DELIVERIES) {
            return None;
        }
        Some(self.count_redelivered(acquired.first_offset, acquired.count, None))
    }

    /// Records that the capture lacks a part of the responses, so that the totals are unknown.
    pub(crate) fn record_gap(&mut self) {
        self.delivered = None;
        self.delivered_again = None;
        self.aborted = None;
    }

    /// Counts the offsets between the previous response and this one, unless another member may have read them.
    pub(crate) fn count_skipped(
        &mut self,
        fetched: &FetchedPartition,
        consumed: &ConsumedPartition,
    ) -> Option<ReaderChange> {
        let reached = self.offsets.end().filter(|reached| *reached < fetched.fetch_offset)?;
        if consumed.resuming.is_some() || consumed.last?.next_offset != reached {
            return None;
        }
        self.skipped = self.skipped.saturating_add(fetched.fetch_offset.abs_diff(reached));
        self.offsets.insert(reached..fetched.fetch_offset);
        Some(ReaderChange::Skipped(self.skipped))
    }

    /// Counts the batches of a response. Returns a change if one of them aborts a transaction whose records were delivered.
    pub(crate) fn count_delivered(&mut self, fetched: &FetchedPartition) -> Option<ReaderChange> {
        let aborted_before = self.aborted;
        for batch in batch_headers(fetched.batches).filter(|batch| batch.next_offset > fetched.fetch_offset) {
            let wanted = fetched.fetch_offset..i64::MAX;
            let Some(records) = batch.count_wanted(&[wanted]).map(u64::from) else {
                self.delivered = None;
                continue;
            };
            // A compressed message of the old formats has the offset of its last record.
            let base_offset = batch
                .base_offset
                .min(batch.next_offset.saturating_sub_unsigned(records));
            let offsets = base_offset.max(fetched.fetch_offset)..batch.next_offset;
            let again = self.offsets.overlap(&offsets).map(|count| count.min(records));
            if !batch.is_control {
                self.delivered = sum(self.delivered, Some(records));
                self.delivered_again = sum(self.delivered_again, again);
            }
            if !batch.is_transactional || again != Some(0) {
                continue;
            }
            match batch.producer_id() {
                Some(producer) if batch.is_control => self.end_transaction(producer, batch.is_abort_marker()),
                Some(producer) => self.add_to_transaction(producer, records),
                None => {}
            }
        }
        self.offsets.insert(fetched.fetch_offset..fetched.next_offset);

        let records = self.aborted.filter(|records| Some(*records) > aborted_before)?;
        Some(ReaderChange::Aborted(records))
    }

    fn add_to_transaction(&mut self, producer: i64, records: u64) {
        if let Some((_, count)) = self.transactions.iter_mut().find(|(id, _)| *id == producer) {
            *count = count.saturating_add(records);
        } else if self.transactions.len() < MAX_TRANSACTIONS {
            self.transactions.push((producer, records));
        } else {
            self.aborted = None;
        }
    }

    fn end_transaction(&mut self, producer: i64, is_aborted: bool) {
        let Some(index) = self.transactions.iter().position(|(id, _)| *id == producer) else {
            return;
        };
        let (_, records) = self.transactions.swap_remove(index);
        if is_aborted {
            self.aborted = self.aborted.map(|count| count.saturating_add(records));
        }
    }

    /// Returns a change if a response, which is counted already, has records of the previous one.
    pub(crate) fn count_rewind(
        &self,
        fetched: &FetchedPartition,
        consumed: &ConsumedPartition,
        connection: ConnectionId,
    ) -> Option<ReaderChange> {
        // Consumers that share a client id read the same records on their own connections.
        if consumed.last?.connection != connection || !consumed.is_rewound_by(fetched, connection) {
            return None;
        }
        let previous = consumed.rewinds.as_deref();
        Some(ReaderChange::Rewound(Rewind {
            may_be_retry: previous.is_none_or(|it| it.offset == fetched.fetch_offset || it.occurrences.count > 1),
            delivered: self.delivered?,
            delivered_again: self.delivered_again?,
        }))
    }

    /// Returns a change if a consumer has now gone back to the same offset so often that it has had it
    /// [`MANY_DELIVERIES`] times.
    pub(crate) fn count_retries(&mut self, consumed: &ConsumedPartition) -> Option<ReaderChange> {
        let rewinds = consumed.rewinds.as_deref()?;
        let is_counted = self.redelivered.is_some_and(|(_, offset)| offset == rewinds.offset);
        if is_counted || rewinds.occurrences.count.saturating_add(1) < MANY_DELIVERIES {
            return None;
        }
        Some(self.count_redelivered(rewinds.offset, 1, Some(rewinds.occurrences)))
    }

    fn count_redelivered(&mut self, offset: i64, offsets: u64, rewinds: Option<Occurrences<PduRef>>) -> ReaderChange {
        let count = self.redelivered.map_or(0, |(count, _)| count).saturating_add(offsets);
        self.redelivered = Some((count, offset));
        ReaderChange::Redelivered { offset, count, rewinds }
    }
}
