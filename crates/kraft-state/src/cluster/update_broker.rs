//! Updates the state from BrokerRegistration and BrokerHeartbeat messages.

use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::{Endpoint, Name, PduId, PduRef, TimeDelta};
use kraft_protocol::views::{AnyMessage, BrokerRegistrationResponse, View};

use super::broker::{AcceptedRegistration, Broker, BrokerStatus, FencedPeriod, LastHeartbeat, RegistrationAttempt};
use super::heartbeat::{Heartbeat, HeartbeatHistory};
use super::process::{ProcessId, is_final_error};
use super::starts::StartSeries;
use crate::State;
use crate::cluster::key::NodeId;
use crate::connection::parties::Requester;
use crate::facts::{Facts, HeartbeatRequest, HeartbeatResponse, Registration, RequestInfo, offline_directories};
use crate::net::PduIndex;
use crate::occurrences::Occurrences;
use crate::thresholds::HEARTBEAT_JITTER;
use crate::timeline::changes::{BrokerChange, Change};

const NONE: i64 = code("NONE");
const NOT_CONTROLLER: i64 = code("NOT_CONTROLLER");
const DUPLICATE_BROKER_REGISTRATION: i64 = code("DUPLICATE_BROKER_REGISTRATION");

/// A broker epoch is an offset in the metadata log. That begins with about ten records, and gets two more in each idle
/// second (KIP-835), so it has passed this offset after 20 s.
const MAX_EPOCH_IN_NEW_CLUSTER: i64 = 50;

/// Applies a BrokerRegistration request. `registration` is `None` if too little of the request was captured.
pub(crate) fn on_registration_request(facts: &Facts, registration: Option<&Registration>, state: &mut State) {
    let broker_id = match registration {
        Some(registration) => {
            state.connection_mut(facts.connection).session.cluster = Some(registration.cluster);
            let broker = state.cluster.brokers.entry((registration.cluster, registration.broker));
            record_attempt(facts, registration, broker);
            Some(registration.broker)
        }
        None => AnyMessage::from(facts.message).broker_id(),
    };
    let Some(broker_id) = broker_id else { return };

    let cluster = state
        .cluster_of(facts.connection)
        .and_then(|cluster| state.known_cluster_id(cluster));
    let node = state.node_in(state.cluster_of_log(facts.connection), broker_id);
    let listener = registration.map_or(Endpoint::UNKNOWN, |registration| registration.origin.listener);
    let incarnation = registration.map(|registration| registration.incarnation);
    if let Some(process) = state
        .cluster
        .processes
        .record_registration(node, cluster, incarnation, listener, facts.id)
    {
        state
            .timeline
            .changes
            .record(facts.id, Change::RegistrationRequested(process));
        set_requester(facts, node, process, state);
    }
}

/// Records a registration request as the broker's last attempt.
fn record_attempt(facts: &Facts, registration: &Registration, broker: &mut Broker) {
    let mut attempt = RegistrationAttempt {
        request: facts.id,
        time: facts.now,
        incarnation: registration.incarnation,
        first: facts.id,
        first_time: facts.now,
        retries: 0,
        is_accepted: false,
        connection: facts.connection,
        origin: registration.origin,
        error: None,
    };
    if let Some(previous) = broker.last_attempt {
        if previous.incarnation != registration.incarnation {
            broker.previous_incarnation = Some(previous);
        } else if !previous.is_accepted {
            attempt.first = previous.first;
            attempt.first_time = previous.first_time;
            attempt.retries = previous.retries.saturating_add(1);
        }
    }
    broker.last_attempt = Some(attempt);
}

/// Records which process sends the requests on the connection, and that its node is a broker.
fn set_requester(facts: &Facts, node: NodeId, process: ProcessId, state: &mut State) {
    let connection = state.connection_mut(facts.connection);
    let has_changed = connection.parties.requesters.set(facts.id, Requester::Broker(process));
    if has_changed && node.id >= 0 {
        *state.cluster.log_readers.entry(node) = None;
    }
}

