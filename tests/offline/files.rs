//! Tests that the same traffic gives the same report, however it is stored, and that bad files are named.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use etherparse::{IpNumber, PacketBuilder};
use flate2::Compression;
use flate2::write::GzEncoder;
use kraft::{NotReadReason, Reader, Report, Verdict, report, report_from};
use pcap_file::DataLink;

use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::floods::with_size_prefix;
use crate::support::frames::{ETHERNET_HEADER_LEN, Frame, frames, pcap, pcap_with_link_type};

const TROUBLE: &str = "captures/ok/problem-duplicate-id.pcap";
const HEALTHY: &str = "captures/ok/typical-v4.pcap";

fn of(capture: &[u8]) -> Report {
    report_from(capture).expect("it is a capture")
}

fn expected() -> Report {
    let expected = report(TROUBLE).expect("it is bundled");
    assert_eq!(expected.problems[0].rule, "duplicate_registration");
    expected
}

fn reasons(report: &Report) -> Vec<NotReadReason> {
    report.not_read.iter().map(|it| it.reason).collect()
}

#[test]
fn each_link_type_gives_the_same_report() {
    let frames = frames(TROUBLE);
    let expected = expected();
    let cooked = [&[0; 14][..], &[8, 0]].concat();
    let cooked_2 = [&[8, 0][..], &[0; 18]].concat();
    let two_vlans = [&[0; 12][..], &[0x88, 0xa8, 0, 7, 0x81, 0, 0, 9, 8, 0]].concat();
    for (link, header) in [
        (DataLink::RAW, &[][..]),
        (DataLink::IPV4, &[]),
        (DataLink::NULL, &[2, 0, 0, 0]),
        (DataLink::LOOP, &[0, 0, 0, 2]),
        (DataLink::LINUX_SLL, &cooked),
        (DataLink::LINUX_SLL2, &cooked_2),
        (DataLink::ETHERNET, &two_vlans),
    ] {
        assert_eq!(
            of(&pcap_with_link_type(link, &frames, |frame| [
                header,
                &frame[ETHERNET_HEADER_LEN..]
            ]
            .concat())),
            expected,
            "{link:?}"
        );
    }
}

type Tunnel<'a> = dyn Fn(&[u8]) -> Vec<u8> + 'a;

/// A frame with a datagram to this port.
fn datagram(port: u16, header: &[u8], inside: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    let outer = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv6([1; 16], [2; 16], 64);
    outer
        .udp(50_000, port)
        .write(&mut frame, &[header, inside].concat())
        .expect("it is small enough");
    frame
}

#[test]
fn mirrored_traffic_is_read_inside_its_tunnel() {
    let frames = frames(TROUBLE);
    let expected = expected();
    let vxlan = |frame: &[u8]| datagram(4789, &[8, 0, 0, 0, 0, 0, 7, 0], frame);
    let geneve = |frame: &[u8]| datagram(6081, &[0, 0, 0x65, 0x58, 0, 0, 7, 0], frame);
    // A gateway load balancer of AWS sends IP packets, with options.
    let of_gateway = |frame: &[u8]| {
        datagram(
            6081,
            &[2, 0, 8, 0, 0, 0, 7, 0, 1, 8, 3, 1, 9, 9, 9, 9],
            &frame[ETHERNET_HEADER_LEN..],
        )
    };
    let ip_in_ip = |frame: &[u8]| {
        let mut outer = Vec::new();
        let header = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4([1; 4], [2; 4], 64);
        header
            .write(&mut outer, IpNumber::IPV4, &frame[ETHERNET_HEADER_LEN..])
            .expect("it is small enough");
        outer
    };
    let tunnels: [&Tunnel; 5] = [&vxlan, &geneve, &of_gateway, &ip_in_ip, &|frame| {
        of_gateway(&vxlan(frame))
    }];
    for (place, tunnel) in tunnels.into_iter().enumerate() {
        assert_eq!(
            of(&pcap_with_link_type(DataLink::ETHERNET, &frames, tunnel)),
            expected,
            "tunnel {place}"
        );
    }
}

#[test]
fn an_unknown_link_type_is_not_called_free_of_kafka() {
    let report = of(&pcap_with_link_type(
        DataLink::IEEE802_11,
        &frames(HEALTHY),
        <[u8]>::to_vec,
    ));
    assert_eq!(
        (report.verdict, reasons(&report)),
        (Verdict::Incomplete, vec![NotReadReason::Undecoded])
    );
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut file = GzEncoder::new(Vec::new(), Compression::fast());
    file.write_all(bytes)
        .and_then(|()| file.finish())
        .expect("a vector takes all")
}

