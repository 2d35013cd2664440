//! Connections, PDUs, and which response belongs to which request.
//!
//! On each connection, Kafka identifies a response only by its correlation id. A server answers in order. If several requests
//! with the same id wait, the response belongs to the first of them that was not skipped.
//!
//! The first pass records each PDU once. Later passes use its [`PduId`].

use std::collections::VecDeque;
use std::collections::hash_map::Entry;

use foldhash::{HashMap, HashSet};

use super::batches::LargestBatches;
use super::clients::ClientIds;
use super::framing::{Flow, Segment};
use super::recognize::Side;
use crate::bytes::cursor::Follower;
pub use crate::bytes::pdu::{ConnectionId, PduId, Sighting};
use crate::schema::Direction;

/// The kind of data in a PDU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PduKind {
    /// A request or a response.
    Message,
    /// A token after SaslHandshake v0: a size prefix and the token of the SASL mechanism, without a Kafka header.
    SaslToken,
    /// Bytes after framing was lost, which cannot be assigned to a message.
    Stray,
}

/// What the header of a PDU contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heading {
    /// Which way it goes.
    pub direction: Direction,
    /// The correlation id; `None` if the PDU ends before it.
    pub correlation_id: Option<i32>,
    /// API key and version. For a response, they come from its request.
    pub api: Option<(i16, i16)>,
    /// What kind of bytes they are.
    pub nature: PduKind,
    /// The first bytes of the correlation id, if a response ends within it.
    pub id_beginning: IdBeginning,
}

/// The first bytes of an incomplete correlation id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IdBeginning {
    bytes: [u8; 3],
    count: u8,
}

impl IdBeginning {
    /// Takes the bytes of an incomplete correlation id. The result is empty if the id is complete.
    pub fn of(bytes: &[u8]) -> IdBeginning {
        let mut beginning = IdBeginning::default();
        if let Some(there) = beginning.bytes.get_mut(..bytes.len()) {
            there.copy_from_slice(bytes);
            beginning.count = bytes.len() as u8;
        }
        beginning
    }

    /// Whether this correlation id starts with these bytes.
    fn begins(self, correlation_id: i32) -> bool {
        self.count > 0 && correlation_id.to_be_bytes().starts_with(&self.bytes[..usize::from(self.count)])
    }
}

/// The broker that a request names. Only a limited number of brokers is distinguished, so that the statistics stay small.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamedBroker {
    /// The broker with this id.
    Id(i32),
    /// A broker beyond the limit.
    Other,
}

/// A request without a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Waiting {
    /// The request.
    pub request: PduId,
    /// API key and version.
    pub api: (i16, i16),
    /// When it was sent.
    pub asked_ns: i64,
    /// How long the connection was silent before it; 0 if nothing was answered before.
    pub silence_ns: i64,
}

/// What a client does on a connection, apart from finding the brokers.
#[derive(Clone, Copy, Debug)]
pub struct Work {
    /// The number of requests, up to 255.
    pub requests: u8,
    /// API key and version of the last one.
    pub api: (i16, i16),
    /// When that was sent.
    pub asked_ns: i64,
}

/// The maximum number of brokers that are distinguished.
const MAX_NAMED: usize = 1000;
/// The number of waiting requests among which the first one is searched. Clients send up to five at a time.
const MOST_PIPELINED: u32 = 16;

/// The record of a PDU.
#[derive(Clone, Copy, Debug)]
struct PduRecord {
    time_ns: i64,
    frame: u32,
    /// The request or response that belongs to it, or `NOBODY`.
    partner: u32,
    key: i16,
    version: i16,
    /// The index in `Conversations::named` of the broker that a request names, or `NO_BROKER`.
    broker: u16,
    direction: Direction,
    nature: PduKind,
}

const API_VERSIONS: i16 = 18;
/// The APIs that a client uses before its work begins, as bits: Metadata, FindCoordinator, SaslHandshake, ApiVersions, InitProducerId,
/// SaslAuthenticate, DescribeCluster, and those for telemetry.
const SEARCHES: u128 = 1 << 3 | 1 << 10 | 1 << 17 | 1 << 18 | 1 << 22 | 1 << 36 | 1 << 60 | 1 << 71 | 1 << 72;
const NOBODY: u32 = u32::MAX;
const NO_BROKER: u16 = u16::MAX;
const _: () = assert!(size_of::<PduRecord>() <= 24);

