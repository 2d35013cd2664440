//! Writes captures: new connections with given data, and copies of captures with other TCP ports.

use std::time::Duration;

use etherparse::{EtherType, LaxSlicedPacket, PacketBuilder, TcpSlice, TransportSlice};
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapParser, PcapWriter};
use pcap_file::pcapng::blocks::SECTION_HEADER_BLOCK;
use pcap_file::pcapng::{Block, PcapNgParser};
use pcap_file::{DataLink, Endianness};

/// The length of the pcap file header in bytes.
const PCAP_HEADER: usize = 24;

/// The last bytes of the addresses of the client and the server.
const DEFAULT_HOSTS: [u8; 2] = [1, 2];

/// One of the two ends of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The end that opens the connection.
    Client = 0,
    /// The end that listens.
    Server = 1,
}

/// The TCP flag of a segment, other than ACK.
#[derive(Clone, Copy, PartialEq)]
enum Flag {
    None,
    Syn,
    Fin,
    Rst,
    /// No flag, but another receive window than the default.
    WindowUpdate(u16),
}

/// Builds a pcap file in memory. Consecutive frames are 1 ms apart.
pub struct CaptureWriter {
    file: PcapWriter<Vec<u8>>,
    frames: u32,
    time: Duration,
    /// Whether [`CaptureWriter::take`] has already returned the file header.
    is_header_taken: bool,
}

/// A TCP connection in a [`CaptureWriter`].
pub struct Connection {
    /// The last byte of each address, indexed by [`End`].
    hosts: [u8; 2],
    /// The ports, indexed by [`End`].
    ports: [u16; 2],
    /// The next sequence number of each end, indexed by [`End`].
    next_seq: [u32; 2],
}

impl Default for CaptureWriter {
    fn default() -> CaptureWriter {
        CaptureWriter::new()
    }
}

impl CaptureWriter {
    /// An empty capture in the same format as the bundled ones.
    pub fn new() -> CaptureWriter {
        let header = PcapHeader {
            snaplen: 1 << 18,
            endianness: Endianness::Little,
            ..PcapHeader::default()
        };
        let file = PcapWriter::with_header(Vec::new(), header).expect("writing to a Vec should not fail");
        CaptureWriter {
            file,
            frames: 0,
            time: Duration::from_secs(1_700_000_000),
            is_header_taken: false,
        }
    }

    /// Opens a connection with a three-way handshake.
    pub fn open(&mut self, client: u16, server: u16) -> Connection {
        self.open_between(DEFAULT_HOSTS, client, server)
    }

    /// Like [`CaptureWriter::open`], between the hosts whose addresses end with these bytes.
    pub fn open_between(&mut self, hosts: [u8; 2], client: u16, server: u16) -> Connection {
        let mut connection = Connection::midstream(client, server);
        connection.hosts = hosts;
        connection.next_seq = [0, 0];
        self.write_packet(&connection, End::Client, 0, &[], Flag::Syn);
        self.write_packet(&connection, End::Server, 0, &[], Flag::Syn);
        connection.next_seq = [1, 1];
        self.write_packet(&connection, End::Client, 1, &[], Flag::None);
        connection
    }

    /// Sends a segment and returns its frame number.
    pub fn send(&mut self, connection: &mut Connection, from: End, bytes: &[u8]) -> u32 {
        let sequence = connection.next_seq[from as usize];
        connection.lose(from, bytes.len());
        self.write_packet(connection, from, sequence, bytes, Flag::None)
    }

    /// Sends a segment that starts `back` bytes before the next sequence number, and returns its frame number. The
    /// segment may also contain new bytes.
    pub fn retransmit(&mut self, connection: &mut Connection, from: End, back: u32, bytes: &[u8]) -> u32 {
        let next = &mut connection.next_seq[from as usize];
        let sequence = next.wrapping_sub(back);
        *next = sequence.wrapping_add(bytes.len() as u32);
        self.write_packet(connection, from, sequence, bytes, Flag::None)
    }

    /// Sends a FIN and returns its frame number.
    pub fn close(&mut self, connection: &Connection, from: End) -> u32 {
        self.write_packet(connection, from, connection.next_seq[from as usize], &[], Flag::Fin)
    }

    /// Sends an ACK with this receive window. Later segments have the default window again.
    pub fn advertise_window(&mut self, connection: &Connection, from: End, window: u16) {
        let sequence = connection.next_seq[from as usize];
        self.write_packet(connection, from, sequence, &[], Flag::WindowUpdate(window));
    }

