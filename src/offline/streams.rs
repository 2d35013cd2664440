//! The TCP connections of a capture, of whatever protocol, and which of them are forgotten so that the memory stays bounded.

use std::cmp::Reverse;
use std::net::IpAddr;

use foldhash::{HashMap, HashSet};

use super::dissect::{DissectAs, PduObserver, PduSink, StreamDissector, segment};
use super::link::TcpSegment;
use super::reorder::{OwnedChunk, StreamChunk};
use super::tcp::TcpTracker;
use crate::analysis::Analysis;
use crate::bytes::pdu::FrameRef;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::net::framing::{ForeignProtocol, detect_foreign_protocol};
use crate::net::recognize::Side;
use crate::net::route::Route;
use crate::net::tcp::{SeqAnalysis, TcpFrame, TcpValues};
use crate::net::tls::starts_with_record;

/// After this time without a segment, a connection is idle. Clients at work send something every few seconds.
const IDLE: TimeDelta = TimeDelta::from_secs(60);
/// The memory for unfinished messages, apart from the largest one. A Fetch response has up to 55 MB by default.
const MAX_BUFFERED: usize = 48 << 20;
/// The part of it that connections may keep for their next message, which saves the time of getting it anew.
const MAX_SPARE: usize = 16 << 20;

/// The number of segments that may overtake the first one: the initial window of TCP (RFC 6928).
const MAX_EARLY: usize = 10;

/// What is lost with a connection. Each kind has its own room, and the idlest ones leave first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EvictionClass {
    /// It is in use.
    Active,
    /// It is idle, and a request on it is a trouble if it is never answered.
    Waiting,
    /// It is closed, or idle. If it goes on, it is found like one that began before the capture.
    Resting,
    /// Nothing was read on it.
    Foreign,
}

/// The size of each room, and whether the report says so if it is too small.
const ROOMS: [(EvictionClass, usize, bool); 4] = [
    (EvictionClass::Active, 100_000, true),
    (EvictionClass::Waiting, 10_000, true),
    (EvictionClass::Resting, 10_000, false),
    (EvictionClass::Foreign, 30_000, false),
];

/// All connections that are not forgotten.
#[derive(Debug, Default)]
pub(crate) struct StreamTable {
    all: HashMap<StreamKey, Box<TrackedStream>>,
    /// The number of the next new one.
    next: u32,
}

/// The ends of a connection, A and B.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct StreamKey {
    /// Addresses of version 4 are mapped to version 6.
    hosts: (u128, u128),
    ports: (u16, u16),
    /// The number of the connection, if a newer one has taken its ends.
    replaced: Option<u32>,
}

#[derive(Debug)]
struct TrackedStream {
    /// Its number, as in `tcp.stream`.
    number: u32,
    /// Its last segment.
    last: FrameRef,
    counters: TcpTracker,
    feed: Option<Box<StreamDissector>>,
    /// Until there is a feed: the segments that have come before the first one of their side.
    early: Vec<(Side, OwnedChunk)>,
}

impl StreamTable {
    /// Reads a segment, in the order of the plugin: first its data, then what it means for the connection.
    pub(crate) fn read(&mut self, segment: &TcpSegment, sighting: FrameRef, sink: &mut PduSink<impl PduObserver>) {
        let [from, to] = [segment.source, segment.destination].map(|end| match end.ip() {
            IpAddr::V4(host) => (end.port(), host.to_ipv6_mapped().to_bits()),
            IpAddr::V6(host) => (end.port(), host.to_bits()),
        });
        let (sender, (a, b), ends) = match from > to {
            true => (Side::B, (to, from), [segment.destination, segment.source]),
            false => (Side::A, (from, to), [segment.source, segment.destination]),
        };
        let key = StreamKey {
            hosts: (a.1, b.1),
            ports: (a.0, b.0),
            replaced: None,
        };
        if segment.tcp.syn()
            && self
                .all
                .get(&key)
                .is_some_and(|it| it.counters.is_reopened_by(segment, sender))
        {
            let old = self.all.remove(&key);
            self.all.extend(old.map(|old| {
                (
                    StreamKey {
                        replaced: Some(old.number),
                        ..key
                    },
                    old,
                )
            }));
        }
        let stream = self.all.entry(key).or_insert_with(|| {
            self.next += 1;
            Box::new(TrackedStream {
                number: self.next - 1,
                last: sighting,
                counters: TcpTracker::default(),
                feed: None,
                early: Vec::new(),
            })
        });
        let hosts = Some(ends.map(|end| end.ip()));
        let ports = ends.map(|end| end.port());
        stream.last = sighting;
        stream.read(
            segment,
            Route {
                hosts,
                ports,
                sender,
                server_port: None,
            },
            sink,
        );
    }

