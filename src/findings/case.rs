//! The input and output of rules: a message with the facts that were known before, and findings as data.

use std::hash::Hash;
use std::net::SocketAddr;
use std::ops::Deref;

use super::finding::{Finding, Findings};
use super::series::{AllSeries, Reported};
use super::who::Who;
use super::wording::{Located, Named, Phrase, Wording, Wordings};
use crate::bytes::pdu::{ConnectionId, PduId, Sighting};
use crate::bytes::rule::{Group, Rule, Severity, Until};
use crate::bytes::tape::{Place, View};
use crate::bytes::text::beginning;
use crate::facts::errors::Refusals;
use crate::facts::quorum::QuorumMessage;
use crate::net::pairing::{Conversations, Forwarded};
use crate::net::recognize::Side;
use crate::net::tcp::Transport;
use crate::rules::group::lag::Lag;
use crate::schema::messages::ENVELOPE_REQUEST;
use crate::schema::{Message, values};
use crate::state::broker::{Address, Broker, MAX_SUSPICIONS, Origin, Suspicion, Suspicions};
use crate::state::client::MAX_NAME;
use crate::state::log::Entry;
use crate::state::machine::Machine;
use crate::state::text::Text;
use crate::state::topics::Target;
use crate::state::{Cluster, State};

/// A rule for a message.
#[derive(Debug)]
pub struct Check {
    /// Name, severity, group and summary.
    pub rule: Rule,
    /// The messages that the rule is for.
    pub concerns: Concerns,
    /// The function that checks a message, and writes the texts of what it finds.
    pub look: fn(&Case, &mut Report),
}

impl Check {
    /// A rule for all messages.
    pub const fn new(rule: Rule, look: fn(&Case, &mut Report)) -> Check {
        Check { rule, concerns: Concerns::All, look }
    }

    /// Checks only responses with this error code.
    pub const fn of_error(mut self, code: i64) -> Check {
        self.concerns = Concerns::Error(code);
        self
    }

    /// Checks only responses with an error that no other rule in the same list is for.
    pub const fn of_other_errors(mut self) -> Check {
        self.concerns = Concerns::OtherErrors;
        self
    }
}

/// Returns the cluster and the broker that a message is about.
pub type FindSubject = fn(&Facts, &State) -> Option<(Text, i32)>;

/// Updates the state with the facts from a message. `suspicions` come from the rules of the same message.
pub type Learn = fn(&Facts, &mut State, &Suspicions);

/// All rules for a type of message.
#[derive(Debug)]
pub struct Rules {
    /// The ids of the messages.
    pub messages: &'static [u16],
    /// Finds the cluster and the broker that the message is about.
    pub subject: Option<FindSubject>,
    /// A quick test whether any rule can apply.
    pub gate: Option<fn(&Facts, &State) -> bool>,
    /// The rules.
    pub checks: &'static [Check],
    /// Updates the state.
    pub learn: Option<Learn>,
    /// Whether they are only for responses that refuse something to a client.
    pub of_refusals: bool,
}

impl Rules {
    /// Empty rules for one message.
    pub const fn of(message: &'static Message) -> Rules {
        Rules::of_each(std::slice::from_ref(&message.id))
    }

    /// Empty rules for several messages.
    pub const fn of_each(messages: &'static [u16]) -> Rules {
        Rules { messages, subject: None, gate: None, checks: &[], learn: None, of_refusals: false }
    }

    /// Sets `subject`.
    pub const fn subject(mut self, subject: FindSubject) -> Rules {
        self.subject = Some(subject);
        self
    }

    /// Sets `gate`.
    pub const fn only_if(mut self, gate: fn(&Facts, &State) -> bool) -> Rules {
        self.gate = Some(gate);
        self
    }

    /// Applies the rules only to responses with [refusals](Facts::refusals). Other responses cost nothing.
    pub const fn if_refused(mut self) -> Rules {
        self.of_refusals = true;
        self
    }

