//! Takes the frames of a capture, one after the other.

use pcap_file::DataLink;

use super::dissect::{PduObserver, PduSink};
use super::link::{PacketPayload, parse_packet};
use super::packet::Packet;
use super::streams::StreamTable;
use crate::analysis::Analysis;
use crate::bytes::pdu::FrameRef;
use crate::bytes::tape::Tape;
use crate::bytes::time::Timestamp;

/// The past is forgotten each time that this many bytes were read. A PDU and a new connection count like the memory that they take.
const BETWEEN_FORGETTING: u64 = 16 << 20;
const OF_PDU: u64 = 128;
const OF_CONNECTION: u64 = 3000;
/// Forgetting takes time for each connection. So it waits for this many bytes more for each.
const DELAY: u64 = 1000;

/// The second host of the analysis. The first one is Wireshark.
#[derive(Debug)]
pub struct FrameProcessor<W> {
    /// The analysis, and who gets its PDUs.
    pub sink: PduSink<W>,
    streams: StreamTable,
    /// The time of the first frame, and the last frame.
    span: Option<(Timestamp, FrameRef)>,
    /// What was read since the past was forgotten.
    work: u64,
    /// The first link type that is not known, and the number of frames with such types.
    pub(crate) unknown_links: Option<(DataLink, u64)>,
}

impl<W: PduObserver> FrameProcessor<W> {
    /// A host that has read nothing.
    pub(crate) fn new(analysis: Analysis, watcher: W) -> FrameProcessor<W> {
        let sink = PduSink {
            analysis,
            tape: Tape::new(),
            observer: watcher,
        };
        FrameProcessor {
            sink,
            streams: StreamTable::default(),
            span: None,
            work: 0,
            unknown_links: None,
        }
    }

    /// Reads the next frame.
    pub(crate) fn read(&mut self, packet: &Packet) {
        let (start, frame) = self
            .span
            .map_or((packet.time, 1), |(start, last)| (start, last.frame + 1));
        let at = FrameRef {
            frame,
            time: packet.time,
        };
        let before = self.kept();
        self.span = Some((start, at));
        match parse_packet(packet) {
            PacketPayload::Tcp(segment) => self.streams.read(&segment, at, &mut self.sink),
            PacketPayload::Dns(message, asker) => self.sink.analysis.on_dns_message(message, asker, at),
            PacketPayload::Other => {}
            PacketPayload::UnknownLinkType => self.unknown_links.get_or_insert((packet.link, 0)).1 += 1,
        }
        self.work += packet.captured.len() as u64 + self.kept() - before;
        self.sink.analysis.on_frame(at, start);
        if self.work > BETWEEN_FORGETTING + DELAY * self.streams.len() as u64 {
            self.evict_old_state();
        }
    }

    /// What all PDUs and connections count like.
    fn kept(&self) -> u64 {
        OF_PDU * u64::from(self.sink.analysis.state.pdus.next_id().0) + OF_CONNECTION * self.streams.len() as u64
    }

    /// Frees what is not needed any more.
    pub fn evict_old_state(&mut self) {
        self.work = 0;
        if let Some((start, last)) = self.span {
            self.streams.evict_old_state(last.time, &mut self.sink);
            self.sink.analysis.on_frame(last, start);
        }
    }

    /// Whether frames and PDUs are about to run out of numbers, which have 32 bits as in Wireshark.
    pub(crate) fn is_full(&self) -> bool {
        const MOST: u32 = u32::MAX - (1 << 26);
        self.sink.analysis.state.pdus.next_id().0 > MOST || self.span.is_some_and(|(_, last)| last.frame > MOST)
    }

    /// No more frames will come.
    pub(crate) fn finish(&mut self) {
        self.streams.flush(&mut self.sink);
        self.span
            .into_iter()
            .for_each(|(start, last)| self.sink.analysis.on_frame(last, start));
    }
}
