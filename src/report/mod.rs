//! What is shown of a capture: tables, statistics and dumps.

pub mod dump;
pub mod statistics;
pub mod tables;
