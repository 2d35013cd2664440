//! Maps fields to their subject: an error, a topic, a partition, a group or a transaction.
//!
//! Kafka's definitions have many names for the same thing: the topic of a Produce request is its `TopicData.Name`, that
//! of a Fetch request its `Topics.Topic`. Users look for all messages about a topic, so each subject has one filter
//! name in all messages.

use std::iter;

use super::generated;
use super::model::{FieldSpec, FilterId, FilterSpec, FilterType};
use super::tables::FILTERS;
use super::values::ValueNames;
use crate::bytes::{FieldId, FieldValue, TapeEvent};
use crate::util::text::bytes_equal;

/// The thing that a field identifies, regardless of its name in the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldSubject {
    /// An error code.
    Error,
    /// A topic, by name or id.
    Topic,
    /// The number of a partition.
    Partition,
    /// A group id.
    Group,
    /// A transactional id.
    Transaction,
}

impl FieldSubject {
    /// All subjects.
    pub const ALL: [FieldSubject; 5] = [
        Self::Error,
        Self::Topic,
        Self::Partition,
        Self::Group,
        Self::Transaction,
    ];

    /// The filter that the subject has in all messages.
    #[inline]
    pub const fn filter(self) -> FilterId {
        match self {
            FieldSubject::Error => generated::ERROR,
            FieldSubject::Topic => const { FilterId::named("kraft.topic.name") },
            FieldSubject::Partition => const { FilterId::named("kraft.partition_id") },
            FieldSubject::Group => const { FilterId::named("kraft.group_id") },
            FieldSubject::Transaction => const { FilterId::named("kraft.transactional_id") },
        }
    }
}

/// A set of error codes, as a bitmap. All codes below -1 or above 253 share the last bit.
#[derive(Debug, Default)]
pub struct ErrorCodeSet([u64; 4]);

impl ErrorCodeSet {
    /// Adds a code. Returns whether it is an error (not 0) that was not yet in the set.
    #[inline]
    pub fn insert(&mut self, code: i64) -> bool {
        // Codes start at -1.
        let bit = usize::try_from(code + 1).unwrap_or(usize::MAX).min(255);
        let word = &mut self.0[bit / 64];
        let mask = 1 << (bit % 64);
        let is_new = *word & mask == 0;
        *word |= mask;
        is_new && code != 0
    }
}

/// Iterates over the values that can have a subject, each as `(field, at, len, value)` like a [`TapeEvent::Leaf`].
/// Records are skipped, because they are only the payload.
#[inline]
pub fn values_outside_records(mut events: &[TapeEvent]) -> impl Iterator<Item = (FieldId, u32, u32, FieldValue)> {
    iter::from_fn(move || {
        loop {
            let (first, rest) = events.split_first()?;
            match *first {
                TapeEvent::Open {
                    field,
                    events: event_count,
                    ..
                } if super::holds_records(field) => {
                    events = events.get(event_count as usize..)?;
                }
                TapeEvent::Leaf { field, at, len, value } => {
                    events = rest;
                    return Some((field, at, len, value));
                }
                _ => events = rest,
            }
        }
    })
}

/// The subjects of filters with a given type and a given last part of the name.
const BY_LAST_PART: &[(FilterType, &str, FieldSubject)] = &[
    (FilterType::String, "topic", FieldSubject::Topic),
    (FilterType::String, "topic_name", FieldSubject::Topic),
    (FilterType::String, "subscribed_topic_name", FieldSubject::Topic),
    (FilterType::String, "group_id", FieldSubject::Group),
    (FilterType::String, "transactional_id", FieldSubject::Transaction),
    (FilterType::Int32, "partition", FieldSubject::Partition),
    (FilterType::Int32, "partition_index", FieldSubject::Partition),
    (FilterType::Int32, "partition_id", FieldSubject::Partition),
];

