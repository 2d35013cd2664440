//! Test cases for the rules about requests that the quorum refuses.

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
use kraft::internals::bytes::pdu::PduId;

use super::messages::{CLUSTER, OTHER_CLUSTER, directory, heartbeat, refused, registration};
use super::pair::Pair;
use super::scenes::{NEWEST, joins};

use crate::support::batches::METADATA_TOPIC;
use crate::support::expert_items::ExpertItem;
use crate::support::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[
    CLUSTERS,
    RIGHTS,
    LISTENERS,
    VOTES,
    EPOCHS,
    SNAPSHOTS,
    VOTERS,
    CONTROLLERS,
    LOGINS,
];

/// A version of Fetch with names of topics.
const VERSION: i16 = 12;

fn metadata() -> TopicName {
    TopicName(StrBytes::from_static_str(METADATA_TOPIC))
}

/// What a node asks that has read the log up to offset 40, in this epoch.
fn fetch(node: i32, cluster: &'static str, epoch: i32) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_current_leader_epoch(epoch)
        .with_fetch_offset(40);
    let topic = FetchTopic::default()
        .with_topic(metadata())
        .with_partitions(vec![partition]);
    FetchRequest::default()
        .with_cluster_id(Some(cluster.into()))
        .with_replica_id(BrokerId(node))
        .with_topics(vec![topic])
}

/// An answer of which the metadata log has this error.
fn answer(code: i16) -> FetchResponse {
    led(code, PartitionData::default())
}

fn led(code: i16, partition: PartitionData) -> FetchResponse {
    let topic = FetchableTopicResponse::default()
        .with_topic(metadata())
        .with_partitions(vec![partition.with_error_code(code).with_records(Some(Bytes::new()))]);
    FetchResponse::default().with_responses(vec![topic])
}

/// The same, with the leader (-1 for none) and its epoch.
fn led_by(code: i16, leader: i32, epoch: i32) -> FetchResponse {
    let leader = LeaderIdAndEpoch::default()
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch);
    led(code, PartitionData::default().with_current_leader(leader))
}

/// An answer with an error of its own.
fn top(code: i16) -> FetchResponse {
    FetchResponse::default().with_error_code(code)
}

/// Broker 2 asks for the metadata log, on a connection of its own.
fn asks(scenario: &mut Scenario, cluster: &'static str, response: &FetchResponse) {
    let line = scenario.connect(HOST_1);
    asks_on(scenario, line, cluster, response);
}

fn asks_on(scenario: &mut Scenario, line: ConnectionHandle, cluster: &'static str, response: &FetchResponse) {
    scenario.request(line, VERSION, &fetch(2, cluster, 3));
    scenario.respond(line, response);
}

/// Of what it asks, the capture holds only the header.
fn asks_cut(scenario: &mut Scenario, response: &FetchResponse) {
    let line = scenario.connect(HOST_1);
    scenario.truncated_request(line, VERSION, &fetch(2, CLUSTER, 3), |bytes| &bytes[..24]);
    scenario.respond(line, response);
}

const CLUSTERS: &[Pair] = &[
    Pair {
        rule: "quorum_wrong_cluster",
        triggers: |scenario| {
            asks(scenario, CLUSTER, &answer(0));
            asks(scenario, OTHER_CLUSTER, &top(104));
        },
        does_not_trigger: |scenario| {
            asks(scenario, CLUSTER, &answer(0));
            asks(scenario, OTHER_CLUSTER, &answer(0));
        },
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Node 2 and controller [::]:9093 belong to different clusters. Compare cluster.id in meta.properties: the \
               controller has 3iGUV1m1HTdSD1vw6s_3qA",
    },
    Pair {
        rule: "quorum_wrong_cluster",
        triggers: |scenario| {
            asks(scenario, CLUSTER, &answer(0));
            asks(scenario, CLUSTER, &top(104));
        },
        does_not_trigger: |scenario| {
            asks(scenario, CLUSTER, &answer(0));
            asks(scenario, CLUSTER, &answer(6));
        },
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Controller [::]:9093 rejects cluster id 3iGUV1m1HTdSD1vw6s_3qA, which it accepted before. Was its storage \
               reformatted?",
    },
    Pair {
        // A broker's listener does not look at the cluster id.
        rule: "quorum_wrong_cluster",
        triggers: |scenario| {
            asks(scenario, CLUSTER, &answer(100));
            asks(scenario, OTHER_CLUSTER, &top(104));
        },
        does_not_trigger: |scenario| {
            asks(scenario, CLUSTER, &answer(100));
            asks(scenario, OTHER_CLUSTER, &answer(0));
        },
        field: "ErrorCode",
        evidence_frame: None,
        text: "Node 2 and controller [::]:9093 belong to different clusters. Compare cluster.id in meta.properties: the \
               node has AAAAAAAAQACAAAAAAAAAAQ",
    },
    Pair {
        rule: "quorum_wrong_cluster",
        triggers: |scenario| asks_cut(scenario, &top(104)),
        does_not_trigger: |scenario| asks_cut(scenario, &top(31)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The client and controller [::]:9093 belong to different clusters. Compare cluster.id in meta.properties",
    },
];

/// A client logs in as this user (PLAIN).
fn logs_in(scenario: &mut Scenario, user: &str) -> ConnectionHandle {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()));
    scenario.respond(
        line,
        &SaslHandshakeResponse::default().with_mechanisms(vec!["PLAIN".into()]),
    );
    let token = format!("\0{user}\0{user}-secret");
    scenario.request(
        line,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into_bytes().into()),
    );
    line
}

