//! Checks that a Metadata response is consistent with itself and with its request. Clients report no error for one that
//! is not: they just never use the topic or partition.

use std::cell::LazyCell;

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{Name, NameKind, Timestamp};
use kraft_protocol::views::metadata_response::{Partition, Topic};
use kraft_protocol::views::{MetadataRequest, MetadataResponse};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::{RequestedTopics, State};
use smallvec::SmallVec;

use super::context::CheckedPdu;
use crate::PeerReaction::Stalls;
use crate::{Argument, Finalizer, Finding, measured, rules, say};

rules! {
    /// Fires when a Metadata response lacks a requested topic, has a partition index that is out of range for the topic's
    /// number of partitions, or has a partition without an error whose leader is not in the broker list. A healthy broker
    /// may name such a leader once during a failover.
    problem INCONSISTENT = "inconsistent_metadata", Error, Protocol,
        "Metadata response contradicts itself or its request", violation(Stalls), can_end;
}

/// Ends the episodes whose client has used the topic or partition since. Kafka does not read its brokers and topics
/// atomically, so even a real broker may send one inconsistent response during a failover.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let topic_uses = LazyCell::new(|| last_topic_uses(state));
    out.resolve(&[&INCONSISTENT], |episode, _| {
        let (Some(client), Some(target)) = (episode.failure.attributes.client, episode.failure.attributes.target)
        else {
            return false;
        };
        let used_at = match target.partition {
            Some(_) => last_use(client, target, state),
            None => topic_uses.get(&(client, target.topic)).copied().flatten(),
        };
        used_at > Some(episode.failure.last.at.time)
    });
}

/// The topics that the response to a request must have. Returns `None` if the request asks for all topics, or for none.
pub fn requested_topics(request: MetadataRequest) -> Option<RequestedTopics> {
    // If a request has any topic id, Kafka ignores its names (`KafkaApis.handleTopicMetadataRequest`).
    let ids = request.topics().filter_map(|topic| topic.topic_id());
    let ids: HashSet<[u8; 16]> = ids.filter(|id| *id != [0; 16]).collect();
    if !ids.is_empty() {
        return Some(RequestedTopics::Ids(ids.len()));
    }

    let mut names = Vec::new();
    for name in request.topics().filter_map(|topic| topic.name()) {
        // Any other name is invalid, and may come back changed if it is not UTF-8.
        if !name.is_empty() && name.iter().all(u8::is_ascii_graphic) {
            names.extend_from_slice(name);
            names.push(b' ');
        }
    }
    if names.is_empty() {
        return None;
    }
    Some(RequestedTopics::Names(names))
}

/// Returns the first contradiction in a response.
pub fn check(response: &CheckedPdu, view: MetadataResponse, requested: Option<&RequestedTopics>) -> Option<Finding> {
    check_partitions(response, view).or_else(|| check_topics(response, view, requested?))
}

fn check_topics(response: &CheckedPdu, view: MetadataResponse, requested: &RequestedTopics) -> Option<Finding> {
    // A response that fails as a whole has no topics (KIP-1102).
    if view.error_code().is_some_and(|code| code != 0) {
        return None;
    }
    let remedy = "Clients wait without an error until they time out. List each requested topic, with an error code if it is unknown";
    let names = match requested {
        RequestedTopics::Names(names) => names,
        // Only the number is certain: a topic that is being deleted may come back without its id.
        RequestedTopics::Ids(count) if view.topics().count() < *count => {
            let cause = say!("{sent} that lacks a requested topic id", sent = response.sent());
            return Some(INCONSISTENT.says(cause, remedy).once());
        }
        RequestedTopics::Ids(_) => return None,
    };

    let listed: HashSet<&[u8]> = view.topics().filter_map(|topic| topic.name()).collect();
    let mut names = names.trim_ascii_end().split(|byte| *byte == b' ');
    let missing = names.find(|name| !listed.contains(name))?;
    let topic = TopicPartition::topic(response.state.names.intern(NameKind::Topic, missing));
    let cause = say!(
        "{sent} that lacks the requested topic {topic}",
        sent = response.sent(),
        topic
    );
    Some(INCONSISTENT.says(cause, remedy).once().about(topic))
}

fn check_partitions(response: &CheckedPdu, view: MetadataResponse) -> Option<Finding> {
    let mut brokers: SmallVec<i32, 16> = view.brokers().filter_map(|broker| broker.node_id()).collect();
    brokers.sort_unstable();
    for topic in view.topics() {
        let count = topic.partitions().declared_len()?;
        for partition in topic.partitions() {
            if !(0..i64::from(count)).contains(&partition.partition_index()?.into()) {
                return misnumbered(response, topic, partition, count);
            }
            let leader = partition.leader_id()?;
            if leader >= 0 && brokers.binary_search(&leader).is_err() && partition.error_code()? == 0 {
                return unlisted_leader(response, topic, partition);
            }
        }
    }
    None
}

fn misnumbered(response: &CheckedPdu, topic: Topic, partition: Partition, count: u32) -> Option<Finding> {
    let index = partition.partition_index_field()?;
    let cause = say!(
        "{sent} in which topic {topic} has partition {index}, but its {count} partitions must be numbered from 0 without a gap",
        sent = response.sent(),
        topic = TopicPartition::topic(response.state.names.intern(NameKind::Topic, topic.name()?)),
        index = Argument::Measure(index.int()?),
        count = measured(count)
    );
    let remedy =
        "Clients derive the indexes from the number of partitions, so the records for a missing index time out";
    Some(INCONSISTENT.at(index.range(), cause, remedy).once())
}

fn unlisted_leader(response: &CheckedPdu, topic: Topic, partition: Partition) -> Option<Finding> {
    let leader = partition.leader_id_field()?;
    let target = TopicPartition {
        topic: response.state.names.intern(NameKind::Topic, topic.name()?),
        partition: Some(partition.partition_index()?),
    };
    let cause = say!(
        "{sent} in which {target} has leader {leader}, which is not in its broker list",
        sent = response.sent(),
        target,
        leader = leader.int()?
    );
    let remedy = "Clients wait without an error until their records time out. List the broker, or send leader -1 with LEADER_NOT_AVAILABLE";
    Some(INCONSISTENT.at(leader.range(), cause, remedy).once().about(target))
}

/// The last time at which each client has produced to each topic, or fetched from it.
fn last_topic_uses(state: &State) -> HashMap<(ClientKey, Name), Option<Timestamp>> {
    let produced = state.partitions.produced.iter().map(|(key, _)| key);
    let consumed = state.partitions.consumed.iter().map(|(key, _)| key);
    let mut uses = HashMap::default();
    for (client, target) in produced.chain(consumed) {
        let latest = uses.entry((client, target.topic)).or_default();
        *latest = last_use(client, target, state).max(*latest);
    }
    uses
}

/// The last time at which a client has produced to a partition, or fetched from it.
fn last_use(client: ClientKey, target: TopicPartition, state: &State) -> Option<Timestamp> {
    let produced_at = state
        .partitions
        .produced
        .get(&(client, target))
        .map(|produced| produced.last.response.time);
    let last_fetch = state
        .partitions
        .consumed
        .get(&(client, target))
        .and_then(|consumed| consumed.last);
    let fetched_at = last_fetch.map(|fetch| fetch.response.time);
    produced_at.max(fetched_at)
}
