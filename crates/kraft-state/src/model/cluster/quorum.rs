//! The state of one KRaft quorum as a whole (KIP-595): its leaders, its voters and its high watermark.

use std::collections::VecDeque;

use kraft_protocol::util::{PduId, PduRef, Timestamp};
use smallvec::SmallVec;

use crate::facts::VoterChange;
use crate::facts::image::MAX_VOTERS;
use crate::thresholds::{MAX_ELECTION_TIME, MIN_SUSTAINED_TIME};

/// The number of leaders that are stored per cluster. Older ones are evicted.
const MAX_LEADERS: usize = 64;

/// The leader of an epoch, and the message that names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The leader epoch.
    pub epoch: i32,
    /// The `node.id` of the leader.
    pub node: i32,
    /// The message that names the leader.
    pub pdu: PduId,
    /// The time of that message.
    pub began: Timestamp,
}

/// The result of comparing the leader in a message with the known leaders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderUpdate {
    /// The leader is already known, or there is a later one.
    Known,
    /// There is a new leader.
    New,
    /// Another leader of the same epoch is known, which must not happen.
    Conflict(Leader),
}

/// A period in which a quorum has no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderlessPeriod {
    /// The first message that shows that there is no leader.
    pub since: PduId,
    /// The time of that message.
    pub began: Timestamp,
    /// The first known epoch without a leader.
    pub first_epoch: i32,
    /// The last known epoch without a leader.
    pub last_epoch: i32,
}

/// The state of a quorum as a whole.
#[derive(Clone, Debug, Default)]
pub struct Quorum {
    /// The most recent leaders, sorted by epoch.
    leaders: VecDeque<Leader>,
    /// The highest high watermark since `high_watermark_epoch` began.
    high_watermark: Option<i64>,
    /// The latest epoch in which a response has had a high watermark.
    high_watermark_epoch: Option<i32>,
    /// The ids of the voters; empty while they are unknown.
    voters: SmallVec<i32, 8>,
    /// The message that lists the voters.
    voters_pdu: Option<PduId>,
    /// The nodes that have taken part in elections. Only needed while the voters are unknown.
    electors: SmallVec<i32, 8>,
    leaderless: Option<LeaderlessPeriod>,
    /// The time at which a voter has last kept its leader although a candidate was in a later epoch.
    candidate_ignored_at: Option<Timestamp>,
    /// The last request for a vote or a pre-vote.
    pub last_vote_request: Option<PduId>,
    /// The first response with UNKNOWN_SERVER_ERROR, as long as no leader is known.
    pub first_server_error: Option<PduId>,
    /// The highest log end offset in a Fetch or Vote request with this cluster id; `None` if there was no such request.
    pub longest_log: Option<i64>,
}

impl Quorum {
    /// Compares `leader` with the known leaders, without recording it.
    pub fn compare_leader(&self, leader: Leader) -> LeaderUpdate {
        if self.leader().is_none_or(|newest| newest.epoch < leader.epoch) {
            return LeaderUpdate::New;
        }
        match self.leader_of(leader.epoch) {
            Some(known) if known.node != leader.node => LeaderUpdate::Conflict(known),
            _ => LeaderUpdate::Known,
        }
    }

    /// Records the leader that a message names as the current one.
    pub(crate) fn record_leader(&mut self, leader: Leader) -> LeaderUpdate {
        let update = self.compare_leader(leader);
        if update == LeaderUpdate::New {
            self.end_leaderless(leader.epoch);
            self.first_server_error = None;
        }
        self.record_past_leader(leader);
        update
    }

    /// Adds the leader of an epoch to the history, unless that epoch has one.
    pub(crate) fn record_past_leader(&mut self, leader: Leader) {
        let Err(index) = self.leaders.binary_search_by_key(&leader.epoch, |known| known.epoch) else {
            return;
        };
        if self.leaders.len() < MAX_LEADERS {
            self.leaders.insert(index, leader);
        } else if index > 0 {
            self.leaders.pop_front();
            self.leaders.insert(index - 1, leader);
        }
    }

    /// The leader of the highest known epoch, or `None` if no message has named a leader.
    pub fn leader(&self) -> Option<Leader> {
        self.leaders.back().copied()
    }

    /// The leader of `epoch`, or `None` if it is unknown or was evicted.
    pub fn leader_of(&self, epoch: i32) -> Option<Leader> {
        let index = self.leaders.binary_search_by_key(&epoch, |leader| leader.epoch).ok()?;
        self.leaders.get(index).copied()
    }

