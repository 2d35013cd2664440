//! Tests of the checks in `src/checks/endpoint`.

mod addresses;
mod churn;
mod closed;
mod connect;
mod encrypted;
mod foreign;
mod path;
mod tls;
mod unanswered;

use super::pair::Pair;

pub const PAIRS: &[&[Pair]] = &[addresses::PAIRS, foreign::PAIRS];
