//! Fuzzes single PDUs. An input consists of three bytes and the PDU without its size prefix. The first two bytes select the API
//! and version of a response; the third describes how the PDU was captured.

use kraft::analysis::memory::Memory;
use kraft::analysis::{Pass, Pdu, dissect};
use kraft::bytes::tape::Tape;
use kraft::net::pairing::Sighting;
use kraft::net::recognize::Side;

use super::sound::{show, sound};

/// It is an answer.
pub const RESPONSE: u8 = 1;
/// More was sent than captured.
pub const CUT: u8 = 2;
/// Its size prefix is its own first four bytes.
pub const UNSIZED: u8 = 4;

/// Bytes that are sent, but not captured, of a PDU that is cut.
const MISSING: u32 = 40;

/// Dissects a PDU, looks again, and shows it in all ways if `shown`.
///
/// # Panics
/// If something that must hold does not.
pub fn try_out(input: &[u8], shown: bool) {
    let Some((&[key, version, flags], rest)) = input.split_first_chunk() else { return };
    let mut captured = Vec::with_capacity(rest.len() + 4);
    let missing = if flags & CUT == 0 { 0 } else { MISSING };
    if flags & UNSIZED == 0 {
        captured.extend((rest.len() as u32 + missing).to_be_bytes());
    }
    captured.extend(rest);
    let length = captured.len() as u32 + missing;
    let (mut memory, mut tape, mut text) = (Memory::new(), Tape::new(), String::new());
    let is_response = flags & RESPONSE != 0;
    let sender = if is_response { Side::B } else { Side::A };
    let pdu = Pdu {
        captured: &captured,
        length,
        sighting: Sighting { frame: 2, time_ns: 2 },
        connection: memory.conversations.connect(),
        sender,
        server: Some(Side::B),
        source: 1,
        destination: 2,
        ports: [0; 2],
        is_local: false,
        stray: false,
        records: || kraft::decode::message::Wanted::All,
    };
    if let (true, Some(id)) = (is_response, captured.get(4..8)) {
        let asked = [&[0, 0, 0, 10, 0, key, 0, version], id, &[0, 0]].concat();
        let request = Pdu { captured: &asked, length: 14, sender: Side::A, ..pdu };
        dissect(&request, Pass::First, &mut memory, &mut tape);
    }
    let first = dissect(&pdu, Pass::First, &mut memory, &mut tape);
    sound(&pdu, &tape);
    if shown {
        show(&pdu, &tape, &first, &memory, &mut text);
    }
    let events = tape.events().to_vec();
    let again = dissect(&pdu, Pass::Again(first.id), &mut memory, &mut tape);
    assert_eq!(tape.events(), events, "another look shows something else");
    assert_eq!((first.api, first.nature, first.time_ns), (again.api, again.nature, again.time_ns));
}
