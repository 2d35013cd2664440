//! Decodes the records in a batch of magic 2 (Kafka's `DefaultRecord`): timestamp, offset, key, value and headers.

use super::decoder::{BatchDecoder, LengthPrefix, read_varint};
use super::fields;
use super::layout::{CONTROL_BIT, LOG_APPEND_TIME_BIT};
use crate::bytes::{BatchDefect, ByteReader, Fault, FieldNode, FieldValue, HasReader, StopReason, is_sound};
use crate::decode::context::RecordsWanted;
use crate::schema::{FilterId, generated};
use crate::util::text::FILLER;

/// The fields of a batch header that its records depend on.
#[derive(Clone, Copy)]
pub(super) struct BatchInfo {
    pub(super) base_offset: i64,
    pub(super) last_offset_delta: i32,
    pub(super) base_timestamp: i64,
    pub(super) max_timestamp: i64,
    pub(super) attributes: i64,
    /// Whether the rules for producers apply to the batch.
    pub(super) is_produced: bool,
}

impl BatchInfo {
    fn is_control(&self) -> bool {
        self.attributes & CONTROL_BIT != 0
    }

    /// The timestamp of a record. With LogAppendTime, all records have the timestamp of the batch.
    fn timestamp(&self, delta: i64) -> i64 {
        if self.attributes & LOG_APPEND_TIME_BIT != 0 {
            self.max_timestamp
        } else {
            self.base_timestamp.wrapping_add(delta)
        }
    }
}

/// Whether the bytes of a record after its length are all filler. The first one decides for real records, whose attributes are 0.
#[inline]
fn is_overwritten(record: &[u8]) -> bool {
    record.first() == Some(&FILLER) && record.iter().all(|byte| *byte == FILLER)
}

impl BatchDecoder<'_, '_> {
    /// Decodes `count` uncompressed records. Only those that are wanted stay on the tape, and control records always
    /// do.
    pub(super) fn decode_records(&mut self, batch: &BatchInfo, count: u32) -> Result<(), StopReason> {
        let left = self.reader.remaining();
        if count > left {
            return Err(StopReason::Fault(Fault::CountTooLarge {
                count: count.into(),
                left,
            }));
        }

        let may_skip = self.wanted == RecordsWanted::Metadata && !batch.is_control();
        let may_discard = self.wanted != RecordsWanted::All && !batch.is_control();
        for index in 0..count {
            self.check_event_limit().map_err(StopReason::Fault)?;
            if self.reader.remaining() == 0 {
                return Err(invalid(BatchDefect::MissingRecords {
                    declared: count,
                    found: index,
                }));
            }
            if may_skip && self.try_skip_metadata_record() {
                continue;
            }

            let first_event = self.tape.len();
            let node = self.tape.open(fields::RECORD, self.reader.pos(), 0, index);
            let result = self.decode_record(batch, index);
            self.tape.close(node, self.reader.pos());
            result?;

            if may_discard {
                self.discard_record_if_unused(first_event);
            }
        }
        Ok(())
    }

    /// Decodes one record. It starts with its length, so a fault after that does not affect the next record.
    fn decode_record(&mut self, batch: &BatchInfo, index: u32) -> Result<(), StopReason> {
        let length = self.decode_varint(fields::RECORD_LENGTH)?;
        let left = self.reader.remaining();
        if length < 0 {
            return Err(invalid(BatchDefect::NegativeSize { size: length }));
        }
        if length as u32 > left {
            return Err(StopReason::Fault(Fault::Truncated {
                needs: length as u64,
                left,
            }));
        }

        self.with_limit(length as u32, |decoder| {
            let result = decoder.decode_record_body(batch, index);
            decoder.add_final_fault(result, true);
            decoder.add_rest(fields::REST);
        });
        Ok(())
    }

    /// Decodes the remaining bytes as a record without its batch, so that its offset and its timestamp are unknown.
    pub(crate) fn decode_lone_record(&mut self) {
        let node = self.tape.open(fields::RECORD, self.reader.pos(), 0, 0);
        let result = self.decode_lone_record_fields();
        self.add_final_fault(result, true);
        self.add_rest(fields::REST);
        self.tape.close(node, self.reader.pos());
    }

