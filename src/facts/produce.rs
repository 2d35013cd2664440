//! Reads Produce messages: how a producer sends, and where its records have gone.

use super::errors::TopicPartition;
use super::metadata::resolve_topic;
use crate::bytes::name::{Name, NameKind, NameTable};
use crate::bytes::tape::StructView;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::decode::records::{batch_headers, count_records};
use crate::schema::messages::{PRODUCE_REQUEST as REQUEST, PRODUCE_RESPONSE as RESPONSE};

/// No topic refuses smaller requests because of their size, unless somebody wants it to.
const LARGE: u32 = 10_000;
/// Kafka's default of `retention.ms`.
const RETENTION: TimeDelta = TimeDelta::from_secs(7 * 24 * 3600);

/// What the response to a Produce request does not repeat.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProduceInfo {
    /// The size of the largest batch and the number of its records, if the request is large.
    pub(crate) largest_batch: Option<(u32, u32)>,
    /// The newest timestamp in its first batch, if that is so old that the records are deleted soon.
    pub(crate) expired_timestamp: Option<Timestamp>,
    /// The number of its records.
    pub(crate) records: u32,
    /// The timestamp of the first one.
    pub(crate) first_timestamp: Option<Timestamp>,
    /// The transactional id.
    pub(crate) transactional_id: Option<Name>,
    /// Whether the broker answers only when all in-sync replicas have the records (`acks=all`).
    pub(crate) is_acks_all: bool,
}

impl ProduceInfo {
    /// Reads a request of `length` bytes, and its time.
    pub(crate) fn read(view: &StructView, (length, now): (u32, Timestamp), names: &NameTable) -> ProduceInfo {
        const PARTITIONS: u16 = REQUEST.ord("TopicData.TopicProduceData.PartitionData");
        const RECORDS: u16 = REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Records");
        let mut records = 0_u32;
        let mut largest = (0, 0);
        let mut first = None;
        for partition in view
            .structs(const { REQUEST.ord("TopicData") })
            .flat_map(|topic| topic.structs(PARTITIONS))
        {
            let batches = partition.content(RECORDS);
            let size = partition.content_length(RECORDS);
            let count = count_records(batches, size, Default::default());
            records = records.saturating_add(count);
            largest = largest.max((size, count));
            first.get_or_insert_with(|| batch_headers(batches).next());
        }
        let first = first.flatten();
        let moment = |ms: i64| (ms > 0).then(|| Timestamp::from_millis(ms));
        let transaction = view
            .text(const { REQUEST.ord("TransactionalId") })
            .filter(|id| !id.is_empty());
        ProduceInfo {
            records,
            first_timestamp: first.and_then(|batch| moment(batch.base_timestamp()?)),
            expired_timestamp: first
                .and_then(|batch| moment(batch.max_timestamp()?))
                .filter(|time| now - *time > RETENTION),
            largest_batch: (length >= LARGE).then_some(largest),
            transactional_id: transaction.map(|id| names.intern(NameKind::Id, id)),
            is_acks_all: view.int(const { REQUEST.ord("Acks") }) == Some(-1),
        }
    }
}

/// Calls `each` with the partitions that have taken records, with the offset of the first one, and with that at which the partition starts.
pub(crate) fn for_each_appended(
    view: &StructView,
    names: &NameTable,
    mut each: impl FnMut(TopicPartition, i64, Option<i64>),
) {
    const NAME: u16 = RESPONSE.ord("Responses.Response.Name");
    const ID: u16 = RESPONSE.ord("Responses.Response.TopicId");
    const PARTITIONS: u16 = RESPONSE.ord("Responses.Response.PartitionResponses");
    const NUMBER: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.Index");
    const ERROR: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.ErrorCode");
    const OFFSET: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.BaseOffset");
    const START: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.LogStartOffset");
    for of in view.structs(const { RESPONSE.ord("Responses") }) {
        let Some(topic) = of
            .find(NAME)
            .or_else(|| of.find(ID))
            .and_then(|topic| resolve_topic(&topic, names))
        else {
            continue;
        };
        for partition in of
            .structs(PARTITIONS)
            .filter(|partition| partition.int(ERROR) == Some(0))
        {
            if let Some((number, offset)) = partition.int(NUMBER).zip(partition.int(OFFSET)) {
                each(
                    TopicPartition {
                        topic,
                        partition: number.try_into().ok(),
                    },
                    offset,
                    partition.int(START),
                );
            }
        }
    }
}
