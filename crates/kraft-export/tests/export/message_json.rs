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

#[test]
fn both_legs_of_a_proxy_are_exported_and_the_far_one_links_to_the_original() {
    for name in ["proxy-same-ids", "proxy-new-ids"] {
        let path = format!("tests/captures/{name}.pcap.gz");
        let lines = lines_of(&path, &[]);
        let messages = kraft_capture::messages(kraft_testing::files::in_repository(&path));
        let messages = Vec::from_iter(messages.expect("it is a capture"));
        assert_eq!((lines.len(), messages.len()), (176, 176), "{name}");

        for (line, message) in lines.iter().zip(&messages) {
            let is_at_broker = [message.source(), message.destination()].contains(&([10, 71, 0, 1], 9092).into());
            assert_eq!(line["frame"], message.frame());
            assert_eq!(line["forwarded"] == true, is_at_broker, "{line}");
            assert_eq!([message.is_forwarded(), message.has("kraft.copy")], [is_at_broker; 2]);
            assert_eq!(line["original_request_frame"], json!(message.original_request_frame()));
            assert_eq!(
                line["proxy_delay"],
                json!(message.proxy_delay().map(|delay| delay.as_secs_f64()))
            );
            if !is_at_broker || message.is_response() {
                continue;
            }
            let is_original = |other: &&kraft_export::Message| Some(other.frame()) == message.original_request_frame();
            let original = messages.iter().find(is_original).expect("it is captured");
            assert!(
                !original.is_forwarded() && original.body() == message.body(),
                "{message}"
            );
            assert_eq!(message.proxy_delay(), Some(message.time() - original.time()));
            let response = message.response().expect("it is answered");
            assert_eq!(response.original_request_frame(), Some(original.frame()));
        }
    }
}