    fn decode_lone_record_fields(&mut self) -> Result<(), StopReason> {
        let length = self.decode_varint(fields::RECORD_LENGTH)?;
        let left = self.reader.remaining();
        let needs = u64::try_from(length).map_err(|_| invalid(BatchDefect::NegativeSize { size: length }))?;
        if needs > u64::from(left) {
            let fault = Fault::Truncated { needs, left };
            self.tape.add_fault(fields::RECORD, self.reader.pos(), left, fault);
        }
        self.with_limit(left.min(length as u32), |decoder| {
            decoder.decode_int(fields::RECORD_ATTRIBUTES, i8::from_be_bytes)?;
            decoder.decode_varlong(fields::TIMESTAMP_DELTA)?;
            decoder.decode_varint(fields::OFFSET_DELTA)?;
            decoder.decode_key(false)?;
            decoder.decode_value(None)?;
            decoder.decode_headers()
        })
    }

    fn decode_record_body(&mut self, batch: &BatchInfo, index: u32) -> Result<(), StopReason> {
        if is_overwritten(self.reader.rest()) {
            return Err(invalid(BatchDefect::Overwritten));
        }
        self.decode_int(fields::RECORD_ATTRIBUTES, i8::from_be_bytes)?;

        let timestamp_delta = self.decode_varlong(fields::TIMESTAMP_DELTA)?;
        self.add_derived(
            fields::RECORD_TIMESTAMP,
            FieldValue::Int(batch.timestamp(timestamp_delta)),
        );

        let delta_at = self.reader.pos();
        let offset_delta = self.decode_varint(fields::OFFSET_DELTA)?;
        if batch.is_produced && offset_delta as u32 != index {
            // Depending on the compression, a broker keeps such a delta or replaces it.
            self.offsets.lose_count();
            let defect = BatchDefect::OffsetDelta {
                delta: offset_delta,
                index,
            };
            self.add_defect(fields::OFFSET_DELTA, self.reader.pos() - delta_at, defect);
        }
        self.add_record_offset(
            fields::RECORD_OFFSET,
            batch.base_offset.wrapping_add(offset_delta.into()),
        );

        self.decode_key_and_value(batch.is_control())?;
        self.decode_headers()
    }

    #[inline]
    pub(super) fn decode_key_and_value(&mut self, is_control: bool) -> Result<(), StopReason> {
        if let (Some(topic), false) = (self.coordinator_topic, is_control) {
            return self.decode_coordinator_record(topic);
        }
        let control_type = self.decode_key(is_control)?;
        self.decode_value(control_type)
    }

    /// Decodes the key. For a control record, returns its type.
    fn decode_key(&mut self, is_control: bool) -> Result<Option<i16>, StopReason> {
        let Some(key) = self.read_varint_length(fields::RECORD_KEY)? else {
            return Ok(None);
        };
        // The key of a control record is an int16 version and an int16 type.
        if is_control && (4..=self.reader.remaining()).contains(&key.content_len) {
            return self.decode_control_key(key).map(Some);
        }
        self.decode_bytes(fields::RECORD_KEY, key)?;
        Ok(None)
    }

    /// Decodes the value: as a control record, as a metadata record, or as plain bytes.
    fn decode_value(&mut self, control_type: Option<i16>) -> Result<(), StopReason> {
        let Some(value) = self.read_varint_length(fields::RECORD_VALUE)? else {
            return Ok(());
        };

        let is_complete = value.content_len <= self.reader.remaining();
        match control_type {
            Some(control_type) if is_complete => {
                let is_decoded = self.try_decode_value(value, |decoder| decoder.decode_control_value(control_type));
                if is_decoded {
                    return Ok(());
                }
            }
            None if is_complete && self.is_metadata_log => {
                let is_decoded = self.try_decode_value(value, BatchDecoder::decode_metadata_record);
                if is_decoded {
                    return Ok(());
                }
                self.tape.add_fault(
                    fields::RECORD_VALUE,
                    value.at,
                    value.total_len(),
                    Fault::NoMetadataRecord,
                );
            }
            _ => {}
        }
        self.decode_bytes(fields::RECORD_VALUE, value)
    }

