//! Reads the facts of a PDU, applies the rules to them, and then updates the state. Otherwise, a rule would compare a message with itself.

use super::conversation::NewPdu;
use super::pdu::{Pdu, Summary};
use super::{events, resolve};
use crate::bytes::pdu::{FrameRef, PduRef};
use crate::bytes::tape::{FieldIndex, StructView, Tape};
use crate::bytes::time::TimeDelta;
use crate::decode::message::ForwardedMessage;
use crate::facts::client::{ClientKey, ForwardedClient, raft_node_id};
use crate::facts::errors::ResponseErrors;
use crate::facts::fetch::{self, FetchConfig, FetchedPartition};
use crate::facts::message::{Facts, MessageContent, RequestInfo};
use crate::facts::produce::ProduceInfo;
use crate::facts::registration::{HeartbeatRequest, HeartbeatResponse, Registration};
use crate::facts::sasl::SaslStep;
use crate::facts::versions::ApiVersions;
use crate::facts::{group, log, quorum};
use crate::findings::check::RuleContext;
use crate::findings::journal::Journal;
use crate::findings::problem::Site;
use crate::findings::reporter::{Reporter, Trigger};
use crate::findings::subject::{Subject, Who};
use crate::net::correlation::Exchange;
use crate::net::framing::detect_foreign_protocol;
use crate::net::pdus::PduKind;
use crate::net::recognize::{Side, expects_no_response};
use crate::rules;
use crate::schema::messages::*;
use crate::schema::{self, Direction, MessageSpec};
use crate::state::connection::PendingRequest;
use crate::state::update::{STATE_ONLY_MESSAGES, apply_message, latency, progress};
use crate::state::{State, raft};

/// Judges the message in a PDU and the one inside it. A request then waits for its response.
pub(crate) fn diagnose(
    summary: &Summary,
    placed: &NewPdu,
    pdu: &Pdu,
    tape: &Tape,
    state: &mut State,
    journal: &mut Journal,
) {
    let side = if summary.direction == Direction::Request {
        pdu.sender
    } else {
        pdu.sender.other()
    };
    let connection = state.connection_mut(pdu.connection);
    let is_plain = connection.is_plaintext();
    let began = connection
        .latency
        .wire
        .on_message_complete(pdu.sender, pdu.frame.time, is_plain);
    let mut pending = PendingRequest {
        is_complete: summary.body.is_some() && tape.stop().is_none(),
        first_byte_at: began,
        ..PendingRequest::default()
    };
    let mut is_awaited = true;
    if let Some(kind) = summary.body {
        let view = StructView::new(tape.body(), pdu.captured, kind.id);
        let message = MessageContext {
            summary,
            placed,
            pdu,
            tape,
            side,
            kind,
            version: summary.body_version,
            view,
            forwarded: None,
        };
        pending.info = message.judge(state, journal);
        if let Some(ForwardedMessage { api, message: kind }) = summary.inner {
            let forwarded = match &placed.exchange {
                Some(call) => call.fact.forwarded,
                None => (summary.direction == Direction::Request).then(|| ForwardedClient::read(&view, &state.names)),
            };
            if summary.direction == Direction::Request {
                state.pdus.set_forwarded_api(placed.id, api);
            }
            let inner = StructView::nested(tape.events(), pdu.captured, kind.id).map(|view| MessageContext {
                kind,
                version: api.1,
                view,
                forwarded,
                ..message
            });
            pending.info = inner.map(|inner| inner.judge(state, journal)).unwrap_or_default();
            pending.forwarded = forwarded;
        }
        is_awaited = !expects_no_response(kind, || view);
        if summary.direction == Direction::Request {
            state.connection_mut(pdu.connection).is_one_way = !is_awaited;
        }
    } else if let (PduKind::Stray, Direction::Response) = (summary.kind, summary.direction) {
        detect_foreign_protocol(pdu.captured)
            .into_iter()
            .for_each(|protocol| events::on_foreign_response(protocol, placed.id, pdu, state, journal));
    }
    keep_time(summary, placed, pdu, (pending, is_awaited), state);
    if let Some(call) = placed.exchange.as_ref().filter(|_| journal.awaits_any()) {
        resolve::on_response(call, placed.id, pdu, state, journal);
    }
}

