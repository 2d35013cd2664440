//! Tests the rules. Each text of each rule has two almost identical scenarios, and the finding must occur in only one
//! of them.

mod administration;
mod broker_causes;
mod changes;
mod clients;
mod cluster;
mod connections;
mod controller_logs;
mod controllers;
mod edit;
mod error_codes;
pub mod group;
mod heartbeat;
mod loops;
pub mod messages;
mod monitoring;
pub mod pair;
mod partial_decoding;
mod progress;
pub mod quorum;
mod quorum_errors;
mod records;
mod registration_request;
mod registration_response;
mod scenes;
mod tls;
mod wire;

use std::collections::BTreeSet;

use edit::bytes_before;
use kraft::Status;
use kraft::internals::bytes::expert::ExpertGroup;
use kraft::internals::bytes::fault::FAULT_EXPERT_INFOS;
use kraft::internals::bytes::tape::{ByteRange, TapeEvent};
use kraft::internals::checks::expert_rules;
use kraft::internals::diagnosis::log::ExpertItem;
use kraft::internals::diagnosis::rule::RuleRole;
use kraft::internals::state::State;
use kraft::internals::util::name::NameKind;
use messages::{
    CLUSTER, OTHER_CLUSTER, directory, feature, finalized, heartbeat, incarnation, registration, rejected, unfenced,
};
use pair::Pair;
use scenes::{
    REGISTRATION_VERSION, exchange_api_versions, exchange_heartbeat, exchange_registration, register_broker,
    send_registration,
};
use uuid::Uuid;

use crate::support::scenario::{Address, CONTROLLER, CONTROLLER_2, HOST_1, Scenario, SentMessage};

/// The longest text, in bytes, that Wireshark shows without truncating it. A label holds 239 bytes, and the longest
/// prefix is `Expert Info (Warning/Sequence): `.
const MAX_TEXT_LEN: usize = 207;

#[test]
fn every_rule_applies_where_it_should() {
    assert_no_failures(pairs().filter_map(Pair::check_triggers));
}

#[test]
fn no_rule_applies_where_it_should_not() {
    assert_no_failures(pairs().filter_map(Pair::check_does_not_trigger));
}

#[test]
fn every_rule_has_a_test_case() {
    let tested_rules: BTreeSet<&str> = pairs().map(|pair| pair.rule).collect();
    // Connections, violations and other protocols have tests of their own.
    let rules = expert_rules()
        .filter(|rule| !rule.is_about_connection && rule.group != ExpertGroup::Protocol)
        .map(|rule| &rule.info)
        .chain(&FAULT_EXPERT_INFOS)
        .map(|rule| rule.name);
    let missing: BTreeSet<&str> = rules.filter(|rule| !tested_rules.contains(rule)).collect();
    assert!(missing.is_empty(), "no test case for {missing:?}");
}

#[test]
fn no_symptom_that_can_be_a_warning_guesses() {
    let symptoms =
        expert_rules().filter(|rule| matches!(rule.role, RuleRole::Symptom(Status::Failing | Status::Degraded)));
    let symptoms: BTreeSet<&str> = symptoms.map(|rule| rule.name).collect();
    let of_symptoms: Vec<&Pair> = pairs().filter(|pair| symptoms.contains(pair.rule)).collect();
    assert!(of_symptoms.len() > 20, "{}", of_symptoms.len());
    let guesses = of_symptoms.iter().filter(|pair| pair.text.contains("likely"));
    assert_no_failures(guesses.map(|pair| format!("{}: {}", pair.rule, pair.text)));
}

#[test]
fn rule_names_are_unique() {
    let mut names = BTreeSet::new();
    for rule in expert_rules().map(|rule| &rule.info).chain(&FAULT_EXPERT_INFOS) {
        assert!(names.insert(rule.name), "two rules are called {}", rule.name);
    }
}

