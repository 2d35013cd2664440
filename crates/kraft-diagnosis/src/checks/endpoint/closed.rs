//! A server closes the connection instead of responding. What was said on it before shows the cause.

use std::net::SocketAddr;

use kraft_net::ports::{ZOOKEEPER, is_common_broker_port, resembles_default_port};
use kraft_net::seen;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::schema::{ApiVersion, removed_in_kafka_4};
use kraft_protocol::util::{FindingId, TimeDelta};
use kraft_state::thresholds::{EPISODE_GAP, FAILED_AUTHENTICATION_DELAY, MIN_SUSTAINED_TIME, REPEATED, SAME_EVENT};
use kraft_state::{Connection, Occurrences, State, is_workload_api};

use super::churn;
use super::encrypted::{self, server_name};
use super::step::{Ending, FailedStep, Step};
use super::waiting::{is_closed_after_records, request_of_client};
use crate::checks::context::EventContext;
use crate::checks::request::sasl::SASL_FAILED;
use crate::checks::words::the_client;
use crate::{
    Argument, Circumstance, Circumstances, Component, ConnectionOutcome, Detail, Engine, Episode, Extent, Failure,
    FailureSink, Finalizer, Finding, JoinStep, LIKELY, Persistence, Recorder, api_name, rules, say,
};

rules! {
    /// Fires when a server closes a connection that is past its setup while a client's request is outstanding, while a
    /// very large request is still being sent, or right after a Produce request with `acks=0`. A broker that shuts down
    /// does this, too.
    problem DISCONNECTED = "disconnected", "Server closes the connection instead of responding";
    /// Fires when a connection to a known Kafka server or a usual Kafka port, or with a Kafka request, begins with a
    /// PROXY protocol header, and the server closes it without sending anything. It does not fire if that server has
    /// accepted such a header before.
    cause PROXY_HEADER_REJECTED = "proxy_header_rejected", Error, Protocol,
        "Server closes connections that begin with a PROXY protocol header", of_connection;
    /// Fires when a server closes the connection on a request whose version Kafka 4 has removed. Either an ApiVersions
    /// response identifies the server as Kafka 4, or the client has never sent ApiVersions and has had at most
    /// bootstrap requests served on that connection.
    cause CLIENT_TOO_OLD = "client_too_old", Error, Sequence,
        "Client uses a version that Kafka 4 has dropped", of_connection;
    /// Fires when a broker repeatedly closes connections from one host on a large Produce request, or while a very
    /// large request is still arriving, having served at most bootstrap requests on them, and keeps accepting new
    /// connections. The size limit may also be that of a proxy.
    note REQUEST_TOO_LARGE = "request_too_large", Error, Sequence,
        "Broker closes connections on large requests", of_connection;
    /// Fires when a server repeatedly closes connections without SASL at their first regular request, either after
    /// responding to the client's ApiVersions or after the short delay typical of a failed authentication, unless it serves that client
    /// without SASL. With undecrypted TLS, it fires when the server repeatedly closes new connections promptly on one
    /// of their first requests, at least once after it has responded to an earlier one.
    cause SASL_REQUIRED = "sasl_required", Error, Sequence, "Listener likely requires SASL", of_connection, stuck_at(JoinStep::Sasl);
    /// Fires when a server closes a connection without responding to the TLS ClientHello, and either has been seen
    /// speaking plaintext Kafka, or does so repeatedly and appears to be Kafka by its traffic or port. In the second
    /// case, it may be a proxy without a working backend.
    cause TLS_TO_PLAINTEXT_LISTENER = "tls_to_plaintext_listener", Error, Sequence,
        "TLS client is likely on a plaintext listener", of_connection;
    /// Fires when a server closes a new connection that appears to be for Kafka before any response, right after
    /// ApiVersions, or during SASL authentication, and no more specific cause is found. A server that is shutting down,
    /// or a proxy without a backend, can do this.
    cause CLOSED_WITHOUT_RESPONSE = "closed_without_response", Note, Sequence,
        "Server closed a new connection without a response", of_connection, observation;
    /// Fires when connections from one host to a server are closed by the client more than once at a point in SASL
    /// authentication where the client has to send the next token.
    cause SASL_INCOMPLETE = "sasl_incomplete", Warn, Sequence,
        "SASL authentication was not completed", of_connection, observation;
    /// Fires when a client disconnects after an ApiVersions response that has UNSUPPORTED_VERSION, and is not encoded in
    /// version 0. The Java client reads such a response, but others do not.
    cause REFUSAL_NOT_V0 = "api_versions_error_not_v0", "Server does not encode its ApiVersions error in version 0";
}

