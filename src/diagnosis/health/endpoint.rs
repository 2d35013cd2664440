//! An endpoint works if connections are accepted, their handshakes succeed, and their first regular request gets a
//! response. A client that sends nothing is a probe.

use foldhash::HashSet;

use super::{MarksAtEnd, SeenMessage};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence, Sighting};
use crate::diagnosis::symptom::Symptom;
use crate::findings::check::{EventContext, NetworkEvent};
use crate::net::ports::{is_common_broker_port, may_be_typo_of, resembles_default_port};
use crate::net::tcp::{TcpEvent, TcpFrame, seen};
use crate::net::tls::TlsEvent;
use crate::rules::network::encrypted::{self, LOGIN_REQUESTS};
use crate::rules::network::path::{IdleLoss, idle_loss, is_closed_during_large_message};
use crate::rules::network::unreached::is_at_pace;
use crate::schema::messages::{API_VERSIONS_REQUEST, SASL_AUTHENTICATE_REQUEST, SASL_HANDSHAKE_REQUEST};
use crate::state::State;
use crate::state::connection::is_workload_api;
use crate::state::occurrences::Occurrences;
use crate::state::server::ServerKind;
use crate::thresholds::{
    BRIEF, CONNECT_TIMEOUT, HANG, LATE_RESPONSE, PATIENCE, REPEATED, RESTART, SAME_EVENT, WRONG_ADDRESS,
};
use crate::util::name::{Endpoint, Name};
use crate::util::pdu::{ConnectionId, FrameRef};
use crate::util::time::TimeDelta;

const fn component(client_host: Name, server: Endpoint) -> Component {
    Component::Endpoint { client_host, server }
}

/// Processes a response. The first one after ApiVersions and SASL shows that the endpoint works.
pub(super) fn on_response(response: &SeenMessage, marks: &mut Marks, state: &State) {
    let endpoint = component(response.client.host, response.server);
    if state.connection(response.connection).first_regular_response != Some(response.at.pdu) {
        on_any_response(endpoint, response.at.into(), marks, state);
        return;
    }
    on_served(endpoint, response.at.into(), marks, state);
    let foreign = Symptom::ForeignResponse {
        client: response.client,
    };
    marks.recovery(endpoint, response.at, &state.clock, |symptom| symptom == foreign);

    // These requests are not repeated on a connection, so no prompt response would end their lateness.
    for request in [
        &API_VERSIONS_REQUEST,
        &SASL_HANDSHAKE_REQUEST,
        &SASL_AUTHENTICATE_REQUEST,
    ] {
        let client = Component::Client(response.client, Some(request.key));
        let is_over = |symptom| matches!(symptom, Symptom::SlowResponses { server, .. } if server == response.server);
        marks.recovery(client, response.at, &state.clock, is_over);
    }
}

/// Processes an encrypted response. After a few of them, the client must be past its login.
pub(super) fn on_encrypted_response(id: ConnectionId, at: FrameRef, marks: &mut Marks, state: &State) {
    let connection = state.connection(id);
    let Some(session) = connection.undecrypted().filter(|session| session.has_short_record) else {
        return;
    };
    let client_host = connection.endpoints[session.client as usize].host;
    let endpoint = component(client_host, connection.endpoints[session.client.other() as usize]);
    let enough = if session.has_client_hello {
        LOGIN_REQUESTS + 1
    } else {
        REPEATED
    };
    if session.responses == enough {
        on_served(endpoint, at.into(), marks, state);
    } else {
        on_any_response(endpoint, at.into(), marks, state);
    }
}

fn on_any_response(endpoint: Component, at: Sighting, marks: &mut Marks, state: &State) {
    let is_silence = |symptom| matches!(symptom, Symptom::Unacknowledged | Symptom::EncryptedRequestUnanswered);
    marks.recovery(endpoint, at, &state.clock, is_silence);
}

fn on_served(endpoint: Component, at: Sighting, marks: &mut Marks, state: &State) {
    marks.success(endpoint);
    // The first response on a connection says nothing about large messages, or about clients with another protocol.
    let is_over = |symptom| !matches!(symptom, Symptom::TransferIncomplete | Symptom::ForeignResponse { .. });
    marks.recovery(endpoint, at, &state.clock, is_over);
}

