//! The latest acknowledged batches of all partitions, by their offsets and by the content of their records.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::hash::BuildHasher;
use std::num::NonZeroU64;
use std::ops::Range;

use foldhash::HashMap;
use foldhash::quality::FixedState;
use kraft_protocol::util::{NameTable, PduRef, limits};

use super::batch::{SentBatch, SentRecord};
use crate::thresholds::SAME_EVENT;

/// A batch that a broker has acknowledged.
#[derive(Debug)]
pub(crate) struct AppendedBatch {
    pub(crate) sent: SentBatch,
    pub(crate) records: Box<[SentRecord]>,
    /// The id of the log.
    pub(crate) log: u32,
    pub(crate) base_offset: i64,
    pub(crate) response: PduRef,
    /// The number of earlier batches of the same producer in the partition.
    pub(crate) predecessors: u32,
}

/// The latest record with some content from one producer for one topic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LatestContent {
    /// The number of its batch.
    pub(crate) batch: u64,
    pub(crate) index: u32,
    /// Whether different records have had this content, as heartbeats do.
    pub(crate) is_repeated: bool,
}

/// The latest acknowledged batches. They are numbered in the order of their responses.
#[derive(Debug, Default)]
pub(crate) struct Window {
    batches: VecDeque<AppendedBatch>,
    /// The number of the oldest batch.
    first: u64,
    record_count: usize,
    /// The numbers of the batches that their logs still have, by the id of the log and the base offset.
    by_offset: BTreeMap<(u32, i64), u64>,
    /// This is only filled when it is needed, which it never is as long as nothing fails and timestamps advance.
    by_content: HashMap<u64, LatestContent>,
    /// The number of the first batch that `by_content` lacks.
    indexed_until: u64,
}

impl Window {
    pub(crate) fn push(&mut self, batch: AppendedBatch) {
        self.by_offset.insert((batch.log, batch.base_offset), self.end());
        self.record_count += batch.records.len();
        self.batches.push_back(batch);
    }

    /// The oldest batch, if it has to leave.
    pub(crate) fn surplus(&self) -> Option<&AppendedBatch> {
        let is_full = self.batches.len() > limits::REMEMBERED_BATCHES || self.record_count > limits::REMEMBERED_RECORDS;
        if is_full { self.batches.front() } else { None }
    }

    pub(crate) fn drop_oldest(&mut self) {
        let Some(oldest) = self.batches.pop_front() else { return };
        let number = self.first;
        self.first += 1;
        self.record_count -= oldest.records.len();
        let place = (oldest.log, oldest.base_offset);
        if let Some(later) = self.by_offset.remove(&place).filter(|holder| *holder != number) {
            self.by_offset.insert(place, later);
        }
        if number >= self.indexed_until {
            return;
        }
        for content in oldest.records.iter().filter_map(|record| record.digest.content) {
            if let Entry::Occupied(latest) = self.by_content.entry(content_key(&oldest.sent, content))
                && latest.get().batch == number
            {
                latest.remove();
            }
        }
    }

    /// The number that the next batch gets.
    fn end(&self) -> u64 {
        self.first + self.batches.len() as u64
    }

    pub(crate) fn get(&self, number: u64) -> Option<&AppendedBatch> {
        self.batches.get(number.checked_sub(self.first)? as usize)
    }

