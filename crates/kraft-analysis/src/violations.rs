//! Applies the protocol checks to a new PDU, and reports their violations.

use kraft_diagnosis::checks::protocol::{self, encoding, metadata, order, partitions, values, versions};
use kraft_diagnosis::checks::{BatchChecker, CheckedPdu};
use kraft_diagnosis::{Engine, Finding, PeerReaction};
use kraft_net::PduKind;
use kraft_protocol::bytes::{DecodeStop, Fault, StopReason, StructView, Tape};
use kraft_protocol::decode::records::{BatchOrigin, RecordSample};
use kraft_protocol::schema::messages::PRODUCE_RESPONSE;
use kraft_protocol::util::{Direction, FindingId, PduRef};
use kraft_protocol::views::Body;
use kraft_state::facts::PartitionEntry;
use kraft_state::{LastViolation, PendingRequest, RequestedPartitions, State};

use super::conversation::NewPdu;
use super::pdu::{Dissection, Pdu, first_fatal_fault};

/// A PDU that the first pass has just decoded.
#[derive(Clone, Copy)]
pub(crate) struct DecodedPdu<'a> {
    pub(crate) dissection: &'a Dissection,
    pub(crate) new_pdu: &'a NewPdu,
    pub(crate) pdu: &'a Pdu<'a>,
    pub(crate) tape: &'a Tape,
    /// The partitions in a Produce or Fetch message, which are read once for all checks and updates.
    pub(crate) partitions: &'a [PartitionEntry<'a>],
}

