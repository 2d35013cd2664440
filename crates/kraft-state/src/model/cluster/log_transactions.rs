//! Decides which records of a metadata log count, given its transactions (KIP-868). The diagnosis, the tables and the list of
//! records all follow them with this type.

use std::ops::Range;

use kraft_protocol::util::limits;

use crate::facts::image::{MetadataChange, TransactionMark};

/// A part of a committed batch.
#[derive(Debug)]
pub enum LogPart<T> {
    /// The start or the end of a transaction.
    Mark(TransactionMark),
    /// What the caller has made of one or more records, and the bytes of memory that this takes.
    Content(T, usize),
}

impl<T> LogPart<T> {
    /// The part for one record. `keep` makes the content of any other change than a mark.
    pub(crate) fn of(change: MetadataChange, keep: impl FnOnce(MetadataChange) -> T) -> LogPart<T> {
        /// What a change of a partition takes, which is the most frequent one.
        const CHANGE_BYTES: usize = 200;
        match change {
            MetadataChange::Transaction(mark) => LogPart::Mark(mark),
            change => LogPart::Content(keep(change), CHANGE_BYTES),
        }
    }
}

/// Whether a record counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordFate {
    /// It is outside of a transaction, or its transaction has ended.
    Applied,
    /// Its transaction was aborted.
    Aborted,
    /// The end of its transaction was not seen.
    Undecided,
    /// Its transaction has exceeded [`limits::METADATA_TRANSACTION_BYTES`].
    Evicted,
}

/// Batches that follow each other, and the transaction that is open at their end.
#[derive(Clone, Debug)]
struct BatchRun<T> {
    next_offset: i64,
    open: Option<Vec<T>>,
    open_bytes: usize,
}

impl<T> BatchRun<T> {
    const fn new() -> BatchRun<T> {
        BatchRun {
            next_offset: 0,
            open: None,
            open_bytes: 0,
        }
    }

    fn add(&mut self, part: LogPart<T>, settle: &mut impl FnMut(T, RecordFate)) {
        match (part, &mut self.open) {
            (LogPart::Content(content, _), None) => settle(content, RecordFate::Applied),
            (LogPart::Content(content, size), Some(held)) => {
                held.push(content);
                self.open_bytes += size;
                if self.open_bytes > limits::METADATA_TRANSACTION_BYTES {
                    self.close(RecordFate::Evicted, settle);
                    self.open = Some(Vec::new());
                }
            }
            (LogPart::Mark(TransactionMark::Begin), _) => {
                self.close(RecordFate::Undecided, settle);
                self.open = Some(Vec::new());
            }
            (LogPart::Mark(TransactionMark::End), _) => self.close(RecordFate::Applied, settle),
            (LogPart::Mark(TransactionMark::Abort), _) => self.close(RecordFate::Aborted, settle),
        }
    }

    fn close(&mut self, fate: RecordFate, settle: &mut impl FnMut(T, RecordFate)) {
        self.open_bytes = 0;
        for content in self.open.take().unwrap_or_default() {
            settle(content, fate);
        }
    }
}

/// Holds the records of each transaction back until it ends.
#[derive(Clone, Debug)]
pub struct LogTransactions<T> {
    /// The batches at the end of the log.
    latest: BatchRun<T>,
    /// The older batches that a node which catches up fetches meanwhile.
    older: BatchRun<T>,
}

impl<T> Default for LogTransactions<T> {
    fn default() -> Self {
        LogTransactions {
            latest: BatchRun::new(),
            older: BatchRun::new(),
        }
    }
}

impl<T> LogTransactions<T> {
    /// Whether a batch with this first offset comes after all those so far.
    pub(crate) const fn is_latest(&self, first_offset: i64) -> bool {
        first_offset >= self.latest.next_offset
    }

    /// Adds the parts of a batch, and calls `settle` for each content whose fate is now known.
    pub fn add(
        &mut self,
        offsets: Range<i64>,
        parts: impl IntoIterator<Item = LogPart<T>>,
        mut settle: impl FnMut(T, RecordFate),
    ) {
        let run = if self.is_latest(offsets.start) {
            &mut self.latest
        } else {
            &mut self.older
        };
        if offsets.start != run.next_offset {
            // The missing records may have ended the transaction in either way.
            run.close(RecordFate::Undecided, &mut settle);
        }
        run.next_offset = offsets.end;
        for part in parts {
            run.add(part, &mut settle);
        }
    }

    /// Adds the content of a batch that is no longer in the log, so that it keeps its place among the others.
    pub fn add_replaced(&mut self, content: T, size: usize, mut settle: impl FnMut(T, RecordFate)) {
        self.latest.add(LogPart::Content(content, size), &mut settle);
    }

    /// Settles the records that still wait, after the last batch.
    pub fn finish(&mut self, mut settle: impl FnMut(T, RecordFate)) {
        self.older.close(RecordFate::Undecided, &mut settle);
        self.latest.close(RecordFate::Undecided, &mut settle);
    }
}

#[cfg(test)]
mod tests {
    use RecordFate::{Aborted, Applied, Evicted, Undecided};

    use super::*;

    /// The fates for batches with their first offsets. `(` begins a transaction, `)` ends it and `!` aborts it. A capital letter
    /// is a record of which two fill a transaction.
    fn fates(batches: &[(i64, &str)]) -> Vec<(char, RecordFate)> {
        let mut transactions = LogTransactions::default();
        let mut settled = Vec::new();
        for &(offset, records) in batches {
            let parts = records.chars().map(|record| match record {
                '(' => LogPart::Mark(TransactionMark::Begin),
                ')' => LogPart::Mark(TransactionMark::End),
                '!' => LogPart::Mark(TransactionMark::Abort),
                'A'..='Z' => LogPart::Content(record, limits::METADATA_TRANSACTION_BYTES / 2),
                _ => LogPart::Content(record, 1),
            });
            let offsets = offset..offset + records.len() as i64;
            transactions.add(offsets, parts, |record, fate| settled.push((record, fate)));
        }
        transactions.finish(|record, fate| settled.push((record, fate)));
        settled
    }

    #[test]
    fn the_end_of_a_transaction_decides_about_its_records() {
        assert_eq!(
            fates(&[(0, "a(b"), (3, "c)(d"), (7, "!e(f")]),
            [
                ('a', Applied),
                ('b', Applied),
                ('c', Applied),
                ('d', Aborted),
                ('e', Applied),
                ('f', Undecided)
            ]
        );
    }

    #[test]
    fn a_gap_leaves_only_the_open_transaction_undecided() {
        assert_eq!(
            fates(&[(0, "(a"), (9, "b(c"), (12, "!")]),
            [('a', Undecided), ('b', Applied), ('c', Aborted)]
        );
    }

    #[test]
    fn older_batches_have_their_own_transaction() {
        assert_eq!(
            fates(&[(50, "(x"), (0, "(a"), (52, "y"), (2, "!"), (53, ")")]),
            [('a', Aborted), ('x', Applied), ('y', Applied)]
        );
    }

    #[test]
    fn no_record_of_a_huge_transaction_counts_before_its_end() {
        assert_eq!(fates(&[(0, "(AB)")]), [('A', Applied), ('B', Applied)]);
        assert_eq!(
            fates(&[(0, "(ABc"), (4, "d!")]),
            [('A', Evicted), ('B', Evicted), ('c', Evicted), ('d', Aborted)]
        );
    }
}
