//! The state changes in a capture, in order, each with the PDU that shows it.
//!
//! The first pass records a change when a message updates the state. A change that a check reports is only recorded if a
//! lane of the timeline needs it, because the finding says more. For a repeated change only the PDU is stored, so that
//! a filter can count it.

use foldhash::HashSet;
use kraft_protocol::util::{BoundedMap, Cache, Name, Overflow, PduId, PduRef, SearchCursor, TimeDelta, limits};

use crate::facts::{ClientKey, Vote, VoterChange};
use crate::model::ids::ProcessId;

/// One round of requests for votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ElectionRound {
    /// The `node.id` of the node that wants to lead.
    pub candidate: i32,
    /// The epoch in the Vote requests.
    pub epoch: i32,
    /// Whether these are pre-votes, which do not change the epoch.
    pub pre_vote: bool,
}

impl From<Vote> for ElectionRound {
    fn from(vote: Vote) -> ElectionRound {
        ElectionRound {
            candidate: vote.candidate,
            epoch: vote.epoch,
            pre_vote: vote.pre_vote,
        }
    }
}

/// A change in the status of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum BrokerChange {
    /// The broker is fenced and catching up with the metadata log.
    CatchingUp,
    /// The broker has caught up but is still fenced.
    StillFenced,
    /// The broker was running and is fenced now.
    Fenced,
    /// The broker is unfenced.
    Unfenced,
    /// The broker sends heartbeats, but its registration was not captured.
    FirstHeartbeat {
        /// The broker epoch.
        epoch: i64,
    },
    /// A new process has registered, and no controlled shutdown of the previous one was seen.
    NewProcess,
    /// The broker requests a controlled shutdown.
    ShutdownRequested,
    /// The controller allows the broker to shut down.
    ShutdownGranted,
    /// The broker is unfenced again after a controlled shutdown.
    Restarted {
        /// The time since the shutdown began.
        downtime: TimeDelta,
    },
    /// A record in the metadata log registers the broker.
    RegisteredInLog {
        /// The offset of the record.
        offset: i64,
    },
    /// A record in the metadata log fences or unfences the broker.
    FencingInLog {
        /// The offset of the record.
        offset: i64,
        /// Whether the broker is fenced now.
        is_fenced: bool,
    },
    /// A record in the metadata log puts the broker into controlled shutdown.
    ShutdownInLog {
        /// The offset of the record.
        offset: i64,
    },
    /// A record in the metadata log unregisters the broker.
    UnregisteredInLog {
        /// The offset of the record.
        offset: i64,
    },
    /// A record in the metadata log fences or unregisters the broker, but its status stays. The timeline lists the
    /// finding of the record in its place.
    UnchangedInLog,
}

/// A change in a consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum GroupChange {
    /// A client has joined the group.
    Joined(ClientKey),
    /// A client leaves the group.
    Left(ClientKey),
    /// The group has rebalanced.
    Rebalanced,
}

/// Identifies the details of a change of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClusterChangeId(pub(super) u32);

/// A change in the state of a broker, a consumer group or the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Change {
    /// A broker process requests registration.
    RegistrationRequested(ProcessId),
    /// The controller has accepted the registration of a broker process.
    RegistrationAccepted(ProcessId),
    /// The controller has rejected the registration of a broker process.
    RegistrationRejected {
        /// The process that has sent the registration.
        process: ProcessId,
        /// The error code.
        error: i64,
    },
    /// The status of the broker with this id has changed.
    Broker(i32, BrokerChange),
    /// The consumer group with this name has changed.
    Group(Name, GroupChange),
    /// A topic, a partition, a config, an ACL or the voters have changed.
    Cluster(ClusterChangeId),
    /// The topic with this name was deleted and created again.
    TopicRecreated(Name),
    /// The metadata log gives this feature this level.
    LevelFinalized(Name, i16),

    /// A node requests votes.
    VoteRequested(ElectionRound),
    /// A vote was granted or rejected.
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
        /// The `node.id` of the new leader.
        node: i32,
        /// The epoch in which that node leads.
        epoch: i32,
        /// The previous leader, if it was another node.
        before: Option<i32>,
        /// Whether the capture shows an earlier leader, or the election. Otherwise, the node may have led all along.
        is_new: bool,
    },
    /// The leader has resigned. A check reports this too, but not every time, and the timeline needs each one.
    LeaderResigned {
        /// The `node.id` of the former leader.
        node: i32,
    },
    /// A node starts to fetch the metadata log.
    FetchStarted {
        /// The `node.id` of the voter or observer.
        node: i32,
        /// The first offset that it requests.
        offset: i64,
    },
    /// A second process with the same `node.id` fetches the metadata log.
    DuplicateFetchStarted {
        /// The `node.id`.
        node: i32,
    },
    /// A node fetches a snapshot.
    SnapshotRequested {
        /// The `node.id` of the voter or observer.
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
    /// The id of the broker that has changed, or `None` if the change does not come from a metadata record.
    pub const fn broker_record(self) -> Option<i32> {
        use BrokerChange::{FencingInLog, RegisteredInLog, ShutdownInLog, UnchangedInLog, UnregisteredInLog};
        match self {
            Change::Broker(
                id,
                RegisteredInLog { .. }
                | FencingInLog { .. }
                | ShutdownInLog { .. }
                | UnregisteredInLog { .. }
                | UnchangedInLog,
            ) => Some(id),
            _ => None,
        }
    }

    /// Whether each occurrence is a change of its own, and not a repetition of an equal earlier change.
    const fn is_always_new(self) -> bool {
        matches!(
            self,
            Change::Broker(..) | Change::Cluster(_) | Change::TopicRecreated(_) | Change::LevelFinalized(..)
        )
    }
}

