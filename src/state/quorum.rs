//! The state of each quorum: its leaders, votes, and how far each node has read the metadata log. The facts come from many
//! kinds of messages.
//!
//! The size depends on the number of nodes, up to a limit, not on the number of messages.

use std::collections::VecDeque;

use smallvec::SmallVec;

use super::changes::Change;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::Name;
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::facts::quorum::{Vote, VoterChange};

/// A node fetches the log at least twice per second, because the leader responds after 500 ms at the latest. A pause of this
/// length is not normal.
pub(crate) const LONG_FETCH_PAUSE: TimeDelta = TimeDelta::from_secs(8);

/// An administrator who removes a controller usually stops it within this time.
const STOPPED: TimeDelta = TimeDelta::from_secs(5);

/// More refused votes than this are not normal for an election.
const MANY_REFUSALS: u32 = 4;

/// The maximum number of clusters.
const MAX_QUORUMS: usize = 1000;
/// The maximum number of nodes in all clusters: controllers, and brokers as observers.
const MAX_NODES: usize = 100_000;
/// The number of leaders that are stored per cluster. Older ones are removed.
const MAX_LEADERS: usize = 64;
/// The maximum number of voters per cluster.
const MAX_VOTERS: usize = 64;
/// The maximum number of clusters whose voters are searched. Captures have one or two.
const SEARCHED: usize = 8;

/// The leader of an epoch, and the message that says so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The epoch.
    pub epoch: i32,
    /// The node.
    pub node: i32,
    /// The message.
    pub(crate) pdu: PduId,
    /// When it was sent.
    pub(crate) began: Timestamp,
}

/// The result of processing a message that names a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaderUpdate {
    /// The leader is already known, or there is a later one.
    Known,
    /// There is a new leader.
    New,
    /// Another leader of the same epoch is known, which must not happen.
    Conflict(Leader),
}

/// The role of a node in the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumRole {
    /// It reads the log. It is unknown whether it is a voter.
    Replica,
    /// It reads the log and is not a voter, like all brokers.
    Observer,
    /// It is a voter, but there is no leader.
    Voter,
    /// It is a voter and follows the leader.
    Follower,
    /// It requests votes.
    Candidate,
    /// It is the leader.
    Leader,
    /// It was the leader and has resigned.
    Resigned,
    /// It is a second process with the same `node.id`.
    Duplicate,
}

impl QuorumRole {
    /// Its name.
    pub(crate) fn name(self) -> &'static str {
        match self {
            QuorumRole::Replica => "replica",
            QuorumRole::Observer => "observer",
            QuorumRole::Voter => "voter",
            QuorumRole::Follower => "follower",
            QuorumRole::Candidate => "candidate",
            QuorumRole::Leader => "leader",
            QuorumRole::Resigned => "resigned",
            QuorumRole::Duplicate => "duplicate node.id",
        }
    }
}

/// The progress of a node in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeProgress {
    /// The last requested offset.
    pub(crate) offset: i64,
    /// The first request for this offset.
    pub(crate) since: PduId,
    /// The last request.
    pub(crate) last: PduId,
    /// When that was sent.
    pub(crate) last_at: Timestamp,
    /// The time of the successful response to the last request; `None` while it waits.
    pub(crate) response_at: Option<Timestamp>,
    /// The first request for this offset after the log had grown, and its time.
    pub(crate) behind: Option<(PduId, Timestamp)>,
    /// The number of successful responses since then.
    pub(crate) responses: u32,
    /// The end of the log at the time of the last request.
    end_then: Option<i64>,
}

/// A Fetch request for the metadata log. Its correlation id identifies the process: each process counts up over all connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogFetch {
    /// The connection.
    pub(crate) connection: ConnectionId,
    /// The correlation id.
    pub(crate) correlation_id: i32,
    /// The request.
    pub(crate) request: PduId,
}

/// The last two connections on which a node has read the metadata log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LastLogFetches {
    last: Option<LogFetch>,
    before: Option<LogFetch>,
    /// How often they proved to belong to two processes.
    doubles: u8,
    /// The correlation id of the first request in the capture.
    first: Option<i32>,
}

/// One proof is not enough, because packets may be captured out of order.
const DOUBLES: u8 = 2;

