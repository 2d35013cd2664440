//! Updates the state from messages about the quorum.

use crate::bytes::name::Name;
use crate::facts::log::LogRecord;
use crate::facts::message::{Facts, RequestInfo};
use crate::facts::quorum::{
    self, PendingQuorumRequest, QuorumContent, QuorumMessage, UNKNOWN_SERVER_ERROR, VoterChange,
};
use crate::schema::Direction;
use crate::schema::error_codes::code;
use crate::schema::messages::FETCH_RESPONSE;
use crate::state::State;
use crate::state::broker::LogReader;
use crate::state::changes::Change;
use crate::state::connection::Requester;
use crate::state::quorum::{Leader, Quorum};
use crate::state::quorum_node::{QuorumNode, QuorumNodeId};
use crate::state::raft::{follows_another_leader, is_duplicate_node, log_fetch, named_leader, resigned_leader};

/// Learns from a message about the quorum. Returns what has to be kept of a request.
pub(crate) fn on_message(
    facts: &Facts,
    quorum_message: &QuorumMessage,
    cluster: Name,
    state: &mut State,
) -> RequestInfo {
    let asked = match facts.direction == Direction::Request {
        true => RequestInfo::Quorum(learn_question(facts, quorum_message, state)),
        false => {
            learn_answer(facts, quorum_message, cluster, state);
            RequestInfo::Other
        }
    };
    if quorum_message.cluster.is_some() && state.quorums.assign_cluster_id(state.unknown_cluster(), cluster) {
        state.quorum_nodes.set_cluster(cluster);
    }
    let client = learn_client(facts, quorum_message, cluster, state);
    if let (QuorumContent::FetchRequest { .. }, Some((number, _)), Some(fetch)) =
        (quorum_message.content, client, log_fetch(facts))
    {
        state.quorum_nodes.record_fetch(number, fetch);
    }
    if let Some((number, QuorumNode { is_duplicate: true, .. })) = client {
        learn_second(facts, quorum_message, cluster, number, state);
        return asked;
    }
    if let Some((_, client)) = client.filter(|_| facts.kind.id == FETCH_RESPONSE.id && quorum_message.rejects_node()) {
        // A controller is no broker.
        if !state.is_identified(client.node) {
            state
                .processes
                .record_rejected_fetch((state.known_cluster_id(cluster), client.node), facts.id);
        }
    }
    learn_connection(facts, quorum_message, cluster, state);
    learn_leader(facts, quorum_message, cluster, state);
    match quorum_message.content {
        QuorumContent::VoteRequest(_) | QuorumContent::VoteResponse { .. } => {
            learn_vote(facts, quorum_message, cluster, state)
        }
        QuorumContent::FetchRequest { .. } | QuorumContent::FetchResponse { .. } => {
            learn_fetch(facts, quorum_message, cluster, state)
        }
        QuorumContent::SnapshotRequest { .. } | QuorumContent::SnapshotResponse { .. } => {
            learn_snapshot(facts, quorum_message, cluster, state)
        }
        QuorumContent::DescribeResponse { end } => learn_description(facts, end, cluster, state),
        QuorumContent::VoterChangeRequest(..) | QuorumContent::VoterChangeResponse(_) => {
            learn_change(facts, quorum_message, cluster, state)
        }
        QuorumContent::RegistrationRequest { .. } | QuorumContent::RegistrationResponse => {
            learn_registration(facts, quorum_message, cluster, state)
        }
        QuorumContent::BeginEpoch { .. }
        | QuorumContent::EndEpoch
        | QuorumContent::EpochResponse
        | QuorumContent::Rejected => {}
    }
    learn_log(facts, cluster, state);
    asked
}

/// Records who is a controller according to a request.
fn learn_question(facts: &Facts, quorum_message: &QuorumMessage, state: &mut State) -> PendingQuorumRequest {
    use QuorumContent::{BeginEpoch, EndEpoch, RegistrationRequest, VoteRequest};
    let question = quorum_message.to_pending(&state.names);
    // Only controllers send these requests, and only to each other.
    if matches!(
        quorum_message.content,
        VoteRequest(_) | BeginEpoch { .. } | EndEpoch | RegistrationRequest { .. }
    ) {
        let voter = question.voter.map(|(id, _)| id);
        if let Some(voter) = voter {
            let [lowest, highest] = state.servers.all.entry(facts.server).voters.get_or_insert([voter; 2]);
            *lowest = voter.min(*lowest);
            *highest = voter.max(*highest);
        }
        question
            .node
            .into_iter()
            .chain(voter)
            .for_each(|node| *state.log_readers.entry(node) = None);
    }
    question
}

