//! The causes for a server that refuses connections, or does not respond to the SYN.

use kraft_net::ports::{FIRST_EPHEMERAL_PORT, is_common_broker_port, resembles_default_port};
use kraft_net::tls::TlsSession;
use kraft_net::{IcmpError, LOSS_TIMEOUT, TcpEvent};
use kraft_protocol::util::{Endpoint, Timestamp, is_loopback};
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_SUSTAINED_TIME, REPEATED, RESTART, SAME_EVENT, WRONG_ADDRESS};
use kraft_state::{AdvertisedBroker, BootstrapContact, Occurrences, ServerKind, is_ipv6};

use super::addresses::CHECK_COORDINATOR_ADDRESS;
use super::step::{CANNOT_CONNECT, Ending, FailedStep, Step};
use crate::checks::context::{EventContext, NetworkEvent, SYNS, is_like_node};
use crate::{Episode, Failure, FailureSink, Finding, LIKELY, Recorder, Sentence, node_id, rules, say};

rules! {
    /// Fires when connection attempts to a usual or configured broker port are repeatedly refused or unanswered, and
    /// the capture shows no advertised address and no successful bootstrap for the hosts involved. It is harmless if
    /// the client was only started before its broker.
    cause NO_BROKER_FOUND = "no_broker_found", Note, Sequence,
        "Client likely cannot reach a bootstrap server", of_connection, observation;
    /// Fires when connection attempts to an advertised address are refused or unanswered, and neither that address nor
    /// another broker has been seen working for these clients. With undecrypted TLS, a new address that keeps failing
    /// right after the bootstrap connection is assumed to be advertised. The broker may also just be down.
    cause ADVERTISED_ADDRESS = "advertised_address", Warn, Sequence,
        "Clients cannot reach the address that a broker advertises", of_connection;
    /// Fires when connection attempts to a broker are refused or unanswered for longer than a restart takes, although
    /// the address has worked before or clients have reached other brokers. A planned stop also triggers it, unless the
    /// capture shows the controlled shutdown.
    cause BROKER_UNREACHABLE = "broker_unreachable", Warn, Sequence,
        "Clients cannot reach a broker", of_connection, observation;
    /// Fires when a SYN gets a reset from a controller, or from an address that the port and the retry pattern suggest
    /// is one, and `controller_unreachable` does not apply. This is normal while a controller starts or restarts.
    cause CONNECTION_REFUSED = "connection_refused", Note, Sequence,
        "Connection to a controller port was refused", of_connection, observation;
    /// Fires when repeated connection attempts to a controller, or to an address that the port and the retry pattern
    /// suggest is one, are refused or unanswered for a sustained period. A planned stop also triggers it.
    cause CONTROLLER_UNREACHABLE = "controller_unreachable", Warn, Sequence,
        "Connections to a controller port are refused or unanswered", of_connection, observation;
}

/// Where to look if nothing has ever responded at the address of a controller.
const CHECK_ADDRESS: &str = "Check this address in controller.quorum.voters or controller.quorum.bootstrap.servers";

/// Where to look if a server that has never accepted a connection refuses them. Only its port suggests a controller.
const CHECK_LISTENER: &str = "Check that the server is running, and that its listeners setting covers this \
    address: a listener on localhost cannot be reached at the host's other addresses, and vice versa. Also check \
    this address in controller.quorum.voters, controller.quorum.bootstrap.servers or advertised.listeners";
/// The minimum number of refusals for a controller to count as unreachable. Kafka retries within a second.
const REFUSALS: u32 = 8;