    /// The stored leaders, sorted by epoch.
    pub fn leaders(&self) -> impl DoubleEndedIterator<Item = Leader> + Clone {
        self.leaders.iter().copied()
    }

    /// Whether the leader has been in office for [`MIN_SUSTAINED_TIME`], or is the first one that the capture shows.
    pub fn has_lasting_leader(&self, now: Timestamp) -> bool {
        self.leaders.len() <= 1
            || self
                .leader()
                .is_some_and(|leader| now - leader.began >= MIN_SUSTAINED_TIME)
    }

    /// Records a high watermark. A negative one means "unknown", and is ignored. `epoch` is that of the leader, if the
    /// response has it.
    pub(crate) fn record_high_watermark(&mut self, offset: i64, epoch: Option<i32>) {
        if offset < 0 {
            return;
        }
        // A new leader has a shorter log if the quorum has lost records.
        if epoch > self.high_watermark_epoch {
            self.high_watermark_epoch = epoch;
            self.high_watermark = None;
        }
        self.high_watermark = self.high_watermark.max(Some(offset));
    }

    /// The high watermark of the latest epoch, or `None` if no response has had one.
    pub fn high_watermark(&self) -> Option<i64> {
        self.high_watermark
    }

    /// The ids of the voters, and the message that lists them. The list is empty while the voters are unknown.
    pub fn voters(&self) -> (&[i32], Option<PduId>) {
        (&self.voters, self.voters_pdu)
    }

    /// Whether a node is a voter, is the last known leader, or has taken part in an election.
    pub fn is_controller(&self, node: i32) -> bool {
        self.voters.contains(&node)
            || self.electors.contains(&node)
            || self.leader().is_some_and(|leader| leader.node == node)
    }

    /// Replaces the voters with those that `pdu` lists.
    pub(crate) fn set_voters(&mut self, voters: impl Iterator<Item = i32>, pdu: PduId) {
        self.voters.clear();
        self.voters.extend(voters.take(MAX_VOTERS));
        self.voters_pdu = Some(pdu);
    }

    /// Records that a node takes part in elections.
    pub(crate) fn record_elector(&mut self, node: i32) {
        if self.voters.is_empty() && !self.electors.contains(&node) && self.electors.len() < MAX_VOTERS {
            self.electors.push(node);
        }
    }

    /// Whether a node is a voter, or `None` if that is unknown.
    pub(super) fn has_voter(&self, node: i32) -> Option<bool> {
        if !self.voters.is_empty() {
            return Some(self.voters.contains(&node));
        }
        if self.electors.contains(&node) {
            Some(true)
        } else {
            None
        }
    }

    /// Adds or removes a voter (KIP-853). Does nothing while the voters are unknown.
    pub(crate) fn apply_voter_change(&mut self, node: i32, change: VoterChange) {
        if self.voters.is_empty() {
            return;
        }
        match change {
            VoterChange::Add => {
                if !self.voters.contains(&node) && self.voters.len() < MAX_VOTERS {
                    self.voters.push(node);
                }
            }
            VoterChange::Remove => self.voters.retain(|voter| *voter != node),
            VoterChange::Update => {}
        }
    }

    /// The current period without a leader, or `None` if the quorum is not known to lack one.
    pub fn leaderless(&self) -> Option<LeaderlessPeriod> {
        self.leaderless
    }

    /// Records a message that shows that `epoch` has no leader. Ignored if a later epoch is known to have one, or if
    /// `epoch` is only that of candidates whom the voters ignore.
    pub(crate) fn record_no_leader(&mut self, epoch: i32, at: PduRef) {
        let is_ignoring = self
            .candidate_ignored_at
            .is_some_and(|ignored_at| at.time - ignored_at < MAX_ELECTION_TIME);
        if self
            .leader()
            .is_some_and(|newest| newest.epoch > epoch || (is_ignoring && newest.epoch < epoch))
        {
            return;
        }
        let period = self.leaderless.get_or_insert(LeaderlessPeriod {
            since: at.pdu,
            began: at.time,
            first_epoch: epoch,
            last_epoch: epoch,
        });
        period.last_epoch = period.last_epoch.max(epoch);
    }

