//! A partition works if it has a leader that comes from its ISR, and all its replicas stay in that ISR.

use std::collections::BTreeMap;

use kraft_protocol::util::Timestamp;
use kraft_state::facts::{NO_LEADER, TopicPartition};
use kraft_state::thresholds::{MAX_NORMAL_WAIT, METADATA_AGE, MIN_SUSTAINED_TIME, WINDOW};
use kraft_state::{ClusterKey, IsrSource, MAX_BROKERS, NodeId, OutOfSyncReplica, PartitionChange, ShrunkIsr, State};

use crate::checks::context::Context;
use crate::checks::words::counted;
use crate::{
    Component, Detail, Extent, Failure, FailureSink, Finalizer, Location, Persistence, Recorder, any_of, node_id,
    rules, say,
};

rules! {
    /// Fires when a change in the metadata log leaves a partition without a leader for more than a brief period.
    /// Changes between the start of a controlled shutdown and the next unfencing of any broker do not count. If the
    /// capture has the whole log, a partition that has lost its leader earlier counts, too.
    problem PARTITION_OFFLINE = "partition_offline", "Partition has no leader", state;
    /// Fires when a partition change in the metadata log sets the leader recovery state to RECOVERING, which marks a
    /// leader elected from outside the ISR. No records are lost if that replica had them all.
    problem UNCLEAN_ELECTION = "unclean_election", "Replica from outside the in-sync replicas became the leader";
    /// Fires when the metadata log or AlterPartition responses show the same broker joining the ISR of a partition
    /// repeatedly within minutes. Planned restarts or reassignments also trigger it.
    problem ISR_FLAPS = "isr_flaps", "Replica keeps leaving the in-sync replicas";
    /// Fires when a partition leader removes a follower from the ISR, or when Metadata responses or the metadata log
    /// show a replica outside the ISR for a sustained period after it was in sync or its broker was down. A broker
    /// that has announced a shutdown, or is catching up after a planned restart, does not count.
    problem REPLICA_OUT_OF_SYNC = "replica_out_of_sync", "Broker is outside the in-sync replicas", state, outage;
    /// Fires when an AlterPartition response or the metadata log shrinks a partition's ISR, the ISR does not grow again
    /// soon, and the missing replicas are not identified. Reassignments do not count, nor do the controller's own
    /// changes if a broker was last seen stopped or fenced.
    warning ISR_SHRUNK = "isr_shrunk", "Partition's ISR has shrunk", state, consequence;
}

/// Checks a change of the leader or the ISR of a partition.
pub(super) fn on_change(change: &PartitionChange, cluster: ClusterKey, out: &mut Recorder) {
    let at = change.at.into();
    let target = change.target;
    let partition = Component::Partition(target);
    let update = &change.update;
    let incarnation = Detail::TopicId(update.topic);
    match update.leader {
        // A partition with one replica is offline while its broker restarts.
        Some(NO_LEADER) if change.is_during_shutdown => {}
        Some(NO_LEADER) => {
            out.failure(partition, no_leader(target, update.topic, cluster, at));
        }
        Some(_) => {
            out.success(partition);
            out.recovery(partition, incarnation, |_| true);
        }
        None => {}
    }

    if update.is_unclean {
        let who = update.leader.map_or(say!("A replica"), |leader| {
            say!("Broker {leader}", leader = node_id(leader))
        });
        let text = say!(
            "{who} became the leader of {target} in an unclean election, so any acknowledged records that it lacks are lost",
            who,
            target
        );
        let remedy = "Check that unclean.leader.election.enable is false, and find out why all in-sync replicas were down. With \
            eligible leader replicas, Kafka also elects the last leader in this way after a crash";

        let failure = Failure::new(&UNCLEAN_ELECTION, at)
            .saying(text, remedy)
            .in_cluster(cluster);
        out.failure(partition, failure.lasting(Persistence::Damage));
    }
    // Count returns to the ISR rather than removals: the first captured change does not show which replica has left.
    for &broker in &change.returned {
        let text = say!(
            "Broker {broker} returned to the in-sync replicas (ISR) of {target} ({often})",
            broker = node_id(broker),
            target,
            often = Extent::HowOften
        );
        let remedy = "Unless the broker was restarted or the partition reassigned, check the broker for pauses, and \
            its link to the leader";

        let failure = Failure::new(&ISR_FLAPS, at).saying(text, remedy).in_cluster(cluster);
        out.past_failure(partition, failure.separate_for(broker).setback());
    }
}

