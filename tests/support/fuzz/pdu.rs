//! Fuzzes single PDUs. An input consists of three bytes and the PDU without its size prefix. The first two bytes select the API
//! and version of a response; the third describes how the PDU was captured.

use kraft_analysis::{Analysis, Pass, Pdu};
use kraft_net::Side;
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::{FrameRef, Timestamp};

use super::invariants::{check_tape, render};
use crate::staging::state_mut;

/// Flag: the PDU is a response.
pub const RESPONSE: u8 = 1;
/// Flag: the last bytes of the PDU were not captured.
pub const TRUNCATED: u8 = 2;
/// Flag: no size prefix is added, so the first four bytes of the input act as one.
pub const UNSIZED: u8 = 4;

/// The number of bytes that [`TRUNCATED`] removes.
const MISSING: u32 = 40;

/// Dissects a PDU twice. With `should_render`, also renders it in all formats.
///
/// # Panics
/// If an invariant is violated.
pub fn run(input: &[u8], should_render: bool) {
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
    let mut analysis = Analysis::default();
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
        connection: state_mut(&mut analysis).add_connection(None),
        sender,
        server: Some(Side::B),
        is_stray: false,
        wanted_records: || RecordsWanted::All,
    };
    if is_response && let Some(correlation_id) = captured.get(4..8) {
        let request_bytes = [&[0, 0, 0, 10, 0, key, 0, version], correlation_id, &[0, 0]].concat();
        let request = Pdu {
            captured: &request_bytes,
            length: 14,
            sender: Side::A,
            ..pdu
        };
        analysis.dissect(&request, Pass::First, &mut tape);
    }
    let first = analysis.dissect(&pdu, Pass::First, &mut tape);
    check_tape(&pdu, &tape);
    if should_render {
        render(&pdu, &tape, &first, &analysis, &mut text);
    }
    let events = tape.events().to_vec();
    let second = analysis.dissect(&pdu, Pass::Again(first.id), &mut tape);
    assert_eq!(tape.events(), events, "the second pass decodes other events");
    assert_eq!(
        (first.api, first.kind, first.response_time),
        (second.api, second.kind, second.response_time)
    );
}
