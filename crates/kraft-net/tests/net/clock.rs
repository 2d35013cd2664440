//! Tests of captures whose time is wrong: frames out of order, a clock that steps back, two clocks, and a missing file.

use std::time::Duration;

use etherparse::{SlicedPacket, TransportSlice};
use kraft_capture::{Reader, report_from};
use kraft_net::BySide;
use kraft_report::{NotReadReason, Report, Verdict};
use kraft_testing::accidents::{addresses, later, on_two_interfaces, substance, translated};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::bundled;
use kraft_testing::files::in_repository;
use kraft_testing::frames::{Frame, frames, frames_in, pcap};
use kraft_testing::produce_v3::{request, response};

fn report_of(frames: &[Frame]) -> Report {
    report_from(&pcap(frames)[..]).expect("the capture should be valid")
}

/// The report of several files, each with its name.
fn report_of_files(files: &[(&str, &[Frame])]) -> Report {
    let contents: Vec<Vec<u8>> = files.iter().map(|(_, frames)| pcap(frames)).collect();
    let mut reader = Reader::new();
    for ((name, _), content) in files.iter().zip(&contents) {
        reader = reader.stream(name, &content[..]);
    }
    reader.report().expect("the captures should be valid")
}

fn reasons(report: &Report) -> Vec<NotReadReason> {
    report.not_read.iter().map(|entry| entry.reason).collect()
}

#[test]
fn a_response_that_dumpcap_wrote_before_its_request_is_paired() {
    let report = kraft_capture::report(in_repository("captures/transport/response-first.pcap"))
        .expect("the capture should be readable");
    let rules: Vec<&str> = report.problems.iter().map(|entry| entry.rule.as_str()).collect();
    assert_eq!((rules, reasons(&report)), (vec!["access_denied"], vec![]), "{report}");
}

#[test]
fn each_direction_may_be_written_in_batches() {
    for name in ["slow-sync-send", "report-poison-pill", "slow-receive-buffer"] {
        let in_order = frames(bundled(&format!("{name}.pcap")));
        let expected = substance(&report_of(&in_order));
        for first in [End::Client, End::Server] {
            let report = report_of(&on_two_interfaces(&in_order, first));
            assert_eq!(substance(&report), expected, "{name}, {first:?} first");
        }
    }
}

#[test]
fn a_response_with_an_earlier_timestamp_than_its_request_is_paired() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    writer.send(&mut connection, End::Client, &request(1));
    writer.send(&mut connection, End::Server, &response(1, 29));
    let mut swapped = frames_in(&writer.finish());
    let [.., (_, request), (_, response)] = &mut swapped[..] else {
        panic!("there should be five frames")
    };
    std::mem::swap(request, response);

    let report = report_of(&swapped);
    assert_eq!((report.problems.len(), reasons(&report)), (1, vec![]), "{report}");
}

#[test]
fn a_clock_that_steps_back_is_reported_and_invents_nothing() {
    for name in ["report-poison-pill", "busy-client"] {
        let whole = frames(bundled(&format!("{name}.pcap")));
        let was_healthy = report_of(&whole).problems.is_empty();
        for step_at in [whole.len() / 2, whole.len() * 9 / 10] {
            let stepped = [
                later(&whole[..step_at], Duration::from_secs(60)),
                whole[step_at..].to_vec(),
            ]
            .concat();
            let report = report_of(&stepped);
            assert_eq!(reasons(&report), [NotReadReason::Clock], "{report}");
            assert!(
                report.not_read[0]
                    .text
                    .text
                    .contains(&format!("at frame {}", step_at + 1)),
                "{report}"
            );
            assert!(!was_healthy || report.verdict == Verdict::Incomplete, "{report}");
        }
    }
}

#[test]
fn two_clocks_are_reported_with_their_offset() {
    let one = frames("captures/healthy/busy-far.pcap");
    let expected = report_of(&one);
    for (millis, text) in [(50, "by about 50 ms"), (3000, "by about 3 s")] {
        let other = later(&one, Duration::from_millis(millis));
        let report = report_of_files(&[("one", &one), ("other", &other)]);
        assert_eq!(
            (reasons(&report), &report.problems),
            (vec![NotReadReason::Clock], &vec![])
        );
        assert!(report.not_read[0].text.text.contains(text), "{report}");
        assert_eq!(
            (report.capture.messages, report.capture.end),
            (expected.capture.messages, expected.capture.end)
        );
    }
}

#[test]
fn two_clocks_are_reported_if_there_is_a_nat_between_the_machines() {
    let one = frames("captures/faults/slow-sync-send.pcap");
    let behind_nat: Vec<Frame> = one.iter().map(|frame| translated(frame, End::Client)).collect();
    let other = later(&behind_nat, Duration::from_millis(1500));
    let report = report_of_files(&[("one", &one), ("other", &other)]);
    assert_eq!(reasons(&report), [NotReadReason::Clock], "{report}");
    assert_eq!(report.capture.messages, report_of(&one).capture.messages);
}

#[test]
fn connections_with_the_same_sequence_numbers_do_not_show_two_clocks() {
    let report = report_of(&frames("captures/transport/nat-same-sequence-numbers.pcap"));
    assert_eq!(
        (report.verdict, reasons(&report)),
        (Verdict::Problems, vec![]),
        "{report}"
    );
}

