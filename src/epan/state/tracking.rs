//! Passes a TCP segment to all parts of the state that follow connections, before Wireshark's TCP gets it.

use etherparse::TcpSlice;
use kraft_net::{IpHeader, Segment, TcpHeader, TrackedSegment};
use kraft_protocol::util::FrameRef;

use super::flows::WireSegment;
use super::plugin::Plugin;
use super::reordering::Disorder;

/// What a segment suggests, before Wireshark dissects it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Hint {
    /// It is a SYN to a port that may be Kafka's.
    pub(crate) may_open: bool,
    /// It is a SYN-ACK after an RST between the same ports.
    pub(crate) restarts: bool,
    /// It is the first captured request of a connection that began before the capture.
    pub(crate) resumes: bool,
    /// The conversation is to be read as if this port of its server were listed.
    pub(crate) implied_port: Option<u16>,
    pub(crate) disorder: Disorder,
}

impl Hint {
    /// Whether the conversation may get another dissector.
    pub(crate) const fn reclaims(self) -> bool {
        self.resumes || self.implied_port.is_some()
    }

    /// Whether Wireshark's TCP gets the payload as it is, and chooses its dissector as before.
    pub(crate) fn leaves_payload_to_tcp(self) -> bool {
        !self.reclaims() && self.disorder == Disorder::default()
    }

    /// Whether the segment was captured before, and TCP only gets its header.
    pub(crate) const fn drops_duplicate(self, tracked: &TrackedSegment) -> bool {
        tracked.duplicate.is_some() && self.disorder.is_silent() && !self.reclaims()
    }
}

/// Splits the payload of an IP packet. Returns `None` if TCP's header is invalid or was not captured completely.
#[inline]
pub(crate) fn split_header(ip: IpHeader, segment: Segment) -> Option<WireSegment> {
    let tcp = TcpSlice::from_slice(segment.captured).ok()?;
    let length = segment.length.checked_sub(tcp.header_len() as u32)?;
    Some(WireSegment {
        header: TcpHeader::new(ip, &tcp, length),
        options: &tcp.header_slice()[etherparse::TcpHeader::MIN_LEN..],
        payload: Segment {
            captured: tcp.payload(),
            length,
            ..segment
        },
    })
}

impl Plugin {
    /// Records a segment of any protocol in the first pass.
    pub(crate) fn track(&mut self, segment: &WireSegment, frame: FrameRef) -> (TrackedSegment, Hint) {
        let WireSegment { header, payload, .. } = segment;
        let tracked = self.analysis.on_tcp_segment(header, frame);
        self.reordering
            .on_segment(header, payload.captured, &tracked, &self.analysis);
        if self.has_later_passes {
            self.request_frames.on_tcp_segment(header, &tracked, &self.analysis);
        }
        self.analysis.survey_segment(payload.captured);

        let state = self.analysis.state();
        let hint = Hint {
            may_open: header.is_syn && state.capture.ports.may_be_server_port(header.destination.port()),
            // Any port may turn out to be Kafka's, and the first request comes too late for a new conversation.
            restarts: header.is_syn && tracked.analysis.revokes_reset,
            implied_port: self.analysis.implied_port(),
            resumes: self.analysis.resumes_kafka(payload, &mut self.tape),
            disorder: self.reordering.disorder(),
        };
        self.flows.begin_segment(&tracked);
        if !hint.drops_duplicate(&tracked) {
            let is_left_alone = hint.leaves_payload_to_tcp() && !self.reordering.has_hole(header);
            self.flows.on_segment(segment, &tracked, is_left_alone, state);
        }
        if hint.reclaims() {
            self.flows.doubt_current(state);
        }
        (tracked, hint)
    }
}
