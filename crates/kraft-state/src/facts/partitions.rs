//! Reads the partitions in Produce and Fetch messages, and in ShareFetch responses.

use std::collections::BTreeSet;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use kraft_protocol::bytes::{ByteRange, FieldId, FoundValue, StructView};
use kraft_protocol::decode::records::{ALL_OFFSETS, BatchHeader, batch_headers, count_records};
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::schema::messages::{
    FETCH_REQUEST, FETCH_RESPONSE, PRODUCE_REQUEST, PRODUCE_RESPONSE, SHARE_FETCH_RESPONSE,
};
use kraft_protocol::util::NameTable;
use smallvec::SmallVec;

use super::errors::TopicPartition;
use super::metadata::resolve_topic;

/// The field with the high watermark of a partition in a Fetch response.
pub const HIGH_WATERMARK: FieldId = FETCH_RESPONSE.id_of("Responses.Response.Partitions.Partition.HighWatermark");

/// The ordinal of the aborted transactions of a partition in a Fetch response.
pub(super) const ABORTED: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.AbortedTransactions");

/// Identifies a partition on one connection: a hash of the topic's id or name, and the partition index.
pub type PartitionKey = (u64, i64);

/// The key of the partition with this index, in the topic that a field names.
pub(crate) fn partition_key(topic: &FoundValue, index: i64) -> PartitionKey {
    (FixedState::default().hash_one(topic.payload()), index)
}

/// The ordinals of the topics and partitions in a message type. A field that the type lacks is `None`.
#[derive(Debug)]
struct EntryFields {
    /// The id of the message type.
    message: u16,
    topics: u16,
    topic_name: Option<u16>,
    topic_id: u16,
    partitions: u16,
    partition_index: u16,
    records: Option<u16>,
    error: Option<u16>,
    offset: Option<u16>,
}

