//! The parts of a Kafka system whose health is judged.

use kraft_protocol::util::{Endpoint, Name, NameTable};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::{ClusterKey, NodeId, ReaderId, State};

use super::sentence::{Argument, Sentence, api_name};
use crate::{node_id, say};

/// The kinds of components. A failure spreads from earlier kinds to later ones, so the report has them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ComponentKind {
    /// The controller quorum, or one of its nodes.
    Quorum,
    /// A broker, across all its processes.
    Broker,
    /// A partition with its leader and its replicas.
    Partition,
    /// A server, or the path to it from a client's host.
    Endpoint,
    /// A consumer group, or its progress in one partition.
    Group,
    /// A producer in one partition.
    Producer,
    /// A consumer, a share group or a replica in one partition.
    Reader,
    /// A client and its requests.
    Client,
}

/// Something that works or does not. No variant has a bare `node.id`, which each cluster may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Component {
    /// The controller quorum of a cluster.
    Quorum(ClusterKey),
    /// A voter or an observer of a quorum.
    Node(NodeId),
    /// A broker, across its restarts.
    Broker(NodeId),
    /// A partition of a topic.
    Partition(TopicPartition),
    /// The connections from a host to a server.
    Endpoint {
        /// The host that connects.
        client_host: Name,
        /// The address to which the client connects.
        server: Endpoint,
    },
    /// A server, as all its clients see it.
    Server(Endpoint),
    /// The members of a group.
    Group(Name),
    /// The progress of a group in a partition.
    GroupPartition(Name, TopicPartition),
    /// A producer in a partition.
    Producer(ClientKey, TopicPartition),
    /// A reader of a partition.
    Reader(ReaderId, TopicPartition),
    /// The requests of a client with one API key, or with any.
    Client(ClientKey, Option<i16>),
}

impl Component {
    /// The broker or the node, if the component is one.
    pub const fn node(self) -> Option<NodeId> {
        match self {
            Component::Broker(node) | Component::Node(node) => Some(node),
            _ => None,
        }
    }

    /// The `node.id` of a broker, a node or a replica.
    pub const fn node_id(self) -> Option<i32> {
        match self {
            Component::Broker(node) | Component::Node(node) | Component::Reader(ReaderId::Replica(node), _) => {
                Some(node.id)
            }
            _ => None,
        }
    }

    /// The client that the component belongs to. For an endpoint, this is the connecting host without a client id.
    pub const fn client(self) -> Option<ClientKey> {
        match self {
            Component::Client(client, _)
            | Component::Producer(client, _)
            | Component::Reader(ReaderId::Consumer(client), _) => Some(client),
            Component::Endpoint { client_host, .. } => Some(ClientKey {
                host: client_host,
                id: None,
            }),
            _ => None,
        }
    }

    /// Converts a `Broker` to the `Node` with the same id, and leaves other components unchanged. A broker fetches the
    /// metadata log before it registers, so at first it is only known as a node.
    pub fn as_node(self) -> Component {
        self.node().map_or(self, Component::Node)
    }

    /// A node as a broker if it is known to be one. It then has that name everywhere.
    pub fn of_node(node: NodeId, state: &State) -> Component {
        if state.may_be_broker(node) {
            Component::Broker(node)
        } else {
            Component::Node(node)
        }
    }

    /// The kind under which the report counts the component.
    pub const fn kind(self) -> ComponentKind {
        match self {
            Component::Quorum(_) | Component::Node(_) => ComponentKind::Quorum,
            Component::Broker(_) => ComponentKind::Broker,
            Component::Partition(_) => ComponentKind::Partition,
            Component::Endpoint { .. } | Component::Server(_) => ComponentKind::Endpoint,
            Component::Group(_) | Component::GroupPartition(..) => ComponentKind::Group,
            Component::Producer(..) => ComponentKind::Producer,
            Component::Reader(..) => ComponentKind::Reader,
            Component::Client(..) => ComponentKind::Client,
        }
    }

    /// The component as the report counts it: a client counts once for all its APIs, and a group once for all its
    /// partitions.
    pub(crate) const fn as_counted(self) -> Component {
        match self {
            Component::Client(client, _) => Component::Client(client, None),
            Component::GroupPartition(group, _) => Component::Group(group),
            component => component,
        }
    }

    /// The group to which the component belongs, if there is one.
    pub const fn group(self) -> Option<Name> {
        match self {
            Component::Group(group)
            | Component::GroupPartition(group, _)
            | Component::Reader(ReaderId::ShareGroup(group), _) => Some(group),
            _ => None,
        }
    }

    /// The group and the topic to which the component belongs, as far as it has them.
    pub(crate) fn group_and_topic(self) -> impl Iterator<Item = Name> {
        self.group().into_iter().chain(self.target().map(|target| target.topic))
    }