/// Records which cluster id a server accepts, which node may read its log, and that the leader is a controller.
fn learn_answer(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    use QuorumContent::{RegistrationRequest, VoterChangeRequest};
    let Some(question) = facts
        .request_info
        .quorum_request()
        .filter(|asked| !matches!(asked.content, Some(VoterChangeRequest(..) | RegistrationRequest { .. })))
    else {
        return;
    };
    state.last_quorum_response_at = Some(facts.now);
    if let Some(cluster) = question
        .cluster
        .filter(|_| AFTER_THE_CLUSTER.contains(&quorum_message.error))
    {
        state.servers.all.entry(facts.server).cluster = Some((cluster, facts.id));
    }
    if let Some(leader) = quorum_message.leader.and_then(|claim| claim.node) {
        *state.log_readers.entry(leader) = None;
    }
    let Some(node) = question.node.filter(|_| quorum_message.error == 0) else {
        return;
    };
    // If it was running before the capture, it has registered then.
    let is_new = !state
        .quorums
        .node(cluster, node)
        .is_some_and(|known| known.fetches.started_before_capture());
    state.log_readers.get_or_insert_with(node, || {
        is_new.then_some(LogReader {
            first: facts.id,
            began: facts.now,
        })
    });
}

/// A server checks the cluster id first. These errors therefore prove that the node belongs to the same cluster.
const AFTER_THE_CLUSTER: [i64; 4] = [
    code("NONE"),
    code("NOT_LEADER_OR_FOLLOWER"),
    code("FENCED_LEADER_EPOCH"),
    code("UNKNOWN_LEADER_EPOCH"),
];

/// What the request of a response has asked for.
fn question(facts: &Facts) -> Option<QuorumContent> {
    facts.request_info.quorum_request()?.content
}

/// The node that has sent a request, or whose request is answered. For an administrator: the voter that is added or removed.
fn learn_client(
    facts: &Facts,
    quorum_message: &QuorumMessage,
    cluster: Name,
    state: &mut State,
) -> Option<(QuorumNodeId, QuorumNode)> {
    let node = match quorum_message.content {
        QuorumContent::VoterChangeRequest(_, voter) => Some(voter),
        what => what.sender(quorum_message.leader),
    };
    let Some(node) = node else {
        let Some(Requester::Node(number)) = state.connection(facts.connection).requesters.at(facts.request?) else {
            return None;
        };
        return Some((number, state.quorum_nodes.get(number)?));
    };
    let is_second = is_duplicate_node(facts, quorum_message, (cluster, node), state);
    let member = QuorumNode {
        cluster,
        node,
        is_duplicate: is_second,
    };
    let number = state.quorum_nodes.get_or_insert(member);
    state
        .connection_mut(facts.connection)
        .requesters
        .set(facts.id, Requester::Node(number));
    Some((number, member))
}

/// Records what a second process with the same `node.id` does. It is refused, so it says nothing about the quorum.
fn learn_second(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, number: QuorumNodeId, state: &mut State) {
    if let QuorumContent::FetchRequest {
        replica: Some(node),
        offset,
        epoch,
    } = quorum_message.content
    {
        let end = state.quorums.get(cluster).and_then(Quorum::high_watermark);
        state.quorum_nodes.record_duplicate_fetch(number, epoch, offset, end);
        state
            .changes
            .record(facts.id, Some(Change::DuplicateFetchStarted { node }));
        if let Some(turn) = log_fetch(facts) {
            state.quorums.record_fetch_connection(cluster, node, turn);
        }
    }
}

