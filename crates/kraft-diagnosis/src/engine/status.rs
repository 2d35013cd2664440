//! The one function that turns the episodes of a symptom into a status.

use std::sync::Arc;

use kraft_net::CaptureClock;
use kraft_protocol::util::{TimeDelta, Timestamp};
use kraft_state::State;
use kraft_state::thresholds::{LATE_RESPONSE, LONG_AGO, MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME, REPEATED};

use super::episode::Episode;
use super::failure::Failure;
use super::failure_kind::Persistence;
use super::recurrence::PastEpisodes;
use crate::say;
use crate::vocabulary::circumstance::Effect;
use crate::vocabulary::component::Status;
use crate::vocabulary::period::{EntryState, Period};
use crate::vocabulary::repeat::Repeat;
use crate::vocabulary::rule::{Blame, RuleRole};
use crate::vocabulary::sentence::{Argument, Extent, measured, seconds};

/// The status of a component with regard to one symptom, and the numbers behind it.
#[derive(Clone, Debug)]
pub(crate) struct Judgment {
    pub(crate) status: Status,
    /// The episode that decides the status, or all episodes together.
    pub(crate) episode: Arc<Episode>,
    /// The length of that episode, or of the longest one.
    pub(crate) length: TimeDelta,
    /// Whether the component has the symptom at the end of the capture.
    pub(crate) is_ongoing: bool,
}

impl Judgment {
    /// Whether the symptom is worth an entry. A brief transient failure is not.
    pub(crate) fn is_notable(&self) -> bool {
        let min_length = if self.episode.failure.kind.is_setback() {
            LATE_RESPONSE
        } else {
            MIN_SUSTAINED_TIME
        };
        self.status <= Status::Warning
            || self.length >= min_length
            || self.episode.failure.persistence() != Persistence::Transient
    }

    /// The time from the first failure to the last evidence. A state that is still held lasts until the end of the capture.
    pub(crate) fn period(&self, state: &State) -> Period {
        let episode = &self.episode;
        let extent = episode.extent();
        if episode.failure.outlasts(state.now) {
            Period::between(extent.first, state.latest_frame())
        } else if self.is_ongoing && episode.failure.is_held() && episode.recovered_at().is_none() {
            Period::between(extent.first, episode.judged_at(state))
        } else {
            extent
        }
    }

    /// What is known about the end of a problem whose `latest` period the report shows. Only that period can make it
    /// ongoing, so the state and the times of an entry agree.
    pub(crate) fn entry_state(&self, latest: Period, now: Timestamp) -> EntryState {
        let failure = &self.episode.failure;
        let may_go_on = self.is_ongoing && self.status != Status::Resolved;
        let is_done = failure.persistence() == Persistence::Damage && failure.attempts == 1 && !failure.is_held();
        if may_go_on && latest.reaches(now) && !is_done {
            EntryState::Ongoing
        } else if !may_go_on && self.episode.recovered_at().is_some() {
            EntryState::Ended
        } else {
            EntryState::LastSeen
        }
    }

    /// The words or the number for a placeholder.
    pub(crate) fn extent(&self, extent: Extent) -> Argument {
        let attempts = self.episode.failure.attempts;
        let span = seconds(self.episode.failure.seen().duration());
        let length = seconds(self.length);
        let episodes = self.episode.past.as_ref().map_or(1, |past| past.count);
        let [first, last] = [self.episode.failure.first, self.episode.failure.last].map(|end| end.at.time);
        match extent {
            Extent::HowOften if attempts == 1 => say!("once").into(),
            Extent::HowOften if matches!(span, Argument::Measure(0)) => {
                say!("{times} times within a second", times = measured(attempts)).into()
            }
            Extent::HowOften if self.episode.failure.kind.repeat().is_some() => say!(
                "{times} times in {seconds} s (every {interval})",
                times = measured(attempts),
                seconds = span,
                interval = Argument::Time(self.episode.failure.seen().mean_interval())
            )
            .into(),
            Extent::HowOften => say!(
                "{times} times in {seconds} s",
                times = measured(attempts),
                seconds = span
            )
            .into(),
            Extent::HowLong | Extent::FromTo if episodes > 1 => say!(
                "{times} times in {seconds} s, for up to {longest} s",
                times = measured(episodes),
                seconds = span,
                longest = length
            )
            .into(),
            Extent::HowLong if self.is_ongoing => say!("for the last {seconds} s", seconds = length).into(),
            Extent::HowLong => say!("for {seconds} s", seconds = length).into(),
            Extent::FromTo if first.date_time().date() != last.date_time().date() => self.extent(Extent::HowLong),
            Extent::FromTo => say!(
                "from {start} to {end} UTC",
                start = Argument::Clock(first),
                end = Argument::Clock(last)
            )
            .into(),
            Extent::InCommon => self
                .episode
                .failure
                .kind
                .repeat()
                .and_then(Repeat::describe_common)
                .into(),
            Extent::Seconds => length,
            Extent::Span => span,
            Extent::LastFor if attempts == 1 => say!("for").into(),
            Extent::LastFor => say!("the last time for").into(),
        }
    }
}

