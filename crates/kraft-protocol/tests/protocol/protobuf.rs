//! Tests Protobuf that no real serializer writes, and schemas that cannot be used. `tests/bin/protobuf.rs` compares a
//! recording with Google's library.

use std::fs;

use kraft_protocol::decode::datum::DatumDecoder;
use kraft_testing::files::empty_folder;
use kraft_testing::fuzz;
use serde_json::{Value as Json, json};

const TREE: &str = "syntax = 'proto3'; message Tree { Tree child = 1; int32 size = 2; string name = 3; }";

/// A decoder for a folder with these files.
fn decoder(folder: &str, files: &[(&str, &str)]) -> DatumDecoder {
    let folder = empty_folder(folder);
    for (name, text) in files {
        fs::write(folder.join(name), text).expect("a file can be written");
    }
    DatumDecoder::new(&folder)
}

/// The JSON of a value in the topic `t`, or the name and the text of its problem.
fn decode(decoder: &mut DatumDecoder, bytes: &[u8]) -> Result<Json, String> {
    let of_topic = decoder.topic_schema(b"t", false);
    match decoder.decode(bytes, of_topic) {
        Ok(datum) => Ok(datum.map_or(Json::Null, |datum| datum.to_json())),
        Err(problem) => Err(format!("{}: {problem}", problem.expert_info().name)),
    }
}

#[track_caller]
fn assert_problem(result: Result<Json, String>, expected: &str) {
    let problem = result.expect_err("there is a problem");
    assert!(problem.contains(expected), "{problem}");
}

#[test]
fn unknown_fields_of_each_wire_type_are_shown_by_their_numbers() {
    let mut decoder = decoder("protobuf-unknown", &[("t-value.proto", TREE)]);
    let bytes =
        b"\x20\x01\x29\xff\xff\xff\xff\xff\xff\xff\xff\x32\x01\xff\x3b\x08\x01\x3c\x45\x02\0\0\0\x20\x02\x10\x07";
    let expected = json!({"size": 7, "name": "", "4": [1, 2], "5": u64::MAX, "6": "ff", "7": "0801", "8": 2});
    assert_eq!(decode(&mut decoder, bytes), Ok(expected));
}

#[test]
fn a_field_has_the_bytes_of_its_tag_and_value_and_a_default_has_none() {
    let mut decoder = decoder("protobuf-ranges", &[("7.proto", TREE)]);
    let datum = decoder.decode(b"\0\0\0\0\x07\0\x1a\x02ab\x0a\x02\x10\x05", None);
    let fields = datum.expect("it matches").expect("it has a prefix").fields();
    let ranges = Vec::from_iter(fields.map(|field| format!("{} {}+{}", field.name, field.range.at, field.range.len)));
    assert_eq!(
        ranges,
        ["Value 0+8", "child 4+4", "size 6+2", "name 0+0", "name 0+4", "size 0+0"]
    );
}

#[test]
fn bytes_that_contradict_the_schema_name_their_defect() {
    let mut decoder = decoder("protobuf-defects", &[("t-value.proto", TREE), ("7.proto", TREE)]);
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
    let mut decoder = decoder("protobuf-limits", &[("t-value.proto", TREE)]);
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
    let mut decoder = decoder("protobuf-wide", &[("t-value.proto", &wide)]);
    assert_eq!(decode(&mut decoder, b"\x08\x01"), Ok(json!({"id": 1})));
}

#[test]
fn a_schema_that_cannot_be_used_says_why() {
    let nested = "message A {".repeat(30_000);
    let cases = [
        (
            "import 'b.proto'; message A { optional B b = 1; }",
            "the schema folder lacks the import b.proto",
        ),
        (
            "import 't-value.proto'; message A {}",
            "the imports of t-value.proto form a cycle",
        ),
        ("import '../a.proto'; message A {}", "t-value.proto cannot be parsed"),
        ("message A { optional B b = 1; }", "B"),
        (
            "message A {} message A { optional int32 a = 1; }",
            "if a name is defined twice",
        ),
        ("enum A { B = 0; }", "it has no message"),
        ("import 'C:/a.proto'; message A {}", "is not a relative path"),
        ("message A {", "t-value.proto cannot be parsed"),
        (&nested, "t-value.proto is nested too deeply"),
    ];
    for (text, reason) in cases {
        let result = decode(&mut decoder("protobuf-invalid", &[("t-value.proto", text)]), b"");
        assert_problem(
            result.clone(),
            "protobuf_schema_invalid: t-value.proto is not usable as a Protobuf schema",
        );
        assert_problem(result, reason);
    }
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
    let mut decoder = decoder("protobuf-options", &[("t-value.proto", &format!("\u{feff}{schema}"))]);
    assert_eq!(
        decode(&mut decoder, b"\x08\x07\x12\x01a"),
        Ok(json!({"option": 7, "name": "a"}))
    );
}

#[test]
fn a_map_may_be_written_as_a_message_like_a_registry_prints_it() {
    let schema = "syntax = 'proto3'; message A { repeated TagsEntry tags = 1;
        message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; } }";
    let mut decoder = decoder("protobuf-entry", &[("t-value.proto", schema)]);
    assert_eq!(
        decode(&mut decoder, b"\x0a\x05\x0a\x01k\x10\x02\x0a\x00"),
        Ok(json!({"tags": {"k": 2, "": 0}}))
    );
}

#[test]
fn a_topic_only_has_the_files_in_the_listing_of_the_folder() {
    let mut decoder = decoder(
        "protobuf-topics",
        &[("t-value.avsc", r#""string""#), ("a-b-key.proto", TREE)],
    );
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
