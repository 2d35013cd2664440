//! Encodes the batches in a `records` field, and messages of magic 0 and 1.

use std::borrow::Cow;

use serde_json_borrow::Value as Json;
use smallvec::SmallVec;

use super::batch::{NewBatch, NewMessage, NewRecord};
use super::compression::compress;
use super::encoder::Encoder;
use super::error::{EncodeError, ErrorPath, Result};
use super::object::{Object, agree};
use super::record_content::take_content;
use crate::bytes::FieldId;
use crate::decode::Codec;
use crate::decode::records::layout::{
    CODEC_BITS, CONTROL_BIT, DELETE_HORIZON_BIT, LOG_APPEND_TIME_BIT, TRANSACTIONAL_BIT,
};
use crate::decode::records::{RECORD, RECORD_BATCH, SET_ENTRY};
use crate::object_tree::spec_of;
use crate::schema::values::{self, ValueNames};

/// The key with all bytes of a batch that the broker has cut off.
pub(super) const CUT_BATCH: &str = "Cut_base64";

/// Where a batch or an old message is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// In a Produce request, whose printed offsets are those that the broker has assigned.
    Produce,
    /// In a response, from a log.
    Log,
    /// In the value of a compressed message, whose printed offsets also depend on that message.
    Wrapper,
}

