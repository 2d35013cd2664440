//! Tests that each byte of TCP payload is read or reported, by both hosts and by both the report and the export of records.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use End::{Client, Server};
use kraft::{NotRead, NotReadReason, Reader, Verdict};
use kraft_state::ByteAccount;
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::captured::first_pass;
use kraft_testing::corpus::{all_captures, in_parallel, regression_captures};
use kraft_testing::produce;
use serde_json::{Value, json};

use super::report::read;
use crate::harness::tshark::{FileRequests, tshark};

fn account_of(capture: impl AsRef<Path>) -> ByteAccount {
    let (_, analysis) = first_pass(Reader::new().file(capture));
    analysis.state().byte_account()
}

/// The sequence numbers that one side of a connection has used.
struct UsedNumbers {
    start: i64,
    end: i64,
    fin: i64,
}

/// The fields from which [`payload_bytes`] computes its result.
const SEGMENT_FIELDS: [&str; 5] = ["tcp.stream", "tcp.srcport", "tcp.seq", "tcp.len", "tcp.flags.str"];

/// Asks sharkd for the [`SEGMENT_FIELDS`] of each TCP segment in a capture.
fn request_segments(capture: &Path) -> FileRequests {
    let mut query = json!({"filter": "tcp.flags.reset == 0 && !icmp && !icmpv6"});
    for (column, field) in SEGMENT_FIELDS.iter().enumerate() {
        // In a tunnel, the last occurrence is the inner one.
        query[format!("column{column}")] = format!("{field}:-1").into();
    }
    FileRequests {
        file: tshark().readable_copy(capture),
        requests: vec![("frames", query)],
    }
}

/// The TCP payload of a capture in bytes, according to Wireshark's relative sequence numbers.
fn payload_bytes(segments: &Value) -> u64 {
    let mut sides = BTreeMap::new();
    for segment in segments.as_array().expect("the result is a list of frames") {
        let fields = [0, 1, 2, 3, 4].map(|column| segment["c"][column].as_str().expect("a cell is text"));
        let number = |index: usize| i64::from(fields[index].parse::<u32>().expect("a number") as i32);
        let fin = i64::from(fields[4].contains('F'));
        let start = number(2) + i64::from(fields[4].contains('S'));
        let end = start + number(3) + fin;
        let used = sides
            .entry((fields[0], fields[1]))
            .or_insert(UsedNumbers { start, end, fin });
        if number(3) > 1 {
            used.start = used.start.min(start);
        }
        used.end = used.end.max(end);
        used.fin |= fin;
    }
    sides
        .values()
        .map(|used| (used.end - used.start - used.fin).max(0) as u64)
        .sum()
}

#[test]
#[ignore = "slow"]
fn the_categories_add_up_to_the_payload_of_each_capture() {
    let captures = [all_captures(), regression_captures()].concat();
    let requests = Vec::from_iter(captures.iter().map(|capture| request_segments(capture)));
    let results = tshark().sharkd_on_files(&requests);
    let payloads = results.iter().map(|results| payload_bytes(&results[0]));
    let payloads: BTreeMap<&Path, u64> = captures.iter().map(PathBuf::as_path).zip(payloads).collect();
    in_parallel(&captures, |capture| {
        let account = account_of(capture);
        let unread: u64 = account.unread.values().map(|unread| unread.bytes).sum();
        let sum = account.decoded + account.copies + account.cut_off + account.aborted + account.foreign + unread;
        assert_eq!(sum, payloads[capture], "{capture:?}");
    });
}

fn request(id: i32) -> Vec<u8> {
    produce::request(9, id, "shop", 200)
}

fn response(id: i32) -> Vec<u8> {
    produce::response(9, id, 1)
}

fn exchange(writer: &mut CaptureWriter, connection: &mut Connection, id: i32) {
    writer.send(connection, Client, &request(id));
    writer.send(connection, Server, &response(id));
}

/// Writes a capture in which a healthy client of the server on `port` follows the traffic of `write`.
fn before_healthy_client(name: &str, port: u16, write: impl Fn(&mut CaptureWriter)) -> String {
    let mut writer = CaptureWriter::new();
    write(&mut writer);
    let mut healthy = writer.open(50_001, port);
    exchange(&mut writer, &mut healthy, 1);
    tshark().write(&format!("account-{name}.pcap"), &writer.finish())
}