/// Applies a BrokerRegistration response.
pub(crate) fn on_registration_response(facts: &Facts, response: BrokerRegistrationResponse, state: &mut State) {
    let Some(request) = facts.request else { return };
    if state.capture.pdus.named_broker(request).is_none() {
        return;
    }
    let epoch = match facts.error_code() {
        Some(NONE) => response.broker_epoch(),
        _ => None,
    };
    record_result_in_process(facts, request, epoch, state);

    let RequestInfo::Registration(registration) = facts.request_info else {
        return;
    };
    record_controller_response(facts, registration.cluster, state);
    infer_session_timeout(facts, registration, state);

    let broker = state.cluster.brokers.entry((registration.cluster, registration.broker));
    broker.registration_error = facts.error_code().filter(|error| *error != NONE);
    if let Some(attempt) = broker
        .last_attempt
        .as_mut()
        .filter(|attempt| attempt.request == request)
    {
        attempt.error = facts.error_code();
        attempt.is_accepted = epoch.is_some();
    }

    if let Some(epoch) = epoch {
        let accepted = AcceptedRegistration {
            request,
            response: facts.id,
            incarnation: registration.incarnation,
            epoch,
            origin: registration.origin,
        };
        state.record_accepted_cluster(registration.cluster, facts.server, accepted.request);
        record_acceptance(registration, accepted, facts.pdu_ref(), state);
    }
}

/// Records the result of a registration in the process that sent `request`.
fn record_result_in_process(facts: &Facts, request: PduId, epoch: Option<i64>, state: &mut State) {
    let Some(Requester::Broker(process)) = state.connection(facts.connection).parties.requesters.at(request) else {
        return;
    };
    if facts.error_code() == Some(NONE) {
        state
            .cluster
            .processes
            .record_registration_result(process, Ok(epoch.unwrap_or(-1)), facts.id);
        state
            .timeline
            .changes
            .record(facts.id, Change::RegistrationAccepted(process));
        return;
    }

    // A response whose error code was not captured decides nothing.
    let error = facts.error_code().unwrap_or(NONE);
    state
        .cluster
        .processes
        .record_registration_result(process, Err(error), facts.id);
    if is_final_error(error) {
        state
            .timeline
            .changes
            .record(facts.id, Change::RegistrationRejected { process, error });
    }
}

/// Records whether the server of a response is the active controller of `cluster`.
fn record_controller_response(facts: &Facts, cluster: Name, state: &mut State) {
    let is_active = facts.error_code() != Some(NOT_CONTROLLER);
    state
        .cluster
        .controllers
        .entry(cluster)
        .record_response(facts.server, facts.id, is_active);
}

/// Applies an accepted registration to the broker and to its cluster.
fn record_acceptance(registration: &Registration, accepted: AcceptedRegistration, response: PduRef, state: &mut State) {
    let broker = state.cluster.brokers.entry((registration.cluster, registration.broker));
    // A new process starts fenced. A running process that only updates its registration keeps its status.
    if broker
        .accepted
        .is_none_or(|previous| previous.incarnation != registration.incarnation)
    {
        broker.status = BrokerStatus::Fenced;
        let earlier = broker.starts.take().map(|starts| *starts);
        broker.starts = Some(Box::new(StartSeries::after(earlier, response)));
    }
    broker.accepted = Some(accepted);
    broker.fenced = None;
    broker.shutting_down = None;
    broker.offline_directories.clear();
    let previous_directories = std::mem::replace(&mut broker.directories, registration.directories.clone());

    let is_first = !state.cluster.registrations.entry(registration.cluster).has_accepted;
    state.update_life_cycle(registration.cluster, registration.broker, response, |life| {
        if is_first && accepted.epoch <= MAX_EPOCH_IN_NEW_CLUSTER {
            life.first_start = Some(response.time);
        }
        life.on_registration(registration.incarnation, response)
    });

    let cluster = state.cluster.registrations.entry(registration.cluster);
    cluster.has_accepted = true;
    for dropped in previous_directories
        .iter()
        .filter(|id| !registration.directories.contains(id))
    {
        let key = u128::from_be_bytes(*dropped);
        if cluster
            .directories
            .get(&key)
            .is_some_and(|(owner, _)| *owner == registration.broker)
        {
            cluster.directories.remove(&key);
        }
    }

    let owner = (registration.broker, accepted.request);
    if registration.has_rack {
        cluster.with_rack = Some(owner);
    }
    for id in &registration.directories {
        *cluster.directories.entry(u128::from_be_bytes(*id)) = owner;
    }
}

