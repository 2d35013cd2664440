//! Updates the state from BrokerRegistration and BrokerHeartbeat messages.

use std::net::{IpAddr, Ipv4Addr};

use kraft_net::PduIndex;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::{ConnectionId, Endpoint, FrameRef, PduId, PduRef, is_loopback};
use kraft_protocol::views::{AnyMessage, BrokerRegistrationRequest, BrokerRegistrationResponse, View};

use super::quorum::record_supported_level;
use crate::facts::{
    ClusterName, Facts, HeartbeatRequest, HeartbeatResponse, Registration, RequestInfo, first_listeners,
};
use crate::model::capture::coverage::count_sighting;
use crate::model::cluster::broker::{
    AcceptedRegistration, Broker, BrokerStatus, FencedPeriod, LastHeartbeat, RegistrationAttempt,
};
use crate::model::cluster::heartbeat::{Heartbeat, HeartbeatHistory, SessionTimeoutBounds};
use crate::model::cluster::life_cycle::{BrokerEvent, LifeCycleSteps};
use crate::model::cluster::listeners::Listener;
use crate::model::cluster::process::{BrokerProcess, Stage, is_final_error};
use crate::model::connection::parties::Requester;
use crate::model::ids::{NodeId, ProcessId};
use crate::model::occurrences::Occurrences;
use crate::model::timeline::changes::{BrokerChange, Change};
use crate::state::{State, Transition};
use crate::thresholds::HEARTBEAT_JITTER;

const NONE: i64 = code("NONE");
const NOT_CONTROLLER: i64 = code("NOT_CONTROLLER");
const DUPLICATE_BROKER_REGISTRATION: i64 = code("DUPLICATE_BROKER_REGISTRATION");

/// A broker epoch is an offset in the metadata log. That begins with about ten records, and gets two more in each idle
/// second (KIP-835), so it has passed this offset after 20 s.
const MAX_EPOCH_IN_NEW_CLUSTER: i64 = 50;

/// Applies a BrokerRegistration request. `registration` is `None` if too little of the request was captured.
pub(super) fn on_registration_request(facts: &Facts, registration: Option<&Registration>, state: &mut State) {
    let broker_id = match registration {
        Some(registration) => {
            state.connection_mut(facts.connection).session.cluster = Some(registration.cluster());
            let broker = state.broker_mut(registration.cluster(), registration.broker);
            record_attempt(facts, registration, broker);
            Some(registration.broker)
        }
        None => AnyMessage::from(facts.message).broker_id(),
    };
    let Some(broker_id) = broker_id else { return };
    let claimed = state.cluster_of_log(facts.connection);
    let node = state.node_in(claimed, broker_id);
    if let Some(request) = facts.message.cast::<BrokerRegistrationRequest>() {
        record_listeners(facts, request, node, state);
    }
    if registration.is_some_and(|registration| registration.is_oversized) {
        count_sighting(
            &mut state.capture.coverage.oversized_registrations,
            facts.pdu_ref().frame,
        );
    }
    record_supported_level(facts, claimed, broker_id, state);

    let cluster = state
        .cluster_of(facts.connection)
        .and_then(|cluster| cluster.id(&state.names));

    let listener = registration.map_or(Endpoint::UNKNOWN, |registration| registration.origin.listener);
    let incarnation = registration.map(|registration| registration.incarnation);
    if let Some(process) = state
        .cluster
        .brokers
        .record_registration(node, cluster, incarnation, listener, facts.id)
    {
        state
            .timeline
            .changes
            .record(facts.id, Change::RegistrationRequested(process));
        set_requester(facts, node, process, state);
    }
}

fn record_listeners(facts: &Facts, request: BrokerRegistrationRequest, broker: NodeId, state: &mut State) {
    for listener in first_listeners(request) {
        if let (Some(host), Some(port)) = (listener.host(), listener.port()) {
            state
                .endpoints
                .registered
                .record(broker.id, host, port, facts.pdu_ref(), &state.names);
            if let Some(address) = address_of(host, facts.is_local) {
                let host = state.names.host(address);
                let owner = Listener {
                    broker,
                    request: facts.id,
                };
                state.cluster.listeners.record(Endpoint { host, port }, owner);
            }
        }
    }
}

