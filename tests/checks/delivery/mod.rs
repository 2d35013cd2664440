//! Tests of the checks in `src/checks/delivery`.

mod position;
mod producer;
mod reader;
mod recordings;
mod standstill;
mod stuck;
mod transactions;
mod truncation;

use super::pair::Pair;

pub const PAIRS: &[&[Pair]] = &[position::PAIRS];
