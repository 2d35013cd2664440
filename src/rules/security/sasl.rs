//! Rules for SASL: unsupported mechanisms and failed logins. Findings never contain passwords, proofs or keys.

use std::borrow::Cow;

use crate::bytes::rule::Group::{Request, Response};
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::{Error, Warn};
use crate::bytes::tape::Place;
use crate::bytes::text::beginning;
use crate::decode::sasl::{TokenClaims, expires_s, token_claims};
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::findings::wording::{Words, words};
use crate::net::tcp::NextInLogin;
use crate::schema::messages::{
    BROKER_HEARTBEAT_REQUEST, BROKER_REGISTRATION_REQUEST, CONTROLLER_REGISTRATION_REQUEST, FETCH_REQUEST,
    PRODUCE_REQUEST, SASL_AUTHENTICATE_REQUEST as AUTHENTICATE, SASL_AUTHENTICATE_RESPONSE as AUTHENTICATED,
    SASL_HANDSHAKE_REQUEST as HANDSHAKE, SASL_HANDSHAKE_RESPONSE as SHAKEN, VOTE_REQUEST,
};
use crate::schema::values;
use crate::state::State;
use crate::state::broker::Suspicions;
use crate::state::session::Session;
use crate::state::text::Text;

/// Records the requested mechanism.
pub static MECHANISM_ASKED: Rules = Rules::of(&HANDSHAKE).learn(learn_mechanism);
/// Rules for the enabled mechanisms.
pub static MECHANISM_ANSWERED: Rules = Rules::of(&SHAKEN).checks(MECHANISM_CHECKS).learn(learn_accepted_mechanism);
/// Rules for what a client logs in with. Also records the user.
pub static LOGIN_ASKED: Rules = Rules::of(&AUTHENTICATE).checks(TOKEN_CHECKS).learn(learn_user);
/// Rules for the result of a login.
pub static LOGIN_ANSWERED: Rules = Rules::of(&AUTHENTICATED).checks(LOGIN_CHECKS).learn(learn_login);
/// Requests that nodes send to each other all the time. They show when a SASL session has expired.
pub static ASKED: Rules = Rules::of_each(&[
    FETCH_REQUEST.id,
    BROKER_REGISTRATION_REQUEST.id,
    BROKER_HEARTBEAT_REQUEST.id,
    CONTROLLER_REGISTRATION_REQUEST.id,
    VOTE_REQUEST.id,
])
.only_if(|_, state| state.sessions_expire)
.checks(SESSION_CHECKS)
.learn(end_login);

const MECHANISM_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("sasl_mechanism", Error, Response, "SASL mechanism is not enabled on the server"),
        mechanism_refused,
    )
    .of_error(UNSUPPORTED_SASL_MECHANISM),
    Check::new(
        Rule::new("sasl_not_used", Error, Response, "Client logs in to a listener without SASL"),
        listener_without_sasl,
    )
    .of_error(ILLEGAL_SASL_STATE),
];

const LOGIN_CHECKS: &[Check] =
    &[Check::new(Rule::new("sasl_failed", Error, Response, "SASL authentication failed"), login_refused)
        .of_error(SASL_AUTHENTICATION_FAILED)];

const TOKEN_CHECKS: &[Check] =
    &[Check::new(Rule::new("sasl_token_expired", Warn, Request, "Login with a token that has expired"), token_expired)];

const SESSION_CHECKS: &[Check] = &[Check::new(
    Rule::new("sasl_expired", Warn, Request, "Request after the end of the SASL session"),
    session_expired,
)];

const UNSUPPORTED_SASL_MECHANISM: i64 = values::code("UNSUPPORTED_SASL_MECHANISM");
const ILLEGAL_SASL_STATE: i64 = values::code("ILLEGAL_SASL_STATE");
const SASL_AUTHENTICATION_FAILED: i64 = values::code("SASL_AUTHENTICATION_FAILED");

/// The maximum number of users that are remembered.
const MAX_USERS: usize = 10_000;
/// The maximum number of enabled mechanisms in a text.
const MOST_MECHANISMS: usize = 4;
/// The maximum length of a mechanism, a user name and a server message in a text.
const MAX_NAME: usize = 64;
const MAX_SAID: usize = 160;

fn mechanism_refused(case: &Case, report: &mut Report) {
    let asked = case.state.session(case.connection).and_then(|session| session.mechanism);
    let enabled = enabled(case);
    let key = (case.server, case.client, asked, enabled);
    let mut find = |cause: Words, remedy| report.find_once(key, case.place_of_error(), None, cause, remedy);
    let compare = "Compare sasl.enabled.mechanisms and sasl.mechanism";
    let [asked, only] = [asked, enabled].map(|name| name.map(|name| case.name(name)));
    match (asked, only) {
        (Some(asked), Some(only)) => {
            find(words!("SASL mechanism {asked} is not enabled on the server, only {only}", asked, only), compare);
        }
        (None, Some(only)) => {
            find(words!("The SASL mechanism is not enabled on the server, only {only}", only), compare);
        }
        (Some(asked), None) => find(
            words!("SASL mechanism {asked} is not enabled on the server, and no other is", asked),
            "Check sasl.enabled.mechanisms there",
        ),
        (None, None) => find(words!("The SASL mechanism is not enabled on the server"), compare),
    }
}

