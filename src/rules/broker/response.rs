//! Rules for BrokerRegistration responses, which explain why a registration was refused.
//!
//! The response contains only an error code. The possible reasons come from Kafka's `ControllerApis`, `QuorumController` and
//! `ClusterControlManager`. Which one applies follows from the request, from earlier responses of the controller, and from
//! other brokers.

use super::features::{NO_METADATA_VERSION, RANGE_INVERTED};
use super::listeners::UNKNOWN_PROTOCOL;
use super::request::{DUPLICATE_DIRECTORY, FOREIGN_DIRECTORY, LEVEL_NOT_SUPPORTED, MIGRATING, RESERVED_DIRECTORY};
use super::twins::{self, same_id};
use crate::bytes::expert::ExpertGroup::{Response, Sequence};
use crate::bytes::expert::Severity::{Error, Note, Warn};
use crate::bytes::pdu::PduId;
use crate::bytes::time::TimeDelta;
use crate::facts::message::RequestInfo;
use crate::facts::registration::{Registration, RegistrationOrigin};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::schema::error_codes;
use crate::schema::messages::BROKER_REGISTRATION_RESPONSE as RESPONSE;
use crate::state::broker::Broker;
use crate::state::quorum::Leader;
use crate::state::{DEFAULT_SESSION_TIMEOUT, LastRegistration};

const THROTTLE_TIME: u16 = RESPONSE.ord("ThrottleTimeMs");
const EPOCH: u16 = RESPONSE.ord("BrokerEpoch");

const UNKNOWN_SERVER_ERROR: i64 = error_codes::code("UNKNOWN_SERVER_ERROR");
const NONE: i64 = error_codes::code("NONE");
const REQUEST_TIMED_OUT: i64 = error_codes::code("REQUEST_TIMED_OUT");
const CLUSTER_AUTHORIZATION_FAILED: i64 = error_codes::code("CLUSTER_AUTHORIZATION_FAILED");
const UNSUPPORTED_VERSION: i64 = error_codes::code("UNSUPPORTED_VERSION");
const NOT_CONTROLLER: i64 = error_codes::code("NOT_CONTROLLER");
const DUPLICATE_BROKER_REGISTRATION: i64 = error_codes::code("DUPLICATE_BROKER_REGISTRATION");
const BROKER_ID_NOT_REGISTERED: i64 = error_codes::code("BROKER_ID_NOT_REGISTERED");
const INCONSISTENT_CLUSTER_ID: i64 = error_codes::code("INCONSISTENT_CLUSTER_ID");
const INVALID_REGISTRATION: i64 = error_codes::code("INVALID_REGISTRATION");

/// Registration with a node that is not the active controller.
pub(crate) const NOT_ACTIVE: Rule = Rule::new(
    "not_controller",
    Note,
    Response,
    "Registration with a node that is not the active controller",
);

/// Rules for a registration that was refused.
pub(crate) static REFUSED: Rules = Rules::of(&RESPONSE)
    .only_if(|case| case.error_code() != Some(NONE))
    .checks(REFUSALS);
/// Rules for all responses.
pub(crate) static ANSWERED: Rules = Rules::of(&RESPONSE).checks(CHECKS);

