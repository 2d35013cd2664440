//! Rules for TLS: handshakes that fail, and connections that nobody can read.
//!
//! The first failed handshake is a note. If three of a client fail in a row, there is a warning.

use std::fmt::{self, Display};
use std::net::{IpAddr, SocketAddr};

use time::OffsetDateTime;

use crate::bytes::pdu::Sighting;
use crate::bytes::rule::Group::{Sequence, Undecoded};
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::{Note, Warn};
use crate::findings::wording::Wordings;
use crate::net::certificate::Certificate;
use crate::net::tls::{Handshakes, Repetition, TlsCause, TlsEvent, TlsFailure, alert};
use crate::rules::network::controllers::{ConnectionFinding, FailedAttempts};

/// All rules about TLS.
pub static RULES: [&Rule; 3] = [&HANDSHAKE_FAILED, &HANDSHAKES_FAIL, &UNREADABLE];

static HANDSHAKE_FAILED: Rule = Rule::new("tls_handshake_failed", Note, Sequence, "TLS handshake failed");
static HANDSHAKES_FAIL: Rule = Rule::new("tls_handshakes_fail", Warn, Sequence, "TLS handshakes fail");
/// Not a problem, but it explains why there are no messages.
pub static UNREADABLE: Rule =
    Rule::new("tls_unreadable", Note, Undecoded, "Encrypted connections cannot be read without their secrets");

/// After this number of failed handshakes in a row, there is a warning.
const IN_A_ROW: u32 = 3;

/// Counts what has become clear on a connection, and reports it once for each server and cause.
pub fn look(
    handshakes: &mut Handshakes,
    (server, client): (SocketAddr, IpAddr),
    event: &TlsEvent,
    at: Sighting,
    wordings: &mut Wordings,
    findings: &mut Vec<ConnectionFinding>,
) {
    let cause = match event {
        TlsEvent::Works => return handshakes.record_success(server, client),
        TlsEvent::Fails(failure) => Some(failure.cause),
        TlsEvent::Unreadable { .. } => None,
    };
    let Some((id, in_a_row)) = handshakes.count(server, client, cause, at) else { return };
    let is_grave = in_a_row >= IN_A_ROW;
    if !handshakes.mark_reported(id, is_grave) {
        return;
    }
    let Some(repetition) = handshakes.repetition(id) else { return };
    let (rule, (cause, remedy)) = match event {
        TlsEvent::Fails(failure) if is_grave => (&HANDSHAKES_FAIL, explain(failure, repetition, client)),
        TlsEvent::Fails(failure) => (&HANDSHAKE_FAILED, explain(failure, repetition, client)),
        TlsEvent::Unreadable { has_start } => (&UNREADABLE, unreadable(server, *has_start)),
        TlsEvent::Works => return,
    };
    findings.push(ConnectionFinding {
        frame: at.frame,
        about: FailedAttempts::Handshakes(id),
        rule,
        wording: wordings.number(&cause, &remedy),
        client: None,
    });
}

/// The cause, and what to do.
type CauseAndRemedy = (String, String);

fn unreadable(server: SocketAddr, has_start: bool) -> CauseAndRemedy {
    let cause = match has_start {
        true => format!("{server} encrypts its connections (TLS), and the secrets to read this one are missing"),
        false => format!("{server} encrypts its connections (TLS), and the capture lacks the start of this one"),
    };
    (cause, "To decrypt TLS, see docs/traffic.md".to_owned())
}

fn explain(failure: &TlsFailure, repetition: &Repetition, client: IpAddr) -> CauseAndRemedy {
    let server = repetition.server;
    match failure.cause {
        TlsCause::ServerCertificate => server_certificate(failure, repetition),
        TlsCause::ClientCertificate => client_certificate(failure, repetition, client),
        TlsCause::NoClientCertificate => (
            format!("{client} sends no certificate, but {server} requires one"),
            "Its keystore has none, or none whose authority (CA) is in the truststore of this server".to_owned(),
        ),
        TlsCause::NothingInCommon if failure.alert == Some(alert::PROTOCOL_VERSION) => (
            format!("{client} and {server} have no common TLS version"),
            "Compare ssl.enabled.protocols of both sides".to_owned(),
        ),
        TlsCause::NothingInCommon => (
            format!("{client} and {server} have no common TLS cipher"),
            "Compare ssl.cipher.suites of both sides, and check that the keystore of the server has a key".to_owned(),
        ),
    }
}

