//! Reads the facts of a PDU, applies the rules to them, and then updates the state. Otherwise, a rule would compare a message with itself.

use super::pdu::{Pdu, Summary};
use super::place::Placed;
use super::{events, purposes};
use crate::bytes::pdu::{Sighting, Witness};
use crate::bytes::tape::{Firsts, Tape, View};
use crate::bytes::time::Span;
use crate::decode::message::Inner;
use crate::facts::client::{ClientKey, Forwarded, raft_node};
use crate::facts::errors::Refusals;
use crate::facts::fetch::{self, Fetched, Fetching};
use crate::facts::login::LoginStep;
use crate::facts::message::{Asked, Content, Facts};
use crate::facts::produce::Sending;
use crate::facts::registration::{Beat, BeatAnswer, Registration};
use crate::facts::versions::SupportedApis;
use crate::facts::{group, log, quorum};
use crate::findings::check::Case;
use crate::findings::journal::Journal;
use crate::findings::reporter::{Occasion, Reporter};
use crate::findings::subject::{Subject, Who};
use crate::findings::trouble::Site;
use crate::net::call::Call;
use crate::net::framing::foreign;
use crate::net::pdus::PduKind;
use crate::net::recognize::{Side, is_one_way};
use crate::rules;
use crate::schema::messages::*;
use crate::schema::{self, Direction, Message};
use crate::state::connection::Pending;
use crate::state::learn::{ALSO_READ, learn, progress, time};
use crate::state::{State, replication};

/// Judges the message in a PDU and the one inside it. A request then waits for its response.
pub(crate) fn judge(
    summary: &Summary,
    placed: &Placed,
    pdu: &Pdu,
    tape: &Tape,
    state: &mut State,
    journal: &mut Journal,
) {
    let side = if summary.direction == Direction::Request { pdu.sender } else { pdu.sender.other() };
    let connection = state.connection_mut(pdu.connection);
    let is_plain = connection.speaks_plain();
    let began = connection.clock.wire.completes(pdu.sender, pdu.sighting.time, is_plain);
    let mut pending =
        Pending { is_whole: summary.body.is_some() && tape.stop().is_none(), began, ..Pending::default() };
    let mut is_awaited = true;
    if let Some(kind) = summary.body {
        let view = View::new(tape.body(), pdu.captured, kind.id);
        let message =
            Judged { summary, placed, pdu, tape, side, kind, version: summary.body_version, view, forwarded: None };
        pending.asked = message.judge(state, journal);
        if let Some(Inner { api, message: kind }) = summary.inner {
            let forwarded = match &placed.call {
                Some(call) => call.fact.forwarded,
                None => (summary.direction == Direction::Request).then(|| Forwarded::read(&view, &state.names)),
            };
            if summary.direction == Direction::Request {
                state.pdus.forward(placed.id, api);
            }
            let inner = View::inside(tape.events(), pdu.captured, kind.id).map(|view| Judged {
                kind,
                version: api.1,
                view,
                forwarded,
                ..message
            });
            (pending.asked, pending.forwarded) =
                (inner.map(|inner| inner.judge(state, journal)).unwrap_or_default(), forwarded);
        }
        is_awaited = !is_one_way(kind, || view);
        if summary.direction == Direction::Request {
            state.connection_mut(pdu.connection).is_one_way = !is_awaited;
        }
    } else if let (PduKind::Stray, Direction::Response) = (summary.nature, summary.direction) {
        foreign(pdu.captured)
            .into_iter()
            .for_each(|protocol| events::see_foreign(protocol, placed.id, pdu, state, journal));
    }
    keep_time(summary, placed, pdu, (pending, is_awaited), state);
    if let Some(call) = placed.call.as_ref().filter(|_| journal.awaits_any()) {
        purposes::answered(call, placed.id, pdu, state, journal);
    }
}

/// Lets a request wait for its response, or books the time of a call that ends.
fn keep_time(
    summary: &Summary,
    placed: &Placed,
    pdu: &Pdu,
    (mut fact, is_awaited): (Pending, bool),
    state: &mut State,
) {
    let (seen, id) = (Witness::new(placed.id, pdu.sighting), pdu.connection);
    match (summary.nature, &placed.call, placed.correlation_id.zip(summary.api)) {
        (PduKind::Stray, ..) => state.connection_mut(id).clock.wire.lacks_bytes = true,
        (_, Some(call), _) => time::ends(call, Some(fact.began), (id, pdu.sender.other()), seen, state),
        (_, None, Some((correlation_id, api))) => {
            let connection = state.connection_mut(id);
            fact.is_packed = time::asks(api.0, (fact.began, seen.time), connection);
            let call = Call { request: placed.id, api, asked_at: seen.time, length: pdu.length, fact };
            if is_awaited {
                connection.calls.ask(correlation_id, call);
            } else if connection.calls.next().is_none() {
                time::ends(&call, None, (id, pdu.sender), seen, state);
            }
        }
        (PduKind::Message, None, None) if summary.direction == Direction::Response => {
            time::passes((id, pdu.sender.other()), seen, state)
        }
        _ => {}
    }
}

