//! Connections work, but do not last. One of them means nothing, so their episodes only get words when they add up.

use super::waiting::is_closed_after_records;
use crate::checks::context::EventContext;
use crate::diagnosis::episode::Episode;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::recorder::Recorder;
use crate::diagnosis::rule::rules;
use crate::diagnosis::sentence::{Argument, api_name, say};
use crate::net::tcp::{IDLE_THRESHOLD, LOSS_TIMEOUT, seen};
use crate::schema::messages::PRODUCE_REQUEST;
use crate::state::State;
use crate::state::connection::Connection;
use crate::thresholds::{BRIEF, MANY_BLIPS, REPEATED};
use crate::util::pdu::FindingId;
use crate::util::time::TimeDelta;

rules! {
    note CLOSED_REPEATEDLY = "connections_closed_repeatedly", Warn, Sequence,
        "Server repeatedly closes working connections", of_connection, observation, can_end;
    warning CONNECTION_PER_MESSAGE = "connection_per_message", Warn, Sequence,
        "Producer opens a new connection for each message", of_connection;
}

/// Counts the working connections that a server closes while a request is under way. Returns the finding, if they are many.
pub(super) fn on_server_close(context: &EventContext, out: &mut Recorder) -> Option<FindingId> {
    let connection = context
        .connection
        .filter(|connection| connection.first_regular_response.is_some())?;
    if context.pending_request().is_none() && !is_closed_after_records(context) {
        return None;
    }
    // A restart closes all connections at once. Only one that was opened since then makes it happen again.
    let before = out.current(context.endpoint(), &CLOSED_REPEATEDLY);
    if before.is_some_and(|before| connection.first_request_at <= Some(before.last.at.time)) {
        return None;
    }

    let failure = context.tally(&CLOSED_REPEATEDLY).outcome("closed");
    let mut episode = out.failure(context.endpoint(), failure);
    // A server that stops may accept some more connections, and close them.
    let has_lasted = episode.attempts >= REPEATED && episode.seen().duration() >= BRIEF;
    has_lasted.then(|| episode.because(describe_closes(context, connection)))
}

/// Ends the episodes after which a connection has lasted.
pub(super) fn at_end(out: &mut Recorder) {
    out.resolve(&[&CLOSED_REPEATEDLY], a_connection_lasts);
}

/// Counts the connections that a producer uses once.
pub(super) fn on_client_close(context: &EventContext, out: &mut Recorder) -> Option<FindingId> {
    let tcp = context.closed_by_client()?;
    let work = context.connection?.activity?;
    let is_short = tcp.has(seen::SYN) && context.at.time - work.last_request_at < IDLE_THRESHOLD;
    if !is_short || work.requests != 1 || work.api.0 != PRODUCE_REQUEST.key {
        return None;
    }
    let cause = say!(
        "Producers open a new connection to {server} for each message, for example on {host}",
        server = context.server,
        host = Argument::Party(context.client.host)
    );
    let remedy = "Create one producer when the application starts, and reuse it";
    // Libraries number the producers of a process. Other client ids on the host are other programs.
    let client_id = context.client.id.map(|id| context.state.names.bytes(id));
    let stem = client_id.as_deref().map(without_number);
    let failure = context.tally(&CONNECTION_PER_MESSAGE).separate_for(stem);
    let mut episode = out.failure(context.endpoint(), failure);
    // Tools and scripts open a few such connections, too.
    let is_habit = episode.attempts >= MANY_BLIPS && episode.seen().duration() <= BRIEF * i64::from(episode.attempts);
    is_habit.then(|| episode.because(CONNECTION_PER_MESSAGE.says(cause, remedy)))
}

/// `producer-` for `producer-12`.
fn without_number(client_id: &[u8]) -> &[u8] {
    let digits = client_id.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    &client_id[..client_id.len() - digits]
}

fn describe_closes(context: &EventContext, connection: &Connection) -> Finding {
    let server = context.server;
    let Some(request) = context.pending_request() else {
        let cause = say!(
            "{server} repeatedly closes connections after records with acks=0, so records are lost",
            server
        );
        let remedy = "That is how a broker rejects them. Set acks=1 to get the error, or see the broker log";
        return CLOSED_REPEATEDLY.says(cause, remedy);
    };
    let (api, _) = request.api;
    let cause = say!(
        "Connections to {server} are repeatedly closed while {api} requests are outstanding",
        server,
        api = api_name(api)
    );
    let is_long_poll = (LOSS_TIMEOUT..connection.max_wait_of(api)).contains(&(context.at.time - request.sent_at));
    let remedy = if is_long_poll {
        "They were waiting in a long poll: compare `fetch.max.wait.ms` with the idle timeout of any proxy or load balancer in between"
    } else {
        "See the server log. If that has nothing, check the timeouts of proxies and load balancers in between"
    };
    CLOSED_REPEATEDLY.says(cause, remedy)
}

/// A later connection of the client has lasted much longer than those that were closed.
fn a_connection_lasts(episode: &Episode, state: &State) -> bool {
    let Some(client) = episode.involved.client else {
        return false;
    };
    let streak = episode.seen();
    let usual = TimeDelta(streak.duration().0 / i64::from(streak.count.max(2) - 1));
    let later = state
        .connections_of(client)
        .filter(|it| it.server() == episode.involved.server && it.first_request_at > Some(streak.last.time));
    later
        .filter_map(|it| Some(it.activity?.last_request_at - it.first_request_at?))
        .any(|lasts| lasts > usual * 2)
}
