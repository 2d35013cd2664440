//! Tests that the passwords and the session key of Kafka Connect are not shown, and that other records are.

use data_encoding::HEXLOWER;
use kraft::internals::schema::messages::{REQUEST_HEADER, RESPONSE_HEADER};
use kraft::internals::schema::{APIS, Direction, FieldSpec, FieldType, header};

use crate::support::batches::{batch, batch_with_payload, keyed_record};
use crate::support::bombs::Framing;
use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::encoder::encode_message;
use crate::support::tshark::tshark;

const SECRET: &str = "hunter2";

/// Keys and values, as workers write them. The last one is from a worker that writes schemas.
const OF_CONNECT: [(&str, &str); 4] = [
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

const ORDINARY: [(&str, &str); 5] = [
    ("commit-db", r#"{"tasks":2}"#),
    ("connector-7", r#"{"plug":"USB-C"}"#),
    ("task-17", r#"{"properties":{"due":"today"}}"#),
    ("order-1", r#"{"properties":{"color":"red"}}"#),
    ("session-key", "none"),
];

/// Produce, Fetch and ShareFetch, each with a version.
const APIS_WITH_RECORDS: [(i16, i16); 3] = [(0, 9), (1, 12), (78, 1)];
/// The fields for all bytes of their records.
const BYTES: [&str; 2] = ["kraft.partition_produce_data.records", "kraft.partition.records"];

#[test]
fn the_secrets_of_connect_are_not_shown() {
    let mut calls = Vec::new();
    for (key, value) in OF_CONNECT {
        for records in forms(key, value) {
            calls.extend(APIS_WITH_RECORDS.map(|api| call(api, &records)));
        }
        let [request, response] = call(APIS_WITH_RECORDS[0], &forms(key, value)[0]);
        let of_unknown_version = [&request[..2], &[0, 99], &request[4..]].concat();
        calls.push([of_unknown_version, response.clone()]);
        calls.push([request[..request.len() - 16].to_vec(), response]);
    }
    let file = tshark().write("connect.pcap", &capture(&calls));
    let tree = tshark().run(&["-r", &file, "-O", "kraft"]);
    assert!(
        tree.contains("Key: task-db-0\n") && tree.contains("Value: 60 bytes, not shown\n"),
        "{tree}"
    );
    assert!(!tree.contains(SECRET), "{tree}");
    let others = [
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
    // One at a time, because what is decoded depends on the fields that are asked for.
    for field in others
        .map(|name| format!("kraft.{name}"))
        .iter()
        .map(String::as_str)
        .chain(BYTES)
    {
        let filter = format!("{field} contains \"{SECRET}\"");
        assert_eq!(tshark().run(&["-r", &file, "-Y", &filter]), "", "{filter}");
    }
}

#[test]
fn records_that_only_resemble_those_of_connect_are_shown() {
    let records = batch(
        0,
        0,
        &ORDINARY.map(|(key, value)| keyed_record(key.as_bytes(), value.as_bytes())),
    );
    let file = tshark().write(
        "not-connect.pcap",
        &capture(&APIS_WITH_RECORDS.map(|api| call(api, &records))),
    );
    let tree = tshark().run(&["-r", &file, "-O", "kraft"]);
    for (_, value) in ORDINARY {
        assert_eq!(
            tree.matches(&format!("Value: {value}\n")).count(),
            APIS_WITH_RECORDS.len(),
            "{value}: {tree}"
        );
    }
    let bytes = tshark().run(&["-r", &file, "-T", "fields", "-e", BYTES[0], "-e", BYTES[1]]);
    assert_eq!(
        bytes.matches(&HEXLOWER.encode(&records)).count(),
        APIS_WITH_RECORDS.len(),
        "{bytes}"
    );
}

/// A record in all formats and codecs, whole, cut and damaged.
fn forms(key: &str, value: &str) -> Vec<Vec<u8>> {
    const MAGIC: usize = 16;
    let record = keyed_record(key.as_bytes(), value.as_bytes());
    let plain = batch_with_payload(0, 0, 1, &record);
    let old = message_set(0, key.as_bytes(), value.as_bytes());
    let mut whole = vec![plain.clone(), message_set(1, b"", &Framing::Gzip.compress(&old)), old];
    for form in [Framing::Gzip, Framing::SnappyJava, Framing::Lz4, Framing::Zstd] {
        whole.push(batch_with_payload(
            0,
            form.codec_id().into(),
            1,
            &form.compress(&record),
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

/// A message of magic 0, without a right checksum.
fn message_set(codec: u8, key: &[u8], value: &[u8]) -> Vec<u8> {
    [
        &[0; 8][..],
        &sized(&[&[0, 0, 0, 0, 0, codec][..], &sized(key), &sized(value)].concat()),
    ]
    .concat()
}

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat()
}

/// A request and its response, without their sizes. One of them has these records.
fn call((key, version): (i16, i16), records: &[u8]) -> [Vec<u8>; 2] {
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
    headers.map(|(direction, header, of_header)| {
        let body = encode_message(APIS[key as usize].message(direction), version, &choose, b"");
        [encode_message(header, of_header, &choose, b""), body].concat()
    })
}

fn capture(calls: &[[Vec<u8>; 2]]) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    for (port, [request, response]) in (1024..).zip(calls) {
        let mut connection = writer.open(port, 9093);
        writer.send(&mut connection, End::Client, &sized(request));
        writer.send(&mut connection, End::Server, &sized(response));
    }
    writer.finish()
}
