//! What is known of a connection.
//!
//! Who is at its ends may not be known at its beginning. So only changes are stored, each with the PDU that shows it. What is known
//! about a PDU is then the same in each pass.

use smallvec::SmallVec;

use super::latency::tracker::LatencyTracker;
use super::process::ProcessId;
use super::quorum_node::QuorumNodeId;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::numbered::NumberedList;
use crate::bytes::pdu::PduId;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::facts::client::{ClientKey, ForwardedClient};
use crate::facts::fetch::{FetchConfig, FetchPartition, PartitionKey};

use crate::facts::message::RequestInfo;
use crate::facts::versions::{ApiVersions, Release};
use crate::net::correlation::InFlightRequests;
use crate::net::framing::{Framer, Segment};
use crate::net::gaps::CaptureGaps;
use crate::net::recognize::Side;
use crate::net::tls::TlsReader;
use crate::net::tls_session::{DecryptionStatus, TlsSession};
use crate::schema::Direction;
use crate::schema::messages::{
    API_VERSIONS_REQUEST, FETCH_REQUEST, SASL_AUTHENTICATE_REQUEST, SASL_HANDSHAKE_REQUEST, SHARE_FETCH_REQUEST,
};

/// The maximum number of partitions that a client reads on one connection.
const MAX_PARTITIONS: usize = 100_000;

/// The APIs that a client uses before its work begins, as bits: Metadata, FindCoordinator, SaslHandshake, ApiVersions, InitProducerId,
/// SaslAuthenticate, DescribeCluster, and those for telemetry.
const SEARCHES: u128 = 1 << 3 | 1 << 10 | 1 << 17 | 1 << 18 | 1 << 22 | 1 << 36 | 1 << 60 | 1 << 71 | 1 << 72;

/// Who sends the requests on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Requester {
    /// A broker that registers or sends heartbeats.
    Broker(ProcessId),
    /// A node that reads the metadata log or takes part in elections. For an administrator: the voter that is added or removed.
    Node(QuorumNodeId),
}

/// A value that seldom changes.
#[derive(Clone, Debug)]
pub(crate) struct ValueHistory<T>(SmallVec<[(PduId, T); 1]>);

impl<T: Copy + PartialEq> ValueHistory<T> {
    fn new() -> ValueHistory<T> {
        ValueHistory(SmallVec::new())
    }

    /// Sets the value from the newest PDU on. Returns whether it has changed.
    pub(crate) fn set(&mut self, seen: PduId, value: T) -> bool {
        let is_new = self.last() != Some(value);
        self.0.extend(is_new.then_some((seen, value)));
        is_new
    }

    /// The value, as far as a PDU and earlier ones show it.
    pub(crate) fn at(&self, now: PduId) -> Option<T> {
        let newer = self.0.partition_point(|(seen, _)| *seen <= now);
        Some(self.0[newer.checked_sub(1)?].1)
    }

    /// Forgets the values that were replaced before a PDU.
    fn forget_before(&mut self, oldest: PduId) {
        let newer = self.0.partition_point(|(seen, _)| *seen <= oldest);
        self.0.drain(..newer.saturating_sub(1));
    }

    /// The newest value.
    pub(crate) fn last(&self) -> Option<T> {
        self.0.last().map(|(_, value)| *value)
    }
}

/// Who has to send the next message of a SASL login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslTurn {
    /// The server. The client has sent a request.
    Server,
    /// The client. The server has answered and expects another request.
    Client,
}

/// What both sides have said of themselves.
#[derive(Clone, Debug, Default)]
pub struct Session {
    /// The cluster of the last registration on the connection, or else of the first request with a cluster id.
    pub(crate) cluster: Option<Name>,
    /// The node that the client is connected to.
    pub(crate) node: Option<i32>,
    /// The node that reads the metadata log on the connection.
    pub(crate) replica: Option<i32>,
    /// The finalized features from the controller, and the response with them.
    pub(crate) finalized_features: Option<(PduId, Vec<(Name, i16)>)>,
    /// Whether the client has asked which APIs the server supports. Old clients do not.
    pub(crate) has_sent_api_versions: bool,
    /// The answer to that.
    pub(crate) api_versions: Option<ApiVersions>,
    /// The release of the client, if it is Kafka's own.
    pub(crate) release: Option<Release>,
    /// The software of the client and its version, if it says so: `librdkafka 2.6.0`.
    pub(crate) software: Option<Name>,

