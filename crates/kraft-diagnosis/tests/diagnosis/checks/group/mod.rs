//! Tests of the checks in `kraft_diagnosis::checks::group`.

mod coordinator;
mod idle;
mod leaving;
mod rebalances;
mod share;
mod silent;
mod unassigned;

use super::example::Example;
use super::pair::Pair;

pub(super) const PAIRS: &[&[Pair]] = &[idle::PAIRS, leaving::PAIRS];

#[rustfmt::skip]
pub(super) const EXAMPLES: &[Example] = &[
    Example::capture("commit_after_leave", "captures/faults/report-late-poll-new-protocol.pcap"),
    Example::capture("group_abandoned", "captures/faults/last-consumer-killed.pcap.zst"),
    Example::scenario("join_rejected", || coordinator::keep_joining().analysis),
    Example::capture("max_poll_interval_exceeded", "captures/faults/clients-late-poll.pcap"),
    Example::capture("member_churn", "captures/faults/report-unknown-magic-byte.pcap"),
    Example::capture("member_exited", "captures/faults/symptom-restart-waits.pcap"),
    Example::capture("member_idle", "captures/faults/clients-old-consumer.pcap"),
    Example::capture("member_session_expired", "captures/faults/clients-frozen-consumer.pcap"),
    Example::capture("member_silent", "captures/faults/consume-once.pcap.zst"),
    Example::capture("member_timed_out", "captures/faults/report-late-poll-new-protocol.pcap"),
    Example::capture("member_without_partition", "captures/faults/symptom-empty-assignment.pcap"),
    Example::capture("members_gone", "captures/frameworks/streams-wrong-serde.pcap.zst"),
    Example::capture("members_dropped", "captures/faults/report-streams-changelog-partitions.pcap"),
    Example::capture("no_common_version", "captures/faults/clients-old-consumer.pcap"),
    Example::capture("partition_unassigned", "captures/faults/symptom-added-partitions.pcap"),
    Example::capture("rebalance_storm", "captures/healthy/healthy-scaling.pcap.zst"),
    Example::capture("rebalance_stuck", "captures/faults/join-read-timeout.pcap.zst"),
    Example::capture("rejoin_loop", "captures/faults/clients-late-poll-librdkafka.pcap"),
    Example::capture("unprompted_rejoin", "captures/faults/symptom-sarama-rejoin-loop.pcap"),
];
