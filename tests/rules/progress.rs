//! Tests the rules about stalled consumers, producers and replicas. Each rule has a scenario in which it applies, and
//! similar healthy ones.

use std::ops::Range;

use kafka_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::EpochEndOffset;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::*;
use kraft::Certainty;
use kraft::internals::net::recognize::Side;
use uuid::Uuid;

use crate::report::tables::{first_cell, report};
use crate::support::batches::{
    METADATA_TOPIC, batch, batch_at_time, control_batch, fetch_response, metadata_record, record,
};
use crate::support::consumer::{Consumer, offset_commit, orders};
use crate::support::scenario::{Address, CONTROLLER, CONTROLLER_2, HOST_2, Scenario};

/// The rules of the report's problems, warnings and notes: `group_stuck`, `[member_idle]`, `(offset_rewind)`.
pub(super) fn reported_rules(scenario: &Scenario) -> Vec<String> {
    let report = report(scenario);
    let problems = report.problems.iter().map(|problem| problem.rule.to_string());
    let warnings = report.warnings.iter().map(|warning| format!("[{}]", warning.rule));
    let notes = report.notes.iter().map(|note| format!("({})", note.rule));
    problems.chain(warnings).chain(notes).collect()
}

/// The [`reported_rules`] after a consumer with one partition has run `steps`.
pub(super) fn rules_after(steps: impl for<'c, 't> FnOnce(&'c mut Consumer<'t>) -> &'c mut Consumer<'t>) -> Vec<String> {
    reported_rules(steps(&mut Consumer::join(&mut Scenario::new(), 1)).scenario)
}

pub(super) const NOTHING: [&str; 0] = [];

pub(super) fn records(offsets: Range<i64>) -> Vec<u8> {
    batch(
        offsets.start,
        0,
        &(0..offsets.count() as i32)
            .map(|delta| record(delta, b"text"))
            .collect::<Vec<_>>(),
    )
}

/// A record that the producer `shop` sends, and the broker's response to it.
#[derive(Default)]
struct Produce {
    transactional_id: Option<&'static str>,
    timestamp_ms: i64,
    partition: i32,
    /// The offset that the broker assigns to the record.
    offset: i64,
    error: i16,
}

fn produce(scenario: &mut Scenario, produce: Produce) {
    produce_to(scenario, CONTROLLER, produce);
}

fn produce_to(scenario: &mut Scenario, leader: Address, produce: Produce) {
    scenario.client_id = "shop";
    let connection = scenario.connect_to(HOST_2, leader);

    let batch = batch_at_time(produce.timestamp_ms, 0, 0, 1, &record(0, b"text"));
    let partition = PartitionProduceData::default()
        .with_index(produce.partition)
        .with_records(Some(batch.into()));
    let topic = TopicProduceData::default()
        .with_name(orders())
        .with_partition_data(vec![partition]);
    let request = ProduceRequest::default()
        .with_acks(-1)
        .with_transactional_id(produce.transactional_id.map(|id| TransactionalId(id.into())))
        .with_topic_data(vec![topic]);
    scenario.request(connection, 9, &request);

    let partition = PartitionProduceResponse::default()
        .with_index(produce.partition)
        .with_error_code(produce.error)
        .with_base_offset(produce.offset)
        .with_log_start_offset(0);
    let topic = TopicProduceResponse::default()
        .with_name(orders())
        .with_partition_responses(vec![partition]);
    scenario.respond(connection, &ProduceResponse::default().with_responses(vec![topic]));
}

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
fn lag_counts_from_the_committed_offset() {
    let mut scenario = Scenario::new();
    Consumer::join(&mut scenario, 1).fetch(0, records(0..9), 9).commit(5);
    assert_eq!(first_cell(&scenario, "groups", "Lag"), "4");
}

