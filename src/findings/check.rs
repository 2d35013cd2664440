//! The three occasions on which rules run, and what a rule gets to see on each.

use std::ops::Deref;

use super::journal::Journal;
use super::problem::{Basis, Explanation, Problem};
use super::reporter::Reporter;
use super::rule::Rule;
use super::sentence::Sentence;
use super::subject::{Subject, Who};
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::message::{Facts, RequestInfo};
use crate::net::correlation::Exchange;
use crate::net::framing::ForeignProtocol;
use crate::net::recognize::Side;
use crate::net::tcp::{TcpEvent, TcpFrame};
use crate::net::tls::TlsEvent;
use crate::schema::MessageSpec;
use crate::schema::messages::{API_VERSIONS_REQUEST, INIT_PRODUCER_ID_RESPONSE};
use crate::state::State;
use crate::state::broker::Broker;
use crate::state::client::Client;
use crate::state::connection::{Connection, PendingRequest, SaslTurn, Session};
use crate::state::occurrences::Occurrences;
use crate::state::server::Server;
use crate::util::name::{Endpoint, Name, NameKind};
use crate::util::pdu::{FrameRef, PduId, PduRef};
use crate::util::time::Timestamp;

/// A message and what was known before it: the input of a rule.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RuleContext<'a> {
    /// The message.
    pub(crate) facts: &'a Facts<'a>,
    /// The state before the message.
    pub(crate) state: &'a State,
    /// The session of the connection: versions, user and node ids.
    pub(crate) session: &'a Session,
    /// The cluster and the broker that it is about.
    pub(crate) subject: Option<(Name, i32)>,
    /// The state of that broker.
    pub(crate) broker: Option<&'a Broker>,
}

impl<'a> RuleContext<'a> {
    /// Combines a message with what was known about its subject.
    pub(crate) fn new(facts: &'a Facts<'a>, state: &'a State) -> RuleContext<'a> {
        let subject = facts.broker();
        let session = &state.connection(facts.connection).session;
        RuleContext {
            facts,
            state,
            session,
            subject,
            broker: subject.and_then(|(cluster, id)| state.broker(cluster, id)),
        }
    }

    /// A name in the message.
    pub(crate) fn name(&self, kind: NameKind, bytes: &[u8]) -> Name {
        self.state.names.intern(kind, bytes)
    }

    /// The group or the transactional id that the request of a response is for.
    pub(crate) fn group_or_transaction(&self) -> Option<Name> {
        match self.request_info {
            RequestInfo::Lookup(of) => Some(*of),
            asked if asked.group_request().is_some() => Some(asked.group_request()?.group),
            _ if self.kind.id == INIT_PRODUCER_ID_RESPONSE.id => self.known_client()?.transactional_id,
            _ => None,
        }
    }

    /// The state of the client.
    pub(crate) fn known_client(&self) -> Option<&'a Client> {
        self.state.clients.get(self.client)
    }
}

impl<'a> Deref for RuleContext<'a> {
    type Target = Facts<'a>;

    fn deref(&self) -> &Facts<'a> {
        self.facts
    }
}

/// A rule for a message.
#[derive(Debug)]
pub struct Check {
    /// The rule.
    pub rule: Rule,
    scope: CheckScope,
    look: fn(&RuleContext, &mut Reporter),
}

/// The messages that a rule is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CheckScope {
    All,
    Error(i64),
    OtherErrors,
}

impl Check {
    /// A rule for all messages. `look` checks a message, and reports what it finds.
    pub(crate) const fn new(rule: Rule, look: fn(&RuleContext, &mut Reporter)) -> Check {
        Check {
            rule,
            scope: CheckScope::All,
            look,
        }
    }

    /// Checks only responses whose [main error](Facts::main_error) has this code.
    pub(crate) const fn on_error(mut self, code: i64) -> Check {
        self.scope = CheckScope::Error(code);
        self
    }

    /// Checks only responses whose main error has no finding yet.
    pub(crate) const fn on_other_errors(mut self) -> Check {
        self.scope = CheckScope::OtherErrors;
        self
    }
}

/// All rules for a type of message.
#[derive(Debug)]
pub struct Rules {
    /// The ids of the messages.
    pub(crate) messages: &'static [u16],
    /// A quick test whether any rule can apply.
    gate: Option<fn(&RuleContext) -> bool>,
    /// The rules.
    pub checks: &'static [Check],
    /// Whether they are only for responses that refuse something to a client.
    pub(crate) only_on_errors: bool,
}

impl Rules {
    /// Empty rules for one message.
    pub(crate) const fn of(message: &'static MessageSpec) -> Rules {
        Rules::of_each(std::slice::from_ref(&message.id))
    }

    /// Empty rules for several messages.
    pub(crate) const fn of_each(messages: &'static [u16]) -> Rules {
        Rules {
            messages,
            gate: None,
            checks: &[],
            only_on_errors: false,
        }
    }

    /// Applies the rules only if a quick test says that one may.
    pub(crate) const fn only_if(mut self, gate: fn(&RuleContext) -> bool) -> Rules {
        self.gate = Some(gate);
        self
    }