/// Records the cluster of a connection, and the node that it leads to.
fn learn_connection(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    let named = quorum_message.cluster.is_some().then_some(cluster);
    let node = match quorum_message.content {
        QuorumContent::VoteRequest(vote) => vote.voter,
        QuorumContent::BeginEpoch { voter } => voter,
        // Only the leader answers without an error.
        QuorumContent::FetchResponse { .. } | QuorumContent::SnapshotResponse { .. } if quorum_message.error == 0 => {
            quorum_message.leader.and_then(|claim| claim.node)
        }
        _ => None,
    };
    let replica = match quorum_message.content {
        QuorumContent::FetchRequest { replica, .. } => replica,
        _ => None,
    };
    if named.is_none() && node.is_none() && replica.is_none() {
        return;
    }
    let server = node.map(|node| {
        state.quorum_nodes.get_or_insert(QuorumNode {
            cluster,
            node,
            is_duplicate: false,
        })
    });
    if let Some(server) = server {
        state.connection_mut(facts.connection).nodes.set(facts.id, server);
        if matches!(
            quorum_message.content,
            QuorumContent::FetchResponse { .. } | QuorumContent::SnapshotResponse { .. }
        ) {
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
    let seen = facts.id;
    let seen_at = facts.now;
    let given_up = resigned_leader(facts, quorum_message, state);

    learn_failure(facts, quorum_message, cluster, state);
    let quorums = &mut state.quorums;

    let Some(claim) = quorum_message.leader else { return };
    match named_leader(claim, facts) {
        Some(leader) => {
            let change = quorums.record_leader(cluster, leader);
            if change.is_some() {
                state.quorum_nodes.get_or_insert(QuorumNode {
                    cluster,
                    node: leader.node,
                    is_duplicate: false,
                });
            }
            state.changes.record(seen, change);
        }
        None => quorums
            .get_or_insert(cluster)
            .record_no_leader(claim.epoch, seen, seen_at),
    }
    let Some(node) = claim.node else { return };
    match quorum_message.content {
        QuorumContent::EndEpoch => state.changes.record(
            seen,
            quorums.record_resignation(cluster, (node, claim.epoch), true, seen, seen_at),
        ),
        QuorumContent::BeginEpoch { voter } => {
            quorums.record_message(cluster, node, seen, seen_at);
            voter
                .into_iter()
                .for_each(|voter| quorums.get_or_insert(cluster).record_elector(voter));
        }
        _ => {}
    }
    if let Some(given_up) = given_up {
        state.changes.record(
            seen,
            quorums.record_resignation(cluster, given_up, false, seen, seen_at),
        );
    }
    // A refused node only learns the last known leader. Only messages from the leader, or from voters that follow it, prove
    // that it is still running.
    let is_alive = match quorum_message.content {
        QuorumContent::FetchResponse { .. }
        | QuorumContent::SnapshotResponse { .. }
        | QuorumContent::DescribeResponse { .. }
        | QuorumContent::VoteResponse { .. } => quorum_message.error == 0,
        QuorumContent::BeginEpoch { .. } => true,
        _ => false,
    };
    if is_alive {
        quorums.get_or_insert(cluster).end_leaderless(claim.epoch);
    }
}

/// Records that a controller fails on requests of the others, while there is no leader.
fn learn_failure(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    let quorum = state.quorums.get_or_insert(cluster);
    if quorum_message.error == UNKNOWN_SERVER_ERROR && quorum.leader().is_none() {
        quorum.first_server_error.get_or_insert(facts.id);
    }
}

fn learn_vote(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    let quorums = &mut state.quorums;
    match quorum_message.content {
        QuorumContent::VoteRequest(vote) => {
            state.changes.record(
                facts.id,
                quorums.record_vote_request(cluster, vote, facts.id, facts.now),
            );
        }
        QuorumContent::VoteResponse { granted } => {
            if let Some(QuorumContent::VoteRequest(vote)) = question(facts) {
                let change = Change::VoteCast {
                    vote: vote.into(),
                    voter: vote.voter,
                    granted,
                };
                state.changes.record(facts.id, Some(change));
                record_response(facts, cluster, vote.voter, state);
                if granted {
                    state.quorums.record_vote_granted(cluster, vote);
                } else if let (0, Some(request)) = (quorum_message.error, facts.request) {
                    let follows = follows_another_leader(quorum_message, vote);
                    state
                        .quorums
                        .record_vote_rejected(cluster, vote, request, facts.now, follows);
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
    match quorum_message.content {
        QuorumContent::FetchRequest {
            replica: Some(replica),
            offset,
            epoch,
        } => {
            let seen = facts.id;
            let seen_at = facts.now;
            learn_restart(facts, (cluster, replica), state);
            let change = state
                .quorums
                .record_fetch_request(cluster, (replica, offset, epoch), seen, seen_at);
            state.changes.record(seen, change);
            state.update_timeout_bounds(cluster, |timeout| timeout.record_fetch_offset(offset));
            if let Some(turn) = log_fetch(facts) {
                state.quorums.record_fetch_connection(cluster, replica, turn);
            }
        }
        QuorumContent::FetchResponse { end, .. } => {
            record_response(facts, cluster, None, state);
            let replica = state.connection(facts.connection).session.replica;
            if quorum_message.error != 0 {
                let leader = quorum_message.leader.and_then(|claim| claim.node);
                let node = replica.map(|node| state.quorums.node_mut(cluster, node, facts.id, facts.now));
                if let Some(node) = node.filter(|_| leader.is_some()) {
                    node.redirected_to = leader;
                }
                return;
            }
            if let Some(replica) = replica {
                state.quorums.record_fetch_response(cluster, replica, facts.now);
            }
            learn_end(facts, quorum_message, end, cluster, state);
            // If the message was not captured completely, its records are unknown.
            if facts.is_complete {
                state.update_timeout_bounds(cluster, |timeout| timeout.record_log_end(end, facts.now));
            }
        }
        _ => {}
    }
}

/// A node that is told of a leader asks it at once. If it starts again instead, its process has ended.
fn learn_restart(facts: &Facts, (cluster, node): (Name, i32), state: &mut State) {
    let server = state
        .servers
        .get(facts.server)
        .node
        .and_then(|number| state.quorum_nodes.get(number))
        .map(|server| server.node);
    let known = state.quorums.node_mut(cluster, node, facts.id, facts.now);
    if known.redirected_to.is_some() && known.redirected_to == server {
        known.redirected_to = None;
        known.stopped_after_redirect_to = None;
    } else if log_fetch(facts).is_some_and(|turn| known.fetches.is_restart(turn)) {
        known.stopped_after_redirect_to = known.redirected_to.take();
    }
}

/// Records the end of the log, as the leader reports it.
fn learn_end(facts: &Facts, quorum_message: &QuorumMessage, end: i64, cluster: Name, state: &mut State) {
    state.quorums.get_or_insert(cluster).record_high_watermark(end);
    let leader = quorum_message.leader.and_then(|claim| claim.node);
    let node = leader.map(|node| state.quorums.node_mut(cluster, node, facts.id, facts.now));
    if let Some(node) = node.filter(|_| end >= 0) {
        node.log_end_offset = node.log_end_offset.max(Some(end));
    }
}

fn learn_snapshot(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    match quorum_message.content {
        QuorumContent::SnapshotRequest {
            replica: Some(replica),
            end,
            position,
        } => {
            state.connection_mut(facts.connection).session.replica = Some(replica);
            let node = state.quorums.record_message(cluster, replica, facts.id, facts.now);
            if node.snapshot.is_none_or(|(of, ..)| of != end) {
                node.snapshot = Some((end, facts.id, facts.now));
                node.snapshot_starts = 0;
                state
                    .changes
                    .record(facts.id, Some(Change::SnapshotRequested { node: replica, end }));
            }
            node.snapshot_starts += u32::from(position == 0);
        }
        QuorumContent::SnapshotResponse { read, size } => {
            record_response(facts, cluster, None, state);
            let replica = state.connection(facts.connection).session.replica;
            if let Some(replica) = replica.filter(|_| read >= size && quorum_message.error == 0) {
                state.quorums.node_mut(cluster, replica, facts.id, facts.now).snapshot = None;
            }
        }
        _ => {}
    }
}

fn learn_description(facts: &Facts, end: i64, cluster: Name, state: &mut State) {
    let known = state.quorums.get_or_insert(cluster);
    known.record_high_watermark(end);
    let voters = quorum::replicas(&facts.message).filter(|(.., is_voter)| *is_voter);
    known.set_voters(voters.map(|(node, ..)| node), facts.id);
    for (node, end, _) in quorum::replicas(&facts.message) {
        let node = state.quorums.node_mut(cluster, node, facts.id, facts.now);
        node.log_end_offset = (end >= 0).then_some(end).or(node.log_end_offset);
    }
}

fn learn_change(facts: &Facts, quorum_message: &QuorumMessage, cluster: Name, state: &mut State) {
    let State { quorums, changes, .. } = state;
    match quorum_message.content {
        QuorumContent::VoterChangeRequest(change, voter) => {
            // Each voter sends an update of its own entry when it starts. Usually, it changes nothing.
            let is_news = change != VoterChange::Update;
            changes.record(
                facts.id,
                is_news.then_some(Change::VoterChangeRequested { node: voter, change }),
            );
        }
        QuorumContent::VoterChangeResponse(_) => {
            let Some(request) = facts.request else { return };
            let Some(QuorumContent::VoterChangeRequest(change, voter)) = question(facts) else {
                return;
            };
            if quorum_message.error != 0 {
                let refused = Change::VoterChangeRejected {
                    node: voter,
                    change,
                    error: quorum_message.error,
                };
                return changes.record(facts.id, Some(refused));
            }
            let is_news = change != VoterChange::Update;
            changes.record(
                facts.id,
                is_news.then_some(Change::VotersChanged { node: voter, change }),
            );
            quorums.get_or_insert(cluster).apply_voter_change(voter, change);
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
    match quorum_message.content {
        QuorumContent::RegistrationRequest { controller } => {
            let node = quorums.record_message(cluster, controller, facts.id, facts.now);
            let (first, tries, error) = node.registering.unwrap_or((facts.id, 0, None));
            node.registering = Some((first, tries.saturating_add(1), error));
        }
        QuorumContent::RegistrationResponse => {
            let Some(QuorumContent::RegistrationRequest { controller }) = question(facts) else {
                return;
            };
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
    let quorum = state.quorums.get_or_insert(cluster);
    for entry in facts.log {
        let (voters, is_new) = match &entry.record {
            LogRecord::LeaderChange { leader, voters, .. } => {
                if let Ok(epoch) = entry.epoch.try_into() {
                    let began = facts.now;
                    quorum.record_past_leader(Leader {
                        epoch,
                        node: *leader,
                        pdu: facts.id,
                        began,
                    });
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
