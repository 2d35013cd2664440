//! Whether a client was waiting for its server, or for an ACK. Every claim that a party was silent depends on this.
//!
//! A client that waits cannot send its next request. A server cannot respond to a request that still waits for its ACK.

use kraft_net::Framer;
use kraft_protocol::util::{Endpoint, Timestamp};

use crate::facts::ClientKey;
use crate::model::connection::Connection;
use crate::state::State;
use crate::thresholds::{MIN_OUTAGE_TIME, STALE};

/// The packet that a client has waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// An ACK for data that TCP kept retransmitting. Neither side is known to be at fault.
    Ack,
    /// A response that was late.
    Response,
}

impl State {
    /// The packet that the client of a connection has waited for, in a silence from `since` until now. Returns `None` if it
    /// has not waited, or only at the beginning.
    pub fn awaited_on(&self, connection: &Connection, since: Timestamp) -> Option<Awaited> {
        // TCP doubles its retransmission timeout each time, so the last retransmission may come only halfway through
        // the silence.
        let explains_silence = |end: Timestamp| (end - since) * 3 > self.now - since || end - since >= MIN_OUTAGE_TIME;
        if connection.transport.retransmitted_at.is_some_and(explains_silence) {
            return Some(Awaited::Ack);
        }
        let pending_until = self.overdue_until(connection, since);
        let waited_until = pending_until.or(connection.usage.late_response_at)?;
        explains_silence(waited_until).then_some(Awaited::Response)
    }

    /// Like [`awaited_on`](State::awaited_on), but checks all connections of a client, because one thread may serve
    /// them all. Also returns the server that the client has waited for.
    pub fn awaited_by(&self, client: ClientKey, since: Timestamp) -> Option<(Awaited, Endpoint)> {
        self.connections_of(client)
            .find_map(|connection| self.awaited_on(connection, since).zip(connection.server()))
    }

    /// The time until which the oldest in-flight request has waited for its response: now, or the end of the
    /// connection. Returns `None` if the request is not overdue, if it was sent long before `since`, or if the server
    /// may have responded.
    fn overdue_until(&self, connection: &Connection, since: Timestamp) -> Option<Timestamp> {
        let request = connection.exchanges.next_expected()?;
        // A response stops in the middle if the client does not read it.
        let is_unanswered = connection.transport.flows.iter().all(Framer::is_between_messages)
            && connection.is_complete_since(request.sent_at);
        if !is_unanswered || since - request.sent_at > STALE {
            return None;
        }
        let end = if connection.is_closed() {
            self.last_frame_of(connection)?.time
        } else {
            self.now
        };
        connection.is_overdue(request, end).then_some(end)
    }
}
