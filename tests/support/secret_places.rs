//! Messages with a secret in each field that can hold one, according to the schema, both intact and damaged.

use std::collections::BTreeSet;
use std::io::Write;

use data_encoding::{BASE64, HEXLOWER};
use kraft_net::Side;
use kraft_protocol::decode::{METADATA_TOPIC, METADATA_TOPIC_ID};
use kraft_protocol::schema::messages::CONFIG_RECORD;
use kraft_protocol::schema::{APIS, Api, FieldContent, FieldSpec, FieldStyle, FieldType, METADATA_RECORDS, header};
use kraft_protocol::util::Direction;

use super::batches;
use super::capture_writer::{CaptureWriter, End};
use super::encoder::{encode_message, varint};

/// The text that no output may contain.
pub const SECRET: &str = "hunter2qz";
/// The name of a config that is secret by its name.
const PASSWORD: &str = "listener.name.internal.ssl.key.password";
/// The name of a config that is only secret because it belongs to a broker, and Kafka does not define it.
const OF_PLUGIN: &str = "rsm.config.storage.login";
/// The name of a config that is only secret if the message says so.
const ORDINARY: &str = "my.own.setting";
/// The resource type of a broker's configs.
const BROKER: u8 = 4;

/// The messages that can have a secret, by API.
const WITH_SECRETS: [&str; 18] = [
    "AlterConfigsRequest",
    "AlterUserScramCredentialsRequest",
    "CreateDelegationTokenResponse",
    "CreateTopicsRequest",
    "CreateTopicsResponse",
    "DescribeConfigsResponse",
    "DescribeDelegationTokenResponse",
    "EnvelopeRequest",
    "EnvelopeResponse",
    "ExpireDelegationTokenRequest",
    "FetchResponse",
    "FetchSnapshotResponse",
    "IncrementalAlterConfigsRequest",
    "RenewDelegationTokenRequest",
    "SaslAuthenticateRequest",
    "SaslAuthenticateResponse",
    "StreamsGroupDescribeResponse",
    "StreamsGroupHeartbeatRequest",
];

/// The values that a generated message is filled with.
#[derive(Clone, Copy)]
struct Filling<'f> {
    /// The name of all configs.
    config: &'static str,
    /// The API of the messages inside an Envelope.
    envelope_api: i16,
    /// The number of bytes that are cut from the end of the messages inside an Envelope.
    missing_bytes: usize,
    /// The record batches.
    records: &'f [u8],
    /// The value of all unknown tagged fields.
    unknown: &'static str,
}

impl Filling<'_> {
    fn choose(&self, field: &'static FieldSpec) -> Option<Vec<u8>> {
        let text = |text: &str| Some(text.as_bytes().to_vec());
        match (field.name, field.content) {
            _ if matches!(field.style, FieldStyle::Secret | FieldStyle::Config) => text(SECRET),
            _ if matches!(field.kind, FieldType::Records) => Some(self.records.to_vec()),
            (_, FieldContent::TopicName) => Some(METADATA_TOPIC.to_vec()),
            (_, FieldContent::TopicId) => Some(METADATA_TOPIC_ID.to_vec()),
            (_, FieldContent::Request) => Some(self.inner(Direction::Request)),
            (_, FieldContent::Response) => Some(self.inner(Direction::Response)),
            ("Name" | "Key", _) => text(self.config),
            ("ResourceType", _) if self.config == OF_PLUGIN => Some(vec![BROKER]),
            ("IsSensitive", _) => Some(vec![u8::from(self.config == ORDINARY)]),
            _ => None,
        }
    }

    /// The message inside an Envelope.
    fn inner(&self, direction: Direction) -> Vec<u8> {
        let api = &APIS[self.envelope_api as usize];
        let mut message = self.message(api, direction, api.versions().last);
        message.truncate(message.len() - self.missing_bytes);
        message
    }

    /// Encodes the header and body of a message.
    fn message(&self, api: &'static Api, direction: Direction, version: i16) -> Vec<u8> {
        let (header, header_version) = header::spec_and_version(direction, api.request.key, version);
        let choose_header = |field: &'static FieldSpec| match field.name {
            "RequestApiKey" => Some(api.request.key.to_be_bytes().to_vec()),
            "RequestApiVersion" => Some(version.to_be_bytes().to_vec()),
            _ => None,
        };
        let body = encode_message(
            api.message(direction),
            version,
            &|field| self.choose(field),
            self.unknown.as_bytes(),
        );
        [
            encode_message(header, header_version, &choose_header, self.unknown.as_bytes()),
            body,
        ]
        .concat()
    }
}

