//! Tests that Wireshark and the reader of files give the same report.

use std::fs;
use std::path::Path;
use std::time::Duration;

use kraft::{NotReadReason, Report};

use super::report::read;
use crate::support::capture_writer::{CaptureWriter, Connection, End};
use crate::support::corpus::{all_captures, in_parallel, name, regression_captures};
use crate::support::registration::{request, response};
use crate::support::tshark::tshark;
use crate::support::tshark_output::json_of;

/// Captures in which the reader of files finds more messages. tshark drops one that has a hole, or whose segments overlap or come out
/// of order. The verdict and the troubles are the same.
const READ_BETTER: [&str; 5] = [
    "slow-loss-and-sync.pcap",
    "slow-packet-loss.pcap",
    "tcp-lost-segment.pcap",
    "tcp-out-of-order.pcap",
    "tcp-overlap.pcap",
];

fn of_tshark(capture: &Path) -> Report {
    Report::from_json(json_of(capture).as_bytes()).expect("tshark prints a report")
}

fn json(report: &Report) -> String {
    serde_json::to_string_pretty(report).expect("it is plain data")
}

#[test]
fn both_hosts_give_the_same_report_unless_there_are_secrets() {
    let compared = in_parallel(&[all_captures(), regression_captures()].concat(), |capture| {
        let mut reading = kraft::Reader::new().file(capture).start().expect("it is bundled");
        while reading.step() != kraft::ReadStep::End {}
        let has_secrets = reading.has_secrets();
        let ours = reading.report();
        let theirs = of_tshark(capture);
        if READ_BETTER.contains(&name(capture)) {
            assert!(ours.capture.messages > theirs.capture.messages);
            assert_eq!(
                (ours.verdict, ours.problems.len()),
                (theirs.verdict, theirs.problems.len())
            );
        } else if !has_secrets {
            let ours = json(&ours);
            let theirs = json(&theirs);
            assert_eq!(
                ours.lines().zip(theirs.lines()).find(|(ours, theirs)| ours != theirs),
                None
            );
        }
        !has_secrets
    });
    assert!(compared.into_iter().filter(|is_compared| *is_compared).count() > 190);
}

/// Wireshark's TCP and that of `src/offline` each count what was sent, repeated and lost. Rules about connections depend on it.
#[test]
fn both_hosts_see_the_same_on_connections_that_fail() {
    type Scene = fn(&mut CaptureWriter, u16);
    fn asks(writer: &mut CaptureWriter, client: u16) -> Connection {
        let mut connection = writer.open(client, 9093);
        writer.send(&mut connection, End::Client, &request());
        connection
    }
    let scenes: [(&str, Scene); 5] = [
        ("refused", |writer, client| writer.refuse(client, 9093)),
        ("reset", |writer, client| {
            let connection = asks(writer, client);
            writer.reset(&connection, End::Server);
        }),
        ("closed", |writer, client| {
            let connection = asks(writer, client);
            writer.close(&connection, End::Server);
        }),
        ("repeated", |writer, client| {
            let mut connection = asks(writer, client);
            let request = request();
            for seconds in [1, 2, 4, 8] {
                writer.pause(Duration::from_secs(seconds));
                writer.retransmit(&mut connection, End::Client, request.len() as u32, &request);
            }
            writer.close(&connection, End::Client);
        }),
        ("gap", |writer, client| {
            let mut connection = asks(writer, client);
            connection.lose(End::Server, response().len());
            writer.send(&mut connection, End::Client, &request());
            writer.send(&mut connection, End::Server, &response());
            writer.close(&connection, End::Client);
        }),
    ];
    for (name, scene) in scenes {
        let mut writer = CaptureWriter::new();
        for client in 40_000..40_080 {
            scene(&mut writer, client);
            writer.pause(Duration::from_millis(500));
        }
        let file = tshark().write(&format!("scene-{name}.pcap"), &writer.finish());
        let ours = kraft::report(&file).expect("it is a capture");
        // A response that only the capture has lost is no trouble.
        assert_eq!(ours.problems.is_empty(), name == "gap", "{name}: {ours}");
        assert_eq!(json(&ours), json(&read(&["-r", &file, "-z", "kraft,json"])), "{name}");
    }
}

