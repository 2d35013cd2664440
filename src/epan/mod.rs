//! The interface to Wireshark's dissection library, epan: registration, the functions that the C shim calls, and
//! painting (showing a tape in Wireshark).
//!
//! The C part consists of `shim.c` (passes PDUs to Rust), `ports.c` (finds Kafka connections), `connections.c` (state
//! of TCP), `tls.c` (failed TLS handshakes), `dns.c` (failed lookups), `topics.c` (passes keys and values to
//! subdissectors), `tables.c` (statistics tables), and `window.c` (the menu *Kafka* and its window).
//!
//! A PDU is processed like this (`shim.c` gives the reasons):
//!
//! ```text
//! epan ──► dissect_tcp ──► tcp_dissect_pdus ──► dissect_pdu ──► kraft_decode   no epan calls, panics are caught
//!                                                        │       └──► kraft_paint    inside the guard, owns no memory
//!                                                        └── throws what was caught, or requests missing bytes
//! ```

#![allow(unsafe_code)]

mod builtin;
mod connections;
mod convert;
mod diagnosis;
mod dissect;
mod frames;
mod paint;
mod plugin;
mod register;
mod registry;
mod stats_tree;
mod sys;
mod tables;
mod tap;
mod window;
