//! The content of a cluster's metadata log, as far as it was captured.
//!
//! Several nodes read the same log, so a record may be captured many times. Each record is processed once, in the order of the
//! offsets. A node that reads old records later changes nothing. The records of a snapshot describe the state at its end, so
//! they all count as the last record before the end offset.

use foldhash::HashMap;
use smallvec::SmallVec;

use super::MAX_FEATURES;
use super::broker::{Directories, Origin};
use super::machine::Machine;
use super::text::Text;
use crate::bytes::pdu::{ConnectionId, PduId};

/// The content of a record.
#[derive(Clone, Debug, PartialEq)]
pub enum LogRecord {
    /// A broker was registered.
    Registered {
        /// The broker.
        broker: i32,
        /// Its incarnation id.
        incarnation: [u8; 16],
        /// Its epoch.
        epoch: i64,
        /// Its first listener.
        listener: Machine,
        /// Whether it is fenced.
        fenced: bool,
        /// Its log directories.
        directories: Directories,
    },
    /// A broker was fenced or unfenced.
    Fenced {
        /// The broker.
        broker: i32,
        /// Whether it is fenced now.
        fenced: bool,
    },
    /// A broker started a controlled shutdown.
    ShuttingDown {
        /// The broker.
        broker: i32,
    },
    /// A broker was unregistered.
    Unregistered {
        /// The broker.
        broker: i32,
    },
    /// A feature level was finalized.
    Level {
        /// The feature.
        feature: Text,
        /// Its level.
        level: i16,
    },
    /// A node won an election. This is the first control record that a new leader writes.
    Elected {
        /// The node.
        leader: i32,
        /// The voters.
        voters: Voters,
        /// The voters that voted for it.
        granting: Voters,
    },
    /// The set of voters changed (a control record).
    Voters {
        /// The voters.
        voters: Voters,
    },
    /// The migration from ZooKeeper has reached another step.
    Migration {
        /// Whether the controller waits for brokers to register.
        waits: bool,
    },
    /// A topic was created.
    Topic {
        /// Its name.
        name: Text,
        /// Its id.
        id: [u8; 16],
    },
}

/// The ids of voters.
pub type Voters = SmallVec<[i32; 8]>;

/// A record and its position.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// The content.
    pub told: LogRecord,
    /// Its offset in the log.
    pub offset: i64,
    /// The epoch of the controller that wrote it.
    pub epoch: i64,
    /// When the controller wrote it, in milliseconds since the epoch; -1 if that is unknown.
    pub time_ms: i64,
    /// Whether it is in a snapshot.
    pub in_snapshot: bool,
}

impl Entry {
    /// Returns when the record was written, in nanoseconds. Replicas may read it much later, at `seen_ns`. The clock of the
    /// controller is ignored if it contradicts the capture: the record was written after `after_ns`, and before it was seen.
    pub fn written_ns(&self, after_ns: i64, seen_ns: i64) -> i64 {
        let written = self.time_ms.saturating_mul(1_000_000);
        if (after_ns..=seen_ns).contains(&written) { written } else { seen_ns }
    }
}

/// The state of a broker according to the log.
#[derive(Clone, Debug)]
pub struct Logged {
    /// Its incarnation id.
    pub incarnation: [u8; 16],
    /// Its epoch.
    pub epoch: i64,
    /// Its first listener, and the PDU with its registration.
    pub registered: (Origin, PduId),
    /// Whether it is fenced.
    pub fenced: bool,
    /// Whether it is shutting down.
    pub shutting_down: bool,
    /// Whether it was unregistered.
    pub unregistered: bool,
    /// The offset of the last record about the broker.
    pub offset: i64,
    /// The PDU with that record.
    pub seen: PduId,
}

/// The maximum number of brokers per cluster.
const MAX_BROKERS: usize = 100_000;

