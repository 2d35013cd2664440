//! Writes sets of partitions in a short form: `orders [0-2, 5], payments [1]`.

use smallvec::SmallVec;

use super::phrases::{array_length, write_and_more, write_short, write_topic};
use crate::bytes::{FieldId, StructView, TapeEvent};
use crate::schema::{self, FilterId};
use crate::util::NameTable;
use crate::util::text::write_number;
use crate::views::{Array, PartitionSetEntry};

/// The maximum number of ranges that are listed for one topic.
const MAX_RANGES: usize = 8;
/// The maximum number of topics that are listed.
const MAX_TOPICS: usize = 4;

/// Writes numbers in ascending order, with ranges for consecutive ones: `[0-2, 5]`. Three dots stand for the rest.
pub(crate) fn write_indexes(indexes: impl Iterator<Item = i64>, out: &mut String) {
    let mut indexes: SmallVec<i64, 64> = indexes.collect();
    indexes.sort_unstable();
    indexes.dedup();

    out.push('[');
    for (position, range) in indexes.chunk_by(|a, b| a + 1 == *b).enumerate() {
        if position > 0 {
            out.push_str(", ");
        }
        if position == MAX_RANGES {
            out.push_str("...");
            break;
        }
        write_number(range[0], out);
        if let [_, .., last] = range {
            out.push('-');
            write_number(*last, out);
        }
    }
    out.push(']');
}

/// Writes ` [0-2, 5]` if a struct has a non-empty array of partitions: of their indexes, or of structs with one.
pub(crate) fn write_partitions_of(view: &StructView, out: &mut String) {
    let Some(&TapeEvent::Open { field, .. }) = view.events().first() else {
        return;
    };
    let is_index = |ord| {
        let field = schema::field(FieldId { ord, ..field });
        field.and_then(|field| field.filter) == Some(FilterId::PARTITION)
    };
    let index_in = |element: StructView| element.leaves().find(|(ord, _)| is_index(*ord))?.1.int();

    for (array, _) in view.arrays() {
        // The field after an array is its element.
        let has_plain_indexes = is_index(array + 1) && view.values(array).next().is_some();
        if has_plain_indexes {
            out.push(' ');
            write_indexes(view.values(array).filter_map(|index| index.int()), out);
            return;
        }
        if view.structs(array).next().and_then(index_in).is_some() {
            out.push(' ');
            write_indexes(view.structs(array).filter_map(index_in), out);
            return;
        }
    }
}

/// An array of topics with their partitions, as in an assignment.
pub(crate) struct PartitionSet<'a> {
    topics: Array<'a, PartitionSetEntry<'a>>,
}

impl<'a> PartitionSet<'a> {
    pub(crate) fn new<T>(topics: Array<'a, T>) -> Self
    where
        PartitionSetEntry<'a>: From<T>,
    {
        PartitionSet {
            topics: topics.into_common(),
        }
    }

    /// The number of partitions. Returns `None` if the array is null or absent.
    pub(crate) fn count(&self) -> Option<u64> {
        self.topics.declared_len()?;
        Some(self.topics.clone().map(|topic| array_length(topic.partitions())).sum())
    }

    /// Writes `orders [0-2], payments [1] and 3 more topics`, or `no partitions`.
    pub(crate) fn write(&self, names: &NameTable, out: &mut String) {
        let count = self.write_first_topics(out, |topic, out| {
            if let Some(name) = topic.topic_field().or(topic.topic_id_field()) {
                write_topic(&name, names, out);
            }
            out.push(' ');
        });
        if count == 0 {
            out.push_str("no partitions");
        }
        write_and_more((count + 1).saturating_sub(MAX_TOPICS) as u64, "topic", "topics", out);
    }

    /// Writes the tasks of Kafka Streams, which are named after subtopology and partition: `0_[0-2], 1_[1]`.
    pub(crate) fn write_tasks(&self, out: &mut String) {
        let count = self.write_first_topics(out, |subtopology, out| {
            write_short(subtopology.subtopology_id().unwrap_or_default(), out);
            out.push('_');
        });
        let more = (count + 1).saturating_sub(MAX_TOPICS) as u64;
        write_and_more(more, "subtopology", "subtopologies", out);
    }

    /// Writes the first topics that have partitions. Returns the number of all that do.
    fn write_first_topics(&self, out: &mut String, write_name: impl Fn(PartitionSetEntry, &mut String)) -> usize {
        let topics = self.topics.clone().filter(|topic| topic.partitions().next().is_some());
        for (position, topic) in topics.clone().take(MAX_TOPICS).enumerate() {
            if position > 0 {
                out.push_str(", ");
            }
            write_name(topic, out);
            write_indexes(topic.partitions().map(i64::from), out);
        }
        topics.count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(indexes: impl IntoIterator<Item = i64>) -> String {
        let mut out = String::new();
        write_indexes(indexes.into_iter(), &mut out);
        out
    }

    #[test]
    fn indexes_are_sorted_and_joined_into_ranges() {
        assert_eq!(written([5, 2, 0, 1, 1, 7, 8]), "[0-2, 5, 7-8]");
        assert_eq!(written(0..100_000), "[0-99999]");
        assert_eq!(written((0..100).step_by(2)), "[0, 2, 4, 6, 8, 10, 12, 14, ...]");
    }
}
