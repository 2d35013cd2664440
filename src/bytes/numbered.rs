//! The list for what a capture has without end: PDUs and connections.

/// Values that are numbered in the order in which they were added. Wireshark keeps all of them, because the user may look at any packet
/// again. A reader of files [keeps](Numbered::retain) only those that it still needs; their numbers stay the same.
#[derive(Debug)]
pub(crate) struct Numbered<T> {
    /// Those that were retained, in the order of their numbers.
    older: Vec<(u32, T)>,
    /// The number of the first one in `newer`.
    first: u32,
    newer: Vec<T>,
}

impl<T> Default for Numbered<T> {
    fn default() -> Self {
        Numbered { older: Vec::new(), first: 0, newer: Vec::new() }
    }
}

impl<T> Numbered<T> {
    /// The number that the next value will get.
    pub(crate) fn next(&self) -> u32 {
        self.first + self.newer.len() as u32
    }

    /// Adds a value, and returns its number.
    pub(crate) fn push(&mut self, value: T) -> u32 {
        self.newer.push(value);
        self.next() - 1
    }

    /// The value with a number, unless it is forgotten.
    #[inline]
    pub(crate) fn get(&self, number: u32) -> Option<&T> {
        self.newer.get(number.wrapping_sub(self.first) as usize).or_else(|| Some(&self.older[self.place(number)?].1))
    }

    /// The same, to change it.
    #[inline]
    pub(crate) fn get_mut(&mut self, number: u32) -> Option<&mut T> {
        match number.checked_sub(self.first) {
            Some(place) => self.newer.get_mut(place as usize),
            None => self.place(number).map(|place| &mut self.older[place].1),
        }
    }

    #[inline(never)]
    fn place(&self, number: u32) -> Option<usize> {
        self.older.binary_search_by_key(&number, |(of, _)| *of).ok()
    }

    /// All values, in the order of their numbers.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.older.iter().map(|(_, value)| value).chain(&self.newer)
    }

    /// Forgets the values for which `keep` returns false.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(u32, &mut T) -> bool) {
        let (first, next) = (self.first, self.next());
        self.older.retain_mut(|(number, value)| keep(*number, value));
        let newer = (first..).zip(self.newer.drain(..));
        self.older.extend(newer.filter_map(|(number, mut value)| keep(number, &mut value).then_some((number, value))));
        self.first = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_retained_keeps_its_number() {
        let mut list = Numbered::default();
        assert_eq!(['a', 'b', 'c', 'd'].map(|value| list.push(value)), [0, 1, 2, 3]);
        list.retain(|number, _| number % 2 == 1);
        assert_eq!(list.push('e'), 4);
        *list.get_mut(3).expect("it was retained") = 'D';
        let found: String = (0..6).map(|number| list.get(number).unwrap_or(&'-')).collect();
        assert_eq!((&*found, list.values().collect::<String>()), ("-b-De-", "bDe".into()));
    }
}