    /// Sends an RST.
    pub fn reset(&mut self, connection: &Connection, from: End) {
        self.write_packet(connection, from, connection.next_seq[from as usize], &[], Flag::Rst);
    }

    /// Sends an RST whose sequence number lies `ahead` of the stream, as a firewall may.
    pub fn stray_reset(&mut self, connection: &Connection, from: End, ahead: u32) {
        let sequence = connection.next_seq[from as usize].wrapping_add(ahead);
        self.write_packet(connection, from, sequence, &[], Flag::Rst);
    }

    /// Writes a refused connection attempt: a SYN, followed by an RST from the server.
    pub fn refuse(&mut self, client: u16, server: u16) {
        self.refuse_between(DEFAULT_HOSTS, client, server);
    }

    /// Like [`CaptureWriter::refuse`], between the hosts whose addresses end with these bytes.
    pub fn refuse_between(&mut self, hosts: [u8; 2], client: u16, server: u16) {
        let connection = self.syn_between(hosts, client, server);
        self.write_packet(&connection, End::Server, 0, &[], Flag::Rst);
    }

    /// Sends only a SYN. Another one with the same ports is a retransmission.
    pub fn syn_between(&mut self, hosts: [u8; 2], client: u16, server: u16) -> Connection {
        let mut connection = Connection {
            hosts,
            ports: [client, server],
            next_seq: [0, 0],
        };
        self.write_packet(&connection, End::Client, 0, &[], Flag::Syn);
        connection.next_seq[End::Client as usize] = 1;
        connection
    }

    /// Advances the clock.
    pub fn pause(&mut self, time: Duration) {
        self.time += time;
    }

    /// Returns the bytes written since the last call. Only the result of the first call includes the file header.
    pub fn take(&mut self) -> Vec<u8> {
        let bytes = std::mem::replace(&mut self.file, CaptureWriter::new().file).into_inner();
        if self.is_header_taken {
            return bytes[PCAP_HEADER..].to_vec();
        }
        self.is_header_taken = true;
        bytes
    }

    /// Returns the pcap file.
    pub fn finish(self) -> Vec<u8> {
        self.file.into_inner()
    }

    fn write_packet(&mut self, connection: &Connection, from: End, sequence: u32, payload: &[u8], flag: Flag) -> u32 {
        let address = |end: usize| [10, 20, 0, connection.hosts[end]];
        let from = from as usize;
        let to = 1 - from;
        let builder = PacketBuilder::ethernet2([2, 0, 0, 0, 0, from as u8], [2, 0, 0, 0, 0, to as u8]);
        let builder = builder.ipv4(address(from), address(to), 64);
        let window = match flag {
            Flag::WindowUpdate(window) => window,
            _ => 64_000,
        };
        let mut builder = builder.tcp(connection.ports[from], connection.ports[to], sequence, window);
        let syn = flag == Flag::Syn;
        if syn {
            builder = builder.syn();
        }
        if flag == Flag::Fin {
            builder = builder.fin();
        }
        if flag == Flag::Rst {
            builder = builder.rst();
        }
        if !syn || from == End::Server as usize {
            // A SYN takes one sequence number.
            let syn_length = if syn { 1 } else { 0 };
            builder = builder.ack(connection.next_seq[to].wrapping_add(syn_length));
        }
        let mut packet = Vec::new();
        builder
            .write(&mut packet, payload)
            .expect("writing to a Vec should not fail");
        self.frames += 1;
        self.time += Duration::from_millis(1);
        let packet = PcapPacket::new(self.time, packet.len() as u32, packet).expect("the packet should be valid");
        self.file
            .write_packet(&packet)
            .expect("writing to a Vec should not fail");
        self.frames
    }
}

impl Connection {
    /// A connection that began before the capture.
    pub fn midstream(client: u16, server: u16) -> Connection {
        Connection {
            hosts: DEFAULT_HOSTS,
            ports: [client, server],
            next_seq: [5000, 9000],
        }
    }

    /// Skips `count` bytes that were sent but not captured.
    pub fn lose(&mut self, from: End, count: usize) {
        let next = &mut self.next_seq[from as usize];
        *next = next.wrapping_add(count as u32);
    }
}

/// Concatenates pcap files that have the same file header.
pub fn concat_captures(captures: &[Vec<u8>]) -> Vec<u8> {
    let mut joined = Vec::new();
    for capture in captures {
        let (header, packets) = capture.split_at(PCAP_HEADER);
        if joined.is_empty() {
            joined.extend(header);
        }
        assert_eq!(
            joined[..PCAP_HEADER],
            *header,
            "the captures have different file headers"
        );
        joined.extend(packets);
    }
    joined
}