/// The state of a connection.
#[derive(Clone, Copy, Debug, Default)]
struct Connection {
    /// The side that has sent a request.
    client: Option<Side>,
    /// The side that must be the client, according to the TCP handshake or the ports.
    expected: Option<Side>,
    /// The framing of each direction, by sender.
    flows: [Flow; 2],
    /// Whether the sides exchange raw SASL tokens.
    sasl_tokens: bool,
    /// Whether its messages were decrypted from TLS.
    inside_tls: bool,
    /// The frame from which on the connection belongs to another protocol.
    released: Option<u32>,
    /// The number of requests that wait for their response.
    unanswered: u32,
    /// The correlation id of the last request.
    newest: Option<i32>,
    /// Whether any data from the server was captured.
    server_heard: bool,
    /// The side that closed the connection first, if known.
    closed_by: Option<Side>,
    /// The last request that was answered.
    answered: Option<PduId>,
    /// The correlation id of the last response.
    answered_id: Option<i32>,
    /// Whether the server has answered anything other than ApiVersions.
    is_served: bool,
    /// The number of requests that are not in [`SEARCHES`], and the last one.
    work: (u8, Option<PduId>),
    /// Whether the server is in `servers`.
    is_server_known: bool,
    /// Whether TCP has seen any segment from each side.
    seen: [bool; 2],
}

/// The conversations of one capture file.
#[derive(Debug, Default)]
pub struct Conversations {
    connections: Vec<Connection>,
    records: Vec<PduRecord>,
    /// The first PDU of each frame.
    firsts: Vec<PduId>,
    /// Where the last search in `firsts` ended.
    read: Follower,
    /// The ids of the first brokers that requests name, and the index of each.
    named: Vec<i32>,
    named_places: HashMap<i32, u16>,
    /// Address and port of servers that have answered a request.
    servers: HashSet<(u64, u16)>,
    /// The client ids of requests.
    pub clients: ClientIds,
    /// The sizes of recent Produce requests.
    pub batches: LargestBatches,
    /// Whether any client has sent a request that is not in [`SEARCHES`].
    is_any_at_work: bool,
    /// The requests inside Envelope requests.
    forwarded: HashMap<PduId, Forwarded>,
    /// The next request to be answered, by correlation id.
    unanswered: HashMap<(ConnectionId, i32), PduId>,
    /// Later requests with the same correlation id.
    twice: HashMap<(ConnectionId, i32), VecDeque<PduId>>,
}

/// A request that a broker forwards to the controller, in an Envelope.
#[derive(Clone, Debug)]
pub struct Forwarded {
    /// Its API key and version.
    pub api: (i16, i16),
    /// The client id of its sender.
    pub client_id: Option<Box<[u8]>>,
    /// The user of its sender.
    pub user: Option<Box<[u8]>>,
}

impl Conversations {
    /// An empty state.
    pub fn new() -> Conversations {
        Conversations::default()
    }

    /// Adds a connection.
    pub fn connect(&mut self) -> ConnectionId {
        self.connections.push(Connection::default());
        ConnectionId(self.connections.len() as u32 - 1)
    }

    /// The side that is known to be the client.
    pub fn client(&self, connection: ConnectionId) -> Option<Side> {
        self.connections.get(connection.0 as usize)?.client
    }

    /// Records which side is the client.
    pub fn learn_client(&mut self, connection: ConnectionId, client: Side) {
        if let Some(known) = self.connections.get_mut(connection.0 as usize) {
            known.client = Some(client);
        }
    }

    /// The side that must be the client, according to the TCP handshake or the ports.
    pub fn expected_client(&self, connection: ConnectionId) -> Option<Side> {
        self.connections.get(connection.0 as usize)?.expected
    }

    /// Remembers which side must be the client, according to the TCP handshake or the ports.
    pub fn expect_client(&mut self, connection: ConnectionId, client: Side) {
        if let Some(known) = self.connections.get_mut(connection.0 as usize) {
            known.expected = Some(client);
        }
    }

    /// A server has answered a request. Its address and port are only used to recognize it. Returns whether this is its first response
    /// on the connection.
    pub fn learn_server(&mut self, connection: ConnectionId, server: (u64, u16)) -> bool {
        let Some(known) = self.connections.get_mut(connection.0 as usize) else { return false };
        let is_first = !std::mem::replace(&mut known.is_server_known, true);
        if is_first {
            self.servers.insert(server);
        }
        is_first
    }

