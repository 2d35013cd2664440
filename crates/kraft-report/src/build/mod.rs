//! Makes a report from the diagnosis and the collected data, and changes a finished one. `taps.rs` is the way in.

mod assemble;
pub(crate) mod choices;
pub(crate) mod entries;
pub(crate) mod frame_locator;
mod log_tables;
pub(crate) mod marks;
pub(crate) mod mask;
pub mod not_read;
mod preceding;
pub(crate) mod taps;
pub(crate) mod updates;
