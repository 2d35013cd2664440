//! Rules for BrokerRegistration responses, which explain why a registration was refused.
//!
//! The response contains only an error code. The possible reasons come from Kafka's `ControllerApis`, `QuorumController` and
//! `ClusterControlManager`. Which one applies follows from the request, from earlier responses of the controller, and from
//! other brokers.

use std::fmt;

use super::features::unsupported_level;
use super::twins::{self, SameId};
use crate::bytes::pdu::PduId;
use crate::bytes::rule::Group::{Response, Sequence};
use crate::bytes::rule::Severity::{Error, Note, Warn};
use crate::bytes::rule::{Rule, Until};
use crate::findings::case::{Case, Check, Facts, Report};
use crate::findings::wording::{KafkaError, KafkaUuid, Timeout, Words, words};
use crate::schema::messages::BROKER_REGISTRATION_RESPONSE as RESPONSE;
use crate::schema::values;
use crate::state::State;
use crate::state::broker::{Broker, Origin, PendingRegistration, Suspicion, Suspicions};
use crate::state::quorum::Leader;
use crate::state::text::Text;

const THROTTLE_TIME: u16 = RESPONSE.ord("ThrottleTimeMs");
const EPOCH: u16 = RESPONSE.ord("BrokerEpoch");

const UNKNOWN_SERVER_ERROR: i64 = values::code("UNKNOWN_SERVER_ERROR");
const NONE: i64 = values::code("NONE");
const REQUEST_TIMED_OUT: i64 = values::code("REQUEST_TIMED_OUT");
const CLUSTER_AUTHORIZATION_FAILED: i64 = values::code("CLUSTER_AUTHORIZATION_FAILED");
const UNSUPPORTED_VERSION: i64 = values::code("UNSUPPORTED_VERSION");
const NOT_CONTROLLER: i64 = values::code("NOT_CONTROLLER");
const DUPLICATE_BROKER_REGISTRATION: i64 = values::code("DUPLICATE_BROKER_REGISTRATION");
const BROKER_ID_NOT_REGISTERED: i64 = values::code("BROKER_ID_NOT_REGISTERED");
const INCONSISTENT_CLUSTER_ID: i64 = values::code("INCONSISTENT_CLUSTER_ID");
const INVALID_REGISTRATION: i64 = values::code("INVALID_REGISTRATION");

/// Rules for refusals.
pub const REFUSALS: &[Check] = &[
    Check::new(
        Rule::new("timed_out", Warn, Response, "Controller did not process the registration in time"),
        timed_out,
    )
    .of_error(REQUEST_TIMED_OUT),
    Check::new(Rule::new("not_authorized", Error, Response, "Broker is not authorized to register"), not_authorized)
        .of_error(CLUSTER_AUTHORIZATION_FAILED),
    Check::new(
        Rule::new("unsupported_feature", Error, Response, "Broker does not support a finalized feature level"),
        unsupported,
    )
    .of_error(UNSUPPORTED_VERSION),
    Check::new(
        Rule::new("not_controller", Note, Response, "Registration with a node that is not the active controller")
            .until(Until::Decided),
        not_controller,
    )
    .of_error(NOT_CONTROLLER),
    Check::new(
        Rule::new("duplicate_registration", Error, Response, "Broker id is in use by another process"),
        duplicate,
    )
    .of_error(DUPLICATE_BROKER_REGISTRATION),
    Check::new(
        Rule::new("session_lingers", Note, Response, "Session of a broker that has shut down is not over yet"),
        session_lingers,
    )
    .of_error(DUPLICATE_BROKER_REGISTRATION),
    Check::new(
        Rule::new("id_not_registered", Error, Response, "Controller does not accept this kind of broker"),
        migration,
    )
    .of_error(BROKER_ID_NOT_REGISTERED),
    Check::new(Rule::new("wrong_cluster", Error, Response, "Controller belongs to another cluster"), other_cluster)
        .of_error(INCONSISTENT_CLUSTER_ID),
    Check::new(
        Rule::new("invalid_registration", Error, Response, "Registration is invalid, likely its log directories"),
        invalid,
    )
    .of_error(INVALID_REGISTRATION),
    Check::new(
        Rule::new("controller_failed", Error, Response, "Controller failed while processing the registration"),
        failed,
    )
    .of_error(UNKNOWN_SERVER_ERROR),
    Check::new(Rule::new("refused", Error, Response, "Registration was refused").repeats_error(), otherwise_refused)
        .of_other_errors(),
];

