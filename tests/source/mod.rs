//! Tests of the source code itself: its layers, its public API, its boundary to C and its style.

mod api;
mod boundary;
mod files;
mod layers;
mod mirror;
mod slow_tests;
mod style;
