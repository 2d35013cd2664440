//! A client finds no broker at the addresses that it was given.

use std::net::IpAddr;

use foldhash::{HashMap, HashSet};
use kraft_net::DnsKind;
use kraft_protocol::schema::messages::METADATA_RESPONSE;
use kraft_protocol::util::{Endpoint, FindingId, Name, NameKind, is_loopback};
use kraft_protocol::views::{MetadataResponse, View};
use kraft_state::facts::{BrokerAddress, BrokerList, ClientKey, metadata};
use kraft_state::thresholds::{
    BOOTSTRAP_INTERVAL, GIVING_UP, LATE_RESPONSE, MAX_SEARCH_DOMAIN_DELAY, MIN_SUSTAINED_TIME, REPEATED, RESTART,
};
use kraft_state::{Client, Connection, HostSet, LookupSeries, State, is_ipv6};

use super::encrypted;
use super::step::{CANNOT_CONNECT, FailedStep, UNKNOWN_HOST};
use super::unidentified::is_serious;
use crate::checks::context::{Context, EventContext, is_node};
use crate::checks::giving_up::ClientSuccesses;
use crate::checks::words::{describe_shared_address, the_client};
use crate::{
    Circumstance, Component, Detail, Episode, Failure, FailureSink, Finalizer, Finding, LIKELY, Persistence, Recorder,
    Sentence, any_of, node_id, rules, say,
};

rules! {
    /// Fires when a client gets broker addresses from Metadata or FindCoordinator but sends only bootstrap requests,
    /// and either keeps asking or is given a loopback address by a remote broker. The capture may just lack the
    /// client's traffic to the other brokers.
    problem NEVER_CONNECTS = "never_connects", "Client gets metadata but connects to no broker", state;
    /// Fires when a client that is not a broker or controller gets an ApiVersions response from a controller listener,
    /// and gets no further than ApiVersions and SASL on any connection. An admin client with `bootstrap.controllers`
    /// counts only if it gets no further either, for example because its authentication fails.
    problem CLIENT_AT_CONTROLLER = "client_at_controller", "Client is connected to a controller, not a broker";
    /// Fires when DNS lookups of an advertised host name get an error or no address, or a client keeps asking for
    /// broker addresses without being seen to use them. With undecrypted TLS, it fires when a name first looked up
    /// right after a server's response keeps failing to resolve.
    cause ADVERTISED_NAME = "advertised_name", Warn, Response,
        "Client cannot resolve, or does not connect to, the address that a broker advertises";
    /// Fires when a Metadata response lists two or more brokers with the same host and port. This is harmless if a
    /// Kafka-aware proxy at that address routes each request to the right broker.
    note BROKERS_SHARE_ADDRESS = "brokers_share_address", Note, Sequence, "Several brokers advertise the same address";
}

const CHECK_NAMES: &str = "Check advertised.listeners on the brokers: clients must be able to resolve each name";

/// Where to look if an address is only known from FindCoordinator. Kafka returns the same addresses there as in Metadata.
pub(super) const CHECK_COORDINATOR_ADDRESS: &str = "No Metadata response in the capture lists this address. Compare it \
    with the one that kafka-broker-api-versions.sh shows for that broker. If they differ, look for a proxy that does not \
    rewrite FindCoordinator responses";

/// Checks the addresses in a Metadata or FindCoordinator response.
pub(super) fn on_addresses(context: &Context, out: &mut Recorder) {
    never_connects(context, out);
    shared_address(context, out);
}

/// The cause of a failed DNS lookup of a client whose Metadata responses are encrypted.
pub(super) fn name_behind_tls(context: &EventContext) -> Option<Finding> {
    let (name, server) = encrypted::unresolvable_name(context)?;
    let cause = say!(
        "{server} {LIKELY}advertises {name}, which DNS cannot resolve",
        LIKELY,
        server,
        name
    );
    Some(ADVERTISED_NAME.says(cause.likely(), CHECK_NAMES))
}

