//! The recordings in `captures/protocol`, and synthetic conversations that violate the protocol.

use std::path::PathBuf;

use kraft_diagnosis::checks::all_rules;
use kraft_protocol::bytes::Severity;
use kraft_report::{Entry, NotReadReason, Report};
use pcap_file::pcap::{PcapPacket, PcapWriter};

use crate::batches::{batch_at_time, record};
use crate::capture_writer::{CaptureWriter, Connection, End};
use crate::files::in_repository;
use crate::frames::Frame;
use crate::produce;
use crate::wire::with_size_prefix;

/// The recorded mistakes. The sender is a server if the name starts with `resp-`, and otherwise the client `mine`.
#[rustfmt::skip]
pub const MISTAKES: [Mistake; 25] = [
    mistake("compact-string-no-plus-one", "malformed_request", "truncated", "ApiVersions v3 request: Client Software Version"),
    mistake("ctl-beat-tag-too-early", "malformed_request", "tag_not_in_version", "BrokerHeartbeat v0 request: tag 0"),
    mistake("resp-header-without-tags", "malformed_response", "null_not_allowed", "Metadata v13 response: Brokers is null"),
    mistake("resp-produce-throttle-missing", "malformed_response", "truncated", "Produce v13 response: Throttle Time"),
    mistake("size-counts-itself", "wrong_request_size", "wrong_request_size", "47 bytes, but sent only 43"),
    mistake("size-100mib-plus-1", "wrong_request_size", "wrong_request_size", "more than 100 MiB"),
    mistake("resp-size-too-large", "wrong_response_size", "wrong_response_size", "149 bytes, but sent only 145"),
    mistake("version-too-new", "api_not_offered", "api_not_offered", "offers only v0 to v13"),
    mistake("registration-at-broker", "api_not_offered", "api_not_offered", "a broker, not a controller"),
    mistake("crc-ieee", "invalid_batch_produced", "wrong_crc", "requires a CRC-32C"),
    mistake("crc-acks-0", "invalid_batch_produced", "wrong_crc", "requires a CRC-32C"),
    mistake("cut-batch", "invalid_batch_produced", "invalid_batch", "103 bytes, but only 96 follow"),
    mistake("two-batches", "invalid_batch_produced", "invalid_batch", "a second batch"),
    mistake("bytes-left-in-record", "invalid_batch_produced", "unused_bytes", "after the fields of a record"),
    mistake("offset-deltas-zero", "invalid_batch_produced", "invalid_batch", "record 1 has the offset delta 0"),
    mistake("lz4-block", "invalid_batch_produced", "not_decompressed", "as an LZ4 frame"),
    mistake("null-records", "null_records_produced", "null_records_produced", "null records for orders-0"),
    mistake("acks-2", "invalid_value", "invalid_value", "acks=2"),
    mistake("software-version", "invalid_value", "invalid_value", "software version \"(devel)\""),
    mistake("sasl-bare-token", "wrong_sasl_framing", "wrong_sasl_framing", "inside SaslAuthenticate"),
    mistake("resp-answered-twice", "unexpected_response", "unexpected_response", "responded twice"),
    mistake("resp-leader-not-listed", "inconsistent_metadata", "inconsistent_metadata", "not in its broker list"),
    mistake("resp-fetch-null-records", "null_records_fetched", "null_records_fetched", "null records for events-1"),
    mistake("resp-fetch-partition-missing", "partitions_mismatch", "partitions_mismatch", "partition events-1"),
    mistake("resp-fetch-base-offset-0", "invalid_batch_fetched", "batches_before_fetch_offset", "base offset"),
];

/// The recordings that resemble a mistake, but that Kafka and its clients accept.
pub const ACCEPTED: [&str; 10] = [
    "ok-acks-0-pipelined",
    "ok-correlation-ids",
    "ok-ctl-beat-tag-size",
    "ok-cut-second-batch",
    "ok-fetch-cut-batch",
    "ok-fetch-session",
    "ok-resp-apiversions-refusal-not-v0",
    "ok-resp-trailing-bytes",
    "ok-sasl-bare-token-v0",
    "ok-slow-request",
];

/// The password in [`bare_token_capture`].
pub const PASSWORD: &str = "hunter2-hunter2";

/// User names for a bare token. After its zero byte, `$` reads as the API key of SaslAuthenticate.
pub const USERS: [&str; 2] = ["alice", "$ConnectionString"];

