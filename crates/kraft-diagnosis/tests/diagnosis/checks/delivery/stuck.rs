//! Tests `kraft_diagnosis::checks::delivery::stuck`.

use std::time::Duration;

use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use kraft_testing::batches::{batch, control_batch, record};
use kraft_testing::consumer::Consumer;
use kraft_testing::payloads::{Sample, framed_orders};
use kraft_testing::recordings::{only_alarm, relocated, report_of_frames, rules};
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::progress::{NOTHING, Produce, commit_last_records, produce_records, records, rules_after};

#[test]
fn a_group_is_stuck_if_it_commits_the_same_offset_while_records_wait() {
    let commits = |times, offset| {
        rules_after(|consumer| {
            consumer.repeat(times, 5, |consumer, round| {
                consumer
                    .fetch(round * 9, records(round * 9..round * 9 + 9), round * 9 + 9)
                    .commit(offset)
            })
        })
    };
    assert_eq!(commits(7, 3), ["group_stuck"]);
    assert_eq!(commits(6, 3), ["(group_stuck)"]);
    let idles = |batches: Vec<u8>, end| {
        rules_after(|consumer| {
            consumer
                .fetch(0, batches, end)
                .repeat(9, 5, |consumer, _| consumer.fetch(end, Vec::new(), end).commit(9))
        })
    };
    assert_eq!(idles(records(0..9), 9), NOTHING);
    assert_eq!(
        idles([records(0..9), control_batch(9, 1, &[0; 6])].concat(), 10),
        NOTHING,
        "a transaction marker is not a record"
    );
    assert_eq!(idles(records(0..10), 10), ["group_stuck"]);
}

#[test]
fn consumers_that_start_at_the_same_offset_again_and_again_are_stuck() {
    fn starts<'c, 't>(consumer: &'c mut Consumer<'t>, times: i64) -> &'c mut Consumer<'t> {
        consumer.repeat(times, 3, |consumer, _| {
            consumer
                .reconnect()
                .fetch_committed_offset(Some(5))
                .fetch(5, records(5..9), 9)
        })
    }
    assert_eq!(rules_after(|consumer| starts(consumer, 3)), ["consumer_restart_loop"]);
    assert_eq!(rules_after(|consumer| starts(consumer, 2)), NOTHING);
    assert_eq!(rules_after(|consumer| starts(consumer, 3).commit(6)), NOTHING);
    assert_eq!(
        rules_after(|consumer| consumer.repeat(5, 3, |consumer, _| consumer
            .reconnect()
            .fetch_committed_offset(Some(9))
            .fetch(9, Vec::new(), 9))),
        NOTHING,
        "no record waits"
    );
}

/// A consumer that restarts again and again at a batch with these two records.
fn stuck_at(records: [&Sample; 2]) -> Scenario {
    let mut scenario = Scenario::new();
    let now = scenario.time_ms();
    produce_records(
        &mut scenario,
        Produce {
            timestamp_ms: now,
            offset: 5,
            ..Produce::default()
        },
    );
    let batches = batch(5, 0, &[records[0].record(0), records[1].record(1)]);
    Consumer::join(&mut scenario, 1).repeat(3, 3, |consumer, _| {
        consumer
            .reconnect()
            .fetch_committed_offset(Some(5))
            .fetch(5, batches.clone(), 7)
    });
    scenario
}

#[test]
fn a_record_that_names_its_schema_in_another_way_lacks_no_prefix() {
    let orders = framed_orders();
    for (name, order) in &orders {
        let report = report(&stuck_at([order, &orders[0].1]));
        assert!(!report.problems[0].headline().text.contains("Schema"), "{name}");
    }
}

#[test]
fn the_record_without_a_schema_and_its_producer_are_named() {
    let text = |values: [&[u8]; 2]| {
        let scenario = stuck_at(values.map(Sample::of).each_ref());
        report(&scenario).problems[0].headline().text.clone()
    };
    let avro = b"\0\0\0\0\x01\x12green tea";
    assert!(
        text([b"{}", avro]).ends_with("offset 5, produced by shop, lacks the Schema Registry prefix that others have")
    );
    assert!(!text([b"{}", b"{}"]).contains("Schema") && !text([avro, avro]).contains("Schema"));
}

#[test]
fn a_consumer_that_fetches_the_same_records_again_and_again_is_stuck() {
    assert_eq!(
        rules_after(
            |consumer| consumer.repeat(8, 5, |consumer, _| consumer.fetch(3, records(3..9), 9).fetch(
                9,
                Vec::new(),
                9
            ))
        ),
        ["refetch_loop"]
    );
    assert_eq!(
        rules_after(|consumer| consumer.repeat(8, 5, |consumer, _| consumer.seek_to_end().fetch(3, records(3..9), 9))),
        NOTHING,
        "it seeks on purpose"
    );
    let recovers = rules_after(|consumer| {
        consumer
            .repeat(8, 5, |consumer, _| consumer.fetch(3, records(3..9), 9))
            .repeat(3, 5, |consumer, _| consumer.fetch(9, Vec::new(), 9))
    });
    assert_eq!(recovers, ["[redelivered]"]);
}

#[test]
fn repeated_offset_rewinds_are_a_problem() {
    assert_eq!(
        rules_after(|consumer| consumer.commit(9).commit(0).commit(9)),
        ["(offset_rewind)"]
    );
    assert_eq!(
        rules_after(|consumer| consumer.repeat(3, 1, |consumer, round| consumer.commit(100 + round).commit(round))),
        ["offset_rewind"]
    );
}

