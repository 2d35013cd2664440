//! Tests the parser of `.proto` files, and their imports.

use kraft_datum::DatumDecoder;
use kraft_testing::fuzz::schema_files::{PROTO_SEEDS, run_proto};
use kraft_testing::payloads::Sample;
use kraft_testing::random::Random;
use serde_json::{Value as Json, json};

use super::assert_problem;

fn decode(schema: &str, value: &[u8]) -> Result<Json, String> {
    decode_with(&[("t-value.proto", schema)], value)
}

fn decode_with(files: &[(&str, &str)], value: &[u8]) -> Result<Json, String> {
    Sample::of(value).json(&mut DatumDecoder::with_files(files.iter().copied()))
}

#[test]
fn a_schema_that_cannot_be_used_says_where_and_why() {
    let cases = [
        (
            "message A {\n  int32 a = 1\n}",
            r#"in line 3, column 1, ";" is expected instead of "}""#,
        ),
        (
            "message A {",
            r#"in line 1, column 12, the file ends where "}" is expected"#,
        ),
        ("/* é */ /* a", "in line 1, column 9, a comment is not closed"),
        ("import 'a;", "a string is not closed"),
        ("<html>", r#"a statement such as "message" is expected instead of "<""#),
        (
            "edition = 'UNSTABLE';",
            "the edition is none of proto2, proto3, 2023 and 2024",
        ),
        ("message A { B b = 1; }", "column 13, the type B is not defined. "),
        ("message A {} message A {}", "column 22, A is defined twice"),
        (
            "message A { int32 a = 1; int32 b = 1; }",
            "b has the name or the number of another field",
        ),
        (
            "message A { int32 a = 0; }",
            "the number of a is not between 1 and 536870911",
        ),
        (
            "message A { int32 a = 09; }",
            r#"an integer of 32 bits is expected instead of "09""#,
        ),
        (
            "message A { reserved 4 int32 a = 5; }",
            r#"";" is expected instead of "=""#,
        ),
        ("message A { map<A, A> a = 1; }", "a map needs a key that is"),
        ("enum A { B = 0; }", "it has no message"),
        ("import 't-value.proto'; message A {}", "form a cycle"),
        (&"message A {".repeat(30_000), "messages are nested too deeply"),
    ];
    for (text, reason) in cases {
        let result = decode(text, b"");
        assert_problem(
            result.clone(),
            "protobuf_schema_invalid: t-value.proto is not usable as a Protobuf schema",
        );
        assert_problem(result, reason);
    }
}

#[test]
fn an_undefined_type_names_the_import_that_should_have_it() {
    let schema = "import 'shop/line_item.proto'; import 'options.proto'; message A { shop.LineItem item = 1; }";
    assert_problem(
        decode(schema, b""),
        "the type shop.LineItem is not defined, and the import shop/line_item.proto is missing. ",
    );
    assert_problem(
        decode_with(&[("t-value.proto", schema), ("shop/line_item.proto", "message")], b""),
        "the import shop/line_item.proto is not usable (in line 1, column 8, the file ends",
    );
}

#[test]
fn numbers_may_be_octal_or_hexadecimal_and_keywords_may_be_names() {
    let schema = "message message { enum E { QUEUED = 10; RUNNING = 010; DONE = -0x1; reserved -5 to -3; }
        repeated E inf = 0x1; optional int32 nan = 2; optional int32 option = 3; local enum = 4; map map = 5;
        message local {} message map {} }";
    let value = b"\x08\x08\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x10\x02\x18\x03\x22\0\x2a\0";
    let expected = json!({"inf": ["RUNNING", "DONE"], "nan": 2, "option": 3, "enum": {}, "map": {}});
    assert_eq!(decode(schema, value), Ok(expected));
}

#[test]
fn the_features_of_an_edition_decide_on_defaults_and_on_the_encoding_of_messages() {
    let schema = "edition = '2023'; message A { int32 implicit = 1; int32 explicit = 2 [features.field_presence = EXPLICIT];
        B group = 3; B sized = 4 [features = { message_encoding: LENGTH_PREFIXED }]; map<int32, B> by_id = 5; oneof o { int32 one = 6; } }
        message B {} option features.field_presence = IMPLICIT; option features.message_encoding = DELIMITED;";
    let expected = json!({"group": {}, "sized": {}, "by_id": {"7": {}}, "implicit": 0});
    assert_eq!(decode(schema, b"\x1b\x1c\x22\0\x2a\x04\x08\x07\x12\0"), Ok(expected));
    assert_eq!(
        decode("edition = '2024'; export message A { int32 a = 1; }", b""),
        Ok(json!({}))
    );
}

#[test]
fn a_group_may_have_a_map() {
    let schema = "message A { optional group Part = 1 { map<string, int32> sizes = 2; } }";
    let decoded = decode(schema, b"\x0b\x12\x05\x0a\x01a\x10\x01\x0c");
    assert_eq!(decoded, Ok(json!({"part": {"sizes": {"a": 1}}})));
}

#[test]
fn a_name_means_the_innermost_type_that_a_direct_or_public_import_has() {
    let files = [
        (
            "t-value.proto",
            "package a.b; import 'x.proto'; message M { optional T t = 1; optional .U u = 2; }",
        ),
        (
            "x.proto",
            "import public 'y.proto'; import 'hidden.proto'; message T {} message U {}",
        ),
        (
            "y.proto",
            "package a; message T { optional int32 right = 1; } message U { optional int32 wrong = 1; }",
        ),
        ("hidden.proto", "package a.b; message T { optional int32 wrong = 1; }"),
    ];
    let decoded = decode_with(&files, b"\x0a\x02\x08\x01\x12\x02\x08\x01");
    assert_eq!(decoded, Ok(json!({"t": {"right": 1}, "u": {"1": 1}})));
}

