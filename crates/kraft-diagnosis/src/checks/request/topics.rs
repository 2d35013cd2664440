//! The causes for topics that do not exist, and for partitions that have no leader.

use foldhash::HashMap;
use kraft_protocol::schema::CoordinatorTopic;
use kraft_protocol::schema::messages::METADATA_RESPONSE;
use kraft_protocol::util::{FindingId, Name};
use kraft_state::facts::{ResponseError, TopicPartition};
use kraft_state::thresholds::{MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME};
use kraft_state::{LEADER_NOT_AVAILABLE, PERSISTENT_ERRORS, State, UNKNOWN_TOPIC};

use crate::checks::context::Context;
use crate::{Component, Engine, FailureSink, Finalizer, Finding, Rule, rules, say};

rules! {
    /// Fires when Metadata responses have reported UNKNOWN_TOPIC_OR_PARTITION for a topic over a sustained period. The
    /// coordinators' internal topics, and names that end in `-changelog` or `-repartition`, do not count. The client
    /// may just be waiting for a topic that is created later.
    note TOPIC_MISSING = "topic_missing", Warn, Response, "Client requests a topic that does not exist", can_end;
    /// Fires when Metadata responses have reported LEADER_NOT_AVAILABLE for a topic, or for any of its partitions, for
    /// longer than a normal leader election takes. The topic may just be slow to be created.
    note NO_PARTITION_LEADER = "no_partition_leader", Warn, Response,
        "Topic has partitions without a leader", observation, can_end;
}

/// The cause of an error that a topic has had for a while, according to Metadata responses.
pub(super) fn unusable(context: &Context, error: &ResponseError) -> Option<Finding> {
    let facts = context.facts;
    if facts.kind.id != METADATA_RESPONSE.id {
        return None;
    }
    let topic = error.topic?;
    let (began, first_response) = *context.state.partitions.failing_topics.get(&(topic, error.code))?;
    // Kafka Streams creates these itself, when its source topics exist.
    let is_of_streams = [&b"-repartition"[..], b"-changelog"]
        .iter()
        .any(|end| context.state.names.bytes(topic).ends_with(end));
    let is_created_by_user = !is_of_streams && !is_internal(topic, context.state);
    let finding = if error.code == UNKNOWN_TOPIC && facts.now - began >= MIN_OUTAGE_TIME && is_created_by_user {
        let cause = say!(
            "Topic {topic} does not exist, but {client} requests it",
            topic,
            client = facts.client
        );
        TOPIC_MISSING.at(error.range, cause, "Check the name, or create the topic")
    } else if error.code == LEADER_NOT_AVAILABLE && facts.now - began >= MIN_SUSTAINED_TIME {
        let cause = say!(
            "Topic {topic} has partitions without a leader: clients cannot produce to or consume from them",
            topic
        );
        let remedy =
            "Check whether the brokers with their replicas are down (kafka-topics.sh --describe), and start those";
        NO_PARTITION_LEADER.at(error.range, cause, remedy)
    } else {
        return None;
    };
    Some(
        finding
            .citing(first_response)
            .about(TopicPartition::topic(topic))
            .of(Component::Client(facts.client, None))
            .once(),
    )
}

/// Whether a topic is that of a coordinator, which the brokers create themselves.
pub(super) fn is_internal(topic: Name, state: &State) -> bool {
    CoordinatorTopic::from_name(&state.names.bytes(topic)).is_some()
}

/// Ends the notes about topics that a later response to any client has shown to exist and to have leaders.
pub(super) fn at_end(out: &mut Finalizer) {
    out.resolve(&[&TOPIC_MISSING, &NO_PARTITION_LEADER], |episode, state| {
        let failing = |error: &i64| {
            state
                .partitions
                .failing_topics
                .get(&(episode.failure.attributes.target?.topic, *error))
        };
        PERSISTENT_ERRORS
            .iter()
            .filter_map(failing)
            .all(|(began, _)| *began > episode.failure.last.at.time)
    });
}

/// Names a missing topic as the cause of the errors that any client and API has got for it at that time. This must run
/// before [`at_end`] ends the notes.
pub(super) fn explain_errors(symptom: &Rule, out: &mut Finalizer) {
    let missing = missing_at_end(out.engine());
    if missing.is_empty() {
        return;
    }
    out.add_causes(&[symptom], |episode, engine| {
        let attributes = episode.failure.attributes;
        match attributes.target.and_then(|target| missing.get(&target.topic)) {
            Some(&cause) if attributes.error == Some(UNKNOWN_TOPIC) => {
                engine.causes_during(&[cause], episode.extent()).to_vec()
            }
            _ => Vec::new(),
        }
    });
}

/// For each topic that was reported as missing, even if it exists by now, the first finding that says so. It explains
/// the errors of any client and API.
pub(super) fn missing_at_end(engine: &Engine) -> HashMap<Name, FindingId> {
    let mut missing = HashMap::default();
    for episode in engine
        .episodes()
        .filter(|episode| *episode.failure.symptom == TOPIC_MISSING)
    {
        if let (Some(target), Some(&finding)) = (episode.failure.attributes.target, episode.causes.first()) {
            let first = missing.entry(target.topic).or_insert(finding);
            *first = finding.min(*first);
        }
    }
    missing
}
