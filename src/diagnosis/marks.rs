//! The marks that say when a component has worked and when it has not. Consecutive failures with the same symptom form an
//! episode, which ends when the component works again.

use smallvec::SmallVec;

use super::component::Component;
use super::symptom::Symptom;
use crate::facts::client::ClientKey;
use crate::findings::frames::FrameSet;
use crate::net::clock::CaptureClock;
use crate::state::occurrences::Occurrences;
use crate::thresholds::{BRIEF, EPISODE_GAP, MANY_BLIPS, REPEATED, SAME_EVENT, WINDOW};
use crate::util::bounded::BoundedMap;
use crate::util::pdu::{FrameRef, PduId, PduRef};
use crate::util::time::{TimeDelta, Timestamp};

/// The maximum number of components that are remembered as working.
const MAX_WORKING: usize = 50_000;
/// The maximum number of components with symptoms. They have their own limit, so that healthy ones cannot evict them.
const MAX_WITH_SYMPTOMS: usize = 10_000;
/// The maximum number of different symptoms of one component.
const MAX_SYMPTOMS: usize = 16;

/// The place in the capture that shows something.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sighting {
    /// The frame and its time.
    pub(crate) at: FrameRef,
    /// The PDU. `None` for an event of TCP or TLS.
    pub(crate) pdu: Option<PduId>,
}

impl From<PduRef> for Sighting {
    fn from(pdu: PduRef) -> Sighting {
        Sighting {
            at: pdu.frame_ref(),
            pdu: Some(pdu.pdu),
        }
    }
}

impl From<FrameRef> for Sighting {
    fn from(at: FrameRef) -> Sighting {
        Sighting { at, pdu: None }
    }
}

/// How long a failure speaks for its component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Persistence {
    /// A failed attempt. Unless it is repeated, it says nothing about later times.
    Transient,
    /// A state that lasts until the component works again.
    Held,
    /// A failure that no retry cures. It lasts until the component works again.
    Final,
    /// Something that cannot be undone, such as lost records.
    Damage,
}

/// A mark that a component does not work, or several such marks in a row: an episode.
#[derive(Clone, Copy, Debug)]
pub(super) struct Failure {
    /// The observation, with the numbers of the latest mark.
    pub(super) symptom: Symptom,
    /// The start of the failure.
    pub(super) first: Sighting,
    /// The latest evidence of the failure.
    pub(super) last: Sighting,
    /// The number of failed attempts.
    pub(super) attempts: u32,
    /// The client that shows the failure, if the component does not name one.
    pub(super) client: Option<ClientKey>,
    /// How long the failure speaks for its component.
    pub(super) persistence: Persistence,
    /// The time for which this is a normal step, such as a rebalance. A shorter episode does not count at all.
    pub(super) grace: TimeDelta,
    /// Whether somebody may want this, as with a paused consumer or a quota.
    pub(super) may_be_intended: bool,
    /// Whether the capture may lack the evidence that the component works.
    pub(super) is_uncertain: bool,
    /// Whether the episode is serious however short it is, like a restart.
    pub(super) is_setback: bool,
}

impl Failure {
    /// One failed attempt.
    pub(super) fn new(symptom: Symptom, at: impl Into<Sighting>) -> Failure {
        let at = at.into();
        Failure {
            symptom,
            first: at,
            last: at,
            attempts: 1,
            client: None,
            persistence: Persistence::Transient,
            grace: TimeDelta::ZERO,
            may_be_intended: false,
            is_uncertain: false,
            is_setback: false,
        }
    }

    /// A series of failed attempts.
    pub(super) fn repeated(symptom: Symptom, seen: Occurrences<PduRef>) -> Failure {
        Failure {
            attempts: seen.count,
            ..Failure::new(symptom, seen.last).since(seen.first)
        }
    }

    /// Sets the start of the failure.
    pub(super) fn since(mut self, first: impl Into<Sighting>) -> Failure {
        self.first = first.into();
        self
    }

    /// Sets the client that shows the failure.
    pub(super) const fn of_client(mut self, client: ClientKey) -> Failure {
        self.client = Some(client);
        self
    }

    /// Sets how long the failure speaks for its component.
    pub(super) const fn lasting(mut self, persistence: Persistence) -> Failure {
        self.persistence = persistence;
        self
    }

    /// Makes the failure final if it has lasted for this long.
    pub(super) fn final_after(self, limit: TimeDelta) -> Failure {
        if self.last.at.time - self.first.at.time >= limit {
            self.lasting(Persistence::Final)
        } else {
            self
        }
    }

