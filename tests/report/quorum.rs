//! Compares the state of the quorum at the end of a recording with its messages.

use kraft::internals::state::quorum::QuorumRole;

use crate::support::corpus::{captures, name};
use crate::support::dissection::{DissectedCapture, dissect_capture};

/// A node: its id, what it does, the end of its log, its lag.
type Node = (i32, QuorumRole, Option<i64>, Option<i64>);

/// What is known of the only cluster of a capture: leaders by epoch, voters, nodes.
fn known(capture: &str) -> (Vec<(i32, i32)>, Vec<i32>, Vec<Node>) {
    let path = captures()
        .into_iter()
        .find(|path| name(path) == capture)
        .expect("the capture is there");
    let DissectedCapture { analysis, .. } = dissect_capture(&path);
    let quorums = &analysis.state.quorums;
    let cluster = quorums.only_cluster().expect("there is one cluster");
    assert_eq!(
        analysis.state.names.bytes(cluster).len(),
        22,
        "{capture} names its cluster"
    );
    let quorum = quorums.get(cluster).expect("it is known");
    let node = |(id, node): (i32, &kraft::internals::state::quorum::NodeState)| {
        (id, quorums.role(cluster, id), node.log_end_offset, node.lag())
    };
    let nodes = (0..4000)
        .filter_map(|id| Some((id, quorums.node(cluster, id)?)))
        .map(node)
        .collect();
    let leaders = quorum.leaders().map(|leader| (leader.epoch, leader.node)).collect();
    (leaders, quorum.voters().0.to_vec(), nodes)
}

#[test]
fn leaders_change_in_a_failover() {
    let (leaders, voters, nodes) = known("failover-kafka-3.3.pcap");
    assert_eq!((leaders, voters), (vec![(1, 3000), (3, 3001)], vec![3000, 3001, 3002]));
    let end = Some(6);
    assert_eq!(
        nodes,
        [
            (1, QuorumRole::Observer, end, Some(0)),
            (3000, QuorumRole::Voter, end, Some(0)),
            // It has lost the election of epoch 2, has won the next one, and was shut down at the end.
            (3001, QuorumRole::Resigned, end, Some(0)),
            (3002, QuorumRole::Voter, end, Some(0)),
        ]
    );
}

#[test]
fn nobody_leads_without_a_majority() {
    for (capture, of_leader) in [
        ("problem-no-majority.pcap", QuorumRole::Resigned),
        ("problem-no-majority-3.9.pcap", QuorumRole::Resigned),
        ("problem-no-majority-3.3.pcap", QuorumRole::Voter),
    ] {
        let (.., nodes) = known(capture);
        let voters: Vec<(i32, QuorumRole)> = nodes
            .iter()
            .map(|node| (node.0, node.1))
            .filter(|(id, _)| *id >= 3000)
            .collect();
        assert_eq!(
            voters,
            [(3000, of_leader), (3001, QuorumRole::Voter), (3002, QuorumRole::Voter)],
            "{capture}"
        );
    }
}

#[test]
fn a_removed_voter_is_no_voter() {
    let (leaders, voters, nodes) = known("controllers-kafka-4.4.pcap");
    assert_eq!((leaders, voters), (vec![(1, 3000)], vec![3000]));
    let roles: Vec<(i32, QuorumRole)> = nodes.iter().map(|node| (node.0, node.1)).collect();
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
    let (_, _, nodes) = known("problem-no-majority.pcap");
    let lags: Vec<(i32, Option<i64>)> = nodes.iter().map(|node| (node.0, node.3)).collect();
    let zero = Some(0);
    // The leader does not fetch.
    assert_eq!(
        lags,
        [(1, zero), (2, Some(16)), (3000, None), (3001, zero), (3002, zero)]
    );
}
