//! Tests that damaged capture files keep the invariants of the fuzz target `outputs`.

use kraft_capture::Reader;
use kraft_testing::corpus::captures;
use kraft_testing::fuzz::{self, mutator};
use kraft_testing::random::Random;

#[test]
#[ignore = "slow"]
fn damaged_capture_files_keep_all_invariants() {
    let mut random = Random::new();
    for capture in captures() {
        let mut bytes = std::fs::read(capture).expect("the capture should be readable");
        bytes.truncate(12_000 - random.below(12));
        for _ in 0..20 {
            let at = random.below(bytes.len());
            bytes[at] ^= 1 << random.below(8);
            fuzz::outputs::run(&bytes);
        }
    }
}

#[test]
#[ignore = "slow"]
fn captures_with_mutated_fields_and_packets_keep_all_invariants() {
    let mut random = Random::new();
    let mut reports_with_canary = 0;
    for capture in captures() {
        let mut bytes = std::fs::read(capture).expect("the capture should be readable");
        bytes.truncate(12_000);
        bytes = mutator::mutate_packets(&bytes, &mut random).unwrap_or(bytes);
        for _ in 0..10 {
            mutator::mutate_fields(&mut bytes, &mut random);
            fuzz::outputs::run(&bytes);
        }
        let report = format!("{:?}", kraft_capture::report_from(&bytes[..]));
        reports_with_canary += usize::from(report.contains(mutator::CANARY));
    }
    assert!(
        reports_with_canary > 10,
        "only {reports_with_canary} reports have a mutated name"
    );
}

#[test]
fn the_fuzz_target_for_outputs_accepts_both_legs_of_a_proxy() {
    let capture = include_bytes!("../../../../fuzz/regressions/both-legs-of-a-proxy.pcap");
    let reader = || Reader::new().stream("", &capture[..]).allow_incomplete();
    assert!(reader().messages().unwrap().any(|message| message.is_forwarded()));
    fuzz::outputs::check_messages(reader, &reader().report().unwrap());
}

#[test]
fn a_fencing_stays_in_the_timeline_if_state_is_evicted_before_its_commit() {
    let capture = include_bytes!("../../../../fuzz/regressions/fencing-before-its-commit.pcap");
    let reader = || Reader::new().stream("", &capture[..]).allow_incomplete();
    let report = reader().report().unwrap();
    assert!(
        report
            .events
            .iter()
            .any(|event| event.text.starts_with("Broker 1 was fenced"))
    );
    fuzz::outputs::check_eviction(reader(), report);
}
