//! Test cases for the rules about clusters that fail to start.

use kafka_protocol::messages::{
    ApiVersionsRequest, BrokerId, EnvelopeRequest, EnvelopeResponse, FetchSnapshotRequest, TopicName,
    fetch_snapshot_request, vote_response,
};
use kafka_protocol::protocol::StrBytes;

use super::messages::heartbeat;
use super::pair::Pair;
use super::quorum::{
    begin_epoch_request, log_fetch_request, log_fetch_response, reveal_leader, vote_request, vote_response,
};
use crate::report::tables::first_cell;
use crate::support::batches::{
    METADATA_TOPIC, batch, feature_level, fence, metadata_record, record, register, unfence,
};
use crate::support::scenario::{CONTROLLER_2, ConnectionHandle, HOST_1, HOST_2, Scenario};

/// The test cases of this file, grouped by subject.
pub const PAIRS: &[&[Pair]] = &[CLUSTER];

const CLUSTER: &[Pair] = &[
    Pair {
        rule: "local_controller",
        triggers: |scenario| advertise_leader_at(scenario, "localhost"),
        does_not_trigger: |scenario| advertise_leader_at(scenario, "controller-1"),
        field: "NodeEndpoints[0].Host",
        evidence_frame: None,
        text: "Controller 1 is advertised as localhost:9093, which other machines cannot reach. Check advertised.listeners of the \
               controllers",
    },
    Pair {
        rule: "shared_address",
        triggers: |scenario| respond_as_leaders(scenario, [1, 2]),
        does_not_trigger: |scenario| respond_as_leaders(scenario, [1, 1]),
        field: "",
        evidence_frame: None,
        text: "[::]:9093 leads to several controllers: 1 and 2. Is it a load balancer or a service? List each controller in \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "old_node",
        triggers: |scenario| restart_with_version(scenario, "3.7.1"),
        does_not_trigger: |scenario| restart_with_version(scenario, "3.9.1"),
        field: "",
        evidence_frame: Some(3),
        text: "Node 9 runs Kafka 3.7, but metadata.version 21 (3.9-IV0) is finalized. It stops when it reads that in the metadata \
               log: upgrade it",
    },
    Pair {
        rule: "forwarding_stuck",
        triggers: |scenario| forward_to_non_leader(scenario, 10_000),
        does_not_trigger: |scenario| forward_to_non_leader(scenario, 9_999),
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 no longer forwards admin requests. It only contacted a controller that is not the leader. Restart the broker",
    },
    Pair {
        rule: "migration_pending",
        triggers: |scenario| log_migration_state(scenario, 2),
        does_not_trigger: |scenario| log_migration_state(scenario, 1),
        field: "",
        evidence_frame: Some(2),
        text: "Migration from ZooKeeper has not begun: the controller waits for brokers that have not registered. Restart each \
               ZooKeeper broker with zookeeper.metadata.migration.enable=true. The controller's log names them",
    },
    Pair {
        rule: "metadata_lost",
        triggers: |scenario| elect_after_commit(scenario, 43),
        does_not_trigger: |scenario| elect_after_commit(scenario, 42),
        field: "",
        evidence_frame: Some(3),
        text: "Node 2 leads with a shorter metadata log: the cluster has lost its metadata. Stop the controllers, and \
               start the one that has the old log",
    },
    Pair {
        rule: "duplicate_controller_id",
        triggers: |scenario| fetch_from_controller_1(scenario, 1),
        does_not_trigger: |scenario| fetch_from_controller_1(scenario, 2),
        field: "",
        evidence_frame: None,
        text: "Two nodes have node.id 1, change one: controller [::]:9093 and a node at ::2. The ids of controllers and brokers must \
               differ",
    },
    Pair {
        rule: "exits_on_leader_discovery",
        triggers: |scenario| {
            for _ in 0..2 {
                redirect_to_leader(scenario, 1);
            }
        },
        does_not_trigger: |scenario| redirect_to_leader(scenario, 2),
        field: "",
        evidence_frame: None,
        text: "Node 9 stops each time it learns that node 2 is the leader. Is 2 missing in its controller.quorum.voters? See the log of \
               node 9",
    },
    Pair {
        rule: "snapshot_fetch_loop",
        triggers: |scenario| {
            for _ in 0..3 {
                request_snapshot_chunk(scenario, 0);
            }
        },
        does_not_trigger: |scenario| {
            for position in [0, 0, 10] {
                request_snapshot_chunk(scenario, position);
            }
        },
        field: "",
        evidence_frame: Some(1),
        text: "Node 9 keeps restarting the metadata snapshot fetch: it never arrives in time. Check the speed of the network, or \
               raise controller.quorum.request.timeout.ms",
    },
    Pair {
        rule: "authorizer_not_ready",
        triggers: fail_fetch,
        does_not_trigger: |scenario| {
            reveal_leader(scenario, (1, 7));
            fail_fetch(scenario);
        },
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 likely cannot authorize requests before there is a leader. Add the controllers to super.users on all \
               of them: without SASL or mutual TLS, that is User:ANONYMOUS",
    },
];

/// A voter rejects a vote and advertises the leader at `host`.
fn advertise_leader_at(scenario: &mut Scenario, host: &'static str) {
    let leader = vote_response::NodeEndpoint::default()
        .with_node_id(BrokerId(1))
        .with_host(StrBytes::from_static_str(host))
        .with_port(9093);
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 2, &vote_request(2, 8, false));
    scenario.respond(
        connection,
        &vote_response(false, (1, 8)).with_node_endpoints(vec![leader]),
    );
}

