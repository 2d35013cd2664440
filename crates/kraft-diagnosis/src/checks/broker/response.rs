//! Checks for BrokerRegistration responses, which explain why a registration was rejected.
//!
//! The response contains only an error code. The possible reasons come from Kafka's `ControllerApis`, `QuorumController` and
//! `ClusterControlManager`. Which one applies follows from the request, from earlier responses of the controller, and from
//! other brokers.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::error_codes;
use kraft_protocol::schema::messages::BROKER_HEARTBEAT_REQUEST;
use kraft_protocol::util::{Endpoint, PduId, TimeDelta};
use kraft_protocol::views::BrokerRegistrationResponse;
use kraft_state::facts::quorum::UNKNOWN_SERVER_ERROR;
use kraft_state::facts::{ClusterName, Registration, RegistrationOrigin, RequestInfo};
use kraft_state::thresholds::{MIN_OUTAGE_TIME, RESPONSE_TIMEOUT};
use kraft_state::{Broker, BrokerStatus, DEFAULT_SESSION_TIMEOUT, Senders, State};

use super::duplicates::for_duplicates;
use super::features::{inverted_ranges, lacks_metadata_version, unsupported_levels};
use super::heartbeat::EPOCH_UNKNOWN;
use super::listeners::unknown_protocol;
use super::request::{COPIED, WITH_LOG_DIRS, duplicate_directory, foreign_directory, place, reserved_directory};
use crate::checks::context::Context;
use crate::checks::controller;
use crate::checks::quorum::lag::DUPLICATE_NODE_ID;
use crate::checks::twins::{self, same_id};
use crate::{
    Argument, Circumstance, Citation, Component, Detail, Extent, Failure, FailureSink, Finalizer, Finding, JoinStep,
    LIKELY, Persistence, Recorder, Sentence, node_id, rules, say, seconds,
};

rules! {
    /// Fires when a broker's BrokerRegistration requests get no response, NOT_CONTROLLER or REQUEST_TIMED_OUT, for a
    /// sustained period or without an acceptance by the end of the capture. If the broker has stopped retrying, a
    /// controller outside the capture may have accepted it.
    problem CANNOT_REGISTER = "cannot_register", "Broker tries to register but is not accepted", state, stuck_at(JoinStep::Registering);
    /// Fires when a controller rejects a BrokerRegistration request with UNSUPPORTED_VERSION. The feature is named only
    /// if the capture shows an inverted version range, or a finalized level that the request does not cover.
    cause UNSUPPORTED_FEATURE = "unsupported_feature", Error, Response,
        "Broker does not support a finalized feature level";
    /// Fires when a controller rejects a BrokerRegistration request with DUPLICATE_BROKER_REGISTRATION, unless the
    /// capture shows both the registration and the completed controlled shutdown of the previous process. A broker that
    /// restarts after a crash gets this error until its old session expires.
    cause DUPLICATE_REGISTRATION = "duplicate_registration", Error, Response, "Broker id has an unexpired session of another process",
        restated_by(&[&DUPLICATE_NODE_ID]);
    event SESSION_NOT_EXPIRED = "session_not_expired", Note, Response,
        "Stopped broker's session has not expired yet";
    /// Fires when a controller rejects a BrokerRegistration request with BROKER_ID_NOT_REGISTERED, whether or not the
    /// request marks its sender as a migrating ZooKeeper broker.
    cause ID_NOT_REGISTERED = "id_not_registered", Error, Response, "Controller does not accept this kind of broker";
    /// Fires when a controller rejects a BrokerRegistration request with INVALID_REGISTRATION. The response gives no
    /// reason, so the reason is inferred from the request and from other brokers' registrations.
    cause REGISTRATION_INVALID = "invalid_registration", Error, Response,
        "Registration is invalid, likely its log directories";
    /// Fires when a controller responds to a BrokerRegistration request with UNKNOWN_SERVER_ERROR. A reason is named
    /// only if the request has a listener with an unknown security protocol.
    cause CONTROLLER_FAILED = "controller_failed", Error, Response,
        "Controller failed while processing the registration";
    /// Fires when a successful BrokerRegistration response gives a different broker epoch to a process that was already
    /// accepted with the same incarnation id. It is harmless if the broker has retried its registration and goes on
    /// with the last epoch.
    problem EPOCH_CHANGED = "epoch_changed", Warn, Sequence, "Broker epoch of a running process has changed", can_end;
    /// Fires when a BrokerRegistration response has a throttle time greater than zero. The registration may have
    /// succeeded all the same.
    note THROTTLED = "registration_throttled", Note, Response, "Request was throttled by a quota";
}

