//! Finds out whether the transaction of a Produce request was committed or aborted.
//!
//! A client's capture shows the end of a transaction as an EndTxn exchange, and a broker's also as WriteTxnMarkers. If a
//! coordinator aborts one on its own, it raises the producer's epoch, which later responses and markers show. Wherever the
//! capture may lack an earlier end, the outcome stays unknown.

use std::collections::{BTreeMap, VecDeque};

use kraft_analysis::{Dissection, Pdu};
use kraft_protocol::bytes::{StructView, Tape};
use kraft_protocol::decode::records::batch_headers;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::{Cache, FrameRef, Name, PduId};
use kraft_protocol::views::{Body, EndTxnRequest, InitProducerIdResponse, ProduceRequest, View};
use kraft_state::facts::read_partitions;
use kraft_state::{Senders, State};

use super::record::TransactionOutcome;

/// The maximum number of producers, and of EndTxn requests without a response, that are remembered.
const MAX_PRODUCERS: usize = 100_000;

/// From this version of Produce on, each transaction has its own epoch, and its markers have the next one (KIP-890).
const FIRST_VERSION_WITH_OWN_EPOCH: i16 = 12;

/// The errors with which a coordinator answers EndTxn if it has aborted the transaction.
const ALREADY_ABORTED: [i64; 3] = [
    code("PRODUCER_FENCED"),
    code("INVALID_PRODUCER_EPOCH"),
    code("INVALID_TXN_STATE"),
];

/// A Produce request in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionalWrite {
    producer_id: i64,
    epoch: i16,
    frame: u32,
}

impl TransactionalWrite {
    /// Returns `None` unless the message is a Produce request with a transactional batch.
    pub(super) fn of(body: StructView, frame: u32) -> Option<TransactionalWrite> {
        body.cast::<ProduceRequest>()?.transactional_id()?;
        let partitions = read_partitions(body);
        let mut batches = partitions.iter().flat_map(|entry| batch_headers(entry.batches()));
        let batch = batches.find(|batch| batch.is_transactional)?;
        Some(TransactionalWrite {
            producer_id: batch.producer_id()?,
            epoch: batch.producer_epoch()?,
            frame,
        })
    }
}

/// The Produce requests of a producer up to the end of their transaction.
#[derive(Debug)]
struct Transaction {
    /// The host of the producer.
    host: Name,
    last_write: FrameRef,
    has_own_epoch: bool,
    /// Whether the capture had the producer's requests to its coordinator when the transaction began.
    is_coordinator_captured: bool,
    /// Whether the producer has sent EndTxn.
    is_ending: bool,
    /// The number of times that it has asked for a commit.
    commit_requests: u32,
    outcome: Option<TransactionOutcome>,
}

impl Transaction {
    fn has_gap(&self, state: &State) -> bool {
        state.gap_after(Senders::Host(self.host), self.last_write).is_some()
    }

    /// Whether the next end with the epoch of this transaction is its own. A gap may have hidden that one.
    fn is_open(&self, state: &State) -> bool {
        self.outcome.is_none() && (self.has_own_epoch || !self.has_gap(state))
    }

    /// Records that the epoch was raised. That has aborted the transaction, unless it may have been committed before.
    fn fence(&mut self, state: &State) {
        if self.is_coordinator_captured && self.commit_requests == 0 && !self.has_gap(state) {
            self.outcome = Some(TransactionOutcome::Aborted);
        }
    }
}

/// The transactions in the PDUs so far.
#[derive(Debug, Default)]
pub struct TransactionLog {
    /// By their first writes.
    transactions: BTreeMap<TransactionalWrite, Transaction>,
    /// The keys of `transactions`, in capture order.
    first_writes: VecDeque<TransactionalWrite>,
    /// The EndTxn requests without a response, each with its transaction and the outcome that it asks for.
    ending: Cache<PduId, (TransactionalWrite, TransactionOutcome), MAX_PRODUCERS>,
    /// The ids of the producers whose requests to their coordinators are in the capture.
    coordinated: Cache<i64, (), MAX_PRODUCERS>,
}

