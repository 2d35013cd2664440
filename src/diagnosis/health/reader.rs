//! A reader works in a partition if its position is at the end or advances, and if it gets each record once.
//!
//! Within a fetch session, both sides only repeat what has changed (KIP-227). In a capture that begins in the middle, a
//! quiet partition is therefore invisible, and one that is stuck only shows a growing end.

use smallvec::SmallVec;

use super::ranges::OffsetRanges;
use super::{MarksAtEnd, SeenMessage, before_it_was_named};
use crate::decode::records::batch_headers;
use crate::diagnosis::component::{Component, ReaderId};
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::fetch::{self, AcquiredRecords, FetchPartition, FetchedPartition, PartitionKey};
use crate::state::State;
use crate::state::occurrences::{Occurrences, RepeatedOffset};
use crate::thresholds::{LATE_RESPONSE, MANY_DELIVERIES, PATIENCE, REPEATED, STALE};
use crate::util::bounded::BoundedMap;
use crate::util::name::Endpoint;
use crate::util::pdu::{ConnectionId, PduRef};

/// The maximum number of pairs of a reader and a partition that have an account.
const MAX_ACCOUNTS: usize = 10_000;
/// The maximum number of open transactions whose records are counted in one account.
const MAX_TRANSACTIONS: usize = 16;

/// The last response for a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor {
    /// The connection.
    pub(crate) connection: ConnectionId,
    /// The server.
    pub(crate) server: Endpoint,
    /// The key of the partition on that connection.
    pub(crate) key: PartitionKey,
    /// The fetch offset, or `None` if it was sent before the capture began.
    pub(crate) position: Option<i64>,
    /// The offset after the delivered records, or `None` if it is unknown.
    pub(crate) next_offset: Option<i64>,
    /// The high watermark. `None` if the partition had an error, after which the reader may go on at a broker outside the
    /// capture.
    pub(crate) end_offset: Option<i64>,
}

impl Cursor {
    const fn has_error(&self) -> bool {
        self.end_offset.is_none()
    }
}

/// The numbers of records that a reader has fetched from one partition.
#[derive(Clone, Debug)]
pub(crate) struct ReaderAccount {
    /// The records in all responses. Each delivery counts. `None` if the capture lacks a part of the responses.
    pub(crate) delivered: Option<u64>,
    /// The records that had been delivered before. `None` if earlier deliveries had to be forgotten.
    pub(crate) delivered_again: Option<u64>,
    /// The offsets that the reader has jumped over.
    pub(crate) skipped: u64,
    /// The delivered records whose transaction was then aborted. `None` if too many transactions were open.
    pub(crate) aborted: Option<u64>,
    /// The last response.
    pub(crate) last_response: PduRef,
    /// The number of offsets that were delivered [`MANY_DELIVERIES`] times, and the last one of them.
    redelivered: Option<(u64, i64)>,
    offsets: OffsetRanges,
    /// The producer id of each open transaction, and the number of its records that were delivered.
    transactions: SmallVec<[(i64, u64); 1]>,
    /// The last response, unless the capture lacks a part of it.
    pub(crate) cursor: Option<Cursor>,
}

/// A reader, and the partition that it reads.
type AccountKey = (ReaderId, TopicPartition);

/// The accounts of all readers.
#[derive(Debug, Default)]
pub(crate) struct Readers {
    /// By reader and partition. After an eviction, an account may lack its beginning.
    pub(crate) accounts: BoundedMap<AccountKey, ReaderAccount, MAX_ACCOUNTS>,
}

impl Readers {
    /// Processes the partitions in a Fetch response to a consumer or a follower.
    pub(super) fn on_fetch_response(&mut self, response: &SeenMessage, marks: &mut Marks, state: &State) {
        let replica = state.connection(response.connection).fetch_config.replica_id;
        let reader = replica.map_or(ReaderId::Consumer(response.client), ReaderId::Replica);
        for partition in fetch::partitions(response.kind.id, response.view) {
            let Some(by_id) = partition.target(&state.names) else {
                continue;
            };
            let target = state.inferred_topics.resolve(by_id);
            let former = before_it_was_named(target, state).unwrap_or(by_id);
            self.move_account((reader, former), (reader, target), marks);
            let account = self
                .accounts
                .get_or_insert_with((reader, target), || ReaderAccount::new(response.at));
            account.on_partition(reader, target, partition, response, marks, state);
        }
    }

