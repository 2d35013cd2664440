//! A server does not accept connections: it refuses them, or does not respond to the SYN.

use super::suspect::Suspect;
use crate::checks::context::{EventContext, NetworkEvent};
use crate::checks::words::NO_RESPONSE_OUTCOME;
use crate::diagnosis::episode::{Detail, Failure};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::recorder::{Recorder, any_of};
use crate::diagnosis::rule::rules;
use crate::diagnosis::sentence::{Extent, Sentence, say};
use crate::net::ports::{FIRST_EPHEMERAL_PORT, is_common_broker_port, resembles_default_port};
use crate::net::tcp::{LOSS_TIMEOUT, TcpEvent};
use crate::state::State;
use crate::state::client::encrypted::BootstrapContact;
use crate::state::endpoint::advertised::AdvertisedBroker;
use crate::state::endpoint::server::ServerKind;
use crate::state::occurrences::Occurrences;
use crate::thresholds::{
    BRIEF, LATE_RESPONSE, NODE_RETRY_INTERVAL, PATIENCE, REPEATED, RESTART, SAME_EVENT, WRONG_ADDRESS,
};
use crate::util::name::{Endpoint, is_loopback};
use crate::util::time::Timestamp;

rules! {
    symptom CANNOT_CONNECT = "cannot_connect", "Connection attempts fail";
    symptom HANDSHAKE_INCOMPLETE = "handshake_incomplete", "Client does not complete the TCP handshake";
    cause NO_BROKER_FOUND = "no_broker_found", Note, Sequence,
        "Client likely cannot reach a bootstrap server", of_connection, observation;
    cause ADVERTISED_ADDRESS = "advertised_address", Warn, Sequence,
        "Clients cannot reach the address that a broker advertises", of_connection;
    cause BROKER_UNREACHABLE = "broker_unreachable", Warn, Sequence,
        "Clients cannot reach a broker", of_connection, observation;
    cause CONNECTION_REFUSED = "connection_refused", Note, Sequence,
        "Connection to a controller was refused", of_connection, observation;
    cause NO_CONTROLLER_FOUND = "no_controller_found", Note, Sequence,
        "Connections to a usual port of controllers are refused", of_connection, observation;
    cause CONTROLLER_REFUSES = "controller_refuses_connections", Warn, Sequence,
        "Controller refuses all connections", of_connection, observation;
    cause SYN_UNANSWERED = "syn_unanswered", Note, Sequence,
        "Controller did not respond to a connection attempt", of_connection, observation;
    cause CONTROLLER_UNREACHABLE = "controller_unreachable", Warn, Sequence,
        "Controller does not respond to connection attempts", of_connection, observation;
}

/// Where to look if nothing has ever responded at the address of a controller.
const CHECK_ADDRESS: &str = "Check that a controller listens at this address of controller.quorum.bootstrap.servers";

/// The minimum number of attempts in that time. Kafka retries within a second; TCP doubles its intervals.
const REFUSALS: u32 = 8;
const SYNS: u32 = 4;

/// Checks the TCP handshake.
pub(super) fn on_event(context: &EventContext, out: &mut Recorder) {
    let endpoint = context.endpoint();
    match context.event {
        NetworkEvent::Tcp(TcpEvent::Accepted) => out.recovery(endpoint, Detail::Whole, any_of(&[&CANNOT_CONNECT])),
        NetworkEvent::Tcp(TcpEvent::Refused | TcpEvent::SynRetransmitted) => on_failed_attempt(context, out),
        NetworkEvent::Tcp(TcpEvent::SynAfterAccept) => {
            let text = say!(
                "{host} repeated its SYN to {server} after the SYN-ACK {often}, without completing the connection",
                host = context.host(),
                server = context.server,
                often = Extent::HowOften
            );
            let remedy = "The SYN-ACK does not arrive, or not from the address that the client has called. Check the route back, and any NAT";

            let failure = context.failure(&HANDSHAKE_INCOMPLETE).saying(text, remedy);
            out.failure(endpoint, failure.outcome("incomplete"));
        }
        _ => {}
    }
}

fn on_failed_attempt(context: &EventContext, out: &mut Recorder) {
    let Some(mut failure) = cannot_connect(context) else {
        return;
    };
    let endpoint = context.endpoint();
    let state = context.state;
    // A client that gets through over IPv4 each time has not failed.
    let previous = out
        .current(endpoint, &CANNOT_CONNECT)
        .map(|episode| episode.last.at.time);
    if previous.is_some_and(|time| {
        state
            .endpoints
            .servers
            .works_over_ipv4(context.server, time, &state.names)
    }) {
        out.retract(endpoint, &CANNOT_CONNECT);
    }

    let server = IntendedServer::of(context);
    // Nodes retry within a second, so a longer pause lies between two outages.
    if matches!(server, IntendedServer::Controller) && is_refused(context) {
        failure.max_pause = BRIEF;
    }
    let mut episode = out.failure(endpoint, failure);
    let streak = episode.streak;
    let cause = match server {
        IntendedServer::BehindTls(contact) => advertised_over_tls(context, contact, streak),
        IntendedServer::Bootstrap => bootstrap(context, streak),
        IntendedServer::Advertised(advertiser) => advertised(context, advertiser, streak),
        IntendedServer::Controller if is_refused(context) => refused(context, streak),
        IntendedServer::Controller => unanswered(context, streak),
    };
    episode.because(cause.map(|cause| cause.once_per(streak.first.frame)));
}

