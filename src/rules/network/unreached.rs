//! Rules for servers that do not accept connections: they refuse them, or do not answer the attempt.

use super::suspect::Suspect;
use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::findings::check::{EventCheck, EventContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::{Sentence, say};
use crate::findings::subject::Goal;
use crate::net::ports::is_common_broker_port;
use crate::net::tcp::TcpEvent;
use crate::rules::stages::{first_sign, goes_on};
use crate::state::advertised::AdvertisedBroker;
use crate::state::occurrences::Occurrences;
use crate::state::server::ServerKind;
use crate::thresholds::{
    BRIEF, LATE_RESPONSE, NODE_RETRY_INTERVAL, PATIENCE, REPEATED, RESTART, SAME_EVENT, WRONG_ADDRESS,
};
use crate::util::time::Timestamp;

/// Finds clients that do not reach their first broker.
pub(crate) static BOOTSTRAP: EventCheck = EventCheck {
    rules: &[&NO_BROKER_FOUND],
    look: bootstrap,
};
/// Finds brokers that clients do not reach at the address that they advertise.
pub(crate) static ADVERTISED: EventCheck = EventCheck {
    rules: &[&ADVERTISED_ADDRESS, &BROKER_UNREACHABLE],
    look: advertised,
};
/// Finds controllers that refuse connections.
pub(crate) static REFUSED: EventCheck = EventCheck {
    rules: &[&CONNECTION_REFUSED, &NO_CONTROLLER_FOUND, &NOBODY_LISTENS],
    look: refused,
};
/// Finds controllers that do not answer connection attempts.
pub(crate) static UNANSWERED: EventCheck = EventCheck {
    rules: &[&SYN_UNANSWERED, &NOBODY_ANSWERS],
    look: unanswered,
};

static NO_BROKER_FOUND: Rule = first_sign("no_broker_found", "Client likely cannot reach a bootstrap server")
    .symptom()
    .until(OVER_IPV4)
    .fails("not reached");
/// The rule for an advertised address that clients cannot reach, with or without TLS.
pub(crate) static ADVERTISED_ADDRESS: Rule = Rule::new(
    "advertised_address",
    Warn,
    Sequence,
    "Clients cannot reach the address that a broker advertises",
)
.until(OVER_IPV4)
.fails("not reached");
/// The rule for a broker that clients no longer reach, with or without TLS.
pub(crate) static BROKER_UNREACHABLE: Rule =
    Rule::new("broker_unreachable", Warn, Sequence, "Clients cannot reach a broker")
        .symptom()
        .until(OVER_IPV4)
        .fails("not reached");
static CONNECTION_REFUSED: Rule = first_sign("connection_refused", "Connection to a controller was refused")
    .symptom()
    .fails("refused");
static NO_CONTROLLER_FOUND: Rule = first_sign(
    "no_controller_found",
    "Connections to a usual port of controllers are refused",
)
.symptom()
.until(IS_ADVERTISED)
.fails("refused");
static NOBODY_LISTENS: Rule = Rule::new(
    "controller_refuses_connections",
    Warn,
    Sequence,
    "Controller refuses all connections",
)
.symptom()
.fails("refused");
static SYN_UNANSWERED: Rule = first_sign("syn_unanswered", "Controller did not respond to a connection attempt")
    .symptom()
    .fails("no response");
static NOBODY_ANSWERS: Rule = Rule::new(
    "controller_unreachable",
    Warn,
    Sequence,
    "Controller does not respond to connection attempts",
)
.symptom()
.fails("no response");

/// The address is one of IPv6, and clients have reached its port over IPv4 since.
pub(crate) const OVER_IPV4: Until = Until::Shown(|subject, found, state| {
    state
        .servers
        .works_over_ipv4(subject.server, found.last.time, &state.names)
});

/// A broker has turned out to advertise the address, so it is not meant for a controller.
const IS_ADVERTISED: Until = Until::Shown(|subject, _, state| {
    let advertised = state.advertised.find(subject.server, &state.names);
    advertised.is_some_and(|advertised| advertised.is_certain)
});

/// The minimum number of attempts in that time. Kafka retries within a second; TCP doubles its intervals.
const REFUSALS: u32 = 8;
const SYNS: u32 = 4;

/// Whether a client of brokers is refused (`true`) or gets no answer, if this is the event.
pub(crate) fn client_fails(context: &EventContext) -> Option<bool> {
    let is_refused = context.after(TcpEvent::Refused).is_some();
    let has_failed = is_refused || context.after(TcpEvent::SynRetransmitted).is_some();
    if has_failed && !context.known_server().is_controller {
        Some(is_refused)
    } else {
        None
    }
}

/// Tells whether an attempt belongs to the failures before it. A client that gets through over IPv4 each time has not failed.
pub(crate) fn still_fails<'a>(context: &'a EventContext) -> impl Fn(&Occurrences) -> bool + 'a {
    |streak| {
        goes_on(context)(streak)
            && !context
                .state
                .servers
                .works_over_ipv4(context.server, streak.last.time, &context.state.names)
    }
}

