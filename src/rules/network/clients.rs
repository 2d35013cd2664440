//! Rules for clients whose requests are not answered, because the connection ends or the broker hangs. What was said on a connection
//! before shows the cause.

use super::controllers::{ConnectionFinding, FailedAttempts};
use crate::bytes::pdu::ConnectionId;
use crate::bytes::rule::Group::Sequence;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::{Error, Note, Warn};
use crate::bytes::text::beginning;
use crate::findings::wording::{Named, Wordings};
use crate::net::offsets::Offsets;
use crate::net::pairing::{Conversations, Waiting};
use crate::net::recognize::Side;
use crate::net::tcp::{
    ClientTrouble, SeriesId, TcpEvent, TcpFrame, TcpSeries, TcpTrouble, Transport, is_brokers, seen,
};
use crate::rules::client::advertised;
use crate::schema;
use crate::schema::messages::{
    FETCH_REQUEST, JOIN_GROUP_REQUEST, LIST_OFFSETS_REQUEST, OFFSET_COMMIT_REQUEST, OFFSET_FETCH_REQUEST,
    PRODUCE_REQUEST, SYNC_GROUP_REQUEST,
};
use crate::state::State;
use crate::state::client::MAX_NAME;
use crate::state::session::Session;

/// All rules about connections of clients.
pub static RULES: [&Rule; 13] = [
    &CLIENT_TOO_OLD,
    &LOGIN_MISSING,
    &SASL_REQUIRED,
    &IDLE_CONNECTION_DROPPED,
    &IDLE_CONNECTIONS_DROPPED,
    &REQUEST_LOST,
    &BROKER_HANGS,
    &ONLY_SMALL_PACKETS,
    &CONNECTION_PER_MESSAGE,
    &REQUEST_TOO_LARGE,
    &NO_BROKER_FOUND,
    &advertised::UNREACHABLE,
    &advertised::BROKER_DOWN,
];

static CLIENT_TOO_OLD: Rule =
    Rule::new("client_too_old", Error, Sequence, "Client uses a version that Kafka 4 has dropped");
static LOGIN_MISSING: Rule =
    Rule::new("login_missing", Note, Sequence, "Server closed the connection at the first request after ApiVersions");
static SASL_REQUIRED: Rule = Rule::new("sasl_required", Error, Sequence, "Listener likely requires SASL");
static IDLE_CONNECTION_DROPPED: Rule =
    Rule::new("idle_connection_dropped", Note, Sequence, "Idle connection was dropped between client and broker");
static IDLE_CONNECTIONS_DROPPED: Rule =
    Rule::new("idle_connections_dropped", Warn, Sequence, "Idle connections are dropped between client and broker");
static REQUEST_LOST: Rule =
    Rule::new("request_lost", Warn, Sequence, "Request on an idle connection does not reach the broker");
static BROKER_HANGS: Rule = Rule::new("broker_hangs", Warn, Sequence, "Broker receives requests but does not answer");

static ONLY_SMALL_PACKETS: Rule =
    Rule::new("only_small_packets", Warn, Sequence, "Large packets get lost, but small ones arrive");

static CONNECTION_PER_MESSAGE: Rule =
    Rule::new("connection_per_message", Warn, Sequence, "Producer opens a new connection for each message");
static REQUEST_TOO_LARGE: Rule =
    Rule::new("request_too_large", Error, Sequence, "Broker closes connections at large requests");
static NO_BROKER_FOUND: Rule =
    Rule::new("no_broker_found", Note, Sequence, "Client likely does not find its first broker");

/// Something that happens to a connection, and what was known before.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionCase<'a> {
    /// What TCP knows.
    pub sight: &'a TcpFrame,
    /// The connection, if messages were decoded on it.
    pub connection: Option<ConnectionId>,
    /// All connections and messages.
    pub conversations: &'a Conversations,
    /// How long Fetch requests may wait.
    pub offsets: &'a Offsets,
    /// What was learned from them.
    pub state: &'a State,
}

