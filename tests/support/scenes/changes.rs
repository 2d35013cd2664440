//! An admin client changes the cluster.

use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request};

use crate::scenario::{HOST_1, Scenario};

/// The resource type of a topic (Kafka's `ConfigResource.Type`).
pub const TOPIC: i8 = 2;

/// The resource type of a broker.
pub const BROKER: i8 = 4;

/// The operation that sets a config (Kafka's `AlterConfigOp.OpType`).
pub const SET: i8 = 0;

/// The operation that deletes a config.
pub const DELETE: i8 = 1;

/// The client `admin` sends a request on a new connection, and gets the response.
pub fn exchange<R: Request>(
    scenario: &mut Scenario,
    version: i16,
    request: &R,
    response: &(impl Encodable + HeaderVersion),
) {
    scenario.client_id = "admin";
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, version, request);
    scenario.respond(connection, response);
}

/// Changes a config of the topic `orders`, or the default of all brokers.
pub fn alter_config(
    scenario: &mut Scenario,
    resource_type: i8,
    name: &'static str,
    operation: i8,
    value: &'static str,
) {
    let resource_name = if resource_type == TOPIC { "orders" } else { "" };
    let config = AlterableConfig::default()
        .with_name(name.into())
        .with_config_operation(operation)
        .with_value(Some(value.into()));
    let resource = AlterConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(resource_name.into())
        .with_configs(vec![config]);
    let result = AlterConfigsResourceResponse::default()
        .with_resource_type(resource_type)
        .with_resource_name(resource_name.into());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let response = IncrementalAlterConfigsResponse::default().with_responses(vec![result]);
    exchange(scenario, 1, &request, &response);
}
