//! The PDUs and frames that pass a tap's display filter.
//!
//! The selection determines which rows the tables have and what is counted in them, and which entries and events are
//! shown. The diagnosis does not depend on it, and neither does the final state of anything.

use foldhash::HashSet;
use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_diagnosis::{Episode, PduOrFrame};
use kraft_net::{ForwardedHeader, PduKind, api_waits_for_group};
use kraft_protocol::bytes::{StructView, Tape};
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::schema::messages::{FETCH_REQUEST, OFFSET_FETCH_REQUEST, PRODUCE_RESPONSE};
use kraft_protocol::util::{ConnectionId, Direction, Endpoint, FrameRef, Name, PduId, TimeDelta, Timestamp};
use kraft_state::facts::group::is_member_api;
use kraft_state::facts::{ClientKey, MessageTraffic, PartitionEntry, ProducedRecords, TopicUse};
use kraft_state::{Change, NodeId, ProcessId, QuorumNodeId, RequestAppends, Requester, State, Timing};

/// The data about a PDU that taps need.
#[derive(Clone, Debug)]
pub struct TappedPdu {
    /// The number of the PDU in the capture.
    pub id: PduId,
    /// The request, if the PDU is a response and its request was captured.
    pub(crate) request: Option<PduId>,
    /// The API key and version.
    pub api: Option<ApiVersion>,
    /// Whether the PDU is a request or a response.
    pub(crate) direction: Direction,
    pub(crate) connection: ConnectionId,
    /// The sender of the request.
    pub client: ClientKey,
    /// For an Envelope response with a response inside: the header of the forwarded request. Then `traffic` is that of
    /// the inner response.
    pub(crate) forwarded: Option<ForwardedHeader>,
    /// The sender of the response.
    pub(crate) server: Endpoint,
    /// Whether the client is a broker or a controller, so that what it fetches is not consumed.
    pub is_replica: bool,
    /// The frame that completes the PDU.
    pub frame_ref: FrameRef,
    /// For a response: the time since the first byte of its request, and the parts of that time.
    pub(crate) timing: Option<(TimeDelta, Timing)>,
    /// The size of the PDU in bytes.
    pub(crate) bytes: u32,
    /// The records, the group and the error in the PDU.
    pub traffic: MessageTraffic,
    /// Whether the PDU consists of bytes that belong to no known message.
    pub(crate) is_stray: bool,
    /// Whether the PDU was decrypted from TLS.
    pub(crate) is_decrypted: bool,
}

/// The quorum nodes at the two ends of a connection. An end is `None` if it is not known to be a quorum node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectedNodes {
    /// The node that sends the requests.
    pub(crate) client: Option<QuorumNodeId>,
    /// The node that sends the responses.
    pub(crate) server: Option<QuorumNodeId>,
}

impl TappedPdu {
    /// Extracts the data from the PDU that was dissected last. Returns `None` if that PDU has no id.
    pub fn new(dissection: &Dissection, pdu: &Pdu, tape: &Tape, state: &State) -> Option<TappedPdu> {
        let id = dissection.id?;
        let connection = state.connection(pdu.connection);
        let client_side = dissection.client_side(pdu.sender);
        let forwarded = match (dissection.inner, dissection.request) {
            (Some(_), Some(request)) => state.capture.pdus.forwarded_header(request),
            _ => None,
        };
        let timing = dissection.response_time.and_then(|response_time| {
            let timing = state.latency.timings.get(id)?;
            Some((response_time + timing.sending, timing))
        });

        Some(TappedPdu {
            id,
            request: dissection.request,
            api: dissection.api,
            direction: dissection.direction,
            connection: pdu.connection,
            client: connection.client_key(client_side, dissection.request.unwrap_or(id)),
            forwarded,
            server: connection.endpoints[client_side.other()],
            is_replica: connection.is_from_node_at(id),
            frame_ref: pdu.frame,
            timing,
            bytes: pdu.length,
            traffic: read_traffic(dissection, pdu, tape, state).unwrap_or_default(),
            is_stray: dissection.kind == PduKind::Stray,
            is_decrypted: connection.tls.is_decrypted,
        })
    }

