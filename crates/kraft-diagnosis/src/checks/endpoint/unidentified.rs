//! Traffic that may explain why hosts exchange no readable Kafka messages: DNS lookups and connections that fail, and
//! TLS on unknown ports.
//!
//! Nothing proves that this traffic is Kafka's, so it only gets notes. A lasting failure on an assumed port is a warning.

use std::cmp::Reverse;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use foldhash::{HashMap, HashSet};
use kraft_net::ports::PROMETHEUS;
use kraft_net::tls::TlsEvent;
use kraft_net::{DnsKind, Side};
use kraft_protocol::util::{Endpoint, Name, NameKind, OrderBy};
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_SUSTAINED_TIME, REPEATED, SHORTEST_CONNECT_TIMEOUT};
use kraft_state::{
    ClientAndServer, FailedHandshakes, Frontend, LookupSeries, Occurrences, State, TlsHint, UnidentifiedTls,
    has_assumed_port, is_like_broker, may_be_sought, may_be_sought_name, tls_servers,
};

use super::step::{Ending, FailedStep, Step, UNKNOWN_HOST};
use super::tls::cause_of;
use crate::checks::context::{EventContext, NetworkEvent};
use crate::{
    Circumstance, Component, Detail, Episode, Failure, FailureSink, Finalizer, Finding, Persistence, Sentence, Words,
    rules, say,
};

rules! {
    /// Fires when DNS lookups of a name fail or go unanswered, and either the capture has no readable Kafka request, or
    /// the name resembles that of a broker or controller. The lookups may come from a program that has nothing to do
    /// with Kafka.
    note NAME_UNRESOLVED = "name_unresolved", "Host name that may be Kafka's does not resolve", state;
    /// Fires when a server that is not known to be Kafka uses TLS, typically on another port of a broker's host or
    /// between hosts that exchange no readable Kafka requests. It may be any other TLS service.
    note UNKNOWN_TLS = "unknown_tls", "TLS on an unknown port may carry Kafka", state;
    /// Fires when connections to a port near Kafka's default are failing, the port is not configured as a broker port,
    /// and neither host has any readable Kafka request. Other programs, such as Prometheus, use these ports, too.
    note PORT_ASSUMED = "port_assumed", "Port is assumed to be Kafka's, but no message is readable", state;
}

/// Where to look if a name that suggests Kafka does not exist.
const CHECK_SPELLING: &str = "Check its DNS record, and its spelling in bootstrap.servers, advertised.listeners, controller.quorum.voters or controller.quorum.bootstrap.servers";

/// The maximum number of notes, and of warnings.
const MAX_ENTRIES: usize = 5;

/// Something that may get an entry. Names are only interned, and texts only built, for the observations that do get
/// one.
#[derive(Clone, Copy)]
enum Observation<'a> {
    /// The DNS lookups of this host fail.
    Lookup(IpAddr, &'a LookupSeries),
    Connect(ClientAndServer, Occurrences, Ending),
    Handshakes(ClientAndServer, &'a FailedHandshakes),
    Tls(UnidentifiedTls<'a>),
}

impl Observation<'_> {
    fn seen(&self) -> Occurrences {
        match *self {
            Observation::Lookup(_, series) => series.messages,
            Observation::Connect(_, attempts, _) => attempts,
            Observation::Handshakes(_, failed) => failed.attempts,
            Observation::Tls(UnidentifiedTls { tls, .. }) => Occurrences::new(tls.first, tls.first, tls.connections()),
        }
    }

    /// The ends of the connections that fail. `None` if the observation is about something else.
    const fn failing_ends(&self) -> Option<ClientAndServer> {
        match *self {
            Observation::Connect(ends, ..) | Observation::Handshakes(ends, ..) => Some(ends),
            Observation::Lookup(..) | Observation::Tls(_) => None,
        }
    }

    /// Whether this is a lasting failure at a known server or on an assumed port. No retry cures a rejected handshake.
    fn is_warning(&self, state: &State) -> bool {
        let is_rejected = matches!(self, Observation::Handshakes(_, failed) if failed.rejection.is_some());
        let is_lasting = is_rejected || self.seen().duration() >= MIN_SUSTAINED_TIME;
        let is_refused = matches!(
            self,
            Observation::Connect(.., Ending::ByServer | Ending::Unreachable(_))
        );
        is_lasting
            && self.failing_ends().is_some_and(|ends @ (_, server)| {
                state.is_known_server(server) || suggests_kafka(ends, is_refused, state)
            })
    }

    /// Makes the failure of this observation a note, or at most a warning.
    fn weigh(&self, mut failure: Failure, state: &State) -> Failure {
        // The table of failed connections is only for those of Kafka.
        failure.outcome = None;
        failure
            .lasting(Persistence::Final)
            .given(Circumstance::Unidentified)
            .given_if(!self.is_warning(state), Circumstance::Inconclusive)
    }
}

/// Adds the most frequent observations that no other check has reported. Other failures never crowd out a name like `kafka`.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let mut observations = tls_observations(state);
    observations.extend(failed_attempts(state));
    observations.extend(failed_lookups(state, out));
    observations.retain(|observation| !is_covered(observation, state, out));
    observations.order_by(|observation| {
        let may_be_broker = matches!(observation, Observation::Lookup(_, lookups) if is_like_broker(&lookups.name));
        (
            !may_be_broker,
            Reverse(observation.seen().count),
            observation.seen().first.frame,
        )
    });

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
        if servers.contains_key(&address) || state.is_known_server(address) {
            observations.push(Observation::Handshakes(ends, failed));
            failing.insert(address);
        }
    }
    let others = servers
        .into_values()
        .filter(|server| !server.is_unread && !failing.contains(&server.address));
    observations.extend(others.map(Observation::Tls));
    observations
}

