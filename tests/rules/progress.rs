//! Tests the rules about work that does not advance: each with a scene in which it applies, and with healthy ones that look like it.

use std::ops::Range;

use kafka_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::*;
use kraft::internals::net::recognize::Side;
use uuid::Uuid;

use crate::report::tables::{first_cell, report};
use crate::support::batches::{batch, batch_at_time, control_batch, record};
use crate::support::consumer::{Consumer, orders};
use crate::support::scenario::{Address, CONTROLLER, CONTROLLER_2, HOST_2, Scenario};

/// The troubles and the notes: `group_stuck`, `(member_pauses)`.
fn found(scenario: &Scenario) -> Vec<String> {
    let report = report(scenario);
    let notes = report.notes.iter().map(|note| format!("({})", note.rule));
    report
        .problems
        .iter()
        .map(|trouble| trouble.rule.clone())
        .chain(notes)
        .collect()
}

/// The same after a consumer with one partition has done something.
fn after(does: impl for<'c, 't> FnOnce(&'c mut Consumer<'t>) -> &'c mut Consumer<'t>) -> Vec<String> {
    found(does(&mut Consumer::join(&mut Scenario::new(), 1)).scenario)
}

const NOTHING: [&str; 0] = [];

fn records(offsets: Range<i64>) -> Vec<u8> {
    batch(
        offsets.start,
        0,
        &(0..offsets.count() as i32)
            .map(|delta| record(delta, b"text"))
            .collect::<Vec<_>>(),
    )
}

/// The producer `shop` writes a record with this timestamp. `place` has its partition and offset, and the first offset there.
fn writes(scenario: &mut Scenario, transaction: Option<&'static str>, time_ms: i64, place: [i64; 3], error: i16) {
    writes_at(scenario, CONTROLLER, (transaction, time_ms), place, error);
}

