//! Applies the rules to a PDU, and updates the state, in the first pass.

use super::memory::Memory;
use super::pdu::{Pdu, Summary};
use crate::bytes::pdu::PduId;
use crate::bytes::tape::{Firsts, Tape, View};
use crate::bytes::text::{beginning, is_name};
use crate::decode::message::Inner;
use crate::facts::errors::Refusals;
use crate::facts::quorum;
use crate::findings::case::{Case, Facts, Report};
use crate::findings::finding::Findings;
use crate::findings::refused::{Refused, RequestKey};
use crate::findings::series::AllSeries;
use crate::findings::who::Who;
use crate::findings::wording::Wordings;
use crate::net::framing::foreign;
use crate::net::pairing::{Forwarded, PduKind};
use crate::net::tcp::Transport;
use crate::rules::broker::metadata_log;
use crate::rules::network::protocol;
use crate::rules::security::sasl;
use crate::rules::{self, group};
use crate::schema::messages::{DEFAULT_PRINCIPAL_DATA as PRINCIPAL, *};
use crate::schema::{self, Direction, Message, header};
use crate::state::broker::{Address, Suspicions};
use crate::state::client::MAX_NAME;
use crate::state::journal::Change;
use crate::state::log::Entry;
use crate::state::machine::Machine;
use crate::state::text::Text;
use crate::state::topics::Target;
use crate::state::{State, replication};

/// Applies the rules to the message and to the one inside it, and updates the state from both.
pub fn judge(summary: &Summary, pdu: &Pdu, memory: &mut Memory, tape: &Tape) {
    note_controller(summary, pdu, memory);
    memory.state.now_ns = pdu.sighting.time_ns;
    if summary.nature == PduKind::Stray && summary.direction == Direction::Response {
        judge_stray(summary, pdu, memory);
    }
    let (Some(message), Some(id)) = (summary.body, summary.id) else { return };
    let view = View::new(tape.body(), pdu.captured, message.id);
    let log = match message.id {
        id if id == FETCH_RESPONSE.id || id == FETCH_SNAPSHOT_RESPONSE.id => {
            metadata_log::entries(tape, pdu.captured, &memory.state)
        }
        _ => Vec::new(),
    };
    judge_one(summary, id, (message, summary.body_version), view, pdu, memory, (tape, &log));
    let Some(Inner { api: (key, version), message }) = summary.inner else { return };
    if summary.direction == Direction::Request {
        memory.conversations.forward(id, forwarded(&view, (key, version)));
    }
    if let Some(view) = View::inside(tape.events(), pdu.captured, message.id) {
        judge_one(summary, id, (message, version), view, pdu, memory, (tape, &[]));
    }
}

/// Names the protocol of a server that does not speak Kafka's.
fn judge_stray(summary: &Summary, pdu: &Pdu, memory: &mut Memory) {
    let Memory { state, findings, wordings, series, transport, .. } = memory;
    if let Some((id, protocol)) = summary.id.zip(foreign(pdu.captured)) {
        let server = transport.ends(pdu.connection).map(|ends| ends[pdu.sender as usize]);
        let server = server.map_or(Machine::UNKNOWN, |end| Machine::at(end.ip(), end.port(), state));
        let api = summary.api.map_or(-1, |(key, _)| key);
        protocol::answers(protocol, server, state, &mut Report::new((id, api), findings, wordings, series));
    }
}

/// The request inside an Envelope request.
fn forwarded(envelope: &View, api: (i16, i16)) -> Forwarded {
    const USER: u16 = PRINCIPAL.ord("Name");
    let text = |message, ord| {
        let text = View::inside(envelope.events(), envelope.pdu(), message)?.text(ord)?;
        is_name(text).then(|| Box::from(beginning(text, MAX_NAME)))
    };
    let user = text(PRINCIPAL.id, USER).filter(|user| **user != *b"ANONYMOUS");
    Forwarded { api, client_id: text(REQUEST_HEADER.id, header::CLIENT_ID.ord), user }
}

