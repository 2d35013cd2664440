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
    expect![[r#"
        The JSON, line 1: body.Rak: is unknown. Did you mean Rack?
        The JSON, line 1: body.LogDirs: is not in version 1. Versions with it: 2+
        The JSON, line 1: body.Listeners[1].Port: is 70000, but must be an integer from 0 to 65535
        The JSON, line 1: body.BrokerId: is a string, but must be a number
        The JSON, line 1: body.BrokerId: is 1.5, but must be an integer from -2147483648 to 2147483647
        The JSON, line 1: body.BrokerId: is there twice
        The JSON, line 1: body.ClusterId: must not be null in version 4
        The JSON, line 1: body.LogDirs[0]: is no UUID. Write it as MkU3OEVBNTcwNTJENDM2Qg or as 32453738-4541-3537-3035-324434333642
        The JSON, line 1: body.Listeners[0].SecurityProtocol: must be a number, or a name such as "SASL_SSL"
        The JSON, line 1: Rack: belongs in body
        The JSON, line 1: api: There is no API "BrokerRegistraton". Did you mean BrokerRegistration or ControllerRegistration?
        The JSON, line 1: api_version: BrokerRegistration v9 is unknown. Use a version from 0 to 4
        The JSON, line 1: body.tagged_field: is not in version 0. Versions with it: 4+
        The JSON, line 1: body.TopicData[0].PartitionData[0].Records[0].Records[0].Value: is an object, but none of Kafka's own records. To send JSON, put it into a string
        The JSON, line 1: api: is missing. kraftshark explain lists all APIs
        The JSON, line 1: body.Topics[0].topic_name: only describes TopicId, which is missing. Give that id, or use a version with names
        The JSON, line 1: apiVersion: is unknown. Did you mean api_version?
    "#]].assert_eq(&errors_of(&[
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
        r#"{"api": "Fetch", "body": {"Topics": [{"topic_name": "orders"}]}}"#,
        r#"{"api": "Fetch", "apiVersion": 4}"#,
    ]));
}

#[test]
fn input_that_is_no_list_of_messages_is_named_with_its_line() {
    expect![[r#"
        The input has no message to encode
        The JSON, line 3: body: is an array, but must be an object
        The JSON, line 3: this is no JSON: expected `,` or `}` in column 1. The message begins in line 2
        The JSON, line 2: the message that begins here has no end
        The JSON, line 1: this is no JSON: key must be a string in column 2
        The JSON, line 1: this is an array. Give one object after the other, as jq '.[]' prints them
        The JSON, line 2: the message is a number, but must be an object
        The JSON, line 1: the message is a response, but no request with its addresses, its API and its correlation id is waiting. With Acks 0, the default, Produce gets no response. Add the request, or drop such lines as in docs/messages.md
        The JSON, line 1: api_version: is 0, but the request is Heartbeat v4
        The JSON, line 1: the message is a response, but no request with its addresses, its API and its correlation id is waiting. With Acks 0, the default, Produce gets no response. Add the request, or drop such lines as in docs/messages.md
        The JSON, line 1: the message needs a source and a destination that differ, and are both IPv4 or both IPv6
    "#]].assert_eq(&errors_of(&[
        "",
        "{\"api\": \"Heartbeat\"}\n\n{\n  \"api\": \"Heartbeat\",\n  \"body\": []\n}\n",
        "{\"api\": \"Heartbeat\"}\n{\"api\": \"Heartbeat\"\n{\"api\": \"Heartbeat\"}\n",
        "\n{\"api\": \"Heartbeat\",\n",
        "{api: 3}",
        "[{\"api\": 3}]",
        "{\"api\": 3}\n7",
        r#"{"api": "Heartbeat", "direction": "response"}"#,
        r#"{"api": "Heartbeat"} {"direction": "response", "api_version": 0}"#,
        r#"{"api": "Produce"} {"direction": "response"}"#,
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
    expect![[r#"
        The JSON, line 1: client_id: disagrees with header.client_id. Change both, or remove one of them
        The JSON, line 1: api_version: disagrees with header.request_api_version. Change both, or remove one of them
        The JSON, line 1: api: disagrees with api_key. Change both, or remove one of them
        The JSON, line 1: body.Responses[0].Partitions[0].Records[0].Compression: disagrees with Attributes. Change both, or remove one of them
        The JSON, line 1: body.Responses[0].Partitions[0].Records[0].IsTransactional: disagrees with Attributes. Change both, or remove one of them
        The JSON, line 1: body.Responses[0].Partitions[0].Records[0].Records[0].Timestamp: disagrees with BaseTimestamp and TimestampDelta. Change both, or remove one of them
        The JSON, line 1: body.Responses[0].Partitions[0].Records[0].Records[0].Offset: disagrees with BaseOffset and OffsetDelta. Change both, or remove one of them
        The JSON, line 1: body.GroupId: disagrees with its key that ends in _base64. Remove one of them
    "#]].assert_eq(&errors.concat());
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
    expect![[r#"
        The JSON, line 1: body.Responses[0].Partitions[0].Records[0].Cut_base64: disagrees with the other keys of its batch. A cut batch cannot be edited, but it can be removed
        The JSON, line 1: original: has other values than the fields. Remove this key to encode the fields in the usual way
    "#]].assert_eq(&errors.concat());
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
    expect![[r#"
        The JSON, line 1: body.AuthBytes_hidden: stands for a hidden value. Replace this key with AuthBytes or AuthBytes_base64, or drop the line
        The JSON, line 1: faults: has wrong_crc, which the fields may not reproduce. Remove this key to encode the fields that the line has, or drop the line
        The JSON, line 1: body: is null, because the message was not decoded, or is a SASL token. Drop the line
        The JSON, line 1: truncated: says that a part of the message is missing. Remove this key to encode the fields that the line has, or drop the line
    "#]].assert_eq(&errors.concat());
}
