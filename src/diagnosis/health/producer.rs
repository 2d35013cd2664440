//! A producer works in a partition if each batch is acknowledged, and is written once.

use super::{MarksAtEnd, SeenMessage};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::rules::client::losses;
use crate::schema::error_codes::ClientReaction;
use crate::schema::errors::client_reaction;
use crate::schema::messages::PRODUCE_REQUEST;
use crate::state::State;
use crate::state::producer_account::Duplicates;

/// Records that a request may write records for the second time. The application may tolerate that.
pub(super) fn on_duplicates(duplicates: Duplicates, request: &SeenMessage, marks: &mut Marks, state: &State) {
    let Duplicates { target, records, since } = duplicates;
    let failure = Failure::new(Symptom::RecordsDuplicated { records }, request.at)
        .since(since)
        .lasting(Persistence::Damage)
        .may_be_intended(true);
    marks.failure(Component::Producer(request.client, target), failure, &state.clock);
}

/// Records the partitions in which a Produce response acknowledges records.
pub(super) fn on_response(response: &SeenMessage, marks: &mut Marks, state: &State) {
    let appended = response.partitions.iter().filter(|partition| !partition.has_error());
    for target in appended.filter_map(|partition| partition.target(&state.names)) {
        marks.success(Component::Producer(response.client, target));
    }
}

/// Adds the records that were rejected for good, if their producer has gone on with later ones, and those that were
/// deleted at once.
pub(super) fn at_end(end: &mut MarksAtEnd) {
    for ((client, target), account) in end.state.producer_accounts.iter() {
        let mut records = 0;
        for batch in &account.open {
            let Some((code, response)) = batch.rejection else {
                continue;
            };
            let is_fatal = client_reaction(PRODUCE_REQUEST.key, code) == ClientReaction::Fatal;
            if is_fatal && batch.timestamps.is_some() && account.last_acknowledged > Some(response.pdu) {
                records += u64::from(batch.records);
                let failure = Failure::new(Symptom::RecordsDropped { records, code }, response);
                end.failure(
                    Component::Producer(client, target),
                    failure.lasting(Persistence::Damage),
                );
            }
        }
    }
    for ((client, target), produced) in losses::expired(end.state) {
        let failure = Failure::new(Symptom::RecordsExpired, produced.first_response);
        end.failure(
            Component::Producer(client, target),
            failure.lasting(Persistence::Damage),
        );
    }
}
