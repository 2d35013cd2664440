//! Tests the verdict on recordings, as other people might have made them: ended too early, with the trouble twice, or with a healthy twin.

use std::time::Duration;

use kraft::{Certainty, Entry, Report, Verdict, report_from};

use crate::support::frames::{Frame, frames, pcap};

/// Recordings in which a trouble goes away, and its rule.
const RECOVER: [(&str, &str); 6] = [
    ("trouble-controller-down.pcap", "nobody_listens"),
    ("trouble-silent-controller.pcap", "silent_controller"),
    ("trouble-controller-down-3.3.pcap", "nobody_listens"),
    ("trouble-fast-restart.pcap", "duplicate_registration"),
    ("trouble-stopped-process.pcap", "heartbeat_gap"),
    ("trouble-no-commit-3.3.pcap", "majority_silent"),
];
/// Those that are about the way from one machine to another.
const OF_PATHS: &[(&str, &str)] = RECOVER.split_at(3).0;

#[test]
fn a_trouble_is_not_over_before_the_recovery() {
    for (name, rule) in RECOVER {
        let (whole, until) = recovering(name, rule);
        let report = report_of(whole[..until].to_vec());
        assert!(rules(&report).contains(&rule), "{name}: {report}");
    }
}

#[test]
fn a_trouble_that_comes_back_is_not_over() {
    for (name, rule) in OF_PATHS {
        let (whole, until) = recovering(name, rule);
        let later = whole[whole.len() - 1].0 - whole[0].0 + Duration::from_secs(1);
        let again = whole[..until].iter().map(|packet| copy(packet, later, 0));
        let report = report_of(whole.iter().cloned().chain(again).collect());
        assert!(rules(&report).contains(rule), "{name}: {report}");
    }
}

#[test]
fn the_recovery_of_a_twin_ends_no_trouble() {
    for (name, rule) in OF_PATHS {
        let (whole, until) = recovering(name, rule);
        let twin = whole.iter().map(|packet| copy(packet, Duration::ZERO, 1));
        let report = report_of(whole[..until].iter().cloned().chain(twin).collect());
        let open = report.troubles.iter().filter(|entry| entry.rule == *rule);
        let servers: Vec<String> = open.map(|entry| entry.values["server"].to_string()).collect();
        assert_eq!(servers, ["127.0.0.1:9093"], "{name}: {report}");
    }
}

#[test]
fn a_broker_that_hangs_until_the_end_is_a_trouble() {
    let fenced = frames("captures/ok/trouble-stopped-process.pcap")[..329].to_vec();
    let report = report_of(fenced);
    assert_eq!(rules(&report), ["broker_silent"]);
    assert_eq!(report.troubles[0].certainty, Certainty::Symptom);
}

#[test]
fn other_successes_end_no_trouble() {
    for (name, rule, says) in [
        ("down-twice.pcap", "broker_unreachable", "is broker 1 down?"),
        ("never-answered.pcap", "never_answered", "has not answered a Produce request of client rdkafka for 119 s"),
        ("one-cut-off.pcap", "nobody_answers", "10.9.0.12:9093 does not answer"),
        ("same-client-id.pcap", "access_denied", "User alice lacks WRITE on topic orders"),
        ("seventeenth.pcap", "records_refused", "is too large for topic orders"),
        ("tls-on-9092.pcap", "tls_answer", "speaks TLS, but the client speaks plaintext"),
        ("voters-swapped.pcap", "quorum_voter_key", "is not voter 3000"),
        ("two-topic-ids.pcap", "too_few_replicas", "cannot write to topic AQIDBAUGBwgJCgsMDQ4PEA"),
        ("twin-logs-in.pcap", "sasl_required", "likely requires SASL"),
        ("hangs-on-produce.pcap", "broker_hangs", "receives Produce requests but does not answer"),
        ("other-user-logs-in.pcap", "sasl_failed", "SASL user alice was refused"),
        ("other-group-joined.pcap", "access_denied", "lacks READ on group g"),
        ("other-transaction.pcap", "access_denied", "lacks WRITE on transactional.id x"),
        ("down-without-metadata.pcap", "broker_unreachable", "refuses clients: is a broker down?"),
    ] {
        let report = of_file(&format!("cases/{name}"));
        let is_it = |entry: &Entry| entry.rule == rule && entry.text.contains(says);
        assert!(report.troubles.iter().any(is_it), "{name}: {report}");
    }
}

#[test]
fn a_lost_request_is_no_trouble_if_it_succeeds_on_a_new_connection() {
    assert_eq!(of_file("cases/lost-then-written.pcap").verdict, Verdict::Healthy);
}

#[test]
fn a_symptom_is_not_named_beside_its_cause() {
    let report = of_file("ok/clients-idle-for-ever.pcap");
    assert_eq!(rules(&report), ["request_lost"]);
}

/// The packets of a recording in which a trouble is over at the end, and the number of those up to the last one that shows it.
fn recovering(name: &str, rule: &str) -> (Vec<Frame>, usize) {
    let name = format!("ok/{name}");
    let report = of_file(&name);
    assert!(!rules(&report).contains(&rule), "{name}");
    let over = report.earlier.iter().find(|entry| entry.rule == rule).expect("it was a trouble");
    (frames(format!("captures/{name}")), over.last_frame as usize)
}

/// A packet as it would be later, from another port of the client, and between hosts whose addresses are higher by `host`.
fn copy((time, bytes): &Frame, later: Duration, host: u8) -> Frame {
    const IP: usize = 14;
    const TCP: usize = IP + 20;
    let mut bytes = bytes.clone();
    assert_eq!(bytes[IP], 0x45, "IPv4 without options");
    (bytes[IP + 15], bytes[IP + 19]) = (bytes[IP + 15] + host, bytes[IP + 19] + host);
    let client = if bytes[TCP] > bytes[TCP + 2] { TCP } else { TCP + 2 };
    bytes[client] ^= 0x10;
    (*time + later, bytes)
}

fn report_of(mut packets: Vec<Frame>) -> Report {
    packets.sort_by_key(|(time, _)| *time);
    report_from(&pcap(&packets)[..]).expect("it is a capture")
}

fn of_file(name: &str) -> Report {
    kraft::report(format!("captures/{name}")).expect("it is bundled")
}

/// The rules of the troubles that are not over.
fn rules(report: &Report) -> Vec<&str> {
    report.troubles.iter().map(|entry| &*entry.rule).collect()
}
