//! Enters the records of a Produce request, and recognizes those that are sent again.

use kraft_protocol::decode::records::{BatchHeader, Decompression, RecordDigest, batch_checksums};
use kraft_protocol::util::{ConnectionId, Endpoint, Name, PduRef};
use kraft_protocol::views::ProduceRequest;

use super::following::{enforce_limit, track, update_attempts};
use super::unanswered::{stop_following, track_left_behind, track_overdue};
use crate::facts::produce::has_transactional_id;
use crate::facts::{ClientKey, PartitionEntry, TopicPartition};
use crate::model::ledger::Ledger;
use crate::model::ledger::batch::{RecordId, SentBatch, SentRecord, SequenceNumber};
use crate::model::ledger::in_flight::{UnansweredBatch, UnansweredRequest};
use crate::model::ledger::record::{Fate, RetryEvidence, SendAttempt};
use crate::model::ledger::tracked::Likeness;
use crate::state::State;
use crate::thresholds::STALE;

/// A Produce request and its parties.
pub(in crate::update) struct SentRequest<'a> {
    pub(in crate::update) message: ProduceRequest<'a>,
    pub(in crate::update) request: PduRef,
    pub(in crate::update) connection: ConnectionId,
    pub(in crate::update) server: Endpoint,
    pub(in crate::update) client: ClientKey,
    pub(in crate::update) user: Option<Name>,
    /// Whether the broker had already closed the connection.
    pub(in crate::update) is_too_late: bool,
}

/// Enters the `partitions` of a request.
pub(in crate::update) fn on_produce_request(
    request: &SentRequest,
    partitions: &[PartitionEntry],
    mut source: Decompression,
    state: &mut State,
) {
    track_overdue(request.request.time, state);
    let mut batches = Vec::with_capacity(partitions.len());
    for partition in partitions {
        let Some(target) = partition.target(&state.names) else {
            continue;
        };
        if request.message.acks() == Some(0) {
            count_without_acks(request.client, target, partition.record_count(), state);
        } else {
            batches.push(enter_batch(request, partition, target, &mut source, state));
        }
    }
    if !batches.is_empty() {
        batches.sort_by_key(|batch| batch.key);
        state.ledger.in_flight.insert(UnansweredRequest {
            request: request.request,
            connection: request.connection,
            batches,
            is_given_up: false,
        });
    }
    while let Some(oldest) = state.ledger.in_flight.pop_surplus(request.request.time) {
        stop_following(&oldest, state);
    }
    enforce_limit(state);
}

fn count_without_acks(client: ClientKey, target: TopicPartition, count: u32, state: &mut State) {
    let account = state.partitions.producer_accounts.entry((client, target));
    account.sent += u64::from(count);
    account.lose_count();
    let partition = state.ledger.partitions.entry(target);
    partition.sent += u64::from(count);
    partition.unfollowed += u64::from(count);
}

fn enter_batch(
    request: &SentRequest,
    partition: &PartitionEntry,
    target: TopicPartition,
    source: &mut Decompression,
    state: &mut State,
) -> UnansweredBatch {
    let count = partition.record_count();
    let header = BatchHeader::parse(partition.batches());
    let records = read_records(partition, count, source, &mut state.ledger);
    let sent = SentBatch {
        request: request.request,
        ordinal: match state.ledger.trace {
            Some(_) => state.place_of(request.request.pdu, request.request.frame).ordinal,
            None => 0,
        },
        at: partition.range.at,
        connection: request.connection,
        server: request.server,
        client: request.client,
        user: request.user,
        target,
        count,
        sequence: header.as_ref().and_then(SequenceNumber::of),
        is_acks_1: request.message.acks() == Some(1),
        is_transactional: has_transactional_id(request.message),
        is_opaque: records.is_none(),
    };
    let counts = state.ledger.partitions.entry(target);
    counts.sent += u64::from(count);
    let mut batch = UnansweredBatch {
        sent,
        records: records.unwrap_or_else(|| Box::new([opaque_record(partition, header)])),
        key: partition.key(),
        checksum: batch_checksums(partition.batches()).next(),
        end_before: counts.end(),
        has_new_records: true,
    };

    let account = state.partitions.producer_accounts.entry((sent.client, target));
    account.add_batch(count, batch.records.iter().map(|record| record.digest));
    let has_varied = account.has_varied;
    let previous = account.last_request.replace((sent.request.pdu, sent.connection));
    if let Some((previous, connection)) = previous.filter(|(_, connection)| *connection != sent.connection) {
        track_left_behind(previous, connection, sent.server, state);
    }
    if state.ledger.tracked.awaits_from(&sent) {
        join_retries(&mut batch, has_varied, &mut state.ledger);
        note_unrecognized(&batch, header, &mut state.ledger);
    }
    if request.is_too_late {
        track(&mut batch, state);
        update_attempts(&batch, &mut state.ledger, |attempt| {
            attempt.fate = Fate::Absent { is_accounted: false };
            true
        });
    }
    batch
}

