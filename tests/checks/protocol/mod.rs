//! Tests of the checks in `src/checks/protocol`.

mod batches;
mod encoding;
mod order;
mod partitions;
mod recordings;
mod values;
mod versions;

use super::pair::Pair;

pub const PAIRS: &[&[Pair]] = &[versions::PAIRS];