fn writes_at(
    scenario: &mut Scenario,
    leader: Address,
    (transaction, time_ms): (Option<&'static str>, i64),
    [partition, offset, start]: [i64; 3],
    error: i16,
) {
    scenario.client_id = "shop";
    let line = scenario.connect_to(HOST_2, leader);
    let data = PartitionProduceData::default()
        .with_index(partition as i32)
        .with_records(Some(batch_at_time(time_ms, 0, 0, 1, &record(0, b"text")).into()));
    let topic = TopicProduceData::default()
        .with_name(orders())
        .with_partition_data(vec![data]);
    let request = ProduceRequest::default()
        .with_acks(-1)
        .with_transactional_id(transaction.map(|id| TransactionalId(id.into())));
    scenario.request(line, 9, &request.with_topic_data(vec![topic]));
    let answer = PartitionProduceResponse::default()
        .with_index(partition as i32)
        .with_error_code(error);
    let answer = answer.with_base_offset(offset).with_log_start_offset(start);
    let topic = TopicProduceResponse::default()
        .with_name(orders())
        .with_partition_responses(vec![answer]);
    scenario.respond(line, &ProduceResponse::default().with_responses(vec![topic]));
}

#[test]
fn a_group_is_stuck_if_it_commits_the_same_offset_while_records_wait() {
    let commits = |times, offset| {
        after(|it| {
            it.repeat(times, 5, |it, time| {
                it.fetch(time * 9, records(time * 9..time * 9 + 9), time * 9 + 9)
                    .commit(offset)
            })
        })
    };
    assert_eq!(commits(7, 3), ["group_stuck"]);
    assert_eq!(commits(6, 3), ["(group_stuck)"]);
    let idles = |batches: Vec<u8>, end| {
        after(|it| {
            it.fetch(0, batches, end)
                .repeat(9, 5, |it, _| it.fetch(end, Vec::new(), end).commit(9))
        })
    };
    assert_eq!(idles(records(0..9), 9), NOTHING);
    assert_eq!(
        idles([records(0..9), control_batch(9, 1, &[0; 6])].concat(), 10),
        NOTHING,
        "a marker is no record"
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
        consumer.repeat(times, 2, |it, _| {
            it.fetch_committed_offset(Some(5)).fetch(5, records(5..9), 9)
        })
    }
    assert_eq!(after(|it| starts(it, 3)), ["consumer_restart_loop"]);
    assert_eq!(after(|it| starts(it, 2)), NOTHING);
    assert_eq!(after(|it| starts(it, 3).commit(6)), NOTHING);
    assert_eq!(
        after(|it| it.repeat(5, 2, |it, _| it.fetch_committed_offset(Some(9)).fetch(9, Vec::new(), 9))),
        NOTHING,
        "no record waits"
    );
}

#[test]
fn the_record_without_a_schema_and_its_producer_are_named() {
    let text = |values: [&[u8]; 2]| {
        let mut scenario = Scenario::new();
        let now = scenario.time_ms();
        writes(&mut scenario, None, now, [0, 5, 0], 0);
        let batches = batch(5, 0, &[record(0, values[0]), record(1, values[1])]);
        Consumer::join(&mut scenario, 1).repeat(3, 2, |it, _| {
            it.fetch_committed_offset(Some(5)).fetch(5, batches.clone(), 7)
        });
        report(&scenario).problems[0].text.text.clone()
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
        after(|it| it.repeat(8, 5, |it, _| it.fetch(3, records(3..9), 9).fetch(9, Vec::new(), 9))),
        ["refetch_loop"]
    );
    assert_eq!(
        after(|it| it.repeat(8, 5, |it, _| it.seek_to_end().fetch(3, records(3..9), 9))),
        NOTHING,
        "it means to"
    );
    let recovers = after(|it| {
        it.repeat(8, 5, |it, _| it.fetch(3, records(3..9), 9))
            .repeat(3, 5, |it, _| it.fetch(9, Vec::new(), 9))
    });
    assert_eq!(recovers, NOTHING);
}

#[test]
fn an_offset_that_goes_back_is_a_trouble_if_it_keeps_doing_so() {
    assert_eq!(after(|it| it.commit(9).commit(0).commit(9)), ["(offset_rewind)"]);
    assert_eq!(
        after(|it| it.repeat(3, 1, |it, time| it.commit(100 + time).commit(time))),
        ["offset_rewind"]
    );
}

#[test]
fn a_member_that_does_not_fetch_is_idle() {
    assert_eq!(after(|it| it.discover_brokers(1).heartbeat_after(30)), ["member_idle"]);
    assert_eq!(
        after(|it| it.discover_brokers(1).heartbeat_after(29)),
        ["(member_paused)"]
    );
    assert_eq!(
        after(|it| it.discover_brokers(3).heartbeat_after(30)),
        ["(member_paused)"],
        "the capture may lack the other brokers"
    );
    assert_eq!(
        after(|it| it.discover_brokers(3).fetch(0, records(0..9), 9).heartbeat_after(30)),
        ["member_idle"]
    );
    assert_eq!(
        after(|it| it.fetch(0, records(0..9), 9).repeat(8, 5, |it, time| it.commit(time))),
        NOTHING,
        "it works off its queue"
    );
    assert_eq!(
        after(|it| it
            .repeat(3, 35, |it, time| it.fetch(time, records(time..time + 1), time + 1))
            .heartbeat_after(35)),
        NOTHING,
        "it always takes long"
    );
}

#[test]
fn a_member_without_a_partition_is_a_note() {
    assert_eq!(
        after(|it| it.rejoin(0).heartbeat_after(40)),
        ["(member_without_partition)"]
    );
    assert_eq!(after(|it| it.rejoin(0).heartbeat_after(3)), NOTHING);
}

#[test]
fn a_partition_that_no_member_has_is_a_trouble_if_it_is_written() {
    for (partition, rules) in [(1, &["partition_unassigned"][..]), (0, &[])] {
        let mut scenario = Scenario::new();
        let now = scenario.time_ms();
        writes(&mut scenario, None, now, [partition, 0, 0], 0);
        Consumer::join(&mut scenario, 1).repeat(6, 5, |it, _| it.fetch(1, Vec::new(), 1));
        assert_eq!(found(&scenario), rules);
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
        writes(&mut scenario, None, now, [0, 0, 0], 0);
        assert_eq!(found(&scenario), rules);
    }
    let rebalances = |times, then| {
        after(|it| {
            it.repeat(times, 6, |it, time| it.rejoin(1).commit(time))
                .repeat(then, 5, |it, _| it.fetch(9, Vec::new(), 9))
        })
    };
    assert_eq!(rebalances(8, 0), ["(frequent_rebalances)"], "it gets on");
    assert_eq!(rebalances(5, 0), NOTHING);
    assert_eq!(rebalances(8, 3), NOTHING, "it has come to rest");
    assert_eq!(after(|it| it.repeat(8, 6, |it, _| it.rejoin(1))), ["rebalance_storm"]);
}

#[test]
fn an_open_transaction_holds_back_those_who_read_committed_records() {
    let scene = |reads_committed, times| {
        let mut scenario = Scenario::new();
        let now = scenario.time_ms();
        [20, 21]
            .into_iter()
            .for_each(|offset| writes(&mut scenario, Some("pay-1"), now, [0, offset, 0], 0));
        let mut consumer = Consumer::join(&mut scenario, 1);
        consumer.is_read_committed = reads_committed;
        consumer.last_stable_offset = Some(20);
        consumer.repeat(times, 5, |it, time| {
            it.fetch(if reads_committed { 20 } else { 30 + time }, Vec::new(), 30 + time)
        });
        scenario
    };
    assert_eq!(found(&scene(true, 7)), ["transaction_blocks_consumers"]);
    assert!(
        report(&scene(true, 7)).problems[0]
            .text
            .starts_with("An open transaction of shop (transactional.id pay-1) holds orders-0 at offset 20")
    );
    assert_eq!(found(&scene(true, 6)), ["(transaction_open)"]);
    assert_eq!(found(&scene(false, 7)), ["(transaction_open)"]);
}

#[test]
fn records_with_old_timestamps_are_deleted_unread() {
    let scene = |time_ms: fn(i64) -> i64, start| {
        let mut scenario = Scenario::new();
        let time_ms = time_ms(scenario.time_ms());
        writes(&mut scenario, None, time_ms, [0, 0, 0], 0);
        Consumer::join(&mut scenario, 1)
            .fetch_committed_offset(None)
            .fetch_with_log_start(start, start, Vec::new(), 1);
        found(&scenario)
    };
    assert_eq!(scene(|now| now / 1000, 1), ["records_expired"]);
    assert_eq!(scene(|now| now / 1000, 0), ["(timestamp_in_seconds)"]);
    assert_eq!(scene(|now| now, 1), ["(records_missed)"]);
    assert_eq!(scene(|now| now / 2, 0), NOTHING);
}

#[test]
fn records_that_are_refused_do_not_count_as_written() {
    let mut scenario = Scenario::new();
    [0, 6, 6, 0]
        .into_iter()
        .for_each(|error| writes(&mut scenario, None, 0, [0, 0, 0], error));
    let report = report(&scenario);
    assert_eq!(
        (
            report.capture.records_produced,
            &*first_cell(&scenario, "topics", "Records produced")
        ),
        (2, "2")
    );
}

const TOPIC_ID: Uuid = Uuid::from_u128(1 << 100);

fn ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// After some seconds, a client is told that these of three replicas are in sync. All brokers are running.
fn is_told(scenario: &mut Scenario, seconds: i64, in_sync: &[i32]) {
    scenario.pause(seconds * 1000);
    let line = scenario.connect(HOST_2);
    let partition = MetadataResponsePartition::default()
        .with_replica_nodes(ids(&[1, 2, 3]))
        .with_isr_nodes(ids(in_sync));
    let topic = MetadataResponseTopic::default()
        .with_name(Some(orders()))
        .with_topic_id(TOPIC_ID)
        .with_partitions(vec![partition]);
    let broker = |id: BrokerId| MetadataResponseBroker::default().with_node_id(id).with_port(id.0);
    scenario.request(line, 12, &MetadataRequest::default());
    scenario.respond(
        line,
        &MetadataResponse::default()
            .with_topics(vec![topic])
            .with_brokers(ids(&[1, 2, 3]).into_iter().map(broker).collect()),
    );
}

#[test]
fn a_replica_that_leaves_the_isr_has_to_return() {
    let told = |all: &[(i64, &[i32])]| {
        let mut scenario = Scenario::new();
        all.iter()
            .for_each(|(seconds, in_sync)| is_told(&mut scenario, *seconds, in_sync));
        found(&scenario)
    };
    assert_eq!(
        told(&[(0, &[1, 2, 3]), (1, &[1, 2]), (30, &[1, 2])]),
        ["replica_out_of_sync"]
    );
    assert_eq!(
        told(&[(0, &[1, 2, 3]), (1, &[1, 2]), (29, &[1, 2])]),
        ["(replica_not_in_sync)"]
    );
    assert_eq!(
        told(&[(0, &[1, 2]), (30, &[1, 2])]),
        ["(replica_not_in_sync)"],
        "it may be a new one"
    );
    assert_eq!(
        told(&[(0, &[1, 2, 3]), (1, &[1, 2]), (30, &[1, 2]), (1, &[1, 2, 3])]),
        NOTHING
    );
}

#[test]
fn a_follower_that_its_leader_removes_has_been_behind_for_long() {
    let mut scenario = Scenario::new();
    is_told(&mut scenario, 0, &[1, 2, 3]);
    for (in_sync, rules) in [(&[1, 2][..], &["replica_out_of_sync"][..]), (&[1, 2, 3], &[])] {
        let line = scenario.connect(HOST_2);
        let topic = TopicData::default()
            .with_topic_id(TOPIC_ID)
            .with_partitions(vec![PartitionData::default().with_isr(ids(in_sync))]);
        scenario.request(line, 2, &AlterPartitionRequest::default());
        scenario.respond(line, &AlterPartitionResponse::default().with_topics(vec![topic]));
        assert_eq!(found(&scenario), rules);
    }
}

#[test]
fn a_partition_that_ends_before_what_was_read_has_lost_records() {
    assert_eq!(
        after(|it| it.fetch(0, records(0..9), 9).fetch(4, Vec::new(), 4)),
        ["log_truncated"]
    );
    assert_eq!(
        after(|it| it.fetch(0, records(0..9), 9).fetch(9, Vec::new(), 4)),
        NOTHING,
        "a new leader learns its end"
    );
    assert_eq!(
        after(|it| it.fetch(0, records(0..9), 9).fetch(0, Vec::new(), 0)),
        NOTHING,
        "the topic is a new one"
    );
}

#[test]
fn a_new_leader_that_gives_an_offset_again_has_lost_records() {
    for (leader, rules) in [(CONTROLLER_2, &["log_truncated"][..]), (CONTROLLER, &[])] {
        let mut scenario = Scenario::new();
        writes(&mut scenario, None, 0, [0, 100, 0], 0);
        scenario.pause(2000);
        writes_at(&mut scenario, leader, (None, 0), [0, 30, 0], 0);
        assert_eq!(found(&scenario), rules);
    }
}

#[test]
fn a_wrong_checksum_at_which_a_consumer_stands_is_named() {
    let mut scenario = Scenario::new();
    let mut batches = records(5..9);
    *batches.last_mut().expect("it has bytes") ^= 1;
    Consumer::join(&mut scenario, 1).repeat(3, 2, |it, _| {
        it.fetch_committed_offset(Some(5)).fetch(5, batches.clone(), 9)
    });
    assert!(
        report(&scenario).problems[0]
            .text
            .ends_with("The batch at offset 5 has a wrong checksum")
    );
}

#[test]
fn a_group_that_fetches_and_no_longer_commits_is_stuck() {
    let fetches = |commits| {
        after(|it| {
            it.repeat(12, 5, |it, time| {
                it.fetch(time, records(time..time + 1), time + 1);
                if time < commits { it.commit(time + 1) } else { it }
            })
        })
    };
    assert_eq!(fetches(3), ["commits_stopped"]);
    assert_eq!(
        [0, 1, 12].map(fetches),
        [NOTHING; 3],
        "it may commit never, rarely, or always"
    );
}

#[test]
fn a_group_that_commits_ever_further_behind_falls_behind() {
    let handles = |each| {
        after(|it| {
            it.repeat(8, 5, |it, time| {
                it.fetch(time * 9, records(time * 9..time * 9 + 9), time * 9 + 9)
                    .commit((time + 1) * each)
            })
        })
    };
    assert_eq!(handles(2), ["backlog_growing"]);
    assert_eq!(handles(9), NOTHING);
}

#[test]
fn a_group_whose_last_consumer_has_died_is_a_trouble_if_records_are_written() {
    for (by, rules) in [(Side::A, &["group_abandoned"][..]), (Side::B, &[])] {
        let mut scenario = Scenario::new();
        Consumer::join(&mut scenario, 1)
            .fetch(0, records(0..9), 9)
            .close(by)
            .scenario
            .pause(45_000);
        writes(&mut scenario, None, 0, [0, 9, 0], 0);
        assert_eq!(found(&scenario), rules);
    }
}