/// Rules for all responses.
pub const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("epoch_changed", Warn, Sequence, "Broker epoch of a running process has changed"),
        epoch_changed,
    ),
    Check::new(Rule::new("throttled", Note, Response, "Request was throttled by a quota"), throttled),
];

/// Whether the registration was refused.
pub fn is_refused(facts: &Facts, _: &State) -> bool {
    facts.error.is_some_and(|(code, _)| code != NONE)
}

/// The registration that is answered: the request, and what it asked for.
fn waiting<'a>(case: &Case<'a>) -> Option<(PduId, &'a PendingRegistration)> {
    let request = case.request?;
    Some((request, case.state.waiting(request)?))
}

/// The session timeout of the cluster, as far as it is known.
fn timeout(case: &Case) -> Timeout {
    Timeout(case.subject.map_or(0, |(cluster, _)| case.state.named_timeout(cluster)))
}

/// The broker whose registration is answered.
pub fn subject(facts: &Facts, state: &State) -> Option<(Text, i32)> {
    state.waiting(facts.request?).map(|waiting| (waiting.cluster, waiting.broker))
}

fn timed_out(case: &Case, report: &mut Report) {
    let server = case.server_address();
    report.find(
        case.place_of_error(),
        None,
        words!(
            "Controller {server} did not process the registration in time: is it overloaded or shutting down?",
            server
        ),
        "The broker will retry",
    );
}

fn otherwise_refused(case: &Case, report: &mut Report) {
    let Some((code, place)) = case.error else { return };
    let cause = format!("The registration was refused with {}", KafkaError(code));
    report.find(place, None, cause, "Apache Kafka's controllers never answer a registration with that error");
}

fn throttled(case: &Case, report: &mut Report) {
    let found = case.message.find(THROTTLE_TIME);
    if let Some((found, 1..)) = found.and_then(|found| Some((found, found.int()?))) {
        report.find(found.place(), None, "A quota throttled the request", "The response says for how long");
    }
}

fn unsupported(case: &Case, report: &mut Report) {
    let place = case.place_of_error();
    for (request, suspicion) in
        waiting(case).iter().flat_map(|(id, asked)| asked.suspicions.iter().map(|what| (*id, what)))
    {
        match *suspicion {
            Suspicion::Inverted { feature, range: (min, max) } => {
                let feature = case.name(feature);
                let cause = format!("{feature} {min}-{max} of the broker has its minimum above its maximum");
                return report.find(place, Some(request), cause, "");
            }
            Suspicion::Level { unsupported, seen } => {
                return report.find(place, Some(seen), unsupported_level(case, unsupported), "Upgrade this broker");
            }
            _ => {}
        }
    }
    let named = case.state.session(case.connection).and_then(|session| session.finalized.as_ref());
    match named {
        Some((seen, _)) => report.find(
            place,
            Some(*seen),
            "A feature level was likely finalized after the broker had connected",
            "Run kafka-features.sh describe: the broker supports all levels in the ApiVersions response",
        ),
        None => report.find(
            place,
            None,
            "A finalized feature level is likely outside the broker's range",
            "Run kafka-features.sh describe: no ApiVersions response that names the level was captured on this connection",
        ),
    }
}

fn not_authorized(case: &Case, report: &mut Report) {
    let place = case.place_of_error();
    match case.user(case.state) {
        Some(user) => report.find(
            place,
            None,
            words!("SASL user {user} lacks ClusterAction on the cluster", user = case.name(user)),
            "Check the controller's ACLs and super.users",
        ),
        None => report.find(
            place,
            None,
            "The broker lacks ClusterAction on the cluster",
            "Check the controller's ACLs and super.users, and the broker's SASL or TLS identity",
        ),
    }
}

