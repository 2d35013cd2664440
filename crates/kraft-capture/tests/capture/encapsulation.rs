//! Tests that traffic is read inside tunnels and IP fragments, and that the report says what could not be read.

use kraft_capture::{Reader, report_from};
use kraft_report::{NotReadReason, Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::encapsulation::{
    ENCAPSULATIONS, Encapsulation, erspan, erspan_iii, ethernet, fragments, gre, packet_of, udp, vxlan,
};
use kraft_testing::frames::{Frame, frames_in, pcap, pcap_with_link_type, replace_frames};
use kraft_testing::produce_v3::{request, response};
use pcap_file::DataLink;

/// The frames of a connection to `port`. The fourth one is the first request.
fn conversation(port: u16, request: fn(u32) -> Vec<u8>) -> Vec<Frame> {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, port);
    for id in 0..10 {
        writer.send(&mut connection, End::Client, &request(id));
        writer.send(&mut connection, End::Server, &response(id, 0));
    }
    frames_in(&writer.finish())
}

fn kafka() -> Vec<Frame> {
    conversation(9092, request)
}

/// A connection whose segments begin like a Kafka request, as those of HTTP/2 do.
fn other_traffic() -> Vec<Frame> {
    conversation(8080, |_| [&[0, 0, 40, 0, 0, 0, 0, 0, 1][..], &[b'x'; 40]].concat())
}

fn report_of(capture: &[u8]) -> Report {
    report_from(capture).expect("the capture should be valid")
}

fn encapsulated(frames: &[Frame], encapsulation: Encapsulation) -> Report {
    report_of(&pcap_with_link_type(DataLink::ETHERNET, frames, encapsulation))
}

fn not_read(report: &Report) -> Vec<(NotReadReason, u64)> {
    report
        .not_read
        .iter()
        .map(|entry| (entry.reason, entry.count))
        .collect()
}

#[track_caller]
fn assert_complete(frames: &[Frame]) {
    let report = report_of(&pcap(frames));
    assert_eq!((report.verdict, report.capture.messages), (Verdict::Ok, 20), "{report}");
}

#[test]
fn traffic_is_read_inside_each_encapsulation() {
    let more: [(&str, Encapsulation); 4] = [
        ("ERSPAN III with IP", |frame| erspan_iii(2 << 10, &[packet_of(frame)])),
        ("ERSPAN with the frame's checksum", |frame| {
            erspan(&[frame, &[7; 4]].concat())
        }),
        ("Ethernet in MPLS", |frame| {
            ethernet(0x8847, &[&[0, 7, 1, 64], &[0; 4], frame])
        }),
        ("MACsec without encryption", |frame| {
            ethernet(0x88e5, &[&[0, 0, 0, 0, 0, 1], &frame[12..], &[7; 16]])
        }),
    ];
    let expected = report_of(&pcap(&kafka()));
    assert_eq!(expected.capture.messages, 20);
    for (name, encapsulation) in ENCAPSULATIONS.into_iter().chain(more) {
        assert_eq!(encapsulated(&kafka(), encapsulation), expected, "{name}");
    }
}

#[test]
fn the_link_types_of_macos_and_netfilter_are_read() {
    fn pktap(frame: &[u8]) -> Vec<u8> {
        [[108, 1, 1].map(u32::to_le_bytes).as_flattened(), &[0; 96], frame].concat()
    }
    fn nflog(frame: &[u8], to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        let packet = packet_of(frame);
        let prefix = [5, 10, 0, 0].map(to_bytes);
        let payload = [4 + packet.len() as u16, 9].map(to_bytes);
        [&[2, 0, 0, 0], prefix.as_flattened(), payload.as_flattened(), packet].concat()
    }
    let links: [(DataLink, Encapsulation); 5] = [
        (DataLink::PKTAP, pktap),
        (DataLink::USER2, pktap),
        (DataLink::NFLOG, |frame| nflog(frame, u16::to_le_bytes)),
        (DataLink::NFLOG, |frame| nflog(frame, u16::to_be_bytes)),
        (DataLink::PPP, |frame| [&[0x21], packet_of(frame)].concat()),
    ];
    let expected = report_of(&pcap(&kafka()));
    for (link, header) in links {
        assert_eq!(
            report_of(&pcap_with_link_type(link, &kafka(), header)),
            expected,
            "{link:?}"
        );
    }
    let private = report_of(&pcap_with_link_type(DataLink::USER2, &kafka(), <[u8]>::to_vec));
    assert_eq!(not_read(&private), [(NotReadReason::Undecoded, 23)]);
}

#[test]
fn an_unknown_tunnel_is_reported_only_if_it_may_carry_kafka() {
    let tunnels: [Encapsulation; 4] = [
        |frame| udp(4000, &[&[8, 0, 0, 0, 0, 0, 7, 0], frame]),
        |frame| udp(2152, &[&[0x30, 0xff, 0, 0, 0, 0, 0, 7], packet_of(frame)]),
        |frame| gre(&[&[0, 0, 0x88, 0x3e], packet_of(frame)]),
        |frame| ethernet(0x88e7, &[&[0, 0, 0, 7], frame]),
    ];
    for tunnel in tunnels {
        assert_eq!(
            not_read(&encapsulated(&kafka(), tunnel)),
            [(NotReadReason::Undecoded, 23)]
        );
        let on_other_port = encapsulated(&conversation(7000, request), tunnel);
        assert_eq!(not_read(&on_other_port), [(NotReadReason::Undecoded, 10)]);
        assert_eq!(encapsulated(&other_traffic(), tunnel).verdict, Verdict::NoKafka);
    }
}

