//! Tests `kraftshark records --schemas` with Protobuf.

use std::fs;

use kraft::Reader;
use serde_json::Value as Json;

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