impl LastLogFetches {
    /// The last request of another process, if there are two: both connections are used in turn, and the correlation id goes
    /// back.
    fn other_process(&self, turn: LogFetch) -> Option<LogFetch> {
        let returns = self.before.is_some_and(|before| before.connection == turn.connection);
        self.last
            .filter(|last| returns && last.connection != turn.connection && turn.correlation_id < last.correlation_id)
    }

    /// The same, but only when it should be reported.
    pub(crate) fn newly_proven_duplicate(&self, turn: LogFetch) -> Option<LogFetch> {
        self.other_process(turn).filter(|_| self.doubles + 1 == DOUBLES)
    }

    /// The last request of one of two processes, if there are two.
    pub(crate) fn proof_of_two_processes(&self) -> Option<PduId> {
        self.last.filter(|_| self.doubles == DOUBLES).map(|last| last.request)
    }

    /// Whether the node was running before the capture began.
    pub(crate) fn started_before_capture(&self) -> bool {
        const FEW: i32 = 20;
        self.first.is_some_and(|first| first > FEW)
    }

    /// Whether a request comes from a new process, which counts from the start again on a new connection.
    pub(crate) fn is_restart(&self, turn: LogFetch) -> bool {
        let is_new = |last: &LogFetch| last.connection != turn.connection && turn.correlation_id <= last.correlation_id;
        self.last.as_ref().is_some_and(is_new)
    }

    fn take(&mut self, turn: LogFetch) {
        self.first.get_or_insert(turn.correlation_id);
        if self.other_process(turn).is_some() {
            self.doubles = (self.doubles + 1).min(DOUBLES);
        }
        if self.last.is_some_and(|last| last.connection != turn.connection) {
            self.before = self.last;
        }
        self.last = Some(turn);
    }
}

/// What is known about a node.
#[derive(Clone, Debug)]
pub struct NodeState {
    /// Whether it requests votes and has not read the log since.
    is_candidate: bool,
    /// The last known epoch of the node.
    pub(crate) epoch: i32,
    /// The end of its log, if known.
    pub log_end_offset: Option<i64>,
    /// Its last message.
    pub(crate) last_pdu: PduId,
    /// The time of that message.
    pub(crate) last_seen_at: Timestamp,
    /// Its progress in the log.
    pub(crate) progress: Option<NodeProgress>,
    /// The connections on which it reads the log.
    pub(crate) fetches: LastLogFetches,
    /// The leader that it was last told of, and has not asked since.
    pub(crate) redirected_to: Option<i32>,
    /// The leader that it was told of just before its process ended.
    pub(crate) stopped_after_redirect_to: Option<i32>,
    /// The last vote that it requested (without pre-votes): epoch and request.
    pub(crate) candidacy: Option<(i32, PduId)>,
    /// The votes that it received in one epoch: the epoch, whether they are pre-votes, and their number.
    votes: (i32, bool, u32),
    /// The last refused vote of each voter: the voter, the epoch, and whether it was a pre-vote.
    refused: SmallVec<[(i32, i32, bool); 4]>,
    /// Refusals by voters that follow another leader, since the node last read the log or received a vote.
    pub(crate) rejected_votes: Option<RejectedVotes>,
    /// The last epoch in which it stopped being the leader.
    gave_up: i32,
    /// The last epoch that it ended with an EndQuorumEpoch request.
    ended: i32,
    /// The snapshot that it is fetching: the end offset, the first request and its time.
    pub(crate) snapshot: Option<(i64, PduId, Timestamp)>,
    /// How often it has requested the beginning of that snapshot.
    pub(crate) snapshot_starts: u32,
    /// The request that removed it from the voters, and the time of the response.
    pub(crate) removed: Option<(PduId, Timestamp)>,
    /// Failed attempts of a controller to register: the first one, their number, and the last error.
    pub(crate) registering: Option<(PduId, u32, Option<i64>)>,
}

impl NodeState {
    fn new(seen: PduId, seen_at: Timestamp) -> NodeState {
        NodeState {
            is_candidate: false,
            epoch: -1,
            log_end_offset: None,
            last_pdu: seen,
            last_seen_at: seen_at,
            progress: None,
            fetches: LastLogFetches::default(),
            redirected_to: None,
            stopped_after_redirect_to: None,
            candidacy: None,
            votes: (-1, false, 0),
            refused: SmallVec::new(),
            rejected_votes: None,
            gave_up: -1,
            ended: -1,
            snapshot: None,
            snapshot_starts: 0,
            removed: None,
            registering: None,
        }
    }

