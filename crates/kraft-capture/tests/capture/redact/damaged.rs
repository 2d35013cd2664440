//! Changes each byte of messages whose secrets consist of one marker byte, so that even a single leaked byte counts.

use std::collections::BTreeMap;
use std::fmt::Write;

use expect_test::expect;
use kraft_protocol::decode::METADATA_TOPIC;
use kraft_protocol::schema::messages::{CONFIG_RECORD, USER_SCRAM_CREDENTIAL_RECORD};
use kraft_protocol::schema::{APIS, FieldContent, FieldSpec, FieldStyle, FieldType};
use kraft_protocol::util::Direction;
use kraft_testing::batches::{batch, legacy_message, metadata_record, record, record_with_header};
use kraft_testing::capture_writer::{CaptureWriter, End, tcp_segments};
use kraft_testing::encoder::{encode_message, encode_pdu};
use kraft_testing::extracts::BothExtracts;

const SECRET: [u8; 40] = [b'~'; 40];

/// A message with secrets.
struct MarkedMessage {
    direction: Direction,
    /// The API key and version.
    api: (i16, i16),
    topic: &'static [u8],
    records: Vec<u8>,
}

impl MarkedMessage {
    fn choose(&self, field: &FieldSpec) -> Option<Vec<u8>> {
        match (field.name, field.kind, field.content) {
            ("AuthBytes", ..) => Some([b"\0alice\0", &SECRET[..]].concat()),
            (_, FieldType::Records, _) => Some(self.records.clone()),
            (_, _, FieldContent::TopicName) => Some(self.topic.to_vec()),
            (_, _, FieldContent::Request) => {
                let inner = encode_pdu(Direction::Request, (51, 0), 1, &|field| self.choose(field), b"");
                Some(inner[4..].to_vec())
            }
            ("ClientHostAddress", ..) => Some(vec![10, 0, 0, 1]),
            ("CommittedMetadata", ..) | (_, FieldType::Bytes, _) => Some(SECRET.to_vec()),
            _ if field.style == FieldStyle::Config => Some(SECRET.to_vec()),
            (_, FieldType::String, _) => Some(b"ssl.key.password".to_vec()),
            _ => None,
        }
    }

    fn encode(&self, direction: Direction) -> Vec<u8> {
        encode_pdu(direction, self.api, 7, &|field| self.choose(field), b"")
    }
}

fn messages() -> Vec<MarkedMessage> {
    let message = |direction, api, records: &[u8]| MarkedMessage {
        direction,
        api,
        topic: b"orders",
        records: records.to_vec(),
    };
    let records = [0, 1].map(|delta| record_with_header(delta, &SECRET[..8], &SECRET, &SECRET[..8]));
    let batches = [batch(0, 0, &records), batch(2, 0, &records)];
    let mut messages = vec![
        message(
            Direction::Request,
            (0, 2),
            &legacy_message(0, &SECRET, &SECRET).repeat(2),
        ),
        message(Direction::Request, (0, 7), &batches[0]),
        message(Direction::Request, (0, 9), &batches[0]),
        message(Direction::Response, (1, 4), &batches.concat()),
        message(Direction::Response, (38, 3), &[]),
    ];
    for api in [
        (8, 2),
        (8, 8),
        (11, 9),
        (33, 0),
        (33, 2),
        (36, 0),
        (36, 2),
        (44, 1),
        (51, 0),
        (58, 0),
    ] {
        messages.push(message(Direction::Request, api, &[]));
    }

    let log = [&CONFIG_RECORD, &USER_SCRAM_CREDENTIAL_RECORD].map(|spec| {
        let fields = encode_message(spec, 0, &|field| messages[0].choose(field), b"");
        record(0, &metadata_record(spec.key as u8, 0, &[&fields]))
    });
    for api in [(1, 12), (59, 0)] {
        messages.push(MarkedMessage {
            topic: METADATA_TOPIC,
            ..message(Direction::Response, api, &batch(0, 0, &log))
        });
    }
    messages
}

