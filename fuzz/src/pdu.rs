//! Fuzzes single PDUs. An input consists of three bytes and the PDU without its size prefix. The first two bytes select the API
//! and version of a response; the third describes how the PDU was captured.

use kraft::internals::analysis::{Analysis, Pass, Pdu};
use kraft::internals::bytes::pdu::FrameRef;
use kraft::internals::bytes::tape::Tape;
use kraft::internals::bytes::time::Timestamp;
use kraft::internals::net::recognize::Side;

use super::invariants::{check_tape, render};

/// It is an answer.
pub const RESPONSE: u8 = 1;
/// More was sent than captured.
pub const TRUNCATED: u8 = 2;
/// Its size prefix is its own first four bytes.
pub const UNSIZED: u8 = 4;

/// Bytes that are sent, but not captured, of a PDU that is cut.
const MISSING: u32 = 40;

/// Dissects a PDU, looks again, and shows it in all ways if `shown`.
///
/// # Panics
/// If something that must hold does not.
pub fn run(input: &[u8], shown: bool) {
    let Some((&[key, version, flags], rest)) = input.split_first_chunk() else {
        return;
    };
    let mut captured = Vec::with_capacity(rest.len() + 4);
    let missing = if flags & TRUNCATED == 0 { 0 } else { MISSING };
    if flags & UNSIZED == 0 {
        captured.extend((rest.len() as u32 + missing).to_be_bytes());
    }
    captured.extend(rest);
    let length = captured.len() as u32 + missing;
    let mut analysis = Analysis::new();
    let mut tape = Tape::new();
    let mut text = String::new();
    let is_response = flags & RESPONSE != 0;
    let sender = if is_response { Side::B } else { Side::A };
    let pdu = Pdu {
        captured: &captured,
        length,
        frame: FrameRef {
            frame: 2,
            time: Timestamp(2),
        },
        connection: analysis.state.add_connection(None),
        sender,
        server: Some(Side::B),
        is_stray: false,
        wanted_records: || kraft::internals::decode::message::RecordsWanted::All,
    };
    if let (true, Some(id)) = (is_response, captured.get(4..8)) {
        let asked = [&[0, 0, 0, 10, 0, key, 0, version], id, &[0, 0]].concat();
        let request = Pdu {
            captured: &asked,
            length: 14,
            sender: Side::A,
            ..pdu
        };
        analysis.dissect(&request, Pass::First, &mut tape);
    }
    let first = analysis.dissect(&pdu, Pass::First, &mut tape);
    check_tape(&pdu, &tape);
    if shown {
        render(&pdu, &tape, &first, &analysis, &mut text);
    }
    let events = tape.events().to_vec();
    let again = analysis.dissect(&pdu, Pass::Again(first.id), &mut tape);
    assert_eq!(tape.events(), events, "another look shows something else");
    assert_eq!(
        (first.api, first.kind, first.response_time),
        (again.api, again.kind, again.response_time)
    );
}
