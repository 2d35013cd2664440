//! Rules for servers that do not answer in Kafka's protocol.

use crate::bytes::rule::Group::Protocol;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::Error;
use crate::bytes::tape::Place;
use crate::findings::case::Report;
use crate::findings::wording::Located;
use crate::net::framing::ForeignProtocol;
use crate::state::State;
use crate::state::machine::Machine;

/// All rules of this module.
pub static RULES: [&Rule; 2] = [&TLS_ANSWER, &HTTP_ANSWER];

static TLS_ANSWER: Rule = Rule::new("tls_answer", Error, Protocol, "TLS listener answers a plaintext client");
static HTTP_ANSWER: Rule = Rule::new("http_answer", Error, Protocol, "Web server answers a Kafka client");

/// A server answers a client of Kafka in another protocol. This is reported once for each server, not for each attempt of a client.
pub fn answers(protocol: ForeignProtocol, server: Machine, state: &State, report: &mut Report) {
    let address = Located(server, state);
    let (rule, cause, remedy) = match protocol {
        ForeignProtocol::Tls => (
            &TLS_ANSWER,
            format!("{address} speaks TLS, but the client speaks plaintext"),
            "Check security.protocol and listener.security.protocol.map",
        ),
        ForeignProtocol::Http => (
            &HTTP_ANSWER,
            format!("{address} is a web server, not Kafka"),
            "Check the address: bootstrap.servers, or controller.quorum.bootstrap.servers",
        ),
    };
    report.check(rule);
    report.find_once((server.host, server.port), Place::WHOLE, None, cause, remedy);
}
