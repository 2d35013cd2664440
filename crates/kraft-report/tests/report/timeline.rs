//! Tests the report's data for charts: lanes, intervals, and the messages that are evidence of a problem.

use kraft_capture::report_from;
use kraft_report::{Entry, LaneState, Report};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::corpus::{all_captures, in_parallel, regression_captures};
use kraft_testing::files::in_repository;
use kraft_testing::produce_v3::{request, response};

fn report(name: &str) -> Report {
    kraft_capture::report(in_repository(format!("captures/{name}.pcap")))
        .expect("the bundled capture should be readable")
}

fn lanes(report: &Report) -> Vec<(&str, Vec<LaneState>)> {
    report
        .timeline
        .lanes
        .iter()
        .map(|lane| (&*lane.name, lane.phases.iter().map(|period| period.state).collect()))
        .collect()
}

/// Formats the evidence of an entry, one message per line.
fn proof(entry: &Entry) -> String {
    let mut lines = String::new();
    for item in &entry.proof {
        let arrow = if item.is_from_client == Some(true) { "->" } else { "<-" };
        let [client, server] = [&item.client, &item.server].map(|party| party.as_deref().unwrap_or("?"));
        lines += &format!("{} {client} {arrow} {server} {}\n", item.frame, item.text);
    }
    lines
}

#[test]
fn a_leader_that_was_killed_does_not_lead_until_the_next_one_does() {
    use LaneState::*;
    let report = report("faults/failover-kafka-4.4");
    let [old, _, new, broker] = &lanes(&report)[..] else {
        panic!("{:?}", lanes(&report))
    };
    assert_eq!(*old, ("Controller 3000", vec![Follower, Candidate, Leader, Follower]));
    assert_eq!(*new, ("Controller 3002", vec![Follower, Candidate, Leader, Resigned]));
    assert!(
        broker.1.starts_with(&[Registering, Fenced, Running]) && broker.1.ends_with(&[Gone]),
        "{broker:?}"
    );
    let [old, new] = [0, 2].map(|lane| report.timeline.lanes[lane].phases[2]);
    assert!(
        (1.5..2.5).contains(&(new.start - old.end).as_secs_f64()),
        "{old:?} {new:?}"
    );
}

#[test]
fn a_leader_without_a_majority_resigns() {
    assert!(
        lanes(&report("faults/problem-no-majority"))[0]
            .1
            .ends_with(&[LaneState::Leader, LaneState::Resigned])
    );
}

#[test]
fn a_problem_that_names_the_address_of_a_controller_is_in_its_lane() {
    let lane = &report("faults/problem-controller-down").timeline.lanes[0];
    assert!(lane.name == "Controller 3000" && lane.resolved == [0], "{lane:?}");
}

