//! A controlled shutdown takes long, or has been completed.

use kraft_protocol::bytes::Severity;
use kraft_protocol::util::FindingId;
use kraft_state::thresholds::MAX_NORMAL_WAIT;
use kraft_state::{BrokerStatus, Occurrences, ProcessId, ProcessStatus, State};

use super::fencing::HEARTBEATS_STOPPED;
use super::heartbeat::{answer, broker_id};
use crate::checks::context::{Context, broker_of};
use crate::{Component, Episode, Extent, Failure, FailureSink, Finalizer, Recorder, node_id, rules, say};

rules! {
    /// Fires when a broker has been in controlled shutdown for a sustained period at the end of the capture, and no
    /// heartbeat response has allowed it to stop. A broker that leads many partitions may need that long.
    problem SHUTDOWN_PENDING = "shutdown_pending", "Broker waits for permission to shut down", state;
    /// Fires when a BrokerHeartbeat response still does not allow a broker to shut down, a sustained period after it
    /// first requested a controlled shutdown. A broker that leads many partitions may need that long.
    note SHUTDOWN_TAKES_LONG = "shutdown_takes_long", Note, Sequence, "Controlled shutdown is slow", can_end;
    /// Fires when a BrokerHeartbeat response has allowed a broker to shut down, and the broker has not come back by the
    /// end of the capture. This is expected for a planned stop, or if the capture ends during a restart.
    note BROKER_SHUT_DOWN = "broker_shut_down", "Broker has shut down", severity(Severity::Note);
}

/// Adds the brokers that are shutting down, or have done so.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.resolve(&[&SHUTDOWN_TAKES_LONG], has_shut_down);
    for (node, record) in state.cluster.brokers.observed() {
        let broker = Component::Broker(node);
        let Some(seen) = record.seen else { continue };
        if record.status == BrokerStatus::ShuttingDown && out.engine().current(broker, &HEARTBEATS_STOPPED).is_none() {
            let text = say!(
                "Broker {id} has been waiting {long} for the controller to let it shut down",
                id = node_id(node.id),
                long = Extent::HowLong
            );
            let remedy = "The controller waits until all running brokers have seen its leaderships move. Compare their metadata offsets (--table brokers)";

            let failure = Failure::new(&SHUTDOWN_PENDING, seen.last).saying(text, remedy);
            // How long a shutdown takes depends on the broker's partitions.
            out.failure(broker, failure.since(seen.first).normal_for(MAX_NORMAL_WAIT));
        }
    }
    for (number, _) in state.cluster.brokers.newest() {
        completed(number, state, out);
    }
}

/// Reported once per shutdown.
pub(super) fn takes_long(context: &Context, out: &mut Recorder) {
    let (Some((first, since)), Some(answer)) =
        (context.broker.and_then(|broker| broker.shutting_down), answer(context))
    else {
        return;
    };
    let Some((false, place)) = answer.should_shut_down else {
        return;
    };
    if context.facts.now - since >= MAX_NORMAL_WAIT {
        let id = broker_id(context);
        let cause = say!(
            "Broker {id} is still waiting for permission to shut down",
            id = node_id(id)
        );
        let finding = SHUTDOWN_TAKES_LONG
            .at(
                place,
                cause,
                "Check whether its partition leaders are still being \
            moved, or another broker is behind in the metadata log",
            )
            .citing(first)
            .once_per(first);
        out.report(finding);
    }
}

fn has_shut_down(episode: &Episode, state: &State) -> bool {
    broker_of(episode, state).is_some_and(|broker| broker.shutting_down.is_none())
}

/// Notes a broker whose last process has completed a controlled shutdown.
fn completed(number: ProcessId, state: &State, out: &mut Finalizer) -> Option<FindingId> {
    let process = state.cluster.brokers.process(number)?;
    if state.process_status(number) != ProcessStatus::Known(BrokerStatus::Gone) {
        return None;
    }
    let id = process.node.id;
    let (_, response) = state.cluster.brokers.all.get(&process.node)?.shutdown_granted?;
    let seen = Occurrences::once(state.capture.pdus.pdu_ref(response)?);
    let cause = say!("Broker {id} completed a controlled shutdown", id = node_id(id));
    let broker = Component::Broker(process.node);
    Some(out.conclude(broker, seen, BROKER_SHUT_DOWN.says(cause, "")))
}
