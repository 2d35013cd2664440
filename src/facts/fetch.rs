//! Reads Fetch messages: the settings of a client, the offsets that it fetches from, and the records that it gets.

use std::hash::BuildHasher;

use foldhash::fast::FixedState;

use super::errors::TopicPartition;
use super::metadata::resolve_topic;
use crate::bytes::tape::{ByteRange, FieldId, FoundValue, StructView};
use crate::decode::records;
use crate::schema::messages::{FETCH_REQUEST, FETCH_RESPONSE, SHARE_FETCH_REQUEST, SHARE_FETCH_RESPONSE};
use crate::util::name::NameTable;
use crate::util::time::TimeDelta;

/// The field with the high watermark of a partition in a Fetch response.
pub(crate) const HIGH_WATERMARK: FieldId =
    FETCH_RESPONSE.id_of("Responses.Response.Partitions.Partition.HighWatermark");

/// The ordinals of the fields that identify a partition in a Fetch message, and of its relevant offset.
struct FetchFields {
    topics: u16,
    topic_name: u16,
    topic_id: u16,
    partitions: u16,
    partition_index: u16,
    offset: u16,
}

const REQUEST_FIELDS: FetchFields = FetchFields {
    topics: FETCH_REQUEST.ord("Topics"),
    topic_name: FETCH_REQUEST.ord("Topics.Topic.Topic"),
    topic_id: FETCH_REQUEST.ord("Topics.Topic.TopicId"),
    partitions: FETCH_REQUEST.ord("Topics.Topic.Partitions"),
    partition_index: FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.Partition"),
    offset: FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.FetchOffset"),
};
const RESPONSE_FIELDS: FetchFields = FetchFields {
    topics: FETCH_RESPONSE.ord("Responses"),
    topic_name: FETCH_RESPONSE.ord("Responses.Response.Topic"),
    topic_id: FETCH_RESPONSE.ord("Responses.Response.TopicId"),
    partitions: FETCH_RESPONSE.ord("Responses.Response.Partitions"),
    partition_index: FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
    offset: HIGH_WATERMARK.ord,
};

/// Identifies a partition on one connection: a hash of the topic's id or name, and the partition index.
pub(crate) type PartitionKey = (u64, i64);

/// The key of the partition with this index, in the topic that a field names.
pub(crate) fn partition_key(topic: &FoundValue, index: i64) -> PartitionKey {
    (FixedState::default().hash_one(topic.payload()), index)
}

/// A partition in a Fetch request or response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchPartition<'a> {
    /// The topic id, or in old versions the topic name.
    pub(crate) topic: FoundValue<'a>,
    /// The partition index.
    pub(crate) index: i64,
    /// In a request, the fetch offset. In a response, the high watermark.
    pub(crate) offset: i64,
    /// The bytes of `offset` in the PDU.
    pub(crate) range: ByteRange,
    /// All fields of the partition.
    pub(crate) view: StructView<'a>,
}

