//! What a message carries: the records of each topic, and errors.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use super::group::GroupRequest;
use crate::bytes::name::{Name, NameKind, NameTable};
use crate::bytes::tape::StructView;
use crate::decode::records::{batch_checksums, count_records};
use crate::schema::MessageSpec;
use crate::schema::errors::error_codes;
use crate::schema::errors::is_routine;
use crate::schema::messages::{FETCH_RESPONSE, PRODUCE_REQUEST, PRODUCE_RESPONSE, SHARE_FETCH_RESPONSE};

/// Whether a client writes a topic or reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicUse {
    /// It writes.
    Produce,
    /// It reads.
    Consume,
}

/// What a message carries for a topic.
#[derive(Clone, Debug)]
pub(crate) struct TopicTraffic {
    /// The name of the topic. As long as that is unknown, its id stands for it.
    pub(crate) topic: Option<Name>,
    /// That id.
    pub(crate) unresolved_id: Option<[u8; 16]>,
    /// What the client does with it.
    pub(crate) usage: TopicUse,
    /// The number of records.
    pub(crate) records: u32,
    /// Their size in bytes, as it is sent.
    pub(crate) bytes: u32,
    /// The partitions with an error.
    pub(crate) failed_partitions: SmallVec<[i32; 2]>,
    /// The partitions with records, and the number of those in each.
    pub(crate) partitions: SmallVec<[(i32, u32); 2]>,
    /// The checksums of its batches.
    pub(crate) batch_checksums: SmallVec<[u32; 4]>,
}

/// What the tables count of a message.
#[derive(Clone, Debug, Default)]
pub(crate) struct MessageTraffic {
    /// The group of the client, if the message names it.
    pub(crate) group: Option<Name>,
    /// The topics with records or errors.
    pub(crate) topics: SmallVec<[TopicTraffic; 1]>,
    /// The first error of a response, at any depth. Those that belong to the normal course do not count.
    pub(crate) error: Option<i16>,
}

/// Where a message has its topics.
struct TrafficFields {
    message: u16,
    does: TopicUse,
    topics: u16,
    name: Option<u16>,
    id: u16,
    partitions: u16,
    number: u16,
    records: Option<u16>,
    error: Option<u16>,
}

const LAYOUTS: [TrafficFields; 4] = [
    TrafficFields {
        message: PRODUCE_REQUEST.id,
        does: TopicUse::Produce,
        topics: PRODUCE_REQUEST.ord("TopicData"),
        name: Some(PRODUCE_REQUEST.ord("TopicData.TopicProduceData.Name")),
        id: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.TopicId"),
        partitions: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData"),
        number: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Index"),
        records: Some(PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Records")),
        error: None,
    },
    TrafficFields {
        message: PRODUCE_RESPONSE.id,
        does: TopicUse::Produce,
        topics: PRODUCE_RESPONSE.ord("Responses"),
        name: Some(PRODUCE_RESPONSE.ord("Responses.Response.Name")),
        id: PRODUCE_RESPONSE.ord("Responses.Response.TopicId"),
        partitions: PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses"),
        number: PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.Index"),
        records: None,
        error: Some(PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.ErrorCode")),
    },
    TrafficFields {
        message: FETCH_RESPONSE.id,
        does: TopicUse::Consume,
        topics: FETCH_RESPONSE.ord("Responses"),
        name: Some(FETCH_RESPONSE.ord("Responses.Response.Topic")),
        id: FETCH_RESPONSE.ord("Responses.Response.TopicId"),
        partitions: FETCH_RESPONSE.ord("Responses.Response.Partitions"),
        number: FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
        records: Some(FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.Records")),
        error: Some(FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.ErrorCode")),
    },
    TrafficFields {
        message: SHARE_FETCH_RESPONSE.id,
        does: TopicUse::Consume,
        topics: SHARE_FETCH_RESPONSE.ord("Responses"),
        name: None,
        id: SHARE_FETCH_RESPONSE.ord("Responses.Response.TopicId"),
        partitions: SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions"),
        number: SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
        records: Some(SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.Records")),
        error: Some(SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.ErrorCode")),
    },
];

impl MessageTraffic {
    /// Reads a message.
    pub(crate) fn read(message: &'static MessageSpec, view: &StructView, names: &NameTable) -> MessageTraffic {
        let layout = LAYOUTS.iter().find(|layout| layout.message == message.id);
        let mut codes = error_codes(message, view).map(|error| error.code);
        MessageTraffic {
            group: GroupRequest::read(message, view).map(|request| names.intern(NameKind::Group, request.group)),
            topics: layout.map(|layout| layout.read(view, names)).unwrap_or_default(),
            error: codes
                .find(|code| *code != 0 && !is_routine(message.key, *code))
                .map(|code| code as i16),
        }
    }
}

impl TrafficFields {
    fn read(&self, view: &StructView, names: &NameTable) -> SmallVec<[TopicTraffic; 1]> {
        let loads = view.structs(self.topics).map(|topic| self.load(&topic, names));
        loads
            .filter(|load| load.bytes > 0 || !load.failed_partitions.is_empty())
            .collect()
    }

    /// The transactions that a consumer with `read_committed` skips in a partition.
    fn aborted(&self, partition: &StructView) -> BTreeSet<(i64, i64)> {
        const ALL: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.AbortedTransactions");
        const PRODUCER: u16 = FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AbortedTransactions.AbortedTransaction.ProducerId");
        const FIRST: u16 = FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AbortedTransactions.AbortedTransaction.FirstOffset");
        let all = (self.message == FETCH_RESPONSE.id).then(|| partition.structs(ALL));
        all.into_iter()
            .flatten()
            .filter_map(|it| it.int(PRODUCER).zip(it.int(FIRST)))
            .collect()
    }

    fn load(&self, topic: &StructView, names: &NameTable) -> TopicTraffic {
        let named = self
            .name
            .and_then(|name| topic.text(name))
            .map(|name| names.intern(NameKind::Topic, name));
        let id = topic.uuid(self.id);
        let name = named.or_else(|| Some(names.topic_name_or_id(id?)));
        let mut load = TopicTraffic {
            topic: name,
            unresolved_id: id.filter(|_| name.is_some_and(|name| name.kind() == NameKind::Id)),
            usage: self.does,
            records: 0,
            bytes: 0,
            failed_partitions: SmallVec::new(),
            partitions: SmallVec::new(),
            batch_checksums: SmallVec::new(),
        };
        for partition in topic.structs(self.partitions) {
            let number = partition.int(self.number).unwrap_or(-1) as i32;
            if let Some(records) = self.records {
                let count = count_records(
                    partition.content(records),
                    partition.content_length(records),
                    self.aborted(&partition),
                );
                load.partitions
                    .extend((self.does == TopicUse::Produce).then_some((number, count)));
                load.bytes = load.bytes.saturating_add(partition.content_length(records));
                load.records = load.records.saturating_add(count);
                load.batch_checksums.extend(batch_checksums(partition.content(records)));
            }
            let error = self.error.and_then(|error| partition.int(error)).unwrap_or(0);
            load.failed_partitions.extend((error != 0).then_some(number));
        }
        load
    }
}