/// The kind of server that a client wants to reach. That decides which causes are possible.
enum IntendedServer {
    /// A broker that an encrypted Metadata response may have named.
    BehindTls(BootstrapContact),
    Bootstrap,
    Advertised(AdvertisedBroker),
    Controller,
}

impl IntendedServer {
    fn of(context: &EventContext) -> IntendedServer {
        if context.known_server().is_controller {
            IntendedServer::Controller
        } else if let Some(contact) = encrypted_contact(context) {
            IntendedServer::BehindTls(contact)
        } else if is_bootstrap_server(context) {
            IntendedServer::Bootstrap
        } else {
            advertiser(context).map_or(IntendedServer::Controller, IntendedServer::Advertised)
        }
    }
}

/// Withdraws the guess that an address is a controller's, if a broker has turned out to advertise it.
pub(super) fn at_end(state: &State, out: &mut Recorder) {
    out.withdraw(&NO_CONTROLLER_FOUND, |cause| {
        let advertised = cause
            .occasion
            .involved
            .server
            .and_then(|server| state.endpoints.advertised.find(server, &state.names));
        advertised.is_some_and(|advertised| advertised.is_certain)
    });
}

fn is_refused(context: &EventContext) -> bool {
    context.after(TcpEvent::Refused).is_some()
}

/// The failure of a connection attempt that fails. Returns `None` if the server is a broker that has shut down in order.
fn cannot_connect(context: &EventContext) -> Option<Failure> {
    let state = context.state;
    let advertised = state.endpoints.advertised.find(context.server, &state.names);
    let broker = advertised.and_then(|advertised| advertised.broker);
    if broker.is_some_and(|id| state.has_announced_shutdown(id)) {
        return None;
    }

    let failure = context.failure(&CANNOT_CONNECT);
    let failure = if is_refused(context) {
        let text = say!(
            "{server} refused a connection from {host} {often}",
            server = context.server,
            host = context.host(),
            often = Extent::HowOften
        );
        let remedy = "Check that the server is running, and that it listens on this address";
        failure.saying(text, remedy).outcome("refused")
    } else {
        let text = say!(
            "{host} cannot connect to {server}: TCP retransmitted the SYN {often}",
            host = context.host(),
            server = context.server,
            often = Extent::HowOften
        );
        let remedy = "Check that the server is running, and the firewalls, NATs and routes in both directions";
        failure.saying(text, remedy).outcome(NO_RESPONSE_OUTCOME)
    };

    let known = context.known_server();
    let is_controller = known.is_controller || context.tcp.is_some_and(|tcp| tcp.is_controller_port);
    if !is_controller || !is_refused(context) {
        return Some(failure);
    }
    // Controllers start in any order, and a quorum goes on working while one of several restarts.
    let now = context.at.time;
    let is_replaced = state
        .endpoints
        .servers
        .has_other_controller_responded(context.server, now - BRIEF, now);
    Some(failure.normal_for(if known.is_up && !is_replaced { RESTART } else { PATIENCE }))
}

/// The cause and the remedy, if a client takes localhost for ::1 and does not try 127.0.0.1.
fn only_over_ipv6(context: &EventContext) -> Option<(Sentence, &'static str)> {
    let server = context.server;
    let names = &context.state.names;
    let is_only =
        names.equals(server.host, b"::1") && !context.state.endpoints.servers.has_failed_over_ipv4(server, names);
    (is_only && !context.known_server().is_up).then(|| {
        let cause = say!("{server} does not accept connections: the client resolves localhost to this IPv6 address", server);
        (cause, "The broker may listen only on IPv4: use 127.0.0.1 in bootstrap.servers and advertised.listeners. Otherwise it is down")
    })
}

/// Whether the server has a usual port of brokers, and no broker is known.
fn is_bootstrap_server(context: &EventContext) -> bool {
    let port = context.server.port;
    let state = context.state;
    let is_usual =
        state.capture.ports.brokers.contains(&port) || (is_common_broker_port(port) && port < FIRST_EPHEMERAL_PORT);
    is_usual && state.endpoints.advertised.is_empty() && !state.clients.has_any_bootstrapped
}

