//! A list with stable numbers, for things of which a capture has unboundedly many: PDUs and connections.

use std::cell::Cell;

/// The maximum number of values for which an eviction reserves room. Of the many PDUs, only a few are kept.
const MAX_RESERVED: usize = 16_384;
const CACHED_SEARCHES: usize = 1024;

/// Values that are numbered in insertion order. The Wireshark plugin keeps all of them, because the user may look at
/// any packet again. The offline reader [retains](NumberedList::retain) only those that it still needs; their numbers
/// do not change.
#[derive(Debug)]
pub struct NumberedList<T> {
    /// The values that survived the last `retain`, sorted by number.
    retained: Vec<(u32, T)>,
    /// The results of recent searches in `retained`, by the low bits of the number. One packet looks up its connection dozens of
    /// times, and the same connections take turns.
    last_found: Box<[Cell<u32>; CACHED_SEARCHES]>,
    /// The number of `recent[0]`.
    first_recent: u32,
    /// The values added since the last `retain`, numbered consecutively.
    recent: Vec<T>,
}

impl<T> Default for NumberedList<T> {
    fn default() -> Self {
        NumberedList {
            retained: Vec::new(),
            last_found: Box::new([const { Cell::new(0) }; CACHED_SEARCHES]),
            first_recent: 0,
            recent: Vec::new(),
        }
    }
}

impl<T> NumberedList<T> {
    /// The number that the next value will get.
    pub fn next_number(&self) -> u32 {
        self.first_recent + self.recent.len() as u32
    }

    /// The number of values that are kept.
    pub fn kept_count(&self) -> usize {
        self.retained.len() + self.recent.len()
    }

    /// Adds a value, and returns its number.
    pub fn push(&mut self, value: T) -> u32 {
        self.recent.push(value);
        self.next_number() - 1
    }

    /// Returns the value with this number, or `None` if it was dropped or never existed.
    #[inline]
    pub fn get(&self, number: u32) -> Option<&T> {
        // A number below `first_recent` wraps around to an index that is out of range.
        if let Some(value) = self.recent.get(number.wrapping_sub(self.first_recent) as usize) {
            return Some(value);
        }
        let index = self.retained_index(number)?;
        Some(&self.retained[index].1)
    }

    /// Returns the value with this number for modification, or `None` if it was dropped or never existed.
    #[inline]
    pub fn get_mut(&mut self, number: u32) -> Option<&mut T> {
        if let Some(index) = number.checked_sub(self.first_recent) {
            return self.recent.get_mut(index as usize);
        }
        let index = self.retained_index(number)?;
        Some(&mut self.retained[index].1)
    }

    #[inline]
    fn retained_index(&self, number: u32) -> Option<usize> {
        let cached = &self.last_found[number as usize % CACHED_SEARCHES];
        let index = cached.get() as usize;
        if self.retained.get(index).is_some_and(|(found, _)| *found == number) {
            return Some(index);
        }
        self.search(number, cached)
    }

    #[cold]
    fn search(&self, number: u32, cached: &Cell<u32>) -> Option<usize> {
        let index = self
            .retained
            .binary_search_by_key(&number, |(number, _)| *number)
            .ok()?;
        cached.set(index as u32);
        Some(index)
    }

    /// All values, in the order of their numbers.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.retained.iter().map(|(_, value)| value).chain(&self.recent)
    }

    /// All values with their numbers, in order.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &T)> {
        let retained = self.retained.iter().map(|(number, value)| (*number, value));
        retained.chain((self.first_recent..).zip(&self.recent))
    }

    /// Drops the values for which `keep` returns false.
    pub fn retain(&mut self, mut keep: impl FnMut(u32, &mut T) -> bool) {
        let next_number = self.next_number();
        self.retained.retain_mut(|(number, value)| keep(*number, value));
        // Doubling the capacity would waste too much memory: a TCP stream has some hundred bytes.
        self.retained.reserve_exact(self.recent.len().min(MAX_RESERVED));
        for (number, mut value) in (self.first_recent..).zip(self.recent.drain(..)) {
            if keep(number, &mut value) {
                self.retained.push((number, value));
            }
        }
        self.first_recent = next_number;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retained_values_keep_their_numbers() {
        let mut list = NumberedList::default();
        assert_eq!(['a', 'b', 'c', 'd'].map(|value| list.push(value)), [0, 1, 2, 3]);
        list.retain(|number, _| number % 2 == 1);
        assert_eq!(list.push('e'), 4);
        *list.get_mut(3).expect("it was retained") = 'D';
        let found: String = (0..6).map(|number| list.get(number).unwrap_or(&'-')).collect();
        assert_eq!(found, "-b-De-");
        assert_eq!(list.values().collect::<String>(), "bDe");
    }
}