    /// Processes a ShareFetch response. The broker counts the deliveries itself (KIP-932).
    pub(super) fn on_share_fetch_response(&mut self, response: &SeenMessage, marks: &mut Marks, state: &State) {
        let group = state.clients.get(response.client).and_then(|client| client.group());
        let reader = group.map_or(ReaderId::Consumer(response.client), ReaderId::ShareGroup);
        fetch::for_each_acquired(response.view, &state.names, |acquired| {
            let component = Component::Reader(reader, acquired.target);
            marks.success(component);
            let key = (reader, acquired.target);
            // The group and the name of the topic may have become known since the last response.
            let former = before_it_was_named(acquired.target, state).unwrap_or(acquired.target);
            for former_reader in [ReaderId::Consumer(response.client), reader] {
                self.move_account((former_reader, former), key, marks);
                self.move_account((former_reader, acquired.target), key, marks);
            }
            let account = self
                .accounts
                .get_or_insert_with(key, || ReaderAccount::new(response.at));
            account.last_response = response.at;
            account.count_acquired(&acquired);
            if acquired.delivery_count == i64::from(MANY_DELIVERIES) {
                let failure = account.count_redelivered(acquired.first_offset, acquired.count, response.at);
                marks.failure(component, failure.of_client(response.client), &state.clock);
            }
        });
    }

    /// Moves an account to the better name of its reader or partition. An account that is already there adds it up.
    fn move_account(&mut self, from: AccountKey, to: AccountKey, marks: &mut Marks) {
        if from == to {
            return;
        }
        let Some(moved) = self.accounts.remove(&from) else {
            return;
        };
        let (reader, target) = from;
        marks.working.remove(&Component::Reader(reader, target));
        match self.accounts.get_mut(&to) {
            Some(account) => account.add(&moved),
            None => _ = self.accounts.insert(to, moved),
        }
    }

    /// Whether the last response to a consumer for a partition had an error.
    pub(super) fn has_error(&self, client: ClientKey, target: TopicPartition) -> bool {
        let account = self.accounts.get(&(ReaderId::Consumer(client), target));
        account
            .and_then(|account| account.cursor)
            .is_none_or(|cursor| cursor.has_error())
    }
}

/// Adds the consumers that keep going back to the same offset.
pub(super) fn at_end(end: &mut MarksAtEnd) {
    let state = end.state;
    for ((client, target), consumed) in state.consumed.iter() {
        let Some(&RepeatedOffset { offset, occurrences }) = consumed.rewinds.as_deref() else {
            continue;
        };
        if occurrences.duration() >= STALE && is_still_repeated(&occurrences, client, state) {
            let failure = Failure::repeated(Symptom::RefetchLoop { offset }, occurrences)
                .lasting(Persistence::Final)
                .uncertain(occurrences.duration() < PATIENCE);
            end.failure(Component::Reader(ReaderId::Consumer(client), target), failure);
        }
    }
}

/// Whether something still happens at its pace, for as long as a consumer fetches.
pub(super) fn is_still_repeated(seen: &Occurrences<PduRef>, client: ClientKey, state: &State) -> bool {
    let fetches = state.clients.get(client).and_then(|client| client.fetches);
    seen.count >= REPEATED && fetches.is_none_or(|fetches| seen.is_ongoing(fetches.last.time))
}

/// Consumers seek, retry and read uncommitted records on purpose, too.
fn damage(symptom: Symptom, at: PduRef) -> Failure {
    Failure::new(symptom, at)
        .lasting(Persistence::Damage)
        .may_be_intended(true)
}

/// The sum of two counts, which is unknown if either is.
fn sum(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    Some(one?.saturating_add(other?))
}

