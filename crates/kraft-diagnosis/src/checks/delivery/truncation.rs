//! A partition has lost the records at its end.

use foldhash::HashMap;
use kraft_protocol::schema::messages::FETCH_RESPONSE;
use kraft_protocol::util::{Endpoint, PduRef};
use kraft_state::facts::TopicPartition;
use kraft_state::{Imbalance, LossReason, State, Truncation, TruncationProof};

use crate::checks::broker::replicas::UNCLEAN_ELECTION;
use crate::checks::context::Context;
use crate::checks::remainders::TopicRemainder;
use crate::checks::words::{counted, the_client};
use crate::{
    Circumstance, Component, Failure, FailureSink, Finalizer, Finding, Persistence, Recorder, Sentence, measured,
    node_id, rules, say,
};

rules! {
    /// Fires when a Fetch response shows a partition ending below offsets the consumer had already received, or a
    /// broker assigns an offset that was already acknowledged for another record. It also fires when a follower that may have been in
    /// sync is told to truncate after an unclean election. The topic may also have been re-created outside the capture.
    problem LOG_TRUNCATED = "log_truncated", "Partition has lost records at the end of its log";
    /// Fires when the capture shows an unclean leader election for a partition, and under that leader the log ends
    /// below an offset it had reached, or a follower that may have been in the ISR is told to truncate.
    cause LOST_IN_UNCLEAN_ELECTION = "lost_in_unclean_election", "Records were lost in an unclean election",
        restated_by(&[&UNCLEAN_ELECTION]);
}

const CHECK_DURABILITY: &str = "Unless the topic was deleted and created again, check that \
    unclean.leader.election.enable is false, and check min.insync.replicas and acks";

/// A broker that lacks the directory of a partition creates it again, empty.
const CHECK_VOLUMES: &str = "Unless the topic was deleted and created again, check that its brokers run with all their volumes \
    and all entries of log.dirs, and that unclean.leader.election.enable is false";

/// The remedy for a log that has gone back to this offset.
const fn remedy_for(offset: i64) -> &'static str {
    if offset == 0 { CHECK_VOLUMES } else { CHECK_DURABILITY }
}

/// Records the followers that are told to drop the end of their log (KIP-595). That is normal after a clean change
/// of the leader, where it only affects records that were never committed.
pub(in crate::checks) fn on_message(response: &Context, out: &mut Recorder) {
    let state = response.state;
    if response.facts.kind.id != FETCH_RESPONSE.id || state.partitions.replicas.elections.is_empty() {
        return;
    }
    let connection = state.connection(response.facts.connection);
    let Some(follower) = connection.fetch.config.replica_id else {
        return;
    };
    for partition in response.facts.partitions {
        let (Some(to), Some(target)) = (partition.diverging_offset(), partition.target(&state.names)) else {
            continue;
        };
        let Some(election) = state
            .partitions
            .replicas
            .unclean_election_before(target, response.facts.frame)
        else {
            continue;
        };
        let may_have_been_in_sync = election.previous_isr.is_empty() || election.previous_isr.contains(&follower);
        let Some(&from) = connection.fetch.offsets.get(&partition.key()) else {
            continue;
        };
        if may_have_been_in_sync && from > to {
            // A follower may also drop records that it has kept from an earlier, clean change of the leader.
            let cause = unclean_election(election.leader, target, to, !election.previous_isr.is_empty());
            let failure = lost(target, from, to, response.facts.pdu_ref()).since(election.at);
            out.failure(Component::Partition(target), failure).because(cause);
        }
    }
}

/// Adds the partitions that have lost records at the end of their log.
pub(super) fn at_end(state: &State, remainders: &[TopicRemainder], out: &mut Finalizer) {
    let mut overwritten = HashMap::<TopicPartition, u64>::default();
    for lost in remainders {
        if lost.imbalance == Imbalance::Lost(LossReason::Overwritten) {
            for (target, remainder) in &lost.parts {
                for key in [*target, TopicPartition::topic(target.topic)] {
                    *overwritten.entry(key).or_default() += remainder.records;
                }
            }
        }
    }
    for (target, truncations) in state.ledger.truncations.iter() {
        let with_proof = |proof| {
            let has_proof = move |truncation: &&Truncation| state.proof_of(target, truncation) == proof;
            truncations.iter().filter(has_proof)
        };
        let mut proven = with_proof(TruncationProof::Proven).peekable();
        if proven.peek().is_none()
            && let Some(unsure) = with_proof(TruncationProof::Unsure).next()
        {
            out.failure(Component::Partition(target), maybe_lost(target, unsure));
        }
        let records =
            [target, TopicPartition::topic(target.topic)].map(|key| overwritten.get(&key).copied().unwrap_or(0));
        for truncation in proven {
            record_loss(target, truncation, records, state, out);
        }
    }
}

