//! Heuristics that recognize Kafka requests, and determine the direction of a PDU.
//!
//! Kafka's framing does not say whether a PDU is a request or a response. The content nearly always does, because a
//! request contains its API key, version and client id. Ports are used only if the content is not enough. They can
//! mislead: with *Decode As*, inside TLS, or if both ports are configured for Kafka.

use kraft_protocol::bytes::{ByteReader, Severity, StopReason, StructView, Tape, TapeEvent};
use kraft_protocol::decode::decode;
use kraft_protocol::schema::messages::*;
use kraft_protocol::schema::{Api, ApiVersion, api, header, removed_in_kafka_4};
use kraft_protocol::util::Direction;
use kraft_protocol::views::{ProduceRequest, View};

use super::side::Side;

/// The offset of the client id's length in a request: after the size prefix, API key, version and correlation id.
const CLIENT_ID_OFFSET: u32 = 12;

/// The length in bytes of the correlation id that starts every response.
pub(super) const CORRELATION_ID_LENGTH: u32 = 4;

/// The number of bytes before the text of the client id. With fewer bytes, a request cannot be recognized.
pub const HEADER_TO_CLIENT_ID: u32 = 14;

/// The length in bytes of the longest plausible client id.
const MAX_CLIENT_ID: usize = 255;

/// A printable client id of this many bytes is no coincidence.
const MIN_TELLING_CLIENT_ID: u32 = 4;

/// A segment that carries part of a longer message has at least this many bytes: the default MSS of RFC 9293.
const FULL_SEGMENT: u32 = 536;

/// The largest size prefix that is plausible for a first request that does not end in its segment.
const MAX_SPLIT_REQUEST_SIZE: u32 = 1 << 20;

/// The API keys of a broker's first request to a controller.
const FIRST_REQUEST_KEYS: [i16; 3] = [
    API_VERSIONS_REQUEST.key,
    BROKER_REGISTRATION_REQUEST.key,
    BROKER_HEARTBEAT_REQUEST.key,
];

/// The API keys that a running consumer sends.
const CONSUMER_KEYS: [i16; 3] = [FETCH_REQUEST.key, OFFSET_COMMIT_REQUEST.key, HEARTBEAT_REQUEST.key];

/// The first version of Produce that carries record batches.
const FIRST_VERSION_WITH_BATCHES: u8 = 3;

/// The magic byte of a record batch, and its offset in the batch.
const BATCH_MAGIC: u8 = 2;
const BATCH_MAGIC_OFFSET: usize = 16;

/// How many bytes of a message are decoded to recognize it. The limit keeps a search in hostile data linear.
const PREFIX_LENGTH: usize = 1024;

/// The role of the side that sent the first captured bytes of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SenderRole {
    /// The client. This is known because the start of the connection was captured, or only its peer has a Kafka port.
    Client,
    /// The client of a server that has used Kafka on another connection.
    ClientOfKnownServer,
    /// Probably the client, because it has the higher port.
    LikelyClient,
    /// Either the client or the server.
    Unknown,
}

impl SenderRole {
    const fn may_be_server(self) -> bool {
        matches!(self, SenderRole::LikelyClient | SenderRole::Unknown)
    }
}

/// How likely it is that a PDU is a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestLikelihood {
    /// The PDU cannot be a request of a known API.
    None,
    /// The PDU may be a request, but its client id is empty, null or not captured. Some responses look the same.
    Weak,
    /// The PDU has a known API key, a plausible version and a client id. Responses almost never do.
    Strong,
}

/// The API key and version of a request that starts with its size prefix. Returns `None` if they were not captured.
pub(super) fn api_key_and_version(request: &[u8]) -> Option<ApiVersion> {
    let [key_high, key_low, version_high, version_low] = *request.get(4..)?.first_chunk()?;
    let key = i16::from_be_bytes([key_high, key_low]);
    let version = i16::from_be_bytes([version_high, version_low]);
    Some(ApiVersion::new(key, version))
}

/// How likely it is that a PDU is a request. `captured` starts with the size prefix, and `length` is the length of the
/// whole PDU in bytes.
pub fn request_likelihood(captured: &[u8], length: u32) -> RequestLikelihood {
    let Some(client_id) = captured.get(CLIENT_ID_OFFSET as usize..) else {
        return RequestLikelihood::None;
    };
    let Some(ApiVersion { key, version }) = api_key_and_version(captured) else {
        return RequestLikelihood::None;
    };
    let Some(api) = api(key) else {
        return RequestLikelihood::None;
    };
    if version < 0 || version > api.versions().last.saturating_add(Api::FUTURE_VERSIONS) {
        return RequestLikelihood::None;
    }

    // Version 0 of the request header has no client id.
    if header::request_version(key, version) == 0 {
        return RequestLikelihood::Weak;
    }
    client_id_likelihood(client_id, length.saturating_sub(CLIENT_ID_OFFSET) as usize)
}

