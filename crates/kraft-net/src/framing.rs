//! Finds the PDU boundaries in one direction of a connection.
//!
//! Kafka has no marker for the start of a message, so a reader has to follow the size prefixes from the first byte on.
//! This fails if the capture starts mid-stream, if segments are missing, or if a size prefix is wrong. Therefore, the
//! first bytes of a direction, and the first bytes after a gap, must be plausible.
//!
//! Without a known boundary, a size prefix is only a *candidate*. The host then reassembles one segment at a time, and a
//! message that starts with a later segment replaces the candidate. So a wrong size does not swallow what follows.

use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::{Direction, limits};

use super::other_protocols::detect_foreign_protocol;
use super::recognize::{
    CORRELATION_ID_LENGTH, HEADER_TO_CLIENT_ID, RequestLikelihood, api_key_and_version, client_id_likelihood,
    find_produce, is_kerberos_token, is_valid_so_far, request_likelihood, size_prefix_offsets, starts_with_produce,
};
use super::sequence::{SeqRange, seq_distance};

/// The default of Kafka's `socket.request.max.bytes`. A larger size prefix is implausible, unless the user raises the
/// limit.
pub const MAX_SIZE: u32 = limits::MESSAGE_BYTES;

/// The length in bytes of the size prefix that starts every PDU.
pub const SIZE_PREFIX_LENGTH: u32 = 4;

/// The largest API key and version that a client's first request can have, with a margin for newer releases. Many
/// protocols start with a length as Kafka does, but differ in the bytes after it.
pub const MAX_API_KEY: i16 = 127;
const MAX_API_VERSION: i16 = 63;

/// A full-sized segment has more payload bytes than this. IPv6 requires an MTU of 1280 bytes (RFC 8200), and IPv4 has
/// as much on all common links.
const BELOW_FULL_SEGMENT: u32 = 1200;

/// A candidate is decided after this many segments, because each one makes the host copy all earlier ones.
const MAX_CANDIDATE_SEGMENTS: u8 = 64;

/// The number of plausible headers inside a segment that are examined. The limit keeps a search in hostile data linear.
const MAX_INNER_HEADERS: usize = 16;

/// The bytes that TCP or TLS passes up. Usually this is one segment, which starts where a PDU should start.
#[derive(Clone, Copy, Debug)]
pub struct Segment<'a> {
    /// The captured bytes.
    pub captured: &'a [u8],
    /// The length on the wire, in bytes.
    pub length: u32,
    /// The TCP sequence numbers. `None` if the caller has none, as with TLS, a user DLT or Lua.
    pub sequence: Option<SeqRange>,
    /// The largest plausible size prefix.
    pub max_size: u32,
}

impl<'a> Segment<'a> {
    /// The reason why the captured bytes are too few for a header.
    pub(crate) fn missing_header(&self) -> PduLength {
        if self.captured.len() < self.length as usize {
            PduLength::NotCaptured
        } else {
            PduLength::NeedMoreData
        }
    }

