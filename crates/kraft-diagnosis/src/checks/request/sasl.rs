//! Checks for SASL: unsupported mechanisms and failed authentications. Findings never contain passwords, proofs or
//! keys.

use foldhash::{HashMap, HashSet};
use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::error_codes;
use kraft_protocol::schema::messages::{
    BROKER_HEARTBEAT_REQUEST, BROKER_REGISTRATION_REQUEST, CONTROLLER_REGISTRATION_REQUEST, FETCH_REQUEST,
    SASL_AUTHENTICATE_RESPONSE as AUTHENTICATED, SASL_HANDSHAKE_RESPONSE as SHAKEN, VOTE_REQUEST,
};
use kraft_protocol::util::text::truncate_utf8;
use kraft_protocol::util::{FindingId, Name, NameKind, TimeDelta};
use kraft_protocol::views::{AnyMessage, SaslHandshakeResponse, View};
use kraft_state::facts::{Facts, MessageContent, ResponseError};
use kraft_state::thresholds::LATE_RESPONSE;
use kraft_state::{Connection, Session, State};

use crate::checks::context::Context;
use crate::checks::words;
use crate::{
    Argument, Certainty, FailureSink, Finalizer, Finding, JoinStep, LIKELY, Recorder, Rule, Sentence, rules, say,
};

rules! {
    /// Fires when a SaslHandshake response has UNSUPPORTED_SASL_MECHANISM. This is harmless if the client then
    /// authenticates with one of the mechanisms that the response lists.
    cause SASL_MECHANISM = "sasl_mechanism", Error, Response, "Server rejects the SASL mechanism", stuck_at(JoinStep::Sasl);
    /// Fires when a SaslHandshake response has ILLEGAL_SASL_STATE, which is how a PLAINTEXT or SSL listener responds to
    /// an attempt to authenticate with SASL.
    cause SASL_NOT_USED = "sasl_not_used", Error, Response, "Client uses SASL on a listener without SASL", stuck_at(JoinStep::Sasl);
    /// Fires when SaslAuthenticate fails with SASL_AUTHENTICATION_FAILED, or the server closes the connection during
    /// the token exchange after SaslHandshake v0. With undecrypted TLS, it fires when the server closes a new
    /// connection right after a short response, either repeatedly or after delaying that response.
    cause SASL_FAILED = "sasl_failed", Error, Response, "SASL authentication failed", stuck_at(JoinStep::Sasl);
    /// Fires when a client sends an OAUTHBEARER token whose expiration time is before the timestamp of the packet,
    /// whether or not the server accepts it. A capturing host whose clock is ahead gives the same result.
    note SASL_TOKEN_EXPIRED = "sasl_token_expired", Warn, Request, "Authentication with an expired token", can_end;
    /// Fires when a Fetch, Vote, BrokerHeartbeat, BrokerRegistration or ControllerRegistration request is sent after
    /// the session lifetime from the connection's SaslAuthenticate response has run out, without re-authentication.
    note SASL_EXPIRED = "sasl_expired", Warn, Request, "Request after the SASL session has expired";
}

const UNSUPPORTED_SASL_MECHANISM: i64 = error_codes::code("UNSUPPORTED_SASL_MECHANISM");
const ILLEGAL_SASL_STATE: i64 = error_codes::code("ILLEGAL_SASL_STATE");
const SASL_AUTHENTICATION_FAILED: i64 = error_codes::code("SASL_AUTHENTICATION_FAILED");

/// The maximum number of enabled mechanisms in a text.
const MOST_MECHANISMS: usize = 4;
/// The maximum length of a mechanism in a text.
const MAX_NAME: usize = 64;

/// Requests that nodes send to each other all the time. They show when a SASL session has expired.
const OF_NODES: [u16; 5] = [
    FETCH_REQUEST.id,
    BROKER_REGISTRATION_REQUEST.id,
    BROKER_HEARTBEAT_REQUEST.id,
    CONTROLLER_REGISTRATION_REQUEST.id,
    VOTE_REQUEST.id,
];

