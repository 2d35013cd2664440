//! Follows the batches that a broker has rejected, until their producer sends them again.
//!
//! A resend is recognized by the batch header alone, because an extract overwrites the records. A sequence number only
//! identifies the batch after an error that producers retry: after any other, the next records may get the same one.

use std::ops::RangeInclusive;

use kraft_protocol::decode::records::BatchHeader;
use kraft_protocol::schema::error_codes::{ClientReaction, code};
use kraft_protocol::schema::errors::client_reaction;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::{BoundedMap, ConnectionId, Name, PduRef, Timestamp, limits};

use crate::facts::redirects::{OUT_OF_ORDER, is_unavailable};
use crate::facts::{ClientKey, Facts, PartitionEntry, TopicPartition};
use crate::model::connection::Connections;
use crate::model::occurrences::Occurrences;
use crate::thresholds::{LATE_RESPONSE, STALE};

/// The maximum number of pairs of a producer and a partition whose rejections are followed.
const MAX_PAIRS: usize = limits::PARTITIONS;
/// The maximum number of batches that are followed for one pair. Older ones are only counted.
const MAX_BATCHES: usize = 256;

const TOO_LARGE: i64 = code("MESSAGE_TOO_LARGE");
const CORRUPT: i64 = code("CORRUPT_MESSAGE");

/// The rejections of each producer in each partition. A pair without any has no entry.
pub(crate) type RejectionsByProducer = BoundedMap<(ClientKey, TopicPartition), Rejections, MAX_PAIRS>;

/// The records of one request for one partition, as their header describes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BatchOutline {
    pub(crate) records: u32,
    /// The size on the wire, in bytes.
    pub(crate) bytes: u32,
    /// The timestamps of the records in milliseconds. `None` if they have none, and in message formats 0 and 1.
    pub(crate) timestamps: Option<RangeInclusive<i64>>,
    /// The producer id and the first sequence number; `None` unless the producer is idempotent.
    pub(crate) sequence: Option<(i64, i32)>,
}

impl BatchOutline {
    /// Reads a partition of a Produce request.
    pub(crate) fn of(partition: &PartitionEntry) -> BatchOutline {
        let header = partition.first_batch();
        BatchOutline {
            records: partition.record_count(),
            bytes: partition.size,
            timestamps: header.as_ref().and_then(timestamp_range),
            sequence: header.as_ref().and_then(BatchHeader::sequence),
        }
    }

    /// Whether both have the same timestamps, count and size. Without timestamps, the others prove too little.
    fn is_same_as(&self, other: &BatchOutline) -> bool {
        self.timestamps.is_some()
            && self.timestamps == other.timestamps
            && self.records == other.records
            && self.bytes == other.bytes
    }

    /// Whether both seem to have records in common. A producer may regroup its records for a retry.
    fn overlaps(&self, other: &BatchOutline) -> bool {
        if self.sequence.is_some() && self.sequence == other.sequence && self.records == other.records {
            return true;
        }
        let (Some(own), Some(other)) = (&self.timestamps, &other.timestamps) else {
            return false;
        };
        own.start() <= other.end() && other.start() <= own.end()
    }

    fn max_timestamp(&self) -> Option<i64> {
        Some(*self.timestamps.as_ref()?.end())
    }
}

/// The timestamps of the records in a batch. Returns `None` in the formats that have none in the header.
fn timestamp_range(header: &BatchHeader) -> Option<RangeInclusive<i64>> {
    let first = header.base_timestamp().filter(|millis| *millis > 0)?;
    Some(first..=header.max_timestamp()?.max(first))
}

/// What producers do with a batch after its error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Retry {
    /// They pass the error on to the application.
    Never,
    /// Some split the batch, and send its parts (KIP-126). These many records and bytes are still to come.
    InParts { records: u32, bytes: u32 },
    /// Some send it again. Java does after CORRUPT_MESSAGE, and librdkafka does not.
    Sometimes,
    /// They send it again, perhaps to a broker outside the capture. `is_passed_over` says that later records were
    /// acknowledged on the same connection, so that the leader has not changed.
    Usually { is_passed_over: bool },
}

