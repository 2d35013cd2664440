//! Tests `kraft_diagnosis::checks::broker::restarts`.

use kraft_capture::report_from;
use kraft_report::Verdict;
use kraft_testing::frames::{frames, pcap};
use kraft_testing::recordings::report_of_case;
use kraft_testing::reports::report;
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::broker::{exchange_heartbeat, register_broker};
use kraft_testing::scenes::messages::{heartbeat, incarnation, registration, unfenced};

#[test]
fn a_restart_loop_has_the_stage_of_each_start() {
    let same = report_of_starts(&[true, true]);
    assert!(
        same.contains("2 times, and each time it was last seen in log recovery"),
        "{same}"
    );
    let different = report_of_starts(&[false, true]);
    assert!(
        different.contains("catching up with the metadata log; then in log recovery"),
        "{different}"
    );
    assert!(!report_of_starts(&[true]).contains("has started"));
}

#[test]
fn a_broker_that_stops_right_after_its_start_has_not_recovered() {
    assert_eq!(report_of_case("symptom-crash-loop").verdict, Verdict::Problems);

    let last_start = pcap(&frames("captures/faults/symptom-crash-loop.pcap")[976..]);
    let report = report_from(&last_start[..]).expect("the capture should be valid");
    assert!(report.resolved.is_empty(), "{report}");
    assert_eq!(report.warnings[0].rule, "broker_stops_after_start");
}

/// The report for a broker whose processes each send heartbeats that ask to stay fenced, and have or have not caught up.
fn report_of_starts(have_caught_up: &[bool]) -> String {
    let mut scenario = Scenario::new();
    for (number, is_caught_up) in (1..).zip(have_caught_up) {
        let epoch = i64::from(number) * 10;
        let request = registration(1).with_incarnation_id(incarnation(number));
        scenario.pause(10_000);
        let connection = register_broker(&mut scenario, &request, epoch);
        let response = unfenced().with_is_fenced(true).with_is_caught_up(*is_caught_up);
        for _ in 0..8 {
            scenario.pause(2000);
            exchange_heartbeat(
                &mut scenario,
                connection,
                &heartbeat(1, epoch).with_want_fence(true),
                &response,
            );
        }
    }
    report(&scenario).to_string()
}
