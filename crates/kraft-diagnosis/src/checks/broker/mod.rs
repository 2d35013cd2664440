//! A broker is healthy if it is registered, is unfenced and sends heartbeats, or if it has completed a controlled
//! shutdown. All processes with its id count as one broker, so restarts and fencings add up even if it recovers each
//! time.

mod duplicates;
mod earlier_outages;
mod features;
mod fencing;
mod forwarding;
pub(super) mod heartbeat;
mod listeners;
pub(crate) mod metadata_log;
mod migration;
mod processes;
pub(super) mod replicas;
mod request;
pub(super) mod response;
mod restarts;
mod reverts;
mod shutdown;

use kraft_protocol::views::Body;
use kraft_state::{State, Transition};

use crate::checks::context::Context;
use crate::checks::controller;
use crate::{Component, Detail, Finalizer, Recorder, Rule, any_of};

/// The rules of each file.
pub(super) static RULES: &[&[&Rule]] = &[
    features::RULES,
    fencing::RULES,
    forwarding::RULES,
    heartbeat::RULES,
    listeners::RULES,
    metadata_log::RULES,
    migration::RULES,
    processes::RULES,
    replicas::RULES,
    request::RULES,
    response::RULES,
    restarts::RULES,
    reverts::RULES,
    shutdown::RULES,
];

/// Checks a registration, a heartbeat, or the records about brokers in the metadata log.
pub(super) fn on_message(context: &Context, out: &mut Recorder) {
    match Body::new(context.facts.message) {
        Body::BrokerRegistrationRequest(request) => {
            listeners::on_request(context, request, out);
            features::on_request(context, request, out);
            request::on_request(context, request, out);
            processes::on_request(context, request, out);
        }
        Body::BrokerRegistrationResponse(response) => response::on_response(context, response, out),
        Body::BrokerHeartbeatRequest(request) => {
            fencing::heartbeat_gap(context, out);
            heartbeat::on_request(context, request, out);
            forwarding::forwarding_stuck(context, out);
            migration::migration_waits(context, out);
        }
        Body::BrokerHeartbeatResponse(_) => {
            controller::on_response(context, heartbeat::cause, out);
            fencing::still_fenced(context, out);
            fencing::follow_start(context, out);
            shutdown::takes_long(context, out);
        }
        Body::FetchResponse(_) if context.facts.log.is_some() => metadata_log::on_records(context, out),
        _ => {}
    }
}

/// Checks something that a message has changed for a broker or a partition.
pub(super) fn on_transition(transition: &Transition, context: &Context, out: &mut Recorder) {
    match transition {
        Transition::Broker(node, steps) => {
            if let Some(unfencing) = steps.completed_start.or(steps.resumed) {
                fencing::on_unfenced(*node, unfencing, out);
            }
            restarts::on_steps(*node, steps, out);
            if steps.is_running {
                out.success(Component::Broker(*node));
                let of_start = [&response::CANNOT_REGISTER, &fencing::BROKER_NOT_UNFENCED];
                out.recovery(Component::Broker(*node), Detail::Whole, any_of(&of_start));
            }
        }
        Transition::Partition(change) => {
            replicas::on_change(change, context.cluster(), out);
            replicas::on_caught_up(change, context, out);
        }
        Transition::Reverted(subject) => reverts::on_revert(*subject, context, out),
        _ => {}
    }
}

/// Adds the brokers that are not running at the end, or not in sync.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    fencing::at_end(state, out);
    shutdown::at_end(state, out);
    restarts::at_end(state, out);
    response::at_end(state, out);
    replicas::at_end(state, out);
    earlier_outages::at_end(state, out);
    forwarding::at_end(out);
    migration::at_end(out);
}
