//! The one function that turns the marks of a component into a status.

use super::marks::{Failure, PastEpisodes, Persistence, SymptomHistory};
use crate::findings::frames::FrameSet;
use crate::net::clock::CaptureClock;
use crate::thresholds::{BRIEF, LONG, REPEATED, STALE};
use crate::util::time::{TimeDelta, Timestamp};

/// The health of a component, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The component does not work at the end of the capture, or has done damage. This is a problem.
    Failing,
    /// The component works badly, or does not work in a way that may be intended. This is a warning.
    Degraded,
    /// The capture does not tell whether the component works, for example because it ends too early. This is a note.
    Unsure,
    /// The component had short episodes, and works again.
    Recovered,
    /// The component was seen working, and nothing else.
    Ok,
}

/// The status of a component with regard to one symptom, and the numbers behind it.
#[derive(Clone, Debug)]
pub(super) struct Judgment {
    /// The status.
    pub(super) status: Status,
    /// The episode that decides the status, or all episodes together.
    pub(super) failure: Failure,
    /// The frames in which the attempts of `failure` have failed.
    pub(super) frames: FrameSet,
    /// The length of that episode, or of the longest one.
    pub(super) length: TimeDelta,
    /// The episodes together, if they decide the status.
    pub(super) past: Option<PastEpisodes>,
    /// Whether the component has the symptom at the end of the capture.
    pub(super) is_ongoing: bool,
}

/// Judges one symptom of a component at the time `now`. Returns `None` if it has only been a normal step.
pub(super) fn judge(
    history: &SymptomHistory,
    has_worked: bool,
    now: Timestamp,
    clock: &CaptureClock,
) -> Option<Judgment> {
    let at_end = history.current.and_then(|episode| {
        let length = episode.length(now, clock);
        let status = status_at_end(&episode, length, has_worked, now)?;
        Some(Judgment {
            status,
            failure: episode,
            frames: history.current_frames.clone(),
            length,
            past: None,
            is_ongoing: true,
        })
    });

    let mut ended = history.clone();
    ended.end(None, clock);
    let over_time = ended.past.map(|past| Judgment {
        status: status_over_time(&past),
        failure: past.total,
        frames: ended.past_frames,
        length: past.longest,
        past: Some(past),
        is_ongoing: at_end.is_some(),
    });
    [at_end, over_time]
        .into_iter()
        .flatten()
        .min_by_key(|judgment| judgment.status)
}

/// The status for an episode that has not ended. Returns `None` if it says nothing about the end of the capture.
fn status_at_end(episode: &Failure, length: TimeDelta, has_worked: bool, now: Timestamp) -> Option<Status> {
    let has_never_worked = !has_worked && episode.attempts >= REPEATED;
    let is_stale = episode.persistence == Persistence::Transient && now - episode.last.at.time > STALE;
    if length < episode.grace || (is_stale && !has_never_worked) {
        return None;
    }

    let is_beyond_retries = matches!(episode.persistence, Persistence::Final | Persistence::Damage);
    let is_failing = is_beyond_retries || length >= LONG || (has_never_worked && length >= BRIEF);
    let status = if episode.is_uncertain {
        Status::Unsure
    } else if is_failing && !episode.may_be_intended {
        Status::Failing
    } else if is_failing || length >= BRIEF || has_never_worked {
        Status::Degraded
    } else {
        Status::Unsure
    };
    Some(status)
}

/// The status for all episodes together.
fn status_over_time(past: &PastEpisodes) -> Status {
    if !past.total.is_uncertain && (past.is_recurring || past.longest >= LONG) {
        Status::Degraded
    } else if past.recovered_at.is_some() {
        Status::Recovered
    } else {
        Status::Unsure
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::marks::{Sighting, Symptoms};
    use crate::diagnosis::symptom::Symptom;
    use crate::util::pdu::FrameRef;

    fn at(seconds: i64) -> Sighting {
        let time = Timestamp::from_secs(seconds);
        FrameRef { frame: 1, time }.into()
    }

    fn attempt(seconds: i64) -> Failure {
        Failure::new(Symptom::ClosedEarly, at(seconds))
    }

    /// The status at the second `now`, after episodes that each have failures and, unless it is `None`, a recovery.
    fn status_after(episodes: &[(Vec<Failure>, Option<i64>)], has_worked: bool, now: i64) -> Option<Status> {
        let clock = CaptureClock::default();
        let mut symptoms = Symptoms::default();
        for (failures, recovery) in episodes {
            for failure in failures {
                symptoms.add(*failure, &clock);
            }
            if let Some(second) = recovery {
                symptoms.0[0].end(Some(at(*second)), &clock);
            }
        }
        let judgment = judge(&symptoms.0[0], has_worked, Timestamp::from_secs(now), &clock);
        judgment.map(|judgment| judgment.status)
    }

    fn attempts(seconds: std::ops::RangeInclusive<i64>) -> Vec<Failure> {
        seconds.map(attempt).collect()
    }

    #[test]
    fn the_status_gets_worse_the_longer_an_episode_lasts() {
        let after = |seconds| status_after(&[(attempts(0..=seconds), None)], true, seconds);
        assert_eq!(
            [after(4), after(5), after(19), after(20)],
            [Status::Unsure, Status::Degraded, Status::Degraded, Status::Failing].map(Some)
        );
    }

    #[test]
    fn a_component_that_has_never_worked_gets_less_patience() {
        let after = |seconds| status_after(&[(attempts(0..=seconds), None)], false, 100);
        assert_eq!(
            [after(1), after(2), after(5)],
            [Status::Unsure, Status::Degraded, Status::Failing].map(Some)
        );
    }

    #[test]
    fn what_may_be_intended_is_never_failing() {
        let paused = attempt(0).lasting(Persistence::Held).may_be_intended(true);
        assert_eq!(status_after(&[(vec![paused], None)], true, 600), Some(Status::Degraded));
    }

    #[test]
    fn a_normal_step_does_not_count() {
        let joining = attempt(0).lasting(Persistence::Held).normal_for(BRIEF);
        assert_eq!(status_after(&[(vec![joining], None)], true, 4), None);
        assert_eq!(status_after(&[(vec![joining], None)], true, 20), Some(Status::Failing));
    }

    #[test]
    fn damage_is_not_forgotten() {
        let loss = attempt(0).lasting(Persistence::Damage);
        assert_eq!(status_after(&[(vec![loss], Some(1))], true, 600), Some(Status::Failing));
    }

    #[test]
    fn episodes_only_add_up_within_the_window() {
        let restarts = |period: i64| {
            let restart = |index: i64| (vec![attempt(index * period).setback()], Some(index * period + 1));
            status_after(&Vec::from_iter((0..50).map(restart)), true, 50 * period)
        };
        assert_eq!(
            [restarts(100), restarts(200)],
            [Status::Degraded, Status::Recovered].map(Some)
        );
    }
}
