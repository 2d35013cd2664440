//! Tests Protobuf that no real serializer writes. `tests/bin/protobuf.rs` compares a
//! recording with Google's library.

use kraft_datum::DatumDecoder;
use kraft_testing::fuzz;
use kraft_testing::payloads::Sample;
use serde_json::{Value as Json, json};

use super::assert_problem;

const TREE: &str = "syntax = 'proto3'; message Tree { Tree child = 1; int32 size = 2; string name = 3; }";

fn decoder(files: &[(&str, &str)]) -> DatumDecoder {
    DatumDecoder::with_files(files.iter().copied())
}

/// The JSON of a value in the topic `t`, or the name and the text of its problem.
fn decode(decoder: &mut DatumDecoder, bytes: &[u8]) -> Result<Json, String> {
    Sample::of(bytes).json(decoder)
}

#[test]
fn unknown_fields_of_each_wire_type_are_shown_by_their_numbers() {
    let mut decoder = decoder(&[("t-value.proto", TREE)]);
    let bytes =
        b"\x20\x01\x29\xff\xff\xff\xff\xff\xff\xff\xff\x32\x01\xff\x3b\x08\x01\x3c\x45\x02\0\0\0\x20\x02\x10\x07";
    let expected = json!({"size": 7, "name": "", "4": [1, 2], "5": u64::MAX, "6": "ff", "7": "0801", "8": 2});
    assert_eq!(decode(&mut decoder, bytes), Ok(expected));
}

#[test]
fn a_field_has_the_bytes_of_its_tag_and_value_and_a_default_has_none() {
    let mut decoder = decoder(&[("7.proto", TREE)]);
    let value = Sample::of(*b"\0\0\0\0\x07\0\x1a\x02ab\x0a\x02\x10\x05");
    let fields = value.datum(&mut decoder).fields();
    let ranges = Vec::from_iter(fields.map(|field| format!("{} {}+{}", field.name, field.range.at, field.range.len)));
    assert_eq!(
        ranges,
        ["Value 0+8", "child 4+4", "size 6+2", "name 0+0", "name 0+4", "size 0+0"]
    );
}

#[test]
fn bytes_that_contradict_the_schema_name_their_defect() {
    let mut decoder = decoder(&[("t-value.proto", TREE), ("7.proto", TREE)]);
    let cases: [(&[u8], &str); 8] = [
        (b"\x1a\x05ab", "for schema t-value: the bytes end too early"),
        (
            b"\x0a\x02\x12\x00",
            "the wire type does not fit the declared type in the field size",
        ),
        (b"\x1a\x01\xff", "a string is not UTF-8 in the field name"),
        (
            b"\x10\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
            "a number is too large",
        ),
        (b"\x0f", "a tag is invalid"),
        (b"\x3b\x44", "a tag is invalid"),
        (b"\x3c", "a tag is invalid"),
        (
            b"\0\0\0\0\x07\x02\x02\x10\x01",
            "for schema 7: the file has no message with its message indexes",
        ),
    ];
    for (bytes, defect) in cases {
        assert_problem(decode(&mut decoder, bytes), "protobuf_mismatch: Not valid Protobuf");
        assert_problem(decode(&mut decoder, bytes), defect);
    }
}

#[test]
fn deep_nesting_and_repeated_fields_stop_at_the_limits() {
    let mut decoder = decoder(&[("t-value.proto", TREE)]);
    // Each length has three bytes, which is allowed.
    let length = |len: usize| [len as u8 | 0x80, (len >> 7) as u8 | 0x80, (len >> 14) as u8];
    let messages = Vec::from_iter(
        (0..30_000)
            .rev()
            .flat_map(|inside| [&[0x0a][..], &length(4 * inside)].concat()),
    );
    assert_problem(
        decode(&mut decoder, &messages),
        "protobuf_too_large: Protobuf of schema t-value is nested too deeply",
    );
    assert_problem(decode(&mut decoder, &[0x3b; 30_000]), "is nested too deeply");
    assert_problem(decode(&mut decoder, &[0x10, 1].repeat(300_000)), "has too many values");
}

#[test]
fn defaults_are_left_out_before_they_make_a_message_too_large() {
    let fields = String::from_iter((2..500).map(|number| format!("bool f{number} = {number};")));
    let wide = format!("syntax = 'proto3'; message Wide {{ int32 id = 1; {fields} }}");
    let mut decoder = decoder(&[("t-value.proto", &wide)]);
    assert_eq!(decode(&mut decoder, b"\x08\x01"), Ok(json!({"id": 1})));
}

#[test]
fn options_do_not_matter_and_neither_do_the_files_that_define_them() {
    let schema = r#"syntax = "proto3";
        import "confluent/meta.proto"; // not in the folder [
        option java_package = "a;b\"];";
        /* option */ message A {
            option (confluent.message_meta) = { doc: "}"; params: [{ key: "a", value: "b" }] };
            int32 option = 1 [debug_redact = true, (confluent.field_meta) = { params: [{ key: "precision", value: "8" }] }];
            string name = 2;
        }"#;
    let mut decoder = decoder(&[("t-value.proto", schema)]);
    assert_eq!(
        decode(&mut decoder, b"\x08\x07\x12\x01a"),
        Ok(json!({"option": 7, "name": "a"}))
    );
}

#[test]
fn a_map_may_be_written_as_a_message_like_a_registry_prints_it() {
    let schema = "syntax = 'proto3'; message A { repeated TagsEntry tags = 1;
        message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; } }";
    let mut decoder = decoder(&[("t-value.proto", schema)]);
    assert_eq!(
        decode(&mut decoder, b"\x0a\x05\x0a\x01k\x10\x02\x0a\x00"),
        Ok(json!({"tags": {"k": 2, "": 0}}))
    );
}

#[test]
fn a_topic_only_has_the_files_in_the_listing_of_the_folder() {
    let mut decoder = decoder(&[("t-value.avsc", r#""string""#), ("a-b-key.proto", TREE)]);
    assert_eq!(decode(&mut decoder, b"\x04ab"), Ok(json!("ab")));
    assert!(decoder.topic_schema(b"a-b", true).is_some());
    for (topic, is_key) in [
        ("t", true),
        ("a-b", false),
        ("./t", false),
        ("../protobuf-topics/t", false),
    ] {
        assert!(decoder.topic_schema(topic.as_bytes(), is_key).is_none(), "{topic}");
    }
}

#[test]
fn the_recorded_values_survive_each_cut_and_each_changed_byte() {
    for value in fuzz::protobuf::recorded_values() {
        assert!(fuzz::protobuf::run(&value));
        for position in 0..value.len() {
            fuzz::protobuf::run(&value[..position]);
            let mut changed = value.clone();
            changed[position] ^= 1 << (position % 8);
            fuzz::protobuf::run(&changed);
        }
    }
}
