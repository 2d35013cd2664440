//! Decides which protocol a TCP segment carries. Wireshark and the offline reader both ask, and then pass the data on
//! accordingly.

use kraft_net::ports::resembles_default_port;
use kraft_net::{
    ForeignProtocol, MAX_SIZE, RequestLikelihood, Route, Segment, SenderRole, SentPayload, Side,
    detect_foreign_protocol, find_produce, is_kafka_connection, may_start_request, proxy, request_likelihood,
};
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::{ConnectionId, Direction};
use kraft_state::pdu::is_expected_response;

use super::Analysis;

/// The protocol of the data in a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SegmentProtocol {
    /// Kafka. The data is split into PDUs.
    Kafka,
    /// TLS. The data is split into TLS records, as is all later data on the connection.
    Tls,
    /// Another protocol. The data is left to other dissectors.
    Other,
}

/// A segment of a connection that is assumed to be Kafka.
#[derive(Clone, Copy, Debug)]
pub struct IncomingSegment<'a> {
    /// The payload.
    pub segment: Segment<'a>,
    /// The connection that carries the segment.
    pub connection: ConnectionId,
    /// The side that has sent the segment.
    pub sender: Side,
    /// The frame number.
    pub frame: u32,
    /// Whether the segment is seen for the first time.
    pub is_first_pass: bool,
    /// The port, if it is the only evidence that the connection is Kafka.
    pub found_by_port: Option<u16>,
}

/// A quick check before [`Analysis::starts_kafka`]. Hardly any segment of another protocol passes it.
#[inline]
pub fn may_start_kafka(captured: &[u8]) -> bool {
    may_start_request(&captured[proxy::header_length(captured) as usize..])
}

impl Analysis {
    /// Adds a connection for the payload of the current frame. Wireshark asks for each half of a redirected connection, and
    /// gets the same one.
    pub fn add_connection(&mut self, route: &Route) -> ConnectionId {
        if let Some(id) = self
            .current_stream()
            .and_then(|(stream, _)| stream.sidecar.and(stream.connection))
        {
            return id;
        }

        let tracked = self.tracked_route(route);
        let route = tracked.as_ref().unwrap_or(route);
        let id = self.state.add_connection(route.socket_addrs());
        let expected_client = route.client(&self.state.capture.ports);
        let connection = self.state.connection_mut(id);
        connection.expected_client = expected_client;
        connection.transport.gaps.lacks_tcp = self.segment.is_none();
        // Without the TCP handshake, the capture may begin in the middle of a message.
        if route.server_port.is_none() {
            connection.transport.gaps.lacks_start = true;
        }
        if tracked.is_some() {
            self.attach_connection(id);
        }
        id
    }

    /// The server's port, if the current segment has to be read as if the user had listed that port. That applies to the first
    /// bytes for a [known server](kraft_state::State::is_known_server), and to both halves of a redirected Kafka connection.
    pub fn implied_port(&self) -> Option<u16> {
        let header = &self.segment.as_ref()?.header;
        if header.length == 0 {
            return None;
        }
        let (stream, sender) = self.current_stream()?;
        if stream.sidecar.is_some() {
            let server = if stream.sidecar == Some(header.destination) {
                sender.other()
            } else {
                sender
            };
            let port = stream.addresses[server].port();
            let ports = &self.state.capture.ports;
            if stream.connection.is_some()
                || ports.is_server_port(port)
                || (header.is_tls && ports.is_tls_only_port(port))
            {
                return Some(port);
            }
        }
        let server = stream.addresses[sender.other()];
        let is_first = stream.tcp.client == Some(sender) && stream.tcp.first_byte(sender) == Some(header.payload_seq());
        let is_named = || self.state.capture.ports.is_server_port(server.port());
        (is_first && (is_named() || self.state.is_known_server(server))).then_some(server.port())
    }

