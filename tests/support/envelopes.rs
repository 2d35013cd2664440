//! The parts of an Envelope (KIP-590), from an independent encoder.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, RequestHeader};
use kafka_protocol::protocol::{Encodable, StrBytes};

const CREATE_TOPICS: i16 = 19;

/// Encodes a header or a body in this version.
pub fn encoded(message: &impl Encodable, version: i16) -> BytesMut {
    let mut out = BytesMut::new();
    message
        .encode(&mut out, version)
        .expect("kafka-protocol should support this version");
    out
}

/// The header of a request from the client `admin`.
pub fn header(key: i16, version: i16, correlation_id: i32) -> RequestHeader {
    RequestHeader::default()
        .with_request_api_key(key)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some("admin".into()))
}

/// Encodes Kafka's `DefaultPrincipalData`: the version, the type, the name, and whether a delegation token was used.
pub fn principal(name: &str) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(0);
    out.put_slice(b"\x05User");
    out.put_u8(name.len() as u8 + 1);
    out.put_slice(name.as_bytes());
    out.put_slice(&[0, 0]);
    out.freeze()
}

/// A CreateTopics v7 request for `orders`, with its header but without a size prefix, as an Envelope contains it.
pub fn create_topics() -> Vec<u8> {
    let topic = CreatableTopic::default()
        .with_name(StrBytes::from_static_str("orders").into())
        .with_num_partitions(3);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]);
    [encoded(&header(CREATE_TOPICS, 7, 9), 2), encoded(&request, 7)].concat()
}
