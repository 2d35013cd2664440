//! Selects the few messages that show a problem.
//!
//! Most of these messages are long gone when the report is built, so a digest is kept of those that may be needed.

use std::fmt::Write;

use foldhash::HashSet;

use super::changes;
use super::entry::{EvidenceItem, build_text, write_who};
use super::selection::TappedPdu;
use crate::analysis::Analysis;
use crate::diagnosis::component::Component;
use crate::diagnosis::engine::Engine;
use crate::diagnosis::finding::{EventLabel, Occasion};
use crate::diagnosis::problems::Diagnosed;
use crate::diagnosis::sentence::{Argument, Sentence, say};
use crate::facts::client::ClientKey;
use crate::schema;
use crate::schema::messages::METADATA_REQUEST;
use crate::state::State;
use crate::state::connection::copies::OriginalsOnly;
use crate::state::connection::parties::Requester;
use crate::state::timeline::changes::Change;
use crate::util::name::{Endpoint, Name, RedactableText};
use crate::util::pdu::{ConnectionId, Direction, FrameRef, PduId};

/// Eviction starts when there are this many digests.
const MAX_DIGESTS: usize = 12_000;
/// The number of newest digests that eviction keeps.
const RECENT_DIGESTS_KEPT: usize = 2_000;
/// The number of older exchanges (request and response) that eviction keeps.
const OLD_EXCHANGES_KEPT: usize = 2_000;

/// The data about a message that its [`EvidenceItem`] needs.
#[derive(Clone, Copy, Debug)]
struct MessageDigest {
    id: PduId,
    /// The request of the exchange. For a request, this is `id`.
    request: PduId,
    frame: FrameRef,
    connection: ConnectionId,
    class: MessageClass,
    /// The first topic with records, and the number of its records.
    records: Option<(Name, u32)>,
    group: Option<Name>,
    /// The first change that a response causes. The change from a request would say no more than its API.
    change: Option<Change>,
}

/// Messages of the same class are about equally good as evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct MessageClass {
    client: ClientKey,
    /// Distinguishes two processes on one host that have the same client id.
    requester: Option<Requester>,
    server: Endpoint,
    api: Option<(i16, i16)>,
    is_request: bool,
    error: Option<i16>,
    has_records: bool,
}

/// The digests of the messages that may be needed as evidence. A capture has one such log, which no filter applies
/// to, so that all reports and the marks on the packets show the same proof.
#[derive(Debug, Default)]
pub struct EvidenceLog {
    /// In capture order.
    digests: Vec<MessageDigest>,
    originals: OriginalsOnly<MessageDigest>,
}

impl EvidenceLog {
    /// Adds the digest of a PDU in the first pass, unless it is a copy.
    pub(crate) fn add_pdu(&mut self, pdu: &TappedPdu, analysis: &Analysis) {
        let state = &analysis.state;
        if !pdu.is_stray {
            self.originals
                .push(pdu.id, &state.connections.copies, MessageDigest::new(pdu, state));
        }
        while let Some(digest) = self.originals.next_released(&state.connections.copies) {
            if self.digests.len() >= MAX_DIGESTS {
                self.evict(&analysis.engine);
            }
            self.insert(digest);
        }
    }

    /// Adds the PDUs that were held back as possible copies, because nothing has proven it.
    pub(super) fn admit_suspects(&mut self, state: &State) {
        for digest in self.originals.release_all(&state.connections.copies) {
            self.insert(digest);
        }
    }

    fn insert(&mut self, digest: MessageDigest) {
        let newer = self
            .digests
            .iter()
            .rev()
            .take_while(|other| other.id > digest.id)
            .count();
        self.digests.insert(self.digests.len() - newer, digest);
    }

    /// Evicts all digests except the newest ones and some old exchanges.
    fn evict(&mut self, engine: &Engine) {
        let (old, recent) = self.digests.split_at(MAX_DIGESTS - RECENT_DIGESTS_KEPT);
        let kept_requests = exchanges_to_keep(old, engine);
        let first_recent = recent[0].id;
        self.digests
            .retain(|digest| digest.id >= first_recent || kept_requests.contains(&digest.request));
    }

