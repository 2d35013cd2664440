//! Whose lane it is, and which troubles are about it.

use foldhash::HashSet;

use crate::bytes::name::{Endpoint, Name, RedactableText};
use crate::bytes::time::TimeDelta;
use crate::findings::sentence::{Argument, say};
use crate::report::entry::{ExplainedProblem, build_text};
use crate::state::State;
use crate::state::process::ProcessId;
use crate::state::quorum::QuorumRole;
use crate::state::quorum_node::{QuorumNode, QuorumNodeId};

/// Who sends messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum TrackKey {
    /// A node of the quorum, or one that reads its log.
    Node(QuorumNodeId),
    /// A process of a broker.
    Process(ProcessId),
    /// An address that answers.
    Server(Endpoint),
    /// A group. The state has its course.
    Group(Name),
}

/// The id of a broker or node, and its cluster if the capture has several.
pub(super) type ScopedNodeId = (i32, Option<Name>);

/// Whose lane it is, in the order of the lanes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum LaneOwner {
    /// A node.
    Node {
        /// Whether it is not known to vote.
        only_reads: bool,
        /// Its id.
        id: ScopedNodeId,
        /// Whether it is a second process with this id.
        is_second: bool,
    },
    /// All processes with one id and one listener.
    Broker(ScopedNodeId, Option<Endpoint>),
    /// A server of which only an address is known.
    Server(Endpoint),
    /// A group.
    Group(Name),
}

impl LaneOwner {
    /// The owner of the lane that shows a sender. A broker reads the metadata log, too, but needs no second lane for that.
    pub(super) fn of(sender: TrackKey, state: &State, has_several_clusters: bool) -> Option<LaneOwner> {
        Some(match sender {
            TrackKey::Node(number) => {
                let QuorumNode {
                    cluster,
                    node,
                    is_duplicate: is_second,
                } = state.quorum_nodes.get(number)?;
                let only_reads = matches!(
                    state.quorums.role(cluster, node),
                    QuorumRole::Observer | QuorumRole::Replica
                );
                let cluster = state.known_cluster_id(cluster);
                if only_reads && state.processes.of_broker(cluster, node, state.pdus.next_id()).is_some() {
                    return None;
                }
                LaneOwner::Node {
                    only_reads,
                    id: (node, cluster.filter(|_| has_several_clusters)),
                    is_second,
                }
            }
            TrackKey::Process(number) => {
                let process = state.processes.get(number)?;
                let id = (process.broker, process.cluster.filter(|_| has_several_clusters));
                LaneOwner::Broker(id, Some(process.listener).filter(|listener| listener.is_known()))
            }
            TrackKey::Server(server) => {
                let advertiser = state.advertised.find(server, &state.names).filter(|it| it.is_certain);
                advertiser
                    .and_then(|it| it.broker)
                    .map_or(LaneOwner::Server(server), |id| LaneOwner::Broker((id, None), None))
            }
            TrackKey::Group(group) => LaneOwner::Group(group),
        })
    }

    /// The name of its lane.
    pub(super) fn name(self, state: &State) -> RedactableText {
        let of = |cluster: Option<Name>| cluster.map(|cluster| say!(" of {cluster}", cluster));
        let name = match self {
            LaneOwner::Node {
                only_reads,
                id: (id, cluster),
                is_second,
            } => {
                let what = if only_reads { "Node" } else { "Controller" };
                let second = if is_second { ", second process" } else { "" };
                say!("{what} {id}{of}{second}", what, id, of = of(cluster), second)
            }
            LaneOwner::Broker((id, cluster), listener) => {
                say!(
                    "Broker {id}{of}{at}",
                    id,
                    of = of(cluster),
                    at = listener.map(|it| say!(" at {it}", it))
                )
            }
            LaneOwner::Server(server) if state.advertised.find(server, &state.names).is_some() => {
                say!("Broker at {server}", server)
            }
            LaneOwner::Server(server) => say!("Server {server}", server),
            LaneOwner::Group(group) => say!("Group {group}", group),
        };
        build_text(|out| name.write(&state.names, out))
    }

    /// For how long it may be silent although it runs: somewhat longer than from one fetch or heartbeat to the next one.
    pub(super) const fn pause(self) -> TimeDelta {
        match self {
            LaneOwner::Node { .. } => TimeDelta::from_secs(2),
            LaneOwner::Broker(..) | LaneOwner::Server(_) | LaneOwner::Group(_) => TimeDelta::from_secs(6),
        }
    }
}

/// All whom the troubles with one cause are about, or whom they name.
#[derive(Debug, Default)]
pub(super) struct AffectedParties {
    ids: HashSet<i32>,
    /// The clusters of these, as far as they are known.
    clusters: HashSet<Name>,
    servers: HashSet<Endpoint>,
    names: HashSet<Name>,
}

impl AffectedParties {
    /// Those of a cause.
    pub(super) fn of(cause: &[ExplainedProblem]) -> AffectedParties {
        let mut all = AffectedParties::default();
        for ExplainedProblem {
            problem: trouble,
            explanation: said,
            ..
        } in cause
        {
            all.ids.extend(trouble.subject.who.id());
            all.clusters
                .extend(trouble.subject.who.cluster().and(trouble.subject.scope));
            for (_, value) in said.cause.values() {
                match value {
                    Argument::Node(id) => _ = all.ids.insert(*id),
                    Argument::Nodes(ids) => all.ids.extend(ids.iter()),
                    Argument::Machine(server) => _ = all.servers.insert(*server),
                    Argument::Name(name) => _ = all.names.insert(*name),
                    _ => {}
                }
            }
        }
        all
    }

    /// Whether the owner of a lane is among them. It answers at these addresses.
    pub(super) fn contains(&self, owner: LaneOwner, mut addresses: impl Iterator<Item = Endpoint>) -> bool {
        let is_named = match owner {
            LaneOwner::Node { id: (id, cluster), .. } | LaneOwner::Broker((id, cluster), _) => {
                self.ids.contains(&id)
                    && cluster.is_none_or(|it| self.clusters.is_empty() || self.clusters.contains(&it))
            }
            LaneOwner::Server(_) => false,
            LaneOwner::Group(group) => self.names.contains(&group),
        };
        is_named || addresses.any(|address| self.servers.contains(&address))
    }
}