    /// Sets `checks`.
    pub const fn checks(mut self, checks: &'static [Check]) -> Rules {
        self.checks = checks;
        self
    }

    /// Sets `learn`.
    pub const fn learn(mut self, learn: Learn) -> Rules {
        self.learn = Some(learn);
        self
    }

    /// Checks the rules for a message.
    pub fn look(&'static self, case: &Case, report: &mut Report) {
        let error = case.error.map(|(code, _)| code);
        let has_own_rule = |code| self.checks.iter().any(|check| check.concerns == Concerns::Error(code));
        for check in self.checks {
            let applies = match check.concerns {
                Concerns::All => true,
                Concerns::Error(code) => error == Some(code),
                Concerns::OtherErrors => error.is_some_and(|code| code != NONE && !has_own_rule(code)),
            };
            if applies {
                report.check(&check.rule);
                (check.look)(case, report);
            }
        }
    }
}

const NONE: i64 = values::code("NONE");

/// The messages that a rule is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Concerns {
    /// All messages.
    All,
    /// Responses with this error code.
    Error(i64),
    /// Responses with an error, so not with code 0, that no other rule in the same list is for.
    OtherErrors,
}

/// A message and what was known before it: the input of a rule.
#[derive(Clone, Copy, Debug)]
pub struct Case<'a> {
    /// The message.
    pub facts: &'a Facts<'a>,
    /// What was known before it.
    pub state: &'a State,
    /// What TCP knows about connections.
    pub transport: &'a Transport,
    /// The cluster and the broker that it is about.
    pub subject: Option<(Text, i32)>,
    /// What was known about the broker.
    pub broker: Option<&'a Broker>,
    /// What was known about its cluster.
    pub cluster: Option<&'a Cluster>,
}

impl<'a> Case<'a> {
    /// Combines a message with what was known about its subject.
    pub fn new(
        facts: &'a Facts<'a>,
        state: &'a State,
        transport: &'a Transport,
        subject: Option<(Text, i32)>,
    ) -> Case<'a> {
        Case {
            facts,
            state,
            transport,
            subject,
            broker: subject.and_then(|(cluster, broker)| state.broker(cluster, broker)),
            cluster: subject.and_then(|(cluster, _)| state.cluster(cluster)),
        }
    }

    /// A text from the capture, for the text of a finding.
    pub fn name(&self, text: Text) -> Named<'a> {
        Named(text, self.state)
    }

    /// The address of a machine, for the text of a finding.
    pub fn locate(&self, machine: Machine) -> Located<'a> {
        Located(machine, self.state)
    }

    /// The address of the server.
    pub fn server_address(&self) -> Located<'a> {
        let server = self.server_end().map(|end| Machine::at(end.ip(), end.port(), self.state));
        self.locate(server.unwrap_or(Machine::UNKNOWN))
    }

    /// Whether TCP shows that only small packets reach the server, or come from it.
    pub fn carries_only_small(&self) -> bool {
        self.server_end().is_some_and(|server| self.transport.carries_only_small(server))
    }

    fn server_end(&self) -> Option<SocketAddr> {
        Some(self.transport.ends(self.connection)?[self.client_side.other() as usize])
    }

    /// The address that a registration came from.
    pub fn address(&self, origin: Origin) -> Machine {
        let end = origin.client.and_then(|(connection, side)| Some(self.transport.ends(connection)?[side as usize]));
        end.map_or(Machine::UNKNOWN, |end| Machine::at(end.ip(), 0, self.state))
    }

    /// The address of the client on another connection to the same server.
    pub fn client_of(&self, connection: ConnectionId) -> Machine {
        let client = || {
            let (server, ends) = (self.server_end()?, self.transport.ends(connection)?);
            match ends {
                [client, end] | [end, client] if end == server => Some(client),
                _ => None,
            }
        };
        client().map_or(Machine::UNKNOWN, |end| Machine::at(end.ip(), 0, self.state))
    }
}

impl<'a> Deref for Case<'a> {
    type Target = Facts<'a>;

