//! Tests `kraftshark records --schemas`.

use std::fs;
use std::process::{Command, Output};

use serde_json::Value as Json;

const CAPTURE: &str = "captures/records/avro.pcap";
const SCHEMAS: &str = "captures/records/avro.schemas";

fn kraftshark_records(options: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftshark"));
    command.args(["records", CAPTURE]).args(options);
    command.output().expect("kraftshark should start")
}

pub(super) fn json_lines(text: &[u8]) -> Vec<Json> {
    let lines = serde_json::Deserializer::from_slice(text).into_iter();
    lines.map(|line| line.expect("each line is JSON")).collect()
}

#[test]
fn avro_keys_and_values_are_those_that_fastavro_reads() {
    let truth = json_lines(&fs::read("captures/records/avro.avro.jsonl").expect("the file exists"));
    let lines = json_lines(&kraftshark_records(&["--schemas", SCHEMAS]).stdout);
    assert_eq!(lines.len(), 28);
    for line in &lines {
        for part in ["key", "payload"] {
            let is_same = |known: &&Json| known["offset"] == line["offset"] && known["part"] == part;
            let expected = truth.iter().find(is_same).and_then(|known| known.get("plain"));
            assert_eq!(line.get(format!("{part}_decoded")), expected, "{part} of {line}");
        }
    }
}

#[test]
fn each_cause_of_undecoded_avro_is_reported_once() {
    let output = kraftshark_records(&["--schemas", SCHEMAS]);
    let messages = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3));
    assert_eq!(messages.matches("2 keys or values").count(), 3, "{messages}");
    for cause in [
        "Schema 999 (Schema Registry prefix) is missing",
        "the bytes end too early",
        "bytes are left over",
    ] {
        assert_eq!(messages.matches(cause).count(), 1, "{messages}");
    }
}

#[test]
fn without_a_schema_folder_avro_is_not_reported_as_unread() {
    let without_option = kraftshark_records(&[]);
    assert!(without_option.status.success() && without_option.stderr.is_empty());
}
