//! The content of a cluster's metadata log, as far as it was captured.
//!
//! Several nodes read the same log, so a record may be captured many times. Each record is processed once, in the order of the
//! offsets. A node that reads old records later changes nothing. The records of a snapshot describe the state at its end, so
//! they all count as the last record before the end offset.

use super::broker::BrokerStatus;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::time::Timestamp;
use crate::facts::log::{LogEntry, LogRecord};
use crate::facts::registration::RegistrationOrigin;
use crate::facts::versions::MAX_FEATURES;

/// The state of a broker according to the log.
#[derive(Clone, Debug)]
pub struct LoggedBroker {
    /// Its incarnation id.
    pub(crate) incarnation: [u8; 16],
    /// Its epoch.
    pub epoch: i64,
    /// Its first listener, and the PDU with its registration.
    pub(crate) registered: (RegistrationOrigin, PduId),
    /// Whether it is fenced.
    pub(crate) fenced: bool,
    /// Whether it is shutting down.
    pub(crate) shutting_down: bool,
    /// Whether it was unregistered.
    pub unregistered: bool,
    /// The offset of the last record about the broker.
    pub(crate) offset: i64,
    /// The PDU with that record.
    pub pdu: PduId,
}

/// The maximum number of brokers per cluster.
const MAX_BROKERS: usize = 100_000;

/// How far a metadata log has been learned. Several replicas read the same records.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogProgress {
    /// The offset after the last learned record.
    next: i64,
    /// The connection of that record if it was part of a snapshot. All records of a snapshot count as the same offset, so more of
    /// them may follow.
    snapshot: Option<ConnectionId>,
}

impl LogProgress {
    /// Returns whether a record is new.
    pub(crate) fn is_new(&self, entry: &LogEntry, connection: ConnectionId) -> bool {
        let goes_on = entry.in_snapshot && self.snapshot == Some(connection);
        entry.offset >= self.next || (goes_on && entry.offset.checked_add(1) == Some(self.next))
    }

    /// Learns a record if it is new. Returns whether it is.
    pub(crate) fn advance(&mut self, entry: &LogEntry, connection: ConnectionId) -> bool {
        let is_new = self.is_new(entry, connection);
        if is_new {
            self.snapshot = entry.in_snapshot.then_some(connection);
            self.next = entry.offset.saturating_add(1);
        }
        is_new
    }
}

/// The content of a cluster's metadata log.
#[derive(Debug, Default)]
pub struct MetadataLog {
    /// Which records have been learned.
    pub(crate) progress: LogProgress,
    /// The offset from which on changes of partitions are new.
    pub(crate) next_isr_offset: i64,
    /// Brokers by their ids.
    pub brokers: BoundedMap<i32, LoggedBroker, MAX_BROKERS>,
    /// The finalized level of each feature, and the PDU with the record.
    pub feature_levels: BoundedMap<Name, (i16, PduId), MAX_FEATURES>,
    /// The record that says that the migration from ZooKeeper waits for brokers, and its time.
    pub(crate) waits_for_migration: Option<(PduId, Timestamp)>,
}

impl MetadataLog {
    /// Processes a record.
    pub(crate) fn apply(&mut self, entry: &LogEntry, connection: ConnectionId, seen: PduId) {
        let is_new = self.progress.advance(entry, connection);
        match &entry.record {
            LogRecord::Registered {
                broker,
                incarnation,
                epoch,
                listener,
                fenced,
                ..
            } => {
                let logged = LoggedBroker {
                    incarnation: *incarnation,
                    epoch: *epoch,
                    registered: (
                        RegistrationOrigin {
                            listener: *listener,
                            sender: Endpoint::UNKNOWN,
                        },
                        seen,
                    ),
                    fenced: *fenced,
                    shutting_down: false,
                    unregistered: false,
                    offset: entry.offset,
                    pdu: seen,
                };
                // An old record is still useful if nothing is known about the broker.
                if is_new || self.brokers.get(broker).is_none() {
                    self.brokers.insert(*broker, logged);
                }
            }
            LogRecord::Fenced { broker, fenced } if is_new => self.change(*broker, entry.offset, seen, |known| {
                known.fenced = *fenced;
                known.shutting_down = known.shutting_down && *fenced;
            }),
            LogRecord::ShuttingDown { broker } if is_new => {
                self.change(*broker, entry.offset, seen, |known| known.shutting_down = true);
            }
            LogRecord::Unregistered { broker } if is_new => {
                self.change(*broker, entry.offset, seen, |known| known.unregistered = true);
            }
            LogRecord::FeatureLevel { feature, level } if is_new || self.feature_levels.get(feature).is_none() => {
                self.feature_levels.insert(*feature, (*level, seen));
            }
            _ => {}
        }
    }

    fn change(&mut self, broker: i32, offset: i64, seen: PduId, change: impl FnOnce(&mut LoggedBroker)) {
        if let Some(known) = self.brokers.get_mut(&broker) {
            change(known);
            known.offset = offset;
            known.pdu = seen;
        }
    }
}

impl LoggedBroker {
    /// The state of the broker.
    pub(crate) fn status(&self) -> BrokerStatus {
        match self {
            LoggedBroker { unregistered: true, .. } => BrokerStatus::Gone,
            LoggedBroker {
                shutting_down: true, ..
            } => BrokerStatus::ShuttingDown,
            LoggedBroker { fenced: true, .. } => BrokerStatus::Fenced,
            _ => BrokerStatus::Running,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_that_is_read_late_was_written_when_its_controller_says() {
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
