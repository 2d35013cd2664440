//! The table of all TCP connections in a capture, whatever their protocol, and the eviction that bounds its memory.

use std::cmp::Reverse;
use std::net::{IpAddr, SocketAddr};

use foldhash::{HashMap, HashSet};

use super::dissect::{DissectAs, PduObserver, PduSink, StreamDissector};
use super::link::TcpSegment;
use super::reorder::{OwnedChunk, StreamChunk};
use super::tcp::{SegmentAnalysis, TcpTracker};
use crate::analysis::Analysis;
use crate::bytes::pdu::{ConnectionId, FrameRef};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::net::framing::{ForeignProtocol, detect_foreign_protocol};
use crate::net::recognize::Side;
use crate::net::route::Route;
use crate::net::tcp::{SeqAnalysis, TcpFrame, TcpValues};
use crate::net::tls::starts_with_record;

/// A connection is idle after this time without a segment. Working clients send something every few seconds.
const IDLE_TIMEOUT: TimeDelta = TimeDelta::from_secs(60);

/// The memory in bytes for incomplete messages, not counting the largest one. By default, a Fetch response has up to
/// 55 MB.
const MAX_BUFFERED_BYTES: usize = 48 << 20;

/// The part of [`MAX_BUFFERED_BYTES`] that connections may keep for their next message, which saves allocations.
const MAX_SPARE_BYTES: usize = 16 << 20;

/// How many segments may overtake the first one of a connection: TCP's initial window (RFC 6928).
const MAX_EARLY_SEGMENTS: usize = 10;

/// How much is lost if a connection is evicted. Each class has its own limit, and evicts its longest idle connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EvictionClass {
    /// The connection is in use.
    Active,
    /// The connection is idle, but has a pending request that is a problem if no response ever comes.
    Waiting,
    /// The connection is closed or idle. If it resumes, it is treated like one that started before the capture.
    Inactive,
    /// Nothing was dissected on the connection.
    Foreign,
}

impl EvictionClass {
    const ALL: [EvictionClass; 4] = [
        EvictionClass::Active,
        EvictionClass::Waiting,
        EvictionClass::Inactive,
        EvictionClass::Foreign,
    ];

    /// The maximum number of connections in this class.
    const fn limit(self) -> usize {
        match self {
            EvictionClass::Active => 100_000,
            EvictionClass::Waiting | EvictionClass::Inactive => 10_000,
            EvictionClass::Foreign => 30_000,
        }
    }

    /// Whether the report mentions evictions from this class.
    const fn is_reported(self) -> bool {
        matches!(self, EvictionClass::Active | EvictionClass::Waiting)
    }
}

/// The addresses of a connection, indexed by [`Side`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct StreamKey {
    /// IPv4 addresses are mapped to IPv6.
    hosts: (u128, u128),
    ports: (u16, u16),
    /// The `tcp.stream` of the connection, once a newer connection has reused its addresses.
    replaced: Option<u32>,
}

impl StreamKey {
    /// The key and the route of a segment. Side A is the one with the lower port, or else with the lower address.
    fn with_route(segment: &TcpSegment) -> (StreamKey, Route) {
        let sort_key = |address: SocketAddr| (address.port(), to_ipv6_bits(address.ip()));
        let (sender, [side_a, side_b]) = if sort_key(segment.source) > sort_key(segment.destination) {
            (Side::B, [segment.destination, segment.source])
        } else {
            (Side::A, [segment.source, segment.destination])
        };
        let key = StreamKey {
            hosts: (to_ipv6_bits(side_a.ip()), to_ipv6_bits(side_b.ip())),
            ports: (side_a.port(), side_b.port()),
            replaced: None,
        };
        let route = Route {
            hosts: Some([side_a.ip(), side_b.ip()]),
            ports: [side_a.port(), side_b.port()],
            sender,
            server_port: None,
        };
        (key, route)
    }
}

fn to_ipv6_bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// All TCP connections that have not been evicted.
#[derive(Debug, Default)]
pub(crate) struct StreamTable {
    streams: HashMap<StreamKey, Box<TrackedStream>>,
    /// The `tcp.stream` of the next new connection.
    next_index: u32,
}

