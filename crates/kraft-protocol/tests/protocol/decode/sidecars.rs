//! Compares captures with their descriptions. `NAME.pcap.json` lists the PDUs of `NAME.pcap` with all fields, as independent
//! encoders (kio, kafka-protocol) and the program that created the packets know them.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::{fs, iter};

use kraft_protocol::bytes::{Fault, Severity, TapeEvent};
use kraft_protocol::util::Direction;
use kraft_testing::corpus::{captures, name};
use kraft_testing::dissection::{DissectedPdu, pdus_of};
use kraft_testing::rows::{Row, RowValue, rows};
use serde_json::Value;

/// The maximum number of differences in a failure message.
const MAX_REPORTED: usize = 20;

#[test]
fn every_pdu_has_the_expected_endpoints_and_bytes() {
    check_all(
        |&Case {
             expected, dissected, ..
         }| {
            let captured = &dissected.captured;
            let end = |end: &str| (expected[end].clone(), expected[format!("{end}port")].clone());
            let address = |end: SocketAddr| (Value::from(end.ip().to_string()), Value::from(end.port()));
            expect_equal("source", &end("src"), &address(captured.source))?;
            expect_equal("destination", &end("dst"), &address(captured.destination))?;
            expect_equal("length", &expected["pdu_length"], &captured.length.into())?;
            match expected.get("hex").map(bytes) {
                Some(sent) => expect_equal("bytes", &&sent[..captured.bytes.len()], &&captured.bytes[..]),
                None => Ok(()),
            }
        },
    );
}

#[test]
fn every_field_has_the_expected_offset_and_value() {
    check_all(
        |&Case {
             expected, dissected, ..
         }| {
            let expected_rows = expected_rows(expected, dissected);
            let decoded = decoded_rows(dissected);
            for (expected_row, actual) in iter::zip(&expected_rows, &decoded) {
                compare_rows(expected_row, actual)?;
            }

            let mut undecoded = expected_rows.iter().skip(decoded.len());
            if let Some(missing) = undecoded.find(|row| must_be_decoded(row, dissected)) {
                return Err(format!("{} is not decoded", missing.row.path));
            }
            let is_sidecar_complete = expected.get("stopped").is_none();
            match decoded.get(expected_rows.len()) {
                Some(extra) if is_sidecar_complete => Err(format!("{} is not in the sidecar", extra.path)),
                _ => Ok(()),
            }
        },
    );
}

#[test]
fn decoding_stops_where_an_independent_decoder_stops() {
    check_all(
        |&Case {
             expected, dissected, ..
         }| {
            if severity(expected) != Some("error") || is_unknown_version(dissected) {
                return Ok(());
            }
            let path = text(&expected["stopped"]["path"]);
            let offset = number(&expected["stopped"]["offset"]);
            let fault = *errors(dissected).first().ok_or("no error is reported")?;
            if fault < offset {
                return Err(format!("an error is reported at {fault}, before {path} at {offset}"));
            }

            // The parts of a faulty value that precede the fault are decoded: the tag and size of a tagged field, or a count.
            for row in decoded_rows(dissected) {
                let is_between = offset <= row.at && row.at < fault && row.len > 0 && row.value != RowValue::Struct;
                if is_between && !row.path.starts_with(path) {
                    return Err(format!(
                        "{} is decoded before the error at {fault}, after {path} at {offset}",
                        row.path
                    ));
                }
            }
            Ok(())
        },
    );
}

#[test]
fn errors_are_reported_only_where_kafka_rejects_a_message() {
    check_all(
        |&Case {
             expected, dissected, ..
         }| {
            let errors = errors(dissected);
            match severity(expected) {
                Some("maybe") => Ok(()),
                Some("error") if errors.is_empty() && !is_unknown_version(dissected) => {
                    Err("no error is reported".to_owned())
                }
                // Kafka accepts this value, but the independent decoder does not, so the sidecar ends here.
                Some("lenient") if expected.get("stopped").is_some() => {
                    let at = number(&expected["stopped"]["offset"]);
                    if errors.contains(&at) {
                        Err(format!("an error is reported at {at}"))
                    } else {
                        Ok(())
                    }
                }
                None | Some("lenient") if !errors.is_empty() => Err(format!("errors are reported at {errors:?}")),
                _ => Ok(()),
            }
        },
    );
}

