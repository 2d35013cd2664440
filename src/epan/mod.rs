//! The interface to Wireshark's dissection library, epan: registration, the functions that the C shim calls, and
//! painting (showing a tape in Wireshark).
//!
//! The C part is in the folder `c`. It starts in `register.c`, and `parts.h` says what the other files do.
//! `docs/development/wireshark-versions.md` lists the places that depend on epan's internals.
//!
//! Errors never cross the boundary between the languages. Each function that C calls catches panics, with
//! `with_plugin`, `with_session` or `catch_panic`. Each function that Rust calls catches epan's exceptions, unless it has none.
//!
//! A PDU is processed like this:
//!
//! ```text
//! epan ──► dissect_tcp ──► tcp_dissect_pdus ──► dissect_pdu ──► kraft_decode   no epan calls
//!                                                        │       └──► kraft_paint ──► proto_tree.rs ──► guard.c ──► epan
//!                                                        └── throws what was caught, or requests missing bytes
//! ```
//!
//! # Pointers from C
//!
//! An entry point that takes a pointer is `unsafe`. What its Safety section requires must hold until it returns. Each
//! pointer must be aligned, and C must not change the strings, bytes and structs of `ffi.h` that it has passed.
//!
//! - A pointer to a struct of `ffi.h` is *readable* if it is not null, the struct is initialized, and each pointer to
//!   bytes in it, or in a struct that it contains, is null or valid for reads: `captured` for `captured_length` bytes,
//!   and `addresses`, `source` and `destination` for `address_length` bytes each.
//! - A pointer to a `kraft_pdu` is *paintable* if it is readable, and its other pointers are those of the dissection
//!   in progress. `tvb` and `pinfo` must not be null, nor `frame_state` for `kraft_paint`. `tree`, `columns` and `json`
//!   may be null.

#![allow(unsafe_code)]

mod aliases;
mod command_line;
mod connections;
mod convert;
mod demand;
mod diagnosis;
mod dissect;
mod exports;
mod frames;
mod grid;
mod late_fields;
mod late_warnings;
mod object_list;
mod objects;
mod option_arguments;
mod paint;
mod panics;
mod plugin;
mod proto_tree;
mod queue;
mod register;
mod registry;
mod reordering;
mod request_frames;
mod rich_text;
mod session;
mod sys;
mod tables;
mod tap;
mod window;
mod worker;
