//! A record has several offsets, or may have.

use kraft_state::Imbalance;

use crate::checks::remainders::{MAX_ADDED, TopicRemainder};
use crate::checks::words::{counted, the_client, topic};
use crate::{Circumstance, Failure, FailureSink, Finalizer, Finding, measured, rules, say};

rules! {
    /// Fires when a client sends a record again, and both attempts get an offset, or the first one has reached the broker
    /// and was not rejected before the append. Equal content only counts with the same timestamp, or after an attempt
    /// without a clear answer. This is harmless if consumers tolerate duplicates.
    problem RECORDS_DUPLICATED = "records_duplicated", "Records were written more than once", consequence;
    /// Fires when a producer retries records without a producer id, although the first attempt reached the server and
    /// may have been appended, as in `records_duplicated`. This is harmless if consumers tolerate duplicates.
    cause RETRY_WITHOUT_IDEMPOTENCE = "retry_without_idempotence", "Producer retries without idempotence";
}

/// Adds the records that were written twice, or may have been.
pub(super) fn at_end(remainders: &[TopicRemainder], out: &mut Finalizer) {
    let limit = out.engine().episode_count() + MAX_ADDED;
    for of_topic in remainders.chunk_by(|one, next| (one.client, one.topic) == (next.client, next.topic)) {
        let is_proven = |remainder: &&TopicRemainder| matches!(remainder.imbalance, Imbalance::Duplicated { .. });
        let is_possible =
            |remainder: &&TopicRemainder| matches!(remainder.imbalance, Imbalance::MayBeDuplicated { .. });
        let possible = of_topic.iter().filter(is_possible);
        if out.engine().episode_count() >= limit {
            break;
        } else if of_topic.iter().any(|remainder| is_proven(&remainder)) {
            let mut further = possible.map(TopicRemainder::count).sum();
            for duplicates in of_topic.iter().filter(is_proven) {
                record_proven(duplicates, std::mem::take(&mut further), out);
            }
        } else {
            for duplicates in possible {
                record_possible(duplicates, out);
            }
        }
    }
}

/// `further` is the number of other records that may be duplicated.
fn record_proven(duplicates: &TopicRemainder, further: u64, out: &mut Finalizer) {
    let was_acknowledged = duplicates.imbalance == Imbalance::Duplicated { was_acknowledged: true };
    let copies: u64 = duplicates.parts.iter().map(|(_, remainder)| remainder.copies).sum();
    let written = match duplicates.count() {
        count if count < copies => say!("with {extra} too many", extra = counted(copies, "offset")),
        1 => say!("so it is written twice"),
        _ => say!("so they are written twice"),
    };
    let further = match further {
        0 => say!(""),
        count => say!(". {more} more may be duplicated", more = measured(count)),
    };
    let text = say!(
        "{who} sent {records} to {partitions} again{when}, {written}{further}",
        who = the_client(duplicates.client),
        records = duplicates.records(),
        partitions = duplicates.partitions(),
        when = if was_acknowledged {
            " after the acknowledgment"
        } else {
            ""
        },
        written = written.example(),
        further = further.example()
    );
    let remedy = if was_acknowledged {
        "Check whether the application or its library sends a whole buffer again if a part of it fails. kraftshark records \
         --outcome duplicated prints the records"
    } else {
        "Check whether the consumers tolerate duplicates. kraftshark records --outcome duplicated prints the records"
    };
    let cause = if was_acknowledged { None } else { cause(duplicates) };
    let complete = |failure: Failure| {
        let failure = failure.saying(text.clone(), remedy);
        failure.given(Circumstance::MayBeIntended).remainder()
    };
    duplicates.record(&RECORDS_DUPLICATED, complete, cause.as_ref(), out);
}

fn record_possible(duplicates: &TopicRemainder, out: &mut Finalizer) {
    let text = say!(
        "{who} sent {records} to {partitions} again although the first attempt may have been appended, so they may be written twice",
        who = the_client(duplicates.client),
        records = duplicates.records(),
        partitions = duplicates.partitions()
    );
    // The entry of another producer with proven duplicates must not take these in.
    let cause = cause(duplicates).map(|cause| Finding {
        text: cause.text.set_apart(),
        ..cause
    });
    let complete = |failure: Failure| {
        let failure = failure.saying(text.clone(), "Check for duplicates in the topic");
        failure.given(Circumstance::MayBeIntended)
    };
    duplicates.record(&RECORDS_DUPLICATED, complete, cause.as_ref(), out);
}

/// With a producer id, a retry of the library would have been recognized (KIP-98).
fn cause(duplicates: &TopicRemainder) -> Option<Finding> {
    if duplicates.parts.iter().any(|(_, remainder)| remainder.has_producer_id) {
        return None;
    }
    let text = say!(
        "Client {client} retries without idempotence: its batches for {topic} have no producer id, so the broker cannot detect \
         duplicates",
        client = duplicates.client,
        topic = topic(Some(duplicates.topic))
    );
    let remedy =
        "Enable idempotence (`enable.idempotence`), and find out why the first attempt was not acknowledged in time";
    Some(RETRY_WITHOUT_IDEMPOTENCE.says(text, remedy))
}
