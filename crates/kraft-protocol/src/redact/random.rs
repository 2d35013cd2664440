//! Random numbers for made-up words and addresses.

use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;

/// A source of numbers that nobody can predict or reproduce: SipHash of a counter, with a key from the operating system.
#[derive(Default)]
pub(super) struct Random {
    key: RandomState,
    count: u64,
}

impl Random {
    /// Draws a number from a range that is not empty.
    pub(super) fn within(&mut self, range: RangeInclusive<u32>) -> u32 {
        self.count += 1;
        let size = u64::from(range.end() - range.start()) + 1;
        range.start() + (self.key.hash_one(self.count) % size) as u32
    }

    /// Puts items in a random order (Fisher and Yates).
    pub(super) fn shuffle<T>(&mut self, items: &mut [T]) {
        for index in 1..items.len() {
            items.swap(index, self.within(0..=index as u32) as usize);
        }
    }
}
