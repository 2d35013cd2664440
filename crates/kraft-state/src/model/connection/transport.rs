//! The byte streams of a connection.

use kraft_net::{BySide, CaptureGaps, Framer, Side};
use kraft_protocol::util::Timestamp;

use crate::model::capture::coverage::ReadProgress;

/// The state of a connection below its messages.
#[derive(Debug, Default)]
pub struct TransportState {
    /// Whether the connection began with a PROXY protocol header.
    pub has_proxy_header: bool,
    /// The framing state of each direction, indexed by sender.
    pub flows: BySide<Framer>,
    /// The index of the TCP stream. `None` without TCP headers.
    pub stream: Option<u32>,
    /// How much of each direction was read, indexed by sender.
    pub read: BySide<ReadProgress>,
    /// The frame from which the connection belongs to another protocol.
    pub(super) released_at: Option<u32>,
    /// The parts of the connection that the capture lacks.
    pub gaps: CaptureGaps,
    /// The time at which the client last retransmitted data that the server had not acknowledged.
    pub retransmitted_at: Option<Timestamp>,
    /// The first FIN or RST; `None` while the connection is open.
    pub closing: Option<Closing>,
    /// Whether any data from the server was captured.
    pub has_server_data: bool,
}

impl TransportState {
    /// Whether a connection that was found by its port still counts as Kafka in `frame`.
    pub fn is_kafka_at(&self, frame: u32) -> bool {
        self.released_at.is_none_or(|released_at| frame < released_at)
    }

    /// Whether only segments from the client were captured.
    pub fn is_one_sided(&self) -> bool {
        self.gaps.is_one_sided() && !self.has_server_data
    }
}

/// The packet that has closed a connection.
#[derive(Clone, Copy, Debug)]
pub struct Closing {
    /// The sender of the packet.
    pub by: Side,
    /// The frame number.
    pub frame: u32,
    /// Whether the packet is an RST, and not a FIN.
    pub is_reset: bool,
    /// Whether its sender has acknowledged all data of its peer. `false` if that is unknown.
    pub has_received_all: bool,
}
