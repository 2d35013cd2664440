//! The state of a connection.
//!
//! The parties of a connection may only become known after it has begun. Such values are stored as a history of
//! changes, each with the PDU that shows it, so that every pass sees the same values for a given PDU.

pub(crate) mod advertised;
pub(crate) mod copies;
pub(crate) mod encrypted;
pub(crate) mod lookups;
pub(crate) mod request_ids;
pub(crate) mod server;
pub(crate) mod survey;
pub(super) mod update_session;

use smallvec::SmallVec;

use crate::decode::records::RecordSample;
use crate::facts::client::{ClientKey, ForwardedClient, is_node_client_id, is_replica_fetcher};
use crate::facts::fetch::FetchConfig;
use crate::facts::group::is_member_api;
use crate::facts::message::RequestInfo;
use crate::facts::partitions::{PartitionEntry, PartitionKey};
use crate::facts::versions::{ApiVersions, Release};
use crate::net::correlation::InFlightRequests;
use crate::net::framing::{ExpectedPdus, Framer, MAX_API_KEY, Segment};
use crate::net::gaps::CaptureGaps;
use crate::net::recognize::Side;
use crate::net::relay::MessageHash;
use crate::net::tls::TlsReader;
use crate::net::tls_session::{DecryptionStatus, TlsSession};
use crate::schema::Direction;
use crate::schema::messages::*;
use crate::state::cluster::process::ProcessId;
use crate::state::cluster::quorum_node::QuorumNodeId;
use crate::state::connection::copies::ProxyLeg;
use crate::state::coverage::ReadProgress;
use crate::state::latency::tracker::LatencyTracker;
use crate::util::bounded::BoundedMap;
use crate::util::name::{Endpoint, Name, NameTable};
use crate::util::numbered::NumberedList;
use crate::util::pdu::{ConnectionId, FindingId, FrameRef, PduId};
use crate::util::time::{TimeDelta, Timestamp};

/// The maximum number of partitions whose fetch offset is stored per connection.
const MAX_PARTITIONS: usize = 100_000;

/// The API keys that a client uses before it produces or consumes.
const BOOTSTRAP_APIS: [i16; 9] = [
    METADATA_REQUEST.key,
    FIND_COORDINATOR_REQUEST.key,
    SASL_HANDSHAKE_REQUEST.key,
    API_VERSIONS_REQUEST.key,
    INIT_PRODUCER_ID_REQUEST.key,
    SASL_AUTHENTICATE_REQUEST.key,
    DESCRIBE_CLUSTER_REQUEST.key,
    GET_TELEMETRY_SUBSCRIPTIONS_REQUEST.key,
    PUSH_TELEMETRY_REQUEST.key,
];

/// The broker or quorum node that sends the requests on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Requester {
    /// A broker that registers or sends heartbeats.
    Broker(ProcessId),
    /// A node that fetches the metadata log or takes part in elections. For an admin client: the voter that is added or
    /// removed.
    Node(QuorumNodeId),
}

/// The kind of program that sends the requests on a connection. The words and the advice of a report depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientRole {
    /// A producer, a consumer or a tool.
    Application,
    /// A broker that replicates partitions.
    Follower,
    /// A broker or a voter that talks to a controller.
    Node,
    /// The controller of a ZooKeeper cluster, which sends its decisions to the brokers.
    Controller,
}

impl ClientRole {
    /// The role that a client id suggests.
    pub(crate) fn of_client_id(id: Option<Name>, names: &NameTable) -> ClientRole {
        match id.map(|id| names.bytes(id)) {
            Some(id) if is_replica_fetcher(&id) => ClientRole::Follower,
            _ if is_node_client_id(id, names) => ClientRole::Node,
            _ => ClientRole::Application,
        }
    }
}

/// A value that seldom changes, stored with the PDU at which each change happened.
#[derive(Clone, Debug)]
pub(crate) struct ValueHistory<T>(SmallVec<[(PduId, T); 1]>);

impl<T: Copy + PartialEq> ValueHistory<T> {
    fn new() -> ValueHistory<T> {
        ValueHistory(SmallVec::new())
    }

    /// Sets the value from `pdu` on, which must be the newest PDU. Returns whether the value has changed.
    pub(crate) fn set(&mut self, pdu: PduId, value: T) -> bool {
        if self.last() == Some(value) {
            return false;
        }
        self.0.push((pdu, value));
        true
    }

