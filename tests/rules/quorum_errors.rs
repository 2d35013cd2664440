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

use crate::support::batches::METADATA;
use crate::support::talk::{HOST_1, HOST_2, Line, Talk};
use crate::support::told::Told;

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
    TopicName(StrBytes::from_static_str(METADATA))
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
fn asks(talk: &mut Talk, cluster: &'static str, response: &FetchResponse) {
    let line = talk.connect(HOST_1);
    asks_on(talk, line, cluster, response);
}

fn asks_on(talk: &mut Talk, line: Line, cluster: &'static str, response: &FetchResponse) {
    talk.ask(line, VERSION, &fetch(2, cluster, 3));
    talk.answer(line, response);
}

/// Of what it asks, the capture holds only the header.
fn asks_cut(talk: &mut Talk, response: &FetchResponse) {
    let line = talk.connect(HOST_1);
    talk.ask_cut(line, VERSION, &fetch(2, CLUSTER, 3), |bytes| &bytes[..24]);
    talk.answer(line, response);
}

const CLUSTERS: &[Pair] = &[
    Pair {
        rule: "quorum_wrong_cluster",
        said: |talk| {
            asks(talk, CLUSTER, &answer(0));
            asks(talk, OTHER_CLUSTER, &top(104));
        },
        unsaid: |talk| {
            asks(talk, CLUSTER, &answer(0));
            asks(talk, OTHER_CLUSTER, &answer(0));
        },
        at: "ErrorCode",
        by: Some(2),
        says: "Node 2 and controller [::]:9093 belong to different clusters. Compare cluster.id in meta.properties: the \
               controller has 3iGUV1m1HTdSD1vw6s_3qA",
    },
    Pair {
        rule: "quorum_wrong_cluster",
        said: |talk| {
            asks(talk, CLUSTER, &answer(0));
            asks(talk, CLUSTER, &top(104));
        },
        unsaid: |talk| {
            asks(talk, CLUSTER, &answer(0));
            asks(talk, CLUSTER, &answer(6));
        },
        at: "ErrorCode",
        by: Some(2),
        says: "Controller [::]:9093 rejects cluster id 3iGUV1m1HTdSD1vw6s_3qA, which it accepted before. Was its storage \
               reformatted?",
    },
    Pair {
        // A broker's listener does not look at the cluster id.
        rule: "quorum_wrong_cluster",
        said: |talk| {
            asks(talk, CLUSTER, &answer(100));
            asks(talk, OTHER_CLUSTER, &top(104));
        },
        unsaid: |talk| {
            asks(talk, CLUSTER, &answer(100));
            asks(talk, OTHER_CLUSTER, &answer(0));
        },
        at: "ErrorCode",
        by: None,
        says: "Node 2 and controller [::]:9093 belong to different clusters. Compare cluster.id in meta.properties: the \
               node has AAAAAAAAQACAAAAAAAAAAQ",
    },
    Pair {
        rule: "quorum_wrong_cluster",
        said: |talk| asks_cut(talk, &top(104)),
        unsaid: |talk| asks_cut(talk, &top(31)),
        at: "ErrorCode",
        by: None,
        says: "The client and controller [::]:9093 belong to different clusters. Compare cluster.id in meta.properties",
    },
];

/// A client logs in as this user (PLAIN).
fn logs_in(talk: &mut Talk, user: &str) -> Line {
    let line = talk.connect(HOST_1);
    talk.ask(line, 1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()));
    talk.answer(
        line,
        &SaslHandshakeResponse::default().with_mechanisms(vec!["PLAIN".into()]),
    );
    let token = format!("\0{user}\0{user}-secret");
    talk.ask(
        line,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into_bytes().into()),
    );
    line
}

fn is_let_in(talk: &mut Talk, user: &str) -> Line {
    let line = logs_in(talk, user);
    talk.answer(line, &SaslAuthenticateResponse::default());
    line
}

