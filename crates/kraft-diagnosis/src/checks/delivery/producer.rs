//! The last requests of a producer get no response, or its records are deleted before anybody could read them.

use foldhash::HashMap;
use kraft_protocol::bytes::Severity;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::{PduRef, Timestamp};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::{Occurrences, ProducedPartition, State};

use crate::checks::context::Context;
use crate::checks::words::the_client;
use crate::{Argument, Component, Failure, FailureSink, Finalizer, LIKELY, Persistence, Recorder, rules, say};

rules! {
    /// Fires when a producer's first successful Produce request for a partition begins with a batch whose timestamps
    /// are older than the default `retention.ms`, and the log start offset moves past the offset it was given during
    /// the capture. DeleteRecords or `retention.bytes` can have the same effect.
    problem RECORDS_EXPIRED = "records_expired", "Records were produced and then deleted during the capture";
    /// Fires when a producer's first successful Produce request for a partition begins with a batch older than the
    /// default `retention.ms`, and either its timestamp looks like seconds instead of milliseconds, or the records are
    /// deleted during the capture. Topics with unlimited retention or `message.timestamp.type=LogAppendTime` do not
    /// expire records by these timestamps.
    note OLD_TIMESTAMPS = "old_timestamps",
        "Records have timestamps older than the default retention", severity(Severity::Note);
    /// Fires when a consumer without a committed offset starts at the log start offset, and that offset is already
    /// beyond records that were produced during the capture. This may be intended with a short retention or
    /// DeleteRecords.
    note RECORDS_MISSED = "records_missed", "Records were deleted before a consumer started", severity(Severity::Note);
    /// Fires when a connection ends while Produce requests have no response, and the capture has no later Produce request
    /// from that client. The producer may have been stopped on purpose, or may use a broker outside the capture.
    note PRODUCE_UNANSWERED = "produce_unanswered", "Connection ended with unanswered Produce requests, and none followed";
}

/// Records the partitions in which a Produce response acknowledges records.
pub(super) fn on_response(context: &Context, out: &mut Recorder) {
    let appended = context
        .facts
        .partitions
        .iter()
        .filter(|partition| !partition.has_error());
    for target in appended.filter_map(|partition| partition.target(&context.state.names)) {
        out.success(Component::Producer(context.facts.client, target));
    }
}

/// Adds the records that were deleted, or never acknowledged.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    for client in state.client_keys() {
        if let Some(failure) = unanswered(client, state) {
            out.absence(Component::Client(client, Some(PRODUCE_REQUEST.key)), failure);
        }
    }
    let starts = starts(state);
    for (key @ (_, target), produced) in state.partitions.produced.iter() {
        check_retention(key, produced, starts.get(&target).copied(), out);
    }
}

/// The failure of a producer whose last requests got no response.
fn unanswered(client: ClientKey, state: &State) -> Option<Failure> {
    let (connection, request) = state.unanswered_produce(client)?;
    let text = say!(
        "{who} had unanswered Produce requests when its connection to {server} ended, and the capture has no Produce request from it since then",
        who = the_client(client),
        server = connection.server()?
    );
    let remedy = "Check its log to see whether it is still running, and what has become of these records";
    let failure = Failure::new(&PRODUCE_UNANSWERED, state.last_frame_of(connection)?).since(request);
    Some(failure.saying(text, remedy).proven())
}

/// For each partition, the consumer that most recently started at the log start offset, that offset, and the response.
fn starts(state: &State) -> HashMap<TopicPartition, (ClientKey, i64, PduRef)> {
    let all = state
        .partitions
        .consumed
        .iter()
        .filter_map(|((client, target), reading)| {
            let (start, seen) = reading.reset_to_earliest?;
            Some((target, (client, start, seen)))
        });
    all.collect()
}

/// Checks whether the first records of a producer are gone, although neither it nor a consumer has got an error.
/// `start` is the entry of [`starts`] for the partition.
fn check_retention(
    (client, target): (ClientKey, TopicPartition),
    produced: &ProducedPartition,
    start: Option<(ClientKey, i64, PduRef)>,
    out: &mut Finalizer,
) {
    let Some(time) = produced.expired_timestamp else {
        if let Some((client, _, seen)) = start.filter(|(_, offset, _)| *offset > produced.first_offset) {
            let text = say!(
                "Records that were produced to {target} during the capture were deleted before {client} started to consume",
                target,
                client
            );
            let remedy = "Check retention.ms and retention.bytes on the topic, and who sends DeleteRecords requests";
            out.conclude(
                Component::Client(client, None),
                Occurrences::once(seen),
                RECORDS_MISSED.says(text, remedy).about(target),
            );
        }
        return;
    };

    let is_deleted = produced.log_start_offset.max(start.map(|(_, offset, _)| offset)) > Some(produced.first_offset);
    let remedy = if is_in_seconds(time) {
        "The producer likely passes seconds, but Kafka expects milliseconds"
    } else if is_deleted {
        "Retention is based on the record timestamp: raise the topic's retention.ms. You can instead set \
         message.timestamp.type=LogAppendTime on it, which overwrites the producers' timestamps"
    } else {
        return;
    };
    let cause = say!(
        "Records from {client} in {target} have the timestamp {day}, so retention.ms {LIKELY}lets the broker delete them at once",
        LIKELY,
        client,
        target,
        day = Argument::Day(time)
    );
    let finding = OLD_TIMESTAMPS.says(cause.likely(), remedy).about(target);
    let cause = out.conclude(
        Component::Client(client, None),
        Occurrences::once(produced.first_response),
        finding,
    );
    if is_deleted {
        let text = say!(
            "Records from {client} in {target} were produced and then deleted during the capture",
            client,
            target
        );
        let remedy = "Check their timestamps, and retention.ms on the topic";

        let failure = Failure::new(&RECORDS_EXPIRED, produced.first_response).saying(text, remedy);
        out.failure(
            Component::Producer(client, target),
            failure.lasting(Persistence::Damage),
        )
        .explained_by(Some(cause));
    }
}

/// Whether a timestamp would be a plausible date (2001 to 2096) if it were read as seconds instead of milliseconds.
fn is_in_seconds(time: Timestamp) -> bool {
    (Timestamp::from_millis(1_000_000_000)..Timestamp::from_millis(4_000_000_000)).contains(&time)
}
