//! The name under which the state of a cluster is stored.

use kraft_protocol::util::{ConnectionId, Name, NameKind, NameTable};

/// The id of a cluster, or a placeholder for as long as no message shows one. A placeholder means nothing to people, so only
/// an [id](ClusterName::id) can be printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterName(Name);

/// The first byte of the placeholder for a connection. No cluster id has it, because it is not valid in UTF-8.
const CONNECTION_MARK: u8 = 0xff;

impl ClusterName {
    /// The cluster with this id. An empty id is that of the [unknown](ClusterName::unknown) cluster.
    pub const fn of_id(id: Name) -> ClusterName {
        ClusterName(id)
    }

    /// The placeholder for the cluster of the hosts that are related to this one.
    pub(crate) const fn around_host(host: Name) -> ClusterName {
        ClusterName(host)
    }

    /// The placeholder for the cluster of a broker of which only the heartbeats on one connection are known.
    pub(crate) fn of_connection(connection: ConnectionId, names: &NameTable) -> ClusterName {
        let mut bytes = [CONNECTION_MARK; 5];
        bytes[1..].copy_from_slice(&connection.0.to_be_bytes());
        ClusterName(names.intern(NameKind::Cluster, &bytes))
    }

    /// The placeholder to use if nothing shows which cluster is meant.
    pub fn unknown(names: &NameTable) -> ClusterName {
        ClusterName(names.intern(NameKind::Cluster, b""))
    }

    /// The id of the cluster; `None` for a placeholder.
    pub fn id(self, names: &NameTable) -> Option<Name> {
        let is_placeholder =
            self.host().is_some() || matches!(*names.bytes(self.0), [] | [CONNECTION_MARK, _, _, _, _]);
        (!is_placeholder).then_some(self.0)
    }

    /// The host, if this is the placeholder [around](ClusterName::around_host) one.
    pub(crate) fn host(self) -> Option<Name> {
        (self.0.kind() == NameKind::Host).then_some(self.0)
    }
}
