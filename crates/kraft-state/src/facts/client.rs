//! Identifies the client that sends a request.

use std::net::IpAddr;

use kraft_protocol::bytes::StructView;
use kraft_protocol::util::text::is_plausible_name;
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable};
use kraft_protocol::views::{DefaultPrincipalData, EnvelopeRequest, RequestHeader, View};

/// Identifies a client by its host and its client id. Many programs share a default id, so the id alone is not enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientKey {
    /// The host that the connections come from.
    pub host: Name,
    /// The `client.id`; `None` if the client has not sent one, or an empty one.
    pub id: Option<Name>,
}

impl std::hash::Hash for ClientKey {
    /// Each message hashes a dozen keys with a client. One word takes half the time of the derived three.
    #[inline]
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        state.write_u64(u64::from(self.host.to_bits()) << 32 | u64::from(self.id.map_or(0, Name::to_bits)));
    }
}

/// Interns a client id. Returns `None` if the id is empty or looks corrupt, or if the name table is full.
pub(crate) fn intern_client_id(bytes: &[u8], names: &NameTable) -> Option<Name> {
    if bytes.is_empty() || !is_plausible_name(bytes) {
        return None;
    }
    let name = names.intern(NameKind::Client, bytes);
    if name.is_known() { Some(name) } else { None }
}

/// Whether a client id is that of a replica fetcher, such as `broker-2-fetcher-0` (`ReplicaFetcherManager`).
pub(crate) fn is_replica_fetcher(name: &[u8]) -> bool {
    name.starts_with(b"broker-") && name.rsplit(|byte| *byte == b'-').nth(1) == Some(b"fetcher")
}

/// The `node.id` in a client id such as `raft-client-2`, which nodes use for requests to the quorum. Returns `None` for
/// any other client id.
pub fn raft_node_id(client_id: &[u8]) -> Option<i32> {
    let digits = client_id.strip_prefix(b"raft-client-")?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// The `node.id` in the client id of a node: `2`, `raft-client-2` or `broker-2-fetcher-0`. Returns `None` for other forms.
pub(crate) fn node_id_in(client_id: &[u8]) -> Option<i32> {
    let text = std::str::from_utf8(client_id).ok()?;
    let digits = text.trim_start_matches("broker-").split('-').next()?;
    raft_node_id(client_id).or(digits.parse().ok())
}

/// Whether a client id is one that brokers and controllers use, except to replicate partitions. Towards controllers, a
/// broker uses its bare `node.id`.
pub(crate) fn is_node_client_id(name: &[u8]) -> bool {
    let is_number = name.iter().all(u8::is_ascii_digit);
    is_number || raft_node_id(name).is_some() || is_coordinator_client_id(name)
}

/// Whether a client id is one with which a coordinator of transactions or share groups, or the leader of a partition, calls
/// another broker (`TransactionMarkerChannelManager`, `BrokerServer`).
fn is_coordinator_client_id(name: &[u8]) -> bool {
    let prefixes: [&[u8]; 2] = [b"AddPartitionsManager-client-", b"Persister-client-"];
    let sends_markers = name.starts_with(b"broker-") && name.ends_with(b"-txn-marker-sender");
    sends_markers || prefixes.iter().any(|prefix| name.starts_with(prefix))
}

/// The original sender of a request that a broker forwards to the controller in an Envelope (KIP-590).
#[derive(Clone, Copy, Debug)]
pub struct ForwardedClient {
    /// The address at which the broker sees the client, and the client id in the header of the forwarded request.
    pub client: ClientKey,
    /// The name of the principal; `None` if it is anonymous.
    pub user: Option<Name>,
}

impl ForwardedClient {
    /// Reads an Envelope request.
    pub fn read(envelope: &StructView, names: &NameTable) -> ForwardedClient {
        let header = envelope.find_nested::<RequestHeader>();
        let client_id = header.and_then(|header| header.client_id());
        let principal = envelope.find_nested::<DefaultPrincipalData>();
        let user = principal
            .and_then(|principal| principal.name())
            .filter(|user| is_plausible_name(user) && *user != b"ANONYMOUS");
        let request = envelope.cast::<EnvelopeRequest>();
        let address = request.and_then(|request| ip_address(request.client_host_address()?.payload()));
        ForwardedClient {
            client: ClientKey {
                host: address.map_or(Endpoint::UNKNOWN.host, |address| names.host(address)),
                id: client_id.and_then(|id| intern_client_id(id, names)),
            },
            user: user.map(|user| names.intern(NameKind::User, user)),
        }
    }
}

/// Reads the 4 or 16 bytes of an IP address.
fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    match <[u8; 4]>::try_from(bytes) {
        Ok(ipv4) => Some(ipv4.into()),
        Err(_) => Some(<[u8; 16]>::try_from(bytes).ok()?.into()),
    }
}
