//! Tests of the checks in `kraft_diagnosis::checks::protocol`.

mod batches;
mod encoding;
mod metadata;
mod order;
mod partitions;
mod recordings;
mod subscription;
mod values;
mod versions;

use super::example::{Example, analysis_of};
use super::pair::Pair;

pub(super) const PAIRS: &[&[Pair]] = &[subscription::PAIRS, versions::PAIRS];

#[rustfmt::skip]
pub(super) const EXAMPLES: &[Example] = &[
    Example::capture("api_not_offered", "captures/protocol/version-too-new.pcap"),
    Example::capture("batches_before_fetch_offset", "captures/protocol/resp-fetch-base-offset-0.pcap"),
    Example::capture("closed_after_violation", "captures/protocol/compact-string-no-plus-one.pcap"),
    Example::scenario("empty_records_produced", || analysis_of(&partitions::produce_without_batch(87))),
    Example::capture("inconsistent_metadata", "captures/protocol/resp-leader-not-listed.pcap"),
    Example::capture("invalid_batch_fetched", "captures/protocol/resp-fetch-base-offset-0.pcap"),
    Example::capture("invalid_batch_produced", "captures/protocol/crc-acks-0.pcap"),
    Example::capture("invalid_value", "captures/protocol/software-version.pcap"),
    Example::capture("malformed_request", "captures/protocol/compact-string-no-plus-one.pcap"),
    Example::capture("malformed_response", "captures/protocol/resp-header-without-tags.pcap"),
    Example::capture("malformed_subscription", "captures/faults/malformed-subscription.pcap.zst"),
    Example::capture("null_records_fetched", "captures/protocol/resp-fetch-null-records.pcap"),
    Example::capture("null_records_produced", "captures/protocol/null-records.pcap"),
    Example::capture("partitions_mismatch", "captures/protocol/resp-fetch-partition-missing.pcap"),
    Example::scenario("request_without_size", || analysis_of(&encoding::request_without_size())),
    Example::scenario("response_without_size", || analysis_of(&encoding::response_without_size())),
    Example::capture("sasl_token_not_empty", "captures/faults/sasl-token-not-empty.pcap.zst"),
    Example::capture("unexpected_response", "captures/protocol/resp-answered-twice.pcap"),
    Example::capture("wrong_request_size", "captures/protocol/size-counts-itself.pcap"),
    Example::capture("wrong_response_size", "captures/protocol/resp-size-too-large.pcap"),
    Example::capture("wrong_sasl_framing", "captures/protocol/sasl-bare-token.pcap"),
];
