//! Rules for records that are there and then gone, within the capture. Neither producer nor consumer gets an error for that.

use foldhash::HashMap;

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Error, Note, Warn};
use crate::bytes::pdu::PduRef;
use crate::bytes::time::Timestamp;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Who;
use crate::state::State;
use crate::state::occurrences::Occurrences;
use crate::state::partition::{ProducedPartition, Truncation};

/// Finds partitions that lose their end.
pub(crate) static TRUNCATED: EndCheck = EndCheck {
    rule: Rule::new(
        "log_truncated",
        Error,
        Sequence,
        "Partition has lost records at its end",
    ),
    look: truncated,
};
/// Finds records that are deleted at once because of their timestamps.
pub(crate) static EXPIRED: EndCheck = EndCheck {
    rule: Rule::new(
        "records_expired",
        Warn,
        Sequence,
        "Records with old timestamps are deleted at once",
    ),
    look: |state, _| stale(state, true),
};
/// Finds records to which that will happen.
pub(crate) static IN_SECONDS: EndCheck = EndCheck {
    rule: Rule::new(
        "timestamp_in_seconds",
        Note,
        Sequence,
        "Records have timestamps in 1970",
    )
    .tier(Tier::Note),
    look: |state, _| stale(state, false),
};
/// Finds consumers that come too late.
pub(crate) static MISSED: EndCheck = EndCheck {
    rule: Rule::new(
        "records_missed",
        Note,
        Sequence,
        "Records were deleted before a consumer started",
    )
    .tier(Tier::Note),
    look: missed,
};

fn truncated(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(
        target,
        &Truncation {
            client,
            from,
            to,
            response: seen,
        },
    ): (TopicPartition, &Truncation)| {
        let from = Argument::Measure(from);
        let to = Argument::Measure(to);
        let cause = say!(
            "Partition {target} has lost records: it had reached offset {from}, and then ended at {to}",
            target,
            from,
            to
        );
        let remedy = "A replica that was behind has likely become the leader: check unclean.leader.election.enable, min.insync.replicas and acks";
        Conclusion::of(Who::Client(client), Occurrences::once(seen), cause, remedy).about(target)
    };
    // Partitions in two clusters have offsets of their own.
    let has_one_cluster = |client| {
        state
            .clients
            .get(client)
            .is_none_or(|client| client.other_cluster.is_none())
    };
    state
        .truncations
        .iter()
        .filter(|(_, it)| has_one_cluster(it.client))
        .map(conclude)
        .collect()
}

/// For each partition, the consumer that has last started at its first offset, that offset, and the response.
fn starts(state: &State) -> HashMap<TopicPartition, (ClientKey, i64, PduRef)> {
    let all = state.consumed.iter().filter_map(|((client, target), reading)| {
        reading
            .reset_to_earliest
            .map(|(start, seen)| (target, (client, start, seen)))
    });
    all.collect()
}

/// Whether a time is that of these years, if it is taken for seconds instead of milliseconds.
fn is_in_seconds(time: Timestamp) -> bool {
    (Timestamp::from_millis(1_000_000_000)..Timestamp::from_millis(4_000_000_000)).contains(&time)
}

fn stale(state: &State, are_deleted: bool) -> Vec<Conclusion> {
    let starts = starts(state);
    let conclude = |((client, target), writing): ((ClientKey, TopicPartition), &ProducedPartition)| {
        let time = writing.expired_timestamp?;
        let start = writing
            .log_start_offset
            .max(starts.get(&target).map(|(_, start, _)| *start));
        let is_deleted = start > Some(writing.first_offset);
        (is_deleted == are_deleted && (is_deleted || is_in_seconds(time))).then_some(())?;
        let day = Argument::Day(time);
        let cause = match is_deleted {
            true => say!("Records of {client} in {target} were deleted soon after they were produced, likely because their timestamp is {day}", client, target, day).likely(),
            false => say!("Records of {client} in {target} have the timestamp {day}, so retention.ms lets the broker delete them at once", client, target, day),
        };
        let remedy = match is_in_seconds(time) {
            true => "The producer likely passes seconds, but Kafka wants milliseconds",
            false => {
                "Retention counts from the timestamp: raise retention.ms of the topic, or set its message.timestamp.type=LogAppendTime"
            }
        };
        Some(
            Conclusion::of(
                Who::Client(client),
                Occurrences::once(writing.first_response),
                cause,
                remedy,
            )
            .about(target),
        )
    };
    state.produced.iter().filter_map(conclude).collect()
}

fn missed(state: &State, _: &Journal) -> Vec<Conclusion> {
    let starts = starts(state);
    let conclude = |((_, target), writing): ((ClientKey, TopicPartition), &ProducedPartition)| {
        let &(client, _, seen) = starts
            .get(&target)
            .filter(|(_, start, _)| *start > writing.first_offset && writing.expired_timestamp.is_none())?;
        let cause = say!(
            "Records that were produced to {target} during the capture were deleted before {client} started to consume",
            target,
            client
        );
        let remedy = "Check retention.ms and retention.bytes of the topic, and who sends DeleteRecords requests";
        Some(Conclusion::of(Who::Client(client), Occurrences::once(seen), cause, remedy).about(target))
    };
    state.produced.iter().filter_map(conclude).collect()
}