/// The version of the Produce messages in these conversations.
pub const PRODUCE_VERSION: i16 = 7;

/// The offset of acks in a request from [`produce_request`].
const ACKS_AT: usize = 19;

/// The offset of the error code in a response from [`produce_response`].
const ERROR_AT: usize = 28;

/// A recording with one mistake.
pub struct Mistake {
    /// The name of the file, without its extension.
    pub name: &'static str,
    /// The rule of the first entry in the report.
    pub rule: &'static str,
    /// The name of the expert item in Wireshark.
    pub expert_item: &'static str,
    /// A part of the text of the entry.
    pub words: &'static str,
}

const fn mistake(name: &'static str, rule: &'static str, expert_item: &'static str, words: &'static str) -> Mistake {
    Mistake {
        name,
        rule,
        expert_item,
        words,
    }
}

/// The path of a recording.
pub fn path_of(name: &str) -> PathBuf {
    in_repository(format!("captures/protocol/{name}.pcap"))
}

/// One connection of the client `app` to a broker.
pub struct Conversation {
    /// The packets so far.
    pub capture: CaptureWriter,
    /// The only connection.
    pub connection: Connection,
}

impl Default for Conversation {
    fn default() -> Conversation {
        Conversation::new()
    }
}

impl Conversation {
    /// Opens a connection to port 9092.
    pub fn new() -> Conversation {
        let mut capture = CaptureWriter::new();
        let connection = capture.open(40_000, 9092);
        Conversation { capture, connection }
    }

    /// Sends bytes from the client, in one segment.
    pub fn request(&mut self, bytes: &[u8]) {
        self.capture.send(&mut self.connection, End::Client, bytes);
    }

    /// Sends bytes from the broker, in one segment.
    pub fn respond(&mut self, bytes: &[u8]) {
        self.capture.send(&mut self.connection, End::Server, bytes);
    }

    /// Produces a batch, and responds with this error code.
    pub fn produce(&mut self, id: i32, batch: Vec<u8>, error: i16) {
        self.request(&produce_request(id, -1, batch));
        self.respond(&produce_response(id, error));
    }

    /// Returns the pcap file.
    pub fn finish(self) -> Vec<u8> {
        self.capture.finish()
    }

    /// Finishes the capture, and makes its report.
    pub fn report(self) -> Report {
        report_of(&self.finish())
    }
}

/// A request of the client `app` with its size prefix. Its header has no tagged fields.
pub fn request(key: i16, version: i16, id: i32, body: &[u8]) -> Vec<u8> {
    let api = [key.to_be_bytes(), version.to_be_bytes()].concat();
    with_size_prefix([&api[..], &id.to_be_bytes(), b"\0\x03app", body].concat())
}

/// A response with its size prefix. Its header has no tagged fields.
pub fn response(id: i32, body: &[u8]) -> Vec<u8> {
    with_size_prefix([&id.to_be_bytes(), body].concat())
}

/// A Produce request for one partition. `id` is its correlation id.
pub fn produce_request(id: i32, acks: i16, batch: Vec<u8>) -> Vec<u8> {
    let mut request = produce::request_with_batches(PRODUCE_VERSION, id, "app", batch);
    request[ACKS_AT..ACKS_AT + 2].copy_from_slice(&acks.to_be_bytes());
    request
}

/// A Produce response for one partition. `id` is its correlation id.
pub fn produce_response(id: i32, error: i16) -> Vec<u8> {
    let mut response = produce::response(PRODUCE_VERSION, id, 1);
    response[ERROR_AT..ERROR_AT + 2].copy_from_slice(&error.to_be_bytes());
    response
}

/// A message whose last `count` bytes are replaced with `end`, and whose size prefix is right.
pub fn with_end(message: &[u8], count: usize, end: &[u8]) -> Vec<u8> {
    with_size_prefix([&message[4..message.len() - count], end].concat())
}

/// A batch of these encoded records, with a fixed timestamp.
pub fn batch_of(attributes: i16, records: &[Vec<u8>]) -> Vec<u8> {
    batch_at_time(
        1_700_000_000_000,
        0,
        attributes,
        records.len() as i32,
        &records.concat(),
    )
}

/// A valid batch with one record, whose value differs for each `id`.
pub fn valid_batch(id: i32) -> Vec<u8> {
    batch_of(0, &[record(0, &id.to_be_bytes())])
}

