//! The state of a broker, as shown by its registrations and heartbeats (KIP-631).

use kraft_protocol::util::{ConnectionId, PduId, PduRef, TimeDelta, Timestamp};

use super::heartbeat::HeartbeatHistory;
use super::starts::StartSeries;
use crate::facts::{ClientKey, Directories, RegistrationOrigin};
use crate::occurrences::Occurrences;
use crate::timeline::changes::BrokerChange;

/// A BrokerRegistration request that the controller has accepted.
#[derive(Clone, Copy, Debug)]
pub struct AcceptedRegistration {
    /// The PDU with the request.
    pub request: PduId,
    /// The PDU with the controller's response.
    pub response: PduId,
    /// The incarnation id of the broker.
    pub incarnation: [u8; 16],
    /// The new broker epoch.
    pub epoch: i64,
    /// The addresses of the registering broker.
    pub origin: RegistrationOrigin,
}

/// A BrokerRegistration request. Consecutive unsuccessful attempts of one incarnation form a series.
#[derive(Clone, Copy, Debug)]
pub struct RegistrationAttempt {
    /// The PDU with the request.
    pub request: PduId,
    /// The time of the request.
    pub time: Timestamp,
    /// The incarnation id of the broker.
    pub incarnation: [u8; 16],
    /// The first request of the series.
    pub first: PduId,
    /// The time of the first request of the series.
    pub(crate) first_time: Timestamp,
    /// The number of earlier attempts in the series, up to 255.
    pub retries: u8,
    /// Whether the controller accepted this attempt.
    pub is_accepted: bool,
    /// The connection that carried the request.
    pub connection: ConnectionId,
    /// The addresses of the registering broker.
    pub origin: RegistrationOrigin,
    /// The error code in the response; `None` until there is a response.
    pub error: Option<i64>,
}

/// The last heartbeat of a broker, with what is known about earlier ones.
#[derive(Clone, Copy, Debug)]
pub struct LastHeartbeat {
    /// The PDU with the request.
    pub request: PduId,
    /// The intervals of the heartbeats.
    pub history: HeartbeatHistory,
}

/// A period during which a broker stays fenced.
#[derive(Clone, Copy, Debug)]
pub struct FencedPeriod {
    /// The first heartbeat response that reported the broker as fenced.
    pub response: PduId,
    /// The time of `response`.
    pub began: Timestamp,
    /// The broker epoch.
    pub epoch: i64,
    /// The metadata offset of the broker when the period began.
    pub offset: i64,
}

/// The state of one broker id in one cluster.
#[derive(Clone, Debug, Default)]
pub struct Broker {
    /// The last accepted registration.
    pub accepted: Option<AcceptedRegistration>,
    /// The last attempt to register.
    pub last_attempt: Option<RegistrationAttempt>,
    /// The error in the last response to a registration, which may precede `last_attempt`.
    pub registration_error: Option<i64>,
    /// The last attempt of the previous incarnation that tried to register.
    pub previous_incarnation: Option<RegistrationAttempt>,
    /// The client that sends the heartbeats.
    pub client: Option<ClientKey>,
    /// The last heartbeat.
    pub heartbeat: Option<LastHeartbeat>,
    /// The status according to the last controller response, the broker's own shutdown request, or the metadata log.
    pub status: BrokerStatus,
    /// The last successful heartbeat response, and its time.
    pub(crate) last_heartbeat_response: Option<(PduId, Timestamp)>,
    /// The time of the last heartbeat response that reported the broker as unfenced.
    pub running_at: Option<Timestamp>,
    /// Set if the broker is fenced and not shutting down.
    pub fenced: Option<FencedPeriod>,
    /// The first heartbeat that requested a controlled shutdown, and its time, while that request is pending.
    pub shutting_down: Option<(PduId, Timestamp)>,
    /// The broker epoch in which the controller allowed a shutdown, and the response that allowed it.
    pub shutdown_granted: Option<(i64, PduId)>,
    /// The latest starts, if a registration was captured.
    pub starts: Option<Box<StartSeries>>,
    /// The latest heartbeats, if they have equal gaps and the metadata log has fenced the broker in each gap.
    pub evenly_late_heartbeats: Option<Box<Occurrences<PduRef>>>,
    /// The offline log directories in the last heartbeat.
    pub offline_directories: Directories,
    /// The log directories in the last accepted registration.
    pub(crate) directories: Directories,
}

