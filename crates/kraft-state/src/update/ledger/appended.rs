//! Enters a batch that a broker has acknowledged, and the records that it displaces.

use kraft_protocol::decode::records::RecordDigest;

use super::following::{remember, track, update_attempts};
use super::originals::{join_originals, track_appended};
use super::placement::{Placement, place};
use crate::facts::TopicPartition;
use crate::model::ledger::in_flight::UnansweredBatch;
use crate::model::ledger::partition::{AcknowledgedAppend, KnownLog, Takeover};
use crate::model::ledger::record::{Fate, ProduceAnswer};
use crate::model::ledger::truncation::{Logs, Truncation};
use crate::model::ledger::window::AppendedBatch;
use crate::model::ledger::{Ledger, PartitionLedgers};
use crate::state::State;

/// A batch with its acknowledgment.
pub(super) struct Acknowledged {
    pub(super) batch: UnansweredBatch,
    pub(super) base_offset: i64,
    pub(super) answer: ProduceAnswer,
    /// Whether the producer may send the records again all the same.
    pub(super) may_be_retried: bool,
}

impl Acknowledged {
    const fn append(&self) -> AcknowledgedAppend {
        let sent = &self.batch.sent;
        AcknowledgedAppend {
            server: sent.server,
            client: sent.client,
            response: self.answer.response,
            is_acks_1: sent.is_acks_1,
        }
    }

    /// Sets the fate of each tracked record, by its index and its offset. A retry is awaited for those that are not in the log.
    fn set_fates(&self, ledger: &mut Ledger, fate_of: impl Fn(usize, i64) -> Fate) {
        update_attempts(&self.batch, ledger, |attempt| {
            attempt.answer = Some(self.answer);
            attempt.fate = fate_of(
                attempt.index as usize,
                self.base_offset.saturating_add(attempt.index.into()),
            );
            self.may_be_retried || !matches!(attempt.fate, Fate::InLog { .. })
        });
    }
}

pub(super) fn on_acknowledged(mut acknowledged: Acknowledged, state: &mut State) {
    let target = acknowledged.batch.sent.target;
    let base_offset = acknowledged.base_offset;
    match place(&acknowledged.batch, base_offset, acknowledged.answer.response, state) {
        Placement::Repeated(held) => return on_repeated(acknowledged, &held, state),
        Placement::Stale => return on_stale(acknowledged, state),
        Placement::Free => join_originals(&mut acknowledged.batch, state),
        Placement::NewLog => state.ledger.begin_log(target, acknowledged.append(), base_offset),
        Placement::Truncating => _ = truncate(&acknowledged, state),
    }
    if acknowledged.may_be_retried {
        track(&mut acknowledged.batch, state);
    }
    let Some(log) = extend_log(&acknowledged, &mut state.ledger) else {
        return;
    };
    acknowledged.set_fates(&mut state.ledger, |_, offset| Fate::InLog {
        log,
        offset: Some(offset),
    });
    decide_doubts(&acknowledged, state);

    let Acknowledged { batch, answer, .. } = acknowledged;
    let account = state.partitions.producer_accounts.entry((batch.sent.client, target));
    let newest = batch.records.iter().map(|record| record.digest.timestamp).max();
    let is_new = batch.records.last().is_some_and(|last| last.tracked.is_none());
    let predecessors = account.add_append(newest.flatten(), log, batch.sent.request.time, is_new);
    let appended = AppendedBatch {
        sent: batch.sent,
        records: batch.records,
        log,
        base_offset,
        response: answer.response,
        predecessors,
    };
    remember(appended, state);
}

/// Adds the offsets of a batch to its log, and returns the id of that.
fn extend_log(acknowledged: &Acknowledged, ledger: &mut Ledger) -> Option<u32> {
    let sent = &acknowledged.batch.sent;
    let offsets = sent.offsets(acknowledged.base_offset);
    let partition = ledger.partitions.get_mut(&sent.target)?;
    let log = partition.log.as_mut()?;
    if offsets.start >= log.end() {
        let former = std::mem::replace(&mut log.last, acknowledged.append()).server;
        if former != sent.server {
            log.takeover = Some(Box::new(Takeover {
                former,
                request: sent.request,
                offset: offsets.start,
            }));
            let truncation = ledger.truncations.peek_mut(&sent.target).and_then(|all| all.last_mut());
            if let Some(truncation) = truncation {
                truncation.record_append(log.last, offsets.start);
                partition.has_several_logs |= truncation.logs == Logs::Two;
            }
        }
    }
    log.offsets.insert(offsets.clone());
    if !sent.is_acks_1 {
        log.raise_watermark(offsets.end);
    } else if log.watermark < Some(offsets.end) {
        log.awaited.get_or_insert((offsets.start, acknowledged.answer.response));
    }
    Some(log.id)
}

/// Decides the batches in doubt in a partition, once its producers have got past them.
fn decide_doubts(acknowledged: &Acknowledged, state: &mut State) {
    let sent = &acknowledged.batch.sent;
    let Some(doubts) = state.ledger.doubts.peek_mut(&sent.target) else {
        return;
    };
    if !doubts.on_acknowledged(sent.request.pdu, acknowledged.answer.response.time) {
        return;
    }
    let Some(doubts) = state.ledger.doubts.remove(&sent.target) else {
        return;
    };
    let may_lack_requests = state.has_gap_since(&doubts);
    let ledger = &mut state.ledger;
    if let Some(log) = log_of(sent.target, &mut ledger.partitions) {
        for offsets in doubts.decide(Some(log), may_lack_requests, &mut ledger.tracked.all) {
            log.offsets.insert(offsets);
        }
    }
}