impl ReaderAccount {
    fn new(first_response: PduRef) -> ReaderAccount {
        ReaderAccount {
            delivered: Some(0),
            delivered_again: Some(0),
            skipped: 0,
            aborted: Some(0),
            last_response: first_response,
            redelivered: None,
            offsets: OffsetRanges::default(),
            transactions: SmallVec::new(),
            cursor: None,
        }
    }

    /// Adds the numbers of another account.
    fn add(&mut self, other: &ReaderAccount) {
        self.delivered = sum(self.delivered, other.delivered);
        self.delivered_again = sum(self.delivered_again, other.delivered_again);
        self.aborted = sum(self.aborted, other.aborted);
        self.skipped = self.skipped.saturating_add(other.skipped);
    }

    /// Counts records that a share group has acquired. Their first delivery may lie outside the capture.
    fn count_acquired(&mut self, acquired: &AcquiredRecords) {
        self.delivered = sum(self.delivered, Some(acquired.count));
        if acquired.delivery_count > 1 {
            self.delivered_again = sum(self.delivered_again, Some(acquired.count));
        }
    }

    fn on_partition(
        &mut self,
        reader: ReaderId,
        target: TopicPartition,
        partition: FetchPartition,
        response: &SeenMessage,
        marks: &mut Marks,
        state: &State,
    ) {
        let component = Component::Reader(reader, target);
        let connection = state.connection(response.connection);
        let first_batch = batch_headers(partition.batches()).next();
        let requested = connection.fetch_offsets.get(&partition.key()).copied();
        let position = requested.or(first_batch.map(|batch| batch.base_offset));
        let is_read_committed = connection.fetch_config.is_read_committed;
        let fetched = partition.to_fetched(position.unwrap_or(-1), is_read_committed, &state.names);

        let previous_response = std::mem::replace(&mut self.last_response, response.at);
        let previous = self.cursor.replace(Cursor {
            connection: response.connection,
            server: response.server,
            key: partition.key(),
            position,
            next_offset: position.and(fetched).map(|fetched| fetched.next_offset),
            end_offset: fetched.map(|_| partition.offset),
        });
        let Some(mut fetched) = fetched else { return };
        fetched.target = target;
        if !response.is_complete || !connection.is_complete() {
            self.cursor = None;
            self.delivered = None;
            self.delivered_again = None;
            self.aborted = None;
            return;
        }

        let previous = previous.filter(|cursor| cursor.connection == response.connection && !cursor.has_error());
        let is_consumer = matches!(reader, ReaderId::Consumer(_));
        // A follower that gets records without moving on cannot append them. For a consumer, that is a refetch loop.
        let has_progress = is_consumer && fetched.next_offset > fetched.fetch_offset;
        let is_standing = previous.is_some_and(|cursor| cursor.position == position) && !has_progress;
        if is_standing && fetched.end_offset > fetched.fetch_offset.max(0) {
            let symptom = Symptom::FetchStalled {
                offset: position,
                end: fetched.end_offset,
            };
            let patience = if is_consumer { PATIENCE } else { STALE };
            marks.failure(
                component,
                Failure::new(symptom, response.at).normal_for(patience),
                &state.clock,
            );
        } else if position.is_some() {
            marks.success(component);
            marks.recovery(component, response.at, &state.clock, |_| true);
        }

        let ReaderId::Consumer(client) = reader else { return };
        let is_continuous = previous.is_some() && response.at.time - previous_response.time <= LATE_RESPONSE;
        let failures = [
            self.count_skipped(&fetched, client, is_continuous, state),
            self.count_delivered(&fetched, is_read_committed),
            self.count_retries(client, target, state),
        ];
        for failure in failures.into_iter().flatten() {
            marks.failure(component, failure, &state.clock);
        }
    }