    /// The part of the segment from `offset` on, which may be empty. Returns `None` if the byte at `offset` was sent
    /// but not captured.
    pub fn slice_from(&self, offset: u32) -> Option<Segment<'a>> {
        let captured = self.captured.get(offset as usize..)?;
        if captured.is_empty() && offset != self.length {
            return None;
        }
        let sequence = self.sequence.map(|range| SeqRange {
            start: range.start.wrapping_add(offset),
            end: range.end,
        });
        Some(Segment {
            captured,
            length: self.length - offset,
            sequence,
            max_size: self.max_size,
        })
    }

    /// The PDUs from the start of the segment, up to the first one that is incomplete or has an implausible size.
    pub fn whole_pdus(&self) -> impl Iterator<Item = &'a [u8]> {
        let mut rest = self.captured;
        std::iter::from_fn(move || {
            let size = read_u32(rest).filter(|size| *size <= self.max_size)?;
            let (pdu, after) = rest.split_at_checked(size.checked_add(SIZE_PREFIX_LENGTH)? as usize)?;
            rest = after;
            Some(pdu)
        })
    }

    /// The size prefix at `offset`. Returns `None` unless all four bytes were captured.
    fn size_prefix_at(&self, offset: usize) -> Option<u32> {
        read_u32(self.captured.get(offset..)?)
    }

    /// Whether the host can pass these bytes again, together with the next segment.
    fn can_be_extended(&self) -> bool {
        self.sequence.is_some() && self.captured.len() == self.length as usize
    }

    /// Whether the first PDU ends in the segment.
    fn has_whole_pdu(&self) -> bool {
        self.size_prefix_at(0)
            .is_some_and(|size| size.saturating_add(SIZE_PREFIX_LENGTH) <= self.length)
    }

    fn has_implausible_size(&self) -> bool {
        self.size_prefix_at(0).is_some_and(|size| size > self.max_size)
    }

    /// Whether following the size prefixes leads exactly to the end of the segment.
    fn ends_at_pdu_boundary(&self) -> bool {
        let mut offset = 0u64;
        while offset < u64::from(self.length) {
            let Some(size) = self.size_prefix_at(offset as usize) else {
                return false;
            };
            if size < CORRELATION_ID_LENGTH || size > self.max_size {
                return false;
            }
            offset += u64::from(SIZE_PREFIX_LENGTH) + u64::from(size);
        }
        offset == u64::from(self.length)
    }

    /// The size prefix of the [trailing PDU](Segment::trailing_pdu). Returns `None` if there is no such PDU, or if its
    /// size prefix is incomplete.
    fn trailing_size(&self, pdu_offset: u32) -> Option<u32> {
        // With 0 as the first sequence number, `start` is an offset in the segment.
        let pdu = self.trailing_pdu(0, pdu_offset)?;
        self.size_prefix_at(pdu.start as usize)
    }

    /// Follows the size prefixes from the PDU at `pdu_offset` on, and returns the PDU that continues after the segment,
    /// if there is one. `first_seq` is the sequence number of the segment's first byte.
    fn trailing_pdu(&self, first_seq: u32, pdu_offset: u32) -> Option<TrailingPdu> {
        let mut offset = u64::from(pdu_offset);
        while offset < u64::from(self.length) {
            let start = first_seq.wrapping_add(offset as u32);
            let Some(size) = self.size_prefix_at(offset as usize) else {
                return Some(TrailingPdu { start, end: None });
            };
            if size > self.max_size {
                // With an invalid size prefix, the rest of the segment counts as one PDU.
                return None;
            }
            offset += u64::from(SIZE_PREFIX_LENGTH) + u64::from(size);
            if offset > u64::from(self.length) {
                let end = first_seq.wrapping_add(offset as u32);
                return Some(TrailingPdu { start, end: Some(end) });
            }
        }
        None
    }
}

/// The length of a PDU or of a TLS record, as far as its first bytes show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PduLength {
    /// The length in bytes, including the header.
    Known(u32),
    /// The header continues in the next segment.
    NeedMoreData,
    /// The header was sent, but not captured.
    NotCaptured,
}

/// The length of the PDU at the start of a segment.
pub fn pdu_length(segment: &Segment) -> PduLength {
    match segment.size_prefix_at(0) {
        Some(size) => PduLength::Known(length_by_prefix(size, segment.length, segment.max_size)),
        None => segment.missing_header(),
    }
}

/// The length of the PDU that begins with this size prefix. If that is implausible, the `remaining` bytes of the segment count
/// as one PDU, so that reassembly does not wait for more. The decoder then reports the invalid size.
pub const fn length_by_prefix(size_prefix: u32, remaining: u32, max_size: u32) -> u32 {
    if size_prefix > max_size {
        remaining
    } else {
        size_prefix.saturating_add(SIZE_PREFIX_LENGTH)
    }
}

/// Whether a size prefix may be followed by an API key and a version here. This check is cheap, and excludes nearly all
/// traffic of other protocols.
pub fn may_start_request(bytes: &[u8]) -> bool {
    let [_, _, _, _, 0, key, 0, version, ..] = *bytes else {
        return false;
    };
    i16::from(key) <= MAX_API_KEY && i16::from(version) <= MAX_API_VERSION
}

/// Whether `bytes` may be the start of a request that the next segment continues, such as a size prefix. If they are not
/// recognized by themselves, a host tries again with both segments.
pub fn is_request_fragment(bytes: &[u8]) -> bool {
    /// Any request is recognized by fewer bytes than this.
    const MAX_LENGTH: usize = 1024;
    let is_incomplete = read_u32(bytes).is_none_or(|size| size as usize > bytes.len() - SIZE_PREFIX_LENGTH as usize);
    bytes.first() == Some(&0) && bytes.len() < MAX_LENGTH && is_incomplete && has_possible_api(bytes)
}

