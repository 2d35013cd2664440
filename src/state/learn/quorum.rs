//! Updates the state from messages about the quorum.

use crate::bytes::name::Name;
use crate::facts::log::LogRecord;
use crate::facts::message::{Asked, Facts};
use crate::facts::quorum::{self, Question, QuorumContent, QuorumMessage, UNKNOWN_SERVER_ERROR, VoterChange};
use crate::schema::Direction;
use crate::schema::error_codes::code;
use crate::schema::messages::FETCH_RESPONSE;
use crate::state::State;
use crate::state::broker::LogReader;
use crate::state::changes::Change;
use crate::state::connection::Requester;
use crate::state::member::{Member, MemberNumber};
use crate::state::quorum::{Leader, Quorum};
use crate::state::replication::{follows_another, given_up, is_second, leader, turn};

/// Learns from a message about the quorum. Returns what has to be kept of a request.
pub(crate) fn learn(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) -> Asked {
    let asked = match facts.direction == Direction::Request {
        true => Asked::Quorum(learn_question(facts, quorum_message, state)),
        false => {
            learn_answer(facts, quorum_message, cluster, state);
            Asked::Other
        }
    };
    if quorum_message.cluster.is_some() && state.quorums.name(state.no_cluster(), cluster) {
        state.members.name_cluster(cluster);
    }
    let client = learn_client(facts, quorum_message, cluster, state);
    if let (QuorumContent::Fetches { .. }, Some((number, _)), Some(fetch)) = (quorum_message.what, client, turn(facts))
    {
        state.members.record_fetch(number, fetch);
    }
    if let Some((number, Member { is_second: true, .. })) = client {
        learn_second(facts, quorum_message, cluster, number, state);
        return asked;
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
        QuorumContent::Begins { .. } | QuorumContent::Ends | QuorumContent::Names | QuorumContent::Refused => {}
    }
    learn_log(facts, cluster, state);
    asked
}

/// Records who is a controller according to a request.
fn learn_question(facts: &Facts, quorum_message: &QuorumMessage, state: &mut State) -> Question {
    use QuorumContent::{Asks, Begins, Ends, Registers};
    let question = quorum_message.question(&state.names);
    // Only controllers send these requests, and only to each other.
    if matches!(quorum_message.what, Asks(_) | Begins { .. } | Ends | Registers { .. }) {
        let voter = question.voter.map(|(id, _)| id);
        if let Some(voter) = voter {
            let [lowest, highest] = state.servers.all.entry(facts.server).voters.get_or_insert([voter; 2]);
            (*lowest, *highest) = (voter.min(*lowest), voter.max(*highest));
        }
        question.node.into_iter().chain(voter).for_each(|node| *state.readers.entry(node) = None);
    }
    question
}

/// Records which cluster id a server accepts, which node may read its log, and that the leader is a controller.
fn learn_answer(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    use QuorumContent::{Changes, Registers};
    let Some(question) =
        facts.asked.question().filter(|asked| !matches!(asked.what, Some(Changes(..) | Registers { .. })))
    else {
        return;
    };
    state.quorum_heard_at = Some(facts.now);
    if let Some(cluster) = question.cluster.filter(|_| AFTER_THE_CLUSTER.contains(&quorum_message.error)) {
        state.servers.all.entry(facts.server).cluster = Some((cluster, facts.id));
    }
    if let Some(leader) = quorum_message.claim.and_then(|claim| claim.node) {
        *state.readers.entry(leader) = None;
    }
    let Some(node) = question.node.filter(|_| quorum_message.error == 0) else { return };
    // If it was running before the capture, it has registered then.
    let is_new = !state.quorums.node(cluster, node).is_some_and(|known| known.turns.began_before());
    state.readers.get_or(node, || is_new.then_some(LogReader { first: facts.id, began: facts.now }));
}

