//! Decides which cluster a message belongs to. Many messages have no cluster id, so a placeholder stands in for it until
//! it is known.

use crate::state::State;
use crate::state::connection::parties::Requester;
use crate::util::name::{Name, NameKind};
use crate::util::pdu::ConnectionId;

impl State {
    /// The placeholder for a cluster whose id is not known yet.
    pub fn unknown_cluster(&self) -> Name {
        self.names.intern(NameKind::Cluster, b"")
    }

    /// Whether `cluster` is a placeholder from [`State::unknown_cluster`] or [`State::cluster_of_heartbeats`].
    pub(super) fn is_placeholder(&self, cluster: Name) -> bool {
        matches!(*self.names.bytes(cluster), [] | [0xff, ..])
    }

    /// Returns `cluster` if it is a real cluster id, or `None` if it is a placeholder.
    pub(crate) fn known_cluster_id(&self, cluster: Name) -> Option<Name> {
        if self.is_placeholder(cluster) {
            None
        } else {
            Some(cluster)
        }
    }

    /// Returns `cluster` if it is a real cluster id, and is needed to tell the brokers of several clusters apart.
    pub(crate) fn distinct_cluster(&self, cluster: Name) -> Option<Name> {
        if self.has_several_clusters() {
            self.known_cluster_id(cluster)
        } else {
            None
        }
    }

    /// Whether two different cluster names may mean the same cluster, because one of them is a placeholder.
    pub(super) fn may_be_same_cluster(&self, one: Name, other: Name) -> bool {
        self.is_placeholder(one) || self.is_placeholder(other)
    }

    /// Whether `cluster` certainly differs from `own`, which is `None` if it is unknown.
    pub(crate) fn is_other_cluster(&self, cluster: Name, own: Option<Name>) -> bool {
        own.is_some_and(|own| own != cluster && !self.may_be_same_cluster(cluster, own))
    }

    /// Whether the nodes in the capture use more than one cluster id.
    pub(crate) fn has_several_clusters(&self) -> bool {
        let of_brokers = self.cluster.processes.first_clusters.iter().copied();
        let of_quorums = self
            .cluster
            .quorums
            .clusters()
            .filter_map(|(cluster, _)| self.known_cluster_id(cluster));
        let mut ids = of_brokers.chain(of_quorums);
        let Some(first) = ids.next() else { return false };
        ids.any(|other| other != first)
    }

    /// The cluster under which the quorum of a broker in `cluster` is stored: `cluster` itself, or else the only
    /// cluster with a quorum if the two may be the same. Returns `None` if there is no such quorum.
    pub(crate) fn quorum_of(&self, cluster: Name) -> Option<Name> {
        if self.cluster.quorums.get(cluster).is_some() {
            return Some(cluster);
        }
        self.cluster
            .quorums
            .only_cluster()
            .filter(|only| self.may_be_same_cluster(cluster, *only))
    }

    /// The cluster id of a broker or quorum node, or `None` if it is not known.
    pub(crate) fn cluster_of_client(&self, client: Requester) -> Option<Name> {
        match client {
            Requester::Broker(process) => self.cluster.processes.get(process)?.cluster,
            Requester::Node(node) => self.known_cluster_id(self.cluster.quorum_nodes.get(node)?.cluster),
        }
    }

    /// The cluster of a message without a cluster id: that of an earlier message on the connection, or else the only one
    /// of its hosts, or of all registrations so far. Returns `None` if there were no registrations, or if that is ambiguous.
    pub(crate) fn cluster_of(&self, connection: ConnectionId) -> Option<Name> {
        if let Some(cluster) = self.connection(connection).session.cluster {
            return Some(cluster);
        }
        let registered = self.cluster.last_registered?;
        let of_hosts = self
            .host_facts(self.connection(connection).endpoints[0].host)
            .only_cluster();
        if self.cluster.registrations.len() == 1 {
            of_hosts.or(Some(registered))
        } else {
            of_hosts
        }
    }

    /// The cluster whose metadata log is fetched on a connection. If no cluster id is known, all connections count as
    /// the same cluster, because most captures contain only one.
    pub fn cluster_of_log(&self, connection: ConnectionId) -> Name {
        self.cluster_of(connection).unwrap_or_else(|| self.unknown_cluster())
    }

    /// The cluster of the heartbeats on a connection.
    ///
    /// If the registration was not captured, this is a placeholder that is different for each connection. The
    /// placeholder cannot collide with a real cluster id, because it is not valid UTF-8.
    pub(crate) fn cluster_of_heartbeats(&self, connection: ConnectionId) -> Name {
        if let Some(cluster) = self.cluster_of(connection) {
            return cluster;
        }
        let mut placeholder = [0xff; 5];
        placeholder[1..].copy_from_slice(&connection.0.to_be_bytes());
        self.names.intern(NameKind::Cluster, &placeholder)
    }
}