    /// The SASL mechanism that the client requested.
    pub(crate) mechanism: Option<Name>,
    /// The SASL user, if the mechanism reveals it.
    pub(crate) user: Option<Name>,
    /// Who has to send the next message, if a SASL login has not ended.
    pub sasl_turn: Option<SaslTurn>,
    /// Whether the client has repeated its SCRAM nonce in this login.
    pub(crate) repeats_nonce: bool,
    /// For how long the token of this login had been expired.
    pub(crate) token_expired_for: Option<TimeDelta>,
    /// When the SASL session expires, and the response that says so.
    pub(crate) expires: Option<(Timestamp, PduId)>,
}

/// What a client does on a connection, apart from finding the brokers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Activity {
    /// The number of requests, up to 255.
    pub(crate) requests: u8,
    /// API key and version of the last one.
    pub(crate) api: (i16, i16),
    /// When that was sent.
    pub(crate) last_request_at: Timestamp,
}

/// What is kept of a request until its response.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingRequest {
    /// What it asks for.
    pub(crate) info: RequestInfo,
    /// Whose request it is, if a broker only forwards it.
    pub(crate) forwarded: Option<ForwardedClient>,
    /// Whether it was decoded to its end. If not, it may be one that gets no response.
    pub(crate) is_complete: bool,
    /// The time of its first byte.
    pub(crate) first_byte_at: Timestamp,
    /// Whether it has shared a segment with the request before.
    pub(crate) shares_segment: bool,
}

/// A connection on which Kafka's messages, or TLS records, were seen.
#[derive(Debug)]
pub struct Connection {
    /// The addresses of both sides.
    pub endpoints: [Endpoint; 2],
    /// Whether both are on the same machine.
    pub(crate) is_local: bool,
    /// The side that has sent a request.
    pub client: Option<Side>,
    /// The side that must be the client, according to the TCP handshake or the ports.
    pub expected_client: Option<Side>,
    /// The framing of each direction, by sender.
    pub(crate) flows: [Framer; 2],
    /// Whether the sides exchange raw SASL tokens.
    pub(crate) sasl_tokens: bool,
    /// What its TLS records reveal.
    pub(crate) tls: TlsReader,
    /// Whether its messages were decrypted from TLS.
    inside_tls: bool,
    /// Whether that goes on, by sender.
    pub(crate) decryption: [DecryptionStatus; 2],
    /// The frame from which on the connection belongs to another protocol.
    released: Option<u32>,
    /// What the capture lacks of it.
    pub(crate) gaps: CaptureGaps,
    /// When the client has last repeated data that the server does not acknowledge.
    pub(crate) retransmitted_at: Option<Timestamp>,
    /// The side that closed the connection first, if known.
    closed_by: Option<Side>,
    /// The requests that wait for their response.
    pub(crate) exchanges: InFlightRequests<PendingRequest>,
    /// Whether any data from the server was captured.
    pub(crate) has_server_data: bool,
    /// Whether it has answered any request.
    has_answered: bool,
    /// Whether it has answered anything other than ApiVersions.
    is_served: bool,
    /// Its first response after the greeting and the login.
    pub(crate) first_regular_response: Option<PduId>,
    /// Its first response that only the active controller gives.
    pub(crate) first_leader_response: Option<PduId>,
    /// What the client does.
    pub(crate) activity: Option<Activity>,
    /// The client id. A damaged one names nobody.
    pub(crate) client_ids: ValueHistory<Option<Name>>,
    /// The broker or node that sends the requests.
    pub(crate) requesters: ValueHistory<Requester>,
    /// The node that answers them.
    pub(crate) nodes: ValueHistory<QuorumNodeId>,
    /// What both sides have said of themselves.
    pub session: Session,
    /// Where its time goes.
    pub(crate) latency: LatencyTracker,
    /// How the client fetches.
    pub(crate) fetch_config: FetchConfig,
    /// Whether its last request gets no response.
    pub(crate) is_one_way: bool,
    /// When it has sent its first request.
    pub(crate) first_request_at: Option<Timestamp>,
    /// The last offset that was asked for in each partition. A client does not repeat offsets that have not changed
    /// (KIP-227).
    pub(crate) fetch_offsets: BoundedMap<PartitionKey, i64, MAX_PARTITIONS>,
}

