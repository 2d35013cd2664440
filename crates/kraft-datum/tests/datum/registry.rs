//! Tests the saved responses of a registry.

use kraft_datum::DatumDecoder;
use kraft_testing::avro::{bytes, prefixed, record};
use kraft_testing::fuzz::schema_files::{RESPONSE_SEEDS, run_responses};
use kraft_testing::payloads::{AVRO_ORDER, AVRO_SCHEMA, Sample, expected_order, glue, uuid_of};
use kraft_testing::random::Random;
use serde_json::{Value as Json, json};

use super::assert_problem;

const GUID: &str = "11111111-1111-4111-9111-111111111111";

/// An element of the response to `GET /schemas`.
fn entry(subject: &str, version: u32, id: u32, schema: &str) -> Json {
    let mut entry = json!({"subject": subject, "version": version, "id": id, "schema": schema});
    if schema.contains("message") {
        entry["schemaType"] = "PROTOBUF".into();
    }
    entry
}

fn referring(mut entry: Json, name: &str, subject: &str, version: i32) -> Json {
    entry["references"] = json!([{"name": name, "subject": subject, "version": version}]);
    entry
}

fn decode(files: &[(&str, Json)], value: Sample) -> Result<Json, String> {
    let texts = Vec::from_iter(files.iter().map(|(name, json)| (*name, json.to_string())));
    value.json(&mut DatumDecoder::with_files(
        texts.iter().map(|(name, text)| (*name, &**text)),
    ))
}

fn by_id(id: u32, data: &[u8]) -> Sample {
    Sample::of(prefixed(id, data))
}

#[test]
fn each_schema_gets_the_version_of_the_import_that_it_refers_to() {
    let person = "import 'address.proto'; message Person { optional Address home = 1; }";
    let address = |field: &str| format!("message Address {{ optional string {field} = 1; }}");
    let first_page = json!([
        entry("address", 1, 1, &address("city")),
        entry("address", 2, 3, &address("town"))
    ]);
    let second_page = json!([
        referring(entry("people-value", 1, 2, person), "address.proto", "address", 1),
        referring(entry("people-value", 2, 4, person), "address.proto", "address", 2),
        referring(entry("people-value", 3, 5, person), "address.proto", "address", 3),
    ]);
    let files = [("z.json", first_page), ("a.json", second_page)];
    let read = |id| decode(&files, by_id(id, b"\0\x0a\x05\x0a\x03Ulm"));
    assert_eq!(read(2), Ok(json!({"home": {"city": "Ulm"}})));
    assert_eq!(read(4), Ok(json!({"home": {"town": "Ulm"}})));
    assert_problem(
        read(5),
        "schema 5 in a.json is not usable as a Protobuf schema: it refers to version 3 of address, which the saved response lacks",
    );
}

#[test]
fn avro_gets_the_versions_of_its_references_and_of_theirs() {
    let address = |field| record("Address", &[(field, json!("string"))]).to_string();
    let person = record("Person", &[("home", json!("Address"))]).to_string();
    let order = record("Order", &[("by", json!("Person")), ("to", json!("Address"))]).to_string();
    let list = json!([
        entry("address", 1, 1, &address("city")),
        entry("address", 2, 2, &address("town")),
        referring(entry("person", 1, 3, &person), "Address", "address", 1),
        referring(entry("person", 2, 4, &person), "Address", "address", -1),
        referring(entry("order", 1, 5, &order), "Person", "person", 1),
    ]);
    let files = [("schemas.json", list)];
    assert_eq!(
        decode(&files, by_id(4, &bytes("Ulm"))),
        Ok(json!({"home": {"town": "Ulm"}}))
    );
    let expected = json!({"by": {"home": {"city": "Ulm"}}, "to": {"city": "Ulm"}});
    assert_eq!(decode(&files, by_id(5, &bytes("Ulm").repeat(2))), Ok(expected));
}

#[test]
fn a_schema_is_found_by_its_guid_but_not_by_a_global_id_of_apicurio() {
    let mut order = entry("t-value", 1, 1, AVRO_SCHEMA);
    order["guid"] = GUID.into();
    let files = [("schemas.json", json!([order]))];
    let value = Sample::of(AVRO_ORDER);
    let by_guid = value
        .clone()
        .header("__value_schema_id", [&[1][..], &uuid_of(1)].concat());
    assert_eq!(decode(&files, by_guid), Ok(expected_order("Avro")));
    let by_global_id = value.clone().header("apicurio.value.globalId", 1_u64.to_be_bytes());
    assert_problem(decode(&files, by_global_id), "Download it, and save it as 1.avsc");
    assert_eq!(
        decode(&files, value),
        Ok(Json::Null),
        "a subject is not the file of a topic"
    );
}

