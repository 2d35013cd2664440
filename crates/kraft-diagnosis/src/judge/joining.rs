//! The step at which a node is stuck on its way into the cluster.

use foldhash::HashSet;
use kraft_protocol::util::{Endpoint, is_loopback};
use kraft_state::facts::raft_node_id;
use kraft_state::thresholds::{MIN_SUSTAINED_TIME, REPEATED};
use kraft_state::{ServerKind, State, is_like_broker};

use super::entry_group::EntryGroup;
use super::judged_episode::JudgedEpisode;
use crate::vocabulary::component::{Component, Status};
use crate::vocabulary::join_step::JoinStep;
use crate::vocabulary::sentence::Sentence;
use crate::vocabulary::settings::Audience;
use crate::{node_id, say};

/// The nodes that an entry keeps from joining.
pub struct StuckNodes {
    /// The name of each: `broker 2`, `the quorum`, or the host of a program that has not given its id. Never empty.
    pub nodes: Vec<Sentence>,
    /// The first step that any of them does not get past.
    pub step: JoinStep,
}

impl EntryGroup<'_> {
    /// The nodes that the entry keeps from joining. Returns `None` if the entry still affects anything other than such
    /// nodes.
    pub fn stuck_nodes(&self, state: &State) -> Option<StuckNodes> {
        // Behind a fault of the quorum, only a related entry may show who is stuck.
        let is_of_quorum = matches!(self.main().component, Component::Quorum(_));
        let related = if is_of_quorum { &self.related[..] } else { &[] };
        let mut groups = std::iter::once(self).chain(related);
        let (group, (_, mut step)) = groups.find_map(|group| Some((group, stuck_node(group.main(), state)?)))?;

        let mut known = HashSet::default();
        let mut nodes = Vec::new();
        for member in group.members.iter().filter(|member| is_current(member)) {
            let (node, own_step) = stuck_node(member, state)?;
            step = step.min(own_step);
            if known.insert(node.wording()) {
                nodes.push(node);
            }
        }
        Some(StuckNodes { nodes, step })
    }
}

fn is_current(problem: &JudgedEpisode) -> bool {
    // A node that cannot resolve its controllers sends nothing that shows Kafka, so that is never more than a note.
    let keeps_resolving =
        problem.episode.failure.step == Some(JoinStep::Resolving) && problem.episode.failure.attempts >= REPEATED;
    !problem.is_over && (problem.status <= Status::Warning || keeps_resolving)
}

/// The name of the node that a problem keeps from joining, and the step.
fn stuck_node(problem: &JudgedEpisode, state: &State) -> Option<(Sentence, JoinStep)> {
    let step = problem.headline.finding.rule.step.or(problem.episode.failure.step)?;
    if !is_current(problem) {
        return None;
    }
    let (id, name) = match problem.component {
        Component::Quorum(_) => (None, say!("the quorum")),
        Component::Broker(node) => (Some(node.id), problem.component.name()),
        component => match component.node_id() {
            Some(id) => (Some(id), say!("node {id}", id = node_id(id))),
            None => connecting_node(problem, state)?,
        },
    };
    let is_past = step < JoinStep::Registering && id.is_some_and(|id| has_log(id, problem, state));
    if is_past { None } else { Some((name, step)) }
}

/// The id and the name of the node whose connections to a controller fail. Without an id, it is named by its host. Returns
/// `None` for a client, and if something else on that host works.
fn connecting_node(problem: &JudgedEpisode, state: &State) -> Option<(Option<i32>, Sentence)> {
    let client = problem.episode.client()?;
    let host = client.host;
    let server = problem.server()?;
    let is_node = match Audience::of(client, Some(server), state) {
        Audience::Node => true,
        Audience::ClientOrNode if state.server_kind(host, server)? != ServerKind::UsualPort => false,
        _ if server.port == 0 && is_like_broker(&state.names.bytes(server.host)) => false,
        _ => return None,
    };
    let of_client = client.id.and_then(|id| raft_node_id(&state.names.bytes(id)));
    if let Some(id) = of_client.or(state.endpoints.servers.only_node_on(host)) {
        let node = Component::of_node(state.cluster_at(Endpoint::host_only(host)).node(id), state);
        return Some((Some(id), say!("{node} ({host})", node = node.name(), host)));
    }

    let may_work = if is_node {
        // The leader never fetches, and so may not have given its id.
        state.endpoints.servers.get(Endpoint { host, ..server }).is_controller
            && state
                .last_leader(state.cluster_name(state.cluster_at(server)))
                .is_some()
    } else {
        state.host_facts(host).has_responses || state.clients.encrypted.contacts.get(&host).is_some()
    };
    if may_work || client.id.is_some() || is_loopback(&state.names.bytes(host)) {
        return None;
    }
    Some((None, say!("{host}", host)))
}

/// Whether a node leads the quorum or gets the metadata log in spite of a problem. It only needs one of the controllers.
fn has_log(id: i32, problem: &JudgedEpisode, state: &State) -> bool {
    let Some(cluster) = problem.cluster(state).map(|key| state.cluster_name(key)) else {
        return false;
    };
    let served = state.cluster.quorums.node(cluster, id).and_then(|node| node.served);
    served.is_some_and(|served| problem.period.last.time - served.last.time < MIN_SUSTAINED_TIME)
        || state.last_leader(cluster).is_some_and(|leader| leader.node == id)
}
