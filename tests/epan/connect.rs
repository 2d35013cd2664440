//! Tests that the passwords and the session key of Kafka Connect are not shown, and that other records are.

use data_encoding::HEXLOWER;
use kraft_protocol::schema::messages::{REQUEST_HEADER, RESPONSE_HEADER};
use kraft_protocol::schema::{APIS, FieldSpec, FieldType, header};
use kraft_protocol::util::Direction;
use kraft_testing::batches::{batch, batch_with_payload, keyed_record};
use kraft_testing::bombs::Framing;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::encoder::encode_message;
use kraft_testing::wire::with_size_prefix;

use crate::harness::tshark::tshark;

const SECRET: &str = "hunter2";

/// Keys and values as Connect workers produce them. The last one is from a worker with schemas enabled.
const CONNECT_RECORDS: [(&str, &str); 4] = [
    (
        "connector-db",
        r#"{"properties":{"connection.password":"hunter2","name":"db"}}"#,
    ),
    (
        "task-db-0",
        r#"{"properties":{"connection.url":"postgres://app:hunter2@db","name":"db"}}"#,
    ),
    (
        "session-key",
        r#"{"key":"hunter2","algorithm":"HmacSHA256","creation-timestamp":1}"#,
    ),
    (
        "connector-old",
        r#"{"schema":{"type":"struct"},"payload":{"properties":{"token":"hunter2","name":"old"}}}"#,
    ),
];

