//! A group never commits, so each new consumer starts where `auto.offset.reset` says.

use crate::diagnosis::causes::{RecordCause, record_cause};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::Failure;
use crate::diagnosis::symptom::Symptom;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::state::State;

pub(super) static RULE: Rule = record_cause("never_commits", "Group never commits offsets");

/// Explains records that were read again. A group also has no offset if its commits fail, or if its offsets were deleted.
/// The capture would have those commits, because it has the OffsetFetch responses of the coordinator. The cause is only
/// likely: the first consumer may have died before its first commit was due.
pub(super) fn explain(component: Component, failure: &Failure, state: &State) -> Option<RecordCause> {
    let Component::GroupPartition(group, _) = component else {
        return None;
    };
    // A group that may have been evicted has the benefit of the doubt.
    let may_have_tried = state.groups.get(&group)?.has_tried_commit || state.groups.evictions() > 0;
    if !matches!(failure.symptom, Symptom::ReadAgain { .. }) || may_have_tried {
        return None;
    }
    Some(RecordCause {
        rule: &RULE,
        text: say!("Group {group} never commits offsets: the capture has no attempt to do so", group).likely(),
        remedy: "If each record should be processed once, commit offsets: check `enable.auto.commit`. With Sarama, call MarkMessage".into(),
    })
}
