//! Synthetic traffic: dissects messages from an independent encoder (kafka-protocol) in order, like Wireshark, and
//! collects the findings.

use std::net::{Ipv6Addr, SocketAddr};

use bytes::BytesMut;
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request};
use kraft_analysis::{Analysis, Dissection, Pass, Pdu};
use kraft_net::{BySide, Segment, SeqRange, Side, StreamGaps, TcpEvent, TcpFrame, seen};
use kraft_protocol::bytes::{ByteRange, Tape, TapeEvent};
use kraft_protocol::util::{ConnectionId, FrameRef, Timestamp};
use kraft_report::TappedPdu;
use kraft_state::Closing;

use super::expert_items::{ExpertItem, pdu_expert_items};
use super::staging::state_mut;

/// A host, identified by the last bytes of its IPv6 address.
pub type Address = u64;

/// The host of the controller.
pub const CONTROLLER: Address = 0;
/// The host of a broker or client.
pub const HOST_1: Address = 1;
/// The host of a second broker or client.
pub const HOST_2: Address = 2;
/// The host of a second controller.
pub const CONTROLLER_2: Address = 3;

/// The start time of every scenario, in nanoseconds since the epoch.
const START_NS: i64 = 1_700_000_000_000_000_000;

/// A sequence of messages that a test builds. Each message has its own frame, numbered from 1. Time only advances with
/// [`Scenario::pause`].
pub struct Scenario {
    /// The state after all messages so far.
    pub analysis: Analysis,
    /// All messages so far.
    pub messages: Vec<SentMessage>,
    /// The client id of subsequent requests.
    pub client_id: &'static str,
    connections: Vec<Connection>,
    time_ns: i64,
}

/// Identifies a connection in a [`Scenario`].
#[derive(Clone, Copy)]
pub struct ConnectionHandle(usize);

/// The endpoints of a connection, and the correlation id and version of its last request.
struct Connection {
    id: ConnectionId,
    client: Address,
    server: Address,
    correlation_id: i32,
    version: i16,
    /// The [`seen`] bits after the last TCP frame.
    completeness: u8,
}

/// One message, with the result of its first pass.
pub struct SentMessage {
    /// The bytes that were captured.
    pub bytes: Vec<u8>,
    /// The decoded fields.
    pub tape: Tape,
    /// The API, direction and pairing of the message.
    pub dissection: Dissection,
    /// The PDU that was passed to `Analysis::dissect`, without its bytes.
    template: Pdu<'static>,
}

impl Default for Scenario {
    fn default() -> Scenario {
        Scenario::new()
    }
}

impl Scenario {
    /// An empty scenario.
    pub fn new() -> Scenario {
        Scenario {
            analysis: Analysis::default(),
            messages: Vec::new(),
            client_id: "broker",
            connections: Vec::new(),
            time_ns: START_NS,
        }
    }

    /// Opens a connection from `client` to [`CONTROLLER`].
    pub fn connect(&mut self, client: Address) -> ConnectionHandle {
        self.connect_to(client, CONTROLLER)
    }

    /// Opens a connection from `client` to port 9093 of `server`.
    pub fn connect_to(&mut self, client: Address, server: Address) -> ConnectionHandle {
        let id = state_mut(&mut self.analysis).add_connection(Some(endpoints(client, server)));
        self.connections.push(Connection {
            id,
            client,
            server,
            correlation_id: -1,
            version: 0,
            completeness: 0,
        });
        ConnectionHandle(self.connections.len() - 1)
    }

    /// Records that a snap length has cut a segment of a connection.
    pub fn cut_segment(&mut self, handle: ConnectionHandle) {
        let id = self.connections[handle.0].id;
        let state = state_mut(&mut self.analysis);
        state.connection_mut(id).transport.gaps.is_truncated = true;
        state.record_gap(id, state.latest_frame());
    }

    /// Closes a connection from the given side.
    pub fn close(&mut self, handle: ConnectionHandle, by: Side) {
        let id = self.connections[handle.0].id;
        let state = state_mut(&mut self.analysis);
        state.connection_mut(id).close(Closing {
            by,
            frame: self.messages.len() as u32,
            is_reset: false,
            has_received_all: true,
        });
        state.record_unanswered_records(id);
    }