fn texts(entries: &[NotRead]) -> Vec<String> {
    entries.iter().map(|entry| entry.text.to_string()).collect()
}

/// The texts under *Not read*, on which all views have to agree.
fn not_read(file: &str) -> Vec<String> {
    let expected = texts(&kraft::report(file).expect("readable").not_read);
    assert_eq!(texts(&read(&["-r", file, "-z", "kraft,json"]).not_read), expected);
    let mut records = Reader::new().file(file).allow_incomplete().records().expect("readable");
    assert!(records.by_ref().count() > 0);
    assert_eq!(texts(&records.not_read()), expected);
    expected
}

#[test]
fn unrecognized_data_is_reported_only_for_a_kafka_server() {
    let file = before_healthy_client("unrecognized", 29_092, |writer| {
        for port in [29_092, 29_093] {
            let mut connection = writer.open(50_002, port);
            writer.send(&mut connection, Client, &[0xee; 30]);
        }
    });
    assert_eq!(
        not_read(&file),
        ["30 bytes could not be read as Kafka requests or their responses, on a connection to 10.20.0.2:29092"]
    );
}

#[test]
fn a_whole_message_at_the_start_is_not_cut_off() {
    let file = before_healthy_client("whole", 29_092, |writer| {
        let mut connection = Connection::midstream(50_002, 29_092);
        writer.send(&mut connection, Client, &[0xee; 30]);
        writer.send(&mut connection, Client, &[0, 0, 0, 4, 9, 9, 9, 9]);
    });
    assert!(not_read(&file)[0].starts_with("8 bytes could not be read"));
}

#[test]
fn messages_in_transit_and_responses_to_earlier_requests_are_cut_off() {
    let file = before_healthy_client("cut-off", 9092, |writer| {
        let mut connection = Connection::midstream(50_002, 9092);
        writer.send(&mut connection, Client, &request(7)[100..]);
        writer.send(&mut connection, Server, &response(7));
        exchange(writer, &mut connection, 8);
        writer.send(&mut connection, Client, &request(9)[..100]);
    });
    assert_eq!(not_read(&file), [""; 0]);
    assert_eq!(account_of(&file).cut_off as usize, request(7).len() + response(7).len());
}

#[test]
fn a_message_that_stays_incomplete_is_reported_unless_a_close_has_aborted_it() {
    for is_closed in [false, true] {
        let file = before_healthy_client(&format!("incomplete-{is_closed}"), 9092, |writer| {
            let mut connection = writer.open(50_002, 9092);
            exchange(writer, &mut connection, 1);
            writer.send(&mut connection, Client, &request(2)[..100]);
            if is_closed {
                writer.close(&connection, Client);
            }
            writer.pause(Duration::from_secs(10));
        });
        if is_closed {
            assert_eq!((not_read(&file).len(), account_of(&file).aborted), (0, 100));
        } else {
            assert_eq!(
                not_read(&file),
                ["A message on a connection to 10.20.0.2:9092 was never completed"]
            );
        }
    }
}

#[test]
fn a_slow_response_at_the_start_is_cut_off() {
    let file = before_healthy_client("slow-start", 9092, |writer| {
        let mut connection = Connection::midstream(50_002, 9092);
        for _ in 0..12 {
            writer.send(&mut connection, Server, &[0xee; 1400]);
            writer.pause(Duration::from_secs(1));
        }
        exchange(writer, &mut connection, 8);
    });
    assert_eq!(not_read(&file), [""; 0]);
    assert_eq!(account_of(&file).cut_off, 12 * 1400);
}

#[test]
fn a_wrong_size_that_swallows_whole_messages_is_not_in_transit() {
    let file = before_healthy_client("swallowed", 9092, |writer| {
        let mut connection = writer.open(50_002, 9092);
        exchange(writer, &mut connection, 1);
        writer.send(
            &mut connection,
            Client,
            &[&900_000_u32.to_be_bytes(), &request(2)[4..]].concat(),
        );
        writer.send(&mut connection, Client, &request(3));
    });
    assert_eq!(
        not_read(&file),
        ["A message on a connection to 10.20.0.2:9092 was never completed"]
    );
}

