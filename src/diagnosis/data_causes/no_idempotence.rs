//! A producer retries without idempotence, so the broker appends the same records again (KIP-98).

use crate::diagnosis::causes::{RecordCause, record_cause};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::Failure;
use crate::diagnosis::symptom::Symptom;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;

pub(super) static RULE: Rule = record_cause("retry_without_idempotence", "Producer retries without idempotence");

/// Explains duplicated records. A retry with a producer id is not a duplicate, so the symptom proves this cause.
pub(super) fn explain(component: Component, failure: &Failure) -> Option<RecordCause> {
    let Component::Producer(client, target) = component else {
        return None;
    };
    if !matches!(failure.symptom, Symptom::RecordsDuplicated { .. }) {
        return None;
    }
    Some(RecordCause {
        rule: &RULE,
        text: say!(
            "Client {client} retries without idempotence: its batches for {target} have no producer id, so the broker cannot detect duplicates",
            client,
            target
        ),
        remedy:
            "Turn idempotence on (`enable.idempotence`), and find out why the first attempt got no response in time"
                .into(),
    })
}