const REFUSALS: &[Check] = &[
    Check::new(
        Rule::new(
            "timed_out",
            Warn,
            Response,
            "Controller did not process the registration in time",
        )
        .symptom(),
        timed_out,
    )
    .on_error(REQUEST_TIMED_OUT),
    Check::new(
        Rule::new(
            "not_authorized",
            Error,
            Response,
            "Broker is not authorized to register",
        ),
        not_authorized,
    )
    .on_error(CLUSTER_AUTHORIZATION_FAILED),
    Check::new(
        Rule::new(
            "unsupported_feature",
            Error,
            Response,
            "Broker does not support a finalized feature level",
        ),
        unsupported,
    )
    .on_error(UNSUPPORTED_VERSION),
    Check::new(NOT_ACTIVE, not_controller).on_error(NOT_CONTROLLER),
    Check::new(
        Rule::new(
            "duplicate_registration",
            Error,
            Response,
            "Broker id is in use by another process",
        ),
        duplicate,
    )
    .on_error(DUPLICATE_BROKER_REGISTRATION),
    Check::new(
        Rule::new(
            "session_not_expired",
            Note,
            Response,
            "Session of a broker that has shut down has not expired yet",
        ),
        session_lingers,
    )
    .on_error(DUPLICATE_BROKER_REGISTRATION),
    Check::new(
        Rule::new(
            "id_not_registered",
            Error,
            Response,
            "Controller does not accept this kind of broker",
        ),
        migration,
    )
    .on_error(BROKER_ID_NOT_REGISTERED),
    Check::new(
        Rule::new(
            "wrong_cluster",
            Error,
            Response,
            "Controller belongs to another cluster",
        ),
        other_cluster,
    )
    .on_error(INCONSISTENT_CLUSTER_ID),
    Check::new(
        Rule::new(
            "invalid_registration",
            Error,
            Response,
            "Registration is invalid, likely its log directories",
        ),
        invalid,
    )
    .on_error(INVALID_REGISTRATION),
    Check::new(
        Rule::new(
            "controller_failed",
            Error,
            Response,
            "Controller failed while processing the registration",
        ),
        failed,
    )
    .on_error(UNKNOWN_SERVER_ERROR),
    Check::new(
        Rule::new("registration_rejected", Error, Response, "Registration was rejected").repeats_error(),
        otherwise_refused,
    )
    .on_other_errors(),
];

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new(
            "epoch_changed",
            Warn,
            Sequence,
            "Broker epoch of a running process has changed",
        ),
        epoch_changed,
    ),
    Check::new(
        Rule::new("throttled", Note, Response, "Request was throttled by a quota").tier(Tier::Note),
        throttled,
    ),
];

/// The registration that is answered: the request, and what it asked for.
fn waiting<'a>(case: &RuleContext<'a>) -> Option<(PduId, &'a Registration)> {
    if let RequestInfo::Registration(asked) = case.facts.request_info {
        Some((case.request?, asked))
    } else {
        None
    }
}

/// The first finding of one of these rules about the request: the rule, the cause, and what proves it.
fn foretold(case: &RuleContext, report: &Reporter, rules: &[&Rule]) -> Option<(&'static Rule, Sentence, PduId)> {
    let request = case.request?;
    let (finding, said) = report.foretold(request, rules).next()?;
    Some((finding.rule, said.cause.clone(), finding.evidence.unwrap_or(request)))
}

/// The session timeout of the cluster, as far as it is known.
pub(super) fn timeout(case: &RuleContext) -> Sentence {
    match case.subject.map(|(cluster, _)| case.state.session_timeout_of(cluster)) {
        None | Some(DEFAULT_SESSION_TIMEOUT | TimeDelta::MAX) => {
            say!("default {timeout}", timeout = DEFAULT_SESSION_TIMEOUT)
        }
        // It is measured, and not as exact as that.
        Some(TimeDelta(nanos)) => {
            say!(
                "{timeout}",
                timeout = TimeDelta::from_millis((nanos / 1_000_000 + 50) / 100 * 100)
            )
        }
    }
}

fn timed_out(case: &RuleContext, report: &mut Reporter) {
    let server = case.server;
    report.find(
        case.error_range(),
        None,
        say!(
            "Controller {server} did not process the registration in time: is it overloaded or shutting down?",
            server
        ),
        "The broker will retry",
    );
}

fn otherwise_refused(case: &RuleContext, report: &mut Reporter) {
    let Some((code, place)) = case.error else { return };
    let cause = say!(
        "The registration was rejected with {error}",
        error = Argument::Error(code)
    );
    report.find(
        place,
        None,
        cause,
        "Apache Kafka's controllers never respond to a registration with that error",
    );
}

