//! *Export Objects* and `--export-objects`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::json;

use super::payloads::{produce_capture, produce_values};
use crate::harness::tshark::tshark;

const SHOP: &str = "captures/records/shop.pcap";

/// The files that tshark saves in a new folder, by their names, and its standard error.
pub(super) fn export(file: &str, folder: &str, passes: &str) -> (BTreeMap<String, Vec<u8>>, String) {
    let folder = tshark().folder(folder);
    let argument = format!("kraft,{}", folder.display());
    let (_, stderr) = tshark().output(&[passes, "-r", file, "--export-objects", &argument]);
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(&folder).expect("the folder exists").flatten() {
        let content = fs::read(entry.path()).expect("an object is a file");
        files.insert(entry.file_name().to_string_lossy().into_owned(), content);
    }
    (files, stderr)
}

#[test]
fn the_objects_are_the_values_of_the_records() {
    let file = tshark().readable_copy(Path::new(SHOP));
    let mut expected = Vec::new();
    for record in kraft::records(SHOP).expect("a capture") {
        if let kraft::Value::Bytes(value) = record.payload {
            expected.push(value);
        }
    }
    expected.sort();
    for passes in ["-q", "-2q"] {
        let (files, stderr) = export(&file, &format!("objects{passes}"), passes);
        assert_eq!(stderr, "");
        for direction in ["produce", "fetch"] {
            assert_eq!(
                files[&format!("jobs-0_0_job-0_{direction}.txt")],
                b"pallet pallet south blue"
            );
        }
        let mut values: Vec<Vec<u8>> = files.into_values().collect();
        values.sort();
        assert!(values == expected, "{} of {}", values.len(), expected.len());
    }
}

#[test]
fn the_gui_lists_records_without_a_response_each_time_that_it_is_asked() {
    let file = produce_values("objects-waiting.pcap", &[b"{}", b"\xff"]);
    let list = ("tap", json!({"tap0": "eo:kraft"}));
    let click = ("frame", json!({"frame": 4, "proto": true}));
    let [_, first, _, second] = tshark().sharkd([("load", json!({"file": file})), list.clone(), click, list]);
    assert_eq!(first, second);
    let objects = first["taps"][0]["objects"].as_array().expect("a list");
    let types: Vec<_> = objects.iter().map(|object| &object["type"]).collect();
    assert_eq!(types, ["application/json", "application/octet-stream"]);
}

#[test]
fn names_from_the_wire_stay_in_the_folder() {
    let key = [&b"/\\\0\x1b"[..], &[b'k'; 1000]].concat();
    let file = produce_capture("objects-names.pcap", &["../../up"], &key, b"text");
    let (files, _) = export(&file, "objects-names", "-q");
    let key = format!("%2f%5c%00%1b{}~", "k".repeat(58));
    let name = format!("%2e.%2f..%2fup-0_no-offset-1_{key}_produce_unacknowledged.txt");
    assert_eq!(files, [(name, b"text".to_vec())].into());
}

#[test]
fn the_export_stops_at_its_limit_and_says_so() {
    let file = produce_values("objects-many.pcap", &vec![&b"v"[..]; 20_001]);
    let (files, stderr) = export(&file, "objects-many", "-q");
    assert_eq!(files.len(), 20_000);
    assert!(
        stderr.lines().count() == 1 && stderr.contains("after 20000 values"),
        "{stderr}"
    );
}

#[test]
fn an_empty_export_says_that_the_traffic_is_encrypted() {
    let file = tshark().readable_copy(Path::new("captures/transport/tls-without-secrets.pcap"));
    let (files, stderr) = export(&file, "objects-encrypted", "-q");
    assert!(
        files.is_empty() && stderr.contains("3 connections are encrypted"),
        "{stderr}"
    );
}