/// Records that DNS has resolved the name of the recorder's endpoint after all.
pub fn on_name_resolved(out: &mut Recorder) {
    out.recovery(out.origin.component, Detail::Whole, any_of(&[&UNKNOWN_HOST]));
}

/// Judges each advertised address by what has happened to it, and the clients by whether they have found a broker.
pub(super) fn at_end(state: &State, successes: &ClientSuccesses, out: &mut Finalizer) {
    let hosts = progress_by_origin(state, successes);
    for (host, lookups) in state.endpoints.lookups.failures() {
        unresolved_name(host, lookups, &hosts, state, out);
    }
    out.qualify(&[&UNKNOWN_HOST, &CANNOT_CONNECT], Circumstance::GaveUp, |episode, _| {
        let progress = origin_at_unreached_address(episode, state).and_then(|origin| hosts.get(&origin).copied());
        progress.is_some_and(HostProgress::has_given_up)
    });

    judge_unused_addresses(state, successes, out);

    for (key, client) in state.clients.all.iter() {
        if let Some(failure) = at_controller(key, client, state) {
            out.failure(Component::Client(key, None), failure);
        }
    }
}

/// Decides which `never_connects` episodes to keep. One is dropped if a failed DNS lookup or connection already shows
/// why its client reaches no broker.
fn judge_unused_addresses(state: &State, successes: &ClientSuccesses, out: &mut Finalizer) {
    let serious = out
        .engine()
        .episodes()
        .filter(|episode| is_serious(episode) && !episode.failure.is_mitigated());
    let failing: HashSet<Origin> = serious
        .filter_map(|episode| origin_at_unreached_address(episode, state))
        .collect();
    let mut working_paths = HashSet::default();
    for connection in state
        .connections()
        .filter(|connection| connection.usage.activity.is_some())
    {
        working_paths.insert((
            connection.endpoints[connection.likely_client()].host,
            connection.server(),
        ));
    }

    let keeps_asking = |episode: &Episode| !episode.causes.is_empty();
    out.drop_if(&[&NEVER_CONNECTS], |episode, _| {
        let Some(client) = episode.component.client() else {
            return true;
        };
        if Origin::all_of(client, state)
            .iter()
            .any(|origin| failing.contains(origin))
        {
            return true;
        }
        // An advertised localhost is correct if Docker forwards a published port from there.
        let is_forwarded = successes.has_begun_work(client)
            || working_paths.contains(&(client.host, episode.failure.attributes.server));
        !keeps_asking(episode) && (is_forwarded || !wants_broker(client, &episode.failure, state))
    });
    out.qualify(&[&NEVER_CONNECTS], Circumstance::FewAttempts, |episode, _| {
        !keeps_asking(episode)
    });
    out.resolve(&[&NEVER_CONNECTS], |episode, _| {
        episode
            .component
            .client()
            .is_some_and(|client| successes.has_begun_work(client))
    });
}

/// How far the clients of a host have got after they were given the addresses of the brokers.
#[derive(Clone, Copy, Default)]
struct HostProgress {
    /// Whether a client has sent more than its bootstrap requests.
    is_at_work: bool,
    /// The last frame of the clients that have exited without doing so.
    exit_frame: Option<u32>,
    /// The latest of the clients.
    client: Option<ClientKey>,
}

impl HostProgress {
    const fn has_given_up(self) -> bool {
        self.exit_frame.is_some() && !self.is_at_work
    }
}

/// The clients that may have tried an advertised address.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Origin {
    Host(Name),
    /// Any client that may have been given the address. Traffic to localhost comes from localhost, whichever address its
    /// client has used before.
    AnyOf(HostSet),
}

impl Origin {
    /// The origin of a connection or a DNS lookup from `host` for an advertised address.
    fn of_attempt(host: Name, advertised: Endpoint, state: &State) -> Origin {
        if is_loopback(&state.names.bytes(host)) {
            Origin::AnyOf(state.host_set(advertised.host))
        } else {
            Origin::Host(host)
        }
    }

