//! The checks, with a folder for each subject. The symptom of a fault, its end, its causes and their texts are in one
//! file.
//!
//! A check reads the message and the state before it, and stores nothing. Of another subject, it only uses the rules.

mod broker;
mod context;
mod controller;
mod delivery;
pub mod endpoint;
mod giving_up;
mod group;
mod latency;
pub mod protocol;
mod quorum;
mod remainders;
mod request;
mod revise;
mod routine_errors;
mod storage;
mod twins;
mod wait;
mod words;

pub use broker::metadata_log::{BROKER_FENCED, BROKER_UNREGISTERED, LEVEL_FINALIZED};
pub use context::{Context, EventContext, NetworkEvent};
pub use endpoint::addresses::on_name_resolved;
pub use endpoint::unanswered::outstanding_request;
pub use endpoint::unidentified::{PORT_ASSUMED, UNKNOWN_TLS};
pub use latency::is_held_up;
pub use protocol::batches::{BatchChecker, Verification};
pub use protocol::context::CheckedPdu;
pub use request::unexplained::RETRIABLE_ERROR;
pub use words::{change_subject, counted, finalized};

use kraft_protocol::util::{ConnectionId, Direction, PduId};
use kraft_state::{State, Transition};

use crate::checks::giving_up::ClientSuccesses;
use crate::checks::remainders::TopicRemainder;
use crate::{
    Attributes, Component, Engine, EventLabel, FailureSink, Finalizer, FindingOrigin, Location, Recorder, Rule,
};

/// The rules of one module of the checks.
#[derive(Debug)]
pub struct Subject {
    /// The name of the module, which is also that of its tests and of its section in `docs/reference/rules.md`.
    pub name: &'static str,
    rules_by_file: &'static [&'static [&'static Rule]],
}

impl Subject {
    const fn new(name: &'static str, rules_by_file: &'static [&'static [&'static Rule]]) -> Subject {
        Subject { name, rules_by_file }
    }

    /// The symptoms, causes and lints of the subject.
    pub fn rules(&self) -> impl Iterator<Item = &'static Rule> {
        self.rules_by_file.iter().copied().flatten().copied()
    }
}

/// All modules that declare rules.
pub static SUBJECTS: &[Subject] = &[
    Subject::new("broker", broker::RULES),
    Subject::new("quorum", quorum::RULES),
    Subject::new("request", request::RULES),
    Subject::new("group", group::RULES),
    Subject::new("delivery", delivery::RULES),
    Subject::new("latency", latency::RULES),
    Subject::new("protocol", protocol::RULES),
    Subject::new("endpoint", endpoint::RULES),
    Subject::new("controller", &[controller::RULES]),
];

/// All symptoms, causes and lints.
pub fn all_rules() -> impl Iterator<Item = &'static Rule> {
    SUBJECTS.iter().flat_map(Subject::rules)
}

/// The rules whose findings are expert items.
pub fn expert_rules() -> impl Iterator<Item = &'static Rule> {
    all_rules().filter(|rule| rule.expert_item.is_some())
}

/// Checks a message, before it changes the state.
pub fn on_message(context: &Context, engine: &mut Engine) {
    if !engine.depth.diagnoses() {
        return;
    }
    let out = &mut Recorder::new(engine, context.state, context.origin());
    out.ignores_successes = context.facts.is_too_late;
    // A response after its client's close still shows what the server has done. But the client never gets it, so it is no
    // error, damage or latency of that client. The close itself has been judged already.
    let is_unread = context.facts.is_too_late && context.facts.direction == Direction::Response;
    if !is_unread {
        // Responses end the episodes of connections, whose expert items are never skipped.
        endpoint::on_message(context, out);
    }
    if !out.engine().depth.checks_messages() {
        return;
    }
    protocol::on_message(context, out);
    broker::on_message(context, out);
    quorum::on_message(context, out);
    delivery::truncation::on_message(context, out);
    if is_unread {
        return;
    }
    latency::requests::on_message(context, out);
    let timeout = group::on_message(context, out);
    // The subjects `broker` and `quorum` have passed such a response to `controller`.
    if !controller::is_response(context.facts) {
        request::on_message(context, timeout, out);
    }
    delivery::on_message(context, out);
}