    pub(crate) fn get_mut(&mut self, number: u64) -> Option<&mut AppendedBatch> {
        self.batches.get_mut(number.checked_sub(self.first)? as usize)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &AppendedBatch> {
        self.batches.iter()
    }

    /// The batch with an offset of a log.
    pub(crate) fn holder_of(&self, log: u32, offset: i64) -> Option<&AppendedBatch> {
        let (_, &number) = self.by_offset.range((log, i64::MIN)..=(log, offset)).next_back()?;
        let batch = self.get(number)?;
        batch.sent.offsets(batch.base_offset).contains(&offset).then_some(batch)
    }

    /// The number of a recent batch in a log that has exactly these `records`, from the producer of `sent`.
    pub(crate) fn identical_batch(&self, log: u32, sent: &SentBatch, records: &[SentRecord]) -> Option<u64> {
        const MAX_COMPARED: usize = 256;

        let is_identical = |batch: &AppendedBatch| {
            let digest = |record: &SentRecord| record.digest;
            batch.sent.client == sent.client && batch.records.iter().map(digest).eq(records.iter().map(digest))
        };
        let latest = self.by_offset.range((log, i64::MIN)..=(log, i64::MAX)).rev();
        let mut numbers = latest.take(MAX_COMPARED).map(|(_, number)| *number);
        numbers.find(|number| self.get(*number).is_some_and(is_identical))
    }

    /// The first batch of a log that begins at `offset` or later.
    pub(crate) fn first_from(&self, log: u32, offset: i64) -> Option<&AppendedBatch> {
        let (_, &number) = self.by_offset.range((log, offset)..=(log, i64::MAX)).next()?;
        self.get(number)
    }

    /// Cuts a log at `end`, except for the batches that `stay`. Returns the number and the offsets of each batch that has
    /// reached beyond it, and whether it stays.
    pub(crate) fn truncate(
        &mut self,
        log: u32,
        end: i64,
        stays: impl Fn(&AppendedBatch) -> bool,
    ) -> Vec<(u64, Range<i64>, bool)> {
        let start = self.holder_of(log, end).map_or(end, |holder| holder.base_offset);
        let later = self.by_offset.range((log, start)..=(log, i64::MAX));
        let describe = |(_, &number)| {
            let batch = self.get(number)?;
            Some((number, batch.sent.offsets(batch.base_offset), stays(batch)))
        };
        let batches = Vec::from_iter(later.filter_map(describe));
        for (_, offsets, _) in batches.iter().filter(|(_, _, stays)| !stays) {
            self.by_offset.remove(&(log, offsets.start));
        }
        batches
    }

    /// The latest record with this content from the producer of `sent` for its topic, as of the last
    /// [`index_contents`](Self::index_contents).
    pub(crate) fn latest_with(&self, sent: &SentBatch, content: NonZeroU64) -> Option<LatestContent> {
        self.by_content.get(&content_key(sent, content)).copied()
    }

    /// Whether the producer of `sent` has given a content to different records.
    pub(crate) fn is_repeated(&self, sent: &SentBatch, content: Option<NonZeroU64>) -> bool {
        let latest = content.and_then(|content| self.latest_with(sent, content));
        latest.is_some_and(|latest| latest.is_repeated)
    }

    /// Makes the records of all batches findable by their content.
    pub(crate) fn index_contents(&mut self) {
        for number in self.indexed_until.max(self.first)..self.end() {
            let batch = &self.batches[(number - self.first) as usize];
            for (index, record) in (0..).zip(&batch.records) {
                let Some(content) = record.digest.content else { continue };
                let own = LatestContent {
                    batch: number,
                    index,
                    is_repeated: false,
                };
                match self.by_content.entry(content_key(&batch.sent, content)) {
                    Entry::Vacant(entry) => _ = entry.insert(own),
                    Entry::Occupied(mut entry) => {
                        let latest = *entry.get();
                        let earlier = &self.batches[(latest.batch - self.first) as usize];
                        let is_repeated = latest.is_repeated || are_different(earlier, latest.index, batch, record);
                        entry.insert(LatestContent { is_repeated, ..own });
                    }
                }
            }
        }
        self.indexed_until = self.end();
    }

    pub(super) fn name_topics(&mut self, names: &NameTable) {
        for batch in &mut self.batches {
            batch.sent.target = batch.sent.target.named(names);
        }
        self.by_content.clear();
        self.indexed_until = 0;
    }
}

/// Whether a `record` in the `later` batch is not the one at `index` in the `earlier` batch, which has equal content.
fn are_different(earlier: &AppendedBatch, index: u32, later: &AppendedBatch, record: &SentRecord) -> bool {
    let other = &earlier.records[index as usize];
    if record.tracked.is_some() && record.tracked == other.tracked {
        return false;
    }
    record.digest.timestamp.is_none()
        || record.digest.timestamp != other.digest.timestamp
        || later.sent.request.time - earlier.sent.request.time < SAME_EVENT
}

fn content_key(sent: &SentBatch, content: NonZeroU64) -> u64 {
    FixedState::default().hash_one((sent.client, sent.target.topic, content))
}
