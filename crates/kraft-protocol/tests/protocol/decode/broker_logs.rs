//! Compares decoded registrations of real brokers with Kafka's own logs. `NAME.log.json` contains every registration in
//! `NAME.pcap`, as the controller's request log shows it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use kraft_protocol::schema;
use kraft_protocol::util::Direction;
use kraft_protocol::util::text::kafka_uuid;
use kraft_testing::corpus::{captures, name};
use kraft_testing::dissection::{DissectedPdu, pdus_of};
use kraft_testing::rows::{RowValue, rows};
use serde_json::{Map, Value, json};

/// Identifies a registration: the source port of its broker and its correlation id.
type ExchangeKey = (u64, i64);

#[test]
fn every_registration_is_decoded_as_kafka_logged_it() {
    let mut logs_with_registrations = 0;
    for capture in captures() {
        let Ok(log) = fs::read(capture.with_extension("log.json")) else {
            continue;
        };
        let logged = logged(&log);
        let decoded = decoded(&capture);
        for (exchange_key, registration) in &logged {
            assert_eq!(
                decoded.get(exchange_key),
                Some(registration),
                "{}: {exchange_key:?}",
                name(&capture)
            );
        }
        let unlogged: Vec<_> = decoded
            .iter()
            .filter(|(exchange_key, _)| !logged.contains_key(exchange_key))
            .collect();
        assert!(unlogged.is_empty(), "{}: not in the log: {unlogged:?}", name(&capture));
        if !logged.is_empty() {
            logs_with_registrations += 1;
        }
    }
    assert!(
        logs_with_registrations > 50,
        "only {logs_with_registrations} logs have a registration"
    );
}

fn logged(log: &[u8]) -> BTreeMap<ExchangeKey, Value> {
    let log: Value = serde_json::from_slice(log).expect("the log should be JSON");
    let registrations = log["registrations"]
        .as_array()
        .expect("the log should have registrations");
    registrations
        .iter()
        .map(|registration| (exchange_key(registration), compared_fields(registration)))
        .collect()
}

fn exchange_key(registration: &Value) -> ExchangeKey {
    let number = |key: &str| {
        registration[key]
            .as_i64()
            .unwrap_or_else(|| panic!("{key} of {registration}"))
    };
    (number("client_port") as u64, number("correlation_id"))
}

/// The fields of a logged registration without the quoted log lines.
fn compared_fields(registration: &Value) -> Value {
    let keys = ["client_id", "api_version", "request", "response"];
    keys.iter()
        .map(|key| (key.to_string(), registration[key].clone()))
        .collect::<Map<_, _>>()
        .into()
}

fn decoded(capture: &Path) -> BTreeMap<ExchangeKey, Value> {
    let pdus = pdus_of(capture);
    let requests = pdus.iter().filter(|pdu| is_registration(pdu, Direction::Request));
    requests
        .map(|request| {
            (
                key_of_request(request),
                registration(request, response_to(request, pdus)),
            )
        })
        .collect()
}

fn is_registration(pdu: &DissectedPdu, direction: Direction) -> bool {
    let expected = schema::api(62)
        .expect("BrokerRegistration should be in the schema")
        .message(direction);
    pdu.dissection.direction == direction && pdu.dissection.body.is_some_and(|body| body.id == expected.id)
}

fn key_of_request(request: &DissectedPdu) -> ExchangeKey {
    match header(request, "RequestHeader.CorrelationId") {
        Value::Number(id) => (request.captured.source.port().into(), id.as_i64().unwrap_or(-1)),
        other => panic!("unexpected correlation id {other}"),
    }
}

fn response_to<'a>(request: &DissectedPdu, pdus: &'a [DissectedPdu]) -> Option<&'a DissectedPdu> {
    let counterpart = request.dissection.counterpart?;
    let is_response = |pdu: &&DissectedPdu| {
        pdu.captured.frame == counterpart.frame
            && pdu.captured.destination == request.captured.source
            && is_registration(pdu, Direction::Response)
    };
    pdus.iter().find(is_response)
}

fn registration(request: &DissectedPdu, response: Option<&DissectedPdu>) -> Value {
    json!({
        "client_id": header(request, "RequestHeader.ClientId"),
        "api_version": request.dissection.body_version,
        "request": body(request),
        "response": response.map(body),
    })
}

fn header(pdu: &DissectedPdu, path: &str) -> Value {
    let rows = rows(&pdu.tape, &pdu.captured.bytes);
    let row = rows
        .into_iter()
        .find(|row| row.path == path)
        .unwrap_or_else(|| panic!("no {path}"));
    value(row.value)
}

/// The body of a message as Kafka's request log shows it.
fn body(pdu: &DissectedPdu) -> Value {
    let mut body = Value::Null;
    for row in rows(&pdu.tape, &pdu.captured.bytes) {
        if is_logged(&row.path) {
            *at_path(&mut body, &row.path) = value(row.value);
        }
    }
    body
}

/// The log shows neither framing nor header, nor tagged fields that Kafka does not know.
fn is_logged(path: &str) -> bool {
    let unlogged = ["Size", "RequestHeader", "ResponseHeader"];
    !unlogged.iter().any(|first| path.starts_with(first)) && !path.contains("TaggedFields")
}

/// The JSON value for a row path: `Listeners[0].Port` is `["listeners"][0]["port"]`.
fn at_path<'a>(mut json: &'a mut Value, path: &str) -> &'a mut Value {
    for part in path.split('.') {
        let (name, index) = part.split_once('[').unwrap_or((part, ""));
        json = &mut json[camel_case(name)];
        if let Ok(index) = index.trim_end_matches(']').parse::<usize>() {
            json = &mut json[index];
        }
    }
    json
}

fn camel_case(name: &str) -> String {
    let (first, rest) = name.split_at(1);
    first.to_lowercase() + rest
}

fn value(row_value: RowValue) -> Value {
    match row_value {
        RowValue::Int(value) => value.into(),
        RowValue::Bool(byte) => (byte != 0).into(),
        RowValue::Uuid(id) => (*kafka_uuid(id)).into(),
        RowValue::Text(text) => String::from_utf8_lossy(&text).into(),
        RowValue::Array(count) => vec![Value::Null; count as usize].into(),
        RowValue::Null | RowValue::Struct => Value::Null,
        RowValue::Bytes(_) | RowValue::Tags(_) => panic!("unexpected in a registration: {row_value:?}"),
    }
}
