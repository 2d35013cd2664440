//! Rules for connections of clients that end while a broker owes an answer. What was said on the connection before shows the cause.

use super::unanswered::closes_at_once;
use super::waiting::{given_up, request_of_client, why_late};
use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Error, Warn};
use crate::findings::check::{EventCheck, EventContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Goal;
use crate::net::tcp::{IDLE_THRESHOLD, seen};
use crate::rules::stages::{first_sign, goes_on};
use crate::rules::words::{api_name, the_client};
use crate::thresholds::REPEATED;
use crate::thresholds::{BRIEF, MANY_BLIPS};

use crate::schema::messages::PRODUCE_REQUEST;
use crate::schema::removed_in_kafka_4;
use crate::state::connection::{Connection, is_workload_api};

/// Finds brokers that do not answer.
pub(crate) static HANGING: EventCheck = EventCheck {
    rules: &[&BROKER_HANGS],
    look: hangs,
};
/// Finds clients that use a version that Kafka 4 has dropped.
pub(crate) static TOO_OLD: EventCheck = EventCheck {
    rules: &[&CLIENT_TOO_OLD],
    look: too_old,
};
/// Finds requests that are too large.
pub(crate) static TOO_LARGE: EventCheck = EventCheck {
    rules: &[&REQUEST_TOO_LARGE],
    look: too_large,
};
/// Finds listeners that require a login.
pub(crate) static NO_LOGIN: EventCheck = EventCheck {
    rules: &[&LOGIN_MISSING, &SASL_REQUIRED],
    look: no_login,
};
/// Finds producers that use each connection once.
pub(crate) static USED_ONCE: EventCheck = EventCheck {
    rules: &[&CONNECTION_PER_MESSAGE],
    look: used_once,
};

/// The rule for a broker that does not respond, with or without TLS.
pub(crate) static BROKER_HANGS: Rule = Rule::new(
    "broker_hangs",
    Warn,
    Sequence,
    "Broker receives requests but does not respond",
)
.symptom()
.fails("no response");
static CLIENT_TOO_OLD: Rule = Rule::new(
    "client_too_old",
    Error,
    Sequence,
    "Client uses a version that Kafka 4 has dropped",
)
.fails("closed");
static REQUEST_TOO_LARGE: Rule = Rule::new(
    "request_too_large",
    Error,
    Sequence,
    "Broker closes connections at large requests",
)
.fails("closed");
static LOGIN_MISSING: Rule = first_sign(
    "closed_after_api_versions",
    "Server closed the connection at the first request after ApiVersions",
)
.symptom()
.fails("closed");
/// The rule for a listener that requires SASL, with or without TLS.
pub(crate) static SASL_REQUIRED: Rule =
    Rule::new("sasl_required", Error, Sequence, "Listener likely requires SASL").fails("closed");
static CONNECTION_PER_MESSAGE: Rule = Rule::new(
    "connection_per_message",
    Warn,
    Sequence,
    "Producer opens a new connection for each message",
)
.tier(Tier::Mark { may_be_intended: true });

/// The connection, if a broker closes it before it has done anything for the client.
fn refused<'a>(context: &EventContext<'a>) -> Option<&'a Connection> {
    if context.closed_by_server().is_none() || context.asks_controller_in_vain() {
        return None;
    }
    context
        .connection
        .filter(|connection| !connection.has_worked() && !context.known_server().is_controller)
}

fn hangs(context: &EventContext, report: &mut Reporter) -> Option<()> {
    given_up(context).filter(|unacknowledged| *unacknowledged <= 1)?;
    // Other threads of a broker that hangs may still answer Metadata requests.
    let until = if is_workload_api(context.pending_request()?.api.0) {
        Goal::Works
    } else {
        Goal::Served
    };
    report.count((), &[until(context.server)], goes_on(context));
    let cause = say!(
        "{server} receives {api} requests but does not respond to them",
        server = context.server,
        api = api_name(context.pending_request()?.api.0)
    );
    report.raise(&BROKER_HANGS, cause, why_late(context.pending_request()?));
    Some(())
}

/// Whether the server is known to be Kafka 4: from ApiVersions on this connection, or else on another one.
fn is_kafka_4(context: &EventContext) -> bool {
    match context
        .connection
        .and_then(|connection| connection.session.api_versions.as_ref())
    {
        Some(versions) => versions.is_kafka_4,
        None => context.known_server().is_kafka_4,
    }
}

/// Whether a server closes the connection at a request whose version it is known not to support. No retry can succeed.
pub(crate) fn is_closed_at_removed_version(context: &EventContext) -> bool {
    let is_removed = request_of_client(context).is_some_and(|request| removed_in_kafka_4(request.api).is_some());
    is_removed && context.closed_by_server().is_some() && is_kafka_4(context)
}

