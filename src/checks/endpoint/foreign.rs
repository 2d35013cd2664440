//! A server does not respond in Kafka's protocol.

use crate::checks::context::{EventContext, NetworkEvent};
use crate::diagnosis::component::Component;
use crate::diagnosis::episode::{Detail, Persistence};
use crate::diagnosis::recorder::Recorder;
use crate::diagnosis::rule::rules;
use crate::diagnosis::sentence::{Extent, say};
use crate::facts::client::ClientKey;
use crate::net::framing::ForeignProtocol;

rules! {
    symptom FOREIGN_RESPONSE = "foreign_response", "Server responds in another protocol";
    cause PLAINTEXT_TO_TLS_LISTENER = "plaintext_to_tls_listener", Error, Protocol,
        "Plaintext client on a TLS listener";
    cause HTTP_RESPONSE = "http_response", Error, Protocol, "Kafka client is connected to a web server";
}

/// Checks a response in another protocol.
pub(super) fn on_event(context: &EventContext, out: &mut Recorder) {
    let NetworkEvent::ForeignResponse(protocol) = context.event else {
        return;
    };
    let server = context.server;
    let cause = match protocol {
        ForeignProtocol::Tls => PLAINTEXT_TO_TLS_LISTENER.says(
            say!("{server} speaks TLS, but the client speaks plaintext", server),
            "Check `security.protocol` and listener.security.protocol.map",
        ),
        ForeignProtocol::Http => HTTP_RESPONSE.says(
            say!("{server} is a web server, not Kafka", server),
            "Check the address: `bootstrap.servers`, or controller.quorum.bootstrap.servers",
        ),
    };
    let text = say!(
        "{server} responded to {host} in another protocol {often}",
        server,
        host = context.host(),
        often = Extent::HowOften
    );
    let remedy = "Check the address, and compare `security.protocol` with the listener";

    let failure = context
        .failure(&FOREIGN_RESPONSE)
        .saying(text, remedy)
        .of_client(context.client)
        .lasting(Persistence::Final)
        .outcome("rejected");
    out.failure(context.endpoint(), failure).because(cause);
}

/// Ends the episode when the same client is served. Other clients on its host may use another protocol.
pub(super) fn on_served(endpoint: Component, client: ClientKey, out: &mut Recorder) {
    out.recovery(endpoint, Detail::Whole, |failure| {
        *failure.symptom == FOREIGN_RESPONSE && failure.involved.client == Some(client)
    });
}