/// The server is not the active controller. Heartbeats have the same error.
pub fn not_controller(case: &Case, report: &mut Report) {
    let (place, server) = (case.place_of_error(), case.server_address());
    let cluster = case.subject.map(|(cluster, _)| cluster);
    if let Some((nodes, first)) = cluster.and_then(|cluster| case.state.nobody_leads(cluster, case.server)) {
        let cause =
            format!("There is likely no active controller: all {nodes} controllers seen here answered NOT_CONTROLLER");
        return report.find(place, Some(first), cause, "Check the quorum");
    }
    let cause = format!("{server} is not the active controller");
    match cluster.and_then(|cluster| case.state.last_leader(cluster)) {
        Some(Leader { node, seen, .. }) => {
            report.find(place, Some(seen), cause, words!("The last leader seen here was node {node}", node));
        }
        None => report.find(place, None, cause, "The broker will try another one"),
    }
}

/// The response that allowed the registered process to shut down, if it has.
fn allowed_shutdown(case: &Case) -> Option<PduId> {
    case.broker?.shut_down()
}

/// The process that is registered with the broker id, or else the last one that tried: where it came from, and the message that
/// says so.
fn holder(case: &Case, waiting: &PendingRegistration) -> Option<(Origin, PduId)> {
    let accepted = case.broker.and_then(|broker| broker.accepted);
    // The refused broker may have read in the metadata log who has its id.
    let logged = || case.state.log(waiting.cluster)?.brokers.get(&waiting.broker);
    let logged = || logged().filter(|logged| logged.incarnation != waiting.incarnation && !logged.fenced);
    let earlier = || case.broker?.earlier.filter(|earlier| earlier.incarnation != waiting.incarnation);
    match accepted {
        Some(accepted) if accepted.incarnation != waiting.incarnation => Some((accepted.origin, accepted.request)),
        Some(_) => None,
        None => logged()
            .map(|logged| logged.registered)
            .or_else(|| earlier().map(|earlier| (earlier.origin, earlier.request))),
    }
}

/// What to do if it is unknown who has a `node.id`.
#[derive(Hash)]
struct TakenId(Timeout);

impl fmt::Display for TakenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let timeout = self.0;
        write!(
            f,
            "Change it if another broker has it; after a restart, wait until the old session times out ({timeout})"
        )
    }
}

fn duplicate(case: &Case, report: &mut Report) {
    let (place, timeout) = (case.place_of_error(), timeout(case));
    if allowed_shutdown(case).is_some() {
        return;
    }
    let taken = TakenId(timeout);
    let Some((_, waiting)) = waiting(case) else {
        return report.find(place, None, "This node.id is taken", taken);
    };
    let (id, here, holder) = (waiting.broker, waiting.origin, holder(case, waiting));
    let rival = case.broker.and_then(Broker::rival_heartbeat).filter(|_| holder.is_some()).map(|beat| beat.request);
    let node = case.state.quorums.node(waiting.cluster, waiting.broker);
    // Both processes send heartbeats, or both read the metadata log.
    if let Some(proof) = rival.or_else(|| node?.turns.proof_of_two_processes()) {
        let twins = holder.map_or(SameId::unnamed(id), |(other, _)| SameId::of(case, id, here, other));
        return report.find(place, Some(proof), twins, "");
    }
    // After a restart, a broker may have another address, but its listener stays the same.
    let Some((other, seen)) = holder.filter(|(other, _)| other.listener.is_known() && here.listener.is_known()) else {
        return report.find(place, None, words!("node.id {id} is taken", id), taken);
    };
    match twins::pair(case, [here.listener, other.listener]) {
        Some([one, other]) => report.find(
            place,
            Some(seen),
            words!("Two brokers likely have node.id {id}, change one: {one} and {other}", id, one, other),
            words!("If one broker has moved, it is accepted when its old session times out ({timeout})", timeout),
        ),
        None => report.find(
            place,
            Some(seen),
            words!("Broker {id} has likely restarted: wait until its old session times out ({timeout})", id, timeout),
            "If it is still refused then, look for a second broker with this node.id",
        ),
    }
}

