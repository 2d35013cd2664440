//! No secret is shown, wherever a message can have one. The schema says where that is. Each message is sent whole and damaged,
//! and the secret is searched for in all texts.

use std::collections::BTreeSet;
use std::io::Write;

use crate::support::batches;
use crate::support::dump;
use crate::support::encoder::{encode_message, varint};
use crate::support::expert_items::pdu_expert_items;
use crate::support::standalone;
use data_encoding::HEXLOWER;
use kraft::internals::analysis::{Analysis, Pass, Pdu};
use kraft::internals::bytes::pdu::ConnectionId;
use kraft::internals::bytes::tape::{FieldValue, StructView, Tape, TapeEvent, contains_hidden, node_events};
use kraft::internals::decode::message::{METADATA_TOPIC, METADATA_TOPIC_ID, RecordsWanted};
use kraft::internals::net::recognize::Side;
use kraft::internals::report::message::Message;
use kraft::internals::schema::messages::{REQUEST_HEADER, RESPONSE_HEADER};
use kraft::internals::schema::{
    self, APIS, Api, Direction, FieldContent, FieldSpec, FieldStyle, FieldType, METADATA_RECORDS, header,
};
use kraft::internals::summary;

const SECRET: &str = "hunter2qz";
/// The name of a config that is secret by its name.
const PASSWORD: &str = "listener.name.internal.ssl.key.password";
/// The name of a config that is only secret if the message says so.
const ORDINARY: &str = "my.own.setting";

/// The messages that can have a secret, by API.
const WITH_SECRETS: [&str; 16] = [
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
];

/// What a message is filled with.
#[derive(Clone, Copy)]
struct Filling<'f> {
    /// The name of all configs.
    config: &'static str,
    /// The API of the messages inside an Envelope.
    inside: i16,
    /// How many bytes these messages lack at their end.
    lack: usize,
    /// The record batches.
    records: &'f [u8],
    /// The value of the tagged fields that nobody knows.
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
            ("Name", _) => text(self.config),
            ("IsSensitive", _) => Some(vec![u8::from(self.config == ORDINARY)]),
            _ => None,
        }
    }

    /// The message inside an Envelope.
    fn inner(&self, direction: Direction) -> Vec<u8> {
        let api = &APIS[self.inside as usize];
        let mut message = self.message(api, direction, api.versions().last);
        message.truncate(message.len() - self.lack);
        message
    }

    /// Header and body.
    fn message(&self, api: &'static Api, direction: Direction, version: i16) -> Vec<u8> {
        let (header, header_version) = match direction {
            Direction::Request => (&REQUEST_HEADER, header::request_version(api.request.key, version)),
            Direction::Response => (&RESPONSE_HEADER, header::response_version(api.request.key, version)),
        };
        let of_header = |field: &'static FieldSpec| match field.name {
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
            encode_message(header, header_version, &of_header, self.unknown.as_bytes()),
            body,
        ]
        .concat()
    }
}

/// A message on a connection of its own, after the request that it answers.
pub struct Case {
    about: String,
    pub asked: Option<Vec<u8>>,
    pub sender: Side,
    pub bytes: Vec<u8>,
}

/// A PDU: its size, and its bytes.
fn framed(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat()
}

/// The message, whole and damaged in all ways.
fn cases(filling: &Filling, api: &'static Api, direction: Direction, version: i16, out: &mut Vec<Case>) {
    let message = filling.message(api, direction, version);
    let Some(at) = message.windows(SECRET.len()).position(|part| part == SECRET.as_bytes()) else {
        return;
    };
    let behind = at + SECRET.len();
    let about = |what: &str| format!("{} v{version}, {what}", api.message(direction).name());
    let asked = framed(
        &Filling {
            config: PASSWORD,
            ..*filling
        }
        .message(api, Direction::Request, version),
    );
    // Key and version of a request are at its start.
    let other = |bytes: &[u8], key: i16, version: i16| {
        [&bytes[..4], &key.to_be_bytes(), &version.to_be_bytes(), &bytes[8..]].concat()
    };
    let whole = framed(&message);
    let sized = |more: i32| [&(message.len() as i32 + more).to_be_bytes()[..], &message].concat();
    let trailing = [&message, &b"\0\0"[..], SECRET.as_bytes()].concat();
    let damaged = [
        (
            if filling.lack == 0 {
                "whole"
            } else {
                "with a damaged message inside"
            },
            whole.clone(),
        ),
        ("cut inside the secret", framed(&message[..behind - 1])),
        ("cut behind the secret", framed(&message[..behind])),
        ("cut a byte later", framed(&message[..(behind + 1).min(message.len())])),
        ("cut at its end", framed(&message[..message.len() - 1])),
        ("with bytes behind it", framed(&trailing)),
        ("with a size that is too small", sized(-3)),
        ("with a size that is too large", sized(3)),
        (
            "with unknown fields",
            framed(
                &Filling {
                    unknown: SECRET,
                    ..*filling
                }
                .message(api, direction, version),
            ),
        ),
        ("with an impossible size", [&[0x7f; 4], &message[..]].concat()),
    ];
    let is_request = direction == Direction::Request;
    let mut add = |what, asked: Option<&Vec<u8>>, bytes| {
        let sender = if is_request { Side::A } else { Side::B };
        out.push(Case {
            about: about(what),
            asked: asked.cloned(),
            sender,
            bytes,
        });
    };
    let before = (!is_request).then_some(&asked);
    for (what, bytes) in damaged {
        add(what, before, bytes);
    }
    for (what, key, version) in [
        ("of an unknown version", api.request.key, 99),
        ("of an unknown API", 999, 0),
    ] {
        match is_request {
            true => add(what, None, other(&whole, key, version)),
            false => add(what, Some(&other(&asked, key, version)), whole.clone()),
        }
    }
    if is_request {
        // The length of the client id follows key, version and correlation id.
        let length = (behind as i16 - 10).to_be_bytes();
        add(
            "with a client id that goes on too long",
            None,
            framed(&[&message[..8], &length, &message[10..]].concat()),
        );
    } else {
        add("without its request", None, whole);
    }
}

