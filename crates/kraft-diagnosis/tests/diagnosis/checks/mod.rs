//! Tests of the checks, with a folder for each subject. A rule about a message has pairs of almost identical scenarios,
//! and its finding must occur in only one of each pair. Any other rule has an example in which it fires.

mod broker;
mod controller;
mod controller_logs;
mod delivery;
mod endpoint;
pub(crate) mod example;
mod faults;
mod frameworks;
mod grid;
mod group;
mod guesses;
mod joining;
mod latency;
mod operations;
pub(crate) mod pair;
mod protocol;
mod quorum;
mod recordings;
mod remedies;
mod request;
mod rules;
mod settings;

use example::Example;
use pair::Pair;

/// The pairs of all subjects, and those of the faults of the decoder.
pub(crate) fn pairs() -> impl Iterator<Item = &'static Pair> {
    let subjects = [
        broker::PAIRS,
        delivery::PAIRS,
        endpoint::PAIRS,
        group::PAIRS,
        protocol::PAIRS,
        quorum::PAIRS,
        request::PAIRS,
        &[controller::PAIRS, faults::PAIRS],
    ];
    subjects.into_iter().flatten().copied().flatten()
}

/// The examples of all subjects.
pub(crate) fn examples() -> impl Iterator<Item = &'static Example> {
    let subjects = [
        broker::EXAMPLES,
        controller::EXAMPLES,
        delivery::EXAMPLES,
        endpoint::EXAMPLES,
        group::EXAMPLES,
        latency::EXAMPLES,
        protocol::EXAMPLES,
        quorum::EXAMPLES,
        request::EXAMPLES,
    ];
    subjects.into_iter().flatten()
}
