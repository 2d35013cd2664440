//! Tests of the state: its limits, and its clusters.

mod clusters;
mod eviction;
