//! Detects clients that give up, which counts as a problem. Many programs exit at their first error, long before their
//! attempts could add up to a problem.

use foldhash::HashSet;
use kraft_net::seen;
use kraft_protocol::schema::messages::METADATA_REQUEST;
use kraft_protocol::util::{Endpoint, Name, is_loopback};
use kraft_state::facts::ClientKey;
use kraft_state::facts::redirects::REDIRECTS;
use kraft_state::thresholds::{GIVING_UP, MIN_SUSTAINED_TIME, REPEATED};
use kraft_state::{Connection, LEADER_NOT_AVAILABLE, State, UNKNOWN_TOPIC, is_ipv6, is_workload_api};

use crate::checks::context::is_node;
use crate::{Component, Engine, Episode, Failure};

/// The successes of the clients and their hosts by the end of the capture, and the hosts that are still trying.
pub(super) struct ClientSuccesses<'a> {
    state: &'a State,
    /// The clients that have succeeded beyond their bootstrap requests.
    working_clients: HashSet<ClientKey>,
    /// The hosts that any server has served.
    served_hosts: HashSet<Name>,
    /// The hosts that have a connection open.
    connected_hosts: HashSet<Name>,
    /// The hosts that have just opened a connection, which has no request yet and so could be any client's.
    connecting_hosts: HashSet<Name>,
    /// The address kinds of the hosts that were served or are connected. Each kind is stored once with `None`, and once
    /// with each client id on such a host.
    successful_kinds: HashSet<(AddressKind, Option<Name>)>,
}

impl<'a> ClientSuccesses<'a> {
    /// Collects the successes that the checks have recorded, and the open connections.
    pub(super) fn new(state: &'a State, engine: &Engine) -> ClientSuccesses<'a> {
        let mut working_clients = HashSet::default();
        let mut served_hosts = HashSet::default();
        for component in engine.working() {
            match component {
                Component::Endpoint { client_host, .. } => _ = served_hosts.insert(client_host),
                Component::Client(_, Some(api)) if !is_workload_api(api) => {}
                _ => working_clients.extend(component.client()),
            }
        }
        let open = state.connections().filter(|connection| !connection.is_closed());
        let connected_hosts = open.map(|connection| connection.endpoints[connection.likely_client()].host);
        let connected_hosts: HashSet<Name> = connected_hosts.collect();
        let successful = &served_hosts | &connected_hosts;
        let mut successful_kinds: HashSet<_> = successful
            .iter()
            .map(|host| (AddressKind::of(*host, state), None))
            .collect();
        for client in state.client_keys() {
            if successful.contains(&client.host) {
                successful_kinds.insert((AddressKind::of(client.host, state), client.id));
            }
        }
        ClientSuccesses {
            successful_kinds,
            state,
            working_clients,
            served_hosts,
            connected_hosts,
            connecting_hosts: connecting_hosts(state),
        }
    }

    /// Whether any server has served a client on this host.
    pub(super) fn is_served(&self, host: Name) -> bool {
        self.served_hosts.contains(&host)
    }

    /// Whether a client has succeeded beyond its bootstrap requests. This is assumed for a client that was evicted.
    fn may_have_worked(&self, client: ClientKey) -> bool {
        self.working_clients.contains(&client) || self.state.was_evicted(client)
    }

    /// Whether a client has sent more than its bootstrap requests, and so has found a broker.
    pub(super) fn has_begun_work(&self, client: ClientKey) -> bool {
        let mut connections = self.state.connections_of(client);
        self.may_have_worked(client) || connections.any(|connection| connection.usage.activity.is_some())
    }

    /// Whether the client or the host of an open episode has stopped trying.
    pub(super) fn has_given_up(&self, episode: &Episode) -> bool {
        let failure = &episode.failure;
        let counts = !failure.is_excused() && failure.seen().duration() >= failure.grace();
        match episode.component {
            Component::Endpoint { client_host, .. } => counts && self.has_left_unserved(client_host, failure),
            Component::Client(client, _) => {
                let counts = counts && !is_normal_step(episode, self.state);
                self.has_stopped_retrying(client, failure) || (counts && self.has_exited_without_result(client))
            }
            _ => false,
        }
    }

    /// Whether an application that was captured from its start has never succeeded beyond its bootstrap requests, has
    /// closed a connection itself, and has none open.
    pub(super) fn has_exited_without_result(&self, client: ClientKey) -> bool {
        let state = self.state;
        let has_bootstrapped = state
            .clients
            .get(client)
            .is_some_and(|known| known.brokers.is_some() || known.coordinator_group.is_some());
        // With acks=0, no response would show a success.
        let has_ended = |connection: &Connection| {
            connection.is_closed() && connection.is_captured_whole() && !connection.usage.is_one_way
        };
        has_bootstrapped
            && !is_node(client, state)
            && !self.may_have_worked(client)
            && !self.connecting_hosts.contains(&client.host)
            && state.connections_of(client).all(has_ended)
            && state.connections_of(client).any(is_closed_when_done)
    }

    /// Whether a client has retried for a while in vain, and has then closed all its connections.
    fn has_stopped_retrying(&self, client: ClientKey, episode: &Failure) -> bool {
        if episode.attempts < REPEATED || episode.seen().duration() < GIVING_UP {
            return false;
        }
        let has_ended = |connection: &Connection| {
            let activity = connection.usage.activity;
            let has_gone_on =
                activity.is_some_and(|work| work.last_request_at - episode.last.at.time > MIN_SUSTAINED_TIME);
            connection.is_closed_by_client() && !has_gone_on
        };
        self.state.connections_of(client).next().is_some() && self.state.connections_of(client).all(has_ended)
    }

    /// Whether a host was served by no server, and has no connection open.
    fn has_left_unserved(&self, host: Name, episode: &Failure) -> bool {
        // A few encrypted responses after the failure may be all that the client wanted.
        let contact = self.state.clients.encrypted.contacts.get(&host);
        let may_be_served = contact.is_some_and(|contact| contact.opened_at > Some(episode.last.at.time));
        let is_connected = self.connected_hosts.contains(&host) || self.connecting_hosts.contains(&host);
        // Nodes start in any order, and keep trying.
        let is_of_node = episode
            .attributes
            .client
            .is_some_and(|client| is_node(client, self.state));
        !self.is_served(host)
            && !may_be_served
            && !is_connected
            && !is_of_node
            && !self.may_work_from_other_address(host, episode)
    }

    /// Whether `host` may be another address of a machine that was served or is connected. Nothing in a capture ties
    /// the addresses of one host together, but a client has the same id on all of them.
    fn may_work_from_other_address(&self, host: Name, episode: &Failure) -> bool {
        let other_kinds: &[AddressKind] = match AddressKind::of(host, self.state) {
            AddressKind::Loopback => &[AddressKind::Loopback, AddressKind::Ipv4, AddressKind::Ipv6],
            AddressKind::Ipv4 => &[AddressKind::Ipv6],
            AddressKind::Ipv6 => &[AddressKind::Ipv4],
        };
        let id = episode.attributes.client.and_then(|client| client.id);
        other_kinds
            .iter()
            .any(|kind| self.successful_kinds.contains(&(*kind, id)))
    }
}

/// Whether an error is a redirect, or has told a tool that it has to create a topic which now exists.
fn is_normal_step(episode: &Episode, state: &State) -> bool {
    let is_metadata = matches!(episode.component, Component::Client(_, Some(api)) if api == METADATA_REQUEST.key);
    match (episode.failure.attributes.error, episode.failure.attributes.target) {
        (Some(UNKNOWN_TOPIC), Some(target)) if is_metadata => state
            .partitions
            .failing_topics
            .get(&(target.topic, UNKNOWN_TOPIC))
            .is_none(),
        (code, _) => code.is_some_and(|code| REDIRECTS.contains(&code) || code == LEADER_NOT_AVAILABLE),
    }
}

/// The kinds of address that one host may have at the same time.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum AddressKind {
    Loopback,
    Ipv4,
    Ipv6,
}

