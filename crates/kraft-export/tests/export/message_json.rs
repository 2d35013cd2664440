//! Tests the export of messages as JSON.

use kraft_capture::Reader;
use kraft_protocol::object_tree::{DecodedField, Value};
use kraft_testing::corpus::{captures, in_parallel, is_well_formed, name, sample};
use kraft_testing::sessions::lines_of;
use serde_json::{Value as Json, json};

const SHOP: &str = "captures/records/shop.pcap";

/// Asserts that a body has the numbers and texts of the library's tree, at the same paths. Skips tagged fields and bytes.
fn assert_contains(json: &Json, field: &DecodedField, context: &str) {
    match &field.value {
        Value::Null => assert!(json.is_null(), "{context}"),
        _ if field.type_name.starts_with("[]") => {
            assert_eq!(
                json.as_array().map(Vec::len),
                Some(field.elements().count()),
                "{context}"
            );
            for (index, element) in field.elements().enumerate() {
                assert_contains(&json[index], element, context);
            }
        }
        Value::Int { number, .. } => assert_eq!(json, number, "{context}"),
        Value::Text(text) => assert_eq!(json, text, "{context}"),
        Value::Struct if field.type_name == "struct" => {
            for child in field
                .children
                .iter()
                .filter(|child| child.name.starts_with(char::is_uppercase))
            {
                assert_contains(&json[&child.name], child, &format!("{context}.{}", child.name));
            }
        }
        _ => {}
    }
}

#[test]
fn the_lines_are_the_messages_of_the_library() {
    let mut captures = sample(captures(), 0);
    captures.retain(|capture| is_well_formed(capture));
    let compared = in_parallel(&captures, |capture| {
        let mut bodies = 0;
        let messages = Reader::new().file(capture).allow_incomplete().messages();
        let messages: Vec<_> = messages.expect("it is a capture").collect();
        let lines = lines_of(capture, &[]);
        assert_eq!(lines.len(), messages.len(), "{}", name(capture));
        for (line, message) in lines.iter().zip(&messages) {
            let context = format!("{}, frame {}", name(capture), message.frame());
            assert_eq!(line["frame"], message.frame(), "{context}");
            assert_eq!(line["source"], message.source().to_string(), "{context}");
            if line["body"].is_object() && line["faults"] == json!([]) {
                assert_contains(&line["body"], message.body(), &context);
                bodies += 1;
            }
        }
        bodies
    });
    assert!(compared.iter().sum::<u32>() > 1000, "{compared:?}");
}

#[test]
fn a_known_tagged_field_is_a_field_of_its_struct() {
    let response = &lines_of("captures/healthy/v4-kafka-3.9.pcap", &["ApiVersions"])[1];
    let body = response["body"].as_object().expect("the body is an object");
    let mut keys = Vec::from_iter(body.keys());
    keys.sort();
    assert_eq!(
        keys,
        [
            "ApiKeys",
            "ErrorCode",
            "FinalizedFeatures",
            "FinalizedFeaturesEpoch",
            "SupportedFeatures",
            "ThrottleTimeMs"
        ]
    );
}

#[test]
fn compressed_records_are_nested_under_the_name_of_their_topic() {
    let lines = lines_of(SHOP, &["produce"]);
    let request = lines
        .iter()
        .find(|line| line["frame"] == 125)
        .expect("it is a Produce request");
    let topic = &request["body"]["TopicData"][0];
    assert_eq!(topic["topic_name"], "orders");
    let batch = &topic["PartitionData"][0]["Records"][0];
    assert_eq!(batch["Compression"], 1);
    assert_eq!(batch["Records"][0]["Key"], "java-gzip-1");
    assert_eq!(
        batch["Records"][0]["Headers"][1],
        json!({"Key": "trace", "Value": "b2"})
    );
}