/// After an election, a node fetches from the new leader. With two clocks, it seems to use both leaders for a while.
#[test]
fn two_clocks_do_not_make_one_node_into_two() {
    let cluster = frames("captures/faults/failover-kafka-4.4.pcap");
    let at_ports = |ports: BySide<u16>| -> Vec<Frame> {
        let has_port = |frame: &&Frame| {
            addresses(frame)
                .into_iter()
                .flatten()
                .any(|end| ports.contains(&end.port()))
        };
        cluster.iter().filter(has_port).cloned().collect()
    };
    for millis in [2, 50, 1500] {
        let other = later(&at_ports(BySide([9094, 9095])), Duration::from_millis(millis));
        let report = report_of_files(&[("one", &at_ports(BySide([9093, 9095]))), ("other", &other)]);
        let mut entries = report.problems.iter().chain(&report.resolved);
        assert!(entries.all(|entry| !entry.rule.contains("duplicate")), "{report}");
    }
}

/// A client whose second request never gets a response, and another one that works every second for a minute.
fn one_client_waits() -> Vec<Frame> {
    let mut writer = CaptureWriter::new();
    let mut waiting = writer.open_between([1, 2], 40_000, 9092);
    writer.send(&mut waiting, End::Client, &request(1));
    writer.send(&mut waiting, End::Server, &response(1, 0));
    writer.send(&mut waiting, End::Client, &request(2));
    for port in 41_000..41_060 {
        let mut working = writer.open_between([3, 2], port, 9092);
        writer.send(&mut working, End::Client, &request(1));
        writer.send(&mut working, End::Server, &response(1, 0));
        writer.pause(Duration::from_secs(1));
    }
    frames_in(&writer.finish())
}

#[test]
fn a_response_may_be_in_the_file_that_is_missing_from_a_ring() {
    let whole = one_client_waits();
    let [first, second, third] = [&whole[..26], &whole[26..126], &whole[126..]];
    let complete = report_of_files(&[("a", first), ("b", second), ("c", third)]);
    assert_eq!(
        (complete.problems[0].rule.as_str(), reasons(&complete)),
        ("no_response", vec![])
    );

    let report = report_of_files(&[("a", first), ("c", third)]);
    assert_eq!(report.verdict, Verdict::Incomplete, "{report}");
    assert_eq!(
        report.not_read[0].text.text,
        "No file covers the 21.1 s between a and c"
    );
}

#[test]
fn the_numbers_in_the_names_of_dumpcap_show_whether_a_file_is_missing() {
    let whole = one_client_waits();
    let name = |number: u32| format!("ring/kafka_{number:05}_20261225120410.pcapng");
    let after_long_pause = report_of_files(&[(&name(1), &whole[..26]), (&name(2), &whole[126..])]);
    assert_eq!(reasons(&after_long_pause), []);
    let without_pause = report_of_files(&[(&name(1), &whole[..26]), (&name(3), &whole[26..])]);
    assert_eq!(reasons(&without_pause), [NotReadReason::PacketsMissing]);

    let with_empty_file = report_of_files(&[(&name(1), &whole[..26]), (&name(2), &[]), (&name(3), &whole[26..])]);
    assert_eq!(reasons(&with_empty_file), []);
    let of_two_rings = report_of_files(&[(&name(1), &whole[..26]), (&format!("other-{}", name(3)), &whole[26..])]);
    assert_eq!(reasons(&of_two_rings), []);
    let beside_other_machine = report_of_files(&[(&name(1), &whole[..26]), (&name(3), &whole[26..]), ("b", &whole)]);
    assert_eq!(reasons(&beside_other_machine), [NotReadReason::PacketsMissing]);
}

#[test]
fn heartbeats_that_only_the_capture_has_missed_are_no_problem() {
    let whole = frames("captures/versions/log-kafka-4.4.pcap");
    let (start, _) = whole[0];
    let missing = start + Duration::from_secs(10)..start + Duration::from_secs(25);

    // The metadata log would show that no broker was fenced, so only the connections with heartbeats are kept.
    let heartbeats = whole
        .iter()
        .filter(|(_, bytes)| tcp_payload(bytes).get(4..7) == Some(&[0, 63, 0]));
    let brokers: Vec<_> = heartbeats.filter_map(addresses).map(|[client, _]| client).collect();
    let is_kept = |frame: &&Frame| {
        let ends = addresses(frame).expect("the capture should have only TCP in IPv4");
        ends.iter().any(|end| brokers.contains(end)) && !missing.contains(&frame.0)
    };
    let report = report_of(&Vec::from_iter(whole.iter().filter(is_kept).cloned()));
    assert_eq!(reasons(&report), [NotReadReason::PacketsMissing], "{report}");
    let entries = [&report.problems, &report.resolved, &report.notes]
        .into_iter()
        .flatten();
    let rules: Vec<&str> = entries.map(|entry| entry.rule.as_str()).collect();
    assert!(!rules.iter().any(|rule| rule.starts_with("heartbeat")), "{report}");
}

fn tcp_payload(frame: &[u8]) -> &[u8] {
    match SlicedPacket::from_ethernet(frame).map(|packet| packet.transport) {
        Ok(Some(TransportSlice::Tcp(tcp))) => tcp.payload(),
        _ => &[],
    }
}
