//! If a facts file contradicts itself, the build fails and names the message and the field.

#[path = "../../build/mod.rs"]
mod build;

use std::panic;

use serde_json::{Value, json};

const AROUND: &str = include_str!("../../src/schema/around.json");
const MESSAGES: &str = include_str!("../../src/schema/messages.json");

#[test]
fn the_facts_do_not_contradict_themselves() {
    assert_eq!(reason(|_| {}), None);
}

#[test]
fn a_field_that_is_there_twice_is_refused() {
    refused(&["VoteRequest.Topics.Partitions.ReplicaId", "twice"], |all| {
        let fields = fields(all, "VoteRequest", &["Topics", "Partitions"]);
        let field = fields
            .iter()
            .find(|field| field["name"] == "ReplicaId")
            .expect("it has the field")
            .clone();
        fields.push(field);
    });
}

#[test]
fn an_unknown_type_is_refused() {
    refused(&["HeartbeatRequest.GenerationId", "int24"], |all| {
        field(all, "HeartbeatRequest", "GenerationId")["type"] = json!("int24");
    });
    refused(&["FetchResponse.Responses", "FetchableTopicResponse"], |all| {
        field(all, "FetchResponse", "Responses")
            .as_object_mut()
            .expect("an object")
            .remove("fields");
    });
    refused(&["HeartbeatRequest", "telegram"], |all| {
        message(all, "HeartbeatRequest")["type"] = json!("telegram")
    });
}

#[test]
fn an_undecided_secret_is_refused() {
    for (name, kind) in [
        ("ClientSecret", "string"),
        ("TokenHmac", "bytes"),
        ("SessionKey", "bytes"),
    ] {
        refused(&[&format!("HeartbeatRequest.{name}"), "SECRETS", "HARMLESS"], |all| {
            let field = field(all, "HeartbeatRequest", "MemberId");
            (field["name"], field["type"]) = (json!(name), json!(kind));
        });
    }
}

#[test]
fn a_duplicate_tag_is_refused() {
    refused(&["ApiVersionsResponse.FinalizedFeaturesEpoch", "tag"], |all| {
        field(all, "ApiVersionsResponse", "FinalizedFeaturesEpoch")["tag"] = json!(0);
    });
}

#[test]
fn a_tag_in_a_version_without_tags_is_refused() {
    refused(&["ApiVersionsResponse.SupportedFeatures", "not flexible"], |all| {
        let field = field(all, "ApiVersionsResponse", "SupportedFeatures");
        (field["versions"], field["tagged"]) = (json!("2+"), json!("2+"));
    });
    refused(&["ApiVersionsResponse.SupportedFeatures", "tagged"], |all| {
        field(all, "ApiVersionsResponse", "SupportedFeatures")["tagged"] = json!("4+");
    });
    refused(&["HeartbeatRequest.GroupId", "tag"], |all| {
        field(all, "HeartbeatRequest", "GroupId")["tag"] = json!(0)
    });
}

#[test]
fn a_null_that_cannot_be_sent_is_refused() {
    for (name, kind) in [("GenerationId", "int32"), ("MemberEpoch", "int32")] {
        let of = if name == "GenerationId" {
            "HeartbeatRequest"
        } else {
            "ConsumerGroupHeartbeatRequest"
        };
        refused(&[&format!("{of}.{name}"), kind, "null"], |all| {
            field(all, of, name)["nullable"] = json!("0+")
        });
    }
}

#[test]
fn an_invalid_version_range_is_refused() {
    for versions in ["3-1", "two", "", "none"] {
        refused(&["HeartbeatRequest.GroupId"], |all| {
            field(all, "HeartbeatRequest", "GroupId")["versions"] = json!(versions);
        });
    }
}

#[test]
fn a_gap_in_the_api_keys_is_refused() {
    refused(&["LeaveGroup", "gap"], |all| {
        all.retain(|message| message["apiKey"] != 12 || !is_of_api(message));
    });
}

#[test]
fn an_api_needs_one_request_and_one_response() {
    refused(&["Heartbeat", "no response"], |all| {
        all.retain(|message| message["name"] != "HeartbeatResponse")
    });
    refused(&["LeaveGroupRequest", "taken"], |all| {
        message(all, "LeaveGroupRequest")["apiKey"] = json!(12)
    });
    refused(&["PartitionRecord", "taken"], |all| {
        message(all, "TopicRecord")["apiKey"] = json!(3)
    });
    refused(&["VoteResponse", "twice"], |all| {
        let again = message(all, "VoteResponse").clone();
        all.push(again);
    });
    refused(&["Vote", "flexible"], |all| {
        message(all, "VoteResponse")["flexible"] = json!("1+")
    });
}

#[test]
fn an_unknown_property_is_refused() {
    refused(&["HeartbeatRequest.GroupInstanceId", "nulable"], |all| {
        field(all, "HeartbeatRequest", "GroupInstanceId")["nulable"] = json!("3+");
    });
    refused(&["HeartbeatRequest", "version"], |all| {
        message(all, "HeartbeatRequest")["version"] = json!("0-4")
    });
}

/// Names and secrets cannot get lost: a rule for a field that is gone, and a name that gets a second type, end the build.
#[test]
fn additions_to_unknown_fields_are_refused() {
    refused(&["overlay", "SaslAuthenticateRequest.AuthBytes"], |all| {
        field(all, "SaslAuthenticateRequest", "AuthBytes")["name"] = json!("Blob");
    });
    refused(&["KEEPERS", "generation_id"], |all| {
        field(all, "HeartbeatRequest", "GenerationId")["type"] = json!("string");
    });
}

/// Why a changed facts file ends the build, if it does.
fn reason(change: impl Fn(&mut Vec<Value>)) -> Option<String> {
    let mut all: Vec<Value> = serde_json::from_str(MESSAGES).expect("the facts are JSON");
    change(&mut all);
    let messages = Value::from(all).to_string();
    let why = panic::catch_unwind(|| build::tables(AROUND, &messages)).err()?;
    let text = why.downcast_ref::<String>().cloned();
    Some(
        text.or_else(|| why.downcast_ref::<&str>().map(|&text| text.to_owned()))
            .expect("a panic says why"),
    )
}

/// The change ends the build, and the reason names all this.
fn refused(named: &[&str], change: impl Fn(&mut Vec<Value>)) {
    let why = reason(change).unwrap_or_else(|| panic!("{named:?}: nobody minds"));
    assert!(named.iter().all(|name| why.contains(name)), "{named:?}: {why}");
}

fn is_of_api(message: &Value) -> bool {
    message["type"] == "request" || message["type"] == "response"
}

fn message<'a>(all: &'a mut [Value], name: &str) -> &'a mut Value {
    all.iter_mut()
        .find(|message| message["name"] == name)
        .unwrap_or_else(|| panic!("no message {name}"))
}

/// The fields of a message, or of a struct in it.
fn fields<'a>(all: &'a mut [Value], of: &str, path: &[&str]) -> &'a mut Vec<Value> {
    let mut object = message(all, of);
    for name in path {
        let fields = object["fields"].as_array_mut().expect("a list of fields");
        object = fields
            .iter_mut()
            .find(|field| field["name"] == *name)
            .unwrap_or_else(|| panic!("no field {name}"));
    }
    object["fields"].as_array_mut().expect("a list of fields")
}

fn field<'a>(all: &'a mut [Value], of: &str, name: &str) -> &'a mut Value {
    let field = fields(all, of, &[]).iter_mut().find(|field| field["name"] == name);
    field.unwrap_or_else(|| panic!("no field {name}"))
}
