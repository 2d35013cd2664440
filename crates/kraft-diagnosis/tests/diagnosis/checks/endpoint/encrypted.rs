//! Tests the report for TLS traffic without its secrets, on recordings and on synthetic captures that only resemble a
//! problem.

use std::time::Duration;

use kraft_capture::report_from;
use kraft_diagnosis::Certainty;
use kraft_report::{NotReadReason, Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::corpus::bundled;
use kraft_testing::encrypted::{
    client_hello, client_hello_for, exchange, failed_authentication, handshake, hellos, record,
};
use kraft_testing::sections::ReportSection::{Problems, Warnings};
use kraft_testing::sections::{listed_entries, listed_rules};

fn recorded_report(name: &str) -> Report {
    kraft_capture::report(bundled(&format!("tls-{name}.pcap"))).expect("the bundled capture should be readable")
}

fn report(write_packets: impl FnOnce(&mut CaptureWriter)) -> Report {
    let mut writer = CaptureWriter::new();
    write_packets(&mut writer);
    report_from(&writer.finish()[..]).expect("the capture should be valid")
}

/// The rules of the problems, then those of the warnings in brackets, and those of resolved problems in parentheses.
fn problem_rules(write_packets: impl FnOnce(&mut CaptureWriter)) -> Vec<String> {
    let report = report(write_packets);
    let problems = report.problems.iter().map(|entry| entry.rule.to_string());
    let warnings = report.warnings.iter().map(|entry| format!("[{}]", entry.rule));
    let resolved = report.resolved.iter().map(|entry| format!("({})", entry.rule));
    problems.chain(warnings).chain(resolved).collect()
}

/// Opens a connection and exchanges `requests` short requests and responses on it, two per second.
fn healthy_connection(writer: &mut CaptureWriter, client: u16, requests: usize) -> Connection {
    let mut connection = handshake(writer, (client, 9096), None);
    for _ in 0..requests {
        exchange(writer, &mut connection, 50, Duration::ZERO);
        writer.pause(Duration::from_millis(500));
    }
    connection
}

const NONE: [&str; 0] = [];

#[test]
fn problems_detected_without_secrets_are_not_proven_and_name_the_server() {
    for (name, expected, expected_text) in [
        (
            "wrong-password",
            (Problems, "sasl_failed", Certainty::Likely),
            "boot.kafka.lab.test:9096 likely rejects the SASL authentication",
        ),
        (
            "wrong-password-1.2",
            (Problems, "sasl_failed", Certainty::Likely),
            "kafka.lab.test:9098 likely rejects the SASL authentication",
        ),
        (
            "no-sasl",
            (Problems, "sasl_required", Certainty::Likely),
            "kafka.lab.test:9096 likely requires SASL",
        ),
        (
            "broker-hangs",
            (Problems, "broker_hangs", Certainty::Symptom),
            "boot.kafka.lab.test:9092 accepts connections but does not respond to the TLS ClientHello",
        ),
        (
            "idle-dropped",
            (Warnings, "idle_connection_dropped", Certainty::Likely),
            "Idle connections to kafka.lab.test:9098 are likely dropped",
        ),
        (
            "request-lost",
            (Problems, "request_lost", Certainty::Symptom),
            "An idle connection to kafka.lab.test:9098 was dropped, or",
        ),
        (
            "advertised-localhost",
            (Problems, "advertised_address", Certainty::Likely),
            "127.0.0.1:9092 refuses connections from clients, but boot-b.kafka.lab.test:9096 likely advertises",
        ),
        (
            "advertised-name",
            (Problems, "advertised_name", Certainty::Likely),
            "kafka.lab.test:9094 likely advertises kafka-0.kafka.svc.internal",
        ),
    ] {
        let report = recorded_report(name);
        let entries: Vec<_> = listed_entries(&report).collect();
        let [(section, entry)] = entries[..] else {
            panic!("{name}: {report}")
        };
        assert_eq!((section, &*entry.rule, entry.certainty), expected, "{name}: {report}");
        assert!(entry.headline().contains(expected_text), "{name}: {report}");
    }
}

#[test]
fn a_long_hang_is_only_a_warning_if_the_broker_responds_again() {
    for report in ["hangs-kafkajs", "hangs-sarama"].map(recorded_report) {
        assert_eq!(listed_rules(&report), [(Warnings, "broker_hangs")], "{report}");
        assert!(!report.warnings[0].ongoing, "{report}");
    }
}

#[test]
fn connections_without_a_response_are_also_reported_as_encrypted() {
    for (port, from) in [(9092, End::Client), (9094, End::Client), (9094, End::Server)] {
        let report = report(|writer| {
            let mut connection = Connection::midstream(40_000, port);
            for _ in 0..5 {
                writer.send(&mut connection, from, &record(23, &[0; 300]));
            }
        });
        let unread: Vec<_> = report
            .not_read
            .iter()
            .map(|entry| (entry.reason, entry.count))
            .collect();
        assert_eq!(
            (report.verdict, unread),
            (Verdict::Incomplete, vec![(NotReadReason::Encrypted, 1)]),
            "{report}"
        );
    }
    assert_eq!(
        report(|writer| _ = handshake(writer, (40_000, 9094), None)).verdict,
        Verdict::NoKafka
    );
}

#[test]
fn healthy_connections_are_only_reported_as_encrypted() {
    let report = recorded_report("healthy");
    assert!(
        report.verdict == Verdict::Incomplete && report.resolved.is_empty() && report.notes.is_empty(),
        "{report}"
    );
    let unread = &report.not_read[0];
    assert!(
        unread.reason == NotReadReason::Encrypted && unread.text.contains("kafka.lab.test:9096"),
        "{report}"
    );
}

#[test]
fn other_protocols_and_other_ports_are_ignored() {
    let verdict =
        |port, protocol, length| report(|writer| failed_authentication(writer, port, protocol, length)).verdict;
    for port in [9092, 9094, 9096, 9098] {
        assert_eq!(verdict(port, None, 50), Verdict::Problems);
        assert_eq!(verdict(port, Some("h2"), 50), Verdict::NoKafka);
    }
    assert_eq!(verdict(9096, Some("istio"), 50), Verdict::Problems);
    assert_eq!(
        verdict(9096, None, 200),
        Verdict::Incomplete,
        "it may be HTTP without ALPN"
    );
    assert_eq!(verdict(8443, None, 50), Verdict::NoKafka);
}

#[test]
fn a_slow_response_is_not_a_sasl_failure_if_the_client_ends_the_connection() {
    let ended_by = |end| {
        problem_rules(|writer| {
            let mut connection = healthy_connection(writer, 40_000, 2);
            exchange(writer, &mut connection, 50, Duration::from_millis(500));
            writer.send(&mut connection, end, &record(23, &[0; 19]));
            writer.close(&connection, End::Server);
        })
    };
    assert_eq!(ended_by(End::Client), NONE);
    assert_eq!(ended_by(End::Server), ["sasl_failed"]);
}

#[test]
fn requests_that_need_no_response_are_not_a_hang() {
    let after_responses = |responses| {
        problem_rules(|writer| {
            let mut connection = healthy_connection(writer, 40_000, responses);
            for _ in 0..3 {
                writer.send(&mut connection, End::Client, &record(23, &[0; 150]));
                writer.pause(Duration::from_secs(30));
            }
            writer.close(&connection, End::Client);
            healthy_connection(writer, 40_001, 3);
        })
    };
    assert_eq!(after_responses(7), NONE, "acks=0 after SASL authentication");
    assert_eq!(after_responses(20), ["[broker_hangs]"]);
}

#[test]
fn a_consumer_that_is_stopped_while_it_waits_shows_no_hang() {
    let back_after = |seconds| {
        problem_rules(|writer| {
            let mut connection = healthy_connection(writer, 40_000, 20);
            writer.send(&mut connection, End::Client, &record(23, &[0; 150]));
            writer.pause(Duration::from_secs(30));
            writer.close(&connection, End::Client);
            writer.pause(Duration::from_secs(seconds));
            writer.open(40_001, 9096);
        })
    };
    assert_eq!(back_after(3), NONE);
    assert_eq!(back_after(0), ["broker_hangs"]);
}

#[test]
fn only_a_long_wait_after_the_client_hello_shows_a_hang() {
    let waits = |seconds, protocol| {
        problem_rules(|writer| {
            let mut connection = writer.open(40_000, 9096);
            writer.send(&mut connection, End::Client, &client_hello(protocol));
            writer.pause(Duration::from_secs(seconds));
            writer.close(&connection, End::Client);
        })
    };
    assert_eq!(waits(10, None), ["broker_hangs"]);
    assert_eq!(waits(2, None), ["no_first_response"], "the host gives up");
    assert_eq!(waits(0, None), NONE);
    assert_eq!(waits(10, Some("http/1.1")), NONE);
}

#[test]
fn a_broker_restart_is_not_a_problem() {
    let down_for = |seconds| {
        problem_rules(|writer| {
            let connection = healthy_connection(writer, 40_000, 8);
            writer.close(&connection, End::Server);
            for attempt in 0..=seconds {
                writer.refuse(40_001 + attempt, 9096);
                writer.pause(Duration::from_secs(1));
            }
        })
    };
    assert_eq!(down_for(4), NONE);
    assert_eq!(down_for(5), ["[cannot_connect]"]);
    assert_eq!(down_for(10), ["[cannot_connect]"], "a restart may take this long");
    assert_eq!(down_for(11), ["[broker_unreachable]"]);
    assert_eq!(down_for(19), ["[broker_unreachable]"]);
    assert_eq!(down_for(20), ["broker_unreachable"]);
}

#[test]
fn a_reset_after_a_pause_shows_a_dropped_connection_unless_the_broker_was_down() {
    let reset = |was_down| {
        problem_rules(|writer| {
            let mut connection = healthy_connection(writer, 40_000, 8);
            writer.pause(Duration::from_secs(400));
            writer.send(&mut connection, End::Client, &record(23, &[0; 150]));
            writer.reset(&connection, End::Server);
            if was_down {
                writer.refuse(40_001, 9096);
            }
            healthy_connection(writer, 40_002, 8);
        })
    };
    assert_eq!(reset(false), ["[idle_connection_dropped]"]);
    assert_eq!(reset(true), NONE);
}

#[test]
fn an_incomplete_handshake_has_failed_if_the_capture_shows_its_end() {
    let ending = |end: fn(&mut CaptureWriter, &mut Connection)| {
        problem_rules(|writer| {
            let mut connection = hellos(writer, (40_000, 9096), &client_hello(None));
            end(writer, &mut connection);
        })
    };
    assert_eq!(
        ending(|writer, connection| _ = writer.close(connection, End::Client)),
        ["tls_handshake_failed"]
    );
    assert_eq!(
        ending(|writer, connection| writer.reset(connection, End::Server)),
        ["tls_handshake_failed"]
    );
    assert_eq!(ending(|_, _| {}), NONE);
    let after_gap = ending(|writer, connection| {
        connection.lose(End::Client, 100);
        writer.close(connection, End::Client);
    });
    assert_eq!(after_gap, NONE);
}

#[test]
fn a_client_may_exit_during_the_handshake_of_a_spare_connection() {
    let abandons = |port, attempts| {
        problem_rules(|writer| {
            let mut working = handshake(writer, (40_000, port), None);
            exchange(writer, &mut working, 50, Duration::ZERO);
            for attempt in 1..=attempts {
                writer.pause(Duration::from_secs(1));
                let spare = hellos(writer, (40_000 + attempt, port), &client_hello(None));
                writer.close(&spare, End::Client);
            }
            writer.close(&working, End::Client);
        })
    };
    assert_eq!(abandons(9096, 1), NONE);
    assert_eq!(abandons(9095, 1), NONE);
    assert_eq!(abandons(9096, 30), ["handshake_failed"]);
}

#[test]
fn names_that_share_an_address_have_their_own_failed_handshakes() {
    let report = report(|writer| {
        let mut silent = writer.open(40_000, 443);
        writer.send(&mut silent, End::Client, &client_hello_for("old.test"));
        writer.reset(&silent, End::Server);
        let mut rejected = hellos(writer, (40_001, 443), &client_hello_for("new.test"));
        writer.send(&mut rejected, End::Client, &record(21, &[2, 48]));
    });
    let [old, new] = &report.notes[..] else {
        panic!("{report}")
    };
    assert!(
        old.headline().starts_with(
            "old.test:443 closed a new connection from 10.20.0.1 before any response to the TLS ClientHello (once)"
        ),
        "{report}"
    );
    assert!(
        new.headline().contains("rejects the certificate of new.test:443"),
        "{report}"
    );
    assert!(new.text.contains("and new.test:443 failed once"), "{report}");
}

/// Sends a record, and retransmits it so many times, each after `interval`.
fn send_repeatedly(writer: &mut CaptureWriter, connection: &mut Connection, from: End, times: u32, interval: Duration) {
    let bytes = record(23, &[0; 150]);
    writer.send(connection, from, &bytes);
    for _ in 0..times {
        writer.pause(interval);
        writer.retransmit(connection, from, bytes.len() as u32, &bytes);
    }
}

#[test]
fn unanswered_retransmissions_count_on_a_connection_from_before_the_capture() {
    let retransmits = |from, times| {
        problem_rules(|writer| {
            let mut connection = Connection::midstream(40_000, 9096);
            send_repeatedly(writer, &mut connection, from, times, Duration::from_secs(5));
        })
    };
    assert_eq!(
        retransmits(End::Client, 9),
        ["[data_unacknowledged]"],
        "only the port suggests Kafka"
    );
    assert_eq!(retransmits(End::Client, 2), NONE);
    assert_eq!(retransmits(End::Server, 9), NONE);
}

#[test]
fn a_silently_dropped_connection_is_one_attempt_without_a_response() {
    let report = report(|writer| {
        let mut connection = healthy_connection(writer, 40_000, 8);
        writer.pause(Duration::from_secs(70));
        send_repeatedly(writer, &mut connection, End::Client, 9, Duration::from_secs(5));
        healthy_connection(writer, 40_001, 8);
    });
    let [row] = &report.tables["failed_connections"][..] else {
        panic!("{report}")
    };
    assert_eq!(row["state"], "no response");
    assert_eq!(row["attempts"], 1);
}

#[test]
fn heavy_packet_loss_needs_no_keys() {
    let losing_every = |nth| {
        problem_rules(|writer| {
            let mut connection = healthy_connection(writer, 40_000, 2);
            for request in 0..60 {
                let times = u32::from(request % nth == 0);
                send_repeatedly(writer, &mut connection, End::Client, times, Duration::from_millis(300));
                writer.send(&mut connection, End::Server, &record(23, &[0; 50]));
                writer.pause(Duration::from_millis(500));
            }
        })
    };
    assert_eq!(losing_every(2), ["packet_loss"]);
    assert_eq!(losing_every(20), NONE);
}
