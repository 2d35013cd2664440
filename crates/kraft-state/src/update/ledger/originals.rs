//! Finds the acknowledged records that a later batch repeats, although nothing had gone wrong with them.
//!
//! A single record only counts as repeated if its content is unusual for its producer. A whole batch that is identical needs no
//! such proof, but only excuses a loss.

use kraft_protocol::util::TimeDelta;

use crate::model::ledger::Ledger;
use crate::model::ledger::batch::{RecordId, SentRecord};
use crate::model::ledger::in_flight::UnansweredBatch;
use crate::model::ledger::record::{Fate, ProduceAnswer, RetryEvidence, SendAttempt};
use crate::state::State;
use crate::thresholds::{MANY_REPEATS, SAME_EVENT};

/// Less than the default of `retry.backoff.ms` with its jitter.
const MIN_RETRY_DELAY: TimeDelta = TimeDelta::from_millis(50);

/// Joins an old batch with an acknowledged one that is identical, however common its content. The kernel may still send the
/// requests of a connection that its producer has long given up.
pub(super) fn join_identical(batch: &mut UnansweredBatch, state: &mut State) -> Option<()> {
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