/// The IP address of a listener's host. Localhost is only that of the capture if the registration `is_local`.
fn address_of(host: &[u8], is_local: bool) -> Option<IpAddr> {
    if is_loopback(host) {
        return is_local.then_some(Ipv4Addr::LOCALHOST.into());
    }
    std::str::from_utf8(host).ok()?.parse().ok()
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
pub(super) fn on_registration_response(facts: &Facts, response: BrokerRegistrationResponse, state: &mut State) {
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
    record_controller_response(facts, registration.cluster(), state);
    infer_session_timeout(facts, registration, state);

    let broker = state.broker_mut(registration.cluster(), registration.broker);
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
        state.record_accepted_cluster(registration.cluster_id, facts, accepted.request);
        for address in state.cluster.listeners.listed_in(request) {
            state.forget_former_cluster(address, registration.cluster_id);
        }
        record_acceptance(registration, accepted, facts.pdu_ref(), state);
    }
}

/// Records the result of a registration in the process that sent `request`.
fn record_result_in_process(facts: &Facts, request: PduId, epoch: Option<i64>, state: &mut State) {
    let Some(Requester::Broker(process)) = state.connection(facts.connection).parties.requesters.at(request) else {
        return;
    };
    let result = match facts.error_code() {
        Some(NONE) => Ok(epoch.unwrap_or(-1)),
        // A response whose error code was not captured decides nothing.
        error => Err(error.unwrap_or(NONE)),
    };
    state
        .cluster
        .brokers
        .record_registration_result(process, result, facts.pdu_ref());
    let change = match result {
        Ok(_) => Change::RegistrationAccepted(process),
        Err(error) if is_final_error(error) => Change::RegistrationRejected { process, error },
        Err(_) => return,
    };
    state.timeline.changes.record(facts.id, change);
}

/// Records whether the server of a response is the active controller of `cluster`.
fn record_controller_response(facts: &Facts, cluster: ClusterName, state: &mut State) {
    let is_active = facts.error_code() != Some(NOT_CONTROLLER);
    state
        .cluster
        .controllers
        .entry(cluster)
        .record_response(facts.server, facts.id, is_active);
}

/// Applies an accepted registration to the broker and to its cluster.
fn record_acceptance(registration: &Registration, accepted: AcceptedRegistration, response: PduRef, state: &mut State) {
    let node = state.node_in(registration.cluster(), registration.broker);
    state.apply_broker_event(node, BrokerEvent::Registered(registration.incarnation), response);

    let is_first = !state.cluster.registrations.entry(registration.cluster()).has_accepted;
    let broker = state.cluster.brokers.all.entry(node);
    if is_first && accepted.epoch <= MAX_EPOCH_IN_NEW_CLUSTER {
        broker.first_start = Some(response.time);
    }
    broker.accepted = Some(accepted);
    broker.fenced = None;
    broker.shutting_down = None;
    let previous_directories = std::mem::replace(&mut broker.directories, registration.directories.clone());

    let cluster = state.cluster.registrations.entry(registration.cluster());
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
    let cluster = registration.cluster();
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
            state.timeout_bounds_mut(cluster).record_survived(silence);
        }
        Some(NONE) => {
            let since_heartbeat = facts.now - heartbeat.history.last.time;
            state.timeout_bounds_mut(cluster).record_expired_within(since_heartbeat);
        }
        _ => {}
    }
}

/// Applies a BrokerHeartbeat request.
pub(super) fn on_heartbeat_request(facts: &Facts, request: &HeartbeatRequest, state: &mut State) {
    let cluster = request.cluster;
    let id = request.broker;
    let node = state.node_in(cluster, id);

    let mut bounds = state.timeout_bounds(cluster);
    let broker = state.cluster.brokers.all.entry(node);
    let last_epoch = broker.heartbeat.map(|last| last.history.last.epoch);
    if broker.accepted.is_none() && last_epoch < Some(request.epoch) {
        let change = BrokerChange::FirstHeartbeat { epoch: request.epoch };
        state.timeline.changes.record(facts.id, Change::Broker(id, change));
        broker.last_heartbeat_response = None;
        broker.shutting_down = None;
    }

    if !broker.is_starting {
        broker.disconnected = None;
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
        connection: facts.connection,
        history,
    });
    broker.client = Some(facts.client);

    if request.wants_shutdown {
        on_shutdown_request(node, facts.pdu_ref(), state);
    }
    *state.cluster.timeouts.entry(node.cluster) = bounds;

    let cluster_id = cluster.id(&state.names);
    if let Some(process) = state
        .cluster
        .brokers
        .record_heartbeat(node, cluster_id, request.epoch, facts.id)
    {
        set_requester(facts, node, process, state);
    }
}

