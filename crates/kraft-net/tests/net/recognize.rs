//! Tests which connections the heuristic claims: those that start with a Kafka request, wherever the first segment ends. It
//! must not claim other protocols, random bytes, or requests that Kafka would reject.
//!
//! `./install.sh --test --checked the_heuristic_is_rarely_wrong --nocapture` prints the error rate with 12 million connections.

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::path::Path;

use kraft_net::{SenderRole, is_kafka_connection};
use kraft_protocol::bytes::{ByteReader, FieldValue, Tape, TapeEvent};
use kraft_protocol::decode::decode;
use kraft_protocol::schema::messages::{BROKER_REGISTRATION_REQUEST, REQUEST_HEADER};
use kraft_protocol::schema::{APIS, Api, header};
use kraft_testing::captured::CapturedPdu;
use kraft_testing::corpus::{captures, is_well_formed, name};
use kraft_testing::dissection::pdus_of;
use kraft_testing::files::in_repository;
use kraft_testing::produce;
use kraft_testing::protocols::{FirstSegment, PROTOCOLS};
use kraft_testing::random::Random;

/// The largest size prefix that is plausible; the default of `kraft.max_message_size`.
const MAX_SIZE: u32 = 100 << 20;
/// The length of the longest generated segment in bytes, about one MSS.
const MAX_SEGMENT: usize = 1500;
/// The offset of the text of the client id. Shorter segments need not be recognized.
const HEADER_TO_CLIENT_ID: usize = 14;
/// The offset of the length prefix of the client id.
const CLIENT_ID: usize = 12;

#[test]
fn random_bytes_are_not_claimed() {
    assert_no_claims(
        RANDOM
            .iter()
            .map(|&(name, generate)| (name, claimed(40_000, generate)))
            .collect(),
    );
}

#[test]
fn other_protocols_are_not_claimed() {
    let wrong: Vec<_> = PROTOCOLS
        .iter()
        .map(|&(name, generate)| (name, claimed(3_000, generate)))
        .collect();
    assert_no_claims(wrong);
}

/// A response has its correlation id where a request has its API key and version, so an id that counts up to 2^24
/// eventually matches each of them. If the capture does not show who the client is, the rest of the response must not
/// be mistaken for such a request.
#[test]
fn responses_are_not_claimed_for_any_correlation_id() {
    let responses = responses_of_kafkas_classes();
    assert!(responses.len() > 300, "{} responses", responses.len());
    let versions = |api: &Api| {
        (0..=api.request.versions.last)
            .map(|version| (api.request.key, version))
            .collect::<Vec<_>>()
    };
    let api_versions: Vec<(i16, i16)> = APIS.iter().flat_map(versions).collect();
    let mut claims = Vec::new();
    for response in &responses {
        for (key, version) in &api_versions {
            let id = [key.to_be_bytes(), version.to_be_bytes()].concat();
            let bytes = [&response[..4], &id, &response[8..]].concat();
            if is_kafka_connection(
                &bytes,
                bytes.len() as u32,
                MAX_SIZE,
                SenderRole::Unknown,
                &mut Tape::new(),
            ) {
                claims.push(((key, version), bytes));
            }
        }
    }
    assert!(
        claims.is_empty(),
        "{} of {} claimed, such as {:02x?}",
        claims.len(),
        responses.len() * api_versions.len(),
        claims[0]
    );
}

/// A response of each API in each version, with random values.
fn responses_of_kafkas_classes() -> Vec<Vec<u8>> {
    let folder = in_repository("captures/kafka");
    let files = ["all-4.4.pcap", "old-3.9.pcap"].map(|file| folder.join(file));
    let pdus = files.iter().flat_map(|file| pdus(file));
    pdus.filter(|pdu| !is_request(pdu) && pdu.bytes.len() > 8)
        .map(|pdu| pdu.bytes)
        .collect()
}

/// Damage can turn a segment into a valid Kafka request, which cannot be told apart. That must be very rare.
#[test]
fn damaged_segments_of_other_protocols_are_rarely_claimed() {
    let claims = |generate: FirstSegment| claimed(3_000, |random| damaged(generate(random), random));
    let claims: Vec<_> = PROTOCOLS.iter().flat_map(|&(_, generate)| claims(generate)).collect();
    let allowed = PROTOCOLS.len() * 3_000 / 10_000;
    assert!(
        claims.len() <= allowed,
        "{} claimed, such as {:02x?}",
        claims.len(),
        claims[0]
    );
}

