//! Predicts what Wireshark's TCP dissector passes to the plugin for a segment, where that is certain.
//!
//! A *flow* is one direction of a connection. It is known once TCP has passed on one of its segments as plaintext Kafka, and stays
//! so while the next ones come in order. Anything unusual makes it unknown, until TCP passes on another segment.

use std::hash::BuildHasher;

use etherparse::TcpOptionsIterator;
use foldhash::HashSet;
use foldhash::fast::FixedState;
use kraft_net::{
    BySide, SIZE_PREFIX_LENGTH, Segment, SeqRange, Side, TcpHeader, TcpStream, TrackedSegment, is_request_fragment,
    proxy, seq_distance,
};
use kraft_protocol::util::ConnectionId;
use kraft_state::State;

/// The number of bytes of all PDUs together that are reassembled here as well as in Wireshark.
const MAX_REASSEMBLED: usize = 24 << 20;

/// The number of bytes after which a flow stays unknown. TCP fails to reassemble a PDU in which its sequence numbers wrap around,
/// and then confuses new PDUs with old ones.
const MAX_FLOW_BYTES: u32 = 0xf000_0000;

/// A TCP segment as it was captured.
pub(crate) struct WireSegment<'a> {
    pub(crate) header: TcpHeader,
    pub(crate) options: &'a [u8],
    pub(crate) payload: Segment<'a>,
}

/// A connection, and the side of it that has sent a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sender {
    pub(crate) connection: ConnectionId,
    pub(crate) side: Side,
}

#[derive(Default)]
pub(crate) struct Flows {
    /// The length in bytes of the longest PDU that is reassembled. No flow is known while this is `None`.
    pub(crate) max_length: Option<usize>,
    /// Whether a known flow has had payload since this was last cleared.
    pub(crate) has_traffic: bool,
    /// By the id of their connection.
    known: Vec<BySide<Option<Flow>>>,
    /// The sum of their [`Flow::length`].
    reassembled: usize,
    /// The hashes of the addresses and ports between which the plugin may get a payload, although it has no connection there.
    doubtful: HashSet<u64>,
    current: CurrentSegment,
}

struct Flow {
    /// The sequence number on the wire that TCP counts as 0.
    base: u32,
    /// The sequence number on the wire of the next byte.
    next: u32,
    /// The start of the PDU that TCP is reassembling.
    partial: Vec<u8>,
    /// The length of that PDU; 0 if there is none.
    length: usize,
}

#[derive(Default)]
struct CurrentSegment {
    stream: u32,
    /// Its sender, and the sequence number on the wire after its payload; `None` unless that is the next, and ordinary.
    in_order: Option<(Sender, u32)>,
    /// Whether it is in the middle of a PDU, so that TCP passes on nothing.
    is_absorbed: bool,
    /// Otherwise, its flow. That is unknown from here on, unless the segment is [predicted](Flows::predict).
    flow: Option<Flow>,
}

/// What TCP passes on for a segment: a PDU that it completes, and then its rest.
pub(crate) type Payloads<'a> = [Option<Segment<'a>>; 2];

impl Flows {
    /// Makes a segment the current one, without changing any flow.
    #[inline]
    pub(super) fn begin_segment(&mut self, tracked: &TrackedSegment) {
        self.current = CurrentSegment {
            stream: tracked.stream,
            ..CurrentSegment::default()
        };
    }

    /// Follows the current segment. `is_left_alone` says whether TCP gets it as it was captured.
    #[inline]
    pub(super) fn on_segment(
        &mut self,
        segment: &WireSegment,
        tracked: &TrackedSegment,
        is_left_alone: bool,
        state: &State,
    ) {
        let Some(stream) = state.connections.streams.get(tracked.stream) else {
            return;
        };
        match stream.connection {
            None if may_lead_to_kafka(segment, stream, tracked.sender) => self.doubt_current(state),
            Some(connection) if self.max_length.is_some() && stream.sidecar.is_none() => {
                let is_long = stream.tcp.sent[tracked.sender].bytes() > MAX_FLOW_BYTES.into();
                let is_in_order =
                    !tracked.is_repeated() && !tracked.is_skipped && !tracked.analysis.payload.is_disordered();
                self.follow(
                    segment,
                    Sender {
                        connection,
                        side: tracked.sender,
                    },
                    is_left_alone && is_in_order && !is_long,
                );
            }
            _ => {}
        }
    }

