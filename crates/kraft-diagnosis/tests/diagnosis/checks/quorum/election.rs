//! Tests `kraft_diagnosis::checks::quorum::election`.

use kafka_protocol::messages::BrokerId;
use kafka_protocol::protocol::StrBytes;
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::progress::{NOTHING, reported_rules};
use kraft_testing::scenes::quorum::{
    begin_epoch, begin_epoch_request, count_findings, exchange_vote, fetch_from_non_leader, fetch_log, log_election,
    log_fetch_request, log_fetch_response, only_cluster, repeat_pre_vote, resign, run_scenario, stop_two_voters,
    vote_request, vote_response,
};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "vote_granted",
        triggers: |scenario| {
            log_election(scenario, &[1, 2, 3]);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8)));
        },
        does_not_trigger: |scenario| {
            log_election(scenario, &[1, 2, 3]);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 8)));
        },
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 2 of 3 votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        triggers: |scenario| {
            for _ in 0..2 {
                exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8)));
            }
        },
        does_not_trigger: |scenario| {
            exchange_vote(
                scenario,
                &vote_request(2, 8, false),
                &vote_response(true, (-1, 8)).with_error_code(104),
            );
        },
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 3 votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        triggers: |scenario| {
            log_election(scenario, &[1, 2, 3]);
            exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(true, (-1, 7)));
        },
        does_not_trigger: |scenario| {
            log_election(scenario, &[1, 2, 3]);
            exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(false, (1, 7)));
        },
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 2 of 3 pre-votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        triggers: |scenario| exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(true, (-1, 7))),
        does_not_trigger: |scenario| exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(false, (-1, 7))),
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 2 pre-votes, including its own",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 9))),
        does_not_trigger: |scenario| exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8))),
        field: "",
        evidence_frame: None,
        text: "Candidate 2 was rejected: this voter is already in a later epoch",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            begin_epoch(scenario, (1, 7));
            exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(false, (1, 7)));
        },
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (1, 7));
            exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(true, (1, 7)));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Candidate 2 was rejected: this voter follows node 1, the leader",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 2, &vote_request(3, 8, false).with_voter_id(BrokerId(2)));
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 8)));
        },
        does_not_trigger: |scenario| exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8))),
        field: "",
        evidence_frame: Some(1),
        text: "Candidate 2 was rejected: this voter is itself a candidate",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            fetch_log(scenario, connection, 3, 50, 50);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 8)));
        },
        does_not_trigger: |scenario| {
            let connection = scenario.connect(HOST_1);
            fetch_log(scenario, connection, 3, 50, 50);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8)));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Candidate 2 was rejected: its log is shorter than this voter's",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            log_election(scenario, &[1, 3]);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 8)));
        },
        does_not_trigger: |scenario| {
            log_election(scenario, &[1, 2, 3]);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8)));
        },
        field: "",
        evidence_frame: Some(2),
        text: "Candidate 2 was rejected: it is not a voter. The voters are 1, 3",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 8))),
        does_not_trigger: |scenario| exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8))),
        field: "",
        evidence_frame: None,
        text: "Candidate 2 was rejected: this voter likely voted for another candidate, or its log is longer",
    },
    Pair {
        rule: "leader_resigned",
        triggers: |scenario| {
            begin_epoch(scenario, (1, 7));
            resign(scenario, (1, 7), &[3, 2]);
        },
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (2, 8));
            resign(scenario, (1, 7), &[3, 2]);
        },
        field: "",
        evidence_frame: None,
        text: "Node 1 resigns as leader. Its preferred successors are 3, 2",
    },
    Pair {
        rule: "leader_resigned",
        triggers: |scenario| resign(scenario, (1, 7), &[]),
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (2, 8));
            resign(scenario, (1, 7), &[]);
        },
        field: "",
        evidence_frame: None,
        text: "Node 1 resigns as leader and names no successor",
    },
    Pair {
        rule: "late_resignation",
        triggers: |scenario| {
            begin_epoch(scenario, (2, 8));
            resign(scenario, (1, 7), &[]);
        },
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (1, 7));
            resign(scenario, (1, 7), &[]);
        },
        field: "",
        evidence_frame: Some(1),
        text: "Node 1 resigns, but node 2 already leads a later epoch. Node 1 was likely paused or cut off",
    },
    Pair {
        rule: "leader_changed",
        triggers: |scenario| lead_in_turn(scenario, &[1, 2, 1, 2]),
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (1, 7));
            begin_epoch(scenario, (1, 7));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Node 2 is the new leader, after node 1",
    },
    Pair {
        rule: "leader_changed",
        triggers: |scenario| lead_in_turn(scenario, &[1, 1]),
        does_not_trigger: |scenario| begin_epoch(scenario, (1, 7)),
        field: "",
        evidence_frame: Some(1),
        text: "Node 1 is leader again, in a new epoch",
    },
    Pair {
        rule: "leader_stepped_down",
        triggers: |scenario| {
            let connection = log_election(scenario, &[1, 2, 3]);
            fetch_from_non_leader(scenario, connection, (1, 7));
        },
        does_not_trigger: |scenario| {
            // A node other than the leader may just have stale information.
            log_election(scenario, &[1, 2, 3]);
            let connection = scenario.connect(HOST_1);
            fetch_from_non_leader(scenario, connection, (1, 7));
        },
        field: "",
        evidence_frame: Some(2),
        text: "Node 1 has resigned as leader. It is shutting down, or most voters have stopped fetching from it",
    },
    Pair {
        rule: "two_leaders",
        triggers: |scenario| {
            begin_epoch(scenario, (1, 7));
            begin_epoch(scenario, (2, 7));
        },
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (1, 7));
            begin_epoch(scenario, (2, 8));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Nodes 1 and 2 are both leaders in the same epoch. Compare controller.quorum.voters on all \
            controllers. If several were set up with --standalone, each leads a separate quorum, and their metadata \
            cannot be merged. Keep the one that has your topics running, stop the others, and keep their \
            directories. Further controllers have to join it as new nodes (--no-initial-controllers, then \
            kafka-metadata-quorum.sh add-controller)",
    },
    Pair {
        rule: "metadata_lost",
        triggers: |scenario| elect_after_commit(scenario, 43),
        does_not_trigger: |scenario| elect_after_commit(scenario, 42),
        field: "",
        evidence_frame: Some(3),
        text: "Node 2 leads with a shorter metadata log: the cluster has lost its metadata. Check whether the \
            controllers run with their original volumes. If not, stop the brokers, and back up log.dirs and \
            metadata.log.dir on all nodes: a broker can delete the partitions that the controllers do not know. Then \
            restart the controllers with their original volumes, and start the brokers. If those volumes are lost, keep the brokers stopped, and keep the backups. Do not format a broker, \
            because that deletes its records",
    },
];