/// After this time without any message, a connection was idle. Load balancers and firewalls wait longer.
const IDLE_NS: i64 = 2_000_000_000;
/// Clients give up after `request.timeout.ms` (30 s). Brokers answer much earlier, unless a request asks them to wait.
const HANGS_NS: i64 = 10_000_000_000;
/// The size of a large segment. Every network should carry 1280 bytes (RFC 8200), with the headers of IP and TCP.
const LARGE: u32 = 1200;
/// If the rest of a response does not come within this time, it is lost.
const CUT_NS: i64 = 1_000_000_000;
/// The number of failed connections that are no accident.
const SEVERAL: u32 = 3;
/// The number of connections for a single message that show a habit, and the longest mean time between them. Tools and scripts open a few.
const USED_ONCE: u32 = 10;
const HABIT_NS: i64 = 5_000_000_000;

/// Requests that a broker answers when other members of the group have sent theirs.
const MAY_WAIT: [i16; 2] = [JOIN_GROUP_REQUEST.key, SYNC_GROUP_REQUEST.key];

/// The oldest versions that Kafka 4 accepts (KIP-896), of the APIs that every client uses. ApiVersions responses contain Produce v0,
/// because some clients need to see it there.
const OLDEST: [(i16, i16); 5] = [
    (PRODUCE_REQUEST.key, 3),
    (FETCH_REQUEST.key, 4),
    (LIST_OFFSETS_REQUEST.key, 1),
    (OFFSET_COMMIT_REQUEST.key, 2),
    (OFFSET_FETCH_REQUEST.key, 1),
];

fn oldest(key: i16) -> Option<i16> {
    OLDEST.iter().find(|(of, _)| *of == key).map(|(_, version)| *version)
}

/// The problem of a client that an event shows, if it is one.
pub fn trouble(event: TcpEvent, case: &ConnectionCase) -> Option<ClientTrouble> {
    match event {
        TcpEvent::Refused => unreached(ClientTrouble::Refused, case),
        TcpEvent::Asked { again: true } => unreached(ClientTrouble::Unanswered, case),
        TcpEvent::Closed => loses_large(case).or_else(|| ending(case)).or_else(|| used_once(case)),
        TcpEvent::Accepted => lost_request(case).map(|_| ClientTrouble::Dropped),
        TcpEvent::Repeats => {
            let waiting =
                case.conversations.waiting(lost_request(case).filter(|lost| Some(*lost) == case.connection)?)?;
            (case.sight.sighting.time_ns - waiting.asked_ns >= HANGS_NS).then_some(ClientTrouble::Lost)
        }
        TcpEvent::Asked { .. } => None,
    }
}

/// Records what an event says about the way to a server.
pub fn learn(
    event: TcpEvent,
    sight: &TcpFrame,
    connection: Option<ConnectionId>,
    conversations: &Conversations,
    state: &mut State,
) {
    let Some(path @ (_, server)) = sight.path() else { return };
    match event {
        // A large request may get lost because of its size.
        TcpEvent::Repeats if sight.lost[sight.sender as usize] < LARGE => {
            let waiting = connection.and_then(|connection| conversations.waiting(connection));
            let waiting = waiting.filter(|waiting| waiting.silence_ns >= IDLE_NS && !state.is_of_node(waiting.request));
            let waiting = waiting.filter(|waiting| sight.sighting.time_ns - waiting.asked_ns >= CUT_NS);
            state.clients.set_lost(path, connection.zip(waiting.map(|waiting| waiting.request)));
        }
        TcpEvent::Refused | TcpEvent::Asked { again: true } => {
            state.clients.set_lost(path, None);
            state.advertised.is_refused |= state.advertised.find(server, state).is_some();
        }
        TcpEvent::Accepted => state.clients.set_lost(path, None),
        _ => {}
    }
}

/// What it means that a server does not accept a connection: `trouble`, if a broker advertises its address.
fn unreached(trouble: ClientTrouble, case: &ConnectionCase) -> Option<ClientTrouble> {
    const FIRST_EPHEMERAL_PORT: u16 = 32768;
    let port = case.sight.server()?.port();
    let is_bootstrap = case.state.advertised.is_empty()
        && !case.conversations.is_any_at_work()
        && is_brokers(port)
        && port < FIRST_EPHEMERAL_PORT;
    if is_bootstrap { Some(ClientTrouble::NoBroker) } else { advertised::broker(case).map(|_| trouble) }
}