impl TransactionLog {
    /// The outcome of the transaction of a write; `None` unless the PDUs so far show it.
    pub fn outcome_of(&self, write: TransactionalWrite) -> Option<TransactionOutcome> {
        let of_epoch = TransactionalWrite { frame: 0, ..write }..=write;
        let (_, transaction) = self.transactions.range(of_epoch).next_back()?;
        if write.frame > transaction.last_write.frame {
            return None;
        }
        transaction.outcome
    }

    /// Frees the transactions whose writes were long before this one.
    pub fn forget_before(&mut self, write: TransactionalWrite) {
        /// Reassembly completes some messages after later ones.
        const MARGIN_FRAMES: u32 = 100_000;

        while let Some(first) = self.first_writes.front() {
            let is_needed =
                |transaction: &Transaction| transaction.last_write.frame >= write.frame.saturating_sub(MARGIN_FRAMES);
            if self.transactions.get(first).is_some_and(is_needed) {
                break;
            }
            self.transactions.remove(first);
            self.first_writes.pop_front();
        }
    }

    /// Processes the PDU that was dissected last.
    pub fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, state: &State) {
        let (Some(id), Some(body)) = (dissection.id, dissection.evidence(pdu.captured, tape)) else {
            return;
        };
        if state.connections.copies.status(id).is_copy() {
            return;
        }
        match Body::new(body) {
            Body::ProduceRequest(_) => self.on_produce(body, dissection.body_version, pdu, state),
            Body::AddPartitionsToTxnRequest(request) => self.add_coordinated(request.v3_and_below_producer_id()),
            Body::EndTxnRequest(request) => {
                self.add_coordinated(request.producer_id());
                self.on_end_request(id, request, state);
            }
            Body::EndTxnResponse(response) => {
                self.on_end_response(dissection.request, response.error_code());
            }
            Body::InitProducerIdResponse(response) => {
                self.add_coordinated(response.producer_id());
                self.on_init_response(response, state);
            }
            Body::WriteTxnMarkersRequest(request) => {
                for marker in request.markers() {
                    let producer = marker.producer_id().zip(marker.producer_epoch());
                    if let (Some((producer_id, epoch)), Some(is_commit)) = (producer, marker.transaction_result()) {
                        self.on_written_marker(producer_id, epoch, TransactionOutcome::of(is_commit), state);
                    }
                }
            }
            Body::FetchResponse(_) if !self.transactions.is_empty() => self.on_fetch_response(body, state),
            _ => {}
        }
    }

    fn add_coordinated(&mut self, producer_id: Option<i64>) {
        if let Some(producer_id) = producer_id {
            self.coordinated.insert(producer_id, ());
        }
    }

    /// The latest transaction of a producer with at most this epoch.
    fn latest_up_to(&mut self, producer_id: i64, epoch: i16) -> Option<(TransactionalWrite, &mut Transaction)> {
        let last = TransactionalWrite {
            producer_id,
            epoch,
            frame: u32::MAX,
        };
        let (&first, transaction) = self.transactions.range_mut(..=last).next_back()?;
        (first.producer_id == producer_id).then_some((first, transaction))
    }

    /// The latest transaction of a producer with this epoch, if it is open.
    fn find_open(
        &mut self,
        producer_id: i64,
        epoch: i16,
        state: &State,
    ) -> Option<(TransactionalWrite, &mut Transaction)> {
        let latest = self.latest_up_to(producer_id, epoch);
        latest.filter(|(first, transaction)| first.epoch == epoch && transaction.is_open(state))
    }

    fn on_produce(&mut self, body: StructView, version: i16, pdu: &Pdu, state: &State) {
        let Some(write) = TransactionalWrite::of(body, pdu.frame.frame) else {
            return;
        };
        if let Some((_, open)) = self.find_open(write.producer_id, write.epoch, state)
            && !open.is_ending
        {
            if pdu.frame.frame > open.last_write.frame {
                open.last_write = pdu.frame;
            }
            return;
        }
        let transaction = Transaction {
            host: state.connection(pdu.connection).endpoints[pdu.sender].host,
            last_write: pdu.frame,
            has_own_epoch: version >= FIRST_VERSION_WITH_OWN_EPOCH,
            is_coordinator_captured: self.coordinated.get(&write.producer_id).is_some(),
            is_ending: false,
            commit_requests: 0,
            outcome: None,
        };
        self.transactions.insert(write, transaction);
        self.first_writes.push_back(write);
    }

    fn on_end_request(&mut self, id: PduId, request: EndTxnRequest, state: &State) -> Option<()> {
        let is_commit = request.committed()?;
        let (first, transaction) = self.find_open(request.producer_id()?, request.producer_epoch()?, state)?;
        transaction.is_ending = true;
        transaction.commit_requests += u32::from(is_commit);
        self.ending.insert(id, (first, TransactionOutcome::of(is_commit)));
        Some(())
    }

    fn on_end_response(&mut self, request: Option<PduId>, error: Option<i16>) -> Option<()> {
        let (first, wanted) = self.ending.remove(&request?)?;
        let transaction = self.transactions.get_mut(&first)?;
        let error = i64::from(error?);
        // An earlier request for a commit may have succeeded.
        let is_first_request = transaction.commit_requests == u32::from(wanted == TransactionOutcome::Committed);
        if error == 0 {
            transaction.outcome = Some(wanted);
        } else if ALREADY_ABORTED.contains(&error) && is_first_request {
            transaction.outcome.get_or_insert(TransactionOutcome::Aborted);
        }
        Some(())
    }

    fn on_init_response(&mut self, response: InitProducerIdResponse, state: &State) -> Option<()> {
        // With a two-phase commit, a prepared transaction stays open (KIP-939).
        let keeps_transaction = response.ongoing_txn_producer_id().is_some_and(|id| id >= 0);
        if response.error_code()? != 0 || keeps_transaction {
            return None;
        }
        let (_, transaction) =
            self.latest_up_to(response.producer_id()?, response.producer_epoch()?.checked_sub(1)?)?;
        if transaction.outcome.is_none() {
            transaction.fence(state);
        }
        Some(())
    }

    /// Processes a marker that a coordinator sends to a leader. A capture that has one also has the earlier ones.
    fn on_written_marker(&mut self, producer_id: i64, epoch: i16, outcome: TransactionOutcome, state: &State) {
        if let Some((_, transaction)) = self.find_open(producer_id, epoch.saturating_sub(1), state)
            && (transaction.has_own_epoch || outcome == TransactionOutcome::Aborted)
        {
            transaction.outcome = Some(outcome);
        }
        if let Some((_, transaction)) = self.find_open(producer_id, epoch, state)
            && !transaction.has_own_epoch
        {
            transaction.outcome = Some(outcome);
        }
    }

    /// Processes the markers that a consumer or a follower reads. They may be old, so only a new epoch proves anything.
    fn on_fetch_response(&mut self, body: StructView, state: &State) {
        let partitions = read_partitions(body);
        let batches = partitions.iter().flat_map(|entry| batch_headers(entry.batches()));
        for marker in batches.filter(|batch| batch.is_control && batch.is_transactional) {
            let Some((producer_id, epoch)) = marker.producer_id().zip(marker.producer_epoch()) else {
                continue;
            };
            let Some((_, transaction)) = self.find_open(producer_id, epoch.saturating_sub(1), state) else {
                continue;
            };
            if transaction.has_own_epoch {
                transaction.outcome = Some(TransactionOutcome::of(!marker.is_abort_marker()));
            } else if marker.is_abort_marker() {
                transaction.fence(state);
            }
        }
    }
}
