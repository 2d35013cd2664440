//! The tests that start a program, or test the documentation or the source. All others are in the crate that they test.
//!
//! They are one program: it is linked once, and the tests share their runs of tshark. Only `epan`, `packaging`, and parts of
//! `cost`, `docs` and `stored` need Wireshark and clang. `cargo test --no-default-features --features cli` runs the rest.

mod bin;
mod browser;
mod cost;
mod docs;
#[cfg(feature = "plugin")]
mod epan;
mod harness;
#[cfg(feature = "plugin")]
mod packaging;
mod source;
mod stored;
