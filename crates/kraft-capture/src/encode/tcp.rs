//! Writes messages into a pcap file, as TCP connections in which nothing goes wrong.

use std::io::{self, Write};
use std::net::IpAddr;
use std::time::Duration;

use etherparse::{PacketBuilder, TcpHeader, TcpOptionElement};
use hashlink::LinkedHashMap;
use kraft_protocol::util::Direction;
use pcap_file::Endianness;
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapTsResolution, PcapWriter};

use super::conversations::{Endpoints, Route};

/// The largest payload. Each segment is acknowledged at once, and is much smaller than the window, which is then never full.
const SEGMENT_SIZE: u16 = 16_384;
const WINDOW: u16 = u16::MAX;
const HOP_LIMIT: u8 = 64;

/// The indexes of the two ends of a connection.
const CLIENT: usize = 0;
const SERVER: usize = 1;

#[derive(Clone, Copy)]
struct Connection {
    endpoints: Endpoints,
    /// The next sequence number of each end; `None` before its SYN.
    next: [Option<u32>; 2],
}

/// What a segment has, besides an acknowledgment.
#[derive(Clone, Copy)]
enum Segment<'a> {
    Syn,
    Data(&'a [u8]),
    Ack,
    Fin,
}

/// Writes the packets of all connections.
pub(super) struct TcpWriter<W: Write> {
    packets: PacketWriter<W>,
    /// In the order in which they were opened.
    connections: LinkedHashMap<Endpoints, Connection>,
}

impl<W: Write> TcpWriter<W> {
    pub(super) fn new(out: W) -> io::Result<TcpWriter<W>> {
        let header = PcapHeader {
            snaplen: 1 << 18,
            endianness: Endianness::Little,
            ts_resolution: PcapTsResolution::NanoSecond,
            ..PcapHeader::default()
        };
        Ok(TcpWriter {
            packets: PacketWriter {
                file: PcapWriter::with_header(out, header).map_err(io::Error::other)?,
                time: Duration::ZERO,
                packet: Vec::new(),
            },
            connections: LinkedHashMap::new(),
        })
    }

    /// Writes a message, after a handshake if its connection is new.
    pub(super) fn send(&mut self, route: &Route, message: &[u8]) -> io::Result<()> {
        let packets = &mut self.packets;
        packets.time = route.time;
        let connection = self.connections.entry(route.endpoints).or_insert(Connection {
            endpoints: route.endpoints,
            next: [None; 2],
        });
        if connection.next[CLIENT].is_none() {
            packets.write(connection, CLIENT, Segment::Syn)?;
            packets.write(connection, SERVER, Segment::Syn)?;
            packets.write(connection, CLIENT, Segment::Ack)?;
        }
        let sender = if route.direction == Direction::Request {
            CLIENT
        } else {
            SERVER
        };
        for payload in message.chunks(SEGMENT_SIZE.into()) {
            packets.write(connection, sender, Segment::Data(payload))?;
            packets.write(connection, 1 - sender, Segment::Ack)?;
        }
        Ok(())
    }

    /// Lets each client close its connection.
    pub(super) fn finish(mut self) -> io::Result<W> {
        for connection in self.connections.values_mut() {
            self.packets.write(connection, CLIENT, Segment::Fin)?;
            self.packets.write(connection, SERVER, Segment::Fin)?;
            self.packets.write(connection, CLIENT, Segment::Ack)?;
        }
        Ok(self.packets.file.into_inner())
    }
}

struct PacketWriter<W: Write> {
    file: PcapWriter<W>,
    /// The time of the next packets, since 1970.
    time: Duration,
    packet: Vec<u8>,
}

impl<W: Write> PacketWriter<W> {
    fn write(&mut self, connection: &mut Connection, sender: usize, segment: Segment) -> io::Result<()> {
        let receiver = 1 - sender;
        let [source, destination] = [sender, receiver].map(|end| connection.endpoints[end]);
        let sequence = connection.next[sender].unwrap_or_else(|| first_sequence_number(connection.endpoints, sender));
        let mut header = TcpHeader::new(source.port(), destination.port(), sequence, WINDOW);
        header.ack = connection.next[receiver].is_some();
        header.acknowledgment_number = connection.next[receiver].unwrap_or(0);
        let mut payload = &[][..];
        match segment {
            Segment::Syn => {
                let options = [
                    TcpOptionElement::MaximumSegmentSize(SEGMENT_SIZE),
                    TcpOptionElement::SelectiveAcknowledgementPermitted,
                    TcpOptionElement::Noop,
                    TcpOptionElement::Noop,
                ];
                header.syn = true;
                header.set_options(&options).map_err(io::Error::other)?;
            }
            Segment::Data(data) => {
                header.psh = true;
                payload = data;
            }
            Segment::Ack => {}
            Segment::Fin => header.fin = true,
        }
        let length = payload.len() as u32 + u32::from(header.syn || header.fin);
        connection.next[sender] = Some(sequence.wrapping_add(length));

        let mac_of = |end: usize| [2, 0, 0, 0, 0, 1 + end as u8];
        let link = PacketBuilder::ethernet2(mac_of(sender), mac_of(receiver));
        let network = match (source.ip(), destination.ip()) {
            (IpAddr::V4(source), IpAddr::V4(destination)) => {
                link.ipv4(source.octets(), destination.octets(), HOP_LIMIT)
            }
            (IpAddr::V6(source), IpAddr::V6(destination)) => {
                link.ipv6(source.octets(), destination.octets(), HOP_LIMIT)
            }
            _ => return Err(io::Error::other("a connection cannot have both IPv4 and IPv6")),
        };
        self.packet.clear();
        network
            .tcp_header(header)
            .write(&mut self.packet, payload)
            .map_err(io::Error::other)?;
        let packet =
            PcapPacket::new(self.time, self.packet.len() as u32, &self.packet[..]).map_err(io::Error::other)?;
        self.file.write_packet(&packet).map_err(io::Error::other)?;
        Ok(())
    }
}

/// The same in each run. Connections with equal numbers would pass for the two sides of a NAT.
fn first_sequence_number(endpoints: Endpoints, end: usize) -> u32 {
    kraft_protocol::decode::crc::castagnoli(format!("{} {}", endpoints[end], endpoints[1 - end]).as_bytes())
}
