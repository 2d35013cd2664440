//! The records that one request sends to one partition.

use std::num::NonZeroU64;
use std::ops::Range;

use kraft_protocol::decode::records::{BatchHeader, RecordDigest};
use kraft_protocol::util::{ConnectionId, Endpoint, Name, PduRef};

use super::trace::{RecordPlace, RequestPlace};
use crate::facts::{ClientKey, TopicPartition};

/// The number of a tracked record. Later ones have higher numbers.
pub(crate) type RecordId = NonZeroU64;

/// The numbers by which a broker recognizes a retry (KIP-98).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SequenceNumber {
    producer_id: i64,
    epoch: i16,
    sequence: i32,
}

impl SequenceNumber {
    /// The numbers of the first record in a batch; `None` unless its producer is idempotent.
    pub(crate) fn of(header: &BatchHeader) -> Option<SequenceNumber> {
        let (producer_id, sequence) = header.sequence()?;
        Some(SequenceNumber {
            producer_id,
            epoch: header.producer_epoch()?,
            sequence,
        })
    }
}

/// What all records of a request for one partition have in common.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentBatch {
    pub(crate) request: PduRef,
    /// The position of the request in its frame.
    pub(crate) ordinal: u32,
    /// The byte offset of the partition in the request.
    pub(crate) at: u32,
    pub(crate) connection: ConnectionId,
    pub(crate) server: Endpoint,
    pub(crate) client: ClientKey,
    pub(crate) user: Option<Name>,
    pub(crate) target: TopicPartition,
    /// The number of records.
    pub(crate) count: u32,
    pub(crate) sequence: Option<SequenceNumber>,
    /// Whether the leader responds without waiting for its followers.
    pub(crate) is_acks_1: bool,
    pub(crate) is_transactional: bool,
    /// Whether only the header could be read. One [`SentRecord`] then stands for all records.
    pub(crate) is_opaque: bool,
}

impl SentBatch {
    /// The number of records that each [`SentRecord`] of the batch stands for.
    pub(crate) const fn weight(&self) -> u32 {
        if self.is_opaque { self.count } else { 1 }
    }

    /// The offsets of the records, if the first one has `base_offset`.
    pub(crate) fn offsets(&self, base_offset: i64) -> Range<i64> {
        base_offset..base_offset.saturating_add(self.count.into())
    }

    /// The numbers of the record at `index`; `None` unless the producer is idempotent.
    pub(crate) fn sequence_at(&self, index: u32) -> Option<SequenceNumber> {
        let first = self.sequence?;
        Some(SequenceNumber {
            sequence: first.sequence.wrapping_add_unsigned(index),
            ..first
        })
    }

    /// The place of the record at `index` in the capture.
    pub(crate) const fn place(&self, index: u32) -> RecordPlace {
        RecordPlace {
            request: RequestPlace {
                frame: self.request.frame,
                ordinal: self.ordinal,
            },
            partition_at: self.at,
            index,
        }
    }
}

/// A record in a [`SentBatch`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentRecord {
    pub(crate) digest: RecordDigest,
    /// `None` as long as nothing is unusual about the record.
    pub(crate) tracked: Option<RecordId>,
}
