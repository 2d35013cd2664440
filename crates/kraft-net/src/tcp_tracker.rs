//! Tracks a TCP connection from the headers of its segments. This is the only model of TCP: the diagnosis, the latency
//! breakdown and the list of capture defects all use its results, in Wireshark and without it.

use kraft_protocol::util::{TimeDelta, Timestamp};

use super::gaps::StreamGaps;
use super::half_stream::{AckAnalysis, HalfStream, PayloadAnalysis, PayloadKind, Transmission};
use super::payload::SentPayload;
use super::proxy::ProxiedClient;
use super::sequence::seq_distance;
use super::side::{BySide, Side};
use super::tcp::{TcpEvent, TcpHeader, WindowScale, seen};

/// The number of unacknowledged segments that are stored for each direction of a connection that is dissected.
const CAPACITY_IF_DISSECTED: usize = 256;
/// The number for other connections. Only their oldest segment matters, and a capture may have very many of them.
const CAPACITY_IF_FOREIGN: usize = 2;
/// The longest time for which a receiver may delay an ACK (RFC 9293, section 3.8.6.3).
const MAX_ACK_DELAY: TimeDelta = TimeDelta::from_millis(500);

/// How a segment relates to the earlier segments of its connection, like Wireshark's `tcp.analysis` flags.
#[derive(Clone, Copy, Debug, Default)]
pub struct SeqAnalysis {
    /// The analysis of the sequence numbers.
    pub payload: PayloadAnalysis,
    /// The analysis of the acknowledgment number.
    pub ack: AckAnalysis,
    /// The change in the state of the connection, if there is one.
    pub event: Option<TcpEvent>,
    /// Whether the segment has nothing new, and by its sender's clock was sent no later than an earlier segment. It may
    /// be a duplicate that was cut differently, or whose first copy has been forgotten.
    pub is_old: bool,
    /// Whether the segment belongs to an earlier connection between the same ports, and so changes nothing.
    pub is_stale: bool,
    /// Whether the segment proves that the connection is open, although there was an RST between its ports.
    pub revokes_reset: bool,
}

impl SeqAnalysis {
    /// Whether the segment shows that earlier segments are missing from the capture or out of order.
    pub const fn follows_gap(&self) -> bool {
        self.payload.follows_hole || self.payload.is_late || self.ack.acks_unseen
    }
}

/// The state of one side that does not depend on sequence numbers.
#[derive(Clone, Copy, Debug, Default)]
struct SideState {
    /// The sequence number of the SYN or SYN-ACK, if the handshake was captured.
    initial_seq: Option<u32>,
    /// The window scale option in that segment.
    scale: WindowScale,
    /// The IPv4 identification of the first segment.
    first_ip_id: Option<u16>,
    /// Whether the side gives its packets different identifications.
    has_ip_ids: bool,
    /// The highest value of the side's clock in the timestamps option.
    newest_tsval: Option<u32>,
    /// The largest unscaled receive window that the side has advertised.
    max_window: u16,
    /// Whether the side has acknowledged anything, other than in an RST.
    has_acknowledged: bool,
    /// The sequence number of the first new data that the side has sent since the last RST of the connection.
    data_after_reset: Option<u32>,
}

/// The state of one TCP connection. Arrays are indexed by the sending [`Side`].
#[derive(Debug, Default)]
pub struct TcpTracker {
    /// The bits of [`seen`].
    pub completeness: u8,
    /// The number of SYNs before any response, up to 255.
    pub syns: u8,
    /// The side that has opened the connection. `None` if the handshake was not captured.
    pub client: Option<Side>,
    /// Whether the client's first data was TLS.
    pub is_tls: bool,
    /// Whether the client's first data was a PROXY protocol header.
    pub(super) has_proxy_header: bool,
    /// The side that has begun with a PROXY protocol header, and the client that it names.
    pub proxied_client: Option<(Side, ProxiedClient)>,
    /// The sequence numbers of each direction.
    pub(super) halves: BySide<HalfStream>,
    /// The amount of payload in each direction.
    pub sent: BySide<SentPayload>,
    sides: BySide<SideState>,
    /// Whether a side is known to receive from its peer: it has acknowledged a SYN or new data.
    peer_responds: bool,
    /// Whether an ICMP error has quoted the SYN.
    has_icmp_error: bool,
    /// Whether the handshake has met an earlier connection between the same ports.
    has_stale_segment: bool,
    /// Whether the client has reset that connection since its last SYN.
    has_reset_earlier: bool,
    /// Whether a segment has had nothing but an acknowledgment.
    pub has_empty_ack: bool,
    /// Whether data has waited for its first captured acknowledgment for longer than TCP may delay one.
    pub has_overdue_ack: bool,
}

