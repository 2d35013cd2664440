//! Recognizes a malformed message when an extract is read, so that its filler is not described as data.

use super::copy::FILLER;
use crate::bytes::{Fault, Tape, TapeEvent};
use crate::schema::{self, header};

/// Whether a message does not match its definition in bytes that an extract has overwritten. It did not match in the original
/// capture either, but for another reason.
#[inline]
pub fn is_fault_in_filler(pdu: &[u8], tape: &Tape) -> bool {
    pdu.last() == Some(&FILLER) && has_fault_in_tail(pdu, tape)
}

#[cold]
fn has_fault_in_tail(pdu: &[u8], tape: &Tape) -> bool {
    /// A real message may end with a few asterisks, as in the name of an ACL.
    const MIN_LENGTH: usize = 4;
    const SIZE_END: usize = 4;
    const RESPONSE_HEADER_END: usize = 8;

    let start = pdu.iter().rposition(|byte| *byte != FILLER).map_or(0, |last| last + 1);
    // The filler of a malformed message begins after its header, or after its last valid batch.
    let follows_kept_field = || {
        tape.events().iter().any(|event| match *event {
            TapeEvent::Leaf { field, at, len, .. } | TapeEvent::Open { field, at, len, .. } => {
                (at + len) as usize == start && (header::is_header(field.message) || schema::holds_records(field))
            }
            _ => false,
        })
    };
    let is_mismatch = |fault: Fault| fault.is_rejected() || matches!(fault, Fault::TrailingBytes { .. });
    let Some(first) = tape.find_fault(schema::holds_records, is_mismatch) else {
        return start == SIZE_END;
    };
    let at = first.range.at as usize;
    match first.fault {
        // Those of a message that is otherwise valid are overwritten, too, and its last field may be.
        Fault::TrailingBytes { .. } => at > start && start <= RESPONSE_HEADER_END,
        _ => at >= start && (pdu.len() - start >= MIN_LENGTH || follows_kept_field()),
    }
}
