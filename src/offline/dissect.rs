//! Passes the payload of one connection to the analysis. In Wireshark, `ports.c`, `tls.c` and `tcp_dissect_pdus` do
//! this.

use std::net::{IpAddr, SocketAddr};

use super::reassembly::{PartialPdu, Reassembler};
use super::reorder::{ReorderBuffer, StreamChunk};
use crate::analysis::{Analysis, IncomingSegment, Pass, Pdu, SegmentProtocol, Summary, TlsSegment};
use crate::bytes::tape::Tape;
use crate::decode::message::RecordsWanted;
use crate::net::framing::{PduLength, Segment, pdu_length};
use crate::net::recognize::Side;
use crate::net::route::Route;
use crate::net::tls::record_length;
use crate::util::pdu::ConnectionId;

/// Receives each PDU after it was dissected.
pub trait PduObserver {
    /// Which records have to be decoded for this observer.
    const RECORDS: RecordsWanted;
    /// Whether this observer looks up earlier PDUs, so that the analysis must not evict them.
    const NEEDS_HISTORY: bool;
    /// Whether the analysis may evict departed clients and empty groups, because this observer says what it lacks.
    const EVICTS_DEPARTED: bool = false;

    /// Processes a PDU, whose fields are on `tape`.
    fn on_pdu(&mut self, summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis);

    /// The records that have to be decoded, if they depend on the settings of the observer.
    fn wanted_records(&self) -> fn() -> RecordsWanted {
        || Self::RECORDS
    }

    /// Learns what a frame contains, before any of its PDUs. This is not called for frames of other protocols.
    fn on_frame(&mut self, _: u32, _: FrameContent) {}
}

/// The kind of traffic in a frame, as a [`PduObserver`] learns it.
#[derive(Clone, Copy, Debug)]
pub enum FrameContent {
    /// A TCP segment.
    Tcp {
        /// The index of its connection. Connections are numbered in the order of their first frames.
        stream: u32,
        /// The host of the client. If the SYN was not captured, the end with the lower port is taken for the server.
        client: IpAddr,
        /// The address and port of the other end.
        server: SocketAddr,
    },
    /// A DNS message.
    Dns,
    /// A fragment of an IP datagram.
    Fragment {
        /// The later frame that completes the datagram, and has its content.
        completed_by: u32,
    },
}

/// The destination for the PDUs of all connections.
#[derive(Debug)]
pub struct PduSink<O> {
    /// The analysis, which dissects the PDUs.
    pub analysis: Analysis,
    /// The fields of the last PDU.
    pub(crate) tape: Tape,
    /// The observer, which gets each PDU after the analysis.
    pub observer: O,
}

/// How the payload of a connection is dissected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DissectAs {
    /// As Kafka because of this port, unless the content turns out to be something else.
    KafkaByPort(u16),
    /// As Kafka because of its content.
    Kafka,
    /// As TLS records.
    Tls,
    /// Not at all, because further TLS records cannot reveal anything.
    Nothing,
}

/// The buffers for one direction of a connection.
#[derive(Debug)]
struct DirectionBuffers {
    reorder: ReorderBuffer,
    reassembler: Reassembler,
}

/// Reorders, reassembles and dissects the payload of one connection.
#[derive(Debug)]
pub(crate) struct StreamDissector {
    /// The id of the connection in the analysis.
    pub(crate) connection: ConnectionId,
    route: Route,
    dissect_as: DissectAs,
    /// Indexed by the sending [`Side`].
    directions: [DirectionBuffers; 2],
}

impl StreamDissector {
    /// Adds a connection to the analysis. `first_seqs` has the sequence number at which each side's data starts, if
    /// that is known.
    pub(crate) fn new(
        route: Route,
        dissect_as: DissectAs,
        first_seqs: [Option<u32>; 2],
        analysis: &mut Analysis,
    ) -> StreamDissector {
        let connection = analysis.add_connection(&route);
        if dissect_as == DissectAs::Kafka {
            analysis.set_client(connection, route.sender);
        }
        let directions = first_seqs.map(|first_seq| DirectionBuffers {
            reorder: ReorderBuffer::starting_at(first_seq),
            reassembler: Reassembler::default(),
        });
        StreamDissector {
            connection,
            route,
            dissect_as,
            directions,
        }
    }