/// Checks whether the token or the session of a request has expired.
pub(super) fn on_request(context: &Context, out: &mut Recorder) {
    token_expired(context, out);
    if context.session.expires.is_some()
        && OF_NODES.contains(&context.facts.kind.id)
        && context.connection().is_complete()
    {
        session_expired(context, out);
    }
}

/// The cause of an error during an authentication.
pub(super) fn rejected(context: &Context, error: &ResponseError) -> Option<Finding> {
    match error.code {
        UNSUPPORTED_SASL_MECHANISM if context.facts.kind.id == SHAKEN.id => Some(mechanism_refused(context)),
        ILLEGAL_SASL_STATE if context.facts.kind.id == SHAKEN.id => Some(listener_without_sasl(context.facts)),
        SASL_AUTHENTICATION_FAILED if context.facts.kind.id == AUTHENTICATED.id => Some(login_refused(context)),
        _ => None,
    }
}

fn mechanism_refused(context: &Context) -> Finding {
    let server = context.facts.server;
    let asked = context.session.mechanism;
    let mechanism = asked.map_or(say!("The SASL mechanism"), |asked| {
        say!("SASL mechanism {asked}", asked)
    });
    let (cause, remedy) = if asked
        .is_some_and(|asked| mechanisms(context).any(|listed| context.state.names.equals(asked, listed)))
    {
        let is_again = context.connection().usage.first_regular_response.is_some();
        let step = if is_again {
            "re-authentication"
        } else {
            "authentication"
        };
        let text = say!(
            "{server} rejects {step} with {mechanism}, although it lists it as enabled",
            server,
            step,
            mechanism
        );
        (text.symptom(), "See the logs of the server and of any proxy in between")
    } else {
        let only = enabled(context).map(|only| say!(", only {only}", only));
        // All brokers usually have the same setting, which makes one entry.
        let server = say!("{address}", address = server).example();
        (
            say!("{mechanism} is not enabled on {server}{only}", mechanism, server, only),
            "If this has worked before, undo the last change, be it on the client or on the server. Otherwise, on the \
                 client, set `sasl.mechanism` to an enabled one for which it has credentials. PLAIN without TLS sends them \
                 unencrypted. You can instead add this mechanism to sasl.enabled.mechanisms on all servers, with its JAAS \
                 configuration, and keep those that are listed",
        )
    };
    let key = (server, cause.wording());
    SASL_MECHANISM
        .at(context.facts.error_range(), cause, remedy)
        .once_per(key)
}

/// The mechanisms that a SaslHandshake response lists.
fn mechanisms<'a>(context: &Context<'a>) -> impl Iterator<Item = &'a [u8]> {
    let response = context.facts.message.cast::<SaslHandshakeResponse>();
    response.into_iter().flat_map(|response| response.mechanisms())
}

fn listener_without_sasl(facts: &Facts) -> Finding {
    let server = facts.server;
    let cause = say!("{server} does not use SASL, but a client tries to authenticate", server);
    let remedy = "If this has worked before, undo the last change, be it on the client or on the server. Otherwise, \
        give the client the port of a SASL listener, and leave this one to those who use it. You can instead set the client's \
        `security.protocol` to SSL or PLAINTEXT, so that it loses its SASL identity. With PLAINTEXT, its data is unencrypted";
    SASL_NOT_USED
        .at(facts.error_range(), cause, remedy)
        .once_per(facts.server)
}

/// The enabled mechanisms of the server, as one text.
fn enabled(context: &Context) -> Option<Name> {
    let mut all = Vec::new();
    for mechanism in mechanisms(context).take(MOST_MECHANISMS) {
        if !all.is_empty() {
            all.extend_from_slice(b", ");
        }
        all.extend_from_slice(truncate_utf8(mechanism, MAX_NAME / 2));
    }
    (!all.is_empty()).then(|| context.name(NameKind::Keyword, &all))
}

/// SCRAM credentials are in the metadata log, which a controller only applies once there is a leader (KAFKA-15513).
const NO_SCRAM_FOR_VOTERS: &str = "If the quorum has worked with another mechanism, go back to it. Otherwise, use mutual TLS on the \
    controller listener of all nodes. Alternatively, use PLAIN on all nodes: set it in sasl.mechanism.controller.protocol \
    and sasl.enabled.mechanisms, with a JAAS configuration. Without TLS, it sends passwords unencrypted";

