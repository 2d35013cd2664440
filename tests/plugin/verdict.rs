//! Tests the verdict on recordings, as other people might have made them: ended too early, with the trouble twice, or with a healthy twin.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use pcap_file::DataLink;
use pcap_file::pcap::{PcapPacket, PcapReader, PcapWriter};
use serde_json::Value;

use super::report::{list, number, parsed, text};
use crate::support::tshark::tshark;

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
        let report = report_of("cut", name, whole[..until].to_vec());
        assert!(rules(&report, "troubles").contains(&rule), "{name}: {:#}", report["troubles"]);
    }
}

#[test]
fn a_trouble_that_comes_back_is_not_over() {
    for (name, rule) in OF_PATHS {
        let (whole, until) = recovering(name, rule);
        let later = whole[whole.len() - 1].timestamp - whole[0].timestamp + Duration::from_secs(1);
        let again = whole[..until].iter().map(|packet| copy(packet, later, 0));
        let report = report_of("twice", name, whole.iter().cloned().chain(again).collect());
        assert!(rules(&report, "troubles").contains(rule), "{name}: {:#}", report["troubles"]);
    }
}

#[test]
fn the_recovery_of_a_twin_ends_no_trouble() {
    for (name, rule) in OF_PATHS {
        let (whole, until) = recovering(name, rule);
        let twin = whole.iter().map(|packet| copy(packet, Duration::ZERO, 1));
        let report = report_of("twin", name, whole[..until].iter().cloned().chain(twin).collect());
        let open = list(&report["troubles"]).iter().filter(|entry| entry["rule"] == *rule);
        let servers: Vec<&str> = open.map(|entry| text(&entry["values"]["server"])).collect();
        assert_eq!(servers, ["127.0.0.1:9093"], "{name}: {:#}", report["troubles"]);
    }
}

#[test]
fn a_broker_that_hangs_until_the_end_is_a_trouble() {
    let fenced = packets("ok/trouble-stopped-process.pcap")[..329].to_vec();
    let report = report_of("fenced", "trouble-stopped-process.pcap", fenced);
    assert_eq!(rules(&report, "troubles"), ["broker_silent"]);
    assert_eq!(report["troubles"][0]["certainty"], "symptom");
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
        let report = of_file(&tshark().readable(&path(&format!("cases/{name}"))));
        let is_it = |entry: &Value| entry["rule"] == rule && text(&entry["text"]).contains(says);
        assert!(list(&report["troubles"]).iter().any(is_it), "{name}: {:#}", report["troubles"]);
    }
}

#[test]
fn a_lost_request_is_no_trouble_if_it_succeeds_on_a_new_connection() {
    assert_eq!(of_file(&tshark().readable(&path("cases/lost-then-written.pcap")))["verdict"], "healthy");
}

#[test]
fn a_symptom_is_not_named_beside_its_cause() {
    let report = of_file(&tshark().readable(&path("ok/clients-idle-for-ever.pcap")));
    assert_eq!(rules(&report, "troubles"), ["request_lost"]);
}

/// The packets of a recording in which a trouble is over at the end, and the number of those up to the last one that shows it.
fn recovering(name: &str, rule: &str) -> (Vec<PcapPacket<'static>>, usize) {
    let name = format!("ok/{name}");
    let report = of_file(&tshark().readable(&path(&name)));
    assert!(!rules(&report, "troubles").contains(&rule), "{name}");
    let over = list(&report["earlier"]).iter().find(|entry| entry["rule"] == rule).expect("it was a trouble");
    (packets(&name), number(&over["last_frame"]) as usize)
}

/// A packet as it would be later, from another port of the client, and between hosts whose addresses are higher by `host`.
fn copy(packet: &PcapPacket, later: Duration, host: u8) -> PcapPacket<'static> {
    const IP: usize = 14;
    const TCP: usize = IP + 20;
    let mut bytes = packet.data.to_vec();
    assert_eq!(bytes[IP], 0x45, "IPv4 without options");
    (bytes[IP + 15], bytes[IP + 19]) = (bytes[IP + 15] + host, bytes[IP + 19] + host);
    let client = if bytes[TCP] > bytes[TCP + 2] { TCP } else { TCP + 2 };
    bytes[client] ^= 0x10;
    PcapPacket::new_owned(packet.timestamp + later, packet.orig_len, bytes)
}

fn packets(name: &str) -> Vec<PcapPacket<'static>> {
    let file = fs::read(path(name)).expect("the capture is there");
    let mut reader = PcapReader::new(&file[..]).expect("it is a pcap file");
    assert_eq!(reader.header().datalink, DataLink::ETHERNET);
    std::iter::from_fn(|| Some(reader.next_packet()?.expect("it is sound").into_owned())).collect()
}

fn report_of(kind: &str, name: &str, mut packets: Vec<PcapPacket>) -> Value {
    packets.sort_by_key(|packet| packet.timestamp);
    let header = pcap_file::pcap::PcapHeader { snaplen: 1 << 18, ..Default::default() };
    let mut writer = PcapWriter::with_header(Vec::new(), header).expect("memory can be written");
    packets.iter().for_each(|packet| _ = writer.write_packet(packet).expect("the packet was read"));
    of_file(&tshark().write(&format!("{kind}-{name}"), &writer.into_writer()))
}

fn of_file(file: &str) -> Value {
    parsed(&["-r", file, "-z", "kraft,json"])
}

fn rules<'a>(report: &'a Value, section: &str) -> Vec<&'a str> {
    list(&report[section]).iter().map(|entry| text(&entry["rule"])).collect()
}

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("captures").join(name)
}