/// Sets how soon a failed connection attempt counts. Returns `None` if the server is a broker that has announced a
/// controlled shutdown.
pub(super) fn weigh(mut failure: Failure, context: &EventContext, out: &mut Recorder) -> Option<Failure> {
    let state = context.state;
    let servers = &state.endpoints.servers;
    let tcp = context.tcp?;
    let advertised = state.advertised_to(context.client.host, context.server);
    let broker = advertised.and_then(|advertised| Some(state.cluster_at(advertised.address).node(advertised.broker?)));
    if broker.is_some_and(|broker| state.has_announced_shutdown(broker)) {
        return None;
    }
    // A client that gets through over IPv4 each time has not failed.
    let previous = out.engine().current(context.endpoint(), &CANNOT_CONNECT);
    if previous
        .is_some_and(|previous| servers.works_over_ipv4(context.server, previous.failure.last.at.time, &state.names))
    {
        out.retract(context.endpoint(), &CANNOT_CONNECT);
    }

    let known = context.known_server();
    if !is_refused(context) {
        // The first retransmission has counted this connection.
        if tcp.syns > 2
            && out
                .engine()
                .current(context.endpoint(), &CANNOT_CONNECT)
                .is_some_and(|it| it.failure.outcome == failure.outcome)
        {
            failure.outcome = None;
        }
    } else if known.is_controller || context.has_controller_port() {
        // Controllers start in any order, and a quorum goes on working while one of several restarts.
        let now = context.at.time;
        let is_replaced = context.has_other_controller_responded(now - MIN_SUSTAINED_TIME);
        failure = failure.normal_for(if known.is_up && !is_replaced {
            RESTART
        } else {
            MAX_NORMAL_WAIT
        });
    }
    // Nodes retry within a second, so a longer pause lies between two outages.
    let may_be_controller = state.server_kind(context.client.host, context.server).is_some();
    if is_refused(context) && may_be_controller && context.hosts().has_controllers() && advertised.is_none() {
        failure.max_pause = MIN_SUSTAINED_TIME;
    }
    Some(failure)
}

/// The cause of the latest attempts of an episode. It depends on the kind of server that the client wants to reach.
pub(super) fn cause(context: &EventContext, episode: &Episode) -> Option<Finding> {
    let streak = episode.streak;
    let cause = if context.known_server().is_controller {
        controller(context, episode)
    } else if let Some(contact) = encrypted_contact(context) {
        advertised_over_tls(context, contact, streak)
    } else if is_bootstrap_server(context) {
        bootstrap(context, streak)
    } else if let Some(advertiser) = advertiser(context) {
        advertised(context, advertiser, streak)
    } else {
        controller(context, episode)
    };
    Some(cause?.once_per(streak.first.frame))
}

/// Whether the attempt has ended with an error, as it does while a server or its pod restarts.
fn is_refused(context: &EventContext) -> bool {
    context.after(TcpEvent::Refused).is_some() || icmp_error(context).is_some()
}

const fn icmp_error(context: &EventContext) -> Option<IcmpError> {
    match *context.event {
        NetworkEvent::Tcp(TcpEvent::Unreachable(error)) => Some(error),
        _ => None,
    }
}

/// The cause and the remedy, if a client resolves localhost to ::1 and does not try 127.0.0.1.
fn only_over_ipv6(context: &EventContext) -> Option<(Sentence, &'static str)> {
    let server = context.server;
    let names = &context.state.names;
    let is_only =
        names.equals(server.host, b"::1") && !context.state.endpoints.servers.has_failed_over_ipv4(server, names);
    (is_only && !context.known_server().is_up).then(|| {
        let cause = say!(
            "{server} does not accept connections: the client resolves localhost to this IPv6 address",
            server
        );
        (
            cause,
            "The broker may listen only on IPv4: replace localhost with 127.0.0.1, in bootstrap.servers on the client \
            and in advertised.listeners on the broker. Otherwise check whether it is down",
        )
    })
}

/// Whether the server has a usual port of brokers, and its client knows no broker.
fn is_bootstrap_server(context: &EventContext) -> bool {
    let port = context.server.port;
    let state = context.state;
    let is_usual =
        state.capture.ports.brokers.contains(&port) || (is_common_broker_port(port) && port < FIRST_EPHEMERAL_PORT);
    let hosts = context.hosts();
    is_usual && !hosts.has_advertised && !hosts.has_bootstrapped && advertiser(context).is_none()
}

fn bootstrap(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    let server = context.server;
    let cause = say!(
        "{server} does not accept connections, and no broker was reached from {host}",
        server,
        host = context.host()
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
    // An ICMP error says more than this.
    (streak.count >= REPEATED && icmp_error(context).is_none()).then(|| NO_BROKER_FOUND.says(cause, remedy))
}

/// The verb for a server that does not accept the connections of clients.
fn how_it_fails(context: &EventContext) -> &'static str {
    if icmp_error(context).is_some() {
        "is unreachable (ICMP) for"
    } else if is_refused(context) {
        "refuses connections from"
    } else {
        "does not respond to"
    }
}

