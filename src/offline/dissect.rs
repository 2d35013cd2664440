//! Passes the data of one connection to the analysis: what `ports.c`, `tls.c` and `tcp_dissect_pdus` do in Wireshark.

use super::reassembly::{PartialPdu, Reassembler};
use super::reorder::{ReorderBuffer, StreamChunk};
use crate::analysis::{Analysis, IncomingSegment, Pass, Pdu, SegmentProtocol, Summary, TlsSegment};
use crate::bytes::pdu::ConnectionId;
use crate::bytes::tape::Tape;
use crate::decode::message::RecordsWanted;
use crate::net::framing::{MAX_SIZE, PduLength, Segment, pdu_length};
use crate::net::recognize::Side;
use crate::net::route::Route;
use crate::net::tls::record_length;

/// Who gets each PDU after it was dissected.
pub trait PduObserver {
    /// Which records it needs.
    const RECORDS: RecordsWanted;
    /// Whether it looks up earlier PDUs, so that the analysis must not forget them.
    const NEEDS_HISTORY: bool;

    /// Takes a PDU.
    fn on_pdu(&mut self, summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis);
}

/// What all connections feed.
#[derive(Debug)]
pub struct PduSink<W> {
    /// The analysis.
    pub analysis: Analysis,
    /// The last PDU.
    pub(crate) tape: Tape,
    /// Who gets the PDUs.
    pub observer: W,
}

/// How the data of a connection is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DissectAs {
    /// As Kafka, because of this port, unless its content is something else.
    KafkaByPort(u16),
    /// As Kafka, because of its content.
    Kafka,
    /// As records of TLS.
    Tls,
    /// Not at all: its records can tell nothing more.
    Nothing,
}

/// A connection whose data is read.
#[derive(Debug)]
pub(crate) struct StreamDissector {
    /// What the analysis knows it by.
    pub(crate) connection: ConnectionId,
    route: Route,
    dissect_as: DissectAs,
    directions: [(ReorderBuffer, Reassembler); 2],
}

/// What reads the segments of one direction.
struct PduSplitter<'a, W> {
    connection: ConnectionId,
    route: Route,
    dissect_as: &'a mut DissectAs,
    sink: &'a mut PduSink<W>,
}

impl StreamDissector {
    /// Adds a connection to the analysis. `first_bytes` has the sequence number from which on each side is read, if that is known.
    pub(crate) fn new(
        route: Route,
        reads: DissectAs,
        first_bytes: [Option<u32>; 2],
        analysis: &mut Analysis,
    ) -> StreamDissector {
        let connection = analysis.add_connection(&route);
        if reads == DissectAs::Kafka {
            analysis.set_client(connection, route.sender);
        }
        let directions = first_bytes.map(|first| (ReorderBuffer::starting_at(first), Reassembler::default()));
        StreamDissector {
            connection,
            route,
            dissect_as: reads,
            directions,
        }
    }

    /// Adds a segment with data. `acknowledged` is how far its receiver has got, if the capture shows it.
    pub(crate) fn add(
        &mut self,
        chunk: StreamChunk,
        sender: Side,
        acknowledged: Option<u32>,
        sink: &mut PduSink<impl PduObserver>,
    ) {
        if self.dissect_as != DissectAs::Nothing {
            sink.analysis.on_segment(self.connection, &segment(chunk));
            let (order, mut take) = self.direction(sender, sink);
            order.add(chunk, acknowledged, &mut take);
        }
    }

    /// A side acknowledges what the other one has sent.
    pub(crate) fn acknowledge(&mut self, number: u32, by: Side, sink: &mut PduSink<impl PduObserver>) {
        if self.directions[by.other() as usize].0.has_hole() {
            let (order, mut take) = self.direction(by.other(), sink);
            order.release_until(number, &mut take);
        }
    }

    /// A side sends data, and has all before a sequence number. If the end of a PDU before that is not in the capture, the PDU is read
    /// now, because the data may be its response.
    pub(crate) fn give_up_until(&mut self, number: u32, by: Side, sink: &mut PduSink<impl PduObserver>) {
        let route = Route {
            sender: by.other(),
            ..self.route
        };
        let mut splitter = PduSplitter {
            connection: self.connection,
            route,
            dissect_as: &mut self.dissect_as,
            sink,
        };
        self.directions[route.sender as usize]
            .1
            .give_up_until(number, &mut |chunk| splitter.read(chunk));
    }

    /// Reads all that waits behind holes, requests first.
    pub(crate) fn flush(&mut self, sink: &mut PduSink<impl PduObserver>) {
        let client = sink
            .analysis
            .state
            .connection(self.connection)
            .client
            .unwrap_or(self.route.sender);
        for sender in [client, client.other()] {
            let (order, mut take) = self.direction(sender, sink);
            order.release_all(&mut take);
        }
    }

    /// The number of bytes that its buffers take.
    pub(crate) fn memory_usage(&self) -> usize {
        self.directions
            .iter()
            .map(|(order, reassembly)| order.memory_usage() + reassembly.memory_usage())
            .sum()
    }

    /// Frees the buffers that are empty.
    pub(crate) fn shrink(&mut self) {
        self.directions
            .iter_mut()
            .for_each(|(_, reassembly)| reassembly.shrink());
    }

    /// Frees all buffers.
    pub(crate) fn evict_buffers(&mut self, sink: &mut PduSink<impl PduObserver>) {
        self.flush(sink);
        self.directions
            .iter_mut()
            .for_each(|(_, reassembly)| reassembly.truncate());
    }

