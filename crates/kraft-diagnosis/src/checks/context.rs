//! The input of a check: a message or an event of a connection, and the state before it.

use kraft_net::ports::{is_common_broker_port, is_variant_of, may_be_typo_of};
use kraft_net::tls::TlsEvent;
use kraft_net::{Exchange, ForeignProtocol, Side, TcpEvent, TcpFrame};
use kraft_protocol::schema::messages::{API_VERSIONS_REQUEST, INIT_PRODUCER_ID_RESPONSE};
use kraft_protocol::util::{Endpoint, FrameRef, Name, NameKind, TimeDelta, Timestamp};
use kraft_state::facts::{ClientKey, ClusterName, Facts, RequestInfo, raft_node_id};
use kraft_state::thresholds::{
    EPISODE_GAP, LATE_RESPONSE, MAX_NORMAL_WAIT, NODE_RETRY_INTERVAL, REPEATED, STALE, WRONG_ADDRESS,
};
use kraft_state::{
    Broker, Client, ClientRole, ClusterKey, Connection, HostFacts, Occurrences, PendingRequest, SaslTurn, Server,
    ServerKind, Session, State,
};

use crate::{Argument, Attributes, Component, Detail, Episode, Failure, FindingOrigin, Persistence, Rule, say};

/// The minimum number of unanswered SYNs for a controller to count as unreachable. TCP doubles its intervals.
pub(super) const SYNS: u32 = 4;

/// A message and what was known before it: the input of a check.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The message.
    pub(crate) facts: &'a Facts<'a>,
    /// The state before the message.
    pub(crate) state: &'a State,
    /// The session of the connection: versions, user and node ids.
    pub(crate) session: &'a Session,
    /// The cluster and the broker that it is about.
    pub(crate) subject: Option<(ClusterName, i32)>,
    /// The state of that broker.
    pub(crate) broker: Option<&'a Broker>,
    /// For a response: its request, if that was captured.
    pub(crate) exchange: Option<&'a Exchange<PendingRequest>>,
}

impl<'a> Context<'a> {
    /// Combines a message with what was known about its subject.
    pub fn new(facts: &'a Facts<'a>, exchange: Option<&'a Exchange<PendingRequest>>, state: &'a State) -> Context<'a> {
        let subject = facts.broker();
        let session = &state.connection(facts.connection).session;
        Context {
            facts,
            state,
            session,
            subject,
            exchange,
            broker: subject.and_then(|(cluster, id)| state.broker(cluster, id)),
        }
    }

    /// The message as the origin of findings. They are about the broker, node or client that has sent the request.
    pub(crate) fn origin(&self) -> FindingOrigin {
        let node = self.requesting_node();
        FindingOrigin {
            location: self.facts.pdu_ref().into(),
            event: None,
            component: node.unwrap_or(self.requests()),
            attributes: Attributes {
                cluster: node.and_then(Component::node).map(|node| node.cluster),
                server: Some(self.facts.server),
                ..Attributes::default()
            },
        }
    }

    /// The broker or quorum node that has sent the request.
    fn requesting_node(&self) -> Option<Component> {
        if let Some((cluster, id)) = self.subject {
            return Some(Component::Broker(self.state.node_in(cluster, id)));
        }
        if let Some((message, cluster)) = self.facts.quorum_message {
            let sender = message.content.sender(message.leader).filter(|id| *id >= 0);
            if let Some(node) = sender.or_else(|| self.facts.request_info.quorum_request()?.node) {
                return Some(Component::Node(self.state.node_in(cluster, node)));
            }
        }
        let node = raft_node_id(&self.state.names.bytes(self.facts.client.id?))?;
        Some(Component::Node(self.cluster().node(node)))
    }

    /// The cluster of the message: the one that a node claims, or else that of the server.
    pub(crate) fn cluster(&self) -> ClusterKey {
        match self.state.cluster_of_node(self.facts) {
            Some(cluster) => self.state.cluster_key(cluster),
            None => self.state.cluster_at(self.facts.server),
        }
    }

    /// The requests of the client with the API of the message.
    pub(crate) fn requests(&self) -> Component {
        Component::Client(self.facts.client, Some(self.facts.kind.key))
    }

    /// The detail for episodes that end when a request with the API of this message succeeds as a whole.
    pub(crate) fn api(&self) -> Detail {
        Detail::Api(self.facts.kind.key)
    }

    /// The path from the client's host to the server.
    pub(crate) fn endpoint(&self) -> Component {
        Component::Endpoint {
            client_host: self.facts.client.host,
            server: self.facts.server,
        }
    }

    /// A name in the message.
    pub(crate) fn name(&self, kind: NameKind, bytes: &[u8]) -> Name {
        self.state.names.intern(kind, bytes)
    }

    /// The group or the transactional id that the request of a response is for.
    pub(crate) fn group_or_transaction(&self) -> Option<Name> {
        match self.facts.request_info {
            RequestInfo::Lookup(of) => Some(*of),
            asked if asked.group_request().is_some() => Some(asked.group_request()?.group),
            _ if self.facts.kind.id == INIT_PRODUCER_ID_RESPONSE.id => self.requested_id(NameKind::Id),
            _ => None,
        }
    }

    /// The group id (`NameKind::Group`) or the transactional id (`NameKind::Id`) in the request of a response.
    pub(crate) fn requested_id(&self, kind: NameKind) -> Option<Name> {
        self.state.connections.request_ids.first(kind, self.facts.request)
    }

    /// The state of the connection.
    pub(crate) fn connection(&self) -> &'a Connection {
        self.state.connection(self.facts.connection)
    }

    /// The state of the client.
    pub(crate) fn known_client(&self) -> Option<&'a Client> {
        self.state.clients.get(self.facts.client)
    }
}

