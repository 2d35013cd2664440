//! Rules for BrokerRegistration responses, which explain why a registration was refused.
//!
//! The response contains only an error code. The possible reasons come from Kafka's `ControllerApis`, `QuorumController` and
//! `ClusterControlManager`. Which one applies follows from the request, from earlier responses of the controller, and from
//! other brokers.

use super::duplicates::for_duplicates;
use super::features::{inverted_ranges, lacks_metadata_version, unsupported_levels};
use super::listeners::unknown_protocol;
use super::request::{COPIED, duplicate_directory, foreign_directory, reserved_directory};
use super::twins::{self, same_id};
use crate::bytes::expert::ExpertGroup::{Response, Sequence};
use crate::bytes::expert::Severity::{Error, Note, Warn};
use crate::bytes::tape::ByteRange;
use crate::facts::message::RequestInfo;
use crate::facts::registration::{Registration, RegistrationOrigin};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Sentence, say};
use crate::schema::error_codes;
use crate::schema::messages::BROKER_REGISTRATION_RESPONSE as RESPONSE;
use crate::state::DEFAULT_SESSION_TIMEOUT;
use crate::state::broker::Broker;
use crate::util::pdu::PduId;
use crate::util::time::TimeDelta;

const THROTTLE_TIME: u16 = RESPONSE.ord("ThrottleTimeMs");
const EPOCH: u16 = RESPONSE.ord("BrokerEpoch");

const UNKNOWN_SERVER_ERROR: i64 = error_codes::code("UNKNOWN_SERVER_ERROR");
const NONE: i64 = error_codes::code("NONE");
const UNSUPPORTED_VERSION: i64 = error_codes::code("UNSUPPORTED_VERSION");
const DUPLICATE_BROKER_REGISTRATION: i64 = error_codes::code("DUPLICATE_BROKER_REGISTRATION");
const BROKER_ID_NOT_REGISTERED: i64 = error_codes::code("BROKER_ID_NOT_REGISTERED");
const INVALID_REGISTRATION: i64 = error_codes::code("INVALID_REGISTRATION");

/// Rules for a registration that was refused.
pub(crate) static REFUSED: Rules = Rules::of(&RESPONSE)
    .only_if(|context| context.error_code() != Some(NONE))
    .checks(REFUSALS);
/// Rules for all responses.
pub(crate) static ANSWERED: Rules = Rules::of(&RESPONSE).checks(CHECKS);

const REFUSALS: &[Check] = &[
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
];

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new(
            "epoch_changed",
            Warn,
            Sequence,
            "Broker epoch of a running process has changed",
        )
        .mark(),
        epoch_changed,
    ),
    Check::new(
        Rule::new("throttled", Note, Response, "Request was throttled by a quota").tier(Tier::Cause),
        throttled,
    ),
];

/// The registration that is answered: the request, and what it asked for.
fn waiting<'a>(context: &RuleContext<'a>) -> Option<(PduId, &'a Registration)> {
    if let RequestInfo::Registration(asked) = context.facts.request_info {
        Some((context.request?, asked))
    } else {
        None
    }
}

