//! What has changed in the capture, in order, each change with the PDU that shows it.
//!
//! The first pass writes it, when a message updates the state. A change that a rule reports is only in here if a lane of the timeline
//! needs it, because the finding says more. Of a repetition, only its PDU is stored, so that a filter can count it.

use super::process::ProcessId;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::cursor::SearchCursor;
use crate::bytes::name::Name;
use crate::bytes::pdu::PduId;
use crate::facts::client::ClientKey;
use crate::facts::quorum::{Vote, VoterChange};

/// The maximum number of different changes.
const MAX_CHANGES: usize = 100_000;

/// One round of requests for votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ElectionRound {
    /// The candidate.
    pub(crate) candidate: i32,
    /// The epoch.
    pub(crate) epoch: i32,
    /// Whether these are pre-votes, which do not change the epoch.
    pub(crate) pre_vote: bool,
}

impl From<Vote> for ElectionRound {
    fn from(
        Vote {
            candidate,
            epoch,
            pre_vote,
            ..
        }: Vote,
    ) -> ElectionRound {
        ElectionRound {
            candidate,
            epoch,
            pre_vote,
        }
    }
}

/// A change of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum BrokerChange {
    /// It is fenced and catching up with the metadata log.
    CatchingUp,
    /// It has caught up but is still fenced.
    StillFenced,
    /// It was running and is fenced now.
    Fenced,
    /// It is unfenced.
    Unfenced,
    /// It sends heartbeats, but its registration was not captured.
    FirstHeartbeat {
        /// Its broker epoch.
        epoch: i64,
    },
    /// It requests a controlled shutdown.
    ShutdownRequested,
    /// The controller allows it to shut down.
    ShutdownGranted,
    /// A record in the metadata log registers it.
    RegisteredInLog {
        /// The offset of the record.
        offset: i64,
    },
    /// A record in the metadata log fences or unfences it.
    FencingInLog {
        /// The offset of the record.
        offset: i64,
        /// Whether it was fenced.
        is_fenced: bool,
    },
    /// A record in the metadata log says that it shuts down.
    ShutdownInLog {
        /// The offset of the record.
        offset: i64,
    },
    /// A record in the metadata log unregisters it.
    UnregisteredInLog {
        /// The offset of the record.
        offset: i64,
    },
}

/// A change of a group of consumers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum GroupChange {
    /// A client has joined it.
    Joined(ClientKey),
    /// A client leaves it.
    Left(ClientKey),
    /// Its partitions were distributed anew.
    Rebalanced,
}

/// A change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Change {
    /// A process of a broker requests registration.
    RegistrationRequested(ProcessId),
    /// Its registration was accepted.
    RegistrationAccepted(ProcessId),
    /// Its registration was refused.
    RegistrationRejected {
        /// The process.
        process: ProcessId,
        /// The error code.
        error: i64,
    },
    /// A broker has changed.
    Broker(i32, BrokerChange),
    /// A group of consumers has changed.
    Group(Name, GroupChange),

    /// A node requests votes.
    VoteRequested(ElectionRound),
    /// A vote was granted or refused.
    VoteCast {
        /// The round.
        vote: ElectionRound,
        /// The voter, if known.
        voter: Option<i32>,
        /// Whether the vote was granted.
        granted: bool,
    },
    /// There is a new leader.
    LeaderElected {
        /// The node.
        node: i32,
        /// The epoch.
        epoch: i32,
        /// The previous leader, if it was another node.
        before: Option<i32>,
    },
    /// The leader has resigned. A rule tells it, but not each time, and a lane needs it.
    LeaderResigned {
        /// The node.
        node: i32,
    },
    /// A node starts to read the metadata log.
    FetchStarted {
        /// The node.
        node: i32,
        /// The first offset that it requests.
        offset: i64,
    },
    /// A second process with the same `node.id` reads the metadata log.
    DuplicateFetchStarted {
        /// The `node.id`.
        node: i32,
    },
    /// A node fetches a snapshot.
    SnapshotRequested {
        /// The node.
        node: i32,
        /// The end offset of the snapshot.
        end: i64,
    },
    /// A change of the voters was requested.
    VoterChangeRequested {
        /// The voter.
        node: i32,
        /// The type of change.
        change: VoterChange,
    },
    /// A change of the voters succeeded.
    VotersChanged {
        /// The voter.
        node: i32,
        /// The type of change.
        change: VoterChange,
    },
    /// A change of the voters failed.
    VoterChangeRejected {
        /// The voter.
        node: i32,
        /// The type of change.
        change: VoterChange,
        /// The error code.
        error: i64,
    },
}

