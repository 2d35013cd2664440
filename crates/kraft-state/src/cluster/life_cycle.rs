//! The life cycle of a broker id, across its processes and connections.
//!
//! A `Broker` only exists if its requests were captured, and there is one for each connection while the cluster is
//! unknown. A life cycle also follows the brokers that only the metadata log shows.

use kraft_protocol::util::{BoundedMap, PduRef, Timestamp};
use smallvec::SmallVec;

use super::broker::BrokerStatus;
use crate::cluster::key::NodeId;
use crate::thresholds::FAILED_START;

/// The maximum number of brokers that are followed. The largest clusters have some hundreds.
pub const MAX_LIFE_CYCLES: usize = 2000;
/// The number of incarnations that are remembered for each broker. Its request and its record show the same start.
const MAX_INCARNATIONS: usize = 4;

/// The number of planned restarts that are remembered for each broker. An upgrade takes two or three.
const MAX_RESTARTS: usize = 8;

/// The life cycle of each broker.
pub(crate) type LifeCycles = BoundedMap<NodeId, LifeCycle, MAX_LIFE_CYCLES>;

/// The unfencing of a broker.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Unfencing {
    /// The PDU that shows it.
    pub at: PduRef,
    /// The start of the outage that it ends; `None` unless the broker was fenced while it was running.
    pub down_since: Option<PduRef>,
}

/// A controlled shutdown after which the broker has come back.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PlannedRestart {
    /// The start of the shutdown, at which the broker hands its partitions over.
    pub began: Timestamp,
    /// The unfencing of the next process.
    pub ended: Timestamp,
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

/// The life cycle of one broker.
#[derive(Debug)]
pub struct LifeCycle {
    /// The status. A broker that is catching up counts as fenced.
    pub status: BrokerStatus,
    /// The first PDU that shows the status.
    pub since: PduRef,
    /// The last PDU that shows the status.
    pub confirmed: PduRef,
    /// Whether the broker is fenced, and was running until then.
    pub is_down: bool,
    /// The unfencing of a new process that has not yet shown that it goes on running.
    pub fresh_start: Option<Unfencing>,
    /// The start of a controlled shutdown, until the broker is unfenced again.
    pub shutdown_at: Option<Timestamp>,
    /// The latest planned restarts, oldest first.
    pub restarts: Vec<PlannedRestart>,
    /// The time of its registration, if it was the first broker of a new cluster.
    pub first_start: Option<Timestamp>,
    /// The offset in the metadata log that the broker had reached at its last heartbeat.
    pub(crate) reached_offset: i64,
    /// Whether the broker has registered and has not been unfenced since.
    is_starting: bool,
    incarnations: SmallVec<[[u8; 16]; 1]>,
}

impl LifeCycle {
    /// Starts the life cycle of a broker that is first seen in this PDU.
    pub(crate) fn new(at: PduRef) -> LifeCycle {
        LifeCycle {
            status: BrokerStatus::Unknown,
            since: at,
            confirmed: at,
            is_down: false,
            fresh_start: None,
            shutdown_at: None,
            restarts: Vec::new(),
            first_start: None,
            reached_offset: 0,
            is_starting: false,
            incarnations: SmallVec::new(),
        }
    }

    /// Applies an accepted registration. Returns `None` if the process is known.
    pub(crate) fn on_registration(&mut self, incarnation: [u8; 16], at: PduRef) -> Option<LifeCycleSteps> {
        if self.incarnations.contains(&incarnation) {
            return None;
        }
        if self.incarnations.len() == MAX_INCARNATIONS {
            self.incarnations.remove(0);
        }
        self.incarnations.push(incarnation);
        self.is_starting = true;
        Some(LifeCycleSteps {
            has_registered: true,
            ..self.enter(BrokerStatus::Fenced, at)
        })
    }

    /// Applies the status that a heartbeat or a record shows. Returns `None` if it says nothing new.
    pub(crate) fn on_status(&mut self, status: BrokerStatus, at: PduRef) -> Option<LifeCycleSteps> {
        let previous = self.status;
        let is_just_unfenced = self.is_just_unfenced(at);
        match status {
            // Both a record and a heartbeat response show the same unfencing.
            BrokerStatus::Running if is_just_unfenced => None,
            BrokerStatus::Running => Some(self.on_unfenced(at)),
            BrokerStatus::ShuttingDown if is_just_unfenced => {
                let aborted_start = self.fresh_start.take();
                Some(LifeCycleSteps {
                    aborted_start,
                    ..self.enter(status, at)
                })
            }
            BrokerStatus::Gone => Some(self.enter(status, at)),
            _ if previous.is_stopping() => Some(self.enter(previous, at)),
            BrokerStatus::ShuttingDown => {
                self.on_shutdown_request(at);
                Some(self.enter(status, at))
            }
            _ => {
                let steps = self.enter(BrokerStatus::Fenced, at);
                self.is_down |= previous == BrokerStatus::Running;
                Some(steps)
            }
        }
    }

    /// Notes the start of a controlled shutdown. That of a broker which is not running anyway is no planned one.
    pub(crate) fn on_shutdown_request(&mut self, at: PduRef) {
        if matches!(self.status, BrokerStatus::Running | BrokerStatus::Unknown) {
            self.shutdown_at.get_or_insert(at.time);
        }
    }

    /// Applies a record that fences the broker.
    pub(crate) fn on_fencing_record(&mut self, at: PduRef) -> Option<LifeCycleSteps> {
        match self.status {
            BrokerStatus::ShuttingDown => return self.on_status(BrokerStatus::Gone, at),
            // Only a running broker can be fenced by a record.
            BrokerStatus::Unknown => self.status = BrokerStatus::Running,
            _ => {}
        }
        self.on_status(BrokerStatus::Fenced, at)
    }

    /// Whether the broker has started, and was unfenced a moment before `now`.
    pub(crate) fn is_just_unfenced(&self, now: PduRef) -> bool {
        self.fresh_start
            .is_some_and(|start| now.time - start.at.time < FAILED_START)
    }

    fn on_unfenced(&mut self, at: PduRef) -> LifeCycleSteps {
        let down_since = if self.is_down { Some(self.since) } else { None };
        let unfencing = Some(Unfencing { at, down_since });
        let mut steps = self.enter(BrokerStatus::Running, at);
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
        if self.status != status {
            self.status = status;
            self.since = at;
            self.is_down = false;
        }
        self.confirmed = at;
        LifeCycleSteps {
            completed_start: self.fresh_start.take(),
            is_running: status == BrokerStatus::Running,
            ..LifeCycleSteps::default()
        }
    }
}
