//! Builds a clean packet from the headers of the original and the clean bytes of its stream.

use std::io;
use std::net::IpAddr;

use etherparse::{IpNumber, TcpHeader, TcpSlice, UdpHeader};
use kraft_protocol::redact::{CleanCopy, Pseudonyms};
use kraft_protocol::util::Cache;
use smallvec::SmallVec;

use super::spool::SpoolReader;
use super::{dns, headers, signatures};
use crate::file::packet::Packet;
use crate::network::layers::{Innermost, IpFragment, Layer};
use crate::stream::observer::FlowId;

/// The source, the destination and the identification of a fragmented datagram.
type DatagramId = (IpAddr, IpAddr, u32);

/// Cleans the packets of the second pass.
pub(crate) struct FrameCleaner {
    spool: SpoolReader,
    pub(crate) pseudonyms: Pseudonyms,
    /// For each fragmented datagram with TCP, the sequence number that its first byte would have as payload.
    datagrams: Cache<DatagramId, u32, 256>,
    buffer: Vec<u8>,
}

impl FrameCleaner {
    pub(super) fn new(spool: SpoolReader, pseudonyms: Pseudonyms) -> FrameCleaner {
        FrameCleaner {
            spool,
            pseudonyms,
            datagrams: Cache::default(),
            buffer: Vec::new(),
        }
    }

    /// Returns the clean bytes of a packet, which belongs to `flow` if it has TCP. Segments and fragments keep their length.
    /// Other packets are cut after what is harmless.
    ///
    /// # Errors
    /// If the temporary file cannot be read.
    pub(crate) fn clean(&mut self, packet: &Packet, flow: Option<FlowId>) -> io::Result<&[u8]> {
        self.pseudonyms.now = packet.time;
        let truncated_bytes = (packet.length as usize).saturating_sub(packet.captured.len());
        let mut layers = SmallVec::<Layer, 8>::new();
        let mut first_fragments = Vec::new();
        let mut layer = Layer::Link(packet.link, packet.captured);
        let innermost = loop {
            match layer.innermost_with(truncated_bytes, |layer| layers.push(layer)) {
                Innermost::Fragment(fragment) if fragment.offset.value() == 0 => {
                    first_fragments.push(fragment);
                    layer = Layer::IpPayload(fragment.payload);
                }
                innermost => break innermost,
            }
        };

        let mut copy = CleanCopy::new(packet.captured, &mut self.buffer);
        let headers_end = clean_headers(&mut copy, &layers, innermost, &mut self.pseudonyms);
        let (payload, sequence) = match innermost {
            Innermost::Fragment(fragment) => {
                let first = self.datagrams.get(&datagram_of(&fragment));
                let offset = fragment.offset.byte_offset().into();
                (fragment.payload.captured, first.map(|first| first.wrapping_add(offset)))
            }
            Innermost::Tcp(segment) => {
                let Ok(tcp) = TcpSlice::from_slice(segment.captured) else {
                    return Ok(&self.buffer[..headers_end]);
                };
                keep_tcp_options(&mut copy, &tcp);
                // The payload of a reset is not a part of the stream.
                let sequence = tcp.sequence_number().wrapping_add(tcp.syn().into());
                (tcp.payload(), (!tcp.rst()).then_some(sequence))
            }
            _ => return Ok(&self.buffer[..headers_end]),
        };

        let range = copy.range_of(payload);
        // The trailer of the link may be a checksum.
        copy.clean[range.end..].fill(0);
        let (Some(flow), Some(sequence)) = (flow, sequence) else {
            return Ok(&self.buffer);
        };
        for fragment in &first_fragments {
            let headers_length = range.start - copy.range_of(fragment.payload.captured).start;
            self.datagrams
                .insert(datagram_of(fragment), sequence.wrapping_sub(headers_length as u32));
        }
        let mut payload = copy.part(range);
        signatures::keep(&mut payload, &mut self.pseudonyms);
        self.spool.read(flow, sequence, payload.clean)?;
        Ok(&self.buffer)
    }
}

const fn datagram_of(fragment: &IpFragment) -> DatagramId {
    (fragment.payload.source, fragment.payload.destination, fragment.id)
}

/// Cleans the headers of all `layers`, which are listed from the outside in, and the harmless start of DNS and ICMP. Returns the
/// offset after them.
fn clean_headers(copy: &mut CleanCopy, layers: &[Layer], innermost: Innermost, pseudonyms: &mut Pseudonyms) -> usize {
    let (rest, harmless_length) = match (innermost, layers[layers.len() - 1]) {
        (Innermost::Tcp(segment), _) => (segment.captured, TcpHeader::MIN_LEN),
        (Innermost::Fragment(IpFragment { payload, .. }) | Innermost::Dns(payload), _) => (payload.captured, 0),
        (Innermost::Icmp(message), _) => (
            message.captured,
            headers::icmp_length(message.captured, message.source.is_ipv6()),
        ),
        (_, Layer::IpPayload(payload)) if payload.protocol == IpNumber::UDP => (payload.captured, UdpHeader::LEN),
        (_, last) => (last.bytes(), 0),
    };
    let headers_end = copy.range_of(rest).start + harmless_length.min(rest.len());

    let mut end = headers_end;
    for layer in layers.iter().rev() {
        let start = copy.range_of(layer.bytes()).start;
        headers::clean(*layer, &mut copy.part(start..end), pseudonyms);
        end = start;
    }
    match innermost {
        Innermost::Dns(_) => {
            headers_end + dns::clean_lookup(&mut copy.part(copy.range_of(rest)), pseudonyms).min(rest.len())
        }
        _ => headers_end,
    }
}

/// Keeps the TCP options up to the first one that is not about sizes, SACK or timestamps. Others have keys and signatures.
fn keep_tcp_options(copy: &mut CleanCopy, tcp: &TcpSlice) {
    let mut options = copy.part(copy.range_of(tcp.options()));
    options.clean.fill(0);
    let mut known = tcp.options_iterator();
    while let Some(Ok(_)) = known.next() {
        options.keep(0..options.source.len() - known.rest().len());
    }
}