impl TcpTracker {
    /// Whether a segment is the first one that is captured of a new connection between the same ports: its SYN, or else its
    /// SYN-ACK.
    pub(super) fn is_reopened_by(&self, header: &TcpHeader, sender: Side) -> bool {
        if !header.is_syn {
            return false;
        }
        let Some(ack) = header.ack else {
            return self.sides[sender].initial_seq != Some(header.seq);
        };
        let client = sender.other();
        let is_repeated = self.sides[sender].initial_seq == Some(header.seq);
        self.sides[client].has_acknowledged && !is_repeated && !self.halves[client].is_plausible_ack(ack)
    }

    /// Whether nothing of `sender` was captured yet, and its segment acknowledges what the other side has sent.
    pub(super) fn is_first_reply(&self, header: &TcpHeader, sender: Side) -> bool {
        let peer = &self.halves[sender.other()];
        !self.halves[sender].is_captured() && header.ack.is_some_and(|ack| peer.is_plausible_ack(ack))
    }

    /// Whether the SYN has had neither a response nor an ICMP error.
    pub(super) const fn is_connecting(&self) -> bool {
        self.completeness == seen::SYN && !self.has_icmp_error
    }

    /// Whether a side sends its clock, or numbers its IP packets.
    pub(super) fn has_timestamps_or_ids(&self) -> bool {
        self.sides
            .iter()
            .any(|side| side.newest_tsval.is_some() || side.has_ip_ids)
    }

    /// Processes the next segment. `is_dissected` says whether the payload of the connection is read.
    pub(super) fn on_segment(
        &mut self,
        header: &TcpHeader,
        sender: Side,
        time: Timestamp,
        is_dissected: bool,
    ) -> SeqAnalysis {
        if header.is_rst && self.is_outside_window(header.seq, sender) {
            return SeqAnalysis::default();
        }
        if self.is_of_earlier_connection(header, sender) {
            self.has_stale_segment = true;
            self.has_reset_earlier |= header.is_rst;
            return SeqAnalysis {
                is_stale: true,
                ..SeqAnalysis::default()
            };
        }
        let mut analysis = SeqAnalysis::default();
        if self.is_accepted_after_reset(header, sender) {
            self.restart_handshake(sender);
            analysis.revokes_reset = true;
        }

        let flags_before = self.completeness;
        let ack_before = self.ack_for(sender.other());
        let is_clock_behind = self.update_tsval(header, sender);
        self.update_sender(header, sender);
        self.update_completeness(header, sender);

        let half = &mut self.halves[sender];
        if header.is_rst {
            half.on_reset(header.seq);
        } else {
            if header.is_syn {
                half.on_syn(header.payload_seq());
            }
            let segment = Transmission {
                range: header.payload_range(),
                time,
                tsval: header.tsval,
            };
            let capacity = if is_dissected {
                CAPACITY_IF_DISSECTED
            } else {
                CAPACITY_IF_FOREIGN
            };
            analysis.payload = half.on_segment(segment, capacity);
            self.sent[sender].add(header, &analysis.payload, time);
            self.sent[sender.other()].is_blocked = header.window == 0;
        }

        if let Some(ack) = header.ack {
            let peer = &mut self.halves[sender.other()];
            self.peer_responds |= peer.highest_ack().is_some_and(|previous| previous != ack);
            analysis.ack = peer.on_ack(ack, time);
            self.has_overdue_ack |= analysis.ack.rtt_sample > Some(MAX_ACK_DELAY);
        }

        let has_new_bytes = matches!(analysis.payload.kind, PayloadKind::New | PayloadKind::PartlyNew);
        let has_new_ack = self.ack_for(sender.other()) != ack_before;
        analysis.is_old = is_clock_behind && !has_new_bytes && !has_new_ack && self.completeness == flags_before;
        if !analysis.is_old {
            analysis.event = self.event_of(header, flags_before, sender, analysis.payload.kind);
        }
        analysis.event = self.count_syn(analysis.event);
        if has_new_bytes && header.length > 0 && self.completeness & seen::RST != 0 {
            analysis.revokes_reset = self.on_data_after_reset(header, sender);
        }
        analysis
    }

