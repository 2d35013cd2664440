//! Rules for requests that a broker forwards to the controller in an Envelope. Brokers do that for administrators: they create topics
//! and change configurations that way.

use crate::bytes::rule::Group::Sequence;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::Warn;
use crate::bytes::tape::Place;
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::schema::messages::{BROKER_HEARTBEAT_REQUEST as BEATS, ENVELOPE_RESPONSE as ANSWERED};
use crate::schema::{self, values};
use crate::state::State;
use crate::state::broker::Suspicions;
use crate::state::forward::RefusedForward;

/// Records whether a forwarded request was refused.
pub static FORWARDED: Rules = Rules::of(&ANSWERED).learn(learn);

/// A broker that sends heartbeats knows who leads.
pub static KNOWS_LEADER: Rules = Rules::of(&BEATS).only_if(|_, state| !state.forwards.is_empty()).checks(CHECKS);

const CHECKS: &[Check] = &[Check::new(
    Rule::new("forwarding_stuck", Warn, Sequence, "Broker does not forward requests to the new leader"),
    forwarding_stuck,
)];

/// A broker forwards a refused request again as soon as it knows the leader, which takes less than a second.
const STUCK_NS: i64 = 10_000_000_000;

fn forwarding_stuck(case: &Case, report: &mut Report) {
    let who = RefusedForward::sender(case.facts, case.state);
    let (Some(forward), Some(id)) = (case.state.forwards.get(&who), case.message.int(BEATS.ord("BrokerId"))) else {
        return;
    };
    if case.sighting.time_ns - forward.since_ns >= STUCK_NS && forward.server != case.server {
        let api = case.conversations.forwarded(forward.request).and_then(|request| schema::api(request.api.0));
        let such = api.map(|api| format!(", such as {}", api.name)).unwrap_or_default();
        let cause = format!("Broker {id} no longer forwards requests of administrators{such}");
        let remedy = "It asked a controller that is not the leader, and never the leader. Restart the broker";
        report.find_once(who, Place::WHOLE, Some(forward.request), cause, remedy);
    }
}

fn learn(facts: &Facts, state: &mut State, _: &Suspicions) {
    const NOT_CONTROLLER: i64 = values::code("NOT_CONTROLLER");
    let who = RefusedForward::sender(facts, state);
    match (facts.message.int(ANSWERED.ord("ErrorCode")), facts.request) {
        (Some(NOT_CONTROLLER), Some(request)) => {
            let forward = RefusedForward { request, server: facts.server, since_ns: facts.sighting.time_ns };
            state.refuse_forward(who, forward);
        }
        _ => _ = state.forwards.remove(&who),
    }
}