    /// Counts the offsets between the previous response and this one, unless another member may have read them.
    fn count_skipped(
        &mut self,
        fetched: &FetchedPartition,
        client: ClientKey,
        is_continuous: bool,
        state: &State,
    ) -> Option<Failure> {
        let reached = self
            .offsets
            .end()
            .filter(|reached| is_continuous && *reached < fetched.fetch_offset)?;
        let consumed = state.consumed.get(&(client, fetched.target))?;
        if consumed.resuming.is_some() || consumed.last?.next_offset != reached {
            return None;
        }
        self.skipped = self.skipped.saturating_add(fetched.fetch_offset.abs_diff(reached));
        self.offsets.insert(reached..fetched.fetch_offset);
        Some(damage(
            Symptom::OffsetsSkipped { count: self.skipped },
            self.last_response,
        ))
    }

    /// Counts the batches of a response. Returns a mark if one of them aborts a transaction whose records were delivered.
    fn count_delivered(&mut self, fetched: &FetchedPartition, is_read_committed: bool) -> Option<Failure> {
        let aborted_before = self.aborted;
        for batch in batch_headers(fetched.batches).filter(|batch| batch.next_offset > fetched.fetch_offset) {
            let offsets = batch.base_offset.max(fetched.fetch_offset)..batch.next_offset;
            // Compaction leaves gaps within a batch. Its header does not say how many records lie after an offset.
            let has_gaps = batch.next_offset.abs_diff(batch.base_offset) > batch.record_count().into();
            if has_gaps && batch.base_offset < fetched.fetch_offset {
                self.delivered = None;
            }
            let records = offsets.end.abs_diff(offsets.start).min(batch.record_count().into());
            let again = self.offsets.overlap(&offsets).map(|count| count.min(records));
            if !batch.is_control {
                self.delivered = sum(self.delivered, Some(records));
                self.delivered_again = sum(self.delivered_again, again);
            }
            if !batch.is_transactional || again != Some(0) {
                continue;
            }
            match batch.producer_id() {
                Some(producer) if batch.is_control => self.end_transaction(producer, batch.is_abort_marker()),
                Some(producer) => self.add_to_transaction(producer, records),
                None => {}
            }
        }
        self.offsets.insert(fetched.fetch_offset..fetched.next_offset);

        // With `read_committed`, the client library discards these records.
        if is_read_committed {
            return None;
        }
        let records = self.aborted.filter(|records| Some(*records) > aborted_before)?;
        Some(damage(Symptom::AbortedRecordsDelivered { records }, self.last_response))
    }

    fn add_to_transaction(&mut self, producer: i64, records: u64) {
        if let Some((_, count)) = self.transactions.iter_mut().find(|(id, _)| *id == producer) {
            *count = count.saturating_add(records);
        } else if self.transactions.len() < MAX_TRANSACTIONS {
            self.transactions.push((producer, records));
        } else {
            self.aborted = None;
        }
    }

    fn end_transaction(&mut self, producer: i64, is_aborted: bool) {
        let Some(index) = self.transactions.iter().position(|(id, _)| *id == producer) else {
            return;
        };
        let (_, records) = self.transactions.swap_remove(index);
        if is_aborted {
            self.aborted = self.aborted.map(|count| count.saturating_add(records));
        }
    }

    /// Returns a mark if a consumer has now gone back to the same offset so often that it has had it
    /// [`MANY_DELIVERIES`] times.
    fn count_retries(&mut self, client: ClientKey, target: TopicPartition, state: &State) -> Option<Failure> {
        let rewinds = state.consumed.get(&(client, target))?.rewinds.as_deref()?;
        let is_counted = self.redelivered.is_some_and(|(_, offset)| offset == rewinds.offset);
        if is_counted || rewinds.occurrences.count.saturating_add(1) < MANY_DELIVERIES {
            return None;
        }
        let failure = self.count_redelivered(rewinds.offset, 1, rewinds.occurrences.last);
        Some(failure.since(rewinds.occurrences.first))
    }

    fn count_redelivered(&mut self, offset: i64, offsets: u64, at: PduRef) -> Failure {
        let count = self.redelivered.map_or(0, |(count, _)| count).saturating_add(offsets);
        self.redelivered = Some((count, offset));
        damage(Symptom::Redelivered { offset, count }, at)
    }
}