fn session_lingers(case: &Case, report: &mut Report) {
    let Some((answer, (_, waiting))) = allowed_shutdown(case).zip(waiting(case)) else { return };
    let (id, timeout) = (waiting.broker, timeout(case));
    report.find(
        case.place_of_error(),
        Some(answer),
        words!("Broker {id} must wait until its old session times out ({timeout})", id, timeout),
        "It has shut down and restarted, and tries again",
    );
}

fn migration(case: &Case, report: &mut Report) {
    let migrating = waiting(case).filter(|(_, waiting)| waiting.suspicions.contains(&Suspicion::Migrating));
    let cause = match migrating {
        Some(_) => "The broker is migrating from ZooKeeper, but the controller is not in migration",
        None => {
            "The controller likely accepts only ZooKeeper brokers now, as before and during a migration (Kafka 3.4 to 3.9)"
        }
    };
    report.find(case.place_of_error(), migrating.map(|(request, _)| request), cause, "");
}

fn other_cluster(case: &Case, report: &mut Report) {
    let (place, server) = (case.place_of_error(), case.server_address());
    let compare = "Compare cluster.id in meta.properties on both";
    let Some((_, &PendingRegistration { cluster: meant, .. })) = waiting(case) else {
        let cause = format!("Controller {server} belongs to another cluster than the broker");
        return report.find(place, None, cause, compare);
    };
    let Some((cluster, broker, request)) = case.state.newest() else {
        let cause = format!("Controller {server} does not belong to cluster {}", case.name(meant));
        return report.find(place, None, cause, compare);
    };
    let named = case.name(cluster);
    if cluster != meant {
        let cause = format!("Controller {server} belongs to another cluster, likely {named}");
        return report.find(place, Some(request), cause, compare);
    }
    let cause = format!("Controller {server} does not belong to cluster {named}");
    let remedy = format!("Was its storage reformatted? Broker {broker} was accepted with that id");
    report.find(place, Some(request), cause, remedy);
}

fn invalid(case: &Case, report: &mut Report) {
    let place = case.place_of_error();
    let mut find = |evidence, cause: Words, remedy: &str| report.find(place, evidence, cause, remedy);
    let incomplete = "A log directory is missing, reserved, listed twice or registered by another broker";
    let Some((request, waiting)) = waiting(case) else {
        return find(None, words!("{incomplete}", incomplete), "The request was not captured in full");
    };
    // The suspicions are in the order of the controller's checks, except that it checks features after directories. Requests up to
    // v1 cannot contain log directories.
    let names_none = waiting.is_whole && waiting.directories.is_empty();
    let may_explain = |what: &&Suspicion| {
        !matches!(what, Suspicion::Level { .. } | Suspicion::Inverted { .. } | Suspicion::UnknownProtocol { .. })
    };
    let suspicions = waiting.suspicions.iter().filter(may_explain);
    let first = suspicions.min_by_key(|what| matches!(what, Suspicion::NoMetadataVersion)).copied();
    let copied = "Was it copied with its meta.properties?";
    match first.filter(|_| !names_none).or(names_none.then_some(Suspicion::NoDirectory)) {
        Some(Suspicion::NoDirectory) => find(
            Some(request),
            words!("The broker has no log directories"),
            "Is it older than 3.7, or have all its directories failed? metadata.version 3.7-IV2 and later requires them",
        ),
        Some(Suspicion::ReservedDirectory { id }) => find(
            Some(request),
            words!("Directory id {id} is reserved", id = KafkaUuid(id)),
            "Check directory.id in meta.properties",
        ),
        Some(Suspicion::DuplicateDirectory { id }) => {
            find(Some(request), words!("Log directory {id} is listed twice", id = KafkaUuid(id)), copied);
        }
        Some(Suspicion::ForeignDirectory { id, owner, seen }) => {
            find(Some(seen), words!("Log directory {id} belongs to broker {owner}", owner, id = KafkaUuid(id)), copied);
        }
        Some(Suspicion::NoMetadataVersion) => find(
            Some(request),
            words!("metadata.version is missing in the request, which Kafka 4.x refuses"),
            "Is this a broker of 3.2 or older?",
        ),
        Some(Suspicion::Migrating) => find(
            Some(request),
            words!(
                "The migrating broker likely lacks a listener with the controller's inter.broker.listener.name (Kafka 3.4 to 3.9)"
            ),
            "",
        ),
        _ if waiting.is_whole => find(
            None,
            words!("A log directory is likely registered by another broker, since before the capture"),
            "The controller's log names it",
        ),
        _ => find(None, words!("{incomplete}", incomplete), "The request was not captured in full"),
    }
}