impl Encoder<'_> {
    /// Appends the content of a `records` field.
    pub(super) fn write_batches(&mut self, batches: &[Json], is_produced: bool) -> Result<()> {
        self.write_entries(batches, if is_produced { Place::Produce } else { Place::Log }, 0)
    }

    /// `next_offset` is the default for the offset of the first entry.
    fn write_entries(&mut self, entries: &[Json], place: Place, mut next_offset: i64) -> Result<()> {
        for (index, json) in entries.iter().enumerate() {
            let is_last = index + 1 == entries.len();
            let last_offset = self.write_entry(json, place, next_offset, is_last).in_element(index)?;
            next_offset = last_offset.wrapping_add(1);
        }
        Ok(())
    }

    /// Returns the last offset of the entry.
    fn write_entry(&mut self, json: &Json, place: Place, next_offset: i64, is_last: bool) -> Result<i64> {
        let mut object = Object::new(Some(json))?;
        if let Some(bytes) = object.take(CUT_BATCH) {
            if !is_last {
                return Err(EncodeError::of_key(CUT_BATCH, "is only possible in the last batch"));
            }
            self.write_cut_batch(bytes, &mut object, place)?;
            return Ok(next_offset);
        }
        object.ignore(&["Crc", "CrcStatus", "UncompressedSize"]);
        match object.take_int::<i8>("Magic")?.unwrap_or(2) {
            magic @ (0 | 1) => self.write_old_message(&mut object, magic, place, next_offset),
            2 => self.write_batch(&mut object, place, next_offset),
            magic => Err(EncodeError::of_key(
                "Magic",
                format!("is {magic}, but must be 0, 1 or 2"),
            )),
        }
    }

    fn write_batch(&mut self, object: &mut Object, place: Place, next_offset: i64) -> Result<i64> {
        const DEFAULT: NewBatch = NewBatch::EMPTY;

        let base_offset = object.take_int("BaseOffset")?;
        object.ignore(&["BatchLength"]);
        let leader_epoch = object.take_int("PartitionLeaderEpoch")?;
        let attributes = take_attributes(object)?;
        let last_offset_delta = object.take_int("LastOffsetDelta")?;
        let base_timestamp = object.take_int("BaseTimestamp")?;
        let max_timestamp = object.take_int("MaxTimestamp")?;
        let mut batch = NewBatch {
            leader_epoch: leader_epoch.unwrap_or(DEFAULT.leader_epoch),
            attributes,
            producer_id: object.take_int("ProducerId")?.unwrap_or(DEFAULT.producer_id),
            producer_epoch: object.take_int("ProducerEpoch")?.unwrap_or(DEFAULT.producer_epoch),
            base_sequence: object.take_int("BaseSequence")?.unwrap_or(DEFAULT.base_sequence),
            ..DEFAULT
        };
        let records = object.take_array("Records")?;
        finish(object, RECORD_BATCH)?;

        let of_first_record = |key| records.first()?.as_object()?.get(key)?.as_i64();
        let first_offset = of_first_record("Offset").filter(|_| place == Place::Log);
        batch.base_offset = base_offset.or(first_offset).unwrap_or(next_offset);
        batch.base_timestamp = base_timestamp
            .or_else(|| of_first_record("Timestamp"))
            .unwrap_or(DEFAULT.base_timestamp);
        batch.max_timestamp = max_timestamp.unwrap_or(batch.base_timestamp);
        let mut payload = Vec::new();
        let mut newest = batch.base_timestamp;
        for (index, record) in records.iter().enumerate() {
            let timestamp = write_record(record, &mut batch, place, &mut payload)
                .in_element(index)
                .in_key("Records")?;
            newest = newest.max(timestamp);
        }

        batch.count = records.len() as i32;
        batch.max_timestamp = max_timestamp.unwrap_or(newest);
        batch.last_offset_delta = match last_offset_delta {
            // Kafka takes this for the number of records that are produced.
            _ if place == Place::Produce && batch.count > 0 => batch.count - 1,
            // Compaction may have removed the last records.
            Some(delta) if delta > batch.last_offset_delta || batch.count == 0 => delta,
            _ => batch.last_offset_delta,
        };
        batch.write(&compressed(attributes, &payload)?, self.out);
        Ok(batch.base_offset.wrapping_add(batch.last_offset_delta.into()))
    }

    fn write_old_message(&mut self, object: &mut Object, magic: i8, place: Place, next_offset: i64) -> Result<i64> {
        const MESSAGES: &str = "RecordSet";

        let printed_offset = object.take_int("RecordOffset")?.filter(|_| place == Place::Log);
        let offset = agree(("Offset", object.take_int("Offset")?), ("RecordOffset", printed_offset))?;
        object.ignore(&["MessageSize"]);
        let attributes = take_attributes(object)?;
        let mut timestamp = None;
        if magic == 1 {
            timestamp = Some(object.take_int("Timestamp")?.unwrap_or(-1));
        } else if object.has("Timestamp") {
            return Err(EncodeError::of_key("Timestamp", "is not in magic 0"));
        }
        let key = take_content(object, "Key")?;

        let mut inner = Vec::new();
        let value = if i64::from(attributes) & CODEC_BITS == 0 {
            take_content(object, "Value")?
        } else {
            let mut write_wrapped = |json| {
                let mut value = Object::new(json)?;
                let messages = value.take_array(MESSAGES)?;
                value.finish(&[MESSAGES])?;
                Encoder { out: &mut inner }
                    .write_entries(messages, Place::Wrapper, 0)
                    .in_key(MESSAGES)
            };
            write_wrapped(object.take("Value")).in_key("Value")?;
            Some(compressed(attributes, &inner)?)
        };
        finish(object, SET_ENTRY)?;

        let message = NewMessage {
            offset: offset.unwrap_or(next_offset),
            attributes: i8::try_from(attributes)
                .map_err(|_| EncodeError::of_key("Attributes", "must fit into one byte"))?,
            timestamp,
            key: key.as_deref(),
            value: value.as_deref(),
        };
        message.write(self.out);
        Ok(message.offset)
    }
}

/// Fails if an object has a key that is no field of the struct `id`.
fn finish(object: &Object, id: FieldId) -> Result<()> {
    if object.first_left().is_none() {
        return Ok(());
    }
    let names = spec_of(id).children().iter().map(|field| field.name);
    object.finish(&Vec::from_iter(
        names.filter(|name| !matches!(*name, "Rest" | "Compressed")),
    ))
}

/// Takes the attributes of a batch, and the keys for their bits.
pub(super) fn take_attributes(object: &mut Object) -> Result<i16> {
    let given: Option<i16> = object.take_int("Attributes")?;
    let codec = object.take_named("Compression", ValueNames::Enumeration(values::COMPRESSION_TYPES))?;
    let time = object.take_named("TimestampType", ValueNames::Enumeration(values::TIMESTAMP_TYPES))?;
    let mut take_flag = |key, bit| Ok((key, bit, object.take_bool(key)?.map(i64::from)));
    let parts = [
        ("Compression", CODEC_BITS, codec),
        ("TimestampType", LOG_APPEND_TIME_BIT, time),
        take_flag("IsTransactional", TRANSACTIONAL_BIT)?,
        take_flag("IsControlBatch", CONTROL_BIT)?,
        take_flag("HasDeleteHorizon", DELETE_HORIZON_BIT)?,
    ];

    let mut attributes = i64::from(given.unwrap_or(0));
    for (key, mask, value) in parts {
        let Some(value) = value else { continue };
        let shift = mask.trailing_zeros();
        if !(0..=mask >> shift).contains(&value) {
            return Err(EncodeError::of_key(key, format!("is {value}, which is unknown")));
        }
        if given.is_some() && attributes & mask != value << shift {
            return Err(EncodeError::disagreement(key, "Attributes"));
        }
        attributes |= value << shift;
    }
    Ok(attributes as i16)
}