/// The failure of a partition that has had no leader since a message.
pub(super) fn no_leader(target: TopicPartition, topic_id: [u8; 16], cluster: ClusterKey, since: Location) -> Failure {
    let text = say!(
        "Partition {target} had no leader {long}",
        target,
        long = Extent::HowLong
    );
    let remedy = "No in-sync replica was available. See kafka-topics.sh --describe --unavailable-partitions";
    Failure::new(&PARTITION_OFFLINE, since)
        .saying(text, remedy)
        .of(Detail::TopicId(topic_id))
        .in_cluster(cluster)
        .lasting(Persistence::Held)
        .normal_for(MIN_SUSTAINED_TIME)
}

/// Records the replicas that return to an ISR after they had dropped out. Of a broker's overlapping absences, only the
/// longest is kept.
pub(super) fn on_caught_up(change: &PartitionChange, context: &Context, out: &mut Recorder) {
    for replica in &change.caught_up {
        let node = context.cluster().node(replica.broker);
        if !has_dropped_out(node, replica, context.facts.now, context.state)
            || context.state.has_announced_shutdown(node)
        {
            continue;
        }
        let text = say!(
            "Broker {id} was outside the in-sync replicas (ISR) of {target} for {seconds} s, and then returned",
            id = node_id(node.id),
            target = change.target,
            seconds = Extent::Seconds
        );
        let failure = Failure::new(&REPLICA_OUT_OF_SYNC, context.facts.pdu_ref())
            .since(replica.occurrences.first)
            .saying(
                text,
                "Check that it is running and reachable, and its log for ReplicaFetcher messages",
            );
        out.stall(Component::Broker(node), failure);
    }
    // If the controller has removed the replica by itself, its broker was stopped or fenced.
    if let Some(shrunk) = change.expanded.as_ref().filter(|shrunk| shrunk.is_requested) {
        let partition = Component::Partition(change.target);
        if let Some(failure) = shrunk_isr(shrunk)
            .in_cluster(context.cluster())
            .without_gap(partition, context.state)
        {
            out.stall(partition, failure);
            out.recovery(partition, Detail::Whole, any_of(&[&ISR_SHRUNK]));
        }
    }
}

/// Adds the brokers that are not in sync, and drops the offline partitions of deleted topics.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.drop_if(&[&PARTITION_OFFLINE], |episode, _| {
        let is_deleted =
            matches!(episode.failure.detail, Detail::TopicId(id) if state.partitions.replicas.deleted.get(&id).is_some());
        is_deleted && episode.is_open()
    });
    for (node, failure) in out_of_sync_brokers(state) {
        if let Some(failure) = failure.without_gap(Component::Broker(node), state) {
            out.stall(Component::Broker(node), failure);
        }
    }
    // The controller takes a broker out of all ISRs when it stops or is fenced, which is judged for that broker.
    let with_stopped_broker = state.clusters_with_stopped_broker();
    for shrunk in state.partitions.replicas.shrunk_isrs() {
        let cluster = state.cluster_at(shrunk.server);
        if shrunk.is_requested || !with_stopped_broker.contains(&cluster) {
            out.absence(
                Component::Partition(shrunk.target),
                shrunk_isr(shrunk).in_cluster(cluster),
            );
        }
    }
}

