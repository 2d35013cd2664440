//! Decides when Wireshark's TCP reassembly gets the bytes of segments that are out of order. `transport` passes them.
//!
//! The segments behind a hole wait in the `ReorderBuffer` of `kraftshark`, until the hole is filled or acknowledged. But the
//! plugin cannot go back to their frames, nor dissect anything after the last frame. So a message that can be recognized
//! *overtakes* the hole, unless its connection has already had segments out of order. The bytes before it become a [`Run`] of
//! their own, which a late segment can still complete.
//!
//! If nothing suggests Kafka on a connection whose first bytes are late, its segments do not wait, because they may belong to
//! another dissector. Copies of them do, until the connection shows a request or something else.

mod arrival;
mod delivery;
mod direction;

use std::collections::VecDeque;

use foldhash::HashMap;
use kraft_analysis::Analysis;
use kraft_net::{BySide, Side, StreamChunk, StreamKey, TcpHeader, TrackedSegment};
use kraft_protocol::util::ConnectionId;

use self::arrival::Arrival;
pub(crate) use self::delivery::Delivery;
use self::delivery::DeliveryWriter;
use self::direction::{DisorderedDirection, Run};
use crate::epan::program::preferences::TcpPreferences;

/// The connections with open holes, and what has become readable with the current segment.
#[derive(Default)]
pub(crate) struct Reordering {
    tcp: TcpPreferences,
    streams: HashMap<StreamKey, DisorderedStream>,
    /// Whether the deliveries replace the payload of the current segment.
    replaces_payload: bool,
    /// The deliveries that TCP has not got yet.
    pending: VecDeque<Delivery>,
    /// The delivery that TCP is dissecting.
    current: Option<Delivery>,
}

/// What has to be done with a segment besides passing it to TCP.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Disorder {
    /// TCP must not reassemble the payload, which waits or is part of a delivery.
    pub(crate) replaces_payload: bool,
    /// The segment makes bytes readable.
    has_deliveries: bool,
}

impl Disorder {
    /// Whether TCP passes on nothing for the segment.
    pub(crate) const fn is_silent(self) -> bool {
        self.replaces_payload && !self.has_deliveries
    }
}

struct DisorderedStream {
    /// The index of the TCP connection. Its ports may be reused.
    index: u32,
    /// Indexed by the sending [`Side`]. `None` while a direction is in order.
    directions: BySide<Option<DisorderedDirection>>,
    /// The copies of the client's segments, while the protocol of the connection is unknown.
    unrecognized: Option<DisorderedDirection>,
}

impl Reordering {
    pub(crate) fn new(tcp: TcpPreferences) -> Reordering {
        Reordering {
            tcp,
            ..Reordering::default()
        }
    }

    /// Whether the connection of a segment has an open hole, so that even an ACK may make bytes readable.
    #[inline]
    pub(crate) fn has_hole(&self, header: &TcpHeader) -> bool {
        !self.streams.is_empty() && self.streams.contains_key(&StreamKey::of(header).0)
    }

    /// That of the current segment.
    #[inline]
    pub(crate) fn disorder(&self) -> Disorder {
        Disorder {
            replaces_payload: self.replaces_payload,
            has_deliveries: !self.pending.is_empty(),
        }
    }

    /// Whether TCP is dissecting a delivery instead of the payload of the current segment.
    pub(crate) const fn is_delivering(&self) -> bool {
        self.current.is_some()
    }

    /// Processes a segment that the analysis has tracked. `captured` is its payload.
    #[inline]
    pub(crate) fn on_segment(
        &mut self,
        header: &TcpHeader,
        captured: &[u8],
        tracked: &TrackedSegment,
        analysis: &Analysis,
    ) {
        self.replaces_payload = false;
        if !self.pending.is_empty() {
            // TCP has thrown an exception for the last segment.
            self.pending.clear();
        }
        let is_unusual = tracked.analysis.payload.is_disordered() || tracked.is_repeated();
        if (is_unusual || self.has_hole(header)) && self.tcp.lets_plugin_reorder() {
            self.on_disorder(header, captured, tracked, analysis);
        }
    }

    #[cold]
    fn on_disorder(&mut self, header: &TcpHeader, captured: &[u8], tracked: &TrackedSegment, analysis: &Analysis) {
        let Some(stream) = analysis.state().connections.streams.get(tracked.stream) else {
            return;
        };
        if header.is_syn || tracked.analysis.is_stale {
            return;
        }
        let chunk = StreamChunk {
            sequence: header.payload_seq(),
            captured,
            length: header.length,
            frame_ref: tracked.frame,
        };
        let has_chunk = !captured.is_empty() && (chunk.is_whole() || !stream.tcp.is_tls) && !header.is_rst;
        let arrival = Arrival {
            header,
            tracked,
            stream,
            chunk: has_chunk.then_some(chunk),
        };

        let (key, _) = StreamKey::of(header);
        let known = self.streams.remove(&key).filter(|known| known.index == tracked.stream);
        let (mut directions, mut unrecognized) = known
            .map(|known| (known.directions, known.unrecognized))
            .unwrap_or_default();
        forget_settled(&mut directions, &arrival);
        let own = &mut directions[tracked.sender];
        if own.is_none()
            && let Some(missed) = arrival.missed_sequence()
        {
            if analysis.needs_order(stream) {
                *own = Some(DisorderedDirection::starting_at(missed));
            } else if stream.connection.is_none() && stream.sidecar.is_none() {
                unrecognized = Some(DisorderedDirection::starting_at(missed));
            }
        }
        if let Some(direction) = arrival.recognize(&mut unrecognized) {
            *own = Some(direction);
        }
        self.deliver(key, &mut directions, &arrival, analysis);
        // TCP passes on some retransmissions, and cannot know which bytes were delivered in other frames.
        let is_hidden = stream.connection.is_some() && (self.tcp.hides_repeats || arrival.expects_retransmission());
        if has_chunk && tracked.is_repeated() && is_hidden && analysis.needs_order(stream) {
            self.replaces_payload = true;
        }
        if directions.iter().any(Option::is_some) || unrecognized.is_some() {
            let disordered = DisorderedStream {
                index: tracked.stream,
                directions,
                unrecognized,
            };
            self.streams.insert(key, disordered);
        }
    }

