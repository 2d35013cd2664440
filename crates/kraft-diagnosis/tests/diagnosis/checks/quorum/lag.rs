//! Tests `kraft_diagnosis::checks::quorum::lag`.

use kafka_protocol::messages::fetch_snapshot_request::SnapshotId;
use kafka_protocol::messages::fetch_snapshot_response::{PartitionSnapshot, TopicSnapshot};
use kafka_protocol::messages::{
    BrokerId, FetchSnapshotRequest, FetchSnapshotResponse, RemoveRaftVoterRequest, RemoveRaftVoterResponse, TopicName,
    fetch_snapshot_request,
};
use kafka_protocol::protocol::StrBytes;
use kraft_testing::batches::METADATA_TOPIC;
use kraft_testing::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::quorum::{
    count_findings, fetch_as_two_processes, fetch_as_two_processes_from, fetch_log, log_election, log_fetch_request,
    log_fetch_response, repeat_same_fetch, reveal_leader, stop_two_voters, topic,
};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "replica_stalled",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            for _ in 0..3 {
                fetch_log(scenario, connection, 9, 30, 35);
            }
            scenario.pause(8000);
            scenario.request(connection, 12, &log_fetch_request(9, 30));
        },
        does_not_trigger: |scenario| repeat_same_fetch(scenario, 30),
        field: "",
        evidence_frame: Some(3),
        text: "Node 9 makes no progress in the metadata log. Check the node's log and its metadata directory",
    },
    Pair {
        rule: "fetch_gap",
        triggers: |scenario| pause_fetching(scenario, 8000),
        does_not_trigger: |scenario| pause_fetching(scenario, 7999),
        field: "",
        evidence_frame: Some(3),
        text: "Node 9 did not fetch while the metadata log grew. Check its log and GC log for a pause at that time, and the network between it and the leader",
    },
    Pair {
        rule: "duplicate_node_id",
        triggers: |scenario| fetch_as_two_processes(scenario, 9, 2),
        does_not_trigger: |scenario| fetch_as_two_processes(scenario, 9, 1),
        field: "",
        evidence_frame: Some(17),
        text: "Two processes have node.id 9. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own \
            node.id and new directories; keep its old ones, which may have records",
    },
    Pair {
        rule: "duplicate_node_id",
        triggers: |scenario| fetch_as_two_processes_from(scenario, [HOST_1, HOST_2], 9, 2),
        does_not_trigger: |scenario| fetch_as_two_processes_from(scenario, [HOST_1, HOST_2], 9, 1),
        field: "",
        evidence_frame: Some(17),
        text: "Two processes have node.id 9: ::1 and ::2. Find the node that has this id's data in log.dirs. It \
            keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its \
            partitions then have no leader. The stopped node needs its own node.id and new directories; keep its old \
            ones, which may have records",
    },
    Pair {
        rule: "removed_voter_running",
        triggers: |scenario| fetch_after_removal(scenario, 5000),
        does_not_trigger: |scenario| fetch_after_removal(scenario, 4999),
        field: "",
        evidence_frame: Some(3),
        text: "Node 4 was removed from the voters but is still running, as an observer. Stop it if it is no longer \
            needed, or add it again",
    },
    Pair {
        rule: "majority_not_fetching",
        triggers: |scenario| stop_two_voters(scenario, 8000, &[1, 2, 3]),
        does_not_trigger: |scenario| stop_two_voters(scenario, 8000, &[1, 2, 3, 4, 5]),
        field: "",
        evidence_frame: Some(5),
        text: "No majority, because voters 2, 3 have stopped fetching. Check these controllers: nothing can be committed",
    },
    Pair {
        rule: "snapshot_slow",
        triggers: |scenario| fetch_snapshot(scenario, 30_000),
        does_not_trigger: |scenario| fetch_snapshot(scenario, 29_999),
        field: "",
        evidence_frame: Some(1),
        text: "Node 9 fetches the metadata snapshot slowly. Check the throughput of its link. Its metadata is stale \
               until the transfer completes, and a broker that is starting exits after \
               initial.broker.registration.timeout.ms",
    },
    Pair {
        rule: "duplicate_controller_id",
        triggers: |scenario| fetch_from_controller_1(scenario, 1),
        does_not_trigger: |scenario| fetch_from_controller_1(scenario, 2),
        field: "",
        evidence_frame: None,
        text: "Two nodes have node.id 1: controller [::]:9093 and a node at ::2. Controllers and brokers share one \
            range of ids. Leave the controller as it is, and stop the other node. It needs its own node.id and new \
            directories; keep its old ones, which may have records",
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
        text: "Node 9 stopped and restarted after it learned that node 2 is the leader. See its log. If it has \
               controller.quorum.voters, give it the list that the leader has, and leave the other nodes as they \
               are",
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
        text: "Node 9 keeps restarting the metadata snapshot fetch. See its log. If the requests time out, check \
               the network throughput, or raise controller.quorum.request.timeout.ms on this node",
    },
];

