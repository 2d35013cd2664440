//! Recordings in which the traffic refutes the usual cause of a symptom.

use kraft_capture::Reader;
use kraft_report::{Report, Verdict};
use kraft_testing::recordings::{only_alarm, recording, report_of_recording};
use kraft_testing::reports::verbose;

/// Asserts that the verbose report has all of the `true_words`, and none of the `false_words`.
#[track_caller]
fn assert_words(report: &Report, true_words: &[&str], false_words: &[&str]) {
    let text = verbose(report);
    for words in true_words {
        assert!(text.contains(words), "{words:?} is missing: {text}");
    }
    for words in false_words {
        assert!(!text.contains(words), "{words:?} is false: {text}");
    }
}

#[test]
fn a_listener_that_serves_a_client_without_sasl_does_not_require_it() {
    let report = report_of_recording("proxy-closes-at-commit");
    assert_words(
        &report,
        &["closed while requests are outstanding, such as OffsetCommit v7"],
        &["requires SASL"],
    );
    assert_eq!(only_alarm(&report).count, Some(67));
}

#[test]
fn a_tls_server_that_never_responds_is_not_said_to_require_sasl() {
    assert_words(
        &report_of_recording("sidecar-without-backend"),
        &["127.0.0.1:9093 refused"],
        &["requires SASL", "advertises"],
    );
}

#[test]
fn dns_shows_that_a_client_uses_the_advertised_name() {
    let report = report_of_recording("leader-not-listed");
    assert_words(&report, &["1 problem"], &["does not connect to"]);
}

#[test]
fn a_late_server_hello_is_a_slow_handshake() {
    let report = report_of_recording("reverse-dns-at-broker");
    assert_words(
        &report,
        &["waited for the ServerHello (6 times", "for 10.3 s"],
        &["does not respond"],
    );
}

#[test]
fn a_listed_mechanism_is_not_called_disabled() {
    let report = report_of_recording("reauthentication-rejected");
    assert_words(
        &report,
        &["rejects re-authentication with SASL mechanism PLAIN"],
        &["is not enabled"],
    );
}

#[test]
fn without_api_versions_the_client_id_tells_the_library() {
    assert_words(
        &report_of_recording("idle-reset-sarama"),
        &["Net.KeepAlive"],
        &["connections.max.idle.ms"],
    );
}

#[test]
fn the_reason_for_request_timed_out_is_quoted_with_the_address_of_the_voter() {
    let words = [
        "AddRaftVoter request for kafka-3.shop.example:9093",
        "It says: Aborted add voter operation",
    ];
    assert_words(
        &report_of_recording("auto-join-unknown-name"),
        &words,
        &["may still take effect"],
    );
}

#[test]
fn a_denial_names_the_group_of_its_request_and_only_a_known_operation() {
    let capture = recording("all-apis-denied");
    let report = Reader::new()
        .port(43527)
        .stream("capture", &capture[..])
        .report()
        .unwrap();
    let words = [
        "READ on group share-group",
        "is not authorized to send OffsetForLeaderEpoch requests for topic",
        "lower share.coordinator.state.topic.replication.factor",
    ];
    assert_words(&report, &words, &[]);
}

#[test]
fn a_consumer_whose_responses_are_lost_is_not_blamed() {
    let report = report_of_recording("responses-lost-to-consumer");
    assert_eq!(only_alarm(&report).rule, "handshake_incomplete");
    assert_words(&report, &[], &["fetches, but", "consumer log"]);
}

#[test]
fn the_error_that_a_broker_gets_for_a_producer_is_only_the_producers() {
    let report = report_of_recording("transaction-coordinator-frozen");
    assert_words(
        &report,
        &["the producer has an old epoch"],
        &["cannot extend its transaction", "got PRODUCER_FENCED"],
    );
}

#[test]
fn a_consumer_that_has_exited_does_not_fail() {
    let report = report_of_recording("error-after-exit");
    assert_eq!(report.verdict, Verdict::Ok);
    assert_words(&report, &[], &["cannot consume"]);
}
