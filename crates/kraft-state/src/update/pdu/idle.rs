//! Recognizes idle exchanges: heartbeats that succeed and change nothing, and fetches that return nothing.
//!
//! People hide these, so an exchange is not idle if there is any doubt.

use kraft_protocol::bytes::StructView;
use kraft_protocol::views::{AnyMessage, Body, fetch_response};

use super::DecodedPdu;
use crate::model::connection::{PendingRequest, RoutineRequest};
use crate::state::State;

impl DecodedPdu<'_> {
    /// Notes in `pending` whether a request may be idle, or records that a response is.
    pub(super) fn record_idleness(&self, pending: &mut PendingRequest, state: &mut State) {
        if !pending.is_complete {
            return;
        }
        let Some(body) = &self.body else { return };
        if self.is_request() {
            pending.routine = routine_request(body.view);
            return;
        }
        let Some(exchange) = &self.new_pdu.exchange else { return };
        let mut is_idle = exchange
            .fact
            .routine
            .is_some_and(|request| has_no_news(body.view, request));

        // The heartbeat that unfences a broker looks like any other. It follows one that was fenced, a registration, or a timeout.
        if matches!(
            Body::new(body.view),
            Body::BrokerHeartbeatResponse(_) | Body::BrokerRegistrationResponse(_)
        ) {
            let now = self.pdu.frame.time;
            let timeout = state.assumed_session_timeout();
            let usage = &mut state.connection_mut(self.pdu.connection).usage;
            let previous = std::mem::replace(&mut usage.unfenced_at, is_idle.then_some(now));
            is_idle &= previous.is_some_and(|previous| now - previous < timeout);
        }
        if is_idle {
            state.connections.idle_responses.push(self.new_pdu.id);
        }
    }
}

/// Returns `None` unless the request is a fetch or a heartbeat that changes nothing. In the heartbeats of KIP-848, KIP-932
/// and KIP-1071, a field is null if it has not changed.
fn routine_request(view: StructView) -> Option<RoutineRequest> {
    let is_routine = match Body::new(view) {
        Body::FetchRequest(_) | Body::HeartbeatRequest(_) => true,
        Body::ShareFetchRequest(request) => request
            .topics()
            .flat_map(|topic| topic.partitions())
            .all(|partition| partition.acknowledgement_batches().next().is_none()),
        Body::BrokerHeartbeatRequest(request) => {
            request.want_shut_down() == Some(false)
                && request.offline_log_dirs().next().is_none()
                && request.cordoned_log_dirs().next().is_none()
        }
        Body::ConsumerGroupHeartbeatRequest(request) => {
            request.subscribed_topic_names().declared_len().is_none()
                && request.subscribed_topic_regex().is_none()
                && request.topic_partitions().declared_len().is_none()
        }
        Body::ShareGroupHeartbeatRequest(request) => request.subscribed_topic_names().declared_len().is_none(),
        Body::StreamsGroupHeartbeatRequest(request) => {
            request.active_tasks().declared_len().is_none() && request.shutdown_application() == Some(false)
        }
        _ => false,
    };
    if !is_routine {
        return None;
    }
    match AnyMessage::from(view).member_epoch() {
        // The member joins or leaves.
        Some(..=0) => None,
        member_epoch => Some(RoutineRequest { member_epoch }),
    }
}

/// Whether the response to a routine request gives its client nothing to do.
fn has_no_news(view: StructView, request: RoutineRequest) -> bool {
    if view.has_error_or_throttle() || AnyMessage::from(view).member_epoch() != request.member_epoch {
        return false;
    }
    match Body::new(view) {
        Body::HeartbeatResponse(_) => true,
        Body::FetchResponse(response) => response.responses().flat_map(|topic| topic.partitions()).all(is_empty),
        Body::ShareFetchResponse(response) => response
            .responses()
            .flat_map(|topic| topic.partitions())
            .all(|partition| partition.records().unwrap_or_default().length == 0),
        Body::BrokerHeartbeatResponse(response) => {
            response.is_fenced() == Some(false) && response.is_caught_up() == Some(true)
        }
        Body::ConsumerGroupHeartbeatResponse(response) => response.assignment().is_none(),
        Body::ShareGroupHeartbeatResponse(response) => response.assignment().is_none(),
        Body::StreamsGroupHeartbeatResponse(response) => {
            response.active_tasks().declared_len().is_none() && response.status().next().is_none()
        }
        _ => false,
    }
}

/// Whether a partition has no records, and does not tell its fetcher to truncate, load a snapshot, or use another replica.
fn is_empty(partition: fetch_response::Partition) -> bool {
    partition.records().unwrap_or_default().length == 0
        && partition.diverging_epoch().and_then(|end| end.epoch()) < Some(0)
        && partition.snapshot_id().and_then(|id| id.end_offset()) < Some(0)
        && partition.preferred_read_replica() < Some(0)
}
