//! A server closes the connection instead of responding. What was said on it before shows the cause.

use super::churn;
use super::encrypted::{self, server_name};
use super::foreign::FOREIGN_RESPONSE;
use super::suspect::Suspect;
use super::tls::HANDSHAKE_FAILED;
use super::waiting::{is_closed_after_records, request_of_client};
use crate::checks::context::EventContext;
use crate::checks::request::sasl::SASL_FAILED;
use crate::checks::words::the_client;
use crate::diagnosis::component::Component;
use crate::diagnosis::engine::Engine;
use crate::diagnosis::episode::{Detail, Failure, Persistence};
use crate::diagnosis::finding::{Finding, LoggedFinding, hash_of};
use crate::diagnosis::recorder::Recorder;
use crate::diagnosis::rule::rules;
use crate::diagnosis::sentence::{Argument, Extent, api_name, say};
use crate::net::ports::{ZOOKEEPER, is_common_broker_port, resembles_default_port};
use crate::net::tcp::seen;
use crate::schema::messages::PRODUCE_REQUEST;
use crate::schema::removed_in_kafka_4;
use crate::state::State;
use crate::state::connection::Connection;
use crate::state::connection::session::SaslTurn;
use crate::state::connection::usage::is_workload_api;
use crate::state::endpoint::server::ServerKind;
use crate::state::occurrences::Occurrences;
use crate::thresholds::{EPISODE_GAP, REPEATED, SAME_EVENT};
use crate::util::pdu::FindingId;

rules! {
    symptom CLOSED_EARLY = "closed_early", "Server closes new connections before it serves a request";
    symptom DISCONNECTED = "disconnected", "Server closes the connection instead of responding";
    cause PROXY_HEADER_REJECTED = "proxy_header_rejected", Error, Protocol,
        "Server closes connections that begin with a PROXY protocol header", of_connection;
    cause CLIENT_TOO_OLD = "client_too_old", Error, Sequence,
        "Client uses a version that Kafka 4 has dropped", of_connection;
    note REQUEST_TOO_LARGE = "request_too_large", Error, Sequence,
        "Broker closes connections at large requests", of_connection;
    cause CLOSED_AFTER_API_VERSIONS = "closed_after_api_versions", Note, Sequence,
        "Server closed the connection at the first request after ApiVersions", of_connection, observation;
    cause SASL_REQUIRED = "sasl_required", Error, Sequence, "Listener likely requires SASL", of_connection;
    cause SASL_CLOSED = "sasl_closed", Note, Sequence,
        "Server closed the connection during SASL authentication", of_connection, observation;
    cause TLS_CLOSED = "tls_closed_without_response", Note, Sequence,
        "Server closed a TLS connection without a response", of_connection, observation;
    cause TLS_TO_PLAINTEXT_LISTENER = "tls_to_plaintext_listener", Error, Sequence,
        "TLS client on a plaintext listener", of_connection;
    cause CLOSED_WITHOUT_RESPONSE = "closed_without_response", Note, Sequence,
        "Server closed a new connection without a response", of_connection, observation;
    note SASL_INCOMPLETE = "sasl_incomplete", Note, Sequence,
        "SASL authentication was not completed", of_connection, can_end, observation;
}

/// Checks the end of a connection. `known_cause` is one that an earlier check has found in the same event.
pub(super) fn on_close(context: &EventContext, known_cause: Option<FindingId>, out: &mut Recorder) {
    // Some clients try other requests after their first one has failed.
    let earlier = out
        .current(context.endpoint(), &CLOSED_EARLY)
        .and_then(|episode| out.log.get(*episode.causes.last()?))
        .cloned();
    let known_cause = known_cause.or_else(|| cause_across_connections(context, out));

    let (component, mut failure) = if let Some((api, failure)) = disconnected(context) {
        (Component::Client(context.client, Some(api)), failure)
    } else if let Some(failure) = closed_early(context, out) {
        (context.endpoint(), failure)
    } else {
        return;
    };
    let stage = (
        context.asks_versions(),
        context.tcp.map(|tcp| tcp.is_tls),
        encrypted::is_closed_at_request(context),
        encrypted::closed_after_response(context).is_some(),
    );
    failure.manner = hash_of(stage);
    let mut episode = out.failure(component, failure);
    episode.explained_by(known_cause.or_else(|| context.connection?.validation.fatal_violation));
    if known_cause.is_some() {
        return;
    }
    let Some(cause) = cause(context, episode.streak, earlier.as_deref()) else {
        return;
    };
    match earlier {
        // This is one more of the new connections that the endpoint has, only with another first request.
        Some(earlier) if earlier.text.wording() == cause.text.wording() && *episode.symptom == DISCONNECTED => {
            episode.explained_by(Some(earlier.id));
        }
        _ => _ = episode.because(cause),
    }
}