/// Judges the open and the past episodes with one key at the time `now`. Returns `None` if there has only been a normal step.
pub(crate) fn judge(
    open: Option<&Arc<Episode>>,
    past: Option<&Arc<Episode>>,
    has_worked: bool,
    now: Timestamp,
    clock: &CaptureClock,
) -> Option<Judgment> {
    // A repeat is no failed attempt, and a loop has its own evidence of progress.
    let has_worked = has_worked
        || open
            .or(past)
            .is_some_and(|episode| episode.failure.kind.repeat().is_some());
    // A client that has stopped coming back may work at the broker to which it was sent.
    let has_worked =
        has_worked || open.is_some_and(|episode| episode.failure.is_redirect() && episode.failure.is_stale(now));
    let has_worked = has_worked || open.is_some_and(|episode| episode.failure.has(Effect::LastSeen));
    let at_end = open.and_then(|episode| {
        let length = episode.failure.length(now, clock);
        Some(Judgment {
            status: status_at_end(&episode.failure, length, has_worked, now)?,
            episode: Arc::clone(episode),
            length,
            is_ongoing: true,
        })
    });

    let with_open = open
        .filter(|episode| episode.failure.persistence() != Persistence::Damage)
        .and_then(|episode| {
            let length = episode.final_length(None, clock)?;
            let mut total = Episode::clone(past.unwrap_or(episode));
            if past.is_some() {
                total.add_ended(episode, length, None);
            } else {
                total.end(length, None);
            }
            Some(Arc::new(total))
        });
    let over_time = with_open.as_ref().or(past).and_then(|total| {
        let past = total.past.as_ref()?;
        Some(Judgment {
            status: status_over_time(total, past, has_worked, now),
            episode: Arc::clone(total),
            length: past.longest,
            is_ongoing: at_end.is_some()
                || total.failure.outlasts(now)
                || (keeps_recurring(total, now) && !has_faded(&total.failure, has_worked, now)),
        })
    });

    let mut worst = at_end
        .into_iter()
        .chain(over_time)
        .min_by_key(|judgment| judgment.status)?;
    if let RuleRole::Symptom(ceiling) = worst.episode.failure.symptom.role {
        worst.status = worst.status.max(ceiling);
    }
    Some(worst)
}

/// The status for an episode that has not ended. Returns `None` if it says nothing about the end of the capture.
fn status_at_end(episode: &Failure, length: TimeDelta, has_worked: bool, now: Timestamp) -> Option<Status> {
    let has_never_worked = !has_worked && episode.attempts >= REPEATED;
    let is_normal = episode.is_normal_step(length) || episode.is_followed_redirect();
    let has_given_up = has_never_worked && episode.persistence() == Persistence::Transient;
    if is_normal || (episode.is_stale(now) && !has_given_up) {
        return None;
    }

    let is_beyond_retries = matches!(episode.persistence(), Persistence::Final | Persistence::Damage);
    let is_problem =
        is_beyond_retries || length >= MIN_OUTAGE_TIME || (has_never_worked && length >= MIN_SUSTAINED_TIME);
    let status = if episode.is_excused() {
        Status::Note
    } else if is_problem && !episode.is_tolerable() {
        Status::Problem
    } else if is_problem || length >= MIN_SUSTAINED_TIME || has_never_worked {
        Status::Warning
    } else {
        Status::Note
    };
    Some(status)
}

