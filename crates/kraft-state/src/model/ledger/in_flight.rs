//! The Produce requests that have no response yet.

use std::collections::BTreeMap;

use kraft_protocol::util::{ConnectionId, NameTable, PduId, PduRef, Timestamp, limits};

use super::batch::{SentBatch, SentRecord};
use crate::facts::{PartitionKey, TopicPartition};
use crate::thresholds::WINDOW;

/// A batch without a response.
#[derive(Clone, Debug)]
pub(crate) struct UnansweredBatch {
    pub(crate) sent: SentBatch,
    pub(crate) records: Box<[SentRecord]>,
    /// The key of the partition on its connection.
    pub(crate) key: PartitionKey,
    /// The checksum, which a consumer also gets unless the broker changes the batch.
    pub(crate) checksum: Option<u32>,
    /// The end of the acknowledged offsets when the batch was sent. Unless it is an idempotent retry, it gets later ones.
    pub(crate) end_before: Option<i64>,
    /// Whether any of its records is sent for the first time.
    pub(crate) has_new_records: bool,
}

impl UnansweredBatch {
    /// The number of records that are not tracked.
    pub(crate) fn untracked_count(&self) -> u64 {
        let untracked = self.records.iter().filter(|record| record.tracked.is_none());
        untracked.count() as u64 * u64::from(self.sent.weight())
    }
}

/// A Produce request without a response.
#[derive(Clone, Debug)]
pub(crate) struct UnansweredRequest {
    pub(crate) request: PduRef,
    pub(crate) connection: ConnectionId,
    /// Sorted by their keys. Never empty.
    pub(crate) batches: Vec<UnansweredBatch>,
    /// Whether the producer has sent some of the records again on another connection, instead of waiting.
    pub(crate) is_given_up: bool,
}

impl UnansweredRequest {
    /// Takes the batch for a partition, and leaves one without records. If a request has several, Kafka takes the last one.
    pub(crate) fn take(&mut self, key: PartitionKey) -> Option<UnansweredBatch> {
        let index = self.batches.partition_point(|batch| batch.key <= key).checked_sub(1)?;
        let batch = self.batches.get_mut(index).filter(|batch| batch.key == key)?;
        let records = std::mem::take(&mut batch.records);
        let taken = UnansweredBatch { records, ..*batch };
        batch.sent.count = 0;
        Some(taken)
    }

    fn record_count(&self) -> usize {
        self.batches.iter().map(|batch| batch.records.len()).sum()
    }
}

/// All Produce requests without a response, including those on closed connections: their responses may still be captured.
#[derive(Debug, Default)]
pub(crate) struct UnansweredRequests {
    requests: BTreeMap<PduId, UnansweredRequest>,
    record_count: usize,
    /// The requests before this one were found to be overdue.
    overdue_until: PduId,
}

impl UnansweredRequests {
    pub(crate) fn insert(&mut self, request: UnansweredRequest) {
        self.record_count += request.record_count();
        self.requests.insert(request.request.pdu, request);
    }

    pub(crate) fn remove(&mut self, request: PduId) -> Option<UnansweredRequest> {
        let removed = self.requests.remove(&request)?;
        self.record_count -= removed.record_count();
        Some(removed)
    }

    pub(crate) fn contains(&self, request: PduId) -> bool {
        self.requests.contains_key(&request)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// The requests, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &UnansweredRequest> {
        self.requests.values()
    }

    pub(crate) fn give_up(&mut self, request: PduId) {
        if let Some(request) = self.requests.get_mut(&request) {
            request.is_given_up = true;
        }
    }

    /// The next request from before `deadline`. Each one is only returned once.
    pub(crate) fn next_overdue(&mut self, deadline: Timestamp) -> Option<PduId> {
        let (&id, next) = self.requests.range(self.overdue_until..).next()?;
        if next.request.time > deadline {
            return None;
        }
        self.overdue_until = PduId(id.0.saturating_add(1));
        Some(id)
    }

    /// Removes the oldest request if no response to it can be expected at `now`, or if there are too many.
    pub(crate) fn pop_surplus(&mut self, now: Timestamp) -> Option<UnansweredRequest> {
        let (&id, oldest) = self.requests.first_key_value()?;
        let is_full = self.requests.len() > limits::REQUESTS_IN_FLIGHT || self.record_count > limits::RECORDS_IN_FLIGHT;
        if is_full || now - oldest.request.time > WINDOW {
            self.remove(id)
        } else {
            None
        }
    }

    /// Applies a truncation of a partition at `end` to the requests that may get a response soon.
    pub(crate) fn truncate(&mut self, target: TopicPartition, end: i64) {
        const MAX_VISITED: usize = 64;
        for request in self.requests.values_mut().rev().take(MAX_VISITED) {
            for batch in request.batches.iter_mut().filter(|batch| batch.sent.target == target) {
                batch.end_before = batch.end_before.min(Some(end));
            }
        }
    }

    pub(super) fn name_topics(&mut self, names: &NameTable) {
        for batch in self.requests.values_mut().flat_map(|request| &mut request.batches) {
            batch.sent.target = batch.sent.target.named(names);
        }
    }
}