/// Checks the end of a connection that is beyond its setup. `known_cause` is one that an earlier check has found in the
/// same event.
pub(super) fn on_close(context: &EventContext, known_cause: Option<FindingId>, out: &mut Recorder) {
    let known_cause = known_cause.or_else(|| cause_across_connections(context, out));
    let Some((api, failure)) = disconnected(context) else {
        return;
    };
    let mut open = out.failure(Component::Client(context.client, Some(api)), failure);
    open.explained_by(known_cause.or_else(|| context.connection?.validation.fatal_violation));
    if known_cause.is_none() {
        let cause = cause(context, Step::Request(api), open.episode.streak);
        open.because(cause);
    }
}

/// Checks the causes that are counted per client host. The episode of a single client cannot count them, because
/// successful responses or new client ids come between the closes.
fn cause_across_connections(context: &EventContext, out: &mut Recorder) -> Option<FindingId> {
    if context.closed_by_server().is_none() || too_old(context).is_some() {
        return None;
    }
    match rejected_size(context) {
        Some(bytes) => too_large(context, bytes, out),
        None => churn::on_server_close(context, out),
    }
}

/// The cause of the closes in `streak`, which are all at the same step.
pub(super) fn cause(context: &EventContext, step: Step, streak: Occurrences) -> Option<Finding> {
    // The server may be a second proxy that expects the header but has no broker behind it. That case can only be
    // recognized if the server has accepted the header before.
    if context.tcp?.has_proxy_header && context.is_unanswered() && !context.known_server().accepts_proxy_header {
        return proxy_header(context);
    }
    if let (Some(sidecar), true) = (context.tcp?.sidecar, context.is_unanswered()) {
        return is_for_kafka(context).then(|| closed_by_sidecar(context, step, sidecar));
    }
    let cause = match step {
        Step::ClientHello => no_tls(context, streak),
        Step::Sasl => token_rejected(context),
        Step::EncryptedResponse => login_over_tls(context, streak),
        Step::EncryptedRequest => no_login(context, streak),
        Step::Request(_) if rejected_size(context).is_some() => return too_old(context),
        Step::Request(_) => too_old(context).or_else(|| no_login(context, streak)),
        _ => None,
    };
    cause.or_else(|| describe_close(context, step))
}

/// The API key and the failure of a request at which the server closes the connection. If it does so before the client
/// gets to work, the endpoint has the failure instead.
fn disconnected(context: &EventContext) -> Option<(i16, Failure)> {
    context.closed_by_server()?;
    let is_served = context.connection?.usage.first_regular_response.is_some();
    let api = match request_of_client(context) {
        _ if context.may_lack_answer() => return None,
        Some(request) if is_served || is_workload_api(request.api.key) => request.api.key,
        None if is_closed_after_records(context) || unfinished_request_size(context).is_some() => PRODUCE_REQUEST.key,
        _ => return None,
    };
    let text = say!(
        "{server} closed the connection on the {api}{version} request from {client} ({often})",
        version = request_of_client(context).map(|request| say!(" v{version}", version = request.api.version)),
        server = context.server,
        api = api_name(api),
        client = context.client,
        often = Extent::HowOften
    );
    let remedy = "See the logs of the server and of any proxy in between";

    let mut failure = context
        .failure(&DISCONNECTED)
        .saying(text, remedy)
        .of(Detail::Server(context.server));
    if is_closed_at_removed_version(context) {
        failure = failure.lasting(Persistence::Final);
    }
    if refused(context).is_some() {
        failure = failure.outcome(ConnectionOutcome::Closed);
    }
    Some((api, failure))
}