fn throttled(case: &RuleContext, report: &mut Reporter) {
    let found = case.message.find(THROTTLE_TIME);
    if let Some((found, 1..)) = found.and_then(|found| Some((found, found.int()?))) {
        report.find(
            found.range(),
            None,
            "A quota throttled the request",
            "The response says for how long",
        );
    }
}

fn unsupported(case: &RuleContext, report: &mut Reporter) {
    let place = case.error_range();
    if let Some((rule, cause, evidence)) = foretold(case, report, &[&RANGE_INVERTED, &LEVEL_NOT_SUPPORTED]) {
        return report.find(
            place,
            Some(evidence),
            cause,
            if *rule == RANGE_INVERTED {
                ""
            } else {
                "Upgrade this broker"
            },
        );
    }
    let seen = case.session.finalized_features.as_ref().map(|(seen, _)| *seen);
    let (cause, remedy) = match seen {
        Some(_) => (
            say!("A feature level was likely finalized after the broker had connected"),
            "Run kafka-features.sh describe: the broker supports all levels in the ApiVersions response",
        ),
        None => (
            say!("A finalized feature level is likely outside the broker's range"),
            "Run kafka-features.sh describe: no ApiVersions response that names the level was captured on this connection",
        ),
    };
    report.find(place, seen, cause.likely(), remedy);
}

fn not_authorized(case: &RuleContext, report: &mut Reporter) {
    let place = case.error_range();
    match case.user {
        Some(user) => report.find(
            place,
            None,
            say!(
                "SASL user {user} is not authorized for ClusterAction on the cluster",
                user
            ),
            "Check the controller's ACLs and super.users",
        ),
        None => report.find(
            place,
            None,
            "The broker is not authorized for ClusterAction on the cluster",
            "Check the controller's ACLs and super.users, and the broker's SASL or TLS identity",
        ),
    }
}

/// The server is not the active controller. Heartbeats have the same error.
pub(crate) fn not_controller(case: &RuleContext, report: &mut Reporter) {
    let place = case.error_range();
    let server = case.server;
    let cluster = case.subject.map(|(cluster, _)| cluster);
    if let Some((nodes, first)) =
        cluster.and_then(|cluster| case.state.controllers.get(&cluster)?.all_not_controller(case.server))
    {
        let cause = say!(
            "There is likely no active controller: all {nodes} controllers in the capture responded with NOT_CONTROLLER",
            nodes
        )
        .likely();
        return report.find(place, Some(first), cause, "Check the quorum");
    }
    let cause = say!("{server} is not the active controller", server);
    match cluster.and_then(|cluster| case.state.last_leader(cluster)) {
        Some(Leader { node, pdu: seen, .. }) => {
            report.find(
                place,
                Some(seen),
                cause,
                say!("The last leader seen here was node {node}", node),
            );
        }
        None => report.find(place, None, cause, "The broker will try another one"),
    }
}

/// The response that allowed the registered process to shut down, if it has.
fn allowed_shutdown(case: &RuleContext) -> Option<PduId> {
    case.broker?.shutdown_response()
}

/// The process that is registered with the broker id, or else the last one that tried: where it came from, and the message that
/// says so.
fn holder(case: &RuleContext, waiting: &Registration) -> Option<(RegistrationOrigin, PduId)> {
    let accepted = case.broker.and_then(|broker| broker.accepted);
    // The refused broker may have read in the metadata log who has its id.
    let logged = || case.state.log(waiting.cluster)?.brokers.get(&waiting.broker);
    let logged = || logged().filter(|logged| logged.incarnation != waiting.incarnation && !logged.fenced);
    let earlier = || {
        case.broker?
            .previous_incarnation
            .filter(|earlier| earlier.incarnation != waiting.incarnation)
    };
    match accepted {
        Some(accepted) if accepted.incarnation != waiting.incarnation => Some((accepted.origin, accepted.request)),
        Some(_) => None,
        None => logged()
            .map(|logged| logged.registered)
            .or_else(|| earlier().map(|earlier| (earlier.origin, earlier.request))),
    }
}

