//! Rules for records that are there and then gone, within the capture. Neither producer nor consumer gets an error for that.

use foldhash::{HashMap, HashSet};

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Note;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Who;
use crate::state::State;
use crate::state::occurrences::Occurrences;
use crate::state::partition::ProducedPartition;
use crate::util::pdu::PduRef;
use crate::util::time::Timestamp;

/// Finds records whose timestamps are so old that a broker may delete them at once.
pub(crate) static OLD_TIMESTAMPS: EndCheck = EndCheck {
    rule: Rule::new(
        "old_timestamps",
        Note,
        Sequence,
        "Records have timestamps older than the retention",
    )
    .tier(Tier::Cause),
    look: old_timestamps,
};
/// Finds consumers that come too late.
pub(crate) static MISSED: EndCheck = EndCheck {
    rule: Rule::new(
        "records_missed",
        Note,
        Sequence,
        "Records were deleted before a consumer started",
    )
    .tier(Tier::Cause),
    look: missed,
};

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

/// The partitions that have deleted the first records of a producer, which had old timestamps.
pub(crate) fn expired(state: &State) -> impl Iterator<Item = ((ClientKey, TopicPartition), &ProducedPartition)> {
    let starts = starts(state);
    state.produced.iter().filter(move |((_, target), produced)| {
        let start = produced
            .log_start_offset
            .max(starts.get(target).map(|(_, start, _)| *start));
        produced.expired_timestamp.is_some() && start > Some(produced.first_offset)
    })
}

fn old_timestamps(state: &State, _: &Journal) -> Vec<Conclusion> {
    let expired: HashSet<_> = expired(state).map(|(key, _)| key).collect();
    let conclude = |((client, target), produced): ((ClientKey, TopicPartition), &ProducedPartition)| {
        let time = produced.expired_timestamp?;
        let remedy = if is_in_seconds(time) {
            "The producer likely passes seconds, but Kafka wants milliseconds"
        } else if expired.contains(&(client, target)) {
            "Retention counts from the timestamp: raise retention.ms of the topic, or set its message.timestamp.type=LogAppendTime"
        } else {
            return None;
        };
        let cause = say!(
            "Records of {client} in {target} have the timestamp {day}, so retention.ms likely lets the broker delete them at once",
            client,
            target,
            day = Argument::Day(time)
        );
        let seen = Occurrences::once(produced.first_response);
        Some(Conclusion::new(Who::Client(client), seen, cause.likely(), remedy).about(target))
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
        Some(Conclusion::new(Who::Client(client), Occurrences::once(seen), cause, remedy).about(target))
    };
    state.produced.iter().filter_map(conclude).collect()
}
