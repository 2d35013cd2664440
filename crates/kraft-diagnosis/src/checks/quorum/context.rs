//! The input that the checks of this folder share.

use kraft_state::facts::{ClusterName, Facts, QuorumContent, QuorumMessage, raft_node_id};
use kraft_state::{NodeState, Quorum, State};

use crate::checks::context::Context;
use crate::{Component, Episode};

/// The [`Context`] of a message about a quorum, with what was known about that quorum before.
pub(super) struct QuorumContext<'a> {
    /// The context that all checks of the message have.
    pub(super) common: &'a Context<'a>,
    pub(super) facts: &'a Facts<'a>,
    pub(super) state: &'a State,
    pub(super) raft: &'a QuorumMessage<'a>,
    /// The name under which the state of the quorum is stored.
    pub(super) cluster_name: ClusterName,
    /// The state of the quorum; `None` if nothing is known about it.
    pub(super) quorum: Option<&'a Quorum>,
}

impl<'a> QuorumContext<'a> {
    /// Returns `None` if the message is not about a quorum.
    pub(super) fn of(context: &'a Context<'a>) -> Option<QuorumContext<'a>> {
        let (raft, cluster_name) = context.facts.quorum_message?;
        Some(QuorumContext {
            common: context,
            facts: context.facts,
            state: context.state,
            raft,
            cluster_name,
            quorum: context.state.cluster.quorums.get(cluster_name),
        })
    }

    /// The state of a node before the message.
    pub(super) fn node(&self, node: i32) -> Option<&'a NodeState> {
        self.state.cluster.quorums.node(self.cluster_name, node)
    }

    /// The request of a response.
    pub(super) fn asked(&self) -> Option<QuorumContent> {
        self.facts.request_info.quorum_request()?.content
    }
}

/// The quorum that a message is about, whichever node sends it.
pub(super) fn quorum_of(context: &Context) -> Component {
    Component::Quorum(context.cluster())
}

/// The cluster of an episode, and the state of its quorum.
pub(super) fn quorum_state_of<'a>(episode: &Episode, state: &'a State) -> Option<(ClusterName, &'a Quorum)> {
    let cluster = episode.failure.attributes.cluster?;
    Some((state.cluster_name(cluster), state.quorum_of(cluster)?))
}

/// The state of the node that an episode is about.
pub(super) fn node_of<'a>(episode: &Episode, state: &'a State) -> Option<&'a NodeState> {
    let (cluster, _) = quorum_state_of(episode, state)?;
    state.cluster.quorums.node(cluster, episode.component.node_id()?)
}

/// Whether the quorum has had a leader since an episode.
pub(super) fn has_had_leader(episode: &Episode, state: &State) -> bool {
    quorum_state_of(episode, state).is_some_and(|(_, quorum)| {
        quorum
            .leaderless()
            .is_none_or(|now| now.began > episode.failure.last.at.time)
    })
}

/// The `node.id` of a controller that has likely sent the request of an exchange to itself: the server is on its own
/// host, and the other nodes fetch from other hosts. The broker of a combined node does not fetch from its own
/// controller: it shares the node's log.
pub(super) fn self_addressed_node(context: &Context) -> Option<i32> {
    let node = raft_node_id(&context.state.names.bytes(context.facts.client.id?))?;
    let is_controller = QuorumContext::of(context)?.quorum?.is_controller(node);
    let host = context.facts.client.host;
    let is_alone = context.state.endpoints.servers.only_node_on(host) == Some(node)
        && context.state.host_facts(host).follower_hosts > 1;
    if context.facts.is_local && is_controller && is_alone {
        Some(node)
    } else {
        None
    }
}
