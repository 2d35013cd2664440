//! Tests of the verdict and the tables, on synthetic conversations and on captures.

mod quorum;
pub mod tables;
pub mod verdict;
