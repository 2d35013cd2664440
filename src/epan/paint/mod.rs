//! Shows a tape in Wireshark, as items in the protocol tree, columns and expert items.
//!
//! Items are added through the wrappers of `guard.c`, which catch epan's exceptions. After one, painting goes on without
//! effect, and all new items and buffers are null. Texts are written to one buffer, to avoid allocations.
//!
//! All unsafe functions in this folder have the same safety requirements as [`paint`].

mod aliases;
mod avro;
mod conversation;
mod experts;
mod item;
mod marks;
mod painter;
mod payloads;
mod pdu;
mod subjects;
mod tree;
mod values;

pub(super) use self::experts::paint_connection;
pub(super) use self::marks::paint_marks;
pub(super) use self::pdu::{paint, paint_failure};
