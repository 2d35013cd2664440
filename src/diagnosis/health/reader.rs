//! A reader works in a partition if its position is at the end or advances, and if it gets each record once.
//!
//! Within a fetch session, both sides only repeat what has changed (KIP-227). In a capture that begins in the middle, a
//! quiet partition is therefore invisible, and one that is stuck only shows a growing end.

use super::{MarksAtEnd, SeenMessage};
use crate::diagnosis::component::{Component, ReaderId};
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::client::ClientKey;
use crate::state::State;
use crate::state::occurrences::{Occurrences, RepeatedOffset};
use crate::state::reader_account::{ReaderChange, ReaderKey};
use crate::thresholds::{PATIENCE, REPEATED, STALE};
use crate::util::pdu::PduRef;

/// Judges something that a response has changed in the account of a reader.
pub(super) fn on_change(
    (reader, target): ReaderKey,
    change: ReaderChange,
    response: &SeenMessage,
    marks: &mut Marks,
    state: &State,
) {
    let component = Component::Reader(reader, target);
    let at = response.at;
    let failure = match change {
        ReaderChange::Renamed => {
            marks.working.remove(&component);
            return;
        }
        ReaderChange::Acquired => return marks.success(component),
        ReaderChange::Advanced => {
            marks.success(component);
            marks.recovery(component, at, &state.clock, |_| true);
            return;
        }
        ReaderChange::Stalled { offset, end } => {
            let is_consumer = matches!(reader, ReaderId::Consumer(_));
            let patience = if is_consumer { PATIENCE } else { STALE };
            Failure::new(Symptom::FetchStalled { offset, end }, at).normal_for(patience)
        }
        ReaderChange::Skipped(count) => damage(Symptom::OffsetsSkipped { count }, at),
        // With `read_committed`, the client library discards these records.
        ReaderChange::Aborted(_) if state.connection(response.connection).fetch_config.is_read_committed => return,
        ReaderChange::Aborted(records) => damage(Symptom::AbortedRecordsDelivered { records }, at),
        ReaderChange::Redelivered { offset, count, rewinds } => {
            let symptom = Symptom::Redelivered { offset, count };
            match rewinds {
                Some(rewinds) => damage(symptom, rewinds.last).since(rewinds.first),
                None => damage(symptom, at).of_client(response.client),
            }
        }
    };
    marks.failure(component, failure, &state.clock);
}

/// Adds the consumers that keep going back to the same offset.
pub(super) fn at_end(end: &mut MarksAtEnd) {
    let state = end.state;
    for ((client, target), consumed) in state.consumed.iter() {
        let Some(&RepeatedOffset { offset, occurrences }) = consumed.rewinds.as_deref() else {
            continue;
        };
        if occurrences.duration() >= STALE && is_still_repeated(&occurrences, client, state) {
            let failure = Failure::repeated(Symptom::RefetchLoop { offset }, occurrences)
                .lasting(Persistence::Final)
                .uncertain(occurrences.duration() < PATIENCE);
            end.failure(Component::Reader(ReaderId::Consumer(client), target), failure);
        }
    }
}

/// Whether something still happens at its pace, for as long as a consumer fetches.
pub(super) fn is_still_repeated(seen: &Occurrences<PduRef>, client: ClientKey, state: &State) -> bool {
    let fetches = state.clients.get(client).and_then(|client| client.fetches);
    seen.count >= REPEATED && fetches.is_none_or(|fetches| seen.is_ongoing(fetches.last.time))
}

/// Consumers seek, retry and read uncommitted records on purpose, too.
fn damage(symptom: Symptom, at: PduRef) -> Failure {
    Failure::new(symptom, at)
        .lasting(Persistence::Damage)
        .may_be_intended(true)
}
