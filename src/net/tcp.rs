//! What TCP reveals about connections besides their data: failed connection attempts, and which side closes a connection.
//!
//! The facts come from Wireshark's TCP analysis: the bits of `tcp.completeness`, which tell what has been seen of a connection,
//! and the number of bytes that each side has sent. A [`TcpFrame`] is that state after a frame, and a [`TcpEvent`] is what the frame
//! has changed. Events of the same kind and server form a [`TcpSeries`], because a broker may try to connect twice per second, but
//! the cause should be reported only once.
//!
//! The troubles of [clients](ClientTrouble) count at any server. For all others,
//! only servers that may be controllers count: those that have answered like one, those on a port that the user has configured,
//! and those on a port that controllers [usually have](is_customary), or one near a controller's (a likely configuration error).
//! The number of servers and series is limited. Other connections need one byte each.

use std::net::{IpAddr, SocketAddr};

use foldhash::HashMap;

use super::recognize::Side;
use super::tls::Handshakes;
use crate::bytes::pdu::{ConnectionId, Sighting};

/// The bits of `tcp.completeness`.
pub mod seen {
    /// The client has sent a SYN.
    pub const SYN: u8 = 1;
    /// The server has accepted the connection.
    pub const SYN_ACK: u8 = 2;
    /// A side has sent data.
    pub const DATA: u8 = 8;
    /// A side has closed the connection.
    pub const FIN: u8 = 16;
    /// A side has reset the connection.
    pub const RST: u8 = 32;
}

/// What TCP knows about a connection after a frame.
#[derive(Clone, Copy, Debug)]
pub struct TcpFrame {
    /// TCP's number of the connection (`tcp.stream`).
    pub stream: u32,
    /// What has been seen up to and including this frame: bits of [`seen`].
    pub bits: u8,
    /// The frame.
    pub sighting: Sighting,
    /// The sender of the frame.
    pub sender: Side,
    /// The side that opened the connection, if known.
    pub client: Option<Side>,
    /// The addresses of both sides.
    pub ends: [SocketAddr; 2],
    /// Whether the user has configured the server's port as a controller port.
    pub is_controllers_port: bool,
    /// Whether the client has started TLS.
    pub is_tls: bool,
    /// Whether a Kafka request was decoded on the connection.
    pub is_kafka: bool,
    /// Whether a request is waiting and the server has answered only ApiVersions. A listener that requires SASL behaves like
    /// that.
    pub is_greeted: bool,
    /// Whether an ApiVersions request is waiting. Kafka answers it even before a login.
    pub asks_versions: bool,
    /// Who has to send the next message of an unfinished SASL login.
    pub login: Option<NextInLogin>,
    /// The number of bytes that each side has sent, if TCP's analysis knows it.
    pub sent: [Option<u32>; 2],
    /// The number of them that the other side has not acknowledged.
    pub unacknowledged: [Option<u32>; 2],
    /// The size of the segment that each side sends again and again, because it is never acknowledged. 0 if there is none.
    pub lost: [u32; 2],
}

/// The machine of a client, and the address of its server.
pub type Path = (IpAddr, SocketAddr);

impl TcpFrame {
    /// The way of the requests, if it is known which side sends them.
    pub fn path(&self) -> Option<Path> {
        Some((self.ends[self.client? as usize].ip(), self.server()?))
    }

    /// The address of the server, if it is known which side that is.
    pub fn server(&self) -> Option<SocketAddr> {
        Some(self.ends[self.client?.other() as usize])
    }
}

/// Who has to send the next message of a SASL login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextInLogin {
    /// The server. The client has sent a request.
    Server,
    /// The client. The server has answered and expects another request.
    Client,
}

/// What has changed with a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TcpEvent {
    /// The client tries to open the connection.
    Asked {
        /// Whether this is a repeated SYN.
        again: bool,
    },
    /// The server accepts the connection.
    Accepted,
    /// The server refuses the connection.
    Refused,
    /// One side closes the connection first.
    Closed,
    /// The client sends data again and again, and the server does not acknowledge it.
    Repeats,
}

/// A problem that can occur repeatedly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TcpTrouble {
    /// The server refuses connections.
    Refused,
    /// Connection attempts are not answered.
    Unanswered,
    /// The server closes connections after the client has sent data, without an answer.
    Closes,
    /// The same, but the data is an ApiVersions request.
    ClosesAtOnce,
    /// The client gives up, because the server does not answer.
    Silent,
    /// The same as [`TcpTrouble::Closes`], but the client uses TLS.
    Tls,
    /// The client gives up, since the server does not answer its SASL login.
    LoginSilent,
    /// The server ends the connection instead of answering a SASL login.
    LoginCut,
    /// The client does not go on with a SASL login that the server has answered.
    LoginLeft,
    /// A problem of a broker's client.
    OfClient(ClientTrouble),
}