/// Narrows the bounds on the session timeout. The controller rejects a new process as a duplicate until the session of
/// the previous process has expired.
fn infer_session_timeout(facts: &Facts, registration: &Registration, state: &mut State) {
    let cluster = registration.cluster;
    let Some(broker) = state.broker(cluster, registration.broker) else {
        return;
    };
    let (Some(accepted), Some(heartbeat)) = (broker.accepted, broker.heartbeat) else {
        return;
    };
    if accepted.incarnation == registration.incarnation {
        return;
    }

    let requested_at = match broker.last_attempt {
        Some(attempt) if Some(attempt.request) == facts.request => attempt.time,
        _ => facts.now,
    };
    let Some(silence) = heartbeat.history.silence(requested_at) else {
        return;
    };
    match facts.error_code() {
        Some(DUPLICATE_BROKER_REGISTRATION) => {
            state.update_timeout_bounds(cluster, |bounds| bounds.record_survived(silence));
        }
        Some(NONE) => {
            let since_heartbeat = facts.now - heartbeat.history.last.time;
            state.update_timeout_bounds(cluster, |bounds| bounds.record_expired_within(since_heartbeat));
        }
        _ => {}
    }
}

/// Applies a BrokerHeartbeat request.
pub(crate) fn on_heartbeat_request(facts: &Facts, request: &HeartbeatRequest, state: &mut State) {
    let cluster = request.cluster;
    let id = request.broker;
    let node = state.node_in(cluster, id);

    // Without a cluster id, each connection has a broker entry of its own, which inherits the previous one's status.
    let mut inherited_status = None;
    if state.cluster_of(facts.connection).is_none() {
        inherited_status = state.status_in_placeholder_cluster(node, request.epoch);
        state.cluster.placeholders.insert(node, cluster);
    }

    let mut bounds = state.timeout_bounds(cluster);
    let broker = state.cluster.brokers.entry((cluster, id));
    if broker.heartbeat.is_none() {
        if let Some(status) = inherited_status {
            broker.status = status;
        } else if broker.accepted.is_none() {
            let change = BrokerChange::FirstHeartbeat { epoch: request.epoch };
            state.timeline.changes.record(facts.id, Change::Broker(id, change));
        }
    }

    broker.evenly_late_heartbeats = evenly_late_heartbeats(facts, request, broker, &state.capture.pdus).map(Box::new);

    let heartbeat = Heartbeat {
        time: facts.now,
        epoch: request.epoch,
        offset: request.offset,
        is_leaving: request.wants_fence || request.wants_shutdown,
    };
    let mut history = broker
        .heartbeat
        .map_or(HeartbeatHistory::new(heartbeat), |last| last.history);
    history.record_heartbeat(heartbeat, &mut bounds);
    broker.heartbeat = Some(LastHeartbeat {
        request: facts.id,
        history,
    });
    broker.client = Some(facts.client);
    if let Some(heartbeat) = facts.message.cast() {
        broker.offline_directories = offline_directories(heartbeat).map(|(id, _)| id).collect();
    }

    if request.wants_shutdown {
        on_shutdown_request(cluster, id, facts.pdu_ref(), state);
    }
    *state.cluster.timeouts.entry(node.cluster) = bounds;

    let cluster_id = state.known_cluster_id(cluster);
    if let Some(process) = state
        .cluster
        .processes
        .record_heartbeat(node, cluster_id, request.epoch, facts.id)
    {
        set_requester(facts, node, process, state);
    }
}