#[test]
fn consumers_that_start_at_the_same_offset_again_and_again_are_stuck() {
    fn starts<'c, 't>(consumer: &'c mut Consumer<'t>, times: i64) -> &'c mut Consumer<'t> {
        consumer.repeat(times, 2, |consumer, _| {
            consumer.fetch_committed_offset(Some(5)).fetch(5, records(5..9), 9)
        })
    }
    assert_eq!(rules_after(|consumer| starts(consumer, 3)), ["consumer_restart_loop"]);
    assert_eq!(rules_after(|consumer| starts(consumer, 2)), NOTHING);
    assert_eq!(rules_after(|consumer| starts(consumer, 3).commit(6)), NOTHING);
    assert_eq!(
        rules_after(
            |consumer| consumer.repeat(5, 2, |consumer, _| consumer.fetch_committed_offset(Some(9)).fetch(
                9,
                Vec::new(),
                9
            ))
        ),
        NOTHING,
        "no record waits"
    );
}

#[test]
fn the_record_without_a_schema_and_its_producer_are_named() {
    let text = |values: [&[u8]; 2]| {
        let mut scenario = Scenario::new();
        let now = scenario.time_ms();
        produce(
            &mut scenario,
            Produce {
                timestamp_ms: now,
                offset: 5,
                ..Produce::default()
            },
        );
        let batches = batch(5, 0, &[record(0, values[0]), record(1, values[1])]);
        Consumer::join(&mut scenario, 1).repeat(3, 2, |consumer, _| {
            consumer.fetch_committed_offset(Some(5)).fetch(5, batches.clone(), 7)
        });
        report(&scenario).problems[0].headline().text.clone()
    };
    let avro = b"\0\0\0\0\x01\x12green tea";
    assert!(
        text([b"{}", avro])
            .ends_with("offset 5, which shop produced, lacks the Schema Registry prefix that others have")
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
fn a_member_that_does_not_fetch_is_idle() {
    assert_eq!(
        rules_after(|consumer| consumer.discover_brokers(1).heartbeat_after(30)),
        ["[member_idle]"]
    );
    assert_eq!(
        rules_after(|consumer| consumer
            .discover_brokers(1)
            .fetch(0, records(0..9), 9)
            .heartbeat_after(29)),
        ["(member_idle)"],
        "it may still be processing these records"
    );
    assert_eq!(
        rules_after(|consumer| consumer.discover_brokers(1).heartbeat_after(9)),
        NOTHING
    );
    assert_eq!(
        rules_after(|consumer| consumer.discover_brokers(1).heartbeat_after(10)),
        ["[member_idle]"],
        "it has no records to process"
    );
    assert_eq!(
        rules_after(|consumer| consumer.discover_brokers(3).heartbeat_after(30)),
        ["(member_idle)"],
        "the capture may lack the other brokers"
    );
    assert_eq!(
        rules_after(|consumer| consumer
            .discover_brokers(3)
            .fetch(0, records(0..9), 9)
            .heartbeat_after(30)),
        ["[member_idle]"]
    );
    assert_eq!(
        rules_after(|consumer| consumer
            .fetch(0, records(0..9), 9)
            .repeat(8, 5, |consumer, round| consumer.commit(round))),
        NOTHING,
        "it works off its queue"
    );
    assert_eq!(
        rules_after(|consumer| consumer
            .repeat(3, 35, |consumer, round| consumer.fetch(
                round,
                records(round..round + 1),
                round + 1
            ))
            .heartbeat_after(35)),
        NOTHING,
        "it always takes long"
    );
}

#[test]
fn a_member_without_a_partition_is_a_warning() {
    assert_eq!(
        rules_after(|consumer| consumer.rejoin(0).heartbeat_after(40)),
        ["[member_without_partition]"]
    );
    assert_eq!(rules_after(|consumer| consumer.rejoin(0).heartbeat_after(3)), NOTHING);
}

/// A scenario in which the brokers `CONTROLLER` and `CONTROLLER_2` have shown these cluster ids.
fn with_clusters(ids: [&'static str; 2]) -> Scenario {
    let mut scenario = Scenario::new();
    for (client, broker, id) in [("ann", CONTROLLER, ids[0]), ("bob", CONTROLLER_2, ids[1])] {
        scenario.client_id = client;
        let connection = scenario.connect_to(HOST_2, broker);
        scenario.request(connection, 9, &MetadataRequest::default());
        scenario.respond(
            connection,
            &MetadataResponse::default().with_cluster_id(Some(id.into())),
        );
    }
    scenario
}

#[test]
fn the_log_start_in_another_cluster_shows_no_deletion() {
    let rules = |clusters| {
        let mut scenario = with_clusters(clusters);
        let record = Produce {
            timestamp_ms: scenario.time_ms(),
            ..Produce::default()
        };
        produce_to(&mut scenario, CONTROLLER_2, record);
        Consumer::join(&mut scenario, 1)
            .fetch_committed_offset(None)
            .fetch_with_log_start(1, 1, Vec::new(), 1);
        reported_rules(&scenario)
    };
    assert_eq!(rules(["east", "east"]), ["(records_missed)"]);
    assert_eq!(rules(["east", "west"]), NOTHING);
}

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
fn the_offsets_that_a_consumer_jumps_over_are_counted() {
    let skipped = |next: i64| {
        let mut scenario = Scenario::new();
        Consumer::join(&mut scenario, 1)
            .fetch(0, records(0..5), 12)
            .fetch(next, records(next..12), 12);
        (first_cell(&scenario, "consumers", "Skipped"), reported_rules(&scenario))
    };
    assert_eq!(skipped(9), ("4".to_owned(), vec!["[offsets_skipped]".to_owned()]));
    assert_eq!(skipped(5), ("0".to_owned(), Vec::new()));
}

#[test]
fn an_unassigned_partition_is_a_problem_if_records_are_produced_to_it() {
    for (partition, rules) in [(1, &["partition_unassigned"][..]), (0, &[])] {
        let mut scenario = Scenario::new();
        let now = scenario.time_ms();
        produce(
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

#[test]
fn a_group_has_to_become_stable() {
    for (seconds, rules) in [(30, &["rebalance_stuck"][..]), (29, &[])] {
        let mut scenario = Scenario::new();
        Consumer::join(&mut scenario, 1)
            .send_join_request()
            .scenario
            .pause(seconds * 1000);
        let now = scenario.time_ms();
        produce(
            &mut scenario,
            Produce {
                timestamp_ms: now,
                ..Produce::default()
            },
        );
        assert_eq!(reported_rules(&scenario), rules);
    }
    let rebalances = |times, stable_rounds| {
        rules_after(|consumer| {
            consumer
                .repeat(times, 6, |consumer, round| consumer.rejoin(1).commit(round))
                .repeat(stable_rounds, 5, |consumer, _| consumer.fetch(9, Vec::new(), 9))
        })
    };
    // Nobody has asked this consumer to rejoin.
    const REJOINS: &str = "[unprompted_rejoin]";
    assert_eq!(
        rebalances(8, 0),
        [REJOINS],
        "it makes progress, so the storm is only related"
    );
    assert_eq!(rebalances(2, 0), NOTHING);
    assert_eq!(rebalances(8, 3), [REJOINS], "it has become stable");
    assert_eq!(
        rules_after(|consumer| consumer.repeat(8, 6, |consumer, _| consumer.rejoin(1))),
        ["rebalance_storm"]
    );
}

#[test]
fn the_timeline_the_storm_and_the_table_count_the_same_rebalances() {
    let mut scenario = Scenario::new();
    Consumer::join(&mut scenario, 1).repeat(8, 6, |consumer, round| consumer.rejoin(1).commit(round));
    let report = report(&scenario);
    let event = report
        .events
        .iter()
        .find(|event| event.text == "Group billing rebalanced");
    assert_eq!(event.expect("the timeline has the rebalances").count, 9);
    assert_eq!(
        report.warnings[0].related[0].text.to_string(),
        "Group billing has rebalanced 9 times in 48 s (every 6.0 s)"
    );
    assert_eq!(first_cell(&scenario, "groups", "Rebalances"), "9");
}

#[test]
fn the_first_join_does_not_count_toward_a_storm() {
    let is_storm = |rejoins, seconds| {
        let rules = rules_after(|consumer| consumer.repeat(rejoins, seconds, |consumer, _| consumer.rejoin(1)));
        rules.iter().any(|rule| rule.contains("rebalance_storm"))
    };
    assert!(is_storm(5, 12));
    assert!(!is_storm(4, 12), "too few");
    assert!(!is_storm(5, 7), "too short");
}

#[test]
fn an_open_transaction_blocks_read_committed_consumers() {
    let scene = |reads_committed, times| {
        let mut scenario = Scenario::new();
        let now = scenario.time_ms();
        for offset in [20, 21] {
            produce(
                &mut scenario,
                Produce {
                    transactional_id: Some("pay-1"),
                    timestamp_ms: now,
                    offset,
                    ..Produce::default()
                },
            );
        }
        let mut consumer = Consumer::join(&mut scenario, 1);
        consumer.is_read_committed = reads_committed;
        consumer.last_stable_offset = Some(20);
        consumer.repeat(times, 5, |consumer, round| {
            consumer.fetch(if reads_committed { 20 } else { 30 + round }, Vec::new(), 30 + round)
        });
        scenario
    };
    assert_eq!(reported_rules(&scene(true, 7)), ["transaction_open"]);
    assert!(
        report(&scene(true, 7)).problems[0]
            .text
            .starts_with("An open transaction of shop (transactional.id pay-1) holds orders-0 at offset 20")
    );
    assert_eq!(reported_rules(&scene(true, 6)), ["(transaction_open)"]);
    assert_eq!(reported_rules(&scene(false, 7)), ["(transaction_open)"]);
}

#[test]
fn records_with_old_timestamps_are_deleted_unread() {
    let scene = |time_ms: fn(i64) -> i64, start| {
        let mut scenario = Scenario::new();
        let time_ms = time_ms(scenario.time_ms());
        produce(
            &mut scenario,
            Produce {
                timestamp_ms: time_ms,
                ..Produce::default()
            },
        );
        Consumer::join(&mut scenario, 1)
            .fetch_committed_offset(None)
            .fetch_with_log_start(start, start, Vec::new(), 1);
        reported_rules(&scenario)
    };
    assert_eq!(scene(|now| now / 1000, 1), ["old_timestamps"]);
    assert_eq!(scene(|now| now / 1000, 0), ["(old_timestamps)"]);
    assert_eq!(scene(|now| now, 1), ["(records_missed)"]);
    assert_eq!(scene(|now| now / 2, 0), NOTHING);
}

#[test]
fn rejected_records_do_not_count_as_produced() {
    let mut scenario = Scenario::new();
    for error in [0, 6, 6, 0] {
        produce(
            &mut scenario,
            Produce {
                error,
                ..Produce::default()
            },
        );
    }
    let report = report(&scenario);
    assert_eq!(
        (
            report.capture.records_produced,
            &*first_cell(&scenario, "topics", "Records produced")
        ),
        (2, "2")
    );
}

/// Sends a newer record for each of these error codes.
fn produce_with_errors(scenario: &mut Scenario, errors: &[i16]) {
    for &error in errors {
        let request = Produce {
            timestamp_ms: scenario.time_ms(),
            error,
            ..Produce::default()
        };
        produce(scenario, request);
        scenario.pause(1000);
    }
}

#[test]
fn dropped_records_are_counted_for_each_error() {
    const TOO_LARGE: i16 = 10;
    const NOT_AUTHORIZED: i16 = 29;
    let mut scenario = Scenario::new();
    produce_with_errors(&mut scenario, &[NOT_AUTHORIZED, NOT_AUTHORIZED, TOO_LARGE, 0]);
    let text = report(&scenario).to_string();
    for expected in [
        "had 2 records for orders-0 rejected with TOPIC_AUTHORIZATION_FAILED",
        "had 1 record for orders-0 rejected with MESSAGE_TOO_LARGE",
    ] {
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn the_eviction_of_an_account_is_reported_if_it_had_rejected_records() {
    const TOO_LARGE: i16 = 10;
    let evictions_after = |first_error| {
        let mut scenario = Scenario::new();
        produce_with_errors(&mut scenario, &[first_error, 0]);
        for partition in 1..=10_100 {
            let request = Produce {
                partition,
                ..Produce::default()
            };
            produce(&mut scenario, request);
        }
        let evictions = scenario.analysis.state.evictions();
        evictions.iter().map(|(_, count)| count).sum::<u64>()
    };
    assert_eq!(evictions_after(TOO_LARGE), 1);
    assert_eq!(evictions_after(0), 0);
}

#[test]
fn rejected_records_stay_a_problem_if_the_producer_goes_on_without_them() {
    const MESSAGE_TOO_LARGE: i16 = 10;
    const NOT_ENOUGH_REPLICAS: i16 = 19;
    // A record with the same timestamp is a retry.
    let accepted_after = |error, newer_by_ms: i64| {
        let mut scenario = Scenario::new();
        let now = scenario.time_ms();
        for (error, timestamp_ms) in [(error, now), (0, now + newer_by_ms)] {
            produce(
                &mut scenario,
                Produce {
                    timestamp_ms,
                    error,
                    ..Produce::default()
                },
            );
            scenario.pause(1000);
        }
        scenario
    };
    let dropped = accepted_after(MESSAGE_TOO_LARGE, 1);
    assert_eq!(reported_rules(&dropped), ["records_rejected"]);
    assert_eq!(
        report(&dropped).problems[0].text.text,
        "Client shop had 1 record for orders-0 rejected with MESSAGE_TOO_LARGE (10), and went on without a retry"
    );
    assert_eq!(reported_rules(&accepted_after(MESSAGE_TOO_LARGE, 0)), NOTHING);
    assert_eq!(
        reported_rules(&accepted_after(NOT_ENOUGH_REPLICAS, 1)),
        NOTHING,
        "the producer may still retry"
    );
}

const TOPIC_ID: Uuid = Uuid::from_u128(1 << 100);

fn ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// After `seconds`, a Metadata response lists `in_sync` as the ISR of three replicas. All brokers are running.
fn report_isr(scenario: &mut Scenario, seconds: i64, in_sync: &[i32]) {
    scenario.pause(seconds * 1000);
    let connection = scenario.connect(HOST_2);
    let partition = MetadataResponsePartition::default()
        .with_leader_id(BrokerId(1))
        .with_replica_nodes(ids(&[1, 2, 3]))
        .with_isr_nodes(ids(in_sync));
    let topic = MetadataResponseTopic::default()
        .with_name(Some(orders()))
        .with_topic_id(TOPIC_ID)
        .with_partitions(vec![partition]);
    let broker = |id: BrokerId| MetadataResponseBroker::default().with_node_id(id).with_port(id.0);
    scenario.request(connection, 12, &MetadataRequest::default());
    scenario.respond(
        connection,
        &MetadataResponse::default()
            .with_topics(vec![topic])
            .with_brokers(ids(&[1, 2, 3]).into_iter().map(broker).collect()),
    );
}

#[test]
fn a_replica_that_leaves_the_isr_has_to_return() {
    let rules_for = |isr_updates: &[(i64, &[i32])]| {
        let mut scenario = Scenario::new();
        for (seconds, in_sync) in isr_updates.iter() {
            report_isr(&mut scenario, *seconds, in_sync);
        }
        reported_rules(&scenario)
    };
    assert_eq!(
        rules_for(&[(0, &[1, 2, 3]), (1, &[1, 2]), (30, &[1, 2])]),
        ["replica_out_of_sync"]
    );
    assert_eq!(
        rules_for(&[(0, &[1, 2, 3]), (1, &[1, 2]), (29, &[1, 2])]),
        ["(replica_out_of_sync)"]
    );
    assert_eq!(
        rules_for(&[(0, &[1, 2]), (30, &[1, 2])]),
        ["(replica_out_of_sync)"],
        "it may be a new one"
    );
    assert_eq!(
        rules_for(&[(0, &[1, 2, 3]), (1, &[1, 2]), (30, &[1, 2]), (1, &[1, 2, 3])]),
        NOTHING
    );
}

#[test]
fn a_follower_that_its_leader_removes_has_been_behind_for_long() {
    let mut scenario = Scenario::new();
    report_isr(&mut scenario, 0, &[1, 2, 3]);
    for (in_sync, rules) in [(&[1, 2][..], &["replica_out_of_sync"][..]), (&[1, 2, 3], &[])] {
        let connection = scenario.connect(HOST_2);
        let topic = TopicData::default()
            .with_topic_id(TOPIC_ID)
            .with_partitions(vec![PartitionData::default().with_isr(ids(in_sync))]);
        scenario.request(connection, 2, &AlterPartitionRequest::default());
        scenario.respond(connection, &AlterPartitionResponse::default().with_topics(vec![topic]));
        assert_eq!(reported_rules(&scenario), rules);
    }
}

#[test]
fn a_partition_that_ends_before_a_consumed_offset_has_lost_records() {
    assert_eq!(
        rules_after(|consumer| consumer.fetch(0, records(0..9), 9).fetch(4, Vec::new(), 4)),
        ["log_truncated"]
    );
    assert_eq!(
        rules_after(|consumer| consumer.fetch(0, records(0..9), 9).fetch(9, Vec::new(), 4)),
        NOTHING,
        "a new leader learns its end"
    );
    assert_eq!(
        rules_after(|consumer| consumer.fetch(0, records(0..9), 9).fetch(0, Vec::new(), 0)),
        NOTHING,
        "the topic is a new one"
    );
}

/// Lets `server` say that it is a broker of `cluster`.
fn report_cluster(scenario: &mut Scenario, server: Address, cluster: &'static str) {
    scenario.client_id = "admin";
    let connection = scenario.connect_to(HOST_2, server);
    scenario.request(connection, 9, &MetadataRequest::default());
    scenario.respond(
        connection,
        &MetadataResponse::default().with_cluster_id(Some(cluster.into())),
    );
}

#[test]
fn a_new_leader_that_reuses_an_offset_has_lost_records() {
    let rules = |is_one_cluster, appends: &[(Address, i64)]| {
        let mut scenario = Scenario::new();
        if is_one_cluster {
            report_cluster(&mut scenario, CONTROLLER, "one");
            report_cluster(&mut scenario, CONTROLLER_2, "one");
        }
        for &(leader, offset) in appends {
            scenario.pause(2000);
            produce_to(
                &mut scenario,
                leader,
                Produce {
                    offset,
                    ..Produce::default()
                },
            );
        }
        reported_rules(&scenario)
    };
    assert_eq!(rules(true, &[(CONTROLLER, 100), (CONTROLLER_2, 30)]), ["log_truncated"]);
    assert_eq!(rules(true, &[(CONTROLLER, 100), (CONTROLLER, 30)]), NOTHING);
    assert_eq!(
        rules(false, &[(CONTROLLER, 100), (CONTROLLER_2, 30)]),
        ["(log_truncated)"],
        "the brokers may be in two clusters"
    );
    assert_eq!(
        rules(false, &[(CONTROLLER, 100), (CONTROLLER_2, 30), (CONTROLLER, 101)]),
        NOTHING,
        "the first broker still has its records"
    );
}

#[test]
fn an_isr_that_stays_short_is_a_warning_although_its_replicas_are_unknown() {
    let rules_for = |isrs: &[&[i32]]| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_2);
        for in_sync in isrs {
            let topic = TopicData::default()
                .with_topic_id(TOPIC_ID)
                .with_partitions(vec![PartitionData::default().with_isr(ids(in_sync))]);
            scenario.request(connection, 2, &AlterPartitionRequest::default());
            scenario.respond(connection, &AlterPartitionResponse::default().with_topics(vec![topic]));
            scenario.pause(6000);
        }
        scenario.request(connection, 0, &ApiVersionsRequest::default());
        reported_rules(&scenario)
    };
    assert_eq!(rules_for(&[&[1]]), ["[isr_shrunk]"]);
    assert_eq!(rules_for(&[&[1], &[1, 2]]), NOTHING);
    assert_eq!(rules_for(&[&[1, 2]]), NOTHING, "this may be an expansion");
}

/// Appends one record at `offset` of orders-0.
pub(super) fn append(scenario: &mut Scenario, offset: i64) {
    let append = Produce {
        offset,
        ..Produce::default()
    };
    produce(scenario, append);
}

/// Broker 2 fetches partition 0 of the topic in `response`, from `offset`.
pub(super) fn fetch_as_follower(scenario: &mut Scenario, leader: Address, offset: i64, response: &FetchResponse) {
    let connection = scenario.connect_to(HOST_2, leader);
    let topic = FetchTopic::default()
        .with_topic(response.responses[0].topic.clone())
        .with_partitions(vec![FetchPartition::default().with_fetch_offset(offset)]);
    let request = FetchRequest::default()
        .with_replica_id(BrokerId(2))
        .with_topics(vec![topic]);
    scenario.request(connection, 12, &request);
    scenario.respond(connection, response);
}

/// Lets broker 1 win an unclean election for orders-0. `last_in_sync` is the only member of the ISR
/// before that, if the metadata log shows it.
fn elect_uncleanly(scenario: &mut Scenario, last_in_sync: Option<u8>) {
    // PartitionChangeRecord v0. Each tagged field has its tag, its size and its value.
    let change = |broker: u8, is_unclean: bool| {
        let isr = [0, 5, 2, 0, 0, 0, broker];
        let leader = [1, 4, 0, 0, 0, broker];
        let recovery_state = [5, 1, u8::from(is_unclean)];
        metadata_record(
            5,
            0,
            &[&[0; 4], TOPIC_ID.as_bytes(), &[3], &isr, &leader, &recovery_state],
        )
    };
    let mut changes = Vec::from_iter(last_in_sync.map(|broker| change(broker, false)));
    changes.push(change(1, true));

    // This response ties the topic id to the name.
    report_isr(scenario, 0, &[1, 2, 3]);
    for (offset, change) in (0..).zip(changes) {
        let mut response = fetch_response(METADATA_TOPIC, batch(offset, 0, &[record(0, &change)]));
        response.responses[0].partitions[0].high_watermark = offset;
        fetch_as_follower(scenario, CONTROLLER_2, offset, &response);
    }
}

/// Asserts that a scenario has exactly one problem, with this rule and certainty.
#[track_caller]
fn assert_only_problem(scenario: &Scenario, rule: &str, certainty: Certainty) {
    let report = report(scenario);
    let problems: Vec<_> = report
        .problems
        .iter()
        .map(|entry| (&*entry.rule, entry.certainty))
        .collect();
    assert_eq!(problems, [(rule, certainty)], "{report}");
}

#[test]
fn a_follower_proves_a_loss_in_an_unclean_election_only_if_it_was_in_sync() {
    let truncated = |last_in_sync| {
        let mut scenario = Scenario::new();
        elect_uncleanly(&mut scenario, last_in_sync);
        let mut response = fetch_response("orders", Vec::new());
        response.responses[0].partitions[0].diverging_epoch =
            EpochEndOffset::default().with_epoch(0).with_end_offset(4);
        fetch_as_follower(&mut scenario, CONTROLLER, 9, &response);
        scenario
    };
    assert_only_problem(&truncated(Some(2)), "lost_in_unclean_election", Certainty::Proven);
    assert_only_problem(&truncated(None), "lost_in_unclean_election", Certainty::Likely);
    assert_only_problem(&truncated(Some(3)), "unclean_election", Certainty::Symptom);
}

#[test]
fn a_consumer_proves_a_loss_in_an_unclean_election_without_the_previous_isr() {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    consumer.fetch(0, records(0..9), 9);
    elect_uncleanly(consumer.scenario, None);
    consumer.fetch(4, Vec::new(), 4);
    assert_only_problem(&scenario, "lost_in_unclean_election", Certainty::Proven);
    let cause = report(&scenario)
        .problems
        .remove(0)
        .cause
        .expect("the loss should be explained");
    assert_eq!(
        cause.text.text,
        "Broker 1 became the leader of orders-0 in an unclean election, and lacked the records from offset 4 on"
    );
}

/// Fetches 4 times 3 records, and commits the offset of the last one. The first commit is `first_commit` instead.
fn commit_last_records<'c, 't>(consumer: &'c mut Consumer<'t>, first_commit: i64) -> &'c mut Consumer<'t> {
    consumer.repeat(4, 1, |consumer, round| {
        let end = round * 3 + 3;
        let offset = if round == 0 { first_commit } else { end - 1 };
        consumer.fetch(end - 3, records(end - 3..end), end).commit(offset)
    })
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

/// A batch of a transaction of the producer with this id, or its marker.
fn of_producer(mut batch: Vec<u8>, producer_id: i64) -> Vec<u8> {
    const TRANSACTIONAL: u8 = 0x10;
    batch[22] |= TRANSACTIONAL;
    batch[43..51].copy_from_slice(&producer_id.to_be_bytes());
    let checksum = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&checksum.to_be_bytes());
    batch
}

#[test]
fn only_aborted_records_that_are_read_uncommitted_are_reported() {
    const ABORT: i16 = 0;
    const COMMIT: i16 = 1;
    let rules = |marker, is_read_committed| {
        let batches = [records(0..3), control_batch(3, marker, &[0; 6])].map(|batch| of_producer(batch, 7));
        rules_after(|consumer| {
            consumer.is_read_committed = is_read_committed;
            consumer.fetch(0, batches.concat(), 4)
        })
    };
    assert_eq!(rules(ABORT, false), ["[reads_uncommitted]"]);
    assert_eq!(rules(ABORT, true), NOTHING);
    assert_eq!(rules(COMMIT, false), NOTHING);
}

#[test]
fn a_retry_is_only_a_duplicate_without_a_producer_id() {
    let rules = |batch: Vec<u8>| {
        let partition = PartitionProduceData::default().with_records(Some(batch.into()));
        let topic = TopicProduceData::default()
            .with_name(orders())
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default().with_acks(-1).with_topic_data(vec![topic]);
        let mut scenario = Scenario::new();
        for _ in 0..2 {
            let connection = scenario.connect(HOST_2);
            scenario.request(connection, 9, &request);
            scenario.pause(1000);
            scenario.close(connection, Side::B);
        }
        reported_rules(&scenario).concat()
    };
    let batch = batch_at_time(1_700_000_000_000, 0, 0, 1, &record(0, b"text"));
    assert!(rules(batch.clone()).contains("retry_without_idempotence"));
    assert!(!rules(of_producer(batch, 7)).contains("retry_without_idempotence"));
}

#[test]
fn a_wrong_checksum_that_blocks_a_consumer_is_named() {
    let mut scenario = Scenario::new();
    let mut batches = records(5..9);
    *batches.last_mut().expect("the batch should not be empty") ^= 1;
    Consumer::join(&mut scenario, 1).repeat(3, 2, |consumer, _| {
        consumer.fetch_committed_offset(Some(5)).fetch(5, batches.clone(), 9)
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
fn a_group_that_commits_ever_further_behind_falls_behind() {
    let handles = |records_per_round| {
        rules_after(|consumer| {
            consumer.repeat(8, 5, |consumer, round| {
                consumer
                    .fetch(round * 9, records(round * 9..round * 9 + 9), round * 9 + 9)
                    .commit((round + 1) * records_per_round)
            })
        })
    };
    assert_eq!(handles(2), ["consumer_slow"]);
    assert_eq!(handles(9), NOTHING);
}

#[test]
fn a_group_whose_last_consumer_has_died_is_a_problem_if_records_are_produced() {
    for (closed_by, rules) in [(Side::A, &["group_abandoned"][..]), (Side::B, &[])] {
        let mut scenario = Scenario::new();
        Consumer::join(&mut scenario, 1)
            .fetch(0, records(0..9), 9)
            .close(closed_by)
            .scenario
            .pause(45_000);
        produce(
            &mut scenario,
            Produce {
                offset: 9,
                ..Produce::default()
            },
        );
        assert_eq!(reported_rules(&scenario), rules);
    }
}
