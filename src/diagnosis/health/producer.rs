//! A producer works in a partition if each batch is acknowledged, and is written once.
//!
//! Records are not stored. A batch that is sent again is recognized by the timestamp of its first record, which lies in
//! the range of a batch that was not acknowledged. That also holds if the producer has split the batch.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use super::{MarksAtEnd, SeenMessage, before_it_was_named};
use crate::decode::records::BatchHeader;
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::produce::{self, ProduceResult, SentRecords};
use crate::rules::client::losses;
use crate::schema::error_codes::ClientReaction;
use crate::schema::errors::client_reaction;
use crate::schema::messages::PRODUCE_REQUEST;
use crate::state::State;
use crate::thresholds::{LATE_RESPONSE, SAME_EVENT, WINDOW};
use crate::util::bounded::BoundedMap;
use crate::util::pdu::{ConnectionId, PduId, PduRef};

/// The maximum number of pairs of a producer and a partition that have an account.
const MAX_ACCOUNTS: usize = 10_000;
/// The maximum number of unacknowledged batches in one account. Most producers have up to five in flight.
const MAX_OPEN_BATCHES: usize = 256;

/// The records of one request for one partition, until they are acknowledged or sent again.
#[derive(Clone, Debug)]
struct OpenBatch {
    request: PduRef,
    connection: ConnectionId,
    records: u32,
    /// The timestamps of the records in milliseconds. `None` in message formats 0 and 1.
    timestamps: Option<RangeInclusive<i64>>,
    /// The error code and the response, if the broker has rejected the records.
    rejection: Option<(i64, PduRef)>,
    /// Whether the broker has acknowledged the records, but so late that the producer may have given up.
    is_acknowledged: bool,
}

/// The numbers of records that a producer has sent to one partition.
#[derive(Clone, Debug)]
pub(crate) struct ProducerAccount {
    /// The records in all requests. Each attempt counts.
    pub(crate) sent: u64,
    /// The records in successful responses. `None` if responses could not be matched with their records.
    pub(crate) acknowledged: Option<u64>,
    /// The records in responses with an error. `None` like `acknowledged`.
    pub(crate) failed: Option<u64>,
    /// The records that had been sent before. `None` if earlier attempts had to be forgotten.
    pub(crate) sent_again: Option<u64>,
    /// The last request.
    pub(crate) last_request: PduRef,
    /// The request of the last acknowledged records.
    last_acknowledged: Option<PduId>,
    /// The records that may be in the log twice.
    duplicated: u64,
    open: VecDeque<OpenBatch>,
}

/// The accounts of all producers.
#[derive(Debug, Default)]
pub(crate) struct Producers {
    /// By producer and partition. After an eviction, an account may lack its beginning.
    pub(crate) accounts: BoundedMap<(ClientKey, TopicPartition), ProducerAccount, MAX_ACCOUNTS>,
}

impl Producers {
    /// Counts the records of a Produce request.
    pub(super) fn on_request(&mut self, request: &SeenMessage, marks: &mut Marks, state: &State) {
        let expects_response = produce::expects_response(request.view);
        produce::for_each_sent(request.view, &state.names, |sent| {
            let key = (request.client, sent.target);
            self.rename_account(request.client, sent.target, state);
            let account = self
                .accounts
                .get_or_insert_with(key, || ProducerAccount::new(request.at));
            account.sent += u64::from(sent.records);
            account.last_request = request.at;
            if !expects_response {
                account.acknowledged = None;
                account.failed = None;
                return;
            }
            if let Some(failure) = account.add_batch(&sent, request, state) {
                marks.failure(Component::Producer(request.client, sent.target), failure, &state.clock);
            }
        });
    }

    /// Counts the results in the response to `request`.
    pub(super) fn on_response(&mut self, response: &SeenMessage, request: PduId, marks: &mut Marks, state: &State) {
        let is_closed = state.connection(response.connection).is_closed();
        produce::for_each_result(
            response.view,
            &state.names,
            |ProduceResult { target, error, .. }| {
                if error == 0 {
                    marks.success(Component::Producer(response.client, target));
                }
                self.rename_account(response.client, target, state);
                if let Some(account) = self.accounts.get_mut(&(response.client, target)) {
                    account.add_result(request, error, response.at, is_closed);
                }
            },
        );
    }

    /// Moves an account from the topic id to the name, if that has become known since it was last used.
    fn rename_account(&mut self, client: ClientKey, target: TopicPartition, state: &State) {
        let Some(former) = before_it_was_named(target, state) else {
            return;
        };
        if self.accounts.get(&(client, target)).is_some() {
            return;
        }
        if let Some(account) = self.accounts.remove(&(client, former)) {
            self.accounts.insert((client, target), account);
        }
    }

    /// Adds the records that were rejected for good, if their producer has gone on with later ones, and those that were
    /// deleted at once.
    pub(super) fn at_end(&self, end: &mut MarksAtEnd) {
        for ((client, target), account) in self.accounts.iter() {
            let mut records = 0;
            for batch in &account.open {
                let Some((code, response)) = batch.rejection else {
                    continue;
                };
                let is_fatal = client_reaction(PRODUCE_REQUEST.key, code) == ClientReaction::Fatal;
                if is_fatal && batch.timestamps.is_some() && account.last_acknowledged > Some(response.pdu) {
                    records += u64::from(batch.records);
                    let failure = Failure::new(Symptom::RecordsDropped { records, code }, response);
                    end.failure(
                        Component::Producer(client, target),
                        failure.lasting(Persistence::Damage),
                    );
                }
            }
        }
        for ((client, target), produced) in losses::expired(end.state) {
            let failure = Failure::new(Symptom::RecordsExpired, produced.first_response);
            end.failure(
                Component::Producer(client, target),
                failure.lasting(Persistence::Damage),
            );
        }
    }
}

