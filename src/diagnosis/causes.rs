//! The causes of symptoms. A cause only explains a problem that is already there.
//!
//! Most causes are findings of rules, and this module says which finding can explain which symptom. A finding that merely
//! concerns the same broker or client is no cause: it is listed as a related entry.

use std::cell::OnceCell;

use foldhash::HashMap;
use smallvec::{SmallVec, smallvec};

use super::component::{Component, ReaderId};
use super::marks::Failure;
use super::symptom::{Bottleneck, Symptom};
use crate::bytes::expert::{ExpertGroup, Severity};
use crate::decode::schema_registry::is_internal_topic;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::library::Library;
use crate::findings::problem::{Basis, ExplainedProblem, Explanation};
use crate::findings::rule::{PeerReaction, Rule};
use crate::findings::sentence::{Sentence, say};
use crate::findings::subject::{Party, Subject, Who};
use crate::schema::messages::{JOIN_GROUP_REQUEST, PRODUCE_REQUEST};
use crate::state::State;
use crate::state::partition::RecordDefect;
use crate::state::topic::UNKNOWN_TOPIC;
use crate::util::name::{Endpoint, Name};

/// The thing that a symptom and its cause have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum CauseLink {
    /// The connections from a host to a server fail with this [outcome](Rule::outcome).
    Path(Name, Endpoint, &'static str),
    /// A party gets an error code for an API key.
    Error(Party, i16, i64),
    /// A controller responds with an error code to any node.
    ErrorOfController(Endpoint, i64),
    /// The rule with this name has found something about a party.
    OfParty(&'static str, Party),
    /// The rule with this name has found something about a client and a server.
    AtServer(&'static str, ClientKey, Endpoint),
    /// The rule with this name has found something about a topic.
    OfTopic(&'static str, Name),
    /// A violation of the protocol ends the connections between a client and a server.
    Disconnect(ClientKey, Endpoint),
    /// A violation of the protocol keeps the readers of a partition from making progress.
    Stall(TopicPartition),
}

/// The links by which a finding can be found as a cause.
pub(super) fn links_of_finding(finding: &ExplainedProblem) -> SmallVec<[CauseLink; 4]> {
    let subject = finding.problem.subject;
    let Explanation { rule, basis, error, .. } = finding.explanation;
    let party = subject.who.party();
    if let Some(violation) = rule.violation {
        return links_of_violation(&subject, violation.reaction);
    }

    let mut links = smallvec![CauseLink::OfParty(rule.name, party)];
    links.extend(
        subject
            .api
            .zip(*error)
            .map(|(api, code)| CauseLink::Error(party, api, code)),
    );
    if let (Party::Quorum, Some(code)) = (party, *error) {
        links.push(CauseLink::ErrorOfController(subject.server, code));
    }
    links.extend(subject.target.map(|target| CauseLink::OfTopic(rule.name, target.topic)));
    if let Who::Client(client) = subject.who {
        links.push(match (basis, rule.outcome) {
            (Some(Basis::Event(_)), Some(outcome)) => CauseLink::Path(client.host, subject.server, outcome),
            _ => CauseLink::AtServer(rule.name, client, subject.server),
        });
    }
    links
}

/// The links to the symptoms that follow from a violation of the protocol.
fn links_of_violation(subject: &Subject, reaction: PeerReaction) -> SmallVec<[CauseLink; 4]> {
    match (reaction, subject.who, subject.api) {
        (PeerReaction::Disconnects, Who::Client(client), _) => smallvec![CauseLink::Disconnect(client, subject.server)],
        (PeerReaction::RespondsWith(codes), who, Some(api)) => codes
            .iter()
            .map(|code| CauseLink::Error(who.party(), api, *code))
            .collect(),
        (PeerReaction::Stalls, ..) => subject.target.map(CauseLink::Stall).into_iter().collect(),
        _ => SmallVec::new(),
    }
}

/// The links to the findings that can explain the symptom of `subject`.
pub(super) fn links_of_symptom(subject: &Subject, symptom: Symptom) -> SmallVec<[CauseLink; 4]> {
    let party = subject.who.party();
    let mut links: SmallVec<_> = rules_of(symptom)
        .iter()
        .map(|rule| CauseLink::OfParty(rule, party))
        .collect();
    if let Who::Client(client) = subject.who {
        let outcomes = outcomes_of(symptom).iter();
        links.extend(outcomes.map(|outcome| CauseLink::Path(client.host, subject.server, outcome)));
        if is_lack_of_response(symptom) {
            links.push(CauseLink::Disconnect(client, subject.server));
        }
        let rules = server_rules_of(symptom).iter();
        links.extend(rules.map(|rule| CauseLink::AtServer(rule, client, subject.server)));
    }

    match (symptom, subject.api) {
        (
            Symptom::Rejected { code, target }
            | Symptom::Retried { code, target }
            | Symptom::IrreversibleError { code, target },
            Some(api),
        ) => {
            links.push(CauseLink::Error(party, api, code));
            if let (UNKNOWN_TOPIC, Some(target)) = (code, target) {
                links.push(CauseLink::OfTopic("topic_missing", target.topic));
            }
        }
        (Symptom::RecordsDropped { code, .. }, _) => links.push(CauseLink::Error(party, PRODUCE_REQUEST.key, code)),
        (Symptom::ControllerError { api, code, server, .. }, _) => {
            links.push(CauseLink::Error(party, api, code.into()));
            links.extend(server.map(|server| CauseLink::ErrorOfController(server, code.into())));
        }
        (
            Symptom::FetchStalled { .. }
            | Symptom::RefetchLoop { .. }
            | Symptom::Redelivered { .. }
            | Symptom::GroupStuck { .. }
            | Symptom::CommitsStopped { .. }
            | Symptom::RestartLoop { .. },
            _,
        ) => {
            links.extend(subject.target.map(CauseLink::Stall));
        }
        (Symptom::JoinRejected { code }, _) => links.push(CauseLink::Error(party, JOIN_GROUP_REQUEST.key, code)),
        _ => {}
    }
    links
}

/// The rules whose findings about the same party can explain a symptom.
const fn rules_of(symptom: Symptom) -> &'static [&'static str] {
    match symptom {
        Symptom::Throttled { .. } => &["quota_exceeded"],
        Symptom::NeverConnects { .. } | Symptom::UnknownHost => &["advertised_name"],
        Symptom::RecordsExpired => &["old_timestamps"],
        Symptom::LagGrowing { .. } => &["consumer_slow", "hot_partition"],
        Symptom::HeldUp {
            by: Bottleneck::Linger, ..
        } => &["linger_delay"],
        Symptom::HeldUp {
            by: Bottleneck::RoundTrips,
            ..
        } => &[
            "synchronous_send",
            "transaction_per_record",
            "commit_per_record",
            "metadata_storm",
            "fetches_too_small",
        ],
        Symptom::MemberIdle => &["no_common_version"],
        Symptom::MemberDropped => &["member_exited", "member_session_expired"],
        Symptom::UnpromptedRejoin => &["max_poll_interval_exceeded", "rejoin_loop"],
        Symptom::MemberTimedOut { .. } => &[
            "max_poll_interval_exceeded",
            "rejoin_loop",
            "member_session_expired",
            "commit_after_leave",
        ],
        Symptom::Restarted | Symptom::StopsAfterStart => &["broker_restart_loop"],
        Symptom::Fenced => &[
            "heartbeat_gap",
            "heartbeat_interval_too_long",
            "still_fenced",
            "broker_restart_loop",
            "controllers_lost_log",
        ],
        Symptom::HeartbeatsStopped { .. } => &["heartbeat_gap", "heartbeat_interval_too_long"],
        Symptom::StaysFenced => &["still_fenced", "broker_restart_loop", "controllers_lost_log"],
        Symptom::LogFetchFails { .. } => &["controllers_lost_log"],
        Symptom::NamedAsLeader { .. } => &["node_has_leader_id"],
        Symptom::NeverRegisters { .. } => &["never_registers"],
        Symptom::NoQuorumLeader => &["no_leader"],
        Symptom::VotesRejected => &["candidate_isolated"],
        _ => &[],
    }
}

/// The rules whose findings about the same client and server can explain a symptom.
const fn server_rules_of(symptom: Symptom) -> &'static [&'static str] {
    match symptom {
        Symptom::HeldUp { by, .. } => match by {
            Bottleneck::Retransmissions => &["packet_loss"],
            Bottleneck::ZeroWindow => &["zero_window"],
            Bottleneck::Transfer => &["window_too_small"],
            Bottleneck::Broker => &["follower_slow", "request_queueing", "produce_slow"],
            Bottleneck::RoundTrips | Bottleneck::Linger => &[],
        },
        Symptom::SlowResponses { .. } | Symptom::HighLatency { .. } => {
            &["follower_slow", "request_queueing", "produce_slow"]
        }
        _ => &[],
    }
}

/// Whether a symptom is that a request gets no response that its client can use.
const fn is_lack_of_response(symptom: Symptom) -> bool {
    matches!(
        symptom,
        Symptom::ClosedEarly
            | Symptom::Disconnected { .. }
            | Symptom::NoFirstResponse
            | Symptom::TransferIncomplete
            | Symptom::NoResponse { .. }
            | Symptom::SlowResponses { .. }
            | Symptom::Abandoned { .. }
    )
}

/// The outcomes of connections that fit a symptom.
const fn outcomes_of(symptom: Symptom) -> &'static [&'static str] {
    match symptom {
        Symptom::CannotConnect { is_refused: true } => &["refused", "not reached"],
        Symptom::CannotConnect { is_refused: false } => &["no response", "not reached"],
        Symptom::ClosedEarly => &["closed", "rejected"],
        Symptom::Disconnected { .. } | Symptom::IdleConnectionLost => &["closed"],
        Symptom::HandshakeFailed => &["TLS failed"],
        Symptom::ForeignResponse { .. } => &["rejected"],
        Symptom::NoFirstResponse
        | Symptom::Unacknowledged
        | Symptom::TransferIncomplete
        | Symptom::EncryptedRequestUnanswered
        | Symptom::NoResponse { .. }
        | Symptom::SlowResponses { .. }
        | Symptom::Abandoned { .. } => &["no response"],
        _ => &[],
    }
}

