//! The traffic that a capture has in place of Kafka messages: DNS lookups and connections that fail, and TLS on unknown ports.
//!
//! Nothing proves that this traffic is Kafka's, so it only gets notes. A lasting failure on an assumed port is a warning.

use std::cmp::Reverse;
use std::net::{IpAddr, SocketAddr};

use foldhash::{HashMap, HashSet};

use super::addresses::UNKNOWN_HOST;
use super::connect::CANNOT_CONNECT;
use super::tls::{HANDSHAKE_FAILED, cause_of};
use crate::checks::context::{EventContext, NetworkEvent};
use crate::diagnosis::component::Component;
use crate::diagnosis::episode::{Detail, Episode, Failure, Persistence};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::recorder::Recorder;
use crate::diagnosis::rule::{Rule, rules};
use crate::diagnosis::sentence::{Argument, Extent, Sentence, say};
use crate::facts::client::ClientKey;
use crate::net::dns::DnsKind;
use crate::net::recognize::Side;
use crate::net::tls::TlsEvent;
use crate::state::State;
use crate::state::capture::coverage::Frontend;
use crate::state::endpoint::lookups::LookupSeries;
use crate::state::endpoint::survey::{ClientAndServer, FailedHandshakes};
use crate::state::endpoint::unidentified::{TlsHint, UnidentifiedTls, has_assumed_port, may_be_sought, tls_servers};
use crate::state::occurrences::Occurrences;
use crate::thresholds::{BRIEF, REPEATED, SHORTEST_CONNECT_TIMEOUT};
use crate::util::name::{Endpoint, NameKind};

rules! {
    note DNS_UNANSWERED = "dns_unanswered", "Without readable Kafka: a DNS server does not respond", state;
    note NAME_UNRESOLVED = "name_unresolved", "Without readable Kafka: a host name does not resolve", state;
    note UNKNOWN_TLS = "unknown_tls", "TLS on an unknown port may carry Kafka", state;
    note PORT_ASSUMED = "port_assumed", "Without readable Kafka: a port is assumed to be Kafka's", state;
}

/// The maximum number of notes, and of warnings.
const MAX_ENTRIES: usize = 5;

/// Something that may get an entry. Only those that do get names and words.
#[derive(Clone, Copy)]
enum Observation<'a> {
    /// The DNS lookups of this host fail.
    Lookup(IpAddr, &'a LookupSeries),
    Refused(ClientAndServer, Occurrences),
    Ignored(ClientAndServer, Occurrences),
    Handshakes(ClientAndServer, &'a FailedHandshakes, UnidentifiedTls<'a>),
    Tls(UnidentifiedTls<'a>),
}

impl Observation<'_> {
    fn seen(&self) -> Occurrences {
        match *self {
            Observation::Lookup(_, series) => series.messages,
            Observation::Refused(_, attempts) | Observation::Ignored(_, attempts) => attempts,
            Observation::Handshakes(_, failed, _) => failed.attempts,
            Observation::Tls(UnidentifiedTls { tls, .. }) => Occurrences::new(tls.first, tls.first, tls.connections()),
        }
    }

    /// The ends of the connections that fail. `None` if the observation is about something else.
    const fn failing_ends(&self) -> Option<ClientAndServer> {
        match *self {
            Observation::Refused(ends, _) | Observation::Ignored(ends, _) | Observation::Handshakes(ends, ..) => {
                Some(ends)
            }
            Observation::Lookup(..) | Observation::Tls(_) => None,
        }
    }

    /// Whether this is a lasting failure on an assumed port. No retry cures a rejected handshake.
    fn is_warning(&self, state: &State) -> bool {
        let is_rejected = matches!(self, Observation::Handshakes(_, failed, _) if failed.rejection.is_some());
        let is_lasting = is_rejected || self.seen().duration() >= BRIEF;
        is_lasting
            && self
                .failing_ends()
                .is_some_and(|(_, server)| has_assumed_port(server, state))
    }

    /// The failure without its words. It stays apart from the episodes that other checks have for the same endpoint.
    fn failure(&self, symptom: &'static Rule, state: &State) -> Failure {
        let seen = self.seen();
        let mut failure = Failure::new(symptom, seen.last).since(seen.first);
        failure.attempts = seen.count;
        failure.is_uncertain = !self.is_warning(state);
        failure.may_be_intended = true;
        failure.separate_for(seen.first.frame).lasting(Persistence::Final)
    }
}

