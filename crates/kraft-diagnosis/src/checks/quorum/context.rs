//! The input that the checks of this folder share.

use kraft_protocol::util::Name;
use kraft_state::facts::{QuorumContent, QuorumMessage, raft_node_id};
use kraft_state::{NodeState, Quorum, State};

use crate::checks::context::Context;
use crate::{Component, Episode};

/// A message about a quorum, its cluster, and what was known about the quorum before.
pub(crate) struct QuorumContext<'a> {
    pub(crate) quorum_message: &'a QuorumMessage<'a>,
    pub(crate) cluster: Name,
    /// The state of the quorum; `None` if nothing is known about it.
    pub(crate) quorum: Option<&'a Quorum>,
}

impl<'a> QuorumContext<'a> {
    /// Returns `None` if the message is not about a quorum.
    pub(crate) fn of(context: &Context<'a>) -> Option<QuorumContext<'a>> {
        let (quorum_message, cluster) = context.quorum_message?;
        Some(QuorumContext {
            quorum_message,
            cluster,
            quorum: context.state.cluster.quorums.get(cluster),
        })
    }

    /// The state of a node before the message.
    pub(crate) fn node(&self, context: &Context<'a>, node: i32) -> Option<&'a NodeState> {
        context.state.cluster.quorums.node(self.cluster, node)
    }

    /// The request of a response.
    pub(crate) fn asked(&self, context: &Context<'a>) -> Option<QuorumContent> {
        context.request_info.quorum_request()?.content
    }
}

/// The quorum that a message is about, whichever node sends it.
pub(super) fn quorum_of(context: &Context) -> Component {
    Component::Quorum(context.cluster())
}

/// The cluster of an episode, and the state of its quorum.
pub(super) fn quorum_state_of<'a>(episode: &Episode, state: &'a State) -> Option<(Name, &'a Quorum)> {
    let cluster = episode.involved.cluster?;
    Some((state.cluster_name(cluster), state.quorum_of(cluster)?))
}

/// The state of the node that an episode is about.
pub(super) fn node_of<'a>(episode: &Episode, state: &'a State) -> Option<&'a NodeState> {
    let (cluster, _) = quorum_state_of(episode, state)?;
    state.cluster.quorums.node(cluster, episode.component.node_id()?)
}

/// Whether the quorum has had a leader since an episode.
pub(super) fn has_had_leader(episode: &Episode, state: &State) -> bool {
    quorum_state_of(episode, state)
        .is_some_and(|(_, quorum)| quorum.leaderless().is_none_or(|now| now.began > episode.last.at.time))
}

/// The `node.id` of a controller that has likely sent the request of an exchange to itself: the server is on its own
/// host, and the other nodes fetch from other hosts. The broker of a combined node does not fetch from its own
/// controller: it shares the node's log.
pub(super) fn self_addressed_node(context: &Context) -> Option<i32> {
    let node = raft_node_id(&context.state.names.bytes(context.client.id?))?;
    let is_controller = QuorumContext::of(context)?.quorum?.is_controller(node);
    let host = context.client.host;
    let is_alone = context.state.endpoints.servers.only_node_on(host) == Some(node)
        && context.state.host_facts(host).follower_hosts > 1;
    if context.is_local && is_controller && is_alone {
        Some(node)
    } else {
        None
    }
}