/// The mark for an event that shows that requests or responses get lost on their way.
fn lost_in_transit(event: &EventContext, marks: &Marks) -> Option<Failure> {
    if let Some(loss) = idle_loss(event) {
        // A single reset may come from a host that has rebooted.
        let endpoint = component(event.client.host, event.server);
        let is_repeated = marks
            .current(endpoint)
            .any(|episode| episode.symptom == Symptom::IdleConnectionLost);
        let failure = Failure::new(Symptom::IdleConnectionLost, event.at).lasting(Persistence::Damage);
        return Some(
            failure
                .may_be_intended(true)
                .uncertain(loss == IdleLoss::Reset && !is_repeated),
        );
    }
    if is_closed_during_large_message(event) {
        return Some(Failure::new(Symptom::TransferIncomplete, event.at).normal_for(BRIEF));
    }

    // A whole request in plaintext is judged by its missing response.
    event.after(TcpEvent::DataRetransmitted)?;
    let connection = event
        .connection
        .filter(|connection| !connection.is_one_way && !connection.is_closed())?;
    let has_worked = connection.exchanges.has_seen_response()
        || connection.undecrypted().is_some_and(|session| session.has_short_record);
    if !has_worked || event.pending_request().is_some() {
        return None;
    }
    Some(
        Failure::new(Symptom::Unacknowledged, event.at)
            .lasting(Persistence::Final)
            .normal_for(HANG),
    )
}

/// The mark for an event on a connection that cannot be decrypted.
fn encrypted_failure(event: &EventContext) -> Option<Failure> {
    let (symptom, is_final) = if let Some(is_delayed) = encrypted::closed_after_response(event) {
        (Symptom::ClosedEarly, is_delayed)
    } else if encrypted::is_closed_at_request(event) {
        (Symptom::ClosedEarly, false)
    } else {
        let (_, waited) = encrypted::unanswered_request(event)?;
        (Symptom::EncryptedRequestUnanswered, waited >= CONNECT_TIMEOUT)
    };
    let persistence = if is_final {
        Persistence::Final
    } else {
        Persistence::Transient
    };
    Some(Failure::new(symptom, event.at).lasting(persistence))
}

/// Processes an event of TCP or TLS. Returns whether it is a failure.
pub(super) fn on_event(event: &EventContext, marks: &mut Marks) -> bool {
    let clock = &event.state.clock;
    if let Some(name) = encrypted::unresolvable_name(event) {
        let failure = Failure::new(Symptom::UnknownHost, event.at).lasting(Persistence::Final);
        marks.failure(component(event.client.host, Endpoint::host_only(name)), failure, clock);
        return true;
    }
    let endpoint = component(event.client.host, event.server);
    let failure = match event.event {
        NetworkEvent::Tcp(TcpEvent::Accepted) => {
            let is_over = |symptom| matches!(symptom, Symptom::CannotConnect { .. });
            marks.recovery(endpoint, event.at, clock, is_over);
            None
        }
        NetworkEvent::Tls(TlsEvent::Established) if !event.may_lack_answer() => {
            marks.recovery(endpoint, event.at, clock, |symptom| symptom == Symptom::HandshakeFailed);
            None
        }
        NetworkEvent::Tcp(TcpEvent::Refused) => cannot_connect(event, true),
        NetworkEvent::Tcp(TcpEvent::SynRetransmitted) => cannot_connect(event, false),
        NetworkEvent::Tcp(TcpEvent::SynAfterAccept) => Some(Failure::new(Symptom::HandshakeIncomplete, event.at)),
        // The server closes a connection whose handshake has failed.
        NetworkEvent::Tcp(TcpEvent::Closed)
            if marks.current(endpoint).any(|episode| {
                matches!(
                    episode.symptom,
                    Symptom::HandshakeFailed | Symptom::ForeignResponse { .. }
                )
            }) =>
        {
            None
        }
        NetworkEvent::Tcp(TcpEvent::Closed) => event.tcp.and_then(|tcp| closed_unserved(event, tcp, marks)),
        NetworkEvent::Tls(TlsEvent::Failed(_)) => Some(Failure::new(Symptom::HandshakeFailed, event.at)),
        NetworkEvent::ForeignResponse(_) => {
            Some(Failure::new(Symptom::ForeignResponse { client: event.client }, event.at).lasting(Persistence::Final))
        }
        _ => None,
    };
    let failure = lost_in_transit(event, marks)
        .or(failure)
        .or_else(|| encrypted_failure(event));
    let Some(mut failure) = failure else { return false };
    if event.connection.is_some_and(|connection| connection.client.is_some()) {
        failure = failure.of_client(event.client);
    }
    marks.failure(endpoint, failure, clock);
    true
}

