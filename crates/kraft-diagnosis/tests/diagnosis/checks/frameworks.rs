//! Connect, Streams, Spring and other programs, in the recordings of `captures/frameworks`.

use std::time::Duration;

use expect_test::expect;
use kraft_report::{Report, Verdict};
use kraft_testing::frames::{Frame, frames_in};
use kraft_testing::recordings::{only_alarm, read_capture, report_of_frames};

fn frames(scene: &str) -> Vec<Frame> {
    frames_in(&read_capture(format!("captures/frameworks/{scene}.pcap.zst")))
}

fn report(scene: &str) -> Report {
    report_of_frames(&frames(scene))
}

fn report_of_first_seconds(scene: &str, seconds: u64) -> Report {
    let mut frames = frames(scene);
    let end = frames[0].0 + Duration::from_secs(seconds);
    frames.retain(|(time, _)| *time < end);
    report_of_frames(&frames)
}

#[test]
fn routine_rebalances_and_errors_have_no_entry() {
    for scene in ["healthy-connect-rollout", "healthy-spring", "connect-not-compacted"] {
        let report = report(scene);
        assert!(report.lists().iter().all(|list| list.entries.is_empty()), "{report}");
    }
    assert_eq!(
        report("connect-not-compacted").tables["errors"][0]["error"],
        "TOPIC_ALREADY_EXISTS"
    );
    assert!(report("tool-no-authorizer").notes[0].text.contains("SECURITY_DISABLED"));
}

#[test]
fn authentication_that_is_abandoned_again_and_again_is_a_problem() {
    expect!["A client on 10.88.0.33 did not complete SASL authentication (GSSAPI) at 10.88.0.2:9094"]
        .assert_eq(&report("kerberos-alias").problems[0].text);
    // The first connection has ended by then.
    assert_eq!(report_of_frames(&frames("kerberos-alias")[..24]).verdict, Verdict::Ok);
}

#[test]
fn a_group_whose_members_have_gone_is_not_stable() {
    let report = report("streams-wrong-serde");
    assert_eq!(report.verdict, Verdict::Warnings);
    assert_eq!(only_alarm(&report).rule, "members_gone");
    assert_eq!(report.tables["groups"][0]["state"], "disconnected");
}

#[test]
fn a_start_at_the_end_becomes_a_warning_after_30_seconds_without_a_record() {
    let early = report_of_first_seconds("latest-spring", 45);
    assert_eq!(early.verdict, Verdict::Ok);
    assert_eq!(early.notes[0].rule, "starts_at_latest");

    let report = report("latest-spring");
    expect!["Group welcome had no offsets, so it started at the end and skipped up to 30 records in 3 partitions. It has received none in 47 s"].assert_eq(&report.warnings[0].text);
    assert!(report.notes.is_empty(), "{report}");
}

#[test]
fn an_idle_member_is_shown_with_its_pattern() {
    expect!["Consumer rdkafka in group tenants had no partition for the last 40 s, so it gets no records. It subscribes to the pattern (^tenant)"].assert_eq(&only_alarm(&report("new-protocol-regex")).text);
}

#[test]
fn a_closed_request_has_its_version_and_nobody_is_said_to_wait() {
    let problems = report("telegraf-old-version").problems;
    let lines = problems.iter().map(|entry| format!("{}. {}", entry.text, entry.remedy));
    expect![[r#"
        Group telegraf_metrics_consumers has not completed a rebalance in 42 s, so Telegraf gets no partitions. Check the logs of the member and of the group coordinator
        Connections to broker 1 on kafka2.shop.example/10.88.0.3:9092 are repeatedly closed while requests are outstanding, such as JoinGroup v1. See the server log. The client sent no ApiVersions request, so check its Kafka version setting"#]].assert_eq(&Vec::from_iter(lines).join("\n"));
}
