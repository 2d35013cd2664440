//! The few messages that show a trouble. Most are long past when the report is made, so an outline of some is kept.

use std::fmt::Write;

use foldhash::HashSet;

use super::changes;
use super::entry::{EvidenceItem, ExplainedProblem, build_text, write_who};
use super::selection::TappedPdu;
use crate::analysis::Analysis;
use crate::bytes::name::{Endpoint, Name, RedactableText};
use crate::bytes::pdu::{ConnectionId, Direction, FrameRef, PduId};
use crate::facts::client::ClientKey;
use crate::findings::journal::Journal;
use crate::findings::problem::{Basis, EventLabel};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::{Subject, Who};
use crate::schema;
use crate::schema::messages::METADATA_REQUEST;
use crate::state::State;
use crate::state::changes::Change;
use crate::state::connection::Requester;
use crate::state::process::BrokerProcess;

/// The number of outlines at which they are thinned out.
const MOST: usize = 12_000;
/// The number of the newest ones that then stay, and of calls among the others.
const RECENT: usize = 2_000;
const EARLIER_CALLS: usize = 2_000;

/// What a picture says of a message.
#[derive(Clone, Copy, Debug)]
struct MessageDigest {
    id: PduId,
    /// The request: this message, or the one that it answers.
    call: PduId,
    at: FrameRef,
    connection: ConnectionId,
    kind: MessageClass,
    /// The first topic with records, and their number.
    load: Option<(Name, u32)>,
    group: Option<Name>,
    /// The first thing that it changes, if it is a response. A request says no more than its API.
    change: Option<Change>,
}

/// Messages of the same kind say much the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct MessageClass {
    client: ClientKey,
    /// Two processes on one host may have the same client id.
    requester: Option<Requester>,
    server: Endpoint,
    api: Option<(i16, i16)>,
    is_request: bool,
    error: Option<i16>,
    has_records: bool,
}

/// The outlines of the messages that may be needed, in the order of the capture.
#[derive(Debug, Default)]
pub(crate) struct EvidenceLog(Vec<MessageDigest>);

impl EvidenceLog {
    /// Counts a PDU.
    pub(crate) fn add_pdu(&mut self, seen: &TappedPdu, Analysis { state, journal, .. }: &Analysis) {
        if self.0.len() == MOST {
            self.thin_out(journal);
        }
        let TappedPdu {
            id,
            frame_ref: at,
            connection,
            client,
            server,
            api,
            traffic: ref cargo,
            ..
        } = *seen;
        // The metadata log has only an id, and records that are copied prove little.
        let load = cargo
            .topics
            .iter()
            .filter(|it| it.records > 0 && !seen.is_replica)
            .find_map(|it| Some((it.topic?, it.records)));
        let is_request = seen.direction == Direction::Request;
        let requester = seen.requester(state);
        let kind = MessageClass {
            client,
            requester,
            server,
            api,
            is_request,
            error: cargo.error,
            has_records: load.is_some(),
        };
        let change = state
            .changes
            .caused_by(id)
            .map(|(_, change)| change)
            .next()
            .filter(|_| !is_request);
        self.0.push(MessageDigest {
            id,
            call: seen.request_id(),
            at,
            connection,
            kind,
            load,
            group: cargo.group,
            change,
        });
    }

    /// Keeps the newest ones, those that troubles name, and the last and the first of each kind: these are what rules remember.
    fn thin_out(&mut self, journal: &Journal) {
        let mut frames = HashSet::default();
        let mut evidence = HashSet::default();
        for (_, trouble) in journal.problems() {
            let Some(said) = trouble.explanation() else { continue };
            let ended = trouble.resolved_at.map(|(at, _)| at);
            frames.extend(
                [trouble.occurrences.first, said.at, trouble.occurrences.last]
                    .into_iter()
                    .chain(ended)
                    .map(|at| at.frame),
            );
            evidence.extend(if let Some(Basis::Message(_, earlier)) = said.basis {
                earlier
            } else {
                None
            });
        }
        let (earlier, recent) = self.0.split_at(MOST - RECENT);
        let mut last_kinds = HashSet::default();
        let mut first_kinds = HashSet::default();
        let named = earlier
            .iter()
            .filter(|it| frames.contains(&it.at.frame) || evidence.contains(&it.id));
        let last = earlier.iter().rev().filter(|it| last_kinds.insert(it.kind));
        let first = earlier.iter().filter(|it| first_kinds.insert(it.kind));
        let mut calls = HashSet::default();
        named
            .chain(last)
            .chain(first)
            .filter(|it| calls.insert(it.call))
            .take(EARLIER_CALLS)
            .for_each(drop);
        let newest = recent[0].id;
        self.0.retain(|it| it.id >= newest || calls.contains(&it.call));
    }

    /// The messages and events that show a trouble, in the order of the capture.
    pub(crate) fn evidence_for(
        &self,
        ExplainedProblem {
            problem: trouble,
            explanation: said,
            ..
        }: &ExplainedProblem,
        state: &State,
    ) -> Vec<EvidenceItem> {
        let subject = trouble.subject;
        let mut shown = vec![
            trouble.resolved_at.and_then(|(_, pdu)| self.of(pdu?)),
            self.records_for(subject, said.at),
        ];
        let mut events = Vec::new();
        match said.basis {
            Some(Basis::Message(pdu, evidence)) => {
                let own = self.of(pdu);
                shown.extend([own, evidence.and_then(|pdu| self.of(pdu))]);
                shown.extend([trouble.occurrences.first, trouble.occurrences.last].map(|at| self.in_frame(at, own)));
            }
            Some(Basis::Event(sign)) => {
                let before = self.before(sign, subject, said.at, state);
                shown.push(before);
                events.push(event(sign, (subject, before), said.at, state));
            }
            None => {}
        }
        let calls: HashSet<PduId> = shown.into_iter().flatten().map(|it| it.call).collect();
        let messages = self.0.iter().filter(|it| calls.contains(&it.call));
        let mut all: Vec<EvidenceItem> = messages.map(|it| it.exhibit(state)).chain(events).collect();
        all.sort_by_key(|it| it.frame);
        all
    }

