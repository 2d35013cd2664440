//! Tests the rules. For each text of each rule, there are two conversations that are almost the same. The finding must occur in
//! only one of them.

mod administration;
mod clients;
mod cluster;
mod connections;
mod controller_logs;
mod controllers;
mod edit;
mod error_codes;
pub mod group;
mod heartbeat;
pub mod messages;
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
use std::iter;

use edit::up_to;
use kraft::internals::bytes::fault::FAULT_EXPERT_INFOS;
use kraft::internals::bytes::name::NameKind;
use kraft::internals::bytes::tape::{ByteRange, TapeEvent};
use kraft::internals::findings::check::Check;
use kraft::internals::findings::problem::Finding;
use kraft::internals::state::State;
use messages::{
    CLUSTER, OTHER_CLUSTER, alive, directory, feature, finalized, heartbeat, incarnation, refused, registration,
};
use pair::Pair;
use scenes::{NEWEST, asks, beats, gets, joins, learns};
use uuid::Uuid;

use crate::support::scenario::{Address, CONTROLLER, CONTROLLER_2, HOST_1, Scenario, SentMessage};

/// Bytes of a text that Wireshark shows without cutting it: its labels have 239, and what stands before the text is no longer
/// than `Expert Info (Warning/Sequence): `.
const SHOWN: usize = 207;

#[test]
fn every_rule_applies_where_it_should() {
    no_faults(pairs().filter_map(Pair::check_triggers));
}

#[test]
fn no_rule_applies_where_it_should_not() {
    no_faults(pairs().filter_map(Pair::check_does_not_trigger));
}

#[test]
fn every_rule_has_a_test_case() {
    let with_pair: BTreeSet<&str> = pairs().map(|pair| pair.rule).collect();
    let rules = checks()
        .flat_map(Check::rules)
        .map(|rule| &rule.info)
        .chain(&FAULT_EXPERT_INFOS)
        .map(|rule| rule.name);
    let missing: BTreeSet<&str> = rules.filter(|rule| !with_pair.contains(rule)).collect();
    assert!(missing.is_empty(), "no test case for {missing:?}");
}

#[test]
fn every_rule_has_a_name_of_its_own() {
    // Messages may share rules, but not names alone.
    let mut named = std::collections::BTreeMap::new();
    for rule in kraft::internals::rules::rules()
        .map(|rule| &rule.info)
        .chain(&FAULT_EXPERT_INFOS)
    {
        let known = named.entry(rule.name).or_insert(rule);
        let same = (known.severity, known.group, known.summary) == (rule.severity, rule.group, rule.summary);
        assert!(same, "two rules are called {}", rule.name);
    }
}

#[test]
fn every_finding_stands_on_exactly_one_item() {
    for scenario in pairs().map(Pair::triggering_scenario) {
        for said in &scenario.messages {
            for finding in scenario
                .analysis
                .journal
                .findings_of(said.summary.id.expect("it is recorded"))
                .iter()
            {
                let items = said
                    .tape
                    .events()
                    .iter()
                    .filter(|event| is_item(event, finding.place))
                    .count();
                assert!(
                    items == 1 || finding.place == ByteRange::WHOLE_PDU,
                    "{}: {items}",
                    rule_name(finding)
                );
            }
        }
    }
}

#[test]
fn later_looks_in_any_order_change_nothing() {
    for mut scenario in pairs().map(Pair::triggering_scenario) {
        let before = everything_told(&scenario);
        let state = format!("{:?}", scenario.analysis.state);
        for index in (0..scenario.messages.len()).rev().chain(0..scenario.messages.len()) {
            scenario.redissect(index);
            assert_eq!(everything_told(&scenario), before);
        }
        assert_eq!(format!("{:?}", scenario.analysis.state), state);
    }
}

#[test]
fn no_text_is_longer_than_wireshark_shows() {
    no_faults(
        pairs()
            .filter(|pair| pair.text.len() > SHOWN)
            .map(|pair| format!("{}: {}", pair.rule, pair.text)),
    );
}

#[test]
fn a_lasting_problem_is_reported_once() {
    let wants = [heartbeat(1, 7), heartbeat(1, 7).with_want_shut_down(true)];
    let gets = [alive().with_is_fenced(true), alive()];
    for ((wants, gets), rule) in iter::zip(iter::zip(wants, gets), ["still_fenced", "shutdown_pending"]) {
        let mut scenario = Scenario::new();
        let line = joins(&mut scenario, &registration(1), 7);
        for _ in 0..5 {
            beats(&mut scenario, line, &wants, &gets);
            scenario.pause(30_000);
        }
        assert_eq!(spoken(&scenario, rule).len(), 1, "{rule}");
    }
}