    /// The value that was current at `pdu`, or `None` if none had been set by then.
    pub(crate) fn at(&self, pdu: PduId) -> Option<T> {
        let index = self.changes_until(pdu).checked_sub(1)?;
        let (_, value) = self.0[index];
        Some(value)
    }

    /// Evicts the values that had already been replaced at `oldest`.
    fn evict_before(&mut self, oldest: PduId) {
        let replaced = self.changes_until(oldest).saturating_sub(1);
        self.0.drain(..replaced);
    }

    /// The number of changes up to and including `pdu`.
    fn changes_until(&self, pdu: PduId) -> usize {
        self.0.partition_point(|(changed_at, _)| *changed_at <= pdu)
    }

    /// The newest value, or `None` if none was ever set.
    pub(crate) fn last(&self) -> Option<T> {
        self.0.last().map(|(_, value)| *value)
    }
}

/// The side that has to send the next message of a SASL authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslTurn {
    /// The client has sent a request, and waits for the server.
    Server,
    /// The server has responded, and expects another request.
    Client,
}

/// The identities and capabilities that the two sides of a connection have announced.
#[derive(Clone, Debug, Default)]
pub struct Session {
    /// The cluster id in the last registration on the connection, or else in the first request that had one.
    pub(crate) cluster: Option<Name>,
    /// The `node.id` of the server.
    pub(crate) node: Option<i32>,
    /// The `node.id` of the client, if it fetches the metadata log.
    pub(crate) replica: Option<i32>,
    /// The ApiVersions response with the finalized features, and the level of each feature.
    pub(crate) finalized_features: Option<(PduId, Vec<(Name, i16)>)>,
    /// Whether the client has sent an ApiVersions request. Old clients do not.
    pub(crate) has_sent_api_versions: bool,
    /// The APIs that the server supports.
    pub(crate) api_versions: Option<ApiVersions>,
    /// The Kafka release of the client, if it is Apache Kafka's Java client.
    pub(crate) release: Option<Release>,
    /// The client's software name and version (KIP-511), such as `librdkafka 2.6.0`.
    pub(crate) software: Option<Name>,

    /// The SASL mechanism that the client requested.
    pub(crate) mechanism: Option<Name>,
    /// The SASL user, if the mechanism reveals it.
    pub(crate) user: Option<Name>,
    /// The side that has to send the next SASL message; `None` unless an authentication is in progress.
    pub sasl_turn: Option<SaslTurn>,
    /// Whether the client has sent its SCRAM nonce twice in this authentication.
    pub(crate) repeats_nonce: bool,
    /// The time for which the token of this authentication had been expired when it was sent.
    pub(crate) token_expired_for: Option<TimeDelta>,
    /// The time at which the SASL session expires (KIP-368), and the response that says so.
    pub(crate) expires: Option<(Timestamp, PduId)>,
}

/// The [workload requests](is_workload_api) that a client has sent on a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Activity {
    /// The number of requests, up to 255.
    pub(crate) requests: u8,
    /// The API key and version of the last request.
    pub(crate) api: (i16, i16),
    /// The time of the last request.
    pub(crate) last_request_at: Timestamp,
}

/// The data that is kept of a request until its response arrives.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingRequest {
    /// The content that the response will not repeat.
    pub(crate) info: RequestInfo,
    /// The original sender, if a broker forwards the request in an Envelope.
    pub(crate) forwarded: Option<ForwardedClient>,
    /// Whether the request was decoded to its end. If not, it may be one that gets no response (`acks=0`).
    pub(crate) is_complete: bool,
    /// The time of the first byte of the request.
    pub(crate) first_byte_at: Timestamp,
    /// Whether the request shared a TCP segment with the previous request.
    pub(crate) shares_segment: bool,
    /// The hash of the request, if a proxy may be forwarding it.
    pub(crate) hash: Option<MessageHash>,
    /// Whether the request violates the protocol. Faults in its batches do not count, because they are not always sought.
    pub(crate) is_invalid: bool,
    /// Whether the message is malformed or invalid, perhaps only because earlier bytes are missing.
    pub(crate) is_doubtful: bool,
    /// The first violation in the request. Only a report checks batches, so no expert item may depend on this.
    pub(crate) violation: Option<FindingId>,
    /// Whether the server has ruled out the API or the version of the request.
    pub(crate) is_unlisted: bool,
    /// The number of [holes](CaptureGaps::holes) in the connection before the request.
    pub(crate) holes: u16,
    /// The partitions that the response must have. `None` unless the request is Produce or a full Fetch.
    pub(crate) partitions: Option<Box<RequestedPartitions>>,
    /// The offsets of a pipelined Fetch request. They only apply once the earlier requests have had their responses.
    pub(crate) fetch_offsets: Box<[FetchOffsetChange]>,
}