impl Connection {
    /// A connection of which only the ends are known.
    pub(crate) fn new(ends: [Endpoint; 2], is_local: bool) -> Connection {
        Connection {
            endpoints: ends,
            is_local,
            client: None,
            expected_client: None,
            flows: Default::default(),
            sasl_tokens: false,
            tls: TlsReader::default(),
            inside_tls: false,
            decryption: Default::default(),
            released: None,
            gaps: CaptureGaps::default(),
            retransmitted_at: None,
            closed_by: None,
            exchanges: InFlightRequests::default(),
            has_server_data: false,
            has_answered: false,
            is_served: false,
            first_regular_response: None,
            first_leader_response: None,
            activity: None,
            client_ids: ValueHistory::new(),
            requesters: ValueHistory::new(),
            nodes: ValueHistory::new(),
            session: Session::default(),
            latency: LatencyTracker::default(),
            fetch_config: FetchConfig::default(),
            is_one_way: false,
            first_request_at: None,
            fetch_offsets: BoundedMap::default(),
        }
    }

    /// The client id of a request. If it has none, it is that of the request before.
    pub(crate) fn client_id(&self, request: PduId) -> Option<Name> {
        self.client_ids.at(request)?
    }

    /// The client that sends a request from this side.
    pub(crate) fn client_key(&self, side: Side, request: PduId) -> ClientKey {
        ClientKey {
            host: self.endpoints[side as usize].host,
            id: self.client_id(request),
        }
    }

    /// The address of the server.
    pub(crate) fn server(&self) -> Option<Endpoint> {
        Some(self.endpoints[self.client.or(self.expected_client)?.other() as usize])
    }

    /// The offset of the first PDU that starts in the segment. Call it only in the first pass; later passes use the recorded PDUs.
    pub fn first_pdu(&mut self, sender: Side, segment: &Segment) -> Option<u32> {
        let from_client = self.client.map(|client| client == sender);
        if segment.sequence.is_none() {
            (self.inside_tls, self.decryption[sender as usize]) = (true, DecryptionStatus::Working);
        }
        self.flows[sender as usize].advance(segment, from_client, |id| self.exchanges.contains(id))
    }

    /// In the first pass, releases a connection that was only found by its port, if a direction starts with bytes that cannot
    /// be Kafka. After a request, a connection is never released. `from_client` is true if the port shows that the client sent
    /// the segment.
    pub(crate) fn release_if_foreign(&mut self, sender: Side, from_client: bool, frame: u32, segment: &Segment) {
        let is_open = self.released.is_none() && self.client.is_none();
        if is_open && self.flows[sender as usize].starts_with_other_protocol(segment, from_client) {
            self.released = Some(frame);
        }
    }

    /// Whether a connection that was found by its port still belongs to Kafka in this frame.
    pub(crate) fn is_kafka_at(&self, frame: u32) -> bool {
        self.released.is_none_or(|from| frame < from)
    }

    /// Whether requests were decoded without TLS.
    pub(crate) fn is_plaintext(&self) -> bool {
        self.client.is_some() && !self.inside_tls
    }

    /// What both sides have sent, if it is TLS that nobody has decrypted.
    pub(crate) fn undecrypted(&self) -> Option<&TlsSession> {
        self.tls.session().filter(|_| self.client.is_none())
    }

    /// The same, if the capture lacks nothing of it.
    pub(crate) fn undecrypted_without_gaps(&self) -> Option<&TlsSession> {
        self.undecrypted()
            .filter(|exchange| !exchange.is_truncated && !self.gaps.may_hide_response())
    }

    /// Whether messages were decrypted, but only up to a gap.
    pub(crate) fn has_stopped_decrypting(&self) -> bool {
        self.inside_tls && self.decryption.contains(&DecryptionStatus::Stopped)
    }

    /// Counts a request.
    pub(crate) fn count_request(&mut self, api: (i16, i16), asked_at: Timestamp) {
        self.first_request_at.get_or_insert(asked_at);
        if is_workload_api(api.0) {
            let requests = self.activity.map_or(1, |work| work.requests.saturating_add(1));
            self.activity = Some(Activity {
                requests,
                api,
                last_request_at: asked_at,
            });
        }
    }

    /// Counts the response `id` to a request of this API, if that is known. Returns whether it is the first one that has a request.
    pub(crate) fn count_response(&mut self, id: PduId, key: Option<i16>) -> bool {
        self.is_served |= key != Some(API_VERSIONS_REQUEST.key);
        if self.first_regular_response.is_none() && key.is_some_and(is_regular_api) {
            self.first_regular_response = Some(id);
        }
        key.is_some() && !std::mem::replace(&mut self.has_answered, true)
    }

