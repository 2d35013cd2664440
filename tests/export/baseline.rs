//! Tests that the baseline stays the same between runs, and changes with the behavior of a program.

use std::io::ErrorKind;

use kraft::Reader;

use crate::support::batches::{batch, batch_with_payload, keyed_record, record};
use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::command::{run, run_with_input};
use crate::support::produce;
use crate::support::scenes::producers::producers;

fn lines(capture: &str) -> Vec<String> {
    let baseline = kraft::baseline(format!("captures/{capture}"));
    baseline.expect("the capture should be complete").lines
}

/// The lines that only the first baseline has, with `-`, and then those of the second one, with `+`.
fn differences(old: &str, new: &str) -> Vec<String> {
    let [old, new] = [old, new].map(lines);
    let removed = old.iter().filter(|line| !new.contains(line));
    let added = new.iter().filter(|line| !old.contains(line));
    let removed = removed.map(|line| format!("-{line}"));
    removed.chain(added.map(|line| format!("+{line}"))).collect()
}

#[test]
fn a_changed_producer_differs_only_in_what_has_changed() {
    assert_eq!(lines("runs/checkout-1.pcapng"), lines("runs/checkout-2.pcapng"));
    assert_eq!(
        differences("runs/checkout-1.pcapng", "runs/checkout-changed.pcapng"),
        [
            "-client checkout: API InitProducerId",
            "-client checkout: acks all",
            "-client checkout: codec zstd",
            "-client checkout: idempotence on",
            "-client checkout: produces invoices with header traceparent on all records",
            "+client checkout: acks 1",
            "+client checkout: codec none",
            "+client checkout: idempotence off",
        ]
    );
}

#[test]
fn an_integration_test_has_its_settings_and_record_shapes() {
    expect_test::expect![[r#"
        client billing: API ApiVersions
        client billing: API Fetch
        client billing: API FindCoordinator
        client billing: API JoinGroup
        client billing: API Metadata
        client billing: API OffsetCommit
        client billing: API OffsetFetch
        client billing: API SyncGroup
        client billing: authentication none
        client billing: client.rack az-a
        client billing: consumes orders-<uuid>
        client billing: fetch.max.bytes 52428800
        client billing: fetch.max.wait.ms 500
        client billing: fetch.min.bytes 1
        client billing: group billing-<uuid>
        client billing: group billing-<uuid> starts at the earliest offset
        client billing: group.protocol classic
        client billing: isolation read_committed
        client billing: leaves group billing-<uuid>
        client billing: max.partition.fetch.bytes 1048576
        client billing: max.poll.interval.ms 600000
        client billing: partition.assignment.strategy cooperative-sticky
        client billing: session.timeout.ms 45000
        client checkout: API ApiVersions
        client checkout: API InitProducerId
        client checkout: API Metadata
        client checkout: API Produce
        client checkout: acks all
        client checkout: allow.auto.create.topics true
        client checkout: authentication none
        client checkout: codec zstd
        client checkout: idempotence on
        client checkout: produces orders-<uuid>
        client checkout: produces orders-<uuid> with a Schema Registry prefix on all values
        client checkout: produces orders-<uuid> with a Schema Registry prefix on no keys
        client checkout: produces orders-<uuid> with a key on all records
        client checkout: produces orders-<uuid> with header traceparent on all records
        client checkout: request.timeout.ms 30000
        client setup: API ApiVersions
        client setup: API CreateTopics
        client setup: API Metadata
        client setup: authentication none
        client setup: creates topic orders-<uuid> with partitions 3
        client setup: creates topic orders-<uuid> with replication factor 1
        client setup: creates topic orders-<uuid> with retention.ms=-1"#]]
    .assert_eq(&lines("runs/orders.pcap").join("\n"));
}

#[test]
fn each_regression_of_an_integration_test_is_named() {
    let mut all = Vec::new();
    for change in ["header-on-half", "no-close", "reset-latest"] {
        all.push(format!("{change}:"));
        all.extend(differences("runs/orders.pcap", &format!("runs/orders-{change}.pcap")));
    }
    expect_test::expect![[r#"
        header-on-half:
        -client checkout: produces orders-<uuid> with header traceparent on all records
        +client checkout: produces orders-<uuid> with header traceparent on some records
        no-close:
        -client billing: leaves group billing-<uuid>
        +client billing: does not leave group billing-<uuid>
        reset-latest:
        -client billing: group billing-<uuid> starts at the earliest offset
        +client billing: group billing-<uuid> starts at the latest offset"#]]
    .assert_eq(&all.join("\n"));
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
fn five_runs_of_an_application_with_a_group_have_one_baseline() {
    let first = lines("runs/billing-1.pcap");
    for expected in [
        "client billing-<uuid>: API JoinGroup",
        "client billing-<uuid>: consumes orders",
        "client billing-<uuid>: group billing",
        "client billing-<uuid>: isolation read_uncommitted",
        "client order-service: produces orders with header trace-id on all records",
    ] {
        assert!(first.iter().any(|line| line == expected), "{expected}: {first:#?}");
    }
    for run in 2..=5 {
        assert_eq!(lines(&format!("runs/billing-{run}.pcap")), first, "run {run}");
    }
}

#[test]
fn the_registrations_of_two_releases_differ_in_their_features() {
    let mut differences = differences("healthy/v4-kafka-3.9.pcap", "healthy/v4-kafka-4.4.pcap");
    differences.retain(|line| !line.contains("broker 2"));
    assert_eq!(
        differences,
        [
            "-broker 1: feature metadata.version 1-21 (3.0-IV1 to 3.9-IV0)",
            "+broker 1: feature eligible.leader.replicas.version 0-1",
            "+broker 1: feature group.version 0-1",
            "+broker 1: feature metadata.version 7-33 (3.3-IV3 to 4.4-IV2)",
            "+broker 1: feature share.version 0-2",
            "+broker 1: feature streams.version 0-1",
            "+broker 1: feature transaction.version 0-2",
        ]
    );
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
        (3, ["client mine: API Metadata"])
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