/// Each offset outside of the secrets, with wrong bytes for it: extremes, and those that move a length by a little or by
/// a whole secret.
fn changes(message: &[u8]) -> Vec<(usize, u8)> {
    let mut changes = Vec::new();
    for (at, byte) in message.iter().enumerate().filter(|(_, byte)| **byte != SECRET[0]) {
        let nearby = [0, -20, -9, -2, -1, 1, 2, 9, 20, 41, 42, 43].map(|delta| byte.wrapping_add_signed(delta));
        changes.extend(nearby.into_iter().chain([0, 1, 2, 255]).map(|wrong| (at, wrong)));
    }
    changes.sort_unstable();
    changes.dedup();
    changes
}

/// A capture with a connection for each change, whose port is 10,000 plus its index. The intact message follows.
fn capture_with(message: &MarkedMessage, changes: &[(usize, u8)]) -> Vec<u8> {
    let [hello, request] = [(18, 0), message.api].map(|api| encode_pdu(Direction::Request, api, 7, &|_| None, b""));
    let hello_response = encode_pdu(Direction::Response, (18, 0), 7, &|_| None, b"");
    let intact = message.encode(message.direction);
    let mut writer = CaptureWriter::new();
    for (port, (at, wrong)) in (10_000..).zip(changes) {
        let mut connection = writer.open(port, 9092);
        writer.send(&mut connection, End::Client, &hello);
        writer.send(&mut connection, End::Server, &hello_response);
        let mut sender = End::Client;
        if message.direction == Direction::Response {
            writer.send(&mut connection, End::Client, &request);
            sender = End::Server;
        }
        let mut damaged = intact.clone();
        damaged[*at] = *wrong;
        writer.send(&mut connection, sender, &damaged);
        writer.send(&mut connection, sender, &intact);
    }
    writer.finish()
}

/// The number of secret bytes that an extract still has, by the index of their connection. A new checksum may have the
/// marker by chance, but not in the place of a secret.
fn leaked_bytes(capture: &[u8], extract: &[u8]) -> BTreeMap<usize, usize> {
    let mut counts = BTreeMap::new();
    for (original, written) in tcp_segments(capture).zip(tcp_segments(extract)) {
        let index = usize::from(original.source_port().max(original.destination_port())) - 10_000;
        let source = original.payload();
        assert_eq!(source.len(), written.payload().len());
        for (at, byte) in written.payload().iter().enumerate() {
            let around = &source[at.saturating_sub(3)..source.len().min(at + 4)];
            if *byte == SECRET[0] && around.windows(4).any(|window| window == &SECRET[..4]) {
                *counts.entry(index).or_default() += 1;
            }
        }
    }
    counts
}

/// The leaks that remain are those that docs/reference/extract.md describes.
#[test]
fn one_wrong_byte_does_not_reveal_a_secret() {
    let mut leaks = String::new();
    let mut count = 0;
    for message in messages() {
        let (key, version) = message.api;
        let name = APIS[key as usize].message(message.direction).name();
        let changes = changes(&message.encode(message.direction));
        let capture = capture_with(&message, &changes);
        let extracts = BothExtracts::of(&capture);

        assert_eq!(leaked_bytes(&capture, &extracts.copied).len(), changes.len());
        for (index, bytes) in leaked_bytes(&capture, &extracts.redacted) {
            let (at, wrong) = changes[index];
            writeln!(leaks, "{name} v{version}, {wrong} at offset {at}: {bytes} bytes").expect("a string can grow");
        }
        count += changes.len();
    }
    writeln!(leaks, "of {count} changes").expect("a string can grow");
    expect![[r#"
        CreateDelegationTokenResponse v3, 8 at offset 106: 4 bytes
        CreateDelegationTokenResponse v3, 39 at offset 123: 2 bytes
        CreateDelegationTokenResponse v3, 40 at offset 123: 1 bytes
        AlterConfigsRequest v0, 38 at offset 63: 1 bytes
        AlterConfigsRequest v0, 39 at offset 63: 1 bytes
        FetchSnapshotResponse v0, 0 at offset 3: 2 bytes
        of 31376 changes
    "#]]
    .assert_eq(&leaks);
}
