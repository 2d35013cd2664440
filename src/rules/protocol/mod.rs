//! The checks whether Kafka, or its Java client, accepts a message.
//!
//! A violation is a problem at its first occurrence, so a check must be certain. Deviations that real peers tolerate are
//! only notes of the decoder. Each file names the classes of Kafka that have its checks.

pub(crate) mod batches;
pub(crate) mod closing;
pub(crate) mod context;
pub(crate) mod encoding;
pub(crate) mod metadata;
pub(crate) mod order;
pub(crate) mod partitions;
pub(crate) mod values;
pub(crate) mod versions;

use crate::findings::rule::Rule;

/// The rules for violations in messages. Those of events are in [`EVENT_RULES`](super::EVENT_RULES).
pub static VIOLATIONS: &[&Rule] = &[
    &encoding::MALFORMED_REQUEST,
    &encoding::MALFORMED_RESPONSE,
    &encoding::SASL_FRAMING,
    &encoding::UNSIZED_REQUEST,
    &encoding::UNSIZED_RESPONSE,
    &versions::NOT_OFFERED,
    &batches::PRODUCED,
    &batches::FETCHED,
    &values::INVALID_VALUE,
    &order::UNEXPECTED,
    &partitions::NULL_PRODUCED,
    &partitions::EMPTY_PRODUCED,
    &partitions::NULL_FETCHED,
    &partitions::MISMATCH,
    &partitions::BEFORE_FETCH_OFFSET,
    &metadata::INCONSISTENT,
];
