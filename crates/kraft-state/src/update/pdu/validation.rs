//! Records whether a connection is still read correctly, and the results of the protocol checks.

use foldhash::HashSet;
use kraft_protocol::bytes::Fault;
use kraft_protocol::util::FindingId;

use super::{DecodedPdu, first_fatal_fault};
use crate::facts::PartitionEntry;
use crate::model::capture::unverified::UnverifiedBatch;
use crate::model::connection::PendingRequest;
use crate::model::connection::validation::LastViolation;
use crate::state::State;

impl DecodedPdu<'_> {
    /// Records whether the connection is still read correctly, and whether it has recovered from a violation.
    pub fn record_framing(&self, pending: &mut PendingRequest, state: &mut State) {
        let connection = state.connection_mut(self.pdu.connection);
        pending.holes = connection.transport.gaps.holes;
        if self.dissection.is_malformed {
            return;
        }
        if let Some(exchange) = &self.new_pdu.exchange {
            connection.validation.last_violation = None;
            connection.validation.fatal_violation = None;
            if exchange.fact.is_complete && pending.is_complete {
                connection.transport.gaps.holes_at_last_exchange = Some(exchange.fact.holes);
            }
            if exchange.fact.is_unlisted {
                let server = connection.endpoints[self.pdu.sender];
                state.endpoints.servers.all.entry(server).accepts_unlisted = true;
            }
        }
    }

    /// Records what a malformed message may be due to. Returns whether it can be reported as the sender's violation.
    pub fn record_malformed(&self, pending: &mut PendingRequest, state: &mut State) -> bool {
        let connection = state.connection_mut(self.pdu.connection);
        // After a wrong size prefix, the next message is read from the wrong place.
        if connection.validation.last_violation.is_some() && self.new_pdu.exchange.is_none() {
            return false;
        }
        // If nothing on the connection has looked like Kafka, the client may speak another protocol.
        let is_kafka = connection.client.is_some() || connection.usage.first_request_at.is_some();
        if !connection.transport.gaps.is_in_step() {
            pending.is_doubtful = true;
            return false;
        }
        if let Some(Fault::FrameLength { size }) = first_fatal_fault(self.tape).map(|first| first.fault) {
            if is_kafka {
                connection.validation.last_violation =
                    Some(LastViolation::ImplausibleSize(self.dissection.direction, size));
            }
            return false;
        }
        is_kafka
    }

    /// Records bytes that start no message, and their violation if one was reported.
    pub fn record_stray_bytes(&self, violation: Option<FindingId>, state: &mut State) {
        state.connection_mut(self.pdu.connection).transport.gaps.count_hole();
        if let Some(violation) = violation {
            self.record_fatal_violation(violation, state);
        }
    }

    /// Records a violation for which the peer closes the connection.
    pub fn record_fatal_violation(&self, violation: FindingId, state: &mut State) {
        let validation = &mut state.connection_mut(self.pdu.connection).validation;
        validation.fatal_violation = Some(violation);
        validation.last_violation = Some(LastViolation::Reported(self.dissection.direction));
    }

    /// Records that the batch for this partition of a Produce request was too large to verify.
    pub fn record_unverified_batch(&self, partition: &PartitionEntry, pending: &mut PendingRequest, state: &mut State) {
        let batch = UnverifiedBatch::of(partition);
        state.capture.unverified.on_sent(batch, self.pdu.frame.frame);
        pending.unverified.get_or_insert_default().push(batch);
    }

    /// Records which unverified batches a Produce response accepts. Does nothing for other messages.
    pub fn record_accepted_batches(&self, state: &mut State) {
        let exchange = self.new_pdu.exchange.as_ref();
        let Some(batches) = exchange.and_then(|exchange| exchange.fact.unverified.as_deref()) else {
            return;
        };
        let results = self.partitions.iter().filter(|result| !result.has_error());
        let accepted: HashSet<_> = results.map(PartitionEntry::key).collect();
        for &batch in batches {
            if accepted.contains(&batch.partition) {
                state.capture.unverified.on_accepted(batch);
            }
        }
    }

    /// Records that a broker drops the batches of this partition without an error.
    pub fn record_dropped_batch(&self, partition: &PartitionEntry, pending: &PendingRequest, state: &mut State) {
        state.connection_mut(self.pdu.connection).validation.fatal_violation = pending.violation;
        let offset = partition.view.range().at;
        state.capture.pdus.add_dropped_partition(self.new_pdu.id, offset);
    }
}
