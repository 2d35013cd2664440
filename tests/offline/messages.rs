//! Tests the public `Message` type. `plugin::messages` compares all its fields with tshark.

use std::panic::catch_unwind;
use std::path::Path;

use kraft::{Message, Value};

fn first_message(capture: &str, predicate: impl Fn(&Message) -> bool) -> Message {
    let mut messages =
        kraft::messages(Path::new("captures").join(capture)).expect("the bundled capture should be readable");
    messages.find(predicate).expect("the capture has such a message")
}

fn registration() -> Message {
    first_message("ok/v4-kafka-3.9.pcap", |message| {
        message.is_request_of("BrokerRegistration")
    })
}

#[test]
fn a_message_knows_its_place_in_the_capture() {
    let request = registration();
    let response = first_message("ok/v4-kafka-3.9.pcap", |message| {
        message.is_response_of("BrokerRegistration")
    });
    assert_eq!(
        (request.frame(), request.destination().to_string()),
        (57, "127.0.0.1:9093".to_owned())
    );
    assert_eq!(
        (response.source(), response.destination()),
        (request.destination(), request.source())
    );
    assert_eq!(
        (response.api(), response.api_key(), response.api_version()),
        (Some("BrokerRegistration"), Some(62), Some(4))
    );
    assert_eq!(response["kraft.response_to"], 57);
    assert_eq!(response["kraft.time"], (response.time() - request.time()).as_secs_f64());
    let line = format!(
        "frame 58, 127.0.0.1:9093 > {}: BrokerRegistration v4 Response, epoch 6",
        request.source()
    );
    assert_eq!(response.to_string(), line);
    let lines = format!("{response:#}");
    assert!(
        lines.starts_with(&line) && lines.contains("\n    kraft.error_code: NONE (0)\n"),
        "{lines}"
    );
}

#[test]
fn values_are_compared_as_in_a_filter() {
    let request = registration();
    assert!(request["kraft.broker_id"] == 1 && request["kraft.broker_id"] != 2 && request["kraft.broker_id"] != "1");
    assert!(request["kraft.cluster_id"] == "c2hIjqCxRUunxJ4hkHrxog" && request["kraft.cluster_id"] != "c2h");
    assert!(request["kraft.api_key"] == "BrokerRegistration" && request["kraft.api_key"] != "Fetch");
    assert_eq!(request["kraft.is_migrating_zk_broker"], false);
    assert!(
        request
            .values("kraft.listener.security_protocol")
            .any(|protocol| protocol == 0 && protocol == "PLAINTEXT")
    );
    let process = &request["kraft.incarnation_id"];
    assert!(process == "1WC_j0DRQyOgymQPlPiO3w" && process == "d560bf8f-40d1-4323-a0ca-640f94f88edf");
    assert_eq!(process.to_string(), "1WC_j0DRQyOgymQPlPiO3w");
}

#[test]
fn an_error_response_has_its_error_and_its_finding() {
    let response = first_message("ok/errors-v4.pcap", |message| message.has("kraft.error"));
    assert_eq!(response["kraft.error"].name(), Some("DUPLICATE_BROKER_REGISTRATION"));
    assert_eq!(response["kraft.broker_id"], 4);
    let mut findings = response.fields().filter(|(name, _)| name.starts_with("kraft.expert."));
    assert!(
        findings.any(|(_, text)| text.as_str().is_some_and(|text| text.contains("node.id"))),
        "{response:#}"
    );
}

#[test]
fn sasl_authenticate_has_the_user_but_not_the_token() {
    let request = first_message("ok/sasl-kafka-4.4.pcap", |message| {
        message.is_request_of("SaslAuthenticate")
    });
    assert_eq!(request["kraft.auth_bytes"], Value::Hidden);
    assert!(request["kraft.sasl.user"].as_str().is_some_and(|user| !user.is_empty()));
}

#[test]
fn a_displayed_text_cannot_control_a_terminal() {
    assert_eq!(
        Value::Text("a\x1b[31m\n".to_owned()).to_string(),
        "a\u{241b}[31m\u{240a}"
    );
}

#[test]
fn an_impossible_field_or_api_name_panics() {
    let request = registration();
    let panic_message = |query: fn(&Message) -> bool| {
        *catch_unwind(|| query(&request))
            .expect_err("the query should panic")
            .downcast::<String>()
            .expect("the panic should have a message")
    };
    assert!(!request.has("kraft.error") && !request.has("kraft.group_id") && !request.has("kraft.expert.truncated"));
    assert!(panic_message(|message| message.has("kraft.brokerid")).starts_with("\"kraft.brokerid\" is no filter name"));
    assert!(
        panic_message(|message| message.has("kraft.expert.truncate"))
            .starts_with("\"kraft.expert.truncate\" is no filter name")
    );
    assert!(panic_message(|message| message.has("kraft.response_in")).contains("needs later frames"));
    assert!(panic_message(|message| message.has("kraft.expert.connection_refused")).contains("is about a connection"));
    assert!(
        panic_message(|message| message.is_response_of("Registration"))
            .starts_with("Kafka has no API \"Registration\"")
    );
    assert!(
        panic_message(|message| message["kraft.group_id"] == "a")
            .starts_with("kraft.group_id is null or missing in frame 57")
    );
}
