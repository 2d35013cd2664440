//! All tests outside `src`, in one program: it is linked once, and the tests share the PDUs of each capture.
//!
//! The folders mirror those of `src`. Only `epan`, `packaging`, and parts of `cost` and `docs` need Wireshark and clang.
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
mod schema;
mod source;
mod state;
mod summary;
mod support;
