//! Tests the state of the quorum at the end of a recording.

use kraft_state::QuorumRole;
use kraft_testing::batches::{batch_at_time, fence, record};
use kraft_testing::corpus::{captures, name};
use kraft_testing::dissection::{DissectedCapture, dissect_capture};
use kraft_testing::reports::{cells, first_cell, rows};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::quorum::{
    fetch_log, log_election, log_fetch_request, log_fetch_response, only_cluster, resign, reveal_leader,
};

#[derive(Debug, PartialEq)]
struct Node {
    id: i32,
    role: QuorumRole,
    log_end_offset: Option<i64>,
    lag: Option<i64>,
}

/// The state of a quorum at the end of a capture.
struct FinalQuorum {
    /// Each epoch with the node that led it.
    leaders: Vec<(i32, i32)>,
    voters: Vec<i32>,
    nodes: Vec<Node>,
}

/// The final state of the only quorum in a capture.
fn final_quorum(capture: &str) -> FinalQuorum {
    let path = captures()
        .into_iter()
        .find(|path| name(path) == capture)
        .expect("the capture should exist");
    let DissectedCapture { analysis, .. } = dissect_capture(&path);
    let quorums = &analysis.state().cluster.quorums;
    let cluster = only_cluster(quorums);
    let names = &analysis.state().names;
    assert_eq!(
        cluster.id(names).map(|id| names.bytes(id).len()),
        Some(22),
        "{capture} names its cluster"
    );
    let quorum = quorums.get(cluster).expect("the quorum should be known");

    let mut nodes = Vec::new();
    for id in 0..4000 {
        if let Some(node) = quorums.node(cluster, id) {
            nodes.push(Node {
                id,
                role: quorums.role(cluster, id),
                log_end_offset: node.log_end_offset,
                lag: node.lag(),
            });
        }
    }
    FinalQuorum {
        leaders: quorum.leaders().map(|leader| (leader.epoch, leader.node)).collect(),
        voters: quorum.voters().0.to_vec(),
        nodes,
    }
}

#[test]
fn leaders_change_in_a_failover() {
    let FinalQuorum { leaders, voters, nodes } = final_quorum("failover-kafka-3.3.pcap");
    assert_eq!((leaders, voters), (vec![(1, 3000), (3, 3001)], vec![3000, 3001, 3002]));
    let caught_up = |id, role| Node {
        id,
        role,
        log_end_offset: Some(6),
        lag: Some(0),
    };
    assert_eq!(
        nodes,
        [
            caught_up(1, QuorumRole::Observer),
            caught_up(3000, QuorumRole::Voter),
            // Node 3001 lost the election of epoch 2, won the next one, and was shut down at the end.
            caught_up(3001, QuorumRole::Resigned),
            caught_up(3002, QuorumRole::Voter),
        ]
    );
}

#[test]
fn nobody_leads_without_a_majority() {
    for (capture, old_leader_role) in [
        ("problem-no-majority.pcap", QuorumRole::Resigned),
        ("problem-no-majority-3.9.pcap", QuorumRole::Resigned),
        ("problem-no-majority-3.3.pcap", QuorumRole::Voter),
    ] {
        let nodes = final_quorum(capture).nodes;
        let voters: Vec<(i32, QuorumRole)> = nodes
            .iter()
            .map(|node| (node.id, node.role))
            .filter(|(id, _)| *id >= 3000)
            .collect();
        assert_eq!(
            voters,
            [
                (3000, old_leader_role),
                (3001, QuorumRole::Voter),
                (3002, QuorumRole::Voter)
            ],
            "{capture}"
        );
    }
}

#[test]
fn a_removed_voter_becomes_an_observer() {
    let FinalQuorum { leaders, voters, nodes } = final_quorum("controllers-kafka-4.4.pcap");
    assert_eq!((leaders, voters), (vec![(1, 3000)], vec![3000]));
    let roles: Vec<(i32, QuorumRole)> = nodes.iter().map(|node| (node.id, node.role)).collect();
    assert_eq!(
        roles,
        [
            (1, QuorumRole::Observer),
            (3000, QuorumRole::Leader),
            (3001, QuorumRole::Observer)
        ]
    );
}

#[test]
fn nodes_that_cannot_fetch_lag_behind() {
    let nodes = final_quorum("problem-no-majority.pcap").nodes;
    let lags: Vec<(i32, Option<i64>)> = nodes.iter().map(|node| (node.id, node.lag)).collect();
    let zero = Some(0);
    // The leader does not fetch.
    assert_eq!(
        lags,
        [(1, zero), (2, Some(16)), (3000, None), (3001, zero), (3002, zero)]
    );
}

#[test]
fn a_silent_voter_is_not_listed_as_a_follower() {
    let states_after = |milliseconds| {
        let mut scenario = Scenario::new();
        log_election(&mut scenario, &[1, 2, 3]);
        let connection = scenario.connect(HOST_1);
        fetch_log(&mut scenario, connection, 3, 41, 41);
        resign(&mut scenario, (1, 7), &[2, 3]);
        scenario.pause(milliseconds);
        reveal_leader(&mut scenario, (2, 8));
        let mut states = cells(&rows(&scenario, "quorum", |_| true), &["Node", "State"]);
        states.sort();
        states
    };
    assert_eq!(states_after(1000)[..3], ["1 | follower", "2 | leader", "3 | follower"]);
    assert_eq!(states_after(60_000)[..3], ["1 | resigned", "2 | leader", "3 | voter"]);
}

#[test]
fn the_log_shows_the_state_of_a_broker_that_registered_before_the_capture() {
    let mut scenario = Scenario::new();
    let connection = log_election(&mut scenario, &[1, 2, 3]);
    let records = batch_at_time(scenario.time_ms(), 41, 0, 1, &record(0, &fence(5, 7)));
    scenario.request(connection, 12, &log_fetch_request(9, 41));
    scenario.respond(connection, &log_fetch_response(0, (1, 7), 42, records));
    assert_eq!(first_cell(&scenario, "brokers", "State"), "fenced");
}
