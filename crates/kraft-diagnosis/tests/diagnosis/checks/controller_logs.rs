//! Compares the findings in recordings of real problems with the controller's own log, which is quoted in `NAME.log.json`.
//! Healthy clusters must not have any warnings.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use kraft_analysis::write_info;
use kraft_protocol::bytes::Severity;
use kraft_protocol::util::Direction;
use kraft_state::State;
use kraft_testing::corpus::{all_captures, captures, name};
use kraft_testing::dissection::{DissectedCapture, DissectedPdu, dissect_capture};
use kraft_testing::expert_items::{ExpertItem, connection_expert_items, pdu_expert_items};
use serde_json::Value;

/// The cause of a rejected registration, as the controller's log and the finding describe it.
struct RegistrationError {
    capture: &'static str,
    /// Part of the log line; `{}` stands for a word.
    log: &'static str,
    /// The rule that reports the response.
    rule: &'static str,
    /// Part of the finding's text; `{0}` is the first word that `log` matched.
    text_part: &'static str,
    /// The start of the Info column of the message in the evidence frame.
    evidence_info: Option<&'static str>,
    /// The rules that predict the error from the request.
    predicted_by: &'static [&'static str],
}

const REGISTRATION_ERRORS: &[RegistrationError] = &[
    RegistrationError {
        capture: "problem-duplicate-id.pcap",
        log: "DuplicateBrokerRegistrationException in {} microseconds. Exception message: Another broker is registered \
              with that broker id.",
        rule: "duplicate_registration",
        text_part: "Two brokers likely have node.id 1: 127.0.0.1:19092 and 127.0.0.1:19094.",
        evidence_info: Some("BrokerRegistration v4 Request, broker 1, "),
        predicted_by: &["second_process"],
    },
    RegistrationError {
        // Once the registered broker sends a heartbeat, it is known to be alive.
        capture: "problem-duplicate-id.pcap",
        log: "DuplicateBrokerRegistrationException in {} microseconds. Exception message: Another broker is registered \
              with that broker id.",
        rule: "duplicate_registration",
        text_part: "Two brokers have node.id 1: 127.0.0.1:19092 and 127.0.0.1:19094",
        evidence_info: Some("BrokerHeartbeat v1 Request, broker 1, "),
        predicted_by: &["second_process"],
    },
    RegistrationError {
        capture: "problem-fast-restart.pcap",
        log: "Another broker is registered with that broker id.",
        rule: "duplicate_registration",
        text_part: "Broker 1 has likely restarted. After a restart or a move, wait until the old session times out \
            (default 9 s).",
        evidence_info: Some("BrokerRegistration v4 Request, broker 1, "),
        predicted_by: &[],
    },
    RegistrationError {
        capture: "problem-clean-restart.pcap",
        log: "Another broker is registered with that broker id. If the broker was recently restarted this should \
              self-resolve once the heartbeat manager expires the broker's session.",
        rule: "session_not_expired",
        text_part: "must wait until its old session times out (default 9 s).",
        evidence_info: Some("BrokerHeartbeat v2 Response, "),
        predicted_by: &[],
    },
    RegistrationError {
        capture: "problem-cluster-id.pcap",
        log: "Expected cluster ID {}, but got cluster ID {} (",
        rule: "wrong_cluster",
        text_part: "Controller 127.0.0.1:9093 rejects cluster id {1}, which it accepted before. Check the",
        evidence_info: Some("Fetch v"),
        predicted_by: &[],
    },
    RegistrationError {
        capture: "problem-old-broker.pcap",
        log: "the broker does not support finalized version {} of metadata.version. The broker wants a version between {} \
              and {}, inclusive.",
        rule: "unsupported_feature",
        text_part: "The broker supports metadata.version {1}-{2}, but the finalized level is {0} (",
        evidence_info: Some("ApiVersions v3 Response"),
        predicted_by: &["level_not_supported"],
    },
    RegistrationError {
        capture: "problem-no-directories.pcap",
        log: "No directories specified in request",
        rule: "invalid_registration",
        text_part: "requires log directories, which registration v1 cannot list.",
        evidence_info: Some("BrokerRegistration v1 Request, broker 2, "),
        // It is too old as well, but the controller looks at the directories first.
        predicted_by: &["no_log_dirs", "level_not_supported"],
    },
    RegistrationError {
        capture: "problem-stolen-directory.pcap",
        log: "Broker {} is already registered with directory {} (",
        rule: "invalid_registration",
        text_part: "Log directory {1} belongs to broker {0}.",
        evidence_info: Some("BrokerRegistration v4 Request, broker 1, "),
        predicted_by: &["foreign_log_dir"],
    },
    RegistrationError {
        capture: "problem-no-authority.pcap",
        log: "Principal = User:{} is Denied operation = CLUSTER_ACTION from host = {} on resource = \
              Cluster:LITERAL:kafka-cluster for request = BrokerRegistration ",
        rule: "access_denied",
        text_part: "The sender (user {0}) is not authorized for ClusterAction on the cluster",
        evidence_info: None,
        predicted_by: &[],
    },
];