/// The cause and the remedy, if a client takes localhost for ::1 and does not try 127.0.0.1.
fn only_over_ipv6(context: &EventContext) -> Option<(Sentence, &'static str)> {
    let server = context.server;
    let names = &context.state.names;
    let is_only = names.equals(server.host, b"::1") && !context.state.servers.has_failed_over_ipv4(server, names);
    (is_only && !context.known_server().is_up).then(|| {
        let cause = say!("{server} does not accept connections: the client resolves localhost to this IPv6 address", server);
        (cause, "The broker may listen only on IPv4: use 127.0.0.1 in bootstrap.servers and advertised.listeners. Otherwise it is down")
    })
}

/// Nobody accepts connections at a usual port of brokers, and no broker is known.
fn bootstrap(context: &EventContext, report: &mut Reporter) -> Option<()> {
    const FIRST_EPHEMERAL_PORT: u16 = 32768;
    let server = context.server;
    let state = context.state;
    let is_usual = state.ports.brokers.contains(&server.port)
        || (is_common_broker_port(server.port) && server.port < FIRST_EPHEMERAL_PORT);
    client_fails(context)?;
    if !is_usual || !state.advertised.is_empty() || state.clients.has_any_bootstrapped {
        return None;
    }
    let streak = report.count((), &[Goal::Connects(server), Goal::Kafka], still_fails(context));
    let cause = say!(
        "{server} does not accept connections: is the broker down, or bootstrap.servers wrong?",
        server
    );
    // A client that tries 127.0.0.1, too, may take a moment for that.
    let over_ipv6 = only_over_ipv6(context);
    if over_ipv6.is_some() && streak.duration() < SAME_EVENT {
        return None;
    }
    let (cause, remedy) = over_ipv6.unwrap_or((cause, "Otherwise check its listeners, and firewalls in between"));
    (streak.count >= REPEATED).then(|| report.raise(&NO_BROKER_FOUND, cause, remedy))
}

/// The verb for a server that does not accept the connections of clients.
pub(crate) const fn how_it_fails(is_refused: bool) -> &'static str {
    if is_refused {
        "refuses connections from"
    } else {
        "does not respond to"
    }
}

/// The broker that advertises the server of an event. A capture may begin after the clients have learned the addresses,
/// so a server that has served them counts, too.
fn advertiser(context: &EventContext) -> Option<AdvertisedBroker> {
    if let Some(found) = context.state.advertised.find(context.server, &context.state.names) {
        return Some(found);
    }
    let may_be_controller = context.tcp?.is_controller_port && context.state.servers.has_controllers();
    if !context.known_server().is_kafka || !context.state.clients.has_any_bootstrapped || may_be_controller {
        return None;
    }
    Some(AdvertisedBroker {
        address: context.server,
        broker: None,
        is_certain: true,
    })
}