#[test]
fn an_import_is_searched_above_its_file_and_then_anywhere() {
    let main = "import 'c/t.proto'; message M { optional T t = 1; }";
    let [near, far] = ["near", "far"].map(|name| format!("message T {{ optional int32 {name} = 1; }}"));
    let read =
        |files: &[(&str, &str)]| decode_with(&[files, &[("a/b/t-value.proto", main)]].concat(), b"\x0a\x02\x08\x01");
    assert_eq!(
        read(&[("c/t.proto", &far), ("a/c/t.proto", &near)]),
        Ok(json!({"t": {"near": 1}}))
    );
    assert_eq!(
        read(&[("x/c/t.proto", &far), ("abc/t.proto", &near)]),
        Ok(json!({"t": {"far": 1}}))
    );
    assert_problem(
        read(&[("x/c/t.proto", &far), ("y/c/t.proto", &near)]),
        "c/t.proto is missing",
    );
}

#[test]
fn the_imports_of_serializers_need_no_file_but_a_file_replaces_them() {
    let schema = "syntax = 'proto3'; import 'confluent/type/decimal.proto'; import 'google/type/date.proto';
        message A { confluent.type.Decimal price = 1; google.type.Date due = 2; }";
    let value = b"\x0a\x05\x0a\x01\x07\x18\x02\x12\x02\x10\x01";
    let expected =
        json!({"price": {"value": "07", "scale": 2, "precision": 0}, "due": {"month": 1, "year": 0, "day": 0}});
    assert_eq!(decode(schema, value), Ok(expected));

    let own = (
        "google/type/date.proto",
        "package google.type; message Date { optional int32 own = 2; }",
    );
    let decoded = decode_with(&[("t-value.proto", schema), own], value).expect("it fits");
    assert_eq!(decoded["due"], json!({"own": 1}));
}

#[test]
fn each_built_in_file_is_valid() {
    let sections = include_str!("../../src/protobuf/builtin_types.txt")
        .split("== ")
        .skip(1);
    let mut count = 0;
    for (path, text) in sections.filter_map(|section| section.split_once('\n')) {
        // An alias has the types of the file that it imports.
        let text = if path == "confluent/types/decimal.proto" {
            "package confluent.type;\nmessage Decimal {"
        } else {
            text
        };
        let word_after = |keyword: &str| text.split_once(keyword)?.1.split([';', ' ']).next();
        let package = word_after("package ").expect("it has a package");
        let name = word_after("\nmessage ")
            .or(word_after("\nenum "))
            .expect("it has a type");
        let schema = format!("import '{path}'; message A {{ optional {package}.{name} a = 1; }}");
        assert_eq!(decode(&schema, b""), Ok(json!({})), "{path}");
        count += 1;
    }
    assert_eq!(count, 31);
}

#[test]
fn each_field_of_a_generated_file_has_its_number_and_its_type() {
    // Each type with its wire type, a value, and the JSON of that.
    let types: [(&str, u32, &[u8], Json); 8] = [
        ("sint32", 0, &[3], json!(-2)),
        ("uint32", 0, &[3], json!(3)),
        ("bool", 0, &[1], json!(true)),
        ("sfixed32", 5, &[0xff; 4], json!(-1)),
        ("fixed64", 1, &[0xff; 8], json!(u64::MAX)),
        ("string", 2, b"\x01a", json!("a")),
        ("bytes", 2, b"\x01a", json!("61")),
        (". A", 2, &[0], json!({})),
    ];
    let mut random = Random::new();
    for _ in 0..300 {
        let mut tokens = vec!["message A {".to_owned()];
        let mut value = Vec::new();
        let mut expected = json!({});
        for index in 0..random.below(8) as u32 {
            let (name, wire_type, bytes, json) = &types[random.below(types.len())];
            let number = 16 + 200 * index + random.below(200) as u32;
            let spelled = [format!("{number}"), format!("0{number:o}"), format!("0X{number:x}")];
            let options = [
                "",
                "[(a.b).c = { d: '}' }]",
                "[default = -1.e+5, json_name = \"\\\"\" 'x']",
            ];
            let field = format!("f{index}");
            let parts = [
                "optional",
                name,
                &field,
                "=",
                &spelled[random.below(3)],
                options[random.below(3)],
                ";",
            ];
            tokens.extend(parts.map(str::to_owned));
            let tag = number << 3 | wire_type;
            value.extend([&[tag as u8 | 0x80, (tag >> 7) as u8], *bytes].concat());
            expected[field] = json.clone();
        }
        let gaps = [" ", "\r\n\t", "/* ; } */", " // }\n"];
        let text = String::from_iter(tokens.iter().flat_map(|token| [token, gaps[random.below(4)]])) + "}";
        assert_eq!(decode(&text, &value), Ok(expected), "{text}");
    }
}

#[test]
fn damaged_files_keep_the_invariants_of_the_fuzz_target() {
    let mut random = Random::new();
    for seed in PROTO_SEEDS {
        assert!(run_proto(seed), "{}", seed.escape_ascii());
        for position in 0..seed.len() {
            run_proto(&seed[..position]);
            let mut damaged = seed.to_vec();
            damaged[position] = seed[random.below(seed.len())];
            run_proto(&damaged);
        }
    }
}
