//! A client connects, gets its ApiVersions response and perhaps authenticates, but never sends the request that is then due.

use kraft_protocol::util::FrameRef;
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::MAX_NORMAL_WAIT;
use kraft_state::{Connection, State};

use crate::checks::context::{EventContext, is_node};
use crate::checks::words::the_client;
use crate::{
    Circumstance, Component, Detail, Extent, Failure, FailureSink, Finalizer, Persistence, Recorder, rules, say,
};

rules! {
    /// Fires when a client keeps a connection open for a sustained period after the ApiVersions response or the last
    /// SASL response, and has got no further on any captured connection. It may be working with brokers that the
    /// capture does not cover.
    warning CLIENT_SILENT = "client_silent", "Client sends no request after ApiVersions or its authentication", state;
}

/// Checks a connection that ends.
pub(super) fn on_close(context: &EventContext, out: &mut Recorder) {
    if let Some(connection) = context.connection {
        check(connection, context.at, context.state, out);
    }
}

/// Checks the open connections, and then judges each client by what else the capture shows.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    for connection in state.connections().filter(|connection| !connection.is_closed()) {
        check(connection, state.latest_frame(), state, out);
    }
    out.drop_if(&[&CLIENT_SILENT], |episode, _| {
        episode
            .component
            .client()
            .is_none_or(|client| !has_done_nothing(client, state))
    });
    // The capture of a broker lacks the connections on which its clients work with other brokers.
    out.qualify(&[&CLIENT_SILENT], Circumstance::PartialView, |episode, _| {
        let server = episode.failure.attributes.server;
        server.is_some_and(|server| state.endpoints.servers.get(server).is_broker)
    });
}

/// Records a connection that has been idle from its handshake `until` a frame.
fn check(connection: &Connection, until: FrameRef, state: &State, out: &mut impl FailureSink) {
    let is_idle = connection.usage.first_regular_response.is_none() && connection.exchanges.is_empty();
    if !is_idle || !connection.is_captured_whole() {
        return;
    }
    let (Some(last_response), Some(server)) = (connection.usage.last_response, connection.server()) else {
        return;
    };
    let client = ClientKey {
        host: connection.endpoints[connection.likely_client()].host,
        id: connection.parties.client_name(),
    };
    if until.time - last_response.frame.time < MAX_NORMAL_WAIT || !has_done_nothing(client, state) {
        return;
    }

    let step = match connection.session.mechanism {
        Some(_) => "the last SASL response",
        None => "the ApiVersions response",
    };
    let text = say!(
        "{who} stayed connected to {server} for {seconds} s after {step}, but sent no further request",
        who = the_client(client),
        server,
        seconds = Extent::Seconds,
        step
    );
    let remedy =
        "Check the client log for what it is waiting on, and that response for a throttle time or missing APIs";
    let failure = Failure::new(&CLIENT_SILENT, until)
        .shown_by(last_response.frame, "The client sends no request after this response")
        .saying(text, remedy)
        .since(last_response.frame)
        .of(Detail::Server(server))
        .separate_for(last_response.frame.frame)
        .lasting(Persistence::Final)
        .normal_for(MAX_NORMAL_WAIT);
    let component = Component::Client(client, None);
    if let Some(failure) = failure.without_gap(component, state) {
        out.failure(component, failure);
    }
}

/// Whether an application has got no further than the handshake on any connection. One at a controller has its own symptom.
fn has_done_nothing(key: ClientKey, state: &State) -> bool {
    let Some(client) = state.clients.get(key) else {
        return false;
    };
    let has_sent_work = state.activity_of(client).next().is_some();
    !client.is_served && !has_sent_work && client.controller_contact.is_none() && !is_node(key, state)
}
