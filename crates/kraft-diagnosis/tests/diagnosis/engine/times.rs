//! Tests the states, times and counts of entries against recordings whose faults were planted at known times.

use expect_test::expect;
use kraft_diagnosis::EntryState;
use kraft_protocol::util::Timestamp;
use kraft_report::{Entry, Report};
use kraft_testing::frames::frames_in;
use kraft_testing::recordings::{alarms, only_alarm, read_capture, report_of_case, report_of_frames};
use kraft_testing::reports::report;
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::clients::{connect_client, exchange_produce};

fn report_of(name: &str) -> Report {
    report_of_frames(&frames_in(&read_capture(format!("captures/{name}.pcap.zst"))))
}

/// The state, the periods and the headline of each problem and warning.
fn summary(name: &str) -> String {
    let clock = |time: Timestamp| {
        let (hour, minute, second) = time.date_time().to_hms();
        format!("{hour:02}:{minute:02}:{second:02}")
    };
    let line = |entry: &Entry| {
        let periods = Vec::from_iter(entry.periods.iter().map(|period| period.map(clock).join(" to ")));
        format!("{}, {}: {}\n", entry.state, periods.join(", "), entry.headline())
    };
    alarms(&report_of(&format!("operations/{name}"))).map(line).collect()
}

/// The outcome and the number of attempts in each row of failed connections to `server`.
fn failed_connections(name: &str, server: &str) -> Vec<String> {
    let report = report_of(&format!("operations/{name}"));
    let rows = report.tables["failed_connections"].iter();
    rows.filter(|row| row["address"] == server)
        .map(|row| format!("{} {}", row["state"], row["attempts"]))
        .collect()
}

#[test]
fn a_hang_that_is_over_is_not_ongoing_and_hides_no_later_outage() {
    expect![[r#"
        ongoing, 22:41:11 to 22:41:34: 10.83.0.2:9092 refuses connections from clients, so they cannot reach broker 2
        last seen, 22:40:39 to 22:40:49: Broker 2 on 10.83.0.2:9092 did not respond to one ApiVersions request in time, although TCP acknowledged it
        last seen, 22:40:49 to 22:40:49: The broker rejected 3 records from fraud-changes-api for topic fraud.changes with NOT_LEADER_OR_FOLLOWER (6), and the capture shows no retry. The reason: the broker is not its leader. The loss is in fraud.changes-1. The producer was told, so the application may have handled it
        last seen, 22:40:52 to 22:40:52: Partition reviews.metrics-2 has lost records: it had reached offset 58, and then ended at 57. That includes 1 acknowledged record from the capture
    "#]].assert_eq(&summary("hang-is-over"));
}

#[test]
fn the_retransmissions_after_a_repair_do_not_keep_packet_loss_ongoing() {
    expect![[r#"
        ongoing, 22:39:15 to 22:39:22: Requests to broker 2 on 10.83.0.2:9092 are slow: responses take up to 2.8 s (ApiVersions from payments-changes-ledger)
        ended, 22:38:25 to 22:38:54: 10.83.132.156 cannot connect to broker 2 on 10.83.0.2:9092: it retried an unanswered SYN repeatedly
    "#]].assert_eq(&summary("loss-is-over"));
}

#[test]
fn a_server_that_stays_down_is_down_until_the_end() {
    let report = report_of_case("clients-broker-cut-off");
    let outage = &report.problems[0];
    assert_eq!(
        (outage.state, Some(outage.last_time)),
        (EntryState::Ongoing, report.capture.end)
    );
}

#[test]
fn a_single_error_is_not_ongoing() {
    const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

    let state_after = |errors| {
        let mut scenario = Scenario::new();
        let connection = connect_client(&mut scenario, "shop");
        for _ in 0..errors {
            scenario.pause(1000);
            exchange_produce(&mut scenario, connection, TOPIC_AUTHORIZATION_FAILED, None, 0);
        }
        report(&scenario).problems[0].state
    };
    assert_eq!([1, 2].map(state_after), [EntryState::LastSeen, EntryState::Ongoing]);
}

#[test]
fn a_missing_topic_is_one_entry_from_its_first_error() {
    expect![[r#"
        last seen, 05:38:50 to 05:38:50: The broker rejected 3 records from ads-commands-api for topic ads.commands with UNKNOWN_TOPIC_OR_PARTITION (3), and the capture shows no retry. The reason: the broker does not know this topic or partition. The loss is in ads.commands-2. The producer was told, so the application may have handled it
        ended, 05:39:20 to 05:39:32: Topic ads.commands does not exist, but ads-commands-api requests it
    "#]].assert_eq(&summary("topic-is-missing"));
}

#[test]
fn the_waits_during_an_outage_are_no_slowness() {
    expect![[r#"
        ended, 22:38:18 to 22:38:55: Broker 2 on 10.83.0.2:9092 does not respond to clients, so they cannot reach a broker
        ended, 22:39:10 to 22:39:51: Requests to broker 2 on 10.83.0.2:9092 are slow: responses take up to 3.1 s (Produce from payments-changes-ledger)
    "#]].assert_eq(&summary("cut-then-stutter"));
}

#[test]
fn a_long_poll_is_no_delay() {
    expect![[r#"
        ended, 05:40:03 to 05:40:42: Requests to broker 2 on 10.83.0.2:9092 are slow: responses take up to 3.2 s (Produce from ads-created-api)
    "#]].assert_eq(&summary("long-poll-is-no-delay"));
}

#[test]
fn a_throttle_is_neither_slowness_nor_a_hang() {
    let report = report_of("operations/throttle-is-no-delay");
    let entry = only_alarm(&report);
    assert_eq!((&*entry.rule, entry.related.len()), ("quota_exceeded", 0));
}

#[test]
fn the_requests_of_all_apis_make_one_hang() {
    expect![[r#"
        last seen, 22:40:49 to 22:40:49: The broker rejected 3 records from fraud-changes-api for topic fraud.changes with NOT_LEADER_OR_FOLLOWER (6), and the capture shows no retry. The reason: the broker is not its leader. The loss is in fraud.changes-1. The producer was told, so the application may have handled it
        last seen, 22:40:08 to 22:40:49: Broker 2 on 10.83.0.2:9092 does not respond to requests in time, although TCP acknowledges them
    "#]].assert_eq(&summary("everything-hangs"));
    assert_eq!(report_of("operations/everything-hangs").warnings[0].count, Some(11));
}

#[test]
fn each_outcome_of_failed_connections_has_its_own_count() {
    assert_eq!(
        failed_connections("closed-and-refused", "10.83.0.3:9092"),
        ["closed 2", "refused 7"]
    );
    assert_eq!(
        failed_connections("refused-and-unanswered", "10.83.0.2:9092"),
        ["refused 80", "no response 2"]
    );
}

#[test]
fn a_restarted_broker_has_one_row() {
    let report = report_of("operations/restarted-broker");
    let states = Vec::from_iter(
        report.tables["brokers"]
            .iter()
            .map(|row| format!("{} {}", row["broker"], row["state"])),
    );
    assert_eq!(states, ["2 running", "3 shutting down"]);
}

#[test]
fn two_brokers_with_one_id_are_not_counted_as_one_broker() {
    let text = report_of_case("problem-duplicate-id").to_string();
    assert!(text.contains("1 broker id and 1 controller seen"), "{text}");
}
