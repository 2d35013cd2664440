//! Interprets a quorum message in the light of the state before it. Both the checks and the state updates use this.

use kraft_protocol::schema::error_codes;
use kraft_protocol::util::{ConnectionId, NameKind, Timestamp};
use smallvec::SmallVec;

use crate::facts::{ClusterName, Facts, LeaderAndEpoch, QuorumContent, QuorumMessage, Vote};
use crate::model::cluster::log_fetch::LogFetch;
use crate::model::cluster::node_state::{NodeProgress, NodeState};
use crate::model::cluster::quorum::{Leader, LeaderlessPeriod};
use crate::model::cluster::quorum_node::QuorumNode;
use crate::model::cluster::quorums::Resignation;
use crate::model::connection::parties::Requester;
use crate::state::State;
use crate::thresholds::{LONG_FETCH_PAUSE, MAX_ELECTION_TIME, MAX_ELECTION_TIME_WITHOUT_MAJORITY, MAX_FETCH_INTERVAL};

/// Kafka's error for a node that is not the leader.
const NOT_LEADER: i64 = error_codes::code("NOT_LEADER_OR_FOLLOWER");

/// A controller that needs this many attempts to register is reported.
pub const MANY_REGISTRATION_ATTEMPTS: u32 = 4;

/// The cluster that a message is about: the one that it names, or else the best guess from the state.
pub fn cluster_of_message(message: &QuorumMessage, connection: ConnectionId, state: &State) -> ClusterName {
    match message.cluster {
        Some(id) => ClusterName::of_id(state.names.intern(NameKind::Cluster, id)),
        None => state.cluster_of_log(connection),
    }
}

/// The leader that a message names, or `None` if its sender knows no leader.
pub fn named_leader(named: LeaderAndEpoch, facts: &Facts) -> Option<Leader> {
    Some(Leader {
        epoch: named.epoch,
        node: named.node?,
        pdu: facts.id,
        began: facts.now,
    })
}

/// Detects a Fetch response in which a server names itself as the leader, but returns NOT_LEADER_OR_FOLLOWER.
pub fn resigned_leader(facts: &Facts, message: &QuorumMessage, state: &State) -> Option<Resignation> {
    if message.error != NOT_LEADER || !matches!(message.content, QuorumContent::FetchResponse { .. }) {
        return None;
    }
    let leader = message.leader?;
    let server = state.connection(facts.connection).session.node?;
    if leader.node != Some(server) {
        return None;
    }
    Some(Resignation {
        node: server,
        epoch: leader.epoch,
        is_announced: false,
    })
}

/// Whether a message shows that there is no leader: a node requests votes, knows no leader, or has resigned.
fn shows_no_leader(facts: &Facts, message: &QuorumMessage, state: &State) -> bool {
    let knows_no_leader = message.leader.is_some_and(|leader| leader.node.is_none());
    matches!(message.content, QuorumContent::VoteRequest(_))
        || knows_no_leader
        || resigned_leader(facts, message, state).is_some()
}

/// Whether a node has [waited](State::awaited_on) for the leader since its last Fetch request, and so was not silent.
pub fn has_waited(node: &NodeState, state: &State) -> bool {
    let (Some(fetch), Some(progress)) = (node.fetches.last, node.progress) else {
        return false;
    };
    state
        .awaited_on(state.connection(fetch.connection), progress.last_at)
        .is_some()
}

/// The voters that have stopped fetching, and the progress of the last one that stopped.
///
/// Returns `None` if the remaining voters are still a majority, or if `message` is not a successful Fetch response: only
/// that proves that the leader is still running. Voters without any captured message are ignored, because their traffic
/// may not be captured.
pub fn silent_voters<'a>(
    message: &QuorumMessage,
    cluster: ClusterName,
    now: Timestamp,
    state: &'a State,
) -> Option<(SmallVec<i32, 8>, &'a NodeProgress)> {
    if message.error != 0 || !matches!(message.content, QuorumContent::FetchResponse { .. }) {
        return None;
    }
    let responder = message.leader_id()?;
    let quorum = state.cluster.quorums.get(cluster)?;
    let leader = quorum.leader().filter(|leader| leader.node == responder)?;
    let (voters, _) = quorum.voters();

    let mut silent = SmallVec::new();
    let mut last_to_stop: Option<&NodeProgress> = None;
    for &voter in voters.iter().filter(|voter| **voter != leader.node) {
        let Some(progress) = state
            .cluster
            .quorums
            .node(cluster, voter)
            .filter(|node| !has_waited(node, state))
            .and_then(|node| node.progress.as_ref())
        else {
            continue;
        };
        // If a voter has only fetched from a previous leader, its traffic to this one may not be captured.
        if progress.last_at < leader.began || now - progress.last_at < LONG_FETCH_PAUSE {
            continue;
        }
        silent.push(voter);
        if last_to_stop.is_none_or(|latest| progress.last_at >= latest.last_at) {
            last_to_stop = Some(progress);
        }
    }

    if silent.len() * 2 < voters.len() {
        return None;
    }
    Some((silent, last_to_stop?))
}

/// A quorum that has been without a leader for too long.
pub struct LostLeader {
    /// The period without a leader.
    pub period: LeaderlessPeriod,
    /// The voters that have sent nothing in that period. Empty unless the remaining voters are known not to be a
    /// majority.
    pub silent_voters: SmallVec<i32, 8>,
}