/// The idle connection on which a request still has not reached the server. If a new one works, something in between has forgotten it.
fn lost_request(case: &ConnectionCase) -> Option<ConnectionId> {
    let (connection, request) = case.state.clients.lost(case.sight.path()?)?;
    (case.conversations.waiting(connection)?.request == request).then_some(connection)
}

/// Whether large segments get lost. Small ones do not: there are requests and responses.
///
/// The side that sends a large segment repeats it, but it is never acknowledged. The other side only gets the beginning of a large
/// response, because Kafka sends its header in a segment of its own.
fn loses_large(case: &ConnectionCase) -> Option<ClientTrouble> {
    let (sight, connection, conversations) = (case.sight, case.connection?, case.conversations);
    let client = sight.client.filter(|_| conversations.is_answered(connection))?;
    let is_repeated = sight.lost.iter().any(|size| *size >= LARGE);
    let is_cut = || {
        let (size, received) =
            conversations.unfinished(connection, client.other(), sight.sent[client.other() as usize]?)?;
        let waits_ns = sight.sighting.time_ns - conversations.waiting(connection)?.asked_ns;
        Some(sight.sender == client && waits_ns >= CUT_NS && received < LARGE && size - received >= LARGE)
    };
    (is_repeated || is_cut() == Some(true)).then_some(ClientTrouble::OnlySmall)
}

/// Why a connection ends before a request was answered.
fn ending(case: &ConnectionCase) -> Option<ClientTrouble> {
    let (sight, connection, client) = (case.sight, case.connection?, case.sight.client?);
    let has_worked = case.conversations.has_worked(connection);
    let too_large =
        || large_request(case).filter(|_| sight.sender != client && !has_worked).map(|_| ClientTrouble::TooLarge);
    let Some(waiting) = case.conversations.waiting(connection) else { return too_large() };
    // Old clients do not ask for the versions, so nothing is known of their connections.
    let session = case.state.session(connection);
    if case.state.is_of_node(waiting.request) || sight.login.is_some() {
        return None;
    }
    let is_reset = sight.bits & (seen::RST | seen::FIN) == seen::RST;
    let is_greeted =
        case.conversations.is_greeted(connection) && session.is_some_and(|session| session.mechanism.is_none());
    match sight.sender == client {
        true if session.is_none() && !case.conversations.is_answered(connection) => None,
        true => given_up(case, &waiting, sight.unacknowledged[client as usize]?),
        false if is_reset && waiting.silence_ns >= IDLE_NS => Some(ClientTrouble::Dropped),
        false if has_worked => None,
        false if is_too_old(&waiting, session) => Some(ClientTrouble::TooOld),
        false => too_large().or(is_greeted.then_some(ClientTrouble::NoLogin)),
    }
}

/// The size of the request that waits, or that the client is still sending, if it is large. A broker only reads the size prefix of one
/// that is too large.
fn large_request(case: &ConnectionCase) -> Option<u32> {
    const HUGE: u32 = 100_000;
    let (conversations, connection, client) = (case.conversations, case.connection?, case.sight.client?);
    match conversations.waiting(connection) {
        Some(waiting) => conversations.batches.largest(connection, waiting.request),
        None => {
            let (size, _) = conversations.unfinished(connection, client, case.sight.sent[client as usize]?)?;
            (size >= HUGE && conversations.is_answered(connection)).then_some(size)
        }
    }
}

/// Whether a producer closes a connection that it has opened for a single request.
fn used_once(case: &ConnectionCase) -> Option<ClientTrouble> {
    let (sight, work) = (case.sight, case.conversations.work(case.connection?)?);
    let is_short = sight.bits & seen::SYN != 0 && sight.sighting.time_ns - work.asked_ns < IDLE_NS;
    let is_single = (work.requests, work.api.0) == (1, PRODUCE_REQUEST.key);
    (is_single && is_short && sight.client == Some(sight.sender)).then_some(ClientTrouble::UsedOnce)
}

