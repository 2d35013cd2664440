//! Tests `kraft_diagnosis::checks::latency::backlog`.

use expect_test::expect;
use kraft_report::NotReadReason;
use kraft_testing::consumer::Consumer;
use kraft_testing::frames::frames;
use kraft_testing::recordings::{alarms, report_of_frames, report_of_recording};
use kraft_testing::reports::report;
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::progress::{NOTHING, records, rules_after};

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
fn a_consumer_is_only_called_slower_than_its_producers_if_its_lag_grows() {
    let words = |produced_per_round: i64| {
        let mut scenario = Scenario::new();
        Consumer::join(&mut scenario, 1).repeat(8, 5, |consumer, round| {
            let offset = round * 9;
            let log_end = 100 + round * produced_per_round;
            consumer
                .fetch(offset, records(offset..offset + 9), log_end)
                .commit(offset + 9)
        });
        scenario.analysis.fired_rules()["consumer_slow"].text.clone()
    };
    expect!["Consumer worker consumes records more slowly than they arrive"].assert_eq(&words(90));
    expect!["Consumer worker is behind, and spends 100 % of its time between fetches"].assert_eq(&words(0));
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
    assert!(report.problems[0].text.contains("has grown to 333 records"), "{report}");
    let proof = &report.problems[0].proof;
    for lag in ["backlog of 147 ", "backlog of 326 "] {
        assert!(proof.iter().any(|item| item.reason.contains(lag)), "{proof:?}");
    }
}

#[test]
fn the_lag_of_a_burst_that_is_worked_off_does_not_grow() {
    let mut scenario = Scenario::new();
    Consumer::join(&mut scenario, 1)
        .consume(0..2)
        .fetch(2, records(2..60), 60)
        .repeat(4, 5, |consumer, round| {
            consumer.fetch(60, Vec::new(), 60).commit(3 + round)
        });
    let report = report(&scenario);
    assert_eq!(alarms(&report).count(), 0, "{report}");
}
