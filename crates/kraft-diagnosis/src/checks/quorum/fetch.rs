//! A node gets errors instead of the metadata log, or fetches it without ever registering.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::decode::METADATA_TOPIC;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::{FindingId, NameKind, TimeDelta};
use kraft_state::ReaderId;
use kraft_state::facts::{ClientKey, QuorumContent, TopicPartition};
use kraft_state::raft::fetches_from_itself;
use kraft_state::thresholds::{EPISODE_GAP, MAX_NORMAL_WAIT, REGISTRATION, SAME_EVENT};

use super::context::{QuorumContext, quorum_of};
use super::election::{CANDIDATE_REJECTED, METADATA_LOST};
use super::leaderless::QUORUM_WITHOUT_LEADER;
use crate::checks::context::has_lasted;
use crate::checks::controller;
use crate::checks::storage::RESTORE_CONTROLLERS;
use crate::{
    Argument, Component, Detail, Extent, Failure, FailureSink, Finalizer, Finding, JoinStep, LIKELY, Persistence,
    Recorder, any_of, rules, say, seconds,
};

rules! {
    /// Fires when a node's Fetch requests for the metadata log keep getting normally transient errors, such as
    /// NOT_LEADER_OR_FOLLOWER, FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH, for a sustained period without a success.
    /// This is expected while a new cluster waits for its controllers to start.
    problem LOG_FETCH_FAILS = "log_fetch_fails", "Node gets errors instead of the metadata log", stuck_at(JoinStep::FetchingMetadata);
    /// Fires when a node's Fetch request for the metadata log promptly gets an error that names the node's own id as
    /// the leader of a later epoch, and the node has not requested votes in the meantime.
    problem FETCHER_NAMED_AS_LEADER = "fetcher_named_as_leader",
        "Node fetches the metadata log and is told that it is the leader";
    /// Fires when a newly started node, not known to be a controller, has fetched the metadata log for longer than
    /// registering should take, and neither its requests nor that log show a registration or heartbeat. A controller
    /// that runs as an observer looks the same only if the capture has no ControllerRegistration request from it.
    problem NODE_NOT_REGISTERED = "node_not_registered", "Node fetches the metadata log but has not registered", state, stuck_at(JoinStep::Registering);
    /// Fires when a node with a nonempty metadata log gets UNKNOWN_LEADER_EPOCH naming the leader of an older epoch,
    /// persistently or after registering at an offset its log already had. Also fires when a leader makes a node
    /// truncate records of the leader's own epoch. A deposed, isolated leader can return that error, too.
    note CONTROLLERS_LOST_LOG = "controllers_lost_log", Error, Response,
        "Node's metadata log is ahead of the leader's", can_end;
    /// Fires when a node's Fetch request for the metadata log promptly gets an error that names the node's own id as
    /// the leader of a later epoch, as for `fetcher_named_as_leader`. The real leader looks the same if it has just
    /// restarted with empty storage.
    cause NODE_HAS_LEADER_ID = "node_has_leader_id", Error, Response, "Node likely has the id of the active controller";
    /// Fires when a node that is not known to be a controller has fetched the metadata log for a sustained period, and
    /// the capture has no registration or heartbeat from it. It precedes and explains `node_not_registered`. A broker
    /// that is slow to start may still register.
    cause NEVER_REGISTERS = "never_registers", Note, Sequence,
        "Node fetches the metadata log but does not register", observation;
}

/// Checks the response to a node that fetches the metadata log. Returns whether its error has got an expert item.
pub(super) fn on_response(context: &QuorumContext, out: &mut Recorder) -> bool {
    let facts = context.facts;
    let node = facts.request_info.quorum_request().and_then(|request| request.node);
    let (Some(node), Some((error, range))) = (node, facts.main_error()) else {
        return false;
    };
    let log = TopicPartition {
        topic: context.common.name(NameKind::Topic, METADATA_TOPIC),
        partition: Some(0),
    };
    let reader = Component::Reader(ReaderId::Replica(node), log);
    let fetcher = Component::Node(context.common.cluster().node(node));
    // Another process with the same id may work.
    let process = Detail::Client(ClientKey {
        host: facts.client.host,
        id: None,
    });
    not_registered(context, node, error, out);
    if error == 0 {
        out.success(reader);
        if context.quorum.is_none_or(|quorum| quorum.has_lasting_leader(facts.now)) {
            out.success(quorum_of(context.common));
        }
        out.recovery(reader, Detail::Whole, any_of(&[&LOG_FETCH_FAILS]));
        out.recovery(
            quorum_of(context.common),
            Detail::Whole,
            any_of(&[&QUORUM_WITHOUT_LEADER]),
        );
        out.recovery(fetcher, Detail::Whole, any_of(&[&CANDIDATE_REJECTED]));
        out.recovery(fetcher, process, |_| true);
        cut_in_own_epoch(context, node, out);
        return false;
    }

    if node_named_as_leader(context).is_some() {
        let mut failure = named_as_leader(context, node);
        failure.detail = process;
        out.failure(fetcher, failure.lasting(Persistence::Final))
            .because(has_leader_id(context, node, range));
    }
    if !controller::is_passing(error) {
        return false;
    }
    let cause = if error == const { code("UNKNOWN_LEADER_EPOCH") } {
        lost_log(context, out)
    } else {
        None
    };
    out.failure(reader, fetch_fails(context, node, error))
        .explained_by(cause);
    cause.is_some()
}