impl StreamTable {
    /// Passes a segment to its connection, which is created if it is new.
    pub(crate) fn on_segment(&mut self, segment: &TcpSegment, frame: FrameRef, sink: &mut PduSink<impl PduObserver>) {
        let (key, route) = StreamKey::with_route(segment);
        if segment.tcp.syn() {
            self.retire_if_reopened(key, segment, route.sender);
        }
        let stream = self.streams.entry(key).or_insert_with(|| {
            let index = self.next_index;
            self.next_index += 1;
            Box::new(TrackedStream::new(index, frame))
        });
        stream.on_segment(segment, frame, route, sink);
    }

    /// Moves a connection to another key if a SYN opens a new connection with the same addresses.
    fn retire_if_reopened(&mut self, key: StreamKey, syn: &TcpSegment, sender: Side) {
        let is_reopened = self
            .streams
            .get(&key)
            .is_some_and(|stream| stream.tcp.is_reopened_by(syn, sender));
        if !is_reopened {
            return;
        }
        if let Some(old) = self.streams.remove(&key) {
            self.streams.insert(
                StreamKey {
                    replaced: Some(old.index),
                    ..key
                },
                old,
            );
        }
    }

    /// Dissects all segments that still wait behind holes, starting with the connection that was idle longest.
    pub(crate) fn flush(&mut self, sink: &mut PduSink<impl PduObserver>) {
        for (_, dissector) in self.buffering_dissectors().into_iter().rev() {
            dissector.flush(sink);
        }
    }

    /// Evicts the buffers and connections that exceed the limits, and the state in the analysis that is no longer
    /// needed.
    pub(crate) fn evict_old_state<O: PduObserver>(&mut self, now: Timestamp, sink: &mut PduSink<O>) {
        self.evict_early_segments();
        self.evict_buffers(now, sink);
        let may_exceed_limit = EvictionClass::ALL
            .iter()
            .any(|class| self.streams.len() > class.limit());
        if may_exceed_limit {
            self.evict_streams(now, sink);
        }

        if !O::NEEDS_HISTORY {
            let indexes: HashSet<u32> = self.streams.values().map(|stream| stream.index).collect();
            let connections: HashSet<_> = self.streams.values().filter_map(|stream| stream.connection()).collect();
            sink.analysis
                .evict_history(|index| indexes.contains(&index), |id| connections.contains(&id));
        }
    }

    /// Evicts the longest idle connections of each class that exceeds its limit.
    fn evict_streams(&mut self, now: Timestamp, sink: &mut PduSink<impl PduObserver>) {
        // The last frame identifies a connection, because each frame belongs to only one.
        let classified: Vec<(EvictionClass, u32)> = self
            .streams
            .values()
            .map(|stream| (stream.eviction_class(now, &sink.analysis), stream.last_frame.frame))
            .collect();

        let mut evicted_frames = HashSet::default();
        for class in EvictionClass::ALL {
            let members = classified.iter().filter(|(stream_class, _)| *stream_class == class);
            let mut last_frames: Vec<u32> = members.map(|(_, frame)| *frame).collect();
            let Some(surplus) = last_frames.len().checked_sub(class.limit()) else {
                continue;
            };
            let (oldest, _, _) = last_frames.select_nth_unstable(surplus);
            evicted_frames.extend(oldest.iter().copied());
            if class.is_reported() {
                sink.analysis.state.coverage.evicted_connections += surplus as u64;
            }
        }

        self.streams.retain(|_, stream| {
            if !evicted_frames.contains(&stream.last_frame.frame) {
                return true;
            }
            if let Some(dissector) = &mut stream.dissector {
                dissector.flush(sink);
            }
            false
        });
    }

    fn evict_early_segments(&mut self) {
        let out_of_order_segments = self.streams.values().flat_map(|stream| &stream.out_of_order_segments);
        let bytes: usize = out_of_order_segments
            .map(|(_, segment)| segment.chunk().captured.len())
            .sum();
        if bytes > MAX_SPARE_BYTES {
            for stream in self.streams.values_mut() {
                stream.out_of_order_segments = Vec::new();
            }
        }
    }

