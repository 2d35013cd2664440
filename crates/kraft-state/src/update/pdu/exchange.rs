//! Records a PDU as a half of its exchange: who has sent it, when it has arrived, and what the other half needs of it.

use kraft_net::{Exchange, ForwardedHeader, PduKind};
use kraft_protocol::schema;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::schema::messages::{PRODUCE_REQUEST, PRODUCE_RESPONSE};
use kraft_protocol::util::{PduRef, TimeDelta};

use super::parties::count_header;
use super::settle::settle_copy;
use super::{DecodedPdu, MessageBody, copies};
use crate::facts::{ForwardedClient, ResponseErrors};
use crate::model::connection::PendingRequest;
use crate::model::connection::validation::ThrottleDoubt;
use crate::model::latency::tracker::MessageTimes;
use crate::state::State;
use crate::thresholds::STALE;
use crate::update::role::RoleEvidence;
use crate::update::{latency, role};

/// A request that starts an exchange.
struct NewExchange {
    correlation_id: i32,
    exchange: Exchange<PendingRequest>,
}

impl<'a> DecodedPdu<'a> {
    /// Records that the PDU has arrived in full, and returns the initial `PendingRequest`, which the later steps fill in.
    pub fn record_arrival(&self, state: &mut State) -> PendingRequest {
        if let Some(body) = &self.body {
            self.record_for_counterpart(body, state);
        }
        let pdu = self.pdu;
        let connection = state.connection_mut(pdu.connection);
        let is_plaintext = connection.is_plaintext();
        let mut pending = PendingRequest {
            is_complete: self.body.is_some() && self.tape.stop().is_none(),
            first_byte_at: connection
                .latency
                .wire
                .on_message_complete(pdu.sender, pdu.frame.time, is_plaintext),
            ..PendingRequest::default()
        };
        if !state.connections.skips_idle {
            self.record_idleness(&mut pending, state);
        }
        pending
    }

    /// Records the values that are shown with the other message of the exchange. Copies need them, too.
    fn record_for_counterpart(&self, body: &MessageBody, state: &mut State) {
        let id = self.new_pdu.id;
        if self.is_request() {
            self.record_forwarded_header(body, state);
            state
                .connections
                .request_ids
                .on_request(id, body.view.into(), &state.names);
            if body.kind.id == PRODUCE_REQUEST.id && self.expects_response {
                state.partitions.appends.on_request(id, self.partitions);
            }
        } else if body.kind.id == PRODUCE_RESPONSE.id
            && let Some(request) = self.dissection.request
        {
            state.partitions.appends.on_response(request, self.partitions);
        }
    }

    /// Records the header inside an Envelope request, which its response does not repeat. Does nothing for other requests.
    fn record_forwarded_header(&self, body: &MessageBody, state: &mut State) {
        let Some(inner) = self.dissection.inner else { return };
        let client = ForwardedClient::read(&body.view, &state.names).client;
        let header = ForwardedHeader {
            api: inner.api,
            client_id: client.id,
            client_host: client.host,
        };
        state.capture.pdus.set_forwarded_header(self.new_pdu.id, header);
    }

    /// Records what the PDU shows about its sender. Returns false if the PDU must not be diagnosed, because it is, or may
    /// be, a copy from the other side of a NAT or a proxy.
    pub fn record_sender(&self, pending: &mut PendingRequest, state: &mut State) -> bool {
        let is_original = copies::classify(self, pending, state);
        if is_original {
            count_header(self.dissection, self.new_pdu.id, self.pdu, state);
        } else {
            settle_copy(self.pdu, state);
        }
        if self.is_request()
            && let Some(ApiVersion { key, .. }) = self.dissection.api
        {
            let evidence = RoleEvidence {
                request: self.new_pdu.id,
                sender: self.pdu.sender,
                key,
                body: self.body.as_ref().map(|body| &body.view),
                is_complete: pending.is_complete,
            };
            role::on_request(&evidence, self.pdu.connection, state);
        }
        is_original
    }

    /// Stores a request that is not analyzed, because its response cannot be decoded without it.
    pub fn keep_for_decoding(&self, pending: PendingRequest, state: &mut State) {
        if !self.expects_response {
            return;
        }
        if let Some(request) = self.new_exchange(pending) {
            let exchanges = &mut state.connection_mut(self.pdu.connection).exchanges;
            exchanges.add_request(request.correlation_id, request.exchange);
        }
    }

