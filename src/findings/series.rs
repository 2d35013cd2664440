//! Counts repeated causes. A refused broker may retry ten times per second, but the cause is reported only once: at its first
//! occurrence, with the number of occurrences and the last frame. The number of causes is limited. Of a repetition, only its PDU is
//! stored, so that a filter can count it.

use std::hash::{BuildHasher, Hash};

use foldhash::HashMap;
use foldhash::fast::RandomState;

use crate::bytes::cursor::Follower;
use crate::bytes::pdu::PduId;

/// The maximum number of causes. Further ones are not reported.
const MAX_SERIES: usize = 10_000;

/// A cause: the name of the rule, and a hash of the values that identify the cause.
type SeriesKey = (&'static str, u64);

/// The occurrences of a cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Series {
    /// Their number.
    pub times: u32,
    /// The PDU with the first one, which has the finding.
    pub first: PduId,
    /// The PDU with the last one.
    pub last: PduId,
}

/// What a rule has to do with a cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reported {
    /// Report it. A new series with this number has started.
    First(u32),
    /// Do nothing. It was already reported, or there are too many causes.
    Known,
}

/// All causes that are counted.
#[derive(Debug, Default)]
pub struct AllSeries {
    hasher: RandomState,
    numbers: HashMap<SeriesKey, u32>,
    by_number: Vec<Series>,
    /// The repetitions in the order of the capture: the PDU, and the number of its series.
    repeated: Vec<(PduId, u32)>,
    /// Where the last search in `repeated` ended.
    place: Follower,
}

impl AllSeries {
    /// Records an occurrence.
    pub fn show(&mut self, rule: &'static str, key: impl Hash, pdu: PduId) -> Reported {
        let (cause, next) = ((rule, self.hasher.hash_one(key)), self.by_number.len());
        let number = self.numbers.get(&cause).copied();
        match number.and_then(|number| Some((number, self.by_number.get_mut(number as usize)?))) {
            Some((number, known)) => {
                known.times = known.times.saturating_add(1);
                known.last = pdu;
                self.repeated.push((pdu, number));
                Reported::Known
            }
            None if next >= MAX_SERIES => Reported::Known,
            None => {
                self.numbers.insert(cause, next as u32);
                self.by_number.push(Series { times: 1, first: pdu, last: pdu });
                Reported::First(next as u32)
            }
        }
    }

    /// The numbers of the series that a PDU repeats.
    pub fn repeated_in(&self, pdu: PduId) -> impl Iterator<Item = u32> {
        let start = self.place.partition_point(&self.repeated, |(of, _)| *of < pdu);
        self.repeated[start..].iter().take_while(move |(of, _)| *of == pdu).map(|(_, number)| *number)
    }

    /// The series with this number.
    pub fn get(&self, number: u32) -> Option<Series> {
        self.by_number.get(number as usize).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_causes_are_counted() {
        let mut all = AllSeries::default();
        assert_eq!(all.show("a", 1, PduId(3)), Reported::First(0));
        assert_eq!(all.show("a", 1, PduId(5)), Reported::Known);
        assert_eq!(all.show("a", (1, "x"), PduId(6)), Reported::First(1));
        assert_eq!(all.show("a", 2, PduId(7)), Reported::First(2));
        assert_eq!(all.show("b", 1, PduId(8)), Reported::First(3));
        assert_eq!(all.show("a", 1, PduId(9)), Reported::Known);
        assert_eq!(all.get(0), Some(Series { times: 3, first: PduId(3), last: PduId(9) }));
        assert_eq!(all.get(4), None);
        assert_eq!(
            [3, 5, 6, 9].map(|pdu| all.repeated_in(PduId(pdu)).collect::<Vec<_>>()),
            [vec![], vec![0], vec![], vec![0]]
        );
    }

    #[test]
    fn the_number_of_causes_is_limited() {
        let mut all = AllSeries::default();
        let news = |all: &mut AllSeries, i| all.show("a", i, PduId(i as u32)) != Reported::Known;
        let said = (0..2 * MAX_SERIES as i64).filter(|i| news(&mut all, *i)).count();
        assert_eq!(said, MAX_SERIES);
        assert!(!news(&mut all, 0));
        assert_eq!(all.get(0).map(|series| series.times), Some(2));
    }
}
