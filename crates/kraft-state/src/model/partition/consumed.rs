//! The progress of one consumer in one partition.

use kraft_protocol::decode::schema_registry::{Framing, find_schema, schema_id};
use kraft_protocol::decode::{Codec, records};
use kraft_protocol::util::{ConnectionId, Health, Name, PduId, PduRef, TimeDelta, Timestamp};

use super::lag_trend::{LagSample, LagTrend};
use super::transactions::TransactionLengths;
use crate::facts::{FetchedPartition, PartitionKey};
use crate::model::occurrences::RepeatedOffset;
use crate::thresholds::{NOTICEABLE_DELAY, REPEATED};

/// A consumer has fetched its group's committed offset for a partition, and has not fetched records since.
#[derive(Clone, Copy, Debug)]
pub struct PendingResume {
    pub group: Name,
    /// The committed offset; `None` if the group has none.
    pub committed: Option<i64>,
    /// The offset from which a start is at the end: none until the consumer asks ListOffsets for the latest one, then any, and
    /// then that in the first response. An enum would take 8 more bytes in each consumed partition.
    end: i64,
    /// The OffsetFetch response.
    pub(crate) response: PduId,
    /// The time of that response.
    pub(crate) time: Timestamp,
}

impl PendingResume {
    const END_NOT_SOUGHT: i64 = i64::MAX;
    const END_SOUGHT: i64 = i64::MIN;

    /// The state after an OffsetFetch `response`.
    pub(crate) const fn new(group: Name, committed: Option<i64>, response: PduRef) -> PendingResume {
        PendingResume {
            group,
            committed,
            end: PendingResume::END_NOT_SOUGHT,
            response: response.pdu,
            time: response.time,
        }
    }

    /// Applies a ListOffsets request for the latest offset.
    pub(crate) const fn on_end_sought(&mut self) {
        if self.end == PendingResume::END_NOT_SOUGHT {
            self.end = PendingResume::END_SOUGHT;
        }
    }

    /// Applies the high watermark in a ListOffsets response.
    pub(crate) const fn on_end_listed(&mut self, offset: i64) {
        if self.end == PendingResume::END_SOUGHT {
            self.end = offset;
        }
    }

    /// Whether the first fetch is at the end of the partition. Some libraries ask for both ends, wherever they start.
    pub(crate) const fn starts_at_end(&self, fetched: &FetchedPartition) -> bool {
        fetched.fetch_offset >= self.end
    }

    /// The number of offsets before the first fetch of a group without an offset, if it has started at the end.
    pub fn skipped_by(&self, fetched: &FetchedPartition) -> Option<u64> {
        let log_start = fetched.log_start_offset?;
        let skips = self.committed.is_none() && self.starts_at_end(fetched) && log_start < fetched.fetch_offset;
        skips.then(|| fetched.fetch_offset.abs_diff(log_start))
    }
}

/// The last Fetch response that contained a partition.
#[derive(Clone, Copy, Debug)]
pub struct LastFetch {
    /// The connection of the response.
    pub connection: ConnectionId,
    /// The key of the partition on that connection.
    pub key: PartitionKey,
    /// The PDU with the response.
    pub response: PduRef,
    /// The offset that the consumer fetched from.
    pub(crate) fetch_offset: i64,
    /// The offset after the records in the response.
    pub next_offset: i64,
    /// The log start offset, if the response has it.
    pub start_offset: Option<i64>,
    /// The offset up to which the consumer may read.
    pub end_offset: i64,
}

impl LastFetch {
    /// Whether the consumer has moved back because the same partition now ends before records that it has consumed.
    ///
    /// A new leader may report a lower high watermark for a moment, but the consumer then stays where it is.
    pub(crate) fn is_truncated_by(&self, fetched: &FetchedPartition) -> bool {
        fetched.key == self.key
            && fetched.open_transaction_offset.is_none()
            && self.next_offset <= self.end_offset
            && (fetched.fetch_offset.max(1)..self.next_offset).contains(&fetched.end_offset)
    }
}

