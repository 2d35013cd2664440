//! TLS handshakes that fail, and connections that cannot be decrypted.

use kraft_net::tls::{Certificate, TlsEvent, TlsFailure, TlsFailureCause, alert};
use kraft_protocol::util::{Endpoint, NameKind, Timestamp};
use kraft_state::Connection;
use kraft_state::thresholds::HANG;

use super::encrypted;
use super::step::{Ending, FailedStep, Step};
use crate::checks::context::{EventContext, NetworkEvent};
use crate::{Argument, Component, Detail, Extent, FailureSink, Finding, Recorder, Sentence, any_of, rules, say};

rules! {
    /// Fires when either side aborts a TLS handshake with an alert or by closing the connection. A client that just
    /// closes, without an alert, does not count if it was kept waiting or its host has completed another handshake.
    cause TLS_HANDSHAKE_FAILED = "tls_handshake_failed", Warn, Sequence, "TLS handshake failed", of_connection;
    /// Fires when a TLS handshake succeeds, but the ServerHello came many seconds after the ClientHello. The delay may be
    /// in the network rather than the server.
    warning TLS_HANDSHAKE_SLOW = "tls_handshake_slow", "TLS handshake takes many seconds", consequence;
    event TLS_UNREADABLE = "tls_unreadable", Note, Undecoded,
        "Encrypted connections cannot be read without their secrets", of_connection;
}

/// Checks whether an event shows a slow handshake, or a connection that cannot be decrypted.
pub(super) fn on_event(context: &EventContext, out: &mut Recorder) {
    match context.event {
        NetworkEvent::Tls(TlsEvent::Undecrypted { has_start }) => unreadable(context, *has_start, out),
        NetworkEvent::Tls(TlsEvent::Established) => slow_handshake(context, out),
        _ => {}
    }
}

fn slow_handshake(context: &EventContext, out: &mut Recorder) {
    let latency = encrypted::session(context).and_then(|session| session.hello_latency);
    let Some(latency) = latency.filter(|latency| *latency >= HANG) else {
        return out.recovery(context.endpoint(), Detail::Whole, any_of(&[&TLS_HANDSHAKE_SLOW]));
    };
    let text = say!(
        "The TLS handshake with {server} is slow: {host} waited for the ServerHello ({often}, {last_for} {latency})",
        server = context.server,
        host = context.host(),
        often = Extent::HowOften,
        last_for = Extent::LastFor,
        latency = Argument::Time(latency)
    );
    let remedy = "Check the server's load, its reverse DNS lookups of client addresses, and the network in between";
    out.failure(
        context.endpoint(),
        context.failure(&TLS_HANDSHAKE_SLOW).saying(text, remedy),
    );
}

/// Reports a connection that cannot be decrypted. That is not a problem, but it explains why no messages are shown.
fn unreadable(context: &EventContext, has_start: bool, out: &mut Recorder) {
    let Some(session) = context.connection.and_then(Connection::undecrypted) else {
        return;
    };
    let has_tried = context
        .connection
        .is_some_and(|it| context.state.decryption_of(it).is_some());
    let lacks = if has_tried {
        "this one could not be decrypted"
    } else if has_start {
        "the capture has no TLS secrets for this one"
    } else {
        "the capture lacks the start of this one"
    };
    let server = context.state.server_by_sni(context.server, session);
    let text = say!("{server} encrypts its connections (TLS), and {lacks}", server, lacks);
    // It does not matter whose connections they are.
    let any_client = Component::Endpoint {
        client_host: context.server.host,
        server: context.server,
    };
    let finding = TLS_UNREADABLE.says(text, "To decrypt TLS, see docs/tls.md");
    out.report(finding.of(any_client).once_per(context.server));
}

/// The cause of a handshake that has failed in an event. Returns `None` if the client may just have exited: it rejects
/// nothing, and its host has completed other handshakes.
pub(super) fn cause_of(failure: &TlsFailure, context: &EventContext) -> Option<Finding> {
    let established = &context.state.clients.encrypted.established;
    if failure.is_abandoned() && established.get(&context.client.host).is_some() {
        return None;
    }
    let (cause, remedy) = explain(failure, context);
    let key = (failure.cause, failure.is_ended_by_client, context.server);
    Some(TLS_HANDSHAKE_FAILED.says(cause, remedy).once_per(key))
}

