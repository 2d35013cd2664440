//! The work that benchmarks measure: decoding messages, and processing whole conversations like the plugin in its first pass.
//! Uses only the decoder, so that it can run without Wireshark.

use std::net::{Ipv4Addr, SocketAddr};

use kraft::internals::analysis::{Analysis, Pass, Pdu, Summary};
use kraft::internals::bytes::pdu::{ConnectionId, FrameRef};
use kraft::internals::bytes::reader::ByteReader;
use kraft::internals::bytes::tape::Tape;
use kraft::internals::bytes::time::Timestamp;
use kraft::internals::decode::message::{DecodeContext, RecordsWanted, decode, decode_with_context};
use kraft::internals::net::framing::Segment;
use kraft::internals::net::recognize::Side;
use kraft::internals::net::tcp::SeqRange;
use kraft::internals::schema::messages::{FETCH_RESPONSE, REQUEST_HEADER, RESPONSE_HEADER};
use kraft::internals::schema::{self, Direction};

/// The version of the Fetch responses in [`decode_fetch_response`].
pub const FETCH_VERSION: i16 = 12;
/// Bytes of the size prefix.
const SIZE_PREFIX: u64 = 4;
/// The default of the preference `kraft.max_message_size`.
const MAX_SIZE: u32 = 100 * 1024 * 1024;
/// Where a load begins, in nanoseconds since 1970, and what lies between two messages.
const START_NS: i64 = 1_760_000_000_000_000_000;
const PAUSE_NS: i64 = 100_000;

/// Where in a request its correlation id and its broker id stand; in a response, correlation id, error code and epoch. The
/// client id of the request has eight bytes.
const REQUEST_OFFSETS: [usize; 2] = [8, 23];
const RESPONSE_OFFSETS: [usize; 3] = [4, 13, 15];
/// Where its two log directories begin.
const DIRECTORY_OFFSETS: [usize; 2] = [248, 264];
/// The error of refused registrations: DUPLICATE_BROKER_REGISTRATION.
const DUPLICATE_BROKER_REGISTRATION: i16 = 101;
/// Brokers that register in turn.
const BROKERS: i32 = 1000;

/// Header and body of a registration (v4) or of its answer, onto a tape that is reused.
///
/// # Panics
/// If the bytes are not a whole message.
pub fn decode_registration(direction: Direction, bytes: &[u8], tape: &mut Tape) {
    tape.clear();
    let mut reader = ByteReader::new(bytes, bytes.len() as u32);
    let (head, version) = match direction {
        Direction::Request => (&REQUEST_HEADER, 2),
        Direction::Response => (&RESPONSE_HEADER, 1),
    };
    let size = reader.bytes(SIZE_PREFIX);
    let head = decode(head, version, &mut reader, tape);
    let body = decode(
        schema::api(62).expect("an API of Kafka").message(direction),
        4,
        &mut reader,
        tape,
    );
    assert!(
        size.is_ok() && head.is_ok() && body.is_ok() && reader.remaining() == 0,
        "a whole message"
    );
}

/// Decodes a Fetch response. `records` says which records are read.
///
/// # Panics
/// If the bytes are not a complete message.
#[allow(dead_code, reason = "not all benchmarks need it")]
pub fn decode_fetch_response(bytes: &[u8], records: fn() -> RecordsWanted, tape: &mut Tape) {
    tape.clear();
    let mut reader = ByteReader::new(bytes, bytes.len() as u32);
    let size = reader.bytes(SIZE_PREFIX);
    let head = decode(&RESPONSE_HEADER, 1, &mut reader, tape);
    let mut context = DecodeContext {
        records_wanted: records,
        ..DecodeContext::default()
    };
    let body = decode_with_context(&mut context, &FETCH_RESPONSE, FETCH_VERSION, &mut reader, tape);
    assert!(
        size.is_ok() && head.is_ok() && body.is_ok() && reader.remaining() == 0,
        "a complete message"
    );
}

/// A controller and those that register with it.
pub struct RegistrationLoad {
    /// What is remembered of it.
    pub analysis: Analysis,
    /// The message that was dissected last.
    pub tape: Tape,
    /// How many of ten registrations are refused.
    pub rejected_of_ten: i32,
    /// Whether all brokers name the same log directories. Then each accepted registration opens troubles and ends them.
    pub shares_directories: bool,
    connections: Vec<Connection>,
    request: Vec<u8>,
    response: Vec<u8>,
    frame: u32,
}

struct Connection {
    id: ConnectionId,
    /// The TCP sequence numbers of what comes next, by sender.
    next: [u32; 2],
}

impl RegistrationLoad {
    /// So many connections. What goes over them are copies of these two messages, with other numbers in them.
    pub fn new(connections: usize, request: &[u8], response: &[u8]) -> RegistrationLoad {
        let mut analysis = Analysis::new();
        let connect = |number| Connection {
            id: analysis.state.add_connection(Some(endpoints(number))),
            next: [1, 1],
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

    /// The request number `number`. They go over the connections in turn.
    pub fn request(&mut self, number: i32) -> Summary {
        let [correlation, broker] = REQUEST_OFFSETS;
        put(&mut self.request, correlation, number.to_be_bytes());
        put(&mut self.request, broker, (number % BROKERS).to_be_bytes());
        if !self.shares_directories {
            DIRECTORY_OFFSETS
                .into_iter()
                .for_each(|at| put(&mut self.request, at, (number % BROKERS).to_be_bytes()));
        }
        self.dissect_segment(number, Side::A)
    }

    /// The answer to the request number `number`.
    pub fn respond(&mut self, number: i32) -> Summary {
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

    /// What the plugin does with a segment that holds one message.
    fn dissect_segment(&mut self, number: i32, sender: Side) -> Summary {
        let turn = number as usize % self.connections.len();
        let Connection { id, next } = &mut self.connections[turn];
        let captured = if sender == Side::A {
            &*self.request
        } else {
            &*self.response
        };
        let length = captured.len() as u32;
        let first = next[sender as usize];
        next[sender as usize] = first.wrapping_add(length);
        let sequence = Some(SeqRange {
            start: first,
            end: next[sender as usize],
        });
        let first_pdu = self.analysis.state.connection_mut(*id).first_pdu(
            sender,
            &Segment {
                captured,
                length,
                sequence,
                max_size: MAX_SIZE,
            },
        );
        self.frame += 1;
        let sighting = FrameRef {
            frame: self.frame,
            time: Timestamp(START_NS + i64::from(self.frame) * PAUSE_NS),
        };
        self.analysis.on_frame(sighting, Timestamp(START_NS));
        let pdu = Pdu {
            captured,
            length,
            frame: sighting,
            connection: *id,
            sender,
            server: Some(Side::B),
            is_stray: first_pdu != Some(0),
            wanted_records: || kraft::internals::decode::message::RecordsWanted::All,
        };
        self.analysis.dissect(&pdu, Pass::First, &mut self.tape)
    }
}

/// Brokers have an address each, the controller has one.
fn endpoints(connection: usize) -> [SocketAddr; 2] {
    let end = |host: usize, port| SocketAddr::from((Ipv4Addr::from(0x0a00_0001 + host as u32), port));
    [end(connection + 1, 40_000), end(0, 9093)]
}

fn put<const N: usize>(message: &mut [u8], at: usize, value: [u8; N]) {
    message[at..at + N].copy_from_slice(&value);
}