    /// Frees reassembly buffers. The most recently active connections keep theirs, as far as the limits allow.
    fn evict_buffers(&mut self, now: Timestamp, sink: &mut PduSink<impl PduObserver>) {
        let dissectors = self.buffering_dissectors();
        let largest = dissectors
            .iter()
            .map(|(_, dissector)| dissector.memory_usage())
            .max()
            .unwrap_or(0);

        let mut kept_bytes = 0;
        for (last_frame, dissector) in dissectors {
            if kept_bytes + dissector.memory_usage() > MAX_SPARE_BYTES {
                dissector.shrink();
            }
            let exceeds_limit = kept_bytes + dissector.memory_usage() > MAX_BUFFERED_BYTES + largest;
            let is_idle = now - last_frame.time > IDLE_TIMEOUT;
            if exceeds_limit || (is_idle && kept_bytes > MAX_SPARE_BYTES) {
                dissector.evict_buffers(sink);
            }
            kept_bytes += dissector.memory_usage();
        }
    }

    /// The dissectors that hold buffers, each with the last frame of its connection, most recent first.
    fn buffering_dissectors(&mut self) -> Vec<(FrameRef, &mut StreamDissector)> {
        let mut dissectors = Vec::new();
        for stream in self.streams.values_mut() {
            let Some(dissector) = stream.dissector.as_deref_mut() else {
                continue;
            };
            if dissector.memory_usage() > 0 {
                dissectors.push((stream.last_frame, dissector));
            }
        }
        dissectors.sort_unstable_by_key(|(last_frame, _)| Reverse(last_frame.frame));
        dissectors
    }

    /// The number of connections in the table.
    pub(crate) fn len(&self) -> usize {
        self.streams.len()
    }
}

/// A TCP connection of any protocol.
#[derive(Debug)]
struct TrackedStream {
    /// The number of the connection, as in `tcp.stream`.
    index: u32,
    last_frame: FrameRef,
    tcp: TcpTracker,
    /// `None` until the connection is recognized as Kafka or as TLS on a Kafka port.
    dissector: Option<Box<StreamDissector>>,
    /// Until there is a dissector: the segments that overtook the first segment of their sender.
    out_of_order_segments: Vec<(Side, OwnedChunk)>,
}

impl TrackedStream {
    fn new(index: u32, frame: FrameRef) -> TrackedStream {
        TrackedStream {
            index,
            last_frame: frame,
            tcp: TcpTracker::default(),
            dissector: None,
            out_of_order_segments: Vec::new(),
        }
    }

    /// The id of the connection in the analysis, if it is dissected.
    fn connection(&self) -> Option<ConnectionId> {
        Some(self.dissector.as_ref()?.connection)
    }

    /// Processes a segment in the same order as the plugin: first its payload, then its effect on the connection.
    fn on_segment(
        &mut self,
        segment: &TcpSegment,
        frame: FrameRef,
        mut route: Route,
        sink: &mut PduSink<impl PduObserver>,
    ) {
        self.last_frame = frame;
        let segment_analysis = self.tcp.on_segment(segment, route.sender);
        route.server_port = self.tcp.server_port;

        let payload = payload_of(segment, frame);
        if let (Some(chunk), None) = (payload, &self.dissector) {
            self.dissector = self.recognize(chunk, route, sink).map(Box::new);
        }
        self.on_header(segment, route.sender, sink);
        if let Some(chunk) = payload {
            self.on_payload(chunk, route.sender, sink);
        }
        self.report_tcp_state(segment, route, segment_analysis, &mut sink.analysis);
    }

    /// Passes the timing, a reset or the ACK of a segment to the dissector, if there is one.
    fn on_header(&mut self, segment: &TcpSegment, sender: Side, sink: &mut PduSink<impl PduObserver>) {
        let Some(dissector) = &mut self.dissector else {
            return;
        };
        let header = self.tcp.header(segment, sender, self.last_frame.time);
        sink.analysis.on_tcp_header(dissector.connection, &header);

        if segment.tcp.rst() {
            dissector.flush(sink);
        } else if let Some(ack) = header.ack {
            dissector.on_ack(ack, sender, sink);
            if segment.length > 0 {
                dissector.on_ack_with_data(ack, sender, sink);
            }
        }
    }

    fn on_payload(&mut self, chunk: StreamChunk, sender: Side, sink: &mut PduSink<impl PduObserver>) {
        let Some(dissector) = &mut self.dissector else {
            self.skip_payload(chunk, sender);
            return;
        };
        let peer_ack = |sender: Side| self.tcp.sides[sender.other() as usize].last_ack;
        for (early_sender, segment) in std::mem::take(&mut self.out_of_order_segments) {
            dissector.add(segment.chunk(), early_sender, peer_ack(early_sender), sink);
        }
        dissector.add(chunk, sender, peer_ack(sender), sink);
    }

