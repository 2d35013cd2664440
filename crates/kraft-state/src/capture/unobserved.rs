//! The connections that are no longer captured, because their file has ended before other files.

use foldhash::HashMap;
use kraft_protocol::util::{ConnectionId, FrameRef, Name, Timestamp};

use crate::connection::Connection;
use crate::state::State;
use crate::thresholds::{MAX_NORMAL_WAIT, SAME_EVENT, STALE};

/// The frames at which the capture of some connections has ended.
#[derive(Debug, Default)]
pub(crate) struct Unobserved {
    /// By the index of the TCP stream.
    streams: HashMap<u32, FrameRef>,
    /// For each host, the earliest end among the connections that it has opened and was still using.
    hosts: HashMap<Name, Timestamp>,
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

    /// The time up to which the capture would show the packets of a connection.
    pub fn observed_until(&self, connection: &Connection) -> Timestamp {
        let stream = connection.transport.stream;
        let end = stream.and_then(|stream| self.capture.unobserved.streams.get(&stream));
        end.map_or(self.now, |end| end.time.min(self.now))
    }

    /// Whether too much of the time after `since` lies beyond the end of the capture of a host's connections to tell
    /// that it was silent. Captures never end at quite the same time, so a short rest does not matter.
    pub(super) fn is_mostly_unobserved(&self, host: Name, since: Timestamp) -> bool {
        let Some(&end) = self.capture.unobserved.hosts.get(&host) else {
            return false;
        };
        let observed = end - since;
        observed < MAX_NORMAL_WAIT && self.now - end > observed.max(SAME_EVENT)
    }
}