/// The causes that count the connections of a whole host, because responses or new client ids come in between.
fn cause_across_connections(context: &EventContext, out: &mut Recorder) -> Option<FindingId> {
    if context.pending_sasl_step() == Some(SaslTurn::Client) {
        return incomplete_login(context, out);
    }
    if context.closed_by_server().is_none() || too_old(context, false).is_some() {
        return None;
    }
    match rejected_size(context) {
        Some(bytes) => too_large(context, bytes, out),
        None => churn::on_server_close(context, out),
    }
}

/// The cause of the closes in `streak`. `earlier` is the latest cause that new connections of the same host have had.
fn cause(context: &EventContext, streak: Occurrences, earlier: Option<&LoggedFinding>) -> Option<Finding> {
    // A second proxy that expects the header, and has no broker behind it, looks the same unless it was seen working.
    if context.tcp?.has_proxy_header && context.is_unanswered() && !context.known_server().accepts_proxy_header {
        return proxy_header(context);
    }
    if let Some(is_delayed) = encrypted::closed_after_response(context) {
        return login_over_tls(context, is_delayed, streak);
    }
    if encrypted::is_closed_at_request(context) {
        return no_login_over_tls(context, streak);
    }
    let closes_at_once = earlier.is_some_and(|cause| cause.is(&CLOSED_WITHOUT_RESPONSE, true));
    if let Some(cause) = too_old(context, closes_at_once) {
        return Some(cause);
    }
    if rejected_size(context).is_some() || context.pending_sasl_step() == Some(SaslTurn::Client) {
        return None;
    }
    let was_greeted_before =
        earlier.is_some_and(|cause| [&CLOSED_AFTER_API_VERSIONS, &SASL_REQUIRED].contains(&cause.rule));
    no_login(context, was_greeted_before, streak)
        .or_else(|| during_login(context))
        .or_else(|| no_tls(context, streak))
        .or_else(|| closes(context, closes_at_once))
}

/// The API key and the failure of a request at which the server closes the connection. If it does so before the client
/// gets to work, the endpoint has the failure instead.
fn disconnected(context: &EventContext) -> Option<(i16, Failure)> {
    context.closed_by_server()?;
    let is_served = context.connection?.usage.first_regular_response.is_some();
    let api = match request_of_client(context) {
        _ if context.may_lack_answer() => return None,
        Some(request) if is_served || is_workload_api(request.api.0) => request.api.0,
        None if is_closed_after_records(context) || unfinished_request_size(context).is_some() => PRODUCE_REQUEST.key,
        _ => return None,
    };
    let text = say!(
        "{server} closed the connection at a {api} request of {client} {often}",
        server = context.server,
        api = api_name(api),
        client = context.client,
        often = Extent::HowOften
    );
    let remedy = "See the server log, and that of any proxy in between";

    let mut failure = context
        .failure(&DISCONNECTED)
        .saying(text, remedy)
        .of(Detail::Server(context.server));
    if is_closed_at_removed_version(context) {
        failure = failure.lasting(Persistence::Final);
    }
    if refused(context).is_some() {
        failure = failure.outcome("closed");
    }
    Some((api, failure))
}