/// Whether the API key and version of a request are possible, as far as they were captured. If a valid client id
/// follows, an impossible version is a bug in a Kafka client rather than another protocol.
fn has_possible_api(request: &[u8]) -> bool {
    let read_i16 = |offset: usize| Some(i16::from_be_bytes(*request.get(offset..)?.first_chunk()?));
    if read_i16(4).is_some_and(|key| !(0..=MAX_API_KEY).contains(&key)) {
        return false;
    }
    if read_i16(6).is_none_or(|version| version <= MAX_API_VERSION) {
        return true;
    }
    let client_id = request.get(12..).unwrap_or_default();
    client_id_likelihood(client_id, request.len()) == RequestLikelihood::Strong
}

/// Whether the PDU boundaries of a direction are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FramingState {
    /// No payload was captured yet.
    #[default]
    New,
    /// No payload was passed yet, but some may have been sent. The first bytes may be inside a PDU.
    MidStream,
    /// The last boundary is a guess that no message has confirmed. Contains the number of segments of the candidate.
    Guessed(u8),
    /// The start of the next PDU is known.
    InSync,
    /// The start of the next PDU is unknown.
    Lost,
}

/// A PDU that continues after the segment in which it starts.
#[derive(Clone, Copy, Debug)]
struct TrailingPdu {
    /// The sequence number of the first byte.
    start: u32,
    /// The sequence number after the last byte. `None` if the size prefix is incomplete.
    end: Option<u32>,
}

impl TrailingPdu {
    /// Whether the byte with this sequence number is in the PDU, and is not its first byte.
    fn continues_at(&self, seq: u32) -> bool {
        seq_distance(seq, self.start) > 0 && self.end.is_none_or(|end| seq_distance(end, seq) > 0)
    }
}

/// How much of an incomplete PDU has been sent.
#[derive(Clone, Copy, Debug)]
pub struct PduProgress {
    /// The length of the whole PDU in bytes.
    pub size: u32,
    /// The number of its bytes that were sent.
    pub sent: u32,
}

/// Tracks the PDU boundaries in one direction of a connection.
#[derive(Clone, Copy, Debug, Default)]
pub struct Framer {
    state: FramingState,
    /// The sequence number of the first captured byte.
    first_seq: Option<u32>,
    /// The sequence number at which the next segment should start.
    next_seq: Option<u32>,
    /// The PDU that continues after the last segment.
    partial_pdu: Option<TrailingPdu>,
    /// Without sequence numbers: the size prefix of the PDU that continues after the last segment.
    partial_size: Option<u32>,
    /// Whether any segment has started after the expected sequence number.
    pub has_skipped: bool,
}

impl Framer {
    /// Records that the first bytes to be passed may not be the first ones that were sent.
    pub fn doubt_start(&mut self) {
        if self.state == FramingState::New {
            self.state = FramingState::MidStream;
        }
    }

    /// Whether the size of the incomplete PDU is only a guess, so that the host has to pass it again with the next segment.
    pub const fn has_candidate(&self) -> bool {
        matches!(self.state, FramingState::Guessed(1..))
    }

    /// Whether the last `segment` was joined from several, and has nothing but a candidate from `offset` on. Wireshark 4.0
    /// cannot drop the start of a reassembly, so the bytes before the candidate have to wait with it.
    pub fn defers(&self, segment: &Segment, offset: u32) -> bool {
        matches!(self.state, FramingState::Guessed(2..))
            && segment
                .slice_from(offset)
                .is_some_and(|rest| rest.length > 0 && !rest.has_whole_pdu())
    }

    /// Whether `segment` holds the first bytes of this direction, and they cannot be Kafka.
    pub fn starts_with_other_protocol(&self, segment: &Segment, from_client: bool) -> bool {
        if !matches!(self.state, FramingState::New | FramingState::MidStream) {
            return false;
        }
        // A client that gets the size prefix wrong still sends a valid header.
        if from_client && request_likelihood(segment.captured, segment.length) == RequestLikelihood::Strong {
            return false;
        }
        segment.has_implausible_size()
            || (from_client && !has_possible_api(segment.captured) && !is_kerberos_token(segment.captured))
    }

