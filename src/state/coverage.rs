//! What the capture covers, and what of it could not be read.

use crate::bytes::name::Machine;
use crate::bytes::time::Timestamp;

/// The extent of a capture.
#[derive(Clone, Copy, Debug, Default)]
pub struct Coverage {
    /// The time of the first frame, whatever is in it.
    pub start: Timestamp,
    /// The number of frames.
    pub frames: u32,
    /// The number of connections that nobody could decrypt, and the server of the first one.
    pub encrypted: Option<(u64, Machine)>,
}

impl Coverage {
    /// Counts a connection that nobody could decrypt.
    pub fn count_encrypted(&mut self, server: Machine) {
        self.encrypted.get_or_insert((0, server)).0 += 1;
    }
}