fn listener_without_sasl(case: &Case, report: &mut Report) {
    let server = case.server_address();
    let cause = format!("{server} does not use SASL, but a client logs in");
    let remedy = "Check security.protocol of the client: this listener needs PLAINTEXT or SSL";
    report.find_once(case.server, case.place_of_error(), None, cause, remedy);
}

/// The enabled mechanisms of the server, as one text.
fn enabled(case: &Case) -> Option<Text> {
    let mut all = Vec::new();
    for mechanism in
        case.message.values(SHAKEN.ord("Mechanisms")).take(MOST_MECHANISMS).filter_map(|found| found.text())
    {
        if !all.is_empty() {
            all.extend_from_slice(b", ");
        }
        all.extend_from_slice(beginning(mechanism, MAX_NAME / 2));
    }
    (!all.is_empty()).then(|| case.state.text(&all))
}

/// Whether somebody logs in to a controller with a password that only the metadata log has.
fn needs_log(case: &Case) -> bool {
    let session = case.state.session(case.connection);
    let is_scram =
        session.and_then(|session| session.mechanism).is_some_and(|name| case.state.bytes(name).starts_with(b"SCRAM"));
    // Brokers offer Produce, controllers do not.
    let is_controller = session.and_then(|session| session.offer).is_some_and(|offer| !offer.has(PRODUCE_REQUEST.key));
    is_scram && is_controller
}

/// Whether a quorum has stopped working. Its nodes fetch twice a second.
fn is_quorum_silent(case: &Case) -> bool {
    const SILENT_NS: i64 = 2_000_000_000;
    case.state.quorum_heard_ns.is_some_and(|heard_ns| case.sighting.time_ns - heard_ns >= SILENT_NS)
}

fn login_refused(case: &Case, report: &mut Report) {
    let said = case.message.text(AUTHENTICATED.ord("ErrorMessage")).filter(|said| !said.is_empty());
    let said = said.map(|said| case.state.text(&shortened(said)));
    let user = case.state.session(case.connection).and_then(|session| session.user);
    let (key, place) = ((case.server, case.client, user, said), case.place_of_error());
    if let Some(late_s) = case.state.session(case.connection).and_then(|session| session.token_late_s) {
        return report_expired(late_s, place, case, report);
    }
    if needs_log(case) && case.state.quorums.clusters().all(|(_, quorum)| quorum.leader().is_none()) {
        let who = user.map_or("The controller".to_owned(), |user| format!("SASL user {}", case.name(user)));
        let cause = format!("{who} was refused: SCRAM passwords are in the metadata log, and there is no leader yet");
        let remedy =
            "Use PLAIN or mutual TLS between controllers, or kafka-storage.sh format --add-scram on each of them";
        return report.find_once(key, place, None, cause, remedy);
    }
    let is_known = user.is_some_and(|user| case.state.users.contains(&user));
    if is_known && needs_log(case) && is_quorum_silent(case) {
        let cause = "SCRAM logins that worked are refused: the passwords are in the metadata log, and there is likely no leader";
        let remedy = "Were all controllers down at once? Use PLAIN or mutual TLS between them";
        return report.find_once(key, place, None, cause, remedy);
    }
    let cause = match user.map(|user| case.name(user)) {
        Some(user) if is_known => format!("SASL user {user} was refused, but has logged in before"),
        Some(user) => format!("SASL user {user} was refused"),
        None => "SASL authentication failed".to_owned(),
    };
    let check = if is_known {
        "Has its password changed, or does this client have another one?"
    } else {
        "Check user and password (sasl.jaas.config) on both sides."
    };
    let said =
        said.map_or("See the log of the server".to_owned(), |said| format!("The server says: {}", case.name(said)));
    report.find_once(key, place, None, cause, words!("{check} {said}", check, said));
}

/// The start of what the server says, with a mark if that is not all.
fn shortened(said: &[u8]) -> Cow<'_, [u8]> {
    match said.len() <= MAX_SAID {
        true => Cow::Borrowed(said),
        false => Cow::Owned([beginning(said, MAX_SAID), b"..."].concat()),
    }
}

fn token_expired(case: &Case, report: &mut Report) {
    if let Some((late_s, place)) = expired_token(case) {
        report_expired(late_s, place, case, report);
    }
}

/// For how many seconds the token in a request has been expired, and its place. Only OAUTHBEARER has such tokens.
fn expired_token(facts: &Facts) -> Option<(i64, Place)> {
    let token = facts.message.find(AUTHENTICATE.ord("AuthBytes"))?;
    let late_s = (facts.sighting.time_ns / 1_000_000_000).saturating_sub(expires_s(token.bytes_even_if_hidden())?);
    (late_s > 0).then(|| (late_s, token.place()))
}