/// An event on a connection, other than a Kafka message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NetworkEvent {
    /// TCP shows it.
    Tcp(TcpEvent),
    /// The records of TLS show it.
    Tls(TlsEvent),
    /// The server answers in another protocol.
    ForeignResponse(ForeignProtocol),
    /// DNS does not know a host name that the client first looked up right after an encrypted response from the server.
    UnknownHost {
        /// The host name in the DNS query.
        name: Name,
        /// The DNS server.
        resolver: Name,
        /// The time of the first failure.
        since: Timestamp,
    },
}

impl NetworkEvent {
    /// The label of the event in a diagram, and whether the client causes it. That is `None` if either side may.
    pub(crate) const fn description(&self) -> (&'static str, Option<bool>) {
        match self {
            NetworkEvent::Tcp(TcpEvent::Syn) => ("TCP: opens a connection", Some(true)),
            NetworkEvent::Tcp(TcpEvent::SynRetransmitted) => ("TCP: retransmits the SYN", Some(true)),
            NetworkEvent::Tcp(TcpEvent::SynAfterAccept) => ("TCP: repeats the SYN after the SYN-ACK", Some(true)),
            NetworkEvent::Tcp(TcpEvent::Accepted) => ("TCP: accepts the connection", Some(false)),
            NetworkEvent::Tcp(TcpEvent::Refused) => ("TCP: refuses the connection", Some(false)),
            NetworkEvent::Tcp(TcpEvent::Unreachable(_)) => ("ICMP: the SYN was not delivered", Some(false)),
            NetworkEvent::Tcp(TcpEvent::Closed) => ("TCP: closes the connection", None),
            NetworkEvent::Tcp(TcpEvent::DataRetransmitted) => ("TCP: retransmits unacknowledged data", Some(true)),
            NetworkEvent::Tls(TlsEvent::Established) => ("TLS: the handshake succeeds", Some(false)),
            NetworkEvent::Tls(TlsEvent::Failed(_)) => ("TLS: the handshake fails", None),
            NetworkEvent::Tls(TlsEvent::RequestRetried) => {
                ("TLS: sends more data while a request is outstanding", Some(true))
            }
            NetworkEvent::Tls(TlsEvent::Undecrypted { .. }) => ("TLS: encrypted data", None),
            NetworkEvent::ForeignResponse(_) => ("A response in another protocol", Some(false)),
            NetworkEvent::UnknownHost { .. } => ("DNS: the name does not exist (NXDOMAIN)", None),
        }
    }
}

/// An event of a connection and what was known before it: the input of a check.
#[derive(Clone, Copy, Debug)]
pub struct EventContext<'a> {
    /// The event to check.
    pub event: &'a NetworkEvent,
    /// The frame and its time.
    pub at: FrameRef,
    /// The state of TCP after the frame, for an event of TCP.
    pub tcp: Option<&'a TcpFrame>,
    /// The side of the client.
    pub side: Side,
    /// The client's host, and the last client id on the connection, if there is one.
    pub client: ClientKey,
    /// The host and port of the side opposite the client.
    pub server: Endpoint,
    /// The connection, if anything was read on it.
    pub connection: Option<&'a Connection>,
    /// The state before the event.
    pub state: &'a State,
}