#[test]
fn every_finding_is_attached_to_exactly_one_tree_item() {
    for scenario in pairs().map(Pair::triggering_scenario) {
        for message in &scenario.messages {
            let id = message.summary.id.expect("the PDU should be recorded");
            for finding in scenario.analysis.engine.log.items_of(id).iter() {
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
        let state = format!("{:?}", scenario.analysis.state);
        for index in (0..scenario.messages.len()).rev().chain(0..scenario.messages.len()) {
            scenario.redissect(index);
            assert_eq!(all_findings(&scenario), before);
        }
        assert_eq!(format!("{:?}", scenario.analysis.state), state);
    }
}

#[test]
fn no_text_is_longer_than_wireshark_shows() {
    assert_no_failures(
        pairs()
            .filter(|pair| pair.text.len() > MAX_TEXT_LEN)
            .map(|pair| format!("{}: {}", pair.rule, pair.text)),
    );
}

#[test]
fn a_lasting_problem_is_reported_once() {
    let cases = [
        ("still_fenced", heartbeat(1, 7), unfenced().with_is_fenced(true)),
        (
            "shutdown_pending",
            heartbeat(1, 7).with_want_shut_down(true),
            unfenced(),
        ),
    ];
    for (rule, request, response) in cases {
        let mut scenario = Scenario::new();
        let connection = register_broker(&mut scenario, &registration(1), 7);
        for _ in 0..5 {
            exchange_heartbeat(&mut scenario, connection, &request, &response);
            scenario.pause(30_000);
        }
        assert_eq!(finding_texts(&scenario, rule).len(), 1, "{rule}");
    }
}

#[test]
fn a_problem_that_returns_is_reported_again() {
    let fenced = unfenced().with_is_fenced(true);
    let mut scenario = Scenario::new();
    let connection = register_broker(&mut scenario, &registration(1), 7);
    for response in [&fenced, &fenced, &unfenced(), &fenced, &fenced] {
        exchange_heartbeat(&mut scenario, connection, &heartbeat(1, 7), response);
        scenario.pause(30_000);
    }
    assert_eq!(finding_texts(&scenario, "still_fenced").len(), 2);
}

#[test]
fn no_active_controller_is_reported_only_if_all_controllers_reject() {
    let no_controller_findings = |responses: &[(Address, i16)]| {
        let mut scenario = Scenario::new();
        for &(controller, code) in responses {
            let connection = scenario.connect_to(HOST_1, controller);
            scenario.request(connection, REGISTRATION_VERSION, &registration(1));
            scenario.respond(connection, &rejected(code));
        }
        finding_texts(&scenario, "not_controller")
            .iter()
            .filter(|text| text.contains("no active controller"))
            .count()
    };
    let a = CONTROLLER;
    let b = CONTROLLER_2;
    let c = 7;
    assert_eq!(no_controller_findings(&[(a, 41), (b, 41), (a, 41), (b, 41)]), 2);
    assert_eq!(
        no_controller_findings(&[(a, 41), (a, 41), (a, 41)]),
        0,
        "one node alone"
    );
    assert_eq!(
        no_controller_findings(&[(a, 41), (b, 41), (c, 41)]),
        0,
        "the third may lead"
    );
    assert_eq!(
        no_controller_findings(&[(c, 101), (a, 41), (b, 41), (a, 41)]),
        0,
        "the third led before"
    );
    assert_eq!(
        no_controller_findings(&[(a, 41), (b, 41), (c, 101), (a, 41)]),
        0,
        "the third leads"
    );
}

#[test]
fn the_info_column_of_a_rejected_registration_ends_with_the_reason() {
    let mut scenario = Scenario::new();
    let connection = exchange_api_versions(&mut scenario, &finalized(&[("metadata.version", 26)]));
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
    scenario.respond(connection, &rejected(35));
    let second = registration(1).with_incarnation_id(incarnation(2));
    exchange_registration(&mut scenario, &second, &rejected(44));
    exchange_registration(&mut scenario, &registration(2), &rejected(7));
    register_broker(&mut scenario, &registration(3), 7);
    let responses = scenario
        .messages
        .iter()
        .filter(|message| message.summary.counterpart.is_some())
        .skip(1);
    let lines: Vec<String> = responses.map(|message| info_column(&scenario, message)).collect();
    assert_eq!(
        lines,
        [
            "BrokerRegistration v4 Response, UNSUPPORTED_VERSION (35): the broker supports metadata.version 1-25, but the \
             finalized level is 26 (4.1-IV0)",
            "BrokerRegistration v4 Response, POLICY_VIOLATION (44)",
            "BrokerRegistration v4 Response, REQUEST_TIMED_OUT (7): controller [::]:9093 did not process the \
             BrokerRegistration request in time",
            "BrokerRegistration v4 Response, epoch 7",
        ]
    );
}

#[test]
fn fenced_brokers_are_found_without_their_registration() {
    let fenced = unfenced().with_is_fenced(true);
    let mut scenario = Scenario::new();
    let connections = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
    for _ in 0..5 {
        for (connection, epoch) in connections.into_iter().zip([7, 8]) {
            // Brokers of two clusters may have the same id.
            let request = heartbeat(1, epoch).with_offline_log_dirs(vec![directory(1)]);
            exchange_heartbeat(&mut scenario, connection, &request, &fenced);
        }
        scenario.pause(10_000);
    }
    assert_eq!(
        ["still_fenced", "log_dir_offline"].map(|rule| finding_texts(&scenario, rule).len()),
        [2, 2]
    );
}

/// The text of the Info column for `message`.
fn info_column(scenario: &Scenario, message: &SentMessage) -> String {
    let mut info = String::new();
    message
        .summary
        .write_line(&message.bytes, &message.tape, &scenario.analysis, &mut info);
    info
}

#[test]
fn a_failed_log_directory_is_reported_once() {
    let mut scenario = Scenario::new();
    let connection = register_broker(&mut scenario, &registration(1), 7);
    for failed in [&[1][..], &[1], &[1, 2], &[2], &[1, 2]] {
        let failed = failed.iter().copied().map(directory).collect();
        scenario.request(connection, 1, &heartbeat(1, 7).with_offline_log_dirs(failed));
    }
    assert_eq!(finding_texts(&scenario, "log_dir_offline").len(), 3);
}

#[test]
fn idle_brokers_are_evicted_for_new_ones() {
    let mut scenario = Scenario::new();
    let state = &mut scenario.analysis.state;
    let cluster = state.names.intern(NameKind::Cluster, CLUSTER.as_bytes());
    let is_full = |id: &i32| {
        state.cluster.brokers.entry((cluster, *id));
        state.cluster.brokers.evictions() > 0
    };
    let last = (1..1_000_000)
        .find(is_full)
        .expect("the number of brokers should be limited");
    send_registration(&mut scenario, &registration(last + 1));
    send_registration(&mut scenario, &registration(last + 1));
    assert_eq!(finding_texts(&scenario, "retry").len(), 1);
    assert!(scenario.analysis.state.broker(cluster, 2).is_none());
    assert!(scenario.analysis.state.evictions().contains(&("brokers or nodes", 2)));
}

#[test]
fn clusters_are_not_confused_when_the_name_table_is_full() {
    let mut scenario = Scenario::new();
    fill_name_table(&scenario.analysis.state);
    register_broker(&mut scenario, &registration(1).with_cluster_id(OTHER_CLUSTER.into()), 7);
    send_registration(&mut scenario, &registration(1).with_incarnation_id(incarnation(2)));
    assert_no_failures(all_findings(&scenario).into_iter());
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

// A field that is missing from the capture may still have been sent.

#[test]
fn log_directories_that_were_not_captured_are_not_called_missing() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    scenario.truncated_request(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        bytes_before(bytes, "LogDirs")
    });
    scenario.respond(connection, &rejected(119));
    let text = last_finding_text(&scenario, "invalid_registration");
    assert!(text.contains("was not captured in full"), "{text}");
}

#[test]
fn features_that_were_not_captured_are_not_called_missing() {
    let mut scenario = Scenario::new();
    let connection = exchange_api_versions(&mut scenario, &finalized(&[("kraft.version", 1)]));
    scenario.truncated_request(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        bytes_before(bytes, "Features[1].Name")
    });
    assert_eq!(finding_texts(&scenario, "level_not_supported"), [""; 0]);
}

