//! Tests that each way to name a schema works in `kraftshark records`, in the library, and in extracts.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use kraft::Reader;
use kraft_testing::avro::prefixed;
use kraft_testing::batches::batch_with_payload;
use kraft_testing::bombs::Framing;
use kraft_testing::extracts::BothExtracts;
use kraft_testing::files::{empty_folder, write_file};
use kraft_testing::payloads::{AVRO_ORDER, SCHEMA_FILES, Sample, capture_of, container, expected_order, framed_orders};
use kraft_testing::sessions::Session;
use serde_json::json;

use super::avro::json_lines;
use crate::harness::command::without_outcomes;

fn schemas(name: &str) -> PathBuf {
    let folder = empty_folder(name);
    for (file, text) in SCHEMA_FILES {
        fs::write(folder.join(file), text).expect("a file can be written");
    }
    folder
}

fn records(name: &str, capture: &[u8], schemas: Option<&PathBuf>) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftshark"));
    command.args(["records", &write_file(name, capture)]);
    if let Some(path) = schemas {
        command.arg("--schemas").arg(path);
    }
    command.output().expect("kraftshark should start")
}

fn orders() -> Vec<u8> {
    capture_of(framed_orders().iter().map(|(_, order)| order))
}

#[test]
fn the_command_and_the_library_have_the_content_and_the_type_of_each_value() {
    let folder = schemas("framings-all");
    let output = records("framings-all.pcap", &orders(), Some(&folder));
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    let lines = json_lines(&output.stdout);
    assert_eq!(lines.len(), framed_orders().len());
    for (line, (name, _)) in lines.iter().zip(framed_orders()) {
        assert_eq!(line["payload_decoded"], expected_order(name), "{name}");
        let type_name = if name.ends_with("JSON") {
            None
        } else {
            Some("shop.Order")
        };
        assert_eq!(line["payload_type"].as_str(), type_name, "{name}");
    }

    let capture = orders();
    let mut of_library = Vec::new();
    for record in Reader::new()
        .stream("", &capture[..])
        .schemas(folder)
        .records()
        .expect("it is a capture")
    {
        record.write_json(&mut of_library).expect("memory can be written");
    }
    let of_command = String::from_utf8(output.stdout).map(|lines| without_outcomes(&lines));
    assert_eq!(String::from_utf8(of_library), of_command);
}

#[test]
fn protobuf_without_its_schema_has_field_numbers_under_another_key() {
    let empty = empty_folder("framings-none");
    for (folder, status) in [(None, 0), (Some(&empty), 3)] {
        let output = records("framings-none.pcap", &orders(), folder);
        assert_eq!(output.status.code(), Some(status));
        assert!(!String::from_utf8_lossy(&output.stderr).contains("producer"));
        let line = &json_lines(&output.stdout)[1];
        assert_eq!(
            (line.get("payload_decoded"), &line["payload_fields"]),
            (None, &json!({"1": 4711, "2": "Ann"}))
        );
    }
}

#[test]
fn a_key_has_its_window_and_json_keeps_its_digits() {
    let key = [
        prefixed(1, AVRO_ORDER),
        9000_i64.to_be_bytes().to_vec(),
        5000_i64.to_be_bytes().to_vec(),
    ]
    .concat();
    let sample = Sample {
        key: Some(key),
        ..Sample::of(prefixed(3, br#"{"wei": 123456789012345678901234}"#))
    };
    let output = records(
        "framings-window.pcap",
        &capture_of([&sample]),
        Some(&schemas("framings-window")),
    );
    let line = String::from_utf8_lossy(&output.stdout);
    let expected = r#""key_type":"shop.Order","key_window":{"start":5000,"end":9000},"payload_decoded":{"wei":123456789012345678901234},"#;
    assert!(line.contains(expected), "{line}");
}

#[test]
fn schemas_that_cannot_be_used_at_all_are_an_error_even_if_no_record_needs_them() {
    let missing = empty_folder("framings-typo").join("typo.json");
    let capture = capture_of([&Sample::of("text")]);
    let output = records("framings-typo.pcap", &capture, Some(&missing));
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("typo.json does not exist"));
    assert!(
        Reader::new()
            .stream("", &capture[..])
            .schemas(missing)
            .records()
            .is_err()
    );
}

#[test]
fn values_that_take_long_to_fail_are_only_tried_in_proportion_to_their_message() {
    let nulls = Sample::of(container(r#""null""#, "deflate", &[(1 << 20, &[0; 20_000])]));
    let batch = Vec::from_iter((0..2000).flat_map(|offset| nulls.record(offset)));
    let mut session = Session::new();
    session.produce(batch_with_payload(0, 1, 2000, &Framing::Gzip.compress(&batch)));
    let output = records(
        "framings-costly.pcap",
        &session.capture.finish(),
        Some(&empty_folder("framings-costly")),
    );
    assert_eq!(
        (json_lines(&output.stdout).len(), output.status.code()),
        (2000, Some(3))
    );
    let messages = String::from_utf8_lossy(&output.stderr);
    assert!(
        messages.contains("others in the same message took too much work"),
        "{messages}"
    );
}

#[test]
fn an_extract_has_no_name_and_no_id_of_a_schema() {
    let extracts = BothExtracts::of(&orders());
    for secret in [
        &b"Order"[..],
        b"customer",
        b"Ann",
        b"\x11\x11\x41\x11\x91",
        b"\x21\x6e\x9f\x8a",
    ] {
        extracts.assert_overwritten(secret);
    }
    extracts.assert_kept("__value_schema_id");
}
