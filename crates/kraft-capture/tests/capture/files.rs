//! Tests that the same traffic gives the same report, however it is stored, and that bad files are named.

use std::fs;
use std::io::Write;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use kraft_capture::{Reader, report, report_from};
use kraft_report::{NotReadReason, Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::files::{empty_folder, in_repository, write_file};
use kraft_testing::frames::{ETHERNET_HEADER_LEN, Frame, frames, pcap, pcap_with_link_type};
use kraft_testing::wire::with_size_prefix;
use pcap_file::DataLink;
use serde_json::Value;

const WITH_PROBLEM: &str = "captures/faults/problem-duplicate-id.pcap";
const HEALTHY: &str = "captures/versions/typical-v4.pcap";

fn report_of(capture: &[u8]) -> Report {
    report_from(capture).expect("the capture should be valid")
}

/// A report as JSON, without what says in which file a frame is. `several_files.rs` tests that.
fn without_files(report: &Report) -> Value {
    let mut json = serde_json::to_value(report).expect("a report is JSON");
    let mut unvisited = vec![&mut json];
    while let Some(value) = unvisited.pop() {
        match value {
            Value::Object(object) => {
                object.retain(|key, _| !key.contains("_in_file"));
                unvisited.extend(object.values_mut());
            }
            Value::Array(items) => unvisited.extend(items),
            // A row cites a frame at the end of its problem.
            Value::String(text) => text.truncate(text.rfind(" (frame ").unwrap_or(text.len())),
            _ => {}
        }
    }
    json
}

fn expected_report() -> Report {
    let expected = report(in_repository(WITH_PROBLEM)).expect("the bundled capture should be readable");
    assert_eq!(expected.problems[0].rule, "duplicate_registration");
    expected
}

fn reasons(report: &Report) -> Vec<NotReadReason> {
    report.not_read.iter().map(|entry| entry.reason).collect()
}

#[test]
fn each_link_type_gives_the_same_report() {
    let frames = frames(WITH_PROBLEM);
    let expected = expected_report();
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
        let capture = pcap_with_link_type(link, &frames, |frame| [header, &frame[ETHERNET_HEADER_LEN..]].concat());
        assert_eq!(report_of(&capture), expected, "{link:?}");
    }
}

