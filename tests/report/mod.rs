//! Tests the verdict and the tables, on synthetic scenarios and on captures.

mod quorum;
pub mod tables;
pub mod verdict;