/// How likely it is that `bytes` start with a client id, including its length. `remaining` is the number of bytes from
/// there to the end of the PDU on the wire.
pub fn client_id_likelihood(bytes: &[u8], remaining: usize) -> RequestLikelihood {
    let Some((length, text)) = bytes.split_first_chunk::<2>() else {
        return if remaining < 2 {
            RequestLikelihood::None
        } else {
            RequestLikelihood::Weak
        };
    };
    let length = match i16::from_be_bytes(*length) {
        // A null client id.
        -1 => return RequestLikelihood::Weak,
        ..-1 => return RequestLikelihood::None,
        length => length as usize,
    };
    if length > MAX_CLIENT_ID || 2 + length > remaining {
        return RequestLikelihood::None;
    }

    match text.get(..length) {
        Some([]) | None => RequestLikelihood::Weak,
        Some(client_id) if is_text(client_id) => RequestLikelihood::Strong,
        Some(_) => RequestLikelihood::None,
    }
}

/// Whether a PDU is a request with an empty or null client id. Its header proves little, so its body has to be valid, too.
/// Some responses pass this test, so the sender must be known as the client.
pub fn is_anonymous_request(captured: &[u8], length: u32) -> bool {
    let id_length = captured.get(CLIENT_ID_OFFSET as usize..HEADER_TO_CLIENT_ID as usize);
    matches!(id_length, Some([0, 0] | [0xff, 0xff]))
        && request_likelihood(captured, length) == RequestLikelihood::Weak
        && api_key_and_version(captured).is_some_and(|api| is_valid_so_far(captured, length, Direction::Request, api))
}

/// Whether a PDU is the first token of Kerberos (RFC 2743, section 3.1). A broker accepts it without SaslHandshake (KIP-43).
pub fn is_kerberos_token(captured: &[u8]) -> bool {
    const KERBEROS_OID: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
    // The size prefix, the tag, and the length in one of the forms of DER.
    match captured.get(4..) {
        Some([0x60, 0..=0x7f, rest @ ..] | [0x60, 0x81, _, rest @ ..] | [0x60, 0x82, _, _, rest @ ..]) => {
            rest.starts_with(KERBEROS_OID)
        }
        _ => false,
    }
}

/// Whether a client id is text. A telling one may end in control characters: those of the line from which it was read, or
/// the terminator of a C string.
fn is_text(client_id: &[u8]) -> bool {
    const MAX_END_LENGTH: usize = "\r\n".len();

    let Ok(text) = std::str::from_utf8(client_id) else {
        return false;
    };
    let Some((name, end)) = text.find(char::is_control).map(|at| text.split_at(at)) else {
        return true;
    };
    name.len() >= MIN_TELLING_CLIENT_ID as usize && end.len() <= MAX_END_LENGTH && end.chars().all(char::is_control)
}

/// Whether a connection that starts with these bytes uses Kafka.
///
/// A false positive would take the whole connection away from another dissector, so this is stricter than
/// [`request_likelihood`]: the complete header must be valid, the body must not contain anything that Kafka rejects,
/// and further PDUs in the segment must be valid, too. If nothing suggests that the sender is the client, only requests
/// that end in the segment count, and Produce requests, which seldom do.
///
/// `length` is the length of the segment on the wire, and `max_size` is the largest plausible size prefix. `tape` is
/// scratch space.
pub fn is_kafka_connection(captured: &[u8], length: u32, max_size: u32, sender: SenderRole, tape: &mut Tape) -> bool {
    let is_truncated = captured.len() < length as usize;
    let min_bytes = if is_truncated { HEADER_TO_CLIENT_ID as usize } else { 4 };

    let mut offset = 0u32;
    while offset < length {
        let follows_request = offset > 0;
        let rest = captured.get(offset as usize..).unwrap_or_default();
        if follows_request && rest.len() < min_bytes {
            // Too little of the next PDU is here to check it.
            return true;
        }
        let remaining = length - offset;
        match first_request_length(rest, remaining, max_size, sender, tape) {
            Some(pdu_length) => offset = offset.saturating_add(pdu_length),
            None => return follows_request && continues_in_next_segment(rest, remaining, max_size),
        }
    }
    offset > 0
}

