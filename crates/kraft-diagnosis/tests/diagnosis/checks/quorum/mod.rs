//! Tests of the checks in `kraft_diagnosis::checks::quorum`.

mod election;
mod endpoints;
mod fetch;
mod lag;
mod leaderless;
mod listener;
mod rejections;
mod releases;
mod voter_errors;
mod voters;

use super::example::Example;
use super::pair::Pair;

pub(super) const PAIRS: &[&[Pair]] = &[
    election::PAIRS,
    endpoints::PAIRS,
    fetch::PAIRS,
    lag::PAIRS,
    leaderless::PAIRS,
    listener::PAIRS,
    rejections::PAIRS,
    releases::PAIRS,
    voter_errors::PAIRS,
    voters::PAIRS,
];

#[rustfmt::skip]
pub(super) const EXAMPLES: &[Example] = &[
    Example::capture("authorizer_not_ready", "captures/faults/broker-authorizer-not-ready.pcap"),
    Example::scenario("candidate_rejected", || election::rejected_candidate(5).analysis),
    Example::capture("duplicate_controller_id", "captures/faults/problem-controller-id.pcap"),
    Example::capture("duplicate_node_id", "captures/faults/problem-duplicate-id.pcap"),
    Example::capture("duplicate_voter", "captures/faults/problem-duplicate-voter.pcap"),
    Example::capture("election_loop", "captures/faults/added-voter-localhost.pcap.zst"),
    Example::capture("fetch_gap", "captures/faults/problem-stopped-process.pcap"),
    Example::capture("fetcher_named_as_leader", "captures/faults/broker-has-controller-id.pcap"),
    Example::capture("late_resignation", "captures/faults/failover-kafka-4.4.pcap"),
    Example::capture("leader_changed", "captures/faults/failover-kafka-4.4.pcap"),
    Example::capture("leader_resigned", "captures/faults/failover-kafka-4.4.pcap"),
    Example::capture("leader_stepped_down", "captures/faults/failover-kafka-4.4.pcap"),
    Example::capture("local_controller", "captures/faults/added-voter-localhost.pcap.zst"),
    Example::capture("majority_not_fetching", "captures/faults/problem-no-commit-3.3.pcap"),
    Example::capture("no_leader", "captures/faults/problem-no-majority-3.9.pcap"),
    Example::capture("node_has_leader_id", "captures/faults/broker-has-controller-id.pcap"),
    Example::capture("node_stuck", "captures/faults/cluster-no-registration.pcap"),
    Example::capture("quorum_fenced_epoch", "captures/faults/failover-kafka-4.4.pcap"),
    Example::capture("quorum_shutting_down", "captures/faults/problem-removed-voter.pcap"),
    Example::capture("quorum_unknown_epoch", "captures/faults/problem-no-majority-3.9.pcap"),
    Example::capture("quorum_voter_key", "captures/faults/cluster-behind-balancer.pcap"),
    Example::capture("quorum_without_leader", "captures/faults/problem-no-majority-3.9.pcap"),
    Example::capture("raft_at_broker", "captures/faults/problem-broker-port-3.3.pcap"),
    Example::capture("removed_voter_running", "captures/faults/problem-removed-voter.pcap"),
    Example::capture("shared_address", "captures/faults/controllers-behind-balancer.pcap.zst"),
    Example::capture("snapshot_slow", "captures/faults/snapshot-over-slow-link.pcap.zst"),
    Example::capture("vote_granted", "captures/faults/failover-kafka-4.4.pcap"),
    Example::capture("vote_rejected", "captures/faults/failover-kafka-4.4.pcap"),
    Example::capture("voter_added", "captures/healthy/controllers-kafka-3.9.pcap"),
    Example::capture("voter_not_found", "captures/healthy/healthy-one-to-three.pcap.zst"),
    Example::capture("voter_removed", "captures/healthy/controllers-kafka-3.9.pcap"),
    Example::capture("voter_updated", "captures/healthy/rolling-restart-kafka-4.4.pcap"),
    Example::capture("wrong_listener", "captures/faults/problem-broker-port-3.3.pcap"),
];
