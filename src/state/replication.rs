//! Updates the state with all messages about the quorum.

use super::State;
use super::broker::Suspicions;
use super::journal::Change;
use super::log::LogRecord;
use super::member::{Member, MemberNumber};
use super::peers::Requester;
use super::quorum::{
    LONG_NS, Leader, LeaderNews, Leaderless, LogFetch, Node, NodeProgress, PendingChange, Quorum, Vote, VoterChange,
};
use super::text::Text;
use crate::bytes::pdu::ConnectionId;
use crate::facts::quorum::{self, LeaderOfEpoch, QuorumContent, QuorumMessage};
use crate::findings::case::{Case, Facts, Rules};
use crate::rules::broker::metadata_log::of_log;
use crate::schema::messages::FETCH_RESPONSE;
use crate::schema::values;
use smallvec::SmallVec;

/// Applies to all messages of the quorum.
pub static HEARD: Rules = Rules::of_each(quorum::MESSAGES).learn(learn);

/// Kafka's error for an exception in the server.
pub const UNKNOWN_SERVER_ERROR: i64 = values::code("UNKNOWN_SERVER_ERROR");

/// Kafka's error for a node that is not the leader.
pub const NOT_LEADER: i64 = values::code("NOT_LEADER_OR_FOLLOWER");

/// An election normally takes one or two seconds, sometimes several rounds (`controller.quorum.election.timeout.ms` is 1 s,
/// `controller.quorum.fetch.timeout.ms` 2 s). If there is no leader for longer than this, the quorum has probably lost its
/// majority.
const NO_LEADER_NS: i64 = 10_000_000_000;
/// A shorter limit for quorums that are known to have no majority.
const NO_MAJORITY_NS: i64 = 4_000_000_000;

/// Slower snapshots are reported.
pub const SLOW_NS: i64 = 30_000_000_000;

/// A controller that needs this many attempts to register is reported.
pub const MANY_TRIES: u32 = 4;

/// The cluster that a message is about.
pub fn cluster(quorum_message: &QuorumMessage, connection: ConnectionId, state: &State) -> Text {
    let named = quorum_message.cluster.map(|cluster| state.text(cluster));
    let of_connection = || state.session(connection).and_then(|session| session.cluster);
    named.or_else(of_connection).or_else(|| state.quorums.only()).unwrap_or_else(|| of_log(connection, state))
}

/// A message about a quorum, its cluster, and what was known about the quorum before.
pub struct QuorumCase<'a> {
    /// The message.
    pub quorum_message: &'a QuorumMessage<'a>,
    /// The cluster.
    pub cluster: Text,
    /// The quorum.
    pub quorum: Option<&'a Quorum>,
}

