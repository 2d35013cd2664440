//! The words for the symptoms of producers and readers.

use super::{Description, STUCK_REMEDY, counted, how_long, how_often, measured, place, words};
use crate::diagnosis::component::ReaderId;
use crate::diagnosis::status::Judgment;
use crate::diagnosis::symptom::Symptom;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::findings::sentence::{Argument, Sentence, say};
use crate::rules::words::{consumer, the_client};
use crate::thresholds::MANY_DELIVERIES;

/// Describes records that were duplicated or lost. Returns `None` for other symptoms.
pub(super) fn of_producer(client: ClientKey, target: TopicPartition, judgment: &Judgment) -> Option<Description> {
    let who = the_client(client);
    Some(match judgment.failure.symptom {
        Symptom::RecordsDuplicated { records } => words(
            say!(
                "{who} sent {records} to {target} again although the first attempt was not rejected, so they may be written twice",
                who,
                records = counted(records, "record"),
                target
            ),
            "Check for duplicates in the topic",
        ),
        Symptom::RecordsDropped { records, code } => words(
            say!(
                "{who} had {records} for {target} rejected with {error}, and went on without a retry",
                who,
                records = counted(records, "record"),
                target,
                error = Argument::Error(code)
            ),
            "Check that the application handles the errors of send()",
        ),
        Symptom::RecordsExpired => words(
            say!(
                "Records of {client} in {target} were deleted soon after they were produced",
                client,
                target
            ),
            "Check their timestamps, and retention.ms of the topic",
        ),
        _ => return None,
    })
}

/// The reader as the subject of a sentence.
fn reader_subject(reader: ReaderId) -> Sentence {
    match reader {
        ReaderId::Consumer(client) => consumer(client),
        ReaderId::Replica(id) => say!("Node {id}", id),
        ReaderId::ShareGroup(group) => say!("Share group {group}", group),
    }
}

/// Describes a reader that does not advance. Returns `None` for other symptoms.
pub(super) fn of_reader(reader: ReaderId, target: TopicPartition, judgment: &Judgment) -> Option<Description> {
    let who = reader_subject(reader);
    Some(match judgment.failure.symptom {
        Symptom::FetchStalled { offset, end } => {
            let at = offset.map(|offset| say!(" at offset {offset}", offset = measured(offset)));
            let text = say!(
                "{who} made no progress in {target}{at} {long}, although the partition ends at {end}",
                who,
                target,
                at,
                long = how_long(judgment),
                end = measured(end)
            );
            if matches!(reader, ReaderId::Replica(_)) {
                words(
                    text,
                    "See ReplicaFetcher in its log, and check the replication throttles (kafka-configs.sh)",
                )
            } else {
                words(
                    text,
                    "Check `max.partition.fetch.bytes` and the quotas, and see the consumer log",
                )
            }
        }
        Symptom::LogFetchFails { code } => words(
            say!(
                "{who} got {error} instead of the metadata log {often}",
                who,
                error = Argument::Error(code),
                often = how_often(judgment)
            ),
            "Compare its epoch and its log with those of the controllers (kafka-metadata-quorum.sh describe --replication)",
        ),
        Symptom::RefetchLoop { offset } => words(
            say!(
                "{who} is stuck at {place}: it keeps fetching these records, {often}",
                who,
                place = place(target, offset),
                often = how_often(judgment)
            ),
            STUCK_REMEDY,
        ),
        _ => return None,
    })
}

/// Describes records that were skipped, or delivered although they should not be. Returns `None` for other symptoms.
pub(super) fn of_delivery(reader: ReaderId, target: TopicPartition, judgment: &Judgment) -> Option<Description> {
    let who = reader_subject(reader);
    Some(match judgment.failure.symptom {
        Symptom::Redelivered { offset, count } => words(
            say!(
                "{who} had {offsets} delivered {times} times or more, last {place}",
                who,
                offsets = counted(count, "offset"),
                times = MANY_DELIVERIES,
                place = place(target, offset)
            ),
            "Check in the consumer log whether these records were processed in the end",
        ),
        Symptom::OffsetsSkipped { count } => words(
            say!(
                "{who} jumped over {offsets} of {target}",
                who,
                offsets = counted(count, "offset"),
                target
            ),
            "Unless it seeks on purpose, check its error handler and `auto.offset.reset`",
        ),
        Symptom::AbortedRecordsDelivered { records } => words(
            say!(
                "{who} received {records} of {target} from transactions that were aborted",
                who,
                records = counted(records, "record"),
                target
            ),
            "Check whether it should see them",
        ),
        _ => return None,
    })
}

/// Describes a transaction that blocks consumers. Returns `None` for other symptoms.
pub(super) fn of_open_transaction(target: TopicPartition, judgment: &Judgment) -> Option<Description> {
    let Symptom::OpenTransaction { offset, producer } = judgment.failure.symptom else {
        return None;
    };
    let whose = producer.map(|[producer, id]| say!(" of {producer} (transactional.id {id})", producer, id));
    let remedy = if whose.is_some() {
        "Let this producer commit or abort it, or start it again. Otherwise it ends after its transaction.timeout.ms"
    } else {
        "Find its producer with kafka-transactions.sh describe-producers, and restart that producer. Otherwise it ends after its transaction.timeout.ms"
    };
    let text = say!(
        "An open transaction{whose} holds {target} at offset {offset}: consumers with read_committed get no records after it",
        whose,
        target,
        offset = measured(offset)
    );
    Some(words(text, remedy))
}