    /// Whether a connection that no dissector has claimed is Kafka from this segment on. The sender is then its
    /// [client](Analysis::set_client).
    ///
    /// Some responses look like requests, so data from the server never counts.
    pub fn starts_kafka(&self, route: &Route, segment: &Segment, tape: &mut Tape) -> bool {
        let route = &self.tracked_route(route).unwrap_or(*route);
        if self.begins_with_request(route, segment, tape) {
            return true;
        }
        self.may_continue_request(route) && find_produce(segment.captured, segment.max_size).is_some()
    }

    /// Whether a segment may start in the middle of a request. The search for the next request costs time for each
    /// byte, so it is only done if the receiver is likely to be a broker.
    fn may_continue_request(&self, route: &Route) -> bool {
        let port = route.ports[route.sender.other()];
        route.server_port.is_none()
            && (route.client(&self.state.capture.ports) == Some(route.sender)
                || resembles_default_port(port)
                || self.goes_to_known_server(route))
    }

    /// Whether the current segment has the first request of a connection that began before the capture. Wireshark may
    /// have given such a connection to another dissector, because of a response or the middle of a message.
    pub fn resumes_kafka(&self, payload: &Segment, tape: &mut Tape) -> bool {
        let Some((stream, sender)) = self.current_stream() else {
            return false;
        };
        if stream.tcp.has_handshake() || payload.length == 0 {
            return false;
        }
        let is_recognized = stream
            .connection
            .map(|id| self.state.connection(id))
            .is_some_and(|connection| {
                connection.client.is_some() || connection.transport.is_kafka_at(stream.last_frame.frame)
            });
        !is_recognized && self.starts_kafka(&stream.route(sender), payload, tape)
    }

    fn begins_with_request(&self, route: &Route, segment: &Segment, tape: &mut Tape) -> bool {
        let Some(payload) = segment.slice_from(proxy::header_length(segment.captured)) else {
            return false;
        };
        let initiator = route.initiator();
        if !may_start_request(payload.captured) || initiator.is_some_and(|initiator| initiator != route.sender) {
            return false;
        }

        let role = if self.goes_to_known_server(route) {
            SenderRole::ClientOfKnownServer
        } else if route.client(&self.state.capture.ports) == Some(route.sender) {
            SenderRole::Client
        } else if route.ports[route.sender] > route.ports[route.sender.other()] {
            SenderRole::LikelyClient
        } else {
            SenderRole::Unknown
        };
        is_kafka_connection(payload.captured, payload.length, payload.max_size, role, tape)
    }

    fn goes_to_known_server(&self, route: &Route) -> bool {
        let addresses = route.socket_addrs();
        addresses.is_some_and(|addresses| self.state.is_known_server(addresses[route.sender.other()]))
    }

    /// Records which side is the client, after it has [started](Analysis::starts_kafka) a connection with a request.
    pub fn set_client(&mut self, connection: ConnectionId, sender: Side) {
        self.state.connection_mut(connection).client = Some(sender);
    }

    /// Records that a host begins to dissect a connection with `length` bytes that it has joined from several segments.
    pub fn on_joined_start(&mut self, connection: ConnectionId, length: u32) {
        let Some((stream, _)) = self.current_stream() else {
            return;
        };
        let sent: u64 = stream.tcp.sent.iter().map(SentPayload::bytes).sum();
        if stream.tcp.has_handshake() && sent == u64::from(length) {
            self.state.connection_mut(connection).transport.gaps.lacks_start = false;
        }
    }

    /// Tells requests from responses by their content, on a connection without addresses. `captured` starts with the
    /// size prefix, and `tape` is scratch space. Side A becomes the client. Call this only in the first pass.
    pub fn infer_direction(&mut self, connection: ConnectionId, captured: &[u8], tape: &mut Tape) -> Direction {
        let connection = self.state.connection_mut(connection);
        connection.expected_client = Some(Side::A);

        let length = captured.len() as u32;
        if request_likelihood(captured, length) == RequestLikelihood::Strong {
            return Direction::Request;
        }
        if is_expected_response(captured, connection) {
            return Direction::Response;
        }
        let continues_request = !connection.transport.flows[Side::A].is_between_messages();
        if continues_request || is_kafka_connection(captured, length, MAX_SIZE, SenderRole::Client, tape) {
            Direction::Request
        } else {
            Direction::Response
        }
    }

