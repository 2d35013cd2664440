//! Checks for the listeners in BrokerRegistration requests.

use kraft_protocol::bytes::FoundValue;
use kraft_protocol::util::{NameKind, is_loopback};
use kraft_protocol::views::{BrokerRegistrationRequest, View};
use kraft_state::facts::{first_listeners, unknown_security_protocols};

use super::duplicates::for_duplicates;
use super::features::registration;
use crate::checks::context::Context;
use crate::{Detail, Recorder, Sentence, any_of, rules, say};

rules! {
    /// Fires when a listener in a BrokerRegistration request has a security protocol id other than those of PLAINTEXT,
    /// SSL, SASL_PLAINTEXT and SASL_SSL.
    note UNKNOWN_SECURITY_PROTOCOL = "unknown_security_protocol", Error, Request,
        "Security protocol does not exist", can_end;
    /// Fires when a listener in a BrokerRegistration request has an empty or wildcard host, or has a loopback host
    /// while the broker registers from an address other than the controller's and has no remotely usable listener.
    /// Loopback still works for local clients, and through port forwarding.
    problem UNUSABLE_HOST = "unusable_host", Warn, Request, "Listener address that other machines cannot reach", state, can_end;
    /// Fires when a broker registers from an address other than the controller's, and lists a loopback listener as well
    /// as one that other machines can use. This is often intended, as with a container port that is published on
    /// localhost.
    note LOCAL_LISTENER = "local_listener", Note, Request, "Listener for clients on the broker's own machine";
    /// Fires when a BrokerRegistration request advertises a listener with port 0, whatever the controller responds.
    problem PORT_ZERO = "port_zero", Warn, Request, "Listener with port 0";
    /// Fires when a BrokerRegistration request lists more than one listener with the same name, whatever their hosts
    /// and ports.
    problem DUPLICATE_LISTENER = "duplicate_listener", Warn, Request, "Listener name is used twice";
}

/// Checks a BrokerRegistration request.
pub(super) fn on_request(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    unknown_security_protocol(context, request, out);
    unusable_host(context, request, out);
    local_listener(context, request, out);
    port_zero(request, out);
    duplicate_listener(context, request, out);
}

/// The hosts of the first listeners.
fn hosts(request: BrokerRegistrationRequest<'_>) -> impl Iterator<Item = FoundValue<'_>> {
    first_listeners(request).filter_map(|listener| listener.host_field())
}

/// Describes a security protocol that does not exist.
pub(super) fn unknown_protocol(id: i64) -> Sentence {
    say!(
        "Security protocol {id} does not exist: the controller responds with UNKNOWN_SERVER_ERROR (-1) and resigns",
        id
    )
}

fn unknown_security_protocol(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    for (id, range) in unknown_security_protocols(request) {
        out.report_for(
            context.api(),
            UNKNOWN_SECURITY_PROTOCOL.at(range, unknown_protocol(id), ""),
        );
    }
}

fn is_wildcard(host: &[u8]) -> bool {
    matches!(host, b"0.0.0.0" | b"::" | b"0:0:0:0:0:0:0:0")
}

/// Whether clients on other machines can use this host.
fn is_for_others(host: &[u8]) -> bool {
    !host.is_empty() && !is_loopback(host) && !is_wildcard(host)
}

/// Whether other machines can use at least one listener.
fn is_reachable(request: BrokerRegistrationRequest) -> bool {
    let mut hosts = hosts(request).filter_map(|found| found.text());
    hosts.any(is_for_others)
}

fn unusable_host(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    // If all nodes run on the same machine, loopback addresses work.
    let is_unreachable = !context.facts.is_local && !is_reachable(request);
    let mut is_usable = registration(context).is_some_and(|registration| registration.is_complete);
    for found in hosts(request) {
        let Some(host) = found.text() else { continue };

        let name = || context.name(NameKind::Host, host);
        let cause = match host {
            b"" => say!("Listener has no host"),
            _ if is_unreachable && is_loopback(host) => {
                say!("Clients on other machines cannot reach {host}", host = name())
            }
            _ if is_wildcard(host) => say!("{host} is a wildcard, which clients cannot connect to", host = name()),
            _ => continue,
        };
        is_usable = false;
        out.report(UNUSABLE_HOST.at(found.range(), cause, "Check advertised.listeners"));
    }
    if is_usable {
        out.recovery(out.origin.component.as_node(), Detail::Whole, any_of(&[&UNUSABLE_HOST]));
    }
}

fn local_listener(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    if context.facts.is_local || !is_reachable(request) {
        return;
    }
    for found in hosts(request) {
        if let Some(host) = found.text().filter(|host| is_loopback(host)) {
            let host = context.name(NameKind::Host, host);
            let cause = say!(
                "Only clients on the broker's own machine can use the listener at {host}; remote clients have another listener",
                host
            );
            out.report(LOCAL_LISTENER.at(found.range(), cause, ""));
        }
    }
}

fn port_zero(request: BrokerRegistrationRequest, out: &mut Recorder) {
    let ports = first_listeners(request).filter_map(|listener| listener.port_field());
    for found in ports.filter(|found| found.int() == Some(0)) {
        let cause = "Clients cannot connect to port 0";
        out.report(PORT_ZERO.at(found.range(), cause, "Check advertised.listeners"));
    }
}

fn duplicate_listener(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let listeners = first_listeners(request);
    let names = listeners.filter_map(|listener| Some((listener.untyped().range(), listener.name()?)));
    for_duplicates(names, |place, name| {
        let name = context.name(NameKind::Keyword, name);
        let cause = say!("Listener name {name} is used twice", name);
        out.report(DUPLICATE_LISTENER.at(place, cause, ""));
    });
}