/// A server checks the cluster id first. These errors therefore prove that the node belongs to the same cluster.
const AFTER_THE_CLUSTER: [i64; 4] =
    [code("NONE"), code("NOT_LEADER_OR_FOLLOWER"), code("FENCED_LEADER_EPOCH"), code("UNKNOWN_LEADER_EPOCH")];

/// What the request of a response has asked for.
fn question(facts: &Facts) -> Option<QuorumContent> {
    facts.asked.question()?.what
}

/// The node that has sent a request, or whose request is answered. For an administrator: the voter that is added or removed.
fn learn_client(
    facts: &Facts,
    quorum_message: &QuorumMessage,
    cluster: Name,
    state: &mut State,
) -> Option<(MemberNumber, Member)> {
    let node = match quorum_message.what {
        QuorumContent::Changes(_, voter) => Some(voter),
        what => what.sender(quorum_message.claim),
    };
    let Some(node) = node else {
        let Some(Requester::Node(number)) = state.connection(facts.connection).requesters.at(facts.request?) else {
            return None;
        };
        return Some((number, state.members.get(number)?));
    };
    let is_second = is_second(facts, quorum_message, (cluster, node), state);
    let member = Member { cluster, node, is_second };
    let number = state.members.number(member);
    state.connection_mut(facts.connection).requesters.set(facts.id, Requester::Node(number));
    Some((number, member))
}

/// Records what a second process with the same `node.id` does. It is refused, so it says nothing about the quorum.
fn learn_second(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, number: MemberNumber, state: &mut State) {
    if let QuorumContent::Fetches { replica: Some(node), offset, epoch } = quorum_message.what {
        let end = state.quorums.of(cluster).and_then(Quorum::end);
        state.members.second_fetches(number, epoch, offset, end);
        state.changes.note(facts.id, Some(Change::SecondFetches { node }));
        if let Some(turn) = turn(facts) {
            state.quorums.takes_turn(cluster, node, turn);
        }
    }
}

/// Records the cluster of a connection, and the node that it leads to.
fn learn_connection(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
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
    let server = node.map(|node| state.members.number(Member { cluster, node, is_second: false }));
    if let Some(server) = server {
        state.connection_mut(facts.connection).nodes.set(facts.id, server);
        if matches!(quorum_message.what, QuorumContent::Fetched { .. } | QuorumContent::Loaded { .. }) {
            state.servers.all.entry(facts.server).node = Some(server);
        }
    }
    let session = &mut state.connection_mut(facts.connection).session;
    session.cluster = session.cluster.or(named);
    session.node = node.or(session.node);
    session.replica = replica.or(session.replica);
}