fn log_of(target: TopicPartition, partitions: &mut PartitionLedgers) -> Option<&mut KnownLog> {
    partitions.peek_mut(&target)?.log.as_mut()
}

/// Enters a batch that was not appended, because the broker has taken it for an earlier one with the `held` records.
fn on_repeated(mut acknowledged: Acknowledged, held: &[RecordDigest], state: &mut State) {
    let batch = &mut acknowledged.batch;
    let sent = batch.sent;
    let is_comparable = !sent.is_opaque && held.len() == batch.records.len();
    let differs = |(own, held): (&RecordDigest, &RecordDigest)| own.content != held.content || own.sizes != held.sizes;
    let digests = Vec::from_iter(batch.records.iter().map(|record| record.digest));
    let is_dropped = |index: usize| is_comparable && differs((&digests[index], &held[index]));

    if (0..digests.len()).any(is_dropped) {
        track(batch, state);
    } else if digests == held || digests.iter().all(|digest| digest.content.is_some()) {
        state.ledger.count_as_resent(sent.target, batch.untracked_count());
    } else if let Some(partition) = state.ledger.partitions.peek_mut(&sent.target) {
        // Without their content, records with new timestamps may be the same or others.
        partition.unfollowed += batch.untracked_count();
    }
    let log = state.ledger.log_id(sent.target).unwrap_or(0);
    acknowledged.set_fates(&mut state.ledger, |index, offset| {
        if is_dropped(index) {
            return Fate::Dropped { offset };
        }
        Fate::InLog {
            log,
            offset: Some(offset),
        }
    });
}

/// Enters a batch that a former leader has acknowledged. It will drop the records when it follows the new one.
fn on_stale(mut acknowledged: Acknowledged, state: &mut State) {
    let sent = acknowledged.batch.sent;
    track(&mut acknowledged.batch, state);
    let ledger = &mut state.ledger;
    let Some(log) = log_of(sent.target, &mut ledger.partitions) else {
        return;
    };
    let from = sent.offsets(acknowledged.base_offset).end;
    let to = log
        .takeover
        .as_ref()
        .map_or(acknowledged.base_offset, |takeover| takeover.offset);
    let truncation = Truncation {
        logs: Logs::One,
        ..Truncation::between(acknowledged.append(), from, log.last, to)
    };
    let index = ledger.add_truncation(sent.target, truncation);
    acknowledged.set_fates(ledger, |_, offset| Fate::Overwritten {
        offset,
        truncation: index,
    });
}

/// Cuts the log at the first offset of a batch, and tracks the records that it loses.
fn truncate(acknowledged: &Acknowledged, state: &mut State) -> Option<()> {
    let sent = &acknowledged.batch.sent;
    let offsets = sent.offsets(acknowledged.base_offset);
    let log = state.ledger.partitions.get(&sent.target)?.log.as_ref()?;
    let mut truncation = Truncation::between(log.last, log.end(), acknowledged.append(), offsets.start);
    if truncation.servers.is_some_and(|servers| state.are_peers(servers)) {
        truncation.logs = Logs::One;
    }

    let ledger = &mut state.ledger;
    let log = log_of(sent.target, &mut ledger.partitions)?;
    truncation.forgotten_records = log.offsets.count_from(offsets.start);
    log.truncate(offsets.start);
    // The responses of the new leader to other producers may have overtaken this one.
    let has_overtaken = |other: &AppendedBatch| {
        other.sent.server == sent.server && other.response.pdu > sent.request.pdu && other.base_offset >= offsets.end
    };
    let mut lost = Vec::new();
    for (number, other, is_kept) in ledger.window.truncate(log.id, offsets.start, has_overtaken) {
        let known = other.end.abs_diff(other.start.max(offsets.start));
        truncation.forgotten_records = truncation.forgotten_records.saturating_sub(known);
        if is_kept {
            log.offsets.insert(other);
        } else {
            lost.push(number);
        }
    }
    if let Some(doubts) = ledger.doubts.peek_mut(&sent.target) {
        doubts.truncate(offsets.start);
    }
    ledger.in_flight.truncate(sent.target, offsets.start);

    let index = ledger.add_truncation(sent.target, truncation);
    for number in lost {
        mark_overwritten(number, offsets.start, index, ledger);
    }
    Some(())
}

/// Tracks the records from offset `end` on in the batch with this number, as lost in a truncation.
fn mark_overwritten(number: u64, end: i64, truncation: u8, ledger: &mut Ledger) -> Option<()> {
    let batch = ledger.window.get(number)?;
    let request = batch.sent.request.pdu;
    let indexes = (0..batch.records.len() as u32).zip(batch.sent.offsets(batch.base_offset));
    for (index, offset) in indexes.filter(|(_, offset)| *offset >= end) {
        let Some(id) = track_appended(number, index, ledger) else {
            continue;
        };
        ledger.tracked.update_attempt(id, request, |attempt| {
            attempt.fate = Fate::Overwritten { offset, truncation };
            true
        });
    }
    Some(())
}
