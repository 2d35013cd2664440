//! What the packet list and the packet details show of a [row](kraft_protocol::decode::row), apart from its record.

use kraft_protocol::bytes::{FoundValue, TapeNodes};
use kraft_protocol::decode::records::RECORD;
use kraft_protocol::decode::row::RowOrigin;
use kraft_protocol::schema::FilterValue::{Int, Present, Text};
use kraft_protocol::schema::{FilterId, generated, header};
use kraft_protocol::summary::records::write_record_content;
use kraft_protocol::util::NameTable;
use kraft_protocol::util::text::{write_number, write_text};
use kraft_protocol::views::View;

use crate::field_sink::FieldSink;
use crate::field_sink::Visibility::{Hidden, Shown};

const CLIENT_ID: FilterId = FilterId::of(header::CLIENT_ID);
const BROKER_ID: FilterId = FilterId::named("kraft.broker_id");
const CLUSTER_ID: FilterId = FilterId::named("kraft.cluster_id");
const LEADER_EPOCH: FilterId = FilterId::named("kraft.record_batch.partition_leader_epoch");

/// A row whose record is on the tape.
#[derive(Clone, Copy, Debug)]
pub struct Row<'a> {
    /// Where the record comes from.
    pub origin: RowOrigin<'a>,
    /// The number of bytes at its end that the frame lacks.
    pub missing_bytes: u32,
}

impl<'a> Row<'a> {
    /// The name of the topic, if it is known.
    pub fn topic(&self) -> Option<FoundValue<'a>> {
        self.origin.topic.map(FoundValue::of_text)
    }

    /// Lists the fields of the origin.
    pub fn list_fields(&self, sink: &mut impl FieldSink) {
        let origin = &self.origin;
        let missing_bytes = Some(i64::from(self.missing_bytes)).filter(|count| *count > 0);
        let fields = [
            (generated::RECORD_SOURCE, origin.source.map(Text)),
            (generated::RECORD_FRAME, origin.frame.map(Int)),
            (generated::RECORD_BATCH_POSITION, origin.position.map(Int)),
            (generated::RECORD_DIRECTION, origin.direction.map(Text)),
            (CLIENT_ID, origin.client_id.map(Text)),
            (BROKER_ID, origin.broker.map(Int)),
            (CLUSTER_ID, origin.cluster.map(Text)),
            (FilterId::TOPIC, origin.topic.map(Text)),
            (generated::UUID, origin.topic_id.map(Text)),
            (FilterId::PARTITION, origin.partition.map(Int)),
            (LEADER_EPOCH, origin.leader_epoch.map(Int)),
            (FilterId::TRANSACTIONAL_ID, origin.transactional_id.map(Text)),
            (generated::RECORD_TRANSACTION, origin.transaction.map(Text)),
            (generated::RECORD_STATUS, origin.status.map(Text)),
            (generated::ERROR, origin.error.map(Int)),
            (generated::RECORD_OUTCOME, origin.outcome.map(Text)),
            (generated::RECORD_RESENT, origin.is_resent.then_some(Present)),
            (generated::SECRET, self.has_secret().then_some(Present)),
            (generated::RECORD_CUT, missing_bytes.map(Int)),
        ];
        for (filter, value) in fields {
            if let Some(value) = value {
                sink.offer(filter, Shown, || Some(value));
            }
        }
        if sink.wants(FilterId::TOPIC_PARTITION, Hidden)
            && let (Some(topic), Some(index)) = (origin.topic.or(origin.topic_id), origin.partition)
        {
            let name = [topic, b"-", itoa::Buffer::new().format(index).as_bytes()].concat();
            sink.add(FilterId::TOPIC_PARTITION, Hidden, Text(&name));
        }
    }

    const fn has_secret(&self) -> bool {
        self.origin.hides_key || self.origin.hides_value
    }

    /// Writes `[Lost] produce orders-3 no offset, NOT_ENOUGH_REPLICAS, frame 80, key "k1", 2 bytes: v1 (client shop)`.
    pub(crate) fn write_line(&self, nodes: TapeNodes, names: &NameTable, out: &mut String) {
        let origin = &self.origin;
        out.push_str(match origin.outcome.unwrap_or_default() {
            b"lost" => "[Lost] ",
            b"duplicated" => "[Duplicated] ",
            b"maybe_duplicated" => "[Maybe duplicated] ",
            b"unknown" => "[Outcome unknown] ",
            _ => "",
        });
        if self.missing_bytes > 0 {
            out.push_str("[Cut] ");
        }
        self.write_place(out);
        // The other outcomes are at the start of the line.
        let written = origin.outcome.filter(|outcome| *outcome == b"written");
        let failure = origin.status.filter(|status| *status != b"ok");
        let transaction = origin.transaction.filter(|end| Some(*end) != failure);
        for remark in [failure, written, transaction].into_iter().flatten() {
            out.push_str(", ");
            write_text(remark, out);
        }
        if origin.is_resent {
            out.push_str(", sent before");
        }
        if let Some(frame) = origin.frame {
            out.push_str(", frame ");
            write_number(frame, out);
        }

        if let Some(summary) = origin.summary {
            out.push_str(", ");
            return write_text(summary, out);
        }
        let node = nodes.fields().find(|node| node.id == RECORD);
        if let Some(record) = node.and_then(|node| node.view().cast()) {
            write_record_content(record, names, &mut |_, _| None, out);
        }
        if self.has_secret() {
            out.push_str(", secret not shown");
        }
        if let Some(client) = origin.client_id.filter(|id| !id.is_empty()) {
            out.push_str(" (client ");
            write_text(client, out);
            out.push(')');
        }
    }

    /// Writes `produce orders-3 offset 17`.
    fn write_place(&self, out: &mut String) {
        let origin = &self.origin;
        if let (Some(direction), false) = (origin.direction, origin.is_metadata) {
            write_text(direction, out);
            out.push(' ');
        }
        if let Some(topic) = origin.topic.or(origin.topic_id) {
            write_text(topic, out);
            if let Some(partition) = origin.partition {
                out.push('-');
                write_number(partition, out);
            }
            out.push(' ');
        }
        match origin.offset {
            Some(offset) => {
                out.push_str("offset ");
                write_number(offset, out);
            }
            None => out.push_str("no offset"),
        }
    }
}
