//! The words for the symptoms of the path from a host to a server.

use super::{Description, how_often, words};
use crate::diagnosis::status::Judgment;
use crate::diagnosis::symptom::Symptom;
use crate::findings::sentence::{Argument, say};
use crate::util::name::{Endpoint, Name};

/// Describes connections that are not established or not served. Returns `None` for other symptoms.
pub(super) fn of_endpoint(host: Name, server: Endpoint, judgment: &Judgment) -> Option<Description> {
    let host = Argument::Party(host);
    let often = how_often(judgment);
    Some(match judgment.failure.symptom {
        Symptom::CannotConnect { is_refused: true } => words(
            say!("{server} refused a connection from {host} {often}", server, host, often),
            "Check that the server is running, and that it listens on this address",
        ),
        Symptom::CannotConnect { is_refused: false } => words(
            say!(
                "{host} cannot connect to {server}: TCP retransmitted the SYN {often}",
                host,
                server,
                often
            ),
            "Check that the server is running, and the firewalls, NATs and routes in both directions",
        ),
        Symptom::HandshakeIncomplete => words(
            say!(
                "{host} repeated its SYN to {server} after the SYN-ACK {often}, without completing the connection",
                host,
                server,
                often
            ),
            "The SYN-ACK does not arrive, or not from the address that the client has called. Check the route back, and any NAT",
        ),
        Symptom::ClosedEarly => words(
            say!(
                "{server} closed a new connection from {host} before serving it, {often}",
                server,
                host,
                often
            ),
            "See the server log, and compare `security.protocol` with the listener",
        ),
        Symptom::NoFirstResponse => words(
            say!(
                "{host} closed a new connection to {server} that had not been served, {often}",
                host,
                server,
                often
            ),
            "Check the load and the log of the server, and any load balancer in between",
        ),
        Symptom::HandshakeFailed => words(
            say!(
                "The handshake of {host} with {server} failed {often}",
                host,
                server,
                often
            ),
            "Compare `security.protocol` and the TLS settings of both sides",
        ),
        _ => return None,
    })
}

/// Describes data that does not get through, and servers that are not Kafka. Returns `None` for other symptoms.
pub(super) fn of_path(host: Name, server: Endpoint, judgment: &Judgment) -> Option<Description> {
    let host = Argument::Party(host);
    let often = how_often(judgment);
    Some(match judgment.failure.symptom {
        Symptom::IdleConnectionLost => words(
            say!(
                "{host} lost a request to {server} on a connection that had been idle, {often}",
                host,
                server,
                often
            ),
            "Compare `connections.max.idle.ms` with the idle timeouts of load balancers, NATs and firewalls in between",
        ),
        Symptom::Unacknowledged => words(
            say!(
                "{host} retransmitted data to {server} {often}, without getting a response",
                host,
                server,
                often
            ),
            "Check the host of the server, and the firewalls and the MTU in between",
        ),
        Symptom::TransferIncomplete => words(
            say!(
                "A connection from {host} to {server} was closed in the middle of a large message {often}",
                host,
                server,
                often
            ),
            "Check the MTU and the speed of all links in between",
        ),
        Symptom::EncryptedRequestUnanswered => words(
            say!(
                "{host} waited in vain for an encrypted response of {server} {often}",
                host,
                server,
                often
            ),
            "Check the load and the log of the server, and any load balancer in between",
        ),
        Symptom::ForeignResponse { .. } => words(
            say!(
                "{server} responded to {host} in another protocol {often}",
                server,
                host,
                often
            ),
            "Check the address, and compare `security.protocol` with the listener",
        ),
        Symptom::UnknownHost => words(
            say!(
                "{host} looked up {name} in DNS {often}, but the name does not exist",
                host,
                name = server.host,
                often
            ),
            "Check advertised.listeners of the brokers",
        ),
        _ => return None,
    })
}