    /// The id of the response's request, or else of this PDU.
    pub(crate) fn request_id(&self) -> PduId {
        self.request.unwrap_or(self.id)
    }

    /// The API key. Returns `None` for an unreadable request, and for a response without a request.
    pub(crate) fn api_key(&self) -> Option<i16> {
        self.api.map(|api| api.key)
    }

    /// The sender and the API key of the request, or of the one inside it if this is a response to an Envelope.
    pub(crate) fn original_request(&self) -> Option<(ClientKey, i16)> {
        let Some(header) = self.forwarded else {
            return Some((self.client, self.api_key()?));
        };
        let client = ClientKey {
            host: header.client_host,
            id: header.client_id,
        };
        Some((client, header.api.key))
    }

    /// The latency of the request that this response completes, excluding its long poll and its time queued behind one.
    /// Returns `None` for other PDUs.
    pub(crate) fn latency(&self) -> Option<TimeDelta> {
        let (total, timing) = self.timing?;
        Some((total - timing.long_poll - timing.behind_hold).max(TimeDelta::ZERO))
    }

    /// The time of the first byte of the request that this response completes, or else the time of this PDU.
    pub(crate) fn began_at(&self) -> Timestamp {
        self.timing
            .map_or(self.frame_ref.time, |(total, _)| self.frame_ref.time - total)
    }

    /// Whether the PDU belongs to a JoinGroup or SyncGroup request, which waits for the other members of its group.
    pub(crate) fn waits_for_group(&self) -> bool {
        self.api_key().is_some_and(api_waits_for_group)
    }

    /// Whether the PDU is a Fetch request of a broker or controller, or the response to one.
    pub(crate) fn is_replication(&self) -> bool {
        self.is_replica && self.api_key() == Some(FETCH_REQUEST.key)
    }

    /// The broker or quorum node that sends the request. Returns `None` for other clients.
    pub(crate) fn requester(&self, state: &State) -> Option<Requester> {
        state
            .connection(self.connection)
            .parties
            .requesters
            .at(self.request_id())
    }

    /// The `node.id` of the broker or quorum node that sends the request. Returns `None` for other clients.
    pub(crate) fn node_id(&self, state: &State) -> Option<NodeId> {
        match self.requester(state)? {
            Requester::Broker(process) => Some(state.cluster.brokers.process(process)?.node),
            Requester::Node(node) => {
                let node = state.cluster.quorum_nodes.get(node)?;
                Some(state.node_in(node.cluster, node.node))
            }
        }
    }

    /// The quorum nodes at the ends of the PDU's connection.
    pub(crate) fn nodes(&self, state: &State) -> ConnectedNodes {
        let client = match self.requester(state) {
            Some(Requester::Node(node)) => Some(node),
            Some(Requester::Broker(_)) | None => None,
        };
        ConnectedNodes {
            client,
            server: state.connection(self.connection).parties.nodes.at(self.id),
        }
    }

    /// The broker process that sends the request, if any. A broker fetches the metadata log before it registers, so it
    /// may appear as a quorum node.
    pub(crate) fn process(&self, state: &State) -> Option<ProcessId> {
        match self.requester(state)? {
            Requester::Broker(process) => Some(process),
            Requester::Node(node) => self.process_of(state.cluster.quorum_nodes.get(node)?.node, state),
        }
    }

    /// The process that has this broker id, in the cluster and at the time of this PDU. Returns `None` if none is
    /// known.
    pub(crate) fn process_of(&self, broker: i32, state: &State) -> Option<ProcessId> {
        let cluster = match self.requester(state) {
            Some(Requester::Broker(process)) => state.cluster.brokers.process(process)?.node.cluster,
            Some(Requester::Node(node)) => state.cluster_key(state.cluster.quorum_nodes.get(node)?.cluster),
            None => state.cluster_at(self.server),
        };
        state.cluster.brokers.of_broker(cluster.node(broker), self.id)
    }