/// The servers that refuse or ignore connections.
fn failed_attempts(state: &State) -> Vec<Observation<'_>> {
    let survey = &state.endpoints.survey;
    let mut observations = Vec::new();
    for (ends @ (_, server), refused) in survey.refused.iter() {
        // Both addresses of localhost are one server.
        let ipv4 = SocketAddr::from((Ipv4Addr::LOCALHOST, server.port()));
        let is_twin = server.ip() == Ipv6Addr::LOCALHOST && survey.refused.get(&(ipv4.ip(), ipv4)).is_some();
        if may_be_sought(ends, state) && !is_twin {
            let ending = refused.icmp_error.map_or(Ending::ByServer, Ending::Unreachable);
            observations.push(Observation::Connect(ends, refused.attempts, ending));
        }
    }
    for (ends, attempts) in survey.ignored.iter() {
        // Unless the client has waited and tried again, the capture may have ended too early.
        if may_be_sought(ends, state) && attempts.duration() >= SHORTEST_CONNECT_TIMEOUT {
            observations.push(Observation::Connect(ends, *attempts, Ending::Unanswered));
        }
    }
    observations
}

/// The lookups that fail. Other unknown names do not matter if that of a broker is known to fail.
fn failed_lookups<'a>(state: &'a State, out: &Finalizer) -> Vec<Observation<'a>> {
    let mut failures = state.endpoints.lookups.failures();
    failures.retain(|(host, lookups)| may_be_sought_name(*host, &lookups.name, state));
    // Kubernetes and Docker remove the name of a node while it restarts.
    failures.retain(|(host, lookups)| {
        let is_of_node = state
            .names
            .known_host(*host)
            .is_some_and(|host| state.endpoints.servers.has_node(host));
        !is_of_node || (lookups.messages.count >= REPEATED && state.now - lookups.messages.last.time <= MAX_NORMAL_WAIT)
    });
    if out
        .engine()
        .episodes()
        .any(|episode| *episode.failure.symptom == UNKNOWN_HOST)
    {
        failures.retain(|(_, lookups)| lookups.kind == DnsKind::Query);
    }
    failures
        .into_iter()
        .map(|(host, lookups)| Observation::Lookup(host, lookups))
        .collect()
}

/// Whether another check reports the same connections, or their client has got through over IPv4.
fn is_covered(observation: &Observation, state: &State, out: &Finalizer) -> bool {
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
    let episodes = out
        .engine()
        .open_episodes(Component::Endpoint { client_host, server }, Detail::Whole);
    let has_cause = episodes.iter().any(|episode| !episode.causes.is_empty());
    episodes.iter().any(|episode| is_serious(episode))
        || (has_cause && !observation.is_warning(state))
        || state
            .endpoints
            .servers
            .works_over_ipv4(server, observation.seen().last.time, &state.names)
}

/// Whether an episode of failed connections is enough for a warning.
pub(super) fn is_serious(episode: &Episode) -> bool {
    let failure = &episode.failure;
    let length = failure.seen().duration();
    let is_lasting =
        failure.attempts >= REPEATED || length >= MIN_SUSTAINED_TIME || failure.persistence() == Persistence::Final;
    failure.words.is_some() && !failure.is_excused() && length >= failure.grace() && is_lasting
}