/// Detects a message that shows that the quorum has been without a leader for too long.
pub fn lost_leader(facts: &Facts, message: &QuorumMessage, cluster: ClusterName, state: &State) -> Option<LostLeader> {
    let quorum = state.cluster.quorums.get(cluster)?;
    let period = quorum.leaderless()?;
    if !shows_no_leader(facts, message, state) {
        return None;
    }

    let sender = match message.content {
        QuorumContent::VoteRequest(vote) => Some(vote.candidate),
        _ => state.connection(facts.connection).session.node,
    };
    let (voters, _) = quorum.voters();
    let mut silent_voters = SmallVec::new();
    for &voter in voters {
        let is_silent = state
            .cluster
            .quorums
            .node(cluster, voter)
            .is_some_and(|node| node.last_seen_at < period.began && !has_waited(node, state));
        if is_silent && Some(voter) != sender {
            silent_voters.push(voter);
        }
    }

    // The sender is a voter. If it is unknown which one, it may be one of those that seem silent.
    let silent_count = match sender {
        Some(_) => silent_voters.len(),
        None => silent_voters.len().saturating_sub(1),
    };
    let lacks_majority = silent_count > 0 && silent_count * 2 >= voters.len();
    if !lacks_majority || sender.is_none() {
        silent_voters.clear();
    }

    let limit = if lacks_majority {
        MAX_ELECTION_TIME_WITHOUT_MAJORITY
    } else {
        MAX_ELECTION_TIME
    };
    if facts.now - period.began < limit {
        return None;
    }
    Some(LostLeader { period, silent_voters })
}

/// Whether `message` is a Fetch request from a second process with the `node.id` `node`.
pub fn is_duplicate_node(
    facts: &Facts,
    message: &QuorumMessage,
    cluster: ClusterName,
    node: i32,
    state: &State,
) -> bool {
    let QuorumContent::FetchRequest { epoch, .. } = message.content else {
        return false;
    };
    let previous_sender = match state.connection(facts.connection).parties.requesters.last() {
        Some(Requester::Node(id)) => state.cluster.quorum_nodes.get(id),
        _ => None,
    };
    if previous_sender.is_some_and(|sender| sender.is_duplicate) {
        return true;
    }
    if fetches_from_itself(facts, cluster, node, state) && leads_later_epoch(cluster, node, epoch, state) {
        return true;
    }
    previous_sender.is_none() && runs_beside_original(facts, cluster, node, state)
}

/// Whether the server of a message has the `node.id` `node`. No controller fetches from itself.
pub fn fetches_from_itself(facts: &Facts, cluster: ClusterName, node: i32, state: &State) -> bool {
    let Some(server) = state.endpoints.servers.get(facts.server).node else {
        return false;
    };
    state.cluster.quorum_nodes.get(server) == Some(QuorumNode::original(cluster, node))
}

/// Whether `node` is the leader of a later epoch than `epoch`. The real leader would know its own epoch.
fn leads_later_epoch(cluster: ClusterName, node: i32, epoch: i32, state: &State) -> bool {
    let leader = state.cluster.quorums.get(cluster).and_then(|quorum| quorum.leader());
    epoch >= 0 && leader.is_some_and(|leader| leader.node == node && leader.epoch > epoch)
}

/// Whether the first request on a connection comes from another process than the one that is known by this `node.id`:
/// that one is still fetching on another connection, and has a higher correlation id.
fn runs_beside_original(facts: &Facts, cluster: ClusterName, node: i32, state: &State) -> bool {
    let Some(fetch) = log_fetch(facts) else { return false };
    let Some(original) = state
        .cluster
        .quorum_nodes
        .last_fetch(QuorumNode::original(cluster, node))
    else {
        return false;
    };

    if original.correlation_id < fetch.correlation_id {
        // The request may continue the count of either process. It belongs to the one whose count is nearer.
        let duplicate = state
            .cluster
            .quorum_nodes
            .last_fetch(QuorumNode::duplicate(cluster, node));
        return duplicate.is_some_and(|duplicate| {
            original.correlation_id < duplicate.correlation_id && duplicate.correlation_id < fetch.correlation_id
        });
    }

    // An equal correlation id may be the same request, captured again behind a proxy that was not detected.
    if original.correlation_id == fetch.correlation_id {
        return false;
    }
    let last_fetch_at = state
        .capture
        .pdus
        .frame_ref(original.request)
        .map_or(Timestamp::MIN, |frame| frame.time);
    facts.now - last_fetch_at < MAX_FETCH_INTERVAL && !state.connection(original.connection).is_closed()
}

/// Whether a Vote response names a leader other than the candidate.
pub fn follows_another_leader(message: &QuorumMessage, vote: Vote) -> bool {
    message.leader_id().is_some_and(|leader| leader != vote.candidate)
}

/// The connection and correlation id of a Fetch request, or `None` if the message is not a request.
pub fn log_fetch(facts: &Facts) -> Option<LogFetch> {
    Some(LogFetch {
        connection: facts.connection,
        server: facts.server,
        correlation_id: facts.correlation_id?,
        request: facts.id,
    })
}