    /// The process that a change in this PDU is about: the one that a metadata record names, or else the requester.
    pub(crate) fn changed_process(&self, change: Change, state: &State) -> Option<ProcessId> {
        match change.broker_record() {
            Some(broker) => self.process_of(broker, state),
            None => self.process(state),
        }
    }

    /// The group that the PDU is about. Returns `None` if there is none, or if the state has never tracked that group.
    pub(crate) fn group(&self, state: &State) -> Option<Name> {
        let group = self.traffic.group.or_else(|| self.implied_group(state))?;
        if state.has_seen_group(group) { Some(group) } else { None }
    }

    /// The [group](TappedPdu::group) of the PDU, and the known groups whose offsets it has.
    pub(crate) fn groups(&self, state: &State) -> impl Iterator<Item = Name> {
        let fetched = self.traffic.fetched_groups.iter().copied();
        // Before version 8, only the request names the group, which may not have been known then.
        let is_offset_fetch = self.api_key() == Some(OFFSET_FETCH_REQUEST.key);
        let request = if is_offset_fetch { self.request } else { None };
        let requested = request
            .into_iter()
            .flat_map(|request| state.connections.request_ids.of_request(request));
        let known = fetched.chain(requested).filter(|group| state.has_seen_group(*group));
        self.group(state).into_iter().chain(known)
    }

    /// The client's group, for Fetch and the group APIs. Other requests of a member are not about its group.
    fn implied_group(&self, state: &State) -> Option<Name> {
        let key = self.api_key()?;
        if key != FETCH_REQUEST.key && !is_member_api(key) {
            return None;
        }
        let group = state.clients.get(self.client)?.group()?;
        Some(state.group_on(self.connection, group))
    }

    /// Whether the PDU is a request with this API key.
    pub(crate) fn is_request_of(&self, key: i16) -> bool {
        self.direction == Direction::Request && self.api_key() == Some(key)
    }
}

/// Reads the body of a PDU, or the response inside it if it is an Envelope. Returns `None` if that was not decoded,
/// or if the PDU is malformed.
fn read_traffic(dissection: &Dissection, pdu: &Pdu, tape: &Tape, state: &State) -> Option<MessageTraffic> {
    let body = dissection.evidence(pdu.captured, tape)?;
    let is_complete = tape.stop().is_none();
    if let (Direction::Response, Some(inner)) = (dissection.direction, dissection.inner) {
        let body = StructView::nested(tape.events(), pdu.captured, inner.message.id)?;
        return Some(MessageTraffic::read(
            inner.message,
            &body,
            is_complete,
            &[],
            |_| None,
            |_| None,
            &state.names,
        ));
    }
    let id = dissection.id?;
    let dropped = state.capture.pdus.dropped_partitions(id);
    let fetch_offset_of = |entry: &PartitionEntry| state.partitions.lags.fetch_offset(id, entry.range.at, entry.offset);
    let kind = dissection.body?;
    let sent = match dissection.request {
        Some(request) if kind.id == PRODUCE_RESPONSE.id => state.partitions.appends.awaited(request),
        _ => &[],
    };
    let mut traffic = MessageTraffic::read(
        kind,
        &body,
        is_complete,
        dropped,
        |entry| RequestAppends(sent).sent_to(entry),
        fetch_offset_of,
        &state.names,
    );
    if !dissection.has_credible_throttle(tape, state.connection(pdu.connection)) {
        traffic.throttle = TimeDelta::ZERO;
    }
    if dissection.direction == Direction::Response && pdu.is_too_late(state.connection(pdu.connection)) {
        traffic.discard_records();
    }
    Some(traffic)
}

