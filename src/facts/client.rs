//! Who sends a request.

use crate::bytes::name::{Name, NameKind, NameTable};
use crate::bytes::tape::StructView;
use crate::bytes::text::is_plausible_name;
use crate::schema::header;
use crate::schema::messages::{DEFAULT_PRINCIPAL_DATA as PRINCIPAL, REQUEST_HEADER};

/// A client: its machine and its client id. Many programs share a default id, so the id alone is not enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientKey {
    /// The host that its connections come from.
    pub host: Name,
    /// Its client id, if it has said one.
    pub id: Option<Name>,
}

/// A client id. A damaged one names nobody.
pub(crate) fn intern_client_id(bytes: &[u8], names: &NameTable) -> Option<Name> {
    is_plausible_name(bytes)
        .then(|| names.intern(NameKind::Client, bytes))
        .filter(|name| name.is_known())
}

/// Whether a client id is that of a broker that copies partitions: `broker-2-fetcher-0` (`ReplicaFetcherManager`).
pub(crate) fn is_replica_fetcher(name: &[u8]) -> bool {
    name.starts_with(b"broker-") && name.rsplit(|byte| *byte == b'-').nth(1) == Some(b"fetcher")
}

/// The node with this client id. Kafka's nodes call themselves after their id when they ask the controllers.
pub(crate) fn raft_node_id(name: &[u8]) -> Option<i32> {
    std::str::from_utf8(name.strip_prefix(b"raft-client-")?)
        .ok()?
        .parse()
        .ok()
}

/// The sender of a request that a broker forwards to the controller, in an Envelope.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ForwardedClient {
    /// Its client id.
    pub(crate) client_id: Option<Name>,
    /// Its user.
    pub(crate) user: Option<Name>,
}

impl ForwardedClient {
    /// Reads an Envelope request.
    pub(crate) fn read(envelope: &StructView, names: &NameTable) -> ForwardedClient {
        let text = |message, ord| StructView::nested(envelope.events(), envelope.pdu(), message)?.text(ord);
        let user = text(PRINCIPAL.id, const { PRINCIPAL.ord("Name") })
            .filter(|user| is_plausible_name(user) && *user != b"ANONYMOUS");
        ForwardedClient {
            client_id: text(REQUEST_HEADER.id, header::CLIENT_ID.ord).and_then(|id| intern_client_id(id, names)),
            user: user.map(|user| names.intern(NameKind::User, user)),
        }
    }
}

/// Whether a client id is one that brokers and controllers use. Towards controllers, a broker calls itself by its `node.id`.
pub(crate) fn is_node_client_id(name: &[u8]) -> bool {
    is_replica_fetcher(name) || raft_node_id(name).is_some() || name.iter().all(u8::is_ascii_digit)
}