/// What can go wrong between a broker and its client. One also happens between controllers and their clients:
/// [`ClientTrouble::OnlySmall`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientTrouble {
    /// The server closes the connection on a request of a version that it has dropped.
    TooOld,
    /// The server closes the connection on the first request after ApiVersions, without a SASL login.
    NoLogin,
    /// The connection was dropped while it was idle.
    Dropped,
    /// A request on an idle connection does not reach the server, and the client opens no other one.
    Lost,
    /// The server has received a request but does not answer it.
    Hangs,
    /// The server refuses connections at an address that a broker advertises.
    Refused,
    /// Connection attempts to an address that a broker advertises are not answered.
    Unanswered,
    /// Large packets get lost on the way, but small ones do not.
    OnlySmall,
    /// The server closes the connection on a large request.
    TooLarge,
    /// Nobody accepts connections at a usual port of brokers, and no broker is known.
    NoBroker,
    /// A producer closes a new connection right after its first records.
    UsedOnce,
}

/// The number of kinds of trouble.
const TROUBLES: usize = TcpTrouble::OfClient(ClientTrouble::UsedOnce).place() + 1;

/// The troubles that are over when the server accepts a connection.
const UNREACHED: [TcpTrouble; 5] = [
    TcpTrouble::Refused,
    TcpTrouble::Unanswered,
    TcpTrouble::OfClient(ClientTrouble::Refused),
    TcpTrouble::OfClient(ClientTrouble::Unanswered),
    TcpTrouble::OfClient(ClientTrouble::NoBroker),
];

impl TcpTrouble {
    /// Its place in [`Server::series`].
    const fn place(self) -> usize {
        match self {
            TcpTrouble::Refused => 0,
            TcpTrouble::Unanswered => 1,
            TcpTrouble::Closes => 2,
            TcpTrouble::Silent => 3,
            TcpTrouble::Tls => 4,
            TcpTrouble::LoginSilent => 5,
            TcpTrouble::LoginCut => 6,
            TcpTrouble::LoginLeft => 7,
            TcpTrouble::ClosesAtOnce => 8,
            TcpTrouble::OfClient(trouble) => 9 + trouble as usize,
        }
    }
}

/// Why a server may be a controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerKind {
    /// It has answered like a controller.
    Controller,
    /// The user has configured its port as a controller port.
    Port,
    /// A controller uses another port on the same host: this one.
    Beside(u16),
    /// A client logs in there, as to Kafka's servers.
    Login,
    /// It has answered requests, or a client of Kafka greets it. It may be a broker.
    Kafka,
    /// Its port is [usual](is_customary) for controllers. There is no other evidence.
    Custom,
}

/// Whether controllers often use this port. Kafka's examples have 9093; people who need more ports take 9094, 19093, 9193 and
/// the like. 9093 itself is left out, because the user can configure it.
pub const fn is_customary(port: u16) -> bool {
    const CONTROLLERS: u16 = 9093;
    port > 9000 && port % 100 >= 90 && !is_brokers(port) && port != CONTROLLERS
}

/// Whether brokers usually use this port, so that nobody expects a controller there.
pub const fn is_brokers(port: u16) -> bool {
    port % 10_000 == 9092
}

/// Whether a port is like those in Kafka's examples: 9092 to 9094, 19092 or 9192. Hardly anybody else uses such ports for TLS.
const fn is_of_examples(port: u16) -> bool {
    matches!(port % 10_000, 9092..=9094) || (port / 1000 == 9 && matches!(port % 100, 92..=94))
}

/// Whether a port may be a typing error for the port of a controller.
fn is_near(port: u16, controllers: u16) -> bool {
    const NEAR: u16 = 10;
    port.abs_diff(controllers) <= NEAR && !is_brokers(port)
}

/// Consecutive events of the same kind and server.
#[derive(Clone, Copy, Debug)]
pub struct TcpSeries {
    /// The kind of problem.
    pub trouble: TcpTrouble,
    /// The server.
    pub server: SocketAddr,
    /// Why the server may be a controller.
    pub standing: ServerKind,
    /// Whether the server had accepted connections before.
    pub was_up: bool,
    /// The first event.
    pub first: Sighting,
    /// The last event.
    pub last: Sighting,
    /// The number of events.
    pub count: u32,
    /// Whether a Kafka request was decoded on one of the connections.
    pub is_kafka: bool,
    /// Whether the server has accepted a connection since the first event.
    pub is_reached: bool,
    /// Whether the first event was reported, and whether the continuation was.
    told: [bool; 2],
}