fn server_certificate(failure: &TlsFailure, repetition: &Repetition) -> CauseAndRemedy {
    let Repetition { server, last, .. } = *repetition;
    if let Some(words) = out_of_date(failure, &server, last) {
        return words;
    }
    let who = repetition.client.map_or_else(|| "Clients".to_owned(), |client| client.to_string());
    let refuse = if repetition.client.is_some() { "refuses" } else { "refuse" };
    let other = |host: &&str| failure.certificate.as_ref().is_some_and(|it| !it.names.is_empty() && !it.is_for(host));
    match (failure.alert, failure.host.as_deref()) {
        (Some(alert::UNKNOWN_CA), _) => (
            format!("{who} {refuse} the certificate of {server}: unknown authority (CA)"),
            "Add its CA to ssl.truststore.location of the clients".to_owned(),
        ),
        (_, Some(host)) if other(&host) => {
            let names = failure.certificate.as_ref().map(some_names).unwrap_or_default();
            (
                format!("The certificate of {server} is not for {host}, only for {names}"),
                "Clients must use a name that is in the certificate".to_owned(),
            )
        }
        (_, Some(host)) => (
            format!("{who} {refuse} the certificate of {server}"),
            format!("Check that it is for {host}, its dates, and the truststore of the client"),
        ),
        (_, None) => (
            format!("{who} {refuse} the certificate of {server}"),
            "Check its host names, its dates, and the truststore of the client".to_owned(),
        ),
    }
}

/// The first names of a certificate.
fn some_names(certificate: &Certificate) -> String {
    const SHOWN: usize = 2;
    let more = if certificate.names.len() > SHOWN { " ..." } else { "" };
    certificate.names[..certificate.names.len().min(SHOWN)].join(", ") + more
}

fn client_certificate(failure: &TlsFailure, repetition: &Repetition, client: IpAddr) -> CauseAndRemedy {
    let Repetition { server, last, .. } = *repetition;
    out_of_date(failure, &client, last).unwrap_or_else(|| {
        (
            format!("{server} refuses the certificate of {client}"),
            "Does the truststore of the server have its CA, and is it still valid? See the log of the server"
                .to_owned(),
        )
    })
}

/// The words if a refused certificate is not valid at the time of the frame.
fn out_of_date(failure: &TlsFailure, owner: &dyn Display, at: Sighting) -> Option<CauseAndRemedy> {
    let valid = failure.certificate.as_ref().map(|certificate| certificate.valid.clone())?;
    let now = at.time_ns / 1_000_000_000;
    if now > valid.end {
        let cause = format!("The certificate of {owner} expired on {}", Day(valid.end));
        return Some((cause, "Renew it in the keystore there (ssl.keystore.location)".to_owned()));
    }
    (now < valid.start).then(|| {
        let cause = format!("The certificate of {owner} is only valid from {} on", Day(valid.start));
        (cause, "Is the clock wrong there, or where the certificate was made?".to_owned())
    })
}

/// A day in UTC, by a time in seconds since the epoch: `2026-01-01`.
struct Day(i64);

