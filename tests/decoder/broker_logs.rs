//! Compares decoded registrations of real brokers with Kafka's own logs. `NAME.log.json` contains every registration in
//! `NAME.pcap`, as the controller's request log shows it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use kraft::internals::bytes::text::kafka_uuid;
use kraft::internals::schema;
use kraft::internals::schema::Direction;
use serde_json::{Map, Value, json};

use crate::support::corpus::{captures, name};
use crate::support::dissection::{DissectedPdu, pdus_of};
use crate::support::rows::{Row, RowValue, rows};

/// A registration: the port of its broker and its correlation id.
type Call = (u64, i64);

#[test]
fn every_registration_is_decoded_as_kafka_logged_it() {
    let mut runs = 0;
    for capture in captures() {
        let Ok(log) = fs::read(capture.with_extension("log.json")) else {
            continue;
        };
        let logged = logged(&log);
        let decoded = decoded(&capture);
        for (call, registration) in &logged {
            assert_eq!(decoded.get(call), Some(registration), "{}: {call:?}", name(&capture));
        }
        let unlogged: Vec<_> = decoded.iter().filter(|(call, _)| !logged.contains_key(call)).collect();
        assert!(unlogged.is_empty(), "{}: not in the log: {unlogged:?}", name(&capture));
        runs += usize::from(!logged.is_empty());
    }
    assert!(runs > 50, "only {runs} logs have a registration");
}

fn logged(log: &[u8]) -> BTreeMap<Call, Value> {
    let log: Value = serde_json::from_slice(log).expect("a log is JSON");
    let registrations = log["registrations"].as_array().expect("a log has registrations");
    registrations
        .iter()
        .map(|registration| (call(registration), facts(registration)))
        .collect()
}

fn call(registration: &Value) -> Call {
    let number = |key: &str| {
        registration[key]
            .as_i64()
            .unwrap_or_else(|| panic!("{key} of {registration}"))
    };
    (number("client_port") as u64, number("correlation_id"))
}

/// A registration without the quotations from the logs.
fn facts(registration: &Value) -> Value {
    let keys = ["client_id", "api_version", "request", "response"];
    keys.iter()
        .map(|key| (key.to_string(), registration[key].clone()))
        .collect::<Map<_, _>>()
        .into()
}

fn decoded(capture: &Path) -> BTreeMap<Call, Value> {
    let scenario = pdus_of(capture);
    let requests = scenario.iter().filter(|said| is_registration(said, Direction::Request));
    requests
        .map(|request| (place(request), registration(request, answer(request, scenario))))
        .collect()
}

fn is_registration(said: &DissectedPdu, direction: Direction) -> bool {
    said.summary.direction == direction
        && said
            .summary
            .body
            .is_some_and(|body| body.id == schema::api(62).expect("an API of Kafka").message(direction).id)
}

fn place(request: &DissectedPdu) -> Call {
    match header(request, "RequestHeader.CorrelationId") {
        Value::Number(id) => (request.captured.source.port().into(), id.as_i64().unwrap_or(-1)),
        other => panic!("a correlation id of {other}"),
    }
}

fn answer<'a>(request: &DissectedPdu, scenario: &'a [DissectedPdu]) -> Option<&'a DissectedPdu> {
    let partner = request.summary.partner?;
    let is_answer = |said: &&DissectedPdu| {
        said.captured.frame == partner.frame
            && said.captured.destination == request.captured.source
            && is_registration(said, Direction::Response)
    };
    scenario.iter().find(is_answer)
}

fn registration(request: &DissectedPdu, response: Option<&DissectedPdu>) -> Value {
    json!({
        "client_id": header(request, "RequestHeader.ClientId"),
        "api_version": request.summary.body_version,
        "request": body(request),
        "response": response.map(body),
    })
}

fn header(said: &DissectedPdu, path: &str) -> Value {
    let rows = rows(&said.tape, &said.captured.bytes);
    let row = rows
        .into_iter()
        .find(|row| row.path == path)
        .unwrap_or_else(|| panic!("no {path}"));
    value(row.value)
}

/// The body of a message as Kafka's request log shows it.
fn body(said: &DissectedPdu) -> Value {
    let mut body = Value::Null;
    for row in rows(&said.tape, &said.captured.bytes) {
        if is_logged(&row.path) {
            let Row { path, value: is, .. } = row;
            *at_path(&mut body, &path) = value(is);
        }
    }
    body
}

/// The log shows neither framing nor header, nor tagged fields that Kafka does not know.
fn is_logged(path: &str) -> bool {
    let unlogged = ["Size", "RequestHeader", "ResponseHeader"];
    !unlogged.iter().any(|first| path.starts_with(first)) && !path.contains("TaggedFields")
}

/// The place of `Listeners[0].Port` in a JSON object: `["listeners"][0]["port"]`.
fn at_path<'a>(mut json: &'a mut Value, path: &str) -> &'a mut Value {
    for part in path.split('.') {
        let (name, index) = part.split_once('[').unwrap_or((part, ""));
        json = &mut json[camel(name)];
        if let Ok(index) = index.trim_end_matches(']').parse::<usize>() {
            json = &mut json[index];
        }
    }
    json
}

fn camel(name: &str) -> String {
    let (first, rest) = name.split_at(1);
    first.to_lowercase() + rest
}

fn value(is: RowValue) -> Value {
    match is {
        RowValue::Int(value) => value.into(),
        RowValue::Bool(byte) => (byte != 0).into(),
        RowValue::Uuid(id) => (*kafka_uuid(id)).into(),
        RowValue::Text(text) => String::from_utf8_lossy(&text).into(),
        RowValue::Array(count) => vec![Value::Null; count as usize].into(),
        RowValue::Null | RowValue::Struct => Value::Null,
        RowValue::Bytes(_) | RowValue::Tags(_) => panic!("no part of a registration: {is:?}"),
    }
}
