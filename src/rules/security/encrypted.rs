//! Rules for connections that nobody can decrypt. They only have the times and lengths of records, so each cause is only likely.
//!
//! A port alone does not make TLS Kafka's. A client that offers an application protocol (ALPN), as those of HTTPS do, never gets here. Of
//! the others, only those count that have a message too short for HTTP.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::bytes::name::{Endpoint, is_loopback};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::findings::check::{EventCheck, EventContext, NetworkEvent};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::say;
use crate::findings::subject::Goal;
use crate::net::ports::resembles_default_port;
use crate::net::tcp::{LOSS_TIMEOUT, TcpEvent};
use crate::net::tls::TlsEvent;
use crate::net::tls_session::{MAX_SHORT_RECORD, TlsSession};
use crate::rules::network::path::KEEP;
use crate::rules::network::unreached::{DOWN, OVER_IPV4, client_fails, still_fails};
use crate::rules::network::waiting::HANGS;
use crate::rules::stages::{SEVERAL, goes_on};
use crate::state::encrypted::first_label;

/// Finds logins that are refused.
pub(crate) static LOGIN: EventCheck = EventCheck {
    rules: &[&LOGIN_REFUSED],
    look: login,
};
/// Finds listeners that require a login.
pub(crate) static NO_LOGIN: EventCheck = EventCheck {
    rules: &[&SASL_REQUIRED],
    look: no_login,
};
/// Finds brokers that do not answer.
pub(crate) static HANGING: EventCheck = EventCheck {
    rules: &[&BROKER_HANGS],
    look: hangs,
};
/// Finds idle connections that are dropped.
pub(crate) static DROPPED: EventCheck = EventCheck {
    rules: &[&IDLE_DROPPED],
    look: dropped,
};
/// Finds requests on idle connections that do not arrive, while no other connection works.
pub(crate) static LOST: EventCheck = EventCheck {
    rules: &[&REQUEST_LOST],
    look: lost,
};
/// Finds addresses that clients do not reach after a broker has answered them.
pub(crate) static ADDRESS: EventCheck = EventCheck {
    rules: &[&ADVERTISED_ADDRESS, &BROKER_DOWN],
    look: address,
};
/// Finds names that they cannot resolve then.
pub(crate) static NAME: EventCheck = EventCheck {
    rules: &[&ADVERTISED_NAME],
    look: name,
};

static LOGIN_REFUSED: Rule = Rule::new(
    "tls_sasl_failed",
    Warn,
    Sequence,
    "SASL authentication over TLS likely fails",
)
.fails("rejected");
static SASL_REQUIRED: Rule = Rule::new(
    "tls_sasl_required",
    Warn,
    Sequence,
    "Encrypted listener likely requires SASL",
)
.fails("closed");
static BROKER_HANGS: Rule = Rule::new(
    "tls_broker_hangs",
    Warn,
    Sequence,
    "Broker does not respond on encrypted connections",
)
.fails("no response");
static IDLE_DROPPED: Rule = Rule::new(
    "tls_idle_dropped",
    Warn,
    Sequence,
    "Idle encrypted connections are likely dropped",
)
.fails("closed");
// When a new connection works, the rule above tells more. So this one is not among the earlier problems.
static REQUEST_LOST: Rule = Rule::new(
    "tls_request_lost",
    Warn,
    Sequence,
    "Request on an idle encrypted connection does not reach the broker",
)
.tier(Tier::ProblemIf(|_, _, _| true))
.fails("no response");
static ADVERTISED_ADDRESS: Rule = Rule::new(
    "tls_advertised_address",
    Warn,
    Sequence,
    "TLS clients cannot reach an address that is likely advertised",
)
.until(OVER_IPV4)
.fails("not reached");
static BROKER_DOWN: Rule = Rule::new(
    "tls_broker_down",
    Warn,
    Sequence,
    "TLS clients cannot reach a broker any more",
)
.until(OVER_IPV4)
.fails("not reached");
static ADVERTISED_NAME: Rule = Rule::new(
    "tls_advertised_name",
    Warn,
    Sequence,
    "TLS clients cannot resolve a name that is likely advertised",
);

