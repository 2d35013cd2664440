//! Tests of the checks in `src/checks/request`.

mod access;
mod coordinator;
mod errors;
mod irreversible;
mod misdirected;
mod quota;
mod records;
mod sasl;
mod topics;
mod unexplained;
mod versions;

use super::pair::Pair;

pub const PAIRS: &[&[Pair]] = &[
    access::PAIRS,
    coordinator::PAIRS,
    irreversible::PAIRS,
    misdirected::PAIRS,
    quota::PAIRS,
    records::PAIRS,
    sasl::PAIRS,
    topics::PAIRS,
    unexplained::PAIRS,
    versions::PAIRS,
];
