//! The state of each KRaft quorum (KIP-595): its leaders, its votes, and how far each node has fetched the metadata log.
//!
//! The size of this state depends on the number of nodes, up to a limit, and not on the number of messages.

use std::collections::VecDeque;

use kraft_protocol::util::{BoundedMap, ConnectionId, Endpoint, FrameRef, Name, PduId, PduRef, TimeDelta, Timestamp};
use smallvec::SmallVec;

use crate::facts::{Release, Vote, VoterChange};
use crate::occurrences::Occurrences;
use crate::thresholds::{LONG_FETCH_PAUSE, MAX_ELECTION_TIME, MIN_SUSTAINED_TIME, STOP_AFTER_REMOVAL};
use crate::timeline::changes::{Change, ElectionRound};

/// A normal election has fewer rejected votes than this.
const MANY_REJECTED_VOTES: u32 = 4;
/// The number of times that the Fetch requests must indicate two processes with one `node.id` before that counts as
/// proven. Once is not enough, because packets may be captured out of order.
const REQUIRED_DUPLICATE_PROOFS: u8 = 2;

/// The maximum number of clusters.
const MAX_QUORUMS: usize = 1000;
/// The maximum number of nodes in all clusters: controllers, and brokers as observers.
pub(super) const MAX_NODES: usize = 100_000;
/// The number of leaders that are stored per cluster. Older ones are evicted.
const MAX_LEADERS: usize = 64;
/// The maximum number of voters per cluster.
const MAX_VOTERS: usize = 64;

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

/// The role of a node in the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumRole {
    /// A node that fetches the log, and may or may not be a voter.
    Replica,
    /// A node that fetches the log and is not a voter, like every broker.
    Observer,
    /// A voter, while there is no leader or the capture does not show that it follows one.
    Voter,
    /// A voter that follows the leader.
    Follower,
    /// A node that requests votes.
    Candidate,
    /// The voter that has won the election of the current epoch.
    Leader,
    /// The former leader, after it has resigned.
    Resigned,
    /// A second process with the same `node.id`.
    Duplicate,
}

impl QuorumRole {
    /// The name of the role in tables.
    pub fn name(self) -> &'static str {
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

/// The progress of a node in fetching the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeProgress {
    /// The last fetch offset.
    pub offset: i64,
    /// The first request with this offset.
    pub since: PduId,
    /// The last request.
    pub last: PduId,
    /// The time of the last request.
    pub last_at: Timestamp,
    /// The first request with this offset after the log had grown beyond it, and its time.
    pub behind: Option<(PduId, Timestamp)>,
    /// The number of successful responses since the request in `behind`, or else since the offset last changed.
    pub responses: u32,
    /// The high watermark at the time of the last request.
    high_watermark: Option<i64>,
}

impl NodeProgress {
    /// The high watermark at the node's last request, and the current one. Returns `None` unless the log has grown.
    pub fn growth(&self, quorum: &Quorum) -> Option<(i64, i64)> {
        let then = self.high_watermark?;
        let now = quorum.high_watermark?;
        if now > then { Some((then, now)) } else { None }
    }
}

/// A Fetch request for the metadata log. Its correlation id identifies the process, because each process uses one
/// counter for all its connections.
#[derive(Clone, Copy, Debug)]
pub struct LogFetch {
    pub connection: ConnectionId,
    /// The server of the connection.
    pub(crate) server: Endpoint,
    pub(crate) correlation_id: i32,
    pub request: PduId,
}

/// The last Fetch requests of a `node.id` on its last two connections. They reveal restarts and duplicate processes.
#[derive(Clone, Copy, Debug, Default)]
pub struct LastLogFetches {
    /// The last request.
    pub last: Option<LogFetch>,
    /// The last request on another connection than that of `last`.
    on_previous_connection: Option<LogFetch>,
    /// The number of times that the two connections proved to belong to two processes.
    duplicate_proofs: u8,
    /// The correlation id of the first request in the capture.
    first_correlation_id: Option<i32>,
    /// Whether an earlier request has shown a restart.
    pub has_restarted: bool,
}

