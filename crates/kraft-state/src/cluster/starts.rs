//! The starts of a broker, and the stage that each of them has reached.
//!
//! The stages follow Kafka's `BrokerServer.startup`: a broker registers, catches up with the metadata log, loads its logs
//! while it asks to stay fenced, is unfenced, and only then opens its listeners.

use kraft_protocol::util::{PduRef, Timestamp};
use smallvec::{SmallVec, smallvec};

use crate::facts::{HeartbeatRequest, HeartbeatResponse};
use crate::occurrences::Occurrences;
use crate::thresholds::{FAILED_START, WINDOW};

/// The number of starts whose stages are stored.
const MAX_STAGES: usize = 4;

/// The last stage in which a broker process was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartStage {
    /// The registration was accepted, and no heartbeat has had a response.
    Registered,
    /// The broker reads the metadata log.
    CatchingUp,
    /// The broker has caught up, and asks to stay fenced (`BrokerState.RECOVERY`).
    Recovering,
    /// The broker was unfenced.
    Running,
    /// The broker has requested a controlled shutdown right after it was unfenced.
    StoppedAtOnce,
    /// The broker has requested a controlled shutdown at any other time.
    Stopped,
}

/// Consecutive starts of a broker, none of which has led to a long run or to a regular shutdown, except for the last.
#[derive(Clone, Debug)]
pub struct StartSeries {
    /// The response that accepted the registration of each process.
    pub registrations: Occurrences<PduRef>,
    /// The stages of the last starts, oldest first. Never empty.
    pub stages: SmallVec<[StartStage; MAX_STAGES]>,
    /// The registrations of those starts.
    pub last_registrations: Vec<PduRef>,
    /// The time at which the last process was first unfenced.
    unfenced_at: Option<Timestamp>,
}

impl StartSeries {
    /// Returns `previous` with one more start, or a new series if the previous process has done its work.
    pub(crate) fn after(previous: Option<StartSeries>, registration: PduRef) -> StartSeries {
        let Some(mut series) = previous.filter(|series| !series.has_ended(registration.time)) else {
            return StartSeries {
                registrations: Occurrences::once(registration),
                stages: smallvec![StartStage::Registered],
                last_registrations: vec![registration],
                unfenced_at: None,
            };
        };
        if series.stages.len() == MAX_STAGES {
            series.stages.remove(0);
            series.last_registrations.remove(0);
        }
        series.stages.push(StartStage::Registered);
        series.last_registrations.push(registration);
        series.registrations.record(registration);
        series.unfenced_at = None;
        series
    }

    /// Whether the last process was stopped in order, or was unfenced long before `now`.
    pub fn has_ended(&self, now: Timestamp) -> bool {
        match self.stages.last() {
            Some(StartStage::Stopped) => true,
            Some(StartStage::Running) => self.unfenced_at.is_some_and(|at| now - at > WINDOW),
            _ => false,
        }
    }

    /// Records a successful heartbeat of the last process.
    pub(crate) fn record_heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        response: &HeartbeatResponse,
        now: Timestamp,
    ) {
        let Some(stage) = self.stages.last_mut() else { return };
        if matches!(stage, StartStage::StoppedAtOnce | StartStage::Stopped) {
            return;
        }

        if request.wants_shutdown {
            let is_at_once = self.unfenced_at.is_some_and(|at| now - at < FAILED_START);
            *stage = if is_at_once {
                StartStage::StoppedAtOnce
            } else {
                StartStage::Stopped
            };
        } else if matches!(response.is_fenced, Some((false, _))) {
            self.unfenced_at.get_or_insert(now);
            *stage = StartStage::Running;
        } else if self.unfenced_at.is_some() {
            // A later fencing is no part of the start.
        } else if !response.is_caught_up {
            *stage = StartStage::CatchingUp;
        } else if request.wants_fence {
            *stage = StartStage::Recovering;
        }
    }
}
