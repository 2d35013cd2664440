//! Tests `kraft_diagnosis::checks::broker::reverts`.

use kraft_testing::reports::report;
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::changes::{BROKER, DELETE, SET, TOPIC, alter_config};
use kraft_testing::scenes::progress::{NOTHING, reported_rules};

pub(super) const BACK_AND_FORTH: [&str; 7] = ["1", "2", "1", "2", "1", "2", "1"];

/// Sets `retention.ms` of a topic to each of the values, one every 10 s.
pub(super) fn set_retention(values: &[&'static str]) -> Scenario {
    let mut scenario = Scenario::new();
    for value in values {
        scenario.pause(10_000);
        alter_config(&mut scenario, TOPIC, "retention.ms", SET, value);
    }
    scenario
}

#[test]
fn a_change_that_keeps_being_undone_is_a_warning() {
    assert_eq!(
        reported_rules(&set_retention(&["1", "2", "3", "4", "5", "6", "7"])),
        NOTHING
    );
    assert_eq!(reported_rules(&set_retention(&["1"; 9])), NOTHING);
    let scenario = set_retention(&BACK_AND_FORTH);
    assert_eq!(reported_rules(&scenario), ["[change_reverted]"]);
    assert_eq!(
        report(&scenario).warnings[0].text.to_string(),
        "Config retention.ms of topic orders keeps being changed back and forth, 5 times in 40 s (every 10.0 s)"
    );
}

#[test]
fn a_throttle_for_each_batch_of_reassignments_is_no_loop() {
    let mut scenario = Scenario::new();
    for operation in [SET, DELETE].repeat(6) {
        scenario.pause(10_000);
        alter_config(
            &mut scenario,
            BROKER,
            "leader.replication.throttled.rate",
            operation,
            "1000",
        );
    }
    assert_eq!(reported_rules(&scenario), NOTHING);
}