const RIGHTS: &[Pair] = &[
    Pair {
        rule: "quorum_not_authorized",
        said: |talk| {
            let line = is_let_in(talk, "alice");
            asks_on(talk, line, CLUSTER, &top(31));
        },
        unsaid: |talk| {
            let line = is_let_in(talk, "alice");
            asks_on(talk, line, CLUSTER, &answer(0));
        },
        at: "ErrorCode",
        by: None,
        says: "SASL user alice of node 2 is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users",
    },
    Pair {
        rule: "quorum_not_authorized",
        said: |talk| asks(talk, CLUSTER, &top(31)),
        unsaid: |talk| asks(talk, CLUSTER, &answer(0)),
        at: "ErrorCode",
        by: None,
        says: "Node 2 is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users, and the node's SASL \
               or TLS identity",
    },
    Pair {
        rule: "quorum_not_authorized",
        said: |talk| asks_cut(talk, &top(31)),
        unsaid: |talk| asks_cut(talk, &top(104)),
        at: "ErrorCode",
        by: None,
        says: "The client is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users, and the \
               client's SASL or TLS identity",
    },
    Pair {
        rule: "not_authorized",
        said: |talk| registers_as_alice(talk, 31),
        unsaid: |talk| registers_as_alice(talk, 7),
        at: "ErrorCode",
        by: None,
        says: "SASL user alice is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users",
    },
];

fn registers_as_alice(talk: &mut Talk, code: i16) {
    let line = is_let_in(talk, "alice");
    talk.ask(line, NEWEST, &registration(1));
    talk.answer(line, &refused(code));
}

/// What a listener offers that has these APIs.
fn offered(keys: &[i16]) -> ApiVersionsResponse {
    let api = |key: &i16| ApiVersion::default().with_api_key(*key).with_max_version(20);
    ApiVersionsResponse::default().with_api_keys(keys.iter().map(api).collect())
}

/// A client learns what a listener offers.
fn learns(talk: &mut Talk, keys: &[i16]) -> Line {
    let line = talk.connect(HOST_1);
    talk.ask(line, 3, &ApiVersionsRequest::default());
    talk.answer(line, &offered(keys));
    line
}

const OF_BROKERS: [i16; 3] = [0, 1, 18];
const OF_CONTROLLERS: [i16; 4] = [1, 18, 52, 62];

