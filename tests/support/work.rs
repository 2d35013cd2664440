//! The work that benchmarks measure: decoding messages, and processing whole conversations like the plugin in its first pass.
//!
//! This crate is compiled without optimization. With `#[inline]`, the functions are compiled with the program that measures them.

use std::net::{Ipv4Addr, SocketAddr};

use kraft_analysis::{Analysis, Dissection, Pass, Pdu};
use kraft_net::{BySide, Segment, SeqRange, Side};
use kraft_protocol::bytes::{ByteReader, Tape};
use kraft_protocol::decode::{DecodeContext, RecordsWanted, decode, decode_with_context};
use kraft_protocol::schema;
use kraft_protocol::schema::messages::{FETCH_RESPONSE, REQUEST_HEADER, RESPONSE_HEADER};
use kraft_protocol::util::{ConnectionId, Direction, FrameRef, Timestamp};

use super::staging::state_mut;

/// The version of the Fetch responses in [`decode_fetch_response`].
pub const FETCH_VERSION: i16 = 12;
/// The length of the size prefix in bytes.
const SIZE_PREFIX: u64 = 4;
/// The default of the preference `kraft.max_message_size`.
const MAX_SIZE: u32 = 100 * 1024 * 1024;
/// The start time of a load, in nanoseconds since the epoch.
const START_NS: i64 = 1_760_000_000_000_000_000;
/// The time between two messages in nanoseconds.
const PAUSE_NS: i64 = 100_000;

/// The offsets of the correlation id and the broker id in a request whose client id has eight bytes.
const REQUEST_OFFSETS: [usize; 2] = [8, 23];
/// The offsets of the correlation id, the error code and the broker epoch in a response.
const RESPONSE_OFFSETS: [usize; 3] = [4, 13, 15];
/// The offsets of the two log directories in a request.
const DIRECTORY_OFFSETS: [usize; 2] = [248, 264];
/// The error code of rejected registrations.
const DUPLICATE_BROKER_REGISTRATION: i16 = 101;
/// The number of brokers that register in turn.
const BROKERS: i32 = 1000;

/// Decodes a BrokerRegistration v4 request or response into a reused tape.
///
/// # Panics
/// If the bytes are not a complete message.
#[inline]
pub fn decode_registration(direction: Direction, bytes: &[u8], tape: &mut Tape) {
    tape.clear();
    let mut reader = ByteReader::from_slice(bytes);
    let (header, version) = match direction {
        Direction::Request => (&REQUEST_HEADER, 2),
        Direction::Response => (&RESPONSE_HEADER, 1),
    };
    let size = reader.bytes(SIZE_PREFIX);
    let header = decode(header, version, &mut reader, tape);
    let body = decode(
        schema::api(62)
            .expect("BrokerRegistration should be in the schema")
            .message(direction),
        4,
        &mut reader,
        tape,
    );
    assert!(
        size.is_ok() && header.is_ok() && body.is_ok() && reader.remaining() == 0,
        "the message should decode completely"
    );
}

/// Decodes a Fetch response. `records` says which records are read.
///
/// # Panics
/// If the bytes are not a complete message.
#[inline]
pub fn decode_fetch_response(bytes: &[u8], records: fn() -> RecordsWanted, tape: &mut Tape) {
    tape.clear();
    let mut reader = ByteReader::from_slice(bytes);
    let size = reader.bytes(SIZE_PREFIX);
    let header = decode(&RESPONSE_HEADER, 1, &mut reader, tape);
    let mut context = DecodeContext {
        records_wanted: records,
        ..DecodeContext::default()
    };
    let body = decode_with_context(&mut context, &FETCH_RESPONSE, FETCH_VERSION, &mut reader, tape);
    assert!(
        size.is_ok() && header.is_ok() && body.is_ok() && reader.remaining() == 0,
        "the message should decode completely"
    );
}

/// Generates and dissects the traffic of brokers that register with a controller.
pub struct RegistrationLoad {
    /// The state after all messages so far.
    pub analysis: Analysis,
    /// The message that was dissected last.
    pub tape: Tape,
    /// How many of every ten registrations are rejected.
    pub rejected_of_ten: i32,
    /// Whether all brokers name the same log directories. If so, each accepted registration raises and resolves
    /// problems.
    pub shares_directories: bool,
    connections: Vec<Connection>,
    request: Vec<u8>,
    response: Vec<u8>,
    frame: u32,
}