    /// Collects what a segment makes readable: first what it acknowledges, because its payload may be the response to that.
    fn deliver(
        &mut self,
        key: StreamKey,
        directions: &mut BySide<Option<DisorderedDirection>>,
        arrival: &Arrival,
        analysis: &Analysis,
    ) {
        let sender = arrival.tracked.sender;
        let mut writer = DeliveryWriter {
            deliveries: &mut self.pending,
            key,
            sender: sender.other(),
            is_reversed: true,
        };
        if let Some(peer) = &mut directions[sender.other()] {
            let ack = if arrival.header.is_rst {
                Some(peer.end)
            } else {
                arrival.header.ack
            };
            if let Some(ack) = ack {
                peer.release_until(ack, &mut writer);
            }
        }
        writer.sender = sender;
        writer.is_reversed = false;
        match (&mut directions[sender], arrival.chunk) {
            (Some(own), _) => arrival.add_to(own, analysis, &mut writer),
            // TCP would dissect the payload before the deliveries.
            (None, Some(chunk)) if !writer.deliveries.is_empty() && !arrival.tracked.is_repeated() => {
                writer.add(chunk, None);
            }
            (None, _) if writer.deliveries.is_empty() => return,
            (None, _) => {}
        }

        for delivery in &mut self.pending {
            if let Some(direction) = &mut directions[delivery.sender] {
                delivery.frames = direction.take_frames(delivery);
            }
        }
        let Some(chunk) = arrival.chunk else { return };
        let is_unchanged =
            |only: &Delivery| !only.is_reversed && only.sequence == chunk.sequence && only.length == chunk.length;
        // TCP drops a late segment, because it takes that for a retransmission.
        let is_late = arrival.tracked.analysis.payload.is_out_of_order() || arrival.tracked.is_repeated();
        if self.pending.len() == 1 && is_unchanged(&self.pending[0]) && !is_late {
            self.pending.clear();
        } else {
            self.replaces_payload = true;
        }
    }

    /// Ends the current delivery, and begins the next one.
    pub(crate) fn advance(&mut self, analysis: &mut Analysis) -> Option<&Delivery> {
        self.swap_framers(analysis);
        let previous = std::mem::replace(&mut self.current, self.pending.pop_front());
        self.swap_framers(analysis);
        if let Some(previous) = previous {
            self.join_continuations(&previous, analysis);
        }
        self.current.as_ref()
    }

    /// Adds the deliveries in which no message starts to the current one, if the snap length has cut that. Each would add a layer
    /// and a "Continuation" to the frame, and hundreds may have waited.
    fn join_continuations(&mut self, previous: &Delivery, analysis: &Analysis) -> Option<()> {
        let current = self.current.as_mut().filter(|it| it.is_cut() && it.follows(previous))?;
        let state = analysis.state();
        let stream = state.connections.streams.get(self.streams.get(&current.key)?.index)?;
        let connection = state.connection(stream.connection?);
        let rest = connection.transport.flows[current.sender].partial_pdu_rest();
        let is_continuation = |joined: &Delivery, next: &Delivery| match rest {
            Some(rest) => joined.length.saturating_add(next.length) <= rest,
            None => [joined, next]
                .iter()
                .all(|it| !connection.starts_pdu(it.sender, &it.to_segment())),
        };
        while let Some(next) = self
            .pending
            .pop_front_if(|next| next.follows(current) && is_continuation(current, next))
        {
            current.length += next.length;
            current.frames.extend(next.frames);
        }
        Some(())
    }

    /// If the current delivery belongs to an overtaken run, swaps the framer of that run with that of the connection.
    fn swap_framers(&mut self, analysis: &mut Analysis) {
        if let Some((connection, sender, run)) = self.current_run(analysis) {
            analysis.swap_framer(connection, sender, &mut run.framer);
        }
    }

    fn current_run(&mut self, analysis: &Analysis) -> Option<(ConnectionId, Side, &mut Run)> {
        let delivery = self.current.as_ref()?;
        let end = delivery.run_end?;
        let stream = self.streams.get_mut(&delivery.key)?;
        let connection = analysis.state().connections.streams.get(stream.index)?.connection?;
        let direction = stream.directions[delivery.sender].as_mut()?;
        let run = direction.overtaken.iter_mut().find(|run| run.end == end)?;
        Some((connection, delivery.sender, run))
    }
}

/// Drops the runs and directions that have no open hole. This waits for the next segment, because deliveries need their runs.
fn forget_settled(directions: &mut BySide<Option<DisorderedDirection>>, arrival: &Arrival) {
    for (side, slot) in [Side::A, Side::B].into_iter().zip(directions.iter_mut()) {
        let Some(direction) = slot else { continue };
        // The bytes of a hole may be captured after their acknowledgment.
        if side == arrival.tracked.sender && arrival.tracked.analysis.payload.is_out_of_order() {
            continue;
        }
        if direction.forget_settled(arrival.stream.tcp.ack_for(side)) {
            *slot = None;
        }
    }
}