impl State {
    /// Records that a broker's heartbeat connection was closed, if that may mean that a running broker has exited. A
    /// broker only closes this connection if a heartbeat fails, or if it exits.
    pub fn record_broker_disconnect(&mut self, id: ConnectionId, is_by_client: bool, at: FrameRef) -> Option<()> {
        let connection = self.connections.get(id);
        let Requester::Broker(process) = connection.parties.requesters.last()? else {
            return None;
        };
        let BrokerProcess { node, epoch, .. } = *self.cluster.brokers.process(process)?;
        // A node with both roles (broker and controller) owns both ends of the connection, so either end may close
        // first when it exits. Unlike a separate broker on a controller's host, it does not fetch as an observer.
        let is_observer = self
            .cluster
            .quorums
            .node(self.cluster_name(node.cluster), node.id)
            .is_some()
            && !self
                .quorum_of(node.cluster)
                .is_some_and(|quorum| quorum.is_controller(node.id));
        let is_by_broker = is_by_client || (connection.is_local && !is_observer);

        let broker = self.cluster.brokers.all.get_mut(&node)?;
        let LastHeartbeat { request, history, .. } = broker.heartbeat?;
        let last = history.last;
        let was_running = epoch == Some(last.epoch) && broker.running_at >= Some(last.time) && !last.is_leaving;
        if is_by_broker && was_running && connection.is_complete_since(last.time) {
            broker.disconnected = Some(PduRef::new(request, at));
        }
        Some(())
    }

    pub(crate) fn broker_mut(&mut self, cluster: ClusterName, id: i32) -> &mut Broker {
        self.cluster.brokers.all.entry(self.node_in(cluster, id))
    }

    /// Applies an event to a broker, and records the steps that it has taken.
    pub(super) fn apply_broker_event(&mut self, node: NodeId, event: BrokerEvent, at: PduRef) {
        let brokers = &mut self.cluster.brokers;
        let broker = brokers.all.entry(node);
        let was_running = broker.seen.is_some() && !broker.is_starting && broker.shutdown_at.is_none();
        let Some(steps) = broker.apply(event, at) else {
            return;
        };
        if steps.has_registered && was_running {
            let change = Change::Broker(node.id, BrokerChange::NewProcess);
            self.timeline.changes.record_at(at, change);
        }
        if let Some(process) = steps.aborted_start.and_then(|_| brokers.heartbeating_mut(node)) {
            process.stage = Stage::StoppedAtOnce;
        }
        if let Some(restart) = steps.restart {
            let downtime = restart.ended - restart.began;
            let change = Change::Broker(node.id, BrokerChange::Restarted { downtime });
            self.timeline.changes.record_at(at, change);
        }
        if steps != LifeCycleSteps::default() {
            self.transitions.push(Transition::Broker(node, steps));
        }
    }

    /// The bounds on a cluster's session timeout, which are added if it has none yet.
    pub(crate) fn timeout_bounds_mut(&mut self, cluster: ClusterName) -> &mut SessionTimeoutBounds {
        self.cluster.timeouts.entry(self.cluster_key(cluster))
    }
}

