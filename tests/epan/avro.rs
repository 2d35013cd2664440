//! End-to-end tests of Avro keys and values in the protocol tree.

use std::fs;
use std::io::Write;
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use kraft_testing::avro::{bytes, long, prefixed, record};
use kraft_testing::batches::{self, batch, batch_with_payload};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce;
use serde_json::{Value as Json, json};

use crate::harness::pdml;
use crate::harness::tshark::tshark;

/// Writes schemas to a folder, and returns the preference that names it.
fn preference(folder: &str, files: &[(String, Vec<u8>)]) -> String {
    let path = tshark().folder(folder);
    for (name, text) in files {
        tshark().write(&format!("{folder}/{name}"), text);
    }
    format!("kraft.schemas:{}", path.display())
}

/// Runs tshark on the recording, with its schemas.
fn on_recording(arguments: &[&str]) -> String {
    let mut files = Vec::new();
    for entry in fs::read_dir("captures/records/avro.schemas").expect("the schemas exist") {
        let entry = entry.expect("the folder can be listed");
        let text = fs::read(entry.path()).expect("a schema can be read");
        files.push((entry.file_name().to_string_lossy().into_owned(), text));
    }
    let preference = preference("avro.schemas", &files);
    tshark().run(&[&["-r", &recording(), "-o", &preference], arguments].concat())
}

fn recording() -> String {
    tshark().readable_copy(Path::new("captures/records/avro.pcap"))
}

/// Runs tshark on a Produce request with these batches. `schema` has the id 1.
fn on_batches(name: &str, schema: &Json, batches: Vec<u8>, arguments: &[&str]) -> String {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9093);
    writer.send(
        &mut connection,
        End::Client,
        &produce::request_with_batches(7, 1, "shop", batches),
    );
    let file = tshark().write(&format!("{name}.pcap"), &writer.finish());
    let preference = preference(name, &[("1.avsc".to_owned(), schema.to_string().into_bytes())]);
    tshark().run(&[&["-r", &file, "-o", &preference], arguments].concat())
}

fn gzip_batch(records: &[Vec<u8>]) -> Vec<u8> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(&records.concat()).expect("memory can be written");
    batch_with_payload(
        0,
        1,
        records.len() as i32,
        &gzip.finish().expect("memory can be written"),
    )
}

#[test]
fn a_filter_finds_an_avro_field_by_path_and_value() {
    let fields = [
        "customer.home.city=Köln",
        "lines.count=-1",
        "tags.list=8192",
        "ship_to=null",
        "weight=0.1",
        "price=19.99",
        "day=2024-02-29",
        "=order-2",
    ];
    let frames = |filter: &str| on_recording(&["-Y", filter, "-T", "fields", "-e", "frame.number"]);
    let filters = fields.map(|field| format!("kraft.avro.field == \"{field}\""));
    assert_eq!(frames(&filters.join(" and ")), "153\n");
    assert_eq!(frames("kraft.avro.field == \"customer.home.city=Ulm\""), "");

    // Without `-T fields`, the tree is not visible in any version of Wireshark.
    let others = [
        "kraft.avro.field == \"price=19.99\"",
        "kraft.avro == \"com.example.shop.Category\"",
        "kraft.expert.avro_mismatch",
        "_ws.expert.message contains \"999.avsc\"",
    ];
    for filter in others {
        assert!(on_recording(&["-Y", filter]).contains("Fetch"), "{filter}");
    }
}

#[test]
fn values_that_are_not_decoded_have_a_note_with_the_remedy() {
    let notes = on_recording(&["-q", "-z", "expert,note"]);
    let expected = [
        "Schema 999 (Schema Registry prefix) is missing. Download the registry's schemas again, or save it as 999.avsc",
        "schema 3: the bytes end too early in the field payment. Check the producer's serializer",
        "schema 3: bytes are left over",
    ];
    for text in expected {
        assert!(notes.contains(text), "{text} is not in {notes}");
    }
    let counts = ["is missing", "Not valid Avro"].map(|start| notes.matches(start).count());
    assert_eq!(counts, [1, 2], "{notes}");
}

