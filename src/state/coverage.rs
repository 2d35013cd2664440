//! The extent of a capture, and the parts of it that could not be analyzed.

use crate::state::connection::Connection;
use crate::util::name::Endpoint;
use crate::util::time::Timestamp;

/// The extent of a capture, and counters for everything that could not be analyzed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage {
    /// The time of the first frame, whatever its protocol.
    pub(crate) start: Timestamp,
    /// The number of frames.
    pub(crate) frames: u32,
    /// Whether any request has had a readable header.
    pub(crate) has_requests: bool,
    /// The number of TLS connections that were not decrypted, and the server of the first one.
    pub(crate) encrypted: Option<(u64, Endpoint)>,
    /// The number of requests with an unknown API key or version, and the key and version of the first one.
    pub(crate) unknown_apis: Option<(u64, (i16, i16))>,
    /// The number of batches that exceed the limits of decompression, and the frame of the first one.
    pub(crate) oversized_batches: Option<(u64, u32)>,
    /// The number of messages that are malformed or invalid, perhaps only because earlier bytes are missing, and the frame of the
    /// first one.
    pub(crate) doubtful_messages: Option<(u64, u32)>,
    /// The number of segments that were captured after their acknowledgment, and the frame of the first one.
    pub(crate) late_segments: Option<(u64, u32)>,
    /// The capture defects of the connections that were evicted.
    pub(crate) evicted_defects: CaptureDefects,
    /// The number of connections that were evicted while they were in use, or while a request was in flight.
    pub(crate) evicted_connections: u64,
    /// The number of requests that were evicted before their response could arrive.
    pub(crate) evicted_requests: u64,
    /// The number of messages whose bytes were evicted before reassembly was complete.
    pub(crate) evicted_messages: u64,
}

/// Counts the ways in which the capture is incomplete, over the connections that carry messages.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CaptureDefects {
    /// The number of connections that carry messages.
    pub(crate) connections: u64,
    /// The number of gaps in their TCP streams, and in those of TLS connections.
    pub(crate) gaps: u64,
    /// The number of connections with truncated packets.
    pub(crate) truncated: u64,
    /// The number of connections without TCP headers.
    pub(crate) without_tcp: u64,
    /// The number of connections without TCP headers that have only a part of a message. Nothing reassembles it.
    pub(crate) not_reassembled: u64,
    /// The number of connections of which only one direction was captured.
    pub(crate) one_way: u64,
    /// The number of connections of which both directions were captured.
    pub(crate) two_way: u64,
    /// The number of TLS connections that [`Coverage::encrypted`] does not count because no response was seen, and the
    /// server of the first one.
    pub(crate) unanswered: Option<(u64, Endpoint)>,
}

impl CaptureDefects {
    /// Adds the defects of one connection.
    pub(crate) fn add(&mut self, connection: &Connection) {
        if connection.is_copy() {
            return;
        }
        let gaps = connection.gaps;
        let has_messages = connection.first_request_at.is_some() || connection.has_server_data;
        // The missing packet of a TLS handshake may be its alert.
        if has_messages || connection.tls.has_started() {
            self.gaps += u64::from(gaps.missing());
        }
        let ends_between_messages = connection.flows.iter().all(|flow| flow.is_between_messages());
        if gaps.lacks_tcp && (gaps.holes > 0 || !ends_between_messages) {
            self.not_reassembled += 1;
        }
        if has_messages {
            self.connections += 1;
            if gaps.is_truncated {
                self.truncated += 1;
            }
            if gaps.lacks_tcp {
                self.without_tcp += 1;
            }
            if gaps.lacks_direction() {
                self.one_way += 1;
            }
            if !gaps.is_one_sided() {
                self.two_way += 1;
            }
        }

        if let Some(session) = connection.undecrypted().filter(|session| session.may_hide_messages()) {
            let server = connection.endpoints[session.client.other() as usize];
            count_with_example(&mut self.unanswered, server);
        }
    }

    /// Whether the whole capture has only one direction. Such a capture does not show refused connections either.
    pub(crate) const fn is_one_way(&self) -> bool {
        self.one_way > 0 && self.two_way == 0
    }
}

impl Coverage {
    /// Counts a request whose API key or version is unknown.
    pub(crate) fn count_unknown(&mut self, api: (i16, i16)) {
        count_with_example(&mut self.unknown_apis, api);
    }

    /// Counts the batches of a message that exceed the limits of decompression.
    pub(crate) fn count_oversized_batches(&mut self, count: u32, frame: u32) {
        for _ in 0..count {
            count_with_example(&mut self.oversized_batches, frame);
        }
    }

    /// Counts a message that is malformed or invalid, but whose sender may not be at fault.
    pub(crate) fn count_doubtful_message(&mut self, frame: u32) {
        count_with_example(&mut self.doubtful_messages, frame);
    }

    /// Counts a segment that was captured after its acknowledgment.
    pub(crate) fn count_late_segment(&mut self, frame: u32) {
        count_with_example(&mut self.late_segments, frame);
    }

    /// Counts a TLS connection that was not decrypted.
    pub(crate) fn count_encrypted(&mut self, server: Endpoint) {
        count_with_example(&mut self.encrypted, server);
    }
}

/// Increments a counter that also remembers the first thing that it counted.
pub(crate) fn count_with_example<T>(counter: &mut Option<(u64, T)>, example: T) {
    let (count, _) = counter.get_or_insert((0, example));
    *count += 1;
}
