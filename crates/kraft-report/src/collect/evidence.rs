//! Selects the few messages that show a problem.
//!
//! Most of these messages are long gone when the report is built, so a digest is kept of those that may be needed.

use foldhash::HashSet;
use kraft_analysis::Analysis;
use kraft_diagnosis::{
    Argument, Certainty, Citation, Component, Engine, Finding, FindingOrigin, JudgedEpisode, Location, Sentence,
    node_id, say,
};
use kraft_protocol::schema;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::{ConnectionId, Direction, Endpoint, FrameRef, Name, OrderBy, PduId, RedactableText};
use kraft_state::facts::ClientKey;
use kraft_state::{Change, OriginalsOnly, Requester, State};

use crate::data::entry::{Entry, EvidenceItem};
use crate::select::selection::TappedPdu;
use crate::words::texts::{build_text, text_of, write_who};
use crate::words::{changes, filter};

/// Eviction starts when there are this many digests.
const MAX_DIGESTS: usize = 12_000;
/// The number of newest digests that eviction keeps.
const RECENT_DIGESTS_KEPT: usize = 2_000;
/// The number of older exchanges (request and response) that eviction keeps.
const OLD_EXCHANGES_KEPT: usize = 2_000;
/// The number of packets that a proof lists for one reason. All of them are marked.
const MAX_LISTED_PLACES: usize = 5;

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
    api: Option<ApiVersion>,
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
    pub fn add_pdu(&mut self, pdu: &TappedPdu, analysis: &Analysis) {
        let state = analysis.state();
        if !pdu.is_stray {
            self.originals
                .push(pdu.id, &state.connections.copies, MessageDigest::new(pdu, state));
        }
        while let Some(digest) = self.originals.next_released(&state.connections.copies) {
            if self.digests.len() >= MAX_DIGESTS {
                self.evict(analysis.engine());
            }
            self.insert(digest);
        }
    }

    /// Adds the PDUs that were held back as possible copies, and were never proven to be copies.
    pub(crate) fn admit_suspects(&mut self, state: &State) {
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

    /// Gives an entry the proof of its main problem, and the filter for that.
    pub(crate) fn add_proof(&self, entry: &mut Entry, problem: &JudgedEpisode, state: &State) {
        let mut items: Vec<EvidenceItem> = Vec::new();
        let mut counterparts: Vec<&MessageDigest> = Vec::new();
        let mut listed = HashSet::default();
        for citation in self.citations_for(problem, state) {
            let reason = text_of(citation.reason, state);
            for &place in citation.places.iter().take(MAX_LISTED_PLACES) {
                if !listed.insert(place.at.frame) {
                    continue;
                }
                let Some(digest) = self.message_at(place) else {
                    items.push(self.frame_item(place, reason.clone(), problem, state));
                    continue;
                };
                items.push(digest.to_item(reason.clone(), state));
                counterparts.extend(self.counterpart(digest));
            }
        }
        // Each message is shown together with its request or response.
        for digest in counterparts {
            if listed.insert(digest.frame.frame) {
                items.push(digest.to_item(digest.text(state), state));
            }
        }
        entry.proof_filter = filter::of_first_frames(items.iter().map(|item| item.frame));
        items.order_by(|item| item.frame);
        entry.proof = items;
    }

    /// Describes a message that is only marked because its request or response is evidence.
    pub(crate) fn describe_counterpart(&self, pdu: PduId, state: &State) -> RedactableText {
        match self.get(pdu) {
            Some(digest) => digest.text(state),
            None => "The other half of a marked exchange".to_owned().into(),
        }
    }

    /// The packets that show a problem, the most telling first.
    fn citations_for(&self, problem: &JudgedEpisode, state: &State) -> Vec<Citation> {
        let headline = &problem.headline;
        let mut citations = chosen_citations(problem);
        let is_shown_by_tcp = citations.iter().any(|citation| citation.places[0].pdu.is_none());
        if problem.episode.failure.symptom.is_pattern && !is_shown_by_tcp {
            citations.extend(self.last_exchanges(problem));
        }
        if citations.is_empty() {
            citations.push(self.first_and_last(problem));
        }
        if headline.finding.rule.expert_item.is_some() {
            citations.push(Citation::new(headline.origin.location, summary_of(&headline.finding)));
        }
        citations.extend(advertisement(origin_of(problem), state));
        citations.extend(self.context_of(problem, state));
        citations
    }

    /// The messages that lead up to a problem, and the one that ends it.
    fn context_of(&self, problem: &JudgedEpisode, state: &State) -> Vec<Citation> {
        let headline = &problem.headline;
        let origin = origin_of(problem);
        let own_request = self.message_at(origin.location).map(|message| message.request);
        let mut citations = Vec::new();
        let mut cite = |message: Option<&MessageDigest>, reason: Sentence| {
            let other = message.filter(|message| Some(message.request) != own_request);
            citations.extend(other.map(|message| Citation::new(message.location(), reason)));
        };

        let needs_evidence = headline.finding.rule.expert_item.is_some() || problem.citations().next().is_none();
        let evidence = match headline.finding.evidence {
            Some(pdu) if needs_evidence => self.get(pdu),
            _ => None,
        };
        for earlier in self.message_before_event(origin).into_iter().chain(evidence) {
            cite(
                Some(earlier),
                say!("Earlier {message}", message = earlier.describe(state)),
            );
        }
        if let Some(message) = self.last_records(origin, state) {
            let verb = if message.class.is_request { "sends" } else { "receives" };
            let client = message.class.client;
            cite(
                Some(message),
                say!("{client} {verb} records of the affected topic", client, verb),
            );
        }
        let recovery = problem.recovery().and_then(|recovery| self.get(recovery.pdu?));
        cite(recovery, say!("It works again"));
        citations
    }

    /// The last message of a problem, and the few messages before it that have the same client and direction.
    fn last_exchanges(&self, problem: &JudgedEpisode) -> Option<Citation> {
        let last = self.message_at(problem.episode.failure.last)?;
        let is_alike = |digest: &&MessageDigest| {
            digest.class.client == last.class.client && digest.class.is_request == last.class.is_request
        };
        let series = self.backwards_from(last.frame).filter(is_alike).take(MAX_LISTED_PLACES);
        Citation::of_all(series.map(MessageDigest::location), reason_of_occurrence(problem))
    }

    /// The first and the last occurrence of what the text of a problem describes.
    fn first_and_last(&self, problem: &JudgedEpisode) -> Citation {
        let described = problem.described();
        let own = described.origin.location;
        let model = self.message_at(own);
        let locate = |at: FrameRef| {
            if at == own.at {
                return own;
            }
            self.in_frame(at, model).map_or(at.into(), MessageDigest::location)
        };
        let first = locate(described.frames.first().unwrap_or(described.occurrences.first));
        let last = locate(described.occurrences.last);
        Citation {
            places: [first, last].into_iter().collect(),
            reason: reason_of_occurrence(problem),
        }
    }

    /// The item for a frame without a digest: a packet of TCP, TLS or DNS, or a message that was evicted.
    fn frame_item(
        &self,
        place: Location,
        reason: RedactableText,
        problem: &JudgedEpisode,
        state: &State,
    ) -> EvidenceItem {
        let origin = origin_of(problem);
        let label = if origin.location.at == place.at {
            origin.event
        } else {
            None
        };
        // The previous message may identify the client better than the event does.
        let previous = self.message_before_event(origin);
        let is_evicted = place.pdu.is_some_and(|pdu| self.get(pdu).is_none());
        let client = match previous {
            // It may be the message of somebody else, such as a lag exporter.
            _ if is_evicted => None,
            Some(message) => Some(message.client_name(state)),
            None => Some(build_text(|out| write_who(origin.affected(), &state.names, out))),
        };
        let occurrences = problem.described().occurrences;
        let is_occurrence = [origin.location.at, occurrences.first, occurrences.last].contains(&place.at);
        let server = if is_evicted { None } else { origin.attributes.server };
        EvidenceItem {
            time: place.at.time,
            frame: place.at.frame,
            frame_in_file: None,
            client,
            server: server.and_then(|server| server_name(server, state)),
            is_from_client: label.and_then(|label| label.is_from_client),
            is_error: origin.event.is_some() && is_occurrence,
            text: label.map_or_else(|| reason.clone(), |label| label.text.to_owned().into()),
            reason,
        }
    }

    /// The message at a location, if it is in the frame of that location. The location of a close with a request in
    /// flight has the PDU of the request but the frame of the close, and so gives `None`.
    fn message_at(&self, place: Location) -> Option<&MessageDigest> {
        self.get(place.pdu?)
            .filter(|digest| digest.frame.frame == place.at.frame)
    }

    /// The response to a request, or the request of a response.
    fn counterpart(&self, message: &MessageDigest) -> Option<&MessageDigest> {
        let start = self.digests.partition_point(|digest| digest.id < message.request);
        self.digests[start..]
            .iter()
            .find(|other| other.request == message.request && other.id != message.id)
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
    fn last_records(&self, origin: &FindingOrigin, state: &State) -> Option<&MessageDigest> {
        let client = origin.affected().client()?;
        let topic = origin.attributes.target?.topic;
        let is_of_topic = |(counted, _)| state.names.resolve_placeholder(counted) == topic;
        self.backwards_from(origin.location.at)
            .find(|digest| digest.class.client == client && digest.records.is_some_and(is_of_topic))
    }

    /// The last message on the connection of an event.
    fn message_before_event(&self, origin: &FindingOrigin) -> Option<&MessageDigest> {
        let connection = origin.event?.connection?;
        self.backwards_from(origin.location.at)
            .find(|digest| digest.connection == connection)
    }
}

/// The packets that the checks have chosen. One that shows the symptom and its cause has both reasons.
fn chosen_citations(problem: &JudgedEpisode) -> Vec<Citation> {
    let mut citations = problem.episode.failure.citations.clone();
    let Some(cause) = problem.headline.finding.citation.as_deref() else {
        return citations;
    };
    match citations.iter_mut().find(|known| known.places == cause.places) {
        Some(known) => {
            known.reason = say!(
                "{cause}. {effect}",
                cause = cause.reason.clone(),
                effect = known.reason.clone()
            );
        }
        None => citations.push(cause.clone()),
    }
    citations
}

/// The response that has advertised the address of a connection on which nothing was read.
fn advertisement(origin: &FindingOrigin, state: &State) -> Option<Citation> {
    let is_endpoint = matches!(origin.component, Component::Endpoint { .. });
    if !is_endpoint || origin.event?.connection.is_some() {
        return None;
    }
    let advertised = &state.endpoints.advertised;
    let found = state.advertiser_of(origin.attributes.server?)?;
    let reason = say!(
        "Broker {id} advertises {address}",
        id = node_id(found.broker?),
        address = found.address
    );
    Some(Citation::new(advertised.responses(found.address)?.first, reason))
}

/// The summary of the rule of a finding, marked as "likely" if the finding is only likely.
fn summary_of(finding: &Finding) -> Sentence {
    let summary = Sentence::from(finding.rule.info.summary);
    if finding.certainty() == Certainty::Likely {
        summary.likely()
    } else {
        summary
    }
}

/// The message or event at which a problem was found. A cause that is found at the end of the capture has none of its own.
fn origin_of(problem: &JudgedEpisode) -> &FindingOrigin {
    let own = &problem.headline.origin;
    match (own.event, own.location.pdu, &problem.symptom) {
        (None, None, Some(symptom)) => &symptom.origin,
        _ => own,
    }
}

/// The reason that is shown for any occurrence of a problem: the summary of its rule, after its error code or its
/// partition.
pub(crate) fn reason_of_occurrence(problem: &JudgedEpisode) -> Sentence {
    let episode = &problem.episode;
    let described = problem.described();
    // The symptom of a client that is slow all along says little about one of its messages.
    let has_better_cause = problem.headline.finding.rule.is_note() && described.frames.numbers().is_none();
    let summary = summary_of(if has_better_cause {
        &problem.headline.finding
    } else {
        &described.finding
    });
    match episode.failure.attributes.error {
        Some(code) if !episode.has_mixed_failures => say!("{error}: {summary}", error = Argument::Error(code), summary),
        _ => match episode.failure.attributes.with(problem.component).target {
            Some(target) => say!("{target}: {summary}", target, summary),
            None => summary,
        },
    }
}

/// The requests of the old exchanges that are most likely to be needed: first those that problems refer to, then the
/// last and the first of each class, because those are what rules remember.
fn exchanges_to_keep(old: &[MessageDigest], engine: &Engine) -> HashSet<PduId> {
    let mut referenced_frames: HashSet<u32> = engine.recovery_frames().collect();
    let mut referenced_pdus = HashSet::default();
    for logged in engine.log.findings() {
        referenced_frames.extend([
            logged.occurrences.first.frame,
            logged.origin.location.at.frame,
            logged.occurrences.last.frame,
        ]);
        referenced_pdus.extend(logged.finding.evidence);
    }

    let of_findings = engine
        .log
        .findings()
        .filter_map(|logged| logged.finding.citation.as_deref());
    let of_episodes = engine.episodes().flat_map(|episode| &episode.failure.citations);
    for citation in of_findings.chain(of_episodes) {
        referenced_pdus.extend(citation.places.iter().filter_map(|place| place.pdu));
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

    const fn location(&self) -> Location {
        Location {
            at: self.frame,
            pdu: Some(self.id),
        }
    }

    fn to_item(self, reason: RedactableText, state: &State) -> EvidenceItem {
        EvidenceItem {
            time: self.frame.time,
            frame: self.frame.frame,
            frame_in_file: None,
            client: Some(self.client_name(state)),
            server: server_name(self.class.server, state),
            is_from_client: Some(self.class.is_request),
            is_error: self.class.error.is_some(),
            text: self.text(state),
            reason,
        }
    }

    fn text(&self, state: &State) -> RedactableText {
        text_of(self.describe(state), state)
    }

    /// Returns `Fetch v17 response: 64 records of orders`.
    fn describe(&self, state: &State) -> Sentence {
        let half = if self.class.is_request { " request" } else { " response" };
        let api = match self.class.api {
            Some(ApiVersion { key, version }) => match schema::api(key) {
                Some(api) => say!("{api} v{version}", api = api.name, version),
                None => say!("API key {key} v{version}", key, version),
            },
            None => say!("Unknown"),
        };
        let group = self.group.map(|group| say!(", group {group}", group));
        let records = self.records.map(|(topic, count)| {
            let s = if count == 1 { "" } else { "s" };
            say!(": {count} record{s} of {topic}", count, s, topic)
        });
        let change = self.change.and_then(|change| changes::describe(change, state));
        let outcome = match self.class.error {
            Some(code) => Some(say!(": {error}", error = Argument::Error(code.into()))),
            None => change.map(|change| say!(": {change}", change)),
        };
        say!(
            "{api}{half}{group}{records}{outcome}",
            api,
            half,
            group,
            records,
            outcome
        )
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

fn server_name(server: Endpoint, state: &State) -> Option<RedactableText> {
    server.host.is_known().then(|| text_of(server, state))
}

/// The name of a broker or quorum node. Returns `None` if it was evicted.
fn requester_name(requester: Requester, state: &State) -> Option<Sentence> {
    match requester {
        Requester::Broker(id) => {
            let process = state.cluster.brokers.process(id)?;
            let listener = process.listener;
            let at = listener.is_known().then(|| say!(" at {listener}", listener));
            Some(say!("broker {broker}{at}", broker = node_id(process.node.id), at))
        }
        Requester::Node(id) => {
            let node = state.cluster.quorum_nodes.get(id)?;
            let second = if node.is_duplicate { ", second process" } else { "" };
            Some(say!("node {id}{second}", id = node_id(node.node), second))
        }
    }
}