    /// Reads all that still waits behind holes.
    pub(crate) fn flush(&mut self, sink: &mut PduSink<impl PduObserver>) {
        self.feeds().into_iter().rev().for_each(|(_, feed)| feed.flush(sink));
    }

    /// Frees what is not needed any more, here and in the analysis.
    pub(crate) fn evict_old_state<W: PduObserver>(&mut self, now: Timestamp, sink: &mut PduSink<W>) {
        self.free_buffers(now, sink);
        if ROOMS.iter().any(|(_, most, _)| self.all.len() > *most) {
            self.make_room(now, sink);
        }
        if !W::NEEDS_HISTORY {
            let numbers: HashSet<u32> = self.all.values().map(|stream| stream.number).collect();
            let connections: HashSet<_> = self
                .all
                .values()
                .filter_map(|it| Some(it.feed.as_ref()?.connection))
                .collect();
            sink.analysis
                .evict_history(|number| numbers.contains(&number), |id| connections.contains(&id));
        }
    }

    /// Forgets the idlest connections in each room that is too full.
    fn make_room(&mut self, now: Timestamp, sink: &mut PduSink<impl PduObserver>) {
        let all: Vec<_> = self
            .all
            .values()
            .map(|it| (it.worth(now, &sink.analysis), it.last.frame))
            .collect();
        // Each connection has another last frame.
        let mut leaving = HashSet::default();
        for (worth, most, is_loss) in ROOMS {
            let mut room: Vec<u32> = all
                .iter()
                .filter(|(of, _)| *of == worth)
                .map(|(_, frame)| *frame)
                .collect();
            if let Some(surplus) = room.len().checked_sub(most) {
                leaving.extend(room.select_nth_unstable(surplus).0.iter().copied());
                sink.analysis.state.coverage.evicted_connections += if is_loss { surplus as u64 } else { 0 };
            }
        }
        self.all.retain(|_, stream| {
            let leaves = leaving.contains(&stream.last.frame);
            stream
                .feed
                .iter_mut()
                .filter(|_| leaves)
                .for_each(|feed| feed.flush(sink));
            !leaves
        });
    }

    /// The newest connections keep their buffers, as far as there is room.
    fn free_buffers(&mut self, now: Timestamp, sink: &mut PduSink<impl PduObserver>) {
        let early = self
            .all
            .values()
            .flat_map(|stream| &stream.early)
            .map(|(_, kept)| kept.chunk().captured.len());
        if early.sum::<usize>() > MAX_SPARE {
            self.all.values_mut().for_each(|stream| stream.early = Vec::new());
        }
        let feeds = self.feeds();
        let largest = feeds.iter().map(|(_, feed)| feed.memory_usage()).max().unwrap_or(0);
        let mut taken = 0;
        for (last, feed) in feeds {
            if taken + feed.memory_usage() > MAX_SPARE {
                feed.shrink();
            }
            if taken + feed.memory_usage() > MAX_BUFFERED + largest || (now - last.time > IDLE && taken > MAX_SPARE) {
                feed.evict_buffers(sink);
            }
            taken += feed.memory_usage();
        }
    }

    /// The connections that have buffers, with their last segments, the newest first.
    fn feeds(&mut self) -> Vec<(FrameRef, &mut StreamDissector)> {
        let all = self
            .all
            .values_mut()
            .filter_map(|stream| Some((stream.last, stream.feed.as_deref_mut()?)));
        let mut all: Vec<_> = all.filter(|(_, feed)| feed.memory_usage() > 0).collect();
        all.sort_unstable_by_key(|(last, _)| Reverse(last.frame));
        all
    }

    /// The number of connections.
    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }
}