    /// Counts a SYN, and returns the event that remains for the checks.
    fn count_syn(&mut self, event: Option<TcpEvent>) -> Option<TcpEvent> {
        // The server has responded to the previous SYN, if only for an earlier connection.
        if event == Some(TcpEvent::SynRetransmitted) && std::mem::take(&mut self.has_reset_earlier) {
            return None;
        }
        if matches!(event, Some(TcpEvent::Syn | TcpEvent::SynRetransmitted)) {
            self.syns = self.syns.saturating_add(1);
        }
        event
    }

    /// Whether a segment between the SYN and the SYN-ACK belongs to an earlier connection with the same ports.
    ///
    /// A server that still has that connection responds to the SYN with its old numbers. The client resets that
    /// connection, and repeats the SYN (RFC 9293, section 3.5.1).
    fn is_of_earlier_connection(&self, header: &TcpHeader, sender: Side) -> bool {
        let is_opening = self.completeness & !seen::RST == seen::SYN;
        let Some(client) = self.client else { return false };
        if !is_opening || header.is_syn {
            return false;
        }
        let after_syn = &self.halves[client];
        if sender == client {
            return header.is_rst && after_syn.exact_next_seq() != Some(header.seq);
        }
        match header.ack {
            // An RST of the server is a refusal, whatever its numbers.
            Some(_) if header.is_rst => false,
            // If the capture has dropped the rest of the handshake, this may be a response on the new connection.
            Some(ack) if header.length > 0 => !after_syn.is_plausible_ack(ack),
            Some(ack) => after_syn.exact_next_seq() != Some(ack),
            None => false,
        }
    }

    /// Whether a segment is a SYN-ACK for a client that has tried again after an RST, with the same sequence number.
    /// Any client does that after it has reset an earlier connection, and Windows also if it is refused.
    fn is_accepted_after_reset(&self, header: &TcpHeader, sender: Side) -> bool {
        let is_syn_ack = header.is_syn && header.ack.is_some() && !header.is_rst;
        let has_reset = self.has_stale_segment || self.completeness & seen::RST != 0;
        is_syn_ack && has_reset && !self.sides[sender.other()].has_acknowledged
    }

    /// Forgets everything but the SYN of the client.
    fn restart_handshake(&mut self, server: Side) {
        self.completeness &= seen::SYN;
        self.has_stale_segment = false;
        self.sides[server] = SideState::default();
        self.halves[server] = HalfStream::default();
        self.sent[server] = SentPayload::default();
    }

    /// Processes new data on a connection that has had an RST. Returns whether it proves that both ends have ignored
    /// that RST, as they do if a firewall has sent it with an inexact sequence number (RFC 5961, section 3.2).
    ///
    /// Data may cross an RST, so the proof is data in response to other data that followed the RST.
    fn on_data_after_reset(&mut self, header: &TcpHeader, sender: Side) -> bool {
        self.sides[sender].data_after_reset.get_or_insert(header.seq);
        let of_peer = self.sides[sender.other()].data_after_reset;
        let is_response = header
            .ack
            .zip(of_peer)
            .is_some_and(|(ack, seq)| seq_distance(ack, seq) > 0);
        if !is_response || self.completeness & seen::FIN != 0 {
            return false;
        }
        self.completeness &= !seen::RST;
        true
    }

