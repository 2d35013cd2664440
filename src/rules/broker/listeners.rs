//! Rules for the listeners in BrokerRegistration requests.

use super::duplicates::{COMPARED, Fingerprints, for_duplicates};
use crate::bytes::rule::Group::Request;
use crate::bytes::rule::Severity::{Error, Note, Warn};
use crate::bytes::rule::{Rule, Until};
use crate::bytes::tape::Found;
use crate::findings::case::{Case, Check, Facts, Report};
use crate::findings::wording::{Words, words};
use crate::schema::messages::BROKER_REGISTRATION_REQUEST as REQUEST;
use crate::schema::values::{Names, SECURITY_PROTOCOLS, code};
use crate::state::State;
use crate::state::broker::Suspicion;
use crate::state::machine::is_loopback;

const LISTENERS: u16 = REQUEST.ord("Listeners");
const LISTENER_NAME: u16 = REQUEST.ord("Listeners.Listener.Name");
const HOST: u16 = REQUEST.ord("Listeners.Listener.Host");
const PORT: u16 = REQUEST.ord("Listeners.Listener.Port");
const SECURITY_PROTOCOL: u16 = REQUEST.ord("Listeners.Listener.SecurityProtocol");

/// The rules.
pub const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("unknown_security_protocol", Error, Request, "Security protocol does not exist")
            .leads_to(code("UNKNOWN_SERVER_ERROR"))
            .until(Until::Succeeds),
        unknown_security_protocol,
    ),
    Check::new(
        Rule::new("unusable_host", Warn, Request, "Listener address that other machines cannot reach"),
        unusable_host,
    ),
    Check::new(
        Rule::new("local_listener", Note, Request, "Listener for clients on the broker's own machine"),
        local_listener,
    ),
    Check::new(Rule::new("port_zero", Warn, Request, "Listener with port 0"), port_zero),
    Check::new(Rule::new("duplicate_listener", Warn, Request, "Listener name is used twice"), duplicate_listener),
];

/// Whether a rule may apply. Nearly all registrations are in order, and one look at each value is enough for them.
pub fn may_be_wrong(facts: &Facts, _: &State) -> bool {
    let mut names = Fingerprints::default();
    facts.message.all_values(LISTENERS).any(|(ord, found)| match ord {
        LISTENER_NAME => names.may_repeat(found.payload()),
        HOST => !is_for_others(found.payload()),
        PORT => found.int() == Some(0),
        SECURITY_PROTOCOL => found.int().is_some_and(is_unknown),
        _ => false,
    })
}

/// The field `ord` of each listener.
fn listeners<'a>(case: &Case<'a>, ord: u16) -> impl Iterator<Item = Found<'a>> + use<'a> {
    case.message.structs(LISTENERS).filter_map(move |listener| listener.find(ord))
}

fn unknown_security_protocol(case: &Case, report: &mut Report) {
    for found in listeners(case, SECURITY_PROTOCOL) {
        if let Some(id) = found.int().filter(|id| is_unknown(*id)) {
            let cause = format!(
                "Security protocol {id} does not exist: the controller answers UNKNOWN_SERVER_ERROR (-1) and resigns"
            );
            report.find(found.place(), None, cause, "");
            report.suspect(Suspicion::UnknownProtocol { id });
        }
    }
}

fn is_unknown(protocol: i64) -> bool {
    Names::Enumeration(SECURITY_PROTOCOLS).of(protocol).is_none()
}

fn is_wildcard(host: &[u8]) -> bool {
    matches!(host, b"0.0.0.0" | b"::" | b"0:0:0:0:0:0:0:0")
}

/// Whether clients on other machines can use this host.
fn is_for_others(host: &[u8]) -> bool {
    !host.is_empty() && !is_loopback(host) && !is_wildcard(host)
}

/// Whether other machines can use at least one listener.
fn is_reachable(case: &Case) -> bool {
    let mut hosts = listeners(case, HOST).take(COMPARED).filter_map(|found| found.text());
    hosts.any(is_for_others)
}

fn unusable_host(case: &Case, report: &mut Report) {
    // If all nodes run on the same machine, loopback addresses work.
    let is_unreachable = !case.is_local && !is_reachable(case);
    for found in listeners(case, HOST).take(COMPARED) {
        let Some(host) = found.text() else { continue };
        let mut find = |cause: Words| report.find(found.place(), None, cause, "");
        let name = || case.name(case.state.text(host));
        match host {
            b"" => find(words!("Listener has no host: check advertised.listeners")),
            _ if is_unreachable && is_loopback(host) => {
                find(words!(
                    "Clients on other machines cannot reach {host}: check advertised.listeners",
                    host = name()
                ));
            }
            _ if is_wildcard(host) => find(words!(
                "{host} is a wildcard, which clients cannot connect to: check advertised.listeners",
                host = name()
            )),
            _ => {}
        }
    }
}

fn local_listener(case: &Case, report: &mut Report) {
    let hosts = listeners(case, HOST).take(COMPARED).filter_map(|found| Some((found, found.text()?)));
    let mut local = hosts.filter(|(_, host)| is_loopback(host)).peekable();
    if local.peek().is_some() && !case.is_local && is_reachable(case) {
        local.for_each(|(found, host)| {
            let host = case.name(case.state.text(host));
            let cause = format!(
                "Only clients on the broker's own machine can use the listener at {host}; others have another listener"
            );
            report.find(found.place(), None, cause, "");
        });
    }
}

fn port_zero(case: &Case, report: &mut Report) {
    for found in listeners(case, PORT).filter(|found| found.int() == Some(0)) {
        report.find(found.place(), None, "Clients cannot connect to port 0: check advertised.listeners", "");
    }
}

fn duplicate_listener(case: &Case, report: &mut Report) {
    let listeners = case.message.structs(LISTENERS);
    let names = listeners.filter_map(|listener| Some((listener.place(), listener.text(LISTENER_NAME)?)));
    for_duplicates(names, |place, name| {
        let name = case.name(case.state.text(name));
        report.find(place, None, words!("Listener name {name} is used twice", name), "");
    });
}
