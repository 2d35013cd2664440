//! Counts the past episodes with one key, and tells whether they recur too often.

use kraft_protocol::util::{TimeDelta, Timestamp};
use kraft_state::thresholds::{MANY_BLIPS, MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME, REPEATED, SAME_EVENT, WINDOW};
use smallvec::SmallVec;

use super::failure::Failure;
use crate::vocabulary::finding::Location;

/// Statistics about the past episodes with the same key.
#[derive(Clone, Debug, Default)]
pub(crate) struct PastEpisodes {
    /// The number of episodes.
    pub(crate) count: u32,
    /// The length of the longest episode.
    pub(crate) longest: TimeDelta,
    /// The place where the component worked again after the last episode. `None` if it just made no further attempt.
    pub(crate) recovered_at: Option<Location>,
    /// The longest time for which the sliding window has had too many episodes. `None` if it never had.
    pub(crate) recurring_for: Option<TimeDelta>,
    window: EpisodeWindow,
}

impl PastEpisodes {
    /// Counts one more episode, with all its failures as one.
    pub(super) fn count_episode(&mut self, failure: &Failure, length: TimeDelta) {
        self.recurring_for = self.recurring_for.max(self.window.add(failure, length));
        self.count = self.count.saturating_add(1);
    }

    /// Records the length of the latest episode, and the place where its component worked again, if it did.
    pub(super) fn record_end(&mut self, length: TimeDelta, recovery: Option<Location>) {
        self.longest = self.longest.max(length);
        self.recovered_at = recovery;
    }

    /// Whether one episode, or the warning for many short ones, has lasted so long that it never fades.
    pub(crate) fn has_lasted(&self) -> bool {
        self.longest >= MIN_OUTAGE_TIME || self.recurring_for >= Some(MIN_OUTAGE_TIME)
    }
}

/// The episodes in the sliding window.
#[derive(Clone, Debug, Default)]
pub(crate) struct EpisodeWindow {
    /// The start of each episode, and whether it was more than a blip.
    starts: SmallVec<(Timestamp, bool), 1>,
    /// The time since which the window has had too many episodes.
    crowded_since: Option<Timestamp>,
}

impl EpisodeWindow {
    /// Adds an episode to the sliding window. If the window now has too many episodes, returns for how long that has
    /// been the case.
    pub(crate) fn add(&mut self, episode: &Failure, length: TimeDelta) -> Option<TimeDelta> {
        let start = episode.first.at.time;
        let is_serious = episode.kind.is_setback() || length >= MIN_SUSTAINED_TIME;
        self.starts.retain(|(earlier, _)| start - *earlier <= WINDOW);
        // Failures on several connections at once are one event.
        match self.starts.last_mut() {
            Some((earlier, was_serious)) if (start - *earlier).abs() < SAME_EVENT => *was_serious |= is_serious,
            _ => self.starts.push((start, is_serious)),
        }

        if self.starts.len() > MANY_BLIPS as usize {
            self.starts.remove(0);
        }

        let serious = self.starts.iter().filter(|(_, is_serious)| *is_serious).count();
        let is_full = self.starts.len() >= MANY_BLIPS as usize;
        if is_full || serious >= REPEATED as usize {
            Some(start - *self.crowded_since.get_or_insert(start))
        } else {
            self.crowded_since = None;
            None
        }
    }
}
