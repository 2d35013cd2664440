//! Shows a tape in Wireshark, as items in the protocol tree, columns and expert items.
//!
//! Every call of epan may throw an exception, which leaves the function with `longjmp` to the guard in `shim.c`.
//! Therefore, nothing here may own memory across such a call. Texts are written to a buffer that outlives the packet.
//!
//! All unsafe functions in this folder have the same safety requirements as [`paint`].

mod conversation;
mod experts;
mod item;
mod painter;
mod payloads;
mod pdu;
mod subjects;
mod tree;
mod values;

pub(super) use self::experts::paint_connection;
pub(super) use self::pdu::{paint, paint_failure};
