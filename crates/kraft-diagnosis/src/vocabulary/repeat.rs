//! Loops: a step that is normal once, such as a join or a reconnect, and keeps coming back.
//!
//! Each subject says what a repeat is, and when there was progress. The episode counts the repeats. Without progress,
//! they are a problem. With progress, they are a warning if they last and are more frequent than deployments and cron
//! jobs would explain.

use kraft_protocol::util::{TimeDelta, Timestamp};
use kraft_state::Occurrences;
use kraft_state::thresholds::{LOOP_INTERVAL, MANY_REPEATS, MAX_NORMAL_WAIT, REPEATED, SAME_EVENT};

use super::sentence::{Argument, Sentence, api_name, measured};
use crate::say;

/// The properties of one repeat, or those that all repeats of an episode share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Repeat {
    /// The last time at which the component got something done.
    progress_at: Option<Timestamp>,
    /// The number of repeats that make a loop.
    min_count: u32,
    /// Whether the repeats are only a loop if they have the same response size or the same age.
    pub(crate) needs_pattern: bool,
    /// Whether the latest repeat has an ordinary explanation. It is counted, but does not show that the loop goes on.
    is_explained: bool,
    /// The API key of the last request.
    pub(crate) api: Option<i16>,
    /// The size of the response to that request without its size prefix, in bytes.
    pub(crate) response_size: Option<u32>,
    age: Option<AgeRange>,
}

/// The ages of the things that have ended, such as connections.
#[derive(Clone, Copy, Debug)]
struct AgeRange {
    youngest: TimeDelta,
    oldest: TimeDelta,
    /// The event from which the age counts: `it was opened`.
    since: &'static str,
}

impl Repeat {
    /// A repeat of a component that last made progress at `progress_at`, or was never seen making any.
    pub(crate) const fn new(progress_at: Option<Timestamp>) -> Repeat {
        Repeat {
            progress_at,
            min_count: MANY_REPEATS,
            needs_pattern: false,
            is_explained: false,
            api: None,
            response_size: None,
            age: None,
        }
    }

    /// A return to the same offset. That proves the lack of progress, so fewer repeats suffice.
    pub(crate) const fn at_same_offset() -> Repeat {
        Repeat {
            min_count: REPEATED,
            ..Repeat::new(None)
        }
    }

    /// Sets whether this repeat has an ordinary explanation, such as a deployment.
    pub(crate) const fn explained(mut self, is_explained: bool) -> Repeat {
        self.is_explained = is_explained;
        self
    }

    /// Sets the age of the thing that ends, and the words for its start: `it was opened`.
    pub(crate) const fn aged(mut self, age: TimeDelta, since: &'static str) -> Repeat {
        self.age = Some(AgeRange {
            youngest: age,
            oldest: age,
            since,
        });
        self
    }

    /// Keeps only the properties that the `earlier` repeats have, too.
    pub(crate) fn intersect(&mut self, earlier: &Repeat) {
        self.progress_at = self.progress_at.max(earlier.progress_at);
        self.api.take_if(|api| Some(*api) != earlier.api);
        self.response_size.take_if(|size| Some(*size) != earlier.response_size);
        self.age = self.age.zip(earlier.age).map(|(own, earlier)| AgeRange {
            youngest: own.youngest.min(earlier.youngest),
            oldest: own.oldest.max(earlier.oldest),
            since: own.since,
        });
    }

    /// Whether the component has made progress since the first of the repeats `seen`, and less than `MAX_NORMAL_WAIT` before
    /// the last one.
    pub(crate) fn has_progress(&self, seen: Occurrences) -> bool {
        self.progress_at
            .is_some_and(|at| at > seen.first.time && seen.last.time - at < MAX_NORMAL_WAIT)
    }

    /// Whether the repeats `seen` are more than normal operation explains.
    pub(crate) fn is_loop(&self, seen: Occurrences) -> bool {
        let has_pattern = self.response_size.is_some() || self.age.is_some_and(AgeRange::is_constant);
        if self.is_explained || (self.needs_pattern && !has_pattern) {
            return false;
        }
        let is_beyond_routine = seen.duration() >= MAX_NORMAL_WAIT && seen.mean_interval() <= LOOP_INTERVAL;
        seen.count >= self.min_count && (is_beyond_routine || !self.has_progress(seen))
    }

    /// `, each time at a Fetch response of 12167 bytes`. Returns `None` if the repeats have nothing in common.
    pub(crate) fn describe_common(&self) -> Option<Sentence> {
        let message = self.api.map(|key| match self.response_size {
            Some(size) => say!(
                " at a {api} response of {size} bytes",
                api = api_name(key),
                size = measured(size)
            ),
            None => say!(" after a {api} request", api = api_name(key)),
        });
        let age = self.age.filter(|age| age.is_constant()).map(AgeRange::describe);
        match (message, age) {
            (Some(message), Some(age)) => Some(say!(", each time{message},{age}", message, age)),
            (Some(part), None) | (None, Some(part)) => Some(say!(", each time{part}", part)),
            (None, None) => None,
        }
    }
}

impl AgeRange {
    /// Whether the ages are so alike that they suggest a timer.
    fn is_constant(self) -> bool {
        self.youngest >= SAME_EVENT && self.oldest - self.youngest <= self.youngest / 4
    }

    /// ` about 15.1 s after it was opened`.
    fn describe(self) -> Sentence {
        let age = Argument::Time((self.youngest + self.oldest) / 2);
        say!(" about {age} after {since}", age, since = self.since)
    }
}