impl<'a> FetchPartition<'a> {
    fn read(topic: FoundValue<'a>, view: StructView<'a>, fields: &FetchFields) -> Option<FetchPartition<'a>> {
        let index = view.int(fields.partition_index)?;
        let offset = view.find(fields.offset)?;
        Some(FetchPartition {
            topic,
            index,
            offset: offset.int()?,
            range: offset.range(),
            view,
        })
    }

    /// The key of the partition on its connection.
    pub(crate) fn key(&self) -> PartitionKey {
        partition_key(&self.topic, self.index)
    }

    /// The topic and the partition index. Returns `None` if the index is out of range.
    pub(crate) fn target(&self, names: &NameTable) -> Option<TopicPartition> {
        Some(TopicPartition {
            topic: resolve_topic(&self.topic, names)?,
            partition: Some(self.index.try_into().ok()?),
        })
    }

    /// The captured bytes of the record batches in a response.
    pub(crate) fn batches(&self) -> &'a [u8] {
        const RECORDS: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.Records");
        self.view.content(RECORDS)
    }

    /// The offset from which the log of a follower differs from the leader's, according to a response. Returns `None` if
    /// it does not.
    pub(crate) fn diverging_offset(&self) -> Option<i64> {
        const DIVERGING: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.DivergingEpoch");
        const END: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.DivergingEpoch.EndOffset");
        self.view
            .nested_struct(DIVERGING)?
            .int(END)
            .filter(|offset| *offset >= 0)
    }

    /// Interprets a partition in a response to a consumer that has fetched from `fetch_offset`.
    ///
    /// Returns `None` if the partition has an error.
    pub(crate) fn to_fetched(
        self,
        fetch_offset: i64,
        is_read_committed: bool,
        names: &NameTable,
    ) -> Option<FetchedPartition<'a>> {
        const ERROR: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.ErrorCode");
        const LAST_STABLE: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.LastStableOffset");
        const LOG_START: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.LogStartOffset");
        const ABORTED: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.AbortedTransactions");

        if self.view.int(ERROR) != Some(0) {
            return None;
        }
        let high_watermark = self.offset;
        let open_transaction_offset = self
            .view
            .int(LAST_STABLE)
            .filter(|offset| (0..high_watermark).contains(offset));
        let end_offset = match open_transaction_offset {
            Some(last_stable_offset) if is_read_committed => last_stable_offset,
            _ => high_watermark,
        };

        let batches = self.batches();
        let skips_aborted = is_read_committed && self.view.structs(ABORTED).next().is_some();
        let mut next_offset = fetch_offset;
        let mut data_end = None;
        for batch in records::batch_headers(batches).filter(|batch| batch.next_offset > fetch_offset) {
            next_offset = batch.next_offset;
            let may_be_skipped = batch.is_control || (skips_aborted && batch.is_transactional);
            if !may_be_skipped {
                data_end = Some(next_offset);
            }
        }

        Some(FetchedPartition {
            target: self.target(names)?,
            unnamed_target: None,
            key: self.key(),
            fetch_offset,
            next_offset,
            data_end,
            log_start_offset: self.view.int(LOG_START).filter(|offset| *offset >= 0),
            high_watermark,
            end_offset,
            open_transaction_offset,
            batches,
            range: self.range,
        })
    }
}

/// The partitions in a Fetch request or response. `message` is the id of the message type.
pub(crate) fn partitions<'a>(
    message: u16,
    view: &StructView<'a>,
) -> impl Iterator<Item = FetchPartition<'a>> + use<'a> {
    let fields = if message == FETCH_REQUEST.id {
        &REQUEST_FIELDS
    } else {
        &RESPONSE_FIELDS
    };
    view.structs(fields.topics).flat_map(move |topic| {
        let id_or_name = topic.find(fields.topic_id).or_else(|| topic.find(fields.topic_name));
        topic
            .structs(fields.partitions)
            .filter_map(move |partition| FetchPartition::read(id_or_name?, partition, fields))
    })
}

/// The topic ids in a Fetch request. Versions before 13 have none.
pub(crate) fn requested_topic_ids<'a>(request: &StructView<'a>) -> impl Iterator<Item = FoundValue<'a>> + use<'a> {
    request
        .structs(REQUEST_FIELDS.topics)
        .filter_map(|topic| topic.find(REQUEST_FIELDS.topic_id))
}

/// The partitions that a request removes from its fetch session (KIP-227).
pub(crate) fn forgotten_partitions<'a>(view: &StructView<'a>) -> impl Iterator<Item = PartitionKey> + use<'a> {
    const TOPICS: u16 = FETCH_REQUEST.ord("ForgottenTopicsData");
    const NAME: u16 = FETCH_REQUEST.ord("ForgottenTopicsData.ForgottenTopic.Topic");
    const ID: u16 = FETCH_REQUEST.ord("ForgottenTopicsData.ForgottenTopic.TopicId");
    const PARTITIONS: u16 = FETCH_REQUEST.ord("ForgottenTopicsData.ForgottenTopic.Partitions");
    view.structs(TOPICS).flat_map(|topic| {
        let id_or_name = topic.find(ID).or_else(|| topic.find(NAME));
        topic
            .values(PARTITIONS)
            .filter_map(move |index| Some(partition_key(&id_or_name?, index.int()?)))
    })
}