/// Makes the failure of a new connection final, if its server rejects the client rather than stops.
pub(super) fn weigh(mut failure: Failure, failed: FailedStep, context: &EventContext, engine: &Engine) -> Failure {
    let is_final = match failed.step {
        Step::EncryptedResponse => encrypted::closed_after_response(context) == Some(true),
        Step::Sasl if is_at_raw_token(context) => {
            failure.outcome = Some(ConnectionOutcome::Rejected);
            true
        }
        _ => is_turned_away(context, failed, engine),
    };
    // `is_turned_away` depends on successes, which are only recorded for a report. Keep the default `max_gap`, so that
    // episodes and their expert items begin at the same frames with and without a report.
    if is_final {
        failure.lasting(Persistence::Final).max_gap(EPISODE_GAP)
    } else {
        failure
    }
}

/// Whether a server that responds to ApiVersions keeps closing the connections of a host that it has never served. It is
/// not restarting: then it would close them all at once, and not respond on the next ones.
fn is_turned_away(context: &EventContext, failed: FailedStep, engine: &Engine) -> bool {
    let endpoint = context.endpoint();
    let has_responded = context
        .connection
        .is_some_and(|connection| connection.exchanges.has_seen_response());
    let is_repeated = engine.open_episodes(endpoint, Detail::Whole).iter().any(|episode| {
        episode.failure.is_for(failed)
            && episode.failure.attempts >= REPEATED
            && context.at.time - episode.failure.first.at.time >= SAME_EVENT
    });
    has_responded && is_repeated && !engine.has_worked(endpoint)
}

/// Whether the client has sent its SASL token without a SaslAuthenticate request, as it does after SaslHandshake v0.
fn is_at_raw_token(context: &EventContext) -> bool {
    context
        .connection
        .is_some_and(|connection| connection.session.sasl_tokens)
}

/// A raw token has no response with an error code (KIP-152), so a broker rejects it by closing the connection.
fn token_rejected(context: &EventContext) -> Option<Finding> {
    let cause = say!(
        "SASL authentication of {client} {LIKELY}failed at {server}",
        LIKELY,
        client = context.client,
        server = context.server
    );
    let remedy = "After SaslHandshake v0, a broker gives no reason. Check user and password, and the broker log";
    is_at_raw_token(context).then(|| SASL_FAILED.says(cause.likely(), remedy))
}

/// Whether more than the port shows that a connection is meant for Kafka.
fn is_for_kafka(context: &EventContext) -> bool {
    let has_spoken_kafka = context.kafka_client().is_some() || context.pending_sasl_step().is_some();
    has_spoken_kafka || context.known_server().is_kafka || context.is_at_controller()
}

/// Makes an episode final if all attempts of its client have failed. With acks=0, no attempt is known to succeed.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.weigh(&[&DISCONNECTED], |episode, engine| {
        let is_one_way = episode.component.client().is_some_and(|client| {
            state
                .connections_of(client)
                .any(|connection| connection.usage.is_one_way)
        });
        let is_transient = episode.is_open() && episode.failure.persistence() != Persistence::Final;
        let has_never_worked = is_transient
            && !is_one_way
            && !may_follow_from_stop(episode, state)
            && !engine.has_worked(episode.component);
        Circumstances::NONE
            .and_if(has_never_worked, Circumstance::NeverWorked)
            .and_if(
                has_never_worked && episode.failure.attempts < REPEATED,
                Circumstance::FewAttempts,
            )
    });
}

/// Whether a few closed connections may be explained by a server that stops, or that has been restarted since an old
/// connection was opened.
fn may_follow_from_stop(episode: &Episode, state: &State) -> bool {
    let (Some(client), Some(server)) = (episode.component.client(), episode.server()) else {
        return false;
    };
    let is_from_before = |connection: &Connection| {
        connection.server() == Some(server) && connection.transport.gaps.lacks_start && connection.is_closed()
    };
    let has_stopped = state
        .endpoints
        .servers
        .get(server)
        .went_down_after(episode.failure.first.at);
    let exited_at = state.exit_of_broker_at(episode.failure.seen_in, server);
    let has_exited = exited_at.is_some_and(|time| (time - episode.failure.first.at.time).abs() <= MIN_SUSTAINED_TIME);
    episode.failure.attempts < REPEATED
        && (has_stopped || has_exited || state.connections_of(client).any(is_from_before))
}

