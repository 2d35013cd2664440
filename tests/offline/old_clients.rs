//! Tests the report on clients that use versions which Kafka 4 has removed. The same six clients were recorded with
//! Kafka 3.9 and with Kafka 4.2, where three of them fail.

use kraft::{Entry, Report, Verdict, report_from};

use crate::support::frames::{frames, pcap};

const NOTE: &str = "client_blocks_upgrade";

fn report_of(path: &str) -> Report {
    report_from(&pcap(&frames(format!("captures/{path}")))[..]).expect("it is a capture")
}

/// The client ids in the entries of a rule, sorted.
fn clients(entries: &[Entry], rule: &str) -> Vec<String> {
    let mut ids = Vec::new();
    for entry in entries
        .iter()
        .flat_map(Entry::with_related)
        .filter(|entry| entry.rule == rule)
    {
        ids.extend(
            entry
                .who
                .iter()
                .filter_map(|who| who.split(' ').next().map(str::to_owned)),
        );
    }
    ids.sort();
    ids.dedup();
    ids
}

#[test]
fn exactly_the_clients_that_kafka_4_rejects_get_a_note_before_the_upgrade() {
    let before = report_of("cases/old-clients-3.9.pcap");
    assert_eq!(before.verdict, Verdict::Ok);
    assert_eq!(clients(&before.notes, NOTE), ["invoices", "mailer", "reports"]);
    let text = "Client mailer sends Produce v2, Fetch v2 and ListOffsets v0, which Kafka 4 would reject";
    assert!(before.to_string().contains(text), "{before}");

    let after = report_of("cases/old-clients-4.2.pcap");
    assert_eq!(
        clients(&after.problems, "client_too_old"),
        ["invoices", "mailer", "reports"]
    );
    assert!(clients(&after.notes, NOTE).is_empty(), "{after}");
}

#[test]
fn the_nodes_of_an_old_cluster_are_not_old_clients() {
    for name in ["ok/log-kafka-3.3.pcap", "ok/problem-controller-down-3.3.pcap"] {
        assert!(clients(&report_of(name).notes, NOTE).is_empty(), "{name}");
    }
}

#[test]
fn one_request_in_a_version_that_the_server_has_removed_is_a_problem() {
    let report = report_of("ok/clients-old-version.pcap");
    assert_eq!(clients(&report.problems, "client_too_old"), ["legacy-app"]);
}

#[test]
fn a_removed_version_is_not_blamed_on_a_proxy() {
    let report = report_of("cases/old-clients-4.2.pcap").to_string();
    assert!(!report.contains("proxies"), "{report}");
}
