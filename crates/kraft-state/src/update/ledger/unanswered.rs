//! Enters the requests whose responses are overdue, or will not come.

use kraft_protocol::util::{ConnectionId, Endpoint, PduId, Timestamp};

use super::following::{doubt, enforce_limit, track, update_attempts};
use crate::model::ledger::Ledger;
use crate::model::ledger::in_flight::{UnansweredBatch, UnansweredRequest};
use crate::model::ledger::record::{Fate, OVERDUE};
use crate::state::State;

/// The number of requests on a connection that a producer may give up at once. Most have five in flight.
const MAX_LEFT_BEHIND: usize = 64;

/// Records that a batch will get no response. `has_arrived` says that the broker has received it.
pub(super) fn leave_unanswered(batch: &mut UnansweredBatch, has_arrived: bool, state: &mut State) {
    if batch.records.is_empty() {
        return;
    }
    track(batch, state);
    update_attempts(batch, &mut state.ledger, |attempt| {
        if attempt.fate == Fate::Pending {
            attempt.fate = Fate::Unclear { has_arrived };
        }
        true
    });
    doubt(batch, None, &mut state.ledger);
}

/// Tracks the requests that have waited so long at `now` that their producers may send the records again.
pub(super) fn track_overdue(now: Timestamp, state: &mut State) {
    while let Some(id) = state.ledger.in_flight.next_overdue(now - OVERDUE) {
        let Some(mut request) = state.ledger.in_flight.remove(id) else {
            continue;
        };
        let connection = state.connection(request.connection);
        if connection.transport.is_one_sided() || connection.is_copy() {
            stop_following(&request, state);
            continue;
        }
        if !connection.is_closed() {
            for batch in &mut request.batches {
                track_overdue_batch(batch, state);
            }
        }
        state.ledger.in_flight.insert(request);
    }
}

/// Tracks the requests on a `connection` if its `last` one for a partition has no response, and the producer now sends that
/// partition to another `broker`. It may know of a close that the capture does not show.
pub(super) fn track_left_behind(last: PduId, connection: ConnectionId, broker: Endpoint, state: &mut State) {
    let connection = state.connection(connection);
    // A client that writes to two clusters gets responses from both.
    let is_silent = !connection.exchanges.has_seen_response() && !connection.transport.is_one_sided();
    let has_moved = |former| former != broker && (is_silent || state.are_peers([former, broker]));
    if !state.ledger.in_flight.contains(last) || connection.is_closed() || !connection.server().is_some_and(has_moved) {
        return;
    }
    for id in Vec::from_iter(connection.exchanges.requests().take(MAX_LEFT_BEHIND)) {
        if let Some(mut request) = state.ledger.in_flight.remove(id) {
            let untracked = request.batches.iter_mut().filter(|batch| batch.untracked_count() > 0);
            for batch in untracked {
                track_overdue_batch(batch, state);
            }
            state.ledger.in_flight.insert(request);
        }
    }
}

/// Whether a retry of a batch could be told from the next records of its producer.
pub(super) fn has_unusual_content(batch: &UnansweredBatch, ledger: &mut Ledger) -> bool {
    ledger.window.index_contents();
    let first = batch.records.first();
    first.is_some_and(|first| !ledger.window.is_repeated(&batch.sent, first.digest.content))
}

fn track_overdue_batch(batch: &mut UnansweredBatch, state: &mut State) {
    if has_unusual_content(batch, &mut state.ledger) {
        track(batch, state);
        update_attempts(batch, &mut state.ledger, |_| true);
        doubt(batch, None, &mut state.ledger);
    }
}

/// Counts the untracked records of a request whose response will not be seen.
pub(super) fn stop_following(request: &UnansweredRequest, state: &mut State) {
    let is_copy = state.connection(request.connection).is_copy();
    for batch in &request.batches {
        if is_copy {
            state.ledger.count_as_resent(batch.sent.target, batch.untracked_count());
        } else if let Some(partition) = state.ledger.partitions.peek_mut(&batch.sent.target) {
            partition.unfollowed += batch.untracked_count();
        }
    }
}

impl State {
    /// Enters into the ledger that a connection was closed.
    pub fn record_unanswered_records(&mut self, id: ConnectionId) {
        let connection = self.connection(id);
        if self.ledger.in_flight.is_empty() || connection.is_copy() || connection.transport.is_one_sided() {
            return;
        }
        let has_arrived = connection.is_closed_after_requests();
        for request in Vec::from_iter(connection.exchanges.requests()) {
            let Some(mut request) = self.ledger.in_flight.remove(request) else {
                continue;
            };
            for batch in &mut request.batches {
                leave_unanswered(batch, has_arrived, self);
            }
            self.ledger.in_flight.insert(request);
        }
        enforce_limit(self);
    }
}
