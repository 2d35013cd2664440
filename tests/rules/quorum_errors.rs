//! Test cases for the rules about error responses of the quorum.

use bytes::Bytes;
use data_encoding::BASE64URL_NOPAD;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, LeaderIdAndEpoch, PartitionData};
use kafka_protocol::messages::fetch_snapshot_request::{PartitionSnapshot, SnapshotId, TopicSnapshot};
use kafka_protocol::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, ApiVersionsRequest, ApiVersionsResponse, BrokerId,
    ControllerRegistrationRequest, ControllerRegistrationResponse, FetchRequest, FetchResponse, FetchSnapshotRequest,
    FetchSnapshotResponse, RemoveRaftVoterRequest, RemoveRaftVoterResponse, SaslAuthenticateRequest,
    SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse, TopicName, VoteRequest, VoteResponse,
};
use kafka_protocol::messages::{vote_request, vote_response};
use kafka_protocol::protocol::{Request, StrBytes};
use kraft::internals::util::pdu::PduId;

use super::finding_texts;
use super::messages::{CLUSTER, OTHER_CLUSTER, directory, heartbeat, registration, rejected};
use super::pair::Pair;
use super::scenes::{REGISTRATION_VERSION, register_broker};

use crate::support::batches::METADATA_TOPIC;
use crate::support::expert_items::ExpertItem;
use crate::support::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};

/// The test cases of this file, grouped by subject.
pub const PAIRS: &[&[Pair]] = &[
    CLUSTERS,
    AUTHORIZATION,
    LISTENERS,
    VOTES,
    EPOCHS,
    SNAPSHOTS,
    VOTERS,
    CONTROLLERS,
    SASL,
];

/// A version of Fetch that has topic names instead of ids.
const FETCH_VERSION: i16 = 12;

fn metadata_topic() -> TopicName {
    TopicName(StrBytes::from_static_str(METADATA_TOPIC))
}

/// The Fetch request of a node that has read the metadata log up to offset 40.
fn fetch_request(node: i32, cluster: &'static str, epoch: i32) -> FetchRequest {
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
fn partition_error(code: i16) -> FetchResponse {
    fetch_response(code, PartitionData::default())
}

fn fetch_response(code: i16, partition: PartitionData) -> FetchResponse {
    let topic = FetchableTopicResponse::default()
        .with_topic(metadata_topic())
        .with_partitions(vec![partition.with_error_code(code).with_records(Some(Bytes::new()))]);
    FetchResponse::default().with_responses(vec![topic])
}

/// Like [`partition_error`], with the current leader (-1 for none) and its epoch.
fn partition_error_with_leader(code: i16, leader: i32, epoch: i32) -> FetchResponse {
    let leader = LeaderIdAndEpoch::default()
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch);
    fetch_response(code, PartitionData::default().with_current_leader(leader))
}

/// A Fetch response with a top-level error code.
fn top_level_error(code: i16) -> FetchResponse {
    FetchResponse::default().with_error_code(code)
}

/// Broker 2 fetches the metadata log on a new connection.
fn fetch_log(scenario: &mut Scenario, cluster: &'static str, response: &FetchResponse) {
    let connection = scenario.connect(HOST_1);
    fetch_log_on(scenario, connection, cluster, response);
}

fn fetch_log_on(
    scenario: &mut Scenario,
    connection: ConnectionHandle,
    cluster: &'static str,
    response: &FetchResponse,
) {
    scenario.request(connection, FETCH_VERSION, &fetch_request(2, cluster, 3));
    scenario.respond(connection, response);
}

/// Like [`fetch_log`], but only the header of the request is captured.
fn fetch_log_truncated(scenario: &mut Scenario, response: &FetchResponse) {
    let connection = scenario.connect(HOST_1);
    scenario.truncated_request(connection, FETCH_VERSION, &fetch_request(2, CLUSTER, 3), |bytes| {
        &bytes[..24]
    });
    scenario.respond(connection, response);
}

