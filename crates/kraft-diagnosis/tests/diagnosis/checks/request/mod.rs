//! Tests of the checks in `kraft_diagnosis::checks::request`.

mod access;
mod coordinator;
mod errors;
mod features;
mod irreversible;
mod lost;
mod misdirected;
mod quota;
mod records;
mod sasl;
mod subjects;
mod topics;
mod unexplained;
mod versions;

use super::example::Example;
use super::pair::Pair;

pub(super) const PAIRS: &[&[Pair]] = &[
    access::PAIRS,
    coordinator::PAIRS,
    features::PAIRS,
    irreversible::PAIRS,
    misdirected::PAIRS,
    quota::PAIRS,
    records::PAIRS,
    sasl::PAIRS,
    topics::PAIRS,
    unexplained::PAIRS,
    versions::PAIRS,
];

#[rustfmt::skip]
pub(super) const EXAMPLES: &[Example] = &[
    Example::capture("access_denied", "captures/faults/problem-no-cluster-action-3.3.pcap"),
    Example::capture("address_of_other_broker", "captures/faults/broker-ports-crossed.pcap"),
    Example::capture("api_versions_error_not_v0", "captures/faults/api-versions-refused.pcap.zst"),
    Example::capture("api_versions_failed", "captures/protocol/software-version.pcap"),
    Example::capture("api_versions_unsupported", "captures/protocol/ok-resp-apiversions-refusal-not-v0.pcap"),
    Example::capture("client_blocks_upgrade", "captures/versions/old-clients-3.9.pcap"),
    Example::capture("expected_error", "captures/faults/clients-rejected-changes.pcap"),
    Example::capture("feature_too_low", "captures/faults/group-version-too-low.pcap.zst"),
    Example::capture("irreversible_error", "captures/faults/clients-deleted-offset.pcap"),
    Example::capture("lock_expired", "captures/faults/clients-late-acknowledgement.pcap"),
    Example::capture("no_partition_leader", "captures/faults/clients-broker-hangs.pcap"),
    Example::capture("not_enough_replicas", "captures/faults/clients-too-few-replicas.pcap"),
    Example::capture("offset_out_of_range", "captures/faults/clients-deleted-offset.pcap"),
    Example::capture("producer_fenced", "captures/faults/clients-fenced-producer.pcap"),
    Example::capture("quota_exceeded", "captures/faults/producer-throttled.pcap.zst"),
    Example::capture("records_rejected", "captures/faults/clients-record-without-key.pcap"),
    Example::capture("request_failed", "captures/faults/report-transaction-timeout-too-large.pcap"),
    Example::capture("requests_rejected", "captures/faults/cluster-expired-token.pcap"),
    Example::capture("requests_retried", "captures/faults/clients-too-few-replicas.pcap"),
    Example::capture("retriable_error", "captures/faults/lookalike-offsets-partition-offline.pcap"),
    Example::capture("sasl_expired", "captures/faults/sasl-session-expired.pcap.zst"),
    Example::capture("sasl_failed", "captures/faults/clients-wrong-scram-password.pcap"),
    Example::capture("sasl_mechanism", "captures/faults/problem-wrong-mechanism-3.3.pcap"),
    Example::capture("sasl_not_used", "captures/faults/sasl-on-plaintext-listener.pcap.zst"),
    Example::capture("sasl_token_expired", "captures/faults/cluster-expired-token.pcap"),
    Example::capture("throttled", "captures/faults/producer-throttled.pcap.zst"),
    Example::capture("too_few_brokers", "captures/faults/report-offsets-topic-replicas.pcap"),
    Example::capture("topic_missing", "captures/healthy/healthy-topic-retired.pcap"),
    Example::capture("two_clusters", "captures/faults/report-two-clusters.pcap"),
    Example::capture("wrong_broker", "captures/faults/report-one-address.pcap"),
];