    fn deref(&self) -> &Facts<'a> {
        self.facts
    }
}

/// A message and its position.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The type of the message.
    pub kind: &'static Message,
    /// Its fields.
    pub message: View<'a>,
    /// Its version.
    pub version: i16,
    /// The PDU.
    pub id: PduId,
    /// The frame and time at which it was complete.
    pub sighting: Sighting,
    /// All connections and messages.
    pub conversations: &'a Conversations,
    /// Its connection.
    pub connection: ConnectionId,
    /// The address of the client.
    pub client: Address,
    /// The client's side of the connection.
    pub client_side: Side,
    /// A hash of the server's address and port. The port is included, because several nodes may have the same address.
    pub server: Address,
    /// Whether both addresses are loopback addresses.
    pub is_local: bool,
    /// Whether the message was decoded completely. If not, a missing field means nothing.
    pub is_whole: bool,
    /// The request of a response.
    pub request: Option<PduId>,
    /// The error code of a response and its place. 0 means that there was no error.
    pub error: Option<(i64, Place)>,
    /// What a response refuses to a client of brokers.
    pub refusals: &'a Refusals<'a>,
    /// The correlation id of a request.
    pub correlation_id: Option<i32>,
    /// How far a member of a group is behind in the partitions of a Fetch response.
    pub lags: &'a [Lag],
    /// The metadata records in the message.
    pub log: &'a [Entry],
    /// What the message says about the quorum, and the cluster of the quorum.
    pub quorum_message: Option<(&'a QuorumMessage<'a>, Text)>,
}

impl Facts<'_> {
    /// The client id of the request. If a request has none, it is that of the request before it on the connection. A damaged one names
    /// nobody.
    pub fn client_id(&self, state: &State) -> Option<Text> {
        let name = match self.forwarded() {
            Some(request) => request.client_id.as_deref()?,
            None => self.conversations.clients.name(self.connection, self.request.unwrap_or(self.id))?,
        };
        Some(state.text(beginning(name, MAX_NAME)))
    }

    /// The SASL user who sends the request, if it is known.
    pub fn user(&self, state: &State) -> Option<Text> {
        match self.forwarded() {
            Some(request) => request.user.as_deref().map(|user| state.text(user)),
            None => state.session(self.connection)?.user,
        }
    }

    /// If the message is inside an Envelope: the request that a broker forwards there for somebody else.
    fn forwarded(&self) -> Option<&Forwarded> {
        let is_inside = self.kind.key != ENVELOPE_REQUEST.key;
        self.conversations.forwarded(self.request.unwrap_or(self.id)).filter(|_| is_inside)
    }

    /// The place of the error code.
    pub fn place_of_error(&self) -> Place {
        self.error.map_or(Place::WHOLE, |(_, place)| place)
    }
}

/// The maximum number of findings per PDU.
const MAX_FINDINGS: usize = 100;

/// Collects the findings of rules.
#[derive(Debug)]
pub struct Report<'a> {
    findings: &'a mut Findings,
    wordings: &'a mut Wordings,
    series: &'a mut AllSeries,
    suspicions: Suspicions,
    pdu: PduId,
    api: i16,
    /// The rule that is checked.
    rule: &'static Rule,
    /// Number of findings about the message.
    found: usize,
    /// Whether a finding says that the request was refused, or will be.
    is_refused: bool,
    /// What the next findings of the rule are about.
    target: Option<Target>,
    /// Who has them, if that is not the sender of the request.
    who: Option<Who>,
    /// The topics and partitions that findings call refused.
    refused_targets: Vec<Target>,
}

/// Stands for the rule until the first one is checked.
static NO_RULE: Rule = Rule::new("", Severity::Chat, Group::Sequence, "");

