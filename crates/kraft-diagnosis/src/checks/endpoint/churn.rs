//! Connections work, but are closed again and again. A single close means nothing, so only a series is reported.

use kraft_net::{IDLE_THRESHOLD, LOSS_TIMEOUT, SIZE_PREFIX_LENGTH, seen};
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::schema::messages::{FETCH_REQUEST, PRODUCE_REQUEST};
use kraft_protocol::util::{FindingId, Timestamp};
use kraft_state::facts::group::is_member_api;
use kraft_state::thresholds::{MANY_BLIPS, MIN_SUSTAINED_TIME, NOTICEABLE_DELAY, REPEATED};
use kraft_state::{Connection, State};

use super::waiting::{is_closed_after_records, is_response_under_way};
use crate::checks::context::{EventContext, is_node};
use crate::checks::words::the_client;
use crate::{
    Argument, Component, ConnectionOutcome, Detail, Episode, Extent, Failure, FailureSink, Finalizer, Finding,
    Recorder, Repeat, api_name, rules, say,
};

rules! {
    /// Fires when successive connections of a producer or consumer to one server keep being closed by the server, or
    /// cut off by the client in a regular pattern, with a reset or with a response outstanding. A short idle timeout on
    /// the broker or a proxy can also trigger it.
    problem RECONNECT_LOOP = "reconnect_loop", "Connections of a producer or consumer keep being closed", consequence;
    /// Fires when a server repeatedly closes successive connections from one host although it responds to other regular
    /// requests of that client, each time with a request outstanding or right after a Produce request with `acks=0`.
    /// The server may be a proxy.
    note CLOSED_REPEATEDLY = "connections_closed_repeatedly", Warn, Sequence,
        "Server repeatedly closes working connections", of_connection, observation, can_end;
    /// Fires when a host opens many connections to a broker in quick succession, sends a single Produce request on each
    /// apart from bootstrap requests, and closes it right away. This is normal for a script that runs a command-line
    /// producer in a loop.
    warning CONNECTION_PER_MESSAGE = "connection_per_message", Warn, Sequence,
        "Producer opens a new connection for each Produce request", of_connection;
}

/// Counts a connection of a producer or consumer that ends, although its program goes on.
pub(super) fn on_close(context: &EventContext, out: &mut Recorder) {
    let (Some(connection), Some(tcp)) = (context.connection, context.tcp) else {
        return;
    };
    let (Some(work), Some(opened_at)) = (connection.usage.activity, connection.usage.first_request_at) else {
        return;
    };
    let client = context.client;
    let api = work.api.key;
    let is_working = api == PRODUCE_REQUEST.key || api == FETCH_REQUEST.key || is_member_api(api);
    if !is_working || !tcp.has(seen::SYN) || is_node(client, context.state) {
        return;
    }

    let component = Component::Client(client, None);
    let detail = Detail::Server(context.server);
    let mut episodes = out.engine().open_episodes(component, detail).iter();
    let previous = episodes.find(|episode| *episode.failure.symptom == RECONNECT_LOOP);
    // A restart closes all connections at once. Only one that was opened since then is a repeat.
    if previous.is_some_and(|previous| opened_at <= previous.failure.last.at.time) {
        return;
    }
    let is_by_client = context.closed_by_client().is_some();
    if !is_by_client || is_cut_off(context, connection) {
        out.failure(component, reconnect(context, connection, is_by_client).of(detail));
    }
}

/// Whether a client resets a connection, or closes it while a response is arriving or pending. Canceling a long poll
/// does not count, because every consumer does that when it exits.
fn is_cut_off(context: &EventContext, connection: &Connection) -> bool {
    let Some(request) = context.pending_request() else {
        return context.tcp.is_some_and(|tcp| tcp.has(seen::RST));
    };
    is_response_under_way(context) || context.at.time - request.sent_at > connection.fetch.max_wait_of(request.api.key)
}

/// Whether a client has an ordinary reason to cut off a connection that it opened at `opened_at`. A program that exits
/// keeps no older connection, and a consumer may cancel its fetches when its partitions change.
fn has_reason_to_close(context: &EventContext, opened_at: Timestamp) -> bool {
    let state = context.state;
    let changed_at = state
        .clients
        .get(context.client)
        .and_then(|it| it.membership?.changed_at);
    let stays =
        |other: &Connection| !other.is_closed() && other.usage.first_request_at.is_some_and(|at| at < opened_at);
    changed_at.is_some_and(|at| context.at.time - at <= MIN_SUSTAINED_TIME)
        || !state.connections_of(context.client).any(stays)
}

/// The failure for one closed connection, which counts toward a reconnect loop. The client has made progress if a
/// workload request was served on the connection, or if it produces with acks=0.
fn reconnect(context: &EventContext, connection: &Connection, is_by_client: bool) -> Failure {
    let server = context.server;
    let often = Extent::HowOften;
    let common = Extent::InCommon;
    let (text, remedy) = if is_by_client {
        let who = the_client(context.client);
        (
            say!(
                "{who} keeps closing its connection to {server}, {often}{common}",
                who,
                server,
                often,
                common
            ),
            "Check the client log for why it disconnects",
        )
    } else {
        (
            say!(
                "{server} keeps closing the connection from {client}, {often}{common}",
                server,
                client = context.client,
                often,
                common
            ),
            "Check the server log, connections.max.idle.ms, and the timeouts of any proxy in between",
        )
    };

    let now = context.at.time;
    let has_progress = connection.has_worked() || connection.usage.is_one_way;
    let opened_at = connection.usage.first_request_at.unwrap_or(now);
    let progress_at = if has_progress { Some(now) } else { None };
    let mut repeat = Repeat::new(progress_at).aged(now - opened_at, "it was opened");
    repeat.api = connection.usage.activity.map(|work| work.api.key);
    if is_by_client {
        let size = response_at_close(context, connection);
        repeat.response_size = size.map(|size| size.saturating_sub(SIZE_PREFIX_LENGTH));
        // Several programs on a host may share a client id, and come and go.
        repeat.needs_pattern = true;
        repeat = repeat.explained(has_reason_to_close(context, opened_at));
    }
    context
        .failure(&RECONNECT_LOOP)
        .saying(text, remedy)
        .looping(repeat)
        .separate_for(is_by_client)
}