    /// The origins that include a client.
    fn all_of(client: ClientKey, state: &State) -> [Origin; 2] {
        [Origin::Host(client.host), Origin::AnyOf(state.host_set(client.host))]
    }
}

/// The progress of each origin that has a client.
fn progress_by_origin(state: &State, successes: &ClientSuccesses) -> HashMap<Origin, HostProgress> {
    let mut by_origin: HashMap<Origin, HostProgress> = HashMap::default();
    for key in state.client_keys() {
        let is_at_work = successes.has_begun_work(key);
        let mut exit_frame = None;
        if !is_at_work && successes.has_exited_without_result(key) {
            let last_frames = state
                .connections_of(key)
                .filter_map(|connection| state.last_frame_of(connection));
            exit_frame = last_frames.map(|last| last.frame).max();
        }
        for origin in Origin::all_of(key, state) {
            let progress = by_origin.entry(origin).or_default();
            progress.is_at_work |= is_at_work;
            progress.client = Some(key);
            progress.exit_frame = progress.exit_frame.max(exit_frame);
        }
    }
    by_origin
}

/// Records failed lookups, if they come from the host of a client and are for an advertised name.
fn unresolved_name(
    host: IpAddr,
    lookups: &LookupSeries,
    hosts: &HashMap<Origin, HostProgress>,
    state: &State,
    out: &mut Finalizer,
) -> Option<FindingId> {
    let (server, id) = state.endpoints.advertised.find_name(&lookups.name)?;
    let client_host = state.names.host(host);
    let progress = hosts.get(&Origin::of_attempt(client_host, server, state))?;
    let seen = lookups.messages;
    let name = state.names.intern(NameKind::Host, &lookups.name);
    let has_resolved = state.endpoints.lookups.has_resolved(host, &lookups.name);
    let is_unanswered = lookups.kind == DnsKind::Query;

    let is_recent =
        state.now - seen.last.time <= MAX_SEARCH_DOMAIN_DELAY && progress.exit_frame < Some(seen.last.frame);
    let may_try_next_domain = seen.count == 1 && is_recent;
    let may_be_other_host = progress.is_at_work && lookups.name.len() > state.names.bytes(server.host).len();
    let has_other_resolver = has_resolved && is_unanswered;
    let is_stopped = state.has_announced_shutdown(state.cluster_at(server).node(id));
    if may_try_next_domain || may_be_other_host || has_other_resolver || is_stopped {
        return None;
    }

    let mut failure =
        FailedStep::of_lookups(lookups, &state.names).failures(client_host, Endpoint::host_only(name), seen);
    if !progress.is_at_work {
        failure.attributes.client = progress.client;
    }
    let mut remedy = CHECK_NAMES;
    if has_resolved || progress.is_at_work {
        if seen.duration() < RESTART {
            return None;
        }
        failure = failure.given(Circumstance::WorksElsewhere);
        remedy = "Check whether that broker is down: Kubernetes and Docker then remove its name. Otherwise check advertised.listeners";
    } else if state.now - seen.first.time >= MIN_SUSTAINED_TIME {
        // Resolvers cache the failure, so the client may keep trying without another query.
        failure = failure.lasting(Persistence::Final);
    }
    let mut episode = out.failure(Component::Endpoint { client_host, server }, failure);
    if is_unanswered {
        return None;
    }
    if state.endpoints.advertised.is_only_coordinator(server) {
        let cause = say!(
            "FindCoordinator returns {address} for broker {id}, but DNS cannot resolve that name",
            id = node_id(id),
            address = server
        );
        return episode.because(ADVERTISED_NAME.says(cause, CHECK_COORDINATOR_ADDRESS));
    }
    let cause = say!(
        "Broker {id} advertises {address}, which DNS cannot resolve",
        id = node_id(id),
        address = server
    );
    episode.because(ADVERTISED_NAME.says(cause, remedy))
}

