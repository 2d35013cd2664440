//! Rules for connections that have worked, and that one side closes while a request is under way.

use super::waiting::{is_response_under_way, request_of_client, why_late};
use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Note, Warn};
use crate::findings::check::{EventCheck, EventContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::{Goal, Subject, Who};
use crate::net::correlation::Exchange;
use crate::net::tcp::LOSS_TIMEOUT;
use crate::rules::stages::goes_on;
use crate::rules::words::{api_name, the_client};
use crate::schema::messages::PRODUCE_REQUEST;
use crate::state::State;
use crate::state::connection::{PendingRequest, is_workload_api};
use crate::state::occurrences::Occurrences;
use crate::thresholds::{BRIEF, LATE_RESPONSE};
use crate::thresholds::{REPEATED, STALE};
use crate::util::time::TimeDelta;

/// Finds connections that do not last.
pub(crate) static BY_SERVER: EventCheck = EventCheck {
    rules: &[&CONNECTIONS_CUT],
    look: by_server,
};
/// Finds requests that their client gives up.
pub(crate) static BY_CLIENT: EventCheck = EventCheck {
    rules: &[&CALL_GIVEN_UP, &CALLS_GIVEN_UP],
    look: by_client,
};

static CONNECTIONS_CUT: Rule = Rule::new(
    "connections_closed_repeatedly",
    Warn,
    Sequence,
    "Server repeatedly closes working connections",
)
.symptom()
.until(Until::Shown(a_connection_lasts))
.fails("closed");
static CALL_GIVEN_UP: Rule = Rule::new(
    "request_abandoned",
    Note,
    Sequence,
    "Client abandoned a request that got no response",
)
.symptom()
.tier(Tier::Cause)
.fails("no response");
static CALLS_GIVEN_UP: Rule = Rule::new(
    "request_timeout_too_short",
    Warn,
    Sequence,
    "Client times out before the broker can respond",
)
.symptom()
.fails("no response");

/// Whether the server closes a connection right after records with acks=0. A broker has no other way to reject them.
pub(crate) fn is_closed_after_records(context: &EventContext) -> bool {
    let (Some(_), Some(connection)) = (context.closed_by_server(), context.connection) else {
        return false;
    };
    let is_recent_produce = connection
        .activity
        .is_some_and(|work| work.api.0 == PRODUCE_REQUEST.key && context.at.time - work.last_request_at < LOSS_TIMEOUT);
    connection.is_one_way && is_recent_produce
}

fn by_server(context: &EventContext, report: &mut Reporter) -> Option<()> {
    context.closed_by_server()?;
    let connection = context
        .connection
        .filter(|connection| connection.first_regular_response.is_some())?;
    let request = context.pending_request();
    if request.is_none() && !is_closed_after_records(context) {
        return None;
    }
    // A restart closes all connections at once. Only one that was opened since then makes it happen again.
    let before = report.streak(&CONNECTIONS_CUT, context.client.host);
    if before.is_some_and(|before| connection.first_request_at <= Some(before.last.time)) {
        return None;
    }
    // A server that stops may accept some more connections, and close them.
    let streak = report.count((), &[], goes_on(context));
    if streak.count < REPEATED || streak.duration() < BRIEF {
        return None;
    }

    let server = context.server;
    let Some(request) = request else {
        let cause = say!(
            "{server} repeatedly closes connections after records with acks=0, so records are lost",
            server
        );
        let remedy = "That is how a broker rejects them. Set acks=1 to get the error, or see the broker log";
        report.raise(&CONNECTIONS_CUT, cause, remedy);
        return Some(());
    };
    let (api, _) = request.api;
    let cause = say!(
        "Connections to {server} are repeatedly closed while {api} requests are outstanding",
        server,
        api = api_name(api)
    );
    let is_long_poll = (LOSS_TIMEOUT..connection.max_wait_of(api)).contains(&(context.at.time - request.sent_at));
    let remedy = if is_long_poll {
        "Does a proxy or load balancer close idle connections? Lower `fetch.max.wait.ms` below its timeout, or raise that"
    } else {
        "See the server log. If that has nothing, check the timeouts of proxies and load balancers in between"
    };
    report.raise(&CONNECTIONS_CUT, cause, remedy);
    Some(())
}

/// A later connection of the client has lasted much longer than those that were closed.
fn a_connection_lasts(subject: &Subject, streak: &Occurrences, state: &State) -> bool {
    let Who::Client(client) = subject.who else { return false };
    let usual = TimeDelta(streak.duration().0 / i64::from(streak.count.max(2) - 1));
    let later = state
        .connections_of(client)
        .filter(|it| it.server() == Some(subject.server) && it.first_request_at > Some(streak.last.time));
    later
        .filter_map(|it| Some(it.activity?.last_request_at - it.first_request_at?))
        .any(|lasts| lasts > usual * 2)
}

/// The request that a client gives up by closing its connection, after the broker has had it for a while.
pub(crate) fn abandoned_request<'a>(context: &EventContext<'a>) -> Option<&'a Exchange<PendingRequest>> {
    let tcp = context.closed_by_client()?;
    // The FIN counts as one byte.
    let has_arrived = tcp.unacknowledged[context.side as usize].is_some_and(|bytes| bytes <= 1);
    if !has_arrived || context.may_lack_answer() || !context.connection?.exchanges.has_seen_response() {
        return None;
    }
    // Each consumer that exits gives up its last Fetch request at once.
    request_of_client(context)
        .filter(|request| is_workload_api(request.api.0) && context.at.time - request.sent_at >= LOSS_TIMEOUT)
}

fn by_client(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let call = abandoned_request(context)?;
    let connection = context.connection?;
    if is_response_under_way(context) {
        return None;
    }
    let key = call.api.0;
    let waited = context.at.time - call.sent_at;
    let streak = report.count((context.client, key), &[Goal::Succeeds(key, None)], goes_on(context));
    let who = the_client(context.client);
    let server = context.server;
    let api = api_name(key);
    let seconds = Argument::Measure(waited.as_secs_f64().round() as i64);
    let wait = connection.max_wait_of(key);
    if waited >= wait + LATE_RESPONSE && !call.waits_for_group() {
        let cause = say!(
            "{server} did not respond to a {api} request within {seconds} s, so {client} gave up",
            server,
            api,
            seconds,
            client = context.client
        );
        report.raise(&CALL_GIVEN_UP, cause, why_late(call));
    } else if streak.count >= REPEATED && streak.duration() >= STALE {
        let cause = say!(
            "{who} times out on each {api} request after {seconds} s, before {server} responds",
            who,
            api,
            seconds,
            server
        );
        let remedy = if waited < wait {
            say!(
                "The request lets the broker wait {wait}: lower `fetch.max.wait.ms`, or raise `request.timeout.ms`",
                wait
            )
        } else {
            say!("Raise `request.timeout.ms`")
        };
        report.raise(&CALLS_GIVEN_UP, cause, remedy);
    }
    Some(())
}
