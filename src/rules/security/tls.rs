//! Rules for TLS: handshakes that fail, and connections that nobody can read.

use crate::bytes::expert::ExpertGroup::{Sequence, Undecoded};
use crate::bytes::expert::Severity::{Note, Warn};
use crate::facts::client::ClientKey;
use crate::findings::check::{EventCheck, EventContext, NetworkEvent};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Argument, Sentence, say};
use crate::findings::subject::{Goal, Who};
use crate::net::certificate::Certificate;
use crate::net::tls::{TlsEvent, TlsFailure, TlsFailureCause, alert};
use crate::util::name::{Endpoint, NameKind};
use crate::util::time::Timestamp;

/// Finds handshakes that fail.
pub(crate) static FAILS: EventCheck = EventCheck {
    rules: &[&HANDSHAKE_FAILED],
    look: fails,
};
/// Finds connections that nobody can read. That is no problem, but it explains why there are no messages.
pub(crate) static HIDES: EventCheck = EventCheck {
    rules: &[&UNREADABLE],
    look: hides,
};

static HANDSHAKE_FAILED: Rule =
    Rule::new("tls_handshake_failed", Warn, Sequence, "TLS handshake failed").fails("TLS failed");
static UNREADABLE: Rule = Rule::new(
    "tls_unreadable",
    Note,
    Undecoded,
    "Encrypted connections cannot be read without their secrets",
);

fn fails(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let NetworkEvent::Tls(TlsEvent::Failed(failure)) = context.event else {
        return None;
    };
    report.count(failure.cause, &[Goal::Encrypts(context.server)], |_| true);
    let (cause, remedy) = explain(failure, context);
    report.raise(&HANDSHAKE_FAILED, cause, remedy);
    Some(())
}

fn hides(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let NetworkEvent::Tls(TlsEvent::Undecrypted { has_start }) = context.event else {
        return None;
    };
    // It does not matter whose they are.
    report
        .of(Who::Client(ClientKey {
            host: context.server.host,
            id: None,
        }))
        .count((), &[], |_| true);
    let lacks = if *has_start {
        "the capture has no TLS secrets for this one"
    } else {
        "the capture lacks the start of this one"
    };
    let server = context
        .state
        .server_by_sni(context.server, context.connection?.undecrypted()?);
    let cause = say!("{server} encrypts its connections (TLS), and {lacks}", server, lacks);
    report.raise(&UNREADABLE, cause, "To decrypt TLS, see docs/tls.md");
    Some(())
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
                say!("{server} rejects the certificate of {client}", server, client).symptom(),
                "Does the truststore of the server have its CA, and is it still valid? See the server log",
            ),
        },
        TlsFailureCause::NoClientCertificate => (
            say!(
                "{client} sends no certificate, but {server} requires one",
                client,
                server
            ),
            "Its keystore has none, or none whose CA is in the truststore of this server",
        ),
        TlsFailureCause::NoCommonVersionOrCipher if failure.alert == Some(alert::PROTOCOL_VERSION) => (
            say!(
                "{client} and {server} have no common TLS version",
                client = Argument::Party(client),
                server
            ),
            "Compare ssl.enabled.protocols of both sides",
        ),
        TlsFailureCause::NoCommonVersionOrCipher => (
            say!(
                "{client} and {server} have no common TLS cipher",
                client = Argument::Party(client),
                server
            ),
            "Compare ssl.cipher.suites of both sides, and check that the keystore of the server has a key",
        ),
    };
    (cause, remedy.into())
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
            "Add its CA to ssl.truststore.location of the clients".into(),
        ),
        (_, Some(host), Some(Certificate { names, .. })) => {
            let more = if names.len() > 2 { " ..." } else { "" };
            let first = name(&names[0]);
            let second = names.get(1).map(|second| say!(", {second}", second = name(second)));
            let cause = say!(
                "The certificate of {server} is not for {host}, only for {first}{second}{more}",
                server,
                host,
                first,
                second,
                more
            );
            (cause, "Clients must use a name that is in the certificate".into())
        }
        (_, Some(host), None) => (
            refuses.symptom(),
            say!(
                "Check that it is for {host}, its dates, and the truststore of the client",
                host
            ),
        ),
        (_, None, _) => (
            refuses.symptom(),
            "Check its host names, its dates, and the truststore of the client".into(),
        ),
    }
}

/// The words if a refused certificate is not valid at the time of the frame.
fn out_of_date(failure: &TlsFailure, owner: Endpoint, context: &EventContext) -> Option<(Sentence, Sentence)> {
    let valid = &failure.certificate.as_ref()?.validity;
    let [start, end] = [valid.start, valid.end].map(Timestamp::from_secs);
    if context.at.time > end {
        let cause = say!(
            "The certificate of {owner} expired on {day}",
            owner,
            day = Argument::Day(end)
        );
        return Some((cause, "Renew it in the keystore there (ssl.keystore.location)".into()));
    }
    (context.at.time < start).then(|| {
        let cause = say!(
            "The certificate of {owner} is only valid from {day} on",
            owner,
            day = Argument::Day(start)
        );
        (
            cause,
            "Is the clock wrong there, or where the certificate was made?".into(),
        )
    })
}
