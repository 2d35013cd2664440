//! Tests of the state: its limits, and whom its facts belong to.

mod clusters;
mod eviction;
mod idle;
mod roles;
mod topic_names;
mod unrelated;
