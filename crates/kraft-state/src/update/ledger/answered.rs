//! Enters a Produce response. [`appended`](super::appended) has the acknowledgments.

use super::appended::{Acknowledged, on_acknowledged};
use super::following::{doubt, enforce_limit, track, update_attempts};
use super::unanswered::{has_unusual_content, leave_unanswered};
use crate::facts::retries::{is_from_non_leader, is_known_duplicate, may_follow_append};
use crate::facts::{Facts, PartitionEntry};
use crate::model::ledger::Ledger;
use crate::model::ledger::in_flight::UnansweredBatch;
use crate::model::ledger::record::{Fate, OVERDUE, ProduceAnswer};
use crate::state::State;

/// Enters the result for each partition.
pub(in crate::update) fn on_produce_response(response: &Facts, state: &mut State) {
    let Some(id) = response.request else { return };
    let mut request = state.ledger.in_flight.remove(id);
    let is_given_up = request.as_ref().is_some_and(|request| request.is_given_up);
    if is_given_up {
        state.partitions.appends.given_up.insert(id);
    }
    let has_errors = response.partitions.iter().any(PartitionEntry::has_error);
    for partition in response.partitions {
        let batch = request.as_mut().and_then(|request| request.take(partition.key()));
        let target = batch.as_ref().map(|batch| batch.sent.target);
        let target = target.or_else(|| partition.target(&state.names));
        let account = target.and_then(|target| state.partitions.producer_accounts.get_mut(&(response.client, target)));
        match (account, &batch) {
            (Some(account), None) => account.lose_count(),
            // A producer that has closed its connection does not learn the result.
            (Some(account), Some(batch)) if !is_given_up && !response.is_too_late => {
                account.add_result(batch.sent.count, partition.has_error());
            }
            _ => {}
        }
        if let Some(batch) = batch.filter(|batch| !batch.records.is_empty()) {
            on_result(batch, partition, response, has_errors, state);
        }
    }
    for batch in request.iter_mut().flat_map(|request| &mut request.batches) {
        leave_unanswered(batch, false, state);
    }
    enforce_limit(state);
}

fn on_result(
    mut batch: UnansweredBatch,
    partition: &PartitionEntry,
    response: &Facts,
    has_errors: bool,
    state: &mut State,
) {
    let answer = ProduceAnswer {
        response: response.pdu_ref(),
        error: partition.error,
        is_read: !response.is_too_late,
        has_errors,
    };
    let base_offset = partition.base_offset();
    if base_offset.is_none() {
        track(&mut batch, state);
    }
    if answer.is_read && !state.ledger.routes.is_empty() {
        update_route(&batch, answer, base_offset, &mut state.ledger);
    }
    match base_offset {
        Some(base_offset) => {
            let is_late =
                response.now - batch.sent.request.time >= OVERDUE && has_unusual_content(&batch, &mut state.ledger);
            let acknowledged = Acknowledged {
                batch,
                base_offset,
                answer,
                // Some libraries send a whole request again if one of its partitions fails.
                may_be_retried: has_errors || !answer.is_read || is_late,
            };
            on_acknowledged(acknowledged, state);
        }
        None => on_error(&batch, answer, partition.offset_despite_error(), &mut state.ledger),
    }
}

fn update_route(batch: &UnansweredBatch, answer: ProduceAnswer, base_offset: Option<i64>, ledger: &mut Ledger) {
    let sent = &batch.sent;
    let Some(route) = ledger.routes.get_mut(&(sent.client, sent.target)) else {
        return;
    };
    if batch.has_new_records {
        route.went_on_with = route.went_on_with.max(Some(sent.request.pdu));
    }
    if is_from_non_leader(answer.error) {
        route.on_redirect();
        return;
    }
    let log = ledger
        .partitions
        .get(&sent.target)
        .and_then(|partition| partition.log.as_ref());
    let is_contiguous = match (log, route.end, base_offset) {
        (_, _, Some(0)) => true,
        (Some(log), Some(end), Some(base_offset)) => log.offsets.missing(&(end..base_offset)) == Some(0),
        _ => false,
    };
    route.on_response(sent, is_contiguous, answer.response.time);
    if let Some(base_offset) = base_offset {
        route.end = Some(sent.offsets(base_offset).end);
    }
}

/// Enters a response without an offset for a tracked batch. `offset` is the one that it has beside its error.
fn on_error(batch: &UnansweredBatch, answer: ProduceAnswer, offset: Option<i64>, ledger: &mut Ledger) {
    // A leader that loses its partition while it waits for the followers has appended the records, and the next one may have them.
    let offset = offset.filter(|offset| !batch.sent.is_acks_1 && Some(*offset) >= batch.end_before);
    let fate = if answer.error == 0 || is_known_duplicate(answer.error) {
        Fate::InLog {
            log: ledger.log_id(batch.sent.target).unwrap_or(0),
            offset: None,
        }
    } else if may_follow_append(answer.error) {
        Fate::Unclear { has_arrived: true }
    } else if is_from_non_leader(answer.error) && offset.is_some() {
        Fate::Unclear { has_arrived: false }
    } else {
        Fate::Absent { is_accounted: false }
    };
    update_attempts(batch, ledger, |attempt| {
        attempt.answer = Some(answer);
        attempt.fate = fate;
        !matches!(fate, Fate::InLog { .. })
    });
    if matches!(fate, Fate::Unclear { .. }) {
        doubt(batch, offset, ledger);
    }
}
