//! Who has a problem, and what they want to reach.

use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::util::name::{Endpoint, Name};

/// Who a finding is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Who {
    /// A broker, with its cluster.
    Broker(Name, i32),
    /// A node that reads the metadata log or votes, with its cluster.
    Node(Name, i32),
    /// The quorum of a cluster.
    Quorum(Name),
    /// A partition, whoever uses it.
    Partition(TopicPartition),
    /// Another client.
    Client(ClientKey),
}

/// Who stays the same while the capture goes on. A broker and the node with its id are one process, and their cluster may get
/// its name late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Party {
    /// A broker or node.
    Node(i32),
    /// A quorum.
    Quorum,
    /// A partition.
    Partition(TopicPartition),
    /// A client.
    Client(ClientKey),
}

impl Who {
    /// The id of the broker or node.
    pub(crate) const fn id(self) -> Option<i32> {
        match self {
            Who::Broker(_, id) | Who::Node(_, id) => Some(id),
            Who::Quorum(_) | Who::Partition(_) | Who::Client(_) => None,
        }
    }

    /// The client, if it is one.
    pub(crate) const fn client(self) -> Option<ClientKey> {
        if let Who::Client(client) = self {
            Some(client)
        } else {
            None
        }
    }

    /// The cluster of a node or quorum, or the placeholder for it.
    pub(crate) const fn cluster(self) -> Option<Name> {
        match self {
            Who::Broker(cluster, _) | Who::Node(cluster, _) | Who::Quorum(cluster) => Some(cluster),
            Who::Partition(_) | Who::Client(_) => None,
        }
    }

    /// The party that it is.
    pub(crate) const fn party(self) -> Party {
        match self {
            Who::Broker(_, id) | Who::Node(_, id) => Party::Node(id),
            Who::Quorum(_) => Party::Quorum,
            Who::Partition(target) => Party::Partition(target),
            Who::Client(client) => Party::Client(client),
        }
    }
}

/// The party and the resource that a problem is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subject {
    /// Who has it.
    pub who: Who,
    /// The name that distinguishes subjects of the same party, if it is known: the cluster of a node, or the user who lacks an ACL.
    pub scope: Option<Name>,
    /// The topic or partition.
    pub target: Option<TopicPartition>,
    /// The server that was asked.
    pub server: Endpoint,
    /// The API key of the request.
    pub api: Option<i16>,
}

/// A success that ends the problems of a party that wait for it. The goals of requests sort before those of servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Goal {
    /// A request of this API succeeds, at any server. A request for a vote is meant for one voter.
    Succeeds(i16, Option<i32>),
    /// A request of this API succeeds for a group or a transactional id, at any server.
    SucceedsFor(i16, Name),
    /// A request of this API succeeds for a topic or partition, at any server.
    Uses(i16, TopicPartition),
    /// Any server responds to a request with this API key and version, even with an error.
    Accepts((i16, i16)),
    /// This server accepts a connection.
    Connects(Endpoint),
    /// A TLS handshake with this server works.
    Encrypts(Endpoint),
    /// This server answers more than the greeting and the login.
    Served(Endpoint),
    /// This server serves a new connection.
    Admits(Endpoint),
    /// This server responds to more than Metadata and FindCoordinator.
    Works(Endpoint),
    /// A message of several packets gets to this server, or comes from it.
    Carries(Endpoint),
    /// This broker answers, at any address.
    Broker(i32),
    /// Any server answers in Kafka's protocol.
    Kafka,
    /// The active controller answers, at any address.
    Leader,
}