fn bootstrap(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    let server = context.server;
    let cause = say!(
        "{server} does not accept connections, and no broker was reached",
        server
    );
    // A client that tries 127.0.0.1, too, may take a moment for that.
    let over_ipv6 = only_over_ipv6(context);
    if over_ipv6.is_some() && streak.duration() < SAME_EVENT {
        return None;
    }
    let (cause, remedy) = over_ipv6.unwrap_or((
        cause,
        "Check whether the broker is down, and that `bootstrap.servers` has its address",
    ));
    (streak.count >= REPEATED).then(|| NO_BROKER_FOUND.says(cause, remedy))
}

/// The verb for a server that does not accept the connections of clients.
const fn how_it_fails(is_refused: bool) -> &'static str {
    if is_refused {
        "refuses connections from"
    } else {
        "does not respond to"
    }
}

/// The broker that advertises the server of an event. A capture may begin after the clients have learned the addresses,
/// so a server that has served them counts, too.
fn advertiser(context: &EventContext) -> Option<AdvertisedBroker> {
    if let Some(found) = context
        .state
        .endpoints
        .advertised
        .find(context.server, &context.state.names)
    {
        return Some(found);
    }
    let may_be_controller = context.tcp?.is_controller_port && context.state.endpoints.servers.has_controllers();
    if !context.known_server().is_kafka || !context.state.clients.has_any_bootstrapped || may_be_controller {
        return None;
    }
    Some(AdvertisedBroker {
        address: context.server,
        broker: None,
        is_certain: true,
    })
}

fn advertised(context: &EventContext, advertiser: AdvertisedBroker, streak: Occurrences) -> Option<Finding> {
    let is_refused = is_refused(context);
    let AdvertisedBroker {
        address: server,
        broker: id,
        is_certain,
    } = advertiser;
    // If the address has worked, or clients work with other brokers, it is likely right: the broker may be restarting.
    let is_right = context.known_server().is_up || context.state.clients.has_any_bootstrapped;
    if streak.count < REPEATED || streak.duration() < if is_right { RESTART } else { SAME_EVENT } {
        return None;
    }

    let broker = id.map_or(say!("a broker"), |id| say!("broker {id}", id));
    let fails = how_it_fails(is_refused);
    if is_right {
        let cause = say!(
            "{server} {fails} clients, so they cannot reach {broker}",
            server,
            fails,
            broker
        );
        let remedy = "Check whether that broker is down. If it is running, check the route to this address";
        return Some(BROKER_UNREACHABLE.says(cause, remedy));
    }
    let advertises = if is_certain || id.is_some() {
        "advertises"
    } else {
        "likely advertises"
    };
    let cause = say!(
        "{server} {fails} clients, but {broker} {advertises} this address",
        server,
        fails,
        broker,
        advertises
    );
    let check = "Check advertised.listeners of all brokers: clients must be able to reach each of them";
    let remedy = only_over_ipv6(context).map_or(check, |(_, remedy)| remedy);
    let cause = if is_certain { cause } else { cause.likely() };
    Some(ADVERTISED_ADDRESS.says(cause, remedy))
}

/// The cause and the remedy for a controller that has refused connections for too long.
fn nobody_listens(context: &EventContext, suspect: Suspect, since: Timestamp) -> (Sentence, &'static str) {
    let server = context.server;
    if let ServerKind::NearControllerPort(port) = suspect.kind {
        let cause = say!(
            "{server} refuses all connections, but another controller uses port {port}",
            server,
            port
        );
        return (cause, CHECK_ADDRESS);
    }
    if !suspect.was_up {
        return (say!("{server} refuses all connections", server), CHECK_ADDRESS);
    }
    let remedy = if context
        .state
        .endpoints
        .servers
        .has_other_controller_responded(server, since, context.at.time)
    {
        "Check whether it is down, and see its log. Another controller leads"
    } else {
        "Check whether it is down, and see its log. No other controller responds"
    };
    (say!("Controller {server} refuses all connections", server), remedy)
}

fn refused(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    // That a broker is restarted is no problem of its clients' configuration.
    let server = context.server;
    let suspect = Suspect::of(context).filter(|suspect| suspect.kind != ServerKind::Kafka)?;
    let is_node = !suspect.was_up && is_at_pace(&streak);
    let is_known = (suspect.is_certain || is_node) && suspect.kind != ServerKind::UsualPort;
    if is_known
        && streak.count >= REFUSALS
        && !suspect.is_spared(context, &streak)
        && is_too_long(context, suspect, &streak)
    {
        let (cause, remedy) = nobody_listens(context, suspect, streak.first.time);
        return Some(CONTROLLER_REFUSES.says(cause, remedy));
    } else if suspect.is_certain {
        let cause = say!("{server} refused connections (RST): nothing listened there", server);
        let remedy = "Check whether this controller was running at the time";
        return Some(CONNECTION_REFUSED.says(cause, remedy));
    } else if is_node {
        // Several clients on one host retry as often as one node.
        let cause = say!(
            "{server} refuses all connections, on a port that controllers often use",
            server
        );
        let remedy = "Check that a controller listens there. If clients connect there, check advertised.listeners";
        return Some(NO_CONTROLLER_FOUND.says(cause, remedy));
    }
    None
}

