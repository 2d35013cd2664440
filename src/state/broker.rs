//! What is known about a broker: its registrations and heartbeats.

use super::changes::BrokerChange;
use super::heartbeat::HeartbeatHistory;
use crate::bytes::name::Name;
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::facts::client::ClientKey;
use crate::facts::registration::{Directories, RegistrationOrigin};

/// An accepted registration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AcceptedRegistration {
    /// The request.
    pub(crate) request: PduId,
    /// The response.
    pub(crate) response: PduId,
    /// The incarnation id of the broker.
    pub(crate) incarnation: [u8; 16],
    /// The new broker epoch.
    pub(crate) epoch: i64,
    /// Where it came from.
    pub(crate) origin: RegistrationOrigin,
}

/// The last attempt to register.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RegistrationAttempt {
    /// The request.
    pub(crate) request: PduId,
    /// When it was sent.
    pub(crate) time: Timestamp,
    /// The incarnation id of the broker.
    pub(crate) incarnation: [u8; 16],
    /// The first attempt of its series.
    pub(crate) first: PduId,
    /// The time of that.
    pub(crate) first_time: Timestamp,
    /// The number of earlier attempts in its series, up to 255.
    pub(crate) retries: u8,
    /// Whether it was accepted.
    pub(crate) is_accepted: bool,
    /// The connection.
    pub(crate) connection: ConnectionId,
    /// Where it came from.
    pub(crate) origin: RegistrationOrigin,
    /// The error code in the response, if there is one.
    pub(crate) error: Option<i64>,
}

/// The last heartbeat of a broker, with what is known about earlier ones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastHeartbeat {
    /// The request.
    pub(crate) request: PduId,
    /// The intervals of the heartbeats.
    pub(crate) history: HeartbeatHistory,
}

/// A period during which a broker stays fenced.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FencedPeriod {
    /// The first response that left it fenced.
    pub(crate) response: PduId,
    /// The time of that response.
    pub(crate) began: Timestamp,
    /// The broker epoch.
    pub(crate) epoch: i64,
    /// The metadata offset of the broker at that time.
    pub(crate) offset: i64,
}

/// What is known about a broker.
#[derive(Clone, Debug, Default)]
pub struct Broker {
    /// Its last accepted registration.
    pub(crate) accepted: Option<AcceptedRegistration>,
    /// Its last attempt to register.
    pub(crate) last_attempt: Option<RegistrationAttempt>,
    /// The last attempt of the previous incarnation that tried to register.
    pub(crate) previous_incarnation: Option<RegistrationAttempt>,
    /// The client that its heartbeats come from.
    pub(crate) client: Option<ClientKey>,
    /// Its last heartbeat.
    pub(crate) heartbeat: Option<LastHeartbeat>,
    /// What it is, according to the last answer of a controller, its own request to shut down, or the metadata log.
    pub(crate) status: BrokerStatus,
    /// The last answer without an error to a heartbeat, and its time.
    pub(crate) last_heartbeat_response: Option<(PduId, Timestamp)>,
    /// The last time that an answer left it unfenced.
    pub(crate) running_at: Option<Timestamp>,
    /// Set if the broker is fenced and not shutting down.
    pub(crate) fenced: Option<FencedPeriod>,
    /// The first heartbeat with a request to shut down, if that is still pending.
    pub(crate) shutting_down: Option<(PduId, Timestamp)>,
    /// The epoch in which it was allowed to shut down, and the response that allowed it.
    pub(crate) shutdown_granted: Option<(i64, PduId)>,
    /// The failed log directories in the last heartbeat.
    pub(crate) offline_directories: Directories,
    /// The log directories of its last accepted registration.
    pub(crate) directories: Directories,
}

impl Broker {
    /// Changes the state, as an answer of a controller or the broker itself says.
    pub(crate) fn set_status(&mut self, standing: BrokerStatus) -> Option<BrokerChange> {
        let before = std::mem::replace(&mut self.status, standing);
        match standing {
            _ if before == standing => None,
            BrokerStatus::Fenced | BrokerStatus::CatchingUp if before == BrokerStatus::Running => {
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

    /// Changes the state, as a record of the metadata log says. Returns whether that is news. Replicas may read a record late, when
    /// heartbeats have told more. That a broker is fenced is a part of its shutdown.
    pub(crate) fn set_status_from_log(&mut self, standing: BrokerStatus, offset: i64) -> bool {
        let is_late = self
            .heartbeat
            .is_some_and(|beat| offset <= beat.history.last.offset.max(beat.history.last.epoch));
        let is_leaving =
            matches!(self.status, BrokerStatus::ShuttingDown | BrokerStatus::Gone) && standing == BrokerStatus::Fenced;
        !is_late && !is_leaving && std::mem::replace(&mut self.status, standing) != standing
    }

    /// The response that allowed the registered process to shut down. Its session may not end at once (Kafka 4.1 and later).
    pub(crate) fn shutdown_response(&self) -> Option<PduId> {
        let epoch = self.accepted?.epoch;
        self.shutdown_granted
            .filter(|(left, _)| *left == epoch)
            .map(|(_, answer)| answer)
    }

    /// Whether the registered process may still be alive: its session has not timed out, and it has not shut down.
    pub(crate) fn may_be_alive(&self, now: Timestamp, session: TimeDelta) -> bool {
        let beats = self
            .accepted
            .zip(self.heartbeat)
            .filter(|(accepted, beat)| accepted.epoch == beat.history.last.epoch);
        self.shutdown_response().is_none() && beats.is_some_and(|(_, beat)| now - beat.history.last.time < session)
    }

    /// The last heartbeat of the registered process, if it was sent after another process had tried to use the same broker id.
    /// In that case, both processes are running.
    pub(crate) fn heartbeat_despite_duplicate(&self) -> Option<LastHeartbeat> {
        let accepted = self.accepted?;
        let last = self.last_attempt?;
        let is_other = accepted.incarnation != last.incarnation;
        self.heartbeat.filter(|beat| {
            let last_beat = beat.history.last;
            is_other && last_beat.epoch == accepted.epoch && last_beat.time > last.first_time
        })
    }
}

/// The state of a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum BrokerStatus {
    /// Nothing is known yet.
    #[default]
    Unknown,
    /// It is registered but may not serve clients.
    Fenced,
    /// It is fenced and still reads the metadata log.
    CatchingUp,
    /// It is unfenced and serves clients.
    Running,
    /// It has requested a controlled shutdown.
    ShuttingDown,
    /// It has shut down, was unregistered, or has sent no heartbeat for longer than the session timeout.
    Gone,
}

impl BrokerStatus {
    /// Its name.
    pub(crate) const fn name(self) -> &'static str {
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

/// A node that reads the metadata log but has sent neither a registration nor a heartbeat.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogReader {
    /// The first successful response to the node.
    pub(crate) first: PduId,
    /// The time of that response.
    pub(crate) began: Timestamp,
}

/// The placeholders for the unknown cluster of a broker's heartbeats. There is one for each connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlaceholderClusters {
    pub(crate) newest: Name,
    pub(crate) is_only: bool,
}
