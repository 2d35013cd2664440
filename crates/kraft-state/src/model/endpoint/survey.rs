//! A survey of the connections on which no Kafka message is read: which fail, and which carry TLS or another protocol.
//!
//! Only the end of the capture shows whether they matter. Until then, they get no names and no episodes, so that other
//! traffic cannot evict Kafka's.

use std::hash::BuildHasher;
use std::net::{IpAddr, SocketAddr};

use foldhash::quality::FixedState;
use kraft_net::ports::{ASSUMED_PORTS, FIRST_EPHEMERAL_PORT, Ports, is_well_known_port, resembles_default_port};
use kraft_net::tls::{
    TlsEvent, TlsFailure, TlsProbe, TlsReader, starts_with_application_data, starts_with_client_hello,
};
use kraft_net::{BySide, IcmpError, Side, TcpEvent, TcpHeader, TcpStream, TrackedSegment, proxy};
use kraft_protocol::util::{Cache, FrameRef};

use crate::model::occurrences::Occurrences;

/// The maximum number of servers that are stored, and of pairs of a client's host and a server.
const MAX_SERVERS: usize = 10_000;
/// The maximum number of TLS handshakes that are followed at a time.
const MAX_PROBES: usize = 256;

/// A client's host, and a server.
pub type ClientAndServer = (IpAddr, SocketAddr);

/// A segment, and its connection.
#[derive(Clone, Copy, Debug)]
pub struct SurveyedSegment<'a> {
    /// The TCP header.
    pub header: &'a TcpHeader,
    /// The captured payload.
    pub captured: &'a [u8],
    /// The place of the segment in its connection.
    pub tracked: &'a TrackedSegment,
    /// The connection after the segment.
    pub stream: &'a TcpStream,
}

/// The TLS connections to a server that offer no other protocol (ALPN).
#[derive(Debug)]
pub struct TlsServer {
    /// The host of the first client.
    pub client: IpAddr,
    /// The first server name in a ClientHello (SNI).
    pub(crate) name: Option<Box<str>>,
    /// The first frame that shows TLS.
    pub first: FrameRef,
    /// The number of connections whose ClientHello was read.
    pub(crate) handshakes: u32,
    /// The number of connections with application data.
    pub(crate) with_data: u32,
}

impl TlsServer {
    /// A lower bound for the number of connections.
    pub fn connections(&self) -> u32 {
        self.handshakes.max(self.with_data)
    }
}

/// The TLS handshakes that have failed since the last one succeeded.
#[derive(Debug)]
pub struct FailedHandshakes {
    /// The server name in their ClientHello (SNI).
    pub name: Option<Box<str>>,
    /// The failures.
    pub attempts: Occurrences,
    /// The last rejection. `None` if the connection has ended without a response to its ClientHello.
    pub rejection: Option<TlsFailure>,
    /// Whether the client has ended the last one.
    pub is_ended_by_client: bool,
}

impl FailedHandshakes {
    fn rejected(rejection: TlsFailure, at: FrameRef) -> FailedHandshakes {
        FailedHandshakes {
            name: rejection.host.clone(),
            attempts: Occurrences::once(at),
            is_ended_by_client: rejection.is_ended_by_client,
            rejection: Some(rejection),
        }
    }
}

/// Consecutive attempts to connect that have got the same error.
#[derive(Clone, Copy, Debug)]
pub struct RefusedAttempts {
    /// The errors.
    pub attempts: Occurrences,
    /// `None` for an RST.
    pub icmp_error: Option<IcmpError>,
}

/// The results of the survey.
#[derive(Debug, Default)]
pub struct Survey {
    /// The SYNs since the last response of the server.
    pub ignored: Cache<ClientAndServer, Occurrences, MAX_SERVERS>,
    /// The connections that have got an error since the last accepted one.
    pub refused: Cache<ClientAndServer, RefusedAttempts, MAX_SERVERS>,
    /// The failed TLS handshakes, by [`handshake_key`].
    pub handshakes: Cache<(ClientAndServer, u64), FailedHandshakes, MAX_PROBES>,
    /// The servers of TLS connections.
    pub(crate) tls: Cache<SocketAddr, TlsServer, MAX_SERVERS>,
    /// The servers for which content or ALPN has shown another protocol.
    foreign: Cache<SocketAddr, (), MAX_SERVERS>,
    /// The client hosts that have completed a TLS handshake, each with the port of the server.
    established: Cache<(IpAddr, u16), (), MAX_SERVERS>,
    /// The TLS connections that have not had application data yet, by the index of their stream.
    probes: Cache<u32, TlsProbe, MAX_PROBES>,
    /// Whether the current frame has begun a series, and so may become the evidence of an entry.
    pub has_new_evidence: bool,
}