impl TcpSeries {
    /// The number of events, and the time from the first to the last in nanoseconds.
    pub const fn extent(&self) -> (u32, i64) {
        (self.count, self.last.time_ns - self.first.time_ns)
    }
}

/// The index of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SeriesId(pub u32);

/// The state of a server.
#[derive(Clone, Copy, Debug, Default)]
struct Server {
    /// It has accepted connections.
    is_up: bool,
    /// The last frame in which it has accepted one.
    accepted_frame: u32,
    /// The number of connections that it has accepted since it is known.
    accepted: u32,
    /// It has answered like a controller.
    is_controller: bool,
    /// It has answered without TLS.
    is_plain: bool,
    /// It has answered a request.
    is_kafka: bool,
    /// The current series for each kind of trouble.
    series: [Option<SeriesId>; TROUBLES],
}

/// The maximum number of servers.
const MAX_SERVERS: usize = 10_000;
const MAX_SERIES: usize = 100_000;
/// The maximum number of servers before those of [`ServerKind::Custom`] are ignored, so that a port scan leaves room for controllers.
const MAX_CUSTOM: usize = 1_000;
/// A longer pause between events starts a new series.
const PAUSE_NS: i64 = 60_000_000_000;
const REFUSED_PAUSE_NS: i64 = 5_000_000_000;

/// A capture of several interfaces may have each packet more than once. TCP waits longer before it repeats a SYN.
const COPY_NS: i64 = 100_000_000;

/// The state for all connections of a capture.
#[derive(Debug, Default)]
pub struct Transport {
    /// The known bits of each TCP stream.
    streams: Vec<u8>,
    /// The stream and the time of the last SYN.
    last_syn: Option<(u32, i64)>,
    /// Open streams on which the client has started TLS.
    tls: HashMap<u32, ()>,
    /// The addresses of connections with decoded messages.
    ends: HashMap<ConnectionId, [SocketAddr; 2]>,
    servers: HashMap<SocketAddr, Server>,
    /// For each host, the port that has answered like a controller.
    controllers: HashMap<IpAddr, u16>,
    /// When the first controller responded.
    controllers_since_ns: Option<i64>,
    /// The last two servers that answered like controllers, the newest first, and when. Two are enough to know when any server
    /// other than a given one has last answered.
    answering: [Option<(SocketAddr, i64)>; 2],
    series: Vec<TcpSeries>,
    /// What the records of TLS reveal.
    pub handshakes: Handshakes,
}

impl Transport {
    /// Stores the addresses of a connection with decoded messages.
    pub fn record_addresses(&mut self, connection: ConnectionId, ends: [SocketAddr; 2]) {
        if self.ends.len() < MAX_SERIES {
            self.ends.insert(connection, ends);
        }
    }

    /// The addresses of a connection with decoded messages.
    pub fn ends(&self, connection: ConnectionId) -> Option<[SocketAddr; 2]> {
        self.ends.get(&connection).copied()
    }

    /// A server has sent a response that only controllers send.
    pub fn controller_answers(&mut self, connection: ConnectionId, server: Side, time_ns: i64, is_plain: bool) {
        let Some(address) = self.ends.get(&connection).map(|ends| ends[server as usize]) else { return };
        if self.controllers.len() < MAX_SERVERS {
            self.controllers.entry(address.ip()).or_insert(address.port());
        }
        self.controllers_since_ns.get_or_insert(time_ns);
        if self.answering[0].is_some_and(|(newest, _)| newest != address) {
            self.answering[1] = self.answering[0];
        }
        self.answering[0] = Some((address, time_ns));
        if let Some(known) = self.server_mut(address) {
            (known.is_controller, known.is_plain, known.is_up) = (true, known.is_plain | is_plain, true);
            known.series[TcpTrouble::Silent.place()] = None;
        }
    }

    /// A server has answered a request for the first time on a connection.
    pub fn record_first_answer(&mut self, connection: ConnectionId, server: Side, is_plain: bool) {
        let Some(address) = self.ends.get(&connection).map(|ends| ends[server as usize]) else { return };
        if let Some(known) = self.server_mut(address) {
            (known.is_kafka, known.is_plain, known.is_up) = (true, known.is_plain | is_plain, true);
            let silences = [ClientTrouble::Hangs, ClientTrouble::Lost].map(TcpTrouble::OfClient);
            UNREACHED.iter().chain(&silences).for_each(|trouble| known.series[trouble.place()] = None);
        }
    }