    /// Whether requests were read on a connection without TLS. From then on, it is Kafka whatever its port is.
    pub fn is_plaintext_kafka(&self, connection: ConnectionId) -> bool {
        self.state.connection(connection).is_plaintext()
    }

    /// Records whether a segment was truncated by the capture. Call this in the first pass, before any reassembly.
    #[inline]
    pub fn on_segment(&mut self, connection: ConnectionId, segment: &Segment) {
        if segment.captured.len() < segment.length as usize {
            self.state.connection_mut(connection).transport.gaps.is_truncated = true;
            self.record_gap(connection);
        }
    }

    /// Records that the current segment shows a gap in its connection.
    fn record_gap(&mut self, connection: ConnectionId) {
        if let Some(current) = &self.segment {
            self.state.record_gap(connection, current.frame());
        }
    }

    /// The number of bytes at the start of a Kafka segment that belong to no known PDU: all of them if no PDU starts in
    /// the segment. Returns `None` if the host has to pass the whole segment again, together with the next one.
    ///
    /// Call this only in the first pass; later passes use the recorded PDUs.
    pub fn stray_bytes(&mut self, connection: ConnectionId, sender: Side, segment: &Segment) -> Option<u32> {
        if self.state.connection(connection).transport.flows[sender].follows_gap(segment) {
            self.record_gap(connection);
        }
        let now = self.state.capture.clock.now().unwrap_or(self.state.now);
        let connection = self.state.connection_mut(connection);
        connection.transport.read[sender].message_started_at = now;
        let stray = connection.first_pdu(sender, segment).unwrap_or(segment.length);
        if connection.transport.flows[sender].defers(segment, stray) {
            None
        } else {
            Some(stray)
        }
    }

    /// Whether the incomplete PDU in the last segment has to be passed again with the next one, whatever its size is.
    pub fn has_candidate(&self, connection: ConnectionId, sender: Side) -> bool {
        self.state.connection(connection).transport.flows[sender].has_candidate()
    }

    /// Returns the length of the PROXY protocol header at the start of a segment, and the protocol of the data after it.
    #[inline]
    pub fn classify_segment(&mut self, incoming: &IncomingSegment) -> (u32, SegmentProtocol) {
        let header_length = proxy::header_length(incoming.segment.captured);
        (header_length, self.payload_protocol(incoming, header_length))
    }

    #[inline]
    fn payload_protocol(&mut self, incoming: &IncomingSegment, header_length: u32) -> SegmentProtocol {
        let connection = self.state.connection_mut(incoming.connection);
        let payload = &incoming.segment.captured[header_length as usize..];
        if header_length > 0 && payload.is_empty() {
            return SegmentProtocol::Other;
        }
        // A TLS listener may respond to a plaintext client with an alert. That connection stays Kafka.
        if detect_foreign_protocol(payload) == Some(ForeignProtocol::Tls) && !connection.is_plaintext() {
            return SegmentProtocol::Tls;
        }

        let Some(port) = incoming.found_by_port else {
            return SegmentProtocol::Kafka;
        };
        if header_length > 0 {
            return SegmentProtocol::Kafka;
        }
        if incoming.is_first_pass {
            let sender = incoming.sender;
            let has_port = |side: Side| connection.endpoints[side].port == port;
            let from_client = has_port(sender.other()) && !has_port(sender);
            connection.release_if_foreign(sender, from_client, incoming.frame, &incoming.segment);
            if !connection.transport.is_kafka_at(incoming.frame) {
                connection.latency.wire.on_unread_bytes(sender);
            }
        }
        if connection.transport.is_kafka_at(incoming.frame) {
            SegmentProtocol::Kafka
        } else {
            SegmentProtocol::Other
        }
    }
}