    /// Sets the time for which this is a normal step.
    pub(super) const fn normal_for(mut self, grace: TimeDelta) -> Failure {
        self.grace = grace;
        self
    }

    /// Sets whether somebody may want this.
    pub(super) const fn may_be_intended(mut self, may_be_intended: bool) -> Failure {
        self.may_be_intended = may_be_intended;
        self
    }

    /// Sets whether the capture may lack the evidence that the component works.
    pub(super) const fn uncertain(mut self, is_uncertain: bool) -> Failure {
        self.is_uncertain = is_uncertain;
        self
    }

    /// Makes the episode serious however short it is.
    pub(super) const fn setback(mut self) -> Failure {
        self.is_setback = true;
        self
    }

    /// The frame of a single failed attempt. The frames of a state or of a series of attempts are unknown.
    fn frames(&self) -> FrameSet {
        if self.attempts == 1 && !self.symptom.is_state() {
            FrameSet::of(self.last.at)
        } else {
            FrameSet::unknown()
        }
    }

    /// The length of the episode at the time `now`. A transient failure has only lasted until its latest evidence.
    pub(super) fn length(&self, now: Timestamp, clock: &CaptureClock) -> TimeDelta {
        let end = match self.persistence {
            Persistence::Held => now,
            Persistence::Transient | Persistence::Final | Persistence::Damage => self.last.at.time,
        };
        clock.observed_time(self.first.at.time, end).max(TimeDelta::ZERO)
    }
}

/// The episodes of one symptom that have ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct PastEpisodes {
    /// All episodes as one: from the start of the first to the last evidence of the last, with all attempts.
    pub(super) total: Failure,
    /// The number of episodes.
    pub(super) count: u32,
    /// The length of the longest episode.
    pub(super) longest: TimeDelta,
    /// The place where the component worked again after the last episode. `None` if it just made no further attempt.
    pub(super) recovered_at: Option<Sighting>,
    /// Whether the sliding window has ever had too many episodes.
    pub(super) is_recurring: bool,
}

/// The episodes of one symptom of one component.
#[derive(Clone, Debug, Default)]
pub(super) struct SymptomHistory {
    /// The episode that has not ended.
    pub(super) current: Option<Failure>,
    /// The episodes that have ended.
    pub(super) past: Option<PastEpisodes>,
    /// The frames in which the attempts of `current` have failed.
    pub(super) current_frames: FrameSet,
    /// The frames in which the attempts of `past` have failed.
    pub(super) past_frames: FrameSet,
    /// The start of each episode in the sliding window, and whether it was more than a blip.
    window: SmallVec<[(Timestamp, bool); 1]>,
}

impl SymptomHistory {
    /// Starts the first episode.
    pub(super) fn of(failure: Failure) -> SymptomHistory {
        SymptomHistory {
            current: Some(failure),
            current_frames: failure.frames(),
            ..SymptomHistory::default()
        }
    }

    fn is_of(&self, symptom: Symptom) -> bool {
        let known = self.current.or(self.past.map(|past| past.total));
        known.is_some_and(|known| known.symptom.is_same_as(symptom))
    }

    fn add(&mut self, failure: Failure, clock: &CaptureClock) {
        if let Some(current) = self.current {
            let pause = failure.first.at.time - current.last.at.time;
            if current.persistence == Persistence::Transient && pause > EPISODE_GAP {
                self.end(None, clock);
            }
        }
        self.current_frames.extend(&failure.frames());
        self.current = Some(match self.current {
            Some(current) => Failure {
                first: current.first,
                attempts: current.attempts.saturating_add(failure.attempts),
                is_setback: current.is_setback || failure.is_setback,
                ..failure
            },
            None => failure,
        });
    }

    /// Ends the current episode. `recovery` is the place where the component works again, if it does.
    pub(super) fn end(&mut self, recovery: Option<Sighting>, clock: &CaptureClock) {
        let Some(episode) = self
            .current
            .take_if(|episode| episode.persistence != Persistence::Damage)
        else {
            return;
        };
        let frames = std::mem::take(&mut self.current_frames);
        let length = episode.length(recovery.unwrap_or(episode.last).at.time, clock);
        if length < episode.grace {
            return;
        }

        let is_recurring = self.add_to_window(episode.first.at.time, episode.is_setback || length >= BRIEF);
        let past = self.past.get_or_insert(PastEpisodes {
            total: Failure { attempts: 0, ..episode },
            count: 0,
            longest: TimeDelta::ZERO,
            recovered_at: None,
            is_recurring: false,
        });
        past.total = Failure {
            first: past.total.first,
            attempts: past.total.attempts.saturating_add(episode.attempts),
            ..episode
        };
        past.count = past.count.saturating_add(1);
        past.longest = past.longest.max(length);
        past.recovered_at = recovery;
        past.is_recurring |= is_recurring;
        self.past_frames.extend(&frames);
    }

