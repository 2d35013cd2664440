//! End-to-end tests of record keys and values: schema IDs, text fields, and the bytes passed to subdissectors.

use std::path::Path;

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, RequestHeader};
use kafka_protocol::protocol::{Encodable, StrBytes};
use kraft_testing::batches::{batch, batch_with_payload, keyed_record, record};
use kraft_testing::bombs::Framing;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce;

use crate::harness::tshark::tshark;

/// Two records in each of the topics text, json, avro (schema 1), proto (2), jsonschema (3) and guid (the id is in a header).
const FORMATS: &str = "captures/healthy/payload-formats.pcap";
/// kcat reads `__consumer_offsets` and `__transaction_state`.
const INTERNAL: &str = "captures/healthy/payload-internal-topics.pcap";

/// Returns the values of a field in the messages that match a filter.
fn values(file: &str, filter: &str, field: &str, options: &[&str]) -> Vec<String> {
    let arguments = [
        "-r",
        file,
        "-Y",
        filter,
        "-T",
        "fields",
        "-E",
        "aggregator=|",
        "-e",
        field,
    ];
    let shown = tshark().run(&[&arguments, options].concat());
    shown
        .split(['\n', '|'])
        .filter(|value| !value.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Returns the values of a field in the Produce requests to a topic of [`FORMATS`].
fn produced_values(topic: &str, field: &str, options: &[&str]) -> Vec<String> {
    let filter = format!("kraft.api_key == 0 and kraft.topic == \"{topic}\"");
    values(&tshark().readable_copy(Path::new(FORMATS)), &filter, field, options)
}

/// Writes a capture in which one record is produced to each topic, and returns its path.
pub(super) fn produce_capture(name: &str, topics: &[&'static str], key: &[u8], value: &[u8]) -> String {
    let records = batch(0, 0, &[keyed_record(key, value)]);
    let partition = PartitionProduceData::default().with_records(Some(records.into()));
    let header = RequestHeader::default().with_request_api_version(7);
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9093);
    for topic in topics {
        let topic = TopicProduceData::default().with_name(StrBytes::from(*topic).into());
        let request =
            ProduceRequest::default().with_topic_data(vec![topic.with_partition_data(vec![partition.clone()])]);
        let mut message = Vec::new();
        header
            .encode(&mut message, 1)
            .and_then(|()| request.encode(&mut message, 7))
            .expect("the request should encode");
        writer.send(
            &mut connection,
            End::Client,
            &[&(message.len() as u32).to_be_bytes()[..], &message].concat(),
        );
    }
    tshark().write(name, &writer.finish())
}

/// Writes a capture with one Produce request that has these values, and returns its path.
pub(super) fn produce_values(name: &str, values: &[&[u8]]) -> String {
    let records: Vec<Vec<u8>> = (0..).zip(values).map(|(delta, value)| record(delta, value)).collect();
    let request = produce::request_with_batches(9, 1, "shop", batch(0, 0, &records));
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for segment in request.chunks(30_000) {
        writer.send(&mut connection, End::Client, segment);
    }
    tshark().write(name, &writer.finish())
}

/// The number of JSON documents in the packet details, in which nothing may be malformed.
fn json_documents(file: &str) -> usize {
    let tree = tshark().run(&["-r", file, "-V"]);
    for failure in ["Malformed", "Dissector bug", "Line-based text"] {
        assert!(!tree.contains(failure), "{file}: {failure}");
    }
    tree.matches("JavaScript Object Notation").count()
}

#[test]
fn json_needs_no_decode_as_unless_it_is_turned_off() {
    for topic in ["json", "jsonschema"] {
        let strings = |options: &[&str]| produced_values(topic, "json.value.string", options);
        assert_eq!(strings(&[])[..3], ["green tea", "a", "b"], "{topic}");
        assert!(strings(&["--disable-protocol", "json"]).is_empty());
        assert!(strings(&["-d", &format!("kraft.topic=={topic},data")]).is_empty());
    }
}

#[test]
fn only_valid_json_within_the_limits_of_its_dissector_is_given_to_it() {
    let nested = |depth: usize| format!("{}1{}", r#"{"a":1,"b":"#.repeat(depth), "}".repeat(depth));
    let too_deep = nested(13);
    let long_paths = format!(r#"{{"{}":[{}1]}}"#, "k".repeat(50_000), "1,".repeat(20_000));
    let escapes = format!(r#"["{}"]"#, r"\n".repeat(150_000));
    let rejected: [&[u8]; 8] = [
        escapes.as_bytes(),
        b"{a}",
        b"[1,]",
        b"{} x",
        b"[\"\xff\"]",
        b"42",
        too_deep.as_bytes(),
        long_paths.as_bytes(),
    ];
    assert_eq!(json_documents(&produce_values("json-rejected.pcap", &rejected)), 0);
    assert_eq!(
        json_documents(&produce_values("json-deep.pcap", &[nested(12).as_bytes()])),
        1
    );
}

#[test]
fn the_messages_of_a_frame_share_the_room_for_json_and_a_filter_warns_of_the_rest() {
    let numbers: Vec<u32> = (0..30_000).map(|number| number % 1000).collect();
    let compressed = Framing::Gzip.compress(&record(0, format!("{numbers:?}").as_bytes()));
    let request = |id| produce::request_with_batches(9, id, "shop", batch_with_payload(0, 1, 1, &compressed));
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    writer.send(&mut connection, End::Client, &[request(1), request(2)].concat());
    writer.send(&mut connection, End::Client, &request(3));
    let file = tshark().write("json-frame.pcap", &writer.finish());
    let (tree, stderr) = tshark().output(&["-r", &file, "-V", "-Y", "json"]);
    assert_eq!(tree.matches("JavaScript Object Notation").count(), 2);
    assert!(!tree.contains("Malformed") && !tree.contains("Dissector bug"));
    assert_eq!(tree.matches("not shown as JSON").count(), 1);
    assert!(stderr.contains("Frame 4 has more Kafka records or fields"), "{stderr}");
}

#[test]
fn tshark_only_shows_a_large_value_as_json_if_that_is_named() {
    let document = |length: usize| format!(r#"{{"a":"{}"}}"#, "b".repeat(length - 8));
    let values = [document(64 << 10), document((64 << 10) + 1)];
    let file = produce_values("json-large.pcap", &values.each_ref().map(String::as_bytes));
    let run = |options: &[&str]| tshark().run(&[&["-r", &file], options].concat());
    let documents = |options: &[&str]| run(options).matches("JavaScript Object Notation").count();
    assert_eq!(documents(&["-V"]), 1);
    assert_eq!(run(&["-V"]).matches("only shown as JSON with -O kraft,json").count(), 1);
    assert_eq!(documents(&["-O", "kraft,json"]), 2);
    assert_eq!(documents(&["-V", "-Y", "json.key"]), 2);
    assert_eq!(
        documents(&["-V", "-o", r#"gui.column.format:"Key","%Cus:json.key""#]),
        2
    );
    assert_eq!(run(&["-Tek", "-e", "json.key"]).matches(r#""a""#).count(), 2);
    assert!(
        run(&["-Tek"]).contains(&"62:".repeat((64 << 10) - 8)),
        "the value itself stays whole"
    );
}

#[test]
fn the_format_ek_only_has_the_members_of_a_value_with_many_if_json_is_named() {
    let arrays = [500, 2000].map(|count| format!("{:?}", vec![true; count]));
    let file = produce_values("json-ek.pcap", &arrays.each_ref().map(String::as_bytes));
    let count = |options: &[&str]| {
        let output = tshark().run(&[&["-r", &file, "-Y", "kraft"], options].concat());
        output.matches("/[]:true").count()
    };
    assert_eq!(count(&["-Tek"]), 500);
    assert_eq!(count(&["-Tek", "-O", "kraft,json"]), 2500);
    assert_eq!(count(&["-Tjson"]), 2500);
}

/// epan allows 500 layers in a frame.
#[test]
fn a_message_may_have_more_json_values_than_a_frame_has_layers() {
    let file = produce_values("json-many.pcap", &[&br#"{"a":1}"#[..]; 600]);
    assert_eq!(json_documents(&file), 600);
}

#[test]
fn a_column_has_a_key_as_text_while_the_field_has_its_bytes() {
    let file = produce_capture("column.pcap", &["notes"], "grün".as_bytes(), b"\x1b\xff");
    let columns = r#"gui.column.format:"Key","%Cus:kraft.record.key","Value","%Cus:kraft.record.value""#;
    let row = tshark().run(&["-r", &file, "-Y", "kraft", "-Ttabs", "-o", columns]);
    assert_eq!(row, "\"grün\"\t1bff\n");
    assert_eq!(values(&file, "kraft", "kraft.record.key", &[]), ["6772c3bc6e"]);
}

#[test]
fn values_of_real_serializers_have_their_schema_ids() {
    let file = tshark().readable_copy(Path::new(FORMATS));
    let ids = values(
        &file,
        "kraft.record.value.schema_id",
        "kraft.record.value.schema_id",
        &[],
    );
    assert_eq!(ids.concat(), "123123332211", "six are produced and six are consumed");
    assert_eq!(
        values(&file, "kraft.record.value.schema_id == 2", "frame.number", &[]),
        ["87", "141", "253"]
    );
}

#[test]
fn internal_topics_have_no_schema_ids() {
    let file = tshark().readable_copy(Path::new(INTERNAL));
    let any = "kraft.record.key.schema_id or kraft.record.value.schema_id";
    assert!(values(&file, "kraft", "kraft.record.key", &[]).len() > 50);
    assert_eq!(tshark().run(&["-r", &file, "-Y", any]), "");

    let topics = ["__consumer_offsets", "__debezium-heartbeat.db"];
    let file = produce_capture("internal.pcap", &topics, b"\0\0\0\0\x07\x02k", b"\0\0\0\0\x08client");
    assert_eq!(values(&file, any, "kraft.topic", &[]), topics[1..]);
    assert_eq!(values(&file, "kraft", "kraft.record.key.schema_id", &[]), ["7"]);
    assert_eq!(
        tshark()
            .run(&["-r", &file, "-Y", "kraft.record.value.schema_id == 8"])
            .lines()
            .count(),
        1
    );
}

#[test]
fn json_and_protobuf_start_after_the_prefix() {
    for topic in ["json", "jsonschema"] {
        let strings = produced_values(
            topic,
            "json.value.string",
            &["-d", &format!("kraft.topic=={topic},json")],
        );
        assert_eq!(strings[..3], ["green tea", "a", "b"], "{topic}");
    }
    let numbers = produced_values("proto", "protobuf.field.number", &["-d", "kraft.topic==proto,protobuf"]);
    assert_eq!(numbers.concat(), "1234412344");
}

#[test]
fn other_dissectors_get_the_prefix() {
    let data = produced_values("jsonschema", "data.data", &["-d", "kraft.topic==jsonschema,data"]);
    assert!(data[0].starts_with("00000000037b"), "{data:?}");
}

#[test]
fn keys_values_and_headers_can_be_printed_as_text() {
    assert_eq!(produced_values("avro", "kraft.record.key.text", &[]), ["k0", "k1"]);
    assert!(produced_values("avro", "kraft.record_header.value.text", &[])[0].starts_with("00-4bf92f35"));
    assert_eq!(produced_values("avro", "kraft.record.value.text", &[]), [""; 0]);
    let json = r#"{"id":4711,"item":"green tea","price":3.5,"tags":["a","b"]}"#;
    assert_eq!(produced_values("jsonschema", "kraft.record.value.text", &[])[0], json);
}

#[test]
fn a_text_is_whole_and_cannot_control_a_terminal() {
    let long = "grün ".repeat(200) + "end";
    let file = produce_capture(
        "text.pcap",
        &["notes"],
        &[long.as_bytes(), b"\x1b[31m"].concat(),
        long.as_bytes(),
    );
    assert_eq!(
        values(
            &file,
            "kraft.record.value.text contains \"end\"",
            "kraft.record.value.text",
            &[]
        ),
        [long]
    );
    assert_eq!(values(&file, "kraft", "kraft.record.key.text", &[]), [""; 0]);
}
