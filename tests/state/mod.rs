//! Tests of the limits of the state.

mod eviction;
