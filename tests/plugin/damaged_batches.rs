//! Tests damaged record batches of every codec in a real tshark: none may look like a bug of the dissector.

use std::env;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use etherparse::PacketBuilder;
use kraft::internals::analysis::Summary;
use kraft::internals::bytes::tape::{FieldId, FieldValue, TapeEvent};
use kraft::internals::schema::Direction;
use kraft::internals::schema::messages::{BATCHES, MESSAGE_SETS};
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapWriter};

use crate::support::damage::damaged;
use crate::support::dissection::{DissectedPdu, pdus_of};
use crate::support::random::Random;
use crate::support::tshark::tshark;

const CODEC_OF: [FieldId; 2] = [
    BATCHES.id_of("RecordBatch.Compression"),
    MESSAGE_SETS.id_of("RecordSet.Compression"),
];
/// What is tried of each codec. `KRAFT_MUTATED=5000` tries more.
const MUTATED: usize = 300;
/// Exchanges of one capture, each with a port of its own.
const OF_ONE_FILE: usize = 500;
const ABORT: [&str; 3] = [
    "env",
    "WIRESHARK_ABORT_ON_DISSECTOR_BUG=1",
    "WIRESHARK_ABORT_ON_TOO_MANY_ITEMS=1",
];

/// A request, its answer, and which of them is damaged.
type Exchange<'a> = (&'a DissectedPdu, Option<&'a DissectedPdu>, Direction);

#[test]
fn mutated_captures_of_every_codec_are_no_bug_of_a_dissector() {
    let mutated = env::var("KRAFT_MUTATED").map_or(MUTATED, |count| count.parse().expect("a number"));
    let talks: Vec<&[DissectedPdu]> = captures().iter().map(|capture| pdus_of(capture)).collect();
    let mut random = Random::new();
    for codec in 0..=4 {
        let exchanges: Vec<Exchange> = talks.iter().flat_map(|scenario| exchanges(scenario, codec)).collect();
        assert!(exchanges.len() > 3, "codec {codec}: only {}", exchanges.len());
        for from in (0..mutated).step_by(OF_ONE_FILE) {
            let count = OF_ONE_FILE.min(mutated - from);
            let each: Vec<Exchange> = (0..count).map(|_| exchanges[random.below(exchanges.len())]).collect();
            let file = tshark().write(&format!("mutated-{codec}.pcap"), &capture(&each, &mut random));
            for way in [&["-V"][..], &["-2", "-T", "pdml"]] {
                let arguments = [&["-n", "-o", "kraft.tcp.port:9093,19092", "-r", &file], way].concat();
                let (shown, said) = tshark().output_under(&ABORT, &arguments);
                for bug in [
                    "Dissector bug",
                    "kraft.expert.internal_error",
                    "This dissector failed on this message",
                ] {
                    assert!(
                        !shown.contains(bug) && !said.contains(bug),
                        "codec {codec}, {file}: {bug}"
                    );
                }
                let name = if way.len() == 1 {
                    "Apache Kafka (KRaft)"
                } else {
                    "<proto name=\"kraft\""
                };
                let found = shown.matches(name).count();
                assert!(
                    found > count,
                    "codec {codec}: only {found} messages are shown of {count} exchanges"
                );
            }
        }
    }
}

/// Topics of all codecs, and the metadata log.
fn captures() -> Vec<PathBuf> {
    let names = [
        "codecs-kafka-4.4",
        "codecs-kafka-0.10",
        "codecs-kafka-0.9",
        "log-kafka-4.4",
        "snapshot-kafka-4.4",
    ];
    names
        .map(|name| Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("captures/ok/{name}.pcap")))
        .into()
}

/// The exchanges of which one message has batches of a codec.
fn exchanges(scenario: &[DissectedPdu], codec: i64) -> Vec<Exchange<'_>> {
    let has = |said: &DissectedPdu| {
        said.tape.events().iter().any(|event| {
            matches!(event, TapeEvent::Leaf { field, value: FieldValue::Int(of), .. } if *of == codec && CODEC_OF.contains(field))
        })
    };
    let find = |summary: &Summary| {
        scenario
            .iter()
            .find(|said| said.summary.id.is_some() && said.summary.id == summary.request)
    };
    let each = scenario
        .iter()
        .filter(|said| has(said))
        .filter_map(|said| match said.summary.direction {
            Direction::Request => {
                let answer = scenario.iter().find(|answer| answer.summary.request == said.summary.id);
                Some((said, answer, Direction::Request))
            }
            Direction::Response => Some((find(&said.summary)?, Some(said), Direction::Response)),
        });
    each.collect()
}

/// A capture of these exchanges, each with one message damaged.
fn capture(exchanges: &[Exchange], random: &mut Random) -> Vec<u8> {
    let header = PcapHeader {
        snaplen: 1 << 18,
        ..PcapHeader::default()
    };
    let mut file = PcapWriter::with_header(Vec::new(), header).expect("a vector takes all");
    for (number, (request, answer, which)) in exchanges.iter().enumerate() {
        let client = 40_000 + number as u16;
        let mut next = [1, 1];
        for said in [Some(*request), *answer].into_iter().flatten() {
            let to_server = said.summary.direction == Direction::Request;
            let bytes = match said.summary.direction == *which {
                true => damaged(&said.captured.bytes, &said.tape, random).0,
                false => said.captured.bytes.clone(),
            };
            let server = if to_server {
                said.captured.destination
            } else {
                said.captured.source
            };
            for part in bytes.chunks(60_000) {
                let packet = segment((client, server), to_server, next, part);
                next[usize::from(!to_server)] += part.len() as u32;
                let time = Duration::new(1_700_000_000 + number as u64, 0);
                let packet = PcapPacket::new_owned(time, packet.len() as u32, packet);
                file.write_packet(&packet).expect("a vector takes all");
            }
        }
    }
    file.into_writer()
}

fn segment((client, server): (u16, SocketAddr), to_server: bool, next: [u32; 2], payload: &[u8]) -> Vec<u8> {
    let hosts = [[10, 0, 0, 1], [10, 0, 0, 2]];
    let ports = [client, server.port()];
    let from = usize::from(!to_server);
    let builder = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4(hosts[from], hosts[1 - from], 64);
    let builder = builder
        .tcp(ports[from], ports[1 - from], next[from], 64_000)
        .ack(next[1 - from]);
    let mut packet = Vec::new();
    builder.write(&mut packet, payload).expect("a vector takes all");
    packet
}