    /// The segments of a side, and what takes them when they are in order.
    fn direction<'a, W: PduObserver>(
        &'a mut self,
        sender: Side,
        sink: &'a mut PduSink<W>,
    ) -> (&'a mut ReorderBuffer, impl FnMut(StreamChunk) + use<'a, W>) {
        let (order, reassembly) = &mut self.directions[sender as usize];
        let route = Route { sender, ..self.route };
        let mut splitter = PduSplitter {
            connection: self.connection,
            route,
            dissect_as: &mut self.dissect_as,
            sink,
        };
        (order, move |chunk: StreamChunk| {
            let was_shortened = reassembly.add(chunk, &mut |chunk| splitter.read(chunk));
            splitter.sink.analysis.state.coverage.evicted_messages += u64::from(was_shortened);
        })
    }
}

/// A chunk as the analysis takes it.
pub(crate) fn segment(chunk: StreamChunk<'_>) -> Segment<'_> {
    let StreamChunk {
        sequence,
        captured,
        length,
        ..
    } = chunk;
    Segment {
        captured,
        length,
        sequence: Some((sequence, chunk.end())),
        max_size: MAX_SIZE,
    }
}

impl<W: PduObserver> PduSplitter<'_, W> {
    /// Reads a segment that continues nothing.
    fn read(&mut self, chunk: StreamChunk) -> Option<PartialPdu> {
        let (header, owner) = match *self.dissect_as {
            DissectAs::KafkaByPort(port) => self.owner(chunk, Some(port)),
            DissectAs::Kafka => self.owner(chunk, None),
            DissectAs::Tls => (0, SegmentProtocol::Tls),
            DissectAs::Nothing => return None,
        };
        let unfinished = match owner {
            SegmentProtocol::Kafka => self.read_pdus(chunk.skip(header)?),
            SegmentProtocol::Tls => self.read_records(chunk.skip(header)?),
            SegmentProtocol::Other => None,
        };
        unfinished.map(|it| it.shifted_by(header))
    }

    /// Whose a segment is. A connection that its port has lost can still be found by its content.
    fn owner(&mut self, chunk: StreamChunk, found_by_port: Option<u16>) -> (u32, SegmentProtocol) {
        let PduSink { analysis, tape, .. } = &mut *self.sink;
        let segment = segment(chunk);
        let connection = self.connection;
        let sender = self.route.sender;
        let arrival = IncomingSegment {
            segment,
            connection,
            sender,
            frame: chunk.frame_ref.frame,
            is_first_pass: true,
            found_by_port,
        };
        match analysis.classify_segment(&arrival) {
            (_, SegmentProtocol::Other) if analysis.starts_kafka(&self.route, &segment, tape) => {
                analysis.set_client(connection, sender);
                *self.dissect_as = DissectAs::Kafka;
                analysis.classify_segment(&IncomingSegment {
                    found_by_port: None,
                    ..arrival
                })
            }
            found => found,
        }
    }

    fn read_pdus(&mut self, chunk: StreamChunk) -> Option<PartialPdu> {
        let stray = self
            .sink
            .analysis
            .stray_bytes(self.connection, self.route.sender, &segment(chunk));
        if stray > 0 {
            self.dissect(chunk, stray, true);
        }
        let unfinished = units(chunk.skip(stray)?, pdu_length, |pdu, length| {
            self.dissect(pdu, length, false)
        });
        unfinished.map(|it| it.shifted_by(stray))
    }

    fn dissect(&mut self, chunk: StreamChunk, length: u32, stray: bool) {
        let PduSink {
            analysis,
            tape,
            observer: watcher,
        } = &mut *self.sink;
        let Route { ports, sender, .. } = self.route;
        let is_server = |side: &Side| *self.dissect_as == DissectAs::KafkaByPort(ports[*side as usize]);
        let pdu = Pdu {
            captured: &chunk.captured[..chunk.captured.len().min(length as usize)],
            length,
            frame: chunk.frame_ref,
            connection: self.connection,
            sender,
            server: [sender.other(), sender].into_iter().find(is_server),
            is_stray: stray,
            wanted_records: || W::RECORDS,
        };
        let summary = analysis.dissect(&pdu, Pass::First, tape);
        watcher.on_pdu(&summary, &pdu, tape, analysis);
    }

    fn read_records(&mut self, chunk: StreamChunk) -> Option<PartialPdu> {
        let connection = self.connection;
        let sighting = chunk.frame_ref;
        let sender = self.route.sender;
        let needs_more = self.sink.analysis.on_tls_segment(&TlsSegment {
            segment: segment(chunk),
            connection,
            frame: sighting,
            sender,
        });
        *self.dissect_as = if needs_more { DissectAs::Tls } else { DissectAs::Nothing };
        units(chunk, record_length, |_, _| {}).filter(|_| needs_more)
    }
}

/// Follows the lengths of the PDUs or records in a segment. `whole` gets each one that ends in it, with all behind it, and its length.
fn units(
    chunk: StreamChunk,
    measure: fn(&Segment) -> PduLength,
    mut whole: impl FnMut(StreamChunk, u32),
) -> Option<PartialPdu> {
    let mut at = 0;
    loop {
        let rest = chunk.skip(at)?;
        match measure(&segment(rest)) {
            PduLength::Known(length) if length <= rest.length => {
                whole(rest, length);
                at += length;
            }
            PduLength::Known(length) => {
                return Some(PartialPdu {
                    offset: at,
                    length: Some(length),
                });
            }
            PduLength::NeedMoreData => {
                return Some(PartialPdu {
                    offset: at,
                    length: None,
                });
            }
            PduLength::NotCaptured => return None,
        }
    }
}
