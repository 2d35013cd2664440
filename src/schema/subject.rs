//! What a field is about, whatever its message calls it.
//!
//! Kafka's definitions have many names for the same thing: the topic of a Produce request is its `TopicData.Name`, that of a Fetch
//! request its `Topics.Topic`. People look for all messages about a topic, so the subject has one filter name in all of them.

use std::iter;

use super::generated;
use super::model::{Class, Field, Filter};
use super::tables::FILTERS;
use super::values::Names;
use crate::bytes::tape::{Event, FieldId, Value};
use crate::bytes::text::same;

/// What a field is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// An error code.
    Error,
    /// A topic, by name or id.
    Topic,
    /// The number of a partition.
    Partition,
    /// A group.
    Group,
    /// An offset that a client asks for, commits or gets.
    Offset,
}

impl Subject {
    /// The filter name of every topic.
    pub(crate) const TOPIC_NAME: &str = "kraft.topic.name";

    /// The filter name that it has in all messages. An offset only has one of Wireshark's own dissector.
    pub(crate) const fn filter_name(self) -> Option<&'static str> {
        match self {
            Subject::Error => Some(generated::ERROR),
            Subject::Topic => Some(Subject::TOPIC_NAME),
            Subject::Partition => Some("kraft.partition_id"),
            Subject::Group => Some("kraft.group_id"),
            Subject::Offset => None,
        }
    }
}

/// The error codes of a message, as a set of bits. The last one stands for all codes that Kafka does not have.
#[derive(Debug, Default)]
pub(crate) struct ErrorCodes([u64; 4]);

impl ErrorCodes {
    /// Adds a code. Returns whether it is an error, and a new one.
    #[inline]
    pub(crate) fn adds(&mut self, code: i64) -> bool {
        let bit = usize::try_from(code + 1).unwrap_or(usize::MAX).min(255);
        let is_new = code != 0 && self.0[bit / 64] & 1 << (bit % 64) == 0;
        self.0[bit / 64] |= 1 << (bit % 64);
        is_new
    }
}

/// The values that can say what a message is about, with their offsets and lengths in the PDU. Records are only its contents.
#[inline]
pub(crate) fn values_outside_records(mut events: &[Event]) -> impl Iterator<Item = (FieldId, u32, u32, Value)> {
    iter::from_fn(move || {
        loop {
            let (first, rest) = events.split_first()?;
            events = match *first {
                Event::Open { field, events: count, .. } if super::holds_records(field) => {
                    events.get(count as usize..)?
                }
                _ => rest,
            };
            if let Event::Leaf { field, at, len, value } = *first {
                return Some((field, at, len, value));
            }
        }
    })
}

/// Filters whose last part says what they are about, by type.
const ENDINGS: &[(Class, &str, Subject)] = &[
    (Class::String, "topic", Subject::Topic),
    (Class::String, "topic_name", Subject::Topic),
    (Class::String, "subscribed_topic_name", Subject::Topic),
    (Class::String, "group_id", Subject::Group),
    (Class::Int32, "partition", Subject::Partition),
    (Class::Int32, "partition_index", Subject::Partition),
    (Class::Int32, "partition_id", Subject::Partition),
];

/// Others, by their whole name.
const OTHERS: &[(&str, Subject)] = &[
    (Subject::TOPIC_NAME, Subject::Topic),
    ("kraft.topic_produce_data.name", Subject::Topic),
    ("kraft.response.name", Subject::Topic),
    ("kraft.result.name", Subject::Topic),
    ("kraft.v3_and_below_topic.name", Subject::Topic),
    ("kraft.topic_result.name", Subject::Topic),
    ("kraft.add_partitions_to_txn_topic_result.name", Subject::Topic),
    ("kraft.partition_produce_data.index", Subject::Partition),
    ("kraft.partition_response.index", Subject::Partition),
    ("kraft.partition.index", Subject::Partition),
    ("kraft.describe_groups.group", Subject::Group),
    ("kraft.groups_name", Subject::Group),
    ("kraft.partition.fetch_offset", Subject::Offset),
    ("kraft.partition_response.base_offset", Subject::Offset),
    ("kraft.partition.committed_offset", Subject::Offset),
    ("kraft.partition.offset", Subject::Offset),
];

