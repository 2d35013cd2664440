//! Runs all pairs and examples, and tests what must hold for every rule.

use std::collections::BTreeSet;

use kraft_diagnosis::checks::{SUBJECTS, all_rules, expert_rules};
use kraft_diagnosis::{ExpertItem, ExpertTarget, RuleRole, Status};
use kraft_protocol::bytes::{ByteRange, ExpertGroup, FAULT_EXPERT_INFOS, TapeEvent};
use kraft_testing::findings::{MAX_TEXT_LEN, all_findings, assert_no_failures, finding_texts};

use super::example::Example;
use super::pair::Pair;
use super::{examples, pairs};

#[test]
fn every_rule_applies_where_it_should() {
    assert_no_failures(pairs().filter_map(Pair::check_triggers));
}

#[test]
fn no_rule_applies_where_it_should_not() {
    assert_no_failures(pairs().filter_map(Pair::check_does_not_trigger));
}

#[test]
fn every_rule_has_a_unique_name_and_fires_in_a_test_case() {
    let mut failures = Vec::new();

    let mut names = BTreeSet::new();
    for info in all_rules().map(|rule| &rule.info).chain(&FAULT_EXPERT_INFOS) {
        if !names.insert(info.name) {
            failures.push(format!("Two rules are called {}. Rename the new one", info.name));
        }
    }

    for example in examples() {
        let fired = example.fired_rules();
        if !fired.contains_key(example.rule) {
            failures.push(format!(
                "{} does not fire in its example. These do: {:?}",
                example.rule,
                fired.keys()
            ));
        }
    }

    for subject in SUBJECTS {
        for rule in subject.rules() {
            let has_example = examples().any(|example| example.rule == rule.info.name);
            if !has_example && !fires_in_a_pair(rule.info.name) {
                failures.push(how_to_add_a_case(rule.info.name, subject.name));
            }
        }
    }
    for fault in &FAULT_EXPERT_INFOS {
        if !fires_in_a_pair(fault.name) {
            failures.push(format!("{} fires in no Pair. Add one to checks/faults.rs", fault.name));
        }
    }
    assert_no_failures(failures.into_iter());
}

/// An example has no near miss, and does not test the field or the length of the text.
#[test]
fn every_expert_item_of_a_message_has_a_pair() {
    // Connections, violations and other protocols have tests of their own.
    let of_messages = expert_rules()
        .filter(|rule| rule.expert_item != Some(ExpertTarget::Connection) && rule.info.group != ExpertGroup::Protocol);
    let without_pair = of_messages.filter(|rule| pairs().all(|pair| pair.rule != rule.info.name));
    assert_no_failures(without_pair.map(|rule| format!("{} needs a Pair", rule.info.name)));
}

fn fires_in_a_pair(rule: &str) -> bool {
    pairs().filter(|pair| pair.rule == rule).any(|pair| {
        let scenario = pair.triggering_scenario();
        !finding_texts(&scenario, rule).is_empty()
    })
}

fn how_to_add_a_case(rule: &str, subject: &str) -> String {
    format!(
        "{rule} fires in no test case. In the module checks::{subject}, add a Pair if the rule is an expert item \
         of a message, or else one of these lines to EXAMPLES:
    Example::capture({rule:?}, \"PATH OF A BUNDLED CAPTURE\"),
    Example::scenario({rule:?}, || FUNCTION_THAT_RETURNS_A_SCENARIO().analysis),"
    )
}

#[test]
fn no_symptom_that_can_be_a_warning_guesses() {
    let symptoms =
        expert_rules().filter(|rule| matches!(rule.role, RuleRole::Symptom(Status::Problem | Status::Warning)));
    let symptoms: BTreeSet<&str> = symptoms.map(|rule| rule.info.name).collect();
    let of_symptoms: Vec<&Pair> = pairs().filter(|pair| symptoms.contains(pair.rule)).collect();
    assert!(of_symptoms.len() > 20, "{}", of_symptoms.len());
    let guesses = of_symptoms.iter().filter(|pair| pair.text.contains("likely"));
    assert_no_failures(guesses.map(|pair| format!("{}: {}", pair.rule, pair.text)));
}

#[test]
fn a_likely_finding_says_so_once_alone_and_not_again_after_its_label() {
    let hedges = |text: &str| text.to_lowercase().matches("likely").count();
    let of_pairs = pairs().map(|pair| pair.triggering_scenario().analysis.fired_rules());
    let mut likely_rules = BTreeSet::new();
    for (rule, words) in examples().map(Example::fired_rules).chain(of_pairs).flatten() {
        let Some(cause) = words.likely_cause else { continue };
        assert_eq!(hedges(&words.text), 1, "{rule}: {}", words.text);
        assert_eq!(hedges(&cause), 0, "{rule}: {cause}");
        likely_rules.insert(rule);
    }
    assert!(likely_rules.len() > 25, "{likely_rules:?}");
}

#[test]
fn every_finding_is_attached_to_exactly_one_tree_item() {
    for scenario in pairs().map(Pair::triggering_scenario) {
        for message in &scenario.messages {
            let id = message.dissection.id.expect("the PDU should be recorded");
            for finding in scenario.analysis.engine().log.items_of(id).iter() {
                let events = message.tape.events();
                let items = events.iter().filter(|event| is_item(event, finding.range)).count();
                assert!(
                    items == 1 || finding.range == ByteRange::WHOLE_PDU,
                    "{}: {items}",
                    rule_name(finding)
                );
            }
        }
    }
}

#[test]
fn redissecting_in_any_order_changes_nothing() {
    for mut scenario in pairs().map(Pair::triggering_scenario) {
        let before = all_findings(&scenario);
        let state = format!("{:?}", scenario.analysis.state());
        for index in (0..scenario.messages.len()).rev().chain(0..scenario.messages.len()) {
            scenario.redissect(index);
            assert_eq!(all_findings(&scenario), before);
        }
        assert_eq!(format!("{:?}", scenario.analysis.state()), state);
    }
}

#[test]
fn no_text_is_longer_than_wireshark_shows() {
    let scenarios = pairs().map(Pair::triggering_scenario);
    for (rule, words) in scenarios.flat_map(|scenario| scenario.analysis.fired_rules()) {
        let has_item = expert_rules().any(|known| known.info.name == rule);
        assert!(!has_item || words.text.len() <= MAX_TEXT_LEN, "{rule}: {}", words.text);
    }
}

fn rule_name(finding: &ExpertItem) -> &'static str {
    finding.rule.info.name
}

/// Whether `event` is a tree item that covers exactly `place`.
fn is_item(event: &TapeEvent, place: ByteRange) -> bool {
    match *event {
        TapeEvent::Open { field, at, len, .. } => field.ord > 0 && place == ByteRange { at, len },
        TapeEvent::Leaf { at, len, .. } => place == ByteRange { at, len },
        _ => false,
    }
}