impl Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match OffsetDateTime::from_unix_timestamp(self.0) {
            Ok(time) => write!(f, "{}", time.date()),
            Err(_) => write!(f, "an unknown day"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::rule::Severity;

    /// Wireshark cuts off longer texts.
    const SHOWN: usize = 207;
    const DAY_S: i64 = 86_400;

    /// The findings if the handshakes of a client fail on three days.
    fn findings(failure: &TlsFailure) -> Vec<(Severity, String)> {
        let (mut handshakes, mut wordings, mut findings) = (Handshakes::default(), Wordings::default(), Vec::new());
        let ends = ("10.0.0.1:9093".parse().expect("an address"), "10.0.0.9".parse().expect("an address"));
        for day in 1..=3 {
            let at = Sighting { frame: day, time_ns: i64::from(day) * DAY_S * 1_000_000_000 };
            look(&mut handshakes, ends, &TlsEvent::Fails(failure.clone()), at, &mut wordings, &mut findings);
        }
        let text = |finding: &ConnectionFinding| wordings.text(finding.wording).expect("it is stored").to_owned();
        findings.iter().map(|finding| (finding.rule.severity, text(finding))).collect()
    }

    /// The text of the warning.
    fn warning(failure: &TlsFailure) -> String {
        let all = findings(failure);
        assert_eq!(all.iter().map(|(severity, _)| *severity).collect::<Vec<_>>(), [Note, Warn]);
        assert!(all.iter().all(|(_, text)| text.len() <= SHOWN), "{all:?}");
        all[1].1.clone()
    }

    fn refused(cause: TlsCause, valid: std::ops::Range<i64>, names: &[&str]) -> TlsFailure {
        let certificate = Certificate { valid, names: names.iter().map(|name| (*name).into()).collect() };
        TlsFailure { cause, alert: Some(46), certificate: Some(certificate), host: Some("c1.example.test".into()) }
    }

    #[test]
    fn a_readable_certificate_tells_what_is_wrong_with_it() {
        let of_server = |valid, names: &[&str]| warning(&refused(TlsCause::ServerCertificate, valid, names));
        assert!(of_server(0..DAY_S / 2, &[]).starts_with("The certificate of 10.0.0.1:9093 expired on 1970-01-01. "));
        let early = of_server(5 * DAY_S..9 * DAY_S, &[]);
        assert!(early.starts_with("The certificate of 10.0.0.1:9093 is only valid from 1970-01-06 on. "), "{early}");
        let other = of_server(0..9 * DAY_S, &["a", "b", "c"]);
        assert!(other.starts_with("The certificate of 10.0.0.1:9093 is not for c1.example.test, only for a, b ..."));
        let fits = of_server(0..9 * DAY_S, &["*.example.test"]);
        assert!(fits.starts_with("10.0.0.9 refuses the certificate of 10.0.0.1:9093. Check that it is for c1.example"));
        let of_client = warning(&refused(TlsCause::ClientCertificate, 0..DAY_S / 2, &[]));
        assert!(of_client.starts_with("The certificate of 10.0.0.9 expired on 1970-01-01. "), "{of_client}");
    }

    #[test]
    fn each_cause_has_its_own_text() {
        let text = |cause, alert| warning(&TlsFailure { cause, alert, certificate: None, host: None });
        let texts = [
            text(TlsCause::ServerCertificate, None),
            text(TlsCause::ServerCertificate, Some(alert::UNKNOWN_CA)),
            text(TlsCause::ClientCertificate, None),
            text(TlsCause::NoClientCertificate, None),
            text(TlsCause::NothingInCommon, Some(alert::HANDSHAKE_FAILURE)),
            text(TlsCause::NothingInCommon, Some(alert::PROTOCOL_VERSION)),
        ];
        let causes = texts.map(|text| text.split_once(". ").expect("it says what to do").0.to_owned());
        assert_eq!(
            causes,
            [
                "10.0.0.9 refuses the certificate of 10.0.0.1:9093",
                "10.0.0.9 refuses the certificate of 10.0.0.1:9093: unknown authority (CA)",
                "10.0.0.1:9093 refuses the certificate of 10.0.0.9",
                "10.0.0.9 sends no certificate, but 10.0.0.1:9093 requires one",
                "10.0.0.9 and 10.0.0.1:9093 have no common TLS cipher",
                "10.0.0.9 and 10.0.0.1:9093 have no common TLS version",
            ]
        );
    }
}
