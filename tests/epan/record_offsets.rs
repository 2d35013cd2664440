//! End-to-end tests of the offsets and headings of records, above all in Produce requests, whose offsets are placeholders.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::Path;

use flate2::write::GzEncoder;
use flate2::{Compression, Crc};
use kraft_testing::batches::{batch, record};
use kraft_testing::capture_writer::{CaptureWriter, End};

use crate::harness::tshark::tshark;

const SHOP: &str = "captures/records/shop.pcap";
const TOPIC: &[u8] = b"\0\x06orders";
const PRODUCE: u8 = 0;
const FETCH: u8 = 1;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;

/// Prefixes bytes with their length as an int32.
fn sized(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as i32).to_be_bytes(), bytes].concat()
}

/// An array with the topic `orders`, which has these partitions.
fn topics(partitions: &[Vec<u8>]) -> Vec<u8> {
    let count = (partitions.len() as i32).to_be_bytes();
    [&[0, 0, 0, 1], TOPIC, &count, &partitions.concat()].concat()
}

/// A request with the correlation id 1 and without a client id.
fn request(api: u8, version: u8, body: &[u8]) -> Vec<u8> {
    sized(&[&[0, api, 0, version, 0, 0, 0, 1, 0xff, 0xff], body].concat())
}

/// A Produce request in version 2 or 3, with an index and records for each partition.
fn produce(version: u8, acks: i16, partitions: &[(i32, Vec<u8>)]) -> Vec<u8> {
    let no_transaction: &[u8] = if version >= 3 { &[0xff, 0xff] } else { &[] };
    let encode = |(index, records): &(i32, Vec<u8>)| [&index.to_be_bytes()[..], &sized(records)].concat();
    let topics = topics(&partitions.iter().map(encode).collect::<Vec<_>>());
    let body = [no_transaction, &acks.to_be_bytes(), &1000_i32.to_be_bytes(), &topics].concat();
    request(PRODUCE, version, &body)
}

/// The response to [`produce`], with an index, an error code and a base offset for each partition.
fn acknowledge(partitions: &[(i32, i16, i64)]) -> Vec<u8> {
    let encode = |(index, error, offset): &(i32, i16, i64)| {
        [
            &index.to_be_bytes()[..],
            &error.to_be_bytes(),
            &offset.to_be_bytes(),
            &[0xff; 8],
        ]
        .concat()
    };
    let topics = topics(&partitions.iter().map(encode).collect::<Vec<_>>());
    sized(&[&[0, 0, 0, 1], &topics[..], &[0; 4]].concat())
}

/// A Fetch v2 exchange for partition 0, whose response has these records.
fn fetch(records: &[u8]) -> Vec<Vec<u8>> {
    let body = [&[0xff; 4][..], &[0; 8], &topics(&[vec![0; 16]])].concat();
    let partition = [&[0; 6][..], &100_i64.to_be_bytes(), &sized(records)].concat();
    let response = sized(&[&[0, 0, 0, 1, 0, 0, 0, 0], &topics(&[partition])[..]].concat());
    vec![request(FETCH, 2, &body), response]
}

/// A batch of magic 2 with two records.
fn two_records() -> Vec<u8> {
    batch(0, 0, &[record(0, b"a"), record(1, b"b")])
}

/// A message of magic 1 with the key `k`.
fn legacy_message(offset: i64, codec: u8, value: &[u8]) -> Vec<u8> {
    let checked = [&[1, codec][..], &[0; 8], &sized(b"k"), &sized(value)].concat();
    let mut crc = Crc::new();
    crc.update(&checked);
    let message = [&crc.sum().to_be_bytes()[..], &checked].concat();
    [&offset.to_be_bytes()[..], &sized(&message)].concat()
}

/// A message of magic 1 that wraps two compressed ones of 36 bytes each, with the relative offsets 0 and 1.
fn legacy_wrapper(offset: i64) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    let messages = [legacy_message(0, 0, b"a"), legacy_message(1, 0, b"b")].concat();
    encoder.write_all(&messages).expect("writing to memory succeeds");
    legacy_message(offset, 1, &encoder.finish().expect("writing to memory succeeds"))
}

/// Writes a capture with a connection for each exchange, which is a request and maybe its response.
fn capture(name: &str, exchanges: &[Vec<Vec<u8>>]) -> String {
    let mut writer = CaptureWriter::new();
    for (port, exchange) in (40_000..).zip(exchanges) {
        let mut connection = writer.open(port, 9092);
        for (end, message) in [End::Client, End::Server].into_iter().zip(exchange) {
            writer.send(&mut connection, end, message);
        }
    }
    tshark().write(name, &writer.finish())
}

/// The values of a field in each frame that matches a filter.
fn values(file: &str, passes: &str, filter: &str, field: &str) -> Vec<String> {
    let shown = tshark().run(&[passes, "-r", file, "-Y", filter, "-T", "fields", "-e", field]);
    shown.lines().map(str::to_owned).collect()
}

/// The lines of all protocol trees, without their indentation.
fn tree_lines(file: &str, passes: &str) -> BTreeSet<String> {
    let shown = tshark().run(&[passes, "-r", file, "-Y", "kraft", "-O", "kraft"]);
    shown.lines().map(|line| line.trim_start().to_owned()).collect()
}

