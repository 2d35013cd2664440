//! What the capture covers, and what of it could not be read.

use crate::bytes::name::Machine;
use crate::bytes::time::Timestamp;

/// The extent of a capture.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage {
    /// The time of the first frame, whatever is in it.
    pub(crate) start: Timestamp,
    /// The number of frames.
    pub(crate) frames: u32,
    /// The number of connections that nobody could decrypt, and the server of the first one.
    pub(crate) encrypted: Option<(u64, Machine)>,
    /// The number of connections that had to make room while they were used, or while a request waited.
    pub(crate) lost_connections: u64,
    /// The number of requests that had to make room before their response could come.
    pub(crate) lost_calls: u64,
    /// The number of messages whose bytes had to make room before the last one came.
    pub(crate) lost_messages: u64,
}

impl Coverage {
    /// Counts a connection that nobody could decrypt.
    pub(crate) fn count_encrypted(&mut self, server: Machine) {
        self.encrypted.get_or_insert((0, server)).0 += 1;
    }
}
