//! Decodes the records of the metadata log (Kafka's `MetadataRecordSerde`), and skips those that nobody needs.

use super::decoder::{BatchDecoder, read_unsigned_varint, read_varint};
use super::fields;
use crate::bytes::{ByteRange, ByteReader, Fault, FieldId, FieldValue, HasReader, TapeEvent};
use crate::schema::messages::{
    BROKER_REGISTRATION_CHANGE_RECORD, FEATURE_LEVEL_RECORD, FENCE_BROKER_RECORD, REGISTER_BROKER_RECORD,
    REMOVE_TOPIC_RECORD, TOPIC_RECORD, UNFENCE_BROKER_RECORD, UNREGISTER_BROKER_RECORD, ZK_MIGRATION_STATE_RECORD,
};
use crate::schema::{self, MessageSpec};

/// The frame version of metadata records. Kafka's `AbstractApiMessageSerde` rejects all others.
const SUPPORTED_FRAME_VERSION: u32 = 1;

/// The metadata records that rules read. Partition records are not among them: there may be 100,000 in one message.
const READ_BY_RULES: [u16; 9] = [
    REMOVE_TOPIC_RECORD.id,
    REGISTER_BROKER_RECORD.id,
    BROKER_REGISTRATION_CHANGE_RECORD.id,
    FENCE_BROKER_RECORD.id,
    UNFENCE_BROKER_RECORD.id,
    UNREGISTER_BROKER_RECORD.id,
    FEATURE_LEVEL_RECORD.id,
    TOPIC_RECORD.id,
    ZK_MIGRATION_STATE_RECORD.id,
];

impl BatchDecoder<'_, '_> {
    /// Decodes a metadata record: frame version, type, version and fields. Returns false if the value does not start
    /// like one; the caller must then rewind the tape.
    pub(crate) fn decode_metadata_record(&mut self) -> bool {
        let node = self.tape.open(fields::METADATA_RECORD, self.reader.pos(), 0, 0);
        // Other frame versions may have type and version elsewhere.
        if self.decode_unsigned_varint(fields::METADATA_FRAME_VERSION) != Some(SUPPORTED_FRAME_VERSION) {
            return false;
        }
        let Some(record_type) = self.decode_unsigned_varint(fields::METADATA_TYPE) else {
            return false;
        };
        let Some(version) = self.decode_unsigned_varint(fields::METADATA_VERSION) else {
            return false;
        };

        if let Some(message) = metadata_record_spec(record_type, version) {
            self.decode_fields(message, version as i16);
        } else {
            let fault = Fault::UnknownRecord {
                kind: record_type,
                version,
            };
            self.tape
                .add_fault(fields::METADATA_TYPE, self.reader.pos(), self.reader.remaining(), fault);
        }
        self.add_rest(fields::REST);
        self.tape.close(node, self.reader.pos());
        true
    }

    fn decode_unsigned_varint(&mut self, id: FieldId) -> Option<u32> {
        let at = self.reader.pos();
        let value = read_unsigned_varint(&mut self.reader).ok()?;
        self.tape
            .leaf(id, at, self.reader.pos() - at, FieldValue::Int(value.into()));
        Some(value)
    }

    /// Skips a record of the metadata log that no rule reads, and adds only its type. Returns false, and reads nothing,
    /// if the record is needed or looks unusual.
    pub(super) fn try_skip_metadata_record(&mut self) -> bool {
        let mut reader = self.reader;
        let Some((record_type, range)) = skip_record(&mut reader) else {
            return false;
        };
        self.reader = reader;
        self.tape.leaf(
            fields::METADATA_TYPE,
            range.at,
            range.len,
            FieldValue::Int(record_type.into()),
        );
        true
    }

    /// Removes the record that starts at `first_event` from the tape, unless it has a fault or a rule reads it. The
    /// type of a metadata record stays.
    pub(super) fn discard_record_if_unused(&mut self, first_event: usize) {
        let mut type_leaf = None;
        for event in &self.tape.events()[first_event..] {
            match *event {
                TapeEvent::Fault { .. } => return,
                TapeEvent::Open { field, .. } if field.is_root() && READ_BY_RULES.contains(&field.message) => return,
                TapeEvent::Leaf {
                    field: fields::METADATA_TYPE,
                    at,
                    len,
                    value,
                } => {
                    type_leaf = Some((ByteRange { at, len }, value));
                }
                _ => {}
            }
        }

        self.tape.rewind(first_event);
        if let Some((range, value)) = type_leaf {
            self.tape.leaf(fields::METADATA_TYPE, range.at, range.len, value);
        }
    }
}

/// The schema of a metadata record, or `None` if its type or version is unknown.
pub(super) fn metadata_record_spec(record_type: u32, version: u32) -> Option<&'static MessageSpec> {
    let message = schema::metadata_record(i16::try_from(record_type).ok()?)?;
    let version = i16::try_from(version).ok()?;
    if message.versions.contains(version) {
        Some(message)
    } else {
        None
    }
}

/// Moves `reader` past a record of the metadata log, and returns its type and the bytes of that type. Returns `None` if
/// rules read the record, or if it may have a fault.
fn skip_record(reader: &mut ByteReader) -> Option<(u32, ByteRange)> {
    let length = u32::try_from(read_varint(reader).ok()?).ok()?;
    if length > reader.remaining() {
        return None;
    }
    reader.with_limit(length, skip_record_body)
}

/// Does the work of [`skip_record`] on a reader that is limited to the record.
fn skip_record_body(reader: &mut ByteReader) -> Option<(u32, ByteRange)> {
    let [_attributes] = reader.array().ok()?;
    let _timestamp_delta = reader.varlong().ok()?;
    let _offset_delta = read_varint(reader).ok()?;
    let key_length = read_varint(reader).ok()?;
    let value_length = read_varint(reader).ok()?;

    // Kafka writes a null key, and after the value a single byte: the number of headers, which is 0.
    let ends_without_headers =
        i64::from(value_length) + 1 == i64::from(reader.remaining()) && reader.rest().last() == Some(&0);
    if key_length != -1 || !ends_without_headers {
        return None;
    }
    if read_unsigned_varint(reader).ok()? != SUPPORTED_FRAME_VERSION {
        return None;
    }

    let at = reader.pos();
    let record_type = read_unsigned_varint(reader).ok()?;
    let type_range = ByteRange {
        at,
        len: reader.pos() - at,
    };
    let version = read_unsigned_varint(reader).ok()?;
    let message = metadata_record_spec(record_type, version)?;
    if READ_BY_RULES.contains(&message.id) {
        return None;
    }

    reader.bytes(u64::from(reader.remaining())).ok()?;
    Some((record_type, type_range))
}
