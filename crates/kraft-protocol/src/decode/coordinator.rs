//! Decodes the keys and values of `__consumer_offsets`, `__transaction_state` and `__share_group_state`.
//!
//! A key or value is only decoded if it matches its definition to the last byte. Kafka itself ignores extra bytes. But
//! releases with a feature in early access wrote other fields under the same version, and only the length shows that.

use super::context::{DecodeContext, DecodeMessageFn};
use crate::bytes::{ByteReader, FieldId, FieldValue, RecordMismatch, Tape, is_sound};
use crate::schema::{CoordinatorRecordType, CoordinatorTopic, MessageSpec};

/// Decodes keys and values onto a tape. After an error, the caller must rewind the tape.
pub struct CoordinatorDecoder<'t> {
    /// The tape that gets the fields.
    pub tape: &'t mut Tape,
    /// The decoder for the fields of a key or value.
    pub decode_message: DecodeMessageFn,
}

impl CoordinatorDecoder<'_> {
    /// Decodes all bytes of `reader` as a key of `topic`, and returns the type of the record.
    ///
    /// # Errors
    /// If the type is unknown, or the bytes do not match it.
    pub fn decode_key(
        &mut self,
        topic: CoordinatorTopic,
        mut reader: ByteReader,
    ) -> Result<&'static CoordinatorRecordType, RecordMismatch> {
        let framing = topic.framing();
        let node = self.tape.open(framing.key, reader.pos(), 0, 0);
        let number = self.decode_int16(framing.record_type, &mut reader)?;
        let record_type = topic
            .record_type(number.into())
            .ok_or(RecordMismatch::UnknownType(number))?;
        self.decode_fields(record_type.key, record_type.key.versions.first, &mut reader)?;
        self.tape.close(node, reader.pos());
        Ok(record_type)
    }

    /// Decodes all bytes of `reader` as a value of this type, and returns its version.
    ///
    /// # Errors
    /// If the version is unknown, or the bytes do not match it.
    pub fn decode_value(
        &mut self,
        record_type: &CoordinatorRecordType,
        mut reader: ByteReader,
    ) -> Result<i16, RecordMismatch> {
        let version = self.decode_int16(record_type.topic.framing().version, &mut reader)?;
        if !record_type.value.versions.contains(version) {
            return Err(RecordMismatch::UnknownVersion(version));
        }
        self.decode_fields(record_type.value, version, &mut reader)?;
        Ok(version)
    }

    /// Finds the topic of a record by its content, for a topic of which the capture has only the id. Returns `None`
    /// unless both key and value match a definition. The tape stays as it is.
    pub fn recognize(&mut self, key: &[u8], value: &[u8]) -> Option<CoordinatorTopic> {
        if !starts_like_key(key) {
            return None;
        }
        let first_event = self.tape.len();
        let stop = self.tape.stop();
        CoordinatorTopic::ALL.into_iter().find(|&topic| {
            let matches = self
                .decode_key(topic, ByteReader::from_slice(key))
                .and_then(|record_type| self.decode_value(record_type, ByteReader::from_slice(value)))
                .is_ok();
            self.tape.rewind(first_event);
            self.tape.set_stop(stop);
            matches
        })
    }

    fn decode_int16(&mut self, id: FieldId, reader: &mut ByteReader) -> Result<i16, RecordMismatch> {
        let at = reader.pos();
        let bytes = reader.array().map_err(|_| RecordMismatch::OtherFields)?;
        let number = i16::from_be_bytes(bytes);
        self.tape.leaf(id, at, 2, FieldValue::Int(number.into()));
        Ok(number)
    }

    fn decode_fields(
        &mut self,
        message: &'static MessageSpec,
        version: i16,
        reader: &mut ByteReader,
    ) -> Result<(), RecordMismatch> {
        let mut context = DecodeContext {
            is_nested: true,
            is_record: true,
            ..DecodeContext::default()
        };
        let first_event = self.tape.len();
        let result = (self.decode_message)(&mut context, message, version, reader, self.tape);
        if self.tape.is_full_of_records() {
            return Err(RecordMismatch::TooManyValues);
        }
        if result.is_err() || reader.remaining() > 0 || !is_sound(&self.tape.events()[first_event..]) {
            return Err(RecordMismatch::OtherFields);
        }
        Ok(())
    }
}

/// Whether bytes start like the key of a coordinator's record: with a small type, and the id of a group or transaction.
/// An empty id does not count, because any small number would look like one.
#[inline]
pub(super) fn starts_like_key(key: &[u8]) -> bool {
    let [0, _, high, low, rest @ ..] = key else {
        return false;
    };
    let id_length = usize::from(u16::from_be_bytes([*high, *low]));
    (1..=rest.len()).contains(&id_length)
}