impl LastLogFetches {
    /// The last request of another process, if `fetch` shows that there are two: two connections to one server are used
    /// in turn, and the correlation id goes back.
    ///
    /// Requests to different servers prove nothing. They may come from the files of two machines, whose clocks are never
    /// exactly the same.
    fn fetch_of_other_process(&self, fetch: LogFetch) -> Option<LogFetch> {
        let previous = self.on_previous_connection?;
        let last = self.last?;
        let has_switched_back = previous.connection == fetch.connection && last.connection != fetch.connection;
        if has_switched_back && fetch.server == last.server && fetch.correlation_id < last.correlation_id {
            Some(last)
        } else {
            None
        }
    }

    /// The last request of another process with the same `node.id`, if `fetch` completes the proof that there are two.
    pub fn newly_proven_duplicate(&self, fetch: LogFetch) -> Option<LogFetch> {
        if self.duplicate_proofs + 1 != REQUIRED_DUPLICATE_PROOFS {
            return None;
        }
        self.fetch_of_other_process(fetch)
    }

    /// The last request, if two processes are proven to use this `node.id`.
    pub fn proof_of_two_processes(&self) -> Option<PduId> {
        if self.duplicate_proofs != REQUIRED_DUPLICATE_PROOFS {
            return None;
        }
        Some(self.last?.request)
    }

    /// Whether the node was running before the capture began.
    pub(crate) fn started_before_capture(&self) -> bool {
        /// A new process sends its first Fetch request within this many requests.
        const MAX_STARTUP_REQUESTS: i32 = 20;
        self.first_correlation_id.is_some_and(|id| id > MAX_STARTUP_REQUESTS)
    }

    /// Whether `fetch` comes from a new process: it is on a new connection, and the correlation id has started again.
    pub fn is_restart(&self, fetch: LogFetch) -> bool {
        self.last
            .is_some_and(|last| last.connection != fetch.connection && fetch.correlation_id <= last.correlation_id)
    }

    fn record(&mut self, fetch: LogFetch) {
        self.has_restarted |= self.is_restart(fetch);
        self.first_correlation_id.get_or_insert(fetch.correlation_id);
        if self.fetch_of_other_process(fetch).is_some() {
            self.duplicate_proofs = (self.duplicate_proofs + 1).min(REQUIRED_DUPLICATE_PROOFS);
        }
        if self.last.is_some_and(|last| last.connection != fetch.connection) {
            self.on_previous_connection = self.last;
        }
        self.last = Some(fetch);
    }
}

/// The votes that a candidate has received in one round.
#[derive(Clone, Copy, Debug)]
struct GrantedVotes {
    epoch: i32,
    pre_vote: bool,
    count: u32,
}

/// A vote that one voter has denied to a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DeniedVote {
    voter: i32,
    epoch: i32,
    pre_vote: bool,
}

/// A snapshot that a node is fetching (KIP-630).
#[derive(Clone, Copy, Debug)]
pub struct SnapshotFetch {
    /// The end offset of the snapshot.
    pub end_offset: i64,
    /// The first FetchSnapshot request.
    pub first_request: PduId,
    /// The time of `first_request`.
    pub began: Timestamp,
}

/// The ControllerRegistration requests of a controller that have not succeeded.
#[derive(Clone, Copy, Debug)]
pub struct ControllerRegistrations {
    /// The first request.
    pub first: PduId,
    /// The number of requests.
    pub attempts: u32,
    /// The error code in the last response; `None` if there was no response.
    pub last_error: Option<i64>,
}

/// The Fetch, FetchSnapshot and Vote requests of a node since it has last led, or made progress in the metadata log.
#[derive(Clone, Copy, Debug)]
pub struct Attempts {
    /// The requests.
    pub requests: Occurrences<PduRef>,
    /// The connection of the last one.
    pub connection: ConnectionId,
    /// The server of that connection.
    pub server: Endpoint,
    /// The time and the error code of the last response that came before the node gave up.
    pub response: Option<(Timestamp, i64)>,
}

