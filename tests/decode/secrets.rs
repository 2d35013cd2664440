//! Passwords in configs must not be shown anywhere: not in texts, and not in Wireshark's tree, columns or exports.

use bytes::{BufMut, BytesMut};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{CreateTopicsRequest, IncrementalAlterConfigsRequest, RequestHeader, TopicName};
use kafka_protocol::protocol::{Encodable, Request, StrBytes};
use kraft::DecodedMessage;
use kraft_analysis::{Analysis, Pass, Pdu};
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::ConnectionId;
use kraft_state::net::Side;

use crate::support::standalone;

pub const PASSWORD: &str = "hunter2-is-secret";
pub const SIZE: &str = "1073741824";

/// Encodes a request with its header and size prefix.
fn frame<R: Request>(version: i16, request: &R) -> Vec<u8> {
    let mut body = BytesMut::new();
    RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(1)
        .with_client_id(Some(StrBytes::from_static_str("admin")))
        .encode(&mut body, R::header_version(version))
        .expect("kafka-protocol should encode the header");
    request
        .encode(&mut body, version)
        .expect("kafka-protocol should encode the request");
    let mut framed = BytesMut::new();
    framed.put_u32(body.len() as u32);
    framed.extend_from_slice(&body);
    framed.to_vec()
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

pub fn alter_configs(version: i16) -> Vec<u8> {
    let config = |name, value| {
        AlterableConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    };
    let configs = vec![
        config("log.segment.bytes", SIZE),
        config("listener.name.in.ssl.key.password", PASSWORD),
    ];
    let broker = AlterConfigsResource::default()
        .with_resource_type(4)
        .with_resource_name(text("3"));
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![broker.with_configs(configs)]);
    frame(version, &request)
}

pub fn create_topics() -> Vec<u8> {
    let config = |name, value| {
        CreatableTopicConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    };
    let topic = CreatableTopic::default()
        .with_name(TopicName(text("orders")))
        .with_configs(vec![config("segment.bytes", SIZE), config("my.own.secret", PASSWORD)]);
    frame(7, &CreateTopicsRequest::default().with_topics(vec![topic]))
}

/// A message with an unknown version, whose bytes stay undecoded.
pub fn with_unknown_version() -> Vec<u8> {
    let mut bytes = alter_configs(1);
    bytes[6..8].copy_from_slice(&99i16.to_be_bytes());
    bytes
}

/// A PDU that the client sends.
fn pdu(bytes: &[u8]) -> Pdu<'_> {
    standalone::pdu(bytes, ConnectionId(0), Side::A, 1)
}

fn dumped(pdu: &Pdu) -> String {
    let mut analysis = Analysis::new();
    let mut tape = Tape::new();
    let mut out = String::new();
    analysis.state.add_connection(None);
    let dissection = analysis.dissect(pdu, Pass::First, &mut tape);
    out.push_str(&DecodedMessage::from_pdu(&dissection, pdu, &tape).to_string());
    out
}

#[test]
fn the_text_of_a_message_has_no_password() {
    for bytes in [alter_configs(0), alter_configs(1), create_topics()] {
        let text = dumped(&pdu(&bytes));
        assert!(text.contains(SIZE) && text.contains("17 bytes, not shown"), "{text}");
        assert!(!text.contains(PASSWORD), "{text}");
    }
    let raw = dumped(&pdu(&with_unknown_version()));
    assert!(
        raw.contains("bytes, not shown") && !raw.contains(&hex(PASSWORD)),
        "{raw}"
    );
}

/// Covers the end of a message whose start was lost, bytes after an impossible size, and a response to an unknown
/// request.
#[test]
fn bytes_of_no_known_message_are_not_shown() {
    let with_password = |prefix: &[u8]| [prefix, PASSWORD.as_bytes()].concat();
    let stray = with_password(b"r\0");
    let unframed = with_password(&[0x7f; 8]);
    let response = with_password(&[0, 0, 0, 4 + PASSWORD.len() as u8, 0, 0, 0, 1]);
    for pdu in [
        Pdu {
            is_stray: true,
            ..pdu(&stray)
        },
        pdu(&unframed),
        Pdu {
            sender: Side::B,
            ..pdu(&response)
        },
    ] {
        let text = dumped(&pdu);
        assert!(
            text.contains("bytes, not shown") && !text.contains(&hex(PASSWORD)),
            "{text}"
        );
    }
}

fn hex(text: &str) -> String {
    text.bytes().map(|byte| format!("{byte:02x}")).collect()
}
