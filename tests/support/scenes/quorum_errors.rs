//! Requests to the quorum, with responses that can have an error.

use bytes::Bytes;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, LeaderIdAndEpoch, PartitionData};
use kafka_protocol::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, ApiVersionsRequest, ApiVersionsResponse, BrokerId,
    ControllerRegistrationRequest, ControllerRegistrationResponse, FetchRequest, FetchResponse,
    SaslAuthenticateRequest, SaslHandshakeRequest, SaslHandshakeResponse, TopicName, VoteRequest, VoteResponse,
    vote_request, vote_response,
};
use kafka_protocol::protocol::{Request, StrBytes};

use super::messages::{CLUSTER, directory};
use crate::batches::METADATA_TOPIC;
use crate::scenario::{ConnectionHandle, HOST_1, Scenario};

/// A version of Fetch that has topic names instead of ids.
pub const FETCH_VERSION: i16 = 12;

/// The API keys that tell a broker: Produce, Fetch and ApiVersions.
pub const BROKER_APIS: [i16; 3] = [0, 1, 18];

/// The API keys that tell a controller: Fetch, ApiVersions, Vote and BrokerRegistration.
pub const CONTROLLER_APIS: [i16; 4] = [1, 18, 52, 62];

/// The name of the metadata topic.
pub fn metadata_topic() -> TopicName {
    TopicName(StrBytes::from_static_str(METADATA_TOPIC))
}

/// The Fetch request of a node that has read the metadata log up to offset 40.
pub fn fetch_request(node: i32, cluster: &'static str, epoch: i32) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_current_leader_epoch(epoch)
        .with_fetch_offset(40);
    let topic = FetchTopic::default()
        .with_topic(metadata_topic())
        .with_partitions(vec![partition]);
    FetchRequest::default()
        .with_cluster_id(Some(cluster.into()))
        .with_replica_id(BrokerId(node))
        .with_topics(vec![topic])
}

/// A Fetch response with the error `code` for the metadata partition.
pub fn partition_error(code: i16) -> FetchResponse {
    fetch_response(code, PartitionData::default())
}

fn fetch_response(code: i16, partition: PartitionData) -> FetchResponse {
    let topic = FetchableTopicResponse::default()
        .with_topic(metadata_topic())
        .with_partitions(vec![partition.with_error_code(code).with_records(Some(Bytes::new()))]);
    FetchResponse::default().with_responses(vec![topic])
}

/// Like [`partition_error`], with the current leader (-1 for none) and its epoch.
pub fn partition_error_with_leader(code: i16, leader: i32, epoch: i32) -> FetchResponse {
    let leader = LeaderIdAndEpoch::default()
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch);
    fetch_response(code, PartitionData::default().with_current_leader(leader))
}

/// A Fetch response with a top-level error code.
pub fn top_level_error(code: i16) -> FetchResponse {
    FetchResponse::default().with_error_code(code)
}

/// Broker 2 fetches the metadata log on a new connection.
pub fn fetch_log(scenario: &mut Scenario, cluster: &'static str, response: &FetchResponse) {
    let connection = scenario.connect(HOST_1);
    fetch_log_on(scenario, connection, cluster, response);
}

/// Fetches the metadata log with this cluster id, and gets `response`.
pub fn fetch_log_on(
    scenario: &mut Scenario,
    connection: ConnectionHandle,
    cluster: &'static str,
    response: &FetchResponse,
) {
    scenario.request(connection, FETCH_VERSION, &fetch_request(2, cluster, 3));
    scenario.respond(connection, response);
}

/// Like [`fetch_log`], but only the header of the request is captured.
pub fn fetch_log_truncated(scenario: &mut Scenario, response: &FetchResponse) {
    let connection = scenario.connect(HOST_1);
    scenario.truncated_request(connection, FETCH_VERSION, &fetch_request(2, CLUSTER, 3), |bytes| {
        &bytes[..24]
    });
    scenario.respond(connection, response);
}