/// A property of a record that may make a consumer fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordDefect {
    /// The value lacks the Schema Registry prefix, although other values have it.
    NoSchema,
    /// The batch uses a compression codec that not every client library supports.
    Compressed(Codec),
}

/// The backlog that a consumer has found at each fetch, since it last kept up.
#[derive(Clone, Copy, Debug)]
pub struct BacklogTrend {
    /// The development of the backlog.
    pub trend: LagTrend,
    /// The number of fetches since the consumer last kept up.
    pub(crate) fetches: u32,
    /// The time that the consumer has let pass before its last fetch.
    pause: TimeDelta,
}

impl BacklogTrend {
    /// Whether the backlog keeps growing, and waits for long: in the log, or for the consumer's next fetch.
    pub fn is_falling_behind(&self) -> bool {
        let waits_for_fetch = self.trend.grows_with_wait(self.pause);
        self.fetches >= REPEATED && (waits_for_fetch || self.trend.is_falling_behind())
    }
}

/// The progress of one consumer in one partition.
#[derive(Clone, Debug, Default)]
pub struct ConsumedPartition {
    /// The group whose committed offset the consumer last fetched.
    pub(crate) group: Option<Name>,
    /// Set if the consumer is about to start.
    pub resuming: Option<PendingResume>,
    /// The log start offset and the first response, if the consumer started there because its group had no committed
    /// offset (`auto.offset.reset=earliest`).
    pub reset_to_earliest: Option<(i64, PduRef)>,
    /// The last response.
    pub last: Option<LastFetch>,
    /// The time of the last response with new records.
    pub advanced_at: Option<Timestamp>,
    /// The fetch offset of the first response.
    first_fetch_offset: i64,
    /// The offset up to which the consumer could read at its first response.
    pub first_end_offset: i64,
    /// The backlog at each fetch; `None` if there has never been one.
    pub backlog_trend: Option<Box<BacklogTrend>>,
    /// The offset after the last record that was delivered for the application.
    data_end: i64,
    /// The offset that the consumer last moved back to, and the responses that delivered that record again.
    pub rewinds: Option<Box<RepeatedOffset>>,
    /// The first offset of an open transaction (the last stable offset), and the responses that report it.
    pub open_transaction: Option<Box<RepeatedOffset>>,
    /// The times for which earlier transactions were open.
    pub transaction_lengths: TransactionLengths,
    /// The offset and defect of a batch that was delivered when the consumer last started or moved back.
    defective_batch: Option<(i64, RecordDefect)>,
    /// Whether any value has had the Schema Registry prefix.
    has_schemas: bool,
    /// The offset of the first value without that prefix since the consumer started, or committed beyond the last one.
    first_without_schema: Option<i64>,
}

impl Health for ConsumedPartition {
    fn is_healthy(&self) -> bool {
        self.rewinds.is_none() && self.open_transaction.is_none() && self.defective_batch.is_none()
    }
}

impl ConsumedPartition {
    /// Merges the entries for the topic id and the topic name of one partition. A consumer may ask for its offset by
    /// name, and fetch by id.
    pub(crate) fn merge(&mut self, mut other: ConsumedPartition) {
        let last_fetch = |consumed: &ConsumedPartition| consumed.last.map(|last| last.response.pdu);
        if last_fetch(&other) > last_fetch(self) {
            std::mem::swap(self, &mut other);
        }
        let Some(resuming) = other.resuming else { return };
        self.group.get_or_insert(resuming.group);
        if Some(resuming.response) > last_fetch(self) {
            self.resuming = Some(resuming);
        }
    }