#[test]
fn a_port_of_the_builtin_dissector_is_reported() {
    for port in [9092, 29_092] {
        let file = before_healthy_client(&format!("builtin-{port}"), port, |_| {});
        let report = read(&[
            "-r",
            &file,
            "-d",
            &format!("tcp.port=={port},kafka"),
            "-z",
            "kraft,json",
        ]);
        let expected = format!("Wireshark's built-in Kafka dissector was given a connection to 10.20.0.2:{port}");
        assert_eq!(
            (report.verdict, texts(&report.not_read)),
            (Verdict::Incomplete, vec![expected])
        );
    }
}

#[test]
fn a_session_reset_is_reported() {
    let file = before_healthy_client("reset", 9092, |_| {});
    for (frames, expected) in [("3", &[NotReadReason::Limit][..]), ("100", &[])] {
        let report = read(&["-M", frames, "-r", &file, "-z", "kraft,json"]);
        let reasons: Vec<_> = report.not_read.iter().map(|entry| entry.reason).collect();
        assert_eq!(reasons, expected);
    }
}

#[test]
fn a_session_reset_is_also_reported_for_a_table_and_without_the_analysis() {
    let file = before_healthy_client("reset-table", 9092, |_| {});
    for (option, preference) in [
        ("kraft,errors", "kraft.analyze:TRUE"),
        ("kraft,json", "kraft.analyze:FALSE"),
    ] {
        let (stdout, stderr) = tshark().output(&["-q", "-M", "3", "-r", &file, "-z", option, "-o", preference]);
        let text = stdout + &stderr;
        assert_eq!(
            text.matches("frame numbers count from the last reset").count(),
            1,
            "{text}"
        );
    }
}

#[test]
fn unusual_openings_of_healthy_clients_are_read() {
    // Sarama sends its Kerberos tokens without SaslHandshake, and kafka-python probes with ListGroups v0.
    let token = b"\0\0\0\x13\x60\x11\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02SECRET";
    let list_groups = b"\0\0\0\x10\0\x10\0\0\0\0\0\x01\0\x06python";
    for (port, opening) in [(9092, &token[..]), (29_092, list_groups)] {
        let file = before_healthy_client(&format!("opening-{port}"), port, |writer| {
            let mut connection = writer.open(50_002, port);
            writer.send(&mut connection, Client, opening);
            exchange(writer, &mut connection, 2);
        });
        assert_eq!(not_read(&file), [""; 0]);
        assert!(!tshark().run(&["-r", &file, "-O", "kraft"]).contains("SECRET"));
    }
}

#[test]
fn http_is_only_counted_unless_it_has_a_port_of_kafka_or_turns_into_kafka() {
    const GET: &[u8] = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n";
    const OK: &[u8] = b"HTTP/1.1 200 OK\r\n\r\n";

    let mut writer = CaptureWriter::new();
    for (port, start) in [(80, GET), (9092, GET), (3128, b"CONNECT broker:9092 HTTP/1.1\r\n\r\n")] {
        let mut connection = writer.open(50_000 + port, port);
        writer.send(&mut connection, Client, start);
        writer.send(&mut connection, Server, OK);
        if start != GET {
            exchange(&mut writer, &mut connection, 1);
            exchange(&mut writer, &mut connection, 2);
        }
    }
    let file = tshark().write("account-http.pcap", &writer.finish());
    let (_, analysis) = first_pass(Reader::new().file(&file));
    let streams = analysis.state().connections.streams.iter();
    assert_eq!(
        Vec::from_iter(streams.map(|(_, stream)| stream.is_skipped)),
        [true, false, false]
    );
    assert_eq!(
        analysis.state().byte_account().foreign,
        2 * (GET.len() + OK.len()) as u64
    );
    assert_eq!(
        tshark().run(&["-r", &file, "-Y", "kraft.response_to"]).lines().count(),
        2
    );
}