fn shrunk_isr(shrunk: &ShrunkIsr) -> Failure {
    let text = say!(
        "The in-sync replicas (ISR) of {target} shrank to {size}, and did not recover for {seconds} s",
        target = shrunk.target,
        size = counted(shrunk.size as u64, "replica"),
        seconds = Extent::Seconds
    );
    let remedy = "Run kafka-topics.sh --describe --under-replicated-partitions, and check the follower logs for ReplicaFetcher messages";
    // A leader only removes a follower that has already lagged for `replica.lag.time.max.ms`.
    let grace = if shrunk.is_requested {
        MIN_SUSTAINED_TIME
    } else {
        MAX_NORMAL_WAIT
    };
    Failure::new(&ISR_SHRUNK, shrunk.at)
        .saying(text, remedy)
        .lasting(Persistence::Held)
        .normal_for(grace)
}

/// The partitions whose ISR lacks one broker.
struct Absences {
    /// The partition that has lacked it the longest.
    target: TopicPartition,
    replica: OutOfSyncReplica,
    /// Whether other partitions lack it, too. The capture may not show all of them, so they are not counted.
    has_others: bool,
}

/// For each broker that has dropped out of any ISR and has not shut down, one failure for all its partitions.
fn out_of_sync_brokers(state: &State) -> impl Iterator<Item = (NodeId, Failure)> {
    let mut brokers: BTreeMap<NodeId, Absences> = BTreeMap::new();
    for ((topic_id, index), partition) in state.partitions.replicas.under_replicated() {
        let Some(server) = partition.server else { continue };
        let cluster = state.cluster_at(server);
        let topic = partition
            .topic
            .unwrap_or_else(|| state.names.topic_name_or_id(topic_id));
        let target = TopicPartition {
            topic,
            partition: Some(index),
        };
        for &replica in &partition.out_of_sync {
            let node = cluster.node(replica.broker);
            let is_known = brokers.contains_key(&node);
            if (brokers.len() == MAX_BROKERS && !is_known)
                || !has_dropped_out(node, &replica, state.end_of(cluster).time, state)
            {
                continue;
            }
            let absences = brokers.entry(node).or_insert(Absences {
                target,
                replica,
                has_others: false,
            });
            absences.has_others = is_known;
            if replica.occurrences.first.pdu < absences.replica.occurrences.first.pdu {
                absences.target = target;
                absences.replica = replica;
            }
        }
    }

    brokers.retain(|node, _| !state.has_announced_shutdown(*node));
    brokers
        .into_iter()
        .map(|(node, absences)| (node, out_of_sync(node.id, &absences)))
}

fn out_of_sync(id: i32, absences: &Absences) -> Failure {
    let target = absences.target;
    let seen = absences.replica.occurrences;
    let text = say!(
        "Broker {id} has dropped out of the in-sync replicas (ISR) of {target}{more}, and has not returned",
        id = node_id(id),
        target,
        more = absences.has_others.then(|| say!(" and other partitions"))
    );
    let reason = say!("The ISR of {target} lacks broker {id}", target, id = node_id(id));
    Failure::repeated(&REPLICA_OUT_OF_SYNC, seen)
        .shown_by(seen.first, reason.clone())
        .shown_by(seen.last, reason)
        .saying(
            text,
            "Check that it is running and reachable, and its log for ReplicaFetcher messages",
        )
        .lasting(Persistence::Final)
}

/// Whether the capture shows that a replica has been behind for long, and still is.
fn has_dropped_out(node: NodeId, replica: &OutOfSyncReplica, now: Timestamp, state: &State) -> bool {
    let seen = replica.occurrences;
    let is_lasting = match replica.source {
        // A leader only removes a follower that has not caught up for `replica.lag.time.max.ms`.
        IsrSource::AlterPartition => true,
        IsrSource::Log => state.capture.clock.observed_time(seen.first.time, now) >= MAX_NORMAL_WAIT,
        IsrSource::Metadata => seen.duration() >= MAX_NORMAL_WAIT && now - seen.last.time <= METADATA_AGE,
    };
    // After a planned restart, a broker has to copy all that it has missed.
    let record = state.cluster.brokers.all.get(&node);
    let mut restarts = record.into_iter().flat_map(|record| &record.restarts);
    let is_catching_up = restarts.any(|restart| seen.first.time <= restart.ended && now - restart.ended < WINDOW);
    replica.is_lost && is_lasting && !is_catching_up
}
