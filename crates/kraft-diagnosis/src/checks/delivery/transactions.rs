//! A consumer with `isolation.level=read_committed` gets no record after the first one of an open transaction.

use std::cell::LazyCell;

use foldhash::HashMap;
use kraft_protocol::util::{Name, PduRef, TimeDelta};
use kraft_state::facts::{MessageContent, TopicPartition};
use kraft_state::thresholds::{MAX_NORMAL_WAIT, STALE};
use kraft_state::{ConsumedPartition, Occurrences, ReaderId, RepeatedOffset, State};

use crate::checks::context::Context;
use crate::{
    Circumstance, Component, Detail, Episode, Failure, FailureKind, FailureSink, Finalizer, Persistence, Recorder,
    any_of, measured, rules, say,
};

rules! {
    /// Fires when Fetch responses to a consumer show the same last stable offset, below the high watermark, for a
    /// sustained period and much longer than most transactions in the partition. This is normal for a producer that
    /// commits rarely, such as at checkpoints.
    problem TRANSACTION_OPEN = "transaction_open", "Open transaction blocks read_committed consumers", state;
}

/// The producer of a transaction.
struct TransactionOwner {
    client: Name,
    transactional_id: Name,
    /// Whether it still writes, so that it may commit at its next checkpoint.
    is_writing: bool,
}

/// The producers of the latest transactions, by partition and first offset.
fn transaction_owners(state: &State) -> HashMap<(TopicPartition, i64), TransactionOwner> {
    let mut owners = HashMap::default();
    for ((client, target), produced) in state.partitions.produced.iter() {
        let Some(start) = produced.transaction else { continue };
        let owner = TransactionOwner {
            client: client.id.unwrap_or(client.host),
            transactional_id: start.transactional_id,
            is_writing: state.silence_since(produced.last.response.time) < STALE,
        };
        owners.insert((target, start.first_offset), owner);
    }
    owners
}

/// Records the unusually long transactions whose end a Fetch response shows.
pub(super) fn on_fetch_response(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    let state = context.state;
    let MessageContent::Fetched(partitions) = facts.content else {
        return;
    };
    if !out.engine().depth.prepares_report() || !state.connection(facts.connection).fetch.config.is_read_committed {
        return;
    }
    let owners = LazyCell::new(|| transaction_owners(state));
    for fetched in partitions {
        let target = fetched.target;
        let consumed = state.partitions.consumed.get(&(facts.client, target));
        let Some((open, length)) = consumed.and_then(|consumed| long_transaction(consumed, state)) else {
            continue;
        };
        if length < MAX_NORMAL_WAIT || fetched.open_transaction_offset == Some(open.offset) {
            continue;
        }
        let is_writing = owners.get(&(target, open.offset)).is_some_and(|owner| owner.is_writing);
        let failure = ended_transaction(target, open, length, facts.pdu_ref());
        let reader = Component::Reader(ReaderId::Consumer(facts.client), target);
        out.stall(reader, failure.given_if(is_writing, Circumstance::MayBeIntended));
        out.recovery(reader, Detail::Whole, any_of(&[&TRANSACTION_OPEN]));
    }
}

/// The partition in which a transaction has blocked a consumer.
fn partition_of<'a>(blocked: &Episode, state: &'a State) -> Option<&'a ConsumedPartition> {
    let Component::Reader(ReaderId::Consumer(client), target) = blocked.component else {
        return None;
    };
    state.partitions.consumed.get(&(client, target))
}

/// Whether the transaction after one that has `ended` is still open, and would make that length usual.
fn may_become_usual(ended: Occurrences, consumed: &ConsumedPartition) -> bool {
    let open = consumed.open_transaction.as_ref();
    let is_next_open = open.is_some_and(|open| open.occurrences.first.time - ended.last.time < STALE);
    is_next_open && consumed.transaction_lengths.would_be_usual(ended.duration())
}

