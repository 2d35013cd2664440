//! A consumer with `isolation.level=read_committed` gets no record after the first one of an open transaction.

use foldhash::HashMap;

use crate::diagnosis::component::{Component, ReaderId};
use crate::diagnosis::episode::{Failure, Persistence};
use crate::diagnosis::recorder::Recorder;
use crate::diagnosis::rule::rules;
use crate::diagnosis::sentence::{measured, say};
use crate::state::State;
use crate::state::occurrences::RepeatedOffset;
use crate::state::partition::ConsumedPartition;
use crate::thresholds::{PATIENCE, STALE};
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
        let component = Component::Reader(ReaderId::Consumer(client), target);
        out.failure(
            component,
            failure.uncertain(is_writing || !is_blocked || length < PATIENCE),
        );
    }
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
