//! Test cases for the rules about clusters that do not come up.

use kafka_protocol::messages::{
    ApiVersionsRequest, BrokerId, EnvelopeRequest, EnvelopeResponse, FetchSnapshotRequest, TopicName,
    fetch_snapshot_request, vote_response,
};
use kafka_protocol::protocol::StrBytes;

use super::messages::heartbeat;
use super::pair::Pair;
use super::quorum::{begins, fetch, fetched, knows_leader, vote, voted};
use crate::support::batches::{METADATA_TOPIC, batch, feature_level, metadata_record, record};
use crate::support::scenario::{CONTROLLER_2, ConnectionHandle, HOST_1, HOST_2, Scenario};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[CLUSTER];

const CLUSTER: &[Pair] = &[
    Pair {
        rule: "local_controller",
        triggers: |scenario| names_leader_at(scenario, "localhost"),
        does_not_trigger: |scenario| names_leader_at(scenario, "controller-1"),
        field: "NodeEndpoints[0].Host",
        evidence_frame: None,
        text: "Controller 1 is advertised as localhost:9093, which other machines cannot reach. Check advertised.listeners of the \
               controllers",
    },
    Pair {
        rule: "shared_address",
        triggers: |scenario| answer_as(scenario, [1, 2]),
        does_not_trigger: |scenario| answer_as(scenario, [1, 1]),
        field: "",
        evidence_frame: None,
        text: "[::]:9093 leads to several controllers: 1 and 2. Is it a load balancer or a service? List each controller in \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "old_node",
        triggers: |scenario| starts_again(scenario, "3.7.1"),
        does_not_trigger: |scenario| starts_again(scenario, "3.9.1"),
        field: "",
        evidence_frame: Some(3),
        text: "Node 9 runs Kafka 3.7, but metadata.version 21 (3.9-IV0) is finalized. It stops when it reads that in the metadata \
               log: upgrade it",
    },
    Pair {
        rule: "forwarding_stuck",
        triggers: |scenario| forwards_in_vain(scenario, 10_000),
        does_not_trigger: |scenario| forwards_in_vain(scenario, 9_999),
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 no longer forwards admin requests. It only contacted a controller that is not the leader. Restart the broker",
    },
    Pair {
        rule: "migration_pending",
        triggers: |scenario| migrates(scenario, 2),
        does_not_trigger: |scenario| migrates(scenario, 1),
        field: "",
        evidence_frame: Some(2),
        text: "Migration from ZooKeeper has not begun: the controller waits for brokers that have not registered. Restart each \
               ZooKeeper broker with zookeeper.metadata.migration.enable=true. The controller's log names them",
    },
    Pair {
        rule: "metadata_lost",
        triggers: |scenario| leads_after(scenario, 43),
        does_not_trigger: |scenario| leads_after(scenario, 42),
        field: "",
        evidence_frame: Some(3),
        text: "Node 2 leads with a shorter metadata log: the cluster has lost its metadata. Were controller.quorum.voters changed, or \
               disks replaced? Stop the controllers, and start the one that has the old log",
    },
    Pair {
        rule: "duplicate_controller_id",
        triggers: |scenario| asks_itself(scenario, 1),
        does_not_trigger: |scenario| asks_itself(scenario, 2),
        field: "",
        evidence_frame: None,
        text: "Two nodes have node.id 1, change one: controller [::]:9093 and a node at ::2. The ids of controllers and brokers must \
               differ",
    },
    Pair {
        rule: "exits_on_leader_discovery",
        triggers: |scenario| (0..2).for_each(|_| is_turned_away(scenario, 1)),
        does_not_trigger: |scenario| is_turned_away(scenario, 2),
        field: "",
        evidence_frame: None,
        text: "Node 9 stops each time it learns that node 2 is the leader. Is 2 missing in its controller.quorum.voters? See the log of \
               node 9",
    },
    Pair {
        rule: "snapshot_fetch_loop",
        triggers: |scenario| (0..3).for_each(|_| _ = loads(scenario, 0)),
        does_not_trigger: |scenario| {
            [0, 0, 10]
                .into_iter()
                .for_each(|position| _ = loads(scenario, position))
        },
        field: "",
        evidence_frame: Some(1),
        text: "Node 9 keeps restarting the metadata snapshot fetch: it never arrives in time. Check the speed of the network, or \
               raise controller.quorum.request.timeout.ms",
    },
    Pair {
        rule: "authorizer_not_ready",
        triggers: fails,
        does_not_trigger: |scenario| {
            knows_leader(scenario, (1, 7));
            fails(scenario);
        },
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 likely cannot authorize requests before there is a leader. Add the controllers to super.users on all \
               of them: without SASL or mutual TLS, that is User:ANONYMOUS",
    },
];

