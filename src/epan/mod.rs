//! The interface to Wireshark's dissection library, epan: registration, the functions that the C shim calls, and
//! painting (showing a tape in Wireshark).
//!
//! The C part is in the folder `c`. It starts in `register.c`, and `parts.h` says what the other files do.
//! CONTRIBUTING.md lists the places that depend on epan's internals, under "Add a Wireshark version".
//!
//! Errors never cross the boundary between the languages. Each function that C calls catches panics, with
//! `with_plugin` or `catch_panic`. Each function that Rust calls catches epan's exceptions, unless it has none.
//!
//! A PDU is processed like this:
//!
//! ```text
//! epan ──► dissect_tcp ──► tcp_dissect_pdus ──► dissect_pdu ──► kraft_decode   no epan calls
//!                                                        │       └──► kraft_paint ──► proto_tree.rs ──► guard.c ──► epan
//!                                                        └── throws what was caught, or requests missing bytes
//! ```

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
mod rich_text;
mod sys;
mod tables;
mod tap;
mod window;
