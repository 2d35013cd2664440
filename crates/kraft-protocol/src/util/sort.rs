//! A sort that is quick to compile. The standard library's algorithm is compiled again for each call, into about 10 kB
//! of code. Here, all calls share one copy, which sorts indexes.

use std::cmp::Ordering;

/// Sorting for code that does not run for each message, such as that of a report.
pub trait OrderBy<T> {
    /// Sorts like `sort_by_cached_key`: the sort is stable, computes each key once, and allocates.
    fn order_by<K: Ord>(&mut self, key: impl FnMut(&T) -> K);
}

impl<T> OrderBy<T> for [T] {
    fn order_by<K: Ord>(&mut self, key: impl FnMut(&T) -> K) {
        if self.len() < 2 {
            return;
        }
        let keys: Vec<K> = self.iter().map(key).collect();
        let compare = |left: usize, right: usize| keys[left].cmp(&keys[right]);
        sort_by_index(keys.len(), &compare, &mut |left, right| self.swap(left, right));
    }
}

/// Sorts `len` elements. `compare` gets their original indexes, and `swap` their current ones.
fn sort_by_index(len: usize, compare: &dyn Fn(usize, usize) -> Ordering, swap: &mut dyn FnMut(usize, usize)) {
    let mut sorted: Vec<usize> = (0..len).collect();
    sorted.sort_by(|left, right| compare(*left, *right));

    let mut destinations = vec![0; len];
    for (destination, index) in sorted.into_iter().enumerate() {
        destinations[index] = destination;
    }
    // Each swap puts one element into its final place.
    for index in 0..len {
        while destinations[index] != index {
            let destination = destinations[index];
            swap(index, destination);
            destinations.swap(index, destination);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_short_lists_get_the_order_of_the_standard_stable_sort() {
        for len in 0..=5_u32 {
            // Each digit of `keys`, in base `len`, is the key of one element.
            for keys in 0..len.pow(len) {
                let key = |element: &u32| keys / len.pow(*element) % len;
                let mut expected: Vec<u32> = (0..len).collect();
                let mut actual = expected.clone();
                expected.sort_by_key(key);
                actual.order_by(key);
                assert_eq!(actual, expected);
            }
        }
    }
}
