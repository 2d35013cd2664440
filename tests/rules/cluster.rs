//! Test cases for the rules about clusters that do not come up.

use kafka_protocol::messages::{
    ApiVersionsRequest, BrokerId, EnvelopeRequest, EnvelopeResponse, FetchSnapshotRequest, TopicName,
    fetch_snapshot_request, vote_response,
};
use kafka_protocol::protocol::StrBytes;

use super::messages::heartbeat;
use super::pair::Pair;
use super::quorum::{begins, fetch, fetched, knows_leader, vote, voted};
use crate::support::batches::{METADATA, batch, level, metadata, record};
use crate::support::talk::{CONTROLLER_2, HOST_1, HOST_2, Line, Talk};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[CLUSTER];

const CLUSTER: &[Pair] = &[
    Pair {
        rule: "local_controller",
        said: |talk| names_leader_at(talk, "localhost"),
        unsaid: |talk| names_leader_at(talk, "controller-1"),
        at: "NodeEndpoints[0].Host",
        by: None,
        says: "Controller 1 is advertised as localhost:9093, which other machines cannot reach. Check advertised.listeners of the \
               controllers",
    },
    Pair {
        rule: "shared_address",
        said: |talk| answer_as(talk, [1, 2]),
        unsaid: |talk| answer_as(talk, [1, 1]),
        at: "",
        by: None,
        says: "[::]:9093 leads to several controllers: 1 and 2. Is it a load balancer or a service? List each controller in \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "old_node",
        said: |talk| starts_again(talk, "3.7.1"),
        unsaid: |talk| starts_again(talk, "3.9.1"),
        at: "",
        by: Some(3),
        says: "Node 9 runs Kafka 3.7, but metadata.version 21 (3.9-IV0) is finalized. It stops when it reads that in the metadata \
               log: upgrade it",
    },
    Pair {
        rule: "forwarding_stuck",
        said: |talk| forwards_in_vain(talk, 10_000),
        unsaid: |talk| forwards_in_vain(talk, 9_999),
        at: "",
        by: Some(1),
        says: "Broker 1 no longer forwards admin requests. It only contacted a controller that is not the leader. Restart the broker",
    },
    Pair {
        rule: "migration_pending",
        said: |talk| migrates(talk, 2),
        unsaid: |talk| migrates(talk, 1),
        at: "",
        by: Some(2),
        says: "Migration from ZooKeeper has not begun: the controller waits for brokers that have not registered. Restart each \
               ZooKeeper broker with zookeeper.metadata.migration.enable=true. The controller's log names them",
    },
    Pair {
        rule: "metadata_lost",
        said: |talk| leads_after(talk, 43),
        unsaid: |talk| leads_after(talk, 42),
        at: "",
        by: Some(3),
        says: "Node 2 leads with a shorter metadata log: the cluster has lost its metadata. Were controller.quorum.voters changed, or \
               disks replaced? Stop the controllers, and start the one that has the old log",
    },
    Pair {
        rule: "duplicate_controller_id",
        said: |talk| asks_itself(talk, 1),
        unsaid: |talk| asks_itself(talk, 2),
        at: "",
        by: None,
        says: "Two nodes have node.id 1, change one: controller [::]:9093 and a node at ::2. The ids of controllers and brokers must \
               differ",
    },
    Pair {
        rule: "exits_on_leader_discovery",
        said: |talk| (0..2).for_each(|_| is_turned_away(talk, 1)),
        unsaid: |talk| is_turned_away(talk, 2),
        at: "",
        by: None,
        says: "Node 9 stops each time it learns that node 2 is the leader. Is 2 missing in its controller.quorum.voters? See the log of \
               node 9",
    },
    Pair {
        rule: "snapshot_fetch_loop",
        said: |talk| (0..3).for_each(|_| _ = loads(talk, 0)),
        unsaid: |talk| [0, 0, 10].into_iter().for_each(|position| _ = loads(talk, position)),
        at: "",
        by: Some(1),
        says: "Node 9 keeps restarting the metadata snapshot fetch: it never arrives in time. Check the speed of the network, or \
               raise controller.quorum.request.timeout.ms",
    },
    Pair {
        rule: "authorizer_not_ready",
        said: fails,
        unsaid: |talk| {
            knows_leader(talk, (1, 7));
            fails(talk);
        },
        at: "Responses[0].Partitions[0].ErrorCode",
        by: None,
        says: "Controller [::]:9093 likely cannot authorize requests before there is a leader. Add the controllers to super.users on all \
               of them: without SASL or mutual TLS, that is User:ANONYMOUS",
    },
];