impl AddressKind {
    fn of(host: Name, state: &State) -> AddressKind {
        if is_loopback(&state.names.bytes(host)) {
            AddressKind::Loopback
        } else if is_ipv6(Endpoint::host_only(host), &state.names) {
            AddressKind::Ipv6
        } else {
            AddressKind::Ipv4
        }
    }
}

/// Whether the client has closed a connection after all its responses. librdkafka drops its bootstrap connection without
/// waiting for them, and then connects to the advertised address.
fn is_closed_when_done(connection: &Connection) -> bool {
    let last_response = connection.usage.last_response;
    let has_late_response = last_response.is_some_and(|response| response.is_too_late);
    connection.is_closed_by_client() && connection.exchanges.is_empty() && !has_late_response
}

/// The hosts with a new connection to a port of Kafka that has neither failed nor carried a request.
fn connecting_hosts(state: &State) -> HashSet<Name> {
    let mut hosts = HashSet::default();
    for (_, stream) in state.connections.streams.iter() {
        let tcp = &stream.tcp;
        let Some(client) = tcp.client else { continue };
        let has_failed =
            tcp.completeness & (seen::FIN | seen::RST) != 0 || (tcp.completeness == seen::SYN && tcp.syns > 1);
        let has_request = stream
            .connection
            .is_some_and(|id| state.connection(id).client.is_some());
        let is_new = state.now - stream.last_frame.time < MIN_SUSTAINED_TIME;
        if is_new && !has_failed && !has_request && state.may_be_kafka_server(stream.addresses[client.other()]) {
            hosts.extend(state.names.known_host(stream.addresses[client].ip()));
        }
    }
    hosts
}
