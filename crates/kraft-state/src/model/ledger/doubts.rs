//! Decides whether attempts without a clear answer are in the log, by the records that consumers fetch and by later offsets.

use std::collections::BTreeMap;
use std::ops::Range;

use kraft_protocol::decode::records::RecordDigest;
use kraft_protocol::util::{ConnectionId, PduId, Timestamp};

use super::batch::{RecordId, SentBatch};
use super::partition::KnownLog;
use super::record::{Fate, SendAttempt, TrackedRecord};
use crate::thresholds::MIN_SUSTAINED_TIME;

/// The number of batches in doubt in one partition. Producers have five in flight on each connection.
const MAX_DOUBTS: usize = 256;
/// The number of fetched records that are kept for one partition.
const MAX_FETCHED: usize = 20_000;
/// The number of ways to fill some offsets that are tried.
const MAX_CHOICES: usize = 4096;

/// The tracked records, by their ids.
type Records = BTreeMap<RecordId, TrackedRecord>;

/// A batch that may or may not be in the log.
#[derive(Clone, Debug)]
pub(crate) struct DoubtedBatch {
    pub(crate) sent: SentBatch,
    pub(crate) records: Box<[RecordId]>,
    /// The end of the acknowledged offsets when it was sent.
    pub(crate) end_before: i64,
    /// The offset at which the leader has appended it, if an error response tells that. A new leader may lack it.
    pub(crate) offset: Option<i64>,
}

impl DoubtedBatch {
    /// The attempt of the first record, if it is still in doubt.
    fn first_attempt<'a>(&self, records: &'a Records) -> Option<&'a SendAttempt> {
        let record = records.get(self.records.first()?)?;
        let mut attempts = record.attempts.iter();
        let attempt = attempts.find(|attempt| attempt.batch.request.pdu == self.sent.request.pdu)?;
        record.is_in_doubt(attempt).then_some(attempt)
    }

    /// Sets the fate of each record, by its index.
    fn decide(&self, records: &mut Records, fate_of: impl Fn(i64) -> Fate) {
        for (index, id) in (0..).zip(&self.records) {
            let record = records.get_mut(id);
            if let Some(attempt) = record.and_then(|record| record.attempt_in(self.sent.request.pdu)) {
                attempt.fate = fate_of(index);
            }
        }
    }
}

/// The batches in doubt in one partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Doubts {
    /// In the order of their requests.
    batches: Vec<DoubtedBatch>,
    /// Whether a batch was left out, so that it may have any of the offsets.
    is_incomplete: bool,
    /// The fetched records whose offsets were not acknowledged.
    fetched: BTreeMap<i64, RecordDigest>,
    /// The latest request that was acknowledged.
    passed_by: Option<PduId>,
    /// The time since which a later request than all batches has been acknowledged.
    passed_at: Option<Timestamp>,
}

impl Doubts {
    /// Adds a batch, or replaces what is known about it.
    pub(crate) fn add(&mut self, batch: DoubtedBatch, records: &Records) {
        self.passed_at = None;
        if self.batches.len() == MAX_DOUBTS && !self.is_incomplete {
            self.batches.retain(|known| known.first_attempt(records).is_some());
        }
        let request = batch.sent.request.pdu;
        match self
            .batches
            .binary_search_by_key(&request, |known| known.sent.request.pdu)
        {
            Ok(index) => self.batches[index] = batch,
            Err(_) if self.batches.len() == MAX_DOUBTS => self.is_incomplete = true,
            Err(index) => self.batches.insert(index, batch),
        }
    }

    pub(crate) fn batches(&self) -> impl Iterator<Item = &SentBatch> {
        self.batches.iter().map(|batch| &batch.sent)
    }

    /// The lowest offset that any of the batches may have.
    pub(crate) fn first_offset(&self) -> i64 {
        self.batches.iter().map(|batch| batch.end_before).min().unwrap_or(0)
    }

