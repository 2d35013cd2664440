//! A consumer with `isolation.level=read_uncommitted` gets the records of aborted transactions (KIP-98).

use crate::diagnosis::causes::{RecordCause, record_cause};
use crate::diagnosis::component::{Component, ReaderId};
use crate::diagnosis::marks::Failure;
use crate::diagnosis::symptom::Symptom;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;

pub(super) static RULE: Rule = record_cause("reads_uncommitted", "Consumer reads transactions with read_uncommitted");

/// Explains aborted records that were delivered. With `read_committed` they are no symptom, so the symptom proves this cause.
pub(super) fn explain(component: Component, failure: &Failure) -> Option<RecordCause> {
    let Component::Reader(ReaderId::Consumer(client), target) = component else {
        return None;
    };
    if !matches!(failure.symptom, Symptom::AbortedRecordsDelivered { .. }) {
        return None;
    }
    Some(RecordCause {
        rule: &RULE,
        text: say!(
            "Consumer {client} fetches {target} with the isolation level read_uncommitted",
            client,
            target
        ),
        remedy: "If it should not see aborted records, switch to read_committed (`isolation.level`)".into(),
    })
}
