//! Recognizes Kafka requests, and determines the direction of a PDU.
//!
//! Kafka's framing does not say whether a PDU is a request or a response. The content nearly always does, because a request
//! contains its API, version and client id. Ports are used only if the content is not enough. They can be wrong: with *Decode
//! As*, inside TLS, or if both ports are configured as Kafka's.

use crate::bytes::expert::Severity;
use crate::bytes::fault::StopReason;
use crate::bytes::reader::ByteReader;
use crate::bytes::tape::{StructView, Tape, TapeEvent};
use crate::decode::message::decode;
use crate::schema::messages::{PRODUCE_REQUEST, REQUEST_HEADER};
use crate::schema::{Direction, MessageSpec, api, header};

/// One end of a connection. It does not matter which end is `A`, as long as it never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The one end.
    A = 0,
    /// The other end.
    B = 1,
}

impl Side {
    /// The opposite end.
    pub const fn other(self) -> Side {
        match self {
            Side::A => Side::B,
            Side::B => Side::A,
        }
    }
}

/// The sender of the first known bytes of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SenderRole {
    /// The client, because the start of the connection was captured.
    Client,
    /// The client of a server that has used Kafka on another connection.
    ClientOfKnownServer,
    /// Either end.
    Unknown,
}

const ACKS: u16 = PRODUCE_REQUEST.ord("Acks");

/// Whether a request gets no response: a Produce request with acks=0.
pub(crate) fn expects_no_response<'a>(message: &MessageSpec, view: impl FnOnce() -> StructView<'a>) -> bool {
    message.id == PRODUCE_REQUEST.id && view().int(ACKS) == Some(0)
}

/// How likely a PDU is a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestLikelihood {
    /// It cannot be a request of a known API.
    None,
    /// It may be a request, but its client id is empty, null or not captured. Some responses look the same.
    Weak,
    /// It has a known API, a plausible version and a client id. Responses almost never look like that.
    Strong,
}

/// A version is plausible if it is at most this much newer than the newest known one.
const FUTURE_VERSIONS: i16 = 2;
/// Longer client ids are not plausible.
const MAX_CLIENT_ID: usize = 255;

/// How likely a PDU is a request. `captured` starts with the size prefix; `length` is the length of the whole PDU.
pub fn request_likelihood(captured: &[u8], length: u32) -> RequestLikelihood {
    let Some(&[_, _, _, _, k0, k1, v0, v1, _, _, _, _]) = captured.first_chunk::<12>() else {
        return RequestLikelihood::None;
    };
    let key = i16::from_be_bytes([k0, k1]);
    let version = i16::from_be_bytes([v0, v1]);
    match api(key) {
        Some(api) if 0 <= version && version <= api.versions().last.saturating_add(FUTURE_VERSIONS) => {}
        _ => return RequestLikelihood::None,
    }
    if header::request_version(key, version) == 0 {
        return RequestLikelihood::Weak;
    }
    client_id_likelihood(&captured[12..], length.saturating_sub(12) as usize)
}

/// How likely a client id follows. `rest` starts at its length; `left` is the number of bytes left in the frame.
pub(crate) fn client_id_likelihood(rest: &[u8], left: usize) -> RequestLikelihood {
    let Some(&[l0, l1]) = rest.first_chunk::<2>() else {
        return if left < 2 {
            RequestLikelihood::None
        } else {
            RequestLikelihood::Weak
        };
    };
    let Ok(len) = usize::try_from(i16::from_be_bytes([l0, l1])) else {
        return if [l0, l1] == [0xff, 0xff] {
            RequestLikelihood::Weak
        } else {
            RequestLikelihood::None
        };
    };
    if len > MAX_CLIENT_ID || 2 + len > left {
        return RequestLikelihood::None;
    }
    match rest.get(2..2 + len) {
        Some([]) | None => RequestLikelihood::Weak,
        Some(id) if std::str::from_utf8(id).is_ok_and(|id| !id.chars().any(char::is_control)) => {
            RequestLikelihood::Strong
        }
        Some(_) => RequestLikelihood::None,
    }
}