    /// The sequence number that each side has to send next, if that is known.
    pub fn next_seqs(&self) -> BySide<Option<u32>> {
        self.halves.each_ref().map(HalfStream::exact_next_seq)
    }

    /// Only counts the bytes of a segment, so that tracking can resume at any time. Returns `None` and does nothing unless
    /// the segment is the next one on a connection that has had data.
    pub(super) fn skip(&mut self, header: &TcpHeader, sender: Side, time: Timestamp) -> Option<SeqAnalysis> {
        let half = &mut self.halves[sender];
        if self.completeness & seen::DATA == 0 || !header.continues_at(half.exact_next_seq()) {
            return None;
        }
        let ack = header.ack?;
        let payload = half.skip(header.payload_range());
        self.sent[sender].add(header, &payload, time);
        Some(SeqAnalysis {
            payload,
            ack: self.halves[sender.other()].on_ack(ack, time),
            ..SeqAnalysis::default()
        })
    }

    /// Whether a sequence number of `sender` is certainly outside of its peer's receive window. The peer ignores such
    /// an RST (RFC 9293, section 3.5.3).
    fn is_outside_window(&self, seq: u32, sender: Side) -> bool {
        /// The largest window scale (RFC 7323).
        const MAX_SHIFT: u8 = 14;

        let Some(ack) = self.ack_for(sender) else { return false };
        let shift = match self.window_scale(sender.other()) {
            WindowScale::Off => 0,
            WindowScale::Shift(shift) => shift.min(MAX_SHIFT),
            WindowScale::Unknown => MAX_SHIFT,
        };
        let window = i64::from(self.sides[sender.other()].max_window) << shift;
        let in_flight = self.halves[sender].bytes_unacknowledged().unwrap_or(0);
        let distance = i64::from(seq_distance(seq, ack));
        // An RST may repeat the number of its sender's FIN.
        distance < -1 || distance > i64::from(in_flight) + window
    }

    /// Records the sender's clock. Returns whether it had already reached that value.
    fn update_tsval(&mut self, header: &TcpHeader, sender: Side) -> bool {
        let Some(tsval) = header.tsval else { return false };
        let newest = &mut self.sides[sender].newest_tsval;
        let is_behind = newest.is_some_and(|newest| seq_distance(tsval, newest) <= 0);
        if !is_behind {
            *newest = Some(tsval);
        }
        is_behind
    }

    fn update_sender(&mut self, header: &TcpHeader, sender: Side) {
        let side = &mut self.sides[sender];
        let first_ip_id = *side.first_ip_id.get_or_insert(header.ip_id);
        side.has_ip_ids |= header.ip_id != first_ip_id;
        side.max_window = side.max_window.max(header.window);
        side.has_acknowledged |= header.ack.is_some() && !header.is_rst;
        if !header.is_syn {
            return;
        }
        side.initial_seq = Some(header.seq);
        side.scale = header.scale;
        self.client = Some(if header.ack.is_some() { sender.other() } else { sender });
        // The SYN may be missing from the capture, or come after its SYN-ACK.
        if let Some(ack) = header.ack {
            let client = &mut self.sides[sender.other()];
            client.initial_seq.get_or_insert(ack.wrapping_sub(1));
        }
    }

