//! Applies the batches of a metadata log in the order of their offsets, although a capture may have them in any order.
//!
//! A capture usually begins in the middle of the log. If a node then starts, it fetches a snapshot or all earlier records. So
//! the changes wait until those before them have arrived, or until there are too many.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use foldhash::HashSet;
use kraft_protocol::util::{PduRef, limits};

use super::logged::{LoggedBatch, LoggedImage};
use super::sequence::{BatchFate, LogSequence, SettledBatch};
use crate::facts::image::{MetadataChange, NodeRole, TransactionMark};

/// A snapshot of which not all chunks were seen yet.
#[derive(Debug)]
pub(crate) struct SnapshotLoad {
    /// Its end offset and its size in bytes.
    pub(crate) id: (i64, i64),
    /// The position of the next chunk.
    pub(crate) position: i64,
    pub(crate) image: LoggedImage,
}

/// The batches whose fate is decided.
#[derive(Debug, Default)]
pub(crate) struct SettledLog {
    pub(crate) image: LoggedImage,
    /// The batches after a gap, by their first offset. Each has the end of the batches without changes that follow it.
    after_gap: BTreeMap<i64, (i64, LoggedBatch)>,
    /// The number of those batches and of their changes.
    weight: usize,
    /// The brokers that a record has named which did not count in the end.
    retracted: HashSet<i32>,
    /// The brokers that the open transaction has named; `None` outside of a transaction.
    in_transaction: Option<HashSet<i32>>,
}

impl SettledLog {
    pub(crate) fn add(&mut self, batch: SettledBatch<LoggedBatch>) {
        self.follow_brokers(&batch);
        let SettledBatch { offsets, fate, content } = batch;
        if fate == BatchFate::Replaced || offsets.end <= self.image.next_offset() {
            return;
        }
        match self.after_gap.range_mut(..offsets.start).next_back() {
            Some((_, (end, _))) if *end == offsets.start && content.changes.is_empty() => *end = offsets.end,
            _ => {
                self.weight += 1 + content.changes.len();
                self.after_gap.insert(offsets.start, (offsets.end, content));
            }
        }
        self.apply_due();
    }

    /// Continues from a whole snapshot, unless the records so far show at least as much.
    pub(crate) fn restart_from(&mut self, snapshot: LoggedImage) {
        if self.needs_snapshot(snapshot.next_offset()) {
            self.image = snapshot;
            self.apply_due();
        }
    }

    /// Whether a snapshot with this end offset would add anything.
    pub(crate) fn needs_snapshot(&self, end_offset: i64) -> bool {
        let next_offset = self.image.next_offset();
        end_offset > next_offset || (end_offset == next_offset && !self.image.is_complete())
    }

    fn apply_due(&mut self) {
        while let Some(first) = self.after_gap.first_entry() {
            if *first.key() > self.image.next_offset() && self.weight <= limits::UNANCHORED_CHANGES {
                return;
            }
            let (offset, (end, batch)) = first.remove_entry();
            self.weight = self.weight.saturating_sub(1 + batch.changes.len());
            self.image.apply_batch(offset..end, batch);
        }
    }

    /// Records the brokers in a batch that was replaced, or in a transaction that was aborted.
    fn follow_brokers(&mut self, batch: &SettledBatch<LoggedBatch>) {
        for change in &batch.content.changes {
            let named = match (batch.fate, change) {
                (BatchFate::Replaced, _) => &mut self.retracted,
                (_, MetadataChange::Transaction(mark)) => {
                    let ended = self.in_transaction.take();
                    match mark {
                        TransactionMark::Begin => self.in_transaction = Some(HashSet::default()),
                        TransactionMark::Abort => self.retracted.extend(ended.into_iter().flatten()),
                        TransactionMark::End => {}
                    }
                    continue;
                }
                _ => match &mut self.in_transaction {
                    Some(named) => named,
                    None => continue,
                },
            };
            if named.len() < limits::BROKERS {
                named.extend(broker_of(change));
            }
        }
    }
}

/// The broker whose registration a change is about.
fn broker_of(change: &MetadataChange) -> Option<i32> {
    match change {
        MetadataChange::BrokerRegistered(_, update) | MetadataChange::BrokerChanged(update) => Some(update.broker),
        MetadataChange::Unregistered(NodeRole::Broker, id) => Some(*id),
        _ => None,
    }
}

/// All that was seen of the metadata log of one cluster.
#[derive(Debug, Default)]
pub(crate) struct LogReplay {
    pub(crate) sequence: LogSequence<LoggedBatch>,
    pub(crate) settled: SettledLog,
    pub(crate) snapshot: Option<SnapshotLoad>,
    /// The last response with the log or its high watermark.
    pub(crate) last_response: Option<PduRef>,
    /// The highest high watermark in a response.
    pub(crate) high_watermark: i64,
    /// The latest responses that had new changes, by their frames.
    with_changes: BTreeMap<u32, PduRef>,
}

impl LogReplay {
    /// The frame of the last response; 0 for a file.
    pub(crate) fn last_frame(&self) -> u32 {
        self.last_response.map_or(0, |response| response.frame)
    }

    /// Records a response that has new changes.
    pub(crate) fn record_changes(&mut self, response: PduRef) {
        const MAX_RESPONSES: usize = 10_000;
        self.with_changes.insert(response.frame, response);
        if self.with_changes.len() > MAX_RESPONSES {
            self.with_changes.pop_first();
        }
    }

    /// The first response with changes in this frame or later that is still known.
    pub(crate) fn response_from(&self, frame: u32) -> Option<PduRef> {
        self.with_changes.range(frame..).next().map(|(_, response)| *response)
    }

    /// Whether the settled image has all committed records.
    pub(crate) const fn is_up_to_date(&self) -> bool {
        let image = &self.settled.image;
        image.is_complete() && image.next_offset() >= self.high_watermark
    }

    /// The state after all records that were not replaced, including those that were not seen to be committed.
    pub(crate) fn image(&self) -> Cow<'_, LoggedImage> {
        let after_gap = self.settled.after_gap.iter();
        let mut batches: Vec<(Range<i64>, &LoggedBatch)> =
            after_gap.map(|(offset, (end, batch))| (*offset..*end, batch)).collect();
        let unsettled = self.sequence.unsettled();
        let kept = unsettled.filter(|batch| batch.fate != BatchFate::Replaced);
        if batches.is_empty() && kept.clone().all(|batch| batch.content.changes.is_empty()) {
            return Cow::Borrowed(&self.settled.image);
        }
        batches.extend(kept.map(|batch| (batch.offsets, batch.content)));

        let mut image = self.settled.image.clone();
        for (offsets, batch) in batches {
            image.apply_batch(offsets, batch.clone());
        }
        Cow::Owned(image)
    }

    /// The offset after the last record that was seen.
    pub(crate) fn end_offset(&self) -> i64 {
        let after_gap = self.settled.after_gap.last_key_value().map(|(_, (end, _))| *end);
        let unsettled = self.sequence.unsettled().last().map(|batch| batch.offsets.end);
        unsettled.or(after_gap).unwrap_or(self.settled.image.next_offset())
    }

    /// Whether a record about a broker was replaced or aborted.
    pub(crate) fn has_retracted(&self, broker: i32) -> bool {
        let replaced = self
            .sequence
            .unsettled()
            .filter(|batch| batch.fate == BatchFate::Replaced);
        let mut changes = replaced.flat_map(|batch| &batch.content.changes);
        self.settled.retracted.contains(&broker) || changes.any(|change| broker_of(change) == Some(broker))
    }
}
