//! The table of all TCP connections in a capture, whatever their protocol, and the eviction that bounds its memory.

use std::cmp::Reverse;

use foldhash::{HashMap, HashSet};
use kraft_analysis::Analysis;
use kraft_net::tls::{starts_with_application_data, starts_with_client_hello, starts_with_record};
use kraft_net::{BySide, OwnedChunk, Route, Side, StreamChunk, TcpHeader, is_request_fragment, proxy};
use kraft_protocol::util::{ConnectionId, FrameRef, TimeDelta, Timestamp, limits};

use super::dissector::StreamDissector;
use super::exported::ExportedConnections;
use super::observer::{FlowId, FrameContent};
use super::sink::{DynSink, PduSink};
use super::splitter::DissectAs;
use crate::file::points::PointSet;
use crate::network::link::ExportedHeader;

/// A connection is idle after this time without a segment. Working clients send something every few seconds.
const IDLE_TIMEOUT: TimeDelta = TimeDelta::from_secs(60);

/// The part of [`limits::TRANSIT_BYTES`] that connections may keep for their next message, which saves allocations.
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
    /// The connection is idle. If it resumes, it is treated like one that started before the capture.
    Idle,
    /// The connection is closed, but may show how its client has failed.
    Evidence,
    /// The connection is closed, and its client has no failure.
    Closed,
    /// Nothing was dissected on the connection.
    Foreign,
}

impl EvictionClass {
    const ALL: [EvictionClass; 6] = [
        EvictionClass::Active,
        EvictionClass::Waiting,
        EvictionClass::Idle,
        EvictionClass::Evidence,
        EvictionClass::Closed,
        EvictionClass::Foreign,
    ];

    /// The maximum number of connections in this class.
    const fn limit(self) -> usize {
        match self {
            EvictionClass::Active | EvictionClass::Waiting | EvictionClass::Idle => limits::CONNECTIONS,
            EvictionClass::Evidence => 10_000,
            EvictionClass::Closed => 3_000,
            EvictionClass::Foreign => 30_000,
        }
    }

    /// Whether the report mentions evictions from this class.
    const fn is_reported(self) -> bool {
        matches!(self, EvictionClass::Active | EvictionClass::Waiting)
    }
}

/// The payload of all TCP connections that have not been evicted.
#[derive(Debug, Default)]
pub(crate) struct StreamTable {
    /// By the index that the TCP tracker has given to the connection.
    streams: HashMap<u32, StreamPayload>,
    /// The limits of the eviction classes are only checked again when there are more connections than this. The check
    /// is expensive, because it needs a diagnosis to find the connections with evidence.
    count_to_check: usize,
    pub(crate) exported: ExportedConnections,
}

impl StreamTable {
    /// Passes a segment to the analysis: first its header, and then its payload if that is Kafka.
    pub(crate) fn on_segment(
        &mut self,
        header: &TcpHeader,
        captured: &[u8],
        frame: FrameRef,
        point: PointSet,
        sink: &mut DynSink,
    ) {
        let tracked = sink.analysis.on_tcp_segment(header, frame);
        sink.analysis.survey_segment(captured);
        let stream = self
            .streams
            .entry(tracked.stream)
            .or_insert_with(|| StreamPayload::new(frame));
        stream.points.add(point);
        let Some(tcp_stream) = sink.analysis.state().connections.streams.get(tracked.stream) else {
            return;
        };
        let route = tcp_stream.route(tracked.sender);
        sink.observer
            .on_frame(frame.frame, describe_segment(header, tracked.stream, route));
        if tracked.duplicate.is_some() || tracked.analysis.is_stale {
            return;
        }

        let position = StreamPosition {
            index: tracked.stream,
            route,
            first_bytes: BySide::from_fn(|side| tcp_stream.tcp.first_byte(side)),
            acks: BySide::from_fn(|side| tcp_stream.tcp.ack_for(side)),
        };
        stream.last_frame = frame;
        stream.on_segment(header, payload_of(header, captured, frame), &position, sink);
    }

