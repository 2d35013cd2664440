//! Reads the offsets in Fetch messages, and the size of what a producer sends.

use crate::bytes::name::{Dictionary, Name, NameKind};
use crate::bytes::tape::{FieldId, Found, Place, View};
use crate::bytes::time::Span;
use crate::schema::messages::{FETCH_REQUEST, FETCH_RESPONSE, PRODUCE_REQUEST, SHARE_FETCH_REQUEST};

/// Where a Fetch response has the high watermark of a partition.
pub(crate) const HIGH_WATERMARK: FieldId =
    FETCH_RESPONSE.id_of("Responses.Response.Partitions.Partition.HighWatermark");

/// The `ord`s of the fields that name a partition, and of the offset that matters.
struct OffsetFields {
    topics: u16,
    name: u16,
    id: u16,
    partitions: u16,
    number: u16,
    offset: u16,
}

const ASKED: OffsetFields = OffsetFields {
    topics: FETCH_REQUEST.ord("Topics"),
    name: FETCH_REQUEST.ord("Topics.Topic.Topic"),
    id: FETCH_REQUEST.ord("Topics.Topic.TopicId"),
    partitions: FETCH_REQUEST.ord("Topics.Topic.Partitions"),
    number: FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.Partition"),
    offset: FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.FetchOffset"),
};
const ANSWERED: OffsetFields = OffsetFields {
    topics: FETCH_RESPONSE.ord("Responses"),
    name: FETCH_RESPONSE.ord("Responses.Response.Topic"),
    id: FETCH_RESPONSE.ord("Responses.Response.TopicId"),
    partitions: FETCH_RESPONSE.ord("Responses.Response.Partitions"),
    number: FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
    offset: HIGH_WATERMARK.ord,
};

/// A partition in a Fetch message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartitionOffset<'a> {
    /// The id of its topic, or in old versions the name.
    pub(crate) topic: Found<'a>,
    /// Its number.
    pub(crate) number: i64,
    /// In a request, the offset that is asked for. In a response, the high watermark.
    pub(crate) offset: i64,
    /// The place of that.
    pub(crate) place: Place,
    /// All its fields.
    pub(crate) view: View<'a>,
}

/// The partitions in a Fetch request or response.
pub(crate) fn offsets<'a>(message: u16, view: &View<'a>) -> impl Iterator<Item = PartitionOffset<'a>> + use<'a> {
    let fields = if message == FETCH_REQUEST.id { &ASKED } else { &ANSWERED };
    let topics =
        view.structs(fields.topics).filter_map(|of| Some((of.find(fields.id).or_else(|| of.find(fields.name))?, of)));
    topics.flat_map(move |(topic, of)| {
        of.structs(fields.partitions).filter_map(move |view| {
            let (number, found) = (view.int(fields.number)?, view.find(fields.offset)?);
            Some(PartitionOffset { topic, number, offset: found.int()?, place: found.place(), view })
        })
    })
}

impl PartitionOffset<'_> {
    /// The name of its topic, if that is known.
    pub(crate) fn topic_name(&self, names: &Dictionary) -> Option<Name> {
        match self.topic.text() {
            Some(name) => Some(names.of(NameKind::Topic, name)),
            None => Some(names.topic(self.topic.uuid()?)?.0),
        }
    }

    /// The offset after the records that a response brings.
    pub(crate) fn next_offset(&self) -> Option<i64> {
        crate::decode::records::next_offset(
            self.view.content(const { FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.Records") }),
        )
    }
}

/// How far a member of a group is behind in a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lag {
    /// Its group.
    pub(crate) group: Name,
    /// The topic and the number of the partition.
    pub(crate) partition: (Name, i64),
    /// The next offset that it reads.
    pub(crate) offset: i64,
    /// The number of records from there to the end.
    pub(crate) lag: i64,
    /// The place of the high watermark.
    pub(crate) place: Place,
}

/// How long a request lets the server wait for new records.
pub(crate) fn wait(message: u16, view: &View) -> Option<Span> {
    const WAITS: [FieldId; 2] = [FETCH_REQUEST.id_of("MaxWaitMs"), SHARE_FETCH_REQUEST.id_of("MaxWaitMs")];
    let wait = WAITS.iter().find(|wait| wait.message == message)?;
    view.int(wait.ord).map(|ms| Span::millis(ms.max(0)))
}

/// The size of the largest batch in a Produce request. A response that refuses it does not repeat its size.
pub(crate) fn largest_batch(view: &View) -> u32 {
    const PARTITIONS: u16 = PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData");
    const RECORDS: u16 = PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Records");
    let topics = view.structs(const { PRODUCE_REQUEST.ord("TopicData") });
    topics.flat_map(|topic| topic.structs(PARTITIONS)).map(|partition| partition.length(RECORDS)).max().unwrap_or(0)
}