/// The detail of the episodes that a successful heartbeat ends.
const HEARTBEATS: Detail = Detail::Api(BROKER_HEARTBEAT_REQUEST.key);

const NONE: i64 = error_codes::code("NONE");
pub(in crate::checks) const NOT_CONTROLLER: i64 = error_codes::code("NOT_CONTROLLER");
const UNSUPPORTED_VERSION: i64 = error_codes::code("UNSUPPORTED_VERSION");
const DUPLICATE_BROKER_REGISTRATION: i64 = error_codes::code("DUPLICATE_BROKER_REGISTRATION");
const BROKER_ID_NOT_REGISTERED: i64 = error_codes::code("BROKER_ID_NOT_REGISTERED");
const INVALID_REGISTRATION: i64 = error_codes::code("INVALID_REGISTRATION");

/// Checks a BrokerRegistration response.
pub(super) fn on_response(context: &Context, response: BrokerRegistrationResponse, out: &mut Recorder) {
    controller::on_response(context, cause, out);
    epoch_changed(context, response, out);
    throttled(response, out);
    // Other errors have their own episodes.
    if let (Some((cluster, id)), Some(NOT_CONTROLLER)) = (context.subject, context.facts.error_code()) {
        check_registered(cluster, id, context.state, out);
    }
}

/// The reason why a registration is rejected.
fn cause(context: &Context) -> Option<Finding> {
    match context.facts.error_code()? {
        UNSUPPORTED_VERSION => Some(unsupported(context)),
        DUPLICATE_BROKER_REGISTRATION => session_lingers(context).or_else(|| Some(duplicate(context))),
        BROKER_ID_NOT_REGISTERED => Some(migration(context)),
        INVALID_REGISTRATION => Some(invalid(context)),
        UNKNOWN_SERVER_ERROR => Some(failed(context)),
        _ => None,
    }
}

/// Adds the brokers that are still registering, and judges each change of an epoch by the heartbeats after it.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    for (node, _) in state.cluster.brokers.all.iter().rev() {
        check_registered(state.cluster_name(node.cluster), node.id, state, out);
    }
    // A broker that has retried its registration gets an epoch for each request, and normally goes on with the last one.
    out.qualify(&[&EPOCH_CHANGED], Circumstance::Inconclusive, |episode, engine| {
        let mut causes = engine.open_causes(episode.component, HEARTBEATS);
        !causes.any(|cause| *cause.finding.rule == EPOCH_UNKNOWN)
    });
}

fn check_registered(cluster: ClusterName, id: i32, state: &State, out: &mut impl FailureSink) {
    if let Some(failure) = not_registered(cluster, id, state) {
        out.stall(Component::Broker(state.node_in(cluster, id)), failure);
    }
}

/// The failure of a broker that has requested its registration, and has been neither accepted nor rejected.
fn not_registered(cluster: ClusterName, id: i32, state: &State) -> Option<Failure> {
    if !state.cluster.brokers.is_registering(state.node_in(cluster, id)) {
        return None;
    }
    let broker = state.broker(cluster, id)?;
    let attempt = broker.last_attempt?;
    let mut failure = Failure::new(&CANNOT_REGISTER, state.capture.pdus.pdu_ref(attempt.request)?)
        .since(state.capture.pdus.pdu_ref(attempt.first)?)
        .lasting(Persistence::Final);
    failure.attempts = u32::from(attempt.retries) + 1;
    if let Some(idle) = time_without_retry(cluster, id, state) {
        failure.attributes.error = attempt.error;
        let text = say!(
            "Broker {id} is not registered: its request got {response}, and it then fetched the metadata log for {seconds} s \
             without sending the leader another one",
            id = node_id(id),
            response = attempt.error.map_or(Argument::Term("no response"), Argument::Error),
            seconds = seconds(idle)
        );
        let remedy = "See its log, and restart it. It exits by itself after initial.broker.registration.timeout.ms";
        return Some(failure.saying(text, remedy));
    }
    if state.retrying_since(cluster, id).is_none() {
        let text = say!(
            "The capture does not show that broker {id} was accepted",
            id = node_id(id)
        );
        let remedy = "Capture for longer, or on the broker's host";
        return Some(failure.saying(text, remedy).given(Circumstance::Inconclusive));
    }
    let Some(error) = broker.registration_error.map(Argument::Error) else {
        let text = say!(
            "Broker {id} cannot register: it has tried {often}, and got no response",
            id = node_id(id),
            often = Extent::HowOften
        );
        let remedy = "See the controller log";
        return Some(failure.saying(text, remedy));
    };
    failure.attributes.error = broker.registration_error;
    let text = say!(
        "Broker {id} cannot register: it has tried {often}, and the last error was {error}",
        id = node_id(id),
        often = Extent::HowOften,
        error
    );
    let remedy = "Check that the quorum has a leader, and that the broker knows all controllers";
    Some(failure.saying(text, remedy))
}