impl Survey {
    /// Whether a server speaks another protocol. That is not assumed if it has also had TLS handshakes that may be
    /// Kafka's, because somebody may just have tried curl on a Kafka port.
    pub fn is_foreign(&self, server: SocketAddr) -> bool {
        self.foreign.get(&server).is_some() && self.tls.get(&server).is_none_or(|tls| tls.handshakes == 0)
    }

    /// Removes the TLS data of a stream and its server once the stream is dissected. Returns the reader of a handshake that
    /// is under way, so that the connection goes on with it.
    pub fn on_dissected(&mut self, index: u32, stream: &TcpStream) -> Option<TlsReader> {
        for address in stream.addresses.iter() {
            self.tls.remove(address);
        }
        let reader = self.probes.remove(&index)?.reader;
        // A connection that is dissected from its ClientHello on gets that record from its host.
        let has_server_hello = reader.session()?.hello_latency.is_some();
        has_server_hello.then_some(reader)
    }

    /// The handshakes that have been rejected before any connection between these ends was dissected.
    pub fn rejected_handshakes(&self, ends: ClientAndServer) -> Option<Occurrences> {
        let mut all = self.handshakes.iter();
        let (_, failed) = all.find(|((key, _), failed)| *key == ends && failed.rejection.is_some())?;
        Some(failed.attempts)
    }

    /// Forgets failed handshakes, because the checks have seen a later one between the same ends.
    pub fn forget_handshakes(&mut self, ends: ClientAndServer) {
        self.handshakes.retain(|(key, _), _| key != ends);
    }

    /// Processes a segment. Returns whether its connection can show nothing more.
    pub fn on_segment(&mut self, segment: &SurveyedSegment, ports: &Ports) -> bool {
        let ends = ends_of(segment.stream, ports);
        let tracked = segment.tracked;
        self.count_attempt(segment, ends);

        let has_payload = segment.header.length > 0 && !segment.header.is_rst && !tracked.is_repeated();
        if has_payload && self.on_payload(segment, ends) {
            return true;
        }
        if tracked.analysis.event == Some(TcpEvent::Closed) {
            self.on_close(segment, ends);
            return true;
        }
        false
    }

    /// Counts the attempts to connect that fail.
    fn count_attempt(&mut self, segment: &SurveyedSegment, ends: ClientAndServer) {
        let at = segment.tracked.frame;
        match segment.tracked.analysis.event {
            Some(TcpEvent::Syn | TcpEvent::SynRetransmitted) => {
                let earlier = self.ignored.get(&ends).copied();
                self.ignored.insert(ends, Occurrences::after(earlier, at));
                self.has_new_evidence |= earlier.is_none();
            }
            Some(TcpEvent::Refused) => self.count_refusal(ends, None, at),
            Some(TcpEvent::Unreachable(error)) => self.count_refusal(ends, Some(error), at),
            // In a capture of one direction, only the client's ACK shows that the server has accepted.
            _ if segment.header.ack.is_some() && !segment.header.is_rst => {
                let (client, server) = ends;
                let accepted = (client, segment.stream.sidecar.unwrap_or(server));
                self.ignored.remove(&accepted);
                self.refused.remove(&accepted);
            }
            _ => {}
        }
    }

    fn count_refusal(&mut self, ends: ClientAndServer, icmp_error: Option<IcmpError>, at: FrameRef) {
        self.ignored.remove(&ends);
        let earlier = self
            .refused
            .get(&ends)
            .filter(|earlier| earlier.icmp_error == icmp_error);
        self.has_new_evidence |= earlier.is_none();
        let attempts = Occurrences::after(earlier.map(|earlier| earlier.attempts), at);
        self.refused.insert(ends, RefusedAttempts { attempts, icmp_error });
    }

    /// Processes new payload. Returns whether the protocol of the connection is settled.
    fn on_payload(&mut self, segment: &SurveyedSegment, ends: ClientAndServer) -> bool {
        let SurveyedSegment { header, tracked, .. } = segment;
        let payload = &segment.captured[proxy::header_length(segment.captured) as usize..];
        let probe = match self.probes.remove(&tracked.stream) {
            None if starts_with_client_hello(payload) => Some(TlsProbe::default()),
            probe => probe.filter(|probe| probe.is_next(header, tracked.sender)),
        };
        let is_complete = segment.captured.len() == header.length as usize && !tracked.analysis.follows_gap();
        if is_complete && let Some(probe) = probe {
            return self.follow_handshake(probe, payload, segment, ends);
        }

        // Without the whole handshake, a record of application data is all that can be recognized.
        if starts_with_application_data(payload) {
            self.tls_server(ends, tracked.frame).with_data += 1;
            return true;
        }
        let is_first = segment.stream.tcp.first_byte(tracked.sender) == Some(header.payload_seq());
        if is_first && starts_with_text(payload) {
            let (_, server) = ends;
            self.foreign.insert(server, ());
        }
        is_first && !header.is_tls && header.proxy_header == 0
    }