/// The size limits of a Fetch request, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FetchLimits {
    /// The limit of the first partition (`max.partition.fetch.bytes`); 0 if the request names no partition.
    pub(crate) per_partition: u32,
    /// The limit for all partitions together (`fetch.max.bytes`); `u32::MAX` if the request has none.
    pub(crate) total: u32,
}

/// The settings in a Fetch request.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FetchConfig {
    /// The time for which the broker may wait for new records (`fetch.max.wait.ms`).
    pub(crate) max_wait: TimeDelta,
    /// Whether the client only reads committed transactions (`isolation.level=read_committed`).
    pub(crate) is_read_committed: bool,
    /// Whether the request belongs to a fetch session. Responses then omit the partitions that have not changed.
    pub(crate) has_session: bool,
    /// The id of the fetching broker or quorum node; `None` for a consumer.
    pub(crate) replica_id: Option<i32>,
    /// The number of bytes for which the broker waits (`fetch.min.bytes`).
    pub(crate) min_bytes: u32,
    /// The size limits.
    pub(crate) limits: FetchLimits,
}

impl FetchConfig {
    /// Reads a Fetch or ShareFetch request. Returns `None` for other messages, or if the maximum wait was not captured.
    pub(crate) fn read(message: u16, view: &StructView) -> Option<FetchConfig> {
        const SHARE_MAX_WAIT: u16 = SHARE_FETCH_REQUEST.ord("MaxWaitMs");
        const MAX_WAIT: u16 = FETCH_REQUEST.ord("MaxWaitMs");
        const ISOLATION_LEVEL: u16 = FETCH_REQUEST.ord("IsolationLevel");
        const SESSION_ID: u16 = FETCH_REQUEST.ord("SessionId");
        const MIN_BYTES: u16 = FETCH_REQUEST.ord("MinBytes");
        const MAX_BYTES: u16 = FETCH_REQUEST.ord("MaxBytes");
        const READ_COMMITTED: i64 = 1;

        let duration = |ord| view.int(ord).map(|millis| TimeDelta::from_millis(millis.max(0)));
        if message == SHARE_FETCH_REQUEST.id {
            return Some(FetchConfig {
                max_wait: duration(SHARE_MAX_WAIT)?,
                ..FetchConfig::default()
            });
        }
        if message != FETCH_REQUEST.id {
            return None;
        }

        Some(FetchConfig {
            max_wait: duration(MAX_WAIT)?,
            is_read_committed: view.int(ISOLATION_LEVEL) == Some(READ_COMMITTED),
            has_session: view.int(SESSION_ID).is_some_and(|id| id != 0),
            replica_id: read_replica_id(view),
            min_bytes: read_size(view, MIN_BYTES).unwrap_or(0),
            limits: FetchLimits {
                per_partition: read_partition_max_bytes(view).unwrap_or(0),
                total: read_size(view, MAX_BYTES).unwrap_or(u32::MAX),
            },
        })
    }
}

fn read_size(view: &StructView, ord: u16) -> Option<u32> {
    view.int(ord)?.try_into().ok()
}

fn read_partition_max_bytes(request: &StructView) -> Option<u32> {
    const MAX_BYTES: u16 = FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.PartitionMaxBytes");
    let topic = request.structs(REQUEST_FIELDS.topics).next()?;
    let partition = topic.structs(REQUEST_FIELDS.partitions).next()?;
    read_size(&partition, MAX_BYTES)
}

/// Reads the replica id, which newer versions have inside `ReplicaState`. A consumer sends a negative one.
fn read_replica_id(request: &StructView) -> Option<i32> {
    const REPLICA_ID: u16 = FETCH_REQUEST.ord("ReplicaId");
    const STATE: u16 = FETCH_REQUEST.ord("ReplicaState");
    const STATE_REPLICA_ID: u16 = FETCH_REQUEST.ord("ReplicaState.ReplicaId");
    let id = match request.int(REPLICA_ID) {
        Some(id) => id,
        None => request.nested_struct(STATE)?.int(STATE_REPLICA_ID)?,
    };
    if id >= 0 { Some(id as i32) } else { None }
}

