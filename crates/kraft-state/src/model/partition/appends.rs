//! The records that each Produce request sends to each partition, and the offsets that its response assigns to them.
//!
//! The request has the number of records, and the response the first offset. Both values are stored, so that the
//! request and the response can each show them.

use std::ops::Range;

use foldhash::HashSet;
use kraft_protocol::bytes::FoundValue;
use kraft_protocol::decode::records::RecordTally;
use kraft_protocol::summary::SentRecords;
use kraft_protocol::util::{PduId, SearchCursor};

use crate::facts::{PartitionEntry, PartitionKey, partition_key};

/// The records that one request sends to one partition. The fields use sentinels, because `Option` would make the
/// struct larger.
#[derive(Clone, Copy, Debug)]
pub struct Append {
    request: PduId,
    /// The result of [`short_key`].
    key: u32,
    /// The byte offset of the `records` field in the request.
    pub records_at: u32,
    /// The number of records. It is negated if it does not tell their offsets, as for compressed messages of magic 0 or 1.
    records: i32,
    /// The offset of the first record, or -1 if it is not known.
    base_offset: i64,
}

const _: () = assert!(size_of::<Append>() <= 24);

impl Append {
    /// The offset that the broker has assigned to the first record. `None` without a successful response.
    pub fn base_offset(&self) -> Option<i64> {
        if self.base_offset >= 0 {
            Some(self.base_offset)
        } else {
            None
        }
    }
}

/// The appends of one request.
pub struct RequestAppends<'a>(pub &'a [Append]);

impl RequestAppends<'_> {
    /// The number of records that the request has sent to a partition; `None` if that is unknown.
    pub fn sent_to(&self, partition: &PartitionEntry) -> Option<u32> {
        let position = position_of(self.0, partition.key())?;
        Some(self.0[position].records.unsigned_abs())
    }
}

impl SentRecords for RequestAppends<'_> {
    fn partition_count(&self) -> usize {
        self.0.len()
    }

    fn records_in(&self, topic: &FoundValue, partition: i64) -> Option<u32> {
        let position = position_of(self.0, partition_key(topic, partition))?;
        let records = self.0[position].records;
        (records > 0).then_some(records.unsigned_abs())
    }
}

/// Shortens a key so that the partitions of one topic stay distinct.
fn short_key((topic, index): PartitionKey) -> u32 {
    (topic as u32).wrapping_add(index as u32)
}

/// Finds a partition among the appends of one request. Returns `None` if its key is ambiguous: a request may have a
/// partition twice, and the keys of two topics may collide.
fn position_of(appends: &[Append], partition: PartitionKey) -> Option<usize> {
    let key = short_key(partition);
    let position = appends.partition_point(|append| append.key < key);
    let has_key = |position: usize| appends.get(position).is_some_and(|append| append.key == key);
    if has_key(position) && !has_key(position + 1) {
        Some(position)
    } else {
        None
    }
}

/// The appends of all Produce requests that expect a response.
#[derive(Debug, Default)]
pub struct Appends {
    /// The appends, sorted by request and then by key.
    entries: Vec<Append>,
    /// The position at which the last search in `entries` ended.
    cursor: SearchCursor,
    /// The requests whose response only came after their records had been sent again.
    pub(crate) given_up: HashSet<PduId>,
}

impl Appends {
    /// Adds the partitions of a Produce request, which must be the newest PDU.
    pub fn on_request(&mut self, request: PduId, partitions: &[PartitionEntry]) {
        let first = self.entries.len();
        for sent in partitions.iter().filter(|sent| !sent.batches().is_empty()) {
            let records = i32::try_from(sent.record_count()).unwrap_or(i32::MAX);
            let is_exact =
                RecordTally::from_headers(sent.batches()).is_some_and(|tally| tally.records == records as u64);
            self.entries.push(Append {
                request,
                key: short_key(sent.key()),
                // The records follow the index.
                records_at: sent.range.at + sent.range.len,
                records: if is_exact { records } else { -records },
                base_offset: -1,
            });
        }
        self.entries[first..].sort_unstable_by_key(|append| append.key);
    }

    /// Adds the offsets in the response to `request`.
    pub fn on_response(&mut self, request: PduId, partitions: &[PartitionEntry]) {
        let range = self.range_of(request);
        let appends = &mut self.entries[range];
        for partition in partitions {
            if let (Some(position), Some(offset)) = (position_of(appends, partition.key()), partition.base_offset()) {
                appends[position].base_offset = offset;
            }
        }
    }

    /// The appends of a request. Other PDUs than Produce requests have none.
    pub fn of_request(&self, request: PduId) -> &[Append] {
        &self.entries[self.range_of(request)]
    }

    /// The appends for which the response to `request` counts. If a retry has come first, only its response counts.
    pub fn awaited(&self, request: PduId) -> &[Append] {
        if self.given_up.contains(&request) {
            &[]
        } else {
            self.of_request(request)
        }
    }

    fn range_of(&self, request: PduId) -> Range<usize> {
        let start = self
            .cursor
            .partition_point(&self.entries, |append| append.request < request);
        let own = self.entries[start..]
            .iter()
            .take_while(|append| append.request == request);
        start..start + own.count()
    }

    /// Evicts the appends of all requests that are not in `needed`.
    pub(crate) fn keep_only(&mut self, needed: &HashSet<PduId>) {
        self.entries.retain(|append| needed.contains(&append.request));
        self.given_up.retain(|request| needed.contains(request));
    }
}