fn compressed(attributes: i16, plain: &[u8]) -> Result<Cow<'_, [u8]>> {
    let number = i64::from(attributes) & CODEC_BITS;
    if number == 0 {
        return Ok(plain.into());
    }
    let codec = Codec::from_attributes(attributes as u16);
    let codec = codec.ok_or_else(|| EncodeError::of_key("Compression", format!("is {number}, which is unknown")))?;
    let bytes = compress(codec, plain).map_err(|error| EncodeError::new(format!("cannot be compressed: {error}")))?;
    Ok(bytes.into())
}

/// Appends a record, makes its offset the last one of `batch`, and returns its timestamp.
pub(super) fn write_record(json: &Json, batch: &mut NewBatch, place: Place, out: &mut Vec<u8>) -> Result<i64> {
    let mut object = Object::new(Some(json))?;
    object.ignore(&["Length"]);
    let attributes = object.take_int("Attributes")?.unwrap_or(0);

    let timestamp_delta = object.take_int("TimestampDelta")?;
    let mut timestamp: Option<i64> = object.take_int("Timestamp")?;
    if i64::from(batch.attributes) & LOG_APPEND_TIME_BIT != 0 {
        agree(
            ("Timestamp", timestamp.take()),
            ("MaxTimestamp", Some(batch.max_timestamp)),
        )?;
    }
    let since_base = timestamp.map(|timestamp| timestamp.wrapping_sub(batch.base_timestamp));
    let timestamp_delta = agree(
        ("Timestamp", since_base),
        ("BaseTimestamp and TimestampDelta", timestamp_delta),
    )?
    .unwrap_or(0);

    let offset_delta = object.take_int::<i32>("OffsetDelta")?.map(i64::from);
    let offset = object.take_int::<i64>("Offset")?.filter(|_| place == Place::Log);
    let after_base = offset.map(|offset| offset.wrapping_sub(batch.base_offset));
    let offset_delta = agree(("Offset", after_base), ("BaseOffset and OffsetDelta", offset_delta))?;
    let offset_delta = i32::try_from(offset_delta.unwrap_or(i64::from(batch.last_offset_delta) + 1));
    batch.last_offset_delta = offset_delta.map_err(|_| EncodeError::of_key("Offset", "is too far from BaseOffset"))?;

    let key = take_content(&mut object, "Key")?;
    let value = take_content(&mut object, "Value")?;
    let mut headers = SmallVec::<_, 4>::new();
    for (index, header) in object.take_array("Headers")?.iter().enumerate() {
        headers.push(read_header(header).in_element(index).in_key("Headers")?);
    }
    finish(&object, RECORD)?;

    let headers = SmallVec::<_, 4>::from_iter(headers.iter().map(|header| (&*header.key, header.value.as_deref())));
    let record = NewRecord {
        attributes,
        timestamp_delta,
        offset_delta: batch.last_offset_delta,
        key: key.as_deref(),
        value: value.as_deref(),
        headers: &headers,
    };
    record.write(out);
    Ok(batch.base_timestamp.wrapping_add(timestamp_delta))
}

struct Header<'a> {
    key: Cow<'a, [u8]>,
    value: Option<Cow<'a, [u8]>>,
}

fn read_header<'a>(json: &'a Json<'a>) -> Result<Header<'a>> {
    let mut object = Object::new(Some(json))?;
    let header = Header {
        key: object.take_both("Key").bytes().in_key("Key")?,
        value: take_content(&mut object, "Value")?,
    };
    object.finish(&["Key", "Value"])?;
    Ok(header)
}
