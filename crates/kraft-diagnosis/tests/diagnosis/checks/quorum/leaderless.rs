//! Tests `kraft_diagnosis::checks::quorum::leaderless`.

use kafka_protocol::messages::{DescribeQuorumRequest, DescribeQuorumResponse, describe_quorum_response};
use kraft_testing::reports::timeline;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::quorum::{
    begin_epoch, count_findings, fetch_from_non_leader, fetch_log, log_election, repeat_pre_vote, repeat_same_fetch,
    resign, run_scenario, stop_two_voters, topic, vote_request,
};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "no_leader",
        triggers: |scenario| resign_without_voters(scenario, 4000),
        does_not_trigger: |scenario| resign_without_voters(scenario, 3999),
        field: "",
        evidence_frame: Some(8),
        text: "No leader, because voters 2, 3 are silent. Check that these controllers are running, and that the others can reach them",
    },
    Pair {
        rule: "no_leader",
        triggers: |scenario| request_votes_without_response(scenario, 8..14),
        does_not_trigger: |scenario| {
            request_votes_without_response(scenario, 8..11);
            begin_epoch(scenario, (2, 10));
            request_votes_without_response(scenario, 11..14);
        },
        field: "",
        evidence_frame: Some(1),
        text: "No leader, because no candidate wins an election. Check that most voters are running, and that their \
            host names resolve to the right addresses (controller.quorum.voters, --initial-controllers or \
            advertised.listeners). Otherwise see their logs",
    },
    Pair {
        rule: "no_leader",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            fetch_from_non_leader(scenario, connection, (-1, 7));
            scenario.pause(10_000);
            fetch_from_non_leader(scenario, connection, (-1, 7));
        },
        does_not_trigger: |scenario| {
            // There is a leader after all: another replica fetches the log.
            let connections = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
            fetch_from_non_leader(scenario, connections[0], (-1, 7));
            scenario.pause(5000);
            fetch_log(scenario, connections[1], 8, 41, 41);
            scenario.pause(5000);
            fetch_from_non_leader(scenario, connections[0], (-1, 7));
        },
        field: "",
        evidence_frame: Some(2),
        text: "No leader. Check that most voters are running, and that their host names resolve to the right \
            addresses (controller.quorum.voters, --initial-controllers or advertised.listeners). Otherwise see their \
            logs",
    },
];

/// The steps of a scenario.
type Steps<'a> = &'a dyn Fn(&mut Scenario);

#[test]
fn a_lasting_quorum_problem_is_reported_once() {
    let lasting: [(&str, Steps); 7] = [
        ("vote_rejected", &|scenario| repeat_pre_vote(scenario, 50, 1)),
        ("no_leader", &|scenario| request_votes_without_response(scenario, 8..60)),
        ("leader_resigned", &|scenario| {
            for _ in 0..9 {
                resign(scenario, (1, 7), &[2]);
            }
        }),
        ("two_leaders", &|scenario| {
            for _ in 0..9 {
                for leader in [(1, 7), (2, 7)] {
                    begin_epoch(scenario, leader);
                }
            }
        }),
        ("replica_stalled", &|scenario| repeat_same_fetch(scenario, 35)),
        ("leader_stepped_down", &|scenario| {
            let connection = log_election(scenario, &[1, 2, 3]);
            for _ in 0..9 {
                fetch_from_non_leader(scenario, connection, (1, 7));
            }
        }),
        ("majority_not_fetching", &|scenario| {
            stop_two_voters(scenario, 8000, &[1, 2, 3]);
            let connection = scenario.connect(HOST_1);
            for _ in 0..9 {
                fetch_log(scenario, connection, 9, 41, 41);
            }
        }),
    ];
    for (rule, steps) in lasting {
        assert_eq!(count_findings(&run_scenario(steps), rule), 1, "{rule}");
    }
}

#[test]
fn a_quorum_problem_that_returns_is_reported_again() {
    let scenario = run_scenario(|scenario| {
        request_votes_without_response(scenario, 8..14);
        begin_epoch(scenario, (2, 14));
        request_votes_without_response(scenario, 15..21);
    });
    assert_eq!(count_findings(&scenario, "no_leader"), 2);
    let scenario = run_scenario(|scenario| {
        stop_two_voters(scenario, 8000, &[1, 2, 3]);
        let connection = scenario.connect(HOST_1);
        for _ in 0..2 {
            fetch_log(scenario, connection, 2, 41, 41);
        }
        scenario.pause(9000);
        fetch_log(scenario, connection, 9, 41, 41);
    });
    assert_eq!(count_findings(&scenario, "majority_not_fetching"), 2);
}

#[test]
fn a_describe_quorum_error_names_no_leader() {
    const NOT_LEADER_OR_FOLLOWER: i16 = 6;
    let describe = |partition: describe_quorum_response::PartitionData| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        let topic = describe_quorum_response::TopicData::default()
            .with_topic_name(topic())
            .with_partitions(vec![partition]);
        scenario.request(connection, 1, &DescribeQuorumRequest::default());
        scenario.respond(connection, &DescribeQuorumResponse::default().with_topics(vec![topic]));
        timeline(&scenario).join("\n")
    };
    let partition = describe_quorum_response::PartitionData::default();
    let success = describe(partition.clone().with_leader_epoch(3));
    assert!(success.contains("Node 0 is the quorum leader in epoch 3"), "{success}");
    let error = describe(partition.with_error_code(NOT_LEADER_OR_FOLLOWER));
    assert!(!error.contains("Node 0"), "{error}");
}

/// All voters fetch, then the leader resigns, and the other voters are silent for `milliseconds`.
fn resign_without_voters(scenario: &mut Scenario, milliseconds: i64) {
    let connection = log_election(scenario, &[1, 2, 3]);
    for voter in [2, 3] {
        let connection = scenario.connect(HOST_1);
        fetch_log(scenario, connection, voter, 41, 41);
    }
    scenario.pause(1000);
    fetch_from_non_leader(scenario, connection, (1, 7));
    scenario.pause(milliseconds);
    fetch_from_non_leader(scenario, connection, (-1, 7));
}

/// Requests a vote in each of `epochs`, two seconds apart, without getting a response.
fn request_votes_without_response(scenario: &mut Scenario, epochs: impl Iterator<Item = i32>) {
    let connection = scenario.connect(HOST_1);
    for epoch in epochs {
        scenario.request(connection, 2, &vote_request(2, epoch, false));
        scenario.pause(2000);
    }
}
