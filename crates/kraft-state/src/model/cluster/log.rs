//! What the diagnosis keeps of a cluster's metadata log.
//!
//! It applies records in the order of their commits. Older ones, which a node that starts fetches later, only fill in what
//! is unknown. The records of a snapshot describe the state at its end, so they all count as the last record before that.

use kraft_protocol::util::{BoundedMap, Name, PduId, Timestamp};

use super::log_transactions::LogTransactions;
use crate::facts::LogEntry;
use crate::facts::image::MetadataChange;
use crate::facts::versions::MAX_FEATURES;

/// The finalized level of a feature.
#[derive(Clone, Copy, Debug)]
pub struct FinalizedLevel {
    /// The level.
    pub level: i16,
    /// The response with the record.
    pub pdu: PduId,
    offset: i64,
}

/// The content of a cluster's metadata log.
#[derive(Debug, Default)]
pub struct MetadataLog {
    /// The records that wait for the end of their transaction.
    pub(crate) transactions: LogTransactions<LogEntry>,
    /// The number of records that could not wait for that.
    pub(crate) evicted_from_transaction: u64,
    /// The number of records that could not wait for their commit.
    pub(crate) evicted_before_commit: u64,
    /// The offset after the last record that was applied.
    next_offset: i64,
    /// Whether that record was part of a snapshot, so that more with its offset may follow.
    is_in_snapshot: bool,
    /// The epoch and the offset of the last record that has named the voters.
    voters_at: (i32, i64),
    /// The first captured high watermark. The records before it are the state at that time, and not events.
    pub(crate) live_from: Option<i64>,
    /// Whether any record was applied.
    pub(crate) has_records: bool,
    /// Whether a broker has begun a controlled shutdown during the capture, and none was unfenced since.
    pub(crate) has_shutdown: bool,
    /// The finalized level of each feature.
    pub feature_levels: BoundedMap<Name, FinalizedLevel, MAX_FEATURES>,
    /// The PDU, and its time, with the record that says that the migration from ZooKeeper is waiting for brokers.
    pub waits_for_migration: Option<(PduId, Timestamp)>,
    /// The offset of the latest record about that migration.
    migration_offset: Option<i64>,
}

impl MetadataLog {
    /// Whether a record is later than those that were applied.
    const fn is_new(&self, entry: &LogEntry) -> bool {
        let continues_snapshot = entry.batch.is_in_snapshot && self.is_in_snapshot;
        entry.offset >= self.next_offset || (continues_snapshot && entry.offset == self.next_offset - 1)
    }

    /// Applies a committed record. Returns whether it is later than those so far.
    pub(crate) fn apply(&mut self, entry: &LogEntry) -> bool {
        self.has_records = true;
        let is_new = self.is_new(entry);
        if is_new {
            self.next_offset = entry.offset.saturating_add(1);
            self.is_in_snapshot = entry.batch.is_in_snapshot;
        }
        let (offset, response) = (entry.offset, entry.batch.response);
        match entry.change {
            MetadataChange::FeatureLevel(feature, level) => {
                let is_later =
                    |known: &FinalizedLevel| is_new || (known.offset < offset && !entry.batch.is_in_snapshot);
                if self.feature_levels.get(&feature).is_none_or(is_later) {
                    self.feature_levels.insert(
                        feature,
                        FinalizedLevel {
                            level,
                            pdu: response.pdu,
                            offset,
                        },
                    );
                }
            }
            MetadataChange::Migration { waits } if Some(offset) >= self.migration_offset => {
                self.migration_offset = Some(offset);
                if waits {
                    self.waits_for_migration.get_or_insert((response.pdu, response.time));
                } else {
                    self.waits_for_migration = None;
                }
            }
            _ => {}
        }
        is_new
    }

    /// Applies a record that names the voters. Returns whether it is the latest of them, and not from the log's history.
    pub(crate) fn apply_voters(&mut self, entry: &LogEntry) -> bool {
        self.has_records = true;
        let position = (entry.batch.epoch, entry.offset);
        let is_latest = position >= self.voters_at && self.is_new(entry);
        self.voters_at = self.voters_at.max(position);
        is_latest
    }
}
