//! Tests what both hosts say about traffic that is not readable as Kafka: DNS, failed connections, and TLS on other ports.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use kraft::{Reader, Report, Verdict, report_from};
use kraft_testing::accidents::{addresses, sender};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End, concat_captures, with_ports_mapped};
use kraft_testing::corpus::bundled;
use kraft_testing::encrypted::{client_hello, exchange, handshake, record};
use kraft_testing::frames::{Frame, frames, frames_in, pcap};
use kraft_testing::sections::ReportSection::{Notes, Warnings};
use kraft_testing::sections::listed_rules;
use kraft_testing::{produce_v3, registration};

use crate::harness::tshark::tshark;

const WEB: &str = "captures/transport/https-and-search-list.pcap";

/// The report of a capture, which must be the same in both hosts.
fn report_of(capture: &[u8]) -> Report {
    let mut hasher = DefaultHasher::new();
    capture.hash(&mut hasher);
    let file = tshark().write(&format!("unidentified-{}.pcap", hasher.finish()), capture);
    let json = tshark().run(&["-q", "-z", "kraft,json", "-r", &file]);
    let report = report_from(capture).expect("the capture should be valid");
    assert_eq!(
        json.trim_end(),
        serde_json::to_string_pretty(&report).expect("a report should serialize")
    );
    report
}

fn recorded(name: &str) -> Vec<u8> {
    fs::read(bundled(&format!("{name}.pcap"))).expect("the capture is bundled")
}

fn written(write_packets: impl FnOnce(&mut CaptureWriter)) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    write_packets(&mut writer);
    writer.finish()
}

/// Checks the verdict, and that each note has the expected words.
#[track_caller]
fn assert_notes(report: &Report, verdict: Verdict, expected: &[&str]) {
    assert_eq!(
        (report.verdict, report.notes.len()),
        (verdict, expected.len()),
        "{report}"
    );
    for (note, words) in report.notes.iter().zip(expected) {
        assert!(note.to_string().contains(words), "{words}: {report}");
    }
}

/// Writes a refused connection in each second.
fn refuse(writer: &mut CaptureWriter, port: u16, attempts: u16) {
    for attempt in 0..attempts {
        writer.refuse(41_000 + attempt, port);
        writer.pause(Duration::from_secs(1));
    }
}

fn encrypted_exchange(writer: &mut CaptureWriter, port: u16, protocol: Option<&str>) {
    let mut connection = handshake(writer, (42_000, port), protocol);
    exchange(writer, &mut connection, 50, Duration::ZERO);
}

#[test]
fn a_dns_server_that_does_not_respond_is_named() {
    let words = "10.82.0.14 failed to resolve controller-1.kafka.prod.svc.cluster.local (12 times in 66 s): the DNS server 10.82.0.254 has no response in the capture";
    assert_notes(&report_of(&recorded("dns-blocked")), Verdict::NoKafka, &[words]);
    let first_queries = &frames_in(&recorded("dns-blocked"))[..2];
    assert_notes(&report_of(&pcap(first_queries)), Verdict::NoKafka, &[]);
}

#[test]
fn a_name_only_fails_if_no_search_domain_resolves_it() {
    let mut dns = frames(WEB);
    dns.retain(|frame| addresses(frame).is_none());
    assert_notes(&report_of(&pcap(&dns)), Verdict::NoKafka, &[]);
    dns.retain(|(_, bytes)| bytes.windows(7).any(|label| label == b"cluster"));
    assert_notes(
        &report_of(&pcap(&dns)),
        Verdict::NoKafka,
        &["failed to resolve web.example.test"],
    );
}

#[test]
fn only_the_most_frequent_failures_get_notes() {
    let capture = written(|writer| {
        for attempts in 1..=8 {
            refuse(writer, 7000 + attempts, attempts);
        }
        writer.open(40_000, 7007);
    });
    let expected = [":7008 refused", ":7006", ":7005", ":7004", ":7003"];
    assert_notes(&report_of(&capture), Verdict::NoKafka, &expected);
}

#[test]
fn a_syn_is_not_ignored_if_its_client_goes_on() {
    let from_client = |capture: Vec<u8>| {
        let mut frames = frames_in(&capture);
        frames.retain(|frame| sender(frame) == Some(End::Client));
        report_of(&pcap(&frames))
    };
    let ignored = from_client(written(|writer| refuse(writer, 7000, 3)));
    assert_notes(
        &ignored,
        Verdict::NoKafka,
        &["cannot connect to 10.20.0.2:7000: it retried an unanswered SYN 3 times"],
    );
    let accepted = from_client(written(|writer| {
        refuse(writer, 7000, 3);
        writer.open(40_000, 7000);
    }));
    assert_notes(&accepted, Verdict::NoKafka, &[]);
}

#[test]
fn a_lasting_failure_on_an_assumed_port_is_at_least_a_warning() {
    let assumption = ["ports 9090 to 9098 are assumed"];
    assert_notes(
        &report_of(&recorded("own-service-not-ready")),
        Verdict::Problems,
        &assumption,
    );
    let refused = |port, attempts| report_of(&written(|writer| refuse(writer, port, attempts)));
    assert_notes(&refused(9091, 8), Verdict::Warnings, &assumption);
    assert_notes(&refused(9091, 3), Verdict::NoKafka, &["refused"]);
    assert_notes(&refused(9099, 8), Verdict::NoKafka, &["refused"]);

    let prometheus = written(|writer| {
        let mut connection = writer.open(40_000, 9090);
        writer.send(&mut connection, End::Client, b"GET /metrics HTTP/1.0\r\n\r\n");
        refuse(writer, 9090, 8);
    });
    assert_notes(&report_of(&prometheus), Verdict::NoKafka, &[]);
}

