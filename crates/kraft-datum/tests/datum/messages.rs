//! Tests which message of a `.proto` file a key or value is read as.

use kraft_datum::DatumDecoder;
use kraft_protocol::decode::schema_registry::MessageNumbering;
use kraft_testing::avro::prefixed;
use kraft_testing::payloads::Sample;
use serde_json::{Value as Json, json};

use super::assert_problem;

const SHOP: &str = "syntax = 'proto3'; package shop; message Money { string currency = 1; int64 cents = 2; }
    message Order { string customer = 1; int64 id = 2; Money total = 3; message Line { string sku = 1; } }";
const LEDGER: &str = "syntax = 'proto3'; message Ledger { map<string, string> labels = 1;
    message Refund { int64 refunded = 1; string reason = 2; } message Payment { int64 paid = 1; } }";

fn decode(files: &[(&str, &str)], value: &[u8]) -> Result<Json, String> {
    Sample::of(value).json(&mut DatumDecoder::with_files(files.iter().copied()))
}

#[test]
fn the_first_message_does_not_compete_with_its_own_parts() {
    let schema =
        "syntax = 'proto3'; message Order { string id = 1; Money total = 2; } message Money { string currency = 1; }";
    assert_eq!(
        decode(&[("t-value.proto", schema)], b"\x0a\x01a"),
        Ok(json!({"id": "a"}))
    );
}

#[test]
fn the_only_message_that_fits_best_applies() {
    let files = [("t-value.proto", SHOP)];
    let order = json!({"customer": "Ann", "total": {"currency": "", "cents": 5}, "id": 0});
    assert_eq!(decode(&files, b"\x0a\x03Ann\x1a\x02\x10\x05"), Ok(order));

    let of_newer_producer = decode(&files, b"\x0a\x03Ann\x1a\x00\x20\x01").expect("one message fits best");
    assert_eq!(
        [&of_newer_producer["customer"], &of_newer_producer["4"]],
        [&json!("Ann"), &json!(1)]
    );
    assert_problem(
        decode(&files, b"\x08\x01"),
        "the wire type does not fit the declared type in the field currency",
    );
}

#[test]
fn messages_that_fit_equally_well_are_not_guessed() {
    let schema =
        "message Empty {} message Paid { optional int32 paid = 1; } message Refunded { optional int32 refunded = 1; }";
    assert_problem(
        decode(&[("t-value.proto", schema)], b"\x08\x05"),
        "Both Paid and Refunded in t-value.proto fit the bytes. Name the right one: put the schema into your folder of schemas as t-value@Paid.proto",
    );
    for value in [&b"\x0a\x03Ann"[..], b"\x0a\x03Ann\x20\x01"] {
        assert_problem(
            decode(&[("t-value.proto", SHOP)], value),
            "Both shop.Money and shop.Order",
        );
    }
}

#[test]
fn the_name_of_a_file_can_name_its_message() {
    for name in ["t-value@Line.proto", "t-value@shop.Order.Line.proto"] {
        let files = [("t-value.proto", SHOP), (name, SHOP)];
        assert_eq!(decode(&files, b"\x0a\x03tea"), Ok(json!({"sku": "tea"})), "{name}");
    }
    assert_problem(decode(&[("t-value@Ordre.proto", SHOP)], b""), "has no message Ordre");
}

#[test]
fn the_last_of_thousands_of_messages_is_found() {
    let others = String::from_iter((0..5000).map(|number| format!("message M{number} {{ optional int32 a = 1; }}")));
    let schema = others + "message Last { optional int32 a = 1; optional int32 b = 2; }";
    let files = [("t-value.proto", &*schema)];
    assert_eq!(decode(&files, b"\x08\x01\x10\x02"), Ok(json!({"a": 1, "b": 2})));
}

#[test]
fn message_indexes_count_the_entries_of_maps_only_if_that_fits_better() {
    let nested = |index: u8, data: &[u8]| {
        decode(
            &[("1.proto", LEDGER)],
            &prefixed(1, &[&[4, 0, 2 * index], data].concat()),
        )
    };
    assert_eq!(nested(0, b"\x08\x05"), Ok(json!({"refunded": 5, "reason": ""})));
    assert_eq!(nested(2, b"\x08\x05"), Ok(json!({"paid": 5})));
    assert_eq!(
        nested(1, b"\x08\x05\x12\x01a"),
        Ok(json!({"refunded": 5, "reason": "a"}))
    );
}

