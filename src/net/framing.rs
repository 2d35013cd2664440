//! Finds the start of PDUs in one direction of a connection.
//!
//! Kafka has no marker for the start of a message. A reader has to follow the size prefixes from the first byte on. This fails
//! if the capture starts in the middle, if segments are missing, or if a size prefix is wrong. Therefore, the first bytes of a
//! direction, and those after a gap, must be plausible. Once framing is lost, decoding resumes only at bytes that are certainly
//! the start of a PDU: at the start of a segment, or at a Produce request inside one. Until then, the bytes are shown undecoded, so that the
//! plugin never waits for the end of a message that does not exist.

use super::recognize::{
    HEADER_TO_CLIENT_ID, RequestLikelihood, client_id_likelihood, find_produce, request_likelihood,
};
use super::tcp::seq_distance;

/// Kafka's default of `socket.request.max.bytes`. A larger size prefix is not plausible, unless the user says so.
pub(crate) const MAX_SIZE: u32 = 100 << 20;

/// The length of a correlation id, which is at the start of every response.
const CORRELATION_ID: u32 = 4;

/// The state of framing in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FramingState {
    /// No bytes were captured yet.
    #[default]
    New,
    /// No bytes were captured yet, and neither was the handshake. The first ones may be inside a PDU.
    MidStream,
    /// The start of the next PDU is known.
    InSync,
    /// The start of the next PDU is unknown.
    Lost,
}

/// One direction of a connection: the state of framing, the first TCP sequence number and the next expected one, and the PDU
/// that continues after the last segment. For that PDU, `open` has the sequence number of its first byte, and of the byte after
/// its end if that is known.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Framer {
    state: FramingState,
    first_seq: Option<u32>,
    next_seq: Option<u32>,
    partial_pdu: Option<(u32, Option<u32>)>,
    /// Whether a segment has ever begun behind the expected byte.
    pub(crate) has_skipped: bool,
}

/// The bytes that TCP or TLS passes on. Usually, this is one segment, starting where a PDU should start.
#[derive(Clone, Copy, Debug)]
pub struct Segment<'a> {
    /// The captured bytes.
    pub captured: &'a [u8],
    /// The length on the wire.
    pub length: u32,
    /// The TCP sequence numbers of the first byte and of the byte after the last one. TLS has none.
    pub sequence: Option<(u32, u32)>,
    /// The maximum plausible size prefix.
    pub max_size: u32,
}

/// What the first bytes of a PDU or of a TLS record say about its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PduLength {
    /// It has this many bytes, with its header.
    Known(u32),
    /// The header continues in the next segment.
    NeedMoreData,
    /// The header was sent, but not captured.
    NotCaptured,
}

/// The length of the PDU that a segment starts with. If its size prefix is implausible, the rest of the segment counts as one PDU, so that
/// nobody waits for more. The invalid size is then reported. `pdu_length` in `shim.c` says the same to Wireshark.
pub(crate) fn pdu_length(segment: &Segment) -> PduLength {
    match size_prefix(segment.captured) {
        Some(size) if size <= segment.max_size => PduLength::Known(size.saturating_add(4)),
        Some(_) => PduLength::Known(segment.length),
        None => segment.missing_header(),
    }
}

/// How certain it is that a PDU starts here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PduStart {
    /// Certain: a typical request, an expected response, or size prefixes that lead exactly to the end of the segment.
    Certain,
    /// There are too few bytes to decide, or nothing contradicts it.
    Possible,
    /// These bytes are not the start of a PDU.
    Impossible,
}

/// The largest API key and version that a client's first request can have, with room for newer releases. Many protocols start with a
/// length like Kafka, but the bytes after it differ.
const MAX_KEY: i16 = 127;
const MAX_VERSION: i16 = 63;

/// Whether a segment may start with an API key and a version. This excludes nearly all traffic of other protocols at little cost.
pub(crate) fn may_start_request(bytes: &[u8]) -> bool {
    matches!(*bytes, [_, _, _, _, 0, key, 0, version, ..] if i16::from(key) <= MAX_KEY && i16::from(version) <= MAX_VERSION)
}

