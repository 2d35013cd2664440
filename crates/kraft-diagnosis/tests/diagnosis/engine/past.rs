//! Appends healthy traffic to faults. Their entries must stay, with their state.

use expect_test::expect;
use kafka_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use kafka_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse};
use kraft_net::Side;
use kraft_report::Verdict;
use kraft_testing::consumer::Consumer;
use kraft_testing::reports::{report, verbose};
use kraft_testing::scenario::{ConnectionHandle, HOST_2, Scenario};
use kraft_testing::scenes::clients::{produce_request, produce_response};
use kraft_testing::scenes::messages::{accepted, heartbeat, registration, rejected, unfenced};
use kraft_testing::scenes::progress::{TOPIC_ID, append, ids, records, reported_rules};

const NOT_ENOUGH_REPLICAS: i16 = 19;

/// The problems, the warnings and the resolved entries, each with its state and the lengths of its periods.
fn entries(scenario: &Scenario) -> String {
    let report = report(scenario);
    let sections = [
        ("problem", report.problems),
        ("warning", report.warnings),
        ("resolved", report.resolved),
    ];
    let mut lines = Vec::new();
    for (section, entries) in sections {
        for entry in entries {
            assert!(!entry.ongoing, "{}", entry.text);
            let lengths = entry.periods.iter().map(|[first, last]| (*last - *first).as_secs_f64());
            let seconds = Vec::from_iter(lengths);
            lines.push(format!("{section}, {}, {seconds:.0?} s: {}", entry.state, entry.text));
        }
    }
    lines.join("\n")
}

/// Lets a consumer work from `offset` on. Returns the entries after a minute, which must be the same after an hour.
fn entries_after_recovery(consumer: &mut Consumer, offset: i64) -> String {
    let soon = entries(consumer.consume(offset..offset + 12).scenario);
    let late = entries(consumer.consume(offset + 12..offset + 720).scenario);
    assert_eq!(soon, late);
    late
}

/// A consumer that has committed three records.
fn working(scenario: &mut Scenario) -> Consumer<'_> {
    let mut consumer = Consumer::join(scenario, 1);
    consumer.consume(0..3);
    consumer
}

/// Fetches 20 records from `offset` on, and commits none.
fn fetch_without_commits(consumer: &mut Consumer, offset: i64) {
    consumer.repeat(20, 5, |consumer, round| consumer.fetch_record(offset + round));
}

#[test]
fn a_group_that_was_stuck_stays_a_warning() {
    let mut scenario = Scenario::new();
    let mut consumer = working(&mut scenario);
    consumer.fetch(3, records(3..9), 9);
    consumer.repeat(20, 5, |consumer, _| consumer.fetch(9, Vec::new(), 9).commit(3));
    assert_eq!(reported_rules(consumer.scenario), ["group_stuck"]);
    expect!["warning, ended, [95] s: Group billing is stuck at offset 3 of orders-0, with 7 records waiting: worker has kept committing this offset for 95 s"].assert_eq(&entries_after_recovery(&mut consumer, 9));
}

#[test]
fn a_stall_that_a_restart_ends_stays_a_warning() {
    let mut scenario = Scenario::new();
    let mut consumer = working(&mut scenario);
    fetch_without_commits(&mut consumer, 3);
    assert_eq!(reported_rules(consumer.scenario), ["commits_stopped"]);
    consumer.close(Side::A);

    let mut next = Consumer::join(&mut scenario, 1);
    next.fetch_committed_offset(Some(3)).fetch(3, records(3..23), 23);
    expect!["warning, ended, [95] s: Group billing is stuck at offset 3 of orders-0, with 20 records waiting: worker fetches, but has not committed for 95 s"].assert_eq(&entries_after_recovery(&mut next, 23));
}

#[test]
fn one_stall_does_not_excuse_the_next() {
    let mut scenario = Scenario::new();
    let mut consumer = working(&mut scenario);
    fetch_without_commits(&mut consumer, 3);
    consumer.consume(23..200);
    fetch_without_commits(&mut consumer, 200);
    assert_eq!(
        reported_rules(consumer.scenario),
        ["commits_stopped", "[commits_stopped]"]
    );
    expect!["warning, ended, [100, 100] s: Group billing is stuck at offset 3 of orders-0, with 21 records waiting: worker fetches, but has not committed for 100 s"].assert_eq(&entries_after_recovery(&mut consumer, 220));
}

