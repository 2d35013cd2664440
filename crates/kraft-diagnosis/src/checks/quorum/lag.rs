//! Checks for nodes that are stuck in the metadata log, and for voters that have stopped reading it.

use kraft_protocol::schema::messages::{
    FETCH_REQUEST, FETCH_RESPONSE, FETCH_SNAPSHOT_REQUEST, FETCH_SNAPSHOT_RESPONSE,
};
use kraft_protocol::util::Endpoint;
use kraft_state::facts::QuorumContent;
use kraft_state::raft::{fetches_from_itself, has_waited, is_duplicate_node, log_fetch, silent_voters};
use kraft_state::thresholds::{LONG_FETCH_PAUSE, REPEATED, SLOW_SNAPSHOT, STALE};
use kraft_state::{NodeId, NodeState, Quorum, Senders, SnapshotFetch, State};

use super::context::{QuorumContext, node_of, quorum_of, quorum_state_of};
use crate::checks::twins;
use crate::{
    Argument, Circumstance, Component, Episode, Failure, Finalizer, JoinStep, Persistence, Recorder, node_id, rules,
    say,
};

rules! {
    /// Fires when a node sends a Fetch request for the metadata log to a controller that has the same node id, and its
    /// older epoch or its correlation ids show that it is a different process.
    problem DUPLICATE_CONTROLLER_ID = "duplicate_controller_id", Error, Sequence, "Node has the id of a controller";
    /// Fires when Fetch requests for the metadata log with one node id alternate between two connections to the same
    /// controller, and the correlation id goes backward more than once. A single process uses one counter for all these
    /// connections.
    problem DUPLICATE_NODE_ID = "duplicate_node_id", Error, Sequence, "Node id is used by two processes";
    /// Fires when a node keeps fetching the same offset of the metadata log for a sustained period, although it gets
    /// successful responses and the high watermark is beyond that offset. It does not fire during a snapshot transfer,
    /// or while the quorum has no leader.
    problem REPLICA_STALLED = "replica_stalled", Warn, Sequence,
        "Node makes no progress in the metadata log", observation, can_end;
    /// Fires when a node resumes fetching the metadata log on an existing connection after a long pause in which the
    /// high watermark advanced. Pauses after a Fetch error, or while the node was waiting for the controller, do not
    /// count.
    problem FETCH_GAP = "fetch_gap", Warn, Sequence,
        "Node paused its fetches of the metadata log", observation, can_end;
    /// Fires when a node still fetches the metadata log some seconds after a successful RemoveRaftVoter request removed
    /// it from the voters. This is harmless if it is meant to stay as an observer, or is about to be stopped.
    note REMOVED_VOTER_RUNNING = "removed_voter_running", Note, Sequence, "Removed voter is still running";
    /// Fires when the quorum leader still serves a Fetch request successfully, but so many voters have stopped fetching
    /// from it for a sustained period that the rest are no majority. Voters that were never seen fetching during its
    /// leadership do not count as stopped.
    problem MAJORITY_NOT_FETCHING = "majority_not_fetching", Warn, Sequence,
        "Most voters have stopped fetching", can_end;
    /// Fires when a Fetch error tells a node who the quorum leader is, and the node restarts and is told the same
    /// again, or soon disconnects without ever getting the metadata log. After a single disconnect, its traffic to the
    /// leader may just be outside the capture.
    problem EXITS_ON_LEADER_DISCOVERY = "exits_on_leader_discovery", Error, Sequence,
        "Node disconnects or restarts after it learns who the leader is", stuck_at(JoinStep::FindingLeader);
    /// Fires when a node repeatedly sends FetchSnapshot requests for the beginning of the same metadata snapshot
    /// without completing the transfer. The node may also be restarting during each transfer.
    problem SNAPSHOT_FETCH_LOOP = "snapshot_fetch_loop", Warn, Sequence, "Transfer of the metadata snapshot keeps restarting", can_end, stuck_at(JoinStep::FetchingMetadata);
    /// Fires when a successful FetchSnapshot response still leaves a metadata snapshot incomplete, a sustained period
    /// after the node first requested that snapshot. A large snapshot on a slow link may need that long.
    note SNAPSHOT_SLOW = "snapshot_slow", Note, Response, "Snapshot transfer is slow", can_end;
}

