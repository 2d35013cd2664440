//! Compares the findings in recordings of real problems with the controller's own log, which is quoted in `NAME.log.json`.
//! Healthy clusters must not have any warnings.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use kraft::internals::bytes::expert::Severity;
use kraft::internals::schema::Direction;
use serde_json::Value;

use crate::support::corpus::{captures, files, is_capture, name};
use crate::support::dissection::{DissectedCapture, DissectedPdu, dissect_capture};
use crate::support::expert_items::{ExpertItem, connection_expert_items, pdu_expert_items};

/// A cause in the words of the controller's log, and in those of the finding beside it.
struct Cause {
    capture: &'static str,
    /// Part of the log line; `{}` stands for a word.
    log: &'static str,
    /// The rule that speaks of the response.
    rule: &'static str,
    /// Part of what it says; `{0}` is the first word of the log line.
    says: &'static str,
    /// How the message in the frame of the evidence is summed up.
    by: Option<&'static str>,
    /// The rules that foresaw it in the request.
    foreseen: &'static [&'static str],
}

const CAUSES: &[Cause] = &[
    Cause {
        capture: "problem-duplicate-id.pcap",
        log: "DuplicateBrokerRegistrationException in {} microseconds. Exception message: Another broker is registered \
              with that broker id.",
        rule: "duplicate_registration",
        says: "Two brokers likely have node.id 1, change one: 127.0.0.1:19092 and 127.0.0.1:19094.",
        by: Some("BrokerRegistration v4 Request, broker 1, "),
        foreseen: &["second_process"],
    },
    Cause {
        // As soon as the holder sends a heartbeat, it is known to be alive.
        capture: "problem-duplicate-id.pcap",
        log: "DuplicateBrokerRegistrationException in {} microseconds. Exception message: Another broker is registered \
              with that broker id.",
        rule: "duplicate_registration",
        says: "Two brokers have node.id 1, change one: 127.0.0.1:19092 and 127.0.0.1:19094",
        by: Some("BrokerHeartbeat v1 Request, broker 1, "),
        foreseen: &["second_process"],
    },
    Cause {
        capture: "problem-fast-restart.pcap",
        log: "Another broker is registered with that broker id.",
        rule: "duplicate_registration",
        says: "Broker 1 has likely restarted: wait until its old session times out (default 9 s).",
        by: Some("BrokerRegistration v4 Request, broker 1, "),
        foreseen: &[],
    },
    Cause {
        capture: "problem-clean-restart.pcap",
        log: "Another broker is registered with that broker id. If the broker was recently restarted this should \
              self-resolve once the heartbeat manager expires the broker's session.",
        rule: "session_not_expired",
        says: "must wait until its old session times out (default 9 s).",
        by: Some("BrokerHeartbeat v2 Response, "),
        foreseen: &[],
    },
    Cause {
        capture: "problem-cluster-id.pcap",
        log: "Expected cluster ID {}, but got cluster ID {} (",
        rule: "wrong_cluster",
        says: "Controller 127.0.0.1:9093 does not belong to cluster {1}. Was its storage reformatted?",
        by: Some("BrokerRegistration v4 Request, broker 1, "),
        foreseen: &[],
    },
    Cause {
        capture: "problem-old-broker.pcap",
        log: "the broker does not support finalized version {} of metadata.version. The broker wants a version between {} \
              and {}, inclusive.",
        rule: "unsupported_feature",
        says: "The broker supports metadata.version {1}-{2}, but the finalized level is {0} (",
        by: Some("ApiVersions v3 Response"),
        foreseen: &["level_not_supported"],
    },
    Cause {
        capture: "problem-no-directories.pcap",
        log: "No directories specified in request",
        rule: "invalid_registration",
        says: "The broker has no log directories.",
        by: Some("BrokerRegistration v1 Request, broker 2, "),
        // It is too old as well, but the controller looks at the directories first.
        foreseen: &["no_log_dirs", "level_not_supported"],
    },
    Cause {
        capture: "problem-stolen-directory.pcap",
        log: "Broker {} is already registered with directory {} (",
        rule: "invalid_registration",
        says: "Log directory {1} belongs to broker {0}.",
        by: Some("BrokerRegistration v4 Request, broker 1, "),
        foreseen: &["foreign_log_dir"],
    },
    Cause {
        capture: "problem-no-authority.pcap",
        log: "Principal = User:{} is Denied operation = CLUSTER_ACTION from host = {} on resource = \
              Cluster:LITERAL:kafka-cluster for request = BrokerRegistration ",
        rule: "not_authorized",
        says: "SASL user {0} is not authorized for ClusterAction on the cluster",
        by: None,
        foreseen: &[],
    },
];

