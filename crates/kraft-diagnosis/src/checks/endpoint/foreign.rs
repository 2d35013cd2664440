//! A server does not respond in Kafka's protocol.

use kraft_net::ForeignProtocol;
use kraft_protocol::util::Endpoint;

use crate::{Finding, JoinStep, rules, say};

rules! {
    /// Fires when a client speaks plaintext on a connection that is decoded as Kafka, and the server sends a TLS
    /// record, typically an alert, in place of a Kafka response.
    cause PLAINTEXT_TO_TLS_LISTENER = "plaintext_to_tls_listener", Error, Protocol,
        "Plaintext client on a TLS listener", stuck_at(JoinStep::Tls);
    /// Fires when the server on a connection that is decoded as Kafka sends an HTTP response in place of a Kafka
    /// response.
    cause HTTP_RESPONSE = "http_response", Error, Protocol, "Kafka client is connected to a web server";
}

/// The cause of a response in another protocol.
pub(super) fn cause(protocol: ForeignProtocol, server: Endpoint) -> Finding {
    match protocol {
        ForeignProtocol::Tls => PLAINTEXT_TO_TLS_LISTENER.says(
            say!("{server} speaks TLS, but the client speaks plaintext", server),
            "If this has worked before, undo the last change, be it on the client or on the server. Otherwise, on the client, \
             configure `security.protocol` for SSL (with SASL: SASL_SSL), with a truststore and perhaps a keystore",
        ),
        ForeignProtocol::Http => HTTP_RESPONSE.says(
            say!("{server} is a web server, not Kafka", server),
            "Check the host and the port in `bootstrap.servers`",
        ),
    }
}