/// The time for which a broker has fetched the metadata log since its last attempt to register. Returns `None` unless
/// a retry is overdue, or if the broker may have been accepted.
///
/// Only the leader serves the log. So these fetches prove that the broker is alive, and that the capture has its traffic
/// with the one controller that can accept it.
fn time_without_retry(cluster: ClusterName, id: i32, state: &State) -> Option<TimeDelta> {
    let broker = state.broker(cluster, id)?;
    let attempt = broker.last_attempt?;
    let is_in_log = broker
        .logged
        .is_some_and(|logged| logged.incarnation == attempt.incarnation);
    let has_heartbeat = broker
        .heartbeat
        .is_some_and(|heartbeat| heartbeat.request > attempt.request);
    let attempted_at = state.capture.pdus.frame_ref(attempt.request)?;
    let nodes = Senders::Nodes(state.cluster_key(cluster));
    if is_in_log || has_heartbeat || !state.would_show(nodes, attempted_at) {
        return None;
    }

    let served = state.cluster.quorums.node(cluster, id)?.served?;
    let idle = served.last.time - served.first.time.max(attempt.time);
    let limit = if attempt.error.is_some() {
        MIN_OUTAGE_TIME
    } else {
        RESPONSE_TIMEOUT
    };
    if idle >= limit { Some(idle) } else { None }
}

/// The request that this response belongs to, and the registration in it.
fn waiting<'a>(context: &Context<'a>) -> Option<(PduId, &'a Registration)> {
    if let RequestInfo::Registration(asked) = context.facts.request_info {
        Some((context.facts.request?, asked))
    } else {
        None
    }
}

/// The session timeout of the cluster, as far as it is known.
pub(super) fn timeout(context: &Context) -> Sentence {
    match context
        .subject
        .map(|(cluster, _)| context.state.session_timeout_of(cluster))
    {
        None | Some(DEFAULT_SESSION_TIMEOUT | TimeDelta::MAX) => {
            say!("default {timeout}", timeout = DEFAULT_SESSION_TIMEOUT)
        }
        // The timeout is measured from the traffic, so round it to 100 ms.
        Some(TimeDelta(nanos)) => {
            say!(
                "{timeout}",
                timeout = TimeDelta::from_millis((nanos / 1_000_000 + 50) / 100 * 100)
            )
        }
    }
}

fn throttled(response: BrokerRegistrationResponse, out: &mut Recorder) {
    if response.throttle_time_ms() > Some(0) {
        let cause = "A quota throttled the request";
        let remedy = "The response has the throttle time";
        out.report(THROTTLED.at(place(response.throttle_time_ms_field()), cause, remedy));
    }
}

fn unsupported(context: &Context) -> Finding {
    let place = context.facts.error_range();
    if let Some((request, registration)) = waiting(context) {
        if let Some((_, cause)) = inverted_ranges(registration).next() {
            return UNSUPPORTED_FEATURE.at(place, cause, "").citing(request);
        }
        if let Some(level) = unsupported_levels(registration, context).into_iter().next() {
            return UNSUPPORTED_FEATURE
                .at(place, level.cause, level.remedy)
                .citing(level.evidence);
        }
    }
    let seen = context.session.finalized_features.as_ref().map(|(seen, _)| *seen);
    let (cause, remedy) = match seen {
        Some(_) => (
            say!(
                "A feature level was {LIKELY}finalized after the broker had connected",
                LIKELY
            ),
            "Run kafka-features.sh describe: the broker supports all levels in the ApiVersions response",
        ),
        None => (
            say!(
                "A finalized feature level is {LIKELY}outside the broker's range",
                LIKELY
            ),
            "Run kafka-features.sh describe: no ApiVersions response that names the level was captured on this connection",
        ),
    };
    UNSUPPORTED_FEATURE.at(place, cause.likely(), remedy).citing(seen)
}