/// Whether `bytes` start with a plausible size prefix of a PDU that is longer than the `remaining` segment.
fn continues_in_next_segment(bytes: &[u8], remaining: u32, max_size: u32) -> bool {
    let Some(size) = bytes.first_chunk() else {
        return false;
    };
    let size = u32::from_be_bytes(*size);
    size <= max_size.min(MAX_SPLIT_REQUEST_SIZE) && remaining < size + 4
}

/// The length of the request at the start of `bytes`, or `None` if they do not start a request. `remaining` is the
/// number of bytes from there to the end of the segment on the wire.
fn first_request_length(
    bytes: &[u8],
    remaining: u32,
    max_size: u32,
    sender: SenderRole,
    tape: &mut Tape,
) -> Option<u32> {
    let size = u32::from_be_bytes(*bytes.first_chunk()?);
    if size > max_size {
        return None;
    }
    let length = size.checked_add(4)?;

    let ends_before_client_id = (bytes.len() as u32) < HEADER_TO_CLIENT_ID && remaining < length;
    if ends_before_client_id {
        let is_request = !sender.may_be_server() && is_start_of_first_request(bytes, size);
        return if is_request { Some(length) } else { None };
    }

    let likelihood = request_likelihood(bytes, length);
    if likelihood == RequestLikelihood::None {
        return None;
    }
    // A client that already knows the API versions of a server does not ask again, and may start with any request.
    if sender == SenderRole::ClientOfKnownServer || is_produce(bytes, max_size, tape) {
        return Some(length);
    }

    let candidate = RequestCandidate {
        bytes,
        length,
        remaining,
        likelihood,
        sender,
    };
    if candidate.is_valid(tape) { Some(length) } else { None }
}

/// Bytes with a plausible request header, which have to be decoded to decide whether they are a request.
struct RequestCandidate<'a> {
    /// The captured bytes, from the size prefix on.
    bytes: &'a [u8],
    /// The length of the PDU, including its size prefix.
    length: u32,
    /// The number of bytes from the size prefix to the end of the segment on the wire.
    remaining: u32,
    likelihood: RequestLikelihood,
    sender: SenderRole,
}

impl RequestCandidate<'_> {
    fn is_valid(&self, tape: &mut Tape) -> bool {
        let Some(ApiVersion { key, version }) = api_key_and_version(self.bytes) else {
            return false;
        };
        // The body of a newer version is evidence if it fits the newest layout, and no counterevidence if it does not.
        let layout = api(key).and_then(|api| api.layout_for(version));
        if layout.is_some_and(|layout| self.is_valid_as(ApiVersion::new(key, layout), tape)) {
            return true;
        }
        layout != Some(version) && self.is_valid_as(ApiVersion::new(key, version), tape)
    }

    /// Whether the bytes are a request with this API key and version. Of an unknown version, only the header counts.
    fn is_valid_as(&self, ApiVersion { key, version }: ApiVersion, tape: &mut Tape) -> bool {
        tape.clear();
        let mut reader = ByteReader::new(self.bytes, self.length);
        if reader.array::<4>().is_err() {
            return false;
        }
        let is_strong = self.likelihood == RequestLikelihood::Strong;
        let ends_in_segment = self.remaining >= self.length;

        // APIs that only brokers support (Produce, ListGroups) have keys such as 0 or 16, and so look like the messages
        // of many other protocols. They need a client id, except for Metadata, with which some clients begin.
        let is_broker_only = !api(key).is_some_and(|api| api.on_controllers);
        if is_broker_only && !is_strong && key != METADATA_REQUEST.key {
            return false;
        }

        let header_version = header::request_version(key, version);
        let is_header_valid = decode(&REQUEST_HEADER, header_version, &mut reader, tape).is_ok();
        let body_bytes = self.bytes.get(reader.pos() as usize..).unwrap_or_default();
        let body = api(key)
            .map(|api| api.request)
            .filter(|request| request.versions.contains(version));
        let is_body_valid = match body {
            Some(body) if is_header_valid => decode(body, version, &mut reader, tape).is_ok(),
            _ => false,
        };
        if has_error(tape) {
            return false;
        }

        let Some(body) = body else {
            // The schema lacks this version. So the header must contain a client id, and the segment must either
            // contain the whole request or be full-sized.
            let has_plausible_length = ends_in_segment || self.remaining >= FULL_SEGMENT;
            return !self.sender.may_be_server()
                && !is_broker_only
                && is_header_valid
                && is_strong
                && has_plausible_length;
        };
        let is_exact = is_body_valid && reader.remaining() == 0;

        // The API key of Produce is 0, which any run of zeros matches, so Produce has a stricter test in `is_produce`.
        let is_split = ran_out_of_bytes(tape) && self.length - 4 <= MAX_SPLIT_REQUEST_SIZE;
        if is_split
            && is_strong
            && self.bytes.len() >= FULL_SEGMENT as usize
            && key != PRODUCE_REQUEST.key
            && self.sender != SenderRole::Unknown
        {
            return true;
        }
        if self.sender.may_be_server() {
            // Some responses look like requests: a topic name is read as the client id. A few even pass as complete
            // requests, but never as a current consumer's or as flexible ones, unless the body is all zeros.
            let is_of_consumer =
                CONSUMER_KEYS.contains(&key) && removed_in_kafka_4(ApiVersion::new(key, version)).is_none();
            let is_unmistakable = body.flexible.contains(version) || is_of_consumer;
            let is_request = is_unmistakable || (is_exact && self.sender == SenderRole::LikelyClient);
            let has_content = body_bytes.iter().any(|byte| *byte != 0);
            // If a snap length hides the end of the request, its length has to be that of the segment.
            let has_right_length = is_exact || (is_split && self.remaining == self.length);
            // The many fields of a Fetch request make up for a missing client id.
            let is_whole_fetch = key == FETCH_REQUEST.key && is_exact && self.sender == SenderRole::LikelyClient;
            return has_right_length && (is_strong || is_whole_fetch) && is_request && has_content;
        }
        if is_broker_only {
            // With an empty body, the client id is the only proof.
            return is_exact && (!body_bytes.is_empty() || self.length >= HEADER_TO_CLIENT_ID + MIN_TELLING_CLIENT_ID);
        }
        // The body has to be valid up to its end, or up to the end of the segment. Without a client id, a run of zeros
        // in another protocol is a valid start of a request, so the whole request must be there.
        (is_split && has_client_id(self.bytes)) || is_exact || (is_body_valid && is_strong)
    }
}

