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
pub struct FrameRef {
    /// Number of the frame that completes it.
    pub frame: u32,
    /// Time of that frame.
    pub time: Timestamp,
}

/// A PDU that shows something, with its frame and time. The PDU itself may be forgotten by the time that a rule names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PduRef {
    /// The PDU.
    pub(crate) pdu: PduId,
    /// Its frame.
    pub(crate) frame: u32,
    /// Its time.
    pub(crate) time: Timestamp,
}

impl PduRef {
    /// A PDU that was complete there and then.
    pub(crate) const fn new(pdu: PduId, FrameRef { frame, time }: FrameRef) -> PduRef {
        PduRef { pdu, frame, time }
    }

    /// Its frame and time.
    pub(crate) const fn frame_ref(self) -> FrameRef {
        FrameRef {
            frame: self.frame,
            time: self.time,
        }
    }
}

/// The direction of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    /// From client to server.
    Request,
    /// From server to client.
    Response,
}