/// An error in a request other than a registration, as a log and the finding describe it in each Kafka release.
struct OtherError {
    scene: &'static str,
    /// Part of a log line; `{}` stands for a word.
    log: &'static str,
    /// The rule that reports the error, exactly once.
    rule: &'static str,
    /// Parts of the finding's text; `{0}` is the first word that `log` matched, `{cluster}` the controller's cluster
    /// id.
    text_part: &'static [&'static str],
    /// The start of the Info column of the message in the evidence frame.
    evidence_info: Option<&'static str>,
    /// Whether the error repeats, so that the finding counts its occurrences.
    repeats: bool,
}

const OTHER_ERRORS: &[OtherError] = &[
    OtherError {
        scene: "broker-port",
        log: "\"clientId\":\"raft-client-{}\",\"requestApiKeyName\":\"FETCH\"",
        rule: "wrong_listener",
        text_part: &["Node {0} is connected to a broker (127.0.0.1:", "), not a controller."],
        evidence_info: Some("ApiVersions v"),
        repeats: true,
    },
    OtherError {
        scene: "duplicate-voter",
        log: "\"requestApiKey\":80,",
        rule: "duplicate_voter",
        text_part: &["Voter 3001 is already in the voter set"],
        evidence_info: None,
        repeats: false,
    },
    OtherError {
        scene: "foreign-storage",
        log: "Unexpected error INCONSISTENT_CLUSTER_ID in FETCH response",
        rule: "wrong_cluster",
        text_part: &[
            "Controller 127.0.0.1:9093 belongs to another cluster",
            "it has the id {cluster}",
        ],
        evidence_info: Some("Fetch v"),
        repeats: true,
    },
    OtherError {
        scene: "no-cluster-action",
        log: "Principal = User:{} is Denied operation = CLUSTER_ACTION from host = ",
        rule: "access_denied",
        text_part: &["The sender (user {0}) is not authorized for ClusterAction on the cluster"],
        evidence_info: None,
        repeats: false,
    },
    OtherError {
        scene: "wrong-mechanism",
        log: "Client SASL mechanism '{}' not enabled in the server, enabled mechanisms are [{}]",
        rule: "sasl_mechanism",
        text_part: &["SASL mechanism {0} is not enabled on ", ", only {1}. "],
        evidence_info: None,
        repeats: true,
    },
    OtherError {
        scene: "wrong-password",
        log: "(Authentication failed: Invalid username or password)",
        rule: "sasl_failed",
        text_part: &[
            "SASL user broker-2 failed to authenticate",
            "The server says: Authentication failed: Invalid username or password",
        ],
        evidence_info: None,
        repeats: true,
    },
];

/// Scenes in which a broker fails before it registers or after it was accepted, each with the log line that shows the
/// failure. A scene is recorded with one or more Kafka releases.
const OTHER_FAILURES: &[(&str, &str)] = &[
    ("no-controller", "could not be established. "),
    ("twin-controller", "\"errorCode\":125,"),
    ("controller-down", "could not be established. "),
    (
        "controller-id",
        "which is inconsistent with current leader OptionalInt.empty",
    ),
    ("dead-port", "could not be established. "),
    ("deaf-port", "due to socket connection setup timeout"),
    ("full-disk", "because the log directory has failed"),
    ("long-session", "because its session has timed out"),
    (
        "no-commit",
        "Unable to register the broker because the RPC got timed out before it could be sent",
    ),
    (
        "no-majority",
        "Did not receive fetch request from the majority of the voters",
    ),
    ("no-majority", "Completed transition to CandidateState"),
    ("plaintext-to-tls", "SSL handshake failed"),
    ("removed-voter", "\"requestApiKey\":81,"),
    ("silent-controller", "due to request timeout"),
    ("stopped-process", "because its session has timed out"),
    (
        "tls-to-plaintext",
        "Invalid receive (size = 369296129 larger than 104857600)",
    ),
];