const ORDINARY_RECORDS: [(&str, &str); 5] = [
    ("commit-db", r#"{"tasks":2}"#),
    ("connector-7", r#"{"plug":"USB-C"}"#),
    ("task-17", r#"{"properties":{"due":"today"}}"#),
    ("order-1", r#"{"properties":{"color":"red"}}"#),
    ("session-key", "none"),
];

/// API key and version of Produce, Fetch and ShareFetch.
const APIS_WITH_RECORDS: [(i16, i16); 3] = [(0, 9), (1, 12), (78, 1)];
/// The fields that hold the raw record batches of these APIs.
const RECORDS_FIELDS: [&str; 2] = ["kraft.partition_produce_data.records", "kraft.partition.records"];

#[test]
fn the_secrets_of_connect_are_not_shown() {
    let mut exchanges = Vec::new();
    for (key, value) in CONNECT_RECORDS {
        for records in encodings(key, value) {
            exchanges.extend(APIS_WITH_RECORDS.map(|api| encode_exchange(api, &records)));
        }
        let [request, response] = encode_exchange(APIS_WITH_RECORDS[0], &encodings(key, value)[0]);
        let unknown_version = [&request[..2], &[0, 99], &request[4..]].concat();
        exchanges.push([unknown_version, response.clone()]);
        exchanges.push([request[..request.len() - 16].to_vec(), response]);
    }
    let file = tshark().write("connect.pcap", &capture(&exchanges));
    let tree = tshark().run(&["-r", &file, "-O", "kraft"]);
    assert!(
        tree.contains("Key: task-db-0\n") && tree.contains("Value: 60 bytes, not shown\n"),
        "{tree}"
    );
    assert!(!tree.contains(SECRET), "{tree}");
    let (objects, _) = super::objects::export(&file, "objects-connect", "-q");
    assert!(objects.values().all(Vec::is_empty), "{objects:?}");
    let record_fields = [
        "key",
        "value",
        "record.key",
        "record.key.text",
        "record.value",
        "record.value.text",
        "record_set.value",
        "record_set.rest",
        "record_batch.rest",
        "record_batch.compressed",
        "undecoded",
    ];
    // Filter on one field at a time, because what is decoded depends on the referenced fields.
    let record_fields = record_fields.map(|name| format!("kraft.{name}"));
    for field in record_fields.iter().map(String::as_str).chain(RECORDS_FIELDS).chain([
        "kafka.message_key",
        "kafka.message_value",
        "json.value.string",
    ]) {
        let filter = format!("{field} contains \"{SECRET}\"");
        assert_eq!(tshark().run(&["-r", &file, "-Y", &filter]), "", "{filter}");
    }
}

#[test]
fn records_that_only_resemble_those_of_connect_are_shown() {
    let records = batch(
        0,
        0,
        &ORDINARY_RECORDS.map(|(key, value)| keyed_record(key.as_bytes(), value.as_bytes())),
    );
    let file = tshark().write(
        "not-connect.pcap",
        &capture(&APIS_WITH_RECORDS.map(|api| encode_exchange(api, &records))),
    );
    let tree = tshark().run(&["-r", &file, "-O", "kraft"]);
    for (_, value) in ORDINARY_RECORDS {
        assert_eq!(
            tree.matches(&format!("Value: {value}\n")).count(),
            APIS_WITH_RECORDS.len(),
            "{value}: {tree}"
        );
    }
    let bytes = tshark().run(&[
        "-r",
        &file,
        "-T",
        "fields",
        "-e",
        RECORDS_FIELDS[0],
        "-e",
        RECORDS_FIELDS[1],
    ]);
    assert_eq!(
        bytes.matches(&HEXLOWER.encode(&records)).count(),
        APIS_WITH_RECORDS.len(),
        "{bytes}"
    );
}

/// Encodes a record in every format and codec: complete, truncated and corrupt.
fn encodings(key: &str, value: &str) -> Vec<Vec<u8>> {
    const MAGIC: usize = 16;
    let record = keyed_record(key.as_bytes(), value.as_bytes());
    let plain = batch_with_payload(0, 0, 1, &record);
    let old = message_set(0, key.as_bytes(), value.as_bytes());
    let mut whole = vec![plain.clone(), message_set(1, b"", &Framing::Gzip.compress(&old)), old];
    for framing in [Framing::Gzip, Framing::SnappyJava, Framing::Lz4, Framing::Zstd] {
        whole.push(batch_with_payload(
            0,
            framing.codec_id().into(),
            1,
            &framing.compress(&record),
        ));
    }
    let cut: Vec<Vec<u8>> = whole.iter().map(|bytes| bytes[..bytes.len() - 10].to_vec()).collect();
    let unknown_magic = [&plain[..MAGIC], &[3], &plain[MAGIC + 1..]].concat();
    let long_key = batch_with_payload(0, 0, 1, &keyed_record([key, value].concat().as_bytes(), b""));
    [
        whole,
        cut,
        vec![unknown_magic, long_key, batch_with_payload(0, 7, 1, &record)],
    ]
    .concat()
}

/// Encodes a message set with one message of magic 0. Its CRC is not valid.
fn message_set(codec: u8, key: &[u8], value: &[u8]) -> Vec<u8> {
    [
        &[0; 8][..],
        &with_size_prefix(
            [
                &[0, 0, 0, 0, 0, codec][..],
                &with_size_prefix(key),
                &with_size_prefix(value),
            ]
            .concat(),
        ),
    ]
    .concat()
}

/// Encodes a request and its response without size prefixes. Whichever has a records field contains `records`.
fn encode_exchange((key, version): (i16, i16), records: &[u8]) -> [Vec<u8>; 2] {
    let choose = |field: &'static FieldSpec| match field.name {
        "RequestApiKey" => Some(key.to_be_bytes().to_vec()),
        "RequestApiVersion" => Some(version.to_be_bytes().to_vec()),
        _ => matches!(field.kind, FieldType::Records).then(|| records.to_vec()),
    };
    let headers = [
        (
            Direction::Request,
            &REQUEST_HEADER,
            header::request_version(key, version),
        ),
        (
            Direction::Response,
            &RESPONSE_HEADER,
            header::response_version(key, version),
        ),
    ];
    headers.map(|(direction, header, header_version)| {
        let body = encode_message(APIS[key as usize].message(direction), version, &choose, b"");
        [encode_message(header, header_version, &choose, b""), body].concat()
    })
}

fn capture(exchanges: &[[Vec<u8>; 2]]) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    for (port, [request, response]) in (1024..).zip(exchanges) {
        let mut connection = writer.open(port, 9093);
        writer.send(&mut connection, End::Client, &with_size_prefix(request));
        writer.send(&mut connection, End::Server, &with_size_prefix(response));
    }
    writer.finish()
}
