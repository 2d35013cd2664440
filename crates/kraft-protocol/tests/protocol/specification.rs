//! Golden test: the two sample messages on the specification page of API key 62 must result in exactly the object tree on that
//! page, including all offsets.

use kraft_protocol::bytes::{ByteReader, Tape};
use kraft_protocol::decode::{DecodeContext, decode_header_and_body, decode_size_prefix};
use kraft_protocol::object_tree::{ObjectTreeBuilder, TREE_BUDGET, write_fields};
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::Direction;
use kraft_testing::samples::{REQUEST, RESPONSE, request_tree, response_tree};
use kraft_testing::wire::from_hex;

/// BrokerRegistration v4.
const API: Option<ApiVersion> = Some(ApiVersion::new(62, 4));

#[test]
fn the_request_has_the_object_tree_of_the_specification_page() {
    assert_eq!(object_tree(Direction::Request, &from_hex(REQUEST)), request_tree());
}

#[test]
fn the_response_has_the_object_tree_of_the_specification_page() {
    assert_eq!(object_tree(Direction::Response, &from_hex(RESPONSE)), response_tree());
}

fn object_tree(direction: Direction, pdu: &[u8]) -> String {
    let mut reader = ByteReader::from_slice(pdu);
    let mut tape = Tape::new();
    assert!(decode_size_prefix(&mut reader, &mut tape));
    let body = decode_header_and_body(direction, API, &mut DecodeContext::default(), &mut reader, &mut tape)
        .expect("the body should be decoded");
    assert_eq!(tape.faults().count(), 0);

    let fields = ObjectTreeBuilder::new(&tape, API, None, 0, TREE_BUDGET).build(pdu);
    let name = body.message.name();
    let mut text = format!("{name} message v{} [0x0000, {}B]\n", body.version, reader.pos());
    write_fields(&fields, false, &mut String::new(), &mut text).expect("a string can be written");
    text
}
