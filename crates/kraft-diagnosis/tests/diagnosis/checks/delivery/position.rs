//! Tests `kraft_diagnosis::checks::delivery::position`.

use kraft_testing::consumer::{Consumer, offset_commit};
use kraft_testing::reports::first_cell;
use kraft_testing::scenario::{HOST_2, Scenario};
use kraft_testing::scenes::group::consume_with_lag;
use kraft_testing::scenes::progress::{NOTHING, commit_last_records, records, rules_after};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "starts_at_latest",
        triggers: |scenario| start_at_end(scenario, None),
        does_not_trigger: |scenario| start_at_end(scenario, Some(20)),
        field: "Responses[0].Partitions[0].HighWatermark",
        evidence_frame: None,
        text: "Group billing has no offset for orders-0, so it starts at the end and skips 20 older records. To \
            consume them, set auto.offset.reset to the earliest offset, and use a new group id. You can instead \
            reset the offsets of this group, which overwrites its position. Either way, records that it has \
            processed are consumed again",
    },
    Pair {
        rule: "consumer_lag_growing",
        triggers: |scenario| consume_with_lag(scenario, 2000, [183, 399]),
        does_not_trigger: |scenario| consume_with_lag(scenario, 1999, [183, 399]),
        field: "Responses[0].Partitions[0].HighWatermark",
        evidence_frame: None,
        text: "Group billing is falling behind: its lag on partition orders-0 is growing. The latency breakdown (--table latency) shows whether the consumer, the network or the broker is slow",
    },
    Pair {
        rule: "consumer_lag_growing",
        triggers: |scenario| consume_with_lag(scenario, 2000, [183, 399]),
        does_not_trigger: |scenario| consume_with_lag(scenario, 2000, [183, 219]),
        field: "Responses[0].Partitions[0].HighWatermark",
        evidence_frame: None,
        text: "Group billing is falling behind: its lag on partition orders-0 is growing. The latency breakdown (--table latency) shows whether the consumer, the network or the broker is slow",
    },
];

#[test]
fn lag_counts_from_the_committed_offset() {
    let mut scenario = Scenario::new();
    Consumer::join(&mut scenario, 1).fetch(0, records(0..9), 9).commit(5);
    assert_eq!(first_cell(&scenario, "groups", "Lag"), "4");
}

#[test]
fn a_group_only_commits_one_short_if_it_has_never_caught_up() {
    let restarts = |first_commit| {
        rules_after(|consumer| {
            commit_last_records(consumer, first_commit)
                .fetch_committed_offset(Some(11))
                .fetch(11, records(11..12), 12)
        })
    };
    assert_eq!(restarts(2), ["[commits_one_short]"]);
    assert_eq!(restarts(3), NOTHING);
}

#[test]
fn a_group_that_has_tried_to_commit_is_not_said_to_never_commit() {
    let rules = |tries_to_commit| {
        rules_after(|consumer| {
            consumer.fetch_committed_offset(None).repeat(4, 5, |consumer, round| {
                consumer.fetch(round, records(round..round + 1), round + 1)
            });
            if tries_to_commit {
                let connection = consumer.scenario.connect(HOST_2);
                consumer.scenario.request(connection, 8, &offset_commit("a", 4, 0).0);
            }
            consumer.fetch_committed_offset(None).fetch(0, records(0..4), 4)
        })
    };
    assert_eq!(rules(false), ["[never_commits]"]);
    assert_eq!(rules(true), ["[read_again]"]);
}

fn start_at_end(scenario: &mut Scenario, committed: Option<i64>) {
    let mut consumer = Consumer::join(scenario, 1);
    consumer
        .fetch_committed_offset(committed)
        .seek_to_end()
        .fetch(20, Vec::new(), 20);
}