/// The cause for a client that closes its connections when it has to send the next token of its authentication.
pub(super) fn incomplete_login(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    let mechanism = context.connection?.session.mechanism;
    let text = say!(
        "{who} did not complete SASL authentication{mechanism} at {server}",
        who = the_client(context.client),
        mechanism = mechanism.map(|name| say!(" ({name})", name)),
        server = context.server
    );
    let remedy = if mechanism.is_some_and(|name| context.state.names.equals(name, b"GSSAPI")) {
        "See its log. It needs a Kerberos ticket for the host name by which it connects"
    } else {
        "See its log: it may be unable to get its credentials"
    };
    (streak.count > 1).then(|| SASL_INCOMPLETE.says(text, remedy))
}

/// Kafka takes the first bytes of the header for the size of a request.
fn proxy_header(context: &EventContext) -> Option<Finding> {
    let server = context.server;
    // The server may close the connection before the first request shows that it is meant for Kafka.
    if is_for_kafka(context) || context.has_controller_port() || is_common_broker_port(server.port) {
        let cause = say!(
            "{server} {LIKELY}does not expect the PROXY protocol header that {proxy} sends",
            LIKELY,
            server,
            proxy = context.client.host
        );
        let remedy =
            "Kafka does not support it: turn it off in the proxy (send-proxy in HAProxy, proxy_protocol in nginx)";
        return Some(PROXY_HEADER_REJECTED.says(cause.likely(), remedy));
    }
    None
}

/// A sidecar also closes a connection if it cannot pass it on, so the server may never have seen it.
fn closed_by_sidecar(context: &EventContext, step: Step, sidecar: SocketAddr) -> Finding {
    let cause = say!(
        "The sidecar at {sidecar} closed the connection to {server} {when}",
        sidecar = context.state.names.endpoint(sidecar),
        server = context.server,
        when = step.when()
    );
    let remedy = "See the logs of the sidecars at both ends, and check that they can reach the server's listener";
    CLOSED_WITHOUT_RESPONSE.says(cause, remedy)
}

fn login_over_tls(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    let is_delayed = encrypted::closed_after_response(context)?;
    let cause = say!(
        "{server} {LIKELY}rejects the SASL authentication of {client}",
        LIKELY,
        server = server_name(context),
        client = context.client
    );
    let remedy = "It disconnects after its first encrypted responses. Check user and password \
                  (`sasl.jaas.config`), `sasl.mechanism`, and the broker log";
    (is_delayed || streak.count >= REPEATED).then(|| SASL_FAILED.says(cause.likely(), remedy))
}

/// The connection, if a server closes it before it has done anything for the client.
fn refused<'a>(context: &EventContext<'a>) -> Option<&'a Connection> {
    if context.asks_controller_in_vain() {
        return None;
    }
    context.connection.filter(|connection| !connection.has_worked())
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
fn is_closed_at_removed_version(context: &EventContext) -> bool {
    let is_removed = request_of_client(context).is_some_and(|request| removed_in_kafka_4(request.api).is_some());
    is_removed && is_kafka_4(context)
}

fn too_old(context: &EventContext) -> Option<Finding> {
    let ApiVersion { key, version } = request_of_client(context)?.api;
    let oldest = removed_in_kafka_4(ApiVersion::new(key, version))?;
    // Without ApiVersions, nothing shows the release of the server.
    let is_pinned = context.has_pinned_versions();
    let is_refused_unasked = is_pinned && refused(context).is_some();
    if !is_refused_unasked && !is_closed_at_removed_version(context) {
        return None;
    }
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
    let advice = if is_pinned {
        "It sent no ApiVersions, so raise its Kafka version setting or upgrade it"
    } else {
        "Upgrade its Kafka library"
    };
    let remedy = say!(
        "{advice}: Kafka 4 accepts {api} v{oldest} and higher",
        advice,
        api,
        oldest
    );
    let cause = if is_kafka_4(context) { cause } else { cause.likely() };
    Some(CLIENT_TOO_OLD.says(cause, remedy))
}