    /// The progress of the last PDU, given the number of bytes that this direction has sent in total. Returns `None` if
    /// that PDU is complete, or if its size is unknown.
    pub fn partial_pdu_progress(&self, total_sent: u32) -> Option<PduProgress> {
        let pdu = self.partial_pdu?;
        let sent_before_pdu = pdu.start.wrapping_sub(self.first_seq?);
        Some(PduProgress {
            size: pdu.end?.wrapping_sub(pdu.start),
            sent: total_sent.saturating_sub(sent_before_pdu),
        })
    }

    /// The number of bytes of the last PDU that are still to come. Returns `None` if it is complete, or if its size is unknown.
    pub fn partial_pdu_rest(&self) -> Option<u32> {
        u32::try_from(seq_distance(self.partial_pdu?.end?, self.next_seq?)).ok()
    }

    /// An upper bound for the number of bytes in the last PDU. Returns `None` if that PDU is complete.
    pub fn partial_pdu_limit(&self) -> Option<u32> {
        match self.partial_pdu {
            Some(pdu) => Some(pdu.end.map_or(SIZE_PREFIX_LENGTH, |end| end.wrapping_sub(pdu.start))),
            None => Some(self.partial_size?.saturating_add(SIZE_PREFIX_LENGTH)),
        }
    }

    /// Whether the last PDU is complete, and the start of the next one is known.
    pub fn is_between_messages(&self) -> bool {
        self.partial_pdu.is_none() && self.partial_size.is_none() && self.state != FramingState::Lost
    }

    /// Whether the sequence numbers show that the last PDU is incomplete.
    pub const fn is_inside_message(&self) -> bool {
        self.partial_pdu.is_some()
    }

    /// Marks the start of the next PDU as unknown.
    pub fn lose_sync(&mut self) {
        self.state = FramingState::Lost;
    }

    /// Processes the next segment, and returns the offset of the first PDU that starts in it, or `None` if none does.
    /// This changes the state, so call it only in the first pass.
    pub fn advance(&mut self, segment: &Segment, expected: &ExpectedPdus) -> Option<u32> {
        if self.advance_in_sync(segment) {
            return Some(0);
        }
        let repeated = self.repeated_stray_bytes(segment);
        let rest = if repeated == 0 {
            *segment
        } else {
            segment.slice_from(repeated)?
        };
        let offset = self.advance_over_new_bytes(&rest, expected)?;
        Some(repeated + offset)
    }

    /// Processes the next segment if its size prefixes alone decide where its PDUs are, whatever the messages before it
    /// contain. Otherwise, returns false and changes nothing. The plugin calls this on a copy, to learn what the analysis will do.
    pub fn advance_in_sync(&mut self, segment: &Segment) -> bool {
        let Some(range) = segment.sequence else { return false };
        let starts_with_pdu = self.state == FramingState::InSync
            && self.partial_size.is_none()
            && self.partial_pdu.is_none_or(|pdu| pdu.start == range.start)
            && !self.follows_gap(segment)
            && detect_foreign_protocol(segment.captured).is_none();
        let whole_bytes: usize = segment.whole_pdus().map(<[u8]>::len).sum();
        let has_valid_sizes = segment.size_prefix_at(whole_bytes) <= Some(segment.max_size);
        if !starts_with_pdu || !has_valid_sizes || !segment.can_be_extended() {
            return false;
        }
        self.next_seq = Some(range.end);
        self.partial_pdu = segment.trailing_pdu(range.start, 0);
        true
    }

    /// The number of bytes before the incomplete PDU in a segment that extends it. They were [deferred](Framer::defers).
    fn repeated_stray_bytes(&self, segment: &Segment) -> u32 {
        match (self.partial_pdu, self.next_seq, segment.sequence) {
            (Some(pdu), Some(next), Some(range)) if range.contains(pdu.start) && range.contains(next) => {
                pdu.start.wrapping_sub(range.start)
            }
            _ => 0,
        }
    }

