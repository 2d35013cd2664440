//! Captures of several producers.

use std::time::Duration;

use crate::capture_writer::{CaptureWriter, End};
use crate::produce;

/// The error code of a missing ACL for a topic.
pub const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

const MESSAGE_TOO_LARGE: i16 = 10;

/// Producers with these client ids and error codes, each on its own host from 10.20.0.10 on.
pub fn producers(clients: &[(&'static str, i16)]) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let mut connections = Vec::new();
    for host in (10..).take(clients.len()) {
        connections.push(writer.open_between([host, 1], 40_000, 9092));
    }
    for id in 0..20 {
        for (connection, (client, error)) in connections.iter_mut().zip(clients) {
            writer.send(connection, End::Client, &produce::request(9, id, client, 10));
            writer.send(connection, End::Server, &produce::result(9, id, *error, id.into()));
        }
        writer.pause(Duration::from_secs(1));
    }
    writer.finish()
}

/// Two producers with a problem each, and a healthy one that shares its id with the second.
pub fn three_producers() -> Vec<u8> {
    producers(&[
        ("web", TOPIC_AUTHORIZATION_FAILED),
        ("shop", MESSAGE_TOO_LARGE),
        ("shop", 0),
    ])
}