/// Scene, rule and part of the text of a finding that every recording of a scene in [`OTHER_FAILURES`] must have. The
/// finding names the same cause as the log line.
const FAILURE_FINDINGS: &[(&str, &str, &str)] = &[
    (
        "twin-controller",
        "quorum_voter_key",
        " is not voter 3002. Compare node.id and controller.quorum.voters",
    ),
    ("controller-down", "leader_changed", "Node 3000 is leader again"),
    (
        "long-session",
        "heartbeat_gap",
        "Broker 2 was fenced, because no heartbeat arrived in time.",
    ),
    (
        "no-commit",
        "majority_not_fetching",
        "No majority, because voters 3001, 3002 have stopped fetching",
    ),
    ("no-majority", "no_leader", "No leader"),
    (
        "removed-voter",
        "removed_voter_running",
        "Node 3001 was removed from the voters but is still running, as an observer",
    ),
    (
        "removed-voter",
        "voter_removed",
        "Controller 3001 was removed from the voters",
    ),
    (
        "stopped-process",
        "heartbeat_gap",
        " was fenced, because no heartbeat arrived in time.",
    ),
];

/// Scene, rule and start of the text of a finding about failed connections. It occurs once in each release, and matches
/// the log line in [`OTHER_FAILURES`].
const CONNECTION_FINDINGS: &[(&str, &str, &str)] = &[
    (
        "controller-down",
        "controller_unreachable",
        "Controller 127.0.0.1:9093 refuses all connections. ",
    ),
    (
        "dead-port",
        "controller_unreachable",
        "127.0.0.1:9099 refuses all connections",
    ),
    ("deaf-port", "controller_unreachable", "127.0.0.1:9099 does not respond"),
    (
        "silent-controller",
        "controller_unresponsive",
        "127.0.0.1:9093 accepts connections but does not respond.",
    ),
    (
        "tls-to-plaintext",
        "tls_to_plaintext_listener",
        "127.0.0.1:9093 speaks plaintext, but the client speaks TLS.",
    ),
];

/// Scene and rule of other findings that are correct in that scene.
const ALLOWED_FINDINGS: &[(&str, &str)] = &[
    // The kind of listener is known before the request fails.
    ("broker-port", "raft_at_broker"),
    // The broker's requests also fail before it registers.
    ("cluster-id", "wrong_cluster"),
    ("no-authority", "access_denied"),
    // Both read the log before the second one registers.
    ("duplicate-id", "duplicate_node_id"),
    ("full-disk", "log_dir_offline"),
    ("controller-id", "duplicate_controller_id"),
    // The controllers that have crashed.
    ("no-majority", "controller_unreachable"),
    // The broker retries before the first response arrives, and Kafka 3.3 registers it again.
    ("no-commit", "epoch_changed"),
    // The broker waits for a response that never arrives.
    ("silent-controller", "heartbeat_gap"),
    ("long-session", "fetch_gap"),
    // Only if the process resumes on a connection that was open before it stopped.
    ("stopped-process", "fetch_gap"),
];

/// Captures that were rebuilt from bug reports: capture, rule, number of findings, and part of the first text.
const REBUILT: &[(&str, &str, usize, &str)] = &[
    (
        "fenced-behind-a-busy-log.pcap",
        "still_fenced",
        1,
        "it never catches up with the metadata log.",
    ),
    (
        "fenced-though-caught-up.pcap",
        "still_fenced",
        1,
        "although it has caught up and asks to be unfenced.",
    ),
    (
        "no-active-controller.pcap",
        "not_controller",
        9,
        " is not the active controller",
    ),
    (
        "timed-out-on-the-controller.pcap",
        "timed_out",
        4,
        "with REQUEST_TIMED_OUT (7). It may still take effect",
    ),
    ("timed-out-on-the-controller.pcap", "controller_rejected", 0, ""),
    ("timed-out-on-the-controller.pcap", "still_fenced", 0, ""),
    (
        "seen-on-both-sides-of-nat.pcap",
        "retry",
        1,
        "its last attempt has had no response yet",
    ),
];

