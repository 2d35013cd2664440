//! A consumer commits the offset of the record that it has processed, but Kafka expects that of the next record.

use crate::diagnosis::causes::{RecordCause, record_cause};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::Failure;
use crate::diagnosis::symptom::Symptom;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::state::State;

pub(super) static RULE: Rule = record_cause("commits_one_short", "Group commits one less than the next offset");

/// Explains a last record that is read again, or that seems to wait for good. The cause is only likely: an application
/// may also hold each record back until the next one arrives.
pub(super) fn explain(component: Component, failure: &Failure, state: &State) -> Option<RecordCause> {
    let Component::GroupPartition(group, target) = component else {
        return None;
    };
    let progress = state.groups.get(&group)?.partitions.all().get(&target)?;
    let is_explained = match failure.symptom {
        Symptom::LastRecordReadAgain { .. } => progress.commits_one_short(),
        Symptom::GroupStuck { offset, end }
        | Symptom::CommitsStopped { offset, end }
        | Symptom::RestartLoop { offset, end } => {
            progress.habitual_short_commit() == Some(offset) && end == offset.checked_add(1)
        }
        _ => false,
    };
    if !is_explained {
        return None;
    }
    Some(RecordCause {
        rule: &RULE,
        text: say!(
            "Group {group} commits one less than the next offset of {target}, so its lag never reaches zero",
            group,
            target
        )
        .likely(),
        remedy: "Commit the offset of the last processed record plus one".into(),
    })
}
