//! Checks for a registration with the broker id of another process: after a restart, or of a second broker.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::views::BrokerRegistrationRequest;
use kraft_state::{AcceptedRegistration, Broker};

use super::request::{origin, place};
use crate::checks::context::Context;
use crate::checks::twins::{self, same_id};
use crate::{Evidence, Finding, Recorder, node_id, rules, say};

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
    /// accepted registration, and the broker's last heartbeat is within the session timeout. It may be the same broker
    /// after a quick restart with a new IP address, such as a rescheduled pod.
    note TWO_ADDRESSES = "two_addresses", Warn, Sequence, "Broker id is used from two addresses";
}

/// Checks a BrokerRegistration request.
pub(super) fn on_request(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let (Some(broker), Some((cluster, id))) = (context.broker, context.subject) else {
        return;
    };
    let other = broker
        .accepted
        .filter(|accepted| Some(accepted.incarnation) != request.incarnation_id());
    if let Some(before) = other {
        let registered = RegisteredProcess::of(context, broker);
        if let Some(incarnation) = request.incarnation_id_field() {
            let finding = new_process(context, id, before, registered, incarnation.range());
            out.report(finding.citing(before.request));
        }
        // If the other process may still be alive, this may be a second broker.
        if registered == RegisteredProcess::Gone {
            unclean_shutdown(request, id, before, out);
        }
    }
    two_processes(context, request, broker, id, out);
    let Some((before, heartbeat)) = other.zip(broker.heartbeat) else {
        return;
    };
    if context.facts.now - heartbeat.history.last.time < context.state.session_timeout_of(cluster) {
        two_addresses(context, request, id, before, out);
    }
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

/// Describes the registration of a new process by what is known about the one that was accepted `before`.
fn new_process(
    context: &Context,
    id: i32,
    before: AcceptedRegistration,
    registered: RegisteredProcess,
    place: ByteRange,
) -> Finding {
    let here = origin(context.facts);
    match registered {
        RegisteredProcess::Gone => RESTART.at(place, say!("Broker {id} has restarted", id = node_id(id)), ""),
        RegisteredProcess::Unknown => {
            let there = before.origin.listener;
            let cause = if there.is_known() && there != here.listener {
                say!(
                    "Broker {id} is still registered at {there}: is this a second broker, or a restart after a crash?",
                    id = node_id(id),
                    there
                )
            } else {
                say!(
                    "Broker {id} is still registered: is this a restart after a crash, or a second broker?",
                    id = node_id(id)
                )
            };
            ANOTHER_PROCESS.at(place, cause, "")
        }
        RegisteredProcess::Alive => {
            let twins = same_id(id, twins::locate(before.origin, here));
            SECOND_PROCESS.at(place, twins, twins::CHANGE_ONE)
        }
    }
}

fn unclean_shutdown(request: BrokerRegistrationRequest, id: i32, before: AcceptedRegistration, out: &mut Recorder) {
    if request
        .previous_broker_epoch()
        .is_some_and(|epoch| epoch != before.epoch)
    {
        let cause = say!(
            "Broker {id} was not shut down cleanly: its PreviousBrokerEpoch does not match its last broker epoch",
            id = node_id(id)
        );
        let finding = UNCLEAN_SHUTDOWN
            .at(place(request.previous_broker_epoch_field()), cause, "")
            .citing(before.request);
        out.report(finding);
    }
}

fn two_processes(context: &Context, request: BrokerRegistrationRequest, broker: &Broker, id: i32, out: &mut Recorder) {
    let (Some(last), Some(earlier)) = (broker.last_attempt, broker.previous_incarnation) else {
        return;
    };
    if request.incarnation_id() == Some(earlier.incarnation) && last.incarnation != earlier.incarnation {
        let twins = same_id(id, twins::locate(last.origin, origin(context.facts)));
        let finding = TWO_PROCESSES
            .at(place(request.incarnation_id_field()), twins, twins::CHANGE_ONE)
            .citing(last.request);
        out.report(finding);
    }
}

fn two_addresses(
    context: &Context,
    request: BrokerRegistrationRequest,
    id: i32,
    before: AcceptedRegistration,
    out: &mut Recorder,
) {
    let addresses = [before.origin.sender, origin(context.facts).sender];
    let Some([one, other]) = twins::pair(addresses) else {
        return;
    };
    let cause = say!(
        "Broker {id} registered from {one} and {other}: do two brokers have this node.id, or has it moved?",
        id = node_id(id),
        one,
        other
    );
    let finding = TWO_ADDRESSES
        .at(place(request.broker_id_field()), cause, "")
        .citing(before.request);
    out.report(finding);
}
