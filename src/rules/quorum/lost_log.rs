//! The cause for a node whose metadata log is ahead of the controllers', because those have lost theirs.

use super::context::QuorumContext;
use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::Error;
use crate::facts::quorum::QuorumContent;
use crate::findings::check::{Check, RuleContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::rules::stages::{has_lasted, still_refused};
use crate::schema::error_codes::code;

/// Finds controllers that were formatted again with the same cluster id.
pub(super) const LOST_LOG: Check = Check::new(RULE, lost_log).on_error(code("UNKNOWN_LEADER_EPOCH"));

const RULE: Rule = Rule::new(
    "controllers_lost_log",
    Error,
    Response,
    "Controllers lack the metadata log that a node has",
);

/// A deposed leader that is cut off from the other voters is in an old epoch, too, but it cannot accept a registration.
fn lost_log(context: &RuleContext, report: &mut Reporter) {
    let Some(quorum) = QuorumContext::of(context) else {
        return;
    };
    let Some(QuorumContent::FetchRequest {
        replica: Some(node),
        offset,
        epoch,
    }) = quorum.asked(context)
    else {
        return;
    };
    let Some(leader) = quorum.quorum_message.leader else {
        return;
    };
    if leader.node.is_none() || leader.epoch >= epoch || offset <= 0 {
        return;
    }

    let is_proven = has_registered_within_own_log(context, &quorum, node, offset);
    let errors = report.tally((is_proven, leader.epoch), still_refused(context));
    if !is_proven && !has_lasted(&errors) {
        return;
    }
    report.raise_at(&RULE, quorum.quorum_message.range, || {
        let cause = say!(
            "The controllers have {likely}lost the metadata log of node {node}, or never had it: it is in epoch {epoch}, their leader in {older}",
            likely = if is_proven { "" } else { "likely " },
            node,
            epoch = i64::from(epoch),
            older = i64::from(leader.epoch)
        );
        let remedy = "Were they formatted again, or do two clusters share an id? Keep the node's copy";
        (if is_proven { cause } else { cause.likely() }, remedy.into())
    });
}

/// Whether the controllers have written the registration of a broker at an offset that the broker's own log already
/// had. A broker epoch is the offset of the registration record.
fn has_registered_within_own_log(context: &RuleContext, quorum: &QuorumContext, node: i32, log_end: i64) -> bool {
    let broker = context.state.broker(quorum.cluster, node);
    let progress = quorum.node(context, node).and_then(|known| known.progress);
    let (Some(accepted), Some(progress)) = (broker.and_then(|broker| broker.accepted), progress) else {
        return false;
    };
    progress.since < accepted.response && accepted.epoch < log_end
}
