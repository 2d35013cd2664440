//! Rules for requests that a broker forwards to the controller in an Envelope. Brokers do that for administrators: they create topics
//! and change configurations that way.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::bytes::tape::ByteRange;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::say;
use crate::findings::subject::{Subject, Who};
use crate::schema::messages::BROKER_HEARTBEAT_REQUEST as BEATS;
use crate::schema::{self};
use crate::state::State;
use crate::state::occurrences::Occurrences;
use crate::thresholds::STALE;

/// A broker that sends heartbeats knows who leads.
pub(crate) static KNOWS_LEADER: Rules = Rules::of(&BEATS)
    .only_if(|context| context.state.clients.has_rejected_forwards)
    .checks(CHECKS);

const CHECKS: &[Check] = &[Check::new(
    Rule::new(
        "forwarding_stuck",
        Warn,
        Sequence,
        "Broker does not forward requests to the new leader",
    )
    .mark()
    .until(Until::Shown(forwards_again)),
    forwarding_stuck,
)];

fn forwarding_stuck(context: &RuleContext, report: &mut Reporter) {
    let (Some(forward), Some((_, id))) = (
        context.known_client().and_then(|client| client.rejected_forward),
        context.subject,
    ) else {
        return;
    };
    if context.now - forward.began >= STALE && forward.server != context.server {
        let api = context
            .state
            .pdus
            .forwarded_api(forward.request)
            .and_then(|(key, _)| schema::api(key));
        let such = api.map(|api| say!(", such as {api}", api = api.name));
        let cause = say!("Broker {id} no longer forwards admin requests{such}", id, such);
        let remedy = "It only contacted a controller that is not the leader. Restart the broker";
        report.find_once(
            forward.request,
            ByteRange::WHOLE_PDU,
            Some(forward.request),
            cause,
            remedy,
        );
    }
}

/// A controller has answered a forwarded request of the broker since.
fn forwards_again(subject: &Subject, found: &Occurrences, state: &State) -> bool {
    let Who::Broker(cluster, id) = subject.who else {
        return false;
    };
    let client = state.latest_broker(cluster, id).and_then(|broker| broker.client);
    client
        .and_then(|client| state.clients.get(client))
        .is_some_and(|client| client.rejected_forward.is_none_or(|now| now.began > found.last.time))
}
