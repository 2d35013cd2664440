//! Applies the batches of a metadata log in the order of their offsets, although a capture may have them in any order.
//!
//! A capture usually begins in the middle of the log. If a node then starts, it fetches a snapshot or all earlier records. So
//! the changes wait until those before them have arrived, or until there are too many.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use kraft_protocol::util::{PduRef, limits};

use super::logged::{LoggedBatch, LoggedImage};
use super::sequence::LogSequence;
use crate::facts::LogBatchInfo;
use crate::facts::image::MetadataChange;

/// The chunks of a snapshot that were seen so far, from its start and without a gap.
#[derive(Debug)]
pub(crate) struct SnapshotLoad {
    /// Its end offset and its size in bytes.
    pub(crate) id: (i64, i64),
    /// The position of the next chunk.
    pub(crate) position: i64,
    pub(crate) image: LoggedImage,
}

/// The committed batches.
#[derive(Debug, Default)]
pub(crate) struct SettledLog {
    pub(crate) image: LoggedImage,
    /// The batches after a gap, by their first offset. Each has the end of the batches without changes that follow it.
    after_gap: BTreeMap<i64, (i64, LoggedBatch)>,
    /// The number of those batches and of their changes.
    weight: usize,
}

impl SettledLog {
    pub(crate) fn add(&mut self, offsets: Range<i64>, content: LoggedBatch) {
        if offsets.end <= self.image.next_offset() {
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
}

/// A batch that waits for its commit.
#[derive(Debug)]
pub(crate) struct FetchedBatch {
    pub(crate) origin: LogBatchInfo,
    pub(crate) is_control: bool,
    pub(crate) changes: Vec<(i64, MetadataChange)>,
}

/// All that was seen of the metadata log of one cluster.
#[derive(Debug, Default)]
pub(crate) struct LogReplay {
    pub(crate) sequence: LogSequence<FetchedBatch>,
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

    /// The first response with each batch that waits for its commit.
    pub(crate) fn uncommitted_responses(&self) -> impl Iterator<Item = PduRef> {
        self.sequence.unsettled().map(|batch| batch.content.origin.response)
    }

    /// Whether the settled image has all committed records.
    pub(crate) const fn is_up_to_date(&self) -> bool {
        let image = &self.settled.image;
        image.is_complete() && image.next_offset() >= self.high_watermark
    }

    /// The state after all committed records, including those after a gap.
    pub(crate) fn image(&self) -> Cow<'_, LoggedImage> {
        let mut image = Cow::Borrowed(&self.settled.image);
        for (offset, (end, batch)) in &self.settled.after_gap {
            image.to_mut().apply_batch(*offset..*end, batch.clone());
        }
        image
    }

    /// The offset after the last record that was seen.
    pub(crate) fn end_offset(&self) -> i64 {
        let after_gap = self.settled.after_gap.last_key_value().map(|(_, (end, _))| *end);
        let unsettled = self.sequence.unsettled().last().map(|batch| batch.offsets.end);
        unsettled.or(after_gap).unwrap_or(self.settled.image.next_offset())
    }
}