    /// Reads the errors and the throttle time of a response, and records them for the latency breakdown. A throttle time
    /// that may have been misread is left out. For a request, the result is empty.
    #[inline]
    pub fn record_outcome(&self, body: &MessageBody<'a>, state: &mut State) -> ResponseErrors<'a> {
        if self.is_request() {
            return ResponseErrors::default();
        }
        let mut errors = ResponseErrors::read(body.kind, &body.view, &state.names);
        if let Some((millis, _)) = errors.throttle {
            let connection = state.connection_mut(self.pdu.connection);
            if !self.dissection.has_credible_throttle(self.tape, connection) {
                connection.validation.throttle_doubt =
                    ThrottleDoubt::Until(self.pdu.frame.time + TimeDelta::from_millis(millis));
                errors.throttle = None;
            }
        }
        if !errors.is_empty() {
            let throttle_ms = errors.throttle.map_or(0, |(millis, _)| millis.max(0));
            let throttle = TimeDelta::from_millis(throttle_ms);
            let connection = state.connection_mut(self.pdu.connection);
            connection.usage.announced_throttle = throttle;
            connection.latency.outcome.throttle = throttle;
            connection.latency.outcome.has_error = !errors.errors.is_empty();
        }
        errors
    }

    /// Records the request of a finished exchange, if its client has chosen a version that Kafka 4 has removed.
    pub fn record_outdated_version(&self, state: &mut State) {
        let Some(api) = self.dissection.api else { return };
        let is_finished = !self.is_request() || !self.expects_response;
        if !is_finished || schema::removed_in_kafka_4(api).is_none() {
            return;
        }
        let connection = state.connection(self.pdu.connection);
        let client = self.client(connection);
        // A client that has to adapt to an old server may support newer versions, too.
        let has_adapted = connection
            .session
            .api_versions
            .as_ref()
            .is_some_and(|server| server.forces_removed_versions);
        // Brokers raise their versions during the upgrade.
        if connection.is_from_node() || has_adapted {
            return;
        }

        let request = self.request_id();
        if let Some(frame) = state.capture.pdus.frame_ref(request) {
            state.clients.record_outdated(client, api, PduRef::new(request, frame));
        }
    }

    /// Records whether a request gets a response, and whether its client has paused for a throttle time before it. Does
    /// nothing for a response.
    #[inline]
    pub fn record_pacing(&self, state: &mut State) {
        if self.is_request() {
            let connection = state.connection_mut(self.pdu.connection);
            connection.usage.is_one_way = !self.expects_response;
            if !self.expects_response {
                connection.usage.last_one_way_id = self.new_pdu.correlation_id;
            }
            connection
                .validation
                .throttle_doubt
                .on_request(self.new_pdu.id, self.pdu.frame.time);
        }
    }

    /// Stores a request until its response arrives, or adds a completed exchange to the latency state.
    pub fn record_exchange(&self, pending: PendingRequest, state: &mut State) {
        let DecodedPdu { dissection, pdu, .. } = *self;
        let pdu_ref = self.pdu_ref();
        let id = pdu.connection;
        let receiver = pdu.sender.other();

        if dissection.kind == PduKind::Stray {
            state.connection_mut(id).latency.wire.has_missing_bytes = true;
            state.record_gap(id, pdu.frame);
        } else if let Some(exchange) = &self.new_pdu.exchange {
            let connection = state.connection_mut(id);
            connection.record_response_start(exchange, pending.first_byte_at);
            latency::on_exchange_end(exchange, Some(pending.first_byte_at), id, receiver, pdu_ref, state);
            state
                .connection_mut(id)
                .record_response_end(Some(exchange), pdu.frame.time);
        } else if let Some(request) = self.new_exchange(pending) {
            let mut exchange = request.exchange;
            let key = exchange.api.key;
            let times = MessageTimes {
                first_byte: exchange.fact.first_byte_at,
                last_byte: pdu.frame.time,
            };
            let connection = state.connection_mut(id);
            exchange.fact.shares_segment = latency::on_request(key, times, connection);

            if self.expects_response {
                connection.exchanges.add_request(request.correlation_id, exchange);
            } else if connection.exchanges.next_expected().is_none() {
                latency::on_exchange_end(&exchange, None, id, pdu.sender, pdu_ref, state);
            }
        } else if dissection.kind == PduKind::Message && !self.is_request() {
            latency::on_unmatched_response(id, receiver, pdu_ref, state);
            state.connection_mut(id).record_response_end(None, pdu.frame.time);
            // Long after the start of the capture, its request was more likely dropped than sent before.
            let is_late = pdu.frame.time - state.capture.coverage.start > STALE;
            if is_late && state.connection(id).usage.first_request_at.is_none() {
                state.record_gap(id, pdu.frame);
            }
        }
    }

    /// The exchange that a PDU starts. Returns `None` unless the PDU is a request with a readable header.
    fn new_exchange(&self, pending: PendingRequest) -> Option<NewExchange> {
        if !self.is_request() {
            return None;
        }
        Some(NewExchange {
            correlation_id: self.new_pdu.correlation_id?,
            exchange: Exchange {
                request: self.new_pdu.id,
                api: self.dissection.api?,
                sent_at: self.pdu.frame.time,
                length: self.pdu.length,
                fact: pending,
            },
        })
    }
}