    /// Passes payload to the probe of its connection, and keeps the probe. Returns true instead if it is done.
    fn follow_handshake(
        &mut self,
        mut probe: TlsProbe,
        payload: &[u8],
        segment: &SurveyedSegment,
        ends: ClientAndServer,
    ) -> bool {
        let at = segment.tracked.frame;
        let (client, server) = ends;
        let had_client_hello = probe.reader.has_started();
        match probe.read(segment.header, payload, segment.tracked.sender, at.time) {
            Some(TlsEvent::Established) => {
                let name = probe.reader.session().and_then(|session| session.host.as_deref());
                self.handshakes.remove(&handshake_key(ends, name));
                self.established.insert((client, server.port()), ());
            }
            Some(TlsEvent::Failed(rejection)) => {
                self.count_failed_handshake(ends, FailedHandshakes::rejected(rejection, at));
                return true;
            }
            // The reader only stops without an event because of ALPN.
            _ if !probe.reader.needs_more() => {
                self.foreign.insert(server, ());
                return true;
            }
            _ => {}
        }

        if let Some(session) = probe.reader.session() {
            let server = self.tls_server(ends, at);
            if !had_client_hello {
                server.handshakes += 1;
                server.name = server.name.take().or_else(|| session.host.clone());
            }
            if session.may_hide_messages() {
                server.with_data += 1;
                return true;
            }
        }
        self.probes.insert(segment.tracked.stream, probe);
        false
    }

    fn on_close(&mut self, segment: &SurveyedSegment, ends: ClientAndServer) {
        let Some(mut probe) = self.probes.remove(&segment.tracked.stream) else {
            return;
        };
        let gaps = segment.stream.gaps();
        if gaps.missing_places > 0
            || gaps.captured_sides != BySide::both(true)
            || segment.tracked.analysis.follows_gap()
        {
            return;
        }
        let Some(session) = probe.reader.session() else { return };
        let is_unanswered = session.hello_latency.is_none();
        let name = session.host.clone();
        let is_ended_by_client = segment.tracked.sender == session.client;
        let at = segment.tracked.frame;
        if let Some((_, TlsEvent::Failed(rejection))) = probe.reader.on_close(segment.tracked.sender, at.time, false) {
            let (client, server) = ends;
            let may_have_exited = rejection.is_abandoned() && self.established.get(&(client, server.port())).is_some();
            if !may_have_exited {
                self.count_failed_handshake(ends, FailedHandshakes::rejected(rejection, at));
            }
        } else if is_unanswered {
            let failed = FailedHandshakes {
                name,
                attempts: Occurrences::once(at),
                rejection: None,
                is_ended_by_client,
            };
            self.count_failed_handshake(ends, failed);
        }
    }

    /// Adds one failed handshake to the earlier ones with its server name.
    fn count_failed_handshake(&mut self, ends: ClientAndServer, mut failed: FailedHandshakes) {
        let key = handshake_key(ends, failed.name.as_deref());
        let earlier = self.handshakes.get(&key).map(|earlier| earlier.attempts);
        failed.attempts = Occurrences::after(earlier, failed.attempts.last);
        self.handshakes.insert(key, failed);
        self.has_new_evidence |= earlier.is_none();
    }

    fn tls_server(&mut self, (client, server): ClientAndServer, at: FrameRef) -> &mut TlsServer {
        self.has_new_evidence |= self.tls.get(&server).is_none();
        self.tls.get_or_insert_with(server, || TlsServer {
            client,
            name: None,
            first: at,
            handshakes: 0,
            with_data: 0,
        })
    }
}

/// Identifies the handshakes of a host with one server name (SNI). Several names may share an address.
fn handshake_key(ends: ClientAndServer, name: Option<&str>) -> (ClientAndServer, u64) {
    (ends, FixedState::default().hash_one(name))
}

/// The ends of a connection. Without its handshake, the server has a port like Kafka's, or else the lower one.
fn ends_of(stream: &TcpStream, ports: &Ports) -> ClientAndServer {
    let route = stream.route(Side::A);
    let BySide([lower, higher]) = route.ports;
    let client = match route.client(ports) {
        Some(client) => client,
        None if ASSUMED_PORTS.contains(&higher) && !is_well_known_port(lower) => Side::A,
        None if resembles_default_port(higher) && lower >= FIRST_EPHEMERAL_PORT => Side::A,
        None => Side::B,
    };
    (stream.addresses[client].ip(), stream.addresses[client.other()])
}

/// Whether a payload starts with text, as HTTP does. Kafka's size prefix and a TLS record never do.
fn starts_with_text(payload: &[u8]) -> bool {
    let start = payload.first_chunk::<4>();
    start.is_some_and(|start| start.iter().all(|byte| matches!(byte, b' '..=b'~')))
}