/// Whether attempts come at the interval of Kafka's nodes. If only the port indicates a controller, this tells them from other programs.
pub(crate) fn is_at_pace(streak: &Occurrences) -> bool {
    streak.count >= 6
        && streak.duration() >= LATE_RESPONSE
        && streak.duration() <= NODE_RETRY_INTERVAL * i64::from(streak.count)
}

/// Whether a server has refused connections for too long, since there are controllers or since there are none.
fn is_too_long(context: &EventContext, suspect: Suspect, streak: &Occurrences) -> bool {
    let servers = &context.state.endpoints.servers;
    let patience = if suspect.was_up {
        RESTART
    } else if servers.has_controllers() && !context.state.cluster.quorums.awaits_voter() {
        // All controllers are known, and this is not one of them.
        WRONG_ADDRESS
    } else {
        // Brokers may be started before their controllers.
        PATIENCE
    };
    context.at.time
        - streak
            .first
            .time
            .max(servers.controllers_since.unwrap_or(Timestamp::MIN))
        >= patience
}

fn unanswered(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    let server = context.server;
    let suspect = Suspect::controller(context)?;
    let lasts = streak.duration() >= WRONG_ADDRESS && streak.count >= SYNS && !suspect.is_spared(context, &streak);
    let cause = say!("{server} does not respond to connection attempts", server);
    match suspect.kind {
        ServerKind::NearControllerPort(port) if lasts && !suspect.was_up => {
            let cause = say!(
                "{server} does not respond, but another controller uses port {port}",
                server,
                port
            );
            return Some(CONTROLLER_UNREACHABLE.says(cause, CHECK_ADDRESS));
        }
        ServerKind::NearControllerPort(_) => {}
        // Any program repeats its SYN several times.
        _ if lasts && (suspect.is_certain || streak.count >= 2 * SYNS) => {
            let remedy = "Check that the controller has this address, and that it can be reached through all firewalls";
            return Some(CONTROLLER_UNREACHABLE.says(cause, remedy));
        }
        _ if suspect.is_certain => return Some(SYN_UNANSWERED.says(cause, "")),
        _ => {}
    }
    None
}

/// The broker that has responded to this host over TLS, if the server of the event may be another one of its cluster.
fn encrypted_contact(context: &EventContext) -> Option<BootstrapContact> {
    let state = context.state;
    let server = context.server;
    let contact = state.clients.encrypted.contact_of(context.client.host, &state.names)?;
    let has_same_port = server.port == contact.server.port;
    let has_broker_port = state.capture.ports.is_server_port(server.port)
        || state.capture.ports.is_tls_only_port(server.port)
        || resembles_default_port(server.port);
    let may_be_broker = has_same_port || (has_broker_port && !context.tcp?.is_controller_port);
    if context.known_server().is_kafka || !may_be_broker {
        return None;
    }
    Some(*contact)
}

/// The Metadata responses cannot be read, so no cause is proven.
fn advertised_over_tls(context: &EventContext, contact: BootstrapContact, streak: Occurrences) -> Option<Finding> {
    let state = context.state;
    let server = context.server;

    let is_local = |machine: Endpoint| is_loopback(&state.names.bytes(machine.host));
    // A client tries an address soon after it has learned it.
    let is_new = !context.known_server().is_up && contact.opened_at.is_some_and(|at| streak.first.time - at <= BRIEF);
    // A broker that restarts refuses connections, too. But then its clients have others to go on with.
    let is_wrong = is_new && (!contact.has_moved_on || (is_local(server) && !is_local(contact.server)));
    if streak.count < REPEATED || streak.duration() < if is_wrong { LOSS_TIMEOUT } else { RESTART } {
        return None;
    }

    let fails = how_it_fails(is_refused(context));
    if is_new {
        let cause = say!(
            "{server} {fails} clients, but {first} likely advertises it",
            server,
            fails,
            first = contact.server_by_name
        );
        let remedy = "Check advertised.listeners of all brokers: clients must be able to reach each of them. Otherwise that broker is down";
        return Some(ADVERTISED_ADDRESS.says(cause.likely(), remedy));
    } else if server.port == contact.server.port {
        let server = state.clients.encrypted.servers.get(&server).copied().unwrap_or(server);
        let cause = say!("{server} {fails} clients", server, fails);
        let remedy = "Check whether that broker is down. If it is running, check the route to this address";
        return Some(BROKER_UNREACHABLE.says(cause, remedy));
    }
    None
}
