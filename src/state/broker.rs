//! What is known about a broker: its registrations, heartbeats, and requests without response.

use smallvec::SmallVec;

use super::journal::BrokerChange;
use super::machine::Machine;
use super::pulse::Heartbeats;
use super::standing::Standing;
use super::text::Text;
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::net::recognize::Side;

/// The maximum number of log directories that are stored per registration or heartbeat.
pub const MAX_DIRECTORIES: usize = 64;
/// The maximum number of suspicions that are stored per registration.
pub const MAX_SUSPICIONS: usize = 16;

/// A hash of an address. It is used only to distinguish addresses.
pub type Address = u64;

/// Where a registration came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The first listener of the broker.
    pub listener: Machine,
    /// The connection and the broker's side of it; `None` if the registration is only known from the metadata log.
    pub client: Option<(ConnectionId, Side)>,
}

/// An accepted registration.
#[derive(Clone, Copy, Debug)]
pub struct Accepted {
    /// The request.
    pub request: PduId,
    /// The response.
    pub response: PduId,
    /// The incarnation id of the broker.
    pub incarnation: [u8; 16],
    /// The new broker epoch.
    pub epoch: i64,
    /// The address that the broker registered from.
    pub address: Address,
    /// The same for texts.
    pub origin: Origin,
}

/// The last attempt to register.
#[derive(Clone, Copy, Debug)]
pub struct Attempt {
    /// The request.
    pub request: PduId,
    /// When it was sent, in nanoseconds since the epoch.
    pub time_ns: i64,
    /// The incarnation id of the broker.
    pub incarnation: [u8; 16],
    /// The time of the first attempt of its series.
    pub since_ns: i64,
    /// The number of earlier attempts in its series, up to 255.
    pub retries: u8,
    /// Whether it was accepted.
    pub accepted: bool,
    /// The connection.
    pub connection: ConnectionId,
    /// Where it came from.
    pub origin: Origin,
    /// The error code in the response, if there is one.
    pub error: Option<i64>,
}

/// The last heartbeat of a broker, with what is known about earlier ones.
#[derive(Clone, Copy, Debug)]
pub struct LastHeartbeat {
    /// The request.
    pub request: PduId,
    /// The intervals of the heartbeats.
    pub pulse: Heartbeats,
}

/// A period during which a broker stays fenced.
#[derive(Clone, Copy, Debug)]
pub struct Fenced {
    /// The first response that left it fenced.
    pub response: PduId,
    /// The time of that response.
    pub since_ns: i64,
    /// The broker epoch.
    pub epoch: i64,
    /// The metadata offset of the broker at that time.
    pub offset: i64,
}

/// What is known about a broker.
#[derive(Clone, Debug, Default)]
pub struct Broker {
    /// Its last accepted registration.
    pub accepted: Option<Accepted>,
    /// Its last attempt to register.
    pub last: Option<Attempt>,
    /// The last attempt of the previous incarnation that tried to register.
    pub earlier: Option<Attempt>,
    /// Its last heartbeat.
    pub heartbeat: Option<LastHeartbeat>,
    /// What it is, according to the last answer of a controller, its own request to shut down, or the metadata log.
    pub standing: Standing,
    /// The last answer without an error to a heartbeat, and its time.
    pub answered: Option<(PduId, i64)>,
    /// Set if the broker is fenced and not shutting down.
    pub fenced: Option<Fenced>,
    /// Whether this was reported.
    pub fenced_said: bool,
    /// The first heartbeat with a request to shut down, if that is still pending.
    pub shutting_down: Option<(PduId, i64)>,
    /// Whether this was reported.
    pub shutting_down_said: bool,
    /// The epoch in which it was allowed to shut down, and the response that allowed it.
    pub left: Option<(i64, PduId)>,
    /// The failed log directories in the last heartbeat.
    pub failed: Directories,
    /// The log directories of its last accepted registration.
    pub directories: Directories,
}

impl Broker {
    /// Changes the state, as an answer of a controller or the broker itself says.
    pub fn enter(&mut self, standing: Standing) -> Option<BrokerChange> {
        let before = std::mem::replace(&mut self.standing, standing);
        match standing {
            _ if before == standing => None,
            Standing::Fenced | Standing::CatchingUp if before == Standing::Running => Some(BrokerChange::Fenced),
            Standing::CatchingUp => Some(BrokerChange::CatchesUp),
            Standing::Fenced => Some(BrokerChange::StaysFenced),
            Standing::Running => Some(BrokerChange::Unfenced),
            Standing::ShuttingDown => Some(BrokerChange::AsksToShutDown),
            Standing::Gone => Some(BrokerChange::ShutsDown),
            Standing::Unknown => None,
        }
    }

