//! A node keeps trying, and does not get into its cluster. This holds whatever the reason is, and is folded under the reason
//! if another rule finds it.

use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::{BROKER_REGISTRATION_REQUEST, FETCH_REQUEST};
use kraft_protocol::util::{Direction, PduRef, Timestamp};
use kraft_state::facts::{QuorumContent, Release};
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_OUTAGE_TIME, REGISTRATION, REPEATED, STALE};
use kraft_state::{Attempts, NodeId, NodeState, State};

use super::context::{QuorumContext, node_of};
use super::fetch::CONTROLLERS_LOST_LOG;
use super::releases::too_old;
use crate::checks::context::Context;
use crate::{
    Argument, Circumstance, Component, Detail, Episode, Extent, Failure, FailureSink, Finalizer, Finding, JoinStep,
    Persistence, Recorder, any_of, node_id, rules, say,
};

rules! {
    /// Fires when a node keeps sending Fetch, FetchSnapshot or Vote requests for a sustained period without progress in
    /// the metadata log, or stays connected to a quorum without a leader. Also fires when a new node reads that log, and
    /// then disconnects or goes on for long without registering. This is expected while a new cluster waits for its
    /// controllers, and for a node that is stopped during its start.
    problem NODE_STUCK = "node_stuck", Warn, Sequence, "Node does not get into its cluster", state, consequence, observation;
}

/// The part of a node that fails while it does not get the metadata log.
const OF_LOG: Detail = Detail::Whole;
/// The part of a node that fails while it does not register.
const OF_REGISTRATION: Detail = Detail::Api(BROKER_REGISTRATION_REQUEST.key);

const CHECK_REGISTRATION: &str =
    "See its log. A broker can only register with a leader listed in its controller.quorum.voters";

/// Checks a node whose series of attempts has grown or ended.
pub(super) fn on_attempts(id: NodeId, context: &Context, out: &mut Recorder) {
    let state = context.state;
    let node = state.cluster.quorums.node(state.cluster_name(id.cluster), id.id);
    let attempts = node.and_then(|node| node.attempts);
    let Some(attempts) = attempts.filter(|attempts| attempts.requests.duration() >= MIN_OUTAGE_TIME) else {
        return out.recovery(Component::Node(id), OF_LOG, any_of(&[&NODE_STUCK]));
    };
    if context.facts.direction != Direction::Request {
        return;
    }
    if let Some(failure) = without_log(id, attempts, context.facts.now, state) {
        let text = say!(
            "Node {id} keeps trying, but does not get the metadata log",
            id = node_id(id.id)
        );
        let item = NODE_STUCK.says(text, "See its log, and the responses to its earlier requests");
        record(id, failure, Some(item), state, out);
    }
}

/// Checks whether a node that gets the metadata log has registered.
pub(super) fn on_message(context: &QuorumContext, out: &mut Recorder) {
    let (Some(QuorumContent::FetchRequest { replica: Some(id), .. }), 0) = (context.asked(), context.raft.error) else {
        return;
    };
    let id = context.common.cluster().node(id);
    let state = context.state;
    let Some(reader) = state.unidentified_log_reader(id) else {
        return out.recovery(Component::Node(id), OF_REGISTRATION, any_of(&[&NODE_STUCK]));
    };
    if context.facts.now - reader.began < REGISTRATION
        || !state.would_show_after(context.facts.client.into(), reader.first)
    {
        return;
    }
    let at = context.facts.pdu_ref();
    let text = say!(
        "Node {id} has fetched the metadata log for {seconds} s without registering",
        id = node_id(id.id),
        seconds = Extent::Span
    );
    let failure = unregistered(at)
        .since(state.capture.pdus.pdu_ref(reader.first).unwrap_or(at))
        .saying(text, CHECK_REGISTRATION);
    let item = say!(
        "Node {id} fetches the metadata log but does not register",
        id = node_id(id.id)
    );
    record(id, failure, Some(NODE_STUCK.says(item, CHECK_REGISTRATION)), state, out);
}

/// Ends the episodes of the nodes that have got in, and adds the nodes that have fallen silent on their way.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.resolve(&[&NODE_STUCK], has_got_in);
    for ((cluster, id), node) in state.cluster.quorums.nodes() {
        let id = state.node_in(cluster, id);
        let has_episode = out
            .engine()
            .open_episodes(Component::Node(id), OF_REGISTRATION)
            .iter()
            .any(|episode| *episode.failure.symptom == NODE_STUCK);
        let failure = waits_for_leader(id, node, state).or_else(|| left_unregistered(id, node, state));
        if let (Some(failure), false) = (failure, has_episode) {
            record(id, failure, None, state, out);
        }
    }

    // A node that has fallen silent may follow a leader outside the capture, unless it has exited.
    out.count_once(&[&NODE_STUCK]);
    out.qualify(&[&NODE_STUCK], Circumstance::NeverWorked, |episode, _| {
        episode.is_open() && has_exited_without_log(episode, state)
    });
    // The text of the episode says more than its expert item.
    out.drop_causes(&[&NODE_STUCK], |_, cause| {
        cause.is_none_or(|cause| *cause.finding.rule == NODE_STUCK)
    });
}

/// Records a failure with its known causes, and with an expert `item` once for each episode.
fn record(id: NodeId, failure: Failure, item: Option<Finding>, state: &State, out: &mut impl FailureSink) {
    let node = Component::Node(id);
    let first = failure.first.pdu;
    let mut open = out.failure(node, failure.in_cluster(id.cluster));
    open.because(item.map(|item| item.citing(first).once()));
    open.inherit(node, Detail::Api(FETCH_REQUEST.key), any_of(&[&CONTROLLERS_LOST_LOG]));
    open.because(last_release(id, state).and_then(|release| too_old(id, release, state)));
}

