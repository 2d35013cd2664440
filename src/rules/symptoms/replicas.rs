//! Rules for brokers whose replicas are not in sync at the end.

use std::collections::BTreeMap;

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Note, Warn};
use crate::bytes::time::TimeDelta;
use crate::facts::errors::TopicPartition;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::say;
use crate::findings::subject::Who;
use crate::rules::stages::LASTING;
use crate::state::State;
use crate::state::replicas::{IsrSource, OutOfSyncReplica};

/// Finds replicas that have left the ISR and have not returned.
pub(crate) static OUT_OF_SYNC: EndCheck = EndCheck {
    rule: Rule::new(
        "replica_out_of_sync",
        Warn,
        Sequence,
        "Broker has dropped out of the in-sync replicas",
    )
    .symptom(),
    look: |state, _| absent(state, true),
};
/// Finds those that may be on their way.
pub(crate) static NOT_IN_SYNC: EndCheck = EndCheck {
    rule: Rule::new(
        "replica_not_in_sync",
        Note,
        Sequence,
        "Broker was last seen outside the in-sync replicas",
    )
    .symptom()
    .tier(Tier::Note),
    look: |state, _| absent(state, false),
};

/// The number of brokers that are named. Large clusters have some hundreds.
const MOST_BROKERS: usize = 1000;

/// Whether the capture shows that a replica has been behind for long, and still is.
fn has_dropped_out(absence: &OutOfSyncReplica, state: &State) -> bool {
    /// What a client was told before may be out of date.
    const RECENT: TimeDelta = TimeDelta::from_secs(15);
    absence.is_lost
        && match absence.source {
            IsrSource::AlterPartition => true,
            IsrSource::Log => state.silence_since(absence.occurrences.first.time) >= LASTING,
            IsrSource::Metadata => {
                absence.occurrences.duration() >= LASTING && state.now - absence.occurrences.last.time <= RECENT
            }
        }
}

/// One conclusion for each broker: the partition that it has lacked longest, and the number of others.
fn absent(state: &State, are_dropped: bool) -> Vec<Conclusion> {
    let mut brokers: BTreeMap<i32, (TopicPartition, OutOfSyncReplica, usize)> = BTreeMap::new();
    for ((id, number), replicas) in state.replicas.under_replicated() {
        let target = TopicPartition {
            topic: replicas.topic.unwrap_or_else(|| state.names.topic_name_or_id(id)),
            partition: Some(number),
        };
        for absence in &replicas.out_of_sync {
            if brokers.len() == MOST_BROKERS && !brokers.contains_key(&absence.broker) {
                continue;
            }
            let rank = |it: &OutOfSyncReplica| (!has_dropped_out(it, state), it.occurrences.first.pdu);
            let known = brokers.entry(absence.broker).or_insert((target, *absence, 0));
            *known = if rank(absence) < rank(&known.1) {
                (target, *absence, known.2 + 1)
            } else {
                (known.0, known.1, known.2 + 1)
            };
        }
    }
    brokers.retain(|id, (_, absence, _)| {
        has_dropped_out(absence, state) == are_dropped && !state.has_announced_shutdown(*id)
    });
    let conclude = |(id, (target, absence, count)): (i32, (TopicPartition, OutOfSyncReplica, usize))| {
        let others = (count > 1).then(|| say!(" and {others} more", others = count - 1));
        let (cause, remedy) = match are_dropped {
            true => (
                say!(
                    "Broker {id} has dropped out of the in-sync replicas (ISR) of {target}{others}, and has not returned",
                    id,
                    target,
                    others
                ),
                "Is it running, and does it reach the leaders (inter.broker.listener.name)? See ReplicaFetcher in its log",
            ),
            false => (
                say!(
                    "Broker {id} was last seen outside the in-sync replicas (ISR) of {target}{others}",
                    id,
                    target,
                    others
                ),
                "It may be catching up. See kafka-topics.sh --describe --under-replicated-partitions",
            ),
        };
        Conclusion::of(
            Who::Broker(state.unknown_cluster(), id),
            absence.occurrences,
            cause,
            remedy,
        )
    };
    brokers.into_iter().map(conclude).collect()
}