/// Records a proven truncation. `records` are the numbers of acknowledged records that the partition and its topic have lost.
fn record_loss(target: TopicPartition, truncation: &Truncation, records: [u64; 2], state: &State, out: &mut Finalizer) {
    let replicas = &state.partitions.replicas;
    let election = replicas.unclean_election_before(target, truncation.response.frame);
    let mut failure = shown_loss(target, truncation).remainder();
    if let (Some(servers), true, None) = (truncation.servers, truncation.is_of_appends, election) {
        let (text, remedy) = describe_reuse(target, truncation, servers, records);
        // The words name the producer whose record may be lost, which need not have got the first response.
        let producer = truncation.acks_1_client.unwrap_or(truncation.client);
        failure = failure.saying(text, remedy).of_client(producer);
    } else if records[0] > 0 {
        let text = say!(
            "{loss}. That includes {records} from the capture",
            loss = describe_loss(target, truncation.from, truncation.to),
            records = count_lost(records)
        );
        failure = failure.saying(text, remedy_for(truncation.to));
    }
    if let Some(election) = election {
        failure = failure.since(election.at);
    }
    out.failure(Component::Partition(target), failure)
        .because(election.map(|election| unclean_election(election.leader, target, truncation.to, true)));
}

/// The failure for offsets of two servers that may be in different clusters.
fn maybe_lost(target: TopicPartition, truncation: &Truncation) -> Failure {
    let text = say!(
        "Partition {target} had reached offset {from} on one broker, and then ended at {to} on another",
        target,
        from = measured(truncation.from),
        to = measured(truncation.to)
    );
    let remedy = "The capture does not show that both are in the same cluster. If they are, records were lost: check that \
        unclean.leader.election.enable is false, and check min.insync.replicas and acks";
    let failure = shown_loss(target, truncation).saying(text, remedy);
    failure.given(Circumstance::PartialView)
}

fn shown_loss(target: TopicPartition, truncation: &Truncation) -> Failure {
    lost(target, truncation.from, truncation.to, truncation.response)
        .shown_by(truncation.reached_in, "The log still has the records")
        .of_client(truncation.client)
}

/// The text and the remedy for offsets that were assigned twice. If two brokers act as the leader, the capture may not show
/// whose records are lost. Without topic ids, a topic that was created again elsewhere looks just like a stale leader.
fn describe_reuse(
    target: TopicPartition,
    truncation: &Truncation,
    [first, second]: [Endpoint; 2],
    records: [u64; 2],
) -> (Sentence, &'static str) {
    let text = say!(
        "Partition {target} has likely lost at least {records}: {first} had acknowledged offset {from}, and then {second} assigned offset {to}{acks}",
        target,
        records = count_lost(records),
        first,
        from = measured(truncation.from - 1),
        second,
        to = measured(truncation.to),
        acks = truncation
            .acks_1_client
            .map(|client| say!(". {who} used acks=1", who = the_client(client)))
    );
    let remedy = if truncation.acks_1_client.is_some() {
        "Unless the topic was deleted and created again, use acks=all. With acks=1, even a clean leader change can lose the latest records"
    } else {
        remedy_for(truncation.to)
    };
    (text, remedy)
}

/// The numbers of acknowledged records that a partition and its topic have lost, in words.
fn count_lost([own, of_topic]: [u64; 2]) -> Sentence {
    let records = counted(own.max(1), "acknowledged record");
    let of_topic = (of_topic > own).then(|| say!(" ({all} in its topic)", all = measured(of_topic)));
    say!("{records}{of_topic}", records, of_topic).example()
}

fn describe_loss(target: TopicPartition, from: i64, to: i64) -> Sentence {
    say!(
        "Partition {target} has lost records: it had reached offset {from}, and then {went_back} at {to}",
        target,
        from = measured(from),
        went_back = if to == 0 { "began again" } else { "ended" },
        to = measured(to)
    )
}

fn lost(target: TopicPartition, from: i64, to: i64, at: PduRef) -> Failure {
    let reason = say!(
        "The log of {target} goes back from offset {from} to {to}",
        target,
        from,
        to
    );
    Failure::new(&LOG_TRUNCATED, at)
        .shown_by(at, reason)
        .saying(describe_loss(target, from, to), remedy_for(to))
        .lasting(Persistence::Damage)
}

/// The new leader may have appended records before its log was seen ending at `to`, so earlier ones may be lost, too.
fn unclean_election(leader: i32, target: TopicPartition, to: i64, is_proven: bool) -> Finding {
    let text = say!(
        "Broker {leader} became the leader of {target} in an unclean election, and lacked at least the records from offset {to} on",
        leader = node_id(leader),
        target,
        to = measured(to)
    );
    let remedy = "Find out which records are missing. Check that unclean.leader.election.enable is false, and find \
        out why all in-sync replicas were down";
    LOST_IN_UNCLEAN_ELECTION
        .says(if is_proven { text } else { text.likely() }, remedy)
        .of(Component::Partition(target))
        .about(target)
}