/// Lets a request wait for its response, or books the time of a call that ends.
fn keep_time(
    summary: &Summary,
    placed: &NewPdu,
    pdu: &Pdu,
    (mut fact, is_awaited): (PendingRequest, bool),
    state: &mut State,
) {
    let seen = PduRef::new(placed.id, pdu.frame);
    let id = pdu.connection;
    match (summary.kind, &placed.exchange, placed.correlation_id.zip(summary.api)) {
        (PduKind::Stray, ..) => state.connection_mut(id).latency.wire.has_missing_bytes = true,
        (_, Some(call), _) => {
            latency::on_exchange_end(call, Some(fact.first_byte_at), (id, pdu.sender.other()), seen, state)
        }
        (_, None, Some((correlation_id, api))) => {
            let connection = state.connection_mut(id);
            fact.shares_segment = latency::on_request(api.0, (fact.first_byte_at, seen.time), connection);
            let call = Exchange {
                request: placed.id,
                api,
                sent_at: seen.time,
                length: pdu.length,
                fact,
            };
            if is_awaited {
                connection.exchanges.add_request(correlation_id, call);
            } else if connection.exchanges.next_expected().is_none() {
                latency::on_exchange_end(&call, None, (id, pdu.sender), seen, state);
            }
        }
        (PduKind::Message, None, None) if summary.direction == Direction::Response => {
            latency::on_unmatched_response((id, pdu.sender.other()), seen, state)
        }
        _ => {}
    }
}

/// A message in a PDU.
#[derive(Clone, Copy)]
struct MessageContext<'a> {
    summary: &'a Summary,
    placed: &'a NewPdu,
    pdu: &'a Pdu<'a>,
    tape: &'a Tape,
    /// The side of the client.
    side: Side,
    kind: &'static MessageSpec,
    version: i16,
    view: StructView<'a>,
    /// Whose request it is, if it is inside an Envelope.
    forwarded: Option<ForwardedClient>,
}

impl<'a> MessageContext<'a> {
    /// Returns what has to be kept of a request.
    fn judge(&self, state: &mut State, journal: &mut Journal) -> RequestInfo {
        let MessageContext { kind, view, .. } = *self;
        if kind.id == PRODUCE_REQUEST.id {
            return RequestInfo::Produce(ProduceInfo::read(
                &view,
                (self.pdu.length, self.pdu.frame.time),
                &state.names,
            ));
        }
        self.learn_offsets(state);
        let refusals = if rules::has_error_rules(kind.id) {
            ResponseErrors::read(kind, &view, &state.names)
        } else {
            ResponseErrors::default()
        };
        if !refusals.is_empty() {
            let outcome = &mut state.connection_mut(self.pdu.connection).latency.outcome;
            outcome.throttle = refusals
                .throttle
                .map_or(TimeDelta::ZERO, |(ms, _)| TimeDelta::from_millis(ms.max(0)));
            outcome.has_error = !refusals.errors.is_empty();
        }
        // Most messages have no rules, refuse nothing, end no trouble, and tell nothing that is remembered.
        let may_end = || self.summary.request.is_some() && journal.awaits_any();
        if refusals.is_empty()
            && !rules::has_rules(kind.id)
            && !STATE_ONLY_MESSAGES.contains(&kind.id)
            && !may_end()
            && schema::broker_id_ord(kind).is_none()
        {
            return RequestInfo::Other;
        }
        self.judge_facts(&refusals, state, journal)
    }