    /// Records that a voter names the leader of `epoch` to a candidate of a later one. A voter adopts the epoch of each
    /// candidate that it takes seriously (`KafkaRaftClient.handleVoteRequest`), so only that candidate lacks a leader.
    pub(crate) fn record_ignored_candidate(&mut self, epoch: i32, time: Timestamp) {
        if self.leader().is_some_and(|newest| newest.epoch == epoch) {
            self.candidate_ignored_at = Some(time);
            // If that leader was lost in its own epoch, the voter may not have noticed yet.
            self.leaderless.take_if(|period| period.first_epoch != epoch);
        }
    }

    /// Ends the period without a leader because `epoch` has one, unless a later epoch has begun without one.
    pub(crate) fn end_leaderless(&mut self, epoch: i32) {
        self.leaderless.take_if(|period| period.last_epoch <= epoch);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(pdu: u32, time: i64) -> PduRef {
        PduRef {
            pdu: PduId(pdu),
            frame: pdu,
            time: Timestamp(time),
        }
    }

    fn leader(epoch: i32, node: i32) -> Leader {
        Leader {
            epoch,
            node,
            pdu: PduId(epoch as u32),
            began: Timestamp(0),
        }
    }

    #[test]
    fn leaders_follow_each_other_by_epoch() {
        let mut quorum = Quorum::default();
        assert_eq!(quorum.record_leader(leader(3, 1)), LeaderUpdate::New);
        assert_eq!(quorum.record_leader(leader(3, 1)), LeaderUpdate::Known);
        assert_eq!(quorum.record_leader(leader(5, 2)), LeaderUpdate::New);
        // This message is older, but not wrong.
        assert_eq!(quorum.record_leader(leader(3, 1)), LeaderUpdate::Known);
        assert_eq!(quorum.record_leader(leader(4, 3)), LeaderUpdate::Known);
        assert_eq!(quorum.record_leader(leader(5, 3)), LeaderUpdate::Conflict(leader(5, 2)));
        assert_eq!(
            [
                quorum.leader(),
                quorum.leader_of(3),
                quorum.leader_of(4),
                quorum.leader_of(6)
            ],
            [Some(leader(5, 2)), Some(leader(3, 1)), Some(leader(4, 3)), None]
        );
    }

    #[test]
    fn the_newest_leaders_are_remembered() {
        let mut quorum = Quorum::default();
        for epoch in 0..1000 {
            assert_eq!(quorum.record_leader(leader(epoch, epoch % 3)), LeaderUpdate::New);
        }
        assert_eq!(quorum.leaders().count(), MAX_LEADERS);
        assert_eq!((quorum.leader(), quorum.leader_of(0)), (Some(leader(999, 0)), None));
        assert_eq!(quorum.record_leader(leader(0, 2)), LeaderUpdate::Known);
        assert_eq!((quorum.leaders().count(), quorum.leader_of(0)), (MAX_LEADERS, None));
    }

    #[test]
    fn an_old_leader_does_not_lead_a_later_epoch() {
        let mut quorum = Quorum::default();
        quorum.record_leader(leader(3, 1));
        quorum.record_no_leader(2, at(1, 1));
        assert_eq!(quorum.leaderless(), None, "epoch 2 is over");
        quorum.record_no_leader(3, at(2, 2));
        quorum.record_no_leader(6, at(3, 3));
        let since = LeaderlessPeriod {
            since: PduId(2),
            began: Timestamp(2),
            first_epoch: 3,
            last_epoch: 6,
        };
        assert_eq!(quorum.leaderless(), Some(since));
        quorum.record_leader(leader(5, 2));
        assert_eq!(quorum.leaderless(), Some(since), "epoch 6 has begun since");
        quorum.record_leader(leader(7, 2));
        assert_eq!(quorum.leaderless(), None);
    }

    #[test]
    fn voters_come_and_go() {
        let mut quorum = Quorum::default();
        quorum.apply_voter_change(4, VoterChange::Add);
        assert_eq!(quorum.voters(), (&[][..], None), "the others are not known");
        quorum.set_voters(1..=3, PduId(5));
        quorum.apply_voter_change(4, VoterChange::Add);
        quorum.apply_voter_change(2, VoterChange::Remove);
        quorum.apply_voter_change(3, VoterChange::Update);
        assert_eq!(quorum.voters(), (&[1, 3, 4][..], Some(PduId(5))));
        quorum.set_voters(0..1000, PduId(6));
        assert_eq!(quorum.voters().0.len(), MAX_VOTERS);
    }
}
