//! Tests of the checks in `src/checks/quorum`.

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

use super::pair::Pair;

pub const PAIRS: &[&[Pair]] = &[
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