    fn judge_facts(&self, refusals: &ResponseErrors<'a>, state: &mut State, journal: &mut Journal) -> RequestInfo {
        let MessageContext {
            summary,
            placed,
            pdu,
            tape,
            kind,
            version,
            ..
        } = *self;
        let firsts = FieldIndex::new(&self.view);
        let message = self.view.indexed(&firsts);
        let broker = schema::broker_id_ord(kind).and_then(|ord| message.int(ord)?.try_into().ok());
        if let Some(broker) = broker.filter(|_| summary.direction == Direction::Request) {
            state.pdus.set_named_broker(placed.id, broker);
        }
        let connection = state.connection(pdu.connection);
        let asked = placed
            .exchange
            .as_ref()
            .map_or(&RequestInfo::Other, |call| &call.fact.info);
        let own = connection.client_key(self.side, summary.request.unwrap_or(placed.id));
        let client = self.forwarded.map_or(own, |forwarded| ClientKey {
            id: forwarded.client_id,
            ..own
        });
        let quorum_message = quorum::read(kind.id, &message, asked.quorum_request().is_some());
        let has_log = kind.id == FETCH_RESPONSE.id || kind.id == FETCH_SNAPSHOT_RESPONSE.id;
        let facts = Facts {
            kind,
            message,
            direction: summary.direction,
            version,
            id: placed.id,
            now: pdu.frame.time,
            frame: pdu.frame.frame,
            connection: pdu.connection,
            client,
            user: self
                .forwarded
                .map_or(connection.session.user, |forwarded| forwarded.user),
            server: connection.endpoints[self.side.other() as usize],
            is_local: connection.is_local,
            is_complete: tape.stop().is_none(),
            request: summary.request,
            request_info: asked,
            error: schema::error_code_ord(kind)
                .and_then(|ord| message.find(ord))
                .and_then(|found| Some((found.int()?, found.range()))),
            errors: refusals,
            correlation_id: placed.correlation_id,
            content: &self.content(&message, client, state),
            log: &if has_log {
                log::entries(tape, pdu.captured, &state.names)
            } else {
                Vec::new()
            },
            quorum_message: quorum_message
                .as_ref()
                .map(|it| (it, raft::cluster_of_message(it, pdu.connection, state))),
        };
        look(&facts, pdu.frame, state, journal);
        apply_message(&facts, state)
    }

    /// Reads what both rules and the state need of the message.
    fn content<'v>(&self, view: &StructView<'v>, client: ClientKey, state: &State) -> MessageContent<'v> {
        let content = match self.kind.id {
            id if id == FETCH_RESPONSE.id => self.fetched(view, state).map(MessageContent::Fetched),
            id if id == FETCH_REQUEST.id => None,
            id if id == BROKER_HEARTBEAT_REQUEST.id => {
                HeartbeatRequest::read(view, state.cluster_of_heartbeats(self.pdu.connection))
                    .map(MessageContent::Heartbeat)
            }
            id if id == BROKER_HEARTBEAT_RESPONSE.id => {
                Some(MessageContent::HeartbeatResponse(HeartbeatResponse::read(view)))
            }
            id if id == BROKER_REGISTRATION_REQUEST.id => {
                Registration::read(view, client.host, self.tape.stop().is_none(), &state.names)
                    .map(MessageContent::Registration)
            }
            id if id == API_VERSIONS_RESPONSE.id => {
                Some(MessageContent::ApiVersions(ApiVersions::read(view, self.placed.id)))
            }
            id if group::REQUESTS.contains(&id) => {
                group::GroupRequest::read(self.kind, view).map(MessageContent::GroupRequest)
            }
            id if group::RESPONSES.contains(&id) => {
                group::GroupResponse::read(self.kind, view).map(MessageContent::GroupResponse)
            }
            id => SaslStep::read(id, view, &state.names).map(MessageContent::Sasl),
        };
        content.unwrap_or(MessageContent::Other)
    }

    /// Records what a Fetch request asks for, how far its response leaves the reader behind, or where records were written.
    fn learn_offsets(&self, state: &mut State) {
        let MessageContext { kind, view, pdu, .. } = self;
        if [PRODUCE_RESPONSE.id, FETCH_RESPONSE.id].contains(&kind.id) && !view.has_error_or_throttle() {
            state.clients.last_traffic_at = Some(pdu.frame.time);
        }
        if let Some(fetching) = FetchConfig::read(kind.id, view) {
            state.connection_mut(pdu.connection).fetch_config = fetching;
        }
        if kind.id == FETCH_REQUEST.id {
            latency::on_follower_fetch(view, pdu.connection, pdu.frame.time, state);
            let connection = state.connection_mut(pdu.connection);
            fetch::partitions(kind.id, view).for_each(|partition| connection.record_fetch_offset(&partition));
            fetch::forgotten_partitions(view).for_each(|partition| _ = connection.fetch_offsets.remove(&partition));
        } else if let (Some(call), true) = (&self.placed.exchange, kind.id == PRODUCE_RESPONSE.id) {
            let connection = state.connection(pdu.connection);
            let ends = (
                connection.client_key(self.side, call.request),
                connection.endpoints[self.side.other() as usize],
            );
            progress::on_produce_response(
                view,
                PduRef::new(self.placed.id, pdu.frame),
                ends,
                call.fact.info.produce(),
                state,
            );
            if call.fact.info.produce().is_some_and(|sending| sending.is_acks_all) {
                latency::find_slowest_follower(view, pdu.connection, call.sent_at, state);
            }
        } else if kind.id == FETCH_RESPONSE.id {
            for partition in fetch::partitions(kind.id, view) {
                let lag = state.connection(pdu.connection).lag(&partition);
                lag.into_iter()
                    .for_each(|lag| state.lags.add(self.placed.id, partition.place.at, lag));
            }
        }
    }

    /// The partitions in a Fetch response, if a consumer gets it.
    fn fetched<'v>(&self, view: &StructView<'v>, state: &State) -> Option<Vec<FetchedPartition<'v>>> {
        let fetching = Some(state.connection(self.pdu.connection).fetch_config).filter(|it| it.replica_id.is_none())?;
        let all = fetch::partitions(self.kind.id, view).filter_map(|partition| {
            let asked = partition
                .offset
                .saturating_sub(state.lags.get(self.placed.id, partition.place.at)?);
            partition.to_fetched(asked, fetching.is_read_committed, &state.names)
        });
        Some(all.collect())
    }
}

