//! Decides at the end which of the failing endpoints are Kafka's, and how much their failures matter.

use std::cmp::Reverse;

use foldhash::{HashMap, HashSet};
use kraft_net::ports::{FIRST_EPHEMERAL_PORT, is_common_broker_port, resembles_default_port};
use kraft_protocol::util::{Endpoint, FrameRef, Name, OrderBy, TimeDelta, is_loopback};
use kraft_state::thresholds::{MIN_SUSTAINED_TIME, REPEATED, SAME_EVENT};
use kraft_state::{Occurrences, State};

use super::path::{DATA_UNACKNOWLEDGED, IDLE_CONNECTION_LOST, REQUEST_LOST, TRANSFER_INCOMPLETE};
use super::step::{
    API_VERSIONS_ABANDONED, CANNOT_CONNECT, CLOSED_EARLY, Ending, FOREIGN_RESPONSE, FailedStep, HANDSHAKE_FAILED,
    HANDSHAKE_INCOMPLETE, NO_FIRST_RESPONSE, SASL_ABANDONED, Step, UNKNOWN_HOST, is_at_client_hello,
};
use super::unanswered::{BROKER_HANGS, ENCRYPTED_UNANSWERED};
use super::unidentified::is_assumed;
use crate::checks::context::is_like_node;
use crate::checks::giving_up::ClientSuccesses;
use crate::{
    Circumstance, Circumstances, Component, ConnectionOutcome, Episode, Failure, FailureSink, Finalizer, Persistence,
    Rule,
};