    /// Adds a TCP frame without a message. `completeness` has the [`seen`] bits of the connection so far.
    /// `unacknowledged` is the number of the client's bytes that the server has not received.
    pub fn tcp_frame(&mut self, handle: ConnectionHandle, completeness: u8, sender: Side, unacknowledged: u32) {
        self.tcp_frame_with_loss(handle, completeness, sender, unacknowledged, [0; 2]);
    }

    /// Like [`Self::tcp_frame`], with retransmissions. `lost` has the sizes of the segments that the client and the
    /// server retransmit because they are never acknowledged.
    pub fn tcp_frame_with_loss(
        &mut self,
        handle: ConnectionHandle,
        completeness: u8,
        sender: Side,
        unacknowledged: u32,
        lost: [u32; 2],
    ) {
        let mut frame = self.next_tcp_frame(handle, completeness, sender);
        frame.unacknowledged = BySide([Some(unacknowledged), Some(0)]);
        frame.lost_segment_size = BySide(lost);
        if sender == Side::A && lost[0] > 0 && completeness & (seen::FIN | seen::RST) == 0 {
            frame.event = Some(TcpEvent::DataRetransmitted);
        }
        self.record_tcp_frame(handle, &frame);
    }

    /// Adds a frame in which the server acknowledges a request that was not captured.
    pub fn lose_request(&mut self, handle: ConnectionHandle) {
        let mut frame = self.next_tcp_frame(handle, seen::DATA, Side::B);
        frame.follows_gap = true;
        frame.gaps.missing_places = 1;
        self.record_tcp_frame(handle, &frame);
    }

    /// A frame of a connection on which nothing is lost or missing.
    fn next_tcp_frame(&self, handle: ConnectionHandle, completeness: u8, sender: Side) -> TcpFrame {
        let connection = &self.connections[handle.0];
        let client = if completeness & seen::SYN != 0 {
            Some(Side::A)
        } else {
            None
        };
        TcpFrame {
            event: TcpEvent::of_flags(connection.completeness, completeness, client == Some(sender)),
            completeness,
            frame_ref: FrameRef {
                frame: self.messages.len() as u32,
                time: Timestamp(self.time_ns),
            },
            sender,
            client,
            addresses: endpoints(connection.client, connection.server),
            translated_server: None,
            sidecar: None,
            is_tls: false,
            has_proxy_header: false,
            sent: BySide([Some(100); 2]),
            unacknowledged: BySide([Some(0); 2]),
            lost_segment_size: BySide::both(0),
            syns: 1,
            follows_gap: false,
            gaps: StreamGaps {
                captured_sides: BySide::both(true),
                ..StreamGaps::default()
            },
        }
    }

    fn record_tcp_frame(&mut self, handle: ConnectionHandle, frame: &TcpFrame) {
        let connection = &mut self.connections[handle.0];
        connection.completeness = frame.completeness;
        self.analysis.on_frame(frame.frame_ref, Timestamp(START_NS));
        self.analysis.on_tcp_frame(frame, Some(connection.id));
    }

    /// The last message.
    pub fn last(&self) -> &SentMessage {
        &self.messages[self.messages.len() - 1]
    }

    /// Advances the clock.
    pub fn pause(&mut self, milliseconds: i64) {
        self.time_ns += milliseconds * 1_000_000;
    }

    /// The time of the next message, in milliseconds since the epoch.
    pub fn time_ms(&self) -> i64 {
        self.time_ns / 1_000_000
    }

    /// Sends a request.
    pub fn request<R: Request>(&mut self, handle: ConnectionHandle, version: i16, request: &R) {
        self.request_with(handle, version, request, |bytes| bytes);
    }

    /// Sends a request after applying `change` to its encoded bytes.
    pub fn request_with<R: Request>(
        &mut self,
        handle: ConnectionHandle,
        version: i16,
        request: &R,
        change: impl Fn(Vec<u8>) -> Vec<u8>,
    ) {
        let bytes = change(self.encode_request(handle, version, request));
        self.client_bytes(handle, bytes);
    }

