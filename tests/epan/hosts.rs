//! Tests that the Wireshark plugin and the offline reader produce the same report.

use std::fs;
use std::path::Path;
use std::time::Duration;

use kraft::{HiddenEntries, NotReadReason, Report, Verdict};
use kraft_testing::batches::{METADATA_TOPIC, batch_with_payload};
use kraft_testing::bombs;
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::corpus::{
    all_captures, in_parallel, is_capture, name, regression_captures, sample_if_quick, whole_corpus,
};
use kraft_testing::encapsulation::{ENCAPSULATIONS, fragments, vxlan};
use kraft_testing::frames::{frames, pcap, replace_frames};
use kraft_testing::recordings::read_capture;
use kraft_testing::registration::{request, response};
use kraft_testing::secrets_capture::SecretsCapture;
use kraft_testing::sections::listed_rules;
use kraft_testing::worst_cases::TrafficWriter;

use super::report::read;
use crate::harness::tshark::tshark;
use crate::harness::tshark_output::json_of;

/// Captures in which the offline reader finds more messages, because tshark drops those with gaps. It reports that under
/// *Not read*, and finds the same problems.
const MORE_MESSAGES_OFFLINE: [&str; 2] = ["tcp-lost-segment.pcap", "tls-keys-packet-missing.pcapng"];

/// A capture in which messages overtake the first hole of a connection. The plugin gives them the times of their own frames.
const OVERTAKING: &str = "slow-packet-loss.pcap";

fn report_of_tshark(capture: &Path) -> Report {
    Report::from_json(json_of(capture).as_bytes()).expect("tshark prints a report")
}

fn json(report: &Report) -> String {
    serde_json::to_string_pretty(report).expect("a report should serialize")
}

#[test]
#[ignore = "slow"]
fn both_hosts_give_the_same_report() {
    let compared = in_parallel(&[all_captures(), regression_captures()].concat(), |capture| {
        let offline = kraft::report(capture).expect("the bundled capture should be readable");
        let plugin = report_of_tshark(capture);
        if name(capture) == "response-first.pcap" {
            assert_eq!(
                (offline.verdict, plugin.verdict),
                (Verdict::Problems, Verdict::Incomplete)
            );
        } else if name(capture) == OVERTAKING {
            assert_eq!(offline.capture, plugin.capture);
            assert_eq!(offline.not_read, plugin.not_read);
            assert_eq!(listed_rules(&offline), listed_rules(&plugin));
        } else if MORE_MESSAGES_OFFLINE.contains(&name(capture)) {
            assert!(offline.capture.messages > plugin.capture.messages);
            assert!(!plugin.not_read.is_empty());
            let verdict = if offline.verdict == Verdict::Ok {
                Verdict::Incomplete
            } else {
                offline.verdict
            };
            assert_eq!(
                (verdict, offline.problems.len()),
                (plugin.verdict, plugin.problems.len())
            );
        } else {
            let offline = json(&offline);
            let plugin = json(&plugin);
            assert_eq!(
                offline
                    .lines()
                    .zip(plugin.lines())
                    .find(|(offline, plugin)| offline != plugin),
                None
            );
        }
    });
    assert!(compared.len() > 190);
}

/// Some entries only cite frames that Wireshark never offers to a tap, such as the last ACK of a consumer that has crashed.
#[test]
#[ignore = "slow"]
fn without_a_filter_the_plugin_has_all_entries_of_the_recordings() {
    let mut captures = whole_corpus();
    captures.retain(|path| !is_capture(path));
    in_parallel(&sample_if_quick(captures), |path| {
        let capture = read_capture(path);
        let offline = kraft::report_from(&capture[..]).expect("the bundled capture should be readable");
        let folder = path.parent().map_or("", name);
        let file = tshark().write(&format!("unfiltered-{folder}-{}.pcap", name(path)), &capture);
        let plugin = read(&["-r", &file, "-z", "kraft,json"]);
        assert_eq!(plugin.hidden, HiddenEntries::default());
        if offline.capture.messages == plugin.capture.messages {
            assert_eq!(listed_rules(&offline), listed_rules(&plugin));
        } else {
            assert!(!plugin.not_read.is_empty());
        }
    });
}