/// What is refused before a broker registers, or beside that, in the words of a log and in those of the finding that names it in
/// each release.
struct Named {
    scene: &'static str,
    /// Part of a log line; `{}` stands for a word.
    log: &'static str,
    /// The rule that speaks once.
    rule: &'static str,
    /// Parts of what it says; `{0}` is the first word of the log line, `{cluster}` the id of the controller's cluster.
    says: &'static [&'static str],
    /// How the message in the frame of the evidence is summed up.
    by: Option<&'static str>,
    /// Whether it comes again, and is counted.
    again: bool,
}

const NAMED: &[Named] = &[
    Named {
        scene: "broker-port",
        log: "\"clientId\":\"raft-client-{}\",\"requestApiKeyName\":\"FETCH\"",
        rule: "wrong_listener",
        says: &["Node {0} is connected to a broker (127.0.0.1:", "), not a controller."],
        by: Some("ApiVersions v"),
        again: true,
    },
    Named {
        scene: "duplicate-voter",
        log: "\"requestApiKey\":80,",
        rule: "duplicate_voter",
        says: &["Voter 3001 is already in the voter set"],
        by: None,
        again: false,
    },
    Named {
        scene: "foreign-storage",
        log: "Unexpected error INCONSISTENT_CLUSTER_ID in FETCH response",
        rule: "quorum_wrong_cluster",
        says: &[
            "Node 2 and controller 127.0.0.1:9093 belong to different clusters.",
            "the controller has {cluster}",
        ],
        by: Some("Fetch v"),
        again: true,
    },
    Named {
        scene: "no-cluster-action",
        log: "Principal = User:{} is Denied operation = CLUSTER_ACTION from host = ",
        rule: "quorum_not_authorized",
        says: &["SASL user {0} of node 2 is not authorized for ClusterAction on the cluster"],
        by: None,
        again: false,
    },
    Named {
        scene: "wrong-mechanism",
        log: "Client SASL mechanism '{}' not enabled in the server, enabled mechanisms are [{}]",
        rule: "sasl_mechanism",
        says: &["SASL mechanism {0} is not enabled on the server", ", only {1}. "],
        by: None,
        again: true,
    },
    Named {
        scene: "wrong-password",
        log: "(Authentication failed: Invalid username or password)",
        rule: "sasl_failed",
        says: &[
            "SASL user broker-2 failed to authenticate",
            "The server says: Authentication failed: Invalid username or password",
        ],
        by: None,
        again: true,
    },
];

