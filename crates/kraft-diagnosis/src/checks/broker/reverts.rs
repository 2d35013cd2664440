//! A change of the cluster keeps being undone, as when two tools manage the same config.

use kraft_state::facts::ChangeSubject;

use crate::checks::context::Context;
use crate::checks::words::change_subject;
use crate::{Component, Extent, Failure, FailureSink, Recorder, Repeat, rules, say};

rules! {
    /// Fires when admin requests or the metadata log repeatedly, at short intervals, change something back to its
    /// previous value, such as a config, an ACL, a topic's existence or a partition's leader. ISR changes and
    /// replication throttles do not count. It is harmless in tests that keep creating and deleting a topic.
    warning CHANGE_REVERTED = "change_reverted", "Cluster change keeps being reverted";
}

/// Counts a change that gives its subject the value that it had before the previous one.
pub(super) fn on_revert(subject: ChangeSubject, context: &Context, out: &mut Recorder) {
    let remedy = match subject {
        // The symptom for an ISR names the broker.
        ChangeSubject::Isr(_) => return,
        ChangeSubject::Config(key) if is_replication_throttle(&context.state.names.bytes(key.name)) => return,
        ChangeSubject::Leader(_) => "Check whether its leaders get fenced, and who requests elections",
        _ => "The timeline (--table events) shows each change, and its client if the request was captured",
    };
    let text = say!(
        "{subject} keeps being changed back and forth, {often}",
        subject = change_subject(subject),
        often = Extent::HowOften
    );
    let component = match (subject.group(), subject.target()) {
        (Some(group), _) => Component::Group(group),
        (None, Some(target)) => Component::Partition(target),
        (None, None) => Component::Quorum(context.cluster()),
    };
    let at = out.origin.location;
    let failure = Failure::new(&CHANGE_REVERTED, at)
        .saying(text, remedy)
        .separate_for(subject)
        .looping(Repeat::new(Some(at.at.time)));
    out.failure(component, failure);
}

/// Whether a config is one that tools set for each batch of reassignments, and remove afterwards (KIP-73).
fn is_replication_throttle(name: &[u8]) -> bool {
    name.ends_with(b".replication.throttled.rate") || name.ends_with(b".replication.throttled.replicas")
}
