//! The requests that hang at one node at the same time are one fault, whatever their APIs and listeners. They get the same
//! words here, and so make one entry. A single request keeps its own words, because a healthy broker that waits for another
//! one looks the same.

use foldhash::HashMap;
use kraft_protocol::schema::messages::{FETCH_REQUEST, SHARE_FETCH_REQUEST};
use kraft_protocol::util::{Endpoint, FindingId, Name, OrderBy};
use kraft_state::thresholds::MAX_NORMAL_WAIT;
use kraft_state::{NodeId, State};

use super::step::{NO_FIRST_RESPONSE, is_at_client_hello};
use super::unanswered::{BROKER_HANGS, CONTROLLER_UNRESPONSIVE, NO_RESPONSE};
use crate::{
    Component, Engine, Episode, Extent, FailureSink, Finalizer, Observed, Period, Sentence, Words, measured, node_id,
    say,
};

const SEE_LOG: &str = "See its log. A thread dump shows where the requests hang";

/// The node at which requests hang, or its address if the capture does not tell the node.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Responder {
    Node(NodeId),
    Address(Endpoint),
}

/// Where some unanswered requests are recorded.
#[derive(Clone, Copy)]
enum HungRecord {
    /// A finding about requests that their clients have given up.
    Abandoned(FindingId),
    /// The number of an episode without a cause: that of an open request, or of a ClientHello.
    Open(u32),
}

/// Some unanswered requests at one address.
struct HungRequests {
    record: HungRecord,
    server: Endpoint,
    period: Period,
    count: u32,
    /// The key of their API. `None` if the words already speak of any request, or of a TLS handshake.
    api: Option<i16>,
    remedy: Sentence,
}

/// Rewords the findings and episodes of the nodes at which several requests hang.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let mut by_responder: HashMap<Responder, Vec<HungRequests>> = HashMap::default();
    for requests in hung_requests(out.engine(), state) {
        let responder = responder_at(requests.server, state);
        by_responder.entry(responder).or_default().push(requests);
    }
    add_encrypted_listeners(&mut by_responder, state);

    let mut words_of_episodes = HashMap::default();
    for (responder, all) in by_responder {
        for hang in split_by_time(all) {
            let Some(text) = describe(&hang, responder, state) else {
                continue;
            };
            let remedy = &hang[0].remedy;
            let is_shared = hang.iter().all(|other| other.remedy.wording() == remedy.wording());
            let remedy = if is_shared { remedy.clone() } else { SEE_LOG.into() };
            for requests in &hang {
                match requests.record {
                    HungRecord::Abandoned(id) => out.reword(id, text.clone(), remedy.clone()),
                    HungRecord::Open(number) => _ = words_of_episodes.insert(number, text.clone()),
                }
            }
        }
    }
    out.restate(&[&NO_RESPONSE, &NO_FIRST_RESPONSE], |episode, _| {
        episode
            .failure
            .words_with(words_of_episodes.get(&episode.number)?.clone())
    });
}

/// Nothing on an encrypted listener tells its node. Takes it for the only other one on its host at which requests hang.
fn add_encrypted_listeners(by_responder: &mut HashMap<Responder, Vec<HungRequests>>, state: &State) {
    let is_encrypted = |responder: &Responder, all: &[HungRequests]| {
        matches!(responder, Responder::Address(server) if !state.endpoints.servers.get(*server).is_kafka)
            && all.iter().all(|requests| requests.api.is_none())
    };
    let mut by_host: HashMap<Name, Option<Responder>> = HashMap::default();
    let mut encrypted = Vec::new();
    for (responder, all) in &*by_responder {
        if is_encrypted(responder, all) {
            encrypted.push(all[0].server);
            continue;
        }
        for requests in all {
            let only = by_host.entry(requests.server.host).or_insert(Some(*responder));
            only.take_if(|other| other != responder);
        }
    }
    for server in encrypted {
        if let Some(&Some(responder)) = by_host.get(&server.host) {
            let moved = by_responder.remove(&Responder::Address(server)).unwrap_or_default();
            by_responder.entry(responder).or_default().extend(moved);
        }
    }
}

