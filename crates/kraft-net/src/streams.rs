//! All TCP connections of a capture, whatever their protocol, and the segments that were captured more than once.
//!
//! A *duplicate* has the same addresses and the same header as an earlier segment: the packet has passed two interfaces,
//! or is in the files of two machines. It changes nothing.
//!
//! Behind a NAT, a packet keeps its header but gets other addresses, so a whole connection appears twice. Each of the two
//! *legs* is tracked on its own, and one of them is marked as the copy. The leg on the client's side counts, because it
//! has the addresses that the client uses.
//!
//! A service mesh sends connections to a *sidecar* with iptables REDIRECT. In the pod, the client's packets are then captured
//! on their way to localhost, and the responses with the server's original address. These two *halves* are one stream.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use foldhash::HashMap;
use kraft_protocol::util::{ConnectionId, Direction, FrameRef, NumberedList, TimeDelta, Timestamp};

use super::gaps::StreamGaps;
use super::half_stream::PayloadKind;
use super::icmp::QuotedSegment;
use super::ports::Ports;
use super::recent::{Fingerprint, RecentPacket, RecentPackets};
use super::route::Route;
use super::side::{BySide, Side};
use super::tcp::{TcpEvent, TcpFrame, TcpHeader, WindowScale};
use super::tcp_tracker::{SeqAnalysis, TcpTracker};
use super::tls::DecryptionOutcome;

/// If a retransmission would have the same header, a repeated segment is only a duplicate within this time.
const DUPLICATE_WINDOW: TimeDelta = TimeDelta::from_millis(3);
/// Like `DUPLICATE_WINDOW`, for a SYN. TCP waits much longer before it retransmits a SYN (RFC 6298).
const DUPLICATE_SYN_WINDOW: TimeDelta = TimeDelta::from_millis(100);
/// If a packet has not appeared on the other side of a NAT after this time, the capture of that side has ended.
const NAT_WINDOW: TimeDelta = TimeDelta::from_secs(1);
/// A host forwards a packet from one interface to the next within this time.
const FORWARDING_TIME: TimeDelta = TimeDelta(100_000);
/// Real hosts choose their initial sequence numbers (RFC 6528) and timestamps at random, so equal numbers prove that two
/// connections are one. Programs that generate captures start all connections with the same numbers, below this one.
const MIN_RANDOM_NUMBER: u32 = 1 << 24;

/// The addresses of a connection, indexed by [`Side`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StreamKey {
    /// IPv4 addresses are mapped to IPv6.
    hosts: (u128, u128),
    ports: (u16, u16),
}

impl StreamKey {
    /// The key of a segment's connection, and its sender. Side A has the lower port, or else the lower address.
    pub fn of(header: &TcpHeader) -> (StreamKey, Side) {
        let source = (header.source.port(), to_ipv6_bits(header.source.ip()));
        let destination = (header.destination.port(), to_ipv6_bits(header.destination.ip()));
        let sender = if source > destination { Side::B } else { Side::A };
        let (port_a, host_a) = source.min(destination);
        let (port_b, host_b) = source.max(destination);
        let key = StreamKey {
            hosts: (host_a, host_b),
            ports: (port_a, port_b),
        };
        (key, sender)
    }
}

fn to_ipv6_bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// The role of a stream in a connection that was captured on both sides of a NAT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NatLeg {
    /// No other leg is known.
    Only,
    /// The stream counts. `server` is the server's address on the other leg.
    Original { server: SocketAddr },
    /// The stream is a copy of the one with this index.
    Copy { original: u32, lead: Option<Lead> },
}

/// Data from the client that the copy of a connection has had, and that the original may still lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Lead {
    /// The sequence number after the data.
    end: u32,
    /// When the data was captured on the copy.
    since: Timestamp,
}

