//! Looks up connections, and tells whether an exchange on one is idle.

use kraft_protocol::util::{ConnectionId, Direction, FrameRef, PduId};

use crate::model::connection::Connection;
use crate::state::State;

impl State {
    /// The connection with this id. For an evicted connection, this is a closed stand-in.
    #[inline]
    pub fn connection(&self, id: ConnectionId) -> &Connection {
        self.connections.get(id)
    }

    /// Whether a connection was not evicted.
    pub fn has_connection(&self, id: ConnectionId) -> bool {
        self.connections.all.get(id.0).is_some()
    }

    /// Whether a connection was not seen to close before this frame, even if it was evicted. In a second pass, the state also
    /// knows the closes in later frames.
    pub fn is_open_at(&self, id: ConnectionId, frame: u32) -> bool {
        match self.connections.all.get(id.0) {
            Some(connection) => connection
                .transport
                .closing
                .is_none_or(|closing| closing.frame >= frame),
            None => self.connections.evicted_while_open.get(&id).is_some(),
        }
    }

    /// The last frame of a connection. Returns `None` without TCP headers.
    pub fn last_frame_of(&self, connection: &Connection) -> Option<FrameRef> {
        Some(self.connections.streams.get(connection.transport.stream?)?.last_frame)
    }

    /// All connections that were not evicted, except copies.
    pub fn connections(&self) -> impl Iterator<Item = &Connection> {
        let all = self.connections.all.values().map(Box::as_ref);
        all.filter(|connection| !connection.is_copy())
    }

    /// Whether a PDU is a half of an idle exchange. For a request, that is only known after its response.
    pub fn is_idle(&self, pdu: PduId) -> bool {
        let response = match self.capture.pdus.direction(pdu) {
            Some(Direction::Request) => self.capture.pdus.counterpart_id(pdu),
            _ => Some(pdu),
        };
        response.is_some_and(|response| self.connections.idle_responses.binary_search(&response).is_ok())
    }
}
