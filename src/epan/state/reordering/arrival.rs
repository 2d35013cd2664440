//! Decides whether a segment waits, overtakes a hole, or shows that its connection is Kafka.

use kraft_analysis::{Analysis, may_start_kafka};
use kraft_net::{
    MAX_SIZE, SIZE_PREFIX_LENGTH, StreamChunk, TcpHeader, TcpStream, TrackedSegment, find_produce, seq_distance,
};
use kraft_state::Connection;

use super::delivery::DeliveryWriter;
use super::direction::DisorderedDirection;

/// A segment of a connection that is out of order.
pub(super) struct Arrival<'a> {
    pub(super) header: &'a TcpHeader,
    pub(super) tracked: &'a TrackedSegment,
    pub(super) stream: &'a TcpStream,
    /// `None` if the segment has no payload, or if that is [unreadable](Self::is_unreadable).
    pub(super) chunk: Option<StreamChunk<'a>>,
}

impl Arrival<'_> {
    /// Whether the connection has had a segment out of order, so that a hole is likely to be filled.
    pub(super) fn expects_retransmission(&self) -> bool {
        self.stream.tcp.sent.iter().any(|sent| sent.is_out_of_order)
    }

    /// If the disorder of a direction begins with this segment: the sequence number that it should have had.
    pub(super) fn missed_sequence(&self) -> Option<u32> {
        let sender = self.tracked.sender;
        let end = self.header.payload_range().end;
        let is_newest = self.stream.tcp.next_seqs()[sender] == Some(end);
        // Without ACKs, nothing would show that only the capture lacks the bytes.
        let can_wait = self.stream.tcp.ack_for(sender).is_some() || self.expects_retransmission();
        if !is_newest || !can_wait || self.is_unreadable() {
            return None;
        }
        let missed = self.tracked.analysis.payload.missed_sequence(end)?;
        // After its first bytes, a connection that nobody has recognized belongs to another dissector.
        let tcp = &self.stream.tcp;
        let is_first_request = tcp.client == Some(sender) && tcp.first_byte(sender) == Some(missed);
        (self.stream.connection.is_some() || is_first_request).then_some(missed)
    }

    /// Whether the snap length has left nothing of the payload, or has cut a TLS record, after which Wireshark cannot decrypt.
    fn is_unreadable(&self) -> bool {
        self.header.length > 0 && self.chunk.is_none()
    }

    /// Follows a connection whose first bytes are late, and whose protocol is unknown. Returns the client's direction if this
    /// segment suggests Kafka. Drops it if the first bytes are something else, or will not be captured.
    pub(super) fn recognize(&self, unrecognized: &mut Option<DisorderedDirection>) -> Option<DisorderedDirection> {
        let mut direction = unrecognized.take()?;
        let client = self.stream.tcp.client?;
        if self.stream.connection.is_some() || self.header.is_rst || self.is_unreadable() {
            return None;
        }
        let ack = self.stream.tcp.ack_for(client);
        let is_open = match self.chunk {
            Some(chunk) if self.tracked.sender == client => {
                let is_lone_prefix = chunk.sequence == direction.origin
                    && chunk.captured.len() <= SIZE_PREFIX_LENGTH as usize
                    && chunk.captured[0] == 0;
                if is_lone_prefix || may_start_kafka(chunk.captured) {
                    return Some(direction);
                }
                direction.keep_copy(chunk, ack)
            }
            _ => ack.is_none_or(|ack| seq_distance(ack, direction.origin) <= 0),
        };
        if is_open {
            *unrecognized = Some(direction);
        }
        None
    }

    /// The offset from which a chunk behind a hole is readable without the bytes before it, if there is one.
    fn overtaking_offset(&self, chunk: StreamChunk, connection: &Connection) -> Option<u32> {
        let TrackedSegment { sender, analysis, .. } = *self.tracked;
        if !connection.is_plaintext() {
            return None;
        }
        // A hole in both directions at once means that the capture has lost packets, or was filtered.
        let is_capture_gap = analysis.payload.follows_hole && analysis.ack.acks_unseen;
        if is_capture_gap || connection.starts_pdu(sender, &chunk.to_segment()) {
            return Some(0);
        }
        if connection.client != Some(sender) {
            return None;
        }
        find_produce(chunk.captured, MAX_SIZE)
    }

    /// Adds the segment to the direction of its sender.
    pub(super) fn add_to(&self, direction: &mut DisorderedDirection, analysis: &Analysis, writer: &mut DeliveryWriter) {
        let sender = self.tracked.sender;
        let ack = self.stream.tcp.ack_for(sender);
        if let Some(chunk) = self.chunk {
            let may_overtake = !self.expects_retransmission() && direction.may_be_overtaken_by(chunk, ack);
            if let (Some(id), true) = (self.stream.connection, may_overtake) {
                let connection = analysis.state().connection(id);
                if let Some(offset) = self.overtaking_offset(chunk, connection) {
                    let framer = connection.transport.flows[sender];
                    direction.overtake(chunk.sequence.wrapping_add(offset), framer);
                }
            }
            direction.add(chunk, ack, writer);
        }
        direction.extend_to(self.header.payload_seq().wrapping_add(self.header.length));
        if self.header.is_rst || self.is_unreadable() {
            direction.release_until(direction.end, writer);
        }
    }
}
