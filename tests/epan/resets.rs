//! Tests that in tshark, too, a reset before the handshake does not close the connection that follows.

use kraft::Report;
use kraft_testing::accidents::substance;
use kraft_testing::corpus::{in_parallel, name, sample};
use kraft_testing::files::in_repository;
use kraft_testing::frames::{Frame, frames_in, pcap, pcap_files};
use kraft_testing::openings::{Opening, with_opening};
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
#[ignore = "slow"]
fn a_reset_before_the_handshake_hides_no_fault() {
    in_parallel(&sample(pcap_files("faults"), 0), |path| {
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
