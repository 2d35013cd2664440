//! Everything that the plugin remembers about a capture file.

use std::net::SocketAddr;

use crate::bytes::pdu::{ConnectionId, PduId, Sighting};
use crate::bytes::rule::Rule;
use crate::decode::echoes::Echoes;
use crate::findings::finding::{Finding, Findings, FindingsOfPdu};
use crate::findings::refused::Refused;
use crate::findings::series::AllSeries;
use crate::findings::who;
use crate::findings::wording::{Wording, Wordings};
use crate::net::framing::Segment;
use crate::net::offsets::Offsets;
use crate::net::pairing::Conversations;
use crate::net::recognize::Side;
use crate::net::snapshots::Snapshots;
use crate::net::tcp::{TcpEvent, TcpFrame, TcpTrouble, Transport};
use crate::net::tls;
use crate::rules::network::clients;
use crate::rules::network::clients::ConnectionCase;
use crate::rules::network::controllers::{self, ConnectionFinding};
use crate::rules::security::tls::look as look_at_tls;
use crate::schema::messages::API_VERSIONS_REQUEST;
use crate::state::State;

/// The state of a capture file, which the first pass fills.
#[derive(Debug, Default)]
pub struct Memory {
    /// Connections and PDUs.
    pub conversations: Conversations,
    /// How far readers are behind.
    pub offsets: Offsets,
    /// Snapshots that are being fetched.
    pub snapshots: Snapshots,
    /// Secrets that a server may repeat.
    pub echoes: Echoes,
    /// Facts about clusters.
    pub state: State,
    /// Findings, in the order of the PDUs.
    pub findings: Findings,
    /// The texts of all findings.
    pub wordings: Wordings,
    /// How often the same findings occurred.
    pub series: AllSeries,
    /// Which requests were refused.
    pub refused: Refused,
    /// What TCP knows about connections.
    pub transport: Transport,
    /// Findings about TCP connections, in the order of the frames.
    pub connection_findings: Vec<ConnectionFinding>,
    /// Whether the user does not have messages put together from segments.
    pub is_reassembly_off: bool,
}

impl Memory {
    /// An empty memory.
    pub fn new() -> Memory {
        Memory::default()
    }

