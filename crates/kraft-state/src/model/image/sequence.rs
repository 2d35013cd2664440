//! Passes on each batch of a metadata log once, however many followers fetch it, and says whether it has stayed in the log.
//!
//! A leader hands out records before they are committed. If it then loses an election, its successor may write others at the
//! same offsets. So a batch is identified by its offset and its leader epoch, and waits here until the high watermark passes it.

use std::collections::BTreeMap;
use std::ops::Range;

use kraft_protocol::decode::records::{BatchHeader, batch_headers};
use kraft_protocol::util::limits;

use crate::facts::image::LogFetch;

/// The maximum number of epochs, and of separate ranges of offsets, that are remembered.
const MAX_RANGES: usize = 100_000;

/// What has become of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchFate {
    /// The high watermark has passed it.
    Committed,
    /// The log of a later leader does not have it.
    Replaced,
    /// The capture shows neither.
    Uncommitted,
}

/// A batch whose fate is decided, with what the caller has made of its bytes.
#[derive(Debug)]
pub struct SettledBatch<T> {
    /// The offsets of its records.
    pub offsets: Range<i64>,
    /// Its fate.
    pub fate: BatchFate,
    /// The caller's data.
    pub content: T,
}

#[derive(Debug)]
struct WaitingBatch<T> {
    next_offset: i64,
    size: usize,
    /// The epoch of the latest leader that has handed it out.
    served_by: i32,
    /// The epoch of the latest leader whose log is known to lack it.
    missing_at: Option<i32>,
    content: T,
}

impl<T> WaitingBatch<T> {
    /// An even later leader may have the batch again, if it was elected without the records that replaced it.
    fn is_replaced(&self) -> bool {
        self.missing_at > Some(self.served_by)
    }
}

/// The batches of one metadata log.
#[derive(Debug)]
pub struct LogSequence<T> {
    /// By their first offset and their epoch.
    waiting: BTreeMap<(i64, i32), WaitingBatch<T>>,
    waiting_bytes: usize,
    /// The end of each range of offsets that was seen, by its epoch and its start.
    seen: BTreeMap<(i32, i64), i64>,
    /// The lowest committed offset that was seen of each epoch.
    epoch_starts: BTreeMap<i32, i64>,
    high_watermark: i64,
}

impl<T> Default for LogSequence<T> {
    fn default() -> Self {
        LogSequence {
            waiting: BTreeMap::new(),
            waiting_bytes: 0,
            seen: BTreeMap::new(),
            epoch_starts: BTreeMap::new(),
            high_watermark: 0,
        }
    }
}

impl<T> LogSequence<T> {
    /// Adds a response. Calls `read` for each new batch, and `settle` for each one whose fate is now decided. Returns whether
    /// it had to leave out a new batch with a wrong checksum.
    pub fn add(
        &mut self,
        fetch: &LogFetch,
        mut read: impl FnMut(&BatchHeader) -> T,
        mut settle: impl FnMut(SettledBatch<T>),
    ) -> bool {
        if fetch.batches.is_empty() {
            self.add_progress(fetch, settle);
            return false;
        }
        let mut has_corrupt_batch = false;
        for batch in batch_headers(fetch.batches) {
            let Some(epoch) = batch.leader_epoch() else { continue };
            let served_by = fetch.leader_epoch.max(epoch);
            if !self.has_seen(epoch, batch.base_offset) {
                if batch.is_corrupt() || batch.next_offset <= batch.base_offset {
                    has_corrupt_batch = true;
                    continue;
                }
                self.insert(&batch, epoch, served_by, read(&batch));
            }
            self.record_serving((batch.base_offset, epoch), served_by);
            // The later batches of this response may still replace waiting ones.
            self.settle_until(fetch.high_watermark.min(batch.next_offset), &mut settle);
        }
        has_corrupt_batch
    }

    /// Adds a response that has no batches.
    pub fn add_progress(&mut self, fetch: &LogFetch, mut settle: impl FnMut(SettledBatch<T>)) {
        let Some((last_epoch, end)) = fetch.divergence else {
            return self.settle_until(fetch.high_watermark, &mut settle);
        };
        for (&(_, epoch), batch) in &mut self.waiting {
            if epoch <= last_epoch && batch.next_offset > end {
                let leader = fetch.leader_epoch.max(batch.served_by.saturating_add(1));
                batch.missing_at = batch.missing_at.max(Some(leader));
            }
        }
    }

    /// Settles the batches that still wait, after the last response.
    pub fn finish(&mut self, mut settle: impl FnMut(SettledBatch<T>)) {
        while let Some(batch) = self.settle_first() {
            settle(batch);
        }
    }

