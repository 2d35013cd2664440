//! Closes the ledger as if the capture ended now. A live capture goes on afterwards, so this works on copies.

use foldhash::HashMap;
use kraft_protocol::util::Name;

use crate::facts::TopicPartition;
use crate::model::ledger::groups::DeliveryCounts;
use crate::model::ledger::remainder::{Imbalance, LossReason, RemainderKey, Remainders};
use crate::model::ledger::trace::OutcomeTrace;
use crate::model::ledger::truncation::TruncationProof;
use crate::state::State;

/// The records of one or more partitions, by their outcome. `sent` is the sum of `acknowledged`, `lost` and `unknown`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct LedgerCounts {
    /// The different records that were sent.
    pub sent: u64,
    /// Those that are in the log.
    pub acknowledged: u64,
    /// Those that are not, and were not sent again.
    pub lost: u64,
    /// Those for which the capture shows neither.
    pub unknown: u64,
    /// The acknowledged records that have several offsets.
    pub duplicated: u64,
    /// The records that may have several offsets.
    pub maybe_duplicated: u64,
}

/// All that does not add up.
#[derive(Debug)]
pub struct Balance {
    /// The records that are lost or duplicated, or may be.
    pub remainders: Remainders,
    /// The records of requests that are still in flight, for each partition.
    in_flight: HashMap<TopicPartition, InFlightCounts>,
}

#[derive(Clone, Copy, Debug, Default)]
struct InFlightCounts {
    originals: u64,
    /// The records that have turned out to be copies from the other side of a proxy.
    copies: u64,
}

impl Balance {
    /// The counts of each partition to which records were sent.
    pub fn counts<'a>(&'a self, state: &'a State) -> impl Iterator<Item = (TopicPartition, LedgerCounts)> + 'a {
        let mut sums = HashMap::<TopicPartition, LedgerCounts>::default();
        for (key, remainder) in self.remainders.iter() {
            let sum = sums.entry(key.target).or_default();
            match key.imbalance {
                Imbalance::Lost(_) => sum.lost += remainder.records,
                Imbalance::MayBeLost(_) | Imbalance::Unknown => sum.unknown += remainder.records,
                Imbalance::Duplicated { .. } => sum.duplicated += remainder.records,
                Imbalance::MayBeDuplicated { .. } => sum.maybe_duplicated += remainder.records,
                Imbalance::Distinct => sum.sent += remainder.copies,
            }
        }
        state.ledger.partitions.iter().map(move |(target, partition)| {
            let mut counts = sums.get(&target).copied().unwrap_or_default();
            let in_flight = self.in_flight.get(&target).copied().unwrap_or_default();
            counts.unknown += partition.unfollowed + in_flight.originals;
            counts.sent += partition.sent.saturating_sub(in_flight.copies);
            counts.acknowledged = counts.sent.saturating_sub(counts.lost + counts.unknown);
            (target, counts)
        })
    }

    /// The counts of all partitions together.
    pub fn total(&self, state: &State) -> LedgerCounts {
        let mut total = LedgerCounts::default();
        for (_, counts) in self.counts(state) {
            total.sent += counts.sent;
            total.acknowledged += counts.acknowledged;
            total.lost += counts.lost;
            total.unknown += counts.unknown;
            total.duplicated += counts.duplicated;
            total.maybe_duplicated += counts.maybe_duplicated;
        }
        total
    }
}

impl State {
    /// The balance of the ledger.
    pub fn balance(&self) -> Balance {
        let mut remainders = self.ledger.remainders.clone();
        self.settle_tracked(&mut remainders, None);
        self.add_forgotten(&mut remainders);

        let mut in_flight = HashMap::<_, InFlightCounts>::default();
        for request in self.ledger.in_flight.iter() {
            let is_copy = self.connection(request.connection).is_copy();
            for batch in &request.batches {
                let counts = in_flight.entry(batch.sent.target).or_default();
                let count = if is_copy {
                    &mut counts.copies
                } else {
                    &mut counts.originals
                };
                *count += batch.untracked_count();
            }
        }
        Balance { remainders, in_flight }
    }

    /// The counts of each group in each partition that it has fetched, including earlier topics with the same name.
    pub fn deliveries(&self) -> impl Iterator<Item = (Name, TopicPartition, DeliveryCounts)> {
        self.groups.all.iter().flat_map(move |(name, group)| {
            group.partitions.all().iter().filter_map(move |(target, progress)| {
                let mut counts = progress.ledger.as_ref()?.counts;
                let earlier = self.ledger.earlier_deliveries.get(&(name, target));
                counts.add(earlier.copied().unwrap_or_default());
                Some((name, target, counts))
            })
        })
    }

    /// The outcomes of all records that were tracked. Returns `None` unless the ledger traces them.
    pub fn final_outcomes(&self) -> Option<OutcomeTrace> {
        let mut trace = self.ledger.trace.clone()?;
        self.settle_tracked(&mut Remainders::default(), Some(&mut trace));
        Some(trace)
    }

    /// The frame before which all requests have their final outcomes in the [trace](crate::Ledger::trace_outcomes).
    pub fn first_unsettled_frame(&self) -> u32 {
        let ledger = &self.ledger;
        let in_flight = ledger.in_flight.iter().map(|request| request.request.frame);
        let remembered = ledger.window.iter().map(|batch| batch.sent.request.frame);
        let tracked = ledger.tracked.all.values().map(|record| record.since.frame);
        let oldest = in_flight.chain(remembered).chain(tracked).min();
        oldest.unwrap_or(self.capture.coverage.frames)
    }

    fn settle_tracked(&self, remainders: &mut Remainders, mut trace: Option<&mut OutcomeTrace>) {
        let ledger = &self.ledger;
        let mut decided = None;
        for (target, doubts) in ledger.doubts.iter() {
            let log = ledger
                .partitions
                .get(&target)
                .and_then(|partition| partition.log.as_ref());
            let records = decided.get_or_insert_with(|| ledger.tracked.all.clone());
            doubts.decide(log, self.has_gap_since(doubts), records);
        }
        for record in decided.as_ref().unwrap_or(&ledger.tracked.all).values() {
            self.settle(record).add_to(record, remainders, trace.as_deref_mut());
        }
    }

    /// Adds the records that a truncation has taken after they had left the window.
    fn add_forgotten(&self, remainders: &mut Remainders) {
        for (target, truncations) in self.ledger.truncations.iter() {
            for truncation in truncations.iter().filter(|truncation| truncation.forgotten_records > 0) {
                let imbalance = match self.proof_of(target, truncation) {
                    TruncationProof::Proven => Imbalance::Lost(LossReason::Overwritten),
                    TruncationProof::Unsure => Imbalance::Unknown,
                    TruncationProof::Refuted => continue,
                };
                let key = RemainderKey {
                    client: truncation.client,
                    target,
                    imbalance,
                    user: None,
                };
                let remainder = remainders.entry(key, truncation.reached_in, truncation.server);
                remainder.records += truncation.forgotten_records;
                remainder.messages.add(truncation.reached_in);
            }
        }
    }
}