impl DecodedPdu<'_> {
    /// Checks everything but the batches. For a request, fills in what the check of its response needs.
    pub(crate) fn check(&self, pending: &mut PendingRequest, state: &mut State, engine: &mut Engine) {
        if self.dissection.kind == PduKind::Stray {
            return self.check_stray_bytes(state, engine);
        }
        self.track_framing(pending, state);
        if !engine.depth.checks_messages() {
            return;
        }
        if self.dissection.is_malformed && !self.may_blame_sender(pending, state) {
            return;
        }

        let checked = self.context(state);
        let violation = match self.dissection.direction {
            Direction::Request => self.check_request(&checked, pending),
            Direction::Response => self.check_response(&checked),
        };
        let Some(violation) = violation else { return };
        let reaction = violation.rule.violation;
        let is_invalid = !violation.rule.needs_reaction;
        // In the middle of a stream, the payload of a record may be taken for a message.
        if !checked.connection.transport.gaps.is_in_step() {
            pending.is_doubtful = is_invalid;
            return;
        }
        pending.is_invalid = is_invalid;
        pending.violation = Some(self.report(violation, &checked, engine));
        if reaction == Some(PeerReaction::Disconnects) {
            let connection = state.connection_mut(self.pdu.connection);
            connection.validation.fatal_violation = pending.violation;
            connection.validation.last_violation = Some(LastViolation::Reported(self.dissection.direction));
        }
    }

    /// Checks bytes that start no message. Unless they are a message without its size prefix, the framing is lost.
    fn check_stray_bytes(&self, state: &mut State, engine: &mut Engine) {
        let checked = self.context(state);
        let violation = if engine.depth.diagnoses() {
            encoding::check_missing_size(&checked, self.pdu.captured)
        } else {
            None
        };
        let reported = violation.map(|violation| self.report(violation, &checked, engine));

        let connection = state.connection_mut(self.pdu.connection);
        connection.transport.gaps.count_hole();
        if reported.is_some() {
            connection.validation.fatal_violation = reported;
            connection.validation.last_violation = Some(LastViolation::Reported(self.dissection.direction));
        }
    }

    /// Records whether the connection is still read correctly, and whether it has recovered from a violation.
    fn track_framing(&self, pending: &mut PendingRequest, state: &mut State) {
        let connection = state.connection_mut(self.pdu.connection);
        pending.holes = connection.transport.gaps.holes;
        if let (Some(exchange), false) = (&self.new_pdu.exchange, self.dissection.is_malformed) {
            connection.validation.last_violation = None;
            connection.validation.fatal_violation = None;
            if exchange.fact.is_complete && pending.is_complete {
                connection.transport.gaps.holes_at_last_exchange = Some(exchange.fact.holes);
            }
            if exchange.fact.is_unlisted {
                let server = connection.endpoints[self.pdu.sender as usize];
                state.endpoints.servers.all.entry(server).accepts_unlisted = true;
            }
        }
    }

    /// Whether a malformed message is to be reported now. If not, records why.
    fn may_blame_sender(&self, pending: &mut PendingRequest, state: &mut State) -> bool {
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

    fn check_request(&self, request: &CheckedPdu, pending: &mut PendingRequest) -> Option<Finding> {
        let connection = request.connection;
        if connection.transport.gaps.is_in_step() && connection.validation.last_violation.is_none() {
            if self.dissection.kind == PduKind::SaslToken && !connection.session.sasl_tokens {
                return Some(encoding::bare_token(request));
            }
            if let Some(violation) = versions::check(request) {
                pending.is_unlisted = true;
                return Some(violation);
            }
        }
        if self.dissection.is_malformed {
            return Some(encoding::malformed(request, first_fatal_fault(self.tape)?));
        }

        let view = self.complete_body()?;
        let mut requested = RequestedPartitions::new();
        let in_partitions = match Body::new(view) {
            Body::ProduceRequest(view) => {
                partitions::check_produce_request(request, view, self.partitions, &mut requested)
            }
            Body::FetchRequest(view) => partitions::check_fetch_request(request, view, self.partitions, &mut requested),
            Body::SaslAuthenticateRequest(_) => return encoding::check_sasl_authenticate(request),
            _ => None,
        };
        if !requested.is_empty() {
            pending.partitions = Some(Box::new(requested));
        }
        values::check(request, view).or(in_partitions)
    }

    fn check_response(&self, response: &CheckedPdu) -> Option<Finding> {
        if self.dissection.is_malformed {
            return Some(encoding::malformed(response, first_fatal_fault(self.tape)?));
        }
        let exchange = self.new_pdu.exchange.as_ref();
        let request = exchange.map(|exchange| exchange.request);
        if let Some(violation) = order::check(response, self.new_pdu.correlation_id?, request) {
            return Some(violation);
        }

        let requested = exchange?
            .fact
            .partitions
            .as_deref()
            .map_or(&[][..], |partitions| partitions);
        let view = self.complete_body()?;
        match Body::new(view) {
            _ if !response.connection.transport.gaps.is_in_step() => None,
            Body::ProduceResponse(_) => partitions::check_same_partitions(response, view, self.partitions, requested),
            Body::FetchResponse(_) => partitions::check_same_partitions(response, view, self.partitions, requested)
                .or_else(|| partitions::check_fetched_records(response, self.partitions)),
            Body::MetadataResponse(view) => metadata::check(response, view),
            _ => None,
        }
    }

    /// Checks the batches in the message, if it has any. Only a report needs this. Returns whether records that should
    /// have been checked exceed the budget of the message.
    pub(crate) fn check_batches(
        &self,
        checker: &mut BatchChecker,
        pending: &mut PendingRequest,
        state: &mut State,
        engine: &mut Engine,
    ) -> bool {
        if self.partitions.is_empty() {
            return false;
        }
        let Some(message) = self.complete_body().map(|view| view.message()) else {
            return false;
        };
        if message == PRODUCE_RESPONSE.id {
            // The next batches may have the mistake that the error is about.
            if self.partitions.iter().any(PartitionEntry::has_error) {
                state.connection_mut(self.pdu.connection).validation.sample = RecordSample::FIRST_BATCHES;
            }
            return false;
        }

        let origin = BatchOrigin::of(message, self.dissection.body_version);
        let mut sample = state.connection(self.pdu.connection).validation.sample;
        checker.begin_message(self.pdu.captured.len());
        for partition in self.partitions {
            if partition.batches().is_empty() {
                continue;
            }
            let checked = self.context(state);
            let verdict = checker.check(&checked, origin, partition, &mut sample);
            match verdict.violation {
                Some(violation) if checked.connection.transport.gaps.is_in_step() => {
                    pending
                        .violation
                        .get_or_insert(self.report(violation, &checked, engine));
                }
                Some(_) => {
                    pending.is_doubtful = true;
                    break;
                }
                None => {}
            }
            if verdict.is_dropped_silently {
                state.connection_mut(self.pdu.connection).validation.fatal_violation = pending.violation;
                state
                    .capture
                    .pdus
                    .add_dropped_partition(self.new_pdu.id, partition.view.range().at);
            }
        }
        state.connection_mut(self.pdu.connection).validation.sample = sample;
        checker.has_skipped_records()
    }

    /// Whether a limit has kept fields or metadata records from being decoded, which the analysis would have read.
    pub(crate) fn exceeds_limits(&self) -> bool {
        let is_limit = |stop: DecodeStop| matches!(stop.reason, StopReason::Fault(fault) if fault.is_limit());
        self.tape.lacks_metadata_records || self.tape.stop().is_some_and(is_limit)
    }

    /// The fields of the body. Returns `None` unless it was decoded to its end.
    fn complete_body(&self) -> Option<StructView<'_>> {
        if self.tape.stop().is_some() {
            return None;
        }
        self.dissection.evidence(self.pdu.captured, self.tape)
    }

    fn context<'s>(&self, state: &'s State) -> CheckedPdu<'s> {
        let connection = state.connection(self.pdu.connection);
        let client_side = self.dissection.client_side(self.pdu.sender);
        CheckedPdu {
            direction: self.dissection.direction,
            api: self.dissection.api,
            client: connection.client_key(client_side, self.dissection.request.unwrap_or(self.new_pdu.id)),
            server: connection.endpoints[client_side.other() as usize],
            connection,
            state,
        }
    }

    fn report(&self, violation: Finding, checked: &CheckedPdu, engine: &mut Engine) -> FindingId {
        protocol::report(violation, checked, PduRef::new(self.new_pdu.id, self.pdu.frame), engine)
    }
}