/// The state of one node of a quorum.
#[derive(Clone, Debug)]
pub struct NodeState {
    /// Whether the node has requested votes, and has neither fetched nor become the leader since.
    is_candidate: bool,
    /// The last known epoch of the node; -1 if none is known.
    pub(crate) epoch: i32,
    /// The log end offset of the node, if it is known.
    pub log_end_offset: Option<i64>,
    /// The node's last message.
    pub last_pdu: PduId,
    /// The time of `last_pdu`.
    pub(crate) last_seen_at: Timestamp,
    /// Whether the last Fetch response for the node had an error.
    pub has_fetch_error: bool,
    /// The requests that have not led to progress yet.
    pub attempts: Option<Attempts>,
    /// The release that the node ran at its last registration, and the highest `metadata.version` in that request.
    pub supported_level: Option<(Release, i16)>,
    /// The progress in fetching the log.
    pub progress: Option<NodeProgress>,
    /// The latest successful Fetch responses for the node, since the last long pause between two of them.
    pub served: Option<Occurrences>,
    /// The last Fetch requests.
    pub fetches: LastLogFetches,
    /// The leader that the node was last redirected to, and has not fetched from since.
    pub redirected_to: Option<i32>,
    /// The leader that the node was redirected to just before its process ended.
    pub stopped_after_redirect_to: Option<i32>,
    /// The epoch and the request of the node's last candidacy. Pre-votes do not count.
    pub candidacy: Option<(i32, PduId)>,
    /// The votes that the node has received in its latest successful round.
    granted_votes: GrantedVotes,
    /// The last vote that each voter has denied to the node.
    denied_votes: SmallVec<[DeniedVote; 4]>,
    /// The votes rejected by voters that follow another leader, since the node last fetched or received a vote.
    pub rejected_votes: Option<RejectedVotes>,
    /// The last epoch in which the node stopped being the leader without announcing it.
    stepped_down_epoch: i32,
    /// The last epoch that the node ended with an EndQuorumEpoch request.
    ended_epoch: i32,
    /// The snapshot that the node is fetching.
    pub snapshot: Option<SnapshotFetch>,
    /// The number of times that the node has requested the start of that snapshot.
    pub snapshot_starts: u32,
    /// The request that removed the node from the voters, and the time of its response.
    pub removed: Option<(PduId, Timestamp)>,
    /// The last time that the node left the voter set, even if it has been added again.
    pub left_voters_at: Option<Timestamp>,
    /// The unsuccessful attempts of the node to register as a controller.
    pub registering: Option<ControllerRegistrations>,
}

impl NodeState {
    fn new(pdu: PduId, time: Timestamp) -> NodeState {
        NodeState {
            is_candidate: false,
            epoch: -1,
            log_end_offset: None,
            last_pdu: pdu,
            last_seen_at: time,
            has_fetch_error: false,
            attempts: None,
            supported_level: None,
            progress: None,
            served: None,
            fetches: LastLogFetches::default(),
            redirected_to: None,
            stopped_after_redirect_to: None,
            candidacy: None,
            granted_votes: GrantedVotes {
                epoch: -1,
                pre_vote: false,
                count: 0,
            },
            denied_votes: SmallVec::new(),
            rejected_votes: None,
            stepped_down_epoch: -1,
            ended_epoch: -1,
            snapshot: None,
            snapshot_starts: 0,
            removed: None,
            left_voters_at: None,
            registering: None,
        }
    }

    /// Whether a message at `now` means that the node was not stopped after its removal from the voters.
    pub fn is_running_after_removal(&self, now: Timestamp) -> bool {
        self.removed
            .is_some_and(|(_, removed_at)| now - removed_at >= STOP_AFTER_REMOVAL)
    }

    /// Whether the node has given up its leadership in `epoch` or later, with or without announcing it.
    pub fn has_resigned(&self, epoch: i32) -> bool {
        self.stepped_down_epoch >= epoch || self.has_ended_epoch(epoch)
    }

