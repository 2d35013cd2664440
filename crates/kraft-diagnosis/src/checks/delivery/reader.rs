//! A reader does not advance, or does not get each record once.
//!
//! Within a fetch session, both sides only repeat what has changed (KIP-227). In a capture that begins in the middle, a
//! quiet partition is therefore invisible, and one that is stuck only shows a growing high watermark.

use kraft_protocol::util::PduRef;
use kraft_state::facts::TopicPartition;
use kraft_state::thresholds::{MANY_DELIVERIES, MAX_NORMAL_WAIT, STALE};
use kraft_state::{NodeId, ReaderChange, ReaderId, ReaderKey, Rewind};

use crate::checks::context::Context;
use crate::checks::words::{consumer, counted};
use crate::{
    Circumstance, Component, Detail, Extent, Failure, FailureSink, Persistence, Recorder, Repeat, Rule, Sentence,
    any_of, measured, node_id, rules, say,
};

rules! {
    /// Fires when a consumer or follower keeps fetching at the same offset for a sustained period although the
    /// responses show that the partition ends later. For a consumer, this only applies while it receives no complete
    /// batch. A follower may just be throttled.
    problem FETCH_STALLED = "fetch_stalled", "Fetch offset does not advance although the log has more records", state;
    /// Fires when a consumer keeps going back to varying earlier offsets of a partition on the same connection, and
    /// most of the records it receives are repeats. Frequent seeks or pauses also trigger it.
    warning RECORDS_REFETCHED = "records_refetched", "Consumer advances, but keeps refetching records", state;
    /// Fires when a consumer's next Fetch on the same connection promptly jumps past the end of the records it has
    /// received, with no OffsetFetch, error or capture gap in between. Without a known group, that is a note. It also fires
    /// when a consumer starts at the end of a partition, after records that its established group has not had. It is
    /// harmless if the application seeks forward on purpose.
    problem OFFSETS_SKIPPED = "offsets_skipped", "Consumer has skipped offsets";
    /// Fires when a consumer goes back to the same offset and receives its records many times, or a ShareFetch response
    /// shows a delivery count equal to the default delivery limit. An error handler may be retrying the record on
    /// purpose.
    problem REDELIVERED = "redelivered", "Records were delivered many times";
    /// Fires when a consumer that does not fetch with `read_committed` receives transactional records, followed by an
    /// abort marker for the same producer id. This is harmless if the application tolerates aborted records.
    problem ABORTED_RECORDS_DELIVERED = "aborted_records_delivered",
        "Consumer has received records from aborted transactions";
    /// Fires when a consumer that fetches with `read_uncommitted` receives the records of a transaction and then its
    /// abort marker, as in `aborted_records_delivered`. This is harmless if the application tolerates aborted records.
    cause READS_UNCOMMITTED = "reads_uncommitted", "Consumer reads transactions with read_uncommitted";
}

/// The remedy for a consumer that gets the same records again, although it does not ask for them.
pub(super) const SESSION_REMEDY: &str = "Its Fetch requests do not name this partition, so the broker repeats the offset \
    that the fetch session remembers. Unless the application seeks back on purpose, upgrade its Kafka library, or turn off \
    incremental fetch sessions in it";

/// The first version of Fetch in which a broker returns the first batch whatever its size (KIP-74).
const RETURNS_LARGE_BATCHES: i16 = 3;

/// Checks something that a response has changed in the account of a reader.
pub(super) fn on_change(context: &Context, (reader, target): ReaderKey, change: ReaderChange, out: &mut Recorder) {
    let component = Component::Reader(reader, target);
    let at = context.facts.pdu_ref();
    match change {
        ReaderChange::Acquired => out.success(component),
        ReaderChange::Advanced => {
            out.success(component);
            out.recovery(component, Detail::Whole, any_of(&[&FETCH_STALLED]));
        }
        ReaderChange::Stalled { offset, end } => {
            let failure = stalled((reader, target), offset, end, context);
            out.failure(component, failure.in_cluster(context.cluster()));
        }
        ReaderChange::Rewound(rewind) => {
            out.failure(component, refetched((reader, target), rewind, at));
        }
        ReaderChange::Skipped(count) => {
            let text = say!(
                "{who} skipped {offsets} of {target}",
                who = subject(reader),
                offsets = counted(count, "offset"),
                target
            );
            let remedy = "Unless it seeks on purpose, check its error handler and `auto.offset.reset`";
            out.failure(component, damage(&OFFSETS_SKIPPED, at).saying(text, remedy).remainder());
        }
        ReaderChange::Aborted(records) => on_aborted(context, (reader, target), records, out),
        ReaderChange::Redelivered { offset, count, rewinds } => {
            let text = say!(
                "{who} had at least {offsets} delivered {times} times or more, most recently {place}",
                who = subject(reader),
                offsets = counted(count, "offset"),
                times = MANY_DELIVERIES,
                place = offset_in(target, offset)
            );
            let remedy = if context.state.is_only_in_session(context.facts.client, target) {
                SESSION_REMEDY
            } else {
                "Check the consumer log for whether these records were eventually processed"
            };

            let failure = match rewinds {
                Some(rewinds) => damage(&REDELIVERED, rewinds.last).since(rewinds.first),
                None => damage(&REDELIVERED, at).of_client(context.facts.client),
            };
            out.failure(component, failure.saying(text, remedy));
        }
    }
}

