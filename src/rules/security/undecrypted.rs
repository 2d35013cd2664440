//! Finds the causes that other modules find in plaintext on connections that cannot be decrypted. The findings have the
//! same rules, but less [evidence](crate::rules::network::encrypted), so no cause is proven.

use super::sasl::SASL_FAILED;
use crate::findings::check::{EventCheck, EventContext};
use crate::findings::reporter::Reporter;
use crate::findings::sentence::say;
use crate::findings::subject::Goal;
use crate::net::ports::resembles_default_port;
use crate::net::tcp::LOSS_TIMEOUT;
use crate::rules::client::advertised::ADVERTISED_NAME;
use crate::rules::network::brokers::{BROKER_HANGS, SASL_REQUIRED};
use crate::rules::network::encrypted::{
    closed_after_response, is_closed_at_request, server_name, unanswered_request, unresolvable_name,
};
use crate::rules::network::unreached::{
    ADVERTISED_ADDRESS, BROKER_UNREACHABLE, client_fails, how_it_fails, still_fails,
};
use crate::rules::stages::goes_on;
use crate::thresholds::{BRIEF, CONNECT_TIMEOUT, REPEATED, RESTART};
use crate::util::name::{Endpoint, is_loopback};

/// Finds authentications that fail.
pub(crate) static LOGIN: EventCheck = EventCheck {
    rules: &[&SASL_FAILED],
    look: login,
};
/// Finds listeners that require SASL.
pub(crate) static NO_LOGIN: EventCheck = EventCheck {
    rules: &[&SASL_REQUIRED],
    look: no_login,
};
/// Finds brokers that do not respond.
pub(crate) static HANGING: EventCheck = EventCheck {
    rules: &[&BROKER_HANGS],
    look: hangs,
};
/// Finds addresses that clients do not reach after a broker has responded to them.
pub(crate) static ADDRESS: EventCheck = EventCheck {
    rules: &[&ADVERTISED_ADDRESS, &BROKER_UNREACHABLE],
    look: address,
};
/// Finds names that clients cannot resolve after a broker has responded to them.
pub(crate) static NAME: EventCheck = EventCheck {
    rules: &[&ADVERTISED_NAME],
    look: name,
};

fn login(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let is_delayed = closed_after_response(context)?;
    let streak = report.count((), &[Goal::Admits(context.server)], goes_on(context));
    let cause = say!(
        "{server} likely rejects the SASL authentication of {client}",
        server = server_name(context),
        client = context.client
    );
    let remedy = "It ends the encrypted connection after its first responses. Check user and password (`sasl.jaas.config`), \
                  `sasl.mechanism`, and the broker log";
    (is_delayed || streak.count >= REPEATED).then(|| report.raise(&SASL_FAILED, cause.likely(), remedy))
}

/// Before an authentication, a broker only responds to ApiVersions. A broker that stops closes connections like this, too,
/// but not one after the other.
fn no_login(context: &EventContext, report: &mut Reporter) -> Option<()> {
    if !is_closed_at_request(context) {
        return None;
    }
    let streak = report.count((), &[Goal::Admits(context.server)], goes_on(context));
    let is_repeated = streak.count >= REPEATED && context.known_server().accepted_frame > streak.first.frame;
    let cause = say!(
        "{server} likely requires SASL, but its clients do not authenticate",
        server = server_name(context)
    );
    let remedy = "It closes each encrypted connection at its first requests. Set `security.protocol` to SASL_SSL, with \
                  `sasl.mechanism` and a user. Otherwise see the broker log";
    is_repeated.then(|| report.raise(&SASL_REQUIRED, cause.likely(), remedy))
}

fn hangs(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let (server, waited) = unanswered_request(context)?;
    let streak = report.count((), &[Goal::Served(context.server)], goes_on(context));
    let cause = say!("{server} receives encrypted requests but does not respond", server);
    let remedy = "It likely hangs: check its process, its load, its disks and its log. If it is a load balancer, check its targets";
    let has_lasted = waited >= CONNECT_TIMEOUT || (streak.count >= REPEATED && streak.duration() >= CONNECT_TIMEOUT);
    has_lasted.then(|| report.raise(&BROKER_HANGS, cause, remedy))
}

/// Counts each attempt at a port of brokers, even without a finding: later rules would assume that the client knows no broker.
fn address(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let is_refused = client_fails(context)?;
    let state = context.state;
    let server = context.server;
    let contact = state.encrypted.contact_of(context.client.host, &state.names)?;
    let has_same_port = server.port == contact.server.port;
    let has_broker_port = state.ports.is_server_port(server.port)
        || state.ports.is_tls_only_port(server.port)
        || resembles_default_port(server.port);
    let may_be_broker = has_same_port || (has_broker_port && !context.tcp?.is_controller_port);
    if context.known_server().is_kafka || !may_be_broker {
        return None;
    }

    let streak = report.count(is_refused, &[Goal::Connects(server)], still_fails(context));
    let is_local = |machine: Endpoint| is_loopback(&state.names.bytes(machine.host));
    // A client tries an address soon after it has learned it.
    let is_new = !context.known_server().is_up && contact.opened_at.is_some_and(|at| streak.first.time - at <= BRIEF);
    // A broker that restarts refuses connections, too. But then its clients have others to go on with.
    let is_wrong = is_new && (!contact.has_moved_on || (is_local(server) && !is_local(contact.server)));
    if streak.count < REPEATED || streak.duration() < if is_wrong { LOSS_TIMEOUT } else { RESTART } {
        return None;
    }

    let fails = how_it_fails(is_refused);
    if is_new {
        let cause = say!(
            "{server} {fails} clients, but {first} likely advertises it",
            server,
            fails,
            first = contact.server_by_name
        );
        let remedy = "Check advertised.listeners of all brokers: clients must be able to reach each of them. Otherwise that broker is down";
        report.raise(&ADVERTISED_ADDRESS, cause.likely(), remedy);
    } else if has_same_port {
        let server = state.encrypted.servers.get(&server).copied().unwrap_or(server);
        let cause = say!("{server} {fails} clients: is this broker down?", server, fails);
        let remedy = "If it is running, check its advertised.listeners, and firewalls in between";
        report.raise(&BROKER_UNREACHABLE, cause, remedy);
    }
    Some(())
}

fn name(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let name = unresolvable_name(context)?;
    let server = context
        .state
        .encrypted
        .contacts
        .get(&context.client.host)?
        .server_by_name;
    report.count(name, &[Goal::Connects(Endpoint::host_only(name))], |_| true);
    let cause = say!(
        "{server} likely advertises {name}, which DNS cannot resolve",
        server,
        name
    );
    let remedy = "Check advertised.listeners of the brokers: clients must be able to resolve each name";
    report.raise(&ADVERTISED_NAME, cause.likely(), remedy);
    Some(())
}