#[test]
fn two_brokers_with_one_id_have_a_lane_each_and_both_are_in_the_proof() {
    let report = report("faults/problem-duplicate-id");
    assert_eq!(
        lanes(&report)[2],
        ("Broker 1 at 127.0.0.1:19094", vec![LaneState::Rejected])
    );
    assert_eq!(
        report
            .timeline
            .lanes
            .iter()
            .map(|lane| lane.problems.len())
            .collect::<Vec<_>>(),
        [0, 1, 1]
    );
    expect_test::expect![[r#"
        95 broker 1 at 127.0.0.1:19092 -> 127.0.0.1:9093 BrokerHeartbeat v1 request
        96 broker 1 at 127.0.0.1:19092 <- 127.0.0.1:9093 BrokerHeartbeat v1 response
        122 broker 1 at 127.0.0.1:19094 -> 127.0.0.1:9093 BrokerRegistration v4 request
        123 broker 1 at 127.0.0.1:19094 <- 127.0.0.1:9093 BrokerRegistration v4 response: DUPLICATE_BROKER_REGISTRATION (101)
    "#]].assert_eq(&proof(&report.problems[0]));
}

#[test]
fn a_stuck_group_has_its_problem_its_lag_and_the_waiting_records() {
    let report = report("faults/report-poison-pill");
    let lane = report.timeline.lanes.last().expect("groups come last");
    assert_eq!(
        lanes(&report).last(),
        Some(&("Group pill", vec![LaneState::Rebalancing, LaneState::Stable]))
    );
    assert_eq!(lane.problems, [0]);
    // As in the table, the lag is unknown once the consumer's last log end is outdated.
    assert_eq!(
        report.timeline.lags[0].lag,
        [&[None; 12][..], &[Some(64); 6], &[None; 46]].concat()
    );
    expect_test::expect![[r#"
        56 consumer-pill-1 (10.77.0.26) -> 10.77.0.13:9092 Fetch v18 request
        62 consumer-pill-1 (10.77.0.26) <- 10.77.0.13:9092 Fetch v18 response: 67 records of pill
        67 consumer-pill-1 (10.77.0.26) -> 10.77.0.13:9092 OffsetCommit v9 request, group pill
        68 consumer-pill-1 (10.77.0.26) <- 10.77.0.13:9092 OffsetCommit v9 response
        165 consumer-pill-1 (10.77.0.26) -> 10.77.0.13:9092 OffsetCommit v9 request, group pill
        167 consumer-pill-1 (10.77.0.26) <- 10.77.0.13:9092 OffsetCommit v9 response
    "#]]
    .assert_eq(&proof(&report.problems[0]));
}

#[test]
fn a_refused_address_is_shown_with_the_response_that_advertised_it() {
    expect_test::expect![[r#"
        8 orders-app (127.0.0.1) -> 127.0.0.1:9192 Metadata v13 request
        12 orders-app (127.0.0.1) <- 127.0.0.1:9192 Metadata v13 response
        17 127.0.0.1 <- 127.0.0.1:9999 TCP: refuses the connection
        124 127.0.0.1 <- 127.0.0.1:9999 Connection attempts fail
    "#]]
    .assert_eq(&proof(&report("faults/clients-wrong-address").problems[0]));
}

#[test]
fn each_entry_has_a_proof_and_the_intervals_add_up() {
    in_parallel(&[all_captures(), regression_captures()].concat(), |path| {
        let report = kraft_capture::report(path).expect("the bundled capture should be readable");
        let name = path.display();
        for entry in [&report.problems, &report.resolved, &report.notes]
            .into_iter()
            .flat_map(|entries| entries.iter().take(50))
        {
            assert!(
                (1..=12).contains(&entry.proof.len()),
                "{name}: {entry}\n{}",
                proof(entry)
            );
        }

        let intervals = &report.timeline.intervals;
        let produced: Option<u64> = intervals.iter().map(|interval| interval.records_produced).sum();
        let consumed: u64 = intervals.iter().map(|interval| interval.records_consumed).sum();
        assert_eq!(
            (produced, consumed),
            (report.capture.records_produced, report.capture.records_consumed),
            "{name}"
        );
        for lags in &report.timeline.lags {
            let row = report.tables["groups"]
                .iter()
                .find(|row| row["group"] == &*lags.group)
                .expect("the group should have a row");
            let in_chart = *lags.lag.last().expect("a chart has a value");
            let in_table = match row["lag"] {
                kraft_report::Cell::Number(lag) => Some(lag),
                _ => None,
            };
            assert_eq!(in_chart, in_table, "{name}: {lags:?}");
        }
    });
}

#[test]
fn the_proof_of_an_early_problem_outlasts_many_messages() {
    const DENIED: u8 = 29;
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(40_000, 9092);
    for id in 0..30_000 {
        writer.send(&mut connection, End::Client, &request(id));
        writer.send(
            &mut connection,
            End::Server,
            &response(id, if (100..110).contains(&id) { DENIED } else { 0 }),
        );
    }
    let report = report_from(&writer.finish()[..]).expect("the capture should be valid");
    assert_eq!(
        report.resolved[0]
            .proof
            .iter()
            .map(|item| item.frame)
            .collect::<Vec<_>>(),
        [201, 202, 219, 220, 221, 222]
    );
}
