//! Artificial conversations: dissects messages from an independent encoder (kafka-protocol) in order, like Wireshark, and
//! collects the findings.

use std::net::{Ipv6Addr, SocketAddr};

use bytes::BytesMut;
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request};
use kraft::internals::analysis::{Analysis, Pass, Pdu, Summary};
use kraft::internals::bytes::pdu::{ConnectionId, FrameRef};
use kraft::internals::bytes::tape::{ByteRange, Tape, TapeEvent};
use kraft::internals::bytes::time::Timestamp;
use kraft::internals::net::framing::Segment;
use kraft::internals::net::recognize::Side;
use kraft::internals::net::tcp::{SeqAnalysis, SeqRange, TcpFrame, seen};
use kraft::internals::report::selection::TappedPdu;

use super::expert_items::{ExpertItem, pdu_expert_items};

/// A machine, by the last bytes of its IPv6 address.
pub type Address = u64;

/// The machine of the controller.
pub const CONTROLLER: Address = 0;
/// A machine of a broker.
pub const HOST_1: Address = 1;
/// Another one.
pub const HOST_2: Address = 2;
/// The machine of another controller.
pub const CONTROLLER_2: Address = 3;

/// When conversations begin, in nanoseconds since 1970.
const START_NS: i64 = 1_700_000_000_000_000_000;

/// A conversation in the making. Every message has a frame of its own, the first of them 1; time stands still but for
/// [`Scenario::pause`].
pub struct Scenario {
    /// What is remembered of it.
    pub analysis: Analysis,
    /// All messages so far.
    pub messages: Vec<SentMessage>,
    /// What clients call themselves from now on.
    pub client_id: &'static str,
    connections: Vec<Connection>,
    time_ns: i64,
}

/// A connection of a client to the controller.
#[derive(Clone, Copy)]
pub struct ConnectionHandle(usize);

/// What is known of a line: who the client is, and what it asked last.
struct Connection {
    id: ConnectionId,
    client: Address,
    server: Address,
    correlation_id: i32,
    version: i16,
}

/// One message, as it was dissected at first.
pub struct SentMessage {
    /// The bytes that were captured.
    pub bytes: Vec<u8>,
    /// What they consist of.
    pub tape: Tape,
    /// What they are.
    pub summary: Summary,
    /// All else that `dissect` is told.
    template: Pdu<'static>,
}

impl Scenario {
    /// Silence.
    pub fn new() -> Scenario {
        Scenario {
            analysis: Analysis::new(),
            messages: Vec::new(),
            client_id: "broker",
            connections: Vec::new(),
            time_ns: START_NS,
        }
    }

    /// A connection from a machine.
    pub fn connect(&mut self, client: Address) -> ConnectionHandle {
        self.connect_to(client, CONTROLLER)
    }

    /// A connection from a machine to that of a controller.
    pub fn connect_to(&mut self, client: Address, server: Address) -> ConnectionHandle {
        let id = self.analysis.state.add_connection(Some(endpoints(client, server)));
        self.connections.push(Connection {
            id,
            client,
            server,
            correlation_id: -1,
            version: 0,
        });
        ConnectionHandle(self.connections.len() - 1)
    }

    /// One side ends a connection.
    pub fn close(&mut self, line: ConnectionHandle, by: Side) {
        self.analysis
            .state
            .connection_mut(self.connections[line.0].id)
            .close(by);
    }

    /// TCP sees a frame without a message. `bits` tell what was seen of the connection up to it; `unacknowledged` is the number of bytes
    /// of the client that the server has not received.
    pub fn tcp_frame(&mut self, line: ConnectionHandle, bits: u8, sender: Side, unacknowledged: u32) {
        self.tcp_frame_with_loss(line, bits, sender, unacknowledged, [0; 2]);
    }

    /// The same. Client and server each repeat a segment of this size, because it is never acknowledged.
    pub fn tcp_frame_with_loss(
        &mut self,
        line: ConnectionHandle,
        bits: u8,
        sender: Side,
        unacknowledged: u32,
        lost: [u32; 2],
    ) {
        self.record_tcp_frame(line, bits, sender, (unacknowledged, lost), SeqAnalysis::default());
    }

    /// The server acknowledges a request that the capture lacks.
    pub fn lose_request(&mut self, line: ConnectionHandle) {
        self.record_tcp_frame(
            line,
            seen::DATA,
            Side::B,
            (0, [0; 2]),
            SeqAnalysis {
                acks_unseen: true,
                ..SeqAnalysis::default()
            },
        );
    }

