//! Records are not in the log, although their producer has got no error that says so. Rejected ones are in `request::lost`.

use kraft_state::{Imbalance, LossReason};

use crate::checks::remainders::{MAX_ADDED, TopicRemainder};
use crate::checks::words::{a_client, the_client, topic};
use crate::{Argument, Failure, FailureSink, Finalizer, rules, say};

rules! {
    /// Fires when records got no response and were not sent again, and later offsets or a Fetch response show that they
    /// are not in the log. It also fires when a broker acknowledges records with the offsets of other ones, because their
    /// producer has used the same sequence numbers for both. The application may have handled a timeout.
    problem RECORDS_LOST = "records_lost", "Records were sent, but are not in the log";
    /// Fires when a producer goes on without records that got no response, REQUEST_TIMED_OUT or
    /// NOT_ENOUGH_REPLICAS_AFTER_APPEND, and the capture does not show whether they are in the log. The broker may have
    /// appended them, or the application may have handled the failure.
    warning RECORDS_UNCONFIRMED = "records_unconfirmed", "Producer has gone on without an acknowledgment of records",
        consequence;
}

/// Adds the records that are lost without an error, or may be.
pub(super) fn at_end(remainders: &[TopicRemainder], out: &mut Finalizer) {
    let limit = out.engine().episode_count() + MAX_ADDED;
    for remainder in remainders {
        match remainder.imbalance {
            _ if out.engine().episode_count() >= limit => break,
            Imbalance::Lost(LossReason::Unanswered) => unanswered(remainder, out),
            Imbalance::Lost(LossReason::SameSequence) => same_sequence(remainder, out),
            _ => {}
        }
    }
    let limit = out.engine().episode_count() + MAX_ADDED;
    for remainder in remainders {
        match remainder.imbalance {
            _ if out.engine().episode_count() >= limit => break,
            Imbalance::MayBeLost(error) => unconfirmed(remainder, error, out),
            _ => {}
        }
    }
}

fn unanswered(lost: &TopicRemainder, out: &mut Finalizer) {
    let text = say!(
        "{who} has lost {records} for {topic}: there was no response, later offsets show no append, and the \
         capture shows no retry. The loss is in {partitions}",
        who = the_client(lost.client),
        records = lost.records(),
        topic = topic(Some(lost.topic)),
        partitions = lost.partitions()
    );
    let remedy = "Check in the producer's log whether the application has handled the failure, and whether it has run out \
        of retries or reached its delivery timeout. Records that have expired in its queue are not counted here. kraftshark \
        records --outcome lost prints those that it has sent";
    let complete = |failure: Failure| failure.saying(text.clone(), remedy).remainder();
    lost.record(&RECORDS_LOST, complete, None, out);
}

/// A broker takes a batch with the sequence numbers of a recent one for its retry (KIP-98).
fn same_sequence(lost: &TopicRemainder, out: &mut Finalizer) {
    let text = say!(
        "The broker acknowledged {records} from {who} for {topic}, but did not write {them}: the producer had used the same \
         sequence numbers for other records. The loss is in {partitions}",
        records = lost.records(),
        who = a_client(lost.client),
        topic = topic(Some(lost.topic)),
        them = if lost.count() == 1 { say!("it") } else { say!("them") }.example(),
        partitions = lost.partitions()
    );
    let remedy = "Upgrade the producer's Kafka library. Until then, wait for each send before the next one, or turn off \
        idempotence (`enable.idempotence`). kraftshark records --outcome lost prints the records";
    let complete = |failure: Failure| failure.saying(text.clone(), remedy).remainder();
    lost.record(&RECORDS_LOST, complete, None, out);
}

fn unconfirmed(doubtful: &TopicRemainder, error: Option<i16>, out: &mut Finalizer) {
    let text = say!(
        "{who} may have lost {records} for {topic}: it got {answer}, and went on without a retry. The capture does not \
         show what was written to {partitions}{told}",
        who = the_client(doubtful.client),
        records = doubtful.records(),
        topic = topic(Some(doubtful.topic)),
        answer = error.map_or(Argument::Term("no response"), |error| Argument::Error(error.into())),
        partitions = doubtful.partitions(),
        told = error.map(|_| say!(". The producer was told, so the application may have handled it"))
    );
    let remedy = "Look for them in the topic. Check the producer's log, and whether it has run out of retries or reached \
        its delivery timeout";
    let complete = |failure: Failure| failure.saying(text.clone(), remedy);
    doubtful.record(&RECORDS_UNCONFIRMED, complete, None, out);
}
