//! All tests outside `src`, in one program: it is linked once, and tests share the PDUs of each capture.
//!
//! - `decoder` and `offline` need neither Wireshark nor clang: `cargo test --no-default-features`
//! - `plugin` runs the plugin in a real tshark.

mod decoder;
mod offline;
#[cfg(feature = "plugin")]
mod plugin;
mod support;
