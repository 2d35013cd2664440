//! Dissects the segments of Kafka connections.
//!
//! ```text
//! transport ──► segment.rs ──► TCP finds the PDUs ──► pdu.rs ──► the analysis, the taps, the painter, the subdissectors
//! ```

pub(super) mod bytes;
pub(super) mod connections;
pub(super) mod needs;
pub(super) mod pdu;
pub(super) mod row;
pub(super) mod segment;
pub(super) mod simple_frames;
pub(super) mod subdissectors;
pub(super) mod warnings;
