//! End-to-end tests: tshark shows the findings about TCP connections in the right frames, with one or two passes. Traffic
//! without Kafka has no such findings.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use kraft_protocol::bytes::ExpertGroup;
use kraft_testing::capture_writer::{CaptureWriter, End, with_ports_mapped};
use kraft_testing::corpus::{bundled, captures, in_parallel, name, sample};
use kraft_testing::dissection::dissect_capture;
use kraft_testing::expert_items::{connection_expert_items, connection_rules};
use kraft_testing::frames::{frames, pcap};
use kraft_testing::wire::with_size_prefix;

use crate::harness::marks::fields_without_marks;
use crate::harness::tshark::tshark;
use crate::harness::tshark_output::remedy_lines;

/// Returns a filter for all connection findings in frames without messages.
fn filter() -> String {
    let rules = connection_rules();
    rules
        .map(|rule| {
            // A cause that is found with and without TLS may also be shown at a response.
            let without_message = if rule.info.group == ExpertGroup::Response {
                " && !kraft.correlation_id"
            } else {
                ""
            };
            format!("(kraft.expert.{}{without_message})", rule.info.name)
        })
        .collect::<Vec<_>>()
        .join(" || ")
}

/// Returns the frame number, evidence, expert messages, occurrences and remedy of each frame with a connection finding.
fn finding_rows(file: &str, arguments: &[&str]) -> Vec<Vec<String>> {
    let filter = filter();
    let fields = [
        "frame.number",
        "kraft.evidence",
        "_ws.expert.message",
        "kraft.occurrences",
        "kraft.remedy",
    ];
    let fields: Vec<&str> = fields.iter().flat_map(|field| ["-e", field]).collect();
    let arguments = [&["-n", "-r", file, "-Y", &filter, "-T", "fields"], arguments, &fields].concat();
    tshark()
        .run(&arguments)
        .lines()
        .map(|line| fields_without_marks(line).split('\t').map(str::to_owned).collect())
        .collect()
}

/// Returns the packet list lines of the frames with connection findings.
///
/// Avoids the field `_ws.col.info`: since Wireshark 4.4 it holds the column text from before the findings were added.
fn packet_list(file: &str) -> Vec<String> {
    tshark()
        .run(&["-2", "-n", "-r", file, "-Y", &filter()])
        .lines()
        .map(str::to_owned)
        .collect()
}

#[test]
#[ignore = "slow"]
fn findings_about_connections_are_the_same_in_wireshark() {
    let captures: Vec<PathBuf> = captures()
        .into_iter()
        .filter(|path| !name(path).contains("malformed"))
        .collect();
    let fully_checked = sample(captures.clone(), 3);
    let rules = in_parallel(&captures, |path| {
        let analysis = dissect_capture(path).analysis;
        let expected = connection_expert_items(&analysis);
        if expected.is_empty() {
            return Vec::new();
        }
        let file = tshark().readable_copy(path);
        let shown = finding_rows(&file, &["-2"]);
        assert_eq!(shown.len(), expected.len(), "{file}: {shown:?}");
        for (row, (frame, expected)) in shown.iter().zip(&expected) {
            let evidence = expected.evidence.map_or(String::new(), |(_, frame)| frame.to_string());
            assert_eq!((&row[0], &row[1]), (&frame.to_string(), &evidence), "{file}: {row:?}");
            assert!(row[2].ends_with(&expected.label), "{file}: {row:?}: {}", expected.label);
            assert_eq!(row[4], remedy_lines(&expected.remedy).join(","), "{file}");
            assert_eq!(
                row[3],
                expected.occurrences.map_or(String::new(), |times| times.to_string()),
                "{file}: {row:?}"
            );
        }
        if fully_checked.contains(&path.to_owned()) {
            for (line, (_, expected)) in packet_list(&file).iter().zip(&expected) {
                assert!(
                    line.ends_with(&format!(" [{}]", expected.rule.summary)),
                    "{file}: {line}"
                );
            }
            let once: Vec<String> = finding_rows(&file, &[]).into_iter().map(|row| row[0].clone()).collect();
            assert_eq!(
                once,
                shown.into_iter().map(|row| row[0].clone()).collect::<Vec<_>>(),
                "{file}: in one pass"
            );
        }
        expected.iter().map(|(_, expected)| expected.rule.name).collect()
    });
    let rules: BTreeSet<&str> = rules.into_iter().flatten().collect();
    assert!(rules.len() >= 7, "{rules:?}");
}