fn record(observation: &Observation, state: &State, out: &mut Finalizer) {
    match *observation {
        Observation::Lookup(host, lookups) => {
            let client_host = state.names.host(host);
            let server = Endpoint::host_only(state.names.intern(NameKind::Host, &lookups.name));
            let mut failure =
                FailedStep::of_lookups(lookups, &state.names).failures(client_host, server, lookups.messages);
            failure.symptom = &NAME_UNRESOLVED;
            if let Some(Words { remedy, .. }) = failure.words.as_deref_mut()
                && is_like_broker(&lookups.name)
                && lookups.kind != DnsKind::Query
            {
                *remedy = CHECK_SPELLING;
            }
            out.failure(
                Component::Endpoint { client_host, server },
                observation.weigh(failure, state),
            );
        }
        Observation::Connect(ends @ (host, server), attempts, ending) => {
            let failed = FailedStep::new(Step::Connect, ending);
            let failure = failed.failures(state.names.host(host), state.names.endpoint(server), attempts);
            out.failure(endpoint(ends, state), observation.weigh(failure, state));
        }
        Observation::Handshakes(ends @ (client, server), failed) => {
            let step = if failed.rejection.is_some() {
                Step::TlsHandshake
            } else {
                Step::ClientHello
            };
            let step = FailedStep::new(step, Ending::by(failed.is_ended_by_client));
            let by_name = state.server_by_name(server, failed.name.as_deref());
            let failure = step.failures(state.names.host(client), by_name, failed.attempts);
            out.failure(endpoint(ends, state), observation.weigh(failure, state))
                .because(rejection(ends, failed, state));
        }
        Observation::Tls(server) => {
            let text = say!(
                "{server} uses TLS{place}",
                server = server.by_name(state),
                place = if server.hint == TlsHint::BrokerHost {
                    ", on the host of a broker"
                } else {
                    ""
                },
            );
            let remedy = say!(
                "{next}. To decrypt TLS, see docs/tls.md",
                next = try_port(server.address, state)
            );
            let mut failure = Failure::new(&UNKNOWN_TLS, server.tls.first);
            failure.attempts = server.tls.connections();
            out.failure(
                endpoint((server.tls.client, server.address), state),
                observation.weigh(failure, state),
            )
            .because(UNKNOWN_TLS.says(text.symptom(), remedy));
        }
    }
}

/// The remedy that tells the user how to decode this port as Kafka.
fn try_port(server: SocketAddr, state: &State) -> Sentence {
    let port = server.port();
    match state.capture.coverage.frontend {
        Frontend::CommandLine => say!(
            "If this is Kafka, try --port {port} (tshark: -o kraft.tls.port:{port})",
            port
        ),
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

/// The cause of the last failed handshake, if a side has rejected it.
fn rejection((client, server): ClientAndServer, failed: &FailedHandshakes, state: &State) -> Option<Finding> {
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
        server: state.server_by_name(server, failed.name.as_deref()),
        connection: None,
        state,
    };
    let mut cause = cause_of(rejection, &context)?;
    if !state.is_known_server(server) {
        cause.remedy = say!(
            "{next}. {remedy}",
            next = try_port(server, state),
            remedy = cause.remedy.clone()
        );
    }
    Some(cause)
}

/// Whether a failure is assumed to be Kafka's only because of its port. Refused connections to the Prometheus port are
/// too common to count.
fn suggests_kafka(ends @ (_, server): ClientAndServer, is_refused: bool, state: &State) -> bool {
    has_assumed_port(ends, state) && !(is_refused && server.port() == PROMETHEUS)
}

/// Like [`suggests_kafka`], for hosts that have a name in the state.
pub(super) fn is_assumed(client_host: Name, server: Endpoint, is_refused: bool, state: &State) -> bool {
    let addresses = [client_host, server.host].map(|host| String::from_utf8_lossy(&state.names.bytes(host)).parse());
    let [Ok(client), Ok(host)] = addresses else {
        return false;
    };
    suggests_kafka((client, SocketAddr::new(host, server.port)), is_refused, state)
}

/// Says that a failure counts only because of its port. A broker's port, or TLS records with the lengths of Kafka's
/// messages, need no such note.
fn explain_assumed_port(state: &State, out: &mut Finalizer) {
    let failing = out.engine().episodes().filter_map(|episode| {
        let Component::Endpoint { client_host, server } = episode.component else {
            return None;
        };
        let is_broker = state.capture.ports.brokers.contains(&server.port)
            || state.clients.encrypted.servers.get(&server).is_some();
        let is_by_port = !is_broker && is_assumed(client_host, server, false, state);
        if is_by_port && episode.is_open() && is_serious(episode) {
            Some((episode.failure.first, episode.component, server))
        } else {
            None
        }
    });
    let Some((first, component, server)) = failing.min_by_key(|(first, ..)| first.at.frame) else {
        return;
    };
    let text = say!(
        "No Kafka messages from these hosts could be read, so ports 9090 to 9098 are assumed to be Kafka, including {server}",
        server
    );
    let remedy = "If another program uses this port, its failures say nothing about Kafka";
    out.failure(
        component,
        Failure::new(&PORT_ASSUMED, first)
            .saying(text, remedy)
            .lasting(Persistence::Final),
    );
}