#[test]
fn a_problem_that_returns_is_reported_again() {
    let fenced = alive().with_is_fenced(true);
    let mut scenario = Scenario::new();
    let line = joins(&mut scenario, &registration(1), 7);
    for answer in [&fenced, &fenced, &alive(), &fenced, &fenced] {
        beats(&mut scenario, line, &heartbeat(1, 7), answer);
        scenario.pause(30_000);
    }
    assert_eq!(spoken(&scenario, "still_fenced").len(), 2);
}

#[test]
fn no_active_controller_is_reported_only_if_all_refuse() {
    let nobody = |answers: &[(Address, i16)]| {
        let mut scenario = Scenario::new();
        for &(controller, code) in answers {
            let line = scenario.connect_to(HOST_1, controller);
            scenario.request(line, NEWEST, &registration(1));
            scenario.respond(line, &refused(code));
        }
        spoken(&scenario, "not_controller")
            .iter()
            .filter(|text| text.contains("no active controller"))
            .count()
    };
    let a = CONTROLLER;
    let b = CONTROLLER_2;
    let c = 7;
    assert_eq!(nobody(&[(a, 41), (b, 41), (a, 41), (b, 41)]), 2);
    assert_eq!(nobody(&[(a, 41), (a, 41), (a, 41)]), 0, "one node alone");
    assert_eq!(nobody(&[(a, 41), (b, 41), (c, 41)]), 0, "the third may lead");
    assert_eq!(
        nobody(&[(c, 101), (a, 41), (b, 41), (a, 41)]),
        0,
        "the third led before"
    );
    assert_eq!(nobody(&[(a, 41), (b, 41), (c, 101), (a, 41)]), 0, "the third leads");
}

#[test]
fn the_line_of_a_refusal_ends_with_its_reason() {
    let mut scenario = Scenario::new();
    let line = learns(&mut scenario, &finalized(&[("metadata.version", 26)]));
    scenario.request(line, NEWEST, &registration(1));
    scenario.respond(line, &refused(35));
    let second = registration(1).with_incarnation_id(incarnation(2));
    gets(&mut scenario, &second, &refused(44));
    gets(&mut scenario, &registration(2), &refused(7));
    joins(&mut scenario, &registration(3), 7);
    let responses = scenario
        .messages
        .iter()
        .filter(|said| said.summary.partner.is_some())
        .skip(1);
    let lines: Vec<String> = responses.map(|said| line_of(&scenario, said)).collect();
    assert_eq!(
        lines,
        [
            "BrokerRegistration v4 Response, UNSUPPORTED_VERSION (35): the broker supports metadata.version 1-25, but the \
             finalized level is 26 (4.1-IV0)",
            "BrokerRegistration v4 Response, POLICY_VIOLATION (44)",
            "BrokerRegistration v4 Response, REQUEST_TIMED_OUT (7): controller [::]:9093 did not process the registration in \
             time: is it overloaded or shutting down?",
            "BrokerRegistration v4 Response, epoch 7",
        ]
    );
}

#[test]
fn fenced_brokers_are_found_without_their_registration() {
    let fenced = alive().with_is_fenced(true);
    let mut scenario = Scenario::new();
    let lines = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
    for _ in 0..5 {
        for (line, epoch) in lines.into_iter().zip([7, 8]) {
            // Brokers of two clusters may have the same id.
            let beat = heartbeat(1, epoch).with_offline_log_dirs(vec![directory(1)]);
            beats(&mut scenario, line, &beat, &fenced);
        }
        scenario.pause(10_000);
    }
    assert_eq!(
        ["still_fenced", "log_dir_offline"].map(|rule| spoken(&scenario, rule).len()),
        [2, 2]
    );
}

/// What the Info column says of a message.
fn line_of(scenario: &Scenario, said: &SentMessage) -> String {
    let mut line = String::new();
    said.summary
        .write_line(&said.bytes, &said.tape, &scenario.analysis, &mut line);
    line
}

