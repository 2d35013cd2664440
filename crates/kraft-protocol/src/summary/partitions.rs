//! Summaries of messages about partitions: the first partition and the number of others.

use super::generic::{is_set, write_partition};
use super::phrases;
use crate::bytes::{BytesField, FoundValue};
use crate::decode::records::RecordTally;
use crate::util::NameTable;
use crate::views::{Array, PartitionOf, TopicView, View};

/// Writes the name of a partition: `orders-3`.
pub(crate) fn write_name<'a>(partition: &PartitionOf<'a, impl TopicView<'a>>, names: &NameTable, out: &mut String) {
    let topic = topic_name(partition.topic.name_and_id());
    write_partition(topic, partition.index().unwrap_or(-1).into(), names, out);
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
    pub(crate) fn add<'a>(
        &mut self,
        partition: &PartitionOf<'a, impl TopicView<'a>>,
        names: &NameTable,
        out: &mut String,
    ) -> bool {
        out.push_str(if self.length == 0 { " (" } else { ", " });
        if self.length == PartitionList::MAX_LENGTH {
            out.push_str("...");
            return false;
        }
        self.length += 1;
        write_name(partition, names, out);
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

/// Adds up the `records` of all partitions.
pub(crate) fn totals<'a, T: TopicView<'a>>(
    topics: Array<'a, T>,
    records: impl Fn(&T::Partition) -> Option<BytesField<'a>>,
) -> RecordTotals {
    let mut totals = RecordTotals {
        bytes: 0,
        tally: Some(RecordTally::default()),
    };
    for batches in topics.partitions().filter_map(|partition| records(&partition)) {
        totals.bytes += u64::from(batches.length);
        match (&mut totals.tally, RecordTally::from_headers(batches.captured)) {
            (Some(total), Some(tally)) => {
                total.records += tally.records;
                total.control_records += tally.control_records;
            }
            _ => totals.tally = None,
        }
    }
    totals
}

/// The declared number of partitions in all topics.
pub(crate) fn count<'a>(topics: Array<'a, impl TopicView<'a>>) -> u64 {
    topics.map(|topic| phrases::array_length(topic.partition_array())).sum()
}

/// Writes `, orders-3` and returns that partition, so that the caller can add details. Returns `None` if there are no
/// partitions.
pub(crate) fn write_first<'a, T: TopicView<'a>>(
    topics: Array<'a, T>,
    names: &NameTable,
    out: &mut String,
) -> Option<T::Partition> {
    let first = topics.partitions().next()?;
    out.push_str(", ");
    write_name(&first, names, out);
    Some(*first)
}

/// Writes the number of partitions after the first: ` and 4 more partitions`.
pub(crate) fn write_more<'a>(topics: Array<'a, impl TopicView<'a>>, out: &mut String) {
    phrases::write_and_more(count(topics), "partition", "partitions", out);
}

/// The first of a topic's name and id that is neither null nor empty.
pub(crate) fn topic_name(name_and_id: [Option<FoundValue<'_>>; 2]) -> Option<FoundValue<'_>> {
    name_and_id.into_iter().flatten().find(is_set)
}

/// Writes `, orders and 2 more topics`, for an array of structs with a name or an id.
pub(crate) fn write_topics<'a, T: View<'a>>(
    mut topics: Array<'a, T>,
    name_and_id: impl Fn(T) -> [Option<FoundValue<'a>>; 2],
    names: &NameTable,
    out: &mut String,
) {
    let count = phrases::array_length(topics.clone());
    let Some(first) = topics.next() else {
        return;
    };
    out.push_str(", ");
    let Some(name) = topic_name(name_and_id(first)) else {
        phrases::write_count(count, "topic", "topics", out);
        return;
    };
    phrases::write_topic(&name, names, out);
    phrases::write_and_others(count, phrases::TOPICS, out, |out| {
        if let Some(second) = topics.next().and_then(|topic| topic_name(name_and_id(topic))) {
            phrases::write_topic(&second, names, out);
        }
    });
}