/// The cause, and what to do.
fn explain(failure: &TlsFailure, context: &EventContext) -> (Sentence, Sentence) {
    let server = context.server;
    let client = context.client.host;
    let (cause, remedy) = match failure.cause {
        TlsFailureCause::ServerCertificate => {
            return out_of_date(failure, server, context).unwrap_or_else(|| server_certificate(failure, context));
        }
        TlsFailureCause::ClientCertificate => match out_of_date(failure, Endpoint::host_only(client), context) {
            Some(words) => return words,
            None => (
                say!("{server} rejects the certificate of {client}", server, client),
                "Check that the server's truststore has its CA, that it is valid today, and that its extended key \
                 usage allows clientAuth",
            ),
        },
        TlsFailureCause::NoClientCertificate => (
            say!(
                "{client} sends no certificate, but {server} requires one",
                client,
                server
            ),
            "Check that its keystore has a certificate whose CA is in the server's truststore",
        ),
        TlsFailureCause::NoCommonVersionOrCipher if failure.alert == Some(alert::PROTOCOL_VERSION) => (
            say!(
                "{client} and {server} have no common TLS version",
                client = Argument::Party(client),
                server
            ),
            "Compare ssl.enabled.protocols on both sides. Add the missing version on one of them, and remove none",
        ),
        TlsFailureCause::NoCommonVersionOrCipher => (
            say!(
                "{client} and {server} have no common TLS cipher",
                client = Argument::Party(client),
                server
            ),
            "Check that the server's keystore has a key, and compare ssl.cipher.suites on both sides. Add the missing \
             cipher on one of them, and remove none",
        ),
        TlsFailureCause::BeforeServerCertificate
        | TlsFailureCause::AfterPeerCertificate
        | TlsFailureCause::ServerLate
        | TlsFailureCause::Unknown => describe_end(failure, context),
    };
    (cause, remedy.into())
}

/// Who has ended a handshake at which step, and where to look for the reason that the records do not show.
fn describe_end(failure: &TlsFailure, context: &EventContext) -> (Sentence, &'static str) {
    let usual_remedy = FailedStep::new(Step::TlsHandshake, Ending::by(failure.is_ended_by_client)).remedy();
    let (step, remedy) = match (failure.cause, failure.is_ended_by_client) {
        (TlsFailureCause::BeforeServerCertificate, _) => (
            " before sending a certificate",
            "See the server log, and check this listener's keystore",
        ),
        (TlsFailureCause::AfterPeerCertificate, true) => (" after the server's certificate", usual_remedy),
        (TlsFailureCause::AfterPeerCertificate, false) => (
            " after asking for a client certificate",
            "See the server log, and check the client's keystore",
        ),
        (_, true) => ("", "See the client log"),
        (_, false) => ("", usual_remedy),
    };
    let server = context.server;
    let client = Argument::Party(context.client.host);
    let ends = if failure.is_ended_by_client {
        say!("{client} ends the TLS handshake with {server}", client, server)
    } else {
        say!("{server} ends the TLS handshake with {client}", server, client)
    };
    let alert = failure
        .alert
        .map(|alert| say!(" (alert {alert})", alert = i64::from(alert)));
    (say!("{ends}{step}{alert}", ends, step, alert).symptom(), remedy)
}

fn server_certificate(failure: &TlsFailure, context: &EventContext) -> (Sentence, Sentence) {
    let server = context.server;
    let client = Argument::Party(context.client.host);
    let name = |host: &str| context.state.names.intern(NameKind::Host, host.as_bytes());
    let refuses = say!("{client} rejects the certificate of {server}", client, server);
    let is_other = |certificate: &&Certificate| {
        !certificate.names.is_empty()
            && failure
                .host
                .as_deref()
                .is_some_and(|host| !certificate.matches_host(host))
    };
    match (
        failure.alert,
        failure.host.as_deref().map(name),
        failure.certificate.as_ref().filter(is_other),
    ) {
        (Some(alert::UNKNOWN_CA), ..) => (
            say!("{refuses}: unknown authority (CA)", refuses),
            "If this is the right server and you trust its CA, add that CA to ssl.truststore.location on the clients".into(),
        ),
        (_, Some(host), Some(Certificate { names, .. })) => {
            let more = if names.len() > 2 { " ..." } else { "" };
            let first = name(&names[0]);
            let second = names.get(1).map(|second| say!(", {second}", second = name(second)));
            let cause = say!(
                "The certificate of {server} is not valid for {host}, only for {first}{second}{more}",
                server,
                host,
                first,
                second,
                more
            );
            (cause, "Clients must use a name that is in the certificate".into())
        }
        (_, Some(host), None) => (
            refuses,
            say!(
                "Check that it covers {host}, and check its validity dates and the client's truststore",
                host
            ),
        ),
        (_, None, _) => (
            refuses,
            "Connect by a host name that the certificate has (SAN). Otherwise check its validity dates and the client's truststore".into(),
        ),
    }
}

/// The cause and the remedy if a rejected certificate is not valid at the time of the frame.
fn out_of_date(failure: &TlsFailure, owner: Endpoint, context: &EventContext) -> Option<(Sentence, Sentence)> {
    let valid = &failure.certificate.as_ref()?.validity;
    let [start, end] = [valid.start, valid.end].map(Timestamp::from_secs);
    if context.at.time > end {
        let cause = say!(
            "The certificate of {owner} expired on {day}",
            owner,
            day = Argument::Day(end)
        );
        return Some((cause, "Renew it in that host's keystore (ssl.keystore.location)".into()));
    }
    (context.at.time < start).then(|| {
        let cause = say!(
            "The certificate of {owner} is not valid before {day}",
            owner,
            day = Argument::Day(start)
        );
        (
            cause,
            "Compare the clocks of this host and the certificate's issuer".into(),
        )
    })
}
