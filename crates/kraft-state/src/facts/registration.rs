//! Reads BrokerRegistration and BrokerHeartbeat messages (KIP-631).

use std::rc::Rc;

use kraft_protocol::bytes::{ByteRange, StructView};
use kraft_protocol::schema::messages::{
    BROKER_HEARTBEAT_REQUEST, BROKER_HEARTBEAT_RESPONSE, BROKER_REGISTRATION_REQUEST,
};
use kraft_protocol::schema::values::{SECURITY_PROTOCOLS, ValueNames};
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable};
use smallvec::SmallVec;

/// The maximum number of log directories that are stored per registration or heartbeat.
pub(crate) const MAX_DIRECTORIES: usize = 64;

/// The maximum number of features that are stored per registration. Kafka has seven.
const MAX_FEATURES: usize = 64;

/// The ids of a broker's log directories. Up to four need no allocation.
pub(crate) type Directories = SmallVec<[[u8; 16]; 2]>;

/// The addresses that identify the sender of a registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegistrationOrigin {
    /// The first listener of the broker.
    pub listener: Endpoint,
    /// The host that sent the request; unknown if the registration is only known from the metadata log.
    pub sender: Endpoint,
}

/// The ordinals of an array of listeners, and of the host and port in its elements.
pub(super) struct ListenerFields {
    pub(super) listeners: u16,
    pub(super) host: u16,
    pub(super) port: u16,
}

/// The first listener of a broker, which other brokers use. Returns `None` if there is none or it has no host.
pub(super) fn first_listener(view: &StructView, fields: &ListenerFields, names: &NameTable) -> Option<Endpoint> {
    let listener = view.structs(fields.listeners).next()?;
    let host = listener.text(fields.host).filter(|host| !host.is_empty())?;
    Some(Endpoint {
        host: names.intern(NameKind::Host, host),
        port: listener.int(fields.port)?.try_into().ok()?,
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
    fn read(view: &StructView, names: &NameTable) -> Option<SupportedFeature> {
        const NAME: u16 = BROKER_REGISTRATION_REQUEST.ord("Features.Feature.Name");
        const MIN: u16 = BROKER_REGISTRATION_REQUEST.ord("Features.Feature.MinSupportedVersion");
        const MAX: u16 = BROKER_REGISTRATION_REQUEST.ord("Features.Feature.MaxSupportedVersion");
        Some(SupportedFeature {
            name: names.intern(NameKind::Keyword, view.text(NAME)?),
            min: view.int(MIN)?.try_into().ok()?,
            max: view.int(MAX)?.try_into().ok()?,
            range: view.range(),
        })
    }
}

/// The listeners of a registration whose security protocol does not exist: its id, and the bytes of that id.
pub fn unknown_security_protocols<'a>(view: &StructView<'a>) -> impl Iterator<Item = (i64, ByteRange)> + use<'a> {
    const LISTENERS: u16 = BROKER_REGISTRATION_REQUEST.ord("Listeners");
    const PROTOCOL: u16 = BROKER_REGISTRATION_REQUEST.ord("Listeners.Listener.SecurityProtocol");
    let found = view.structs(LISTENERS).filter_map(|listener| listener.find(PROTOCOL));
    let protocols = found.filter_map(|found| Some((found.int()?, found.range())));
    protocols.filter(|(id, _)| ValueNames::Enumeration(SECURITY_PROTOCOLS).name_of(*id).is_none())
}

