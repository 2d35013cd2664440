//! Counts the records and errors that a message carries for each topic, for the tables.

use std::collections::BTreeSet;

use hashlink::LinkedHashMap;
use smallvec::SmallVec;

use super::errors::{ResponseErrors, TopicPartition};
use super::fetch::{FetchConfig, PartitionKey, partition_key};
use super::group::GroupRequest;
use super::metadata::{TopicLayout, resolve_topic, topic_layouts};
use super::produce::ProducerSettings;
use crate::bytes::tape::{FoundValue, StructView};
use crate::decode::records::{batch_checksums, count_records};
use crate::schema::MessageSpec;
use crate::schema::messages::{
    BROKER_HEARTBEAT_REQUEST, FETCH_REQUEST, FETCH_RESPONSE, METADATA_RESPONSE, PRODUCE_REQUEST, PRODUCE_RESPONSE,
    SHARE_FETCH_RESPONSE,
};
use crate::util::name::{Name, NameKind, NameTable, truncate_name};
use crate::util::time::TimeDelta;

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
    /// The errors of a response, each once for its topic or group.
    pub(crate) errors: Vec<CountedError>,
    /// The time for which a response throttles its client.
    pub(crate) throttle: TimeDelta,
    /// The content that only messages of one type have.
    pub(crate) detail: MessageDetail,
}

/// The content that the tables take from messages of a certain type.
#[derive(Clone, Debug, Default)]
pub(crate) enum MessageDetail {
    /// The message has none.
    #[default]
    None,
    /// The settings in a Produce request.
    Produce(ProducerSettings),
    /// The settings in a Fetch request.
    Fetch(FetchConfig),
    /// The topics in a Metadata response.
    Topics(Vec<TopicLayout>),
    /// The offset in the metadata log that a broker reports in its heartbeat.
    MetadataOffset(i64),
}

/// An error in a response, for all the partitions of a topic that have it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CountedError {
    /// The error code.
    pub(crate) code: i16,
    /// The topic, or else the group, that the response names.
    pub(crate) resource: Option<Name>,
    /// The partition index, if only one partition of the topic has the error.
    pub(crate) partition: Option<i32>,
    /// The start of the server's error message.
    pub(crate) message: Option<Name>,
}

impl MessageTraffic {
    /// Reads a message. `is_complete` says whether it was decoded to its end. `dropped` has the byte offsets of the
    /// partitions whose records do not count, in ascending order.
    pub(crate) fn read(
        message: &'static MessageSpec,
        view: &StructView,
        is_complete: bool,
        dropped: &[u32],
        names: &NameTable,
    ) -> MessageTraffic {
        let group = GroupRequest::read(message, view).map(|request| names.intern(NameKind::Group, request.group));
        let topics = match LAYOUTS.iter().find(|fields| fields.message == message.id) {
            Some(fields) => fields.read_topics(view, dropped, names),
            None => SmallVec::new(),
        };
        let response_errors = ResponseErrors::read(message, view, names);
        let errors = count_errors(&response_errors, names);
        let throttle_ms = response_errors.throttle.map_or(0, |(millis, _)| millis.max(0));
        MessageTraffic {
            group,
            topics,
            error: errors.first().map(|error| error.code),
            errors,
            throttle: TimeDelta::from_millis(throttle_ms),
            detail: MessageDetail::read(message, view, is_complete, names).unwrap_or_default(),
        }
    }
}

impl MessageDetail {
    fn read(message: &MessageSpec, view: &StructView, is_complete: bool, names: &NameTable) -> Option<MessageDetail> {
        const METADATA_OFFSET: u16 = BROKER_HEARTBEAT_REQUEST.ord("CurrentMetadataOffset");

        Some(match message.id {
            id if id == PRODUCE_REQUEST.id => MessageDetail::Produce(ProducerSettings::read(view)?),
            id if id == FETCH_REQUEST.id => MessageDetail::Fetch(FetchConfig::read(id, view)?),
            id if id == METADATA_RESPONSE.id && is_complete => MessageDetail::Topics(topic_layouts(view, names)),
            id if id == BROKER_HEARTBEAT_REQUEST.id => MessageDetail::MetadataOffset(view.int(METADATA_OFFSET)?),
            _ => return None,
        })
    }
}

