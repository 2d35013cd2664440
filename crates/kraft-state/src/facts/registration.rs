//! Reads BrokerRegistration and BrokerHeartbeat messages (KIP-631).

use std::sync::Arc;

use kraft_protocol::bytes::{ByteRange, FoundValue};
use kraft_protocol::schema::values::{SECURITY_PROTOCOLS, enum_name};
use kraft_protocol::util::limits::REGISTRATION_ENTRIES;
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable};
use kraft_protocol::views::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest, NodeListeners, View,
    broker_registration_request,
};
use smallvec::SmallVec;

use crate::facts::ClusterName;

/// The ids of a broker's log directories. Up to two need no allocation.
pub(crate) type Directories = SmallVec<[u8; 16], 2>;

/// The addresses that identify the sender of a registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegistrationOrigin {
    /// The first listener of the broker.
    pub listener: Endpoint,
    /// The host that sent the request; unknown if the registration is only known from the metadata log.
    pub sender: Endpoint,
}

/// The first listener of a broker, which other brokers use. Returns `None` if there is none or it has no host.
pub(super) fn first_listener(node: NodeListeners, names: &NameTable) -> Option<Endpoint> {
    let listener = node.listeners().next()?;
    let host = listener.host().filter(|host| !host.is_empty())?;
    Some(Endpoint {
        host: names.intern(NameKind::Host, host),
        port: listener.port()?,
    })
}

/// The levels of a feature that a broker supports (KIP-584).
#[derive(Clone, Copy, Debug)]
pub struct SupportedFeature {
    /// The name of the feature, such as `metadata.version`.
    pub name: Name,
    /// The lowest level.
    pub min: i16,
    /// The highest level.
    pub max: i16,
    /// The bytes of the entry in the request.
    pub range: ByteRange,
}

impl SupportedFeature {
    /// Reads an element of `Features`. Returns `None` if it was not captured completely.
    fn read(feature: broker_registration_request::Feature, names: &NameTable) -> Option<SupportedFeature> {
        Some(SupportedFeature {
            name: names.intern(NameKind::Keyword, feature.name()?),
            min: feature.min_supported_version()?,
            max: feature.max_supported_version()?,
            range: feature.untyped().range(),
        })
    }
}

/// The listeners of a registration that are stored and checked. A broker has a few, but a crafted request can have millions.
pub fn first_listeners(
    request: BrokerRegistrationRequest<'_>,
) -> impl Iterator<Item = broker_registration_request::Listener<'_>> {
    request.listeners().take(REGISTRATION_ENTRIES)
}

/// The listeners of a registration whose security protocol does not exist: its id, and the bytes of that id.
pub fn unknown_security_protocols(request: BrokerRegistrationRequest<'_>) -> impl Iterator<Item = (i64, ByteRange)> {
    let found = first_listeners(request).filter_map(|listener| listener.security_protocol_field());
    let protocols = found.filter_map(|found| Some((found.int()?, found.range())));
    protocols.filter(|(id, _)| enum_name(SECURITY_PROTOCOLS, *id).is_none())
}

/// The name and the security protocol of each listener in a registration.
pub fn listener_protocols(request: BrokerRegistrationRequest<'_>) -> impl Iterator<Item = (&[u8], i64)> {
    request
        .listeners()
        .filter_map(|listener| Some((listener.name()?, listener.security_protocol()?.into())))
}

/// A BrokerRegistration request.
#[derive(Clone, Debug)]
pub struct Registration {
    /// The cluster id that the broker claims, which may be empty.
    pub cluster_id: Name,
    /// The broker id.
    pub broker: i32,
    /// The incarnation id, which is new with each start of the broker.
    pub incarnation: [u8; 16],
    /// The addresses of the broker.
    pub origin: RegistrationOrigin,
    /// Whether the broker has a `broker.rack`.
    pub(crate) has_rack: bool,
    /// The log directories.
    pub directories: Directories,
    /// The supported features, up to [`REGISTRATION_ENTRIES`].
    pub features: Arc<[SupportedFeature]>,
    /// The id of the first unknown security protocol among the listeners.
    pub unknown_protocol: Option<i64>,
    /// Whether the broker is migrating from ZooKeeper (KIP-866).
    pub is_migrating: bool,
    /// Whether the request was decoded completely, and all its entries are stored.
    pub is_complete: bool,
    /// Whether there are more listeners, features or log directories than are stored and checked.
    pub(crate) is_oversized: bool,
}

impl Registration {
    /// The cluster that the broker claims.
    pub const fn cluster(&self) -> ClusterName {
        ClusterName::of_id(self.cluster_id)
    }

