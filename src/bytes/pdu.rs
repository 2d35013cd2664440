//! How a PDU is identified: its number, its connection, and the frame that completes it.

use super::time::Timestamp;

/// A connection of this capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ConnectionId(pub u32);

/// A PDU of this capture. The first pass numbers PDUs in the order in which it sees them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PduId(pub u32);

/// The frame and time at which a PDU was complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sighting {
    /// Number of the frame that completes it.
    pub frame: u32,
    /// Time of that frame.
    pub time: Timestamp,
}

/// The direction of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    /// From client to server.
    Request,
    /// From server to client.
    Response,
}