/// Checks the transitions of a message, after it has changed the state.
pub fn on_transitions(context: &Context, engine: &mut Engine) {
    for transition in &context.state.transitions {
        match *transition {
            Transition::ReaderRenamed((reader, target)) => engine.forget_success(Component::Reader(reader, target)),
            Transition::TopicsNamed => engine.name_topics(&context.state.names),
            _ => {}
        }
    }

    let out = &mut Recorder::new(engine, context.state, context.origin());
    for transition in &context.state.transitions {
        broker::on_transition(transition, context, out);
        quorum::on_transition(context, transition, out);
        delivery::on_transition(context, transition, out);
        latency::on_transition(context, transition, out);
    }
}

/// Checks an event of TCP, TLS or DNS, before it changes the state. `pdu` is set if the event is a response in another
/// protocol.
pub fn on_event(context: &EventContext, connection: Option<ConnectionId>, pdu: Option<PduId>, engine: &mut Engine) {
    if !engine.depth.diagnoses() {
        return;
    }
    let (text, is_from_client) = context.event.description();
    let is_from_client = is_from_client.or(context.tcp.map(|tcp| tcp.sender == context.side));
    let origin = FindingOrigin {
        location: Location { at: context.at, pdu },
        event: Some(EventLabel {
            text,
            is_from_client,
            connection,
        }),
        component: context.endpoint(),
        attributes: Attributes {
            client: Some(context.client),
            server: Some(context.server),
            ..Attributes::default()
        },
    };
    let out = &mut Recorder::new(engine, context.state, origin);
    let violation = protocol::closing::on_event(context, out);
    endpoint::on_event(context, violation, out);
}

/// Returns a copy of the episodes as if the capture ended now, with those that only silence or totals show.
pub fn at_end(engine: &Engine, state: &State) -> Engine {
    if !engine.depth.diagnoses() {
        return Engine::default();
    }
    let mut out = Finalizer::new(engine, state);
    check_end(state, &mut out);
    out.finish()
}

/// Each subject adds its own episodes and revises them, and then `revise` relates the subjects to each other. Adding, dropping
/// and weighing are no separate phases, because they depend on each other in both directions:
///
/// - `delivery::transactions` and `latency::backlog` drop earlier episodes before they add those of the end, which must stay.
///   `delivery::position` drops the episodes that a new one makes redundant.
/// - `endpoint::relevance` weighs failed connections. Only those that are still serious let `endpoint::addresses` drop an
///   episode, and keep `endpoint::unidentified` from adding one.
/// - `request::errors` drops resolved damage only after the other subjects have used its causes.
/// - `revise::victims` blames the faults that are not excused so far, and `revise::planned` then excuses more.
/// - `request::lost` adds its episodes last, because nothing excuses lost records.
fn check_end(state: &State, out: &mut Finalizer) {
    let successes = ClientSuccesses::new(state, out.engine());
    let balance = state.balance();
    let remainders = TopicRemainder::all(&balance);
    endpoint::at_end(state, &successes, out);
    request::at_end(state, &successes, out);
    quorum::at_end(state, out);
    broker::at_end(state, out);
    group::at_end(state, out);
    delivery::at_end(state, &remainders, out);
    latency::at_end(state, out);
    request::errors::drop_resolved_damage(out);
    out.retract_mixed();
    revise::unknown_versions::at_end(state, out);
    protocol::at_end(state, &successes, out);
    revise::failed_disks::at_end(state, out);
    revise::victims::at_end(state, out);
    revise::planned::at_end(state, out);
    revise::afterwards::at_end(state, out);
    request::lost::at_end(&remainders, out);
}