/// A partition in a Fetch request, and its fetch offset; `None` if the request removes it from the fetch session.
pub(crate) type FetchOffsetChange = (PartitionKey, Option<i64>);

/// The partitions of a request, in its order.
pub(crate) type RequestedPartitions = SmallVec<[PartitionKey; 1]>;

/// A violation of the protocol after which the connection has not worked again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastViolation {
    /// A message in this direction makes its receiver give up the connection, and was reported.
    Reported(Direction),
    /// A size prefix is negative or above the limit. The receiver may have a higher limit, so it is only reported if
    /// that closes the connection.
    ImplausibleSize(Direction, i32),
}

/// The doubt about throttle times in responses with trailing bytes. Those may have been misread.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum ThrottleDoubt {
    /// Nothing has confirmed them.
    #[default]
    Unconfirmed,
    /// The next request confirms the last one if it is not sent before this time.
    Until(Timestamp),
    /// The client has paused before this request, so later throttle times count.
    ConfirmedBy(PduId),
}

impl ThrottleDoubt {
    /// Processes the next request on the connection.
    pub(crate) fn on_request(&mut self, request: PduId, sent_at: Timestamp) {
        if let ThrottleDoubt::Until(end) = *self {
            *self = if sent_at >= end {
                ThrottleDoubt::ConfirmedBy(request)
            } else {
                ThrottleDoubt::Unconfirmed
            };
        }
    }
}

/// A TCP connection on which Kafka messages or TLS records were seen.
#[derive(Debug)]
pub struct Connection {
    /// The addresses of both sides, indexed by [`Side`].
    pub endpoints: [Endpoint; 2],
    /// Whether both sides are on the same host.
    pub(crate) is_local: bool,
    /// The side that has sent a request.
    pub client: Option<Side>,
    /// The side that must be the client, according to the TCP handshake or the ports.
    pub expected_client: Option<Side>,
    /// Whether another connection has the same packets, and counts in its place.
    pub(crate) is_duplicate: bool,
    /// The connection that gets the bytes which this one has had before, if a host has passed any.
    pub(crate) repeats: Option<ConnectionId>,
    /// The role of the connection as a leg of a TCP proxy.
    pub(crate) proxy: ProxyLeg,
    /// Whether the connection began with a PROXY protocol header.
    pub(crate) has_proxy_header: bool,
    /// The framing state of each direction, indexed by sender.
    pub(crate) flows: [Framer; 2],
    /// The index of the TCP stream. `None` without TCP headers.
    pub(crate) stream: Option<u32>,
    /// How much of each direction was read, indexed by sender.
    pub(crate) read: [ReadProgress; 2],
    /// Whether the sides are exchanging raw SASL tokens, as they do after SaslHandshake v0.
    pub(crate) sasl_tokens: bool,
    /// Whether raw SASL tokens were ever exchanged.
    pub(crate) has_had_sasl_tokens: bool,
    /// The reader of the connection's TLS records.
    pub(crate) tls: TlsReader,
    /// Whether the messages were decrypted from TLS.
    pub(crate) inside_tls: bool,
    /// Whether decryption still works, indexed by sender.
    pub(crate) decryption: [DecryptionStatus; 2],
    /// The frame from which the connection belongs to another protocol.
    released_at: Option<u32>,
    /// The parts of the connection that the capture lacks.
    pub(crate) gaps: CaptureGaps,
    /// The time at which the client last retransmitted data that the server had not acknowledged.
    pub(crate) retransmitted_at: Option<Timestamp>,
    /// The first FIN or RST; `None` while the connection is open.
    closing: Option<Closing>,
    /// The requests that wait for their response.
    pub(crate) exchanges: InFlightRequests<PendingRequest>,
    /// Whether any data from the server was captured.
    pub(crate) has_server_data: bool,
    /// The first response that was matched with its request.
    pub(crate) first_matched_response: Option<PduId>,
    /// The last response.
    pub(crate) last_response: Option<ReceivedResponse>,
    /// Whether the server has responded to anything other than ApiVersions.
    is_served: bool,
    /// The first response after ApiVersions and SASL authentication.
    pub(crate) first_regular_response: Option<PduId>,
    /// The workload requests of the client; `None` while it only bootstraps.
    pub(crate) activity: Option<Activity>,
    /// The client id over time. A corrupt client id is stored as `None`.
    pub(crate) client_ids: ValueHistory<Option<Name>>,
    /// The client id under which the connection was last added to its client.
    pub(crate) recorded_client_id: Option<Name>,
    /// The broker or quorum node that sends the requests, over time.
    pub(crate) requesters: ValueHistory<Requester>,
    /// The quorum node that sends the responses, over time.
    pub(crate) nodes: ValueHistory<QuorumNodeId>,
    /// The identities and capabilities that both sides have announced.
    pub session: Session,
    /// The tracker that attributes the connection's time to phases.
    pub(crate) latency: LatencyTracker,
    /// The settings in the client's last Fetch request.
    pub(crate) fetch_config: FetchConfig,
    /// Whether the last request gets no response (Produce with `acks=0`).
    pub(crate) is_one_way: bool,
    /// The group that a member has left on this connection, until the next request to join.
    pub(crate) left_group: Option<Name>,
    /// The violation of the protocol that the connection has not recovered from.
    pub(crate) last_violation: Option<LastViolation>,
    /// The violation after which the peer gives up the connection, until it responds after all.
    pub(crate) fatal_violation: Option<FindingId>,
    /// Whether throttle times count although their response has trailing bytes.
    pub(crate) throttle_doubt: ThrottleDoubt,
    /// The batches whose records are still to be checked. An error of a producer starts the sample again.
    pub(crate) sample: RecordSample,
    /// The time of the first request.
    pub(crate) first_request_at: Option<Timestamp>,
    /// The fetch offset of each partition in the request that the server is working on. In a fetch session, a client
    /// omits unchanged offsets (KIP-227).
    pub(crate) fetch_offsets: BoundedMap<PartitionKey, i64, MAX_PARTITIONS>,
}

