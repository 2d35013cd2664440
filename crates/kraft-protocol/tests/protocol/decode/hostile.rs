//! Tests malicious input: connections with damaged bytes, and frames of 100 MiB that claim to contain even more.
//! The cost must be proportional to the number of bytes, and other messages must not be affected.

use std::collections::{BTreeMap, BTreeSet};

use kraft_analysis::{Analysis, Pass, Pdu};
use kraft_net::Side;
use kraft_protocol::bytes::{MAX_EVENT_LIMIT, Tape, TapeEvent};
use kraft_protocol::schema;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::Direction;
use kraft_testing::corpus::{captures, sample};
use kraft_testing::damage::damaged;
use kraft_testing::dissection::{DissectedPdu, pdus_of};
use kraft_testing::floods::{FLOODS, SIZE, write_flood};
use kraft_testing::fuzz::{self, connection, invariants, opening};
use kraft_testing::random::Random;
use kraft_testing::staging::state_mut;
use kraft_testing::standalone::pdu;
use kraft_testing::wire::with_size_prefix;

/// The number of damaged inputs in each test.
const ROUNDS: usize = 3_000;
/// The maximum number of PDUs in a connection.
const MAX_PDUS: usize = 12;

#[test]
#[ignore = "slow"]
fn damaged_messages_do_not_break_their_connection() {
    let mut random = Random::new();
    let pdus: Vec<&DissectedPdu> = captures().iter().flat_map(|capture| pdus_of(capture)).collect();
    for _ in 0..ROUNDS {
        let mut segments = Vec::new();
        let from = random.below(pdus.len());
        let count = 1 + random.below(MAX_PDUS);
        for DissectedPdu {
            captured,
            tape,
            dissection,
        } in pdus[from..].iter().take(count)
        {
            let is_damaged = random.below(3) == 0;
            let bytes = if is_damaged {
                damaged(&captured.bytes, tape, &mut random).0
            } else {
                captured.bytes.clone()
            };
            let mut flags = if dissection.direction == Direction::Response {
                connection::FROM_SERVER
            } else {
                0
            };
            if random.below(4) == 0 {
                flags ^= random.below(256) as u8;
            }
            let is_split = random.below(4) == 0;
            let split_at = if is_split { random.below(bytes.len()) } else { 0 };
            let (first, second) = bytes.split_at(split_at);
            segments.push((flags, first.to_vec()));
            segments.push((flags & !connection::GAP, second.to_vec()));
        }
        let input = connection::input(segments.iter().map(|(flags, bytes)| (*flags, &bytes[..])));
        connection::run(&input, invariants::should_render(&input));
    }
}

#[test]
#[ignore = "slow"]
fn damaged_first_messages_keep_all_invariants() {
    let mut random = Random::new();
    let pdus: Vec<&DissectedPdu> = captures().iter().flat_map(|capture| pdus_of(capture)).collect();
    for _ in 0..ROUNDS {
        let DissectedPdu {
            captured,
            tape,
            dissection,
        } = &pdus[random.below(pdus.len())];
        let (bytes, _) = damaged(&captured.bytes, tape, &mut random);
        opening::run(&[&[0, random.below(3) as u8], &bytes[..]].concat());
        let ApiVersion { key, version } = dissection.api.unwrap_or(ApiVersion::new(62, 4));
        let is_response = dissection.direction == Direction::Response;
        let mut flags = if is_response { fuzz::pdu::RESPONSE } else { 0 };
        if random.below(4) == 0 {
            flags |= fuzz::pdu::TRUNCATED;
        }
        let message = bytes.get(4..).unwrap_or_default();
        fuzz::pdu::run(&[&[key as u8, version as u8, flags], message].concat(), true);
    }
}

// Frames of 100 MiB.

/// The allowed excess over the event limit: the events of one element and of its enclosing containers.
const OVER_LIMIT: usize = 32;

#[test]
#[ignore = "slow"]
fn the_events_of_a_large_message_are_limited() {
    let mut bytes = Vec::new();
    for flood in sample(FLOODS.iter().collect(), 1) {
        write_flood(flood.prefix, flood.pattern, SIZE, &mut bytes);
        let events = count_events(flood.response_to, &bytes);
        assert!(
            events <= MAX_EVENT_LIMIT + OVER_LIMIT,
            "{}: {events} events",
            flood.description
        );
    }
}

/// Bytes with extreme meanings: nulls, empty strings and arrays, and the largest varints of one or five bytes.
const BYTES: [u8; 6] = [0x00, 0x01, 0x02, 0x7f, 0x80, 0xff];
/// The length of the filler in bytes.
const BODY_LEN: usize = 200;

