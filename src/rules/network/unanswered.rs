//! Rules for new connections that end before the server has answered anything but the greeting.

use super::suspect::Suspect;
use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Error, Warn};
use crate::bytes::time::TimeDelta;
use crate::findings::check::{EventCheck, EventContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::findings::subject::Goal;
use crate::net::ports::{ZOOKEEPER, resembles_default_port};
use crate::net::tcp::TcpEvent;
use crate::rules::stages::{SEVERAL, first_sign, goes_on};
use crate::state::connection::{Connection, SaslTurn};
use crate::state::server::ServerKind;

/// Finds logins that do not come to their end.
pub(crate) static LOGIN: EventCheck = EventCheck {
    rules: &[
        &SASL_UNANSWERED,
        &SASL_SILENT,
        &SASL_CUT,
        &SASL_CUT_AGAIN,
        &SASL_UNFINISHED,
        &SASL_NEVER_FINISHED,
    ],
    look: login,
};
/// Finds servers that do not understand TLS.
pub(crate) static NO_TLS: EventCheck = EventCheck {
    rules: &[&TLS_UNANSWERED, &TLS_CLIENT],
    look: no_tls,
};
/// Finds servers that close connections.
pub(crate) static CLOSES: EventCheck = EventCheck {
    rules: &[&CLOSED_UNANSWERED, &CLOSED_UNANSWERED_AGAIN],
    look: closes,
};
/// Finds controllers that accept connections and are silent.
pub(crate) static SILENT: EventCheck = EventCheck {
    rules: &[&GAVE_UP, &SILENT_CONTROLLER],
    look: silent,
};

static SASL_UNANSWERED: Rule = first_sign("sasl_no_response", "SASL authentication got no response")
    .symptom()
    .fails("no response");
static SASL_SILENT: Rule = Rule::new(
    "sasl_no_response_again",
    Warn,
    Sequence,
    "Server does not respond to SASL authentication",
)
.symptom()
.fails("no response");
static SASL_CUT: Rule = first_sign("sasl_closed", "Server closed the connection during SASL authentication")
    .symptom()
    .fails("closed");
static SASL_CUT_AGAIN: Rule = Rule::new(
    "sasl_closed_again",
    Warn,
    Sequence,
    "Server closes connections during SASL authentication",
)
.symptom()
.fails("closed");
static SASL_UNFINISHED: Rule = first_sign("sasl_incomplete", "SASL authentication was not completed")
    .symptom()
    .fails("closed");
static SASL_NEVER_FINISHED: Rule = Rule::new(
    "sasl_incomplete_again",
    Warn,
    Sequence,
    "Clients do not complete SASL authentication",
)
.symptom()
.fails("closed");
static TLS_UNANSWERED: Rule = first_sign(
    "tls_closed_without_response",
    "Server closed a TLS connection without a response",
)
.symptom()
.fails("closed");
static TLS_CLIENT: Rule = Rule::new(
    "tls_to_plaintext_listener",
    Error,
    Sequence,
    "TLS client on a plaintext listener",
)
.fails("closed");
static CLOSED_UNANSWERED: Rule = first_sign(
    "closed_without_response",
    "Server closed a new connection without a response",
)
.symptom()
.fails("closed");
static CLOSED_UNANSWERED_AGAIN: Rule = Rule::new(
    "closed_without_response_again",
    Warn,
    Sequence,
    "Server closes new connections without a response",
)
.symptom()
.fails("closed");
static GAVE_UP: Rule = first_sign("client_gave_up", "Client closed a connection that never got a response")
    .symptom()
    .fails("no response");
static SILENT_CONTROLLER: Rule = Rule::new(
    "controller_unresponsive",
    Warn,
    Sequence,
    "Controller accepts connections but does not respond",
)
.symptom()
.fails("no response");

/// Counts a connection that ends like this. Returns how many have, and whether that has gone on for so long.
fn count(case: &EventContext, report: &mut Reporter, key: impl std::hash::Hash, long: TimeDelta) -> (u32, bool) {
    let streak = report.count(key, &[Goal::Served(case.server), Goal::Leader], goes_on(case));
    (streak.count, streak.count >= SEVERAL && streak.duration() >= long)
}

fn login(case: &EventContext, report: &mut Reporter) -> Option<()> {
    case.after(TcpEvent::Closed).filter(|_| !case.may_lack_answer())?;
    let server = case.server;
    let waits = case.pending_sasl_step()? == SaslTurn::Server;
    let by_client = case.closed_by_client().is_some();
    Suspect::controller(case)?;
    let (count, lasts) = count(case, report, (waits, waits && by_client), TimeDelta::from_secs(1));
    let (rule, cause, remedy) = match (waits, by_client, lasts) {
        (true, true, false) => (
            &SASL_UNANSWERED,
            say!(
                "{server} did not respond to SASL authentication before the client closed the connection",
                server
            ),
            "",
        ),
        (true, true, true) => (
            &SASL_SILENT,
            say!("{server} does not respond to SASL authentication", server),
            "Check its load, and the service that verifies credentials (LDAP, OAuth, Kerberos)",
        ),
        (true, false, false) => (
            &SASL_CUT,
            say!("{server} closed the connection during SASL authentication", server),
            "See its log for the reason",
        ),
        (true, false, true) => (
            &SASL_CUT_AGAIN,
            say!("{server} closes connections during SASL authentication", server),
            "See its log for the reason",
        ),
        // A program that ends closes its connections, too, whatever they are doing.
        (false, ..) if count < 2 => return None,
        (false, _, false) => (
            &SASL_UNFINISHED,
            say!("The client did not complete SASL authentication at {server}", server),
            "See its log: it may lack valid credentials, such as a Kerberos ticket",
        ),
        (false, _, true) => (
            &SASL_NEVER_FINISHED,
            say!("Clients do not complete SASL authentication at {server}", server),
            "See their logs: they may lack valid credentials, such as a Kerberos ticket",
        ),
    };
    report.raise(rule, cause, remedy);
    Some(())
}

fn no_tls(case: &EventContext, report: &mut Reporter) -> Option<()> {
    case.closed_by_server().filter(|_| case.is_unanswered())?;
    let server = case.server;
    let known = case.known_server();
    let by_port = || {
        Suspect::of(case).filter(|suspect| suspect.kind == ServerKind::UsualPort && resembles_default_port(server.port))
    };
    let suspect = Suspect::kafka(case).or_else(by_port).filter(|suspect| suspect.is_tls)?;
    let streak = report.count((), &[Goal::Encrypts(server), Goal::Served(server)], goes_on(case));
    let is_usual = suspect.kind == ServerKind::UsualPort;
    if known.is_plaintext {
        let cause = say!("{server} speaks plaintext, but the client speaks TLS", server);
        report.raise(
            &TLS_CLIENT,
            cause,
            "Check `security.protocol` and listener.security.protocol.map",
        );
    } else if streak.count >= SEVERAL && (suspect.is_certain || (is_usual && known.accepted <= streak.count)) {
        let cause = say!("{server} likely speaks plaintext, but the client speaks TLS", server).likely();
        report.raise(
            &TLS_CLIENT,
            cause,
            "Use its port for TLS, or set security.protocol=PLAINTEXT",
        );
    } else if suspect.is_certain || !is_usual {
        // On a controller port it is suspicious, whoever uses it.
        report.raise(
            &TLS_UNANSWERED,
            say!("{server} closed a TLS connection without a response", server),
            "Is the listener plaintext?",
        );
    }
    Some(())
}

/// Whether the server has lately closed connections of this host at their greeting.
pub(crate) fn closes_at_once(case: &EventContext, report: &Reporter) -> bool {
    report
        .streak(&CLOSED_UNANSWERED, case.client.host)
        .is_some_and(|streak| goes_on(case)(&streak))
}

fn closes(case: &EventContext, report: &mut Reporter) -> Option<()> {
    case.closed_by_server().filter(|_| !case.asks_controller_in_vain())?;
    let is_greeted = case.connection.is_some_and(Connection::is_stuck_after_api_versions);
    let suspect = Suspect::kafka(case).filter(|suspect| is_greeted || (case.is_unanswered() && !suspect.is_tls))?;
    let server = case.server;
    let at_once = !is_greeted && (case.asks_versions() || closes_at_once(case, report));
    let (_, lasts) = if at_once {
        count(case, report, (), TimeDelta::from_secs(1))
    } else {
        count(case, report, "later", TimeDelta::from_secs(1))
    };
    let is_kafka = case.known_server().is_kafka;
    let (rule, cause, remedy) = match (at_once, lasts) {
        (false, false) => (
            &CLOSED_UNANSWERED,
            say!("{server} closed the connection instead of responding", server),
            "Is it stopping? If this repeats: does the listener require SASL, or is the request malformed?",
        ),
        (true, false) => (
            &CLOSED_UNANSWERED,
            say!(
                "{server} closed the connection instead of responding to ApiVersions",
                server
            ),
            "Is Kafka stopping there, or is it a load balancer without Kafka behind it?",
        ),
        (false, true) => (
            &CLOSED_UNANSWERED_AGAIN,
            say!("{server} closes connections instead of responding", server),
            "Does the listener require SASL or TLS? Check `security.protocol`, and the server log",
        ),
        (true, true) if is_kafka => (
            &CLOSED_UNANSWERED_AGAIN,
            say!(
                "{server} has served clients, but now closes new connections at once",
                server
            ),
            "Does the client have too many connections (max.connections.per.ip)? Or is it a load balancer without Kafka behind it any more?",
        ),
        (true, true) if server.port == ZOOKEEPER => (
            &CLOSED_UNANSWERED_AGAIN,
            say!(
                "{server} closes connections at once: it is likely ZooKeeper, not a broker",
                server
            )
            .likely(),
            "Name a broker in `bootstrap.servers`. Its port is usually 9092",
        ),
        (true, true) => (
            &CLOSED_UNANSWERED_AGAIN,
            say!(
                "{server} closes connections at once: is it a load balancer without Kafka behind it?",
                server
            ),
            "Check its targets. If it is Kafka itself, check max.connections.per.ip and its log",
        ),
    };
    suspect.is_certain.then(|| report.raise(rule, cause, remedy))
}

fn silent(case: &EventContext, report: &mut Reporter) -> Option<()> {
    case.closed_by_client().filter(|_| case.is_unanswered())?;
    let server = case.server;
    let suspect = Suspect::controller(case)?;
    let (rule, cause, remedy) = match count(case, report, (), TimeDelta::from_secs(5)) {
        (_, true) => (
            &SILENT_CONTROLLER,
            say!("{server} accepts connections but does not respond", server),
            "The controller likely hangs: check its process and its load",
        ),
        (_, false) => (
            &GAVE_UP,
            say!(
                "{server} accepted the connection but did not respond before the client closed it",
                server
            ),
            "",
        ),
    };
    suspect.is_certain.then(|| report.raise(rule, cause, remedy))
}