/// The broker that advertises the server of an event. A capture may begin after the clients have learned the addresses,
/// so a server that has served them counts, too.
fn advertiser(context: &EventContext) -> Option<AdvertisedBroker> {
    if let Some(found) = context.state.advertised_to(context.client.host, context.server) {
        return Some(found);
    }
    if !context.known_server().is_broker || !context.hosts().has_bootstrapped || context.is_at_controller() {
        return None;
    }
    Some(AdvertisedBroker {
        address: context.server,
        broker: None,
        is_certain: true,
    })
}

fn advertised(context: &EventContext, advertiser: AdvertisedBroker, streak: Occurrences) -> Option<Finding> {
    let state = context.state;
    let AdvertisedBroker {
        address: server,
        broker: id,
        is_certain,
    } = advertiser;
    // If the address has worked, or clients work with other brokers, it is likely right: the broker may be restarting.
    let is_right = context.known_server().is_up || state.path_facts(context.client.host, server).has_bootstrapped;
    let is_repeated = streak.count >= REPEATED;
    let is_enough = if is_right {
        is_repeated && streak.duration() >= RESTART
    } else if is_ipv6(context.server, &state.names) {
        // The client may be about to try IPv4.
        is_repeated
            && (streak.duration() >= SAME_EVENT
                || state
                    .endpoints
                    .servers
                    .has_failed_over_ipv4(context.server, &state.names))
    } else {
        is_repeated || is_certain
    };
    if !is_enough {
        return None;
    }

    let broker = id.map_or(say!("a broker"), |id| say!("broker {id}", id = node_id(id)));
    let fails = how_it_fails(context);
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
    if state.endpoints.advertised.is_only_coordinator(server) {
        let source = say!("FindCoordinator returns this address for {broker}", broker);
        let cause = say!("{server} {fails} clients, but {source}", server, fails, source);
        let cause = if is_certain { cause } else { cause.likely() };
        return Some(ADVERTISED_ADDRESS.says(cause, CHECK_COORDINATOR_ADDRESS));
    }
    let advertises = if is_certain || id.is_some() {
        say!("advertises")
    } else {
        say!("{LIKELY}advertises", LIKELY)
    };
    let cause = say!(
        "{server} {fails} clients, but {broker} {advertises} this address",
        server,
        fails,
        broker,
        advertises
    );
    let check = "Check advertised.listeners on all brokers: clients must be able to reach each of them";
    let remedy = only_over_ipv6(context).map_or(check, |(_, remedy)| remedy);
    let cause = if is_certain { cause } else { cause.likely() };
    Some(ADVERTISED_ADDRESS.says(cause, remedy))
}

/// The cause for a server that is a controller, or to which a client connects as nodes do.
fn controller(context: &EventContext, episode: &Episode) -> Option<Finding> {
    let server = context.server;
    let streak = episode.streak;
    let is_refused = is_refused(context);
    let kind = context.state.server_kind(context.client.host, server)?;
    let is_node =
        !context.known_server().is_up && is_like_node(context.client.host, server, is_refused, &streak, context.state);
    let is_certain = context.is_at_controller();

    if (is_certain || is_node) && kind != ServerKind::UsualPort && is_down(context, &streak) {
        return Some(controller_unreachable(context, kind, streak.first.time));
    }
    // A client that backs off is still refused, so its attempts go on counting.
    if context.after(TcpEvent::Refused).is_none() || !(is_certain || is_node || !episode.causes.is_empty()) {
        return None;
    }
    let cause = say!("{server} refused connections (RST)", server);
    let remedy = if is_certain {
        "Check whether this server was running at the time"
    } else {
        CHECK_LISTENER
    };
    Some(CONNECTION_REFUSED.says(cause, remedy))
}