/// The subjects of other filters, by their full name.
const BY_FULL_NAME: &[(&str, FieldSubject)] = &[
    ("kraft.topic.name", FieldSubject::Topic),
    ("kraft.topic_produce_data.name", FieldSubject::Topic),
    ("kraft.response.name", FieldSubject::Topic),
    ("kraft.result.name", FieldSubject::Topic),
    ("kraft.v3_and_below_topic.name", FieldSubject::Topic),
    ("kraft.topic_result.name", FieldSubject::Topic),
    ("kraft.add_partitions_to_txn_topic_result.name", FieldSubject::Topic),
    ("kraft.partition_produce_data.index", FieldSubject::Partition),
    ("kraft.partition_response.index", FieldSubject::Partition),
    ("kraft.partition.index", FieldSubject::Partition),
    ("kraft.describe_groups.group", FieldSubject::Group),
    ("kraft.groups_name", FieldSubject::Group),
    ("kraft.v3_and_below_transactional_id", FieldSubject::Transaction),
];

/// The subject of each filter in [`FILTERS`].
static SUBJECTS: [Option<FieldSubject>; FILTERS.len()] = {
    let mut subjects = [None; FILTERS.len()];
    let mut i = 0;
    while i < subjects.len() {
        subjects[i] = subject_of_filter(&FILTERS[i]);
        i += 1;
    }
    subjects
};

const fn subject_of_filter(filter: &FilterSpec) -> Option<FieldSubject> {
    if matches!(filter.names, ValueNames::ErrorCodes) {
        return Some(FieldSubject::Error);
    }
    if matches!(filter.names, ValueNames::TopicIds) {
        return Some(FieldSubject::Topic);
    }
    let name = filter.name.to_bytes();
    let mut i = 0;
    while i < BY_LAST_PART.len() {
        let (filter_type, ending, subject) = BY_LAST_PART[i];
        if filter_type as u8 == filter.filter_type as u8 && bytes_equal(last_part(name), ending.as_bytes()) {
            return Some(subject);
        }
        i += 1;
    }
    i = 0;
    while i < BY_FULL_NAME.len() {
        if bytes_equal(name, BY_FULL_NAME[i].0.as_bytes()) {
            return Some(BY_FULL_NAME[i].1);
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

/// The subject of a field, or `None` if it has none.
#[inline]
pub fn subject_of(field: &FieldSpec) -> Option<FieldSubject> {
    SUBJECTS[field.filter?.index()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::messages::*;
    use crate::schema::{self, MessageSpec};

    fn subject_at(message: &'static MessageSpec, path: &str) -> Option<FieldSubject> {
        subject_of(schema::field(message.id_of(path)).expect("a field of the schema"))
    }

    #[test]
    fn every_name_of_the_table_is_a_filter() {
        for (name, _) in BY_FULL_NAME {
            assert!(
                FILTERS.iter().any(|filter| filter.name.to_bytes() == name.as_bytes()),
                "{name}"
            );
        }
    }

    #[test]
    fn topic_fields_are_recognized_under_any_name() {
        assert_eq!(
            subject_at(&PRODUCE_REQUEST, "TopicData.TopicProduceData.Name"),
            Some(FieldSubject::Topic)
        );
        assert_eq!(
            subject_at(&FETCH_REQUEST, "Topics.Topic.Topic"),
            Some(FieldSubject::Topic)
        );
        assert_eq!(
            subject_at(&FETCH_RESPONSE, "Responses.Response.TopicId"),
            Some(FieldSubject::Topic)
        );
        assert_eq!(
            subject_at(&CREATE_TOPICS_REQUEST, "Topics.Topic.Configs.Config.Name"),
            None
        );
        assert_eq!(subject_at(&JOIN_GROUP_REQUEST, "Protocols.Protocol.Name"), None);
    }

    #[test]
    fn errors_partitions_and_groups_are_recognized() {
        assert_eq!(
            subject_at(
                &PRODUCE_RESPONSE,
                "Responses.Response.PartitionResponses.PartitionResponse.ErrorCode"
            ),
            Some(FieldSubject::Error)
        );
        assert_eq!(
            subject_at(
                &PRODUCE_REQUEST,
                "TopicData.TopicProduceData.PartitionData.PartitionProduceData.Index"
            ),
            Some(FieldSubject::Partition)
        );
        assert_eq!(
            subject_at(&OFFSET_FETCH_REQUEST, "Groups.Group.GroupId"),
            Some(FieldSubject::Group)
        );
        assert_eq!(
            subject_at(
                &STREAMS_GROUP_HEARTBEAT_REQUEST,
                "Topology.Subtopologies.Subtopology.StateChangelogTopics.StateChangelogTopic.Partitions"
            ),
            None
        );
    }
}