    /// Whether it is still running a while after its removal from the voters.
    pub(crate) fn is_running_after_removal(&self, now: Timestamp) -> bool {
        self.removed.is_some_and(|(_, removed_at)| now - removed_at >= STOPPED)
    }

    /// Whether it has resigned in an epoch.
    pub(crate) fn has_resigned(&self, epoch: i32) -> bool {
        self.gave_up >= epoch || self.ended >= epoch
    }

    /// The number of records that it had not read yet when it last fetched. After that, the log may have grown without it.
    pub fn lag(&self) -> Option<i64> {
        let NodeProgress { offset, end_then, .. } = self.progress?;
        end_then.map(|end| end.saturating_sub(offset).max(0))
    }

    /// Whether it has announced its resignation in an epoch.
    pub(crate) fn has_ended_epoch(&self, epoch: i32) -> bool {
        self.ended >= epoch
    }

    /// Records the epoch of the node.
    fn reach_epoch(&mut self, epoch: i32) {
        self.epoch = self.epoch.max(epoch);
    }

    /// Whether this vote was refused before.
    pub(crate) fn was_rejected(&self, vote: &Vote) -> bool {
        vote.voter
            .is_some_and(|voter| self.refused.contains(&(voter, vote.epoch, vote.pre_vote)))
    }

    /// The number of votes in an epoch, without its own.
    pub(crate) fn votes(&self, epoch: i32, pre_vote: bool) -> u32 {
        let (of, pre, votes) = self.votes;
        if (of, pre) == (epoch, pre_vote) { votes } else { 0 }
    }

    /// How long the node has requested the same offset with successful responses, although the log is longer.
    pub(crate) fn stalled_for(&self, now: Timestamp) -> Option<TimeDelta> {
        let reading = self.progress.filter(|reading| reading.responses > 1)?;
        reading.behind.map(|(_, began)| now - began)
    }
}

/// Votes that a node requests although the voters have another leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RejectedVotes {
    /// The first refused request.
    pub(crate) since: PduId,
    /// The time of the first refusal.
    pub(crate) began: Timestamp,
    /// The number of refusals.
    pub(crate) count: u32,
}

impl RejectedVotes {
    /// Whether the refusals have lasted so long that they should be reported.
    pub(crate) fn is_long(&self, now: Timestamp) -> bool {
        self.count >= MANY_REFUSALS && now - self.began >= LONG_FETCH_PAUSE
    }
}

/// A period without a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderlessPeriod {
    /// The first message that shows it.
    pub(crate) since: PduId,
    /// The time of that message.
    pub(crate) began: Timestamp,
    /// The first known epoch without a leader.
    pub(crate) first_epoch: i32,
    /// The last one.
    pub(crate) last_epoch: i32,
}

/// The state of a quorum as a whole.
#[derive(Clone, Debug, Default)]
pub struct Quorum {
    leaders: VecDeque<Leader>,
    changes: u32,
    /// The highest known high watermark.
    end: Option<i64>,
    /// The voters, and the message with their ids.
    voters: SmallVec<[i32; 8]>,
    voters_seen: Option<PduId>,
    /// Nodes that take part in elections. Only needed while the voters are unknown.
    electors: SmallVec<[i32; 8]>,
    leaderless: Option<LeaderlessPeriod>,
    /// The first answer of a controller that failed with UNKNOWN_SERVER_ERROR while there was no leader.
    pub(crate) first_server_error: Option<PduId>,
}

impl Quorum {
    /// Compares a leader with the known ones, without an update.
    pub(crate) fn compare_leader(&self, leader: Leader) -> LeaderUpdate {
        match self.leaders.back() {
            Some(newest) if newest.epoch >= leader.epoch => match self.leader_of(leader.epoch) {
                Some(known) if known.node != leader.node => LeaderUpdate::Conflict(known),
                _ => LeaderUpdate::Known,
            },
            _ => LeaderUpdate::New,
        }
    }

    /// Processes a message that names a leader.
    pub(crate) fn record_leader(&mut self, leader: Leader) -> LeaderUpdate {
        let news = self.compare_leader(leader);
        let newest = self.leader();
        if news == LeaderUpdate::New {
            self.changes += u32::from(newest.is_some_and(|newest| newest.node != leader.node));
            self.end_leaderless(leader.epoch);
        }
        self.record_past_leader(leader);
        news
    }

