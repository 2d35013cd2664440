//! The list for what a capture has without end: PDUs and connections.

/// Values that are numbered in the order in which they were added. Wireshark keeps all of them, because the user may look at any packet
/// again. A reader of files [keeps](Numbered::retain) only those that it still needs; their numbers stay the same.
#[derive(Debug)]
pub(crate) struct NumberedList<T> {
    /// Those that were retained, in the order of their numbers.
    retained: Vec<(u32, T)>,
    /// The number of the first one in `newer`.
    first_recent: u32,
    recent: Vec<T>,
}

impl<T> Default for NumberedList<T> {
    fn default() -> Self {
        NumberedList {
            retained: Vec::new(),
            first_recent: 0,
            recent: Vec::new(),
        }
    }
}

impl<T> NumberedList<T> {
    /// The number that the next value will get.
    pub(crate) fn next_number(&self) -> u32 {
        self.first_recent + self.recent.len() as u32
    }

    /// Adds a value, and returns its number.
    pub(crate) fn push(&mut self, value: T) -> u32 {
        self.recent.push(value);
        self.next_number() - 1
    }

    /// The value with a number, unless it is forgotten.
    #[inline]
    pub(crate) fn get(&self, number: u32) -> Option<&T> {
        self.recent
            .get(number.wrapping_sub(self.first_recent) as usize)
            .or_else(|| Some(&self.retained[self.retained_index(number)?].1))
    }

    /// The same, to change it.
    #[inline]
    pub(crate) fn get_mut(&mut self, number: u32) -> Option<&mut T> {
        match number.checked_sub(self.first_recent) {
            Some(place) => self.recent.get_mut(place as usize),
            None => self.retained_index(number).map(|place| &mut self.retained[place].1),
        }
    }

    #[inline(never)]
    fn retained_index(&self, number: u32) -> Option<usize> {
        self.retained.binary_search_by_key(&number, |(of, _)| *of).ok()
    }

    /// All values, in the order of their numbers.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.retained.iter().map(|(_, value)| value).chain(&self.recent)
    }

    /// Forgets the values for which `keep` returns false.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(u32, &mut T) -> bool) {
        let first = self.first_recent;
        let next = self.next_number();
        self.retained.retain_mut(|(number, value)| keep(*number, value));
        let newer = (first..).zip(self.recent.drain(..));
        self.retained
            .extend(newer.filter_map(|(number, mut value)| keep(number, &mut value).then_some((number, value))));
        self.first_recent = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_retained_keeps_its_number() {
        let mut list = NumberedList::default();
        assert_eq!(['a', 'b', 'c', 'd'].map(|value| list.push(value)), [0, 1, 2, 3]);
        list.retain(|number, _| number % 2 == 1);
        assert_eq!(list.push('e'), 4);
        *list.get_mut(3).expect("it was retained") = 'D';
        let found: String = (0..6).map(|number| list.get(number).unwrap_or(&'-')).collect();
        assert_eq!((&*found, list.values().collect::<String>()), ("-b-De-", "bDe".into()));
    }
}