/// A candidate requests a pre-vote so many times, while the voter follows a leader.
pub(super) fn rejected_candidate(times: usize) -> Scenario {
    run_scenario(|scenario| repeat_pre_vote(scenario, times, 1))
}

#[test]
fn a_candidate_that_is_cut_off_from_the_leader_is_one_problem() {
    for times in [5, 50] {
        let scenario = rejected_candidate(times);
        assert_eq!(reported_rules(&scenario), ["candidate_rejected"]);
    }

    let mut reaches_leader = Scenario::new();
    repeat_pre_vote(&mut reaches_leader, 4, 1);
    let connection = reaches_leader.connect(HOST_1);
    fetch_log(&mut reaches_leader, connection, 2, 40, 40);
    repeat_pre_vote(&mut reaches_leader, 4, 1);
    assert_eq!(reported_rules(&reaches_leader), NOTHING);
}

#[test]
fn voters_may_have_a_leader_that_was_not_captured() {
    let scenario = run_scenario(|scenario| {
        stop_two_voters(scenario, 1000, &[1, 2, 3]);
        // Captured on the machine of node 1, which is now a follower.
        let connection = scenario.connect(HOST_1);
        for _ in 0..9 {
            scenario.request(connection, 12, &log_fetch_request(1, 41));
            scenario.respond(connection, &log_fetch_response(0, (2, 8), 41, Vec::new()));
            scenario.pause(2000);
        }
    });
    assert_eq!(
        [
            count_findings(&scenario, "majority_not_fetching"),
            count_findings(&scenario, "leader_changed")
        ],
        [0, 1]
    );
}

#[test]
fn clusters_do_not_mix() {
    // Two clusters have the same node ids and epochs, but different leaders.
    let scenario = run_scenario(|scenario| {
        let other = || Some(StrBytes::from_static_str("another-cluster-000000"));
        begin_epoch(scenario, (1, 7));
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 1, &begin_epoch_request((2, 7)).with_cluster_id(other()));
        scenario.request(connection, 1, &begin_epoch_request((2, 8)).with_cluster_id(other()));
        begin_epoch(scenario, (1, 7));
    });
    assert_eq!(
        [
            count_findings(&scenario, "two_leaders"),
            count_findings(&scenario, "leader_changed")
        ],
        [0, 1]
    );
}

#[test]
fn old_leaders_are_not_new_leaders() {
    // A node that starts reads the log from its beginning.
    let scenario = run_scenario(|scenario| {
        begin_epoch(scenario, (2, 9));
        log_election(scenario, &[1, 2, 3]);
    });
    assert_eq!(count_findings(&scenario, "leader_changed"), 0);
    let quorums = &scenario.analysis.state().cluster.quorums;
    let quorum = quorums.get(only_cluster(quorums)).expect("the quorum should be known");
    let leaders: Vec<(i32, i32)> = quorum.leaders().map(|leader| (leader.epoch, leader.node)).collect();
    assert_eq!((leaders, quorum.voters().0), (vec![(7, 1), (9, 2)], &[1, 2, 3][..]));
}

#[test]
fn elections_are_a_problem_unless_their_leaders_last() {
    let scenario = elections(&[5; 5]);
    assert_eq!(reported_rules(&scenario), ["election_loop"]);
    assert_eq!(
        report(&scenario).problems[0].text.to_string(),
        "The quorum keeps electing leaders, 5 times in 20 s (every 5.0 s)"
    );
    assert_eq!(reported_rules(&elections(&[5; 4])), NOTHING);
    assert_eq!(reported_rules(&elections(&[15; 5])), ["[election_loop]"]);
    assert_eq!(reported_rules(&elections(&[60; 9])), NOTHING);
}

/// Each of `nodes` leads one epoch, for one second.
fn lead_in_turn(scenario: &mut Scenario, nodes: &[i32]) {
    for (epoch, node) in (1..).zip(nodes) {
        begin_epoch(scenario, (*node, epoch));
        scenario.pause(1000);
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

/// The same node wins an election after each of `pauses`, which are in seconds.
fn elections(pauses: &[i64]) -> Scenario {
    let mut scenario = Scenario::new();
    begin_epoch(&mut scenario, (1, 1));
    for (epoch, pause) in (2..).zip(pauses) {
        scenario.pause(pause * 1000);
        begin_epoch(&mut scenario, (1, epoch));
    }
    scenario
}
