//! Tests the ways in which a key or value names its schema.

use kraft_datum::{Content, DatumDecoder, Payload, StreamsWindow};
use kraft_protocol::decode::schema_registry::SchemaHeaders;
use kraft_testing::avro::{bytes, long, prefixed, record};
use kraft_testing::avro_generator::sample;
use kraft_testing::fuzz;
use kraft_testing::payloads::{
    AVRO_ORDER, AVRO_SCHEMA, PROTOBUF_ORDER, PROTOBUF_SCHEMA, SCHEMA_FILES, Sample, container, expected_order,
    framed_orders, glue, uuid_of,
};
use kraft_testing::random::Random;
use serde_json::{Value as Json, json};

use super::assert_problem;

fn decode(files: &[(&str, &str)], value: impl Into<Vec<u8>>) -> Result<Json, String> {
    Sample::of(value).json(&mut DatumDecoder::with_files(files.iter().copied()))
}

#[test]
fn each_framing_is_decoded() {
    let mut decoder = DatumDecoder::with_files(SCHEMA_FILES);
    for (name, order) in framed_orders() {
        assert_eq!(order.json(&mut decoder), Ok(expected_order(name)), "{name}");
        if !name.ends_with("JSON") {
            assert_eq!(order.datum(&mut decoder).type_name(), "shop.Order", "{name}");
        }
    }
}

#[test]
fn a_missing_schema_is_named_with_its_framing() {
    let mut decoder = DatumDecoder::with_files([]);
    let mut problems = Vec::new();
    for (name, order) in framed_orders() {
        match order.json(&mut decoder) {
            Ok(content) => assert_eq!(content, expected_order(name), "{name}"),
            Err(problem) if name.ends_with("Avro") => problems.push(problem),
            Err(problem) => assert!(
                problem.contains(" is missing. ") && name.ends_with("Protobuf"),
                "{problem}"
            ),
        }
    }
    problems.dedup();
    let ids = [
        "1 (Schema Registry prefix)",
        "11111111-1111-4111-9111-111111111111 (Confluent header)",
        "1 (Apicurio header)",
        "1 (Apicurio prefix)",
        "11111111-1111-4111-9111-111111111111 (AWS Glue prefix)",
        "216e9f8a217c4685 (Avro single-object encoding)",
    ];
    assert_eq!(problems.len(), ids.len());
    for (problem, id) in problems.iter().zip(ids) {
        assert!(
            problem.starts_with(&format!("avro_schema_missing: Schema {id} is missing.")),
            "{problem}"
        );
    }
}

#[test]
fn without_schemas_protobuf_has_field_numbers_and_avro_stays_bytes() {
    let mut decoder = DatumDecoder::default();
    for (name, order) in framed_orders() {
        let expected = match name {
            _ if name.ends_with("Protobuf") => json!({"1": 4711, "2": "Ann"}),
            _ if name.ends_with("JSON") || name.starts_with("container") => expected_order(name),
            _ => Json::Null,
        };
        assert_eq!(order.json(&mut decoder), Ok(expected), "{name}");
    }
    let nested = Sample::of(prefixed(2, &[b"\0\x0a\x08", PROTOBUF_ORDER, b"\x12\x01\xff"].concat()));
    assert_eq!(
        nested.json(&mut decoder),
        Ok(json!({"1": {"1": 4711, "2": "Ann"}, "2": "ff"}))
    );
}

#[test]
fn generated_avro_is_rarely_taken_for_protobuf() {
    let mut random = Random::new();
    let mut decoder = DatumDecoder::default();
    let is_mistaken = |_: &u32| {
        let value = Sample::of(prefixed(1, &sample(&mut random).datum));
        matches!(value.decode(&mut decoder).content, Some(Content::FieldNumbers(_)))
    };
    let mistaken = (0..5000).filter(is_mistaken).count();
    assert!(mistaken <= 5, "{mistaken} of 5000");
}