impl<'a> QuorumCase<'a> {
    /// Returns `None` if the message is not about a quorum.
    pub fn of(case: &Case<'a>) -> Option<QuorumCase<'a>> {
        let (quorum_message, cluster) = case.quorum_message?;
        Some(QuorumCase { quorum_message, cluster, quorum: case.state.quorums.of(cluster) })
    }

    /// What was known about a node.
    pub fn node(&self, case: &Case<'a>, node: i32) -> Option<&'a Node> {
        case.state.quorums.node(self.cluster, node)
    }

    /// The request of a response.
    pub fn asked(&self, case: &Case<'a>) -> Option<PendingChange> {
        case.state.quorums.asked(case.request?)
    }
}

/// The leader that a message names.
pub fn leader(claim: LeaderOfEpoch, facts: &Facts) -> Option<Leader> {
    let since_ns = facts.sighting.time_ns;
    claim.node.map(|node| Leader { epoch: claim.epoch, node, seen: facts.id, since_ns })
}

/// Whether the known leader answers that it is not the leader. Returns the node and its epoch.
pub fn given_up(facts: &Facts, quorum_message: &QuorumMessage, state: &State) -> Option<(i32, i32)> {
    let claim = quorum_message.claim.filter(|_| {
        quorum_message.error == NOT_LEADER && matches!(quorum_message.what, QuorumContent::Fetched { .. })
    })?;
    let server = state.session(facts.connection)?.node?;
    (claim.node == Some(server)).then_some((server, claim.epoch))
}

/// Whether a message shows that there is no leader: a node requests votes, knows no leader, or has resigned.
pub fn is_leaderless(facts: &Facts, quorum_message: &QuorumMessage, state: &State) -> bool {
    let knows_none = quorum_message.claim.is_some_and(|claim| claim.node.is_none());
    matches!(quorum_message.what, QuorumContent::Asks(_))
        || knows_none
        || given_up(facts, quorum_message, state).is_some()
}

/// The voters that have stopped fetching, if the remaining ones are not a majority, and the progress of the last one that
/// stopped. Only messages from the leader prove that it is still running. Voters without any captured message are ignored,
/// because their traffic may not be captured.
pub fn silent_voters<'a>(
    quorum_message: &QuorumMessage,
    cluster: Text,
    now_ns: i64,
    state: &'a State,
) -> Option<(SmallVec<[i32; 8]>, &'a NodeProgress)> {
    let leader = quorum_message
        .claim
        .filter(|_| quorum_message.error == 0 && matches!(quorum_message.what, QuorumContent::Fetched { .. }))?
        .node?;
    let quorum = state.quorums.of(cluster)?;
    let (voters, _) = quorum.voters();
    // Voters that have only fetched from a previous leader are ignored, because their traffic to this one may not be captured.
    let leads_since = quorum.leader().filter(|known| known.node == leader)?.since_ns;
    let reading = |voter: &i32| state.quorums.node(cluster, *voter)?.reading.as_ref();
    let is_silent = |reading: &&NodeProgress| reading.last_ns >= leads_since && now_ns - reading.last_ns >= LONG_NS;
    let others = voters.iter().filter(|voter| **voter != leader);
    let silent = others.filter_map(|voter| Some((*voter, reading(voter).filter(is_silent)?)));
    let last = silent.clone().map(|(_, reading)| reading).max_by_key(|reading| reading.last_ns)?;
    let silent: SmallVec<[i32; 8]> = silent.map(|(voter, _)| voter).collect();
    (silent.len() * 2 >= voters.len()).then_some((silent, last))
}

/// A quorum that has lost its leader.
pub struct LostLeader {
    /// The period without a leader.
    pub since: Leaderless,
    /// Its duration.
    pub lasted_ns: i64,
    /// The voters without messages since then, if they are a majority.
    pub silent: SmallVec<[i32; 8]>,
}

/// Whether a message shows that there has been no leader for too long.
pub fn lost(facts: &Facts, quorum_message: &QuorumMessage, cluster: Text, state: &State) -> Option<LostLeader> {
    let quorum = state.quorums.of(cluster)?;
    let since = quorum.leaderless().filter(|known| !known.said && is_leaderless(facts, quorum_message, state))?;
    let lasted_ns = facts.sighting.time_ns - since.since_ns;
    let (voters, _) = quorum.voters();
    let speaker = match quorum_message.what {
        QuorumContent::Asks(vote) => Some(vote.candidate),
        _ => state.session(facts.connection).and_then(|session| session.node),
    };
    let was_heard = |voter: i32| state.quorums.node(cluster, voter).map(|node| node.seen_ns);
    let is_silent =
        |voter: &i32| was_heard(*voter).is_some_and(|seen| seen < since.since_ns) && Some(*voter) != speaker;
    let mut silent: SmallVec<[i32; 8]> = voters.iter().copied().filter(is_silent).collect();
    // The sender is a voter, even if it is unknown which one.
    let others = silent.len() - usize::from(speaker.is_none() && !silent.is_empty());
    let is_majority = others > 0 && others * 2 >= voters.len();
    if !is_majority || speaker.is_none() {
        silent.clear();
    }
    let long_ns = if is_majority { NO_MAJORITY_NS } else { NO_LEADER_NS };
    (lasted_ns >= long_ns).then_some(LostLeader { since, lasted_ns, silent })
}

fn learn(facts: &Facts, state: &mut State, _: &Suspicions) {
    let Some((quorum_message, cluster)) = facts.quorum_message else { return };
    if quorum_message.cluster.is_some() && state.quorums.name(state.text(b""), cluster) {
        state.members.name_cluster(cluster);
    }
    let client = learn_client(facts, quorum_message, cluster, state);
    if let (QuorumContent::Fetches { .. }, Some((number, _)), Some(fetch)) = (quorum_message.what, client, turn(facts))
    {
        state.members.record_fetch(number, fetch);
    }
    if let Some((number, Member { is_second: true, .. })) = client {
        return learn_second(facts, quorum_message, cluster, number, state);
    }
    if let Some((_, client)) = client.filter(|_| facts.kind.id == FETCH_RESPONSE.id && quorum_message.refuses_node()) {
        // A controller is no broker.
        if !state.is_identified(client.node) {
            state.processes.refuse_reader((state.named(cluster), client.node), facts.id);
        }
    }
    learn_connection(facts, quorum_message, cluster, state);
    learn_leader(facts, quorum_message, cluster, state);
    match quorum_message.what {
        QuorumContent::Asks(_) | QuorumContent::Votes { .. } => learn_vote(facts, quorum_message, cluster, state),
        QuorumContent::Fetches { .. } | QuorumContent::Fetched { .. } => {
            learn_fetch(facts, quorum_message, cluster, state)
        }
        QuorumContent::Loads { .. } | QuorumContent::Loaded { .. } => {
            learn_snapshot(facts, quorum_message, cluster, state)
        }
        QuorumContent::Describes { end } => learn_description(facts, end, cluster, state),
        QuorumContent::Changes(..) | QuorumContent::Changed(_) => learn_change(facts, quorum_message, cluster, state),
        QuorumContent::Registers { .. } | QuorumContent::Registered => {
            learn_registration(facts, quorum_message, cluster, state)
        }
        QuorumContent::Refused => {
            let _ = facts.request.and_then(|request| state.quorums.answered(request));
        }
        QuorumContent::Begins { .. } | QuorumContent::Ends | QuorumContent::Names => {}
    }
    learn_log(facts, cluster, state);
}

/// The node that has sent a request, or whose request is answered. For an administrator: the voter that is added or removed.
fn learn_client(
    facts: &Facts,
    quorum_message: &QuorumMessage,
    cluster: Text,
    state: &mut State,
) -> Option<(MemberNumber, Member)> {
    let node = match quorum_message.what {
        QuorumContent::Changes(_, voter) => Some(voter),
        what => what.sender(quorum_message.claim),
    };
    let Some(node) = node else {
        let Some(Requester::Node(number)) = state.peers.client(facts.connection, facts.request?) else {
            return None;
        };
        return Some((number, state.members.get(number)?));
    };
    let is_second = is_second(facts, quorum_message, (cluster, node), state);
    let member = Member { cluster, node, is_second };
    let number = state.members.number(member)?;
    state.peers.set_client(facts.connection, Requester::Node(number), facts.id);
    Some((number, member))
}

/// Whether a node that requests records is a second process with this `node.id`.
pub fn is_second(facts: &Facts, quorum_message: &QuorumMessage, (cluster, node): (Text, i32), state: &State) -> bool {
    if !matches!(quorum_message.what, QuorumContent::Fetches { .. }) {
        return false;
    }
    let before = match state.peers.client(facts.connection, facts.id) {
        Some(Requester::Node(before)) => state.members.get(before),
        _ => None,
    };
    match before {
        Some(Member { is_second: true, .. }) => true,
        Some(_) => asks_in_vain(facts, quorum_message, (cluster, node), state),
        None => {
            asks_in_vain(facts, quorum_message, (cluster, node), state) || runs_beside(facts, (cluster, node), state)
        }
    }
}

/// Whether a node asks the controller with this `node.id`. No controller asks itself.
pub fn asks_itself(facts: &Facts, (cluster, node): (Text, i32), state: &State) -> bool {
    let controller = state.peers.at(facts.server).and_then(|server| state.members.get(server));
    controller == Some(Member { cluster, node, is_second: false })
}

/// The same. It does not know the epoch that this controller leads, either.
fn asks_in_vain(facts: &Facts, quorum_message: &QuorumMessage, (cluster, node): (Text, i32), state: &State) -> bool {
    let QuorumContent::Fetches { epoch: known @ 0.., .. } = quorum_message.what else { return false };
    let leads = || state.quorums.of(cluster)?.leader().filter(|leader| leader.node == node && leader.epoch > known);
    asks_itself(facts, (cluster, node), state) && leads().is_some()
}

/// A running node requests records at least twice per second.
const RUNS_NS: i64 = 1_000_000_000;

/// Whether the first request on a connection is from another process than the one that is known by this `node.id`: that one is still
/// reading on another connection, and has counted further.
fn runs_beside(facts: &Facts, (cluster, node): (Text, i32), state: &State) -> bool {
    let [first, second] = [false, true].map(|is_second| state.members.last_fetch(Member { cluster, node, is_second }));
    let Some((first, now)) = first.zip(turn(facts)) else { return false };
    let goes_on = |fetch: LogFetch| fetch.correlation_id < now.correlation_id;
    if goes_on(first) {
        // The process whose number is nearer.
        return second.is_some_and(|second| goes_on(second) && second.correlation_id > first.correlation_id);
    }
    let seen_ns = facts.conversations.sighting(first.request).map_or(i64::MIN, |seen| seen.time_ns);
    let is_running = facts.sighting.time_ns.saturating_sub(seen_ns) < RUNS_NS;
    // A packet may be captured twice, with other addresses.
    let is_copy = first.correlation_id == now.correlation_id;
    is_running && !is_copy && !facts.conversations.is_closed(first.connection)
}

/// Records what a second process with the same `node.id` does. It is refused, so it says nothing about the quorum.
fn learn_second(facts: &Facts, quorum_message: &QuorumMessage, cluster: Text, number: MemberNumber, state: &mut State) {
    if let QuorumContent::Fetches { replica: Some(node), offset, epoch } = quorum_message.what {
        let end = state.quorums.of(cluster).and_then(Quorum::end);
        state.members.second_fetches(number, epoch, offset, end);
        state.journal.note(facts.id, Some(Change::SecondFetches { node }));
        if let Some(turn) = turn(facts) {
            state.quorums.takes_turn(cluster, node, turn);
        }
    }
}

/// Records the cluster of a connection, and the node that it leads to.
fn learn_connection(facts: &Facts, quorum_message: &QuorumMessage, cluster: Text, state: &mut State) {
    let named = quorum_message.cluster.is_some().then_some(cluster);
    let node = match quorum_message.what {
        QuorumContent::Asks(vote) => vote.voter,
        QuorumContent::Begins { voter } => voter,
        // Only the leader answers without an error.
        QuorumContent::Fetched { .. } | QuorumContent::Loaded { .. } if quorum_message.error == 0 => {
            quorum_message.claim.and_then(|claim| claim.node)
        }
        _ => None,
    };
    let replica = match quorum_message.what {
        QuorumContent::Fetches { replica, .. } => replica,
        _ => None,
    };
    if named.is_none() && node.is_none() && replica.is_none() {
        return;
    }
    let server = node.and_then(|node| state.members.number(Member { cluster, node, is_second: false }));
    if let Some(server) = server {
        state.peers.set_server(facts.connection, server, facts.id);
        if matches!(quorum_message.what, QuorumContent::Fetched { .. } | QuorumContent::Loaded { .. }) {
            state.peers.set_address(facts.server, server);
        }
    }
    let Some(session) = state.session_mut(facts.connection) else { return };
    session.cluster = session.cluster.or(named);
    session.node = node.or(session.node);
    session.replica = replica.or(session.replica);
}

/// Records the leader, or that there is none.
fn learn_leader(facts: &Facts, quorum_message: &QuorumMessage, cluster: Text, state: &mut State) {
    let (seen, seen_ns) = (facts.id, facts.sighting.time_ns);
    let given_up = given_up(facts, quorum_message, state);
    let is_lost = lost(facts, quorum_message, cluster, state).is_some();
    learn_failure(facts, quorum_message, cluster, state);
    let quorums = &mut state.quorums;
    if let Some(quorum) = quorums.of_mut(cluster).filter(|_| is_lost) {
        quorum.report_leaderless();
    }
    let Some(claim) = quorum_message.claim else { return };
    match leader(claim, facts) {
        Some(leader) => {
            if let Some(quorum) = quorums.of_mut(cluster) {
                if let LeaderNews::Contradiction(_) = quorum.compare_leader(leader) {
                    quorum.contradicted = Some(leader.epoch);
                }
            }
            let change = quorums.leads(cluster, leader);
            if change.is_some() {
                state.members.number(Member { cluster, node: leader.node, is_second: false });
            }
            state.journal.note(seen, change);
        }
        None => {
            if let Some(quorum) = quorums.of_mut(cluster) {
                quorum.record_no_leader(claim.epoch, seen, seen_ns);
            }
        }
    }
    let Some(node) = claim.node else { return };
    match quorum_message.what {
        QuorumContent::Ends => quorums.gives_up(cluster, (node, claim.epoch), true, seen, seen_ns),
        QuorumContent::Begins { voter } => {
            quorums.record_message(cluster, node, seen, seen_ns);
            if let Some((quorum, voter)) = quorums.of_mut(cluster).zip(voter) {
                quorum.elects(voter);
            }
        }
        _ => {}
    }
    if let Some(given_up) = given_up {
        quorums.gives_up(cluster, given_up, false, seen, seen_ns);
    }
    // A refused node only learns the last known leader. Only messages from the leader, or from voters that follow it, prove
    // that it is still running.
    let is_alive = match quorum_message.what {
        QuorumContent::Fetched { .. }
        | QuorumContent::Loaded { .. }
        | QuorumContent::Describes { .. }
        | QuorumContent::Votes { .. } => quorum_message.error == 0,
        QuorumContent::Begins { .. } => true,
        _ => false,
    };
    if let Some(quorum) = quorums.of_mut(cluster).filter(|_| is_alive) {
        quorum.end_leaderless(claim.epoch);
    }
}

/// Records that a controller fails on requests of the others, while there is no leader.
fn learn_failure(facts: &Facts, quorum_message: &QuorumMessage, cluster: Text, state: &mut State) {
    let quorum = state.quorums.of_mut(cluster).filter(|_| quorum_message.error == UNKNOWN_SERVER_ERROR);
    if let Some(quorum) = quorum.filter(|quorum| quorum.leader().is_none()) {
        quorum.fails.get_or_insert(facts.id);
    }
}

/// Whether a voter refuses a vote because it follows another leader than the candidate.
pub fn follows_another(quorum_message: &QuorumMessage, vote: Vote) -> bool {
    quorum_message.claim.and_then(|claim| claim.node).is_some_and(|leader| leader != vote.candidate)
}

fn learn_vote(facts: &Facts, quorum_message: &QuorumMessage, cluster: Text, state: &mut State) {
    let quorums = &mut state.quorums;
    match quorum_message.what {
        QuorumContent::Asks(vote) => {
            state.journal.note(facts.id, quorums.asks(cluster, vote, facts.id, facts.sighting.time_ns));
            quorums.ask(facts.id, PendingChange::Vote(vote));
        }
        QuorumContent::Votes { granted } => {
            if let Some(PendingChange::Vote(vote)) = facts.request.and_then(|request| quorums.answered(request)) {
                let change = Change::Votes { vote: vote.into(), voter: vote.voter, granted };
                state.journal.note(facts.id, Some(change));
                record_response(facts, cluster, vote.voter, state);
                if granted {
                    state.quorums.grants(cluster, vote);
                } else if let (0, Some(request)) = (quorum_message.error, facts.request) {
                    let follows = follows_another(quorum_message, vote);
                    state.quorums.refuses(cluster, vote, request, facts.sighting.time_ns, follows);
                }
            }
        }
        _ => {}
    }
}

/// Records a response from the node that a connection leads to.
fn record_response(facts: &Facts, cluster: Text, node: Option<i32>, state: &mut State) {
    let node = node.or_else(|| state.session(facts.connection)?.node);
    if let Some(node) = node {
        state.quorums.record_message(cluster, node, facts.id, facts.sighting.time_ns);
    }
}

/// What a Fetch request reveals about its process.
pub fn turn(facts: &Facts) -> Option<LogFetch> {
    let Facts { connection, id: request, .. } = *facts;
    facts.correlation_id.map(|correlation_id| LogFetch { connection, correlation_id, request })
}

fn learn_fetch(facts: &Facts, quorum_message: &QuorumMessage, cluster: Text, state: &mut State) {
    match quorum_message.what {
        QuorumContent::Fetches { replica: Some(replica), offset, epoch } => {
            let (seen, seen_ns) = (facts.id, facts.sighting.time_ns);
            learn_restart(facts, (cluster, replica), state);
            let change = state.quorums.fetches(cluster, (replica, offset, epoch), seen, seen_ns);
            state.journal.note(seen, change);
            state.change_timeout(cluster, |timeout| timeout.log_is_read(offset));
            if let Some(turn) = turn(facts) {
                state.quorums.takes_turn(cluster, replica, turn);
            }
        }
        QuorumContent::Fetched { end, .. } => {
            let has_silent = silent_voters(quorum_message, cluster, facts.sighting.time_ns, state).is_some();
            if let Some(quorum) = state.quorums.of_mut(cluster) {
                quorum.silence_said |= has_silent;
            }
            record_response(facts, cluster, None, state);
            let replica = state.session(facts.connection).and_then(|session| session.replica);
            if quorum_message.error != 0 {
                let leader = quorum_message.claim.and_then(|claim| claim.node);
                let node =
                    replica.and_then(|node| state.quorums.node_mut(cluster, node, facts.id, facts.sighting.time_ns));
                if let Some(node) = node.filter(|_| leader.is_some()) {
                    node.told_of = leader;
                }
                return;
            }
            if let Some(replica) = replica {
                state.quorums.fetched(cluster, replica, facts.sighting.time_ns);
            }
            learn_end(facts, quorum_message, end, cluster, state);
            // If the message was not captured completely, its records are unknown.
            if facts.is_whole {
                state.change_timeout(cluster, |timeout| timeout.log_ends(end, facts.sighting.time_ns));
            }
        }
        _ => {}
    }
}

/// A node that is told of a leader asks it at once. If it starts again instead, its process has ended.
fn learn_restart(facts: &Facts, (cluster, node): (Text, i32), state: &mut State) {
    let server = state.peers.at(facts.server).and_then(|number| state.members.get(number)).map(|server| server.node);
    let Some(known) = state.quorums.node_mut(cluster, node, facts.id, facts.sighting.time_ns) else { return };
    if known.told_of.is_some() && known.told_of == server {
        (known.told_of, known.stopped_at) = (None, None);
    } else if turn(facts).is_some_and(|turn| known.turns.is_restart(turn)) {
        known.stopped_at = known.told_of.take();
    }
}

/// Records the end of the log, as the leader reports it.
fn learn_end(facts: &Facts, quorum_message: &QuorumMessage, end: i64, cluster: Text, state: &mut State) {
    if let Some(quorum) = state.quorums.of_mut(cluster) {
        quorum.reaches(end);
    }
    let leader = quorum_message.claim.and_then(|claim| claim.node);
    let node = leader.and_then(|node| state.quorums.node_mut(cluster, node, facts.id, facts.sighting.time_ns));
    if let Some(node) = node.filter(|_| end >= 0) {
        node.end = node.end.max(Some(end));
    }
}

fn learn_snapshot(facts: &Facts, quorum_message: &QuorumMessage, cluster: Text, state: &mut State) {
    let (seen, seen_ns) = (facts.id, facts.sighting.time_ns);
    match quorum_message.what {
        QuorumContent::Loads { replica: Some(replica), end, position } => {
            if let Some(session) = state.session_mut(facts.connection) {
                session.replica = Some(replica);
            }
            let Some(node) = state.quorums.record_message(cluster, replica, seen, seen_ns) else { return };
            if node.loading.is_none_or(|(of, ..)| of != end) {
                (node.loading, node.loading_said, node.beginnings) = (Some((end, seen, seen_ns)), false, 0);
                state.journal.note(seen, Some(Change::Loads { node: replica, end }));
            }
            if let Some(node) = state.quorums.node_mut(cluster, replica, seen, seen_ns).filter(|_| position == 0) {
                node.beginnings += 1;
            }
        }
        QuorumContent::Loaded { read, size } => {
            record_response(facts, cluster, None, state);
            let replica = state.session(facts.connection).and_then(|session| session.replica);
            let node = replica.and_then(|replica| state.quorums.node_mut(cluster, replica, seen, seen_ns));
            if let Some(node) = node {
                node.loading_said |= node.loading.is_some_and(|(_, _, since)| seen_ns - since >= SLOW_NS);
                if read >= size && quorum_message.error == 0 {
                    node.loading = None;
                }
            }
        }
        _ => {}
    }
}

fn learn_description(facts: &Facts, end: i64, cluster: Text, state: &mut State) {
    let quorums = &mut state.quorums;
    if let Some(quorum) = quorums.of_mut(cluster) {
        quorum.reaches(end);
        let voters = quorum::replicas(&facts.message).filter(|(.., is_voter)| *is_voter);
        quorum.set_voters(voters.map(|(node, ..)| node), facts.id);
    }
    for (node, end, _) in quorum::replicas(&facts.message).take(1000) {
        if let Some(node) = quorums.node_mut(cluster, node, facts.id, facts.sighting.time_ns) {
            node.end = (end >= 0).then_some(end).or(node.end);
        }
    }
}

fn learn_change(facts: &Facts, quorum_message: &QuorumMessage, cluster: Text, state: &mut State) {
    let State { quorums, journal, .. } = state;
    match quorum_message.what {
        QuorumContent::Changes(change, voter) => {
            quorums.ask(facts.id, PendingChange::Change(change, voter));
            // Each voter sends an update of its own entry when it starts. Usually, it changes nothing.
            let is_news = change != VoterChange::Update;
            journal.note(facts.id, is_news.then_some(Change::Voters { node: voter, change }));
        }
        QuorumContent::Changed(_) => {
            let Some(request) = facts.request else { return };
            let Some(PendingChange::Change(change, voter)) = quorums.answered(request) else { return };
            if quorum_message.error != 0 {
                let refused = Change::VotersRefused { node: voter, change, error: quorum_message.error };
                return journal.note(facts.id, Some(refused));
            }
            let is_news = change != VoterChange::Update;
            journal.note(facts.id, is_news.then_some(Change::VotersChanged { node: voter, change }));
            if let Some(quorum) = quorums.of_mut(cluster) {
                quorum.changes_voter(voter, change);
            }
            if let Some(node) = quorums.node_mut(cluster, voter, facts.id, facts.sighting.time_ns) {
                match change {
                    VoterChange::Add => node.removed = None,
                    VoterChange::Remove => node.removed = Some((request, facts.sighting.time_ns)),
                    VoterChange::Update => {}
                }
            }
        }
        _ => {}
    }
}

fn learn_registration(facts: &Facts, quorum_message: &QuorumMessage, cluster: Text, state: &mut State) {
    let quorums = &mut state.quorums;
    match quorum_message.what {
        QuorumContent::Registers { controller } => {
            quorums.ask(facts.id, PendingChange::Registration(controller));
            let Some(node) = quorums.record_message(cluster, controller, facts.id, facts.sighting.time_ns) else {
                return;
            };
            let (first, tries, error) = node.registering.unwrap_or((facts.id, 0, None));
            node.registering = Some((first, tries.saturating_add(1), error));
        }
        QuorumContent::Registered => {
            let asked = facts.request.and_then(|request| quorums.answered(request));
            let Some(PendingChange::Registration(controller)) = asked else { return };
            let Some(node) = quorums.node_mut(cluster, controller, facts.id, facts.sighting.time_ns) else { return };
            node.registering = match quorum_message.error {
                0 => None,
                error => node.registering.map(|(first, tries, _)| (first, tries, Some(error))),
            };
        }
        _ => {}
    }
}

/// Processes control records about elections and voters. They may be read much later, so they name former leaders, not the
/// current one.
fn learn_log(facts: &Facts, cluster: Text, state: &mut State) {
    let progress = state.log(cluster).map(|log| log.progress).unwrap_or_default();
    let Some(quorum) = state.quorums.of_mut(cluster).filter(|_| !facts.log.is_empty()) else { return };
    for entry in facts.log {
        let (voters, is_new) = match &entry.told {
            LogRecord::Elected { leader, voters, .. } => {
                if let Ok(epoch) = entry.epoch.try_into() {
                    let since_ns = facts.sighting.time_ns;
                    quorum.led(Leader { epoch, node: *leader, seen: facts.id, since_ns });
                }
                (voters, progress.is_new(entry, facts.connection))
            }
            LogRecord::Voters { voters } => (voters, progress.is_new(entry, facts.connection)),
            _ => continue,
        };
        if is_new || quorum.voters().0.is_empty() {
            quorum.set_voters(voters.iter().copied(), facts.id);
        }
    }
}
