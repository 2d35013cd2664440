//! Dissects the segments of Kafka connections, and shows what is about a whole frame.
//!
//! ```text
//! transport ──► segment.rs ──► TCP finds the PDUs ──► pdu.rs ──► the analysis, the taps, the painter, the subdissectors
//!           └─► queue.rs, if nobody reads the results
//! ```

pub(super) mod bytes;
pub(super) mod connections;
pub(super) mod needs;
mod pdu;
mod postdissector;
pub(super) mod queue;
pub(super) mod segment;
pub(super) mod simple_frames;
mod subdissectors;
mod warnings;

use super::program::protocol;
use super::wrappers::{DissectorFunction, Painting, Turn};

pub(super) fn register() {
    protocol::register_postdissector(DissectorFunction::new(postdissector::dissect_frame));
}

pub(super) fn forget_file(turn: &Turn) {
    connections::forget_file(turn);
    pdu::forget_file(turn);
    postdissector::forget_file(turn);
    simple_frames::forget_file(turn);
    Painting::release_memory(turn);
}
