//! Tests that connections to unlisted ports are read from their first byte, however that is split into segments.

use kraft::{NotReadReason, Report, Verdict};
use kraft_testing::accidents::with_first_bytes_apart;
use kraft_testing::capture_writer::{CaptureWriter, End, with_ports_mapped};
use kraft_testing::frames::{frames_in, pcap};
use kraft_testing::produce;
use kraft_testing::protocols::PROTOCOLS;
use kraft_testing::random::Random;
use kraft_testing::recordings::{only_alarm, recording};
use kraft_testing::secrets_capture::SecretsCapture;
use kraft_testing::tls_twin::{TlsTwin, TwinOptions};

use super::report::{of_both_hosts, read};
use crate::harness::tshark::tshark;

/// A port without a dissector. In Wireshark 4.2, that of port 40000 (SAP NI) takes any connection that begins with four bytes.
const CLIENT_PORT: u16 = 40_100;

/// Adds a connection to an unlisted port with these segments, and responses with the ids up to `requests`.
fn send(writer: &mut CaptureWriter, client: u16, segments: &[&[u8]], requests: i32) {
    let mut connection = writer.open(client, 7777);
    for segment in segments {
        writer.send(&mut connection, End::Client, segment);
    }
    for id in 1..=requests {
        writer.send(&mut connection, End::Server, &produce::response(9, id, 1));
    }
}

fn on_listed_port(capture: &[u8]) -> Vec<u8> {
    with_ports_mapped(capture, |port| if port == 7777 { 9093 } else { port })
}

/// Encrypts each segment as a TLS record. Returns the reports of the offline reader, and of tshark in one pass and in two.
fn reports_with_tls(name: &str, capture: &[u8]) -> [Report; 3] {
    let options = TwinOptions {
        encrypts_all: true,
        ..TwinOptions::default()
    };
    let twin = TlsTwin::of(&frames_in(capture), options);
    let file = tshark().write(&format!("{name}.pcap"), &pcap(&twin.frames));
    let keys = tshark().write(&format!("{name}.keys"), twin.key_log.as_bytes());
    let option = format!("tls.keylog_file:{keys}");

    let offline = kraft::Reader::new().file(&file).keys(&keys).report();
    let [one_pass, two_passes] =
        ["-n", "-2"].map(|passes| read(&[passes, "-r", &file, "-o", &option, "-z", "kraft,json"]));
    [offline.expect("the capture should be readable"), one_pass, two_passes]
}

#[test]
fn a_first_request_is_read_wherever_it_is_split() {
    let both = [1, 2].map(|id| produce::request(9, id, "web", 10)).concat();
    let inside_second = both.len() - 20;
    let cases = [
        ("prefix", vec![&both[..4], &both[4..]]),
        (
            "pipelined",
            vec![&both[..4], &both[4..inside_second], &both[inside_second..]],
        ),
        ("client id", vec![&both[..15], &both[15..]]),
        ("pairs", both.chunks(2).collect()),
    ];
    for (name, segments) in cases {
        let mut writer = CaptureWriter::new();
        send(&mut writer, CLIENT_PORT, &segments, 2);
        let capture = writer.finish();
        let file = tshark().write("first-bytes.pcap", &capture);
        let mut reports = vec![kraft::report(&file).expect("the capture should be readable")];
        reports.extend(["-n", "-2"].map(|passes| read(&[passes, "-r", &file, "-z", "kraft,json"])));
        reports.extend(reports_with_tls("first-bytes-tls", &capture));
        reports.extend(reports_with_tls("first-bytes-tls", &on_listed_port(&capture)));
        for (index, report) in reports.iter().enumerate() {
            assert_eq!(
                (report.capture.messages, &report.not_read),
                (4, &vec![]),
                "{name} {index}"
            );
        }
    }
}

#[test]
fn plaintext_before_the_first_request_is_unread() {
    let line: &[u8] = b"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n";
    let request = produce::request(9, 1, "web", 10);
    let [whole, prefix_apart] = [vec![line, &request], vec![line, &request[..4], &request[4..]]].map(|segments| {
        let mut writer = CaptureWriter::new();
        send(&mut writer, CLIENT_PORT, &segments, 1);
        writer.finish()
    });

    let assert_line_is_unread = |report: Report, port: u16| {
        let texts = Vec::from_iter(report.not_read.iter().map(|item| item.text.to_string()));
        let start = "34 bytes could not be read as Kafka requests or their responses";
        assert_eq!(texts, [format!("{start}, on a connection to 10.20.0.2:{port}")]);
    };
    for report in reports_with_tls("skipped-plaintext", &prefix_apart) {
        assert_eq!(report.capture.messages, 2);
        assert_line_is_unread(report, 7777);
    }

    // Here, the heuristic and the dissector of the port both get the line. The offline reader gives the connection up.
    let [_, one_pass, two_passes] = reports_with_tls("skipped-plaintext", &on_listed_port(&whole));
    assert_line_is_unread(one_pass, 9093);
    assert_line_is_unread(two_passes, 9093);
}

