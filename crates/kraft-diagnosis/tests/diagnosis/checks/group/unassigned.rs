//! Tests `kraft_diagnosis::checks::group::unassigned`.

use kraft_net::Side;
use kraft_testing::consumer::Consumer;
use kraft_testing::scenario::{CONTROLLER, CONTROLLER_2, Scenario};
use kraft_testing::scenes::progress::{
    NOTHING, Produce, append, produce_records, produce_to, records, reported_rules, with_clusters,
};

#[test]
fn a_partition_in_another_cluster_is_not_unassigned() {
    let rules = |clusters, leader| {
        let mut scenario = with_clusters(clusters);
        let record = Produce {
            timestamp_ms: scenario.time_ms(),
            partition: 1,
            ..Produce::default()
        };
        produce_to(&mut scenario, leader, record);
        Consumer::join(&mut scenario, 1).repeat(6, 5, |consumer, _| consumer.fetch(1, Vec::new(), 1));
        reported_rules(&scenario)
    };
    assert_eq!(rules(["east", "east"], CONTROLLER_2), ["partition_unassigned"]);
    assert_eq!(rules(["east", "west"], CONTROLLER), ["partition_unassigned"]);
    assert_eq!(rules(["east", "west"], CONTROLLER_2), NOTHING);
}

#[test]
fn an_unassigned_partition_is_a_problem_if_records_are_produced_to_it() {
    for (partition, rules) in [(1, &["partition_unassigned"][..]), (0, &[])] {
        let mut scenario = Scenario::new();
        let now = scenario.time_ms();
        produce_records(
            &mut scenario,
            Produce {
                timestamp_ms: now,
                partition,
                ..Produce::default()
            },
        );
        Consumer::join(&mut scenario, 1).repeat(6, 5, |consumer, _| consumer.fetch(1, Vec::new(), 1));
        assert_eq!(reported_rules(&scenario), rules);
    }
}

/// A record is produced 45 s after the connection of a group's only consumer was closed.
pub(super) fn produce_after_close(closed_by: Side) -> Scenario {
    let mut scenario = Scenario::new();
    Consumer::join(&mut scenario, 1)
        .fetch(0, records(0..9), 9)
        .commit(9)
        .close(closed_by)
        .scenario
        .pause(45_000);
    produce_records(
        &mut scenario,
        Produce {
            offset: 9,
            ..Produce::default()
        },
    );
    scenario
}

#[test]
fn a_group_whose_last_consumer_has_died_is_a_problem_if_records_are_produced() {
    for (closed_by, rules) in [(Side::A, &["group_abandoned"][..]), (Side::B, &[])] {
        let scenario = produce_after_close(closed_by);
        assert_eq!(reported_rules(&scenario), rules);
    }
}

#[test]
fn a_group_that_only_looked_at_some_records_is_not_abandoned() {
    let rules = |fetches| {
        let mut scenario = Scenario::new();
        Consumer::join(&mut scenario, 1)
            .repeat(fetches, 5, Consumer::fetch_record)
            .close(Side::A);
        scenario.pause(45_000);
        append(&mut scenario, fetches);
        reported_rules(&scenario)
    };
    assert_eq!(rules(2), NOTHING);
    assert_eq!(rules(20), ["group_abandoned"]);
}
