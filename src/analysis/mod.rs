//! The only entry. A host passes PDUs and what TCP, TLS and DNS show; Wireshark and the offline tests get the same tape and the
//! same troubles.

mod classify;
mod conversation;
mod diagnose;
mod encrypted;
mod events;
mod generated;
mod info;
mod pdu;
mod read;
mod resolve;
mod snapshot;

use std::net::IpAddr;

use foldhash::HashSet;

use crate::bytes::name::TextSink;
use crate::bytes::pdu::{ConnectionId, Direction, FrameRef, PduId};
use crate::bytes::tape::Tape;
use crate::bytes::time::Timestamp;
use crate::findings::journal::Journal;
use crate::findings::problem::{Finding, Site};
use crate::findings::rule::Evidence;
use crate::net::dns::DnsResponse;
use crate::net::framing::SnapLength;
use crate::net::tcp::TcpFrame;
use crate::net::tcp_timing::TcpHeader;
use crate::rules::symptoms::requests::owed;
use crate::state::State;
use crate::state::occurrences::Occurrences;
use crate::state::update::latency;

pub(crate) use classify::{IncomingSegment, SegmentProtocol, may_start_kafka};
pub use events::TlsSegment;
pub use pdu::{Pass, Pdu, Summary};

/// Everything that is known of a capture. The first pass fills it.
#[derive(Debug, Default)]
pub struct Analysis {
    /// What was learned.
    pub state: State,
    /// What was found.
    pub journal: Journal,
    /// Whether the user does not have messages put together from segments.
    pub(crate) is_reassembly_off: bool,
    /// The snap length, for a host that cannot put cut segments together.
    pub(crate) snap: SnapLength,
}

impl Analysis {
    /// Nothing is known yet.
    pub fn new() -> Analysis {
        Analysis::default()
    }

    /// Dissects one PDU in three steps: finds its place in the conversation, decodes its bytes onto the tape, and applies the
    /// rules. The first look records the PDU; later looks only read.
    pub fn dissect(&mut self, pdu: &Pdu, look: Pass, tape: &mut Tape) -> Summary {
        tape.clear();
        let (mut summary, placed) = conversation::identify(pdu, look, &mut self.state);
        read::decode_pdu(&mut summary, pdu, look, self.is_reassembly_off, &mut self.state, tape);
        if let Some(placed) = placed {
            diagnose::diagnose(&summary, &placed, pdu, tape, &mut self.state, &mut self.journal);
        }
        summary
    }

    /// A frame has passed, whatever is in it. `start` is the time of the first one in the file.
    pub fn on_frame(&mut self, at: FrameRef, start: Timestamp) {
        self.state.now = at.time;
        self.state.coverage.frames = at.frame;
        self.state.coverage.start = start;
    }

    /// A frame of a connection has come in the first pass. The messages in it are not yet read.
    #[inline]
    pub fn on_tcp_header(&mut self, connection: ConnectionId, tick: &TcpHeader) {
        latency::on_tcp_header(connection, tick, &mut self.state);
    }

    /// Processes a frame of TCP. `connection` is set if anything was read on it.
    pub fn on_tcp_frame(&mut self, frame: &TcpFrame, connection: Option<ConnectionId>) {
        events::on_tcp_frame(frame, connection, &mut self.state, &mut self.journal);
    }

    /// Reads a segment with TLS records. Returns whether more of the connection could tell something.
    pub fn on_tls_segment(&mut self, tls: &TlsSegment) -> bool {
        events::on_tls_segment(tls, &mut self.state, &mut self.journal)
    }

    /// Reads a DNS message that is sent to `asker`.
    pub(crate) fn on_dns_message(&mut self, message: &[u8], asker: Option<IpAddr>, at: FrameRef) {
        if let Some(answer) = DnsResponse::parse(message) {
            events::on_dns_response(&answer, asker, at, &mut self.state, &mut self.journal);
        }
    }

    /// Whether a trouble may be lost if a connection is forgotten now.
    pub(crate) fn has_overdue_request(&self, connection: ConnectionId) -> bool {
        owed(self.state.connection(connection)).is_some()
    }

    /// Forgets what only a later pass would need. A host without one calls this now and then, between two frames, and says which streams
    /// and connections it still follows.
    pub(crate) fn evict_history(
        &mut self,
        stream_goes_on: impl Fn(u32) -> bool,
        goes_on: impl Fn(ConnectionId) -> bool,
    ) {
        let Analysis { state, journal, .. } = self;
        state.streams.retain(stream_goes_on);
        state.evict_connections(goes_on);
        let mut needed: HashSet<PduId> = state.referenced_pdus().collect();
        // What has become of the attempt before the last one may be the newest news of a broker.
        let attempts = state
            .brokers
            .values()
            .filter_map(|broker| Some(broker.last_attempt?.request));
        let earlier = attempts
            .flat_map(|request| journal.findings_of(request))
            .filter(|it| it.rule.evidence == Evidence::RetryOf);
        needed.extend(earlier.filter_map(|finding| finding.evidence));
        let answers = needed
            .iter()
            .filter(|pdu| state.pdus.direction(**pdu) == Some(Direction::Request));
        let answers: Vec<PduId> = answers.filter_map(|request| state.pdus.partner_id(*request)).collect();
        needed.extend(answers);
        state.evict_pdus(&needed);
        journal.retain_pdus(&needed);
    }

    /// Writes the text of a finding.
    pub fn write_finding(&self, finding: &Finding, out: &mut impl TextSink) {
        match self.journal.explanation(finding) {
            Some(said) => said.write(&self.state.names, out),
            None => out.text().push_str(finding.rule.summary),
        }
    }

    /// The frame that proves a finding. For one about a connection, it is the first event of its kind.
    pub fn evidence_frame(&self, finding: &Finding) -> Option<u32> {
        match finding.site {
            Site::Pdu(_) => self.state.pdus.frame(finding.evidence?),
            Site::Frame(frame) => {
                Some(self.journal.problem(finding.problem)?.occurrences.first.frame).filter(|first| *first != frame)
            }
        }
    }

    /// How often a finding has happened, if it stands for several times.
    pub fn occurrences(&self, finding: &Finding) -> Option<Occurrences> {
        let trouble = self
            .journal
            .problem(finding.problem)
            .filter(|_| finding.counts_repetitions)?;
        (trouble.occurrences.count > 1).then_some(trouble.occurrences)
    }
}