    /// Whether any server has answered in Kafka's protocol.
    pub fn is_any_served(&self) -> bool {
        self.servers.values().any(|server| server.is_kafka || server.is_controller)
    }

    /// Whether a frame may be relevant: it has changed the bits of its connection, or it repeats an unanswered SYN.
    pub fn is_relevant(&self, stream: u32, bits: u8) -> bool {
        bits == seen::SYN || self.streams.get(stream as usize).is_none_or(|known| *known != bits)
    }

    /// Processes a frame in the first pass. Returns the series that the event belongs to, if it is a problem. `explain` returns the
    /// problem of a broker's client, if the messages on the connection show it.
    pub fn see(
        &mut self,
        sight: &TcpFrame,
        explain: impl FnOnce(TcpEvent) -> Option<ClientTrouble>,
    ) -> (Option<TcpEvent>, Option<SeriesId>) {
        let event = self.event(sight);
        let server = sight.server().and_then(|server| self.servers.get(&server));
        let is_controller = server.is_some_and(|server| server.is_controller);
        let is_meant = |trouble: &ClientTrouble| !is_controller || *trouble == ClientTrouble::OnlySmall;
        match event {
            Some(TcpEvent::Accepted) => self.record_accepted(sight),
            Some(TcpEvent::Refused | TcpEvent::Asked { again: true }) => self.record_down(sight),
            _ => {}
        }
        let series = event.and_then(|event| match explain(event).filter(is_meant) {
            Some(trouble) => self.add_of_client(trouble, sight),
            None => self.count(event, sight),
        });
        (event, series)
    }

    /// A series.
    pub fn series(&self, id: SeriesId) -> Option<&TcpSeries> {
        self.series.get(id.0 as usize)
    }

    /// Marks a series as reported: its first event, or its continuation. Returns false if it already was.
    pub fn mark_reported(&mut self, id: SeriesId, goes_on: bool) -> bool {
        let told = self.series.get_mut(id.0 as usize).map(|series| &mut series.told[usize::from(goes_on)]);
        told.is_some_and(|told| !std::mem::replace(told, true))
    }

    /// Whether another server has answered like a controller since the series started, and within `lately_ns` before its last
    /// event.
    pub fn another_answers(&self, series: &TcpSeries, lately_ns: i64) -> bool {
        let since_ns = series.first.time_ns.max(series.last.time_ns - lately_ns);
        self.answering.iter().flatten().any(|(address, ns)| *address != series.server && *ns > since_ns)
    }

    /// Whether a series goes on at the end of the capture. A server that accepts connections again is neither down nor unreachable, and
    /// a broker hangs until it answers on a new connection. A wrong setting stays wrong when its client gives up. Other troubles are over
    /// if they have not come back for some time.
    pub fn lasts(&self, id: SeriesId, now_ns: i64) -> bool {
        use ClientTrouble::{Dropped, Hangs, Lost, NoLogin, TooLarge, TooOld, UsedOnce};
        let Some(series) = self.series(id) else { return false };
        let Some(server) = self.servers.get(&series.server) else { return false };
        let is_recent = now_ns - series.last.time_ns < PAUSE_NS / 2;
        match series.trouble {
            trouble if UNREACHED.contains(&trouble) || matches!(trouble, TcpTrouble::OfClient(Hangs | Lost)) => {
                server.series[trouble.place()] == Some(id)
            }
            TcpTrouble::OfClient(Dropped | TooLarge | TooOld | UsedOnce) => true,
            TcpTrouble::OfClient(NoLogin) | TcpTrouble::Tls => is_recent || server.accepted_frame <= series.last.frame,
            _ => is_recent,
        }
    }

    /// Whether a server has accepted a connection since a frame, or fails to.
    pub fn is_tried_since(&self, server: SocketAddr, frame: u32) -> bool {
        let is_unreached = |server: &Server| UNREACHED.iter().any(|trouble| server.series[trouble.place()].is_some());
        self.servers.get(&server).is_some_and(|server| server.accepted_frame > frame || is_unreached(server))
    }

    /// Whether only small packets reach a server, or come from it.
    pub fn carries_only_small(&self, server: SocketAddr) -> bool {
        self.current(server, TcpTrouble::OfClient(ClientTrouble::OnlySmall)).is_some_and(|series| series.is_reached)
    }