/// The mark for a connection attempt that fails. Returns `None` if the server is a broker that has shut down in order.
fn cannot_connect(event: &EventContext, is_refused: bool) -> Option<Failure> {
    let state = event.state;
    let advertised = state.advertised.find(event.server, &state.names);
    let broker = advertised.and_then(|advertised| advertised.broker);
    if broker.is_some_and(|id| state.has_announced_shutdown(id)) {
        return None;
    }

    let failure = Failure::new(Symptom::CannotConnect { is_refused }, event.at);
    let known = event.known_server();
    let is_controller = known.is_controller || event.tcp.is_some_and(|tcp| tcp.is_controller_port);
    if !is_controller || !is_refused {
        return Some(failure);
    }
    // Controllers start in any order, and a quorum goes on working while one of several restarts.
    let now = event.at.time;
    let is_replaced = state
        .servers
        .has_other_controller_responded(event.server, now - BRIEF, now);
    Some(failure.normal_for(if known.is_up && !is_replaced { RESTART } else { PATIENCE }))
}

/// The mark for a new connection that ends although the client waits for a response. Returns `None` for any other end.
fn closed_unserved(event: &EventContext, tcp: &TcpFrame, marks: &Marks) -> Option<Failure> {
    let is_served = event
        .connection
        .is_some_and(|connection| connection.first_regular_response.is_some());
    let is_one_way = event.connection.is_some_and(|connection| connection.is_one_way);
    if is_served || is_one_way || !tcp.has(seen::SYN) || event.may_lack_answer() {
        return None;
    }

    let request = event.pending_request();
    if tcp.sender != event.side {
        // The client answers for a request with which it works, because its other connections may be served.
        let is_waiting = match request {
            Some(request) => request.fact.info.is_controller_request() || !is_workload_api(request.api.0),
            None => event.is_unanswered(),
        };
        if !is_waiting {
            return None;
        }
        let failure = Failure::new(Symptom::ClosedEarly, event.at);
        if is_turned_away(event, marks) {
            return Some(failure.lasting(Persistence::Final));
        }
        return Some(failure);
    }

    let request = request.filter(|request| !request.waits_for_group())?;
    let allowed = event.connection?.max_wait_of(request.api.0) + LATE_RESPONSE;
    let sent = event.state.pdus.frame_ref(request.request)?;
    if event.at.time - request.sent_at >= allowed {
        Some(
            Failure::new(Symptom::NoFirstResponse, event.at)
                .since(sent)
                .final_after(HANG),
        )
    } else {
        None
    }
}

/// Whether a server that responds to ApiVersions keeps closing the connections of a host that it has never served. It is
/// not restarting: then it would close them all at once, and not respond on the next ones.
fn is_turned_away(event: &EventContext, marks: &Marks) -> bool {
    let endpoint = component(event.client.host, event.server);
    let has_responded = event
        .connection
        .is_some_and(|connection| connection.exchanges.has_seen_response());
    let is_repeated = marks.current(endpoint).any(|episode| {
        let has_lasted = event.at.time - episode.first.at.time >= SAME_EVENT;
        episode.symptom == Symptom::ClosedEarly && episode.attempts >= REPEATED && has_lasted
    });
    has_responded && is_repeated && !marks.has_worked(endpoint)
}

/// Drops the endpoints that may not be Kafka's, and judges the others by what else their hosts have reached.
pub(super) fn at_end(end: &mut MarksAtEnd, marks: &Marks) {
    let state = end.state;
    let mut served_hosts = HashSet::default();
    for (component, ()) in marks.working.iter() {
        if let Component::Endpoint { client_host, .. } = component {
            served_hosts.insert(client_host);
        }
    }
    let is_one_way = state.capture_defects().is_one_way();

    end.symptoms.retain(|component, symptoms| {
        let Component::Endpoint { client_host, server } = *component else {
            return true;
        };
        let is_host_served = served_hosts.contains(&client_host);
        symptoms.0.retain_mut(|history| match &mut history.current {
            Some(episode) => judge_episode(episode, server, is_host_served, state),
            None => is_kafka(server, state),
        });
        !is_one_way && !symptoms.0.is_empty()
    });
}

