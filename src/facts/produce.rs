//! Reads Produce messages: the settings and batches of a request, and the offsets in its response.

use std::collections::BTreeSet;

use super::errors::TopicPartition;
use super::fetch::{PartitionKey, partition_key};
use super::metadata::resolve_topic;
use crate::bytes::tape::StructView;
use crate::decode::records::{BatchHeader, CompressedBatch, RecordTally, batch_headers, count_records};
use crate::schema::messages::{PRODUCE_REQUEST as REQUEST, PRODUCE_RESPONSE as RESPONSE};
use crate::util::name::{Name, NameKind, NameTable};
use crate::util::time::{TimeDelta, Timestamp};

/// A request of at least this many bytes may exceed a size limit. Smaller limits are only ever set on purpose.
const LARGE_REQUEST: u32 = 10_000;
/// Kafka's default of `retention.ms`.
const DEFAULT_RETENTION: TimeDelta = TimeDelta::from_secs(7 * 24 * 3600);

/// The ordinal of the transactional id in a Produce request.
pub(crate) const TRANSACTIONAL_ID: u16 = REQUEST.ord("TransactionalId");
const ACKS: u16 = REQUEST.ord("Acks");
const TOPICS: u16 = REQUEST.ord("TopicData");
const NAME: u16 = REQUEST.ord("TopicData.TopicProduceData.Name");
const ID: u16 = REQUEST.ord("TopicData.TopicProduceData.TopicId");
const PARTITIONS: u16 = REQUEST.ord("TopicData.TopicProduceData.PartitionData");
const INDEX: u16 = REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Index");
const RECORDS: u16 = REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Records");

const RESULT_TOPICS: u16 = RESPONSE.ord("Responses");
const RESULT_NAME: u16 = RESPONSE.ord("Responses.Response.Name");
const RESULT_ID: u16 = RESPONSE.ord("Responses.Response.TopicId");
const RESULT_PARTITIONS: u16 = RESPONSE.ord("Responses.Response.PartitionResponses");
const RESULT_INDEX: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.Index");
const RESULT_ERROR: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.ErrorCode");
const RESULT_BASE_OFFSET: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.BaseOffset");

/// The size of the records that a request sends to one partition. Values are ordered by `bytes` first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BatchSize {
    /// The size on the wire, in bytes.
    pub(crate) bytes: u32,
    /// The number of records.
    pub(crate) records: u32,
}

/// The content of a Produce request that its response does not repeat.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProduceInfo {
    /// The largest batch; `None` if the request is too small to exceed a size limit.
    pub(crate) largest_batch: Option<BatchSize>,
    /// The newest timestamp in the first batch, if it is so old that the default retention deletes the records soon.
    pub(crate) expired_timestamp: Option<Timestamp>,
    /// The number of records in the request.
    pub(crate) records: u32,
    /// The timestamp of the first record.
    pub(crate) first_timestamp: Option<Timestamp>,
    /// The `transactional.id`.
    pub(crate) transactional_id: Option<Name>,
    /// Whether the broker only responds once all in-sync replicas have the records (`acks=all`).
    pub(crate) is_acks_all: bool,
}