    fn advance_over_new_bytes(&mut self, segment: &Segment, expected: &ExpectedPdus) -> Option<u32> {
        let follows_gap = self.follows_gap(segment);
        self.has_skipped |= follows_gap;

        // TCP does not reassemble a PDU from truncated segments. Such a segment continues a PDU instead of starting
        // one. Without sequence numbers, only the size prefix shows whether the lower layer has reassembled the PDU.
        let mut continues_pdu = self
            .partial_size
            .take()
            .is_some_and(|size| segment.size_prefix_at(0) != Some(size));
        let mut remaining = None;
        if let (Some(pdu), Some(range)) = (self.partial_pdu, segment.sequence)
            && pdu.continues_at(range.start)
        {
            continues_pdu = true;
            remaining = pdu.end.map(|end| end.wrapping_sub(range.start));
        }

        let pdu_offset = match remaining {
            Some(remaining) if expected.classify(segment) < PduStart::Aligned => {
                self.skip_rest_of_pdu(segment, remaining)
            }
            _ if !continues_pdu && !follows_gap && self.is_at_boundary(segment, expected) => {
                self.state = FramingState::InSync;
                Some(0)
            }
            _ => self.guess(segment, continues_pdu, expected),
        };

        if let Some(range) = segment.sequence {
            self.first_seq.get_or_insert(range.start);
            self.next_seq = Some(range.end);
        }
        match segment.sequence {
            Some(range) => self.partial_pdu = segment.trailing_pdu(range.start, pdu_offset?),
            None => self.partial_size = segment.trailing_size(pdu_offset?),
        }
        pdu_offset
    }

    /// Skips the `remaining` bytes of a PDU that is not reassembled. Returns the offset of the next PDU, if it is here.
    fn skip_rest_of_pdu(&mut self, segment: &Segment, remaining: u32) -> Option<u32> {
        if self.has_candidate() {
            self.state = FramingState::Guessed(1);
        }
        if (remaining as usize) < segment.captured.len() {
            return Some(remaining);
        }
        if remaining <= segment.length {
            self.partial_pdu = None;
        }
        if remaining < segment.length {
            self.state = FramingState::Lost;
        }
        None
    }

    /// Looks for a PDU in a segment that is not known to start with one, and returns its offset.
    fn guess(&mut self, segment: &Segment, continues_pdu: bool, expected: &ExpectedPdus) -> Option<u32> {
        let mut held_bytes = 0;
        let mut held_segments = 0;
        if let (FramingState::Guessed(count), Some(next), Some(range)) = (self.state, self.next_seq, segment.sequence)
            && range.contains(next)
            && next != range.start
        {
            held_bytes = next.wrapping_sub(range.start);
            held_segments = count;
        }

        let (offset, start) = expected.best_start(segment, held_bytes);
        let segments = held_segments + 1;
        let can_wait = segment.can_be_extended() && segments < MAX_CANDIDATE_SEGMENTS;
        let is_whole = segment.slice_from(offset).is_some_and(|rest| rest.has_whole_pdu());
        let was_lost = continues_pdu || self.state == FramingState::Lost;

        self.state = match start {
            PduStart::Certain => FramingState::InSync,
            PduStart::Likely if is_whole || !can_wait => FramingState::InSync,
            PduStart::Likely | PduStart::Possible if can_wait => FramingState::Guessed(segments),
            PduStart::Aligned => FramingState::Guessed(0),
            // Accept the guess, because a short snap length never captures enough bytes for better evidence.
            PduStart::Possible if held_segments == 0 && !was_lost => FramingState::InSync,
            _ => FramingState::Lost,
        };
        if self.state == FramingState::Lost {
            self.partial_pdu = None;
            return None;
        }
        Some(offset)
    }

    /// Whether a segment starts after the expected byte. Retransmitted and reassembled segments start before it.
    pub fn follows_gap(&self, segment: &Segment) -> bool {
        match (self.next_seq, segment.sequence) {
            (Some(expected), Some(range)) => seq_distance(range.start, expected) > 0,
            _ => false,
        }
    }

    /// Whether a segment that directly follows the last PDU, or the TCP handshake, starts with a PDU.
    fn is_at_boundary(&self, segment: &Segment, expected: &ExpectedPdus) -> bool {
        // Other protocols are shown undecoded, not as an invalid size prefix.
        if expected.from_client == Some(false) && detect_foreign_protocol(segment.captured).is_some() {
            return false;
        }
        match self.state {
            FramingState::InSync => true,
            // The first size prefix is always shown, even if it is invalid, because the sender may have a bug.
            FramingState::New => {
                segment.has_implausible_size()
                    || segment.captured.len() < HEADER_TO_CLIENT_ID as usize
                    || segment.ends_at_pdu_boundary()
                    || expected.header(segment).is_some()
                    || is_kerberos_token(segment.captured)
            }
            FramingState::MidStream | FramingState::Guessed(_) | FramingState::Lost => false,
        }
    }
}

