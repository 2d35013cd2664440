//! Tests that decrypted TLS stays readable, and that nothing of its original secrets does.

use std::collections::HashSet;

use kraft_capture::report_from;
use kraft_testing::capture_writer::{CaptureWriter, End, tcp_segments};
use kraft_testing::extracts::BothExtracts;
use kraft_testing::recordings::read_capture;
use kraft_testing::secrets_capture::{ON_OTHER_PORT, SecretsCapture, VARIETY};

use super::messages::assert_records_overwritten;

const RESUMED: &str = "captures/tls/resumed.pcapng";

/// The authentication tag of each record of application data that starts a segment, and ends in it.
fn tags(capture: &[u8]) -> HashSet<&[u8]> {
    let mut tags = HashSet::new();
    for tcp in tcp_segments(capture) {
        if let [23, 3, 3, high, low, body @ ..] = tcp.payload() {
            let end = usize::from(u16::from_be_bytes([*high, *low]));
            tags.extend(body.get(end.saturating_sub(16)..end));
        }
    }
    tags
}

/// A vector whose length prefix has `prefix_size` bytes.
fn vector(prefix_size: usize, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    [
        &content.len().to_be_bytes()[size_of::<usize>() - prefix_size..],
        &content,
    ]
    .concat()
}

fn message(kind: u8, body: &[&[u8]]) -> Vec<u8> {
    [vec![kind], vector(3, body)].concat()
}

fn handshake_record(content: &[u8]) -> Vec<u8> {
    [vec![22, 3, 3], vector(2, &[content])].concat()
}

fn client_hello(extensions: &[&[u8]]) -> Vec<u8> {
    let start = [&[3, 3][..], &[7; 32], &[0], b"\0\x02\x13\x01\x01\0"].concat();
    handshake_record(&message(1, &[&start, &vector(2, extensions)]))
}

#[test]
fn records_are_overwritten_with_each_cipher_suite_and_stay_readable() {
    for path in [VARIETY, ON_OTHER_PORT] {
        assert_records_overwritten(&BothExtracts::of(&read_capture(path)));
    }
}

#[test]
fn no_original_secret_or_ciphertext_stays() {
    for path in [
        VARIETY,
        RESUMED,
        "captures/tls/cbc.pcapng",
        "captures/tls/one-key-missing.pcapng",
    ] {
        let original = read_capture(path);
        let extracts = BothExtracts::of(&original);
        assert!(!tags(&extracts.copied).is_disjoint(&tags(&original)));
        assert!(tags(&extracts.redacted).is_disjoint(&tags(&original)), "{path}");

        let key_log = SecretsCapture::parse(&extracts.copied).key_log;
        assert!(!key_log.is_empty(), "{path}");
        // The client randoms must change, too, or the user's key log would override the new secrets.
        for value in key_log.lines().flat_map(|line| line.split(' ').skip(1)) {
            extracts.assert_overwritten(value);
        }
    }
}

#[test]
fn another_protocol_inside_tls_is_left_out() {
    let extracts = BothExtracts::of(&read_capture("captures/tls/https.pcapng"));
    let reports = [extracts.redacted, extracts.copied].map(|bytes| report_from(&bytes[..]).expect("it is a capture"));
    assert_eq!(reports.map(|report| report.capture.frames), [0, 30]);
}

#[test]
fn tickets_binders_and_premaster_secrets_are_overwritten() {
    let offer = [
        vector(2, &[&vector(2, &[b"ticket-of-1.3"]), b"AGE!"]),
        vector(2, &[&vector(1, &[b"binder"])]),
    ];
    let hello = client_hello(&[
        &[
            b"\0\0",
            &vector(2, &[&vector(2, &[b"\0", &vector(2, &[b"broker.example"])])])[..],
        ]
        .concat(),
        &[b"\0\x23", &vector(2, &[b"ticket-of-1.2"])[..]].concat(),
        &[b"\0\x29", &vector(2, &[&offer.concat()])[..]].concat(),
    ]);
    // The name is in the second record of its message.
    let der = [&b"\x04\x82\x02\x58"[..], &[b'.'; 600], b"\x0c\x0ekafka.acme.com"].concat();
    let certificate = message(11, &[&vector(3, &[&vector(3, &[&der])])]);
    let ticket = message(4, &[b"\0\0\0\x09", &vector(2, &[&[b'.'; 600], b"end-of-new-ticket"])]);

    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    writer.send(&mut connection, End::Client, &hello);
    for content in [certificate, ticket] {
        for part in content.chunks(512) {
            for segment in handshake_record(part).chunks(100) {
                writer.send(&mut connection, End::Server, segment);
            }
        }
    }
    let key_exchange = handshake_record(&message(16, &[&vector(2, &[b"premaster"])]));
    writer.send(&mut connection, End::Client, &key_exchange);

    let extracts = BothExtracts::of(&writer.finish());
    for secret in [
        "ticket-of-1.2",
        "ticket-of-1.3",
        "AGE!",
        "binder",
        "new-ticket",
        "premaster",
    ] {
        extracts.assert_overwritten(secret);
    }
    for name in ["broker.example", "kafka.acme.com"] {
        extracts.assert_overwritten(name);
        extracts.assert_kept(extracts.made_up(name));
    }
}

#[test]
fn a_ticket_after_a_gap_is_not_taken_for_the_rest_of_a_certificate() {
    let certificate = message(11, &[&[b'.'; 900]]);
    let ticket = message(4, &[b"\0\0\0\x09", &vector(2, &[b"new-ticket"])]);
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    writer.send(&mut connection, End::Client, &client_hello(&[]));
    writer.send(&mut connection, End::Server, &handshake_record(&certificate[..512]));
    connection.lose(End::Server, handshake_record(&certificate[512..]).len());
    writer.send(&mut connection, End::Server, &handshake_record(&ticket));
    BothExtracts::of(&writer.finish()).assert_overwritten("new-ticket");
}

#[test]
fn a_certificate_keeps_only_the_day_on_which_it_expired() {
    let extracts = BothExtracts::of(&read_capture("captures/faults/tls-expired-certificate.pcap"));
    let period = |start: &str, end: &str| format!("\x17\x0d{start}Z\x17\x0d{end}Z");
    extracts.assert_overwritten("\x17\x0d2501");
    extracts.assert_kept(period("500101000000", "260101000000"));
    let report = report_from(&extracts.redacted[..])
        .expect("it is a capture")
        .to_string();
    assert!(report.contains("expired on 2026-01-01"), "{report}");
}
