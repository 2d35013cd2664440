//! End-to-end tests: other dissectors can decode the keys and values of records, selected with Decode As or Lua.

use std::collections::BTreeSet;
use std::path::Path;

use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce;

use crate::harness::tshark::tshark;

/// A producer and a consumer with one topic per codec. The records contain JSON, text and binary data.
const CODECS: &str = "captures/versions/codecs-kafka-4.4.pcap";

/// The protocol column and the lines of text in each frame for which the dissector of plain text was called.
fn lines_of_text(arguments: &[&str]) -> Vec<String> {
    let capture = tshark().readable_copy(Path::new(CODECS));
    let options = ["-r", &capture, "-Y", "data-text-lines and not json"];
    let fields = ["-Tfields", "-e_ws.col.Protocol", "-etext"];
    let printed = tshark().run(&[&options, &fields[..], arguments].concat());
    printed.lines().map(str::to_owned).collect()
}

/// The values are JSON, so this also shows that the user's choice takes precedence.
#[test]
fn decode_as_works_for_the_messages_of_a_topic() {
    let with_records = |topic: &str| {
        let records = kraft::Reader::new().file(CODECS).topic(topic).records();
        BTreeSet::from_iter(records.expect("a capture").map(|record| record.frame)).len()
    };
    assert_eq!(lines_of_text(&[]), Vec::<String>::new());
    for topic in ["codec-none", "codec-gzip", "codec-snappy", "codec-lz4", "codec-zstd"] {
        let lines = lines_of_text(&["-d", &format!("kraft.topic=={topic},data-text-lines")]);
        assert_eq!(lines.len(), with_records(topic), "{topic}: {lines:?}");
        let has_order = |line: &String| line.starts_with("KRaft\t") && line.contains(r#"{"order":"#);
        assert!(lines.iter().all(has_order), "{topic}: {lines:?}");
    }
    let of_another_topic = lines_of_text(&["-d", "kraft.topic==another,data-text-lines"]);
    assert_eq!(of_another_topic, Vec::<String>::new());
}

#[test]
fn the_second_pass_shows_the_same() {
    let once = lines_of_text(&["-d", "kraft.topic==codec-zstd,data-text-lines"]);
    assert_eq!(
        lines_of_text(&["-2", "-d", "kraft.topic==codec-zstd,data-text-lines"]),
        once
    );
}

/// The value of a record is decoded as a Produce request, whose own value goes to the same subdissector. After that
/// inner call, the columns must still be protected.
#[test]
fn a_nested_subdissector_does_not_make_the_columns_writable() {
    let inner: String = produce::request(9, 2, "inner", 1)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    let script = format!(
        r#"
        local nest = Proto("nest", "Nest")
        function nest.dissector(tvb, pinfo, tree)
            if tvb:len() > 1 then
                Dissector.get("kraft_tls"):call(ByteArray.new("{inner}"):tvb("Inner"), pinfo, tree)
                pinfo.cols.info:set("overwritten")
            end
        end
        DissectorTable.get("kraft.topic"):add("orders", nest)
        "#
    );
    let script = format!("lua_script:{}", tshark().write("nest.lua", script.as_bytes()));
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    writer.send(&mut connection, End::Client, &produce::request(9, 1, "outer", 2));
    let file = tshark().write("nest.pcap", &writer.finish());

    let fields = ["-T", "fields", "-e", "kraft.client_id", "-e", "_ws.col.Info"];
    let line = tshark().run(&[&["-X", &script, "-r", &file, "-Y", "kraft"], &fields[..]].concat());
    assert!(line.starts_with("outer,inner\tProduce v9 Request"), "{line}");
}

#[test]
fn lua_dissectors_can_decode_keys_and_values() {
    let script = r#"
        local told = Proto("told", "Told")
        local value = ProtoField.string("told.value", "Value")
        told.fields = { value }
        function told.dissector(tvb, pinfo, tree)
            tree:add(value, tvb(), tvb:raw())
            tvb(0, tvb:len() + 1)
        end
        DissectorTable.get("kraft.topic.key"):add("codec-lz4", told)
    "#;
    let script = tshark().write("topics.lua", script.as_bytes());
    let capture = tshark().readable_copy(Path::new(CODECS));
    let arguments = [
        "-X",
        &format!("lua_script:{script}"),
        "-r",
        &capture,
        "-Y",
        "told.value",
        "-T",
        "fields",
    ];
    let shown = tshark().run(&[&arguments[..], &["-e", "told.value", "-e", "kraft.record.offset_delta"]].concat());
    // The Lua dissector fails on every key, but still gets all keys, and the message is complete. One key is not text.
    let first = shown.lines().next().expect("a message should match");
    assert!(
        first.starts_with("order-0,note-0,order-0,") && first.ends_with("\t0,1,2,3,4"),
        "{shown}"
    );
    assert_eq!(
        shown.lines().count(),
        4,
        "three that were produced and one that was fetched: {shown}"
    );
}

#[test]
fn the_info_column_names_topics_whose_messages_have_only_ids() {
    let capture = tshark().readable_copy(Path::new(CODECS));
    let shown = tshark().run(&[
        "-r",
        &capture,
        "-Y",
        "kraft.api_key in {0, 1}",
        "-T",
        "fields",
        "-e",
        "_ws.col.Info",
    ]);
    assert!(
        shown.starts_with("Produce v13 Request, codec-none-0, 5 records, 355 bytes, acks all\n"),
        "{shown}"
    );
    assert!(shown.contains("\nFetch v18 Response, codec-zstd-0, "), "{shown}");
}

#[test]
fn text_is_shown_as_text_and_stays_bytes_for_filters() {
    let capture = tshark().readable_copy(Path::new(CODECS));
    let shown = tshark().run(&["-r", &capture, "-O", "kraft", "-Y", "kraft.record.key == \"order-1\""]);
    assert!(shown.contains("Record Header: trace = trace-1\n"), "{shown}");
    assert!(
        shown.contains("Key: order-1\n") && shown.contains("Value: {\"order\":"),
        "{shown}"
    );
}

#[test]
fn batches_and_records_of_the_metadata_log_have_descriptive_labels() {
    let capture = tshark().readable_copy(Path::new("captures/versions/log-kafka-4.4.pcap"));
    let shown = tshark().run(&["-r", &capture, "-O", "kraft", "-Y", "kraft.record_batch"]);
    for label in [
        "Fetch v18 Response, __cluster_metadata-0 from 9: 5 records (Topic, Config, 3 Partition)\n",
        "Record Batch: offset 0, 1 record (LEADER_CHANGE)\n",
        "Record Batch: offsets 9 to 13, 5 records (Topic, Config, 3 Partition)\n",
        "Record: offset 0, LEADER_CHANGE, leader 3000, voters [3000]\n",
        "Record: offset 47, KRAFT_VOTERS, voters [3000]\n",
        " RegisterBrokerRecord: broker 2, epoch 4, incarnation bKWbaRYXSGaz1cs95fvFvw, fenced\n",
        " FeatureLevelRecord: metadata.version 14 (3.6-IV2)\n",
        " PartitionRecord: orders-0, leader 1 in epoch 0, replicas [1, 2], isr [1, 2]\n",
        " ClientQuotaRecord: user alice, consumer_byte_rate = 2097152\n",
        " AccessControlEntryRecord: ALLOW User:alice WRITE on TOPIC LITERAL orders from *\n",
        " UserScramCredentialRecord: user alice, SCRAM-SHA-256\n",
    ] {
        assert!(shown.contains(label), "{label}");
    }
}