/// One TCP connection between two addresses.
#[derive(Debug)]
pub struct TcpStream {
    /// The sequence numbers and flags.
    pub tcp: TcpTracker,
    /// The connection in the analysis. `None` until the payload is dissected.
    pub connection: Option<ConnectionId>,
    /// Whether the survey knows what the connection carries, and needs no further segments.
    pub is_surveyed: bool,
    /// Whether the bytes of the stream are only counted, without full TCP tracking: it carries another protocol, or it
    /// is not dissected and the analysis is off.
    pub is_skipped: bool,
    /// The result of decryption in the offline reader. `None` without TLS or without any secrets, and in the plugin.
    pub decryption: Option<DecryptionOutcome>,
    /// The number of bytes that were decrypted from TLS, but passed over in the search for a request, indexed by sender.
    pub skipped_plaintext: BySide<u32>,
    /// The last frame that was no duplicate.
    pub last_frame: FrameRef,
    /// The address of each side.
    pub addresses: BySide<SocketAddr>,
    /// The local proxy to which the client's packets are redirected. `addresses` has their original destination.
    pub sidecar: Option<SocketAddr>,
    /// Whether the first segment or the handshake had numbers that look random.
    has_random_numbers: bool,
    /// Whether the stream has taken over from another leg that has ended. The messages in between count on neither.
    has_taken_over: bool,
    leg: NatLeg,
}

impl TcpStream {
    /// Whether either side has [skipped plaintext](TcpStream::skipped_plaintext).
    pub fn has_skipped_plaintext(&self) -> bool {
        self.skipped_plaintext != BySide::both(0)
    }

    fn new(header: &TcpHeader, sender: Side, frame: FrameRef) -> TcpStream {
        TcpStream {
            tcp: TcpTracker::default(),
            connection: None,
            is_surveyed: false,
            is_skipped: false,
            decryption: None,
            skipped_plaintext: BySide::both(0),
            sidecar: None,
            last_frame: frame,
            addresses: match sender {
                Side::A => BySide([header.source, header.destination]),
                Side::B => BySide([header.destination, header.source]),
            },
            has_random_numbers: has_random_number(header),
            has_taken_over: false,
            leg: NatLeg::Only,
        }
    }

    /// The parts of the connection that the analysis lacks so far.
    pub fn gaps(&self) -> StreamGaps {
        let mut gaps = self.tcp.gaps();
        gaps.missing_places = gaps.missing_places.saturating_add(self.has_taken_over.into());
        gaps
    }

    /// Whether the stream is the copy of another one, from the other side of a NAT.
    pub const fn is_copy(&self) -> bool {
        matches!(self.leg, NatLeg::Copy { .. })
    }

    /// The server's address behind a NAT, if the connection was also captured there.
    pub const fn translated_server(&self) -> Option<SocketAddr> {
        match self.leg {
            NatLeg::Original { server } => Some(server),
            NatLeg::Only | NatLeg::Copy { .. } => None,
        }
    }

    /// The addresses of a segment from `sender`.
    pub fn route(&self, sender: Side) -> Route {
        let ports = self.addresses.map(|address| address.port());
        Route {
            hosts: Some(self.addresses.map(|address| address.ip())),
            ports,
            sender,
            server_port: self.tcp.client.map(|client| ports[client.other()]),
        }
    }

    /// Describes a segment from `sender` that was captured at `now`, and at the time `first` on this stream.
    fn duplicate_of(&self, header: &TcpHeader, sender: Side, first: Timestamp, now: Timestamp) -> Duplicate {
        let half = &self.tcp.halves[sender];
        Duplicate {
            delay: (now - first).abs(),
            is_after_its_ack: header.length > 1 && half.was_acknowledged_before(header.payload_range().end, now),
        }
    }

    /// The side that is most likely the client. Without any other hint, that is the side with the higher port.
    fn likely_client(&self, ports: &Ports) -> Side {
        self.route(Side::A).client(ports).unwrap_or(Side::B)
    }