/// How far a metadata log has been learned. Several replicas read the same records.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogProgress {
    /// The offset after the last learned record.
    next: i64,
    /// The connection of that record if it was part of a snapshot. All records of a snapshot count as the same offset, so more of
    /// them may follow.
    snapshot: Option<ConnectionId>,
}

impl LogProgress {
    /// Returns whether a record is new.
    pub fn is_new(&self, entry: &Entry, connection: ConnectionId) -> bool {
        let goes_on = entry.in_snapshot && self.snapshot == Some(connection);
        entry.offset >= self.next || (goes_on && entry.offset.checked_add(1) == Some(self.next))
    }

    /// Learns a record if it is new. Returns whether it is.
    pub fn learn(&mut self, entry: &Entry, connection: ConnectionId) -> bool {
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
pub struct Log {
    /// Which records have been learned.
    pub progress: LogProgress,
    /// Brokers by their ids.
    pub brokers: HashMap<i32, Logged>,
    /// The finalized level of each feature, and the PDU with the record.
    pub levels: HashMap<Text, (i16, PduId)>,
    /// The record that says that the migration from ZooKeeper waits for brokers, and its time.
    pub waits_for_migration: Option<(PduId, i64)>,
}

impl Log {
    /// Whether a level is newer than the known one, or the first for this feature.
    fn takes_level(&self, feature: Text, is_new: bool) -> bool {
        let is_known = self.levels.contains_key(&feature);
        if is_known { is_new } else { self.levels.len() < MAX_FEATURES }
    }

    /// Processes a record.
    pub fn learn(&mut self, entry: &Entry, connection: ConnectionId, seen: PduId) {
        let is_new = self.progress.learn(entry, connection);
        match &entry.told {
            LogRecord::Registered { broker, incarnation, epoch, listener, fenced, .. } => {
                let logged = Logged {
                    incarnation: *incarnation,
                    epoch: *epoch,
                    registered: (Origin { listener: *listener, client: None }, seen),
                    fenced: *fenced,
                    shutting_down: false,
                    unregistered: false,
                    offset: entry.offset,
                    seen,
                };
                // An old record is still useful if nothing is known about the broker.
                if is_new || !self.brokers.contains_key(broker) {
                    self.remember(*broker, logged);
                }
            }
            LogRecord::Fenced { broker, fenced } if is_new => self.change(*broker, entry.offset, seen, |known| {
                (known.fenced, known.shutting_down) = (*fenced, known.shutting_down && *fenced);
            }),
            LogRecord::ShuttingDown { broker } if is_new => {
                self.change(*broker, entry.offset, seen, |known| known.shutting_down = true);
            }
            LogRecord::Unregistered { broker } if is_new => {
                self.change(*broker, entry.offset, seen, |known| known.unregistered = true);
            }
            LogRecord::Level { feature, level } if self.takes_level(*feature, is_new) => {
                self.levels.insert(*feature, (*level, seen));
            }
            _ => {}
        }
    }

    fn remember(&mut self, broker: i32, logged: Logged) {
        if self.brokers.len() < MAX_BROKERS || self.brokers.contains_key(&broker) {
            self.brokers.insert(broker, logged);
        }
    }

    fn change(&mut self, broker: i32, offset: i64, seen: PduId, change: impl FnOnce(&mut Logged)) {
        if let Some(known) = self.brokers.get_mut(&broker) {
            change(known);
            (known.offset, known.seen) = (offset, seen);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_that_is_read_late_was_written_when_its_controller_says() {
        let entry = |time_ms| Entry {
            told: LogRecord::Fenced { broker: 1, fenced: true },
            offset: 7,
            epoch: 1,
            time_ms,
            in_snapshot: false,
        };
        let second = 1_000_000_000;
        assert_eq!(entry(9_000).written_ns(second, 55 * second), 9 * second);
        // A clock that runs ahead or behind, and no time at all.
        for time_ms in [56_000, 500, -1, i64::MAX, i64::MIN] {
            assert_eq!(entry(time_ms).written_ns(second, 55 * second), 55 * second);
        }
    }
}