#[test]
fn the_plugin_says_that_it_has_missed_a_long_first_request_to_an_unknown_server() {
    let [long, short] = [(1, 5000), (2, 10)].map(|(id, bytes)| produce::request(9, id, "web", bytes));
    let mut writer = CaptureWriter::new();
    for client in [CLIENT_PORT, CLIENT_PORT + 1] {
        send(
            &mut writer,
            client,
            &[&long[..4], &long[4..1500], &long[1500..], &short],
            2,
        );
    }
    let file = tshark().write("long-first-request.pcap", &writer.finish());

    let plugin = read(&["-r", &file, "-z", "kraft,json"]);
    assert_eq!(plugin.capture.messages, 7);
    assert_eq!(
        (plugin.not_read[0].reason, plugin.not_read[0].count),
        (NotReadReason::Undecoded, 1)
    );
    let offline = kraft::report(&file).expect("the capture should be readable");
    assert_eq!((offline.capture.messages, offline.not_read), (8, vec![]));
}

#[test]
fn other_protocols_that_send_their_first_bytes_apart_are_left_alone() {
    let mut random = Random::new();
    let mut writer = CaptureWriter::new();
    for (client, (_, first_segment)) in (20_000..22_000).zip(PROTOCOLS.iter().cycle()) {
        send(&mut writer, client, &[&first_segment(&mut random)], 0);
    }
    let capture = pcap(&with_first_bytes_apart(&frames_in(&writer.finish()), 4));
    assert_eq!(of_both_hosts("foreign-prefixes", &capture).verdict, Verdict::NoKafka);
    assert_eq!(
        tshark().run(&["-r", &tshark().write("foreign-prefixes.pcap", &capture), "-Ykraft"]),
        ""
    );
}

#[test]
fn a_registered_listener_is_read_like_a_listed_port() {
    let capture = recording("lone-size-prefix");
    assert_eq!(only_alarm(&of_both_hosts("registered", &capture)).rule, "access_denied");

    // Only a known server makes the plugin accept four bytes.
    let file = tshark().write("registered.pcap", &capture);
    let protocols = tshark().run(&[
        "-r",
        &file,
        "-Ytcp.dstport == 35239 and kraft.request",
        "-Tfields",
        "-etcp.segment.count",
    ]);
    assert_eq!(protocols.lines().next(), Some("2"));
}

#[test]
fn another_protocol_at_a_known_server_is_not_said_to_lack_its_secrets() {
    let http: [&[u8]; 2] = [b"GET / HTTP/1.0\r\n\r\n", b"HTTP/1.0 204 No Content\r\n\r\n"];
    let redis: [&[u8]; 2] = [b"*1\r\n$4\r\nPING\r\n", b"+PONG\r\n"];
    for port in [443, 7777] {
        for (exchange, expected) in [(http, vec![]), (redis, vec![NotReadReason::Undecoded])] {
            let kafka: [&[u8]; 2] = [&produce::request(9, 1, "web", 10), &produce::response(9, 1, 1)];
            let mut writer = CaptureWriter::new();
            for (client, [request, response]) in (CLIENT_PORT..).zip([kafka, exchange]) {
                let mut connection = writer.open(client, port);
                writer.send(&mut connection, End::Client, request);
                writer.send(&mut connection, End::Server, response);
            }
            for report in reports_with_tls("other-plaintext", &writer.finish()) {
                let reasons = Vec::from_iter(report.not_read.iter().map(|item| item.reason));
                assert_eq!(reasons, expected, "{port}: {report}");
                assert!(report.notes.is_empty(), "{port}: {:?}", report.notes);
            }
        }
    }
}

#[test]
fn a_rejected_certificate_is_reported_on_any_port_with_and_without_keys() {
    for port in [443, 7777, 9090, 9092] {
        let with_keys = with_ports_mapped(&recording("client-certificate-usage"), |own| {
            if own == 9090 { port } else { own }
        });
        let without_keys = SecretsCapture::parse(&with_keys).without_secrets();
        for capture in [with_keys, without_keys] {
            let file = tshark().write("rejected-certificate.pcapng", &capture);
            let offline = kraft::report(&file).expect("the capture should be readable");
            for report in [offline, read(&["-r", &file, "-z", "kraft,json"])] {
                let entries = [&report.problems[..], &report.warnings, &report.notes].concat();
                assert!(
                    entries[0]
                        .headline()
                        .ends_with(&format!(":{port} rejects the certificate of 10.82.0.12")),
                    "{report}"
                );
                assert!(entries[0].text.contains("failed 11 times"), "{report}");
            }
        }
    }
}
