//! What lasts as long as the open file. Most of it has no pointer of epan, so that the thread that reads ahead can have it.

pub(super) mod exports;
pub(super) mod flows;
pub(super) mod frames;
pub(super) mod late_fields;
mod object_list;
pub(super) mod plugin;
pub(super) mod record_printer;
pub(super) mod reordering;
mod request_frames;
pub(super) mod session;
pub(super) mod start;
pub(super) mod tracking;
pub(super) mod warnings;