/// A voter refuses a vote and says where the leader is.
fn names_leader_at(scenario: &mut Scenario, host: &'static str) {
    let leader = vote_response::NodeEndpoint::default()
        .with_node_id(BrokerId(1))
        .with_host(StrBytes::from_static_str(host))
        .with_port(9093);
    let line = scenario.connect(HOST_1);
    scenario.request(line, 2, &vote(2, 8, false));
    scenario.respond(line, &voted(false, (1, 8)).with_node_endpoints(vec![leader]));
}

/// Leaders answer from the same address.
fn answer_as(scenario: &mut Scenario, leaders: [i32; 2]) {
    for (epoch, leader) in (7..).zip(leaders) {
        knows_leader(scenario, (leader, epoch));
    }
}

/// Node 9 reads that a level is finalized, and starts again in this version.
fn starts_again(scenario: &mut Scenario, version: &'static str) {
    let kafka = StrBytes::from_static_str("apache-kafka-java");
    let opens = ApiVersionsRequest::default()
        .with_client_software_name(kafka)
        .with_client_software_version(StrBytes::from_static_str(version));
    let line = scenario.connect(HOST_1);
    scenario.request(line, 3, &opens);
    scenario.request(line, 12, &fetch(9, 40));
    scenario.respond(
        line,
        &fetched(
            0,
            (1, 7),
            41,
            batch(40, 0, &[record(0, &feature_level("metadata.version", 21))]),
        ),
    );
    let line = scenario.connect(HOST_1);
    scenario.request(line, 3, &opens);
    scenario.request(line, 12, &fetch(9, 41));
}

/// A forwarded request is refused, and the broker sends a heartbeat to another controller later.
fn forwards_in_vain(scenario: &mut Scenario, milliseconds: i64) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 0, &EnvelopeRequest::default());
    scenario.respond(line, &EnvelopeResponse::default().with_error_code(41));
    scenario.pause(milliseconds);
    let line = scenario.connect_to(HOST_1, CONTROLLER_2);
    scenario.request(line, 1, &heartbeat(1, 7));
}

/// The metadata log has a state of the migration from ZooKeeper, and nothing else comes for 30 s.
fn migrates(scenario: &mut Scenario, state: u8) {
    const ZK_MIGRATION_STATE: u8 = 21;
    let line = scenario.connect(HOST_1);
    scenario.request(line, 12, &fetch(9, 40));
    let told = record(0, &metadata_record(ZK_MIGRATION_STATE, 0, &[&[state]]));
    scenario.respond(line, &fetched(0, (1, 7), 41, batch(40, 0, &[told])));
    scenario.pause(30_000);
    let line = scenario.connect(HOST_1);
    scenario.request(line, 1, &heartbeat(1, 7));
}

/// A node with a log up to offset 40 is elected after the log was committed up to an end.
fn leads_after(scenario: &mut Scenario, end: i64) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 12, &fetch(9, end));
    scenario.respond(line, &fetched(0, (1, 7), end, Vec::new()));
    let line = scenario.connect(HOST_2);
    scenario.request(line, 2, &vote(2, 8, false));
    let line = scenario.connect(HOST_2);
    scenario.request(line, 1, &begins((2, 8)));
}

/// A node asks the server that is known as controller 1 for the log.
fn asks_itself(scenario: &mut Scenario, node: i32) {
    knows_leader(scenario, (1, 7));
    let mut request = fetch(node, 0);
    request.topics[0].partitions[0].current_leader_epoch = 0;
    let line = scenario.connect(HOST_2);
    scenario.request(line, 12, &request);
}

/// Node 9 is told several times on one connection that node 2 leads.
fn is_turned_away(scenario: &mut Scenario, times: usize) {
    let line = scenario.connect(HOST_1);
    for _ in 0..times {
        scenario.request(line, 12, &fetch(9, 41));
        scenario.respond(line, &fetched(6, (2, 8), -1, Vec::new()));
    }
}

/// Node 9 requests a part of a snapshot, on a new connection.
fn loads(scenario: &mut Scenario, position: i64) -> ConnectionHandle {
    let id = fetch_snapshot_request::SnapshotId::default()
        .with_end_offset(40)
        .with_epoch(7);
    let part = fetch_snapshot_request::PartitionSnapshot::default()
        .with_snapshot_id(id)
        .with_position(position);
    let part = fetch_snapshot_request::TopicSnapshot::default()
        .with_name(TopicName(StrBytes::from_static_str(METADATA_TOPIC)))
        .with_partitions(vec![part]);
    let line = scenario.connect(HOST_1);
    scenario.request(
        line,
        0,
        &FetchSnapshotRequest::default()
            .with_replica_id(BrokerId(9))
            .with_topics(vec![part]),
    );
    line
}

/// A controller fails on a request of a node.
fn fails(scenario: &mut Scenario) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 12, &fetch(9, 0));
    scenario.respond(line, &fetched(-1, (-1, 0), -1, Vec::new()));
}
