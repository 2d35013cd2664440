//! Reads the partitions in Produce and Fetch messages, and in ShareFetch responses.

use std::collections::BTreeSet;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use kraft_protocol::bytes::{ByteRange, FieldId, FoundValue, StructView};
use kraft_protocol::decode::records::{ALL_OFFSETS, BatchHeader, batch_headers, count_records};
use kraft_protocol::schema::messages::FETCH_RESPONSE;
use kraft_protocol::util::NameTable;
use kraft_protocol::views::{DataMessage, View, data_message, fetch_request, fetch_response, produce_request};
use smallvec::SmallVec;

use super::errors::TopicPartition;
use super::metadata::resolve_topic;

/// The field with the high watermark of a partition in a Fetch response.
pub const HIGH_WATERMARK: FieldId = FETCH_RESPONSE.id_of("Responses.Response.Partitions.Partition.HighWatermark");

/// Identifies a partition on one connection: a hash of the topic's id or name, and the partition index.
pub type PartitionKey = (u64, i64);

/// The key of the partition with this index, in the topic that a field names.
pub(crate) fn partition_key(topic: &FoundValue, index: i64) -> PartitionKey {
    (FixedState::default().hash_one(topic.payload()), index)
}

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
}

/// Reads the partitions in a message. Other types than those of this module have none.
pub fn read_partitions(message: StructView<'_>) -> SmallVec<PartitionEntry<'_>, 4> {
    let mut partitions = SmallVec::new();
    let Some(message) = message.cast::<DataMessage>() else {
        return partitions;
    };
    for topic in message.topics() {
        let Some(id_or_name) = id_or_name_of(topic) else {
            continue;
        };
        let views = topic.partitions();
        partitions.reserve(views.clone().count());
        partitions.extend(views.filter_map(|partition| PartitionEntry::read(id_or_name, partition)));
    }
    partitions
}

/// The field that identifies a topic. Newer versions of these messages have its id instead of its name (KIP-516).
pub(super) fn id_or_name_of(topic: data_message::Topic<'_>) -> Option<FoundValue<'_>> {
    topic.topic_id_field().or_else(|| topic.name_field())
}

impl<'a> PartitionEntry<'a> {
    /// Returns `None` if the capture lacks the index, the error code or the offset.
    fn read(topic: FoundValue<'a>, partition: data_message::Partition<'a>) -> Option<PartitionEntry<'a>> {
        let view = partition.untyped();
        let index = partition.index_field()?;
        let (error, offset) = match view.id() {
            produce_request::PartitionProduceData::ID => (0, None),
            fetch_request::Partition::ID => (0, Some(partition.fetch_offset_field()?)),
            fetch_response::Partition::ID => (partition.error_code()?, Some(partition.high_watermark_field()?)),
            _ => (partition.error_code()?, None),
        };
        let batches = partition.records().unwrap_or_default();
        Some(PartitionEntry {
            topic,
            index: index.int()? as i32,
            offset: offset.and_then(|offset| offset.int()).unwrap_or(-1),
            range: offset.unwrap_or(index).range(),
            size: batches.length,
            error,
            view,
            topic_hash: partition_key(&topic, 0).0,
            batches: batches.captured,
        })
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

    /// The field with the records, unless its batches are decoded. Null and empty records never are.
    pub fn undecoded_records(&self) -> Option<FoundValue<'a>> {
        self.view.cast::<data_message::Partition>()?.records_field()
    }

    /// The producer id and first offset of each transaction that a `read_committed` consumer skips.
    pub fn aborted_transactions(&self) -> BTreeSet<(i64, i64)> {
        let Some(partition) = self.in_fetch_response() else {
            return BTreeSet::new();
        };
        partition
            .aborted_transactions()
            .filter_map(|transaction| Some((transaction.producer_id()?, transaction.first_offset()?)))
            .collect()
    }
}