/// The origin of an open episode, if that is about an advertised address that nobody has reached.
fn origin_at_unreached_address(episode: &Episode, state: &State) -> Option<Origin> {
    let Component::Endpoint { client_host, server } = episode.component else {
        return None;
    };
    // An address that only shares its port with an advertised name may be a spare bootstrap server. After an IPv6
    // address, the client may be about to try IPv4.
    let advertised = state.advertised_to(client_host, server);
    let is_advertised = advertised.is_some_and(|found| {
        (found.is_certain && !is_ipv6(server, &state.names)) || episode.failure.attempts >= REPEATED
    });
    let is_unreached =
        *episode.failure.symptom == CANNOT_CONNECT && is_advertised && !state.endpoints.servers.get(server).is_up;
    if episode.is_open() && (is_unreached || *episode.failure.symptom == UNKNOWN_HOST) {
        let address = advertised.map_or(server, |found| found.address);
        Some(Origin::of_attempt(client_host, address, state))
    } else {
        None
    }
}

/// Whether a client has named a topic or a group, or has stayed after it got all topics. A tool that lists them exits at once.
fn wants_broker(key: ClientKey, episode: &Failure, state: &State) -> bool {
    let has_asked = state
        .clients
        .get(key)
        .is_some_and(|client| client.topic.is_some() || client.coordinator_group.is_some());
    let has_stayed = |connection: &Connection| {
        let span = connection.usage.first_request_at.zip(state.last_frame_of(connection));
        span.is_some_and(|(first, last)| last.time - first >= MIN_SUSTAINED_TIME)
    };
    (has_asked || state.connections_of(key).any(has_stayed)) && state.would_show(key.into(), episode.first.at)
}

/// Checks a response to a client that has only sent bootstrap requests so far. The capture may lack its lookups and its
/// connection attempts, because of a filter or because they are on another host.
fn never_connects(context: &Context, out: &mut Recorder) -> Option<FindingId> {
    let facts = context.facts;
    let client = context.known_client()?;
    // Without TCP headers, the capture would not show an attempt to connect.
    let lacks_tcp = context.connection().transport.gaps.lacks_tcp;
    if lacks_tcp || !facts.errors.is_empty() || context.state.activity_of(client).next().is_some() {
        return None;
    }
    let BrokerAddress { id, host, port } = metadata::first_address(facts.message)?;
    let is_own_host = is_loopback(host) && !facts.is_local;
    let keeps_asking = keeps_asking(context, client);
    let is_for_topic_or_group = || {
        let response = facts.message.cast::<MetadataResponse>();
        response.is_none_or(|response| metadata::listed_topics(response, &context.state.names).next().is_some())
    };
    let is_misdirected = is_own_host && is_for_topic_or_group();
    if !keeps_asking && !is_misdirected {
        return None;
    }

    let host = context.name(NameKind::Host, host);
    let address = Endpoint { host, port };
    let is_in_metadata = facts.kind.id == METADATA_RESPONSE.id || context.state.endpoints.advertised.is_listed(address);
    let (source, evidence) = describe_source(id, address, is_in_metadata);
    let text = say!(
        "{who} got metadata from {server}, but was not seen using {address}, which {source}",
        who = the_client(facts.client),
        server = facts.server,
        address,
        source = source.clone()
    );
    let remedy = if !is_in_metadata {
        CHECK_COORDINATOR_ADDRESS
    } else if is_own_host {
        "For a remote client, that is its own host or container: check advertised.listeners on the brokers"
    } else {
        "Check that the client can resolve this name, and check advertised.listeners on the brokers"
    };
    let mut failure = Failure::new(&NEVER_CONNECTS, facts.pdu_ref())
        .shown_by(facts.pdu_ref(), evidence)
        .saying(text, remedy)
        .lasting(Persistence::Final);
    failure.attributes.server = Some(facts.server);
    let mut episode = out.failure(Component::Client(facts.client, None), failure);
    if !keeps_asking {
        return None;
    }
    let cause = say!(
        "{client} does not connect to {address}, which {source}",
        client = facts.client,
        address,
        source
    );
    episode.because(ADVERTISED_NAME.says(cause.symptom(), remedy).once_per(host))
}

