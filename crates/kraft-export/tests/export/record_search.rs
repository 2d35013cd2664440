//! Tests the selection of records by key and header, and the plain types.

use std::io::ErrorKind;

use kraft_capture::Reader;
use kraft_export::{PlainType, Record};
use kraft_testing::batches::{batch, record, record_with_header};
use kraft_testing::files::in_repository;
use kraft_testing::sessions::{Export, Session, parse_lines};
use serde_json::{Value as Json, json};

const UUID: &str = "123e4567-e89b-12d3-a456-426614174000";

/// A capture that produces a record for each of these, which is its key, its value and its header.
fn capture_of(contents: &[&[u8]]) -> Vec<u8> {
    let records = (0..)
        .zip(contents)
        .map(|(delta, bytes)| record_with_header(delta, bytes, bytes, bytes));
    let mut session = Session::new();
    session.produce(batch(0, 0, &Vec::from_iter(records)));
    session.acknowledge(0);
    session.capture.finish()
}

fn reader(capture: &[u8]) -> Reader<'_> {
    Reader::new().stream("", capture)
}

fn offsets(reader: Reader) -> Vec<i64> {
    let records = Export::of(reader).records;
    records
        .iter()
        .map(|record| record.offset.expect("it is acknowledged"))
        .collect()
}

#[test]
fn a_key_or_header_is_text_or_hex_and_must_match_whole() {
    let capture = capture_of(&[b"a", b"ab", b"\x00\xff", b"0x00ff", b"", b"A", b"0x"]);
    for (wanted, expected) in [
        ("a", &[0][..]),
        ("0x00ff", &[2, 3]),
        ("0x00FF", &[2]),
        ("0x61", &[0]),
        ("", &[4]),
        ("(empty)", &[4]),
        ("(null)", &[]),
        ("0x", &[6]),
        ("b", &[]),
    ] {
        assert_eq!(offsets(reader(&capture).key(wanted)), expected, "{wanted}");
        assert_eq!(offsets(reader(&capture).header("header", wanted)), expected, "{wanted}");
    }
    assert_eq!(offsets(reader(&capture).key(b"\x00\xff")), [2]);
}

#[test]
fn values_for_one_name_are_alternatives_and_all_else_must_match() {
    let capture = capture_of(&[b"a", b"b", b"c"]);
    let two_headers = || reader(&capture).header("header", "a").header("header", "c");
    assert_eq!(offsets(reader(&capture).key("a").key("b")), [0, 1]);
    assert_eq!(offsets(two_headers()), [0, 2]);
    assert_eq!(offsets(two_headers().key("a").key("b")), [0]);
    assert_eq!(offsets(two_headers().header("other", "a")), [0; 0]);
}

#[test]
fn a_key_with_a_schema_is_found_by_what_it_is_decoded_to() {
    let capture = capture_of(&[b"\0\0\0\0\x08{\"id\": 1, \"a\": 2}", b"\0\0\0\0\x08{\"id\": 2}"]);
    assert_eq!(offsets(reader(&capture).key(r#"{"a":2,"id":1}"#)), [0]);

    let with_schemas = || {
        let reader = Reader::new().file(in_repository("captures/records/avro.pcap"));
        reader.schemas(in_repository("captures/records/avro.schemas"))
    };
    let all = Export::of(with_schemas()).records;
    let key = all.iter().find_map(|record| record.key_decoded.clone());
    let has_key = |record: &&Record| record.key_decoded == key;
    let expected = Vec::from_iter(all.iter().filter(has_key).cloned());
    let text = key.as_ref().expect("a key is Avro").to_string();
    assert_eq!(Export::of(with_schemas().key(text)).records, expected);
}

#[test]
fn each_plain_type_is_decoded_and_found() {
    let upper_case = UUID.to_uppercase();
    let binary = uuid::Uuid::parse_str(UUID).expect("it is valid");
    let cases: [(PlainType, &[u8], &str, Json); 8] = [
        (PlainType::Long, &42i64.to_be_bytes(), "42", json!(42)),
        (
            PlainType::Long,
            &i64::MIN.to_be_bytes(),
            "-9223372036854775808",
            json!(i64::MIN),
        ),
        (PlainType::Int, &(-7i32).to_be_bytes(), "-7", json!(-7)),
        (PlainType::Double, &2f64.to_be_bytes(), "2", json!(2.0)),
        (PlainType::Double, &f64::NAN.to_be_bytes(), "NaN", json!("NaN")),
        (PlainType::Uuid, UUID.as_bytes(), &upper_case, json!(UUID)),
        (PlainType::Uuid, upper_case.as_bytes(), UUID, json!(UUID)),
        (PlainType::Uuid, binary.as_bytes(), UUID, json!(UUID)),
    ];
    for (plain, bytes, text, expected) in cases {
        let other = [&bytes[..bytes.len() - 1], b"9"].concat();
        let other = if text == "NaN" { vec![0; 8] } else { other };
        let capture = capture_of(&[&other, bytes]);
        let search = || reader(&capture).key_type(plain).value_type(plain).key(text);
        let records = Vec::from_iter(search().records().expect("it is a capture"));
        assert_eq!(records.len(), 1, "{text}");
        assert_eq!(records[0].key.as_bytes(), Some(bytes));
        assert_eq!(records[0].key_decoded.as_ref(), Some(&expected));
        assert_eq!(records[0].payload_decoded.as_ref(), Some(&expected));

        let mut steps = search().start_records().expect("it is a capture");
        while steps.step() != kraft_capture::ReadStep::End {}
        let mut line = Vec::new();
        steps.write_records(&mut line).expect("a vector can be written");
        assert_eq!(parse_lines(&String::from_utf8_lossy(&line)), [json!(records[0])]);
    }
}

#[test]
fn what_does_not_fit_the_type_is_reported() {
    let capture = capture_of(&[b"42", &42i64.to_be_bytes(), &42i32.to_be_bytes()]);
    let export = Export::of(reader(&capture).key_type(PlainType::Long));
    let decoded = Vec::from_iter(export.records.iter().map(|record| record.key_decoded.clone()));
    assert_eq!(decoded, [None, Some(json!(42)), None]);
    assert_eq!(export.not_read.len(), 1);
    assert!(
        export.not_read[0].starts_with("2 keys, the first one in frame 4, could not be read as a long"),
        "{export:?}"
    );

    let search = Export::of(reader(&capture).key_type(PlainType::Long).key("42"));
    assert_eq!(
        (search.records.len(), search.not_read.len()),
        (1, 0),
        "no other key can be the long 42"
    );

    for key in ["4x", "3000000000"] {
        let error = reader(&capture).key_type(PlainType::Int).key(key).records().err();
        assert_eq!(error.map(|error| error.kind()), Some(ErrorKind::InvalidInput));
    }
}

#[test]
fn a_null_key_is_found_as_the_list_shows_it() {
    let mut session = Session::new();
    session.produce(batch(0, 0, &[record_with_header(0, b"", b"a", b""), record(1, b"b")]));
    session.acknowledge(0);
    let capture = session.capture.finish();
    assert_eq!(offsets(reader(&capture).key("(null)")), [1]);
    assert_eq!(offsets(reader(&capture).key("(null)").key_type(PlainType::Int)), [1]);
}