/// Whether the API key and the version at the start of a request are possible. Before a client id, a wrong version is a client's mistake.
fn may_name_api(bytes: &[u8]) -> bool {
    let number = |at| Some(i16::from_be_bytes(*bytes.get(at..)?.first_chunk()?));
    let names_client =
        || client_id_likelihood(bytes.get(12..).unwrap_or_default(), bytes.len()) == RequestLikelihood::Strong;
    number(4).is_none_or(|key| (0..=MAX_KEY).contains(&key))
        && number(6).is_none_or(|version| version <= MAX_VERSION || names_client())
}

/// A protocol other than Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ForeignProtocol {
    /// A TLS record of any type.
    Tls,
    /// An HTTP response, or the page that a web server sends without a header if it does not understand the request.
    Http,
}

/// How the first tag of a web page starts.
const PAGES: [&[u8]; 2] = [b"html", b"!doctype"];

/// Recognizes protocols that Kafka clients meet because of a wrong configuration. They cannot be confused with a plausible size
/// prefix.
pub(crate) fn detect_foreign_protocol(bytes: &[u8]) -> Option<ForeignProtocol> {
    match *bytes {
        // Content type 20 to 23, major version 3 (RFC 8446, 5.1).
        [20..=23, 3, ..] => Some(ForeignProtocol::Tls),
        [b'H', b'T', b'T', b'P', b'/', ..] => Some(ForeignProtocol::Http),
        [b'<', ..]
            if PAGES.iter().any(|page| {
                bytes
                    .get(1..=page.len())
                    .is_some_and(|word| word.eq_ignore_ascii_case(page))
            }) =>
        {
            Some(ForeignProtocol::Http)
        }
        _ => None,
    }
}

impl Framer {
    /// A direction of a connection that is older than the capture.
    pub(crate) fn mid_stream() -> Framer {
        Framer {
            state: FramingState::MidStream,
            ..Framer::default()
        }
    }

    /// Whether the first bytes of a direction cannot be Kafka.
    pub(crate) fn starts_with_other_protocol(&self, segment: &Segment, from_client: bool) -> bool {
        matches!(self.state, FramingState::New | FramingState::MidStream)
            && (has_implausible_size(segment) || (from_client && !may_name_api(segment.captured)))
    }

    /// The size of the last PDU if it does not end, and how much of it has come. `sent` is the number of bytes since the first one.
    pub(crate) fn partial_pdu_progress(&self, sent: u32) -> Option<(u32, u32)> {
        let (begin, end) = self.partial_pdu?;
        Some((
            end?.wrapping_sub(begin),
            sent.saturating_sub(begin.wrapping_sub(self.first_seq?)),
        ))
    }

    /// Whether the last PDU has ended, and the next one can be found.
    pub(crate) fn is_between_messages(&self) -> bool {
        self.partial_pdu.is_none() && self.state != FramingState::Lost
    }

    /// Whether a PDU has begun, and not ended.
    pub(crate) const fn is_inside_message(&self) -> bool {
        self.partial_pdu.is_some()
    }

    /// Marks framing as lost.
    pub(crate) fn lose_sync(&mut self) {
        self.state = FramingState::Lost;
    }