#[test]
fn rebuilt_problems_are_explained() {
    for &(capture, rule, times, first) in REBUILT {
        let texts = finding_texts(capture, rule);
        assert_eq!(texts.len(), times, "{capture}: {rule}: {texts:?}");
        assert!(times == 0 || texts[0].contains(first), "{capture}: {rule}: {texts:?}");
    }
}

#[test]
fn no_active_controller_is_reported_after_all_controllers_have_rejected() {
    let texts = finding_texts("no-active-controller.pcap", "not_controller");
    let no_active_controller: Vec<bool> = texts
        .iter()
        .map(|text| text.contains("likely no active controller"))
        .collect();
    assert_eq!(
        no_active_controller,
        [false, false, false, true, true, true, true, true, true]
    );
}

/// The texts of the findings of `rule` in a capture, in order.
fn finding_texts(capture: &str, rule: &str) -> Vec<String> {
    let path = captures()
        .into_iter()
        .find(|path| name(path) == capture)
        .expect("the capture should exist");
    message_findings(&dissect_capture(&path))
        .filter(|item| item.rule.name == rule)
        .map(|item| item.text)
        .collect()
}

/// The findings about the PDUs of a capture, in order.
fn message_findings(dissected: &DissectedCapture) -> impl Iterator<Item = ExpertItem> {
    dissected.pdus.iter().flat_map(|pdu| {
        pdu_expert_items(
            &dissected.analysis,
            pdu.dissection.id.expect("the PDU should be recorded"),
        )
    })
}

#[test]
fn failed_connections_are_reported_once() {
    for &(scene_name, rule, text_part) in CONNECTION_FINDINGS {
        let scenes: Vec<PathBuf> = problem_captures()
            .into_iter()
            .filter(|path| scene(name(path)) == scene_name)
            .collect();
        assert!(!scenes.is_empty(), "{scene_name}");
        for capture in scenes {
            let items: Vec<ExpertItem> = connection_findings(&capture)
                .into_iter()
                .filter(|item| item.rule.name == rule)
                .collect();
            let is_match =
                matches!(&items[..], [item] if item.text.starts_with(text_part) && item.rule.severity > Severity::Note);
            assert!(
                is_match,
                "{}: {:?}",
                name(&capture),
                items.iter().map(ToString::to_string).collect::<Vec<_>>()
            );
        }
    }
}

/// The findings about the connections in a capture.
fn connection_findings(capture: &Path) -> Vec<ExpertItem> {
    connection_expert_items(&dissect_capture(capture).analysis)
        .into_iter()
        .map(|(_, item)| item)
        .collect()
}

#[test]
fn every_rejected_registration_is_explained_as_in_the_controller_log() {
    let mut confirmed = BTreeSet::new();
    for capture in problem_captures() {
        let dissected = dissect_capture(&capture);
        for (registration, reason) in rejected_registrations(&log(&capture)) {
            let response = find_response(&dissected, &registration);
            let items = pdu_expert_items(
                &dissected.analysis,
                response.dissection.id.expect("the PDU should be recorded"),
            );
            let is_match = |(_, cause): &(usize, &RegistrationError)| {
                cause.capture == name(&capture) && cause.matches(&reason, &items, &dissected)
            };
            let cause = REGISTRATION_ERRORS.iter().enumerate().find(is_match);
            let lines: Vec<String> = items.iter().map(ToString::to_string).collect();
            let (index, _) = cause.unwrap_or_else(|| panic!("{}:\n{reason}\n{}", name(&capture), lines.join("\n")));
            confirmed.insert(index);
        }
    }
    assert_eq!(
        confirmed.len(),
        REGISTRATION_ERRORS.len(),
        "only these causes occur: {confirmed:?}"
    );
}

#[test]
fn errors_before_a_registration_are_explained_as_in_the_kafka_log() {
    let mut confirmed = BTreeMap::new();
    for capture in problem_captures() {
        for error in OTHER_ERRORS.iter().filter(|error| error.scene == scene(name(&capture))) {
            error.assert_matches(&capture);
            *confirmed.entry(error.scene).or_insert(0) += 1;
        }
    }
    // Each scene is recorded with three releases, except voter changes, which only the newest supports.
    let expected = OTHER_ERRORS
        .iter()
        .map(|error| (error.scene, if error.scene == "duplicate-voter" { 1 } else { 3 }));
    assert_eq!(confirmed, expected.collect());
}