    /// The scale of the windows that a side advertises.
    pub fn window_scale(&self, side: Side) -> WindowScale {
        self.tcp.window_scale(side)
    }

    /// Whether the client's first data was a PROXY protocol header.
    pub const fn has_proxy_header(&self) -> bool {
        self.tcp.has_proxy_header
    }

    /// Whether the headers come from a real TCP stack, and not from a program that generates captures.
    pub fn has_real_headers(&self) -> bool {
        self.has_random_numbers && self.tcp.has_timestamps_or_ids()
    }

    /// The state of the connection after a segment.
    pub fn to_frame(&self, segment: &TrackedSegment) -> TcpFrame {
        let halves = self.tcp.halves.each_ref();
        TcpFrame {
            event: segment.analysis.event,
            completeness: self.tcp.completeness,
            syns: self.tcp.syns,
            frame_ref: segment.frame,
            sender: segment.sender,
            client: self.tcp.client,
            addresses: self.addresses,
            translated_server: self.translated_server(),
            sidecar: self.sidecar,
            is_tls: self.tcp.is_tls,
            has_proxy_header: self.tcp.has_proxy_header,
            sent: halves.map(|half| half.bytes_sent()),
            unacknowledged: halves.map(|half| half.bytes_unacknowledged()),
            lost_segment_size: halves.map(|half| half.lost_segment_size()),
            follows_gap: segment.analysis.follows_gap(),
            gaps: self.gaps(),
        }
    }
}

/// A segment that was captured before.
#[derive(Clone, Copy, Debug)]
pub struct Duplicate {
    /// The time since the first copy.
    pub(crate) delay: TimeDelta,
    /// Whether the duplicate is later than the acknowledgment of its payload. With one clock, that is impossible.
    pub(crate) is_after_its_ack: bool,
}

/// A segment, and its place in its connection.
#[derive(Clone, Copy, Debug)]
pub struct TrackedSegment {
    /// The index of the connection. Connections are numbered in the order of their first frames.
    pub stream: u32,
    /// The side that has sent the segment.
    pub sender: Side,
    /// The frame with the segment.
    pub frame: FrameRef,
    /// The previous frame of the connection.
    pub previous_frame: FrameRef,
    /// `None` unless the same packet was captured before, with the same addresses.
    pub duplicate: Option<Duplicate>,
    /// `None` unless the segment is on the copy of a connection, and was captured on the other side of the NAT before.
    pub translated_duplicate: Option<Duplicate>,
    /// How the segment relates to earlier segments. Empty for a duplicate.
    pub analysis: SeqAnalysis,
    /// The connection of the other NAT leg, if that leg has become the copy with this segment.
    pub demoted: Option<ConnectionId>,
    /// Whether the segment was only counted, because its connection [is skipped](TcpStream::is_skipped).
    pub is_skipped: bool,
}

impl TrackedSegment {
    /// Whether all bytes of the payload were captured before on the same connection, or belong to an earlier one.
    pub fn is_repeated(&self) -> bool {
        self.duplicate.is_some() || self.analysis.is_stale || self.analysis.payload.kind == PayloadKind::Repeated
    }
}

/// The stream to which a [`StreamKey`] leads.
#[derive(Clone, Copy, Debug)]
struct StreamEntry {
    index: u32,
    /// Whether side A of the key is side B of the stream. The halves of a redirected connection have different ports.
    is_reversed: bool,
}

/// The TCP connections of a capture.
#[derive(Debug, Default)]
pub struct TcpStreams {
    streams: NumberedList<TcpStream>,
    /// The newest connection between each pair of addresses.
    indexes: HashMap<StreamKey, StreamEntry>,
    /// The index of the newest stream that may be one half of a redirected connection, by its client and its direction.
    halves: HashMap<(SocketAddr, Direction), u32>,
    recent: RecentPackets,
}

impl TcpStreams {
    /// The connection with this index. Returns `None` if it was evicted.
    pub fn get(&self, index: u32) -> Option<&TcpStream> {
        self.streams.get(index)
    }