    /// The batches that wait, in the order of their offsets, each with its fate so far.
    pub fn unsettled(&self) -> impl Iterator<Item = SettledBatch<&T>> {
        self.waiting.iter().map(|(&(offset, _), batch)| SettledBatch {
            offsets: offset..batch.next_offset,
            fate: self.fate_of(batch),
            content: &batch.content,
        })
    }

    fn has_seen(&self, epoch: i32, offset: i64) -> bool {
        let mut earlier = self.seen.range((epoch, i64::MIN)..=(epoch, offset));
        earlier.next_back().is_some_and(|(_, end)| *end > offset)
    }

    fn insert(&mut self, batch: &BatchHeader, epoch: i32, served_by: i32, content: T) {
        let end = self.seen.remove(&(epoch, batch.next_offset));
        let end = end.unwrap_or(batch.next_offset);
        let mut earlier = self.seen.range_mut((epoch, i64::MIN)..(epoch, batch.base_offset));
        match earlier.next_back() {
            Some((_, earlier_end)) if *earlier_end == batch.base_offset => *earlier_end = end,
            _ => drop(self.seen.insert((epoch, batch.base_offset), end)),
        }
        if self.seen.len() > MAX_RANGES {
            self.seen.pop_first();
        }

        // A deposed leader may go on serving until it learns of the election.
        let next_epoch = self.epoch_starts.range(epoch.saturating_add(1)..).next();
        let is_outdated = next_epoch.is_some_and(|(_, start)| *start < batch.next_offset);
        self.waiting_bytes += batch.captured.len();
        let waiting = WaitingBatch {
            next_offset: batch.next_offset,
            size: batch.captured.len(),
            // `record_serving` compares it with the others.
            served_by: served_by.saturating_sub(1),
            missing_at: is_outdated.then_some(i32::MAX),
            content,
        };
        self.waiting.insert((batch.base_offset, epoch), waiting);
    }

    /// Records that a leader has a batch, and therefore lacks those that contradict it.
    fn record_serving(&mut self, key: (i64, i32), leader: i32) {
        let Some(batch) = self.waiting.get(&key).filter(|batch| batch.served_by < leader) else {
            return;
        };
        let (offset, epoch) = key;
        let next_offset = batch.next_offset;
        let mut missing_at = batch.missing_at;
        for (&(other_offset, other_epoch), other) in &mut self.waiting {
            // In one log, the epochs never decrease.
            let is_later_but_older = other_epoch < epoch && other.next_offset > offset;
            let is_earlier_but_newer = other_epoch > epoch && other_offset < next_offset;
            if is_later_but_older || is_earlier_but_newer {
                other.missing_at = other.missing_at.max(Some(leader));
                missing_at = missing_at.max(Some(other.served_by));
            }
        }
        if let Some(batch) = self.waiting.get_mut(&key) {
            batch.served_by = leader;
            batch.missing_at = missing_at;
        }
    }

    /// Settles the batches up to a committed offset, and the oldest ones if too many wait.
    fn settle_until(&mut self, committed: i64, settle: &mut impl FnMut(SettledBatch<T>)) {
        self.high_watermark = self.high_watermark.max(committed);
        while let Some((&(offset, _), first)) = self.waiting.first_key_value() {
            let is_full =
                self.waiting.len() > limits::WAITING_LOG_BATCHES || self.waiting_bytes > limits::HELD_LOG_BYTES;
            let is_decided = if first.is_replaced() {
                offset < self.high_watermark
            } else {
                first.next_offset <= self.high_watermark
            };
            if !is_decided && !is_full {
                return;
            }
            settle(self.settle_first().expect("there is a first batch"));
        }
    }

    fn settle_first(&mut self) -> Option<SettledBatch<T>> {
        let ((offset, epoch), batch) = self.waiting.pop_first()?;
        self.waiting_bytes -= batch.size;
        let fate = self.fate_of(&batch);
        if fate == BatchFate::Committed {
            let start = self.epoch_starts.entry(epoch).or_insert(offset);
            *start = offset.min(*start);
            if self.epoch_starts.len() > MAX_RANGES {
                self.epoch_starts.pop_first();
            }
        }
        Some(SettledBatch {
            offsets: offset..batch.next_offset,
            fate,
            content: batch.content,
        })
    }

    fn fate_of(&self, batch: &WaitingBatch<T>) -> BatchFate {
        if batch.is_replaced() {
            BatchFate::Replaced
        } else if batch.next_offset <= self.high_watermark {
            BatchFate::Committed
        } else {
            BatchFate::Uncommitted
        }
    }
}