#[test]
fn requests_that_kafka_rejects_are_not_claimed() {
    let registrations = registrations();
    let broken = |damage: Damage| claimed(3_000, |random| broken(&registrations, damage, random));
    assert_no_claims(DAMAGES.iter().map(|&(name, damage)| (name, broken(damage))).collect());
}

#[test]
fn connections_are_found_wherever_the_first_segment_ends() {
    let mut failures = Vec::new();
    for (location, request) in first_requests() {
        let missed: Vec<usize> = cuts(&request).filter(|&cut| !is_claimed(&request[..cut])).collect();
        if !missed.is_empty() {
            failures.push(format!("\n{location}: cut after {missed:?} bytes"));
        }
    }
    assert!(
        failures.is_empty(),
        "{} requests are not claimed{}",
        failures.len(),
        failures.concat()
    );
}

/// The lengths at which a request must be recognized. A request without a client id offers little evidence, so it must
/// be complete.
fn cuts(request: &[u8]) -> RangeInclusive<usize> {
    if has_client_id(request) {
        HEADER_TO_CLIENT_ID..=request.len()
    } else {
        request.len()..=request.len()
    }
}

fn has_client_id(request: &[u8]) -> bool {
    let length = request.get(CLIENT_ID..HEADER_TO_CLIENT_ID);
    length.is_some_and(|length| length != [0, 0] && length[0] < 0x80)
}

/// A registration that is valid up to its last byte is conclusive, wherever the segment cuts the next request.
#[test]
fn a_request_is_found_when_followed_by_part_of_the_next_one() {
    let mut registrations = registrations();
    registrations.retain(|registration| is_claimed(&registration.bytes));
    let requests: Vec<Vec<u8>> = well_formed_pdus()
        .filter(is_request)
        .map(|pdu| pdu.bytes)
        .filter(|bytes| has_client_id(bytes))
        .collect();
    let mut random = Random::new();
    for _ in 0..200 {
        let first = &random_registration(&registrations, &mut random).bytes;
        let next = &requests[random.below(requests.len())];
        let both = [&first[..], next].concat();
        let unclaimed: Vec<usize> = (0..=next.len())
            .filter(|cut| !is_claimed(&both[..first.len() + cut]))
            .collect();
        assert!(
            unclaimed.is_empty(),
            "{unclaimed:?}, bytes of the next request {:02x?}",
            &next[..next.len().min(24)]
        );
    }
}

/// Whether the captured start of a long segment is claimed, on a connection that is older than the capture.
fn is_claimed_midstream(captured: &[u8]) -> bool {
    is_kafka_connection(
        captured,
        MAX_SEGMENT as u32,
        MAX_SIZE,
        SenderRole::Unknown,
        &mut Tape::new(),
    )
}

#[test]
fn a_running_producer_is_found_by_the_beginning_of_a_request() {
    for version in 3..=12 {
        let [named, unnamed] = ["shop", ""].map(|client| produce::request(version, 7, client, 2 << 20));
        assert!(
            is_claimed_midstream(&named[..MAX_SEGMENT]) && is_claimed_midstream(&unnamed[..MAX_SEGMENT]),
            "v{version}"
        );
        // These bytes end before the version of the batch.
        assert!(
            is_claimed_midstream(&named[..54]) && !is_claimed_midstream(&unnamed[..50]),
            "v{version}"
        );
    }
}

#[test]
fn an_invalid_produce_request_is_not_claimed() {
    // Version 3 has fixed offsets for acks, the timeout, the partition, the length of the records, and the magic of the
    // batch.
    for at in [20, 22, 42, 46, 66] {
        let mut request = produce::request(3, 7, "shop", 5000);
        request[at] = 0x90;
        assert!(!is_claimed_midstream(&request[..MAX_SEGMENT]), "byte {at}");
    }
}

/// These responses have their correlation id where a request has its version, and their topic where a request has its
/// client id.
#[test]
fn the_first_responses_to_a_producer_are_not_taken_for_requests() {
    for (version, id) in (3..=12).flat_map(|version| (0..=20).map(move |id| (version, id))) {
        assert!(
            !is_claimed_midstream(&produce::response(version, id, 100)[..MAX_SEGMENT]),
            "v{version}, id {id}"
        );
    }
}

fn assert_no_claims(claims: Vec<(&str, Vec<Vec<u8>>)>) {
    let claims: Vec<_> = claims.into_iter().filter(|(_, claims)| !claims.is_empty()).collect();
    let text: String = claims
        .iter()
        .map(|(name, claims)| format!("\n{name}: {} claimed, such as {:02x?}", claims.len(), claims[0]))
        .collect();
    assert!(claims.is_empty(), "{text}");
}

