//! A capture in which all strings have the same value.

use kraft_protocol::schema::{APIS, Api, FieldContent, FieldSpec, FieldType, METADATA_RECORDS, header};
use kraft_protocol::util::Direction;

use super::batches;
use super::capture_writer::{CaptureWriter, End};
use super::encoder::{encode_message, varint};

/// A capture with a request and a response of each API in its oldest and newest version, and the metadata log. Every
/// string is `name`, and every error code is `error`.
pub fn capture(name: &str, error: i16) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let api_versions = APIS
        .iter()
        .flat_map(|api| [(api, api.versions().first), (api, api.versions().last)]);
    for (port, (api, version)) in (1024..).zip(api_versions) {
        let mut connection = writer.open(port, 9093);
        for (end, direction) in [(End::Client, Direction::Request), (End::Server, Direction::Response)] {
            writer.send(&mut connection, end, &message(api, direction, version, name, error));
        }
    }
    writer.finish()
}

fn message(api: &'static Api, direction: Direction, version: i16, name: &str, error: i16) -> Vec<u8> {
    let (header, header_version) = header::spec_and_version(direction, api.request.key, version);
    let choose = |field: &'static FieldSpec| match (field.name, field.kind) {
        ("RequestApiKey", _) => Some(api.request.key.to_be_bytes().to_vec()),
        ("RequestApiVersion", _) => Some(version.to_be_bytes().to_vec()),
        ("ErrorCode", FieldType::Int16) => Some(error.to_be_bytes().to_vec()),
        ("AuthBytes", _) => Some(format!("\0{name}\0hunter2").into_bytes()),
        // Only the records of a snapshot belong to the metadata log.
        (_, FieldType::Records) if api.name == "FetchSnapshot" => Some(metadata_log(name)),
        (_, FieldType::Records) => Some(batches::batch(
            0,
            0,
            &[batches::keyed_record(name.as_bytes(), name.as_bytes())],
        )),
        _ if api.name == "FetchSnapshot" && field.content == FieldContent::TopicName => {
            Some(batches::METADATA_TOPIC.into())
        }
        _ => value(field, name),
    };
    let body = encode_message(api.message(direction), version, &choose, b"");
    let bytes = [encode_message(header, header_version, &choose, b""), body].concat();
    [&(bytes.len() as u32).to_be_bytes()[..], &bytes].concat()
}

fn value(field: &FieldSpec, name: &str) -> Option<Vec<u8>> {
    match field.kind {
        FieldType::String => Some(name.into()),
        FieldType::Uuid => Some(vec![7; 16]),
        FieldType::Bool => Some(vec![1]),
        _ => None,
    }
}

/// A batch with one metadata record of each type.
fn metadata_log(name: &str) -> Vec<u8> {
    let records = METADATA_RECORDS.iter().flatten().map(|record| {
        let fields = encode_message(record, record.versions.last, &|field| value(field, name), b"");
        batches::record(
            0,
            &[
                varint(1),
                varint(record.key as u32),
                varint(record.versions.last as u32),
                fields,
            ]
            .concat(),
        )
    });
    batches::batch(0, 0, &records.collect::<Vec<_>>())
}