/// Whether a connection that starts with these bytes uses Kafka. A wrong answer would take the whole connection away from
/// another protocol, so this is stricter than [`request_likelihood`]: the complete header must be valid, the body must not
/// contain anything that Kafka rejects, and further PDUs in the segment must be valid, too. If the sender may be the server,
/// only requests that end in the segment count, and Produce requests, which seldom do.
///
/// `length` is the length of the segment on the wire, `max_size` the maximum size prefix.
pub fn is_kafka_connection(captured: &[u8], length: u32, max_size: u32, sender: SenderRole, tape: &mut Tape) -> bool {
    let mut at = 0u32;
    while at < length {
        let is_snapped = captured.len() < length as usize;
        let enough = if is_snapped { HEADER_TO_CLIENT_ID as usize } else { 4 };
        let Some(rest) = captured
            .get(at as usize..)
            .filter(|rest| at == 0 || rest.len() >= enough)
        else {
            // The next PDU has too few bytes here to judge.
            return at > 0;
        };
        match opening_request(rest, length - at, max_size, sender, tape) {
            Some(pdu_length) => at = at.saturating_add(pdu_length),
            None => return at > 0 && is_cut(rest, length - at, max_size),
        }
    }
    at > 0
}

/// Whether `rest` starts with a PDU that has a plausible size and continues in the next segment.
fn is_cut(rest: &[u8], left: u32, max_size: u32) -> bool {
    rest.first_chunk().is_some_and(|size| {
        let size = u32::from_be_bytes(*size);
        size <= max_size.min(MAX_CUT_OPENING) && left < size + 4
    })
}

/// The length of the request at the start of `rest`; `None` if it is not a request.
fn opening_request(rest: &[u8], left: u32, max_size: u32, sender: SenderRole, tape: &mut Tape) -> Option<u32> {
    let size = u32::from_be_bytes(*rest.first_chunk()?);
    let length = size.checked_add(4).filter(|_| size <= max_size)?;
    if (rest.len() as u32) < HEADER_TO_CLIENT_ID && left < length {
        return (sender != SenderRole::Unknown && is_short_opening(rest, size)).then_some(length);
    }
    let likeness = request_likelihood(rest, length);
    if likeness == RequestLikelihood::None {
        return None;
    }
    // Clients that know the versions of a server already do not ask again. Some begin with any request.
    if sender == SenderRole::ClientOfKnownServer || is_produce(rest, max_size, tape) {
        return Some(length);
    }
    tape.clear();
    let mut reader = ByteReader::new(rest, length);
    reader.array::<4>().ok()?;
    let [k0, k1, v0, v1] = *rest.get(4..)?.first_chunk()?;
    let key = i16::from_be_bytes([k0, k1]);
    let version = i16::from_be_bytes([v0, v1]);
    // Requests that only brokers support (Produce, ListGroups) start with key 0 or 16, like many messages of other protocols.
    let is_usual = api(key).is_some_and(|api| api.on_controllers);
    if !is_usual && (sender == SenderRole::Unknown || left < length || likeness != RequestLikelihood::Strong) {
        return None;
    }
    let header = decode(
        &REQUEST_HEADER,
        header::request_version(key, version),
        &mut reader,
        tape,
    );
    let body_at = reader.pos() as usize;
    let body = api(key)
        .map(|api| api.request)
        .filter(|request| request.versions.contains(version));
    let whole = header.is_ok() && body.is_some_and(|body| decode(body, version, &mut reader, tape).is_ok());
    if tape.events().iter().any(is_fault) {
        return None;
    }
    let cut = is_cut_off(tape);
    let is_request = match body {
        // The sender may be the server, and some responses look like requests: the name of a topic is read as the client id. A
        // few even pass as complete requests, but never as flexible ones with a body that is not all zeros. All requests that
        // brokers send to controllers are flexible.
        _ if sender == SenderRole::Unknown => {
            let is_flexible = body.is_some_and(|body| body.flexible.contains(version));
            let says_anything = rest
                .get(body_at..)
                .is_some_and(|body| body.iter().any(|byte| *byte != 0));
            // If a snap length hides its end, its size has to be that of the segment.
            let ends = (whole && reader.remaining() == 0) || (cut && left == length);
            ends && likeness == RequestLikelihood::Strong && is_flexible && says_anything
        }
        // An empty body proves nothing.
        Some(_) if !is_usual => whole && reader.remaining() == 0 && rest.len() > body_at,
        None if !is_usual => false,
        // The body is valid up to its end, or up to the end of the segment. Without a client id, many zeros of other protocols are
        // the start of a request, so the whole request must be there.
        Some(_) => {
            (cut && has_client_id(rest) && size <= MAX_CUT_OPENING)
                || (whole && (reader.remaining() == 0 || likeness == RequestLikelihood::Strong))
        }
        // The body is unknown, so the header must contain a client id, and the segment must contain the whole request or be
        // full.
        None => header.is_ok() && likeness == RequestLikelihood::Strong && (left >= length || left >= FULL_SEGMENT),
    };
    is_request.then_some(length)
}

