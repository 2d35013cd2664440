//! What has changed in the capture, in order, each change with the PDU that shows it.
//!
//! The first pass writes it, when a message updates the state. A change that a rule reports is only in here if a lane of the timeline
//! needs it, because the finding says more. Of a repetition, only its PDU is stored, so that a filter can count it.

use super::process::ProcessNumber;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::cursor::Cursor;
use crate::bytes::name::Name;
use crate::bytes::pdu::PduId;
use crate::facts::client::ClientKey;
use crate::facts::quorum::{Vote, VoterChange};

/// The maximum number of different changes.
const MAX_CHANGES: usize = 100_000;

/// One round of requests for votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Round {
    /// The candidate.
    pub(crate) candidate: i32,
    /// The epoch.
    pub(crate) epoch: i32,
    /// Whether these are pre-votes, which do not change the epoch.
    pub(crate) pre_vote: bool,
}

impl From<Vote> for Round {
    fn from(Vote { candidate, epoch, pre_vote, .. }: Vote) -> Round {
        Round { candidate, epoch, pre_vote }
    }
}

/// A change of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum BrokerChange {
    /// It is fenced and catching up with the metadata log.
    CatchesUp,
    /// It has caught up but is still fenced.
    StaysFenced,
    /// It was running and is fenced now.
    Fenced,
    /// It is unfenced.
    Unfenced,
    /// It sends heartbeats, but its registration was not captured.
    Beats {
        /// Its broker epoch.
        epoch: i64,
    },
    /// It requests a controlled shutdown.
    AsksToShutDown,
    /// The controller allows it to shut down.
    ShutsDown,
    /// A record in the metadata log registers it.
    LogRegisters {
        /// The offset of the record.
        offset: i64,
    },
    /// A record in the metadata log fences or unfences it.
    LogFences {
        /// The offset of the record.
        offset: i64,
        /// Whether it was fenced.
        is_fenced: bool,
    },
    /// A record in the metadata log says that it shuts down.
    LogShutsDown {
        /// The offset of the record.
        offset: i64,
    },
    /// A record in the metadata log unregisters it.
    LogUnregisters {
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
    Registers(ProcessNumber),
    /// Its registration was accepted.
    Accepted(ProcessNumber),
    /// Its registration was refused.
    Refused {
        /// The process.
        process: ProcessNumber,
        /// The error code.
        error: i64,
    },
    /// A broker has changed.
    Broker(i32, BrokerChange),
    /// A group of consumers has changed.
    Group(Name, GroupChange),

    /// A node requests votes.
    Canvasses(Round),
    /// A vote was granted or refused.
    Votes {
        /// The round.
        vote: Round,
        /// The voter, if known.
        voter: Option<i32>,
        /// Whether the vote was granted.
        granted: bool,
    },
    /// There is a new leader.
    Leads {
        /// The node.
        node: i32,
        /// The epoch.
        epoch: i32,
        /// The previous leader, if it was another node.
        before: Option<i32>,
    },
    /// The leader has resigned. A rule tells it, but not each time, and a lane needs it.
    Resigns {
        /// The node.
        node: i32,
    },
    /// A node starts to read the metadata log.
    Fetches {
        /// The node.
        node: i32,
        /// The first offset that it requests.
        offset: i64,
    },
    /// A second process with the same `node.id` reads the metadata log.
    SecondFetches {
        /// The `node.id`.
        node: i32,
    },
    /// A node fetches a snapshot.
    Loads {
        /// The node.
        node: i32,
        /// The end offset of the snapshot.
        end: i64,
    },
    /// A change of the voters was requested.
    Voters {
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
    VotersRefused {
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
        use BrokerChange::{LogFences, LogRegisters, LogShutsDown, LogUnregisters};
        match self {
            Change::Broker(
                id,
                LogRegisters { .. } | LogFences { .. } | LogShutsDown { .. } | LogUnregisters { .. },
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
pub(crate) struct ChangeNumber(u32);

/// All changes of a capture.
#[derive(Debug, Default)]
pub struct Changes {
    changes: BoundedMap<ChangeNumber, Change, MAX_CHANGES>,
    numbers: BoundedMap<Change, ChangeNumber, MAX_CHANGES>,
    /// The number of the next new one.
    next: u32,
    /// In the order of the capture.
    entries: Vec<(PduId, ChangeNumber)>,
    /// Where the last search in `entries` ended.
    place: Cursor,
}

impl Changes {
    /// Adds what the newest PDU has changed, if anything.
    pub fn note(&mut self, pdu: PduId, change: Option<Change>) {
        let Some(change) = change else { return };
        if self.entries.len() == self.entries.capacity() {
            // Of a broker that tries again for days, nearly every message is here. Twice the memory at a time would be too much.
            self.entries.reserve_exact(self.entries.len() / 8 + 64);
        }
        let new = ChangeNumber(self.next);
        let number = if change.recurs() { new } else { *self.numbers.get_or(change, || new) };
        self.next += u32::from(number == new);
        self.changes.get_or(number, || change);
        self.entries.push((pdu, number));
    }

    /// What a PDU has changed.
    pub(crate) fn of(&self, pdu: PduId) -> impl Iterator<Item = (ChangeNumber, Change)> {
        let start = self.place.partition_point(&self.entries, |(of, _)| *of < pdu);
        let entries = self.entries[start..].iter().take_while(move |(of, _)| *of == pdu);
        entries.filter_map(|(_, number)| Some((*number, *self.changes.get(number)?)))
    }

    /// Forgets which PDUs have made the changes.
    pub(crate) fn forget_pdus(&mut self) {
        self.entries.clear();
    }

    /// The number of changes that had to make room.
    pub fn forgotten(&self) -> u64 {
        self.changes.forgotten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_of_a_broker_is_new_each_time() {
        let (mut changes, fetches) = (Changes::default(), Change::Fetches { node: 1, offset: 0 });
        let fenced = Change::Broker(1, BrokerChange::Fenced);
        (0..).zip([fetches, fenced, fetches, fenced]).for_each(|(pdu, change)| changes.note(PduId(pdu), Some(change)));
        let numbers = (0..5).flat_map(|pdu| changes.of(PduId(pdu))).map(|(number, _)| number.0);
        assert_eq!(numbers.collect::<Vec<_>>(), [0, 1, 0, 2]);
    }
}