#[test]
fn bytes_after_the_end_of_a_message_are_counted() {
    check_all(
        |&Case {
             expected, dissected, ..
         }| {
            let count = dissected.tape.events().iter().find_map(|event| match event {
                TapeEvent::Fault {
                    fault: Fault::TrailingBytes { count },
                    ..
                } => Some(*count),
                _ => None,
            });
            let expected_count = if expected.get("trailing").is_some() {
                Some(number(&expected["pdu_length"]) - end_of_fields(expected))
            } else {
                None
            };
            expect_equal("trailing bytes", &expected_count, &count)
        },
    );
}

#[test]
fn requests_and_responses_are_paired() {
    check_all(
        |&Case {
             expected,
             dissected,
             pdus,
         }| {
            let (direction, counterpart) = match text(&expected["direction"]) {
                "request" => (Direction::Request, &expected["response_frame"]),
                _ => (Direction::Response, &expected["request_frame"]),
            };
            let is_read = pdus.iter().any(|dissected| *counterpart == dissected.captured.frame);
            let counterpart = if is_read { counterpart } else { &Value::Null };
            // A sidecar does not list a message that has a hole.
            let has_hole = |frame| {
                pdus.iter()
                    .any(|pdu| pdu.captured.frame == frame && pdu.captured.bytes.len() < pdu.captured.length as usize)
            };
            let found = dissected
                .dissection
                .counterpart
                .map(|found| found.frame)
                .filter(|frame| is_read || !has_hole(*frame));
            expect_equal("direction", &direction, &dissected.dissection.direction)?;
            expect_equal("counterpart", counterpart, &found.into())
        },
    );
}

/// A PDU as its sidecar describes it, the same PDU dissected, and all PDUs of its capture.
struct Case<'a> {
    expected: &'a Value,
    dissected: &'a DissectedPdu,
    pdus: &'a [DissectedPdu],
}

/// Runs `check` on every PDU of every sidecar, and reports all failures.
fn check_all(check: impl Fn(&Case) -> Result<(), String>) {
    let mut failures = Vec::new();
    for (capture, sidecar) in sidecars() {
        let pdus = pdus_of(&capture);
        let described = array(&sidecar["pdus"]);
        for expected in described {
            let is_ahead = |other: &&Value| other["frame"] == expected["frame"] && is_before(other, expected);
            let in_frame = |dissected: &&DissectedPdu| {
                expected["frame"] == dissected.captured.frame && has_ports(expected, dissected)
            };
            let index_in_frame = described.iter().filter(is_ahead).count();
            let result = match pdus.iter().filter(in_frame).nth(index_in_frame) {
                Some(dissected) => check(&Case {
                    expected,
                    dissected,
                    pdus,
                }),
                None if may_be_missing(expected, described) => Ok(()),
                None => Err("the PDU was not found".to_owned()),
            };
            if let Err(error) = result {
                let case = &expected["malformed"]["case"];
                failures.push(format!(
                    "\n{} PDU {} {case}: {error}",
                    name(&capture),
                    expected["index"]
                ));
            }
        }
    }
    let shown = failures[..failures.len().min(MAX_REPORTED)].concat();
    assert!(
        failures.is_empty(),
        "{} PDUs differ from their sidecars{shown}",
        failures.len()
    );
}

fn sidecars() -> Vec<(PathBuf, Value)> {
    let sidecar = |capture: PathBuf| sidecar(&capture).map(|sidecar| (capture, sidecar));
    let sidecars: Vec<_> = captures().into_iter().filter_map(sidecar).collect();
    assert!(!sidecars.is_empty(), "no capture has a sidecar");
    sidecars
}

fn sidecar(capture: &Path) -> Option<Value> {
    let mut path = OsString::from(capture);
    path.push(".json");
    let text = fs::read(path).ok()?;
    Some(serde_json::from_slice(&text).unwrap_or_else(|error| panic!("{}: {error}", capture.display())))
}