/// The PDUs and frames that have passed a filter, and their totals.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// Whether there is no filter and each PDU is passed only once. Then nothing is stored for each PDU.
    is_all: bool,
    /// Whether there is no filter. That also selects the frames that the host never offers to a filter, such as a bare ACK.
    pub(crate) is_unfiltered: bool,
    /// A bit for each [`PduId`].
    pdus: Vec<u64>,
    /// The frames with findings about connections.
    frames: HashSet<u32>,
    /// The servers of the PDUs, unless all are selected.
    pub(crate) servers: HashSet<Endpoint>,
    /// The number of PDUs, excluding stray bytes.
    pub(crate) messages: u64,
    /// The number of those PDUs that were decrypted from TLS.
    pub(crate) messages_decrypted: u64,
    /// The records that producers have sent.
    pub(crate) records_produced: ProducedRecords,
    /// The number of records that consumers have fetched.
    pub(crate) records_consumed: u64,
}

impl Selection {
    /// A selection that contains everything. The host must pass each PDU only once.
    pub(crate) fn all() -> Selection {
        Selection {
            is_all: true,
            is_unfiltered: true,
            ..Selection::default()
        }
    }

    /// Adds a PDU. Returns false if it was already added.
    pub(crate) fn add(&mut self, pdu: &TappedPdu) -> bool {
        if !self.is_all {
            if self.contains(pdu.id) {
                return false;
            }
            let (word, mask) = bit_position(pdu.id);
            if word >= self.pdus.len() {
                self.pdus.resize(word + 1, 0);
            }
            self.pdus[word] |= mask;
            self.servers.insert(pdu.server);
        }

        if !pdu.is_stray {
            self.messages += 1;
            self.messages_decrypted += u64::from(pdu.is_decrypted);
        }
        for traffic in &pdu.traffic.topics {
            match traffic.usage {
                TopicUse::Produce => self.records_produced.add(traffic.produced),
                TopicUse::Consume if pdu.is_replica => {}
                TopicUse::Consume => self.records_consumed += u64::from(traffic.records),
            }
        }
        true
    }

    /// Adds a frame that has findings about its connection.
    pub(crate) fn add_frame(&mut self, frame: u32) {
        self.frames.insert(frame);
    }

    /// Whether a PDU has passed the filter.
    pub(crate) fn contains(&self, pdu: PduId) -> bool {
        let (word, mask) = bit_position(pdu);
        self.is_all || self.pdus.get(word).is_some_and(|bits| bits & mask != 0)
    }

    /// Whether a PDU, or a frame with a finding about its connection, has passed the filter.
    pub(crate) fn contains_place(&self, place: PduOrFrame) -> bool {
        match place {
            PduOrFrame::Pdu(pdu) => self.contains(pdu),
            PduOrFrame::Frame(frame) => self.is_unfiltered || self.frames.contains(&frame),
        }
    }

    /// A predicate for the episodes that the filter selects. That takes an episode's first or last occurrence, a packet
    /// that it cites, or any occurrence of one of its causes. Without a filter, all episodes are selected.
    pub(crate) fn episode_filter(&self, analysis: &Analysis) -> impl Fn(&Episode) -> bool {
        let mut findings = HashSet::default();
        if !self.is_unfiltered {
            let occurrences = analysis.engine().log.occurrences();
            findings.extend(
                occurrences
                    .filter(|(place, _)| self.contains_place(*place))
                    .map(|(_, finding)| finding),
            );
        }
        move |episode| {
            let failure = &episode.failure;
            let cited = failure.citations.iter().flat_map(|citation| &citation.places);
            let mut evidence = cited.chain([&failure.first, &failure.last]);
            let has_evidence = self.is_unfiltered || evidence.any(|at| self.contains_place((*at).into()));
            let mut causes = episode.causes.iter().copied().chain(failure.earlier_cause());
            has_evidence || causes.any(|cause| findings.contains(&cause))
        }
    }
}

/// The index of the word in [`Selection::pdus`] that has the bit of a PDU, and the mask for that bit.
fn bit_position(pdu: PduId) -> (usize, u64) {
    (pdu.0 as usize / 64, 1 << (pdu.0 % 64))
}
