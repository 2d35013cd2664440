//! Tests that the baseline stays the same between runs, and changes with the behavior of a program.

use kraft_testing::files::in_repository;

fn lines(capture: &str) -> Vec<String> {
    let baseline = kraft_capture::baseline(in_repository(format!("captures/{capture}")));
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
