//! Whose lane it is, and which troubles are about it.

use foldhash::HashSet;

use crate::bytes::name::{Machine, Name, Prose};
use crate::bytes::time::Span;
use crate::findings::sentence::{Value, say};
use crate::report::entry::{Explained, prose};
use crate::state::State;
use crate::state::member::{Member, MemberNumber};
use crate::state::process::ProcessNumber;
use crate::state::quorum::Role;

/// Who sends messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Sender {
    /// A node of the quorum, or one that reads its log.
    Node(MemberNumber),
    /// A process of a broker.
    Process(ProcessNumber),
    /// An address that answers.
    Server(Machine),
    /// A group. The state has its course.
    Group(Name),
}

/// The id of a broker or node, and its cluster if the capture has several.
pub(super) type Id = (i32, Option<Name>);

/// Whose lane it is, in the order of the lanes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Owner {
    /// A node.
    Node {
        /// Whether it is not known to vote.
        only_reads: bool,
        /// Its id.
        id: Id,
        /// Whether it is a second process with this id.
        is_second: bool,
    },
    /// All processes with one id and one listener.
    Broker(Id, Option<Machine>),
    /// A server of which only an address is known.
    Server(Machine),
    /// A group.
    Group(Name),
}

impl Owner {
    /// The owner of the lane that shows a sender. A broker reads the metadata log, too, but needs no second lane for that.
    pub(super) fn of(sender: Sender, state: &State, has_several_clusters: bool) -> Option<Owner> {
        Some(match sender {
            Sender::Node(number) => {
                let Member { cluster, node, is_second } = state.members.get(number)?;
                let only_reads = matches!(state.quorums.role(cluster, node), Role::Observer | Role::Replica);
                let cluster = state.named(cluster);
                if only_reads && state.processes.of_broker(cluster, node, state.pdus.next_id()).is_some() {
                    return None;
                }
                Owner::Node { only_reads, id: (node, cluster.filter(|_| has_several_clusters)), is_second }
            }
            Sender::Process(number) => {
                let process = state.processes.get(number)?;
                let id = (process.broker, process.cluster.filter(|_| has_several_clusters));
                Owner::Broker(id, Some(process.listener).filter(|listener| listener.is_known()))
            }
            Sender::Server(server) => {
                let advertiser = state.advertised.find(server, &state.names).filter(|it| it.is_certain);
                advertiser.and_then(|it| it.broker).map_or(Owner::Server(server), |id| Owner::Broker((id, None), None))
            }
            Sender::Group(group) => Owner::Group(group),
        })
    }

    /// The name of its lane.
    pub(super) fn name(self, state: &State) -> Prose {
        let of = |cluster: Option<Name>| cluster.map(|cluster| say!(" of {cluster}", cluster));
        let name = match self {
            Owner::Node { only_reads, id: (id, cluster), is_second } => {
                let (what, second) =
                    (if only_reads { "Node" } else { "Controller" }, if is_second { ", second process" } else { "" });
                say!("{what} {id}{of}{second}", what, id, of = of(cluster), second)
            }
            Owner::Broker((id, cluster), listener) => {
                say!("Broker {id}{of}{at}", id, of = of(cluster), at = listener.map(|it| say!(" at {it}", it)))
            }
            Owner::Server(server) if state.advertised.find(server, &state.names).is_some() => {
                say!("Broker at {server}", server)
            }
            Owner::Server(server) => say!("Server {server}", server),
            Owner::Group(group) => say!("Group {group}", group),
        };
        prose(|out| name.write(&state.names, out))
    }

    /// For how long it may be silent although it runs: somewhat longer than from one fetch or heartbeat to the next one.
    pub(super) const fn pause(self) -> Span {
        match self {
            Owner::Node { .. } => Span::secs(2),
            Owner::Broker(..) | Owner::Server(_) | Owner::Group(_) => Span::secs(6),
        }
    }
}

/// All whom the troubles with one cause are about, or whom they name.
#[derive(Debug, Default)]
pub(super) struct Parties {
    ids: HashSet<i32>,
    /// The clusters of these, as far as they are known.
    clusters: HashSet<Name>,
    servers: HashSet<Machine>,
    names: HashSet<Name>,
}

impl Parties {
    /// Those of a cause.
    pub(super) fn of(cause: &[Explained]) -> Parties {
        let mut all = Parties::default();
        for Explained { trouble, said, .. } in cause {
            all.ids.extend(trouble.subject.who.id());
            all.clusters.extend(trouble.subject.who.cluster().and(trouble.subject.scope));
            for (_, value) in said.cause.values() {
                match value {
                    Value::Node(id) => _ = all.ids.insert(*id),
                    Value::Nodes(ids) => all.ids.extend(ids.iter()),
                    Value::Machine(server) => _ = all.servers.insert(*server),
                    Value::Name(name) => _ = all.names.insert(*name),
                    _ => {}
                }
            }
        }
        all
    }

    /// Whether the owner of a lane is among them. It answers at these addresses.
    pub(super) fn have(&self, owner: Owner, mut addresses: impl Iterator<Item = Machine>) -> bool {
        let is_named = match owner {
            Owner::Node { id: (id, cluster), .. } | Owner::Broker((id, cluster), _) => {
                self.ids.contains(&id)
                    && cluster.is_none_or(|it| self.clusters.is_empty() || self.clusters.contains(&it))
            }
            Owner::Server(_) => false,
            Owner::Group(group) => self.names.contains(&group),
        };
        is_named || addresses.any(|address| self.servers.contains(&address))
    }
}
