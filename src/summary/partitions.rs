//! Summaries of messages about partitions: the first partition and the number of others.

use super::generic::{write_id, write_partition};
use super::phrases;
use crate::bytes::tape::{FoundValue, StructView};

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
    /// The fields of the partition.
    pub(crate) view: StructView<'a>,
}

impl PartitionFields {
    /// The first partition of a message, or `None` if it has none.
    pub(crate) fn first<'a>(&self, view: &StructView<'a>) -> Option<PartitionView<'a>> {
        view.structs(self.topics).find_map(|topic| {
            Some(PartitionView {
                topic,
                view: topic.structs(self.partitions).next()?,
            })
        })
    }

    /// The number of partitions in all topics of a message.
    pub(crate) fn count(&self, view: &StructView) -> u64 {
        view.structs(self.topics)
            .filter_map(|topic| topic.count(self.partitions))
            .map(|(n, _)| u64::from(n))
            .sum()
    }

    /// Writes the name of a partition: `orders-3`.
    pub(crate) fn write(&self, partition: &PartitionView, out: &mut String) {
        let index = partition.view.int(self.index).unwrap_or(-1);
        write_partition(topic_name(&partition.topic, self.names), index, out);
    }

    /// Writes `, orders-3` and returns that partition, so that the caller can add details. Returns `None` if the
    /// message has no partitions.
    pub(crate) fn write_first<'a>(&self, view: &StructView<'a>, out: &mut String) -> Option<StructView<'a>> {
        let first = self.first(view)?;
        out.push_str(", ");
        self.write(&first, out);
        Some(first.view)
    }

    /// Writes the number of partitions after the first: ` and 4 more partitions`.
    pub(crate) fn write_more(&self, view: &StructView, out: &mut String) {
        phrases::write_and_more(self.count(view), "partition", "partitions", out);
    }
}

/// The first of a topic's name and id that is neither null nor empty.
fn topic_name<'a>(topic: &StructView<'a>, names: &[u16]) -> Option<FoundValue<'a>> {
    let is_set = |value: &FoundValue| match value.uuid() {
        Some(id) => id != [0; 16],
        None => value.text().is_some_and(|text| !text.is_empty()),
    };
    names.iter().filter_map(|ord| topic.find(*ord)).find(is_set)
}

/// Writes `, orders and 2 more topics`, for an array of structs with a name or an id.
pub(crate) fn write_topics(view: &StructView, topics: u16, names: &[u16], out: &mut String) {
    let Some((count, _)) = view.count(topics) else { return };
    let Some(first) = view.structs(topics).next() else {
        return;
    };
    out.push_str(", ");
    let Some(name) = topic_name(&first, names) else {
        phrases::write_count(count.into(), "topic", "topics", out);
        return;
    };
    match name.uuid() {
        Some(id) => write_id(id, out),
        None => phrases::write_short(name.text().unwrap_or_default(), out),
    }
    phrases::write_and_more(count.into(), "topic", "topics", out);
}