#[test]
fn the_time_without_a_consumer_stays_a_warning() {
    let mut scenario = Scenario::new();
    working(&mut scenario).consume(3..90).close(Side::A);
    scenario.pause(120_000);
    append(&mut scenario, 90);
    assert_eq!(reported_rules(&scenario), ["group_abandoned"]);
    expect![
        "warning, ended, [120] s: Group billing had no consumer for 120 s after worker disconnected without \
        leaving, while records were produced to orders-0"
    ]
    .assert_eq(&entries_after_recovery(&mut Consumer::join(&mut scenario, 1), 90));
}

#[test]
fn a_stall_that_recurs_does_not_become_the_pace_of_its_group() {
    let mut scenario = Scenario::new();
    let mut consumer = working(&mut scenario);
    fetch_without_commits(consumer.consume(3..20), 20);
    fetch_without_commits(consumer.consume(40..50), 50);
    assert_eq!(reported_rules(&scenario), ["commits_stopped", "[commits_stopped]"]);
}

#[test]
fn a_rare_record_may_wait_for_the_next_commit_of_a_timer() {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    for (offset, waiting_rounds) in (0..).zip([1, 1, 1, 11, 1]) {
        consumer.repeat(12 - waiting_rounds, 5, |it, _| it.fetch(offset, Vec::new(), offset));
        consumer.fetch_record(offset);
        consumer.repeat(waiting_rounds, 5, |it, _| it.fetch(offset + 1, Vec::new(), offset + 1));
        consumer.commit(offset + 1);
    }
    assert_eq!(entries(&scenario), "");
}

#[test]
fn a_consumer_that_has_exited_early_was_a_batch_job_unless_the_next_one_keeps_running() {
    let mut scenario = Scenario::new();
    working(&mut scenario).close(Side::A);
    scenario.pause(120_000);
    append(&mut scenario, 3);
    let mut next = Consumer::join(&mut scenario, 1);
    assert!(report(next.consume(3..20).scenario).resolved[0].pause);
    assert_eq!(reported_rules(next.consume(20..90).scenario), ["[group_abandoned]"]);
}

#[test]
fn a_hanging_transaction_stays_a_warning() {
    let mut scenario = Scenario::new();
    let mut consumer = working(&mut scenario);
    consumer.is_read_committed = true;
    consumer.last_stable_offset = Some(3);
    consumer.repeat(20, 5, |consumer, _| consumer.fetch(3, Vec::new(), 4));
    assert_eq!(reported_rules(consumer.scenario), ["transaction_open"]);
    consumer.last_stable_offset = None;
    expect!["warning, ended, [100] s: An open transaction blocked orders-0 at offset 3 for at least 95 s: consumers with read_committed had to wait for it to end"].assert_eq(&entries_after_recovery(&mut consumer, 3));
}

#[test]
fn a_pause_that_may_be_intended_is_resolved_and_counted_in_the_headline() {
    let mut scenario = Scenario::new();
    let mut consumer = working(&mut scenario);
    consumer.repeat(36, 5, |consumer, _| consumer);
    assert_eq!(reported_rules(consumer.scenario), ["[member_idle]"]);
    expect!["resolved, ended, [185] s: Consumer worker sends heartbeats to group billing, but the capture has no Fetch from it for 185 s"].assert_eq(&entries_after_recovery(&mut consumer, 3));

    let report = report(&scenario);
    for text in [report.to_string(), verbose(&report)] {
        assert_eq!(
            text.lines().next(),
            Some("No problems detected. 1 pause is listed as resolved.")
        );
    }
}

#[test]
fn the_retries_at_a_poison_pill_stay_a_warning() {
    let mut scenario = Scenario::new();
    let mut consumer = working(&mut scenario);
    consumer.repeat(20, 2, |consumer, _| consumer.fetch_record(3));
    assert_eq!(reported_rules(consumer.scenario), ["refetch_loop"]);
    assert_eq!(reported_rules(consumer.consume(4..720).scenario), ["[redelivered]"]);
}

