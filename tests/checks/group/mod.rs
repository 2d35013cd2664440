//! Tests of the checks in `src/checks/group`.

mod idle;
mod leaving;
mod rebalances;
mod silent;
mod unassigned;

use super::pair::Pair;

pub const PAIRS: &[&[Pair]] = &[idle::PAIRS, leaving::PAIRS];