    /// The findings about a PDU.
    #[inline]
    pub fn findings_of(&self, pdu: PduId) -> FindingsOfPdu<'_> {
        self.findings.of(pdu)
    }

    /// The findings that a PDU repeats. They are about an earlier PDU with the same cause.
    pub fn repeated_in(&self, pdu: PduId) -> impl Iterator<Item = Finding> {
        self.series.repeated_in(pdu).filter_map(|number| {
            let findings = self.findings_of(self.series.get(number)?.first);
            findings.iter().find(|finding| finding.series == Some(number)).copied()
        })
    }

    /// Processes a frame of TCP in the first pass. `connection` is set if Kafka messages were decoded on it.
    pub fn see(&mut self, sight: &TcpFrame, connection: Option<ConnectionId>) {
        self.state.now_ns = sight.sighting.time_ns;
        let login = connection.and_then(|connection| self.state.session(connection)?.login);
        let client = sight.client.or_else(|| self.conversations.client(connection?));
        let waiting = connection.and_then(|connection| self.conversations.waiting(connection));
        let asks_versions = waiting.is_some_and(|waiting| waiting.api.0 == API_VERSIONS_REQUEST.key);
        let sight = &TcpFrame { login, client, asks_versions, ..*sight };
        let Memory { transport, state, conversations, offsets, wordings, connection_findings, .. } = self;
        let case = ConnectionCase { sight, connection, conversations, offsets, state };
        let (event, series) = transport.see(sight, |event| clients::trouble(event, &case));
        let of_client = series
            .filter(|id| transport.series(*id).is_some_and(|series| matches!(series.trouble, TcpTrouble::OfClient(_))));
        if let Some(series) = of_client {
            clients::look(transport, series, &case, wordings, connection_findings);
        }
        if let Some(event) = event {
            clients::learn(event, sight, connection, conversations, state);
        }
        if let Some(connection) = connection {
            let seen = [Side::A, Side::B].into_iter().zip(sight.sent).filter(|(_, sent)| sent.is_some());
            seen.for_each(|(side, _)| self.conversations.see(connection, side));
            self.conversations.see(connection, sight.sender);
        }
        if let (Some(TcpEvent::Closed), Some(connection)) = (event, connection) {
            self.conversations.close(connection, sight.sender);
            let news = self.transport.handshakes.end(connection);
            self.tell_of_tls(news, sight.ends, sight.sighting);
        }
        if let Some(series) = series.filter(|_| of_client.is_none()) {
            if controllers::is_cut_off(&self.transport, series) {
                self.state.cut_off_ns = Some(sight.sighting.time_ns);
            }
            let awaits_voter = || self.state.quorums.awaits_voter();
            controllers::look(
                &mut self.transport,
                series,
                awaits_voter,
                &mut self.wordings,
                &mut self.connection_findings,
            );
        }
    }

    /// Reads a segment with TLS records in the first pass. Returns whether more of the connection could tell something.
    pub fn see_tls(&mut self, sight: &tls::TlsSegment, segment: &Segment) -> bool {
        let news = self.transport.handshakes.read(sight, segment);
        self.tell_of_tls(news, sight.ends, sight.sighting);
        self.transport.handshakes.needs(sight.connection)
    }

    /// Reports what has become clear of a TLS connection. The side is the client.
    fn tell_of_tls(&mut self, news: Option<(Side, tls::TlsEvent)>, ends: [SocketAddr; 2], at: Sighting) {
        let Some((client, event)) = news else { return };
        let ends = (ends[client.other() as usize], ends[client as usize].ip());
        let Memory { transport, wordings, connection_findings, .. } = self;
        look_at_tls(&mut transport.handshakes, ends, &event, at, wordings, connection_findings);
    }

    /// The findings about connections in a frame.
    pub fn connection_findings_in(&self, frame: u32) -> &[ConnectionFinding] {
        controllers::of(&self.connection_findings, frame)
    }

    /// Writes the text of a finding.
    pub fn write(&self, finding: &Finding, out: &mut String) {
        out.push_str(self.text(finding.rule, finding.wording));
    }

    /// The text of a finding.
    pub fn text(&self, rule: &'static Rule, wording: Wording) -> &str {
        self.wordings.text(wording).unwrap_or(rule.summary)
    }

    /// Only the cause.
    pub fn cause(&self, finding: &Finding) -> &str {
        self.wordings.cause(finding.wording).unwrap_or(finding.rule.summary)
    }

    /// Whether the trouble in a finding lasts until the end of the capture.
    pub fn lasts(&self, finding: &Finding) -> bool {
        let last = finding.series.and_then(|series| self.series.get(series)).map_or(finding.pdu, |series| series.last);
        let found_ns = self.conversations.sighting(last).map_or(i64::MAX, |last| last.time_ns);
        who::lasts(finding, found_ns, &self.state, &self.refused)
    }

    /// Whether the capture proves the cause. All other texts say "likely", or have no evidence.
    pub fn is_proven(&self, finding: &Finding) -> bool {
        finding.evidence.is_some() && !self.cause(finding).contains("likely")
    }

    /// The same for a finding about a connection.
    pub fn connection_lasts(&self, finding: &ConnectionFinding) -> bool {
        finding.lasts(&self.transport, self.state.now_ns) && !clients::has_arrived(finding, &self.conversations)
    }

    /// The frame of a PDU.
    pub fn frame(&self, pdu: PduId) -> Option<u32> {
        self.conversations.sighting(pdu).map(|sighting| sighting.frame)
    }

    /// The number of occurrences of a finding and the frame of the last one, if they are counted.
    pub fn times(&self, finding: &Finding) -> Option<(u32, u32)> {
        let series = self.series.get(finding.series?)?;
        Some((series.times, self.frame(series.last)?))
    }
}