fn is_let_in(scenario: &mut Scenario, user: &str) -> ConnectionHandle {
    let line = logs_in(scenario, user);
    scenario.respond(line, &SaslAuthenticateResponse::default());
    line
}

const RIGHTS: &[Pair] = &[
    Pair {
        rule: "quorum_not_authorized",
        triggers: |scenario| {
            let line = is_let_in(scenario, "alice");
            asks_on(scenario, line, CLUSTER, &top(31));
        },
        does_not_trigger: |scenario| {
            let line = is_let_in(scenario, "alice");
            asks_on(scenario, line, CLUSTER, &answer(0));
        },
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice of node 2 is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users",
    },
    Pair {
        rule: "quorum_not_authorized",
        triggers: |scenario| asks(scenario, CLUSTER, &top(31)),
        does_not_trigger: |scenario| asks(scenario, CLUSTER, &answer(0)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Node 2 is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users, and the node's SASL \
               or TLS identity",
    },
    Pair {
        rule: "quorum_not_authorized",
        triggers: |scenario| asks_cut(scenario, &top(31)),
        does_not_trigger: |scenario| asks_cut(scenario, &top(104)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The client is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users, and the \
               client's SASL or TLS identity",
    },
    Pair {
        rule: "not_authorized",
        triggers: |scenario| registers_as_alice(scenario, 31),
        does_not_trigger: |scenario| registers_as_alice(scenario, 7),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users",
    },
];

fn registers_as_alice(scenario: &mut Scenario, code: i16) {
    let line = is_let_in(scenario, "alice");
    scenario.request(line, NEWEST, &registration(1));
    scenario.respond(line, &refused(code));
}

/// What a listener offers that has these APIs.
fn offered(keys: &[i16]) -> ApiVersionsResponse {
    let api = |key: &i16| ApiVersion::default().with_api_key(*key).with_max_version(20);
    ApiVersionsResponse::default().with_api_keys(keys.iter().map(api).collect())
}

/// A client learns what a listener offers.
fn learns(scenario: &mut Scenario, keys: &[i16]) -> ConnectionHandle {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 3, &ApiVersionsRequest::default());
    scenario.respond(line, &offered(keys));
    line
}

const OF_BROKERS: [i16; 3] = [0, 1, 18];
const OF_CONTROLLERS: [i16; 4] = [1, 18, 52, 62];

const LISTENERS: &[Pair] = &[
    Pair {
        rule: "wrong_listener",
        triggers: |scenario| learns_and_asks(scenario, &OF_BROKERS, 100),
        does_not_trigger: |scenario| learns_and_asks(scenario, &OF_CONTROLLERS, 6),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: Some(2),
        text: "Node 2 is connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "wrong_listener",
        triggers: |scenario| asks(scenario, CLUSTER, &answer(3)),
        does_not_trigger: |scenario| asks(scenario, CLUSTER, &answer(6)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Node 2 is likely connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        // Other topics come and go.
        rule: "wrong_listener",
        triggers: |scenario| asks_cut(scenario, &answer(3)),
        does_not_trigger: |scenario| {
            let mut response = answer(3);
            response.responses[0].topic = TopicName("orders".into());
            asks_cut(scenario, &response);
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
            learns(scenario, &OF_BROKERS);
        },
        does_not_trigger: |scenario| {
            learns(scenario, &OF_BROKERS);
            scenario.client_id = "raft-client-2";
            learns(scenario, &OF_CONTROLLERS);
        },
        field: "",
        evidence_frame: None,
        text: "raft-client-2 is connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "api_not_offered",
        triggers: |scenario| learns_and_registers(scenario, &OF_BROKERS),
        does_not_trigger: |scenario| learns_and_registers(scenario, &OF_CONTROLLERS),
        field: "",
        evidence_frame: Some(2),
        text: "[::]:9093 does not offer BrokerRegistration: it is a broker, not a controller. Check the client's \
               configuration",
    },
    Pair {
        rule: "api_not_offered",
        triggers: |scenario| learns_and_registers(scenario, &[1, 18, 52]),
        does_not_trigger: |scenario| joins_unasked(scenario),
        field: "",
        evidence_frame: Some(2),
        text: "[::]:9093 does not offer BrokerRegistration. Is it an older release?",
    },
];

fn learns_and_asks(scenario: &mut Scenario, keys: &[i16], code: i16) {
    let line = learns(scenario, keys);
    asks_on(scenario, line, CLUSTER, &answer(code));
}

fn learns_and_registers(scenario: &mut Scenario, keys: &[i16]) {
    let line = learns(scenario, keys);
    scenario.request(line, NEWEST, &registration(1));
}

/// Nobody has said what the listener offers.
fn joins_unasked(scenario: &mut Scenario) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, NEWEST, &registration(1));
}