/// The most requests up to the end of a login: ApiVersions in two versions, SaslHandshake, and two steps of SCRAM.
pub(crate) const LOGIN_REQUESTS: u32 = 5;

/// The records of the connection, if it cannot be decrypted and the capture lacks none of them, and its server by name.
fn unread<'a>(case: &EventContext<'a>) -> Option<(&'a TlsSession, Endpoint)> {
    let exchange = case.connection?.undecrypted_without_gaps()?;
    Some((exchange, case.state.server_by_sni(case.server, exchange)))
}

/// The same, and when it has happened, if the server ends a connection that was captured from its start.
fn ended_by_server<'a>(case: &EventContext<'a>) -> Option<(&'a TlsSession, Endpoint, Timestamp)> {
    let tcp = case.after(TcpEvent::Closed)?;
    let (exchange, server) = unread(case)?;
    let (by, at) = exchange.alert.unwrap_or((tcp.sender, case.at.time));
    (by != case.side && exchange.has_client_hello && exchange.has_short_record).then_some((exchange, server, at))
}

/// A broker holds a refusal back (`connection.failed.authentication.delay.ms`, 100 ms), sends it, and closes the connection.
fn login(case: &EventContext, report: &mut Reporter) -> Option<()> {
    const HELD_BACK: TimeDelta = TimeDelta::from_millis(90);
    const AT_ONCE: TimeDelta = TimeDelta::from_millis(100);
    const LONGEST_REFUSAL: usize = 450;
    let (exchange, server, ended_at) = ended_by_server(case)?;
    let is_early = exchange.responses <= LOGIN_REQUESTS && exchange.pending_request.is_none();
    let reply = exchange
        .last_response
        .filter(|it| is_early && it.length <= LONGEST_REFUSAL && ended_at - it.started_at <= AT_ONCE)?;
    let is_held_back = reply.delay >= HELD_BACK;
    // A login has several steps. Only a client that begins with its mechanism can be refused at the first one.
    (exchange.responses > 1 || (is_held_back && reply.length <= MAX_SHORT_RECORD)).then_some(())?;
    let streak = report.count((), &[Goal::Admits(case.server)], goes_on(case));
    let cause = say!(
        "{server} likely rejects the SASL authentication of {client}",
        server,
        client = case.client
    )
    .likely();
    let remedy = "It ends the encrypted connection after its first responses. Check user and password (`sasl.jaas.config`), \
                  `sasl.mechanism`, and the broker log";
    (is_held_back || streak.count >= SEVERAL).then(|| report.raise(&LOGIN_REFUSED, cause, remedy))
}

/// Before a login, a broker only answers ApiVersions. A broker that stops closes connections like this, too, but not one after the other.
fn no_login(case: &EventContext, report: &mut Reporter) -> Option<()> {
    /// Some clients ask for the versions twice, because the broker does not know their first request.
    const GREETINGS: u32 = 2;
    let (exchange, server, ended_at) = ended_by_server(case)?;
    let ticket_at = exchange
        .last_response
        .filter(|_| exchange.may_be_ticket())
        .map(|ticket| ticket.started_at);
    let asked_at = exchange
        .pending_request
        .map(|request| request.started_at)
        .or(ticket_at)?;
    (exchange.responses <= GREETINGS && ended_at - asked_at <= LOSS_TIMEOUT).then_some(())?;
    let streak = report.count((), &[Goal::Admits(case.server)], goes_on(case));
    let is_again = streak.count >= SEVERAL && case.known_server().accepted_frame > streak.first.frame;
    let cause = say!(
        "{server} likely requires SASL, but its clients do not authenticate",
        server
    )
    .likely();
    let remedy = "It closes each encrypted connection at its first requests. Set `security.protocol` to SASL_SSL, with \
                  `sasl.mechanism` and a user. Otherwise see the broker log";
    is_again.then(|| report.raise(&SASL_REQUIRED, cause, remedy))
}