    fn record_tcp_frame(
        &mut self,
        line: ConnectionHandle,
        bits: u8,
        sender: Side,
        (unacknowledged, lost): (u32, [u32; 2]),
        fit: SeqAnalysis,
    ) {
        let Connection { id, client, server, .. } = self.connections[line.0];
        let sight = TcpFrame {
            stream: id.0,
            completeness: bits,
            frame_ref: FrameRef {
                frame: self.messages.len() as u32,
                time: Timestamp(self.time_ns),
            },
            sender,
            client: (bits & seen::SYN != 0).then_some(Side::A),
            addresses: endpoints(client, server),
            is_controller_port: false,
            is_tls: false,

            sent: [Some(100); 2],
            unacknowledged: [Some(unacknowledged), Some(0)],
            lost_segment_size: lost,
            seq_analysis: fit,
            last_ack: None,
        };
        self.analysis.on_frame(sight.frame_ref, Timestamp(START_NS));
        self.analysis.on_tcp_frame(&sight, Some(id));
    }

    /// The last message.
    pub fn last(&self) -> &SentMessage {
        &self.messages[self.messages.len() - 1]
    }

    /// Nobody says anything for a time.
    pub fn pause(&mut self, milliseconds: i64) {
        self.time_ns += milliseconds * 1_000_000;
    }

    /// The time of the next message, in milliseconds since the epoch.
    pub fn time_ms(&self) -> i64 {
        self.time_ns / 1_000_000
    }

    /// A request.
    pub fn request<R: Request>(&mut self, line: ConnectionHandle, version: i16, request: &R) {
        self.request_with(line, version, request, |bytes| bytes);
    }

    /// A request that is another one than its encoder made of it.
    pub fn request_with<R: Request>(
        &mut self,
        line: ConnectionHandle,
        version: i16,
        request: &R,
        change: impl Fn(Vec<u8>) -> Vec<u8>,
    ) {
        let bytes = change(self.encode_request(line, version, request));
        self.client_bytes(line, bytes);
    }

    /// Bytes of the client.
    pub fn client_bytes(&mut self, line: ConnectionHandle, bytes: Vec<u8>) {
        self.dissect(bytes, self.pdu_template(line, Side::A));
    }

    /// Bytes of the server.
    pub fn server_bytes(&mut self, line: ConnectionHandle, bytes: Vec<u8>) {
        self.dissect(bytes, self.pdu_template(line, Side::B));
    }

    /// A request of which the capture holds only the beginning that `cut` leaves of it.
    pub fn truncated_request<R: Request>(
        &mut self,
        line: ConnectionHandle,
        version: i16,
        request: &R,
        cut: impl Fn(&[u8]) -> &[u8],
    ) {
        let bytes = self.encode_request(line, version, request);
        self.dissect(
            cut(&bytes).to_vec(),
            Pdu {
                length: bytes.len() as u32,
                ..self.pdu_template(line, Side::A)
            },
        );
    }

    /// The beginning of an answer with this number of bytes, which does not end.
    pub fn begin_response(&mut self, line: ConnectionHandle, size: u32) {
        let captured = &size.to_be_bytes();
        let sequence = Some(SeqRange { start: 1, end: 5 });
        let segment = Segment {
            captured,
            length: 4,
            sequence,
            max_size: 1 << 20,
        };
        self.analysis
            .state
            .connection_mut(self.connections[line.0].id)
            .first_pdu(Side::B, &segment);
    }

    /// The answer to the last request of the line, in the version of that.
    pub fn respond<R: Encodable + HeaderVersion>(&mut self, line: ConnectionHandle, response: &R) {
        self.respond_in_version(line, self.connections[line.0].version, response);
    }

    /// The answer to the last request of the line, in another version.
    pub fn respond_in_version<R: Encodable + HeaderVersion>(
        &mut self,
        line: ConnectionHandle,
        version: i16,
        response: &R,
    ) {
        let header = ResponseHeader::default().with_correlation_id(self.connections[line.0].correlation_id);
        let bytes = framed(&header, R::header_version(version), response, version);
        self.dissect(bytes, self.pdu_template(line, Side::B));
    }

    /// The answer to the last request of the line, that is another one than its encoder made of it.
    pub fn respond_with<R: Encodable + HeaderVersion>(
        &mut self,
        line: ConnectionHandle,
        response: &R,
        change: impl Fn(Vec<u8>) -> Vec<u8>,
    ) {
        let Connection {
            correlation_id,
            version,
            ..
        } = self.connections[line.0];
        let header = ResponseHeader::default().with_correlation_id(correlation_id);
        let bytes = change(framed(&header, R::header_version(version), response, version));
        self.dissect(bytes, self.pdu_template(line, Side::B));
    }