#[test]
fn short_commits_only_explain_a_stuck_group_if_one_record_waits() {
    let idles = |first_commit, end| {
        rules_after(|consumer| {
            commit_last_records(consumer, first_commit)
                .repeat(9, 5, |consumer, _| consumer.fetch(12, Vec::new(), end).commit(11))
        })
    };
    assert_eq!(idles(2, 12), ["commits_one_short"]);
    assert_eq!(idles(3, 12), ["group_stuck"]);
    assert!(!idles(2, 20).concat().contains("commits_one_short"));
}

#[test]
fn a_wrong_checksum_that_blocks_a_consumer_is_named() {
    let mut scenario = Scenario::new();
    let mut batches = records(5..9);
    *batches.last_mut().expect("the batch should not be empty") ^= 1;
    Consumer::join(&mut scenario, 1).repeat(3, 3, |consumer, _| {
        consumer
            .reconnect()
            .fetch_committed_offset(Some(5))
            .fetch(5, batches.clone(), 9)
    });
    let report = report(&scenario);
    let problem = &report.problems[0];
    assert!(
        problem
            .text
            .ends_with("orders-0: the batch at offset 5 has a wrong checksum (CRC)"),
        "{report}"
    );
    assert_eq!(problem.related[0].rule, "consumer_restart_loop", "{report}");
}

#[test]
fn a_group_that_fetches_and_no_longer_commits_is_stuck() {
    let fetches = |commits| {
        rules_after(|consumer| {
            consumer.repeat(12, 5, |consumer, round| {
                consumer.fetch(round, records(round..round + 1), round + 1);
                if round < commits {
                    consumer.commit(round + 1)
                } else {
                    consumer
                }
            })
        })
    };
    assert_eq!(fetches(3), ["commits_stopped"]);
    assert_eq!(fetches(1), ["(commits_stopped)"], "it may commit rarely");
    assert_eq!([0, 12].map(fetches), [NOTHING; 2], "it may commit never, or always");
}

#[test]
fn a_stuck_group_has_not_recovered_when_its_members_fall_silent() {
    for name in ["symptom-hang-in-the-middle", "symptom-added-partitions"] {
        let stuck = relocated(name, 0);
        let expected = report_of_frames(&stuck);
        let mut later = relocated("healthy-cli-loop", 1);
        for (time, _) in &mut later {
            *time += Duration::from_secs(200);
        }
        let report = report_of_frames(&[stuck, later].concat());
        assert!(rules(&report).contains(&*expected.problems[0].rule), "{name}: {report}");
    }
}

#[test]
fn a_commit_that_was_cut_is_not_missing() {
    let rules = |is_cut| {
        rules_after(|consumer| {
            consumer
                .consume(0..3)
                .heartbeat_after(5)
                .fetch_record(3)
                .fetch_record(4);
            if is_cut {
                consumer.scenario.cut_segment(consumer.connection);
            }
            consumer.repeat(12, 5, |consumer, _| consumer.fetch(5, Vec::new(), 5))
        })
    };
    assert_eq!(rules(false), ["commits_stopped"]);
    assert_eq!(rules(true), NOTHING);
}

#[test]
fn rebalances_and_a_quick_series_of_starts_are_no_restart_loop() {
    fn start<'c, 't>(consumer: &'c mut Consumer<'t>) -> &'c mut Consumer<'t> {
        consumer.fetch_committed_offset(Some(5)).fetch(5, records(5..9), 9)
    }
    assert_eq!(
        rules_after(|consumer| consumer.repeat(3, 3, |consumer, _| start(consumer))),
        NOTHING
    );
    assert_eq!(
        rules_after(|consumer| consumer.repeat(3, 1, |consumer, _| start(consumer.reconnect()))),
        NOTHING
    );
}

/// A consumer gets `batches`, and commits offset 3 for two minutes.
/// After `rounds` of 5 s, a request to its broker stays unanswered.
pub(super) fn stuck_with_outage(batches: Vec<u8>, rounds: i64) -> Scenario {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    consumer
        .fetch(0, batches, 9)
        .repeat(rounds, 5, |consumer, _| consumer.commit(3));
    let to_leader = consumer.scenario.connect(HOST_1);
    consumer.scenario.request(to_leader, 7, &ListOffsetsRequest::default());
    consumer.scenario.respond(to_leader, &ListOffsetsResponse::default());
    consumer.scenario.request(to_leader, 7, &ListOffsetsRequest::default());
    consumer.repeat(24 - rounds, 5, |consumer, _| consumer.commit(3));
    scenario
}

#[test]
fn a_stall_during_an_outage_is_its_consequence_unless_it_began_long_before() {
    let during = report(&stuck_with_outage(records(0..9), 0));
    let outage = only_alarm(&during);
    assert_eq!(
        [&*outage.rule, &*outage.related[0].rule],
        ["no_response", "consumer_blocked"]
    );
    let before = report(&stuck_with_outage(records(0..9), 10));
    assert_eq!(
        Vec::from_iter(rules(&before)),
        ["group_stuck", "member_idle", "no_response"]
    );
}

#[test]
fn a_stall_with_a_cause_of_its_own_keeps_it_during_an_outage() {
    let mut with_schema = Vec::from_iter((0..9).map(|delta| record(delta, b"\0\0\0\0\x07avro")));
    with_schema[3] = record(3, b"plain text");
    let report = report(&stuck_with_outage(batch(0, 0, &with_schema), 0));
    assert!(
        format!("{report:?}").contains("stuck_at_unknown_magic_byte"),
        "{report}"
    );
}