    /// Handles payload that was not recognized. If it has overtaken the first segment, it is kept, because the first
    /// segment may still show that the connection is Kafka.
    fn skip_payload(&mut self, chunk: StreamChunk, sender: Side) {
        let is_out_of_order = self.tcp.first_byte(sender).is_some_and(|first| first != chunk.sequence);
        if is_out_of_order && self.out_of_order_segments.len() < MAX_EARLY_SEGMENTS {
            self.out_of_order_segments.push((sender, OwnedChunk::new(chunk)));
        } else {
            self.out_of_order_segments
                .retain(|(early_sender, _)| *early_sender != sender);
            self.tcp.skip_data(sender);
        }
    }

    /// Passes the TCP state after a segment to the analysis, unless nothing of interest has changed.
    fn report_tcp_state(
        &self,
        segment: &TcpSegment,
        route: Route,
        segment_analysis: SegmentAnalysis,
        analysis: &mut Analysis,
    ) {
        let is_unusual = segment_analysis.repeats_previous || segment_analysis.seq_analysis != SeqAnalysis::default();
        if !is_unusual && !analysis.state.streams.is_relevant(self.index, self.tcp.completeness) {
            return;
        }
        let values = TcpValues {
            route,
            frame_ref: self.last_frame,
            stream: self.index,
            completeness: self.tcp.completeness,
            is_tls: detect_foreign_protocol(segment.tcp.payload()) == Some(ForeignProtocol::Tls),
            seq_analysis: segment_analysis.seq_analysis,
            sides: self.tcp.sequence_numbers(),
        };
        if let Some(frame) = TcpFrame::new(&values, &analysis.state.ports) {
            analysis.on_tcp_frame(&frame, self.connection());
        }
    }

    /// Decides whether to dissect the connection from this chunk on: by its ports, in the order in which Wireshark
    /// tries them, or else by its content.
    fn recognize(
        &self,
        chunk: StreamChunk,
        route: Route,
        sink: &mut PduSink<impl PduObserver>,
    ) -> Option<StreamDissector> {
        let PduSink { analysis, tape, .. } = sink;
        let ports = &analysis.state.ports;
        let candidates = [route.server_port, Some(route.ports[0]), Some(route.ports[1])];
        let server_port = candidates
            .into_iter()
            .flatten()
            .find(|port| ports.is_server_port(*port));

        let dissect_as = if let Some(port) = server_port {
            DissectAs::KafkaByPort(port)
        } else if route.ports.iter().any(|port| ports.is_tls_only_port(*port)) && starts_with_record(chunk.captured) {
            DissectAs::Tls
        } else if analysis.starts_kafka(&route, &chunk.to_segment(), tape) {
            DissectAs::Kafka
        } else {
            return None;
        };
        let first_seqs = [self.tcp.first_byte(Side::A), self.tcp.first_byte(Side::B)];
        Some(StreamDissector::new(route, dissect_as, first_seqs, analysis))
    }

    fn eviction_class(&self, now: Timestamp, analysis: &Analysis) -> EvictionClass {
        let Some(connection) = self.connection() else {
            return EvictionClass::Foreign;
        };
        if analysis.state.connection(connection).is_closed() {
            EvictionClass::Inactive
        } else if now - self.last_frame.time <= IDLE_TIMEOUT {
            EvictionClass::Active
        } else if analysis.has_outstanding_request(connection) {
            EvictionClass::Waiting
        } else {
            EvictionClass::Inactive
        }
    }
}

/// The payload of a segment, or `None` if it has none. The payload of a reset is not part of the stream.
fn payload_of<'a>(segment: &TcpSegment<'a>, frame_ref: FrameRef) -> Option<StreamChunk<'a>> {
    let tcp = &segment.tcp;
    if segment.length == 0 || tcp.rst() {
        return None;
    }
    // A SYN takes up the sequence number before its payload.
    let sequence = if tcp.syn() {
        tcp.sequence_number().wrapping_add(1)
    } else {
        tcp.sequence_number()
    };
    Some(StreamChunk {
        sequence,
        captured: tcp.payload(),
        length: segment.length,
        frame_ref,
    })
}