/// How certain it is that a PDU starts at a given byte, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PduStart {
    /// These bytes are not the start of a PDU.
    Impossible,
    /// There are too few bytes to decide, or nothing contradicts it.
    Possible,
    /// The size prefixes lead exactly to the end of the segment.
    Aligned,
    /// A typical request or an expected response, which is valid so far.
    Likely,
    /// A typical request or an expected response, and the size prefixes lead exactly to the end of the segment.
    Certain,
}

/// The header that some bytes appear to start with.
struct PlausibleHeader {
    direction: Direction,
    /// The API key and version.
    api: ApiVersion,
    /// The length of the PDU in bytes.
    length: u32,
    /// Whether the header has a client id, or the correlation id of a pending request.
    is_distinctive: bool,
}

/// The PDUs that may come next in one direction.
pub struct ExpectedPdus<'a> {
    /// Whether the sender is the client. `None` if its role is unknown.
    pub from_client: Option<bool>,
    /// Returns the API key and version of the pending request with a correlation id, if there is one.
    pub pending_api: &'a dyn Fn(i32) -> Option<ApiVersion>,
}

impl ExpectedPdus<'_> {
    /// Whether a segment can be recognized as the start of a PDU without the bytes before it.
    pub fn is_start(&self, segment: &Segment) -> bool {
        self.classify(segment) >= PduStart::Aligned
    }

    /// The offset at which a PDU most likely starts. The first `held_bytes` are a candidate from earlier segments.
    fn best_start(&self, segment: &Segment, held_bytes: u32) -> (u32, PduStart) {
        let of_first = self.classify(segment);
        let Some(newest) = segment.slice_from(held_bytes) else {
            return (0, of_first);
        };
        let of_newest = if held_bytes == 0 {
            of_first
        } else {
            self.classify(&newest)
        };
        if of_first.max(of_newest) < PduStart::Aligned
            && let Some(offset) = self.find_inside(&newest)
        {
            return (held_bytes + offset, PduStart::Likely);
        }
        if of_newest > of_first || (of_newest == PduStart::Likely && of_first == PduStart::Likely) {
            (held_bytes, of_newest)
        } else {
            (0, of_first)
        }
    }

    /// The offset of a PDU inside a segment. Any offset may look like the start of a PDU by chance, so this requires
    /// stronger evidence than at the start of a segment.
    fn find_inside(&self, segment: &Segment) -> Option<u32> {
        if self.from_client != Some(false)
            && let Some(offset) = find_produce(segment.captured, segment.max_size)
        {
            return Some(offset);
        }
        let rest = size_prefix_offsets(segment.captured, segment.length)
            .filter(|offset| *offset > 0)
            .filter_map(|offset| segment.slice_from(offset as u32))
            .filter(|rest| rest.has_whole_pdu() && self.header(rest).is_some_and(|header| header.is_distinctive))
            .take(MAX_INNER_HEADERS)
            .find(Segment::ends_at_pdu_boundary)?;
        Some(segment.length - rest.length)
    }

    /// How certain it is that a PDU starts at the first byte of the segment.
    fn classify(&self, segment: &Segment) -> PduStart {
        let header = self.header(segment);
        if segment.ends_at_pdu_boundary() {
            let is_distinctive = header.is_some_and(|header| header.is_distinctive);
            return if is_distinctive {
                PduStart::Certain
            } else {
                PduStart::Aligned
            };
        }
        let Some(header) = header else {
            let is_too_short = segment.captured.len() < HEADER_TO_CLIENT_ID as usize;
            let is_refuted = segment.has_implausible_size() || (segment.can_be_extended() && segment.has_whole_pdu());
            return if is_too_short && !is_refuted {
                PduStart::Possible
            } else {
                PduStart::Impossible
            };
        };

        if !is_valid_so_far(segment.captured, header.length, header.direction, header.api) {
            PduStart::Impossible
        } else if header.is_distinctive || starts_with_produce(segment.captured, segment.max_size) {
            PduStart::Likely
        } else {
            PduStart::Possible
        }
    }

    /// The header at the start of a segment. Returns `None` unless it is that of a request or of an expected response.
    fn header(&self, segment: &Segment) -> Option<PlausibleHeader> {
        let size = segment
            .size_prefix_at(0)
            .filter(|size| (CORRELATION_ID_LENGTH..=segment.max_size).contains(size))?;
        let length = size.saturating_add(SIZE_PREFIX_LENGTH);
        if self.from_client != Some(true) {
            let correlation_id = read_u32(&segment.captured[SIZE_PREFIX_LENGTH as usize..])?;
            if let Some(api) = (self.pending_api)(correlation_id as i32) {
                return Some(PlausibleHeader {
                    direction: Direction::Response,
                    api,
                    length,
                    is_distinctive: true,
                });
            }
        }

        let likelihood = request_likelihood(segment.captured, length);
        if self.from_client == Some(false) || likelihood == RequestLikelihood::None {
            return None;
        }
        Some(PlausibleHeader {
            direction: Direction::Request,
            api: api_key_and_version(segment.captured)?,
            length,
            is_distinctive: likelihood == RequestLikelihood::Strong,
        })
    }
}