/// Starts SASL/PLAIN authentication as `user`, up to the SaslAuthenticate request.
pub fn start_authentication(scenario: &mut Scenario, user: &str) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    scenario.request(
        connection,
        1,
        &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()),
    );
    scenario.respond(
        connection,
        &SaslHandshakeResponse::default().with_mechanisms(vec!["PLAIN".into()]),
    );
    let token = format!("\0{user}\0{user}-secret");
    scenario.request(
        connection,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into_bytes().into()),
    );
    connection
}

/// The ApiVersions response of a listener that supports these API keys.
fn api_versions_response(keys: &[i16]) -> ApiVersionsResponse {
    let api = |key: &i16| ApiVersion::default().with_api_key(*key).with_max_version(20);
    ApiVersionsResponse::default().with_api_keys(keys.iter().map(api).collect())
}

/// Connects to a listener that supports these API keys, and exchanges ApiVersions.
pub fn exchange_api_versions(scenario: &mut Scenario, keys: &[i16]) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 3, &ApiVersionsRequest::default());
    scenario.respond(connection, &api_versions_response(keys));
    connection
}

/// A candidate asks voter 3002 for its vote, and gets the error `code`.
pub fn exchange_vote(scenario: &mut Scenario, version: i16, code: i16) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, version, &vote_request());
    scenario.respond(connection, &vote_response(code));
}

/// Node 3001 asks for a vote in epoch 5.
pub fn vote_request() -> VoteRequest {
    let partition = vote_request::PartitionData::default()
        .with_replica_id(BrokerId(3001))
        .with_replica_epoch(5)
        .with_voter_directory_id(directory(2));
    let topic = vote_request::TopicData::default()
        .with_topic_name(metadata_topic())
        .with_partitions(vec![partition]);
    VoteRequest::default()
        .with_cluster_id(Some(CLUSTER.into()))
        .with_voter_id(BrokerId(3002))
        .with_topics(vec![topic])
}

/// A response to a Vote request, in epoch 6, with this error code for the partition.
pub fn vote_response(code: i16) -> VoteResponse {
    let partition = vote_response::PartitionData::default()
        .with_error_code(code)
        .with_leader_epoch(6);
    let topic = vote_response::TopicData::default()
        .with_topic_name(metadata_topic())
        .with_partitions(vec![partition]);
    VoteResponse::default().with_topics(vec![topic])
}

/// Tries to add voter 3001, and gets the error `code`.
pub fn add_voter(scenario: &mut Scenario, is_truncated: bool, code: i16, message: Option<&'static str>) {
    let request = AddRaftVoterRequest::default()
        .with_voter_id(3001)
        .with_voter_directory_id(directory(1));
    let connection = scenario.connect(HOST_1);
    send_request(scenario, connection, &request, is_truncated);
    scenario.respond(connection, &add_voter_response(code, message));
}

/// A response to AddRaftVoter with this error.
pub fn add_voter_response(code: i16, message: Option<&'static str>) -> AddRaftVoterResponse {
    AddRaftVoterResponse::default()
        .with_error_code(code)
        .with_error_message(message.map(Into::into))
}

/// Sends `request` in version 0. If `is_truncated`, only its first 20 bytes are captured.
pub fn send_request<R: Request>(
    scenario: &mut Scenario,
    connection: ConnectionHandle,
    request: &R,
    is_truncated: bool,
) {
    if is_truncated {
        scenario.truncated_request(connection, 0, request, |bytes| &bytes[..20]);
    } else {
        scenario.request(connection, 0, request);
    }
}

/// Controller 3001 registers on a new connection, and gets this error code.
pub fn register_controller(scenario: &mut Scenario, is_truncated: bool, code: i16) {
    let request = ControllerRegistrationRequest::default().with_controller_id(3001);
    let connection = scenario.connect(HOST_1);
    send_request(scenario, connection, &request, is_truncated);
    scenario.respond(
        connection,
        &ControllerRegistrationResponse::default().with_error_code(code),
    );
}
