//! Tests what stays of packets: with disturbed TCP, in tunnels and fragments, and of other protocols.

use std::net::Ipv4Addr;

use etherparse::PacketBuilder;
use kraft_capture::report_from;
use kraft_testing::batches::{batch, record};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End, tcp_segments};
use kraft_testing::encapsulation::{ENCAPSULATIONS, fragments, udp, vxlan};
use kraft_testing::extracts::BothExtracts;
use kraft_testing::frames::{Frame, frames_in, pcap, replace_frames};
use kraft_testing::produce;
use kraft_testing::recordings::with_snap_length;

use super::messages::{assert_records_overwritten, records_in};

const SECRET: &str = "private";

fn request(id: i32) -> Vec<u8> {
    let records = batch(0, 0, &[record(0, SECRET.repeat(100).as_bytes())]);
    produce::request_with_batches(9, id, "web", records)
}

/// The frames of three exchanges. The first segment starts with `prefix`.
fn conversation_after(prefix: &[u8]) -> Vec<Frame> {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for (id, prefix) in (0..).zip([prefix, &[], &[]]) {
        writer.send(&mut connection, End::Client, &[prefix, &request(id)].concat());
        writer.send(&mut connection, End::Server, &produce::result(9, id, 0, id.into()));
    }
    frames_in(&writer.finish())
}

/// Asserts that the three records of a conversation are still there, but not their values.
#[track_caller]
fn assert_redacted(frames: &[Frame]) -> BothExtracts {
    let extracts = BothExtracts::of(&pcap(frames));
    extracts.assert_overwritten(SECRET);
    assert_records_overwritten(&extracts);
    assert_eq!(records_in(&extracts.redacted).len(), 3);
    extracts.assert_overwritten(octets("10.20.0.2"));
    extracts
}

fn octets(address: &str) -> [u8; 4] {
    address.parse::<Ipv4Addr>().expect("it is an address").octets()
}

#[test]
fn tunnels_and_fragments_are_redacted_and_stay_readable() {
    let frames = conversation_after(&[]);
    for (_, encapsulation) in ENCAPSULATIONS {
        assert_redacted(&replace_frames(&frames, |frame, _| vec![encapsulation(frame)]));
    }
    assert_redacted(&replace_frames(&frames, |frame, id| fragments(frame, 200, id)));
    assert_redacted(&replace_frames(&frames, |frame, id| fragments(&vxlan(frame), 200, id)));
}

#[test]
fn retransmitted_and_reordered_segments_get_the_same_clean_bytes() {
    let stream = [request(0), request(1), request(2)].concat();
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    connection.lose(End::Client, 500);
    writer.send(&mut connection, End::Client, &stream[500..1000]);
    writer.retransmit(&mut connection, End::Client, 1000, &stream[..600]);
    writer.send(&mut connection, End::Client, &stream[600..]);
    writer.retransmit(&mut connection, End::Client, stream.len() as u32, &stream);

    let extracts = assert_redacted(&frames_in(&writer.finish()));
    let segments = Vec::from_iter(tcp_segments(&extracts.redacted).skip(3).map(|tcp| tcp.payload()));
    let whole = segments[3];
    assert_eq!(segments[..3], [&whole[500..1000], &whole[..600], &whole[600..]]);
}

#[test]
fn bytes_that_were_not_decoded_are_overwritten() {
    let mut writer = CaptureWriter::new();
    writer.send(
        &mut Connection::midstream(40_000, 9092),
        End::Server,
        &request(0)[150..],
    );
    let mut unfinished = writer.open(40_001, 9092);
    writer.send(&mut unfinished, End::Client, &request(0)[..300]);
    // A server that has responded to a request is Kafka's, whatever other clients send to it.
    let mut served = writer.open(40_002, 9092);
    writer.send(&mut served, End::Client, &request(0));
    writer.send(&mut served, End::Server, &produce::result(9, 0, 0, 0));
    for (port, start) in (50_000..).zip(["GET /", "PROXY ", "\x16\x03\x03\0\x40", ""]) {
        let mut other = writer.open(port, 9092);
        writer.send(
            &mut other,
            End::Client,
            format!("{start}{SECRET}{SECRET}\r\n").as_bytes(),
        );
    }
    let extracts = BothExtracts::of(&writer.finish());
    extracts.assert_overwritten(SECRET);
    extracts.assert_kept("GET /***");
    extracts.assert_kept([&request(0)[..4], b"****"].concat());
}

#[test]
fn a_message_that_is_cut_off_keeps_its_first_fields() {
    for snap_length in [100, 130, 200] {
        let extracts = BothExtracts::with_names(&with_snap_length(&conversation_after(&[]), snap_length + 60));
        let [redacted, copied] = [&extracts.redacted, &extracts.copied].map(|bytes| report_from(&bytes[..]));
        let [redacted, copied] = [redacted, copied].map(|report| report.expect("it is a capture").to_string());
        assert_eq!(redacted, copied);
        if snap_length > 100 {
            extracts.assert_overwritten(SECRET);
        }
    }
}

