//! The time for which a request has waited for its response.

use kraft_net::Exchange;
use kraft_protocol::util::{PduRef, TimeDelta, Timestamp};
use kraft_state::facts::RequestInfo;
use kraft_state::{Connection, PendingRequest, SlowRequests, State};

use crate::Location;

/// Whether the wait of a request is judged. The broker and the quorum have their own symptoms for the control
/// plane, but heartbeats may time out without any of them.
pub(super) fn is_timed(request: &RequestInfo) -> bool {
    !request.is_controller_request() || matches!(request, RequestInfo::Heartbeat(_))
}

/// The wait of a slow request.
pub(super) struct Wait {
    /// The request.
    pub(super) request: PduRef,
    /// The time from which the wait counts against the server: after any throttle, and after the long poll that the request
    /// allows.
    pub(super) began: Timestamp,
    /// The time since `began`, without the part in which the server was busy with earlier requests of the connection.
    pub(super) own: TimeDelta,
}

impl Wait {
    /// The request, with the time at which its wait began to count.
    pub(super) fn start(&self) -> Location {
        let mut start = Location::from(self.request);
        start.at.time = start.at.time.max(self.began);
        start
    }

    /// The wait until `now`. Returns `None` if it is short or intended, or if the capture may lack a part of it.
    pub(super) fn of(
        request: &Exchange<PendingRequest>,
        connection: &Connection,
        now: Timestamp,
        state: &State,
    ) -> Option<Wait> {
        let allowed = connection.fetch.max_wait_of(request.api.key);
        let began = connection.readable_at(request.fact.first_byte_at) + allowed;
        let is_slow = now - began >= SlowRequests::THRESHOLD;
        if !is_slow || request.waits_for_group() || !connection.is_complete_since(request.sent_at) {
            return None;
        }
        let sent = state.capture.pdus.pdu_ref(request.request)?;
        if state.capture.clock.is_interrupted_since(sent.frame) {
            return None;
        }
        // A server handles the requests of a connection one by one.
        let readable_at = connection.readable_at(request.sent_at);
        let previous = connection.latency.accounted_until;
        let started_at = previous.map_or(readable_at, |previous| previous.max(readable_at));
        Some(Wait {
            request: sent,
            began,
            own: now - started_at - allowed,
        })
    }
}