/// Nobody writes or reads the metadata log with these. What they carry is shown, as it is the users' own.
const OF_USERS: [&str; 2] = ["Produce", "ShareFetch"];

/// All messages that have a secret with this filling.
fn all(filling: &Filling, out: &mut Vec<Case>) {
    for api in APIS.iter().filter(|api| !OF_USERS.contains(&api.name)) {
        for direction in [Direction::Request, Direction::Response] {
            let versions = api.versions();
            (versions.first..=versions.last).for_each(|version| cases(filling, api, direction, version, out));
        }
    }
}

/// Values of the metadata log with secrets: records as Kafka writes them, newer ones and damaged ones.
fn values() -> Vec<Vec<u8>> {
    let filling = Filling {
        config: PASSWORD,
        inside: 0,
        lack: 0,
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
    assert!(values.len() >= 14, "credentials and configs are in the metadata log");
    values
}

fn has_secret(bytes: &[u8]) -> bool {
    bytes.windows(SECRET.len()).any(|part| part == SECRET.as_bytes())
}

/// Batches of the metadata log, good and damaged.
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
    gzip.write_all(&plain).expect("a vector takes all");
    let gzip = gzip.finish().expect("a vector takes all");
    let good = batches::batch(0, 0, &records);
    let with = |at: usize, byte: u8| {
        let mut batch = good.clone();
        batch[at] = byte;
        batch
    };
    // An old message: checksum, magic 1, attributes, timestamp, no key, the value.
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
        // Not compressed, whatever they say.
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

/// The messages and what is wrong with them: everything that this test sends.
pub fn everything() -> Vec<Case> {
    let mut out = Vec::new();
    let credential = batches::record(0, values().last().expect("there are some"));
    let batch = batches::batch(0, 0, &[credential]);
    let filling = Filling {
        config: PASSWORD,
        inside: 51,
        lack: 0,
        records: &batch,
        unknown: "",
    };
    all(&filling, &mut out);
    // Configs that only the message calls sensitive. Other messages inside an Envelope.
    for (key, version) in [(19, 5), (19, 7), (32, 0), (32, 4)] {
        cases(
            &Filling {
                config: ORDINARY,
                ..filling
            },
            &APIS[key],
            Direction::Response,
            version,
            &mut out,
        );
    }
    for (inside, lack) in [(32, 0), (38, 0), (44, 0), (32, 1), (38, 1), (44, 1), (51, 1)] {
        for direction in [Direction::Request, Direction::Response] {
            cases(
                &Filling {
                    inside,
                    lack,
                    ..filling
                },
                &APIS[58],
                direction,
                0,
                &mut out,
            );
        }
    }
    let names: BTreeSet<&str> = out.iter().filter_map(|case| case.about.split(' ').next()).collect();
    assert_eq!(names, BTreeSet::from(WITH_SECRETS));
    // FetchSnapshot, and the oldest and newest Fetch.
    for records in &damaged_batches() {
        for (key, version) in [(1, 4), (1, 17), (59, 0)] {
            let before = out.len();
            cases(
                &Filling { records, ..filling },
                &APIS[key],
                Direction::Response,
                version,
                &mut out,
            );
            out.truncate(before + 1);
        }
    }
    out
}

/// The first connection of a capture.
const CONNECTION: ConnectionId = ConnectionId(0);

fn pdu(bytes: &[u8], length: usize, sender: Side, frame: u32, records: fn() -> RecordsWanted) -> Pdu<'_> {
    Pdu {
        length: length as u32,
        wanted_records: records,
        ..standalone::pdu(bytes, CONNECTION, sender, frame)
    }
}