/// Scenes, in one or more releases, in which a broker fails before it registers or after it was accepted, and the log line
/// that says so.
const NOT_REFUSED: &[(&str, &str)] = &[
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

/// What a rule says in each recording of a scene of [`NOT_REFUSED`], the cause that the log line tells.
const SPOKEN: &[(&str, &str, &str)] = &[
    (
        "twin-controller",
        "quorum_voter_key",
        " is not voter 3002. Compare node.id and controller.quorum.voters",
    ),
    ("controller-down", "leader_changed", "Node 3000 is leader again"),
    (
        "long-session",
        "heartbeat_gap",
        "Broker 2 was fenced, because it sent no heartbeat in time.",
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
        " was fenced, because it sent no heartbeat in time.",
    ),
];

/// Scenes in which connections go nowhere: what is said of them, once in each release, beside the log line that says so above.
const GO_NOWHERE: &[(&str, &str, &str)] = &[
    (
        "controller-down",
        "controller_refuses_connections",
        "127.0.0.1:9093 refuses all connections: ",
    ),
    (
        "dead-port",
        "controller_refuses_connections",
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

/// What else is rightly said in a scene: a rule.
const BESIDE: &[(&str, &str)] = &[
    // What the client is at shows before it is refused.
    ("broker-port", "raft_at_broker"),
    // The broker is refused before it registers, too.
    ("cluster-id", "quorum_wrong_cluster"),
    ("no-authority", "quorum_not_authorized"),
    // Both read the log before the second one registers.
    ("duplicate-id", "duplicate_node_id"),
    ("full-disk", "log_dir_offline"),
    ("controller-id", "duplicate_controller_id"),
    // Those that have crashed.
    ("no-majority", "controller_refuses_connections"),
    // The broker asks again before the first answer comes, and 3.3 registers it again.
    ("no-commit", "epoch_changed"),
    // The broker waits for an answer that does not come.
    ("silent-controller", "heartbeat_gap"),
    ("long-session", "fetch_gap"),
    // Only where the process goes on by a connection that was open before it stopped.
    ("stopped-process", "fetch_gap"),
];

/// Captures that were rebuilt after reports: a rule, how often it speaks, and what it says first.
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
        3,
        "did not process the registration in time",
    ),
    (
        "timed-out-on-the-controller.pcap",
        "heartbeat_timed_out",
        4,
        "did not process the heartbeat in time",
    ),
    ("timed-out-on-the-controller.pcap", "registration_rejected", 0, ""),
    ("timed-out-on-the-controller.pcap", "heartbeat_rejected", 0, ""),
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
        let spoken = spoken(capture, rule);
        assert_eq!(spoken.len(), times, "{capture}: {rule}: {spoken:?}");
        assert!(times == 0 || spoken[0].contains(first), "{capture}: {rule}: {spoken:?}");
    }
}

#[test]
fn no_active_controller_is_reported_after_all_have_refused() {
    let spoken = spoken("no-active-controller.pcap", "not_controller");
    let nobody: Vec<bool> = spoken
        .iter()
        .map(|text| text.contains("likely no active controller"))
        .collect();
    assert_eq!(nobody, [false, false, false, true, true, true, true, true, true]);
}

/// What a rule says in a capture, in order.
fn spoken(capture: &str, rule: &str) -> Vec<String> {
    let path = captures()
        .into_iter()
        .find(|path| name(path) == capture)
        .expect("the capture is there");
    let DissectedCapture {
        pdus: scenario,
        analysis,
    } = dissect_capture(&path);
    let told = scenario
        .iter()
        .flat_map(|said| pdu_expert_items(&analysis, said.summary.id.expect("it is recorded")));
    told.filter(|told| told.rule.name == rule)
        .map(|told| told.text)
        .collect()
}

#[test]
fn failed_connections_are_reported_once() {
    for &(scene_of, rule, says) in GO_NOWHERE {
        let scenes: Vec<PathBuf> = trouble()
            .into_iter()
            .filter(|path| scene(name(path)) == scene_of)
            .collect();
        assert!(!scenes.is_empty(), "{scene_of}");
        for capture in scenes {
            let told: Vec<ExpertItem> = said_of_connections(&capture)
                .into_iter()
                .filter(|told| told.rule.name == rule)
                .collect();
            let is_it =
                matches!(&told[..], [told] if told.text.starts_with(says) && told.rule.severity > Severity::Note);
            assert!(
                is_it,
                "{}: {:?}",
                name(&capture),
                told.iter().map(ToString::to_string).collect::<Vec<_>>()
            );
        }
    }
}

/// What is said of the connections in a capture.
fn said_of_connections(capture: &Path) -> Vec<ExpertItem> {
    connection_expert_items(&dissect_capture(capture).analysis)
        .into_iter()
        .map(|(_, told)| told)
        .collect()
}

