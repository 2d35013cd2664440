//! Bindings to epan and to the C files, generated from `wrapper.h` for the installed Wireshark.

#![allow(
    non_camel_case_types,
    non_snake_case,
    non_upper_case_globals,
    dead_code,
    unreachable_pub,
    clippy::all,
    clippy::pedantic,
    clippy::undocumented_unsafe_blocks,
    reason = "C's names, generated"
)]

include!(concat!(env!("OUT_DIR"), "/bindings.rs"));
