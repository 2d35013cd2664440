//! Summaries of record batches, records, metadata records and control records.

use std::fmt::Write;

use smallvec::SmallVec;

use super::batches::{EntryContent, batch_offsets, write_offsets};
use super::phrases::{self, write_short};
use super::{coordinator, metadata_records};
use crate::bytes::{FieldId, FieldValue, FoundValue, StructView, TapeEvent};
use crate::decode::records::{BASE_OFFSET, CONTROL_TYPE, METADATA_TYPE};
use crate::decode::schema_registry::{Framing, SchemaHeaders, SchemaId, find_schema, json_payload, schema_id};
use crate::schema::values::{self, enum_name};
use crate::schema::{self, CoordinatorTopic, MessageSpec};
use crate::util::NameTable;
use crate::util::text::{is_printable, truncate_utf8, write_number, write_text};
use crate::views::batches::{Record, RecordBatch, RecordHeader};
use crate::views::control_records::ControlRecord;
use crate::views::message_sets::RecordSet;
use crate::views::metadata_records::MetadataRecord;
use crate::views::{EndTxnMarker, KRaftVersionRecord, LeaderChangeMessage, SnapshotHeaderRecord, View, VotersRecord};

/// The maximum number of bytes of a value that are shown as text.
const MAX_TEXT_LENGTH: usize = 100;

/// Writes the whole text of a record-related tree item, including its title. Returns false, and writes nothing, for any
/// other struct. `is_produced` is whether it is in a Produce request. `names` provides the names of topic ids.
pub fn write_item(id: FieldId, view: &StructView, is_produced: bool, names: &NameTable, out: &mut String) -> bool {
    write_decoded_item(id, view, is_produced, names, &mut |_, _| None, out)
}

/// The first bytes of the JSON of a key or value, which are more than a label shows.
pub type JsonStart = SmallVec<u8, 128>;

/// Decodes the bytes of a value, or of a key if the flag is set. Returns `None` if there is no schema that fits.
pub type PayloadDecoder<'a> = &'a mut dyn FnMut(&[u8], bool) -> Option<JsonStart>;

/// Like [`write_item`], but the line of a record shows what `decode` makes of its key and value.
pub fn write_decoded_item(
    id: FieldId,
    view: &StructView,
    is_produced: bool,
    names: &NameTable,
    decode: PayloadDecoder,
    out: &mut String,
) -> bool {
    if let Some(batch) = view.cast::<RecordBatch>() {
        write_batch(batch, is_produced, out);
    } else if let Some(record) = view.cast::<Record>() {
        write_record(record, names, decode, out);
    } else if let Some(header) = view.cast::<RecordHeader>() {
        write_header(header, out);
    } else if let Some(set) = view.cast::<RecordSet>() {
        write_legacy_message(set, decode, out);
    } else if let Some(metadata) = view.cast::<MetadataRecord>() {
        write_metadata_record(metadata, names, out);
    } else if let Some(control) = view.cast::<ControlRecord>() {
        write_control_record(control, out);
    } else if CoordinatorTopic::of_field(id).is_some() {
        return coordinator::write_record(view, names, out);
    } else {
        return false;
    }
    true
}

/// Writes `Record Batch: offsets 4000 to 4011, 12 records (RegisterBroker, 11 Partition)`. A compressed batch continues
/// with `, gzip, 1234 bytes uncompressed`.
fn write_batch(batch: RecordBatch, is_produced: bool, out: &mut String) {
    out.push_str("Record Batch");
    let mut separator = ": ";
    if let Some(offsets) = batch_offsets(batch, is_produced) {
        out.push_str(separator);
        write_offsets(offsets, out);
        separator = ", ";
    }
    let Some(count) = batch.records().declared_len() else {
        return;
    };
    out.push_str(separator);
    phrases::write_count(count.into(), "record", "records", out);
    write_record_types(batch.untyped().events(), out);
    if let Some(codec @ 1..) = batch.compression() {
        write_compression(codec, batch.uncompressed_size(), out);
    }
    phrases::write_flag(batch.is_transactional(), "transactional", out);
}

/// Writes `, gzip, 1234 bytes uncompressed`.
fn write_compression(codec: i8, uncompressed_size: Option<i32>, out: &mut String) {
    let _ = match enum_name(values::COMPRESSION_TYPES, codec) {
        Some(name) => write!(out, ", {name}"),
        None => write!(out, ", codec {codec}"),
    };
    if let Some(size) = uncompressed_size {
        let _ = write!(out, ", {size} bytes uncompressed");
    }
}