#[test]
fn findings_about_connections_are_expert_information() {
    let file = tshark().readable_copy(Path::new("captures/faults/problem-dead-port.pcap"));
    let list = tshark().run(&["-2", "-q", "-r", &file, "-z", "expert,warn,kraft"]);
    let is_listed = |line: &str| line.contains("KRaft  127.0.0.1:9099 refuses all connections");
    assert!(list.lines().any(is_listed), "{list}");
}

#[test]
fn disabled_findings_about_connections_disappear() {
    let file = tshark().readable_copy(Path::new("captures/faults/problem-controller-down.pcap"));
    assert!(!finding_rows(&file, &[]).is_empty());
    assert!(finding_rows(&file, &["--disable-protocol", "kraft"]).is_empty());
}

#[test]
fn a_port_that_was_given_back_has_no_findings() {
    // These frames are only refused connection attempts, twenty per second.
    let refused = tshark().write(
        "refused.pcap",
        &pcap(&frames("captures/faults/problem-controller-down.pcap")[106..400]),
    );
    let rules = |arguments: &[&str]| finding_rows(&refused, arguments).len();
    assert_eq!((rules(&[]), rules(&["-2"])), (1, 1));
    assert_eq!(rules(&["-o", "kraft.tcp.port:19093"]), 0);
}

#[test]
fn tls_on_a_plaintext_listener_is_reported() {
    let file = tshark().readable_copy(Path::new("captures/faults/tls-against-plaintext.pcap"));
    let finding_rows = finding_rows(&file, &["-2"]);
    let [first, repeated] = &finding_rows[..] else {
        panic!("{finding_rows:?}")
    };
    let text = "10.1.0.1:9093 closed the connection before any response to the TLS ClientHello. Check that this listener uses TLS, and see the server log";
    assert!(
        repeated[0] == "19" && repeated[2].contains("likely speaks plaintext"),
        "{repeated:?}"
    );
    assert!(first[0] == "5" && first[2].ends_with(text), "{first:?}");
}

#[test]
fn tls_to_a_plaintext_broker_is_only_reported_on_ports_of_kafka() {
    let capture = fs::read("captures/faults/clients-tls-to-plaintext.pcap").expect("the capture should exist");
    let findings = |port| {
        let moved = with_ports_mapped(&capture, |old| if old == 9192 { port } else { old });
        finding_rows(&tshark().write(&format!("tls-to-{port}.pcap"), &moved), &[]).len()
    };
    assert_eq!(
        [9092, 31492].map(findings),
        [2, 0],
        "the first close, and then its cause"
    );
}

#[test]
fn a_listener_that_requires_sasl_closes_plain_connections() {
    let file = tshark().readable_copy(Path::new("captures/faults/no-sasl-on-sasl-listener.pcap"));
    let finding_rows: Vec<String> = finding_rows(&file, &["-2"])
        .into_iter()
        .map(|row| row[2].clone())
        .collect();
    // The last request is a Metadata request, which a controller rejects with or without SASL authentication.
    let [first, last] = &finding_rows[..] else {
        panic!("{finding_rows:?}")
    };
    assert!(
        last.contains("closed the connection after an invalid request"),
        "{last}"
    );
    assert!(
        first.contains("10.1.0.1:9093 closed the connection before any response to BrokerRegistration."),
        "{first}"
    );
}