    /// Decodes the content of a complete value with `decode`. If that returns false, reader and tape are rewound.
    fn try_decode_value(&mut self, value: LengthPrefix, decode: impl FnOnce(&mut Self) -> bool) -> bool {
        let first_event = self.tape.len();
        let content_at = self.reader.pos();
        let node = self.tape.open(fields::RECORD_VALUE, value.at, value.size, 0);

        let is_recognized = self.with_limit(value.content_len, |decoder| {
            if !decode(decoder) {
                return false;
            }
            let count = decoder.reader.remaining();
            if count > 0 && is_sound(&decoder.tape.events()[first_event..]) {
                decoder.add_fault_to_rest(Fault::TrailingBytes { count });
            }
            decoder.add_rest(fields::REST);
            true
        });

        if is_recognized {
            self.tape.close(node, self.reader.pos());
        } else {
            self.reader.rewind(content_at);
            self.tape.rewind(first_event);
        }
        is_recognized
    }

    pub(super) fn decode_headers(&mut self) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let declared = read_varint(&mut self.reader)?;
        let prefix = (self.reader.pos() - at) as u8;
        let left = self.reader.remaining();
        let count = declared as u32;
        if declared < 0 {
            self.reader.rewind(at);
            return Err(invalid(BatchDefect::NegativeSize { size: declared }));
        }
        if count > left {
            self.reader.rewind(at);
            return Err(StopReason::Fault(Fault::CountTooLarge {
                count: count.into(),
                left,
            }));
        }

        let array = self.tape.open(fields::RECORD_HEADERS, at, prefix, count);
        let result = self.decode_header_elements(count);
        self.tape.close(array, self.reader.pos());
        result
    }

    fn decode_header_elements(&mut self, count: u32) -> Result<(), StopReason> {
        for index in 0..count {
            self.check_event_limit().map_err(StopReason::Fault)?;
            let element = self.tape.open(fields::RECORD_HEADER, self.reader.pos(), 0, index);
            let result = self.decode_header();
            self.tape.close(element, self.reader.pos());
            result?;
        }
        Ok(())
    }

    fn decode_header(&mut self) -> Result<(), StopReason> {
        let Some(key) = self.read_varint_length(fields::RECORD_HEADER_KEY)? else {
            return Err(invalid(BatchDefect::NullHeaderKey));
        };
        let text = self.read_content(key)?;
        let key_value = if self.is_metadata_log {
            FieldValue::Hidden { prefix: key.size }
        } else {
            FieldValue::Text { prefix: key.size }
        };
        self.tape
            .leaf(fields::RECORD_HEADER_KEY, key.at, key.total_len(), key_value);
        if std::str::from_utf8(text).is_err() {
            let text_at = key.at + u32::from(key.size);
            self.tape
                .add_fault(fields::RECORD_HEADER_KEY, text_at, key.content_len, Fault::InvalidUtf8);
        }

        if let Some(value) = self.read_varint_length(fields::RECORD_HEADER_VALUE)? {
            self.decode_bytes(fields::RECORD_HEADER_VALUE, value)?;
        }
        Ok(())
    }
}

impl FieldNode<'_> {
    /// For the key or value of a record or of its header: the filter of its length prefix, and that length in bytes, which
    /// is negative for null. Unlike in other fields, this prefix is shown apart, so that users can save the payload.
    #[inline]
    pub fn length_prefix(&self) -> Option<(FilterId, i32)> {
        let filter = match self.id {
            fields::RECORD_KEY | fields::SET_KEY => generated::RECORD_KEY_LENGTH,
            fields::RECORD_VALUE | fields::SET_VALUE => generated::RECORD_VALUE_LENGTH,
            fields::RECORD_HEADER_KEY => generated::RECORD_HEADER_KEY_LENGTH,
            fields::RECORD_HEADER_VALUE => generated::RECORD_HEADER_VALUE_LENGTH,
            _ => return None,
        };
        let bytes = self.prefix_bytes();
        let length = match self.id {
            fields::SET_KEY | fields::SET_VALUE => i32::from_be_bytes(*bytes.first_chunk()?),
            _ => read_varint(&mut ByteReader::from_slice(bytes)).ok()?,
        };
        Some((filter, length))
    }
}

const fn invalid(defect: BatchDefect) -> StopReason {
    StopReason::Fault(Fault::InvalidBatch(defect))
}
