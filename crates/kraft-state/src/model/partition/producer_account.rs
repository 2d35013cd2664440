//! Counts what becomes of the records that each producer sends to each partition, for reports.
//!
//! Records are not stored. A batch that is sent again is recognized by the timestamp of its first record. The batches that
//! were rejected are followed in [`rejections`](super::rejections).

use std::collections::VecDeque;

use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::{ConnectionId, Health, PduId, PduRef, StableMap, limits};

use super::acknowledged::AcknowledgedOffsets;
use super::reader_account::sum;
use super::rejections::BatchOutline;
use crate::facts::produce::expects_response;
use crate::facts::{ClientKey, Facts, TopicPartition};
use crate::model::connection::Connections;
use crate::thresholds::{LATE_RESPONSE, SAME_EVENT, WINDOW};

/// The maximum number of pairs of a producer and a partition that have an account.
const MAX_ACCOUNTS: usize = limits::PARTITIONS;
/// The maximum number of unacknowledged batches in one account. Most producers have up to five in flight.
const MAX_OPEN_BATCHES: usize = 256;

/// The errors of a leader that has appended the records, and has waited for its followers in vain (`DelayedProduce`).
const AFTER_APPEND: [i64; 2] = [code("REQUEST_TIMED_OUT"), code("NOT_ENOUGH_REPLICAS_AFTER_APPEND")];

/// The records of one request for one partition, until they are acknowledged or sent again.
#[derive(Clone, Debug)]
struct OpenBatch {
    request: PduRef,
    connection: ConnectionId,
    /// The number of records that were not sent again.
    records: u32,
    outline: BatchOutline,
    outcome: Outcome,
    /// What another broker had acknowledged when the records were sent. They must get a higher offset.
    before: Option<Box<AcknowledgedOffsets>>,
}

/// What has become of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The batch has no response.
    Pending,
    /// The broker had already closed the connection, so it has not read the records.
    Unread,
    /// The broker has acknowledged the records, but so late that the producer may have given up.
    Acknowledged,
    /// The broker has appended the records, but has responded with an error.
    FailedAfterAppend,
}

/// The result of a batch, for those who follow rejections.
pub(crate) enum BatchResult {
    /// The broker has acknowledged the batch of this request.
    Acknowledged(BatchOutline, PduRef),
    /// The broker has left the batch out of its log.
    Rejected(BatchOutline),
}

/// The numbers of records that a producer has sent to one partition.
#[derive(Clone, Debug)]
pub struct ProducerAccount {
    /// The records in all requests. Each attempt counts.
    pub sent: u64,
    /// The records in successful responses that came before the producer closed its connection or sent them again.
    /// `None` if responses could not be matched with their records.
    pub acknowledged: Option<u64>,
    /// The records in responses with an error. `None` like `acknowledged`.
    pub failed: Option<u64>,
    /// The latest request whose records were sent again although they had not been rejected.
    last_given_up: Option<PduId>,
    /// The records that may be in the log twice.
    duplicated: u64,
    /// The highest producer id and sequence number so far. A batch that does not exceed them may be a retry.
    last_sequence: Option<(i64, i32)>,
    /// The batches that may be sent again, oldest first.
    open: VecDeque<OpenBatch>,
}

impl Health for ProducerAccount {
    fn is_healthy(&self) -> bool {
        self.failed.unwrap_or(0) == 0 && self.duplicated == 0
    }
}

/// The accounts of all producers. After an eviction, an account may lack its beginning.
pub(crate) type ProducerAccounts = StableMap<(ClientKey, TopicPartition), ProducerAccount, MAX_ACCOUNTS>;

/// A request has repeated records that the broker may already have appended.
#[derive(Clone, Copy, Debug)]
pub struct Duplicates {
    /// The partition.
    pub target: TopicPartition,
    /// The number of all such records of the producer in the partition.
    pub records: u64,
    /// The earlier request with the records.
    pub since: PduRef,
}

impl ProducerAccount {
    /// Creates an account without records.
    pub(crate) fn new() -> ProducerAccount {
        ProducerAccount {
            sent: 0,
            acknowledged: Some(0),
            failed: Some(0),
            last_given_up: None,
            duplicated: 0,
            last_sequence: None,
            open: VecDeque::new(),
        }
    }

    /// Merges the accounts for the topic id and the topic name of one partition.
    pub(crate) fn merge(&mut self, other: ProducerAccount) {
        self.sent += other.sent;
        self.acknowledged = sum(self.acknowledged, other.acknowledged);
        self.failed = sum(self.failed, other.failed);
        self.last_given_up = self.last_given_up.max(other.last_given_up);
        self.duplicated += other.duplicated;
        self.last_sequence = self.last_sequence.max(other.last_sequence);
        self.open.extend(other.open);
        self.open.make_contiguous().sort_by_key(|batch| batch.request.pdu);
    }

