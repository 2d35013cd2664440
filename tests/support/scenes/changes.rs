//! An admin client changes the cluster.

use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request};

use crate::support::scenario::{HOST_1, Scenario};

pub const TOPIC: i8 = 2;

pub const BROKER: i8 = 4;

pub const SET: i8 = 0;

pub const DELETE: i8 = 1;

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
