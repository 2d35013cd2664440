//! Shows a tape in Wireshark, as items in the protocol tree, columns and expert items.
//!
//! `pdu.rs` has the steps for a message, `tree.rs` walks its fields, and `values.rs` has the item of each type. What the
//! rest of the capture adds comes from an [`AnnotatedPdu`](kraft_analysis::AnnotatedPdu). Only `marks.rs`, which is about
//! whole frames, reads the analysis.

mod aliases;
mod content;
mod datum;
mod datum_budget;
mod experts;
mod generated;
mod marks;
mod packet;
mod painter;
mod payloads;
mod pdu;
mod secrets;
mod tree;
mod values;

pub(super) use self::content::write_transcript;
pub(super) use self::marks::{paint_connection, paint_events, paint_frame, paint_marks};
pub(super) use self::packet::{Needs, Packet};
pub(super) use self::pdu::{paint, paint_failure, paint_remark};