    /// Sends raw bytes from the client as one PDU.
    pub fn client_bytes(&mut self, handle: ConnectionHandle, bytes: Vec<u8>) {
        self.dissect(bytes, self.pdu_template(handle, Side::A));
    }

    /// Sends raw bytes from the server as one PDU.
    pub fn server_bytes(&mut self, handle: ConnectionHandle, bytes: Vec<u8>) {
        self.dissect(bytes, self.pdu_template(handle, Side::B));
    }

    /// Sends a request of which only the prefix that `cut` returns is captured.
    pub fn truncated_request<R: Request>(
        &mut self,
        handle: ConnectionHandle,
        version: i16,
        request: &R,
        cut: impl Fn(&[u8]) -> &[u8],
    ) {
        let bytes = self.encode_request(handle, version, request);
        self.dissect(
            cut(&bytes).to_vec(),
            Pdu {
                length: bytes.len() as u32,
                ..self.pdu_template(handle, Side::A)
            },
        );
    }

    /// Sends only the size prefix of a response of `size` bytes.
    pub fn begin_response(&mut self, handle: ConnectionHandle, size: u32) {
        let captured = &size.to_be_bytes();
        let sequence = Some(SeqRange { start: 1, end: 5 });
        let segment = Segment {
            captured,
            length: 4,
            sequence,
            max_size: 1 << 20,
        };
        state_mut(&mut self.analysis)
            .connection_mut(self.connections[handle.0].id)
            .first_pdu(Side::B, &segment);
    }

    /// Sends the response to the last request of the connection, in the version of that request.
    pub fn respond<R: Encodable + HeaderVersion>(&mut self, handle: ConnectionHandle, response: &R) {
        self.respond_in_version(handle, self.connections[handle.0].version, response);
    }

    /// Sends the response to the last request of the connection, in the given version.
    pub fn respond_in_version<R: Encodable + HeaderVersion>(
        &mut self,
        handle: ConnectionHandle,
        version: i16,
        response: &R,
    ) {
        self.truncated_response(handle, version, response, usize::MAX);
    }

    /// Like [`Self::respond_in_version`], but at most `captured` bytes are captured.
    pub fn truncated_response<R: Encodable + HeaderVersion>(
        &mut self,
        handle: ConnectionHandle,
        version: i16,
        response: &R,
        captured: usize,
    ) {
        let header = ResponseHeader::default().with_correlation_id(self.connections[handle.0].correlation_id);
        let mut bytes = framed(&header, R::header_version(version), response, version);
        let pdu = Pdu {
            length: bytes.len() as u32,
            ..self.pdu_template(handle, Side::B)
        };
        bytes.truncate(captured);
        self.dissect(bytes, pdu);
    }

    /// Like [`Self::respond`], but applies `change` to the encoded bytes.
    pub fn respond_with<R: Encodable + HeaderVersion>(
        &mut self,
        handle: ConnectionHandle,
        response: &R,
        change: impl Fn(Vec<u8>) -> Vec<u8>,
    ) {
        let Connection {
            correlation_id,
            version,
            ..
        } = self.connections[handle.0];
        let header = ResponseHeader::default().with_correlation_id(correlation_id);
        let bytes = change(framed(&header, R::header_version(version), response, version));
        self.dissect(bytes, self.pdu_template(handle, Side::B));
    }

    /// Sends bytes from the client that cannot be assigned to a message.
    pub fn stray_client_bytes(&mut self, handle: ConnectionHandle, bytes: Vec<u8>) {
        self.dissect(
            bytes,
            Pdu {
                is_stray: true,
                ..self.pdu_template(handle, Side::A)
            },
        );
    }

    /// Sends bytes from the server that cannot be assigned to a message.
    pub fn stray_server_bytes(&mut self, handle: ConnectionHandle, bytes: Vec<u8>) {
        self.dissect(
            bytes,
            Pdu {
                is_stray: true,
                ..self.pdu_template(handle, Side::B)
            },
        );
    }

