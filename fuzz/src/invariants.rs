//! Properties that the tape of every PDU must have, whatever its bytes.

use kraft::internals::analysis::{Analysis, Pdu, Summary};
use kraft::internals::bytes::fault::StopReason;
use kraft::internals::bytes::tape::BASE_EVENT_LIMIT;
use kraft::internals::bytes::tape::{Tape, TapeEvent};
use kraft::internals::report::statistics::PduStats;

use super::dump;

use super::tiling::assert_contiguous;

/// Events that a byte can give at most, not counting notes: of these one PDU has [`MAX_FAULTS`].
const EVENTS_PER_BYTE: usize = 3;
/// Notes of one PDU: so many errors (`Tape::add_fault`), and one that says why decoding has stopped.
const MAX_FAULTS: usize = 10_001;
/// Events that belong to no byte.
const EVENTS_PER_PDU: usize = 8;
/// Events of one element and of all that is open around it.
const EVENTS_OVER_LIMIT: usize = 32;

/// Checks the tape of a PDU.
///
/// # Panics
/// If it is not sound.
pub fn check_tape(pdu: &Pdu, tape: &Tape) {
    let captured = pdu.captured.len() as u32;
    let events = tape.events();
    let end = assert_contiguous(events);
    match tape.stop().map(|stop| (stop.at, stop.reason)) {
        Some((at, StopReason::NotCaptured { needs })) => {
            assert_eq!(end, at, "what was decoded does not end where it stopped");
            assert!(
                at <= captured && captured < at + needs,
                "{needs} bytes at {at} were captured"
            );
            assert!(at + needs <= pdu.length, "{needs} bytes at {at} were never sent");
        }
        _ => assert_eq!(end, captured, "what was decoded does not end with what was captured"),
    }
    let limit = EVENTS_PER_PDU + EVENTS_PER_BYTE * (captured as usize + tape.buffered_bytes());
    let notes = tape.faults().count();
    // Large messages may have as many events as bytes, and twice as many in records.
    let most = BASE_EVENT_LIMIT.max(2 * captured as usize) + EVENTS_OVER_LIMIT;
    assert!(
        notes <= MAX_FAULTS && events.len() <= most,
        "{notes} notes, {} events",
        events.len()
    );
    assert!(
        events.len() - notes <= limit,
        "{} events of {captured} bytes",
        events.len()
    );
    check_fault_ranges(pdu.length, events);
}

/// Every note is about bytes of what it stands in: the PDU, or a buffer.
fn check_fault_ranges(length: u32, events: &[TapeEvent]) {
    let mut lengths = vec![length];
    for event in events {
        let innermost = lengths.last_mut().expect("what closes was opened");
        match *event {
            TapeEvent::Open { .. } => {
                let same = *innermost;
                lengths.push(same);
            }
            TapeEvent::Close => drop(lengths.pop()),
            TapeEvent::Buffer { len, .. } => *innermost = len,
            TapeEvent::Fault { at, len, .. } => {
                assert!(
                    at.checked_add(len).is_some_and(|end| end <= *innermost),
                    "{event:?} is not inside"
                );
            }
            TapeEvent::Leaf { .. } => {}
        }
    }
}

/// Inputs of which one is shown.
const RENDER_ONE_IN: u8 = 64;

/// Whether the PDUs of an input are shown, which takes most of the time. It goes by all bytes, so that no input that is shown
/// has only descendants that are.
pub fn should_render(input: &[u8]) -> bool {
    input.iter().fold(0u8, |sum, byte| sum.wrapping_add(*byte)) % RENDER_ONE_IN == 0
}

/// Shows a PDU in all ways in which it can be shown.
///
/// # Panics
/// If nothing is shown.
pub fn render(pdu: &Pdu, tape: &Tape, summary: &Summary, analysis: &Analysis, text: &mut String) {
    text.clear();
    summary.write_info(pdu.captured, tape, text);
    assert!(!text.is_empty(), "a PDU without a line");
    dump::tree(pdu, tape, summary, text);
    let mut rows = 0;
    PduStats::new(summary, pdu.connection, pdu.captured, tape, analysis).count(analysis, &mut |_, _| rows += 1);
    assert!(rows > 0, "a PDU that counts as nothing");
}