fn duplicate(case: &RuleContext, report: &mut Reporter) {
    let place = case.error_range();
    let timeout = timeout(case);
    if allowed_shutdown(case).is_some() {
        return;
    }
    let taken = say!(
        "Change it if another broker has it; after a restart, wait until the old session times out ({timeout})",
        timeout = timeout.clone()
    );
    let Some((_, waiting)) = waiting(case) else {
        return report.find(place, None, say!("This node.id is taken").symptom(), taken);
    };
    let id = waiting.broker;
    let here = waiting.origin;
    let holder = holder(case, waiting);
    let rival = case
        .broker
        .and_then(Broker::heartbeat_despite_duplicate)
        .filter(|_| holder.is_some())
        .map(|beat| beat.request);
    let node = case.state.quorums.node(waiting.cluster, waiting.broker);
    // Both processes send heartbeats, or both read the metadata log.
    if let Some(proof) = rival.or_else(|| node?.fetches.proof_of_two_processes()) {
        let twins = same_id(id, holder.and_then(|(other, _)| twins::locate(here, other)));
        return report.find(place, Some(proof), twins, "");
    }
    // After a restart, a broker may have another address, but its listener stays the same.
    let Some((other, seen)) = holder.filter(|(other, _)| other.listener.is_known() && here.listener.is_known()) else {
        return report.find(place, None, say!("node.id {id} is taken", id).symptom(), taken);
    };
    match twins::pair([here.listener, other.listener]) {
        Some([one, other]) => report.find(
            place,
            Some(seen),
            say!(
                "Two brokers likely have node.id {id}, change one: {one} and {other}",
                id,
                one,
                other
            )
            .likely(),
            say!(
                "If one broker has moved, it is accepted when its old session times out ({timeout})",
                timeout
            ),
        ),
        None => report.find(
            place,
            Some(seen),
            say!(
                "Broker {id} has likely restarted: wait until its old session times out ({timeout})",
                id,
                timeout
            )
            .likely(),
            "If it is still rejected then, look for a second broker with this node.id",
        ),
    }
}

fn session_lingers(case: &RuleContext, report: &mut Reporter) {
    let Some((answer, (_, waiting))) = allowed_shutdown(case).zip(waiting(case)) else {
        return;
    };
    let id = waiting.broker;
    let timeout = timeout(case);
    report.find(
        case.error_range(),
        Some(answer),
        say!(
            "Broker {id} must wait until its old session times out ({timeout})",
            id,
            timeout
        ),
        "It has shut down and restarted, and tries again",
    );
}

fn migration(case: &RuleContext, report: &mut Reporter) {
    let migrating = foretold(case, report, &[&MIGRATING]).map(|(.., request)| request);
    let cause = match migrating {
        Some(_) => say!("The broker is migrating from ZooKeeper, but the controller is not in migration"),
        None => say!(
            "The controller likely accepts only ZooKeeper brokers now, as before and during a migration (Kafka 3.4 to 3.9)"
        )
        .likely(),
    };
    report.find(case.error_range(), migrating, cause, "");
}