#[test]
fn the_response_for_one_schema_counts_by_its_content_and_by_its_name() {
    let expected = Ok(expected_order("Avro"));
    let with_id = [("t-value.json", entry("t-value", 1, 1, AVRO_SCHEMA))];
    assert_eq!(decode(&with_id, by_id(1, AVRO_ORDER)), expected);
    assert_eq!(decode(&with_id, Sample::of(AVRO_ORDER)), expected);
    for name in ["1.avsc", "1.json", "1.proto"] {
        assert_eq!(
            decode(&[(name, json!({"schema": AVRO_SCHEMA}))], by_id(1, AVRO_ORDER)),
            expected,
            "{name}"
        );
    }
    assert_eq!(
        decode(&[("1.avsc", json!(AVRO_SCHEMA))], by_id(1, AVRO_ORDER)),
        expected
    );
    let of_glue = json!({"SchemaVersionId": GUID, "SchemaDefinition": AVRO_SCHEMA, "DataFormat": "AVRO"});
    assert_eq!(
        decode(&[("order.json", of_glue)], Sample::of(glue(1, false, AVRO_ORDER))),
        expected
    );
}

#[test]
fn two_registries_with_the_same_id_are_not_mixed_up() {
    let [as_int, as_long] = [r#""int""#, r#""long""#];
    let one = json!([entry("a", 1, 1, as_int), entry("b", 1, 1, as_int)]);
    assert_eq!(
        decode(&[("one.json", one.clone()), ("copy.json", one.clone())], by_id(1, &[0])),
        Ok(json!(0))
    );
    assert_problem(
        decode(
            &[("one.json", one), ("two.json", json!([entry("a", 1, 1, as_long)]))],
            by_id(1, &[0]),
        ),
        "schema 1 in one.json differs from schema 1 in two.json",
    );
}

#[test]
fn the_subject_of_the_topic_or_its_file_decides_between_contexts() {
    let [as_int, as_boolean] = [r#""int""#, r#""boolean""#];
    let list = |subjects: [&str; 2]| {
        let entries = json!([entry(subjects[0], 1, 1, as_int), entry(subjects[1], 1, 1, as_boolean)]);
        ("schemas.json", entries)
    };
    let decode = |files: &[(&str, Json)]| decode(files, by_id(1, &[0]));
    assert_eq!(decode(&[list(["t-value", ":.staging:u-value"])]), Ok(json!(0)));
    assert_eq!(decode(&[list(["t-key", ":.staging:t-value"])]), Ok(json!(false)));
    for subjects in [["t-value", ":.staging:t-value"], ["shop.Order", ":.staging:u-value"]] {
        assert_problem(
            decode(&[list(subjects)]),
            "schema 1 in schemas.json differs from schema :.staging:1 in schemas.json. Remove one of them, or put the right one \
             into your folder of schemas as t-value.avsc",
        );
        assert_eq!(
            decode(&[list(subjects), ("t-value.avsc", json!("boolean"))]),
            Ok(json!(false))
        );
    }
}

#[test]
fn a_list_that_cannot_have_all_schemas_says_what_to_download_instead() {
    let page = |ids: std::ops::Range<u32>| Json::from_iter(ids.map(|id| entry("a", id, id, r#""int""#)));
    let missing = |files: &[(&str, Json)]| decode(files, by_id(5000, &[0]));
    assert_problem(missing(&[("a.json", page(0..1000))]), "add &offset=1000");
    let complete = missing(&[("a.json", page(0..1000)), ("b.json", page(1000..1001))]);
    assert!(!complete.expect_err("it is missing").contains("offset"));
    assert_problem(
        missing(&[("a.json", json!([{"schema": "\"int\""}]))]),
        "each version in /subjects",
    );

    let descriptor = json!([{"id": 5000, "schemaType": "PROTOBUF", "schema": "ChBzaG9wL29yZGVyLnByb3Rv"}]);
    assert_problem(missing(&[("a.json", descriptor)]), "format=ignore_extensions");
}

#[test]
fn a_failed_download_is_named_when_a_schema_is_missing() {
    let list = json!([entry("a", 1, 1, AVRO_SCHEMA)]).to_string();
    for (text, reason) in [
        (&list[..list.len() - 9], "its JSON cannot be read (EOF while parsing"),
        ("<html>Sign in</html>", "its JSON cannot be read"),
        ("", "its JSON cannot be read"),
        (
            r#"{"error_code": 40101, "message": "Unauthorized"}"#,
            "it has the registry's error 40101 (Unauthorized)",
        ),
    ] {
        let result = by_id(1, AVRO_ORDER).json(&mut DatumDecoder::with_files([("schemas.json", text)]));
        assert_problem(result, &format!("is missing. schemas.json is not usable: {reason}"));
    }
}

#[test]
fn damaged_responses_keep_the_invariants_of_the_fuzz_target() {
    let mut random = Random::new();
    for seed in RESPONSE_SEEDS {
        assert!(run_responses(seed), "{}", seed.escape_ascii());
        for position in 0..seed.len() {
            let mut damaged = seed.to_vec();
            damaged[position] = seed[random.below(seed.len())];
            run_responses(&damaged);
        }
    }
}