/// The size of a huge request that the client is still sending. A broker only reads the size prefix of one that is too large.
fn unfinished_request_size(context: &EventContext) -> Option<u32> {
    const HUGE: u32 = 100_000;
    let connection = context
        .connection
        .filter(|connection| connection.exchanges.has_seen_response())?;
    let client = context.side;
    let progress = connection.transport.flows[client].partial_pdu_progress(context.tcp?.sent[client]?)?;
    Some(progress.size).filter(|size| *size >= HUGE)
}

/// The size in bytes of the request at which a broker closes a connection, if it may be too large.
fn rejected_size(context: &EventContext) -> Option<u32> {
    refused(context)?;
    if context.pending_request().is_none() {
        return unfinished_request_size(context);
    }
    let request = request_of_client(context)?;
    let is_large = request.fact.info.produce()?.is_large;
    if is_large { Some(request.length) } else { None }
}

fn too_large(context: &EventContext, bytes: u32, out: &mut Recorder) -> Option<FindingId> {
    let mut open = out.failure(context.endpoint(), context.tally(&REQUEST_TOO_LARGE));
    let streak = open.episode.failure.seen();
    let server = context.server;
    let bytes = Argument::Measure(bytes.into());
    let cause = say!(
        "{server} closes connections on requests of {bytes} bytes: they are {LIKELY}too large",
        LIKELY,
        server,
        bytes
    );
    let remedy = "Send smaller requests (`max.request.size`), or raise socket.request.max.bytes on the broker";
    // A broker that stops closes many connections, too, but accepts no new ones.
    if streak.count < REPEATED || context.known_server().accepted_frame <= streak.first.frame {
        return None;
    }
    open.because(REQUEST_TOO_LARGE.says(cause.likely(), remedy))
}

/// The cause for a client that does not authenticate on a SASL listener. Such a listener responds to ApiVersions, and
/// closes the connection at a regular request. A broker that stops closes connections, too, but all at once.
fn no_login(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    let (fits, remedy) = if encrypted::is_closed_at_request(context) {
        let server = context.known_server();
        (
            server.has_failed_after_response && server.accepted_frame > streak.first.frame,
            "See the server log. If the listener uses SASL_SSL, set the client's `security.protocol` to match, and \
             configure its `sasl.mechanism` and a user",
        )
    } else {
        let waited = context.at.time - context.pending_request()?.sent_at;
        (
            may_lack_sasl(context) && is_closed_by_kafka(context, waited),
            "If this has worked before, undo the last change, be it on the client or on the server. Otherwise, on the client, \
             set `sasl.mechanism` and `sasl.jaas.config`. Configure its `security.protocol` for SASL_SSL if the listener uses \
             TLS, or else for SASL_PLAINTEXT, which sends the authentication unencrypted",
        )
    };
    let cause = say!(
        "{server} {LIKELY}requires SASL, but {client} does not authenticate",
        LIKELY,
        server = server_name(context),
        client = context.client
    );
    (fits && streak.count >= REPEATED).then(|| SASL_REQUIRED.says(cause.likely(), remedy))
}

/// Whether a client does not authenticate, and nothing shows that the listener serves it all the same.
fn may_lack_sasl(context: &EventContext) -> bool {
    refused(context).is_some_and(|connection| connection.session.mechanism.is_none())
        && context
            .served_connections()
            .all(|connection| connection.session.mechanism.is_some())
}

/// Whether Kafka itself closes a connection at a request that has `waited` for this time, and not a proxy or a limit.
fn is_closed_by_kafka(context: &EventContext, waited: TimeDelta) -> bool {
    // Some clients send ApiVersions only on their first connection, and others never.
    let mut connections = context.state.connections_of(context.client).chain(context.connection);
    let is_greeted =
        connections.any(|other| other.server() == Some(context.server) && other.is_stuck_after_api_versions());
    is_greeted || (FAILED_AUTHENTICATION_DELAY..SAME_EVENT).contains(&waited)
}

