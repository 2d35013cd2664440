//! Numbers the frames of a capture, dispatches them by protocol, and evicts old state at intervals.

use kraft_analysis::{Analysis, AnalysisOptions};
use kraft_protocol::bytes::{ByteReader, Tape};
use kraft_protocol::decode::row::RowOrigin;
use kraft_protocol::util::{FrameRef, Timestamp};

use super::connections::StreamTable;
use super::name_lookahead::NameLookahead;
use super::observer::{FrameContent, PduObserver};
use super::sink::{DynSink, PduSink};
use super::tls::secrets::TlsSecrets;
use crate::file::packet::Packet;
use crate::file::points::{CapturePoints, PointSet};
use crate::network::link::{PacketParser, PacketPayload, Transport};
use crate::network::lookahead::Lookahead;

/// Old state is evicted whenever this many bytes were processed. The estimated memory of new PDUs and connections
/// counts toward it, too.
const EVICTION_INTERVAL_BYTES: u64 = 16 << 20;
/// Eviction takes time for every connection, so each one lengthens the interval by this many bytes.
const EXTRA_INTERVAL_PER_CONNECTION: u64 = 1000;
/// Estimates of the memory that a PDU and a connection take.
const BYTES_PER_PDU: u64 = 128;
const BYTES_PER_CONNECTION: u64 = 3500;

/// The frames that were processed so far.
#[derive(Clone, Copy, Debug)]
struct ProcessedFrames {
    first_time: Timestamp,
    last: FrameRef,
}

/// Feeds packets to the analysis, as Wireshark does for the plugin.
pub struct FrameProcessor<O> {
    /// The analysis and its observer.
    pub sink: PduSink<O>,
    lookahead: Lookahead,
    streams: StreamTable,
    /// `None` before the first frame.
    frames: Option<ProcessedFrames>,
    /// The number that the next frame gets.
    next_frame: u32,
    bytes_since_eviction: u64,
    /// The parser of the packets, which counts those that it cannot read.
    pub(crate) parser: PacketParser,
}

impl<O: PduObserver> FrameProcessor<O> {
    /// Creates a processor that has seen no frames.
    pub(crate) fn new(mut options: AnalysisOptions, secrets: TlsSecrets, observer: O) -> FrameProcessor<O> {
        options.evicts_departed = observer.evicts_departed();
        FrameProcessor {
            sink: PduSink {
                analysis: Analysis::new(options),
                tape: Tape::new(),
                observer,
                secrets,
                plaintext: Vec::new(),
                name_lookahead: NameLookahead::default(),
            },
            lookahead: Lookahead::default(),
            streams: StreamTable::default(),
            frames: None,
            next_frame: 1,
            bytes_since_eviction: 0,
            parser: PacketParser::default(),
        }
    }

    /// Processes a packet from a capture `point` as the next frame.
    pub(crate) fn process(&mut self, packet: &Packet, point: PointSet) {
        let first_time = self.frames.map_or(packet.time, |frames| frames.first_time);
        let number = self.next_frame;
        self.skip(1);
        let frame = FrameRef {
            frame: number,
            time: packet.time,
        };
        self.frames = Some(ProcessedFrames {
            first_time,
            last: frame,
        });

        let memory_before = self.estimated_memory();
        let state = self.sink.analysis.state();
        let payload = self.parser.parse(packet, number, &state.capture.ports);
        if self
            .lookahead
            .must_queue(&payload.transport, &state.connections.streams)
        {
            self.lookahead.push(frame, point, payload);
            self.process_queued_frames(false);
        } else {
            dispatch(payload, frame, point, &mut self.streams, &mut self.sink);
            self.sink.analysis.on_frame(frame, first_time);
        }
        for fragment in self.parser.fragments.joined_frames.drain(..) {
            self.sink
                .observer
                .on_frame(fragment, FrameContent::Fragment { completed_by: number });
        }
        self.bytes_since_eviction += packet.captured.len() as u64 + self.estimated_memory() - memory_before;

        let interval = EVICTION_INTERVAL_BYTES + EXTRA_INTERVAL_PER_CONNECTION * self.streams.len() as u64;
        if self.bytes_since_eviction > interval {
            self.evict_old_state();
        }
    }

    /// Passes over some frames. They keep their numbers, so that the others have those that Wireshark shows for the file.
    pub(crate) const fn skip(&mut self, frames: u32) {
        self.next_frame = self.next_frame.saturating_add(frames);
    }

