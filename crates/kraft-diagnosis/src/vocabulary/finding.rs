//! A finding: what a rule says about one place in the capture.

use std::hash::Hash;

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::error_codes::ErrorCode;
use kraft_protocol::util::{ConnectionId, FindingId, FrameRef, NameTable, PduId, PduRef, TextSink};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::{Occurrences, State};
use smallvec::SmallVec;

use super::component::{Attributes, Component};
use super::concerned::Concerned;
use super::frames::FrameSet;
use super::hash::hash_of;
use super::period::Period;
use super::rule::{Claim, Rule};
use super::sentence::{Argument, Certainty, Sentence};
use super::settings::Audience;

/// The place in the capture that shows something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Location {
    /// The frame and its time.
    pub at: FrameRef,
    /// The PDU. `None` for an event of TCP or TLS.
    pub pdu: Option<PduId>,
}

impl From<PduRef> for Location {
    fn from(pdu: PduRef) -> Location {
        Location {
            at: pdu.frame_ref(),
            pdu: Some(pdu.pdu),
        }
    }
}

impl From<FrameRef> for Location {
    fn from(at: FrameRef) -> Location {
        Location { at, pdu: None }
    }
}

/// Packets that show a fault, and what each of them proves.
#[derive(Clone, Debug)]
pub struct Citation {
    /// The messages or frames, in capture order. Never empty.
    pub places: SmallVec<Location, 1>,
    /// A few words that hold for each of them: `The group commits offset 3 of orders-0 again`.
    pub reason: Sentence,
}

impl Citation {
    /// Cites one message or frame.
    pub fn new(at: impl Into<Location>, reason: impl Into<Sentence>) -> Citation {
        Citation {
            places: SmallVec::from([at.into()]),
            reason: reason.into(),
        }
    }

    /// Cites several messages or frames for the same reason. Returns `None` if there are none.
    pub fn of_all(places: impl IntoIterator<Item: Into<Location>>, reason: impl Into<Sentence>) -> Option<Citation> {
        let mut places: SmallVec<Location, 1> = places.into_iter().map(Into::into).collect();
        if places.is_empty() {
            return None;
        }
        places.sort_by_key(|place| place.at.frame);
        Some(Citation {
            places,
            reason: reason.into(),
        })
    }
}

/// An event of a connection, as an arrow between its client and its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventLabel {
    /// The event in words: `TCP: refuses the connection`.
    pub text: &'static str,
    /// Whether the event comes from the client rather than the server. `None` if that is unknown.
    pub is_from_client: Option<bool>,
    /// The connection, if anything was read on it.
    pub connection: Option<ConnectionId>,
}

/// A fact of a finding that a check needs again at the end of the capture.
#[derive(Clone, Debug)]
pub(crate) enum Observed {
    /// The offset that a consumer has tried to fetch.
    FetchOffset(i64),
    /// The API key of a request without a response.
    Unanswered(i16),
    /// The server's message for an error, or else the meaning of its code.
    Reason(Argument),
}

/// The result of a check. `Rule::at` and `Rule::says` create it, and a `Recorder` or a `Finalizer` takes it.
#[derive(Clone, Debug)]
#[must_use]
pub struct Finding {
    /// The rule that has fired.
    pub rule: &'static Rule,
    /// The observation or the cause.
    pub text: Sentence,
    /// The remedy. May be empty.
    pub remedy: Sentence,
    /// The earlier message that is evidence.
    pub evidence: Option<PduId>,
    /// For a finding about many messages, the packets that are better evidence than the first and the last message.
    pub citation: Option<Box<Citation>>,
    pub(crate) observed: Option<Observed>,
    pub(crate) range: ByteRange,
    pub(crate) once_per: Option<u64>,
    pub(crate) component: Option<Component>,
    pub(crate) target: Option<TopicPartition>,
}

impl Rule {
    /// A finding about some bytes of a message. Each occurrence gets an expert item.
    pub(crate) fn at(
        &'static self,
        range: ByteRange,
        text: impl Into<Sentence>,
        remedy: impl Into<Sentence>,
    ) -> Finding {
        Finding {
            rule: self,
            text: text.into(),
            remedy: remedy.into(),
            evidence: None,
            citation: None,
            observed: None,
            range,
            once_per: None,
            component: None,
            target: None,
        }
    }