    /// Records a Fetch response that contains the partition, with or without records.
    pub(crate) fn record_fetch(&mut self, fetched: &FetchedPartition, connection: ConnectionId, response: PduRef) {
        let fetch_offset = fetched.fetch_offset;
        let is_first = self.last.is_none();
        if is_first {
            self.first_fetch_offset = fetch_offset;
            self.first_end_offset = fetched.end_offset;
        }

        let is_rewind = self.is_rewound_by(fetched, connection);
        let resuming = self.resuming.take();
        if let Some(resuming) = resuming {
            self.group = Some(resuming.group);
            let has_no_offset = resuming.committed.is_none() && !resuming.starts_at_end(fetched);
            if is_first && has_no_offset && fetched.log_start_offset == Some(fetch_offset) {
                self.reset_to_earliest = Some((fetch_offset, response));
            }
        }

        if let Some(data_end) = fetched.data_end {
            if is_rewind {
                let earlier = self.rewinds.as_deref().copied();
                self.rewinds = Some(Box::new(RepeatedOffset::after(earlier, fetch_offset, response)));
            }

            let is_start = is_first || resuming.is_some() || is_rewind;
            self.check_schema_prefixes(fetched, is_start);
            if is_start {
                self.defective_batch = find_defective_batch(fetched);
            }
            self.data_end = data_end;
        }

        if fetched.next_offset > fetch_offset && !is_rewind {
            self.advanced_at = Some(response.time);
        }
        self.update_open_transaction(fetched.open_transaction_offset, response);
        self.last = Some(LastFetch {
            connection,
            key: fetched.key,
            response,
            fetch_offset,
            next_offset: fetched.next_offset,
            start_offset: fetched.log_start_offset,
            end_offset: fetched.end_offset,
        });
    }

    /// Whether a response on `connection` delivers records of the last one again, although the consumer has not restarted.
    pub(super) fn is_rewound_by(&self, fetched: &FetchedPartition, connection: ConnectionId) -> bool {
        let (Some(last), None, Some(_)) = (self.last, self.resuming, fetched.data_end) else {
            return false;
        };
        // A tool that reads the same records on every run uses a new connection each time, and gets beyond the first
        // response.
        let is_same_reader = last.connection == connection || last.fetch_offset == fetched.fetch_offset;
        fetched.fetch_offset < last.next_offset && is_same_reader
    }

    /// Follows the oldest open transaction. `first_offset` is its first offset, or `None` if no transaction is open.
    fn update_open_transaction(&mut self, first_offset: Option<i64>, response: PduRef) {
        if let Some(open) = &mut self.open_transaction {
            if Some(open.offset) == first_offset {
                open.occurrences.record(response);
                return;
            }
            let was_open_for = response.time - open.occurrences.first.time;
            self.transaction_lengths.record(was_open_for, response.time);
        }
        self.open_transaction = first_offset.map(|offset| Box::new(RepeatedOffset::after(None, offset, response)));
    }

    /// Records the backlog that was waiting for a fetch. `pause` is the time from the previous response to its request.
    ///
    /// With the default fetch limits, a slow consumer leaves nothing behind for a long time: it just gets more with
    /// each fetch, and pauses for longer.
    pub(crate) fn update_backlog_trend(&mut self, fetched: &FetchedPartition, response: PduRef, pause: TimeDelta) {
        let has_paused = pause >= NOTICEABLE_DELAY;
        let waiting = fetched.end_offset.saturating_sub(fetched.fetch_offset).max(0);
        let sample = LagSample {
            response,
            offset: fetched.fetch_offset,
            lag: waiting,
        };
        let leaves_records = fetched.lag() > 0;
        let restarted = BacklogTrend {
            trend: LagTrend::new(sample),
            fetches: 1,
            pause,
        };

        let Some(backlog) = self.backlog_trend.as_deref_mut() else {
            if leaves_records || (has_paused && waiting > 0) {
                self.backlog_trend = Some(Box::new(restarted));
            }
            return;
        };

        let gets_more_than_before = has_paused && waiting - waiting / 6 > backlog.trend.last.lag;
        if leaves_records || gets_more_than_before {
            backlog.trend = LagTrend::after(Some(backlog.trend), sample);
            backlog.fetches = backlog.fetches.saturating_add(1);
            backlog.pause = pause;
        } else {
            *backlog = restarted;
        }
    }

