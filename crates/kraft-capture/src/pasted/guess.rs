//! Finds out what bytes without a connection are: whether they have size prefixes, where a message ends, and whether it
//! is a request. Unless stated otherwise, the bytes that are passed here start at the header, after any size prefix.

use kraft_net::{MAX_SIZE, RequestLikelihood, client_id_likelihood, may_start_request};
use kraft_protocol::bytes::{ByteReader, FieldId, Tape, TapeEvent, is_sound};
use kraft_protocol::decode::decode;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::schema::{self, ApiVersion, error_codes, header};
use kraft_protocol::util::Direction;

/// The length of a size prefix in bytes.
pub(crate) const PREFIX_LENGTH: usize = kraft_net::SIZE_PREFIX_LENGTH as usize;
/// The offset of the client id in a request header.
const CLIENT_ID_AT: usize = 8;

/// The big-endian int32 at the start of `bytes`: a size prefix or the correlation id of a response.
pub(crate) fn first_i32(bytes: &[u8]) -> Option<i32> {
    Some(i32::from_be_bytes(*bytes.first_chunk()?))
}

/// The size prefix at the start of `bytes`, unless it is incomplete, negative, or larger than Kafka allows.
pub(crate) fn plausible_size(bytes: &[u8]) -> Option<usize> {
    let size = first_i32(bytes)? as u32;
    if size <= MAX_SIZE { Some(size as usize) } else { None }
}

/// The API key and version, if `bytes` are a request.
pub(crate) fn request_api(bytes: &[u8]) -> Option<ApiVersion> {
    let both = first_i32(bytes)?;
    Some(ApiVersion::new((both >> 16) as i16, both as i16))
}

/// Decodes a header and a body without records. Returns their length, or `None` if they are malformed or unknown.
fn decode_trial(bytes: &[u8], direction: Direction, api: ApiVersion, tape: &mut Tape) -> Option<usize> {
    let (_, header_version) = header::spec_and_version(direction, api.key, api.version);
    let (_, length) = decode_with_header(header_version, bytes, direction, api, tape)?;
    Some(length)
}

/// Decodes a message as if its header had this version. Returns the length of the header and that of the whole message,
/// or `None` if it is malformed or unknown.
fn decode_with_header(
    header_version: i16,
    bytes: &[u8],
    direction: Direction,
    ApiVersion { key, version }: ApiVersion,
    tape: &mut Tape,
) -> Option<(u32, usize)> {
    let message = schema::api(key)?.message(direction);
    if !message.versions.contains(version) {
        return None;
    }
    let (header, _) = header::spec_and_version(direction, key, version);
    let bytes = &bytes[..bytes.len().min(MAX_SIZE as usize)];
    let mut reader = ByteReader::from_slice(bytes);
    decode(header, header_version, &mut reader, tape).ok()?;
    let header_size = reader.pos();
    decode(message, version, &mut reader, tape).ok()?;
    if is_sound(tape.events()) {
        Some((header_size, reader.pos() as usize))
    } else {
        None
    }
}

/// A version of the header that is wrong for a message, but with which its body fits exactly.
pub(crate) struct OtherHeader {
    pub version: i16,
    /// The size of the header in bytes.
    pub size: u32,
    /// Whether the message is also well-formed with the right header, and then leaves a single byte.
    pub has_one_byte_more: bool,
}

/// Finds the header version with which `bytes` are exactly one message, if they are not with the right one.
pub(crate) fn other_header(bytes: &[u8], direction: Direction, api: ApiVersion) -> Option<OtherHeader> {
    let length = match direction {
        Direction::Request => decode_trial(bytes, direction, api, &mut Tape::new()),
        Direction::Response => response_length(bytes, api),
    };
    if length == Some(bytes.len()) {
        return None;
    }
    let (header, _) = header::spec_and_version(direction, api.key, api.version);
    for version in (0..=header.versions.last).rev() {
        let mut tape = Tape::new();
        let Some((size, other_length)) = decode_with_header(version, bytes, direction, api, &mut tape) else {
            continue;
        };
        if other_length == bytes.len() && tape.faults().next().is_none() {
            return Some(OtherHeader {
                version,
                size,
                has_one_byte_more: length == Some(bytes.len() - 1),
            });
        }
    }
    None
}

/// The length of the well-formed request at the start of `bytes`, if there is one.
pub(crate) fn request_length(bytes: &[u8]) -> Option<usize> {
    if !looks_like_request(bytes) {
        return None;
    }
    decode_trial(bytes, Direction::Request, request_api(bytes)?, &mut Tape::new())
}

/// The length of the well-formed response to `api` at the start of `bytes`, if there is one.
pub(crate) fn response_length(bytes: &[u8], api: ApiVersion) -> Option<usize> {
    const UNSUPPORTED_VERSION: [u8; 2] = (error_codes::code("UNSUPPORTED_VERSION") as i16).to_be_bytes();
    let key = api.key;
    // The error code follows the correlation id.
    let is_in_v0 = schema::api(key)?.quirks.error_response_in_v0 && bytes.get(4..6) == Some(&UNSUPPORTED_VERSION);
    let api = if is_in_v0 { ApiVersion::new(key, 0) } else { api };
    decode_trial(bytes, Direction::Response, api, &mut Tape::new())
}