/// The subject of each filter in [`FILTERS`].
static SUBJECTS: [Option<Subject>; FILTERS.len()] = {
    let (mut all, mut i) = ([None; FILTERS.len()], 0);
    while i < all.len() {
        all[i] = of_filter(&FILTERS[i]);
        i += 1;
    }
    all
};

const fn of_filter(filter: &Filter) -> Option<Subject> {
    if matches!(filter.names, Names::ErrorCodes) {
        return Some(Subject::Error);
    }
    if matches!(filter.names, Names::TopicIds) {
        return Some(Subject::Topic);
    }
    let name = filter.name.to_bytes();
    let mut i = 0;
    while i < ENDINGS.len() {
        let (class, ending, subject) = ENDINGS[i];
        if class as u8 == filter.class as u8 && same(last_part(name), ending.as_bytes()) {
            return Some(subject);
        }
        i += 1;
    }
    i = 0;
    while i < OTHERS.len() {
        if same(name, OTHERS[i].0.as_bytes()) {
            return Some(OTHERS[i].1);
        }
        i += 1;
    }
    None
}

/// The part of a filter name after the last dot.
const fn last_part(name: &[u8]) -> &[u8] {
    let mut at = name.len();
    while at > 0 && name[at - 1] != b'.' {
        at -= 1;
    }
    name.split_at(at).1
}

/// What a field is about, if it is one of these.
#[inline]
pub(crate) fn subject(field: &Field) -> Option<Subject> {
    *SUBJECTS.get(usize::from(field.filter?))?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::messages::*;
    use crate::schema::{self, Message};

    fn of(message: &'static Message, path: &str) -> Option<Subject> {
        subject(schema::field(message.id_of(path)).expect("a field of the schema"))
    }

    #[test]
    fn every_name_of_the_table_is_a_filter() {
        for (name, _) in OTHERS {
            assert!(FILTERS.iter().any(|filter| filter.name.to_bytes() == name.as_bytes()), "{name}");
        }
    }

    #[test]
    fn the_topic_of_each_message_is_known_by_whatever_name() {
        assert_eq!(of(&PRODUCE_REQUEST, "TopicData.TopicProduceData.Name"), Some(Subject::Topic));
        assert_eq!(of(&FETCH_REQUEST, "Topics.Topic.Topic"), Some(Subject::Topic));
        assert_eq!(of(&FETCH_RESPONSE, "Responses.Response.TopicId"), Some(Subject::Topic));
        assert_eq!(of(&CREATE_TOPICS_REQUEST, "Topics.Topic.Configs.Config.Name"), None);
        assert_eq!(of(&JOIN_GROUP_REQUEST, "Protocols.Protocol.Name"), None);
    }

    #[test]
    fn errors_partitions_and_groups_are_known_too() {
        assert_eq!(
            of(&PRODUCE_RESPONSE, "Responses.Response.PartitionResponses.PartitionResponse.ErrorCode"),
            Some(Subject::Error)
        );
        assert_eq!(
            of(&PRODUCE_REQUEST, "TopicData.TopicProduceData.PartitionData.PartitionProduceData.Index"),
            Some(Subject::Partition)
        );
        assert_eq!(of(&OFFSET_FETCH_REQUEST, "Groups.Group.GroupId"), Some(Subject::Group));
        assert_eq!(
            of(
                &STREAMS_GROUP_HEARTBEAT_REQUEST,
                "Topology.Subtopologies.Subtopology.StateChangelogTopics.StateChangelogTopic.Partitions"
            ),
            None
        );
    }
}
