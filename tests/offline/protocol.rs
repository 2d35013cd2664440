//! Tests the checks whether Kafka and its clients accept a message: with the recordings in `captures/protocol`, and with
//! synthetic conversations.

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use kraft::internals::checks::all_rules;
use kraft::{ComponentKind, Entry, NotReadReason, Reader, Report, Severity, Verdict};
use pcap_file::pcap::{PcapPacket, PcapWriter};

use super::command::{Outcome, start, wait_for};
use crate::support::batches::{batch_at_time, batch_with_payload, record, varint};
use crate::support::bombs::{Framing, log_batch};
use crate::support::capture_writer::{CaptureWriter, Connection, End};
use crate::support::floods::{from_hex, with_size_prefix};
use crate::support::frames::{Frame, frames, pcap};
use crate::support::produce;
use crate::support::worst_cases::TrafficWriter;

/// A recording with one mistake.
pub(crate) struct Mistake {
    /// The name of the file, without its extension.
    pub name: &'static str,
    /// The rule of the first entry in the report.
    pub rule: &'static str,
    /// The name of the expert item in Wireshark.
    #[cfg_attr(
        not(feature = "plugin"),
        expect(dead_code, reason = "only the tests of the plugin read it")
    )]
    pub expert_item: &'static str,
    /// A part of the text of the entry.
    words: &'static str,
}

const fn mistake(name: &'static str, rule: &'static str, expert_item: &'static str, words: &'static str) -> Mistake {
    Mistake {
        name,
        rule,
        expert_item,
        words,
    }
}

/// The recorded mistakes. The sender is a server if the name starts with `resp-`, and otherwise the client `mine`.
#[rustfmt::skip]
pub(crate) const MISTAKES: [Mistake; 25] = [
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
    mistake("resp-leader-not-listed", "inconsistent_metadata", "inconsistent_metadata", "not in its list of brokers"),
    mistake("resp-fetch-null-records", "null_records_fetched", "null_records_fetched", "null records for events-1"),
    mistake("resp-fetch-partition-missing", "partitions_mismatch", "partitions_mismatch", "partition events-1"),
    mistake("resp-fetch-base-offset-0", "invalid_batch_fetched", "batches_before_fetch_offset", "base offset"),
];