fn no_tls(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    let server = context.server;
    let known = context.known_server();
    let remedy = "If this has worked before, undo the last change, be it on the client or on the server. Otherwise, \
        give the client the port of a TLS listener, and leave this one to those who use it. You can instead configure the \
        client's `security.protocol` for PLAINTEXT, which sends all data unencrypted";
    if known.is_plaintext {
        let cause = say!("{server} speaks plaintext, but the client speaks TLS", server);
        return Some(TLS_TO_PLAINTEXT_LISTENER.says(cause, remedy));
    }
    let closes_all = resembles_default_port(server.port) && known.accepted <= streak.count;
    let cause = say!(
        "{server} {LIKELY}speaks plaintext, but the client speaks TLS",
        LIKELY,
        server
    );
    (streak.count >= REPEATED && (is_for_kafka(context) || closes_all))
        .then(|| TLS_TO_PLAINTEXT_LISTENER.says(cause.likely(), remedy))
}

/// The expert item for a new connection that is closed for an unknown reason.
fn describe_close(context: &EventContext, step: Step) -> Option<Finding> {
    let is_greeted = context.connection.is_some_and(Connection::is_stuck_after_api_versions);
    let is_new =
        context.tcp?.has(seen::SYN | seen::SYN_ACK) && (is_greeted || context.is_unanswered() || step == Step::Sasl);
    let is_dissected = context.connection.and_then(Connection::undecrypted).is_some();
    if !is_new || !(is_for_kafka(context) || is_dissected) || context.asks_controller_in_vain() {
        return None;
    }
    let server = context.server;
    if server.port == ZOOKEEPER && !is_greeted {
        let cause = say!(
            "{server} closes connections at once: it is {LIKELY}ZooKeeper, not a broker",
            LIKELY,
            server
        );
        let remedy = "List a broker in `bootstrap.servers`. Its port is usually 9092";
        return Some(CLOSED_WITHOUT_RESPONSE.says(cause, remedy));
    }
    let broker = context
        .state
        .node_at(server)
        .map(|id| context.state.cluster_at(server).node(id));
    let is_stopping = broker.is_some_and(|broker| context.state.has_announced_shutdown(broker));
    if step == Step::ApiVersions && context.known_server().is_kafka && !is_stopping {
        let cause = say!(
            "{server} has served clients, but now closes new connections at once",
            server
        );
        let remedy =
            "See the server log. It names the limit if a host has too many connections (max.connections.per.ip)";
        return Some(CLOSED_WITHOUT_RESPONSE.says(cause, remedy));
    }
    let cause = say!("{server} closed the connection {when}", server, when = step.when());

    // A controller that stops closes connections like this, too. If it requires SASL, the retries soon show that.
    let known = context.known_server();
    let may_require_sasl = !known.is_controller && (known.has_sasl || !known.is_broker);
    let remedy = if is_stopping {
        "This is expected, because the broker has announced its shutdown"
    } else if may_lack_sasl(context) && may_require_sasl && matches!(step, Step::Request(_)) {
        "See the server log, and check whether the listener requires SASL"
    } else {
        FailedStep::new(step, Ending::ByServer).remedy()
    };
    Some(CLOSED_WITHOUT_RESPONSE.says(cause, remedy))
}

/// The cause for a client that disconnects after UNSUPPORTED_VERSION, if it may have been unable to read that response.
pub(super) fn unreadable_refusal(context: &EventContext) -> Option<Finding> {
    let version = context.connection?.session.api_versions_refusal?;
    if version == 0 {
        return None;
    }
    let cause = say!(
        "{client} {LIKELY}cannot read that response: {server} encodes it as v{version}, but Kafka always uses v0 for this error",
        LIKELY,
        client = context.client,
        server = context.server,
        version
    );
    let remedy = "Fix or upgrade that server or proxy (KIP-511). Until then, limit the client to a version of ApiVersions \
        that it supports";
    Some(REFUSAL_NOT_V0.says(cause.likely(), remedy))
}