/// Checks the messages with which nodes fetch the log and its snapshots.
pub(super) fn on_message(context: &QuorumContext, out: &mut Recorder) {
    match context.facts.kind.id {
        id if id == FETCH_REQUEST.id => on_fetch_request(context, out),
        id if id == FETCH_RESPONSE.id => {
            majority_silent(context, out);
            stops_at_leader(context, out);
        }
        id if id == FETCH_SNAPSHOT_REQUEST.id => snapshot_again(context, out),
        id if id == FETCH_SNAPSHOT_RESPONSE.id => snapshot_slow(context, out),
        _ => {}
    }
}

fn on_fetch_request(context: &QuorumContext, out: &mut Recorder) {
    let QuorumContent::FetchRequest {
        replica: Some(replica),
        offset,
        ..
    } = context.raft.content
    else {
        return;
    };
    controller_id_twice(context, replica, out);
    let (Some(node), Some(quorum)) = (context.node(replica), context.quorum) else {
        return;
    };
    node_id_twice(context, replica, node, out);
    // Without a leader, no node makes progress, and another rule reports that.
    if quorum.leaderless().is_none() {
        replica_stalled(context, replica, node, offset, out);
    }
    fetch_gap(context, replica, node, quorum, out);
    removed_voter_goes_on(context, replica, node, out);
}

/// Ends the episodes of the nodes that make progress in the metadata log again, and adds the nodes that have
/// disconnected without ever getting the log.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.resolve(&[&REPLICA_STALLED, &FETCH_GAP], |episode, state| {
        node_of(episode, state).is_some_and(|node| {
            node.stalled_for(episode.judged_at(state).time)
                .is_none_or(|stalled| stalled < LONG_FETCH_PAUSE)
        })
    });
    out.resolve(&[&MAJORITY_NOT_FETCHING], has_majority);
    out.resolve(&[&SNAPSHOT_FETCH_LOOP, &SNAPSHOT_SLOW], has_snapshot);
    for ((cluster, id), node) in state.cluster.quorums.nodes() {
        let key = state.node_in(cluster, id);
        if let Some(failure) = left_at_leader(key, node, state) {
            out.absence(Component::Node(key), failure);
        }
    }
}

/// Where to look if a node stops when it learns who the leader is.
const CHECK_VOTER_IDS: &str = "See its log. If it has controller.quorum.voters, give it the list that the leader has, and leave the \
    other nodes as they are";

/// The failure of a node that has once disconnected as soon as it was told the leader. A running node stays connected.
fn left_at_leader(key: NodeId, node: &NodeState, state: &State) -> Option<Failure> {
    let id = key.id;
    let leader = node.redirected_to.filter(|leader| *leader != id)?;
    if node.served.is_some() || node.stopped_after_redirect_to.is_some() {
        return None;
    }
    let fetch = node.fetches.last?;
    // A capture on another controller lacks the fetches from the leader, but has the registration that has followed.
    let registration = state
        .cluster
        .brokers
        .all
        .get(&key)
        .and_then(|broker| broker.registration_record);
    if registration > Some(fetch.request) {
        return None;
    }
    let connection = state.connection(fetch.connection);
    let request = state.capture.pdus.pdu_ref(fetch.request)?;
    let closed = state.last_frame_of(connection)?;
    if !connection.is_closed_by_client() || closed.time - connection.usage.first_request_at? > STALE {
        return None;
    }
    let text = say!(
        "Node {id} disconnected when it learned that node {leader} is the leader, without having fetched the metadata log",
        id = node_id(id),
        leader = node_id(leader)
    );
    let failure = Failure::new(&EXITS_ON_LEADER_DISCOVERY, request).saying(text, CHECK_VOTER_IDS);
    Some(failure.lasting(Persistence::Final).given(Circumstance::FewAttempts))
}

/// Reported once per node.
fn node_id_twice(context: &QuorumContext, replica: i32, node: &NodeState, out: &mut Recorder) {
    let Some(rival) = log_fetch(context.facts).and_then(|turn| node.fetches.newly_proven_duplicate(turn)) else {
        return;
    };
    let rivals = context.state.connection(rival.connection);
    let other = rivals.client.map_or(Endpoint::UNKNOWN, |side| {
        Endpoint::host_only(rivals.endpoints[side].host)
    });
    let clients = [other, Endpoint::host_only(context.facts.client.host)];

    let cause = match twins::pair(clients).or_else(|| registered(context, replica)) {
        Some([one, other]) => say!(
            "Two processes have node.id {replica}: {one} and {other}",
            replica = node_id(replica),
            one,
            other
        ),
        None => say!("Two processes have node.id {replica}", replica = node_id(replica)),
    };
    out.report(DUPLICATE_NODE_ID.says(cause, twins::CHANGE_ONE).citing(rival.request));
}

