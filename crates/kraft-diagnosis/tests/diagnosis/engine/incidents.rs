//! Tests that each incident is told by itself, with its own times and its state.

use expect_test::expect;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use kraft_diagnosis::{Circumstance, EntryState};
use kraft_report::{Report, Verdict};
use kraft_testing::recordings::{alarms, only_alarm};
use kraft_testing::reports::report;
use kraft_testing::scenario::HOST_2;
use kraft_testing::scenes::clients::exchange_metadata;

use super::past::Producer;

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const INVALID_PRODUCER_EPOCH: i16 = 47;

/// The text of the problems and warnings.
fn entries(report: &Report) -> String {
    let text = report.to_string();
    let blocks = text.split("\n\n").skip(1).take(alarms(report).count());
    Vec::from_iter(blocks).join("\n")
}

impl Producer {
    /// Goes on as another client, on a new connection to the same server.
    fn switch_to(&mut self, client_id: &'static str) -> &mut Producer {
        self.scenario.client_id = client_id;
        self.connection = self.scenario.connect(HOST_2);
        self
    }
}

#[test]
fn a_quiet_gap_separates_periods() {
    let periods = |gap| {
        let report = report(&Producer::new().fail(30).work(gap).fail(25).work(60).scenario);
        only_alarm(&report).periods.len()
    };
    assert_eq!([10, 20].map(periods), [1, 2]);
}

#[test]
fn an_ongoing_failure_does_not_hide_an_earlier_one() {
    expect![[r#"
        Problem 1, ongoing: shop cannot produce to orders-0: it has too few in-sync replicas (ISR).
          Seen     Client shop got NOT_ENOUGH_REPLICAS (19) in the Produce response for orders-0 (25 times in 24 s).
          When     22:15:01 to 22:15:25 (24 s)
          Fix      Start the brokers that are down. If none is, min.insync.replicas may exceed the replication factor. Lowering it risks data loss.
          Packets  frame.number in {202, 250}  (rule not_enough_replicas)
        Warning 1, ended: shop cannot produce to orders-0: it has too few in-sync replicas (ISR).
          Seen     Client shop got NOT_ENOUGH_REPLICAS (19) in the Produce response for orders-0 (30 times in 29 s).
          When     22:13:31 to 22:14:00 (29 s)
          Fix      Start the brokers that are down. If none is, min.insync.replicas may exceed the replication factor. Lowering it risks data loss.
          Packets  frame.number in {22, 80}  (rule not_enough_replicas)"#]].assert_eq(&entries(&report(&Producer::new().fail(30).work(60).fail(25).scenario)));
}

#[test]
fn short_failures_add_up_and_keep_their_count_beyond_the_limit_of_periods() {
    for (times, periods) in [(8, 8), (9, 1)] {
        let mut producer = Producer::new();
        for _ in 0..times {
            producer.fail(8).work(52);
        }
        let report = report(&producer.scenario);
        let entry = only_alarm(&report);
        assert_eq!(
            report.to_string().contains("on and off from "),
            periods == 1,
            "{report}"
        );
        assert_eq!(
            (entry.periods.len(), entry.count),
            (periods, Some(8 * times)),
            "{report}"
        );
    }
}

#[test]
fn an_outage_after_many_blips_has_its_own_times() {
    let mut producer = Producer::new();
    for _ in 0..12 {
        producer.fail(1).work(100);
    }
    let report = report(&producer.fail(30).work(60).scenario);
    assert_eq!(only_alarm(&report).count, Some(30), "{report}");
}

#[test]
fn damage_has_its_periods_and_does_not_swallow_a_later_incident() {
    let mut producer = Producer::new();
    producer.send(2, INVALID_PRODUCER_EPOCH, 0).work(30);
    producer.send(8, 0, 3000).work(30);
    producer.send(1, INVALID_PRODUCER_EPOCH, 0).work(60);
    expect![[r#"
        Problem 1, last seen: Client shop got INVALID_PRODUCER_EPOCH (47) repeatedly when it tried to produce to partition orders-0: the producer has an old epoch.
          When     22:13:31 to 22:13:32 (1 s), 22:15:05, 3 times
          Packets  frame.number in {22, 162}  (rule request_failed)
        Warning 1, ended: Requests to [::]:9093 are slow: responses take up to 3.0 s (Produce from shop).
          When     22:14:03 to 22:14:34 (31 s), 8 times
          Fix      Check that broker's log and request metrics.
          Packets  frame.number in {86, 100}  (rule slow_responses)"#]].assert_eq(&entries(&report(&producer.scenario)));
}

#[test]
fn a_slow_server_is_one_entry_for_all_clients_with_the_numbers_of_its_period() {
    let mut producer = Producer::new();
    producer.send(1, 0, 9000).work(120);
    producer
        .send(4, 0, 3000)
        .switch_to("till")
        .send(1, 0, 6000)
        .send(3, 0, 2500)
        .work(60);
    expect![[r#"
        Warning 1, ended: Requests to [::]:9093 are slow: responses take up to 6.0 s (Produce from till).
          Affected  e.g. till (::2) and shop (::2)
          When      22:15:41 to 22:16:13 (32 s), 8 times
          Fix       The latency breakdown (--table latency) shows where the time goes.
          Packets   frame.number in {264, 278}  (rule slow_responses)"#]]
    .assert_eq(&entries(&report(&producer.scenario)));
}

#[test]
fn an_error_is_only_a_warning_once_its_client_has_moved_on() {
    let report_if_working = |client_id| {
        let mut producer = Producer::new();
        exchange_metadata(&mut producer.scenario, producer.connection, TOPIC_AUTHORIZATION_FAILED);
        producer.switch_to(client_id);
        for _ in 0..60 {
            producer.scenario.pause(1000);
            producer
                .scenario
                .request(producer.connection, 12, &FetchRequest::default());
            producer
                .scenario
                .respond(producer.connection, &FetchResponse::default());
        }
        report(&producer.scenario)
    };
    let moved_on = report_if_working("shop");
    assert_eq!(moved_on.verdict, Verdict::Warnings, "{moved_on}");
    assert_eq!(only_alarm(&moved_on).state, EntryState::LastSeen);
    assert_eq!(only_alarm(&moved_on).circumstances, [Circumstance::NotRepeated]);
    assert_eq!(report_if_working("another").verdict, Verdict::Problems);
}

#[test]
fn slowness_goes_on_between_two_slow_responses_although_others_are_served() {
    let state_after = |seconds| {
        let mut producer = Producer::new();
        producer.send(4, 0, 25_000).switch_to("till").work(seconds);
        report(&producer.scenario).problems[0].state
    };
    assert_eq!([14, 20].map(state_after), [EntryState::Ongoing, EntryState::LastSeen]);
}

#[test]
fn a_long_failure_does_not_hide_short_ones_that_still_recur() {
    let mut producer = Producer::new();
    producer.fail(40);
    for _ in 0..3 {
        producer.work(48).fail(12);
    }
    let report = report(&producer.work(5).scenario);
    let entry = only_alarm(&report);
    assert_eq!((entry.state, entry.periods.len()), (EntryState::Ongoing, 4), "{report}");
}