#[test]
fn a_cluster_id_that_was_not_captured_is_not_made_up() {
    let mut scenario = Scenario::new();
    let connection = exchange_api_versions(&mut scenario, &finalized(&[("metadata.version", 21)]));
    scenario.truncated_request(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        bytes_before(bytes, "ClusterId")
    });
    scenario.respond(connection, &rejected(104));
    let text = last_finding_text(&scenario, "wrong_cluster");
    assert!(!text.contains("metadata.version"), "{text}");
}

// A rejected registration is only attributed to causes that Kafka's ClusterControlManager has.

#[test]
fn a_missing_metadata_version_is_not_blamed_on_a_directory() {
    // Kafka 4.x: "Request features do not contain 'metadata.version'".
    let mut scenario = Scenario::new();
    exchange_registration(
        &mut scenario,
        &registration(1).with_features(vec![feature("kraft.version", 0, 1)]),
        &rejected(119),
    );
    let text = last_finding_text(&scenario, "invalid_registration");
    assert!(text.contains("metadata.version is missing"), "{text}");
}

#[test]
fn a_migrating_broker_is_not_blamed_for_a_foreign_directory() {
    // Kafka 3.4 to 3.9: "Broker does not have the current inter.broker.listener".
    let mut scenario = Scenario::new();
    exchange_registration(
        &mut scenario,
        &registration(1).with_is_migrating_zk_broker(true),
        &rejected(119),
    );
    let text = last_finding_text(&scenario, "invalid_registration");
    assert!(text.contains("inter.broker.listener"), "{text}");
}

#[test]
fn a_captured_api_versions_response_is_not_called_missing() {
    // The finalized levels may have changed since the ApiVersions response.
    let mut scenario = Scenario::new();
    let connection = exchange_api_versions(&mut scenario, &finalized(&[("metadata.version", 21)]));
    scenario.request(
        connection,
        REGISTRATION_VERSION,
        &registration(1).with_features(vec![feature("metadata.version", 1, 21)]),
    );
    scenario.respond(connection, &rejected(35));
    let text = last_finding_text(&scenario, "unsupported_feature");
    assert!(!text.contains("no ApiVersions response"), "{text}");
}

