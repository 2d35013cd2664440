//! Summaries of messages about partitions: the first partition and the number of others.

use super::generic::write_partition;
use super::phrases;
use crate::bytes::{FoundValue, StructView};
use crate::decode::records::RecordTally;
use crate::schema::MessageSpec;
use crate::util::NameTable;

/// The ordinals of the topic and partition fields in a message.
pub(crate) struct PartitionFields {
    /// The array of topics.
    pub(crate) topics: u16,
    /// The name and the id of a topic, as far as the message has them.
    pub(crate) names: &'static [u16],
    /// The array of partitions in a topic.
    pub(crate) partitions: u16,
    /// The partition number.
    pub(crate) index: u16,
}

/// A partition and its topic.
#[derive(Clone, Copy)]
pub(crate) struct PartitionView<'a> {
    topic: StructView<'a>,
    name_fields: &'static [u16],
    index_field: u16,
    /// The fields of the partition.
    pub(crate) view: StructView<'a>,
}

impl<'a> PartitionView<'a> {
    /// The name or id of the topic.
    pub(crate) fn topic(&self) -> Option<FoundValue<'a>> {
        topic_name(&self.topic, self.name_fields)
    }

    pub(crate) fn index(&self) -> Option<i64> {
        self.view.int(self.index_field)
    }

    /// Writes the name of the partition: `orders-3`.
    pub(crate) fn write_name(&self, names: &NameTable, out: &mut String) {
        write_partition(self.topic(), self.index().unwrap_or(-1), names, out);
    }
}

/// Writes the first partitions of a message in parentheses, each followed by the caller's text: ` (orders-3 offset 17,
/// orders-4 offset 8, ...)`.
#[derive(Default)]
pub(crate) struct PartitionList {
    length: usize,
}

impl PartitionList {
    const MAX_LENGTH: usize = 4;

    /// Writes the name of a partition and a space. Returns false if the list is full; the caller must stop then.
    pub(crate) fn add(&mut self, partition: &PartitionView, names: &NameTable, out: &mut String) -> bool {
        out.push_str(if self.length == 0 { " (" } else { ", " });
        if self.length == PartitionList::MAX_LENGTH {
            out.push_str("...");
            return false;
        }
        self.length += 1;
        partition.write_name(names, out);
        out.push(' ');
        true
    }

    /// Ends the list.
    pub(crate) fn finish(self, out: &mut String) {
        if self.length > 0 {
            out.push(')');
        }
    }
}

/// The records in all partitions of a message.
pub(crate) struct RecordTotals {
    /// The size on the wire, in bytes.
    pub(crate) bytes: u64,
    /// The numbers of records; `None` unless they are known for all partitions.
    pub(crate) tally: Option<RecordTally>,
}

/// Counts the records in the field `records` of a partition. Returns `None` if their number is not known.
pub(crate) fn tally_of(partition: &StructView, records: u16) -> Option<RecordTally> {
    RecordTally::from_headers(partition.bytes_field(records)?.captured)
}

impl PartitionFields {
    /// The fields of a message that has the most common names for them. `names` is as in [`PartitionFields::names`].
    pub(crate) const fn standard(message: &MessageSpec, names: &'static [u16]) -> PartitionFields {
        PartitionFields {
            topics: message.ord("Topics"),
            names,
            partitions: message.ord("Topics.Topic.Partitions"),
            index: message.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
        }
    }

    /// Iterates over the partitions of all topics in a message.
    pub(crate) fn all<'a>(&self, view: &StructView<'a>) -> impl Iterator<Item = PartitionView<'a>> {
        view.structs(self.topics).flat_map(move |topic| {
            topic.structs(self.partitions).map(move |view| PartitionView {
                topic,
                name_fields: self.names,
                index_field: self.index,
                view,
            })
        })
    }

    /// The first partition of a message, or `None` if it has none.
    pub(crate) fn first<'a>(&self, view: &StructView<'a>) -> Option<PartitionView<'a>> {
        self.all(view).next()
    }

    /// Adds up the field `records` of all partitions of a message. Returns `None` if decoding has stopped before the last.
    pub(crate) fn totals(&self, view: &StructView, records: u16) -> Option<RecordTotals> {
        let mut totals = RecordTotals {
            bytes: 0,
            tally: Some(RecordTally::default()),
        };
        let mut partitions = 0;
        for batches in self
            .all(view)
            .filter_map(|partition| partition.view.bytes_field(records))
        {
            partitions += 1;
            totals.bytes += u64::from(batches.length);
            match (&mut totals.tally, RecordTally::from_headers(batches.captured)) {
                (Some(total), Some(tally)) => {
                    total.records += tally.records;
                    total.control_records += tally.control_records;
                }
                _ => totals.tally = None,
            }
        }

        let topics = view.structs(self.topics).filter(|topic| topic.has(self.partitions));
        let has_all_topics = topics.count() as u64 == phrases::array_length(view, self.topics);
        if has_all_topics && partitions == self.count(view) {
            Some(totals)
        } else {
            None
        }
    }

    /// The number of partitions in all topics of a message.
    pub(crate) fn count(&self, view: &StructView) -> u64 {
        view.structs(self.topics)
            .filter_map(|topic| topic.count(self.partitions))
            .map(|(n, _)| u64::from(n))
            .sum()
    }

    /// Writes `, orders-3` and returns that partition, so that the caller can add details. Returns `None` if the
    /// message has no partitions.
    pub(crate) fn write_first<'a>(
        &self,
        view: &StructView<'a>,
        names: &NameTable,
        out: &mut String,
    ) -> Option<StructView<'a>> {
        let first = self.first(view)?;
        out.push_str(", ");
        first.write_name(names, out);
        Some(first.view)
    }

    /// Writes the number of partitions after the first: ` and 4 more partitions`.
    pub(crate) fn write_more(&self, view: &StructView, out: &mut String) {
        phrases::write_and_more(self.count(view), "partition", "partitions", out);
    }
}

/// The first of a topic's name and id that is neither null nor empty.
pub(crate) fn topic_name<'a>(topic: &StructView<'a>, names: &[u16]) -> Option<FoundValue<'a>> {
    let is_set = |value: &FoundValue| match value.uuid() {
        Some(id) => id != [0; 16],
        None => value.text().is_some_and(|text| !text.is_empty()),
    };
    names.iter().filter_map(|ord| topic.find(*ord)).find(is_set)
}

/// Writes `, orders and 2 more topics`, for an array of structs with a name or an id.
pub(crate) fn write_topics(view: &StructView, topics: u16, name_fields: &[u16], names: &NameTable, out: &mut String) {
    let Some((count, _)) = view.count(topics) else { return };
    let Some(first) = view.structs(topics).next() else {
        return;
    };
    out.push_str(", ");
    let Some(name) = topic_name(&first, name_fields) else {
        phrases::write_count(count.into(), "topic", "topics", out);
        return;
    };
    phrases::write_topic(&name, names, out);
    phrases::write_and_more(count.into(), "topic", "topics", out);
}
