//! A group never commits, so each new consumer starts where `auto.offset.reset` says.

use crate::diagnosis::causes::{RecordCause, record_cause};
use crate::diagnosis::component::Component;
use crate::diagnosis::health::Health;
use crate::diagnosis::marks::Failure;
use crate::diagnosis::symptom::Symptom;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;

pub(super) static RULE: Rule = record_cause("never_commits", "Group never commits offsets");

/// Explains records that were read again. A group also has no offset if its commits fail, or if its offsets were deleted.
/// The capture would have those commits, because it has the OffsetFetch responses of the coordinator. The cause is only
/// likely: the first consumer may have died before its first commit was due.
pub(super) fn explain(component: Component, failure: &Failure, health: &Health) -> Option<RecordCause> {
    let Component::GroupPartition(group, _) = component else {
        return None;
    };
    if !matches!(failure.symptom, Symptom::ReadAgain { .. }) || health.commits.may_have_tried(group) {
        return None;
    }
    Some(RecordCause {
        rule: &RULE,
        text: say!("Group {group} never commits offsets: the capture has no attempt to do so", group).likely(),
        remedy: "If each record should be processed once, commit offsets: check `enable.auto.commit`. With Sarama, call MarkMessage".into(),
    })
}
