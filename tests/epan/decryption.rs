//! Compares the decryption of the offline reader with that of Wireshark.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use kraft::{ExtractTarget, Narrowing, Reader};
use kraft_protocol::schema::FieldSpec;
use kraft_protocol::util::Direction;
use kraft_testing::capture_writer::{CaptureWriter, End, with_ports_mapped};
use kraft_testing::corpus::{files, in_parallel, list_folder, name, sample_if_quick};
use kraft_testing::encoder::encode_pdu;
use kraft_testing::extracts::{BothExtracts, extract_with};
use kraft_testing::frames::{frames_in, pcap};
use kraft_testing::recordings::{grid_frames, read_capture};
use kraft_testing::secrets_capture::SecretsCapture;
use kraft_testing::tls_twin::{TlsTwin, TwinOptions};
use serde_json::Value;

use crate::harness::tshark::tshark;

/// The frame, the header and the body of each message in the lines of an export.
fn messages_in(lines: &str) -> HashSet<String> {
    let essence = |line| {
        let message: Value = serde_json::from_str(line).expect("each line should be JSON");
        format!("{} {} {}", message["frame"], message["header"], message["body"])
    };
    lines.lines().map(essence).collect()
}

/// The messages of the plugin, and those of the command.
fn messages_of_both(file: &str) -> (HashSet<String>, HashSet<String>) {
    let (of_plugin, _) = tshark().output(&["-q", "-r", file, "-z", "kraft,messages"]);
    let of_command = tshark().try_run_command(&["messages", file]).stdout;
    (
        messages_in(&of_plugin),
        messages_in(&String::from_utf8_lossy(&of_command)),
    )
}

fn captures_with_secrets() -> Vec<PathBuf> {
    let mut captures = files();
    captures.extend(list_folder(Path::new("captures/tls")));
    captures.extend(list_folder(Path::new("captures/records")));
    captures.retain(|path| name(path).ends_with(".pcapng") && read_capture(path).windows(4).any(|it| it == b"KSLT"));
    captures
}

#[test]
fn the_command_reads_every_message_that_the_plugin_reads_except_with_cbc() {
    let counts = in_parallel(&captures_with_secrets(), |capture| {
        let (of_plugin, of_command) = messages_of_both(&tshark().readable_copy(capture));
        if name(capture) == "cbc.pcapng" {
            assert!(!of_plugin.is_empty() && of_command.is_empty());
        } else {
            assert_eq!(of_plugin.difference(&of_command).next(), None);
        }
        of_plugin.len()
    });
    assert_eq!(counts.iter().filter(|count| **count > 0).count(), 13);
}

#[test]
fn wireshark_decrypts_an_extract() {
    let target = ExtractTarget::Names(Narrowing {
        topics: vec!["mixed".to_owned()],
        ..Narrowing::default()
    });
    let mut extract = Vec::new();
    let reader = Reader::new().file("captures/tls/variety.pcapng");
    reader
        .extract(&target, &mut extract)
        .expect("the capture has this topic");
    let (of_plugin, of_command) = messages_of_both(&tshark().write("tls-extract.pcapng", &extract));
    assert!(of_plugin.len() > 100);
    assert_eq!(of_plugin.len(), of_command.len());
}

#[test]
fn wireshark_reads_the_same_frames_of_a_redacted_capture_even_with_the_original_key_log() {
    let mut captures = captures_with_secrets();
    // The command does not decrypt these, or only their start.
    captures.retain(|capture| !["cbc.pcapng", "https.pcapng"].contains(&name(capture)));
    in_parallel(&sample_if_quick(captures), |capture| {
        let original = read_capture(capture);
        let key_log = SecretsCapture::parse(&original).key_log;
        let key_log = tshark().write(&format!("{}.keys", name(capture)), key_log.as_bytes());
        let preference = format!("tls.keylog_file:{key_log}");
        let list = |file: String| {
            let fields = [
                "kraft.correlation_id",
                "tls.handshake.type",
                "tls.alert_message.desc",
                "_ws.malformed",
            ];
            let fields = fields.map(|field| ["-e", field]).concat();
            tshark().run(&[&["-r", &file, "-o", &preference, "-Tfields"], &fields[..]].concat())
        };
        let redacted = BothExtracts::of(&original).redacted;
        let redacted = tshark().write(&format!("redacted-{}", name(capture)), &redacted);
        assert!(
            list(redacted) == list(tshark().readable_copy(capture)),
            "{}",
            name(capture)
        );
    });
}

#[test]
fn a_password_inside_tls_is_overwritten_and_its_user_is_replaced() {
    let choose = |field: &FieldSpec| (field.name == "AuthBytes").then(|| b"\0alice\0private".to_vec());
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    writer.send(
        &mut connection,
        End::Client,
        &encode_pdu(Direction::Request, (36, 1), 1, &choose, b""),
    );
    let twin = TlsTwin::of(&frames_in(&writer.finish()), TwinOptions::default());
    let keys = tshark().write("tls-password.keys", twin.key_log.as_bytes());
    let file = tshark().write("tls-password.pcap", &pcap(&twin.frames));

    for (reader, expected) in [
        (Reader::new(), ".USER.***"),
        (Reader::new().keep_payloads(), ".alice.private"),
    ] {
        let (result, bytes, _) = extract_with(reader.keys(&keys), &file, &ExtractTarget::All);
        let user = result.name_map.iter().find(|(_, real)| *real == "alice");
        let expected = &expected.replace("USER", user.map_or("none", |(made_up, _)| made_up));
        let extract = tshark().write("tls-password.pcapng", &bytes);
        let plaintext = tshark().run(&["-q", "-r", &extract, "-z", "follow,tls,ascii,0"]);
        assert!(plaintext.contains(expected), "{plaintext}");
    }
}

#[test]
fn a_size_prefix_may_have_a_record_of_its_own() {
    let file = tshark().readable_copy(Path::new("captures/tls/split-prefix.pcapng"));
    let (of_plugin, of_command) = messages_of_both(&file);
    assert_eq!(of_plugin.len(), 28);
    assert_eq!(of_plugin, of_command);
}

#[test]
fn the_plugin_judges_a_decrypted_connection_as_its_plaintext_on_any_port() {
    for (scene, client, alpn, rule) in [
        ("needs-sasl", "librdkafka", None, "sasl_required"),
        ("unknown-topic", "sarama", None, "retriable_error"),
        ("unknown-topic", "sarama", Some("x-events"), "retriable_error"),
    ] {
        let options = TwinOptions {
            has_close_notify: true,
            alpn,
            ..TwinOptions::default()
        };
        let twin = TlsTwin::of(&grid_frames(scene, client), options);
        let keys = format!(
            "tls.keylog_file:{}",
            tshark().write("twin.keys", twin.key_log.as_bytes())
        );
        for port in [9092, 29092, 7443] {
            let capture = with_ports_mapped(&pcap(&twin.frames), |old| if old == 9092 { port } else { old });
            let file = tshark().write("twin.pcap", &capture);
            let (json, _) = tshark().output(&["-q", "-o", &keys, "-r", &file, "-z", "kraft,json"]);
            let report = kraft::Report::from_json(json.as_bytes()).expect("it is a report");
            assert!(report.not_read.is_empty(), "{report}");
            assert_eq!(
                Vec::from_iter(report.problems.iter().map(|entry| entry.rule.as_str())),
                [rule],
                "{report}"
            );
        }
    }
}
