//! Reads the facts of a PDU, applies the checks to them, and then updates the state.
//!
//! The order matters: if the state were updated first, a check would compare a message with itself.

use std::ops::Deref;

use kraft_diagnosis::Engine;
use kraft_diagnosis::checks::{self, BatchChecker, Context};
use kraft_net::{Exchange, ForwardedHeader, PduKind, Side, detect_foreign_protocol};
use kraft_protocol::bytes::{ByteRange, FieldIndex, StructView, Tape};
use kraft_protocol::decode::ForwardedMessage;
use kraft_protocol::schema::messages::*;
use kraft_protocol::schema::{self, MessageSpec};
use kraft_protocol::util::{Direction, PduRef, TimeDelta};
use kraft_protocol::views::{AnyMessage, Body, FetchRequest, View};
use kraft_state::facts::{
    ApiVersions, ClientKey, Facts, FetchConfig, FetchedPartition, ForwardedClient, GroupRequest, GroupResponse,
    HeartbeatRequest, HeartbeatResponse, MessageContent, Registration, RequestInfo, ResponseErrors, SaslStep, fetch,
    group, log, metadata, produce, quorum, read_partitions,
};
use kraft_state::thresholds::STALE;
use kraft_state::{
    Connection, MessageTimes, PendingRequest, RoleEvidence, State, ThrottleDoubt, apply_message, count_with_example,
    raft, update_accounts, update_latency, update_progress, update_role,
};
use smallvec::SmallVec;

use super::conversation::{NewPdu, count_header};
use super::pdu::{Dissection, Pdu};
use super::settle::{settle, settle_copy};
use super::violations::DecodedPdu;
use super::{copies, events};

/// Processes the message in a new PDU, and the message that it forwards if it is an Envelope. A request is then stored
/// until its response arrives. A copy of another PDU changes nothing outside its own connection.
pub(crate) fn diagnose(
    dissection: &Dissection,
    new_pdu: &NewPdu,
    pdu: &Pdu,
    tape: &Tape,
    state: &mut State,
    engine: &mut Engine,
    batches: &mut BatchChecker,
) {
    let mut pending = begin_pending(dissection, pdu, tape, state);
    let body = dissection.body.zip(dissection.evidence(pdu.captured, tape));
    let field_index = body.map(|(_, view)| FieldIndex::new(&view));
    let body = body
        .zip(field_index.as_ref())
        .map(|((kind, view), index)| (kind, view.indexed(index)));
    let is_only_paired = !engine.depth.tracks_state() && !affects_other_messages(dissection, pdu, tape, state);
    let partitions = match body {
        // Produced records are shown with the offsets from their response.
        Some((kind, view)) if !is_only_paired || kind.key == PRODUCE_REQUEST.key => read_partitions(view),
        _ => SmallVec::new(),
    };
    let decoded = DecodedPdu {
        dissection,
        new_pdu,
        pdu,
        tape,
        partitions: &partitions,
    };
    let message = body.map(|(kind, view)| MessageContext {
        decoded,
        client_side: dissection.client_side(pdu.sender),
        kind,
        version: dissection.body_version,
        view,
        forwarded: None,
    });
    let expects_response = message.is_none_or(|message| produce::expects_response(message.view));
    if let Some(message) = &message {
        message.record_for_counterpart(expects_response, state);
    }

    let counts = copies::classify(dissection, new_pdu, pdu, expects_response, &mut pending, state);
    if counts {
        count_header(dissection, new_pdu.id, pdu, state);
    } else {
        settle_copy(pdu, state);
    }
    record_role(&decoded, message.as_ref(), pending.is_complete, state);
    if !counts || is_only_paired {
        // The response still needs its request to be decoded.
        if let (true, Some(request)) = (expects_response, new_exchange(dissection, new_pdu, pdu, pending)) {
            let exchanges = &mut state.connection_mut(pdu.connection).exchanges;
            exchanges.add_request(request.correlation_id, request.exchange);
        }
        return;
    }

    if let Some(message) = message {
        message.process_all(&mut pending, expects_response, state, engine);
    }
    check_bytes(&decoded, &mut pending, state, engine, batches);
    track_exchange(dissection, new_pdu, pdu, pending, expects_response, state);
}