    /// A finding about a whole message, an event of a connection, or the end of the capture. For events, only the first
    /// occurrence in an episode gets an expert item.
    pub(crate) fn says(&'static self, text: impl Into<Sentence>, remedy: impl Into<Sentence>) -> Finding {
        self.at(ByteRange::WHOLE_PDU, text, remedy)
    }
}

impl Finding {
    /// Sets the earlier message that the expert item of this occurrence links to, as `kraft.evidence` or the like.
    pub(crate) fn citing(mut self, evidence: impl Into<Option<PduId>>) -> Finding {
        self.evidence = evidence.into();
        self
    }

    /// Sets the packets that a report marks for the finding, if they are known.
    pub(crate) fn shown_by(mut self, citation: Option<Citation>) -> Finding {
        self.citation = citation.map(Box::new);
        self
    }

    /// Records a fact for the checks at the end of the capture.
    pub(crate) fn observing(mut self, fact: impl Into<Option<Observed>>) -> Finding {
        self.observed = fact.into();
        self
    }

    /// Shows the finding once for each `key` and episode, and counts its repetitions there.
    pub(crate) fn once_per(mut self, key: impl Hash) -> Finding {
        self.once_per = Some(hash_of(key));
        self
    }

    /// Shows the finding once for each text and episode, and counts its repetitions there.
    pub(crate) fn once(mut self) -> Finding {
        self.once_per = Some(hash_of(&self.text));
        self
    }

    /// Sets the component that the finding is about, if that is not the sender of the request.
    pub(crate) const fn of(mut self, component: Component) -> Finding {
        self.component = Some(component);
        self
    }

    /// Sets the topic or partition that the finding is about.
    pub(crate) fn about(mut self, target: impl Into<Option<TopicPartition>>) -> Finding {
        self.target = target.into();
        self
    }

    /// Tells the finding from the others of its episode or sender. At an `event` of a connection, its text does not matter.
    pub(crate) fn key(&self, event: Option<EventLabel>) -> FindingKey {
        let key = match self.once_per {
            Some(key) => key,
            None if event.is_some() => 0,
            None if self.rule.violation.is_some() => hash_of(&self.text),
            None => hash_of((&self.text, &self.remedy)),
        };
        FindingKey {
            hash: hash_of((self.rule.info.name, key)),
            target: self.target,
        }
    }

    /// Whom and what its text names. That decides the links to other entries, the rows of tables, and what a selection finds.
    pub fn concerns(&self) -> Concerned {
        Concerned::by(&self.text)
    }

    /// How sure the finding is.
    pub fn certainty(&self) -> Certainty {
        match self.rule.claim {
            Claim::Explanation => self.text.certainty(),
            Claim::Observation | Claim::ErrorCode => Certainty::Symptom,
        }
    }

    /// Writes the text and the remedy.
    pub fn write(&self, names: &NameTable, out: &mut impl TextSink) {
        self.text.write(names, out);
        self.remedy.write_next(names, out);
    }
}

/// Tells a finding or an episode from similar ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct FindingKey {
    pub(crate) hash: u64,
    /// The topic or partition. It is no part of the hash, because a topic id may later be replaced with the topic name.
    pub(crate) target: Option<TopicPartition>,
}

impl FindingKey {
    /// The key with a further distinction.
    pub(crate) fn and(self, more: impl Hash) -> FindingKey {
        let hash = hash_of((self.hash, more));
        FindingKey { hash, ..self }
    }

    /// The key with its topic id replaced by the topic name, if that name is known by now.
    pub(crate) fn named(self, names: &NameTable) -> FindingKey {
        let target = self.target.map(|target| target.named(names));
        FindingKey { target, ..self }
    }
}

/// The message or event at which something is recorded.
#[derive(Clone, Copy, Debug)]
pub struct FindingOrigin {
    /// The frame and the PDU.
    pub location: Location,
    /// The event of a connection, if it is one.
    pub event: Option<EventLabel>,
    /// The component that findings are about: the sender of the request, or the endpoint of an event.
    pub component: Component,
    /// The client, server, partition and error code of the findings.
    pub attributes: Attributes,
}

impl FindingOrigin {
    /// A frame that shows something about a component, without a message or an event.
    pub fn in_frame(at: FrameRef, component: Component) -> FindingOrigin {
        FindingOrigin {
            location: at.into(),
            event: None,
            component,
            attributes: Attributes::default(),
        }
    }