/// Whether a client authenticates to a controller with SCRAM, whose credentials are stored in the metadata log.
fn needs_log(session: &Session, state: &State) -> bool {
    let is_scram = session
        .mechanism
        .is_some_and(|name| state.names.bytes(name).starts_with(b"SCRAM"));
    is_scram
        && session
            .api_versions
            .as_ref()
            .is_some_and(|offer| offer.is_controller_listener())
}

/// Explains the SCRAM authentications that fail between two controllers in both directions. One direction alone may have a
/// wrong password: a node that cannot authenticate never learns whether there is a leader.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let logins = state
        .connections()
        .filter(|connection| needs_log(&connection.session, state));
    let with_scram: HashSet<_> = logins.filter_map(Connection::server).collect();
    let mut by_hosts: HashMap<[Name; 2], Vec<FindingId>> = HashMap::default();
    for cause in out
        .engine()
        .log
        .findings()
        .filter(|cause| *cause.finding.rule == SASL_FAILED && cause.finding.certainty() == Certainty::Proven)
    {
        let (Some(client), Some(server)) = (cause.origin.affected().client(), cause.origin.attributes.server) else {
            continue;
        };
        let has_worked_since =
            state.activity_in(state.cluster_at(server)).last_quorum_response_at > Some(cause.occurrences.first.time);
        if with_scram.contains(&server) && !has_worked_since && client.host != server.host {
            by_hosts.entry([client.host, server.host]).or_default().push(cause.id);
        }
    }

    let mutual = by_hosts
        .keys()
        .filter(|[client, server]| by_hosts.contains_key(&[*server, *client]));
    let stuck: HashSet<_> = mutual.map(|[host, _]| state.host_set(*host)).collect();
    let explained = by_hosts
        .iter()
        .filter(|([host, _], _)| stuck.contains(&state.host_set(*host)));
    for cause in explained.flat_map(|(_, causes)| causes) {
        let text = say!(
            "The controllers reject each other's SCRAM authentication, {LIKELY}because they cannot load the passwords before there is a leader",
            LIKELY
        );
        out.reword(*cause, text.likely(), NO_SCRAM_FOR_VOTERS);
    }
}

/// Whether a quorum has stopped working. Its nodes fetch twice a second.
fn is_quorum_silent(context: &Context) -> bool {
    context
        .state
        .activity_in(context.cluster())
        .last_quorum_response_at
        .is_some_and(|heard_at| context.facts.now - heard_at >= LATE_RESPONSE)
}

fn login_refused(context: &Context) -> Finding {
    let facts = context.facts;
    let said = AnyMessage::from(facts.message)
        .error_message()
        .filter(|said| !said.is_empty());

    let user = context.session.user;
    let key = (facts.server, user, said);
    let place = facts.error_range();
    if let Some(late) = context.session.token_expired_for {
        return expired_token(&SASL_FAILED, late, place, context);
    }
    let api_versions = context.session.api_versions.as_ref();
    if context.session.repeats_nonce && api_versions.is_some_and(|offer| offer.is_kafka_4) {
        let (cause, remedy) = repeated_nonce(context);
        return SASL_FAILED.at(place, cause, remedy).once_per((key, "nonce"));
    }
    let is_known = user.is_some_and(|user| context.state.clients.users.get(&(user, facts.is_local)).is_some());
    if is_known && needs_log(context.session, context.state) && is_quorum_silent(context) {
        let cause = say!(
            "SCRAM authentication worked earlier but now fails: the passwords are in the metadata log, and there is {LIKELY}no leader", LIKELY
        )
        .likely();
        return SASL_FAILED.at(place, cause, NO_SCRAM_FOR_VOTERS).once_per(key);
    }
    let cause = match user {
        Some(user) if is_known => say!("SASL user {user} failed to authenticate, but succeeded earlier", user),
        Some(user) => say!("SASL user {user} failed to authenticate", user),
        None => say!("SASL authentication failed").symptom(),
    };
    let check = what_to_check(context, is_known);
    let said = said.map_or(say!("See the server log"), |said| {
        say!("The server says: {words}", words = words::said(context, said))
    });
    let remedy = match check {
        Some(check) => say!("{check} {said}", check, said),
        None => said,
    };
    SASL_FAILED.at(place, cause, remedy).once_per(key)
}

