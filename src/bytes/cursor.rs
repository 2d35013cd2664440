//! Searches in lists that are in the order of the capture.

use std::cell::Cell;

/// Remembers where the last search ended. Wireshark reads frames in order, so the next search nearly always ends at the same place
/// or at the next one. A binary search would read memory all over the list.
#[derive(Debug, Default)]
pub(crate) struct SearchCursor(Cell<usize>);

impl SearchCursor {
    /// The same as [`partition_point`](slice::partition_point): the number of entries at the start for which `is_before` is true.
    pub(crate) fn partition_point<T>(&self, list: &[T], is_before: impl Fn(&T) -> bool) -> usize {
        let ends_at = |place: &usize| {
            let goes_on = list.get(*place).is_some_and(&is_before);
            !goes_on
                && place
                    .checked_sub(1)
                    .is_none_or(|last| list.get(last).is_some_and(&is_before))
        };
        let last = self.0.get();
        let place = [last, last + 1]
            .into_iter()
            .find(ends_at)
            .unwrap_or_else(|| list.partition_point(is_before));
        self.0.set(place);
        place
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_same_as_a_binary_search_in_any_order() {
        let follower = SearchCursor::default();
        for list in [&[2, 4, 4, 7, 9][..], &[5], &[]] {
            for wanted in [0, 1, 2, 3, 4, 5, 7, 8, 9, 10, 10, 4, 3, 9, 2, 1, 7, 0, 10, 5] {
                let found = follower.partition_point(list, |entry| *entry <= wanted);
                assert_eq!(
                    found,
                    list.partition_point(|entry| *entry <= wanted),
                    "{wanted} in {list:?}"
                );
            }
        }
    }
}