    /// Bytes of the client of which nobody knows to which message they belong.
    pub fn stray_client_bytes(&mut self, line: ConnectionHandle, bytes: Vec<u8>) {
        self.dissect(
            bytes,
            Pdu {
                is_stray: true,
                ..self.pdu_template(line, Side::A)
            },
        );
    }

    /// Bytes of the server that are no message.
    pub fn stray_server_bytes(&mut self, line: ConnectionHandle, bytes: Vec<u8>) {
        self.dissect(
            bytes,
            Pdu {
                is_stray: true,
                ..self.pdu_template(line, Side::B)
            },
        );
    }

    /// What is said of a message: of its bytes, and by its rules.
    pub fn expert_items(&self, said: &SentMessage) -> Vec<ExpertItem> {
        let id = said.summary.id.expect("every message is recorded");
        said.tape
            .events()
            .iter()
            .filter_map(fault_item)
            .chain(pdu_expert_items(&self.analysis, id))
            .collect()
    }

    /// A message as tables take it.
    pub fn tapped(&self, said: &SentMessage) -> TappedPdu {
        let pdu = Pdu {
            captured: &said.bytes,
            ..said.template
        };
        TappedPdu::new(&said.summary, &pdu, &said.tape, &self.analysis.state).expect("every message is recorded")
    }

    /// Looks again at the message at this place.
    pub fn redissect(&mut self, index: usize) -> Tape {
        let SentMessage {
            bytes,
            summary,
            template: about,
            ..
        } = &self.messages[index];
        let mut tape = Tape::new();
        self.analysis.dissect(
            &Pdu {
                captured: bytes,
                ..*about
            },
            Pass::Again(summary.id),
            &mut tape,
        );
        tape
    }

    fn encode_request<R: Request>(&mut self, line: ConnectionHandle, version: i16, request: &R) -> Vec<u8> {
        let connection = &mut self.connections[line.0];
        connection.correlation_id += 1;
        connection.version = version;
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(connection.correlation_id)
            .with_client_id(Some(self.client_id.into()));
        framed(&header, R::header_version(version), request, version)
    }

    /// The next message of a line, without its bytes and its length.
    fn pdu_template(&self, line: ConnectionHandle, sender: Side) -> Pdu<'static> {
        Pdu {
            captured: &[],
            length: 0,
            frame: FrameRef {
                frame: self.messages.len() as u32 + 1,
                time: Timestamp(self.time_ns),
            },
            connection: self.connections[line.0].id,
            sender,
            server: Some(Side::B),
            is_stray: false,
            wanted_records: || kraft::internals::decode::message::RecordsWanted::All,
        }
    }

    /// Puts bytes on the line; they are all that was sent, unless `about` has a length already.
    fn dissect(&mut self, bytes: Vec<u8>, about: Pdu<'static>) {
        let about = Pdu {
            length: about.length.max(bytes.len() as u32),
            ..about
        };
        let mut tape = Tape::new();
        self.analysis.on_frame(about.frame, Timestamp(START_NS));
        let summary = self.analysis.dissect(
            &Pdu {
                captured: &bytes,
                ..about
            },
            Pass::First,
            &mut tape,
        );
        self.messages.push(SentMessage {
            bytes,
            tape,
            summary,
            template: about,
        });
    }
}

/// The addresses of a client and a server.
fn endpoints(client: Address, server: Address) -> [SocketAddr; 2] {
    let end = |of: Address, port| SocketAddr::from((Ipv6Addr::from(u128::from(of)), port));
    [end(client, 40_000), end(server, 9093)]
}

/// A header and a body as one PDU.
fn framed(header: &impl Encodable, header_version: i16, body: &impl Encodable, version: i16) -> Vec<u8> {
    let mut message = BytesMut::new();
    header
        .encode(&mut message, header_version)
        .expect("kafka-protocol encodes every header");
    body.encode(&mut message, version)
        .expect("kafka-protocol encodes every message of its version");
    [&(message.len() as u32).to_be_bytes()[..], &message].concat()
}

/// What the decoder says of the bytes.
fn fault_item(event: &TapeEvent) -> Option<ExpertItem> {
    match *event {
        TapeEvent::Fault { at, len, fault, .. } => Some(ExpertItem {
            rule: fault.expert_info(),
            text: fault.to_string(),
            place: ByteRange { at, len },
            evidence: None,
            occurrences: None,
        }),
        _ => None,
    }
}