    /// Whether the server has taken any request of the client's work.
    pub(crate) fn has_worked(&self) -> bool {
        self.is_served
            && self
                .activity
                .is_some_and(|work| usize::from(work.requests) > self.exchanges.len())
    }

    /// Whether a request is waiting and the server has answered only ApiVersions. A listener that requires SASL behaves like that.
    pub(crate) fn is_stuck_after_api_versions(&self) -> bool {
        self.exchanges.has_seen_response() && !self.is_served && !self.exchanges.is_empty()
    }

    /// How long the server may wait before it answers a request of this API.
    pub(crate) fn max_wait_of(&self, key: i16) -> TimeDelta {
        if key == FETCH_REQUEST.key || key == SHARE_FETCH_REQUEST.key {
            self.fetch_config.max_wait
        } else {
            TimeDelta::ZERO
        }
    }

    /// Records the offset that is asked for in a partition.
    pub(crate) fn record_fetch_offset(&mut self, partition: &FetchPartition) {
        *self.fetch_offsets.entry(partition.key()) = partition.offset;
    }

    /// The high watermark in a response, less the offset that was asked for.
    pub(crate) fn lag(&self, partition: &FetchPartition) -> Option<i64> {
        let asked = self
            .fetch_offsets
            .get(&partition.key())
            .filter(|_| partition.offset >= 0)?;
        Some(partition.offset.saturating_sub(*asked))
    }

    /// A side has closed the connection (FIN or RST). Only the first call counts.
    pub fn close(&mut self, by: Side) {
        self.closed_by.get_or_insert(by);
        self.exchanges.shrink();
        self.latency.wire.shrink();
    }

    /// Forgets what only later looks at its PDUs need, and all but `most_calls` calls. Returns the number of those whose response may
    /// still come.
    pub(crate) fn evict_history(&mut self, most_calls: usize) -> usize {
        let lost = self.exchanges.evict_oldest(most_calls);
        self.exchanges.shrink();
        self.latency.wire.shrink();
        let oldest = self.exchanges.requests().min().unwrap_or(PduId(u32::MAX));
        self.client_ids.forget_before(oldest);
        self.requesters.forget_before(oldest);
        self.nodes.forget_before(oldest);
        if self.has_server_data { lost } else { 0 }
    }

    /// Whether a side has closed the connection.
    pub(crate) const fn is_closed(&self) -> bool {
        self.closed_by.is_some()
    }

    /// Which side closed the connection first: that of the requests or that of the responses. `None` if it is open, or if the
    /// client is unknown.
    pub(crate) fn closed_by(&self) -> Option<Direction> {
        Some(if self.closed_by? == self.client? {
            Direction::Request
        } else {
            Direction::Response
        })
    }

    /// Whether the capture has all that was sent on it, as far as is known.
    pub(crate) fn is_complete(&self) -> bool {
        !self.gaps.may_hide_response()
            && !self.has_stopped_decrypting()
            && self.flows.iter().all(|flow| !flow.has_skipped)
    }

    /// Whether TCP has only seen segments from the client.
    pub(crate) fn is_one_sided(&self) -> bool {
        self.gaps.has_frames && self.gaps.is_one_sided() && !self.has_server_data
    }
}

/// All connections.
#[derive(Debug)]
pub(crate) struct Connections {
    /// By their id.
    pub(crate) all: NumberedList<Connection>,
    /// What stands for one that is forgotten: it is closed, and nothing else is known of it.
    pub(crate) evicted: Connection,
}

impl Default for Connections {
    fn default() -> Connections {
        let forgotten = Connection {
            closed_by: Some(Side::A),
            ..Connection::new([Endpoint::UNKNOWN; 2], false)
        };
        Connections {
            all: NumberedList::default(),
            evicted: forgotten,
        }
    }
}

/// Whether an API is neither the greeting nor the login, which a server answers to anybody.
pub(crate) fn is_regular_api(key: i16) -> bool {
    ![
        API_VERSIONS_REQUEST.key,
        SASL_HANDSHAKE_REQUEST.key,
        SASL_AUTHENTICATE_REQUEST.key,
    ]
    .contains(&key)
}

/// Whether an API does more than to find the brokers and to log in.
pub(crate) fn is_workload_api(key: i16) -> bool {
    SEARCHES.checked_shr(key as u32).unwrap_or(1) & 1 == 0
}