/// Generates `count` segments and returns those that the heuristic claims.
fn claimed(count: usize, generate: impl Fn(&mut Random) -> Vec<u8>) -> Vec<Vec<u8>> {
    let mut random = Random::new();
    let mut tape = Tape::new();
    let claims =
        |segment: &Vec<u8>| is_kafka_connection(segment, segment.len() as u32, MAX_SIZE, SenderRole::Client, &mut tape);
    (0..count).map(|_| generate(&mut random)).filter(claims).collect()
}

fn is_claimed(segment: &[u8]) -> bool {
    is_kafka_connection(
        segment,
        segment.len() as u32,
        MAX_SIZE,
        SenderRole::Client,
        &mut Tape::new(),
    )
}

// Random segments.

const RANDOM: [(&str, FirstSegment); 2] = [
    ("uniform bytes", uniform),
    ("uniform bytes with a size prefix", sized_uniform),
];

fn uniform(random: &mut Random) -> Vec<u8> {
    let length = 1 + random.below(MAX_SEGMENT);
    bytes(random, length)
}

fn sized_uniform(random: &mut Random) -> Vec<u8> {
    let length = random.below(MAX_SEGMENT - 4);
    sized(&bytes(random, length))
}

/// A message of an imaginary protocol that resembles Kafka: a size prefix, mostly small numbers, and short strings.
fn kafka_like(random: &mut Random) -> Vec<u8> {
    let mut body = Vec::new();
    for _ in 0..2 + random.below(12) {
        match random.below(4) {
            0 => body.extend((random.below(100) as u16).to_be_bytes()),
            1 => body.extend((random.below(100) as u32).to_be_bytes()),
            2 => body.push(random.below(4) as u8),
            _ => {
                let length = random.below(20);
                body.extend((length as u16).to_be_bytes());
                body.extend((0..length).map(|_| b'a' + random.below(26) as u8));
            }
        }
    }
    sized(&body)
}

fn bytes(random: &mut Random, count: usize) -> Vec<u8> {
    let mut bytes: Vec<u8> = (0..count.div_ceil(4))
        .flat_map(|_| (random.below(1 << 32) as u32).to_le_bytes())
        .collect();
    bytes.truncate(count);
    bytes
}

fn sized(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes()[..], body].concat()
}

/// Applies up to four random mutations.
fn damaged(mut segment: Vec<u8>, random: &mut Random) -> Vec<u8> {
    for _ in 0..=random.below(4) {
        let at = random.below(segment.len().max(1));
        match random.below(6) {
            0 => {
                if let Some(byte) = segment.get_mut(at) {
                    *byte ^= 1 << random.below(8);
                }
            }
            1 => {
                if let Some(byte) = segment.get_mut(at) {
                    *byte = random.below(256) as u8;
                }
            }
            2 => {
                for byte in segment.iter_mut().skip(at).take(2) {
                    *byte = 0;
                }
            }
            3 => segment.truncate(at + 1),
            4 => {
                let end = (at + 1 + random.below(4)).min(segment.len());
                segment.drain(at..end);
            }
            _ => segment.extend_from_within(at..),
        }
    }
    segment.truncate(MAX_SEGMENT);
    segment
}

/// Damages a segment and then gives it a correct size prefix. That is unlikely in practice, but as close to Kafka as it
/// gets.
fn damaged_and_sized(segment: Vec<u8>, random: &mut Random) -> Vec<u8> {
    let segment = damaged(segment, random);
    sized(segment.get(4..).unwrap_or_default())
}

// Requests of real brokers, and mutations that make them invalid.

/// A valid BrokerRegistration request.
struct Registration {
    bytes: Vec<u8>,
    /// The offset of the body.
    body: usize,
    tape: Tape,
}

/// Mutates a registration so that Kafka rejects it. Returns `None` if the mutation does not apply to this registration.
type Damage = fn(&Registration, Vec<u8>, &mut Random) -> Option<Vec<u8>>;

const DAMAGES: [(&str, Damage); 12] = [
    ("an unknown API key", unknown_key),
    ("an unknown version", unknown_version),
    ("a negative size", negative_size),
    ("a size that is too small", small_size),
    ("a client id that is longer than the request", long_client_id),
    ("control characters for a client id", unprintable_client_id),
    ("an end inside the body", cut_body),
    ("random bytes for a body", random_body),
    ("zeros for a body", zero_body),
    ("an impossible count", huge_count),
    ("null in a field that is not nullable", null),
    ("little-endian integers", little_endian),
];

