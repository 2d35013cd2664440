//! Tests of the source code itself: its layers, its public API and its style.

mod api;
mod files;
mod layers;
mod style;
