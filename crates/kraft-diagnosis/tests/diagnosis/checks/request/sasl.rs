//! Tests `kraft_diagnosis::checks::request::sasl`.

use bytes::Bytes;
use data_encoding::BASE64URL_NOPAD;
use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::StrBytes;
use kraft_testing::recordings::{cause_of, only_alarm, report_of_recording};
use kraft_testing::scenario::{ConnectionHandle, HOST_1, Scenario};
use kraft_testing::scenes::clients::connect_client;
use kraft_testing::scenes::messages::heartbeat;
use kraft_testing::scenes::quorum_errors::{send_request, start_authentication};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "sasl_token_expired",
        triggers: |scenario| send_bearer_token(scenario, -180),
        does_not_trigger: |scenario| send_bearer_token(scenario, 180),
        field: "AuthBytes",
        evidence_frame: None,
        text: "The OAUTHBEARER token had expired 3 min before this authentication. Check the client's clock, and \
               whether it refreshes its token in time",
    },
    Pair {
        rule: "sasl_mechanism",
        triggers: |scenario| sasl_handshake(scenario, false, 33, &["PLAIN", "GSSAPI"]),
        does_not_trigger: |scenario| sasl_handshake(scenario, false, 0, &["PLAIN", "SCRAM-SHA-256"]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL mechanism SCRAM-SHA-256 is not enabled on [::]:9093, only PLAIN, GSSAPI. If this has worked \
               before, undo the last change, be it on the client or on the server. Otherwise, on the client, set \
               sasl.mechanism to an enabled one for which it has credentials. PLAIN without TLS sends them \
               unencrypted. You can instead add this mechanism to sasl.enabled.mechanisms on all servers, with its \
               JAAS configuration, and keep those that are listed",
    },
    Pair {
        rule: "sasl_mechanism",
        triggers: |scenario| sasl_handshake(scenario, true, 33, &["PLAIN"]),
        does_not_trigger: |scenario| sasl_handshake(scenario, true, 0, &["PLAIN"]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The SASL mechanism is not enabled on [::]:9093, only PLAIN. If this has worked before, undo the last \
               change, be it on the client or on the server. Otherwise, on the client, set sasl.mechanism to an \
               enabled one for which it has credentials. PLAIN without TLS sends them unencrypted. You can instead \
               add this mechanism to sasl.enabled.mechanisms on all servers, with its JAAS configuration, and keep \
               those that are listed",
    },
    Pair {
        rule: "sasl_mechanism",
        triggers: |scenario| sasl_handshake(scenario, false, 33, &[]),
        does_not_trigger: |scenario| sasl_handshake(scenario, false, 34, &[]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL mechanism SCRAM-SHA-256 is not enabled on [::]:9093. If this has worked before, undo the last \
               change, be it on the client or on the server. Otherwise, on the client, set sasl.mechanism to an \
               enabled one for which it has credentials. PLAIN without TLS sends them unencrypted. You can instead \
               add this mechanism to sasl.enabled.mechanisms on all servers, with its JAAS configuration, and keep \
               those that are listed",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| sasl_authenticate(scenario, ALICE, 58, WRONG_PASSWORD),
        does_not_trigger: |scenario| sasl_authenticate(scenario, ALICE, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice failed to authenticate. Check user and password (sasl.jaas.config) on both sides. \
               The server says: Authentication failed: Invalid username or password",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| sasl_authenticate(scenario, ALICE, 58, None),
        does_not_trigger: |scenario| sasl_authenticate(scenario, ALICE, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL user alice failed to authenticate. Check user and password (sasl.jaas.config) on both sides. See the server log",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| sasl_authenticate(scenario, BEARER, 58, WRONG_PASSWORD),
        does_not_trigger: |scenario| sasl_authenticate(scenario, BEARER, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL authentication failed. Check user and password (sasl.jaas.config) on both sides. The server \
               says: Authentication failed: Invalid username or password",
    },
    Pair {
        rule: "sasl_failed",
        triggers: |scenario| sasl_authenticate(scenario, BEARER, 58, None),
        does_not_trigger: |scenario| sasl_authenticate(scenario, BEARER, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "SASL authentication failed. Check user and password (sasl.jaas.config) on both sides. See the server log",
    },
    Pair {
        rule: "sasl_expired",
        triggers: |scenario| heartbeat_after_authentication(scenario, ALICE, 60_001),
        does_not_trigger: |scenario| heartbeat_after_authentication(scenario, ALICE, 60_000),
        field: "",
        evidence_frame: Some(4),
        text: "A request was sent after the SASL session of alice had expired. The client must re-authenticate in \
               time, or Kafka closes the connection (KIP-368)",
    },
    Pair {
        // Re-authenticating in time starts a new session.
        rule: "sasl_expired",
        triggers: |scenario| heartbeat_after_authentication(scenario, BEARER, 61_000),
        does_not_trigger: |scenario| {
            let connection = open_session(scenario, BEARER, 60_000);
            scenario.pause(50_000);
            authenticate_on(scenario, connection, BEARER, 60_000);
            scenario.pause(50_000);
            scenario.request(connection, 1, &heartbeat(1, 7));
        },
        field: "",
        evidence_frame: Some(4),
        text: "A request was sent after the SASL session had expired. The client must re-authenticate in time, or \
               Kafka closes the connection (KIP-368)",
    },
    Pair {
        rule: "sasl_not_used",
        triggers: |scenario| client_sasl_handshake(scenario, 34),
        does_not_trigger: |scenario| client_sasl_handshake(scenario, 33),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 does not use SASL, but a client tries to authenticate. If this has worked before, undo the \
               last change, be it on the client or on the server. Otherwise, give the client the port of a SASL \
               listener, and leave this one to those who use it. You can instead set the client's security.protocol \
               to SSL or PLAINTEXT, so that it loses its SASL identity. With PLAINTEXT, its data is unencrypted",
    },
];

const ALICE: &[u8] = b"\0alice\0alice-secret";

const BEARER: &[u8] = b"n,,\x01auth=Bearer ey.token\x01\x01";

const WRONG_PASSWORD: Option<&str> = Some("Authentication failed: Invalid username or password");

#[test]
fn failed_authentication_names_the_user_but_not_the_password() {
    let mut scenario = Scenario::new();
    for _ in 0..3 {
        let connection = start_authentication(&mut scenario, "bob");
        scenario.respond(
            connection,
            &SaslAuthenticateResponse::default()
                .with_error_code(58)
                .with_error_message(Some("no".into())),
        );
    }
    let texts: Vec<String> = scenario
        .messages
        .iter()
        .flat_map(|message| scenario.expert_items(message))
        .map(|item| item.text)
        .collect();
    assert_eq!(
        texts,
        [
            "SASL user bob failed to authenticate. Check user and password (sasl.jaas.config) on both sides. The server says: no"
        ]
    );
    assert!(!format!("{:?}", scenario.analysis).contains("bob-secret"));
}

#[test]
fn the_login_of_a_node_to_itself_is_no_success() {
    let report = report_of_recording("rolled-with-new-password");
    assert_eq!(only_alarm(&report).count, Some(98));
    assert_eq!(
        cause_of(only_alarm(&report)),
        "SASL user controller_user failed to authenticate"
    );
    assert_eq!(only_alarm(&report).affected, "e.g. 10.82.0.13 and 10.82.0.11");
}

/// A client requests SCRAM-SHA-256 from a server with the mechanisms `enabled`. If `is_truncated`, the requested
/// mechanism is not captured.
fn sasl_handshake(scenario: &mut Scenario, is_truncated: bool, code: i16, enabled: &[&'static str]) {
    let request = SaslHandshakeRequest::default().with_mechanism("SCRAM-SHA-256".into());
    let connection = scenario.connect(HOST_1);
    send_request(scenario, connection, &request, is_truncated);
    let mechanisms = enabled.iter().map(|name| StrBytes::from_static_str(name)).collect();
    scenario.respond(
        connection,
        &SaslHandshakeResponse::default()
            .with_error_code(code)
            .with_mechanisms(mechanisms),
    );
}

/// Sends `token` in a SaslAuthenticate request, and responds with the error `code`.
fn sasl_authenticate(scenario: &mut Scenario, token: &'static [u8], code: i16, message: Option<&'static str>) {
    let connection = scenario.connect(HOST_1);
    scenario.request(
        connection,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from_static(token)),
    );
    let response = SaslAuthenticateResponse::default().with_error_code(code);
    scenario.respond(connection, &response.with_error_message(message.map(Into::into)));
}

/// Sends an OAUTHBEARER token that expires in `seconds`, which may be negative.
fn send_bearer_token(scenario: &mut Scenario, seconds: i64) {
    let claims = format!(r#"{{"sub":"alice","exp":{}}}"#, scenario.time_ms() / 1000 + seconds);
    let token = format!(
        "n,,\x01auth=Bearer e30.{}.e30\x01\x01",
        BASE64URL_NOPAD.encode(claims.as_bytes())
    );
    let connection = scenario.connect(HOST_1);
    scenario.request(
        connection,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into_bytes().into()),
    );
}

/// A client authenticates for a session of one minute, and sends a heartbeat after `milliseconds`.
fn heartbeat_after_authentication(scenario: &mut Scenario, token: &'static [u8], milliseconds: i64) {
    let connection = open_session(scenario, token, 60_000);
    scenario.pause(milliseconds);
    scenario.request(connection, 1, &heartbeat(1, 7));
}

/// Authenticates on a new connection, with a session lifetime of `milliseconds` (four frames).
fn open_session(scenario: &mut Scenario, token: &'static [u8], milliseconds: i64) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    authenticate_on(scenario, connection, token, milliseconds);
    connection
}

fn authenticate_on(scenario: &mut Scenario, connection: ConnectionHandle, token: &'static [u8], milliseconds: i64) {
    scenario.request(
        connection,
        1,
        &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()),
    );
    scenario.respond(
        connection,
        &SaslHandshakeResponse::default().with_mechanisms(vec!["PLAIN".into()]),
    );
    scenario.request(
        connection,
        2,
        &SaslAuthenticateRequest::default().with_auth_bytes(token.into()),
    );
    scenario.respond(
        connection,
        &SaslAuthenticateResponse::default().with_session_lifetime_ms(milliseconds),
    );
}

fn client_sasl_handshake(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    scenario.request(
        connection,
        1,
        &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()),
    );
    scenario.respond(connection, &SaslHandshakeResponse::default().with_error_code(error));
}
