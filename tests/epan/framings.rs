//! End-to-end tests of the ways to name a schema, in the protocol tree and in filters.

use expect_test::expect;
use kraft_testing::avro::{long, prefixed};
use kraft_testing::batches::{batch_with_payload, record};
use kraft_testing::bombs::Framing;
use kraft_testing::payloads::{AVRO_ORDER, SCHEMA_FILES, Sample, capture_of, framed_orders};
use kraft_testing::sessions::Session;

use crate::harness::tshark::tshark;

/// The preference for a folder with these files.
fn schemas(name: &str, files: &[(&str, &str)]) -> String {
    let folder = tshark().folder(name);
    for (file, text) in files {
        tshark().write(&format!("{name}/{file}"), text.as_bytes());
    }
    format!("-okraft.schemas:{}", folder.display())
}

fn orders(name: &str) -> String {
    tshark().write(name, &capture_of(framed_orders().iter().map(|(_, order)| order)))
}

#[test]
fn a_filter_finds_a_field_in_each_framing() {
    let file = orders("framings-filter.pcap");
    let option = schemas("framings-filter", &SCHEMA_FILES);
    for (format, filter) in [
        ("Avro", r#"kraft.avro.field == "customer=Ann""#),
        ("Avro", r#"kraft.avro == "shop.Order""#),
        ("Protobuf", r#"kraft.protobuf.field == "customer=Ann""#),
        ("JSON", r#"json.value.string == "Ann""#),
        ("JSON", r#"kraft.record.value.text matches "^.\"id\": 4711""#),
    ] {
        let expected = framed_orders()
            .iter()
            .filter(|(name, _)| name.ends_with(format))
            .count();
        let (found, stderr) = tshark().output(&["-r", &file, &option, "-Y", filter]);
        assert_eq!((found.lines().count(), &*stderr), (expected, ""), "{filter}");
    }
}

#[test]
fn what_needs_no_schema_can_be_filtered_without_any() {
    let file = orders("framings-bare.pcap");
    let count = |filter| tshark().output(&["-r", &file, "-Y", filter]).0.lines().count();
    assert_eq!(count(r#"kraft.avro.field == "customer=Ann""#), 2);
    assert_eq!(count(r#"kraft.protobuf.field == "2=Ann""#), 7);
    assert_eq!(count("kraft.record.value.schema_id == 1"), 3);
    assert_eq!(
        count(r#"kraft.record.value.schema_uuid == "11111111-1111-4111-9111-111111111111""#),
        3
    );
}

#[test]
fn the_tree_names_the_framing_and_the_window() {
    let (_, order) = framed_orders()
        .into_iter()
        .find(|(name, _)| *name == "Glue with zlib, Protobuf")
        .expect("there is one");
    let key = [prefixed(1, AVRO_ORDER), 1_798_761_600_000_i64.to_be_bytes().to_vec()].concat();
    let file = tshark().write(
        "framings-tree.pcap",
        &capture_of([&Sample {
            key: Some(key),
            ..order
        }]),
    );
    let tree = tshark().run(&["-r", &file, &schemas("framings-tree", &SCHEMA_FILES), "-O", "kraft"]);
    let lines = tree
        .lines()
        .map(str::trim)
        .skip_while(|line| !line.starts_with("[Schema ID"));
    let lines = lines
        .take_while(|line| !line.starts_with("Headers"))
        .filter(|line| !line.starts_with("Value"));
    expect![[r#"
        [Schema ID: 1]
        Avro: shop.Order
        id: 4711
        customer: "Ann"
        note: null
        total: 12.50
        [Window start: 1798761600000 (2027-01-01 00:00:00.000 UTC)]
        [Schema: 22222222-2222-4222-9222-222222222222 (AWS Glue prefix)]
        Protobuf: shop.Order
        id: 4711
        customer: "Ann""#]]
    .assert_eq(&Vec::from_iter(lines).join("\n"));
}

#[test]
fn tshark_says_once_why_a_filter_cannot_match() {
    let file = orders("framings-warning.pcap");
    let warnings = |option: &str| tshark().output(&["-r", &file, option, "-Y", "kraft.protobuf.field"]).1;
    assert_eq!(
        warnings("-okraft.schemas:/nonexistent")
            .matches("/nonexistent does not exist")
            .count(),
        1
    );
    assert_eq!(warnings("-n").matches("Add -o kraft.schemas:PATH").count(), 1);
    let broken = warnings(&schemas("framings-warning", &[("2.proto", "message {")]));
    assert_eq!(
        broken.matches("2.proto is not usable as a Protobuf schema").count(),
        1,
        "{broken}"
    );
}

/// A capture with 60 large arrays of numbers in each of its messages. Only the last array has the number 7.
fn crafted_arrays(name: &str, messages: usize, filler: impl Fn(usize) -> Vec<u8>) -> String {
    let array = |count: usize, items: &[u8]| prefixed(1, &[&long(count as i64), items, &[0]].concat());
    let mut records = Vec::from_iter((0..60).flat_map(|offset| record(offset as i32, &array(10_000, &filler(offset)))));
    records.extend(record(60, &array(1, &long(7))));
    let batch = batch_with_payload(0, 1, 61, &Framing::Gzip.compress(&records));
    let mut session = Session::new();
    for _ in 0..messages {
        session.produce(batch.clone());
    }
    tshark().write(name, &session.capture.finish())
}

#[test]
#[ignore = "slow"]
fn under_a_filter_crafted_values_cost_bounded_memory_and_are_refused_with_a_warning() {
    let option = schemas(
        "framings-crafted",
        &[("1.avsc", r#"{"type": "array", "items": "int"}"#)],
    );
    let mut random = kraft_testing::random::Random::new();
    let noise = Vec::from_iter((0..600_000).map(|_| 2 * random.below(4) as u8));
    let zeros = crafted_arrays("framings-zeros.pcap", 50, |_| {
        vec![0; 9900].into_iter().chain(noise[..100].to_vec()).collect()
    });
    let repeats = crafted_arrays("framings-repeats.pcap", 1, |offset| {
        noise[offset * 10_000..][..10_000].to_vec()
    });
    for (file, frames, warning) in [
        (zeros, 0, "has more Kafka records or fields"),
        (repeats, 1, "repeats of a field"),
    ] {
        let arguments = ["-n", "-r", &file, &option, "-Y", r#"kraft.avro.field == "=7""#];
        let (found, stderr) = tshark().output(&arguments);
        assert!(
            found.lines().count() == frames && stderr.contains(warning),
            "{found}{stderr}"
        );
        let baseline = (0..2)
            .map(|_| tshark().peak_memory(&["-n", "-r", &file, "-c", "1"]))
            .max();
        let added = tshark()
            .peak_memory(&arguments)
            .saturating_sub(baseline.unwrap_or_default());
        assert!(added < 64 << 10, "{} MB", added >> 10);
    }
}