    fn follow(&mut self, segment: &WireSegment, sender: Sender, is_in_order: bool) {
        let WireSegment { header, payload, .. } = segment;
        let receiver = Sender {
            side: sender.side.other(),
            ..sender
        };
        // TCP takes data for a retransmission if a segment of either side has named a later sequence number.
        let is_ahead = |number: u32, flow: Option<&Flow>| flow.is_some_and(|flow| seq_distance(number, flow.next) > 0);
        if header.is_syn || header.is_rst || header.ack.is_some_and(|ack| is_ahead(ack, self.get(receiver))) {
            self.take(receiver);
        }
        let has_flag = header.is_syn || header.is_rst || header.is_fin;
        if header.length == 0 && !has_flag && !is_ahead(header.seq, self.get(sender)) {
            return;
        }

        let flow = self.take(sender).filter(|flow| flow.next == header.seq);
        if has_flag || !is_in_order || !is_ordinary(segment) {
            return;
        }
        let end = header.seq.wrapping_add(header.length);
        self.current.in_order = Some((sender, end));
        match flow {
            Some(mut flow) if flow.partial.len() + payload.captured.len() < flow.length => {
                flow.partial.extend_from_slice(payload.captured);
                self.store(sender, Flow { next: end, ..flow });
                self.current.is_absorbed = true;
            }
            flow => self.current.flow = flow,
        }
    }

    /// Learns from bytes that TCP has passed on. `is_plain` says whether it will do the same with the next segment, and whether
    /// the size prefixes alone have split them.
    #[inline]
    pub(crate) fn learn(&mut self, sender: Sender, passed: &Segment, is_plain: bool) {
        if self.max_length.is_none() {
            return;
        }
        self.take(sender);
        if let (true, Some((expected, end)), Some(range)) = (is_plain, self.current.in_order, passed.sequence)
            && expected == sender
            // Otherwise, TCP is about to pass on the rest of the segment.
            && range.length() == passed.length
            && let Some(flow) = self.flow_after(passed, end.wrapping_sub(range.end), end)
        {
            self.store(sender, flow);
        }
    }

