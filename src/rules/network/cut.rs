//! Rules for connections that have worked, and that one side closes while a request is under way.

use super::waiting::{call_of_client, why_late};
use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Note, Warn};
use crate::bytes::time::TimeDelta;
use crate::findings::check::{EventCheck, EventContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::{Goal, Subject, Who};
use crate::net::tcp::LOSS_TIMEOUT;
use crate::rules::stages::{NOTABLE, SEVERAL, goes_on};
use crate::rules::words::{api_name, the_client};
use crate::schema::messages::PRODUCE_REQUEST;
use crate::state::State;
use crate::state::connection::is_workload_api;
use crate::state::occurrences::Occurrences;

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
.tier(Tier::FailureIf(has_tried_again))
.fails("no response");
static CALLS_GIVEN_UP: Rule = Rule::new(
    "request_timeout_too_short",
    Warn,
    Sequence,
    "Client times out before the broker can respond",
)
.symptom()
.fails("no response");

fn by_server(case: &EventContext, report: &mut Reporter) -> Option<()> {
    /// A server that stops may accept some more connections, and close them.
    const STOPS: TimeDelta = TimeDelta::from_secs(5);
    let connection = case
        .closed_by_server()
        .and(case.connection)
        .filter(|it| it.first_regular_response.is_some())?;
    // With acks=0, a broker has no other way to refuse records.
    let one_way = connection.activity.filter(|work| {
        work.api.0 == PRODUCE_REQUEST.key && connection.is_one_way && case.at.time - work.last_request_at < LOSS_TIMEOUT
    });
    let api = case
        .pending_request()
        .map(|call| call.api)
        .or(one_way.map(|work| work.api))?;
    // A restart closes all connections at once. Only one that was opened since then makes it happen again.
    let before = report.streak(&CONNECTIONS_CUT, case.client.host);
    before
        .is_none_or(|before| connection.first_request_at > Some(before.last.time))
        .then_some(())?;
    let streak = report.count((), &[], goes_on(case));
    let server = case.server;
    let (cause, remedy) = match case.pending_request() {
        Some(_) => (
            say!(
                "Connections to {server} are repeatedly closed while {api} requests are outstanding",
                server,
                api = api_name(api.0)
            ),
            match case.pending_request().is_some_and(|call| {
                (LOSS_TIMEOUT..connection.max_wait_of(api.0)).contains(&(case.at.time - call.sent_at))
            }) {
                true => {
                    "Does a proxy or load balancer close idle connections? Lower `fetch.max.wait.ms` below its timeout, or raise that"
                }
                false => {
                    "See the server log. If that has nothing, check the timeouts of proxies and load balancers in between"
                }
            },
        ),
        None => (
            say!(
                "{server} repeatedly closes connections after records with acks=0, so records are lost",
                server
            ),
            "That is how a broker rejects them. Set acks=1 to get the error, or see the broker log",
        ),
    };
    (streak.count >= SEVERAL && streak.duration() >= STOPS).then(|| report.raise(&CONNECTIONS_CUT, cause, remedy))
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

fn by_client(case: &EventContext, report: &mut Reporter) -> Option<()> {
    /// A broker on a busy machine may take this long.
    const LATE: TimeDelta = TimeDelta::from_secs(2);
    let tcp = case.closed_by_client()?;
    let call = call_of_client(case)?;
    let connection = case.connection?;
    let key = call.api.0;
    let waited = case.at.time - call.sent_at;
    // Each consumer that ends gives up its last Fetch request. The FIN counts as one byte.
    let has_arrived = tcp.unacknowledged[case.side as usize].is_some_and(|bytes| bytes <= 1);
    (is_workload_api(key)
        && !case.may_lack_answer()
        && waited >= LOSS_TIMEOUT
        && has_arrived
        && connection.exchanges.has_seen_response())
    .then_some(())?;
    let streak = report.count((case.client, key), &[Goal::Succeeds(key, None)], goes_on(case));
    let who = the_client(case.client);
    let server = case.server;
    let api = api_name(key);
    let seconds = Argument::Measure(waited.as_secs_f64().round() as i64);
    let wait = connection.max_wait_of(key);
    if waited >= wait + LATE && !call.waits_for_group() {
        let cause = say!(
            "{server} did not respond to a {api} request within {seconds} s, so {client} gave up",
            server,
            api,
            seconds,
            client = case.client
        );
        report.raise(&CALL_GIVEN_UP, cause, why_late(call));
    } else if streak.count >= SEVERAL && streak.duration() >= NOTABLE {
        let cause = say!(
            "{who} times out on each {api} request after {seconds} s, before {server} responds",
            who,
            api,
            seconds,
            server
        );
        let remedy = match waited < wait {
            true => say!(
                "The request lets the broker wait {wait}: lower `fetch.max.wait.ms`, or raise `request.timeout.ms`",
                wait
            ),
            false => say!("Raise `request.timeout.ms`"),
        };
        report.raise(&CALLS_GIVEN_UP, cause, remedy);
    }
    Some(())
}

/// The client has connected again, so it has not just ended.
fn has_tried_again(subject: &Subject, streak: &Occurrences, state: &State) -> bool {
    let Who::Client(client) = subject.who else { return false };
    streak.count > 1
        || state
            .clients
            .get(client)
            .is_some_and(|client| client.connected_at > streak.first.time)
}