    /// Changes the state, as a record of the metadata log says. Returns whether that is news. Replicas may read a record late, when
    /// heartbeats have told more. That a broker is fenced is a part of its shutdown.
    pub fn follow_log(&mut self, standing: Standing, offset: i64) -> bool {
        let is_late = self.heartbeat.is_some_and(|beat| offset <= beat.pulse.last.offset.max(beat.pulse.last.epoch));
        let is_leaving =
            matches!(self.standing, Standing::ShuttingDown | Standing::Gone) && standing == Standing::Fenced;
        !is_late && !is_leaving && std::mem::replace(&mut self.standing, standing) != standing
    }

    /// The response that allowed the registered process to shut down. Its session may not end at once (Kafka 4.1 and later).
    pub fn shut_down(&self) -> Option<PduId> {
        let epoch = self.accepted?.epoch;
        self.left.filter(|(left, _)| *left == epoch).map(|(_, answer)| answer)
    }

    /// Whether the registered process may still be alive: its session has not timed out, and it has not shut down.
    pub fn may_live(&self, now_ns: i64, session_ns: i64) -> bool {
        let beats =
            self.accepted.zip(self.heartbeat).filter(|(accepted, beat)| accepted.epoch == beat.pulse.last.epoch);
        self.shut_down().is_none() && beats.is_some_and(|(_, beat)| now_ns - beat.pulse.last.time_ns < session_ns)
    }

    /// The last heartbeat of the registered process, if it was sent after another process had tried to use the same broker id.
    /// In that case, both processes are running.
    pub fn rival_heartbeat(&self) -> Option<LastHeartbeat> {
        let (accepted, last) = (self.accepted?, self.last?);
        let is_other = accepted.incarnation != last.incarnation;
        self.heartbeat.filter(|beat| {
            let last_beat = beat.pulse.last;
            is_other && last_beat.epoch == accepted.epoch && last_beat.time_ns > last.since_ns
        })
    }
}

/// A possible reason why a request will be refused, from the request itself or from earlier messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suspicion {
    /// A finalized feature level is outside the range of the broker.
    Level {
        /// The feature and its levels.
        unsupported: Unsupported,
        /// The ApiVersions response with the finalized level.
        seen: PduId,
    },
    /// The minimum of a feature is above its maximum.
    Inverted {
        /// The feature.
        feature: Text,
        /// The lowest and the highest level.
        range: (i16, i16),
    },
    /// There are no log directories.
    NoDirectory,
    /// A reserved directory id.
    ReservedDirectory {
        /// The id.
        id: [u8; 16],
    },
    /// A directory id occurs twice.
    DuplicateDirectory {
        /// The id.
        id: [u8; 16],
    },
    /// A directory belongs to another broker.
    ForeignDirectory {
        /// The id.
        id: [u8; 16],
        /// The other broker.
        owner: i32,
        /// The registration of the other broker.
        seen: PduId,
    },
    /// The security protocol does not exist.
    UnknownProtocol {
        /// Its number.
        id: i64,
    },
    /// metadata.version is missing.
    NoMetadataVersion,
    /// The broker is migrating from ZooKeeper.
    Migrating,
}

/// A finalized feature level that a broker does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unsupported {
    /// The feature.
    pub feature: Text,
    /// The lowest and the highest level that the broker supports.
    pub range: (i16, i16),
    /// The finalized level.
    pub level: i16,
}

/// The suspicions about a request. Most requests have none; two need no extra allocation.
pub type Suspicions = SmallVec<[Suspicion; 2]>;

/// The log directories of a registration. Up to four need no extra allocation.
pub type Directories = SmallVec<[[u8; 16]; 4]>;

/// A registration that waits for its response.
#[derive(Clone, Debug)]
pub struct PendingRegistration {
    /// The cluster id in the request.
    pub cluster: Text,
    /// The broker.
    pub broker: i32,
    /// Its incarnation id.
    pub incarnation: [u8; 16],
    /// The address that it registers from.
    pub address: Address,
    /// The same for texts.
    pub origin: Origin,
    /// Whether it has a rack.
    pub rack: bool,
    /// Its log directories.
    pub directories: Directories,
    /// Possible reasons for a refusal, most certain first.
    pub suspicions: Suspicions,
    /// Whether the request was decoded completely.
    pub is_whole: bool,
}

/// A heartbeat that waits for its response.
#[derive(Clone, Copy, Debug)]
pub struct PendingHeartbeat {
    /// The cluster of the broker.
    pub cluster: Text,
    /// The broker.
    pub broker: i32,
    /// The broker epoch in the request.
    pub epoch: i64,
    /// The metadata offset of the broker.
    pub offset: i64,
    /// Whether the broker asks to be (or stay) fenced.
    pub wants_fence: bool,
    /// Whether the broker asks to shut down.
    pub wants_shutdown: bool,
}