/// The status for all episodes together.
fn status_over_time(sum: &Episode, past: &PastEpisodes, has_worked: bool, now: Timestamp) -> Status {
    let total = &sum.failure;
    let is_unended = (total.fades() || total.has(Effect::LastSeen))
        && total.persistence() == Persistence::Final
        && past.recovered_at.is_none();
    let still_counts = (past.recurring_for.is_some() || is_unended) && !has_faded(total, has_worked, now);
    if !total.is_excused() && !total.is_pause() && (still_counts || past.has_lasted()) {
        Status::Warning
    } else if past.recovered_at.is_some() && !keeps_recurring(sum, now) {
        Status::Resolved
    } else {
        Status::Note
    }
}

/// Whether episodes have come back until the end of the capture, so that the next one was not due yet.
fn keeps_recurring(sum: &Episode, now: Timestamp) -> bool {
    // After a recovery, earlier periods are only a reason to expect another one if they form a series. Those of a
    // consequence such as slowness do not, because each may have another culprit.
    let is_series = sum.parts.len() >= REPEATED as usize && sum.failure.symptom.blame != Blame::Consequence;
    // A setback such as a restart always ends with a recovery. The fault is that it recurs.
    let has_recovered = sum.recovered_at().is_some() && !sum.failure.kind.is_setback();
    let recent = match sum.parts.last() {
        Some(latest) if has_recovered && !is_series => latest,
        _ => sum,
    };
    let count = recent.past.as_ref().map_or(1, |past| past.count);
    let seen = recent.failure.seen();
    count >= REPEATED && now - seen.last.time < seen.duration() / i64::from(count - 1)
}