    /// The last series of a server with this trouble, unless it is over.
    fn current(&self, server: SocketAddr, trouble: TcpTrouble) -> Option<&TcpSeries> {
        self.series(self.servers.get(&server)?.series[trouble.place()]?)
    }

    /// Whether all connections that a server has accepted have this trouble.
    pub fn always_fails(&self, series: &TcpSeries) -> bool {
        self.servers.get(&series.server).is_some_and(|server| server.accepted <= series.count)
    }

    /// Whether a server has answered like a controller without TLS.
    pub fn is_plain(&self, server: SocketAddr) -> bool {
        self.servers.get(&server).is_some_and(|known| known.is_plain)
    }

    /// How long a server has failed although there were controllers, or how long there have been none.
    pub fn failing_ns(&self, series: &TcpSeries) -> i64 {
        series.last.time_ns - series.first.time_ns.max(self.controllers_since_ns.unwrap_or(i64::MIN))
    }

    /// The connections between servers on different machines that are also clients of each other, as controllers are.
    pub fn between_peers(&self) -> impl Iterator<Item = ConnectionId> {
        let is_up = |server: SocketAddr| self.servers.get(&server).is_some_and(|known| known.is_up);
        let is_of_peers = move |client: SocketAddr, server: SocketAddr| {
            client.ip() != server.ip() && is_up(server) && is_up(SocketAddr::new(client.ip(), server.port()))
        };
        let peers =
            self.ends.iter().filter(move |(_, [one, other])| is_of_peers(*one, *other) || is_of_peers(*other, *one));
        peers.map(|(connection, _)| *connection)
    }

    /// Whether any server has answered like a controller.
    pub fn has_controllers(&self) -> bool {
        !self.controllers.is_empty()
    }

    /// What has changed with a frame.
    fn event(&mut self, sight: &TcpFrame) -> Option<TcpEvent> {
        let place = sight.stream as usize;
        if self.streams.len() <= place {
            self.streams.resize(place + 1, 0);
        }
        let before = std::mem::replace(&mut self.streams[place], sight.bits);
        let (new, by_client) = (sight.bits & !before, sight.client == Some(sight.sender));
        if sight.is_tls && by_client && new & seen::DATA != 0 {
            self.tls.insert(sight.stream, ());
        }
        let is_open = sight.bits & seen::SYN != 0 && sight.bits & seen::SYN_ACK == 0;
        if sight.bits == seen::SYN {
            let time_ns = sight.sighting.time_ns;
            let last = self.last_syn.replace((sight.stream, time_ns));
            let is_copy = last.is_some_and(|(of, last_ns)| of == sight.stream && time_ns - last_ns < COPY_NS);
            by_client.then_some(TcpEvent::Asked { again: before == seen::SYN && !is_copy })
        } else if new & seen::SYN_ACK != 0 && sight.bits & seen::SYN != 0 {
            Some(TcpEvent::Accepted)
        } else if new & seen::RST != 0 && is_open && sight.bits & seen::DATA == 0 {
            (!by_client).then_some(TcpEvent::Refused)
        } else if new == 0 && by_client && sight.lost[sight.sender as usize] > 0 {
            Some(TcpEvent::Repeats)
        } else {
            (new & (seen::FIN | seen::RST) != 0 && before & (seen::FIN | seen::RST) == 0).then_some(TcpEvent::Closed)
        }
    }

    /// A known server has accepted a connection.
    fn record_accepted(&mut self, sight: &TcpFrame) {
        let Some(server) = sight.server().and_then(|server| self.servers.get_mut(&server)) else { return };
        (server.is_up, server.accepted_frame) = (true, sight.sighting.frame);
        server.accepted = server.accepted.saturating_add(1);
        UNREACHED.iter().for_each(|trouble| server.series[trouble.place()] = None);
        server.series.iter().flatten().for_each(|id| self.series[id.0 as usize].is_reached = true);
    }

    /// A server does not accept a connection. So it has lost its idle ones itself, and nothing in between has dropped them.
    fn record_down(&mut self, sight: &TcpFrame) {
        if let Some(server) = sight.server().and_then(|server| self.servers.get_mut(&server)) {
            server.series[TcpTrouble::OfClient(ClientTrouble::Dropped).place()] = None;
        }
    }