#[test]
fn a_proxy_header_only_has_made_up_addresses() {
    let line = |client: &str, server: &str| format!("PROXY TCP4 {client} {server} 50000 9092\r\n");
    let extracts = assert_redacted(&conversation_after(line("192.0.2.7", "10.20.0.2").as_bytes()));
    extracts.assert_kept(line(extracts.made_up("192.0.2.7"), extracts.made_up("10.20.0.2")));

    let header = |addresses: [&str; 2], tlv: &[u8]| {
        let [client, server] = addresses.map(octets);
        [
            &b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x17"[..],
            &client,
            &server,
            b"\xc3\x50\x23\x84",
            tlv,
        ]
        .concat()
    };
    let addresses = ["192.0.2.7", "10.20.0.2"];
    let extracts = assert_redacted(&conversation_after(&header(addresses, b"\xe0\0\x08password")));
    extracts.assert_overwritten("password");
    extracts.assert_kept(header(addresses.map(|it| extracts.made_up(it)), b"\x04\0\x08********"));
}

#[test]
fn mac_addresses_checksums_signatures_and_the_payload_of_a_reset_are_overwritten() {
    let window_scale = b"\x03\x03\x07";
    let options = [&window_scale[..], b"\x13\x12md5-of-password!\0\0\0"].concat();
    let builder = PacketBuilder::ethernet2(*b"MAC-of", *b"MAC-to").ipv4([10, 0, 0, 1], [10, 0, 0, 2], 64);
    let builder = builder.tcp(40_000, 9092, 1, 1000).rst().options_raw(&options);
    let mut frame = Vec::new();
    builder
        .expect("the options fit")
        .write(&mut frame, SECRET.as_bytes())
        .expect("a Vec can grow");
    frame.extend(b"FCS!");

    let extracts = BothExtracts::of(&pcap(&[(Default::default(), frame)]));
    for secret in [SECRET, "md5-of", "FCS!", "MAC-to", "MAC-of"] {
        extracts.assert_overwritten(secret);
    }
    extracts.assert_kept(window_scale);
    let checksum = |capture| tcp_segments(capture).next().expect("there is a segment").checksum();
    assert_eq!(
        [checksum(&extracts.redacted) == 0, checksum(&extracts.copied) == 0],
        [true, false]
    );
}

#[test]
fn of_udp_only_the_lookups_of_kafkas_servers_stay() {
    let header = b"\0\x01\x81\x80\0\x01\0\x02\0\0\0\x01";
    let text = b"\xc0\x0c\0\x10\0\x01\0\0\0\x09\0\x08\x07private";
    let lookup = |name: &str, alias: &str, address: &str| {
        let question = format!("\x05kafka\x05{name}\0\0\x01\0\x01");
        let alias = [
            b"\xc0\x0c\0\x05\0\x01\0\0\0\x09\0\x08\x05",
            alias.as_bytes(),
            b"\xc0\x12",
        ]
        .concat();
        let answer = b"\xc0\x29\0\x01\0\x01\0\0\0\x09\0\x04";
        [header, question.as_bytes(), &alias, answer, &octets(address)].concat()
    };
    let response = |parts: &[&[u8]]| {
        let mut frame = Vec::new();
        let to_client = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4([10, 20, 0, 53], [10, 20, 0, 1], 64);
        to_client
            .udp(53, 50_000)
            .write(&mut frame, &parts.concat())
            .expect("it fits");
        frame
    };
    let mut frames = conversation_after(&[]);
    let others = [
        udp(514, &[SECRET.as_bytes()]),
        response(&[header, b"\x05kafka\0\0\x10\0\x01", text]),
        response(&[&lookup("extra", "other", "192.0.2.80")]),
        response(&[&lookup("acmes", "front", "10.20.0.2"), text]),
    ];
    let (time, count) = (frames[0].0, frames.len() as u32);
    frames.splice(0..0, others.map(|frame| (time, frame)));

    let extracts = assert_redacted(&frames);
    let name = extracts.made_up("kafka.acmes").trim_start_matches("kafka.");
    extracts.assert_kept(lookup(name, extracts.made_up("front"), extracts.made_up("10.20.0.2")));
    let report = report_from(&extracts.redacted[..]).expect("it is a capture");
    assert_eq!(report.capture.frames, count + 1);

    // Of the names of a shared address, only the one that has led to a connection is Kafka's.
    frames.insert(0, (time, response(&[&lookup("store", "other", "10.20.0.2")])));
    let extracts = BothExtracts::with_names(&pcap(&frames));
    extracts.assert_overwritten("store");
    extracts.assert_kept("acmes");
}

#[test]
fn a_flexible_message_keeps_its_fields_but_not_the_bytes_after_them() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for id in 0..3 {
        let mut message = [&request(id), SECRET.repeat(3).as_bytes()].concat();
        let size = message.len() as u32 - 4;
        message[..4].copy_from_slice(&size.to_be_bytes());
        writer.send(&mut connection, End::Client, &message);
    }
    let extracts = assert_redacted(&frames_in(&writer.finish()));
    let last = tcp_segments(&extracts.redacted).last().expect("it has segments");
    // The partition, the topic and the request each end with a count of 0 tagged fields.
    assert!(last.payload().ends_with(&[&[0; 3][..], &[b'*'; 21]].concat()));
}