    pub(crate) fn add_fetched(&mut self, offset: i64, digest: RecordDigest) {
        if self.has_room_for_fetched() {
            self.fetched.insert(offset, digest);
        }
    }

    pub(crate) fn has_room_for_fetched(&self) -> bool {
        self.fetched.len() < MAX_FETCHED
    }

    /// Applies a truncation of the log at `end`.
    pub(crate) fn truncate(&mut self, end: i64) {
        self.fetched.split_off(&end);
        for batch in &mut self.batches {
            batch.end_before = batch.end_before.min(end);
        }
    }

    /// Applies the acknowledgment of a request. Returns whether it is time to [decide](Self::decide). A broker that was paused
    /// may read an abandoned connection a little later than a new one.
    pub(crate) fn on_acknowledged(&mut self, request: PduId, now: Timestamp) -> bool {
        self.passed_by = self.passed_by.max(Some(request));
        if self.batches.last().is_some_and(|last| last.sent.request.pdu > request) {
            return false;
        }
        now - *self.passed_at.get_or_insert(now) >= MIN_SUSTAINED_TIME
    }

    /// Sets the fates that the offsets of the `log` decide, and returns the offsets that have turned out to be those of the
    /// batches. `may_lack_requests` says that the capture has a gap, in which other records may have been appended.
    pub(crate) fn decide(
        &self,
        log: Option<&KnownLog>,
        may_lack_requests: bool,
        records: &mut Records,
    ) -> Vec<Range<i64>> {
        let is_free = |offsets: &Range<i64>| log.is_none_or(|log| log.offsets.overlap(offsets) == Some(0));
        let mut found: Vec<Range<i64>> = Vec::new();
        let mut open = Vec::new();
        for batch in &self.batches {
            let Some(first) = batch.first_attempt(records) else {
                continue;
            };
            let is_unclaimed = |offset: &i64| {
                let offsets = batch.sent.offsets(*offset);
                is_free(&offsets) && !found.iter().any(|claimed| claimed.contains(offset))
            };
            let confirmed = log.and_then(|log| self.confirmed_offset(batch, log));
            let mut candidates = self.fetched_offsets(batch, first.digest).chain(confirmed);
            if let Some(base_offset) = candidates.find(is_unclaimed) {
                batch.decide(records, |index| Fate::InLog {
                    log: log.map_or(0, |log| log.id),
                    offset: Some(base_offset.saturating_add(index)),
                });
                found.push(batch.sent.offsets(base_offset));
            } else {
                open.push((batch, first.digest.content.is_some()));
            }
        }
        if let (Some(log), false) = (log, self.is_incomplete) {
            self.decide_by_room(open, log, may_lack_requests, &mut found, records);
        }
        found
    }

    fn is_passed(&self, batch: &DoubtedBatch) -> bool {
        self.passed_by > Some(batch.sent.request.pdu)
    }

    /// The offsets at which consumers have got the `first` record of a batch.
    fn fetched_offsets(&self, batch: &DoubtedBatch, first: RecordDigest) -> impl Iterator<Item = i64> {
        let is_same = move |fetched: &RecordDigest| {
            // The broker may have replaced the timestamp. Sizes alone tell nothing.
            let is_restamped = fetched.timestamp.is_none() && first.content.is_some();
            let has_same_time = first.timestamp.is_some() && fetched.timestamp == first.timestamp;
            fetched.content == first.content && fetched.sizes == first.sizes && (has_same_time || is_restamped)
        };
        let later = self.fetched.range(batch.end_before..);
        later
            .filter(move |(_, fetched)| is_same(fetched))
            .map(|(offset, _)| *offset)
    }

    /// The offset in the error response to a batch, if the same leader has gone on to acknowledge later offsets.
    fn confirmed_offset(&self, batch: &DoubtedBatch, log: &KnownLog) -> Option<i64> {
        let takeover = log.takeover.as_ref();
        let has_same_leader = log.last.server == batch.sent.server
            && takeover.is_none_or(|takeover| takeover.request.pdu < batch.sent.request.pdu)
            && log.offsets.missing(&(batch.offset?..log.end()))? <= self.total_count();
        (has_same_leader && self.is_passed(batch) && batch.offset? < log.end()).then_some(batch.offset?)
    }

