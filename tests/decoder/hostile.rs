//! Tests malicious input: connections with damaged bytes, frames of 100 MiB that claim to contain even more, and a tshark in
//! which each item of the tree fails once. The cost must be proportional to the number of bytes, and other messages must not be
//! affected.

use std::collections::{BTreeMap, BTreeSet};

use kraft::internals::analysis::{Analysis, Pass, Pdu};
use kraft::internals::bytes::tape::{MAX_EVENT_LIMIT, Tape, TapeEvent};
use kraft::internals::net::recognize::Side;
use kraft::internals::schema::{self, Direction, MessageSpec};

use crate::support::corpus::{captures, sample};
use crate::support::damage::damaged;
use crate::support::dissection::{DissectedPdu, pdus_of};
use crate::support::floods::{FLOODS, SIZE, with_size_prefix, write_flood};
use crate::support::fuzz::{self, connection, invariants, opening};
use crate::support::random::Random;
use crate::support::standalone::pdu;

/// Connections of damaged PDUs.
const ROUNDS: usize = 3_000;
/// PDUs of one of them, at most.
const PDUS: usize = 12;

#[test]
fn damaged_messages_do_not_break_their_connection() {
    let mut random = Random::new();
    let said: Vec<&DissectedPdu> = captures().iter().flat_map(|capture| pdus_of(capture)).collect();
    for _ in 0..ROUNDS {
        let mut segments = Vec::new();
        let from = random.below(said.len());
        for DissectedPdu {
            captured: read,
            tape,
            summary,
        } in said[from..].iter().take(1 + random.below(PDUS))
        {
            let is_damaged = random.below(3) == 0;
            let bytes = if is_damaged {
                damaged(&read.bytes, tape, &mut random).0
            } else {
                read.bytes.clone()
            };
            let mut flags = if summary.direction == Direction::Response {
                connection::FROM_SERVER
            } else {
                0
            };
            if random.below(4) == 0 {
                flags ^= random.below(256) as u8;
            }
            let (first, second) = bytes.split_at(if random.below(4) == 0 {
                random.below(bytes.len())
            } else {
                0
            });
            segments.push((flags, first.to_vec()));
            segments.push((flags & !connection::GAP, second.to_vec()));
        }
        let input = connection::input(segments.iter().map(|(flags, bytes)| (*flags, &bytes[..])));
        connection::run(&input, invariants::should_render(&input));
    }
}

#[test]
fn damaged_first_messages_do_no_harm() {
    let mut random = Random::new();
    let said: Vec<&DissectedPdu> = captures().iter().flat_map(|capture| pdus_of(capture)).collect();
    for _ in 0..ROUNDS {
        let DissectedPdu {
            captured: read,
            tape,
            summary,
        } = &said[random.below(said.len())];
        let (bytes, _) = damaged(&read.bytes, tape, &mut random);
        opening::run(&[&[0, random.below(3) as u8], &bytes[..]].concat());
        let (key, version) = summary.api.unwrap_or((62, 4));
        let is_response = summary.direction == Direction::Response;
        let flags = if is_response { fuzz::pdu::RESPONSE } else { 0 }
            | if random.below(4) == 0 { fuzz::pdu::TRUNCATED } else { 0 };
        let sized = bytes.get(4..).unwrap_or_default();
        fuzz::pdu::run(&[&[key as u8, version as u8, flags], sized].concat(), true);
    }
}

#[test]
fn damaged_files_break_nothing() {
    let mut random = Random::new();
    for capture in captures() {
        let mut bytes = std::fs::read(capture).expect("it is bundled");
        bytes.truncate(12_000 - random.below(12));
        for _ in 0..20 {
            let at = random.below(bytes.len());
            bytes[at] ^= 1 << random.below(8);
            fuzz::capture::run(&bytes);
        }
    }
}

// Frames of 100 MiB.

/// Events of one element and of all that is open around it.
const OVER_LIMIT: usize = 32;

#[test]
fn the_events_of_a_large_message_are_limited() {
    let mut bytes = Vec::new();
    for flood in sample(FLOODS.iter().collect(), 1) {
        write_flood(flood.prefix, flood.pattern, SIZE, &mut bytes);
        let events = dissected(flood.response_to, &bytes);
        assert!(
            events <= MAX_EVENT_LIMIT + OVER_LIMIT,
            "{}: {events} events",
            flood.description
        );
    }
}

/// Bytes that little is made of, or much: nulls, empty texts and arrays, the largest that one byte or five can say.
const BYTES: [u8; 6] = [0x00, 0x01, 0x02, 0x7f, 0x80, 0xff];
/// The longest body that is tried.
const BODY: usize = 200;