    /// Applies the rules only to responses with [refusals](Facts::errors). Other responses cost nothing.
    pub(crate) const fn on_errors(mut self) -> Rules {
        self.only_on_errors = true;
        self
    }

    /// Sets `checks`.
    pub(crate) const fn checks(mut self, checks: &'static [Check]) -> Rules {
        self.checks = checks;
        self
    }

    /// Whether any of the rules may apply to a message.
    pub(crate) fn may_apply(&self, context: &RuleContext) -> bool {
        !(self.only_on_errors && context.errors.is_empty()) && self.gate.is_none_or(|gate| gate(context))
    }

    /// Checks the rules for a message.
    pub(crate) fn run(&'static self, context: &RuleContext, report: &mut Reporter) {
        let error = context.main_error().map(|(code, _)| code);
        for check in self.checks {
            let applies = match check.scope {
                CheckScope::All => true,
                CheckScope::Error(code) => error == Some(code),
                CheckScope::OtherErrors => {
                    error.is_some_and(|code| code != 0 && !report.codes_with_finding().contains(&code))
                }
            };
            if applies {
                report.check(&check.rule);
                (check.look)(context, report);
            }
        }
    }
}

/// An event on a connection, other than a Kafka message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NetworkEvent {
    /// TCP shows it.
    Tcp(TcpEvent),
    /// The records of TLS show it.
    Tls(TlsEvent),
    /// The server answers in another protocol.
    ForeignResponse(ForeignProtocol),
    /// A name server does not know a name that was first asked for right after the server had answered an encrypted connection.
    UnknownHost {
        /// The name.
        name: Name,
        /// When that was.
        since: Timestamp,
    },
}

impl NetworkEvent {
    /// The label of the event in a diagram, and whether the client causes it. That is `None` if either side may.
    pub(crate) const fn description(&self) -> (&'static str, Option<bool>) {
        match self {
            NetworkEvent::Tcp(TcpEvent::Syn) => ("TCP: opens a connection", Some(true)),
            NetworkEvent::Tcp(TcpEvent::SynRetransmitted) => ("TCP: retransmits the SYN", Some(true)),
            NetworkEvent::Tcp(TcpEvent::SynAfterAccept) => ("TCP: repeats the SYN after the SYN-ACK", Some(true)),
            NetworkEvent::Tcp(TcpEvent::Accepted) => ("TCP: accepts the connection", Some(false)),
            NetworkEvent::Tcp(TcpEvent::Refused) => ("TCP: refuses the connection", Some(false)),
            NetworkEvent::Tcp(TcpEvent::Closed) => ("TCP: closes the connection", None),
            NetworkEvent::Tcp(TcpEvent::DataRetransmitted) => ("TCP: retransmits unacknowledged data", Some(true)),
            NetworkEvent::Tls(TlsEvent::Established) => ("TLS: the handshake succeeds", Some(false)),
            NetworkEvent::Tls(TlsEvent::Failed(_)) => ("TLS: the handshake fails", None),
            NetworkEvent::Tls(TlsEvent::RequestRetried) => {
                ("TLS: sends more data while a request is outstanding", Some(true))
            }
            NetworkEvent::Tls(TlsEvent::Undecrypted { .. }) => ("TLS: encrypted data", None),
            NetworkEvent::ForeignResponse(_) => ("A response in another protocol", Some(false)),
            NetworkEvent::UnknownHost { .. } => ("DNS: the name does not exist (NXDOMAIN)", None),
        }
    }
}

/// An event of a connection and what was known before it: the input of a rule.
#[derive(Clone, Copy, Debug)]
pub struct EventContext<'a> {
    /// The event.
    pub event: &'a NetworkEvent,
    /// The frame and its time.
    pub at: FrameRef,
    /// The state of TCP after the frame, for an event of TCP.
    pub tcp: Option<&'a TcpFrame>,
    /// The side of the client.
    pub side: Side,
    /// The client.
    pub client: ClientKey,
    /// The server.
    pub server: Endpoint,
    /// The connection, if anything was read on it.
    pub connection: Option<&'a Connection>,
    /// The state before the event.
    pub state: &'a State,
}