/// Applies a heartbeat that requests a controlled shutdown.
fn on_shutdown_request(cluster: Name, id: i32, at: PduRef, state: &mut State) {
    let broker = state.cluster.brokers.entry((cluster, id));
    broker.fenced = None;
    broker.shutting_down.get_or_insert((at.pdu, at.time));
    if broker.status != BrokerStatus::Gone {
        if let Some(change) = broker.set_status(BrokerStatus::ShuttingDown) {
            state.timeline.changes.record(at.pdu, Change::Broker(id, change));
        }
    }
    // The record that fences the broker may come before the response.
    state.update_life_cycle(cluster, id, at, |life| {
        if life.is_just_unfenced(at) {
            life.on_status(BrokerStatus::ShuttingDown, at)
        } else {
            life.on_shutdown_request(at);
            None
        }
    });
}

/// The series of evenly late heartbeats that ends with this one. Returns `None` unless the broker was running after its
/// previous heartbeat, and the metadata log has fenced it since.
fn evenly_late_heartbeats(
    facts: &Facts,
    request: &HeartbeatRequest,
    broker: &Broker,
    pdus: &PduIndex,
) -> Option<Occurrences<PduRef>> {
    let previous = broker.heartbeat?;
    let was_running = broker.running_at >= Some(previous.history.last.time);
    if !was_running || broker.status != BrokerStatus::Fenced || request.epoch != previous.history.last.epoch {
        return None;
    }

    let gap = facts.now - previous.history.last.time;
    let has_same_gap = |series: &&Occurrences<PduRef>| {
        let usual_gap = TimeDelta(series.duration().0 / i64::from(series.count - 1));
        (gap - usual_gap).abs() < HEARTBEAT_JITTER
    };
    let mut series = match broker.evenly_late_heartbeats.as_deref().filter(has_same_gap) {
        Some(series) => *series,
        None => Occurrences::once(PduRef::new(previous.request, pdus.frame_ref(previous.request)?)),
    };
    series.record(facts.pdu_ref());
    Some(series)
}

/// Applies a BrokerHeartbeat response, which says whether the broker is fenced and whether it may shut down.
pub(crate) fn on_heartbeat_response(facts: &Facts, response: &HeartbeatResponse, state: &mut State) {
    let RequestInfo::Heartbeat(request) = facts.request_info else {
        return;
    };
    record_controller_response(facts, request.cluster, state);
    if facts.error_code() != Some(NONE) {
        return;
    }

    // A flag that was not captured is neither true nor false.
    let is_fenced = matches!(response.is_fenced, Some((true, _)));
    let is_unfenced = matches!(response.is_fenced, Some((false, _)));
    let should_shut_down = matches!(response.should_shut_down, Some((true, _)));

    let broker = state.cluster.brokers.entry((request.cluster, request.broker));
    if let Some(heartbeat) = &mut broker.heartbeat {
        heartbeat.history.record_response(facts.now, is_unfenced);
    }
    broker.last_heartbeat_response = Some((facts.id, facts.now));
    let is_of_last_start = broker.accepted.is_some_and(|accepted| accepted.epoch == request.epoch);
    if let (true, Some(starts)) = (is_of_last_start, &mut broker.starts) {
        starts.record_heartbeat(request, response, facts.now);
    }

    if !is_fenced || request.wants_shutdown {
        broker.fenced = None;
    } else if broker.fenced.is_none_or(|period| period.epoch != request.epoch) {
        broker.fenced = Some(FencedPeriod {
            response: facts.id,
            began: facts.now,
            epoch: request.epoch,
            offset: request.offset,
        });
    }

    let status = if should_shut_down {
        broker.shutting_down = None;
        broker.shutdown_granted = Some((request.epoch, facts.id));
        BrokerStatus::Gone
    } else if request.wants_shutdown {
        BrokerStatus::ShuttingDown
    } else if !is_fenced {
        broker.running_at = Some(facts.now);
        BrokerStatus::Running
    } else if response.is_caught_up {
        BrokerStatus::Fenced
    } else {
        BrokerStatus::CatchingUp
    };
    if let Some(change) = broker.set_status(status) {
        state
            .timeline
            .changes
            .record(facts.id, Change::Broker(request.broker, change));
    }
    if response.is_fenced.is_some() || status.is_stopping() {
        state.update_life_cycle(request.cluster, request.broker, facts.pdu_ref(), |life| {
            life.reached_offset = request.offset;
            life.on_status(status, facts.pdu_ref())
        });
    }
}