#[test]
fn every_refusal_is_explained_as_the_controller_explains_it() {
    let mut confirmed = BTreeSet::new();
    for capture in trouble() {
        let scenario = dissect_capture(&capture);
        for (registration, reason) in refusals(&log(&capture)) {
            let answer = answer(&scenario, &registration);
            let told = pdu_expert_items(&scenario.analysis, answer.summary.id.expect("it is recorded"));
            let is_it = |(_, cause): &(usize, &Cause)| {
                cause.capture == name(&capture) && cause.tells(&reason, &told, &scenario)
            };
            let cause = CAUSES.iter().enumerate().find(is_it);
            let lines: Vec<String> = told.iter().map(ToString::to_string).collect();
            let (index, _) = cause.unwrap_or_else(|| panic!("{}:\n{reason}\n{}", name(&capture), lines.join("\n")));
            confirmed.insert(index);
        }
    }
    assert_eq!(confirmed.len(), CAUSES.len(), "only these causes occur: {confirmed:?}");
}

#[test]
fn refusals_before_a_registration_are_explained_as_in_kafkas_log() {
    let mut confirmed = BTreeMap::new();
    for capture in trouble() {
        for named in NAMED.iter().filter(|named| named.scene == scene(name(&capture))) {
            named.confirm(&capture);
            *confirmed.entry(named.scene).or_insert(0) += 1;
        }
    }
    // Three releases, but for changes of the voters, which the newest ones have.
    let want = NAMED
        .iter()
        .map(|named| (named.scene, if named.scene == "duplicate-voter" { 1 } else { 3 }));
    assert_eq!(confirmed, want.collect());
}

impl Named {
    /// Fails where log and finding do not tell the same.
    fn confirm(&self, capture: &Path) {
        let scenario = dissect_capture(capture);
        let log = log(capture);
        let lines = log["quotes"]
            .as_array()
            .expect("a log has quotes")
            .iter()
            .filter_map(|quote| quote["line"].as_str());
        let words = lines
            .filter_map(|line| words(line, self.log))
            .next()
            .expect("the log says so");
        let told = scenario
            .pdus
            .iter()
            .flat_map(|said| pdu_expert_items(&scenario.analysis, said.summary.id.expect("it is recorded")));
        let spoken: Vec<ExpertItem> = told.filter(|told| told.rule.name == self.rule).collect();
        let [told] = &spoken[..] else {
            panic!("{}: {} times", name(capture), spoken.len())
        };
        let cluster = log["cluster_id"].as_str().expect("a log has a cluster id");
        for part in self.says {
            let fill = |says: String, (i, word): (usize, &&str)| says.replace(&format!("{{{i}}}"), word);
            let says = words.iter().enumerate().fold(part.replace("{cluster}", cluster), fill);
            assert!(told.text.contains(&says), "{}: {says}\n{told}", name(capture));
        }
        assert_eq!(told.rule.severity, Severity::Error);
        assert_eq!(told.occurrences.is_some(), self.again, "{}: {told}", name(capture));
        assert!(is_proved(self.by, told, &scenario), "{}: {told}", name(capture));
    }
}

/// Whether the evidence of a finding is a message that is summed up like this.
fn is_proved(by: Option<&str>, told: &ExpertItem, scenario: &DissectedCapture) -> bool {
    match (by, told.evidence) {
        (Some(by), Some((_, frame))) => scenario
            .pdus
            .iter()
            .any(|said| said.captured.frame == frame && info(said).starts_with(by)),
        (by, evidence) => by.is_none() && evidence.is_none(),
    }
}

#[test]
fn recordings_of_problems_have_no_unexpected_findings() {
    for capture in trouble() {
        let expected: Vec<&str> = CAUSES
            .iter()
            .filter(|cause| cause.capture == name(&capture))
            .flat_map(|cause| cause.foreseen.iter().copied().chain([cause.rule]))
            .chain(
                BESIDE
                    .iter()
                    .filter(|beside| beside.0 == scene(name(&capture)))
                    .map(|(_, rule)| *rule),
            )
            .chain(
                NAMED
                    .iter()
                    .filter(|named| named.scene == scene(name(&capture)))
                    .map(|named| named.rule),
            )
            .chain(
                SPOKEN
                    .iter()
                    .filter(|spoken| spoken.0 == scene(name(&capture)))
                    .map(|(_, rule, _)| *rule),
            )
            .chain(
                GO_NOWHERE
                    .iter()
                    .filter(|known| known.0 == scene(name(&capture)))
                    .map(|(_, rule, _)| *rule),
            )
            .collect();
        let unexpected = worrying(&capture, |told| !expected.contains(&told.rule.name));
        assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
    }
}

