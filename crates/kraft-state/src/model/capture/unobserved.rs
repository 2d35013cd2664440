//! The connections that are no longer captured, because their file has ended before other files.

use foldhash::HashMap;
use kraft_protocol::util::{FrameRef, Name, Timestamp};

/// The frames at which the capture of some connections has ended.
#[derive(Debug, Default)]
pub(crate) struct Unobserved {
    /// By the index of the TCP stream.
    pub(crate) streams: HashMap<u32, FrameRef>,
    /// For each host, the earliest end among the connections that it has opened and was still using.
    pub(crate) hosts: HashMap<Name, Timestamp>,
}