/// Why a client has given up. `unacknowledged` is the number of bytes that the server has not received; the FIN counts as one.
fn given_up(case: &ConnectionCase, waiting: &Waiting, unacknowledged: u32) -> Option<ClientTrouble> {
    let patience_ns = HANGS_NS + case.offsets.wait_ns(case.connection?, waiting.api.0);
    if case.sight.sighting.time_ns - waiting.asked_ns < patience_ns || MAY_WAIT.contains(&waiting.api.0) {
        return None;
    }
    match unacknowledged {
        0 | 1 => Some(ClientTrouble::Hangs),
        _ => (waiting.silence_ns >= IDLE_NS).then_some(ClientTrouble::Dropped),
    }
}

/// Whether the server has dropped the version of a request, as far as is known.
fn is_too_old(waiting: &Waiting, session: Option<&Session>) -> bool {
    let (key, version) = waiting.api;
    oldest(key).is_some_and(|oldest| version < oldest)
        && session.and_then(|session| session.offer).is_none_or(|offer| offer.is_kafka_4)
}

/// Checks a series that has grown. Each finding is reported once.
pub fn look(
    transport: &mut Transport,
    id: SeriesId,
    case: &ConnectionCase,
    wordings: &mut Wordings,
    findings: &mut Vec<ConnectionFinding>,
) {
    let Some(series) = transport.series(id).copied() else { return };
    let TcpTrouble::OfClient(trouble) = series.trouble else { return };
    let Some((rule, goes_on)) = rule(trouble, &series, transport, case) else { return };
    if transport.mark_reported(id, goes_on) {
        let (cause, remedy) = cause_and_remedy(rule, trouble, &series, case);
        let (frame, wording) = (series.last.frame, wordings.number(&cause, &remedy));
        let client = case.connection.zip(case.sight.client);
        findings.push(ConnectionFinding { frame, about: FailedAttempts::Connections(id), rule, wording, client });
    }
}

/// Whether a request that was reported as lost has arrived after all.
pub fn has_arrived(finding: &ConnectionFinding, conversations: &Conversations) -> bool {
    let waiting = || conversations.sighting(conversations.waiting(finding.client?.0)?.request);
    *finding.rule == REQUEST_LOST && waiting().is_none_or(|asked| asked.frame > finding.frame)
}

/// The rule that applies to a series, and whether it is the one for a problem that goes on.
fn rule(
    trouble: ClientTrouble,
    series: &TcpSeries,
    transport: &Transport,
    case: &ConnectionCase,
) -> Option<(&'static Rule, bool)> {
    let is_new_connection = case.sight.bits & seen::DATA == 0;
    match trouble {
        ClientTrouble::TooOld => Some((&CLIENT_TOO_OLD, true)),
        ClientTrouble::Hangs => Some((&BROKER_HANGS, true)),
        ClientTrouble::NoLogin if series.count >= SEVERAL => Some((&SASL_REQUIRED, true)),
        ClientTrouble::NoLogin => Some((&LOGIN_MISSING, false)),
        ClientTrouble::Dropped if series.count > 1 || is_new_connection => Some((&IDLE_CONNECTIONS_DROPPED, true)),
        ClientTrouble::Dropped => Some((&IDLE_CONNECTION_DROPPED, false)),
        // What becomes of a new connection says more.
        ClientTrouble::Lost => {
            let asked = case.conversations.sighting(case.conversations.waiting(case.connection?)?.request)?;
            (!transport.is_tried_since(series.server, asked.frame)).then_some((&REQUEST_LOST, true))
        }
        // If nothing gets through any more, no new connection is accepted.
        ClientTrouble::OnlySmall => (series.count > 1 && series.is_reached).then_some((&ONLY_SMALL_PACKETS, true)),
        // A broker that stops closes many connections, too, but accepts no new ones.
        ClientTrouble::TooLarge => (series.count >= SEVERAL && series.is_reached).then_some((&REQUEST_TOO_LARGE, true)),
        ClientTrouble::NoBroker => (series.count >= SEVERAL).then_some((&NO_BROKER_FOUND, true)),
        ClientTrouble::UsedOnce => {
            let (count, lasts_ns) = series.extent();
            (count >= USED_ONCE && lasts_ns / i64::from(count) <= HABIT_NS).then_some((&CONNECTION_PER_MESSAGE, true))
        }
        ClientTrouble::Refused | ClientTrouble::Unanswered => advertised::rule(series, case).map(|rule| (rule, true)),
    }
}