/// Where the address of a broker comes from: as the end of a relative clause, and as the text that cites the response.
fn describe_source(id: i32, address: Endpoint, is_in_metadata: bool) -> (Sentence, Sentence) {
    if is_in_metadata {
        let evidence = say!("Broker {id} advertises {address}", id = node_id(id), address);
        (say!("broker {id} advertises", id = node_id(id)), evidence)
    } else {
        let evidence = say!("The coordinator is broker {id} at {address}", id = node_id(id), address);
        (
            say!("FindCoordinator returns for broker {id}", id = node_id(id)),
            evidence,
        )
    }
}

/// Whether a client keeps requesting the addresses of the brokers. If its connection attempts are not captured, only
/// this distinguishes it from a client that works with another broker. A health check repeats such requests, too, but
/// more slowly.
fn keeps_asking(context: &Context, client: &Client) -> bool {
    let facts = context.facts;
    let state = context.state;
    let Some(search) = client.bootstrap.filter(|search| search.is_ongoing(facts.now)) else {
        return false;
    };
    let duration = facts.now - search.began;
    if search.count + 1 < REPEATED || duration < GIVING_UP || state.host_facts(facts.client.host).has_failed_connection
    {
        return false;
    }
    let is_in_hurry = search.count >= 2 * REPEATED && duration <= BOOTSTRAP_INTERVAL * i64::from(search.count);
    // Kafka's own client opens a second connection when it knows the broker by its address.
    let has_second = client
        .connections
        .iter()
        .any(|id| *id != facts.connection && !state.connection(*id).is_closed());
    let advertiser = state.advertiser_of(facts.server);
    let is_there = advertiser.is_some_and(|advertiser| advertiser.is_certain || has_second);
    !is_there && (client.has_producer_id_or_coordinator || (client.topic.is_some() && is_in_hurry))
}

/// Reports brokers that advertise the same address. This is only a note, because a Kafka-aware proxy may serve all
/// brokers at one address.
fn shared_address(context: &Context, out: &mut Recorder) {
    let Some(response) = context.facts.message.cast::<MetadataResponse>() else {
        return;
    };
    let brokers = BrokerList::read(response, &context.state.names);
    if let Some(cause) = describe_shared_address(&brokers) {
        let remedy = "Unless a proxy there routes to the leaders, each broker that does not listen at that address needs \
            its own one in advertised.listeners";
        let finding = BROKERS_SHARE_ADDRESS
            .says(cause, remedy)
            .once_per(brokers.shared_address);
        out.report(finding);
    }
}

/// The failure of a client that has only reached a controller, which offers no Metadata. An admin client may connect
/// there on purpose (KIP-919), but would soon send further requests. Kafka's own producers and consumers never need a
/// controller.
fn at_controller(key: ClientKey, client: &Client, state: &State) -> Option<Failure> {
    const NOT_ADMIN: [&[u8]; 3] = [b"producer-", b"consumer-", b"console-"];
    let (server, seen) = **client.controller_contact.as_ref()?;
    if client.is_served || is_node(key, state) {
        return None;
    }
    let has_stopped = state.now - seen.first.time >= LATE_RESPONSE
        || key.id.is_some_and(|id| {
            let id = state.names.bytes(id);
            NOT_ADMIN.iter().any(|prefix| id.starts_with(prefix))
        });
    let text = say!(
        "{server} is a controller, not a broker, so {client} gets no metadata there",
        server,
        client = key
    );
    let remedy = "Use a broker's port in `bootstrap.servers`";
    let failure = Failure::repeated(&CLIENT_AT_CONTROLLER, seen).saying(text, remedy);
    Some(
        failure
            .lasting(Persistence::Final)
            .given_if(!has_stopped, Circumstance::Inconclusive),
    )
}