fn broken(registrations: &[Registration], damage: Damage, random: &mut Random) -> Vec<u8> {
    loop {
        let registration = random_registration(registrations, random);
        if let Some(bytes) = damage(registration, registration.bytes.clone(), random) {
            return bytes;
        }
    }
}

fn random_registration<'a>(registrations: &'a [Registration], random: &mut Random) -> &'a Registration {
    &registrations[random.below(registrations.len())]
}

fn unknown_key(_: &Registration, mut bytes: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    let key = 95 + random.below(usize::from(u16::MAX) - 94) as u16;
    bytes[4..6].copy_from_slice(&key.to_be_bytes());
    Some(bytes)
}

fn unknown_version(_: &Registration, mut bytes: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    // Up to three versions after the newest known one are decoded with its layout.
    let version = 8 + random.below(usize::from(u16::MAX) - 7) as u16;
    bytes[6..8].copy_from_slice(&version.to_be_bytes());
    Some(bytes)
}

fn negative_size(_: &Registration, mut bytes: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    bytes[0] = 0x80 | random.below(128) as u8;
    Some(bytes)
}

/// At least four bytes of the request are then taken for the next size.
fn small_size(_: &Registration, mut bytes: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    let size = random.below(bytes.len() - 7) as u32;
    bytes[..4].copy_from_slice(&size.to_be_bytes());
    Some(bytes)
}

fn long_client_id(_: &Registration, mut bytes: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    let left = bytes.len() - HEADER_TO_CLIENT_ID;
    let beyond = (i16::MAX as usize).checked_sub(left)?;
    let length = (left + 1 + random.below(beyond)) as u16;
    bytes[CLIENT_ID..HEADER_TO_CLIENT_ID].copy_from_slice(&length.to_be_bytes());
    Some(bytes)
}

fn unprintable_client_id(_: &Registration, mut bytes: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    let has_id = has_client_id(&bytes);
    bytes[HEADER_TO_CLIENT_ID] = random.below(32) as u8;
    if has_id { Some(bytes) } else { None }
}

fn cut_body(registration: &Registration, bytes: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    let length = registration.body + random.below(bytes.len() - registration.body);
    Some(sized(&bytes[4..length]))
}

fn random_body(registration: &Registration, mut bytes: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    bytes[registration.body..].fill_with(|| random.below(256) as u8);
    Some(bytes)
}

fn zero_body(registration: &Registration, mut bytes: Vec<u8>, _: &mut Random) -> Option<Vec<u8>> {
    bytes[registration.body..].fill(0);
    Some(bytes)
}

fn huge_count(registration: &Registration, bytes: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    let counts = prefixes(registration, |event| match *event {
        TapeEvent::Open { at, prefix, .. } if prefix > 0 => Some((at, prefix)),
        _ => None,
    });
    replace(bytes, &counts, random, &[0xff, 0xff, 0xff, 0xff, 0x0f])
}

/// Sets a string to null. In a registration, only the rack and the client id are nullable.
fn null(registration: &Registration, bytes: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    let request = &BROKER_REGISTRATION_REQUEST;
    let rack = request.id_of("Rack");
    let texts = prefixes(registration, |event| match *event {
        TapeEvent::Leaf {
            field,
            at,
            value: FieldValue::Text { prefix },
            ..
        } if field != rack => Some((at, prefix)),
        _ => None,
    });
    replace(bytes, &texts, random, &[0])
}

/// The header as a little-endian protocol would write it.
fn little_endian(_: &Registration, mut bytes: Vec<u8>, _: &mut Random) -> Option<Vec<u8>> {
    for (at, length) in [(0, 4), (4, 2), (6, 2), (8, 4), (12, 2)] {
        bytes[at..at + length].reverse();
    }
    Some(bytes)
}

/// The offsets and sizes of the length prefixes in the body that `prefix_of` selects.
fn prefixes(registration: &Registration, prefix_of: impl Fn(&TapeEvent) -> Option<(u32, u8)>) -> Vec<(usize, usize)> {
    let prefixes = registration.tape.events().iter().filter_map(prefix_of);
    let ranges = prefixes.map(|(at, prefix)| (at as usize, usize::from(prefix)));
    ranges.filter(|&(at, _)| at >= registration.body).collect()
}

