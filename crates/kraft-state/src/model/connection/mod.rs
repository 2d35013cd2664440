//! The state of connections. Each part of a [`Connection`] has its own file.

pub(crate) mod copies;
pub(crate) mod fetch;
pub(crate) mod parties;
mod request_ids;
pub(crate) mod session;
mod tls;
pub(crate) mod transport;
pub(crate) mod usage;
pub(crate) mod validation;
mod waits;

use foldhash::HashSet;
use kraft_net::tls::TlsSession;
use kraft_net::{BySide, ExpectedPdus, InFlightRequests, MessageHash, Segment, Side, TcpStreams};
use kraft_protocol::decode::EchoedSecrets;
use kraft_protocol::schema::messages::*;
use kraft_protocol::util::{
    Cache, ConnectionId, Direction, Endpoint, FindingId, Name, NumberedList, PduId, Timestamp, limits,
};
use smallvec::SmallVec;

use self::copies::{Copies, CopyRelation};
use self::fetch::{FetchOffsetChange, FetchState};
use self::parties::{ClientRole, Parties};
use self::request_ids::RequestIds;
use self::session::Session;
use self::tls::Encryption;
use self::transport::{Closing, TransportState};
use self::usage::ConnectionUsage;
use self::validation::Validation;
use super::capture::unverified::UnverifiedBatch;
use super::latency::tracker::LatencyTracker;
use crate::facts::{ClientKey, ForwardedClient, PartitionKey, RequestInfo};
use crate::thresholds::STALE;

/// The data that is kept of a request until its response arrives.
#[derive(Clone, Debug, Default)]
pub struct PendingRequest {
    /// The content that the response will not repeat.
    pub info: RequestInfo,
    /// The original sender, if a broker forwards the request in an Envelope.
    pub forwarded: Option<ForwardedClient>,
    /// Whether the request was decoded to its end. If not, it may be one that gets no response (`acks=0`).
    pub is_complete: bool,
    /// The time of the first byte of the request.
    pub first_byte_at: Timestamp,
    /// Whether the request shared a TCP segment with the previous request.
    pub(crate) shares_segment: bool,
    /// The hash of the request, if a proxy may be forwarding it.
    pub hash: Option<MessageHash>,
    /// Whether the request violates the protocol. Faults in its batches do not count, because they are not always
    /// checked.
    pub is_invalid: bool,
    /// Whether the message is malformed or invalid, perhaps only because earlier bytes are missing.
    pub is_doubtful: bool,
    /// The first violation in the request. Only a report checks batches, so no expert item may depend on this.
    pub violation: Option<FindingId>,
    /// Whether the server has ruled out the API or the version of the request.
    pub is_unlisted: bool,
    /// The number of holes in the connection before the request.
    pub holes: u16,
    /// The partitions that the response must have. `None` unless the request is Produce or a full Fetch.
    pub partitions: Option<Box<RequestedPartitions>>,
    /// The topics that the response must have. `None` unless the request is Metadata, and lists topics.
    pub topics: Option<Box<RequestedTopics>>,
    /// The batches of a Produce request that were too large to verify.
    pub(crate) unverified: Option<Box<SmallVec<UnverifiedBatch, 1>>>,
    /// The offsets of a pipelined Fetch request. They only apply once the earlier requests have had their responses.
    pub(crate) fetch_offsets: Box<[FetchOffsetChange]>,
    /// `None` unless the exchange may turn out to be idle.
    pub(crate) routine: Option<RoutineRequest>,
}

/// A fetch, or a heartbeat that changes nothing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoutineRequest {
    /// The sender's member epoch, if the API has one.
    pub(crate) member_epoch: Option<i32>,
}

/// The partitions of a request, in its order.
pub type RequestedPartitions = SmallVec<PartitionKey, 1>;

/// The topics of a Metadata request.
#[derive(Clone, Debug)]
pub enum RequestedTopics {
    /// The names, each followed by a space.
    Names(Vec<u8>),
    /// The number of different topic ids.
    Ids(usize),
}