/// The packet that has closed a connection.
#[derive(Clone, Copy, Debug)]
struct Closing {
    by: Side,
    frame: u32,
}

/// A response that has arrived on a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedResponse {
    /// The frame that completes it.
    pub(crate) frame: FrameRef,
    /// The size with the size prefix, in bytes.
    pub(crate) size: u32,
}

impl Connection {
    /// Creates a connection of which only the addresses are known.
    pub(crate) fn new(endpoints: [Endpoint; 2], is_local: bool) -> Connection {
        Connection {
            endpoints,
            is_local,
            client: None,
            expected_client: None,
            is_duplicate: false,
            repeats: None,
            proxy: ProxyLeg::default(),
            has_proxy_header: false,
            flows: Default::default(),
            stream: None,
            read: Default::default(),
            sasl_tokens: false,
            has_had_sasl_tokens: false,
            tls: TlsReader::default(),
            inside_tls: false,
            decryption: Default::default(),
            released_at: None,
            gaps: CaptureGaps::default(),
            retransmitted_at: None,
            closing: None,
            exchanges: InFlightRequests::default(),
            has_server_data: false,
            first_matched_response: None,
            last_response: None,
            is_served: false,
            first_regular_response: None,
            fatal_violation: None,
            activity: None,
            client_ids: ValueHistory::new(),
            recorded_client_id: None,
            requesters: ValueHistory::new(),
            nodes: ValueHistory::new(),
            session: Session::default(),
            latency: LatencyTracker::default(),
            fetch_config: FetchConfig::default(),
            is_one_way: false,
            left_group: None,
            last_violation: None,
            throttle_doubt: ThrottleDoubt::Unconfirmed,
            sample: RecordSample::FIRST_BATCHES,
            first_request_at: None,
            fetch_offsets: BoundedMap::default(),
        }
    }

    /// Whether the connection is the far leg of a NAT or of a TCP proxy, so that another one counts in its place.
    pub(crate) const fn is_copy(&self) -> bool {
        self.is_duplicate || self.proxy.is_outbound
    }

    /// The client id of a request. A request without one inherits that of the previous request.
    pub(crate) fn client_id(&self, request: PduId) -> Option<Name> {
        self.client_ids.at(request)?
    }

