//! Tests the lines that people write, and their edits of printed ones.

use kafka_protocol::messages::{FetchRequest, RequestHeader};
use kraft_capture::{EncodeFormat, Encoder, Reader, decode, encode, report_from};
use kraft_testing::produce::framed;
use kraft_testing::registration;
use serde_json::{Value as Json, json};

use super::{capture_of, encoded, lines_in};

fn produce(batch: &Json) -> Json {
    let topic = json!({"Name": "orders", "PartitionData": [{"Records": [batch]}]});
    json!({"api": "Produce", "api_version": 9, "body": {"Acks": -1, "TopicData": [topic]}})
}

#[test]
fn an_omitted_field_has_the_same_default_as_in_an_independent_encoder() {
    for version in 4..=17 {
        let header = RequestHeader::default()
            .with_request_api_key(1)
            .with_request_api_version(version);
        let expected = framed(&header, &FetchRequest::default(), version);
        assert_eq!(
            encoded(&json!({"api": "Fetch", "api_version": version})),
            expected,
            "v{version}"
        );
    }
}

#[test]
fn a_registration_has_the_same_bytes_as_from_an_independent_encoder() {
    let listener = |number: u16| {
        let host = format!("broker-{number}.kafka.svc.cluster.local");
        json!({"Name": format!("L{number}"), "Host": host, "Port": 9092 + number, "SecurityProtocol": number})
    };
    let features = [
        ("metadata.version", 1, 25),
        ("kraft.version", 0, 1),
        ("group.version", 0, 1),
        ("transaction.version", 0, 2),
    ];
    let body = json!({
        "BrokerId": 7,
        "ClusterId": "MkU3OEVBNTcwNTJENDM2Qg",
        "IncarnationId": "6b1d0b6e-4f7c-4d4f-9a51-3f1d2c8e7a90",
        "Listeners": [listener(0), listener(1)],
        "Features": features.map(|(name, min, max)| json!({"Name": name, "MinSupportedVersion": min, "MaxSupportedVersion": max})),
        "Rack": "eu-west-1a",
        "LogDirs": ["AAAAAAAAAAGAAAAAAAANGg", "00000000-0000-0002-8000-000000000d1a"],
        "PreviousBrokerEpoch": 4711,
    });
    let request = json!({"api": 62, "api_version": 4, "correlation_id": 1, "client_id": "broker-7", "body": body});
    let response = json!({"direction": "response", "body": {"BrokerEpoch": 100_007}});
    let bytes = encode(&format!("{request:#}\r\n\r\n{response}")).expect("both are valid");
    assert_eq!(bytes, [registration::request(), registration::response()].concat());
}

#[test]
fn a_batch_may_have_any_codec_and_any_magic() {
    let long = "x".repeat(100_000);
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let request =
            produce(&json!({"Compression": codec, "Records": [{"Key": "a", "Value": long}, {"Value_base64": "AP8="}]}));
        let decoded = decode(&encoded(&request));
        assert!(decoded.is_valid(), "{codec}: {decoded}");
        assert_eq!(decoded.messages[0]["Compression"], codec);

        let partition = json!({"BaseOffset": 40});
        let response = json!({"direction": "response", "body": {"Responses": [{"Name": "orders", "PartitionResponses": [partition]}]}});
        let capture = capture_of(&format!("{request}{response}")).expect("both are valid");
        let records = Vec::from_iter(
            Reader::new()
                .stream("", &capture[..])
                .records()
                .expect("it is a capture"),
        );
        let contents = Vec::from_iter(records.iter().map(|record| (record.offset, record.payload.as_bytes())));
        assert_eq!(
            contents,
            [(Some(40), Some(long.as_bytes())), (Some(41), Some(&[0, 0xff][..]))]
        );
    }
    for magic in [0, 1] {
        let message = json!({"Magic": magic, "Value": "old"});
        let mut request =
            produce(&json!({"Magic": magic, "Compression": "gzip", "Value": {"RecordSet": [message, message]}}));
        request["api_version"] = json!(2);
        let decoded = decode(&encoded(&request));
        assert!(decoded.is_valid(), "{decoded}");
        assert_eq!(
            decoded.messages[0]
                .all_fields()
                .filter(|field| field.value.as_bytes() == Some(b"old"))
                .count(),
            2
        );
    }
}