/// A candidate asks voter 3002 for its vote, and gets this.
fn votes(scenario: &mut Scenario, version: i16, code: i16) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, version, &candidate());
    scenario.respond(line, &voted(code));
}

/// The request names the voter without its directory, as where the voters are configured.
fn votes_by_id(scenario: &mut Scenario, code: i16) {
    let line = scenario.connect(HOST_1);
    let mut request = candidate();
    request.topics[0].partitions[0].voter_directory_id = Default::default();
    scenario.request(line, 1, &request);
    scenario.respond(line, &voted(code));
}

fn votes_cut(scenario: &mut Scenario, code: i16) {
    let line = scenario.connect(HOST_1);
    scenario.truncated_request(line, 1, &candidate(), |bytes| &bytes[..24]);
    scenario.respond(line, &voted(code));
}

fn candidate() -> VoteRequest {
    let partition = vote_request::PartitionData::default()
        .with_replica_id(BrokerId(3001))
        .with_replica_epoch(5)
        .with_voter_directory_id(directory(2));
    let topic = vote_request::TopicData::default()
        .with_topic_name(metadata())
        .with_partitions(vec![partition]);
    VoteRequest::default()
        .with_cluster_id(Some(CLUSTER.into()))
        .with_voter_id(BrokerId(3002))
        .with_topics(vec![topic])
}

fn voted(code: i16) -> VoteResponse {
    let partition = vote_response::PartitionData::default()
        .with_error_code(code)
        .with_leader_epoch(6);
    let topic = vote_response::TopicData::default()
        .with_topic_name(metadata())
        .with_partitions(vec![partition]);
    VoteResponse::default().with_topics(vec![topic])
}