    /// Updates the state of the server, and adds a problem to its series.
    fn count(&mut self, event: TcpEvent, sight: &TcpFrame) -> Option<SeriesId> {
        // Without the start of a connection, nobody knows what the server has said on it.
        let client = sight.client.filter(|_| sight.bits & (seen::SYN | seen::SYN_ACK) != 0)?;
        let address = sight.server()?;
        let is_tls = event == TcpEvent::Closed && self.tls.remove(&sight.stream).is_some();
        let is_tls_to_kafka = is_tls && is_of_examples(address.port());
        let of_login = sight.login.map(|_| ServerKind::Login);
        let is_kafka = sight.asks_versions || self.servers.get(&address).is_some_and(|known| known.is_kafka);
        let of_kafka = is_kafka.then_some(ServerKind::Kafka);
        let standing = self.standing(address, sight.is_controllers_port);
        let certain = standing.filter(|standing| *standing != ServerKind::Custom);
        let standing =
            certain.or(of_login).or(of_kafka).or(standing).or(is_tls_to_kafka.then_some(ServerKind::Custom))?;
        if standing == ServerKind::Custom && self.servers.len() >= MAX_CUSTOM && !self.servers.contains_key(&address) {
            return None;
        }
        let server = self.server_mut(address)?;
        if event == TcpEvent::Accepted && !server.is_up {
            self.record_accepted(sight);
        }
        let trouble = trouble(event, sight, client, is_tls)?;
        // Some clients ask for the versions only on their first connection.
        let no_login = TcpTrouble::OfClient(ClientTrouble::NoLogin);
        let is_recent = |series: &TcpSeries| sight.sighting.time_ns - series.last.time_ns <= PAUSE_NS;
        if trouble == TcpTrouble::Closes && sight.is_kafka && self.current(address, no_login).is_some_and(is_recent) {
            return self.add(no_login, address, ServerKind::Kafka, sight);
        }
        // Other programs may use such a port, so only refused connections count.
        let may_be_meant = match (standing, trouble) {
            // That a broker is restarted or slow is no problem of its clients' configuration.
            (ServerKind::Kafka, trouble) => {
                matches!(trouble, TcpTrouble::Closes | TcpTrouble::ClosesAtOnce | TcpTrouble::Tls)
            }
            (ServerKind::Controller | ServerKind::Port | ServerKind::Login, _) | (_, TcpTrouble::Refused) => true,
            (ServerKind::Beside(known), _) => is_near(address.port(), known),
            (ServerKind::Custom, trouble) => trouble == TcpTrouble::Tls && is_tls_to_kafka,
        };
        may_be_meant.then(|| self.add(trouble, address, standing, sight))?
    }

    /// Adds a problem of a broker's client to its series.
    fn add_of_client(&mut self, trouble: ClientTrouble, sight: &TcpFrame) -> Option<SeriesId> {
        let address = sight.server()?;
        self.server_mut(address)?;
        self.add(TcpTrouble::OfClient(trouble), address, ServerKind::Kafka, sight)
    }

    /// Why a server may be a controller, if it may. Port 9092 and the like are ignored, because brokers use them.
    fn standing(&self, address: SocketAddr, is_controllers_port: bool) -> Option<ServerKind> {
        if self.servers.get(&address).is_some_and(|known| known.is_controller) {
            return Some(ServerKind::Controller);
        }
        // The preference may contain the port of brokers, so that this plugin decodes it.
        if is_controllers_port && !is_brokers(address.port()) {
            return Some(ServerKind::Port);
        }
        let (port, known) = (address.port(), self.controllers.get(&address.ip()).copied());
        match known {
            Some(known) if is_customary(port) || is_near(port, known) => Some(ServerKind::Beside(known)),
            _ => is_customary(port).then_some(ServerKind::Custom),
        }
    }

    fn server_mut(&mut self, address: SocketAddr) -> Option<&mut Server> {
        if self.servers.len() >= MAX_SERVERS && !self.servers.contains_key(&address) {
            return None;
        }
        Some(self.servers.entry(address).or_default())
    }

