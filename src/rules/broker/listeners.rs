//! Rules for the listeners in BrokerRegistration requests.

use super::duplicates::{COMPARED, for_duplicates};
use crate::bytes::expert::ExpertGroup::Request;
use crate::bytes::expert::Severity::{Error, Note, Warn};
use crate::bytes::tape::FoundValue;
use crate::facts::registration::unknown_security_protocols;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::{Sentence, say};
use crate::schema::messages::BROKER_REGISTRATION_REQUEST as REQUEST;
use crate::util::name::{NameKind, is_loopback};

const LISTENERS: u16 = REQUEST.ord("Listeners");
const LISTENER_NAME: u16 = REQUEST.ord("Listeners.Listener.Name");
const HOST: u16 = REQUEST.ord("Listeners.Listener.Host");
const PORT: u16 = REQUEST.ord("Listeners.Listener.Port");

/// Security protocol does not exist.
const UNKNOWN_PROTOCOL: Rule = Rule::new(
    "unknown_security_protocol",
    Error,
    Request,
    "Security protocol does not exist",
)
.until(Until::Succeeds);

/// Rules for the listeners in the request.
pub(crate) static ASKED: Rules = Rules::of(&REQUEST).checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(UNKNOWN_PROTOCOL, unknown_security_protocol),
    Check::new(
        Rule::new(
            "unusable_host",
            Warn,
            Request,
            "Listener address that other machines cannot reach",
        )
        .mark(),
        unusable_host,
    ),
    Check::new(
        Rule::new(
            "local_listener",
            Note,
            Request,
            "Listener for clients on the broker's own machine",
        )
        .tier(Tier::Cause),
        local_listener,
    ),
    Check::new(
        Rule::new("port_zero", Warn, Request, "Listener with port 0").mark(),
        port_zero,
    ),
    Check::new(
        Rule::new("duplicate_listener", Warn, Request, "Listener name is used twice").mark(),
        duplicate_listener,
    ),
];

/// The field `ord` of each listener.
fn listeners<'a>(context: &RuleContext<'a>, ord: u16) -> impl Iterator<Item = FoundValue<'a>> + use<'a> {
    context
        .message
        .structs(LISTENERS)
        .filter_map(move |listener| listener.find(ord))
}

/// Describes a security protocol that does not exist.
pub(super) fn unknown_protocol(id: i64) -> Sentence {
    say!(
        "Security protocol {id} does not exist: the controller responds with UNKNOWN_SERVER_ERROR (-1) and resigns",
        id
    )
}

fn unknown_security_protocol(context: &RuleContext, report: &mut Reporter) {
    for (id, range) in unknown_security_protocols(&context.message) {
        report.find(range, None, unknown_protocol(id), "");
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
fn is_reachable(context: &RuleContext) -> bool {
    let mut hosts = listeners(context, HOST).take(COMPARED).filter_map(|found| found.text());
    hosts.any(is_for_others)
}

fn unusable_host(context: &RuleContext, report: &mut Reporter) {
    // If all nodes run on the same machine, loopback addresses work.
    let is_unreachable = !context.is_local && !is_reachable(context);
    for found in listeners(context, HOST).take(COMPARED) {
        let Some(host) = found.text() else { continue };
        let mut find = |cause: Sentence| report.find(found.range(), None, cause, "");
        let name = || context.name(NameKind::Host, host);
        match host {
            b"" => find(say!("Listener has no host: check advertised.listeners")),
            _ if is_unreachable && is_loopback(host) => {
                find(say!(
                    "Clients on other machines cannot reach {host}: check advertised.listeners",
                    host = name()
                ));
            }
            _ if is_wildcard(host) => find(say!(
                "{host} is a wildcard, which clients cannot connect to: check advertised.listeners",
                host = name()
            )),
            _ => {}
        }
    }
}

fn local_listener(context: &RuleContext, report: &mut Reporter) {
    let hosts = listeners(context, HOST)
        .take(COMPARED)
        .filter_map(|found| Some((found, found.text()?)));
    let mut local = hosts.filter(|(_, host)| is_loopback(host)).peekable();
    if local.peek().is_some() && !context.is_local && is_reachable(context) {
        for (found, host) in local {
            let host = context.name(NameKind::Host, host);
            let cause = say!(
                "Only clients on the broker's own machine can use the listener at {host}; others have another listener",
                host
            );
            report.find(found.range(), None, cause, "");
        }
    }
}

fn port_zero(context: &RuleContext, report: &mut Reporter) {
    for found in listeners(context, PORT).filter(|found| found.int() == Some(0)) {
        report.find(
            found.range(),
            None,
            "Clients cannot connect to port 0: check advertised.listeners",
            "",
        );
    }
}

fn duplicate_listener(context: &RuleContext, report: &mut Reporter) {
    let listeners = context.message.structs(LISTENERS);
    let names = listeners.filter_map(|listener| Some((listener.range(), listener.text(LISTENER_NAME)?)));
    for_duplicates(names, |place, name| {
        let name = context.name(NameKind::Keyword, name);
        report.find(place, None, say!("Listener name {name} is used twice", name), "");
    });
}
