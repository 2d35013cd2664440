//! The rule for servers that do not answer in Kafka's protocol.

use crate::bytes::expert::ExpertGroup::Protocol;
use crate::bytes::expert::Severity::Error;
use crate::findings::check::{EventCheck, EventContext, NetworkEvent};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::findings::subject::Goal;
use crate::net::framing::ForeignProtocol;

/// Finds them.
pub static FOREIGN: EventCheck = EventCheck {
    rules: &[&TLS_ANSWER, &HTTP_ANSWER],
    look: answers,
};

static TLS_ANSWER: Rule = Rule::new(
    "plaintext_to_tls_listener",
    Error,
    Protocol,
    "Plaintext client on a TLS listener",
)
.fails("rejected");
static HTTP_ANSWER: Rule = Rule::new(
    "http_response",
    Error,
    Protocol,
    "Kafka client is connected to a web server",
)
.fails("rejected");

fn answers(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let server = context.server;
    let NetworkEvent::ForeignResponse(protocol) = context.event else {
        return None;
    };
    report.count(
        *protocol == ForeignProtocol::Tls,
        &[Goal::Served(server), Goal::Leader],
        |_| true,
    );
    match protocol {
        ForeignProtocol::Tls => report.raise(
            &TLS_ANSWER,
            say!("{server} speaks TLS, but the client speaks plaintext", server),
            "Check `security.protocol` and listener.security.protocol.map",
        ),
        ForeignProtocol::Http => report.raise(
            &HTTP_ANSWER,
            say!("{server} is a web server, not Kafka", server),
            "Check the address: `bootstrap.servers`, or controller.quorum.bootstrap.servers",
        ),
    }
    Some(())
}