impl Broker {
    /// Sets the status from a controller response or from a request of the broker itself.
    ///
    /// Returns the change for the timeline, or `None` if the status is unchanged or unknown.
    pub(crate) fn set_status(&mut self, status: BrokerStatus) -> Option<BrokerChange> {
        let previous = std::mem::replace(&mut self.status, status);
        if previous == status {
            return None;
        }
        match status {
            BrokerStatus::Fenced | BrokerStatus::CatchingUp if previous == BrokerStatus::Running => {
                Some(BrokerChange::Fenced)
            }
            BrokerStatus::CatchingUp => Some(BrokerChange::CatchingUp),
            BrokerStatus::Fenced => Some(BrokerChange::StillFenced),
            BrokerStatus::Running => Some(BrokerChange::Unfenced),
            BrokerStatus::ShuttingDown => Some(BrokerChange::ShutdownRequested),
            BrokerStatus::Gone => Some(BrokerChange::ShutdownGranted),
            BrokerStatus::Unknown => None,
        }
    }

    /// Sets the status from the metadata record at `offset`. Returns whether the status has changed.
    pub(crate) fn set_status_from_log(&mut self, status: BrokerStatus, offset: i64) -> bool {
        // A replica may fetch a record late, when heartbeats have already shown a newer status.
        let is_stale = self
            .heartbeat
            .is_some_and(|heartbeat| heartbeat.history.last.is_newer_than_record(offset));
        // Fencing is a normal part of a shutdown.
        let is_part_of_shutdown = self.status.is_stopping() && status == BrokerStatus::Fenced;
        if is_stale || is_part_of_shutdown || self.status == status {
            return false;
        }
        self.status = status;
        true
    }

    /// The response that allowed the registered process to shut down, or `None` if there was none in its epoch.
    ///
    /// From Kafka 4.1 on, the session may outlast that response.
    fn shutdown_response(&self) -> Option<PduId> {
        let (epoch, response) = self.shutdown_granted?;
        if epoch == self.accepted?.epoch {
            Some(response)
        } else {
            None
        }
    }

    /// Whether the registered process may still be alive: its session has not timed out, and it has not shut down.
    pub fn may_be_alive(&self, now: Timestamp, session_timeout: TimeDelta) -> bool {
        let (Some(accepted), Some(heartbeat)) = (self.accepted, self.heartbeat) else {
            return false;
        };
        let last = heartbeat.history.last;
        last.epoch == accepted.epoch && now - last.time < session_timeout && self.shutdown_response().is_none()
    }

    /// The last heartbeat of the registered process, if it was sent after another process had tried to register with
    /// the same broker id. Such a heartbeat proves that both processes are running.
    pub fn heartbeat_despite_duplicate(&self) -> Option<LastHeartbeat> {
        let accepted = self.accepted?;
        let attempt = self.last_attempt?;
        if attempt.incarnation == accepted.incarnation {
            return None;
        }
        self.heartbeat.filter(|heartbeat| {
            let last = heartbeat.history.last;
            last.epoch == accepted.epoch && last.time > attempt.first_time
        })
    }
}

/// The stage of its life cycle that a broker is in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BrokerStatus {
    /// Nothing is known yet.
    #[default]
    Unknown,
    /// Registered, but not allowed to serve clients.
    Fenced,
    /// Fenced, and still catching up with the metadata log.
    CatchingUp,
    /// Unfenced, and serving clients.
    Running,
    /// The broker has requested a controlled shutdown.
    ShuttingDown,
    /// The broker has shut down, was unregistered, or has sent no heartbeat for longer than the session timeout.
    Gone,
}

impl BrokerStatus {
    /// Whether the broker is shutting down or gone.
    pub(crate) const fn is_stopping(self) -> bool {
        matches!(self, BrokerStatus::ShuttingDown | BrokerStatus::Gone)
    }

    /// The name of the status in tables.
    pub const fn name(self) -> &'static str {
        match self {
            BrokerStatus::Unknown => "unknown",
            BrokerStatus::Fenced => "fenced",
            BrokerStatus::CatchingUp => "catching up",
            BrokerStatus::Running => "running",
            BrokerStatus::ShuttingDown => "shutting down",
            BrokerStatus::Gone => "gone",
        }
    }
}

/// A node that fetches the metadata log but has sent neither a registration nor a heartbeat.
#[derive(Clone, Copy, Debug)]
pub struct LogReader {
    /// The first successful response to the node.
    pub first: PduId,
    /// The time of that response.
    pub began: Timestamp,
}