/// Checks whether a PDU and its record batches follow the protocol, and enters it into the account of bytes.
fn check_bytes(
    decoded: &DecodedPdu,
    pending: &mut PendingRequest,
    state: &mut State,
    engine: &mut Engine,
    batches: &mut BatchChecker,
) {
    let DecodedPdu {
        dissection,
        new_pdu,
        pdu,
        ..
    } = *decoded;
    let is_stray_response = dissection.kind == PduKind::Stray && dissection.direction == Direction::Response;
    if is_stray_response && may_be_other_protocol(state.connection(pdu.connection)) {
        if let Some(protocol) = detect_foreign_protocol(pdu.captured) {
            events::on_foreign_response(protocol, new_pdu.id, pdu, state, engine);
        }
    }

    decoded.check(pending, state, engine);
    let has_unchecked_records =
        engine.depth.prepares_report() && decoded.check_batches(batches, pending, state, engine);
    if has_unchecked_records || decoded.exceeds_limits() {
        count_with_example(&mut state.capture.coverage.oversized_messages, pdu.frame.frame);
    }
    settle(decoded, pending.is_doubtful, state);
}

/// Whether the decoding of other messages may depend on a PDU. It may announce a secret SASL token, give topic ids their
/// names, or name the broker that its response is about.
fn affects_other_messages(dissection: &Dissection, pdu: &Pdu, tape: &Tape, state: &State) -> bool {
    const OF_SESSION: [i16; 3] = [
        API_VERSIONS_REQUEST.key,
        SASL_HANDSHAKE_REQUEST.key,
        SASL_AUTHENTICATE_REQUEST.key,
    ];

    let Some((kind, view)) = dissection.body.zip(dissection.evidence(pdu.captured, tape)) else {
        return true;
    };
    OF_SESSION.contains(&kind.key)
        || dissection.inner.is_some()
        || metadata::names_topic_ids(kind)
        || AnyMessage::from(view).broker_id().is_some()
        || !read_log_entries(kind, pdu, tape, state).is_empty()
}

/// Reads the records of the metadata log, which only Fetch and FetchSnapshot responses can have.
fn read_log_entries(kind: &MessageSpec, pdu: &Pdu, tape: &Tape, state: &State) -> Vec<log::LogEntry> {
    if kind.id != FETCH_RESPONSE.id && kind.id != FETCH_SNAPSHOT_RESPONSE.id {
        return Vec::new();
    }
    log::entries(tape, pdu.captured, &state.names)
}

/// Records what a request shows about the role of its sender. Does nothing for other PDUs.
fn record_role(decoded: &DecodedPdu, message: Option<&MessageContext>, is_complete: bool, state: &mut State) {
    if decoded.dissection.direction != Direction::Request {
        return;
    }
    let Some((key, _)) = decoded.dissection.api else { return };
    let evidence = RoleEvidence {
        request: decoded.new_pdu.id,
        sender: decoded.pdu.sender,
        key,
        body: message.map(|message| &message.view),
        is_complete,
    };
    update_role::on_request(&evidence, decoded.pdu.connection, state);
}

/// Whether unexpected bytes may show the protocol of the server. After a gap, they may be any part of a record.
fn may_be_other_protocol(connection: &Connection) -> bool {
    !connection.exchanges.has_seen_response()
        && !connection.transport.gaps.lacks_start
        && connection.transport.gaps.holes == 0
}

/// Records that a message has arrived in full, and returns the initial `PendingRequest`, which the later steps fill in.
fn begin_pending(dissection: &Dissection, pdu: &Pdu, tape: &Tape, state: &mut State) -> PendingRequest {
    let connection = state.connection_mut(pdu.connection);
    let is_plaintext = connection.is_plaintext();
    PendingRequest {
        is_complete: dissection.body.is_some() && tape.stop().is_none() && !dissection.is_malformed,
        first_byte_at: connection
            .latency
            .wire
            .on_message_complete(pdu.sender, pdu.frame.time, is_plaintext),
        ..PendingRequest::default()
    }
}

/// A request that starts an exchange.
struct NewExchange {
    correlation_id: i32,
    exchange: Exchange<PendingRequest>,
}

/// The exchange that a PDU starts. Returns `None` unless the PDU is a request with a readable header.
fn new_exchange(dissection: &Dissection, new_pdu: &NewPdu, pdu: &Pdu, pending: PendingRequest) -> Option<NewExchange> {
    if dissection.direction != Direction::Request {
        return None;
    }
    Some(NewExchange {
        correlation_id: new_pdu.correlation_id?,
        exchange: Exchange {
            request: new_pdu.id,
            api: dissection.api?,
            sent_at: pdu.frame.time,
            length: pdu.length,
            fact: pending,
        },
    })
}

