//! Runs the first pass ahead of epan, from a second handle of the file. ARCHITECTURE.md explains the design.
//!
//! ```text
//! demand.rs      whether this pass can be read ahead, and what is needed of each PDU
//! frame.rs       analyzes a frame, and adds the results to a chunk.rs
//! predictor.rs   reads the frames of a chunk
//! runner.rs      does that on a second thread
//! cursor.rs      follows epan through the chunks, and begins and ends the runs
//! pass.rs        starts and stops all that
//! replay.rs      paints what was recorded
//! ```

mod chunk;
mod cursor;
mod demand;
mod frame;
mod pass;
mod predictor;
mod replay;
mod runner;

pub(super) use self::pass::{advance, is_played, on_dns_message, on_segment, on_unexpected_call, start, stop};
pub(super) use self::replay::{play_frame_end, play_payload};
