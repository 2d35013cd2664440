//! Tests `src/checks/latency/backlog.rs`.

use kraft::NotReadReason;

use crate::support::frames::frames;
use crate::support::recordings::{report_of_frames, report_of_recording};
use crate::support::scenes::progress::{NOTHING, records, rules_after};

#[test]
fn a_group_that_commits_ever_further_behind_falls_behind() {
    let handles = |records_per_round| {
        rules_after(|consumer| {
            consumer.repeat(8, 5, |consumer, round| {
                consumer
                    .fetch(round * 9, records(round * 9..round * 9 + 9), round * 9 + 9)
                    .commit((round + 1) * records_per_round)
            })
        })
    };
    assert_eq!(handles(2), ["consumer_slow"]);
    assert_eq!(handles(9), NOTHING);
}

#[test]
fn a_slow_consumer_is_found_although_its_neighbor_lacks_packets() {
    let report = report_of_recording("slow-consumer-beside-drops");
    assert_eq!(report.not_read[0].reason, NotReadReason::PacketsMissing);
    assert_eq!(report.problems[0].symptom, "backlog_growing");
}

#[test]
fn lag_goes_on_growing_when_the_name_of_its_topic_is_inferred() {
    let report = report_of_frames(&frames("captures/faults/slow-lag.pcap")[16..]);
    assert!(report.problems[0].text.contains("from 147 to 326"), "{report}");
}
