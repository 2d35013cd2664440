//! All tests outside `src`, in one program: it is linked once, and the tests share the PDUs of each capture.
//!
//! Only `plugin` and parts of `cost` need Wireshark and clang. `cargo test --no-default-features --features cli` runs the rest.

mod cost;
mod decoder;
mod offline;
#[cfg(feature = "plugin")]
mod plugin;
mod report;
mod rules;
mod source;
mod support;