#[test]
fn a_filter_selects_an_entry_by_any_packet_that_it_cites() {
    let capture = read_capture("captures/frameworks/streams-wrong-serde.pcap.zst");
    let file = tshark().write("consumer-crashes.pcap", &capture);
    for (option, shown, hidden) in [
        ("kraft,json", 1, 0),
        ("kraft,json,kraft", 1, 0),
        ("kraft,json,frame.number < 10", 0, 1),
    ] {
        let report = read(&["-r", &file, "-z", option]);
        let gone = report.warnings.iter().filter(|entry| entry.rule == "members_gone");
        assert_eq!((gone.count(), report.hidden.warnings), (shown, hidden), "{option}");
    }
}

#[test]
fn a_batch_that_is_needed_but_too_large_is_listed_as_not_read() {
    let bomb = batch_with_payload(0, 4, 1, &bombs::zstd_zeros(2 << 20));
    let capture = TrafficWriter::capture(|traffic| {
        traffic.fetch("orders", &bomb);
        traffic.fetch(METADATA_TOPIC, &bomb.repeat(2));
    });
    let file = tshark().write("oversized-batches.pcap", &capture);

    let offline = kraft::report_from(&capture[..]).expect("it is a capture");
    for report in [offline, report_of_tshark(Path::new(&file))] {
        let entry = &report.not_read[0];
        assert_eq!((entry.reason, entry.count), (NotReadReason::Limit, 1), "{report}");
    }

    // The report does not need the records of other topics, even if they are shown.
    let printed = tshark().run(&["-r", &file, "-O", "kraft", "-z", "kraft,report"]);
    assert!(printed.contains("A message in frame 7 exceeded"), "{printed}");
}

/// The connection rules depend on sent, retransmitted and lost bytes, and on how each host reassembles messages.
#[test]
fn both_hosts_agree_on_failing_connections() {
    type Scenario = fn(&mut CaptureWriter, u16);
    fn send_request(writer: &mut CaptureWriter, client: u16) -> Connection {
        let mut connection = writer.open(client, 9093);
        writer.send(&mut connection, End::Client, &request());
        connection
    }
    let scenarios: [(&str, Scenario); 5] = [
        ("refused", |writer, client| writer.refuse(client, 9093)),
        ("reset", |writer, client| {
            let connection = send_request(writer, client);
            writer.reset(&connection, End::Server);
        }),
        ("closed", |writer, client| {
            let connection = send_request(writer, client);
            writer.close(&connection, End::Server);
        }),
        ("repeated", |writer, client| {
            let mut connection = send_request(writer, client);
            let request = request();
            for seconds in [1, 2, 4, 8] {
                writer.pause(Duration::from_secs(seconds));
                writer.retransmit(&mut connection, End::Client, request.len() as u32, &request);
            }
            writer.close(&connection, End::Client);
        }),
        ("gap", |writer, client| {
            let mut connection = send_request(writer, client);
            connection.lose(End::Server, response().len());
            writer.send(&mut connection, End::Client, &request());
            writer.send(&mut connection, End::Server, &response());
            writer.close(&connection, End::Client);
        }),
    ];
    for (name, scenario) in scenarios {
        let mut writer = CaptureWriter::new();
        for client in 40_000..40_080 {
            scenario(&mut writer, client);
            writer.pause(Duration::from_millis(500));
        }
        let file = tshark().write(&format!("scene-{name}.pcap"), &writer.finish());
        let offline = kraft::report(&file).expect("the capture should be readable");
        // A response that is missing only from the capture is not a problem.
        assert_eq!(offline.problems.is_empty(), name == "gap", "{name}: {offline}");
        assert_eq!(
            json(&offline),
            json(&read(&["-r", &file, "-z", "kraft,json"])),
            "{name}"
        );
    }
}

/// The frame numbers in the report show that both hosts put a message into the same fragment.
#[test]
fn both_hosts_read_the_same_tunnels_and_fragments() {
    let plain = Path::new("captures/faults/problem-duplicate-id.pcap");
    let frames = replace_frames(&frames(plain), |frame, index| {
        let (_, encapsulation) = ENCAPSULATIONS[usize::from(index) % ENCAPSULATIONS.len()];
        match index % 5 {
            0 => fragments(frame, 64, index),
            1 => fragments(&vxlan(frame), 64, index).into_iter().rev().collect(),
            _ => vec![encapsulation(frame)],
        }
    });
    let file = tshark().write("encapsulated.pcap", &pcap(&frames));
    let offline = kraft::report(&file).expect("the capture should be readable");
    assert_eq!(offline.capture.messages, report_of_tshark(plain).capture.messages);
    assert_eq!(json(&offline), json(&read(&["-r", &file, "-z", "kraft,json"])));
}