/// A TCP connection on which Kafka messages or TLS records were seen.
#[derive(Debug)]
pub struct Connection {
    /// The addresses of both sides, indexed by [`Side`]. Behind a load balancer, the client has that of its PROXY header.
    pub endpoints: BySide<Endpoint>,
    /// The side and the address of the load balancer, if its PROXY header has named another host as the client.
    pub balancer: Option<(Side, Endpoint)>,
    /// Whether both sides are on the same host.
    pub is_local: bool,
    /// The side that has sent a request.
    pub client: Option<Side>,
    /// The side that must be the client, according to the TCP handshake or the ports.
    pub expected_client: Option<Side>,
    /// The requests that wait for their response.
    pub exchanges: InFlightRequests<PendingRequest>,

    /// The two byte streams: their framing, their gaps and their end.
    pub transport: TransportState,
    /// The TLS records, and how far they are decrypted.
    pub tls: Encryption,
    /// The relation to other connections that carry the same messages.
    pub copy: CopyRelation,
    /// The client id and the nodes at both ends, over time.
    pub parties: Parties,
    /// The identities and capabilities that both sides have announced.
    pub session: Session,
    /// The requests and responses that show how far the client has got.
    pub usage: ConnectionUsage,
    /// The settings and offsets of the client's Fetch requests.
    pub fetch: FetchState,
    /// The protocol violations so far, and the parts of messages that are still to be validated.
    pub validation: Validation,
    /// The tracker that attributes the connection's time to phases.
    pub latency: LatencyTracker,
}

impl Connection {
    /// Creates a connection of which only the addresses are known.
    pub(crate) fn new(endpoints: BySide<Endpoint>, is_local: bool) -> Connection {
        Connection {
            endpoints,
            balancer: None,
            is_local,
            client: None,
            expected_client: None,
            exchanges: InFlightRequests::default(),
            transport: TransportState::default(),
            tls: Encryption::default(),
            copy: CopyRelation::default(),
            parties: Parties::default(),
            session: Session::default(),
            usage: ConnectionUsage::default(),
            fetch: FetchState::default(),
            validation: Validation::default(),
            latency: LatencyTracker::default(),
        }
    }

    /// Whether the connection repeats the traffic of another one, as on the other side of a NAT or a TCP proxy. Only
    /// the other connection is counted and diagnosed.
    pub const fn is_copy(&self) -> bool {
        self.copy.is_duplicate || self.copy.proxy.is_outbound
    }

    /// The addresses in the packets, indexed by [`Side`].
    pub fn packet_endpoints(&self) -> BySide<Endpoint> {
        let mut endpoints = self.endpoints;
        if let Some((side, balancer)) = self.balancer {
            endpoints[side] = balancer;
        }
        endpoints
    }

    /// The client's address in the PROXY header, if that names another host than the packets do.
    pub fn proxied_client(&self) -> Option<Endpoint> {
        let (side, _) = self.balancer?;
        Some(self.endpoints[side])
    }

    /// The client id of a request, which may be empty. A request with a null id inherits that of the previous request.
    pub fn client_id(&self, request: PduId) -> Option<Name> {
        self.parties.client_ids.at(request)?.text()
    }

    /// The [client id](Self::client_id) of a request, unless it is empty.
    pub fn client_name(&self, request: PduId) -> Option<Name> {
        self.parties.client_ids.at(request)?.name()
    }

    /// The client that has sent `request` from `side`.
    pub fn client_key(&self, side: Side, request: PduId) -> ClientKey {
        ClientKey {
            host: self.endpoints[side].host,
            id: self.client_name(request),
        }
    }

    /// The address of the server, or `None` if it is not known which side the server is.
    pub fn server(&self) -> Option<Endpoint> {
        let client = self.client.or(self.expected_client)?;
        Some(self.endpoints[client.other()])
    }

