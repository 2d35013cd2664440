//! Tests of the analysis: pairing, copies, snapshots, and what must hold in all its steps.

mod allocations;
mod client_ids;
mod conversation;
mod copies;
mod departed;
mod extreme_values;
mod late_messages;
mod partial_decoding;
mod snapshot;