/// Whether decoding has stopped only because the bytes end.
fn is_cut_off(tape: &Tape) -> bool {
    tape.stop()
        .is_some_and(|stop| matches!(stop.reason, StopReason::NotCaptured { .. }))
}

/// The first version of Produce that has record batches.
const FIRST_WITH_BATCHES: u8 = 3;
/// The version of a record batch, and where that stands in it.
const MAGIC: u8 = 2;
const MAGIC_AT: usize = 16;
/// How much of a Produce request is decoded to recognize it. The limit keeps a search in hostile bytes linear.
const PRODUCE_BEGINNING: usize = 1024;

/// The offset of the first Produce request that begins in these bytes. Only a producer sends so much that its requests begin in the
/// middle of segments.
pub(crate) fn find_produce(captured: &[u8], max_size: u32) -> Option<u32> {
    let mut tape = Tape::new();
    let at = (0..captured.len()).find(|at| is_produce(&captured[*at..], max_size, &mut tape))?;
    Some(at as u32)
}

/// Whether a Produce request begins here, whoever the sender is, and wherever the request ends.
#[inline]
fn is_produce(rest: &[u8], max_size: u32, tape: &mut Tape) -> bool {
    let Some(&[s0, s1, s2, s3, 0, 0, 0, version @ (FIRST_WITH_BATCHES..)]) = rest.first_chunk() else {
        return false;
    };
    let size = u32::from_be_bytes([s0, s1, s2, s3]);
    let version = i16::from(version);
    let length = size.saturating_add(4);
    let beginning = &rest[..rest.len().min(length as usize).min(PRODUCE_BEGINNING)];
    size <= max_size && PRODUCE_REQUEST.versions.contains(version) && leads_to_batch(beginning, length, version, tape)
}

/// Whether a Produce request is valid up to its first batch. If the bytes end before the version of that batch, it needs a client id.
fn leads_to_batch(beginning: &[u8], length: u32, version: i16, tape: &mut Tape) -> bool {
    let likeness = request_likelihood(beginning, length);
    let mut reader = ByteReader::new(beginning, length);
    let header_version = header::request_version(PRODUCE_REQUEST.key, version);
    tape.clear();
    if likeness == RequestLikelihood::None
        || reader.array::<4>().is_err()
        || decode(&REQUEST_HEADER, header_version, &mut reader, tape).is_err()
    {
        return false;
    }
    tape.begin_body();
    let is_whole = decode(&PRODUCE_REQUEST, version, &mut reader, tape).is_ok() && reader.remaining() == 0;
    let is_valid = (is_whole || is_cut_off(tape)) && !tape.events().iter().any(is_fault);
    let batch = first_batch(&StructView::new(tape.body(), beginning, PRODUCE_REQUEST.id), version);
    match batch.filter(|_| is_valid).map(|batch| beginning.get(batch + MAGIC_AT)) {
        Some(Some(magic)) => *magic == MAGIC,
        Some(None) => likeness == RequestLikelihood::Strong && !is_whole,
        None => false,
    }
}

