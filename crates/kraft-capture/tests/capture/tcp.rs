//! Tests that PDUs are found in TCP streams with gaps, truncated segments and other irregularities.

use std::time::Duration;

use etherparse::PacketBuilder;
use kraft_capture::{Reader, report_from};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::captured::captured_pdus;
use kraft_testing::files::in_repository;
use kraft_testing::produce;
use kraft_testing::registration::{request, response};
use kraft_testing::reports::written;

const CLIENT: u16 = 40000;
const SERVER: u16 = 9093;
const ETHERNET: u32 = 1;
/// Bytes of the Ethernet, IPv4 and TCP headers.
const HEADERS: usize = 14 + 20 + 20;

/// A PDU's frame, connection, number of captured bytes, and length.
type PduLocation = (u32, u32, usize, u32);

#[test]
fn sequence_numbers_wrap() {
    let mut file = PcapBuilder::new(ETHERNET);
    let pdu = pdu(200);
    file.syn(u32::MAX - 50)
        .request(u32::MAX - 49, &pdu[..100])
        .request(50, &pdu[100..])
        .request(154, &self::pdu(10));
    assert_eq!(pdu_locations(&file), [(3, 0, 204, 204), (4, 0, 14, 14)]);
}

#[test]
fn text_from_the_middle_of_a_response_is_not_the_start_of_the_next_response() {
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(CLIENT, 9092);
    writer.send(&mut connection, End::Server, b"the value of a record");
    for id in 0..3 {
        writer.send(&mut connection, End::Client, &produce::request(9, id, "web", 10));
        writer.pause(Duration::from_millis(500));
        writer.send(&mut connection, End::Server, &produce::result(9, id, 0, id.into()));
    }
    let report = report_from(&writer.finish()[..]).expect("it is a capture");
    let json = written(|out| report.write_json(out));
    assert!(json.contains(r#""transfer_percent": 0,"#), "{json}");
}

#[test]
fn reused_ports_are_a_new_stream_but_a_repeated_syn_is_not() {
    let mut file = PcapBuilder::new(ETHERNET);
    file.syn(100)
        .syn(100)
        .request(101, &pdu(10))
        .syn(5000)
        .request(5001, &pdu(20));
    assert_eq!(pdu_locations(&file), [(3, 0, 14, 14), (5, 1, 24, 24)]);
}

#[test]
fn a_refused_connection_that_is_accepted_later_is_one_stream() {
    let mut file = PcapBuilder::new(ETHERNET);
    file.syn(100)
        .server(Flags::RST, 0, b"go away")
        .syn(100)
        .server(Flags::SYN, 7000, b"");
    file.request(101, &pdu(10)).server(Flags::NONE, 7001, &pdu(12));
    assert_eq!(pdu_locations(&file), [(5, 0, 14, 14), (6, 0, 16, 16)]);
}

#[test]
fn a_capture_that_begins_inside_a_pdu_is_read_from_the_next_one() {
    let mut file = PcapBuilder::new(ETHERNET);
    let pdu = request();
    file.request(1000, &self::pdu(300)[150..]).request(1154, &pdu);
    file.request(1443, &pdu[..100]).request(1543, &pdu[100..]);
    assert_eq!(pdu_locations(&file), [(2, 0, 289, 289), (4, 0, 289, 289)]);
}

#[test]
fn after_a_gap_reading_continues_at_the_next_message() {
    let mut file = PcapBuilder::new(ETHERNET);
    let two = [pdu(10), pdu(30)].concat();
    file.syn(0)
        .request(1, &pdu(10))
        .request(101, &two[..40])
        .request(141, &two[40..]);
    assert_eq!(pdu_locations(&file), [(2, 0, 14, 14), (3, 0, 14, 14), (4, 0, 34, 34)]);
}

#[test]
fn messages_in_snapped_segments_are_found_by_their_sizes() {
    let mut file = PcapBuilder::new(ETHERNET);
    let three = [pdu(10), pdu(300), pdu(20)].concat();
    file.syn(0).snapped(60, 1, &three).request(1 + 342, &pdu(10));
    assert_eq!(pdu_locations(&file), [(2, 0, 14, 14), (2, 0, 46, 304), (3, 0, 14, 14)]);
}

#[test]
fn a_message_in_snapped_segments_ends_at_the_first_cut() {
    let mut file = PcapBuilder::new(ETHERNET);
    let pdu = request();
    file.syn(0)
        .snapped(60, 1, &pdu[..100])
        .snapped(60, 101, &pdu[100..])
        .snapped(60, 290, &pdu);
    assert_eq!(pdu_locations(&file), [(3, 0, 60, 289), (4, 0, 60, 289)]);
}

#[test]
fn a_request_whose_end_is_missing_is_read_before_its_response() {
    let mut writer = CaptureWriter::new();
    let request = request();
    let mut connection = writer.open(CLIENT, SERVER);
    let request_frame = writer.send(&mut connection, End::Client, &request[..100]);
    connection.lose(End::Client, request.len() - 100);
    let response_frame = writer.send(&mut connection, End::Server, &response());
    let file = PcapBuilder {
        bytes: writer.finish(),
        count: response_frame,
    };
    assert_eq!(
        pdu_locations(&file),
        [(request_frame, 0, 100, 289), (response_frame, 0, 24, 24)]
    );
}

#[test]
fn segments_without_a_length_are_read() {
    let mut file = PcapBuilder::new(ETHERNET);
    let mut packet = ethernet(CLIENT, SERVER, 1, Flags::NONE, &pdu(100));
    packet[16..18].copy_from_slice(&[0, 0]);
    file.syn(0).packet(&packet, packet.len()).request(105, &pdu(15));
    assert_eq!(pdu_locations(&file), [(2, 0, 104, 104), (3, 0, 19, 19)]);
}

#[test]
fn an_impossible_size_takes_the_rest_of_its_segment() {
    let mut file = PcapBuilder::new(ETHERNET);
    file.syn(0)
        .request(1, &pdu(10))
        .request(15, b"GET / HTTP/1.0\r\n\r\n")
        .request(33, b"more text")
        .request(42, &pdu(40));
    assert_eq!(pdu_locations(&file), [(2, 0, 14, 14), (3, 0, 18, 18), (5, 0, 44, 44)]);
}

#[test]
fn an_impossible_size_may_be_split_across_segments() {
    let mut file = PcapBuilder::new(ETHERNET);
    file.syn(0)
        .request(1, &pdu(10))
        .request(15, &[0xff, 0xff])
        .request(17, &[0xff, 0xff, 1, 2, 3])
        .request(22, &pdu(40));
    assert_eq!(pdu_locations(&file), [(2, 0, 14, 14), (4, 0, 7, 7), (5, 0, 44, 44)]);
}

#[test]
fn each_link_type_carries_both_versions_of_ip() {
    let v4 = ipv4(&pdu(30));
    let v6 = ipv6(&pdu(30));
    let mac = [2; 12];
    let cases: [(u32, &[&[u8]]); 12] = [
        (101, &[&v4]),
        (101, &[&v6]),
        (228, &[&v4]),
        (229, &[&v6]),
        (0, &[&[2, 0, 0, 0], &v4]),
        (108, &[&[0, 0, 0, 30], &v6]),
        (ETHERNET, &[&mac, &[0x88, 0xa8, 0, 1, 0x81, 0, 0, 2, 0x08, 0], &v4]),
        (ETHERNET, &[&mac, &[0x81, 0, 0, 2, 0x86, 0xdd], &v6]),
        (ETHERNET, &[&mac, &[0x08, 0], &v4, &[0; 20]]),
        (113, &[&[0, 4, 0, 1, 0, 6, 1, 2, 3, 4, 5, 6, 0, 0, 8, 0], &v4]),
        (113, &[&[0, 0, 3, 4, 0, 6, 0, 0, 0, 0, 0, 0, 0, 0, 0x86, 0xdd], &v6]),
        (
            276,
            &[&[0x86, 0xdd, 0, 0, 0, 0, 0, 1, 0, 1, 0, 6, 1, 2, 3, 4, 5, 6, 0, 0], &v6],
        ),
    ];
    for (link, layers) in cases {
        let mut file = PcapBuilder::new(link);
        let packet = layers.concat();
        file.packet(&packet, packet.len());
        assert_eq!(pdu_locations(&file), [(1, 0, 34, 34)], "link type {link}");
    }
}

/// Builds a pcap file packet by packet.
struct PcapBuilder {
    bytes: Vec<u8>,
    count: u32,
}

impl PcapBuilder {
    fn new(link: u32) -> PcapBuilder {
        let header: [u32; 6] = [0xa1b2_c3d4, 0x0002_0004, 0, 0, 65535, link];
        PcapBuilder {
            bytes: header.map(u32::to_be_bytes).concat(),
            count: 0,
        }
    }

    fn packet(&mut self, packet: &[u8], original: usize) -> &mut PcapBuilder {
        self.count += 1;
        let header = [100, self.count, packet.len() as u32, original as u32];
        self.bytes.extend(header.map(u32::to_be_bytes).concat());
        self.bytes.extend(packet);
        self
    }

    fn syn(&mut self, sequence: u32) -> &mut PcapBuilder {
        let packet = ethernet(
            CLIENT,
            SERVER,
            sequence,
            Flags {
                ack: false,
                ..Flags::SYN
            },
            b"",
        );
        self.packet(&packet, packet.len())
    }

    fn request(&mut self, sequence: u32, payload: &[u8]) -> &mut PcapBuilder {
        self.snapped(payload.len(), sequence, payload)
    }

    /// Adds a client segment of which only the first `kept` bytes of payload are captured.
    fn snapped(&mut self, kept: usize, sequence: u32, payload: &[u8]) -> &mut PcapBuilder {
        let packet = ethernet(CLIENT, SERVER, sequence, Flags::NONE, payload);
        self.packet(&packet[..packet.len().min(HEADERS + kept)], packet.len())
    }

    fn server(&mut self, flags: Flags, sequence: u32, payload: &[u8]) -> &mut PcapBuilder {
        let packet = ethernet(SERVER, CLIENT, sequence, flags, payload);
        self.packet(&packet, packet.len())
    }
}

#[derive(Clone, Copy)]
struct Flags {
    syn: bool,
    ack: bool,
    rst: bool,
}

impl Flags {
    const NONE: Flags = Flags {
        syn: false,
        ack: true,
        rst: false,
    };
    const SYN: Flags = Flags {
        syn: true,
        ..Flags::NONE
    };
    const RST: Flags = Flags {
        rst: true,
        ..Flags::NONE
    };
}

fn ethernet(from: u16, to: u16, sequence: u32, flags: Flags, payload: &[u8]) -> Vec<u8> {
    let address = |port| [10, 0, 0, if port == CLIENT { 1 } else { 2 }];
    let builder = PacketBuilder::ethernet2([1; 6], [2; 6]).ipv4(address(from), address(to), 64);
    let mut builder = builder.tcp(from, to, sequence, 1000);
    if flags.syn {
        builder = builder.syn();
    }
    if flags.ack {
        builder = builder.ack(1);
    }
    if flags.rst {
        builder = builder.rst();
    }
    let mut packet = Vec::new();
    builder
        .write(&mut packet, payload)
        .expect("writing to a Vec should not fail");
    packet
}

fn ipv4(payload: &[u8]) -> Vec<u8> {
    let mut packet = Vec::new();
    let builder = PacketBuilder::ipv4([1, 2, 3, 4], [5, 6, 7, 8], 9).tcp(CLIENT, SERVER, 5, 6);
    builder
        .write(&mut packet, payload)
        .expect("writing to a Vec should not fail");
    packet
}

fn ipv6(payload: &[u8]) -> Vec<u8> {
    let mut packet = Vec::new();
    let builder = PacketBuilder::ipv6([1; 16], [2; 16], 9).tcp(CLIENT, SERVER, 5, 6);
    builder
        .write(&mut packet, payload)
        .expect("writing to a Vec should not fail");
    packet
}

/// An ApiVersions request, padded to `size` bytes with its client id.
fn pdu(size: u16) -> Vec<u8> {
    let id = vec![b'k'; usize::from(size - 10)];
    let header = [0, 18, 0, 0, 0, 0, 0, 1];
    [
        &u32::from(size).to_be_bytes()[..],
        &header,
        &(size - 10).to_be_bytes(),
        &id,
    ]
    .concat()
}

fn pdu_locations(file: &PcapBuilder) -> Vec<PduLocation> {
    let pdus = captured_pdus(Reader::new().stream("", &file.bytes[..]));
    pdus.iter()
        .map(|pdu| (pdu.frame, pdu.connection.0, pdu.bytes.len(), pdu.length))
        .collect()
}

#[test]
fn a_first_response_is_read_although_its_start_is_late_and_a_later_segment_looks_like_one() {
    let messages = kraft_capture::messages(in_repository("tests/captures/late-start-command.pcap.gz"));
    assert_eq!(messages.expect("it is a capture").count(), 2);
}
