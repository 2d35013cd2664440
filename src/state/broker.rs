//! What is known about a broker: its registrations and heartbeats.

use super::changes::BrokerChange;
use super::pulse::Heartbeats;
use crate::bytes::name::Name;
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::time::{Span, Timestamp};
use crate::facts::client::ClientKey;
use crate::facts::registration::{Directories, Origin};

/// An accepted registration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Accepted {
    /// The request.
    pub(crate) request: PduId,
    /// The response.
    pub(crate) response: PduId,
    /// The incarnation id of the broker.
    pub(crate) incarnation: [u8; 16],
    /// The new broker epoch.
    pub(crate) epoch: i64,
    /// Where it came from.
    pub(crate) origin: Origin,
}

/// The last attempt to register.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    /// The request.
    pub(crate) request: PduId,
    /// When it was sent.
    pub(crate) time: Timestamp,
    /// The incarnation id of the broker.
    pub(crate) incarnation: [u8; 16],
    /// The first attempt of its series.
    pub(crate) first: PduId,
    /// The time of that.
    pub(crate) began: Timestamp,
    /// The number of earlier attempts in its series, up to 255.
    pub(crate) retries: u8,
    /// Whether it was accepted.
    pub(crate) accepted: bool,
    /// The connection.
    pub(crate) connection: ConnectionId,
    /// Where it came from.
    pub(crate) origin: Origin,
    /// The error code in the response, if there is one.
    pub(crate) error: Option<i64>,
}

/// The last heartbeat of a broker, with what is known about earlier ones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastHeartbeat {
    /// The request.
    pub(crate) request: PduId,
    /// The intervals of the heartbeats.
    pub(crate) pulse: Heartbeats,
}

/// A period during which a broker stays fenced.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fenced {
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
    pub(crate) accepted: Option<Accepted>,
    /// Its last attempt to register.
    pub(crate) last: Option<Attempt>,
    /// The last attempt of the previous incarnation that tried to register.
    pub(crate) earlier: Option<Attempt>,
    /// The client that its heartbeats come from.
    pub(crate) client: Option<ClientKey>,
    /// Its last heartbeat.
    pub(crate) heartbeat: Option<LastHeartbeat>,
    /// What it is, according to the last answer of a controller, its own request to shut down, or the metadata log.
    pub(crate) standing: Standing,
    /// The last answer without an error to a heartbeat, and its time.
    pub(crate) answered: Option<(PduId, Timestamp)>,
    /// The last time that an answer left it unfenced.
    pub(crate) running_at: Option<Timestamp>,
    /// Set if the broker is fenced and not shutting down.
    pub(crate) fenced: Option<Fenced>,
    /// The first heartbeat with a request to shut down, if that is still pending.
    pub(crate) shutting_down: Option<(PduId, Timestamp)>,
    /// The epoch in which it was allowed to shut down, and the response that allowed it.
    pub(crate) left: Option<(i64, PduId)>,
    /// The failed log directories in the last heartbeat.
    pub(crate) failed: Directories,
    /// The log directories of its last accepted registration.
    pub(crate) directories: Directories,
}

impl Broker {
    /// Changes the state, as an answer of a controller or the broker itself says.
    pub(crate) fn enter(&mut self, standing: Standing) -> Option<BrokerChange> {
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
    pub(crate) fn follow_log(&mut self, standing: Standing, offset: i64) -> bool {
        let is_late = self.heartbeat.is_some_and(|beat| offset <= beat.pulse.last.offset.max(beat.pulse.last.epoch));
        let is_leaving =
            matches!(self.standing, Standing::ShuttingDown | Standing::Gone) && standing == Standing::Fenced;
        !is_late && !is_leaving && std::mem::replace(&mut self.standing, standing) != standing
    }

    /// The response that allowed the registered process to shut down. Its session may not end at once (Kafka 4.1 and later).
    pub(crate) fn shut_down(&self) -> Option<PduId> {
        let epoch = self.accepted?.epoch;
        self.left.filter(|(left, _)| *left == epoch).map(|(_, answer)| answer)
    }

    /// Whether the registered process may still be alive: its session has not timed out, and it has not shut down.
    pub(crate) fn may_live(&self, now: Timestamp, session: Span) -> bool {
        let beats =
            self.accepted.zip(self.heartbeat).filter(|(accepted, beat)| accepted.epoch == beat.pulse.last.epoch);
        self.shut_down().is_none() && beats.is_some_and(|(_, beat)| now - beat.pulse.last.time < session)
    }

    /// The last heartbeat of the registered process, if it was sent after another process had tried to use the same broker id.
    /// In that case, both processes are running.
    pub(crate) fn rival_heartbeat(&self) -> Option<LastHeartbeat> {
        let (accepted, last) = (self.accepted?, self.last?);
        let is_other = accepted.incarnation != last.incarnation;
        self.heartbeat.filter(|beat| {
            let last_beat = beat.pulse.last;
            is_other && last_beat.epoch == accepted.epoch && last_beat.time > last.began
        })
    }
}

/// The state of a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Standing {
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

impl Standing {
    /// Its name.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Standing::Unknown => "unknown",
            Standing::Fenced => "fenced",
            Standing::CatchingUp => "catching up",
            Standing::Running => "running",
            Standing::ShuttingDown => "shutting down",
            Standing::Gone => "gone",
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
pub(super) struct UnknownClusters {
    pub(crate) newest: Name,
    pub(crate) is_only: bool,
}