/// A message on its own connection. A response may be preceded by its request.
pub struct SecretCase {
    /// What the message is, and how it is damaged.
    pub description: String,
    /// The request, if the message is a response.
    pub request: Option<Vec<u8>>,
    /// Who sends the message. The client is side A.
    pub sender: Side,
    /// The message, with its size prefix.
    pub bytes: Vec<u8>,
}

/// Prepends the size prefix.
fn framed(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat()
}

/// Adds the message, intact and damaged in all ways, if it contains the secret.
fn add_cases(filling: &Filling, api: &'static Api, direction: Direction, version: i16, out: &mut Vec<SecretCase>) {
    let message = filling.message(api, direction, version);
    let Some(at) = message.windows(SECRET.len()).position(|part| part == SECRET.as_bytes()) else {
        return;
    };
    let secret_end = at + SECRET.len();
    let whole = framed(&message);
    let request_filling = Filling {
        config: PASSWORD,
        ..*filling
    };
    let request = framed(&request_filling.message(api, Direction::Request, version));

    let is_request = direction == Direction::Request;
    let mut add = |damage: &str, request: Option<Vec<u8>>, bytes| {
        out.push(SecretCase {
            description: format!("{} v{version}, {damage}", api.message(direction).name()),
            request,
            sender: if is_request { Side::A } else { Side::B },
            bytes,
        });
    };

    let preceding = if is_request { None } else { Some(request.clone()) };
    let label = if filling.missing_bytes == 0 {
        "whole"
    } else {
        "with a damaged message inside"
    };
    add(label, preceding.clone(), whole.clone());

    let unknown_filling = Filling {
        unknown: SECRET,
        ..*filling
    };
    let with_unknown_fields = unknown_filling.message(api, direction, version);
    for (damage, bytes) in damaged_copies(&message, secret_end, &with_unknown_fields) {
        add(damage, preceding.clone(), bytes);
    }

    for (damage, key, version) in [
        ("of an unknown version", api.request.key, 99),
        ("of the next version", api.request.key, api.versions().last + 1),
        ("of an unknown API", 999, 0),
    ] {
        if is_request {
            add(damage, None, with_api(&whole, key, version));
        } else {
            add(damage, Some(with_api(&request, key, version)), whole.clone());
        }
    }

    if is_request {
        // The length of the client id follows the key, the version and the correlation id.
        let length = (secret_end as i16 - 10).to_be_bytes();
        let bytes = framed(&[&message[..8], &length, &message[10..]].concat());
        add("with a client id that is too long", None, bytes);
    } else {
        add("without its request", None, whole);
    }
}