impl OtherError {
    /// Asserts that the log and the finding name the same cause.
    fn assert_matches(&self, capture: &Path) {
        let dissected = dissect_capture(capture);
        let log = log(capture);
        let lines = log["quotes"]
            .as_array()
            .expect("a log has quotes")
            .iter()
            .filter_map(|quote| quote["line"].as_str());
        let words = lines
            .filter_map(|line| match_pattern(line, self.log))
            .next()
            .expect("the log should have a matching line");

        let items: Vec<ExpertItem> = message_findings(&dissected)
            .filter(|item| item.rule.name == self.rule)
            .collect();
        let [item] = &items[..] else {
            panic!("{}: {} times", name(capture), items.len())
        };
        let cluster = log["cluster_id"].as_str().expect("a log has a cluster id");
        for part in self.text_part {
            let text_part = fill_in(&part.replace("{cluster}", cluster), &words);
            assert!(item.text.contains(&text_part), "{}: {text_part}\n{item}", name(capture));
        }
        assert_eq!(item.rule.severity, Severity::Error);
        assert_eq!(item.occurrences.is_some(), self.repeats, "{}: {item}", name(capture));
        assert!(
            has_evidence(self.evidence_info, item, &dissected),
            "{}: {item}",
            name(capture)
        );
    }
}

/// Whether the Info column of the finding's evidence frame starts with `evidence_info`. `None` expects no evidence.
fn has_evidence(evidence_info: Option<&str>, item: &ExpertItem, dissected: &DissectedCapture) -> bool {
    match (evidence_info, item.evidence) {
        (Some(evidence_info), Some((_, frame))) => dissected
            .pdus
            .iter()
            .any(|pdu| pdu.captured.frame == frame && info(pdu).starts_with(evidence_info)),
        (evidence_info, evidence) => evidence_info.is_none() && evidence.is_none(),
    }
}

#[test]
fn recordings_of_problems_have_no_unexpected_findings() {
    for capture in problem_captures() {
        let expected = expected_rules(name(&capture));
        let unexpected = warnings_and_errors(&capture, |item| !expected.contains(&item.rule.name));
        assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
    }
}

/// The rules that the tables above expect or allow in a capture.
fn expected_rules(capture: &str) -> Vec<&'static str> {
    let capture_scene = scene(capture);
    let mut rules = Vec::new();
    for cause in REGISTRATION_ERRORS.iter().filter(|cause| cause.capture == capture) {
        rules.extend_from_slice(cause.predicted_by);
        rules.push(cause.rule);
    }
    for error in OTHER_ERRORS.iter().filter(|error| error.scene == capture_scene) {
        rules.push(error.rule);
    }
    for &(scene, rule) in ALLOWED_FINDINGS {
        if scene == capture_scene {
            rules.push(rule);
        }
    }
    for &(scene, rule, _) in FAILURE_FINDINGS.iter().chain(CONNECTION_FINDINGS) {
        if scene == capture_scene {
            rules.push(rule);
        }
    }
    rules
}

#[test]
fn problems_without_an_error_response_are_explained() {
    for capture in problem_captures() {
        for (_, rule, text_part) in FAILURE_FINDINGS.iter().filter(|entry| entry.0 == scene(name(&capture))) {
            let texts = finding_texts(name(&capture), rule);
            assert!(
                texts.iter().any(|text| text.contains(text_part)),
                "{}: {rule}: {texts:?}",
                name(&capture)
            );
        }
    }
}

/// People read findings in a list, which shows equal texts once.
#[test]
fn a_repeated_cause_has_the_same_text() {
    const MAX_TEXTS: usize = 3;
    let mut too_varied = Vec::new();
    for capture in problem_captures() {
        let DissectedCapture { pdus, analysis } = dissect_capture(&capture);
        let mut texts: BTreeMap<(&str, String), BTreeSet<String>> = BTreeMap::new();
        for pdu in &pdus {
            let id = pdu.dissection.id.expect("the PDU should be recorded");
            for item in pdu_expert_items(&analysis, id)
                .into_iter()
                .filter(|item| item.rule.severity > Severity::Chat)
            {
                let broker = format!("{:?}", analysis.state().capture.pdus.named_broker(id));
                texts.entry((item.rule.name, broker)).or_default().insert(item.text);
            }
        }
        for (subject, variants) in texts {
            if variants.len() > MAX_TEXTS {
                too_varied.push((name(&capture).to_owned(), subject, variants));
            }
        }
    }
    assert!(too_varied.is_empty(), "{too_varied:#?}");
}

