//! Hides the bytes of a pasted message that may belong to another one.

use kraft_protocol::bytes::{FieldValue, Tape, TapeEvent, payload};
use kraft_protocol::schema::header;

/// Hides the bytes that were not decoded, and in a damaged message also the strings that extend over binary data. If
/// the start or the size of a message is wrong, these bytes belong to another message, and may contain a password.
pub(crate) fn hide_foreign_bytes(tape: &mut Tape, pdu: &[u8]) {
    let is_damaged = tape.stop().is_some() || tape.faults().next().is_some();
    let mut position = 0;
    while let Some(&event) = tape.events().get(position) {
        match event {
            TapeEvent::Leaf {
                field: header::UNDECODED,
                ..
            } => tape.hide(position),
            TapeEvent::Leaf {
                at,
                len,
                value: FieldValue::Text { prefix },
                ..
            } if is_damaged && payload(pdu, at, len, prefix).iter().any(u8::is_ascii_control) => tape.hide(position),
            // Batches hide their own secrets, and their offsets may refer to a buffer.
            TapeEvent::Open { field, events, .. } if header::is_record_structure(field.message) => {
                position += events as usize - 1;
            }
            _ => {}
        }
        position += 1;
    }
}
