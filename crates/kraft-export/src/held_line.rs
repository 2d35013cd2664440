//! A line of `kraftshark messages` whose body another thread writes. The rest of a line depends on the state.

use std::io::{self, Write};
use std::sync::Arc;

use foldhash::HashMap;
use kraft_protocol::bytes::{FieldValue, Tape, TapeEvent, TapeNodes};
use kraft_protocol::decode::ForwardedMessage;
use kraft_protocol::schema::FilterValue;
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::util::NameTable;

use super::field_json::FieldWriter;
use super::json::JsonWriter;
use super::message_line::{LineBuffers, MessageLine};
use super::pool::{JobOutput, JobTurn, PoolWork};

type TopicTexts = HashMap<[u8; 16], Option<Arc<[u8]>>>;

/// A copy of all that the line of a message needs.
pub(crate) struct HeldLine {
    text: Vec<u8>,
    /// The position of the body in `text`.
    body_at: usize,
    body_id: Option<u16>,
    forwarded: Option<ForwardedMessage>,
    bytes: Vec<u8>,
    tape: Tape,
    names: TopicTexts,
}

impl HeldLine {
    /// The size of the text of most lines, without their bodies.
    const TEXT_BYTES: usize = 1000;
    /// If most lines are smaller, copying them takes as long as writing their bodies.
    pub(crate) const WORTHWHILE_SIZE: usize = 8 << 10;

    /// The memory that the copy of a line would take.
    pub(crate) fn size_of(line: &MessageLine) -> usize {
        HeldLine::TEXT_BYTES + line.pdu.captured.len() + line.tape.content_size()
    }

    pub(crate) fn new(line: &MessageLine, buffers: &mut LineBuffers) -> io::Result<HeldLine> {
        let mut text = Vec::with_capacity(HeldLine::TEXT_BYTES);
        let mut names = TopicTexts::default();
        let table = line.analysis.state().topic_names();
        add_topic_names(line.tape.nodes(line.pdu.captured), table, &mut names);
        Ok(HeldLine {
            body_at: line.write_without_body(buffers, &mut text)?,
            text,
            body_id: line.dissection.body.map(|body| body.id),
            forwarded: line.dissection.inner,
            bytes: line.pdu.captured.to_vec(),
            tape: line.tape.clone(),
            names,
        })
    }

    fn write(&self, buffer: &mut Vec<u8>, out: &mut dyn Write) -> io::Result<()> {
        let (start, end) = self.text.split_at(self.body_at);
        out.write_all(start)?;
        let writer = FieldWriter {
            topic_name: &|id| self.names.get(&id)?.clone(),
            forwarded: self.forwarded,
        };
        let mut json = JsonWriter::new(out, buffer);
        writer.write_part(self.tape.nodes(&self.bytes), |id| Some(id) == self.body_id, &mut json);
        json.pause()?;
        out.write_all(end)
    }
}

/// Looks up the topic ids in some fields, also in their records.
fn add_topic_names(nodes: TapeNodes, table: &NameTable, names: &mut TopicTexts) {
    let is_uuid = |event: &TapeEvent| {
        matches!(
            event,
            TapeEvent::Leaf {
                value: FieldValue::Uuid,
                ..
            }
        )
    };
    for field in nodes.fields() {
        if field.value == Some(FieldValue::Uuid) {
            if let (FilterValue::Uuid(id), ValueNames::TopicIds) = (field.filter_value(), field.spec().names) {
                names.entry(id).or_insert_with(|| table.topic_text(id));
            }
        } else if field.value.is_none() && field.events().iter().any(is_uuid) {
            add_topic_names(field.children(), table, names);
        }
    }
}

/// Writes held lines.
pub(crate) struct LineWork;

impl PoolWork for LineWork {
    type Item = HeldLine;
    type Message = ();

    fn run(&self, lines: Vec<HeldLine>, _: JobTurn, output: &mut JobOutput<()>) -> io::Result<()> {
        let mut buffer = Vec::new();
        for line in lines {
            line.write(&mut buffer, output)?;
        }
        Ok(())
    }
}
