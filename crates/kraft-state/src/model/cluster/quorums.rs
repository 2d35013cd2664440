//! All quorums with their nodes, and the steps that change both: elections, resignations and fetches.
//!
//! The size of this state depends on the number of nodes, up to a limit, and not on the number of messages.

use kraft_protocol::util::{BoundedMap, Overflow, PduId, PduRef, Timestamp};

use super::log_fetch::LogFetch;
use super::node_state::NodeState;
use super::quorum::{Leader, LeaderUpdate, Quorum};
use crate::facts::{ClusterName, Vote};
use crate::model::timeline::changes::{Change, ElectionRound};

/// The maximum number of clusters.
const MAX_QUORUMS: usize = 1000;

/// The maximum number of nodes in all clusters: controllers, and brokers as observers.
pub(super) const MAX_NODES: usize = 100_000;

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

/// All quorums and their nodes.
#[derive(Debug, Default)]
pub struct Quorums {
    quorums: BoundedMap<ClusterName, Quorum, MAX_QUORUMS>,
    pub(crate) nodes: BoundedMap<(ClusterName, i32), NodeState, MAX_NODES>,
}

impl Quorums {
    /// The last Fetch request of each node, from which its silence counts.
    pub(crate) fn last_fetches(&self) -> impl Iterator<Item = PduId> {
        self.nodes.values().filter_map(|node| Some(node.progress?.last))
    }

    /// The quorum of a cluster, or `None` if no quorum message of that cluster was captured.
    pub fn get(&self, cluster: ClusterName) -> Option<&Quorum> {
        self.quorums.get(&cluster)
    }

    /// The quorum of a cluster, for updating. An empty one is added if there is none.
    pub fn get_or_insert(&mut self, cluster: ClusterName) -> &mut Quorum {
        self.quorums.entry(cluster)
    }

    /// The state of a node, or `None` if no message has named it.
    pub fn node(&self, cluster: ClusterName, node: i32) -> Option<&NodeState> {
        self.nodes.get(&(cluster, node))
    }

    /// The state of a node, for updating. A new node is added with `at` as its last message.
    pub(crate) fn node_mut(&mut self, cluster: ClusterName, node: i32, at: PduRef) -> &mut NodeState {
        self.nodes.get_or_insert_with((cluster, node), || NodeState::new(at))
    }

    /// Records that a node has sent the message `at`, and returns the node.
    pub(crate) fn record_message(&mut self, cluster: ClusterName, node: i32, at: PduRef) -> &mut NodeState {
        let sender = self.node_mut(cluster, node, at);
        sender.last_pdu = at.pdu;
        sender.last_seen_at = at.time;
        sender
    }

    /// The number of quorums and nodes that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.quorums.overflow() + self.nodes.overflow()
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
    pub fn nodes(&self) -> impl Iterator<Item = ((ClusterName, i32), &NodeState)> {
        self.nodes.iter()
    }

    /// All quorums with their clusters, in no particular order.
    pub fn clusters(&self) -> impl Iterator<Item = (ClusterName, &Quorum)> {
        self.quorums.iter()
    }

    /// Moves everything that is stored under `placeholder` to the id that its cluster has got. Returns whether there was
    /// anything.
    pub(crate) fn rename_cluster(&mut self, placeholder: ClusterName, id: ClusterName) -> bool {
        let Some(quorum) = self.quorums.remove(&placeholder) else {
            return false;
        };
        self.quorums.insert(id, quorum);
        let renamed = |(cluster, node)| (if cluster == placeholder { id } else { cluster }, node);
        self.nodes.merge_keys(renamed, |_, _| {});
        true
    }

    /// Whether a voter of a known quorum may still be starting: one has not been seen yet, or the voters are unknown.
    pub fn awaits_voter(&self, cluster: ClusterName) -> bool {
        self.get(cluster).is_some_and(|quorum| {
            let (voters, _) = quorum.voters();
            voters.is_empty() || voters.iter().any(|voter| self.node(cluster, *voter).is_none())
        })
    }

