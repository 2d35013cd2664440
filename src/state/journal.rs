//! The journal: what has changed in the capture, in order, each change with the PDU that shows it.
//!
//! The first pass writes it, when a message updates the state. Tables read it. A change that a rule reports is not in here,
//! because the finding says more. The number of changes is limited. Of a repetition, only its PDU is stored, so that a filter can count
//! it.

use foldhash::HashMap;

use super::process::ProcessNumber;
use super::quorum::{Vote, VoterChange};
use super::text::Text;
use super::topics::Target;
use crate::bytes::cursor::Follower;
use crate::bytes::pdu::PduId;

/// The maximum number of different changes. Later ones are only counted.
const MAX_CHANGES: usize = 100_000;

/// One round of requests for votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Round {
    /// The candidate.
    pub candidate: i32,
    /// The epoch.
    pub epoch: i32,
    /// Whether these are pre-votes, which do not change the epoch.
    pub pre_vote: bool,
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

/// A change of a group of consumers. Clients are known by their client id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum GroupChange {
    /// A client has joined it.
    Joined(Option<Text>),
    /// A client leaves it.
    Left(Option<Text>),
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
    Group(Text, GroupChange),
    /// A client can use a topic or partition that was refused to it.
    Served {
        /// Its client id.
        client: Text,
        /// The topic or partition.
        target: Target,
        /// The time since the first refusal.
        after_ms: u32,
    },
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
    pub const fn logged_broker(self) -> Option<i32> {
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
pub struct ChangeNumber(u32);

/// All changes of a capture.
#[derive(Debug, Default)]
pub struct Journal {
    changes: Vec<Change>,
    numbers: HashMap<Change, ChangeNumber>,
    /// In the order of the capture.
    entries: Vec<(PduId, ChangeNumber)>,
    /// Where the last search in `entries` ended.
    place: Follower,
    missing: u32,
}

impl Journal {
    /// Adds what the newest PDU has changed, if anything.
    pub fn note(&mut self, pdu: PduId, change: Option<Change>) {
        let Some(change) = change else { return };
        if self.entries.len() == self.entries.capacity() {
            // Of a broker that tries again for days, nearly every message is here. Twice the memory at a time would be too much.
            self.entries.reserve_exact(self.entries.len() / 8 + 64);
        }
        let known = self.numbers.get(&change).copied().filter(|_| !change.recurs());
        match known {
            None if self.changes.len() >= MAX_CHANGES => self.missing = self.missing.saturating_add(1),
            None => {
                let number = ChangeNumber(self.changes.len() as u32);
                self.changes.push(change);
                if !change.recurs() {
                    self.numbers.insert(change, number);
                }
                self.entries.push((pdu, number));
            }
            Some(number) => self.entries.push((pdu, number)),
        }
    }

    /// What a PDU has changed.
    pub fn of(&self, pdu: PduId) -> impl Iterator<Item = (ChangeNumber, Change)> {
        let start = self.place.partition_point(&self.entries, |(of, _)| *of < pdu);
        let entries = self.entries[start..].iter().take_while(move |(of, _)| *of == pdu);
        entries.map(|(_, number)| (*number, self.changes[number.0 as usize]))
    }

    /// The number of changes that are not stored, because there were too many before.
    pub fn missing(&self) -> u32 {
        self.missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fetches(node: i32) -> Option<Change> {
        Some(Change::Fetches { node, offset: 0 })
    }

    #[test]
    fn changes_are_found_by_their_message() {
        let mut journal = Journal::default();
        for (pdu, change) in [(3, fetches(1)), (3, fetches(2)), (4, None), (5, fetches(1))] {
            journal.note(PduId(pdu), change);
        }
        let of = |pdu| journal.of(PduId(pdu)).map(|(number, _)| number.0).collect::<Vec<_>>();
        assert_eq!([2, 3, 4, 5, 3].map(of), [vec![], vec![0, 1], vec![], vec![0], vec![0, 1]]);
    }

    #[test]
    fn a_broker_that_is_fenced_again_is_another_change() {
        let mut journal = Journal::default();
        [3, 4].into_iter().for_each(|pdu| journal.note(PduId(pdu), Some(Change::Broker(1, BrokerChange::Fenced))));
        assert_eq!(journal.of(PduId(4)).map(|(number, _)| number.0).collect::<Vec<_>>(), [1]);
    }

    #[test]
    fn changes_beyond_the_limit_are_counted() {
        let mut journal = Journal::default();
        (0..MAX_CHANGES as i32 + 7).for_each(|node| journal.note(PduId(node as u32), fetches(node)));
        assert_eq!((journal.changes.len(), journal.missing()), (MAX_CHANGES, 7));
        journal.note(PduId(u32::MAX), fetches(1));
        assert_eq!(journal.of(PduId(u32::MAX)).count(), 1, "what is known can still repeat");
    }
}
