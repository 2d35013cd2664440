//! Tests `kraftshark records --schemas` with Protobuf.

use std::fs;
use std::time::Duration;

use kraft::{Reader, RecordDirection};
use kraft_testing::batches::batch;
use kraft_testing::payloads::Sample;
use kraft_testing::recordings::read_capture;
use kraft_testing::sessions::Session;
use serde_json::{Value as Json, json};

use super::avro::json_lines;

const CAPTURE: &str = "captures/records/protobuf.pcap";
const SCHEMAS: &str = "captures/records/protobuf.schemas";

#[test]
fn protobuf_keys_and_values_are_those_that_the_library_of_google_reads() {
    // Google writes the time zone of a Timestamp as Z, and milliseconds without further zeros.
    let truth = fs::read_to_string("captures/records/protobuf.expected.jsonl").expect("the file exists");
    let truth = json_lines(truth.replace(".123Z", ".123000Z").replace("Z\"", "+00:00\"").as_bytes());
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_kraftshark"));
    let output = command.args(["records", "--schemas", SCHEMAS, CAPTURE]).output();
    let output = output.expect("kraftshark should start");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let lines = json_lines(&output.stdout);
    let records = Vec::from_iter(
        Reader::new()
            .file(CAPTURE)
            .schemas(SCHEMAS)
            .records()
            .expect("a capture"),
    );
    assert_eq!([lines.len(), records.len()], [2 * truth.len(); 2]);
    for (line, record) in lines.iter().zip(records) {
        let mut of_topic = truth.iter().filter(|known| known["topic"] == line["topic"]);
        let offset = line["offset"].as_u64().expect("each record has an offset");
        let known = of_topic.nth(offset as usize).expect("the record was produced");
        assert_eq!(
            [&line["key_decoded"], &line["payload_decoded"]],
            [&known["key"], &known["value"]]
        );
        assert_eq!(record.payload_decoded.unwrap_or(Json::Null), known["value"]);
    }
}

#[test]
fn the_values_of_other_serializers_are_those_that_their_libraries_have_written() {
    let produced = |name: &str, schemas: &str| {
        let reader = Reader::new().file(format!("tests/captures/{name}.pcap.gz"));
        let reader = reader.schemas(format!("tests/captures/{name}.{schemas}"));
        Vec::from_iter(reader.direction(RecordDirection::Produce).records().expect("a capture"))
    };
    let of_python = produced("python-protobuf", "schemas");
    assert_eq!(of_python[0].payload_type.as_deref(), Some("shop.Event.Payment"));
    let of_kafkajs = produced("kafkajs-users", "json")
        .into_iter()
        .map(|record| record.payload_decoded);
    assert_eq!(
        Vec::from_iter(of_kafkajs.flatten()),
        [
            json!({"name": "Ann Miller", "age": 41}),
            json!({"name": "Bo", "age": 7})
        ]
    );
    let of_apicurio = produced("apicurio-header", "json").remove(0).payload_decoded;
    assert_eq!(of_apicurio.expect("it is decoded")["home"]["city"], "Graz");
}

#[test]
fn a_fetched_value_is_read_as_the_producers_of_its_topic_write_it() {
    let schemas = "tests/captures/python-protobuf.schemas";
    let capture = read_capture("tests/captures/python-protobuf.pcap.gz");
    let produced = Reader::new()
        .stream("", &capture[..])
        .records()
        .expect("a capture")
        .next();
    let produced = produced.expect("it has a record");
    let topic = produced.topic.expect("it is named");

    let mut consumer = Session::new();
    consumer.capture.pause(Duration::from_secs(20 * 365 * 86_400));
    consumer.name_topic(topic.clone().leak());
    let value = Sample::of(produced.payload.as_bytes().expect("it has a value"));
    consumer.fetch(0, batch(0, 0, &[value.record(0)]));
    let consumer = consumer.capture.finish();
    let fetched = |with_producer: bool| {
        let mut reader = Reader::new().stream("", &consumer[..]).schemas(schemas);
        if with_producer {
            reader = reader.stream("", &capture[..]);
        }
        let mut records = reader.allow_incomplete().records().expect("a capture");
        let type_name = records.by_ref().last().expect("it has a record").payload_type;
        (
            type_name,
            Vec::from_iter(records.not_read().iter().map(ToString::to_string)).concat(),
        )
    };
    assert_eq!(fetched(true).0.as_deref(), Some("shop.Event.Payment"));
    let (type_name, not_read) = fetched(false);
    assert_eq!(type_name, None);
    let advice = format!(
        "Both shop.Event.Refund and shop.Event.Payment in 1.proto fit the bytes. Name the right one: put the schema into your folder of schemas as {topic}-value@shop.Event.Refund.proto"
    );
    assert!(not_read.contains(&advice), "{not_read}");
}
