//! Tests `kraft_diagnosis::log`.

use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::broker::send_registration;
use kraft_testing::scenes::messages::{directory, registration};
use uuid::Uuid;

#[test]
fn after_a_hundred_findings_of_a_message_each_rule_only_gets_its_first() {
    let mut scenario = Scenario::new();
    send_registration(&mut scenario, &registration(1).with_log_dirs(vec![Uuid::nil(); 200]));
    let rules: Vec<&str> = scenario
        .expert_items(scenario.last())
        .iter()
        .map(|item| item.rule.name)
        .collect();
    assert_eq!(rules, [&["reserved_log_dir"; 100][..], &["duplicate_log_dir"]].concat());
}

#[test]
fn one_message_cannot_use_up_the_limits() {
    let mut scenario = Scenario::new();
    let reserved = |i: u64| Uuid::from_u128((1 << 63 | i).into());
    send_registration(
        &mut scenario,
        &registration(1).with_log_dirs((0..110_000).map(reserved).collect()),
    );
    send_registration(
        &mut scenario,
        &registration(2).with_log_dirs(vec![directory(1), directory(1)]),
    );
    let flood = &scenario.messages[0];
    let last = scenario.messages.last().expect("the scenario should have messages");
    assert!(
        scenario.expert_items(flood).len() < 10_000,
        "{} findings of one message",
        scenario.expert_items(flood).len()
    );
    assert!(
        scenario.expert_items(last)[0].text.contains("AAAAAA0eAAAAAAAAAAAAAQ"),
        "{}",
        scenario.expert_items(last)[0].text
    );
}
