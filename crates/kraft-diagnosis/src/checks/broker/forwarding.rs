//! Checks for requests that a broker forwards to the controller in an Envelope. Brokers do that for administrators: they create topics
//! and change configurations that way.

use kraft_protocol::schema;
use kraft_state::State;
use kraft_state::thresholds::STALE;

use crate::checks::context::{Context, broker_of};
use crate::{Episode, Finalizer, Recorder, node_id, rules, say};

rules! {
    /// Fires when a request that a broker forwarded in an Envelope gets NOT_CONTROLLER, no forwarded request gets a
    /// different response for a sustained period, and the broker then sends a heartbeat to another controller.
    problem FORWARDING_STUCK = "forwarding_stuck", Warn, Sequence,
        "Broker is not seen forwarding requests to the new leader", can_end;
}

/// Ends the episodes of the brokers that forward requests again.
pub(super) fn at_end(out: &mut Finalizer) {
    out.resolve(&[&FORWARDING_STUCK], forwards_again);
}

/// Checks a heartbeat. It shows that the broker knows the active controller, and so should forward its requests there.
pub(super) fn forwarding_stuck(context: &Context, out: &mut Recorder) {
    let (Some(forward), Some((_, id))) = (
        context.known_client().and_then(|client| client.rejected_forward),
        context.subject,
    ) else {
        return;
    };
    if !context
        .state
        .would_show_after(context.facts.client.into(), forward.request)
    {
        return;
    }
    if context.facts.now - forward.began >= STALE && forward.server != context.facts.server {
        let api = context
            .state
            .capture
            .pdus
            .forwarded_api(forward.request)
            .and_then(|api| schema::api(api.key));
        let such = api.map(|api| say!(", such as {api}", api = api.name));
        let cause = say!(
            "Broker {id} was not seen forwarding admin requests to the new leader{such}",
            id = node_id(id),
            such
        );
        let remedy =
            "Its last attempt got NOT_CONTROLLER. If admin requests to this broker keep timing out, restart it";
        let finding = FORWARDING_STUCK
            .says(cause, remedy)
            .citing(forward.request)
            .once_per(forward.request);
        out.report(finding);
    }
}

/// Whether a forwarded request of the broker has got a response other than NOT_CONTROLLER since the episode.
fn forwards_again(episode: &Episode, state: &State) -> bool {
    let client = broker_of(episode, state).and_then(|broker| broker.client);
    client
        .and_then(|client| state.clients.get(client))
        .is_some_and(|client| {
            client
                .rejected_forward
                .is_none_or(|now| now.began > episode.failure.last.at.time)
        })
}