    /// Adds an event to the current series, or starts a new one.
    fn add(
        &mut self,
        trouble: TcpTrouble,
        server: SocketAddr,
        standing: ServerKind,
        sight: &TcpFrame,
    ) -> Option<SeriesId> {
        let TcpFrame { sighting: last, is_kafka, .. } = *sight;
        let known = self.servers.get_mut(&server)?;
        let place = &mut known.series[trouble.place()];
        let open = place.and_then(|id| self.series.get_mut(id.0 as usize));
        let pause_ns = match trouble {
            TcpTrouble::Refused => REFUSED_PAUSE_NS,
            // Connections are dropped after minutes or hours.
            TcpTrouble::OfClient(ClientTrouble::Dropped) => i64::MAX,
            _ => PAUSE_NS,
        };
        if let Some(open) = open.filter(|open| last.time_ns - open.last.time_ns <= pause_ns) {
            (open.last, open.count, open.standing) = (last, open.count.saturating_add(1), standing);
            open.is_kafka |= is_kafka;
            return *place;
        }
        if self.series.len() >= MAX_SERIES {
            return None;
        }
        *place = Some(SeriesId(self.series.len() as u32));
        let (was_up, told) = (known.is_up, [false; 2]);
        let (first, count, is_reached) = (last, 1, false);
        self.series.push(TcpSeries {
            trouble,
            server,
            standing,
            was_up,
            first,
            last,
            count,
            is_kafka,
            is_reached,
            told,
        });
        *place
    }
}

