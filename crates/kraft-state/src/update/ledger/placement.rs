//! Compares the offsets that a batch has got with those that were acknowledged before.
//!
//! The order of two responses proves nothing, because they may overtake each other. But no offset is given twice, and records
//! get higher offsets than those that were acknowledged before they were sent.

use kraft_protocol::decode::records::RecordDigest;
use kraft_protocol::util::{PduRef, TimeDelta, Timestamp};

use crate::model::ledger::in_flight::UnansweredBatch;
use crate::model::ledger::partition::KnownLog;
use crate::model::ledger::window::AppendedBatch;
use crate::state::State;
use crate::thresholds::{LONG_AGO, MIN_OUTAGE_TIME, STALE, WINDOW};

/// A broker recognizes the last five batches of a producer, and several producers may count as one client.
const MAX_RETRY_DISTANCE: u32 = 32;
/// Several producers may count as one client, and their responses may overtake each other by less than this.
const MAX_REORDERING: TimeDelta = TimeDelta::from_secs(2);

/// What the offsets of an acknowledged batch mean.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Placement {
    /// No other records have them.
    Free,
    /// They are those of an earlier batch with these records, for which the broker has taken this one.
    Repeated(Vec<RecordDigest>),
    /// They are the first known ones of a log, which may be that of a new topic or of another cluster.
    NewLog,
    /// The log has lost the records that had them, and all later ones.
    Truncating,
    /// They come from a former leader, and the new one gives them to other records.
    Stale,
}

/// A batch, and the response that gives it offsets.
struct OffsetComparison<'a> {
    batch: &'a UnansweredBatch,
    base_offset: i64,
    response: PduRef,
    log: &'a KnownLog,
    state: &'a State,
}

/// Places a batch that a `response` has acknowledged at `base_offset`.
pub(super) fn place(batch: &UnansweredBatch, base_offset: i64, response: PduRef, state: &State) -> Placement {
    let partition = state.ledger.partitions.get(&batch.sent.target);
    let partition = partition.filter(|partition| !partition.has_several_logs);
    let Some(log) = partition.and_then(|partition| partition.log.as_ref()) else {
        return Placement::NewLog;
    };
    let append = OffsetComparison {
        batch,
        base_offset,
        response,
        log,
        state,
    };
    if base_offset >= log.end() {
        return if append.is_stale() {
            Placement::Stale
        } else {
            Placement::Free
        };
    }
    append.place_below_end()
}

