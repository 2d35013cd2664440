//! Small exchanges for tests with thousands of clients, groups or partitions.

use std::time::Duration;

use super::batches::{batch, record};
use super::capture_writer::{CaptureWriter, Connection, End};
use super::wire::with_size_prefix;

/// The bodies of a request and its response.
pub struct ExchangeBodies {
    key: u8,
    version: u8,
    request: Vec<u8>,
    response: Vec<u8>,
}

fn string(text: &str) -> Vec<u8> {
    [&(text.len() as u16).to_be_bytes(), text.as_bytes()].concat()
}

/// An array of one topic, whose partitions all have the same `fields` after their index.
fn one_topic(topic: &str, partitions: u32, fields: &[u8]) -> Vec<u8> {
    let mut bytes = [&[0, 0, 0, 1][..], &string(topic), &partitions.to_be_bytes()].concat();
    for index in 0..partitions {
        bytes.extend_from_slice(&index.to_be_bytes());
        bytes.extend_from_slice(fields);
    }
    bytes
}

/// Produce with one record for each partition.
pub fn produce(topic: &str, partitions: u32, error: i16) -> ExchangeBodies {
    let records = with_size_prefix(batch(0, 0, &[record(0, b"v")]));
    let result = [&error.to_be_bytes()[..], &[0; 16]].concat();
    ExchangeBodies {
        key: 0,
        version: 3,
        request: [
            &b"\xff\xff\xff\xff\0\0\x0b\xb8"[..],
            &one_topic(topic, partitions, &records),
        ]
        .concat(),
        response: [one_topic(topic, partitions, &result), vec![0; 4]].concat(),
    }
}

/// Fetch from empty partitions.
pub fn fetch(topic: &str, partitions: u32) -> ExchangeBodies {
    let settings = b"\xff\xff\xff\xff\0\0\x01\xf4\0\0\0\x01\0\x10\0\0\0";
    ExchangeBodies {
        key: 1,
        version: 4,
        request: [
            &settings[..],
            &one_topic(topic, partitions, b"\0\0\0\0\0\0\0\0\0\x10\0\0"),
        ]
        .concat(),
        response: [vec![0; 4], one_topic(topic, partitions, &[0; 26])].concat(),
    }
}

/// OffsetFetch for all topics of a group, which has committed the offset 0.
pub fn offset_fetch(group: &str, topic: &str, partitions: u32) -> ExchangeBodies {
    ExchangeBodies {
        key: 9,
        version: 2,
        request: [string(group), vec![0xff; 4]].concat(),
        response: [one_topic(topic, partitions, &[0; 12]), vec![0; 2]].concat(),
    }
}

/// A successful Heartbeat v0 of the member `m`.
pub fn heartbeat(group: &str) -> ExchangeBodies {
    ExchangeBodies {
        key: 12,
        version: 0,
        request: [string(group), vec![0, 0, 0, 1], string("m")].concat(),
        response: vec![0; 2],
    }
}

/// Sends a request with this client id, and its response.
pub fn exchange(capture: &mut CaptureWriter, connection: &mut Connection, client: &str, bodies: &ExchangeBodies) {
    send_request(capture, connection, client, bodies);
    let response = [&[0, 0, 0, bodies.key][..], &bodies.response].concat();
    send_message(capture, connection, End::Server, response);
}

/// Sends only the request of an exchange.
pub fn send_request(capture: &mut CaptureWriter, connection: &mut Connection, client: &str, bodies: &ExchangeBodies) {
    let header = [0, bodies.key, 0, bodies.version, 0, 0, 0, bodies.key];
    let request = [&header[..], &string(client), &bodies.request].concat();
    send_message(capture, connection, End::Client, request);
}

fn send_message(capture: &mut CaptureWriter, connection: &mut Connection, sender: End, message: Vec<u8>) {
    for segment in with_size_prefix(message).chunks(60_000) {
        capture.send(connection, sender, segment);
    }
}

/// Adds a process that connects, makes its requests and exits, and then a pause of a second. `number` gives it a port.
pub fn run_job(capture: &mut CaptureWriter, number: u16, client: &str, steps: &[ExchangeBodies]) {
    let mut connection = capture.open_between([1, 2], 20_000 + number, 9092);
    for step in steps {
        exchange(capture, &mut connection, client, step);
    }
    capture.close(&connection, End::Client);
    capture.pause(Duration::from_secs(1));
}
