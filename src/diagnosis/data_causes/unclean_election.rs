//! A replica from outside the ISR has become the leader, and the records that it lacked are gone.

use crate::diagnosis::causes::{RecordCause, record_cause};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::Failure;
use crate::diagnosis::symptom::Symptom;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Argument, say};
use crate::state::State;

pub(super) static RULE: Rule = record_cause("lost_in_unclean_election", "Records were lost in an unclean election");

/// Explains a truncated log if the last change of its leader before that was an unclean election.
pub(super) fn explain(component: Component, failure: &Failure, state: &State) -> Option<RecordCause> {
    let Component::Partition(target) = component else {
        return None;
    };
    let Symptom::LogTruncated { to, .. } = failure.symptom else {
        return None;
    };
    let election = state
        .replicas
        .unclean_election_before(target, failure.last.at.frame, &state.names)?;
    let text = say!(
        "Broker {leader} became the leader of {target} in an unclean election, and lacked the records from offset {to} on",
        leader = election.leader,
        target,
        to = Argument::Measure(to)
    );
    // A follower may also drop records that it has kept from an earlier, clean change of the leader.
    let is_proven = failure.client.is_some() || !election.previous_isr.is_empty();
    Some(RecordCause {
        rule: &RULE,
        text: if is_proven { text } else { text.likely() },
        remedy:
            "Produce these records again. Check unclean.leader.election.enable, and why all in-sync replicas were down"
                .into(),
    })
}
