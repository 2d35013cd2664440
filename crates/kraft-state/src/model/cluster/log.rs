//! The content of a cluster's metadata log, as far as it was captured.
//!
//! Several nodes fetch the same log, so a record may be captured many times. Each record is applied once, in offset
//! order, and a node that fetches old records later changes nothing. The records of a snapshot describe the state at
//! its end, so they all count as the last record before the end offset.

use kraft_protocol::util::{BoundedMap, ConnectionId, Name, PduId, Timestamp};

use crate::facts::versions::MAX_FEATURES;
use crate::facts::{LogEntry, LogRecord};

/// The end of the records that were applied.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AppliedEnd {
    /// The offset after the last record.
    next_offset: i64,
    /// The highest leader epoch of any record; `None` before the first.
    epoch: Option<i64>,
}

impl AppliedEnd {
    /// Whether records that end at `next_offset` were not applied yet. A later leader may reuse offsets that were not committed.
    fn precedes(self, next_offset: i64, epoch: i64) -> bool {
        next_offset > self.next_offset || self.epoch.is_some_and(|applied| epoch > applied)
    }

    /// Moves past records if they are new. Returns whether they were.
    pub(crate) fn advance_to(&mut self, next_offset: i64, epoch: i64) -> bool {
        let is_new = self.precedes(next_offset, epoch);
        if is_new {
            self.next_offset = next_offset;
            self.epoch = self.epoch.max(Some(epoch));
        }
        is_new
    }
}

/// The position up to which a metadata log has been applied. Several replicas fetch the same records.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogProgress {
    end: AppliedEnd,
    /// The connection of the last applied record, if that was part of a snapshot. All records of a snapshot count as
    /// the same offset, so more of them may follow.
    snapshot_connection: Option<ConnectionId>,
}

impl LogProgress {
    /// Whether a record has not been applied yet.
    pub fn is_new(&self, entry: &LogEntry, connection: ConnectionId) -> bool {
        if self.end.precedes(entry.offset.saturating_add(1), entry.epoch) {
            return true;
        }
        // The record may continue the snapshot that is being applied.
        entry.in_snapshot
            && self.snapshot_connection == Some(connection)
            && entry.offset.checked_add(1) == Some(self.end.next_offset)
    }

    /// Moves past a record if it is new. Returns whether it was.
    pub(crate) fn advance(&mut self, entry: &LogEntry, connection: ConnectionId) -> bool {
        if !self.is_new(entry, connection) {
            return false;
        }
        self.snapshot_connection = if entry.in_snapshot { Some(connection) } else { None };
        self.end.advance_to(entry.offset.saturating_add(1), entry.epoch);
        true
    }
}

/// The content of a cluster's metadata log.
#[derive(Debug, Default)]
pub struct MetadataLog {
    /// The position up to which records have been applied.
    pub progress: LogProgress,
    /// The position up to which the changes of partitions, topics, configs and ACLs have been applied.
    pub(crate) changes: AppliedEnd,
    /// The first captured high watermark. The records before it are the state at that time, and not events.
    pub(crate) live_from: Option<i64>,
    /// Whether any record was applied.
    pub(crate) has_records: bool,
    /// Whether a broker has begun a controlled shutdown during the capture, and none was unfenced since.
    pub(crate) has_shutdown: bool,
    /// The finalized level of each feature, and the PDU with the record.
    pub feature_levels: BoundedMap<Name, (i16, PduId), MAX_FEATURES>,
    /// The PDU, and its time, with the record that says that the migration from ZooKeeper is waiting for brokers.
    pub waits_for_migration: Option<(PduId, Timestamp)>,
}

impl MetadataLog {
    /// Applies a record in `pdu`. A record that is not new only fills in a feature that is still unknown.
    pub(crate) fn apply(&mut self, entry: &LogEntry, connection: ConnectionId, pdu: PduId) {
        self.has_records = true;
        let is_new = self.progress.advance(entry, connection);
        if let LogRecord::FeatureLevel { feature, level } = entry.record
            && (is_new || self.feature_levels.get(&feature).is_none())
        {
            self.feature_levels.insert(feature, (level, pdu));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_that_is_fetched_late_keeps_the_timestamp_of_its_controller() {
        let entry = |time_ms| LogEntry {
            record: LogRecord::Fenced {
                broker: 1,
                fenced: true,
            },
            offset: 7,
            epoch: 1,
            time_ms,
            in_snapshot: false,
        };
        let at = Timestamp::from_secs;
        assert_eq!(entry(9_000).written_at(at(1), at(55)), at(9));
        // A clock that runs ahead or behind, and no time at all.
        for time_ms in [56_000, 500, -1, i64::MAX, i64::MIN] {
            assert_eq!(entry(time_ms).written_at(at(1), at(55)), at(55));
        }
    }
}