#[track_caller]
fn assert_has_lines(lines: &BTreeSet<String>, expected: &[&str]) {
    for line in expected {
        assert!(lines.contains(*line), "{line:?} is not in {lines:#?}");
    }
}

#[test]
fn a_produced_record_has_only_the_offset_that_the_broker_has_assigned() {
    let both = [(0, two_records()), (1, two_records())];
    let twice = [(0, two_records()), (0, two_records())];
    let old_format = [(0, [legacy_wrapper(0), legacy_message(0, 0, b"c")].concat())];
    let file = capture(
        "assigned-offsets.pcap",
        &[
            // The response has its own order.
            vec![produce(3, 1, &both), acknowledge(&[(1, 0, 70), (0, 0, 5)])],
            vec![
                produce(3, 1, &both),
                acknowledge(&[(0, NOT_LEADER_OR_FOLLOWER, 0), (1, 0, 72)]),
            ],
            vec![produce(3, 0, &both)],
            vec![produce(3, 1, &both)],
            vec![produce(3, 1, &twice), acknowledge(&[(0, 0, 7)])],
            vec![produce(2, 1, &old_format), acknowledge(&[(0, 0, 9)])],
        ],
    );
    let offsets = |passes| values(&file, passes, "kraft.acks", "kraft.record.offset");
    assert_eq!(offsets("-2"), ["5,6,70,71", "72,73", "", "", "", "9,10,11"]);
    assert_eq!(offsets("-n"), [""; 6]);

    let two_passes = tree_lines(&file, "-2");
    assert_has_lines(
        &two_passes,
        &[
            "Records: 2 records in 1 batch, offsets 5 to 6",
            "Record Batch: offsets 5 to 6, 2 records",
            "Record: offset 6, 1 byte: b",
            "Offset Delta: 1",
            "[Offset: 6]",
            "Records: 2 records in 1 batch",
            "Record Batch: 2 records",
            "Record: offset delta 1, 1 byte: b",
            "Record Set: offsets 9 to 10, 2 records, gzip, 72 bytes uncompressed",
            "Apache Kafka (KRaft), Produce v3 Response, 2 partitions, 4 records (orders-1 offsets 70 to 71, orders-0 \
             offsets 5 to 6)",
            "Apache Kafka (KRaft), Produce v2 Response, orders-0 at 9",
        ],
    );
    let has_placeholder = |line: &&String| line.contains("offset 0") || line.contains("offsets 0");
    assert_eq!(two_passes.iter().find(has_placeholder), None);
}

#[test]
fn old_message_formats_have_the_field_names_of_the_current_one() {
    let records = [legacy_wrapper(41), legacy_message(42, 0, b"")].concat();
    let file = capture("old-formats.pcap", &[fetch(&records), fetch(&[])]);
    let filter = r#"kraft.record.key == "k""#;
    assert_eq!(values(&file, "-n", filter, "kraft.record.offset"), ["40,41,42"]);
    assert_eq!(
        values(&file, "-n", r#"kraft.record.value == "b""#, "frame.number").len(),
        1
    );
    assert_has_lines(
        &tree_lines(&file, "-n"),
        &[
            "Records: 3 records in 1 batch, offsets 40 to 42",
            "Record Set: offset 40, key \"k\", 1 byte: a",
            "[Uncompressed Size: 72]",
            "Value: (empty)",
            "Records: none",
        ],
    );
}

#[test]
fn produced_records_have_the_offsets_that_their_producers_were_told() {
    let mut expected: Vec<i64> = Vec::new();
    let logged = fs::read_to_string("captures/records/shop.records.jsonl").expect("the file is bundled");
    for line in logged.lines() {
        let record: serde_json::Value = serde_json::from_str(line).expect("each line is JSON");
        if record["direction"] == "produce" {
            expected.extend(record["offset"].as_i64());
        }
    }

    let file = tshark().readable_copy(Path::new(SHOP));
    let frames = values(&file, "-2", "kraft.acks and kraft.record.offset", "kraft.record.offset");
    let offsets = frames.iter().flat_map(|frame| frame.split(','));
    let mut shown: Vec<i64> = offsets.map(|offset| offset.parse().expect("an offset")).collect();
    shown.sort_unstable();
    expected.sort_unstable();
    assert_eq!(shown, expected);
}

#[test]
fn headings_have_topic_names_and_sum_up_batches() {
    let file = tshark().readable_copy(Path::new(SHOP));
    let lines = tree_lines(&file, "-2");
    assert_has_lines(
        &lines,
        &[
            "Response: stock [1]",
            "Partition Response: stock-1, NOT_LEADER_OR_FOLLOWER (6)",
            "Record Batch: offsets 0 to 7, 8 records, gzip, 547 bytes uncompressed",
            "Records: 12 records and 6 control records in 13 batches, offsets 0 to 17",
            "Records: 14 records in 3 batches, offsets 0 to 13, and 43 more bytes",
        ],
    );
    assert_eq!(lines.iter().find(|line| line.contains("<MISSING>")), None);
}

#[test]
fn a_filter_for_a_group_finds_its_errors() {
    let file = tshark().readable_copy(Path::new("captures/faults/clients-late-poll.pcap"));
    let frames = |filter| values(&file, "-n", filter, "frame.number");
    let errors = frames(r#"kraft.group_id == "billing" and kraft.error"#);
    assert!(!errors.is_empty());
    assert_eq!(errors, frames("kraft.error"));
}