/// Applies a heartbeat that requests a controlled shutdown.
fn on_shutdown_request(node: NodeId, at: PduRef, state: &mut State) {
    let broker = state.cluster.brokers.all.entry(node);
    if !broker.announced_status().is_stopping() {
        state
            .timeline
            .changes
            .record(at.pdu, Change::Broker(node.id, BrokerChange::ShutdownRequested));
    }
    broker.fenced = None;
    broker.shutting_down.get_or_insert((at.pdu, at.time));
    state.apply_broker_event(node, BrokerEvent::ShutdownRequested, at);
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
    let has_same_gap = |series: &&Occurrences<PduRef>| (gap - series.mean_interval()).abs() < HEARTBEAT_JITTER;
    let mut series = match broker.evenly_late_heartbeats.as_deref().filter(has_same_gap) {
        Some(series) => *series,
        None => Occurrences::once(pdus.pdu_ref(previous.request)?),
    };
    series.record(facts.pdu_ref());
    Some(series)
}

/// Applies a BrokerHeartbeat response, which says whether the broker is fenced and whether it may shut down.
pub(super) fn on_heartbeat_response(facts: &Facts, response: &HeartbeatResponse, state: &mut State) {
    let RequestInfo::Heartbeat(request) = facts.request_info else {
        return;
    };
    record_controller_response(facts, request.cluster, state);
    if facts.error_code() != Some(NONE) {
        return;
    }

    let node = state.node_in(request.cluster, request.broker);
    let status = status_in(request, response);
    let broker = state.cluster.brokers.all.entry(node);
    let change = change_to(status, request.epoch, broker);

    if let Some(heartbeat) = &mut broker.heartbeat {
        heartbeat
            .history
            .record_response(facts.now, matches!(response.is_fenced, Some((false, _))));
    }
    broker.last_heartbeat_response = Some((facts.id, facts.now));
    if !status.is_fenced() {
        broker.fenced = None;
    } else if broker.fenced.is_none_or(|period| period.epoch != request.epoch) {
        broker.fenced = Some(FencedPeriod {
            response: facts.id,
            began: facts.now,
            epoch: request.epoch,
            offset: request.offset,
        });
    }
    match status {
        BrokerStatus::Unknown => return,
        BrokerStatus::Running => broker.running_at = Some(facts.now),
        BrokerStatus::Gone => {
            broker.shutting_down = None;
            broker.shutdown_granted = Some((request.epoch, facts.id));
        }
        _ => {}
    }

    state.apply_broker_event(node, BrokerEvent::Status(status), facts.pdu_ref());
    // As in the metadata log, a restart comes before the unfencing that completes it.
    if let Some(change) = change {
        state.timeline.changes.record(facts.id, Change::Broker(node.id, change));
    }
    if let Some(process) = state.cluster.brokers.heartbeating_mut(node) {
        process.advance(status, request.wants_fence, facts.now);
    }
}

/// The status that a successful heartbeat shows. It is unknown if the flags of the response were not captured.
fn status_in(request: &HeartbeatRequest, response: &HeartbeatResponse) -> BrokerStatus {
    match (response.should_shut_down, response.is_fenced) {
        (Some((true, _)), _) => BrokerStatus::Gone,
        _ if request.wants_shutdown => BrokerStatus::ShuttingDown,
        (_, None) => BrokerStatus::Unknown,
        (_, Some((false, _))) => BrokerStatus::Running,
        _ if response.is_caught_up => BrokerStatus::Fenced,
        _ => BrokerStatus::CatchingUp,
    }
}

/// The change for the timeline, if a heartbeat response for this broker `epoch` shows a new status.
fn change_to(status: BrokerStatus, epoch: i64, broker: &Broker) -> Option<BrokerChange> {
    // The timeline begins with the status of each process that was running before.
    let is_first = broker.accepted.is_none() && broker.last_heartbeat_response.is_none();
    let previous = if is_first {
        BrokerStatus::Unknown
    } else {
        broker.announced_status()
    };
    let was_granted = broker.shutdown_granted.is_some_and(|(granted, _)| granted == epoch);
    match status {
        BrokerStatus::Gone if !was_granted => Some(BrokerChange::ShutdownGranted),
        BrokerStatus::Gone | BrokerStatus::ShuttingDown | BrokerStatus::Unknown => None,
        _ if status == previous => None,
        BrokerStatus::Running => Some(BrokerChange::Unfenced),
        _ if previous == BrokerStatus::Running => Some(BrokerChange::Fenced),
        BrokerStatus::CatchingUp => Some(BrokerChange::CatchingUp),
        BrokerStatus::Fenced => Some(BrokerChange::StillFenced),
    }
}