    fn update_completeness(&mut self, header: &TcpHeader, sender: Side) {
        let has_ack = header.ack.is_some();
        let mut flags = match (header.is_syn, has_ack) {
            (true, false) => seen::SYN,
            (true, true) => seen::SYN_ACK,
            (false, true) if header.length > 0 => seen::DATA,
            (false, true) => seen::ACK,
            (false, false) => 0,
        };
        if header.is_fin && has_ack {
            flags |= seen::FIN;
        }
        if header.is_rst {
            flags |= seen::RST;
            for side in self.sides.iter_mut() {
                side.data_after_reset = None;
            }
        }

        let is_first_data = flags & !self.completeness & seen::DATA != 0;
        if is_first_data && self.client == Some(sender) {
            self.is_tls = header.is_tls;
            self.has_proxy_header = header.proxy_header > 0;
        }
        if let Some(client) = header.proxied_client {
            // A header that the network has lost comes after later data.
            let is_at_start = self
                .first_byte(sender)
                .map_or(is_first_data, |first| first == header.payload_seq());
            if is_at_start && self.client != Some(sender.other()) {
                self.proxied_client = Some((sender, client));
            }
        }
        self.peer_responds |= is_first_data && self.client.is_some();
        self.has_empty_ack |= flags == seen::ACK;
        self.has_icmp_error |= header.icmp_error.is_some();
        self.completeness |= flags;
    }

    fn event_of(&self, header: &TcpHeader, flags_before: u8, sender: Side, payload: PayloadKind) -> Option<TcpEvent> {
        if let Some(error) = header.icmp_error {
            return Some(TcpEvent::Unreachable(error));
        }
        let is_half_open = flags_before & (seen::SYN_ACK | seen::ACK | seen::DATA) == seen::SYN_ACK;
        if header.is_syn && header.ack.is_none() && is_half_open && flags_before & seen::SYN != 0 {
            return Some(TcpEvent::SynAfterAccept);
        }

        let is_from_client = self.client == Some(sender);
        let is_retransmission = matches!(payload, PayloadKind::Repeated | PayloadKind::PartlyNew);
        let is_lost = is_retransmission && self.halves[sender].lost_segment_size() > 0;
        let may_be_client = is_from_client || self.client.is_none();
        if is_lost && may_be_client && self.completeness == flags_before {
            return Some(TcpEvent::DataRetransmitted);
        }
        TcpEvent::of_flags(flags_before, self.completeness, is_from_client)
    }

    /// Whether a retransmission would have another header than this segment: it has the sender's clock, or an IPv4
    /// identification that the sender counts up.
    pub(super) fn is_header_unique(&self, header: &TcpHeader, sender: Side) -> bool {
        header.tsval.is_some() || (header.ip_id != 0 && self.sides[sender].has_ip_ids)
    }

    /// Whether the SYN or the SYN-ACK was captured.
    pub const fn has_handshake(&self) -> bool {
        self.client.is_some()
    }

    /// The sequence number of a side's first byte. Returns `None` if the handshake was not captured.
    pub fn first_byte(&self, side: Side) -> Option<u32> {
        let initial_seq = self.sides[side].initial_seq?;
        Some(initial_seq.wrapping_add(1))
    }

    /// The highest acknowledgment number for the data of `sender`, if any was captured.
    pub fn ack_for(&self, sender: Side) -> Option<u32> {
        self.halves[sender].highest_ack()
    }

    /// The number of bytes of `sender` that its peer has not acknowledged. `None` unless both sides were captured.
    pub fn unacknowledged(&self, sender: Side) -> Option<u32> {
        self.halves[sender].bytes_unacknowledged()
    }

    /// The scale of the windows that a side advertises. Windows are only scaled if both sides offer it.
    pub(super) fn window_scale(&self, side: Side) -> WindowScale {
        if self.sides.iter().any(|side| side.scale == WindowScale::Off) {
            return WindowScale::Off;
        }
        self.sides[side].scale
    }

    /// The parts of the connection that the capture lacks so far.
    pub(crate) fn gaps(&self) -> StreamGaps {
        let BySide([half_a, half_b]) = &self.halves;
        StreamGaps {
            missing_places: half_a.missing_places().saturating_add(half_b.missing_places()),
            captured_sides: BySide([half_a.is_captured(), half_b.is_captured()]),
            peer_responds: self.peer_responds,
        }
    }

    /// Frees unused capacity.
    pub(super) fn shrink(&mut self) {
        for half in self.halves.iter_mut() {
            half.shrink();
        }
    }
}