    /// The origin of a finding here, which may name another component, topic or partition.
    pub(crate) fn of(mut self, finding: &Finding) -> FindingOrigin {
        if let Some(component) = finding.component {
            self.component = component;
            self.attributes.client = None;
        }
        self.attributes.target = finding.target.or(self.attributes.target);
        self
    }

    /// The kind of program that is affected.
    pub(crate) fn audience(&self, state: &State) -> Audience {
        match self.affected().client() {
            Some(client) => Audience::of(client, self.attributes.server, state),
            None if self.component.node().is_some() => Audience::Node,
            None => Audience::DEFAULT,
        }
    }

    /// The affected party: the client if there is one, and otherwise the component.
    pub fn affected(&self) -> Component {
        let client = self.attributes.client.or(self.component.client());
        client.map_or(self.component, |client| Component::Client(client, None))
    }
}

/// A finding with all its occurrences.
#[derive(Clone, Debug)]
pub struct LoggedFinding {
    /// The number of the finding.
    pub id: FindingId,
    /// The finding at its first occurrence.
    pub finding: Finding,
    /// A hash of the text, its topic or partition, and the remedy. It stays the same when a topic id gets its name.
    pub text_hash: u64,
    /// The origin of its first expert item.
    pub origin: FindingOrigin,
    /// The clients on one host whose connections fail in this way, as far as they have client ids.
    pub(crate) clients: Clients,
    /// How often it was found.
    pub occurrences: Occurrences,
    /// The frames of those occurrences.
    pub frames: FrameSet,
}

impl AsRef<Rule> for LoggedFinding {
    fn as_ref(&self) -> &Rule {
        self.finding.rule
    }
}

impl LoggedFinding {
    /// The first occurrence of a finding. Settings in its texts are named as in the affected client library or node.
    pub(crate) fn new(id: FindingId, mut finding: Finding, origin: FindingOrigin, state: &State) -> LoggedFinding {
        let audience = origin.audience(state);
        finding.text = finding.text.for_audience(audience);
        finding.remedy = finding.remedy.for_audience(audience);
        let mut clients = Clients::new();
        add_client(&mut clients, origin.attributes.client);
        let at = origin.location.at;
        LoggedFinding {
            id,
            text_hash: hash_of((&finding.text, finding.concerns().target(), &finding.remedy)),
            finding,
            origin,
            clients,
            occurrences: Occurrences::once(at),
            frames: FrameSet::of(at),
        }
    }

    /// Replaces topic ids with the topic names that are known by now.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        self.finding.text.name_topics(names);
        self.finding.remedy.name_topics(names);
        self.finding.target = self.finding.target.map(|target| target.named(names));
        self.origin.component = self.origin.component.named(names);
        self.origin.attributes.target = self.origin.attributes.target.map(|target| target.named(names));
    }

    /// Adds an occurrence.
    pub(crate) fn repeat(&mut self, origin: &FindingOrigin) {
        self.occurrences.record(origin.location.at);
        self.frames.insert(origin.location.at);
        add_client(&mut self.clients, origin.attributes.client);
    }

    /// Whether the finding names no cause, and its remedy is the fixed advice for its error code. That advice is the same
    /// whatever the capture shows, so it may not apply.
    pub fn has_generic_remedy(&self) -> bool {
        let Some(error) = self.origin.attributes.error.and_then(ErrorCode::from_code) else {
            return false;
        };
        self.finding.certainty() == Certainty::Symptom
            && self.finding.remedy.wording() == Sentence::from(error.remedy).wording()
    }

    /// The time from the first occurrence to the last.
    pub(crate) fn period(&self) -> Period {
        Period::between(self.occurrences.first, self.occurrences.last)
    }

    /// All affected parties. May contain duplicates.
    pub fn affected(&self) -> impl Iterator<Item = Component> {
        let clients = self.clients.iter().map(|client| Component::Client(*client, None));
        clients.chain(self.clients.is_empty().then(|| self.origin.affected()))
    }
}

/// A list of clients. Most findings only affect one.
pub(crate) type Clients = SmallVec<ClientKey, 1>;

/// Adds `client` to the list if it has a client id. Only the last `RECENT` entries are checked for a duplicate.
pub(crate) fn add_client(clients: &mut Clients, client: Option<ClientKey>) {
    const RECENT: usize = 16;

    let is_new = |client: &ClientKey| !clients.iter().rev().take(RECENT).any(|other| other == client);
    if let Some(client) = client.filter(|client| client.id.is_some() && is_new(client)) {
        clients.push(client);
    }
}