#[test]
fn problems_without_a_refusal_are_explained() {
    for capture in trouble() {
        for (_, rule, says) in SPOKEN.iter().filter(|spoken| spoken.0 == scene(name(&capture))) {
            let spoken = spoken(name(&capture), rule);
            assert!(
                spoken.iter().any(|text| text.contains(says)),
                "{}: {rule}: {spoken:?}",
                name(&capture)
            );
        }
    }
}

/// People read findings in a list, which shows equal texts once.
#[test]
fn a_repeated_cause_has_the_same_text() {
    const MOST: usize = 3;
    let mut many = Vec::new();
    for capture in trouble() {
        let DissectedCapture {
            pdus: scenario,
            analysis,
        } = dissect_capture(&capture);
        let mut texts: BTreeMap<(&str, String), BTreeSet<String>> = BTreeMap::new();
        for said in &scenario {
            let id = said.summary.id.expect("it is recorded");
            for told in pdu_expert_items(&analysis, id)
                .into_iter()
                .filter(|told| told.rule.severity > Severity::Chat)
            {
                let about = format!("{:?}", analysis.state.pdus.named_broker(id));
                texts.entry((told.rule.name, about)).or_default().insert(told.text);
            }
        }
        many.extend(
            texts
                .into_iter()
                .filter(|(_, texts)| texts.len() > MOST)
                .map(|of| (name(&capture).to_owned(), of)),
        );
    }
    assert!(many.is_empty(), "{many:#?}");
}

#[test]
fn a_pause_within_a_long_session_is_no_trouble() {
    // Broker 2 is silent for 13 s first, with a session timeout of 20 s.
    assert_eq!(spoken("problem-long-session.pcap", "heartbeat_gap").len(), 1);
}

#[test]
fn a_quorum_without_majority_names_the_voters_that_are_down() {
    for capture in ["problem-no-majority.pcap", "problem-no-majority-3.9.pcap"] {
        let spoken = spoken(capture, "no_leader");
        assert_eq!(spoken.len(), 1, "{spoken:?}");
        assert!(spoken[0].contains("voters 3001, 3002 are silent"), "{spoken:?}");
    }
}

#[test]
fn logs_name_the_cause_when_nobody_is_refused() {
    for capture in recorded().iter().filter(|capture| !is_refused(capture)) {
        let log = log(capture);
        let scene = scene(name(capture));
        assert_eq!(refusals(&log).count(), 0);
        let quotes = log["quotes"].as_array().expect("a log has quotes");
        let named = NAMED.iter().map(|named| (named.scene, named.log));
        let lines = NOT_REFUSED
            .iter()
            .copied()
            .chain(named)
            .filter(|known| known.0 == scene)
            .map(|known| known.1);
        let is_quoted = |line: &str| {
            quotes
                .iter()
                .any(|quote| words(quote["line"].as_str().unwrap_or(""), line).is_some())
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
    let there: BTreeSet<String> = recorded()
        .iter()
        .map(|capture| scene(name(capture)).to_owned())
        .collect();
    for &(scene, _) in NOT_REFUSED.iter().chain(BESIDE) {
        assert!(there.contains(scene), "{scene}");
    }
    for named in NAMED {
        assert!(there.contains(named.scene), "{}", named.scene);
    }
    for (scene, ..) in SPOKEN {
        assert!(NOT_REFUSED.iter().any(|known| known.0 == *scene), "{scene}");
    }
    for cause in CAUSES {
        assert!(there.contains(scene(cause.capture)), "{}", cause.capture);
    }
}

#[test]
fn healthy_clusters_have_no_warnings() {
    let healthy: Vec<PathBuf> = captures()
        .into_iter()
        .filter(|path| name(path).contains("-kafka-"))
        .collect();
    assert!(healthy.len() >= 6, "only {healthy:?}");
    let worrying: Vec<String> = healthy.iter().flat_map(|capture| worrying(capture, |_| true)).collect();
    assert!(worrying.is_empty(), "{}", worrying.join("\n"));
}

impl Cause {
    /// Whether log and finding both tell this cause.
    fn tells(&self, reason: &str, told: &[ExpertItem], scenario: &DissectedCapture) -> bool {
        let Some(words) = words(reason, self.log) else {
            return false;
        };
        let fill = |says: String, (i, word): (usize, &&str)| says.replace(&format!("{{{i}}}"), word);
        let says = words.iter().enumerate().fold(self.says.to_owned(), fill);
        // Who has shut down cleanly has only to wait.
        let severity = if self.rule == "session_not_expired" {
            Severity::Note
        } else {
            Severity::Error
        };
        told.iter().any(|told| {
            told.rule.name == self.rule
                && told.rule.severity == severity
                && told.text.contains(&says)
                && is_proved(self.by, told, scenario)
        })
    }
}

/// The words of a line that stand where `pattern` has `{}`, if the line has such a part.
fn words<'a>(line: &'a str, pattern: &str) -> Option<Vec<&'a str>> {
    let mut parts = pattern.split("{}");
    let (_, mut rest) = line.split_once(parts.next()?)?;
    let mut words = Vec::new();
    for part in parts {
        let (word, after) = rest.split_once(part)?;
        words.push(word);
        rest = after;
    }
    words.iter().all(|word| !word.contains(' ')).then_some(words)
}