#[test]
fn a_directory_that_its_broker_no_longer_registers_is_free() {
    let mut scenario = Scenario::new();
    register_broker(
        &mut scenario,
        &registration(1).with_log_dirs([1, 2].map(directory).to_vec()),
        7,
    );
    register_broker(
        &mut scenario,
        &registration(1)
            .with_incarnation_id(incarnation(2))
            .with_log_dirs(vec![directory(1)]),
        8,
    );
    send_registration(&mut scenario, &registration(2).with_log_dirs(vec![directory(2)]));
    assert_eq!(finding_texts(&scenario, "foreign_log_dir"), [""; 0]);
}

#[test]
fn heartbeats_of_two_clusters_do_not_mix() {
    // The connection of the first cluster began before the capture.
    let mut scenario = Scenario::new();
    let before = scenario.connect(HOST_1);
    register_broker(&mut scenario, &registration(1).with_cluster_id(OTHER_CLUSTER.into()), 7);
    register_broker(&mut scenario, &registration(2), 8);
    exchange_heartbeat(&mut scenario, before, &heartbeat(2, 6), &unfenced());
    assert_eq!(finding_texts(&scenario, "stale_epoch"), [""; 0]);
}

#[test]
fn a_stale_heartbeat_is_recognized_by_its_epoch() {
    // The new process sends its heartbeat before the old one gets its response.
    let mut scenario = Scenario::new();
    let old = register_broker(&mut scenario, &registration(1), 6);
    let new = register_broker(&mut scenario, &registration(1).with_incarnation_id(incarnation(2)), 7);
    scenario.request(old, 1, &heartbeat(1, 6));
    scenario.request(new, 1, &heartbeat(1, 7));
    scenario.respond(old, &unfenced().with_error_code(77));
    let text = last_finding_text(&scenario, "stale_broker_epoch");
    assert!(text.starts_with("Broker 1 uses an old epoch"), "{text}");
}

/// The test cases of all rules.
pub fn pairs() -> impl Iterator<Item = &'static Pair> {
    [
        registration_request::PAIRS,
        registration_response::PAIRS,
        heartbeat::PAIRS,
        wire::PAIRS,
        records::PAIRS,
        quorum::PAIRS,
        quorum_errors::PAIRS,
        cluster::PAIRS,
        broker_causes::PAIRS,
        clients::PAIRS,
        administration::PAIRS,
        group::PAIRS,
    ]
    .into_iter()
    .flatten()
    .copied()
    .flatten()
}

fn rule_name(finding: &ExpertItem) -> &'static str {
    finding.rule.name
}

/// Whether `event` is a tree item that covers exactly `place`.
fn is_item(event: &TapeEvent, place: ByteRange) -> bool {
    match *event {
        TapeEvent::Open { field, at, len, .. } => field.ord > 0 && place == ByteRange { at, len },
        TapeEvent::Leaf { at, len, .. } => place == ByteRange { at, len },
        _ => false,
    }
}

/// Every finding of the scenario, formatted as one line each.
fn all_findings(scenario: &Scenario) -> Vec<String> {
    scenario
        .messages
        .iter()
        .flat_map(|message| scenario.expert_items(message))
        .map(|item| item.to_string())
        .collect()
}

/// The texts of all findings of `rule`, in order.
fn finding_texts(scenario: &Scenario, rule: &str) -> Vec<String> {
    scenario
        .messages
        .iter()
        .flat_map(|message| scenario.expert_items(message))
        .filter(|item| item.rule.name == rule)
        .map(|item| item.text)
        .collect()
}

/// The text of the last finding of `rule`. Panics if there is none.
fn last_finding_text(scenario: &Scenario, rule: &str) -> String {
    finding_texts(scenario, rule)
        .pop()
        .unwrap_or_else(|| panic!("{rule} should have a finding"))
}

/// Interns cluster and host names until the name table is full.
fn fill_name_table(state: &State) {
    for kind in [NameKind::Cluster, NameKind::Host] {
        let filled = (0..1_000_000_i64).find(|i| !state.names.intern(kind, &i.to_be_bytes()).is_known());
        assert!(filled.is_some(), "the number of names should be limited");
    }
}

fn assert_no_failures(failures: impl Iterator<Item = String>) {
    let failures: Vec<String> = failures.collect();
    assert!(
        failures.is_empty(),
        "{} failures:\n{}",
        failures.len(),
        failures.join("\n")
    );
}
