//! Rules for topics that do not exist, and for partitions that have no leader.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::Warn;
use crate::bytes::tape::ByteRange;
use crate::facts::errors::TopicPartition;
use crate::findings::check::{Check, RuleContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::say;
use crate::rules::until;
use crate::schema::messages::METADATA_RESPONSE as METADATA;
use crate::state::topic;
use crate::thresholds::{BRIEF, LONG};
use crate::util::name::Name;
use crate::util::pdu::PduId;
use crate::util::time::TimeDelta;

/// Finds topics that clients ask for although they do not exist.
pub(crate) const MISSING: Check = Check::new(
    Rule::new(
        "topic_missing",
        Warn,
        Response,
        "Client requests a topic that does not exist",
    )
    .tier(Tier::Cause)
    .until(until::USABLE),
    topic_missing,
);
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
);

fn topic_missing(context: &RuleContext, report: &mut Reporter) {
    for (topic, place, seen) in failing(context, topic::UNKNOWN_TOPIC, LONG) {
        // Kafka Streams creates these itself, when its source topics exist.
        if [&b"-repartition"[..], b"-changelog"]
            .iter()
            .any(|end| context.state.names.bytes(topic).ends_with(end))
        {
            continue;
        }
        let client = context.client;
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

fn leaderless(context: &RuleContext, report: &mut Reporter) {
    for (topic, place, seen) in failing(context, topic::LEADER_NOT_AVAILABLE, BRIEF) {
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
fn failing(context: &RuleContext, error: i64, lasts: TimeDelta) -> impl Iterator<Item = (Name, ByteRange, PduId)> {
    let is_metadata = context.kind.id == METADATA.id;
    let errors = context
        .errors
        .errors
        .iter()
        .filter(move |rejection| is_metadata && rejection.code == error);
    errors.filter_map(move |rejection| {
        let topic = rejection.topic?;
        let (began, seen) = *context.state.failing_topics.get(&(topic, error))?;
        if context.now - began >= lasts {
            Some((topic, rejection.range, seen))
        } else {
            None
        }
    })
}