/// Reports a node that fetches the metadata log from a controller with the same `node.id`.
fn controller_id_twice(context: &QuorumContext, node: i32, out: &mut Recorder) {
    let facts = context.facts;
    let cluster = context.cluster_name;
    if fetches_from_itself(facts, cluster, node, context.state)
        && is_duplicate_node(facts, context.raft, cluster, node, context.state)
    {
        let server = facts.server;
        let client = facts.client.host;
        let cause = say!(
            "Two nodes have node.id {node}: controller {server} and a node at {client}",
            node = node_id(node),
            server,
            client
        );
        let remedy = "Controllers and brokers share one range of ids. Leave the controller as it is, and stop the \
            other node. It needs its own node.id and new directories; keep its old ones, which may have records";
        let finding = DUPLICATE_CONTROLLER_ID
            .says(cause, remedy)
            .once_per((context.cluster_name, node));
        out.report(finding);
    }
}

/// Reported when the node learns the same leader again, after its process has ended right after the first time.
fn stops_at_leader(context: &QuorumContext, out: &mut Recorder) {
    if context.raft.error == 0 {
        return;
    }
    let replica = context.common.session.replica;
    let leader = context.raft.leader_id();
    let Some((node, leader)) = replica.zip(leader) else {
        return;
    };
    if context.node(node).and_then(|known| known.stopped_after_redirect_to) == Some(leader) {
        let cause = say!(
            "Node {node} stopped and restarted after it learned that node {leader} is the leader",
            node = node_id(node),
            leader = node_id(leader)
        );
        let finding =
            EXITS_ON_LEADER_DISCOVERY
                .says(cause, CHECK_VOTER_IDS)
                .once_per((context.cluster_name, node, leader));
        out.report(finding);
    }
}

/// Reported once per snapshot.
fn snapshot_again(context: &QuorumContext, out: &mut Recorder) {
    let QuorumContent::SnapshotRequest {
        replica: Some(node),
        end,
        position: 0,
    } = context.raft.content
    else {
        return;
    };
    let known = context.node(node).filter(|known| known.snapshot_starts + 1 == REPEATED);
    let Some(known) = known else { return };
    let Some(SnapshotFetch {
        first_request: first, ..
    }) = known.snapshot.filter(|snapshot| snapshot.end_offset == end)
    else {
        return;
    };
    let cause = say!(
        "Node {node} keeps restarting the metadata snapshot fetch",
        node = node_id(node)
    );
    let remedy = "See its log. If the requests time out, check the network throughput, or raise \
        controller.quorum.request.timeout.ms on this node";
    out.report(SNAPSHOT_FETCH_LOOP.says(cause, remedy).citing(first));
}

/// The addresses of two processes that have registered, or tried to, as the same broker.
fn registered(context: &QuorumContext, id: i32) -> Option<[Endpoint; 2]> {
    let broker = context.state.broker(context.cluster_name, id)?;
    let accepted = broker.accepted?;
    let last = broker.last_attempt?;
    (accepted.incarnation != last.incarnation).then(|| twins::locate(accepted.origin, last.origin))?
}

/// Reported once per offset.
fn replica_stalled(context: &QuorumContext, replica: i32, node: &NodeState, offset: i64, out: &mut Recorder) {
    let Some(stalled) = node.stalled_for(context.facts.now) else {
        return;
    };
    let Some(reading) = node.progress.filter(|reading| reading.offset == offset) else {
        return;
    };
    // A node that fetches a snapshot makes no progress in the log meanwhile.
    if stalled >= LONG_FETCH_PAUSE && node.snapshot.is_none() {
        let since = reading.behind.map_or(reading.since, |(since, _)| since);
        let cause = say!(
            "Node {replica} makes no progress in the metadata log",
            replica = node_id(replica)
        );
        let remedy = "Check the node's log and its metadata directory";
        let finding = REPLICA_STALLED
            .says(cause, remedy)
            .citing(since)
            .once_per(reading.since);
        out.report(finding);
    }
}