fn hangs(case: &EventContext, report: &mut Reporter) -> Option<()> {
    const LONG: TimeDelta = TimeDelta::from_millis(7500);
    let is_repeated = case
        .connection
        .is_some_and(|connection| connection.retransmitted_at.is_some());
    (!case.known_server().is_kafka && !is_repeated).then_some(())?;
    let (server, waited) = silent_at_start(case).or_else(|| Some((silent_at_work(case)?, LONG)))?;
    let streak = report.count((), &[Goal::Served(case.server)], goes_on(case));
    let cause = say!(
        "{server} likely hangs: it receives requests but does not respond",
        server
    )
    .likely();
    let remedy = "Check its process, its load, its disks and its log. If it is a load balancer, check its targets";
    let lasts = waited >= LONG || (streak.count >= SEVERAL && streak.duration() >= LONG);
    lasts.then(|| report.raise(&BROKER_HANGS, cause, remedy))
}

/// The server, and how long a client has waited for the answer to its hello or its first request. A broker gives both at once.
fn silent_at_start(case: &EventContext) -> Option<(Endpoint, TimeDelta)> {
    /// The shortest timeout of clients for a connection is 1 s (KafkaJS). That of Java is 8 to 12 s.
    const GIVEN_UP: TimeDelta = TimeDelta::from_millis(900);
    let (exchange, server) =
        unread(case).filter(|(exchange, _)| exchange.has_client_hello && exchange.responses == 0)?;
    let late_hello = exchange.hello_latency.filter(|took| *took >= HANGS);
    if *case.event == NetworkEvent::Tls(TlsEvent::Established) {
        return Some((server, late_hello?));
    }
    // This is only known if both directions were captured.
    case.closed_by_client()?.unacknowledged[case.side as usize]?;
    let is_first = case.is_unanswered() || (exchange.hello_latency.is_some() && exchange.has_short_record);
    let given_up = exchange
        .pending_request
        .map(|it| case.at.time - it.started_at)
        .filter(|waited| is_first && *waited >= GIVEN_UP);
    Some((server, late_hello.or(given_up)?))
}

/// The server, if a client tries again after an overdue request. Waiting alone is no sign: JoinGroup may take minutes.
fn silent_at_work(case: &EventContext) -> Option<Endpoint> {
    /// A program that was stopped takes longer to come back.
    const RECONNECTS: TimeDelta = TimeDelta::from_millis(1200);
    if *case.event == NetworkEvent::Tls(TlsEvent::RequestRetried) {
        return unread(case)
            .filter(|(exchange, _)| exchange.has_short_record)
            .map(|(_, server)| server);
    }
    let _ = case.after(TcpEvent::Accepted)?;
    let known = &case.state.encrypted;
    let given_up_at = *known.abandoned_at.get(&(case.client.host, case.server))?;
    known
        .servers
        .get(&case.server)
        .copied()
        .filter(|_| case.at.time - given_up_at <= RECONNECTS)
}

/// If a new connection works, something in between has forgotten the old one. But a server that was down has done so itself.
fn dropped(case: &EventContext, report: &mut Reporter) -> Option<()> {
    let (_, server) = unread(case).filter(|_| *case.event == NetworkEvent::Tls(TlsEvent::Established))?;
    let (old, since) = case
        .state
        .encrypted
        .lost_requests
        .get(&(case.client.host, case.server))?;
    let is_answered = case
        .state
        .connection(*old)
        .undecrypted()
        .is_some_and(|old| old.pending_request.is_none());
    (!is_answered && case.known_server().unreachable_frame < since.frame).then_some(())?;
    report.count((), &[], |_| true);
    let cause = say!("Idle connections to {server} are likely dropped by a middlebox", server).likely();
    report.raise(&IDLE_DROPPED, cause, KEEP);
    Some(())
}