/// A batch in whose value a bit has changed after the checksum was computed.
pub fn batch_with_wrong_crc() -> Vec<u8> {
    let mut batch = valid_batch(0);
    let in_value = batch.len() - 2;
    batch[in_value] ^= 1;
    batch
}

/// A batch whose header and checksum are right, but whose records have the same offset delta.
pub fn batch_with_wrong_records() -> Vec<u8> {
    batch_of(0, &[record(0, b"one"), record(0, b"two")])
}

/// A producer that sends 300 kB of valid records, and then `last_batch`.
pub fn after_many_records(last_batch: Vec<u8>) -> Conversation {
    let mut conversation = Conversation::new();
    for id in 0..10 {
        conversation.produce(id, batch_of(0, &[record(0, &[id as u8; 30_000])]), 0);
    }
    conversation.produce(10, last_batch, 0);
    conversation
}

/// A client that sends its PLAIN token without a header after SaslHandshake v1.
pub fn bare_token_capture(user: &str) -> Vec<u8> {
    after_plain_handshake(&with_size_prefix(format!("\0{user}\0{PASSWORD}").into_bytes()))
}

/// A client that sends SaslAuthenticate v1 with the key of another API.
pub fn wrong_key_capture(key: i16) -> Vec<u8> {
    let token = with_size_prefix(format!("\0alice\0{PASSWORD}").into_bytes());
    after_plain_handshake(&request(key, 1, 2, &token))
}

fn after_plain_handshake(pdu: &[u8]) -> Vec<u8> {
    let mut conversation = Conversation::new();
    conversation.request(&request(17, 1, 1, b"\0\x05PLAIN"));
    conversation.respond(&response(1, b"\0\0\0\0\0\x01\0\x05PLAIN"));
    conversation.request(pdu);
    conversation.capture.close(&conversation.connection, End::Server);
    conversation.finish()
}

/// The report of a capture in memory.
pub fn report_of(capture: &[u8]) -> Report {
    kraft_capture::report_from(capture).expect("the capture should be readable")
}

/// A report as JSON on one line.
pub fn to_json(report: &Report) -> String {
    serde_json::to_string(report).expect("a report should be serializable")
}

/// The entries of all lists, each followed by its related ones.
pub fn all_entries(report: &Report) -> Vec<&Entry> {
    let lists = [&report.problems, &report.warnings, &report.resolved, &report.notes];
    let entries = lists.into_iter().flatten();
    entries
        .flat_map(|entry| [entry].into_iter().chain(&entry.related))
        .collect()
}

/// The rule of each entry.
pub fn rules(entries: &[Entry]) -> Vec<&str> {
    entries.iter().map(|entry| entry.rule.as_str()).collect()
}

/// Whether the rule of an entry is a violation of the protocol.
pub fn is_violation(entry: &Entry) -> bool {
    all_rules().any(|rule| rule.violation.is_some() && entry.rule == rule.info.name)
}

/// Fails if any entry is a violation of the protocol. `case` is for the message.
#[track_caller]
pub fn assert_no_violation(report: &Report, case: &str) {
    assert!(!all_entries(report).into_iter().any(is_violation), "{case}: {report}");
}

/// Fails unless the report has one problem, of this rule and with these words in its text.
#[track_caller]
pub fn assert_only_problem(report: &Report, rule: &str, words: &str) {
    assert_eq!(rules(&report.problems), [rule], "{report}");
    assert!(report.problems[0].text.contains(words), "{report}");
}

/// The reasons under *Not read*.
pub fn not_read(report: &Report) -> Vec<NotReadReason> {
    report.not_read.iter().map(|item| item.reason).collect()
}

/// The severity and the rule of each diagnostic of `kraft::decode`.
pub fn diagnostics(bytes: &[u8]) -> Vec<(Severity, String)> {
    let decoded = kraft_capture::decode(bytes);
    let all = decoded.messages.iter().flat_map(|message| &message.diagnostics);
    all.map(|diagnostic| (diagnostic.severity, diagnostic.rule.to_string()))
        .collect()
}

/// Writes frames as a capture with this snap length in bytes would.
pub fn with_snap_length(frames: &[Frame], length: usize) -> Vec<u8> {
    let mut file = PcapWriter::new(Vec::new()).expect("writing to a Vec should not fail");
    for (time, bytes) in frames {
        let packet = PcapPacket::new(*time, bytes.len() as u32, &bytes[..length.min(bytes.len())])
            .expect("the packet should be valid");
        file.write_packet(&packet).expect("writing to a Vec should not fail");
    }
    file.into_inner()
}