#[test]
fn only_the_user_or_the_library_decides_if_indexes_fit_two_messages() {
    // This is a Payment from Java, and a Refund from Python.
    let value = prefixed(1, b"\x04\x00\x02\x08\x05");
    let written_by = |numbering| {
        let mut sample = Sample::of(&value[..]);
        sample.numbering = Some(numbering);
        sample.json(&mut DatumDecoder::with_files([("1.proto", LEDGER)]))
    };
    assert_eq!(written_by(MessageNumbering::Written), Ok(json!({"paid": 5})));
    assert_eq!(
        written_by(MessageNumbering::WithMapEntries),
        Ok(json!({"refunded": 5, "reason": ""}))
    );

    let with_copy = |name| decode(&[("1.proto", LEDGER), (name, LEDGER)], &value);
    for name in ["other.proto", "t-value.proto", "t-value@Ledger.proto"] {
        assert_problem(with_copy(name), "Both Ledger.Payment and Ledger.Refund in 1.proto");
    }
    assert_eq!(with_copy("t-value@Payment.proto"), Ok(json!({"paid": 5})));
    assert_eq!(
        with_copy("t-value@Refund.proto"),
        Ok(json!({"refunded": 5, "reason": ""}))
    );
}

#[test]
fn an_any_has_the_fields_of_its_content_if_that_has_one_definition() {
    let envelope = "syntax = 'proto3'; package p; import 'google/protobuf/any.proto';
        message Envelope { google.protobuf.Any event = 1; } message Sold { int32 count = 1; }";
    let lost = "package q; message Lost { optional int32 pieces = 1; }";
    let content = |files: &[(&str, &str)], url: &str, value: &[u8]| {
        let any = [
            &[0x0a, url.len() as u8],
            url.as_bytes(),
            &[0x12, value.len() as u8],
            value,
        ]
        .concat();
        let files = [files, &[("t-value.proto", envelope)]].concat();
        let mut decoded = decode(&files, &[&[0x0a, any.len() as u8], &any[..]].concat()).expect("the envelope fits");
        assert_eq!(decoded["event"]["type_url"], url);
        decoded["event"]["value"].take()
    };
    assert_eq!(
        content(&[], "type.googleapis.com/p.Sold", b"\x08\x03"),
        json!({"count": 3})
    );
    assert_eq!(
        content(&[], "/google.protobuf.Int32Value", b"\x08\x03"),
        json!({"value": 3})
    );
    assert_eq!(
        content(&[("lost.proto", lost)], "/q.Lost", b"\x08\x03"),
        json!({"pieces": 3})
    );
    assert_eq!(
        content(&[("1.proto", lost), ("2.proto", lost)], "/q.Lost", b"\x08\x03"),
        "0803"
    );
    assert_eq!(content(&[], "/p.Sold", b"\x0a\x00"), "0a00");
}

#[test]
fn a_message_without_indexes_must_fit_exactly() {
    let files = [("1.proto", "syntax = 'proto3'; message User { string name = 1; }")];
    assert_eq!(decode(&files, &prefixed(1, b"\x0a\x03Ann")), Ok(json!({"name": "Ann"})));
    assert_eq!(decode(&files, &prefixed(1, b"")), Ok(json!({"name": ""})));
    assert_problem(
        decode(&files, &prefixed(1, b"\x0a\x03Ann\x10\x01")),
        "no message with its message indexes",
    );
}

#[test]
fn the_imports_that_registries_have_built_in_are_known() {
    for (import, name) in [
        ("type/variant", "Variant"),
        ("types/decimal", "Decimal"),
        ("type/decimal", "Decimal"),
    ] {
        let schema = format!(
            "syntax = 'proto3'; import 'confluent/{import}.proto'; message M {{ confluent.type.{name} a = 1; }}"
        );
        let decoded = decode(&[("t-value.proto", &schema)], b"\x0a\x00").expect(import);
        assert_eq!(decoded["a"]["value"], "");
    }
}
