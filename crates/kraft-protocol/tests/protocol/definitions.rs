//! If the message definitions are inconsistent, the build fails and names the message and the field.

use std::panic;

use serde_json::{Value, json};

const MESSAGES: &str = include_str!("../../src/schema/messages.json");

#[test]
fn the_message_definitions_are_consistent() {
    assert_eq!(build_error(|_| {}), None);
}

#[test]
fn a_duplicate_field_is_rejected() {
    assert_build_fails(&["VoteRequest.Topics.Partitions.ReplicaId", "twice"], |messages| {
        let fields = fields(messages, "VoteRequest", &["Topics", "Partitions"]);
        let field = fields
            .iter()
            .find(|field| field["name"] == "ReplicaId")
            .expect("the field should exist")
            .clone();
        fields.push(field);
    });
}

#[test]
fn an_unknown_type_is_rejected() {
    assert_build_fails(&["HeartbeatRequest.GenerationId", "int24"], |messages| {
        field(messages, "HeartbeatRequest", "GenerationId")["type"] = json!("int24");
    });
    assert_build_fails(&["FetchResponse.Responses", "FetchableTopicResponse"], |messages| {
        field(messages, "FetchResponse", "Responses")
            .as_object_mut()
            .expect("a field should be an object")
            .remove("fields");
    });
    assert_build_fails(&["HeartbeatRequest", "telegram"], |messages| {
        message(messages, "HeartbeatRequest")["type"] = json!("telegram");
    });
}

#[test]
fn a_possible_secret_without_a_classification_is_rejected() {
    for (name, kind) in [
        ("ClientSecret", "string"),
        ("TokenHmac", "bytes"),
        ("SessionKey", "bytes"),
    ] {
        assert_build_fails(
            &[&format!("HeartbeatRequest.{name}"), "SECRETS", "HARMLESS"],
            |messages| {
                let field = field(messages, "HeartbeatRequest", "MemberId");
                field["name"] = json!(name);
                field["type"] = json!(kind);
            },
        );
    }
}

#[test]
fn a_duplicate_tag_is_rejected() {
    assert_build_fails(&["ApiVersionsResponse.FinalizedFeaturesEpoch", "tag"], |messages| {
        field(messages, "ApiVersionsResponse", "FinalizedFeaturesEpoch")["tag"] = json!(0);
    });
}

#[test]
fn a_tag_in_a_version_without_tags_is_rejected() {
    assert_build_fails(&["ApiVersionsResponse.SupportedFeatures", "not flexible"], |messages| {
        let field = field(messages, "ApiVersionsResponse", "SupportedFeatures");
        field["versions"] = json!("2+");
        field["tagged"] = json!("2+");
    });
    assert_build_fails(&["ApiVersionsResponse.SupportedFeatures", "tagged"], |messages| {
        field(messages, "ApiVersionsResponse", "SupportedFeatures")["tagged"] = json!("4+");
    });
    assert_build_fails(&["HeartbeatRequest.GroupId", "tag"], |messages| {
        field(messages, "HeartbeatRequest", "GroupId")["tag"] = json!(0);
    });
}

#[test]
fn a_nullable_integer_is_rejected() {
    for (message_name, name) in [
        ("HeartbeatRequest", "GenerationId"),
        ("ConsumerGroupHeartbeatRequest", "MemberEpoch"),
    ] {
        assert_build_fails(&[&format!("{message_name}.{name}"), "int32", "null"], |messages| {
            field(messages, message_name, name)["nullable"] = json!("0+");
        });
    }
}

#[test]
fn an_invalid_version_range_is_rejected() {
    for versions in ["3-1", "two", "", "none"] {
        assert_build_fails(&["HeartbeatRequest.GroupId"], |messages| {
            field(messages, "HeartbeatRequest", "GroupId")["versions"] = json!(versions);
        });
    }
}

#[test]
fn a_gap_in_the_api_keys_is_rejected() {
    assert_build_fails(&["LeaveGroup", "gap"], |messages| {
        messages.retain(|message| message["apiKey"] != 12 || !is_api_message(message));
    });
}

