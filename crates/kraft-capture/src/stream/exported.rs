//! Finds the Kafka connections in a file of exported PDUs, which has payloads without TCP's headers.

use std::net::SocketAddr;

use foldhash::HashMap;
use kraft_net::tls::starts_with_record;
use kraft_net::{BySide, Route, Side, StreamChunk, proxy};
use kraft_protocol::util::FrameRef;

use super::dissector::StreamDissector;
use super::sink::DynSink;
use super::splitter::DissectAs;
use crate::network::link::ExportedHeader;

/// The endpoints of a connection. Side A has the lower port.
type Endpoints = [SocketAddr; 2];

/// What the table of streams does not know about the exported connections.
#[derive(Debug, Default)]
pub(crate) struct ExportedConnections {
    all: HashMap<Endpoints, ExportedConnection>,
    /// The number of connections so far.
    count: u32,
    /// The number of PDUs with TLS records on a port of Kafka.
    pub(crate) encrypted_pdus: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ExportedConnection {
    /// The index in the table of streams. It counts down, so that TCP's tracker never has the same one.
    pub(super) index: u32,
    /// For decrypted bytes, which have no sequence numbers: how many of them each side has sent in complete messages.
    positions: BySide<u32>,
}

/// A payload on a Kafka connection.
pub(super) struct ExportedPayload<'a, 'c> {
    pub(super) connection: &'c mut ExportedConnection,
    /// The dissector, if the connection is new.
    pub(super) new_dissector: Option<StreamDissector>,
    chunk: StreamChunk<'a>,
    sender: Side,
    is_decrypted: bool,
}

impl ExportedConnections {
    /// Returns `None` unless the payload has Kafka in plaintext.
    pub(super) fn find<'a>(
        &mut self,
        header: &ExportedHeader,
        captured: &'a [u8],
        frame_ref: FrameRef,
        sink: &mut DynSink,
    ) -> Option<ExportedPayload<'a, '_>> {
        let (endpoints, route) = route_of(header);
        let known = self.all.get(&endpoints);
        let position = known.map_or(0, |connection| connection.positions[route.sender]);
        let chunk = StreamChunk {
            sequence: header.sequence.unwrap_or(position),
            captured,
            length: header.length,
            frame_ref,
        };
        let mut chunk = chunk.skip(0)?;
        let mut new_dissector = None;
        if known.is_none() {
            chunk = chunk.skip(proxy::header_length(captured))?;
            let dissect_as = self.recognize(header, &route, chunk, sink)?;
            self.count += 1;
            let index = u32::MAX - self.count;
            let positions = BySide::both(0);
            self.all.insert(endpoints, ExportedConnection { index, positions });
            let dissector = StreamDissector::new(index, route, dissect_as, BySide::both(None), &mut sink.analysis);
            new_dissector = Some(dissector);
        }
        Some(ExportedPayload {
            connection: self.all.get_mut(&endpoints)?,
            new_dissector,
            chunk,
            sender: route.sender,
            is_decrypted: header.sequence.is_none(),
        })
    }

    fn recognize(
        &mut self,
        header: &ExportedHeader,
        route: &Route,
        chunk: StreamChunk,
        sink: &mut DynSink,
    ) -> Option<DissectAs> {
        let ports = &sink.analysis.state().capture.ports;
        let server_port = route.ports.iter().copied().find(|port| ports.is_server_port(*port));
        let has_tls_port = route.ports.iter().any(|port| ports.is_tls_only_port(*port));
        let is_expected = header.is_kafka || server_port.is_some();
        if starts_with_record(chunk.captured) {
            self.encrypted_pdus += u64::from(is_expected || has_tls_port);
            return None;
        }
        if sink.analysis.starts_kafka(route, &chunk.to_segment(), &mut sink.tape) {
            return Some(DissectAs::Kafka);
        }
        is_expected.then(|| DissectAs::KafkaByPort(server_port.unwrap_or(route.ports[Side::A])))
    }

    /// Forgets the connections for whose index `is_live` is false.
    pub(super) fn evict(&mut self, is_live: impl Fn(u32) -> bool) {
        self.all.retain(|_, connection| is_live(connection.index));
    }
}

impl ExportedPayload<'_, '_> {
    /// Dissects the complete messages. Wireshark exports an incomplete one again when it has reassembled it.
    pub(super) fn dissect(self, dissector: &mut StreamDissector, sink: &mut DynSink) {
        let length = dissector.add_exported(self.chunk, self.sender, self.is_decrypted, sink);
        self.connection.positions[self.sender] = self.chunk.sequence.wrapping_add(length);
    }
}

fn route_of(header: &ExportedHeader) -> (Endpoints, Route) {
    let mut endpoints = header.endpoints;
    endpoints.sort_by_key(|endpoint| (endpoint.port(), endpoint.ip()));
    let route = Route {
        hosts: Some(BySide(endpoints.map(|endpoint| endpoint.ip()))),
        ports: BySide(endpoints.map(|endpoint| endpoint.port())),
        sender: if endpoints == header.endpoints {
            Side::A
        } else {
            Side::B
        },
        server_port: None,
    };
    (endpoints, route)
}
