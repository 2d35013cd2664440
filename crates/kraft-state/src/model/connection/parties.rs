//! The client and the nodes at the ends of a connection.
//!
//! The parties of a connection may only become known after it has begun. Such values are stored as a history of
//! changes, each with the PDU that shows it, so that every pass sees the same values for a given PDU.

use kraft_protocol::util::{Name, NameKind, NameTable, PduId};
use smallvec::SmallVec;

use crate::facts::{ClientKey, intern_client_id, is_node_client_id, is_replica_fetcher};
use crate::model::ids::{ProcessId, QuorumNodeId};

/// The senders of the messages on a connection.
#[derive(Debug, Default)]
pub struct Parties {
    /// The client id over time.
    pub client_ids: ValueHistory<SentClientId>,
    /// The client to which the connection was last added.
    pub(crate) recorded_client: Option<ClientKey>,
    /// The role of the client over time.
    pub(crate) roles: ValueHistory<ClientRole>,
    /// The API key of the last request that has proven the role; `None` if none has since the client id was set.
    pub(crate) role_proven_by: Option<i16>,
    /// The broker or quorum node that sends the requests, over time.
    pub requesters: ValueHistory<Requester>,
    /// The quorum node that sends the responses, over time.
    pub nodes: ValueHistory<QuorumNodeId>,
    /// The cluster of the server, over time.
    pub(crate) clusters: ValueHistory<ClusterEvidence>,
}

/// The client id in the header of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SentClientId {
    /// The id is null or corrupt, or the name table is full.
    Unknown,
    /// The empty string. It names no client, but exports tell it from null.
    Empty(Name),
    /// The name of a client.
    Named(Name),
}

impl SentClientId {
    /// Interns an id that is not null.
    pub fn intern(bytes: &[u8], names: &NameTable) -> SentClientId {
        if !bytes.is_empty() {
            return intern_client_id(bytes, names).map_or(SentClientId::Unknown, SentClientId::Named);
        }
        let empty = names.intern(NameKind::Client, bytes);
        if empty.is_known() {
            SentClientId::Empty(empty)
        } else {
            SentClientId::Unknown
        }
    }

    /// The id as it was sent, which may be empty.
    pub const fn text(self) -> Option<Name> {
        match self {
            SentClientId::Empty(text) | SentClientId::Named(text) => Some(text),
            SentClientId::Unknown => None,
        }
    }

    /// The id, if it names a client.
    pub(crate) const fn name(self) -> Option<Name> {
        match self {
            SentClientId::Named(name) => Some(name),
            SentClientId::Empty(_) | SentClientId::Unknown => None,
        }
    }
}

/// The id of a server's cluster, and how certain it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterEvidence {
    /// A Metadata response on this connection has this id.
    Named(Name),
    /// A response on another connection shows that the server is in this cluster.
    Confirmed(Name),
    /// The client has bootstrapped from this cluster, and from no other.
    Assumed(Name),
}

impl ClusterEvidence {
    /// The cluster id.
    pub(crate) const fn id(self) -> Name {
        match self {
            ClusterEvidence::Named(id) | ClusterEvidence::Confirmed(id) | ClusterEvidence::Assumed(id) => id,
        }
    }
}

impl Parties {
    /// The latest client id, if it names a client.
    pub fn client_name(&self) -> Option<Name> {
        self.client_ids.last()?.name()
    }

    /// The id of the server's cluster, if it is known or assumed by now.
    pub(crate) fn cluster(&self) -> Option<Name> {
        self.clusters.last().map(ClusterEvidence::id)
    }

    /// Whether a response has shown the cluster of the server.
    pub(crate) fn has_confirmed_cluster(&self) -> bool {
        matches!(
            self.clusters.last(),
            Some(ClusterEvidence::Named(_) | ClusterEvidence::Confirmed(_))
        )
    }

    /// The cluster id in the last Metadata response on this connection.
    pub(crate) fn named_cluster(&self) -> Option<Name> {
        match self.clusters.last()? {
            ClusterEvidence::Named(id) => Some(id),
            ClusterEvidence::Confirmed(_) | ClusterEvidence::Assumed(_) => None,
        }
    }

    /// Evicts the values that had already been replaced at `oldest`.
    pub(super) fn evict_before(&mut self, oldest: PduId) {
        self.client_ids.evict_before(oldest);
        self.roles.evict_before(oldest);
        self.requesters.evict_before(oldest);
        self.nodes.evict_before(oldest);
        self.clusters.evict_before(oldest);
    }
}

/// The broker or quorum node that sends the requests on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Requester {
    /// A broker that registers or sends heartbeats.
    Broker(ProcessId),
    /// A node that fetches the metadata log or takes part in elections. For an admin client: the voter that is added or
    /// removed.
    Node(QuorumNodeId),
}

/// The kind of program that sends the requests on a connection. The words and the advice of a report depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientRole {
    /// A producer, a consumer or a tool.
    Application,
    /// A broker that replicates partitions.
    Follower,
    /// A broker or a voter that talks to a controller, or a broker that calls another one for transactions or share groups.
    Node,
    /// The controller of a ZooKeeper cluster, which sends its decisions to the brokers.
    Controller,
}

impl ClientRole {
    /// The role that a client id suggests.
    pub(crate) fn of_client_id(id: Option<Name>, names: &NameTable) -> ClientRole {
        match id.map(|id| names.bytes(id)) {
            Some(id) if is_replica_fetcher(&id) => ClientRole::Follower,
            Some(id) if is_node_client_id(&id) => ClientRole::Node,
            _ => ClientRole::Application,
        }
    }
}

/// A value that seldom changes, stored with the PDU at which each change happened.
#[derive(Clone, Debug)]
pub struct ValueHistory<T>(SmallVec<(PduId, T), 1>);

impl<T> Default for ValueHistory<T> {
    fn default() -> ValueHistory<T> {
        ValueHistory(SmallVec::new())
    }
}

impl<T: Copy + PartialEq> ValueHistory<T> {
    /// Sets the value from `pdu` on, which must be the newest PDU. Returns whether the value has changed.
    pub fn set(&mut self, pdu: PduId, value: T) -> bool {
        if self.last() == Some(value) {
            return false;
        }
        self.0.push((pdu, value));
        true
    }

    /// The value that was current at `pdu`, or `None` if none had been set by then.
    pub fn at(&self, pdu: PduId) -> Option<T> {
        let index = self.changes_until(pdu).checked_sub(1)?;
        let (_, value) = self.0[index];
        Some(value)
    }

    /// Evicts the values that had already been replaced at `oldest`.
    fn evict_before(&mut self, oldest: PduId) {
        let replaced = self.changes_until(oldest).saturating_sub(1);
        self.0.drain(..replaced);
    }

    /// The number of changes up to and including `pdu`.
    fn changes_until(&self, pdu: PduId) -> usize {
        self.0.partition_point(|(changed_at, _)| *changed_at <= pdu)
    }

    /// The newest value, or `None` if none was ever set.
    pub fn last(&self) -> Option<T> {
        self.0.last().map(|(_, value)| *value)
    }
}
