//! Properties that the tape of every PDU must have, whatever its bytes.

use std::borrow::Cow;

use kraft_analysis::{Analysis, Dissection, Pdu, write_info};
use kraft_export::DecodedMessage;
use kraft_protocol::bytes::{BASE_EVENT_LIMIT, StopReason, Tape, TapeEvent, WorkBudget};
use kraft_protocol::schema::messages::{BATCHES, MESSAGE_SETS, PRODUCE_REQUEST};

use crate::tiling::assert_contiguous;

/// The maximum number of events per byte, not counting faults, which [`MAX_FAULTS`] limits.
const EVENTS_PER_BYTE: usize = 3;
/// The maximum number of faults of a PDU: the limit of `Tape::add_fault`, and one that says why decoding has stopped.
const MAX_FAULTS: usize = 10_001;
/// The number of events that are not caused by any byte.
const EVENTS_PER_PDU: usize = 8;
/// The allowed excess over the event limit: the events of one element and of its enclosing containers.
const EVENTS_OVER_LIMIT: usize = 32;

/// Checks the tape of a PDU.
///
/// # Panics
/// If an invariant is violated.
pub fn check_tape(pdu: &Pdu, tape: &Tape) {
    let captured = pdu.captured.len() as u32;
    let events = tape.events();
    let end = assert_contiguous(events);
    match tape.stop().map(|stop| (stop.at, stop.reason)) {
        Some((at, StopReason::NotCaptured { needs })) => {
            assert_eq!(end, at, "the tape does not end where decoding stopped");
            assert!(
                at <= captured && captured < at + needs,
                "{needs} bytes at {at} were captured"
            );
            assert!(at + needs <= pdu.length, "{needs} bytes at {at} were never sent");
        }
        _ => assert_eq!(end, captured, "the tape does not end with the captured bytes"),
    }
    let limit = EVENTS_PER_PDU + EVENTS_PER_BYTE * (captured as usize + tape.buffered_bytes());
    let faults = tape.faults().count();
    // Records and the other fields have separate limits.
    let in_records = WorkBudget::of_message(captured as usize).values;
    let max_events = in_records + BASE_EVENT_LIMIT.max(captured as usize) + EVENTS_OVER_LIMIT;
    assert!(
        faults <= MAX_FAULTS && events.len() <= max_events,
        "{faults} faults, {} events",
        events.len()
    );
    assert!(
        events.len() - faults <= limit,
        "{} events of {captured} bytes",
        events.len()
    );
    check_fault_ranges(pdu.length, events);
}

/// Checks that every fault refers to bytes inside its data source: the PDU or a buffer.
fn check_fault_ranges(length: u32, events: &[TapeEvent]) {
    let mut lengths = vec![length];
    for event in events {
        let innermost = lengths.last_mut().expect("a Close event should match an Open event");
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
                    "{event:?} is outside its data source"
                );
            }
            TapeEvent::Leaf { .. } => {}
        }
    }
}

/// One in this many inputs is rendered.
const RENDER_ONE_IN: u8 = 64;

/// Whether to render the PDUs of an input, which takes most of the time. The result depends on all bytes, so that the
/// mutations of a rendered input are not all rendered too.
pub fn should_render(input: &[u8]) -> bool {
    input.iter().fold(0u8, |sum, byte| sum.wrapping_add(*byte)) % RENDER_ONE_IN == 0
}

/// Renders a PDU in all formats: the Info column, the tree and the statistics.
///
/// # Panics
/// If the Info column is empty.
pub fn render(pdu: &Pdu, tape: &Tape, dissection: &Dissection, analysis: &Analysis, text: &mut String) {
    text.clear();
    write_info(dissection, pdu.captured, tape, analysis.state(), text);
    assert!(!text.is_empty(), "the Info column is empty");
    text.push_str(&DecodedMessage::from_pdu(dissection, pdu, tape).to_string());
}

/// The events of a PDU without the offsets of produced records, which only a second pass has from the response.
pub fn without_assigned_offsets(events: &[TapeEvent]) -> Cow<'_, [TapeEvent]> {
    let is_produce =
        |event: &TapeEvent| matches!(event, TapeEvent::Open { field, .. } if field.message == PRODUCE_REQUEST.id);
    if !events.iter().any(is_produce) {
        return events.into();
    }
    let offsets = [
        BATCHES.id_of("RecordBatch.Records.Record.Offset"),
        MESSAGE_SETS.id_of("RecordSet.RecordOffset"),
    ];
    let mut kept = events.to_vec();
    kept.retain(|event| !matches!(event, TapeEvent::Leaf { field, .. } if offsets.contains(field)));
    for event in &mut kept {
        if let TapeEvent::Open { events, .. } = event {
            *events = 0;
        }
    }
    kept.into()
}