/// The `count` records of a partition; `None` if they cannot be read.
fn read_records(
    partition: &PartitionEntry,
    count: u32,
    source: &mut Decompression,
    ledger: &mut Ledger,
) -> Option<Box<[SentRecord]>> {
    let bytes = partition.batches();
    if count == 0 {
        return Some(Box::default());
    }
    let mut records = Vec::with_capacity(bytes.len().min(count as usize));
    let add = |_, digest| records.push(SentRecord { digest, tracked: None });
    let is_whole = ledger.digester.visit(bytes, source, add) && records.len() == count as usize;
    is_whole.then(|| records.into_boxed_slice())
}

/// Stands for all records of a partition. It only equals that of the same batch.
fn opaque_record(partition: &PartitionEntry, header: Option<BatchHeader>) -> SentRecord {
    let newest = header.and_then(|header| header.max_timestamp());
    let digest = RecordDigest {
        content: None,
        timestamp: newest.and_then(RecordDigest::timestamp_of),
        sizes: [0, partition.size],
    };
    SentRecord { digest, tracked: None }
}

/// An earlier attempt that a record of a new batch seems to repeat.
struct Repetition {
    id: RecordId,
    likeness: Likeness,
    earlier: SendAttempt,
    later: SendAttempt,
}

impl Repetition {
    /// Whether nothing but their content links the attempts, and their producer gives that to different records.
    fn is_ambiguous(&self, ledger: &Ledger) -> bool {
        let Repetition { earlier, later, .. } = self;
        let has_same_sequence = later.is_idempotent_with(earlier) && !earlier.frees_sequence();
        self.likeness == Likeness::Loose
            && !has_same_sequence
            && ledger.window.is_repeated(&later.batch, later.digest.content)
    }

    /// `is_whole` says that the batch has as many repeated records as a retry would have.
    fn evidence(&self, is_whole: bool) -> RetryEvidence {
        let has_clear_answer = self
            .earlier
            .answer
            .is_some_and(|answer| answer.is_read && !answer.has_errors);
        match self.likeness {
            Likeness::Exact if !self.earlier.may_be_unfailed() => RetryEvidence::Certain,
            Likeness::Loose if has_clear_answer || !is_whole => RetryEvidence::Weak,
            _ => RetryEvidence::Content,
        }
    }
}

