//! The connections that are no longer captured, because their file has ended before other files.

use foldhash::HashMap;
use kraft_protocol::util::{ConnectionId, FrameRef, Name, Timestamp};

use crate::state::State;
use crate::thresholds::STALE;

/// The frames at which the capture of some connections has ended.
#[derive(Debug, Default)]
pub(crate) struct Unobserved {
    /// By the index of the TCP stream.
    pub(crate) streams: HashMap<u32, FrameRef>,
    /// For each host, the earliest end among the connections that it has opened and was still using.
    pub(crate) hosts: HashMap<Name, Timestamp>,
}

impl State {
    /// Replaces the connections that are no longer captured. Each comes with the last frame of the files that had it.
    pub fn set_unobserved(&mut self, ends: impl Iterator<Item = (ConnectionId, FrameRef)>) {
        let mut unobserved = Unobserved::default();
        for (id, end) in ends {
            let connection = self.connection(id);
            let (Some(stream), Some(last)) = (connection.transport.stream, self.last_frame_of(connection)) else {
                continue;
            };
            unobserved.streams.insert(stream, end);

            // A client may be about to replace a connection that has just been closed.
            let is_in_use = !connection.is_closed() || end.time - last.time < STALE;
            if is_in_use && !connection.is_copy() {
                let host = connection.endpoints[connection.likely_client() as usize].host;
                let earliest = unobserved.hosts.entry(host).or_insert(end.time);
                *earliest = end.time.min(*earliest);
            }
        }
        self.capture.unobserved = unobserved;
    }
}