    /// The messages and connection events that show a problem, in capture order.
    pub(crate) fn evidence_for(&self, problem: &Diagnosed, state: &State) -> Vec<EvidenceItem> {
        let headline = &problem.headline;
        let mut occasion = &headline.occasion;
        // A cause that is found at the end of the capture has no event of its own.
        if let (None, None, Some(symptom)) = (occasion.event, occasion.location.pdu, &problem.symptom) {
            occasion = &symptom.occasion;
        }
        let mut relevant: Vec<&MessageDigest> = Vec::new();
        relevant.extend(problem.recovery().and_then(|recovery| self.get(recovery.pdu?)));
        relevant.extend(self.last_records(occasion, state));

        let mut connection_event = None;
        if let Some(label) = occasion.event {
            let previous = self.message_before_event(label, occasion, state);
            relevant.extend(previous);
            connection_event = Some(event_item(label, occasion, previous, state));
        } else {
            let message = occasion.location.pdu.and_then(|pdu| self.get(pdu));
            relevant.extend(message);
            relevant.extend(headline.evidence.and_then(|pdu| self.get(pdu)));
            relevant.extend(self.in_frame(headline.occurrences.first, message));
            relevant.extend(self.in_frame(headline.occurrences.last, message));
        }

        // Each message is shown together with its request or response.
        let requests: HashSet<PduId> = relevant.iter().map(|digest| digest.request).collect();
        let mut items: Vec<EvidenceItem> = self
            .digests
            .iter()
            .filter(|digest| requests.contains(&digest.request))
            .map(|digest| digest.to_item(state))
            .collect();
        items.extend(connection_event);
        items.sort_by_key(|item| item.frame);
        items
    }

    fn get(&self, pdu: PduId) -> Option<&MessageDigest> {
        let index = self.digests.binary_search_by_key(&pdu, |digest| digest.id).ok()?;
        self.digests.get(index)
    }

    /// The digests up to and including a frame, newest first.
    fn backwards_from(&self, at: FrameRef) -> impl Iterator<Item = &MessageDigest> {
        let end = self.digests.partition_point(|digest| digest.frame.frame <= at.frame);
        self.digests[..end].iter().rev()
    }

    /// A message in a frame. If there are several, the one that is most similar to `model`.
    fn in_frame(&self, at: FrameRef, model: Option<&MessageDigest>) -> Option<&MessageDigest> {
        let candidates = self
            .backwards_from(at)
            .take_while(|digest| digest.frame.frame == at.frame);
        candidates.max_by_key(|digest| {
            let model = model?;
            Some((
                digest.id == model.id,
                digest.class == model.class,
                digest.class.api == model.class.api,
            ))
        })
    }

    /// The last message in which the affected client has produced or consumed records of the affected topic.
    fn last_records(&self, occasion: &Occasion, state: &State) -> Option<&MessageDigest> {
        let client = occasion.affected().client()?;
        let topic = occasion.involved.target?.topic;
        let is_of_topic = |(counted, _)| state.names.resolve_placeholder(counted) == topic;
        self.backwards_from(occasion.location.at)
            .find(|digest| digest.class.client == client && digest.records.is_some_and(is_of_topic))
    }

    /// The message that led to a connection event: the last one on that connection, or else the Metadata response that
    /// may have advertised the address to the client.
    fn message_before_event(&self, label: EventLabel, occasion: &Occasion, state: &State) -> Option<&MessageDigest> {
        if let Some(connection) = label.connection {
            return self
                .backwards_from(occasion.location.at)
                .find(|digest| digest.connection == connection);
        }
        let host = occasion.affected().client()?.host;
        let _advertised = state
            .endpoints
            .advertised
            .find(occasion.involved.server?, &state.names)?;
        self.backwards_from(occasion.location.at).find(|digest| {
            let class = &digest.class;
            let is_metadata = class.api.is_some_and(|(key, _)| key == METADATA_REQUEST.key);
            class.client.host == host && is_metadata && !class.is_request
        })
    }
}

/// The requests of the old exchanges that are most likely to be needed: first those that problems refer to, then the
/// last and the first of each class, because those are what rules remember.
fn exchanges_to_keep(old: &[MessageDigest], engine: &Engine) -> HashSet<PduId> {
    let mut referenced_frames: HashSet<u32> = engine.recovery_frames().collect();
    let mut referenced_pdus = HashSet::default();
    for finding in engine.log.findings() {
        referenced_frames.extend([
            finding.occurrences.first.frame,
            finding.occasion.location.at.frame,
            finding.occurrences.last.frame,
        ]);
        referenced_pdus.extend(finding.evidence);
    }

    let referenced = old
        .iter()
        .filter(|digest| referenced_frames.contains(&digest.frame.frame) || referenced_pdus.contains(&digest.id));
    let last_of_class = first_of_each_class(old.iter().rev());
    let first_of_class = first_of_each_class(old.iter());

    let mut requests = HashSet::default();
    for digest in referenced.chain(last_of_class).chain(first_of_class) {
        requests.insert(digest.request);
        if requests.len() == OLD_EXCHANGES_KEPT {
            break;
        }
    }
    requests
}