/// Only a server that does not respond is reported. A client that stops authenticating, or stops waiting once, may simply have exited.
#[test]
fn unfinished_sasl_authentication_is_reported() {
    let request = |key: i16, version: i16, body: &[u8]| {
        let header = [
            &key.to_be_bytes()[..],
            &version.to_be_bytes(),
            &[0, 0, 0, 1, 0, 3],
            b"b-1",
        ]
        .concat();
        with_size_prefix([&header, body].concat())
    };
    let handshake = request(17, 1, b"\0\x06GSSAPI");
    let accepted = with_size_prefix(b"\0\0\0\x01\0\0\0\0\0\x01\0\x06GSSAPI");
    let authenticate = request(36, 0, b"\0\0\0\x05token");
    let ends = [
        (End::Client, true),
        (End::Client, true),
        (End::Server, true),
        (End::Client, false),
    ];
    let mut writer = CaptureWriter::new();
    let closed = ends
        .into_iter()
        .zip(40_000..)
        .map(|((closed_by, authenticates), client)| {
            let mut connection = writer.open(client, 9093);
            writer.send(&mut connection, End::Client, &handshake);
            writer.send(&mut connection, End::Server, &accepted);
            if authenticates {
                writer.send(&mut connection, End::Client, &authenticate);
            }
            writer.close(&connection, closed_by)
        });
    let closed: Vec<u32> = closed.collect();
    // The end of this authentication was not captured, but the client continues.
    let mut connection = writer.open(40_010, 9093);
    writer.send(&mut connection, End::Client, &handshake);
    writer.send(&mut connection, End::Server, &accepted);
    writer.send(&mut connection, End::Client, &authenticate);
    connection.lose(End::Server, 20);
    writer.send(&mut connection, End::Client, &request(63, 0, &[0; 24]));
    writer.close(&connection, End::Client);
    let file = tshark().write("logins.pcap", &writer.finish());
    let messages = [
        "10.20.0.2:9093 did not respond to SASL authentication before the client closed the connection. Check the \
         server's load, and the service that verifies credentials (LDAP, OAuth, Kerberos)",
        "10.20.0.2:9093 closed the connection during SASL authentication. See the server log",
    ];
    for passes in [&[][..], &["-2"]] {
        let finding_rows = finding_rows(&file, passes);
        assert_eq!(finding_rows.len(), messages.len(), "{passes:?}: {finding_rows:?}");
        for ((row, frame), messages) in finding_rows.iter().zip(&closed[1..]).zip(messages) {
            assert!(
                row[0] == frame.to_string() && row[2].ends_with(messages),
                "{passes:?}: {row:?}"
            );
        }
    }
}

/// The segment that closes a connection usually has no payload.
#[test]
fn a_retry_explains_why_the_last_registration_got_no_response() {
    let texts = |file: &str, passes: &[&str]| {
        let file = tshark().readable_copy(&bundled(file));
        let fields = [
            "-r",
            &file,
            "-Y",
            "kraft.expert.retry",
            "-T",
            "fields",
            "-e",
            "_ws.expert.message",
        ];
        tshark().run(&[passes, &fields].concat())
    };
    for passes in [&[][..], &["-2"]] {
        let closed = texts("no-sasl-on-sasl-listener.pcap", passes);
        assert_eq!(
            closed
                .matches("got no response: the server closed the last connection.")
                .count(),
            1,
            "{closed}"
        );
        let given_up = texts("registration-never-answered.pcap", passes);
        assert_eq!(
            given_up
                .matches("got no response and closed the last connection.")
                .count(),
            3,
            "{given_up}"
        );
    }
}

#[test]
fn where_reassembly_is_off_nothing_is_malformed() {
    let file = tshark().readable_copy(Path::new("captures/transport/tcp-reassembly-off.pcap"));
    for preference in ["kraft.desegment:FALSE", "tcp.desegment_tcp_streams:FALSE"] {
        for passes in [&[][..], &["-2"]] {
            let shown = tshark().run(&[passes, &["-r", &file, "-o", preference, "-V"]].concat());
            assert!(!shown.contains("Malformed"), "{preference}: {shown}");
            assert!(
                shown.contains("Unreassembled") && shown.contains("Reassembly is off"),
                "{preference}: {shown}"
            );
            assert!(!shown.contains("framing"), "{preference}: {shown}");
        }
    }
}

/// Broker ports are covered, too, not only those that may belong to controllers.
#[test]
fn every_server_that_uses_kafka_is_watched() {
    const BROKER: u16 = 9292;
    let capture = fs::read("captures/faults/no-sasl-on-sasl-listener.pcap").expect("the capture should exist");
    let renamed = with_ports_mapped(&capture, |port| if port == 9093 { BROKER } else { port });
    let texts = |name, capture: &[u8]| {
        let file = tshark().write(name, capture);
        finding_rows(&file, &["-2"])
            .iter()
            .map(|row| row[2].replace(":9292 ", ":9093 "))
            .collect::<Vec<_>>()
    };
    let expected = texts("on-9093.pcap", &capture);
    assert!(!expected.is_empty());
    assert_eq!(texts("on-9292.pcap", &renamed), expected);
}
