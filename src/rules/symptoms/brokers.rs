//! Rules for brokers that are not in their cluster at the end.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Note, Warn};
use crate::bytes::name::Name;
use crate::bytes::pdu::PduId;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::say;
use crate::findings::subject::Who;
use crate::rules::broker::request::RETRY;
use crate::rules::broker::response::NOT_ACTIVE;
use crate::state::State;
use crate::state::broker::{Broker, BrokerStatus, RegistrationAttempt};
use crate::state::heartbeat::SessionEnd;
use crate::state::status::ProcessStatus;

/// Finds brokers that keep trying to register, although nobody refuses them.
pub(crate) static CANNOT_REGISTER: EndCheck = EndCheck {
    rule: Rule::new("cannot_register", Warn, Sequence, "Broker keeps trying to register").symptom(),
    look: cannot_register,
};
/// Finds brokers whose last attempt is open.
pub(crate) static NOT_ACCEPTED: EndCheck = EndCheck {
    rule: Rule::new(
        "not_accepted_yet",
        Note,
        Sequence,
        "Capture ends before a broker is accepted",
    )
    .tier(Tier::Note)
    .symptom(),
    look: not_accepted,
};
/// Finds brokers whose heartbeats have stopped.
pub(crate) static SILENT: EndCheck = EndCheck {
    rule: Rule::new(
        "heartbeats_stopped",
        Warn,
        Sequence,
        "Broker has stopped sending heartbeats",
    )
    .symptom(),
    look: silent,
};
/// Finds brokers that have left in order.
pub(crate) static SHUT_DOWN: EndCheck = EndCheck {
    rule: Rule::new("broker_shut_down", Note, Sequence, "Broker has shut down").tier(Tier::Note),
    look: shut_down,
};

/// The brokers that have asked to register and have no decision, each with its last attempt and whether it is stuck.
fn registering(state: &State) -> impl Iterator<Item = (Name, i32, RegistrationAttempt, bool)> {
    let asking = state
        .brokers
        .iter()
        .filter(|((cluster, id), _)| state.processes.is_registering(*cluster, *id));
    asking.filter_map(|((cluster, id), broker)| {
        Some((
            cluster,
            id,
            broker.last_attempt?,
            state.retrying_since(cluster, id).is_some(),
        ))
    })
}

fn cannot_register(state: &State, journal: &Journal) -> Vec<Conclusion> {
    let found = |pdu: PduId, rule: &Rule| journal.findings_of(pdu).iter().find(|finding| finding.rule == rule);
    let answer = |request: PduId| state.pdus.counterpart_id(request);
    let conclude = |(cluster, id, last, _): (Name, i32, RegistrationAttempt, bool)| {
        // The newest news: the answer to the last attempt, or else what has become of the one before.
        let retry = found(last.request, &RETRY);
        let finding = match answer(last.request).or_else(|| answer(retry?.evidence?)) {
            Some(response) => found(response, &NOT_ACTIVE),
            None => retry,
        };
        let (cause, remedy) = match finding.and_then(|finding| journal.explanation(finding)) {
            Some(said) => (
                say!("Broker {id} cannot register. {why}", id, why = said.cause.clone()),
                said.remedy.clone(),
            ),
            None => (
                say!("Broker {id} cannot register", id),
                say!("See its log, and that of the controllers"),
            ),
        };
        Conclusion::at(
            Who::Broker(cluster, id),
            [last.first, last.request],
            u32::from(last.retries) + 1,
            (cause, remedy),
            state,
        )
    };
    registering(state)
        .filter(|(.., is_stuck)| *is_stuck)
        .filter_map(conclude)
        .collect()
}

fn not_accepted(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(cluster, id, last, _): (Name, i32, RegistrationAttempt, bool)| {
        let words = (
            say!("The capture does not show that broker {id} was accepted", id),
            say!("Capture for longer, or on the machine of the broker"),
        );
        Conclusion::at(
            Who::Broker(cluster, id),
            [last.first, last.request],
            u32::from(last.retries) + 1,
            words,
            state,
        )
    };
    registering(state)
        .filter(|(.., is_stuck)| !is_stuck)
        .filter_map(conclude)
        .collect()
}

/// The newest process of each broker that has sent heartbeats: who it is, what is known of it, and its state.
fn beating(state: &State) -> impl Iterator<Item = (Who, &Broker, ProcessStatus)> {
    state.processes.newest().filter_map(|(number, process)| {
        let cluster = state.stored_cluster(process.cluster, process.broker)?;
        Some((
            Who::Broker(cluster, process.broker),
            state.broker(cluster, process.broker)?,
            state.process_status(number),
        ))
    })
}

fn silent(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(who, broker, standing): (Who, &Broker, ProcessStatus)| {
        let (ProcessStatus::SessionEnded(heartbeat, end), None) = (standing, broker.shutting_down) else {
            return None;
        };
        let id = who.id()?;
        let cause = match end {
            SessionEnd::FencedInLog(_) => say!("Broker {id} sends no heartbeats, so the controller has fenced it", id),
            SessionEnd::TimedOut(_) => {
                say!(
                    "Broker {id} has sent no heartbeat for longer than the session timeout",
                    id
                )
            }
        };
        let remedy = say!("Does it hang, has it crashed, or is it cut off from the controllers? See its log");
        Conclusion::at(who, [heartbeat; 2], 1, (cause, remedy), state)
    };
    beating(state).filter_map(conclude).collect()
}

fn shut_down(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(who, broker, standing): (Who, &Broker, ProcessStatus)| {
        let (ProcessStatus::Known(BrokerStatus::Gone), Some((_, answer))) = (standing, broker.shutdown_granted) else {
            return None;
        };
        let cause = say!("Broker {id} completed a controlled shutdown", id = who.id()?);
        Conclusion::at(who, [answer; 2], 1, (cause, say!("")), state)
    };
    beating(state).filter_map(conclude).collect()
}