    /// The offset of the first PDU that starts in the segment. Updates the state, so call it only in the first pass. `from_client`
    /// tells whether the client sent the segment, if known; `awaited` whether a request with this correlation id waits for its
    /// response.
    pub(crate) fn advance(
        &mut self,
        segment: &Segment,
        from_client: Option<bool>,
        awaited: impl Fn(i32) -> bool,
    ) -> Option<u32> {
        self.has_skipped |= self.skips(segment);
        // TCP does not reassemble PDUs from segments that were captured only in part. Such segments continue a PDU and do not
        // start one.
        let inside = self
            .partial_pdu
            .zip(segment.sequence)
            .filter(|((begin, end), (first, _))| {
                seq_distance(*first, *begin) > 0 && end.is_none_or(|end| seq_distance(end, *first) > 0)
            });
        let left = inside.and_then(|((_, end), (first, _))| Some(end?.wrapping_sub(first)));
        let found = match left {
            _ if self.begins(segment, inside.is_some(), from_client, awaited) => Some(0),
            Some(left) => Some(left).filter(|left| (*left as usize) < segment.captured.len()),
            None if from_client == Some(false) => None,
            None => find_produce(segment.captured, segment.max_size),
        };
        if let Some((first, next)) = segment.sequence {
            self.first_seq.get_or_insert(first);
            self.next_seq = Some(next);
        }
        self.state = FramingState::InSync;
        match (found, left) {
            (Some(at), _) => {
                self.partial_pdu = segment
                    .sequence
                    .and_then(|(first, _)| unfinished_pdu(segment, first, at))
            }
            (None, Some(left)) if left > segment.length => {}
            (None, Some(left)) if left == segment.length => self.partial_pdu = None,
            (None, _) => self.state = FramingState::Lost,
        }
        found
    }

    /// Whether a segment starts behind the expected byte. Retransmitted and reassembled ones start before it.
    fn skips(&self, segment: &Segment) -> bool {
        self.next_seq
            .zip(segment.sequence)
            .is_some_and(|(expected, (first, _))| seq_distance(first, expected) > 0)
    }

    /// Whether a PDU starts with the segment. `inside` tells whether the last one has not ended before it.
    fn begins(
        &self,
        segment: &Segment,
        inside: bool,
        from_client: Option<bool>,
        awaited: impl Fn(i32) -> bool,
    ) -> bool {
        match self.state {
            // Other protocols are shown undecoded, not as an invalid size prefix.
            _ if from_client == Some(false) && !inside && detect_foreign_protocol(segment.captured).is_some() => false,
            FramingState::InSync if inside => start(segment, from_client, awaited) == PduStart::Certain,
            FramingState::InSync if !self.skips(segment) => true,
            // The first size prefix is always shown, even if it is invalid, because it may be an error of the sender.
            FramingState::New if has_implausible_size(segment) => true,
            FramingState::InSync | FramingState::New | FramingState::MidStream => {
                start(segment, from_client, awaited) != PduStart::Impossible
            }
            FramingState::Lost => start(segment, from_client, awaited) == PduStart::Certain,
        }
    }
}

/// What a capture keeps of a segment, if its snap length cuts every full one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SnapLength {
    /// The first frame that was cut so, and the number of its captured bytes of data.
    first: Option<(u32, u32)>,
}

/// A full segment has more data than this: IPv6 needs packets of 1280 bytes (RFC 8200), and IPv4 has them on all usual links.
const BELOW_FULL_SEGMENT: u32 = 1200;

impl SnapLength {
    /// Learns from a segment in the first pass.
    pub(crate) fn observe(&mut self, segment: &Segment, frame: u32) {
        let kept = segment.captured.len() as u32;
        if kept < segment.length.min(BELOW_FULL_SEGMENT) {
            self.first.get_or_insert((frame, kept));
        }
    }

    /// Whether so much of the last PDU in a segment is still to come that it will be cut. The answer is the same in each pass.
    pub(crate) fn will_truncate(&self, segment: &Segment, frame: u32) -> bool {
        let to_come = || unfinished_pdu(segment, 0, 0)?.1?.checked_sub(segment.length);
        self.first
            .is_some_and(|(since, kept)| since <= frame && segment.sequence.is_some() && to_come() > Some(kept))
    }
}

impl<'a> Segment<'a> {
    /// Why its captured bytes are too few for a header.
    pub(crate) fn missing_header(&self) -> PduLength {
        if self.captured.len() < self.length as usize {
            PduLength::NotCaptured
        } else {
            PduLength::NeedMoreData
        }
    }

    /// The part of the segment from an offset on, if the byte there was captured or if it is the end.
    pub(crate) fn slice_from(&self, at: u32) -> Option<Segment<'a>> {
        let captured = self
            .captured
            .get(at as usize..)
            .filter(|rest| !rest.is_empty() || at == self.length)?;
        let sequence = self.sequence.map(|(first, next)| (first.wrapping_add(at), next));
        Some(Segment {
            captured,
            length: self.length - at,
            sequence,
            ..*self
        })
    }
}