/// Reported only if the node has fetched on this connection before. Otherwise, the node was restarted or disconnected.
fn fetch_gap(context: &QuorumContext, replica: i32, node: &NodeState, quorum: &Quorum, out: &mut Recorder) {
    let is_known = context.common.session.replica == Some(replica);
    let (Some(reading), true) = (node.progress, is_known) else {
        return;
    };
    if reading.growth(quorum).is_none() || node.has_fetch_error || has_waited(node, context.state) {
        return;
    }
    let silent = context.state.silence_since(reading.last_at);
    if silent >= LONG_FETCH_PAUSE
        && context
            .state
            .would_show_after(context.facts.client.into(), reading.last)
    {
        let cause = say!(
            "Node {replica} did not fetch while the metadata log grew",
            replica = node_id(replica)
        );
        let remedy = "Check its log and GC log for a pause at that time, and the network between it and the leader";
        out.report(FETCH_GAP.says(cause, remedy).citing(reading.last));
    }
}

/// Reported once, and not if the node is stopped soon after its removal.
fn removed_voter_goes_on(context: &QuorumContext, replica: i32, node: &NodeState, out: &mut Recorder) {
    if let (Some((removed, _)), true) = (node.removed, node.is_running_after_removal(context.facts.now)) {
        let cause = say!(
            "Node {replica} was removed from the voters but is still running, as an observer",
            replica = node_id(replica)
        );
        let finding = REMOVED_VOTER_RUNNING
            .says(cause, "Stop it if it is no longer needed, or add it again")
            .citing(removed)
            .once_per(removed);
        out.report(finding);
    }
}

/// Reported once, until one of the voters fetches again.
fn majority_silent(context: &QuorumContext, out: &mut Recorder) {
    let state = context.state;
    let silent = silent_voters(context.raft, context.cluster_name, context.facts.now, state);
    let Some((silent, last)) = silent else { return };
    let nodes = Senders::Nodes(context.common.cluster());
    // The voters may have changed in a gap of the capture.
    let listed_in = context.quorum.and_then(|quorum| quorum.voters().1);
    let listed_at = listed_in.and_then(|pdu| state.capture.pdus.frame_ref(pdu));
    if listed_at.is_some_and(|since| state.gap_after(nodes, since).is_some()) {
        return;
    }
    let voters = Argument::nodes(silent.iter().copied());
    let cause = say!("No majority, because voters {voters} have stopped fetching", voters);
    let remedy = "Check these controllers: nothing can be committed";
    let finding = MAJORITY_NOT_FETCHING
        .says(cause, remedy)
        .citing(last.last)
        .of(quorum_of(context.common))
        .once_per(last.last);
    if state.would_show_after(nodes, last.last) {
        out.report(finding);
    }
}

/// Reported once per snapshot.
fn snapshot_slow(context: &QuorumContext, out: &mut Recorder) {
    let QuorumContent::SnapshotResponse { read, size } = context.raft.content else {
        return;
    };
    let Some(replica) = context.common.session.replica else {
        return;
    };
    let Some(node) = context.node(replica) else {
        return;
    };
    let Some(SnapshotFetch {
        first_request: since,
        began,
        ..
    }) = node.snapshot
    else {
        return;
    };
    let lasted = context.facts.now - began;
    if lasted >= SLOW_SNAPSHOT && context.raft.error == 0 && read < size {
        let cause = say!(
            "Node {replica} fetches the metadata snapshot slowly",
            replica = node_id(replica)
        );
        let remedy = "Check the throughput of its link. Its metadata is stale until the transfer completes, and a broker \
            that is starting exits after initial.broker.registration.timeout.ms";
        out.report(SNAPSHOT_SLOW.says(cause, remedy).citing(since).once_per(since));
    }
}

/// Whether the node has the whole snapshot, or fetches the log at or after the snapshot's end offset.
fn has_snapshot(episode: &Episode, state: &State) -> bool {
    let is_behind = |node: &NodeState, end| node.progress.is_some_and(|reading| reading.offset >= end);
    node_of(episode, state).is_some_and(|node| {
        node.snapshot
            .is_none_or(|snapshot| is_behind(node, snapshot.end_offset))
    })
}

/// Whether a leader was elected since the episode, or a majority of the voters has fetched again.
fn has_majority(episode: &Episode, state: &State) -> bool {
    let Some((cluster, quorum)) = quorum_state_of(episode, state) else {
        return false;
    };
    let voters = quorum.voters().0;
    let leader = quorum.leader();
    let has_fetched = |voter: &&i32| {
        state
            .cluster
            .quorums
            .node(cluster, **voter)
            .and_then(|node| node.progress)
            .is_some_and(|reading| reading.last_at > episode.failure.last.at.time)
    };
    leader.is_some_and(|leader| leader.began > episode.failure.last.at.time)
        || (voters.iter().filter(has_fetched).count() + 1) * 2 > voters.len()
}