const LISTENERS: &[Pair] = &[
    Pair {
        rule: "wrong_listener",
        said: |talk| learns_and_asks(talk, &OF_BROKERS, 100),
        unsaid: |talk| learns_and_asks(talk, &OF_CONTROLLERS, 6),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: Some(2),
        says: "Node 2 is connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "wrong_listener",
        said: |talk| asks(talk, CLUSTER, &answer(3)),
        unsaid: |talk| asks(talk, CLUSTER, &answer(6)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "Node 2 is likely connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        // Other topics come and go.
        rule: "wrong_listener",
        said: |talk| asks_cut(talk, &answer(3)),
        unsaid: |talk| {
            let mut response = answer(3);
            response.responses[0].topic = TopicName("orders".into());
            asks_cut(talk, &response);
        },
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "The client is likely connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "raft_at_broker",
        said: |talk| {
            talk.client = "raft-client-2";
            learns(talk, &OF_BROKERS);
        },
        unsaid: |talk| {
            learns(talk, &OF_BROKERS);
            talk.client = "raft-client-2";
            learns(talk, &OF_CONTROLLERS);
        },
        at: "",
        by: None,
        says: "raft-client-2 is connected to a broker ([::]:9093), not a controller. Check controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "api_not_offered",
        said: |talk| learns_and_registers(talk, &OF_BROKERS),
        unsaid: |talk| learns_and_registers(talk, &OF_CONTROLLERS),
        at: "",
        by: Some(2),
        says: "[::]:9093 does not offer BrokerRegistration: it is a broker, not a controller. Check the client's \
               configuration",
    },
    Pair {
        rule: "api_not_offered",
        said: |talk| learns_and_registers(talk, &[1, 18, 52]),
        unsaid: |talk| joins_unasked(talk),
        at: "",
        by: Some(2),
        says: "[::]:9093 does not offer BrokerRegistration. Is it an older release?",
    },
];

fn learns_and_asks(talk: &mut Talk, keys: &[i16], code: i16) {
    let line = learns(talk, keys);
    asks_on(talk, line, CLUSTER, &answer(code));
}

fn learns_and_registers(talk: &mut Talk, keys: &[i16]) {
    let line = learns(talk, keys);
    talk.ask(line, NEWEST, &registration(1));
}

/// Nobody has said what the listener offers.
fn joins_unasked(talk: &mut Talk) {
    let line = talk.connect(HOST_1);
    talk.ask(line, NEWEST, &registration(1));
}

/// A candidate asks voter 3002 for its vote, and gets this.
fn votes(talk: &mut Talk, version: i16, code: i16) {
    let line = talk.connect(HOST_1);
    talk.ask(line, version, &candidate());
    talk.answer(line, &voted(code));
}

/// The request names the voter without its directory, as where the voters are configured.
fn votes_by_id(talk: &mut Talk, code: i16) {
    let line = talk.connect(HOST_1);
    let mut request = candidate();
    request.topics[0].partitions[0].voter_directory_id = Default::default();
    talk.ask(line, 1, &request);
    talk.answer(line, &voted(code));
}

fn votes_cut(talk: &mut Talk, code: i16) {
    let line = talk.connect(HOST_1);
    talk.ask_cut(line, 1, &candidate(), |bytes| &bytes[..24]);
    talk.answer(line, &voted(code));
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
        said: |talk| votes(talk, 1, 94),
        unsaid: |talk| votes(talk, 1, 0),
        at: "Topics[0].Partitions[0].ErrorCode",
        by: None,
        says: "Controller [::]:9093 does not know voter 3001. controller.quorum.voters must be the same on all nodes",
    },
    Pair {
        rule: "quorum_voter_set",
        said: |talk| votes_cut(talk, 94),
        unsaid: |talk| votes_cut(talk, 0),
        at: "Topics[0].Partitions[0].ErrorCode",
        by: None,
        says: "Controller [::]:9093 does not know the sender as a voter. controller.quorum.voters must be the same on all \
               nodes",
    },
    Pair {
        rule: "quorum_voter_key",
        said: |talk| votes(talk, 1, 125),
        unsaid: |talk| votes(talk, 1, 0),
        at: "Topics[0].Partitions[0].ErrorCode",
        by: None,
        says: "This node is not voter 3002 with directory id AAAAAA0eAAAAAAAAAAAAAg. Was its storage reformatted? Run \
               kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "quorum_voter_key",
        said: |talk| votes_by_id(talk, 125),
        unsaid: |talk| votes_by_id(talk, 0),
        at: "Topics[0].Partitions[0].ErrorCode",
        by: None,
        says: "Controller [::]:9093 is not voter 3002. Compare node.id and controller.quorum.voters of all controllers",
    },
    Pair {
        rule: "quorum_voter_key",
        said: |talk| votes_cut(talk, 125),
        unsaid: |talk| votes_cut(talk, 0),
        at: "Topics[0].Partitions[0].ErrorCode",
        by: None,
        says: "The request was meant for another voter. Run kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        // A request that was not answered in time is not refused.
        rule: "quorum_request_failed",
        said: |talk| votes(talk, 1, 56),
        unsaid: |talk| votes(talk, 1, 7),
        at: "Topics[0].Partitions[0].ErrorCode",
        by: None,
        says: "Controller [::]:9093 rejected the request with KAFKA_STORAGE_ERROR (56). See its log for the reason",
    },
    Pair {
        rule: "quorum_request_failed",
        said: |talk| votes_where_leads(talk, -1),
        unsaid: |talk| votes_where_leads(talk, 3000),
        at: "Topics[0].Partitions[0].ErrorCode",
        by: None,
        says: "Controller [::]:9093 rejected the request with INVALID_REQUEST (42). See its log for the reason",
    },
];

/// A candidate asks for a vote in an epoch that has this leader (-1 for none), and is refused.
fn votes_where_leads(talk: &mut Talk, leader: i32) {
    let line = talk.connect(HOST_1);
    talk.ask(line, 1, &candidate());
    let mut response = voted(42);
    response.topics[0].partitions[0].leader_id = BrokerId(leader);
    talk.answer(line, &response);
}