/// The failure of a new connection that the server ends although the client waits for a response.
fn closed_early(context: &EventContext, engine: &Engine) -> Option<Failure> {
    let is_final = if is_closed_unserved(context, engine) {
        is_turned_away(context, engine)
    } else if let Some(is_delayed) = encrypted::closed_after_response(context) {
        is_delayed
    } else if encrypted::is_closed_at_request(context) {
        false
    } else {
        return None;
    };
    let text = say!(
        "{server} closed a new connection from {host} before serving it, {often}",
        server = context.server,
        host = context.host(),
        often = Extent::HowOften
    );
    let remedy = "See the server log, and compare `security.protocol` with the listener";

    let failure = context.failure(&CLOSED_EARLY).saying(text, remedy).outcome("closed");
    // Only a report knows who is turned away, so that must not change where an episode and its expert items begin.
    Some(if is_final {
        failure.lasting(Persistence::Final).max_gap(EPISODE_GAP)
    } else {
        failure
    })
}

fn is_closed_unserved(context: &EventContext, engine: &Engine) -> bool {
    // The client answers for a request with which it works, because its other connections may be served.
    let is_waiting = match context.pending_request() {
        Some(request) => request.fact.info.is_controller_request() || !is_workload_api(request.api.0),
        None => context.is_unanswered(),
    };
    context.closed_by_server().is_some() && is_waiting && is_unserved(context, engine)
}

/// Whether a connection was captured from its start, and has had no regular response although its handshake has not failed.
pub(super) fn is_unserved(context: &EventContext, engine: &Engine) -> bool {
    let is_served = context
        .connection
        .is_some_and(|connection| connection.usage.first_regular_response.is_some() || connection.usage.is_one_way);
    let has_failed = [&HANDSHAKE_FAILED, &FOREIGN_RESPONSE]
        .iter()
        .any(|symptom| engine.current(context.endpoint(), symptom).is_some());
    context.tcp.is_some_and(|tcp| tcp.has(seen::SYN)) && !is_served && !has_failed && !context.may_lack_answer()
}

/// Whether a server that responds to ApiVersions keeps closing the connections of a host that it has never served. It is
/// not restarting: then it would close them all at once, and not respond on the next ones.
fn is_turned_away(context: &EventContext, engine: &Engine) -> bool {
    let endpoint = context.endpoint();
    let has_responded = context
        .connection
        .is_some_and(|connection| connection.exchanges.has_seen_response());
    let is_repeated = engine
        .current(endpoint, &CLOSED_EARLY)
        .is_some_and(|episode| episode.attempts >= REPEATED && context.at.time - episode.first.at.time >= SAME_EVENT);
    has_responded && is_repeated && !engine.has_worked(endpoint)
}

/// Makes an episode final if all attempts of its client have failed. With acks=0, no attempt is known to succeed.
pub(super) fn at_end(state: &State, out: &mut Recorder) {
    out.revise(&[&DISCONNECTED], |episode, engine| {
        let is_one_way = episode.component.client().is_some_and(|client| {
            state
                .connections_of(client)
                .any(|connection| connection.usage.is_one_way)
        });
        let is_transient = episode.is_open() && episode.persistence != Persistence::Final;
        if is_transient && !is_one_way && !engine.has_worked(episode.component) {
            episode.failure.persistence = Persistence::Final;
            episode.failure.may_be_intended = episode.attempts < REPEATED;
        }
        true
    });
}

fn during_login(context: &EventContext) -> Option<Finding> {
    if context.pending_sasl_step()? != SaslTurn::Server {
        return None;
    }
    let cause = say!(
        "{server} closed the connection during SASL authentication",
        server = context.server
    );
    Some(SASL_CLOSED.says(cause, "See its log for the reason"))
}

/// Counts the connections that end while the client has to send the next step of its authentication.
fn incomplete_login(context: &EventContext, out: &mut Recorder) -> Option<FindingId> {
    if context.may_lack_answer() || Suspect::controller(context).is_none() {
        return None;
    }
    let mut episode = out.failure(context.endpoint(), context.tally(&SASL_INCOMPLETE).outcome("closed"));
    // A program that exits closes its connections, too, whatever they are doing.
    if episode.attempts == 1 {
        return None;
    }
    let text = say!(
        "The client did not complete SASL authentication at {server}",
        server = context.server
    );
    let remedy = "See its log: it may lack valid credentials, such as a Kerberos ticket";
    episode.because(SASL_INCOMPLETE.says(text, remedy))
}

