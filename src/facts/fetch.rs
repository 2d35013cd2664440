//! Reads Fetch messages: how a client fetches, which offsets it asks for, and what it gets.

use std::hash::BuildHasher;

use foldhash::fast::FixedState;

use super::errors::TopicPartition;
use super::metadata::resolve_topic;
use crate::bytes::name::NameTable;
use crate::bytes::tape::{ByteRange, FieldId, FoundValue, StructView};
use crate::bytes::time::TimeDelta;
use crate::decode::records;
use crate::schema::messages::{FETCH_REQUEST, FETCH_RESPONSE, SHARE_FETCH_REQUEST};

/// Where a Fetch response has the high watermark of a partition.
pub(crate) const HIGH_WATERMARK: FieldId =
    FETCH_RESPONSE.id_of("Responses.Response.Partitions.Partition.HighWatermark");

/// The `ord`s of the fields that name a partition, and of the offset that matters.
struct FetchFields {
    topics: u16,
    name: u16,
    id: u16,
    partitions: u16,
    number: u16,
    offset: u16,
}

const ASKED: FetchFields = FetchFields {
    topics: FETCH_REQUEST.ord("Topics"),
    name: FETCH_REQUEST.ord("Topics.Topic.Topic"),
    id: FETCH_REQUEST.ord("Topics.Topic.TopicId"),
    partitions: FETCH_REQUEST.ord("Topics.Topic.Partitions"),
    number: FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.Partition"),
    offset: FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.FetchOffset"),
};
const ANSWERED: FetchFields = FetchFields {
    topics: FETCH_RESPONSE.ord("Responses"),
    name: FETCH_RESPONSE.ord("Responses.Response.Topic"),
    id: FETCH_RESPONSE.ord("Responses.Response.TopicId"),
    partitions: FETCH_RESPONSE.ord("Responses.Response.Partitions"),
    number: FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
    offset: HIGH_WATERMARK.ord,
};

/// A partition in a Fetch message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchPartition<'a> {
    /// The id of its topic, or in old versions the name.
    pub(crate) topic: FoundValue<'a>,
    /// Its number.
    pub(crate) index: i64,
    /// In a request, the offset that is asked for. In a response, the high watermark.
    pub(crate) offset: i64,
    /// The place of that.
    pub(crate) place: ByteRange,
    /// All its fields.
    pub(crate) view: StructView<'a>,
}

/// The partitions in a Fetch request or response.
pub(crate) fn partitions<'a>(
    message: u16,
    view: &StructView<'a>,
) -> impl Iterator<Item = FetchPartition<'a>> + use<'a> {
    let fields = if message == FETCH_REQUEST.id { &ASKED } else { &ANSWERED };
    let topics = view
        .structs(fields.topics)
        .filter_map(|of| Some((of.find(fields.id).or_else(|| of.find(fields.name))?, of)));
    topics.flat_map(move |(topic, of)| {
        of.structs(fields.partitions).filter_map(move |view| {
            let number = view.int(fields.number)?;
            let found = view.find(fields.offset)?;
            Some(FetchPartition {
                topic,
                index: number,
                offset: found.int()?,
                place: found.range(),
                view,
            })
        })
    })
}

/// A partition on a connection: a hash of the id or the name of its topic, and its number.
pub(crate) type PartitionKey = (u64, i64);

fn key(topic: &FoundValue, number: i64) -> PartitionKey {
    (FixedState::default().hash_one(topic.payload()), number)
}

/// The partitions that a request removes from its session (KIP-227).
pub(crate) fn forgotten_partitions<'a>(view: &StructView<'a>) -> impl Iterator<Item = PartitionKey> + use<'a> {
    const NAME: u16 = FETCH_REQUEST.ord("ForgottenTopicsData.ForgottenTopic.Topic");
    const ID: u16 = FETCH_REQUEST.ord("ForgottenTopicsData.ForgottenTopic.TopicId");
    const PARTITIONS: u16 = FETCH_REQUEST.ord("ForgottenTopicsData.ForgottenTopic.Partitions");
    view.structs(const { FETCH_REQUEST.ord("ForgottenTopicsData") })
        .flat_map(|of| {
            let topic = of.find(ID).or_else(|| of.find(NAME));
            of.values(PARTITIONS)
                .filter_map(move |number| Some(key(&topic?, number.int()?)))
        })
}

/// How a client fetches on a connection.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FetchConfig {
    /// How long the server may wait for new records before it answers.
    pub(crate) max_wait: TimeDelta,
    /// Whether it gets only the records of finished transactions (`isolation.level=read_committed`).
    pub(crate) is_read_committed: bool,
    /// Whether it has a session. Responses then leave out the partitions in which nothing has changed.
    pub(crate) has_session: bool,
    /// The id of the broker or node, if one copies partitions.
    pub(crate) replica_id: Option<i32>,
    /// The number of bytes for which the server waits.
    pub(crate) min_bytes: u32,
    /// The most bytes that it takes of a partition, and of all. The first is 0 if the request names no partition.
    pub(crate) limits: (u32, u32),
}