#[test]
fn after_an_edit_of_a_printed_batch_its_sizes_counts_and_checksum_are_computed() {
    let capture = capture_of(&produce(&json!({"Records": [{"Value": "one"}]})).to_string()).expect("it is valid");
    let mut line = lines_in(&capture).remove(0);
    let records = &mut line["body"]["TopicData"][0]["PartitionData"][0]["Records"][0]["Records"];
    records[0]["Value"] = json!("a longer one");
    records
        .as_array_mut()
        .expect("it is an array")
        .push(json!({"Value": "two"}));
    let expected = produce(&json!({"Records": [{"Value": "a longer one"}, {"Value": "two"}]}));
    assert_eq!(encoded(&line), encoded(&expected));
    assert!(decode(&encoded(&line)).is_valid());
}

#[test]
fn a_capture_has_a_connection_for_each_pair_of_addresses_and_nothing_unread() {
    let lines = r#"
        {"api": "ApiVersions", "api_version": 0}
        {"api": "BrokerHeartbeat", "time": "2026-05-01T12:00:00.000000123+02:00"}
        {"direction": "response", "api": "ApiVersions"}
        {"direction": "response", "api": "BrokerHeartbeat"}
        {"api": "Metadata", "source": "[fd00::1]:4000", "destination": "[fd00::2]:19092", "correlation_id": 5}
        {"api": "Metadata", "source": "[fd00::1]:4000", "destination": "[fd00::2]:19092"}
        {"direction": "response"}
        {"direction": "response"}"#;
    let capture = capture_of(lines).expect("all are valid");
    let summary = |line: &Json| {
        format!(
            "{} {} {} {}\n",
            line["time"], line["source"], line["api"], line["header"]["correlation_id"]
        )
    };
    expect_test::expect![[r#"
        "2026-01-01T00:00:00Z" "192.0.2.1:50000" "ApiVersions" 0
        "2026-05-01T10:00:00.000000123Z" "192.0.2.1:50000" "BrokerHeartbeat" 0
        "2026-05-01T10:00:00.001000123Z" "192.0.2.2:9092" "ApiVersions" 0
        "2026-05-01T10:00:00.002000123Z" "192.0.2.3:9093" "BrokerHeartbeat" 0
        "2026-05-01T10:00:00.003000123Z" "[fd00::1]:4000" "Metadata" 5
        "2026-05-01T10:00:00.004000123Z" "[fd00::1]:4000" "Metadata" 6
        "2026-05-01T10:00:00.005000123Z" "[fd00::2]:19092" "Metadata" 5
        "2026-05-01T10:00:00.006000123Z" "[fd00::2]:19092" "Metadata" 6
    "#]]
    .assert_eq(&String::from_iter(lines_in(&capture).iter().map(summary)));
    assert_eq!(report_from(&capture[..]).expect("it is a capture").not_read, []);
}

#[test]
fn files_with_a_byte_order_mark_give_the_same_bytes() {
    let text = "\u{feff}{\r\n\"api\": \"Heartbeat\", \"client_id\": \"zoë\"}\r\n";
    let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    for file in [text.as_bytes(), &utf16] {
        let mut encoder = Encoder::new(EncodeFormat::Raw, Vec::new()).expect("memory can be written");
        encoder.add("", file).expect("it is valid");
        assert_eq!(
            encoder.finish().expect("it has a message"),
            encoded(&json!({"api": "Heartbeat", "client_id": "zoë"}))
        );
    }
}

#[test]
fn a_request_without_a_client_id_keeps_none_although_its_line_has_that_of_the_connection() {
    let lines = [
        json!({"api": "Heartbeat", "client_id": "app"}),
        json!({"api": "Heartbeat", "correlation_id": 1, "client_id": null}),
    ];
    let printed = lines_in(&capture_of(&format!("{}{}", lines[0], lines[1])).expect("both are valid"));
    assert_eq!(printed[1]["client_id"], "app");
    assert_eq!(encoded(&printed[1]), encoded(&lines[1]));
}

#[test]
fn strings_that_are_no_text_and_floats_that_are_no_numbers_survive_their_lines() {
    let quota = json!({"Entries": [{"Ops": [{"Key_base64": "gA==", "Value_base64": "f/gAAAAAAAA="}]}]});
    for line in [
        json!({"api": "DescribeGroups", "header": {"client_id_base64": "Yf8="}, "body": {"Groups_base64": ["YQ==", "/w=="]}}),
        json!({"api": "AlterClientQuotas", "body": quota}),
    ] {
        let printed = lines_in(&capture_of(&line.to_string()).expect("it is valid")).remove(0);
        assert_eq!(encoded(&printed), encoded(&line));
    }
}
