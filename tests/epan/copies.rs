//! Tests that tshark decodes every copy of a message but counts only one, and that its results do not depend on
//! Wireshark's own TCP analysis.

use kraft::{NotReadReason, Report, Verdict};
use kraft_testing::accidents::{substance, through_nat, twice};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::bundled;
use kraft_testing::frames::{frames, frames_in, pcap};
use kraft_testing::produce;

use super::report::read;
use crate::harness::tshark::tshark;

fn report_with(file: &str, options: &[&str]) -> Report {
    read(&[&["-r", file, "-z", "kraft,json"], options].concat())
}

fn case(name: &str) -> String {
    tshark().readable_copy(&bundled(name))
}

/// The number of frames that match a display filter in the second pass.
fn count_frames(file: &str, filter: &str) -> usize {
    tshark().run(&["-2", "-r", file, "-Y", filter]).lines().count()
}

#[test]
fn duplicates_and_nat_change_no_number() {
    let once = frames("captures/faults/slow-sync-send.pcap");
    let expected = substance(&report_with(&case("slow-sync-send.pcap"), &[]));
    let file = tshark().write("nat-twice.pcap", &pcap(&twice(&through_nat(&once, End::Client))));
    // Without its analysis, Wireshark's TCP dissector passes duplicates on.
    for options in [&[][..], &["-2"], &["-o", "tcp.analyze_sequence_numbers:FALSE"]] {
        assert_eq!(substance(&report_with(&file, options)), expected, "{options:?}");
    }
}

/// After repeated ACKs, Wireshark's TCP dissector takes a duplicate for a fast retransmission, and would pass it on.
#[test]
fn a_packet_that_was_captured_twice_is_only_decoded_again_on_request() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9092);
    for id in 0..3 {
        writer.send(&mut connection, End::Client, &produce::request(9, id, "shop", 20));
        writer.advertise_window(&connection, End::Client, 500);
        writer.advertise_window(&connection, End::Client, 500);
        writer.send(&mut connection, End::Server, &produce::response(9, id, 1));
    }
    let file = tshark().write("each-twice.pcap", &pcap(&twice(&frames_in(&writer.finish()))));
    let count = |options: &[&str], filter| {
        let found = tshark().run(&[options, &["-r", &file, "-Y", filter]].concat());
        found.lines().count()
    };
    assert_eq!(count(&[], "tcp.analysis.fast_retransmission"), 3);
    assert_eq!([count(&[], "kraft"), count(&["-2"], "kraft")], [6, 6]);
    assert_eq!(count(&["-o", "tcp.analyze_sequence_numbers:FALSE"], "kraft.copy"), 6);
}

#[test]
fn a_nat_leg_that_begins_late_counts_once_without_the_analysis() {
    let once = frames("captures/faults/slow-sync-send.pcap");
    let (early, late) = once.split_at(once.len() / 2);
    let with_nat = [early, &through_nat(late, End::Client)].concat();
    let file = tshark().write("late-nat.pcap", &pcap(&with_nat));
    let originals = "kraft.api_key == 0 and kraft.request and not kraft.copy";
    let found = tshark().run(&["-o", "kraft.analyze:FALSE", "-r", &file, "-Y", originals]);
    assert_eq!(
        found.lines().count(),
        count_frames(&case("slow-sync-send.pcap"), originals)
    );
}

#[test]
fn packet_loss_is_found_without_the_tcp_analysis_of_wireshark() {
    let file = case("slow-packet-loss.pcap");
    let report = report_with(&file, &["-o", "tcp.analyze_sequence_numbers:FALSE"]);
    assert_eq!(report.problems[0].rule, "packet_loss", "{report}");
}

#[test]
fn a_copy_is_decoded_and_marked() {
    for name in ["docker-dnat-far.pcap", "haproxy-both-legs.pcap"] {
        let file = case(name);
        let produced = "kraft.api_key == 0 and kraft.response_to and not kraft.undecoded";
        let copies = count_frames(&file, &format!("{produced} and kraft.copy"));
        assert!(copies > 10, "{name}: {copies}");
        assert_eq!(
            count_frames(&file, &format!("{produced} and not kraft.copy")),
            copies,
            "{name}"
        );

        let statistics = tshark().run(&["-q", "-r", &file, "-z", "kraft,srt"]);
        let row = statistics.lines().find(|line| line.contains(" Produce "));
        let calls = row.and_then(|row| row.split_whitespace().nth(2));
        assert_eq!(calls, Some(copies.to_string().as_str()), "{statistics}");
    }
}

#[test]
fn a_response_before_its_request_makes_the_report_incomplete() {
    let report = report_with(&case("response-first.pcap"), &[]);
    let reasons: Vec<_> = report.not_read.iter().map(|entry| entry.reason).collect();
    assert_eq!(
        (report.verdict, reasons),
        (
            Verdict::Incomplete,
            vec![NotReadReason::Undecoded, NotReadReason::Clock]
        )
    );
}