#[test]
fn an_api_needs_one_request_and_one_response() {
    assert_build_fails(&["Heartbeat", "no response"], |messages| {
        messages.retain(|message| message["name"] != "HeartbeatResponse");
    });
    assert_build_fails(&["LeaveGroupRequest", "taken"], |messages| {
        message(messages, "LeaveGroupRequest")["apiKey"] = json!(12);
    });
    assert_build_fails(&["PartitionRecord", "taken"], |messages| {
        message(messages, "TopicRecord")["apiKey"] = json!(3);
    });
    assert_build_fails(&["VoteResponse", "twice"], |messages| {
        let duplicate = message(messages, "VoteResponse").clone();
        messages.push(duplicate);
    });
    assert_build_fails(&["Vote", "flexible"], |messages| {
        message(messages, "VoteResponse")["flexible"] = json!("1+");
    });
}

#[test]
fn a_coordinator_record_needs_a_key_and_a_value() {
    assert_build_fails(&["ShareUpdate", "no value"], |messages| {
        messages.retain(|message| message["name"] != "ShareUpdateValue");
    });
    assert_build_fails(&["ShareUpdateKey", "taken"], |messages| {
        message(messages, "ShareUpdateKey")["apiKey"] = json!(0);
    });
}

#[test]
fn an_unknown_property_is_rejected() {
    assert_build_fails(&["HeartbeatRequest.GroupInstanceId", "nulable"], |messages| {
        field(messages, "HeartbeatRequest", "GroupInstanceId")["nulable"] = json!("3+");
    });
    assert_build_fails(&["HeartbeatRequest", "version"], |messages| {
        message(messages, "HeartbeatRequest")["version"] = json!("0-4");
    });
}

/// Filter names and secrets cannot get lost silently. The build fails if an overlay refers to a field that is gone, or
/// if a filter name gets a second type.
#[test]
fn additions_to_unknown_fields_are_rejected() {
    assert_build_fails(&["overlay", "SaslAuthenticateRequest.AuthBytes"], |messages| {
        field(messages, "SaslAuthenticateRequest", "AuthBytes")["name"] = json!("Blob");
    });
    assert_build_fails(&["KEEPERS", "generation_id"], |messages| {
        field(messages, "HeartbeatRequest", "GenerationId")["type"] = json!("string");
    });
}

/// The error with which the build fails after `change` to the definitions, or `None` if it succeeds.
fn build_error(change: impl Fn(&mut Vec<Value>)) -> Option<String> {
    let mut messages: Vec<Value> = serde_json::from_str(MESSAGES).expect("the definitions should be JSON");
    change(&mut messages);
    let messages = Value::from(messages).to_string();
    let read = |file: &str| match file {
        "messages.json" => messages.clone(),
        _ => std::fs::read_to_string(format!("src/schema/{file}")).expect("the file should be readable"),
    };
    let payload = panic::catch_unwind(|| kraft_codegen::files(read)).err()?;
    if let Some(text) = payload.downcast_ref::<String>() {
        return Some(text.clone());
    }
    let text = payload.downcast_ref::<&str>().expect("the panic should have a message");
    Some((*text).to_owned())
}

/// Asserts that `change` makes the build fail with an error that contains all `expected_words`.
fn assert_build_fails(expected_words: &[&str], change: impl Fn(&mut Vec<Value>)) {
    let error = build_error(change).unwrap_or_else(|| panic!("{expected_words:?}: the build succeeds"));
    assert!(
        expected_words.iter().all(|name| error.contains(name)),
        "{expected_words:?}: {error}"
    );
}

fn is_api_message(message: &Value) -> bool {
    message["type"] == "request" || message["type"] == "response"
}

fn message<'a>(messages: &'a mut [Value], name: &str) -> &'a mut Value {
    messages
        .iter_mut()
        .find(|message| message["name"] == name)
        .unwrap_or_else(|| panic!("no message {name}"))
}

/// The fields of a message, or of a struct in it.
fn fields<'a>(messages: &'a mut [Value], message_name: &str, path: &[&str]) -> &'a mut Vec<Value> {
    let mut object = message(messages, message_name);
    for name in path {
        let fields = object["fields"].as_array_mut().expect("a list of fields");
        object = fields
            .iter_mut()
            .find(|field| field["name"] == *name)
            .unwrap_or_else(|| panic!("no field {name}"));
    }
    object["fields"].as_array_mut().expect("a list of fields")
}

fn field<'a>(messages: &'a mut [Value], message_name: &str, name: &str) -> &'a mut Value {
    let field = fields(messages, message_name, &[])
        .iter_mut()
        .find(|field| field["name"] == name);
    field.unwrap_or_else(|| panic!("no field {name}"))
}