    /// Adds a former leader, if it is unknown when it was the leader.
    pub(crate) fn record_past_leader(&mut self, leader: Leader) {
        let Err(place) = self.leaders.binary_search_by_key(&leader.epoch, |known| known.epoch) else {
            return;
        };
        if self.leaders.len() < MAX_LEADERS {
            self.leaders.insert(place, leader);
        } else if let Some(place) = place.checked_sub(1) {
            self.leaders.pop_front();
            self.leaders.insert(place, leader);
        }
    }

    /// The last known leader.
    pub(crate) fn leader(&self) -> Option<Leader> {
        self.leaders.back().copied()
    }

    /// The leader of an epoch.
    pub(crate) fn leader_of(&self, epoch: i32) -> Option<Leader> {
        let place = self.leaders.binary_search_by_key(&epoch, |leader| leader.epoch).ok()?;
        self.leaders.get(place).copied()
    }

    /// The stored leaders, by epoch.
    pub fn leaders(&self) -> impl DoubleEndedIterator<Item = Leader> + Clone {
        self.leaders.iter().copied()
    }

    /// The number of changes of leader.
    pub(crate) fn leader_changes(&self) -> u32 {
        self.changes
    }

    /// Records that the log has reached an offset.
    pub(crate) fn record_high_watermark(&mut self, offset: i64) {
        if offset >= 0 {
            self.end = self.end.max(Some(offset));
        }
    }

    /// The highest known high watermark.
    pub(crate) fn high_watermark(&self) -> Option<i64> {
        self.end
    }

    /// The known voters, and the message with their ids.
    pub fn voters(&self) -> (&[i32], Option<PduId>) {
        (&self.voters, self.voters_seen)
    }

    /// Whether no node has ever requested a vote, and no voters are known.
    pub(crate) fn lacks_voters(&self) -> bool {
        self.voters.is_empty() && self.electors.is_empty()
    }

    /// Sets the voters.
    pub(crate) fn set_voters(&mut self, voters: impl Iterator<Item = i32>, seen: PduId) {
        self.voters.clear();
        self.voters.extend(voters.take(MAX_VOTERS));
        self.voters_seen = Some(seen);
    }

    /// Records that a node takes part in elections.
    pub(crate) fn record_elector(&mut self, node: i32) {
        if self.voters.is_empty() && !self.electors.contains(&node) && self.electors.len() < MAX_VOTERS {
            self.electors.push(node);
        }
    }

    /// Whether a node is a voter, if that is known.
    fn has_voter(&self, node: i32) -> Option<bool> {
        match &self.voters[..] {
            [] => self.electors.contains(&node).then_some(true),
            voters => Some(voters.contains(&node)),
        }
    }

    /// Adds or removes a voter. Does nothing if the voters are unknown.
    pub(crate) fn apply_voter_change(&mut self, node: i32, change: VoterChange) {
        match change {
            VoterChange::Add
                if !self.voters.is_empty() && !self.voters.contains(&node) && self.voters.len() < MAX_VOTERS =>
            {
                self.voters.push(node);
            }
            VoterChange::Remove => self.voters.retain(|voter| *voter != node),
            VoterChange::Add | VoterChange::Update => {}
        }
    }

    /// The current period without a leader.
    pub(crate) fn leaderless(&self) -> Option<LeaderlessPeriod> {
        self.leaderless
    }

    /// Processes a message that shows that an epoch has no leader. Ignored for earlier epochs.
    pub(crate) fn record_no_leader(&mut self, epoch: i32, since: PduId, began: Timestamp) {
        if self.leader().is_some_and(|newest| newest.epoch > epoch) {
            return;
        }
        let new = LeaderlessPeriod {
            since,
            began,
            first_epoch: epoch,
            last_epoch: epoch,
        };
        let known = self.leaderless.get_or_insert(new);
        known.last_epoch = known.last_epoch.max(epoch);
    }

    /// Ends the period without a leader.
    pub(crate) fn end_leaderless(&mut self, epoch: i32) {
        self.leaderless = self.leaderless.filter(|known| known.last_epoch > epoch);
    }
}

/// All quorums and their nodes.
#[derive(Debug, Default)]
pub struct Quorums {
    quorums: BoundedMap<Name, Quorum, MAX_QUORUMS>,
    nodes: BoundedMap<(Name, i32), NodeState, MAX_NODES>,
}