    /// Advances the framing over `segment`. Returns the offset of the first PDU that starts in it, or `None` if none
    /// does.
    ///
    /// Call this only in the first pass; later passes use the recorded PDUs.
    pub fn first_pdu(&mut self, sender: Side, segment: &Segment) -> Option<u32> {
        // Inside TLS, the first records may be lost although their bytes were captured.
        let has_start = self.transport.gaps.has_first_segment[sender] && self.is_plaintext();
        let flow = &mut self.transport.flows[sender];
        if flow.follows_gap(segment) {
            self.transport.gaps.count_hole();
        }
        if self.transport.gaps.lacks_start || (self.transport.gaps.holes > 0 && !has_start) {
            flow.doubt_start();
        }
        let expected = ExpectedPdus {
            from_client: self.client.or(self.expected_client).map(|client| client == sender),
            pending_api: &|id| self.exchanges.api_of(id),
        };
        flow.advance(segment, &expected)
    }

    /// Whether a segment of `sender` that follows a hole can be recognized as the start of a PDU.
    pub fn starts_pdu(&self, sender: Side, segment: &Segment) -> bool {
        // The response to the next request has begun before the segment. But that is unknown if the snap length cuts messages, whose
        // requests then count as answered at once.
        let is_whole = segment.captured.len() == segment.length as usize && !self.transport.gaps.lacks_start;
        let begun = self.exchanges.next_expected().map(|exchange| exchange.request);
        let may_follow = |id| !is_whole || self.exchanges.first_with_id(id) != begun;
        let expected = ExpectedPdus {
            from_client: self.client.or(self.expected_client).map(|client| client == sender),
            pending_api: &|id| {
                if may_follow(id) {
                    self.exchanges.api_of(id)
                } else {
                    None
                }
            },
        };
        expected.is_start(segment)
    }

    /// Gives up a connection that was only found by its port, if a direction starts with bytes that cannot be Kafka.
    ///
    /// Call this only in the first pass. Once a request was seen, the connection is never released. `from_client` is
    /// true if the ports show that the client sent the segment.
    pub fn release_if_foreign(&mut self, sender: Side, from_client: bool, frame: u32, segment: &Segment) {
        let is_undecided = self.transport.released_at.is_none() && self.client.is_none();
        if is_undecided && self.transport.flows[sender].starts_with_other_protocol(segment, from_client) {
            self.transport.released_at = Some(frame);
        }
    }

    /// Whether requests were decoded without TLS.
    pub fn is_plaintext(&self) -> bool {
        self.client.is_some() && !self.tls.is_decrypted
    }

    /// Whether data of the client could be read, with or without TLS. It need not be Kafka.
    pub fn is_readable(&self) -> bool {
        let session = self.tls.reader.session();
        self.client.is_some() || session.is_some_and(|session| self.tls.has_plaintext(session.client))
    }

    /// The TLS session, or `None` if the connection has no TLS or if data of the client was decrypted.
    pub fn undecrypted(&self) -> Option<&TlsSession> {
        if self.is_readable() {
            return None;
        }
        self.tls.reader.session()
    }

    /// The [undecrypted](Connection::undecrypted) TLS session, or `None` if the capture may lack a part of it.
    pub fn undecrypted_without_gaps(&self) -> Option<&TlsSession> {
        let session = self.undecrypted()?;
        if session.is_truncated || self.transport.gaps.may_hide_response() {
            return None;
        }
        Some(session)
    }

    /// Whether a response with this API key shows that the server is a broker, and no controller.
    pub(crate) fn is_broker_response(&self, key: i16) -> bool {
        const BROKER_ONLY_APIS: [i16; 13] = [
            PRODUCE_REQUEST.key,
            LIST_OFFSETS_REQUEST.key,
            METADATA_REQUEST.key,
            OFFSET_COMMIT_REQUEST.key,
            OFFSET_FETCH_REQUEST.key,
            FIND_COORDINATOR_REQUEST.key,
            JOIN_GROUP_REQUEST.key,
            HEARTBEAT_REQUEST.key,
            LEAVE_GROUP_REQUEST.key,
            SYNC_GROUP_REQUEST.key,
            DESCRIBE_GROUPS_REQUEST.key,
            LIST_GROUPS_REQUEST.key,
            CONSUMER_GROUP_HEARTBEAT_REQUEST.key,
        ];

        if key == FETCH_REQUEST.key {
            // A Fetch request that the snap length has truncated may be for the metadata log, which controllers serve.
            return self.parties.roles.last() != Some(ClientRole::Node) && !self.transport.gaps.is_truncated;
        }
        BROKER_ONLY_APIS.contains(&key)
    }

