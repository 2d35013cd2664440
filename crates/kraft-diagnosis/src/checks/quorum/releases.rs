//! Checks for nodes that are too old for the metadata log that they read.

use kraft_protocol::schema::{METADATA_VERSION, values};
use kraft_protocol::util::NameKind;
use kraft_state::facts::{QuorumContent, Release};
use kraft_state::raft::log_fetch;
use kraft_state::thresholds::MIN_OUTAGE_TIME;
use kraft_state::{FinalizedLevel, NodeId, State};

use super::context::{QuorumContext, node_of};
use crate::{Argument, Finalizer, Finding, Recorder, node_id, rules, say};

rules! {
    /// Fires when a node is stuck or restarts repeatedly, and the Kafka release that it reports is older than the
    /// `metadata.version` finalized in the metadata log. It does not fire if the node's registration supports that level,
    /// as it may with unstable levels enabled.
    problem OLD_NODE = "old_node", Error, Sequence, "Node is older than the finalized metadata.version", can_end;
}

/// Checks a node that has restarted once more. If it is too old, it exits each time that it reads the level.
pub(super) fn on_message(context: &QuorumContext, out: &mut Recorder) {
    let QuorumContent::FetchRequest { replica: Some(id), .. } = context.raft.content else {
        return;
    };
    let known_node = context.node(id).zip(log_fetch(context.facts));
    if !known_node.is_some_and(|(known, fetch)| known.fetches.has_restarted && known.fetches.is_restart(fetch)) {
        return;
    }
    let id = context.common.cluster().node(id);
    if let Some(finding) = context
        .common
        .session
        .release
        .and_then(|release| too_old(id, release, context.state))
    {
        out.report(finding);
    }
}

/// Ends the episodes of the nodes that have kept running since.
pub(super) fn at_end(out: &mut Finalizer) {
    out.resolve(&[&OLD_NODE], |episode, state| {
        let served = node_of(episode, state).and_then(|node| node.served);
        served.is_some_and(|served| served.last.time - episode.failure.last.at.time >= MIN_OUTAGE_TIME)
    });
}

/// The finding for a node with this `release`, if that is older than the finalized `metadata.version`.
pub(super) fn too_old(id: NodeId, release: Release, state: &State) -> Option<Finding> {
    let cluster = state.cluster_name(id.cluster);
    let feature = state.names.intern(NameKind::Keyword, METADATA_VERSION);
    let &FinalizedLevel { level, pdu: seen, .. } = state.log(cluster)?.feature_levels.get(&feature)?;
    let needed = Release::parse(values::metadata_version(level.into())?.as_bytes())?;
    let registered = state.cluster.quorums.node(cluster, id.id)?.supported_level;
    if release >= needed || registered.is_some_and(|(ran, highest)| ran == release && highest >= level) {
        return None;
    }

    let cause = say!(
        "Node {node} runs Kafka {major}.{minor}, but metadata.version {level} is finalized",
        node = node_id(id.id),
        major = u16::from(release.0),
        minor = u16::from(release.1),
        level = Argument::Level(level.into())
    );
    let remedy = "If its log shows that it cannot read this level, upgrade it";
    Some(OLD_NODE.says(cause, remedy).citing(seen).once_per(id))
}