fn fetch_fails(context: &QuorumContext, node: i32, error: i64) -> Failure {
    let text = say!(
        "{who} got an error instead of the metadata log {often}, most recently {error}",
        who = say!("Node {id}", id = node),
        error = Argument::Error(error),
        often = Extent::HowOften
    );
    let remedy =
        "Compare its epoch and metadata log with the controllers' (kafka-metadata-quorum.sh describe --replication)";

    let mut failure = Failure::new(&LOG_FETCH_FAILS, context.facts.pdu_ref()).saying(text, remedy);
    failure.attributes.error = Some(error);
    failure.in_cluster(context.common.cluster()).normal_for(MAX_NORMAL_WAIT)
}

fn named_as_leader(context: &QuorumContext, node: i32) -> Failure {
    let text = say!(
        "Node {node} at {host} has tried to fetch the metadata log, and was told that node {node} is the leader",
        node,
        host = context.facts.client.host
    );
    let remedy = "See its log, and compare its node.id with the controller ids";

    Failure::new(&FETCHER_NAMED_AS_LEADER, context.facts.pdu_ref()).saying(text, remedy)
}

/// Until a node registers, nothing says whether it is a broker or a controller.
fn not_registered(context: &QuorumContext, node: i32, error: i64, out: &mut Recorder) {
    let fetcher = context.common.cluster().node(node);
    let Some(reader) = context.state.unidentified_log_reader(fetcher) else {
        return out.recovery(Component::Node(fetcher), Detail::Whole, any_of(&[&NODE_NOT_REGISTERED]));
    };
    if !context
        .state
        .would_show_after(context.facts.client.into(), reader.first)
    {
        return;
    }
    let waited = context.facts.now - reader.began;
    // A node that does not get the log has another problem.
    if waited < MAX_NORMAL_WAIT || (error != 0 && waited >= REGISTRATION) {
        return;
    }
    let cause = say!("Node {node} fetches the metadata log but does not register", node);
    let remedy = "Check its log for what it is waiting on. A broker can only register with a leader listed in its controller.quorum.voters";
    let cause = NEVER_REGISTERS.says(cause, remedy).citing(reader.first).once();

    let text = say!(
        "Node {node} has fetched the metadata log for {seconds} s without registering",
        node,
        seconds = seconds(waited)
    );
    let remedy = "Check its log for what it is waiting on";

    let failure = Failure::new(&NODE_NOT_REGISTERED, context.facts.pdu_ref())
        .saying(text, remedy)
        .lasting(Persistence::Final)
        .normal_for(if waited < REGISTRATION {
            REGISTRATION
        } else {
            TimeDelta::ZERO
        });
    out.failure(Component::Node(fetcher), failure).because(cause);
}

/// Ends the episodes of the nodes that have registered after their last Fetch request.
pub(super) fn at_end(out: &mut Finalizer) {
    out.resolve(&[&NODE_NOT_REGISTERED], |episode, state| {
        episode
            .component
            .node()
            .is_none_or(|node| state.unidentified_log_reader(node).is_none())
    });
}

