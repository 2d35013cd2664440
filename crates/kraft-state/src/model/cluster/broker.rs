//! The state of a broker, combined from its registrations, its heartbeats and the metadata log (KIP-631).

use kraft_protocol::util::{ConnectionId, Endpoint, PduId, PduRef, TimeDelta, Timestamp};
use smallvec::SmallVec;

use super::heartbeat::HeartbeatHistory;
use crate::facts::{ClientKey, Directories, RegistrationOrigin};
use crate::model::ids::ProcessId;
use crate::model::occurrences::Occurrences;

/// A controlled shutdown after which the broker has come back.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PlannedRestart {
    /// The start of the shutdown, at which the broker hands its partitions over.
    pub began: Timestamp,
    /// The unfencing of the next process.
    pub ended: Timestamp,
}

/// The unfencing of a broker.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Unfencing {
    /// The PDU that shows it.
    pub at: PduRef,
    /// The start of the outage that it ends; `None` unless the broker was fenced while it was running.
    pub down_since: Option<PduRef>,
    /// The end of the previous process, if that has disconnected without a controlled shutdown.
    pub crashed_at: Option<PduRef>,
}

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

/// A registration record of the metadata log.
#[derive(Clone, Copy, Debug)]
pub struct LoggedRegistration {
    /// The incarnation id of the broker.
    pub incarnation: [u8; 16],
    /// The broker epoch.
    pub epoch: i64,
    /// The first listener.
    pub listener: Endpoint,
    /// The PDU with the record.
    pub pdu: PduId,
}

/// The last heartbeat of a broker, with what is known about earlier ones.
#[derive(Clone, Copy, Debug)]
pub struct LastHeartbeat {
    /// The PDU with the request.
    pub request: PduId,
    /// The connection of the request.
    pub(crate) connection: ConnectionId,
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

/// The state of one broker id in one cluster, across its processes and connections.
#[derive(Clone, Debug, Default)]
pub struct Broker {
    /// The recent processes, oldest first.
    pub(super) processes: SmallVec<ProcessId, 2>,
    /// The status according to the last controller response or metadata record.
    pub status: BrokerStatus,
    /// The PDUs that show the status. `None` if it is only known from records that were written before the capture.
    pub seen: Option<Occurrences<PduRef>>,
    /// Whether the broker is fenced, and was running until then.
    pub is_down: bool,
    /// Whether the broker has registered and has not been unfenced since.
    pub(crate) is_starting: bool,
    /// Whether a listener of the broker has responded since it has registered, so that its start has not failed.
    pub(crate) has_responded: bool,
    /// The unfencing of a new process that has not yet shown that it goes on running.
    pub fresh_start: Option<Unfencing>,
    /// The start of a controlled shutdown, until the broker is unfenced again.
    pub shutdown_at: Option<Timestamp>,
    /// The frame in which the running broker closed its heartbeat connection, paired with the PDU of its last
    /// heartbeat. Cleared if that process turns out to be still alive, or when the broker is next unfenced.
    pub disconnected: Option<PduRef>,
    /// The latest planned restarts, oldest first.
    pub restarts: Vec<PlannedRestart>,
    /// The accepted registrations in the current series of restarts. A new series begins after a process that has shut
    /// down in an orderly way or has run for a long time (see `BrokerProcess::has_done_its_work`).
    pub starts: Option<Occurrences<PduRef>>,
    /// The time of its registration, if it was the first broker of a new cluster.
    pub first_start: Option<Timestamp>,

    /// The last registration in the metadata log, unless the broker was unregistered since.
    pub logged: Option<LoggedRegistration>,
    /// The PDU with its last new registration in the metadata log, also if it was unregistered since.
    pub registration_record: Option<PduId>,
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
    /// The latest heartbeats, if they have equal gaps and the metadata log has fenced the broker in each gap.
    pub evenly_late_heartbeats: Option<Box<Occurrences<PduRef>>>,
    /// The log directories in the last accepted registration.
    pub(crate) directories: Directories,
}

impl Broker {
    /// The status, including a shutdown that the broker has requested and the controller has not yet confirmed.
    pub fn announced_status(&self) -> BrokerStatus {
        if self.shutting_down.is_some() && self.status != BrokerStatus::Gone {
            BrokerStatus::ShuttingDown
        } else {
            self.status
        }
    }

    /// Whether the broker's own messages are newer than the metadata record at `offset`. A node may fetch a record late.
    pub(crate) fn is_newer_than_record(&self, offset: i64) -> bool {
        self.heartbeat
            .is_some_and(|heartbeat| heartbeat.history.last.is_newer_than_record(offset))
            || self.accepted.is_some_and(|accepted| offset <= accepted.epoch)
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
    /// The broker has shut down or was unregistered, or a newer process has replaced this one. An expired session does
    /// not set this status (see `ProcessStatus::SessionEnded`).
    Gone,
}

impl BrokerStatus {
    /// Whether the broker is fenced, whether or not it has caught up.
    pub const fn is_fenced(self) -> bool {
        matches!(self, BrokerStatus::Fenced | BrokerStatus::CatchingUp)
    }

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