/// The causes that are looked up when a report is made.
pub static RECORD_CAUSES: [&Rule; 2] = [&MISSING_SCHEMA_PREFIX, &UNKNOWN_CODEC];

static MISSING_SCHEMA_PREFIX: Rule = record_cause(
    "stuck_at_unknown_magic_byte",
    "Consumer is stuck at a record without the Schema Registry prefix",
);
static UNKNOWN_CODEC: Rule = record_cause(
    "stuck_at_compressed_batch",
    "Consumer is stuck at a batch whose codec its library may lack",
);

/// Declares a cause that no packet has as a finding.
pub(super) const fn record_cause(name: &'static str, summary: &'static str) -> Rule {
    Rule::new(name, Severity::Warn, ExpertGroup::Sequence, summary)
}

/// A cause that no packet has as a finding.
pub(super) struct RecordCause {
    /// The name of the cause.
    pub(super) rule: &'static Rule,
    /// The cause.
    pub(super) text: Sentence,
    /// The remedy.
    pub(super) remedy: Sentence,
}

/// Finds out what is wrong with the record at which a consumer is stuck.
pub(super) struct RecordInspector<'a> {
    state: &'a State,
    /// The producer of the first record that each client has written to each partition, by partition and offset.
    producers: OnceCell<HashMap<(TopicPartition, i64), ClientKey>>,
}

