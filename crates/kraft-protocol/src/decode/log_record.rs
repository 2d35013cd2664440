//! Decodes the records of the metadata log one at a time, so that a log of any size takes little memory.

use super::context::RecordsWanted;
use super::message::decode_with_context;
use super::records::{BatchDecoder, BatchHeader, RecordCursor, RecordFields, control_message};
use crate::bytes::{ByteReader, FieldNode, Tape, WorkBudget, is_sound};
use crate::schema::messages::END_TXN_MARKER;
use crate::schema::{self, MessageSpec};

/// A record of the metadata log: a metadata record, or a control record of the quorum.
#[derive(Clone, Copy)]
pub struct DecodedLogRecord<'a> {
    /// The definition of its type; `None` if that is unknown.
    pub message: Option<&'static MessageSpec>,
    /// Its fields, with the secrets hidden. `None` if the type or the version is unknown, or the bytes do not fit them.
    pub fields: Option<FieldNode<'a>>,
}

/// The type of a record in the metadata log; `None` if it is unknown.
pub fn log_record_type(record: &RecordFields, is_control: bool) -> Option<&'static MessageSpec> {
    if is_control {
        return control_message(control_type(record)?);
    }
    // A value starts with its frame version and its type. Each known one fits in a byte.
    match *record.value? {
        [1, record_type, ..] => schema::metadata_record(record_type.into()),
        _ => None,
    }
}

/// The key of a control record is a version and a type.
fn control_type(record: &RecordFields) -> Option<i16> {
    let [_, _, high, low] = *record.key?.first_chunk()?;
    Some(i16::from_be_bytes([high, low]))
}

/// Decodes a record of the metadata log onto `tape`.
pub fn decode_log_record<'a>(record: &RecordFields<'a>, is_control: bool, tape: &'a mut Tape) -> DecodedLogRecord<'a> {
    let message = log_record_type(record, is_control);
    let value = record.value.unwrap_or_default();
    tape.clear();
    let reader = ByteReader::from_slice(value);
    let mut decoder = BatchDecoder::new(reader, tape, RecordsWanted::All, true, decode_with_context);
    if !is_control {
        decoder.decode_metadata_record();
    } else if let Some(control_type) = control_type(record) {
        decoder.decode_control_value(control_type);
    }

    let mut nodes = tape.nodes(value);
    if !is_control && let Some(frame) = nodes.fields().next() {
        nodes = frame.children();
    }
    let is_whole = |node: &FieldNode| (node.range.at + node.range.len) as usize == value.len();
    let is_content = |node: &FieldNode| message.is_some_and(|message| node.id == message.field_id(0));
    let fields = nodes.fields().find(is_content);
    DecodedLogRecord {
        message,
        fields: fields.filter(|node| is_whole(node) && is_sound(node.events())),
    }
}

/// Calls `visit` for each record of a whole batch, with its offset. Returns `None` if a record cannot be read.
pub fn visit_log_records(
    batch: &BatchHeader,
    cursor: &mut RecordCursor,
    mut visit: impl FnMut(i64, &RecordFields),
) -> Option<()> {
    let mut budget = WorkBudget::of_message(batch.captured.len());
    cursor.visit(batch.captured, None, &mut budget, |record| {
        visit(record.offset?, &record.fields);
        Some(())
    })
}

/// Whether a whole batch can only be part of the metadata log or of one of its snapshots.
pub fn is_metadata_batch(batch: &BatchHeader) -> bool {
    let mut tape = Tape::new();
    let mut verdict = None;
    let result = visit_log_records(batch, &mut RecordCursor::default(), |_, record| {
        if verdict == Some(false) {
            return;
        }
        let decoded = decode_log_record(record, batch.is_control, &mut tape);
        let is_marker = decoded.message.is_some_and(|message| message.id == END_TXN_MARKER.id);
        verdict = Some(decoded.fields.is_some() && !is_marker && (batch.is_control || record.key.is_none()));
    });
    result.is_some() && verdict == Some(true)
}