/// Adds the most frequent observations that no other check has reported.
pub(super) fn at_end(state: &State, out: &mut Recorder) {
    let mut observations = tls_observations(state);
    if !state.capture.coverage.has_requests {
        observations.extend(failed_attempts(state));
        observations.extend(failed_lookups(state, out));
    }
    observations.retain(|observation| !is_covered(observation, state, out));
    observations.sort_by_key(|observation| (Reverse(observation.seen().count), observation.seen().first.frame));

    let (warnings, notes): (Vec<_>, Vec<_>) = observations
        .iter()
        .partition(|observation| observation.is_warning(state));
    for observation in warnings.iter().take(MAX_ENTRIES).chain(notes.iter().take(MAX_ENTRIES)) {
        record(observation, state, out);
    }
    explain_assumed_port(state, out);
}

/// The failed handshakes, and the TLS servers that have none and are not listed under *Not read*.
fn tls_observations(state: &State) -> Vec<Observation<'_>> {
    let servers: HashMap<_, _> = tls_servers(state)
        .into_iter()
        .map(|server| (server.address, server))
        .collect();
    let mut observations = Vec::new();
    let mut failing = HashSet::default();
    for ((ends @ (_, address), _), failed) in state.endpoints.survey.handshakes.iter() {
        if let Some(server) = servers.get(&address) {
            observations.push(Observation::Handshakes(ends, failed, *server));
            failing.insert(address);
        }
    }
    let others = servers
        .into_values()
        .filter(|server| !server.is_unread && !failing.contains(&server.address));
    observations.extend(others.map(Observation::Tls));
    observations
}

/// Whether a client has waited for a response and tried again. Otherwise, the capture may have ended too early.
fn is_retried(attempts: &Occurrences) -> bool {
    attempts.duration() >= SHORTEST_CONNECT_TIMEOUT
}

/// The servers that refuse or ignore connections.
fn failed_attempts(state: &State) -> Vec<Observation<'_>> {
    let mut observations = Vec::new();
    for (ends @ (_, server), attempts) in state.endpoints.survey.refused.iter() {
        if may_be_sought(server, state) {
            observations.push(Observation::Refused(ends, *attempts));
        }
    }
    for (ends @ (_, server), attempts) in state.endpoints.survey.ignored.iter() {
        if may_be_sought(server, state) && is_retried(attempts) {
            observations.push(Observation::Ignored(ends, *attempts));
        }
    }
    observations
}

/// The queries without a response, and the names that do not resolve with any search domain.
fn failed_lookups<'a>(state: &'a State, out: &Recorder) -> Vec<Observation<'a>> {
    let lookups = &state.endpoints.lookups;
    let mut observations = Vec::new();
    for (((host, _), _), queries) in lookups.unanswered.iter() {
        if is_retried(&queries.messages) {
            observations.push(Observation::Lookup(host, queries));
        }
    }
    // The name of a broker is already known to fail.
    if out.episodes().any(|episode| *episode.symptom == UNKNOWN_HOST) {
        return observations;
    }
    for (key @ (host, _), responses) in lookups.unresolved.iter() {
        if lookups.resolved.get(&key).is_none() || is_retried(&responses.messages) {
            observations.push(Observation::Lookup(host, responses));
        }
    }
    observations
}

