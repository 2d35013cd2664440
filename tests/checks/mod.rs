//! Tests of the checks, with a folder for each subject. A rule about a message has pairs of almost identical scenarios,
//! and its finding must occur in only one of each pair.

mod broker;
mod controller;
mod controller_logs;
mod delivery;
mod endpoint;
mod group;
mod latency;
pub mod pair;
mod protocol;
mod quorum;
mod recordings;
mod request;
mod rules;

use pair::Pair;

/// The test cases of all rules and faults.
pub fn pairs() -> impl Iterator<Item = &'static Pair> {
    let subjects = [
        broker::PAIRS,
        delivery::PAIRS,
        endpoint::PAIRS,
        group::PAIRS,
        protocol::PAIRS,
        quorum::PAIRS,
        request::PAIRS,
        &[controller::PAIRS, crate::bytes::fault::PAIRS],
    ];
    subjects.into_iter().flatten().copied().flatten()
}
