//! Tests that no text from the wire can control a terminal, forge a line or reverse one.

use kraft::internals::schema::messages::{REQUEST_HEADER, RESPONSE_HEADER};
use kraft::internals::schema::{APIS, Api, Direction, Field, Holds, Kind, METADATA_RECORDS, header};

use crate::support::batches;
use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::encoder::{encoded, varint};
use crate::support::tshark::{statistics, tshark};

/// A name with control characters, and one with others only. A user cannot have the first one.
const NAMES: [&str; 2] = ["a\x1b[2J\r\nFORGED\u{9b}\u{85}", "a\u{2028}FORGED\u{2029}\u{202e}\u{2066}\u{200f}"];

#[test]
fn no_name_can_forge_or_reverse_a_line() {
    let tables = statistics();
    let tables: Vec<&str> = tables.iter().map(String::as_str).collect();
    for name in NAMES {
        let file = tshark().write("odd-names.pcap", &capture(name));
        let text = tshark().run(&[&["-r", &file, "-P", "-O", "kraft", "-z", "expert"], &tables[..]].concat());
        for item in ["[Topic: a", "Client ID: a", "[Group ID: a", "Key: a", " removed"] {
            assert!(text.contains(item), "no {item}");
        }
        let is_odd = |c: char| (c.is_control() && c != '\t') || (!c.is_ascii() && name.contains(c));
        let odd = text.split('\n').find(|line| line.contains(is_odd) || line.starts_with("FORGED"));
        assert_eq!(odd, None);
    }
}

#[test]
fn filters_get_names_as_they_are() {
    let file = tshark().write("exact-names.pcap", &capture(NAMES[1]));
    for field in ["kraft.topic.name", "kraft.client_id", "kraft.group_id", "kraft.sasl.user"] {
        let text = tshark().run(&["-r", &file, "-Y", field, "-T", "fields", "-e", field]);
        let mut values = text.lines().flat_map(|line| line.split(','));
        let other = values.find(|value| ![NAMES[1], batches::METADATA].contains(value));
        assert!(!text.is_empty() && other.is_none(), "{field}: {other:?}");
    }
}

/// A request and a response of each API in its oldest and newest version, and the metadata log. Every text is this name.
fn capture(name: &str) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let calls = APIS.iter().flat_map(|api| [(api, api.versions().first), (api, api.versions().last)]);
    for (port, (api, version)) in (1024..).zip(calls) {
        let mut connection = writer.open(port, 9093);
        for (end, direction) in [(End::Client, Direction::Request), (End::Server, Direction::Response)] {
            writer.send(&mut connection, end, &message(api, direction, version, name));
        }
    }
    writer.finish()
}

fn message(api: &'static Api, direction: Direction, version: i16, name: &str) -> Vec<u8> {
    let (header, header_version) = match direction {
        Direction::Request => (&REQUEST_HEADER, header::request_version(api.request.key, version)),
        Direction::Response => (&RESPONSE_HEADER, header::response_version(api.request.key, version)),
    };
    let choose = |field: &'static Field| match (field.name, field.kind) {
        ("RequestApiKey", _) => Some(api.request.key.to_be_bytes().to_vec()),
        ("RequestApiVersion", _) => Some(version.to_be_bytes().to_vec()),
        ("AuthBytes", _) => Some(format!("\0{name}\0hunter2").into_bytes()),
        // Only the records of a snapshot belong to the metadata log.
        (_, Kind::Records) if api.name == "FetchSnapshot" => Some(metadata_log(name)),
        (_, Kind::Records) => Some(batches::batch(0, 0, &[batches::keyed(name.as_bytes(), name.as_bytes())])),
        _ if api.name == "FetchSnapshot" && field.holds == Holds::TopicName => Some(batches::METADATA.into()),
        _ => value(field, name),
    };
    let body = encoded(api.message(direction), version, &choose, b"");
    let bytes = [encoded(header, header_version, &choose, b""), body].concat();
    [&(bytes.len() as u32).to_be_bytes()[..], &bytes].concat()
}

fn value(field: &Field, name: &str) -> Option<Vec<u8>> {
    match field.kind {
        Kind::String => Some(name.into()),
        Kind::Uuid => Some(vec![7; 16]),
        Kind::Bool => Some(vec![1]),
        _ => None,
    }
}

/// A record of each type.
fn metadata_log(name: &str) -> Vec<u8> {
    let records = METADATA_RECORDS.iter().flatten().map(|record| {
        let fields = encoded(record, record.versions.last, &|field| value(field, name), b"");
        batches::record(
            0,
            &[varint(1), varint(record.key as u32), varint(record.versions.last as u32), fields].concat(),
        )
    });
    batches::batch(0, 0, &records.collect::<Vec<_>>())
}