/// The PDU that continues after the segment, if there is one. The segment has the sequence number `first`, and a PDU at the offset `from`.
fn unfinished_pdu(segment: &Segment, first: u32, from: u32) -> Option<(u32, Option<u32>)> {
    let mut at = u64::from(from);
    while at < u64::from(segment.length) {
        let begin = first.wrapping_add(at as u32);
        match segment.captured.get(at as usize..).and_then(size_prefix) {
            Some(size) if size <= segment.max_size => {
                at += 4 + u64::from(size);
                if at > u64::from(segment.length) {
                    return Some((begin, Some(first.wrapping_add(at as u32))));
                }
            }
            // With an invalid size prefix, the rest of the segment counts as one PDU.
            Some(_) => return None,
            None => return Some((begin, None)),
        }
    }
    None
}

/// How certain it is that a PDU starts with the segment. For the arguments, see [`Framer::advance`].
fn start(segment: &Segment, from_client: Option<bool>, awaited: impl Fn(i32) -> bool) -> PduStart {
    let Some(size) = size_prefix(segment.captured) else {
        return PduStart::Possible;
    };
    if has_implausible_size(segment) {
        return PduStart::Impossible;
    }
    let likeness = match from_client {
        Some(false) => RequestLikelihood::None,
        _ => request_likelihood(segment.captured, size.saturating_add(4)),
    };
    let is_answer = from_client != Some(true)
        && size >= CORRELATION_ID
        && size_prefix(&segment.captured[4..]).is_some_and(|id| awaited(id as i32));
    if is_answer || likeness == RequestLikelihood::Strong || ends_with_segment(segment) {
        PduStart::Certain
    } else if likeness == RequestLikelihood::Weak || segment.captured.len() < HEADER_TO_CLIENT_ID as usize {
        PduStart::Possible
    } else {
        PduStart::Impossible
    }
}

/// Whether following the size prefixes leads exactly to the end of the segment.
fn ends_with_segment(segment: &Segment) -> bool {
    let mut at = 0u64;
    while at < u64::from(segment.length) {
        match segment.captured.get(at as usize..).and_then(size_prefix) {
            Some(size) if (4..=segment.max_size).contains(&size) => at += 4 + u64::from(size),
            _ => return false,
        }
    }
    at == u64::from(segment.length)
}

fn has_implausible_size(segment: &Segment) -> bool {
    size_prefix(segment.captured).is_some_and(|size| size > segment.max_size)
}

