//! What the capture covers, and what of it could not be read.

use super::connection::Connection;
use crate::bytes::name::Endpoint;
use crate::bytes::time::Timestamp;

/// The extent of a capture.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage {
    /// The time of the first frame, whatever is in it.
    pub(crate) start: Timestamp,
    /// The number of frames.
    pub(crate) frames: u32,
    /// The number of connections that nobody could decrypt, and the server of the first one.
    pub(crate) encrypted: Option<(u64, Endpoint)>,
    /// The number of requests whose API or version is unknown, and those of the first one.
    pub(crate) unknown_apis: Option<(u64, (i16, i16))>,
    /// What the capture lacks of the connections that are forgotten.
    pub(crate) evicted_defects: CaptureDefects,
    /// The number of connections that had to make room while they were used, or while a request waited.
    pub(crate) evicted_connections: u64,
    /// The number of requests that had to make room before their response could come.
    pub(crate) evicted_requests: u64,
    /// The number of messages whose bytes had to make room before the last one came.
    pub(crate) evicted_messages: u64,
}

/// What the capture lacks of connections with messages.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CaptureDefects {
    /// The number of these connections.
    pub(crate) connections: u64,
    /// The number of holes.
    pub(crate) gaps: u64,
    /// The number of connections with packets that are cut.
    pub(crate) truncated: u64,
    /// The number of connections that lack a direction.
    pub(crate) one_way: u64,
    /// The number of connections that have both.
    pub(crate) two_way: u64,
    /// The number of encrypted connections that [`Coverage::encrypted`] lacks because no answer was seen, and the server of the first one.
    pub(crate) unanswered: Option<(u64, Endpoint)>,
}

impl CaptureDefects {
    /// Adds a connection.
    pub(crate) fn add(&mut self, connection: &Connection) {
        if connection.first_request_at.is_some() || connection.has_server_data {
            let gaps = connection.gaps;
            self.connections += 1;
            self.gaps += u64::from(gaps.missing());
            self.truncated += u64::from(gaps.is_truncated);
            self.one_way += u64::from(gaps.lacks_direction());
            self.two_way += u64::from(!gaps.is_one_sided());
        }
        if let Some(exchange) = connection.undecrypted().filter(|exchange| exchange.may_hide_messages()) {
            self.unanswered
                .get_or_insert((0, connection.endpoints[exchange.client.other() as usize]))
                .0 += 1;
        }
    }

    /// Whether the whole capture has one direction only. It then lacks the refusals of connections, too.
    pub(crate) const fn is_one_way(&self) -> bool {
        self.one_way > 0 && self.two_way == 0
    }
}

impl Coverage {
    /// Counts a request whose API or version is unknown.
    pub(crate) fn count_unknown(&mut self, api: (i16, i16)) {
        self.unknown_apis.get_or_insert((0, api)).0 += 1;
    }

    /// Counts a connection that nobody could decrypt.
    pub(crate) fn count_encrypted(&mut self, server: Endpoint) {
        self.encrypted.get_or_insert((0, server)).0 += 1;
    }
}
