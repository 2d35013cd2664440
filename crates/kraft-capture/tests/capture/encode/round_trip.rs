//! Tests that the line of each valid message in the bundled captures gives its bytes again.

use std::path::{Path, PathBuf};

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_capture::{PduObserver, ReadStep, Reader, decode, encode};
use kraft_export::{MessageExport, RecordFilter};
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_testing::corpus::{in_parallel, sample, whole_corpus};
use kraft_testing::files::in_repository;
use serde_json::Value as Json;

use super::{capture_of, lines_in};

/// How many messages have which result.
#[derive(Debug, Default)]
struct Counts {
    identical: usize,
    compressed: usize,
    refused: usize,
}

impl PduObserver for Counts {
    fn wanted_records(&self) -> fn() -> RecordsWanted {
        || RecordsWanted::All
    }

    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        let mut line = Vec::new();
        let mut export = MessageExport::new(Vec::new(), RecordFilter::default(), &mut line);
        export.on_pdu(dissection, pdu, tape, analysis);
        export.finish(analysis.state()).expect("memory can be written");
        let line = String::from_utf8(line).expect("JSON is text");
        if line.is_empty() {
            return;
        }
        match encode(&line) {
            Ok(bytes) if bytes == pdu.captured => self.identical += 1,
            Ok(bytes) => {
                assert_same_records(&bytes, pdu.captured, &line);
                self.compressed += 1;
            }
            Err(error) => {
                let reasons = [
                    r#"_hidden":true"#,
                    r#""body":null"#,
                    r#""truncated":true"#,
                    r#""severity":"error""#,
                    r#""severity":"warning""#,
                ];
                assert!(reasons.iter().any(|reason| line.contains(reason)), "{error}\n{line}");
                self.refused += 1;
            }
        }
    }
}

/// Asserts that two messages only differ in how their batches are compressed.
fn assert_same_records(bytes: &[u8], original: &[u8], line: &str) {
    const COMPUTED: [&str; 5] = ["size", "BatchLength", "MessageSize", "Crc", "Frame"];

    assert!(
        (1..=4).any(|codec| line.contains(&format!(r#""Compression":{codec}"#))),
        "{line}"
    );
    let json: Json = serde_json::from_str(line).expect("it is JSON");
    let mut decoder = kraft_capture::Decoder::new().size_prefix(true);
    if json["direction"] == "response" {
        let version = json
            .get("layout_version")
            .unwrap_or(&json["api_version"])
            .as_i64()
            .expect("it has a version");
        decoder = decoder
            .response_to(&json["api_key"].to_string(), version as i16)
            .expect("it is known");
    }
    let [new, old] = [bytes, original].map(|bytes| {
        let message = decoder.decode(bytes).messages.remove(0);
        let fields = message.all_fields().filter(|field| !COMPUTED.contains(&&*field.name));
        Vec::from_iter(fields.map(|field| (field.name.clone(), field.value.clone())))
    });
    assert!(new == old, "{line}");
}

fn round_trip(capture: &Path) -> Counts {
    let mut pipeline = Reader::new()
        .file(capture)
        .observe(Counts::default())
        .expect("it is a capture");
    while pipeline.step() != ReadStep::End {}
    pipeline.processor.sink.observer
}

#[test]
fn each_message_that_kafkas_classes_have_written_gives_the_same_bytes() {
    let results = ["all-4.4", "old-3.9", "log-4.4"].map(|name| {
        let counts = round_trip(&in_repository(format!("captures/kafka/{name}.pcap")));
        format!("{name}: {counts:?}\n")
    });
    expect_test::expect![[r#"
        all-4.4: Counts { identical: 1185, compressed: 0, refused: 51 }
        old-3.9: Counts { identical: 221, compressed: 0, refused: 11 }
        log-4.4: Counts { identical: 202, compressed: 0, refused: 78 }
    "#]]
    .assert_eq(&results.concat());
}

/// The number of messages that give identical bytes.
fn count_identical(captures: &[PathBuf]) -> usize {
    in_parallel(captures, |capture| round_trip(capture).identical)
        .into_iter()
        .sum()
}

#[test]
fn valid_messages_with_deviations_give_the_same_bytes() {
    let is_unusual = |path: &PathBuf| {
        path.parent()
            .is_some_and(|folder| folder.ends_with("protocol") || folder.ends_with("malformed"))
    };
    let captures = Vec::from_iter(whole_corpus().into_iter().filter(is_unusual));
    assert!(count_identical(&captures) > 500);
}

#[test]
#[ignore = "slow"]
fn each_valid_message_in_the_captures_gives_the_same_bytes() {
    assert!(count_identical(&sample(whole_corpus(), 0)) > 10_000);
}

#[test]
fn a_capture_that_is_encoded_again_has_the_same_lines() {
    let essence = |mut line: Json| {
        for key in ["frame", "request_frame", "info"] {
            line[key].take();
        }
        line
    };
    let original = lines_in(&std::fs::read(in_repository("captures/healthy/v4-kafka-4.4.pcap")).expect("it exists"));
    let capture = capture_of(&String::from_iter(original.iter().map(Json::to_string))).expect("all can be encoded");
    let again = lines_in(&capture);
    assert_eq!(again.len(), original.len());
    for (again, original) in again.into_iter().zip(original) {
        assert_eq!(essence(again), essence(original));
    }
    assert_eq!(
        kraft_capture::report_from(&capture[..])
            .expect("it is a capture")
            .not_read,
        []
    );
}

#[test]
fn decode_writes_the_json_that_gives_the_same_bytes() {
    let bytes = encode(
        r#"{"api": "Heartbeat", "client_id": "a", "body": {"GroupId_base64": "/w=="}} {"direction": "response"}"#,
    );
    let bytes = bytes.expect("it is valid");
    let mut json = Vec::new();
    let decoded = kraft_capture::Decoder::new()
        .write_encodable(&bytes, &mut json)
        .expect("these are messages");
    assert_eq!(decoded, decode(&bytes));
    assert_eq!(encode(&String::from_utf8_lossy(&json)).expect("it is valid"), bytes);
}
