//! The progress of one producer in one partition.

use kraft_protocol::util::{Health, Name, PduId, PduRef, Timestamp};

/// A successful append to a partition, according to a Produce response.
#[derive(Clone, Copy, Debug)]
pub struct LastAppend {
    /// The base offset of the appended records.
    pub offset: i64,
    /// The Produce response.
    pub response: PduRef,
}

/// The start of a producer's transaction in a partition.
#[derive(Clone, Copy, Debug)]
pub struct TransactionStart {
    pub transactional_id: Name,
    /// The offset of the first record of the transaction.
    pub first_offset: i64,
    /// The Produce response with that offset.
    pub(crate) response: PduId,
}

/// The progress of one producer in one partition.
#[derive(Clone, Copy, Debug)]
pub struct ProducedPartition {
    /// The offset of the producer's first record in the capture.
    pub first_offset: i64,
    /// The Produce response with `first_offset`.
    pub first_response: PduRef,
    /// The timestamp of the first records, if it is so old that retention will delete them soon.
    pub expired_timestamp: Option<Timestamp>,
    /// The producer's last append.
    pub last: LastAppend,
    /// The log start offset in the last response.
    pub log_start_offset: Option<i64>,
    /// The producer's last transaction in the partition.
    pub transaction: Option<TransactionStart>,
}

impl Health for ProducedPartition {
    fn is_healthy(&self) -> bool {
        self.expired_timestamp.is_none()
    }
}

impl ProducedPartition {
    /// The progress after the first append of a producer.
    pub(crate) const fn new(
        append: LastAppend,
        response: PduRef,
        expired_timestamp: Option<Timestamp>,
    ) -> ProducedPartition {
        ProducedPartition {
            first_offset: append.offset,
            first_response: response,
            expired_timestamp,
            last: append,
            log_start_offset: None,
            transaction: None,
        }
    }

    /// Merges the entries for the topic id and the topic name of one partition, by keeping the more recent entry.
    pub(crate) fn merge(&mut self, other: ProducedPartition) {
        if other.last.response.time > self.last.response.time {
            *self = other;
        }
    }

    /// Records an append as the `start` of a transaction, unless a transaction is already open in this partition.
    /// `last_end` is the PDU that ended the producer's previous transaction.
    pub(crate) fn record_transactional_append(&mut self, start: TransactionStart, last_end: PduId) {
        let is_open = self
            .transaction
            .is_some_and(|known| known.transactional_id == start.transactional_id && known.response > last_end);
        if !is_open {
            self.transaction = Some(start);
        }
    }
}