/// A message in a PDU.
#[derive(Clone, Copy)]
struct Judged<'a> {
    summary: &'a Summary,
    placed: &'a Placed,
    pdu: &'a Pdu<'a>,
    tape: &'a Tape,
    /// The side of the client.
    side: Side,
    kind: &'static Message,
    version: i16,
    view: View<'a>,
    /// Whose request it is, if it is inside an Envelope.
    forwarded: Option<Forwarded>,
}

impl<'a> Judged<'a> {
    /// Returns what has to be kept of a request.
    fn judge(&self, state: &mut State, journal: &mut Journal) -> Asked {
        let Judged { kind, view, .. } = *self;
        if kind.id == PRODUCE_REQUEST.id {
            return Asked::Produce(Sending::read(&view, (self.pdu.length, self.pdu.sighting.time), &state.names));
        }
        self.learn_offsets(state);
        let refusals =
            if rules::may_refuse(kind.id) { Refusals::read(kind, &view, &state.names) } else { Refusals::default() };
        if !refusals.is_empty() {
            let outcome = &mut state.connection_mut(self.pdu.connection).clock.outcome;
            outcome.throttle = refusals.throttled.map_or(Span::ZERO, |(ms, _)| Span::millis(ms.max(0)));
            outcome.has_error = !refusals.errors.is_empty();
        }
        // Most messages have no rules, refuse nothing, end no trouble, and tell nothing that is remembered.
        let may_end = || self.summary.request.is_some() && journal.awaits_any();
        if refusals.is_empty()
            && !rules::is_about(kind.id)
            && !ALSO_READ.contains(&kind.id)
            && !may_end()
            && schema::broker_id(kind).is_none()
        {
            return Asked::Other;
        }
        self.judge_facts(&refusals, state, journal)
    }

    fn judge_facts(&self, refusals: &Refusals<'a>, state: &mut State, journal: &mut Journal) -> Asked {
        let Judged { summary, placed, pdu, tape, kind, version, .. } = *self;
        let firsts = Firsts::of(&self.view);
        let message = self.view.indexed(&firsts);
        let broker = schema::broker_id(kind).and_then(|ord| message.int(ord)?.try_into().ok());
        if let Some(broker) = broker.filter(|_| summary.direction == Direction::Request) {
            state.pdus.set_named_broker(placed.id, broker);
        }
        let (connection, asked) =
            (state.connection(pdu.connection), placed.call.as_ref().map_or(&Asked::Other, |call| &call.fact.asked));
        let own = connection.client_key(self.side, summary.request.unwrap_or(placed.id));
        let client = self.forwarded.map_or(own, |forwarded| ClientKey { id: forwarded.client_id, ..own });
        let quorum_message = quorum::read(kind.id, &message, asked.question().is_some());
        let has_log = kind.id == FETCH_RESPONSE.id || kind.id == FETCH_SNAPSHOT_RESPONSE.id;
        let facts = Facts {
            kind,
            message,
            direction: summary.direction,
            version,
            id: placed.id,
            now: pdu.sighting.time,
            frame: pdu.sighting.frame,
            connection: pdu.connection,
            client,
            user: self.forwarded.map_or(connection.session.user, |forwarded| forwarded.user),
            server: connection.ends[self.side.other() as usize],
            is_local: connection.is_local,
            is_whole: tape.stop().is_none(),
            request: summary.request,
            asked,
            error: schema::error_code(kind)
                .and_then(|ord| message.find(ord))
                .and_then(|found| Some((found.int()?, found.place()))),
            refusals,
            correlation_id: placed.correlation_id,
            content: &self.content(&message, client, state),
            log: &if has_log { log::entries(tape, pdu.captured, &state.names) } else { Vec::new() },
            quorum_message: quorum_message.as_ref().map(|it| (it, replication::cluster(it, pdu.connection, state))),
        };
        look(&facts, pdu.sighting, state, journal);
        learn(&facts, state)
    }