fn has_ports(expected: &Value, dissected: &DissectedPdu) -> bool {
    expected["srcport"] == dissected.captured.source.port()
        && expected["dstport"] == dissected.captured.destination.port()
}

/// Whether `one` precedes `other` in the same direction of the same connection.
fn is_before(one: &Value, other: &Value) -> bool {
    (&one["stream"], &one["srcport"]) == (&other["stream"], &other["srcport"])
        && one["stream_offset"].as_u64() < other["stream_offset"].as_u64()
}

/// Whether the reader may skip a PDU: if it was not captured completely, or follows one with a wrong size prefix.
fn may_be_missing(expected: &Value, described: &[Value]) -> bool {
    let has_wrong_size = |pdu: &Value| {
        pdu.get("hex")
            .is_some_and(|hex| !bytes(hex).starts_with(&(number(&pdu["pdu_length"]) - 4).to_be_bytes()))
    };
    expected["incomplete"] == true
        || described
            .iter()
            .any(|other| is_before(other, expected) && has_wrong_size(other))
}

/// One row of a sidecar. It has no length if the decoder that wrote the sidecar stopped inside it.
struct ExpectedRow {
    row: Row,
    has_length: bool,
}

/// Whether a row can be decoded: its own bytes were captured, and the version of its message is known. A struct has no
/// bytes of its own, but cannot start at the end of the captured bytes.
fn must_be_decoded(expected: &ExpectedRow, dissected: &DissectedPdu) -> bool {
    let Row { at, len, prefix, .. } = expected.row;
    let own_bytes = match expected.row.value {
        RowValue::Struct => 1,
        RowValue::Array(_) | RowValue::Tags(_) => u32::from(prefix),
        _ => len,
    };
    at + own_bytes <= dissected.captured.bytes.len() as u32 && dissected.dissection.api.is_some()
}

/// The rows of a sidecar: those of the headers, and those of the body if its API is in the schema.
fn expected_rows(expected: &Value, dissected: &DissectedPdu) -> Vec<ExpectedRow> {
    let is_header =
        |path: &str| path == "Size" || path.starts_with("RequestHeader") || path.starts_with("ResponseHeader");
    let rows = array(&expected["fields"])
        .iter()
        .filter(|row| dissected.dissection.body.is_some() || is_header(text(&row[0])));
    let expected_rows = rows.flat_map(|row| {
        if row[1] == "tagged_field" {
            tagged_field(row)
        } else {
            vec![expected_row(row)]
        }
    });
    expected_rows.map(|row| as_captured(row, dissected)).collect()
}

/// Removes the length of a container that extends beyond the captured bytes.
fn as_captured(mut expected_row: ExpectedRow, dissected: &DissectedPdu) -> ExpectedRow {
    let captured = dissected.captured.bytes.len() as u32;
    if matches!(
        expected_row.row.value,
        RowValue::Array(_) | RowValue::Tags(_) | RowValue::Struct
    ) && expected_row.row.at + expected_row.row.len > captured
    {
        expected_row.row.len = 0;
        expected_row.has_length = false;
    }
    expected_row
}

fn expected_row(row: &Value) -> ExpectedRow {
    let prefix = row.get(5).and_then(Value::as_u64).unwrap_or(0) as u8;
    let at = number(&row[2]);
    let len = row[3].as_u64();
    let row = Row {
        path: text(&row[0]).to_owned(),
        at,
        len: len.unwrap_or(0) as u32,
        prefix,
        value: row_value(row),
    };
    ExpectedRow {
        row,
        has_length: len.is_some(),
    }
}

fn row_value(row: &Value) -> RowValue {
    let kind = text(&row[1]);
    let value = &row[4];
    let hex = row[6].get("value_hex").map(bytes);
    match kind.trim_start_matches("compact_").trim_start_matches("nullable_") {
        "struct" => RowValue::Struct,
        "tagged_fields" => RowValue::Tags(number(value)),
        _ if value.is_null() => RowValue::Null,
        "array" => RowValue::Array(number(value)),
        "bool" => RowValue::Bool(value.as_bool().expect("the value should be a boolean").into()),
        "uuid" => RowValue::Uuid(
            uuid::Uuid::parse_str(text(value))
                .expect("the value should be a UUID")
                .into_bytes(),
        ),
        "string" => RowValue::Text(hex.unwrap_or_else(|| text(value).into())),
        _ => RowValue::Int(value.as_i64().unwrap_or_else(|| panic!("{kind} {value}"))),
    }
}

