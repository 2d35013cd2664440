//! Rules for a registration with the broker id of another process: after a restart, or of a second broker.

use super::request::{BROKER_ID, INCARNATION_ID, id, origin, place};
use super::twins::{self, same_id};
use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Error, Note, Warn};
use crate::bytes::tape::ByteRange;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Evidence, Rule};
use crate::findings::sentence::say;
use crate::schema::messages::BROKER_REGISTRATION_REQUEST as REQUEST;
use crate::state::broker::{AcceptedRegistration, Broker};
use crate::util::time::TimeDelta;

const PREVIOUS_EPOCH: u16 = REQUEST.ord("PreviousBrokerEpoch");

/// Rules for a broker id that another process has had.
pub(crate) static ASKED: Rules = Rules::of(&REQUEST).only_if(are_several).checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("restart", Note, Sequence, "Broker has restarted").evidence(Evidence::PreviousRegistration),
        restart,
    ),
    Check::new(
        Rule::new(
            "another_process",
            Note,
            Sequence,
            "Broker id is registered by another process",
        )
        .evidence(Evidence::PreviousRegistration),
        another_process,
    ),
    Check::new(
        Rule::new(
            "second_process",
            Warn,
            Sequence,
            "Broker id is in use by another running process",
        )
        .mark()
        .evidence(Evidence::PreviousRegistration),
        second_process,
    ),
    Check::new(
        Rule::new("unclean_shutdown", Note, Sequence, "Broker was not shut down cleanly"),
        unclean_shutdown,
    ),
    Check::new(
        Rule::new("two_processes", Error, Sequence, "Broker id is used by two processes").mark(),
        two_processes,
    ),
    Check::new(
        Rule::new("two_addresses", Warn, Sequence, "Broker id is used from two addresses"),
        two_addresses,
    ),
];

/// Whether another process has registered with the broker id, or has tried to.
fn are_several(context: &RuleContext) -> bool {
    let is_other = |accepted: AcceptedRegistration| Some(accepted.incarnation) != context.message.uuid(INCARNATION_ID);
    context
        .broker
        .is_some_and(|broker| broker.previous_incarnation.is_some() || broker.accepted.is_some_and(is_other))
}

/// The state of the process that is registered with the broker id.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RegisteredProcess {
    Gone,
    /// The session has not timed out, but the process may have crashed.
    Unknown,
    Alive,
}

impl RegisteredProcess {
    fn of(context: &RuleContext, broker: &Broker) -> RegisteredProcess {
        match broker.heartbeat_despite_duplicate() {
            Some(_) => RegisteredProcess::Alive,
            None if broker.may_be_alive(context.now, context.state.assumed_session_timeout()) => {
                RegisteredProcess::Unknown
            }
            None => RegisteredProcess::Gone,
        }
    }
}

/// The registered process, if it is another one than that of this request and in this state: its registration, the place of the
/// incarnation id, and the broker id.
fn registered_process(
    context: &RuleContext,
    wanted: RegisteredProcess,
) -> Option<(AcceptedRegistration, ByteRange, i32)> {
    let (broker, (_, id)) = context.broker.zip(context.subject)?;
    let before = broker.accepted.as_ref()?;
    let now = context.message.find(INCARNATION_ID)?;
    let is_it = now.uuid() != Some(before.incarnation) && RegisteredProcess::of(context, broker) == wanted;
    is_it.then(|| (*before, now.range(), id))
}

fn restart(context: &RuleContext, report: &mut Reporter) {
    if let Some((before, place, id)) = registered_process(context, RegisteredProcess::Gone) {
        report.find(place, Some(before.request), say!("Broker {id} has restarted", id), "");
    }
}

fn another_process(context: &RuleContext, report: &mut Reporter) {
    let Some((before, place, id)) = registered_process(context, RegisteredProcess::Unknown) else {
        return;
    };
    let there = before.origin.listener;
    let here = origin(context).listener;
    if there.is_known() && there != here {
        let cause = say!(
            "Broker {id} is still registered at {there}: is this a second broker, or a restart after a crash?",
            id,
            there
        );
        return report.find(place, Some(before.request), cause, "");
    }
    report.find(
        place,
        Some(before.request),
        say!(
            "Broker {id} is still registered: is this a restart after a crash, or a second broker?",
            id
        ),
        "",
    );
}

fn second_process(context: &RuleContext, report: &mut Reporter) {
    let Some((before, place, id)) = registered_process(context, RegisteredProcess::Alive) else {
        return;
    };
    let twins = same_id(id, twins::locate(before.origin, origin(context)));
    report.find(place, Some(before.request), twins, "");
}

fn unclean_shutdown(context: &RuleContext, report: &mut Reporter) {
    let (Some(broker), Some(id), Some(epoch)) = (context.broker, id(context), context.message.int(PREVIOUS_EPOCH))
    else {
        return;
    };
    let Some(before) = broker.accepted else { return };
    let is_new = Some(before.incarnation) != context.message.uuid(INCARNATION_ID);
    // If the other process may still be alive, this may be a second broker.
    let is_restart = RegisteredProcess::of(context, broker) == RegisteredProcess::Gone;
    if is_new && is_restart && epoch != before.epoch {
        report.find(
            place(context, PREVIOUS_EPOCH),
            Some(before.request),
            say!(
                "Broker {id} was not shut down cleanly: its PreviousBrokerEpoch does not match its last broker epoch",
                id
            ),
            "",
        );
    }
}

fn two_processes(context: &RuleContext, report: &mut Reporter) {
    let (Some(broker), Some(id), Some(now)) = (context.broker, id(context), context.message.uuid(INCARNATION_ID))
    else {
        return;
    };
    let (Some(last), Some(earlier)) = (broker.last_attempt, broker.previous_incarnation) else {
        return;
    };
    if earlier.incarnation == now && last.incarnation != now {
        let twins = same_id(id, twins::locate(last.origin, origin(context)));
        report.find(place(context, INCARNATION_ID), Some(last.request), twins, "");
    }
}

fn two_addresses(context: &RuleContext, report: &mut Reporter) {
    let (Some(broker), Some(id)) = (context.broker, id(context)) else {
        return;
    };
    let Some(before) = broker.accepted else { return };
    let timeout = context.subject.map_or(TimeDelta::ZERO, |(cluster, _)| {
        context.state.session_timeout_of(cluster)
    });
    let is_alive = broker
        .heartbeat
        .is_some_and(|heartbeat| context.now - heartbeat.history.last.time < timeout);
    if before.origin.sender.host != context.client.host
        && is_alive
        && Some(before.incarnation) != context.message.uuid(INCARNATION_ID)
    {
        let addresses = [before.origin, origin(context)].map(|origin| origin.sender);
        let Some([one, other]) = twins::pair(addresses) else {
            return;
        };
        report.find(
            place(context, BROKER_ID),
            Some(before.request),
            say!(
                "Broker {id} registered from {one} and {other}: do two brokers have this node.id, or has it moved?",
                id,
                one,
                other
            ),
            "",
        );
    }
}