/// Whether a segment that ends before the client id starts a request. With so few bytes, only the usual first requests
/// of a broker are accepted.
fn is_start_of_first_request(bytes: &[u8], size: u32) -> bool {
    let Some(ApiVersion { key, version }) = api_key_and_version(bytes) else {
        return false;
    };
    size <= MAX_SPLIT_REQUEST_SIZE
        && FIRST_REQUEST_KEYS.contains(&key)
        && api(key).is_some_and(|api| api.layout_for(version).is_some())
}

/// Whether the length of the client id is positive.
fn has_client_id(request: &[u8]) -> bool {
    let length = request.get(CLIENT_ID_OFFSET as usize..).and_then(<[u8]>::first_chunk);
    length.is_some_and(|length| i16::from_be_bytes(*length) > 0)
}

/// Whether decoding stopped only because the captured bytes ended.
fn ran_out_of_bytes(tape: &Tape) -> bool {
    tape.stop()
        .is_some_and(|stop| matches!(stop.reason, StopReason::NotCaptured { .. }))
}

/// Whether decoding found a fault with the severity *Error*.
fn has_error(tape: &Tape) -> bool {
    tape.events().iter().any(|event| match event {
        TapeEvent::Fault { fault, .. } => fault.expert_info().severity == Severity::Error,
        _ => false,
    })
}

/// Whether the first bytes of a PDU of `length` bytes are a valid message with this API key and version, or the start of one.
pub(super) fn is_valid_so_far(captured: &[u8], length: u32, direction: Direction, api: ApiVersion) -> bool {
    let prefix = &captured[..captured.len().min(length as usize).min(PREFIX_LENGTH)];
    decode_prefix(prefix, length, direction, api, &mut Tape::new())
}

/// Decodes the start of a PDU onto `tape`, and returns whether it is valid. Of an unknown version, only the header counts.
fn decode_prefix(
    prefix: &[u8],
    length: u32,
    direction: Direction,
    ApiVersion { key, version }: ApiVersion,
    tape: &mut Tape,
) -> bool {
    tape.clear();
    let mut reader = ByteReader::new(prefix, length);
    let (header, header_version) = header::spec_and_version(direction, key, version);
    let has_header = reader.array::<4>().is_ok() && decode(header, header_version, &mut reader, tape).is_ok();

    tape.begin_body();
    let body = api(key)
        .map(|api| api.message(direction))
        .filter(|body| body.versions.contains(version));
    let is_complete = has_header
        && body.is_none_or(|body| decode(body, version, &mut reader, tape).is_ok() && reader.remaining() == 0);
    (is_complete || ran_out_of_bytes(tape)) && !has_error(tape)
}

