//! Rules for topics that do not exist, and for partitions that have no leader.

use foldhash::HashSet;

use crate::bytes::expert::ExpertGroup::{Response, Sequence};
use crate::bytes::expert::Severity::{Note, Warn};
use crate::bytes::name::Name;
use crate::bytes::pdu::PduId;
use crate::bytes::tape::ByteRange;
use crate::bytes::time::TimeDelta;
use crate::facts::errors::TopicPartition;
use crate::findings::check::{Check, Conclusion, EndCheck, RuleContext};
use crate::findings::journal::Journal;
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::say;
use crate::findings::subject::{Subject, Who};
use crate::rules::until;
use crate::schema::messages::METADATA_RESPONSE as METADATA;
use crate::state::State;
use crate::state::occurrences::Occurrences;

use crate::state::topic;

/// Finds topics that clients ask for although they do not exist.
pub(crate) const MISSING: Check = Check::new(
    Rule::new(
        "topic_missing",
        Warn,
        Response,
        "Client requests a topic that does not exist",
    )
    .tier(Tier::FailureIf(is_needed))
    .until(until::USABLE),
    topic_missing,
)
.explains(&[topic::UNKNOWN_TOPIC]);
/// Finds topics with partitions that nobody can use.
pub(crate) const LEADERLESS: Check = Check::new(
    Rule::new(
        "no_partition_leader",
        Warn,
        Response,
        "Topic has partitions without a leader",
    )
    .symptom()
    .until(until::USABLE),
    leaderless,
)
.explains(&[topic::LEADER_NOT_AVAILABLE]);

/// Finds topics whose names the capture does not have.
pub(crate) static UNNAMED: EndCheck = EndCheck {
    rule: Rule::new(
        "topic_name_unknown",
        Note,
        Sequence,
        "Topics are known only by their ids",
    )
    .tier(Tier::Note),
    look: unnamed,
};

/// A topic that is created when it is asked for needs less time. On a busy machine it has taken 10 s.
const CREATION: TimeDelta = TimeDelta::from_secs(20);
/// A new leader is elected sooner, if there is any broker that can lead.
const ELECTION: TimeDelta = TimeDelta::from_secs(5);

fn topic_missing(case: &RuleContext, report: &mut Reporter) {
    for (topic, place, seen) in failing(case, topic::UNKNOWN_TOPIC, CREATION) {
        // Kafka Streams creates these itself, when its source topics exist.
        if [&b"-repartition"[..], b"-changelog"]
            .iter()
            .any(|end| case.state.names.bytes(topic).ends_with(end))
        {
            continue;
        }
        let client = case.client;
        let cause = say!(
            "Topic {topic} does not exist, but {client} keeps requesting it",
            topic,
            client
        );
        report.about(Some(TopicPartition::topic(topic))).find_once(
            topic,
            place,
            Some(seen),
            cause,
            "Check the name, or create the topic",
        );
    }
}

/// A consumer may go on asking for a topic that was retired, while it reads its other ones.
fn is_needed(subject: &Subject, streak: &Occurrences, state: &State) -> bool {
    let was_read = subject
        .target
        .is_some_and(|target| state.consumed_topics.get(&target.topic).is_some());
    let fetches = subject
        .who
        .client()
        .and_then(|client| state.clients.get(client)?.fetches);
    !(was_read && fetches.is_some_and(|it| it.connection.is_some() && it.last.time > streak.first.time))
}

fn leaderless(case: &RuleContext, report: &mut Reporter) {
    for (topic, place, seen) in failing(case, topic::LEADER_NOT_AVAILABLE, ELECTION) {
        let cause = say!(
            "Topic {topic} has partitions without a leader: clients cannot produce to or consume from them",
            topic
        );
        let remedy = "The brokers with their data are likely down: start them again";
        report
            .about(Some(TopicPartition::topic(topic)))
            .find_once(topic, place, Some(seen), cause, remedy);
    }
}

/// The topics that have had an error for this time, according to Metadata responses: each with the place of the error, and the first
/// response that has it.
fn failing(case: &RuleContext, error: i64, lasts: TimeDelta) -> impl Iterator<Item = (Name, ByteRange, PduId)> {
    let errors = case.errors.errors.iter().filter(move |refusal| refusal.code == error);
    errors
        .filter(|_| case.kind.id == METADATA.id)
        .filter_map(move |refusal| {
            let (began, seen) = *case.state.failing_topics.get(&(refusal.topic?, error))?;
            (case.now - began >= lasts).then_some((refusal.topic?, refusal.range, seen))
        })
}

/// Clients learn the ids when they start, and ask again only every few minutes.
fn unnamed(state: &State, _: &Journal) -> Vec<Conclusion> {
    let ids: HashSet<Name> = state.names.unnamed_topics();
    let written = state
        .produced
        .iter()
        .map(|(key, writing)| (key, writing.first_response));
    let read = state
        .consumed
        .iter()
        .filter_map(|(key, reading)| Some((key, reading.last?.response)));
    let uses: Vec<_> = written
        .chain(read)
        .filter(|((_, target), _)| ids.contains(&target.topic))
        .collect();
    let count = uses
        .iter()
        .map(|((_, target), _)| target.topic)
        .collect::<HashSet<_>>()
        .len();
    let conclude = |&((client, TopicPartition { topic, .. }), seen)| {
        let cause = match count {
            1 => say!(
                "The capture does not have the name of topic {topic}, so this id stands for it",
                topic
            ),
            _ => say!(
                "The capture does not have the names of {count} topics, so ids such as {topic} stand for them",
                count,
                topic
            ),
        };
        Conclusion::of(
            Who::Client(client),
            Occurrences::once(seen),
            cause,
            "kafka-topics.sh --describe shows each topic with its TopicId",
        )
    };
    uses.iter()
        .min_by_key(|(_, seen)| seen.pdu)
        .map(conclude)
        .into_iter()
        .collect()
}
