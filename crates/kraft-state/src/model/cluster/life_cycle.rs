//! The transitions between the statuses of a broker. They are driven both by the broker's own messages and by the
//! records of the metadata log.

use kraft_protocol::util::PduRef;

use super::broker::{Broker, BrokerStatus, PlannedRestart, Unfencing};
use crate::model::occurrences::Occurrences;
use crate::thresholds::FAILED_START;

/// The number of planned restarts that are remembered for each broker. An upgrade takes two or three.
const MAX_RESTARTS: usize = 8;

/// Something that a message or a metadata record shows about a broker.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BrokerEvent {
    /// The controller has accepted the process with this incarnation id.
    Registered([u8; 16]),
    /// A heartbeat asks for a controlled shutdown.
    ShutdownRequested,
    /// A record fences the broker, which is also the last step of a controlled shutdown.
    FencedInLog,
    /// A heartbeat response or another record shows this status.
    Status(BrokerStatus),
}

/// The steps of a life cycle that one message or record shows.
#[derive(Clone, Copy, Debug, PartialEq, Default)]
pub struct LifeCycleSteps {
    /// The unfencing of a new process that has gone on running.
    pub completed_start: Option<Unfencing>,
    /// The unfencing of a new process that has requested a shutdown at once.
    pub aborted_start: Option<Unfencing>,
    /// The unfencing of a process that is not new.
    pub resumed: Option<Unfencing>,
    /// The restart that an unfencing completes.
    pub(crate) restart: Option<PlannedRestart>,
    /// Whether a new process has registered.
    pub has_registered: bool,
    /// Whether the broker is unfenced.
    pub is_running: bool,
}

impl Broker {
    /// Applies an event of the capture. Returns `None` if it says nothing new.
    pub(crate) fn apply(&mut self, event: BrokerEvent, at: PduRef) -> Option<LifeCycleSteps> {
        use BrokerEvent::{FencedInLog, Registered, ShutdownRequested, Status};
        use BrokerStatus::{Fenced, Gone, Running, ShuttingDown, Unknown};

        let previous = self.status;
        let is_just_unfenced = self
            .fresh_start
            .is_some_and(|start| at.time - start.at.time < FAILED_START);
        match event {
            Registered(incarnation) => self.on_registered(incarnation, at),
            // Both a record and a heartbeat response show the same unfencing.
            Status(Running) if is_just_unfenced => None,
            Status(Running) => Some(self.on_unfenced(at)),
            ShutdownRequested | Status(ShuttingDown) if is_just_unfenced && !self.has_responded => {
                Some(LifeCycleSteps {
                    aborted_start: self.fresh_start.take(),
                    ..self.enter(ShuttingDown, at)
                })
            }
            // The record that fences the broker may come before the response.
            ShutdownRequested => {
                self.begin_shutdown(at);
                None
            }
            Status(ShuttingDown) if previous != Gone => {
                self.begin_shutdown(at);
                Some(self.enter(ShuttingDown, at))
            }
            Status(ShuttingDown | Gone) => Some(self.enter(Gone, at)),
            FencedInLog if previous.is_stopping() => Some(self.enter(Gone, at)),
            FencedInLog => {
                let steps = self.enter(Fenced, at);
                // Only a running broker can be fenced by a record.
                self.is_down |= matches!(previous, Running | Unknown);
                Some(steps)
            }
            Status(fenced) => {
                let steps = self.enter(fenced, at);
                self.is_down |= previous == Running;
                Some(steps)
            }
        }
    }

    fn on_registered(&mut self, incarnation: [u8; 16], at: PduRef) -> Option<LifeCycleSteps> {
        // A response and a record show the same start, and a running process may update its registration.
        let is_accepted = self.accepted.is_some_and(|known| known.incarnation == incarnation);
        let is_logged = self.seen.is_some() && self.logged.is_some_and(|known| known.incarnation == incarnation);
        if is_accepted || is_logged {
            return None;
        }
        self.is_starting = true;
        self.has_responded = false;
        self.shutting_down = None;
        Some(LifeCycleSteps {
            has_registered: true,
            ..self.enter(BrokerStatus::Fenced, at)
        })
    }

    /// Records the start of a controlled shutdown, unless the broker is known not to be running. In that case, the
    /// shutdown does not begin a planned restart.
    fn begin_shutdown(&mut self, at: PduRef) {
        if self.status == BrokerStatus::Running || self.seen.is_none() {
            self.shutdown_at.get_or_insert(at.time);
        }
    }

    fn on_unfenced(&mut self, at: PduRef) -> LifeCycleSteps {
        let down_since = if self.is_down {
            self.seen.map(|seen| seen.first)
        } else {
            None
        };
        let disconnected = self.disconnected.take();
        let is_unplanned = self.is_starting && self.shutdown_at.is_none();
        let crashed_at = if is_unplanned { disconnected } else { None };
        let unfencing = Some(Unfencing {
            at,
            down_since,
            crashed_at,
        });
        let mut steps = self.enter(BrokerStatus::Running, at);
        self.shutting_down = None;
        let shutdown_at = self.shutdown_at.take();
        if !std::mem::take(&mut self.is_starting) {
            steps.resumed = unfencing;
            return steps;
        }

        self.fresh_start = unfencing;
        steps.restart = shutdown_at.map(|began| PlannedRestart { began, ended: at.time });
        self.restarts.extend(steps.restart);
        if self.restarts.len() > MAX_RESTARTS {
            self.restarts.remove(0);
        }
        steps
    }

    /// Sets or confirms the status, which completes a fresh start.
    fn enter(&mut self, status: BrokerStatus, at: PduRef) -> LifeCycleSteps {
        let stays_fenced = self.status.is_fenced() && status.is_fenced();
        if self.status != status && !stays_fenced {
            self.seen = None;
            self.is_down = false;
        }
        self.status = status;
        self.seen = Some(Occurrences::after(self.seen, at));
        LifeCycleSteps {
            completed_start: self.fresh_start.take(),
            is_running: status == BrokerStatus::Running,
            ..LifeCycleSteps::default()
        }
    }
}