/// Whether a Produce request starts at the first of these bytes.
pub(super) fn starts_with_produce(captured: &[u8], max_size: u32) -> bool {
    is_produce(captured, max_size, &mut Tape::new())
}

/// The offset of the first Produce request that starts in these bytes, or `None` if there is none. Only a producer
/// sends so much that its requests start in the middle of segments.
pub fn find_produce(captured: &[u8], max_size: u32) -> Option<u32> {
    let mut tape = Tape::new();
    let mut offsets = size_prefix_offsets(captured, max_size);
    let offset = offsets.find(|offset| is_produce(&captured[*offset..], max_size, &mut tape))?;
    Some(offset as u32)
}

/// The offsets at which `bytes` have a number that can be the size of a message, up to `max_size`. A search for a message
/// only has to look there.
pub(super) fn size_prefix_offsets(bytes: &[u8], max_size: u32) -> impl Iterator<Item = usize> {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        // This loop runs for each byte of unreadable traffic.
        while let [first, tail @ ..] = rest {
            let [second, third, fourth, ..] = tail else { break };
            let size = u32::from_be_bytes([*first, *second, *third, *fourth]);
            let offset = bytes.len() - rest.len();
            rest = tail;
            if size >= CORRELATION_ID_LENGTH && size <= max_size {
                return Some(offset);
            }
        }
        None
    })
}

/// Whether `bytes` start with a Produce request, whoever the sender is and wherever the request ends.
#[inline]
fn is_produce(bytes: &[u8], max_size: u32, tape: &mut Tape) -> bool {
    const KEY: u8 = PRODUCE_REQUEST.key as u8;

    // The size prefix, the API key, and a version below 256.
    let Some(&[s0, s1, s2, s3, 0, KEY, 0, version @ (FIRST_VERSION_WITH_BATCHES..)]) = bytes.first_chunk() else {
        return false;
    };
    let size = u32::from_be_bytes([s0, s1, s2, s3]);
    if size > max_size {
        return false;
    }
    let Some(version) = api(PRODUCE_REQUEST.key).and_then(|api| api.layout_for(version.into())) else {
        return false;
    };
    let length = size.saturating_add(4);
    let prefix_length = bytes.len().min(length as usize).min(PREFIX_LENGTH);
    is_valid_up_to_first_batch(&bytes[..prefix_length], length, version, tape)
}

/// Whether the first bytes of a Produce request are valid up to its first record batch. If they end before the magic
/// byte of that batch, the request must have a client id.
fn is_valid_up_to_first_batch(prefix: &[u8], length: u32, version: i16, tape: &mut Tape) -> bool {
    let likelihood = request_likelihood(prefix, length);
    let api = ApiVersion::new(PRODUCE_REQUEST.key, version);
    if likelihood == RequestLikelihood::None || !decode_prefix(prefix, length, Direction::Request, api, tape) {
        return false;
    }

    let request = StructView::new(tape.body(), prefix, PRODUCE_REQUEST.id);
    let Some(batch_offset) = request.cast().and_then(|request| first_batch_offset(request, version)) else {
        return false;
    };
    match prefix.get(batch_offset + BATCH_MAGIC_OFFSET) {
        Some(magic) => *magic == BATCH_MAGIC,
        None => likelihood == RequestLikelihood::Strong && ran_out_of_bytes(tape),
    }
}

/// The offset of the first record batch in a Produce request. Returns `None` if a field before it is missing, or has a
/// value that no producer sends.
fn first_batch_offset(request: ProduceRequest, version: i16) -> Option<usize> {
    let topic = request.topic_data().next()?;
    let partition = topic.partition_data().next()?;
    let index = partition.index_field()?;
    if !(-1..=1).contains(&request.acks()?) || request.timeout_ms()? < 0 || index.int()? < 0 {
        return None;
    }

    // Truncated records are not on the tape. They follow the partition index and their own length.
    let length_offset = index.range().at as usize + size_of::<i32>();
    let length_size = if PRODUCE_REQUEST.flexible.contains(version) {
        let varint = request.untyped().pdu().get(length_offset..)?;
        1 + varint.iter().take_while(|byte| **byte >= 0x80).count()
    } else {
        size_of::<i32>()
    };
    Some(length_offset + length_size)
}