#[test]
fn the_file_of_a_topic_wins_over_what_only_looks_like_a_prefix() {
    let fields = ["phone", "fax", "pager", "mobile", "email"].map(|name| (name, json!(["null", "string"])));
    let contact = record("Contact", &fields).to_string();
    let files = [("t-value.avsc", &*contact), ("2.avsc", r#""string""#)];
    let decoded = decode(&files, prefixed(2, &bytes("ann@example.com")));
    assert_eq!(decoded.expect("it fits")["email"], "ann@example.com");

    let files = [("t-value.avsc", AVRO_SCHEMA), ("2.avsc", r#""string""#)];
    assert_eq!(decode(&files, prefixed(2, &bytes("tea"))), Ok(json!("tea")));
}

#[test]
fn the_file_of_a_topic_stands_in_for_the_schema_of_a_header_but_keeps_its_message() {
    let header = |indexes: &[u8]| [&[1][..], &uuid_of(7), indexes].concat();
    let schema = "message Paid { optional int32 paid = 1; } message Refunded { optional int32 refunded = 1; }";
    let mut decoder = DatumDecoder::with_files([("t-value.proto", schema)]);
    let value = Sample::of(*b"\x08\x05").header("__value_schema_id", header(&[2, 2]));
    assert_eq!(value.json(&mut decoder), Ok(json!({"refunded": 5})));
}

#[test]
fn a_header_that_was_copied_from_another_record_does_not_hide_the_prefix() {
    let header = [&[1][..], &uuid_of(2), &[0]].concat();
    let value = Sample::of(prefixed(1, AVRO_ORDER)).header("__value_schema_id", header);
    assert_eq!(
        value.json(&mut DatumDecoder::with_files(SCHEMA_FILES)),
        Ok(expected_order("Avro"))
    );
}

#[test]
fn only_confluent_writes_top_level_bytes_without_their_length() {
    let files = [("1.avsc", r#""bytes""#), ("t-value.avsc", r#""bytes""#)];
    assert_eq!(decode(&files, prefixed(1, b"\x06abc")), Ok(json!("06616263")));
    assert_eq!(decode(&files, *b"\x06abc"), Ok(json!("616263")));
    assert_eq!(
        decode(&files, [vec![0; 4], prefixed(1, b"\x06abc")].concat()),
        Ok(json!("616263"))
    );
}

#[test]
fn a_json_schema_makes_a_scalar_json_and_other_bytes_a_problem() {
    let files = [("1.json", r#"{"type": "string"}"#)];
    assert_eq!(decode(&files, prefixed(1, b"\"order-17\"")), Ok(json!("order-17")));
    assert_problem(
        decode(&files, prefixed(1, b"order-17")),
        "json_mismatch: Not valid JSON for schema 1",
    );
}

#[test]
fn the_window_after_a_key_of_kafka_streams_is_split_off() {
    const START: i64 = 1_798_761_600_000;
    let [start, end] = [START, START + 45_000].map(|time| time.to_be_bytes().to_vec());
    let suffixes = [
        (start.clone(), None),
        ([end, start.clone()].concat(), Some(START + 45_000)),
        ([start.clone(), vec![0; 4]].concat(), None),
    ];
    let mut decoder = DatumDecoder::with_files(SCHEMA_FILES);
    for (name, order) in framed_orders().into_iter().take(3) {
        for (suffix, end) in &suffixes {
            let key = Sample {
                key: Some([&order.value[..], suffix].concat()),
                ..Sample::default()
            };
            assert_eq!(key.json(&mut decoder), Ok(expected_order(name)), "{name}");
            let window = StreamsWindow {
                start: START,
                end: *end,
            };
            assert_eq!(key.decode(&mut decoder).window, Some(window), "{name}");
        }
    }
    assert_problem(
        decode(&SCHEMA_FILES, [prefixed(1, AVRO_ORDER), start].concat()),
        "bytes are left over",
    );
}

#[test]
fn a_container_has_the_records_of_all_its_blocks() {
    for codec in ["null", "deflate", "snappy", "zstandard"] {
        let file = container(r#""int""#, codec, &[(2, &[2, 4]), (1, &[6])]);
        assert_eq!(decode(&[], file.clone()), Ok(json!([1, 2, 3])), "{codec}");
        assert_problem(
            decode(&[], &file[..file.len() - 1]),
            "Not valid Avro for the embedded schema",
        );
    }
    assert_problem(
        decode(&[], container(r#""int""#, "xz", &[(1, &[2])])),
        "has the codec xz, which",
    );
    assert_problem(decode(&[], container("{", "null", &[])), "its JSON cannot be read");
    let nulls = container(r#""null""#, "null", &[(u32::MAX.into(), &[])]);
    assert_problem(decode(&[], nulls), "has too many values");
}

#[test]
fn the_caller_can_lower_the_limits() {
    let mut decoder = DatumDecoder::with_files(SCHEMA_FILES);
    for (name, order) in framed_orders() {
        let payload = Payload {
            bytes: &order.value,
            headers: SchemaHeaders::none(false),
            of_topic: None,
            numbering: None,
            value_limit: 1,
        };
        let has_content = decoder.decode(&payload).content.is_some();
        assert_eq!(
            has_content,
            name.ends_with("JSON") && !name.contains("zlib") && order.headers.is_empty(),
            "{name}"
        );
    }
}

#[test]
fn decompression_is_bounded() {
    let zeros = [long(20 << 20), vec![0; 20 << 20]].concat();
    let files = [("11111111-1111-4111-9111-111111111111.avsc", r#""bytes""#)];
    for codec in ["deflate", "zstandard"] {
        assert_problem(
            decode(&[], container(r#""bytes""#, codec, &[(1, &zeros)])),
            "expands too much",
        );
    }
    assert_problem(decode(&files, glue(1, true, &zeros)), "expands too much");
    let whole = glue(1, true, &bytes("tea"));
    assert_problem(
        decode(&files, &whole[..whole.len() - 1]),
        "the compressed data is damaged",
    );
}

/// The fingerprints are those that fastavro computes.
#[test]
fn a_fingerprint_covers_each_kind_of_type_and_those_of_other_files() {
    let node = r#"{"type":"record","name":"Node","namespace":"a","doc":"x","fields":[{"name":"next","type":["null","Node"]},
        {"name":"m","type":{"type":"map","values":{"type":"array","items":"b.F"}}},
        {"name":"e","type":{"type":"enum","name":"E","symbols":["X","Y"]}},{"name":"f","type":"b.F"}]}"#;
    let files = [
        ("Node.avsc", node),
        ("b/F.avsc", r#"{"type":"fixed","name":"b.F","size":1}"#),
    ];
    let decoded = decode(&files, *b"\xc3\x01\xb2\x4b\x6f\xb4\x75\x97\x57\x27\0\0\x02\x07");
    assert_eq!(decoded, Ok(json!({"next": null, "m": {}, "e": "Y", "f": "07"})));
}

#[test]
fn schemas_with_one_fingerprint_but_different_values_are_not_guessed() {
    let (_, order) = framed_orders()
        .into_iter()
        .find(|(name, _)| name.starts_with("single"))
        .expect("there is one");
    let other_scale = AVRO_SCHEMA.replace(r#""scale":2"#, r#""scale":3"#);
    let files = [
        ("a.avsc", AVRO_SCHEMA),
        ("b.avsc", &other_scale),
        ("c.proto", PROTOBUF_SCHEMA),
    ];
    assert_problem(decode(&files, order.value), "a.avsc differs from b.avsc");
}

#[test]
fn damaged_framings_keep_the_invariants_of_the_fuzz_target() {
    let mut random = Random::new();
    for (name, order) in framed_orders() {
        let input = fuzz::framings::input(&order);
        assert_eq!(fuzz::framings::run(&input), !name.ends_with("JSON"), "{name}");
        for position in 0..input.len() {
            fuzz::framings::run(&input[..position]);
            let mut damaged = input.clone();
            damaged[position] ^= 1 << random.below(8);
            fuzz::framings::run(&damaged);
        }
    }
}