/// The session timeout of the cluster, as far as it is known.
pub(super) fn timeout(context: &RuleContext) -> Sentence {
    match context
        .subject
        .map(|(cluster, _)| context.state.session_timeout_of(cluster))
    {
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

fn throttled(context: &RuleContext, report: &mut Reporter) {
    let found = context.message.find(THROTTLE_TIME);
    if let Some((found, 1..)) = found.and_then(|found| Some((found, found.int()?))) {
        report.find(
            found.range(),
            None,
            "A quota throttled the request",
            "The response says for how long",
        );
    }
}

fn unsupported(context: &RuleContext, report: &mut Reporter) {
    let place = context.error_range();
    if let Some((request, registration)) = waiting(context) {
        if let Some((_, cause)) = inverted_ranges(registration).next() {
            return report.find(place, Some(request), cause, "");
        }
        if let Some(level) = unsupported_levels(registration, context).into_iter().next() {
            return report.find(place, Some(level.evidence), level.cause, "Upgrade this broker");
        }
    }
    let seen = context.session.finalized_features.as_ref().map(|(seen, _)| *seen);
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

/// The response that allowed the registered process to shut down, if it has.
fn allowed_shutdown(context: &RuleContext) -> Option<PduId> {
    context.broker?.shutdown_response()
}

/// The process that is registered with the broker id, or else the last one that tried: where it came from, and the message that
/// says so.
fn holder(context: &RuleContext, waiting: &Registration) -> Option<(RegistrationOrigin, PduId)> {
    let accepted = context.broker.and_then(|broker| broker.accepted);
    // The refused broker may have read in the metadata log who has its id.
    let logged = || context.state.log(waiting.cluster)?.brokers.get(&waiting.broker);
    let logged = || logged().filter(|logged| logged.incarnation != waiting.incarnation && !logged.fenced);
    let earlier = || {
        context
            .broker?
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

fn duplicate(context: &RuleContext, report: &mut Reporter) {
    let place = context.error_range();
    let timeout = timeout(context);
    if allowed_shutdown(context).is_some() {
        return;
    }
    let taken = say!(
        "Change it if another broker has it; after a restart, wait until the old session times out ({timeout})",
        timeout = timeout.clone()
    );
    let Some((_, waiting)) = waiting(context) else {
        return report.find(place, None, say!("This node.id is taken").symptom(), taken);
    };
    let id = waiting.broker;
    let here = waiting.origin;
    let holder = holder(context, waiting);
    let heartbeat = holder.and(context.broker).and_then(Broker::heartbeat_despite_duplicate);
    let rival = heartbeat.map(|heartbeat| heartbeat.request);
    let node = context.state.quorums.node(waiting.cluster, waiting.broker);
    // Both processes send heartbeats, or both read the metadata log.
    if let Some(proof) = rival.or_else(|| node?.fetches.proof_of_two_processes()) {
        let twins = same_id(id, holder.and_then(|(other, _)| twins::locate(here, other)));
        return report.find(place, Some(proof), twins, "");
    }
    // After a restart, a broker may have another address, but its listener stays the same.
    let Some((other, seen)) = holder.filter(|(other, _)| other.listener.is_known() && here.listener.is_known()) else {
        return report.find(place, None, say!("node.id {id} is taken", id).symptom(), taken);
    };
    let (cause, remedy) = restart_or_second_broker(id, [here, other], timeout);
    report.find(place, Some(seen), cause.likely(), remedy);
}

/// The likely cause and the remedy, if two processes with these origins have registered as one broker.
fn restart_or_second_broker(id: i32, origins: [RegistrationOrigin; 2], timeout: Sentence) -> (Sentence, Sentence) {
    match twins::pair(origins.map(|origin| origin.listener)) {
        Some([one, other]) => (
            say!(
                "Two brokers likely have node.id {id}, change one: {one} and {other}",
                id,
                one,
                other
            ),
            say!(
                "If one broker has moved, it is accepted when its old session times out ({timeout})",
                timeout
            ),
        ),
        None => (
            say!(
                "Broker {id} has likely restarted: wait until its old session times out ({timeout})",
                id,
                timeout
            ),
            say!("If it is still rejected then, look for a second broker with this node.id"),
        ),
    }
}

fn session_lingers(context: &RuleContext, report: &mut Reporter) {
    let Some((answer, (_, waiting))) = allowed_shutdown(context).zip(waiting(context)) else {
        return;
    };
    let id = waiting.broker;
    let timeout = timeout(context);
    report.find(
        context.error_range(),
        Some(answer),
        say!(
            "Broker {id} must wait until its old session times out ({timeout})",
            id,
            timeout
        ),
        "It has shut down and restarted, and tries again",
    );
}

fn migration(context: &RuleContext, report: &mut Reporter) {
    let migrating = waiting(context)
        .filter(|(_, registration)| registration.is_migrating)
        .map(|(request, _)| request);
    let cause = match migrating {
        Some(_) => say!("The broker is migrating from ZooKeeper, but the controller is not in migration"),
        None => say!(
            "The controller likely accepts only ZooKeeper brokers now, as before and during a migration (Kafka 3.4 to 3.9)"
        )
        .likely(),
    };
    report.find(context.error_range(), migrating, cause, "");
}

/// The first log directory of a `request` that a controller rejects: the evidence, the cause and the remedy.
fn invalid_directory(
    request: PduId,
    registration: &Registration,
    context: &RuleContext,
) -> Option<(PduId, Sentence, &'static str)> {
    let directories = registration.directories.iter().copied();
    if let Some(cause) = directories.clone().find_map(reserved_directory) {
        return Some((request, cause, ""));
    }
    let mut duplicate = None;
    for_duplicates(directories.clone().map(|id| (ByteRange::WHOLE_PDU, id)), |_, id| {
        duplicate.get_or_insert(id);
    });
    if let Some(id) = duplicate {
        return Some((request, duplicate_directory(id), COPIED));
    }
    let (cause, evidence) = directories.clone().find_map(|id| foreign_directory(id, context))?;
    Some((evidence, cause, COPIED))
}

/// Reports the first of the controller's checks that the request fails.
fn invalid(context: &RuleContext, report: &mut Reporter) {
    let mut find =
        |evidence, cause: Sentence, remedy: &'static str| report.find(context.error_range(), evidence, cause, remedy);
    let of_directory =
        waiting(context).and_then(|(request, registration)| invalid_directory(request, registration, context));
    if let Some((evidence, cause, remedy)) = of_directory {
        return find(Some(evidence), cause, remedy);
    }
    let Some((request, registration)) = waiting(context).filter(|(_, registration)| registration.is_complete) else {
        let cause = say!("A log directory is missing, reserved, listed twice or registered by another broker");
        return find(None, cause.symptom(), "The request was not captured in full");
    };

    // Requests up to v1 cannot contain log directories.
    if registration.directories.is_empty() {
        let remedy = "Is it older than 3.7, or have all its directories failed? metadata.version 3.7-IV2 and later requires them";
        find(Some(request), say!("The broker has no log directories"), remedy);
    } else if registration.is_migrating {
        let cause = say!(
            "The migrating broker likely lacks a listener with the controller's inter.broker.listener.name (Kafka 3.4 to 3.9)"
        );
        find(Some(request), cause.likely(), "");
    } else if lacks_metadata_version(registration, context) {
        let cause = say!("metadata.version is missing in the request, which Kafka 4.x rejects");
        find(Some(request), cause, "Is this a broker of 3.2 or older?");
    } else {
        let cause = say!("A log directory is likely registered by another broker, since before the capture");
        find(None, cause.likely(), "The controller's log names it");
    }
}

fn failed(context: &RuleContext, report: &mut Reporter) {
    let place = context.error_range();
    match waiting(context).and_then(|(_, registration)| registration.unknown_protocol) {
        Some(id) => report.find(place, context.request, unknown_protocol(id), ""),
        None => {
            let cause = say!(
                "Controller {server} failed while processing the registration",
                server = context.server
            );
            report.find(place, None, cause.symptom(), "See its log for the exception");
        }
    }
}

fn epoch_changed(context: &RuleContext, report: &mut Reporter) {
    let waiting = waiting(context).map(|(_, waiting)| waiting);
    let before = waiting.and_then(|waiting| {
        context
            .broker?
            .accepted
            .filter(|accepted| accepted.incarnation == waiting.incarnation)
    });
    let found = context.message.find(EPOCH);
    if let (Some(before), Some(found), Some((NONE, _)), Some((_, id))) = (before, found, context.error, context.subject)
    {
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
