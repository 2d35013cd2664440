//! Tracks when the capture has missed traffic, and which hosts that affects.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use kraft_protocol::util::{Cache, Endpoint, FrameRef, Name, Timestamp};

use crate::thresholds::{SAME_EVENT, STALE};

/// The maximum number of hosts whose last gap is stored.
const MAX_HOSTS: usize = 10_000;
/// The maximum number of periods with dropped packets that are told apart.
const MAX_DROPS: usize = 1_000;

/// The latest gaps in Kafka's connections: dropped packets, packets that a snap length has cut, and unreadable bytes.
#[derive(Debug, Default)]
pub struct RecentGaps {
    /// For each client host, the frame that shows its last gap.
    pub(crate) by_host: Cache<Name, FrameRef, MAX_HOSTS>,
    /// The client hosts of which a connection was decrypted.
    pub(crate) decrypted_hosts: Cache<Name, (), MAX_HOSTS>,
    /// The API keys of the messages that fit no known layout, each with their server.
    pub unknown_versions: Cache<(i16, Endpoint), (), MAX_HOSTS>,
    /// The last gap of a host that was evicted from `by_host`.
    pub(crate) evicted: Option<FrameRef>,
    /// The periods in which the capture has dropped packets of any connection, in order.
    drops: VecDeque<RangeInclusive<Timestamp>>,
}

impl RecentGaps {
    /// Records that the capture has dropped packets at some time from `start` to `end`.
    pub fn record_drop(&mut self, start: Timestamp, mut end: Timestamp) {
        // If the connection was idle for long, the period is too wide to be useful. Assume that the packets were
        // dropped just before `end`.
        let mut start = if end - start > STALE { end - SAME_EVENT } else { start };
        while let Some(previous) = self.drops.back().filter(|it| start - *it.end() < SAME_EVENT) {
            start = start.min(*previous.start());
            end = end.max(*previous.end());
            self.drops.pop_back();
        }
        self.drops.push_back(start..=end);

        if self.drops.len() > MAX_DROPS {
            self.drops[1] = *self.drops[0].start()..=*self.drops[1].end();
            self.drops.pop_front();
        }
    }

    pub(crate) fn has_drop_between(&self, start: Timestamp, end: Timestamp) -> bool {
        let index = self.drops.partition_point(|drop| *drop.end() <= start);
        self.drops.get(index).is_some_and(|drop| *drop.start() < end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_secs(seconds)
    }

    #[test]
    fn a_drop_is_only_found_in_its_period() {
        let mut gaps = RecentGaps::default();
        gaps.record_drop(at(10), at(12));
        gaps.record_drop(at(30), at(31));

        assert!(gaps.has_drop_between(at(5), at(11)));
        assert!(!gaps.has_drop_between(at(12), at(30)));
        assert!(gaps.has_drop_between(at(25), at(35)));
        assert!(!gaps.has_drop_between(at(31), at(99)));
    }

    #[test]
    fn the_oldest_drops_are_joined_but_not_forgotten() {
        let mut gaps = RecentGaps::default();
        for index in 0..2 * MAX_DROPS as i64 {
            gaps.record_drop(at(10 * index), at(10 * index + 1));
        }

        assert_eq!(gaps.drops.len(), MAX_DROPS);
        assert!(gaps.has_drop_between(at(0), at(1)));
    }
}