    /// Whether a server has answered a request on any connection.
    pub fn is_server(&self, server: (u64, u16)) -> bool {
        self.servers.contains(&server)
    }

    /// TCP has seen a segment from this side, possibly without data.
    pub fn see(&mut self, connection: ConnectionId, side: Side) {
        if let Some(known) = self.connections.get_mut(connection.0 as usize) {
            known.seen[side as usize] = true;
        }
    }

    /// Whether TCP has only seen segments from the client.
    pub fn is_one_sided(&self, connection: ConnectionId) -> bool {
        let known = self.connections.get(connection.0 as usize);
        known.is_some_and(|known| known.seen[0] != known.seen[1] && !known.server_heard)
    }

    /// A side has closed the connection (FIN or RST). Only the first call counts.
    pub fn close(&mut self, connection: ConnectionId, by: Side) {
        if let Some(known) = self.connections.get_mut(connection.0 as usize) {
            known.closed_by.get_or_insert(by);
        }
    }

    /// Which side closed the connection first: that of the requests or that of the responses. `None` if it is open, or if the
    /// client is unknown.
    pub fn closed_by(&self, connection: ConnectionId) -> Option<Direction> {
        let known = self.connections.get(connection.0 as usize)?;
        let is_client = known.closed_by? == known.client?;
        Some(if is_client { Direction::Request } else { Direction::Response })
    }

    /// Whether a side has closed the connection.
    pub fn is_closed(&self, connection: ConnectionId) -> bool {
        self.connections.get(connection.0 as usize).is_some_and(|known| known.closed_by.is_some())
    }

    /// Whether any data from the server was captured.
    pub fn is_server_heard(&self, connection: ConnectionId) -> bool {
        self.connections.get(connection.0 as usize).is_some_and(|known| known.server_heard)
    }

    /// What a client does on a connection, if it uses it for more than to find the brokers.
    pub fn work(&self, connection: ConnectionId) -> Option<Work> {
        let (requests, last) = self.connections.get(connection.0 as usize)?.work;
        let last = self.records.get(last?.0 as usize)?;
        Some(Work { requests, api: (last.key, last.version), asked_ns: last.time_ns })
    }

    /// Whether the server has taken any request of that work.
    pub fn has_worked(&self, connection: ConnectionId) -> bool {
        self.connections
            .get(connection.0 as usize)
            .is_some_and(|known| u32::from(known.work.0) > known.unanswered && known.is_served)
    }

    /// Whether any client is at work, so that it has found a broker.
    pub fn is_any_at_work(&self) -> bool {
        self.is_any_at_work
    }

    /// Whether the server has answered any request.
    pub fn is_answered(&self, connection: ConnectionId) -> bool {
        self.connections.get(connection.0 as usize).is_some_and(|known| known.answered.is_some())
    }

    /// The size of the last message of a side if it does not end, and how much of it has come. `sent` is the number of bytes from that side.
    pub fn unfinished(&self, connection: ConnectionId, sender: Side, sent: u32) -> Option<(u32, u32)> {
        self.connections.get(connection.0 as usize)?.flows[sender as usize].unfinished(sent)
    }

    /// Whether a request is waiting and the server has answered only ApiVersions.
    pub fn is_greeted(&self, connection: ConnectionId) -> bool {
        let known = self.connections.get(connection.0 as usize);
        known.is_some_and(|known| known.answered.is_some() && !known.is_served && known.unanswered > 0)
    }

    /// The first request on a connection that waits for its response. Clients count their correlation ids upwards.
    pub fn waiting(&self, connection: ConnectionId) -> Option<Waiting> {
        let known = self.connections.get(connection.0 as usize)?;
        let response = known.answered.and_then(|last| self.partner_id(last));
        // A capture of several interfaces may have copies of requests that were answered.
        let is_copy = |id: i32, request| {
            Some(request) < response && known.answered_id.is_some_and(|last| last.wrapping_sub(id) >= 0)
        };
        let request = (0..known.unanswered.min(MOST_PIPELINED) as i32).rev().find_map(|before| {
            let id = known.newest?.wrapping_sub(before);
            self.unanswered.get(&(connection, id)).copied().filter(|request| !is_copy(id, *request))
        })?;
        let asked = self.records.get(request.0 as usize)?;
        let answered_ns = response.and_then(|response| Some(self.sighting(response)?.time_ns));
        Some(Waiting {
            request,
            api: (asked.key, asked.version),
            asked_ns: asked.time_ns,
            silence_ns: answered_ns.map_or(0, |answered_ns| (asked.time_ns - answered_ns).max(0)),
        })
    }