/// Makes the records of a batch further attempts of the tracked records that they are like.
fn join_retries(batch: &mut UnansweredBatch, has_varied: bool, ledger: &mut Ledger) {
    ledger.window.index_contents();
    let mut found = Vec::new();
    for (index, record) in (0..).zip(&batch.records) {
        found.extend(take_repeated(
            SendAttempt::new(&batch.sent, index, record.digest),
            has_varied,
            ledger,
        ));
    }
    // The next batch may begin in the millisecond in which a failed one ends, and have records of the same size.
    let is_whole = |first: &Repetition| found.len() >= batch.records.len().min(first.earlier.batch.count as usize);
    let is_whole = found.first().is_some_and(is_whole);
    // A producer that gives up waiting sends its batch again, and not single records of it.
    let has_only_repetitions = found.len() == batch.records.len();
    for repetition in found {
        let Repetition { id, earlier, later, .. } = repetition;
        let is_exact = repetition.likeness == Likeness::Exact;
        if (later.digest.content.is_none() && !is_whole) || repetition.is_ambiguous(ledger) {
            ledger.tracked.add_lookalike(id);
            continue;
        }
        if earlier.may_be_unfailed() && !(has_only_repetitions || (is_exact && is_whole)) {
            ledger.tracked.await_retry(id);
            continue;
        }
        if is_exact && earlier.batch.target == later.batch.target && !earlier.may_be_unfailed() {
            ledger.keep_timestamps.insert(later.batch.client, ());
        }
        if is_exact && earlier.answer.is_none() && earlier.batch.connection != later.batch.connection {
            ledger.in_flight.give_up(earlier.batch.request.pdu);
        }
        ledger.tracked.add_attempt(id, later, repetition.evidence(is_whole));
        batch.records[later.index as usize].tracked = Some(id);
    }
    let new = batch.untracked_count();
    batch.has_new_records = new > 0;
    ledger.count_as_resent(batch.sent.target, u64::from(batch.sent.count) - new);
}

/// Finds the awaited record that an attempt repeats, and stops awaiting it.
fn take_repeated(later: SendAttempt, has_varied: bool, ledger: &mut Ledger) -> Option<Repetition> {
    for likeness in [Likeness::Exact, Likeness::Loose] {
        while let Some((id, record)) = ledger.tracked.first_like(&later, likeness) {
            let repetition = Repetition {
                id,
                likeness,
                earlier: *record.last(),
                later,
            };
            ledger.tracked.stop_awaiting(id);
            if !repetition.earlier.may_be_unfailed() || is_impatient_retry(&repetition, has_varied, ledger) {
                return Some(repetition);
            }
        }
    }
    None
}

/// Whether a record is a retry of one that is only overdue, or that was acknowledged late or beside errors for other partitions.
/// Its producer may just as well have been content with that, so equal content must be unusual for it.
fn is_impatient_retry(repetition: &Repetition, has_varied: bool, ledger: &Ledger) -> bool {
    let Repetition { earlier, later, .. } = repetition;
    let sent = &later.batch;
    if earlier
        .answer
        .is_some_and(|answer| sent.request.time - answer.response.time > STALE)
    {
        return false;
    }
    if later.digest.content.is_none() {
        return earlier.batch.connection != sent.connection && earlier.batch.target == sent.target;
    }
    let is_alike = match repetition.likeness {
        Likeness::Exact => earlier.batch.target == sent.target,
        Likeness::Loose => has_varied && ledger.keep_timestamps.get(&sent.client).is_none(),
    };
    is_alike && !ledger.window.is_repeated(sent, later.digest.content)
}

/// Notes the records of a batch that may be retries, although they were not recognized as such.
fn note_unrecognized(batch: &UnansweredBatch, header: Option<BatchHeader>, ledger: &mut Ledger) {
    let sent = &batch.sent;
    let request = sent.request.pdu;
    let new = batch.records.iter().filter(|record| record.tracked.is_none());
    for record in new.clone().filter(|record| record.digest.content.is_none()) {
        let key = (sent.client, sent.target.topic, record.digest.sizes);
        if let Some(last) = ledger.lookalikes.get_mut(&key) {
            *last = request;
        }
    }
    let (Some(route), true) = (
        ledger.routes.get_mut(&(sent.client, sent.target)),
        batch.has_new_records,
    ) else {
        return;
    };
    let mut oldest = new.map(|record| record.digest.timestamp).min().flatten();
    if sent.is_opaque {
        route.last_opaque = Some(request);
        oldest = header.and_then(|header| RecordDigest::timestamp_of(header.base_timestamp()?));
    }
    if oldest <= route.newest_tracked {
        route.went_back_with = Some(request);
    }
}