#[test]
fn a_pause_within_a_long_session_is_not_a_problem() {
    // Broker 2 is silent for 13 s first, with a session timeout of 20 s.
    assert_eq!(finding_texts("problem-long-session.pcap", "heartbeat_gap").len(), 1);
}

#[test]
fn a_quorum_without_majority_names_the_voters_that_are_down() {
    for capture in ["problem-no-majority.pcap", "problem-no-majority-3.9.pcap"] {
        let texts = finding_texts(capture, "no_leader");
        assert_eq!(texts.len(), 1, "{texts:?}");
        assert!(texts[0].contains("voters 3001, 3002 are silent"), "{texts:?}");
    }
}

#[test]
fn logs_name_the_cause_when_no_registration_is_rejected() {
    for capture in all_problem_captures()
        .iter()
        .filter(|capture| !has_rejected_registration(capture))
    {
        let log = log(capture);
        let scene = scene(name(capture));
        assert_eq!(rejected_registrations(&log).count(), 0);
        let quotes = log["quotes"].as_array().expect("a log has quotes");
        let error = OTHER_ERRORS.iter().map(|error| (error.scene, error.log));
        let lines = OTHER_FAILURES
            .iter()
            .copied()
            .chain(error)
            .filter(|known| known.0 == scene)
            .map(|known| known.1);
        let is_quoted = |line: &str| {
            quotes
                .iter()
                .any(|quote| match_pattern(quote["line"].as_str().unwrap_or(""), line).is_some())
        };
        assert!(
            lines.clone().any(is_quoted),
            "{}: {:?} in {log}",
            name(capture),
            lines.collect::<Vec<_>>()
        );
    }
}

#[test]
fn every_known_problem_has_a_recording() {
    let recorded_scenes: BTreeSet<String> = all_problem_captures()
        .iter()
        .map(|capture| scene(name(capture)).to_owned())
        .collect();
    for &(scene, _) in OTHER_FAILURES.iter().chain(ALLOWED_FINDINGS) {
        assert!(recorded_scenes.contains(scene), "{scene}");
    }
    for error in OTHER_ERRORS {
        assert!(recorded_scenes.contains(error.scene), "{}", error.scene);
    }
    for (scene, ..) in FAILURE_FINDINGS {
        assert!(OTHER_FAILURES.iter().any(|known| known.0 == *scene), "{scene}");
    }
    for cause in REGISTRATION_ERRORS {
        assert!(recorded_scenes.contains(scene(cause.capture)), "{}", cause.capture);
    }
}

#[test]
fn healthy_clusters_have_no_warnings() {
    let healthy: Vec<PathBuf> = captures()
        .into_iter()
        .filter(|path| name(path).contains("-kafka-"))
        .collect();
    assert!(healthy.len() >= 6, "only {healthy:?}");
    let warnings: Vec<String> = healthy
        .iter()
        .flat_map(|capture| warnings_and_errors(capture, |_| true))
        .collect();
    assert!(warnings.is_empty(), "{}", warnings.join("\n"));
}

impl RegistrationError {
    /// Whether both the log line `reason` and one of the findings name this cause.
    fn matches(&self, reason: &str, items: &[ExpertItem], dissected: &DissectedCapture) -> bool {
        let Some(words) = match_pattern(reason, self.log) else {
            return false;
        };
        let text_part = fill_in(self.text_part, &words);
        // A broker that has shut down cleanly only has to wait.
        let severity = if self.rule == "session_not_expired" {
            Severity::Note
        } else {
            Severity::Error
        };
        items.iter().any(|item| {
            item.rule.name == self.rule
                && item.rule.severity == severity
                && item.text.contains(&text_part)
                && has_evidence(self.evidence_info, item, dissected)
        })
    }
}

