//! Checks the subscriptions in JoinGroup (Kafka's `ConsumerProtocol`). The coordinator and the group's leader read those
//! of all members, so one that is malformed makes the others fail.

use foldhash::HashMap;
use kraft_protocol::bytes::{Fault, Tape};
use kraft_protocol::schema;
use kraft_protocol::util::Name;
use kraft_state::thresholds::WINDOW;

use super::context::CheckedPdu;
use super::values::SERVER_ERROR;
use crate::PeerReaction::RespondsWith;
use crate::checks::group::rebalances::{JOIN_REJECTED, REBALANCE_STORM, REBALANCE_STUCK};
use crate::checks::request::errors::REQUESTS_REJECTED;
use crate::{Component, Detail, Episode, FailureSink, Finalizer, Finding, measured, rules, say};

rules! {
    /// Fires when a JoinGroup message with the protocol type `consumer` has a subscription that cannot be decoded, and
    /// the group then fails: a member gets UNKNOWN_SERVER_ERROR or cannot join, or its rebalances do not end.
    problem MALFORMED_SUBSCRIPTION = "malformed_subscription", "Subscription of a group member cannot be parsed",
        violation(RespondsWith(&[SERVER_ERROR])), if_peer_reacts;
}

/// Checks a JoinGroup request or response for `group`, which is on `tape`.
pub fn check(pdu: &CheckedPdu, group: Name, tape: &Tape) -> Option<Finding> {
    let found = tape.find_fault(|_| false, |fault| fault == Fault::ConsumerProtocol)?;
    let cause = say!(
        "{sent} with a malformed subscription for group {group}: {field} is invalid or cut off",
        sent = pdu.sent(),
        group,
        field = schema::field(found.field).map_or("a field", |field| field.title)
    );
    let remedy = say!(
        "The coordinator and the group's leader read it, so other members may fail instead. Fix or upgrade the library of \
         the member that has written it. The error is at byte {byte} of the message, counted from its size prefix",
        byte = measured(found.range.at)
    );
    let violation = MALFORMED_SUBSCRIPTION.at(found.range, cause, remedy);
    Some(violation.of(Component::Group(group)))
}

/// Lets each malformed subscription explain the failures of its group that follow it.
pub(super) fn at_end(out: &mut Finalizer) {
    let mut violations: HashMap<Name, Vec<_>> = HashMap::default();
    for episode in out.engine().episodes() {
        if let (Component::Group(group), true) = (episode.component, *episode.failure.symptom == MALFORMED_SUBSCRIPTION)
        {
            violations.entry(group).or_default().push(episode.clone());
        }
    }
    if violations.is_empty() {
        return;
    }

    let symptoms = [&REQUESTS_REJECTED, &JOIN_REJECTED, &REBALANCE_STUCK, &REBALANCE_STORM];
    out.add_causes(&symptoms, |episode, _| {
        let of_group = failed_group(episode).and_then(|group| violations.get(&group));
        let earlier = of_group.into_iter().flatten().filter(|violation| {
            violation.failure.first.at.frame <= episode.failure.last.at.frame
                && episode.failure.first.at.time - violation.failure.last.at.time <= WINDOW
        });
        earlier.flat_map(|violation| &violation.causes).copied().collect()
    });
}

/// The group of an episode, unless its error has another reason than an exception in the coordinator.
fn failed_group(episode: &Episode) -> Option<Name> {
    if episode
        .failure
        .attributes
        .error
        .is_some_and(|code| code != SERVER_ERROR)
    {
        return None;
    }
    match (episode.component, episode.failure.detail) {
        (Component::Group(group), _) | (_, Detail::Key(group)) => Some(group),
        _ => None,
    }
}