/// The process that is registered with the broker id, or else the last one that tried: where it came from, and the message that
/// says so.
fn holder(context: &Context, waiting: &Registration) -> Option<(RegistrationOrigin, PduId)> {
    let broker = context.broker?;
    if let Some(accepted) = broker.accepted {
        return (accepted.incarnation != waiting.incarnation).then_some((accepted.origin, accepted.request));
    }
    // The metadata log, which the rejected broker fetches, may show which process has its id.
    let is_unfenced = matches!(broker.status, BrokerStatus::Running | BrokerStatus::ShuttingDown);
    if let Some(logged) = broker
        .logged
        .filter(|logged| is_unfenced && logged.incarnation != waiting.incarnation)
    {
        let origin = RegistrationOrigin {
            listener: logged.listener,
            sender: Endpoint::UNKNOWN,
        };
        return Some((origin, logged.pdu));
    }
    let earlier = broker.previous_incarnation?;
    (earlier.incarnation != waiting.incarnation).then_some((earlier.origin, earlier.request))
}

fn duplicate(context: &Context) -> Finding {
    let place = context.facts.error_range();
    let timeout = timeout(context);

    let taken = say!(
        "After a restart or a move, wait until the old session times out ({timeout}). If the broker is still \
         rejected then, two are running. {change_one}",
        timeout,
        change_one = twins::CHANGE_ONE
    );
    let Some((_, waiting)) = waiting(context) else {
        let cause = say!("This node.id is taken").symptom();
        return DUPLICATE_REGISTRATION.at(place, cause, taken);
    };
    let id = waiting.broker;
    let here = waiting.origin;
    let holder = holder(context, waiting);
    let heartbeat = holder.and(context.broker).and_then(Broker::heartbeat_despite_duplicate);
    let rival = heartbeat.map(|heartbeat| heartbeat.request);
    let node = context.state.cluster.quorums.node(waiting.cluster(), waiting.broker);
    // Both processes send heartbeats, or both read the metadata log.
    if let Some(proof) = rival.or_else(|| node?.fetches.proof_of_two_processes()) {
        let twins = same_id(id, holder.and_then(|(other, _)| twins::locate(here, other)));
        let reason = say!("The first broker with node.id {id} is still running", id = node_id(id));
        let pdus = &context.state.capture.pdus;
        let exchange = [rival, rival.and_then(|request| pdus.counterpart_id(request))];
        let heartbeat = exchange.into_iter().filter_map(|pdu| pdus.pdu_ref(pdu?));
        return DUPLICATE_REGISTRATION
            .at(place, twins, twins::CHANGE_ONE)
            .citing(proof)
            .shown_by(Citation::of_all(heartbeat, reason));
    }
    // After a restart, a broker may have another address, but its listener usually stays the same.
    let Some((other, seen)) = holder.filter(|(other, _)| other.listener.is_known() && here.listener.is_known()) else {
        let cause = say!("node.id {id} is taken", id = node_id(id)).symptom();
        return DUPLICATE_REGISTRATION.at(place, cause, taken);
    };
    let has_exited = context.broker.is_some_and(|broker| broker.disconnected.is_some());
    let cause = match twins::pair([here.listener, other.listener]) {
        Some([one, other]) if !has_exited => say!(
            "Two brokers {LIKELY}have node.id {id}: {one} and {other}",
            LIKELY,
            id = node_id(id),
            one,
            other
        ),
        _ => say!("Broker {id} has {LIKELY}restarted", LIKELY, id = node_id(id)),
    };
    DUPLICATE_REGISTRATION.at(place, cause.likely(), taken).citing(seen)
}

fn session_lingers(context: &Context) -> Option<Finding> {
    let (_, waiting) = waiting(context)?;
    let answer = context.state.completed_shutdown(waiting.cluster(), waiting.broker)?;
    let id = waiting.broker;
    let timeout = timeout(context);
    let cause = say!(
        "Broker {id} must wait until its old session times out ({timeout})",
        id = node_id(id),
        timeout
    );
    let remedy = "It has restarted after a shutdown, and will retry";
    Some(
        SESSION_NOT_EXPIRED
            .at(context.facts.error_range(), cause, remedy)
            .citing(answer),
    )
}