fn hung_requests(engine: &Engine, state: &State) -> Vec<HungRequests> {
    let is_hello =
        |episode: &Episode| *episode.failure.symptom == NO_FIRST_RESPONSE && is_at_client_hello(&episode.failure);
    // A finding only has the times at which clients have given up.
    let mut first_hellos = HashMap::default();
    for episode in engine.episodes().filter(|episode| is_hello(episode)) {
        first_hellos.extend(episode.causes.iter().map(|id| (*id, episode.failure.first.at)));
    }

    let mut all = Vec::new();
    for logged in engine.log.findings.values() {
        let is_hang = [&BROKER_HANGS, &CONTROLLER_UNRESPONSIVE].contains(&logged.finding.rule);
        let (Some(server), true) = (logged.origin.attributes.server, is_hang) else {
            continue;
        };
        let period = logged.period();
        let since = first_hellos.get(&logged.id).copied().unwrap_or(period.first);
        all.push(HungRequests {
            record: HungRecord::Abandoned(logged.id),
            server,
            period: period.join(Period::between(since, period.last)),
            count: logged.occurrences.count,
            api: match logged.finding.observed {
                Some(Observed::Unanswered(api)) => Some(api),
                _ => None,
            },
            remedy: logged.finding.remedy.clone(),
        });
    }
    for episode in engine.episodes() {
        let is_bare_hello = is_hello(episode) && episode.is_open() && episode.causes.is_empty();
        if *episode.failure.symptom != NO_RESPONSE && !is_bare_hello {
            continue;
        }
        let (Some(server), Some(Words { remedy, .. })) = (episode.server(), episode.failure.words.as_deref()) else {
            continue;
        };
        all.push(HungRequests {
            record: HungRecord::Open(episode.number),
            server,
            period: Period::between(episode.failure.first.at, episode.judged_at(state)),
            count: episode.failure.attempts,
            api: match episode.component {
                Component::Client(_, api) if !is_bare_hello => api,
                _ => None,
            },
            remedy: (*remedy).into(),
        });
    }
    all
}

fn responder_at(server: Endpoint, state: &State) -> Responder {
    match state.responder_at(server) {
        Some(id) => Responder::Node(state.cluster_at(server).node(id)),
        None => Responder::Address(server),
    }
}

/// Splits the requests at one node into hangs. A client only shows a hang when it gives up, which may take `MAX_NORMAL_WAIT`.
fn split_by_time(mut all: Vec<HungRequests>) -> Vec<Vec<HungRequests>> {
    all.order_by(|requests| (requests.period.first.time, requests.period.first.frame));
    let mut hangs: Vec<(Period, Vec<HungRequests>)> = Vec::new();
    for requests in all {
        match hangs.last_mut() {
            Some((period, hang)) if period.is_near(requests.period, MAX_NORMAL_WAIT) => {
                *period = period.join(requests.period);
                hang.push(requests);
            }
            _ => hangs.push((requests.period, vec![requests])),
        }
    }
    hangs.into_iter().map(|(_, hang)| hang).collect()
}

/// The words for all requests of a hang. Returns `None` if their own words are better.
fn describe(hang: &[HungRequests], responder: Responder, state: &State) -> Option<Sentence> {
    let server = hang[0].server;
    let other = hang.iter().find(|requests| requests.server != server);
    if let Some(other) = other {
        let mut listeners = [server, other.server];
        listeners.order_by(|listener| listener.port);
        let is_controller = |listener: &Endpoint| state.endpoints.servers.get(*listener).is_controller;
        let node = match responder {
            Responder::Node(node) if listeners.iter().any(is_controller) => say!("Node {id}", id = node_id(node.id)),
            Responder::Node(node) => say!("Broker {id}", id = node_id(node.id)),
            Responder::Address(server) => say!("{host}", host = server.host),
        };
        return Some(say!(
            "{node} does not respond to requests in time, neither on {server} nor on {other}",
            node,
            server = listeners[0],
            other = listeners[1]
        ));
    }

    let count: u64 = hang.iter().map(|requests| u64::from(requests.count)).sum();
    if count == 1 || hang.iter().all(|requests| requests.api.is_none()) {
        return None;
    }
    let is_abandoned = |requests: &HungRequests| matches!(requests.record, HungRecord::Abandoned(_));
    let fetches = [FETCH_REQUEST.key, SHARE_FETCH_REQUEST.key].map(Some);
    Some(if !hang.iter().any(is_abandoned) {
        say!(
            "{server} has not responded to requests on {count} connections, for up to {seconds} s",
            server,
            count = measured(count),
            seconds = Extent::Seconds
        )
    } else if hang.iter().all(|requests| fetches.contains(&requests.api)) {
        // A long poll is acknowledged at once, so a link that breaks afterwards looks the same.
        say!(
            "{server} does not respond to Fetch requests in time, or its responses are lost",
            server
        )
    } else {
        say!(
            "{server} does not respond to requests in time, although TCP acknowledges them",
            server
        )
    })
}