impl OffsetComparison<'_> {
    fn place_below_end(&self) -> Placement {
        let sent = &self.batch.sent;
        let holder = self.state.ledger.window.holder_of(self.log.id, self.base_offset);
        if let Some(holder) = holder.filter(|holder| self.repeats(holder)) {
            return Placement::Repeated(holder.records.iter().map(|record| record.digest).collect());
        }
        if self.is_stale() {
            return Placement::Stale;
        }
        let is_taken = holder.is_some() || self.log.offsets.overlap(&sent.offsets(self.base_offset)) > Some(0);
        let is_overtaken = Some(self.base_offset) >= self.batch.end_before;
        if !is_taken && (is_overtaken || self.may_be_idempotent_retry()) {
            return Placement::Free;
        }
        if holder.is_none() && sent.sequence.is_some() && !self.batch.has_new_records {
            return Placement::Repeated(self.batch.records.iter().map(|record| record.digest).collect());
        }
        // Equal records at the same offsets show that the same data is written to a new log.
        if holder.is_some_and(|holder| self.has_records_of(holder)) || !self.is_same_log(holder) {
            return Placement::NewLog;
        }
        Placement::Truncating
    }

    /// Whether the broker has taken the batch for a retry of the `holder` of its offsets, or the capture has it twice.
    fn repeats(&self, holder: &AppendedBatch) -> bool {
        let sent = &self.batch.sent;
        let age = self.response.time - holder.response.time;
        if holder.base_offset != self.base_offset || holder.sent.count != sent.count || age > WINDOW {
            return false;
        }
        if holder.sent.client != sent.client {
            return age < STALE && self.has_records_of(holder);
        }
        let is_recent = self.acknowledged_batches().wrapping_sub(holder.predecessors) <= MAX_RETRY_DISTANCE;
        let has_same_sequence = sent.sequence.is_some() && sent.sequence == holder.sent.sequence;
        is_recent && (self.has_records_of(holder) || (has_same_sequence && !self.may_be_recreated()))
    }

    fn has_records_of(&self, holder: &AppendedBatch) -> bool {
        let skipped = self.base_offset.abs_diff(holder.base_offset) as usize;
        let mut pairs = self.batch.records.iter().zip(holder.records.iter().skip(skipped));
        skipped < holder.records.len() && pairs.all(|(own, held)| own.digest == held.digest)
    }

    /// Whether the first record is known to differ from the one that has its offset in `holder`.
    fn differs_from(&self, holder: &AppendedBatch) -> bool {
        let held = holder
            .records
            .get(self.base_offset.abs_diff(holder.base_offset) as usize);
        let (Some(own), Some(held)) = (self.batch.records.first(), held) else {
            return false;
        };
        let is_readable = !self.batch.sent.is_opaque && !holder.sent.is_opaque;
        let [own, held] = [own.digest, held.digest];
        let has_other_time = own.content.is_none() && own.timestamp != held.timestamp;
        is_readable && (own.content != held.content || own.sizes != held.sizes || has_other_time)
    }

    fn acknowledged_batches(&self) -> u32 {
        let sent = &self.batch.sent;
        let account = self.state.partitions.producer_accounts.get(&(sent.client, sent.target));
        account.map_or(0, |account| account.batches)
    }

    /// Whether the batch may get the offset of an earlier attempt. That may lie before the capture, or in a gap.
    fn may_be_idempotent_retry(&self) -> bool {
        let sent = &self.batch.sent;
        let gap = self.state.last_gap(sent.client.into());
        let is_after_gap = gap.is_some_and(|gap| self.response.time - gap.time <= WINDOW);
        // A producer has up to five batches in flight.
        let is_at_start = self.acknowledged_batches() < 5 && self.log.last.client != sent.client;
        let may_follow_attempt = !self.batch.has_new_records || is_at_start || is_after_gap;
        (sent.sequence.is_some() || sent.is_opaque) && may_follow_attempt
    }

    /// Whether a former leader has acknowledged the batch, because it does not know of its successor yet.
    fn is_stale(&self) -> bool {
        let sent = &self.batch.sent;
        let Some(takeover) = self
            .log
            .takeover
            .as_ref()
            .filter(|takeover| takeover.former == sent.server)
        else {
            return false;
        };
        let is_behind =
            self.base_offset < self.log.end() && self.response.time - takeover.request.time < MIN_OUTAGE_TIME;
        sent.is_acks_1
            && self.base_offset >= takeover.offset
            && (sent.request.pdu < takeover.request.pdu || is_behind)
            && self.state.are_peers([sent.server, self.log.last.server])
    }

    /// The time at which the topic was last known to be the one that has the acknowledged records.
    fn confirmed_at(&self) -> Timestamp {
        let appended_at = self.log.last.response.time;
        let lifetimes = &self.state.partitions.lifetimes;
        lifetimes.same_id_until(self.batch.sent.target.topic, appended_at)
    }

    fn may_be_recreated(&self) -> bool {
        let sent = &self.batch.sent;
        self.state
            .may_be_deleted(sent.target.topic, self.confirmed_at(), sent.server)
    }

    /// Whether the offsets are those of the log that the earlier records were appended to. Another host may have created the topic
    /// again, and another cluster may have a topic with the same name.
    fn is_same_log(&self, holder: Option<&AppendedBatch>) -> bool {
        let sent = &self.batch.sent;
        let last = self.log.last;
        if self.may_be_recreated() {
            return false;
        }
        let replicas = &self.state.partitions.replicas;
        let follows_election = |at: PduRef| replicas.unclean_election_before(sent.target, at.frame).is_some();
        if follows_election(self.response) && !follows_election(last.response) {
            return true;
        }
        let confirmed_at = self.confirmed_at();
        let has_same_id = confirmed_at > last.response.time && self.response.time - confirmed_at < STALE;
        if self.base_offset == 0 && !has_same_id {
            return false;
        }

        let is_soon = self.response.time - confirmed_at < LONG_AGO;
        let former = holder.map_or(last.server, |holder| holder.sent.server);
        let former = if former == sent.server { last.server } else { former };
        if former == sent.server {
            return is_soon && holder.is_some_and(|holder| self.differs_from(holder));
        }
        let is_own = last.client == sent.client && self.response.time - last.response.time >= MAX_REORDERING;
        is_own || (is_soon && holder.is_some() && self.state.are_peers([former, sent.server]))
    }
}
