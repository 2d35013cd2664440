//! Tests of the checks in `kraft_diagnosis::checks::delivery`.

mod duplicates;
mod groups;
mod losses;
mod metadata_loop;
mod position;
mod producer;
mod reader;
mod recordings;
mod standstill;
mod stuck;
mod transactions;
mod truncation;
mod visibility;

use kraft_testing::scenes::progress::records;

use super::example::Example;
use super::pair::Pair;

pub(super) const PAIRS: &[&[Pair]] = &[position::PAIRS];

#[rustfmt::skip]
pub(super) const EXAMPLES: &[Example] = &[
    Example::capture("aborted_records_delivered", "captures/faults/symptom-reads-aborted.pcap"),
    Example::capture("commits_one_short", "captures/faults/symptom-commit-off-by-one.pcap"),
    Example::capture("commits_stopped", "captures/faults/symptom-hang-in-the-middle.pcap"),
    Example::scenario("consumer_blocked", || stuck::stuck_with_outage(records(0..9), 0).analysis),
    Example::capture("consumer_lag_growing", "captures/faults/slow-lag.pcap"),
    Example::capture("consumer_restart_loop", "captures/faults/report-unknown-magic-byte.pcap"),
    Example::capture("fetch_stalled", "captures/faults/replication-throttle-too-low.pcap.zst"),
    Example::capture("group_stuck", "captures/faults/report-poison-pill.pcap"),
    Example::capture("last_record_read_again", "captures/faults/symptom-commit-off-by-one.pcap"),
    Example::capture("log_truncated", "captures/faults/symptom-unclean-election.pcap"),
    Example::capture("lost_in_unclean_election", "captures/faults/symptom-unclean-election.pcap"),
    Example::capture("metadata_loop", "captures/faults/only-metadata.pcap.zst"),
    Example::capture("never_commits", "captures/faults/symptom-never-commits.pcap"),
    Example::capture("produce_unanswered", "captures/verdicts/producer-deadlock.pcap.zst"),
    Example::capture("offset_rewind", "captures/faults/commit-backwards.pcap.zst"),
    Example::scenario("offset_standstill", || standstill::stuck_group(5).analysis),
    Example::capture("offsets_skipped", "captures/faults/seek-to-end.pcap.zst"),
    Example::capture("old_timestamps", "captures/faults/report-timestamps-in-seconds.pcap"),
    Example::capture("partition_not_fetched", "captures/faults/symptom-partition-left-paused.pcap"),
    Example::capture("read_again", "captures/faults/symptom-never-commits.pcap"),
    Example::capture("read_twice", "captures/faults/both-assign.pcap.zst"),
    Example::capture("reads_uncommitted", "captures/faults/symptom-reads-aborted.pcap"),
    Example::capture("records_duplicated", "captures/faults/symptom-retry-duplicates.pcap"),
    Example::capture("records_expired", "captures/faults/report-timestamps-in-seconds.pcap"),
    Example::capture("records_lost", "captures/faults/one-sequence-number.pcap.zst"),
    Example::capture("records_missed", "captures/faults/deleted-before-start.pcap.zst"),
    Example::capture("records_not_visible", "captures/faults/below-min-isr.pcap.zst"),
    Example::capture("records_refetched", "captures/faults/pause-refetch.pcap.zst"),
    Example::scenario("records_unconfirmed", || losses::unanswered_before(20).scenario.analysis),
    Example::capture("redelivered", "captures/faults/symptom-spring-skips.pcap"),
    Example::capture("refetch_loop", "captures/faults/compacted-tail.pcap.zst"),
    Example::capture("retry_without_idempotence", "captures/faults/symptom-retry-duplicates.pcap"),
    Example::capture("starts_at_latest", "captures/faults/report-starts-at-latest.pcap"),
    Example::capture("stuck_at_compressed_batch", "captures/faults/report-codec-unknown-to-consumer.pcap"),
    Example::capture("stuck_at_unknown_magic_byte", "captures/faults/report-unknown-magic-byte.pcap"),
    Example::capture("transaction_open", "captures/faults/report-open-transaction.pcap"),
    Example::capture("waits_at_end", "captures/frameworks/latest-spring.pcap.zst"),
];