/// The failure of a reader that makes no progress. `offset` is `None` if the fetch offset was sent before the capture
/// began.
fn stalled((reader, target): ReaderKey, offset: Option<i64>, end: i64, context: &Context) -> Failure {
    let response = context.facts.pdu_ref();
    let at = offset.map(|offset| say!(" at offset {offset}", offset = measured(offset)));
    let text = say!(
        "{who} made no progress in {target}{at} {long}, although the partition ends at {end}",
        who = subject(reader),
        target,
        at,
        long = Extent::HowLong,
        end = measured(end)
    );
    let reason = say!(
        "The Fetch makes no progress, although {target} ends at {end}",
        target,
        end
    );
    let failure = Failure::new(&FETCH_STALLED, response).shown_by(response, reason);
    if matches!(reader, ReaderId::Replica(_)) {
        let remedy = "Check its log for ReplicaFetcher messages, and the replication throttles (kafka-configs.sh)";
        return failure.saying(text, remedy).normal_for(STALE);
    }
    let remedy = if context.facts.version < RETURNS_LARGE_BATCHES {
        "Before Fetch v3, a batch that is larger than the fetch size never arrives. Raise `max.partition.fetch.bytes`, or \
         let the client use a newer protocol version"
    } else {
        "See the consumer log"
    };
    failure.saying(text, remedy).normal_for(MAX_NORMAL_WAIT)
}

/// The failure for one rewind to earlier records, which counts toward a loop. It only matters if most delivered records
/// are refetched ones. Rewinds to the same offset are retries, which have their own symptoms.
fn refetched((reader, target): ReaderKey, rewind: Rewind, response: PduRef) -> Failure {
    let is_explained = rewind.may_be_retry || rewind.delivered_again <= rewind.delivered / 2;
    let text = say!(
        "{who} keeps rewinding in {target}, {often}, so {again} of {delivered} records were fetched again",
        who = subject(reader),
        target,
        often = Extent::HowOften,
        again = measured(rewind.delivered_again),
        delivered = measured(rewind.delivered)
    );
    let remedy = "Check how often the application calls seek() or pause(), which can discard prefetched records";
    Failure::new(&RECORDS_REFETCHED, response)
        .saying(text, remedy)
        .looping(Repeat::new(Some(response.time)).explained(is_explained))
}

/// With `read_committed`, the client library discards the records of aborted transactions (KIP-98).
fn on_aborted(context: &Context, (reader, target): ReaderKey, records: u64, out: &mut Recorder) {
    if context.connection().fetch.config.is_read_committed {
        return;
    }
    let text = say!(
        "{who} received {records} of {target} from aborted transactions",
        who = subject(reader),
        records = counted(records, "record"),
        target
    );
    let remedy = "Check whether it should see them";

    let failure = damage(&ABORTED_RECORDS_DELIVERED, context.facts.pdu_ref()).saying(text, remedy);
    let cause = say!(
        "Consumer {client} fetches {target} with isolation level read_uncommitted",
        client = context.facts.client,
        target
    );
    let remedy = "If it should not see aborted records, switch to read_committed (`isolation.level`)";
    out.failure(Component::Reader(reader, target), failure)
        .because(READS_UNCOMMITTED.says(cause, remedy).about(target));
}

/// A failure that cannot be undone, but is at most a warning: applications also seek, retry, read uncommitted records
/// and tolerate duplicates on purpose.
pub(super) fn damage(symptom: &'static Rule, at: PduRef) -> Failure {
    Failure::new(symptom, at)
        .lasting(Persistence::Damage)
        .given(Circumstance::MayBeIntended)
}

/// `offset 3 of orders-0`.
pub(super) fn offset_in(target: TopicPartition, offset: i64) -> Sentence {
    say!("offset {offset} of {target}", offset = measured(offset), target)
}

/// The reader as the subject of a sentence.
fn subject(reader: ReaderId) -> Sentence {
    match reader {
        ReaderId::Consumer(client) => consumer(client),
        ReaderId::Replica(NodeId { id, .. }) => say!("Node {id}", id = node_id(id)),
        ReaderId::ShareGroup(group) => say!("Share group {group}", group),
    }
}