    /// Whether the node has sent an EndQuorumEpoch request for `epoch` or a later one.
    pub fn has_ended_epoch(&self, epoch: i32) -> bool {
        self.ended_epoch >= epoch
    }

    /// The number of records that the node was behind at its last fetch. The log may have grown further since.
    ///
    /// Returns `None` if the node has not fetched, or if the high watermark was unknown then.
    pub fn lag(&self) -> Option<i64> {
        let progress = self.progress?;
        Some(progress.high_watermark?.saturating_sub(progress.offset).max(0))
    }

    /// Records a successful Fetch response for the node.
    pub(crate) fn record_served(&mut self, at: FrameRef) {
        let earlier = self
            .served
            .filter(|served| at.time - served.last.time < LONG_FETCH_PAUSE);
        self.served = Some(Occurrences::after(earlier, at));
    }

    /// Records that the node knows this epoch.
    pub(crate) fn raise_epoch(&mut self, epoch: i32) {
        self.epoch = self.epoch.max(epoch);
    }

    /// Whether the same voter has rejected this same vote before.
    pub fn was_rejected(&self, vote: &Vote) -> bool {
        let Some(voter) = vote.voter else { return false };
        self.denied_votes.contains(&DeniedVote {
            voter,
            epoch: vote.epoch,
            pre_vote: vote.pre_vote,
        })
    }

    /// The number of votes or pre-votes that the node has received in `epoch`, without its own.
    pub fn votes(&self, epoch: i32, pre_vote: bool) -> u32 {
        let granted = self.granted_votes;
        if granted.epoch == epoch && granted.pre_vote == pre_vote {
            granted.count
        } else {
            0
        }
    }

    /// The time for which the node has fetched the same offset successfully, although the log is longer.
    ///
    /// Returns `None` if the node is not behind, or has had at most one response since it fell behind.
    pub fn stalled_for(&self, now: Timestamp) -> Option<TimeDelta> {
        let progress = self.progress.filter(|progress| progress.responses > 1)?;
        let (_, behind_since) = progress.behind?;
        Some(now - behind_since)
    }
}

/// The votes that a node has requested in vain, because the voters follow another leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RejectedVotes {
    /// The first rejected request.
    pub since: PduId,
    /// The time of the first rejection.
    pub(crate) began: Timestamp,
    /// The number of rejections.
    pub(crate) count: u32,
}