    fn of(&self, pdu: PduId) -> Option<&MessageDigest> {
        self.0.get(self.0.binary_search_by_key(&pdu, |it| it.id).ok()?)
    }

    /// Those up to a frame, the last one first.
    fn up_to(&self, at: FrameRef) -> impl Iterator<Item = &MessageDigest> + Clone {
        self.0[..self.0.partition_point(|it| it.at.frame <= at.frame)]
            .iter()
            .rev()
    }

    /// The message in a frame. Of several, it is one with the same API as `like`.
    fn in_frame(&self, at: FrameRef, like: Option<&MessageDigest>) -> Option<&MessageDigest> {
        let all = self.up_to(at).take_while(|it| it.at.frame == at.frame);
        all.max_by_key(|it| like.map(|like| (it.id == like.id, it.kind == like.kind, it.kind.api == like.kind.api)))
    }

    /// The last records that a client has written to the topic of a trouble, or read from it.
    fn records_for(&self, Subject { who, target, .. }: Subject, at: FrameRef) -> Option<&MessageDigest> {
        let client = who.client()?;
        let topic = target?.topic;
        self.up_to(at)
            .find(|it| it.kind.client == client && it.load.is_some_and(|(of, _)| of == topic))
    }

    /// What has led to an event: the last message on its connection, or the one that may have told the client the address.
    fn before(&self, sign: EventLabel, subject: Subject, at: FrameRef, state: &State) -> Option<&MessageDigest> {
        if let Some(connection) = sign.connection {
            return self.up_to(at).find(|it| it.connection == connection);
        }
        let (host, _) = subject
            .who
            .client()
            .map(|it| it.host)
            .zip(state.advertised.find(subject.server, &state.names))?;
        let is_metadata =
            |kind: MessageClass| !kind.is_request && kind.api.is_some_and(|(key, _)| key == METADATA_REQUEST.key);
        self.up_to(at)
            .find(|it| it.kind.client.host == host && is_metadata(it.kind))
    }
}

impl MessageDigest {
    /// `Fetch v17 response: 64 records of orders`.
    fn exhibit(&self, state: &State) -> EvidenceItem {
        let MessageClass {
            server,
            api,
            is_request,
            error,
            ..
        } = self.kind;
        let mut text = RedactableText::default();
        let _ = match api.map(|(key, version)| (schema::api(key), key, version)) {
            Some((Some(api), _, version)) => write!(text.text, "{} v{version}", api.name),
            Some((None, key, version)) => write!(text.text, "API key {key} v{version}"),
            None => write!(text.text, "Unknown"),
        };
        text.text.push_str(if is_request { " request" } else { " response" });
        let details = [
            self.group.map(|group| say!(", group {group}", group)),
            self.load.map(|(topic, count)| {
                say!(
                    ": {count} record{s} of {topic}",
                    count,
                    s = if count == 1 { "" } else { "s" },
                    topic
                )
            }),
            error.map(|code| say!(": {error}", error = Argument::Error(code.into()))),
            self.change
                .filter(|_| error.is_none())
                .and_then(|it| changes::sentence(it, state))
                .map(|it| say!(": {it}", it)),
        ];
        details
            .into_iter()
            .flatten()
            .for_each(|detail| detail.write(&state.names, &mut text));
        let client = self.client(state);
        let server = build_text(|out| state.names.write_endpoint(server, out));
        let FrameRef { frame, time } = self.at;
        EvidenceItem {
            time,
            frame,
            client,
            server,
            is_of_client: Some(is_request),
            is_error: error.is_some(),
            text,
        }
    }

    /// `broker 1 at kafka-1:9092`, `node 3001`, or `shop (10.0.0.7)`.
    fn client(&self, state: &State) -> RedactableText {
        let name = self.kind.requester.and_then(|requester| match requester {
            Requester::Broker(process) => {
                let BrokerProcess { broker, listener, .. } = *state.processes.get(process)?;
                Some(say!(
                    "broker {broker}{at}",
                    broker,
                    at = listener.is_known().then(|| say!(" at {listener}", listener))
                ))
            }
            Requester::Node(member) => {
                let member = state.quorum_nodes.get(member)?;
                Some(say!(
                    "node {id}{second}",
                    id = member.node,
                    second = if member.is_duplicate { ", second process" } else { "" }
                ))
            }
        });
        build_text(|out| match name {
            Some(name) => name.write(&state.names, out),
            None => write_who(Who::Client(self.kind.client), &state.names, out),
        })
    }
}

/// An event. The message that has led to it may know more of the client.
fn event(
    sign: EventLabel,
    (subject, before): (Subject, Option<&MessageDigest>),
    at: FrameRef,
    state: &State,
) -> EvidenceItem {
    let client = before.map_or_else(
        || build_text(|out| write_who(subject.who, &state.names, out)),
        |it| it.client(state),
    );
    let server = build_text(|out| state.names.write_endpoint(subject.server, out));
    let text = sign.text.to_owned().into();
    EvidenceItem {
        time: at.time,
        frame: at.frame,
        client,
        server,
        is_of_client: sign.is_from_client,
        is_error: true,
        text,
    }
}