    /// Looks for values with the Schema Registry prefix, and for values that name no schema in any way.
    ///
    /// Most topics have no schemas, so their records are only inspected when the consumer starts. Batches are also only
    /// decompressed then.
    fn check_schema_prefixes(&mut self, fetched: &FetchedPartition, is_start: bool) {
        const MAX_DECOMPRESSED_BATCHES: usize = 16;
        let is_searching = self.has_schemas && self.first_without_schema.is_none();
        if !is_start && !is_searching {
            return;
        }

        let mut buffer = Vec::new();
        let mut first_without_schema = None;
        for (index, batch) in records::batch_headers(fetched.batches).enumerate() {
            let may_decompress = is_start && index < MAX_DECOMPRESSED_BATCHES;
            let decompression_buffer = if may_decompress { Some(&mut buffer) } else { None };
            batch.visit_values(decompression_buffer, |offset, value, record| {
                match find_schema(value, &record.schema_headers(false)).map(|framed| framed.framing) {
                    Some(Framing::Prefix) => self.has_schemas |= schema_id(value).is_some(),
                    None if offset >= fetched.fetch_offset => {
                        first_without_schema.get_or_insert(offset);
                    }
                    _ => {}
                }
                // Continue until values of both kinds have been seen.
                !self.has_schemas || first_without_schema.is_none()
            });
        }
        self.first_without_schema = first_without_schema;
    }

    /// Records that the consumer has committed `offset`. Defects before that offset evidently did not stop it.
    pub(crate) fn record_commit(&mut self, offset: i64) {
        self.first_without_schema
            .take_if(|defect_offset| *defect_offset < offset);
        self.defective_batch
            .take_if(|(defect_offset, _)| *defect_offset < offset);
    }

    /// The offset of a record on which the consumer may fail, and its most serious defect; `None` if there is none.
    pub fn defect(&self) -> Option<(i64, RecordDefect)> {
        match self.first_without_schema {
            Some(offset) if self.has_schemas => Some((offset, RecordDefect::NoSchema)),
            _ => self.defective_batch,
        }
    }

    /// Whether the consumer has fetched the records before `offset`, so that it may commit it. Returns `None` if no
    /// response was captured. If the capture `may_lack_records` of later responses, any later offset is possible.
    pub(crate) fn has_fetched(&self, offset: i64, may_lack_records: impl FnOnce(&LastFetch) -> bool) -> Option<bool> {
        let last = self.last.as_ref()?;
        Some(offset >= self.first_fetch_offset && (offset <= last.next_offset || may_lack_records(last)))
    }

    /// The offset of the last record that was delivered for the application. Returns `None` if none was.
    pub(crate) fn last_record(&self) -> Option<i64> {
        if self.data_end > 0 {
            Some(self.data_end - 1)
        } else {
            None
        }
    }

    /// Whether there are records for the application from `offset` on. Transaction markers do not count.
    pub(crate) fn has_records_from(&self, offset: i64) -> bool {
        self.data_end > offset
            || self
                .last
                .is_some_and(|last| last.end_offset > last.next_offset.max(offset))
    }
}

/// Returns the fetch offset and the codec of the first batch, if not every client library can decompress it.
fn find_defective_batch(fetched: &FetchedPartition) -> Option<(i64, RecordDefect)> {
    let fetch_offset = fetched.fetch_offset;
    let first = records::batch_headers(fetched.batches).find(|batch| batch.next_offset > fetch_offset)?;
    let codec = first.codec()?;
    if codec == Codec::Gzip {
        return None;
    }
    Some((fetch_offset, RecordDefect::Compressed(codec)))
}
