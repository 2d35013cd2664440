//! Rules for topics that do not exist, and for partitions that have no leader or have moved to another broker.

use crate::bytes::expert::Group::Response;
use crate::bytes::expert::Severity::{Note, Warn};
use crate::bytes::name::Name;
use crate::bytes::pdu::PduId;
use crate::bytes::tape::Place;
use crate::bytes::time::Span;
use crate::facts::errors::Target;
use crate::findings::check::{Case, Check};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::say;
use crate::rules::until;
use crate::schema::messages::METADATA_RESPONSE as METADATA;
use crate::schema::values::code;
use crate::state::topic;

/// Finds topics that clients ask for although they do not exist.
pub(crate) const MISSING: Check = Check::new(
    Rule::new("topic_missing", Warn, Response, "Client asks for a topic that does not exist").until(until::USABLE),
    topic_missing,
);
/// Finds topics with partitions that nobody can use.
pub(crate) const LEADERLESS: Check = Check::new(
    Rule::new("no_partition_leader", Warn, Response, "Topic has partitions without a leader")
        .symptom()
        .until(until::USABLE),
    leaderless,
);
/// Finds partitions with a new leader.
pub(crate) const MOVED: Check = Check::new(
    Rule::new("leader_moved", Note, Response, "Partition has another leader").until(Until::Succeeds),
    leader_moved,
);

/// A topic that is created when it is asked for needs less time.
const CREATION: Span = Span::secs(3);
/// A new leader is elected sooner, if there is any broker that can lead.
const ELECTION: Span = Span::secs(5);

fn topic_missing(case: &Case, report: &mut Reporter) {
    for (topic, place, seen) in failing(case, topic::MISSING, CREATION) {
        // Kafka Streams creates these itself, when its source topics exist.
        if [&b"-repartition"[..], b"-changelog"].iter().any(|end| case.state.names.bytes(topic).ends_with(end)) {
            continue;
        }
        let client = case.client;
        let cause = say!("Topic {topic} does not exist, but {client} asks for it again and again", topic, client);
        report.about(Some(Target::topic(topic))).find_once(
            topic,
            place,
            Some(seen),
            cause,
            "Check the name, or create the topic",
        );
    }
}

fn leaderless(case: &Case, report: &mut Reporter) {
    for (topic, place, seen) in failing(case, topic::LEADERLESS, ELECTION) {
        let cause = say!("Topic {topic} has partitions without a leader: nobody can write or read them", topic);
        let remedy = "The brokers with their data are likely down: start them again";
        report.about(Some(Target::topic(topic))).find_once(topic, place, Some(seen), cause, remedy);
    }
}

/// The topics that have had an error for this time, according to Metadata responses: each with the place of the error, and the first
/// response that has it.
fn failing(case: &Case, error: i64, lasts: Span) -> impl Iterator<Item = (Name, Place, PduId)> {
    let errors = case.refusals.errors.iter().filter(move |refusal| refusal.code == error);
    errors.filter(|_| case.kind.id == METADATA.id).filter_map(move |refusal| {
        let (began, seen) = *case.state.failing_topics.get(&(refusal.topic?, error))?;
        (case.now - began >= lasts).then_some((refusal.topic?, refusal.place, seen))
    })
}

fn leader_moved(case: &Case, report: &mut Reporter) {
    const CODES: [i64; 2] = [code("NOT_LEADER_OR_FOLLOWER"), code("FENCED_LEADER_EPOCH")];
    for refusal in case.refusals.with_code(&CODES) {
        if let (Some(topic), Some(partition)) = (refusal.topic, refusal.partition) {
            let cause = say!(
                "Partition {topic}-{partition} has moved to another broker",
                topic,
                partition = i64::from(partition)
            );
            report.about(refusal.target()).find_once(
                (topic, partition),
                refusal.place,
                None,
                cause,
                "The client asks where it is, and goes on there",
            );
        }
    }
}