    /// The sender of the current segment's payload, and what TCP passes on for it. Returns `None` unless that is certain, and the
    /// size prefixes alone split it. `joined` gets the bytes of a PDU that is completed.
    pub(crate) fn predict<'a>(
        &mut self,
        payload: &Segment<'a>,
        frame: u32,
        state: &State,
        joined: &'a mut Vec<u8>,
    ) -> Option<(Sender, Payloads<'a>)> {
        let (sender, end) = self.current.in_order?;
        if self.current.is_absorbed {
            return Some((sender, [None; 2]));
        }
        let Flow {
            base,
            next,
            partial,
            length,
        } = self.current.flow.take()?;
        let (head, rest) = payload.captured.split_at(length - partial.len());
        let segment_at = |start: u32, captured: &'a [u8]| Segment {
            captured,
            length: captured.len() as u32,
            sequence: Some(SeqRange {
                start: start.wrapping_sub(base),
                end: end.wrapping_sub(base),
            }),
            max_size: payload.max_size,
        };
        let start = next.wrapping_sub(partial.len() as u32);
        *joined = partial;
        joined.extend_from_slice(head);
        let last = segment_at(next.wrapping_add(head.len() as u32), rest);
        let payloads = [segment_at(start, joined), last].map(|segment| (segment.length > 0).then_some(segment));

        let mut framer = state.connection(sender.connection).transport.flows[sender.side];
        let is_plain = |segment: &Segment| {
            proxy::header_length(segment.captured) == 0
                && !state.capture.snap.will_truncate(segment, frame)
                && framer.advance_in_sync(segment)
        };
        if !payloads.iter().flatten().all(is_plain) {
            return None;
        }
        let flow = self.flow_after(&last, base, end)?;
        self.store(sender, flow);
        Some((sender, payloads))
    }

    /// The flow after bytes that begin with a PDU. Returns `None` if their last PDU has no valid size, or is too long to hold, or if
    /// TCP's numbers are about to wrap around.
    fn flow_after(&self, passed: &Segment, base: u32, next: u32) -> Option<Flow> {
        if next.wrapping_sub(base) > MAX_FLOW_BYTES {
            return None;
        }
        let incomplete = &passed.captured[passed.whole_pdus().map(<[u8]>::len).sum()..];
        let mut flow = Flow {
            base,
            next,
            partial: Vec::new(),
            length: 0,
        };
        if !incomplete.is_empty() {
            let size = u32::from_be_bytes(*incomplete.first_chunk()?);
            flow.length = size as usize + SIZE_PREFIX_LENGTH as usize;
            if size > passed.max_size || flow.length > self.max_length?.min(MAX_REASSEMBLED - self.reassembled) {
                return None;
            }
            flow.partial.reserve_exact(flow.length);
            flow.partial.extend_from_slice(incomplete);
        }
        Some(flow)
    }

    fn get(&self, Sender { connection, side }: Sender) -> Option<&Flow> {
        self.known.get(connection.0 as usize)?[side].as_ref()
    }

    fn take(&mut self, Sender { connection, side }: Sender) -> Option<Flow> {
        let flow = self.known.get_mut(connection.0 as usize)?[side].take()?;
        self.reassembled -= flow.length;
        Some(flow)
    }

    /// The flow must have been taken before.
    fn store(&mut self, Sender { connection, side }: Sender, flow: Flow) {
        let index = connection.0 as usize;
        if self.known.len() <= index {
            self.known.resize_with(index + 1, Default::default);
        }
        self.reassembled += flow.length;
        self.known[index][side] = Some(flow);
        self.has_traffic = true;
    }

    /// Records that any later payload with the addresses and ports of the current segment may come to the plugin.
    #[cold]
    pub(crate) fn doubt_current(&mut self, state: &State) {
        self.doubtful
            .extend(state.connections.streams.get(self.current.stream).map(hash_of));
    }

    pub(crate) fn is_doubtful(&self, stream: &TcpStream) -> bool {
        self.doubtful.contains(&hash_of(stream))
    }
}

fn hash_of(stream: &TcpStream) -> u64 {
    FixedState::default().hash_one(stream.addresses.0)
}

/// Whether TCP treats a payload like any other. One byte may be a probe, and the dissector of a rare option may throw.
fn is_ordinary(segment: &WireSegment) -> bool {
    let WireSegment { header, payload, .. } = segment;
    header.length > 1
        && payload.captured.len() == payload.length as usize
        && header.source != header.destination
        && TcpOptionsIterator::from_slice(segment.options).all(|option| option.is_ok())
}

/// Whether the heuristics keep a payload for the next one, or Wireshark may pass the later ones to the dissector of another port,
/// as it does for a proxy.
#[inline]
fn may_lead_to_kafka(WireSegment { header, payload, .. }: &WireSegment, stream: &TcpStream, sender: Side) -> bool {
    const SOCKS_4: u8 = 4;
    const SOCKS_5: u8 = 5;

    match payload.captured {
        [] => false,
        [0, ..] => is_request_fragment(payload.captured),
        [SOCKS_4 | SOCKS_5, ..] => stream.tcp.first_byte(sender) == Some(header.seq),
        bytes => header.proxy_header > 0 || bytes.starts_with(b"CONNECT "),
    }
}
