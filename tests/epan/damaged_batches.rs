//! Tests damaged record batches of every codec in a real tshark: none may look like a bug of the dissector.

use std::env;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use etherparse::PacketBuilder;
use kraft_analysis::Dissection;
use kraft_protocol::bytes::{FieldId, FieldValue, TapeEvent};
use kraft_protocol::schema::messages::{BATCHES, MESSAGE_SETS};
use kraft_protocol::util::Direction;
use kraft_testing::corpus::bundled;
use kraft_testing::damage::damaged;
use kraft_testing::dissection::{DissectedPdu, pdus_of};
use kraft_testing::extracts::{BothExtracts, producer_with_all_codecs};
use kraft_testing::random::Random;
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapWriter};

use crate::harness::tshark::tshark;

const CODEC_FIELDS: [FieldId; 2] = [
    BATCHES.id_of("RecordBatch.Compression"),
    MESSAGE_SETS.id_of("RecordSet.Compression"),
];
/// The number of mutations per codec. `KRAFT_MUTATED=5000` overrides it.
const DEFAULT_MUTATIONS: usize = 300;
/// The number of exchanges per capture file. Each has its own client port.
const EXCHANGES_PER_FILE: usize = 500;
const ABORT: [&str; 3] = [
    "env",
    "WIRESHARK_ABORT_ON_DISSECTOR_BUG=1",
    "WIRESHARK_ABORT_ON_TOO_MANY_ITEMS=1",
];

/// A request and its response, one of which will be corrupted.
#[derive(Clone, Copy)]
struct Exchange<'a> {
    request: &'a DissectedPdu,
    response: Option<&'a DissectedPdu>,
    /// The direction of the message to corrupt.
    target: Direction,
}

#[test]
#[ignore = "slow"]
fn mutated_batches_of_every_codec_do_not_trigger_dissector_bugs() {
    let mutated = env::var("KRAFT_MUTATED").map_or(DEFAULT_MUTATIONS, |count| {
        count.parse().expect("the value should be a number")
    });
    let pdus_by_capture: Vec<&[DissectedPdu]> = captures().iter().map(|capture| pdus_of(capture)).collect();
    let mut random = Random::new();
    for codec in 0..=4 {
        let exchanges: Vec<Exchange> = pdus_by_capture.iter().flat_map(|pdus| exchanges(pdus, codec)).collect();
        assert!(exchanges.len() > 3, "codec {codec}: only {}", exchanges.len());
        for from in (0..mutated).step_by(EXCHANGES_PER_FILE) {
            let count = EXCHANGES_PER_FILE.min(mutated - from);
            let chosen: Vec<Exchange> = (0..count).map(|_| exchanges[random.below(exchanges.len())]).collect();
            let file = tshark().write(&format!("mutated-{codec}.pcap"), &capture(&chosen, &mut random));
            for output_options in [&["-V"][..], &["-2", "-T", "pdml"]] {
                let arguments = [&["-n", "-o", "kraft.tcp.port:9093,19092", "-r", &file], output_options].concat();
                let (stdout, stderr) = tshark().output_under(&ABORT, &arguments);
                for bug in [
                    "Dissector bug",
                    "kraft.expert.internal_error",
                    "This dissector failed on this message",
                ] {
                    assert!(
                        !stdout.contains(bug) && !stderr.contains(bug),
                        "codec {codec}, {file}: {bug}"
                    );
                }
                let name = if output_options.len() == 1 {
                    "Apache Kafka (KRaft)"
                } else {
                    "<proto name=\"kraft\""
                };
                let found = stdout.matches(name).count();
                assert!(
                    found > count,
                    "codec {codec}: only {found} messages are shown of {count} exchanges"
                );
            }
        }
    }
}

/// Returns captures with topics in all codecs, and with the metadata log.
fn captures() -> Vec<PathBuf> {
    let names = [
        "codecs-kafka-4.4",
        "codecs-kafka-0.10",
        "codecs-kafka-0.9",
        "log-kafka-4.4",
        "snapshot-kafka-4.4",
    ];
    names.map(|name| bundled(&format!("{name}.pcap"))).into()
}