/// Stores a request until its response arrives, or adds a completed exchange to the latency state.
fn track_exchange(
    dissection: &Dissection,
    new_pdu: &NewPdu,
    pdu: &Pdu,
    pending: PendingRequest,
    expects_response: bool,
    state: &mut State,
) {
    let pdu_ref = PduRef::new(new_pdu.id, pdu.frame);
    let id = pdu.connection;
    let receiver = pdu.sender.other();

    if dissection.kind == PduKind::Stray {
        state.connection_mut(id).latency.wire.has_missing_bytes = true;
        state.record_gap(id, pdu.frame);
    } else if let Some(exchange) = &new_pdu.exchange {
        let connection = state.connection_mut(id);
        connection.record_response_start(exchange, pending.first_byte_at);
        update_latency::on_exchange_end(exchange, Some(pending.first_byte_at), id, receiver, pdu_ref, state);
    } else if let Some(request) = new_exchange(dissection, new_pdu, pdu, pending) {
        let mut exchange = request.exchange;
        let (key, _) = exchange.api;
        let times = MessageTimes {
            first_byte: exchange.fact.first_byte_at,
            last_byte: pdu.frame.time,
        };
        let connection = state.connection_mut(id);
        exchange.fact.shares_segment = update_latency::on_request(key, times, connection);

        if expects_response {
            connection.exchanges.add_request(request.correlation_id, exchange);
        } else if connection.exchanges.next_expected().is_none() {
            update_latency::on_exchange_end(&exchange, None, id, pdu.sender, pdu_ref, state);
        }
    } else if dissection.kind == PduKind::Message && dissection.direction == Direction::Response {
        update_latency::on_unmatched_response(id, receiver, pdu_ref, state);
        // Long after the start of the capture, its request was more likely dropped than sent before.
        let is_late = pdu.frame.time - state.capture.coverage.start > STALE;
        if is_late && state.connection(id).usage.first_request_at.is_none() {
            state.record_gap(id, pdu.frame);
        }
    }
}

/// A decoded message, and the PDU that contains it.
#[derive(Clone, Copy)]
struct MessageContext<'a> {
    decoded: DecodedPdu<'a>,
    client_side: Side,
    kind: &'static MessageSpec,
    version: i16,
    view: StructView<'a>,

    /// The original sender, if the message is inside an Envelope.
    forwarded: Option<ForwardedClient>,
}

impl<'a> Deref for MessageContext<'a> {
    type Target = DecodedPdu<'a>;

    fn deref(&self) -> &DecodedPdu<'a> {
        &self.decoded
    }
}

impl<'a> MessageContext<'a> {
    /// Records the values that are shown with the other message of the exchange. Copies need them, too.
    fn record_for_counterpart(&self, expects_response: bool, state: &mut State) {
        let id = self.new_pdu.id;
        if self.dissection.direction == Direction::Request {
            self.record_forwarded_header(state);
            state
                .connections
                .request_ids
                .on_request(id, self.view.into(), &state.names);
            if self.kind.id == PRODUCE_REQUEST.id && expects_response {
                state.partitions.appends.on_request(id, self.partitions);
            }
        } else if let (Some(request), true) = (self.dissection.request, self.kind.id == PRODUCE_RESPONSE.id) {
            state.partitions.appends.on_response(request, self.partitions);
        }
    }

    /// Processes the message, and the one inside it if it is an Envelope. For a request, fills in the data to keep until
    /// its response.
    fn process_all(
        &self,
        pending: &mut PendingRequest,
        expects_response: bool,
        state: &mut State,
        engine: &mut Engine,
    ) {
        if engine.depth.tracks_state() {
            self.record_offsets(pending, state);
        }
        pending.info = self.process(state, engine);
        if let Some(inner) = self.dissection.inner {
            pending.forwarded = self.forwarded_client(state);
            pending.info = self.process_forwarded(inner, pending.forwarded, state, engine);
        }

        let is_request = self.dissection.direction == Direction::Request;
        if engine.depth.prepares_report() && (!is_request || !expects_response) {
            self.record_outdated_request(state);
        }
        if is_request {
            let connection = state.connection_mut(self.pdu.connection);
            connection.usage.is_one_way = !expects_response;
            connection
                .validation
                .throttle_doubt
                .on_request(self.new_pdu.id, self.pdu.frame.time);
        }
    }

