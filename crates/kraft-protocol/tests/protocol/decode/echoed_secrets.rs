//! An error message from a server is hidden if and only if it may repeat a secret from the request.

use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{
    EnvelopeRequest, EnvelopeResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use kraft_protocol::bytes::{FieldValue, TapeEvent};
use kraft_testing::scenario::{ConnectionHandle, HOST_1, Scenario};

const JAAS: &str =
    r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="hunter2";"#;

fn alter_password(password: &str) -> IncrementalAlterConfigsRequest {
    let config = AlterableConfig::default()
        .with_name("ssl.key.password".into())
        .with_value(Some(password.to_owned().into()));
    IncrementalAlterConfigsRequest::default()
        .with_resources(vec![AlterConfigsResource::default().with_configs(vec![config])])
}

fn error_response(text: &str) -> IncrementalAlterConfigsResponse {
    let response = AlterConfigsResourceResponse::default()
        .with_error_code(40)
        .with_error_message(Some(text.to_owned().into()));
    IncrementalAlterConfigsResponse::default().with_responses(vec![response])
}

fn connected() -> (Scenario, ConnectionHandle) {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    (scenario, connection)
}

/// Whether a value of the last message shows `text`. Also checks that the second pass agrees with the first.
fn is_text_shown(scenario: &mut Scenario, text: &str) -> bool {
    let second_pass = scenario.redissect(scenario.messages.len() - 1);
    let message = scenario.last();
    assert_eq!(second_pass.events(), message.tape.events());
    assert!(
        message.bytes.windows(text.len()).any(|part| part == text.as_bytes()),
        "the response does not contain {text}"
    );
    second_pass.events().iter().any(|event| match *event {
        TapeEvent::Leaf {
            at,
            len,
            value: FieldValue::Text { .. } | FieldValue::Bytes { .. },
            ..
        } => String::from_utf8_lossy(&message.bytes[at as usize..(at + len) as usize]).contains(text),
        _ => false,
    })
}

#[test]
fn an_error_is_hidden_only_if_it_repeats_a_config() {
    for (secret, text, is_shown) in [
        ("hunter2", "Cannot apply {ssl.key.password=hunter2}", false),
        ("hunter2", "Cannot apply key%3Dhunter2", false),
        (
            "hunter2",
            "Invalid value [hidden] for configuration ssl.key.password",
            true,
        ),
        ("pass", "Invalid value pass", false),
        ("pass", "The password is too short", true),
        ("a b c d e f g h", "Invalid value a b c d e f g h", false),
        ("a-very-long-password-indeed", "Invalid value a-very-long-pa...", false),
        (JAAS, "Value not specified for key 'hunter2'", false),
        (
            JAAS,
            "org.apache.kafka.common.KafkaException: a username and a password are required",
            true,
        ),
        ("", "The password is empty", true),
    ] {
        let (mut scenario, connection) = connected();
        scenario.request(connection, 1, &alter_password(secret));
        scenario.respond(connection, &error_response(text));
        assert_eq!(is_text_shown(&mut scenario, text), is_shown, "{text}");
    }
}

#[test]
fn a_sasl_authentication_error_may_name_the_user_but_not_the_password() {
    for (token, text, is_shown) in [
        ("\0alice\0hunter2", "Wrong password hunter2", false),
        ("\0alice\0hunter2", "Unknown user alice", true),
        ("n,,n=alice,r=fyko", "Unknown user alice", true),
        (
            "n,,\x01auth=Bearer e30.e30.sig\x01\x01",
            "Cannot parse e30.e30.sig",
            false,
        ),
        (
            "n,,\x01auth=Bearer e30.e30.sig\x01\x01",
            "The Bearer token has expired",
            true,
        ),
    ] {
        let (mut scenario, connection) = connected();
        scenario.request(
            connection,
            2,
            &SaslAuthenticateRequest::default().with_auth_bytes(token.into()),
        );
        scenario.respond(
            connection,
            &SaslAuthenticateResponse::default()
                .with_error_code(58)
                .with_error_message(Some(text.into())),
        );
        assert_eq!(is_text_shown(&mut scenario, text), is_shown, "{text}");
    }
}

#[test]
fn an_error_inside_an_envelope_is_hidden_too() {
    for (text, is_shown) in [("Invalid value hunter2", false), ("Invalid value", true)] {
        let (mut scenario, connection) = connected();
        scenario.request(connection, 1, &alter_password("hunter2"));
        scenario.respond(connection, &error_response(text));
        let [request, response] = [0, 1].map(|index| scenario.messages[index].bytes[4..].to_vec());
        scenario.request(
            connection,
            0,
            &EnvelopeRequest::default().with_request_data(request.into()),
        );
        scenario.respond(
            connection,
            &EnvelopeResponse::default().with_response_data(Some(response.into())),
        );
        assert_eq!(is_text_shown(&mut scenario, text), is_shown, "{text}");
    }
}

#[test]
fn an_error_in_an_unknown_version_is_hidden_too() {
    let (mut scenario, connection) = connected();
    scenario.request_with(connection, 1, &alter_password("hunter2"), |bytes| {
        [&bytes[..6], &[0, 99], &bytes[8..]].concat()
    });
    scenario.respond(connection, &error_response("Invalid value hunter2"));
    assert!(!is_text_shown(&mut scenario, "hunter2"));
}

#[test]
fn an_error_is_hidden_if_the_secret_was_not_captured() {
    let (mut scenario, connection) = connected();
    scenario.truncated_request(connection, 1, &alter_password("hunter2"), |bytes| {
        &bytes[..bytes.len() - 9]
    });
    scenario.respond(connection, &error_response("Invalid value hunter2"));
    assert!(!is_text_shown(&mut scenario, "hunter2"));
}

#[test]
fn an_error_is_hidden_if_its_secret_was_evicted() {
    let (mut scenario, first) = connected();
    scenario.request(first, 1, &alter_password("hunter2"));
    let other = scenario.connect(HOST_1);
    for _ in 0..100 {
        scenario.request(other, 1, &alter_password(&"x".repeat(30_000)));
    }
    scenario.respond(first, &error_response("Invalid value"));
    assert!(!is_text_shown(&mut scenario, "Invalid value"));
    scenario.respond(other, &error_response("Invalid value"));
    assert!(
        is_text_shown(&mut scenario, "Invalid value"),
        "the newest secret should still be known"
    );
}