/// All texts about a message: the object tree, the Info column, the labels and values in the tree, the findings, and
/// the message of the library.
fn texts(case: &Case, captured: usize, records: fn() -> RecordsWanted) -> String {
    let mut analysis = Analysis::new();
    let mut tape = Tape::new();
    let mut out = String::new();
    assert_eq!(analysis.state.add_connection(None), CONNECTION);
    analysis.state.connection_mut(CONNECTION).expected_client = Some(Side::A);
    if let Some(asked) = &case.asked {
        analysis.dissect(&pdu(asked, asked.len(), Side::A, 1, records), Pass::First, &mut tape);
    }
    let pdu = pdu(&case.bytes[..captured], case.bytes.len(), case.sender, 2, records);
    let found = analysis.dissect(&pdu, Pass::First, &mut tape);
    dump::tree(&pdu, &tape, &found, &mut out);
    found.write_line(pdu.captured, &tape, &analysis, &mut out);
    items(&tape, pdu.captured, &analysis, &mut out);
    let findings = found.id.map(|id| pdu_expert_items(&analysis, id)).unwrap_or_default();
    findings.iter().for_each(|finding| out.push_str(&finding.text));
    out += &format!("\n{:#}", Message::from_pdu(&found, &pdu, &tape, &analysis));
    out
}

/// The labels of all structs, and the bytes of all values that are not hidden.
fn items(tape: &Tape, pdu: &[u8], analysis: &Analysis, out: &mut String) {
    let mut bytes = vec![pdu];
    let hex = |bytes: &[u8], at: u32, len: u32| HEXLOWER.encode(&bytes[at as usize..(at + len) as usize]);
    for (i, event) in tape.events().iter().enumerate() {
        match *event {
            TapeEvent::Open { field, at, len, .. } => {
                let here = *bytes.last().expect("the PDU is open");
                let view = StructView::new(node_events(&tape.events()[i..]), here, field.message);
                if !summary::records::write_item(field, &view, &analysis.state, out) {
                    summary::write_label(field, &view, None, out);
                }
                out.push('\n');
                let is_value =
                    schema::field(field).is_some_and(|of| matches!(of.kind, FieldType::Bytes | FieldType::Records));
                if is_value && !contains_hidden(&tape.events()[i..]) {
                    out.push_str(&hex(here, at, len));
                }
                bytes.push(here);
            }
            TapeEvent::Buffer { number, .. } => *bytes.last_mut().expect("the PDU is open") = tape.buffer(number),
            TapeEvent::Close => drop(bytes.pop()),
            TapeEvent::Leaf {
                at,
                len,
                value: FieldValue::Text { .. } | FieldValue::Bytes { .. },
                ..
            } => {
                out.push_str(&hex(bytes.last().expect("the PDU is open"), at, len));
                out.push('\n');
            }
            TapeEvent::Leaf { .. } | TapeEvent::Fault { .. } => {}
        }
    }
}

/// Where the secret is in a text, as text or in hex.
pub fn leak(text: &str) -> Option<&str> {
    let hex = HEXLOWER.encode(SECRET.as_bytes());
    text.lines()
        .find(|line| line.contains(SECRET) || line.replace(':', "").contains(&hex))
}

#[test]
fn no_text_contains_a_secret() {
    for case in everything() {
        let whole = case.bytes.len();
        // With all records decoded, without any, and with a part of the message that was not captured.
        let looks: [(usize, fn() -> RecordsWanted); 4] = [
            (whole, || RecordsWanted::All),
            (whole, || RecordsWanted::Nothing),
            (whole - 1, || RecordsWanted::All),
            (whole / 2, || RecordsWanted::All),
        ];
        for (captured, records) in looks {
            let text = texts(&case, captured, records);
            assert!(
                leak(&text).is_none(),
                "{}, {captured} bytes: {:?}\n{text}",
                case.about,
                leak(&text)
            );
        }
    }
}

/// Otherwise, the other tests would prove nothing.
#[test]
fn whole_messages_are_decoded_to_their_end() {
    for case in everything()
        .iter()
        .filter(|case| case.about.ends_with("whole") && !case.about.contains("Fetch"))
    {
        let text = texts(case, case.bytes.len(), || RecordsWanted::All);
        assert!(
            !text.contains("! ") && !text.contains("undecoded"),
            "{}\n{text}",
            case.about
        );
        assert!(
            text.contains(&format!("{} bytes, not shown", SECRET.len())),
            "{}\n{text}",
            case.about
        );
    }
}