    /// Whether a PDU starts at the start of the segment. Call it only in the first pass; later passes use the recorded PDUs.
    pub fn begins_pdu(&mut self, connection: ConnectionId, sender: Side, segment: &Segment) -> bool {
        let Some(known) = self.connections.get_mut(connection.0 as usize) else { return true };
        let from_client = known.client.map(|client| client == sender);
        let unanswered = &self.unanswered;
        known.inside_tls |= segment.sequence.is_none();
        known.flows[sender as usize].advance(segment, from_client, |id| unanswered.contains_key(&(connection, id)))
    }

    /// In the first pass, releases a connection that was only found by its port, if a direction starts with bytes that cannot
    /// be Kafka. After a request, a connection is never released. `from_client` is true if the port shows that the client sent
    /// the segment.
    pub fn look_at_port(
        &mut self,
        connection: ConnectionId,
        sender: Side,
        from_client: bool,
        frame: u32,
        segment: &Segment,
    ) {
        let Some(known) = self.connections.get_mut(connection.0 as usize) else { return };
        let is_open = known.released.is_none() && known.client.is_none();
        if is_open && known.flows[sender as usize].opens_otherwise(segment, from_client) {
            known.released = Some(frame);
        }
    }

    /// Whether a connection that was found by its port still belongs to Kafka in this frame.
    pub fn is_ours(&self, connection: ConnectionId, frame: u32) -> bool {
        let released = self.connections.get(connection.0 as usize).and_then(|known| known.released);
        released.is_none_or(|from| frame < from)
    }

    /// Whether requests were decoded on a connection without TLS.
    pub fn speaks_plain(&self, connection: ConnectionId) -> bool {
        self.connections.get(connection.0 as usize).is_some_and(|known| known.client.is_some() && !known.inside_tls)
    }

    /// Marks framing as lost in one direction.
    pub fn lose_framing(&mut self, connection: ConnectionId, sender: Side) {
        if let Some(known) = self.connections.get_mut(connection.0 as usize) {
            known.flows[sender as usize].lose();
        }
    }

    /// Whether the sides exchange raw SASL tokens.
    pub fn sasl_tokens(&self, connection: ConnectionId) -> bool {
        self.connections.get(connection.0 as usize).is_some_and(|known| known.sasl_tokens)
    }

    /// Records whether the sides exchange raw SASL tokens.
    pub fn set_sasl_tokens(&mut self, connection: ConnectionId, exchanged: bool) {
        if let Some(known) = self.connections.get_mut(connection.0 as usize) {
            known.sasl_tokens = exchanged;
        }
    }

    /// Whether a request with this correlation id waits for its response.
    pub fn awaits(&self, connection: ConnectionId, correlation_id: i32) -> bool {
        self.unanswered.contains_key(&(connection, correlation_id))
    }

    /// The id that the next PDU will get.
    pub fn next_id(&self) -> PduId {
        PduId(self.records.len() as u32)
    }

    /// Starts a new frame in the first pass.
    pub fn begin_frame(&mut self) {
        let next = self.next_id();
        // A frame without the end of a PDU has none.
        if self.firsts.last() != Some(&next) {
            self.firsts.push(next);
        }
    }

    /// The first PDU of a frame. If several frames had this number, it is that of the last one: frames that do not match
    /// Wireshark's read filter pass their number on to the next frame.
    pub fn first_of_frame(&self, frame: u32) -> Option<PduId> {
        let frame_of = |first: &PduId| self.records.get(first.0 as usize).map_or(u32::MAX, |record| record.frame);
        let behind = self.read.partition_point(&self.firsts, |first| frame_of(first) <= frame);
        self.firsts.get(behind.checked_sub(1)?).copied().filter(|first| frame_of(first) == frame)
    }

