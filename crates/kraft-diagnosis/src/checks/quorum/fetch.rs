//! A node gets errors instead of the metadata log.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::decode::METADATA_TOPIC;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::{FindingId, NameKind};
use kraft_state::ReaderId;
use kraft_state::facts::{ClientKey, QuorumContent, TopicPartition};
use kraft_state::raft::fetches_from_itself;
use kraft_state::thresholds::{EPISODE_GAP, SAME_EVENT};

use super::context::{QuorumContext, quorum_of};
use super::election::{CANDIDATE_REJECTED, METADATA_LOST};
use super::leaderless::QUORUM_WITHOUT_LEADER;
use crate::checks::context::has_lasted;
use crate::checks::storage::RESTORE_CONTROLLERS;
use crate::{
    Component, Detail, Failure, FailureSink, Finding, LIKELY, Persistence, Recorder, any_of, node_id, rules, say,
};

rules! {
    /// Fires when a node's Fetch request for the metadata log promptly gets an error that names the node's own id as
    /// the leader of a later epoch, and the node has not requested votes in the meantime.
    problem FETCHER_NAMED_AS_LEADER = "fetcher_named_as_leader",
        "Node fetches the metadata log and is told that it is the leader";
    /// Fires when a node with a nonempty metadata log gets UNKNOWN_LEADER_EPOCH naming the leader of an older epoch,
    /// persistently or after registering at an offset its log already had. Also fires when a leader makes a node
    /// truncate records of the leader's own epoch. A deposed, isolated leader can return that error, too.
    note CONTROLLERS_LOST_LOG = "controllers_lost_log", Error, Response,
        "Node's metadata log is ahead of the leader's", can_end;
    /// Fires when a node's Fetch request for the metadata log promptly gets an error that names the node's own id as
    /// the leader of a later epoch, as for `fetcher_named_as_leader`. The node may also be the real leader, just
    /// restarted with empty storage.
    cause NODE_HAS_LEADER_ID = "node_has_leader_id", Error, Response, "Node likely has the id of the active controller";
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
    let id = context.common.cluster().node(node);
    let fetcher = Component::Node(id);
    // Another process with the same id may work.
    let process = Detail::Client(ClientKey {
        host: facts.client.host,
        id: None,
    });

    if error == 0 {
        out.success(Component::Reader(ReaderId::Replica(id), log));
        if context.quorum.is_none_or(|quorum| quorum.has_lasting_leader(facts.now)) {
            out.success(quorum_of(context.common));
        }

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
    error == const { code("UNKNOWN_LEADER_EPOCH") } && lost_log(context, out).is_some()
}

fn named_as_leader(context: &QuorumContext, node: i32) -> Failure {
    let text = say!(
        "Node {node} at {host} has tried to fetch the metadata log, and was told that node {node} is the leader",
        node = node_id(node),
        host = context.facts.client.host
    );
    let remedy = "See its log, and compare its node.id with the controller ids";

    Failure::new(&FETCHER_NAMED_AS_LEADER, context.facts.pdu_ref()).saying(text, remedy)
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
        node = node_id(node),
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
        node = node_id(node),
        offset,
        end
    );
    let cause = say!(
        "The controllers have lost the metadata log of node {node}, or never had it",
        node = node_id(node)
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
    let broker = context.state.broker(context.cluster_name, node);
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
    if fetches_from_itself(context.facts, context.cluster_name, node, context.state) {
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
        node = node_id(node)
    );
    let remedy = "If it is that controller, restart it with its original volume. Otherwise, it needs a node.id that \
        no controller has, and new directories; keep its old ones, which may have records";
    NODE_HAS_LEADER_ID
        .at(range, cause.likely(), remedy)
        .citing(context.facts.request)
        .once_per(host)
}