const CLUSTERS: &[Pair] = &[
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(0));
            fetch_log(scenario, OTHER_CLUSTER, &top_level_error(104));
        },
        does_not_trigger: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(0));
            fetch_log(scenario, OTHER_CLUSTER, &partition_error(0));
        },
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Controller [::]:9093 belongs to another cluster: it has the id 3iGUV1m1HTdSD1vw6s_3qA, not \
               AAAAAAAAQACAAAAAAAAAAQ. Compare cluster.id in meta.properties on both, and check the address of the \
               controller",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(0));
            fetch_log(scenario, CLUSTER, &top_level_error(104));
        },
        does_not_trigger: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(0));
            fetch_log(scenario, CLUSTER, &partition_error(6));
        },
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Controller [::]:9093 rejects cluster id 3iGUV1m1HTdSD1vw6s_3qA, which it accepted before. Check cluster.id in its meta.properties",
    },
    Pair {
        // A broker's listener does not look at the cluster id.
        rule: "wrong_cluster",
        triggers: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(100));
            fetch_log(scenario, OTHER_CLUSTER, &top_level_error(104));
        },
        does_not_trigger: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(100));
            fetch_log(scenario, OTHER_CLUSTER, &partition_error(0));
        },
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 belongs to another cluster: it rejects the id AAAAAAAAQACAAAAAAAAAAQ. Compare \
               cluster.id in meta.properties on both, and check the address of the controller",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| fetch_log_truncated(scenario, &top_level_error(104)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &top_level_error(31)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 belongs to another cluster. Compare cluster.id in meta.properties on both, and \
               check the address of the controller",
    },
];

/// Starts SASL/PLAIN authentication as `user`, up to the SaslAuthenticate request.
fn start_authentication(scenario: &mut Scenario, user: &str) -> ConnectionHandle {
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

fn authenticate(scenario: &mut Scenario, user: &str) -> ConnectionHandle {
    let connection = start_authentication(scenario, user);
    scenario.respond(connection, &SaslAuthenticateResponse::default());
    connection
}

const AUTHORIZATION: &[Pair] = &[
    Pair {
        rule: "access_denied",
        triggers: |scenario| {
            let connection = authenticate(scenario, "alice");
            fetch_log_on(scenario, connection, CLUSTER, &top_level_error(31));
        },
        does_not_trigger: |scenario| {
            let connection = authenticate(scenario, "alice");
            fetch_log_on(scenario, connection, CLUSTER, &partition_error(0));
        },
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice is not authorized for ClusterAction on the cluster. Check the controller's ACLs and \
               super.users",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &top_level_error(31)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error(0)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender is not authorized for ClusterAction on the cluster. Check the controller's ACLs and \
               super.users, and the sender's SASL or TLS identity",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| fetch_log_truncated(scenario, &top_level_error(31)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &top_level_error(104)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender is not authorized for ClusterAction on the cluster. Check the controller's ACLs and \
               super.users, and the sender's SASL or TLS identity",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| register_as_alice(scenario, 31),
        does_not_trigger: |scenario| register_as_alice(scenario, 7),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users",
    },
];

fn register_as_alice(scenario: &mut Scenario, code: i16) {
    let connection = authenticate(scenario, "alice");
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
    scenario.respond(connection, &rejected(code));
}

/// The ApiVersions response of a listener that supports these API keys.
fn api_versions_response(keys: &[i16]) -> ApiVersionsResponse {
    let api = |key: &i16| ApiVersion::default().with_api_key(*key).with_max_version(20);
    ApiVersionsResponse::default().with_api_keys(keys.iter().map(api).collect())
}

/// Connects to a listener that supports these API keys, and exchanges ApiVersions.
fn exchange_api_versions(scenario: &mut Scenario, keys: &[i16]) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 3, &ApiVersionsRequest::default());
    scenario.respond(connection, &api_versions_response(keys));
    connection
}

const BROKER_APIS: [i16; 3] = [0, 1, 18];
const CONTROLLER_APIS: [i16; 4] = [1, 18, 52, 62];

