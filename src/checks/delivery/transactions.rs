//! A consumer with `isolation.level=read_committed` gets no record after the first one of an open transaction.

use foldhash::HashMap;

use crate::diagnosis::component::{Component, ReaderId};
use crate::diagnosis::episode::{Failure, Persistence};
use crate::diagnosis::recorder::Recorder;
use crate::diagnosis::rule::rules;
use crate::diagnosis::sentence::{measured, say};
use crate::facts::errors::TopicPartition;
use crate::state::State;
use crate::state::occurrences::RepeatedOffset;
use crate::state::partition::ConsumedPartition;
use crate::thresholds::{PATIENCE, STALE};
use crate::util::pdu::PduRef;
use crate::util::time::TimeDelta;

rules! {
    symptom TRANSACTION_OPEN = "transaction_open", "Open transaction blocks read_committed consumers", state;
}

/// Adds the consumers that have seen a transaction open for unusually long.
pub(super) fn at_end(state: &State, out: &mut Recorder) {
    let mut producers = HashMap::default();
    for ((client, target), produced) in state.partitions.produced.iter() {
        if let Some(start) = produced.transaction {
            let names = [client.id.unwrap_or(client.host), start.transactional_id];
            producers.insert((target, start.first_offset), (names, produced.last.time));
        }
    }

    for ((client, target), consumed) in state.partitions.consumed.iter() {
        let component = Component::Reader(ReaderId::Consumer(client), target);
        if let Some(&(open, end)) = consumed.past_blockage.as_deref() {
            out.episode(component, ended_transaction(target, open, end));
        }
        let Some((open, length)) = long_transaction(consumed, state) else {
            continue;
        };
        let producer = producers.get(&(target, open.offset));
        // A producer that still writes may commit at its next checkpoint.
        let is_writing = producer.is_some_and(|(_, last_at)| state.silence_since(*last_at) < STALE);
        let is_blocked = consumed.last.is_some_and(|last| last.end_offset == open.offset);
        let whose = producer.map(|&([producer, id], _)| say!(" of {producer} (transactional.id {id})", producer, id));
        let remedy = if whose.is_some() {
            "Let this producer commit or abort it, or start it again. Otherwise it ends after its transaction.timeout.ms"
        } else {
            "Find its producer with kafka-transactions.sh describe-producers, and restart that producer. If it outlasts its transaction.timeout.ms, it hangs: use find-hanging and abort of that tool"
        };
        let text = say!(
            "An open transaction{whose} holds {target} at offset {offset}: consumers with read_committed get no records after it",
            whose,
            target,
            offset = measured(open.offset)
        );
        let failure = Failure::repeated(&TRANSACTION_OPEN, open.occurrences)
            .saying(text, remedy)
            .lasting(Persistence::Final);
        out.failure(
            component,
            failure.uncertain(is_writing || !is_blocked || length < PATIENCE),
        );
    }
}

/// A transaction that has blocked a consumer until the response `end`. The capture does not show whether that is usual.
fn ended_transaction(target: TopicPartition, open: RepeatedOffset, end: PduRef) -> Failure {
    let text = say!(
        "An open transaction held {target} at offset {offset} for at least {seconds} s: consumers with read_committed had to wait for its end",
        target,
        offset = measured(open.offset),
        seconds = measured(open.occurrences.duration().as_secs_f64() as i64)
    );
    let remedy = "If that is too long, see why its producer did not commit or abort it earlier";
    Failure::new(&TRANSACTION_OPEN, end)
        .since(open.occurrences.first)
        .separate_for(open.offset)
        .saying(text, remedy)
        .uncertain(true)
}

/// The open transaction in a partition and its age, if that is far more than usual. Some applications commit once a minute.
fn long_transaction(consumed: &ConsumedPartition, state: &State) -> Option<(RepeatedOffset, TimeDelta)> {
    let open = **consumed.open_transaction.as_ref()?;
    let last = consumed.last?;
    let confirmed_at = state
        .connection(last.connection)
        .last_fetch_of(last.key, open.occurrences.last.time);
    let length = confirmed_at - open.occurrences.first.time;
    if length >= STALE && length >= consumed.longest_transaction * 2 {
        Some((open, length))
    } else {
        None
    }
}