impl ProducerAccount {
    fn new(first_request: PduRef) -> ProducerAccount {
        ProducerAccount {
            sent: 0,
            acknowledged: Some(0),
            failed: Some(0),
            sent_again: Some(0),
            last_request: first_request,
            last_acknowledged: None,
            duplicated: 0,
            open: VecDeque::new(),
        }
    }

    /// Adds the records of a request. Returns a mark if they may now be in the log twice.
    fn add_batch(&mut self, sent: &SentRecords, request: &SeenMessage, state: &State) -> Option<Failure> {
        let batch = OpenBatch {
            request: request.at,
            connection: request.connection,
            records: sent.records,
            timestamps: sent.first_batch.as_ref().and_then(timestamp_range),
            rejection: None,
            is_acknowledged: false,
        };
        let earlier = self.take_repeated(&batch, state);
        if self.open.len() == MAX_OPEN_BATCHES {
            self.open.pop_front();
            self.sent_again = None;
        }
        self.open.reserve_exact(1);
        self.open.push_back(batch);

        let earlier = earlier?;
        self.sent_again = self.sent_again.map(|count| count + u64::from(earlier.records));
        let has_producer_id = sent.first_batch.and_then(|header| header.producer_id()).is_some();
        let connection = state.connection(earlier.connection);
        let has_arrived = connection.is_closed() && connection.retransmitted_at.is_none() && connection.is_complete();
        if earlier.rejection.is_some() || has_producer_id || !(earlier.is_acknowledged || has_arrived) {
            return None;
        }
        self.duplicated += u64::from(earlier.records);
        let symptom = Symptom::RecordsDuplicated {
            records: self.duplicated,
        };
        // The application may tolerate duplicates.
        let failure = Failure::new(symptom, request.at).since(earlier.request);
        Some(failure.lasting(Persistence::Damage).may_be_intended(true))
    }

    /// Removes the records that `batch` repeats from the open batches. Returns the first of those batches, with the
    /// number of all repeated records.
    fn take_repeated(&mut self, batch: &OpenBatch, state: &State) -> Option<OpenBatch> {
        let timestamps = batch.timestamps.as_ref()?;
        let first = self.open.iter().position(|earlier| earlier.starts(batch, state))?;
        let mut repeated = OpenBatch {
            records: 0,
            ..self.open[first].clone()
        };

        // A producer may join several batches when it sends them again.
        for (index, earlier) in self.open.iter_mut().enumerate().skip(first) {
            let is_included = earlier
                .timestamps
                .as_ref()
                .is_some_and(|range| timestamps.contains(range.start()));
            let is_alike = earlier.connection == repeated.connection
                && earlier.rejection.is_some() == repeated.rejection.is_some();
            if index == first || (is_included && is_alike) {
                let records = earlier.records.min(batch.records - repeated.records);
                earlier.records -= records;
                repeated.records += records;
            }
        }
        self.open.retain(|earlier| earlier.records > 0);
        Some(repeated)
    }

    /// Counts the result for a request. `is_closed` says whether its connection was closed before the response.
    fn add_result(&mut self, request: PduId, error: i64, response: PduRef, is_closed: bool) {
        let Some(index) = self.open.iter().position(|batch| batch.request.pdu == request) else {
            self.acknowledged = None;
            self.failed = None;
            return;
        };
        let records = u64::from(self.open[index].records);
        if error == 0 {
            self.acknowledged = self.acknowledged.map(|count| count + records);
            self.last_acknowledged = Some(request);
            self.open[index].is_acknowledged = true;
            if !is_closed && response.time - self.open[index].request.time < LATE_RESPONSE {
                self.open.remove(index);
            }
            self.open
                .retain(|batch| batch.rejection.is_some() || response.time - batch.request.time < WINDOW);
        } else {
            self.failed = self.failed.map(|count| count + records);
            self.open[index].rejection = Some((error, response));
        }
    }
}

impl OpenBatch {
    /// Whether the first record of a `later` batch is one of this batch.
    fn starts(&self, later: &OpenBatch, state: &State) -> bool {
        let (Some(own), Some(other)) = (&self.timestamps, &later.timestamps) else {
            return false;
        };
        if self.rejection.is_some() {
            return own.contains(other.start());
        }
        // Two producers with the same client id may create records in the same millisecond.
        let is_given_up =
            state.connection(self.connection).is_closed() || later.request.time - self.request.time >= SAME_EVENT;
        own.start() == other.start() && self.connection != later.connection && is_given_up
    }
}

/// The timestamps of the records in a batch. Returns `None` in the formats that have none in the header.
fn timestamp_range(header: &BatchHeader) -> Option<RangeInclusive<i64>> {
    let first = header.base_timestamp().filter(|millis| *millis > 0)?;
    Some(first..=header.max_timestamp()?.max(first))
}
