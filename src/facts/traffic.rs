//! Counts the records and errors that a message carries for each topic, for the tables.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use super::group::GroupRequest;
use crate::bytes::name::{Name, NameKind, NameTable};
use crate::bytes::tape::StructView;
use crate::decode::records::{batch_checksums, count_records};
use crate::schema::MessageSpec;
use crate::schema::errors::{error_codes, is_routine};
use crate::schema::messages::{FETCH_RESPONSE, PRODUCE_REQUEST, PRODUCE_RESPONSE, SHARE_FETCH_RESPONSE};

/// The way in which a client uses a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicUse {
    /// The client produces to the topic.
    Produce,
    /// The client consumes from the topic.
    Consume,
}

/// The records and errors that one message carries for one topic.
#[derive(Clone, Debug)]
pub(crate) struct TopicTraffic {
    /// The name of the topic. As long as that is unknown, its id stands in for it.
    pub(crate) topic: Option<Name>,
    /// The topic id, if it stands in for the name.
    pub(crate) unresolved_id: Option<[u8; 16]>,
    /// Whether the client produces or consumes.
    pub(crate) usage: TopicUse,
    /// The number of records.
    pub(crate) records: u32,
    /// The size of the record batches on the wire, in bytes.
    pub(crate) bytes: u32,
    /// The indexes of the partitions with an error.
    pub(crate) failed_partitions: SmallVec<[i32; 2]>,
    /// For a Produce request: the index of each partition, and its number of records.
    pub(crate) partitions: SmallVec<[(i32, u32); 2]>,
    /// The CRCs of the record batches.
    pub(crate) batch_checksums: SmallVec<[u32; 4]>,
}

/// The parts of a message that the tables count.
#[derive(Clone, Debug, Default)]
pub(crate) struct MessageTraffic {
    /// The group of the client, if the message names it.
    pub(crate) group: Option<Name>,
    /// The topics with records or errors.
    pub(crate) topics: SmallVec<[TopicTraffic; 1]>,
    /// The first error code of a response, at any depth. Routine error codes do not count.
    pub(crate) error: Option<i16>,
}

impl MessageTraffic {
    /// Reads a message.
    pub(crate) fn read(message: &'static MessageSpec, view: &StructView, names: &NameTable) -> MessageTraffic {
        let group = GroupRequest::read(message, view).map(|request| names.intern(NameKind::Group, request.group));
        let topics = match LAYOUTS.iter().find(|fields| fields.message == message.id) {
            Some(fields) => fields.read_topics(view, names),
            None => SmallVec::new(),
        };
        let error = error_codes(message, view).find(|error| error.code != 0 && !is_routine(message.key, error.code));
        MessageTraffic {
            group,
            topics,
            error: error.map(|error| error.code as i16),
        }
    }
}

/// The ordinals of the topics and partitions in a message type. A field that the type lacks is `None`.
struct TrafficFields {
    /// The id of the message type.
    message: u16,
    usage: TopicUse,
    topics: u16,
    topic_name: Option<u16>,
    topic_id: u16,
    partitions: u16,
    partition_index: u16,
    records: Option<u16>,
    error: Option<u16>,
}

