//! Which entry a full [`BoundedMap`](super::BoundedMap) gives up, and the count of such entries.

use std::hash::Hash;
use std::iter::Sum;
use std::ops::Add;

use foldhash::fast::RandomState;
use hashlink::LinkedHashMap;

/// From the least to the most recently modified.
pub(super) type Entries<K, V> = LinkedHashMap<K, V, RandomState>;

/// Makes room in a full map.
pub trait EvictionPolicy<K, V> {
    /// Removes and returns an entry, so that `new_key` fits.
    fn evict(&mut self, entries: &mut Entries<K, V>, new_key: &K) -> Option<(K, V)>;
}

/// Evicts the least recently modified entry.
#[derive(Clone, Copy, Debug, Default)]
pub struct Oldest;

impl<K: Eq + Hash, V> EvictionPolicy<K, V> for Oldest {
    fn evict(&mut self, entries: &mut Entries<K, V>, _: &K) -> Option<(K, V)> {
        entries.pop_front()
    }
}

/// A value whose loss may hide a problem.
pub trait Health {
    /// Whether the value shows no sign of one.
    fn is_healthy(&self) -> bool;
}

/// Evicts healthy entries first: the oldest while keys come and go, and the newest once evicted keys come back.
///
/// If keys come in a cycle that is longer than the map, the oldest entry is the next one to be needed, so evicting it would lose
/// every entry in turn. One evicted key is enough to notice that, as in Brent's detection of cycles.
#[derive(Clone, Debug)]
pub struct KeepSettled<K> {
    /// The evicted key whose return is awaited.
    marker: Option<K>,
    has_cycle: bool,
    /// The evictions since the search for a cycle has begun.
    evictions: usize,
}

impl<K> Default for KeepSettled<K> {
    fn default() -> Self {
        KeepSettled {
            marker: None,
            has_cycle: false,
            evictions: 0,
        }
    }
}

impl<K: Copy + Eq + Hash, V: Health> EvictionPolicy<K, V> for KeepSettled<K> {
    #[cold]
    fn evict(&mut self, entries: &mut Entries<K, V>, new_key: &K) -> Option<(K, V)> {
        /// The newest entries may belong to the current message.
        const SPARED: usize = 8;

        self.has_cycle |= self.marker == Some(*new_key);
        let key = if self.has_cycle {
            first_healthy(entries.iter().rev().skip(SPARED.min(entries.len() / 2)))
        } else {
            first_healthy(entries.iter())
        }?;
        self.evictions += 1;
        if self.evictions.is_power_of_two() {
            self.marker = Some(key);
        }
        // The keys may have changed for good, and then the old entries must go.
        if self.evictions > 4 * entries.len() {
            *self = KeepSettled::default();
        }
        entries.remove_entry(&key)
    }
}

/// The key of the first healthy entry, or else the first key. The search is short, so that an eviction takes constant time.
fn first_healthy<'a, K: Copy + 'a, V: Health + 'a>(entries: impl Iterator<Item = (&'a K, &'a V)>) -> Option<K> {
    const MAX_SEARCHED: usize = 256;

    let mut entries = entries.take(MAX_SEARCHED).peekable();
    let first = *entries.peek()?.0;
    Some(
        entries
            .find(|(_, value)| value.is_healthy())
            .map_or(first, |(key, _)| *key),
    )
}

/// The entries that have found no room in some maps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Overflow {
    /// Their number.
    pub count: u64,
    /// The capacity of the map that has lost the most.
    pub limit: usize,
}

impl Overflow {
    /// `count` entries of a map with this `limit`.
    pub const fn new(count: u64, limit: usize) -> Overflow {
        Overflow { count, limit }
    }
}

impl Add for Overflow {
    type Output = Overflow;

    fn add(self, other: Overflow) -> Overflow {
        let limit = if self.count >= other.count {
            self.limit
        } else {
            other.limit
        };
        Overflow::new(self.count + other.count, limit)
    }
}

impl Sum for Overflow {
    fn sum<I: Iterator<Item = Overflow>>(overflows: I) -> Overflow {
        overflows.fold(Overflow::default(), Add::add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::StableMap;

    #[derive(Default)]
    struct Visits {
        count: u32,
        has_failed: bool,
    }

    impl Health for Visits {
        fn is_healthy(&self) -> bool {
            !self.has_failed
        }
    }

    #[test]
    fn a_cycle_that_is_longer_than_the_map_loses_few_entries_and_no_unhealthy_one() {
        let mut map = StableMap::<u32, Visits, 1000>::default();
        for _ in 0..10 {
            for key in 0..1020 {
                let visits = map.entry(key);
                visits.count += 1;
                visits.has_failed = key % 10 == 0;
            }
        }
        let complete = map.values().filter(|visits| visits.count == 10);
        assert_eq!(complete.clone().filter(|visits| visits.has_failed).count(), 102);
        let count = complete.count();
        assert!(count > 800, "{count}");
        assert_eq!(map.overflow().limit, 1000);
    }

    #[test]
    fn new_keys_replace_those_of_a_cycle_that_has_ended() {
        let mut map = StableMap::<u32, Visits, 100>::default();
        for key in (0..120).cycle().take(600).chain(1000..1600) {
            map.entry(key);
        }
        assert!(map.iter().map(|(key, _)| key).eq(1500..1600));
    }
}