    /// Records a PDU that could not be dissected, so that the PDUs after it in the same frame get the right ids. It does not
    /// count as stray, so decoding continues after it.
    pub fn record_undissected(&mut self, id: PduId, connection: ConnectionId, sighting: Sighting) {
        if self.next_id() == id {
            let heading = Heading {
                direction: Direction::Request,
                correlation_id: None,
                api: None,
                nature: PduKind::Message,
                id_beginning: IdBeginning::default(),
            };
            self.record(connection, sighting, heading);
        }
    }

    /// Records a PDU. A request starts to wait for its response; a response is paired with its request.
    pub fn record(&mut self, connection: ConnectionId, sighting: Sighting, heading: Heading) -> PduId {
        let id = self.next_id();
        let (key, version) = heading.api.unwrap_or((-1, -1));
        if let Some(known) = self.connections.get_mut(connection.0 as usize) {
            match heading.direction {
                Direction::Response => known.server_heard = true,
                Direction::Request if SEARCHES.checked_shr(key as u32).unwrap_or(1) & 1 == 1 => {}
                Direction::Request => {
                    (known.work, self.is_any_at_work) = ((known.work.0.saturating_add(1), Some(id)), true)
                }
            }
        }
        let mut record = PduRecord {
            time_ns: sighting.time_ns,
            frame: sighting.frame,
            partner: NOBODY,
            key,
            version,
            broker: NO_BROKER,
            direction: heading.direction,
            nature: heading.nature,
        };
        match heading.direction {
            _ if heading.nature != PduKind::Message => {}
            Direction::Request => self.asked(connection, heading.correlation_id, id),
            Direction::Response => {
                let answered = self.answered(connection, heading.correlation_id);
                if let Some(request) = answered.or_else(|| self.answered_in_part(connection, heading.id_beginning)) {
                    let asked = &mut self.records[request.0 as usize];
                    asked.partner = id.0;
                    (record.partner, record.key, record.version) = (request.0, asked.key, asked.version);
                }
                if let Some(known) = self.connections.get_mut(connection.0 as usize) {
                    known.is_served |= record.key != API_VERSIONS;
                }
            }
        }
        self.records.push(record);
        id
    }

    /// Adds a request to those that wait.
    fn asked(&mut self, connection: ConnectionId, correlation_id: Option<i32>, id: PduId) {
        let (Some(correlation_id), Some(known)) = (correlation_id, self.connections.get_mut(connection.0 as usize))
        else {
            return;
        };
        known.newest = Some(correlation_id);
        known.unanswered += 1;
        match self.unanswered.entry((connection, correlation_id)) {
            Entry::Vacant(none) => _ = none.insert(id),
            Entry::Occupied(_) => self.twice.entry((connection, correlation_id)).or_default().push_back(id),
        }
    }

    /// The request that a response answers if the response ends within its correlation id: the only waiting request, if its id
    /// starts with the same bytes. The request keeps waiting, because the complete response may still follow.
    fn answered_in_part(&self, connection: ConnectionId, beginning: IdBeginning) -> Option<PduId> {
        let known = self.connections.get(connection.0 as usize)?;
        let waiting = known.newest.filter(|id| known.unanswered == 1 && beginning.begins(*id))?;
        self.unanswered.get(&(connection, waiting)).copied()
    }

    /// Finds the request of a response. Without a correlation id, there is none.
    fn answered(&mut self, connection: ConnectionId, correlation_id: Option<i32>) -> Option<PduId> {
        let call = (connection, correlation_id?);
        let known = self.connections.get_mut(connection.0 as usize)?;
        let mut request = self.unanswered.remove(&call)?;
        if let Some(later) = self.twice.get_mut(&call) {
            // A server answers in order, so requests before the last answered one get no response any more.
            while known.answered.is_some_and(|last| request.0 < last.0) {
                let Some(next) = later.pop_front() else { break };
                known.unanswered -= 1;
                request = next;
            }
            match later.pop_front() {
                Some(next) => _ = self.unanswered.insert(call, next),
                None => _ = self.twice.remove(&call),
            }
        }
        known.unanswered -= 1;
        known.answered_id = correlation_id;
        known.answered = known.answered.max(Some(request));
        Some(request)
    }

    /// A request will get no response, so it does not wait for one.
    pub fn expect_no_answer(&mut self, connection: ConnectionId, correlation_id: i32, id: PduId) {
        let call = (connection, correlation_id);
        let Some(known) = self.connections.get_mut(connection.0 as usize) else { return };
        if self.unanswered.get(&call) == Some(&id) {
            self.unanswered.remove(&call);
            known.unanswered -= 1;
        } else if let Some(later) = self.twice.get_mut(&call).filter(|later| later.back() == Some(&id)) {
            later.pop_back();
            known.unanswered -= 1;
        }
    }

