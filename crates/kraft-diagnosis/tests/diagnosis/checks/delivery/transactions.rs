//! Tests `kraft_diagnosis::checks::delivery::transactions`.

use kraft_testing::consumer::Consumer;
use kraft_testing::reports::report;
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::progress::{Produce, produce_records, reported_rules};
use kraft_testing::sections::listed_entries;

#[test]
fn an_open_transaction_blocks_read_committed_consumers() {
    let scene = |reads_committed, times| {
        let mut scenario = Scenario::new();
        let now = scenario.time_ms();
        for offset in [20, 21] {
            produce_records(
                &mut scenario,
                Produce {
                    transactional_id: Some("pay-1"),
                    timestamp_ms: now,
                    offset,
                    ..Produce::default()
                },
            );
        }
        let mut consumer = Consumer::join(&mut scenario, 1);
        consumer.is_read_committed = reads_committed;
        consumer.last_stable_offset = Some(20);
        consumer.repeat(times, 5, |consumer, round| {
            consumer.fetch(if reads_committed { 20 } else { 30 + round }, Vec::new(), 30 + round)
        });
        scenario
    };
    assert_eq!(reported_rules(&scene(true, 7)), ["transaction_open"]);
    assert!(
        report(&scene(true, 7)).problems[0]
            .text
            .starts_with("An open transaction of shop (transactional.id pay-1) blocks orders-0 at offset 20")
    );
    assert_eq!(reported_rules(&scene(true, 6)), ["(transaction_open)"]);
    assert_eq!(reported_rules(&scene(false, 7)), ["(transaction_open)"]);
}

#[test]
fn an_unusually_long_transaction_that_has_ended_is_resolved() {
    let resolved = |fetches_per_transaction: &[i64]| {
        let mut scenario = Scenario::new();
        let mut consumer = Consumer::join(&mut scenario, 1);
        consumer.is_read_committed = true;
        for (offset, &fetches) in (20..).zip(fetches_per_transaction) {
            consumer.last_stable_offset = Some(offset);
            consumer.repeat(fetches, 5, |consumer, _| consumer.fetch(offset, Vec::new(), 30));
        }
        let entries = report(&scenario).resolved;
        Vec::from_iter(entries.iter().map(|entry| entry.text.to_string()))
    };
    assert_eq!(
        resolved(&[11, 1]),
        [
            "An open transaction blocked orders-0 at offset 20 for at least 50 s: consumers with read_committed had to wait for it to end"
        ]
    );
    assert_eq!(resolved(&[5, 1]), [""; 0]);
    assert_eq!(resolved(&[11, 11, 1]), [""; 0]);
}

/// The number of periods in which a consumer is reported as blocked, after transactions of these lengths in seconds.
fn blocked_periods(lengths: &[i64]) -> usize {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    consumer.is_read_committed = true;
    for (offset, &seconds) in (20..).zip(lengths) {
        consumer.last_stable_offset = Some(offset);
        consumer.repeat(seconds, 1, |consumer, _| consumer.fetch(offset, Vec::new(), 1000));
    }
    let report = report(&scenario);
    let entries = listed_entries(&report).filter(|(_, entry)| entry.rule == "transaction_open");
    entries.map(|(_, entry)| entry.periods.len()).sum()
}

#[test]
fn a_second_long_transaction_does_not_make_the_first_one_usual() {
    let short = [1; 30];
    assert_eq!(blocked_periods(&[&short[..], &[50], &short].concat()), 1);
    assert_eq!(blocked_periods(&[&short[..], &[50], &short, &[50], &short].concat()), 2);
}

#[test]
fn the_transactions_of_several_producers_may_all_end_at_one_checkpoint() {
    assert_eq!(blocked_periods(&[50, 1, 1].repeat(4)), 0);
}
