//! Tests that the end of one of several files is not taken for silence, and hides no fault in the others.

use std::collections::BTreeSet;
use std::io::Cursor;
use std::net::Ipv4Addr;
use std::time::Duration;

use kraft_capture::Reader;
use kraft_report::{Report, Verdict};
use kraft_testing::accidents::addresses;
use kraft_testing::corpus::{in_parallel, name};
use kraft_testing::frames::{Frame, frames_in, pcap, pcap_files};
use kraft_testing::recordings::{alarms, problem_rules, read_capture, report_of_frames};

fn report_of_files(files: &[&[Frame]]) -> Report {
    let mut reader = Reader::new();
    for frames in files {
        reader = reader.stream("", Cursor::new(pcap(frames)));
    }
    reader.report().expect("they are captures")
}

fn alarm_rules(report: &Report) -> BTreeSet<String> {
    alarms(report).map(|entry| entry.rule.as_str().to_owned()).collect()
}

fn hosts_of(frame: &Frame) -> Vec<Ipv4Addr> {
    addresses(frame).into_iter().flatten().map(|end| *end.ip()).collect()
}

fn until(frames: &[Frame], end: Duration) -> Vec<Frame> {
    frames.iter().filter(|(time, _)| *time <= end).cloned().collect()
}

#[test]
#[ignore = "slow"]
fn a_host_whose_file_ends_early_does_not_fall_silent() {
    in_parallel(&pcap_files("healthy"), |path| {
        let frames = frames_in(&read_capture(path));
        let (start, end) = (frames[0].0, frames[frames.len() - 1].0);
        for percent in [30, 65] {
            let cut = start + end.saturating_sub(start) * percent / 100;
            // A capture may also end in the middle of a restart.
            let mut expected = alarm_rules(&report_of_frames(&until(&frames, cut)));
            expected.extend(alarm_rules(&report_of_frames(&frames)));
            let hosts: BTreeSet<_> = until(&frames, cut).iter().flat_map(hosts_of).collect();
            for host in &hosts {
                let (own, others): (Vec<_>, Vec<_>) =
                    frames.iter().cloned().partition(|frame| hosts_of(frame).contains(host));
                let report = report_of_files(&[&until(&own, cut), &others]);
                let found = alarm_rules(&report);
                assert!(
                    found.is_subset(&expected),
                    "{} {host} {percent} %: {found:?}",
                    name(path)
                );
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_shorter_capture_of_the_same_traffic_hides_no_fault() {
    in_parallel(&pcap_files("faults"), |path| {
        let frames = frames_in(&read_capture(path));
        let first_half = &frames[..frames.len() / 2];
        let mut in_one_file = [&frames, first_half].concat();
        in_one_file.sort_by_key(|(time, _)| *time);
        // Files with equal times are merged in their order, which the stable sort repeats.
        if frames.is_sorted_by_key(|(time, _)| *time) {
            let found = alarm_rules(&report_of_files(&[&frames, first_half]));
            assert_eq!(found, alarm_rules(&report_of_frames(&in_one_file)), "{}", name(path));
        }
    });
}

#[test]
fn a_broker_that_falls_silent_is_found_if_its_own_file_goes_on() {
    const BROKER: Ipv4Addr = Ipv4Addr::new(10, 83, 0, 3);

    let frames = frames_in(&read_capture("captures/verdicts/three-brokers-heartbeat.pcap"));
    let cut = frames[0].0 + Duration::from_secs(40);
    let (own, others): (Vec<_>, Vec<_>) = frames.into_iter().partition(|frame| hosts_of(frame).contains(&BROKER));
    let own = until(&own, cut);
    assert_eq!(report_of_files(&[&own, &others]).verdict, Verdict::Ok);

    let mut in_one_file = [&own[..], &others].concat();
    in_one_file.sort_by_key(|(time, _)| *time);
    let unrelated = frames_in(&read_capture("captures/verdicts/reused-port-in-time-wait.pcap"));
    let unrelated = Vec::from_iter(unrelated.into_iter().map(|(_, bytes)| (cut, bytes)));
    let report = report_of_files(&[&in_one_file, &unrelated]);
    assert_eq!(problem_rules(&report), ["heartbeats_stopped"], "{report}");
}