/// The size in bytes of the response that is arriving, or has just arrived, when the client closes a connection.
fn response_at_close(context: &EventContext, connection: &Connection) -> Option<u32> {
    if !connection.exchanges.is_empty() {
        return connection.transport.flows[context.side.other()].partial_pdu_limit();
    }
    let last = connection.usage.last_response?;
    let is_recent = context.at.time - last.frame.time < NOTICEABLE_DELAY;
    if is_recent { Some(last.size) } else { None }
}

/// Counts the working connections that a server closes while a request is under way. Returns the finding, if they are many.
pub(super) fn on_server_close(context: &EventContext, out: &mut Recorder) -> Option<FindingId> {
    let connection = context.connection?;
    // A retry has a new connection, on which the failing request may be the first.
    let mut connections = context.served_connections().chain([connection]);
    if !connections.any(|served| served.usage.first_regular_response.is_some()) {
        return None;
    }
    if context.pending_request().is_none() && !is_closed_after_records(context) {
        return None;
    }
    // A restart closes all connections at once. Only one that was opened since then counts as a repeat.
    let before = out.engine().current(context.endpoint(), &CLOSED_REPEATEDLY);
    if before.is_some_and(|before| connection.usage.first_request_at <= Some(before.failure.last.at.time)) {
        return None;
    }

    let failure = context.tally(&CLOSED_REPEATEDLY).outcome(ConnectionOutcome::Closed);
    let mut open = out.failure(context.endpoint(), failure);
    // A server that stops may accept some more connections, and close them.
    let has_lasted =
        open.episode.failure.attempts >= REPEATED && open.episode.failure.seen().duration() >= MIN_SUSTAINED_TIME;
    if !has_lasted {
        return None;
    }
    open.because(describe_closes(context, connection))
}

/// Ends the episodes after which a connection has lasted.
pub(super) fn at_end(out: &mut Finalizer) {
    out.resolve(&[&CLOSED_REPEATEDLY], a_connection_lasts);
}

/// Counts the connections that a producer uses once.
pub(super) fn on_client_close(context: &EventContext, out: &mut Recorder) -> Option<FindingId> {
    let tcp = context.closed_by_client()?;
    let work = context.connection?.usage.activity?;
    let is_short = tcp.has(seen::SYN) && context.at.time - work.last_request_at < IDLE_THRESHOLD;
    if !is_short || work.requests != 1 || work.api.key != PRODUCE_REQUEST.key {
        return None;
    }
    let cause = say!(
        "Producers open a new connection to {server} for each Produce request, for example on {host}",
        server = context.server,
        host = Argument::Party(context.client.host)
    );
    let remedy = "Create one producer when the application starts, and reuse it";
    // Libraries number the producers of a process. Other client ids on the host are other programs.
    let client_id = context.client.id.map(|id| context.state.names.bytes(id));
    let stem = client_id.as_deref().map(without_number);
    let failure = context.tally(&CONNECTION_PER_MESSAGE).separate_for(stem);
    let mut open = out.failure(context.endpoint(), failure);
    // Tools and scripts open a few such connections, too.
    let is_habit = open.episode.failure.attempts >= MANY_BLIPS
        && open.episode.failure.seen().duration() <= MIN_SUSTAINED_TIME * i64::from(open.episode.failure.attempts);
    if !is_habit {
        return None;
    }
    open.because(CONNECTION_PER_MESSAGE.says(cause, remedy))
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
            "{server} repeatedly closes connections after records with acks=0, so records may be lost",
            server
        );
        let remedy = "A broker does this if it rejects them. Set acks=1 to get the error, or see the broker log";
        return CLOSED_REPEATEDLY.says(cause, remedy);
    };
    let ApiVersion { key: api, version } = request.api;
    let cause = say!(
        "Connections to {server} are repeatedly closed while requests are outstanding, such as {api} v{version}",
        version,
        server,
        api = api_name(api)
    );
    let is_long_poll = (LOSS_TIMEOUT..connection.fetch.max_wait_of(api)).contains(&(context.at.time - request.sent_at));
    let remedy = if is_long_poll {
        "They were waiting in a long poll: compare `fetch.max.wait.ms` with the idle timeout of any proxy or load balancer in between"
    } else if context.has_pinned_versions() && !connection.has_worked() {
        "See the server log. The client sent no ApiVersions request, so check its Kafka version setting"
    } else {
        "See the server log. If it shows nothing, check the timeouts of proxies and load balancers in between"
    };
    CLOSED_REPEATEDLY.says(cause, remedy)
}

/// Whether a later connection of the client has lasted much longer than those that were closed.
fn a_connection_lasts(episode: &Episode, state: &State) -> bool {
    let Some(client) = episode.failure.attributes.client else {
        return false;
    };
    let streak = episode.failure.seen();
    let usual = streak.mean_interval();
    let later = state.connections_of(client).filter(|it| {
        it.server() == episode.failure.attributes.server && it.usage.first_request_at > Some(streak.last.time)
    });
    later
        .filter_map(|it| Some(it.usage.activity?.last_request_at - it.usage.first_request_at?))
        .any(|lasts| lasts > usual * 2)
}