/// The maximum number of record types that are listed. All others are counted together.
const MAX_RECORD_TYPES: usize = 4;

/// The type of a record.
#[derive(Clone, Copy, PartialEq)]
enum RecordKind {
    Metadata(i64),
    Control(i64),
    /// A record of a coordinator, with the name of its type.
    Coordinator(&'static str),
}

impl RecordKind {
    fn from_event(event: &TapeEvent) -> Option<RecordKind> {
        match *event {
            TapeEvent::Leaf {
                field: METADATA_TYPE,
                value: FieldValue::Int(kind),
                ..
            } => Some(RecordKind::Metadata(kind)),
            TapeEvent::Leaf {
                field: CONTROL_TYPE,
                value: FieldValue::Int(kind),
                ..
            } => Some(RecordKind::Control(kind)),
            _ => coordinator::record_type_of(event).map(|record_type| RecordKind::Coordinator(record_type.name)),
        }
    }

    fn write(self, out: &mut String) {
        let name = match self {
            RecordKind::Metadata(kind) => i16::try_from(kind)
                .ok()
                .and_then(schema::metadata_record)
                .map(short_name)
                .ok_or(kind),
            RecordKind::Control(kind) => enum_name(values::CONTROL_RECORDS, kind).ok_or(kind),
            RecordKind::Coordinator(name) => Ok(name),
        };
        let _ = match name {
            Ok(name) => write!(out, "{name}"),
            Err(number) => write!(out, "type {number}"),
        };
    }
}

fn short_name(message: &'static MessageSpec) -> &'static str {
    message.name().strip_suffix("Record").unwrap_or(message.name())
}

/// Writes the types of the metadata, coordinator or control records in these events: ` (RegisterBroker, 11
/// Partition)`. Writes nothing if there are none.
fn write_record_types(events: &[TapeEvent], out: &mut String) {
    let mut counts: [Option<(RecordKind, u32)>; MAX_RECORD_TYPES] = [None; MAX_RECORD_TYPES];
    let mut others = 0;
    for kind in events.iter().filter_map(RecordKind::from_event) {
        let slot = counts
            .iter_mut()
            .find(|slot| slot.is_none_or(|(counted, _)| counted == kind));
        match slot {
            Some(Some((_, count))) => *count += 1,
            Some(free_slot) => *free_slot = Some((kind, 1)),
            None => others += 1,
        }
    }
    if counts[0].is_none() {
        return;
    }

    let mut separator = " (";
    for (kind, count) in counts.into_iter().flatten() {
        out.push_str(separator);
        if count > 1 {
            write_number(count, out);
            out.push(' ');
        }
        kind.write(out);
        separator = ", ";
    }
    if others > 0 {
        out.push_str(", ");
        phrases::write_count(others, "other", "others", out);
    }
    out.push(')');
}

/// Writes the number and types of the metadata or control records in a view: `: 12 records (RegisterBroker, 11
/// Partition)`. Returns whether it has written anything.
pub(crate) fn write_count_and_types(view: &StructView, out: &mut String) -> bool {
    let mut count = 0;
    for kind in view.events().iter().filter_map(RecordKind::from_event) {
        // Transaction markers and coordinator records show that this is not the metadata log. The records of other
        // topics are not always decoded, so they cannot be counted here.
        if matches!(kind, RecordKind::Control(0 | 1) | RecordKind::Coordinator(_)) {
            return false;
        }
        count += 1;
    }
    if count == 0 {
        return false;
    }
    out.push_str(": ");
    phrases::write_count(count, "record", "records", out);
    write_record_types(view.events(), out);
    true
}

/// Like [`write_count_and_types`], with the first offset before: ` from 4000: 12 records (RegisterBroker, 11
/// Partition)`.
pub(crate) fn write_offset_and_types(view: &StructView, out: &mut String) -> bool {
    let first_offset = view.events().iter().find_map(|event| match *event {
        TapeEvent::Leaf {
            field: BASE_OFFSET,
            value: FieldValue::Int(offset),
            ..
        } => Some(offset),
        _ => None,
    });
    let original_length = out.len();
    if let Some(offset) = first_offset {
        let _ = write!(out, " from {offset}");
    }
    let has_records = write_count_and_types(view, out);
    if !has_records {
        out.truncate(original_length);
    }
    has_records
}

/// Writes `Record: offset 4003, key "k1", 2 bytes: v1`, or the decoded content of a record that Kafka has written. A
/// produced record whose offset is not known has its offset delta instead.
fn write_record(record: Record, names: &NameTable, decode: PayloadDecoder, out: &mut String) {
    out.push_str("Record");
    let _ = match (record.offset(), record.offset_delta()) {
        (Some(offset), _) => write!(out, ": offset {offset}"),
        (None, Some(delta)) => write!(out, ": offset delta {delta}"),
        (None, None) => Ok(()),
    };
    write_record_content(record, names, decode, out);
}

/// Writes `, key "k1", 2 bytes: v1`, or the decoded content of a record that Kafka has written.
pub fn write_record_content(record: Record, names: &NameTable, decode: PayloadDecoder, out: &mut String) {
    if let Some(metadata) = record.find_nested::<MetadataRecord>() {
        out.push_str(", ");
        write_metadata_record(metadata, names, out);
        return;
    }
    if let Some(control) = record.find_nested::<ControlRecord>() {
        out.push_str(", ");
        write_control_record(control, out);
        write_control_value(record.untyped(), out);
        return;
    }
    if record.key_content().is_some() {
        out.push_str(", ");
        coordinator::write_record(&record.untyped(), names, out);
        return;
    }
    write_key_and_value(record.key(), record.value(), decode, out);
}

/// Writes `Record Header: content-type = application/json`.
fn write_header(header: RecordHeader, out: &mut String) {
    out.push_str("Record Header: ");
    write_short(header.key().unwrap_or_default(), out);
    let Some(value) = header.value() else { return };
    out.push_str(" = ");
    if value.value == FieldValue::Null {
        out.push_str("null");
        return;
    }
    match printable_prefix(value.payload()) {
        Some(text) => write_short(text.as_bytes(), out),
        None => phrases::write_count(value.size() as u64, "byte", "bytes", out),
    }
}

/// Writes `, key "k1", 5 bytes: hello`. Of a secret, only the size is shown.
fn write_key_and_value(key: Option<FoundValue>, value: Option<FoundValue>, decode: PayloadDecoder, out: &mut String) {
    let mut decoded = |payload: FoundValue, is_key| match payload.value {
        FieldValue::Bytes { .. } => decode(payload.payload(), is_key),
        _ => None,
    };
    if let Some(key) = key.filter(|key| key.value != FieldValue::Null) {
        let bytes = key.payload();
        if let Some(json) = decoded(key, true) {
            out.push_str(", key ");
            write_start(&json, out);
        } else if let Some(text) = printable_prefix(bytes) {
            out.push_str(", key \"");
            write_text(text.as_bytes(), out);
            out.push_str(if text.len() < bytes.len() { "...\"" } else { "\"" });
        } else {
            let _ = write!(out, ", key of {} bytes", key.size());
            if let Some((id, _)) = split_clear_prefix(bytes) {
                let _ = write!(out, " with schema {id}");
            }
        }
    }
    match value {
        // A tombstone: in a compacted topic, it deletes the key.
        Some(FoundValue {
            value: FieldValue::Null,
            ..
        }) => out.push_str(", no value"),
        Some(value) => {
            out.push_str(", ");
            phrases::write_count(value.size() as u64, "byte", "bytes", out);
            write_value_start(decoded(value, false).as_deref().unwrap_or(value.payload()), out);
        }
        None => {}
    }
}

/// Writes `: hello`, or `, schema 3: \x02abc`. Writes nothing without bytes.
fn write_value_start(value: &[u8], out: &mut String) {
    let mut content = json_payload(value);
    if let Some((id, data)) = split_clear_prefix(content) {
        let _ = write!(out, ", schema {id}");
        content = data;
    }
    if !content.is_empty() {
        out.push_str(": ");
        write_start(content, out);
    }
}

/// The schema id at the start of a key or value, and the bytes after it. Returns `None` if it may be something else.
fn split_clear_prefix(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    let framed = find_schema(bytes, &SchemaHeaders::none(false))?;
    let is_clear = match framed.framing {
        Framing::Prefix => schema_id(bytes).is_some(),
        _ => framed.is_clear,
    };
    if is_clear {
        Some((framed.id?, framed.data))
    } else {
        None
    }
}

/// Writes the start of some bytes: `{"id":7...`, or `\x00\x01abc` if they are not text.
fn write_start(value: &[u8], out: &mut String) {
    // A label has 240 bytes, which the value shares with the key.
    const MAX_TEXT: usize = 60;
    const MAX_BINARY: usize = 15;

    let start;
    if printable_prefix(value).is_some() {
        start = truncate_utf8(value, MAX_TEXT);
        write_text(start, out);
    } else {
        start = &value[..value.len().min(MAX_BINARY)];
        let _ = write!(out, "{}", start.escape_ascii());
    }
    if start.len() < value.len() {
        out.push_str("...");
    }
}

/// Up to 100 bytes as a string. Returns `None` if they are empty or not printable UTF-8.
pub fn printable_prefix(bytes: &[u8]) -> Option<&str> {
    // The limit may be in the middle of a character.
    let prefix = &bytes[..bytes.len().min(MAX_TEXT_LENGTH)];
    let text = match std::str::from_utf8(prefix) {
        Ok(text) => text,
        Err(error) if error.error_len().is_none() && prefix.len() < bytes.len() => {
            std::str::from_utf8(&prefix[..error.valid_up_to()]).ok()?
        }
        Err(_) => return None,
    };
    if text.is_empty() || !is_printable(text) {
        return None;
    }
    Some(text)
}

/// Writes a message of magic 0 or 1: `Record Set: offset 7, key "k1", 2 bytes: v1`. If it wraps compressed messages: `Record
/// Set: offsets 5 to 7, 3 records, gzip, 1234 bytes uncompressed`.
fn write_legacy_message(set: RecordSet, decode: PayloadDecoder, out: &mut String) {
    out.push_str("Record Set");
    let start = out.len();
    if let Some(codec @ 1..) = set.compression() {
        if let Some(content) = EntryContent::of_legacy_message(set) {
            if let Some(offsets) = content.offsets {
                out.push_str(", ");
                write_offsets(offsets, out);
            }
            out.push_str(", ");
            phrases::write_count(content.records, "record", "records", out);
        }
        write_compression(codec, set.uncompressed_size(), out);
    } else {
        phrases::write_number("offset", set.record_offset(), out);
        write_key_and_value(set.key(), set.value(), decode, out);
    }
    // All parts start with a comma, but a colon follows the title.
    if out.len() > start {
        out.replace_range(start..=start, ":");
    }
}

/// Writes the type of a control record: `LEADER_CHANGE`.
fn write_control_record(control: ControlRecord, out: &mut String) {
    match control.r#type() {
        Some(kind) => RecordKind::Control(kind.into()).write(out),
        None => out.push_str("Control Record"),
    }
}

/// Writes the value of a control record: `, leader 1, voters [1, 2, 3]`.
pub(super) fn write_control_value(record: StructView, out: &mut String) {
    if let Some(change) = record.find_nested::<LeaderChangeMessage>() {
        phrases::write_number("leader", change.leader_id(), out);
        write_voters(change.voters().filter_map(|voter| voter.voter_id()), out);
    } else if let Some(header) = record.find_nested::<SnapshotHeaderRecord>() {
        let timestamp = header.last_contained_log_timestamp().unwrap_or(-1);
        let _ = write!(out, ", last timestamp {timestamp}");
    } else if let Some(version) = record.find_nested::<KRaftVersionRecord>() {
        phrases::write_number("kraft.version", version.kraft_version(), out);
    } else if let Some(set) = record.find_nested::<VotersRecord>() {
        write_voters(set.voters().filter_map(|voter| voter.voter_id()), out);
    } else if let Some(marker) = record.find_nested::<EndTxnMarker>() {
        phrases::write_number("coordinator epoch", marker.coordinator_epoch(), out);
    }
}

fn write_voters(ids: impl Iterator<Item = i32>, out: &mut String) {
    out.push_str(", voters [");
    phrases::write_list(ids, out);
    out.push(']');
}

/// Writes `RegisterBrokerRecord: broker 3, epoch 6001, incarnation ...`.
fn write_metadata_record(metadata: MetadataRecord, names: &NameTable, out: &mut String) {
    let Some(kind) = metadata.r#type() else {
        out.push_str("Metadata Record");
        return;
    };
    let message = i16::try_from(kind).ok().and_then(schema::metadata_record);
    let Some(message) = message else {
        let _ = write!(out, "Metadata Record of unknown type {kind}");
        return;
    };
    out.push_str(message.name());
    let frame = metadata.untyped();
    let Some(view) = StructView::nested(frame.events(), frame.pdu(), message.id) else {
        let _ = write!(out, " of unknown version {}", metadata.version().map_or(-1, i64::from));
        return;
    };

    let original_length = out.len();
    out.push_str(": ");
    let start = out.len();
    metadata_records::write(view, names, out);
    // Most parts start with a comma, which is not needed after the colon.
    if out[start..].starts_with(", ") {
        out.replace_range(start..start + 2, "");
    }
    if out.len() == start {
        out.truncate(original_length);
    }
}
