//! A search for lists that are sorted in capture order.

use std::cell::Cell;

/// Remembers where the last search ended. Wireshark reads frames in order, so the next search nearly always ends at the
/// same index or the next one. A binary search would touch memory all over the list.
#[derive(Debug, Default)]
pub struct SearchCursor(Cell<usize>);

impl SearchCursor {
    /// Returns the number of leading entries for which `is_before` is true, like [`slice::partition_point`].
    pub fn partition_point<T>(&self, list: &[T], is_before: impl Fn(&T) -> bool) -> usize {
        let is_partition_point = |index: usize| {
            if list.get(index).is_some_and(&is_before) {
                return false;
            }
            index == 0 || list.get(index - 1).is_some_and(&is_before)
        };

        let previous = self.0.get();
        let index = if is_partition_point(previous) {
            previous
        } else if is_partition_point(previous + 1) {
            previous + 1
        } else {
            list.partition_point(is_before)
        };
        self.0.set(index);
        index
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_same_as_a_binary_search_in_any_order() {
        let cursor = SearchCursor::default();
        for list in [&[2, 4, 4, 7, 9][..], &[5], &[]] {
            for wanted in [0, 1, 2, 3, 4, 5, 7, 8, 9, 10, 10, 4, 3, 9, 2, 1, 7, 0, 10, 5] {
                let found = cursor.partition_point(list, |entry| *entry <= wanted);
                assert_eq!(
                    found,
                    list.partition_point(|entry| *entry <= wanted),
                    "{wanted} in {list:?}"
                );
            }
        }
    }
}