#[test]
fn the_export_of_tshark_uses_the_schemas_of_the_preference() {
    let lines = on_recording(&["-q", "-z", "kraft,records"]);
    assert_eq!(
        lines
            .matches(r#""key_decoded":"order-1","payload_decoded":{"id":1,"paid":true,"#)
            .count(),
        2
    );
}

#[test]
fn a_missing_folder_is_a_note_but_an_unset_preference_is_not() {
    let tree = tshark().run(&["-r", &recording(), "-o", "kraft.schemas:/no/such/folder", "-V"]);
    assert!(tree.contains("/no/such/folder does not exist. Check the path"));
    assert!(!tshark().run(&["-r", &recording(), "-V"]).contains("Avro"));
}

#[test]
fn each_avro_field_covers_its_own_bytes_also_after_decompression() {
    let customer = record(
        "Customer",
        &[("id", json!("long")), ("name", json!(["null", "string"]))],
    );
    let schema = record("shop.Order", &[("customer", customer), ("paid", json!("boolean"))]);
    let records = [batches::record(
        0,
        &prefixed(1, &[long(4200), long(1), bytes("Ann"), vec![1]].concat()),
    )];

    for (name, batch) in [
        ("avro-plain", batch(0, 0, &records)),
        ("avro-gzip", gzip_batch(&records)),
    ] {
        let pdus = pdml::pdus(&on_batches(name, &schema, batch, &["-T", "pdml"]));
        let items: Vec<&pdml::Item> = pdus.values().flatten().flatten().collect();
        let value = items.iter().find(|item| item.filter == "kraft.record.value");
        // The Schema Registry prefix comes first.
        let start = value.expect("the record has a value").at + 5;
        let avro = items.iter().filter(|item| item.filter.starts_with("kraft.avro"));
        let ranges: Vec<_> = avro
            .map(|item| (item.show.as_str(), item.at - start, item.len))
            .collect();
        let expected = [
            ("shop.Order", 0, 8),
            ("customer", 0, 7),
            ("customer.id=4200", 0, 2),
            ("customer.name=Ann", 2, 5),
            ("paid=true", 7, 1),
        ];
        assert_eq!(ranges, expected, "{name}");
    }
}

#[test]
fn avro_labels_cannot_control_a_terminal_and_filters_see_whole_values() {
    let schema = json!({"type": "map", "values": "string"});
    let text = format!("\x1b[31m\0{}end", "ü".repeat(500));
    let datum = [long(1), bytes("a\nb"), bytes(text), long(0)].concat();
    let batch = batch(0, 0, &[batches::record(0, &prefixed(1, &datum))]);
    let tree = on_batches(
        "avro-labels",
        &schema,
        batch,
        &["-V", "-Y", "kraft.avro.field contains \"end\""],
    );
    assert!(tree.contains("a\u{240a}b: \"\u{241b}[31m\u{2400}üü"), "{tree}");
}

#[test]
fn more_avro_fields_than_wireshark_accepts_end_in_a_note() {
    let schema = json!({"type": "array", "items": "null"});
    let datum = [long(7).repeat(30_000), long(0)].concat();
    let records: Vec<Vec<u8>> = (0..6)
        .map(|delta| batches::record(delta, &prefixed(1, &datum)))
        .collect();
    let matches = |name, batches, fields| {
        let filter = format!("{fields} and kraft.expert.too_many_values and not _ws.malformed");
        on_batches(name, &schema, batches, &["-Y", &filter]).lines().count()
    };
    // A message may have values in proportion to its size.
    let padding = batch(0, 0, &[batches::record(0, &[b'x'; 20_000])]);
    let padded = [gzip_batch(&records), padding].concat();
    assert_eq!(matches("avro-many", padded, "kraft.avro.field"), 1);
    assert_eq!(matches("avro-dense", gzip_batch(&records), "not kraft.avro.field"), 1);
}