    /// The newest connection between these addresses, if there is one.
    pub fn find(&self, key: StreamKey) -> Option<&TcpStream> {
        self.get(self.indexes.get(&key)?.index)
    }

    /// The index of the newest connection with the addresses of a segment, and the side that has sent it.
    #[inline]
    fn locate(&self, header: &TcpHeader) -> Option<(u32, Side)> {
        let (key, sender) = StreamKey::of(header);
        let entry = self.indexes.get(&key)?;
        Some((entry.index, if entry.is_reversed { sender.other() } else { sender }))
    }

    /// The header of the SYN that an ICMP error quotes. Returns `None` if it quotes another segment, or comes too late.
    pub fn undelivered_syn(&self, quoted: &QuotedSegment) -> Option<TcpHeader> {
        let header = quoted.header;
        let known = self
            .locate(&header)
            .and_then(|(index, sender)| Some((self.get(index)?, sender)));
        let is_pending = match known {
            Some((stream, sender)) if !stream.tcp.is_reopened_by(&header, sender) => stream.tcp.is_connecting(),
            // If ARP fails, the SYN itself is never sent.
            _ => quoted.has_syn_flag,
        };
        is_pending.then_some(header)
    }

    /// All connections that were not evicted, with their indexes.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &TcpStream)> {
        self.streams.iter()
    }

    /// The connection of the current segment.
    pub fn stream_mut(&mut self, index: u32) -> &mut TcpStream {
        self.streams
            .get_mut(index)
            .expect("a stream is not evicted during one of its segments")
    }

    /// Whether a segment acknowledges more than was captured of its receiver so far, which may be nothing.
    pub fn acks_unseen(&self, header: &TcpHeader) -> bool {
        let Some(ack) = header.ack else { return false };
        let Some((index, sender)) = self.locate(header) else {
            return true;
        };
        self.get(index)
            .is_none_or(|stream| stream.tcp.halves[sender.other()].is_beyond_capture(ack))
    }

    /// Processes the next segment of the capture.
    pub fn on_segment(&mut self, header: &TcpHeader, frame: FrameRef, ports: &Ports) -> TrackedSegment {
        let (index, sender) = self.find_or_add(header, frame);
        let stream = self.stream_mut(index);
        let mut segment = TrackedSegment {
            stream: index,
            sender,
            frame,
            previous_frame: stream.last_frame,
            duplicate: None,
            translated_duplicate: None,
            analysis: SeqAnalysis::default(),
            demoted: None,
            is_skipped: false,
        };
        // The copy of a connection may have to take over from its original.
        if stream.is_skipped
            && !stream.is_copy()
            && let Some(analysis) = stream.tcp.skip(header, sender, frame.time)
        {
            stream.last_frame = frame;
            segment.analysis = analysis;
            segment.is_skipped = true;
            return segment;
        }
        self.track(header, &mut segment, ports);
        segment
    }

    /// Compares a segment with the earlier ones of its own connection, and of the other leg of a NAT.
    fn track(&mut self, header: &TcpHeader, segment: &mut TrackedSegment, ports: &Ports) {
        let TrackedSegment {
            stream: index,
            sender,
            frame,
            ..
        } = *segment;

        // Each leg of a NAT may have duplicates of its own, so the second leg is stored under another fingerprint.
        let fingerprint = fingerprint_of(header);
        let of_second_leg = fingerprint.with(index.into());
        let (on_same_stream, on_other_stream) = match self.recent.get(fingerprint) {
            Some(earlier) if earlier.stream != index => (self.recent.get(of_second_leg), Some(earlier)),
            earlier => (earlier, None),
        };
        segment.duplicate = on_same_stream.and_then(|earlier| self.as_duplicate(header, segment, earlier));
        if segment.duplicate.is_some() {
            return;
        }

        let stream = self.stream_mut(index);
        stream.last_frame = frame;
        stream.has_random_numbers |= header.is_syn && has_random_number(header);
        let is_dissected = stream.connection.is_some();
        segment.analysis = stream.tcp.on_segment(header, sender, frame.time, is_dissected);
        if segment.analysis.event == Some(TcpEvent::Closed) {
            stream.tcp.shrink();
        }

        let mut is_second_leg = false;
        if let Some(earlier) = on_other_stream {
            self.link_legs(header, segment, earlier, ports);
            is_second_leg = self.stream_mut(index).leg != NatLeg::Only;
            segment.translated_duplicate = self.as_translated_duplicate(header, segment, earlier, ports);
        }
        self.recent.insert(RecentPacket {
            fingerprint: if is_second_leg { of_second_leg } else { fingerprint },
            time: frame.time,
            stream: index,
        });
        self.promote_if_needed(header, segment, ports);
    }

    /// The index of the connection of a segment, which is added if it is new, and the side that has sent the segment.
    fn find_or_add(&mut self, header: &TcpHeader, frame: FrameRef) -> (u32, Side) {
        let known = self.locate(header);
        // If a port is used again, the addresses of the response to a redirected SYN still lead to the previous connection.
        if let (Some(known), false) = (known, header.is_syn || header.is_rst) {
            return known;
        }
        let known = known.filter(|(index, sender)| !self.stream_mut(*index).tcp.is_reopened_by(header, *sender));

        let (key, side_in_key) = StreamKey::of(header);
        let (index, sender) = self.join_halves(header).or(known).unwrap_or_else(|| {
            let index = self.streams.push(TcpStream::new(header, side_in_key, frame));
            if is_redirected(header) {
                self.halves.insert((header.source, Direction::Request), index);
            } else if header.ack.is_some() {
                self.halves.insert((header.destination, Direction::Response), index);
            }
            (index, side_in_key)
        });
        let is_reversed = sender != side_in_key;
        self.indexes.insert(key, StreamEntry { index, is_reversed });
        (index, sender)
    }

    /// Adds the first segment of one half of a redirected connection to the stream of the other half. Returns that stream and
    /// the sender, or `None` if there is no such stream.
    fn join_halves(&mut self, header: &TcpHeader) -> Option<(u32, Side)> {
        let is_from_client = is_redirected(header);
        let (client, server, other_half) = if is_from_client {
            (header.source, header.destination, Direction::Response)
        } else {
            (header.destination, header.source, Direction::Request)
        };
        let index = *self.halves.get(&(client, other_half))?;
        let stream = self.streams.get_mut(index)?;
        let client_side = if stream.addresses[Side::A] == client {
            Side::A
        } else {
            Side::B
        };
        let sender = if is_from_client {
            client_side
        } else {
            client_side.other()
        };
        let known_server = &mut stream.addresses[client_side.other()];
        if *known_server == server || !stream.tcp.is_first_reply(header, sender) {
            return None;
        }

        // A refusal keeps the address of the sidecar, because it is the sidecar that is not running.
        if is_from_client {
            stream.sidecar = Some(server);
        } else if !header.is_rst {
            stream.sidecar = Some(std::mem::replace(known_server, server));
        }
        Some((index, sender))
    }

    /// Compares a segment with an earlier one of its connection that had the same header. Returns `None` if the segment
    /// may be a retransmission.
    fn as_duplicate(&self, header: &TcpHeader, segment: &TrackedSegment, earlier: RecentPacket) -> Option<Duplicate> {
        let stream = self.get(segment.stream)?;
        let duplicate = stream.duplicate_of(header, segment.sender, earlier.time, segment.frame.time);
        let window = if header.is_syn {
            DUPLICATE_SYN_WINDOW
        } else {
            DUPLICATE_WINDOW
        };
        if duplicate.delay > window && !stream.tcp.is_header_unique(header, segment.sender) {
            return None;
        }
        Some(duplicate)
    }

    /// Compares a segment with an `earlier` one on another connection that had the same header. Returns `None` unless
    /// the segment's connection is a copy, and both are legs of the same one.
    fn as_translated_duplicate(
        &mut self,
        header: &TcpHeader,
        segment: &TrackedSegment,
        earlier: RecentPacket,
        ports: &Ports,
    ) -> Option<Duplicate> {
        // Without random sequence numbers, unrelated connections have the same headers.
        if self.original_of(earlier.stream) != self.original_of(segment.stream) {
            return None;
        }
        let copy = self.get(segment.stream).filter(|stream| stream.is_copy())?;
        let other = self.get(earlier.stream)?;
        let sender = if copy.likely_client(ports) == other.likely_client(ports) {
            segment.sender
        } else {
            segment.sender.other()
        };
        Some(other.duplicate_of(header, sender, earlier.time, segment.frame.time))
    }

    /// The index of the stream that counts for the stream `index`. With two translations, a capture has three legs.
    fn original_of(&mut self, index: u32) -> u32 {
        let mut root = index;
        while let Some(NatLeg::Copy { original, .. }) = self.get(root).map(|stream| stream.leg) {
            root = original;
        }
        // The shortcut keeps the next search short.
        if let Some(NatLeg::Copy { original, .. }) = self.streams.get_mut(index).map(|stream| &mut stream.leg) {
            *original = root;
        }
        root
    }

    /// Makes two connections the legs of a NAT, if a segment of one has the same header as an `earlier` one of the other.
    fn link_legs(&mut self, header: &TcpHeader, segment: &mut TrackedSegment, earlier: RecentPacket, ports: &Ports) {
        let other_index = self.original_of(earlier.stream);
        let (Some(this), Some(other)) = (self.get(segment.stream), self.get(other_index)) else {
            return;
        };
        let client = this.likely_client(ports);
        let other_client = other.likely_client(ports);
        let ends = [client, client.other()].map(|side| this.addresses[side]);
        let other_ends = [other_client, other_client.other()].map(|side| other.addresses[side]);
        let is_distinctive = this.has_random_numbers && (header.tsval.is_some() || header.ip_id != 0);
        // If any other connection might have these numbers, the packet must look as if it had just been forwarded.
        let is_first_segment = segment.previous_frame.frame == segment.frame.frame;
        let delay = (segment.frame.time - earlier.time).abs();
        let follows_directly = other.last_frame.time == earlier.time && delay <= FORWARDING_TIME;
        let looks_forwarded = is_first_segment && follows_directly && differs_in_one_address(ends, other_ends);
        let is_proven = is_distinctive || looks_forwarded;
        if this.leg != NatLeg::Only || !is_proven || differs_only_in_client_port(ends, other_ends) {
            return;
        }

        // A packet from the client passes the client's leg first, and a packet from the server passes it last.
        if other.tcp.halves[other_client].is_captured() {
            self.make_copy(segment.stream, other_index, ports);
        } else {
            segment.demoted = other.connection;
            self.make_copy(other_index, segment.stream, ports);
        }
    }

    fn make_copy(&mut self, copy: u32, original: u32, ports: &Ports) {
        if copy == original || self.get(original).is_none() {
            return;
        }
        let stream = self.stream_mut(copy);
        let server = stream.addresses[stream.likely_client(ports).other()];
        stream.leg = NatLeg::Copy { original, lead: None };
        self.stream_mut(original).leg = NatLeg::Original { server };
    }

    /// Swaps the roles of the two NAT legs if the original is of no use. Either its capture has ended earlier, which
    /// can happen if the files of two machines were merged, or only the copy has a Kafka port and is dissected.
    fn promote_if_needed(&mut self, header: &TcpHeader, segment: &mut TrackedSegment, ports: &Ports) {
        if !self.stream_mut(segment.stream).is_copy() {
            return;
        }
        let index = self.original_of(segment.stream);
        let Some(copy) = self.get(segment.stream) else { return };
        let NatLeg::Copy { lead, .. } = copy.leg else { return };
        let Some(original) = self.get(index) else {
            self.stream_mut(segment.stream).leg = NatLeg::Only;
            return;
        };
        if header.length == 0 || segment.sender != copy.likely_client(ports) {
            return;
        }

        let now = segment.frame.time;
        let requests = &original.tcp.halves[original.likely_client(ports)];
        let lead = lead.filter(|lead| requests.is_beyond_capture(lead.end));
        let has_ended = lead.is_some_and(|lead| now - lead.since > NAT_WINDOW);
        let is_not_dissected = original.connection.is_none() && copy.connection.is_some();
        if has_ended || is_not_dissected {
            segment.demoted = original.connection;
            self.make_copy(index, segment.stream, ports);
            self.stream_mut(segment.stream).has_taken_over |= has_ended;
            return;
        }

        let end = header.payload_range().end;
        let lead = lead.or(Some(Lead { end, since: now }));
        self.stream_mut(segment.stream).leg = NatLeg::Copy { original: index, lead };
    }

    /// Records that the payload of a segment's connection is dissected from now on.
    pub fn attach(
        &mut self,
        header: &TcpHeader,
        segment: &mut TrackedSegment,
        connection: ConnectionId,
        ports: &Ports,
    ) {
        self.stream_mut(segment.stream).connection = Some(connection);
        self.promote_if_needed(header, segment, ports);
    }

    /// Evicts the connections for which `is_live` is false. If one resumes, it is treated as a new connection.
    pub fn retain(&mut self, is_live: impl Fn(u32) -> bool) {
        self.indexes.retain(|_, entry| is_live(entry.index));
        self.halves.retain(|_, index| is_live(*index));
        self.streams.retain(|index, stream| {
            stream.tcp.shrink();
            is_live(index)
        });
    }
}

