//! Updates the state from the registrations and heartbeats of brokers.

use crate::bytes::name::Endpoint;
use crate::facts::message::{Facts, RequestInfo};
use crate::facts::registration::{HeartbeatRequest, HeartbeatResponse, Registration, offline_directories};
use crate::schema;
use crate::schema::error_codes::code;
use crate::schema::messages::BROKER_REGISTRATION_RESPONSE;
use crate::state::State;
use crate::state::broker::{
    AcceptedRegistration, Broker, BrokerStatus, FencedPeriod, LastHeartbeat, PlaceholderClusters, RegistrationAttempt,
};
use crate::state::changes::{BrokerChange, Change};
use crate::state::connection::Requester;
use crate::state::heartbeat::{Heartbeat, HeartbeatHistory};
use crate::state::process::{ProcessId, is_final_error};

const NONE: i64 = code("NONE");
const NOT_CONTROLLER: i64 = code("NOT_CONTROLLER");
const DUPLICATE_BROKER_REGISTRATION: i64 = code("DUPLICATE_BROKER_REGISTRATION");

/// A broker asks to be registered. If too little of the request was captured, there is no `registration`.
pub(crate) fn on_registration_request(facts: &Facts, registration: Option<&Registration>, state: &mut State) {
    if let Some(registration) = registration {
        state.connection_mut(facts.connection).session.cluster = Some(registration.cluster);
        attempt(
            facts,
            registration,
            state.brokers.entry((registration.cluster, registration.broker)),
        );
    }
    let id = || facts.message.int(schema::broker_id_ord(facts.kind)?)?.try_into().ok();
    let Some(id) = registration.map(|registration| registration.broker).or_else(id) else {
        return;
    };
    let cluster = state
        .cluster_of(facts.connection)
        .and_then(|cluster| state.known_cluster_id(cluster));
    let listener = registration.map_or(Endpoint::UNKNOWN, |registration| registration.origin.listener);
    let incarnation = registration.map(|registration| registration.incarnation);
    let process = state
        .processes
        .record_registration((cluster, id), incarnation, listener, facts.id);
    state
        .changes
        .record(facts.id, process.map(Change::RegistrationRequested));
    identify(facts, id, process, state);
}

fn attempt(
    facts: &Facts,
    Registration {
        incarnation, origin, ..
    }: &Registration,
    broker: &mut Broker,
) {
    let same = broker.last_attempt.filter(|last| last.incarnation == *incarnation);
    if same.is_none() {
        broker.previous_incarnation = broker.last_attempt.or(broker.previous_incarnation);
    }
    let failed = same.filter(|last| !last.is_accepted);
    broker.last_attempt = Some(RegistrationAttempt {
        request: facts.id,
        time: facts.now,
        incarnation: *incarnation,
        first: failed.map_or(facts.id, |last| last.first),
        first_time: failed.map_or(facts.now, |last| last.first_time),
        retries: failed.map_or(0, |last| last.retries.saturating_add(1)),
        is_accepted: false,
        connection: facts.connection,
        origin: *origin,
        error: None,
    });
}

/// Records that a node is a broker, and which of its processes sends the requests on this connection.
fn identify(facts: &Facts, id: i32, process: Option<ProcessId>, state: &mut State) {
    let requesters = &mut state.connection_mut(facts.connection).requesters;
    if process.is_some_and(|process| requesters.set(facts.id, Requester::Broker(process))) && id >= 0 {
        *state.log_readers.entry(id) = None;
    }
}