/// A partition without an error in a Fetch response to a consumer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchedPartition<'a> {
    /// The topic and the partition index.
    pub(crate) target: TopicPartition,
    /// The partition under its topic id, if the name in `target` is inferred.
    pub(crate) unnamed_target: Option<TopicPartition>,
    /// The key of the partition on its connection.
    pub(crate) key: PartitionKey,
    /// The offset that the consumer has fetched from.
    pub(crate) fetch_offset: i64,
    /// The offset after the batches in the response.
    pub(crate) next_offset: i64,
    /// The offset after the last batch that reaches the application; `None` if there is none. Transaction markers and
    /// aborted transactions do not reach it.
    pub(crate) data_end: Option<i64>,
    /// The log start offset, if the response has it.
    pub(crate) log_start_offset: Option<i64>,
    /// The high watermark.
    pub(crate) high_watermark: i64,
    /// The offset up to which this consumer may read: the high watermark, or with `read_committed` the last stable
    /// offset.
    pub(crate) end_offset: i64,
    /// The first offset of the oldest open transaction (the last stable offset); `None` if no transaction is open.
    pub(crate) open_transaction_offset: Option<i64>,
    /// The captured bytes of the record batches.
    pub(crate) batches: &'a [u8],
    /// The bytes of the high watermark in the PDU.
    pub(crate) range: ByteRange,
}

impl FetchedPartition<'_> {
    /// The number of records that the consumer has yet to fetch after this response.
    pub(crate) fn lag(&self) -> i64 {
        self.end_offset.saturating_sub(self.next_offset).max(0)
    }
}

/// A range of offsets that a share consumer has acquired (KIP-932).
#[derive(Clone, Copy, Debug)]
pub(crate) struct AcquiredRecords {
    /// The topic and the partition index.
    pub(crate) target: TopicPartition,
    /// The first offset of the range.
    pub(crate) first_offset: i64,
    /// The number of offsets in the range.
    pub(crate) count: u64,
    /// How often these records have been delivered, including this time.
    pub(crate) delivery_count: i64,
}

/// Calls `visit` for each range of acquired records in a ShareFetch response.
pub(crate) fn for_each_acquired(view: &StructView, names: &NameTable, mut visit: impl FnMut(AcquiredRecords)) {
    const TOPICS: u16 = SHARE_FETCH_RESPONSE.ord("Responses");
    const ID: u16 = SHARE_FETCH_RESPONSE.ord("Responses.Response.TopicId");
    const PARTITIONS: u16 = SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions");
    const INDEX: u16 = SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex");

    for topic_view in view.structs(TOPICS) {
        let Some(id) = topic_view.uuid(ID) else { continue };
        for partition in topic_view.structs(PARTITIONS) {
            let target = TopicPartition {
                topic: names.topic_name_or_id(id),
                partition: partition.int(INDEX).and_then(|index| index.try_into().ok()),
            };
            for acquired in acquired_records(&partition, target) {
                visit(acquired);
            }
        }
    }
}

/// The ranges of acquired records in one partition of a ShareFetch response, which is that of `target`.
pub(crate) fn acquired_records<'a>(
    partition: &StructView<'a>,
    target: TopicPartition,
) -> impl Iterator<Item = AcquiredRecords> + use<'a> {
    const RANGES: u16 = SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.AcquiredRecords");
    partition
        .structs(RANGES)
        .filter_map(move |range| AcquiredRecords::read(&range, target))
}

impl AcquiredRecords {
    fn read(range: &StructView, target: TopicPartition) -> Option<AcquiredRecords> {
        const FIRST: u16 = SHARE_FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AcquiredRecords.AcquiredRecord.FirstOffset");
        const LAST: u16 = SHARE_FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AcquiredRecords.AcquiredRecord.LastOffset");
        const COUNT: u16 = SHARE_FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AcquiredRecords.AcquiredRecord.DeliveryCount");

        let first_offset = range.int(FIRST)?;
        let last_offset = range.int(LAST).filter(|last| *last >= first_offset)?;
        Some(AcquiredRecords {
            target,
            first_offset,
            count: last_offset.abs_diff(first_offset).saturating_add(1),
            delivery_count: range.int(COUNT)?,
        })
    }
}
