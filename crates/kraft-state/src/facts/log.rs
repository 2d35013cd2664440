//! What a response adds to the metadata log. Many followers fetch each record, but it is only new in one response.

use kraft_protocol::util::{PduRef, Timestamp};

use super::image::MetadataChange;

/// A record, and its position in the metadata log.
#[derive(Clone, Debug)]
pub struct LogEntry {
    /// The content.
    pub change: MetadataChange,
    /// The offset of the record. For a record of a snapshot, this is the last offset that the snapshot covers.
    pub(crate) offset: i64,
    /// What it shares with the other records of its batch.
    pub batch: LogBatchInfo,
}

/// The position of a batch in the metadata log, and where the capture has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBatchInfo {
    /// The epoch of the controller that wrote it.
    pub epoch: i32,
    /// The offset of its first record.
    pub(crate) offset: i64,
    /// Its timestamp in milliseconds since 1970; -1 if that is unknown. Kafka gives it to all its records.
    pub(crate) time_ms: i64,
    /// Whether it is part of a snapshot.
    pub(crate) is_in_snapshot: bool,
    /// The first response that has it.
    pub(crate) response: PduRef,
}

impl LogBatchInfo {
    /// Returns when the batch was written. A replica may fetch it much later.
    ///
    /// It is known to be from between `after` and its response. If the controller's clock contradicts that, the result is
    /// the time of the response.
    pub fn written_at(&self, after: Timestamp) -> Timestamp {
        let written = Timestamp::from_millis(self.time_ms);
        if (after..=self.response.time).contains(&written) {
            written
        } else {
            self.response.time
        }
    }
}

/// The records that matter for the diagnosis, and that a response is the first to have or to commit.
#[derive(Debug, Default)]
pub struct LogUpdates {
    /// The records about brokers and features that it has. A later leader may still replace them.
    pub fetched: Vec<LogEntry>,
    /// The records about elections and voters that it has. As in Kafka, these count before their commit.
    pub(crate) control: Vec<LogEntry>,
    /// The other records that count from now on: they are committed, and so is the end of their transaction.
    pub(crate) committed: Vec<LogEntry>,
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::PduId;

    use super::*;

    #[test]
    fn a_record_that_is_fetched_late_keeps_the_timestamp_of_its_controller() {
        let at = Timestamp::from_secs;
        let batch = |time_ms| LogBatchInfo {
            epoch: 1,
            offset: 7,
            time_ms,
            is_in_snapshot: false,
            response: PduRef {
                pdu: PduId(1),
                frame: 2,
                time: at(55),
            },
        };
        assert_eq!(batch(9_000).written_at(at(1)), at(9));
        // A clock that runs ahead or behind, and no time at all.
        for time_ms in [56_000, 500, -1, i64::MAX, i64::MIN] {
            assert_eq!(batch(time_ms).written_at(at(1)), at(55));
        }
    }
}
