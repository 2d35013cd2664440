//! What the diagnosis keeps of a cluster's metadata log.
//!
//! It applies records in the order of their commits. Older ones, which a node that starts fetches later, only fill in what
//! is unknown. The records of a snapshot describe the state at its end, so they all count as the last record before that.

use std::ops::Range;

use kraft_protocol::util::{BoundedMap, Name, PduId, Timestamp, limits};

use crate::facts::LogEntry;
use crate::facts::image::MetadataChange;
use crate::facts::versions::MAX_FEATURES;

/// Committed batches that follow each other, and the transaction that is open at their end.
#[derive(Debug, Default)]
pub(crate) struct BatchRun {
    next_offset: i64,
    transaction: Option<Vec<LogEntry>>,
}

impl BatchRun {
    /// Adds those records of the next batch to `out` that no transaction holds back, or whose transaction it ends. A
    /// transaction that is too large to hold is released in parts, before its outcome is known.
    pub(crate) fn release(
        &mut self,
        offsets: Range<i64>,
        entries: impl Iterator<Item = LogEntry>,
        out: &mut Vec<LogEntry>,
    ) {
        if offsets.start != self.next_offset {
            // The missing records may have ended it in either way.
            self.transaction = None;
        }
        self.next_offset = offsets.end;
        for entry in entries {
            match (&entry.change, &mut self.transaction) {
                (MetadataChange::Transaction(mark), open) => out.extend(mark.apply(open)),
                (_, Some(held)) => {
                    // The oldest go first, because a record that follows a later one only fills in what is unknown.
                    if held.len() >= limits::UNANCHORED_CHANGES {
                        out.append(held);
                    }
                    held.push(entry);
                }
                (_, None) => out.push(entry),
            }
        }
    }
}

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
    /// The batches at the end of the log, and the older ones that a node fetches meanwhile.
    latest_run: BatchRun,
    older_run: BatchRun,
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
    /// The run that a committed batch belongs to, and whether that is the latest.
    pub(crate) const fn run_of(&mut self, first_offset: i64) -> (&mut BatchRun, bool) {
        if first_offset >= self.latest_run.next_offset {
            (&mut self.latest_run, true)
        } else {
            (&mut self.older_run, false)
        }
    }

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

#[cfg(test)]
mod tests {
    use kraft_protocol::util::PduRef;

    use super::*;
    use crate::facts::LogBatchInfo;
    use crate::facts::image::TransactionMark;

    #[test]
    fn a_transaction_that_is_too_large_to_hold_keeps_the_order_of_its_records() {
        let batch = LogBatchInfo {
            epoch: 1,
            offset: 0,
            time_ms: 0,
            is_in_snapshot: false,
            response: PduRef {
                pdu: PduId(1),
                frame: 2,
                time: Timestamp::from_secs(1),
            },
        };
        let last = limits::UNANCHORED_CHANGES as i64 + 10;
        let entries = (0..=last).map(|offset| {
            let change = match offset {
                0 => MetadataChange::Transaction(TransactionMark::Begin),
                _ if offset == last => MetadataChange::Transaction(TransactionMark::End),
                _ => MetadataChange::TopicRemoved([0; 16]),
            };
            LogEntry { change, offset, batch }
        });
        let mut released = Vec::new();
        BatchRun::default().release(0..last + 1, entries, &mut released);
        assert!(released.iter().map(|entry| entry.offset).eq(1..last));
    }
}
