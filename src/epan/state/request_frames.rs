//! Remembers the frames of each request, so that Wireshark can save them together with its response.
//!
//! A response cannot be decoded without its request. A request that starts inside a segment is only found again behind the
//! request before it. And Wireshark 4.0 does not follow the dependencies of a dependency. So a response depends on a *run*
//! of frames: from the last segment that started with a PDU, to the end of its request.
//!
//! A run is only named if all its bytes belong to harmless requests. Wireshark does not pass every segment to the dissector,
//! so the proof is that the segments are in order, and that their lengths add up to those of the requests.

use std::ops::Range;

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_net::{BySide, Side, TcpHeader, TrackedSegment, seq_distance};
use kraft_protocol::bytes::{Tape, contains_hidden};
use kraft_protocol::redact::has_long_tail;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::{ConnectionId, Direction};
use smallvec::SmallVec;

/// A run is not named if it has more frames than this, and also more requests. Each response may depend on each frame, so a
/// capture has at most this many dependencies for each of its frames and requests.
const MAX_DEPENDENCIES: usize = 32;

/// What the first pass has learned about the frames of requests. Frames have their numbers in the file.
#[derive(Default)]
pub(crate) struct RequestFrames {
    /// Both directions of each connection, by its id.
    flows: Vec<BySide<Flow>>,
    /// The last TCP segment with payload, of any connection.
    segment: FrameSegment,
    /// The frames of all harmless runs.
    harmless: Vec<u32>,
    /// By the number of a frame: the part of `harmless` that a request needs if it ends in that frame.
    needed: Vec<Range<u32>>,
    /// Whether the dissector gets bytes that were out of order, and so are not those of the current frame.
    pub(crate) is_reordered: bool,
}

/// The payload of a frame.
#[derive(Clone, Copy, Default)]
struct FrameSegment {
    frame: u32,
    /// The length on the wire, in bytes.
    length: u32,
    /// The sequence number of the first byte; `None` without TCP.
    sequence: Option<u32>,
}

/// One direction of a connection.
#[derive(Default)]
struct Flow {
    run: Run,
    /// The sequence number after the last byte so far.
    next_sequence: Option<u32>,
    /// The number of bytes that the dissector has got last, and that belong to no complete PDU so far.
    remaining: u32,
}

/// The frames since the end of a segment was that of a PDU.
#[derive(Default)]
struct Run {
    frames: SmallVec<u32, 4>,
    /// The length of their segments, less that of the PDUs in them.
    unclaimed_bytes: i64,
    pdus: usize,
    /// Whether a PDU is not a harmless request, or a segment is out of order.
    is_withheld: bool,
}

impl Flow {
    /// Adds a segment, unless it is the last one already.
    fn add(&mut self, segment: FrameSegment) {
        if self.run.frames.last() == Some(&segment.frame) {
            return;
        }
        // The last PDU was complete, but the lengths have not added up.
        if self.remaining == 0 && self.run.pdus > 0 {
            self.run = Run::default();
        }
        self.run.frames.push(segment.frame);
        self.run.unclaimed_bytes += i64::from(segment.length);

        let Some(sequence) = segment.sequence else { return };
        if self.next_sequence.is_some_and(|next| seq_distance(sequence, next) < 0) {
            self.run.is_withheld = true;
        }
        let end = sequence.wrapping_add(segment.length);
        if self.next_sequence.is_none_or(|next| seq_distance(end, next) > 0) {
            self.next_sequence = Some(end);
        }
    }
}

impl RequestFrames {
    /// Records a TCP segment. Wireshark does not call the dissector for those in the middle of a PDU.
    pub(crate) fn on_tcp_segment(&mut self, header: &TcpHeader, tracked: &TrackedSegment, analysis: &Analysis) {
        if header.length == 0 {
            return;
        }
        self.segment = FrameSegment {
            frame: tracked.frame.frame,
            length: header.length,
            sequence: Some(header.payload_seq()),
        };
        let stream = analysis.state().connections.streams.get(tracked.stream);
        let connection = stream.and_then(|stream| stream.connection);
        let flows = connection.and_then(|connection| self.flows.get_mut(connection.0 as usize));
        if let (Some(flows), false) = (flows, tracked.is_repeated()) {
            flows[tracked.sender].add(self.segment);
        }
    }

    /// Records that the dissector gets `length` bytes, which start with a PDU.
    pub(crate) fn on_payload(&mut self, connection: ConnectionId, sender: Side, frame: u32, length: u32) {
        let index = connection.0 as usize;
        if self.flows.len() <= index {
            self.flows.resize_with(index + 1, Default::default);
        }
        if self.segment.frame != frame {
            self.segment = FrameSegment {
                frame,
                length,
                sequence: None,
            };
        }
        let flow = &mut self.flows[index][sender];
        if self.is_reordered {
            flow.run.is_withheld = true;
        } else {
            flow.add(self.segment);
        }
        flow.remaining = length;
    }

    /// Records the next PDU in that payload. `dissection` is `None` after a panic.
    pub(crate) fn on_pdu(&mut self, dissection: Option<&Dissection>, pdu: &Pdu, tape: &Tape) {
        let flow = &mut self.flows[pdu.connection.0 as usize][pdu.sender];
        flow.remaining = flow.remaining.saturating_sub(pdu.length);
        let run = &mut flow.run;
        run.is_withheld |= !dissection.is_some_and(|dissection| is_harmless_request(dissection, pdu, tape));
        run.unclaimed_bytes -= i64::from(pdu.length);
        run.pdus += 1;
        if run.unclaimed_bytes != 0 {
            return;
        }

        if !run.is_withheld && run.frames.len().min(run.pdus) <= MAX_DEPENDENCIES {
            let start = self.harmless.len() as u32;
            self.needed.resize(pdu.frame.frame as usize + 1, 0..0);
            for frame in &run.frames {
                self.harmless.push(*frame);
                self.needed[*frame as usize] = start..self.harmless.len() as u32;
            }
        }
        *run = Run::default();
    }

    /// The frames on which a PDU depends: for a response, those of its request, if they are known to be harmless.
    pub(crate) fn needed_by(&self, dissection: &Dissection) -> &[u32] {
        let (Direction::Response, Some(request)) = (dissection.direction, dissection.counterpart) else {
            return &[];
        };
        match self.needed.get(request.frame as usize) {
            Some(range) => &self.harmless[range.start as usize..range.end as usize],
            None => &[],
        }
    }
}

/// Whether a PDU is a request that has no records, no secret, and no unread bytes in a place that can have one.
fn is_harmless_request(request: &Dissection, pdu: &Pdu, tape: &Tape) -> bool {
    if request.direction != Direction::Request || request.is_malformed || has_long_tail(tape) {
        return false;
    }
    if request.api.is_some_and(|api| api.key == PRODUCE_REQUEST.key) {
        return false;
    }
    let is_read = request.body.is_some() && tape.stop().is_none();
    let mut parts = tape.nodes(pdu.captured).fields();
    !request.may_hide_secrets() || (is_read && !parts.any(|part| contains_hidden(part.events())))
}
