//! Checks that each response belongs to the oldest request in flight: the Java client's `NetworkClient` and
//! `InFlightRequests`. This is only known if the capture has the whole connection.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::util::PduId;

use super::context::CheckedPdu;
use crate::PeerReaction::Disconnects;
use crate::checks::words::a_client;
use crate::{Finding, measured, rules, say};

rules! {
    /// Fires when a response overtakes that of an earlier request, or its correlation id matches no request in flight,
    /// as with a duplicate response or a response to Produce with `acks=0`. Only connections that were captured whole
    /// are checked.
    problem UNEXPECTED = "unexpected_response", Error, Protocol,
        "Response does not belong to the oldest request in flight", violation(Disconnects);
}

/// The bytes of the correlation id in a response.
const CORRELATION_ID_RANGE: ByteRange = ByteRange { at: 4, len: 4 };

/// Checks a response with this correlation id. `request` is the request that has the same id, if one was in flight.
pub fn check(response: &CheckedPdu, correlation_id: i32, request: Option<PduId>) -> Option<Finding> {
    let connection = response.connection;
    let exchanges = &connection.exchanges;
    // A request that was not decoded to its end may have acks=0.
    let awaited = exchanges.first().filter(|exchange| exchange.fact.is_complete);
    let is_in_order = request.is_some_and(|request| awaited.is_none_or(|awaited| awaited.request > request));
    if is_in_order || !connection.is_captured_whole() {
        return None;
    }

    let server = response.server;
    let client = a_client(response.client);
    let id = measured(correlation_id);
    let cause = if request.is_some() {
        say!(
            "{server} responded out of order to the {message} request from {client} with correlation id {id}: an earlier request has no response yet",
            server,
            message = response.api_words(),
            client,
            id
        )
    } else if exchanges.last_correlation_id() == Some(correlation_id) {
        say!(
            "{server} responded twice to the request from {client} with correlation id {id}",
            server,
            client,
            id
        )
    } else if connection.usage.is_one_way || connection.usage.last_one_way_id == Some(correlation_id) {
        say!(
            "{server} sent {client} a response with correlation id {id}, but no request awaits it: Produce with acks=0 gets none",
            server,
            client,
            id
        )
    } else {
        say!(
            "{server} sent {client} a response with correlation id {id}, which matches no request in flight",
            server,
            client,
            id
        )
    };
    let remedy = "The Java client throws an exception. A server must respond once to each request, in request order";
    Some(UNEXPECTED.at(CORRELATION_ID_RANGE, cause, remedy).once())
}
