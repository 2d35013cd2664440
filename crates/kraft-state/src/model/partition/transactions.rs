//! The lengths of the transactions in a partition, as its last stable offset shows them to a consumer.

use std::collections::BTreeMap;

use kraft_protocol::util::{TimeDelta, Timestamp};

use crate::thresholds::MIN_SUSTAINED_TIME;

/// Longer transactions are counted with this length in seconds. It is the default of `transaction.max.timeout.ms`.
const MAX_SECONDS: u16 = 900;

/// How long the transactions in a partition were open. A length is usual if most transactions have it, so a fault that
/// recurs does not become the norm.
#[derive(Clone, Debug, Default)]
pub struct TransactionLengths {
    /// The number of transactions that have ended.
    count: u32,
    /// The number of those that have lasted at least `MIN_SUSTAINED_TIME`, by their length in seconds.
    long: BTreeMap<u16, u32>,
    /// The end of the last transaction in `long`.
    last_long_end: Option<Timestamp>,
}

impl TransactionLengths {
    /// Adds a transaction that ends at `now`.
    pub(crate) fn record(&mut self, length: TimeDelta, now: Timestamp) {
        if length >= MIN_SUSTAINED_TIME {
            let count = self.long.entry(whole_seconds(length)).or_default();
            *count = count.saturating_add(1);
            self.last_long_end = Some(now);
        } else if self.last_long_end.is_some_and(|end| now - end < MIN_SUSTAINED_TIME) {
            // Only the oldest open transaction is visible. If several producers commit at one checkpoint, all but the
            // first of their transactions merely look short.
            return;
        }
        self.count = self.count.saturating_add(1);
    }

    /// Whether the length of a recorded transaction is usual.
    pub fn is_usual(&self, length: TimeDelta) -> bool {
        is_majority(self.count_similar(length), self.count.into())
    }

    /// Whether a length would be usual after one more transaction that has it.
    pub fn would_be_usual(&self, length: TimeDelta) -> bool {
        is_majority(self.count_similar(length) + 1, u64::from(self.count) + 1)
    }

    /// The number of long transactions that have lasted at least half of `length`.
    fn count_similar(&self, length: TimeDelta) -> u64 {
        let similar = self.long.range(whole_seconds(length / 2)..);
        similar.map(|(_, count)| u64::from(*count)).sum()
    }
}

/// Whether `similar` transactions are several, and more than half of `all`.
const fn is_majority(similar: u64, all: u64) -> bool {
    similar > 1 && similar * 2 > all
}

fn whole_seconds(length: TimeDelta) -> u16 {
    (length.as_secs_f64() as u16).min(MAX_SECONDS)
}