    /// Reads what both rules and the state need of the message.
    fn content<'v>(&self, view: &View<'v>, client: ClientKey, state: &State) -> Content<'v> {
        let content = match self.kind.id {
            id if id == FETCH_RESPONSE.id => self.fetched(view, state).map(Content::Fetched),
            id if id == FETCH_REQUEST.id => None,
            id if id == BROKER_HEARTBEAT_REQUEST.id => {
                Beat::read(view, state.cluster_of_heartbeats(self.pdu.connection)).map(Content::Beat)
            }
            id if id == BROKER_HEARTBEAT_RESPONSE.id => Some(Content::BeatAnswer(BeatAnswer::read(view))),
            id if id == BROKER_REGISTRATION_REQUEST.id => {
                Registration::read(view, client.host, self.tape.stop().is_none(), &state.names)
                    .map(Content::Registration)
            }
            id if id == API_VERSIONS_RESPONSE.id => Some(Content::Offer(SupportedApis::read(view, self.placed.id))),
            id if group::REQUESTS.contains(&id) => group::Request::read(self.kind, view).map(Content::Member),
            id if group::RESPONSES.contains(&id) => group::Response::read(self.kind, view).map(Content::MemberAnswer),
            id => LoginStep::read(id, view, &state.names).map(Content::Login),
        };
        content.unwrap_or(Content::Other)
    }

    /// Records what a Fetch request asks for, how far its response leaves the reader behind, or where records were written.
    fn learn_offsets(&self, state: &mut State) {
        let Judged { kind, view, pdu, .. } = self;
        if [PRODUCE_RESPONSE.id, FETCH_RESPONSE.id].contains(&kind.id) && !view.refuses() {
            state.clients.traffic_at = Some(pdu.sighting.time);
        }
        if let Some(fetching) = Fetching::read(kind.id, view) {
            state.connection_mut(pdu.connection).fetching = fetching;
        }
        if kind.id == FETCH_REQUEST.id {
            time::confirms(view, pdu.connection, pdu.sighting.time, state);
            let connection = state.connection_mut(pdu.connection);
            fetch::offsets(kind.id, view).for_each(|partition| connection.asks_for(&partition));
            fetch::forgotten(view).for_each(|partition| _ = connection.offsets.remove(&partition));
        } else if let (Some(call), true) = (&self.placed.call, kind.id == PRODUCE_RESPONSE.id) {
            let connection = state.connection(pdu.connection);
            let ends = (connection.client_key(self.side, call.request), connection.ends[self.side.other() as usize]);
            progress::written(view, Witness::new(self.placed.id, pdu.sighting), ends, call.fact.asked.sending(), state);
            if call.fact.asked.sending().is_some_and(|sending| sending.waits_for_replicas) {
                time::finds_straggler(view, pdu.connection, call.asked_at, state);
            }
        } else if kind.id == FETCH_RESPONSE.id {
            for partition in fetch::offsets(kind.id, view) {
                let lag = state.connection(pdu.connection).lag(&partition);
                lag.into_iter().for_each(|lag| state.lags.add(self.placed.id, partition.place.at, lag));
            }
        }
    }

    /// The partitions in a Fetch response, if a consumer gets it.
    fn fetched<'v>(&self, view: &View<'v>, state: &State) -> Option<Vec<Fetched<'v>>> {
        let fetching = Some(state.connection(self.pdu.connection).fetching).filter(|it| it.replica.is_none())?;
        let all = fetch::offsets(self.kind.id, view).filter_map(|partition| {
            let asked = partition.offset.saturating_sub(state.lags.get(self.placed.id, partition.place.at)?);
            partition.fetched(asked, fetching.reads_committed, &state.names)
        });
        Some(all.collect())
    }
}

/// Applies all rules to a message. If none calls it refused, its request has succeeded.
fn look(facts: &Facts, at: Sighting, state: &State, journal: &mut Journal) {
    let case = Case::new(facts, state);
    let mut all = rules::of(facts.kind.id).iter().filter(|rules| rules.may_apply(&case)).peekable();
    let may_end = facts.request.is_some() && journal.awaits_any();
    if all.peek().is_none() && !may_end {
        return;
    }
    let who = who(facts, state);
    let scope = who.cluster().and_then(|cluster| state.named(cluster));
    let subject = Subject { who, scope, target: None, server: facts.server };
    let (api, library) = (Some(facts.kind.key), state.library_of(facts.client));
    let occasion = Occasion { at, site: Site::Pdu(facts.id), sign: None, subject, api, aim: case.aim(), library };
    let mut report = Reporter::new(journal, occasion);
    all.for_each(|rules| rules.look(&case, &mut report));
    let is_refused = report.is_refused();
    if may_end {
        purposes::succeeded(facts, &occasion, is_refused, state, journal);
    }
}

/// Who sends a request or gets a response.
fn who(facts: &Facts, state: &State) -> Who {
    let node = || {
        let (message, cluster) = facts.quorum_message?;
        let sender = message.what.sender(message.claim).filter(|id| *id >= 0);
        Some(Who::Node(cluster, sender.or_else(|| facts.asked.question()?.node)?))
    };
    let by_name = || {
        let node = raft_node(&state.names.bytes(facts.client.id?))?;
        Some(Who::Node(state.cluster_of_log(facts.connection), node))
    };
    facts
        .broker()
        .map(|(cluster, id)| Who::Broker(cluster, id))
        .or_else(node)
        .or_else(by_name)
        .unwrap_or(Who::Client(facts.client))
}
