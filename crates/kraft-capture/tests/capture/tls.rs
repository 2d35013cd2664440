//! Tests decryption without Wireshark. `tests/epan/decryption.rs` compares it with the plugin.

use std::fmt::Write;
use std::fs;
use std::io::ErrorKind;

use expect_test::expect;
use kraft_capture::{ReadStep, Reader, report_from};
use kraft_report::{NotRead, Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, End, with_ports_mapped};
use kraft_testing::extracts::extract_with;
use kraft_testing::files::{empty_folder, in_repository, write_file};
use kraft_testing::frames::{Frame, frames_in, pcap};
use kraft_testing::produce;
use kraft_testing::random::Random;
use kraft_testing::recordings::{alarms, grid_frames, only_alarm};
use kraft_testing::reports::verbose;
use kraft_testing::secrets_capture::{ON_OTHER_PORT, VARIETY, VARIETY_RECORDS, parts_of, report_of};
use kraft_testing::tls_twin::{TlsTwin, TwinOptions};

const LATE_START: &str = "captures/tls/late-start.pcapng";

fn texts(not_read: &[NotRead]) -> String {
    Vec::from_iter(not_read.iter().map(|entry| &*entry.text)).join("\n")
}

/// The key log of this many other connections with TLS 1.3.
fn unrelated_keys(connections: u32) -> String {
    let mut lines = String::new();
    for number in 0..connections {
        for label in [
            "CLIENT_HANDSHAKE_TRAFFIC_SECRET",
            "CLIENT_TRAFFIC_SECRET_0",
            "SERVER_TRAFFIC_SECRET_0",
        ] {
            let _ = writeln!(lines, "{label} {number:064x} {number:096x}");
        }
    }
    lines
}