/// Applies all rules to a message. If none calls it refused, its request has succeeded.
fn look(facts: &Facts, at: FrameRef, state: &State, journal: &mut Journal) {
    let case = RuleContext::new(facts, state);
    let mut all = rules::rules_for(facts.kind.id)
        .iter()
        .filter(|rules| rules.may_apply(&case))
        .peekable();
    let may_end = facts.request.is_some() && journal.awaits_any();
    if all.peek().is_none() && !may_end {
        return;
    }
    let who = who(facts, state);
    let scope = who.cluster().and_then(|cluster| state.known_cluster_id(cluster));
    let subject = Subject {
        who,
        scope,
        target: None,
        server: facts.server,
    };
    let api = Some(facts.kind.key);
    let library = state.library_of(facts.client);
    let occasion = Trigger {
        at,
        site: Site::Pdu(facts.id),
        event: None,
        subject,
        api,
        group_or_transaction: case.group_or_transaction(),
        library,
    };
    let mut report = Reporter::new(journal, occasion);
    all.for_each(|rules| rules.run(&case, &mut report));
    let is_refused = report.is_rejected();
    if may_end {
        resolve::on_checked_response(facts, &occasion, is_refused, state, journal);
    }
}

/// Who sends a request or gets a response.
fn who(facts: &Facts, state: &State) -> Who {
    let node = || {
        let (message, cluster) = facts.quorum_message?;
        let sender = message.content.sender(message.leader).filter(|id| *id >= 0);
        Some(Who::Node(
            cluster,
            sender.or_else(|| facts.request_info.quorum_request()?.node)?,
        ))
    };
    let by_name = || {
        let node = raft_node_id(&state.names.bytes(facts.client.id?))?;
        Some(Who::Node(state.cluster_of_log(facts.connection), node))
    };
    facts
        .broker()
        .map(|(cluster, id)| Who::Broker(cluster, id))
        .or_else(node)
        .or_else(by_name)
        .unwrap_or(Who::Client(facts.client))
}
