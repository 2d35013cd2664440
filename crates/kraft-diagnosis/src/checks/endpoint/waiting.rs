//! Helpers for the request that is still pending when a connection ends.

use kraft_net::{Exchange, LOSS_TIMEOUT};
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::Timestamp;
use kraft_state::thresholds::HANG;
use kraft_state::{Awaited, PendingRequest, is_fetch_api};

use crate::checks::context::EventContext;

/// The pending request, unless it is a request to a controller or SASL authentication is in progress.
pub(crate) fn request_of_client<'a>(context: &EventContext<'a>) -> Option<&'a Exchange<PendingRequest>> {
    context.pending_request().filter(|call| {
        !call.fact.info.is_controller_request()
            && context.pending_sasl_step().is_none()
            && !context.known_server().is_controller
    })
}

/// If the client closes the connection because it has waited too long: the number of its bytes that the server has not received. The FIN
/// counts as one.
pub(crate) fn given_up(context: &EventContext) -> Option<u32> {
    let tcp = context.closed_by_client()?;
    let call = request_of_client(context)?;
    let connection = context.connection?;
    // Old clients do not ask for the versions, so nothing is known of their connections.
    let is_kafka = connection.session.has_sent_api_versions || connection.exchanges.has_seen_response();
    let is_late = connection.server_delay(call, context.at.time) >= HANG && !call.waits_for_group();
    if !is_kafka || !is_late || is_response_under_way(context) || context.may_lack_answer() {
        return None;
    }
    tcp.unacknowledged[context.side]
}

/// The time of the pending request or ClientHello, if its client has been waiting for an ACK. In that case, the missing
/// response does not show that the server hangs.
pub(super) fn awaits_ack_since(context: &EventContext) -> Option<Timestamp> {
    let connection = context.connection?;
    let sent_at = match connection.undecrypted() {
        Some(session) => session
            .pending_request
            .map_or(session.started_at, |request| request.started_at),
        None => context.pending_request()?.sent_at,
    };
    let awaited = context.state.awaited_on(connection, sent_at)?;
    (awaited == Awaited::Ack).then_some(sent_at)
}

/// Whether the server has sent a part of a response, or bytes that start no message. Then it is not silent.
pub(crate) fn is_response_under_way(context: &EventContext) -> bool {
    let server = context.side.other();
    context
        .connection
        .is_some_and(|connection| !connection.transport.flows[server].is_between_messages())
}

/// The remedy for a request that the server has received but not responded to.
pub(crate) fn why_late(call: &Exchange<PendingRequest>) -> &'static str {
    if call.fact.info.produce().is_some_and(|sending| sending.is_acks_all) {
        "With acks=all it waits for its followers, so see their logs as well as its own. A thread dump shows where the request hangs"
    } else if is_fetch_api(call.api.key) {
        "Check the network between the hosts, and the server log. A thread dump shows whether the request hangs"
    } else {
        "See its log. A thread dump shows where the request hangs"
    }
}

/// Whether the server closes a connection right after records with acks=0. A broker has no other way to reject them.
pub(crate) fn is_closed_after_records(context: &EventContext) -> bool {
    let (Some(_), Some(connection)) = (context.closed_by_server(), context.connection) else {
        return false;
    };
    let is_recent_produce = connection.usage.activity.is_some_and(|work| {
        work.api.key == PRODUCE_REQUEST.key && context.at.time - work.last_request_at < LOSS_TIMEOUT
    });
    connection.usage.is_one_way && is_recent_produce
}