/// Whether a controller has not accepted connections for longer than its start or restart would explain.
fn is_down(context: &EventContext, streak: &Occurrences) -> bool {
    let now = context.at.time;
    let hosts = context.hosts();
    let was_up = context.known_server().is_up;
    let is_replaced = was_up && context.has_other_controller_responded(streak.first.time);
    if is_replaced && streak.duration() < MAX_NORMAL_WAIT {
        return false;
    }
    if !is_refused(context) {
        return streak.count >= SYNS && streak.duration() >= WRONG_ADDRESS;
    }

    let state = context.state;
    let cluster = state.cluster_name(state.cluster_on_path(context.client.host, context.server));
    let patience = if was_up {
        RESTART
    } else if hosts.has_controllers() && !state.cluster.quorums.awaits_voter(cluster) {
        // All controllers are known, and this is not one of them.
        WRONG_ADDRESS
    } else {
        // Brokers may be started before their controllers.
        MAX_NORMAL_WAIT
    };
    let since = streak.first.time.max(hosts.controllers_since.unwrap_or(Timestamp::MIN));
    streak.count >= REFUSALS && now - since >= patience
}

fn controller_unreachable(context: &EventContext, kind: ServerKind, since: Timestamp) -> Finding {
    let server = context.server;
    if let Some(error) = icmp_error(context) {
        let cause = say!(
            "{server} cannot be reached: ICMP reports {error}",
            server,
            error = error.name()
        );
        return CONTROLLER_UNREACHABLE.says(
            cause,
            FailedStep::new(Step::Connect, Ending::Unreachable(error)).remedy(),
        );
    }
    let is_refused = is_refused(context);
    let fails = if is_refused {
        "refuses all connections"
    } else {
        "does not respond to connection attempts"
    };
    if let ServerKind::NearControllerPort(port) = kind {
        let cause = say!(
            "{server} {fails}, but a controller uses port {port}",
            server,
            fails,
            port
        );
        return CONTROLLER_UNREACHABLE.says(cause, CHECK_ADDRESS);
    }
    let remedy = if !is_refused {
        say!("Check that the server has this address, and that no firewall blocks this port")
    } else if !context.known_server().is_up {
        CHECK_LISTENER.into()
    } else if context.known_server().is_controller && context.has_other_controller_responded(since) {
        say!("Check whether it is down, and see its log. Another controller responds")
    } else {
        say!("Check whether it is down, and see its log")
    };
    let cause = if is_refused && context.known_server().is_controller {
        say!("Controller {server} {fails}", server, fails)
    } else {
        say!("{server} {fails}", server, fails)
    };
    CONTROLLER_UNREACHABLE.says(cause, remedy)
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
    let may_be_broker = has_same_port || (has_broker_port && !context.has_controller_port());
    // A session ticket advertises nothing.
    let session = state.connection(contact.connection).undecrypted();
    if context.known_server().is_kafka || !may_be_broker || session.is_some_and(TlsSession::may_be_ticket) {
        return None;
    }
    Some(*contact)
}

/// The cause for a TLS client that cannot connect to a further broker. Its Metadata responses cannot be read, so no
/// cause is proven.
fn advertised_over_tls(context: &EventContext, contact: BootstrapContact, streak: Occurrences) -> Option<Finding> {
    let state = context.state;
    let server = context.server;

    let is_local = |machine: Endpoint| is_loopback(&state.names.bytes(machine.host));
    // A client tries an address soon after it has learned it.
    let is_new = !context.known_server().is_up
        && contact
            .opened_at
            .is_some_and(|at| streak.first.time - at <= MIN_SUSTAINED_TIME);
    // A broker that restarts refuses connections, too. But then its clients have others to go on with.
    let is_wrong = is_new && (!contact.has_moved_on || (is_local(server) && !is_local(contact.server)));
    if streak.count < REPEATED || streak.duration() < if is_wrong { LOSS_TIMEOUT } else { RESTART } {
        return None;
    }

    let fails = how_it_fails(context);
    if is_new {
        let cause = say!(
            "{server} {fails} clients, but {first} {LIKELY}advertises it",
            LIKELY,
            server,
            fails,
            first = contact.server_by_name
        );
        let remedy = "Check advertised.listeners on all brokers: clients must be able to reach each of them. \
            Otherwise check whether that broker is down";
        return Some(ADVERTISED_ADDRESS.says(cause.likely(), remedy));
    } else if server.port == contact.server.port {
        let server = state.clients.encrypted.servers.get(&server).copied().unwrap_or(server);
        let cause = say!("{server} {fails} clients", server, fails);
        let remedy = "Check whether that broker is down. If it is running, check the route to this address";
        return Some(BROKER_UNREACHABLE.says(cause, remedy));
    }
    None
}