fn lost(case: &EventContext, report: &mut Reporter) -> Option<()> {
    let _ = case.after(TcpEvent::DataRetransmitted)?;
    let (exchange, server) = unread(case)?;
    let (old, _) = case
        .state
        .encrypted
        .lost_requests
        .get(&(case.client.host, case.server))?;
    let is_it = std::ptr::eq(case.state.connection(*old), case.connection?);
    (is_it && case.at.time - exchange.pending_request?.started_at >= HANGS).then_some(())?;
    report.count((), &[Goal::Served(case.server)], goes_on(case));
    let cause = say!(
        "An idle connection to {server} was likely dropped, or the broker is unreachable",
        server
    )
    .likely();
    report.raise(&REQUEST_LOST, cause, KEEP);
    Some(())
}

/// It counts each attempt at a port of brokers, also if it says nothing: the rules behind it think that the client knows no broker.
fn address(case: &EventContext, report: &mut Reporter) -> Option<()> {
    /// A client tries an address within this time after it has learned it.
    const SOON: TimeDelta = TimeDelta::from_secs(5);
    let is_refused = client_fails(case)?;
    let state = case.state;
    let server = case.server;
    let contact = state
        .encrypted
        .contact_of(case.client.host, &state.names)
        .filter(|_| !case.known_server().is_kafka)?;
    let is_alike = server.port == contact.server.port;
    let is_brokers = state.ports.is_server_port(server.port)
        || state.ports.is_tls_only_port(server.port)
        || resembles_default_port(server.port);
    (is_alike || (is_brokers && !case.tcp?.is_controller_port)).then_some(())?;
    let streak = report.count(is_refused, &[Goal::Connects(server)], still_fails(case));
    let is_local = |machine: Endpoint| is_loopback(&state.names.bytes(machine.host));
    let is_new = !case.known_server().is_up && contact.opened_at.is_some_and(|at| streak.first.time - at <= SOON);
    // A broker that restarts refuses connections, too. But then its clients have others to go on with.
    let is_wrong = is_new && (!contact.has_moved_on || (is_local(server) && !is_local(contact.server)));
    (streak.count >= SEVERAL && streak.duration() >= if is_wrong { LOSS_TIMEOUT } else { DOWN }).then_some(())?;
    let fails = if is_refused {
        "refuses connections from"
    } else {
        "does not respond to"
    };
    if is_new {
        let cause = say!(
            "{server} {fails} clients, but {first} likely advertises it",
            server,
            fails,
            first = contact.server_by_name
        );
        let remedy = "Check advertised.listeners of all brokers: clients must be able to reach each of them. Otherwise that broker is down";
        report.raise(&ADVERTISED_ADDRESS, cause.likely(), remedy);
    } else if is_alike {
        let server = state.encrypted.servers.get(&server).copied().unwrap_or(server);
        let cause = say!("{server} {fails} clients: this broker is likely down", server, fails).likely();
        report.raise(
            &BROKER_DOWN,
            cause,
            "If it is running, check its advertised.listeners, and firewalls in between",
        );
    }
    Some(())
}

/// A program may look for other names, too. So the name must be like a broker's, or its client must not get to any broker.
fn name(case: &EventContext, report: &mut Reporter) -> Option<()> {
    /// A resolver has tried all its search domains within this time.
    const AGAIN: TimeDelta = TimeDelta::from_secs(2);
    let NetworkEvent::UnknownHost { name, since } = *case.event else {
        return None;
    };
    let contact = case.state.encrypted.contacts.get(&case.client.host)?;
    let bytes = case.state.names.bytes(name);
    let label = String::from_utf8_lossy(first_label(&bytes));
    let is_brokers = label.contains("kafka") || label.contains("broker");
    ((is_brokers || !contact.has_moved_on) && case.at.time - since >= AGAIN).then_some(())?;
    report.count(name, &[Goal::Connects(Endpoint::host_only(name))], |_| true);
    let cause = say!(
        "{server} likely advertises {name}, which DNS cannot resolve",
        server = contact.server_by_name,
        name
    );
    report.raise(
        &ADVERTISED_NAME,
        cause.likely(),
        "Check advertised.listeners of the brokers: clients must be able to resolve each name",
    );
    Some(())
}
