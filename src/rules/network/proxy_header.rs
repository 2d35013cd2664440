//! The cause for a server that closes connections that begin with a PROXY protocol header.

use super::suspect::Suspect;
use crate::bytes::expert::ExpertGroup::Protocol;
use crate::bytes::expert::Severity::Error;
use crate::findings::check::{EventCheck, EventContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::findings::subject::Goal;
use crate::net::ports::is_common_broker_port;
use crate::rules::stages::goes_on;

/// Finds proxies that send the header to Kafka, which takes its first bytes for the size of a request.
pub(crate) static UNEXPECTED: EventCheck = EventCheck {
    rules: &[&PROXY_HEADER],
    look: unexpected,
};

static PROXY_HEADER: Rule = Rule::new(
    "proxy_header_rejected",
    Error,
    Protocol,
    "Server closes connections that begin with a PROXY protocol header",
)
.fails("closed");

/// A second proxy that expects the header, and has no broker behind it, looks the same unless it was seen working.
fn unexpected(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let tcp = context.closed_by_server()?;
    if !tcp.has_proxy_header || !context.is_unanswered() || context.known_server().accepts_proxy_header {
        return None;
    }
    let server = context.server;
    report.count((), &[Goal::Served(server)], goes_on(context));

    // The server may close the connection before the first request shows that it is meant for Kafka.
    if Suspect::kafka(context).is_some() || is_common_broker_port(server.port) {
        let cause = say!(
            "{server} likely does not expect the PROXY protocol header that {proxy} sends",
            server,
            proxy = context.client.host
        );
        let remedy =
            "Kafka does not support it: turn it off in the proxy (send-proxy in HAProxy, proxy_protocol in nginx)";
        report.raise(&PROXY_HEADER, cause.likely(), remedy);
    }
    Some(())
}