    /// Whether a frame was a row of a file of records.
    pub(crate) fn has_row(&self) -> bool {
        self.sink.analysis.state().capture.coverage.source_of_rows.is_some()
    }

    /// The number of exported PDUs with TLS records on a port of Kafka.
    pub(crate) const fn exported_tls(&self) -> u64 {
        self.streams.exported.encrypted_pdus
    }

    /// The frame that was processed last.
    pub(crate) fn last_frame(&self) -> Option<FrameRef> {
        Some(self.frames?.last)
    }

    /// Records that nothing was captured from the last frame until the next one, which has this time.
    pub(crate) fn on_missing_file(&mut self, next_time: Timestamp) {
        let Some(frames) = self.frames else { return };
        self.process_queued_frames(true);
        let next = FrameRef {
            frame: self.next_frame,
            time: next_time,
        };
        self.sink.analysis.on_interruption(frames.last, next);
    }

    /// Tells the analysis which connections are no longer captured, after a file has ended or was continued.
    pub(crate) fn on_points_changed(&mut self, points: &CapturePoints) {
        if points.has_several() {
            let ends = self.streams.connections_by_points();
            let ends = ends.filter_map(|(connection, seen_at)| Some((connection, points.end_of(seen_at)?)));
            self.sink.analysis.set_unobserved(ends);
        }
    }

    /// Processes the queued frames that need not wait any longer. None has to wait `at_end` of the capture.
    fn process_queued_frames(&mut self, at_end: bool) {
        let Some(frames) = self.frames else { return };
        while let Some(queued) = self
            .lookahead
            .pop(&self.sink.analysis.state().connections.streams, at_end)
        {
            dispatch(
                queued.payload(),
                queued.frame,
                queued.point,
                &mut self.streams,
                &mut self.sink,
            );
            self.sink.analysis.on_frame(queued.frame, frames.first_time);
        }
    }

    fn pdu_count(&self) -> u32 {
        self.sink.analysis.state().capture.pdus.next_id().0
    }

    /// The estimated bytes for all PDUs so far and for the current connections. Only differences are meaningful.
    fn estimated_memory(&self) -> u64 {
        BYTES_PER_PDU * u64::from(self.pdu_count()) + BYTES_PER_CONNECTION * self.streams.len() as u64
    }

    /// Evicts the buffers, connections and PDUs that are no longer needed.
    pub fn evict_old_state(&mut self) {
        self.bytes_since_eviction = 0;
        if let Some(frames) = self.frames {
            self.streams.evict_old_state(frames.last.time, &mut self.sink);
            self.sink.analysis.catch_up();
        }
    }

    /// Whether frame numbers or PDU ids are about to run out. They have 32 bits, as in Wireshark.
    pub(crate) fn is_full(&self) -> bool {
        const LIMIT: u32 = u32::MAX - (1 << 26);
        self.pdu_count() > LIMIT || self.next_frame > LIMIT
    }

    /// Dissects the data that is still buffered. Call this after the last frame.
    pub(crate) fn finish(&mut self) {
        self.process_queued_frames(true);
        self.streams.flush(&mut self.sink);
        if let Some(frames) = self.frames {
            self.parser
                .finish(frames.last.frame, &self.sink.analysis.state().capture.ports);
            self.sink.analysis.catch_up();
        }
    }
}

/// Passes the payload of a frame to the consumer of its protocol.
fn dispatch(payload: PacketPayload, frame: FrameRef, point: PointSet, streams: &mut StreamTable, sink: &mut DynSink) {
    match payload.transport {
        Transport::Tcp(header) => streams.on_segment(&header, payload.captured, frame, point, sink),
        Transport::Dns(hosts) => {
            sink.observer.on_dns(frame.frame, payload.captured, hosts);
            sink.analysis.on_dns_message(payload.captured, Some(hosts), frame);
        }
        Transport::Icmp(quoted) => {
            if let Some(syn) = sink.analysis.state().connections.streams.undelivered_syn(&quoted) {
                streams.on_segment(&syn, &[], frame, point, sink);
            }
        }
        Transport::Exported(header) => streams.on_exported(&header, payload.captured, frame, point, sink),
        Transport::Row => {
            let origin = RowOrigin::read(&mut ByteReader::from_slice(payload.captured));
            sink.analysis.on_row(origin.ok().and_then(|origin| origin.source));
        }
        Transport::Other => {}
    }
}
