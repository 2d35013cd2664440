//! Tests the filter names that people guess, and the items that they look at first: a header, and the value of a record.

use std::path::Path;

use crate::harness::tshark::tshark;

const SHORT_AND_LONG: [(&str, &str); 7] = [
    ("kraft.topic", "kraft.topic.name"),
    ("kraft.topic", "kraft.topic_name"),
    ("kraft.partition", "kraft.partition_id"),
    ("kraft.group", "kraft.group_id"),
    ("kraft.key", "kraft.record.key"),
    ("kraft.value", "kraft.record.value"),
    ("kraft.offset", "kraft.record.offset"),
];
const SHOP: &str = "captures/records/shop.pcap";

fn run(capture: &str, options: &[&str]) -> String {
    let file = tshark().readable_copy(Path::new(capture));
    tshark().run(&[&["-2", "-r", &file], options].concat())
}

/// Each name has its own run, so that no other one makes the plugin decode the records.
#[test]
fn a_short_name_has_the_values_of_its_long_name() {
    for capture in [SHOP, "captures/records/coordinators.pcap"] {
        for (short, long) in SHORT_AND_LONG {
            let values = |name| run(capture, &["-Y", name, "-Tfields", "-eframe.number", "-e", name]);
            let of_short = values(short);
            assert!(!of_short.is_empty() && of_short == values(long), "{short} in {capture}");
        }
    }
}

#[test]
fn the_fields_of_partitions_and_batches_need_no_prefix() {
    for (short, long) in [
        ("kraft.high_watermark", "kraft.partition.high_watermark"),
        ("kraft.isr_nodes", "kraft.partition.isr_nodes"),
        (
            "kraft.is_transactional",
            "kraft.record_batch.attributes.is_transactional",
        ),
        ("kraft.compression", "kraft.record_batch.attributes.compression"),
        ("kraft.compression_type", "kraft.record_batch.attributes.compression"),
    ] {
        let values = |name| run(SHOP, &["-Y", name, "-Tfields", "-eframe.number", "-e", name]);
        let of_short = values(short);
        assert!(!of_short.is_empty() && of_short == values(long), "{short}");

        let mut messages = kraft::messages(SHOP).expect("a capture");
        assert!(
            messages.all(|message| message.values(short).eq(message.values(long))),
            "{short}"
        );
    }
}

#[test]
fn a_short_name_of_a_uuid_is_not_taken_for_that_of_a_topic() {
    let values = |name| {
        run(
            "captures/healthy/controllers-kafka-4.4.pcap",
            &["-Y", name, "-Tfields", "-e", name],
        )
    };
    let of_short = values("kraft.replica_directory_id");
    let of_long = values("kraft.partition.replica_directory_id");
    assert!(!of_long.is_empty() && of_short == of_long, "{of_short}");
}

#[test]
fn short_names_also_find_the_records_of_the_metadata_log() {
    for (short, long) in SHORT_AND_LONG {
        let values = |name| run("captures/kafka/log-4.4.pcap", &["-Tfields", "-e", name]);
        assert_eq!(values(short), values(long));
    }
}

#[test]
fn short_names_work_in_filters_columns_and_the_library() {
    let columns = r#"gui.column.format:"T","%Cus:kraft.topic:1:R","K","%Cus:kraft.key:0:R""#;
    let filter = r#"kraft.key == "java-none-gone" and kraft.record.value_length == -1 and kraft.request"#;
    let row = run(SHOP, &["-o", columns, "-Y", filter, "-Ttabs"]);
    let (topic, keys) = row.trim().split_once('\t').expect("there are two columns");
    assert!(
        keys.split(',').any(|key| key.trim_matches('"') == "java-none-gone"),
        "{row}"
    );

    let mut messages = kraft::messages(SHOP).expect("the capture is readable");
    let request = messages.find(|message| message.values("kraft.key").any(|key| key == "java-none-gone"));
    let request = request.expect("the tombstone is produced");
    let topics = Vec::from_iter(request.values("kraft.topic").map(ToString::to_string));
    assert_eq!(request.values("kraft.topic").next().expect("it has topics"), topic);
    expect_test::expect!["orders, payments"].assert_eq(&topics.join(", "));
    assert!(request.values("kraft.record.value_length").any(|length| length == -1));
}

/// In PDML, `value` has the bytes that an item covers, which *Show Packet Bytes* shows.
#[test]
fn a_key_covers_only_its_payload() {
    let pdml = run(SHOP, &["-Y", r#"kraft.key == "java-none-gone""#, "-Tpdml"]);
    let lines = Vec::from_iter(pdml.lines());
    let key = lines.iter().position(|line| line.contains("\"Key: java-none-gone\""));
    let key = key.expect("the key has an item");
    assert!(
        lines[key].contains(r#"value="6a6176612d6e6f6e652d676f6e65""#),
        "{}",
        lines[key]
    );
    assert!(
        lines[key - 1].contains(r#""Key Length: 14" size="1""#),
        "{}",
        lines[key - 1]
    );
}

#[test]
fn a_header_is_a_subtree_with_its_own_tagged_fields() {
    let options = ["-Y", "frame.number == 107", "-O", "kraft"];
    let tree = run("captures/faults/problem-old-broker.pcap", &options);
    let header = "\n    Request Header: BrokerRegistration v3, correlation ID 0, client ID 2\n        API Key: ";
    assert!(tree.contains(header), "{tree}");
    assert_eq!(tree.matches("\n    Tagged Fields: ").count(), 1, "{tree}");
}