/// Whether a failure that passes by itself has stopped long ago. For a sender that has never worked, it has not passed.
fn has_faded(episode: &Failure, has_worked: bool, now: Timestamp) -> bool {
    let has_never_worked = episode.persistence() == Persistence::Transient && !has_worked;
    episode.fades() && !has_never_worked && now - episode.last.at.time > LONG_AGO
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::{FrameRef, Name};

    use super::*;
    use crate::engine::Engine;
    use crate::engine::failure_kind::FailureKind;
    use crate::engine::key::Detail;
    use crate::engine::open_episode::{FailureSink, any_of};
    use crate::engine::recorder::Recorder;
    use crate::vocabulary::circumstance::Circumstance;
    use crate::vocabulary::component::Component;
    use crate::vocabulary::finding::{FindingOrigin, Location};
    use crate::vocabulary::rule::Rule;

    static SYMPTOM: Rule = Rule::new("symptom", "", "").problem();
    const GROUP: Component = Component::Group(Name::MIN);

    fn at(seconds: i64) -> Location {
        let time = Timestamp::from_secs(seconds);
        FrameRef { frame: 1, time }.into()
    }

    fn attempt(seconds: i64) -> Failure {
        Failure::new(&SYMPTOM, at(seconds))
    }

    /// The status at the second `now`, after episodes that each have failures and, unless it is `None`, a recovery.
    fn status_after(episodes: &[(Vec<Failure>, Option<i64>)], has_worked: bool, now: i64) -> Option<Status> {
        let state = State::default();
        let mut engine = Engine::default();
        for (failures, recovery) in episodes {
            let origin = FindingOrigin::in_frame(at(recovery.unwrap_or(0)).at, GROUP);
            let mut out = Recorder::new(&mut engine, &state, origin);
            for failure in failures {
                out.failure(GROUP, failure.clone());
            }
            if recovery.is_some() {
                out.recovery(GROUP, Detail::Whole, any_of(&[&SYMPTOM]));
            }
        }
        let judgment = judge(
            engine.open.of(GROUP).first(),
            engine.past.of(GROUP).first(),
            has_worked,
            Timestamp::from_secs(now),
            &state.capture.clock,
        );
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
            [Status::Note, Status::Warning, Status::Warning, Status::Problem].map(Some)
        );
    }

    #[test]
    fn a_component_that_has_never_worked_gets_less_patience() {
        let after = |seconds| status_after(&[(attempts(0..=seconds), None)], false, 100);
        assert_eq!(
            [after(1), after(2), after(5)],
            [Status::Note, Status::Warning, Status::Problem].map(Some)
        );
    }

    #[test]
    fn what_may_be_intended_is_never_a_problem() {
        let paused = attempt(0).lasting(Persistence::Held).given(Circumstance::MayBeIntended);
        assert_eq!(status_after(&[(vec![paused], None)], true, 600), Some(Status::Warning));
    }

    #[test]
    fn slowness_without_further_evidence_only_stays_a_warning_if_it_has_lasted() {
        let statuses = |start| {
            let slow = attempt(20)
                .since(at(start))
                .lasting(Persistence::Final)
                .of_kind(FailureKind::Passing);
            [50, 51, 9000].map(|now| status_after(&[(vec![slow.clone()], None)], true, now))
        };
        assert_eq!(
            statuses(0),
            [Status::Problem, Status::Warning, Status::Warning].map(Some)
        );
        assert_eq!(statuses(1), [Status::Problem, Status::Warning, Status::Note].map(Some));
    }

    #[test]
    fn retriable_blips_only_stay_a_warning_if_they_were_one_for_long() {
        let hours_after = |count: i64| {
            let blip = |index: i64| {
                (
                    vec![attempt(index * 5).of_kind(FailureKind::Passing)],
                    Some(index * 5 + 1),
                )
            };
            status_after(&Vec::from_iter((0..count).map(blip)), true, 9000)
        };
        // The tenth blip makes the warning.
        assert_eq!([13, 14].map(hours_after), [Status::Resolved, Status::Warning].map(Some));
    }

    #[test]
    fn a_normal_step_does_not_count() {
        let joining = attempt(0).lasting(Persistence::Held).normal_for(MIN_SUSTAINED_TIME);
        assert_eq!(status_after(&[(vec![joining.clone()], None)], true, 4), None);
        assert_eq!(status_after(&[(vec![joining], None)], true, 20), Some(Status::Problem));
    }

    /// The status at the last of `count` repeats, which come every `interval` seconds.
    fn status_of_loop(count: i64, interval: i64, has_progress: bool) -> Option<Status> {
        let repeat = |index| {
            let second = index * interval;
            let progress_at = has_progress.then(|| Timestamp::from_secs(second));
            attempt(second).looping(Repeat::new(progress_at))
        };
        let repeats = (0..count).map(repeat).collect();
        status_after(&[(repeats, None)], false, (count - 1) * interval)
    }

    #[test]
    fn a_loop_without_progress_is_a_problem() {
        assert_eq!(status_of_loop(4, 10, false), None);
        assert_eq!(status_of_loop(5, 10, false), Some(Status::Problem));
    }

    #[test]
    fn a_loop_with_progress_is_a_warning_if_it_lasts_and_is_faster_than_cron() {
        assert_eq!(status_of_loop(5, 10, true), Some(Status::Warning));
        assert_eq!(status_of_loop(20, 1, true), None);
        assert_eq!(status_of_loop(20, 60, true), None);
    }

    #[test]
    fn an_earlier_incident_does_not_outweigh_a_recovery() {
        let soon_after = |starts: [i64; 3]| {
            let blips = starts.map(|start| (vec![attempt(start)], Some(start + 1)));
            status_after(&blips, true, 205)
        };
        assert_eq!(soon_after([0, 10, 200]), Some(Status::Resolved));
        assert_eq!(soon_after([180, 190, 200]), Some(Status::Note));
    }

    #[test]
    fn the_period_of_a_failure_is_in_order_if_the_clock_steps_back() {
        assert_eq!(attempt(3).since(at(10)).period().length(), TimeDelta::from_secs(7));
    }

    #[test]
    fn damage_is_not_forgotten() {
        let loss = attempt(0).lasting(Persistence::Damage);
        assert_eq!(status_after(&[(vec![loss], Some(1))], true, 600), Some(Status::Problem));
    }

    #[test]
    fn episodes_only_add_up_within_the_window() {
        let restarts = |period: i64| {
            let restart = |index: i64| (vec![attempt(index * period).setback()], Some(index * period + 1));
            status_after(&Vec::from_iter((0..50).map(restart)), true, 50 * period)
        };
        assert_eq!(
            [restarts(100), restarts(200)],
            [Status::Warning, Status::Resolved].map(Some)
        );
    }
}