impl<'a> EventContext<'a> {
    /// The path from the client's host to the server.
    pub(crate) const fn endpoint(&self) -> Component {
        Component::Endpoint {
            client_host: self.client.host,
            server: self.server,
        }
    }

    /// The host that the client's packets come from. Unlike the client in a PROXY header, a load balancer is known from the
    /// SYN on, so evidence that includes the opening of a connection belongs to it.
    pub(crate) fn sending_host(&self) -> Name {
        let balancer = self.connection.and_then(|connection| connection.balancer);
        balancer.map_or(self.client.host, |(_, balancer)| balancer.host)
    }

    /// The client's host, for the words of a symptom.
    pub(crate) const fn host(&self) -> Argument {
        Argument::Party(self.client.host)
    }

    /// The event as a failed attempt. It only names the client if that has spoken Kafka.
    pub(crate) fn failure(&self, symptom: &'static Rule) -> Failure {
        let mut failure = Failure::new(symptom, self.at);
        failure.attributes.server = Some(self.server);
        failure.attributes.client = self.kafka_client();
        failure
    }

    /// Cites the event for a failure, and the data that has led to it, unless Kafka messages show that.
    pub(crate) fn with_last_data(&self, failure: Failure) -> Failure {
        let Some(connection) = self.connection.filter(|connection| connection.client.is_none()) else {
            return failure;
        };
        let summary = failure.symptom.info.summary;
        let mut failure = failure.shown_by(self.at, summary);
        for (side, sender) in [(self.side, "client"), (self.side.other(), "server")] {
            if let Some(at) = connection.latency.wire.last_data_of(side) {
                let frame = self.at.frame;
                failure = failure.shown_by(
                    at,
                    say!("The last data from the {sender} before frame {frame}", sender, frame),
                );
            }
        }
        failure
    }

    /// The client, if it has sent a Kafka request on the connection.
    pub(crate) fn kafka_client(&self) -> Option<ClientKey> {
        self.connection?.client?;
        Some(self.client)
    }

    /// Whether the server has [the port of controllers](State::is_controller_port).
    pub(crate) fn has_controller_port(&self) -> bool {
        self.state.is_controller_port(self.client.host, self.server)
    }

    /// Whether the server is a controller: it has responded as one, or it has the controller port and controllers were
    /// seen on related hosts.
    pub(crate) fn is_at_controller(&self) -> bool {
        let has_their_port = self.has_controller_port() && !is_common_broker_port(self.server.port);
        self.known_server().is_controller || (has_their_port && self.hosts().has_controllers())
    }

    /// The facts about the hosts at both ends, and those that are related to them.
    pub(crate) fn hosts(&self) -> HostFacts {
        self.state.path_facts(self.client.host, self.server)
    }

    /// Whether another controller of the server's cluster has responded after `since`, and recently.
    pub(crate) fn has_other_controller_responded(&self, since: Timestamp) -> bool {
        let cluster = self.state.cluster_on_path(self.client.host, self.server);
        self.state
            .activity_in(cluster)
            .has_other_controller_responded(self.server, since, self.at.time)
    }

    /// The event as a failure that is only counted, because a single one means nothing. Its episode has no entry in the
    /// report until it gets a finding.
    pub(crate) fn tally(&self, symptom: &'static Rule) -> Failure {
        self.failure(symptom).lasting(Persistence::Final).max_gap(EPISODE_GAP)
    }