fn migration(context: &Context) -> Finding {
    let migrating = waiting(context)
        .filter(|(_, registration)| registration.is_migrating)
        .map(|(request, _)| request);
    let cause = match migrating {
        Some(_) => say!("The broker is migrating from ZooKeeper, but the controller is not in migration"),
        None => say!(
            "The controller {LIKELY}accepts only ZooKeeper brokers now, as before and during a migration (Kafka 3.4 to 3.9)", LIKELY
        )
        .likely(),
    };
    let remedy = match migrating {
        Some(_) => {
            "Check zookeeper.metadata.migration.enable=true and zookeeper.connect on the controllers (Kafka 3.4 to \
             3.9). They need both from their very first start. If they have run without them, set up a new quorum \
             for the migration, and keep the directories of this one"
        }
        None => {
            "Check zookeeper.metadata.migration.enable on the controller. During a migration, start KRaft brokers \
             only after the controller has copied the metadata from ZooKeeper"
        }
    };
    ID_NOT_REGISTERED
        .at(context.facts.error_range(), cause, remedy)
        .citing(migrating)
}

/// The first log directory of a `request` that a controller rejects: the evidence, the cause and the remedy.
fn invalid_directory(
    request: PduId,
    registration: &Registration,
    context: &Context,
) -> Option<(PduId, Sentence, &'static str)> {
    let directories = registration.directories.iter().copied();
    if let Some(cause) = directories.clone().find_map(reserved_directory) {
        return Some((request, cause, "Check directory.id in meta.properties"));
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
fn invalid(context: &Context) -> Finding {
    let facts = context.facts;
    let find = |evidence, cause: Sentence, remedy: &'static str| {
        REGISTRATION_INVALID
            .at(facts.error_range(), cause, remedy)
            .citing(evidence)
    };
    let of_directory =
        waiting(context).and_then(|(request, registration)| invalid_directory(request, registration, context));
    if let Some((evidence, cause, remedy)) = of_directory {
        return find(Some(evidence), cause, remedy);
    }
    let Some((request, registration)) = waiting(context).filter(|(_, registration)| registration.is_complete) else {
        let cause = say!("A log directory is missing, reserved, listed twice or registered by another broker");
        return find(None, cause.symptom(), "The request was not read in full");
    };

    if facts.version < WITH_LOG_DIRS && !registration.is_migrating {
        let cause = say!(
            "The broker is {LIKELY}too old: metadata.version 3.7-IV2 and later requires log directories, which registration v{version} cannot list",
            LIKELY,
            version = facts.version
        );
        find(Some(request), cause.likely(), "Upgrade this broker")
    } else if facts.version >= WITH_LOG_DIRS && registration.directories.is_empty() {
        find(
            Some(request),
            say!("The registration lists no log directories"),
            "Check the broker's log for failed directories",
        )
    } else if registration.is_migrating {
        let cause = say!(
            "The migrating broker {LIKELY}lacks a listener with the controller's inter.broker.listener.name (Kafka 3.4 to 3.9)",
            LIKELY
        );
        find(Some(request), cause.likely(), "")
    } else if lacks_metadata_version(registration, context) {
        let cause = say!("metadata.version is missing from the request, which Kafka 4.x rejects");
        find(Some(request), cause, "Is this broker on Kafka 3.2 or older?")
    } else {
        let cause = say!(
            "Another broker {LIKELY}registered one of its log directories before the capture",
            LIKELY
        );
        find(None, cause.likely(), "The controller's log names it")
    }
}

fn failed(context: &Context) -> Finding {
    let place = context.facts.error_range();
    match waiting(context).and_then(|(_, registration)| registration.unknown_protocol) {
        Some(id) => CONTROLLER_FAILED
            .at(place, unknown_protocol(id), "")
            .citing(context.facts.request),
        None => {
            let cause = say!(
                "Controller {server} failed while processing the registration",
                server = context.facts.server
            );
            let remedy = "See its log for the exception";
            CONTROLLER_FAILED.at(place, cause.symptom(), remedy)
        }
    }
}

fn epoch_changed(context: &Context, response: BrokerRegistrationResponse, out: &mut Recorder) {
    let waiting = waiting(context).map(|(_, waiting)| waiting);
    let before = waiting.and_then(|waiting| {
        context
            .broker?
            .accepted
            .filter(|accepted| accepted.incarnation == waiting.incarnation)
    });
    let found = response.broker_epoch_field();
    if let (Some(before), Some(found), Some((NONE, _)), Some((_, id))) =
        (before, found, context.facts.error, context.subject)
        && found.int() != Some(before.epoch)
    {
        let cause = say!(
            "Broker {id} has a new epoch without a restart: heartbeats with the old one will be rejected with \
                     STALE_BROKER_EPOCH (77)",
            id = node_id(id)
        );
        let finding = EPOCH_CHANGED
            .at(found.range(), cause, "See KAFKA-16952")
            .citing(before.response);
        out.report_for(HEARTBEATS, finding);
    }
}