    /// Whether the broker is known not to list a feature.
    pub fn lacks_feature(&self, name: Name) -> bool {
        self.is_complete && self.features.iter().all(|feature| feature.name != name)
    }

    /// Reads a request from the host `sender`. Returns `None` if the capture ends before the incarnation id.
    pub fn read(
        request: BrokerRegistrationRequest,
        sender: Name,
        is_complete: bool,
        names: &NameTable,
    ) -> Option<Registration> {
        let broker = request.broker_id()?;
        let cluster_id = names.intern(NameKind::Cluster, request.cluster_id()?);
        // Clusters whose ids do not fit into the name table cannot be told apart.
        if !cluster_id.is_known() {
            return None;
        }
        let incarnation = request.incarnation_id()?;
        let listener = first_listener(request.into(), names).unwrap_or(Endpoint::UNKNOWN);
        let directories = request.log_dirs().take(REGISTRATION_ENTRIES);
        let mut features = SmallVec::<_, 8>::new();
        for listed in request.features().take(REGISTRATION_ENTRIES) {
            if let Some(feature) = SupportedFeature::read(listed, names) {
                features.push(feature);
            }
        }
        let is_oversized = request.listeners().nth(REGISTRATION_ENTRIES).is_some()
            || request.features().nth(REGISTRATION_ENTRIES).is_some()
            || request.log_dirs().nth(REGISTRATION_ENTRIES).is_some();

        Some(Registration {
            cluster_id,
            broker,
            incarnation,
            origin: RegistrationOrigin {
                listener,
                sender: Endpoint::host_only(sender),
            },
            has_rack: request.rack().is_some_and(|rack| !rack.is_empty()),
            directories: directories.collect(),
            features: features[..].into(),
            unknown_protocol: unknown_security_protocols(request).next().map(|(id, _)| id),
            is_migrating: request.is_migrating_zk_broker() == Some(true),
            is_complete: is_complete && !is_oversized,
            is_oversized,
        })
    }
}

/// A BrokerHeartbeat request.
#[derive(Clone, Copy, Debug)]
pub struct HeartbeatRequest {
    /// The cluster of the broker, or a placeholder for it. The message itself has no cluster id.
    pub cluster: ClusterName,
    /// The broker id.
    pub broker: i32,
    /// The broker epoch.
    pub epoch: i64,
    /// The offset up to which the broker has read the metadata log; -1 if it was not captured.
    pub offset: i64,
    /// Whether the broker wants to be fenced, or to stay fenced.
    pub wants_fence: bool,
    /// Whether the broker wants to shut down.
    pub wants_shutdown: bool,
}

impl HeartbeatRequest {
    /// Reads a request. Returns `None` if the capture ends before the broker epoch.
    pub fn read(request: BrokerHeartbeatRequest, cluster: ClusterName) -> Option<HeartbeatRequest> {
        Some(HeartbeatRequest {
            cluster,
            broker: request.broker_id()?,
            epoch: request.broker_epoch()?,
            offset: request.current_metadata_offset().unwrap_or(-1),
            wants_fence: request.want_fence() == Some(true),
            wants_shutdown: request.want_shut_down() == Some(true),
        })
    }
}

/// The offline log directories in a BrokerHeartbeat request, each with its bytes in the PDU.
pub fn offline_directories(request: BrokerHeartbeatRequest<'_>) -> impl Iterator<Item = ([u8; 16], ByteRange)> {
    let directories = request.offline_log_dirs().fields().take(REGISTRATION_ENTRIES);
    directories.filter_map(|directory| Some((directory.uuid()?, directory.range())))
}

/// A BrokerHeartbeat response. After an error, its fields have no meaning.
#[derive(Clone, Copy, Debug)]
pub struct HeartbeatResponse {
    /// Whether the broker has caught up with the metadata log.
    pub is_caught_up: bool,
    /// Whether the broker is fenced, and the bytes of that flag; `None` if it was not captured.
    pub is_fenced: Option<(bool, ByteRange)>,
    /// Whether the broker may shut down, and the bytes of that flag; `None` if it was not captured.
    pub should_shut_down: Option<(bool, ByteRange)>,
}

impl HeartbeatResponse {
    /// Reads a BrokerHeartbeat response.
    pub fn read(response: BrokerHeartbeatResponse) -> HeartbeatResponse {
        let flag = |value: Option<bool>, field: Option<FoundValue>| Some((value?, field?.range()));
        HeartbeatResponse {
            is_caught_up: response.is_caught_up() == Some(true),
            is_fenced: flag(response.is_fenced(), response.is_fenced_field()),
            should_shut_down: flag(response.should_shut_down(), response.should_shut_down_field()),
        }
    }
}