impl ProduceInfo {
    /// Reads a Produce request that has `length` bytes on the wire and was captured at `now`.
    pub(crate) fn read(view: &StructView, length: u32, now: Timestamp, names: &NameTable) -> ProduceInfo {
        const ACKS_ALL: i64 = -1;

        let mut records: u32 = 0;
        let mut largest = BatchSize::default();
        let mut first_batches = None;
        for topic in view.structs(TOPICS) {
            for partition in topic.structs(PARTITIONS) {
                let batches = partition.content(RECORDS);
                let bytes = partition.content_length(RECORDS);
                let size = BatchSize {
                    bytes,
                    records: count_records(batches, bytes, BTreeSet::new()),
                };
                records = records.saturating_add(size.records);
                largest = largest.max(size);
                first_batches.get_or_insert(batches);
            }
        }

        let first_batch = first_batches.and_then(|batches| batch_headers(batches).next());
        let newest_timestamp = first_batch.and_then(|batch| record_timestamp(batch.max_timestamp()?));
        let transactional_id = view.text(TRANSACTIONAL_ID).filter(|id| !id.is_empty());
        ProduceInfo {
            largest_batch: if length >= LARGE_REQUEST { Some(largest) } else { None },
            expired_timestamp: newest_timestamp.filter(|timestamp| now - *timestamp > DEFAULT_RETENTION),
            records,
            first_timestamp: first_batch.and_then(|batch| record_timestamp(batch.base_timestamp()?)),
            transactional_id: transactional_id.map(|id| names.intern(NameKind::Id, id)),
            is_acks_all: view.int(ACKS) == Some(ACKS_ALL),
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
pub(crate) struct ProducerSettings {
    /// The number of acknowledgments: 0, 1, or -1 for all in-sync replicas.
    pub(crate) acks: i16,
    /// Whether the request has a `transactional.id`.
    pub(crate) is_transactional: bool,
    /// The first batch; `None` unless it was captured completely, and has the current message format.
    pub(crate) first_batch: Option<SampledBatch>,
}

/// The properties of a batch that its producer has chosen.
#[derive(Clone, Debug)]
pub(crate) struct SampledBatch {
    /// Whether the batch has a producer id.
    pub(crate) is_idempotent: bool,
    /// The timestamp of the first record, by the clock of the producer.
    pub(crate) created_at: Option<Timestamp>,
    /// The records; `None` unless they are compressed.
    pub(crate) compressed: Option<CompressedBatch>,
}

impl ProducerSettings {
    /// Reads a Produce request. Returns `None` if its settings were not captured.
    pub(crate) fn read(view: &StructView) -> Option<ProducerSettings> {
        let mut partitions = view.structs(TOPICS).flat_map(|topic| topic.structs(PARTITIONS));
        let first_batch = partitions
            .next()
            .and_then(|partition| batch_headers(partition.content(RECORDS)).next());
        Some(ProducerSettings {
            acks: view.int(ACKS)?.try_into().ok()?,
            is_transactional: has_transactional_id(view),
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
pub(crate) fn has_transactional_id(request: &StructView) -> bool {
    request.text(TRANSACTIONAL_ID).is_some_and(|id| !id.is_empty())
}

/// Whether a Produce request gets a response, which it does unless it has `acks=0`.
pub(crate) fn expects_response(request: &StructView) -> bool {
    request.int(ACKS) != Some(0)
}

/// The records that a Produce request sends to one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentRecords<'a> {
    /// The topic and the partition index.
    pub(crate) target: TopicPartition,
    /// The number of records.
    pub(crate) records: u32,
    /// The header of the first batch; `None` unless that batch was captured completely.
    pub(crate) first_batch: Option<BatchHeader<'a>>,
}

/// Calls `visit` for each partition of a Produce request.
pub(crate) fn for_each_sent<'a>(view: &StructView<'a>, names: &NameTable, mut visit: impl FnMut(SentRecords<'a>)) {
    for topic_view in view.structs(TOPICS) {
        let name_or_id = topic_view.find(NAME).or_else(|| topic_view.find(ID));
        let Some(topic) = name_or_id.and_then(|value| resolve_topic(&value, names)) else {
            continue;
        };
        for partition in topic_view.structs(PARTITIONS) {
            let index = partition.int(INDEX).and_then(|index| index.try_into().ok());
            let batches = partition.content(RECORDS);
            visit(SentRecords {
                target: TopicPartition {
                    topic,
                    partition: index,
                },
                records: count_records(batches, partition.content_length(RECORDS), BTreeSet::new()),
                first_batch: batch_headers(batches).next(),
            });
        }
    }
}

/// The place and the number of the records that a Produce request sends to one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentPartition {
    /// The partition.
    pub(crate) key: PartitionKey,
    /// The byte offset of the `records` field in the request.
    pub(crate) records_at: u32,
    /// The number of records; `None` if the headers of the batches do not tell.
    pub(crate) records: Option<u32>,
}

/// Iterates over the partitions to which a Produce request sends any bytes. Unlike [`for_each_sent`], it interns no names.
pub(crate) fn sent_partitions<'a>(view: &StructView<'a>) -> impl Iterator<Item = SentPartition> + use<'a> {
    view.structs(TOPICS).flat_map(|topic| {
        let name_or_id = topic.find(NAME).or_else(|| topic.find(ID));
        topic.structs(PARTITIONS).filter_map(move |partition| {
            let index = partition.find(INDEX)?;
            let batches = partition.content(RECORDS);
            if batches.is_empty() {
                return None;
            }
            let tally = RecordTally::from_headers(batches);
            Some(SentPartition {
                key: partition_key(&name_or_id?, index.int()?),
                // The records follow the index.
                records_at: index.at + index.range().len,
                records: tally.and_then(|tally| tally.records.try_into().ok()),
            })
        })
    })
}

/// Iterates over the partitions without an error in a Produce response, each with the offset of its first new record.
pub(crate) fn base_offsets<'a>(view: &StructView<'a>) -> impl Iterator<Item = (PartitionKey, i64)> + use<'a> {
    view.structs(RESULT_TOPICS).flat_map(|topic| {
        let name_or_id = topic.find(RESULT_NAME).or_else(|| topic.find(RESULT_ID));
        topic.structs(RESULT_PARTITIONS).filter_map(move |partition| {
            let key = partition_key(&name_or_id?, partition.int(RESULT_INDEX)?);
            Some((key, Acknowledgment::read(&partition)?.base_offset?))
        })
    })
}

/// The result for one partition in a Produce response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProduceResult {
    /// The topic and the partition index.
    pub(crate) target: TopicPartition,
    /// The error code, which is 0 if the records were appended.
    pub(crate) error: i64,
    /// The offset of the first appended record.
    pub(crate) base_offset: i64,
    /// The log start offset; `None` in versions that do not have it.
    pub(crate) log_start_offset: Option<i64>,
}

