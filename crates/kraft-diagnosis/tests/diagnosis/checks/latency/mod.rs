//! Tests of the checks in `kraft_diagnosis::checks::latency`.

mod backlog;
mod breakdowns;
mod link;

use super::example::{Example, analysis_of};

#[rustfmt::skip]
pub(super) const EXAMPLES: &[Example] = &[
    Example::capture("backlog_growing", "captures/faults/slow-lag.pcap"),
    Example::capture("behind_long_poll", "captures/faults/commit-behind-long-poll.pcap.zst"),
    Example::capture("busy_polling", "captures/faults/tight-polling.pcap.zst"),
    Example::capture("commit_per_record", "captures/faults/slow-commit-each.pcap"),
    Example::capture("consumer_slow", "captures/faults/slow-lag.pcap"),
    Example::capture("fetch_min_bytes_delay", "captures/faults/slow-fetch-min-bytes.pcap"),
    Example::capture("fetches_too_small", "captures/faults/slow-small-fetch.pcap"),
    Example::capture("follower_slow", "captures/faults/slow-follower-at-leader.pcap"),
    Example::capture("held_up", "captures/faults/slow-sync-send.pcap"),
    Example::capture("hot_partition", "captures/faults/slow-hot-partition.pcap"),
    Example::capture("linger_delay", "captures/faults/slow-linger-sync.pcap"),
    Example::capture("metadata_storm", "captures/faults/slow-metadata.pcap"),
    Example::capture("nagle_delay", "captures/faults/slow-nagle.pcap"),
    Example::capture("packet_loss", "captures/faults/slow-packet-loss.pcap"),
    Example::capture("produce_slow", "captures/faults/slow-broker.pcap"),
    Example::capture("request_queueing", "captures/faults/slow-request-queue.pcap"),
    Example::capture("slow_responses", "captures/faults/acl-stops-replication.pcap.zst"),
    Example::capture("synchronous_send", "captures/faults/slow-sync-send.pcap"),
    Example::capture("transaction_per_record", "captures/faults/slow-transaction-each.pcap"),
    Example::capture("window_too_small", "captures/faults/slow-receive-buffer.pcap"),
    Example::scenario("zero_window", || analysis_of(&link::interrupted_responses(0))),
];