/// The cause, and what to do.
fn cause_and_remedy(
    rule: &'static Rule,
    trouble: ClientTrouble,
    series: &TcpSeries,
    case: &ConnectionCase,
) -> (String, String) {
    const KEEP: &str =
        "Likely a load balancer, NAT or firewall: set connections.max.idle.ms of the clients below its limit";
    let (server, host) = (series.server, case.sight.ends[case.sight.client.unwrap_or(Side::A) as usize].ip());
    let waiting = case.connection.and_then(|connection| case.conversations.waiting(connection));
    let (key, version) = waiting.map_or((-1, -1), |waiting| waiting.api);
    let api = schema::api(key).map_or("its", |api| api.name);
    let (cause, remedy) = match trouble {
        ClientTrouble::TooOld => {
            let oldest = oldest(key).unwrap_or_default();
            let remedy = format!("Upgrade its Kafka library: Kafka 4 accepts {api} v{oldest} and higher");
            return (format!("{} is too old for {server}: it sends {api} v{version}", client(case, waiting)), remedy);
        }
        ClientTrouble::Hangs => (
            format!("{server} receives {api} requests but does not answer them"),
            "The broker likely hangs: check its load, its disks and its log",
        ),
        ClientTrouble::NoLogin if *rule == SASL_REQUIRED => (
            format!("{server} likely requires SASL, but its clients do not log in"),
            "Set security.protocol=SASL_PLAINTEXT (with TLS: SASL_SSL), sasl.mechanism, and a user for the clients",
        ),
        ClientTrouble::NoLogin => (
            format!("{server} closed the connection at the first request after ApiVersions"),
            "Does the listener require SASL?",
        ),
        ClientTrouble::Dropped if *rule == IDLE_CONNECTIONS_DROPPED => {
            (format!("Idle connections to {server} are dropped by something in between"), KEEP)
        }
        ClientTrouble::Dropped => (format!("An idle connection to {server} was dropped by something in between"), KEEP),
        ClientTrouble::Lost => (format!("An idle connection to {server} was dropped, or the broker is cut off"), KEEP),
        ClientTrouble::OnlySmall => (
            format!("Large packets between {host} and {server} get lost, but small ones arrive"),
            "Check the MTU of all links in between (VPN, tunnel, overlay network), and let ICMP through firewalls",
        ),
        ClientTrouble::TooLarge => (
            format!(
                "{server} closes connections at requests with {} bytes: they are likely too large",
                large_request(case).unwrap_or_default()
            ),
            "Send smaller ones (max.request.size), or raise socket.request.max.bytes of the broker",
        ),
        ClientTrouble::NoBroker => (
            format!("{server} does not accept connections: is the broker down, or bootstrap.servers wrong?"),
            "Else check its listeners, and firewalls in between",
        ),
        ClientTrouble::UsedOnce => (
            format!("Producers open a new connection to {server} for each message, for example on {host}"),
            "Create one producer when the application starts, and reuse it",
        ),
        ClientTrouble::Refused | ClientTrouble::Unanswered => {
            return advertised::cause_and_remedy(rule, trouble, case);
        }
    };
    (cause, remedy.to_owned())
}

/// The client whose request waits.
fn client(case: &ConnectionCase, waiting: Option<Waiting>) -> String {
    let name = case.connection.zip(waiting).and_then(|(connection, waiting)| {
        let name = case.conversations.clients.name(connection, waiting.request)?;
        Some(case.state.text(beginning(name, MAX_NAME)))
    });
    name.map_or_else(|| "A client".to_owned(), |name| format!("Client {}", Named(name, case.state)))
}