    /// Adds the payload of a segment. `peer_ack` is the receiver's last acknowledgment number, if one was captured.
    pub(crate) fn add(
        &mut self,
        chunk: StreamChunk,
        sender: Side,
        peer_ack: Option<u32>,
        sink: &mut PduSink<impl PduObserver>,
    ) {
        if self.dissect_as == DissectAs::Nothing {
            return;
        }
        sink.analysis.on_segment(self.connection, &chunk.to_segment());
        let (buffers, mut splitter) = self.direction(sender, sink);
        buffers.reorder.add(chunk, peer_ack, &mut |chunk| {
            splitter.reassemble(chunk, &mut buffers.reassembler);
        });
    }

    /// Processes an ACK from `receiver`. Segments no longer wait for a hole that it acknowledges.
    pub(crate) fn on_ack(&mut self, ack: u32, receiver: Side, sink: &mut PduSink<impl PduObserver>) {
        let (buffers, mut splitter) = self.direction(receiver.other(), sink);
        if buffers.reorder.has_hole() {
            buffers
                .reorder
                .release_until(ack, &mut |chunk| splitter.reassemble(chunk, &mut buffers.reassembler));
        }
    }

    /// Processes an ACK from `receiver` that carries data. If it acknowledges a PDU whose end is missing from the
    /// capture, that PDU is dissected now, because the data may be its response.
    pub(crate) fn on_ack_with_data(&mut self, ack: u32, receiver: Side, sink: &mut PduSink<impl PduObserver>) {
        let (buffers, mut splitter) = self.direction(receiver.other(), sink);
        buffers
            .reassembler
            .give_up_until(ack, &mut |chunk| splitter.split(chunk));
    }

    /// Dissects all segments that wait behind holes, requests first.
    pub(crate) fn flush(&mut self, sink: &mut PduSink<impl PduObserver>) {
        let client = sink
            .analysis
            .state
            .connection(self.connection)
            .client
            .unwrap_or(self.route.sender);
        for sender in [client, client.other()] {
            let (buffers, mut splitter) = self.direction(sender, sink);
            buffers
                .reorder
                .release_all(&mut |chunk| splitter.reassemble(chunk, &mut buffers.reassembler));
        }
    }

    /// The size of all buffers in bytes.
    pub(crate) fn memory_usage(&self) -> usize {
        self.directions
            .iter()
            .map(|buffers| buffers.reorder.memory_usage() + buffers.reassembler.memory_usage())
            .sum()
    }

    /// Frees the buffers that are empty.
    pub(crate) fn shrink(&mut self) {
        for buffers in &mut self.directions {
            buffers.reassembler.shrink();
        }
    }

    /// Frees all buffers. Incomplete PDUs keep only their first bytes.
    pub(crate) fn evict_buffers(&mut self, sink: &mut PduSink<impl PduObserver>) {
        self.flush(sink);
        for buffers in &mut self.directions {
            buffers.reassembler.truncate();
        }
    }

    /// The buffers for the data of `sender`, and the splitter that consumes their output.
    fn direction<'a, O>(
        &'a mut self,
        sender: Side,
        sink: &'a mut PduSink<O>,
    ) -> (&'a mut DirectionBuffers, PduSplitter<'a, O>) {
        let splitter = PduSplitter {
            connection: self.connection,
            route: Route { sender, ..self.route },
            dissect_as: &mut self.dissect_as,
            sink,
        };
        (&mut self.directions[sender as usize], splitter)
    }
}

/// Splits the ordered data of one direction into PDUs or TLS records, and dissects them.
struct PduSplitter<'a, O> {
    connection: ConnectionId,
    route: Route,
    dissect_as: &'a mut DissectAs,
    sink: &'a mut PduSink<O>,
}