/// Damaged PDUs, each with a description, made from a message whose secret ends at offset `secret_end`.
fn damaged_copies(message: &[u8], secret_end: usize, with_unknown_fields: &[u8]) -> [(&'static str, Vec<u8>); 9] {
    let with_size_error = |error: i32| [&(message.len() as i32 + error).to_be_bytes()[..], message].concat();
    let trailing = [message, b"\0\0", SECRET.as_bytes()].concat();
    [
        ("cut inside the secret", framed(&message[..secret_end - 1])),
        ("cut after the secret", framed(&message[..secret_end])),
        (
            "cut a byte later",
            framed(&message[..(secret_end + 1).min(message.len())]),
        ),
        ("cut at its end", framed(&message[..message.len() - 1])),
        ("with trailing bytes", framed(&trailing)),
        ("with a size that is too small", with_size_error(-3)),
        ("with a size that is too large", with_size_error(3)),
        ("with unknown fields", framed(with_unknown_fields)),
        ("with an impossible size", [&[0x7f; 4], message].concat()),
    ]
}

/// A copy of a request PDU with another API key and version.
fn with_api(request: &[u8], key: i16, version: i16) -> Vec<u8> {
    [&request[..4], &key.to_be_bytes(), &version.to_be_bytes(), &request[8..]].concat()
}

/// These APIs never carry the metadata log. Their records are user data, which is shown.
const USER_DATA_APIS: [&str; 2] = ["Produce", "ShareFetch"];

/// Adds the cases of all messages that have a secret with this filling.
fn add_all_cases(filling: &Filling, out: &mut Vec<SecretCase>) {
    for api in APIS.iter().filter(|api| !USER_DATA_APIS.contains(&api.name)) {
        for direction in [Direction::Request, Direction::Response] {
            let versions = api.versions();
            for version in versions.first..=versions.last {
                add_cases(filling, api, direction, version, out);
            }
        }
    }
}

/// Adds the cases of a broker config whose name does not suggest a secret, and that no message marks as sensitive.
fn add_plugin_cases(filling: &Filling, out: &mut Vec<SecretCase>) {
    let of_plugin = Filling {
        config: OF_PLUGIN,
        envelope_api: 44,
        ..*filling
    };
    let fields = encode_message(&CONFIG_RECORD, 0, &|field| of_plugin.choose(field), b"");
    let value = [&[1, CONFIG_RECORD.key as u8, 0], &fields[..]].concat();
    let batch = batches::batch(0, 0, &[batches::record(0, &value)]);
    let of_plugin = Filling {
        records: &batch,
        ..of_plugin
    };
    for (key, direction, version) in [
        (1, Direction::Response, 17),
        (32, Direction::Response, 4),
        (33, Direction::Request, 2),
        (44, Direction::Request, 1),
        (58, Direction::Request, 0),
    ] {
        add_cases(&of_plugin, &APIS[key], direction, version, out);
    }
}

/// Metadata record values with secrets: as Kafka writes them, with unknown versions or types, and damaged.
fn values() -> Vec<Vec<u8>> {
    let filling = Filling {
        config: PASSWORD,
        envelope_api: 0,
        missing_bytes: 0,
        records: &[],
        unknown: "",
    };
    let mut values = Vec::new();
    for message in METADATA_RECORDS.iter().flatten() {
        for version in message.versions.first..=message.versions.last {
            let fields =
                |unknown: &str| encode_message(message, version, &|field| filling.choose(field), unknown.as_bytes());
            let record = |frame: u8, kind: i16, version: i16, fields: &[u8]| {
                [
                    &varint(frame.into()),
                    &varint(kind as u32),
                    &varint(version as u32),
                    fields,
                ]
                .concat()
            };
            if version == message.versions.last {
                values.push(record(1, message.key, version, &fields(SECRET)));
            }
            let known = fields("");
            if has_secret(&known) {
                let whole = record(1, message.key, version, &known);
                values.extend([
                    record(1, message.key, 77, &known),
                    record(2, message.key, version, &known),
                    record(1, 777, version, &known),
                    whole[..whole.len() - 2].to_vec(),
                    [&whole, SECRET.as_bytes()].concat(),
                    whole,
                ]);
            }
        }
    }
    assert!(
        values.len() >= 14,
        "the metadata log should have credentials and configs"
    );
    values
}

fn has_secret(bytes: &[u8]) -> bool {
    bytes.windows(SECRET.len()).any(|part| part == SECRET.as_bytes())
}

/// Batches of the metadata log, intact and damaged.
fn damaged_batches() -> Vec<Vec<u8>> {
    const MAGIC: usize = 16;
    const CRC: usize = 17;
    const COUNT: usize = 57;
    let records: Vec<Vec<u8>> = values()
        .iter()
        .enumerate()
        .map(|(i, value)| batches::record(i as i32, value))
        .collect();
    let count = records.len() as i32;
    let plain = records.concat();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&plain).expect("writing to a Vec should not fail");
    let gzip = gzip.finish().expect("writing to a Vec should not fail");
    let good = batches::batch(0, 0, &records);
    let with = |at: usize, byte: u8| {
        let mut batch = good.clone();
        batch[at] = byte;
        batch
    };
    // A legacy message: checksum, magic 1, attributes, timestamp, no key, the value.
    let old = [
        &[0; 4][..],
        &[1, 0],
        &[0; 8],
        &[0xff; 4],
        &(plain.len() as u32).to_be_bytes(),
        &plain,
    ]
    .concat();
    vec![
        batches::batch_with_payload(0, 1, count, &gzip),
        batches::batch_with_payload(0, 1, count, &gzip[..gzip.len() / 2]),
        // These are not compressed, whatever their attributes claim.
        batches::batch_with_payload(0, 1, count, &plain),
        batches::batch_with_payload(0, 2, count, &plain),
        batches::batch_with_payload(0, 3, count, &plain),
        batches::batch_with_payload(0, 4, count, &plain),
        batches::batch_with_payload(0, 7, count, &plain),
        batches::batch_with_payload(0, 1 << 5, count, &plain),
        batches::batch_with_payload(0, 0, i32::MAX, &plain),
        batches::batch_with_payload(0, 0, 1, &plain),
        with(MAGIC, 3),
        with(MAGIC, 0xff),
        with(CRC, !good[CRC]),
        with(COUNT + 4, 0x7e),
        with(11, good[11].wrapping_sub(9)),
        [&[0; 8][..], &(old.len() as u32).to_be_bytes(), &old].concat(),
        good[..good.len() - 12].to_vec(),
        [&good[..], &good[5..]].concat(),
        good,
    ]
}