/// Where the first batch of a Produce request begins, if a producer may have written the fields before it.
fn first_batch(request: &StructView, version: i16) -> Option<usize> {
    const TIMEOUT: u16 = PRODUCE_REQUEST.ord("TimeoutMs");
    const TOPICS: u16 = PRODUCE_REQUEST.ord("TopicData");
    const PARTITIONS: u16 = PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData");
    const INDEX: u16 = PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Index");
    let index = request
        .structs(TOPICS)
        .next()?
        .structs(PARTITIONS)
        .next()?
        .find(INDEX)?;
    let is_plausible = (-1..=1).contains(&request.int(ACKS)?) && request.int(TIMEOUT)? >= 0 && index.int()? >= 0;
    // Records that are cut are not on the tape. They follow the index, behind their length.
    let records = index.range().at as usize + size_of::<i32>();
    let prefix = match PRODUCE_REQUEST.flexible.contains(version) {
        true => {
            1 + request
                .pdu()
                .get(records..)?
                .iter()
                .take_while(|byte| **byte >= 0x80)
                .count()
        }
        false => size_of::<i32>(),
    };
    is_plausible.then_some(records + prefix)
}

/// Whether the length of the client id is more than 0.
fn has_client_id(rest: &[u8]) -> bool {
    rest.get(12..14)
        .is_some_and(|length| length != [0, 0] && length[0] < 0x80)
}

/// A segment of a longer message has at least this many bytes (the MSS that every host must accept, RFC 9293).
const FULL_SEGMENT: u32 = 536;

/// The number of bytes before the text of the client id. With fewer bytes, a request cannot be recognized.
pub(crate) const HEADER_TO_CLIENT_ID: u32 = 14;
/// The largest size prefix that is plausible if the segment ends before the request does.
const MAX_CUT_OPENING: u32 = 1 << 20;

/// The first request of a broker to a controller: ApiVersions, or without it a registration or heartbeat.
const OPENERS: [i16; 3] = [18, 62, 63];

/// Whether a segment that ends before the client id is the start of a request. With so few bytes, only the usual first requests
/// of a broker are accepted.
fn is_short_opening(rest: &[u8], size: u32) -> bool {
    let Some(&[k0, k1, v0, v1]) = rest.get(4..).and_then(|rest| rest.first_chunk()) else {
        return false;
    };
    let version = i16::from_be_bytes([v0, v1]);
    size <= MAX_CUT_OPENING
        && OPENERS.contains(&i16::from_be_bytes([k0, k1]))
        && api(i16::from_be_bytes([k0, k1])).is_some_and(|api| api.request.versions.contains(version))
}

fn is_fault(event: &TapeEvent) -> bool {
    matches!(event, TapeEvent::Fault { fault, .. } if fault.expert_info().severity == Severity::Error)
}