    /// The partition to which the component belongs, if there is one.
    pub const fn target(self) -> Option<TopicPartition> {
        match self {
            Component::Partition(target)
            | Component::GroupPartition(_, target)
            | Component::Producer(_, target)
            | Component::Reader(_, target) => Some(target),
            _ => None,
        }
    }

    /// The component with its topic id replaced by the topic name, if that name is known by now.
    pub(crate) fn named(mut self, names: &NameTable) -> Component {
        if let Component::Partition(target)
        | Component::GroupPartition(_, target)
        | Component::Producer(_, target)
        | Component::Reader(_, target) = &mut self
        {
            *target = target.named(names);
        }
        self
    }

    /// The name in the report: `broker 3`, or `billing in orders-0`.
    pub fn name(self) -> Sentence {
        match self {
            Component::Quorum(_) => say!("quorum"),
            Component::Node(NodeId { id, .. }) => say!("node {id}", id = node_id(id)),
            Component::Broker(NodeId { id, .. }) => say!("broker {id}", id = node_id(id)),
            Component::Partition(target) => say!("{target}", target),
            Component::Endpoint { client_host, server } => say!("{client_host} to {server}", client_host, server),
            Component::Server(server) => say!("{server}", server),
            Component::Group(group) => say!("{group}", group),
            Component::GroupPartition(group, target) => say!("{group} in {target}", group, target),
            Component::Producer(client, target) => say!("{client} in {target}", client, target),
            Component::Reader(reader, target) => say!("{reader} in {target}", reader, target),
            Component::Client(client, None) => say!("{client}", client),
            Component::Client(client, Some(key)) => say!("{client}, {api}", client, api = api_name(key)),
        }
    }
}

impl From<ReaderId> for Argument {
    /// The name of the reader: the client id, `node 3`, or the group id.
    fn from(reader: ReaderId) -> Argument {
        match reader {
            ReaderId::Consumer(client) => client.into(),
            ReaderId::Replica(NodeId { id, .. }) => say!("node {id}", id = node_id(id)).into(),
            ReaderId::ShareGroup(group) => group.into(),
        }
    }
}

/// The health of a component, from worst to best. Each status but `Ok` has a section in the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The component does not work at the end of the capture, or has done damage.
    ///
    /// In JSON, this is `failing`.
    #[serde(rename = "failing")]
    Problem,
    /// The component works badly, or does not work in a way that may be intended.
    ///
    /// In JSON, this is `degraded`.
    #[serde(rename = "degraded")]
    Warning,
    /// The capture does not tell whether the component works, for example because it ends too early.
    ///
    /// In JSON, this is `unsure`.
    #[serde(rename = "unsure")]
    Note,
    /// The component had short episodes, and works again.
    ///
    /// In JSON, this is `recovered`.
    #[serde(rename = "recovered")]
    Resolved,
    /// The component was seen working, and nothing else.
    Ok,
}

impl Status {
    /// The index of its section in the report: problems, warnings, resolved problems or notes.
    pub(crate) const fn section(self) -> usize {
        match self {
            Status::Problem => 0,
            Status::Warning => 1,
            Status::Resolved => 2,
            Status::Note | Status::Ok => 3,
        }
    }
}

/// The client, server, partition, API and error code of a failure or a finding, apart from its component.
#[derive(Clone, Copy, Debug, Default)]
pub struct Attributes {
    /// The affected client, if the component does not name one.
    pub client: Option<ClientKey>,
    /// The cluster, if the component does not name it, and has no client whose host would tell.
    pub(crate) cluster: Option<ClusterKey>,
    pub server: Option<Endpoint>,
    /// The topic or partition.
    pub target: Option<TopicPartition>,
    /// The API key, if the component does not name it.
    pub(crate) api: Option<i16>,
    /// The error code.
    pub error: Option<i64>,
}

impl Attributes {
    /// Adds the partition, server or cluster that is part of `component`.
    pub fn with(mut self, component: Component) -> Attributes {
        self.target = self.target.or(component.target());
        match component {
            Component::Endpoint { server, .. } | Component::Server(server) => self.server = Some(server),
            Component::Quorum(cluster) => self.cluster = Some(cluster),
            Component::Node(node) | Component::Broker(node) => self.cluster = Some(node.cluster),
            _ => {}
        }
        self
    }

    /// The cluster of a failure or finding about a component. Returns `None` if it involves neither a node nor a host.
    pub(crate) fn cluster_of(&self, component: Component, state: &State) -> Option<ClusterKey> {
        let all = self.with(component);
        if all.cluster.is_some() {
            return all.cluster;
        }
        match (all.client.or(component.client()), all.server) {
            (Some(client), Some(server)) => Some(state.cluster_on_path(client.host, server)),
            (Some(client), None) => Some(state.cluster_at(Endpoint::host_only(client.host))),
            (None, server) => Some(state.cluster_at(server?)),
        }
    }
}
