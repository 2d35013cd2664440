//! Decodes the records in a batch of a coordinator's topic, and recognizes such batches.

use super::decoder::{BatchDecoder, LengthPrefix};
use super::fields;
use super::header::take_record;
use super::layout::{ATTRIBUTES_AT, CODEC_BITS, CONTROL_BIT, MAGIC_AT, RECORDS_AT, batch_size, bytes_at};
use crate::bytes::{ByteReader, Fault, FieldId, RecordMismatch, StopReason};
use crate::decode::coordinator::{CoordinatorDecoder, starts_like_key};
use crate::schema::{CoordinatorRecordType, CoordinatorTopic};

impl BatchDecoder<'_, '_> {
    /// Decodes key and value of a record of `topic`. What does not match the schema stays plain bytes, with a note.
    #[inline(never)]
    pub(super) fn decode_coordinator_record(&mut self, topic: CoordinatorTopic) -> Result<(), StopReason> {
        let mut record_type: Option<&CoordinatorRecordType> = None;
        if let Some(key) = self.read_varint_length(fields::RECORD_KEY)? {
            record_type = self.decode_or_note(fields::RECORD_KEY, key, |decoder, reader| {
                decoder.decode_key(topic, reader)
            })?;
        }

        let Some(value) = self.read_varint_length(fields::RECORD_VALUE)? else {
            return Ok(());
        };
        let Some(record_type) = record_type else {
            return self.decode_bytes(fields::RECORD_VALUE, value);
        };
        self.decode_or_note(fields::RECORD_VALUE, value, |decoder, reader| {
            decoder.decode_value(record_type, reader)
        })?;
        Ok(())
    }

    /// Decodes the bytes after a length prefix with `decode`. If that fails, adds them undecoded and returns `None`.
    fn decode_or_note<T>(
        &mut self,
        id: FieldId,
        prefix: LengthPrefix,
        decode: impl FnOnce(&mut CoordinatorDecoder, ByteReader) -> Result<T, RecordMismatch>,
    ) -> Result<Option<T>, StopReason> {
        let start = self.reader;
        self.read_content(prefix)?;

        let first_event = self.tape.len();
        let outer_stop = self.tape.stop();
        let node = self.tape.open(id, prefix.at, prefix.size, 0);
        let mut decoder = CoordinatorDecoder {
            tape: self.tape,
            decode_message: self.decode_message,
        };
        let result = decode(&mut decoder, start.limited(prefix.content_len));

        if let Err(mismatch) = result {
            self.tape.rewind(first_event);
            self.reader = start;
            self.decode_bytes(id, prefix)?;
            self.tape
                .add_fault(id, prefix.at, prefix.total_len(), Fault::CoordinatorRecord(mismatch));
        } else {
            self.tape.close(node, self.reader.pos());
        }
        self.tape.set_stop(outer_stop);
        Ok(result.ok())
    }
}

/// Finds the topic of `batches` by the first record that has a value. Returns `None` if that is not a coordinator's
/// record. Compressed batches are not looked into: coordinators do not compress by default, and all other traffic would
/// pay for it.
pub(in crate::decode) fn recognize_topic(
    mut batches: &[u8],
    decoder: &mut CoordinatorDecoder,
) -> Option<CoordinatorTopic> {
    loop {
        let (batch, rest) = batches.split_at_checked(batch_size(batches)?)?;
        batches = rest;
        let attributes = i64::from(i16::from_be_bytes(bytes_at(batch, ATTRIBUTES_AT)?));
        if batch.get(MAGIC_AT) != Some(&2) || attributes & CODEC_BITS != 0 {
            return None;
        }
        if attributes & CONTROL_BIT != 0 {
            continue;
        }

        let mut records = batch.get(RECORDS_AT..)?;
        while !records.is_empty() {
            let (_, fields) = take_record(&mut records)?;
            let key = fields.key.filter(|key| starts_like_key(key))?;
            if let Some(value) = fields.value {
                return decoder.recognize(key, value);
            }
        }
    }
}
