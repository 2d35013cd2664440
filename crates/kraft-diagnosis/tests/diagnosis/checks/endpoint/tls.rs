//! Tests the findings about failed TLS handshakes.

use std::ops::Range;

use kraft_analysis::{Analysis, TlsSegment};
use kraft_diagnosis::checks::{self, EventContext, NetworkEvent};
use kraft_net::tls::{Certificate, TlsEvent, TlsFailure, TlsFailureCause, alert};
use kraft_net::{BySide, Segment, Side};
use kraft_protocol::bytes::Severity;
use kraft_protocol::util::{FrameRef, Timestamp};
use kraft_state::facts::ClientKey;
use kraft_testing::expert_items::{ExpertItem, connection_expert_items};
use kraft_testing::findings::MAX_TEXT_LEN;
use kraft_testing::staging::{parts_mut, state_mut};

const DAY_S: i64 = 86_400;

/// The findings if the handshakes of a client fail three times, one day after the epoch.
fn findings(failure: &TlsFailure) -> Vec<ExpertItem> {
    let mut analysis = Analysis::default();
    let (state, engine) = parts_mut(&mut analysis);
    let server = state.names.endpoint(([10, 0, 0, 1], 9093).into());
    let client = ClientKey {
        host: state.names.host([10, 0, 0, 9].into()),
        id: None,
    };

    let event = &NetworkEvent::Tls(TlsEvent::Failed(failure.clone()));
    for attempt in 1..=3 {
        let at = FrameRef {
            frame: attempt,
            time: Timestamp::from_secs(DAY_S + i64::from(attempt)),
        };
        let context = EventContext {
            event,
            at,
            tcp: None,
            side: Side::A,
            client,
            server,
            connection: None,
            state,
        };
        checks::on_event(&context, None, None, engine);
    }
    connection_expert_items(&analysis)
        .into_iter()
        .map(|(_, item)| item)
        .collect()
}

/// The text of the warning for a repeated failure. Also checks that it is the only finding, and that it fits a label.
fn warning_text(failure: &TlsFailure) -> String {
    let mut items = findings(failure);
    assert_eq!(
        items.iter().map(|item| item.rule.severity).collect::<Vec<_>>(),
        [Severity::Warn]
    );
    for item in &items {
        assert!(item.label.len() <= MAX_TEXT_LEN, "{item}");
    }
    items.remove(0).text
}

fn certificate_failure(cause: TlsFailureCause, valid: Range<i64>, names: &[&str]) -> TlsFailure {
    let certificate = Certificate {
        validity: valid,
        names: names.iter().map(|name| (*name).into()).collect(),
    };
    TlsFailure {
        cause,
        is_ended_by_client: cause == TlsFailureCause::ServerCertificate,
        alert: Some(46),
        certificate: Some(certificate),
        host: Some("c1.example.test".into()),
    }
}

#[test]
fn a_readable_certificate_shows_why_it_was_rejected() {
    let server_warning =
        |valid, names: &[&str]| warning_text(&certificate_failure(TlsFailureCause::ServerCertificate, valid, names));
    assert!(server_warning(0..DAY_S / 2, &[]).starts_with("The certificate of 10.0.0.1:9093 expired on 1970-01-01. "));
    let early = server_warning(5 * DAY_S..9 * DAY_S, &[]);
    assert!(
        early.starts_with("The certificate of 10.0.0.1:9093 is not valid before 1970-01-06. "),
        "{early}"
    );
    let other = server_warning(0..9 * DAY_S, &["a", "b", "c"]);
    assert!(other.starts_with("The certificate of 10.0.0.1:9093 is not valid for c1.example.test, only for a, b ..."));
    let fits = server_warning(0..9 * DAY_S, &["*.example.test"]);
    assert!(fits.starts_with("10.0.0.9 rejects the certificate of 10.0.0.1:9093. Check that it covers c1.example"));
    let client_warning = warning_text(&certificate_failure(
        TlsFailureCause::ClientCertificate,
        0..DAY_S / 2,
        &[],
    ));
    assert!(
        client_warning.starts_with("The certificate of 10.0.0.9 expired on 1970-01-01. "),
        "{client_warning}"
    );
}