/// Whether the sequence number, the acknowledgment number or the timestamp of a segment looks random.
fn has_random_number(header: &TcpHeader) -> bool {
    let numbers = [Some(header.seq), header.ack, header.tsval];
    numbers.into_iter().flatten().any(|number| number >= MIN_RANDOM_NUMBER)
}

/// Whether a segment goes to localhost from another address, as it does after REDIRECT.
fn is_redirected(header: &TcpHeader) -> bool {
    let receiver = header.destination.ip();
    (receiver == Ipv4Addr::LOCALHOST || receiver == Ipv6Addr::LOCALHOST) && !header.source.ip().is_loopback()
}

/// Whether two connections, each given as its client and its server, have the same ports and one host in common.
fn differs_in_one_address([client, server]: [SocketAddr; 2], [other_client, other_server]: [SocketAddr; 2]) -> bool {
    let has_same_ports = client.port() == other_client.port() && server.port() == other_server.port();
    has_same_ports && (client == other_client || server == other_server)
}

/// Whether two connections go from one host to the same server. Such connections cannot be the two legs of a NAT.
fn differs_only_in_client_port(
    [client, server]: [SocketAddr; 2],
    [other_client, other_server]: [SocketAddr; 2],
) -> bool {
    client.ip() == other_client.ip() && server == other_server
}

/// The fields of a header that no router, bridge or NAT changes.
fn fingerprint_of(header: &TcpHeader) -> Fingerprint {
    let pair = |high: u32, low: u32| (u64::from(high) << 32) | u64::from(low);
    let is_rejected = header.is_rst || header.icmp_error.is_some();
    let flags = [header.is_syn, header.is_fin, is_rejected, header.ack.is_some()].map(u8::from);
    let id_and_window = (u32::from(header.ip_id) << 16) | u32::from(header.window);
    Fingerprint::default()
        .with(pair(header.seq, header.ack.unwrap_or(0)))
        .with(pair(header.length, header.tsval.unwrap_or(0)))
        .with(pair(u32::from_be_bytes(flags), id_and_window))
}