/// Every message of every version gives no more events than its bytes allow (`sound` holds them against that), whatever it is
/// filled with, and wherever in a sound message of its kind that begins.
#[test]
fn no_message_gives_more_events_than_its_bytes_allow() {
    let patterns: Vec<Vec<u8>> = (1..=3).flat_map(words).collect();
    let mut tried = 0;
    let mut most = 0.0;
    for ((key, version, is_answer), (bytes, places)) in longest_of_each_kind() {
        let answers = is_answer.then_some([key as u8, version as u8]);
        for (number, at) in places.into_iter().enumerate() {
            for pattern in patterns.iter().skip(number % EVERY).step_by(EVERY) {
                let filled = [&bytes[4..at], &pattern.repeat(BODY / pattern.len())].concat();
                let events = dissected(answers, &with_size_prefix(filled));
                tried += 1;
                most = f64::max(most, events as f64 / (at + BODY) as f64);
            }
        }
    }
    println!("{tried} messages, at most {most:.2} events of a byte");
    assert!(most > 1.5, "what was tried makes little of a byte");
}

/// Key, version, and whether it is an answer.
type KindOfMessage = (i16, i16, bool);

/// The longest message of each kind that the captures hold and that is not too long, and where in it something begins. Of those
/// that they do not hold, a header alone.
fn longest_of_each_kind() -> BTreeMap<KindOfMessage, (Vec<u8>, BTreeSet<usize>)> {
    let mut kinds: BTreeMap<_, _> = all_kinds().map(|kind| (kind, header_alone(kind))).collect();
    for DissectedPdu {
        captured: read,
        tape,
        summary,
    } in captures().iter().flat_map(|capture| pdus_of(capture))
    {
        let Some((key, version)) = summary.api else { continue };
        let Some(longest) = kinds.get_mut(&(key, version, summary.direction == Direction::Response)) else {
            continue;
        };
        if (longest.0.len() + 1..2 * BODY).contains(&read.bytes.len()) {
            *longest = (
                read.bytes.clone(),
                tape.events().iter().filter_map(begins).filter(|at| *at >= 8).collect(),
            );
        }
    }
    kinds
}

fn header_alone((key, version, is_answer): KindOfMessage) -> (Vec<u8>, BTreeSet<usize>) {
    let mut body = if is_answer {
        vec![]
    } else {
        [key.to_be_bytes(), version.to_be_bytes()].concat()
    };
    body.extend(1u32.to_be_bytes());
    if !is_answer {
        body.extend([0, 0]);
    }
    let bytes = with_size_prefix(body);
    let end = bytes.len();
    // Where the header is a flexible one, the first of what it is filled with is its tagged fields.
    (bytes, BTreeSet::from([end]))
}

/// Of the patterns one in so many is tried at each place.
const EVERY: usize = 3;

/// All words of so many of the bytes.
fn words(len: u32) -> impl Iterator<Item = Vec<u8>> {
    let word = move |n: usize| {
        (0..len)
            .map(|digit| BYTES[n / BYTES.len().pow(digit) % BYTES.len()])
            .collect()
    };
    (0..BYTES.len().pow(len)).map(word)
}

/// Where a value begins.
fn begins(event: &TapeEvent) -> Option<usize> {
    match *event {
        TapeEvent::Open { at, .. } | TapeEvent::Leaf { at, .. } => Some(at as usize),
        _ => None,
    }
}

/// All messages that have a schema.
fn all_kinds() -> impl Iterator<Item = KindOfMessage> {
    let of =
        |message: &'static MessageSpec| (0..i16::from(u8::MAX)).filter(|version| message.versions.contains(*version));
    (0..i16::from(u8::MAX)).filter_map(schema::api).flat_map(move |api| {
        let requests = of(api.request).map(|version| (api.request.key, version, false));
        requests.chain(of(api.response).map(|version| (api.request.key, version, true)))
    })
}

/// Dissects a message on its own, twice: a request, or an answer to a request of this key and version. Gives the number of its
/// events.
fn dissected(answers: Option<[u8; 2]>, bytes: &[u8]) -> usize {
    let mut analysis = Analysis::new();
    let mut tape = Tape::new();
    let pdu = pdu(
        bytes,
        analysis.state.add_connection(None),
        if answers.is_some() { Side::B } else { Side::A },
        1,
    );
    if let (Some([key, version]), Some(id)) = (answers, bytes.get(4..8)) {
        let asked = [&[0, 0, 0, 10, 0, key, 0, version], id, &[0, 0]].concat();
        let request = Pdu {
            captured: &asked,
            length: 14,
            sender: Side::A,
            ..pdu
        };
        analysis.dissect(&request, Pass::First, &mut tape);
    }
    let summary = analysis.dissect(&pdu, Pass::First, &mut tape);
    invariants::check_tape(&pdu, &tape);
    analysis.dissect(&pdu, Pass::Again(summary.id), &mut tape);
    tape.events().len()
}