/// The distinct errors of a response, in the order of the message.
fn count_errors(response: &ResponseErrors, names: &NameTable) -> Vec<CountedError> {
    if response.errors.is_empty() {
        return Vec::new();
    }
    let mut distinct = LinkedHashMap::<_, CountedError>::new();
    for error in &response.errors {
        let resource = error
            .topic
            .or_else(|| Some(names.intern(NameKind::Group, error.group?)));
        let code = error.code as i16;
        if let Some(known) = distinct.get_mut(&(code, resource)) {
            known.partition = known.partition.filter(|partition| Some(*partition) == error.partition);
            continue;
        }
        let message = error.message.filter(|message| !message.is_empty());
        let counted = CountedError {
            code,
            resource,
            partition: error.partition,
            message: message.map(|message| names.intern(NameKind::ServerMessage, truncate_name(message))),
        };
        distinct.insert((code, resource), counted);
    }
    distinct.values().copied().collect()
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

static LAYOUTS: [TrafficFields; 4] = [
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

/// A partition in a Produce message, a Fetch response or a ShareFetch response.
#[derive(Clone, Copy)]
pub(crate) struct PartitionEntry<'a> {
    /// The topic id, or in old versions the topic name.
    pub(crate) topic: FoundValue<'a>,
    /// All fields of the partition.
    pub(crate) view: StructView<'a>,
    fields: &'static TrafficFields,
}

/// The partitions in a message of the type with this id. Other types than those of [`PartitionEntry`] have none.
pub(crate) fn partition_entries<'a>(
    message: u16,
    view: &StructView<'a>,
) -> impl Iterator<Item = PartitionEntry<'a>> + use<'a> {
    let view = *view;
    let layout = LAYOUTS.iter().find(|fields| fields.message == message);
    layout.into_iter().flat_map(move |fields| {
        view.structs(fields.topics).flat_map(move |topic_view| {
            let topic = topic_view
                .find(fields.topic_id)
                .or_else(|| topic_view.find(fields.topic_name?));
            topic_view.structs(fields.partitions).filter_map(move |view| {
                Some(PartitionEntry {
                    topic: topic?,
                    view,
                    fields,
                })
            })
        })
    })
}

impl<'a> PartitionEntry<'a> {
    /// The key of the partition on its connection.
    pub(crate) fn key(&self) -> PartitionKey {
        partition_key(&self.topic, self.view.int(self.fields.partition_index).unwrap_or(-1))
    }

    /// The topic and the partition index. Returns `None` if the index is missing.
    pub(crate) fn target(&self, names: &NameTable) -> Option<TopicPartition> {
        Some(TopicPartition {
            topic: resolve_topic(&self.topic, names)?,
            partition: Some(self.index()?),
        })
    }

    /// The captured bytes of the record batches. Empty if the records are null, or if the message has none.
    pub(crate) fn batches(&self) -> &'a [u8] {
        self.fields.records.map_or(&[], |ord| self.view.content(ord))
    }

    /// The field with the records, unless its batches are decoded. Null and empty records never are.
    pub(crate) fn undecoded_records(&self) -> Option<FoundValue<'a>> {
        self.view.find(self.fields.records?)
    }

    /// The partition index; `None` if it was not captured.
    pub(crate) fn index(&self) -> Option<i32> {
        self.view.int(self.fields.partition_index)?.try_into().ok()
    }

    /// The producer id and first offset of each transaction that a `read_committed` consumer skips.
    pub(crate) fn aborted_transactions(&self) -> BTreeSet<(i64, i64)> {
        self.fields.aborted_transactions(&self.view)
    }

    /// Whether the partition has an error code.
    pub(crate) fn has_error(&self) -> bool {
        let error = self.fields.error.and_then(|ord| self.view.int(ord));
        error.is_some_and(|code| code != 0)
    }
}

impl TrafficFields {
    /// Reads the topics that have records or errors.
    fn read_topics(&self, view: &StructView, dropped: &[u32], names: &NameTable) -> SmallVec<[TopicTraffic; 1]> {
        view.structs(self.topics)
            .map(|topic| self.read_topic(&topic, dropped, names))
            .filter(|traffic| traffic.bytes > 0 || !traffic.failed_partitions.is_empty())
            .collect()
    }

    fn read_topic(&self, topic: &StructView, dropped: &[u32], names: &NameTable) -> TopicTraffic {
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
            if dropped.binary_search(&partition.range().at).is_err() {
                self.add_partition(&partition, &mut traffic);
            }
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
