//! Remembers the frames of each request, so that Wireshark can save them together with its response.
//!
//! A response cannot be decoded without its request. Wireshark 4.0 does not follow the dependencies of a dependency, so all
//! segments of the request have to be named. A frame that may have a byte of a secret never is.

use foldhash::{HashMap, HashSet};
use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_net::{Side, TcpHeader, TrackedSegment};
use kraft_protocol::bytes::{Tape, contains_hidden};
use kraft_protocol::decode::connect;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::{ConnectionId, Direction, FrameRef};

/// What the first pass has learned about the frames of requests. Frames have their numbers in the file.
#[derive(Default)]
pub(super) struct RequestFrames {
    /// Both directions of each connection, by its id.
    flows: Vec<[Flow; 2]>,
    /// For each frame that completes a request of several frames, the earlier ones.
    reassembled: HashMap<u32, Box<[u32]>>,
    /// The frames that must not be saved unless the user selects them.
    secret: HashSet<u32>,
}

/// One direction of a connection.
#[derive(Default)]
struct Flow {
    /// The frames of the PDU that is not complete yet.
    frames: Vec<u32>,
    /// The number of bytes in the current segment that belong to no complete PDU so far.
    remaining: u32,
    /// Whether a retransmission may repeat the bytes of a secret.
    has_had_secret: bool,
}

impl Flow {
    fn add(&mut self, frame: u32) {
        if self.frames.last() != Some(&frame) {
            self.frames.push(frame);
        }
    }
}

impl RequestFrames {
    /// Records a TCP segment. Wireshark does not call the dissector for those in the middle of a PDU.
    pub(super) fn on_tcp_segment(&mut self, header: &TcpHeader, tracked: &TrackedSegment, analysis: &Analysis) {
        if header.length == 0 || tracked.is_repeated() {
            return;
        }
        let stream = analysis.state().connections.streams.get(tracked.stream);
        let Some(connection) = stream.and_then(|stream| stream.connection) else {
            return;
        };
        let Some(flows) = self.flows.get_mut(connection.0 as usize) else {
            return;
        };
        let flow = &mut flows[tracked.sender as usize];
        flow.add(tracked.frame.frame);
        if flow.has_had_secret && tracked.may_overlap() {
            self.secret.insert(tracked.frame.frame);
        }
    }

    /// Records that the dissector gets `length` bytes, which start with a PDU.
    pub(super) fn on_payload(&mut self, connection: ConnectionId, sender: Side, frame: u32, length: u32) {
        let index = connection.0 as usize;
        if self.flows.len() <= index {
            self.flows.resize_with(index + 1, Default::default);
        }
        let flow = &mut self.flows[index][sender as usize];
        flow.add(frame);
        flow.remaining = length;
    }

    /// Records the next PDU in that payload. `dissection` is `None` after a panic.
    pub(super) fn on_pdu(&mut self, dissection: Option<&Dissection>, pdu: &Pdu, tape: &Tape) {
        let flow = &mut self.flows[pdu.connection.0 as usize][pdu.sender as usize];
        if dissection.is_none_or(|dissection| dissection.direction == Direction::Request) {
            let has_secret = dissection.is_none_or(|request| may_have_secret(request, pdu, tape));
            // A frame brings along the earlier frames of the request that ends in it.
            let shares_frame = flow.frames.iter().any(|frame| self.secret.contains(frame));
            if has_secret || shares_frame {
                self.secret.extend(&flow.frames);
                flow.has_had_secret |= has_secret && !pdu.is_stray;
            } else if let [earlier @ .., last] = &flow.frames[..] {
                if !earlier.is_empty() {
                    self.reassembled.insert(*last, earlier.into());
                }
            }
        }

        flow.frames.clear();
        flow.remaining = flow.remaining.saturating_sub(pdu.length);
        if flow.remaining > 0 {
            flow.add(pdu.frame.frame);
        }
    }

    /// Calls `visit` with the frames on which a PDU depends: for a response, those of its request, unless they may have a
    /// secret.
    pub(super) fn visit_needed(&self, dissection: &Dissection, pdu: &Pdu, mut visit: impl FnMut(u32)) {
        /// Limits the work for each response. A client has far fewer requests in flight.
        const MAX_PIPELINED_REQUESTS: usize = 20;

        let (Direction::Response, Some(FrameRef { mut frame, .. })) = (dissection.direction, dissection.counterpart)
        else {
            return;
        };
        // The last frame may go on with another request, whose content is not known until it is complete.
        let unfinished = &self.flows[pdu.connection.0 as usize][pdu.sender.other() as usize].frames;
        if self.secret.contains(&frame) || unfinished.first() == Some(&frame) {
            return;
        }
        visit(frame);
        // A request that starts inside a segment is only found again behind the request before it.
        for _ in 0..MAX_PIPELINED_REQUESTS {
            let Some(earlier) = self.reassembled.get(&frame) else {
                return;
            };
            for segment in earlier {
                visit(*segment);
            }
            frame = earlier[0];
        }
    }
}

/// Whether a request has a secret, or unread bytes in a place that can have one.
fn may_have_secret(request: &Dissection, pdu: &Pdu, tape: &Tape) -> bool {
    // Its records are usually not decoded in the first pass.
    if request.api.is_some_and(|(key, _)| key == PRODUCE_REQUEST.key) {
        return connect::may_contain_secret(pdu.captured);
    }
    let is_unread = request.body.is_none() || tape.stop().is_some();
    let mut parts = tape.nodes(pdu.captured).fields();
    request.may_hide_secrets() && (is_unread || parts.any(|part| contains_hidden(part.events())))
}