    /// Makes the episodes that have ended the current one, because the component has not worked since.
    pub(super) fn reopen(&mut self) {
        self.current = self.past.take().map(|past| past.total);
        self.current_frames = std::mem::take(&mut self.past_frames);
    }

    /// Adds an episode to the sliding window, and returns whether that now has too many.
    fn add_to_window(&mut self, start: Timestamp, is_serious: bool) -> bool {
        self.window.retain(|(earlier, _)| start - *earlier <= WINDOW);
        // Failures on several connections at once are one event.
        match self.window.last_mut() {
            Some((earlier, was_serious)) if (start - *earlier).abs() < SAME_EVENT => *was_serious |= is_serious,
            _ => self.window.push((start, is_serious)),
        }

        let serious = self.window.iter().filter(|(_, is_serious)| *is_serious).count();
        let is_full = self.window.len() >= MANY_BLIPS as usize;
        if is_full {
            self.window.remove(0);
        }
        is_full || serious >= REPEATED as usize
    }
}

/// The symptoms of one component.
#[derive(Clone, Debug, Default)]
pub(super) struct Symptoms(pub(super) Vec<SymptomHistory>);

impl Symptoms {
    /// Adds a failure to the current episode of its symptom, or starts one.
    pub(super) fn add(&mut self, failure: Failure, clock: &CaptureClock) {
        if let Some(history) = self.0.iter_mut().find(|history| history.is_of(failure.symptom)) {
            history.add(failure, clock);
        } else if self.0.len() < MAX_SYMPTOMS {
            self.0.reserve_exact(1);
            self.0.push(SymptomHistory::of(failure));
        }
    }
}

/// The marks of all components.
#[derive(Debug, Default)]
pub(super) struct Marks {
    /// The components that were seen working.
    pub(super) working: BoundedMap<Component, (), MAX_WORKING>,
    /// The components that were seen not working.
    pub(super) symptoms: BoundedMap<Component, Symptoms, MAX_WITH_SYMPTOMS>,
}

impl Marks {
    /// Records that a component works.
    pub(super) fn success(&mut self, component: Component) {
        self.working.entry(component);
    }

    /// Whether a component was ever seen working. If it may have been evicted, it has the benefit of the doubt.
    pub(super) fn has_worked(&self, component: Component) -> bool {
        self.working.get(&component).is_some() || self.working.evictions() > 0
    }

    /// Records that a component does not work.
    pub(super) fn failure(&mut self, component: Component, failure: Failure, clock: &CaptureClock) {
        self.symptoms.entry(component).add(failure, clock);
    }

    /// Records an episode that ends with its last evidence.
    pub(super) fn episode(&mut self, component: Component, failure: Failure, clock: &CaptureClock) {
        self.failure(component, failure, clock);
        self.recovery(component, failure.last, clock, |symptom| {
            symptom.is_same_as(failure.symptom)
        });
    }

    /// Records that a component works again with regard to the symptoms for which `is_over` holds.
    pub(super) fn recovery(
        &mut self,
        component: Component,
        at: impl Into<Sighting>,
        clock: &CaptureClock,
        is_over: impl Fn(Symptom) -> bool,
    ) {
        self.end_episodes(component, Some(at.into()), clock, is_over);
    }

    /// Ends episodes without any evidence that the component works again.
    pub(super) fn lapse(&mut self, component: Component, clock: &CaptureClock, is_over: impl Fn(Symptom) -> bool) {
        self.end_episodes(component, None, clock, is_over);
    }

    fn end_episodes(
        &mut self,
        component: Component,
        recovery: Option<Sighting>,
        clock: &CaptureClock,
        is_over: impl Fn(Symptom) -> bool,
    ) {
        if self.symptoms.is_empty() {
            return;
        }
        let Some(Symptoms(histories)) = self.symptoms.get_mut(&component) else {
            return;
        };
        for history in histories.iter_mut() {
            if history.current.is_some_and(|episode| is_over(episode.symptom)) {
                history.end(recovery, clock);
            }
        }
        histories.retain(|history| history.current.is_some() || history.past.is_some());
        if histories.is_empty() {
            self.symptoms.remove(&component);
        }
    }

    /// The current episodes of a component.
    pub(super) fn current(&self, component: Component) -> impl Iterator<Item = Failure> {
        let histories = self
            .symptoms
            .get(&component)
            .into_iter()
            .flat_map(|symptoms| &symptoms.0);
        histories.filter_map(|history| history.current)
    }
}