const VOTES: &[Pair] = &[
    Pair {
        rule: "quorum_voter_set",
        triggers: |scenario| votes(scenario, 1, 94),
        does_not_trigger: |scenario| votes(scenario, 1, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 does not know voter 3001. controller.quorum.voters must be the same on all nodes",
    },
    Pair {
        rule: "quorum_voter_set",
        triggers: |scenario| votes_cut(scenario, 94),
        does_not_trigger: |scenario| votes_cut(scenario, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 does not know the sender as a voter. controller.quorum.voters must be the same on all \
               nodes",
    },
    Pair {
        rule: "quorum_voter_key",
        triggers: |scenario| votes(scenario, 1, 125),
        does_not_trigger: |scenario| votes(scenario, 1, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "This node is not voter 3002 with directory id AAAAAA0eAAAAAAAAAAAAAg. Was its storage reformatted? Run \
               kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "quorum_voter_key",
        triggers: |scenario| votes_by_id(scenario, 125),
        does_not_trigger: |scenario| votes_by_id(scenario, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 is not voter 3002. Compare node.id and controller.quorum.voters of all controllers",
    },
    Pair {
        rule: "quorum_voter_key",
        triggers: |scenario| votes_cut(scenario, 125),
        does_not_trigger: |scenario| votes_cut(scenario, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request was meant for another voter. Run kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        // A request that was not answered in time is not refused.
        rule: "quorum_request_failed",
        triggers: |scenario| votes(scenario, 1, 56),
        does_not_trigger: |scenario| votes(scenario, 1, 7),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the request with KAFKA_STORAGE_ERROR (56). See its log for the reason",
    },
    Pair {
        rule: "quorum_request_failed",
        triggers: |scenario| votes_where_leads(scenario, -1),
        does_not_trigger: |scenario| votes_where_leads(scenario, 3000),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the request with INVALID_REQUEST (42). See its log for the reason",
    },
];

/// A candidate asks for a vote in an epoch that has this leader (-1 for none), and is refused.
fn votes_where_leads(scenario: &mut Scenario, leader: i32) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 1, &candidate());
    let mut response = voted(42);
    response.topics[0].partitions[0].leader_id = BrokerId(leader);
    scenario.respond(line, &response);
}

const EPOCHS: &[Pair] = &[
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| asks(scenario, CLUSTER, &led_by(6, 3000, 4)),
        does_not_trigger: |scenario| asks(scenario, CLUSTER, &led_by(0, 3000, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader: node 3000 is",
    },
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| asks(scenario, CLUSTER, &led_by(6, -1, 4)),
        does_not_trigger: |scenario| asks(scenario, CLUSTER, &led_by(0, -1, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader, and knows none",
    },
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| asks_cut(scenario, &answer(6)),
        does_not_trigger: |scenario| asks_cut(scenario, &answer(0)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        triggers: |scenario| asks(scenario, CLUSTER, &led_by(74, 3000, 4)),
        does_not_trigger: |scenario| asks(scenario, CLUSTER, &led_by(6, 3000, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request has a stale epoch: node 3000 is the new leader",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        triggers: |scenario| asks(scenario, CLUSTER, &led_by(74, -1, 4)),
        does_not_trigger: |scenario| asks(scenario, CLUSTER, &led_by(6, -1, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request has a stale epoch, and the next one has no leader yet",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        triggers: |scenario| asks_cut(scenario, &answer(74)),
        does_not_trigger: |scenario| asks_cut(scenario, &answer(6)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request has a stale epoch",
    },
    Pair {
        rule: "quorum_unknown_epoch",
        triggers: |scenario| asks(scenario, CLUSTER, &led_by(75, -1, 2)),
        does_not_trigger: |scenario| asks(scenario, CLUSTER, &led_by(74, -1, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is still in an older epoch than the node that asks. That is normal for a moment",
    },
    Pair {
        rule: "quorum_unknown_epoch",
        triggers: |scenario| asks_cut(scenario, &answer(75)),
        does_not_trigger: |scenario| asks_cut(scenario, &answer(74)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is still in an older epoch than the node that asks. That is normal for a moment",
    },
    Pair {
        rule: "quorum_shutting_down",
        triggers: |scenario| asks(scenario, CLUSTER, &answer(8)),
        does_not_trigger: |scenario| asks(scenario, CLUSTER, &answer(6)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 is likely shutting down. The node will look for the new leader",
    },
    Pair {
        rule: "quorum_out_of_range",
        triggers: |scenario| asks(scenario, CLUSTER, &answer(1)),
        does_not_trigger: |scenario| asks(scenario, CLUSTER, &answer(0)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Node 2 requests an offset or position that the leader does not have, and starts over. If this repeats, compare the logs of \
               both",
    },
    Pair {
        rule: "quorum_out_of_range",
        triggers: |scenario| asks_cut(scenario, &answer(1)),
        does_not_trigger: |scenario| asks_cut(scenario, &answer(0)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The node requests an offset or position that the leader does not have, and starts over. If this repeats, compare the logs of \
               both",
    },
    Pair {
        rule: "never_registers",
        triggers: |scenario| reads_for(scenario, 30_000),
        does_not_trigger: |scenario| {
            joins(scenario, &registration(2), 7);
            reads_for(scenario, 30_000);
        },
        field: "",
        evidence_frame: Some(2),
        text: "Node 2 reads the metadata log but does not register. If it is a broker: does its controller.quorum.voters name \
               the leader? See its log for what it is waiting for",
    },
    Pair {
        rule: "never_registers",
        triggers: |scenario| reads_for(scenario, 31_000),
        does_not_trigger: |scenario| reads_for(scenario, 29_999),
        field: "",
        evidence_frame: Some(2),
        text: "Node 2 reads the metadata log but does not register. If it is a broker: does its controller.quorum.voters name \
               the leader? See its log for what it is waiting for",
    },
];

fn reads_for(scenario: &mut Scenario, milliseconds: i64) {
    let line = scenario.connect(HOST_1);
    asks_on(scenario, line, CLUSTER, &answer(0));
    scenario.pause(milliseconds);
    asks_on(scenario, line, CLUSTER, &answer(0));
}

/// Node 2 reads a snapshot.
fn reads_snapshot(scenario: &mut Scenario, is_cut: bool, code: i16) {
    let id = SnapshotId::default().with_end_offset(4000).with_epoch(3);
    let partition = PartitionSnapshot::default().with_snapshot_id(id);
    let topic = TopicSnapshot::default()
        .with_name(metadata())
        .with_partitions(vec![partition]);
    let request = FetchSnapshotRequest::default()
        .with_replica_id(BrokerId(2))
        .with_topics(vec![topic]);
    let line = scenario.connect(HOST_1);
    match is_cut {
        true => scenario.truncated_request(line, 0, &request, |bytes| &bytes[..24]),
        false => scenario.request(line, 0, &request),
    }
    scenario.respond(line, &FetchSnapshotResponse::default().with_error_code(code));
}

const SNAPSHOTS: &[Pair] = &[
    Pair {
        rule: "snapshot_not_found",
        triggers: |scenario| reads_snapshot(scenario, false, 98),
        does_not_trigger: |scenario| reads_snapshot(scenario, false, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The snapshot that node 2 fetches no longer exists. The node will fetch a newer one",
    },
    Pair {
        rule: "snapshot_not_found",
        triggers: |scenario| reads_snapshot(scenario, true, 98),
        does_not_trigger: |scenario| reads_snapshot(scenario, true, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The snapshot no longer exists. The node will fetch a newer one",
    },
    Pair {
        rule: "quorum_out_of_range",
        triggers: |scenario| reads_snapshot(scenario, false, 99),
        does_not_trigger: |scenario| reads_snapshot(scenario, false, 98),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Node 2 requests an offset or position that the leader does not have, and starts over. If this repeats, compare the logs of \
               both",
    },
];

/// Voter 3001 is to be added.
fn adds(scenario: &mut Scenario, is_cut: bool, code: i16, message: Option<&'static str>) {
    let request = AddRaftVoterRequest::default()
        .with_voter_id(3001)
        .with_voter_directory_id(directory(1));
    let line = scenario.connect(HOST_1);
    changes_on(scenario, line, &request, is_cut);
    scenario.respond(line, &added(code, message));
}

/// A voter is to be added to this cluster, whose controller has let another one in.
fn adds_to(scenario: &mut Scenario, cluster: &'static str, code: i16) {
    asks(scenario, CLUSTER, &answer(0));
    let line = scenario.connect(HOST_1);
    let request = AddRaftVoterRequest::default()
        .with_cluster_id(Some(cluster.into()))
        .with_voter_id(3001);
    scenario.request(line, 0, &request);
    scenario.respond(line, &added(code, None));
}

fn added(code: i16, message: Option<&'static str>) -> AddRaftVoterResponse {
    AddRaftVoterResponse::default()
        .with_error_code(code)
        .with_error_message(message.map(Into::into))
}

fn changes_on<R: Request>(scenario: &mut Scenario, line: ConnectionHandle, request: &R, is_cut: bool) {
    match is_cut {
        true => scenario.truncated_request(line, 0, request, |bytes| &bytes[..20]),
        false => scenario.request(line, 0, request),
    }
}

fn removes(scenario: &mut Scenario, is_cut: bool, code: i16) {
    let request = RemoveRaftVoterRequest::default()
        .with_voter_id(3001)
        .with_voter_directory_id(directory(1));
    let line = scenario.connect(HOST_1);
    changes_on(scenario, line, &request, is_cut);
    scenario.respond(line, &RemoveRaftVoterResponse::default().with_error_code(code));
}

fn adds_as_alice(scenario: &mut Scenario, code: i16) {
    let line = is_let_in(scenario, "alice");
    changes_on(scenario, line, &AddRaftVoterRequest::default(), false);
    scenario.respond(line, &added(code, None));
}

const VOTERS: &[Pair] = &[
    Pair {
        rule: "duplicate_voter",
        triggers: |scenario| adds(scenario, false, 126, None),
        does_not_trigger: |scenario| adds(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Voter 3001 is already in the voter set. If its storage was reformatted, remove it with its old \
               directory id first",
    },
    Pair {
        rule: "duplicate_voter",
        triggers: |scenario| adds(scenario, true, 126, None),
        does_not_trigger: |scenario| adds(scenario, true, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The voter is already in the voter set. If its storage was reformatted, remove it with its old directory \
               id first",
    },
    Pair {
        rule: "voter_not_found",
        triggers: |scenario| removes(scenario, false, 127),
        does_not_trigger: |scenario| removes(scenario, false, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Voter 3001 with directory id AAAAAA0eAAAAAAAAAAAAAQ is not in the voter set. Run \
               kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "voter_not_found",
        triggers: |scenario| removes(scenario, true, 127),
        does_not_trigger: |scenario| removes(scenario, true, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The voter is not in the voter set. Run kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "voter_change_unsupported",
        triggers: |scenario| adds(scenario, false, 35, None),
        does_not_trigger: |scenario| adds(scenario, false, 42, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The voters cannot be changed: they are likely static, with kraft.version 0. Run kafka-features.sh \
               describe",
    },
    Pair {
        rule: "voter_change_wrong_cluster",
        triggers: |scenario| adds_to(scenario, OTHER_CLUSTER, 104),
        does_not_trigger: |scenario| adds_to(scenario, OTHER_CLUSTER, 42),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "The client wants cluster AAAAAAAAQACAAAAAAAAAAQ, but the controller has 3iGUV1m1HTdSD1vw6s_3qA. Check which \
               address the client uses",
    },
    Pair {
        rule: "voter_change_wrong_cluster",
        triggers: |scenario| adds(scenario, false, 104, None),
        does_not_trigger: |scenario| adds(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The client wants another cluster than the controller's. Check which address the client uses",
    },
    Pair {
        rule: "voter_change_not_authorized",
        triggers: |scenario| adds_as_alice(scenario, 31),
        does_not_trigger: |scenario| adds_as_alice(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice is not authorized to change the voters. It needs Alter on the cluster, or ClusterAction for an \
               update. Check ACLs and super.users",
    },
    Pair {
        rule: "voter_change_not_authorized",
        triggers: |scenario| adds(scenario, false, 31, None),
        does_not_trigger: |scenario| adds(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The principal of this connection is not authorized to change the voters. It needs Alter on the cluster, or \
               ClusterAction for an update. Check ACLs and super.users",
    },
    Pair {
        rule: "voter_change_rejected",
        triggers: |scenario| {
            adds(
                scenario,
                false,
                42,
                Some("Add voter request didn't include the endpoint"),
            )
        },
        does_not_trigger: |scenario| {
            adds(
                scenario,
                false,
                7,
                Some("Add voter request didn't include the endpoint"),
            )
        },
        field: "ErrorCode",
        evidence_frame: None,
        text: "The change of voter 3001 was rejected with INVALID_REQUEST (42): Add voter request didn't include the endpoint",
    },
    Pair {
        rule: "voter_change_rejected",
        triggers: |scenario| adds(scenario, false, -1, None),
        does_not_trigger: |scenario| adds(scenario, false, 6, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The voter change was rejected with UNKNOWN_SERVER_ERROR (-1). See the leader's log for the reason",
    },
    Pair {
        rule: "voter_change_timed_out",
        triggers: |scenario| adds(scenario, false, 7, None),
        does_not_trigger: |scenario| adds(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The voter change timed out, but it may still complete. Is there a majority, and has the new voter \
               caught up?",
    },
    Pair {
        rule: "voter_change_not_leader",
        triggers: |scenario| adds(scenario, false, 6, None),
        does_not_trigger: |scenario| adds(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "This node is not the leader. The client will look for the leader",
    },
];

fn controller_gets(scenario: &mut Scenario, is_cut: bool, code: i16) {
    let request = ControllerRegistrationRequest::default().with_controller_id(3001);
    let line = scenario.connect(HOST_1);
    changes_on(scenario, line, &request, is_cut);
    scenario.respond(line, &ControllerRegistrationResponse::default().with_error_code(code));
}

const CONTROLLERS: &[Pair] = &[
    Pair {
        rule: "controller_not_registered",
        triggers: |scenario| controller_gets(scenario, false, 35),
        does_not_trigger: |scenario| controller_gets(scenario, false, 41),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller 3001 was not registered: UNSUPPORTED_VERSION (35). Check the active controller's log",
    },
    Pair {
        rule: "controller_not_registered",
        triggers: |scenario| controller_gets(scenario, true, 31),
        does_not_trigger: |scenario| controller_gets(scenario, true, 7),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The controller was not registered: CLUSTER_AUTHORIZATION_FAILED (31). Check the active controller's log",
    },
    Pair {
        rule: "controller_registration_not_leader",
        triggers: |scenario| controller_gets(scenario, false, 41),
        does_not_trigger: |scenario| controller_gets(scenario, false, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "This node is not the active controller. The sender will try another one",
    },
];

/// A client asks for a mechanism, or nobody knows for which, and the server has these.
fn shakes(scenario: &mut Scenario, is_cut: bool, code: i16, enabled: &[&'static str]) {
    let request = SaslHandshakeRequest::default().with_mechanism("SCRAM-SHA-256".into());
    let line = scenario.connect(HOST_1);
    changes_on(scenario, line, &request, is_cut);
    let mechanisms = enabled.iter().map(|name| StrBytes::from_static_str(name)).collect();
    scenario.respond(
        line,
        &SaslHandshakeResponse::default()
            .with_error_code(code)
            .with_mechanisms(mechanisms),
    );
}

/// Alice, or a client that does not name itself, is answered.
fn is_answered(scenario: &mut Scenario, token: &'static [u8], code: i16, message: Option<&'static str>) {
    let line = scenario.connect(HOST_1);
    scenario.request(
        line,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from_static(token)),
    );
    let response = SaslAuthenticateResponse::default().with_error_code(code);
    scenario.respond(line, &response.with_error_message(message.map(Into::into)));
}

const ALICE: &[u8] = b"\0alice\0alice-secret";
const BEARER: &[u8] = b"n,,\x01auth=Bearer ey.token\x01\x01";
const WRONG: Option<&str> = Some("Authentication failed: Invalid username or password");

/// A client logs in with a token that expires after this time, which may be over.
fn bears(scenario: &mut Scenario, seconds: i64) {
    let claims = format!(r#"{{"sub":"alice","exp":{}}}"#, scenario.time_ms() / 1000 + seconds);
    let token = format!(
        "n,,\x01auth=Bearer e30.{}.e30\x01\x01",
        BASE64URL_NOPAD.encode(claims.as_bytes())
    );
    let line = scenario.connect(HOST_1);
    scenario.request(
        line,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into_bytes().into()),
    );
}

const LOGINS: &[Pair] = &[
    Pair {
        rule: "sasl_token_expired",
        triggers: |scenario| bears(scenario, -180),
        does_not_trigger: |scenario| bears(scenario, 180),
        field: "AuthBytes",
        evidence_frame: None,
        text: "The OAUTHBEARER token had expired 3 min before this authentication. Check the clock of the client, and whether it gets \
               a new token in time",
    },
    Pair {
        rule: "sasl_mechanism",
        triggers: |scenario| shakes(scenario, false, 33, &["PLAIN", "GSSAPI"]),
        does_not_trigger: |scenario| shakes(scenario, false, 0, &["PLAIN", "SCRAM-SHA-256"]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL mechanism SCRAM-SHA-256 is not enabled on the server, only PLAIN, GSSAPI. Compare \
               sasl.enabled.mechanisms and sasl.mechanism",
    },
    Pair {
        rule: "sasl_mechanism",
        triggers: |scenario| shakes(scenario, true, 33, &["PLAIN"]),
        does_not_trigger: |scenario| shakes(scenario, true, 0, &["PLAIN"]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The SASL mechanism is not enabled on the server, only PLAIN. Compare sasl.enabled.mechanisms and \
               sasl.mechanism",
    },
    Pair {
        rule: "sasl_mechanism",
        triggers: |scenario| shakes(scenario, false, 33, &[]),
        does_not_trigger: |scenario| shakes(scenario, false, 34, &[]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL mechanism SCRAM-SHA-256 is not enabled on the server, and no other is. Check \
               sasl.enabled.mechanisms there",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| is_answered(scenario, ALICE, 58, WRONG),
        does_not_trigger: |scenario| is_answered(scenario, ALICE, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice failed to authenticate. Check user and password (sasl.jaas.config) on both sides. The server says: Authentication \
               failed: Invalid username or password",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| is_answered(scenario, ALICE, 58, None),
        does_not_trigger: |scenario| is_answered(scenario, ALICE, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice failed to authenticate. Check user and password (sasl.jaas.config) on both sides. See the log of the server",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| is_answered(scenario, BEARER, 58, WRONG),
        does_not_trigger: |scenario| is_answered(scenario, BEARER, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL authentication failed. Check user and password (sasl.jaas.config) on both sides. The server says: Authentication \
               failed: Invalid username or password",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| is_answered(scenario, BEARER, 58, None),
        does_not_trigger: |scenario| is_answered(scenario, BEARER, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL authentication failed. Check user and password (sasl.jaas.config) on both sides. See the log of the server",
    },
    Pair {
        rule: "sasl_expired",
        triggers: |scenario| asks_after_login(scenario, ALICE, 60_001),
        does_not_trigger: |scenario| asks_after_login(scenario, ALICE, 60_000),
        field: "",
        evidence_frame: Some(4),
        text: "The SASL session of alice has expired: the server closes the connection. The client must re-authenticate in time \
               (KIP-368)",
    },
    Pair {
        // Another login in time begins another session.
        rule: "sasl_expired",
        triggers: |scenario| asks_after_login(scenario, BEARER, 61_000),
        does_not_trigger: |scenario| {
            let line = logs_in_for(scenario, BEARER, 60_000);
            scenario.pause(50_000);
            logs_in_again(scenario, line, BEARER, 60_000);
            scenario.pause(50_000);
            scenario.request(line, 1, &heartbeat(1, 7));
        },
        field: "",
        evidence_frame: Some(4),
        text: "The SASL session has expired: the server closes the connection. The client must re-authenticate in time (KIP-368)",
    },
];

/// A client logs in for a minute, and goes on after a time.
fn asks_after_login(scenario: &mut Scenario, token: &'static [u8], milliseconds: i64) {
    let line = logs_in_for(scenario, token, 60_000);
    scenario.pause(milliseconds);
    scenario.request(line, 1, &heartbeat(1, 7));
}

/// A client logs in, and the server says for how long: four frames.
fn logs_in_for(scenario: &mut Scenario, token: &'static [u8], milliseconds: i64) -> ConnectionHandle {
    let line = scenario.connect(HOST_1);
    logs_in_again(scenario, line, token, milliseconds);
    line
}

fn logs_in_again(scenario: &mut Scenario, line: ConnectionHandle, token: &'static [u8], milliseconds: i64) {
    scenario.request(line, 1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()));
    scenario.respond(
        line,
        &SaslHandshakeResponse::default().with_mechanisms(vec!["PLAIN".into()]),
    );
    scenario.request(
        line,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into()),
    );
    scenario.respond(
        line,
        &SaslAuthenticateResponse::default().with_session_lifetime_ms(milliseconds),
    );
}

fn spoken(scenario: &Scenario, rule: &str) -> Vec<String> {
    let told = scenario.messages.iter().flat_map(|said| scenario.expert_items(said));
    told.filter(|told| told.rule.name == rule)
        .map(|told| told.text)
        .collect()
}

#[test]
fn repeated_findings_are_counted() {
    let mut scenario = Scenario::new();
    asks(&mut scenario, CLUSTER, &answer(0));
    for _ in 0..1000 {
        asks(&mut scenario, OTHER_CLUSTER, &top(104));
    }
    let told: Vec<ExpertItem> = scenario
        .messages
        .iter()
        .flat_map(|said| scenario.expert_items(said))
        .collect();
    let counted: Vec<_> = told.iter().map(|told| (told.rule.name, told.occurrences)).collect();
    assert_eq!(counted, [("quorum_wrong_cluster", Some(1000))]);
    let found = (0..scenario.analysis.state.pdus.next_id().0)
        .map(|pdu| scenario.analysis.journal.findings_of(PduId(pdu)).len());
    assert_eq!(found.sum::<usize>(), 1);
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
        let line = scenario.connect_to(HOST_1, server);
        scenario.request(line, VERSION, &fetch(node, cluster, 3));
        scenario.respond(line, &top(104));
    }
    assert_eq!(spoken(&scenario, "quorum_wrong_cluster").len(), 4);
}

#[test]
fn failed_logins_name_the_user_but_not_the_password() {
    let mut scenario = Scenario::new();
    for _ in 0..3 {
        let line = logs_in(&mut scenario, "bob");
        scenario.respond(
            line,
            &SaslAuthenticateResponse::default()
                .with_error_code(58)
                .with_error_message(Some("no".into())),
        );
    }
    let all: Vec<String> = scenario
        .messages
        .iter()
        .flat_map(|said| scenario.expert_items(said))
        .map(|told| told.text)
        .collect();
    assert_eq!(
        all,
        [
            "SASL user bob failed to authenticate. Check user and password (sasl.jaas.config) on both sides. The server says: no"
        ]
    );
    assert!(!format!("{:?}", scenario.analysis).contains("bob-secret"));
}

#[test]
fn controllers_need_not_register_as_brokers() {
    let mut scenario = Scenario::new();
    votes(&mut scenario, 1, 0);
    let line = scenario.connect(HOST_2);
    for _ in 0..2 {
        for node in [3001, 3002] {
            scenario.request(line, VERSION, &fetch(node, CLUSTER, 3));
            scenario.respond(line, &led_by(0, 3000, 3));
        }
        scenario.pause(40_000);
    }
    assert_eq!(spoken(&scenario, "never_registers"), [""; 0]);
}