impl<'a> Report<'a> {
    /// Findings about `pdu`, a message of `api`, are added to `findings`, and their texts to `wordings`. Repeated ones are counted in `series`.
    pub fn new(
        (pdu, api): (PduId, i16),
        findings: &'a mut Findings,
        wordings: &'a mut Wordings,
        series: &'a mut AllSeries,
    ) -> Report<'a> {
        Report {
            findings,
            wordings,
            series,
            suspicions: Suspicions::new(),
            pdu,
            api,
            rule: &NO_RULE,
            found: 0,
            is_refused: false,
            target: None,
            who: None,
            refused_targets: Vec::new(),
        }
    }

    /// Sets the rule that is checked.
    pub fn check(&mut self, rule: &'static Rule) {
        (self.rule, self.target, self.who) = (rule, None, None);
    }

    /// Says which topic or partition the next findings of the rule are about. Their trouble is over when that one works, whatever
    /// others do.
    pub fn about(&mut self, target: Option<Target>) -> &mut Self {
        self.target = target;
        self
    }

    /// Says that the next findings of the rule are about this client, whoever has sent the request.
    pub fn of_client(&mut self, client: Option<Text>) -> &mut Self {
        self.who = client.map(Who::Client);
        self
    }

    /// The topics and partitions that findings call refused.
    pub fn refused_targets(&self) -> &[Target] {
        &self.refused_targets
    }

    /// Whether there are findings about the message, and whether one of them, or an earlier one that is repeated, says that the request
    /// was refused.
    pub const fn result(&self) -> (bool, bool) {
        (self.found > 0, self.is_refused)
    }

    /// The suspicions of all rules.
    pub fn suspicions(self) -> Suspicions {
        self.suspicions
    }

    /// Adds a finding of the current rule: its place, its evidence, the cause, and what to do. The module [`wording`](super::wording)
    /// says how texts are written.
    ///
    /// The number of findings per PDU is limited.
    pub fn find(&mut self, place: Place, evidence: Option<PduId>, cause: impl Phrase, remedy: impl Phrase) {
        self.add(None, None, place, evidence, &cause, &remedy);
    }

    /// The same for a broker that has neither sent nor received the message.
    pub fn find_of(&mut self, broker: i32, evidence: Option<PduId>, cause: impl Phrase, remedy: impl Phrase) {
        self.add(Some(broker), None, Place::WHOLE, evidence, &cause, &remedy);
    }

    /// The same for a cause that is reported once and then counted. `key` identifies the cause among those of the same rule.
    pub fn find_once(
        &mut self,
        key: impl Hash,
        place: Place,
        evidence: Option<PduId>,
        cause: impl Phrase,
        remedy: impl Phrase,
    ) {
        if let Reported::First(series) = self.series.show(self.rule.name, key, self.pdu) {
            self.add(None, Some(series), place, evidence, &cause, &remedy);
        } else {
            self.note_refusal();
        }
    }

    fn note_refusal(&mut self) {
        match self.target {
            _ if self.rule.until != Until::Succeeds => {}
            Some(target) => self.refused_targets.push(target),
            None => self.is_refused |= self.rule.severity > Severity::Note,
        }
    }

    fn add(
        &mut self,
        broker: Option<i32>,
        series: Option<u32>,
        place: Place,
        evidence: Option<PduId>,
        cause: &impl Phrase,
        remedy: &impl Phrase,
    ) {
        if self.found < MAX_FINDINGS {
            let wording = self.wordings.number(cause, remedy);
            self.push(broker, series, place, evidence, wording);
        }
    }

    /// The part of [`Report::add`] that is not compiled anew for each type of text.
    fn push(
        &mut self,
        broker: Option<i32>,
        series: Option<u32>,
        place: Place,
        evidence: Option<PduId>,
        wording: Wording,
    ) {
        self.found += 1;
        self.note_refusal();
        let Report { pdu, api, rule, target, who, .. } = *self;
        self.findings.push(Finding { pdu, rule, wording, place, evidence, series, broker, api, who, target });
    }

    /// Adds a reason why the request may be refused. Their number is limited.
    pub fn suspect(&mut self, suspicion: Suspicion) {
        if self.suspicions.len() < MAX_SUSPICIONS {
            self.suspicions.push(suspicion);
        }
    }
}