/// All cases that these tests send.
pub fn all_cases() -> Vec<SecretCase> {
    let mut out = Vec::new();
    let credential = batches::record(0, values().last().expect("there should be values with secrets"));
    let batch = batches::batch(0, 0, &[credential]);
    let filling = Filling {
        config: PASSWORD,
        envelope_api: 51,
        missing_bytes: 0,
        records: &batch,
        unknown: "",
    };
    add_all_cases(&filling, &mut out);

    // Configs that only the message marks as sensitive.
    let sensitive = Filling {
        config: ORDINARY,
        ..filling
    };
    for (key, version) in [(19, 5), (19, 7), (32, 0), (32, 4)] {
        add_cases(&sensitive, &APIS[key], Direction::Response, version, &mut out);
    }

    // Other messages inside an Envelope.
    for (envelope_api, missing_bytes) in [(32, 0), (38, 0), (44, 0), (32, 1), (38, 1), (44, 1), (51, 1)] {
        let envelope = Filling {
            envelope_api,
            missing_bytes,
            ..filling
        };
        for direction in [Direction::Request, Direction::Response] {
            add_cases(&envelope, &APIS[58], direction, 0, &mut out);
        }
    }
    add_plugin_cases(&filling, &mut out);
    let names: BTreeSet<&str> = out
        .iter()
        .filter_map(|case| case.description.split(' ').next())
        .collect();
    assert_eq!(names, BTreeSet::from(WITH_SECRETS));

    // FetchSnapshot, and the oldest and newest Fetch.
    for records in &damaged_batches() {
        for (key, version) in [(1, 4), (1, 17), (59, 0)] {
            let before = out.len();
            let with_records = Filling { records, ..filling };
            add_cases(&with_records, &APIS[key], Direction::Response, version, &mut out);
            // Only keep the intact message around the batches.
            out.truncate(before + 1);
        }
    }
    out
}

/// Builds a capture with each case on its own connection.
pub fn capture() -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    for (port, case) in (1024..).zip(all_cases()) {
        let mut connection = writer.open(port, 9093);
        if let Some(request) = &case.request {
            writer.send(&mut connection, End::Client, request);
        }
        let sender = if case.sender == Side::A {
            End::Client
        } else {
            End::Server
        };
        writer.send(&mut connection, sender, &case.bytes);
    }
    writer.finish()
}

/// The first line of `text` that contains the secret, as text, in hex or in base64.
pub fn find_leak(text: &str) -> Option<&str> {
    let hex = HEXLOWER.encode(SECRET.as_bytes());
    // Base64 encodes groups of three bytes, and the secret may begin anywhere in one.
    let base64 = [0, 1, 2].map(|start| BASE64.encode(&SECRET.as_bytes()[start..start + 6]));
    text.lines().find(|line| {
        line.contains(SECRET) || line.replace(':', "").contains(&hex) || base64.iter().any(|part| line.contains(part))
    })
}