#[test]
fn a_failed_log_directory_is_reported_once() {
    let mut scenario = Scenario::new();
    let line = joins(&mut scenario, &registration(1), 7);
    for failed in [&[1][..], &[1], &[1, 2], &[2], &[1, 2]] {
        let failed = failed.iter().copied().map(directory).collect();
        scenario.request(line, 1, &heartbeat(1, 7).with_offline_log_dirs(failed));
    }
    assert_eq!(spoken(&scenario, "log_dir_offline").len(), 3);
}

#[test]
fn the_brokers_that_were_idle_make_room_for_new_ones() {
    let mut scenario = Scenario::new();
    let state = &mut scenario.analysis.state;
    let cluster = state.names.intern(NameKind::Cluster, CLUSTER.as_bytes());
    let is_full = |id: &i32| {
        state.brokers.entry((cluster, *id));
        state.brokers.evictions() > 0
    };
    let last = (1..1_000_000).find(is_full).expect("there is a limit");
    asks(&mut scenario, &registration(last + 1));
    asks(&mut scenario, &registration(last + 1));
    assert_eq!(spoken(&scenario, "retry").len(), 1);
    assert!(scenario.analysis.state.broker(cluster, 2).is_none());
    assert!(scenario.analysis.state.evictions().contains(&("brokers or nodes", 2)));
}

#[test]
fn clusters_without_room_for_their_names_are_not_taken_for_one() {
    let mut scenario = Scenario::new();
    fill_texts(&scenario.analysis.state);
    joins(&mut scenario, &registration(1).with_cluster_id(OTHER_CLUSTER.into()), 7);
    asks(&mut scenario, &registration(1).with_incarnation_id(incarnation(2)));
    no_faults(everything_told(&scenario).into_iter());
}

#[test]
fn one_message_cannot_use_up_the_limits() {
    let mut scenario = Scenario::new();
    let reserved = |i: u64| Uuid::from_u128((1 << 63 | i).into());
    asks(
        &mut scenario,
        &registration(1).with_log_dirs((0..110_000).map(reserved).collect()),
    );
    asks(
        &mut scenario,
        &registration(2).with_log_dirs(vec![directory(1), directory(1)]),
    );
    let flood = &scenario.messages[0];
    let last = scenario.messages.last().expect("it was said");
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

// What the capture does not hold is no proof that it was not sent.

#[test]
fn log_directories_that_were_not_captured_are_not_called_missing() {
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_1);
    scenario.truncated_request(line, NEWEST, &registration(1), |bytes| up_to(bytes, "LogDirs"));
    scenario.respond(line, &refused(119));
    let text = last_told(&scenario, "invalid_registration");
    assert!(text.contains("was not captured in full"), "{text}");
}

#[test]
fn features_that_were_not_captured_are_not_called_missing() {
    let mut scenario = Scenario::new();
    let line = learns(&mut scenario, &finalized(&[("kraft.version", 1)]));
    scenario.truncated_request(line, NEWEST, &registration(1), |bytes| up_to(bytes, "Features[1].Name"));
    assert_eq!(spoken(&scenario, "level_not_supported"), [""; 0]);
}

#[test]
fn a_cluster_id_that_was_not_captured_is_not_made_up() {
    let mut scenario = Scenario::new();
    let line = learns(&mut scenario, &finalized(&[("metadata.version", 21)]));
    scenario.truncated_request(line, NEWEST, &registration(1), |bytes| up_to(bytes, "ClusterId"));
    scenario.respond(line, &refused(104));
    let text = last_told(&scenario, "wrong_cluster");
    assert!(!text.contains("metadata.version"), "{text}");
}

// A refusal has the causes that Kafka's ClusterControlManager has, and no others.

#[test]
fn a_missing_metadata_version_is_not_blamed_on_a_directory() {
    // Kafka 4.x: "Request features do not contain 'metadata.version'".
    let mut scenario = Scenario::new();
    gets(
        &mut scenario,
        &registration(1).with_features(vec![feature("kraft.version", 0, 1)]),
        &refused(119),
    );
    let text = last_told(&scenario, "invalid_registration");
    assert!(text.contains("metadata.version is missing"), "{text}");
}

#[test]
fn a_migrating_broker_is_not_blamed_for_a_foreign_directory() {
    // Kafka 3.4 to 3.9: "Broker does not have the current inter.broker.listener".
    let mut scenario = Scenario::new();
    gets(
        &mut scenario,
        &registration(1).with_is_migrating_zk_broker(true),
        &refused(119),
    );
    let text = last_told(&scenario, "invalid_registration");
    assert!(text.contains("inter.broker.listener"), "{text}");
}

