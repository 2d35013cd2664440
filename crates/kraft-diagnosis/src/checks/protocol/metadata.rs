//! Checks that a Metadata response is consistent. Clients report no error for one that is not: they just never use
//! the partition.

use kraft_protocol::util::NameKind;
use kraft_protocol::views::MetadataResponse;
use kraft_protocol::views::metadata_response::{Partition, Topic};
use kraft_state::State;
use kraft_state::facts::TopicPartition;
use smallvec::SmallVec;

use super::context::CheckedPdu;
use crate::PeerReaction::Stalls;
use crate::{Argument, Episode, Finalizer, Finding, measured, rules, say};

rules! {
    /// Fires when a Metadata response has a partition index that is out of range for the topic's number of partitions,
    /// or a partition without an error whose leader is not in the broker list. A healthy broker may send one such
    /// response during a failover.
    problem INCONSISTENT = "inconsistent_metadata", Error, Protocol,
        "Metadata response contradicts itself", violation(Stalls), can_end;
}

/// Ends the episodes whose client has used the partition since. Kafka does not read its brokers and topics atomically,
/// so even a real broker may send one inconsistent response during a failover.
pub(super) fn at_end(out: &mut Finalizer) {
    out.resolve(&[&INCONSISTENT], is_used_later);
}

/// Returns the first contradiction in a response.
pub fn check(response: &CheckedPdu, view: MetadataResponse) -> Option<Finding> {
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

/// Whether the client has produced to the partition, or fetched from it, since the last such response.
fn is_used_later(episode: &Episode, state: &State) -> bool {
    let (Some(client), Some(target)) = (episode.failure.attributes.client, episode.failure.attributes.target) else {
        return false;
    };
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
    produced_at.max(fetched_at) > Some(episode.failure.last.at.time)
}
