//! Finds groups that read their last record again, because they commit its offset instead of the next one.

use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::fetch::FetchedPartition;
use crate::facts::message::{Facts, MessageContent};
use crate::state::State;
use crate::util::name::Name;

/// Processes a Fetch response to a consumer.
pub(super) fn on_message(facts: &Facts, marks: &mut Marks, state: &State) {
    let MessageContent::Fetched(partitions) = facts.content else {
        return;
    };
    for fetched in partitions {
        if let Some((group, failure)) = last_record_read_again(fetched, facts, state) {
            marks.failure(Component::GroupPartition(group, fetched.target), failure, &state.clock);
        }
    }
}

/// The mark for a consumer that starts at the last record that its group has received. Any consumer may stop before
/// it has committed a record, so this only counts if the group has never caught up.
fn last_record_read_again(fetched: &FetchedPartition, facts: &Facts, state: &State) -> Option<(Name, Failure)> {
    let resuming = state.consumed.get(&(facts.client, fetched.target))?.resuming?;
    let group = state.groups.get(&resuming.group)?;
    let offset = group.partitions.all().get(&fetched.target)?.habitual_short_commit()?;
    if resuming.committed != Some(offset) || fetched.fetch_offset != offset || fetched.data_end.is_none() {
        return None;
    }
    // The application may tolerate duplicates.
    let failure = Failure::new(Symptom::LastRecordReadAgain { offset }, facts.pdu_ref())
        .of_client(facts.client)
        .lasting(Persistence::Damage)
        .may_be_intended(true);
    Some((resuming.group, failure))
}
