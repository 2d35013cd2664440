//! Checks for a registration with the broker id of another process: after a restart, or of a second broker.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::util::TimeDelta;
use kraft_protocol::views::BrokerRegistrationRequest;
use kraft_state::{AcceptedRegistration, Broker};

use super::request::{id, origin, place};
use crate::checks::context::Context;
use crate::checks::twins::{self, same_id};
use crate::{Evidence, Recorder, rules, say};

rules! {
    event RESTART = "restart", Note, Sequence, "Broker has restarted", evidence(Evidence::PreviousRegistration);
    event ANOTHER_PROCESS = "another_process", Note, Sequence,
        "Broker id is registered by another process", evidence(Evidence::PreviousRegistration);
    /// Fires when a BrokerRegistration request has a different incarnation id than the process registered with that
    /// broker id, and the registered process has sent a heartbeat since another one began trying to register.
    problem SECOND_PROCESS = "second_process", Warn, Sequence,
        "Broker id is in use by another running process", evidence(Evidence::PreviousRegistration);
    event UNCLEAN_SHUTDOWN = "unclean_shutdown", Note, Sequence, "Broker was not shut down cleanly";
    /// Fires when BrokerRegistration requests for one broker id alternate between two incarnation ids: one process
    /// tries to register, then another, and then the first again.
    problem TWO_PROCESSES = "two_processes", Error, Sequence, "Broker id is used by two processes";
    /// Fires when a BrokerRegistration request has a different incarnation id and source host than that broker's
    /// accepted registration, and the broker's last heartbeat is within the session timeout. A broker that quickly
    /// restarts with a new IP address, such as a rescheduled pod, looks the same.
    note TWO_ADDRESSES = "two_addresses", Warn, Sequence, "Broker id is used from two addresses";
}

/// Checks a BrokerRegistration request.
pub(super) fn on_request(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    if !are_several(context, request) {
        return;
    }
    restart(context, request, out);
    another_process(context, request, out);
    second_process(context, request, out);
    unclean_shutdown(context, request, out);
    two_processes(context, request, out);
    two_addresses(context, request, out);
}

/// Whether another process has registered with the broker id, or has tried to.
fn are_several(context: &Context, request: BrokerRegistrationRequest) -> bool {
    let is_other = |accepted: AcceptedRegistration| Some(accepted.incarnation) != request.incarnation_id();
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
    fn of(context: &Context, broker: &Broker) -> RegisteredProcess {
        match broker.heartbeat_despite_duplicate() {
            Some(_) => RegisteredProcess::Alive,
            None if broker.may_be_alive(context.facts.now, context.state.assumed_session_timeout()) => {
                RegisteredProcess::Unknown
            }
            None => RegisteredProcess::Gone,
        }
    }
}

/// Checks that another process than the sender is registered with the broker id, and is in the `wanted` state. Returns
/// its registration, the byte range of the incarnation id in `request`, and the broker id.
fn registered_process(
    context: &Context,
    request: BrokerRegistrationRequest,
    wanted: RegisteredProcess,
) -> Option<(AcceptedRegistration, ByteRange, i32)> {
    let (broker, (_, id)) = context.broker.zip(context.subject)?;
    let before = broker.accepted.as_ref()?;
    let now = request.incarnation_id_field()?;
    let is_it = now.uuid() != Some(before.incarnation) && RegisteredProcess::of(context, broker) == wanted;
    is_it.then(|| (*before, now.range(), id))
}

fn restart(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    if let Some((before, place, id)) = registered_process(context, request, RegisteredProcess::Gone) {
        let cause = say!("Broker {id} has restarted", id);
        out.report(RESTART.at(place, cause, "").citing(before.request));
    }
}

fn another_process(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let Some((before, place, id)) = registered_process(context, request, RegisteredProcess::Unknown) else {
        return;
    };
    let there = before.origin.listener;
    let here = origin(context.facts).listener;
    if there.is_known() && there != here {
        let cause = say!(
            "Broker {id} is still registered at {there}: is this a second broker, or a restart after a crash?",
            id,
            there
        );
        out.report(ANOTHER_PROCESS.at(place, cause, "").citing(before.request));
        return;
    }
    let cause = say!(
        "Broker {id} is still registered: is this a restart after a crash, or a second broker?",
        id
    );
    out.report(ANOTHER_PROCESS.at(place, cause, "").citing(before.request));
}

fn second_process(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let Some((before, place, id)) = registered_process(context, request, RegisteredProcess::Alive) else {
        return;
    };
    let twins = same_id(id, twins::locate(before.origin, origin(context.facts)));
    out.report(
        SECOND_PROCESS
            .at(place, twins, twins::CHANGE_ONE)
            .citing(before.request),
    );
}

fn unclean_shutdown(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let (Some(broker), Some(id), Some(epoch)) = (context.broker, id(context.facts), request.previous_broker_epoch())
    else {
        return;
    };
    let Some(before) = broker.accepted else { return };
    let is_new = Some(before.incarnation) != request.incarnation_id();
    // If the other process may still be alive, this may be a second broker.
    let is_restart = RegisteredProcess::of(context, broker) == RegisteredProcess::Gone;
    if is_new && is_restart && epoch != before.epoch {
        let cause = say!(
            "Broker {id} was not shut down cleanly: its PreviousBrokerEpoch does not match its last broker epoch",
            id
        );
        let finding = UNCLEAN_SHUTDOWN
            .at(place(request.previous_broker_epoch_field()), cause, "")
            .citing(before.request);
        out.report(finding);
    }
}

fn two_processes(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let (Some(broker), Some(id), Some(now)) = (context.broker, id(context.facts), request.incarnation_id()) else {
        return;
    };
    let (Some(last), Some(earlier)) = (broker.last_attempt, broker.previous_incarnation) else {
        return;
    };
    if earlier.incarnation == now && last.incarnation != now {
        let twins = same_id(id, twins::locate(last.origin, origin(context.facts)));
        let finding = TWO_PROCESSES
            .at(place(request.incarnation_id_field()), twins, twins::CHANGE_ONE)
            .citing(last.request);
        out.report(finding);
    }
}

fn two_addresses(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let facts = context.facts;
    let (Some(broker), Some(id)) = (context.broker, id(facts)) else {
        return;
    };
    let Some(before) = broker.accepted else { return };
    let timeout = context.subject.map_or(TimeDelta::ZERO, |(cluster, _)| {
        context.state.session_timeout_of(cluster)
    });
    let is_alive = broker
        .heartbeat
        .is_some_and(|heartbeat| facts.now - heartbeat.history.last.time < timeout);
    if before.origin.sender.host != facts.client.host
        && is_alive
        && Some(before.incarnation) != request.incarnation_id()
    {
        let addresses = [before.origin, origin(facts)].map(|origin| origin.sender);
        let Some([one, other]) = twins::pair(addresses) else {
            return;
        };
        let cause = say!(
            "Broker {id} registered from {one} and {other}: do two brokers have this node.id, or has it moved?",
            id,
            one,
            other
        );
        let finding = TWO_ADDRESSES
            .at(place(request.broker_id_field()), cause, "")
            .citing(before.request);
        out.report(finding);
    }
}