#[test]
fn gzip_is_read_also_in_several_parts_and_up_to_a_cut() {
    let plain = fs::read(TROUBLE).expect("it is bundled");
    let expected = expected();
    let whole = gzip(&plain);
    let parts = plain.chunks(1000).flat_map(gzip).collect::<Vec<u8>>();
    assert_eq!((of(&whole), of(&parts)), (expected.clone(), expected.clone()));
    let cut = of(&whole[..whole.len() - 200]);
    assert_eq!(
        (&cut.problems[0].text, reasons(&cut)),
        (&expected.problems[0].text, vec![NotReadReason::FileDamaged])
    );
}

#[test]
fn a_file_that_is_cut_anywhere_has_all_packets_before_the_cut() {
    for path in [HEALTHY, "captures/ok/pcapng-interfaces.pcapng"] {
        let whole = fs::read(path).expect("it is bundled");
        let mut frames = 0;
        let mut clean_ends = 0;
        for report in (0..=whole.len())
            .map(|end| report_from(&whole[..end]))
            .skip_while(Result::is_err)
        {
            let report = report.expect("the header is there");
            assert!((frames..=frames + 1).contains(&report.capture.frames));
            match reasons(&report)[..] {
                [] => clean_ends += 1,
                [NotReadReason::FileDamaged] => {
                    assert!(report.capture.frames == frames && report.verdict != Verdict::Ok)
                }
                _ => panic!("{report}"),
            }
            frames = report.capture.frames;
        }
        assert!(
            frames > 5 && (frames + 1..frames + 9).contains(&clean_ends),
            "{frames} frames, {clean_ends} ends"
        );
    }
}

#[test]
fn damage_does_not_become_a_packet() {
    let whole = fs::read(HEALTHY).expect("it is bundled");
    let expected = report(HEALTHY).expect("it is bundled");
    let endless = [&whole[24..32], &[0xff, 0xff, 0xff, 0x7f, 1, 0, 0, 0], &[7; 1 << 20]].concat();
    for tail in [&[0; 4096][..], &[0xff; 4096], &endless] {
        let report = of(&[&whole, tail].concat());
        assert_eq!(
            (report.capture, reasons(&report)),
            (expected.capture, vec![NotReadReason::FileDamaged])
        );
    }
}

#[test]
fn what_is_no_capture_is_an_error_that_names_it() {
    let error = |result: std::io::Result<Report>| result.expect_err("it is no capture").to_string();
    assert!(error(report("README.md")).starts_with("README.md cannot be read: it is not a capture"));
    assert!(error(report("nowhere.pcap")).starts_with("nowhere.pcap cannot be read: No such file"));
    assert!(error(report("src")).starts_with("src cannot be read: Is a directory"));
    assert!(error(report_from(&[][..])).ends_with("it is empty"));
    assert!(error(report_from(&gzip(b"Some text that is longer than a header")[..])).contains("not a capture"));
    assert!(error(report_from(&[0x28, 0xb5, 0x2f, 0xfd, 0][..])).contains("zstdcat"));
    assert!(error(Reader::new().file(HEALTHY).file("LICENSE").report()).starts_with("LICENSE cannot be read"));
}

#[test]
fn the_files_of_a_ring_buffer_are_one_capture_in_any_order() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("ring");
    fs::create_dir_all(&folder).expect("the folder of the build can be written");
    let mut reader = Reader::new();
    for (number, part) in frames(TROUBLE).chunks(17).chain([&[][..]]).rev().enumerate() {
        let path = folder.join(format!("{number}.pcap"));
        fs::write(&path, pcap(part)).expect("the folder of the build can be written");
        reader = reader.file(path);
    }
    assert_eq!(reader.report().expect("all are captures"), expected());
}

#[test]
fn packets_that_two_machines_have_captured_count_once() {
    let all = frames(TROUBLE);
    let expected = expected();
    let later = |(time, bytes): &Frame| (*time + Duration::from_micros(40), bytes.clone());
    let one = pcap(&all[..150]);
    let other = pcap(&all[50..].iter().map(later).collect::<Vec<_>>());
    let report = Reader::new()
        .stream("one", &one[..])
        .stream("other", &other[..])
        .report()
        .expect("both are captures");
    assert_eq!(report.capture.frames, expected.capture.frames + 100);
    let told = |report: &Report| {
        (
            report.capture.messages,
            report.problems[0].text.to_string(),
            report.problems[0].count,
        )
    };
    assert_eq!((told(&report), report.problems.len()), (told(&expected), 1));
}