fn replace(mut bytes: Vec<u8>, ranges: &[(usize, usize)], random: &mut Random, replacement: &[u8]) -> Option<Vec<u8>> {
    let &(at, length) = ranges.get(random.below(ranges.len()))?;
    bytes.splice(at..at + length, replacement.iter().copied());
    Some(sized(&bytes[4..]))
}

/// Every registration in the captures.
fn registrations() -> Vec<Registration> {
    let registrations: Vec<_> = well_formed_pdus()
        .filter(is_request)
        .filter_map(|pdu| registration(pdu.bytes))
        .collect();
    assert!(!registrations.is_empty(), "the captures should have registrations");
    registrations
}

fn registration(bytes: Vec<u8>) -> Option<Registration> {
    let request = &BROKER_REGISTRATION_REQUEST;
    let mut tape = Tape::new();
    let mut reader = ByteReader::from_slice(&bytes);
    let version = match reader.array::<8>() {
        Ok([_, _, _, _, 0, 62, v0, v1]) => i16::from_be_bytes([v0, v1]),
        _ => return None,
    };
    let mut reader = ByteReader::from_slice(&bytes);
    reader.array::<4>().ok()?;
    decode(
        &REQUEST_HEADER,
        header::request_version(62, version),
        &mut reader,
        &mut tape,
    )
    .ok()?;
    let body = reader.pos() as usize;
    decode(request, version, &mut reader, &mut tape).ok()?;
    Some(Registration { bytes, body, tape })
}

/// The first request of every connection whose beginning was captured, each with its capture and frame.
fn first_requests() -> Vec<(String, Vec<u8>)> {
    let mut requests = Vec::new();
    for capture in captures().iter().filter(|capture| is_well_formed(capture)) {
        let mut connections = HashSet::new();
        for pdu in pdus(capture).into_iter().filter(is_request) {
            let is_first = connections.insert(pdu.connection);
            if is_first {
                requests.push((format!("{} frame {}", name(capture), pdu.frame), pdu.bytes));
            }
        }
    }
    assert!(requests.len() > 50, "the captures should have more than 50 connections");
    requests
}

fn well_formed_pdus() -> impl Iterator<Item = CapturedPdu> {
    captures()
        .into_iter()
        .filter(|capture| is_well_formed(capture))
        .flat_map(|capture| pdus(&capture))
}

fn pdus(capture: &Path) -> Vec<CapturedPdu> {
    let captured = pdus_of(capture).iter().map(|pdu| &pdu.captured);
    captured
        .filter(|pdu| is_request(pdu) || pdu.source.port() == 9093)
        .cloned()
        .collect()
}

fn is_request(pdu: &CapturedPdu) -> bool {
    pdu.destination.port() == 9093
}

/// These tests take minutes, so they belong to `.ci/run sweeps`.
mod exhaustive {
    use super::*;

    /// Counts the false positives among 12 million segments, which are the same in each run. All of them are damaged messages
    /// of other protocols. Also prints those for protocols whose messages start like Kafka's, which cannot be told apart.
    #[test]
    #[ignore = "slow"]
    fn the_heuristic_is_rarely_wrong() {
        let registrations = registrations();
        let mut wrong = Vec::new();
        for (name, generate) in RANDOM {
            wrong.push(measure(name, 2_000_000, generate));
        }
        for (name, generate) in PROTOCOLS {
            wrong.push(measure(name, 80_000, generate));
            wrong.push(measure(&format!("{name}, damaged"), 120_000, |random| {
                damaged(generate(random), random)
            }));
        }
        for (name, damage) in DAMAGES {
            let name = format!("BrokerRegistration with {name}");
            wrong.push(measure(&name, 150_000, |random| broken(&registrations, damage, random)));
        }
        assert_eq!(wrong.iter().sum::<usize>(), 280, "wrong claims in all");
        for (name, generate) in PROTOCOLS {
            let name = format!("{name}, damaged with a corrected size");
            measure(&name, 50_000, |random| damaged_and_sized(generate(random), random));
        }
        measure("Kafka-like messages", 2_000_000, kafka_like);
    }

    fn measure(name: &str, count: usize, generate: impl Fn(&mut Random) -> Vec<u8>) -> usize {
        let claims = claimed(count, generate);
        println!("{count:>8} segments, {:>5} claimed: {name}", claims.len());
        for claim in claims.iter().take(3) {
            println!("{:>10}{:02x?}", "", &claim[..claim.len().min(32)]);
        }
        claims.len()
    }
}
