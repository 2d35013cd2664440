//! The connection of an admin client, and a response to it.

use kafka_protocol::messages::CreateTopicsResponse;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;

use crate::scenario::{ConnectionHandle, HOST_1, Scenario};

/// Opens a connection from [`HOST_1`], and sets the client id to `admin`.
pub fn connect_admin(scenario: &mut Scenario) -> ConnectionHandle {
    scenario.client_id = "admin";
    scenario.connect(HOST_1)
}

/// A response with this error for the topic `orders`.
pub fn create_topics_response(error: i16, message: Option<&'static str>) -> CreateTopicsResponse {
    let topic = CreatableTopicResult::default().with_name(kafka_protocol::messages::TopicName("orders".into()));
    let topic = topic.with_error_code(error).with_error_message(message.map(Into::into));
    CreateTopicsResponse::default().with_topics(vec![topic])
}
