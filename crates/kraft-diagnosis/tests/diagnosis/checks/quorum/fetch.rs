//! Tests `kraft_diagnosis::checks::quorum::fetch`.

use kraft_testing::findings::finding_texts;
use kraft_testing::recordings::{cause_of, only_alarm, report_of_recording};
use kraft_testing::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::broker::register_broker;
use kraft_testing::scenes::messages::{CLUSTER, registration};
use kraft_testing::scenes::quorum::{count_findings, log_fetch_request, log_fetch_response};
use kraft_testing::scenes::quorum_errors::{
    FETCH_VERSION, exchange_vote, fetch_log_on, fetch_request, partition_error, partition_error_with_leader,
};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "node_stuck",
        triggers: |scenario| fetch_log_for(scenario, 45_000),
        does_not_trigger: |scenario| {
            register_broker(scenario, &registration(2), 7);
            fetch_log_for(scenario, 45_000);
        },
        field: "",
        evidence_frame: Some(2),
        text: "Node 2 fetches the metadata log but does not register. See its log. A broker can only register with a leader listed in its controller.quorum.voters",
    },
    Pair {
        rule: "node_stuck",
        triggers: |scenario| fetch_log_for(scenario, 46_000),
        does_not_trigger: |scenario| fetch_log_for(scenario, 44_999),
        field: "",
        evidence_frame: Some(2),
        text: "Node 2 fetches the metadata log but does not register. See its log. A broker can only register with a leader listed in its controller.quorum.voters",
    },
    Pair {
        rule: "node_has_leader_id",
        triggers: |scenario| name_fetcher_as_leader(scenario, 0),
        does_not_trigger: |scenario| name_fetcher_as_leader(scenario, 3000),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: Some(1),
        text: "The node at ::1 likely has the same node.id as the active controller, 1. If it is that controller, \
            restart it with its original volume. Otherwise, it needs a node.id that no controller has, and new \
            directories; keep its old ones, which may have records",
    },
    Pair {
        rule: "controllers_lost_log",
        triggers: |scenario| register_with_long_log(scenario, 122),
        does_not_trigger: |scenario| register_with_long_log(scenario, 600),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The controllers have lost the metadata log of node 1, or never had it: it is in epoch 2, their leader \
            in 1. Check whether the controllers run with their original volumes. If not, stop the brokers, and back \
            up log.dirs and metadata.log.dir on all nodes: a broker can delete the partitions that the controllers \
            do not know. Then restart the controllers with their original volumes, and start the brokers. If those volumes are lost, keep the brokers stopped, and keep the backups. Do not format a broker, because that deletes its records",
    },
    Pair {
        rule: "controllers_lost_log",
        triggers: |scenario| fetch_from_older_epoch_for(scenario, 30_000),
        does_not_trigger: |scenario| fetch_from_older_epoch_for(scenario, 10_000),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The controllers have likely lost the metadata log of node 1, or never had it: it is in epoch 2, their \
            leader in 1. Check whether the controllers run with their original volumes. If not, stop the brokers, \
            and back up log.dirs and metadata.log.dir on all nodes: a broker can delete the partitions that the \
            controllers do not know. Then restart the controllers with their original volumes, and start the brokers. If those volumes are lost, keep the brokers stopped, and keep the backups. Do not format a broker, because that deletes its records",
    },
];

const FENCED_LEADER_EPOCH: i16 = 74;

const UNKNOWN_LEADER_EPOCH: i16 = 75;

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
        scenario.pause(50_000);
    }
    assert_eq!(finding_texts(&scenario, "node_stuck"), [""; 0]);
}

#[test]
fn a_controller_that_fetches_from_itself_is_told_so() {
    assert_eq!(
        cause_of(only_alarm(&report_of_recording("controller-without-voters"))),
        "No leader, likely because the controllers know no voters: they keep fetching, and hold no election"
    );
}

fn fetch_log_for(scenario: &mut Scenario, milliseconds: i64) {
    let connection = scenario.connect(HOST_1);
    fetch_log_on(scenario, connection, CLUSTER, &partition_error(0));
    scenario.pause(milliseconds);
    fetch_log_on(scenario, connection, CLUSTER, &partition_error(0));
}

/// Node 1 fetches in epoch 0, and is told after `delay_ms` that it leads epoch 1.
fn name_fetcher_as_leader(scenario: &mut Scenario, delay_ms: i64) {
    let connection = scenario.connect(HOST_1);
    let mut request = log_fetch_request(1, 0);
    request.topics[0].partitions[0].current_leader_epoch = 0;
    scenario.request(connection, 12, &request);
    scenario.pause(delay_ms);
    scenario.respond(
        connection,
        &log_fetch_response(FENCED_LEADER_EPOCH, (1, 1), -1, Vec::new()),
    );
}

/// Node 1 fetches at offset 545 in epoch 2, from a leader of epoch 1.
fn fetch_from_older_epoch(scenario: &mut Scenario, connection: ConnectionHandle) {
    let mut request = log_fetch_request(1, 545).with_cluster_id(Some(CLUSTER.into()));
    request.topics[0].partitions[0].current_leader_epoch = 2;
    scenario.request(connection, 12, &request);
    scenario.respond(
        connection,
        &log_fetch_response(UNKNOWN_LEADER_EPOCH, (3000, 1), -1, Vec::new()),
    );
}

fn fetch_from_older_epoch_for(scenario: &mut Scenario, duration_ms: i64) {
    let connection = scenario.connect(HOST_1);
    for _ in 0..3 {
        fetch_from_older_epoch(scenario, connection);
        scenario.pause(duration_ms / 2);
    }
}

fn register_with_long_log(scenario: &mut Scenario, broker_epoch: i64) {
    let connection = scenario.connect(HOST_1);
    fetch_from_older_epoch(scenario, connection);
    register_broker(scenario, &registration(1), broker_epoch);
    fetch_from_older_epoch(scenario, connection);
}

#[test]
fn only_a_cut_in_the_epoch_of_the_leader_is_a_loss() {
    for (epoch, expected) in [(7, 1), (6, 0)] {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        let mut request = log_fetch_request(9, 30);
        request.topics[0].partitions[0].current_leader_epoch = 7;
        scenario.request(connection, 12, &request);
        let mut response = log_fetch_response(0, (1, 7), 20, Vec::new());
        let diverging = &mut response.responses[0].partitions[0].diverging_epoch;
        diverging.epoch = epoch;
        diverging.end_offset = 20;
        scenario.respond(connection, &response);
        assert_eq!(count_findings(&scenario, "controllers_lost_log"), expected);
    }
}
