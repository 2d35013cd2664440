//! Rules for new connections that end before the server has answered anything but the greeting.

use super::suspect::Suspect;
use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Error, Warn};
use crate::findings::check::{EventCheck, EventContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::findings::subject::Goal;
use crate::net::ports::{ZOOKEEPER, resembles_default_port};
use crate::net::tcp::TcpEvent;
use crate::rules::stages::{first_sign, goes_on};
use crate::state::connection::{Connection, SaslTurn};
use crate::state::occurrences::Occurrences;
use crate::state::server::ServerKind;
use crate::thresholds::BRIEF;
use crate::thresholds::REPEATED;

/// Finds logins that do not come to their end.
pub(crate) static LOGIN: EventCheck = EventCheck {
    rules: &[&SASL_UNANSWERED, &SASL_CUT, &SASL_UNFINISHED],
    look: login,
};
/// Finds servers that do not understand TLS.
pub(crate) static NO_TLS: EventCheck = EventCheck {
    rules: &[&TLS_UNANSWERED, &TLS_CLIENT],
    look: no_tls,
};
/// Finds servers that close connections.
pub(crate) static CLOSES: EventCheck = EventCheck {
    rules: &[&CLOSED_UNANSWERED],
    look: closes,
};
/// Finds controllers that accept connections and are silent.
pub(crate) static SILENT: EventCheck = EventCheck {
    rules: &[&SILENT_CONTROLLER],
    look: silent,
};

static SASL_UNANSWERED: Rule = first_sign("sasl_no_response", "SASL authentication got no response")
    .symptom()
    .fails("no response");
static SASL_CUT: Rule = first_sign("sasl_closed", "Server closed the connection during SASL authentication")
    .symptom()
    .fails("closed");
static SASL_UNFINISHED: Rule = first_sign("sasl_incomplete", "SASL authentication was not completed")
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
static SILENT_CONTROLLER: Rule = Rule::new(
    "controller_unresponsive",
    Warn,
    Sequence,
    "Controller accepts connections but does not respond",
)
.symptom()
.fails("no response");

/// Counts a connection that ends like this.
fn count(context: &EventContext, report: &mut Reporter, key: impl std::hash::Hash) -> Occurrences {
    report.count(key, &[Goal::Served(context.server), Goal::Leader], goes_on(context))
}

fn login(context: &EventContext, report: &mut Reporter) -> Option<()> {
    if context.after(TcpEvent::Closed).is_none() || context.may_lack_answer() {
        return None;
    }
    let server = context.server;
    let waits = context.pending_sasl_step()? == SaslTurn::Server;
    let by_client = context.closed_by_client().is_some();
    Suspect::controller(context)?;
    let streak = count(context, report, (waits, waits && by_client));
    let (rule, cause, remedy) = match (waits, by_client) {
        (true, true) => (
            &SASL_UNANSWERED,
            say!(
                "{server} did not respond to SASL authentication before the client closed the connection",
                server
            ),
            "If this repeats, check its load, and the service that verifies credentials (LDAP, OAuth, Kerberos)",
        ),
        (true, false) => (
            &SASL_CUT,
            say!("{server} closed the connection during SASL authentication", server),
            "See its log for the reason",
        ),
        // A program that exits closes its connections, too, whatever they are doing.
        (false, _) if streak.count < 2 => return None,
        (false, _) => (
            &SASL_UNFINISHED,
            say!("The client did not complete SASL authentication at {server}", server),
            "See its log: it may lack valid credentials, such as a Kerberos ticket",
        ),
    };
    report.raise(rule, cause, remedy);
    Some(())
}

fn no_tls(context: &EventContext, report: &mut Reporter) -> Option<()> {
    if context.closed_by_server().is_none() || !context.is_unanswered() {
        return None;
    }
    let server = context.server;
    let known = context.known_server();
    let by_port = || {
        Suspect::of(context)
            .filter(|suspect| suspect.kind == ServerKind::UsualPort && resembles_default_port(server.port))
    };
    let suspect = Suspect::kafka(context)
        .or_else(by_port)
        .filter(|suspect| suspect.is_tls)?;
    let streak = report.count((), &[Goal::Encrypts(server), Goal::Served(server)], goes_on(context));
    let is_usual = suspect.kind == ServerKind::UsualPort;
    if known.is_plaintext {
        let cause = say!("{server} speaks plaintext, but the client speaks TLS", server);
        report.raise(
            &TLS_CLIENT,
            cause,
            "Check `security.protocol` and listener.security.protocol.map",
        );
    } else if streak.count >= REPEATED && (suspect.is_certain || (is_usual && known.accepted <= streak.count)) {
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
pub(crate) fn closes_at_once(context: &EventContext, report: &Reporter) -> bool {
    report
        .streak(&CLOSED_UNANSWERED, context.client.host)
        .is_some_and(|streak| goes_on(context)(&streak))
}

fn closes(context: &EventContext, report: &mut Reporter) -> Option<()> {
    if context.closed_by_server().is_none() || context.asks_controller_in_vain() {
        return None;
    }
    let is_greeted = context.connection.is_some_and(Connection::is_stuck_after_api_versions);
    let suspect =
        Suspect::kafka(context).filter(|suspect| is_greeted || (context.is_unanswered() && !suspect.is_tls))?;
    let server = context.server;
    let at_once = !is_greeted && (context.asks_versions() || closes_at_once(context, report));
    if at_once {
        count(context, report, ());
    } else {
        count(context, report, "later");
    }

    let (cause, remedy) = if !at_once {
        (
            say!("{server} closed the connection instead of responding", server),
            "Is it stopping? Otherwise: does the listener require SASL or TLS? Check `security.protocol`, and the server log",
        )
    } else if context.known_server().is_kafka {
        (
            say!(
                "{server} has served clients, but now closes new connections at once",
                server
            ),
            "Is it stopping, does the client have too many connections (max.connections.per.ip), or is it a load balancer without Kafka behind it?",
        )
    } else if server.port == ZOOKEEPER {
        (
            say!(
                "{server} closes connections at once: it is likely ZooKeeper, not a broker",
                server
            )
            .likely(),
            "Name a broker in `bootstrap.servers`. Its port is usually 9092",
        )
    } else {
        (
            say!(
                "{server} closes connections at once, instead of responding to ApiVersions",
                server
            ),
            "Is it a load balancer without Kafka behind it? If it is Kafka itself, check max.connections.per.ip and its log",
        )
    };
    suspect
        .is_certain
        .then(|| report.raise(&CLOSED_UNANSWERED, cause, remedy))
}

fn silent(context: &EventContext, report: &mut Reporter) -> Option<()> {
    if context.closed_by_client().is_none() || !context.is_unanswered() {
        return None;
    }
    let suspect = Suspect::controller(context)?;
    let streak = count(context, report, ());
    let cause = say!(
        "{server} accepts connections but does not respond",
        server = context.server
    );
    let remedy = "The controller likely hangs: check its process and its load";
    let has_lasted = streak.count >= REPEATED && streak.duration() >= BRIEF;
    (suspect.is_certain && has_lasted).then(|| report.raise(&SILENT_CONTROLLER, cause, remedy))
}