#[test]
fn a_named_port_is_read_like_that_of_kafka() {
    let mut capture = CaptureWriter::new();
    for client in 40_000..40_020 {
        capture.refuse(client, 7000);
        capture.pause(Duration::from_millis(500));
    }
    let capture = capture.finish();
    let rules = |reader: Reader| -> Vec<String> {
        let report = reader
            .stream("", std::io::Cursor::new(capture.clone()))
            .report()
            .expect("it is a capture");
        report
            .problems
            .into_iter()
            .chain(report.notes)
            .map(|trouble| trouble.rule)
            .collect()
    };
    assert_eq!(rules(Reader::new()), [""; 0]);
    assert_eq!(rules(Reader::new().port(7000)), ["no_broker_found"]);
    assert_eq!(rules(Reader::new().controller_port(7000)).len(), 1);
}

#[test]
fn an_empty_file_of_a_ring_buffer_does_not_end_the_story() {
    let empty = Path::new(env!("CARGO_TARGET_TMPDIR")).join("empty.pcap");
    fs::write(&empty, []).expect("the folder of the build can be written");
    let report = Reader::new()
        .file(TROUBLE)
        .file(empty)
        .report()
        .expect("one is a capture");
    assert_eq!(
        (reasons(&report), report.problems),
        (vec![NotReadReason::FileDamaged], expected().problems)
    );
}

#[test]
fn pcapng_is_read_in_both_byte_orders_whatever_its_options_are() {
    for is_big in [false, true] {
        let word = |number: u32| {
            if is_big {
                number.to_be_bytes()
            } else {
                number.to_le_bytes()
            }
        };
        let halves = |first: u32, second: u32| {
            word(if is_big {
                first << 16 | second
            } else {
                second << 16 | first
            })
        };
        let block = |kind: u32, body: &[u8]| {
            let length = 12 + body.len().next_multiple_of(4);
            let padding = &[0; 3][..length - 12 - body.len()];
            [&word(kind), &word(length as u32), body, padding, &word(length as u32)].concat()
        };
        // A comment and a name in Latin-1, a time zone, nanoseconds, and no end of the options.
        let section = [
            word(0x1a2b_3c4d),
            halves(1, 0),
            [0xff; 4],
            [0xff; 4],
            halves(1, 4),
            *b"caf\xe9",
        ];
        let interface = [
            halves(1, 0),
            word(0),
            halves(2, 4),
            *b"caf\xe9",
            halves(10, 4),
            word(0),
            halves(9, 1),
            [9, 0, 0, 0],
        ];
        let mut file = [
            block(0x0a0d_0d0a, section.as_flattened()),
            block(1, interface.as_flattened()),
            block(0xbad, b"odd"),
        ]
        .concat();
        for (time, bytes) in frames(TROUBLE) {
            let ticks = time.as_nanos();
            let length = bytes.len() as u32;
            let head = [0, (ticks >> 32) as u32, ticks as u32, length, length].map(word);
            file.extend(block(6, &[head.as_flattened(), &bytes].concat()));
        }
        assert_eq!(of(&file), expected(), "big endian: {is_big}");
    }
}

#[test]
fn first_segments_that_overtake_each_other_are_read_at_any_port() {
    let request = with_size_prefix([&[0, 18, 0, 0, 0, 0, 0, 1, 0, 30][..], &[b'a'; 30]].concat());
    let response = with_size_prefix(vec![0, 0, 0, 1, 0, 0, 0, 0, 0, 0]);
    let mut capture = CaptureWriter::new();
    let mut connection = capture.open(40_000, 7000);
    for (from, bytes, first) in [(End::Client, &request, 20), (End::Server, &response, 6)] {
        connection.lose(from, first);
        capture.send(&mut connection, from, &bytes[first..]);
        capture.retransmit(&mut connection, from, bytes.len() as u32, &bytes[..first]);
        connection.lose(from, bytes.len() - first);
    }
    let capture = capture.finish();
    let messages = Reader::new()
        .stream("", &capture[..])
        .messages()
        .expect("it is a capture");
    let whole =
        messages.filter(|it| it.api() == Some("ApiVersions") && it["kraft.client_id"] == "a".repeat(30).as_str());
    assert_eq!(
        whole.map(|it| (it.frame(), it.is_response())).collect::<Vec<_>>(),
        [(5, false), (7, true)]
    );
}
