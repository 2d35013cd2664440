//! The integration tests of the root package, in one program: it is linked once, and the tests share the PDUs of each capture.
//!
//! The folders are named for the code that they test. Only `epan`, `packaging`, and parts of `cost` and `docs` need Wireshark and clang.
//! `cargo test --no-default-features --features cli` runs the rest.

mod analysis;
mod bin;
mod bytes;
mod checks;
mod cost;
mod decode;
mod diagnosis;
mod docs;
#[cfg(feature = "plugin")]
mod epan;
mod export;
mod net;
mod offline;
#[cfg(feature = "plugin")]
mod packaging;
mod report;
mod source;
mod state;
mod summary;
mod support;
