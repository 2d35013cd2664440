//! What a message about the quorum means, together with what was known before. Both rules and updates ask these questions.

use super::State;
use super::connection::Requester;
use super::quorum::{LONG_FETCH_PAUSE, Leader, LeaderlessPeriod, LogFetch, NodeProgress};
use super::quorum_node::QuorumNode;
use crate::bytes::name::{Name, NameKind};
use crate::bytes::pdu::ConnectionId;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::facts::message::Facts;
use crate::facts::quorum::{LeaderAndEpoch, QuorumContent, QuorumMessage, Vote};
use crate::schema::error_codes;
use smallvec::SmallVec;

/// Kafka's error for a node that is not the leader.
pub(crate) const NOT_LEADER: i64 = error_codes::code("NOT_LEADER_OR_FOLLOWER");

/// An election normally takes one or two seconds, sometimes several rounds (`controller.quorum.election.timeout.ms` is 1 s,
/// `controller.quorum.fetch.timeout.ms` 2 s). If there is no leader for longer than this, the quorum has probably lost its
/// majority.
const NO_LEADER: TimeDelta = TimeDelta::from_secs(10);
/// A shorter limit for quorums that are known to have no majority.
const NO_MAJORITY: TimeDelta = TimeDelta::from_secs(4);

/// Slower snapshots are reported.
pub(crate) const SLOW_SNAPSHOT: TimeDelta = TimeDelta::from_secs(30);

/// A controller that needs this many attempts to register is reported.
pub(crate) const MANY_REGISTRATION_ATTEMPTS: u32 = 4;

/// The cluster that a message is about.
pub(crate) fn cluster_of_message(quorum_message: &QuorumMessage, connection: ConnectionId, state: &State) -> Name {
    let named = quorum_message
        .cluster
        .map(|cluster| state.names.intern(NameKind::Cluster, cluster));
    let of_connection = || state.connection(connection).session.cluster;
    named
        .or_else(of_connection)
        .or_else(|| state.quorums.only_cluster())
        .unwrap_or_else(|| state.cluster_of_log(connection))
}

/// The leader that a message names.
pub(crate) fn named_leader(claim: LeaderAndEpoch, facts: &Facts) -> Option<Leader> {
    let began = facts.now;
    claim.node.map(|node| Leader {
        epoch: claim.epoch,
        node,
        pdu: facts.id,
        began,
    })
}

/// Whether the known leader answers that it is not the leader. Returns the node and its epoch.
pub(crate) fn resigned_leader(facts: &Facts, quorum_message: &QuorumMessage, state: &State) -> Option<(i32, i32)> {
    let claim = quorum_message.leader.filter(|_| {
        quorum_message.error == NOT_LEADER && matches!(quorum_message.content, QuorumContent::FetchResponse { .. })
    })?;
    let server = state.connection(facts.connection).session.node?;
    (claim.node == Some(server)).then_some((server, claim.epoch))
}

/// Whether a message shows that there is no leader: a node requests votes, knows no leader, or has resigned.
pub(crate) fn shows_no_leader(facts: &Facts, quorum_message: &QuorumMessage, state: &State) -> bool {
    let knows_none = quorum_message.leader.is_some_and(|claim| claim.node.is_none());
    matches!(quorum_message.content, QuorumContent::VoteRequest(_))
        || knows_none
        || resigned_leader(facts, quorum_message, state).is_some()
}

/// The voters that have stopped fetching, if the remaining ones are not a majority, and the progress of the last one that
/// stopped. Only messages from the leader prove that it is still running. Voters without any captured message are ignored,
/// because their traffic may not be captured.
pub(crate) fn silent_voters<'a>(
    quorum_message: &QuorumMessage,
    cluster: Name,
    now: Timestamp,
    state: &'a State,
) -> Option<(SmallVec<[i32; 8]>, &'a NodeProgress)> {
    let leader = quorum_message
        .leader
        .filter(|_| quorum_message.error == 0 && matches!(quorum_message.content, QuorumContent::FetchResponse { .. }))?
        .node?;
    let quorum = state.quorums.get(cluster)?;
    let (voters, _) = quorum.voters();
    // Voters that have only fetched from a previous leader are ignored, because their traffic to this one may not be captured.
    let leads_since = quorum.leader().filter(|known| known.node == leader)?.began;
    let reading = |voter: &i32| state.quorums.node(cluster, *voter)?.progress.as_ref();
    let is_silent =
        |reading: &&NodeProgress| reading.last_at >= leads_since && now - reading.last_at >= LONG_FETCH_PAUSE;
    let others = voters.iter().filter(|voter| **voter != leader);
    let silent = others.filter_map(|voter| Some((*voter, reading(voter).filter(is_silent)?)));
    let last = silent
        .clone()
        .map(|(_, reading)| reading)
        .max_by_key(|reading| reading.last_at)?;
    let silent: SmallVec<[i32; 8]> = silent.map(|(voter, _)| voter).collect();
    (silent.len() * 2 >= voters.len()).then_some((silent, last))
}

/// A quorum that has lost its leader.
pub(crate) struct LostLeader {
    /// The period without a leader.
    pub(crate) period: LeaderlessPeriod,
    /// The voters without messages since then, if they are a majority.
    pub(crate) silent_voters: SmallVec<[i32; 8]>,
}