    /// The role of a node.
    ///
    /// The state of the quorum decides who leads, not that of the node: after an election or without a majority, a
    /// former leader may never announce that it has resigned.
    pub fn role(&self, cluster: ClusterName, node: i32) -> QuorumRole {
        let Some(quorum) = self.get(cluster) else {
            return QuorumRole::Replica;
        };
        let node_state = self.node(cluster, node);
        let has_leader = quorum.leaderless().is_none();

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

    /// Records the leader that the message `at` names. Returns the change, or `None` if the leader is not new.
    pub(crate) fn record_leader(&mut self, cluster: ClusterName, leader: Leader, at: PduRef) -> Option<Change> {
        let quorum = self.get_or_insert(cluster);
        let previous = quorum.leader().map(|previous| previous.node);
        let is_new = previous.is_some()
            || quorum
                .leaderless()
                .is_some_and(|period| period.last_epoch >= leader.epoch);
        if quorum.record_leader(leader) != LeaderUpdate::New {
            return None;
        }
        quorum.record_elector(leader.node);

        let winner = self.node_mut(cluster, leader.node, at);
        winner.record_election(leader.epoch);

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
        cluster: ClusterName,
        resignation: Resignation,
        at: PduRef,
    ) -> Option<Change> {
        let Resignation { node, epoch, .. } = resignation;
        let former_leader = self.record_message(cluster, node, at);
        former_leader.record_resignation(epoch, resignation.is_announced);

        let quorum = self.get_or_insert(cluster);
        if quorum
            .leader()
            .is_some_and(|leader| leader.node != node || leader.epoch != epoch)
        {
            return None;
        }
        quorum.record_no_leader(epoch, at);
        Some(Change::LeaderResigned { node })
    }

    /// Records a Vote request, and returns the change.
    pub(crate) fn record_vote_request(&mut self, cluster: ClusterName, vote: Vote, request: PduRef) -> Change {
        let candidate = self.record_message(cluster, vote.candidate, request);
        candidate.record_vote_request(vote, request.pdu);

        let quorum = self.get_or_insert(cluster);
        quorum.longest_log = quorum.longest_log.max(Some(vote.last_offset));
        quorum.last_vote_request = Some(request.pdu);
        quorum.record_no_leader(vote.epoch, request);
        quorum.record_elector(vote.candidate);
        if let Some(voter) = vote.voter {
            quorum.record_elector(voter);
        }
        Change::VoteRequested(ElectionRound::from(vote))
    }

    /// Records a granted vote, if its candidate is known.
    pub(crate) fn record_vote_granted(&mut self, cluster: ClusterName, vote: Vote) {
        if let Some(candidate) = self.nodes.get_mut(&(cluster, vote.candidate)) {
            candidate.record_vote_granted(vote);
        }
    }

    /// Records a rejected vote. `follows_other_leader` is true if the voter names a leader other than the candidate.
    pub(crate) fn record_vote_rejected(
        &mut self,
        cluster: ClusterName,
        vote: Vote,
        request: PduId,
        time: Timestamp,
        follows_other_leader: bool,
    ) {
        if let Some(candidate) = self.nodes.get_mut(&(cluster, vote.candidate)) {
            candidate.record_vote_rejected(vote, request, time, follows_other_leader);
        }
    }

    /// Records a Fetch request. Returns a change only for the first one of a node.
    pub(crate) fn record_fetch_request(
        &mut self,
        cluster: ClusterName,
        node: i32,
        offset: i64,
        epoch: i32,
        request: PduRef,
    ) -> Option<Change> {
        let quorum = self.get_or_insert(cluster);
        quorum.longest_log = quorum.longest_log.max(Some(offset));
        let high_watermark = quorum.high_watermark();
        let replica = self.record_message(cluster, node, request);
        let is_first = replica.log_end_offset.is_none();
        replica.record_fetch_request(offset, epoch, high_watermark, request);

        if is_first {
            Some(Change::FetchStarted { node, offset })
        } else {
            None
        }
    }

    /// Records the connection and correlation id of a Fetch request, if the node is known.
    pub(crate) fn record_fetch_connection(&mut self, cluster: ClusterName, node: i32, fetch: LogFetch) {
        if let Some(replica) = self.nodes.get_mut(&(cluster, node)) {
            replica.fetches.record(fetch);
        }
    }

    /// Records a successful Fetch response to a node.
    pub(crate) fn record_fetch_response(&mut self, cluster: ClusterName, node: i32) {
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
    use kraft_protocol::util::TimeDelta;

    use kraft_protocol::util::Name;

    use super::*;

    const CLUSTER: ClusterName = ClusterName::of_id(Name::cluster(7));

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

    fn fetch(quorums: &mut Quorums, node: i32, offset: i64, pdu: u32, time: i64) {
        quorums.record_fetch_request(CLUSTER, node, offset, 7, at(pdu, time));
        quorums.record_fetch_response(CLUSTER, node);
    }

    fn set_high_watermark(quorums: &mut Quorums, offset: i64) {
        quorums.get_or_insert(CLUSTER).record_high_watermark(offset, None);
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
            quorums.record_fetch_request(CLUSTER, 2, 5, 7, at(0, time));
        }
        assert_eq!(
            quorums.node(CLUSTER, 2).and_then(|node| node.stalled_for(Timestamp(9))),
            None
        );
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
            quorums.record_vote_request(CLUSTER, vote(epoch, pre_vote), at(0, 0));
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
        quorums.record_leader(CLUSTER, leader(3, 1), at(3, 0));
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
        quorums.get_or_insert(CLUSTER).record_no_leader(4, at(6, 6));
        assert_eq!(roles(&quorums), [Voter, Voter, Voter, Observer]);
        let resignation = Resignation {
            node: 1,
            epoch: 3,
            is_announced: true,
        };
        quorums.record_resignation(CLUSTER, resignation, at(7, 7));
        assert_eq!(roles(&quorums), [Resigned, Voter, Voter, Observer]);
        quorums.record_leader(CLUSTER, leader(5, 2), at(5, 0));
        assert_eq!(roles(&quorums), [Follower, Leader, Follower, Observer]);
    }

    #[test]
    fn a_cluster_that_gets_its_id_keeps_its_facts() {
        let mut quorums = Quorums::default();
        let placeholder = ClusterName::of_id(Name::cluster(3));
        quorums.get_or_insert(placeholder).record_leader(leader(3, 1));
        quorums.record_message(placeholder, 1, at(0, 0));
        assert!(quorums.rename_cluster(placeholder, CLUSTER));
        assert_eq!(quorums.get(CLUSTER).and_then(Quorum::leader), Some(leader(3, 1)));
        assert!(quorums.node(CLUSTER, 1).is_some());
        assert!(
            !quorums.rename_cluster(placeholder, ClusterName::of_id(Name::cluster(4))),
            "it has its id"
        );
    }

    #[test]
    fn nodes_and_clusters_have_a_limit() {
        let mut quorums = Quorums::default();
        for node in 0..MAX_NODES as i32 + 2 {
            fetch(&mut quorums, node, 1, 0, 0);
        }
        assert_eq!([1, 2].map(|node| quorums.node(CLUSTER, node).is_some()), [false, true]);
        for cluster in 0..MAX_QUORUMS + 2 {
            quorums.get_or_insert(ClusterName::of_id(Name::cluster(cluster)));
        }
        assert_eq!((quorums.clusters().count(), quorums.evicted().count), (MAX_QUORUMS, 4));
    }
}