/// The Kafka release of a node. It is only known if the capture has the start of its last connection.
fn last_release(id: NodeId, state: &State) -> Option<Release> {
    let node = state.cluster.quorums.node(state.cluster_name(id.cluster), id.id)?;
    state.connection(node.fetches.last?.connection).session.release
}

fn has_got_in(episode: &Episode, state: &State) -> bool {
    if episode.failure.detail == OF_REGISTRATION {
        return episode
            .component
            .node()
            .is_none_or(|node| state.unidentified_log_reader(node).is_none());
    }
    let attempts = node_of(episode, state).and_then(|node| node.attempts);
    attempts.is_none_or(|attempts| attempts.requests.first.frame > episode.failure.last.at.frame)
}

fn has_exited_without_log(episode: &Episode, state: &State) -> bool {
    let attempts = node_of(episode, state)
        .filter(|node| node.served.is_none())
        .and_then(|node| node.attempts);
    attempts.is_some_and(|attempts| state.connection(attempts.connection).is_closed_by_client())
}

/// The failure of a node whose attempts have been in vain until `now`. Returns `None` if that is too early to tell.
fn without_log(id: NodeId, attempts: Attempts, now: Timestamp, state: &State) -> Option<Failure> {
    let requests = attempts.requests;
    let leader = state.last_leader(state.cluster_name(id.cluster));
    // Only the leader checks the fetch offset.
    let is_at_leader = attempts
        .response
        .is_some_and(|(_, error)| error == const { code("OFFSET_OUT_OF_RANGE") });
    let has_leader = is_at_leader || leader.is_some_and(|leader| now - leader.began >= STALE);
    let patience = if has_leader { MIN_OUTAGE_TIME } else { MAX_NORMAL_WAIT };
    if requests.count < REPEATED || state.capture.clock.observed_time(requests.first.time, now) < patience {
        return None;
    }
    // While the log does not grow, only the responses show that a node has all of it.
    let connection = state.connection(attempts.connection);
    let has_responses = attempts.response.is_some() || connection.exchanges.has_seen_response();
    if !has_responses || connection.transport.gaps.is_truncated {
        return None;
    }

    let (outcome, remedy) = match attempts.response.filter(|(at, _)| requests.last.time - *at < STALE) {
        None => (
            say!("Its last requests got no complete response in time"),
            "Check that controller and the link to it. A slow link needs a higher controller.quorum.request.timeout.ms \
             and controller.quorum.fetch.timeout.ms on this node",
        ),
        Some((_, 0)) => (say!("Its last response had no error"), "See its log"),
        Some((_, error)) => (
            say!("Its last response was {error}", error = Argument::Error(error)),
            "Compare its epoch and metadata log with the controllers' (kafka-metadata-quorum.sh describe --replication)",
        ),
    };
    let text = say!(
        "Node {id} made no progress in the metadata log {long}. It last asked {server}. {outcome}",
        id = node_id(id.id),
        long = Extent::HowLong,
        outcome,
        server = attempts.server
    );
    let mut failure = Failure::new(&NODE_STUCK, requests.last)
        .since(requests.first)
        .saying(text, remedy)
        .of(OF_LOG);
    failure.step = Some(if has_leader {
        JoinStep::FetchingMetadata
    } else {
        JoinStep::FindingLeader
    });
    Some(failure)
}

/// The failure of a node that has stopped asking, but stays connected to a quorum without a leader. A voter sends nothing
/// if it cannot resolve the others. With a leader, a silent node may follow it outside the capture.
fn waits_for_leader(id: NodeId, node: &NodeState, state: &State) -> Option<Failure> {
    let attempts = node.attempts?;
    state.quorum_of(id.cluster)?.leaderless()?;
    if state.connection(attempts.connection).is_closed() || state.now - attempts.requests.last.time <= STALE {
        return None;
    }
    Some(without_log(id, attempts, state.now, state)?.lasting(Persistence::Held))
}

/// Until a node registers, nothing says whether it is a broker or a controller.
fn unregistered(at: PduRef) -> Failure {
    let mut failure = Failure::new(&NODE_STUCK, at).of(OF_REGISTRATION);
    failure.step = Some(JoinStep::Registering);
    failure.lasting(Persistence::Final)
}

/// The failure of a new node that has read the metadata log, and has disconnected instead of registering.
fn left_unregistered(id: NodeId, node: &NodeState, state: &State) -> Option<Failure> {
    /// Older controllers never register (KIP-919).
    const FIRST_TO_REGISTER: Release = Release(3, 7);

    let reader = state.unidentified_log_reader(id)?;
    let fetch = node.fetches.last?;
    if last_release(id, state)? < FIRST_TO_REGISTER || !state.connection(fetch.connection).is_closed_by_client() {
        return None;
    }
    let text = say!(
        "Node {id} fetched the metadata log, and then disconnected without having registered",
        id = node_id(id.id)
    );
    let pdus = &state.capture.pdus;
    unregistered(pdus.pdu_ref(fetch.request.max(reader.first))?)
        .since(pdus.pdu_ref(reader.first)?)
        .saying(text, "Unless it was stopped on purpose, see the end of its log")
        .given(Circumstance::FewAttempts)
        .without_gap(Component::Node(id), state)
}