/// The words of `line` at the places where `pattern` has `{}`, or `None` if the line does not contain the pattern.
fn match_pattern<'a>(line: &'a str, pattern: &str) -> Option<Vec<&'a str>> {
    let mut parts = pattern.split("{}");
    let (_, mut rest) = line.split_once(parts.next()?)?;
    let mut words = Vec::new();
    for part in parts {
        let (word, after) = rest.split_once(part)?;
        words.push(word);
        rest = after;
    }
    if words.iter().any(|word| word.contains(' ')) {
        return None;
    }
    Some(words)
}

/// Replaces `{0}`, `{1}` and so on in `template` with `words`.
fn fill_in(template: &str, words: &[&str]) -> String {
    let mut text = template.to_owned();
    for (index, word) in words.iter().enumerate() {
        text = text.replace(&format!("{{{index}}}"), word);
    }
    text
}

fn info(pdu: &DissectedPdu) -> String {
    let mut info = String::new();
    write_info(
        &pdu.dissection,
        &pdu.captured.bytes,
        &pdu.tape,
        &State::default(),
        &mut info,
    );
    info
}

fn problem_captures() -> Vec<PathBuf> {
    captures()
        .into_iter()
        .filter(|path| name(path).starts_with("problem-"))
        .collect()
}

/// The captures of problems, including those with TLS, which these tests cannot read.
fn all_problem_captures() -> Vec<PathBuf> {
    all_captures()
        .into_iter()
        .filter(|path| name(path).starts_with("problem-"))
        .collect()
}

/// The scene of a capture, without the Kafka release: `dead-port` for `problem-dead-port-3.3.pcap`.
fn scene(capture: &str) -> &str {
    let scene = capture.trim_start_matches("problem-");
    let scene = scene
        .strip_suffix(".pcap")
        .or_else(|| scene.strip_suffix(".pcapng"))
        .unwrap_or(scene);
    ["-3.3", "-3.9"]
        .iter()
        .find_map(|release| scene.strip_suffix(release))
        .unwrap_or(scene)
}

/// Whether the controller rejects a registration in this capture.
fn has_rejected_registration(capture: &Path) -> bool {
    REGISTRATION_ERRORS.iter().any(|cause| cause.capture == name(capture))
}

fn log(capture: &Path) -> Value {
    let log = fs::read(capture.with_extension("log.json")).expect("every recorded capture has a log");
    serde_json::from_slice(&log).expect("a log is JSON")
}

/// The rejected registrations of a log, each with the line of the controller's log that gives the reason.
fn rejected_registrations(log: &Value) -> impl Iterator<Item = (Value, String)> {
    let registrations = log["registrations"].as_array().expect("a log has registrations").iter();
    let rejected = registrations.filter(|registration| registration["response"]["errorCode"] != 0);
    let reason = |registration: &Value| registration["evidence"]["reason"]["line"].as_str().map(str::to_owned);
    rejected.map(move |rejected| {
        (
            rejected.clone(),
            reason(rejected).expect("the controller should log the reason"),
        )
    })
}

/// Finds the response to a registration by the broker's port and the correlation id, which follows the size prefix.
fn find_response<'a>(dissected: &'a DissectedCapture, registration: &Value) -> &'a DissectedPdu {
    let is_match = |pdu: &&DissectedPdu| {
        let id = pdu
            .captured
            .bytes
            .get(4..8)
            .and_then(|id| Some(i32::from_be_bytes(*id.first_chunk()?)));
        pdu.dissection.direction == Direction::Response
            && registration["client_port"] == pdu.captured.destination.port()
            && registration["correlation_id"] == Value::from(id)
    };
    dissected
        .pdus
        .iter()
        .find(is_match)
        .unwrap_or_else(|| panic!("the capture has no response to {registration}"))
}

/// The warnings and errors in a capture that match `include`.
fn warnings_and_errors(capture: &Path, include: impl Fn(&ExpertItem) -> bool) -> Vec<String> {
    let dissected = dissect_capture(capture);
    let connection_items = connection_expert_items(&dissected.analysis)
        .into_iter()
        .map(|(_, item)| item);
    message_findings(&dissected)
        .chain(connection_items)
        .filter(|item| item.rule.severity > Severity::Note && include(item))
        .map(|item| format!("{}: {item}", name(capture)))
        .collect()
}