/// Whether a PDU from `sender` is a request or a response.
///
/// `client` is the side that is known to be the client. `server` is the side that is the server according to its port.
pub fn direction(sender: Side, client: Option<Side>, server: Option<Side>, likelihood: RequestLikelihood) -> Direction {
    let is_request = if let Some(client) = client {
        sender == client
    } else if likelihood == RequestLikelihood::Strong {
        true
    } else if let Some(server) = server {
        sender != server
    } else {
        likelihood == RequestLikelihood::Weak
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

    fn likelihood_of(pdu: &[u8]) -> RequestLikelihood {
        request_likelihood(pdu, pdu.len() as u32)
    }

    #[test]
    fn only_a_request_with_a_client_id_is_strong() {
        assert_eq!(
            likelihood_of(&request(BROKER_REGISTRATION_REQUEST.key, 4, b"3")),
            RequestLikelihood::Strong
        );
        assert_eq!(
            likelihood_of(&request(BROKER_REGISTRATION_REQUEST.key, 4, b"")),
            RequestLikelihood::Weak
        );
        assert_eq!(
            likelihood_of(&request(CONTROLLED_SHUTDOWN_REQUEST.key, 0, b"")),
            RequestLikelihood::Weak
        );
    }

    #[test]
    fn unknown_apis_versions_and_unprintable_clients_are_none() {
        for pdu in [
            request(95, 0, b"3"),
            request(-1, 0, b"3"),
            request(BROKER_REGISTRATION_REQUEST.key, 8, b"3"),
            request(BROKER_REGISTRATION_REQUEST.key, -1, b"3"),
        ] {
            assert_eq!(likelihood_of(&pdu), RequestLikelihood::None);
        }
        assert_eq!(
            likelihood_of(&request(BROKER_REGISTRATION_REQUEST.key, 4, b"\x01\x02")),
            RequestLikelihood::None
        );
        assert_eq!(
            likelihood_of(&request(BROKER_REGISTRATION_REQUEST.key, 4, b"3")[..14]),
            RequestLikelihood::None
        );
    }

    #[test]
    fn a_registration_response_is_not_strong() {
        let mut pdu = vec![0, 0, 0, 20, 0, 0, 0, 1, 0];
        pdu.extend([0; 15]);
        assert!(likelihood_of(&pdu) < RequestLikelihood::Strong);
    }

    fn is_kafka(segment: &[u8]) -> bool {
        is_kafka_connection(
            segment,
            segment.len() as u32,
            100 << 20,
            SenderRole::Client,
            &mut Tape::new(),
        )
    }

    fn with_size_prefix(mut pdu: Vec<u8>) -> Vec<u8> {
        let size = pdu.len() as u32 - 4;
        pdu[..4].copy_from_slice(&size.to_be_bytes());
        pdu
    }

    #[test]
    fn a_complete_or_split_request_identifies_kafka() {
        // A version newer than the schema: its body cannot be decoded.
        let vote = with_size_prefix(request(VOTE_REQUEST.key, 4, b"raft-client-1"));
        assert!(is_kafka(&vote));
        assert!(is_kafka(&[&vote[..], &vote[..]].concat()));
        assert!(is_kafka(&[&vote[..], &vote[..2]].concat()));
        let mut long = vote.clone();
        long[2] = 9;
        assert!(
            !is_kafka(&long),
            "a short segment of a longer request of which only the header is known"
        );
        assert!(is_kafka(&[&long[..], &[0; 536]].concat()[..600.min(long.len() + 536)]));
    }

    /// The start of a BrokerRegistration request with this size prefix.
    fn registration_of(size: u32) -> Vec<u8> {
        [
            &size.to_be_bytes()[..],
            &request(BROKER_REGISTRATION_REQUEST.key, 4, b"1")[4..],
        ]
        .concat()
    }

    #[test]
    fn near_misses_are_not_kafka() {
        // A version newer than the schema: its body cannot be decoded.
        let vote = with_size_prefix(request(VOTE_REQUEST.key, 4, b"raft-client-1"));
        let registration = with_size_prefix(request(BROKER_REGISTRATION_REQUEST.key, 4, b"1"));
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
            assert!(!is_kafka(bytes), "{bytes:02x?}");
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
        let unnamed = with_size_prefix(request(PRODUCE_REQUEST.key, 9, b""));
        assert!(!is_kafka(&unnamed), "an unnamed client of an API without schema");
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