    fn total_count(&self) -> u64 {
        self.batches.iter().map(|batch| u64::from(batch.sent.count)).sum()
    }

    /// Decides the `open` batches by the number of offsets that no known record has. Each comes with whether its records have
    /// content.
    fn decide_by_room(
        &self,
        mut open: Vec<(&DoubtedBatch, bool)>,
        log: &KnownLog,
        may_lack_requests: bool,
        found: &mut Vec<Range<i64>>,
        records: &mut Records,
    ) -> Option<()> {
        for (batch, _) in open.extract_if(.., |(batch, _)| self.is_displaced(batch, log)) {
            batch.decide(records, |_| Fate::Absent { is_accounted: false });
        }
        let span = open.iter().map(|(batch, _)| batch.end_before).min()?..log.end();
        let is_unknown = |offset: &i64| {
            let is_acknowledged = log.offsets.overlap(&(*offset..offset.saturating_add(1))) != Some(0);
            span.contains(offset) && !is_acknowledged && !found.iter().any(|claimed| claimed.contains(offset))
        };
        let claimed = found.iter().filter(|claimed| span.contains(&claimed.start));
        let claimed: u64 = claimed.map(|claimed| claimed.end.abs_diff(claimed.start)).sum();
        let room = log.offsets.missing(&span)?.saturating_sub(claimed);
        let foreign = self.fetched.keys().filter(|offset| is_unknown(offset)).count() as u64;

        let batches = Vec::from_iter(open.iter().map(|(batch, _)| *batch));
        let is_only_writer = foreign == 0 && !may_lack_requests && log.offsets.is_contiguous_until(span.start);
        let appended = if room == 0 || (room == foreign && open.iter().all(|(_, has_content)| *has_content)) {
            Vec::new()
        } else if is_only_writer {
            only_choice(&batches, room)?
        } else {
            return None;
        };
        for batch in batches {
            if appended.contains(&batch.sent.request.pdu) {
                batch.decide(records, |_| Fate::InLog {
                    log: log.id,
                    offset: None,
                });
            } else if self.is_passed(batch) {
                batch.decide(records, |_| Fate::Absent { is_accounted: true });
            }
        }
        if foreign == 0 {
            found.push(span);
        }
        Some(())
    }

    /// Whether the offsets in the error response to a batch have been given to other records.
    fn is_displaced(&self, batch: &DoubtedBatch, log: &KnownLog) -> bool {
        let taken = batch
            .offset
            .and_then(|offset| log.offsets.overlap(&batch.sent.offsets(offset)));
        taken > Some(0) && self.is_passed(batch)
    }
}

/// The requests of the batches that fill exactly `room` offsets; `None` unless there is just one way. A broker handles the requests
/// of a connection in order, and a truncation takes the last ones, so the log has the first ones of each connection.
fn only_choice(batches: &[&DoubtedBatch], room: u64) -> Option<Vec<PduId>> {
    let mut connections: Vec<ConnectionId> = Vec::from_iter(batches.iter().map(|batch| batch.sent.connection));
    connections.sort_unstable_by_key(|connection| connection.0);
    connections.dedup();

    // Each choice has its number of records, and its requests.
    let mut choices = vec![(0, Vec::new())];
    for connection in connections {
        for (mut count, mut requests) in choices.clone() {
            for batch in batches.iter().filter(|batch| batch.sent.connection == connection) {
                count += u64::from(batch.sent.count);
                if count > room {
                    break;
                }
                requests.push(batch.sent.request.pdu);
                choices.push((count, requests.clone()));
            }
            if choices.len() > MAX_CHOICES {
                return None;
            }
        }
    }
    choices.retain(|(count, _)| *count == room);
    let [(_, requests)] = <[_; 1]>::try_from(choices).ok()?;
    Some(requests)
}
