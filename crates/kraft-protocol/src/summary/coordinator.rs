//! Summaries of the records in `__consumer_offsets`, `__transaction_state` and `__share_group_state`.
//!
//! Fields are selected by their names in Kafka's definitions, so a new record type gets a summary, too.

use std::fmt::Write;

use super::generic::write_partition;
use super::partition_sets::write_partitions_of;
use super::phrases::{self, write_short};
use crate::bytes::{FieldValue, StructView, TapeEvent};
use crate::decode::records::RECORD_VALUE;
use crate::schema::{CoordinatorRecordType, CoordinatorTopic, FieldSpec, FieldType, MessageSpec};
use crate::util::NameTable;

/// How a field appears in a summary.
#[derive(Clone, Copy)]
enum SummaryPart {
    /// A number or string after this label. A number with a name needs no label.
    Labeled(&'static str),
    /// A partition number, after its topic.
    Partition,
    /// The length of an array, with the singular and plural of its elements.
    Count(&'static str, &'static str),
    /// The first elements of an array after this label, or `no` and the label.
    List(&'static str),
    /// Like `List`, but nothing for an empty array.
    ListIfAny(&'static str),
}

/// The top-level fields of keys and values that are in the summary.
const PARTS: &[(&str, SummaryPart)] = &[
    // Keys.
    ("Group", SummaryPart::Labeled("group")),
    ("GroupId", SummaryPart::Labeled("group")),
    ("MemberId", SummaryPart::Labeled("member")),
    ("TransactionalId", SummaryPart::Labeled("transaction")),
    ("RegularExpression", SummaryPart::Labeled("regex")),
    ("Partition", SummaryPart::Partition),
    // Groups.
    ("Offset", SummaryPart::Labeled("committed offset")),
    ("Generation", SummaryPart::Labeled("generation")),
    ("Protocol", SummaryPart::Labeled("protocol")),
    ("Members", SummaryPart::Count("member", "members")),
    ("Epoch", SummaryPart::Labeled("epoch")),
    ("AssignmentEpoch", SummaryPart::Labeled("epoch")),
    ("MemberEpoch", SummaryPart::Labeled("epoch")),
    ("State", SummaryPart::Labeled("state")),
    ("ClientId", SummaryPart::Labeled("client")),
    ("SubscribedTopicNames", SummaryPart::ListIfAny("topics")),
    ("SubscribedTopicRegex", SummaryPart::Labeled("regex")),
    ("Topics", SummaryPart::List("topics")),
    ("TopicPartitions", SummaryPart::List("partitions")),
    ("AssignedPartitions", SummaryPart::List("partitions")),
    ("PartitionsPendingRevocation", SummaryPart::ListIfAny("revoking")),
    ("InitializingTopics", SummaryPart::ListIfAny("initializing")),
    ("InitializedTopics", SummaryPart::ListIfAny("initialized")),
    ("DeletingTopics", SummaryPart::ListIfAny("deleting")),
    ("ActiveTasks", SummaryPart::List("active tasks")),
    ("StandbyTasks", SummaryPart::ListIfAny("standby tasks")),
    ("ActiveTasksPendingRevocation", SummaryPart::ListIfAny("revoking")),
    ("Subtopologies", SummaryPart::Count("subtopology", "subtopologies")),
    // Transactions.
    ("ProducerId", SummaryPart::Labeled("producer")),
    ("ProducerEpoch", SummaryPart::Labeled("epoch")),
    ("TransactionStatus", SummaryPart::Labeled("status")),
    ("TransactionPartitions", SummaryPart::ListIfAny("partitions")),
    // The partitions of share groups.
    ("StartOffset", SummaryPart::Labeled("start offset")),
    ("StateBatches", SummaryPart::Count("state batch", "state batches")),
];

/// The maximum number of elements of an array in a summary.
const MAX_ELEMENTS: usize = 3;

/// The type of a record, if `event` is the type in a decoded key.
pub(super) fn record_type_of(event: &TapeEvent) -> Option<&'static CoordinatorRecordType> {
    let TapeEvent::Leaf {
        field,
        value: FieldValue::Int(number),
        ..
    } = *event
    else {
        return None;
    };
    let topic = CoordinatorTopic::of_field(field)?;
    if field != topic.framing().record_type {
        return None;
    }
    topic.record_type(number)
}

/// Summarizes a record, or only its key: `OffsetCommit: group billing, orders-0, committed offset 3`. Returns false,
/// and writes nothing, if `view` does not contain a decoded key.
pub(super) fn write_record(view: &StructView, names: &NameTable, out: &mut String) -> bool {
    let Some(record_type) = view.events().iter().find_map(record_type_of) else {
        return false;
    };
    out.push_str(record_type.name);
    let undecoded_value = view.events().iter().find_map(|event| match *event {
        TapeEvent::Leaf {
            field: RECORD_VALUE,
            value,
            ..
        } => Some(value),
        _ => None,
    });
    if undecoded_value == Some(FieldValue::Null) {
        out.push_str(" tombstone");
    }

    let start = out.len();
    for message in [record_type.key, record_type.value] {
        if let Some(view) = StructView::nested(view.events(), view.pdu(), message.id) {
            let mut writer = CoordinatorSummary {
                message,
                view,
                names,
                out,
            };
            writer.write_fields();
        }
    }
    if undecoded_value.is_some_and(|value| value != FieldValue::Null) {
        out.push_str(", value not decoded");
    }
    // Each part starts with a comma.
    if out.len() > start {
        out.replace_range(start..=start, ":");
    }
    true
}

/// Writes the summary of a key or value.
struct CoordinatorSummary<'v, 'o> {
    message: &'static MessageSpec,
    view: StructView<'v>,
    names: &'o NameTable,
    out: &'o mut String,
}

impl CoordinatorSummary<'_, '_> {
    fn write_fields(&mut self) {
        for (ord, field) in self.message.root.children_with_ords(0) {
            let Some(&(_, part)) = PARTS.iter().find(|(name, _)| *name == field.name) else {
                continue;
            };
            let count = self.view.count(ord).map_or(0, u64::from);
            match part {
                SummaryPart::Labeled(label) => self.write_labeled(label, field, ord),
                SummaryPart::Partition => self.write_partition(ord),
                SummaryPart::Count(singular, plural) => {
                    self.out.push_str(", ");
                    phrases::write_count(count, singular, plural, self.out);
                }
                SummaryPart::List(label) if count == 0 => self.out.extend([", no ", label]),
                SummaryPart::ListIfAny(_) if count == 0 => {}
                SummaryPart::List(label) | SummaryPart::ListIfAny(label) => {
                    self.out.extend([", ", label, " "]);
                    self.write_elements(field, ord, count);
                }
            }
        }
    }

    /// Writes `, generation 3` or `, Ongoing`. Writes nothing for null and empty strings, and for negative numbers.
    fn write_labeled(&mut self, label: &str, field: &FieldSpec, ord: u16) {
        if let Some(text @ [_, ..]) = self.view.text(ord) {
            self.out.extend([", ", label, " "]);
            write_short(text, self.out);
            return;
        }
        let Some(number) = self.view.int(ord) else { return };
        match field.names.name_of(number) {
            Some(name) => self.out.extend([", ", name]),
            None => phrases::write_number(label, Some(number), self.out),
        }
    }

    /// Writes `, orders-0`. The topic is the field before the partition.
    fn write_partition(&mut self, ord: u16) {
        let (Some(topic), Some(partition)) = (self.view.find(ord - 1), self.view.int(ord)) else {
            return;
        };
        self.out.push_str(", ");
        write_partition(Some(topic), partition, self.names, self.out);
    }

    /// Writes `orders [0-1], returns [0]` or `orders, returns, refunds and 2 more`.
    fn write_elements(&mut self, array: &FieldSpec, ord: u16, count: u64) {
        let view = self.view;
        let FieldType::Array(element) = array.kind else { return };
        let mut separator = "";
        if matches!(element.kind, FieldType::Struct(_)) {
            for each in view.structs(ord).take(MAX_ELEMENTS) {
                self.out.push_str(separator);
                self.write_name_and_partitions(&each);
                separator = ", ";
            }
        } else {
            for each in view.values(ord).take(MAX_ELEMENTS) {
                self.out.push_str(separator);
                phrases::write_topic(&each, self.names, self.out);
                separator = ", ";
            }
        }
        if let Some(more @ 1..) = count.checked_sub(MAX_ELEMENTS as u64) {
            let _ = write!(self.out, " and {more} more");
        }
    }

    /// Writes a struct with a topic or subtopology, and its partitions if it lists any: `orders [0-1]`.
    fn write_name_and_partitions(&mut self, element: &StructView) {
        let text = element.leaves().find(|(_, leaf)| leaf.text().is_some());
        if let Some((_, name)) = text.or_else(|| element.leaves().next()) {
            phrases::write_topic(&name, self.names, self.out);
        }
        write_partitions_of(element, self.out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::FIELDS;

    #[test]
    fn each_listed_name_is_a_field() {
        for (name, _) in PARTS {
            assert!(FIELDS.iter().any(|field| field.name == *name), "{name}");
        }
    }
}