    /// Records the request inside an Envelope request.
    pub fn forward(&mut self, envelope: PduId, request: Forwarded) {
        self.forwarded.insert(envelope, request);
    }

    /// The request inside an Envelope request.
    pub fn forwarded(&self, envelope: PduId) -> Option<&Forwarded> {
        self.forwarded.get(&envelope)
    }

    /// Records the broker that a request names.
    pub fn set_named_broker(&mut self, request: PduId, broker: i32) {
        let next = self.named.len();
        let place = self.named_places.get(&broker).copied().unwrap_or(next as u16);
        if usize::from(place) == next && next < MAX_NAMED {
            self.named.push(broker);
            self.named_places.insert(broker, place);
        }
        if let Some(record) = self.records.get_mut(request.0 as usize) {
            record.broker = place;
        }
    }

    /// The broker that a request names. For a response, the one in its request.
    pub fn named_broker(&self, id: PduId) -> Option<NamedBroker> {
        let request = match self.direction(id)? {
            Direction::Request => id,
            Direction::Response => self.partner_id(id)?,
        };
        let place = self.records.get(request.0 as usize)?.broker;
        let named = self.named.get(usize::from(place)).map_or(NamedBroker::Other, |id| NamedBroker::Id(*id));
        (place != NO_BROKER).then_some(named)
    }

    /// The frame and time at which a PDU was complete.
    pub fn sighting(&self, id: PduId) -> Option<Sighting> {
        let record = self.records.get(id.0 as usize)?;
        Some(Sighting { frame: record.frame, time_ns: record.time_ns })
    }

    /// The direction of a PDU.
    pub fn direction(&self, id: PduId) -> Option<Direction> {
        Some(self.records.get(id.0 as usize)?.direction)
    }

    /// The kind of data in a PDU.
    pub fn nature(&self, id: PduId) -> Option<PduKind> {
        Some(self.records.get(id.0 as usize)?.nature)
    }

    /// The frame and time of the PDU that belongs to `id`.
    pub fn partner(&self, id: PduId) -> Option<Sighting> {
        self.sighting(PduId(self.records.get(id.0 as usize)?.partner))
    }

    /// The time from the request to the response `id`, in nanoseconds.
    pub fn response_time_ns(&self, id: PduId) -> Option<i64> {
        let request = self.partner(id)?;
        Some(self.sighting(id)?.time_ns.saturating_sub(request.time_ns))
    }

    /// The response to the request `id`, or the request of the response `id`.
    pub fn partner_id(&self, id: PduId) -> Option<PduId> {
        let partner = self.records.get(id.0 as usize)?.partner;
        (partner != NOBODY).then_some(PduId(partner))
    }