    /// The state of TCP after the frame, if the current event is `event`.
    pub(crate) fn after(&self, event: TcpEvent) -> Option<&'a TcpFrame> {
        if *self.event == NetworkEvent::Tcp(event) {
            self.tcp
        } else {
            None
        }
    }

    /// The state of TCP, if the client has closed the connection.
    pub(crate) fn closed_by_client(&self) -> Option<&'a TcpFrame> {
        self.after(TcpEvent::Closed).filter(|tcp| tcp.sender == self.side)
    }

    /// Whether the server may have answered although the capture does not show it.
    pub(crate) fn may_lack_answer(&self) -> bool {
        self.connection
            .is_some_and(|connection| connection.transport.gaps.may_hide_response())
    }

    /// The state of TCP, if the server has closed the connection.
    pub(crate) fn closed_by_server(&self) -> Option<&'a TcpFrame> {
        self.after(TcpEvent::Closed).filter(|tcp| tcp.sender != self.side)
    }

    /// The request to which the server has to respond next. `None` if there is none, or if decryption has stopped.
    pub fn pending_request(&self) -> Option<&'a Exchange<PendingRequest>> {
        self.connection
            .filter(|connection| !connection.tls.has_stopped_decrypting())?
            .exchanges
            .next_expected()
    }

    /// Whether the pending request is ApiVersions. Kafka responds to it even before SASL authentication.
    pub(crate) fn asks_versions(&self) -> bool {
        self.pending_request()
            .is_some_and(|call| call.api.key == API_VERSIONS_REQUEST.key)
    }

    /// Whether the pending request went to a controller that does not support its API. A controller then closes the
    /// connection.
    pub(crate) fn asks_controller_in_vain(&self) -> bool {
        let offer = self
            .connection
            .and_then(|connection| connection.session.api_versions.as_ref());
        offer
            .zip(self.pending_request())
            .is_some_and(|(offer, call)| offer.is_controller_listener() && !offer.supports(call.api.key))
    }

    /// Whether the client is known to have sent no ApiVersions request on any connection. Some clients only send it on
    /// their first connection.
    pub(crate) fn has_pinned_versions(&self) -> bool {
        let mut connections = self.state.connections_of(self.client).chain(self.connection);
        connections.all(|it| !it.session.has_sent_api_versions && !it.transport.gaps.lacks_start)
    }

    /// The connections on which the server has responded to more than ApiVersions from this client, and that are open
    /// or were just in use. They show how the listener works now.
    pub(crate) fn served_connections(&self) -> impl Iterator<Item = &'a Connection> {
        let connections = self.state.connections_of(self.client).chain(self.connection);
        connections.filter(|connection| {
            let usage = &connection.usage;
            let is_recent = usage
                .last_response
                .is_some_and(|last| self.at.time - last.frame.time < STALE);
            usage.is_served && connection.server() == Some(self.server) && (is_recent || !connection.is_closed())
        })
    }

    /// Who has to send the next message of an unfinished SASL authentication.
    pub(crate) fn pending_sasl_step(&self) -> Option<SaslTurn> {
        self.connection?.session.sasl_turn
    }

    /// Whether the client has sent something, and the server nothing. A FIN counts as one byte.
    pub fn is_unanswered(&self) -> bool {
        let has_spoken = |side: Side| Some(self.tcp?.sent[side]? > 1);
        has_spoken(self.side) == Some(true) && has_spoken(self.side.other()) == Some(false)
    }

    /// The state of the server before the event.
    pub(crate) fn known_server(&self) -> Server {
        self.state.endpoints.servers.get(self.server)
    }
}

/// Whether a client is a broker or a controller.
pub(super) fn is_node(client: ClientKey, state: &State) -> bool {
    state.role_of(client) != ClientRole::Application
}

/// Whether the attempts of a host look like those of a node that tries to reach a controller.
pub(super) fn is_like_node(
    client_host: Name,
    server: Endpoint,
    is_answered: bool,
    attempts: &Occurrences,
    state: &State,
) -> bool {
    let duration = attempts.duration();
    let is_repeated = attempts.count >= 2 * REPEATED && duration >= LATE_RESPONSE;
    let has_pace = |interval: TimeDelta| is_repeated && duration <= interval * i64::from(attempts.count);
    match state.server_kind(client_host, server) {
        None => false,
        Some(ServerKind::Controller) if state.endpoints.servers.has_node(client_host) => is_repeated,
        Some(ServerKind::ConfiguredPort) if state.seeks_leader(client_host) => is_repeated,
        // The kernel retransmits an unanswered SYN for any program, so the retry interval does not identify a node.
        Some(ServerKind::NearControllerPort(port)) if !is_answered => {
            may_be_typo_of(server.port, port) && duration >= WRONG_ADDRESS
        }
        Some(ServerKind::ConfiguredPort) if !is_answered => attempts.count >= 2 * SYNS,
        // Without other evidence, only the retry interval tells a node from other programs. If the port looks like a
        // mix-up of the controller port, allow twice the interval, for a slow machine.
        Some(ServerKind::NearControllerPort(port)) if is_variant_of(server.port, port) => {
            has_pace(NODE_RETRY_INTERVAL * 2)
        }
        Some(_) => has_pace(NODE_RETRY_INTERVAL),
    }
}

/// Whether failures have gone on for too long to pass by themselves.
pub(super) fn has_lasted(streak: &Occurrences) -> bool {
    streak.count >= REPEATED && streak.duration() >= MAX_NORMAL_WAIT
}

/// The state of the broker that an episode is about.
pub(super) fn broker_of<'a>(episode: &Episode, state: &'a State) -> Option<&'a Broker> {
    state.cluster.brokers.all.get(&episode.component.node()?)
}