const LAYOUTS: [TrafficFields; 4] = [
    TrafficFields {
        message: PRODUCE_REQUEST.id,
        usage: TopicUse::Produce,
        topics: PRODUCE_REQUEST.ord("TopicData"),
        topic_name: Some(PRODUCE_REQUEST.ord("TopicData.TopicProduceData.Name")),
        topic_id: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.TopicId"),
        partitions: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData"),
        partition_index: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Index"),
        records: Some(PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Records")),
        error: None,
    },
    TrafficFields {
        message: PRODUCE_RESPONSE.id,
        usage: TopicUse::Produce,
        topics: PRODUCE_RESPONSE.ord("Responses"),
        topic_name: Some(PRODUCE_RESPONSE.ord("Responses.Response.Name")),
        topic_id: PRODUCE_RESPONSE.ord("Responses.Response.TopicId"),
        partitions: PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses"),
        partition_index: PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.Index"),
        records: None,
        error: Some(PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.ErrorCode")),
    },
    TrafficFields {
        message: FETCH_RESPONSE.id,
        usage: TopicUse::Consume,
        topics: FETCH_RESPONSE.ord("Responses"),
        topic_name: Some(FETCH_RESPONSE.ord("Responses.Response.Topic")),
        topic_id: FETCH_RESPONSE.ord("Responses.Response.TopicId"),
        partitions: FETCH_RESPONSE.ord("Responses.Response.Partitions"),
        partition_index: FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
        records: Some(FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.Records")),
        error: Some(FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.ErrorCode")),
    },
    TrafficFields {
        message: SHARE_FETCH_RESPONSE.id,
        usage: TopicUse::Consume,
        topics: SHARE_FETCH_RESPONSE.ord("Responses"),
        topic_name: None,
        topic_id: SHARE_FETCH_RESPONSE.ord("Responses.Response.TopicId"),
        partitions: SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions"),
        partition_index: SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
        records: Some(SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.Records")),
        error: Some(SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.ErrorCode")),
    },
];

impl TrafficFields {
    /// Reads the topics that have records or errors.
    fn read_topics(&self, view: &StructView, names: &NameTable) -> SmallVec<[TopicTraffic; 1]> {
        view.structs(self.topics)
            .map(|topic| self.read_topic(&topic, names))
            .filter(|traffic| traffic.bytes > 0 || !traffic.failed_partitions.is_empty())
            .collect()
    }

    fn read_topic(&self, topic: &StructView, names: &NameTable) -> TopicTraffic {
        let id = topic.uuid(self.topic_id);
        let name = match self.topic_name.and_then(|ord| topic.text(ord)) {
            Some(name) => Some(names.intern(NameKind::Topic, name)),
            None => id.map(|id| names.topic_name_or_id(id)),
        };
        let is_unresolved = name.is_some_and(|name| name.kind() == NameKind::Id);

        let mut traffic = TopicTraffic {
            topic: name,
            unresolved_id: if is_unresolved { id } else { None },
            usage: self.usage,
            records: 0,
            bytes: 0,
            failed_partitions: SmallVec::new(),
            partitions: SmallVec::new(),
            batch_checksums: SmallVec::new(),
        };
        for partition in topic.structs(self.partitions) {
            self.add_partition(&partition, &mut traffic);
        }
        traffic
    }

    fn add_partition(&self, partition: &StructView, traffic: &mut TopicTraffic) {
        let index = partition.int(self.partition_index).unwrap_or(-1) as i32;
        if self
            .error
            .and_then(|ord| partition.int(ord))
            .is_some_and(|code| code != 0)
        {
            traffic.failed_partitions.push(index);
        }

        let Some(records_ord) = self.records else { return };
        let batches = partition.content(records_ord);
        let bytes = partition.content_length(records_ord);
        let records = count_records(batches, bytes, self.aborted_transactions(partition));
        if self.usage == TopicUse::Produce {
            traffic.partitions.push((index, records));
        }
        traffic.bytes = traffic.bytes.saturating_add(bytes);
        traffic.records = traffic.records.saturating_add(records);
        traffic.batch_checksums.extend(batch_checksums(batches));
    }

    /// The producer id and first offset of each transaction that a `read_committed` consumer skips in a partition.
    fn aborted_transactions(&self, partition: &StructView) -> BTreeSet<(i64, i64)> {
        const ABORTED: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.AbortedTransactions");
        const PRODUCER_ID: u16 = FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AbortedTransactions.AbortedTransaction.ProducerId");
        const FIRST_OFFSET: u16 = FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AbortedTransactions.AbortedTransaction.FirstOffset");
        if self.message != FETCH_RESPONSE.id {
            return BTreeSet::new();
        }
        partition
            .structs(ABORTED)
            .filter_map(|transaction| Some((transaction.int(PRODUCER_ID)?, transaction.int(FIRST_OFFSET)?)))
            .collect()
    }
}