#[test]
fn in_a_stream_the_secrets_apply_from_where_they_stand() {
    let capture = parts_of(VARIETY);
    let report = report_from(&capture.with_secrets_after(capture.packets.len() / 2)[..]).expect("it is a capture");
    assert!((1..report_of(&capture).capture.messages).contains(&report.capture.messages));
    expect![[r#"
        6 connections are encrypted, the first one to 10.87.0.1:9094
        A TLS record could not be decrypted, on a connection to 10.87.0.1:9094 whose other records were"#]]
    .assert_eq(&texts(&report.not_read));
}

#[test]
fn a_key_log_may_have_a_byte_order_mark_and_be_utf16() {
    let capture = parts_of(VARIETY);
    let packets = capture.without_secrets();
    let text = String::from_utf8_lossy(capture.key_log.as_ref());
    let secrets = Vec::from_iter(
        text.lines()
            .filter(|line| line.contains("TRAFFIC_SECRET_0") || line.contains("RANDOM")),
    );
    let with_mark = format!("\u{feff}{}", secrets.join("\r\n\u{feff}"));
    let utf16 = Vec::from_iter(with_mark.encode_utf16().flat_map(u16::to_le_bytes));
    let [plain, marked, wide] = [secrets.join("\n").into_bytes(), with_mark.into_bytes(), utf16].map(|content| {
        let reader = Reader::new()
            .stream("", &packets[..])
            .keys(write_file("saved.keys", content));
        reader.report().expect("it is a key log").capture.messages
    });
    assert!(plain > 0 && marked == plain && wide == plain, "{plain} {marked} {wide}");
}

#[test]
fn a_traffic_secret_under_the_label_of_the_handshake_hides_no_connection() {
    let mut capture = parts_of(VARIETY);
    let expected = report_of(&capture).capture.messages;
    let traffic = capture.key_log.lines().filter(|line| line.contains("TRAFFIC_SECRET_0"));
    let mislabelled =
        String::from_iter(traffic.map(|line| line.replace("TRAFFIC_SECRET_0", "HANDSHAKE_TRAFFIC_SECRET") + "\n"));
    assert!(!mislabelled.is_empty());
    capture.key_log += &mislabelled;
    let report = report_of(&capture);
    assert_eq!((report.capture.messages, &*texts(&report.not_read)), (expected, ""));

    let others = capture
        .key_log
        .lines()
        .filter(|line| !line.contains("TRAFFIC_SECRET_0"));
    capture.key_log = String::from_iter(others.map(|line| format!("{line}\n")));
    let report = report_of(&capture);
    assert!(
        report.capture.messages < expected && !report.not_read.is_empty(),
        "{report}"
    );
}

#[test]
fn a_key_log_may_grow_after_the_first_records_of_a_connection() {
    let capture = parts_of(VARIETY);
    let packets = capture.without_secrets();
    let first_request = kraft_capture::messages(in_repository(VARIETY))
        .expect("it is a capture")
        .next()
        .expect("it has messages")
        .frame();

    let keys = write_file("growing.keys", "");
    let mut reader = Reader::new()
        .stream("", &packets[..])
        .keys(&keys)
        .start()
        .expect("an empty key log is valid");
    for frame in 1.. {
        // At first, a line is only half written.
        if frame == first_request {
            fs::write(&keys, &capture.key_log[..120]).expect("the file is writable");
        } else if frame == first_request + 4 {
            fs::write(&keys, &capture.key_log).expect("the file is writable");
        }
        if reader.step() == ReadStep::End {
            break;
        }
    }
    let report = reader.report();
    assert_eq!(texts(&report.not_read), "");
    assert_eq!(report.capture, report_of(&capture).capture);
}

#[test]
fn connections_that_are_older_than_the_capture_show_their_fault() {
    let mut capture = parts_of(LATE_START);
    capture.key_log += &unrelated_keys(100);
    let report = report_of(&capture);
    assert_eq!(only_alarm(&report).rule, "records_rejected");
    assert_eq!(texts(&report.not_read), "");
}

#[test]
fn a_damaged_packet_costs_few_records_and_is_reported() {
    let original = parts_of(VARIETY);
    let (all, _) = original.read_values();
    let mut random = Random::new();
    let mut lost = 0;
    for kind in 0..40 {
        let mut capture = original.clone();
        // Half of the damage is in the header of a record.
        let byte = random.below(if kind < 20 { 5 } else { 10_000 });
        capture.damage(kind, random.below(10_000), byte);
        let (values, not_read) = capture.read_values();
        assert!(values.iter().all(|value| all.contains(value)), "{kind}");
        assert!(values.len() == all.len() || !not_read.is_empty(), "{kind}");
        lost += all.len() - values.len();
    }
    expect!["53"].assert_eq(&lost.to_string());
}

#[test]
fn tls_1_3_needs_no_client_hello() {
    let mut capture = parts_of(VARIETY);
    let messages = report_of(&capture).capture.messages;
    capture.damage(0, 0, 0);
    assert_eq!(report_of(&capture).capture.messages, messages);
}

/// The key log that Java writes if the servers send tickets: no master secret has an id that is on the wire.
fn with_made_up_session_ids(key_log: &str) -> String {
    let mut lines = String::new();
    let mut masters = Vec::new();
    for line in key_log.lines() {
        if !line.starts_with("RSA ") && !line.starts_with("CLIENT_RANDOM ") {
            let _ = writeln!(lines, "{line}");
            continue;
        }
        // A resumed session has the secret of the first, and gets no line.
        let master = line.rsplit([' ', ':']).next().expect("a line has a secret");
        if !masters.contains(&master) {
            masters.push(master);
        }
    }
    assert!(!masters.is_empty());
    for (number, master) in masters.iter().rev().enumerate() {
        let _ = writeln!(lines, "RSA Session-ID:{number:064x} Master-Key:{master}");
    }
    lines
}

#[test]
fn a_master_secret_is_found_although_its_session_id_is_not_on_the_wire() {
    for path in [VARIETY, "captures/tls/resumed.pcapng"] {
        let mut capture = parts_of(path);
        let expected = report_of(&capture);
        capture.key_log = with_made_up_session_ids(&capture.key_log);
        let report = report_of(&capture);
        assert_eq!(texts(&report.not_read), texts(&expected.not_read), "{path}");
        assert_eq!(report.capture, expected.capture, "{path}");
    }
}

#[test]
fn an_extract_has_the_master_secrets_that_a_search_has_found() {
    let mut capture = parts_of(VARIETY);
    let expected = report_of(&capture).capture.messages;
    capture.key_log = with_made_up_session_ids(&capture.key_log);
    let file = write_file("tickets.pcapng", capture.with_secrets_after(0));
    let (_, _, written) = extract_with(Reader::new(), &file, &kraft_capture::ExtractTarget::All);
    assert_eq!(written.capture.messages, expected);
}

#[test]
fn the_time_of_an_unreadable_record_is_not_added_to_the_next_message() {
    let mut capture = parts_of(LATE_START);
    for packet in (0..400).step_by(3) {
        capture.damage(1, packet, 20);
    }
    let report = report_of(&capture);
    assert_eq!(only_alarm(&report).rule, "records_rejected");
    assert!(report.resolved.is_empty(), "{report}");
}

#[test]
fn each_reason_is_named_with_its_count() {
    let not_read = |path, change: fn(&str) -> String| {
        let mut capture = parts_of(path);
        capture.key_log = capture.key_log.lines().map(|line| change(line) + "\n").collect();
        texts(&report_of(&capture).not_read)
    };
    let without_tls_1_2 = |line: &str| line.replace("RSA ", "# ").replace("CLIENT_RANDOM", "#");
    let without_server = |line: &str| line.replace("SERVER_TRAFFIC", "OTHER");
    let wrong = |line: &str| format!("{}00000000", &line[..line.len().saturating_sub(8)]);

    expect!["8 of 18 connections have no keys. The first one goes to 10.87.0.1:9094"]
        .assert_eq(&not_read(VARIETY, without_tls_1_2));
    expect!["10 of 18 connections have no keys. The first one goes to 10.87.0.1:9094"]
        .assert_eq(&not_read(VARIETY, without_server));
    expect!["18 of 18 connections have TLS records that the secrets of the handshake do not open. The first one goes to 10.87.0.1:9094"].assert_eq(&not_read(VARIETY, wrong));
    expect!["4 of 4 connections have no complete TLS handshake in the capture, and no key that fits. The first one goes to 10.87.0.1:9094"].assert_eq(&not_read(LATE_START, wrong));
    expect!["5 of 5 connections have no keys. The first one goes to 127.0.0.1:32094"]
        .assert_eq(&not_read(ON_OTHER_PORT, without_server));
    expect!["The traffic to 127.0.0.1:32094 is encrypted. A broker runs on that host, and none of its clients was served in readable traffic"].assert_eq(&not_read(ON_OTHER_PORT, |_| unrelated_keys(1)));
}

#[test]
fn other_protocols_stay_out_of_the_report() {
    const HTTPS: &str = "captures/tls/https.pcapng";
    for reader in [
        Reader::new().file(in_repository(HTTPS)),
        Reader::new().file(in_repository(HTTPS)).port(443),
    ] {
        let report = reader.report().expect("it is a capture");
        assert_eq!(report.verdict, Verdict::NoKafka, "{report}");
        assert!(!verbose(&report).contains("443"), "{report}");
    }

    // Each session is decrypted, also the resumed ones. They use a port of Kafka for something else.
    let report = kraft_capture::report(in_repository("captures/tls/resumed.pcapng")).expect("it is a capture");
    assert_eq!(report.capture.messages, 0);
    expect!["10483 bytes could not be read as Kafka requests or their responses, on 4 connections, the first one to 10.87.0.1:9094"].assert_eq(&texts(&report.not_read));
}

#[test]
fn a_file_that_is_no_key_log_is_an_error_that_quotes_nothing() {
    let private_key = write_file("key.pem", "-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n");
    for path in [private_key.into(), in_repository("captures/records/shop.pcap")] {
        let error = Reader::new()
            .file(in_repository(VARIETY))
            .keys(path)
            .report()
            .expect_err("it is no key log");
        assert_eq!(error.kind(), ErrorKind::InvalidData);
        assert!(!error.to_string().contains("c2VjcmV0"));
    }
}

#[test]
fn a_key_log_of_100_000_connections_takes_less_than_100_mb() {
    let keys = write_file("large.keys", unrelated_keys(100_000));
    let memory = allocation_counter::measure(|| {
        let records = Reader::new().file(in_repository(VARIETY)).keys(&keys).records();
        assert_eq!(records.expect("it is a capture").count(), VARIETY_RECORDS);
    });
    assert!(memory.bytes_max < 100_000_000, "{}", memory.bytes_max);
}

/// The report of some frames, with `port` in place of 9092.
fn report_on_port(frames: &[Frame], port: u16, keys: &str) -> Report {
    let capture = with_ports_mapped(&pcap(frames), |old| if old == 9092 { port } else { old });
    Reader::new()
        .stream("", &capture[..])
        .keys(keys)
        .report()
        .expect("it is a capture")
}

#[test]
fn encryption_changes_no_alarm_on_any_port() {
    let essence = |report: &Report| {
        let texts = Vec::from_iter(alarms(report).map(|entry| entry.text.to_string()));
        (report.verdict, report.capture.messages, texts)
    };
    let scenes = [
        "advertised-name",
        "group-denied",
        "needs-sasl",
        "not-enough-replicas",
        "unknown-topic",
        "works-group",
        "wrong-mechanism",
        "wrong-password",
    ];
    for scene in scenes {
        for client in ["java4.2.0", "kafka-python", "kafkajs", "librdkafka", "sarama"] {
            let frames = grid_frames(scene, client);
            for (port, has_close_notify) in [(9092, false), (9092, true), (29092, false), (29092, true)] {
                let twin = TlsTwin::of(
                    &frames,
                    TwinOptions {
                        has_close_notify,
                        ..TwinOptions::default()
                    },
                );
                assert!(!twin.key_log.is_empty());
                let keys = write_file("twin.keys", &twin.key_log);
                assert_eq!(
                    essence(&report_on_port(&twin.frames, port, &keys)),
                    essence(&report_on_port(&frames, port, &keys)),
                    "{scene} {client} {port} {has_close_notify}"
                );
            }
        }
    }
}

#[test]
fn the_close_notify_of_a_real_broker_is_its_close() {
    let report = kraft_capture::report(in_repository("captures/tls/close-notify.pcapng")).expect("it is a capture");
    assert_eq!(only_alarm(&report).rule, "sasl_required");
}

/// The report of TLS on an unlisted port with these records of the client, and a Produce response.
fn report_of_plaintext(records: &[&[u8]], keys_name: &str) -> Report {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_100, 7443);
    for record in records {
        writer.send(&mut connection, End::Client, record);
    }
    writer.send(&mut connection, End::Server, &produce::response(9, 1, 1));
    let options = TwinOptions {
        encrypts_all: true,
        ..TwinOptions::default()
    };
    let twin = TlsTwin::of(&frames_in(&writer.finish()), options);
    report_on_port(&twin.frames, 7443, &write_file(keys_name, &twin.key_log))
}

#[test]
fn skipped_plaintext_is_unread() {
    let line: &[u8] = b"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n";
    let request = produce::request(9, 1, "web", 10);

    let report = report_of_plaintext(&[line, &request], "skipped-line.keys");
    assert_eq!(report.capture.messages, 2);
    assert_eq!(
        texts(&report.not_read),
        "34 bytes could not be read as Kafka requests or their responses, on a connection to 10.20.0.2:7443"
    );

    // The heuristic finds the request within the record, but the connection is then given up.
    let report = report_of_plaintext(&[&[line, &request].concat()], "skipped-request.keys");
    assert_eq!((report.verdict, report.capture.messages), (Verdict::Incomplete, 0));
}

#[test]
fn alpn_and_a_long_handshake_cost_no_message() {
    let frames = grid_frames("works", "librdkafka");
    let options = TwinOptions {
        alpn: Some("x-events"),
        certificate_records: 40,
        ..TwinOptions::default()
    };
    let twin = TlsTwin::of(&frames, options);
    let keys = write_file("alpn.keys", &twin.key_log);
    for port in [9092, 29092, 7443] {
        let report = report_on_port(&twin.frames, port, &keys);
        assert_eq!(report.verdict, Verdict::Ok, "{report}");
        assert_eq!(
            report.capture.messages,
            report_on_port(&frames, port, &keys).capture.messages
        );
    }
}

#[test]
fn a_connection_without_keys_is_a_gap_of_its_host() {
    let report = kraft_capture::report(in_repository("captures/tls/one-key-missing.pcapng")).expect("it is a capture");
    assert_eq!(report.verdict, Verdict::Incomplete, "{report}");
    assert_eq!(alarms(&report).count(), 0, "{report}");
}

#[test]
fn a_port_on_which_kafka_was_decrypted_counts_for_other_hosts() {
    /// The first bytes of both IPv4 addresses in an Ethernet frame.
    const NETWORKS: [usize; 2] = [26, 30];

    let mut twin = TlsTwin::of(&grid_frames("works", "librdkafka"), TwinOptions::default());
    let (end, _) = twin.frames[twin.frames.len() - 1];
    for (_, mut bytes) in TlsTwin::of(&grid_frames("works", "sarama"), TwinOptions::default()).frames {
        for network in NETWORKS {
            bytes[network] += 1;
        }
        twin.frames.push((end, bytes));
    }
    let report = report_on_port(&twin.frames, 29092, &write_file("one-host.keys", &twin.key_log));
    expect!["The traffic to 11.81.107.2:29092 is encrypted. Kafka was decrypted on the same port of another host"]
        .assert_eq(&texts(&report.not_read));
}

#[test]
fn a_secrets_block_may_be_larger_than_any_packet() {
    let mut capture = parts_of(VARIETY);
    capture.key_log += &unrelated_keys(40_000);
    assert!(capture.key_log.len() > 16 << 20);
    assert_eq!(texts(&report_of(&capture).not_read), "");
}

/// Reads a live capture, whose keys `log_keys` provides once it has begun. Returns what was not read.
fn not_read_live(path: &str, log_keys: impl FnOnce(&str)) -> String {
    let capture = parts_of(VARIETY);
    let packets = capture.without_secrets();
    let mut reader = Reader::new()
        .stream("", &packets[..])
        .keys(path)
        .start()
        .expect("it is a key log");
    log_keys(&capture.key_log);
    while reader.step() != ReadStep::End {}
    texts(&reader.report().not_read)
}

#[test]
fn a_key_log_may_be_truncated_or_replaced() {
    // The new content is longer than the old one, or shorter.
    for connections in [3, 300] {
        let path = write_file("rotated.keys", unrelated_keys(connections));
        assert_eq!(not_read_live(&path, |keys| fs::write(&path, keys).unwrap()), "");

        let path = write_file("rotated.keys", unrelated_keys(connections));
        assert_eq!(
            not_read_live(&path, |keys| fs::rename(write_file("new.keys", keys), &path).unwrap()),
            ""
        );
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_key_log_may_be_a_pipe_that_stays_open() {
    let path = empty_folder("tls-fifo").join("keys").display().to_string();
    assert!(
        std::process::Command::new("mkfifo")
            .arg(&path)
            .status()
            .unwrap()
            .success()
    );
    let _writer = fs::File::options().read(true).write(true).open(&path).unwrap();
    fs::write(&path, unrelated_keys(1)).unwrap();
    assert_eq!(not_read_live(&path, |keys| fs::write(&path, keys).unwrap()), "");
}

#[test]
fn a_capture_that_begins_after_key_updates_is_read_and_extracted() {
    const CAPTURE: &str = "tests/captures/late-start-after-key-update.pcap";
    let with_keys = || Reader::new().keys(in_repository(CAPTURE).with_extension("keys"));

    let (extract, _, written) = extract_with(with_keys(), CAPTURE, &kraft_capture::ExtractTarget::All);
    assert_eq!(extract.source.capture.records_produced, Some(9));
    assert_eq!(written.capture.records_produced, Some(9));
}
