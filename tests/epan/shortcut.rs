//! Tests that a later pass finds the same frames whether or not it goes around TCP.

use kraft_testing::corpus::{every_capture, in_parallel, sample, sample_if_quick};

use crate::harness::tshark::tshark;

/// It matches no frame, but needs TCP's items.
const OF_TCP: &str = "tcp.port == 1";

#[test]
fn a_filter_finds_and_saves_the_same_frames_as_with_tcp() {
    const FILTER: &str = "kraft.error || kraft.api_key < 2 || kraft.response_in || kraft.problem || json";
    let saved = |file: &str, filter: &str| {
        tshark()
            .try_run(&["-n", "-r", file, "-2Y", filter, "-Fpcap", "-w", "-"])
            .stdout
    };
    let sizes = in_parallel(&sample_if_quick(sample(every_capture(), 4)), |capture| {
        let file = tshark().readable_copy(capture);
        let without_tcp = saved(&file, FILTER);
        assert!(without_tcp == saved(&file, &format!("{FILTER} || {OF_TCP}")), "{file}");
        without_tcp.len()
    });
    assert!(sizes.iter().any(|size| *size > 10_000));
}

#[test]
fn whatever_reads_tcp_still_gets_every_frame() {
    let file = tshark().readable_copy("captures/healthy/v4-kafka-3.9.pcap".as_ref());
    for options in [
        &["-Y", "tcp.options.timestamp", "-Tfields", "-eframe.number"][..],
        &["-Y", "frame.protocols contains \"tcp\"", "-Tfields", "-eframe.number"],
        &["-Tfields", "-etcp.seq_raw"],
        &["-Tfields", "-etcp.options.nop"],
        &["-Tfields", "-eframe.protocols"],
        &["-q", "-z", "conv,tcp"],
        &["-q", "-z", "io,phs"],
        &["-q", "-z", "follow,tcp,hex,0"],
    ] {
        let in_one_pass = tshark().run(&[&["-n", "-r", &file, "-o", "kraft.read_ahead:FALSE"], options].concat());
        assert!(in_one_pass.len() > 200, "{options:?}");
        for passes in ["-n", "-n2"] {
            assert!(
                tshark().run(&[&[passes, "-r", &file], options].concat()) == in_one_pass,
                "{passes} {options:?}"
            );
        }
    }
}
