//! Tests that bad input is named with its line and its path, and that no edit is lost.

use std::io::ErrorKind;

use expect_test::expect;
use kraft_capture::encode;
use kraft_testing::files::in_repository;
use kraft_testing::sessions::lines_of;
use serde_json::{Value as Json, json};

use super::capture_of;

fn error_of(json: &str) -> String {
    let error = capture_of(json).expect_err(json);
    assert_eq!(error.kind(), ErrorKind::InvalidData, "{error}");
    format!("{error}\n")
}

fn errors_of(lines: &[&str]) -> String {
    lines.iter().map(|line| error_of(line)).collect()
}

#[test]
fn a_wrong_field_is_named_with_its_path() {
    expect![[r#""#]].assert_eq(&errors_of(&[
        r#"{"api": "BrokerRegistration", "body": {"Rak": "a"}}"#,
        r#"{"api": "BrokerRegistration", "api_version": 1, "body": {"LogDirs": []}}"#,
        r#"{"api": "BrokerRegistration", "body": {"Listeners": [{}, {"Port": 70000}]}}"#,
        r#"{"api": "BrokerRegistration", "body": {"BrokerId": "7"}}"#,
        r#"{"api": "BrokerRegistration", "body": {"BrokerId": 1.5}}"#,
        r#"{"api": "BrokerRegistration", "body": {"BrokerId": 1, "BrokerId": 2}}"#,
        r#"{"api": "BrokerRegistration", "body": {"ClusterId": null}}"#,
        r#"{"api": "BrokerRegistration", "body": {"LogDirs": ["/var/kafka"]}}"#,
        r#"{"api": "BrokerRegistration", "body": {"Listeners": [{"SecurityProtocol": "SASL_SLL"}]}}"#,
        r#"{"api": "BrokerRegistration", "Rack": "a"}"#,
        r#"{"api": "BrokerRegistraton"}"#,
        r#"{"api": "BrokerRegistration", "api_version": 9}"#,
        r#"{"api": "Heartbeat", "api_version": 0, "body": {"tagged_field": [{"tag": 1}]}}"#,
        r#"{"api": "Produce", "body": {"TopicData": [{"PartitionData": [{"Records": [{"Records": [{"Value": {"id": 1}}]}]}]}]}}"#,
        r#"{"body": {}}"#,
    ]));
}

#[test]
fn input_that_is_no_list_of_messages_is_named_with_its_line() {
    expect![[r#""#]].assert_eq(&errors_of(&[
        "",
        "{\"api\": \"Heartbeat\"}\n\n{\n  \"api\": \"Heartbeat\",\n  \"body\": []\n}\n",
        "{\"api\": \"Heartbeat\"}\n{\"api\": \"Heartbeat\"\n{\"api\": \"Heartbeat\"}\n",
        "\n{\"api\": \"Heartbeat\",\n",
        "{api: 3}",
        "[{\"api\": 3}]",
        "{\"api\": 3}\n7",
        r#"{"api": "Heartbeat", "direction": "response"}"#,
        r#"{"api": "Heartbeat"} {"direction": "response", "api_version": 0}"#,
        r#"{"api": "Heartbeat", "source": "[::1]:4000"}"#,
    ]));
}

/// The first line of a bundled capture that has this text.
fn line_with(capture: &str, text: &str) -> Json {
    let mut lines = lines_of(in_repository(format!("captures/{capture}")), &[]).into_iter();
    lines.find(|line| line.to_string().contains(text)).expect(text)
}

fn error_after_edit(line: &Json, pointer: &str, value: Json) -> String {
    encode(&line.to_string()).expect("it is valid before the edit");
    let mut line = line.clone();
    *line.pointer_mut(pointer).expect(pointer) = value;
    format!("{}\n", encode(&line.to_string()).expect_err(pointer))
}

#[test]
fn two_keys_for_one_value_must_agree() {
    const BATCH: &str = "/body/Responses/0/Partitions/0/Records/0";

    let request = line_with("healthy/v4-kafka-4.4.pcap", "BrokerRegistration");
    let batch = json!({"Records": [{"Value": "a"}]});
    let response = json!({"direction": "response", "body": {"Responses": [{"Partitions": [{"Records": [batch]}]}]}});
    let capture = capture_of(&format!(r#"{{"api": "Fetch"}}{response}"#)).expect("both are valid");
    let response = super::lines_in(&capture).remove(1);
    let errors = [
        error_after_edit(&request, "/client_id", json!("other")),
        error_after_edit(&request, "/api_version", json!(0)),
        error_after_edit(&request, "/api", json!("Fetch")),
        error_after_edit(&response, &format!("{BATCH}/Compression"), json!("gzip")),
        error_after_edit(&response, &format!("{BATCH}/IsTransactional"), json!(true)),
        error_after_edit(&response, &format!("{BATCH}/Records/0/Timestamp"), json!(5)),
        error_after_edit(&response, &format!("{BATCH}/Records/0/Offset"), json!(5)),
        error_of(r#"{"api": "Heartbeat", "body": {"GroupId": "edited", "GroupId_base64": "/w=="}}"#),
    ];
    expect![[r#""#]].assert_eq(&errors.concat());
}

#[test]
fn bytes_that_are_copied_cannot_be_edited_through_their_fields() {
    let mut cut = line_with("protocol/ok-fetch-cut-batch.pcap", "Cut_base64");
    let batches = cut["body"]["Responses"][0]["Partitions"][0]["Records"]
        .as_array_mut()
        .expect("it has batches");
    batches.drain(..batches.len() - 1);
    let trailing = line_with("protocol/ok-ctl-beat-tag-size.pcap", "\"original\"");
    let errors = [
        error_after_edit(&cut, "/body/Responses/0/Partitions/0/Records/0/BaseOffset", json!(77)),
        error_after_edit(&trailing, "/body/BrokerId", json!(77)),
    ];
    expect![[r#""#]].assert_eq(&errors.concat());
}

#[test]
fn what_is_hidden_or_missing_is_never_written() {
    let password = json!({"api": "SaslAuthenticate", "body": {"AuthBytes": "\0alice\0secret"}});
    let lines = [
        super::lines_in(&capture_of(&password.to_string()).expect("it is valid")).remove(0),
        line_with("protocol/crc-ieee.pcap", "wrong_crc"),
        line_with("protocol/ok-sasl-bare-token-v0.pcap", "\"body\":null"),
        line_with("../tests/captures/snap-length-fetch.pcap.gz", "\"truncated\":true"),
    ];
    let errors = lines.map(|line| format!("{}\n", encode(&line.to_string()).expect_err("it is not whole")));
    expect![[r#""#]].assert_eq(&errors.concat());
}