fn read_u32(bytes: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.first_chunk()?))
}

/// Detects a snap length that truncates every full-sized segment.
#[derive(Clone, Copy, Debug, Default)]
pub struct SnapLength {
    first_truncated: Option<TruncatedFrame>,
}

#[derive(Clone, Copy, Debug)]
struct TruncatedFrame {
    frame: u32,
    /// The number of payload bytes that were captured.
    captured: u32,
}

impl SnapLength {
    /// Processes a segment in the first pass.
    pub fn observe(&mut self, segment: &Segment, frame: u32) {
        let captured = segment.captured.len() as u32;
        if captured < segment.length.min(BELOW_FULL_SEGMENT) {
            self.first_truncated.get_or_insert(TruncatedFrame { frame, captured });
        }
    }

    /// Whether so much of the segment's last PDU is still to come that the snap length will truncate it. The result is
    /// the same in every pass.
    pub fn will_truncate(&self, segment: &Segment, frame: u32) -> bool {
        let Some(first) = self.first_truncated else {
            return false;
        };
        if frame < first.frame || segment.sequence.is_none() {
            return false;
        }
        // With 0 as the first sequence number, `end` is an offset from the start of the segment.
        let Some(TrailingPdu { end: Some(end), .. }) = segment.trailing_pdu(0, 0) else {
            return false;
        };
        end.saturating_sub(segment.length) > first.captured
    }
}

#[cfg(test)]
mod tests {
    use kraft_protocol::schema::messages::BROKER_REGISTRATION_REQUEST;

    use super::*;

    #[test]
    fn an_implausible_size_takes_the_rest_of_the_segment() {
        assert_eq!(length_by_prefix(100, 30, 100), 104);
        assert_eq!(length_by_prefix(101, 30, 100), 30);
        assert_eq!(length_by_prefix(u32::MAX, 30, u32::MAX), u32::MAX);
    }

    /// The last `length` bytes of a 24-byte response with this correlation id.
    fn response(correlation_id: u8, length: usize) -> Vec<u8> {
        let mut pdu = vec![0, 0, 0, 20, 0, 0, 0, correlation_id, 0, 0, 0, 9];
        pdu.resize(24, 0);
        pdu.split_off(24 - length)
    }