fn too_old(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let (key, version) = request_of_client(context)?.api;
    let oldest = removed_in_kafka_4((key, version))?;
    // A client whose ApiVersions request is not answered may try older and older requests.
    if context.connection?.session.api_versions.is_none() && closes_at_once(context, report) {
        return None;
    }
    // A client whose version is pinned does not ask the server for its versions.
    let is_pinned = refused(context).is_some_and(|connection| connection.session.api_versions.is_none());
    if !is_pinned && !is_closed_at_removed_version(context) {
        return None;
    }
    report.count((), &[Goal::Succeeds(key, None)], goes_on(context));
    let who = the_client(context.client);
    let server = context.server;
    let api = api_name(key);
    let cause = say!(
        "{who} is too old for {server}: it sends {api} v{version}",
        who,
        server,
        api,
        version
    );
    report.raise(
        &CLIENT_TOO_OLD,
        cause,
        say!(
            "Upgrade its Kafka library: Kafka 4 accepts {api} v{oldest} and higher",
            api,
            oldest
        ),
    );
    Some(())
}

/// The size of a huge request that the client is still sending. A broker only reads the size prefix of one that is too large.
pub(crate) fn unfinished_request_size(context: &EventContext) -> Option<u32> {
    const HUGE: u32 = 100_000;
    let connection = context
        .connection
        .filter(|connection| connection.exchanges.has_seen_response())?;
    let client = context.side as usize;
    let progress = connection.flows[client].partial_pdu_progress(context.tcp?.sent[client]?)?;
    Some(progress.size).filter(|size| *size >= HUGE)
}

fn too_large(context: &EventContext, report: &mut Reporter) -> Option<()> {
    refused(context)?;
    let bytes = match context.pending_request() {
        Some(_) => request_of_client(context)?.fact.info.produce()?.largest_batch?.bytes,
        None => unfinished_request_size(context)?,
    };
    let streak = report.count((), &[], goes_on(context));
    let server = context.server;
    let bytes = Argument::Measure(bytes.into());
    let cause = say!(
        "{server} closes connections at requests with {bytes} bytes: they are likely too large",
        server,
        bytes
    );
    let remedy = "Send smaller ones (`max.request.size`), or raise socket.request.max.bytes of the broker";
    // A broker that stops closes many connections, too, but accepts no new ones.
    (streak.count >= REPEATED && context.known_server().accepted_frame > streak.first.frame)
        .then(|| report.raise(&REQUEST_TOO_LARGE, cause.likely(), remedy))
}

fn no_login(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let connection = refused(context)?;
    let server = context.server;

    let is_greeted = connection.is_stuck_after_api_versions()
        && connection.session.mechanism.is_none()
        && request_of_client(context).is_some();
    // Some clients ask for the versions only on their first connection.
    let is_recent = || {
        report
            .streak(&LOGIN_MISSING, context.client.host)
            .is_some_and(|streak| goes_on(context)(&streak))
    };
    let is_again = || {
        context.is_unanswered()
            && context.pending_request().is_some()
            && !context.asks_versions()
            && context.pending_sasl_step().is_none()
            && is_recent()
    };
    if !is_greeted && !is_again() {
        return None;
    }
    if report.count((), &[Goal::Admits(server)], goes_on(context)).count >= REPEATED {
        let cause = say!(
            "{server} likely requires SASL, but its clients do not authenticate",
            server
        )
        .likely();
        report.raise(
            &SASL_REQUIRED,
            cause,
            "Set `security.protocol` for SASL_PLAINTEXT (with TLS: SASL_SSL), `sasl.mechanism`, and a user for the clients",
        );
    } else {
        let cause = say!(
            "{server} closed the connection at the first request after ApiVersions",
            server
        );
        report.raise(&LOGIN_MISSING, cause, "Does the listener require SASL?");
    }
    Some(())
}

fn used_once(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let tcp = context.closed_by_client()?;
    let work = context.connection?.activity?;
    let is_short = tcp.has(seen::SYN) && context.at.time - work.last_request_at < IDLE_THRESHOLD;
    if !is_short || work.requests != 1 || work.api.0 != PRODUCE_REQUEST.key {
        return None;
    }
    let streak = report.count((), &[], goes_on(context));
    let cause = say!(
        "Producers open a new connection to {server} for each message, for example on {host}",
        server = context.server,
        host = Argument::Party(context.client.host)
    );
    let remedy = "Create one producer when the application starts, and reuse it";
    // Tools and scripts open a few such connections, too.
    (streak.count >= MANY_BLIPS && streak.duration() <= BRIEF * i64::from(streak.count))
        .then(|| report.raise(&CONNECTION_PER_MESSAGE, cause, remedy))
}