fn info(said: &DissectedPdu) -> String {
    let mut info = String::new();
    said.summary.write_info(&said.captured.bytes, &said.tape, &mut info);
    info
}

fn trouble() -> Vec<PathBuf> {
    captures()
        .into_iter()
        .filter(|path| name(path).starts_with("problem-"))
        .collect()
}

/// Those with TLS as well, which cannot be read here.
fn recorded() -> Vec<PathBuf> {
    files()
        .into_iter()
        .filter(|path| is_capture(path) && name(path).starts_with("problem-"))
        .collect()
}

/// What a capture shows, in whatever release: `dead-port` of `problem-dead-port-3.3.pcap`.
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

/// Whether the controller refuses a registration.
fn is_refused(capture: &Path) -> bool {
    CAUSES.iter().any(|cause| cause.capture == name(capture))
}

fn log(capture: &Path) -> Value {
    let log = fs::read(capture.with_extension("log.json")).expect("every recorded capture has a log");
    serde_json::from_slice(&log).expect("a log is JSON")
}

/// The refused registrations of a log, each with the line of the controller's log that says why.
fn refusals(log: &Value) -> impl Iterator<Item = (Value, String)> {
    let registrations = log["registrations"].as_array().expect("a log has registrations").iter();
    let refused = registrations.filter(|registration| registration["response"]["errorCode"] != 0);
    let reason = |registration: &Value| registration["evidence"]["reason"]["line"].as_str().map(str::to_owned);
    refused.map(move |refused| (refused.clone(), reason(refused).expect("the controller says why")))
}

/// The response to a registration: to the port of its broker, with its correlation id behind the size prefix.
fn answer<'a>(scenario: &'a DissectedCapture, registration: &Value) -> &'a DissectedPdu {
    let is_it = |said: &&DissectedPdu| {
        let id = said
            .captured
            .bytes
            .get(4..8)
            .and_then(|id| Some(i32::from_be_bytes(*id.first_chunk()?)));
        said.summary.direction == Direction::Response
            && registration["client_port"] == said.captured.destination.port()
            && registration["correlation_id"] == Value::from(id)
    };
    scenario
        .pdus
        .iter()
        .find(is_it)
        .unwrap_or_else(|| panic!("the capture has no response to {registration}"))
}

/// What is said above a note in a capture.
fn worrying(capture: &Path, counts: impl Fn(&ExpertItem) -> bool) -> Vec<String> {
    let DissectedCapture {
        pdus: scenario,
        analysis,
    } = dissect_capture(capture);
    let told = scenario
        .iter()
        .flat_map(|said| pdu_expert_items(&analysis, said.summary.id.expect("it is recorded")));
    let of_connections = connection_expert_items(&analysis).into_iter().map(|(_, told)| told);
    let worrying = told
        .chain(of_connections)
        .filter(|told| told.rule.severity > Severity::Note && counts(told));
    worrying.map(|told| format!("{}: {told}", name(capture))).collect()
}
