//! Follows the start of a TLS connection that is not dissected. Neither Wireshark nor the offline reader reassembles
//! such a connection for the analysis, so this module reassembles the records itself.

use kraft_protocol::util::Timestamp;

use super::event::TlsEvent;
use super::reader::TlsReader;
use super::record::{record_length, starts_with_record};
use crate::framing::{MAX_SIZE, PduLength, Segment};
use crate::side::{BySide, Side};
use crate::tcp::TcpHeader;

/// Reads TLS records from TCP segments that are complete and in order. Arrays are indexed by the sending [`Side`].
#[derive(Debug, Default)]
pub struct TlsProbe {
    /// The reader of the complete records.
    pub reader: TlsReader,
    /// The sequence number of the next byte.
    next_seq: BySide<Option<u32>>,
    /// The start of a record that continues in the next segment.
    partial: BySide<Vec<u8>>,
}

impl TlsProbe {
    /// Whether a segment continues the bytes of its sender.
    pub fn is_next(&self, header: &TcpHeader, sender: Side) -> bool {
        self.next_seq[sender].is_none_or(|next| next == header.payload_seq())
    }

    /// Reads the payload of the next segment. Returns the event that it causes, if any.
    pub fn read(&mut self, header: &TcpHeader, payload: &[u8], sender: Side, now: Timestamp) -> Option<TlsEvent> {
        self.next_seq[sender] = Some(header.payload_range().end);
        let partial = &mut self.partial[sender];
        partial.extend_from_slice(payload);
        let event = self.reader.read(&whole_segment(partial), (sender, now), None, false);
        let rest = incomplete_record(partial);
        if rest.len() < partial.len() {
            *partial = rest.to_vec();
        }
        event.map(|(_, event)| event)
    }
}

const fn whole_segment(captured: &[u8]) -> Segment<'_> {
    Segment {
        captured,
        length: captured.len() as u32,
        sequence: None,
        max_size: MAX_SIZE,
    }
}

/// The start of a record after the complete ones. It is empty if the bytes there are not TLS.
fn incomplete_record(mut bytes: &[u8]) -> &[u8] {
    while let PduLength::Known(length) = record_length(&whole_segment(bytes)) {
        if !starts_with_record(bytes) {
            return &[];
        }
        let Some(rest) = bytes.get(length as usize..) else {
            break;
        };
        bytes = rest;
    }
    bytes
}