/// The kind of problem that an event indicates. A side that has sent at most one byte (the FIN counts as one) has not said
/// anything.
fn trouble(event: TcpEvent, sight: &TcpFrame, client: Side, is_tls: bool) -> Option<TcpTrouble> {
    let [said_by_client, said_by_server] =
        [sight.sent[client as usize], sight.sent[1 - client as usize]].map(|sent| sent.map(|bytes| bytes > 1));
    match event {
        TcpEvent::Refused => Some(TcpTrouble::Refused),
        TcpEvent::Asked { again: true } => Some(TcpTrouble::Unanswered),
        TcpEvent::Closed if sight.login.is_some() => Some(match sight.login {
            Some(NextInLogin::Server) if sight.sender == client => TcpTrouble::LoginSilent,
            Some(NextInLogin::Server) => TcpTrouble::LoginCut,
            _ => TcpTrouble::LoginLeft,
        }),
        TcpEvent::Closed if sight.sender != client && sight.is_greeted => Some(TcpTrouble::Closes),
        TcpEvent::Closed if said_by_client == Some(true) && said_by_server == Some(false) => {
            Some(match sight.sender == client {
                true => TcpTrouble::Silent,
                false if is_tls => TcpTrouble::Tls,
                false if sight.asks_versions => TcpTrouble::ClosesAtOnce,
                false => TcpTrouble::Closes,
            })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: Side = Side::B;
    const SERVER: Side = Side::A;

    /// What is seen of connections to one server.
    struct OneServer {
        transport: Transport,
        server: SocketAddr,
        frame: u32,
        login: Option<NextInLogin>,
        /// The time of the next frame, if it is not one second after the last.
        time_ns: Option<i64>,
    }

    impl OneServer {
        fn of(server: &str) -> OneServer {
            let server = server.parse().expect("an address");
            OneServer { transport: Transport::default(), server, frame: 0, login: None, time_ns: None }
        }

        fn see(&mut self, stream: u32, bits: u8, sender: Side, said: [u32; 2]) -> (Option<TcpEvent>, Option<SeriesId>) {
            self.frame += 1;
            let client: SocketAddr = "10.0.0.9:40000".parse().expect("an address");
            let time_ns = self.time_ns.unwrap_or(i64::from(self.frame) * 1_000_000_000);
            self.transport.see(
                &TcpFrame {
                    stream,
                    bits,
                    sighting: Sighting { frame: self.frame, time_ns },
                    sender,
                    client: Some(CLIENT),
                    ends: [self.server, client],
                    is_controllers_port: [9092, 9093].contains(&self.server.port()),
                    is_tls: false,
                    is_kafka: false,
                    is_greeted: false,
                    asks_versions: false,
                    login: self.login,
                    sent: said.map(Some),
                    unacknowledged: [None; 2],
                    lost: [0; 2],
                },
                |_| None,
            )
        }
    }

    #[test]
    fn refusals_of_one_server_are_a_series_until_it_accepts() {
        let mut watch = OneServer::of("10.0.0.1:9093");
        let refused = |watch: &mut OneServer, stream| {
            assert_eq!(watch.see(stream, seen::SYN, CLIENT, [0; 2]), (Some(TcpEvent::Asked { again: false }), None));
            watch.see(stream, seen::SYN | seen::RST, SERVER, [0; 2])
        };
        assert_eq!([0, 1].map(|stream| refused(&mut watch, stream).1), [Some(SeriesId(0)); 2]);
        watch.see(2, seen::SYN, CLIENT, [0; 2]);
        assert_eq!(watch.see(2, seen::SYN | seen::SYN_ACK, SERVER, [0; 2]), (Some(TcpEvent::Accepted), None));
        assert_eq!(refused(&mut watch, 3), (Some(TcpEvent::Refused), Some(SeriesId(1))));
        let series = [0, 1].map(|id| *watch.transport.series(SeriesId(id)).expect("it is there"));
        assert_eq!(series.map(|series| (series.count, series.was_up)), [(2, false), (1, true)]);
    }

    #[test]
    fn only_repeated_attempts_are_unanswered() {
        let mut watch = OneServer::of("10.0.0.1:9093");
        let asked: Vec<_> = (0..3).map(|_| watch.see(7, seen::SYN, CLIENT, [0; 2]).1).collect();
        assert_eq!(asked, [None, Some(SeriesId(0)), Some(SeriesId(0))]);
        let (again, accepted) = (seen::SYN, seen::SYN | seen::SYN_ACK);
        assert_eq!([again, accepted].map(|bits| watch.transport.is_relevant(7, bits)), [true; 2]);
        watch.see(7, accepted, SERVER, [0; 2]);
        assert_eq!([again, accepted].map(|bits| watch.transport.is_relevant(7, bits)), [true, false]);
    }

    #[test]
    fn a_packet_that_was_captured_twice_is_no_second_attempt() {
        let mut watch = OneServer::of("10.0.0.1:9093");
        let asked =
            [(1, 0), (1, 4_000), (2, 500_000_000), (2, 500_004_000), (2, 1_500_000_000)].map(|(stream, at_ns)| {
                watch.time_ns = Some(at_ns);
                watch.see(stream, seen::SYN, CLIENT, [0; 2]).0
            });
        assert_eq!(
            asked.map(|event| event == Some(TcpEvent::Asked { again: true })),
            [false, false, false, false, true]
        );
    }

    #[test]
    fn the_side_that_closes_an_unanswered_connection_matters() {
        let open = seen::SYN | seen::SYN_ACK | seen::DATA;
        let closed = |sender, said| {
            let mut watch = OneServer::of("10.0.0.1:9093");
            watch.see(0, open, CLIENT, said);
            let (event, series) = watch.see(0, open | seen::FIN, sender, said);
            assert_eq!(event, Some(TcpEvent::Closed));
            assert_eq!(watch.see(0, open | seen::FIN | seen::RST, SERVER, said), (None, None), "it is closed");
            series.and_then(|id| watch.transport.series(id)).map(|series| series.trouble)
        };
        assert_eq!(closed(SERVER, [1, 50]), Some(TcpTrouble::Closes));
        assert_eq!(closed(CLIENT, [0, 50]), Some(TcpTrouble::Silent));
        assert_eq!(closed(SERVER, [30, 50]), None);
        assert_eq!(closed(SERVER, [1, 0]), None);
    }

    #[test]
    fn unfinished_logins_name_the_side_that_stopped() {
        let open = seen::SYN | seen::SYN_ACK | seen::DATA;
        let closed = |login, sender| {
            // No port of controllers: that somebody logs in is enough.
            let mut watch = OneServer::of("10.0.0.1:7777");
            watch.login = Some(login);
            watch.see(0, open, CLIENT, [30, 50]);
            let (_, series) = watch.see(0, open | seen::FIN, sender, [30, 50]);
            series.and_then(|id| watch.transport.series(id)).map(|series| series.trouble)
        };
        assert_eq!(closed(NextInLogin::Server, CLIENT), Some(TcpTrouble::LoginSilent));
        assert_eq!(closed(NextInLogin::Server, SERVER), Some(TcpTrouble::LoginCut));
        assert_eq!([CLIENT, SERVER].map(|side| closed(NextInLogin::Client, side)), [Some(TcpTrouble::LoginLeft); 2]);
    }

    #[test]
    fn other_servers_have_no_findings() {
        let mut watch = OneServer::of("10.0.0.1:8099");
        let refused = |watch: &mut OneServer| watch.see(0, seen::SYN | seen::RST, SERVER, [0; 2]).1;
        assert_eq!(refused(&mut watch), None);
        let controller: SocketAddr = "10.0.0.1:8093".parse().expect("an address");
        watch.transport.record_addresses(ConnectionId(0), [controller, watch.server]);
        watch.transport.controller_answers(ConnectionId(0), SERVER, 0, true);
        let mut beside = |port| {
            watch.server.set_port(port);
            watch.frame += 1;
            let stream = u32::from(port);
            watch.see(stream, seen::SYN | seen::RST, SERVER, [0; 2]).1.is_some()
        };
        assert_eq!([8099, 9092, 8080, 8093].map(&mut beside), [true, false, false, true]);
    }
}
