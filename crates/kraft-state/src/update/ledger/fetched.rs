//! Enters what Fetch and ListOffsets responses show about produced records: that they are in the log, and that they are visible.

use kraft_protocol::bytes::WorkBudget;
use kraft_protocol::decode::records::{BatchHeader, Decompression, batch_checksums, batch_headers};

use crate::facts::{Facts, PartitionEntry, TopicPartition};
use crate::model::ledger::Ledger;
use crate::model::ledger::visibility::WatermarkSample;
use crate::state::State;

/// Enters the partitions of a Fetch response to which records were sent.
pub(in crate::update) fn on_fetch_response(response: &Facts, state: &mut State) {
    if state.ledger.partitions.is_empty() {
        return;
    }
    let is_follower = state.connection(response.connection).fetch.config.replica_id.is_some();
    let mut source = Decompression {
        kept: None,
        budget: Some(WorkBudget::of_message(response.length as usize)),
    };
    for partition in response.partitions.iter().filter(|partition| !partition.has_error()) {
        let Some(target) = partition.target(&state.names) else {
            continue;
        };
        let Some(known) = state.ledger.partitions.peek_mut(&target) else {
            continue;
        };
        known.has_followers |= is_follower;
        let is_awaited = known.log.as_ref().is_some_and(|log| log.awaited.is_some());
        if !is_follower {
            let end = known.end();
            on_delivered(target, partition, end, &mut source, &mut state.ledger);
        }
        if is_awaited && let Some(sample) = state.watermark_in(response, partition.offset) {
            on_watermark(target, &sample, state);
        }
    }
}

/// Notes the records that a consumer has got, and whose offsets no response has given. `end` is that of the acknowledged ones.
fn on_delivered(
    target: TopicPartition,
    partition: &PartitionEntry,
    end: Option<i64>,
    source: &mut Decompression,
    ledger: &mut Ledger,
) {
    let Some(doubts) = ledger.doubts.peek_mut(&target) else {
        if ledger.in_flight.is_empty() {
            return;
        }
        for batch in batch_headers(partition.batches()).filter(|batch| Some(batch.base_offset) >= end) {
            if let Some(checksum) = batch_checksums(batch.captured).next() {
                ledger.fetched_early.insert((target, checksum), batch.base_offset);
            }
        }
        return;
    };
    let log = ledger.partitions.get(&target).and_then(|known| known.log.as_ref());
    let is_acknowledged = |batch: &BatchHeader| {
        let offsets = batch.base_offset..batch.next_offset;
        log.is_some_and(|log| log.offsets.missing(&offsets) == Some(0))
    };
    let first = doubts.first_offset();
    for batch in batch_headers(partition.batches()) {
        if batch.next_offset > first && !is_acknowledged(&batch) && doubts.has_room_for_fetched() {
            ledger.digester.visit(batch.captured, source, |offset, digest| {
                if let Some(offset) = offset {
                    doubts.add_fetched(offset, digest);
                }
            });
        }
    }
}

/// Enters a high watermark of a partition.
pub(in crate::update) fn on_watermark(target: TopicPartition, sample: &WatermarkSample, state: &mut State) {
    if state.may_have_new_log(target, sample) {
        return;
    }
    let ledger = &mut state.ledger;
    let log = ledger.partitions.peek_mut(&target).and_then(|known| known.log.as_mut());
    let Some(log) = log.filter(|log| log.is_current(sample)) else {
        return;
    };
    if let Some((offset, since)) = log.oldest_invisible(sample, &ledger.window) {
        log.awaited = Some((offset, since));
        if let Some(overdue) = log.overdue(sample, since, ledger.invisible.get(&target)) {
            ledger.invisible.insert(target, overdue);
        }
    }
    log.raise_watermark(sample.offset);
}