/// Calls `visit` for each partition of a Produce response.
pub(crate) fn for_each_result(view: &StructView, names: &NameTable, mut visit: impl FnMut(ProduceResult)) {
    const LOG_START: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.LogStartOffset");

    for topic_view in view.structs(RESULT_TOPICS) {
        let name_or_id = topic_view.find(RESULT_NAME).or_else(|| topic_view.find(RESULT_ID));
        let Some(topic) = name_or_id.and_then(|value| resolve_topic(&value, names)) else {
            continue;
        };
        for partition in topic_view.structs(RESULT_PARTITIONS) {
            let (Some(index), Some(error), Some(base_offset)) = (
                partition.int(RESULT_INDEX),
                partition.int(RESULT_ERROR),
                partition.int(RESULT_BASE_OFFSET),
            ) else {
                continue;
            };
            visit(ProduceResult {
                target: TopicPartition {
                    topic,
                    partition: index.try_into().ok(),
                },
                error,
                base_offset,
                log_start_offset: partition.int(LOG_START),
            });
        }
    }
}

/// The answer of a broker for the records of one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Acknowledgment {
    /// The error code, which is 0 if the records were appended.
    pub(crate) error: i16,
    /// The offset of the first record; `None` after an error.
    pub(crate) base_offset: Option<i64>,
    /// The time in milliseconds that the broker has given the records; `None` unless the topic uses LogAppendTime.
    pub(crate) log_append_time: Option<i64>,
}

impl Acknowledgment {
    /// Reads a partition of a Produce response. Returns `None` if its error code was not captured.
    pub(crate) fn read(partition: &StructView) -> Option<Acknowledgment> {
        const APPEND_TIME: u16 =
            RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.LogAppendTimeMs");
        let error = partition.int(RESULT_ERROR)? as i16;
        let if_appended = |ord| partition.int(ord).filter(|value| error == 0 && *value >= 0);
        Some(Acknowledgment {
            error,
            base_offset: if_appended(RESULT_BASE_OFFSET),
            log_append_time: if_appended(APPEND_TIME),
        })
    }
}