/// Expands a tagged field of a sidecar to four rows, or to two if it is in the schema, because its value then has its
/// own rows.
fn tagged_field(row: &Value) -> Vec<ExpectedRow> {
    let path = text(&row[0]);
    let at = number(&row[2]);
    let details = &row[6];
    let part = |name: &str, at, len, value| ExpectedRow {
        row: Row {
            path: format!("{path}{name}"),
            at,
            len,
            prefix: 0,
            value,
        },
        has_length: true,
    };
    let int = |key: &str| RowValue::Int(number(&details[key]).into());
    let tag_length = number(&details["tag_length"]);
    let size_length = number(&details["size_length"]);
    let tag = part(".Tag", at, tag_length, int("tag"));
    let size = part(".Size", at + tag_length, size_length, int("size"));
    if !details["known"].is_null() {
        return vec![tag, size];
    }
    let data = bytes(&row[4]);
    let data = part(
        ".Data",
        number(&details["data_offset"]),
        data.len() as u32,
        RowValue::Bytes(data),
    );
    vec![part("", at, number(&row[3]), RowValue::Struct), tag, size, data]
}

fn decoded_rows(dissected: &DissectedPdu) -> Vec<Row> {
    rows(&dissected.tape, &dissected.captured.bytes)
        .into_iter()
        .filter(|row| !row.path.ends_with("Undecoded"))
        .collect()
}

/// Compares two rows. The length is ignored if the independent decoder stopped inside the row, or the capture ends
/// there.
fn compare_rows(expected: &ExpectedRow, actual: &Row) -> Result<(), String> {
    let mut actual = actual.clone();
    if !expected.has_length {
        actual.len = 0;
    }
    if let RowValue::Bool(byte) = &mut actual.value {
        *byte = (*byte != 0).into();
    }
    expect_equal(&expected.row.path, &expected.row, &actual)
}

fn expect_equal<T: PartialEq + std::fmt::Debug>(name: &str, expected: &T, actual: &T) -> Result<(), String> {
    if expected == actual {
        Ok(())
    } else {
        Err(format!("{name}: expected {expected:?}, found {actual:?}"))
    }
}

fn severity(expected: &Value) -> Option<&str> {
    expected["malformed"]["severity"].as_str()
}

/// The offsets of the faults for which Kafka would reject the message.
fn errors(dissected: &DissectedPdu) -> Vec<u32> {
    let error = |event: &TapeEvent| match event {
        TapeEvent::Fault { at, fault, .. } if fault.expert_info().severity == Severity::Error => Some(*at),
        _ => None,
    };
    dissected.tape.events().iter().filter_map(error).collect()
}

/// Kafka rejects an unknown version. The decoder only warns, because the version may just be newer than the schema.
fn is_unknown_version(dissected: &DissectedPdu) -> bool {
    let is_unknown = |event: &TapeEvent| {
        matches!(
            event,
            TapeEvent::Fault {
                fault: Fault::UnknownVersion { .. } | Fault::OlderLayout { .. },
                ..
            }
        )
    };
    dissected.tape.events().iter().any(is_unknown)
}

fn end_of_fields(expected: &Value) -> u32 {
    array(&expected["fields"])
        .iter()
        .map(|row| number(&row[2]) + row[3].as_u64().unwrap_or(0) as u32)
        .max()
        .unwrap_or(0)
}

fn array(value: &Value) -> &[Value] {
    value.as_array().unwrap_or_else(|| panic!("{value} is not an array"))
}

fn bytes(hex: &Value) -> Vec<u8> {
    data_encoding::HEXLOWER
        .decode(text(hex).as_bytes())
        .expect("the value should be hex")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string"))
}

fn number(value: &Value) -> u32 {
    value
        .as_u64()
        .and_then(|value| value.try_into().ok())
        .unwrap_or_else(|| panic!("{value} is not a number"))
}