    /// A complete segment that starts at the sequence number `seq`.
    fn segment(captured: &[u8], seq: Option<u32>) -> Segment<'_> {
        let length = captured.len() as u32;
        let sequence = seq.map(|start| SeqRange {
            start,
            end: start + length,
        });
        Segment {
            captured,
            length,
            sequence,
            max_size: MAX_SIZE,
        }
    }

    /// The responses while BrokerRegistration request 7 is pending.
    const RESPONSES: ExpectedPdus = ExpectedPdus {
        from_client: Some(false),
        pending_api: &|id| {
            if id == 7 {
                Some(ApiVersion::new(BROKER_REGISTRATION_REQUEST.key, 4))
            } else {
                None
            }
        },
    };

    /// Passes bytes from the server while request 7 is pending. Returns whether they start a PDU.
    fn server_sends(framer: &mut Framer, captured: &[u8], seq: Option<u32>) -> bool {
        framer.advance(&segment(captured, seq), &RESPONSES) == Some(0)
    }

    #[test]
    fn a_gap_in_a_size_prefix_is_not_read_as_a_length() {
        let mut framer = Framer::default();
        assert!(!server_sends(&mut framer, &response(6, 18), Some(106)));
        assert!(!server_sends(&mut framer, &response(6, 19), Some(124)));
        assert!(server_sends(
            &mut framer,
            &[&response(7, 24)[..], &[0, 0]].concat(),
            Some(143)
        ));
    }

    #[test]
    fn a_response_without_request_is_found_by_its_size() {
        assert!(server_sends(&mut Framer::default(), &response(3, 24), None));
    }

    #[test]
    fn unusual_bytes_start_a_pdu_unless_they_follow_a_gap() {
        let mut framer = Framer::default();
        assert!(server_sends(&mut framer, &response(7, 24), Some(0)));
        let unusual = [0, 0, 1, 0, 0x7f, 0xff, 0, 9, 9, 9, 9, 9, 9, 9, 9, 9];
        assert!(server_sends(&mut framer, &unusual, Some(24)));
        assert!(!server_sends(&mut framer, &unusual, Some(41)));
    }

    #[test]
    fn an_invalid_first_size_prefix_is_shown() {
        let mut framer = Framer::default();
        assert!(server_sends(&mut framer, &[0xff; 16], Some(0)));
        assert!(!server_sends(&mut framer, &[0xff; 16], Some(17)));
    }

    /// A PDU of 100 bytes that was captured only in part and continues for 36 bytes after its segment.
    #[test]
    fn a_truncated_message_is_not_split_in_two() {
        let mut framer = Framer::default();
        assert!(server_sends(&mut framer, &response(7, 24), Some(0)));
        let first_part = [&[0, 0, 0, 96, 0, 0, 0, 9][..], &[0; 56]].concat();
        assert!(server_sends(&mut framer, &first_part, Some(24)));

        let reassembled = [&first_part[..], &[0; 36]].concat();
        assert!(server_sends(&mut framer.clone(), &reassembled, Some(24)));

        // The correlation id matches, but the size prefix is too small to contain it.
        let second_part = [&[0, 0, 0, 0, 0, 0, 0, 7][..], &[0; 8]].concat();
        assert!(!server_sends(&mut framer, &second_part, Some(88)));

        // The end of the PDU and the next response, in separate segments.
        let rest = [&[0; 20][..], &response(3, 24)].concat();
        let mut separate = framer;
        assert!(!server_sends(&mut separate, &rest[..20], Some(104)));
        assert!(server_sends(&mut separate, &response(3, 24), Some(124)));

        // The end of the PDU and the start of the next response, in one segment.
        let combined = segment(&rest[..30], Some(104));
        assert_eq!(framer.advance(&combined, &RESPONSES), Some(20));
        assert!(!server_sends(&mut framer, &rest[30..], Some(134)));
        assert!(server_sends(&mut framer, &response(3, 24), Some(148)));
    }

    #[test]
    fn an_impossible_api_means_another_protocol() {
        let is_other = |captured: &[u8], from_client| {
            Framer::default().starts_with_other_protocol(&segment(captured, None), from_client)
        };
        // PostgreSQL's SSLRequest, DNS, SMB, framed Thrift, Cassandra, Beckhoff's ADS, DB2, Modbus.
        for bytes in [
            &[0, 0, 0, 8, 4, 210, 22, 47][..],
            &[0, 34, 18, 52, 1, 0, 0, 1, 0, 0],
            &[0, 0, 0, 84, 0xff, b'S', b'M', b'B', 0x72],
            &[0, 0, 0, 24, 0x80, 1, 0, 1, 0, 0, 0, 4],
            &[4, 0, 0, 0, 5, 0, 0, 0, 0],
            &[0, 0, 32, 0, 0, 0, 5, 13],
            &[0, 208, 208, 65, 0, 1, 0, 202],
            &[0, 0, 0, 0, 0, 6, 1, 1],
        ] {
            assert!(is_other(bytes, true), "{bytes:?}");
            assert!(!is_other(bytes, false), "a correlation id may be any number: {bytes:?}");
        }
        assert!(
            !is_other(&[0, 0, 0, 37, 0, 99, 0, 9, 0, 0, 0, 0], true),
            "an API of a newer Kafka"
        );
        assert!(
            !is_other(&[0, 0, 0, 37, 0, 62, 0xff, 0xff, 0, 0, 0, 0], true),
            "an invalid version"
        );
        assert!(!is_other(&[0, 0, 0, 37, 0xff], true), "too few bytes to decide");
    }

    #[test]
    fn a_short_first_segment_may_start_a_pdu() {
        let mut framer = Framer::default();
        assert!(server_sends(&mut framer, &[0], None));
        assert!(server_sends(&mut framer, &[0, 0, 1, 0, 0, 62], None));
    }
}
