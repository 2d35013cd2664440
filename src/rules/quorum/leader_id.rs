//! The cause for a node that is told that it is the leader itself, while it fetches the metadata log.

use super::context::QuorumContext;
use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::Error;
use crate::facts::quorum::QuorumContent;
use crate::findings::check::{Check, RuleContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::state::raft::fetches_from_itself;
use crate::thresholds::SAME_EVENT;

/// Finds nodes that have the id of the active controller, if the capture does not show that controller at work.
pub(super) const LEADER_ID: Check = Check::new(
    Rule::new(
        "node_has_leader_id",
        Error,
        Response,
        "Node likely has the id of the active controller",
    ),
    has_leader_id,
);

/// The `node.id` of a node whose Fetch response names that very id as the leader of a later epoch. A leader does not
/// fetch, and knows its own epoch.
pub(crate) fn node_named_as_leader(context: &RuleContext) -> Option<i32> {
    let quorum = QuorumContext::of(context)?;
    let QuorumContent::FetchRequest { replica, epoch, .. } = quorum.asked(context)? else {
        return None;
    };
    let node = replica?;
    let leader = quorum.quorum_message.leader?;
    if quorum.quorum_message.error == 0 || leader.node != Some(node) || leader.epoch <= epoch {
        return None;
    }
    // The rule `duplicate_controller_id` has proven this at the request.
    if fetches_from_itself(context, quorum.cluster, node, context.state) {
        return None;
    }

    // A voter may have won an election while its request was under way.
    let request = context.request?;
    let is_late = context.now - context.state.pdus.frame_ref(request)?.time >= SAME_EVENT;
    let candidacy = quorum.node(context, node).and_then(|known| known.candidacy);
    if is_late || candidacy.is_some_and(|(_, vote)| vote > request) {
        return None;
    }
    Some(node)
}

/// The leader itself looks the same if it has come back without its storage before the others have missed it.
fn has_leader_id(context: &RuleContext, report: &mut Reporter) {
    let (Some(node), Some((_, range))) = (node_named_as_leader(context), context.main_error()) else {
        return;
    };
    let host = context.client.host;
    let cause = say!(
        "The node at {host} likely has the same node.id as the active controller, {node}",
        host,
        node
    );
    let remedy = "Give it an id that no controller has. If it is that controller, it has lost its storage";
    report.find_once(host, range, context.request, cause.likely(), remedy);
}