/// A controller answers a registration.
pub(crate) fn on_registration_response(facts: &Facts, state: &mut State) {
    let Some(request) = facts
        .request
        .filter(|request| state.pdus.named_broker(*request).is_some())
    else {
        return;
    };
    let epoch = facts
        .message
        .int(const { BROKER_REGISTRATION_RESPONSE.ord("BrokerEpoch") });
    let epoch = epoch.filter(|_| facts.error_code() == Some(NONE));
    if let Some(Requester::Broker(process)) = state.connection(facts.connection).requesters.at(request) {
        let (answer, change) = match facts.error_code() {
            Some(NONE) => (Ok(epoch.unwrap_or(-1)), Some(Change::RegistrationAccepted(process))),
            error => {
                let error = error.unwrap_or(NONE);
                (
                    Err(error),
                    is_final_error(error).then_some(Change::RegistrationRejected { process, error }),
                )
            }
        };
        state.processes.record_registration_result(process, answer, facts.id);
        state.changes.record(facts.id, change);
    }
    let RequestInfo::Registration(asked) = facts.request_info else {
        return;
    };
    state.controllers.entry(asked.cluster).record_response(
        facts.server,
        facts.id,
        facts.error_code() != Some(NOT_CONTROLLER),
    );
    learn_timeout(facts, asked, state);
    let broker = state.brokers.entry((asked.cluster, asked.broker));
    if let Some(last) = broker.last_attempt.as_mut().filter(|last| last.request == request) {
        last.error = facts.error_code();
        last.is_accepted = epoch.is_some();
    }
    if let Some(epoch) = epoch {
        let Registration {
            incarnation, origin, ..
        } = **asked;
        accept(
            asked,
            AcceptedRegistration {
                request,
                response: facts.id,
                incarnation,
                epoch,
                origin,
            },
            state,
        );
    }
}

fn accept(asked: &Registration, accepted: AcceptedRegistration, state: &mut State) {
    let broker = state.brokers.entry((asked.cluster, asked.broker));
    let owner = (asked.broker, accepted.request);
    // A running process that only updates its registration stays what it is.
    if broker
        .accepted
        .is_none_or(|before| before.incarnation != asked.incarnation)
    {
        broker.status = BrokerStatus::Fenced;
    }
    broker.accepted = Some(accepted);
    broker.fenced = None;
    broker.shutting_down = None;
    broker.offline_directories.clear();
    let before = std::mem::replace(&mut broker.directories, asked.directories.clone());
    state.last_registration = Some((asked.cluster, asked.broker, accepted.request));
    let cluster = state.clusters.entry(asked.cluster);
    for given_up in before
        .iter()
        .filter(|id| !asked.directories.contains(id))
        .map(|id| u128::from_be_bytes(*id))
    {
        if cluster
            .directories
            .get(&given_up)
            .is_some_and(|(of, _)| *of == asked.broker)
        {
            cluster.directories.remove(&given_up);
        }
    }
    cluster.with_rack = asked.has_rack.then_some(owner).or(cluster.with_rack);
    asked
        .directories
        .iter()
        .for_each(|id| *cluster.directories.entry(u128::from_be_bytes(*id)) = owner);
}

/// Learns the session timeout: another process is refused until the session of the previous one has timed out.
fn learn_timeout(facts: &Facts, asked: &Registration, state: &mut State) {
    let Some(broker) = state.broker(asked.cluster, asked.broker) else {
        return;
    };
    let is_other = broker
        .accepted
        .is_some_and(|accepted| accepted.incarnation != asked.incarnation);
    let Some(pulse) = broker.heartbeat.map(|heartbeat| heartbeat.history).filter(|_| is_other) else {
        return;
    };
    let asked_at = broker
        .last_attempt
        .filter(|last| Some(last.request) == facts.request)
        .map_or(facts.now, |last| last.time);
    let Some(lived) = pulse.silence(asked_at) else { return };
    match facts.error_code() {
        Some(DUPLICATE_BROKER_REGISTRATION) => {
            state.update_timeout_bounds(asked.cluster, |timeout| timeout.record_survived(lived))
        }
        Some(NONE) => state.update_timeout_bounds(asked.cluster, |timeout| {
            timeout.record_expired_within(facts.now - pulse.last.time)
        }),
        _ => {}
    }
}

