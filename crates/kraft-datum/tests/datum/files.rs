//! Tests files and folders as users save them.

use std::fs;
use std::path::PathBuf;

use kraft_datum::DatumDecoder;
use kraft_testing::avro::{bytes, prefixed, record};
use kraft_testing::files::empty_folder;
use kraft_testing::payloads::{AVRO_ORDER, AVRO_SCHEMA, Sample, expected_order};
use serde_json::{Value as Json, json};

use super::assert_problem;

fn folder_with(name: &str, files: &[(&str, &[u8])]) -> PathBuf {
    let folder = empty_folder(name);
    for (name, content) in files {
        let path = folder.join(name);
        fs::create_dir_all(path.parent().expect("it is in the folder")).expect("a folder can be created");
        fs::write(path, content).expect("a file can be written");
    }
    folder
}

fn decode_order(name: &str, files: &[(&str, &[u8])]) -> Result<Json, String> {
    Sample::of(prefixed(1, AVRO_ORDER)).json(&mut DatumDecoder::new(&folder_with(name, files)))
}

#[test]
fn a_schema_is_the_same_however_it_is_saved() {
    let with_mark = format!("\u{feff}{AVRO_SCHEMA}");
    let utf16 = Vec::from_iter(with_mark.encode_utf16().flat_map(u16::to_le_bytes));
    let windows_1252 = [b"{\"doc\": \"K\xf6ln\", ", &AVRO_SCHEMA.as_bytes()[1..]].concat();
    let with_comments = format!("/* License */ // of the file\n{AVRO_SCHEMA}");
    let files: [(&str, &[u8]); 8] = [
        ("1.avsc", with_mark.as_bytes()),
        ("1.avsc", &utf16),
        ("1.avsc", &windows_1252),
        ("1.avsc", with_comments.as_bytes()),
        ("1.AVSC", AVRO_SCHEMA.as_bytes()),
        ("1.json", AVRO_SCHEMA.as_bytes()),
        ("1.avsc.txt", AVRO_SCHEMA.as_bytes()),
        ("avro/shop/1.avsc", AVRO_SCHEMA.as_bytes()),
    ];
    for file in files {
        assert_eq!(
            decode_order("schemas-saved", &[file]),
            Ok(expected_order("Avro")),
            "{file:?}"
        );
    }
}

#[test]
fn a_file_outside_subfolders_wins_and_equal_claims_are_a_problem() {
    let [right, wrong] = [AVRO_SCHEMA.as_bytes(), br#""int""#];
    let files = [
        ("a/1.avsc", wrong),
        ("1.avsc", right),
        ("1.json", wrong),
        (".git/1.avsc", wrong),
    ];
    assert_eq!(decode_order("schemas-claims", &files), Ok(expected_order("Avro")));
    let files = [("prod/1.avsc", right), ("test/1.avsc", wrong)];
    assert_problem(
        decode_order("schemas-claims", &files),
        "prod/1.avsc differs from test/1.avsc",
    );
}

#[test]
fn the_types_of_a_project_may_be_in_files_of_any_name() {
    let address = record("shop.Address", &[("city", json!("string"))]).to_string();
    let customer = record("shop.Customer", &[("home", json!("Address"))]).to_string();
    let mut decoder = DatumDecoder::with_files([("t-value.avsc", &*customer), ("types/Address.avsc", &address)]);
    assert_eq!(
        Sample::of(bytes("Ulm")).json(&mut decoder),
        Ok(json!({"home": {"city": "Ulm"}}))
    );
}

#[test]
fn files_that_cannot_be_used_do_not_affect_the_others() {
    let files: [(&str, &[u8]); 4] = [
        ("1.avsc", AVRO_SCHEMA.as_bytes()),
        ("2.avsc", b"syntax = \"proto3\";"),
        ("4.avsc/readme", b""),
        ("06.avsc", b"\"int\""),
    ];
    let mut decoder = DatumDecoder::new(&folder_with("schemas-unusable", &files));
    let mut decode = |id, data: &[u8]| Sample::of(prefixed(id, data)).json(&mut decoder);
    assert_eq!(decode(1, AVRO_ORDER), Ok(expected_order("Avro")));
    assert_problem(decode(2, &[1]), "2.avsc is not usable as an Avro schema: its JSON");
    assert_problem(decode(2, &[0x8c, 0xe0, 5]), "2.avsc is not usable");
    assert_problem(decode(4, &[1]), "not a regular file");
    assert_problem(decode(6, &[1]), "Schema 6 (Schema Registry prefix) is missing");
}

#[test]
fn a_response_may_be_given_as_a_file_of_any_name() {
    let list = json!([{"id": 1, "schema": AVRO_SCHEMA}]).to_string();
    let files: [(&str, &[u8]); 3] = [
        ("saved", list.as_bytes()),
        ("subjects.json", br#"["a"]"#),
        ("page.json", b"<html>"),
    ];
    let folder = folder_with("schemas-file", &files);
    let order = Sample::of(prefixed(1, AVRO_ORDER));
    assert_eq!(
        order.json(&mut DatumDecoder::new(&folder.join("saved"))),
        Ok(expected_order("Avro"))
    );

    for (name, reason) in [
        ("typo", "typo does not exist"),
        ("subjects.json", "subjects.json has no schema with an id"),
        ("page.json", "page.json is not usable: its JSON cannot be read"),
    ] {
        let mut decoder = DatumDecoder::new(&folder.join(name));
        assert!(
            decoder
                .path_problem()
                .is_some_and(|problem| problem.to_string().contains(reason)),
            "{name}"
        );
        assert_problem(order.json(&mut decoder), reason);
    }
}

#[test]
fn a_file_with_another_extension_is_named_if_its_schema_is_missing() {
    let result = decode_order("schemas-extension", &[("1.avro", AVRO_SCHEMA.as_bytes())]);
    assert_problem(result, "1.avro was skipped because of its extension");
}
