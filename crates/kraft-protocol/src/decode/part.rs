//! Decodes a part of a message without the message around it: batches, a record, a subscription or an assignment.

use super::connect;
use super::context::{DecodeContext, RecordsWanted};
use super::coordinator::CoordinatorDecoder;
use super::message::{add_undecoded, decode, decode_with_context};
use super::records::{
    BatchDecoder, BatchHeader, COMPRESSED_RECORDS, MetadataRecognizer, REST, may_contain_secret_record,
    recognize_topic, record_size,
};
use crate::bytes::{ByteReader, Fault, FieldId, FieldValue, Tape, TapeEvent};
use crate::decode::row::{RowError, RowOrigin};
use crate::schema::messages::VERSIONED;
use crate::schema::{CoordinatorTopic, MessageSpec, header};

const METADATA: MetadataRecognizer = MetadataRecognizer {
    decode_message: decode_with_context,
};

/// Decodes the length of the field that holds a part: an int32, or with `is_compact` a varint of the length plus one.
/// Returns that length, or `None` if it is cut off or null.
pub fn decode_part_length(reader: &mut ByteReader, is_compact: bool, tape: &mut Tape) -> Option<u32> {
    let at = reader.pos();
    let (id, number) = if is_compact {
        (header::TAG_SIZE, i64::from(reader.varint().ok()?.value))
    } else {
        (header::SIZE, i64::from(i32::from_be_bytes(reader.array().ok()?)))
    };
    tape.leaf(id, at, reader.pos() - at, FieldValue::Int(number));
    u32::try_from(number - i64::from(is_compact)).ok()
}

/// Decodes the rest of `reader` as one batch, or as messages of magic 0 and 1.
///
/// The topic is recognized by the records. `is_metadata_log` keeps that knowledge for later batches, which may be too
/// damaged to show it.
pub fn decode_lone_batches(reader: ByteReader, is_metadata_log: &mut bool, tape: &mut Tape) {
    let bytes = reader.rest();
    *is_metadata_log = *is_metadata_log || METADATA.matches_batch(bytes);
    let mut coordinator = CoordinatorDecoder {
        tape,
        decode_message: decode_with_context,
    };
    let coordinator_topic = recognize_topic(bytes, &mut coordinator);

    tape.make_room_for_all_records();
    let mut decoder = BatchDecoder::new(reader, tape, RecordsWanted::All, *is_metadata_log, decode_with_context);
    decoder.coordinator_topic = coordinator_topic;
    decoder.decode_batches();
    let is_compressed = BatchHeader::parse(bytes).is_some_and(|header| header.codec().is_some());
    hide_secrets(reader, is_compressed, tape);
}

/// Decodes the rest of `reader` as one record of magic 2.
pub fn decode_lone_record(reader: ByteReader, tape: &mut Tape) {
    let bytes = reader.rest();
    let may_be_secret = record_size(bytes).is_none() && may_contain_secret_record(bytes);
    let is_metadata_log = may_be_secret || METADATA.matches_record(bytes);
    BatchDecoder::new(reader, tape, RecordsWanted::All, is_metadata_log, decode_with_context).decode_lone_record();
    hide_secrets(reader, false, tape);
}

/// Decodes a row: its record onto `tape`, and its origin as the result. It `is_cut` if the frame lacks its end.
///
/// # Errors
/// If the origin cannot be read.
pub fn decode_row<'a>(bytes: &'a [u8], is_cut: bool, tape: &mut Tape) -> Result<RowOrigin<'a>, RowError> {
    tape.begin_message(bytes.len());
    tape.make_room_for_all_records();
    let mut reader = ByteReader::from_slice(bytes);
    let origin = RowOrigin::read(&mut reader)?;
    let mut decoder = BatchDecoder::new(
        reader,
        tape,
        RecordsWanted::All,
        origin.is_metadata,
        decode_with_context,
    );
    decoder.coordinator_topic = origin.topic.and_then(CoordinatorTopic::from_name);
    decoder.decode_row(&origin, is_cut);
    Ok(origin)
}

/// Decodes all of `reader` as the value of a record in the metadata log.
pub fn decode_metadata_value(reader: ByteReader, tape: &mut Tape) {
    BatchDecoder::new(reader, tape, RecordsWanted::All, true, decode_with_context).decode_metadata_record();
}

/// Hides the configs of Kafka Connect, and the remains of damaged records if they may belong to the metadata log.
fn hide_secrets(reader: ByteReader, is_compressed: bool, tape: &mut Tape) {
    connect::hide_secrets(tape, 0, reader.captured());
    if !is_compressed && !may_contain_secret_record(reader.rest()) {
        return;
    }
    for position in 0..tape.len() {
        if let TapeEvent::Leaf {
            field: REST | COMPRESSED_RECORDS,
            ..
        } = tape.events()[position]
        {
            tape.hide(position);
        }
    }
}

/// Decodes the rest of `reader` as a version and a `message`, which is a subscription or an assignment. Returns the
/// version of its fields, which is older than the declared one if that is unknown, or if only the older one fits.
pub fn decode_consumer_part(message: &'static MessageSpec, mut reader: ByteReader, tape: &mut Tape) -> i16 {
    const VERSION: FieldId = VERSIONED.id_of("Version");
    let at = reader.pos();
    let declared = reader.rest().first_chunk().copied().map_or(0, i16::from_be_bytes);
    if decode(&VERSIONED, 0, &mut reader, tape).is_err() {
        return declared;
    }
    if declared < 0 {
        tape.add_fault(VERSION, at, 2, Fault::ConsumerProtocol);
        add_undecoded(&mut reader, tape, true, || RecordsWanted::Nothing);
        return declared;
    }

    // Kafka's `ConsumerProtocol` reads a newer version as the newest that it knows.
    let mut layout = declared.min(message.versions.last);
    if declared > layout {
        let version = declared;
        tape.add_fault(VERSION, at, 2, Fault::OlderLayout { version, layout });
    }
    // kafka-go declares version 1 and writes version 0. That works, because brokers only read version 0.
    let oldest = message.versions.first;
    if unread_bytes(message, layout, reader).is_none() && unread_bytes(message, oldest, reader) == Some(0) {
        layout = oldest;
    }

    let result = decode_with_context(&mut DecodeContext::default(), message, layout, &mut reader, tape);
    let count = reader.remaining();
    if result.is_ok() && count > 0 {
        tape.add_fault(header::UNDECODED, reader.pos(), count, Fault::TrailingBytes { count });
        add_undecoded(&mut reader, tape, true, || RecordsWanted::Nothing);
    }
    layout
}

/// The number of bytes after a message, or `None` if decoding it stops early.
fn unread_bytes(message: &'static MessageSpec, version: i16, mut reader: ByteReader) -> Option<u32> {
    decode(message, version, &mut reader, &mut Tape::new()).ok()?;
    Some(reader.remaining())
}

/// The coordinator's topic whose records are in these batches; `None` if they have others. `scratch` may be any tape.
pub fn coordinator_topic_of(batches: &[u8], scratch: &mut Tape) -> Option<CoordinatorTopic> {
    scratch.begin_message(batches.len());
    let mut decoder = CoordinatorDecoder {
        tape: scratch,
        decode_message: decode_with_context,
    };
    recognize_topic(batches, &mut decoder)
}