    /// Passes the payload of an exported PDU to the analysis, if it is Kafka.
    pub(crate) fn on_exported(
        &mut self,
        header: &ExportedHeader,
        captured: &[u8],
        frame: FrameRef,
        point: PointSet,
        sink: &mut DynSink,
    ) {
        let Some(mut payload) = self.exported.find(header, captured, frame, sink) else {
            return;
        };
        let stream = self.streams.entry(payload.connection.index);
        let stream = stream.or_insert_with(|| StreamPayload {
            dissector: payload.new_dissector.take().map(Box::new),
            ..StreamPayload::new(frame)
        });
        stream.points.add(point);
        stream.last_frame = frame;
        if let Some(dissector) = &mut stream.dissector {
            payload.dissect(dissector, sink);
        }
    }

    /// Dissects all segments that still wait behind holes, starting with the connection that was idle longest.
    pub(crate) fn flush(&mut self, sink: &mut DynSink) {
        for (_, dissector) in self.buffering_dissectors().into_iter().rev() {
            dissector.flush(sink);
        }
    }

    /// Evicts the buffers and connections that exceed the limits, and the state in the analysis that is no longer
    /// needed.
    pub(crate) fn evict_old_state(&mut self, now: Timestamp, sink: &mut DynSink) {
        self.evict_early_segments();
        self.evict_buffers(now, sink);
        let may_exceed_limit = EvictionClass::ALL
            .iter()
            .any(|class| self.streams.len() > class.limit());
        if may_exceed_limit && self.streams.len() > self.count_to_check {
            self.evict_streams(now, sink);
            self.count_to_check = self.streams.len() + self.streams.len() / 16;
        }
        self.exported.evict(|index| self.streams.contains_key(&index));
        sink.analysis.evict_streams(|index| self.streams.contains_key(&index));

        if !sink.observer.needs_history() {
            let connections: HashSet<_> = self.streams.values().filter_map(|stream| stream.connection()).collect();
            sink.analysis.evict_history(|id| connections.contains(&id));
        }
    }