impl<'a> EventContext<'a> {
    /// The state of TCP, if this is the event.
    pub(crate) fn after(&self, event: TcpEvent) -> Option<&'a TcpFrame> {
        if *self.event == NetworkEvent::Tcp(event) {
            self.tcp
        } else {
            None
        }
    }

    /// The state of TCP, if the client has closed the connection.
    pub(crate) fn closed_by_client(&self) -> Option<&'a TcpFrame> {
        self.after(TcpEvent::Closed).filter(|tcp| tcp.sender == self.side)
    }

    /// Whether the server may have answered although the capture does not show it.
    pub(crate) fn may_lack_answer(&self) -> bool {
        self.connection
            .is_some_and(|connection| connection.gaps.may_hide_response())
    }

    /// The state of TCP, if the server has closed the connection.
    pub(crate) fn closed_by_server(&self) -> Option<&'a TcpFrame> {
        self.after(TcpEvent::Closed).filter(|tcp| tcp.sender != self.side)
    }

    /// The call that the server has to answer next. If decryption has stopped, nobody knows.
    pub(crate) fn pending_request(&self) -> Option<&'a Exchange<PendingRequest>> {
        self.connection
            .filter(|connection| !connection.has_stopped_decrypting())?
            .exchanges
            .next_expected()
    }

    /// Whether that is an ApiVersions request. Kafka answers it even before a login.
    pub(crate) fn asks_versions(&self) -> bool {
        self.pending_request()
            .is_some_and(|call| call.api.0 == API_VERSIONS_REQUEST.key)
    }

    /// Whether that is a request for brokers, sent to a controller. It closes the connection then.
    pub(crate) fn asks_controller_in_vain(&self) -> bool {
        let offer = self
            .connection
            .and_then(|connection| connection.session.api_versions.as_ref());
        offer
            .zip(self.pending_request())
            .is_some_and(|(offer, call)| offer.is_controller_listener() && !offer.supports(call.api.0))
    }

    /// Who has to send the next message of an unfinished SASL login.
    pub(crate) fn pending_sasl_step(&self) -> Option<SaslTurn> {
        self.connection?.session.sasl_turn
    }

    /// Whether the client has sent something, and the server nothing. A FIN counts as one byte.
    pub(crate) fn is_unanswered(&self) -> bool {
        let has_spoken = |side: Side| Some(self.tcp?.sent[side as usize]? > 1);
        has_spoken(self.side) == Some(true) && has_spoken(self.side.other()) == Some(false)
    }

    /// The state of the server before the event.
    pub(crate) fn known_server(&self) -> Server {
        self.state.servers.get(self.server)
    }
}

/// A rule for events of connections. What begins as a note may become a warning, so it has a [`Rule`] for each stage.
#[derive(Debug)]
pub struct EventCheck {
    /// The stages.
    pub rules: &'static [&'static Rule],
    /// Checks an event, and reports what it finds. It returns early with `None` if the event is not its own.
    pub(crate) look: fn(&EventContext, &mut Reporter) -> Option<()>,
}

impl EventCheck {
    /// Checks an event, up to the first rule that counts it: one event has one cause.
    pub fn run_all(all: &[&EventCheck], context: &EventContext, report: &mut Reporter) {
        for check in all {
            report.check(check.rules[0]);
            (check.look)(context, report);
            if report.has_counted() {
                return;
            }
        }
    }
}

/// A finding of a rule for the end of the capture.
#[derive(Clone, Debug)]
pub(crate) struct Conclusion {
    who: Who,
    target: Option<TopicPartition>,
    server: Endpoint,
    seen: Occurrences<PduRef>,
    cause: Sentence,
    remedy: Sentence,
}

impl Conclusion {
    /// Creates a finding about `who`, which the messages `seen` have shown.
    pub(crate) fn new(who: Who, seen: Occurrences<PduRef>, cause: Sentence, remedy: impl Into<Sentence>) -> Conclusion {
        Conclusion {
            who,
            target: None,
            server: Endpoint::UNKNOWN,
            seen,
            cause,
            remedy: remedy.into(),
        }
    }

    /// Sets the partition that the finding is about.
    pub(crate) const fn about(mut self, target: TopicPartition) -> Conclusion {
        self.target = Some(target);
        self
    }

    /// Sets the server that the finding is about.
    pub(crate) const fn at(mut self, server: Endpoint) -> Conclusion {
        self.server = server;
        self
    }

    fn into_problem(self, rule: &'static Rule, state: &State) -> Problem {
        let Occurrences { first, last, count, .. } = self.seen;
        let subject = Subject {
            who: self.who,
            scope: self.who.cluster().and_then(|cluster| state.known_cluster_id(cluster)),
            target: self.target,
            server: self.server,
            api: None,
        };
        let library = self
            .who
            .client()
            .map(|client| state.library_of(client))
            .unwrap_or_default();
        let explanation = Explanation {
            rule,
            cause: self.cause.for_library(library),
            remedy: self.remedy.for_library(library),
            at: last.frame_ref(),
            basis: Some(Basis::Message(last.pdu, Some(first.pdu))),
            error: None,
        };
        let occurrences = Occurrences::new(first.frame_ref(), last.frame_ref(), count);
        Problem {
            explanations: smallvec::smallvec![explanation],
            ..Problem::new(subject, occurrences, 0)
        }
    }
}

/// A rule for the end of the capture. It only reads, so it can run again when a live capture has grown. Its findings are
/// causes or notes, and no packet has them.
#[derive(Debug)]
pub struct EndCheck {
    /// The rule.
    pub rule: Rule,
    /// Checks the state, and returns what it finds.
    pub(crate) look: fn(&State, &Journal) -> Vec<Conclusion>,
}

impl EndCheck {
    /// The findings of the rule, each with the last PDU that shows it.
    pub(crate) fn problems(&'static self, state: &State, journal: &Journal) -> impl Iterator<Item = (PduId, Problem)> {
        let conclusions = (self.look)(state, journal).into_iter();
        conclusions.map(|conclusion| (conclusion.seen.last.pdu, conclusion.into_problem(&self.rule, state)))
    }
}
