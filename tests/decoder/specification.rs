//! Golden test: the two sample messages on the specification page of API key 62 must result in exactly the object tree on that
//! page, including all offsets.

use kraft::internals::analysis::{Analysis, Pass};
use kraft::internals::bytes::pdu::ConnectionId;
use kraft::internals::bytes::tape::Tape;
use kraft::internals::net::recognize::Side;

use crate::support::dump;
use crate::support::standalone::pdu;

/// The smallest legal request: all numbers are zero, all strings empty, and each array has one element (79 bytes).
const REQUEST: &str = "0000004b 003e0004 00000000 0000 00 00000000 01 00000000000000000000000000000000 \
                       02 01 01 0000 0000 00 02 01 0000 0000 00 01 00 02 00000000000000000000000000000000 \
                       0000000000000000 00";

/// The smallest legal response (24 bytes).
const RESPONSE: &str = "00000014 00000000 00 00000000 0000 0000000000000000 00";

fn bytes(hex: &str) -> Vec<u8> {
    data_encoding::HEXLOWER
        .decode(hex.replace(' ', "").as_bytes())
        .expect("the samples are hex")
}

fn object_tree(captured: &[u8], sender: Side, frame: u32, connection: ConnectionId, analysis: &mut Analysis) -> String {
    let pdu = pdu(captured, connection, sender, frame);
    let mut tape = Tape::new();
    let summary = analysis.dissect(&pdu, Pass::First, &mut tape);
    let mut text = String::new();
    dump::tree(&pdu, &tape, &summary, &mut text);
    text
}

#[test]
fn both_sample_messages_give_the_object_tree_of_the_specification_page() {
    let mut analysis = Analysis::new();
    let connection = analysis.state.add_connection(None);
    let request = object_tree(&bytes(REQUEST), Side::A, 1, connection, &mut analysis);
    let response = object_tree(&bytes(RESPONSE), Side::B, 2, connection, &mut analysis);
    assert_eq!(request, without_descriptions(include_str!("specification/request.txt")));
    assert_eq!(
        response,
        without_descriptions(include_str!("specification/response.txt"))
    );
}

/// Removes the descriptions that the page has after the offset of each field.
fn without_descriptions(page: &str) -> String {
    let end = |line: &str| line.find("B]").map_or(line.len(), |at| at + 2);
    page.lines().map(|line| format!("{}\n", &line[..end(line)])).collect()
}
