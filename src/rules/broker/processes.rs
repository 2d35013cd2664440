//! Rules for a registration with the broker id of another process: after a restart, or of a second broker.

use super::request::{BROKER_ID, INCARNATION_ID, id, origin, place, subject};
use super::twins::{self, SameId};
use crate::bytes::rule::Group::Sequence;
use crate::bytes::rule::Severity::{Error, Note, Warn};
use crate::bytes::rule::{Evidence, Rule};
use crate::bytes::tape::Place;
use crate::findings::case::{Case, Check, Facts, Report};
use crate::findings::wording::words;
use crate::schema::messages::BROKER_REGISTRATION_REQUEST as REQUEST;
use crate::schema::values::code;
use crate::state::State;
use crate::state::broker::{Accepted, Broker};

const PREVIOUS_EPOCH: u16 = REQUEST.ord("PreviousBrokerEpoch");

/// The rules.
pub const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("restart", Note, Sequence, "Broker has restarted").evidence(Evidence::PreviousRegistration),
        restart,
    ),
    Check::new(
        Rule::new("another_process", Note, Sequence, "Broker id is registered by another process")
            .leads_to(code("DUPLICATE_BROKER_REGISTRATION"))
            .evidence(Evidence::PreviousRegistration),
        another_process,
    ),
    Check::new(
        Rule::new("second_process", Warn, Sequence, "Broker id is in use by another running process")
            .evidence(Evidence::PreviousRegistration),
        second_process,
    ),
    Check::new(Rule::new("unclean_shutdown", Note, Sequence, "Broker was not shut down cleanly"), unclean_shutdown),
    Check::new(Rule::new("two_processes", Error, Sequence, "Broker id is used by two processes"), two_processes),
    Check::new(Rule::new("two_addresses", Warn, Sequence, "Broker id is used from two addresses"), two_addresses),
];

/// Whether another process has registered with the broker id, or has tried to.
pub fn are_several(facts: &Facts, state: &State) -> bool {
    let Some(broker) = subject(facts, state).and_then(|(cluster, id)| state.broker(cluster, id)) else { return false };
    let is_other = |accepted: &Accepted| Some(accepted.incarnation) != facts.message.uuid(INCARNATION_ID);
    broker.earlier.is_some() || broker.accepted.as_ref().is_some_and(is_other)
}

/// The state of the process that is registered with the broker id.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RegisteredProcess {
    Gone,
    /// Its session has not timed out, but it may have crashed.
    Unknown,
    Alive,
}

impl RegisteredProcess {
    fn of(case: &Case, broker: &Broker) -> RegisteredProcess {
        match broker.rival_heartbeat() {
            Some(_) => RegisteredProcess::Alive,
            None if broker.may_live(case.sighting.time_ns, case.state.session_timeout_ns) => RegisteredProcess::Unknown,
            None => RegisteredProcess::Gone,
        }
    }
}

/// The registered process, if it is another one than that of this request and in this state: its registration, the place of the
/// incarnation id, and the broker id.
fn registered_process(case: &Case, wanted: RegisteredProcess) -> Option<(Accepted, Place, i32)> {
    let (broker, (_, id)) = case.broker.zip(case.subject)?;
    let (before, now) = (broker.accepted.as_ref()?, case.message.find(INCARNATION_ID)?);
    let is_it = now.uuid() != Some(before.incarnation) && RegisteredProcess::of(case, broker) == wanted;
    is_it.then(|| (*before, now.place(), id))
}

fn restart(case: &Case, report: &mut Report) {
    if let Some((before, place, id)) = registered_process(case, RegisteredProcess::Gone) {
        report.find(place, Some(before.request), words!("Broker {id} has restarted", id), "");
    }
}

fn another_process(case: &Case, report: &mut Report) {
    let Some((before, place, id)) = registered_process(case, RegisteredProcess::Unknown) else { return };
    let (there, here) = (before.origin.listener, origin(case, case.state).listener);
    if there.is_known() && there != here {
        let there = case.locate(there);
        let cause =
            format!("Broker {id} is still registered at {there}: is this a second broker, or a restart after a crash?");
        return report.find(place, Some(before.request), cause, "");
    }
    report.find(
        place,
        Some(before.request),
        words!("Broker {id} is still registered: is this a restart after a crash, or a second broker?", id),
        "",
    );
}

fn second_process(case: &Case, report: &mut Report) {
    let Some((before, place, id)) = registered_process(case, RegisteredProcess::Alive) else { return };
    let twins = SameId::of(case, id, before.origin, origin(case, case.state));
    report.find(place, Some(before.request), twins, "");
}

fn unclean_shutdown(case: &Case, report: &mut Report) {
    let (Some(broker), Some(id), Some(epoch)) = (case.broker, id(case), case.message.int(PREVIOUS_EPOCH)) else {
        return;
    };
    let Some(before) = broker.accepted else { return };
    let is_new = Some(before.incarnation) != case.message.uuid(INCARNATION_ID);
    // If the other process may still be alive, this may be a second broker.
    let is_restart = RegisteredProcess::of(case, broker) == RegisteredProcess::Gone;
    if is_new && is_restart && epoch != before.epoch {
        report.find(
            place(case, PREVIOUS_EPOCH),
            Some(before.request),
            words!("Broker {id} was not shut down cleanly: Previous Broker Epoch is not its last epoch", id),
            "",
        );
    }
}

fn two_processes(case: &Case, report: &mut Report) {
    let (Some(broker), Some(id), Some(now)) = (case.broker, id(case), case.message.uuid(INCARNATION_ID)) else {
        return;
    };
    let (Some(last), Some(earlier)) = (broker.last, broker.earlier) else { return };
    if earlier.incarnation == now && last.incarnation != now {
        let twins = SameId::of(case, id, last.origin, origin(case, case.state));
        report.find(place(case, INCARNATION_ID), Some(last.request), twins, "");
    }
}

fn two_addresses(case: &Case, report: &mut Report) {
    let (Some(broker), Some(id)) = (case.broker, id(case)) else { return };
    let Some(before) = broker.accepted else { return };
    let timeout_ns = case.subject.map_or(0, |(cluster, _)| case.state.timeout_ns(cluster));
    let is_alive =
        broker.heartbeat.is_some_and(|heartbeat| case.sighting.time_ns - heartbeat.pulse.last.time_ns < timeout_ns);
    if before.address != case.client && is_alive && Some(before.incarnation) != case.message.uuid(INCARNATION_ID) {
        let addresses = [before.origin, origin(case, case.state)].map(|origin| case.address(origin));
        let Some([one, other]) = twins::pair(case, addresses) else { return };
        report.find(
            place(case, BROKER_ID),
            Some(before.request),
            words!(
                "Broker {id} registered from {one} and {other}: do two brokers have this node.id, or has it moved?",
                id,
                one,
                other
            ),
            "",
        );
    }
}