/// A broker sends a heartbeat.
pub(crate) fn on_heartbeat_request(facts: &Facts, beat: &HeartbeatRequest, state: &mut State) {
    let HeartbeatRequest {
        cluster,
        broker: id,
        epoch,
        offset,
        wants_fence,
        wants_shutdown,
    } = *beat;
    let mut before = None;
    if state.cluster_of(facts.connection).is_none() {
        before = state.status_in_placeholder_cluster(id, epoch);
        let known = state
            .placeholder_clusters
            .get_or_insert_with(id, || PlaceholderClusters {
                newest: cluster,
                is_only: true,
            });
        *known = PlaceholderClusters {
            newest: cluster,
            is_only: known.is_only && known.newest == cluster,
        };
    }
    let mut timeout = state.timeout_bounds(cluster);
    let broker = state.brokers.entry((cluster, id));
    let is_unregistered = broker.heartbeat.is_none() && broker.accepted.is_none() && before.is_none();
    if let Some(before) = before.filter(|_| broker.heartbeat.is_none()) {
        broker.status = before;
    }
    let beat = Heartbeat {
        time: facts.now,
        epoch,
        offset,
        is_leaving: wants_fence || wants_shutdown,
    };
    let mut pulse = broker
        .heartbeat
        .map_or(HeartbeatHistory::new(beat), |known| known.history);
    pulse.record_heartbeat(beat, &mut timeout);
    broker.heartbeat = Some(LastHeartbeat {
        request: facts.id,
        history: pulse,
    });
    broker.client = Some(facts.client);
    broker.offline_directories = offline_directories(&facts.message).map(|(id, _)| id).collect();
    if wants_shutdown {
        broker.fenced = None;
        broker.shutting_down.get_or_insert((facts.id, facts.now));
    }
    let asks = if wants_shutdown && broker.status != BrokerStatus::Gone {
        broker.set_status(BrokerStatus::ShuttingDown)
    } else {
        None
    };
    for change in is_unregistered
        .then_some(BrokerChange::FirstHeartbeat { epoch })
        .into_iter()
        .chain(asks)
    {
        state.changes.record(facts.id, Some(Change::Broker(id, change)));
    }
    *state.timeouts.entry(cluster) = timeout;
    let process = state
        .processes
        .record_heartbeat(state.known_cluster_id(cluster), id, epoch, facts.id);
    identify(facts, id, process, state);
}

/// A controller says whether a broker is fenced, and whether it may shut down.
pub(crate) fn on_heartbeat_response(facts: &Facts, answer: &HeartbeatResponse, state: &mut State) {
    let RequestInfo::Heartbeat(beat) = facts.request_info else {
        return;
    };
    state.controllers.entry(beat.cluster).record_response(
        facts.server,
        facts.id,
        facts.error_code() != Some(NOT_CONTROLLER),
    );
    if facts.error_code() != Some(NONE) {
        return;
    }
    let broker = state.brokers.entry((beat.cluster, beat.broker));
    let [is_fenced, may_shut_down] = [answer.is_fenced, answer.should_shut_down].map(|flag| flag.map(|(is, _)| is));
    if let Some(heartbeat) = &mut broker.heartbeat {
        heartbeat.history.record_response(facts.now, is_fenced == Some(false));
    }
    broker.last_heartbeat_response = Some((facts.id, facts.now));
    let standing = match is_fenced {
        _ if may_shut_down == Some(true) => BrokerStatus::Gone,
        _ if beat.wants_shutdown => BrokerStatus::ShuttingDown,
        Some(true) if answer.is_caught_up => BrokerStatus::Fenced,
        Some(true) => BrokerStatus::CatchingUp,
        _ => BrokerStatus::Running,
    };
    let begins = FencedPeriod {
        response: facts.id,
        began: facts.now,
        epoch: beat.epoch,
        offset: beat.offset,
    };
    let fenced = broker
        .fenced
        .filter(|fenced| fenced.epoch == beat.epoch)
        .unwrap_or(begins);
    broker.fenced = (is_fenced == Some(true) && !beat.wants_shutdown).then_some(fenced);
    match standing {
        BrokerStatus::Running => broker.running_at = Some(facts.now),
        BrokerStatus::Gone => (broker.shutting_down, broker.shutdown_granted) = (None, Some((beat.epoch, facts.id))),
        _ => {}
    }
    state.changes.record(
        facts.id,
        broker
            .set_status(standing)
            .map(|change| Change::Broker(beat.broker, change)),
    );
}
