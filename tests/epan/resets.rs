//! Tests that in tshark, too, a reset does not close a connection that goes on, or one that follows.

use std::time::Duration;

use kraft::{Report, Verdict};
use kraft_testing::accidents::substance;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{in_parallel, name, sample};
use kraft_testing::files::in_repository;
use kraft_testing::frames::{Frame, frames_in, pcap, pcap_files};
use kraft_testing::openings::{Opening, with_opening};
use kraft_testing::produce;
use kraft_testing::recordings::{problem_rules, read_capture};

use super::report::read;
use crate::harness::tshark::tshark;

fn report_of(file: &str) -> Report {
    read(&["-r", file, "-z", "kraft,json"])
}

#[test]
fn linux_reuses_a_port_that_the_server_still_knows() {
    let report_of_case = |file| report_of(&tshark().readable_copy(&in_repository(file)));
    let denied = report_of_case("captures/verdicts/reused-port-hides-denial.pcap");
    assert_eq!(problem_rules(&denied), ["access_denied"], "{denied}");
    let healthy = report_of_case("captures/verdicts/reused-port-in-time-wait.pcap");
    assert_eq!(healthy.capture.records_produced, Some(14), "{healthy}");
}

#[test]
fn a_reset_ahead_of_the_stream_hides_no_message() {
    let mut writer = CaptureWriter::new();
    let mut port = 40_000;
    for resetter in [End::Client, End::Server] {
        for ahead in [100, 30_000, 1 << 30] {
            port += 1;
            let mut connection = writer.open(port, 9092);
            for id in 0..5 {
                if id == 1 {
                    writer.stray_reset(&connection, resetter, ahead);
                }
                let offset = i64::from(port) * 5 + i64::from(id);
                writer.send(&mut connection, End::Client, &produce::request(9, id, "web", 10));
                writer.send(&mut connection, End::Server, &produce::result(9, id, 0, offset));
                // Without a pause, Wireshark would call the next segments out of order, and not retransmitted.
                writer.pause(Duration::from_millis(100));
            }
        }
    }
    let file = tshark().write("stray-resets.pcap", &writer.finish());
    for passes in ["-n", "-2n"] {
        assert_eq!(tshark().run(&[passes, "-r", &file, "-Y", "kraft"]).lines().count(), 60);
        let report = read(&[passes, "-r", &file, "-z", "kraft,json"]);
        assert_eq!(
            (report.verdict, report.capture.records_produced),
            (Verdict::Ok, Some(30)),
            "{report}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_reset_before_the_handshake_hides_no_fault() {
    let mut captures = sample(pcap_files("faults"), 0);
    // Nothing suggests Kafka on its port before the first request.
    let unusual_port = in_repository("captures/faults/broker-ports-crossed.pcap");
    if !captures.contains(&unusual_port) {
        captures.push(unusual_port);
    }
    in_parallel(&captures, |path| {
        let frames = frames_in(&read_capture(path));
        let substance_of = |variant: &str, frames: &[Frame]| {
            let file = tshark().write(&format!("{variant}-{}.pcap", name(path)), &pcap(frames));
            substance(&report_of(&file))
        };
        let expected = substance_of("Plain", &frames);
        for opening in Opening::harmless_for(path) {
            let found = substance_of(&format!("{opening:?}"), &with_opening(&frames, opening));
            assert_eq!(found, expected, "{}, {opening:?}", name(path));
        }
    });
}
