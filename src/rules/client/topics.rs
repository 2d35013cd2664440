//! Rules for topics that do not exist, and for partitions that have no leader or have moved to another broker.

use super::shown;
use crate::bytes::pdu::PduId;
use crate::bytes::rule::Group::Response;
use crate::bytes::rule::Severity::{Note, Warn};
use crate::bytes::rule::{Rule, Until};
use crate::bytes::tape::Place;
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::schema::messages::METADATA_RESPONSE as METADATA;
use crate::schema::values::code;
use crate::state::State;
use crate::state::broker::Suspicions;
use crate::state::text::Text;
use crate::state::topics::Target;

/// Finds topics that clients ask for although they do not exist.
pub const MISSING: Check = Check::new(
    Rule::new("topic_missing", Warn, Response, "Client asks for a topic that does not exist").until(Until::Usable),
    topic_missing,
);
/// Finds topics with partitions that nobody can use.
pub const LEADERLESS: Check = Check::new(
    Rule::new("no_partition_leader", Warn, Response, "Topic has partitions without a leader").until(Until::Usable),
    leaderless,
);
/// Finds partitions with a new leader.
pub const MOVED: Check =
    Check::new(Rule::new("leader_moved", Note, Response, "Partition has another leader"), leader_moved);

/// Records which topics are missing or have no leader.
pub static TOLD: Rules = Rules::of(&METADATA).learn(learn);

const MISSES: i64 = code("UNKNOWN_TOPIC_OR_PARTITION");
const NO_LEADER: i64 = code("LEADER_NOT_AVAILABLE");
const LASTING: &[i64] = &[MISSES, NO_LEADER];

/// A topic that is created when it is asked for needs less time.
const CREATION_NS: i64 = 3_000_000_000;
/// A new leader is elected sooner, if there is any broker that can lead.
const ELECTION_NS: i64 = 5_000_000_000;

fn topic_missing(case: &Case, report: &mut Report) {
    for (topic, place, seen) in failing(case, MISSES, CREATION_NS) {
        // Kafka Streams creates these itself, when its source topics exist.
        if [&b"-repartition"[..], b"-changelog"].iter().any(|end| case.state.bytes(topic).ends_with(end)) {
            continue;
        }
        let (name, client) = (case.name(topic), shown(case));
        let cause = format!("Topic {name} does not exist, but {client} asks for it again and again");
        report.about(Some(Target::topic(topic))).find_once(
            topic,
            place,
            Some(seen),
            cause,
            "Check the name, or create the topic",
        );
    }
}

fn leaderless(case: &Case, report: &mut Report) {
    for (topic, place, seen) in failing(case, NO_LEADER, ELECTION_NS) {
        let cause =
            format!("Topic {} has partitions without a leader: nobody can write or read them", case.name(topic));
        let remedy = "The brokers with their data are likely down: start them again";
        report.about(Some(Target::topic(topic))).find_once(topic, place, Some(seen), cause, remedy);
    }
}

/// The topics that have had an error for this time, according to Metadata responses: each with the place of the error, and the first
/// response that has it.
fn failing(case: &Case, error: i64, lasts_ns: i64) -> impl Iterator<Item = (Text, Place, PduId)> {
    let errors = case.refusals.errors.iter().filter(move |refusal| refusal.code == error);
    errors.filter(|_| case.kind.id == METADATA.id).filter_map(move |refusal| {
        let (since_ns, seen) = case.state.topics.failing(refusal.topic?, error)?;
        (case.sighting.time_ns - since_ns >= lasts_ns).then_some((refusal.topic?, refusal.place, seen))
    })
}

/// Whether a topic is still missing, or still has no leader.
pub fn is_failing(topic: Text, state: &State) -> bool {
    LASTING.iter().any(|error| state.topics.failing(topic, *error).is_some())
}

fn leader_moved(case: &Case, report: &mut Report) {
    const CODES: [i64; 2] = [code("NOT_LEADER_OR_FOLLOWER"), code("FENCED_LEADER_EPOCH")];
    for refusal in case.refusals.with_code(&CODES) {
        if let (Some(topic), Some(partition)) = (refusal.topic, refusal.partition) {
            let name = case.name(topic);
            let cause = format!("Partition {name}-{partition} has moved to another broker");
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

fn learn(facts: &Facts, state: &mut State, _: &Suspicions) {
    const TOPICS: u16 = METADATA.ord("Topics");
    const NAME: u16 = METADATA.ord("Topics.Topic.Name");
    let failing = || facts.refusals.with_code(LASTING).filter_map(|refusal| Some((refusal.topic?, refusal.code)));
    for (topic, error) in failing() {
        state.topics.record_error(topic, error, (facts.sighting.time_ns, facts.id));
    }
    if state.topics.is_any_failing() {
        let names = facts.message.structs(TOPICS).filter_map(|topic| Some(state.text(topic.text(NAME)?)));
        for name in names.collect::<Vec<_>>() {
            let is_over = |error: &&i64| !failing().any(|known| known == (name, **error));
            LASTING.iter().filter(is_over).for_each(|error| state.topics.recover(name, *error));
        }
    }
}