/// The cause and the remedy for a client that repeats its SCRAM nonce. Kafka 4 rejects that, with the same message as for a
/// wrong password. Kafka 3.9.1 accepts it (`ScramSaslServer`).
fn repeated_nonce(context: &Context) -> (Sentence, &'static str) {
    let who = context
        .session
        .user
        .map_or(say!("The client"), |user| say!("SASL user {user}", user));
    let cause = say!(
        "{who} failed to authenticate because its librdkafka repeats the SCRAM nonce",
        who
    );
    let remedy = "Upgrade librdkafka to 2.6.1 or newer. The password may be right: Kafka 4 rejects this client with any password";
    (cause, remedy)
}

fn token_expired(context: &Context, out: &mut Recorder) {
    let MessageContent::Sasl(step) = context.facts.content else {
        return;
    };
    if let Some((late, place)) = step.expired_for(context.facts.now) {
        let finding = expired_token(&SASL_TOKEN_EXPIRED, late, place, context);
        out.report_for(context.api(), finding.of(context.requests()));
    }
}

/// The finding for an expired token. The request and its error response get the same text, so that the report has one
/// entry for both.
fn expired_token(rule: &'static Rule, late: TimeDelta, place: ByteRange, context: &Context) -> Finding {
    let (late, unit) = match late.as_secs_f64() as i64 {
        seconds @ ..120 => (seconds, "s"),
        seconds @ 120..7200 => (seconds / 60, "min"),
        seconds => (seconds / 3600, "h"),
    };
    let cause = say!(
        "The OAUTHBEARER token had expired {late} {unit} before this authentication",
        late = Argument::Measure(late),
        unit
    );
    let remedy = "Check the client's clock, and whether it refreshes its token in time";
    rule.at(place, cause, remedy).once_per(context.facts.server)
}

/// A server checks the expiry time when it receives a request. Only re-authentication keeps the connection alive.
fn session_expired(context: &Context, out: &mut Recorder) {
    let session = context.session;
    let Some((_, seen)) = session.expires.filter(|(ends_at, _)| context.facts.now > *ends_at) else {
        return;
    };
    let whose = session.user.map(|user| say!(" of {user}", user));
    let cause = say!("A request was sent after the SASL session{whose} had expired", whose);
    let remedy = "The client must re-authenticate in time, or Kafka closes the connection (KIP-368)";
    let finding = SASL_EXPIRED
        .says(cause, remedy)
        .citing(seen)
        .once_per((context.facts.server, session.user));
    out.report(finding);
}

/// The advice for rejected credentials. Returns `None` for an unknown mechanism, which may fail for any reason.
fn what_to_check(context: &Context, has_logged_in: bool) -> Option<&'static str> {
    let mechanism = context.session.mechanism.map(|name| context.state.names.bytes(name));
    let advice = match mechanism.as_deref() {
        Some(b"OAUTHBEARER") => {
            "Compare the token's claims, such as its audience, with sasl.oauthbearer.* on the server."
        }
        Some(b"GSSAPI") => "Check the Kerberos principals and keytabs, sasl.kerberos.service.name, and the clocks.",
        _ if needs_log(context.session, context.state) => {
            "Check user and password (`sasl.jaas.config`). A controller only knows SCRAM passwords once its quorum has had a leader."
        }
        None | Some(b"PLAIN" | b"SCRAM-SHA-256" | b"SCRAM-SHA-512") if has_logged_in => {
            "Check that this client has the current password."
        }
        None | Some(b"PLAIN" | b"SCRAM-SHA-256" | b"SCRAM-SHA-512") => {
            "Check user and password (`sasl.jaas.config`) on both sides."
        }
        Some(_) => return None,
    };
    Some(advice)
}
