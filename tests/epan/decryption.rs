//! Tests that the command loses nothing when it passes a file with TLS secrets to tshark.

use std::fs;
use std::path::Path;
use std::time::Duration;

use kraft::{NotReadReason, Report, Verdict, report_from};

use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::encapsulation::fragments;
use crate::support::frames::{Frame, frames_in, replace_frames};
use crate::support::produce_v3::{request, response};
use crate::support::tshark::tshark;
use crate::support::tshark_output::json_of;

const ENCRYPTED: &str = "captures/healthy/tls13-kafka-4.4.pcapng";
const TOPIC_AUTHORIZATION_FAILED: u8 = 29;

/// A producer on `port` that is not authorized. Its connection has 20 messages.
fn rejected_producer(port: u16) -> CaptureWriter {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, port);
    for id in 0..10 {
        writer.send(&mut connection, End::Client, &request(id));
        writer.send(&mut connection, End::Server, &response(id, TOPIC_AUTHORIZATION_FAILED));
    }
    writer
}

fn decrypted_alone() -> Report {
    Report::from_json(json_of(Path::new(ENCRYPTED)).as_bytes()).expect("tshark should print a report")
}

fn pcapng_block(kind: u32, words: &[u32], bytes: &[u8]) -> Vec<u8> {
    let mut body: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
    body.extend(bytes);
    body.resize(body.len().next_multiple_of(4), 0);
    let length = (12 + body.len() as u32).to_le_bytes();
    [&kind.to_le_bytes()[..], &length, &body, &length].concat()
}

/// A pcapng section with these frames, which begins when the encrypted capture ends.
fn section(frames: &[Frame]) -> Vec<u8> {
    let end = decrypted_alone().capture.end.expect("the capture should have frames");
    let mut section = pcapng_block(0x0a0d_0d0a, &[0x1a2b_3c4d, 1, u32::MAX, u32::MAX], &[]);
    section.extend(pcapng_block(1, &[1, 0], &[]));
    for (time, bytes) in frames {
        let micros = (Duration::from_nanos(end.0 as u64) + (*time - frames[0].0)).as_micros();
        let length = bytes.len() as u32;
        section.extend(pcapng_block(
            6,
            &[0, (micros >> 32) as u32, micros as u32, length, length],
            bytes,
        ));
    }
    section
}

fn after_encrypted_traffic(frames: &[Frame]) -> Vec<u8> {
    [
        fs::read(ENCRYPTED).expect("the bundled capture should be readable"),
        section(frames),
    ]
    .concat()
}

/// The reports of the command with tshark, and of the library without it.
fn reports(name: &str, capture: &[u8]) -> (Report, Report) {
    let json = tshark().run_command(&["--json", &tshark().write(&format!("{name}.pcapng"), capture)]);
    let with_tshark = Report::from_json(json.as_bytes()).expect("the output should be a JSON report");
    (with_tshark, report_from(capture).expect("the capture should be valid"))
}

fn rules(report: &Report) -> Vec<&str> {
    report.problems.iter().map(|problem| &*problem.rule).collect()
}

#[test]
fn unrelated_secrets_do_not_hide_kafka_on_the_port_of_another_protocol() {
    let key_log = b"# TLS secrets of another program\n";
    let secrets = pcapng_block(10, &[u32::from_be_bytes(*b"TLSK"), key_log.len() as u32], key_log);
    let capture = [section(&frames_in(&rejected_producer(8080).finish())), secrets].concat();
    let (with_tshark, alone) = reports("unrelated-secrets", &capture);
    assert_eq!(alone.verdict, Verdict::Problems);
    assert_eq!(with_tshark.to_string(), alone.to_string());
}

#[test]
fn decrypted_traffic_and_kafka_on_the_port_of_another_protocol_are_in_one_report() {
    let capture = after_encrypted_traffic(&frames_in(&rejected_producer(8080).finish()));
    let (with_tshark, alone) = reports("secrets-and-8080", &capture);
    let decrypted = decrypted_alone().capture.messages;
    assert_eq!(
        (with_tshark.capture.messages, with_tshark.capture.messages_decrypted),
        (decrypted + 20, decrypted)
    );
    assert_eq!((rules(&with_tshark), alone.problems.len()), (rules(&alone), 1));
}

/// Without Decode As, tshark misses the producer. With it, tshark takes HTTP for Kafka.
#[test]
fn a_report_of_tshark_that_lacks_or_invents_unencrypted_messages_is_not_taken() {
    let mut writer = rejected_producer(8080);
    let mut web = writer.open(41_000, 8080);
    writer.send(&mut web, End::Client, b"GET / HTTP/1.1\r\nHost: shop\r\n\r\n");
    writer.send(&mut web, End::Server, b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
    let capture = after_encrypted_traffic(&frames_in(&writer.finish()));
    let (with_tshark, alone) = reports("secrets-and-http", &capture);
    assert_eq!(
        (with_tshark.capture, rules(&with_tshark)),
        (alone.capture, rules(&alone))
    );
    let remedy = &with_tshark.not_read[0].remedy;
    assert!(
        remedy.contains("only 0 of the 20 unencrypted messages"),
        "{with_tshark}"
    );
}

#[test]
fn incomplete_datagrams_are_still_reported_after_decryption() {
    let frames = frames_in(&rejected_producer(9092).finish());
    let first_fragments = replace_frames(&frames[3..], |frame, id| vec![fragments(frame, 8, id).remove(0)]);
    let (with_tshark, _) = reports("secrets-and-fragments", &after_encrypted_traffic(&first_fragments));
    let reasons: Vec<NotReadReason> = with_tshark.not_read.iter().map(|entry| entry.reason).collect();
    assert!(with_tshark.capture.messages_decrypted > 0);
    assert_eq!(reasons, [NotReadReason::PacketsMissing]);
}

#[test]
fn a_decrypted_report_can_be_narrowed() {
    let file = tshark().readable_copy(Path::new(ENCRYPTED));
    let json = tshark().run_command(&["--json", "--client", "raft-client-1", &file]);
    let report = Report::from_json(json.as_bytes()).expect("the command should print a report");
    assert_eq!(report.capture, decrypted_alone().capture);
    assert_eq!(report.tables["clients"].len(), 1);

    let misspelled = tshark().try_run_command(&["--client", "raft-cilent-1", &file]);
    assert_eq!(misspelled.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&misspelled.stderr).contains("Similar: raft-client-1"));
}
