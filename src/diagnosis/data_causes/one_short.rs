//! A consumer commits the offset of the record that it has processed, but Kafka expects that of the next record.

use crate::diagnosis::causes::{RecordCause, record_cause};
use crate::diagnosis::component::Component;
use crate::diagnosis::health::Health;
use crate::diagnosis::marks::Failure;
use crate::diagnosis::symptom::Symptom;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;

pub(super) static RULE: Rule = record_cause("commits_one_short", "Group commits one less than the next offset");

/// Explains a last record that is read again, or that seems to wait for good. The cause is only likely: an application
/// may also hold each record back until the next one arrives.
pub(super) fn explain(component: Component, failure: &Failure, health: &Health) -> Option<RecordCause> {
    let Component::GroupPartition(group, target) = component else {
        return None;
    };
    let last_short = health.commits.habitual_short_commit(group, target)?;
    let is_explained = match failure.symptom {
        Symptom::LastRecordReadAgain { .. } => true,
        Symptom::GroupStuck { offset, end }
        | Symptom::CommitsStopped { offset, end }
        | Symptom::RestartLoop { offset, end } => offset == last_short && end == offset.checked_add(1),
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