/// The symptoms that are recorded for any server that may be Kafka's.
static OF_ANY_SERVER: [&Rule; 11] = [
    &API_VERSIONS_ABANDONED,
    &SASL_ABANDONED,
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
pub(super) fn at_end(state: &State, successes: &ClientSuccesses, out: &mut Finalizer) {
    drop_one_way(state, out);
    end_shared_outages(out);

    // A past episode needs no circumstances, but a server that is known as Kafka.
    let relevance = |episode: &Episode| match episode.component {
        Component::Endpoint { client_host, server } if episode.is_open() => {
            judge_open(episode, client_host, server, successes.is_served(client_host), state)
        }
        Component::Endpoint { client_host, server } if !is_kafka(client_host, server, state) => None,
        _ => Some(Circumstances::NONE),
    };
    out.drop_if(&OF_ANY_SERVER, |episode, _| relevance(episode).is_none());
    out.weigh(&OF_ANY_SERVER, |episode, _| {
        relevance(episode).unwrap_or(Circumstances::NONE)
    });

    // Once the backlog of a server that hangs is full, its host ignores SYNs. That is still the same outage.
    out.qualify(
        &[&NO_FIRST_RESPONSE],
        Circumstance::ServerStillDown,
        |episode, engine| {
            let connects = engine.current(episode.component, &CANNOT_CONNECT);
            let goes_on =
                connects.is_some_and(|connects| connects.failure.outcome == Some(ConnectionOutcome::NoResponse));
            goes_on && episode.is_open() && episode.failure.seen().duration() >= MIN_SUSTAINED_TIME
        },
    );

    // A program that exits closes its connections, too, whatever they are doing.
    out.qualify(&[&SASL_ABANDONED], Circumstance::ImpatientClient, |episode, _| {
        episode.failure.attempts < REPEATED || episode.failure.seen().duration() < SAME_EVENT
    });

    judge_abandoned_handshakes(state, out);

    let of_setup = [
        &SASL_ABANDONED,
        &CANNOT_CONNECT,
        &CLOSED_EARLY,
        &NO_FIRST_RESPONSE,
        &ENCRYPTED_UNANSWERED,
    ];
    out.qualify(&of_setup, Circumstance::GaveUp, |episode, _| {
        episode.is_open() && is_conclusive(episode, state) && successes.has_given_up(episode)
    });
}

/// Judges the clients that disconnect at ApiVersions or SASL by whether they have ever got further. Other clients on their
/// host say nothing about that.
fn judge_abandoned_handshakes(state: &State, out: &mut Finalizer) {
    let is_served = |episode: &Episode| {
        let client = episode.client().and_then(|client| state.clients.get(client));
        client.is_some_and(|client| client.is_served)
    };
    // Some clients take a new connection for the retry, and others exit at just that moment.
    out.drop_if(&[&API_VERSIONS_ABANDONED], |episode, _| {
        (!episode.is_open() || is_served(episode)) && episode.longest_span() < MIN_SUSTAINED_TIME
    });
    out.weigh(&[&API_VERSIONS_ABANDONED, &SASL_ABANDONED], |episode, _| {
        // Java authenticates without its client id, and is then served under another key.
        let has_id = episode.client().is_some_and(|client| client.id.is_some());
        let has_never_worked = episode.is_open() && has_id && !is_served(episode) && episode.failure.attempts > 1;
        Circumstances::NONE
            .and_if(has_never_worked, Circumstance::NeverWorked)
            .and_if(
                has_never_worked && episode.failure.attempts < REPEATED,
                Circumstance::FewAttempts,
            )
    });
}

/// Ends the failures of the hosts that have not tried again, if another host has failed in the same way at the same time,
/// and has got through since. The success of just any host would prove nothing, because a firewall may block a single one.
fn end_shared_outages(out: &mut Finalizer) {
    /// The maximum number of ended outages of a server with which each open one is compared.
    const MAX_COMPARED: usize = 64;

    let symptoms = [&CANNOT_CONNECT, &HANDSHAKE_INCOMPLETE, &NO_FIRST_RESPONSE];
    let mut ended: HashMap<_, Vec<(Occurrences, FrameRef)>> = HashMap::default();
    for episode in out
        .engine()
        .episodes()
        .filter(|episode| symptoms.contains(&episode.failure.symptom))
    {
        if let Some(recovery) = episode.recovered_at() {
            let outages = ended
                .entry((episode.server(), episode.failure.symptom.info.name))
                .or_default();
            outages.push((episode.failure.seen(), recovery.at));
        }
    }
    for outages in ended.values_mut() {
        outages.order_by(|(failures, _)| (Reverse(failures.duration()), failures.first.frame));
        outages.truncate(MAX_COMPARED);
    }
    out.resolve(&symptoms, |episode, _| {
        let own = episode.failure.seen();
        let outages = ended.get(&(episode.server(), episode.failure.symptom.info.name));
        outages.into_iter().flatten().any(|(other, recovery)| {
            // Hosts notice an outage at different times, and some give up at once.
            let noticed_until = own.last.time.max(own.first.time + MIN_SUSTAINED_TIME);
            let overlaps = other.first.time <= noticed_until && own.first.frame < other.last.frame;
            overlaps && own.last.frame < recovery.frame
        })
    });
}

/// Drops the failures among hosts of which only one direction was captured. There, every connection seems to fail.
fn drop_one_way(state: &State, out: &mut Finalizer) {
    let account = state.byte_account();
    if account.one_way_hosts.is_empty() {
        return;
    }
    let sets_of = |hosts: &HashSet<Name>| hosts.iter().map(|host| state.host_set(*host)).collect::<HashSet<_>>();
    let one_way = sets_of(&account.one_way_hosts);
    let two_way = sets_of(&account.two_way_hosts);
    let is_credible = |episode: &Episode| {
        let client_host = episode.component.client().map(|client| client.host);
        let server_host = episode.failure.attributes.server.map(|server| server.host);
        let is_in = |sets: &HashSet<_>| {
            client_host
                .iter()
                .chain(&server_host)
                .any(|host| sets.contains(&state.host_set(*host)))
        };
        // Hosts without any message are taken to be captured like the others.
        is_in(&two_way) || (!is_in(&one_way) && !two_way.is_empty())
    };
    out.drop_if(&OF_ANY_SERVER, |episode, _| !is_credible(episode));
    out.drop_if(
        &[&UNKNOWN_HOST, &ENCRYPTED_UNANSWERED, &BROKER_HANGS, &REQUEST_LOST],
        |episode, _| !is_credible(episode),
    );
}

/// Judges an episode that has not ended by what ties its server to Kafka. Returns its circumstances, or `None` to drop it.
fn judge_open(
    episode: &Episode,
    client_host: Name,
    server: Endpoint,
    is_host_served: bool,
    state: &State,
) -> Option<Circumstances> {
    let servers = &state.endpoints.servers;
    // Clients try all addresses of a host name in turn.
    if servers.works_over_ipv4(server, episode.failure.last.at.time, &state.names) {
        return None;
    }
    let counts = episode.failure.grace() < TimeDelta::MAX;
    // A failed handshake only lacks a cause if its host has completed another one.
    let may_have_exited = *episode.failure.symptom == HANDSHAKE_FAILED && episode.causes.is_empty();
    let is_served = is_host_served || may_have_exited;
    let mut circumstances = Circumstances::NONE;
    if counts {
        let is_about_kafka;
        (circumstances, is_about_kafka) = weigh_by_host(episode, client_host, server, is_served, state);
        if is_about_kafka {
            return Some(circumstances);
        }
    }

    let hosts = state.path_facts(client_host, server);
    // A proxy on localhost connects from another address of its machine.
    let localhost = state.endpoints.hosts.of_localhost();
    let are_all_unanswered =
        (hosts.has_requests || localhost.has_requests) && !hosts.has_responses && !localhost.has_responses;
    let may_be_behind_proxy = are_all_unanswered && state.capture.ports.is_server_port(server.port);
    let is_refused = episode.failure.outcome == Some(ConnectionOutcome::Refused);
    if counts && (may_be_behind_proxy || is_assumed(client_host, server, is_refused, state)) {
        return Some(circumstances.and(Circumstance::PortAssumed));
    }
    // The episode does not count, but its cause is still worth a note.
    (!episode.causes.is_empty()).then_some(circumstances.and(Circumstance::NotKafka))
}

/// Whether one failure is enough if its host then gives up. It must be at a Kafka address, and not at a guessed port.
fn is_conclusive(episode: &Episode, state: &State) -> bool {
    let failure = &episode.failure;
    let Some((client_host, server)) = episode
        .component
        .client()
        .map(|client| client.host)
        .zip(failure.attributes.server)
    else {
        return false;
    };
    let is_kafka = is_kafka(client_host, server, state);
    let known = state.endpoints.servers.get(server);
    // Within `MIN_SUSTAINED_TIME` of the last attempt, the server may still be starting, and the client may still retry.
    let has_stayed_away = state.silence_since(failure.last.at.time) >= MIN_SUSTAINED_TIME;
    if *failure.symptom == CANNOT_CONNECT {
        return is_kafka && !known.is_up && has_stayed_away;
    }

    let is_closed_at = |step| failure.is_for(FailedStep::new(step, Ending::ByServer));
    // On a published port, `docker-proxy` turns a refusal into a close.
    let may_be_refusal = is_closed_at(Step::ApiVersions) && is_loopback(&state.names.bytes(server.host));
    // The clients of a broker that stops go on at another one. While it runs, it responds to anybody's ApiVersions.
    let may_be_stopping = known.went_down_after(failure.last.at) || (known.is_kafka && is_closed_at(Step::ApiVersions));
    if may_be_stopping || (may_be_refusal && !has_stayed_away) {
        return false;
    }
    // Scanners and HTTP probes fail at brokers, too.
    has_kafka_client(failure, server, state) || (is_kafka && !is_closed_at(Step::OtherData))
}

/// Whether a client has sent a Kafka request, or has begun TLS on a port that is configured for Kafka.
fn has_kafka_client(episode: &Failure, server: Endpoint, state: &State) -> bool {
    let ports = &state.capture.ports;
    let is_configured = ports.is_server_port(server.port) || ports.is_tls_only_port(server.port);
    let has_begun_tls =
        is_at_client_hello(episode) || episode.is_for(FailedStep::new(Step::EncryptedRequest, Ending::ByServer));
    episode.attributes.client.is_some()
        || [&HANDSHAKE_FAILED, &ENCRYPTED_UNANSWERED].contains(&episode.symptom)
        || (is_configured && has_begun_tls)
}

/// The circumstances of an open episode, given what else its host has reached, and whether it is about Kafka at all.
fn weigh_by_host(
    episode: &Episode,
    client_host: Name,
    server: Endpoint,
    is_host_served: bool,
    state: &State,
) -> (Circumstances, bool) {
    let is_handshake = [&HANDSHAKE_FAILED, &FOREIGN_RESPONSE].contains(&episode.failure.symptom);
    let has_kafka_client = has_kafka_client(&episode.failure, server, state);
    let is_node = is_node_at_controller(&episode.failure, client_host, server, state);
    let is_about_kafka = has_kafka_client || is_node || is_kafka(client_host, server, state);
    let none = Circumstances::NONE;
    if is_host_served {
        // A list of bootstrap servers may have spare addresses.
        let may_be_spare = !has_kafka_client && !is_node && !is_known_as_kafka(client_host, server, state);
        return (none.and_if(may_be_spare, Circumstance::WorksElsewhere), is_about_kafka);
    }

    // All attempts of this host have failed, which is worth a warning however short the capture is.
    let is_brief = episode.failure.attempts < REPEATED && episode.failure.persistence() == Persistence::Transient;
    let circumstances = if is_handshake {
        none.and(Circumstance::NeverWorked)
    } else if has_kafka_client && is_brief {
        none.and(Circumstance::NeverWorked).and(Circumstance::FewAttempts)
    } else {
        let is_alone = is_node && !state.path_facts(client_host, server).has_responses;
        none.and_if(is_alone, Circumstance::NoController)
    };
    (
        circumstances,
        is_about_kafka || has_broker_port(server, episode.failure.symptom),
    )
}

/// Whether failed connections look like those of a node that tries to reach a controller.
fn is_node_at_controller(episode: &Failure, client_host: Name, server: Endpoint, state: &State) -> bool {
    if *episode.symptom == HANDSHAKE_INCOMPLETE {
        return state.server_kind(client_host, server).is_some();
    }
    let is_syn_unanswered =
        *episode.symptom == CANNOT_CONNECT && episode.outcome == Some(ConnectionOutcome::NoResponse);
    is_like_node(client_host, server, !is_syn_unanswered, &episode.seen(), state)
}

/// Whether a server has responded like Kafka, or a broker advertises its address.
fn is_known_as_kafka(client_host: Name, server: Endpoint, state: &State) -> bool {
    state.endpoints.servers.get(server).is_kafka
        || state.clients.encrypted.servers.get(&server).is_some()
        || state.advertised_to(client_host, server).is_some()
}

/// Whether a server is known as Kafka, or has a port that the user has configured for Kafka in this capture.
fn is_kafka(client_host: Name, server: Endpoint, state: &State) -> bool {
    let is_controller =
        state.is_controller_port(client_host, server) && state.path_facts(client_host, server).has_controllers();
    is_known_as_kafka(client_host, server, state) || is_controller || state.capture.ports.brokers.contains(&server.port)
}

/// Whether the port of `server` is a common broker port. An ephemeral port only counts if something listens on it.
fn has_broker_port(server: Endpoint, symptom: &Rule) -> bool {
    let is_listening = *symptom != CANNOT_CONNECT;
    let is_common = is_common_broker_port(server.port) && (is_listening || server.port < FIRST_EPHEMERAL_PORT);
    is_common || (is_listening && resembles_default_port(server.port))
}