fn first_of_each_class<'a>(
    digests: impl Iterator<Item = &'a MessageDigest>,
) -> impl Iterator<Item = &'a MessageDigest> {
    let mut classes = HashSet::default();
    digests.filter(move |digest| classes.insert(digest.class))
}

impl MessageDigest {
    fn new(pdu: &TappedPdu, state: &State) -> MessageDigest {
        // Replicated records prove little. The metadata log has only a topic id, so it is skipped, too.
        let records = if pdu.is_replica {
            None
        } else {
            let mut with_records = pdu.traffic.topics.iter().filter(|traffic| traffic.records > 0);
            with_records.find_map(|traffic| Some((traffic.topic?, traffic.records)))
        };
        let is_request = pdu.direction == Direction::Request;
        let change = if is_request {
            None
        } else {
            state
                .timeline
                .changes
                .caused_by(pdu.id)
                .next()
                .map(|(_, change)| change)
        };

        MessageDigest {
            id: pdu.id,
            request: pdu.request_id(),
            frame: pdu.frame_ref,
            connection: pdu.connection,
            class: MessageClass {
                client: pdu.client,
                requester: pdu.requester(state),
                server: pdu.server,
                api: pdu.api,
                is_request,
                error: pdu.traffic.error,
                has_records: records.is_some(),
            },
            records,
            group: pdu.traffic.group,
            change,
        }
    }

    fn to_item(self, state: &State) -> EvidenceItem {
        EvidenceItem {
            time: self.frame.time,
            frame: self.frame.frame,
            client: self.client_name(state),
            server: build_text(|out| state.names.write_endpoint(self.class.server, out)),
            is_from_client: Some(self.class.is_request),
            is_error: self.class.error.is_some(),
            text: self.describe(state),
        }
    }

    /// Returns `Fetch v17 response: 64 records of orders`.
    fn describe(&self, state: &State) -> RedactableText {
        let mut out = RedactableText::default();
        let _ = match self.class.api {
            Some((key, version)) => match schema::api(key) {
                Some(api) => write!(out.text, "{} v{version}", api.name),
                None => write!(out.text, "API key {key} v{version}"),
            },
            None => write!(out.text, "Unknown"),
        };
        out.text
            .push_str(if self.class.is_request { " request" } else { " response" });

        if let Some(group) = self.group {
            say!(", group {group}", group).write(&state.names, &mut out);
        }
        if let Some((topic, count)) = self.records {
            let s = if count == 1 { "" } else { "s" };
            say!(": {count} record{s} of {topic}", count, s, topic).write(&state.names, &mut out);
        }
        if let Some(code) = self.class.error {
            say!(": {error}", error = Argument::Error(code.into())).write(&state.names, &mut out);
        } else if let Some(change) = self.change.and_then(|change| changes::describe(change, state)) {
            say!(": {change}", change).write(&state.names, &mut out);
        }
        out
    }

    /// Returns `broker 1 at kafka-1:9092`, `node 3001`, or `shop (10.0.0.7)`.
    fn client_name(&self, state: &State) -> RedactableText {
        let node_name = self
            .class
            .requester
            .and_then(|requester| requester_name(requester, state));
        build_text(|out| match node_name {
            Some(name) => name.write(&state.names, out),
            None => write_who(Component::Client(self.class.client, None), &state.names, out),
        })
    }
}

/// The name of a broker or quorum node. Returns `None` if it was evicted.
fn requester_name(requester: Requester, state: &State) -> Option<Sentence> {
    match requester {
        Requester::Broker(id) => {
            let process = state.cluster.processes.get(id)?;
            let listener = process.listener;
            let at = listener.is_known().then(|| say!(" at {listener}", listener));
            Some(say!("broker {broker}{at}", broker = process.node.id, at))
        }
        Requester::Node(id) => {
            let node = state.cluster.quorum_nodes.get(id)?;
            let second = if node.is_duplicate { ", second process" } else { "" };
            Some(say!("node {id}{second}", id = node.node, second))
        }
    }
}

/// The item for a connection event. The `previous` message may identify the client better than the event does.
fn event_item(label: EventLabel, occasion: &Occasion, previous: Option<&MessageDigest>, state: &State) -> EvidenceItem {
    let client = match previous {
        Some(message) => message.client_name(state),
        None => build_text(|out| write_who(occasion.affected(), &state.names, out)),
    };
    EvidenceItem {
        time: occasion.location.at.time,
        frame: occasion.location.at.frame,
        client,
        server: build_text(|out| {
            state
                .names
                .write_endpoint(occasion.involved.server.unwrap_or(Endpoint::UNKNOWN), out);
        }),
        is_from_client: label.is_from_client,
        is_error: true,
        text: label.text.to_owned().into(),
    }
}
