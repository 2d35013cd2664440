//! An endpoint works if connections are accepted, their handshakes succeed, and their requests get a response in time.
//! A client that connects and sends nothing is treated as a health check.
//!
//! `setup` determines at which step a new connection fails, and `step` has the steps and their texts. The causes are in
//! `addresses`, `connect`, `tls`, `foreign`, `closed` and `unanswered`.

pub(crate) mod addresses;
mod churn;
pub(super) mod closed;
mod connect;
mod encrypted;
mod foreign;
mod hangs;
mod path;
mod relevance;
mod security;
mod setup;
mod silent;
pub(super) mod step;
mod tls;
pub(crate) mod unanswered;
pub(crate) mod unidentified;
mod waiting;

use kraft_net::TcpEvent;
use kraft_net::tls::TlsSession;
use kraft_protocol::schema::messages::{FIND_COORDINATOR_RESPONSE, METADATA_RESPONSE};
use kraft_protocol::util::FindingId;
use kraft_state::State;
use kraft_state::thresholds::REPEATED;

use crate::checks::context::{Context, EventContext};
use crate::checks::giving_up::ClientSuccesses;
use crate::checks::wait::is_timed;
use crate::{Component, Detail, FailureSink, Finalizer, Recorder, Rule, any_of};

/// The rules of each file.
pub(super) static RULES: &[&[&Rule]] = &[
    addresses::RULES,
    churn::RULES,
    closed::RULES,
    connect::RULES,
    foreign::RULES,
    path::RULES,
    silent::RULES,
    step::RULES,
    tls::RULES,
    unanswered::RULES,
    unidentified::RULES,
];

/// Checks a response. The first one after ApiVersions and SASL shows that the endpoint works.
pub(super) fn on_message(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    let (Some(exchange), false) = (context.exchange, facts.is_forwarded) else {
        return;
    };
    let endpoint = context.endpoint();
    if is_timed(facts.request_info) {
        unanswered::on_response(context, out);
    }
    path::on_response(endpoint, exchange.length.max(facts.length), out);
    if context.connection().usage.first_regular_response == Some(facts.id) {
        setup::on_served(endpoint, Some(facts.client), out);
        // The failures that come before a PROXY header are those of the load balancer.
        if let Some((_, balancer)) = context.connection().balancer {
            let path = Component::Endpoint {
                client_host: balancer.host,
                server: facts.server,
            };
            setup::on_served(path, None, out);
        }
    }
    if [METADATA_RESPONSE.id, FIND_COORDINATOR_RESPONSE.id].contains(&facts.kind.id) {
        addresses::on_addresses(context, out);
    }
}

/// Checks an encrypted response of the recorder's endpoint. After a few of them, the client must be past its SASL
/// authentication.
pub fn on_encrypted_response(session: &TlsSession, out: &mut Recorder) {
    let endpoint = out.origin.component;
    path::on_response(endpoint, 0, out);
    out.recovery(
        endpoint,
        Detail::Whole,
        any_of(&[&unanswered::ENCRYPTED_UNANSWERED, &unanswered::BROKER_HANGS]),
    );
    let enough = if session.has_client_hello {
        encrypted::LOGIN_REQUESTS + 1
    } else {
        REPEATED
    };
    if session.responses == enough {
        setup::on_served(endpoint, None, out);
    }
}

/// Checks an event of TCP, TLS or DNS. One event has one cause, so the checks that know more come first, and none guesses
/// after a `violation` of the protocol.
pub(super) fn on_event(context: &EventContext, violation: Option<FindingId>, out: &mut Recorder) {
    setup::on_progress(context, out);
    tls::on_event(context, out);
    let fails_setup = setup::failed_step(context, out.engine()).is_some();
    let cause = violation.or_else(|| path::on_event(context, fails_setup, out));
    if cause.is_none() {
        unanswered::on_encrypted_event(context, out);
    }
    if setup::has_failed_before(context, out.engine()) {
        return;
    }

    if let Some((api, failure)) = unanswered::abandoned(context) {
        unanswered::on_abandoned(context, api, failure, cause, out);
    } else if let Some(failed) = setup::failed_step(context, out.engine()) {
        setup::on_failure(context, failed, cause, out);
    } else if context.after(TcpEvent::Closed).is_some() {
        closed::on_close(context, cause, out);
    }

    churn::on_client_close(context, out);
    if context.after(TcpEvent::Closed).is_some() && out.engine().depth.prepares_report() {
        churn::on_close(context, out);
        silent::on_close(context, out);
    }
}

/// Adds the missing responses, and judges the episodes by what else the capture shows.
pub(super) fn at_end(state: &State, successes: &ClientSuccesses, out: &mut Finalizer) {
    setup::at_end(state, out);
    step::at_end(out);
    path::at_end(state, out);
    churn::at_end(out);
    closed::at_end(state, out);
    security::at_end(state, out);
    relevance::at_end(state, successes, out);
    addresses::at_end(state, successes, out);
    silent::at_end(state, out);
    unanswered::at_end(state, out);
    hangs::at_end(state, out);
    unidentified::at_end(state, out);
}
