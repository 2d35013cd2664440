//! Reads Produce messages: the settings and batches of a request, and the offsets in its response.

use kraft_protocol::bytes::StructView;
use kraft_protocol::decode::records::{BatchHeader, CompressedBatch};
use kraft_protocol::util::{Name, NameKind, NameTable, TimeDelta, Timestamp};
use kraft_protocol::views::{ProduceRequest, View, produce_response};

use super::partitions::PartitionEntry;

/// A request of at least this many bytes may exceed a size limit. Smaller limits are only ever set on purpose.
const LARGE_REQUEST: u32 = 10_000;
/// Kafka's default of `retention.ms`.
const DEFAULT_RETENTION: TimeDelta = TimeDelta::from_secs(7 * 24 * 3600);

/// The size of the records that a request sends to one partition. Values are ordered by `bytes` first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct BatchSize {
    /// The size on the wire, in bytes.
    pub bytes: u32,
    /// The number of records.
    pub records: u32,
}

/// The content of a Produce request that its response does not repeat.
#[derive(Clone, Copy, Debug)]
pub struct ProduceInfo {
    /// Whether the request is large enough to exceed a size limit.
    pub is_large: bool,
    /// The largest batch; `None` unless the request is large and was captured completely.
    pub largest_batch: Option<BatchSize>,
    /// The newest timestamp in the first batches of all partitions, if it is so old that the default retention deletes
    /// the records soon.
    pub(crate) expired_timestamp: Option<Timestamp>,
    /// The number of records in the request.
    pub records: u32,
    /// The timestamp of the first record.
    pub first_timestamp: Option<Timestamp>,
    pub(crate) transactional_id: Option<Name>,
    /// Whether the broker only responds once all in-sync replicas have the records (`acks=all`).
    pub is_acks_all: bool,
}

impl ProduceInfo {
    /// Reads a Produce request of `length` bytes that was sent at `now`. `is_complete` says that it was decoded to its end.
    pub(crate) fn read(
        request: ProduceRequest,
        partitions: &[PartitionEntry],
        length: u32,
        is_complete: bool,
        now: Timestamp,
        names: &NameTable,
    ) -> ProduceInfo {
        const ACKS_ALL: i16 = -1;

        let mut records: u32 = 0;
        let mut largest = BatchSize::default();
        for partition in partitions {
            let size = BatchSize {
                bytes: partition.size,
                records: partition.record_count(),
            };
            records = records.saturating_add(size.records);
            largest = largest.max(size);
        }

        let first_batch = partitions.first().and_then(PartitionEntry::first_batch);
        let first_batches = partitions.iter().filter_map(PartitionEntry::first_batch);
        let newest_timestamp = first_batches
            .filter_map(|batch| record_timestamp(batch.max_timestamp()?))
            .max();
        let transactional_id = request.transactional_id().filter(|id| !id.is_empty());
        let is_large = length >= LARGE_REQUEST;
        ProduceInfo {
            is_large,
            largest_batch: if is_large && is_complete { Some(largest) } else { None },
            expired_timestamp: newest_timestamp.filter(|timestamp| now - *timestamp > DEFAULT_RETENTION),
            records,
            first_timestamp: first_batch.and_then(|batch| record_timestamp(batch.base_timestamp()?)),
            transactional_id: transactional_id.map(|id| names.intern(NameKind::Id, id)),
            is_acks_all: request.acks() == Some(ACKS_ALL),
        }
    }
}

/// Converts the timestamp of a record. A value that is not positive means that the record has none.
fn record_timestamp(millis: i64) -> Option<Timestamp> {
    if millis > 0 {
        Some(Timestamp::from_millis(millis))
    } else {
        None
    }
}

/// The settings of a producer, as one Produce request shows them.
#[derive(Clone, Debug)]
pub struct ProducerSettings {
    /// The number of acknowledgments: 0, 1, or -1 for all in-sync replicas.
    pub acks: i16,
    /// Whether the request has a `transactional.id`.
    pub is_transactional: bool,
    /// The first batch; `None` unless it was captured completely, and has the current message format.
    pub first_batch: Option<SampledBatch>,
}

/// The properties of a batch that its producer has chosen.
#[derive(Clone, Debug)]
pub struct SampledBatch {
    /// Whether the batch has a producer id.
    pub is_idempotent: bool,
    /// The timestamp of the first record, by the clock of the producer.
    pub created_at: Option<Timestamp>,
    /// The records; `None` unless they are compressed.
    pub compressed: Option<CompressedBatch>,
}

impl ProducerSettings {
    /// Reads a Produce request. Returns `None` if its settings were not captured.
    pub(crate) fn read(request: ProduceRequest, partitions: &[PartitionEntry]) -> Option<ProducerSettings> {
        let first_batch = partitions.first().and_then(PartitionEntry::first_batch);
        Some(ProducerSettings {
            acks: request.acks()?,
            is_transactional: has_transactional_id(request),
            first_batch: first_batch.and_then(SampledBatch::read),
        })
    }
}

impl SampledBatch {
    fn read(header: BatchHeader) -> Option<SampledBatch> {
        Some(SampledBatch {
            is_idempotent: header.producer_id().is_some(),
            created_at: record_timestamp(header.base_timestamp()?),
            compressed: header.to_compressed(),
        })
    }
}

/// Whether a Produce request has a `transactional.id`.
pub fn has_transactional_id(request: ProduceRequest) -> bool {
    request.transactional_id().is_some_and(|id| !id.is_empty())
}

/// Whether a request gets a response, which it does unless it is a Produce request with `acks=0`.
#[inline]
pub fn expects_response(request: StructView) -> bool {
    request
        .cast::<ProduceRequest>()
        .is_none_or(|request| request.acks() != Some(0))
}

/// The answer of a broker for the records of one partition.
#[derive(Clone, Copy, Debug)]
pub struct Acknowledgment {
    /// The error code, which is 0 if the records were appended.
    pub error: i16,
    /// The offset of the first record; `None` after an error.
    pub base_offset: Option<i64>,
    /// The time in milliseconds that the broker has given the records; `None` unless the topic uses LogAppendTime.
    pub log_append_time: Option<i64>,
}

/// The fields that only a Produce response has.
impl PartitionEntry<'_> {
    /// The offset of the first appended record; `None` after an error.
    pub(crate) fn base_offset(&self) -> Option<i64> {
        self.if_appended(|partition| partition.base_offset())
    }

    /// The offset at which the leader has appended the records before it has failed; `None` if it has not.
    pub(crate) fn offset_despite_error(&self) -> Option<i64> {
        let partition: produce_response::PartitionResponse = self.view.cast()?;
        partition.base_offset().filter(|offset| *offset >= 0)
    }

    /// The log start offset after the append; `None` after an error, and in versions that do not have it.
    pub(crate) fn log_start_after_append(&self) -> Option<i64> {
        self.if_appended(|partition| partition.log_start_offset())
    }

    /// The result for the records of the partition.
    pub fn acknowledgment(&self) -> Acknowledgment {
        Acknowledgment {
            error: self.error,
            base_offset: self.base_offset(),
            log_append_time: self.if_appended(|partition| partition.log_append_time_ms()),
        }
    }

    fn if_appended(&self, read: impl Fn(produce_response::PartitionResponse) -> Option<i64>) -> Option<i64> {
        read(self.view.cast()?).filter(|value| self.error == 0 && *value >= 0)
    }
}