/// A replica does not fetch for `milliseconds`, while another one continues.
fn pause_fetching(scenario: &mut Scenario, milliseconds: i64) {
    let connections = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
    for _ in 0..2 {
        fetch_log(scenario, connections[0], 9, 30, 30);
    }
    scenario.pause(milliseconds);
    fetch_log(scenario, connections[1], 8, 30, 35);
    scenario.request(connections[0], 12, &log_fetch_request(9, 30));
}

/// A node is removed from the voters, and fetches the log `milliseconds` later.
fn fetch_after_removal(scenario: &mut Scenario, milliseconds: i64) {
    let connections = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
    fetch_log(scenario, connections[0], 4, 30, 30);
    scenario.request(connections[1], 0, &RemoveRaftVoterRequest::default().with_voter_id(4));
    scenario.respond(connections[1], &RemoveRaftVoterResponse::default());
    scenario.pause(milliseconds);
    scenario.request(connections[0], 12, &log_fetch_request(4, 31));
}

/// A replica fetches two chunks of a snapshot, `milliseconds` apart.
fn fetch_snapshot(scenario: &mut Scenario, milliseconds: i64) {
    let id = SnapshotId::default().with_end_offset(40).with_epoch(7);
    let requested = fetch_snapshot_request::PartitionSnapshot::default().with_snapshot_id(id);
    let requested = fetch_snapshot_request::TopicSnapshot::default()
        .with_name(topic())
        .with_partitions(vec![requested]);
    let request = FetchSnapshotRequest::default()
        .with_replica_id(BrokerId(9))
        .with_topics(vec![requested]);
    let connection = scenario.connect(HOST_1);
    for position in [0, 10] {
        let part = PartitionSnapshot::default()
            .with_size(1000)
            .with_position(position)
            .with_unaligned_records(vec![0; 10].into());
        let part = TopicSnapshot::default().with_name(topic()).with_partitions(vec![part]);
        scenario.request(connection, 0, &request);
        scenario.respond(connection, &FetchSnapshotResponse::default().with_topics(vec![part]));
        if position == 0 {
            scenario.pause(milliseconds);
        }
    }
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

#[test]
fn voters_that_wait_for_the_leader_are_not_silent() {
    for (is_answered, expected) in [(true, 1), (false, 0)] {
        let mut scenario = Scenario::new();
        let observer = log_election(&mut scenario, &[1, 2, 3]);
        for voter in [2, 3] {
            let connection = scenario.connect(HOST_1);
            fetch_log(&mut scenario, connection, voter, 41, 41);
            if !is_answered {
                scenario.request(connection, 12, &log_fetch_request(voter, 41));
            }
        }
        scenario.pause(9000);
        fetch_log(&mut scenario, observer, 9, 41, 41);
        assert_eq!(count_findings(&scenario, "majority_not_fetching"), expected);
    }
}
