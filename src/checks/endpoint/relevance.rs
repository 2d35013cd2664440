//! Decides at the end which of the failing endpoints are Kafka's, and how much their failures matter.

use foldhash::HashSet;

use super::addresses::UNKNOWN_HOST;
use super::closed::CLOSED_EARLY;
use super::connect::{CANNOT_CONNECT, HANDSHAKE_INCOMPLETE, is_at_pace};
use super::foreign::FOREIGN_RESPONSE;
use super::path::{DATA_UNACKNOWLEDGED, IDLE_CONNECTION_LOST, REQUEST_LOST, TRANSFER_INCOMPLETE};
use super::tls::HANDSHAKE_FAILED;
use super::unanswered::{BROKER_HANGS, ENCRYPTED_UNANSWERED, NO_FIRST_RESPONSE};
use super::unidentified::is_assumed;
use crate::checks::words::NO_RESPONSE_OUTCOME;
use crate::diagnosis::component::Component;
use crate::diagnosis::episode::{Failure, Persistence};
use crate::diagnosis::recorder::Recorder;
use crate::diagnosis::rule::Rule;
use crate::net::ports::{FIRST_EPHEMERAL_PORT, is_common_broker_port, may_be_typo_of, resembles_default_port};
use crate::state::State;
use crate::state::endpoint::server::ServerKind;
use crate::thresholds::{BRIEF, REPEATED, WRONG_ADDRESS};
use crate::util::name::Endpoint;
use crate::util::time::TimeDelta;

/// The symptoms that are recorded for any server that may be Kafka's.
static OF_ANY_SERVER: [&Rule; 9] = [
    &CANNOT_CONNECT,
    &HANDSHAKE_INCOMPLETE,
    &HANDSHAKE_FAILED,
    &FOREIGN_RESPONSE,
    &CLOSED_EARLY,
    &NO_FIRST_RESPONSE,
    &IDLE_CONNECTION_LOST,
    &TRANSFER_INCOMPLETE,
    &DATA_UNACKNOWLEDGED,
];

/// Drops the endpoints that may not be Kafka's, and judges the others by what else their hosts have reached.
pub(super) fn at_end(state: &State, out: &mut Recorder) {
    // If only one direction was captured, every connection seems to fail.
    if state.byte_account().is_one_way() {
        out.revise(&OF_ANY_SERVER, |_, _| false);
        out.revise(
            &[&UNKNOWN_HOST, &ENCRYPTED_UNANSWERED, &BROKER_HANGS, &REQUEST_LOST],
            |_, _| false,
        );
        return;
    }

    let mut served_hosts = HashSet::default();
    for component in out.working() {
        if let Component::Endpoint { client_host, .. } = component {
            served_hosts.insert(client_host);
        }
    }
    out.revise(&OF_ANY_SERVER, |episode, _| match episode.component {
        Component::Endpoint { client_host, server } if episode.is_open() => {
            // Clients try all addresses of a host name in turn.
            if state
                .endpoints
                .servers
                .works_over_ipv4(server, episode.last.at.time, &state.names)
            {
                return false;
            }
            // A failed handshake only lacks a cause if its host has completed another one.
            let may_have_exited = *episode.symptom == HANDSHAKE_FAILED && episode.causes.is_empty();
            let is_host_served = served_hosts.contains(&client_host) || may_have_exited;
            if episode.grace < TimeDelta::MAX && judge_episode(&mut episode.failure, server, is_host_served, state) {
                return true;
            }
            if episode.grace < TimeDelta::MAX && is_assumed(server, state) {
                // A port proves nothing, so this is a warning at most, and only if it lasts.
                episode.failure.may_be_intended = true;
                episode.failure.grace = BRIEF;
                return true;
            }
            // The episode does not count, but its cause is still worth a note.
            episode.failure.grace = TimeDelta::MAX;
            !episode.causes.is_empty()
        }
        Component::Endpoint { server, .. } => is_kafka(server, state),
        _ => true,
    });
}

/// Adapts an episode that has not ended to what else its host has reached. Returns whether it is about Kafka at all.
fn judge_episode(episode: &mut Failure, server: Endpoint, is_host_served: bool, state: &State) -> bool {
    let is_handshake = [&HANDSHAKE_FAILED, &FOREIGN_RESPONSE].contains(&episode.symptom);
    let has_kafka_client = episode.involved.client.is_some() || is_handshake;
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
    } else if is_node && !state.endpoints.servers.is_any_served {
        episode.grace = TimeDelta::ZERO;
    }
    has_kafka_client || is_node || is_kafka(server, state) || has_broker_port(server, episode.symptom)
}

/// Whether failed connections look like those of a node that tries to reach a controller.
fn is_node_at_controller(episode: &Failure, server: Endpoint, state: &State) -> bool {
    let is_controller_port = state.capture.ports.is_controller_port(server.port) && !state.is_broker_address(server);
    let Some(kind) = state
        .endpoints
        .servers
        .kind(Some(server.host), server.port, is_controller_port)
    else {
        return false;
    };
    let attempts = episode.seen();
    let is_syn_unanswered = *episode.symptom == CANNOT_CONNECT && episode.outcome == Some(NO_RESPONSE_OUTCOME);
    match kind {
        _ if *episode.symptom == HANDSHAKE_INCOMPLETE => true,
        // TCP sets the pace of these attempts.
        ServerKind::NearControllerPort(port) if is_syn_unanswered => {
            may_be_typo_of(server.port, port) && attempts.duration() >= WRONG_ADDRESS
        }
        // If nothing listens, only the pace of the attempts shows that the port is meant for Kafka.
        _ => is_at_pace(&attempts),
    }
}

/// Whether a server has responded like Kafka, or a broker advertises its address.
fn is_known_as_kafka(server: Endpoint, state: &State) -> bool {
    state.endpoints.servers.get(server).is_kafka
        || state.clients.encrypted.servers.get(&server).is_some()
        || state.endpoints.advertised.find(server, &state.names).is_some()
}

/// Whether a server is known as Kafka, or has a port that the user has configured for Kafka in this capture.
fn is_kafka(server: Endpoint, state: &State) -> bool {
    let is_controller =
        state.capture.ports.is_controller_port(server.port) && state.endpoints.servers.has_controllers();
    is_known_as_kafka(server, state) || is_controller || state.capture.ports.brokers.contains(&server.port)
}

/// Whether brokers usually have the port of a server. An ephemeral port only counts if something listens on it.
fn has_broker_port(server: Endpoint, symptom: &Rule) -> bool {
    let is_listening = *symptom != CANNOT_CONNECT;
    let is_common = is_common_broker_port(server.port) && (is_listening || server.port < FIRST_EPHEMERAL_PORT);
    is_common || (is_listening && resembles_default_port(server.port))
}