    /// Applies the checks to the message and updates the state. For a request, returns the data to keep until its
    /// response.
    fn process(&self, state: &mut State, engine: &mut Engine) -> RequestInfo {
        let errors = if self.dissection.direction == Direction::Response {
            self.read_errors(state)
        } else {
            ResponseErrors::default()
        };
        if !errors.is_empty() {
            let throttle_ms = errors.throttle.map_or(0, |(millis, _)| millis.max(0));
            let outcome = &mut state.connection_mut(self.pdu.connection).latency.outcome;
            outcome.throttle = TimeDelta::from_millis(throttle_ms);
            outcome.has_error = !errors.errors.is_empty();
        }

        self.process_facts(&errors, state, engine)
    }

    /// Reads the errors of a response, and its throttle time unless that may have been misread.
    #[inline]
    fn read_errors(&self, state: &mut State) -> ResponseErrors<'a> {
        let mut errors = ResponseErrors::read(self.kind, &self.view, &state.names);
        if let Some((millis, _)) = errors.throttle {
            let connection = state.connection_mut(self.pdu.connection);
            if !self.dissection.has_credible_throttle(self.tape, connection) {
                connection.validation.throttle_doubt =
                    ThrottleDoubt::Until(self.pdu.frame.time + TimeDelta::from_millis(millis));
                errors.throttle = None;
            }
        }
        errors
    }

    /// Records the request of a finished exchange, if its client has chosen a version that Kafka 4 has removed.
    fn record_outdated_request(&self, state: &mut State) {
        let Some(api) = self.dissection.api else { return };
        if schema::removed_in_kafka_4(api).is_none() {
            return;
        }
        let connection = state.connection(self.pdu.connection);
        let client = self.client(state);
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

        let request = self.dissection.request.unwrap_or(self.new_pdu.id);
        if let Some(frame) = state.capture.pdus.frame_ref(request) {
            state.clients.record_outdated(client, api, PduRef::new(request, frame));
        }
    }

    /// The sender of the request. Inside an Envelope, the client id is that of the original sender.
    fn client(&self, state: &State) -> ClientKey {
        let request = self.dissection.request.unwrap_or(self.new_pdu.id);
        let mut client = state
            .connection(self.pdu.connection)
            .client_key(self.client_side, request);
        if let Some(forwarded) = self.forwarded {
            client.id = forwarded.client_id;
        }
        client
    }

    /// Records the header inside an Envelope request, which its response does not repeat. Does nothing for other requests.
    fn record_forwarded_header(&self, state: &mut State) {
        let Some(inner) = self.dissection.inner else { return };
        let header = ForwardedHeader {
            api: inner.api,
            client_id: ForwardedClient::read(&self.view, &state.names).client_id,
        };
        state.capture.pdus.set_forwarded_header(self.new_pdu.id, header);
    }

    /// The original sender of the request in an Envelope exchange.
    fn forwarded_client(&self, state: &State) -> Option<ForwardedClient> {
        if let Some(exchange) = &self.new_pdu.exchange {
            return exchange.fact.forwarded;
        }
        match self.dissection.direction {
            Direction::Request => Some(ForwardedClient::read(&self.view, &state.names)),
            Direction::Response => None,
        }
    }

    /// Processes the message inside this Envelope.
    fn process_forwarded(
        &self,
        inner: ForwardedMessage,
        client: Option<ForwardedClient>,
        state: &mut State,
        engine: &mut Engine,
    ) -> RequestInfo {
        let Some(view) = StructView::nested(self.tape.events(), self.pdu.captured, inner.message.id) else {
            return RequestInfo::Other;
        };
        let (_, version) = inner.api;
        let message = MessageContext {
            kind: inner.message,
            version,
            view,
            forwarded: client,
            ..*self
        };
        message.process(state, engine)
    }

    /// Builds the [`Facts`] of the message, runs the checks on them, and applies them to the state.
    fn process_facts(&self, errors: &ResponseErrors<'a>, state: &mut State, engine: &mut Engine) -> RequestInfo {
        let pdu = self.pdu;
        let kind = self.kind;
        let message = self.view;
        if self.dissection.direction == Direction::Request {
            if let Some(broker) = AnyMessage::from(message).broker_id() {
                state.capture.pdus.set_named_broker(self.new_pdu.id, broker);
            }
        }

        let connection = state.connection(pdu.connection);
        let client = self.client(state);
        let user = self
            .forwarded
            .map_or(connection.session.user, |forwarded| forwarded.user);
        let request_info = match &self.new_pdu.exchange {
            Some(exchange) => &exchange.fact.info,
            None => &RequestInfo::Other,
        };

        let quorum_message = quorum::read(message, request_info.quorum_request().is_some());
        let content = self.read_content(client, state).unwrap_or(MessageContent::Other);
        let log = read_log_entries(kind, pdu, self.tape, state);
        let facts = Facts {
            kind,
            message,
            partitions: self.partitions,
            direction: self.dissection.direction,
            version: self.version,
            id: self.new_pdu.id,
            now: pdu.frame.time,
            frame: pdu.frame.frame,
            connection: pdu.connection,
            client,
            user,
            server: connection.endpoints[self.client_side.other() as usize],
            is_local: connection.is_local,
            is_complete: self.tape.stop().is_none(),
            is_too_late: pdu.is_too_late(connection),
            request: self.dissection.request,
            request_info,
            is_forwarded: self.forwarded.is_some(),
            length: pdu.length,
            error: read_error_code(message.into()),
            errors,
            correlation_id: self.new_pdu.correlation_id,
            content: &content,
            log: &log,
            quorum_message: quorum_message
                .as_ref()
                .map(|message| (message, raft::cluster_of_message(message, pdu.connection, state))),
        };

        check_and_apply(&facts, self.new_pdu.exchange.as_ref(), state, engine)
    }

    /// Reads the content that both the checks and the state need. Returns `None` if the message has none.
    fn read_content(&self, client: ClientKey, state: &State) -> Option<MessageContent<'a>> {
        let content = match Body::new(self.view) {
            Body::FetchResponse(_) => MessageContent::Fetched(self.read_fetched_partitions(state)?),
            // This is a shortcut for very common messages.
            Body::FetchRequest(_) | Body::ProduceRequest(_) | Body::ProduceResponse(_) => return None,
            Body::BrokerHeartbeatRequest(request) => {
                let cluster = state.cluster_of_heartbeats(self.pdu.connection);
                MessageContent::Heartbeat(HeartbeatRequest::read(request, cluster)?)
            }
            Body::BrokerHeartbeatResponse(response) => {
                MessageContent::HeartbeatResponse(HeartbeatResponse::read(response))
            }
            Body::BrokerRegistrationRequest(request) => {
                let is_complete = self.tape.stop().is_none();
                MessageContent::Registration(Registration::read(request, client.host, is_complete, &state.names)?)
            }
            Body::ApiVersionsResponse(response) => {
                MessageContent::ApiVersions(ApiVersions::read(response, self.new_pdu.id))
            }
            _ if group::REQUESTS.contains(&self.kind.id) => {
                MessageContent::GroupRequest(GroupRequest::read(self.view)?)
            }
            _ if group::RESPONSES.contains(&self.kind.id) => {
                MessageContent::GroupResponse(GroupResponse::read(self.view, self.tape.stop().is_none())?)
            }
            _ => MessageContent::Sasl(SaslStep::read(self.view, &state.names)?),
        };
        Some(content)
    }

    /// Reads the partitions of a Fetch response whose fetch offset is known. Returns `None` if a replica gets them.
    fn read_fetched_partitions(&self, state: &State) -> Option<Vec<FetchedPartition<'a>>> {
        let connection = state.connection(self.pdu.connection);
        let config = connection.fetch.config;
        if connection.is_from_node() {
            return None;
        }

        let partitions = self.partitions.iter().filter_map(|partition| {
            // `record_offsets` has already stored the lag of the partition.
            let fetch_offset =
                state
                    .partitions
                    .lags
                    .fetch_offset(self.new_pdu.id, partition.range.at, partition.offset)?;
            partition.to_fetched(fetch_offset, config.is_read_committed, &state.names)
        });
        Some(partitions.collect())
    }

    /// Applies the offsets in a Fetch or Produce message. Its [`Facts`] need them.
    fn record_offsets(&self, pending: &mut PendingRequest, state: &mut State) {
        let id = self.kind.id;
        let is_data_response = id == PRODUCE_RESPONSE.id || id == FETCH_RESPONSE.id;
        if is_data_response && !self.view.has_error_or_throttle() {
            state.cluster_view_mut(self.pdu.connection).has_traffic = true;
        }
        if let Some(config) = FetchConfig::read(self.view) {
            let connection = state.connection_mut(self.pdu.connection);
            let previous = std::mem::replace(&mut connection.fetch.config, config);
            // The offsets of a fetch session are out of date if the capture lacks one of their changes.
            if id == FETCH_REQUEST.id && (self.tape.stop().is_some() || config.skips_epoch_after(previous)) {
                connection.fetch.offsets.clear();
            }
            if let (None, Some(replica)) = (previous.replica_id, config.replica_id) {
                let host = connection.endpoints[self.client_side as usize].host;
                state.record_node_id(host, replica);
            }
        }

        if let Some(request) = self.view.cast::<FetchRequest>() {
            update_latency::on_follower_fetch(self.partitions, self.pdu.connection, self.pdu.frame.time, state);
            self.record_fetch_offsets(request, pending, state);
        } else if id == FETCH_RESPONSE.id {
            self.record_lags(state);
            update_latency::on_follower_response(self.partitions, self.pdu.connection, state);
        } else if id == PRODUCE_RESPONSE.id {
            self.record_produced_offsets(state);
        }
    }

    /// Applies the offsets of a Fetch request, unless an earlier request is still in flight. The offsets of such a
    /// pipelined request are kept in `pending` until its response arrives.
    fn record_fetch_offsets(&self, request: FetchRequest, pending: &mut PendingRequest, state: &mut State) {
        let requested = self
            .partitions
            .iter()
            .map(|partition| (partition.key(), Some(partition.offset)));
        let forgotten = fetch::forgotten_partitions(request).map(|key| (key, None));
        let changes = requested.chain(forgotten);

        let connection = state.connection_mut(self.pdu.connection);
        if connection.exchanges.next_expected().is_some() {
            pending.fetch_offsets = changes.collect();
        } else {
            connection.fetch.apply_offsets(changes);
        }
    }

    fn record_lags(&self, state: &mut State) {
        if let Some(exchange) = &self.new_pdu.exchange {
            let pipelined = exchange.fact.fetch_offsets.iter().copied();
            state.connection_mut(self.pdu.connection).fetch.apply_offsets(pipelined);
        }
        for partition in self.partitions {
            if let Some(lag) = state.connection(self.pdu.connection).fetch.lag(partition) {
                state.partitions.lags.add(self.new_pdu.id, partition.range.at, lag);
            }
        }
    }

    fn record_produced_offsets(&self, state: &mut State) {
        let Some(exchange) = &self.new_pdu.exchange else { return };
        let connection = state.connection(self.pdu.connection);
        let client = connection.client_key(self.client_side, exchange.request);
        let server = connection.endpoints[self.client_side.other() as usize];
        let response = PduRef::new(self.new_pdu.id, self.pdu.frame);
        let request = exchange.fact.info.produce();

        let is_too_late = self.pdu.is_too_late(connection);
        update_progress::on_produce_response(self.partitions, response, is_too_late, client, server, request, state);
        if request.is_some_and(|request| request.is_acks_all) {
            update_latency::find_slowest_follower(self.partitions, self.pdu.connection, exchange.sent_at, state);
        }
    }
}

/// Checks a message, applies it to the state, and checks what that has changed. For a request, returns the data to keep
/// until its response.
fn check_and_apply(
    facts: &Facts,
    exchange: Option<&Exchange<PendingRequest>>,
    state: &mut State,
    engine: &mut Engine,
) -> RequestInfo {
    if let MessageContent::Heartbeat(heartbeat) = facts.content {
        state.separate_namesake(heartbeat, facts.server);
    }
    if let Some(cluster) = state.cluster_of_node(facts) {
        state.record_claimed_cluster(cluster, facts.server);
    }
    checks::on_message(&Context::new(facts, exchange, state), engine);
    if engine.depth.prepares_report() {
        update_accounts::apply(facts, state);
    }
    let info = apply_message(facts, state);
    if !state.transitions.is_empty() && engine.depth.checks_messages() {
        checks::on_transitions(&Context::new(facts, exchange, state), engine);
    }
    state.transitions.clear();
    // One huge response must not keep its memory.
    state.transitions.shrink_to(1024);
    info
}

/// Reads the top-level error code of a response, and its bytes in the PDU.
fn read_error_code(message: AnyMessage) -> Option<(i64, ByteRange)> {
    let error = message.error_code_field()?;
    Some((error.int()?, error.range()))
}