/// Identifies a change. Repetitions of a change have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ChangeId(u32);

/// All changes of a capture.
#[derive(Debug, Default)]
pub struct Changes {
    by_id: BoundedMap<ChangeId, Change, { limits::CHANGES }>,
    ids: Cache<Change, ChangeId, { limits::CHANGES }>,
    /// The time and the evidence of the changes that may have happened before the PDU that shows them.
    origins: Cache<ChangeId, PduRef, { limits::CHANGES }>,
    /// The last response that has committed metadata records.
    last_commit: Option<PduId>,
    next_id: u32,
    /// Each change with the PDU that shows it, in capture order.
    entries: Vec<(PduId, ChangeId)>,
    /// The position at which the last search in `entries` ended.
    cursor: SearchCursor,
}

impl Changes {
    /// Records a change that `pdu` shows. `pdu` must be the newest PDU.
    pub fn record(&mut self, pdu: PduId, change: Change) {
        if self.entries.len() == self.entries.capacity() {
            // If a broker retries for days, nearly every message ends up here. Doubling the capacity would waste too
            // much memory.
            self.entries.reserve_exact(self.entries.len() / 8 + 64);
        }

        let new_id = ChangeId(self.next_id);
        let id = if change.is_always_new() {
            new_id
        } else {
            *self.ids.get_or_insert_with(change, || new_id)
        };
        if id == new_id {
            self.next_id += 1;
        }
        self.by_id.get_or_insert_with(id, || change);
        self.entries.push((pdu, id));
    }

    /// Like [`record`](Self::record), for a change that is no repetition and has happened at the time of `at`. That is the
    /// newest PDU, or has a metadata record that the newest one [commits](Self::begin_commit).
    pub(crate) fn record_at(&mut self, at: PduRef, change: Change) {
        self.origins.insert(ChangeId(self.next_id), at);
        self.record(self.last_commit.map_or(at.pdu, |commit| commit.max(at.pdu)), change);
    }

    /// Lets the newest PDU show the changes of the metadata records that it commits.
    pub(crate) const fn begin_commit(&mut self, pdu: PduId) {
        self.last_commit = Some(pdu);
    }

    /// The time of a change, and the PDU that is its evidence. Returns `None` if those are of the PDU that shows it.
    pub fn origin_of(&self, id: ChangeId) -> Option<PduRef> {
        self.origins.get(&id).copied()
    }

    /// The changes that `pdu` shows, except for evicted ones.
    pub fn caused_by(&self, pdu: PduId) -> impl Iterator<Item = (ChangeId, Change)> {
        let start = self.cursor.partition_point(&self.entries, |(cause, _)| *cause < pdu);
        self.entries[start..]
            .iter()
            .take_while(move |(cause, _)| *cause == pdu)
            .filter_map(|(_, id)| Some((*id, *self.by_id.get(id)?)))
    }

    /// Drops the links from PDUs to changes. The changes themselves stay.
    pub(crate) fn evict_pdus(&mut self) {
        self.entries.clear();
    }

    /// Drops the changes of these groups.
    pub(crate) fn forget_groups(&mut self, groups: &HashSet<Name>) {
        let stays = |change: Change| !matches!(change, Change::Group(group, _) if groups.contains(&group));
        self.by_id.retain(|_, change| stays(*change));
        self.ids.retain(|change, _| stays(change));
    }

    /// The number of changes that were evicted.
    pub fn evicted(&self) -> Overflow {
        self.by_id.overflow()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_broker_changes_get_a_new_id_each_time() {
        let mut changes = Changes::default();
        let fetch_started = Change::FetchStarted { node: 1, offset: 0 };
        let fenced = Change::Broker(1, BrokerChange::Fenced);
        for (pdu, change) in (0..).zip([fetch_started, fenced, fetch_started, fenced]) {
            changes.record(PduId(pdu), change);
        }

        let ids: Vec<u32> = (0..5)
            .flat_map(|pdu| changes.caused_by(PduId(pdu)))
            .map(|(id, _)| id.0)
            .collect();
        assert_eq!(ids, [0, 1, 0, 2]);
    }
}
