//! Tests `kraft_diagnosis::checks::request::quota`.

use kraft_testing::files::in_repository;
use kraft_testing::recordings::{alarms, report_of_case, rules};
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::clients::{connect_client, exchange_produce};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[Pair {
    rule: "quota_exceeded",
    triggers: |scenario| produce_throttled(scenario, 800),
    does_not_trigger: |scenario| produce_throttled(scenario, 0),
    field: "ThrottleTimeMs",
    evidence_frame: None,
    text: "shop exceeds its quota (producer_byte_rate or request_percentage) and is throttled. Raise the quota (kafka-configs.sh), or reduce the load. The first throttle time was 800 ms",
}];

#[test]
fn throttling_that_begins_long_before_a_hang_is_no_consequence_of_it() {
    let capture = in_repository("tests/captures/throttle-before-hang.pcap.zst");
    let report = kraft_capture::report(capture).expect("it is a capture");
    let rules = Vec::from_iter(alarms(&report).map(|entry| entry.rule.as_str()));
    assert_eq!(rules, ["broker_hangs", "quota_exceeded"], "{report}");
}

#[test]
fn a_response_that_is_throttled_for_a_millisecond_hides_no_problem() {
    let report = report_of_case("stuck-and-throttled");
    assert_eq!(rules(&report), rules(&report_of_case("report-poison-pill")));
    assert!(
        report.notes.iter().any(|entry| entry.rule == "quota_exceeded"),
        "{report}"
    );
}

fn produce_throttled(scenario: &mut Scenario, throttle_ms: i32) {
    let connection = connect_client(scenario, "shop");
    exchange_produce(scenario, connection, 0, None, throttle_ms);
}
