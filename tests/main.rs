//! All tests outside `src`, in one program: it is linked once, and tests share the PDUs of each capture.
//!
//! - `decoder` needs neither Wireshark nor clang: `cargo test --no-default-features`
//! - `plugin` runs the plugin in a real tshark.

mod decoder;
#[cfg(feature = "plugin")]
mod plugin;
mod support;
