//! Numbers the frames of a capture, dispatches them by protocol, and evicts old state at intervals.

use super::dissect::{PduObserver, PduSink};
use super::link::{PacketParser, PacketPayload};
use super::packet::Packet;
use super::streams::StreamTable;
use crate::analysis::Analysis;
use crate::bytes::pdu::FrameRef;
use crate::bytes::tape::Tape;
use crate::bytes::time::Timestamp;

/// Old state is evicted whenever this many bytes were processed. New PDUs and connections count with their memory.
const EVICTION_INTERVAL_BYTES: u64 = 16 << 20;
/// Eviction takes time for every connection, so each one lengthens the interval by this many bytes.
const EXTRA_INTERVAL_PER_CONNECTION: u64 = 1000;
/// Estimates of the memory that a PDU and a connection take.
const BYTES_PER_PDU: u64 = 128;
const BYTES_PER_CONNECTION: u64 = 3000;

/// The frames that were processed so far.
#[derive(Clone, Copy, Debug)]
struct ProcessedFrames {
    first_time: Timestamp,
    last: FrameRef,
}

/// Feeds packets to the analysis, as Wireshark does for the plugin.
#[derive(Debug)]
pub struct FrameProcessor<O> {
    /// The analysis and its observer.
    pub sink: PduSink<O>,
    streams: StreamTable,
    /// `None` before the first frame.
    frames: Option<ProcessedFrames>,
    bytes_since_eviction: u64,
    /// The parser of the packets, which counts those that it cannot read.
    pub(crate) parser: PacketParser,
}

impl<O: PduObserver> FrameProcessor<O> {
    /// Creates a processor that has seen no frames.
    pub(crate) fn new(analysis: Analysis, observer: O) -> FrameProcessor<O> {
        FrameProcessor {
            sink: PduSink {
                analysis,
                tape: Tape::new(),
                observer,
            },
            streams: StreamTable::default(),
            frames: None,
            bytes_since_eviction: 0,
            parser: PacketParser::default(),
        }
    }

    /// Processes a packet as the next frame.
    pub(crate) fn process(&mut self, packet: &Packet) {
        let first_time = self.frames.map_or(packet.time, |frames| frames.first_time);
        let number = self.frames.map_or(1, |frames| frames.last.frame + 1);
        let frame = FrameRef {
            frame: number,
            time: packet.time,
        };
        self.frames = Some(ProcessedFrames {
            first_time,
            last: frame,
        });

        let memory_before = self.estimated_memory();
        match self.parser.parse(packet, number, &self.sink.analysis.state.ports) {
            PacketPayload::Tcp(segment) => self.streams.on_segment(&segment, frame, &mut self.sink),
            PacketPayload::Dns { message, receiver } => self.sink.analysis.on_dns_message(message, receiver, frame),
            PacketPayload::Other => {}
        }
        self.bytes_since_eviction += packet.captured.len() as u64 + self.estimated_memory() - memory_before;
        self.sink.analysis.on_frame(frame, first_time);

        let interval = EVICTION_INTERVAL_BYTES + EXTRA_INTERVAL_PER_CONNECTION * self.streams.len() as u64;
        if self.bytes_since_eviction > interval {
            self.evict_old_state();
        }
    }

    fn pdu_count(&self) -> u32 {
        self.sink.analysis.state.pdus.next_id().0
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
            self.sink.analysis.on_frame(frames.last, frames.first_time);
        }
    }

    /// Whether frame numbers or PDU ids are about to run out. They have 32 bits, as in Wireshark.
    pub(crate) fn is_full(&self) -> bool {
        const LIMIT: u32 = u32::MAX - (1 << 26);
        self.pdu_count() > LIMIT || self.frames.is_some_and(|frames| frames.last.frame > LIMIT)
    }

    /// Dissects the data that is still buffered. Call this after the last frame.
    pub(crate) fn finish(&mut self) {
        self.streams.flush(&mut self.sink);
        if let Some(frames) = self.frames {
            self.parser.finish(frames.last.frame, &self.sink.analysis.state.ports);
            self.sink.analysis.on_frame(frames.last, frames.first_time);
        }
    }
}