    /// Adds the records of a request. Returns the duplicates if they may now be in the log twice.
    pub(crate) fn add_batch(
        &mut self,
        target: TopicPartition,
        outline: BatchOutline,
        request: &Facts,
        before: Option<Box<AcknowledgedOffsets>>,
        connections: &Connections,
    ) -> Option<Duplicates> {
        let records = outline.records;
        self.sent += u64::from(records);
        if !expects_response(request.message) {
            self.acknowledged = None;
            self.failed = None;
            return None;
        }

        let sequence = outline.sequence;
        // An idempotent retry gets the offset of its first attempt.
        let needs_new_offset = sequence.is_none() || sequence > self.last_sequence;
        self.last_sequence = self.last_sequence.max(sequence);
        let batch = OpenBatch {
            request: request.pdu_ref(),
            connection: request.connection,
            records,
            outline,
            outcome: if request.is_too_late {
                Outcome::Unread
            } else {
                Outcome::Pending
            },
            before: if needs_new_offset { before } else { None },
        };
        let earlier = self.take_repeated(&batch, connections);
        while self.open.len() >= MAX_OPEN_BATCHES {
            self.open.pop_front();
        }
        self.open.reserve_exact(1);
        self.open.push_back(match &earlier {
            // The earlier attempt is still the one that a further retry may duplicate.
            Some(earlier) if request.is_too_late => earlier.clone(),
            _ => batch,
        });

        let earlier = earlier?;
        if request.is_too_late || sequence.is_some() || !earlier.may_be_appended(connections) {
            return None;
        }
        self.duplicated += u64::from(earlier.records);
        Some(Duplicates {
            target,
            records: self.duplicated,
            since: earlier.request,
        })
    }

    /// Removes the records that `batch` repeats from the open batches. Returns the first of those batches, with the
    /// number of all repeated records.
    fn take_repeated(&mut self, batch: &OpenBatch, connections: &Connections) -> Option<OpenBatch> {
        let timestamps = batch.outline.timestamps.as_ref()?;
        let first = self
            .open
            .iter()
            .position(|earlier| earlier.starts(batch, connections))?;
        let mut repeated = OpenBatch {
            records: 0,
            ..self.open[first].clone()
        };

        // A producer may join several batches when it sends them again.
        for (index, earlier) in self.open.iter_mut().enumerate().skip(first) {
            let is_included = earlier
                .outline
                .timestamps
                .as_ref()
                .is_some_and(|range| timestamps.contains(range.start()));
            let is_alike = earlier.connection == repeated.connection && earlier.has_failed() == repeated.has_failed();
            if index == first || (is_included && is_alike) {
                let records = earlier.records.min(batch.records - repeated.records);
                earlier.records -= records;
                repeated.records += records;
                if !earlier.has_failed() {
                    self.last_given_up = self.last_given_up.max(Some(earlier.request.pdu));
                }
            }
        }
        self.open.retain(|earlier| earlier.records > 0);
        Some(repeated)
    }

    /// Whether the producer has sent the records of a request again, instead of waiting for its response.
    pub(crate) fn has_given_up(&self, request: PduId) -> bool {
        Some(request) <= self.last_given_up && self.open.iter().all(|batch| batch.request.pdu != request)
    }

    /// What another broker had acknowledged when the records of a `request` were sent.
    pub(crate) fn acknowledged_before(&self, request: PduId) -> Option<AcknowledgedOffsets> {
        let batch = self.open.iter().find(|batch| batch.request.pdu == request)?;
        batch.before.as_deref().copied()
    }

    /// Counts the result for a request. A response that comes too late still proves that the records were appended.
    /// Returns `None` if the batch is unknown, or may be in the log despite an error.
    pub(crate) fn add_result(&mut self, request: PduId, error: i64, response: &Facts) -> Option<BatchResult> {
        let Some(index) = self.open.iter().position(|batch| batch.request.pdu == request) else {
            self.acknowledged = None;
            self.failed = None;
            return None;
        };
        let records = u64::from(self.open[index].records);
        // A producer that has closed its connection does not learn the result.
        let told = if response.is_too_late { 0 } else { records };
        if error == 0 {
            self.acknowledged = self.acknowledged.map(|count| count + told);
            let batch = &mut self.open[index];
            batch.outcome = Outcome::Acknowledged;
            let result = BatchResult::Acknowledged(batch.outline.clone(), batch.request);
            if !response.is_too_late && response.now - batch.request.time < LATE_RESPONSE {
                self.open.remove(index);
            }
            self.open.retain(|batch| response.now - batch.request.time < WINDOW);
            return Some(result);
        }

        self.failed = self.failed.map(|count| count + told);
        if AFTER_APPEND.contains(&error) {
            self.open[index].outcome = Outcome::FailedAfterAppend;
            return None;
        }
        let batch = self.open.remove(index)?;
        self.open.shrink_to_fit();
        Some(BatchResult::Rejected(batch.outline))
    }
}

impl OpenBatch {
    /// Whether the response has an error.
    const fn has_failed(&self) -> bool {
        matches!(self.outcome, Outcome::FailedAfterAppend)
    }

    /// Whether the records have reached the broker, and nothing shows that it has left them out of its log.
    fn may_be_appended(&self, connections: &Connections) -> bool {
        match self.outcome {
            Outcome::Pending => connections.get(self.connection).is_closed_after_requests(),
            Outcome::Unread => false,
            Outcome::Acknowledged | Outcome::FailedAfterAppend => true,
        }
    }

    /// Whether a `later` batch begins with the first record of this one.
    fn starts(&self, later: &OpenBatch, connections: &Connections) -> bool {
        let (Some(own), Some(other)) = (&self.outline.timestamps, &later.outline.timestamps) else {
            return false;
        };
        // The next batch may begin in the millisecond in which this one ends, and must not count as a duplicate.
        if self.has_failed() {
            return own.start() == other.start();
        }
        // Two producers with the same client id may create records in the same millisecond.
        let is_given_up =
            connections.get(self.connection).is_closed() || later.request.time - self.request.time >= SAME_EVENT;
        own.start() == other.start() && self.connection != later.connection && is_given_up
    }
}