static LAYOUTS: [EntryFields; 5] = [
    EntryFields {
        message: PRODUCE_REQUEST.id,
        topics: PRODUCE_REQUEST.ord("TopicData"),
        topic_name: Some(PRODUCE_REQUEST.ord("TopicData.TopicProduceData.Name")),
        topic_id: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.TopicId"),
        partitions: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData"),
        partition_index: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Index"),
        records: Some(PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Records")),
        error: None,
        offset: None,
    },
    EntryFields {
        message: PRODUCE_RESPONSE.id,
        topics: PRODUCE_RESPONSE.ord("Responses"),
        topic_name: Some(PRODUCE_RESPONSE.ord("Responses.Response.Name")),
        topic_id: PRODUCE_RESPONSE.ord("Responses.Response.TopicId"),
        partitions: PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses"),
        partition_index: PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.Index"),
        records: None,
        error: Some(PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.ErrorCode")),
        offset: None,
    },
    EntryFields {
        message: FETCH_REQUEST.id,
        topics: FETCH_REQUEST.ord("Topics"),
        topic_name: Some(FETCH_REQUEST.ord("Topics.Topic.Topic")),
        topic_id: FETCH_REQUEST.ord("Topics.Topic.TopicId"),
        partitions: FETCH_REQUEST.ord("Topics.Topic.Partitions"),
        partition_index: FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.Partition"),
        records: None,
        error: None,
        offset: Some(FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.FetchOffset")),
    },
    EntryFields {
        message: FETCH_RESPONSE.id,
        topics: FETCH_RESPONSE.ord("Responses"),
        topic_name: Some(FETCH_RESPONSE.ord("Responses.Response.Topic")),
        topic_id: FETCH_RESPONSE.ord("Responses.Response.TopicId"),
        partitions: FETCH_RESPONSE.ord("Responses.Response.Partitions"),
        partition_index: FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
        records: Some(FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.Records")),
        error: Some(FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.ErrorCode")),
        offset: Some(HIGH_WATERMARK.ord),
    },
    EntryFields {
        message: SHARE_FETCH_RESPONSE.id,
        topics: SHARE_FETCH_RESPONSE.ord("Responses"),
        topic_name: None,
        topic_id: SHARE_FETCH_RESPONSE.ord("Responses.Response.TopicId"),
        partitions: SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions"),
        partition_index: SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
        records: Some(SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.Records")),
        error: Some(SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.ErrorCode")),
        offset: None,
    },
];

/// A partition in a message.
#[derive(Debug)]
pub struct PartitionEntry<'a> {
    /// The topic id, or in old versions the topic name.
    pub topic: FoundValue<'a>,
    /// The partition index.
    pub index: i32,
    /// The fetch offset in a Fetch request, the high watermark in a Fetch response, and -1 in other messages.
    pub offset: i64,
    /// The bytes of `offset` in the PDU, or those of `index` if the message has no offset.
    pub range: ByteRange,
    /// The size of the record batches on the wire, in bytes.
    pub(crate) size: u32,
    /// The error code, which is 0 for success and in requests.
    pub(crate) error: i16,
    /// All fields of the partition.
    pub view: StructView<'a>,
    topic_hash: u64,
    batches: &'a [u8],
    fields: &'static EntryFields,
}

/// Reads the partitions in a message of the type with this id. Other types than those of this module have none.
pub fn read_partitions<'a>(message: u16, view: &StructView<'a>) -> SmallVec<[PartitionEntry<'a>; 4]> {
    let mut partitions = SmallVec::new();
    let Some(fields) = LAYOUTS.iter().find(|fields| fields.message == message) else {
        return partitions;
    };
    for topic_view in view.structs(fields.topics) {
        let id = topic_view.find(fields.topic_id);
        let Some(topic) = id.or_else(|| topic_view.find(fields.topic_name?)) else {
            continue;
        };
        let views = topic_view.structs(fields.partitions);
        partitions.reserve(views.clone().count());
        partitions.extend(views.filter_map(|view| PartitionEntry::read(topic, view, fields)));
    }
    partitions
}

impl<'a> PartitionEntry<'a> {
    /// Returns `None` if the capture lacks the index, the error code or the offset.
    fn read(topic: FoundValue<'a>, view: StructView<'a>, fields: &'static EntryFields) -> Option<PartitionEntry<'a>> {
        let index = view.find(fields.partition_index)?;
        let mut entry = PartitionEntry {
            topic,
            index: index.int()? as i32,
            offset: -1,
            range: index.range(),
            size: 0,
            error: 0,
            view,
            topic_hash: partition_key(&topic, 0).0,
            batches: &[],
            fields,
        };
        if let Some(ord) = fields.error {
            entry.error = view.int(ord)? as i16;
        }
        if let Some(ord) = fields.offset {
            let offset = view.find(ord)?;
            entry.offset = offset.int()?;
            entry.range = offset.range();
        }
        if let Some(batches) = fields.records.and_then(|ord| view.bytes_field(ord)) {
            entry.batches = batches.captured;
            entry.size = batches.length;
        }
        Some(entry)
    }

    /// The key of the partition on its connection.
    pub fn key(&self) -> PartitionKey {
        (self.topic_hash, self.index.into())
    }

    /// The topic and the partition index. Returns `None` if the topic is null.
    pub fn target(&self, names: &NameTable) -> Option<TopicPartition> {
        Some(TopicPartition {
            topic: resolve_topic(&self.topic, names)?,
            partition: Some(self.index),
        })
    }

    /// Whether the partition has an error code.
    pub fn has_error(&self) -> bool {
        self.error != 0
    }

    /// The captured bytes of the record batches. Empty if the records are null, or if the message has none.
    pub fn batches(&self) -> &'a [u8] {
        self.batches
    }

    /// The header of the first batch; `None` unless that batch was captured completely.
    pub(crate) fn first_batch(&self) -> Option<BatchHeader<'a>> {
        batch_headers(self.batches).next()
    }

    /// The number of records in the batches, without control records.
    pub(crate) fn record_count(&self) -> u32 {
        count_records(self.batches, self.size, &[ALL_OFFSETS])
    }

    /// Whether the partition is part of a message of this type.
    pub(super) const fn is_in(&self, message: &MessageSpec) -> bool {
        self.fields.message == message.id
    }

    /// The field with the records, unless its batches are decoded. Null and empty records never are.
    pub fn undecoded_records(&self) -> Option<FoundValue<'a>> {
        self.view.find(self.fields.records?)
    }

    /// The producer id and first offset of each transaction that a `read_committed` consumer skips.
    pub fn aborted_transactions(&self) -> BTreeSet<(i64, i64)> {
        const PRODUCER_ID: u16 = FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AbortedTransactions.AbortedTransaction.ProducerId");
        const FIRST_OFFSET: u16 = FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AbortedTransactions.AbortedTransaction.FirstOffset");
        if !self.is_in(&FETCH_RESPONSE) {
            return BTreeSet::new();
        }
        self.view
            .structs(ABORTED)
            .filter_map(|transaction| Some((transaction.int(PRODUCER_ID)?, transaction.int(FIRST_OFFSET)?)))
            .collect()
    }
}
