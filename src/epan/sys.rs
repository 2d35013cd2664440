//! Bindings to epan and the C shim, generated from `wrapper.h` for the installed Wireshark.

#![expect(
    non_camel_case_types,
    non_upper_case_globals,
    dead_code,
    unreachable_pub,
    clippy::undocumented_unsafe_blocks,
    reason = "C's names, generated"
)]

include!(concat!(env!("OUT_DIR"), "/bindings.rs"));
