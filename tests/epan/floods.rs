//! Tests messages with as many values as possible in a real tshark: none may look like a bug of the dissector.

use std::time::Duration;

use etherparse::PacketBuilder;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::floods::{BEFORE_LISTENERS_V4, FLOODS, SIZE, flood};
use kraft_testing::wire::with_size_prefix;
use pcap_file::pcap::{PcapPacket, PcapWriter};

use crate::harness::tshark::tshark;

/// The maximum TCP payload of a packet.
const SEGMENT_LEN: usize = 60_000;

/// epan also reports a dissector bug if a dissector adds too many items.
#[test]
#[ignore = "slow"]
fn messages_full_of_values_do_not_trigger_dissector_bugs() {
    let mut file = PcapWriter::new(Vec::new()).expect("writing to a Vec cannot fail");
    for (number, case) in FLOODS.iter().enumerate() {
        let client = 50_000 + number as u16;
        if let Some([key, version]) = case.response_to {
            let request = with_size_prefix([&[0, key, 0, version][..], &[0, 0, 0, 1, 0, 0]].concat());
            file.write_packet(&segment((client, 9093), (1, 1), &request))
                .expect("writing to a Vec cannot fail");
        }
        let payload = flood(case.prefix, case.pattern, SEGMENT_LEN);
        let (ports, from) = if case.response_to.is_some() {
            ((9093, client), (1, 15))
        } else {
            ((client, 9093), (1, 1))
        };
        file.write_packet(&segment(ports, from, &payload))
            .expect("writing to a Vec cannot fail");
    }
    let file = tshark().write("floods.pcap", &file.into_inner());
    let output = tshark().run(&["-n", "-2", "-V", "-r", &file]);
    assert!(
        !output.contains("Dissector bug"),
        "{}",
        &output[output.find("Dissector bug").unwrap_or(0)..][..200]
    );
    let floods = output.matches("Apache Kafka (KRaft), ").count();
    let requests = FLOODS.iter().filter(|flood| flood.response_to.is_some()).count();
    assert_eq!(floods, FLOODS.len() + requests, "every message should be shown");
}

/// The message spans about 1600 segments, and nearly all of its bytes are tree items.
#[test]
#[ignore = "slow"]
fn a_message_of_100_mib_is_reassembled_and_shown() {
    let payload = flood(BEFORE_LISTENERS_V4, "01 01 0000 0000 02 00 00 01 00", SIZE);
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9093);
    for part in payload.chunks(SEGMENT_LEN) {
        writer.send(&mut connection, End::Client, part);
    }
    let file = tshark().write("flood.pcap", &writer.finish());
    let options = [
        "-Y",
        "kraft",
        "-T",
        "fields",
        "-e",
        "kraft.length",
        "-e",
        "_ws.malformed",
        "-e",
        "kraft.expert.too_many_values",
    ];
    let shown = tshark().run(&[&["-n", "-2", "-r", &file], &options[..]].concat());
    let _ = std::fs::remove_file(&file);
    assert_eq!(shown.trim_end(), format!("{}\t\t1", payload.len() - 4));
}

/// Builds a TCP segment with the given ports, sequence number and acknowledgment number.
fn segment((from, to): (u16, u16), (seq, ack): (u32, u32), payload: &[u8]) -> PcapPacket<'static> {
    let hosts = if to == 9093 {
        ([10, 0, 0, 1], [10, 0, 0, 2])
    } else {
        ([10, 0, 0, 2], [10, 0, 0, 1])
    };
    let builder = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4(hosts.0, hosts.1, 64);
    let builder = builder.tcp(from, to, seq, 64_000).ack(ack);
    let mut packet = Vec::new();
    builder
        .write(&mut packet, payload)
        .expect("writing to a Vec cannot fail");
    PcapPacket::new(Duration::new(1_700_000_000, 0), packet.len() as u32, packet).expect("the packet should be valid")
}