fn failed(case: &Case, report: &mut Report) {
    let protocol = waiting(case).and_then(|(request, waiting)| {
        waiting.suspicions.iter().find_map(|suspicion| match *suspicion {
            Suspicion::UnknownProtocol { id } => Some((request, id)),
            _ => None,
        })
    });
    let (place, server) = (case.place_of_error(), case.server_address());
    match protocol {
        Some((request, id)) => {
            let cause = format!("Security protocol {id} does not exist, which makes the controller fail and resign");
            report.find(place, Some(request), cause, "");
        }
        None => {
            let cause = format!("Controller {server} failed while processing the registration");
            report.find(place, None, cause, "See its log for the exception");
        }
    }
}

fn epoch_changed(case: &Case, report: &mut Report) {
    let waiting = case.request.and_then(|request| case.state.waiting(request));
    let before = waiting
        .and_then(|waiting| case.broker?.accepted.filter(|accepted| accepted.incarnation == waiting.incarnation));
    let found = case.message.find(EPOCH);
    if let (Some(before), Some(found), Some((NONE, _)), Some((_, id))) = (before, found, case.error, case.subject) {
        if found.int() != Some(before.epoch) {
            report.find(
                found.place(),
                Some(before.response),
                words!(
                    "Broker {id} has a new epoch without a restart: heartbeats with the old one will be refused with \
                     STALE_BROKER_EPOCH (77), see KAFKA-16952",
                    id
                ),
                "",
            );
        }
    }
}

/// Records the result of the registration.
pub fn learn(case: &Facts, state: &mut State, _: &Suspicions) {
    if let Some(request) = case.request {
        let error = case.error.map(|(code, _)| code);
        if let Some((cluster, _)) = subject(case, state) {
            state.controller_answered(cluster, case.server, case.id, error != Some(NOT_CONTROLLER));
        }
        learn_timeout(case, request, error, state);
        let epoch = case.message.int(EPOCH).filter(|_| error == Some(NONE));
        state.answer(request, case.id, error, epoch);
    }
}

/// Learns the session timeout: another process is refused until the session of the previous one has timed out.
fn learn_timeout(case: &Facts, request: PduId, error: Option<i64>, state: &mut State) {
    let Some(waiting) = state.waiting(request) else { return };
    let (cluster, now_ns) = (waiting.cluster, case.sighting.time_ns);
    let Some(broker) = state.broker(cluster, waiting.broker) else { return };
    let is_other = broker.accepted.is_some_and(|accepted| accepted.incarnation != waiting.incarnation);
    let Some(pulse) = broker.heartbeat.map(|heartbeat| heartbeat.pulse).filter(|_| is_other) else { return };
    let asked_ns = broker.last.filter(|last| last.request == request).map_or(now_ns, |last| last.time_ns);
    let Some(lived) = pulse.silent_ns(asked_ns) else { return };
    let ended = now_ns - pulse.last.time_ns;
    match error {
        Some(DUPLICATE_BROKER_REGISTRATION) => state.change_timeout(cluster, |timeout| timeout.survived_silence(lived)),
        Some(NONE) => state.change_timeout(cluster, |timeout| timeout.ends_within(ended)),
        _ => {}
    }
}