/// APIs that only controllers support.
const OF_CONTROLLERS: [i16; 8] = [
    VOTE_REQUEST.key,
    BEGIN_QUORUM_EPOCH_REQUEST.key,
    END_QUORUM_EPOCH_REQUEST.key,
    FETCH_SNAPSHOT_REQUEST.key,
    BROKER_REGISTRATION_REQUEST.key,
    BROKER_HEARTBEAT_REQUEST.key,
    ALLOCATE_PRODUCER_IDS_REQUEST.key,
    CONTROLLER_REGISTRATION_REQUEST.key,
];

/// Records a server as a controller if it answers an API that only controllers support.
fn note_controller(summary: &Summary, pdu: &Pdu, memory: &mut Memory) {
    let answers = summary.direction == Direction::Response;
    if answers && summary.api.is_some_and(|(key, _)| OF_CONTROLLERS.contains(&key)) {
        let is_plain = memory.conversations.speaks_plain(pdu.connection);
        memory.transport.controller_answers(pdu.connection, pdu.sender, pdu.sighting.time_ns, is_plain);
    }
}

/// Applies the rules to one message, and updates the state.
fn judge_one(
    summary: &Summary,
    id: PduId,
    (message, version): (&'static Message, i16),
    view: View,
    pdu: &Pdu,
    memory: &mut Memory,
    (tape, log): (&Tape, &[Entry]),
) {
    let refusals = match rules::may_refuse(message.id) {
        true => Refusals::read(message, &view, &memory.state),
        false => Refusals::default(),
    };
    // Most messages have no rules, refuse nothing, and tell nothing that is remembered.
    let has_news = !refusals.is_empty() || memory.refused.has_targets(message.key);
    if !has_news && !rules::is_about(message.id) && schema::broker_id(message).is_none() {
        return;
    }
    let firsts = Firsts::of(&view);
    let view = view.indexed(&firsts);
    let answers_quorum = || summary.request.is_some_and(|request| memory.state.asked(request).is_some());
    let quorum_message = quorum::read(message.id, &view, &answers_quorum);
    let (client, server, client_side) = match summary.direction {
        Direction::Request => (pdu.source, pdu.destination, pdu.sender),
        Direction::Response => (pdu.destination, pdu.source, pdu.sender.other()),
    };
    let server_port = pdu.ports[usize::from(summary.direction == Direction::Request)];
    let lags = match message.id == FETCH_RESPONSE.id && !memory.state.groups.is_empty() {
        true => {
            let client = memory.conversations.clients.name(pdu.connection, id);
            group::lag::read(&view, id, client, &memory.offsets, &memory.state)
        }
        false => Vec::new(),
    };
    let error = schema::error_code(message).and_then(|ord| view.find(ord));
    let broker = schema::broker_id(message).and_then(|ord| view.int(ord)?.try_into().ok());
    if let Some(broker) = broker.filter(|_| summary.direction == Direction::Request) {
        memory.conversations.set_named_broker(id, broker);
    }
    let Memory { state, transport, conversations, refused, .. } = memory;
    let reported = (&mut memory.findings, &mut memory.wordings, &mut memory.series);
    let facts = Facts {
        kind: message,
        message: view,
        version,
        id,
        sighting: pdu.sighting,
        conversations,
        connection: pdu.connection,
        client,
        client_side,
        server: endpoint(server, server_port),
        is_local: pdu.is_local,
        is_whole: tape.stop().is_none(),
        request: summary.request,
        error: error.and_then(|found| Some((found.int()?, found.place()))),
        refusals: &refusals,
        correlation_id: pdu.correlation_id().filter(|_| summary.direction == Direction::Request),
        lags: &lags,
        log,
        quorum_message: quorum_message
            .as_ref()
            .map(|quorum_message| (quorum_message, replication::cluster(quorum_message, pdu.connection, state))),
    };
    // First apply all rules, then update the state. Otherwise, a rule would compare the message with itself.
    let suspicions = look(&facts, state, transport, refused, reported);
    for learn in rules::of(message.id).iter().filter_map(|rules| rules.learn) {
        learn(&facts, state, &suspicions);
    }
    if !log.is_empty() {
        metadata_log::learn(log, pdu.connection, (id, pdu.sighting.time_ns), state);
    }
}

/// Applies all rules to a message. Returns their suspicions, which are stored with the request.
fn look(
    facts: &Facts,
    state: &mut State,
    transport: &Transport,
    refused: &mut Refused,
    (findings, wordings, series): (&mut Findings, &mut Wordings, &mut AllSeries),
) -> Suspicions {
    let mut report = Report::new((facts.id, facts.kind.key), findings, wordings, series);
    let mut broker = None;
    let has_refusals = !facts.refusals.is_empty();
    for rules in rules::of(facts.kind.id).iter().filter(|rules| !rules.of_refusals || has_refusals) {
        if !rules.checks.is_empty() && rules.gate.is_none_or(|gate| gate(facts, state)) {
            let subject = rules.subject.and_then(|subject| subject(facts, state));
            broker = broker.or(subject);
            rules.look(&Case::new(facts, state, transport, subject), &mut report);
        }
    }
    let (has_findings, is_refused) = report.result();
    if !has_findings && !is_refused && refused.is_empty() {
        return report.suspicions();
    }
    let who = who(facts, broker, state, transport);
    let attempt = RequestKey { api: facts.kind.key, who, target: None };
    note_result(facts, attempt, is_refused, refused);
    note_targets(facts, attempt, report.refused_targets(), refused, state);
    let suspicions = report.suspicions();
    findings.set_who(facts.id, who);
    suspicions
}

/// Records whether a request was refused or has succeeded.
fn note_result(facts: &Facts, attempt: RequestKey, is_refused: bool, refused: &mut Refused) {
    if is_refused {
        refused.refuses(attempt, facts.sighting.time_ns);
    } else if facts.request.is_some() && facts.error.is_none_or(|(code, _)| code == 0) && !sasl::is_challenge(facts) {
        refused.accepts(attempt);
    }
}

/// The same for its topics and partitions. `failed` are those that were refused.
fn note_targets(facts: &Facts, attempt: RequestKey, failed: &[Target], refused: &mut Refused, state: &mut State) {
    if failed.is_empty() && !refused.has_targets(attempt.api) {
        return;
    }
    let (now_ns, with) = (facts.sighting.time_ns, |target| RequestKey { target: Some(target), ..attempt });
    failed.iter().for_each(|target| refused.refuses(with(*target), now_ns));
    if !(facts.request.is_some() && facts.is_whole) {
        return;
    }
    for target in facts.refusals.served(facts.kind, &facts.message, state) {
        if let (Some(since_ns), Who::Client(client)) = (refused.accepts(with(target)), attempt.who) {
            let after_ms = u32::try_from((now_ns - since_ns) / 1_000_000).unwrap_or_default();
            state.journal.note(facts.id, Some(Change::Served { client, target, after_ms }));
        }
    }
}

/// Who sends a request or gets a response.
fn who(facts: &Facts, broker: Option<(Text, i32)>, state: &State, transport: &Transport) -> Who {
    let node = || {
        let (quorum_message, cluster) = facts.quorum_message?;
        let asked = || state.asked(facts.request?)?.node;
        quorum_message
            .what
            .sender(quorum_message.claim)
            .filter(|id| *id >= 0)
            .or_else(asked)
            .map(|id| Who::Node(cluster, id))
    };
    let client = || {
        let address = || transport.ends(facts.connection).map(|ends| ends[facts.client_side as usize].ip());
        let address = || address().map_or(Text::FORGOTTEN, |ip| Machine::at(ip, 0, state).host);
        let cluster = state.cluster_of(facts.connection).unwrap_or_else(|| state.text(b""));
        Who::named(facts.client_id(state).unwrap_or_else(address), cluster, state)
    };
    broker.map(|(cluster, id)| Who::Broker(cluster, id)).or_else(node).unwrap_or_else(client)
}

/// An address together with a port.
fn endpoint(address: Address, port: u16) -> Address {
    address.rotate_left(16) ^ Address::from(port)
}