struct Connection {
    id: ConnectionId,
    /// The next TCP sequence number of each side.
    next_seq: BySide<u32>,
}

impl RegistrationLoad {
    /// Opens `connections` connections. They carry copies of `request` and `response` with other ids.
    #[inline]
    pub fn new(connections: usize, request: &[u8], response: &[u8]) -> RegistrationLoad {
        let mut analysis = Analysis::default();
        let connect = |number| Connection {
            id: state_mut(&mut analysis).add_connection(Some(endpoints(number))),
            next_seq: BySide([1, 1]),
        };
        let connections = (0..connections).map(connect).collect();
        let request = request.to_vec();
        let response = response.to_vec();
        RegistrationLoad {
            analysis,
            tape: Tape::new(),
            rejected_of_ten: 1,
            shares_directories: true,
            connections,
            request,
            response,
            frame: 0,
        }
    }

    /// Dissects request number `number`. Requests use the connections in turn.
    #[inline]
    pub fn request(&mut self, number: i32) -> Dissection {
        let [correlation, broker] = REQUEST_OFFSETS;
        put(&mut self.request, correlation, number.to_be_bytes());
        put(&mut self.request, broker, (number % BROKERS).to_be_bytes());
        if !self.shares_directories {
            for at in DIRECTORY_OFFSETS {
                put(&mut self.request, at, (number % BROKERS).to_be_bytes());
            }
        }
        self.dissect_segment(number, Side::A)
    }

    /// Dissects the response to request number `number`.
    #[inline]
    pub fn respond(&mut self, number: i32) -> Dissection {
        let [correlation, error, epoch] = RESPONSE_OFFSETS;
        let code = if number % 10 < self.rejected_of_ten {
            DUPLICATE_BROKER_REGISTRATION
        } else {
            0
        };
        put(&mut self.response, correlation, number.to_be_bytes());
        put(&mut self.response, error, code.to_be_bytes());
        put(&mut self.response, epoch, (100_000 + i64::from(number)).to_be_bytes());
        self.dissect_segment(number, Side::B)
    }

    /// Processes a segment with one message like the plugin.
    #[inline]
    fn dissect_segment(&mut self, number: i32, sender: Side) -> Dissection {
        let index = number as usize % self.connections.len();
        let Connection { id, next_seq } = &mut self.connections[index];
        let captured = if sender == Side::A {
            &*self.request
        } else {
            &*self.response
        };
        let length = captured.len() as u32;
        let first = next_seq[sender];
        next_seq[sender] = first.wrapping_add(length);
        let sequence = Some(SeqRange {
            start: first,
            end: next_seq[sender],
        });
        let first_pdu = state_mut(&mut self.analysis).connection_mut(*id).first_pdu(
            sender,
            &Segment {
                captured,
                length,
                sequence,
                max_size: MAX_SIZE,
            },
        );
        self.frame += 1;
        let frame_ref = FrameRef {
            frame: self.frame,
            time: Timestamp(START_NS + i64::from(self.frame) * PAUSE_NS),
        };
        self.analysis.on_frame(frame_ref, Timestamp(START_NS));
        let pdu = Pdu {
            captured,
            length,
            frame: frame_ref,
            connection: *id,
            sender,
            server: Some(Side::B),
            is_stray: first_pdu != Some(0),
            wanted_records: || RecordsWanted::All,
        };
        self.analysis.dissect(&pdu, Pass::First, &mut self.tape)
    }
}

/// The addresses of a connection. Each broker has its own address; the controller's is always the same.
#[inline]
fn endpoints(connection: usize) -> BySide<SocketAddr> {
    let end = |host: usize, port| SocketAddr::from((Ipv4Addr::from(0x0a00_0001 + host as u32), port));
    BySide([end(connection + 1, 40_000), end(0, 9093)])
}

#[inline]
fn put<const N: usize>(message: &mut [u8], at: usize, value: [u8; N]) {
    message[at..at + N].copy_from_slice(&value);
}
