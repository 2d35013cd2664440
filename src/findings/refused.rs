//! The requests that were refused, and whether they have succeeded since. A healthy capture has none.

use foldhash::HashMap;

use super::who::Who;
use crate::state::topics::Target;

/// The maximum number of refused requests that are stored.
const MAX_REFUSED: usize = 100_000;

/// A request, however often it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RequestKey {
    /// Its API.
    pub api: i16,
    /// Its sender.
    pub who: Who,
    /// The topic or partition, if only this part of the request matters.
    pub target: Option<Target>,
}

/// All refused requests.
#[derive(Debug, Default)]
pub struct Refused {
    /// Since when each is refused, in nanoseconds; `None` if it has succeeded since.
    since: HashMap<RequestKey, Option<i64>>,
    /// For each API, the number of topics and partitions that are still refused.
    targets: HashMap<i16, usize>,
}

impl Refused {
    /// Whether nothing was refused.
    pub fn is_empty(&self) -> bool {
        self.since.is_empty()
    }

    /// Whether an API still refuses a topic or partition. Only then do its responses without errors matter.
    #[inline]
    pub fn has_targets(&self, api: i16) -> bool {
        !self.targets.is_empty() && self.targets.get(&api).is_some_and(|count| *count > 0)
    }

    /// Records that a request was refused.
    pub fn refuses(&mut self, attempt: RequestKey, now_ns: i64) {
        if self.since.len() >= MAX_REFUSED && !self.since.contains_key(&attempt) {
            return;
        }
        let since = self.since.entry(attempt).or_default();
        if since.is_none() && attempt.target.is_some() {
            *self.targets.entry(attempt.api).or_default() += 1;
        }
        since.get_or_insert(now_ns);
    }

    /// Records that a request has succeeded. If it was refused until now, returns since when.
    pub fn accepts(&mut self, attempt: RequestKey) -> Option<i64> {
        let since_ns = self.since.get_mut(&attempt)?.take()?;
        if attempt.target.is_some() {
            self.targets.entry(attempt.api).and_modify(|count| *count -= 1);
        }
        Some(since_ns)
    }

    /// Since when a request is refused, without a success in between.
    pub fn since_ns(&self, attempt: RequestKey) -> Option<i64> {
        *self.since.get(&attempt)?
    }

    /// Whether a request has succeeded since it was refused last.
    pub fn is_over(&self, attempt: RequestKey) -> bool {
        self.since.get(&attempt) == Some(&None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::text::Text;

    #[test]
    fn a_refused_request_is_over_when_it_succeeds() {
        let mut refused = Refused::default();
        let [one, other] = [1, 2].map(|id| RequestKey { api: 62, who: Who::Broker(Text(0), id), target: None });
        refused.refuses(one, 5);
        refused.refuses(one, 6);
        refused.accepts(other);
        assert!(!refused.is_over(one) && !refused.is_over(other));
        refused.accepts(RequestKey { api: 63, ..one });
        assert!(!refused.is_over(one), "that is another request");
        assert_eq!(refused.accepts(one), Some(5));
        assert!(refused.is_over(one));
        refused.refuses(one, 7);
        assert!(!refused.is_over(one), "it is refused again");
    }

    #[test]
    fn responses_matter_until_each_refused_partition_works() {
        let mut refused = Refused::default();
        let target = |partition| Some(Target { topic: Text(1), partition: Some(partition) });
        let [one, other] =
            [0, 1].map(|number| RequestKey { api: 0, who: Who::Client(Text(0)), target: target(number) });
        [one, one, other].into_iter().for_each(|attempt| refused.refuses(attempt, 0));
        [one, one].into_iter().for_each(|attempt| _ = refused.accepts(attempt));
        assert!(refused.has_targets(0) && !refused.has_targets(1));
        refused.accepts(other);
        assert!(!refused.has_targets(0));
    }
}
