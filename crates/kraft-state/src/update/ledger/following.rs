//! Begins and ends the tracking of records.

use foldhash::HashSet;

use super::originals::{join_identical, join_originals};
use crate::facts::ClientKey;
use crate::model::ledger::Ledger;
use crate::model::ledger::batch::RecordId;
use crate::model::ledger::doubts::DoubtedBatch;
use crate::model::ledger::in_flight::UnansweredBatch;
use crate::model::ledger::record::{Fate, SendAttempt};
use crate::model::ledger::route::ProducerRoute;
use crate::model::ledger::trace::RecordOutcome;
use crate::model::ledger::window::AppendedBatch;
use crate::state::State;
use crate::thresholds::WINDOW;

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