impl Change {
    /// The broker that has changed, if a record of the metadata log says so.
    pub(crate) const fn logged_broker(self) -> Option<i32> {
        use BrokerChange::{FencingInLog, RegisteredInLog, ShutdownInLog, UnregisteredInLog};
        match self {
            Change::Broker(
                id,
                RegisteredInLog { .. } | FencingInLog { .. } | ShutdownInLog { .. } | UnregisteredInLog { .. },
            ) => Some(id),
            _ => None,
        }
    }

    /// Whether the same change may happen again, so that it is worth telling again.
    const fn recurs(self) -> bool {
        matches!(self, Change::Broker(..))
    }
}

/// The number of a change. Its repetitions have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ChangeId(u32);

/// All changes of a capture.
#[derive(Debug, Default)]
pub struct Changes {
    changes: BoundedMap<ChangeId, Change, MAX_CHANGES>,
    numbers: BoundedMap<Change, ChangeId, MAX_CHANGES>,
    /// The number of the next new one.
    next: u32,
    /// In the order of the capture.
    entries: Vec<(PduId, ChangeId)>,
    /// Where the last search in `entries` ended.
    place: SearchCursor,
}

impl Changes {
    /// Adds what the newest PDU has changed, if anything.
    pub fn record(&mut self, pdu: PduId, change: Option<Change>) {
        let Some(change) = change else { return };
        if self.entries.len() == self.entries.capacity() {
            // Of a broker that tries again for days, nearly every message is here. Twice the memory at a time would be too much.
            self.entries.reserve_exact(self.entries.len() / 8 + 64);
        }
        let new = ChangeId(self.next);
        let number = if change.recurs() {
            new
        } else {
            *self.numbers.get_or_insert_with(change, || new)
        };
        self.next += u32::from(number == new);
        self.changes.get_or_insert_with(number, || change);
        self.entries.push((pdu, number));
    }

    /// What a PDU has changed.
    pub(crate) fn caused_by(&self, pdu: PduId) -> impl Iterator<Item = (ChangeId, Change)> {
        let start = self.place.partition_point(&self.entries, |(of, _)| *of < pdu);
        let entries = self.entries[start..].iter().take_while(move |(of, _)| *of == pdu);
        entries.filter_map(|(_, number)| Some((*number, *self.changes.get(number)?)))
    }

    /// Forgets which PDUs have made the changes.
    pub(crate) fn evict_pdus(&mut self) {
        self.entries.clear();
    }

    /// The number of changes that had to make room.
    pub fn evicted(&self) -> u64 {
        self.changes.evictions()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_of_a_broker_is_new_each_time() {
        let mut changes = Changes::default();
        let fetches = Change::FetchStarted { node: 1, offset: 0 };
        let fenced = Change::Broker(1, BrokerChange::Fenced);
        (0..)
            .zip([fetches, fenced, fetches, fenced])
            .for_each(|(pdu, change)| changes.record(PduId(pdu), Some(change)));
        let numbers = (0..5)
            .flat_map(|pdu| changes.caused_by(PduId(pdu)))
            .map(|(number, _)| number.0);
        assert_eq!(numbers.collect::<Vec<_>>(), [0, 1, 0, 2]);
    }
}
