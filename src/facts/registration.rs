//! Reads BrokerRegistration and BrokerHeartbeat.

use crate::bytes::text::truncate_utf8;
use smallvec::SmallVec;

use crate::bytes::name::{Endpoint, Name, NameKind, NameTable};
use crate::bytes::tape::{ByteRange, StructView};
use crate::schema::messages::{
    BROKER_HEARTBEAT_REQUEST as BEAT, BROKER_HEARTBEAT_RESPONSE as BEAT_ANSWER, BROKER_REGISTRATION_REQUEST as REGISTER,
};

/// The maximum number of log directories that are stored per registration or heartbeat.
pub(crate) const MAX_DIRECTORIES: usize = 64;

/// The log directories of a registration. Up to four need no extra allocation.
pub(crate) type Directories = SmallVec<[[u8; 16]; 4]>;

/// The maximum length of a host name in a text.
const MAX_HOST: usize = 64;

/// Where a registration came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RegistrationOrigin {
    /// The first listener of the broker.
    pub(crate) listener: Endpoint,
    /// The host that sent it; unknown if the registration is only known from the metadata log.
    pub(crate) sender: Endpoint,
}

/// The first listener of a broker, which other brokers use. Takes the `ord`s of the listeners, their hosts and their ports.
pub(crate) fn first_listener(message: &StructView, [listeners, host, port]: [u16; 3], names: &NameTable) -> Endpoint {
    let read = || {
        let first = message.structs(listeners).next()?;
        let host = first.text(host).filter(|host| !host.is_empty())?;
        let host = names.intern(NameKind::Host, truncate_utf8(host, MAX_HOST));
        Some(Endpoint {
            host,
            port: first.int(port)?.try_into().ok()?,
        })
    };
    read().unwrap_or(Endpoint::UNKNOWN)
}

/// A request of a broker to be registered.
#[derive(Clone, Debug)]
pub(crate) struct Registration {
    /// Its cluster id.
    pub(crate) cluster: Name,
    /// The broker.
    pub(crate) broker: i32,
    /// Its incarnation id.
    pub(crate) incarnation: [u8; 16],
    /// Where it comes from.
    pub(crate) origin: RegistrationOrigin,
    /// Whether it has a rack.
    pub(crate) has_rack: bool,
    /// Its log directories.
    pub(crate) directories: Directories,
    /// Whether the request was decoded completely.
    pub(crate) is_complete: bool,
}

impl Registration {
    /// Reads the request of a host; `None` if it ends before it says who the broker is.
    pub(crate) fn read(view: &StructView, sender: Name, is_whole: bool, names: &NameTable) -> Option<Registration> {
        const LISTENER: [u16; 3] = [
            REGISTER.ord("Listeners"),
            REGISTER.ord("Listeners.Listener.Host"),
            REGISTER.ord("Listeners.Listener.Port"),
        ];
        let directories = view.values(const { REGISTER.ord("LogDirs") }).take(MAX_DIRECTORIES);
        Some(Registration {
            broker: view.int(const { REGISTER.ord("BrokerId") })?.try_into().ok()?,
            // Clusters for whose names there is no room cannot be told apart.
            cluster: Some(names.intern(NameKind::Cluster, view.text(const { REGISTER.ord("ClusterId") })?))
                .filter(|name| name.is_known())?,
            incarnation: view.uuid(const { REGISTER.ord("IncarnationId") })?,
            origin: RegistrationOrigin {
                listener: first_listener(view, LISTENER, names),
                sender: Endpoint::host_only(sender),
            },
            has_rack: view
                .text(const { REGISTER.ord("Rack") })
                .is_some_and(|rack| !rack.is_empty()),
            directories: directories.filter_map(|found| found.uuid()).collect(),
            is_complete: is_whole,
        })
    }
}

/// A heartbeat of a broker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeartbeatRequest {
    /// The cluster of the broker, or the placeholder for it. The message itself does not say it.
    pub(crate) cluster: Name,
    /// The broker.
    pub(crate) broker: i32,
    /// Its epoch.
    pub(crate) epoch: i64,
    /// The offset up to which it has read the metadata log.
    pub(crate) offset: i64,
    /// Whether it asks to be (or stay) fenced.
    pub(crate) wants_fence: bool,
    /// Whether it asks to shut down.
    pub(crate) wants_shutdown: bool,
}

impl HeartbeatRequest {
    /// Reads the request; `None` if it ends before the epoch.
    pub(crate) fn read(view: &StructView, cluster: Name) -> Option<HeartbeatRequest> {
        Some(HeartbeatRequest {
            cluster,
            broker: view.int(const { BEAT.ord("BrokerId") })?.try_into().ok()?,
            epoch: view.int(const { BEAT.ord("BrokerEpoch") })?,
            offset: view.int(const { BEAT.ord("CurrentMetadataOffset") }).unwrap_or(-1),
            wants_fence: view.boolean(const { BEAT.ord("WantFence") }) == Some(true),
            wants_shutdown: view.boolean(const { BEAT.ord("WantShutDown") }) == Some(true),
        })
    }
}

/// The log directories that a heartbeat calls failed, each with its place.
pub(crate) fn offline_directories<'a>(view: &StructView<'a>) -> impl Iterator<Item = ([u8; 16], ByteRange)> + use<'a> {
    let all = view.values(const { BEAT.ord("OfflineLogDirs") }).take(MAX_DIRECTORIES);
    all.filter_map(|found| Some((found.uuid()?, found.range())))
}

/// The answer to a heartbeat. After an error, its fields have no meaning.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeartbeatResponse {
    /// Whether the broker has caught up with the metadata log.
    pub(crate) is_caught_up: bool,
    /// Whether it is fenced, and the place of that.
    pub(crate) is_fenced: Option<(bool, ByteRange)>,
    /// Whether it may shut down, and the place of that.
    pub(crate) should_shut_down: Option<(bool, ByteRange)>,
}

impl HeartbeatResponse {
    /// Reads the response.
    pub(crate) fn read(view: &StructView) -> HeartbeatResponse {
        let flag = |ord| Some((view.boolean(ord)?, view.find(ord)?.range()));
        HeartbeatResponse {
            is_caught_up: view.boolean(const { BEAT_ANSWER.ord("IsCaughtUp") }) == Some(true),
            is_fenced: flag(const { BEAT_ANSWER.ord("IsFenced") }),
            should_shut_down: flag(const { BEAT_ANSWER.ord("ShouldShutDown") }),
        }
    }
}
