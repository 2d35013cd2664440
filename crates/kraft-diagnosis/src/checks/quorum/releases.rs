//! Checks for nodes that are too old for the metadata log that they read.

use kraft_protocol::schema::{METADATA_VERSION, values};
use kraft_protocol::util::NameKind;
use kraft_state::facts::{QuorumContent, Release};
use kraft_state::raft::log_fetch;

use super::context::QuorumContext;
use crate::{Argument, Recorder, rules, say};

rules! {
    /// Fires when a node fetches the metadata log after a restart, seen as a new connection whose correlation ids start
    /// over, and the Kafka release that it reports is older than the `metadata.version` finalized in that log.
    problem OLD_NODE = "old_node", Error, Sequence, "Restarted node is older than the finalized metadata.version";
}

/// Reports a node whose Kafka release is too old for the finalized `metadata.version`, but only after it has restarted:
/// such a node exits each time that it reads the level. A broker keeps running, and its registration is rejected, which
/// other rules explain.
pub(super) fn old_node(context: &QuorumContext, out: &mut Recorder) {
    let QuorumContent::FetchRequest {
        replica: Some(node), ..
    } = context.raft.content
    else {
        return;
    };
    let known_node = context.node(node).zip(log_fetch(context.facts));
    if !known_node.is_some_and(|(known, fetch)| known.fetches.is_restart(fetch)) {
        return;
    }
    let Some(release) = context.common.session.release else {
        return;
    };
    let feature = context.common.name(NameKind::Keyword, METADATA_VERSION);
    let known = context
        .state
        .log(context.cluster_id)
        .and_then(|log| log.feature_levels.get(&feature));
    let Some(&(level, seen)) = known else {
        return;
    };
    let needed = values::metadata_version(level.into()).and_then(|name| Release::parse(name.as_bytes()));
    if needed.is_some_and(|needed| release < needed) {
        let level = Argument::Level(level.into());
        let major = u16::from(release.0);
        let minor = u16::from(release.1);
        let cause = say!(
            "Node {node} runs Kafka {major}.{minor}, but metadata.version {level} is finalized",
            node,
            major,
            minor,
            level
        );
        let remedy = "It has restarted. If its log shows that it cannot read this level, upgrade it";
        let finding = OLD_NODE
            .says(cause, remedy)
            .citing(seen)
            .once_per((context.cluster_id, node));
        out.report(finding);
    }
}
