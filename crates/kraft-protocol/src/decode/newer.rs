//! Decodes a version that is newer than the schema with the newest known layout. About half of all new flexible versions
//! add only tagged fields or error codes, and a layout that does not apply hardly ever ends exactly at the end of a message.

use super::context::{DecodeContext, DecodeMessageFn};
use crate::bytes::{ByteReader, Tape, TapeEvent};
use crate::schema::{Api, MessageSpec};

/// The body of a request or response whose version is unknown.
pub(super) struct NewerBody {
    pub(super) api: &'static Api,
    pub(super) message: &'static MessageSpec,
    pub(super) version: i16,
    pub(super) decode_message: DecodeMessageFn,
}

impl NewerBody {
    /// Decodes the body if it fits the newest layout exactly, and returns the version of that layout. Otherwise, it
    /// leaves the reader and the tape as they are.
    #[cold]
    pub(super) fn decode(&self, context: &mut DecodeContext, reader: &mut ByteReader, tape: &mut Tape) -> Option<i16> {
        let layout = self.api.layout_for(self.version)?;
        if !self.fits_exactly(context, *reader, tape) {
            return None;
        }
        let first_event = tape.len();
        context.may_contain_secrets |= self.api.carries_secrets();
        // Cannot fail, because faults in records do not stop their message.
        let _ = (self.decode_message)(context, self.message, layout, reader, tape);
        if self.api.carries_secrets() {
            self.hide_strings_and_bytes(first_event, tape);
        }
        Some(layout)
    }

    /// Whether the newest layout ends at the end of the message, without any fault. Records are not decoded, so that the
    /// result does not depend on which of them are wanted.
    fn fits_exactly(&self, context: &DecodeContext, mut reader: ByteReader, tape: &mut Tape) -> bool {
        let first_event = tape.len();
        let mut trial = DecodeContext {
            // The message inside an Envelope has its own version, and says nothing about this layout.
            is_nested: true,
            is_record: context.is_record,
            ..DecodeContext::default()
        };
        let result = (self.decode_message)(&mut trial, self.message, self.message.versions.last, &mut reader, tape);
        let fits = result.is_ok() && reader.remaining() == 0 && tape.faults().next().is_none();
        tape.rewind(first_event);
        fits
    }

    /// If the layout fits by chance, any field may have the bytes of a secret. A nested message has its own version.
    fn hide_strings_and_bytes(&self, first_event: usize, tape: &mut Tape) {
        for position in first_event..tape.len() {
            if matches!(tape.events()[position], TapeEvent::Leaf { field, .. } if field.message == self.message.id) {
                tape.hide(position);
            }
        }
    }
}