/// Kafka takes the first bytes of the header for the size of a request.
fn proxy_header(context: &EventContext) -> Option<Finding> {
    let server = context.server;
    // The server may close the connection before the first request shows that it is meant for Kafka.
    if Suspect::kafka(context).is_some() || is_common_broker_port(server.port) {
        let cause = say!(
            "{server} likely does not expect the PROXY protocol header that {proxy} sends",
            server,
            proxy = context.client.host
        );
        let remedy =
            "Kafka does not support it: turn it off in the proxy (send-proxy in HAProxy, proxy_protocol in nginx)";
        return Some(PROXY_HEADER_REJECTED.says(cause.likely(), remedy));
    }
    None
}

fn login_over_tls(context: &EventContext, is_delayed: bool, streak: Occurrences) -> Option<Finding> {
    let cause = say!(
        "{server} likely rejects the SASL authentication of {client}",
        server = server_name(context),
        client = context.client
    );
    let remedy = "It ends the encrypted connection after its first responses. Check user and password (`sasl.jaas.config`), \
                  `sasl.mechanism`, and the broker log";
    (is_delayed || streak.count >= REPEATED).then(|| SASL_FAILED.says(cause.likely(), remedy))
}

/// Before an authentication, a broker only responds to ApiVersions. A broker that stops closes connections like this, too,
/// but not one after the other.
fn no_login_over_tls(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    let is_repeated = streak.count >= REPEATED && context.known_server().accepted_frame > streak.first.frame;
    let cause = say!(
        "{server} likely requires SASL, but {client} does not authenticate",
        server = server_name(context),
        client = context.client
    );
    let remedy = "It closes each encrypted connection at its first requests. Set `security.protocol` to SASL_SSL, with \
                  `sasl.mechanism` and a user. Otherwise see the broker log";
    is_repeated.then(|| SASL_REQUIRED.says(cause.likely(), remedy))
}

/// The connection, if a broker closes it before it has done anything for the client.
fn refused<'a>(context: &EventContext<'a>) -> Option<&'a Connection> {
    if context.asks_controller_in_vain() {
        return None;
    }
    context
        .connection
        .filter(|connection| !connection.has_worked() && !context.known_server().is_controller)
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

