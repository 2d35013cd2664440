//! The cause for a client that keeps looking for the leader of a partition at an address that leads to another broker.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::Error;
use crate::facts::redirects::{self, NOT_LEADER};
use crate::findings::check::{Check, RuleContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Sentence, say};
use crate::rules::stages::still_refused;
use crate::thresholds::{REPEATED, STALE};

/// Finds addresses that lead to another broker than the one that advertises them.
pub(crate) const WRONG_ADDRESS: Check = Check::new(RULE, wrong_address);

/// The rule for an address that leads to another broker.
pub(crate) const RULE: Rule = Rule::new(
    "address_of_other_broker",
    Error,
    Response,
    "Address of a broker likely leads to another broker",
);

/// The number of partitions in a response that are followed.
const MAX_PARTITIONS: usize = 100;

/// A client that is told the leader goes there next (KIP-951). If it keeps coming back, it takes this server for that
/// leader. A leader that has failed to load its partition names itself, too, so the cause is only likely.
fn wrong_address(context: &RuleContext, report: &mut Reporter) {
    if report.codes_with_finding().contains(&NOT_LEADER) {
        return;
    }
    for redirect in redirects::read(context).take(MAX_PARTITIONS) {
        let leader = redirect.leader;
        if is_ruled_out(context, leader) {
            continue;
        }
        let report = report.about(redirect.error.target());
        let errors = report.tally((context.server, leader, redirect.epoch), still_refused(context));
        if errors.count >= REPEATED && errors.duration() >= STALE {
            let remedy = "Check DNS, port mappings and advertised.listeners";
            report.raise_at(&RULE, redirect.error.range, || (cause(context, leader), remedy.into()));
        }
    }
}

/// Whether the server is the leader after all, or is known to the client as another broker.
fn is_ruled_out(context: &RuleContext, leader: i32) -> bool {
    let state = context.state;
    let advertised = state.advertised.find(context.server, &state.names);
    let advertiser = advertised.and_then(|advertised| advertised.broker);
    advertiser.is_some_and(|id| id != leader) || state.servers.only_follower_on(context.server.host) == Some(leader)
}

fn cause(context: &RuleContext, leader: i32) -> Sentence {
    let server = context.server;
    let follower = context.state.servers.only_follower_on(server.host);
    let cause = say!(
        "The address {server} likely leads to another broker than {leader}: it keeps redirecting to broker {leader}{evidence}",
        server,
        leader,
        evidence = follower.map(|follower| say!(", and its host fetches as broker {follower}", follower))
    );
    cause.likely()
}