/// The direction of a PDU.
///
/// `client` is the side that is known to be the client; `server` is the side that is the server according to its port.
pub(crate) fn direction(
    sender: Side,
    client: Option<Side>,
    server: Option<Side>,
    likeness: RequestLikelihood,
) -> Direction {
    let is_request = match (client, server) {
        (Some(client), _) => sender == client,
        (None, _) if likeness == RequestLikelihood::Strong => true,
        (None, Some(server)) => sender != server,
        (None, None) => likeness != RequestLikelihood::None,
    };
    if is_request {
        Direction::Request
    } else {
        Direction::Response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(key: i16, version: i16, client_id: &[u8]) -> Vec<u8> {
        let mut pdu = vec![0, 0, 0, 0];
        pdu.extend(key.to_be_bytes());
        pdu.extend(version.to_be_bytes());
        pdu.extend(7i32.to_be_bytes());
        pdu.extend((client_id.len() as i16).to_be_bytes());
        pdu.extend(client_id);
        pdu.extend([0; 8]);
        pdu
    }

    fn likeness(pdu: &[u8]) -> RequestLikelihood {
        request_likelihood(pdu, pdu.len() as u32)
    }

    #[test]
    fn a_named_client_is_strong_and_an_unnamed_one_weak() {
        assert_eq!(likeness(&request(62, 4, b"3")), RequestLikelihood::Strong);
        assert_eq!(likeness(&request(62, 4, b"")), RequestLikelihood::Weak);
        assert_eq!(likeness(&request(7, 0, b"")), RequestLikelihood::Weak);
    }

    #[test]
    fn unknown_apis_versions_and_unprintable_clients_are_none() {
        for pdu in [
            request(95, 0, b"3"),
            request(-1, 0, b"3"),
            request(62, 7, b"3"),
            request(62, -1, b"3"),
        ] {
            assert_eq!(likeness(&pdu), RequestLikelihood::None);
        }
        assert_eq!(likeness(&request(62, 4, b"\x01\x02")), RequestLikelihood::None);
        assert_eq!(likeness(&request(62, 4, b"3")[..14]), RequestLikelihood::None);
    }

    #[test]
    fn a_registration_response_is_not_strong() {
        let mut pdu = vec![0, 0, 0, 20, 0, 0, 0, 1, 0];
        pdu.extend([0; 15]);
        assert!(likeness(&pdu) < RequestLikelihood::Strong);
    }

    fn opens(segment: &[u8]) -> bool {
        is_kafka_connection(
            segment,
            segment.len() as u32,
            100 << 20,
            SenderRole::Client,
            &mut Tape::new(),
        )
    }

    fn sized(mut pdu: Vec<u8>) -> Vec<u8> {
        let size = pdu.len() as u32 - 4;
        pdu[..4].copy_from_slice(&size.to_be_bytes());
        pdu
    }

    #[test]
    fn a_connection_opens_with_a_whole_request_or_the_beginning_of_one() {
        // A version newer than the schema: of its body nothing is known.
        let vote = sized(request(52, 4, b"raft-client-1"));
        assert!(opens(&vote));
        assert!(opens(&[&vote[..], &vote[..]].concat()));
        assert!(opens(&[&vote[..], &vote[..2]].concat()));
        let mut long = vote.clone();
        long[2] = 9;
        assert!(
            !opens(&long),
            "a short segment of a longer request of which only the header is known"
        );
        assert!(opens(&[&long[..], &[0; 536]].concat()[..600.min(long.len() + 536)]));
    }

    /// The beginning of a registration with this size prefix.
    fn registration_of(size: u32) -> Vec<u8> {
        [&size.to_be_bytes()[..], &request(62, 4, b"1")[4..]].concat()
    }

    #[test]
    fn near_misses_do_not_open_a_connection() {
        // A version newer than the schema: of its body nothing is known.
        let vote = sized(request(52, 4, b"raft-client-1"));
        let registration = sized(request(62, 4, b"1"));
        let other = b"GET / HTTP/1.1\r\n\r\n".to_vec();
        // The start of an unnamed client's Fetch, or zeros of AFP.
        let zeros = [0, 3, 104, 121, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        for bytes in [
            &[][..],
            &vote[..3],
            &registration,
            &other,
            &zeros,
            &[&vote[..], &[9; 9]].concat(),
        ] {
            assert!(!opens(bytes), "{bytes:02x?}");
        }
        assert!(
            is_kafka_connection(
                &registration_of(300)[..10],
                10,
                100 << 20,
                SenderRole::Client,
                &mut Tape::new()
            ),
            "a short first segment"
        );
        assert!(
            !is_kafka_connection(
                &registration_of(300)[..7],
                7,
                100 << 20,
                SenderRole::Client,
                &mut Tape::new()
            ),
            "too short to tell"
        );
        let unnamed = sized(request(0, 9, b""));
        assert!(!opens(&unnamed), "an unnamed client of an API without schema");
    }

    #[test]
    fn known_directions_take_precedence_over_content_and_ports() {
        use Direction::{Request, Response};
        assert_eq!(
            direction(Side::A, Some(Side::B), Some(Side::B), RequestLikelihood::Strong),
            Response
        );
        assert_eq!(
            direction(Side::A, None, Some(Side::A), RequestLikelihood::Strong),
            Request
        );
        assert_eq!(
            direction(Side::A, None, Some(Side::A), RequestLikelihood::Weak),
            Response
        );
        assert_eq!(
            direction(Side::A, None, Some(Side::B), RequestLikelihood::None),
            Request
        );
        assert_eq!(direction(Side::A, None, None, RequestLikelihood::None), Response);
        assert_eq!(direction(Side::A, None, None, RequestLikelihood::Weak), Request);
    }
}
