//! Lets a later pass go around Wireshark's TCP dissector, if nobody reads anything that it adds.
//!
//! TCP only learns in the first pass. Later, all that it does for most frames of Kafka is to pass on the payload, or nothing. That
//! takes longer than decoding the message.

use etherparse::TcpHeaderSlice;

use super::deliveries;
use crate::epan::dissect::needs::is_tcp_read;
use crate::epan::dissect::segment::dissect_simple_payload;
use crate::epan::dissect::simple_frames;
use crate::epan::program::protocol;
use crate::epan::state::session::frame_of;
use crate::epan::wrappers::{Call, Exception};

/// Whether ACK is the only flag of a segment.
fn is_bare_ack(tcp: &TcpHeaderSlice) -> bool {
    tcp.ack() && !(tcp.fin() || tcp.syn() || tcp.rst() || tcp.psh() || tcp.urg() || tcp.ece() || tcp.cwr() || tcp.ns())
}

/// Dissects a segment in a later pass. Returns false if TCP has to do that.
#[inline]
pub(super) async fn dissect_without_tcp(call: &mut Call<'_>) -> Result<bool, Exception> {
    let Call { bytes, packet, .. } = *call;
    if packet.has_columns() || packet.is_quoted() || packet.is_fragment() || !protocol::is_enabled() {
        return Ok(false);
    }
    let Ok(header) = TcpHeaderSlice::from_slice(bytes.captured()) else {
        return Ok(false);
    };
    let header_length = header.slice().len() as u32;
    let (frame, length) = (frame_of(&call.turn, packet), bytes.length() - header_length);
    let sender = simple_frames::sender_in(&call.turn, frame, length);
    let is_simple = sender.is_some() || (length == 0 && is_bare_ack(&header));
    if !is_simple || deliveries::is_reordered(&call.turn, frame) || is_tcp_read(call) {
        return Ok(false);
    }
    packet.set_tcp_ports([header.source_port().into(), header.destination_port().into()]);
    if let Some(sender) = sender {
        dissect_simple_payload(call, bytes.rest(header_length)?, sender).await?;
        deliveries::add_indirect_dependencies(call);
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_length_and_bare_ack(segment: &[u8]) -> Option<(usize, bool)> {
        let header = TcpHeaderSlice::from_slice(segment).ok()?;
        Some((header.slice().len(), is_bare_ack(&header)))
    }

    #[test]
    fn only_a_whole_header_has_a_length() {
        let segment = |words: u8, flags: u8| [&[0; 12][..], &[words << 4, flags], &[0; 18]].concat();
        assert_eq!(header_length_and_bare_ack(&segment(8, 0x10)), Some((32, true)));
        assert_eq!(header_length_and_bare_ack(&segment(5, 0x11)), Some((20, false)));
        assert_eq!(header_length_and_bare_ack(&segment(9, 0x10)), None);
        assert_eq!(header_length_and_bare_ack(&segment(4, 0x10)), None);
    }
}
