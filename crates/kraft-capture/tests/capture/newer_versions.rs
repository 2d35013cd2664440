//! Tests what the report, the messages and an extract make of versions that are newer than the schema.

use kraft_capture::report_from;
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::schema::messages::{
    CREATE_TOPICS_REQUEST, DELETE_TOPICS_REQUEST, DESCRIBE_CONFIGS_REQUEST, ENVELOPE_REQUEST,
    INCREMENTAL_ALTER_CONFIGS_REQUEST, SASL_AUTHENTICATE_REQUEST,
};
use kraft_report::{NotReadReason, Report, Verdict};
use kraft_testing::extracts::BothExtracts;
use serde_json::{Value as Json, json};

use crate::encode::{capture_of, lines_in};

/// A request in the next version, with the newest known layout, and its response.
fn next_exchange(request: &MessageSpec, [asked, answered]: [Json; 2]) -> [Json; 2] {
    let (api, layout) = (request.key, request.versions.last);
    [("request", asked), ("response", answered)].map(|(direction, body)| {
        json!({"api": api, "api_version": layout + 1, "layout_version": layout, "direction": direction, "body": body})
    })
}

fn capture(lines: &[Json]) -> Vec<u8> {
    capture_of(&String::from_iter(lines.iter().map(|line| format!("{line}\n")))).expect("the lines are valid")
}

fn report(capture: &[u8]) -> Report {
    report_from(capture).expect("it is a capture")
}

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}

/// Asserts that neither the report, nor the messages, nor an extract has any of the `texts` in a capture.
fn assert_hidden(capture: &[u8], texts: &[&str]) {
    let extracts = BothExtracts::of(capture);
    let shown = json!([report(capture), lines_in(capture)]).to_string();
    for text in texts {
        assert!(contains(&extracts.copied, text), "{text}");
        assert!(
            !contains(&extracts.redacted, text) && !shown.contains(text),
            "{text} in {shown}"
        );
    }
}

#[test]
fn an_api_with_configs_gives_its_error_codes_and_no_string() {
    let asked = json!({"Topics": [{"Name": "payroll", "Configs": [{"Name": "cleanup.policy", "Value": "compact"}]}]});
    let answered = json!({"Topics": [{"Name": "payroll", "ErrorCode": 29, "ErrorMessage": "Authorization failed"}]});
    let capture = capture(&next_exchange(&CREATE_TOPICS_REQUEST, [asked, answered]));
    assert_hidden(
        &capture,
        &["payroll", "cleanup.policy", "compact", "Authorization failed"],
    );

    let report = report(&capture);
    assert_eq!(report.verdict, Verdict::Problems, "{report}");
    assert!(report.not_read.is_empty(), "{report}");
    let text = report.to_string();
    assert!(text.contains("TOPIC_AUTHORIZATION_FAILED"), "{text}");
    let version = CREATE_TOPICS_REQUEST.versions.last + 1;
    let line = format!("read with the last known layout: CreateTopics v{version} (names and texts hidden).\n");
    assert!(text.contains(&line), "{text}");
}

#[test]
fn a_rejection_is_only_resolved_by_a_success_for_the_same_hidden_names() {
    type Bodies = fn(&str, i16) -> [Json; 2];
    let create: Bodies = |name, code| {
        let answered = json!({"Topics": [{"Name": name, "ErrorCode": code}]});
        [json!({"Topics": [{"Name": name}]}), answered]
    };
    let alter: Bodies = |name, code| {
        let configs = json!([{"Name": name, "Value": code.to_string()}]);
        let asked = json!({"Resources": [{"ResourceType": 2, "ResourceName": "orders", "Configs": configs}]});
        let result = json!({"ResourceType": 2, "ResourceName": "orders", "ErrorCode": code});
        [asked, json!({"Responses": [result]})]
    };
    let describe: Bodies = |name, code| {
        let asked = json!({"Resources": [{"ResourceType": 2, "ResourceName": name}]});
        let result = json!({"ResourceType": 2, "ResourceName": name, "ErrorCode": code});
        [asked, json!({"Results": [result]})]
    };
    for (request, bodies) in [
        (&CREATE_TOPICS_REQUEST, create),
        (&INCREMENTAL_ALTER_CONFIGS_REQUEST, alter),
        (&DESCRIBE_CONFIGS_REQUEST, describe),
    ] {
        for (later, problems) in [("payroll", 0), ("parking", 1)] {
            let exchanges = [bodies("payroll", 29), bodies(later, 0)].map(|bodies| next_exchange(request, bodies));
            let report = report(&capture(exchanges.as_flattened()));
            assert_eq!(report.problems.len(), problems, "{}, {later}: {report}", request.name());
        }
    }
}

#[test]
fn the_user_in_a_token_stays_hidden() {
    let asked = json!({"AuthBytes": "\0margaret\0hunter2qz"});
    let answered = json!({"ErrorCode": 58, "ErrorMessage": "Invalid password of margaret"});
    let capture = capture(&next_exchange(&SASL_AUTHENTICATE_REQUEST, [asked, answered]));
    assert_hidden(&capture, &["margaret", "hunter2qz"]);
    assert_eq!(lines_in(&capture)[1]["errors"], json!(["SASL_AUTHENTICATION_FAILED"]));
}

/// An Envelope with a DeleteTopics request in the next version, and its response.
fn forwarded_deletion(layout: i16) -> [Json; 2] {
    let version = DELETE_TOPICS_REQUEST.versions.last + 1;
    let topics = if layout < 6 {
        json!({"TopicNames": ["payroll"]})
    } else {
        json!({"Topics": [{"Name": "payroll"}]})
    };
    let results = json!({"Responses": [{"Name": "payroll", "ErrorCode": 29}]});
    [
        json!({"RequestData": {"api_version": version, "layout_version": layout, "DeleteTopicsRequest": topics}}),
        json!({"ResponseData": {"api_version": version, "layout_version": layout, "DeleteTopicsResponse": results}}),
    ]
}

fn in_envelope([asked, answered]: [Json; 2]) -> [Json; 2] {
    [
        json!({"api": "Envelope", "body": asked}),
        json!({"api": "Envelope", "direction": "response", "body": answered}),
    ]
}

#[test]
fn a_forwarded_message_is_read_by_its_own_version() {
    let bodies = forwarded_deletion(DELETE_TOPICS_REQUEST.versions.last);
    let known = capture(&in_envelope(bodies.clone()));
    let next = capture(&next_exchange(&ENVELOPE_REQUEST, bodies));
    for (capture, apis) in [(&known, &["DeleteTopics"][..]), (&next, &["DeleteTopics", "Envelope"])] {
        let report = report(capture);
        assert!(report.not_read.is_empty(), "{report}");
        assert_eq!(
            Vec::from_iter(report.newer_versions.iter().map(|newer| &newer.api)),
            apis
        );
        assert!(report.newer_versions.iter().all(|newer| newer.messages == 2));
        let lines = lines_in(capture);
        assert_eq!(lines[0]["topics"], json!(["payroll"]));
        assert_eq!(lines[1]["errors"], json!(["TOPIC_AUTHORIZATION_FAILED"]));
    }
    assert_eq!(capture(&lines_in(&known)), known);
}

#[test]
fn a_forwarded_message_that_fits_no_layout_is_not_read() {
    let report = report(&capture(&in_envelope(forwarded_deletion(5))));
    assert_eq!(report.verdict, Verdict::Incomplete, "{report}");
    assert_eq!(report.not_read[0].reason, NotReadReason::Undecoded);
    assert!(report.to_string().contains("DeleteTopics v7"), "{report}");
    assert!(report.newer_versions.is_empty());
}