#[test]
fn a_rejected_certificate_is_found_on_any_port() {
    let cause = "rejects the certificate of 10.82.0.22";
    let capture = recorded("tls-rejected-on-9090");
    let report = report_of(&capture);
    assert_eq!(
        listed_rules(&report),
        [(Warnings, "tls_handshake_failed"), (Notes, "port_assumed")]
    );
    assert!(report.warnings[0].headline().contains(cause), "{report}");

    let moved = report_of(&with_ports_mapped(
        &capture,
        |port| if port == 9090 { 7000 } else { port },
    ));
    for words in [cause, "controller-2.kafka.prod.svc.cluster.local:7000", "--port 7000"] {
        assert_notes(&moved, Verdict::NoKafka, &[words]);
    }
}

#[test]
fn a_client_hello_is_read_across_segments() {
    let unanswered = |protocol| {
        report_of(&written(|writer| {
            let mut connection = writer.open(40_000, 7000);
            for segment in client_hello(protocol).chunks(20) {
                writer.send(&mut connection, End::Client, segment);
            }
            writer.close(&connection, End::Server);
        }))
    };
    assert_notes(
        &unanswered(None),
        Verdict::NoKafka,
        &["before any response to the TLS ClientHello"],
    );
    assert_notes(&unanswered(Some("h2")), Verdict::NoKafka, &[]);
}

#[test]
fn application_data_on_an_assumed_port_is_not_read() {
    let report = |port, protocol| report_of(&written(|writer| encrypted_exchange(writer, port, protocol)));
    assert_notes(&report(9091, None), Verdict::Incomplete, &[]);
    assert_notes(&report(9091, Some("h2")), Verdict::NoKafka, &[]);
    assert_notes(&report(443, None), Verdict::NoKafka, &["--port 443"]);

    let midstream = written(|writer| {
        writer.send(
            &mut Connection::midstream(40_000, 9090),
            End::Server,
            &record(23, &[0; 99]),
        );
    });
    assert!(report_of(&midstream).not_read[0].remedy.contains("--port 9090"));
}

#[test]
fn tls_on_a_brokers_host_is_not_read_if_no_client_is_readable() {
    let capture = recorded("tls-beside-heartbeats");
    let report = report_of(&capture);
    assert_notes(&report, Verdict::Incomplete, &[]);
    assert!(report.not_read[0].text.contains(":32094"), "{report}");

    let reader = Reader::new().stream("", &capture[..]).allow_incomplete();
    let mut records = reader.records().expect("the capture should be valid");
    assert_eq!(records.by_ref().count(), 0);
    assert_eq!(records.not_read()[0].text, report.not_read[0].text);
}

#[test]
fn tls_beside_clients_is_a_note_and_on_a_controllers_host_not_even_that() {
    let beside = |port, request: &[u8], response: &[u8]| {
        report_of(&written(|writer| {
            encrypted_exchange(writer, 9090, None);
            let mut connection = writer.open(40_000, port);
            writer.send(&mut connection, End::Client, request);
            writer.send(&mut connection, End::Server, response);
        }))
    };
    let at_broker = beside(9092, &produce_v3::request(1), &produce_v3::response(1, 0));
    assert_notes(&at_broker, Verdict::Ok, &["--port 9090"]);
    let at_controller = beside(9093, &registration::request(), &registration::response());
    assert!(!at_controller.to_string().contains("9090"), "{at_controller}");
}

/// All traffic is on 127.0.0.1, so the web servers are on the host of the controllers and brokers.
#[test]
fn https_and_search_lists_beside_working_kafka_are_not_mentioned() {
    let mut only_heartbeats = frames_in(&recorded("tls-beside-heartbeats"));
    only_heartbeats.retain(|frame| addresses(frame).is_some_and(|ends| ends.iter().any(|end| end.port() == 32_093)));
    for (kafka, verdict) in [
        (only_heartbeats, Verdict::Ok),
        (frames_in(&recorded("tls-healthy")), Verdict::Incomplete),
    ] {
        let (start, _) = kafka[0];
        let web: Vec<Frame> = frames(WEB).into_iter().map(|(_, bytes)| (start, bytes)).collect();
        let report = report_of(&concat_captures(&[pcap(&web), pcap(&kafka)]));
        assert_notes(&report, verdict, &[]);
        assert_eq!(report.not_read, report_of(&pcap(&kafka)).not_read);
    }
}

#[test]
fn a_step_of_the_clock_does_not_make_other_traffic_kafka() {
    let late = written(|writer| {
        writer.pause(Duration::from_secs(10));
        writer.open(40_000, 80);
    });
    let early = written(|writer| _ = writer.open(40_001, 80));
    assert_notes(&report_of(&concat_captures(&[late, early])), Verdict::NoKafka, &[]);
}