impl<O: PduObserver> PduSplitter<'_, O> {
    /// Passes the next chunk through the reassembler, and dissects whatever becomes complete.
    fn reassemble(&mut self, chunk: StreamChunk, reassembler: &mut Reassembler) {
        let ended_truncated_pdu = reassembler.add(chunk, &mut |chunk| self.split(chunk));
        if ended_truncated_pdu {
            let connection = self.sink.analysis.state.connection_mut(self.connection);
            connection.transport.read[self.route.sender as usize].evicted_messages += 1;
        }
    }

    /// Dissects a chunk that does not continue an earlier PDU. Returns the incomplete PDU at its end, if there is one.
    fn split(&mut self, chunk: StreamChunk) -> Option<PartialPdu> {
        let (proxy_header_length, protocol) = match *self.dissect_as {
            DissectAs::KafkaByPort(port) => self.classify(chunk, Some(port)),
            DissectAs::Kafka => self.classify(chunk, None),
            DissectAs::Tls => (0, SegmentProtocol::Tls),
            DissectAs::Nothing => return None,
        };
        let payload = chunk.skip(proxy_header_length)?;
        let partial = match protocol {
            SegmentProtocol::Kafka => self.split_kafka(payload)?,
            SegmentProtocol::Tls => self.split_tls(payload)?,
            SegmentProtocol::Other => return None,
        };
        Some(partial.shifted_by(proxy_header_length))
    }

    /// The length of a chunk's PROXY header, and the protocol after it.
    fn classify(&mut self, chunk: StreamChunk, found_by_port: Option<u16>) -> (u32, SegmentProtocol) {
        let PduSink { analysis, tape, .. } = &mut *self.sink;
        let mut incoming = IncomingSegment {
            segment: chunk.to_segment(),
            connection: self.connection,
            sender: self.route.sender,
            frame: chunk.frame_ref.frame,
            is_first_pass: true,
            found_by_port,
        };
        let (proxy_header_length, protocol) = analysis.classify_segment(&incoming);

        // A connection that was found by its port and then released can still be recognized by its content.
        if matches!(protocol, SegmentProtocol::Other) && analysis.starts_kafka(&self.route, &incoming.segment, tape) {
            analysis.set_client(self.connection, self.route.sender);
            *self.dissect_as = DissectAs::Kafka;
            incoming.found_by_port = None;
            return analysis.classify_segment(&incoming);
        }
        (proxy_header_length, protocol)
    }

    fn split_kafka(&mut self, chunk: StreamChunk) -> Option<PartialPdu> {
        let stray_bytes = self
            .sink
            .analysis
            .stray_bytes(self.connection, self.route.sender, &chunk.to_segment());
        let Some(stray_bytes) = stray_bytes else {
            return Some(PartialPdu {
                offset: 0,
                length: None,
            });
        };
        if stray_bytes > 0 {
            self.dissect(chunk, stray_bytes, true);
        }
        let pdus = chunk.skip(stray_bytes)?;
        let mut partial = for_each_pdu(pdus, pdu_length, |pdu, length| self.dissect(pdu, length, false))?;
        if self.sink.analysis.has_candidate(self.connection, self.route.sender) {
            partial.length = None;
        }
        Some(partial.shifted_by(stray_bytes))
    }

    /// Dissects the first `length` bytes of a chunk as one PDU.
    fn dissect(&mut self, chunk: StreamChunk, length: u32, is_stray: bool) {
        let Route { ports, sender, .. } = self.route;
        let server = match *self.dissect_as {
            DissectAs::KafkaByPort(port) => [sender.other(), sender]
                .into_iter()
                .find(|side| ports[*side as usize] == port),
            _ => None,
        };
        let captured_length = chunk.captured.len().min(length as usize);
        let pdu = Pdu {
            captured: &chunk.captured[..captured_length],
            length,
            frame: chunk.frame_ref,
            connection: self.connection,
            sender,
            server,
            is_stray,
            wanted_records: self.sink.observer.wanted_records(),
        };

        let PduSink {
            analysis,
            tape,
            observer,
        } = &mut *self.sink;
        let summary = analysis.dissect(&pdu, Pass::First, tape);
        observer.on_pdu(&summary, &pdu, tape, analysis);
    }

    fn split_tls(&mut self, chunk: StreamChunk) -> Option<PartialPdu> {
        let needs_more = self.sink.analysis.on_tls_segment(&TlsSegment {
            segment: chunk.to_segment(),
            connection: self.connection,
            frame: chunk.frame_ref,
            sender: self.route.sender,
        });
        if !needs_more {
            *self.dissect_as = DissectAs::Nothing;
            return None;
        }
        *self.dissect_as = DissectAs::Tls;
        // The analysis has already processed the complete records.
        for_each_pdu(chunk, record_length, |_, _| {})
    }
}

/// Follows the length fields of the PDUs or TLS records in a chunk, and returns the incomplete one at its end.
///
/// For each complete one, `on_complete` gets the chunk from its first byte on, and its length.
fn for_each_pdu(
    chunk: StreamChunk,
    length_of: fn(&Segment) -> PduLength,
    mut on_complete: impl FnMut(StreamChunk, u32),
) -> Option<PartialPdu> {
    let mut offset = 0;
    while let Some(rest) = chunk.skip(offset) {
        match length_of(&rest.to_segment()) {
            PduLength::Known(length) if length <= rest.length => {
                on_complete(rest, length);
                offset += length;
            }
            PduLength::Known(length) => {
                return Some(PartialPdu {
                    offset,
                    length: Some(length),
                });
            }
            PduLength::NeedMoreData => return Some(PartialPdu { offset, length: None }),
            PduLength::NotCaptured => return None,
        }
    }
    None
}