impl Retry {
    /// Returns `None` if the error does not show that the records are missing from the log.
    fn after(error: i64, batch: &BatchOutline) -> Option<Retry> {
        let usually = Retry::Usually { is_passed_over: false };
        match client_reaction(PRODUCE_REQUEST.key, error) {
            ClientReaction::Fatal if error == TOO_LARGE && batch.records > 1 => Some(Retry::InParts {
                records: batch.records,
                // The parts have shorter offset and timestamp deltas, and may compress a little better.
                bytes: batch.bytes / 4 * 3,
            }),
            ClientReaction::Fatal if error == CORRUPT => Some(Retry::Sometimes),
            ClientReaction::Fatal if error == OUT_OF_ORDER => Some(usually),
            ClientReaction::Fatal => Some(Retry::Never),
            ClientReaction::Retriable if batch.timestamps.is_some() => Some(usually),
            ClientReaction::Retriable | ClientReaction::Expected | ClientReaction::Routine => None,
        }
    }
}

/// A batch that was rejected, and has not been sent again.
#[derive(Clone, Debug)]
struct RejectedBatch {
    batch: BatchOutline,
    connection: ConnectionId,
    user: Option<Name>,
    response: PduRef,
    error: i64,
    retry: Retry,
}

impl RejectedBatch {
    /// Whether a retry would have shown in the capture.
    fn would_be_seen_again(&self) -> bool {
        self.retry != Retry::Usually { is_passed_over: false }
    }

    /// Whether a retry is not overdue yet at `now`.
    fn may_still_be_resent(&self, now: Timestamp, connections: &Connections) -> bool {
        let patience = match self.retry {
            Retry::Never => return false,
            Retry::InParts { .. } | Retry::Sometimes => LATE_RESPONSE,
            Retry::Usually { .. } => STALE,
        };
        now - self.response.time < patience && !connections.get(self.connection).is_closed_by_client()
    }

    /// Whether this batch is being split, and `part` has no newer record than it.
    fn may_contain(&self, part: &BatchOutline) -> bool {
        matches!(self.retry, Retry::InParts { .. })
            && part.timestamps.is_some()
            && part.max_timestamp() <= self.batch.max_timestamp()
    }

    fn to_lost(&self) -> LostRecords {
        LostRecords {
            error: self.error,
            user: self.user,
            records: self.batch.records.into(),
            responses: Occurrences::once(self.response),
            is_retry_expected: self.retry != Retry::Never,
        }
    }
}

/// Records that a broker has rejected, and that the capture does not show again.
#[derive(Clone, Copy, Debug)]
pub struct LostRecords {
    /// The error code.
    pub error: i64,
    /// The SASL user of the producer.
    pub user: Option<Name>,
    /// The number of records.
    pub records: u64,
    /// The responses with the error.
    pub responses: Occurrences<PduRef>,
    /// Whether some producers retry after this error, so that a gap in the capture may hide the retry.
    pub is_retry_expected: bool,
}

/// The rejected batches of one producer in one partition.
#[derive(Clone, Debug, Default)]
pub struct Rejections {
    /// The latest batches, oldest first.
    batches: Vec<RejectedBatch>,
    /// The sums of the older batches, for each error code and user.
    older: Vec<LostRecords>,
}

impl Rejections {
    /// The records that are lost if the capture ends at `now`.
    pub(crate) fn lost_at(&self, now: Timestamp, connections: &Connections) -> impl Iterator<Item = LostRecords> {
        let batches = self.batches.iter();
        let lost =
            batches.filter(move |batch| batch.would_be_seen_again() && !batch.may_still_be_resent(now, connections));
        self.older.iter().copied().chain(lost.map(RejectedBatch::to_lost))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.older.is_empty()
    }