    /// Evicts the longest idle connections of each class that exceeds its limit.
    fn evict_streams(&mut self, now: Timestamp, sink: &mut DynSink) {
        let with_evidence = sink.analysis.connections_with_evidence();
        // The last frame identifies a connection, because each frame belongs to only one.
        let classified: Vec<(EvictionClass, u32)> = self
            .streams
            .values()
            .map(|stream| {
                (
                    stream.eviction_class(now, &with_evidence, &sink.analysis),
                    stream.last_frame.frame,
                )
            })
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
                sink.analysis.on_evicted_connections(surplus as u64);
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
    fn evict_buffers(&mut self, now: Timestamp, sink: &mut DynSink) {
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
            let exceeds_limit = kept_bytes + dissector.memory_usage() > limits::TRANSIT_BYTES + largest;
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

    /// The dissected connections, each with the points at which it was captured.
    pub(crate) fn connections_by_points(&self) -> impl Iterator<Item = (ConnectionId, PointSet)> {
        let streams = self.streams.values();
        streams.filter_map(|stream| Some((stream.connection()?, stream.points)))
    }

    /// The number of connections in the table.
    pub(crate) fn len(&self) -> usize {
        self.streams.len()
    }
}

/// The state of the TCP tracker of a connection after a segment. Arrays are indexed by the sending [`Side`].
struct StreamPosition {
    /// The index of the connection.
    index: u32,
    /// The addresses and the sender of the segment.
    route: Route,
    /// The sequence number of each side's first byte. `None` if its SYN was not captured.
    first_bytes: BySide<Option<u32>>,
    /// The highest acknowledgment number for each side's data.
    acks: BySide<Option<u32>>,
}

/// The payload of a TCP connection of any protocol.
#[derive(Debug)]
struct StreamPayload {
    last_frame: FrameRef,
    /// Where its segments were captured.
    points: PointSet,
    /// `None` until the connection is recognized as Kafka, as TLS on a Kafka port, or as TLS that may be decrypted or
    /// has a listener for its bytes.
    dissector: Option<Box<StreamDissector>>,
    /// Until there is a dissector: the segments that overtook the first segment of their sender.
    out_of_order_segments: Vec<(Side, OwnedChunk)>,
    /// Whether data of a side was left undissected, so that a dissector must not wait for its first byte.
    has_skipped: BySide<bool>,
    /// Until there is a dissector: the last bytes of a side, if they may be the start of a request.
    fragment: Option<Box<(Side, OwnedChunk)>>,
}

impl StreamPayload {
    fn new(frame: FrameRef) -> StreamPayload {
        StreamPayload {
            last_frame: frame,
            points: PointSet::default(),
            dissector: None,
            out_of_order_segments: Vec::new(),
            has_skipped: BySide::both(false),
            fragment: None,
        }
    }

    /// The id of the connection in the analysis, if it is dissected.
    fn connection(&self) -> Option<ConnectionId> {
        self.dissector.as_ref()?.connection()
    }

    fn on_segment(
        &mut self,
        header: &TcpHeader,
        payload: Option<StreamChunk>,
        position: &StreamPosition,
        sink: &mut DynSink,
    ) {
        let sender = position.route.sender;
        let mut joined = None;
        if let (Some(chunk), None) = (payload, &self.dissector) {
            joined = self.start_dissector(chunk, position, sink);
        }
        let payload = joined.as_ref().map(OwnedChunk::chunk).or(payload);
        let Some(dissector) = &mut self.dissector else {
            if let Some(chunk) = payload {
                self.skip_payload(chunk, position);
            }
            return;
        };

        if header.is_fin {
            dissector.release_held(sink);
        }
        if header.is_rst {
            dissector.flush(sink);
        } else if let Some(ack) = header.ack {
            dissector.on_ack(ack, sender, sink);
            if header.length > 0 {
                dissector.on_ack_with_data(ack, sender, sink);
            }
        }

        let Some(chunk) = payload else { return };
        for (early_sender, segment) in std::mem::take(&mut self.out_of_order_segments) {
            dissector.add(segment.chunk(), early_sender, position.acks[early_sender], sink);
        }
        dissector.add(chunk, sender, position.acks[sender], sink);
    }

    /// Starts a dissector if a chunk is recognized. If that needed the fragment before it, returns the two as one chunk.
    fn start_dissector(
        &mut self,
        chunk: StreamChunk,
        position: &StreamPosition,
        sink: &mut DynSink,
    ) -> Option<OwnedChunk> {
        let sender = position.route.sender;
        let joined = match self.fragment.take().as_deref() {
            Some((side, fragment)) if *side == sender => fragment.followed_by(chunk),
            _ => None,
        };
        let joined_chunk = joined.as_ref().map(OwnedChunk::chunk);
        if let Some(both) = joined_chunk {
            self.dissector = self.recognize(both, position, sink).map(Box::new);
            if let Some(connection) = self.connection() {
                sink.analysis.on_joined_start(connection, both.length);
                return joined;
            }
        }

        self.dissector = self.recognize(chunk, position, sink).map(Box::new);
        let mut candidates = joined_chunk.into_iter().chain([chunk]);
        if let (None, Some(start)) = (
            &self.dissector,
            candidates.find(|start| is_request_fragment(start.captured)),
        ) {
            self.fragment = Some(Box::new((sender, OwnedChunk::new(start))));
        }
        None
    }

    /// The sequence number at which dissection of a side has to start. Returns `None` if it starts with the next segment.
    fn first_byte(&self, side: Side, position: &StreamPosition) -> Option<u32> {
        if self.has_skipped[side] {
            return None;
        }
        position.first_bytes[side]
    }

    /// Handles payload that was not recognized. If it has overtaken the first segment, it is kept, because the first
    /// segment may still show that the connection is Kafka.
    fn skip_payload(&mut self, chunk: StreamChunk, position: &StreamPosition) {
        let sender = position.route.sender;
        let is_out_of_order = self
            .first_byte(sender, position)
            .is_some_and(|first| first != chunk.sequence);
        if is_out_of_order && self.out_of_order_segments.len() < MAX_EARLY_SEGMENTS {
            self.out_of_order_segments.push((sender, OwnedChunk::new(chunk)));
        } else {
            self.out_of_order_segments
                .retain(|(early_sender, _)| *early_sender != sender);
            self.has_skipped[sender] = true;
        }
    }

    /// Decides whether to dissect the connection from this chunk on: by its ports, in the order in which Wireshark
    /// tries them, or else by its content.
    fn recognize(&self, chunk: StreamChunk, position: &StreamPosition, sink: &mut DynSink) -> Option<StreamDissector> {
        let route = position.route;
        let PduSink {
            analysis,
            tape,
            secrets,
            observer,
            ..
        } = sink;
        let ports = &analysis.state().capture.ports;
        let candidates = [
            route.server_port,
            Some(route.ports[Side::A]),
            Some(route.ports[Side::B]),
        ];
        let server_port = candidates
            .into_iter()
            .flatten()
            .find(|port| ports.is_server_port(*port));

        let dissect_as = if let Some(port) = server_port.or_else(|| analysis.implied_port()) {
            DissectAs::KafkaByPort(port)
        } else if route.ports.iter().any(|port| ports.is_tls_only_port(*port)) && starts_with_record(chunk.captured) {
            DissectAs::Tls
        } else if analysis.starts_kafka(&route, &chunk.to_segment(), tape) {
            DissectAs::Kafka
        } else if starts_tls(chunk.captured)
            && (secrets.is_live || secrets.are_given() || observer.byte_listener().is_some())
        {
            DissectAs::UnknownTls
        } else {
            return None;
        };
        let first_seqs = BySide::from_fn(|side| self.first_byte(side, position));
        Some(StreamDissector::new(
            position.index,
            route,
            dissect_as,
            first_seqs,
            analysis,
        ))
    }

    fn eviction_class(
        &self,
        now: Timestamp,
        with_evidence: &HashSet<ConnectionId>,
        analysis: &Analysis,
    ) -> EvictionClass {
        let Some(connection) = self.connection() else {
            return EvictionClass::Foreign;
        };
        if analysis.state().connection(connection).is_closed() {
            if with_evidence.contains(&connection) {
                EvictionClass::Evidence
            } else {
                EvictionClass::Closed
            }
        } else if now - self.last_frame.time <= IDLE_TIMEOUT {
            EvictionClass::Active
        } else if analysis.has_outstanding_request(connection) {
            EvictionClass::Waiting
        } else {
            EvictionClass::Idle
        }
    }
}

/// Whether a payload starts a TLS handshake, or continues a TLS connection.
fn starts_tls(captured: &[u8]) -> bool {
    let payload = &captured[proxy::header_length(captured) as usize..];
    starts_with_client_hello(payload) || starts_with_application_data(payload)
}

fn describe_segment(header: &TcpHeader, stream: u32, route: Route) -> FrameContent {
    let server_port = route
        .server_port
        .unwrap_or(route.ports[Side::A].min(route.ports[Side::B]));
    let (client, server) = if header.destination.port() == server_port {
        (header.source, header.destination)
    } else {
        (header.destination, header.source)
    };
    FrameContent::Tcp {
        flow: FlowId {
            stream,
            sender: route.sender,
        },
        client: client.ip(),
        server,
    }
}

/// The payload of a segment, or `None` if it has none. The payload of a reset is not part of the stream.
fn payload_of<'a>(header: &TcpHeader, captured: &'a [u8], frame_ref: FrameRef) -> Option<StreamChunk<'a>> {
    if header.length == 0 || header.is_rst {
        return None;
    }
    Some(StreamChunk {
        sequence: header.payload_seq(),
        captured,
        length: header.length,
        frame_ref,
    })
}