fn other_cluster(case: &RuleContext, report: &mut Reporter) {
    let place = case.error_range();
    let server = case.server;
    let compare = "Compare cluster.id in meta.properties on both";
    let Some((_, &Registration { cluster: meant, .. })) = waiting(case) else {
        let cause = say!("Controller {server} belongs to another cluster than the broker", server);
        return report.find(place, None, cause, compare);
    };
    let Some(LastRegistration {
        cluster,
        broker,
        request,
    }) = case.state.last_registration()
    else {
        let cause = say!(
            "Controller {server} does not belong to cluster {cluster}",
            server,
            cluster = meant
        );
        return report.find(place, None, cause, compare);
    };
    if cluster != meant {
        let cause = say!(
            "Controller {server} belongs to another cluster, likely {cluster}",
            server,
            cluster
        )
        .likely();
        return report.find(place, Some(request), cause, compare);
    }
    let cause = say!(
        "Controller {server} does not belong to cluster {cluster}",
        server,
        cluster
    );
    let remedy = say!(
        "Was its storage reformatted? Broker {broker} was accepted with that id",
        broker
    );
    report.find(place, Some(request), cause, remedy);
}

/// The causes are in the order of the controller's checks.
fn invalid(case: &RuleContext, report: &mut Reporter) {
    let waiting = waiting(case).filter(|(_, waiting)| waiting.is_complete);
    let of_directory = foretold(
        case,
        report,
        &[&RESERVED_DIRECTORY, &DUPLICATE_DIRECTORY, &FOREIGN_DIRECTORY],
    );
    let found = |rule| foretold(case, report, &[rule]).map(|(.., request)| request);
    // Requests up to v1 cannot contain log directories.
    let (evidence, cause, remedy) = if let Some((request, _)) =
        waiting.filter(|(_, waiting)| waiting.directories.is_empty())
    {
        let remedy = "Is it older than 3.7, or have all its directories failed? metadata.version 3.7-IV2 and later requires them";
        (Some(request), say!("The broker has no log directories"), remedy)
    } else if let Some((rule, cause, evidence)) = of_directory {
        (
            Some(evidence),
            cause,
            if *rule == RESERVED_DIRECTORY {
                ""
            } else {
                super::request::COPIED
            },
        )
    } else if let Some(request) = found(&MIGRATING) {
        let cause = say!(
            "The migrating broker likely lacks a listener with the controller's inter.broker.listener.name (Kafka 3.4 to 3.9)"
        );
        (Some(request), cause.likely(), "")
    } else if let Some(request) = found(&NO_METADATA_VERSION) {
        (
            Some(request),
            say!("metadata.version is missing in the request, which Kafka 4.x rejects"),
            "Is this a broker of 3.2 or older?",
        )
    } else if waiting.is_some() {
        let cause = say!("A log directory is likely registered by another broker, since before the capture");
        (None, cause.likely(), "The controller's log names it")
    } else {
        let cause = say!("A log directory is missing, reserved, listed twice or registered by another broker");
        (None, cause.symptom(), "The request was not captured in full")
    };
    report.find(case.error_range(), evidence, cause, remedy);
}

fn failed(case: &RuleContext, report: &mut Reporter) {
    let place = case.error_range();
    match foretold(case, report, &[&UNKNOWN_PROTOCOL]) {
        Some((_, cause, request)) => report.find(place, Some(request), cause, ""),
        None => {
            let cause = say!(
                "Controller {server} failed while processing the registration",
                server = case.server
            );
            report.find(place, None, cause.symptom(), "See its log for the exception");
        }
    }
}

fn epoch_changed(case: &RuleContext, report: &mut Reporter) {
    let waiting = waiting(case).map(|(_, waiting)| waiting);
    let before = waiting.and_then(|waiting| {
        case.broker?
            .accepted
            .filter(|accepted| accepted.incarnation == waiting.incarnation)
    });
    let found = case.message.find(EPOCH);
    if let (Some(before), Some(found), Some((NONE, _)), Some((_, id))) = (before, found, case.error, case.subject) {
        if found.int() != Some(before.epoch) {
            report.find(
                found.range(),
                Some(before.response),
                say!(
                    "Broker {id} has a new epoch without a restart: heartbeats with the old one will be rejected with \
                     STALE_BROKER_EPOCH (77), see KAFKA-16952",
                    id
                ),
                "",
            );
        }
    }
}