const EPOCHS: &[Pair] = &[
    Pair {
        rule: "quorum_not_leader",
        said: |talk| asks(talk, CLUSTER, &led_by(6, 3000, 4)),
        unsaid: |talk| asks(talk, CLUSTER, &led_by(0, 3000, 4)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "[::]:9093 is not the leader: node 3000 is",
    },
    Pair {
        rule: "quorum_not_leader",
        said: |talk| asks(talk, CLUSTER, &led_by(6, -1, 4)),
        unsaid: |talk| asks(talk, CLUSTER, &led_by(0, -1, 4)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "[::]:9093 is not the leader, and knows none",
    },
    Pair {
        rule: "quorum_not_leader",
        said: |talk| asks_cut(talk, &answer(6)),
        unsaid: |talk| asks_cut(talk, &answer(0)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "[::]:9093 is not the leader",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        said: |talk| asks(talk, CLUSTER, &led_by(74, 3000, 4)),
        unsaid: |talk| asks(talk, CLUSTER, &led_by(6, 3000, 4)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "The request has a stale epoch: node 3000 is the new leader",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        said: |talk| asks(talk, CLUSTER, &led_by(74, -1, 4)),
        unsaid: |talk| asks(talk, CLUSTER, &led_by(6, -1, 4)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "The request has a stale epoch, and the next one has no leader yet",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        said: |talk| asks_cut(talk, &answer(74)),
        unsaid: |talk| asks_cut(talk, &answer(6)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "The request has a stale epoch",
    },
    Pair {
        rule: "quorum_unknown_epoch",
        said: |talk| asks(talk, CLUSTER, &led_by(75, -1, 2)),
        unsaid: |talk| asks(talk, CLUSTER, &led_by(74, -1, 4)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "[::]:9093 is still in an older epoch than the node that asks. That is normal for a moment",
    },
    Pair {
        rule: "quorum_unknown_epoch",
        said: |talk| asks_cut(talk, &answer(75)),
        unsaid: |talk| asks_cut(talk, &answer(74)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "[::]:9093 is still in an older epoch than the node that asks. That is normal for a moment",
    },
    Pair {
        rule: "quorum_shutting_down",
        said: |talk| asks(talk, CLUSTER, &answer(8)),
        unsaid: |talk| asks(talk, CLUSTER, &answer(6)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "Controller [::]:9093 is likely shutting down. The node will look for the new leader",
    },
    Pair {
        rule: "quorum_out_of_range",
        said: |talk| asks(talk, CLUSTER, &answer(1)),
        unsaid: |talk| asks(talk, CLUSTER, &answer(0)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "Node 2 requests an offset or position that the leader does not have, and starts over. If this repeats, compare the logs of \
               both",
    },
    Pair {
        rule: "quorum_out_of_range",
        said: |talk| asks_cut(talk, &answer(1)),
        unsaid: |talk| asks_cut(talk, &answer(0)),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "The node requests an offset or position that the leader does not have, and starts over. If this repeats, compare the logs of \
               both",
    },
    Pair {
        rule: "never_registers",
        said: |talk| reads_for(talk, 30_000),
        unsaid: |talk| {
            joins(talk, &registration(2), 7);
            reads_for(talk, 30_000);
        },
        at: "",
        by: Some(2),
        says: "Node 2 reads the metadata log but does not register. If it is a broker: does its controller.quorum.voters name \
               the leader? See its log for what it is waiting for",
    },
    Pair {
        rule: "never_registers",
        said: |talk| reads_for(talk, 31_000),
        unsaid: |talk| reads_for(talk, 29_999),
        at: "",
        by: Some(2),
        says: "Node 2 reads the metadata log but does not register. If it is a broker: does its controller.quorum.voters name \
               the leader? See its log for what it is waiting for",
    },
];

fn reads_for(talk: &mut Talk, milliseconds: i64) {
    let line = talk.connect(HOST_1);
    asks_on(talk, line, CLUSTER, &answer(0));
    talk.pause(milliseconds);
    asks_on(talk, line, CLUSTER, &answer(0));
}

/// Node 2 reads a snapshot.
fn reads_snapshot(talk: &mut Talk, is_cut: bool, code: i16) {
    let id = SnapshotId::default().with_end_offset(4000).with_epoch(3);
    let partition = PartitionSnapshot::default().with_snapshot_id(id);
    let topic = TopicSnapshot::default()
        .with_name(metadata())
        .with_partitions(vec![partition]);
    let request = FetchSnapshotRequest::default()
        .with_replica_id(BrokerId(2))
        .with_topics(vec![topic]);
    let line = talk.connect(HOST_1);
    match is_cut {
        true => talk.ask_cut(line, 0, &request, |bytes| &bytes[..24]),
        false => talk.ask(line, 0, &request),
    }
    talk.answer(line, &FetchSnapshotResponse::default().with_error_code(code));
}

const SNAPSHOTS: &[Pair] = &[
    Pair {
        rule: "snapshot_not_found",
        said: |talk| reads_snapshot(talk, false, 98),
        unsaid: |talk| reads_snapshot(talk, false, 0),
        at: "ErrorCode",
        by: None,
        says: "The snapshot that node 2 fetches no longer exists. The node will fetch a newer one",
    },
    Pair {
        rule: "snapshot_not_found",
        said: |talk| reads_snapshot(talk, true, 98),
        unsaid: |talk| reads_snapshot(talk, true, 0),
        at: "ErrorCode",
        by: None,
        says: "The snapshot no longer exists. The node will fetch a newer one",
    },
    Pair {
        rule: "quorum_out_of_range",
        said: |talk| reads_snapshot(talk, false, 99),
        unsaid: |talk| reads_snapshot(talk, false, 98),
        at: "ErrorCode",
        by: None,
        says: "Node 2 requests an offset or position that the leader does not have, and starts over. If this repeats, compare the logs of \
               both",
    },
];

/// Voter 3001 is to be added.
fn adds(talk: &mut Talk, is_cut: bool, code: i16, message: Option<&'static str>) {
    let request = AddRaftVoterRequest::default()
        .with_voter_id(3001)
        .with_voter_directory_id(directory(1));
    let line = talk.connect(HOST_1);
    changes_on(talk, line, &request, is_cut);
    talk.answer(line, &added(code, message));
}

/// A voter is to be added to this cluster, whose controller has let another one in.
fn adds_to(talk: &mut Talk, cluster: &'static str, code: i16) {
    asks(talk, CLUSTER, &answer(0));
    let line = talk.connect(HOST_1);
    let request = AddRaftVoterRequest::default()
        .with_cluster_id(Some(cluster.into()))
        .with_voter_id(3001);
    talk.ask(line, 0, &request);
    talk.answer(line, &added(code, None));
}

fn added(code: i16, message: Option<&'static str>) -> AddRaftVoterResponse {
    AddRaftVoterResponse::default()
        .with_error_code(code)
        .with_error_message(message.map(Into::into))
}

fn changes_on<R: Request>(talk: &mut Talk, line: Line, request: &R, is_cut: bool) {
    match is_cut {
        true => talk.ask_cut(line, 0, request, |bytes| &bytes[..20]),
        false => talk.ask(line, 0, request),
    }
}

fn removes(talk: &mut Talk, is_cut: bool, code: i16) {
    let request = RemoveRaftVoterRequest::default()
        .with_voter_id(3001)
        .with_voter_directory_id(directory(1));
    let line = talk.connect(HOST_1);
    changes_on(talk, line, &request, is_cut);
    talk.answer(line, &RemoveRaftVoterResponse::default().with_error_code(code));
}

fn adds_as_alice(talk: &mut Talk, code: i16) {
    let line = is_let_in(talk, "alice");
    changes_on(talk, line, &AddRaftVoterRequest::default(), false);
    talk.answer(line, &added(code, None));
}

const VOTERS: &[Pair] = &[
    Pair {
        rule: "duplicate_voter",
        said: |talk| adds(talk, false, 126, None),
        unsaid: |talk| adds(talk, false, 0, None),
        at: "ErrorCode",
        by: None,
        says: "Voter 3001 is already in the voter set. If its storage was reformatted, remove it with its old \
               directory id first",
    },
    Pair {
        rule: "duplicate_voter",
        said: |talk| adds(talk, true, 126, None),
        unsaid: |talk| adds(talk, true, 0, None),
        at: "ErrorCode",
        by: None,
        says: "The voter is already in the voter set. If its storage was reformatted, remove it with its old directory \
               id first",
    },
    Pair {
        rule: "voter_not_found",
        said: |talk| removes(talk, false, 127),
        unsaid: |talk| removes(talk, false, 0),
        at: "ErrorCode",
        by: None,
        says: "Voter 3001 with directory id AAAAAA0eAAAAAAAAAAAAAQ is not in the voter set. Run \
               kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "voter_not_found",
        said: |talk| removes(talk, true, 127),
        unsaid: |talk| removes(talk, true, 0),
        at: "ErrorCode",
        by: None,
        says: "The voter is not in the voter set. Run kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "voter_change_unsupported",
        said: |talk| adds(talk, false, 35, None),
        unsaid: |talk| adds(talk, false, 42, None),
        at: "ErrorCode",
        by: None,
        says: "The voters cannot be changed: they are likely static, with kraft.version 0. Run kafka-features.sh \
               describe",
    },
    Pair {
        rule: "voter_change_wrong_cluster",
        said: |talk| adds_to(talk, OTHER_CLUSTER, 104),
        unsaid: |talk| adds_to(talk, OTHER_CLUSTER, 42),
        at: "ErrorCode",
        by: Some(2),
        says: "The client wants cluster AAAAAAAAQACAAAAAAAAAAQ, but the controller has 3iGUV1m1HTdSD1vw6s_3qA. Check which \
               address the client uses",
    },
    Pair {
        rule: "voter_change_wrong_cluster",
        said: |talk| adds(talk, false, 104, None),
        unsaid: |talk| adds(talk, false, 0, None),
        at: "ErrorCode",
        by: None,
        says: "The client wants another cluster than the controller's. Check which address the client uses",
    },
    Pair {
        rule: "voter_change_not_authorized",
        said: |talk| adds_as_alice(talk, 31),
        unsaid: |talk| adds_as_alice(talk, 0),
        at: "ErrorCode",
        by: None,
        says: "SASL user alice is not authorized to change the voters. It needs Alter on the cluster, or ClusterAction for an \
               update. Check ACLs and super.users",
    },
    Pair {
        rule: "voter_change_not_authorized",
        said: |talk| adds(talk, false, 31, None),
        unsaid: |talk| adds(talk, false, 0, None),
        at: "ErrorCode",
        by: None,
        says: "The principal of this connection is not authorized to change the voters. It needs Alter on the cluster, or \
               ClusterAction for an update. Check ACLs and super.users",
    },
    Pair {
        rule: "voter_change_rejected",
        said: |talk| adds(talk, false, 42, Some("Add voter request didn't include the endpoint")),
        unsaid: |talk| adds(talk, false, 7, Some("Add voter request didn't include the endpoint")),
        at: "ErrorCode",
        by: None,
        says: "The change of voter 3001 was rejected with INVALID_REQUEST (42): Add voter request didn't include the endpoint",
    },
    Pair {
        rule: "voter_change_rejected",
        said: |talk| adds(talk, false, -1, None),
        unsaid: |talk| adds(talk, false, 6, None),
        at: "ErrorCode",
        by: None,
        says: "The voter change was rejected with UNKNOWN_SERVER_ERROR (-1). See the leader's log for the reason",
    },
    Pair {
        rule: "voter_change_timed_out",
        said: |talk| adds(talk, false, 7, None),
        unsaid: |talk| adds(talk, false, 0, None),
        at: "ErrorCode",
        by: None,
        says: "The voter change timed out, but it may still complete. Is there a majority, and has the new voter \
               caught up?",
    },
    Pair {
        rule: "voter_change_not_leader",
        said: |talk| adds(talk, false, 6, None),
        unsaid: |talk| adds(talk, false, 0, None),
        at: "ErrorCode",
        by: None,
        says: "This node is not the leader. The client will look for the leader",
    },
];

fn controller_gets(talk: &mut Talk, is_cut: bool, code: i16) {
    let request = ControllerRegistrationRequest::default().with_controller_id(3001);
    let line = talk.connect(HOST_1);
    changes_on(talk, line, &request, is_cut);
    talk.answer(line, &ControllerRegistrationResponse::default().with_error_code(code));
}

const CONTROLLERS: &[Pair] = &[
    Pair {
        rule: "controller_not_registered",
        said: |talk| controller_gets(talk, false, 35),
        unsaid: |talk| controller_gets(talk, false, 41),
        at: "ErrorCode",
        by: None,
        says: "Controller 3001 was not registered: UNSUPPORTED_VERSION (35). Check the active controller's log",
    },
    Pair {
        rule: "controller_not_registered",
        said: |talk| controller_gets(talk, true, 31),
        unsaid: |talk| controller_gets(talk, true, 7),
        at: "ErrorCode",
        by: None,
        says: "The controller was not registered: CLUSTER_AUTHORIZATION_FAILED (31). Check the active controller's log",
    },
    Pair {
        rule: "controller_registration_not_leader",
        said: |talk| controller_gets(talk, false, 41),
        unsaid: |talk| controller_gets(talk, false, 0),
        at: "ErrorCode",
        by: None,
        says: "This node is not the active controller. The sender will try another one",
    },
];

/// A client asks for a mechanism, or nobody knows for which, and the server has these.
fn shakes(talk: &mut Talk, is_cut: bool, code: i16, enabled: &[&'static str]) {
    let request = SaslHandshakeRequest::default().with_mechanism("SCRAM-SHA-256".into());
    let line = talk.connect(HOST_1);
    changes_on(talk, line, &request, is_cut);
    let mechanisms = enabled.iter().map(|name| StrBytes::from_static_str(name)).collect();
    talk.answer(
        line,
        &SaslHandshakeResponse::default()
            .with_error_code(code)
            .with_mechanisms(mechanisms),
    );
}

/// Alice, or a client that does not name itself, is answered.
fn is_answered(talk: &mut Talk, token: &'static [u8], code: i16, message: Option<&'static str>) {
    let line = talk.connect(HOST_1);
    talk.ask(
        line,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from_static(token)),
    );
    let response = SaslAuthenticateResponse::default().with_error_code(code);
    talk.answer(line, &response.with_error_message(message.map(Into::into)));
}

const ALICE: &[u8] = b"\0alice\0alice-secret";
const BEARER: &[u8] = b"n,,\x01auth=Bearer ey.token\x01\x01";
const WRONG: Option<&str> = Some("Authentication failed: Invalid username or password");

/// A client logs in with a token that expires after this time, which may be over.
fn bears(talk: &mut Talk, seconds: i64) {
    let claims = format!(r#"{{"sub":"alice","exp":{}}}"#, talk.time_ms() / 1000 + seconds);
    let token = format!(
        "n,,\x01auth=Bearer e30.{}.e30\x01\x01",
        BASE64URL_NOPAD.encode(claims.as_bytes())
    );
    let line = talk.connect(HOST_1);
    talk.ask(
        line,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into_bytes().into()),
    );
}

const LOGINS: &[Pair] = &[
    Pair {
        rule: "sasl_token_expired",
        said: |talk| bears(talk, -180),
        unsaid: |talk| bears(talk, 180),
        at: "AuthBytes",
        by: None,
        says: "The OAUTHBEARER token had expired 3 min before this authentication. Check the clock of the client, and whether it gets \
               a new token in time",
    },
    Pair {
        rule: "sasl_mechanism",
        said: |talk| shakes(talk, false, 33, &["PLAIN", "GSSAPI"]),
        unsaid: |talk| shakes(talk, false, 0, &["PLAIN", "SCRAM-SHA-256"]),
        at: "ErrorCode",
        by: None,
        says: "SASL mechanism SCRAM-SHA-256 is not enabled on the server, only PLAIN, GSSAPI. Compare \
               sasl.enabled.mechanisms and sasl.mechanism",
    },
    Pair {
        rule: "sasl_mechanism",
        said: |talk| shakes(talk, true, 33, &["PLAIN"]),
        unsaid: |talk| shakes(talk, true, 0, &["PLAIN"]),
        at: "ErrorCode",
        by: None,
        says: "The SASL mechanism is not enabled on the server, only PLAIN. Compare sasl.enabled.mechanisms and \
               sasl.mechanism",
    },
    Pair {
        rule: "sasl_mechanism",
        said: |talk| shakes(talk, false, 33, &[]),
        unsaid: |talk| shakes(talk, false, 34, &[]),
        at: "ErrorCode",
        by: None,
        says: "SASL mechanism SCRAM-SHA-256 is not enabled on the server, and no other is. Check \
               sasl.enabled.mechanisms there",
    },
    Pair {
        rule: "sasl_failed",
        said: |talk| is_answered(talk, ALICE, 58, WRONG),
        unsaid: |talk| is_answered(talk, ALICE, 0, None),
        at: "ErrorCode",
        by: None,
        says: "SASL user alice failed to authenticate. Check user and password (sasl.jaas.config) on both sides. The server says: Authentication \
               failed: Invalid username or password",
    },
    Pair {
        rule: "sasl_failed",
        said: |talk| is_answered(talk, ALICE, 58, None),
        unsaid: |talk| is_answered(talk, ALICE, 0, None),
        at: "ErrorCode",
        by: None,
        says: "SASL user alice failed to authenticate. Check user and password (sasl.jaas.config) on both sides. See the log of the server",
    },
    Pair {
        rule: "sasl_failed",
        said: |talk| is_answered(talk, BEARER, 58, WRONG),
        unsaid: |talk| is_answered(talk, BEARER, 0, None),
        at: "ErrorCode",
        by: None,
        says: "SASL authentication failed. Check user and password (sasl.jaas.config) on both sides. The server says: Authentication \
               failed: Invalid username or password",
    },
    Pair {
        rule: "sasl_failed",
        said: |talk| is_answered(talk, BEARER, 58, None),
        unsaid: |talk| is_answered(talk, BEARER, 0, None),
        at: "ErrorCode",
        by: None,
        says: "SASL authentication failed. Check user and password (sasl.jaas.config) on both sides. See the log of the server",
    },
    Pair {
        rule: "sasl_expired",
        said: |talk| asks_after_login(talk, ALICE, 60_001),
        unsaid: |talk| asks_after_login(talk, ALICE, 60_000),
        at: "",
        by: Some(4),
        says: "The SASL session of alice has expired: the server closes the connection. The client must re-authenticate in time \
               (KIP-368)",
    },
    Pair {
        // Another login in time begins another session.
        rule: "sasl_expired",
        said: |talk| asks_after_login(talk, BEARER, 61_000),
        unsaid: |talk| {
            let line = logs_in_for(talk, BEARER, 60_000);
            talk.pause(50_000);
            logs_in_again(talk, line, BEARER, 60_000);
            talk.pause(50_000);
            talk.ask(line, 1, &heartbeat(1, 7));
        },
        at: "",
        by: Some(4),
        says: "The SASL session has expired: the server closes the connection. The client must re-authenticate in time (KIP-368)",
    },
];

/// A client logs in for a minute, and goes on after a time.
fn asks_after_login(talk: &mut Talk, token: &'static [u8], milliseconds: i64) {
    let line = logs_in_for(talk, token, 60_000);
    talk.pause(milliseconds);
    talk.ask(line, 1, &heartbeat(1, 7));
}

/// A client logs in, and the server says for how long: four frames.
fn logs_in_for(talk: &mut Talk, token: &'static [u8], milliseconds: i64) -> Line {
    let line = talk.connect(HOST_1);
    logs_in_again(talk, line, token, milliseconds);
    line
}

fn logs_in_again(talk: &mut Talk, line: Line, token: &'static [u8], milliseconds: i64) {
    talk.ask(line, 1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()));
    talk.answer(
        line,
        &SaslHandshakeResponse::default().with_mechanisms(vec!["PLAIN".into()]),
    );
    talk.ask(
        line,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into()),
    );
    talk.answer(
        line,
        &SaslAuthenticateResponse::default().with_session_lifetime_ms(milliseconds),
    );
}

fn spoken(talk: &Talk, rule: &str) -> Vec<String> {
    let told = talk.said.iter().flat_map(|said| talk.told(said));
    told.filter(|told| told.rule.name == rule)
        .map(|told| told.text)
        .collect()
}

#[test]
fn repeated_findings_are_counted() {
    let mut talk = Talk::new();
    asks(&mut talk, CLUSTER, &answer(0));
    for _ in 0..1000 {
        asks(&mut talk, OTHER_CLUSTER, &top(104));
    }
    let told: Vec<Told> = talk.said.iter().flat_map(|said| talk.told(said)).collect();
    let counted: Vec<_> = told.iter().map(|told| (told.rule.name, told.times)).collect();
    assert_eq!(counted, [("quorum_wrong_cluster", Some(1000))]);
    let found =
        (0..talk.analysis.state.pdus.next_id().0).map(|pdu| talk.analysis.journal.findings_of(PduId(pdu)).len());
    assert_eq!(found.sum::<usize>(), 1);
}

#[test]
fn different_nodes_servers_and_ids_are_different_causes() {
    let mut talk = Talk::new();
    for (server, node, cluster) in [
        (0, 2, CLUSTER),
        (9, 2, CLUSTER),
        (0, 3, CLUSTER),
        (0, 2, OTHER_CLUSTER),
        (9, 2, CLUSTER),
    ] {
        let line = talk.connect_to(HOST_1, server);
        talk.ask(line, VERSION, &fetch(node, cluster, 3));
        talk.answer(line, &top(104));
    }
    assert_eq!(spoken(&talk, "quorum_wrong_cluster").len(), 4);
}

#[test]
fn failed_logins_name_the_user_but_not_the_password() {
    let mut talk = Talk::new();
    for _ in 0..3 {
        let line = logs_in(&mut talk, "bob");
        talk.answer(
            line,
            &SaslAuthenticateResponse::default()
                .with_error_code(58)
                .with_error_message(Some("no".into())),
        );
    }
    let all: Vec<String> = talk
        .said
        .iter()
        .flat_map(|said| talk.told(said))
        .map(|told| told.text)
        .collect();
    assert_eq!(
        all,
        [
            "SASL user bob failed to authenticate. Check user and password (sasl.jaas.config) on both sides. The server says: no"
        ]
    );
    assert!(!format!("{:?}", talk.analysis).contains("bob-secret"));
}

#[test]
fn controllers_need_not_register_as_brokers() {
    let mut talk = Talk::new();
    votes(&mut talk, 1, 0);
    let line = talk.connect(HOST_2);
    for _ in 0..2 {
        for node in [3001, 3002] {
            talk.ask(line, VERSION, &fetch(node, CLUSTER, 3));
            talk.answer(line, &led_by(0, 3000, 3));
        }
        talk.pause(40_000);
    }
    assert_eq!(spoken(&talk, "never_registers"), [""; 0]);
}