fn too_old(context: &EventContext, closes_at_once: bool) -> Option<Finding> {
    let (key, version) = request_of_client(context)?.api;
    let oldest = removed_in_kafka_4((key, version))?;
    // A client whose ApiVersions request is not answered may try older and older requests.
    if context.connection?.session.api_versions.is_none() && closes_at_once {
        return None;
    }
    // A client whose version is pinned does not ask the server for its versions.
    let is_pinned = refused(context).is_some_and(|connection| connection.session.api_versions.is_none());
    if !is_pinned && !is_closed_at_removed_version(context) {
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
    let remedy = say!(
        "Upgrade its Kafka library: Kafka 4 accepts {api} v{oldest} and higher",
        api,
        oldest
    );
    Some(CLIENT_TOO_OLD.says(cause, remedy))
}

/// The size of a huge request that the client is still sending. A broker only reads the size prefix of one that is too large.
fn unfinished_request_size(context: &EventContext) -> Option<u32> {
    const HUGE: u32 = 100_000;
    let connection = context
        .connection
        .filter(|connection| connection.exchanges.has_seen_response())?;
    let client = context.side as usize;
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
    let is_large = request.fact.info.produce()?.largest_batch.is_some();
    if is_large { Some(request.length) } else { None }
}

fn too_large(context: &EventContext, bytes: u32, out: &mut Recorder) -> Option<FindingId> {
    let mut episode = out.failure(context.endpoint(), context.tally(&REQUEST_TOO_LARGE));
    let streak = episode.seen();
    let server = context.server;
    let bytes = Argument::Measure(bytes.into());
    let cause = say!(
        "{server} closes connections at requests with {bytes} bytes: they are likely too large",
        server,
        bytes
    );
    let remedy = "Send smaller ones (`max.request.size`), or raise socket.request.max.bytes of the broker";
    // A broker that stops closes many connections, too, but accepts no new ones.
    if streak.count < REPEATED || context.known_server().accepted_frame <= streak.first.frame {
        return None;
    }
    episode.because(REQUEST_TOO_LARGE.says(cause.likely(), remedy))
}

fn no_login(context: &EventContext, was_greeted_before: bool, streak: Occurrences) -> Option<Finding> {
    let connection = refused(context)?;
    let server = context.server;

    let is_greeted = connection.is_stuck_after_api_versions()
        && connection.session.mechanism.is_none()
        && request_of_client(context).is_some();
    // Some clients ask for the versions only on their first connection.
    let is_again = was_greeted_before
        && context.is_unanswered()
        && context.pending_request().is_some()
        && !context.asks_versions()
        && context.pending_sasl_step().is_none();
    if !is_greeted && !is_again {
        return None;
    }
    if streak.count >= REPEATED {
        let cause = say!(
            "{server} likely requires SASL, but {client} does not authenticate",
            server,
            client = context.client
        )
        .likely();
        let remedy = "Set `security.protocol` for SASL_PLAINTEXT (with TLS: SASL_SSL), `sasl.mechanism`, and a user for this client";
        return Some(SASL_REQUIRED.says(cause, remedy));
    }
    let cause = say!(
        "{server} closed the connection at the first request after ApiVersions",
        server
    );
    Some(CLOSED_AFTER_API_VERSIONS.says(
        cause,
        "Compare `security.protocol` with the listener, and see the server log",
    ))
}

fn no_tls(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    if !context.is_unanswered() {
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
    let is_usual = suspect.kind == ServerKind::UsualPort;
    if known.is_plaintext {
        let cause = say!("{server} speaks plaintext, but the client speaks TLS", server);
        let remedy = "Check `security.protocol` and listener.security.protocol.map";
        return Some(TLS_TO_PLAINTEXT_LISTENER.says(cause, remedy));
    } else if streak.count >= REPEATED && (suspect.is_certain || (is_usual && known.accepted <= streak.count)) {
        let cause = say!("{server} likely speaks plaintext, but the client speaks TLS", server).likely();
        let remedy = "Use its port for TLS, or set security.protocol=PLAINTEXT";
        return Some(TLS_TO_PLAINTEXT_LISTENER.says(cause, remedy));
    } else if suspect.is_certain || !is_usual {
        // On a controller port it is suspicious, whoever uses it.
        let cause = say!("{server} closed a TLS connection without a response", server);
        return Some(TLS_CLOSED.says(
            cause,
            "Compare `security.protocol` with the listener, and see the server log",
        ));
    }
    None
}

fn closes(context: &EventContext, closes_at_once: bool) -> Option<Finding> {
    if context.asks_controller_in_vain() {
        return None;
    }
    let is_greeted = context.connection.is_some_and(Connection::is_stuck_after_api_versions);
    let suspect =
        Suspect::kafka(context).filter(|suspect| is_greeted || (context.is_unanswered() && !suspect.is_tls))?;
    let server = context.server;
    let at_once = !is_greeted && (context.asks_versions() || closes_at_once);

    let (cause, remedy) = if !at_once {
        (
            say!("{server} closed the connection instead of responding", server),
            "See the server log",
        )
    } else if context.known_server().is_kafka {
        (
            say!(
                "{server} has served clients, but now closes new connections at once",
                server
            ),
            "See the server log. It names the limit if a host has too many connections (max.connections.per.ip)",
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
            "Find out which program listens there, and see its log",
        )
    };
    suspect
        .is_certain
        .then(|| CLOSED_WITHOUT_RESPONSE.says(cause, remedy).once_per(at_once))
}
