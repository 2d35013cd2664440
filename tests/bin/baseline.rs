//! Tests `kraftshark baseline`.

use std::io::ErrorKind;

use kraft::Reader;
use kraft_testing::batches::{batch, batch_with_payload, keyed_record, record};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce;
use kraft_testing::scenes::producers::producers;

use crate::harness::command::{run, run_with_input};

fn lines(capture: &str) -> Vec<String> {
    let baseline = kraft::baseline(format!("captures/{capture}"));
    baseline.expect("the capture should be complete").lines
}

#[test]
fn another_release_of_the_library_only_shows_with_api_versions() {
    assert_eq!(lines("runs/orders.pcap"), lines("runs/orders-oldlib.pcap"));
    for (capture, version) in [("orders", 13), ("orders-oldlib", 12)] {
        let outcome = run(&["baseline", "--api-versions", &format!("captures/runs/{capture}.pcap")]);
        assert!(
            outcome
                .stdout
                .contains(&format!("client setup: API Metadata v{version}\n")),
            "{outcome:?}"
        );
    }
}

#[test]
fn the_command_prints_the_lines_of_the_library() {
    let outcome = run(&["baseline", "captures/records/shop.pcap"]);
    assert_eq!((outcome.status, &*outcome.stderr), (0, ""));
    assert_eq!(Vec::from_iter(outcome.stdout.lines()), lines("records/shop.pcap"));
    assert!(outcome.stdout.lines().is_sorted());
}

fn command_lines(capture: &str, wanted: &str) -> (i32, Vec<String>) {
    let outcome = run(&["baseline", &format!("captures/{capture}")]);
    let lines = outcome.stdout.lines().filter(|line| line.contains(wanted));
    (outcome.status, lines.map(str::to_owned).collect())
}

#[test]
fn requests_between_brokers_are_no_clients() {
    for internal in [
        "AddPartitionsManager",
        "txn-marker-sender",
        "Persister",
        "fetcher",
        "(no id)",
    ] {
        assert_eq!(command_lines("records/shop.pcap", internal), (0, vec![]));
    }
}

#[test]
fn what_a_capture_shows_only_in_part_has_a_line() {
    let mut text = String::new();
    for (capture, wanted) in [
        ("healthy/healthy-share-workers.pcap", "consumes"),
        ("healthy/healthy-share-workers.pcap", "authentication"),
        ("faults/other-user-logs-in.pcap", "authentication"),
        ("faults/symptom-added-partitions.pcap", "authentication"),
        ("protocol/version-too-new.pcap", "Metadata"),
    ] {
        text += &format!("{:?}\n", command_lines(capture, wanted));
    }
    expect_test::expect![[r#"
        (3, ["client consumer-renderers-1: consumes <topic id>"])
        (3, ["client consumer-renderers-1: authentication (not captured)"])
        (0, ["client rdkafka: authentication SASL/PLAIN"])
        (0, ["client (no id): authentication (not captured)", "client goapps@vm (github.com/segmentio/kafka-go): authentication (not captured)"])
        (0, ["client mine: API Metadata"])
    "#]]
    .assert_eq(&text);
}

#[test]
fn a_client_whose_id_is_a_number_is_no_node() {
    let outcome = run_with_input(&["baseline", "-"], &producers(&[("4711", 0)]));
    assert!(outcome.stdout.contains("client 4711: produces orders\n"), "{outcome:?}");
}

/// A capture with one Produce request.
fn producing(batch: Vec<u8>) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    let request = produce::request_with_batches(9, 1, "shop", batch);
    writer.send(&mut connection, End::Client, &request);
    writer.send(&mut connection, End::Server, &produce::result(9, 1, 0, 0));
    writer.finish()
}

#[test]
fn a_shape_holds_for_all_some_or_no_records() {
    const AVRO: &[u8] = b"\0\0\0\0\x07\x06Ann";
    const AVRO_OR_NUMBER: &[u8] = b"\0\0\0\0\x07\x04Al";
    // A record without a key and a value, which has the header "h" twice.
    let tombstone = b"\x18\0\0\0\x01\x01\x04\x02h\x01\x02h\x01".to_vec();
    let mut shapes = Vec::new();
    for records in [
        [keyed_record(b"k", AVRO), tombstone],
        [keyed_record(AVRO, AVRO), keyed_record(AVRO_OR_NUMBER, b"{}")],
        [record(0, AVRO_OR_NUMBER), record(1, AVRO_OR_NUMBER)],
    ] {
        let outcome = run_with_input(&["baseline", "-"], &producing(batch(0, 0, &records)));
        let phrases = outcome
            .stdout
            .lines()
            .filter_map(|line| line.strip_prefix("client shop: produces orders with "));
        shapes.push(Vec::from_iter(phrases).join("; "));
    }
    expect_test::expect![[r#"
        a Schema Registry prefix on all values; a Schema Registry prefix on no keys; a key on some records; header h on some records
        a Schema Registry prefix on all keys; a Schema Registry prefix on some values; a key on all records
        a key on no records; what may be a Schema Registry prefix on all values"#]].assert_eq(&shapes.join("\n"));
}

#[test]
fn a_name_cannot_add_a_line() {
    // A record without a key and a value, and with the header "a\nb".
    let record = b"\x16\0\0\0\x01\x01\x02\x06a\nb\x01".to_vec();
    let outcome = run_with_input(&["baseline", "-"], &producing(batch(0, 0, &[record])));
    assert_eq!(outcome.status, 0, "{outcome:?}");
    assert!(
        outcome
            .stdout
            .contains("produces orders with header a␊b on all records\n"),
        "{outcome:?}"
    );
}

#[test]
fn a_baseline_that_may_lack_lines_is_an_error() {
    const GZIP: i16 = 1;
    let encrypted = std::fs::read("captures/healthy/tls-healthy.pcap").expect("the capture is bundled");
    for (capture, reason) in [
        (encrypted, "are encrypted"),
        (
            producing(batch_with_payload(0, GZIP, 1, b"no gzip")),
            "could not be decoded",
        ),
        (CaptureWriter::new().finish(), "has no"),
    ] {
        let outcome = run_with_input(&["baseline", "-"], &capture);
        assert!(outcome.status == 3 && outcome.stderr.contains(reason), "{outcome:?}");

        let reader = || Reader::new().stream("The capture", &capture[..]);
        let error = reader().baseline().expect_err("lines may be missing");
        assert_eq!(error.kind(), ErrorKind::InvalidData);
        let accepted = reader().allow_incomplete().baseline().expect("it is a capture");
        assert_eq!(accepted.to_string(), outcome.stdout);
    }
}