const LISTENERS: &[Pair] = &[
    Pair {
        rule: "wrong_listener",
        triggers: |scenario| fetch_from_listener(scenario, &BROKER_APIS, 100),
        does_not_trigger: |scenario| fetch_from_listener(scenario, &CONTROLLER_APIS, 6),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: Some(2),
        text: "Node 2 is connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "wrong_listener",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error(3)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error(6)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Node 2 is likely connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        // Other topics come and go.
        rule: "wrong_listener",
        triggers: |scenario| fetch_log_truncated(scenario, &partition_error(3)),
        does_not_trigger: |scenario| {
            let mut response = partition_error(3);
            response.responses[0].topic = TopicName("orders".into());
            fetch_log_truncated(scenario, &response);
        },
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The client is likely connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "raft_at_broker",
        triggers: |scenario| {
            scenario.client_id = "raft-client-2";
            exchange_api_versions(scenario, &BROKER_APIS);
        },
        does_not_trigger: |scenario| {
            exchange_api_versions(scenario, &BROKER_APIS);
            scenario.client_id = "raft-client-2";
            exchange_api_versions(scenario, &CONTROLLER_APIS);
        },
        field: "",
        evidence_frame: None,
        text: "raft-client-2 is connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "api_not_offered",
        triggers: |scenario| register_at_listener(scenario, &BROKER_APIS),
        does_not_trigger: |scenario| register_at_listener(scenario, &CONTROLLER_APIS),
        field: "RequestHeader.RequestApiKey",
        evidence_frame: Some(2),
        text: "Client broker sent BrokerRegistration v4, which [::]:9093 does not offer: it is a broker, not a controller. \
               Kafka closes the connection. Check the API key, and the listener that the client uses",
    },
    Pair {
        rule: "api_not_offered",
        triggers: |scenario| register_at_listener(scenario, &[1, 18, 52]),
        does_not_trigger: |scenario| register_without_api_versions(scenario),
        field: "RequestHeader.RequestApiKey",
        evidence_frame: Some(2),
        text: "Client broker sent BrokerRegistration v4, which [::]:9093 does not offer. Kafka closes the connection. Check \
               the API key, and the listener that the client uses",
    },
];

fn fetch_from_listener(scenario: &mut Scenario, keys: &[i16], code: i16) {
    let connection = exchange_api_versions(scenario, keys);
    fetch_log_on(scenario, connection, CLUSTER, &partition_error(code));
}

fn register_at_listener(scenario: &mut Scenario, keys: &[i16]) {
    let connection = exchange_api_versions(scenario, keys);
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
}

/// Sends a registration to a listener whose APIs are unknown.
fn register_without_api_versions(scenario: &mut Scenario) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
}

/// A candidate asks voter 3002 for its vote, and gets the error `code`.
fn exchange_vote(scenario: &mut Scenario, version: i16, code: i16) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, version, &vote_request());
    scenario.respond(connection, &vote_response(code));
}

/// The request names the voter without its directory id, as in a static quorum.
fn exchange_vote_without_directory(scenario: &mut Scenario, code: i16) {
    let connection = scenario.connect(HOST_1);
    let mut request = vote_request();
    request.topics[0].partitions[0].voter_directory_id = Default::default();
    scenario.request(connection, 1, &request);
    scenario.respond(connection, &vote_response(code));
}

fn exchange_truncated_vote(scenario: &mut Scenario, code: i16) {
    let connection = scenario.connect(HOST_1);
    scenario.truncated_request(connection, 1, &vote_request(), |bytes| &bytes[..24]);
    scenario.respond(connection, &vote_response(code));
}