/// Whether another check reports the same connections, or their client has got through over IPv4.
fn is_covered(observation: &Observation, state: &State, out: &Recorder) -> bool {
    let Some((client, address)) = observation.failing_ends() else {
        return false;
    };
    let [Some(client_host), Some(host)] = [client, address.ip()].map(|ip| state.names.known_host(ip)) else {
        return false;
    };
    let server = Endpoint {
        host,
        port: address.port(),
    };
    let episodes = out.open_episodes(Component::Endpoint { client_host, server }, Detail::Whole);
    let has_cause = episodes.iter().any(|episode| !episode.causes.is_empty());
    episodes.iter().any(|episode| is_serious(episode))
        || (has_cause && !observation.is_warning(state))
        || state
            .endpoints
            .servers
            .works_over_ipv4(server, observation.seen().last.time, &state.names)
}

/// Whether an episode of failed connections is enough for a warning.
fn is_serious(episode: &Episode) -> bool {
    let length = episode.seen().duration();
    let is_lasting = episode.attempts >= REPEATED || length >= BRIEF || episode.persistence == Persistence::Final;
    episode.words.is_some() && !episode.is_uncertain && length >= episode.grace && is_lasting
}

fn record(observation: &Observation, state: &State, out: &mut Recorder) {
    match *observation {
        Observation::Lookup(host, series) => record_lookup(observation, host, series, state, out),
        Observation::Refused(ends, _) | Observation::Ignored(ends, _) => {
            out.failure(endpoint(ends, state), cannot_connect(observation, ends, state));
        }
        Observation::Handshakes(ends @ (client, _), failed, server) => {
            let text = say!(
                "The TLS handshake of {host} with {server} failed {often}{next}",
                host = Argument::Party(state.names.host(client)),
                server = server.named(failed.name.as_deref(), state),
                often = Extent::HowOften,
                next = if failed.rejection.is_some() {
                    say!("")
                } else {
                    say!(". {advice}", advice = try_port(server.address, state))
                }
            );
            let remedy = if failed.rejection.is_some() {
                "See the logs of the client and the server"
            } else {
                "The last ClientHello got no TLS response. Check that this listener uses TLS"
            };
            let failure = observation.failure(&HANDSHAKE_FAILED, state).saying(text, remedy);
            out.failure(endpoint(ends, state), failure)
                .because(rejection(client, &server, failed, state));
        }
        Observation::Tls(server) => {
            let text = say!(
                "{server} uses TLS{place}. {next}",
                server = server.by_name(state),
                place = if server.hint == TlsHint::BrokerHost {
                    ", on the host of a broker"
                } else {
                    ""
                },
                next = try_port(server.address, state)
            );
            let remedy = "In Wireshark, add the port to the preference kraft.tls.port. To decrypt TLS, see docs/tls.md";
            let failure = observation.failure(&UNKNOWN_TLS, state).saying(text, remedy);
            out.failure(endpoint((server.tls.client, server.address), state), failure);
        }
    }
}

/// The advice to name a port.
fn try_port(server: SocketAddr, state: &State) -> Sentence {
    let port = server.port();
    match state.capture.coverage.frontend {
        Frontend::CommandLine => say!("If this is Kafka, try --port {port}", port),
        Frontend::Gui => say!(
            "If this is Kafka, add TLS port {port} in Edit > Preferences > Protocols > KRaft",
            port
        ),
    }
}

fn endpoint((client, server): ClientAndServer, state: &State) -> Component {
    Component::Endpoint {
        client_host: state.names.host(client),
        server: state.names.endpoint(server),
    }
}

fn cannot_connect(observation: &Observation, (client, server): ClientAndServer, state: &State) -> Failure {
    let host = Argument::Party(state.names.host(client));
    let server = state.names.endpoint(server);
    let often = Extent::HowOften;
    let text = if matches!(observation, Observation::Refused(..)) {
        say!("{server} refused a connection from {host} {often}", server, host, often)
    } else {
        say!(
            "{host} tried to connect to {server} {often}, and the capture has no TCP response",
            host,
            server,
            often
        )
    };
    let remedy = "If this is Kafka, check the address, that the server is running, and the firewalls in between";
    observation.failure(&CANNOT_CONNECT, state).saying(text, remedy)
}