/// Whether a message shows that there has been no leader for too long.
pub(crate) fn lost_leader(
    facts: &Facts,
    quorum_message: &QuorumMessage,
    cluster: Name,
    state: &State,
) -> Option<LostLeader> {
    let quorum = state.quorums.get(cluster)?;
    let since = quorum
        .leaderless()
        .filter(|_| shows_no_leader(facts, quorum_message, state))?;
    let lasted = facts.now - since.began;
    let (voters, _) = quorum.voters();
    let speaker = match quorum_message.content {
        QuorumContent::VoteRequest(vote) => Some(vote.candidate),
        _ => state.connection(facts.connection).session.node,
    };
    let was_heard = |voter: i32| state.quorums.node(cluster, voter).map(|node| node.last_seen_at);
    let is_silent = |voter: &i32| was_heard(*voter).is_some_and(|seen| seen < since.began) && Some(*voter) != speaker;
    let mut silent: SmallVec<[i32; 8]> = voters.iter().copied().filter(is_silent).collect();
    // The sender is a voter, even if it is unknown which one.
    let others = silent.len() - usize::from(speaker.is_none() && !silent.is_empty());
    let is_majority = others > 0 && others * 2 >= voters.len();
    if !is_majority || speaker.is_none() {
        silent.clear();
    }
    let long = if is_majority { NO_MAJORITY } else { NO_LEADER };
    (lasted >= long).then_some(LostLeader {
        period: since,
        silent_voters: silent,
    })
}

/// Whether a node that requests records is a second process with this `node.id`.
pub(crate) fn is_duplicate_node(
    facts: &Facts,
    quorum_message: &QuorumMessage,
    (cluster, node): (Name, i32),
    state: &State,
) -> bool {
    if !matches!(quorum_message.content, QuorumContent::FetchRequest { .. }) {
        return false;
    }
    let before = match state.connection(facts.connection).requesters.last() {
        Some(Requester::Node(before)) => state.quorum_nodes.get(before),
        _ => None,
    };
    match before {
        Some(QuorumNode { is_duplicate: true, .. }) => true,
        Some(_) => asks_in_vain(facts, quorum_message, (cluster, node), state),
        None => {
            asks_in_vain(facts, quorum_message, (cluster, node), state) || runs_beside(facts, (cluster, node), state)
        }
    }
}

/// Whether a node asks the controller with this `node.id`. No controller asks itself.
pub(crate) fn fetches_from_itself(facts: &Facts, (cluster, node): (Name, i32), state: &State) -> bool {
    let controller = state
        .servers
        .get(facts.server)
        .node
        .and_then(|server| state.quorum_nodes.get(server));
    controller
        == Some(QuorumNode {
            cluster,
            node,
            is_duplicate: false,
        })
}

/// The same. It does not know the epoch that this controller leads, either.
fn asks_in_vain(facts: &Facts, quorum_message: &QuorumMessage, (cluster, node): (Name, i32), state: &State) -> bool {
    let QuorumContent::FetchRequest { epoch: known @ 0.., .. } = quorum_message.content else {
        return false;
    };
    let leads = || {
        state
            .quorums
            .get(cluster)?
            .leader()
            .filter(|leader| leader.node == node && leader.epoch > known)
    };
    fetches_from_itself(facts, (cluster, node), state) && leads().is_some()
}

/// A running node requests records at least twice per second.
const RUNS: TimeDelta = TimeDelta::from_secs(1);

/// Whether the first request on a connection is from another process than the one that is known by this `node.id`: that one is still
/// reading on another connection, and has counted further.
fn runs_beside(facts: &Facts, (cluster, node): (Name, i32), state: &State) -> bool {
    let [first, second] = [false, true].map(|is_second| {
        state.quorum_nodes.last_fetch(QuorumNode {
            cluster,
            node,
            is_duplicate: is_second,
        })
    });
    let Some((first, now)) = first.zip(log_fetch(facts)) else {
        return false;
    };
    let goes_on = |fetch: LogFetch| fetch.correlation_id < now.correlation_id;
    if goes_on(first) {
        // The process whose number is nearer.
        return second.is_some_and(|second| goes_on(second) && second.correlation_id > first.correlation_id);
    }
    let seen_at = state
        .pdus
        .frame_ref(first.request)
        .map_or(Timestamp::MIN, |seen| seen.time);
    let is_running = facts.now - seen_at < RUNS;
    // A packet may be captured twice, with other addresses.
    let is_copy = first.correlation_id == now.correlation_id;
    is_running && !is_copy && !state.connection(first.connection).is_closed()
}

/// Whether a voter refuses a vote because it follows another leader than the candidate.
pub(crate) fn follows_another_leader(quorum_message: &QuorumMessage, vote: Vote) -> bool {
    quorum_message
        .leader
        .and_then(|claim| claim.node)
        .is_some_and(|leader| leader != vote.candidate)
}

/// What a Fetch request reveals about its process.
pub(crate) fn log_fetch(facts: &Facts) -> Option<LogFetch> {
    let Facts {
        connection,
        id: request,
        ..
    } = *facts;
    facts.correlation_id.map(|correlation_id| LogFetch {
        connection,
        correlation_id,
        request,
    })
}