/// Runs the command with the plugin installed, and returns its report.
fn command_report(arguments: &[&str]) -> Report {
    let json = tshark().run_command(&[&["--json"], arguments].concat());
    Report::from_json(json.as_bytes()).expect("the output should be a JSON report")
}

#[test]
fn the_command_decrypts_a_file_with_secrets() {
    let capture = Path::new("captures/healthy/tls13-kafka-4.4.pcapng");
    let whole = fs::read(capture).expect("the bundled capture should be readable");
    let expected = report_of_tshark(capture);
    assert!(expected.capture.messages > 300);
    assert_eq!(command_report(&[&tshark().readable_copy(capture)]), expected);
    let cut = command_report(&[&tshark().write("cut-with-secrets.pcapng", &whole[..whole.len() * 3 / 4 + 1])]);
    assert!(
        cut.capture.messages > 100
            && cut
                .not_read
                .iter()
                .any(|entry| entry.reason == NotReadReason::FileDamaged),
        "{cut}"
    );
}

/// Writes a capture without its secrets, and the secrets as a key log. Returns both paths.
fn split_off_secrets(capture: &Path, name: &str) -> (String, String) {
    let parts = SecretsCapture::parse(&fs::read(capture).expect("the bundled capture should be readable"));
    let keys = tshark().write(&format!("{name}.keys"), parts.key_log.as_bytes());
    (
        tshark().write(&format!("{name}.pcapng"), &parts.without_secrets()),
        keys,
    )
}

#[test]
#[cfg(target_os = "linux")]
fn a_recording_contains_the_keys_of_its_program() {
    let capture = Path::new("captures/healthy/tls13-kafka-4.4.pcapng");
    let (packets, keys) = split_off_secrets(capture, "to-record");
    let folder = tshark().folder("record");
    let script = format!(
        r#"cd '{}' && rm -f out* && printf '#!/bin/sh\ncat "{packets}"; exec sleep 60\n' >dumpcap && chmod +x dumpcap &&
        PATH=$PWD:'{}':$PATH kraftshark capture --json out -- sh -c 'cat "{keys}" >>"$SSLKEYLOGFILE"' && stat -c '%n %a' out* >&2"#,
        folder.display(),
        tshark().commands().display()
    );
    let (json, stderr) = tshark().output_under(&["sh", "-c", &script], &[]);
    assert_eq!(
        Report::from_json(json.as_bytes()).expect("the output should be a JSON report"),
        report_of_tshark(capture)
    );
    assert!(
        stderr.ends_with("\nout 600\n") && !stderr.contains("out.keys"),
        "{stderr}"
    );
}

#[test]
fn the_command_decrypts_with_a_key_log() {
    let capture = Path::new("captures/healthy/tls13-kafka-4.4.pcapng");
    let (file, keys) = split_off_secrets(capture, "apart");
    assert_eq!(command_report(&[&file]).capture.messages, 0);
    assert_eq!(
        command_report(&["--keys", &keys, "--controller-port", "7000", "--port", "7001", &file]),
        report_of_tshark(capture)
    );
}

#[test]
fn both_hosts_give_the_same_page() {
    let capture = Path::new("captures/faults/failover-kafka-4.4.pcap");
    let mut page = Vec::new();
    kraft::report(capture)
        .and_then(|report| report.write_html(&mut page))
        .expect("the bundled capture should be readable");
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
fn what_the_command_decrypts_is_masked_too() {
    let file = tshark().readable_copy(Path::new("captures/healthy/tls13-kafka-4.4.pcapng"));
    let report = command_report(&["--mask", &file]);
    assert!(report.masked && report.capture.messages > 0, "{report}");
    assert!(json(&command_report(&[&file])).contains("127.0.0.1") && !json(&report).contains("127.0.0.1"));
}
