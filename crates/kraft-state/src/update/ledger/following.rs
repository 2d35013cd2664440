//! Begins and ends the tracking of records.

use foldhash::HashSet;
use kraft_protocol::util::{ConnectionId, Endpoint, PduId, TimeDelta, Timestamp};

use crate::facts::ClientKey;
use crate::model::ledger::Ledger;
use crate::model::ledger::batch::{RecordId, SentRecord};
use crate::model::ledger::doubts::DoubtedBatch;
use crate::model::ledger::in_flight::{UnansweredBatch, UnansweredRequest};
use crate::model::ledger::record::{Fate, OVERDUE, ProduceAnswer, RetryEvidence, SendAttempt};
use crate::model::ledger::route::ProducerRoute;
use crate::model::ledger::trace::RecordOutcome;
use crate::model::ledger::window::AppendedBatch;
use crate::state::State;
use crate::thresholds::{MANY_REPEATS, SAME_EVENT, WINDOW};

/// Less than the default of `retry.backoff.ms` with its jitter.
const MIN_RETRY_DELAY: TimeDelta = TimeDelta::from_millis(50);

/// The number of requests on a connection that a producer may give up at once. Most have five in flight.
const MAX_LEFT_BEHIND: usize = 64;

/// Tracks all records of a batch, and where their producer goes from now on.
pub(super) fn track(batch: &mut UnansweredBatch, state: &mut State) {
    join_originals(batch, state);
    join_identical(batch, state);
    let ledger = &mut state.ledger;
    let sent = &batch.sent;
    let new_route = || ProducerRoute::new(sent, batch.end_before);
    let route = ledger.routes.get_or_insert_with((sent.client, sent.target), new_route);
    for (index, record) in (0..).zip(&mut batch.records) {
        let digest = record.digest;
        record
            .tracked
            .get_or_insert_with(|| ledger.tracked.insert(SendAttempt::new(sent, index, digest)));
        route.newest_tracked = route.newest_tracked.max(digest.timestamp);
        if digest.content.is_none() {
            ledger.lookalikes.entry((sent.client, sent.target.topic, digest.sizes));
        }
    }
}

/// Joins an old batch with an acknowledged one that is identical, however common its content. The kernel may still send the
/// requests of a connection that its producer has long given up.
fn join_identical(batch: &mut UnansweredBatch, state: &mut State) -> Option<()> {
    let sent = batch.sent;
    let newest = state
        .partitions
        .producer_accounts
        .get(&(sent.client, sent.target))?
        .newest?;
    let is_old = |record: &SentRecord| {
        record.tracked.is_none()
            && record
                .digest
                .timestamp
                .is_some_and(|timestamp| timestamp < newest.timestamp)
    };
    if sent.is_transactional || !batch.records.iter().all(is_old) {
        return None;
    }
    let ledger = &mut state.ledger;
    let number = ledger.window.identical_batch(newest.log, &sent, &batch.records)?;
    for (index, record) in (0..).zip(&mut batch.records) {
        let id = track_appended(number, index, ledger)?;
        let attempt = SendAttempt::new(&sent, index, record.digest);
        ledger.tracked.add_attempt(id, attempt, RetryEvidence::Weak);
        record.tracked = Some(id);
        ledger.count_as_resent(sent.target, sent.weight().into());
    }
    Some(())
}

/// Finds the records of a batch that were acknowledged before, with the same content and the same timestamp, and tracks both as one.
pub(super) fn join_originals(batch: &mut UnansweredBatch, state: &mut State) {
    let sent = batch.sent;
    let account = state.partitions.producer_accounts.get(&(sent.client, sent.target));
    // After an abort, a transaction is sent again on purpose.
    let (Some(newest), false) = (account.and_then(|account| account.newest), sent.is_transactional) else {
        return;
    };
    // The records of one millisecond may fill several batches, and some producers give all records one timestamp.
    let has_passed = sent.request.time - newest.sent_at >= SAME_EVENT && newest.batches < MANY_REPEATS;
    let is_suspect = |record: &SentRecord| {
        let is_old = |timestamp| timestamp < newest.timestamp || (timestamp == newest.timestamp && has_passed);
        record.tracked.is_none() && record.digest.content.is_some() && record.digest.timestamp.is_some_and(is_old)
    };
    if !batch.records.iter().any(is_suspect) || state.ledger.log_id(sent.target) != Some(newest.log) {
        return;
    }

    state.ledger.window.index_contents();
    let mut originals = Vec::new();
    let mut has_new_of_newest_time = false;
    for (index, record) in (0..).zip(&batch.records).filter(|(_, record)| is_suspect(record)) {
        let attempt = SendAttempt::new(&sent, index, record.digest);
        let goes_back = record.digest.timestamp < Some(newest.timestamp);
        let next = batch.records.get(index as usize + 1);
        let is_unique = next.is_none_or(|next| next.digest.content != record.digest.content);
        match find_original(&attempt, goes_back, state) {
            Some(original) if is_unique => originals.push((original, attempt, goes_back)),
            Some(_) => {}
            None => has_new_of_newest_time |= !goes_back,
        }
    }
    // Among new records of that millisecond, one with the content of an earlier one is new, too.
    if has_new_of_newest_time && !originals.iter().any(|(_, _, goes_back)| *goes_back) {
        return;
    }
    let ledger = &mut state.ledger;
    for ((number, index), attempt, _) in originals {
        if let Some(id) = track_appended(number, index, ledger) {
            ledger.tracked.add_attempt(id, attempt, RetryEvidence::Content);
            batch.records[attempt.index as usize].tracked = Some(id);
            ledger.count_as_resent(sent.target, 1);
        }
    }
}