    /// Whether the server has handled at least one workload request.
    pub fn has_worked(&self) -> bool {
        let Some(activity) = self.usage.activity else {
            return false;
        };
        self.usage.is_served && usize::from(activity.requests) > self.exchanges.len()
    }

    /// Whether a request is in flight and the server has only responded to ApiVersions. A listener that requires SASL
    /// behaves like this.
    pub fn is_stuck_after_api_versions(&self) -> bool {
        self.exchanges.has_seen_response() && !self.usage.is_served && !self.exchanges.is_empty()
    }

    /// Whether the client is a broker or a controller, as far as is known now.
    pub fn is_from_node(&self) -> bool {
        self.parties
            .roles
            .last()
            .is_some_and(|role| role != ClientRole::Application)
    }

    /// Whether the client was known as a broker or a controller at `pdu`. This is the same in every pass.
    pub fn is_from_node_at(&self, pdu: PduId) -> bool {
        self.parties
            .roles
            .at(pdu)
            .is_some_and(|role| role != ClientRole::Application)
    }

    /// The client's side. Without any other hint, that is the side with the higher port.
    pub fn likely_client(&self) -> Side {
        let of_tls = self.undecrypted().map(|session| session.client);
        of_tls.or(self.client).or(self.expected_client).unwrap_or(Side::B)
    }

    /// When the client last asked for a partition whose last response came at `response_at`. In a fetch session, a response
    /// that leaves the partition out says that nothing has changed (KIP-227).
    pub fn last_fetch_of(&self, partition: PartitionKey, response_at: Timestamp) -> Timestamp {
        let is_in_session = self.fetch.config.has_session && self.fetch.offsets.get(&partition).is_some();
        match self.usage.activity {
            Some(activity) if is_in_session && activity.api.key == FETCH_REQUEST.key => {
                activity.last_request_at.max(response_at)
            }
            _ => response_at,
        }
    }

    /// Records that a side has closed the connection (FIN or RST). Only the first side to close is remembered.
    pub fn close(&mut self, closing: Closing) {
        self.transport.closing.get_or_insert(closing);
        self.exchanges.shrink();
        self.latency.wire.shrink();
    }

    /// Evicts the data that only later passes need, and all but the newest `max_requests` in-flight requests.
    ///
    /// Returns the number of evicted requests whose response could still have been captured.
    pub(crate) fn evict_history(&mut self, max_requests: usize) -> usize {
        if self.exchanges.len() > max_requests {
            self.transport.gaps.count_hole();
        }
        let evicted = self.exchanges.evict_oldest(max_requests);
        self.exchanges.shrink();
        self.latency.wire.shrink();

        let oldest = self.exchanges.requests().min().unwrap_or(PduId(u32::MAX));
        self.parties.evict_before(oldest);

        if self.transport.has_server_data { evicted } else { 0 }
    }

    /// Whether a side has closed the connection.
    pub const fn is_closed(&self) -> bool {
        self.transport.closing.is_some()
    }

    /// Whether the response to a request may still come: the connection is open, and no later request has been answered.
    pub fn may_answer(&self, request: PduId) -> bool {
        !self.is_closed() && !self.exchanges.has_passed(request)
    }

    /// The frame after which a side reads nothing: its own FIN, or a reset by either side. Only the first close is known.
    pub(crate) fn closing_frame_of(&self, side: Side) -> Option<u32> {
        let closing = self.transport.closing?;
        if closing.by == side || closing.is_reset {
            Some(closing.frame)
        } else {
            None
        }
    }

    /// Whether the connection is closed, and the server has received all requests on it. A request is not received if
    /// it crosses the server's FIN, or if it gets an RST because the server had closed before the capture began.
    pub(crate) fn is_closed_after_requests(&self) -> bool {
        let Some(closing) = self.transport.closing else {
            return false;
        };
        let is_in_order = self.is_closed_by_client() || closing.has_received_all;
        // A sidecar acknowledges a request even if it cannot pass it on.
        is_in_order && self.copy.sidecar.is_none() && self.transport.retransmitted_at.is_none() && self.is_complete()
    }

