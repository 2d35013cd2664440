//! The time for which a request has waited for its response.

use kraft_net::Exchange;
use kraft_protocol::util::{PduRef, TimeDelta, Timestamp};
use kraft_state::facts::RequestInfo;
use kraft_state::{Connection, PendingRequest, SlowRequests, State};

/// Whether the wait of a request is judged. The broker and the quorum have their own symptoms for the control
/// plane, but heartbeats may time out without any of them.
pub(super) fn is_timed(request: &RequestInfo) -> bool {
    !request.is_controller_request() || matches!(request, RequestInfo::Heartbeat(_))
}

/// The wait of a slow request.
pub(super) struct Wait {
    /// The request.
    pub(super) request: PduRef,
    /// The time since the server could begin with the request, without the long poll that the request allows.
    pub(super) own: TimeDelta,
}

impl Wait {
    /// The wait until `now`. Returns `None` if it is short or intended, or if the capture may lack a part of it.
    pub(super) fn of(
        request: &Exchange<PendingRequest>,
        connection: &Connection,
        now: Timestamp,
        state: &State,
    ) -> Option<Wait> {
        let allowed = connection.fetch.max_wait_of(request.api.0);
        let is_slow = now - request.fact.first_byte_at - allowed >= SlowRequests::THRESHOLD;
        if !is_slow || request.waits_for_group() || !connection.is_complete_since(request.sent_at) {
            return None;
        }
        let sent = state.capture.pdus.pdu_ref(request.request)?;
        if state.capture.clock.is_interrupted_since(sent.frame) {
            return None;
        }
        // A server handles the requests of a connection one by one.
        let previous = connection.latency.accounted_until;
        let started_at = previous.map_or(request.sent_at, |previous| previous.max(request.sent_at));
        Some(Wait {
            request: sent,
            own: now - started_at - allowed,
        })
    }
}
