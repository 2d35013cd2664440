//! Writes connections with TLS 1.2 whose records have the right types and lengths, and no content.

use std::time::Duration;

use super::capture_writer::{CaptureWriter, Connection, End};

/// A TLS record with the content type `kind`.
pub fn record(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind, 3, 3], &(body.len() as u16).to_be_bytes()[..], body].concat()
}

/// A ClientHello or ServerHello record. `rest` is the part after the session id.
fn hello_record(kind: u8, rest: &[u8]) -> Vec<u8> {
    record(
        22,
        &[&[kind, 0, 0, 35 + rest.len() as u8][..], &[3; 34], &[0], rest].concat(),
    )
}

/// A ClientHello that optionally offers an application protocol (ALPN).
pub fn client_hello(protocol: Option<&str>) -> Vec<u8> {
    let extensions = protocol.map_or(Vec::new(), |name| {
        let length = name.len() as u8;
        [&[0, 16, 0, length + 3, 0, length + 1, length], name.as_bytes()].concat()
    });
    hello_with(&extensions)
}

/// A ClientHello with a server name (SNI).
pub fn client_hello_for(name: &str) -> Vec<u8> {
    let length = name.len() as u8;
    hello_with(&[&[0, 0, 0, length + 5, 0, length + 3, 0, 0, length], name.as_bytes()].concat())
}

fn hello_with(extensions: &[u8]) -> Vec<u8> {
    hello_record(
        1,
        &[&[0, 2, 0xc0, 0x2b, 1, 0, 0, extensions.len() as u8][..], extensions].concat(),
    )
}

/// Opens a connection between these ports, and exchanges this ClientHello and a ServerHello.
pub fn hellos(writer: &mut CaptureWriter, (client, server): (u16, u16), hello: &[u8]) -> Connection {
    let mut connection = writer.open(client, server);
    writer.send(&mut connection, End::Client, hello);
    writer.send(&mut connection, End::Server, &hello_record(2, &[0xc0, 0x2b, 0, 0, 0]));
    connection
}

/// Opens a connection between these ports and completes a TLS handshake.
pub fn handshake(writer: &mut CaptureWriter, ports: (u16, u16), protocol: Option<&str>) -> Connection {
    let mut connection = hellos(writer, ports, &client_hello(protocol));
    for end in [End::Client, End::Server] {
        writer.send(&mut connection, end, &[record(20, &[1]), record(22, &[7; 40])].concat());
    }
    connection
}

/// Writes an encrypted request and its response, both of `length` bytes.
pub fn exchange(writer: &mut CaptureWriter, connection: &mut Connection, length: usize, latency: Duration) {
    writer.send(connection, End::Client, &record(23, &vec![0; length]));
    writer.pause(latency);
    writer.send(connection, End::Server, &record(23, &vec![0; length]));
}

/// Writes a connection that the broker closes as it does after SASL authentication with a wrong password.
pub fn failed_authentication(writer: &mut CaptureWriter, port: u16, protocol: Option<&str>, length: usize) {
    let mut connection = handshake(writer, (40_000, port), protocol);
    for millis in [0, 0, 300] {
        exchange(writer, &mut connection, length, Duration::from_millis(millis));
    }
    writer.close(&connection, End::Server);
}
