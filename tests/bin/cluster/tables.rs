//! Tests the order, the selection and the masking of the tables of a cluster's state.

use expect_test::expect;
use serde_json::Value as Json;

use super::{ADMIN, CONTROLLER, LOG, output, table};

#[test]
fn a_topic_selects_partitions_and_those_in_trouble_come_first() {
    let text = output(&["--table", "partitions", "--topic", "payments", "--topic", "logs", LOG]);
    expect![[r#"
        The state of the cluster at offset 171 of its metadata log, 2027-01-09 19:23:44.478 UTC.

        Partitions
        Topic     Partition  State          Leader  Epoch  Replicas  ISR    Min ISR  Eligible
        logs              4  offline            -1      1  12        -            1  12
        payments          0  below minimum      11      0  11,12     11           2  12
        logs              0  in sync            11      0  11        11           1  -
        logs              1  in sync            12      0  12        12           1  -
        logs              2  in sync            13      0  13        13           1  -
        logs              3  in sync            11      0  11        11           1  -
        logs              5  in sync            13      0  13        13           1  -
        payments          1  in sync            12      0  12,13     12,13        2  -
        payments          2  in sync            13      0  13,11     13,11        2  -
        (-v, or verbose in tshark, adds: Directories)
    "#]]
    .assert_eq(&text);
    assert_eq!(table("partitions", &["--topic", "payments", CONTROLLER]).len(), 3);
}

#[test]
fn a_broker_has_its_rack_its_listeners_and_the_number_of_its_directories() {
    for input in [LOG, CONTROLLER] {
        let rows = table("brokers", &[input]);
        let row = rows.iter().find(|row| row["broker"] == 13).expect("it has registered");
        assert_eq!(
            (row["rack"].as_str(), row["directories"].as_i64()),
            (Some("rack-c"), Some(2))
        );
        let mut listeners = Vec::from_iter(row["listeners"].as_array().into_iter().flatten().map(Json::as_str));
        listeners.sort_unstable();
        let expected = [
            "EXTERNAL://b13.external.test:9094 (PLAINTEXT)",
            "INTERNAL://broker-13.kafka.test:9092 (PLAINTEXT)",
        ];
        assert_eq!(listeners, expected.map(Some), "{input}");
    }
}

#[test]
fn a_client_sees_paths_but_no_ids_and_no_level_that_all_nodes_support() {
    expect![[r#"
        Log directories
        Broker  Id  Path                     State    Count  Partitions
            12  -   /tmp/rec/data/b12/disk2  offline      7  __consumer_offsets-1, __transaction_state-1, logs-4, orders-1, ...
            11  -   /tmp/rec/data/b11/disk1  online      10  __consumer_offsets-1, __consumer_offsets-2, ...
            11  -   /tmp/rec/data/b11/disk2  online      10  __consumer_offsets-0, __transaction_state-1, audit-1, clicks-2, ...
            12  -   /tmp/rec/data/b12/disk1  online      12  __consumer_offsets-0, __consumer_offsets-2, ...
            13  -   /tmp/rec/data/b13/disk1  online      11  __consumer_offsets-1, __consumer_offsets-2, ...
            13  -   /tmp/rec/data/b13/disk2  online      10  __consumer_offsets-0, __transaction_state-0, audit-0, clicks-0, ...
        An id only has its path if the same partitions show both. Otherwise, one directory may have two rows.
        (-v, or verbose in tshark, adds: Partitions)

        Features
        Feature                           Finalized  Release  Highest  Blocked by  Supported (nodes)
        metadata.version                         30  4.3-IV0        -  -           7-33 (11, 12, 13); unknown (1, 2, 3)
        eligible.leader.replicas.version          1  -              -  -           0-1 (11, 12, 13); unknown (1, 2, 3)
        group.version                             1  -              -  -           0-1 (11, 12, 13); unknown (1, 2, 3)
        kraft.version                             1  -              -  -           0-1 (11, 12, 13); unknown (1, 2, 3)
        share.version                             1  -              -  -           0-2 (11, 12, 13); unknown (1, 2, 3)
        streams.version                           0  -              -  -           0-1 (11, 12, 13); unknown (1, 2, 3)
        transaction.version                       2  -              -  -           0-2 (11, 12, 13); unknown (1, 2, 3)
        Highest is the level that all known nodes support. A registered node counts even if it is down.
    "#]].assert_eq(&output(&["--table", "directories,features", ADMIN]));
}

/// The capture begins after the topics were created, so the log never says where these partitions are.
#[test]
fn a_failed_disk_has_the_partitions_that_its_broker_has_given_up() {
    let rows = table("directories", &["captures/faults/disk-fails.pcap.zst"]);
    assert_eq!(
        (rows[0]["broker"].as_i64(), rows[0]["state"].as_str()),
        (Some(2), Some("offline"))
    );
    expect![[r#"["__consumer_offsets-1","orders-0","orders-2","payments-0"]"#]]
        .assert_eq(&rows[0]["partitions"].to_string());
}

#[test]
fn masking_covers_paths_racks_and_listeners() {
    let private = [
        "/tmp/rec",
        "rack-a",
        "kafka.test",
        "external.test",
        "payments",
        "51IJzLqgobaxObgqGNZMaA",
    ];
    for format in ["--json", "--verbose"] {
        let command = [format, "--table", "brokers,features,directories,partitions"];
        let plain = output(&[&command[..], &[CONTROLLER, ADMIN]].concat());
        assert_eq!(private.iter().find(|text| !plain.contains(**text)), None);
        for input in [&[CONTROLLER, ADMIN][..], &[LOG]] {
            let masked = output(&[&command[..], &["--mask"], input].concat());
            assert!(
                masked.contains("rack-1") && masked.contains("metadata.version"),
                "{masked}"
            );
            assert_eq!(private.iter().find(|text| masked.contains(**text)), None, "{input:?}");
        }
    }
}

/// The capture begins after the partitions have got their directories. Broker 2 is killed at 20:19:18, and its disk fails later.
#[test]
fn a_capture_from_the_middle_keeps_what_it_has_shown_of_a_broker_and_no_more() {
    const CAPTURE: &str = "captures/cluster/crash-and-disk.pcap.zst";
    let of_broker_2 = |name, until| {
        let mut rows = table(name, &["--until", until, CAPTURE]);
        rows.retain(|row| row["broker"] == 2);
        rows
    };
    let while_down = "2027-01-09 20:19:36Z";
    assert_eq!(of_broker_2("brokers", while_down)[0]["rack"], "zone-west");
    let states = Vec::from_iter(
        of_broker_2("directories", while_down)
            .into_iter()
            .map(|row| row["state"].clone()),
    );
    assert_eq!(states, [Json::Null, Json::Null]);

    let rows = of_broker_2("directories", "2027-01-09 20:30:00Z");
    assert_eq!(
        (rows.len(), rows[0]["id"].as_str()),
        (2, Some("VLe08SSDHAvtMnIp6DOdFQ"))
    );
    assert!(
        rows[0]["path"].as_str().is_some_and(|path| path.ends_with("/d2b")),
        "{rows:?}"
    );
}