/// The request and its refusal have the same text, so the story tells them once.
fn report_expired(late_s: i64, place: Place, case: &Case, report: &mut Report) {
    let late = match late_s {
        ..120 => format!("{late_s} s"),
        120..7200 => format!("{} min", late_s / 60),
        _ => format!("{} h", late_s / 3600),
    };
    report.find_once(
        (case.server, case.client),
        place,
        None,
        words!("The OAUTHBEARER token had expired {late} before this login", late),
        "Check the clock of the client, and whether it gets a new token in time",
    );
}

/// A server checks the expiry time when it receives a request. Only a new login keeps the connection alive.
fn session_expired(case: &Case, report: &mut Report) {
    let Some(session) = case.state.session(case.connection) else { return };
    let Some((_, seen)) = session.expires.filter(|(end_ns, _)| case.sighting.time_ns > *end_ns) else { return };
    let whose = session.user.map(|user| format!(" of {}", case.name(user))).unwrap_or_default();
    report.find_once(
        (case.server, case.client, session.user),
        Place::WHOLE,
        Some(seen),
        words!("The SASL session{whose} is over: the server closes the connection", whose),
        "The client must log in again in time (KIP-368)",
    );
}

fn learn_mechanism(facts: &Facts, state: &mut State, _: &Suspicions) {
    state.has_logins = true;
    let mechanism = facts.message.text(HANDSHAKE.ord("Mechanism"));
    let mechanism = mechanism.map(|mechanism| state.text(beginning(mechanism, MAX_NAME)));
    if let Some(session) = state.session_mut(facts.connection) {
        (session.mechanism, session.login) = (mechanism, Some(NextInLogin::Server));
    }
}

/// A client that sends other requests has logged in, even if the last response of the login was not captured.
fn end_login(facts: &Facts, state: &mut State, _: &Suspicions) {
    let is_open = |session: &Session| session.login.is_some();
    if state.has_logins && state.session(facts.connection).is_some_and(is_open) {
        if let Some(session) = state.session_mut(facts.connection) {
            session.login = None;
        }
    }
}

/// After SaslHandshake v0, raw tokens follow, which are not Kafka messages.
fn learn_accepted_mechanism(facts: &Facts, state: &mut State, _: &Suspicions) {
    let goes_on = facts.version > 0 && facts.message.int(SHAKEN.ord("ErrorCode")) == Some(0);
    if let Some(session) = state.session_mut(facts.connection) {
        session.login = goes_on.then_some(NextInLogin::Client);
    }
}

/// The start of a server message in the middle of a SCRAM login (RFC 5802), and of an OAUTHBEARER login that fails (RFC 7628, 3.2.2).
/// For other mechanisms, it is unknown whether the login continues.
const CHALLENGES: [&[u8]; 2] = [b"r=", b"{\""];

/// Whether a response without an error only asks for the next step of a login, which may still fail.
pub fn is_challenge(facts: &Facts) -> bool {
    const TOKEN: u16 = AUTHENTICATED.ord("AuthBytes");
    let token = || facts.message.find(TOKEN).map(|found| found.bytes_even_if_hidden()).unwrap_or_default();
    facts.kind.id == AUTHENTICATED.id && CHALLENGES.iter().any(|start| token().starts_with(start))
}

fn learn_login(facts: &Facts, state: &mut State, _: &Suspicions) {
    let is_error = facts.message.int(AUTHENTICATED.ord("ErrorCode")) != Some(0);
    let lifetime_ms = facts.message.int(AUTHENTICATED.ord("SessionLifetimeMs")).filter(|ms| *ms > 0 && !is_error);
    state.sessions_expire |= lifetime_ms.is_some();
    let Some(session) = state.session_mut(facts.connection) else { return };
    session.login = (!is_error && is_challenge(facts)).then_some(NextInLogin::Client);
    if session.login.is_none() {
        session.token_late_s = None;
        let end_ns = |ms: i64| facts.sighting.time_ns.saturating_add(ms.saturating_mul(1_000_000));
        session.expires = lifetime_ms.map(|ms| (end_ns(ms), facts.id));
        let user = session.user.filter(|_| !is_error && state.users.len() < MAX_USERS);
        state.users.extend(user);
    }
}

/// Only the first token contains the user. Later ones are proofs.
fn learn_user(facts: &Facts, state: &mut State, _: &Suspicions) {
    if let Some(session) = state.session_mut(facts.connection) {
        session.login = Some(NextInLogin::Server);
        session.token_late_s = expired_token(facts).map(|(late_s, _)| late_s).or(session.token_late_s);
    }
    let Some(token) = facts.message.find(AUTHENTICATE.ord("AuthBytes")) else { return };
    let Some(TokenClaims::User(name)) = token_claims(token.bytes_even_if_hidden()) else { return };
    let user = state.text(beginning(name, MAX_NAME));
    if let Some(session) = state.session_mut(facts.connection) {
        session.user = Some(user);
    }
}