/// The name and the security protocol of each listener in a registration.
pub fn listener_protocols<'a>(view: &StructView<'a>) -> impl Iterator<Item = (&'a [u8], i64)> + use<'a> {
    const LISTENERS: u16 = BROKER_REGISTRATION_REQUEST.ord("Listeners");
    const NAME: u16 = BROKER_REGISTRATION_REQUEST.ord("Listeners.Listener.Name");
    const PROTOCOL: u16 = BROKER_REGISTRATION_REQUEST.ord("Listeners.Listener.SecurityProtocol");
    view.structs(LISTENERS)
        .filter_map(|listener| listener.text(NAME).zip(listener.int(PROTOCOL)))
}

/// A BrokerRegistration request.
#[derive(Clone, Debug)]
pub struct Registration {
    /// The cluster id.
    pub cluster: Name,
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
    /// The supported features, up to `MAX_FEATURES`. Those of Kafka need no allocation.
    pub features: Rc<[SupportedFeature]>,
    /// The first security protocol of a listener that does not exist.
    pub unknown_protocol: Option<i64>,
    /// Whether the broker is migrating from ZooKeeper (KIP-866).
    pub is_migrating: bool,
    /// Whether the request was decoded completely.
    pub is_complete: bool,
}

impl Registration {
    /// Whether the broker is known not to list a feature.
    pub fn lacks_feature(&self, name: Name) -> bool {
        let has_whole_list = self.is_complete && self.features.len() < MAX_FEATURES;
        has_whole_list && self.features.iter().all(|feature| feature.name != name)
    }

    /// Reads a request from the host `sender`. Returns `None` if the capture ends before the incarnation id.
    pub fn read(view: &StructView, sender: Name, is_complete: bool, names: &NameTable) -> Option<Registration> {
        const BROKER_ID: u16 = BROKER_REGISTRATION_REQUEST.ord("BrokerId");
        const CLUSTER_ID: u16 = BROKER_REGISTRATION_REQUEST.ord("ClusterId");
        const INCARNATION_ID: u16 = BROKER_REGISTRATION_REQUEST.ord("IncarnationId");
        const FEATURES: u16 = BROKER_REGISTRATION_REQUEST.ord("Features");
        const IS_MIGRATING: u16 = BROKER_REGISTRATION_REQUEST.ord("IsMigratingZkBroker");
        const RACK: u16 = BROKER_REGISTRATION_REQUEST.ord("Rack");
        const LOG_DIRS: u16 = BROKER_REGISTRATION_REQUEST.ord("LogDirs");
        const LISTENERS: ListenerFields = ListenerFields {
            listeners: BROKER_REGISTRATION_REQUEST.ord("Listeners"),
            host: BROKER_REGISTRATION_REQUEST.ord("Listeners.Listener.Host"),
            port: BROKER_REGISTRATION_REQUEST.ord("Listeners.Listener.Port"),
        };

        let broker = view.int(BROKER_ID)?.try_into().ok()?;
        let cluster = names.intern(NameKind::Cluster, view.text(CLUSTER_ID)?);
        // Clusters whose ids do not fit into the name table cannot be told apart.
        if !cluster.is_known() {
            return None;
        }
        let incarnation = view.uuid(INCARNATION_ID)?;
        let listener = first_listener(view, &LISTENERS, names).unwrap_or(Endpoint::UNKNOWN);
        let directories = view.values(LOG_DIRS).take(MAX_DIRECTORIES);
        let listed = view.structs(FEATURES).take(MAX_FEATURES);
        let features: SmallVec<[_; 8]> = listed
            .filter_map(|feature| SupportedFeature::read(&feature, names))
            .collect();

        Some(Registration {
            cluster,
            broker,
            incarnation,
            origin: RegistrationOrigin {
                listener,
                sender: Endpoint::host_only(sender),
            },
            has_rack: view.text(RACK).is_some_and(|rack| !rack.is_empty()),
            directories: directories.filter_map(|directory| directory.uuid()).collect(),
            features: features[..].into(),
            unknown_protocol: unknown_security_protocols(view).next().map(|(id, _)| id),
            is_migrating: view.boolean(IS_MIGRATING) == Some(true),
            is_complete,
        })
    }
}

/// A BrokerHeartbeat request.
#[derive(Clone, Copy, Debug)]
pub struct HeartbeatRequest {
    /// The cluster of the broker, or a placeholder for it. The message itself has no cluster id.
    pub cluster: Name,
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
    pub fn read(view: &StructView, cluster: Name) -> Option<HeartbeatRequest> {
        const BROKER_ID: u16 = BROKER_HEARTBEAT_REQUEST.ord("BrokerId");
        const EPOCH: u16 = BROKER_HEARTBEAT_REQUEST.ord("BrokerEpoch");
        const OFFSET: u16 = BROKER_HEARTBEAT_REQUEST.ord("CurrentMetadataOffset");
        const WANT_FENCE: u16 = BROKER_HEARTBEAT_REQUEST.ord("WantFence");
        const WANT_SHUT_DOWN: u16 = BROKER_HEARTBEAT_REQUEST.ord("WantShutDown");
        Some(HeartbeatRequest {
            cluster,
            broker: view.int(BROKER_ID)?.try_into().ok()?,
            epoch: view.int(EPOCH)?,
            offset: view.int(OFFSET).unwrap_or(-1),
            wants_fence: view.boolean(WANT_FENCE) == Some(true),
            wants_shutdown: view.boolean(WANT_SHUT_DOWN) == Some(true),
        })
    }
}

/// The offline log directories in a BrokerHeartbeat request, each with its bytes in the PDU.
pub fn offline_directories<'a>(view: &StructView<'a>) -> impl Iterator<Item = ([u8; 16], ByteRange)> + use<'a> {
    const OFFLINE_LOG_DIRS: u16 = BROKER_HEARTBEAT_REQUEST.ord("OfflineLogDirs");
    let directories = view.values(OFFLINE_LOG_DIRS).take(MAX_DIRECTORIES);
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
    pub fn read(view: &StructView) -> HeartbeatResponse {
        const IS_CAUGHT_UP: u16 = BROKER_HEARTBEAT_RESPONSE.ord("IsCaughtUp");
        const IS_FENCED: u16 = BROKER_HEARTBEAT_RESPONSE.ord("IsFenced");
        const SHOULD_SHUT_DOWN: u16 = BROKER_HEARTBEAT_RESPONSE.ord("ShouldShutDown");
        let flag = |ord| Some((view.boolean(ord)?, view.find(ord)?.range()));
        HeartbeatResponse {
            is_caught_up: view.boolean(IS_CAUGHT_UP) == Some(true),
            is_fenced: flag(IS_FENCED),
            should_shut_down: flag(SHOULD_SHUT_DOWN),
        }
    }
}
