//! Messages of healthy brokers and controllers. The test cases change the fields that a rule checks.

use kafka_protocol::messages::api_versions_response::FinalizedFeatureKey;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::{
    ApiVersionsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerId, BrokerRegistrationRequest,
    BrokerRegistrationResponse,
};
use uuid::Uuid;

/// The default cluster id of the brokers in these tests.
pub const CLUSTER: &str = "3iGUV1m1HTdSD1vw6s_3qA";

/// The id of a second cluster.
pub const OTHER_CLUSTER: &str = "AAAAAAAAQACAAAAAAAAAAQ";

/// The registration request of a healthy Kafka 4.0 broker with its own log directory.
pub fn registration(broker: i32) -> BrokerRegistrationRequest {
    BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(broker))
        .with_cluster_id(CLUSTER.into())
        .with_incarnation_id(incarnation(1))
        .with_listeners(vec![listener("PLAINTEXT", "broker-1")])
        .with_features(vec![feature("metadata.version", 1, 25), feature("kraft.version", 0, 1)])
        .with_log_dirs(vec![directory(broker)])
        .with_previous_broker_epoch(-1)
}

/// The id of a broker process.
pub fn incarnation(number: u8) -> Uuid {
    Uuid::from_bytes([number; 16])
}

/// The id of a log directory.
pub fn directory(number: i32) -> Uuid {
    Uuid::from_u128(0xd1e_0000 << 64 | number as u128)
}

/// A listener on port 9092.
pub fn listener(name: &'static str, host: &'static str) -> Listener {
    Listener::default()
        .with_name(name.into())
        .with_host(host.into())
        .with_port(9092)
}

/// A feature with its range of supported levels.
pub fn feature(name: &'static str, min: i16, max: i16) -> Feature {
    Feature::default()
        .with_name(name.into())
        .with_min_supported_version(min)
        .with_max_supported_version(max)
}

/// A response that accepts a registration with `epoch`.
pub fn accepted(epoch: i64) -> BrokerRegistrationResponse {
    BrokerRegistrationResponse::default().with_broker_epoch(epoch)
}

/// A response that rejects a registration with the error `code`.
pub fn rejected(code: i16) -> BrokerRegistrationResponse {
    BrokerRegistrationResponse::default()
        .with_error_code(code)
        .with_broker_epoch(-1)
}

/// The heartbeat of a broker that wants to be unfenced.
pub fn heartbeat(broker: i32, epoch: i64) -> BrokerHeartbeatRequest {
    BrokerHeartbeatRequest::default()
        .with_broker_id(BrokerId(broker))
        .with_broker_epoch(epoch)
}

/// The heartbeat response for a broker that is caught up and unfenced.
pub fn unfenced() -> BrokerHeartbeatResponse {
    BrokerHeartbeatResponse::default()
        .with_is_caught_up(true)
        .with_is_fenced(false)
}

/// The ApiVersions response of a controller whose cluster has finalized these feature levels.
pub fn finalized(levels: &[(&'static str, i16)]) -> ApiVersionsResponse {
    let level = |&(name, level): &(&'static str, i16)| {
        FinalizedFeatureKey::default()
            .with_name(name.into())
            .with_max_version_level(level)
            .with_min_version_level(level)
    };
    ApiVersionsResponse::default()
        .with_finalized_features_epoch(100)
        .with_finalized_features(levels.iter().map(level).collect())
}