/// A broker gets NOT_CONTROLLER for some seconds, stays fenced for some more, and then runs for ten minutes.
fn start_broker(seconds_rejected: u32, seconds_fenced: u32) -> Scenario {
    const NOT_CONTROLLER: i16 = 41;
    const EPOCH: i64 = 9000;

    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_2);
    for _ in 0..seconds_rejected {
        scenario.request(connection, 4, &registration(1));
        scenario.respond(connection, &rejected(NOT_CONTROLLER));
        scenario.pause(1000);
    }
    scenario.request(connection, 4, &registration(1));
    scenario.respond(connection, &accepted(EPOCH));
    for second in 0..seconds_fenced + 600 {
        scenario.request(connection, 1, &heartbeat(1, EPOCH));
        scenario.respond(connection, &unfenced().with_is_fenced(second < seconds_fenced));
        scenario.pause(1000);
    }
    scenario
}

#[test]
fn a_start_that_was_held_up_stays_a_warning() {
    assert_eq!(entries(&start_broker(3, 25)), "");
    expect!["warning, ended, [49] s: Broker 1 cannot register: it has tried 50 times in 49 s, and the last error was NOT_CONTROLLER (41)"].assert_eq(&entries(&start_broker(50, 0)));
    expect!["warning, ended, [89] s: Broker 1 has registered, but has not been unfenced for 89 s"]
        .assert_eq(&entries(&start_broker(0, 90)));
}

#[test]
fn an_isr_that_was_short_for_long_stays_a_warning() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_2);
    for in_sync in [&[1][..], &[1, 2]] {
        let partition = PartitionData::default().with_isr(ids(in_sync));
        let topic = TopicData::default()
            .with_topic_id(TOPIC_ID)
            .with_partitions(vec![partition]);
        scenario.pause(90_000);
        scenario.request(connection, 2, &AlterPartitionRequest::default());
        scenario.respond(connection, &AlterPartitionResponse::default().with_topics(vec![topic]));
    }
    expect![
        "warning, ended, [90] s: The in-sync replicas (ISR) of AAAAEAAAAAAAAAAAAAAAAA-0 shrank to 1 replica, and \
        did not recover for 90 s"
    ]
    .assert_eq(&entries(&scenario));
}

/// A producer with one connection.
pub(super) struct Producer {
    pub(super) scenario: Scenario,
    pub(super) connection: ConnectionHandle,
    next_offset: i64,
}

impl Producer {
    /// A producer that has worked for ten seconds.
    pub(super) fn new() -> Producer {
        let mut scenario = Scenario::new();
        scenario.client_id = "shop";
        let connection = scenario.connect(HOST_2);
        let mut producer = Producer {
            scenario,
            connection,
            next_offset: 0,
        };
        producer.work(10);
        producer
    }

    /// Sends `count` requests, each a second after the previous response.
    pub(super) fn send(&mut self, count: u32, error: i16, latency_ms: i64) -> &mut Producer {
        for _ in 0..count {
            self.scenario.pause(1000);
            self.scenario.request(self.connection, 9, &produce_request());
            self.scenario.pause(latency_ms);
            let mut response = produce_response(error, None);
            response.responses[0].partition_responses[0].base_offset = self.next_offset;
            self.next_offset += i64::from(error == 0);
            self.scenario.respond(self.connection, &response);
        }
        self
    }

    pub(super) fn work(&mut self, seconds: u32) -> &mut Producer {
        self.send(seconds, 0, 0)
    }

    pub(super) fn fail(&mut self, seconds: u32) -> &mut Producer {
        self.send(seconds, NOT_ENOUGH_REPLICAS, 0)
    }
}

#[test]
fn only_short_retriable_errors_fade() {
    let verdict = |seconds| report(&Producer::new().fail(seconds).work(3600).scenario).verdict;
    assert_eq!([15, 25].map(verdict), [Verdict::Ok, Verdict::Warnings]);
}

#[test]
fn late_responses_stay_a_warning() {
    expect!["warning, ended, [259] s: Requests to [::]:9093 are slow: responses take up to 25.0 s (Produce from shop)"]
        .assert_eq(&entries(&Producer::new().send(10, 0, 25_000).work(3600).scenario));
}

#[test]
fn outages_that_are_far_apart_keep_their_own_times() {
    let mut producer = Producer::new();
    producer.fail(2).work(600).fail(60).work(600);
    expect!["warning, ended, [59] s: Client shop got NOT_ENOUGH_REPLICAS (19) in the Produce response for orders-0 (60 times in 59 s)"].assert_eq(&entries(&producer.scenario));
    producer.fail(40).work(600);
    expect!["warning, ended, [59, 39] s: Client shop got NOT_ENOUGH_REPLICAS (19) in the Produce response for orders-0 (repeatedly)"].assert_eq(&entries(&producer.scenario));
}