/// Adds the consumers that have seen a transaction open for unusually long.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.drop_if(&[&TRANSACTION_OPEN], |ended, _| {
        let length = ended.failure.seen().duration();
        partition_of(ended, state).is_some_and(|consumed| consumed.transaction_lengths.is_usual(length))
    });
    out.qualify(&[&TRANSACTION_OPEN], Circumstance::MayBeIntended, |ended, _| {
        partition_of(ended, state).is_some_and(|consumed| may_become_usual(ended.failure.seen(), consumed))
    });

    let owners = LazyCell::new(|| transaction_owners(state));
    for ((client, target), consumed) in state.partitions.consumed.iter() {
        let component = Component::Reader(ReaderId::Consumer(client), target);
        let Some((open, length)) = long_transaction(consumed, state) else {
            continue;
        };
        let owner = owners.get(&(target, open.offset));
        let is_writing = owner.is_some_and(|owner| owner.is_writing);
        let is_blocked = consumed.last.is_some_and(|last| last.end_offset == open.offset);
        let whose = owner.map(|owner| {
            say!(
                " of {producer} (transactional.id {id})",
                producer = owner.client,
                id = owner.transactional_id
            )
        });
        let remedy = if whose.is_some() {
            "Have this producer commit. If it is restarted, or transaction.timeout.ms passes, the coordinator aborts \
             the transaction, which discards its records"
        } else {
            "Find the producer with kafka-transactions.sh describe-producers, and have it commit. Only if that \
             tool's find-hanging lists the transaction, abort it there, which discards its records"
        };
        let text = say!(
            "An open transaction{whose} blocks {target} at offset {offset}: consumers with read_committed get no records after it",
            whose,
            target,
            offset = measured(open.offset)
        );
        // The responses in a fetch session leave the partition out while nothing changes.
        let until = open.occurrences.first.time + length;
        let failure = with_stable_offset(Failure::repeated(&TRANSACTION_OPEN, open.occurrences), target, open)
            .saying(text, remedy)
            .of_kind(FailureKind::Wait { until })
            .lasting(Persistence::Final)
            .given_if(is_writing || !is_blocked, Circumstance::MakesProgress)
            .given_if(length < MAX_NORMAL_WAIT, Circumstance::Inconclusive);
        out.failure(component, failure);
    }
}

/// Cites the first and the last response in which a transaction is open.
fn with_stable_offset(failure: Failure, target: TopicPartition, open: RepeatedOffset) -> Failure {
    let reason = |still| {
        say!(
            "The last stable offset of {target} is {still}{offset}, below the high watermark",
            target,
            still,
            offset = open.offset
        )
    };
    failure
        .shown_by(open.occurrences.first, reason(""))
        .shown_by(open.occurrences.last, reason("still "))
}

/// A transaction that has blocked a consumer until the response `end`. It was seen open for `length`.
fn ended_transaction(target: TopicPartition, open: RepeatedOffset, length: TimeDelta, end: PduRef) -> Failure {
    let text = say!(
        "An open transaction blocked {target} at offset {offset} for at least {seconds} s: consumers with read_committed had to wait for it to end",
        target,
        offset = measured(open.offset),
        seconds = measured(length.as_secs_f64() as i64)
    );
    let remedy = "If that is too long, find out why its producer did not end it earlier";
    with_stable_offset(Failure::new(&TRANSACTION_OPEN, end), target, open)
        .since(open.occurrences.first)
        .saying(text, remedy)
}

/// The open transaction in a partition and its age, if that is far more than usual. Some applications commit once a minute.
fn long_transaction(consumed: &ConsumedPartition, state: &State) -> Option<(RepeatedOffset, TimeDelta)> {
    let open = **consumed.open_transaction.as_ref()?;
    let last = consumed.last?;
    let connection = state.connection(last.connection);
    let reported_at = open.occurrences.last.time;
    // A request without a response confirms nothing: it may follow a pause of the consumer itself.
    let answered_at = connection.latency.accounted_until.unwrap_or(reported_at);
    let confirmed_at = connection
        .last_fetch_of(last.key, reported_at)
        .min(answered_at)
        .max(reported_at);
    let length = confirmed_at - open.occurrences.first.time;
    if length >= STALE && !consumed.transaction_lengths.would_be_usual(length) {
        Some((open, length))
    } else {
        None
    }
}