/// These leaders respond from the same address, in consecutive epochs.
fn respond_as_leaders(scenario: &mut Scenario, leaders: [i32; 2]) {
    for (epoch, leader) in (7..).zip(leaders) {
        reveal_leader(scenario, (leader, epoch));
    }
}

/// Node 9 reads a finalized feature level from the metadata log, and restarts with Kafka `version`.
fn restart_with_version(scenario: &mut Scenario, version: &'static str) {
    let kafka = StrBytes::from_static_str("apache-kafka-java");
    let api_versions = ApiVersionsRequest::default()
        .with_client_software_name(kafka)
        .with_client_software_version(StrBytes::from_static_str(version));
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 3, &api_versions);
    scenario.request(connection, 12, &log_fetch_request(9, 40));
    scenario.respond(
        connection,
        &log_fetch_response(
            0,
            (1, 7),
            41,
            batch(40, 0, &[record(0, &feature_level("metadata.version", 21))]),
        ),
    );
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 3, &api_versions);
    scenario.request(connection, 12, &log_fetch_request(9, 41));
}

/// A forwarded request fails with NOT_CONTROLLER. Later, the broker sends a heartbeat to another controller.
fn forward_to_non_leader(scenario: &mut Scenario, milliseconds: i64) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 0, &EnvelopeRequest::default());
    scenario.respond(connection, &EnvelopeResponse::default().with_error_code(41));
    scenario.pause(milliseconds);
    let connection = scenario.connect_to(HOST_1, CONTROLLER_2);
    scenario.request(connection, 1, &heartbeat(1, 7));
}

/// The metadata log contains this ZooKeeper migration state, and then nothing else for 30 s.
fn log_migration_state(scenario: &mut Scenario, state: u8) {
    const ZK_MIGRATION_STATE: u8 = 21;
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &log_fetch_request(9, 40));
    let state_record = record(0, &metadata_record(ZK_MIGRATION_STATE, 0, &[&[state]]));
    scenario.respond(
        connection,
        &log_fetch_response(0, (1, 7), 41, batch(40, 0, &[state_record])),
    );
    scenario.pause(30_000);
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 1, &heartbeat(1, 7));
}

#[test]
fn a_broker_in_the_metadata_log_is_gone_when_its_controlled_shutdown_ends() {
    // BrokerRegistrationChangeRecord v1 with the tagged field InControlledShutdown: its tag, its size and its value.
    let shut_down = metadata_record(17, 1, &[&2_i32.to_be_bytes(), &40_i64.to_be_bytes(), &[1], &[1, 1, 1]]);
    let steps = [
        (register(2, [7; 16], 40), "fenced"),
        (unfence(2, 40), "running"),
        (shut_down, "shutting down"),
        (fence(2, 40), "gone"),
    ];

    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for (offset, (value, state)) in (40..).zip(steps) {
        let records = batch(offset, 0, &[record(0, &value)]);
        scenario.request(connection, 12, &log_fetch_request(9, offset));
        scenario.respond(connection, &log_fetch_response(0, (1, 7), offset, records));
        assert_eq!(first_cell(&scenario, "brokers", "State"), state);
    }
}

/// A node whose log ends at offset 40 is elected after the log was committed up to `end`.
fn elect_after_commit(scenario: &mut Scenario, end: i64) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &log_fetch_request(9, end));
    scenario.respond(connection, &log_fetch_response(0, (1, 7), end, Vec::new()));
    let connection = scenario.connect(HOST_2);
    scenario.request(connection, 2, &vote_request(2, 8, false));
    let connection = scenario.connect(HOST_2);
    scenario.request(connection, 1, &begin_epoch_request((2, 8)));
}

/// `node` fetches the metadata log from the server that is known as controller 1.
fn fetch_from_controller_1(scenario: &mut Scenario, node: i32) {
    reveal_leader(scenario, (1, 7));
    let mut request = log_fetch_request(node, 0);
    request.topics[0].partitions[0].current_leader_epoch = 0;
    let connection = scenario.connect(HOST_2);
    scenario.request(connection, 12, &request);
}

/// Node 9 is told `times` times on one connection that node 2 is the leader.
fn redirect_to_leader(scenario: &mut Scenario, times: usize) {
    let connection = scenario.connect(HOST_1);
    for _ in 0..times {
        scenario.request(connection, 12, &log_fetch_request(9, 41));
        scenario.respond(connection, &log_fetch_response(6, (2, 8), -1, Vec::new()));
    }
}

/// Node 9 requests a part of a snapshot, on a new connection.
fn request_snapshot_chunk(scenario: &mut Scenario, position: i64) -> ConnectionHandle {
    let id = fetch_snapshot_request::SnapshotId::default()
        .with_end_offset(40)
        .with_epoch(7);
    let part = fetch_snapshot_request::PartitionSnapshot::default()
        .with_snapshot_id(id)
        .with_position(position);
    let part = fetch_snapshot_request::TopicSnapshot::default()
        .with_name(TopicName(StrBytes::from_static_str(METADATA_TOPIC)))
        .with_partitions(vec![part]);
    let connection = scenario.connect(HOST_1);
    scenario.request(
        connection,
        0,
        &FetchSnapshotRequest::default()
            .with_replica_id(BrokerId(9))
            .with_topics(vec![part]),
    );
    connection
}

/// A controller responds to a node's Fetch with UNKNOWN_SERVER_ERROR.
fn fail_fetch(scenario: &mut Scenario) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &log_fetch_request(9, 0));
    scenario.respond(connection, &log_fetch_response(-1, (-1, 0), -1, Vec::new()));
}
