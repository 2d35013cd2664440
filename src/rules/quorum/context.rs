//! The input that the rules of this folder share.

use crate::facts::quorum::{QuorumContent, QuorumMessage};
use crate::findings::check::RuleContext;
use crate::findings::reporter::Reporter;
use crate::findings::subject::Who;
use crate::state::quorum::{NodeState, Quorum};
use crate::util::name::Name;

/// A message about a quorum, its cluster, and what was known about the quorum before.
pub(crate) struct QuorumContext<'a> {
    /// The message.
    pub(crate) quorum_message: &'a QuorumMessage<'a>,
    /// The cluster.
    pub(crate) cluster: Name,
    /// The quorum.
    pub(crate) quorum: Option<&'a Quorum>,
}

impl<'a> QuorumContext<'a> {
    /// Returns `None` if the message is not about a quorum.
    pub(crate) fn of(context: &RuleContext<'a>) -> Option<QuorumContext<'a>> {
        let (quorum_message, cluster) = context.quorum_message?;
        Some(QuorumContext {
            quorum_message,
            cluster,
            quorum: context.state.quorums.get(cluster),
        })
    }

    /// The state of a node before the message.
    pub(crate) fn node(&self, context: &RuleContext<'a>, node: i32) -> Option<&'a NodeState> {
        context.state.quorums.node(self.cluster, node)
    }

    /// The request of a response.
    pub(crate) fn asked(&self, context: &RuleContext<'a>) -> Option<QuorumContent> {
        context.request_info.quorum_request()?.content
    }
}

/// Says that the next findings are about the quorum as a whole, whichever node shows them.
pub(crate) fn of_quorum<'r, 'j>(context: &RuleContext, report: &'r mut Reporter<'j>) -> &'r mut Reporter<'j> {
    match context.quorum_message {
        Some((_, cluster)) => report.of(Who::Quorum(cluster)),
        None => report,
    }
}

/// A quick test, because most Fetch messages are about other topics.
pub(crate) fn is_of_quorum(context: &RuleContext) -> bool {
    context.quorum_message.is_some()
}
