//! How a PDU is identified: its number, its connection, and the frame that completes it.

use super::time::Timestamp;

/// The number of a connection in this capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ConnectionId(pub u32);

/// The number of a PDU in this capture. The first pass numbers PDUs in the order in which it sees them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PduId(pub u32);

/// A reference to a frame of the capture. For a PDU, this is the frame that completes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameRef {
    /// The frame number, as in Wireshark's `frame.number`.
    pub frame: u32,
    /// The capture time of the frame.
    pub time: Timestamp,
}

/// A reference to a PDU that includes its frame and time, because the PDU may have been dropped by the time that a rule
/// cites it as evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PduRef {
    /// The number of the PDU in the capture.
    pub pdu: PduId,
    /// The number of the frame that completes the PDU.
    pub frame: u32,
    /// The capture time of that frame.
    pub time: Timestamp,
}

impl PduRef {
    /// Refers to a PDU that the given frame completes.
    pub const fn new(pdu: PduId, FrameRef { frame, time }: FrameRef) -> PduRef {
        PduRef { pdu, frame, time }
    }

    /// The frame that completes the PDU.
    pub const fn frame_ref(self) -> FrameRef {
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

/// The number of a finding in this capture. A connection stores the id of its protocol violation, so that a later
/// failure can name the violation as its cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FindingId(pub u32);