#[test]
fn each_cause_has_its_own_text() {
    let text = |cause, alert| {
        warning_text(&TlsFailure {
            cause,
            is_ended_by_client: cause == TlsFailureCause::ServerCertificate,
            alert,
            certificate: None,
            host: None,
        })
    };
    let texts = [
        text(TlsFailureCause::ServerCertificate, None),
        text(TlsFailureCause::ServerCertificate, Some(alert::UNKNOWN_CA)),
        text(TlsFailureCause::ClientCertificate, None),
        text(TlsFailureCause::NoClientCertificate, None),
        text(TlsFailureCause::NoCommonVersionOrCipher, Some(alert::HANDSHAKE_FAILURE)),
        text(TlsFailureCause::NoCommonVersionOrCipher, Some(alert::PROTOCOL_VERSION)),
        text(TlsFailureCause::BeforeServerCertificate, None),
        text(TlsFailureCause::AfterPeerCertificate, None),
        text(TlsFailureCause::Unknown, Some(80)),
    ];
    let causes = texts.map(|text| {
        text.split_once(". ")
            .expect("advice should follow the cause")
            .0
            .to_owned()
    });
    assert_eq!(
        causes,
        [
            "10.0.0.9 rejects the certificate of 10.0.0.1:9093",
            "10.0.0.9 rejects the certificate of 10.0.0.1:9093: unknown authority (CA)",
            "10.0.0.1:9093 rejects the certificate of 10.0.0.9",
            "10.0.0.9 sends no certificate, but 10.0.0.1:9093 requires one",
            "10.0.0.9 and 10.0.0.1:9093 have no common TLS cipher",
            "10.0.0.9 and 10.0.0.1:9093 have no common TLS version",
            "10.0.0.1:9093 ends the TLS handshake with 10.0.0.9 before sending a certificate",
            "10.0.0.1:9093 ends the TLS handshake with 10.0.0.9 after asking for a client certificate",
            "10.0.0.1:9093 ends the TLS handshake with 10.0.0.9 (alert 80)",
        ]
    );
}

#[test]
fn only_a_successful_handshake_of_the_same_host_ends_a_series_of_failures() {
    const HELLO: &[u8] = &[22, 3, 3, 0, 4, 1, 0, 0, 0];
    const FAILS: &[u8] = &[21, 3, 3, 0, 2, 2, alert::HANDSHAKE_FAILURE];
    const WORKS: &[u8] = &[23, 3, 3, 0, 1, 0];
    let series = |responses: [(u8, &[u8]); 4]| {
        let mut analysis = Analysis::default();
        for (frame, (host, response)) in (1..).zip(responses) {
            let addresses = [([10, 0, 0, host], 40_000).into(), ([10, 0, 0, 1], 9093).into()];
            let connection = state_mut(&mut analysis).add_connection(Some(BySide(addresses)));
            let frame_ref = FrameRef {
                frame,
                time: Timestamp(0),
            };
            for (sender, captured) in [(Side::A, HELLO), (Side::B, response)] {
                let segment = Segment {
                    captured,
                    length: captured.len() as u32,
                    sequence: None,
                    max_size: 0,
                };
                analysis.on_tls_segment(&TlsSegment {
                    segment,
                    connection,
                    frame: frame_ref,
                    sender,
                });
            }
        }
        connection_expert_items(&analysis)
            .iter()
            .filter(|(_, item)| item.rule.severity == Severity::Warn)
            .count()
    };
    assert_eq!(series([(8, FAILS), (8, FAILS), (9, WORKS), (8, FAILS)]), 1);
    assert_eq!(series([(8, FAILS), (8, FAILS), (8, WORKS), (8, FAILS)]), 2);
    assert_eq!(series([(8, FAILS), (8, FAILS), (9, FAILS), (9, FAILS)]), 2);
}
