//! Keeps the buffers of one connection, through which its segments reach the splitter in order.

use kraft_analysis::Analysis;
use kraft_net::{BySide, ReorderBuffer, Route, Side, StreamChunk};
use kraft_protocol::util::ConnectionId;

use super::reassembly::Reassembler;
use super::sink::DynSink;
use super::splitter::{DissectAs, PduSplitter, StreamState};
use super::tls::stream::TlsStream;

/// The buffers for one direction of a connection.
#[derive(Debug)]
struct DirectionBuffers {
    reorder: ReorderBuffer,
    reassembler: Reassembler,
}

/// Reorders, reassembles and dissects the payload of one connection.
#[derive(Debug)]
pub(crate) struct StreamDissector {
    state: StreamState,
    /// Indexed by the sending [`Side`].
    directions: BySide<DirectionBuffers>,
}

impl StreamDissector {
    /// Starts to dissect the TCP connection with this `index`. `first_seqs` has the sequence number at which each side's
    /// data starts, if that is known.
    pub(crate) fn new(
        index: u32,
        route: Route,
        dissect_as: DissectAs,
        first_seqs: BySide<Option<u32>>,
        analysis: &mut Analysis,
    ) -> StreamDissector {
        let connection = (dissect_as != DissectAs::UnknownTls).then(|| analysis.add_connection(&route));
        if let (Some(connection), DissectAs::Kafka) = (connection, dissect_as) {
            analysis.set_client(connection, route.sender);
        }
        let directions = first_seqs.map(|first_seq| DirectionBuffers {
            reorder: ReorderBuffer::starting_at(first_seq),
            reassembler: Reassembler::default(),
        });
        let state = StreamState {
            index,
            connection,
            route,
            dissect_as,
            tls: None,
        };
        StreamDissector { state, directions }
    }

    /// The id of the connection in the analysis, if it has one.
    pub(crate) const fn connection(&self) -> Option<ConnectionId> {
        self.state.connection
    }

    /// Adds the payload of a segment. `peer_ack` is the receiver's last acknowledgment number, if one was captured.
    pub(crate) fn add(&mut self, chunk: StreamChunk, sender: Side, peer_ack: Option<u32>, sink: &mut DynSink) {
        if self.state.dissect_as == DissectAs::Nothing {
            return;
        }
        if let Some(connection) = self.connection() {
            sink.analysis.on_segment(connection, &chunk.to_segment());
        }
        let (buffers, mut splitter) = self.direction(sender, sink);
        buffers.reorder.add(chunk, peer_ack, &mut |chunk| {
            splitter.reassemble(chunk, &mut buffers.reassembler);
        });
    }

    /// Dissects the payload of an exported PDU. Returns the number of bytes before the incomplete message at its end.
    pub(crate) fn add_exported(
        &mut self,
        chunk: StreamChunk,
        sender: Side,
        is_decrypted: bool,
        sink: &mut DynSink,
    ) -> u32 {
        let Some(connection) = self.connection() else {
            return chunk.length;
        };
        sink.analysis.on_segment(connection, &chunk.to_segment());
        if is_decrypted {
            sink.analysis.on_decrypted(connection, sender, chunk.length);
        }
        let (_, mut splitter) = self.direction(sender, sink);
        let partial = splitter.split_kafka(connection, chunk);
        partial.map_or(chunk.length, |partial| partial.offset)
    }

    /// Processes an ACK from `receiver`. Segments no longer wait for a hole that it acknowledges.
    pub(crate) fn on_ack(&mut self, ack: u32, receiver: Side, sink: &mut DynSink) {
        let (buffers, mut splitter) = self.direction(receiver.other(), sink);
        if buffers.reorder.has_hole() {
            buffers
                .reorder
                .release_until(ack, &mut |chunk| splitter.reassemble(chunk, &mut buffers.reassembler));
        }
    }

    /// Processes an ACK from `receiver` that carries data. If it acknowledges a PDU whose end is missing from the
    /// capture, that PDU is dissected now, because the data may be its response.
    pub(crate) fn on_ack_with_data(&mut self, ack: u32, receiver: Side, sink: &mut DynSink) {
        let (buffers, mut splitter) = self.direction(receiver.other(), sink);
        buffers
            .reassembler
            .give_up_until(ack, &mut |chunk| splitter.split(chunk));
    }

    /// Dissects all segments that wait behind holes, requests first, and the TLS records that wait for their secrets.
    pub(crate) fn flush(&mut self, sink: &mut DynSink) {
        let client = self
            .connection()
            .and_then(|id| sink.analysis.state().connection(id).client);
        let client = client.unwrap_or(self.state.route.sender);
        for sender in [client, client.other()] {
            let (buffers, mut splitter) = self.direction(sender, sink);
            buffers
                .reorder
                .release_all(&mut |chunk| splitter.reassemble(chunk, &mut buffers.reassembler));
        }
        self.release_held(sink);
    }

    /// Decrypts the TLS records that wait for their secrets, as far as that is possible by now.
    pub(crate) fn release_held(&mut self, sink: &mut DynSink) {
        if let Some(mut tls) = self.state.tls.take() {
            let (_, mut splitter) = self.direction(self.state.route.sender, sink);
            splitter.decrypt_held(&mut tls);
            self.state.tls = Some(tls);
        }
    }

    /// The size of all buffers in bytes.
    pub(crate) fn memory_usage(&self) -> usize {
        self.directions
            .iter()
            .map(|buffers| buffers.reorder.memory_usage() + buffers.reassembler.memory_usage())
            .chain(self.state.tls.as_deref().map(TlsStream::memory_usage))
            .sum()
    }

    fn reassemblers(&mut self) -> impl Iterator<Item = &mut Reassembler> {
        let of_plaintext = self.state.tls.iter_mut().flat_map(|tls| tls.reassemblers.iter_mut());
        self.directions
            .iter_mut()
            .map(|buffers| &mut buffers.reassembler)
            .chain(of_plaintext)
    }

    /// Frees the buffers that are empty.
    pub(crate) fn shrink(&mut self) {
        for reassembler in self.reassemblers() {
            reassembler.shrink();
        }
    }

    /// Frees all buffers. Incomplete PDUs keep only their first bytes.
    pub(crate) fn evict_buffers(&mut self, sink: &mut DynSink) {
        self.flush(sink);
        for reassembler in self.reassemblers() {
            reassembler.truncate();
        }
    }

    /// The buffers for the data of `sender`, and the splitter that consumes their output.
    fn direction<'a, 'o>(
        &'a mut self,
        sender: Side,
        sink: &'a mut DynSink<'o>,
    ) -> (&'a mut DirectionBuffers, PduSplitter<'a, 'o>) {
        let splitter = PduSplitter {
            stream: &mut self.state,
            sender,
            sink,
        };
        (&mut self.directions[sender], splitter)
    }
}
