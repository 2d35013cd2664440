//! Keys and values in each framing, with their schemas. The bytes are laid out as the serializers of Confluent 8.1, Apicurio 2.6
//! and 3.1, AWS Glue 1.1 and Avro 1.12 write them.

use std::io::Write;

use flate2::Compression;
use flate2::write::{DeflateEncoder, ZlibEncoder};
use kraft_datum::{Content, Datum, DatumDecoder, DecodedPayload, Payload};
use kraft_protocol::decode::schema_registry::{MessageNumbering, SchemaHeaders};
use serde_json::{Value as Json, json};

use super::avro::{bytes, long, prefixed};
use super::batches::{batch, varint};
use super::sessions::Session;

/// The Avro schema of an order.
pub const AVRO_SCHEMA: &str = r#"{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"id","type":"long"},
    {"name":"customer","type":"string"},{"name":"note","type":["null","string"]},
    {"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}}]}"#;
/// The order 4711 of Ann in Avro.
pub const AVRO_ORDER: &[u8] = b"\xceI\x06Ann\0\x04\x04\xe2";
/// The Protobuf schema of an order, which is its second message, but the first one by name.
pub const PROTOBUF_SCHEMA: &str = "syntax = 'proto3'; package shop; message Refund { string reason = 1; }
    message Order { int64 id = 1; string customer = 2; }";
/// The same order in Protobuf.
pub const PROTOBUF_ORDER: &[u8] = b"\x08\xe7\x24\x12\x03Ann";
/// The same order in JSON.
pub const JSON_ORDER: &[u8] = br#"{"id": 4711, "customer": "Ann"}"#;

/// The files for all [`framed_orders`].
pub const SCHEMA_FILES: [(&str, &str); 6] = [
    ("1.avsc", AVRO_SCHEMA),
    ("2.proto", PROTOBUF_SCHEMA),
    ("3.json", r#"{"type": "object"}"#),
    ("11111111-1111-4111-9111-111111111111.avsc", AVRO_SCHEMA),
    ("22222222-2222-4222-9222-222222222222.proto", PROTOBUF_SCHEMA),
    ("33333333-3333-4333-9333-333333333333.json", r#"{"type": "object"}"#),
];

/// The key, the value and the headers of a record.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// The key.
    pub key: Option<Vec<u8>>,
    /// The value.
    pub value: Vec<u8>,
    /// The names and the values of the headers.
    pub headers: Vec<(&'static str, Vec<u8>)>,
    /// That of the producer's library.
    pub numbering: Option<MessageNumbering>,
}

impl Sample {
    /// A record with only a value.
    pub fn of(value: impl Into<Vec<u8>>) -> Sample {
        Sample {
            value: value.into(),
            ..Sample::default()
        }
    }

    /// Adds a header.
    pub fn header(mut self, name: &'static str, value: impl Into<Vec<u8>>) -> Sample {
        self.headers.push((name, value.into()));
        self
    }

    /// The record as it is in a batch.
    pub fn record(&self, offset_delta: i32) -> Vec<u8> {
        let key = self.key.as_ref().map_or(varint(-1), bytes);
        let count = varint(self.headers.len() as i32);
        let mut body = [vec![0, 0], varint(offset_delta), key, bytes(&self.value), count].concat();
        for (name, value) in &self.headers {
            body.extend([bytes(name), bytes(value)].concat());
        }
        bytes(body)
    }

    /// Decodes the key if there is one, and otherwise the value. The topic is `t`.
    pub fn decode<'a>(&'a self, decoder: &'a mut DatumDecoder) -> DecodedPayload<'a> {
        let mut headers = SchemaHeaders::none(self.key.is_some());
        for (name, value) in &self.headers {
            headers.add(name.as_bytes(), Some(value));
        }
        let mut decoded = decoder.decode(&Payload {
            bytes: self.key.as_ref().unwrap_or(&self.value),
            of_topic: decoder.topic_schema(b"t", headers.is_key),
            numbering: self.numbering,
            headers,
            value_limit: usize::MAX,
        });
        if let Some(problem) = &mut decoded.problem {
            problem.set_topic(b"t", headers.is_key);
        }
        decoded
    }

    /// The JSON of what [`decode`](Self::decode) finds, which is null for nothing.
    ///
    /// # Errors
    /// The name and the text of the problem, if there is one.
    pub fn json(&self, decoder: &mut DatumDecoder) -> Result<Json, String> {
        let decoded = self.decode(decoder);
        match (decoded.problem, decoded.content) {
            (Some(problem), _) => Err(format!("{}: {problem}", problem.expert_info().name)),
            (_, Some(Content::Datum(datum) | Content::FieldNumbers(datum))) => Ok(datum.to_json()),
            (_, Some(Content::Json(text))) => Ok(serde_json::from_slice(text).unwrap_or_default()),
            (_, None) => Ok(Json::Null),
        }
    }

    /// The datum that [`decode`](Self::decode) finds with a schema.
    pub fn datum<'a>(&'a self, decoder: &'a mut DatumDecoder) -> Datum<'a> {
        match self.decode(decoder) {
            DecodedPayload {
                content: Some(Content::Datum(datum)),
                ..
            } => datum,
            other => panic!("it is no datum: {:?}", other.problem),
        }
    }
}

/// The random UUID that consists of this digit, as far as possible.
pub fn uuid_of(digit: u8) -> [u8; 16] {
    let mut uuid = [digit * 0x11; 16];
    uuid[6] = 0x40 | digit;
    uuid[8] = 0x90 | digit;
    uuid
}

/// A value of AWS Glue with the schema [`uuid_of`] a digit.
pub fn glue(digit: u8, is_compressed: bool, data: &[u8]) -> Vec<u8> {
    let prefix = [&[3, if is_compressed { 5 } else { 0 }][..], &uuid_of(digit)].concat();
    if !is_compressed {
        return [&prefix, data].concat();
    }
    let mut encoder = ZlibEncoder::new(prefix, Compression::fast());
    encoder
        .write_all(data)
        .and_then(|()| encoder.finish())
        .expect("memory can be written")
}

/// An Avro container with blocks of uncompressed records, and their counts.
pub fn container(schema: &str, codec: &str, blocks: &[(i64, &[u8])]) -> Vec<u8> {
    let sync_marker = vec![0x5a; 16];
    let metadata = ["avro.schema", schema, "avro.codec", codec].map(bytes).concat();
    let mut file = [b"Obj\x01".to_vec(), long(2), metadata, long(0), sync_marker.clone()].concat();
    for (count, records) in blocks {
        let block = match codec {
            "deflate" => {
                let mut encoder = DeflateEncoder::new(Vec::new(), Compression::best());
                encoder.write_all(records).and_then(|()| encoder.finish()).ok()
            }
            "snappy" => {
                let checksum = crc32fast::hash(records).to_be_bytes().to_vec();
                snap::raw::Encoder::new()
                    .compress_vec(records)
                    .ok()
                    .map(|block| [block, checksum].concat())
            }
            "zstandard" => zstd::encode_all(*records, 1).ok(),
            _ => Some(records.to_vec()),
        };
        file.extend(
            [
                long(*count),
                bytes(block.expect("it can be compressed")),
                sync_marker.clone(),
            ]
            .concat(),
        );
    }
    file
}

/// The order 4711 of Ann in each framing and format, with a name for that.
pub fn framed_orders() -> Vec<(&'static str, Sample)> {
    let joined = |start: &[u8], rest: &[u8]| Sample::of([start, rest].concat());
    let named = [b"\x07\x0a\x05Order", PROTOBUF_ORDER].concat();
    let first_by_name = [&[0], PROTOBUF_ORDER].concat();
    let confluent = |digit, indexes: &[u8]| [&[1][..], &uuid_of(digit), indexes].concat();
    let [avro, protobuf] = [AVRO_ORDER, PROTOBUF_ORDER].map(Sample::of);
    vec![
        ("prefix, Avro", Sample::of(prefixed(1, AVRO_ORDER))),
        ("prefix, Protobuf", joined(&prefixed(2, &[2, 2]), PROTOBUF_ORDER)),
        ("prefix, JSON", Sample::of(prefixed(3, JSON_ORDER))),
        (
            "Confluent header, Avro",
            avro.clone().header("__value_schema_id", confluent(1, &[])),
        ),
        (
            "Confluent header, Protobuf",
            protobuf.clone().header("__value_schema_id", confluent(2, &[2, 2])),
        ),
        (
            "Confluent header, JSON",
            Sample::of(JSON_ORDER).header("__value_schema_id", confluent(3, &[])),
        ),
        (
            "Apicurio header, Avro",
            avro.header("apicurio.value.globalId", 1_u64.to_be_bytes()),
        ),
        (
            "Apicurio header, Protobuf",
            protobuf
                .header("apicurio.value.contentId", 2_u64.to_be_bytes())
                .header("apicurio.protobuf.type", "Order"),
        ),
        ("Apicurio 2, Avro", joined(&[0; 4], &prefixed(1, AVRO_ORDER))),
        ("Apicurio 2, Protobuf", joined(&[0; 4], &prefixed(2, &named))),
        ("Apicurio 2, JSON", joined(&[0; 4], &prefixed(3, JSON_ORDER))),
        ("Apicurio 3, Protobuf", Sample::of(prefixed(2, &named))),
        ("Glue, Avro", Sample::of(glue(1, false, AVRO_ORDER))),
        ("Glue with zlib, Avro", Sample::of(glue(1, true, AVRO_ORDER))),
        ("Glue, Protobuf", Sample::of(glue(2, false, &first_by_name))),
        ("Glue with zlib, Protobuf", Sample::of(glue(2, true, &first_by_name))),
        ("Glue, JSON", Sample::of(glue(3, false, JSON_ORDER))),
        ("Glue with zlib, JSON", Sample::of(glue(3, true, JSON_ORDER))),
        (
            "single object, Avro",
            joined(b"\xc3\x01\x21\x6e\x9f\x8a\x21\x7c\x46\x85", AVRO_ORDER),
        ),
        (
            "container, Avro",
            Sample::of(container(AVRO_SCHEMA, "null", &[(1, AVRO_ORDER)])),
        ),
        (
            "container with deflate, Avro",
            Sample::of(container(AVRO_SCHEMA, "deflate", &[(1, AVRO_ORDER)])),
        ),
    ]
}

/// What one of the [`framed_orders`] contains.
pub fn expected_order(name: &str) -> Json {
    let in_avro = json!({"id": 4711, "customer": "Ann", "note": null, "total": "12.50"});
    match name {
        _ if name.starts_with("container") => json!([in_avro]),
        _ if name.ends_with("Avro") => in_avro,
        _ => json!({"id": 4711, "customer": "Ann"}),
    }
}

/// A capture in which each record is produced to `orders` in a request of its own.
pub fn capture_of<'s>(samples: impl IntoIterator<Item = &'s Sample>) -> Vec<u8> {
    let mut session = Session::new();
    for (offset, sample) in (0..).zip(samples) {
        session.produce(batch(0, 0, &[sample.record(0)]));
        session.acknowledge(offset);
    }
    session.capture.finish()
}