    /// The client that has sent `request` from `side`.
    pub(crate) fn client_key(&self, side: Side, request: PduId) -> ClientKey {
        ClientKey {
            host: self.endpoints[side as usize].host,
            id: self.client_id(request),
        }
    }

    /// The address of the server, or `None` if it is not known which side the server is.
    pub(crate) fn server(&self) -> Option<Endpoint> {
        let client = self.client.or(self.expected_client)?;
        Some(self.endpoints[client.other() as usize])
    }

    /// Records that data from `sender` was decrypted from TLS.
    pub fn on_decrypted_data(&mut self, sender: Side) {
        self.inside_tls = true;
        self.decryption[sender as usize] = DecryptionStatus::Working;
    }

    /// Advances the framing over `segment`. Returns the offset of the first PDU that starts in it, or `None` if none
    /// does.
    ///
    /// Call this only in the first pass; later passes use the recorded PDUs.
    pub fn first_pdu(&mut self, sender: Side, segment: &Segment) -> Option<u32> {
        let flow = &mut self.flows[sender as usize];
        if flow.follows_gap(segment) {
            self.gaps.count_hole();
        }
        if self.gaps.lacks_start || self.gaps.holes > 0 {
            flow.doubt_start();
        }
        let expected = ExpectedPdus {
            from_client: self.client.or(self.expected_client).map(|client| client == sender),
            pending_api: &|id| self.exchanges.api_of(id),
        };
        flow.advance(segment, &expected)
    }

    /// Gives up a connection that was only found by its port, if a direction starts with bytes that cannot be Kafka.
    ///
    /// Call this only in the first pass. Once a request was seen, the connection is never released. `from_client` is
    /// true if the ports show that the client sent the segment.
    pub(crate) fn release_if_foreign(&mut self, sender: Side, from_client: bool, frame: u32, segment: &Segment) {
        let is_undecided = self.released_at.is_none() && self.client.is_none();
        if is_undecided && self.flows[sender as usize].starts_with_other_protocol(segment, from_client) {
            self.released_at = Some(frame);
        }
    }

    /// Whether a connection that was found by its port still counts as Kafka in `frame`.
    pub(crate) fn is_kafka_at(&self, frame: u32) -> bool {
        self.released_at.is_none_or(|released_at| frame < released_at)
    }

    /// Whether requests were decoded without TLS.
    pub(crate) fn is_plaintext(&self) -> bool {
        self.client.is_some() && !self.inside_tls
    }

    /// The TLS session, or `None` if the connection has no TLS or if requests were decrypted.
    pub(crate) fn undecrypted(&self) -> Option<&TlsSession> {
        if self.client.is_some() {
            return None;
        }
        self.tls.session()
    }

    /// The [undecrypted](Connection::undecrypted) TLS session, or `None` if the capture may lack a part of it.
    pub(crate) fn undecrypted_without_gaps(&self) -> Option<&TlsSession> {
        let session = self.undecrypted()?;
        if session.is_truncated || self.gaps.may_hide_response() {
            return None;
        }
        Some(session)
    }

    /// Whether messages were decrypted, but only up to a gap.
    pub(crate) fn has_stopped_decrypting(&self) -> bool {
        self.inside_tls && self.decryption.contains(&DecryptionStatus::Stopped)
    }

    /// Counts a request with this API key and version.
    pub(crate) fn count_request(&mut self, api: (i16, i16), sent_at: Timestamp) {
        self.first_request_at.get_or_insert(sent_at);
        let (key, _) = api;
        if is_workload_api(key) {
            let requests = self.activity.map_or(1, |activity| activity.requests.saturating_add(1));
            self.activity = Some(Activity {
                requests,
                api,
                last_request_at: sent_at,
            });
        }
    }

