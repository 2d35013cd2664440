//! The hash by which texts, findings and episodes are told apart.

use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;

/// A hash that is the same in each run, so that the order of a report is, too.
pub fn hash_of(key: impl Hash) -> u64 {
    FixedState::default().hash_one(key)
}