/// Returns the exchanges in which the request or the response has batches compressed with `codec`.
fn exchanges(pdus: &[DissectedPdu], codec: i64) -> Vec<Exchange<'_>> {
    let is_codec = |event: &TapeEvent| match event {
        TapeEvent::Leaf {
            field,
            value: FieldValue::Int(id),
            ..
        } => *id == codec && CODEC_FIELDS.contains(field),
        _ => false,
    };
    let request_of = |response: &Dissection| {
        pdus.iter()
            .find(|pdu| pdu.dissection.id.is_some() && pdu.dissection.id == response.request)
    };

    let mut exchanges = Vec::new();
    for pdu in pdus {
        if !pdu.tape.events().iter().any(is_codec) {
            continue;
        }
        let target = pdu.dissection.direction;
        if target == Direction::Request {
            let response = pdus.iter().find(|other| other.dissection.request == pdu.dissection.id);
            exchanges.push(Exchange {
                request: pdu,
                response,
                target,
            });
        } else if let Some(request) = request_of(&pdu.dissection) {
            exchanges.push(Exchange {
                request,
                response: Some(pdu),
                target,
            });
        }
    }
    exchanges
}

/// Builds a capture of the exchanges, with the target message of each corrupted.
fn capture(exchanges: &[Exchange], random: &mut Random) -> Vec<u8> {
    let header = PcapHeader {
        snaplen: 1 << 18,
        ..PcapHeader::default()
    };
    let mut file = PcapWriter::with_header(Vec::new(), header).expect("writing to a Vec cannot fail");
    for (number, exchange) in exchanges.iter().enumerate() {
        let client = 40_000 + number as u16;
        let mut next = [1, 1];
        for pdu in [Some(exchange.request), exchange.response].into_iter().flatten() {
            let to_server = pdu.dissection.direction == Direction::Request;
            let bytes = if pdu.dissection.direction == exchange.target {
                damaged(&pdu.captured.bytes, &pdu.tape, random).0
            } else {
                pdu.captured.bytes.clone()
            };
            let server = if to_server {
                pdu.captured.destination
            } else {
                pdu.captured.source
            };
            for part in bytes.chunks(60_000) {
                let packet = segment((client, server), to_server, next, part);
                let sender = if to_server { 0 } else { 1 };
                next[sender] += part.len() as u32;
                let time = Duration::new(1_700_000_000 + number as u64, 0);
                let packet = PcapPacket::new(time, packet.len() as u32, packet).expect("the packet should be valid");
                file.write_packet(&packet).expect("writing to a Vec cannot fail");
            }
        }
    }
    file.into_inner()
}

fn segment((client, server): (u16, SocketAddr), to_server: bool, next: [u32; 2], payload: &[u8]) -> Vec<u8> {
    let hosts = [[10, 0, 0, 1], [10, 0, 0, 2]];
    let ports = [client, server.port()];
    let from = if to_server { 0 } else { 1 };
    let builder = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4(hosts[from], hosts[1 - from], 64);
    let builder = builder
        .tcp(ports[from], ports[1 - from], next[from], 64_000)
        .ack(next[1 - from]);
    let mut packet = Vec::new();
    builder
        .write(&mut packet, payload)
        .expect("writing to a Vec cannot fail");
    packet
}

#[test]
fn the_built_in_dissector_reads_redacted_batches_in_each_codec() {
    let extracts = BothExtracts::of(&producer_with_all_codecs());
    let [redacted, copied] = [("redacted", extracts.redacted), ("copied", extracts.copied)].map(|(name, bytes)| {
        let file = tshark().write(&format!("codecs-{name}.pcapng"), &bytes);
        let options = [
            "-Ykafka.api_version == 7",
            "--disable-protocol",
            "kraft",
            "-Tfields",
            "-ekafka.message_key",
            "-e_ws.malformed",
        ];
        tshark().run(&[&["-r", &file], &options[..]].concat())
    });
    // The key `key`, and its replacement. That dissector misreads old messages, so only batches count.
    assert!(copied.matches("6b6579").count() > 600);
    assert!(redacted == copied.replace("6b6579", "2a2a2a"));
}