/// A voter refuses a vote and says where the leader is.
fn names_leader_at(talk: &mut Talk, host: &'static str) {
    let leader = vote_response::NodeEndpoint::default()
        .with_node_id(BrokerId(1))
        .with_host(StrBytes::from_static_str(host))
        .with_port(9093);
    let line = talk.connect(HOST_1);
    talk.ask(line, 2, &vote(2, 8, false));
    talk.answer(line, &voted(false, (1, 8)).with_node_endpoints(vec![leader]));
}

/// Leaders answer from the same address.
fn answer_as(talk: &mut Talk, leaders: [i32; 2]) {
    for (epoch, leader) in (7..).zip(leaders) {
        knows_leader(talk, (leader, epoch));
    }
}

/// Node 9 reads that a level is finalized, and starts again in this version.
fn starts_again(talk: &mut Talk, version: &'static str) {
    let kafka = StrBytes::from_static_str("apache-kafka-java");
    let opens = ApiVersionsRequest::default()
        .with_client_software_name(kafka)
        .with_client_software_version(StrBytes::from_static_str(version));
    let line = talk.connect(HOST_1);
    talk.ask(line, 3, &opens);
    talk.ask(line, 12, &fetch(9, 40));
    talk.answer(
        line,
        &fetched(
            0,
            (1, 7),
            41,
            batch(40, 0, &[record(0, &level("metadata.version", 21))]),
        ),
    );
    let line = talk.connect(HOST_1);
    talk.ask(line, 3, &opens);
    talk.ask(line, 12, &fetch(9, 41));
}

/// A forwarded request is refused, and the broker sends a heartbeat to another controller later.
fn forwards_in_vain(talk: &mut Talk, milliseconds: i64) {
    let line = talk.connect(HOST_1);
    talk.ask(line, 0, &EnvelopeRequest::default());
    talk.answer(line, &EnvelopeResponse::default().with_error_code(41));
    talk.pause(milliseconds);
    let line = talk.connect_to(HOST_1, CONTROLLER_2);
    talk.ask(line, 1, &heartbeat(1, 7));
}

/// The metadata log has a state of the migration from ZooKeeper, and nothing else comes for 30 s.
fn migrates(talk: &mut Talk, state: u8) {
    const ZK_MIGRATION_STATE: u8 = 21;
    let line = talk.connect(HOST_1);
    talk.ask(line, 12, &fetch(9, 40));
    let told = record(0, &metadata(ZK_MIGRATION_STATE, 0, &[&[state]]));
    talk.answer(line, &fetched(0, (1, 7), 41, batch(40, 0, &[told])));
    talk.pause(30_000);
    let line = talk.connect(HOST_1);
    talk.ask(line, 1, &heartbeat(1, 7));
}

/// A node with a log up to offset 40 is elected after the log was committed up to an end.
fn leads_after(talk: &mut Talk, end: i64) {
    let line = talk.connect(HOST_1);
    talk.ask(line, 12, &fetch(9, end));
    talk.answer(line, &fetched(0, (1, 7), end, Vec::new()));
    let line = talk.connect(HOST_2);
    talk.ask(line, 2, &vote(2, 8, false));
    let line = talk.connect(HOST_2);
    talk.ask(line, 1, &begins((2, 8)));
}

/// A node asks the server that is known as controller 1 for the log.
fn asks_itself(talk: &mut Talk, node: i32) {
    knows_leader(talk, (1, 7));
    let mut request = fetch(node, 0);
    request.topics[0].partitions[0].current_leader_epoch = 0;
    let line = talk.connect(HOST_2);
    talk.ask(line, 12, &request);
}

/// Node 9 is told several times on one connection that node 2 leads.
fn is_turned_away(talk: &mut Talk, times: usize) {
    let line = talk.connect(HOST_1);
    for _ in 0..times {
        talk.ask(line, 12, &fetch(9, 41));
        talk.answer(line, &fetched(6, (2, 8), -1, Vec::new()));
    }
}

/// Node 9 requests a part of a snapshot, on a new connection.
fn loads(talk: &mut Talk, position: i64) -> Line {
    let id = fetch_snapshot_request::SnapshotId::default()
        .with_end_offset(40)
        .with_epoch(7);
    let part = fetch_snapshot_request::PartitionSnapshot::default()
        .with_snapshot_id(id)
        .with_position(position);
    let part = fetch_snapshot_request::TopicSnapshot::default()
        .with_name(TopicName(StrBytes::from_static_str(METADATA)))
        .with_partitions(vec![part]);
    let line = talk.connect(HOST_1);
    talk.ask(
        line,
        0,
        &FetchSnapshotRequest::default()
            .with_replica_id(BrokerId(9))
            .with_topics(vec![part]),
    );
    line
}

/// A controller fails on a request of a node.
fn fails(talk: &mut Talk) {
    let line = talk.connect(HOST_1);
    talk.ask(line, 12, &fetch(9, 0));
    talk.answer(line, &fetched(-1, (-1, 0), -1, Vec::new()));
}