/// Adapts an episode that has not ended to what else its host has reached. Returns whether it is about Kafka at all.
fn judge_episode(episode: &mut Failure, server: Endpoint, is_host_served: bool, state: &State) -> bool {
    // These are only recorded for traffic that looks like Kafka's.
    if matches!(
        episode.symptom,
        Symptom::UnknownHost | Symptom::EncryptedRequestUnanswered
    ) {
        return true;
    }
    // A server that exits loses its idle connections itself.
    if episode.symptom == Symptom::IdleConnectionLost && state.servers.get(server).went_down_after(episode.first.at) {
        return false;
    }
    // Clients try all addresses of a host name in turn.
    if state
        .servers
        .works_over_ipv4(server, episode.last.at.time, &state.names)
    {
        return false;
    }
    let is_handshake = matches!(
        episode.symptom,
        Symptom::HandshakeFailed | Symptom::ForeignResponse { .. }
    );
    let has_kafka_client = episode.client.is_some() || is_handshake;
    let is_node = is_node_at_controller(episode, server, state);
    if is_host_served {
        // A list of bootstrap servers may have spare addresses.
        episode.may_be_intended |= !has_kafka_client && !is_node && !is_known_as_kafka(server, state);
        return has_kafka_client || is_node || is_kafka(server, state);
    }

    // All attempts of this host have failed, which is worth a warning however short the capture is.
    if is_handshake {
        episode.persistence = Persistence::Final;
    } else if has_kafka_client && episode.attempts < REPEATED && episode.persistence == Persistence::Transient {
        episode.persistence = Persistence::Final;
        episode.may_be_intended = true;
    } else if is_node && !state.servers.is_any_served {
        episode.grace = TimeDelta::ZERO;
    }
    has_kafka_client || is_node || is_kafka(server, state) || has_broker_port(server, episode.symptom)
}

/// Whether failed connections look like those of a node that tries to reach a controller.
fn is_node_at_controller(episode: &Failure, server: Endpoint, state: &State) -> bool {
    let is_controller_port = state.ports.is_controller_port(server.port);
    let Some(kind) = state.servers.kind(Some(server.host), server.port, is_controller_port) else {
        return false;
    };
    let attempts = Occurrences::new(episode.first.at, episode.last.at, episode.attempts);
    match (episode.symptom, kind) {
        (Symptom::HandshakeIncomplete, _) => true,
        // TCP sets the pace of these attempts.
        (Symptom::CannotConnect { is_refused: false }, ServerKind::NearControllerPort(port)) => {
            may_be_typo_of(server.port, port) && attempts.duration() >= WRONG_ADDRESS
        }
        // If nothing listens, only the pace of the attempts shows that the port is meant for Kafka.
        _ => is_at_pace(&attempts),
    }
}

/// Whether a server has responded like Kafka, or a broker advertises its address.
fn is_known_as_kafka(server: Endpoint, state: &State) -> bool {
    state.servers.get(server).is_kafka
        || state.encrypted.servers.get(&server).is_some()
        || state.advertised.find(server, &state.names).is_some()
}

/// Whether a server is known as Kafka, or has a port that the user has configured for Kafka in this capture.
fn is_kafka(server: Endpoint, state: &State) -> bool {
    let is_controller = state.ports.is_controller_port(server.port) && state.servers.has_controllers();
    is_known_as_kafka(server, state) || is_controller || state.ports.brokers.contains(&server.port)
}

/// Whether brokers usually have the port of a server. An ephemeral port only counts if something listens on it.
fn has_broker_port(server: Endpoint, symptom: Symptom) -> bool {
    const FIRST_EPHEMERAL_PORT: u16 = 32_768;
    let is_listening = !matches!(symptom, Symptom::CannotConnect { .. });
    let is_common = is_common_broker_port(server.port) && (is_listening || server.port < FIRST_EPHEMERAL_PORT);
    is_common || (is_listening && resembles_default_port(server.port))
}