impl TrackedStream {
    fn read(&mut self, segment: &TcpSegment, route: Route, sink: &mut PduSink<impl PduObserver>) {
        let tcp = &segment.tcp;
        let sighting = self.last;
        let remarks = self.counters.on_segment(segment, route.sender);
        let route = Route {
            server_port: self.counters.server_port,
            ..route
        };
        // What a reset carries is no part of the stream.
        let sequence = tcp.sequence_number().wrapping_add(tcp.syn().into());
        let length = segment.length;
        let data = (length > 0 && !tcp.rst()).then(|| StreamChunk {
            sequence,
            captured: tcp.payload(),
            length,
            frame_ref: sighting,
        });
        if let Some(chunk) = data.filter(|_| self.feed.is_none()) {
            self.feed = self.find(chunk, route, sink).map(Box::new);
        }
        if let Some(feed) = &self.feed {
            sink.analysis.on_tcp_header(
                feed.connection,
                &self.counters.header(segment, route.sender, sighting.time),
            );
        }
        match &mut self.feed {
            Some(feed) if tcp.rst() => feed.flush(sink),
            Some(feed) if tcp.ack() => {
                feed.acknowledge(tcp.acknowledgment_number(), route.sender, sink);
                if segment.length > 0 {
                    feed.give_up_until(tcp.acknowledgment_number(), route.sender, sink);
                }
            }
            _ => {}
        }
        data.into_iter().for_each(|chunk| self.read_data(chunk, route, sink));
        let stream = self.number;
        let bits = self.counters.completeness;
        let analysis = &mut sink.analysis;
        if analysis.state.streams.is_relevant(stream, bits)
            || remarks.repeats_previous
            || remarks.seq_analysis != SeqAnalysis::default()
        {
            let is_tls = detect_foreign_protocol(tcp.payload()) == Some(ForeignProtocol::Tls);
            let fit = remarks.seq_analysis;
            let sides = self.counters.sequences();
            let values = TcpValues {
                route,
                frame_ref: sighting,
                stream,
                completeness: bits,
                is_tls,
                seq_analysis: fit,
                sides,
            };
            let frame = TcpFrame::new(&values, &analysis.state.ports);
            frame
                .iter()
                .for_each(|frame| analysis.on_tcp_frame(frame, self.feed.as_ref().map(|feed| feed.connection)));
        }
    }

    fn read_data(&mut self, chunk: StreamChunk, route: Route, sink: &mut PduSink<impl PduObserver>) {
        let acknowledged = |side: Side| self.counters.sides[side.other() as usize].last_ack;
        let Some(feed) = &mut self.feed else {
            return self.pass_over(chunk, route.sender);
        };
        for (sender, early) in std::mem::take(&mut self.early) {
            feed.add(early.chunk(), sender, acknowledged(sender), sink);
        }
        feed.add(chunk, route.sender, acknowledged(route.sender), sink);
    }

    /// A segment is not read. If it has overtaken the first one, that one may still show that the connection is Kafka's.
    fn pass_over(&mut self, chunk: StreamChunk, sender: Side) {
        if self
            .counters
            .first_byte(sender)
            .is_some_and(|first| first != chunk.sequence)
            && self.early.len() < MAX_EARLY
        {
            self.early.push((sender, OwnedChunk::new(chunk)));
        } else {
            self.early.retain(|(of, _)| *of != sender);
            self.counters.skip_data(sender);
        }
    }

    /// Finds out whether the data is read from this segment on: by a port, as Wireshark tries them, or else by its content.
    fn find(
        &self,
        chunk: StreamChunk,
        route: Route,
        PduSink { analysis, tape, .. }: &mut PduSink<impl PduObserver>,
    ) -> Option<StreamDissector> {
        let port = route
            .server_port
            .into_iter()
            .chain(route.ports)
            .find(|port| analysis.state.ports.is_server_port(*port));
        let first_bytes = [Side::A, Side::B].map(|side| self.counters.first_byte(side));
        if let Some(port) = port {
            return Some(StreamDissector::new(
                route,
                DissectAs::KafkaByPort(port),
                first_bytes,
                analysis,
            ));
        }
        if route
            .ports
            .iter()
            .any(|port| analysis.state.ports.is_tls_only_port(*port))
            && starts_with_record(chunk.captured)
        {
            return Some(StreamDissector::new(route, DissectAs::Tls, first_bytes, analysis));
        }
        analysis
            .starts_kafka(&route, &segment(chunk), tape)
            .then(|| StreamDissector::new(route, DissectAs::Kafka, first_bytes, analysis))
    }

    fn worth(&self, now: Timestamp, analysis: &Analysis) -> EvictionClass {
        match self.feed.as_ref().map(|feed| feed.connection) {
            None => EvictionClass::Foreign,
            Some(id) if analysis.state.connection(id).is_closed() => EvictionClass::Resting,
            Some(_) if now - self.last.time <= IDLE => EvictionClass::Active,
            Some(id) if analysis.has_overdue_request(id) => EvictionClass::Waiting,
            Some(_) => EvictionClass::Resting,
        }
    }
}