impl Quorums {
    /// The quorum of a cluster, to update it.
    pub fn get_or_insert(&mut self, cluster: Name) -> &mut Quorum {
        self.quorums.entry(cluster)
    }

    /// A node, to update it.
    pub(crate) fn node_mut(&mut self, cluster: Name, node: i32, seen: PduId, seen_at: Timestamp) -> &mut NodeState {
        self.nodes
            .get_or_insert_with((cluster, node), || NodeState::new(seen, seen_at))
    }

    /// Records that a node has sent a message.
    pub(crate) fn record_message(
        &mut self,
        cluster: Name,
        node: i32,
        seen: PduId,
        seen_at: Timestamp,
    ) -> &mut NodeState {
        let known = self.node_mut(cluster, node, seen, seen_at);
        known.last_pdu = seen;
        known.last_seen_at = seen_at;
        known
    }

    /// The number of quorums and nodes that had to make room.
    pub(crate) fn evicted(&self) -> u64 {
        self.quorums.evictions() + self.nodes.evictions()
    }

    /// The quorum of a cluster.
    pub fn get(&self, cluster: Name) -> Option<&Quorum> {
        self.quorums.get(&cluster)
    }

    /// All quorums with their clusters, in no particular order.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = (Name, &Quorum)> {
        self.quorums.iter()
    }

    /// The only known cluster.
    pub fn only_cluster(&self) -> Option<Name> {
        Some(self.quorums.single_entry()?.0)
    }

    /// Assigns what was learned before any cluster id was known to `cluster`, if it is the first one. Returns whether it is.
    pub(crate) fn assign_cluster_id(&mut self, unnamed: Name, cluster: Name) -> bool {
        if self.only_cluster() != Some(unnamed) || cluster == unnamed || !cluster.is_known() {
            return false;
        }
        self.quorums.map_keys(|_| cluster);
        self.nodes.map_keys(|(_, id)| (cluster, id));
        true
    }

    /// What is known about a node.
    pub fn node(&self, cluster: Name, node: i32) -> Option<&NodeState> {
        self.nodes.get(&(cluster, node))
    }

    /// Whether a voter may still be starting: one has not been seen yet, or the voters are unknown. Also true if there are too many
    /// clusters to look.
    pub(crate) fn awaits_voter(&self) -> bool {
        let is_complete = |(cluster, quorum): (Name, &Quorum)| {
            !quorum.voters.is_empty() && quorum.voters.iter().all(|voter| self.node(cluster, *voter).is_some())
        };
        self.quorums.len() > SEARCHED || !self.clusters().all(is_complete)
    }

    /// The role of a node. Who leads is decided by the quorum, not by the node: after an election or without a majority, a former
    /// leader may never say that it has resigned.
    pub fn role(&self, cluster: Name, node: i32) -> QuorumRole {
        let Some(quorum) = self.get(cluster) else {
            return QuorumRole::Replica;
        };
        let known = self.node(cluster, node);
        let has_leader = quorum.leaderless.is_none();
        match quorum.leader().filter(|leader| leader.node == node) {
            Some(_) if has_leader => return QuorumRole::Leader,
            Some(led) if known.is_some_and(|known| known.has_resigned(led.epoch)) => return QuorumRole::Resigned,
            _ => {}
        }
        match quorum.has_voter(node) {
            _ if known.is_some_and(|known| known.is_candidate) => QuorumRole::Candidate,
            Some(true) if has_leader => QuorumRole::Follower,
            Some(true) => QuorumRole::Voter,
            Some(false) => QuorumRole::Observer,
            None => QuorumRole::Replica,
        }
    }

    /// Processes a message that names a leader.
    pub(crate) fn record_leader(&mut self, cluster: Name, leader: Leader) -> Option<Change> {
        let Leader {
            node,
            epoch,
            pdu: seen,
            began,
        } = leader;
        let quorum = self.get_or_insert(cluster);
        let before = quorum
            .leader()
            .map(|before| before.node)
            .filter(|before| *before != node);
        if quorum.record_leader(leader) != LeaderUpdate::New {
            return None;
        }
        quorum.record_elector(node);
        let known = self.node_mut(cluster, node, seen, began);
        known.is_candidate = false;
        known.reach_epoch(epoch);
        Some(Change::LeaderElected { node, epoch, before })
    }

    /// Records that a leader has resigned, or is no longer the leader.
    pub(crate) fn record_resignation(
        &mut self,
        cluster: Name,
        (node, epoch): (i32, i32),
        says_so: bool,
        seen: PduId,
        seen_at: Timestamp,
    ) -> Option<Change> {
        let known = self.record_message(cluster, node, seen, seen_at);
        known.reach_epoch(epoch);
        *if says_so { &mut known.ended } else { &mut known.gave_up } = epoch;
        let quorum = self.get_or_insert(cluster);
        quorum
            .leader()
            .is_none_or(|leader| (leader.node, leader.epoch) == (node, epoch))
            .then(|| {
                quorum.record_no_leader(epoch, seen, seen_at);
                Change::LeaderResigned { node }
            })
    }

    /// Records a request for a vote.
    pub(crate) fn record_vote_request(
        &mut self,
        cluster: Name,
        vote: Vote,
        seen: PduId,
        seen_at: Timestamp,
    ) -> Option<Change> {
        let known = self.record_message(cluster, vote.candidate, seen, seen_at);
        known.log_end_offset = Some(vote.last_offset);
        known.is_candidate = true;
        known.reach_epoch(vote.epoch);
        if !vote.pre_vote {
            known.candidacy = Some((vote.epoch, seen));
        }
        let quorum = self.get_or_insert(cluster);
        quorum.record_no_leader(vote.epoch, seen, seen_at);
        [Some(vote.candidate), vote.voter]
            .into_iter()
            .flatten()
            .for_each(|node| quorum.record_elector(node));
        Some(Change::VoteRequested(vote.into()))
    }

    /// Records a granted vote.
    pub(crate) fn record_vote_granted(&mut self, cluster: Name, vote: Vote) {
        let Some(known) = self.nodes.get_mut(&(cluster, vote.candidate)) else {
            return;
        };
        known.rejected_votes = None;
        let before = known.votes(vote.epoch, vote.pre_vote);
        known.votes = (vote.epoch, vote.pre_vote, before.saturating_add(1));
    }

    /// Records a refused vote. The voter may follow another leader.
    pub(crate) fn record_vote_rejected(
        &mut self,
        cluster: Name,
        vote: Vote,
        request: PduId,
        time: Timestamp,
        follows: bool,
    ) {
        let Some(known) = self.nodes.get_mut(&(cluster, vote.candidate)) else {
            return;
        };
        if let Some(voter) = vote.voter {
            known.refused.retain(|(of, ..)| *of != voter);
            known.refused.push((voter, vote.epoch, vote.pre_vote));
            if known.refused.len() > MAX_VOTERS {
                known.refused.remove(0);
            }
        }
        if follows {
            let refused_votes = known.rejected_votes.get_or_insert(RejectedVotes {
                since: request,
                began: time,
                count: 0,
            });

            refused_votes.count = refused_votes.count.saturating_add(1);
        }
    }

    /// Records a Fetch request. Only the first one of a node is a change.
    pub(crate) fn record_fetch_request(
        &mut self,
        cluster: Name,
        (node, offset, epoch): (i32, i64, i32),
        seen: PduId,
        seen_at: Timestamp,
    ) -> Option<Change> {
        let end_then = self.get_or_insert(cluster).end;
        let known = self.record_message(cluster, node, seen, seen_at);
        let is_first = known.log_end_offset.is_none();
        known.is_candidate = false;
        known.log_end_offset = Some(offset);
        known.reach_epoch(epoch);

        let is_behind = end_then.is_some_and(|end| end > offset);
        let new = NodeProgress {
            offset,
            since: seen,
            last: seen,
            last_at: seen_at,
            response_at: None,
            behind: is_behind.then_some((seen, seen_at)),
            responses: 0,
            end_then,
        };
        let reading = known.progress.get_or_insert(new);
        if reading.offset != offset {
            *reading = new;
        }
        if is_behind && reading.behind.is_none() {
            reading.behind = Some((seen, seen_at));
            reading.responses = 0;
        }
        reading.last = seen;
        reading.last_at = seen_at;
        reading.response_at = None;
        reading.end_then = end_then;
        is_first.then_some(Change::FetchStarted { node, offset })
    }

    /// Updates the connections of a node.
    pub(crate) fn record_fetch_connection(&mut self, cluster: Name, node: i32, turn: LogFetch) {
        if let Some(known) = self.nodes.get_mut(&(cluster, node)) {
            known.fetches.take(turn);
        }
    }

    /// Records a successful response to a node.
    pub(crate) fn record_fetch_response(&mut self, cluster: Name, node: i32, time: Timestamp) {
        let Some(known) = self.nodes.get_mut(&(cluster, node)) else {
            return;
        };
        known.rejected_votes = None;
        if let Some(reading) = &mut known.progress {
            reading.response_at = Some(time);
            reading.responses = reading.responses.saturating_add(1);
        }
    }
}