    /// Merges the rejections for the topic id and the topic name of one partition.
    pub(crate) fn merge(&mut self, other: Rejections) {
        self.older.extend(other.older);
        self.batches.extend(other.batches);
        self.batches.sort_by_key(|batch| batch.response.pdu);
    }

    /// Applies a batch that the producer sends. If it is a retry, its own result decides from now on.
    pub(crate) fn on_sent(&mut self, batch: &BatchOutline) {
        self.count_part(batch);
        self.batches.retain(|rejected| match rejected.retry {
            Retry::Never => true,
            Retry::InParts { records, bytes } => records > 0 || bytes > 0,
            Retry::Sometimes => !rejected.batch.is_same_as(batch),
            Retry::Usually { .. } => !rejected.batch.overlaps(batch),
        });
    }

    /// Counts a batch against those that are being split, if it can be a part of one.
    fn count_part(&mut self, part: &BatchOutline) {
        let awaits_part = |whole: &RejectedBatch| {
            // Java may fail to split a batch, and send it whole again.
            let fits = part.records < whole.batch.records || part.is_same_as(&whole.batch);
            fits && whole.may_contain(part) && matches!(whole.retry, Retry::InParts { records: 1.., .. })
        };
        if !self.batches.iter().any(awaits_part) {
            return;
        }

        // Batches may share a millisecond, so a part can fit several. The one that ends first has the fewest other
        // candidates, and what it does not need goes to the next.
        let mut wholes = Vec::from_iter(self.batches.iter_mut().filter(|whole| whole.may_contain(part)));
        wholes.sort_by_key(|whole| whole.batch.max_timestamp());
        let mut spare_records = part.records;
        let mut spare_bytes = part.bytes;
        for whole in wholes {
            if let Retry::InParts { records, bytes } = &mut whole.retry {
                pay_off(records, &mut spare_records);
                pay_off(bytes, &mut spare_bytes);
            }
        }
    }

    /// Applies a batch that the broker has appended.
    pub(crate) fn on_acknowledged(&mut self, batch: &BatchOutline, request: PduRef, connection: ConnectionId) {
        // An application may send the same records again, once their cause is fixed.
        self.batches
            .retain(|rejected| request.pdu < rejected.response.pdu || !rejected.batch.is_same_as(batch));
        for rejected in &mut self.batches {
            if let Retry::Usually { is_passed_over } = &mut rejected.retry {
                *is_passed_over |= rejected.connection == connection && rejected.response.pdu < request.pdu;
            }
        }
    }

    /// Applies a batch that has got an error instead of being appended.
    pub(crate) fn on_rejected(&mut self, batch: BatchOutline, error: i64, response: &Facts) {
        if is_unavailable(error) {
            // The retries may go to another broker.
            self.batches
                .retain(|rejected| !matches!(rejected.retry, Retry::Usually { .. }));
            return;
        }
        let Some(retry) = Retry::after(error, &batch) else {
            return;
        };
        if self.batches.len() >= MAX_BATCHES {
            self.sum_up_oldest();
        }
        self.batches.reserve_exact(1);
        self.batches.push(RejectedBatch {
            batch,
            connection: response.connection,
            user: response.user,
            response: response.pdu_ref(),
            error,
            retry,
        });
    }

    fn sum_up_oldest(&mut self) {
        let oldest = self.batches.remove(0);
        if !oldest.would_be_seen_again() {
            return;
        }
        let lost = oldest.to_lost();
        let is_alike = |sum: &&mut LostRecords| {
            sum.error == lost.error && sum.user == lost.user && sum.is_retry_expected == lost.is_retry_expected
        };
        match self.older.iter_mut().find(is_alike) {
            Some(sum) => {
                sum.records += lost.records;
                sum.responses.record(oldest.response);
            }
            None => self.older.push(lost),
        }
    }
}

/// Moves as much as possible from `spare` to an amount that is `owed`.
fn pay_off(owed: &mut u32, spare: &mut u32) {
    let amount = (*owed).min(*spare);
    *owed -= amount;
    *spare -= amount;
}