fn advertised(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let is_refused = client_fails(context)?;
    let AdvertisedBroker {
        address: server,
        broker: id,
        is_certain,
    } = advertiser(context)?;
    let connects = Goal::Connects(context.server);
    let streak = report.count(
        is_refused,
        &[connects, id.map_or(connects, Goal::Broker)],
        still_fails(context),
    );
    // If the address has worked, or clients work with other brokers, it is likely right: the broker may be restarting.
    let is_right = context.known_server().is_up || context.state.clients.has_any_bootstrapped;
    if streak.count < REPEATED || streak.duration() < if is_right { RESTART } else { SAME_EVENT } {
        return None;
    }

    let broker = id.map_or(say!("a broker"), |id| say!("broker {id}", id));
    let fails = how_it_fails(is_refused);
    if is_right {
        let or = if is_refused {
            ""
        } else {
            ", or is a firewall in between"
        };
        let cause = say!(
            "{server} {fails} clients: is {broker} down{or}?",
            server,
            fails,
            broker,
            or
        );
        report.raise(
            &BROKER_UNREACHABLE,
            cause,
            "If it is running, check its advertised.listeners",
        );
        return Some(());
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
    report.raise(
        &ADVERTISED_ADDRESS,
        if is_certain { cause } else { cause.likely() },
        remedy,
    );
    Some(())
}

/// The cause and the remedy for a controller that has refused connections for too long.
fn nobody_listens(context: &EventContext, suspect: Suspect, since: Timestamp) -> (Sentence, &'static str) {
    let server = context.server;
    if let ServerKind::NearControllerPort(port) = suspect.kind {
        let cause = say!(
            "{server} refuses all connections, but another controller uses port {port}: is this one down, or the port in \
             controller.quorum.bootstrap.servers wrong?",
            server,
            port
        );
        return (cause, "");
    }
    if !suspect.was_up {
        let cause = say!(
            "{server} refuses all connections: is the controller down, or controller.quorum.bootstrap.servers wrong?",
            server
        );
        return (cause, "");
    }
    let remedy = if context
        .state
        .servers
        .has_other_controller_responded(server, since, context.at.time)
    {
        "Check its process and its log. Another controller leads"
    } else {
        "Check its process and its log. No other controller responds"
    };
    (
        say!("{server} refuses all connections: is this controller down?", server),
        remedy,
    )
}

fn refused(context: &EventContext, report: &mut Reporter) -> Option<()> {
    context.after(TcpEvent::Refused)?;
    // That a broker is restarted is no problem of its clients' configuration.
    let server = context.server;
    let suspect = Suspect::of(context).filter(|suspect| suspect.kind != ServerKind::Kafka)?;
    let streak = report.count((), &[Goal::Connects(server), Goal::Leader], |streak| {
        context.at.time - streak.last.time <= BRIEF
    });
    let is_node = !suspect.was_up && is_at_pace(&streak);
    let is_known = (suspect.is_certain || is_node) && suspect.kind != ServerKind::UsualPort;
    if is_known
        && streak.count >= REFUSALS
        && !suspect.is_spared(context, &streak)
        && is_too_long(context, suspect, &streak)
    {
        let (cause, remedy) = nobody_listens(context, suspect, streak.first.time);
        report.raise(&NOBODY_LISTENS, cause, remedy);
    } else if suspect.is_certain {
        let cause = say!("{server} refuses connections (RST): nothing listens there", server);
        report.raise(
            &CONNECTION_REFUSED,
            cause,
            "Is this controller down, or still starting?",
        );
    } else if is_node {
        // Several clients on one host retry as often as one node.
        let cause = say!(
            "{server} refuses all connections, on a port that controllers often use",
            server
        );
        report.raise(
            &NO_CONTROLLER_FOUND,
            cause,
            "Is the controller down, or its address wrong? If clients connect there, check advertised.listeners",
        );
    }
    Some(())
}

/// Whether attempts come at the interval of Kafka's nodes. If only the port indicates a controller, this tells them from other programs.
pub(crate) fn is_at_pace(streak: &Occurrences) -> bool {
    streak.count >= 6
        && streak.duration() >= LATE_RESPONSE
        && streak.duration() <= NODE_RETRY_INTERVAL * i64::from(streak.count)
}

/// Whether a server has refused connections for too long, since there are controllers or since there are none.
fn is_too_long(context: &EventContext, suspect: Suspect, streak: &Occurrences) -> bool {
    let servers = &context.state.servers;
    let patience = if suspect.was_up {
        RESTART
    } else if servers.has_controllers() && !context.state.quorums.awaits_voter() {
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

fn unanswered(context: &EventContext, report: &mut Reporter) -> Option<()> {
    context.after(TcpEvent::SynRetransmitted)?;
    let server = context.server;
    let suspect = Suspect::controller(context)?;
    let streak = report.count((), &[Goal::Connects(server), Goal::Leader], goes_on(context));
    let lasts = streak.duration() >= WRONG_ADDRESS && streak.count >= SYNS && !suspect.is_spared(context, &streak);
    let cause = say!("{server} does not respond to connection attempts", server);
    match suspect.kind {
        ServerKind::NearControllerPort(port) if lasts && !suspect.was_up => {
            let cause = say!(
                "{server} does not respond, but another controller uses port {port}: is the port in \
                 controller.quorum.bootstrap.servers wrong?",
                server,
                port
            );
            report.raise(&NOBODY_ANSWERS, cause, "");
        }
        ServerKind::NearControllerPort(_) => {}
        // Any program repeats its SYN several times.
        _ if lasts && (suspect.is_certain || streak.count >= 2 * SYNS) => {
            report.raise(
                &NOBODY_ANSWERS,
                cause,
                "Is the host down, a firewall in between, or the address in controller.quorum.bootstrap.servers wrong?",
            );
        }
        _ if suspect.is_certain => report.raise(&SYN_UNANSWERED, cause, ""),
        _ => {}
    }
    Some(())
}