    /// API key and version of the request that the response `id` belongs to.
    pub fn answered_api(&self, id: PduId) -> Option<(i16, i16)> {
        let record = self.records.get(id.0 as usize)?;
        (record.partner != NOBODY).then_some((record.key, record.version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Talk {
        history: Conversations,
        frame: u32,
    }

    impl Talk {
        fn new() -> (Talk, ConnectionId) {
            let mut history = Conversations::new();
            let connection = history.connect();
            (Talk { history, frame: 0 }, connection)
        }

        fn say(&mut self, connection: ConnectionId, direction: Direction, id: i32) -> PduId {
            self.frame += 1;
            let sighting = Sighting { frame: self.frame, time_ns: i64::from(self.frame) * 1000 };
            let api = matches!(direction, Direction::Request).then_some((62, 4));
            self.history.record(
                connection,
                sighting,
                Heading {
                    direction,
                    correlation_id: Some(id),
                    api,
                    nature: PduKind::Message,
                    id_beginning: IdBeginning::default(),
                },
            )
        }

        fn partner_frame(&self, id: PduId) -> Option<u32> {
            self.history.partner(id).map(|sighting| sighting.frame)
        }
    }

    use Direction::{Request, Response};

    #[test]
    fn pairs_by_correlation_id_in_any_order() {
        let (mut talk, c) = Talk::new();
        let (a, b) = (talk.say(c, Request, 1), talk.say(c, Request, 2));
        let (answer_b, answer_a) = (talk.say(c, Response, 2), talk.say(c, Response, 1));
        assert_eq!([a, b, answer_b, answer_a].map(|id| talk.partner_frame(id)), [Some(4), Some(3), Some(2), Some(1)]);
        assert_eq!(talk.history.answered_api(answer_a), Some((62, 4)));
    }

    #[test]
    fn the_same_id_on_another_connection_is_another_call() {
        let (mut talk, c) = Talk::new();
        let d = talk.history.connect();
        talk.say(c, Request, 1);
        let answer = talk.say(d, Response, 1);
        assert_eq!(talk.partner_frame(answer), None);
        assert_eq!(talk.history.answered_api(answer), None);
    }

    #[test]
    fn a_truncated_response_does_not_take_the_request_of_another() {
        let (mut talk, c) = Talk::new();
        let cut = |talk: &mut Talk, bytes: &[u8]| {
            talk.frame += 1;
            let sighting = Sighting { frame: talk.frame, time_ns: 0 };
            let id_beginning = IdBeginning::of(bytes);
            let (direction, nature) = (Response, PduKind::Message);
            let heading = Heading { direction, correlation_id: None, api: None, nature, id_beginning };
            talk.history.record(c, sighting, heading)
        };
        let asked = talk.say(c, Request, 0x102);
        let foreign = [&[][..], &[1], &[0, 0, 2]].map(|bytes| cut(&mut talk, bytes));
        assert_eq!([asked, foreign[0], foreign[1], foreign[2]].map(|id| talk.partner_frame(id)), [None; 4]);
        let part = cut(&mut talk, &[0, 0, 1]);
        assert_eq!([asked, part].map(|id| talk.partner_frame(id)), [Some(5), Some(1)]);
        let answer = talk.say(c, Response, 0x102);
        assert_eq!([asked, part, answer].map(|id| talk.partner_frame(id)), [Some(6), Some(1), Some(1)]);
    }

    #[test]
    fn a_response_is_about_the_broker_that_its_request_names() {
        let (mut talk, c) = Talk::new();
        let (asked, silent) = (talk.say(c, Request, 1), talk.say(c, Request, 2));
        talk.history.set_named_broker(asked, 3);
        let (answer, other) = (talk.say(c, Response, 1), talk.say(c, Response, 2));
        assert_eq!([asked, answer].map(|id| talk.history.named_broker(id)), [Some(NamedBroker::Id(3)); 2]);
        assert_eq!([silent, other].map(|id| talk.history.named_broker(id)), [None; 2]);
    }

    #[test]
    fn the_number_of_known_brokers_is_limited() {
        let (mut talk, c) = Talk::new();
        let brokers = 0..MAX_NAMED as i32 + 2;
        let asked: Vec<PduId> = brokers.clone().map(|id| talk.say(c, Request, id)).collect();
        for _ in 0..2 {
            asked.iter().zip(brokers.clone()).for_each(|(id, broker)| talk.history.set_named_broker(*id, broker));
            let [.., last, beyond, _] = asked[..] else { unreachable!() };
            assert_eq!(talk.history.named_broker(last), Some(NamedBroker::Id(MAX_NAMED as i32 - 1)));
            assert_eq!(talk.history.named_broker(beyond), Some(NamedBroker::Other));
        }
    }

    #[test]
    fn an_id_that_is_outstanding_twice_is_answered_first_in_first_out() {
        let (mut talk, c) = Talk::new();
        let asked = [7, 7, 7].map(|id| talk.say(c, Request, id));
        let answers = [7, 7, 7, 7].map(|id| talk.say(c, Response, id));
        assert_eq!(asked.map(|id| talk.partner_frame(id)), [Some(4), Some(5), Some(6)]);
        assert_eq!(answers.map(|id| talk.partner_frame(id)), [Some(1), Some(2), Some(3), None]);
    }

    #[test]
    fn a_request_that_was_passed_over_is_not_answered_any_more() {
        let (mut talk, c) = Talk::new();
        let lost = talk.say(c, Request, 7);
        talk.say(c, Request, 8);
        talk.say(c, Response, 8);
        let asked = talk.say(c, Request, 7);
        let answer = talk.say(c, Response, 7);
        assert_eq!([lost, asked, answer].map(|id| talk.partner_frame(id)), [None, Some(5), Some(4)]);
    }
}