fn size_prefix(bytes: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.first_chunk()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A 24-byte response with correlation id `id`, of which only the last `bytes` exist.
    fn response(id: u8, bytes: usize) -> Vec<u8> {
        let mut pdu = vec![0, 0, 0, 20, 0, 0, 0, id, 0, 0, 0, 9];
        pdu.resize(24, 0);
        pdu.split_off(24 - bytes)
    }

    /// Passes bytes from the server, while request 7 waits for its response.
    fn server_sends(flow: &mut Framer, captured: &[u8], sequence: Option<(u32, u32)>) -> bool {
        let segment = Segment {
            captured,
            length: captured.len() as u32,
            sequence,
            max_size: 100 << 20,
        };
        flow.advance(&segment, Some(false), |id| id == 7) == Some(0)
    }

    #[test]
    fn a_gap_in_a_size_prefix_is_not_read_as_a_length() {
        let mut flow = Framer::default();
        assert!(!server_sends(&mut flow, &response(6, 18), Some((106, 124))));
        assert!(!server_sends(&mut flow, &response(6, 19), Some((124, 143))));
        assert!(server_sends(
            &mut flow,
            &[&response(7, 24)[..], &[0, 0]].concat(),
            Some((143, 169))
        ));
    }

    #[test]
    fn a_response_without_request_is_found_by_its_size() {
        assert!(server_sends(&mut Framer::default(), &response(3, 24), None));
    }

    #[test]
    fn without_a_gap_odd_bytes_are_still_framed() {
        let mut flow = Framer::default();
        assert!(server_sends(&mut flow, &response(7, 24), Some((0, 24))));
        let odd = [0, 0, 1, 0, 0x7f, 0xff, 0, 9, 9, 9, 9, 9, 9, 9, 9, 9];
        assert!(server_sends(&mut flow, &odd, Some((24, 40))));
        assert!(!server_sends(&mut flow, &odd, Some((41, 57))));
    }

    #[test]
    fn an_impossible_first_size_is_shown() {
        let mut flow = Framer::default();
        assert!(server_sends(&mut flow, &[0xff; 16], Some((0, 16))));
        assert!(!server_sends(&mut flow, &[0xff; 16], Some((17, 33))));
    }

    /// A PDU of 100 bytes that was captured only in part and continues for 36 bytes after its segment.
    #[test]
    fn a_snapped_message_is_not_taken_for_two() {
        let mut flow = Framer::default();
        assert!(server_sends(&mut flow, &response(7, 24), Some((0, 24))));
        let long = [&[0, 0, 0, 96, 0, 0, 0, 9][..], &[0; 56]].concat();
        assert!(server_sends(&mut flow, &long, Some((24, 88))));
        // The whole PDU, reassembled by TCP.
        assert!(server_sends(
            &mut flow.clone(),
            &[&long[..], &[0; 36]].concat(),
            Some((24, 124))
        ));
        // The correlation id matches, but the size prefix is too small for it.
        assert!(!server_sends(
            &mut flow,
            &[&[0, 0, 0, 0, 0, 0, 0, 7][..], &[0; 8]].concat(),
            Some((88, 104))
        ));
        let rest = [&[0; 20][..], &response(3, 24)].concat();
        let mut apart = flow;
        assert!(!server_sends(&mut apart, &rest[..20], Some((104, 124))));
        assert!(server_sends(&mut apart, &response(3, 24), Some((124, 148))));
        let both = Segment {
            captured: &rest[..30],
            length: 30,
            sequence: Some((104, 134)),
            max_size: MAX_SIZE,
        };
        assert_eq!(flow.advance(&both, Some(false), |_| false), Some(20));
        assert!(!server_sends(&mut flow, &rest[30..], Some((134, 148))));
        assert!(server_sends(&mut flow, &response(3, 24), Some((148, 172))));
    }

    #[test]
    fn messages_without_a_known_api_are_left_alone() {
        let opens_otherwise = |captured: &[u8], from_client| {
            let segment = Segment {
                captured,
                length: captured.len() as u32,
                sequence: None,
                max_size: 100 << 20,
            };
            Framer::default().starts_with_other_protocol(&segment, from_client)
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
            assert!(opens_otherwise(bytes, true), "{bytes:?}");
            assert!(
                !opens_otherwise(bytes, false),
                "a correlation id may be any number: {bytes:?}"
            );
        }
        assert!(
            !opens_otherwise(&[0, 0, 0, 37, 0, 99, 0, 9, 0, 0, 0, 0], true),
            "an API of a newer Kafka"
        );
        assert!(
            !opens_otherwise(&[0, 0, 0, 37, 0, 62, 0xff, 0xff, 0, 0, 0, 0], true),
            "a version that cannot be right"
        );
        assert!(!opens_otherwise(&[0, 0, 0, 37, 0xff], true), "too few bytes to tell");
    }

    #[test]
    fn a_web_page_without_a_header_is_that_of_a_web_server() {
        let pages = [
            &b"HTTP/1.1 400"[..],
            b"<html>\r\n<head>",
            b"<!DOCTYPE HTML PUBLIC",
            b"<HTML><BODY>",
            b"<h",
            b"<xml>",
        ];
        assert_eq!(
            pages.map(|page| detect_foreign_protocol(page) == Some(ForeignProtocol::Http)),
            [true, true, true, true, false, false]
        );
    }

    #[test]
    fn few_bytes_at_the_beginning_are_waited_for() {
        let mut flow = Framer::default();
        assert!(server_sends(&mut flow, &[0], None));
        assert!(server_sends(&mut flow, &[0, 0, 1, 0, 0, 62], None));
    }
}