    /// The expert items of a message: first the decoding faults, then the findings of rules.
    pub fn expert_items(&self, message: &SentMessage) -> Vec<ExpertItem> {
        let id = message.dissection.id.expect("every message is recorded");
        message
            .tape
            .events()
            .iter()
            .filter_map(fault_item)
            .chain(pdu_expert_items(&self.analysis, id))
            .collect()
    }

    /// A message in the form in which taps receive it.
    pub fn tapped(&self, message: &SentMessage) -> TappedPdu {
        let pdu = Pdu {
            captured: &message.bytes,
            ..message.template
        };
        message
            .dissection
            .set_name_origin(pdu.connection, self.analysis.state());
        TappedPdu::new(&message.dissection, &pdu, &message.tape, self.analysis.state())
            .expect("every message is recorded")
    }

    /// Dissects the message at `index` again, as Wireshark does after the first pass.
    pub fn redissect(&mut self, index: usize) -> Tape {
        let message = &self.messages[index];
        let pdu = Pdu {
            captured: &message.bytes,
            ..message.template
        };
        let mut tape = Tape::new();
        self.analysis
            .dissect(&pdu, Pass::Again(message.dissection.id), &mut tape);
        tape
    }

    fn encode_request<R: Request>(&mut self, handle: ConnectionHandle, version: i16, request: &R) -> Vec<u8> {
        let connection = &mut self.connections[handle.0];
        connection.correlation_id += 1;
        connection.version = version;
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(connection.correlation_id)
            .with_client_id(Some(self.client_id.into()));
        framed(&header, R::header_version(version), request, version)
    }

    /// The next PDU of a connection, without its bytes and length.
    fn pdu_template(&self, handle: ConnectionHandle, sender: Side) -> Pdu<'static> {
        Pdu {
            captured: &[],
            length: 0,
            frame: FrameRef {
                frame: self.messages.len() as u32 + 1,
                time: Timestamp(self.time_ns),
            },
            connection: self.connections[handle.0].id,
            sender,
            server: Some(Side::B),
            is_stray: false,
            wanted_records: || kraft_protocol::decode::RecordsWanted::All,
        }
    }

    /// Dissects and stores a message. Its length on the wire is that of `bytes`, unless `template` has a larger one.
    fn dissect(&mut self, bytes: Vec<u8>, template: Pdu<'static>) {
        let template = Pdu {
            length: template.length.max(bytes.len() as u32),
            ..template
        };
        let mut tape = Tape::new();
        self.analysis.on_frame(template.frame, Timestamp(START_NS));
        let pdu = Pdu {
            captured: &bytes,
            ..template
        };
        let dissection = self.analysis.dissect(&pdu, Pass::First, &mut tape);
        self.messages.push(SentMessage {
            bytes,
            tape,
            dissection,
            template,
        });
    }
}

/// The addresses of a client and a server.
fn endpoints(client: Address, server: Address) -> BySide<SocketAddr> {
    let end = |host: Address, port| SocketAddr::from((Ipv6Addr::from(u128::from(host)), port));
    BySide([end(client, 40_000), end(server, 9093)])
}

/// Encodes a header and a body, and prepends the size prefix.
fn framed(header: &impl Encodable, header_version: i16, body: &impl Encodable, version: i16) -> Vec<u8> {
    let mut message = BytesMut::new();
    header
        .encode(&mut message, header_version)
        .expect("kafka-protocol encodes every header");
    body.encode(&mut message, version)
        .expect("kafka-protocol encodes every message of its version");
    [&(message.len() as u32).to_be_bytes()[..], &message].concat()
}

/// The expert item for an event, if it is a decoding fault.
fn fault_item(event: &TapeEvent) -> Option<ExpertItem> {
    match *event {
        TapeEvent::Fault { at, len, fault, .. } => Some(ExpertItem {
            label: fault.to_string(),
            remedy: String::new(),
            rule: fault.expert_info(),
            text: fault.to_string(),
            range: ByteRange { at, len },
            evidence: None,
            occurrences: None,
        }),
        _ => None,
    }
}
