//! Reads the findings of a scenario.

use super::scenario::Scenario;

/// The longest text, in bytes, that Wireshark shows without truncating it. A label holds 239 bytes, and the longest
/// prefix is `Expert Info (Warning/Sequence): `.
pub const MAX_TEXT_LEN: usize = 207;

/// Every finding of the scenario, formatted as one line each.
pub fn all_findings(scenario: &Scenario) -> Vec<String> {
    scenario
        .messages
        .iter()
        .flat_map(|message| scenario.expert_items(message))
        .map(|item| item.to_string())
        .collect()
}

/// The texts of all findings of `rule`, in order.
pub fn finding_texts(scenario: &Scenario, rule: &str) -> Vec<String> {
    scenario
        .messages
        .iter()
        .flat_map(|message| scenario.expert_items(message))
        .filter(|item| item.rule.name == rule)
        .map(|item| item.text)
        .collect()
}

/// The text of the last finding of `rule`. Panics if there is none.
pub fn last_finding_text(scenario: &Scenario, rule: &str) -> String {
    finding_texts(scenario, rule)
        .pop()
        .unwrap_or_else(|| panic!("{rule} should have a finding"))
}

/// Fails if there are any failures, and lists them all.
pub fn assert_no_failures(failures: impl Iterator<Item = String>) {
    let failures: Vec<String> = failures.collect();
    assert!(
        failures.is_empty(),
        "{} failures:\n{}",
        failures.len(),
        failures.join("\n")
    );
}
