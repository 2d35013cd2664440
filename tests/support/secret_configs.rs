//! Requests that set configs, one of which is a password.

use bytes::{BufMut, BytesMut};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{CreateTopicsRequest, IncrementalAlterConfigsRequest, RequestHeader, TopicName};
use kafka_protocol::protocol::{Encodable, Request, StrBytes};

/// The value of the secret config, which no output may contain.
pub const PASSWORD: &str = "hunter2-is-secret";
/// The value of the harmless config, which must be shown.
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

/// An IncrementalAlterConfigs request for broker 3, with its size prefix.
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

/// A CreateTopics v7 request for `orders`, with its size prefix.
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