fn vote_request() -> VoteRequest {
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

fn vote_response(code: i16) -> VoteResponse {
    let partition = vote_response::PartitionData::default()
        .with_error_code(code)
        .with_leader_epoch(6);
    let topic = vote_response::TopicData::default()
        .with_topic_name(metadata_topic())
        .with_partitions(vec![partition]);
    VoteResponse::default().with_topics(vec![topic])
}

const VOTES: &[Pair] = &[
    Pair {
        rule: "quorum_voter_set",
        triggers: |scenario| exchange_vote(scenario, 1, 94),
        does_not_trigger: |scenario| exchange_vote(scenario, 1, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 does not know voter 3001. controller.quorum.voters must be the same on all nodes",
    },
    Pair {
        rule: "quorum_voter_set",
        triggers: |scenario| exchange_truncated_vote(scenario, 94),
        does_not_trigger: |scenario| exchange_truncated_vote(scenario, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 does not know the sender as a voter. controller.quorum.voters must be the same on all \
               nodes",
    },
    Pair {
        rule: "quorum_voter_key",
        triggers: |scenario| exchange_vote(scenario, 1, 125),
        does_not_trigger: |scenario| exchange_vote(scenario, 1, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 is not voter 3002 with directory id AAAAAA0eAAAAAAAAAAAAAg. Compare directory.id in its \
               meta.properties with the voter's. Run \
               kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "quorum_voter_key",
        triggers: |scenario| exchange_vote_without_directory(scenario, 125),
        does_not_trigger: |scenario| exchange_vote_without_directory(scenario, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 is not voter 3002. Compare node.id and controller.quorum.voters of all controllers",
    },
    Pair {
        rule: "quorum_voter_key",
        triggers: |scenario| exchange_truncated_vote(scenario, 125),
        does_not_trigger: |scenario| exchange_truncated_vote(scenario, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request was meant for another voter. Run kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        // A timeout is not a rejection.
        rule: "controller_rejected",
        triggers: |scenario| exchange_vote(scenario, 1, 56),
        does_not_trigger: |scenario| exchange_vote(scenario, 1, 7),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the Vote request with KAFKA_STORAGE_ERROR (56). See its log for the \
               reason",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| reject_vote_with_leader(scenario, -1),
        does_not_trigger: |scenario| reject_vote_with_leader(scenario, 3000),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the Vote request with INVALID_REQUEST (42). See its log for the reason",
    },
];

/// A candidate requests a vote in an epoch that has `leader` (-1 for none), and gets INVALID_REQUEST.
fn reject_vote_with_leader(scenario: &mut Scenario, leader: i32) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 1, &vote_request());
    let mut response = vote_response(42);
    response.topics[0].partitions[0].leader_id = BrokerId(leader);
    scenario.respond(connection, &response);
}

const EPOCHS: &[Pair] = &[
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(6, 3000, 4)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(0, 3000, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader: node 3000 is",
    },
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(6, -1, 4)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(0, -1, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader, and knows none",
    },
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| fetch_log_truncated(scenario, &partition_error(6)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &partition_error(0)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(74, 3000, 4)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(6, 3000, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request has a stale epoch: node 3000 is the new leader",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(74, -1, 4)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(6, -1, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request has a stale epoch, and the next one has no leader yet",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        triggers: |scenario| fetch_log_truncated(scenario, &partition_error(74)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &partition_error(6)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request has a stale epoch",
    },
    Pair {
        rule: "quorum_unknown_epoch",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(75, -1, 2)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(74, -1, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is still in an older epoch than the node that asks. That is normal for a moment",
    },
    Pair {
        rule: "quorum_unknown_epoch",
        triggers: |scenario| fetch_log_truncated(scenario, &partition_error(75)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &partition_error(74)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is still in an older epoch than the node that asks. That is normal for a moment",
    },
    Pair {
        rule: "quorum_shutting_down",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error(8)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error(6)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 is likely shutting down. The node will look for the new leader",
    },
    Pair {
        rule: "quorum_out_of_range",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error(1)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error(0)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Node 2 requests an offset or position that the leader does not have, and starts over. If this repeats, compare the logs of \
               both",
    },
    Pair {
        rule: "quorum_out_of_range",
        triggers: |scenario| fetch_log_truncated(scenario, &partition_error(1)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &partition_error(0)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The node requests an offset or position that the leader does not have, and starts over. If this repeats, compare the logs of \
               both",
    },
    Pair {
        rule: "never_registers",
        triggers: |scenario| fetch_log_for(scenario, 30_000),
        does_not_trigger: |scenario| {
            register_broker(scenario, &registration(2), 7);
            fetch_log_for(scenario, 30_000);
        },
        field: "",
        evidence_frame: Some(2),
        text: "Node 2 fetches the metadata log but does not register. See its log for what it is waiting for. A broker can only register with a leader that its controller.quorum.voters names",
    },
    Pair {
        rule: "never_registers",
        triggers: |scenario| fetch_log_for(scenario, 31_000),
        does_not_trigger: |scenario| fetch_log_for(scenario, 29_999),
        field: "",
        evidence_frame: Some(2),
        text: "Node 2 fetches the metadata log but does not register. See its log for what it is waiting for. A broker can only register with a leader that its controller.quorum.voters names",
    },
];

fn fetch_log_for(scenario: &mut Scenario, milliseconds: i64) {
    let connection = scenario.connect(HOST_1);
    fetch_log_on(scenario, connection, CLUSTER, &partition_error(0));
    scenario.pause(milliseconds);
    fetch_log_on(scenario, connection, CLUSTER, &partition_error(0));
}

/// Node 2 fetches a snapshot and gets the error `code`.
fn fetch_snapshot(scenario: &mut Scenario, is_truncated: bool, code: i16) {
    let id = SnapshotId::default().with_end_offset(4000).with_epoch(3);
    let partition = PartitionSnapshot::default().with_snapshot_id(id);
    let topic = TopicSnapshot::default()
        .with_name(metadata_topic())
        .with_partitions(vec![partition]);
    let request = FetchSnapshotRequest::default()
        .with_replica_id(BrokerId(2))
        .with_topics(vec![topic]);
    let connection = scenario.connect(HOST_1);
    if is_truncated {
        scenario.truncated_request(connection, 0, &request, |bytes| &bytes[..24]);
    } else {
        scenario.request(connection, 0, &request);
    }
    scenario.respond(connection, &FetchSnapshotResponse::default().with_error_code(code));
}

const SNAPSHOTS: &[Pair] = &[
    Pair {
        rule: "snapshot_not_found",
        triggers: |scenario| fetch_snapshot(scenario, false, 98),
        does_not_trigger: |scenario| fetch_snapshot(scenario, false, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The snapshot that node 2 fetches no longer exists. The node will fetch a newer one",
    },
    Pair {
        rule: "snapshot_not_found",
        triggers: |scenario| fetch_snapshot(scenario, true, 98),
        does_not_trigger: |scenario| fetch_snapshot(scenario, true, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The snapshot no longer exists. The node will fetch a newer one",
    },
    Pair {
        rule: "quorum_out_of_range",
        triggers: |scenario| fetch_snapshot(scenario, false, 99),
        does_not_trigger: |scenario| fetch_snapshot(scenario, false, 98),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Node 2 requests an offset or position that the leader does not have, and starts over. If this repeats, compare the logs of \
               both",
    },
];

/// Tries to add voter 3001, and gets the error `code`.
fn add_voter(scenario: &mut Scenario, is_truncated: bool, code: i16, message: Option<&'static str>) {
    let request = AddRaftVoterRequest::default()
        .with_voter_id(3001)
        .with_voter_directory_id(directory(1));
    let connection = scenario.connect(HOST_1);
    send_request(scenario, connection, &request, is_truncated);
    scenario.respond(connection, &add_voter_response(code, message));
}

/// Tries to add a voter to `cluster`, after the controller has accepted a Fetch for [`CLUSTER`].
fn add_voter_to_cluster(scenario: &mut Scenario, cluster: &'static str, code: i16) {
    fetch_log(scenario, CLUSTER, &partition_error(0));
    let connection = scenario.connect(HOST_1);
    let request = AddRaftVoterRequest::default()
        .with_cluster_id(Some(cluster.into()))
        .with_voter_id(3001);
    scenario.request(connection, 0, &request);
    scenario.respond(connection, &add_voter_response(code, None));
}

fn add_voter_response(code: i16, message: Option<&'static str>) -> AddRaftVoterResponse {
    AddRaftVoterResponse::default()
        .with_error_code(code)
        .with_error_message(message.map(Into::into))
}

/// Sends `request` in version 0. If `is_truncated`, only its first 20 bytes are captured.
fn send_request<R: Request>(scenario: &mut Scenario, connection: ConnectionHandle, request: &R, is_truncated: bool) {
    if is_truncated {
        scenario.truncated_request(connection, 0, request, |bytes| &bytes[..20]);
    } else {
        scenario.request(connection, 0, request);
    }
}

fn remove_voter(scenario: &mut Scenario, is_truncated: bool, code: i16) {
    let request = RemoveRaftVoterRequest::default()
        .with_voter_id(3001)
        .with_voter_directory_id(directory(1));
    let connection = scenario.connect(HOST_1);
    send_request(scenario, connection, &request, is_truncated);
    scenario.respond(connection, &RemoveRaftVoterResponse::default().with_error_code(code));
}

fn add_voter_as_alice(scenario: &mut Scenario, code: i16) {
    let connection = authenticate(scenario, "alice");
    send_request(scenario, connection, &AddRaftVoterRequest::default(), false);
    scenario.respond(connection, &add_voter_response(code, None));
}

const VOTERS: &[Pair] = &[
    Pair {
        rule: "duplicate_voter",
        triggers: |scenario| add_voter(scenario, false, 126, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Voter 3001 is already in the voter set. If its storage was reformatted, remove it with its old \
               directory id first",
    },
    Pair {
        rule: "duplicate_voter",
        triggers: |scenario| add_voter(scenario, true, 126, None),
        does_not_trigger: |scenario| add_voter(scenario, true, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The voter is already in the voter set. If its storage was reformatted, remove it with its old directory \
               id first",
    },
    Pair {
        rule: "voter_not_found",
        triggers: |scenario| remove_voter(scenario, false, 127),
        does_not_trigger: |scenario| remove_voter(scenario, false, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Voter 3001 with directory id AAAAAA0eAAAAAAAAAAAAAQ is not in the voter set. Run \
               kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "voter_not_found",
        triggers: |scenario| remove_voter(scenario, true, 127),
        does_not_trigger: |scenario| remove_voter(scenario, true, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The voter is not in the voter set. Run kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "voter_change_unsupported",
        triggers: |scenario| add_voter(scenario, false, 35, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 42, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The voters cannot be changed: they are likely static, with kraft.version 0. Run kafka-features.sh \
               describe",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| add_voter_to_cluster(scenario, OTHER_CLUSTER, 104),
        does_not_trigger: |scenario| add_voter_to_cluster(scenario, OTHER_CLUSTER, 42),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Controller [::]:9093 belongs to another cluster: it has the id 3iGUV1m1HTdSD1vw6s_3qA, not \
               AAAAAAAAQACAAAAAAAAAAQ. Compare cluster.id in meta.properties on both, and check the address of the \
               controller",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| add_voter(scenario, false, 104, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 belongs to another cluster. Compare cluster.id in meta.properties on both, and \
               check the address of the controller",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| add_voter_as_alice(scenario, 31),
        does_not_trigger: |scenario| add_voter_as_alice(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice is not authorized for Alter on the cluster. Check the controller's ACLs and \
               super.users",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| add_voter(scenario, false, 31, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender is not authorized for Alter on the cluster. Check the controller's ACLs and super.users, \
               and the sender's SASL or TLS identity",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| {
            add_voter(
                scenario,
                false,
                42,
                Some("Add voter request didn't include the endpoint"),
            );
        },
        does_not_trigger: |scenario| {
            add_voter(
                scenario,
                false,
                7,
                Some("Add voter request didn't include the endpoint"),
            );
        },
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the AddRaftVoter request with INVALID_REQUEST (42). It says: Add voter \
               request didn't include the endpoint",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| add_voter(scenario, false, -1, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 6, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the AddRaftVoter request with UNKNOWN_SERVER_ERROR (-1). See its log \
               for the reason",
    },
    Pair {
        rule: "timed_out",
        triggers: |scenario| add_voter(scenario, false, 7, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 did not process the AddRaftVoter request in time. It may still take effect. See the controller's log, and kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| add_voter(scenario, false, 6, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader",
    },
];

fn register_controller(scenario: &mut Scenario, is_truncated: bool, code: i16) {
    let request = ControllerRegistrationRequest::default().with_controller_id(3001);
    let connection = scenario.connect(HOST_1);
    send_request(scenario, connection, &request, is_truncated);
    scenario.respond(
        connection,
        &ControllerRegistrationResponse::default().with_error_code(code),
    );
}

const CONTROLLERS: &[Pair] = &[
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| register_controller(scenario, false, 35),
        does_not_trigger: |scenario| register_controller(scenario, false, 41),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the ControllerRegistration request with UNSUPPORTED_VERSION (35). See \
               its log for the reason",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| register_controller(scenario, true, 31),
        does_not_trigger: |scenario| register_controller(scenario, true, 7),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender is not authorized for ClusterAction on the cluster. Check the controller's ACLs and \
               super.users, and the sender's SASL or TLS identity",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| register_controller(scenario, false, 41),
        does_not_trigger: |scenario| register_controller(scenario, false, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the active controller. The sender will try another one",
    },
];

/// A client requests SCRAM-SHA-256 from a server with the mechanisms `enabled`. If `is_truncated`, the requested
/// mechanism is not captured.
fn sasl_handshake(scenario: &mut Scenario, is_truncated: bool, code: i16, enabled: &[&'static str]) {
    let request = SaslHandshakeRequest::default().with_mechanism("SCRAM-SHA-256".into());
    let connection = scenario.connect(HOST_1);
    send_request(scenario, connection, &request, is_truncated);
    let mechanisms = enabled.iter().map(|name| StrBytes::from_static_str(name)).collect();
    scenario.respond(
        connection,
        &SaslHandshakeResponse::default()
            .with_error_code(code)
            .with_mechanisms(mechanisms),
    );
}

/// Sends `token` in a SaslAuthenticate request, and responds with the error `code`.
fn sasl_authenticate(scenario: &mut Scenario, token: &'static [u8], code: i16, message: Option<&'static str>) {
    let connection = scenario.connect(HOST_1);
    scenario.request(
        connection,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from_static(token)),
    );
    let response = SaslAuthenticateResponse::default().with_error_code(code);
    scenario.respond(connection, &response.with_error_message(message.map(Into::into)));
}

const ALICE: &[u8] = b"\0alice\0alice-secret";
const BEARER: &[u8] = b"n,,\x01auth=Bearer ey.token\x01\x01";
const WRONG_PASSWORD: Option<&str> = Some("Authentication failed: Invalid username or password");

/// Sends an OAUTHBEARER token that expires in `seconds`, which may be negative.
fn send_bearer_token(scenario: &mut Scenario, seconds: i64) {
    let claims = format!(r#"{{"sub":"alice","exp":{}}}"#, scenario.time_ms() / 1000 + seconds);
    let token = format!(
        "n,,\x01auth=Bearer e30.{}.e30\x01\x01",
        BASE64URL_NOPAD.encode(claims.as_bytes())
    );
    let connection = scenario.connect(HOST_1);
    scenario.request(
        connection,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into_bytes().into()),
    );
}

const SASL: &[Pair] = &[
    Pair {
        rule: "sasl_token_expired",
        triggers: |scenario| send_bearer_token(scenario, -180),
        does_not_trigger: |scenario| send_bearer_token(scenario, 180),
        field: "AuthBytes",
        evidence_frame: None,
        text: "The OAUTHBEARER token had expired 3 min before this authentication. Check the clock of the client, and whether it gets \
               a new token in time",
    },
    Pair {
        rule: "sasl_mechanism",
        triggers: |scenario| sasl_handshake(scenario, false, 33, &["PLAIN", "GSSAPI"]),
        does_not_trigger: |scenario| sasl_handshake(scenario, false, 0, &["PLAIN", "SCRAM-SHA-256"]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL mechanism SCRAM-SHA-256 is not enabled on the server, only PLAIN, GSSAPI. Compare \
               sasl.enabled.mechanisms and sasl.mechanism",
    },
    Pair {
        rule: "sasl_mechanism",
        triggers: |scenario| sasl_handshake(scenario, true, 33, &["PLAIN"]),
        does_not_trigger: |scenario| sasl_handshake(scenario, true, 0, &["PLAIN"]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The SASL mechanism is not enabled on the server, only PLAIN. Compare sasl.enabled.mechanisms and \
               sasl.mechanism",
    },
    Pair {
        rule: "sasl_mechanism",
        triggers: |scenario| sasl_handshake(scenario, false, 33, &[]),
        does_not_trigger: |scenario| sasl_handshake(scenario, false, 34, &[]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL mechanism SCRAM-SHA-256 is not enabled on the server, and no other is. Check \
               sasl.enabled.mechanisms there",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| sasl_authenticate(scenario, ALICE, 58, WRONG_PASSWORD),
        does_not_trigger: |scenario| sasl_authenticate(scenario, ALICE, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice failed to authenticate. Check user and password (sasl.jaas.config) on both sides. The server says: Authentication \
               failed: Invalid username or password",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| sasl_authenticate(scenario, ALICE, 58, None),
        does_not_trigger: |scenario| sasl_authenticate(scenario, ALICE, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice failed to authenticate. Check user and password (sasl.jaas.config) on both sides. See the server log",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| sasl_authenticate(scenario, BEARER, 58, WRONG_PASSWORD),
        does_not_trigger: |scenario| sasl_authenticate(scenario, BEARER, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL authentication failed. Check user and password (sasl.jaas.config) on both sides. The server says: Authentication \
               failed: Invalid username or password",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| sasl_authenticate(scenario, BEARER, 58, None),
        does_not_trigger: |scenario| sasl_authenticate(scenario, BEARER, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL authentication failed. Check user and password (sasl.jaas.config) on both sides. See the server log",
    },
    Pair {
        rule: "sasl_expired",
        triggers: |scenario| heartbeat_after_authentication(scenario, ALICE, 60_001),
        does_not_trigger: |scenario| heartbeat_after_authentication(scenario, ALICE, 60_000),
        field: "",
        evidence_frame: Some(4),
        text: "The SASL session of alice has expired: the server closes the connection. The client must re-authenticate in time \
               (KIP-368)",
    },
    Pair {
        // Re-authenticating in time starts a new session.
        rule: "sasl_expired",
        triggers: |scenario| heartbeat_after_authentication(scenario, BEARER, 61_000),
        does_not_trigger: |scenario| {
            let connection = open_session(scenario, BEARER, 60_000);
            scenario.pause(50_000);
            authenticate_on(scenario, connection, BEARER, 60_000);
            scenario.pause(50_000);
            scenario.request(connection, 1, &heartbeat(1, 7));
        },
        field: "",
        evidence_frame: Some(4),
        text: "The SASL session has expired: the server closes the connection. The client must re-authenticate in time (KIP-368)",
    },
];

/// A client authenticates for a session of one minute, and sends a heartbeat after `milliseconds`.
fn heartbeat_after_authentication(scenario: &mut Scenario, token: &'static [u8], milliseconds: i64) {
    let connection = open_session(scenario, token, 60_000);
    scenario.pause(milliseconds);
    scenario.request(connection, 1, &heartbeat(1, 7));
}

/// Authenticates on a new connection, with a session lifetime of `milliseconds` (four frames).
fn open_session(scenario: &mut Scenario, token: &'static [u8], milliseconds: i64) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    authenticate_on(scenario, connection, token, milliseconds);
    connection
}

fn authenticate_on(scenario: &mut Scenario, connection: ConnectionHandle, token: &'static [u8], milliseconds: i64) {
    scenario.request(
        connection,
        1,
        &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()),
    );
    scenario.respond(
        connection,
        &SaslHandshakeResponse::default().with_mechanisms(vec!["PLAIN".into()]),
    );
    scenario.request(
        connection,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into()),
    );
    scenario.respond(
        connection,
        &SaslAuthenticateResponse::default().with_session_lifetime_ms(milliseconds),
    );
}

#[test]
fn repeated_findings_are_counted() {
    let mut scenario = Scenario::new();
    fetch_log(&mut scenario, CLUSTER, &partition_error(0));
    for _ in 0..1000 {
        fetch_log(&mut scenario, OTHER_CLUSTER, &top_level_error(104));
    }
    let items: Vec<ExpertItem> = scenario
        .messages
        .iter()
        .flat_map(|message| scenario.expert_items(message))
        .collect();
    let counted: Vec<_> = items.iter().map(|item| (item.rule.name, item.occurrences)).collect();
    assert_eq!(counted, [("wrong_cluster", Some(1000))]);
    let findings_per_pdu = (0..scenario.analysis.state.capture.pdus.next_id().0)
        .map(|pdu| scenario.analysis.engine.log.items_of(PduId(pdu)).len());
    assert_eq!(findings_per_pdu.sum::<usize>(), 1);
}

#[test]
fn different_nodes_servers_and_ids_are_different_causes() {
    let mut scenario = Scenario::new();
    for (server, node, cluster) in [
        (0, 2, CLUSTER),
        (9, 2, CLUSTER),
        (0, 3, CLUSTER),
        (0, 2, OTHER_CLUSTER),
        (9, 2, CLUSTER),
    ] {
        let connection = scenario.connect_to(HOST_1, server);
        scenario.request(connection, FETCH_VERSION, &fetch_request(node, cluster, 3));
        scenario.respond(connection, &top_level_error(104));
    }
    assert_eq!(finding_texts(&scenario, "wrong_cluster").len(), 4);
}

#[test]
fn failed_authentication_names_the_user_but_not_the_password() {
    let mut scenario = Scenario::new();
    for _ in 0..3 {
        let connection = start_authentication(&mut scenario, "bob");
        scenario.respond(
            connection,
            &SaslAuthenticateResponse::default()
                .with_error_code(58)
                .with_error_message(Some("no".into())),
        );
    }
    let texts: Vec<String> = scenario
        .messages
        .iter()
        .flat_map(|message| scenario.expert_items(message))
        .map(|item| item.text)
        .collect();
    assert_eq!(
        texts,
        [
            "SASL user bob failed to authenticate. Check user and password (sasl.jaas.config) on both sides. The server says: no"
        ]
    );
    assert!(!format!("{:?}", scenario.analysis).contains("bob-secret"));
}

#[test]
fn controllers_need_not_register_as_brokers() {
    let mut scenario = Scenario::new();
    exchange_vote(&mut scenario, 1, 0);
    let connection = scenario.connect(HOST_2);
    for _ in 0..2 {
        for node in [3001, 3002] {
            scenario.request(connection, FETCH_VERSION, &fetch_request(node, CLUSTER, 3));
            scenario.respond(connection, &partition_error_with_leader(0, 3000, 3));
        }
        scenario.pause(40_000);
    }
    assert_eq!(finding_texts(&scenario, "never_registers"), [""; 0]);
}