/// No message in any version produces more events than its length allows, which `check_tape` asserts. Valid messages
/// are overwritten with repeated patterns, starting at each of their values.
#[test]
#[ignore = "slow"]
fn no_message_gives_more_events_than_its_bytes_allow() {
    let patterns: Vec<Vec<u8>> = (1..=3).flat_map(patterns_of_length).collect();
    let mut tried = 0;
    let mut max_events_per_byte = 0.0;
    for (kind, Template { bytes, offsets }) in longest_of_each_kind() {
        let response_to = if kind.is_response {
            Some([kind.key as u8, kind.version as u8])
        } else {
            None
        };
        for (number, at) in offsets.into_iter().enumerate() {
            for pattern in patterns.iter().skip(number % PATTERN_STEP).step_by(PATTERN_STEP) {
                let filled = [&bytes[4..at], &pattern.repeat(BODY_LEN / pattern.len())].concat();
                let events = count_events(response_to, &with_size_prefix(filled));
                tried += 1;
                max_events_per_byte = f64::max(max_events_per_byte, events as f64 / (at + BODY_LEN) as f64);
            }
        }
    }
    println!("{tried} messages, at most {max_events_per_byte:.2} events per byte");
    assert!(
        max_events_per_byte > 1.5,
        "the patterns should produce many events per byte"
    );
}

/// An API version and a direction.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct MessageKind {
    key: i16,
    version: i16,
    is_response: bool,
}

/// A valid start of a message, and the offsets from which it is overwritten.
struct Template {
    bytes: Vec<u8>,
    offsets: BTreeSet<usize>,
}

/// For each kind, the longest message in the captures below a maximum length, with the offsets of its values. Kinds that
/// the captures do not contain only get a header.
fn longest_of_each_kind() -> BTreeMap<MessageKind, Template> {
    let mut templates: BTreeMap<_, _> = all_kinds().into_iter().map(|kind| (kind, header_only(kind))).collect();
    for DissectedPdu {
        captured,
        tape,
        dissection,
    } in captures().iter().flat_map(|capture| pdus_of(capture))
    {
        let Some(ApiVersion { key, version }) = dissection.api else {
            continue;
        };
        let is_response = dissection.direction == Direction::Response;
        let Some(longest) = templates.get_mut(&MessageKind {
            key,
            version,
            is_response,
        }) else {
            continue;
        };
        let length = captured.bytes.len();
        if length > longest.bytes.len() && length < 2 * BODY_LEN {
            longest.bytes = captured.bytes.clone();
            longest.offsets = tape
                .events()
                .iter()
                .filter_map(start_offset)
                .filter(|at| *at >= 8)
                .collect();
        }
    }
    templates
}

fn header_only(kind: MessageKind) -> Template {
    let correlation_id = 1u32.to_be_bytes();
    let header = if kind.is_response {
        correlation_id.to_vec()
    } else {
        let empty_client_id = [0, 0];
        [
            &kind.key.to_be_bytes()[..],
            &kind.version.to_be_bytes(),
            &correlation_id,
            &empty_client_id,
        ]
        .concat()
    };
    let bytes = with_size_prefix(header);
    // In a flexible header, the filler starts with the tagged fields.
    let offsets = BTreeSet::from([bytes.len()]);
    Template { bytes, offsets }
}

/// At each offset, one in this many patterns is tried.
const PATTERN_STEP: usize = 3;

/// All sequences of `len` bytes from [`BYTES`].
fn patterns_of_length(len: u32) -> impl Iterator<Item = Vec<u8>> {
    let pattern = move |n: usize| {
        (0..len)
            .map(|digit| BYTES[n / BYTES.len().pow(digit) % BYTES.len()])
            .collect()
    };
    (0..BYTES.len().pow(len)).map(pattern)
}

/// The offset of the value that an event starts.
fn start_offset(event: &TapeEvent) -> Option<usize> {
    match *event {
        TapeEvent::Open { at, .. } | TapeEvent::Leaf { at, .. } => Some(at as usize),
        _ => None,
    }
}

/// All kinds of messages that have a schema.
fn all_kinds() -> Vec<MessageKind> {
    let mut kinds = Vec::new();
    for api in (0..i16::from(u8::MAX)).filter_map(schema::api) {
        for (message, is_response) in [(api.request, false), (api.response, true)] {
            for version in (0..i16::from(u8::MAX)).filter(|version| message.versions.contains(*version)) {
                kinds.push(MessageKind {
                    key: api.request.key,
                    version,
                    is_response,
                });
            }
        }
    }
    kinds
}

/// Dissects a single message twice and returns the number of its events. For a response, `response_to` has the API key
/// and version of its request.
fn count_events(response_to: Option<[u8; 2]>, bytes: &[u8]) -> usize {
    let mut analysis = Analysis::default();
    let mut tape = Tape::new();
    let sender = if response_to.is_some() { Side::B } else { Side::A };
    let pdu = pdu(bytes, state_mut(&mut analysis).add_connection(None), sender, 1);
    if let (Some([key, version]), Some(id)) = (response_to, bytes.get(4..8)) {
        let request_bytes = [&[0, 0, 0, 10, 0, key, 0, version], id, &[0, 0]].concat();
        let request = Pdu {
            captured: &request_bytes,
            length: 14,
            sender: Side::A,
            ..pdu
        };
        analysis.dissect(&request, Pass::First, &mut tape);
    }
    let dissection = analysis.dissect(&pdu, Pass::First, &mut tape);
    invariants::check_tape(&pdu, &tape);
    analysis.dissect(&pdu, Pass::Again(dissection.id), &mut tape);
    tape.events().len()
}