impl FetchConfig {
    /// Reads a Fetch or ShareFetch request.
    pub(crate) fn read(message: u16, view: &StructView) -> Option<FetchConfig> {
        let wait = |ord| view.int(ord).map(|ms| TimeDelta::from_millis(ms.max(0)));
        if message == SHARE_FETCH_REQUEST.id {
            return Some(FetchConfig {
                max_wait: wait(const { SHARE_FETCH_REQUEST.ord("MaxWaitMs") })?,
                ..FetchConfig::default()
            });
        }
        let view = Some(view).filter(|_| message == FETCH_REQUEST.id)?;
        let size = |bytes: Option<i64>| u32::try_from(bytes?).ok();
        let of_partition = || {
            let partition = view.structs(ASKED.topics).next()?.structs(ASKED.partitions).next()?;
            partition.int(const { FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.PartitionMaxBytes") })
        };
        let of_state = || {
            view.nested_struct(const { FETCH_REQUEST.ord("ReplicaState") })?
                .int(const { FETCH_REQUEST.ord("ReplicaState.ReplicaId") })
        };
        Some(FetchConfig {
            max_wait: wait(const { FETCH_REQUEST.ord("MaxWaitMs") })?,
            is_read_committed: view.int(const { FETCH_REQUEST.ord("IsolationLevel") }) == Some(1),
            has_session: view
                .int(const { FETCH_REQUEST.ord("SessionId") })
                .is_some_and(|id| id != 0),
            replica_id: view
                .int(const { FETCH_REQUEST.ord("ReplicaId") })
                .or_else(of_state)
                .filter(|id| *id >= 0)
                .map(|id| id as i32),
            min_bytes: size(view.int(const { FETCH_REQUEST.ord("MinBytes") })).unwrap_or(0),
            limits: (
                size(of_partition()).unwrap_or(0),
                size(view.int(const { FETCH_REQUEST.ord("MaxBytes") })).unwrap_or(u32::MAX),
            ),
        })
    }
}

/// What a consumer gets of a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchedPartition<'a> {
    /// The partition.
    pub(crate) target: TopicPartition,
    /// The same on its connection.
    pub(crate) key: PartitionKey,
    /// The offset that it has asked for.
    pub(crate) fetch_offset: i64,
    /// The offset after the batches that it gets.
    pub(crate) next_offset: i64,
    /// The same for the last batch that the application gets to see. Markers and aborted transactions are not for that.
    pub(crate) data_end: Option<i64>,
    /// The first offset of the partition, if the response has it.
    pub(crate) log_start_offset: Option<i64>,
    /// The offset up to which this consumer may read.
    pub(crate) end_offset: i64,
    /// The first offset of a transaction that is still open: the last stable offset.
    pub(crate) open_transaction_offset: Option<i64>,
    /// The batches.
    pub(crate) batches: &'a [u8],
    /// The place of the high watermark.
    pub(crate) place: ByteRange,
}

impl FetchedPartition<'_> {
    /// The number of records that the consumer has still to get.
    pub(crate) fn lag(&self) -> i64 {
        self.end_offset.saturating_sub(self.next_offset).max(0)
    }
}

impl<'a> FetchPartition<'a> {
    /// Its key on a connection.
    pub(crate) fn key(&self) -> PartitionKey {
        key(&self.topic, self.index)
    }

    /// The batches in a response.
    pub(crate) fn batches(&self) -> &'a [u8] {
        self.view
            .content(const { FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.Records") })
    }

    /// What a response brings to a consumer that has asked for this offset; `None` if it is an error.
    pub(crate) fn to_fetched(
        &self,
        asked: i64,
        reads_committed: bool,
        names: &NameTable,
    ) -> Option<FetchedPartition<'a>> {
        const ERROR: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.ErrorCode");
        const STABLE: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.LastStableOffset");
        const START: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.LogStartOffset");
        const ABORTED: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.AbortedTransactions");

        let view = Some(self.view).filter(|view| view.int(ERROR) == Some(0))?;
        let unstable = view.int(STABLE).filter(|stable| (0..self.offset).contains(stable));
        let batches = self.batches();
        let has_aborted = reads_committed && view.structs(ABORTED).next().is_some();
        let mut next = asked;
        let mut data_end = None;
        for batch in records::batch_headers(batches).filter(|batch| batch.next_offset > asked) {
            next = batch.next_offset;
            data_end = if batch.is_control || (has_aborted && batch.is_transactional) {
                data_end
            } else {
                Some(next)
            };
        }
        Some(FetchedPartition {
            target: TopicPartition {
                topic: resolve_topic(&self.topic, names)?,
                partition: Some(self.index.try_into().ok()?),
            },
            key: self.key(),
            fetch_offset: asked,
            next_offset: next,
            data_end,
            log_start_offset: view.int(START).filter(|start| *start >= 0),
            end_offset: unstable.filter(|_| reads_committed).unwrap_or(self.offset),
            open_transaction_offset: unstable,
            batches,
            place: self.place,
        })
    }
}