impl RejectedVotes {
    /// Whether there have been enough rejections, over a long enough time, to report them.
    pub fn is_long(&self, now: Timestamp) -> bool {
        self.count >= MANY_REJECTED_VOTES && now - self.began >= LONG_FETCH_PAUSE
    }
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

/// A leader that has given up its leadership.
#[derive(Clone, Copy, Debug)]
pub struct Resignation {
    /// The `node.id` of the former leader.
    pub node: i32,
    /// The epoch in which it was the leader.
    pub epoch: i32,
    /// Whether it has sent EndQuorumEpoch. Otherwise, it has only responded to a fetch with NOT_LEADER_OR_FOLLOWER.
    pub(crate) is_announced: bool,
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
    voters: SmallVec<[i32; 8]>,
    /// The message that lists the voters.
    voters_pdu: Option<PduId>,
    /// The nodes that have taken part in elections. Only needed while the voters are unknown.
    electors: SmallVec<[i32; 8]>,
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
    fn has_voter(&self, node: i32) -> Option<bool> {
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
    pub(crate) fn record_no_leader(&mut self, epoch: i32, pdu: PduId, time: Timestamp) {
        let is_ignoring = self
            .candidate_ignored_at
            .is_some_and(|at| time - at < MAX_ELECTION_TIME);
        if self
            .leader()
            .is_some_and(|newest| newest.epoch > epoch || (is_ignoring && newest.epoch < epoch))
        {
            return;
        }
        let period = self.leaderless.get_or_insert(LeaderlessPeriod {
            since: pdu,
            began: time,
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

/// All quorums and their nodes.
#[derive(Debug, Default)]
pub struct Quorums {
    quorums: BoundedMap<Name, Quorum, MAX_QUORUMS>,
    pub(crate) nodes: BoundedMap<(Name, i32), NodeState, MAX_NODES>,
}

impl Quorums {
    /// The last Fetch request of each node, from which its silence counts.
    pub(crate) fn last_fetches(&self) -> impl Iterator<Item = PduId> {
        self.nodes.values().filter_map(|node| Some(node.progress?.last))
    }

    /// The quorum of a cluster, or `None` if no quorum message of that cluster was captured.
    pub fn get(&self, cluster: Name) -> Option<&Quorum> {
        self.quorums.get(&cluster)
    }

    /// The quorum of a cluster, for updating. An empty one is added if there is none.
    pub fn get_or_insert(&mut self, cluster: Name) -> &mut Quorum {
        self.quorums.entry(cluster)
    }

    /// The state of a node, or `None` if no message has named it.
    pub fn node(&self, cluster: Name, node: i32) -> Option<&NodeState> {
        self.nodes.get(&(cluster, node))
    }

    /// The state of a node, for updating. A new node is added with `pdu` as its last message.
    pub(crate) fn node_mut(&mut self, cluster: Name, node: i32, pdu: PduId, time: Timestamp) -> &mut NodeState {
        self.nodes
            .get_or_insert_with((cluster, node), || NodeState::new(pdu, time))
    }

    /// Records that a node has sent `pdu`, and returns the node.
    pub(crate) fn record_message(&mut self, cluster: Name, node: i32, pdu: PduId, time: Timestamp) -> &mut NodeState {
        let sender = self.node_mut(cluster, node, pdu, time);
        sender.last_pdu = pdu;
        sender.last_seen_at = time;
        sender
    }

    /// The number of quorums and nodes that were evicted.
    pub(crate) fn evicted(&self) -> u64 {
        self.quorums.evictions() + self.nodes.evictions()
    }

    /// The first PDU of each period in which a quorum has no leader, or a candidate is rejected.
    pub(crate) fn starts_of_elections(&self) -> impl Iterator<Item = PduId> {
        let leaderless = self
            .clusters()
            .filter_map(|(_, quorum)| Some(quorum.leaderless()?.since));
        let rejected = self.nodes.values().filter_map(|node| Some(node.rejected_votes?.since));
        leaderless.chain(rejected)
    }

    /// All nodes with their clusters and ids.
    pub fn nodes(&self) -> impl Iterator<Item = ((Name, i32), &NodeState)> {
        self.nodes.iter()
    }

    /// All quorums with their clusters, in no particular order.
    pub fn clusters(&self) -> impl Iterator<Item = (Name, &Quorum)> {
        self.quorums.iter()
    }

    /// Moves everything that is stored under `placeholder` to the id that its cluster has got. Returns whether there was
    /// anything.
    pub(crate) fn rename_cluster(&mut self, placeholder: Name, id: Name) -> bool {
        let Some(quorum) = self.quorums.remove(&placeholder) else {
            return false;
        };
        self.quorums.insert(id, quorum);
        let renamed = |(cluster, node)| (if cluster == placeholder { id } else { cluster }, node);
        self.nodes.merge_keys(renamed, |_, _| {});
        true
    }

    /// Whether a voter of a known quorum may still be starting: one has not been seen yet, or the voters are unknown.
    pub fn awaits_voter(&self, cluster: Name) -> bool {
        self.get(cluster).is_some_and(|quorum| {
            quorum.voters.is_empty() || quorum.voters.iter().any(|voter| self.node(cluster, *voter).is_none())
        })
    }

    /// The role of a node.
    ///
    /// The state of the quorum decides who leads, not that of the node: after an election or without a majority, a
    /// former leader may never announce that it has resigned.
    pub fn role(&self, cluster: Name, node: i32) -> QuorumRole {
        let Some(quorum) = self.get(cluster) else {
            return QuorumRole::Replica;
        };
        let node_state = self.node(cluster, node);
        let has_leader = quorum.leaderless.is_none();

        if let Some(leader) = quorum.leader().filter(|leader| leader.node == node) {
            if has_leader {
                return QuorumRole::Leader;
            }
            if node_state.is_some_and(|state| state.has_resigned(leader.epoch)) {
                return QuorumRole::Resigned;
            }
        }
        if node_state.is_some_and(|state| state.is_candidate) {
            return QuorumRole::Candidate;
        }
        match quorum.has_voter(node) {
            Some(true) if has_leader => QuorumRole::Follower,
            Some(true) => QuorumRole::Voter,
            Some(false) => QuorumRole::Observer,
            None => QuorumRole::Replica,
        }
    }

    /// Records the leader that a message names. Returns the change, or `None` if the leader is not new.
    pub(crate) fn record_leader(&mut self, cluster: Name, leader: Leader) -> Option<Change> {
        let quorum = self.get_or_insert(cluster);
        let previous = quorum.leader().map(|previous| previous.node);
        let is_new = previous.is_some()
            || quorum
                .leaderless
                .is_some_and(|period| period.last_epoch >= leader.epoch);
        if quorum.record_leader(leader) != LeaderUpdate::New {
            return None;
        }
        quorum.record_elector(leader.node);

        let winner = self.node_mut(cluster, leader.node, leader.pdu, leader.began);
        winner.is_candidate = false;
        winner.attempts = None;
        winner.raise_epoch(leader.epoch);

        let before = previous.filter(|previous| *previous != leader.node);
        Some(Change::LeaderElected {
            node: leader.node,
            epoch: leader.epoch,
            before,
            is_new,
        })
    }

    /// Records that a leader has resigned. Returns the change, or `None` if the last known leader is another one.
    pub(crate) fn record_resignation(
        &mut self,
        cluster: Name,
        resignation: Resignation,
        pdu: PduId,
        time: Timestamp,
    ) -> Option<Change> {
        let Resignation { node, epoch, .. } = resignation;
        let former_leader = self.record_message(cluster, node, pdu, time);
        former_leader.raise_epoch(epoch);
        if resignation.is_announced {
            former_leader.ended_epoch = epoch;
        } else {
            former_leader.stepped_down_epoch = epoch;
        }

        let quorum = self.get_or_insert(cluster);
        if quorum
            .leader()
            .is_some_and(|leader| leader.node != node || leader.epoch != epoch)
        {
            return None;
        }
        quorum.record_no_leader(epoch, pdu, time);
        Some(Change::LeaderResigned { node })
    }

    /// Records a Vote request, and returns the change.
    pub(crate) fn record_vote_request(&mut self, cluster: Name, vote: Vote, request: PduId, time: Timestamp) -> Change {
        let candidate = self.record_message(cluster, vote.candidate, request, time);
        candidate.log_end_offset = Some(vote.last_offset);
        candidate.is_candidate = true;
        candidate.raise_epoch(vote.epoch);
        if !vote.pre_vote {
            candidate.candidacy = Some((vote.epoch, request));
        }

        let quorum = self.get_or_insert(cluster);
        quorum.longest_log = quorum.longest_log.max(Some(vote.last_offset));
        quorum.last_vote_request = Some(request);
        quorum.record_no_leader(vote.epoch, request, time);
        quorum.record_elector(vote.candidate);
        if let Some(voter) = vote.voter {
            quorum.record_elector(voter);
        }
        Change::VoteRequested(ElectionRound::from(vote))
    }

    pub(crate) fn record_vote_granted(&mut self, cluster: Name, vote: Vote) {
        let Some(candidate) = self.nodes.get_mut(&(cluster, vote.candidate)) else {
            return;
        };
        candidate.rejected_votes = None;
        candidate.granted_votes = GrantedVotes {
            epoch: vote.epoch,
            pre_vote: vote.pre_vote,
            count: candidate.votes(vote.epoch, vote.pre_vote).saturating_add(1),
        };
    }

    /// Records a rejected vote. `follows_other_leader` is true if the voter names a leader other than the candidate.
    pub(crate) fn record_vote_rejected(
        &mut self,
        cluster: Name,
        vote: Vote,
        request: PduId,
        time: Timestamp,
        follows_other_leader: bool,
    ) {
        let Some(candidate) = self.nodes.get_mut(&(cluster, vote.candidate)) else {
            return;
        };
        if let Some(voter) = vote.voter {
            candidate.denied_votes.retain(|denied| denied.voter != voter);
            candidate.denied_votes.push(DeniedVote {
                voter,
                epoch: vote.epoch,
                pre_vote: vote.pre_vote,
            });
            if candidate.denied_votes.len() > MAX_VOTERS {
                candidate.denied_votes.remove(0);
            }
        }

        if follows_other_leader {
            let rejected = candidate.rejected_votes.get_or_insert(RejectedVotes {
                since: request,
                began: time,
                count: 0,
            });
            rejected.count = rejected.count.saturating_add(1);
        }
    }

    /// Records a Fetch request. Returns a change only for the first one of a node.
    pub(crate) fn record_fetch_request(
        &mut self,
        cluster: Name,
        node: i32,
        offset: i64,
        epoch: i32,
        request: PduId,
        time: Timestamp,
    ) -> Option<Change> {
        let quorum = self.get_or_insert(cluster);
        quorum.longest_log = quorum.longest_log.max(Some(offset));
        let high_watermark = quorum.high_watermark;
        let replica = self.record_message(cluster, node, request, time);
        let is_first = replica.log_end_offset.is_none();
        replica.is_candidate = false;
        replica.log_end_offset = Some(offset);
        replica.raise_epoch(epoch);

        let mut progress = NodeProgress {
            offset,
            since: request,
            last: request,
            last_at: time,
            behind: None,
            responses: 0,
            high_watermark,
        };
        if let Some(previous) = replica.progress.filter(|previous| previous.offset == offset) {
            progress.since = previous.since;
            progress.behind = previous.behind;
            progress.responses = previous.responses;
        }
        let is_behind = high_watermark.is_some_and(|high_watermark| high_watermark > offset);
        if is_behind && progress.behind.is_none() {
            progress.behind = Some((request, time));
            progress.responses = 0;
        }
        replica.progress = Some(progress);

        if is_first {
            Some(Change::FetchStarted { node, offset })
        } else {
            None
        }
    }

    /// Records the connection and correlation id of a Fetch request, if the node is known.
    pub(crate) fn record_fetch_connection(&mut self, cluster: Name, node: i32, fetch: LogFetch) {
        if let Some(replica) = self.nodes.get_mut(&(cluster, node)) {
            replica.fetches.record(fetch);
        }
    }

    /// Records a successful Fetch response to a node.
    pub(crate) fn record_fetch_response(&mut self, cluster: Name, node: i32) {
        let Some(replica) = self.nodes.get_mut(&(cluster, node)) else {
            return;
        };
        replica.rejected_votes = None;
        if let Some(progress) = &mut replica.progress {
            progress.responses = progress.responses.saturating_add(1);
        }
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

    fn fetch(quorums: &mut Quorums, node: i32, offset: i64, pdu: u32, time: i64) {
        let time = Timestamp(time);
        quorums.record_fetch_request(CLUSTER, node, offset, 7, PduId(pdu), time);
        quorums.record_fetch_response(CLUSTER, node);
    }

    fn set_high_watermark(quorums: &mut Quorums, offset: i64) {
        quorums.get_or_insert(CLUSTER).record_high_watermark(offset, None);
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
    fn a_node_that_fetches_the_same_offset_again_is_stalled() {
        let mut quorums = Quorums::default();
        set_high_watermark(&mut quorums, 100);
        fetch(&mut quorums, 2, 100, 2, 0);
        fetch(&mut quorums, 2, 100, 4, 5);
        let stalled = |quorums: &Quorums, now| {
            quorums
                .node(CLUSTER, 2)
                .and_then(|node| node.stalled_for(Timestamp(now)))
        };
        assert_eq!(stalled(&quorums, 50), None, "the log has not grown");
        set_high_watermark(&mut quorums, 120);
        fetch(&mut quorums, 2, 100, 6, 60);
        assert_eq!(stalled(&quorums, 60), None, "one response may have been on its way");
        fetch(&mut quorums, 2, 100, 8, 69);
        assert_eq!(
            stalled(&quorums, 69),
            Some(TimeDelta(9)),
            "only the time since the log grew counts"
        );
        let lag = |quorums: &Quorums, node| quorums.node(CLUSTER, node).and_then(NodeState::lag);
        assert_eq!([2, 3].map(|node| lag(&quorums, node)), [Some(20), None]);
        fetch(&mut quorums, 2, 110, 9, 70);
        fetch(&mut quorums, 2, 120, 10, 71);
        assert_eq!((stalled(&quorums, 99), lag(&quorums, 2)), (None, Some(0)));
    }

    #[test]
    fn a_node_without_responses_is_not_stalled() {
        let mut quorums = Quorums::default();
        set_high_watermark(&mut quorums, 100);
        for time in 0..9 {
            quorums.record_fetch_request(CLUSTER, 2, 5, 7, PduId(0), Timestamp(time));
        }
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
        let node = quorums.node(CLUSTER, 1).expect("the candidate is known");
        assert_eq!((node.epoch, quorums.role(CLUSTER, 1)), (4, QuorumRole::Candidate));
        assert_eq!(
            [(3, true), (4, true), (4, false)].map(|(epoch, pre)| node.votes(epoch, pre)),
            [0, 0, 2]
        );
    }

    #[test]
    fn the_quorum_state_decides_the_roles() {
        let mut quorums = Quorums::default();
        let roles = |quorums: &Quorums| [1, 2, 3, 7].map(|node| quorums.role(CLUSTER, node));
        use QuorumRole::{Follower, Leader, Observer, Replica, Resigned, Voter};
        quorums.record_leader(CLUSTER, leader(3, 1));
        for node in [1, 2, 3, 7] {
            fetch(&mut quorums, node, 0, 0, 0);
        }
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
        let resignation = Resignation {
            node: 1,
            epoch: 3,
            is_announced: true,
        };
        quorums.record_resignation(CLUSTER, resignation, PduId(7), Timestamp(7));
        assert_eq!(roles(&quorums), [Resigned, Voter, Voter, Observer]);
        quorums.record_leader(CLUSTER, leader(5, 2));
        assert_eq!(roles(&quorums), [Follower, Leader, Follower, Observer]);
    }

    #[test]
    fn a_cluster_that_gets_its_id_keeps_its_facts() {
        let mut quorums = Quorums::default();
        let placeholder = Name::cluster(3);
        quorums.get_or_insert(placeholder).record_leader(leader(3, 1));
        quorums.record_message(placeholder, 1, PduId(0), Timestamp(0));
        assert!(quorums.rename_cluster(placeholder, CLUSTER));
        assert_eq!(quorums.get(CLUSTER).and_then(Quorum::leader), Some(leader(3, 1)));
        assert!(quorums.node(CLUSTER, 1).is_some());
        assert!(!quorums.rename_cluster(placeholder, Name::cluster(4)), "it has its id");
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
        for node in 0..MAX_NODES as i32 + 2 {
            fetch(&mut quorums, node, 1, 0, 0);
        }
        assert_eq!([1, 2].map(|node| quorums.node(CLUSTER, node).is_some()), [false, true]);
        for cluster in 0..MAX_QUORUMS + 2 {
            quorums.get_or_insert(Name::cluster(cluster));
        }
        assert_eq!((quorums.clusters().count(), quorums.evicted()), (MAX_QUORUMS, 4));
    }
}