    /// Whether the client has closed the connection, and has done so first.
    pub fn is_closed_by_client(&self) -> bool {
        self.closed_by() == Some(Direction::Request)
    }

    /// The direction in which the connection was closed first: `Request` for the client, `Response` for the server.
    ///
    /// Returns `None` if the connection is open, or if it is not known which side the client is.
    pub fn closed_by(&self) -> Option<Direction> {
        if self.transport.closing?.by == self.client? {
            Some(Direction::Request)
        } else {
            Some(Direction::Response)
        }
    }

    /// Whether the capture has everything that was sent on the connection, as far as can be told.
    pub fn is_complete(&self) -> bool {
        !self.transport.gaps.may_hide_response()
            && !self.tls.has_stopped_decrypting()
            && self.transport.flows.iter().all(|flow| !flow.has_skipped)
    }

    /// Like [`is_complete`](Connection::is_complete), but packets that were dropped well before `time` do not count.
    pub fn is_complete_since(&self, time: Timestamp) -> bool {
        let gaps = &self.transport.gaps;
        match gaps.last_gap_at {
            Some(gap) if time - gap >= STALE => !gaps.is_partial() && !self.tls.has_stopped_decrypting(),
            _ => self.is_complete(),
        }
    }

    /// Whether the TCP headers show that each request on the connection was read.
    pub fn is_captured_whole(&self) -> bool {
        let has_both_sides = self.transport.gaps.stream.is_some()
            && !self.transport.gaps.is_one_sided()
            && self.usage.first_request_at.is_some();
        has_both_sides && !self.transport.gaps.lacks_start && !self.transport.gaps.has_holes() && self.is_complete()
    }
}

/// The state of all connections.
#[derive(Debug)]
pub struct Connections {
    /// The connections with Kafka messages or TLS records, by id. A `Connection` takes more than a kilobyte, so it is
    /// boxed to keep the unused capacity of the list small.
    pub(crate) all: NumberedList<Box<Connection>>,
    /// The stand-in for any evicted connection: closed, and with nothing else known.
    evicted: Connection,
    /// The connections that were evicted while they were open. If one resumes, it gets a new id.
    pub(crate) evicted_while_open: Cache<ConnectionId, (), { 4 * limits::CONNECTIONS }>,
    /// All TCP streams, including those that carry no Kafka message.
    pub streams: TcpStreams,
    /// The PDUs that are, or may be, copies from the other side of a NAT or a TCP proxy.
    pub copies: Copies,
    /// The hosts that a PROXY header has named as a client. The name table bounds their number.
    pub proxied_hosts: HashSet<Name>,
    /// The secrets in requests that a server may repeat in its response.
    pub echoes: EchoedSecrets,
    /// The group ids and transactional ids of requests.
    pub request_ids: RequestIds,
    /// The responses of [idle](crate::State::is_idle) exchanges, in ascending order.
    pub(crate) idle_responses: Vec<PduId>,
    /// Whether that list stays empty, because nobody reads it.
    pub skips_idle: bool,
}

impl Connections {
    /// The number of connections that are kept.
    pub fn len(&self) -> usize {
        self.all.kept_count()
    }

    /// The connection with this id, or the stand-in if it was evicted.
    #[inline]
    pub(crate) fn get(&self, id: ConnectionId) -> &Connection {
        self.all.get(id.0).map_or(&self.evicted, Box::as_ref)
    }
}

impl Default for Connections {
    fn default() -> Connections {
        let mut evicted = Connection::new(BySide::both(Endpoint::UNKNOWN), false);
        evicted.close(Closing {
            by: Side::A,
            frame: 0,
            is_reset: false,
            has_received_all: false,
        });
        Connections {
            evicted_while_open: Cache::default(),
            all: NumberedList::default(),
            evicted,
            streams: TcpStreams::default(),
            copies: Copies::default(),
            proxied_hosts: HashSet::default(),
            echoes: EchoedSecrets::default(),
            request_ids: RequestIds::default(),
            idle_responses: Vec::new(),
            skips_idle: false,
        }
    }
}