/// The recordings that resemble a mistake, but that Kafka and its clients accept.
pub(crate) const ACCEPTED: [&str; 10] = [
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
pub(crate) const PASSWORD: &str = "hunter2-hunter2";
/// User names for a bare token. After its zero byte, `$` reads as the API key of SaslAuthenticate.
pub(crate) const USERS: [&str; 2] = ["alice", "$ConnectionString"];

const PRODUCE_VERSION: i16 = 7;
/// The offset of acks in a request from [`produce_request`].
const ACKS_AT: usize = 19;
/// The offset of the error code in a response from [`produce_response`].
const ERROR_AT: usize = 28;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

/// The path of a recording.
pub(crate) fn path_of(name: &str) -> PathBuf {
    PathBuf::from(format!("{}/captures/protocol/{name}.pcap", env!("CARGO_MANIFEST_DIR")))
}

/// One connection of the client `app` to a broker.
pub(crate) struct Conversation {
    capture: CaptureWriter,
    connection: Connection,
}

impl Conversation {
    fn new() -> Conversation {
        let mut capture = CaptureWriter::new();
        let connection = capture.open(40_000, 9092);
        Conversation { capture, connection }
    }

    fn request(&mut self, bytes: &[u8]) {
        self.capture.send(&mut self.connection, End::Client, bytes);
    }

    fn respond(&mut self, bytes: &[u8]) {
        self.capture.send(&mut self.connection, End::Server, bytes);
    }

    /// Produces a batch, and responds with this error code.
    fn produce(&mut self, id: i32, batch: Vec<u8>, error: i16) {
        self.request(&produce_request(id, -1, batch));
        self.respond(&produce_response(id, error));
    }

    /// Returns the pcap file.
    pub(crate) fn finish(self) -> Vec<u8> {
        self.capture.finish()
    }

    fn report(self) -> Report {
        report_of(&self.finish())
    }
}

fn request(key: i16, version: i16, id: i32, body: &[u8]) -> Vec<u8> {
    let api = [key.to_be_bytes(), version.to_be_bytes()].concat();
    with_size_prefix([&api[..], &id.to_be_bytes(), b"\0\x03app", body].concat())
}

fn response(id: i32, body: &[u8]) -> Vec<u8> {
    with_size_prefix([&id.to_be_bytes(), body].concat())
}

fn hex(text: &str) -> Vec<u8> {
    from_hex(&text.replace(' ', ""))
}

fn produce_request(id: i32, acks: i16, batch: Vec<u8>) -> Vec<u8> {
    let mut request = produce::request_with_batches(PRODUCE_VERSION, id, "app", batch);
    request[ACKS_AT..ACKS_AT + 2].copy_from_slice(&acks.to_be_bytes());
    request
}

fn produce_response(id: i32, error: i16) -> Vec<u8> {
    let mut response = produce::response(PRODUCE_VERSION, id, 1);
    response[ERROR_AT..ERROR_AT + 2].copy_from_slice(&error.to_be_bytes());
    response
}

/// A message whose last `count` bytes are replaced with `end`, and whose size prefix is right.
fn with_end(message: &[u8], count: usize, end: &[u8]) -> Vec<u8> {
    with_size_prefix([&message[4..message.len() - count], end].concat())
}

fn batch_of(attributes: i16, records: &[Vec<u8>]) -> Vec<u8> {
    batch_at_time(
        1_700_000_000_000,
        0,
        attributes,
        records.len() as i32,
        &records.concat(),
    )
}

/// A valid batch with one record, whose value differs for each `id`.
fn valid_batch(id: i32) -> Vec<u8> {
    batch_of(0, &[record(0, &id.to_be_bytes())])
}

fn batch_with_wrong_crc() -> Vec<u8> {
    let mut batch = valid_batch(0);
    let in_value = batch.len() - 2;
    batch[in_value] ^= 1;
    batch
}

/// A batch whose header and checksum are right, but whose records have the same offset delta.
pub(crate) fn batch_with_wrong_records() -> Vec<u8> {
    batch_of(0, &[record(0, b"one"), record(0, b"two")])
}

/// A producer that sends more than the sample, gets `error` for one more valid batch, and then sends `last_batch`.
pub(crate) fn beyond_the_sample(error: i16, last_batch: Vec<u8>) -> Conversation {
    let mut conversation = Conversation::new();
    for id in 0..9 {
        conversation.produce(id, batch_of(0, &[record(0, &[id as u8; 30_000])]), 0);
    }
    conversation.produce(9, valid_batch(9), error);
    conversation.produce(10, last_batch, 0);
    conversation
}

/// A client that sends its PLAIN token without a header after SaslHandshake v1.
pub(crate) fn bare_token_capture(user: &str) -> Vec<u8> {
    let mut conversation = Conversation::new();
    conversation.request(&request(17, 1, 1, b"\0\x05PLAIN"));
    conversation.respond(&response(1, b"\0\0\0\0\0\x01\0\x05PLAIN"));
    conversation.request(&with_size_prefix(format!("\0{user}\0{PASSWORD}").into_bytes()));
    conversation.capture.close(&conversation.connection, End::Server);
    conversation.finish()
}

fn report_of(capture: &[u8]) -> Report {
    kraft::report_from(capture).expect("the capture should be readable")
}

fn recorded_report(name: &str) -> Report {
    kraft::report(path_of(name)).expect("the capture should be readable")
}

fn to_json(report: &Report) -> String {
    serde_json::to_string(report).expect("a report should be serializable")
}

/// The entries of all lists, each followed by its related ones.
fn all_entries(report: &Report) -> Vec<&Entry> {
    let lists = [&report.problems, &report.warnings, &report.resolved, &report.notes];
    let entries = lists.into_iter().flatten();
    entries
        .flat_map(|entry| [entry].into_iter().chain(&entry.related))
        .collect()
}

fn rules(entries: &[Entry]) -> Vec<&str> {
    entries.iter().map(|entry| entry.rule.as_str()).collect()
}

fn is_violation(entry: &Entry) -> bool {
    all_rules().any(|rule| rule.violation.is_some() && entry.rule == rule.name)
}

#[track_caller]
fn assert_no_violation(report: &Report, case: &str) {
    assert!(!all_entries(report).into_iter().any(is_violation), "{case}: {report}");
}

#[track_caller]
fn assert_only_problem(report: &Report, rule: &str, words: &str) {
    assert_eq!(rules(&report.problems), [rule], "{report}");
    assert!(report.problems[0].text.contains(words), "{report}");
}

fn not_read(report: &Report) -> Vec<NotReadReason> {
    report.not_read.iter().map(|item| item.reason).collect()
}

fn run(arguments: &[&str], stdin: &[u8]) -> Outcome {
    let mut child = start(arguments);
    // The command may exit without reading.
    let _ = child.stdin.take().expect("it is piped").write_all(stdin);
    wait_for(child)
}

/// The severity and the rule of each diagnostic of `kraft::decode`.
fn diagnostics(bytes: &[u8]) -> Vec<(Severity, String)> {
    let decoded = kraft::decode(bytes);
    let all = decoded.messages.iter().flat_map(|message| &message.diagnostics);
    all.map(|diagnostic| (diagnostic.severity, diagnostic.rule.to_string()))
        .collect()
}

#[test]
fn each_recording_of_the_folder_is_tested() {
    let folder = fs::read_dir("captures/protocol").expect("the folder should exist");
    assert_eq!(folder.count(), MISTAKES.len() + ACCEPTED.len());
}

#[test]
fn each_mistake_is_the_first_entry_and_names_its_sender() {
    for mistake in MISTAKES {
        let report = recorded_report(mistake.name);
        // The Java client tolerates null records.
        let list = match mistake.rule {
            "null_records_fetched" => &report.warnings,
            _ => &report.problems,
        };
        let entry = list.first().unwrap_or_else(|| panic!("{}: {report}", mistake.name));
        assert_eq!(entry.rule, mistake.rule, "{report}");
        assert!(entry.text.contains(mistake.words), "{report}");
        assert!(list.iter().all(is_violation), "{report}");

        let sender = entry.text.split(' ').next().unwrap_or_default();
        if mistake.name.starts_with("resp-") {
            assert_eq!(entry.component.kind, ComponentKind::Endpoint, "{report}");
            assert!(entry.component.name.ends_with(&format!(" to {sender}")), "{report}");
        } else {
            assert_eq!(entry.component.kind, ComponentKind::Client, "{report}");
            assert!(entry.component.name.starts_with("mine"), "{report}");
            assert!(entry.text.starts_with("Client mine "), "{report}");
        }
    }
}

#[test]
fn no_entry_guesses_at_what_a_violation_explains() {
    const GUESSES: [&str; 6] = ["sasl", "a key", "hang", "quota", "throttl", "has failed"];

    for mistake in MISTAKES {
        let report = recorded_report(mistake.name);
        let entries = all_entries(&report).into_iter();
        for entry in entries.filter(|entry| !is_violation(entry)) {
            let cause = entry.cause.as_ref().map_or("", |cause| &*cause.text);
            let words = format!("{} {cause} {}", entry.text, entry.remedy).to_lowercase();
            assert!(!GUESSES.iter().any(|guess| words.contains(guess)), "{report}");
        }
    }
}

#[test]
fn the_reaction_of_the_peer_is_folded_under_the_violation() {
    for (name, symptom, reaction) in [
        ("two-batches", "requests_rejected", "INVALID_RECORD"),
        ("crc-ieee", "requests_rejected", "CORRUPT_MESSAGE"),
        ("version-too-new", "closed_early", "closes the connection"),
        ("null-records", "no_first_response", "never responds"),
    ] {
        let report = recorded_report(name);
        assert_eq!(rules(&report.problems[0].related), [symptom], "{report}");
        assert!(report.problems[0].remedy.contains(reaction), "{report}");
    }
}

#[test]
fn a_batch_that_kafka_stores_is_not_called_rejected() {
    let report = recorded_report("offset-deltas-zero");
    assert!(report.problems[0].remedy.contains("Kafka stores"), "{report}");
    assert_eq!(report.capture.records_produced, 3);
}

#[test]
fn deviations_that_peers_accept_are_no_trouble() {
    for name in ACCEPTED {
        let report = recorded_report(name);
        assert_eq!(report.verdict, Verdict::Ok, "{name}: {report}");
        assert_no_violation(&report, name);
    }
}

#[test]
fn the_values_of_a_malformed_message_are_no_evidence() {
    let report_without = |missing: usize| {
        let mut conversation = Conversation::new();
        conversation.request(&produce_request(1, -1, valid_batch(1)));
        conversation.respond(&with_end(
            &produce_response(1, TOPIC_AUTHORIZATION_FAILED),
            missing,
            &[],
        ));
        conversation.report()
    };

    let whole = report_without(0);
    assert!(whole.to_string().contains("TOPIC_AUTHORIZATION_FAILED"), "{whole}");
    assert_eq!(whole.tables["clients"][0]["errors"], 1);

    let malformed = report_without(2);
    assert_only_problem(&malformed, "malformed_response", "Throttle Time");
    assert_eq!(malformed.tables["clients"][0]["errors"], 0);
    assert!(
        !to_json(&malformed).contains("TOPIC_AUTHORIZATION_FAILED"),
        "{malformed}"
    );
}

#[test]
fn the_records_of_a_malformed_request_are_not_counted() {
    const TOPIC_COUNT_END: usize = 28;

    let mut request = produce_request(2, -1, valid_batch(2));
    request[TOPIC_COUNT_END] = 2;
    let mut conversation = Conversation::new();
    conversation.produce(1, valid_batch(1), 0);
    conversation.request(&request);

    let report = conversation.report();
    assert_only_problem(&report, "malformed_request", "Produce v7");
    assert_eq!(report.capture.records_produced, 1);
    assert_eq!(report.tables["producers"][0]["sent"], 1);
}

/// The mock cluster of librdkafka writes a layout in which the range of versions reads as a pause of 20 minutes.
#[test]
fn only_the_error_code_of_a_rejected_api_versions_request_counts() {
    for body in ["0023 01 0012 0000 0002 00000000", "0023 01 00120000 00"] {
        let mut conversation = Conversation::new();
        conversation.request(&request(18, 3, 1, b"\0\x04app\x021\0"));
        conversation.respond(&response(1, &hex(body)));
        conversation.request(&request(18, 0, 2, &[]));
        conversation.respond(&response(2, &hex("0000 00000002 0000 0000 0007 0012 0000 0002")));
        conversation.produce(3, valid_batch(3), 0);

        let report = conversation.report();
        assert_eq!(report.verdict, Verdict::Ok, "{report}");
        assert!(!report.to_string().contains("quota"), "{report}");
        assert_eq!(report.tables["clients"][0]["throttled"].to_string(), "");
    }
}

#[test]
fn a_throttle_time_before_trailing_bytes_only_counts_if_the_client_pauses() {
    const THROTTLE: Duration = Duration::from_secs(2);

    let is_throttled = |trailing: &[u8], pause: Duration| {
        let end = [&(THROTTLE.as_millis() as i32).to_be_bytes(), trailing].concat();
        let mut conversation = Conversation::new();
        for id in 0..8 {
            conversation.request(&produce_request(id, -1, valid_batch(id)));
            conversation.respond(&with_end(&produce_response(id, 0), 4, &end));
            conversation.capture.pause(pause);
        }
        let report = conversation.report();
        assert_no_violation(&report, "throttled");

        let is_in_entry = report.to_string().contains("quota");
        let is_in_table = !report.tables["clients"][0]["throttled"].to_string().is_empty();
        assert_eq!(is_in_entry, is_in_table, "{report}");
        is_in_table
    };
    assert!(is_throttled(&[], THROTTLE / 2));
    assert!(is_throttled(&[0, 0], THROTTLE));
    assert!(!is_throttled(&[0, 0], THROTTLE / 2));
}

#[test]
fn no_missing_packet_and_no_late_start_leads_to_an_accusation() {
    for name in ACCEPTED {
        let all = frames(path_of(name));
        for index in 0..all.len() {
            let without_one = [&all[..index], &all[index + 1..]].concat();
            assert_no_violation(&report_of(&pcap(&without_one)), &format!("{name} without {index}"));
            assert_no_violation(&report_of(&pcap(&all[index..])), &format!("{name} from {index}"));
        }
    }
}

/// Writes frames as a capture with this snap length in bytes would.
pub(crate) fn with_snap_length(frames: &[Frame], length: usize) -> Vec<u8> {
    let mut file = PcapWriter::new(Vec::new()).expect("writing to a Vec should not fail");
    for (time, bytes) in frames {
        let packet = PcapPacket::new(*time, bytes.len() as u32, &bytes[..length.min(bytes.len())]);
        file.write_packet(&packet).expect("writing to a Vec should not fail");
    }
    file.into_writer()
}

#[test]
fn packets_that_a_snap_length_has_cut_are_not_read() {
    for name in ACCEPTED {
        for length in [72, 96, 160] {
            let report = report_of(&with_snap_length(&frames(path_of(name)), length));
            assert_no_violation(&report, name);
            assert!(
                not_read(&report).contains(&NotReadReason::PacketsCut),
                "{name}: {report}"
            );
        }
    }
}

#[test]
fn a_response_to_a_request_that_was_not_captured_is_not_unexpected() {
    let mut conversation = Conversation::new();
    conversation.produce(1, valid_batch(1), 0);
    conversation.connection.lose(End::Client, 120);
    conversation.respond(&produce_response(2, 0));
    conversation.produce(3, valid_batch(3), 0);

    let report = conversation.report();
    assert_no_violation(&report, "lost request");
    assert_eq!(not_read(&report), [NotReadReason::PacketsMissing]);
}

#[test]
fn after_a_late_start_a_malformed_message_only_counts_once_an_exchange_was_read() {
    let report_after = |valid_exchanges: i32| {
        let mut conversation = Conversation {
            capture: CaptureWriter::new(),
            connection: Connection::midstream(40_000, 9092),
        };
        for id in 0..valid_exchanges {
            conversation.produce(id, valid_batch(id), 0);
        }
        conversation.request(&produce_request(9, -1, valid_batch(9)));
        conversation.respond(&with_end(&produce_response(9, 0), 2, &[]));
        conversation.report()
    };

    let doubtful = report_after(0);
    assert_no_violation(&doubtful, "late start");
    assert_eq!(not_read(&doubtful), [NotReadReason::Undecoded]);
    assert_only_problem(&report_after(1), "malformed_response", "Produce v7");
}

#[test]
fn a_version_that_is_newer_than_the_schema_is_not_read() {
    let mut conversation = Conversation::new();
    conversation.request(&request(18, 0, 1, &[]));
    conversation.respond(&response(1, &hex("0000 00000001 0003 0000 0020")));
    conversation.request(&request(3, 0x20, 2, &hex("00 ffffffffff")));
    conversation.respond(&response(2, &hex("00 ffffffffff")));

    let report = conversation.report();
    assert_no_violation(&report, "newer version");
    assert_eq!(report.verdict, Verdict::Incomplete, "{report}");
    assert_eq!(not_read(&report), [NotReadReason::Undecoded]);
}

#[test]
fn responses_must_come_in_the_order_of_their_requests() {
    let report_for = |order: [i32; 2]| {
        let mut conversation = Conversation::new();
        conversation.request(&produce_request(1, -1, valid_batch(1)));
        conversation.request(&produce_request(2, -1, valid_batch(2)));
        for id in order {
            conversation.respond(&produce_response(id, 0));
        }
        conversation.report()
    };
    assert_eq!(report_for([1, 2]).verdict, Verdict::Ok);
    assert_only_problem(&report_for([2, 1]), "unexpected_response", "out of order");
}

#[test]
fn a_response_that_no_request_awaits_is_a_problem() {
    for (acks, id, words) in [(-1, 77, "which no request in flight has"), (0, 2, "acks=0 gets none")] {
        let mut conversation = Conversation::new();
        conversation.produce(1, valid_batch(1), 0);
        conversation.request(&produce_request(2, acks, valid_batch(2)));
        conversation.respond(&produce_response(id, 0));
        assert_only_problem(&conversation.report(), "unexpected_response", words);
    }
}

#[test]
fn a_produce_response_must_have_the_partitions_of_its_request() {
    for (partitions, words) in [(2, "orders-1, which was not requested"), (0, "lacks all partitions")] {
        let mut conversation = Conversation::new();
        conversation.request(&produce_request(1, -1, valid_batch(1)));
        conversation.respond(&produce::response(PRODUCE_VERSION, 1, partitions));
        assert_only_problem(&conversation.report(), "partitions_mismatch", words);
    }
}

#[test]
fn records_beyond_the_sample_are_only_checked_on_request() {
    let capture = beyond_the_sample(0, batch_with_wrong_records()).finish();
    assert_no_violation(&report_of(&capture), "beyond the sample");

    let verified = Reader::new().stream("capture", &capture[..]).verify().report();
    let verified = verified.expect("the capture should be readable");
    assert_only_problem(&verified, "invalid_batch_produced", "offset delta");

    assert_eq!(run(&["--check", "-"], &capture).status, 0);
    assert_eq!(run(&["--check", "--verify", "-"], &capture).status, 1);
}

#[test]
fn the_sample_starts_again_after_an_error() {
    let report = beyond_the_sample(NOT_LEADER_OR_FOLLOWER, batch_with_wrong_records()).report();
    assert_only_problem(&report, "invalid_batch_produced", "offset delta");
}

#[test]
fn the_checksum_is_also_checked_beyond_the_sample() {
    let report = beyond_the_sample(0, batch_with_wrong_crc()).report();
    assert_only_problem(&report, "invalid_batch_produced", "checksum");
}

#[test]
fn an_invalid_batch_with_acks_0_is_not_counted_as_produced() {
    let mut conversation = Conversation::new();
    conversation.request(&produce_request(1, 0, valid_batch(1)));
    conversation.request(&produce_request(2, 0, batch_with_wrong_crc()));
    conversation.capture.close(&conversation.connection, End::Server);

    let report = conversation.report();
    assert_only_problem(&report, "invalid_batch_produced", "checksum");
    assert!(report.problems[0].remedy.contains("drops the records"), "{report}");
    assert_eq!(report.capture.records_produced, 1);
}

#[test]
fn an_invalid_value_with_acks_0_is_not_said_to_get_a_response() {
    const TRANSACTIONAL_BIT: i16 = 1 << 4;

    let mut conversation = Conversation::new();
    conversation.request(&produce_request(
        1,
        0,
        batch_of(TRANSACTIONAL_BIT, &[record(0, b"one")]),
    ));

    let report = conversation.report();
    assert_only_problem(&report, "invalid_value", "no transactional id");
    assert!(report.problems[0].remedy.contains("closes the connection"), "{report}");
}

/// Fetch v4 from offset 0 of orders-0.
fn fetch_request(id: i32) -> Vec<u8> {
    let limits = hex("ffffffff 000001f4 00000001 00100000 00");
    let topics = hex("00000001 0006 6f7264657273 00000001 00000000 0000000000000000 00100000");
    request(1, 4, id, &[limits, topics].concat())
}

/// The response to [`fetch_request`], with a high watermark of 100.
fn fetch_response(id: i32, batches: &[u8]) -> Vec<u8> {
    let topics = hex("00000000 00000001 0006 6f7264657273 00000001");
    let partition = hex("00000000 0000 0000000000000064 0000000000000064 ffffffff");
    response(id, &[topics, partition, with_size_prefix(batches.to_vec())].concat())
}

#[test]
fn a_corrupt_batch_explains_the_reader_that_is_stuck_at_it() {
    let mut conversation = Conversation::new();
    for id in 0..40 {
        conversation.request(&fetch_request(id));
        conversation.respond(&fetch_response(id, &batch_with_wrong_crc()));
        conversation.capture.pause(Duration::from_secs(1));
    }

    let report = conversation.report();
    assert_only_problem(
        &report,
        "invalid_batch_fetched",
        "orders-0: the batch at offset 0 has a wrong checksum",
    );
    let related = &report.problems[0].related;
    let is_about_reader = |entry: &Entry| entry.component.kind == ComponentKind::Reader;
    assert!(related.iter().any(is_about_reader), "{report}");
    assert!(!report.warnings.iter().any(is_about_reader), "{report}");
}

#[test]
fn a_cut_batch_is_an_error_in_a_request_but_not_in_a_response() {
    let batch = valid_batch(1);
    let cut = &batch[..batch.len() - 3];
    let in_request = diagnostics(&produce_request(1, -1, cut.to_vec()));
    assert_eq!(in_request, [(Severity::Error, "invalid_batch".to_owned())]);
    let exchange = [fetch_request(1), fetch_response(1, cut)].concat();
    assert!(kraft::decode(&exchange).is_valid());
}

#[test]
fn bytes_left_in_a_record_are_an_error_but_those_after_the_body_are_a_note() {
    let fields = &record(0, b"one")[1..];
    let padded = [&varint(fields.len() as i32 + 2), fields, &[0, 0]].concat();
    let in_record = produce_request(1, -1, batch_of(0, &[padded]));
    assert_eq!(diagnostics(&in_record), [(Severity::Error, "unused_bytes".to_owned())]);
    let after_body = with_end(&produce_request(1, -1, valid_batch(1)), 0, &[0, 0]);
    assert_eq!(
        diagnostics(&after_body),
        [(Severity::Note, "trailing_bytes".to_owned())]
    );
}

/// BrokerHeartbeat with tag 0, which v1 has added. Its value is an empty array, of one byte.
fn heartbeat_with_tag(version: i16, declared_size: u8) -> Vec<u8> {
    let fields = hex("00 00000001 0000000000000005 0000000000000009 00 00");
    request(63, version, 1, &[&fields[..], &[1, 0, declared_size, 1]].concat())
}

#[test]
fn a_known_tag_in_too_early_a_version_is_an_error() {
    assert_eq!(diagnostics(&heartbeat_with_tag(1, 1)), []);
    let too_early = diagnostics(&heartbeat_with_tag(0, 1));
    assert_eq!(too_early, [(Severity::Error, "tag_not_in_version".to_owned())]);
}

#[test]
fn a_wrong_size_of_a_known_tag_is_only_a_note() {
    for size in [0, 40] {
        assert_eq!(
            diagnostics(&heartbeat_with_tag(1, size)),
            [(Severity::Note, "tag_size".to_owned())]
        );
    }
}

#[test]
fn check_fails_for_malformed_messages() {
    let outcome = run(&["--check", "captures/bad/malformed-truncated-response.pcap"], &[]);
    assert_eq!(outcome.status, 1, "{outcome:?}");
    assert!(outcome.stdout.contains("malformed BrokerRegistration"), "{outcome:?}");
}

#[test]
fn decode_fails_for_what_kafka_rejects() {
    for (request, status, words) in [
        (produce_request(1, 1, valid_batch(1)), 0, "ProduceRequest"),
        (produce_request(1, 2, valid_batch(1)), 1, "acks=2"),
        (produce_request(1, 1, batch_with_wrong_crc()), 1, "wrong_crc"),
    ] {
        let outcome = run(&["decode"], &request);
        assert_eq!(outcome.status, status, "{outcome:?}");
        assert!(outcome.stdout.contains(words), "{outcome:?}");
    }
}

#[test]
fn a_bare_token_is_recognized_and_never_shown() {
    for user in USERS {
        let report = report_of(&bare_token_capture(user));
        assert_only_problem(&report, "wrong_sasl_framing", "Client app");
        assert!(!to_json(&report).contains(PASSWORD), "{report}");
    }
}

/// The report of one Fetch response with these batches for each partition.
fn report_of_fetch(partitions: usize, records: &[u8], configure: fn(Reader) -> Reader) -> Report {
    let capture = TrafficWriter::capture(|traffic| traffic.consume("logs", partitions, records));
    let reader = configure(Reader::new().stream("", std::io::Cursor::new(capture)));
    reader.report().expect("it is a capture")
}

fn has_invalid_batch(report: &Report) -> bool {
    let mut entries = report.problems.iter().flat_map(Entry::with_related);
    entries.any(|entry| entry.rule == "invalid_batch_fetched")
}

#[test]
fn the_first_batch_is_checked_however_well_it_is_compressed() {
    let report = report_of_fetch(1, &log_batch(1_000_000, 30_000, 30_001), |reader| reader);
    assert!(has_invalid_batch(&report), "{report}");
}

#[test]
fn verify_reads_all_of_a_large_response_of_logs_and_the_sample_skips_the_rest_silently() {
    const COUNT: i32 = 5000;
    const BATCHES: i64 = 90;
    let at = |number| 1_000_000 + number * i64::from(COUNT);
    let mut records: Vec<u8> = (0..BATCHES)
        .flat_map(|number| log_batch(at(number), COUNT, COUNT))
        .collect();
    records.extend(log_batch(at(BATCHES), COUNT, COUNT + 1));

    let verified = report_of_fetch(1, &records, |reader| reader.verify());
    assert!(
        has_invalid_batch(&verified) && verified.not_read.is_empty(),
        "{verified}"
    );
    let sampled = report_of_fetch(1, &records, |reader| reader);
    assert!(!has_invalid_batch(&sampled) && sampled.not_read.is_empty(), "{sampled}");
}

#[test]
fn partitions_share_one_budget_whose_end_only_verify_reports() {
    let compressed = Framing::Zstd.compress(&record(0, &[0; 100_000]));
    let bomb = batch_with_payload(1_000_000, 4, 1, &compressed);
    let verified = report_of_fetch(100, &bomb, |reader| reader.verify());
    let reasons: Vec<_> = verified
        .not_read
        .iter()
        .map(|entry| (entry.reason, entry.count))
        .collect();
    assert_eq!(reasons, [(NotReadReason::Limit, 1)], "{verified}");
    assert!(report_of_fetch(100, &bomb, |reader| reader).not_read.is_empty());
}

#[test]
fn checksums_are_still_checked_after_the_budget_is_spent() {
    let empty_records = Framing::Zstd.compress(&record(0, b"").repeat(4000));
    let mut damaged = batch_with_payload(2_000_000, 0, 1, &record(0, b"a"));
    *damaged.last_mut().expect("it has a record") ^= 1;
    let records = [batch_with_payload(1_000_000, 4, 4000, &empty_records), damaged].concat();
    assert!(has_invalid_batch(&report_of_fetch(1, &records, |reader| reader)));
}