/// Records the leader, or that there is none.
fn learn_leader(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    let (seen, seen_at) = (facts.id, facts.now);
    let given_up = given_up(facts, quorum_message, state);

    learn_failure(facts, quorum_message, cluster, state);
    let quorums = &mut state.quorums;

    let Some(claim) = quorum_message.claim else { return };
    match leader(claim, facts) {
        Some(leader) => {
            let change = quorums.leads(cluster, leader);
            if change.is_some() {
                state.members.number(Member { cluster, node: leader.node, is_second: false });
            }
            state.changes.note(seen, change);
        }
        None => quorums.of_mut(cluster).record_no_leader(claim.epoch, seen, seen_at),
    }
    let Some(node) = claim.node else { return };
    match quorum_message.what {
        QuorumContent::Ends => {
            state.changes.note(seen, quorums.gives_up(cluster, (node, claim.epoch), true, seen, seen_at))
        }
        QuorumContent::Begins { voter } => {
            quorums.record_message(cluster, node, seen, seen_at);
            voter.into_iter().for_each(|voter| quorums.of_mut(cluster).elects(voter));
        }
        _ => {}
    }
    if let Some(given_up) = given_up {
        state.changes.note(seen, quorums.gives_up(cluster, given_up, false, seen, seen_at));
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
    if is_alive {
        quorums.of_mut(cluster).end_leaderless(claim.epoch);
    }
}

/// Records that a controller fails on requests of the others, while there is no leader.
fn learn_failure(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    let quorum = state.quorums.of_mut(cluster);
    if quorum_message.error == UNKNOWN_SERVER_ERROR && quorum.leader().is_none() {
        quorum.fails.get_or_insert(facts.id);
    }
}

fn learn_vote(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    let quorums = &mut state.quorums;
    match quorum_message.what {
        QuorumContent::Asks(vote) => {
            state.changes.note(facts.id, quorums.asks(cluster, vote, facts.id, facts.now));
        }
        QuorumContent::Votes { granted } => {
            if let Some(QuorumContent::Asks(vote)) = question(facts) {
                let change = Change::Votes { vote: vote.into(), voter: vote.voter, granted };
                state.changes.note(facts.id, Some(change));
                record_response(facts, cluster, vote.voter, state);
                if granted {
                    state.quorums.grants(cluster, vote);
                } else if let (0, Some(request)) = (quorum_message.error, facts.request) {
                    let follows = follows_another(quorum_message, vote);
                    state.quorums.refuses(cluster, vote, request, facts.now, follows);
                }
            }
        }
        _ => {}
    }
}

/// Records a response from the node that a connection leads to.
fn record_response(facts: &Facts, cluster: Name, node: Option<i32>, state: &mut State) {
    let node = node.or(state.connection(facts.connection).session.node);
    if let Some(node) = node {
        state.quorums.record_message(cluster, node, facts.id, facts.now);
    }
}

fn learn_fetch(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    match quorum_message.what {
        QuorumContent::Fetches { replica: Some(replica), offset, epoch } => {
            let (seen, seen_at) = (facts.id, facts.now);
            learn_restart(facts, (cluster, replica), state);
            let change = state.quorums.fetches(cluster, (replica, offset, epoch), seen, seen_at);
            state.changes.note(seen, change);
            state.change_timeout(cluster, |timeout| timeout.log_is_read(offset));
            if let Some(turn) = turn(facts) {
                state.quorums.takes_turn(cluster, replica, turn);
            }
        }
        QuorumContent::Fetched { end, .. } => {
            record_response(facts, cluster, None, state);
            let replica = state.connection(facts.connection).session.replica;
            if quorum_message.error != 0 {
                let leader = quorum_message.claim.and_then(|claim| claim.node);
                let node = replica.map(|node| state.quorums.node_mut(cluster, node, facts.id, facts.now));
                if let Some(node) = node.filter(|_| leader.is_some()) {
                    node.told_of = leader;
                }
                return;
            }
            if let Some(replica) = replica {
                state.quorums.fetched(cluster, replica, facts.now);
            }
            learn_end(facts, quorum_message, end, cluster, state);
            // If the message was not captured completely, its records are unknown.
            if facts.is_whole {
                state.change_timeout(cluster, |timeout| timeout.log_ends(end, facts.now));
            }
        }
        _ => {}
    }
}

/// A node that is told of a leader asks it at once. If it starts again instead, its process has ended.
fn learn_restart(facts: &Facts, (cluster, node): (Name, i32), state: &mut State) {
    let server =
        state.servers.get(facts.server).node.and_then(|number| state.members.get(number)).map(|server| server.node);
    let known = state.quorums.node_mut(cluster, node, facts.id, facts.now);
    if known.told_of.is_some() && known.told_of == server {
        (known.told_of, known.stopped_at) = (None, None);
    } else if turn(facts).is_some_and(|turn| known.turns.is_restart(turn)) {
        known.stopped_at = known.told_of.take();
    }
}

/// Records the end of the log, as the leader reports it.
fn learn_end(facts: &Facts, quorum_message: &QuorumMessage, end: i64, cluster: Name, state: &mut State) {
    state.quorums.of_mut(cluster).reaches(end);
    let leader = quorum_message.claim.and_then(|claim| claim.node);
    let node = leader.map(|node| state.quorums.node_mut(cluster, node, facts.id, facts.now));
    if let Some(node) = node.filter(|_| end >= 0) {
        node.end = node.end.max(Some(end));
    }
}

fn learn_snapshot(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    match quorum_message.what {
        QuorumContent::Loads { replica: Some(replica), end, position } => {
            state.connection_mut(facts.connection).session.replica = Some(replica);
            let node = state.quorums.record_message(cluster, replica, facts.id, facts.now);
            if node.loading.is_none_or(|(of, ..)| of != end) {
                (node.loading, node.beginnings) = (Some((end, facts.id, facts.now)), 0);
                state.changes.note(facts.id, Some(Change::Loads { node: replica, end }));
            }
            node.beginnings += u32::from(position == 0);
        }
        QuorumContent::Loaded { read, size } => {
            record_response(facts, cluster, None, state);
            let replica = state.connection(facts.connection).session.replica;
            if let Some(replica) = replica.filter(|_| read >= size && quorum_message.error == 0) {
                state.quorums.node_mut(cluster, replica, facts.id, facts.now).loading = None;
            }
        }
        _ => {}
    }
}

fn learn_description(facts: &Facts, end: i64, cluster: Name, state: &mut State) {
    let known = state.quorums.of_mut(cluster);
    known.reaches(end);
    let voters = quorum::replicas(&facts.message).filter(|(.., is_voter)| *is_voter);
    known.set_voters(voters.map(|(node, ..)| node), facts.id);
    for (node, end, _) in quorum::replicas(&facts.message) {
        let node = state.quorums.node_mut(cluster, node, facts.id, facts.now);
        node.end = (end >= 0).then_some(end).or(node.end);
    }
}

fn learn_change(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    let State { quorums, changes, .. } = state;
    match quorum_message.what {
        QuorumContent::Changes(change, voter) => {
            // Each voter sends an update of its own entry when it starts. Usually, it changes nothing.
            let is_news = change != VoterChange::Update;
            changes.note(facts.id, is_news.then_some(Change::Voters { node: voter, change }));
        }
        QuorumContent::Changed(_) => {
            let Some(request) = facts.request else { return };
            let Some(QuorumContent::Changes(change, voter)) = question(facts) else { return };
            if quorum_message.error != 0 {
                let refused = Change::VotersRefused { node: voter, change, error: quorum_message.error };
                return changes.note(facts.id, Some(refused));
            }
            let is_news = change != VoterChange::Update;
            changes.note(facts.id, is_news.then_some(Change::VotersChanged { node: voter, change }));
            quorums.of_mut(cluster).changes_voter(voter, change);
            let node = quorums.node_mut(cluster, voter, facts.id, facts.now);
            match change {
                VoterChange::Add => node.removed = None,
                VoterChange::Remove => node.removed = Some((request, facts.now)),
                VoterChange::Update => {}
            }
        }
        _ => {}
    }
}

fn learn_registration(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    let quorums = &mut state.quorums;
    match quorum_message.what {
        QuorumContent::Registers { controller } => {
            let node = quorums.record_message(cluster, controller, facts.id, facts.now);
            let (first, tries, error) = node.registering.unwrap_or((facts.id, 0, None));
            node.registering = Some((first, tries.saturating_add(1), error));
        }
        QuorumContent::Registered => {
            let Some(QuorumContent::Registers { controller }) = question(facts) else { return };
            let node = quorums.node_mut(cluster, controller, facts.id, facts.now);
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
fn learn_log(facts: &Facts, cluster: Name, state: &mut State) {
    if facts.log.is_empty() {
        return;
    }
    let progress = state.log(cluster).map(|log| log.progress).unwrap_or_default();
    let quorum = state.quorums.of_mut(cluster);
    for entry in facts.log {
        let (voters, is_new) = match &entry.told {
            LogRecord::Elected { leader, voters, .. } => {
                if let Ok(epoch) = entry.epoch.try_into() {
                    let began = facts.now;
                    quorum.led(Leader { epoch, node: *leader, seen: facts.id, began });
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