#[test]
fn packets_that_a_mirror_cuts_inside_the_tcp_header_are_reported() {
    let truncating: Encapsulation = |frame| erspan(&frame[..48]);
    assert_eq!(
        not_read(&encapsulated(&kafka(), truncating)),
        [(NotReadReason::PacketsCut, 23)]
    );
    assert_eq!(encapsulated(&other_traffic(), truncating).verdict, Verdict::NoKafka);
}

#[test]
fn no_prefix_of_an_encapsulated_frame_causes_a_panic() {
    let (time, request) = &kafka()[3];
    let mut prefixes = Vec::new();
    for (id, (_, encapsulation)) in (0..).zip(ENCAPSULATIONS) {
        let frame = encapsulation(request);
        let mut variants = fragments(&vxlan(&frame), 104, id);
        variants.push(frame);
        for variant in variants {
            prefixes.extend((1..variant.len()).map(|length| (*time, variant[..length].to_vec())));
        }
    }
    assert_eq!(report_of(&pcap(&prefixes)).verdict, Verdict::Incomplete);
}

#[test]
fn a_message_is_in_the_frame_of_its_last_fragment() {
    let capture = pcap(&replace_frames(&kafka()[..5], |frame, id| fragments(frame, 32, id)));
    let messages = Reader::new().stream("", &capture[..]).messages();
    let frames: Vec<u32> = messages
        .expect("the capture should be valid")
        .map(|message| message.frame())
        .collect();
    assert_eq!(frames, [5, 8]);
}

#[test]
fn fragments_are_reassembled_in_any_order_and_with_copies() {
    type Arrangement = fn(Vec<Vec<u8>>) -> Vec<Vec<u8>>;
    let arrangements: [Arrangement; 4] = [
        |parts| parts,
        |parts| parts.into_iter().rev().collect(),
        |parts| parts.into_iter().flat_map(|part| [part.clone(), part]).collect(),
        |parts| [parts.clone(), parts].concat(),
    ];
    let encapsulations: [Encapsulation; 3] = [<[u8]>::to_vec, erspan, vxlan];
    for arrange in arrangements {
        for encapsulation in encapsulations {
            assert_complete(&replace_frames(&kafka(), |frame, id| {
                arrange(fragments(&encapsulation(frame), 24, id))
            }));
        }
    }
}

#[test]
fn a_datagram_that_a_router_fragments_again_is_read_once() {
    assert_complete(&replace_frames(&kafka(), |frame, id| {
        let mut parts = fragments(frame, 48, id);
        parts.splice(1..1, fragments(frame, 16, id));
        parts
    }));
}

#[test]
fn fragments_inside_a_fragmented_tunnel_are_reassembled() {
    assert_complete(&replace_frames(&kafka(), |frame, id| {
        let inner = fragments(frame, 32, id).into_iter().zip(10 * id..);
        inner
            .flat_map(|(part, outer_id)| fragments(&vxlan(&part), 40, outer_id))
            .collect()
    }));
}

#[test]
fn datagrams_with_the_same_id_are_not_mixed() {
    assert_complete(&replace_frames(&kafka(), |frame, _| fragments(frame, 32, 7)));
}

#[test]
fn fragments_that_are_cut_give_a_packet_that_is_cut() {
    let frames = replace_frames(&kafka(), |frame, id| {
        let mut parts = fragments(frame, 56, id);
        parts[0].truncate(80);
        parts
    });
    let report = report_of(&pcap(&frames));
    assert_eq!(
        (not_read(&report), report.capture.messages),
        (vec![(NotReadReason::PacketsCut, 1)], 20)
    );
}

/// The datagrams that a report counts as incomplete, if only one fragment of the third request was captured.
fn incomplete_datagrams(frames: &[Frame], encapsulation: Encapsulation, captured_fragment: usize) -> Option<u64> {
    let frames = replace_frames(frames, |frame, id| {
        let parts = fragments(&encapsulation(frame), frame.len().min(96) / 8 * 8 - 40, id);
        if id == 7 {
            vec![parts[captured_fragment].clone()]
        } else {
            parts
        }
    });
    let report = report_of(&pcap(&frames));
    let entry = report
        .not_read
        .iter()
        .find(|entry| entry.text.contains("could not be reassembled"))?;
    assert_eq!(entry.reason, NotReadReason::PacketsMissing);
    Some(entry.count)
}

#[test]
fn an_incomplete_datagram_is_reported_if_it_may_be_kafka() {
    let encapsulations: [Encapsulation; 3] = [<[u8]>::to_vec, erspan, vxlan];
    for encapsulation in encapsulations {
        assert_eq!(incomplete_datagrams(&kafka(), encapsulation, 0), Some(1));
        assert_eq!(incomplete_datagrams(&kafka(), encapsulation, 1), Some(1));
    }
    assert_eq!(incomplete_datagrams(&other_traffic(), <[u8]>::to_vec, 0), None);
    for captured_fragment in [0, 1] {
        assert_eq!(
            incomplete_datagrams(&kafka(), |_| udp(500, &[&[7; 200]]), captured_fragment),
            None
        );
    }
}

#[test]
fn datagrams_that_the_start_or_the_end_of_the_capture_splits_are_not_reported() {
    let frames = replace_frames(&kafka()[3..], |frame, id| fragments(frame, 32, id));
    let report = report_of(&pcap(&frames[1..frames.len() - 1]));
    assert_eq!(report.verdict, Verdict::Ok, "{report}");
}