    /// Counts a response. `key` is the API key of its request, or `None` if the request was not captured.
    pub(crate) fn count_response(&mut self, response: PduId, key: Option<i16>) {
        if key != Some(API_VERSIONS_REQUEST.key) {
            self.is_served = true;
        }
        let Some(key) = key else { return };
        if self.first_regular_response.is_none() && is_regular_api(key) {
            self.first_regular_response = Some(response);
        }
        self.first_matched_response.get_or_insert(response);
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
            // A node that fetches the metadata log is a requester, if its request could be read.
            return self.requesters.last().is_none() && !self.gaps.is_truncated;
        }
        BROKER_ONLY_APIS.contains(&key)
    }

    /// Whether the server has handled at least one workload request.
    pub(crate) fn has_worked(&self) -> bool {
        let Some(activity) = self.activity else { return false };
        self.is_served && usize::from(activity.requests) > self.exchanges.len()
    }

    /// Whether a request is in flight and the server has only responded to ApiVersions. A listener that requires SASL
    /// behaves like this.
    pub(crate) fn is_stuck_after_api_versions(&self) -> bool {
        self.exchanges.has_seen_response() && !self.is_served && !self.exchanges.is_empty()
    }

    /// The time for which the server may hold a request with this API key as a long poll.
    pub(crate) fn max_wait_of(&self, key: i16) -> TimeDelta {
        if is_fetch_api(key) {
            self.fetch_config.max_wait
        } else {
            TimeDelta::ZERO
        }
    }

    /// Whether the client replicates partitions. Newer Fetch requests have the replica id at their end, which a snap
    /// length may cut off, so the client id counts, too.
    pub(crate) fn is_follower(&self, names: &NameTable) -> bool {
        let client_id = self.client_ids.last().flatten();
        self.fetch_config.replica_id.is_some() || client_id.is_some_and(|id| is_replica_fetcher(&names.bytes(id)))
    }

    /// The role of the client. Its requests count for more than its client id.
    pub(crate) fn role(&self, names: &NameTable) -> ClientRole {
        let is_of_application =
            |activity: Activity| activity.api.0 == PRODUCE_REQUEST.key || is_member_api(activity.api.0);
        if self.is_cluster_member() {
            ClientRole::Node
        } else if self.fetch_config.replica_id.is_some() {
            ClientRole::Follower
        } else if self.is_from_zookeeper_controller() {
            ClientRole::Controller
        } else if self.activity.is_some_and(is_of_application) {
            ClientRole::Application
        } else {
            ClientRole::of_client_id(self.client_ids.last().flatten(), names)
        }
    }

    /// Whether the client registers as a broker or fetches the metadata log.
    fn is_cluster_member(&self) -> bool {
        matches!(self.requesters.last(), Some(Requester::Broker(_))) || self.session.replica.is_some()
    }

    /// Whether the last workload request is LeaderAndIsr, StopReplica or UpdateMetadata.
    pub(crate) fn is_from_zookeeper_controller(&self) -> bool {
        const CONTROL_APIS: [i16; 3] = [
            LEADER_AND_ISR_REQUEST.key,
            STOP_REPLICA_REQUEST.key,
            UPDATE_METADATA_REQUEST.key,
        ];
        self.activity
            .is_some_and(|activity| CONTROL_APIS.contains(&activity.api.0))
    }

    /// The client's side. Without any other hint, that is the side with the higher port.
    pub(crate) fn likely_client(&self) -> Side {
        let of_tls = self.undecrypted().map(|session| session.client);
        of_tls.or(self.client).or(self.expected_client).unwrap_or(Side::B)
    }

    /// Applies the offsets of a Fetch request.
    pub(crate) fn apply_fetch_offsets(&mut self, changes: impl Iterator<Item = FetchOffsetChange>) {
        for (partition, offset) in changes {
            match offset {
                Some(offset) => *self.fetch_offsets.entry(partition) = offset,
                None => _ = self.fetch_offsets.remove(&partition),
            }
        }
    }

    /// When the client last asked for a partition whose last response came at `response_at`. In a fetch session, a response
    /// that leaves the partition out says that nothing has changed (KIP-227).
    pub(crate) fn last_fetch_of(&self, partition: PartitionKey, response_at: Timestamp) -> Timestamp {
        let is_in_session = self.fetch_config.has_session && self.fetch_offsets.get(&partition).is_some();
        match self.activity {
            Some(activity) if is_in_session && activity.api.0 == FETCH_REQUEST.key => {
                activity.last_request_at.max(response_at)
            }
            _ => response_at,
        }
    }

    /// The high watermark of a partition in a Fetch response, minus the offset that the client fetched from.
    ///
    /// Returns `None` if either of them is unknown.
    pub(crate) fn lag(&self, partition: &PartitionEntry) -> Option<i64> {
        let high_watermark = partition.offset;
        if high_watermark < 0 {
            return None;
        }
        let fetch_offset = self.fetch_offsets.get(&partition.key())?;
        Some(high_watermark.saturating_sub(*fetch_offset))
    }

    /// Records that a side has closed the connection (FIN or RST). Only the first side to close is remembered.
    pub fn close(&mut self, by: Side, frame: u32) {
        self.closing.get_or_insert(Closing { by, frame });
        self.exchanges.shrink();
        self.latency.wire.shrink();
    }

    /// Evicts the data that only later passes need, and all but the newest `max_requests` in-flight requests.
    ///
    /// Returns the number of evicted requests whose response could still have been captured.
    pub(crate) fn evict_history(&mut self, max_requests: usize) -> usize {
        if self.exchanges.len() > max_requests {
            self.gaps.count_hole();
        }
        let evicted = self.exchanges.evict_oldest(max_requests);
        self.exchanges.shrink();
        self.latency.wire.shrink();

        let oldest = self.exchanges.requests().min().unwrap_or(PduId(u32::MAX));
        self.client_ids.evict_before(oldest);
        self.requesters.evict_before(oldest);
        self.nodes.evict_before(oldest);

        if self.has_server_data { evicted } else { 0 }
    }

    /// Whether a side has closed the connection.
    pub(crate) const fn is_closed(&self) -> bool {
        self.closing.is_some()
    }

    /// Whether a side has closed the connection before a frame.
    pub(crate) fn is_closed_before(&self, frame: u32) -> bool {
        self.closing.is_some_and(|closing| closing.frame < frame)
    }

    /// Whether the client has closed the connection, and has done so first.
    pub(crate) fn is_closed_by_client(&self) -> bool {
        self.closed_by() == Some(Direction::Request)
    }

    /// The direction in which the connection was closed first: `Request` for the client, `Response` for the server.
    ///
    /// Returns `None` if the connection is open, or if it is not known which side the client is.
    pub(crate) fn closed_by(&self) -> Option<Direction> {
        if self.closing?.by == self.client? {
            Some(Direction::Request)
        } else {
            Some(Direction::Response)
        }
    }

    /// Whether the capture has everything that was sent on the connection, as far as can be told.
    pub(crate) fn is_complete(&self) -> bool {
        !self.gaps.may_hide_response()
            && !self.has_stopped_decrypting()
            && self.flows.iter().all(|flow| !flow.has_skipped)
    }

    /// Whether the TCP headers show that each request on the connection was read.
    pub(crate) fn is_captured_whole(&self) -> bool {
        let has_both_sides = self.gaps.stream.is_some() && !self.gaps.is_one_sided() && self.first_request_at.is_some();
        has_both_sides && !self.gaps.lacks_start && !self.gaps.has_holes() && self.is_complete()
    }

    /// Whether only segments from the client were captured.
    pub(crate) fn is_one_sided(&self) -> bool {
        self.gaps.is_one_sided() && !self.has_server_data
    }
}