impl NodeProgress {
    /// How much the log has grown since the last request: the old and the new end.
    pub(crate) fn growth(&self, quorum: &Quorum) -> Option<(i64, i64)> {
        Some((self.end_then?, quorum.end?)).filter(|(from, to)| to > from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: Name = Name::cluster(7);

    fn leader(epoch: i32, node: i32) -> Leader {
        Leader {
            epoch,
            node,
            pdu: PduId(epoch as u32),
            began: Timestamp(0),
        }
    }

    fn fetches(quorums: &mut Quorums, node: i32, offset: i64, pdu: u32, time: i64) {
        let time = Timestamp(time);
        quorums.record_fetch_request(CLUSTER, (node, offset, 7), PduId(pdu), time);
        quorums.record_fetch_response(CLUSTER, node, time);
    }

    fn reaches(quorums: &mut Quorums, offset: i64) {
        quorums.get_or_insert(CLUSTER).record_high_watermark(offset);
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
        assert_eq!(quorum.leader_changes(), 1);
    }

    #[test]
    fn a_node_that_is_elected_again_is_no_change() {
        let mut quorum = Quorum::default();
        for (epoch, node) in [(1, 1), (2, 1), (3, 2), (4, 1)] {
            quorum.record_leader(leader(epoch, node));
        }
        assert_eq!((quorum.leader_changes(), quorum.leaders().count()), (2, 4));
    }

    #[test]
    fn the_newest_leaders_are_remembered() {
        let mut quorum = Quorum::default();
        (0..1000).for_each(|epoch| assert_eq!(quorum.record_leader(leader(epoch, epoch % 3)), LeaderUpdate::New));
        assert_eq!((quorum.leaders().count(), quorum.leader_changes()), (MAX_LEADERS, 999));
        assert_eq!((quorum.leader(), quorum.leader_of(0)), (Some(leader(999, 0)), None));
        assert_eq!(quorum.record_leader(leader(0, 2)), LeaderUpdate::Known);
        assert_eq!((quorum.leaders().count(), quorum.leader_of(0)), (MAX_LEADERS, None));
    }

    #[test]
    fn a_node_that_fetches_the_same_offset_again_is_stalled() {
        let mut quorums = Quorums::default();
        reaches(&mut quorums, 100);
        fetches(&mut quorums, 2, 100, 2, 0);
        fetches(&mut quorums, 2, 100, 4, 5);
        let stalled = |quorums: &Quorums, now| {
            quorums
                .node(CLUSTER, 2)
                .and_then(|node| node.stalled_for(Timestamp(now)))
        };
        assert_eq!(stalled(&quorums, 50), None, "the log has not grown");
        reaches(&mut quorums, 120);
        fetches(&mut quorums, 2, 100, 6, 60);
        assert_eq!(stalled(&quorums, 60), None, "one answer may have been on its way");
        fetches(&mut quorums, 2, 100, 8, 69);
        assert_eq!(
            stalled(&quorums, 69),
            Some(TimeDelta(9)),
            "only the time since the log grew counts"
        );
        let lag = |quorums: &Quorums, node| quorums.node(CLUSTER, node).and_then(NodeState::lag);
        assert_eq!([2, 3].map(|node| lag(&quorums, node)), [Some(20), None]);
        fetches(&mut quorums, 2, 110, 9, 70);
        fetches(&mut quorums, 2, 120, 10, 71);
        assert_eq!((stalled(&quorums, 99), lag(&quorums, 2)), (None, Some(0)));
    }

    #[test]
    fn a_node_without_responses_is_not_stalled() {
        let mut quorums = Quorums::default();
        reaches(&mut quorums, 100);
        (0..9).for_each(|time| _ = quorums.record_fetch_request(CLUSTER, (2, 5, 7), PduId(0), Timestamp(time)));
        assert_eq!(
            quorums.node(CLUSTER, 2).and_then(|node| node.stalled_for(Timestamp(9))),
            None
        );
    }

    #[test]
    fn an_old_leader_does_not_lead_a_later_epoch() {
        let mut quorum = Quorum::default();
        quorum.record_leader(leader(3, 1));
        quorum.record_no_leader(2, PduId(1), Timestamp(1));
        assert_eq!(quorum.leaderless(), None, "epoch 2 is over");
        quorum.record_no_leader(3, PduId(2), Timestamp(2));
        quorum.record_no_leader(6, PduId(3), Timestamp(3));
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
    fn votes_are_counted_by_epoch() {
        let mut quorums = Quorums::default();
        let vote = |epoch, pre_vote| Vote {
            candidate: 1,
            epoch,
            voter: Some(2),
            last_offset: 9,
            pre_vote,
        };
        for (epoch, pre_vote) in [(3, true), (4, false), (4, false)] {
            quorums.record_vote_request(CLUSTER, vote(epoch, pre_vote), PduId(0), Timestamp(0));
            quorums.record_vote_granted(CLUSTER, vote(epoch, pre_vote));
        }
        let node = quorums.node(CLUSTER, 1).expect("it has asked");
        assert_eq!((node.epoch, quorums.role(CLUSTER, 1)), (4, QuorumRole::Candidate));
        assert_eq!(
            [(3, true), (4, true), (4, false)].map(|(epoch, pre)| node.votes(epoch, pre)),
            [0, 0, 2]
        );
    }

    #[test]
    fn who_leads_is_decided_by_the_quorum() {
        let mut quorums = Quorums::default();
        let roles = |quorums: &Quorums| [1, 2, 3, 7].map(|node| quorums.role(CLUSTER, node));
        use QuorumRole::{Follower, Leader, Observer, Replica, Resigned, Voter};
        quorums.record_leader(CLUSTER, leader(3, 1));
        (1..=3).chain([7]).for_each(|node| fetches(&mut quorums, node, 0, 0, 0));
        assert_eq!(
            roles(&quorums),
            [Leader, Replica, Replica, Replica],
            "the voters are not known yet"
        );
        quorums.get_or_insert(CLUSTER).set_voters(1..=3, PduId(5));
        assert_eq!(roles(&quorums), [Leader, Follower, Follower, Observer]);
        // Nobody says that the leader has resigned, but the next epoch has none.
        quorums
            .get_or_insert(CLUSTER)
            .record_no_leader(4, PduId(6), Timestamp(6));
        assert_eq!(roles(&quorums), [Voter, Voter, Voter, Observer]);
        quorums.record_resignation(CLUSTER, (1, 3), true, PduId(7), Timestamp(7));
        assert_eq!(roles(&quorums), [Resigned, Voter, Voter, Observer]);
        quorums.record_leader(CLUSTER, leader(5, 2));
        assert_eq!(roles(&quorums), [Follower, Leader, Follower, Observer]);
    }

    #[test]
    fn the_first_named_cluster_gets_earlier_facts() {
        let mut quorums = Quorums::default();
        let unnamed = Name::cluster(3);
        quorums.get_or_insert(unnamed).record_leader(leader(3, 1));
        quorums.record_message(unnamed, 1, PduId(0), Timestamp(0));
        quorums.assign_cluster_id(unnamed, CLUSTER);
        assert_eq!(quorums.get(CLUSTER).and_then(Quorum::leader), Some(leader(3, 1)));
        assert_eq!(
            (quorums.node(CLUSTER, 1).is_some(), quorums.only_cluster()),
            (true, Some(CLUSTER))
        );
        quorums.assign_cluster_id(unnamed, Name::cluster(4));
        assert_eq!(quorums.only_cluster(), Some(CLUSTER), "it has a name");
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

    #[test]
    fn nodes_and_clusters_have_a_limit() {
        let mut quorums = Quorums::default();
        (0..MAX_NODES as i32 + 2).for_each(|node| fetches(&mut quorums, node, 1, 0, 0));
        assert_eq!([1, 2].map(|node| quorums.node(CLUSTER, node).is_some()), [false, true]);
        (0..MAX_QUORUMS + 2).for_each(|cluster| _ = quorums.get_or_insert(Name::cluster(cluster)));
        assert_eq!((quorums.clusters().count(), quorums.evicted()), (MAX_QUORUMS, 4));
    }
}