/// Reports a node that is in a later epoch than the leader, which suggests that the controllers have lost their log. A
/// deposed leader that is cut off from the other voters is in an old epoch, too. But it cannot accept a registration,
/// so an accepted registration proves the loss.
fn lost_log(context: &QuorumContext, out: &mut Recorder) -> Option<FindingId> {
    let Some(QuorumContent::FetchRequest {
        replica: Some(node),
        offset,
        epoch,
    }) = context.asked()
    else {
        return None;
    };
    let leader = context.raft.leader?;
    if leader.node.is_none() || leader.epoch >= epoch || offset <= 0 {
        return None;
    }

    let is_proven = has_registered_within_own_log(context, node, offset);
    let failure = Failure::new(&CONTROLLERS_LOST_LOG, context.facts.pdu_ref())
        .of(context.common.api())
        .separate_for((is_proven, leader.epoch));
    let mut open = out.failure(
        Component::Node(context.common.cluster().node(node)),
        failure.lasting(Persistence::Final).max_gap(EPISODE_GAP),
    );
    if !is_proven && !has_lasted(&open.episode.failure.seen()) {
        return None;
    }

    let cause = say!(
        "The controllers have {likely}lost the metadata log of node {node}, or never had it: it is in epoch {epoch}, their leader in {older}",
        likely = if is_proven { "".into() } else { LIKELY },
        node,
        epoch = i64::from(epoch),
        older = i64::from(leader.epoch)
    );
    let cause = if is_proven { cause } else { cause.likely() };
    let finding = CONTROLLERS_LOST_LOG.at(context.raft.range, cause, RESTORE_CONTROLLERS);
    open.because(finding.once())
}

/// Reports a leader that makes a node truncate records of the leader's own epoch. The leader has written all of these
/// itself, so no node should have more of them. Truncating an earlier epoch is normal (KIP-595).
fn cut_in_own_epoch(context: &QuorumContext, node: i32, out: &mut Recorder) -> Option<FindingId> {
    let partition = context.facts.partitions.first()?;
    let end = partition.diverging_offset()?;
    let QuorumContent::FetchRequest { offset, epoch, .. } = context.asked()? else {
        return None;
    };
    // The leader only serves requests with its own epoch.
    if partition.diverging_epoch() != Some(epoch) || end >= offset {
        return None;
    }

    let seen = say!(
        "The leader of epoch {epoch} truncated the metadata log of node {node} in that epoch, from offset {offset} to {end}",
        epoch = i64::from(epoch),
        node,
        offset,
        end
    );
    let cause = say!(
        "The controllers have lost the metadata log of node {node}, or never had it",
        node
    );
    let failure = Failure::new(&METADATA_LOST, context.facts.pdu_ref())
        .saying(seen, RESTORE_CONTROLLERS)
        .separate_for(node)
        .lasting(Persistence::Damage);
    out.failure(quorum_of(context.common), failure).because(
        CONTROLLERS_LOST_LOG
            .says(cause, RESTORE_CONTROLLERS)
            .citing(context.facts.request),
    )
}

/// Whether the controllers have written the registration of a broker at an offset that the broker's own log already
/// had. A broker epoch is the offset of the registration record.
fn has_registered_within_own_log(context: &QuorumContext, node: i32, log_end: i64) -> bool {
    let broker = context.state.broker(context.cluster_id, node);
    let progress = context.node(node).and_then(|known| known.progress);
    let (Some(accepted), Some(progress)) = (broker.and_then(|broker| broker.accepted), progress) else {
        return false;
    };
    progress.since < accepted.response && accepted.epoch < log_end
}

/// The `node.id` of a node whose Fetch response names that very id as the leader of a later epoch. A leader does not
/// fetch, and knows its own epoch.
fn node_named_as_leader(context: &QuorumContext) -> Option<i32> {
    let QuorumContent::FetchRequest { replica, epoch, .. } = context.asked()? else {
        return None;
    };
    let node = replica?;
    let leader = context.raft.leader?;
    if context.raft.error == 0 || leader.node != Some(node) || leader.epoch <= epoch {
        return None;
    }
    // The rule `duplicate_controller_id` has proven this at the request.
    if fetches_from_itself(context.facts, context.cluster_id, node, context.state) {
        return None;
    }

    // A voter may have won an election while its request was under way.
    let request = context.facts.request?;
    let is_late = context.facts.now - context.state.capture.pdus.frame_ref(request)?.time >= SAME_EVENT;
    let candidacy = context.node(node).and_then(|known| known.candidacy);
    if is_late || candidacy.is_some_and(|(_, vote)| vote > request) {
        return None;
    }
    Some(node)
}

/// The cause for a node that is told that it is the leader. It is only likely: the node may also be the real leader, if
/// that has restarted with empty storage before the other voters noticed its absence.
fn has_leader_id(context: &QuorumContext, node: i32, range: ByteRange) -> Finding {
    let host = context.facts.client.host;
    let cause = say!(
        "The node at {host} {LIKELY}has the same node.id as the active controller, {node}",
        LIKELY,
        host,
        node
    );
    let remedy = "If it is that controller, restart it with its original volume. Otherwise, it needs a node.id that \
        no controller has, and new directories; keep its old ones, which may have records";
    NODE_HAS_LEADER_ID
        .at(range, cause.likely(), remedy)
        .citing(context.facts.request)
        .once_per(host)
}