/// All connections.
#[derive(Debug)]
pub(crate) struct Connections {
    /// The connections, by id. Each has more than a kilobyte, so the spare capacity of the list must not.
    pub(crate) all: NumberedList<Box<Connection>>,
    /// The stand-in for any evicted connection: closed, and with nothing else known.
    pub(crate) evicted: Connection,
}

impl Connections {
    /// The connection with this id, or the stand-in if it was evicted.
    pub(super) fn get(&self, id: ConnectionId) -> &Connection {
        self.all.get(id.0).map_or(&self.evicted, Box::as_ref)
    }
}

impl Default for Connections {
    fn default() -> Connections {
        let evicted = Connection {
            closing: Some(Closing { by: Side::A, frame: 0 }),
            ..Connection::new([Endpoint::UNKNOWN; 2], false)
        };
        Connections {
            all: NumberedList::default(),
            evicted,
        }
    }
}

/// Whether an API is neither ApiVersions nor part of SASL authentication. A server responds to those for anybody.
pub(crate) fn is_regular_api(key: i16) -> bool {
    key != API_VERSIONS_REQUEST.key && key != SASL_HANDSHAKE_REQUEST.key && key != SASL_AUTHENTICATE_REQUEST.key
}

/// Whether an API is Fetch or ShareFetch.
pub(crate) fn is_fetch_api(key: i16) -> bool {
    key == FETCH_REQUEST.key || key == SHARE_FETCH_REQUEST.key
}

/// Whether an API does more than find the brokers and authenticate. Implausible keys do not count.
pub(crate) fn is_workload_api(key: i16) -> bool {
    (0..=MAX_API_KEY).contains(&key) && !BOOTSTRAP_APIS.contains(&key)
}