/// The number of the batch and the index of the acknowledged record that an attempt repeats. `goes_back` says that its producer has
/// already sent newer records to the partition.
fn find_original(attempt: &SendAttempt, goes_back: bool, state: &State) -> Option<(u64, u32)> {
    let ledger = &state.ledger;
    let sent = &attempt.batch;
    let latest = ledger.window.latest_with(sent, attempt.digest.content?)?;
    let earlier = ledger.window.get(latest.batch)?;
    let min_delay = match (earlier.sent.target == sent.target, goes_back) {
        (true, true) => MIN_RETRY_DELAY,
        // An application may send one record to all partitions.
        (true, false) | (false, true) => SAME_EVENT,
        (false, false) => return None,
    };
    let is_original = !latest.is_repeated
        && earlier.records[latest.index as usize].digest.timestamp == attempt.digest.timestamp
        && !earlier.sent.is_transactional
        && earlier.response.pdu < sent.request.pdu
        && sent.request.time - earlier.sent.request.time >= min_delay
        && ledger.log_id(earlier.sent.target) == Some(earlier.log)
        && (earlier.sent.server == sent.server || state.are_peers([earlier.sent.server, sent.server]));
    is_original.then_some((latest.batch, latest.index))
}

/// Tracks the record at `index` in the acknowledged batch with this number.
pub(super) fn track_appended(number: u64, index: u32, ledger: &mut Ledger) -> Option<RecordId> {
    let batch = ledger.window.get_mut(number)?;
    let record = &mut batch.records[index as usize];
    let attempt = SendAttempt {
        answer: Some(ProduceAnswer {
            response: batch.response,
            error: 0,
            is_read: true,
            has_errors: false,
        }),
        fate: Fate::InLog {
            log: batch.log,
            offset: Some(batch.base_offset.saturating_add(index.into())),
        },
        ..SendAttempt::new(&batch.sent, index, record.digest)
    };
    let id = *record.tracked.get_or_insert_with(|| ledger.tracked.insert(attempt));
    // The limit may have ended its tracking.
    ledger.tracked.all.contains_key(&id).then_some(id)
}

/// Changes the attempt that each tracked record has in a batch. If `change` returns true, a retry is awaited.
pub(super) fn update_attempts(batch: &UnansweredBatch, ledger: &mut Ledger, change: impl Fn(&mut SendAttempt) -> bool) {
    for id in batch.records.iter().filter_map(|record| record.tracked) {
        ledger.tracked.update_attempt(id, batch.sent.request.pdu, &change);
    }
}

/// Lets later offsets and fetches decide whether a tracked batch is in the log. `offset` is that in its error response.
pub(super) fn doubt(batch: &UnansweredBatch, offset: Option<i64>, ledger: &mut Ledger) {
    let target = batch.sent.target;
    let doubts = ledger.doubts.entry(target);
    let doubted = DoubtedBatch {
        sent: batch.sent,
        records: batch.records.iter().filter_map(|record| record.tracked).collect(),
        end_before: batch.end_before.unwrap_or(0),
        offset,
    };
    doubts.add(doubted, &ledger.tracked.all);
    let fetched_at = batch
        .checksum
        .and_then(|checksum| ledger.fetched_early.get(&(target, checksum)));
    if let Some(base_offset) = fetched_at {
        for (offset, record) in batch.sent.offsets(*base_offset).zip(&batch.records) {
            doubts.add_fetched(offset, record.digest);
        }
    }
}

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

/// Adds an acknowledged batch to the window. A record whose last attempt leaves the window has its final outcome.
pub(super) fn remember(batch: AppendedBatch, state: &mut State) {
    state.ledger.window.push(batch);
    if !state.ledger.tracked.all.is_empty() {
        state.ledger.window.index_contents();
    }
    while let Some(oldest) = state.ledger.window.surplus() {
        let is_settled = |id: &RecordId| {
            let last = state.ledger.tracked.all.get(id).map(|record| record.last());
            last.is_some_and(|last| {
                last.batch.request.pdu == oldest.sent.request.pdu && matches!(last.fate, Fate::InLog { .. })
            })
        };
        let tracked = oldest.records.iter().filter_map(|record| record.tracked);
        for id in Vec::from_iter(tracked.filter(is_settled)) {
            retire(id, state);
        }
        state.ledger.window.drop_oldest();
    }
}

/// Ends the tracking of the oldest records, if there are too many.
pub(super) fn enforce_limit(state: &mut State) {
    while let Some((id, last_message)) = state.ledger.tracked.surplus() {
        if retire(id, state) == Some(RecordOutcome::Unknown) && state.now - last_message.time < WINDOW {
            state.ledger.given_up += 1;
        }
    }
}

/// Ends the tracking of the records of clients that are about to be evicted.
pub(in crate::update) fn retire_clients(clients: &HashSet<ClientKey>, state: &mut State) {
    let records = state.ledger.tracked.all.iter();
    let own = records.filter(|(_, record)| clients.contains(&record.last().batch.client));
    for id in Vec::from_iter(own.map(|(id, _)| *id)) {
        retire(id, state);
    }
    state.ledger.routes.retain(|(client, _), _| !clients.contains(&client));
}

/// Ends the tracking of a record, and returns the outcome with which it is counted.
fn retire(id: RecordId, state: &mut State) -> Option<RecordOutcome> {
    let record = state.ledger.tracked.remove(id)?;
    let settlement = state.settle(&record);
    let outcome = settlement.outcome;
    settlement.add_to(&record, &mut state.ledger.remainders, state.ledger.trace.as_mut());
    Some(outcome)
}