/// Copies a pcap or pcapng capture and applies `map_port` to every TCP port. Everything else is unchanged, including
/// secrets, comments and the checksums, which are never verified.
pub fn with_ports_mapped(capture: &[u8], map_port: impl Fn(u16) -> u16) -> Vec<u8> {
    let mut copy = capture.to_vec();
    for (link, packet) in packets(capture) {
        let Some(tcp) = tcp(link, packet) else { continue };
        let at = tcp.slice().as_ptr().addr() - capture.as_ptr().addr();
        copy[at..at + 2].copy_from_slice(&map_port(tcp.source_port()).to_be_bytes());
        copy[at + 2..at + 4].copy_from_slice(&map_port(tcp.destination_port()).to_be_bytes());
    }
    copy
}

/// Copies a capture and moves a broker to another port, both in the TCP headers and in the messages that advertise it.
pub fn with_broker_on_port(capture: &[u8], old: u16, new: u16) -> Vec<u8> {
    let mut copy = with_ports_mapped(capture, |port| if port == old { new } else { port });
    let [old, new] = [old, new].map(|port| i32::from(port).to_be_bytes());
    for (link, packet) in packets(capture) {
        let Some(tcp) = tcp(link, packet) else { continue };
        for advertised in tcp.payload().windows(4).filter(|bytes| *bytes == old) {
            let at = advertised.as_ptr().addr() - capture.as_ptr().addr();
            copy[at..at + 4].copy_from_slice(&new);
        }
    }
    copy
}

/// The ports that clients try to connect to, in the order of the packets.
pub fn syn_destination_ports(capture: &[u8]) -> impl Iterator<Item = u16> {
    tcp_segments(capture)
        .filter(|tcp| tcp.syn() && !tcp.ack())
        .map(|tcp| tcp.destination_port())
}

/// The TCP segment in each packet that has one.
pub fn tcp_segments(capture: &[u8]) -> impl Iterator<Item = TcpSlice<'_>> {
    packets(capture)
        .into_iter()
        .filter_map(|(link, packet)| tcp(link, packet))
}

/// The packets of a capture, as slices of `capture`.
fn packets(capture: &[u8]) -> Vec<(DataLink, &[u8])> {
    if capture.starts_with(&SECTION_HEADER_BLOCK.to_be_bytes()) {
        pcapng_packets(capture)
    } else {
        pcap_packets(capture)
    }
}

fn pcap_packets(capture: &[u8]) -> Vec<(DataLink, &[u8])> {
    let (mut rest, parser) = PcapParser::new(capture).expect("the capture should be a pcap file");
    let mut packets = Vec::new();
    while !rest.is_empty() {
        let (after, packet) = parser.next_raw_packet(rest).expect("the pcap file should be valid");
        let end = rest.len() - after.len();
        let start = end - packet.data.len();
        packets.push((parser.header().datalink, &rest[start..end]));
        rest = after;
    }
    packets
}

fn pcapng_packets(capture: &[u8]) -> Vec<(DataLink, &[u8])> {
    /// The offset of the packet data in an Enhanced Packet Block.
    const DATA_OFFSET: usize = 28;
    let (mut rest, mut parser) = PcapNgParser::new(capture).expect("the capture should be a pcapng file");
    let mut packets = Vec::new();
    while !rest.is_empty() {
        let (after, block) = parser.next_block(rest).expect("the pcapng file should be valid");
        if let Block::EnhancedPacket(packet) = block {
            let link = parser.interfaces()[packet.interface_id as usize].linktype;
            packets.push((link, &rest[DATA_OFFSET..DATA_OFFSET + packet.data.len()]));
        }
        rest = after;
    }
    packets
}

fn tcp(link: DataLink, packet: &[u8]) -> Option<TcpSlice<'_>> {
    let layers = match link {
        DataLink::ETHERNET => LaxSlicedPacket::from_ethernet(packet).ok()?,
        DataLink::RAW => LaxSlicedPacket::from_ip(packet).ok()?,
        DataLink::NULL => LaxSlicedPacket::from_ip(packet.get(4..)?).ok()?,
        DataLink::LINUX_SLL2 => {
            let protocol = u16::from_be_bytes(*packet.first_chunk()?);
            LaxSlicedPacket::from_ether_type(EtherType(protocol), packet.get(20..)?)
        }
        other => panic!("unsupported link type {other:?}"),
    };
    match layers.transport {
        Some(TransportSlice::Tcp(tcp)) => Some(tcp),
        _ => None,
    }
}