/// The cause of the last failed handshake, if a side has rejected it.
fn rejection(client: IpAddr, server: &UnidentifiedTls, failed: &FailedHandshakes, state: &State) -> Option<Finding> {
    let rejection = failed.rejection.as_ref()?;
    let context = EventContext {
        event: &NetworkEvent::Tls(TlsEvent::Failed(rejection.clone())),
        at: failed.attempts.last,
        tcp: None,
        side: Side::A,
        client: ClientKey {
            host: state.names.host(client),
            id: None,
        },
        server: server.named(failed.name.as_deref(), state),
        connection: None,
        state,
    };
    let mut cause = cause_of(rejection, &context)?;
    cause.remedy = say!(
        "{next}. {remedy}",
        next = try_port(server.address, state),
        remedy = cause.remedy.clone()
    );
    Some(cause)
}

fn record_lookup(observation: &Observation, client: IpAddr, series: &LookupSeries, state: &State, out: &mut Recorder) {
    let client_host = state.names.host(client);
    let host = Argument::Party(client_host);
    let name = state.names.intern(NameKind::Host, &series.name);
    let resolver = state.names.host(series.resolver);
    let often = Extent::HowOften;
    let failure = if series.kind == DnsKind::Query {
        let text = say!(
            "The capture has no response from the DNS server {resolver}, which {host} asked for {name} {often}",
            resolver,
            host,
            name,
            often
        );
        let remedy = "Check that this DNS server is running, and that firewalls and network policies allow port 53";
        observation.failure(&DNS_UNANSWERED, state).saying(text, remedy)
    } else {
        let reason = match series.kind {
            DnsKind::NxDomain => "says that the name does not exist",
            DnsKind::NoAddress => "has no address for it",
            _ => "responds with an error",
        };
        let text = say!(
            "{host} failed to resolve {name} {often}: the DNS server {resolver} {reason}",
            host,
            name,
            often,
            resolver,
            reason
        );
        let remedy = "If this is a broker or a controller, check the spelling of the name, and its DNS record";
        observation.failure(&NAME_UNRESOLVED, state).saying(text, remedy)
    };
    let server = Endpoint::host_only(name);
    out.failure(Component::Endpoint { client_host, server }, failure);
}

/// Whether a server is assumed to be Kafka's only because of its port.
pub(super) fn is_assumed(server: Endpoint, state: &State) -> bool {
    let host = String::from_utf8_lossy(&state.names.bytes(server.host)).parse();
    host.is_ok_and(|host| has_assumed_port(SocketAddr::new(host, server.port), state))
}

/// Says that a failure counts only because of its port. A broker's port, or TLS records with the lengths of Kafka's
/// messages, need no such note.
fn explain_assumed_port(state: &State, out: &mut Recorder) {
    let failing = out.episodes().filter_map(|episode| {
        let Component::Endpoint { server, .. } = episode.component else {
            return None;
        };
        let is_broker = state.capture.ports.brokers.contains(&server.port)
            || state.clients.encrypted.servers.get(&server).is_some();
        let is_by_port = !is_broker && is_assumed(server, state);
        if is_by_port && episode.is_open() && is_serious(episode) {
            Some((episode.first, episode.component, server))
        } else {
            None
        }
    });
    let Some((first, component, server)) = failing.min_by_key(|(first, ..)| first.at.frame) else {
        return;
    };
    let text = say!(
        "No Kafka message could be read, so ports 9090 to 9098 are assumed to be Kafka's, as for {server}",
        server
    );
    let remedy = "If another program has this port, its failures say nothing about Kafka";
    out.failure(
        component,
        Failure::new(&PORT_ASSUMED, first)
            .saying(text, remedy)
            .lasting(Persistence::Final),
    );
}