#[test]
fn a_captured_api_versions_response_is_not_called_missing() {
    // What is finalized may have changed since.
    let mut scenario = Scenario::new();
    let line = learns(&mut scenario, &finalized(&[("metadata.version", 21)]));
    scenario.request(
        line,
        NEWEST,
        &registration(1).with_features(vec![feature("metadata.version", 1, 21)]),
    );
    scenario.respond(line, &refused(35));
    let text = last_told(&scenario, "unsupported_feature");
    assert!(!text.contains("no ApiVersions response"), "{text}");
}

#[test]
fn a_directory_that_its_owner_has_given_up_is_free() {
    let mut scenario = Scenario::new();
    joins(
        &mut scenario,
        &registration(1).with_log_dirs([1, 2].map(directory).to_vec()),
        7,
    );
    joins(
        &mut scenario,
        &registration(1)
            .with_incarnation_id(incarnation(2))
            .with_log_dirs(vec![directory(1)]),
        8,
    );
    asks(&mut scenario, &registration(2).with_log_dirs(vec![directory(2)]));
    assert_eq!(spoken(&scenario, "foreign_log_dir"), [""; 0]);
}

#[test]
fn heartbeats_of_two_clusters_do_not_mix() {
    // The connection of the first cluster began before the capture.
    let mut scenario = Scenario::new();
    let before = scenario.connect(HOST_1);
    joins(&mut scenario, &registration(1).with_cluster_id(OTHER_CLUSTER.into()), 7);
    joins(&mut scenario, &registration(2), 8);
    beats(&mut scenario, before, &heartbeat(2, 6), &alive());
    assert_eq!(spoken(&scenario, "stale_epoch"), [""; 0]);
}

#[test]
fn a_stale_heartbeat_is_recognized_by_its_epoch() {
    // The heartbeat of the new process comes before the answer to the old one.
    let mut scenario = Scenario::new();
    let old = joins(&mut scenario, &registration(1), 6);
    let new = joins(&mut scenario, &registration(1).with_incarnation_id(incarnation(2)), 7);
    scenario.request(old, 1, &heartbeat(1, 6));
    scenario.request(new, 1, &heartbeat(1, 7));
    scenario.respond(old, &alive().with_error_code(77));
    let text = last_told(&scenario, "stale_broker_epoch");
    assert!(text.starts_with("Broker 1 uses an old epoch"), "{text}");
}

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
        clients::PAIRS,
        administration::PAIRS,
        group::PAIRS,
    ]
    .into_iter()
    .flatten()
    .copied()
    .flatten()
}

fn checks() -> impl Iterator<Item = &'static Check> {
    kraft::internals::rules::RULES.iter().flat_map(|rules| rules.checks)
}

fn rule_name(finding: &Finding) -> &'static str {
    finding.rule.name
}

/// Whether an event is an item that a finding can stand on.
fn is_item(event: &TapeEvent, place: ByteRange) -> bool {
    match *event {
        TapeEvent::Open { field, at, len, .. } => field.ord > 0 && place == ByteRange { at, len },
        TapeEvent::Leaf { at, len, .. } => place == ByteRange { at, len },
        _ => false,
    }
}

/// All that is said, line by line.
fn everything_told(scenario: &Scenario) -> Vec<String> {
    scenario
        .messages
        .iter()
        .flat_map(|said| scenario.expert_items(said))
        .map(|told| told.to_string())
        .collect()
}

/// All that a rule says.
fn spoken(scenario: &Scenario, rule: &str) -> Vec<String> {
    let told = scenario.messages.iter().flat_map(|said| scenario.expert_items(said));
    told.filter(|told| told.rule.name == rule)
        .map(|told| told.text)
        .collect()
}

/// What a rule says last.
fn last_told(scenario: &Scenario, rule: &str) -> String {
    spoken(scenario, rule)
        .pop()
        .unwrap_or_else(|| panic!("{rule} says nothing"))
}

/// Names of clusters and hosts until there is no room for more.
fn fill_texts(state: &State) {
    for kind in [NameKind::Cluster, NameKind::Host] {
        let filled = (0..1_000_000_i64).find(|i| !state.names.intern(kind, &i.to_be_bytes()).is_known());
        assert!(filled.is_some(), "the names have no limit");
    }
}

fn no_faults(faults: impl Iterator<Item = String>) {
    let faults: Vec<String> = faults.collect();
    assert!(faults.is_empty(), "{} faults:\n{}", faults.len(), faults.join("\n"));
}