/// Whether `bytes` have a printable client id where a request has it.
pub(crate) fn has_client_id(bytes: &[u8]) -> bool {
    let client_id = bytes.get(CLIENT_ID_AT..).unwrap_or_default();
    client_id_likelihood(client_id, client_id.len()) == RequestLikelihood::Strong
}

/// Whether `bytes` reach to the end of the client id that they declare.
pub(crate) fn has_whole_header(bytes: &[u8]) -> bool {
    let Some((length, rest)) = bytes.get(CLIENT_ID_AT..).and_then(<[u8]>::split_first_chunk) else {
        // The oldest header ends before the client id.
        return bytes.len() >= CLIENT_ID_AT;
    };
    let has_no_client_id =
        request_api(bytes).is_some_and(|ApiVersion { key, version }| header::request_version(key, version) == 0);
    has_no_client_id || usize::try_from(i16::from_be_bytes(*length)).unwrap_or(0) <= rest.len()
}

/// The requests that `input` may start with: one without a size prefix, and one after it.
fn possible_requests(input: &[u8]) -> impl Iterator<Item = &[u8]> {
    let starts = [0, PREFIX_LENGTH].into_iter();
    let contents = starts.filter_map(|start| input.get(start..));
    contents.filter(|bytes| has_client_id(bytes) || request_length(bytes) == Some(bytes.len()))
}

/// Whether `input`, which may have a size prefix, starts with a request of a known API.
pub(crate) fn starts_with_request(input: &[u8]) -> bool {
    possible_requests(input).any(|bytes| {
        let Some(ApiVersion { key, version }) = request_api(bytes) else {
            return false;
        };
        // The length of a batch or a number of topics also reads as Produce v0, but no partition follows it.
        let is_chance = key == PRODUCE_REQUEST.key && !has_produced_partition(bytes, ApiVersion::new(key, version));
        schema::api(key).is_some() && !is_chance
    })
}

/// Whether `input`, which may have a size prefix, starts with a request that has a secret field.
pub(crate) fn starts_with_secret_request(input: &[u8]) -> bool {
    let mut apis = possible_requests(input).filter_map(request_api);
    apis.any(|ApiVersion { key, .. }| schema::api(key).is_some_and(|api| api.request.secret))
}

/// Whether `bytes` start like a request, which may be malformed or of an unknown API.
pub(crate) fn looks_like_request(bytes: &[u8]) -> bool {
    let Some(api) = request_api(bytes) else {
        return false;
    };
    if has_client_id(bytes) {
        return true;
    }
    // A correlation id below 65536 reads as the API key of Produce, and a run of zeros as its body.
    if api.key == PRODUCE_REQUEST.key {
        return has_produced_partition(bytes, api);
    }
    may_start_request(&[&[0; PREFIX_LENGTH], &bytes[..4]].concat())
}

/// Whether `bytes` can be decoded as a Produce request up to its first partition.
fn has_produced_partition(bytes: &[u8], api: ApiVersion) -> bool {
    const INDEX: FieldId = PRODUCE_REQUEST.id_of("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Index");
    let mut tape = Tape::new();
    decode_trial(bytes, Direction::Request, api, &mut tape);
    let mut events = tape.events().iter();
    events.any(|event| matches!(event, TapeEvent::Leaf { field: INDEX, .. }))
}

/// Guesses whether the whole `input` has size prefixes. `response_api` is the API of its responses, if the user has
/// named one. The strongest evidence is tried first.
pub(crate) fn has_size_prefixes(input: &[u8], response_api: Option<ApiVersion>) -> bool {
    let Some(after_prefix) = input.get(PREFIX_LENGTH..) else {
        return true;
    };
    let has_length = |bytes: &[u8], length: Option<usize>| {
        let as_response = response_api.and_then(|api| response_length(bytes, api));
        length.is_some() && (as_response == length || request_length(bytes) == length)
    };
    let size = plausible_size(input);
    if has_length(after_prefix, size) {
        return true;
    }
    // A response with a size prefix and a missing int32 field also decodes as a complete response without a prefix. If
    // the first four bytes equal the remaining length, they are more likely a size than a correlation id.
    let fits_without_prefix = has_length(input, Some(input.len()));
    if fits_without_prefix && size != Some(after_prefix.len()) {
        return false;
    }
    if is_chain_of_sizes(input) || has_length(after_prefix, Some(after_prefix.len())) {
        return true;
    }

    // The first message is malformed, or more follows it.
    if has_client_id(after_prefix) != has_client_id(input) {
        return has_client_id(after_prefix);
    }
    if response_api.is_some() {
        // A wrong size is about as large as the input, or larger. Correlation ids in tests are small.
        return size.is_some_and(|size| size >= input.len() / 2);
    }
    !looks_like_request(input)
}

/// Whether following the size prefixes leads exactly to the end of `input`.
fn is_chain_of_sizes(mut input: &[u8]) -> bool {
    while !input.is_empty() {
        // The smallest message has a correlation id.
        let Some(size @ 4..) = plausible_size(input) else {
            return false;
        };
        let Some(rest) = input.get(PREFIX_LENGTH + size..) else {
            return false;
        };
        input = rest;
    }
    true
}