#[test]
fn an_unknown_link_type_makes_the_verdict_incomplete() {
    let report = report_of(&pcap_with_link_type(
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
        .expect("writing to a Vec should not fail")
}

#[test]
fn zstd_is_read_even_with_several_frames_or_truncated() {
    let plain = fs::read(in_repository(WITH_PROBLEM)).expect("the bundled capture should be readable");
    let compress = |bytes: &[u8]| zstd::encode_all(bytes, 1).expect("writing to a Vec should not fail");
    let parts = plain.chunks(1000).flat_map(compress).collect::<Vec<u8>>();
    assert_eq!(report_of(&compress(&plain)), expected_report());
    assert_eq!(report_of(&parts), expected_report());
    assert_eq!(
        reasons(&report_of(&parts[..parts.len() - 5])),
        [NotReadReason::FileDamaged]
    );
}

#[test]
fn gzip_is_read_even_with_several_members_or_truncated() {
    let plain = fs::read(in_repository(WITH_PROBLEM)).expect("the bundled capture should be readable");
    let expected = expected_report();
    let whole = gzip(&plain);
    let parts = plain.chunks(1000).flat_map(gzip).collect::<Vec<u8>>();
    assert_eq!(
        (report_of(&whole), report_of(&parts)),
        (expected.clone(), expected.clone())
    );
    let cut = report_of(&whole[..whole.len() - 200]);
    assert_eq!(
        (&cut.problems[0].text, reasons(&cut)),
        (&expected.problems[0].text, vec![NotReadReason::FileDamaged])
    );
}

#[test]
#[ignore = "slow"]
fn a_file_that_is_cut_anywhere_has_all_packets_before_the_cut() {
    for path in [
        in_repository(HEALTHY),
        in_repository("captures/transport/pcapng-interfaces.pcapng"),
    ] {
        let whole = fs::read(path).expect("the bundled capture should be readable");
        let mut frames = 0;
        let mut clean_ends = 0;
        for report in (0..=whole.len())
            .map(|end| report_from(&whole[..end]))
            .skip_while(Result::is_err)
        {
            let report = report.expect("the file header should be complete");
            assert!((frames..=frames + 1).contains(&report.capture.frames));
            match reasons(&report)[..] {
                [] => clean_ends += 1,
                [NotReadReason::FileDamaged] => {
                    assert!(report.capture.frames == frames && report.verdict != Verdict::Ok);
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
    let whole = fs::read(in_repository(HEALTHY)).expect("the bundled capture should be readable");
    let expected = report(in_repository(HEALTHY)).expect("the bundled capture should be readable");
    let endless = [&whole[24..32], &[0xff, 0xff, 0xff, 0x7f, 1, 0, 0, 0], &[7; 1 << 20]].concat();
    for tail in [&[0; 4096][..], &[0xff; 4096], &endless] {
        let report = report_of(&[&whole, tail].concat());
        assert_eq!(
            (report.capture, reasons(&report)),
            (expected.capture, vec![NotReadReason::FileDamaged])
        );
    }
}

#[test]
fn a_file_that_is_not_a_capture_is_an_error_that_names_it() {
    let error = |result: std::io::Result<Report>| result.expect_err("the input should be rejected").to_string();
    assert!(error(report("Cargo.toml")).starts_with("Cargo.toml cannot be read: it is not a capture"));
    assert!(error(report("nowhere.pcap")).starts_with("nowhere.pcap cannot be read: No such file"));
    assert!(error(report("src")).starts_with("src cannot be read: Is a directory"));
    assert!(error(report_from(&[][..])).ends_with("it is empty"));
    assert!(error(report_from(&gzip(b"Some text that is longer than a header")[..])).contains("not a capture"));
    assert!(
        error(report_from(&[0x28, 0xb5, 0x2f, 0xfd, 0][..]))
            .contains("compressed with zstd, and is truncated or corrupt")
    );
    let tar = [&[0; 257][..], b"ustar", &[0; 250]].concat();
    for (start, advice) in [
        (&b"\x04\x22\x4d\x18\0"[..], "lz4cat FILE"),
        (b"BZh91AY&SY", "bzip2. Use: bzcat FILE"),
        (b"\xfd7zXZ\0\0", "xz. Use: xzcat FILE"),
        (b"PK\x03\x04\x14\0", "unzip FILE"),
        (b"7z\xbc\xaf\x27\x1c", "7z x FILE"),
        (&tar, "tar xf FILE"),
        (&gzip(&tar), "tar xf FILE"),
        (b"\xff\xfe\xd4\0\xc3\0", "PowerShell"),
    ] {
        let error = error(report_from(start));
        assert!(error.contains(advice), "{error}");
    }
    assert!(
        error(Reader::new().file(in_repository(HEALTHY)).file("Cargo.toml").report())
            .starts_with("Cargo.toml cannot be read: it is not a capture")
    );
}

#[test]
fn the_files_of_a_ring_buffer_are_one_capture_in_any_order() {
    let folder = empty_folder("ring");
    let mut reader = Reader::new();
    for (number, part) in frames(WITH_PROBLEM).chunks(17).chain([&[][..]]).rev().enumerate() {
        let path = folder.join(format!("{number}.pcap"));
        fs::write(&path, pcap(part)).expect("the target directory should be writable");
        reader = reader.file(path);
    }
    assert_eq!(
        without_files(&reader.report().expect("all files should be valid captures")),
        without_files(&expected_report())
    );
}

#[test]
fn packets_that_two_machines_have_captured_count_once() {
    let packets = frames(WITH_PROBLEM);
    let expected = expected_report();
    let later = |(time, bytes): &Frame| (*time + Duration::from_micros(40), bytes.clone());
    let one = pcap(&packets[..150]);
    let other = pcap(&packets[50..].iter().map(later).collect::<Vec<_>>());
    let report = Reader::new()
        .stream("one", &one[..])
        .stream("other", &other[..])
        .report()
        .expect("both streams should be valid captures");
    assert_eq!(report.capture.frames, expected.capture.frames + 100);
    let summary = |report: &Report| {
        (
            report.capture.messages,
            report.problems[0].text.to_string(),
            report.problems[0].count,
        )
    };
    assert_eq!((summary(&report), report.problems.len()), (summary(&expected), 1));
}

#[test]
fn a_configured_port_is_treated_as_a_kafka_port() {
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
            .expect("the capture should be valid");
        report
            .problems
            .into_iter()
            .chain(report.notes)
            .map(|entry| entry.rule.to_string())
            .collect()
    };
    assert_eq!(rules(Reader::new()), ["cannot_connect"]);
    assert_eq!(rules(Reader::new().port(7000)), ["no_broker_found"]);
    assert_eq!(rules(Reader::new().controller_port(7000)).len(), 1);
}

#[test]
fn an_empty_file_of_a_ring_buffer_does_not_prevent_the_report() {
    let empty = write_file("empty.pcap", []);
    let report = Reader::new()
        .file(in_repository(WITH_PROBLEM))
        .file(empty)
        .report()
        .expect("one valid capture should be enough");
    assert_eq!(reasons(&report), [NotReadReason::FileDamaged]);
    assert_eq!(
        without_files(&report)["problems"],
        without_files(&expected_report())["problems"]
    );
}

#[test]
fn pcapng_is_read_in_both_byte_orders_whatever_its_options_are() {
    for is_big_endian in [false, true] {
        let word = |number: u32| {
            if is_big_endian {
                number.to_be_bytes()
            } else {
                number.to_le_bytes()
            }
        };
        let halves = |first: u32, second: u32| {
            word(if is_big_endian {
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
            block(0x8000_0bad, b"odd"),
            // Wireshark 5.0 describes a process in a custom block, which it does not number.
            block(0xbad, [word(32_622), 3u32.to_le_bytes(), [0; 4]].as_flattened()),
        ]
        .concat();
        for (time, bytes) in frames(WITH_PROBLEM) {
            let nanos = time.as_nanos();
            let length = bytes.len() as u32;
            let head = [0, (nanos >> 32) as u32, nanos as u32, length, length].map(word);
            file.extend(block(6, &[head.as_flattened(), &bytes].concat()));
        }
        assert_eq!(report_of(&file), expected_report(), "big endian: {is_big_endian}");
    }
}

#[test]
fn out_of_order_first_segments_are_read_on_any_port() {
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
        .expect("the capture should be valid");
    let whole = messages.filter(|message| {
        message.api() == Some("ApiVersions") && message["kraft.client_id"] == "a".repeat(30).as_str()
    });
    assert_eq!(
        whole
            .map(|message| (message.frame(), message.is_response()))
            .collect::<Vec<_>>(),
        [(5, false), (7, true)]
    );
}
