//! Decodes the record in a [row](crate::decode::row), with the same fields as a record in a batch.

use super::decoder::{BatchDecoder, LengthPrefix, read_varint};
use super::fields;
use crate::bytes::{ByteReader, FieldId, FieldValue, StopReason};
use crate::decode::row::RowOrigin;

impl BatchDecoder<'_, '_> {
    /// Decodes the remaining bytes as the content of a row. One that `is_cut` has as much of each part as there is.
    pub(in crate::decode) fn decode_row(&mut self, origin: &RowOrigin, is_cut: bool) {
        let end = self.reader.pos() + self.reader.remaining();
        let node = self.tape.open(fields::RECORD, self.reader.pos(), 0, 0);
        for (id, number) in [
            (fields::RECORD_TIMESTAMP, origin.timestamp),
            (fields::RECORD_OFFSET, origin.offset),
        ] {
            if let Some(number) = number {
                self.add_derived(id, FieldValue::Int(number));
            }
        }

        // On the tape, the headers come last, as in a batch.
        let mut at_headers = self.reader;
        let result = skip_headers(&mut self.reader).and_then(|()| self.decode_row_payloads(origin, is_cut));
        std::mem::swap(&mut self.reader, &mut at_headers);
        let result = self.decode_headers().and(result);
        self.reader = at_headers;
        if !is_cut {
            self.add_final_fault(result, true);
            self.add_rest(fields::REST);
        }
        self.tape.close(node, end);
    }

    fn decode_row_payloads(&mut self, origin: &RowOrigin, is_cut: bool) -> Result<(), StopReason> {
        if is_cut || origin.hides_key || origin.hides_value {
            self.decode_plain_payload(fields::RECORD_KEY, origin.hides_key, is_cut)?;
            return self.decode_plain_payload(fields::RECORD_VALUE, origin.hides_value, is_cut);
        }
        self.decode_key_and_value(origin.is_control)
    }

    /// A secret gets no field: it is stored as null, and must not look like a tombstone.
    fn decode_plain_payload(&mut self, id: FieldId, is_secret: bool, is_cut: bool) -> Result<(), StopReason> {
        if is_secret {
            return read_varint(&mut self.reader).map(drop);
        }
        let Some(prefix) = self.read_varint_length(id)? else {
            return Ok(());
        };
        let room = if is_cut { self.reader.remaining() } else { u32::MAX };
        let content_len = prefix.content_len.min(room);
        self.decode_bytes(id, LengthPrefix { content_len, ..prefix })
    }
}

fn skip_headers(reader: &mut ByteReader) -> Result<(), StopReason> {
    let names_and_values = 2 * i64::from(read_varint(reader)?);
    for _ in 0..names_and_values {
        let length = read_varint(reader)?;
        reader.bytes(u64::try_from(length).unwrap_or(0))?;
    }
    Ok(())
}