/// The report of the command, for a user who has the plugin.
fn of_command(arguments: &[&str]) -> Report {
    let json = tshark().run_command(&[&["--json"], arguments].concat());
    Report::from_json(json.as_bytes()).expect("it prints a report")
}

#[test]
fn the_command_asks_tshark_for_a_file_with_secrets() {
    let capture = Path::new("captures/ok/tls13-kafka-4.4.pcapng");
    let whole = fs::read(capture).expect("it is bundled");
    let expected = of_tshark(capture);
    assert!(expected.capture.messages > 300);
    assert_eq!(of_command(&[&tshark().readable_copy(capture)]), expected);
    let cut = of_command(&[&tshark().write("cut-with-secrets.pcapng", &whole[..whole.len() * 3 / 4 + 1])]);
    assert!(
        cut.capture.messages > 100 && cut.not_read.iter().any(|it| it.reason == NotReadReason::FileDamaged),
        "{cut}"
    );
}

/// Writes a capture without its secrets, and the secrets as a key log. Returns both paths.
fn taken_apart(capture: &Path, name: &str) -> (String, String) {
    let mut bytes = fs::read(capture).expect("it is bundled");
    // The block of secrets has its type and size, the kind of the secrets, their length, and then the key log.
    let at = bytes
        .windows(4)
        .position(|kind| kind == b"KSLT")
        .expect("it has secrets");
    let length = u32::from_le_bytes(*bytes[at + 4..].first_chunk().expect("it has a length"));
    let keys = tshark().write(&format!("{name}.keys"), &bytes[at + 8..][..length as usize]);
    let size = u32::from_le_bytes(*bytes[..at].last_chunk().expect("it has a size"));
    bytes.drain(at - 8..at - 8 + size as usize);
    (tshark().write(&format!("{name}.pcapng"), &bytes), keys)
}

#[test]
#[cfg(target_os = "linux")]
fn a_recording_contains_the_keys_of_its_program() {
    let capture = Path::new("captures/ok/tls13-kafka-4.4.pcapng");
    let (packets, keys) = taken_apart(capture, "to-record");
    let folder = tshark().folder("record");
    let script = format!(
        r#"cd '{}' && rm -f out* && printf '#!/bin/sh\ncat "{packets}"; exec sleep 60\n' >dumpcap && chmod +x dumpcap &&
        PATH=$PWD:'{}':$PATH kraftshark capture --json out -- sh -c 'cat "{keys}" >>"$SSLKEYLOGFILE"' && stat -c '%n %a' out* >&2"#,
        folder.display(),
        tshark().commands().display()
    );
    let (json, said) = tshark().output_under(&["sh", "-c", &script], &[]);
    assert_eq!(
        Report::from_json(json.as_bytes()).expect("it prints a report"),
        of_tshark(capture)
    );
    assert!(said.ends_with("\nout 600\n") && !said.contains("out.keys"), "{said}");
}

#[test]
fn the_command_passes_a_key_log_on() {
    let capture = Path::new("captures/ok/tls13-kafka-4.4.pcapng");
    let (file, keys) = taken_apart(capture, "apart");
    assert_eq!(of_command(&[&file]).capture.messages, 0);
    assert_eq!(
        of_command(&["--keys", &keys, "--controller-port", "7000", "--port", "7001", &file]),
        of_tshark(capture)
    );
}

#[test]
fn both_hosts_give_the_same_page() {
    let capture = Path::new("captures/ok/failover-kafka-4.4.pcap");
    let mut page = Vec::new();
    kraft::report(capture)
        .and_then(|report| report.write_html(&mut page))
        .expect("it is bundled");
    for passes in ["-n", "-2"] {
        assert!(
            tshark()
                .run(&["-q", passes, "-r", &tshark().readable_copy(capture), "-z", "kraft,html"])
                .as_bytes()
                == page
        );
    }
}

#[test]
fn what_tshark_decrypts_for_the_command_is_masked_too() {
    let file = tshark().readable_copy(Path::new("captures/ok/tls13-kafka-4.4.pcapng"));
    let report = of_command(&["--mask", &file]);
    assert!(report.masked && report.capture.messages > 0, "{report}");
    assert!(json(&of_command(&[&file])).contains("127.0.0.1") && !json(&report).contains("127.0.0.1"));
}