impl<'a> RecordInspector<'a> {
    /// Creates an inspector that does no work until it is asked.
    pub(super) const fn new(state: &'a State) -> RecordInspector<'a> {
        RecordInspector {
            state,
            producers: OnceCell::new(),
        }
    }

    /// The defect that explains a symptom. Returns `None` for other symptoms, and if the capture shows no defect.
    pub(super) fn explain(&self, component: Component, failure: &Failure) -> Option<RecordCause> {
        /// A consumer that commits after each `poll()` stands up to `max.poll.records` before the record on which it fails.
        const MAX_POLL_RECORDS: i64 = 500;

        let (Symptom::GroupStuck { offset, .. }
        | Symptom::CommitsStopped { offset, .. }
        | Symptom::RestartLoop { offset, .. }
        | Symptom::RefetchLoop { offset }) = failure.symptom
        else {
            return None;
        };
        let client = match component {
            Component::Reader(ReaderId::Consumer(client), _) => client,
            _ => failure.client?,
        };
        let target = component.target()?;
        let (at, defect) = self.state.consumed.get(&(client, target))?.defect()?;
        if !(0..MAX_POLL_RECORDS).contains(&at.saturating_sub(offset)) {
            return None;
        }

        let knows_codecs = matches!(self.state.library_of(client), Library::Java | Library::Librdkafka);
        match defect {
            RecordDefect::NoSchema if !is_internal_topic(&self.state.names.bytes(target.topic)) => Some(RecordCause {
                rule: &MISSING_SCHEMA_PREFIX,
                text: say!("The record at offset {at}{producer} lacks the Schema Registry prefix that others have", at, producer = self.producer_of(target, at)).likely(),
                remedy: "Deserializers call this \"Unknown magic byte\". Skip the record, and give its producer the serializer of the others".into(),
            }),
            RecordDefect::Compressed(codec) if at == offset && !knows_codecs => Some(RecordCause {
                rule: &UNKNOWN_CODEC,
                text: say!("The batch there is compressed with {codec}, which its library may not support", codec = codec.name()).likely(),
                remedy: "Check that the codec is installed. Otherwise see the consumer log".into(),
            }),
            RecordDefect::NoSchema | RecordDefect::Compressed(_) => None,
        }
    }

    /// `, which shop produced,`, or `None` if the capture does not show who has produced a record.
    fn producer_of(&self, target: TopicPartition, offset: i64) -> Option<Sentence> {
        let producers = self.producers.get_or_init(|| {
            let all = self.state.produced.iter();
            all.map(|((client, target), produced)| ((target, produced.first_offset), client))
                .collect()
        });
        let producer = producers.get(&(target, offset))?;
        Some(say!(
            ", which {producer} produced,",
            producer = producer.id.unwrap_or(producer.host)
        ))
    }
}
