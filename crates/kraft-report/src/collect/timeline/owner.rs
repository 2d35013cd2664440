//! Determines which lane a sender belongs to, and which problems affect a lane.

use foldhash::HashSet;
use kraft_diagnosis::{EntryGroup, Sentence, node_id, say};
use kraft_protocol::util::{Endpoint, Name, RedactableText, TimeDelta};
use kraft_state::{ClusterKey, NodeId, ProcessId, QuorumNodeId, QuorumRole, State};

use crate::words::texts::text_of;

/// A sender of messages whose state is tracked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum TrackKey {
    /// A voter or an observer of the controller quorum.
    Node(QuorumNodeId),
    /// A broker process.
    Process(ProcessId),
    /// An address that sends responses.
    Server(Endpoint),
    /// A group. Its history is in the [`State`].
    Group(Name),
}

/// Returns `3`, or `3 of CLUSTER` if the capture has several.
fn describe(node: NodeId, state: &State) -> Sentence {
    let cluster = state.distinct_cluster_id(node.cluster);
    let of = cluster.map(|cluster| say!(" of {cluster}", cluster));
    say!("{id}{of}", id = node_id(node.id), of)
}

/// The party that a lane shows. Lanes are sorted in the order of this type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum LaneOwner {
    /// A quorum node.
    Node {
        /// True unless the node is known to be a voter.
        is_observer: bool,
        /// The node id.
        id: NodeId,
        /// Whether this is a second process with the same id.
        is_duplicate: bool,
    },
    /// All broker processes with one id and one listener.
    Broker(NodeId, Option<Endpoint>),
    /// A server of which only the address is known.
    Server(Endpoint),
    Group(Name),
}

impl LaneOwner {
    /// The owner of the lane that shows a track. Returns `None` if the sender was evicted, and for a broker's track as
    /// an observer of the metadata log, because the broker has a lane already.
    pub(super) fn of(key: TrackKey, state: &State) -> Option<LaneOwner> {
        match key {
            TrackKey::Node(id) => {
                let node = state.cluster.quorum_nodes.get(id)?;
                let role = state.cluster.quorums.role(node.cluster, node.node);
                let is_observer = matches!(role, QuorumRole::Observer | QuorumRole::Replica);
                let id = state.node_in(node.cluster, node.node);
                if is_observer
                    && state
                        .cluster
                        .brokers
                        .of_broker(id, state.capture.pdus.next_id())
                        .is_some()
                {
                    return None;
                }
                Some(LaneOwner::Node {
                    is_observer,
                    id,
                    is_duplicate: node.is_duplicate,
                })
            }
            TrackKey::Process(id) => {
                let process = state.cluster.brokers.process(id)?;
                let listener = if process.listener.is_known() {
                    Some(process.listener)
                } else {
                    None
                };
                Some(LaneOwner::Broker(process.node, listener))
            }
            TrackKey::Server(server) => {
                let advertised = state.advertiser_of(server).filter(|advertised| advertised.is_certain);
                match advertised.and_then(|advertised| advertised.broker) {
                    Some(id) => Some(LaneOwner::Broker(state.cluster_at(server).node(id), None)),
                    None => Some(LaneOwner::Server(server)),
                }
            }
            TrackKey::Group(group) => Some(LaneOwner::Group(group)),
        }
    }

    pub(super) fn name(self, state: &State) -> RedactableText {
        let name = match self {
            LaneOwner::Node {
                is_observer,
                id,
                is_duplicate,
            } => {
                let kind = if is_observer { "Node" } else { "Controller" };
                let second = if is_duplicate { ", second process" } else { "" };
                say!("{kind} {id}{second}", kind, id = describe(id, state), second)
            }
            LaneOwner::Broker(id, listener) => {
                let at = listener.map(|listener| say!(" at {listener}", listener));
                say!("Broker {id}{at}", id = describe(id, state), at)
            }
            LaneOwner::Server(server) if state.advertiser_of(server).is_some() => {
                say!("Broker at {server}", server)
            }
            LaneOwner::Server(server) => say!("Server {server}", server),
            LaneOwner::Group(group) => say!("Group {group}", group),
        };
        text_of(name, state)
    }

    /// How long the party may be silent while it is running: somewhat longer than its fetch or heartbeat interval.
    pub(super) const fn max_silence(self) -> TimeDelta {
        match self {
            LaneOwner::Node { .. } => TimeDelta::from_secs(2),
            LaneOwner::Broker(..) | LaneOwner::Server(_) | LaneOwner::Group(_) => TimeDelta::from_secs(6),
        }
    }
}

/// The parties that the problems of one entry are about, or that their text names.
#[derive(Debug, Default)]
pub(super) struct AffectedParties {
    node_ids: HashSet<i32>,
    /// The clusters of those nodes, as far as they are known.
    clusters: HashSet<ClusterKey>,
    servers: HashSet<Endpoint>,
    groups: HashSet<Name>,
}

impl AffectedParties {
    /// Collects the parties of an entry, and of those that are folded under it.
    pub(super) fn of(group: &EntryGroup, state: &State) -> AffectedParties {
        let mut parties = AffectedParties::default();
        for member in group.all_members() {
            let explained = &member.headline;
            parties.node_ids.extend(explained.origin.component.node_id());
            parties.clusters.extend(member.cluster(state));
            let concerned = explained.finding.concerns();
            parties
                .node_ids
                .extend(concerned.nodes.into_iter().chain(concerned.listed_nodes));
            parties.servers.extend(concerned.servers);
            parties.groups.extend(concerned.groups);
        }
        parties
    }

    /// Whether the owner of a lane, which responds from these `addresses`, is one of the parties.
    pub(super) fn contains(&self, owner: LaneOwner, mut addresses: impl Iterator<Item = Endpoint>) -> bool {
        let is_named = match owner {
            LaneOwner::Node { id, .. } | LaneOwner::Broker(id, _) => self.contains_node(id),
            LaneOwner::Server(_) => false,
            LaneOwner::Group(group) => self.groups.contains(&group),
        };
        is_named || addresses.any(|address| self.servers.contains(&address))
    }

    fn contains_node(&self, node: NodeId) -> bool {
        let may_be_same_cluster = self.clusters.is_empty() || self.clusters.contains(&node.cluster);
        self.node_ids.contains(&node.id) && may_be_same_cluster
    }
}
