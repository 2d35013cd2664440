//! Tests that a PROXY header gives a client its own address.

use std::time::Duration;

use kraft_capture::{Reader, report, report_from};
use kraft_report::{Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::extracts::{extract, of_client};
use kraft_testing::files::{in_repository, write_file};
use kraft_testing::frames::{Frame, frames, frames_in, pcap};
use kraft_testing::produce;
use kraft_testing::recordings::{only_alarm, report_of_frames, report_of_written};
use kraft_testing::reports::verbose;
use kraft_testing::tls_twin::{TlsTwin, TwinOptions};
use serde_json::Value;

/// Two hosts with the client id `rdkafka` send 80 and 8 records through HAProxy on 10.71.0.5.
const RECORDED: &str = "tests/captures/load-balancer.pcap.gz";

const HEADER: &[u8] = b"PROXY TCP4 192.0.2.7 10.20.0.5 40000 9092\r\n";

fn producers(report: &Report) -> Vec<String> {
    let rows = report.tables["producers"].iter();
    let mut producers = Vec::from_iter(rows.map(|row| format!("{} {}", row["client_address"], row["sent"])));
    producers.sort();
    producers
}

fn send_records(writer: &mut CaptureWriter, connection: &mut Connection, prefix: &[u8]) {
    for id in 0..3 {
        let prefix = if id == 0 { prefix } else { &[] };
        writer.send(
            connection,
            End::Client,
            &[prefix, &produce::request(9, id, "web", 10)].concat(),
        );
        writer.send(connection, End::Server, &produce::result(9, id, 0, id.into()));
    }
}

#[test]
fn each_host_has_its_row_its_records_and_its_messages() {
    let reader = || Reader::new().file(in_repository(RECORDED));
    let report = reader().report().expect("it is a capture");
    assert_eq!(producers(&report), ["10.71.0.11 80", "10.71.0.12 8"]);
    assert_eq!(report.verdict, Verdict::Ok);

    let selected = || reader().client("rdkafka@10.71.0.12");
    let records = selected().records().expect("it has that client");
    let hosts = Vec::from_iter(records.map(|record| record.client_address.ip().to_string()));
    assert_eq!(hosts, ["10.71.0.12"; 8]);

    let mut lines = Vec::new();
    selected()
        .write_messages(&["Produce"], &mut lines)
        .expect("it has that client");
    let mut messages = serde_json::Deserializer::from_slice(&lines).into_iter::<Value>();
    let request = messages.next().expect("it has a request").expect("it is JSON");
    let host = |key: &str| request[key].as_str().and_then(|address| address.split(':').next());
    assert_eq!(
        [host("source"), host("client_address")],
        [Some("10.71.0.5"), Some("10.71.0.12")]
    );
}

#[test]
fn the_header_counts_on_any_port_alone_or_before_a_request() {
    let of_ipv6: &[u8] = b"PROXY TCP6 2001:db8::7 2001:db8::5 40000 9092\r\n";
    for (header, client) in [
        (HEADER, "192.0.2.7"),
        (of_ipv6, "2001:db8::7"),
        (b"PROXY UNKNOWN\r\n", "10.20.0.5"),
    ] {
        for (port, is_alone) in [(9092, true), (9092, false), (7000, true), (7000, false)] {
            let mut writer = CaptureWriter::new();
            let mut connection = writer.open_between([5, 2], 50_000, port);
            if is_alone {
                writer.send(&mut connection, End::Client, header);
            }
            send_records(&mut writer, &mut connection, if is_alone { &[] } else { header });
            assert_eq!(
                producers(&report_of_written(writer)),
                [format!("{client} 3")],
                "{port} {is_alone}"
            );
        }
    }
}

#[test]
fn both_legs_of_the_balancer_are_one_client() {
    let mut writer = CaptureWriter::new();
    let mut inbound = writer.open_between([7, 5], 40_000, 9092);
    let mut outbound = writer.open_between([5, 2], 50_000, 9092);
    writer.send(
        &mut outbound,
        End::Client,
        b"PROXY TCP4 10.20.0.7 10.20.0.5 40000 9092\r\n",
    );
    for id in 0..3 {
        for leg in [&mut inbound, &mut outbound] {
            writer.send(leg, End::Client, &produce::request(9, id, "web", 10));
        }
        for leg in [&mut outbound, &mut inbound] {
            writer.send(leg, End::Server, &produce::result(9, id, 0, id.into()));
        }
    }
    let report = report_of_written(writer);
    assert_eq!(producers(&report), ["10.20.0.7 3"]);
    assert_eq!((report.capture.clients, report.verdict), (1, Verdict::Ok));
}

#[test]
fn a_served_client_ends_the_failures_of_the_balancer() {
    let mut writer = CaptureWriter::new();
    for port in 50_000..50_020 {
        let mut rejected = writer.open_between([5, 2], port, 9092);
        writer.send(&mut rejected, End::Client, HEADER);
        writer.close(&rejected, End::Server);
        writer.pause(Duration::from_secs(2));
    }
    let mut connection = writer.open_between([5, 2], 51_000, 9092);
    send_records(&mut writer, &mut connection, HEADER);
    let report = report_of_written(writer);
    assert!(report.problems.is_empty(), "{report}");
    assert!(
        verbose(&report).contains("header that 10.20.0.5 sends"),
        "{}",
        verbose(&report)
    );
}

#[test]
fn masks_and_extracts_hide_the_address_and_keep_the_hosts_apart() {
    let masked = Reader::new().file(in_repository(RECORDED)).mask().report();
    let json = serde_json::to_string(&masked.expect("it is a capture")).expect("a report is JSON");
    assert!(!json.contains("10.71."), "{json}");

    let (_, _, selected) = extract(RECORDED, &of_client("rdkafka@10.71.0.12"));
    assert_eq!(producers(&selected), ["10.71.0.12 8"]);

    let (whole, bytes, _) = extract(RECORDED, &of_client("rdkafka"));
    let written = report_from(&bytes[..]).expect("it is a capture");
    let rows = written.tables["producers"].iter();
    let originals = rows.map(|row| format!("{} {}", whole.name_map[&row["client_address"].to_string()], row["sent"]));
    let mut originals = Vec::from_iter(originals);
    originals.sort();
    assert_eq!(
        originals,
        producers(&report(in_repository(RECORDED)).expect("it is a capture"))
    );
}

/// Inserts a header that names 192.0.2.7 after each handshake. It takes the sequence numbers before the client's data.
fn with_headers(frames: &[Frame]) -> Vec<Frame> {
    const IP_LENGTH_AT: usize = 16;
    const TCP_AT: usize = 34;
    const SYN: u8 = 0x02;
    const SYN_ACK: u8 = 0x12;

    let move_back = |bytes: &mut [u8], at: usize| {
        let number = u32::from_be_bytes(bytes[at..at + 4].try_into().expect("these are four bytes"));
        bytes[at..at + 4].copy_from_slice(&number.wrapping_sub(HEADER.len() as u32).to_be_bytes());
    };
    let mut connecting = Vec::new();
    let mut changed = Vec::new();
    for (time, mut bytes) in frames.iter().cloned() {
        let is_tcp = bytes[12..15] == [8, 0, 0x45] && bytes[23] == 6;
        if is_tcp {
            let ports = bytes[TCP_AT..TCP_AT + 4].to_vec();
            match bytes[TCP_AT + 13] & SYN_ACK {
                SYN => {
                    move_back(&mut bytes, TCP_AT + 4);
                    connecting.push(ports);
                }
                SYN_ACK => move_back(&mut bytes, TCP_AT + 8),
                _ if connecting.contains(&ports) => {
                    connecting.retain(|other| *other != ports);
                    let payload_at = TCP_AT + 4 * usize::from(bytes[TCP_AT + 12] >> 4);
                    let mut header = [&bytes[..payload_at], HEADER].concat();
                    let ip_length = (header.len() - 14) as u16;
                    header[IP_LENGTH_AT..IP_LENGTH_AT + 2].copy_from_slice(&ip_length.to_be_bytes());
                    move_back(&mut header, TCP_AT + 4);
                    changed.push((time, header));
                }
                _ => {}
            }
        }
        changed.push((time, bytes));
    }
    changed
}

#[test]
fn a_hang_that_only_the_next_connection_shows_is_found_behind_a_balancer() {
    let report = report_of_frames(&with_headers(&frames("captures/faults/tls-hangs-sarama.pcap")));
    assert_eq!(only_alarm(&report).rule.as_str(), "broker_hangs");
}

#[test]
fn the_header_counts_before_tls() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9092);
    send_records(&mut writer, &mut connection, &[]);
    let twin = TlsTwin::of(&frames_in(&writer.finish()), TwinOptions::default());
    let capture = pcap(&with_headers(&twin.frames));
    let reader = Reader::new().keys(write_file("behind-balancer.keys", &twin.key_log));
    let report = reader
        .stream("capture", &capture[..])
        .report()
        .expect("it is a capture");
    assert_eq!(producers(&report), ["192.0.2.7 3"]);
}

#[test]
fn a_header_in_its_own_segment_does_not_hide_that_the_server_speaks_tls() {
    const ALERT: &[u8] = &[21, 3, 3, 0, 2, 2, 80];

    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 7000);
    writer.send(&mut connection, End::Client, HEADER);
    writer.send(&mut connection, End::Client, &produce::request(9, 0, "web", 10));
    writer.send(&mut connection, End::Server, ALERT);
    writer.close(&connection, End::Server);
    let report = report_of_written(writer);
    let problem = only_alarm(&report);
    assert_eq!(problem.rule.as_str(), "plaintext_to_tls_listener");
    assert!(problem.text.contains("192.0.2.7"), "{report}");
}
